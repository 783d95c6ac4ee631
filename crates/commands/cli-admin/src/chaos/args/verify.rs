//! The arguments of `conclave chaos verify`, and its connections to single nodes.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, value_parser};
use cli::commands::login::session::Session;
use cli::commands::{connect, connect_in};
use cli::connection::Connection;
use cli::input::read_certificates;
use cli::values::parse_duration;
use client::Client;

#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// How long to run the workload.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "10m")]
    pub(crate) duration: Duration,
    /// Maximum number of requests per second [default: 50].
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=10_000))]
    pub(crate) rate: Option<u32>,
    /// Also check that a disabled key stops working. KMS cannot delete the test key at once, so it remains pending
    /// deletion for 7 days.
    #[arg(long)]
    pub(crate) with_key: bool,
    /// Comma-separated checks to omit, for a caller who lacks the permissions for them.
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = ["revocation", "audit", "watch", "digest"])]
    pub(crate) skip: Vec<String>,
    /// Write report.html, report.json, junit.xml and history.jsonl to this directory.
    #[arg(long, value_name = "DIR")]
    pub(crate) report: Option<PathBuf>,
    #[command(flatten)]
    connection: Connection,
}

impl VerifyArgs {
    /// Checks the connection settings, and returns the endpoints and the CA in PEM. Must be called within a Tokio
    /// runtime.
    pub(crate) fn endpoints_and_ca(&self) -> anyhow::Result<(Vec<String>, String)> {
        connect(&self.connection)?;
        let (endpoints, ca) = self.connection.endpoints_and_ca()?;
        let endpoints = endpoints.split(',').map(str::trim).filter(|endpoint| !endpoint.is_empty());
        Ok((endpoints.map(str::to_owned).collect(), read_certificates(ca)?))
    }

    /// Creates the caller's client for the node at `address`.
    pub(crate) fn connect_to(&self, address: &str) -> anyhow::Result<Client> {
        connect_in(Session::of(&self.connection)?.as_ref(), &self.connection, |builder| builder.endpoints([address]))
    }
}
