//! `chaos run`: the workload and the nemesis on a throwaway cluster.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::user_command::{RunningCommand, UserCommand};
use super::{Interrupts, MAX_DURATION, MAX_REQUESTS, Outcome, started_at};
use crate::cluster::{self, Incidents, LocalCluster};
use crate::guarantees::progress::OwnFaults;
use crate::guarantees::{Check, Observations, recovery};
use crate::history::Recorder;
use crate::nemesis::{self, Event, FaultKind, FaultRecord, Plan};
use crate::progress::Progress;
use crate::report::{CommandStatus, Fault, Run};
use crate::workload::{self, Node, Target, Workload};

/// Requests per second. Several runs fit on a small machine at this rate.
pub const DEFAULT_RATE: NonZeroU32 = NonZeroU32::new(200).expect("not zero");
/// How long the nodes may take to catch up after the last fault.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);
const MEMBERSHIP_INTERVAL: Duration = Duration::from_millis(50);
/// What no run tests. The manual has the details.
const NEVER_TESTED: [&str; 3] = [
    "real hardware: disks that ignore syncs, unreadable sectors, and lost or reordered packets",
    "long outages, large states, heavy load, and malicious nodes or clients",
    "rotation, backup and restore, upgrades, sealing, certificate renewal, stale and lease reads",
];

#[derive(Clone, Debug)]
pub struct Options {
    /// The `conclave` binary that the nodes run.
    pub binary: PathBuf,
    /// The number of voters.
    pub nodes: usize,
    pub standbys: usize,
    /// How long faults are injected. They continue beyond this time while `command` is running.
    pub duration: Duration,
    pub seed: u64,
    pub faults: Vec<FaultKind>,
    /// The time without faults after each round.
    pub cooldown: Duration,
    /// Requests per second.
    pub rate: NonZeroU32,
    pub command: Option<UserCommand>,
    /// The directory for the report files and the node logs.
    pub report: Option<PathBuf>,
    /// The version of the binary, for the report.
    pub version: String,
    /// The shell command that repeats this run, for the report.
    pub replay: String,
}

/// Returns a seed that is short enough to type.
pub fn random_seed() -> u64 {
    fastrand::u64(..1_000_000_000)
}

/// Starts a cluster, tests it and removes it.
///
/// # Errors
/// Fails if the test cannot be set up or is interrupted. A violation is not an error.
pub async fn run(options: &Options, progress: &Progress, interrupts: &Interrupts) -> Result<Outcome> {
    const INTERRUPTED: &str = "interrupted before there was a verdict";
    progress.note(format!("starting {} nodes for seed {}", options.nodes + options.standbys, options.seed));
    let start = Box::pin(start_cluster(options));
    let cluster = interrupts.first.run_until_cancelled(start).await.context(INTERRUPTED)??;
    let mut command = None;
    let tested = interrupts.first.run_until_cancelled(Box::pin(test(&cluster, options, progress, &mut command))).await;
    if let Some(command) = command {
        command.terminate().await;
    }
    let mut outcome = tested.context(INTERRUPTED)??;
    outcome.save(options.report.as_deref(), |directory| cluster.save_logs(directory));
    Ok(outcome)
}

async fn start_cluster(options: &Options) -> Result<LocalCluster> {
    let cluster = LocalCluster::start(&options.binary, options.nodes + options.standbys, &options.faults).await?;
    if options.standbys > 0 {
        cluster.switch_to(cluster.nodes().into_iter().take(options.nodes).collect()).await?;
    }
    Ok(cluster)
}

/// `command` receives the user's command, so that it can still be terminated after this future is dropped.
async fn test(
    cluster: &LocalCluster,
    options: &Options,
    progress: &Progress,
    command: &mut Option<RunningCommand>,
) -> Result<Outcome> {
    let origin = progress.origin();
    let started_at = started_at(progress.origin());
    let recorder = Recorder::starting_at(origin);
    let nodes = cluster.nodes().into_iter().map(|node| connect(cluster, node)).collect::<Result<_>>()?;
    let target = Target::new(files::read_text(&cluster.client_settings().ca)?, nodes);
    let seed = options.seed;
    let rate = options.rate;
    let checks = Check::ALL.into();
    let shifts_clocks = options.faults.contains(&FaultKind::Clock);
    let settings = workload::Options { seed, rate, checks, is_throwaway: true, shifts_clocks };
    let mut workload = Workload::new(target.clone(), settings, recorder.clone(), progress.clone());
    workload.start().await?;
    if let Some(user_command) = &options.command {
        *command = Some(user_command.spawn(cluster.environment(), cluster.dir())?);
    }

    let (injected, status) = tokio::select! {
        ended = inject_faults(cluster, options, origin, progress, command.as_mut()) => ended,
        Err(error) = follow_replacements(cluster, &target) => return Err(error),
    };
    update_target(cluster, &target)?;
    progress.note("all faults are healed; checking the cluster");
    let failed_kinds: Vec<&'static str> = injected.failed_kinds().into_iter().map(FaultKind::name).collect();
    let settled = async {
        injected.healed?;
        cluster.settle(SETTLE_TIMEOUT).await
    }
    .await;
    record_incidents(&mut workload.observations(), cluster.take_incidents(), &injected.faults, origin);
    workload.finish().await;

    let crashes = cluster.crashes()?.iter().map(ToString::to_string).collect();
    let injected_count = injected.faults.iter().filter(|fault| fault.error.is_none()).count();
    workload.observations().progress.own_faults = Some(OwnFaults { injected: injected_count, failed_kinds, crashes });
    workload.observations().progress.obstacles.extend(settled.err().map(|error| format!("{error:#}")));
    let checks = Check::ALL.into_iter().filter(|check| workload.observations().exercises(*check)).collect();
    let was_injected = |kind: &FaultKind| injected.faults.iter().any(|it| it.kind == *kind && it.error.is_none());
    let is_missing = |kind: &FaultKind| options.faults.contains(kind) && !was_injected(kind);
    let not_injected: Vec<&str> = FaultKind::ALL.into_iter().filter(is_missing).map(FaultKind::name).collect();
    let run = Run {
        mode: "run".to_owned(),
        version: options.version.clone(),
        started_at: Some(started_at),
        duration: origin.elapsed(),
        seed: Some(seed),
        nodes: Some(options.nodes),
        standbys: Some(options.standbys),
        replay: Some(options.replay.clone()),
        faults_not_injected: not_injected.iter().map(|name| (*name).to_owned()).collect(),
        not_tested: not_tested(&options.faults, not_injected, &checks),
        ..Run::default()
    };
    let faults = injected.faults.iter().map(report_fault).collect();
    let mut outcome = Outcome::judge(&workload, recorder, checks, run, faults).await?;
    outcome.report.command = status;
    Ok(outcome)
}

