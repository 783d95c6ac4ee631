//! Inspects the backup destination from this node, for the health checks.
//!
//! The leader verifies each backup once, when it writes it. This probe notices a backup that is deleted or damaged
//! later, a node that could not read or write the destination if it became the leader, and backups from a fork.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ::backup_store::{BackupDestination, BackupInfo, BackupName, Relation};
use ::health::{DestinationFault, DestinationProbe, NodeReport};
use consensus::Replica;
use futures_util::future::join_all;
use parking_lot::Mutex;
use state::{BackupSchedule, CompletedBackup, Effect, State};
use tasks::Ticker;

use super::{BackupState, destination};
use crate::pipeline::Pipeline;
use crate::service::Service;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const DIRECTORY_INTERVAL: Duration = Duration::from_secs(15);
/// Object stores charge for requests, so buckets are listed less often.
const BUCKET_INTERVAL: Duration = Duration::from_mins(10);
const FAULTY_BUCKET_INTERVAL: Duration = Duration::from_mins(1);
/// A listing that takes longer is reported as a fault until it completes.
const SLOW_LISTING: Duration = Duration::from_mins(2);
/// How long a probe may be late before the previous result no longer counts as evidence.
const GRACE_PERIOD: Duration = Duration::from_secs(30);

/// What the last probe found.
#[derive(Default)]
pub(super) struct LastProbe(Mutex<Option<Outcome>>);

#[derive(Clone)]
struct Outcome {
    /// The [`BackupSchedule::since`] of the schedule that was probed.
    since: u64,
    fault: Option<DestinationFault>,
    write_failure: Option<String>,
    /// When the next result is overdue.
    expires: Instant,
}

impl Outcome {
    fn new(schedule: &BackupSchedule, fault: Option<DestinationFault>) -> Self {
        let is_bucket = BackupDestination::is_bucket(&schedule.settings.to);
        let interval = if is_bucket { BUCKET_INTERVAL } else { DIRECTORY_INTERVAL };
        Self { since: schedule.since, fault, write_failure: None, expires: Instant::now() + interval + GRACE_PERIOD }
    }
}

impl LastProbe {
    fn set(&self, outcome: Outcome) {
        *self.0.lock() = Some(outcome);
    }

    /// Returns the outcome, unless a new schedule has made it obsolete.
    fn current(&self, state: &State) -> Option<Outcome> {
        let outcome = self.0.lock().clone()?;
        let (schedule, _) = latest_backup(state)?;
        (schedule.since == outcome.since).then_some(outcome)
    }
}

impl Service {
    /// Returns what this node last found wrong with the backup destination, and the rest of that probe's result.
    pub fn backup_destination_probe(&self) -> (Option<DestinationFault>, Option<DestinationProbe>) {
        let outcome = self.pipeline.extension::<BackupState>().probe.current(&self.replica().local_state().state);
        let Some(Outcome { fault, write_failure, expires, .. }) = outcome else { return (None, None) };
        (fault, Some(DestinationProbe { is_recent: Instant::now() < expires, write_failure }))
    }
}

/// Returns why a member may have written backups to other storage than the directory that this node lists.
pub(super) async fn unlisted_storage(replica: &Replica, destination: &BackupDestination) -> Option<String> {
    let BackupDestination::Directory(_) = destination else { return None };
    let reasons = replica.members().into_keys().map(|id| async move {
        let Some(report) = replica.probe_member(id).await.ok().and_then(|it| NodeReport::decode(&it.report)) else {
            return (id != replica.id()).then(|| format!("node {id} did not confirm that it shares the destination"));
        };
        match report.backup_destination? {
            DestinationFault::Missing(_) => Some(format!("node {id} does not see the latest backup")),
            DestinationFault::Inaccessible(_) => Some(format!("node {id} cannot list the destination")),
            DestinationFault::Fork(_) | DestinationFault::Unreadable(_) => None,
        }
    });
    let reasons: Vec<String> = join_all(reasons).await.into_iter().flatten().collect();
    (!reasons.is_empty()).then(|| reasons.join(", "))
}

