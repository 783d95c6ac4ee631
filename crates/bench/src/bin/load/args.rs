//! Command-line options of the load generator.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::{Parser, ValueEnum};

use crate::driver::Operation;

/// Default client counts at which HTTP is also measured.
const HTTP_CLIENTS: [usize; 2] = [16, 64];

/// Benchmark Conclave against etcd.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask bench")]
pub(crate) struct Args {
    /// Get a quick estimate in three minutes.
    ///
    /// Uses 64 clients, 256-byte values and three pairs of 5 s runs. Other flags override these defaults.
    #[arg(long)]
    quick: bool,
    /// Numbers of concurrent requests [default: 1,16,64,256].
    #[arg(long, value_delimiter = ',')]
    clients: Option<Vec<usize>>,
    /// Value sizes, in bytes [default: 256,1024].
    #[arg(long, value_delimiter = ',')]
    value_bytes: Option<Vec<usize>>,
    /// Number of run pairs per measurement [default: 5].
    #[arg(long)]
    pairs: Option<usize>,
    /// Duration of each run, in seconds [default: 5].
    #[arg(long)]
    seconds: Option<u64>,
    /// Number of secrets to write and read.
    #[arg(long, default_value_t = 10_000)]
    secrets: usize,
    /// Number of gRPC connections (at most one per client, at least one per node).
    #[arg(long, default_value_t = 16)]
    connections: usize,
    /// Operations to measure.
    #[arg(long, value_delimiter = ',', default_values_t = [OperationArg::Put, OperationArg::Get])]
    operations: Vec<OperationArg>,
    /// Client counts at which to also measure HTTP/1.1 with SigV4 [default: 16,64].
    #[arg(long, value_delimiter = ',')]
    http_clients: Option<Vec<usize>>,
    /// Skip the HTTP measurements.
    #[arg(long, conflicts_with = "http_clients")]
    without_http: bool,
    #[command(flatten)]
    etcd: Etcd,
    /// Compare against this Conclave binary instead of etcd.
    #[arg(long, value_name = "BINARY", conflicts_with_all = ["without_etcd", "etcd"])]
    against: Option<PathBuf>,
    /// Make reads wait until their audit record reaches a second machine, instead of the local disk.
    #[arg(long)]
    two_machines: bool,
    /// Count the servers' sync calls with strace, in an extra run of puts.
    #[arg(long)]
    strace: bool,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Output::Text)]
    output: Output,
}

/// Options for the etcd comparison.
#[derive(Debug, clap::Args)]
pub(crate) struct Etcd {
    /// Skip etcd and the ratios against it.
    #[arg(long)]
    without_etcd: bool,
    /// Path to the etcd server binary.
    #[arg(long, default_value = "etcd")]
    etcd: PathBuf,
}

impl Etcd {
    pub(crate) fn program(&self) -> Option<&Path> {
        (!self.without_etcd).then_some(&self.etcd)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    Text,
    Json,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum OperationArg {
    Put,
    Get,
}

impl std::fmt::Display for OperationArg {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(Operation::from(*self).name())
    }
}

impl From<OperationArg> for Operation {
    fn from(measured: OperationArg) -> Self {
        match measured {
            OperationArg::Put => Self::Put,
            OperationArg::Get => Self::Get,
        }
    }
}

/// [`Args`] with all defaults resolved.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) clients: Vec<usize>,
    pub(crate) value_bytes: Vec<usize>,
    pub(crate) pairs: usize,
    pub(crate) run: Duration,
    pub(crate) secrets: usize,
    pub(crate) connections: usize,
    pub(crate) operations: Vec<Operation>,
    pub(crate) http_clients: BTreeSet<usize>,
    pub(crate) etcd: Option<PathBuf>,
    pub(crate) against: Option<PathBuf>,
    pub(crate) two_machines: bool,
    pub(crate) strace: bool,
    pub(crate) output: Output,
}

impl Args {
    pub(crate) fn plan(self) -> Result<Plan> {
        let quick = self.quick;
        let or = |given: Option<Vec<usize>>, quickly: &[usize], fully: &[usize]| {
            given.unwrap_or_else(|| if quick { quickly } else { fully }.to_vec())
        };
        let http_clients = match self.without_http {
            true => Vec::new(),
            false => self.http_clients.unwrap_or_else(|| HTTP_CLIENTS.to_vec()),
        };
        let plan = Plan {
            clients: or(self.clients, &[64], &[1, 16, 64, 256]),
            value_bytes: or(self.value_bytes, &[256], &[256, 1_024]),
            pairs: self.pairs.unwrap_or(if quick { 3 } else { 5 }),
            run: Duration::from_secs(self.seconds.unwrap_or(5)),
            secrets: self.secrets,
            connections: self.connections,
            operations: self.operations.into_iter().map(Operation::from).collect(),
            http_clients: http_clients.into_iter().collect(),
            etcd: self.etcd.program().filter(|_| self.against.is_none()).map(Path::to_owned),
            against: self.against,
            two_machines: self.two_machines,
            strace: self.strace,
            output: self.output,
        };
        let positive = plan.clients.iter().chain(&plan.value_bytes).chain([&plan.pairs, &plan.secrets]);
        ensure!(
            positive.copied().min() > Some(0) && !plan.run.is_zero(),
            "all counts, sizes and durations must be at least 1"
        );
        Ok(plan)
    }
}
