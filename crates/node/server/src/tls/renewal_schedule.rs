//! Decides when a node renews a certificate.
//!
//! A 90-day certificate is renewed after 60 days, plus up to 5 days of jitter to spread renewals across the cluster.

use std::ops::RangeInclusive;
use std::time::{Duration, SystemTime};

use anyhow::Context;
use net::pki::{self, CLOCK_SKEW_ALLOWANCE};
use net::tls::KeyDigest;
use state::{Authority, AuthorityRole, State};

/// The longest configurable lifetime, plus a day. Only a clock error leaves a certificate with more, and some clients
/// reject it.
const MAX_REMAINING: Duration = Duration::from_hours(826 * 24);

/// A certificate's validity period, issuer and renewal time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RenewalSchedule {
    pub(crate) valid: RangeInclusive<SystemTime>,
    /// The number of the cluster CA that signed the certificate, or 0 for an external CA.
    pub(crate) authority: u32,
    /// When the node starts renewing the certificate, or `None` if an operator must renew it.
    pub(crate) renews: Option<SystemTime>,
}

impl RenewalSchedule {
    /// Computes a certificate's schedule from the CAs in `state`. New certificates are valid for `lifetime`.
    pub(crate) fn of(
        state: &State,
        role: AuthorityRole,
        certificate: &str,
        lifetime: Duration,
    ) -> anyhow::Result<Self> {
        let valid = validity(certificate)?;
        let key = pki::key_digest(certificate).context("the certificate has no key")?;
        let present = state.authority(role).map_or(0, |known| known.number);
        let authority = signer(state, role, certificate);
        let is_outdated =
            state.authority(role).is_some_and(|ca| depends_on_dropped_ca(ca, certificate, *valid.start()));
        let renews = match authority {
            _ if is_outdated => Some(*valid.start()),
            0 => None,
            // The previous CA will soon be distrusted, so renew immediately.
            former if former != present => Some(*valid.start()),
            _ => Some(renewal_time(&valid, lifetime, &key)),
        };
        Ok(Self { valid, authority, renews })
    }

    pub(crate) fn is_due(&self, now: SystemTime) -> bool {
        let is_too_long = *self.valid.end() > now + MAX_REMAINING;
        self.renews.is_some_and(|at| at <= now || !self.valid.contains(&now) || is_too_long)
    }
}

/// Returns the validity period of the first certificate in a PEM bundle.
pub(crate) fn validity(certificate: &str) -> anyhow::Result<RangeInclusive<SystemTime>> {
    Ok(pki::validities(certificate)?.swap_remove(0))
}

fn signer(state: &State, role: AuthorityRole, certificate: &str) -> u32 {
    let Some(known) = state.authority(role) else { return 0 };
    let former = known.former.as_ref().is_some_and(|former| pki::is_signed_by(certificate, &former.certificate));
    match pki::is_signed_by(certificate, &known.certificate) {
        true => known.number,
        false if former => known.number.saturating_sub(1),
        false => 0,
    }
}

/// Returns whether a dropped server CA has signed any part of `chain`.
///
/// Its cross-signature would let a client with an outdated CA file work until some routine renewal. Its leaf certificate
/// belongs to a node that was not yet a member during the rotation, and would otherwise be taken for an external one.
fn depends_on_dropped_ca(current: &Authority, chain: &str, valid_from: SystemTime) -> bool {
    if current.role != AuthorityRole::Server || current.number == 1 || current.former.is_some() {
        return false;
    }
    if pki::is_signed_by(chain, &current.certificate) {
        let own = pki::certificates(&current.certificate).unwrap_or_default();
        return pki::certificates(chain).unwrap_or_default().iter().skip(1).any(|link| !own.contains(link));
    }
    let rotated = SystemTime::UNIX_EPOCH + Duration::from_millis(current.since.as_millis());
    valid_from <= rotated && pki::names_server_ca(chain)
}

fn renewal_time(valid: &RangeInclusive<SystemTime>, lifetime: Duration, key: &KeyDigest) -> SystemTime {
    let started = *valid.start() + CLOCK_SKEW_ALLOWANCE;
    let length = valid.end().duration_since(started).unwrap_or_default().min(lifetime);
    // The digest of a random key provides jitter that is random but stable.
    let share = u32::from(u16::from_be_bytes([key[0], key[1]]));
    started + length / 3 * 2 + length / 18 * share / (1 << 16)
}

#[cfg(test)]
mod tests {
    use net::pki::{CertificateAuthority, LEAF_VALIDITY};
    use types::{ClusterId, NodeId};

    use super::*;

    const DAY: Duration = Duration::from_hours(24);

    #[test]
    fn renewal_is_jittered_after_two_thirds() {
        let now = SystemTime::UNIX_EPOCH + 20_000 * DAY;
        let valid = |days: u32| now - CLOCK_SKEW_ALLOWANCE..=now + days * DAY;
        let lifetime = 90 * DAY;
        let at = |first, days| renewal_time(&valid(days), lifetime, &[first; 32]).duration_since(now).unwrap();
        assert_eq!(at(0, 90), 60 * DAY);
        assert!(at(128, 90) > 62 * DAY && at(128, 90) < 63 * DAY);
        assert!(at(255, 90) > 64 * DAY && at(255, 90) < 65 * DAY);
        assert_eq!(at(7, 365), at(7, 90), "an operator-issued certificate has a different lifetime");
        assert_eq!(at(0, 9), 6 * DAY);
    }

    #[test]
    fn only_chains_of_a_dropped_ca_are_outdated() {
        let now = SystemTime::UNIX_EPOCH + 20_000 * DAY;
        let [old, new, site] = [pki::SERVER_CA_NAME, pki::SERVER_CA_NAME, "site"]
            .map(|name| CertificateAuthority::create(name, now).unwrap());
        let new = new.cross_signed_by(&site, now).unwrap();
        let current = Authority {
            role: AuthorityRole::Server,
            number: 2,
            certificate: new.to_pem().0.into(),
            key: [0].into(),
            since: types::Timestamp::from_millis(0).plus_days(20_000),
            former: None,
        };
        let issue = |ca: &CertificateAuthority| ca.issue_server(&["node".to_owned()], now).unwrap().certificate;
        let chains = [issue(&new), issue(&site), issue(&old), issue(&new) + &old.certify(&new, now).unwrap()];
        assert_eq!(chains.map(|chain| depends_on_dropped_ca(&current, &chain, now)), [false, false, true, true]);
        assert!(!depends_on_dropped_ca(&current, &issue(&old), now + DAY), "it may be from a later CA");
    }

    #[test]
    fn invalid_certificate_is_due_unless_external() {
        let now = SystemTime::UNIX_EPOCH + 20_000 * DAY;
        let certificate = CertificateAuthority::create("nodes", now).unwrap();
        let certificate = certificate.issue_node(ClusterId([7; 16]), NodeId(1), &[], now).unwrap().certificate;
        let other = RenewalSchedule::of(&State::default(), AuthorityRole::Node, &certificate, 90 * DAY).unwrap();
        assert_eq!((other.authority, other.renews, *other.valid.end()), (0, None, now + LEAF_VALIDITY));
        assert!(!other.is_due(now + 400 * DAY));
        let own = RenewalSchedule { renews: Some(now + 60 * DAY), ..other };
        let due = [59, 60, 400].map(|days: u32| own.is_due(now + days * DAY));
        assert_eq!(due, [false, true, true]);
        assert!(own.is_due(now - DAY), "a clock was wrong");
        assert!(RenewalSchedule { valid: now..=now + 3_650 * DAY, ..own }.is_due(now), "it spans a clock error");
    }
}
