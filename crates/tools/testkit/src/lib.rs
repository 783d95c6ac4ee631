//! The harness for cluster tests: real `conclave` processes, clients for every API, an oracle that tracks acknowledged
//! writes, and a scanner for plaintext on disk.
//!
//! A [`Cluster`] runs `conclave dev` in its own directory. Every process that a test starts gets only the variables
//! from `DIR/env` and a search path, so the developer's own AWS or Conclave settings have no effect. Tests never sleep.
//! They poll for a condition with [`until`] and fail on a timeout.
//!
//! Its only assertion is that no node has panicked.

pub mod aws_cli;
pub mod bulk_calls;
pub mod canary;
pub mod cluster;
pub mod databases;
pub mod expensive_requests;
pub mod go;
pub mod interactive;
pub mod links;
pub mod load_balancer;
pub mod oracle;
pub mod outcome;
pub mod panics;
pub mod ports;
pub mod process;
pub mod provision;
pub mod requests;
pub mod s3_server;
pub mod settings;
pub mod signed_client;
pub mod small_disk;
pub mod strace;
pub mod vault;
pub mod wait;
pub mod webhook;

pub use aws_cli::AwsCli;
pub use canary::Canary;
pub use chaos::machine::{DiskCalls, DiskFault, Loss, Machine};
pub use cluster::{Cluster, Node, http_get};
pub use databases::{DatabaseKind, DatabaseServer};
pub use interactive::JsonLinesProcess;
pub use links::Links;
pub use oracle::{Oracle, Ticks};
pub use outcome::{Rejection, WriteFailure, classify_failure};
pub use panics::assert_no_panic;
pub use ports::{free_port, free_ports};
pub use process::{ProcessOutput, Program};
pub use provision::{Provision, tool};
pub use s3_server::StoreServer;
pub use settings::scaled;
pub use signed_client::{SignedClient, SignedConnection};
pub use small_disk::SmallDisk;
pub use strace::Strace;
pub use vault::VaultServer;
pub use wait::{WAIT_TIMEOUT, until, until_async};
pub use webhook::Webhook;
