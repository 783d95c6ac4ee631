//! Retention of monitoring data: downsamples or removes old data points, alarm history and monthly usage.

use std::sync::Arc;

use types::{Month, Timestamp, limits};

use super::series::{Series, TIERS};
use super::{AlarmEvent, Monitoring, Usage, remove_where};
use crate::outcome::Applied;
use crate::state::State;

/// The maximum number of records of each kind that one command downsamples or removes.
const BATCH_SIZE: usize = 1_000;

/// Downsamples or removes one batch of monitoring data that is past its retention period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TidyMonitoring {
    /// The time that a quorum of nodes agreed on when the command was proposed.
    pub not_after: Timestamp,
}

impl Monitoring {
    /// Returns `true` if [`TidyMonitoring`] has work to do at `now`.
    pub fn needs_tidying(&self, now: Timestamp) -> bool {
        self.series.values().any(|series| self.due_tier(series, now).is_some())
            || self.events.values().any(|event| is_event_expired(event, now))
            || self.usage.values().next().is_some_and(|usage| is_usage_expired(usage, now))
    }

    /// Returns the finest tier whose oldest record is due for downsampling.
    fn due_tier(&self, series: &Series, now: Timestamp) -> Option<usize> {
        TIERS.iter().position(|tier| {
            let oldest = self.records_of(series.uid, tier.grain).next();
            oldest.is_some_and(|record| now.since(record.start).as_secs() >= tier.span + tier.retention)
        })
    }
}

impl State {
    pub(crate) fn tidy_monitoring(&mut self, command: &TidyMonitoring) -> Applied {
        let now = self.stamped.min(command.not_after);
        let due = self.monitoring.series.values().filter(|series| self.monitoring.due_tier(series, now).is_some());
        let due: Vec<Arc<Series>> = due.take(BATCH_SIZE).cloned().collect();
        let mut left = BATCH_SIZE;
        for mut series in due.into_iter().map(Arc::unwrap_or_clone) {
            while let Some(tier) = self.monitoring.due_tier(&series, now).filter(|_| left > 0) {
                self.downsample_oldest(&mut series, tier);
                left -= 1;
            }
            match series.weight {
                0 => self.monitoring.remove_series(&series),
                _ => drop(self.monitoring.series.put(series)),
            }
        }
        remove_where(&mut self.monitoring.events, BATCH_SIZE, |event| is_event_expired(event, now));
        remove_where(&mut self.monitoring.usage, BATCH_SIZE, |usage| is_usage_expired(usage, now));
        Applied::Purged
    }
}

fn is_event_expired(event: &AlarmEvent, now: Timestamp) -> bool {
    event.at.plus_days(limits::ALARM_EVENT_DAYS) <= now
}

fn is_usage_expired(usage: &Usage, now: Timestamp) -> bool {
    usage.month < Month::of(now).minus(limits::USAGE_MONTHS)
}
