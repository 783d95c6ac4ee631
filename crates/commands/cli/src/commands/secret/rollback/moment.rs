//! The time of a rollback.

use std::fmt;
use std::time::{Duration, SystemTime};

use types::Timestamp;

use crate::period;

/// A past instant. It is displayed in the user's time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Moment(pub(super) SystemTime);

impl Moment {
    pub(super) fn new(instant: Timestamp) -> Self {
        Self(SystemTime::UNIX_EPOCH + Duration::from_millis(instant.as_millis()))
    }

    pub(super) const fn time(self) -> SystemTime {
        self.0
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&period::format_local(period::timestamp(self.0)))
    }
}
