//! The leader's loop for scheduled backups.
//!
//! The leader asks a follower for a backup, writes it to the destination and verifies it by reading it back: it
//! decrypts each chunk and compares the digest of its state records. The result is recorded in the replicated state, so
//! the next leader continues from there. A leadership change during a backup may produce two backups, which is
//! harmless.
//!
//! The audit trail is copied before a backup, so that it is present when the backup appears, and again afterwards, so
//! that it has every audit record that the backup's anchors refer to. A long copy proceeds in time slices between
//! backups, so that it cannot hold them up.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ::audit::backup::Position;
use ::backup_store::{BackupDestination, MIN_FULL_BACKUPS, StoredBackup, describe_providers, provider_id};
use consensus::{Cutoff, Proposal, Replica};
use futures_util::StreamExt;
use key_service::Keyring;
use state::{
    BackupFailure, BackupProgress, BackupSchedule, Command, CompletedBackup, Effect, NoteBackup, RetainedBackups,
};
use storage::backup::ClusterEpoch;
use tasks::Ticker;
use types::reason::{AUDIT_COPY_FAILED, AUDIT_COPY_UNFINISHED};
use types::{Principal, ProposalId, Reason, Timestamp, limits};

use super::audit_export::{AuditCopier, Copied, Request};
use super::incremental::{LastFull, series};
use super::schedule::{
    audit_copy_time, is_due, is_due_for_new_epoch, is_due_for_new_provider, is_future_dated, is_overdue,
};
use super::{destination, history, retention_period};
use crate::pipeline::Pipeline;
use crate::pipeline::replicated::Replicated;

/// How often to check whether a backup is due.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// How long to keep proposing a result. Allows for leader changes.
const RECORD_RESULT_TIMEOUT: Duration = Duration::from_secs(60);
/// Delay before the result is proposed again.
const RECORD_RESULT_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum number of groups of retained backups to track.
const MAX_GROUPS: usize = 50;
/// Maximum length of a stored failure reason.
const REASON_CHARS: usize = 500;
/// Delay before a failed audit trail copy is retried.
const AUDIT_RETRY_AFTER: Duration = Duration::from_mins(1);
/// How long the audit trail is copied before a due backup gets its turn.
const AUDIT_TIME_SLICE: Duration = Duration::from_secs(5);

/// Runs scheduled backups whenever this node is the leader. Returns when the service is dropped.
pub(super) async fn run(ticker: Ticker<Pipeline<Replica>>) {
    let mut was_overdue = false;
    let mut full = None;
    let mut copier = AuditCopier::default();
    let mut pause = POLL_INTERVAL;
    while let Some(pipeline) = ticker.after(pause).await {
        pause = POLL_INTERVAL;
        let published = pipeline.replicated.local_state();
        let schedule = published.state.backup_schedule().cloned();
        let progress = published.state.backup_progress().cloned();
        let now = pipeline.clock.settled();
        let is_due_early =
            is_due_for_new_provider(&published.state, now) || is_due_for_new_epoch(&published.state, now);
        let is_active = published.state.allows(Effect::ScheduledBackup) && pipeline.replicated.leading_term().is_some();
        // An upload may take hours. Holding this snapshot would pin all of its secrets in memory.
        drop(published);
        let Some(schedule) = schedule.as_ref().filter(|_| is_active) else {
            was_overdue = false;
            full = None;
            copier = AuditCopier::default();
            continue;
        };
        let progress = progress.as_deref();
        let overdue = is_overdue(schedule, progress, now);
        if overdue && !was_overdue {
            let why = progress.and_then(|progress| progress.failure.as_ref()).map(|failure| &*failure.reason);
            tracing::warn!(place = &*schedule.settings.to, why, "two scheduled backups were missed");
        }
        was_overdue = overdue;
        if is_due_early || is_due(schedule, progress, now) {
            let before = progress.cloned().unwrap_or_default();
            Box::pin(run_backup(&pipeline, schedule, before, &mut full, &mut copier, now)).await;
        } else if let Some(progress) = progress.filter(|progress| is_audit_retry_due(progress, &copier, now)) {
            Box::pin(retry_audit(&pipeline, schedule, progress.clone(), &mut copier, now)).await;
            if copier.is_unfinished() {
                pause = Duration::ZERO;
            }
        }
    }
}

