//! Which version of a secret was current at a past time.
//!
//! The answer comes from the [label history](super::label_history). Before that starts, creation dates prove only one
//! thing: the first version was current until there was a second. Deletions that were cancelled before it starts have
//! left no trace.

use types::Timestamp;

use crate::secrets::label_history::LabelEvent;
use crate::secrets::secret::Secret;

/// What a read of a secret's current value returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Current {
    /// The version with this [part](crate::Version::part), which may have been evicted since.
    Version(u64),
    /// The secret had no value yet.
    NoValue,
    /// The secret was scheduled for deletion.
    Deleted,
    Unknown,
}

/// A period of a secret's timeline. It lasts until the next one starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CurrentPeriod {
    pub start: Timestamp,
    pub current: Current,
}

impl Secret {
    /// Returns what was current at `time`, or `None` if the secret did not exist yet.
    pub fn current_at(&self, time: Timestamp) -> Option<Current> {
        self.timeline().iter().rev().find(|period| period.start <= time).map(|period| period.current)
    }

    /// Returns the periods since the secret's creation, oldest first and without gaps.
    pub fn timeline(&self) -> Vec<CurrentPeriod> {
        let mut periods = self.inferred_periods();
        let events = self.current_events();
        if let Some(first) = events.first() {
            periods.retain(|period| period.start < first.at);
        }
        for event in events {
            let current = match event.part {
                LabelEvent::DELETED => Current::Deleted,
                LabelEvent::UNKNOWN => Current::Unknown,
                part => Current::Version(part),
            };
            periods.push(CurrentPeriod { start: event.at, current });
        }
        periods.dedup_by_key(|period| period.current);
        periods
    }

    /// Returns when the first version became current, if that is certain. The placeholder of a rotation gets its value
    /// and the label later.
    pub(super) fn first_value_date(&self) -> Option<Timestamp> {
        let first = &self.versions.find_by_part(0)?.version;
        (first.id == self.create_token || self.rotation.is_none()).then_some(first.created)
    }

    fn inferred_periods(&self) -> Vec<CurrentPeriod> {
        let period = |start, current| CurrentPeriod { start, current };
        if self.next_part == 0 {
            return vec![period(self.created, Current::NoValue)];
        }
        let Some(first) = self.first_value_date() else { return vec![period(self.created, Current::Unknown)] };
        let mut periods = Vec::new();
        if self.created < first {
            periods.push(period(self.created, Current::NoValue));
        }
        match self.versions.find_by_part(1) {
            Some(second) => {
                periods.push(period(first, Current::Version(0)));
                periods.push(period(second.version.created, Current::Unknown));
            }
            None if self.next_part == 1 => periods.push(period(first, Current::Version(0))),
            None => periods.push(period(first, Current::Unknown)),
        }
        periods
    }
}
