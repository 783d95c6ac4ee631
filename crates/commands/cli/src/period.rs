//! Checks the options that select a period, and tells the user how they were understood.

use std::time::{SystemTime, UNIX_EPOCH};

pub use expiry::AgeOrTime;
use types::Timestamp;
use types::report::Usage;

use crate::output::format::format_timestamp;
use crate::output::{note, warn};

/// Rejects a period that ends before it starts, and names the time zone if the user gave a date or a time.
pub(crate) fn announce(since: Option<AgeOrTime>, until: Option<AgeOrTime>) -> Result<(), Usage> {
    let now = now();
    if since.zip(until).is_some_and(|(since, until)| since.start(now) > until.end(now)) {
        return Err(Usage("--since must be earlier than --until".to_owned()));
    }
    if let Some(text) = describe(since, until, now) {
        note(&text);
    }
    if since.is_some_and(|since| since.start(now) > now) {
        warn(&format!("the period starts in the future: it is now {}", format_timestamp(now)));
    }
    Ok(())
}

/// Announces a period that ends now. An empty one is an error, because every check would pass in it.
pub fn announce_until_now(since: Option<AgeOrTime>) -> Result<(), Usage> {
    let now = now();
    if since.is_some_and(|since| since.start(now) > now) {
        let now = format_timestamp(now);
        return Err(Usage(format!(
            "the period starts in the future: it is now {now}. A time without a zone is in UTC"
        )));
    }
    announce(since, None)
}

pub fn now() -> Timestamp {
    Timestamp::ZERO.plus(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

fn describe(since: Option<AgeOrTime>, until: Option<AgeOrTime>, now: Timestamp) -> Option<String> {
    let mut ends = since.into_iter().chain(until);
    if ends.clone().all(|end| matches!(end, AgeOrTime::Age(_))) {
        return None;
    }
    let from = since.map(|since| format!(" from {}", format_timestamp(since.start(now)))).unwrap_or_default();
    let to = until.map(|until| format!(" through {}", format_timestamp(until.end(now)))).unwrap_or_default();
    let advice =
        if ends.any(AgeOrTime::assumes_utc) { ". For another time zone, add an offset such as +02:00" } else { "" };
    Some(format!("using the period{from}{to} (UTC){advice}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_echoed_in_utc() {
        let text = |since: &str, until: &str| describe(since.parse().ok(), until.parse().ok(), now());
        let expected = "using the period from 2027-01-02T14:00:00Z through 2027-01-02T15:00:00Z (UTC)";
        assert_eq!(text("2027-01-02T16:00+02:00", "2027-01-02T15:00Z").unwrap(), expected);
        assert!(text("2027-01-02T14:00", "2027-01-02T15:00").unwrap().starts_with(&format!("{expected}. For")));
        assert_eq!(text("2h", "1h"), None);
    }

    #[test]
    fn empty_period_is_rejected() {
        assert!(announce("1h".parse().ok(), "2020-01-01".parse().ok()).is_err());
        assert!(announce("2020-01-01 12:00".parse().ok(), "2020-01-01".parse().ok()).is_ok());
        assert!(announce_until_now("2999-01-01".parse().ok()).is_err());
        assert!(announce_until_now("0s".parse().ok()).is_ok());
    }
}