/// Probes the destination periodically once it holds a backup. Returns when the service is dropped.
pub(super) async fn run(ticker: Ticker<Pipeline<Replica>>) {
    let mut probed = Instant::now();
    while let Some(pipeline) = ticker.after(POLL_INTERVAL).await {
        let published = pipeline.replicated.local_state();
        let last_probe = &pipeline.extension::<BackupState>().probe;
        let Some((schedule, last)) = latest_backup(&published.state).filter(|_| !published.state.is_drill()) else {
            probed = Instant::now();
            continue;
        };
        let last_fault = last_probe.current(&published.state).map(|outcome| outcome.fault);
        let interval = match (BackupDestination::is_bucket(&schedule.settings.to), last_fault) {
            // A newer backup clears the fault only if this node can see it.
            (_, Some(Some(DestinationFault::Missing(name)))) if *name != *last.name => Duration::ZERO,
            (false, _) | (true, None) => DIRECTORY_INTERVAL,
            (true, Some(None)) => BUCKET_INTERVAL,
            (true, Some(Some(_))) => FAULTY_BUCKET_INTERVAL,
        };
        drop(published);
        // Reading a bucket's credentials needs a quorum, and stale state may name a backup that has expired.
        if probed.elapsed() < interval || !pipeline.replicated.has_quorum() || !pipeline.replicated.has_caught_up() {
            continue;
        }
        let mut probe = Box::pin(probe(&pipeline, &schedule, &last));
        let outcome = match tokio::time::timeout(SLOW_LISTING, &mut probe).await {
            Ok(outcome) => outcome,
            // Keep waiting, because each abandoned listing of a hung mount would occupy another thread.
            Err(_) => {
                let fault = DestinationFault::Inaccessible("it is not responding".to_owned());
                last_probe.set(Outcome::new(&schedule, Some(fault)));
                probe.await
            }
        };
        last_probe.set(outcome);
        probed = Instant::now();
    }
}

fn latest_backup(state: &State) -> Option<(Arc<BackupSchedule>, CompletedBackup)> {
    Some((state.backup_schedule()?.clone(), state.backup_progress()?.last.clone()?))
}

async fn probe(pipeline: &Pipeline<Replica>, schedule: &BackupSchedule, last: &CompletedBackup) -> Outcome {
    let destination = match destination::open_destination(pipeline, &schedule.settings).await {
        Ok(destination) => destination,
        Err(reason) => return Outcome::new(schedule, Some(DestinationFault::Inaccessible(reason))),
    };
    let fault = inspect(pipeline, &destination, last).await;
    let write_failure = write_failure(pipeline, &destination, last).await;
    Outcome { write_failure, ..Outcome::new(schedule, fault) }
}

async fn write_failure(
    pipeline: &Pipeline<Replica>,
    destination: &BackupDestination,
    last: &CompletedBackup,
) -> Option<String> {
    // The destination of a restored cluster may still belong to the original.
    if !pipeline.replicated.local_state().state.allows(Effect::ScheduledBackup) {
        return None;
    }
    let Some(name) = BackupName::parse(&last.name) else {
        return Some(format!("{} is not the name of a backup", last.name));
    };
    match destination::reserve(pipeline) {
        Ok(reserve) => destination.check_writable(&name, reserve).await.err().map(|error| error.with_causes()),
        Err(reason) => Some(reason),
    }
}

async fn inspect(
    pipeline: &Pipeline<Replica>,
    destination: &BackupDestination,
    last: &CompletedBackup,
) -> Option<DestinationFault> {
    let listing = match destination.list_of(pipeline.replicated.cluster()).await {
        Ok(listing) => listing,
        Err(error) => return Some(DestinationFault::Inaccessible(error.with_causes())),
    };
    let history = super::history(pipeline);
    let mut own = listing.backups.iter().filter(|found| history.relation(found) == Relation::Own);
    let is_present = own.any(|found| found.is_whole && found.name.index >= last.index);
    let describe = |fork: &&BackupInfo| format!("history {}, up to {}", fork.history_id(), fork.file.display());
    let fork = history.forks(&listing.backups).first().map(describe).map(DestinationFault::Fork);
    let missing = (!is_present).then(|| DestinationFault::Missing(last.name.to_string()));
    listing.problem_summary().map(DestinationFault::Unreadable).or(missing).or(fork)
}
