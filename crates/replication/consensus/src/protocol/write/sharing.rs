//! Decides which commands share a log entry, which saves encryption and Raft's work for each entry.
//!
//! # Correctness
//! The commands of an entry have the same log index. Only puts of distinct secrets share one, so that:
//!
//! * An index still identifies one change of a secret, and orders the writes to it.
//! * No command of the entry changes a permission, a key or the level, which later commands compare by index.
//! * Two copies of a proposal, which have the same target, are never in one entry.
//!
//! The state is published only between entries, so no reader or checkpoint sees part of one. Watches already report
//! several secrets at one index.

use state::{Command, Envelope};
use storage::EntryDraft;
use types::SecretArn;

/// Maximum number of commands in one log entry. With 1, no entry is shared.
const COMMANDS_PER_ENTRY: usize = 32;
/// Maximum size of the commands of a shared entry. It is then smaller than a put of the largest value. With both limits,
/// it also adds less to the state than [`state::StoredBytes::clearly_fits`] assumes of one entry.
const SHARED_ENTRY_BYTES: usize = 32 << 10;

/// Returns whether the commands of `later` may be added to `entry`.
pub(super) fn can_share(entry: &EntryDraft, later: &EntryDraft) -> bool {
    let is_independent = |one: &Envelope| {
        let Some(target) = put_target(one) else { return false };
        entry.envelopes().iter().all(|other| put_target(other).is_some_and(|other| other != target))
    };
    entry.envelopes().len() + later.envelopes().len() <= COMMANDS_PER_ENTRY
        && entry.bytes() + later.bytes() <= SHARED_ENTRY_BYTES
        && later.envelopes().iter().all(is_independent)
}

const fn put_target(envelope: &Envelope) -> Option<&SecretArn> {
    match &envelope.proposal.command {
        Command::PutSecretValue(put) => Some(&put.target),
        _ => None,
    }
}
