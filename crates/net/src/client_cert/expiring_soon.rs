//! Tracks recently seen clients whose certificates expire soon.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use types::limits;

/// How long before its certificate expires a client is reported.
const SOON: Duration = Duration::from_hours(30 * 24);
/// Caps the warning period at a quarter of the certificate's lifetime. Short-lived certificates are renewed
/// automatically before then.
const LAST_PART: u32 = 4;
/// How long a client is remembered after it was last seen.
const LATELY: Duration = Duration::from_hours(7 * 24);

#[derive(Clone, Copy, Debug)]
struct Seen {
    ends: SystemTime,
    last: SystemTime,
}

/// Clients with expiring certificates, keyed by URI.
#[derive(Debug, Default)]
pub(crate) struct SeenClients(Mutex<BTreeMap<Arc<str>, Seen>>);

impl SeenClients {
    /// Records a client connection. A client that has renewed its certificate is removed.
    pub(crate) fn note(&self, uri: &str, valid: &RangeInclusive<SystemTime>, now: SystemTime) {
        let ends = *valid.end();
        let soon = SOON.min(ends.duration_since(*valid.start()).unwrap_or_default() / LAST_PART);
        let mut clients = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if ends > now + soon {
            clients.remove(uri);
        } else if clients.contains_key(uri) || clients.len() < limits::ENDING_CLIENTS {
            clients.insert(uri.into(), Seen { ends, last: now });
        }
    }

    /// Returns the clients and their certificates' expiry times, sorted by URI.
    pub(crate) fn ending(&self, now: SystemTime) -> Vec<(Arc<str>, SystemTime)> {
        let mut clients = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        clients.retain(|_, seen| seen.ends > now && seen.last + LATELY > now);
        clients.iter().map(|(uri, seen)| (uri.clone(), seen.ends)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_hours(24);

    #[test]
    fn expiring_client_is_reported_until_renewed_or_gone() {
        let (seen, now) = (SeenClients::default(), SystemTime::UNIX_EPOCH + 20_000 * DAY);
        let told = |now| seen.ending(now).into_iter().map(|(uri, _)| uri.to_string()).collect::<Vec<_>>();
        let of_a_year = |end: SystemTime| end - 365 * DAY..=end;
        seen.note("a", &of_a_year(now + 29 * DAY), now);
        seen.note("b", &of_a_year(now + 31 * DAY), now);
        seen.note("c", &of_a_year(now + 2 * DAY), now);
        seen.note("of a day", &(now - DAY / 2..=now + DAY / 2), now);
        assert_eq!(told(now), ["a", "c"]);
        assert_eq!(told(now + 3 * DAY), ["a"]);
        seen.note("a", &of_a_year(now + 365 * DAY), now + 4 * DAY);
        assert_eq!(told(now + 4 * DAY), Vec::<String>::new());
        seen.note("b", &of_a_year(now + 31 * DAY), now + 4 * DAY);
        assert_eq!(told(now + 5 * DAY), ["b"]);
        assert_eq!(told(now + 12 * DAY), Vec::<String>::new());
        for more in 0..2 * limits::ENDING_CLIENTS {
            seen.note(&more.to_string(), &of_a_year(now + DAY), now);
        }
        assert_eq!(told(now).len(), limits::ENDING_CLIENTS);
    }
}
