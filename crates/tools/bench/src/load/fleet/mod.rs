//! Benchmarks thousands of watching clients: `cargo xtask bench fleet`. `tests/benchmarks.md` describes the method.

mod affinity;
mod etcd_client;
mod failures;
mod overload;
mod phases;
mod pod;
mod revocation;
mod sdk;
mod site;
mod steady;
mod traffic;

use std::fmt::Display;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use testkit::load_balancer::LoadBalancer;

use super::args::{NodeArgs, count};
use super::dataset::FAMILY_SIZE;
use super::systems::{self, Conclave, Etcd, System};
use crate::output::{print_line, verdict};
use affinity::Cpus;
use phases::Fleet;

/// The descriptors that the generator needs in addition to those of the clients.
const SPARE_DESCRIPTORS: u64 = 256;

#[derive(Debug, Args)]
pub(crate) struct FleetArgs {
    /// Numbers of clients. Each number gets a new cluster.
    #[arg(long, value_delimiter = ',', default_value = "5000", value_parser = count(1, 50_000))]
    clients: Vec<usize>,
    /// Phases to run. `start` always runs [default: all].
    #[arg(long, value_delimiter = ',')]
    phases: Vec<Phase>,
    /// Duration of the steady load and of the overload, in seconds.
    #[arg(long, default_value_t = 20, value_parser = count(4, 60))]
    seconds: usize,
    /// Reads per second of the steady load.
    #[arg(long, default_value_t = 200, value_parser = count(1, 100_000))]
    rate: usize,
    /// Rate of the overload, as a multiple of the measured capacity.
    #[arg(long, default_value_t = 3, value_parser = count(1, 20))]
    factor: usize,
    /// Number of secrets that a client reads at once in the overload. Smaller bursts cost the generator more.
    #[arg(long, default_value_t = FAMILY_SIZE, value_parser = count(1, FAMILY_SIZE as u64))]
    burst: usize,
    /// Read as boto3 does, over HTTPS, instead of with the Rust library. The watches still use the library.
    #[arg(long)]
    boto3: bool,
    /// Number of spinning threads that compete with the nodes for their CPU.
    #[arg(long, default_value_t = 0, value_parser = count(0, 64))]
    busy_threads: usize,
    #[command(flatten)]
    nodes: NodeArgs,
    /// Also measure this Conclave binary, such as an earlier release. May be repeated.
    #[arg(long, value_name = "BINARY")]
    against: Vec<PathBuf>,
    /// Connect Conclave's clients through the manual's HAProxy configuration. ROOT contains `usr/sbin/haproxy`.
    #[arg(long, value_name = "ROOT", num_args = 0..=1, default_missing_value = "/", conflicts_with = "against")]
    haproxy: Option<PathBuf>,
    /// Path to the etcd binary.
    #[arg(long, default_value = "etcd", value_name = "BINARY")]
    etcd: PathBuf,
    /// Skip etcd.
    #[arg(long)]
    without_etcd: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Phase {
    Start,
    Idle,
    Steady,
    RestartOne,
    RestartAll,
    Overload,
    Disconnect,
}

#[derive(Clone, Copy, Debug)]
enum Product {
    Conclave,
    Etcd,
}

pub(crate) async fn run(args: &FleetArgs) -> Result<()> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let per_client = systems::NODES + if args.boto3 { sdk::THREADS } else { 0 };
    let needed = (args.clients.iter().copied().max().unwrap_or_default() * per_client) as u64 + SPARE_DESCRIPTORS;
    ensure!(maximum.is_none_or(|limit| limit >= needed), "raise the hard limit on open files to {needed}");
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;

    let mut binaries = vec![(Product::Conclave, args.nodes.binary()?)];
    for binary in &args.against {
        binaries.push((Product::Conclave, systems::locate(binary)?));
    }
    if !args.without_etcd && !args.boto3 {
        binaries.push((Product::Etcd, systems::locate(&args.etcd)?));
    }
    let cpus = Cpus::split()?;
    let mut is_complete = true;
    for &clients in &args.clients {
        for (product, binary) in &binaries {
            print_line(format_args!("\n{} {}, {clients} clients", binary.display(), systems::version(binary)?))?;
            is_complete &= report_failure(Box::pin(measure(args, *product, binary, clients, cpus)).await)?;
        }
    }
    ensure!(is_complete, "some measurements are missing");
    Ok(())
}

async fn measure(args: &FleetArgs, product: Product, binary: &Path, clients: usize, cpus: Cpus) -> Result<()> {
    // The nodes inherit this affinity, and size their thread pools for it.
    cpus.pin_nodes(&[std::process::id()])?;
    let system = match product {
        Product::Conclave => System::Conclave(Box::new(Conclave::start(binary, args.nodes.threads, &[]).await?)),
        Product::Etcd => System::Etcd(Box::pin(Etcd::start(binary)).await?),
    };
    cpus.pin_generator()?;
    let proxy = match (system.conclave(), &args.haproxy) {
        (Some(conclave), Some(root)) => Some(LoadBalancer::haproxy(&conclave.cluster, root, 2 * clients)?),
        _ => None,
    };
    let mut fleet = Box::pin(Fleet::prepare(system, args, clients, cpus, proxy.as_ref())).await?;
    let _busy = cpus.compete_with_nodes(args.busy_threads);

    let is_selected = |phase: &&Phase| **phase == Phase::Start || args.phases.is_empty() || args.phases.contains(phase);
    let mut is_complete = true;
    for phase in Phase::value_variants().iter().filter(is_selected) {
        print_line(phase.to_possible_value().unwrap_or_default().get_name())?;
        is_complete &= report_failure(match phase {
            Phase::Start => Box::pin(fleet.start()).await,
            Phase::Idle => fleet.idle().await,
            Phase::Steady => steady::run(&fleet, args).await,
            Phase::RestartOne => Box::pin(fleet.restart_leader()).await,
            Phase::RestartAll => Box::pin(fleet.restart(0..systems::NODES)).await,
            Phase::Overload => Box::pin(overload::run(&fleet, args)).await,
            Phase::Disconnect => fleet.disconnect().await,
        })?;
        fleet.site.failures.print_and_reset()?;
        if let Some(proxy) = &proxy {
            let is_down = |line: &&str| line.contains("Server clients/") && line.contains("is DOWN");
            row("marked down so far", proxy.log()?.lines().filter(is_down).count())?;
        }
    }
    ensure!(is_complete, "a phase failed");
    Ok(())
}

/// Prints the error, if there is one. Returns whether `result` is a success.
fn report_failure(result: Result<()>) -> Result<bool> {
    if let Err(error) = &result {
        row("FAILED", format!("{error:#}"))?;
    }
    Ok(result.is_ok())
}

fn row(name: &str, value: impl Display) -> Result<()> {
    print_line(format_args!("  {name:<22}{value}"))
}

fn target_row(name: &str, value: impl Display, is_met: bool) -> Result<()> {
    row(name, format_args!("{value}{}", verdict(is_met)))
}