/// Creates a backup and records the result.
async fn run_backup(
    pipeline: &Pipeline<Replica>,
    schedule: &BackupSchedule,
    before: BackupProgress,
    full: &mut Option<LastFull>,
    copier: &mut AuditCopier,
    now: Timestamp,
) {
    let began = Instant::now();
    let progress = match Box::pin(create_and_verify(pipeline, schedule, &before, full, copier, now)).await {
        Ok(progress) => {
            let created = progress.last.as_ref().map(|created| (&*created.name, created.bytes));
            let (name, bytes) = created.unwrap_or_default();
            tracing::info!(name, bytes, took = ?began.elapsed(), "scheduled backup stored and verified");
            progress
        }
        Err(reason) => {
            tracing::warn!(place = &*schedule.settings.to, reason, "scheduled backup failed");
            let kept = match Box::pin(free_space(pipeline, schedule, &before.verified)).await {
                Ok(left) => recounted(before.kept, &left),
                Err(error) => {
                    tracing::warn!(error, "backup retention failed");
                    before.kept
                }
            };
            BackupProgress { failure: Some(failure(&reason, now)), kept, ..before }
        }
    };
    record_result(pipeline, NoteBackup { since: schedule.since, progress }).await;
}

/// Applies retention after a failed backup, because the destination may be full of expired ones.
async fn free_space(
    pipeline: &Pipeline<Replica>,
    schedule: &BackupSchedule,
    verified: &[u64],
) -> Result<Vec<u64>, String> {
    let destination = destination::open_destination(pipeline, &schedule.settings).await?;
    apply_retention(&destination, pipeline, schedule, verified).await
}

async fn create_and_verify(
    pipeline: &Pipeline<Replica>,
    schedule: &BackupSchedule,
    before: &BackupProgress,
    full: &mut Option<LastFull>,
    copier: &mut AuditCopier,
    now: Timestamp,
) -> Result<BackupProgress, String> {
    let destination = destination::open_destination(pipeline, &schedule.settings).await?;
    if !copier.is_unfinished() {
        // If the failure persists, the second copy reports it.
        let _failed = Box::pin(copy_audit(pipeline, &destination, copier, u32::MAX, None, AUDIT_TIME_SLICE)).await;
    }
    if let Some(last) = full
        && !destination.list().await.is_ok_and(|listed| listed.backups.iter().any(|found| last.is(found)))
    {
        // An incremental backup is useless if its base is missing or truncated.
        *full = None;
    }
    let series = series(schedule, full.as_ref(), now);
    let backup = pipeline.replicated.backup(series, Instant::now() + limits::REQUEST_DEADLINE).await;
    let backup = backup.map_err(|error| error.to_string())?;
    let source_node = backup.source_node();
    let secrets = backup.secrets();
    let chunks = backup.into_chunks().map(|chunk| chunk.map_err(|error| error.to_string())).boxed();
    let stored = destination.put(chunks, Some(pipeline.shared_barrier()), destination::reserve(pipeline)?).await;
    let stored = stored.map_err(|error| error.with_causes())?;
    *full = LastFull::after(full.take(), &stored, source_node, schedule, now);
    let StoredBackup { name, header, sum } = stored;

    let mut verified = before.verified.clone();
    verified.extend(name.since.is_none().then_some(name.index));
    let verified = verified.split_off(verified.len().saturating_sub(MIN_FULL_BACKUPS));
    let left = apply_retention(&destination, pipeline, schedule, &verified).await;
    let retention_failure = left.as_ref().err().map(|error| {
        tracing::warn!(error, "backup retention failed");
        failure(&format!("the backup succeeded, but retention failed: {error}"), now)
    });
    let left = left.ok();
    let created =
        CompletedBackup { name: name.to_string().into(), index: name.index, at: now, secrets, bytes: sum.bytes };
    let kept = retained_groups(&before.kept, left.as_deref(), name.index, &header.keyring);
    let term = header.keyring.terms().max();
    let oldest = left.and_then(|left| left.into_iter().min());
    let time_slice = audit_copy_time(schedule, before, now).max(AUDIT_TIME_SLICE);
    let copied =
        Box::pin(copy_audit(pipeline, &destination, copier, term.unwrap_or(u32::MAX), oldest, time_slice)).await;
    Ok(BackupProgress {
        last: Some(created),
        failure: audit_failure(copied, copier, now).or(retention_failure),
        verified,
        kept,
    })
}

fn failure(reason: &str, at: Timestamp) -> BackupFailure {
    BackupFailure { at, reason: reason.chars().take(REASON_CHARS).collect::<String>().into() }
}

