//! The CLI commands, including their arguments, implementations and shared client setup.

pub mod access;
#[cfg(unix)]
pub mod agent;
pub mod alarm;
pub mod audit;
mod clients;
pub mod console;
pub mod env;
pub mod export;
pub mod iam;
pub mod import;
pub mod key;
pub mod login;
pub mod policy;
pub mod render;
pub mod rotator;
#[cfg_attr(windows, allow(dead_code, reason = "Windows has no supervisor"))]
pub mod run;
pub mod secret;
pub mod usage;

use std::future::Future;

pub use self::clients::builder_for;
pub use self::clients::connect;
pub(crate) use self::clients::connect_for;
pub use self::clients::connect_in;

/// Runs a command to completion on a single-threaded runtime.
pub fn block_on<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let result = work.await;
        login::members::finish_refresh().await;
        result
    })
}

/// Parses the arguments that follow the name of a command group.
#[cfg(test)]
pub(crate) fn parse<C: clap::Subcommand>(arguments: &[&str]) -> Result<C, clap::Error> {
    let group = C::augment_subcommands(clap::Command::new("group").no_binary_name(true));
    C::from_arg_matches(&group.try_get_matches_from(arguments)?)
}
