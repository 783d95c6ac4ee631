//! Shared test fixtures.

pub(crate) mod principals;
pub(crate) mod rotation;
pub(crate) mod world;
