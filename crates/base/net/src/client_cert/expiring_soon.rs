//! Tracks the client certificates of open and recent connections, and reports those that expire soon.
//!
//! Several clients may share a URI, so a newer certificate does not prove that an older one is out of use. A certificate
//! is reported while it has an open connection, and afterwards for the time that `Usage::retention` gives.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;

use super::expiry::sleep_until;

const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = Duration::from_hours(24);
/// A certificate is reported once it is due to expire within this period.
const WARNING_PERIOD: Duration = DAY.saturating_mul(30);
/// Caps the warning period at a quarter of the lifetime, because tools such as cert-manager renew before then.
const LIFETIME_DIVISOR: u32 = 4;
/// Nobody renews a certificate with a shorter lifetime by hand, so it is not tracked.
const MIN_LIFETIME: Duration = DAY.saturating_mul(8);
/// How long a certificate is remembered after its last connection.
const RETENTION: Duration = DAY.saturating_mul(7);
/// The same for a certificate that was still used after its successor had appeared. It covers a daily job.
const OVERLAP_RETENTION: Duration = Duration::from_hours(25);
/// Above this number of certificates, one without connections is kept only if it expires soon. Above twice this number,
/// none is. The listener's connection limit bounds the others.
const MAX_CERTIFICATES: usize = 4_096;

/// A client certificate that is in use and expires soon.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExpiringCertificate {
    pub expires: SystemTime,
    pub uri: Arc<str>,
    pub is_connected: bool,
}

/// The client certificates that a listener has seen.
#[derive(Debug, Default)]
pub struct SeenClients(Mutex<BTreeMap<Key, Usage>>);

/// A certificate's URI and expiry time.
type Key = (Arc<str>, SystemTime);

/// For each URI, the last time that a new certificate appeared which does not expire soon.
pub type Renewals = BTreeMap<Arc<str>, SystemTime>;

impl SeenClients {
    /// Returns the certificates that need renewal, earliest first, and forgets those that are out of use.
    pub fn expiring(&self, now: SystemTime) -> Vec<ExpiringCertificate> {
        self.apply_renewals(&self.renewals(now), now);
        let mut expiring = Vec::new();
        for ((uri, expires), usage) in &*self.0.lock() {
            if (usage.warns_from..*expires).contains(&now) {
                let is_connected = usage.connections > 0;
                expiring.push(ExpiringCertificate { expires: *expires, uri: uri.clone(), is_connected });
            }
        }
        expiring.sort_unstable();
        expiring
    }

    pub fn renewals(&self, now: SystemTime) -> Renewals {
        let mut renewals = Renewals::new();
        for ((uri, _), usage) in self.0.lock().iter().filter(|(_, usage)| now < usage.warns_from) {
            let latest = renewals.entry(uri.clone()).or_insert(usage.first_handshake);
            *latest = usage.first_handshake.max(*latest);
        }
        renewals
    }

    /// Takes account of the renewals that this node or another one has seen.
    pub fn apply_renewals(&self, renewals: &Renewals, now: SystemTime) {
        self.0.lock().retain(|(uri, expires), usage| {
            if usage.warns_from <= now {
                usage.renewed = usage.renewed.max(renewals.get(uri).copied());
            }
            let idle = now.duration_since(usage.last_close).unwrap_or_default();
            usage.connections > 0 || (now < *expires && idle < usage.retention())
        });
    }

    /// Records a connection until the result is dropped. Returns `None` for a short-lived certificate.
    pub(crate) fn connect(&self, uri: &str, valid: &RangeInclusive<SystemTime>, now: SystemTime) -> Option<InUse<'_>> {
        let expires = *valid.end();
        let lifetime = expires.duration_since(*valid.start()).ok().filter(|lifetime| *lifetime >= MIN_LIFETIME)?;
        let warns_from = expires - WARNING_PERIOD.min(lifetime / LIFETIME_DIVISOR);
        let key: Key = (uri.into(), expires);
        let mut certificates = self.0.lock();
        let usage = certificates.entry(key.clone()).or_insert(Usage {
            warns_from,
            connections: 0,
            first_handshake: now,
            last_handshake: now,
            last_close: now,
            renewed: None,
        });
        usage.connections += 1;
        usage.last_handshake = now;
        Some(InUse { seen: self, key, reconnect_at: (warns_from - HOUR).max(now + DAY) })
    }

    fn disconnect(&self, key: &Key, now: SystemTime) {
        let mut certificates = self.0.lock();
        let count = certificates.len();
        let Some(usage) = certificates.get_mut(key) else { return };
        usage.connections -= 1;
        usage.last_close = now;
        let limit = if usage.warns_from <= now { 2 * MAX_CERTIFICATES } else { MAX_CERTIFICATES };
        if usage.connections == 0 && count > limit {
            certificates.remove(key);
        }
    }
}

