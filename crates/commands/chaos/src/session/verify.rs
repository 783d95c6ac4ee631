//! `chaos verify`: the workload on an existing cluster, while somebody else injects the faults.

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use tokio::time::sleep;

pub use super::members::Connect;

use super::members::{self, Members};
use super::{Interrupts, Outcome, started_at};
use crate::guarantees::{Check, node_list};
use crate::history::Recorder;
use crate::progress::Progress;
use crate::report::{Fault, Guarantee, Run, Verdict};
use crate::workload::{self, Leftover, Outage, Target, Workload};

/// Requests per second: a small share of what a cluster can serve.
pub const DEFAULT_RATE: NonZeroU32 = NonZeroU32::new(50).expect("not zero");

#[derive(Clone, Debug)]
pub struct Options {
    /// The client ports, as `host:port`. Must not be empty.
    pub endpoints: Vec<String>,
    /// The CA of the nodes' server certificates, in PEM.
    pub ca: String,
    pub duration: Duration,
    /// Requests per second, including the final inspection and the cleanup.
    pub rate: NonZeroU32,
    pub checks: BTreeSet<Check>,
    /// The directory for the report files.
    pub report: Option<PathBuf>,
    /// The version of the binary, for the report.
    pub version: String,
}

/// Tests the cluster, and then removes the test's resources, even after an error or an interrupt.
///
/// An interrupted test is inconclusive unless it has already seen a violation. So is a test whose cleanup failed.
///
/// # Errors
/// Fails if the test cannot be set up.
pub async fn verify(
    options: &Options,
    connect: Connect<'_>,
    progress: &Progress,
    interrupts: &Interrupts,
) -> Result<Outcome> {
    let discovery = interrupts.first.run_until_cancelled(members::discover(&options.endpoints, connect));
    let Members { nodes, unreachable, are_identified } = discovery.await.context("interrupted")??;
    for problem in unreachable.iter() {
        progress.note(problem);
    }
    if !are_identified {
        progress.note("the nodes are numbered in the order of the endpoints: the caller may not describe the cluster");
    }
    let recorder = Recorder::starting_at(progress.origin());
    let started_at = started_at(progress.origin());
    let target = Target::new(options.ca.clone(), nodes);
    let rate = options.rate;
    let checks = options.checks.clone();
    let settings =
        workload::Options { seed: fastrand::u64(..), rate, checks, is_throwaway: false, shifts_clocks: false };
    let mut workload = Workload::new(target.clone(), settings, recorder.clone(), progress.clone());
    workload.observations().progress.obstacles = unreachable;
    let nodes = node_list(target.nodes().iter().map(|node| node.id));
    let prefix = workload.prefix();
    progress.note(format!("testing {nodes} at up to {rate} requests per second, under the prefix {prefix}"));

    let tested = Box::pin(test(&mut workload, &target, options.duration, connect, progress, interrupts)).await;
    let duration = recorder.elapsed();
    let outages = workload.outages();
    let cleanup_failure = Box::pin(clean_up(&mut workload, progress, interrupts)).await;
    if let Err(error) = tested {
        return Err(match cleanup_failure {
            Some(failure) => anyhow!("{error:#}\n{}\n{}", failure.summary, failure.evidence.join("\n")),
            None => error,
        });
    }

    let skipped = Check::for_existing_cluster().filter(|check| !options.checks.contains(check));
    let run = Run {
        mode: "verify".to_owned(),
        version: options.version.clone(),
        started_at: Some(started_at),
        duration,
        nodes: Some(target.nodes().len()),
        target: Some(options.endpoints.join(",")),
        skipped: skipped.map(|check| check.name().to_owned()).collect(),
        ..Run::default()
    };
    let outages = outages.into_iter().map(report_outage).collect();
    let mut outcome = Outcome::judge(&workload, recorder, options.checks.clone(), run, outages).await?;
    outcome.report.guarantees.extend(cleanup_failure);
    outcome.save(options.report.as_deref(), |_| Ok(()));
    Ok(outcome)
}

async fn test(
    workload: &mut Workload,
    target: &Target,
    duration: Duration,
    connect: Connect<'_>,
    progress: &Progress,
    interrupts: &Interrupts,
) -> Result<()> {
    let Some(started) = interrupts.first.run_until_cancelled(workload.start()).await else {
        workload.note_cancellation();
        return Err(anyhow!("interrupted"));
    };
    started?;
    progress.note("the workload is running; inject your faults now, and heal them before it ends");
    if interrupts.first.run_until_cancelled(sleep(duration)).await.is_none() {
        return Ok(());
    }
    progress.note("checking the cluster");
    let finish = async {
        let (lost_nodes, unreachable) = members::refresh(target, connect).await;
        workload.observations().progress.obstacles.extend(unreachable);
        workload.observations().audit.lost_nodes = lost_nodes;
        workload.finish().await;
    };
    if interrupts.first.run_until_cancelled(finish).await.is_none() {
        workload.note_cancellation();
    }
    Ok(())
}

/// Returns a report entry that lists what remains, or `None` if everything was removed.
async fn clean_up(workload: &mut Workload, progress: &Progress, interrupts: &Interrupts) -> Option<Guarantee> {
    let hint = if interrupts.first.is_cancelled() { "; press Ctrl-C again to leave it" } else { "" };
    progress.note(format!("removing the test data{hint}"));
    let reason = match interrupts.second.run_until_cancelled(workload.clean_up()).await {
        Some(Ok(())) => "a request had an unknown outcome".to_owned(),
        Some(Err(failure)) => failure.to_string(),
        None => "interrupted".to_owned(),
    };
    let leftovers = workload.leftovers();
    if leftovers.is_empty() {
        progress.note("removed the test data");
        return None;
    }
    let describe = |Leftover { description, commands }| {
        std::iter::once(format!("To remove {description}, run:"))
            .chain(commands.into_iter().map(|command| format!("  {command}")))
    };
    let summary = format!("some test data remains in the cluster: {reason}");
    let failure = Guarantee::new("cleanup", "The test data is removed", Verdict::Inconclusive, summary);
    let note = "Replace any ID or KEY with an ID from the preceding command's output. Ignore NoSuchEntity errors.";
    let evidence = leftovers.into_iter().flat_map(describe).chain([note.to_owned()]).collect();
    Some(Guarantee { evidence, ..failure })
}

fn report_outage(Outage { nodes, time }: Outage) -> Fault {
    let description = format!("{} failed requests", node_list(nodes));
    Fault { kind: "outage".to_owned(), description, start: time.start, end: time.end, ..Fault::default() }
}