/// Adds what happened to the nodes to the observations.
fn record_incidents(observations: &mut Observations, incidents: Incidents, faults: &[FaultRecord], origin: Instant) {
    let Incidents { failures, refusals, obstacles, diagnoses, probes, damaged_trails } = incidents;
    let injected = || faults.iter().filter(|fault| fault.error.is_none());
    let faults = injected().filter(|fault| fault.kind.tests_recovery()).count();
    observations.recovery = recovery::Observed { faults, failures, refusals, obstacles };
    observations.diagnoses = diagnoses;
    observations.probes = probes;
    let clock_faults = injected().filter(|fault| fault.kind == FaultKind::Clock);
    observations.dates.clock_faults = clock_faults.map(|fault| fault.started..fault.ended).collect();
    observations.audit.damaged_trails = damaged_trails.into_iter().map(|(node, at)| (node, at - origin)).collect();
    observations.dates.origin = SystemTime::now().checked_sub(origin.elapsed());
}

fn not_tested(selected: &[FaultKind], not_injected: Vec<&str>, checks: &BTreeSet<Check>) -> Vec<String> {
    let faults = FaultKind::ALL.into_iter().filter(|kind| !selected.contains(kind)).map(FaultKind::name);
    let checks = Check::ALL.into_iter().filter(|check| !checks.contains(check)).map(Check::name);
    let line = |label: &str, names: Vec<&str>| (!names.is_empty()).then(|| format!("{label}: {}", names.join(", ")));
    let lines = [
        line("faults selected, but not injected", not_injected),
        line("faults not selected", faults.collect()),
        line("checks that no fault exercised", checks.collect()),
    ];
    lines.into_iter().flatten().chain(NEVER_TESTED.map(str::to_owned)).collect()
}

/// Injects faults until the duration has elapsed and the command has exited.
async fn inject_faults(
    cluster: &LocalCluster,
    options: &Options,
    origin: Instant,
    progress: &Progress,
    command: Option<&mut RunningCommand>,
) -> (nemesis::Outcome, Option<CommandStatus>) {
    let longest = MAX_DURATION.min(Duration::from_secs(MAX_REQUESTS) / options.rate.get());
    let duration = if command.is_some() { longest } else { options.duration };
    let plan = Plan::new(options.seed, options.nodes, duration, &options.faults)
        .with_standbys(options.standbys)
        .with_cooldown(options.cooldown);
    let cancel = CancellationToken::new();
    let observe = |event: Event<'_>| match event {
        Event::Started(fault) => progress.note(format!("fault: {}", fault.description)),
        Event::Ended(fault) => progress.note(format!("healed: {}", report_fault(fault).description)),
    };
    let wait_for_command = async {
        let command = command?;
        let exit = async {
            let status = command.wait().await;
            progress.note(format!("the command {}", status.description));
            status
        };
        let (status, ()) = tokio::join!(exit, sleep(options.duration));
        cancel.cancel();
        Some(status)
    };
    tokio::join!(nemesis::run(cluster, &plan, origin, &cancel, &observe), wait_for_command)
}

async fn follow_replacements(cluster: &LocalCluster, target: &Target) -> Result<Infallible> {
    loop {
        sleep(MEMBERSHIP_INTERVAL).await;
        update_target(cluster, target)?;
    }
}

fn update_target(cluster: &LocalCluster, target: &Target) -> Result<()> {
    for (known, actual) in target.nodes().iter().zip(cluster.nodes()) {
        if known.id != actual.id {
            target.replace(known.id, connect(cluster, actual)?);
        }
    }
    Ok(())
}

fn connect(cluster: &LocalCluster, node: cluster::Node) -> Result<Node> {
    let client = cluster.client_settings().client(&[node.client_addr])?;
    Ok(Node { id: node.id, address: node.client_addr.to_string(), client })
}

fn report_fault(record: &FaultRecord) -> Fault {
    let description = match &record.error {
        Some(error) => format!("{} (incomplete: {error})", record.description),
        None => record.description.clone(),
    };
    Fault { kind: record.kind.to_string(), description, start: record.started, end: record.ended, ..Fault::default() }
}
