//! The commands that create, run, administer and recover a cluster.
//!
//! Each module has one command's arguments and its implementation. Unlike the everyday commands in `cli`, these may
//! open a node's files through `server`.

pub mod account;
pub mod audit;
pub mod backup;
pub mod chaos;
mod client_ca_names;
pub mod cluster;
mod data_dir;
pub mod dev;
pub mod install;
pub mod key_policy_reset;
mod local_node;
pub mod operator;
pub mod probe;
pub mod provision;
pub mod restore;
mod seal;
pub mod server;
pub mod support_bundle;
mod unseal_input;
