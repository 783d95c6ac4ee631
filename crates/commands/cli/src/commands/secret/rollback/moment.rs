//! The time of a rollback.

use std::fmt;
use std::time::{Duration, SystemTime};

use types::Timestamp;
use types::report::Usage;

use crate::period::{self, AgeOrTime};

/// A past instant. It is displayed in the user's time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Moment(pub(super) SystemTime);

impl Moment {
    pub(super) fn resolve(at: AgeOrTime) -> Result<Self, Usage> {
        let instant = at.past_instant().map_err(|error| Usage(format!("invalid --at: {error}")))?;
        Ok(Self(SystemTime::UNIX_EPOCH + Duration::from_millis(instant.as_millis())))
    }

    pub(super) const fn time(self) -> SystemTime {
        self.0
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = Timestamp::ZERO.plus(self.0.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default());
        f.write_str(&period::format_local(time))
    }
}
