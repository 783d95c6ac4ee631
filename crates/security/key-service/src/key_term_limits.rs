//! Age and record limits that make a barrier key term due for rotation.
//!
//! A term of unknown age is always due. This applies to terms from version 1 of the keyring file, which stored no
//! dates.

use std::time::Duration;

use types::Timestamp;

/// The age and record count at which a barrier key term is rotated. Random nonces do not require these limits; they
/// bound what an attacker can read with one compromised term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TermBounds {
    /// Age at which a term becomes due.
    pub age: Duration,
    /// Number of encrypted records at which a term becomes due.
    pub records: u64,
}

impl Default for TermBounds {
    fn default() -> Self {
        Self { age: Duration::from_hours(90 * 24), records: 1 << 32 }
    }
}

/// Why a barrier key term is due for rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TermDue {
    /// The term has reached the age limit, or its age is unknown.
    Age,
    /// The term has reached the record limit.
    Records,
}

impl TermBounds {
    /// Returns the reason why a term is due for rotation at `now`, or `None` if it is not due. `records` is the number
    /// of records that the term has encrypted. `created` is `None` if the term comes from a file format that did not
    /// store creation times.
    pub fn due(&self, created: Option<Timestamp>, records: u64, now: Timestamp) -> Option<TermDue> {
        let Some(created) = created else { return Some(TermDue::Age) };
        let age = Duration::from_millis(now.as_millis().saturating_sub(created.as_millis()));
        if age >= self.age {
            return Some(TermDue::Age);
        }
        (records >= self.records).then_some(TermDue::Records)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

    #[test]
    fn term_is_due_exactly_at_limits() {
        let bounds = TermBounds::default();
        let created = Timestamp::from_millis(5);
        let at = |day: u64, millis: u64| Timestamp::from_millis(5 + day * DAY_MS - millis);
        assert_eq!(bounds.due(Some(created), u64::from(u32::MAX), at(90, 1)), None);
        assert_eq!(bounds.due(Some(created), 0, at(90, 0)), Some(TermDue::Age));
        assert_eq!(bounds.due(Some(created), 1 << 32, at(1, 0)), Some(TermDue::Records));
        assert_eq!(TermBounds { records: 3, ..bounds }.due(Some(created), 3, created), Some(TermDue::Records));
    }

    #[test]
    fn term_of_unknown_age_is_due() {
        assert_eq!(TermBounds::default().due(None, 0, Timestamp::from_millis(1)), Some(TermDue::Age));
    }

    #[test]
    fn clock_rollback_does_not_trigger_rotation() {
        let created = Some(Timestamp::from_millis(1_000));
        assert_eq!(TermBounds::default().due(created, 0, Timestamp::from_millis(1)), None);
    }
}
