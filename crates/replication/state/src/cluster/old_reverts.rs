//! Replays the reverts below [`Level::FLOOR`] that releases up to 0.7.0 wrote to their logs.
//!
//! Those reverts discarded whatever the lower level could not store. Such an entry survives on a member that was
//! interrupted before it compacted its log, and that member must discard exactly what its peers did. This module and
//! the functions that it calls are therefore [frozen](super::level#frozen-replay-rules).

use types::ApiError;

use crate::cluster::level::Level;
use crate::state::State;
use crate::store::record::{RecordKey, RecordKind};
use crate::versioned_errors::Errors;

/// The maximum number of records that the error lists.
const MAX_LISTED_RECORDS: usize = 10;

impl State {
    /// Discards what level `to` cannot store, or fails if a record blocks the revert.
    pub(super) fn replay_old_revert(&mut self, from: Level, to: Level) -> Result<(), ApiError> {
        let mut blockers = self.records_above(to);
        blockers.extend(self.revocations_blocking(to, self.time));
        blockers.extend(self.token_revocation_blocking(to, self.time));
        blockers.extend(self.read_only_blocking(to));
        if !blockers.is_empty() {
            return Err(downgrade_blocked(from, &blockers));
        }
        self.downgrade_certificates(to);
        self.downgrade_credentials(to);
        self.downgrade_label_histories(to);
        self.downgrade_last_restore(to);
        self.downgrade_password_resets(to);
        self.downgrade_quotas(to);
        self.downgrade_rotations(to);
        self.downgrade_settings(to);
        self.downgrade_sink_cursors(to);
        self.downgrade_sso(to);
        self.downgrade_token_revocation(to);
        Ok(())
    }

    /// Discards what the first level cannot store.
    pub(super) fn clear_for_first_level(&mut self) {
        self.clear_certificates();
        self.clear_monitoring();
        self.clear_authors_and_past_rotations();
    }
}

/// Builds the error for a downgrade that is blocked by `records`.
fn downgrade_blocked(level: Level, records: &[RecordKey]) -> ApiError {
    let mut names: Vec<String> = records.iter().take(MAX_LISTED_RECORDS).map(record_name).collect();
    if records.len() > MAX_LISTED_RECORDS {
        names.push(format!("{} more", records.len() - MAX_LISTED_RECORDS));
    }
    Errors(level).downgrade_blocked(&names.join(", "))
}

fn record_name(key: &RecordKey) -> String {
    // These two kinds had other names when the entries were written.
    let kind = match key.kind {
        RecordKind::BillingInterval => "stretch",
        RecordKind::LastRestore => "founding",
        _ => return key.to_string(),
    };
    if key.id == 0 { kind.to_owned() } else { format!("{kind} {}", key.id) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn downgrade_error_names_blocking_records() {
        let key = |kind, id| RecordKey { kind, id, part: 0 };
        let above = vec![key(RecordKind::RotationJob, 7), key(RecordKind::Keyring, 0), key(RecordKind::LastRestore, 0)];
        let rejection = downgrade_blocked(Level(2), &above);
        assert!(
            rejection.message.ends_with("while these are there: rotation job 7, keyring, founding."),
            "{}",
            rejection.message
        );
        let many: Vec<_> = (1..=12).map(|id| key(RecordKind::Grant, id)).collect();
        assert!(downgrade_blocked(Level(2), &many).message.ends_with("grant 10, 2 more."));
    }
}
