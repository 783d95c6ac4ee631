//! The expiry dates of secrets, shared by the service, the console and the command line.
//!
//! A date is the value of an ordinary tag, so any AWS client can set it, and it may be any text. It is only a reminder:
//! nothing rejects a request because of it. This crate has no clock.
//!
//! Every option and form field that takes a time is parsed by [`AgeOrTime::parse`].

mod age_or_time;
mod date;
pub mod jwt;
mod written_time;

use std::time::Duration;

use types::Timestamp;

pub use crate::age_or_time::{Age, AgeOrTime, InvalidAge, InvalidAgeOrTime};
pub use crate::date::{ExpiryDate, InvalidDate};
pub use crate::written_time::WrittenTime;

/// The key of the tag that holds a secret's expiry date.
pub const TAG: &str = "conclave:expires";
/// How long before its expiry date a secret counts as expiring.
pub const WARNING_PERIOD: Duration = Duration::from_hours(30 * 24);
/// A misspelled key, without its punctuation, is this stem and one of the endings. `conclave:export` is not one.
const TAG_STEM: &str = "conclaveexp";
const TAG_ENDINGS: [&str; 10] = ["", "ire", "ires", "ired", "iry", "iration", "iring", "irs", "ries", "iers"];

/// The meaning of a secret's [`TAG`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Expiry {
    /// The value is not a date, or the key is misspelled.
    Unreadable,
    On(ExpiryDate),
}

impl Expiry {
    /// Returns `None` if the key-value pairs include neither [`TAG`] nor a misspelling of it.
    pub fn from_tags<'a>(tags: impl IntoIterator<Item = (&'a str, &'a str)>) -> Option<Self> {
        let mut has_misspelling = false;
        for (key, value) in tags {
            if key == TAG {
                return Some(value.parse().map_or(Self::Unreadable, Self::On));
            }
            has_misspelling |= is_misspelled_tag(key);
        }
        has_misspelling.then_some(Self::Unreadable)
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

/// A tag that was meant to set an expiry date, but would not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTag {
    #[error("this tag would set no expiry date: did you mean {TAG}?")]
    Misspelled,
    #[error("the {TAG} tag is not a date: {0}")]
    Unreadable(InvalidDate),
}

/// Checks a tag that a user has typed.
pub fn check_tag(key: &str, value: &str) -> Result<(), InvalidTag> {
    if is_misspelled_tag(key) {
        return Err(InvalidTag::Misspelled);
    }
    if key == TAG {
        value.parse::<ExpiryDate>().map_err(InvalidTag::Unreadable)?;
    }
    Ok(())
}

/// Returns whether `key` is not [`TAG`] but was probably meant to be.
fn is_misspelled_tag(key: &str) -> bool {
    let mut letters = key.bytes().filter(u8::is_ascii_alphanumeric).map(|byte| byte.to_ascii_lowercase());
    if key == TAG || !letters.by_ref().take(TAG_STEM.len()).eq(TAG_STEM.bytes()) {
        return false;
    }
    let ending: String = letters.map(char::from).collect();
    TAG_ENDINGS
        .iter()
        .filter_map(|word| ending.strip_prefix(word))
        .any(|rest| ["", "at", "on", "date", "time"].contains(&rest))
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
    }

    #[test]
    fn misspelled_key_is_unreadable_until_the_date_is_set() {
        for key in [
            "Conclave:Expires",
            "conclave:expiry",
            "conclave:expires ",
            "conclave_expires_at",
            "conclave:ExpirationDate",
        ] {
            assert_eq!(Expiry::from_tags([(key, "2099-01-01")]), Some(Expiry::Unreadable), "{key}");
            assert_eq!(check_tag(key, "2099-01-01"), Err(InvalidTag::Misspelled), "{key}");
            assert!(matches!(Expiry::from_tags([(key, ""), (TAG, "2099-01-01")]), Some(Expiry::On(_))));
        }
        for key in ["conclave:expires-note", "conclave:export", "expires", "conclave", "é"] {
            assert_eq!(Expiry::from_tags([(key, "1970-01-01")]), None, "{key}");
        }
    }
}
