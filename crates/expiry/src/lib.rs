//! The expiry dates of secrets, shared by the service, the console and the command line.
//!
//! A date is the value of an ordinary tag, so any AWS client can set it, and it may be any text. It is only a reminder:
//! nothing rejects a request because of it. This crate has no clock.

mod date;
pub mod jwt;

use std::time::Duration;

use types::Timestamp;

pub use crate::date::{ExpiryDate, InvalidDate};

/// The key of the tag that holds a secret's expiry date.
pub const TAG: &str = "conclave:expires";
/// How long before its expiry date a secret counts as expiring.
pub const WARNING_PERIOD: Duration = Duration::from_hours(30 * 24);

/// The meaning of a secret's [`TAG`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Expiry {
    Unreadable,
    On(ExpiryDate),
}

impl Expiry {
    /// Returns `None` if the key-value pairs do not include [`TAG`].
    pub fn from_tags<'a>(tags: impl IntoIterator<Item = (&'a str, &'a str)>) -> Option<Self> {
        let (_, value) = tags.into_iter().find(|(key, _)| *key == TAG)?;
        Some(value.parse().map_or(Self::Unreadable, Self::On))
    }

    /// Returns whether the secret needs attention by `deadline`. An unreadable date always does, so that a typo cannot
    /// silence a reminder.
    pub fn is_due_by(self, deadline: Timestamp) -> bool {
        match self {
            Self::Unreadable => true,
            Self::On(date) => date.timestamp() <= deadline,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn past_and_unreadable_dates_are_due() {
        let deadline = Timestamp::ZERO.plus_days(1);
        let is_due = |value| Expiry::from_tags([("a", "b"), (TAG, value)]).unwrap().is_due_by(deadline);
        assert_eq!(["1970-01-01", "1970-01-02", "soon", ""].map(is_due), [true; 4]);
        assert!(!is_due("1970-01-02T00:00:01Z"));
        assert_eq!(Expiry::from_tags([("conclave:expires-note", "1970-01-01")]), None);
    }
}
