//! The commands that create, run, administer and recover a cluster.
//!
//! Each module has one command's arguments and its implementation. Unlike the everyday commands in `cli`, these may
//! open a node's files through `server`.

pub mod account;
pub mod audit;
pub mod backup;
pub mod chaos;
pub mod cluster;
pub mod dev;
pub mod install;
pub mod operator;
pub mod probe;
pub mod provision;
pub mod restore;
mod seal;
pub mod server;
pub mod support_bundle;
