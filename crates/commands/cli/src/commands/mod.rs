//! The CLI commands, including their arguments, implementations and shared client setup.

pub(crate) mod access;
pub(crate) mod account;
pub(crate) mod agent;
pub(crate) mod alarm;
pub(crate) mod audit;
pub(crate) mod backup;
pub mod chaos;
mod clients;
pub(crate) mod cluster;
pub(crate) mod completions;
pub(crate) mod console;
pub(crate) mod dev;
pub(crate) mod env;
pub(crate) mod export;
pub(crate) mod iam;
pub(crate) mod import;
pub mod install;
pub(crate) mod key;
pub(crate) mod login;
pub(crate) mod manual;
pub mod operator;
pub(crate) mod policy;
pub(crate) mod probe;
pub mod provision;
pub(crate) mod render;
pub(crate) mod restore;
pub(crate) mod rotator;
pub(crate) mod run;
mod seal;
pub(crate) mod secret;
pub(crate) mod server;
pub(crate) mod support_bundle;
pub(crate) mod usage;

use std::future::Future;

use self::clients::{builder_for, connect, connect_for, connect_in, warn_certificate_validity, warn_ignored_env};

/// Runs a command to completion on a single-threaded runtime.
fn block_on<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work)
}
