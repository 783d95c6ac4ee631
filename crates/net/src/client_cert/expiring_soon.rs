//! Tracks recently seen clients whose certificates expire soon.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use types::limits;

/// A client is reported once its certificate is due to expire within this period.
const WARNING_PERIOD: Duration = Duration::from_hours(30 * 24);
/// Caps the warning period at a quarter of the certificate's lifetime. Short-lived certificates are renewed
/// automatically before then.
const LIFETIME_DIVISOR: u32 = 4;
/// How long a client is remembered after it was last seen.
const FORGET_AFTER: Duration = Duration::from_hours(7 * 24);

#[derive(Clone, Copy, Debug)]
struct Seen {
    expires: SystemTime,
    last: SystemTime,
}

/// Clients with expiring certificates, keyed by URI.
#[derive(Debug, Default)]
pub(crate) struct SeenClients(Mutex<BTreeMap<Arc<str>, Seen>>);

impl SeenClients {
    /// Records a client connection. A client that has renewed its certificate is removed.
    pub(crate) fn record(&self, uri: &str, valid: &RangeInclusive<SystemTime>, now: SystemTime) {
        let expires = *valid.end();
        let soon = WARNING_PERIOD.min(expires.duration_since(*valid.start()).unwrap_or_default() / LIFETIME_DIVISOR);
        let mut clients = self.0.lock();
        if expires > now + soon {
            clients.remove(uri);
        } else if clients.contains_key(uri) || clients.len() < limits::EXPIRING_CLIENT_CERTIFICATES {
            clients.insert(uri.into(), Seen { expires, last: now });
        }
    }

    /// Returns the clients and their certificates' expiry times, sorted by URI.
    pub(crate) fn expiring(&self, now: SystemTime) -> Vec<(Arc<str>, SystemTime)> {
        let mut clients = self.0.lock();
        clients.retain(|_, seen| seen.expires > now && seen.last + FORGET_AFTER > now);
        clients.iter().map(|(uri, seen)| (uri.clone(), seen.expires)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_hours(24);

    #[test]
    fn expiring_client_is_reported_until_renewed_or_gone() {
        let (seen, now) = (SeenClients::default(), SystemTime::UNIX_EPOCH + 20_000 * DAY);
        let told = |now| seen.expiring(now).into_iter().map(|(uri, _)| uri.to_string()).collect::<Vec<_>>();
        let of_a_year = |end: SystemTime| end - 365 * DAY..=end;
        seen.record("a", &of_a_year(now + 29 * DAY), now);
        seen.record("b", &of_a_year(now + 31 * DAY), now);
        seen.record("c", &of_a_year(now + 2 * DAY), now);
        seen.record("of a day", &(now - DAY / 2..=now + DAY / 2), now);
        assert_eq!(told(now), ["a", "c"]);
        assert_eq!(told(now + 3 * DAY), ["a"]);
        seen.record("a", &of_a_year(now + 365 * DAY), now + 4 * DAY);
        assert_eq!(told(now + 4 * DAY), Vec::<String>::new());
        seen.record("b", &of_a_year(now + 31 * DAY), now + 4 * DAY);
        assert_eq!(told(now + 5 * DAY), ["b"]);
        assert_eq!(told(now + 12 * DAY), Vec::<String>::new());
        for more in 0..2 * limits::EXPIRING_CLIENT_CERTIFICATES {
            seen.record(&more.to_string(), &of_a_year(now + DAY), now);
        }
        assert_eq!(told(now).len(), limits::EXPIRING_CLIENT_CERTIFICATES);
    }
}