/// Copies the audit trail, encrypted under a barrier key term no newer than `newest_term`.
async fn copy_audit(
    pipeline: &Pipeline<Replica>,
    destination: &BackupDestination,
    copier: &mut AuditCopier,
    newest_term: u32,
    oldest_backup: Option<u64>,
    time_slice: Duration,
) -> Result<Copied, String> {
    let barrier = pipeline.shared_barrier();
    let barrier = barrier.up_to(newest_term.min(barrier.active_term())).map_err(|error| error.to_string())?;
    let position = {
        let published = pipeline.replicated.local_state();
        let ClusterEpoch { epoch, lineage } = ClusterEpoch::of(&published.state, barrier.cluster());
        Position { epoch, lineage, index: published.applied_index, at: pipeline.clock.settled() }
    };
    let trail = &pipeline.recording.trail;
    let cutoff = pipeline.agreed_cutoff().map(Cutoff::for_deletion);
    let reserve = destination::reserve(pipeline)?;
    let request =
        Request { destination, reserve, trail, barrier: &barrier, position, cutoff, oldest_backup, time_slice };
    copier.copy(request).await
}

fn audit_failure(copied: Result<Copied, String>, copier: &mut AuditCopier, now: Timestamp) -> Option<BackupFailure> {
    let reason = match copied {
        Err(reason) => format!("{AUDIT_COPY_FAILED}{reason}"),
        // As a failure, it warns that a restore would lack records, and makes the next leader finish the copy.
        Ok(Copied::Part) => format!("{AUDIT_COPY_FAILED}{AUDIT_COPY_UNFINISHED}"),
        // A retry cannot repair damaged records.
        Ok(Copied::All) => {
            format!("the backup lacks audit records; run `conclave audit verify`: {}", copier.take_faults()?)
        }
    };
    tracing::warn!(reason, "the audit trail backup is incomplete");
    Some(failure(&reason, now))
}

fn is_audit_retry_due(progress: &BackupProgress, copier: &AuditCopier, now: Timestamp) -> bool {
    let failure = progress
        .failure
        .as_ref()
        .filter(|failure| Reason::from_released_message(&failure.reason) == Some(Reason::AuditCopyFailed));
    failure.is_some_and(|failure| {
        copier.is_unfinished() || is_future_dated(failure.at, now) || now.since(failure.at) >= AUDIT_RETRY_AFTER
    })
}

/// Retries only the audit trail copy, so that a persistent failure does not fill the destination with backups.
async fn retry_audit(
    pipeline: &Pipeline<Replica>,
    schedule: &BackupSchedule,
    before: BackupProgress,
    copier: &mut AuditCopier,
    now: Timestamp,
) {
    let copied = match destination::open_destination(pipeline, &schedule.settings).await {
        Ok(destination) => Box::pin(copy_audit(pipeline, &destination, copier, u32::MAX, None, AUDIT_TIME_SLICE)).await,
        Err(reason) => Err(reason),
    };
    if copied == Ok(Copied::Part) {
        return;
    }
    copier.clear_unfinished();
    let progress = BackupProgress { failure: audit_failure(copied, copier, now), ..before };
    record_result(pipeline, NoteBackup { since: schedule.since, progress }).await;
}

/// Deletes expired backups and returns the log indexes of the remaining ones.
async fn apply_retention(
    destination: &BackupDestination,
    pipeline: &Pipeline<Replica>,
    schedule: &BackupSchedule,
    verified: &[u64],
) -> Result<Vec<u64>, String> {
    let cluster = pipeline.replicated.cluster();
    // Deletion is permanent, so do not trust a single node's clock.
    let left = match pipeline.agreed_cutoff().map(Cutoff::for_deletion) {
        Some(now) => destination.prune(&history(pipeline), retention_period(&schedule.settings), verified, now).await,
        None => {
            tracing::warn!("skipping backup retention: too few nodes' clocks agree with the leader's");
            destination.list_of(cluster).await
        }
    };
    let left = left.map_err(|error| error.with_causes())?;
    left.problem_summary().map_or_else(|| Ok(left.backups.iter().map(|found| found.name.index).collect()), Err)
}

