//! The state as a set of records: the tables that hold them, the difference between two states, and rebuilding a state
//! from a checkpoint or snapshot.

pub(crate) mod builder;
pub(crate) mod diff;
pub(crate) mod index_builder;
pub(crate) mod multimap;
pub(crate) mod record;
pub(crate) mod stored_bytes;
pub(crate) mod table;
