//! Tells the changes that a cluster makes while it only serves reads from those that are worth a checkpoint.
//!
//! A checkpoint erases what was deleted or overwritten since the previous one. Old access dates, audit anchors and
//! metrics need no erasing, and their log entries are few.

use state::{Change, Record, RecordKind, State};

/// Returns whether `current` differs from `checkpoint`, the state at log index `index`, only in records of the cluster's use.
pub(crate) fn is_only_change(current: &State, checkpoint: &State, index: u64) -> bool {
    current.changes_since(checkpoint).all(|change| match change {
        Change::Update(_, Record::Secret(record)) => {
            // The index is recorded only once the change history has begun.
            record.secret.changed_at <= index && record.secret.last_changed < checkpoint.time()
        }
        // A replica holds access dates and a status. Its values are part of the primary's versions.
        Change::Update(_, Record::Replica(_)) => true,
        Change::Add(key, _) | Change::Update(key, _) | Change::Remove(key) => is_usage(key.kind),
    })
}

const fn is_usage(kind: RecordKind) -> bool {
    matches!(
        kind,
        RecordKind::Counters
            | RecordKind::Proposal
            | RecordKind::TrailAnchors
            | RecordKind::LastUse
            | RecordKind::BackupProgress
            | RecordKind::Series
            | RecordKind::Points
            | RecordKind::Meter
            | RecordKind::Usage
            | RecordKind::BillingInterval
    )
}