/// Updates the groups of retained backups after a new backup was encrypted with `keyring`. There is one group per set
/// of unseal providers. Backups that predate the schedule are not counted. `left` is `None` if the destination could
/// not be listed.
fn retained_groups(
    before: &[RetainedBackups],
    left: Option<&[u64]>,
    created: u64,
    keyring: &Keyring,
) -> Vec<RetainedBackups> {
    let mut groups = before.to_vec();
    let providers: Vec<Arc<str>> = keyring.providers().map(|name| provider_id(name).into()).collect();
    if groups.last().is_none_or(|last| last.providers != providers) {
        groups.push(RetainedBackups {
            from: created,
            count: 0,
            providers,
            opens_with: describe_providers(keyring).into(),
        });
    }
    if let Some(left) = left {
        groups = recounted(groups, left);
    } else if let Some(last) = groups.last_mut() {
        // Keep the other counts, so that an operator does not conclude that an old key is no longer needed.
        last.count += 1;
    }
    groups.split_off(groups.len().saturating_sub(MAX_GROUPS))
}

/// Counts the backups that are `left` in each group, and drops the empty groups.
fn recounted(mut groups: Vec<RetainedBackups>, left: &[u64]) -> Vec<RetainedBackups> {
    let ends: Vec<u64> = groups.iter().skip(1).map(|group| group.from).chain([u64::MAX]).collect();
    for (group, end) in groups.iter_mut().zip(ends) {
        let count = left.iter().filter(|index| (group.from..end).contains(*index)).count();
        group.count = u64::try_from(count).unwrap_or(u64::MAX);
    }
    groups.retain(|group| group.count > 0);
    groups
}

/// Proposes the result until it is applied or rejected. It is rejected if the schedule has changed in the meantime.
async fn record_result(pipeline: &Pipeline<Replica>, result: NoteBackup) {
    let until = Instant::now() + RECORD_RESULT_TIMEOUT;
    let decided_at = pipeline.replicated.local_state().applied_index;
    let id = ProposalId::new(decided_at, key_service::random());
    loop {
        let command = Command::NoteBackup(result.clone());
        let proposal = Proposal { id, principal: Principal::System, decided_at, command };
        match pipeline.replicated.propose(proposal, Instant::now() + limits::REQUEST_DEADLINE).await {
            Ok(_) => return,
            Err(error) if Instant::now() >= until => {
                return tracing::warn!(%error, "failed to record the result of the last backup");
            }
            Err(_) => tokio::time::sleep(RECORD_RESULT_RETRY_DELAY).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use key_service::Keyfile;
    use types::ClusterId;

    use super::*;
    use crate::admin::backups::schedule::tests::NOW;

    #[test]
    fn future_dated_failure_does_not_block_audit_retry() {
        let failed = |at| BackupProgress { failure: Some(failure(AUDIT_COPY_FAILED, at)), ..BackupProgress::default() };
        assert!(!is_audit_retry_due(&failed(NOW), &AuditCopier::default(), NOW));
        assert!(is_audit_retry_due(&failed(NOW.plus(Duration::from_hours(24))), &AuditCopier::default(), NOW));
    }

    #[test]
    fn retained_backups_are_grouped_by_provider() {
        let directory = tempfile::tempdir().unwrap();
        let keyring = |name: &str| {
            let keyfile = Keyfile::create(directory.path().join(name)).unwrap();
            Keyring::create(ClusterId([1; 16]), &[&keyfile], Timestamp::ZERO).unwrap().0
        };
        let old = keyring("old");
        let new = keyring("new");
        // The backup at index 5 predates the schedule.
        let first = retained_groups(&[], Some(&[5, 10]), 10, &old);
        let second = retained_groups(&first, Some(&[5, 10, 20]), 20, &old);
        assert_eq!(second.iter().map(|group| (group.from, group.count)).collect::<Vec<_>>(), [(10, 2)]);
        let third = retained_groups(&second, Some(&[5, 20, 30]), 30, &new);
        assert_eq!(third.iter().map(|group| (group.from, group.count)).collect::<Vec<_>>(), [(10, 1), (30, 1)]);
        assert_eq!(*third[0].opens_with, *describe_providers(&old));
        let unseen = retained_groups(&third, None, 35, &new);
        assert_eq!(unseen.iter().map(|group| (group.from, group.count)).collect::<Vec<_>>(), [(10, 1), (30, 2)]);
        let last = retained_groups(&third, Some(&[30, 40]), 40, &new);
        assert_eq!(last.iter().map(|group| (group.from, group.count)).collect::<Vec<_>>(), [(30, 2)]);
    }
}
