//! Inspects the backup destination from this node, for the health checks.
//!
//! The leader verifies each backup once, when it writes it. This probe notices a backup that is deleted or damaged
//! later, a node that could not use the destination if it became the leader, and backups from a fork.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ::backup_store::{BackupDestination, BackupInfo, Relation};
use ::health::{DestinationFault, NodeReport};
use consensus::Replica;
use futures_util::future::join_all;
use parking_lot::Mutex;
use state::{BackupSchedule, CompletedBackup, State};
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

/// The fault that the last probe found, with the [`BackupSchedule::since`] of the schedule that it applies to.
#[derive(Default)]
pub(super) struct LastFault(Mutex<Option<(u64, DestinationFault)>>);

impl LastFault {
    fn set(&self, schedule: &BackupSchedule, fault: Option<DestinationFault>) {
        *self.0.lock() = fault.map(|fault| (schedule.since, fault));
    }

    /// Returns the fault, unless a new schedule has made it obsolete.
    fn current(&self, state: &State) -> Option<DestinationFault> {
        let (since, fault) = self.0.lock().clone()?;
        let (schedule, _) = latest_backup(state)?;
        (schedule.since == since).then_some(fault)
    }
}

impl Service {
    /// Returns what this node last found wrong with the backup destination.
    pub fn backup_destination_fault(&self) -> Option<DestinationFault> {
        self.pipeline.extension::<BackupState>().fault.current(&self.replica().local_state().state)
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
        let last_fault = &pipeline.extension::<BackupState>().fault;
        let Some((schedule, last)) = latest_backup(&published.state).filter(|_| !published.state.is_drill()) else {
            probed = Instant::now();
            continue;
        };
        let interval = match (BackupDestination::is_bucket(&schedule.settings.to), last_fault.current(&published.state))
        {
            // A newer backup clears the fault only if this node can see it.
            (_, Some(DestinationFault::Missing(name))) if *name != *last.name => Duration::ZERO,
            (false, _) => DIRECTORY_INTERVAL,
            (true, None) => BUCKET_INTERVAL,
            (true, Some(_)) => FAULTY_BUCKET_INTERVAL,
        };
        drop(published);
        // Reading a bucket's credentials needs a quorum, and stale state may name a backup that has expired.
        if probed.elapsed() < interval || !pipeline.replicated.has_quorum() || !pipeline.replicated.has_caught_up() {
            continue;
        }
        let mut probe = Box::pin(probe(&pipeline, &schedule, &last));
        let fault = match tokio::time::timeout(SLOW_LISTING, &mut probe).await {
            Ok(fault) => fault,
            // Keep waiting, because each abandoned listing of a hung mount would occupy another thread.
            Err(_) => {
                last_fault.set(&schedule, Some(DestinationFault::Inaccessible("it is not responding".to_owned())));
                probe.await
            }
        };
        last_fault.set(&schedule, fault);
        probed = Instant::now();
    }
}

fn latest_backup(state: &State) -> Option<(Arc<BackupSchedule>, CompletedBackup)> {
    Some((state.backup_schedule()?.clone(), state.backup_progress()?.last.clone()?))
}

async fn probe(
    pipeline: &Pipeline<Replica>,
    schedule: &BackupSchedule,
    last: &CompletedBackup,
) -> Option<DestinationFault> {
    let listing = match destination::open_destination(pipeline, &schedule.settings).await {
        Ok(destination) => {
            destination.list_of(pipeline.replicated.cluster()).await.map_err(|error| error.with_causes())
        }
        Err(reason) => Err(reason),
    };
    let listing = match listing {
        Ok(listing) => listing,
        Err(reason) => return Some(DestinationFault::Inaccessible(reason)),
    };
    let history = super::history(pipeline);
    let mut own = listing.backups.iter().filter(|found| history.relation(found) == Relation::Own);
    let is_present = own.any(|found| found.is_whole && found.name.index >= last.index);
    let describe = |fork: &&BackupInfo| format!("history {}, up to {}", fork.history_id(), fork.file.display());
    let fork = history.forks(&listing.backups).first().map(describe).map(DestinationFault::Fork);
    let missing = (!is_present).then(|| DestinationFault::Missing(last.name.to_string()));
    listing.problem_summary().map(DestinationFault::Unreadable).or(missing).or(fork)
}
