//! The binary: it puts the crates together into a node, reads the node's configuration, and runs dev clusters.
//!
//! Nothing is decided here that another crate could decide. The crate `cli` reads the command line and has all commands
//! that need no server in their process.
//!
//! # Decisions
//! * A release does not optimize this crate: it is compiled last, and alone. The crate starts and stops the parts of a
//!   node, gives each request to a front, and passes finished audit records on to sinks. It also compiles the generic
//!   and asynchronous code of rare operations (`service::Catalog`) and of tasks that mostly wait. Other work for each
//!   request belongs in another crate.
//! * Link-time optimisation is off. It was worth 3 %, and makes builds much longer.

mod config;
mod dev;
mod harden;
mod restore;
mod server;

use std::process::ExitCode;

use cli::Binary;

fn main() -> ExitCode {
    // Every command may hold a key: of the operator's directory, a share, a value.
    harden::process();
    cli::run(&Binary {
        server: server::run,
        dev: dev::run,
        restore: restore::run,
        barrier: server::barrier,
        rotator_helper: rotators::helper_main,
    })
}
