//! The harness for tests of whole clusters: real `conclave` processes, clients of every kind, an oracle that knows what
//! was promised, and a scanner for plaintext on disks.
//!
//! A [`Cluster`] is `conclave dev` in a directory of its own. Everything that a test runs gets an environment made
//! of nothing but `DIR/env` and a search path, so that the developer's own AWS or Conclave settings change nothing.
//! No test waits for time to pass: it waits with [`until`] for what it needs, and fails when that does not come.
//!
//! [`history`] notes what clients asked and heard, [`faults`] breaks things as a seed says, and [`linearizable`]
//! decides whether one copy of each secret could have answered so.
//!
//! Assertions are not made here; the tests make them.

pub mod aws_cli;
pub mod bulk_calls;
pub mod canary;
pub mod cluster;
pub mod databases;
pub mod expensive_requests;
pub mod faults;
pub mod history;
pub mod interactive;
pub mod linearizable;
pub mod links;
pub mod oracle;
pub mod outcome;
pub mod ports;
pub mod process;
pub mod provision;
pub mod requests;
pub mod s3_server;
pub mod settings;
pub mod signed_client;
pub mod small_disk;
pub mod strace;
pub mod wait;
pub mod webhook;

pub use aws_cli::AwsCli;
pub use canary::Canary;
pub use cluster::{Cluster, Node, http_get};
pub use databases::{DatabaseServer, Software};
pub use interactive::Dialog;
pub use links::Links;
pub use oracle::{Oracle, Ticks};
pub use outcome::{Fate, Refusal, judge};
pub use ports::{free_port, free_ports};
pub use process::{Finished, Program};
pub use provision::{Provision, tool};
pub use s3_server::StoreServer;
pub use settings::scaled;
pub use signed_client::{SignedClient, SignedConnection};
pub use small_disk::SmallDisk;
pub use strace::Strace;
pub use wait::{PATIENCE, until, until_async};
pub use webhook::Webhook;
