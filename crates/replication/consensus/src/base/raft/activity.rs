//! Decides whether this node's history was still in use after a later epoch began. Only a resumed recovery
//! fences such a node.

use parking_lot::Mutex;
use state::{SecretUid, State};
use storage::LogCodec;
use storage::log::{LogStore, Payload};
use types::{Timestamp, limits};

use crate::base::data_dir::tombstone::NextEpoch;

/// How many entries at the end of the log are searched for a command.
const TAIL_ENTRIES: u64 = 64;

/// The evidence that this history is in use. The housekeeping commands of the current run do not count, because nodes
/// that return after a restore write those as soon as they have a leader.
#[derive(Default)]
pub(crate) struct Activity(Mutex<Seen>);

#[derive(Default)]
struct Seen {
    /// The time of the last command in the data directory when this node started.
    before_start: Timestamp,
    /// The time of the last change by a client or a rotation.
    last_change: Timestamp,
    outlived: Option<NextEpoch>,
}

impl Activity {
    pub(crate) fn record_start(&self, last_command: Timestamp) {
        self.0.lock().before_start = last_command;
    }

    pub(crate) fn record_change(&self, at: Timestamp) {
        self.0.lock().last_change = at;
    }

    /// Records other evidence that this history has outlived `epoch`. A waiting node could not produce it again.
    pub(crate) fn record_outlived(&self, epoch: NextEpoch) {
        self.0.lock().outlived = Some(epoch);
    }

    /// Returns whether data was changed after `moment`. Before the checkpoint that this node started from, only changes
    /// to secrets are known.
    pub(crate) async fn has_changes_since(&self, moment: Timestamp, state: &State, now: Timestamp) -> bool {
        let last_change = self.0.lock().last_change;
        let state = state.clone();
        let search =
            move || state.secrets_from(SecretUid(0)).any(|secret| wrote_after(secret.last_changed, moment, now));
        wrote_after(last_change, moment, now) || tasks::blocking(search).await.unwrap_or(true)
    }

    pub(crate) fn has_outlived(&self, epoch: NextEpoch, now: Timestamp) -> bool {
        let Seen { before_start, last_change, outlived } = *self.0.lock();
        outlived.is_some_and(|outlived| outlived.at >= epoch.at)
            || [before_start, last_change].into_iter().any(|time| wrote_after(time, epoch.at, now))
    }
}

/// Returns the time of the last readable command in the log. After a crash, a node may not know that its last entries
/// were committed, so its state does not show them. Blocks.
pub(crate) fn last_command_time(log: &dyn LogStore, codec: &LogCodec) -> Option<Timestamp> {
    let last = log.state().last?.index;
    (last.saturating_sub(TAIL_ENTRIES)..=last).rev().find_map(|index| {
        let Payload::Command(sealed) = log.read(index..index + 1, usize::MAX).ok()?.pop()?.payload else { return None };
        Some(codec.open_command(&sealed).ok()?.stamped)
    })
}

/// Returns whether `log_time` shows a write after `moment`. A log time in the future shows nothing, unless `now` is
/// before `moment` too, which means that the clock is wrong.
pub(crate) fn wrote_after(log_time: Timestamp, moment: Timestamp, now: Timestamp) -> bool {
    log_time > moment && (log_time.since(now) <= limits::LOG_TIME_LEAD || now < moment)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn future_log_time_does_not_show_a_later_write() {
        let day = |number| Timestamp::ZERO.plus_days(number);
        assert_eq!([9, 11, 3_650].map(|log| wrote_after(day(log), day(10), day(12))), [false, true, false]);
        assert!(wrote_after(day(11), day(10), day(0)));
    }
}