/// An open connection's use of a certificate.
pub(crate) struct InUse<'a> {
    seen: &'a SeenClients,
    key: Key,
    reconnect_at: SystemTime,
}

impl InUse<'_> {
    /// Resolves shortly before the warning starts, but not within a day of the handshake. Only a new connection shows
    /// whether the client already has a new certificate.
    pub(crate) async fn reconnect_due(&self) {
        sleep_until(self.reconnect_at).await;
    }
}

impl Drop for InUse<'_> {
    fn drop(&mut self) {
        self.seen.disconnect(&self.key, SystemTime::now());
    }
}

#[derive(Debug)]
struct Usage {
    warns_from: SystemTime,
    connections: usize,
    first_handshake: SystemTime,
    last_handshake: SystemTime,
    last_close: SystemTime,
    /// When a possible successor appeared.
    renewed: Option<SystemTime>,
}

impl Usage {
    fn retention(&self) -> Duration {
        match self.renewed {
            Some(renewed) if renewed >= self.last_handshake => Duration::ZERO,
            Some(_) => OVERLAP_RETENTION,
            None => RETENTION,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn year_until(expires: SystemTime) -> RangeInclusive<SystemTime> {
        expires - 365 * DAY..=expires
    }

    #[test]
    fn open_connection_enters_the_warning_period() {
        let seen = SeenClients::default();
        let now = SystemTime::now();
        let open = seen.connect("a", &year_until(now + 365 * DAY), now).unwrap();
        assert_eq!([334, 335, 364, 365].map(|day| seen.expiring(now + day * DAY).len()), [0, 1, 1, 0]);
        assert_eq!(open.reconnect_at, now + 335 * DAY - HOUR);
        assert_eq!(seen.connect("b", &year_until(now + 9 * DAY), now).unwrap().reconnect_at, now + DAY);
    }

    #[test]
    fn closed_connection_counts_for_a_week() {
        let seen = SeenClients::default();
        let now = SystemTime::now();
        drop(seen.connect("a", &year_until(now + 32 * DAY), now));
        assert_eq!([1, 3, 8].map(|day| seen.expiring(now + day * DAY).len()), [0, 1, 0]);
    }

    #[test]
    fn renewal_hides_no_certificate_that_is_still_used() {
        let seen = SeenClients::default();
        let now = SystemTime::now();
        let [first, second, renewed] = [10, 20, 365].map(|days| year_until(now + days * DAY));
        let open = seen.connect("a", &first, now);
        drop(seen.connect("a", &second, now));
        assert_eq!(seen.expiring(now).len(), 2);

        drop(seen.connect("a", &renewed, now));
        assert_eq!(seen.expiring(now).len(), 1);
        drop(open);
        assert!(seen.expiring(now).is_empty());

        drop(seen.connect("a", &second, now + HOUR));
        drop(seen.connect("a", &renewed, now + 2 * HOUR));
        assert_eq!([1, 2].map(|day| seen.expiring(now + day * DAY).len()), [1, 0]);
    }

    #[test]
    fn renewal_on_another_node_clears_the_warning() {
        let [here, there] = <[SeenClients; 2]>::default();
        let now = SystemTime::now();
        drop(here.connect("a", &year_until(now + DAY), now));
        drop(there.connect("a", &year_until(now + 365 * DAY), now));
        here.apply_renewals(&there.renewals(now), now);
        assert!(here.expiring(now).is_empty());
    }

    #[test]
    fn automatically_renewed_certificates_do_not_warn() {
        let seen = SeenClients::default();
        let now = SystemTime::now();
        let _weekly = seen.connect("a", &(now - 7 * DAY..=now + HOUR), now);
        let _quarterly = seen.connect("b", &(now - 65 * DAY..=now + 25 * DAY), now);
        assert!(seen.expiring(now).is_empty());
    }

    #[test]
    fn full_table_is_bounded_and_still_reports_open_connections() {
        let seen = SeenClients::default();
        let now = SystemTime::now();
        for (days, limit) in [(300, MAX_CERTIFICATES), (20, 2 * MAX_CERTIFICATES)] {
            for number in 0..2 * MAX_CERTIFICATES {
                drop(seen.connect(&format!("{days}/{number}"), &year_until(now + days * DAY), now));
            }
            assert_eq!(seen.0.lock().len(), limit);
        }
        let _open = seen.connect("urgent", &year_until(now + DAY), now);
        assert_eq!(&*seen.expiring(now)[0].uri, "urgent");
    }
}
