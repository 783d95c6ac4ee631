//! Fixtures that the tests share.

pub(crate) mod principals;
pub(crate) mod rotation;
pub(crate) mod world;
