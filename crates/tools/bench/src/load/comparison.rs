//! Compares Conclave with etcd, with Vault and with another build of Conclave: `cargo xtask bench`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use types::format::grouped;

use super::args::{self, Measure, NodeArgs, Plan, PlanArgs, Preset};
use super::dataset::Dataset;
use super::progress;
use super::report::Report;
use super::rounds::{self, Contestant};
use super::systems::{self, Conclave, Etcd, System, Vault};

const FULL: Preset = Preset {
    measures: &[
        Measure::Restart,
        Measure::CheckpointRestart,
        Measure::SmallRestart,
        Measure::FirstReads,
        Measure::Gets,
        Measure::HttpsGets,
        Measure::Backups,
        Measure::Puts,
        Measure::HttpsPuts,
        Measure::HttpsSigns,
        Measure::Failover,
    ],
    clients: &[1, 64],
    rounds: 5,
    run: Duration::from_secs(2),
    put_run: Duration::from_secs(15),
    whole_cycles: true,
};
const FULL_SECRETS: usize = 100_000;
const SMALL_SECRETS: usize = 1_000;

const QUICK: Preset = Preset {
    measures: &[Measure::FirstReads, Measure::Gets, Measure::Puts],
    rounds: 3,
    run: Duration::from_millis(750),
    put_run: Duration::from_millis(750),
    whole_cycles: false,
    ..FULL
};
const QUICK_SECRETS: usize = 10_000;

const TWO_MACHINES: [(&str, &str); 1] = [("CONCLAVE_AUDIT_DURABLE", "two-machines")];

#[derive(Debug, Args)]
pub(crate) struct ComparisonArgs {
    /// Get an estimate in about a minute.
    ///
    /// Measures first reads, gets and puts over gRPC, with 10,000 secrets and three short rounds. Other options
    /// override these defaults.
    #[arg(long)]
    quick: bool,
    /// Number of secrets, with suffix `k` for thousands or `M` for millions.
    #[arg(long, value_parser = args::size)]
    secrets: Option<usize>,
    #[command(flatten)]
    plan: PlanArgs,
    #[command(flatten)]
    nodes: NodeArgs,
    /// Make Conclave's reads wait until their audit record reaches a second machine, instead of the local disk.
    #[arg(long)]
    two_machines: bool,
    /// Also measure this Conclave binary, such as an earlier release. May be repeated.
    #[arg(long, value_name = "BINARY")]
    against: Vec<PathBuf>,
    /// Path to the etcd binary.
    #[arg(long, default_value = "etcd", value_name = "BINARY")]
    etcd: PathBuf,
    /// Skip etcd.
    #[arg(long)]
    without_etcd: bool,
    /// Path to the Vault binary.
    #[arg(long, default_value = "vault", value_name = "BINARY")]
    vault: PathBuf,
    /// Skip Vault.
    #[arg(long)]
    without_vault: bool,
}

pub(crate) async fn run(args: &ComparisonArgs) -> Result<()> {
    let (preset, secrets) = if args.quick { (&QUICK, QUICK_SECRETS) } else { (&FULL, FULL_SECRETS) };
    let secrets = args.secrets.unwrap_or(secrets);
    let plan = args.plan.resolve(preset, secrets)?;
    let mut contestants = Box::pin(start(args, &plan, &Dataset::new(secrets, plan.value_bytes))).await?;

    let builds = contestants.iter().filter(|contestant| contestant.system.conclave().is_some()).count();
    let mut ratios: Vec<_> =
        (builds..contestants.len()).flat_map(|rival| (0..builds).map(move |build| (build, rival))).collect();
    ratios.extend((1..builds).map(|other| (0, other)));
    let mut report = Report::new(contestants.iter().map(|contestant| contestant.name.clone()).collect(), ratios);
    report.note(format!("{} secrets. {}", grouped(secrets), rounds::method(&plan, &args.nodes)));
    for (contestant, binary) in contestants[1..].iter().zip(&args.against) {
        report.note(format!("{} is {}.", contestant.name, binary.display()));
    }
    let mut measured = Box::pin(rounds::measure(&plan, &mut contestants, &mut report)).await;
    drop(contestants);
    if measured.is_ok() && plan.has(Measure::SmallRestart) {
        measured = Box::pin(measure_small(args, &plan, &mut report)).await;
    }
    report.print(plan.output)?;
    measured.and_then(|()| report.check_errors())
}

/// Measures the restart of nearly empty clusters, which shows the fixed costs.
async fn measure_small(args: &ComparisonArgs, plan: &Plan, report: &mut Report) -> Result<()> {
    let plan = Plan { measures: vec![Measure::Restart], qualifier: ", 1,000 secrets", ..plan.clone() };
    let mut contestants = Box::pin(start(args, &plan, &Dataset::new(SMALL_SECRETS, plan.value_bytes))).await?;
    Box::pin(rounds::measure(&plan, &mut contestants, report)).await
}

/// Starts the empty clusters, beginning with the Conclave builds.
async fn start(args: &ComparisonArgs, plan: &Plan, dataset: &Dataset) -> Result<Vec<Contestant>> {
    let binary = args.nodes.binary()?;
    let against = args.against.iter().map(|other| systems::locate(&std::path::absolute(other)?));
    let against = against.collect::<Result<Vec<_>>>()?;
    let etcd = (plan.applies_to_etcd() && !args.without_etcd).then(|| systems::locate(&args.etcd)).transpose();
    let etcd = etcd.context("etcd is required: install it, or pass --etcd BINARY or --without-etcd")?;
    let vault = (plan.uses_https() && !args.without_vault).then(|| systems::locate(&args.vault)).transpose();
    let vault = vault.context("Vault is required: install it, or pass --vault BINARY or --without-vault")?;

    progress("starting the clusters")?;
    let name = format!("Conclave {}", systems::version(&binary)?);
    let settings: &[_] = if args.two_machines { &TWO_MACHINES } else { &[] };
    let conclave = Conclave::start(&binary, args.nodes.threads, settings).await?;
    let mut contestants = vec![Contestant::new(name, System::Conclave(conclave.into()), dataset)];
    for (number, binary) in (1..).zip(against) {
        let other = format!("Conclave {}", systems::version(&binary)?);
        let is_taken = contestants.iter().any(|contestant| contestant.name == other);
        let other = if is_taken { format!("Baseline {number}") } else { other };
        let conclave = Conclave::start(&binary, args.nodes.threads, &[]).await?;
        contestants.push(Contestant::new(other, System::Conclave(conclave.into()), dataset));
    }
    if let Some(binary) = etcd {
        let name = format!("etcd {}", systems::version(&binary)?);
        contestants.push(Contestant::new(name, System::Etcd(Etcd::start(&binary).await?), dataset));
    }
    if let Some(binary) = vault {
        let name = format!("Vault {}", systems::version(&binary)?);
        // Vault gets only the secrets that are used over HTTPS, because filling it with all of them takes minutes.
        let dataset = Dataset::new(plan.https_secrets, plan.value_bytes);
        contestants.push(Contestant::new(name, System::Vault(Vault::start(&binary).await?), &dataset));
    }
    Ok(contestants)
}
