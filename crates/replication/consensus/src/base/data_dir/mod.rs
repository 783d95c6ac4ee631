//! The identity of a data directory: the node that owns it, its boots, the level of its files, and the marks that
//! restrict its use.
//!
//! A node ID belongs to one data directory. Peers reject a node with an empty or rolled-back disk, so it must rejoin
//! under a new ID.

pub(crate) mod boot_text;
pub(crate) mod incomplete_dir;
pub(crate) mod level;
pub(crate) mod loss;
pub(crate) mod node_file;
pub(crate) mod recovery_files;
pub(crate) mod tombstone;
