//! The time by which irreversible actions are decided.

use std::time::Duration;

use types::Timestamp;

/// A time that has passed even if a recent jump of all clocks was an error.
///
/// After a suspension, it lags behind the present for up to 90 days. It is therefore not a [`Timestamp`], and cannot be
/// compared with the time at which work is due.
#[derive(Clone, Copy, Debug)]
pub struct Cutoff(pub(super) Timestamp);

impl Cutoff {
    #[must_use]
    pub fn no_later_than(self, time: Timestamp) -> Self {
        Self(self.0.min(time))
    }

    /// Returns the time to use as the present when deleting data because of its age.
    pub const fn for_deletion(self) -> Timestamp {
        self.0
    }

    /// Returns how much time has certainly passed since a log timestamp.
    pub fn min_age_of(self, time: Timestamp) -> Duration {
        self.0.since(time)
    }
}
