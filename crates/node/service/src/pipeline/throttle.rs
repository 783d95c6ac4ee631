//! Rate limiting and admission control: which requests a node accepts under overload.
//!
//! * **Fair share under contention.** With up to [`limits::CONTENDED_REQUESTS`] requests in flight, nothing is
//!   throttled. Above that, all active principals get an equal share of the node's actual throughput. Each principal
//!   has a token bucket that is refilled by the node's progress instead of a clock: each time the node admits as many
//!   requests as there are active principals, every principal gains one token. A principal that exceeds its share is
//!   throttled until the queue is short again, and one that stays within its share is never throttled. A lone principal
//!   gets the node's full capacity. A fixed rate would have to be guessed, and would be wrong on most machines.
//! * **An optional ceiling** on requests per second, per principal and node. It is off by default.
//! * **Failed authentications** are counted in two buckets: one per address, and one per address and credential. While
//!   a bucket is empty, requests are rejected before their signatures are verified, even valid requests, which slows
//!   down guessing. Counting by credential alone would let anyone lock out the credential's owner. Counting by address
//!   alone would let one broken pod lock out its neighbours, so an address with many failures is rejected only for
//!   credentials that this node does not know. The claims of a web identity token count as a credential, and are
//!   considered known once a token with those claims has been verified.
//! * **Requests in flight** are bounded across all principals, with a reserve for authenticated revocations and
//!   cluster operations. They accumulate when the disk or the quorum is slow. A lack of CPU is handled by the listener.
//!
//! Buckets are indexed by a keyed hash, and their number is bounded. The fullest bucket is evicted first, since it
//! carries the least information.
//!
//! The overhead is about 0.1 us per request, or 0.2 us once any authentication has failed. The locks are sharded.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

use parking_lot::{Mutex, RwLock};
use tasks::Source;
use types::{ApiError, ErrorCode, Principal, limits};

use super::caller::{Caller, Credential};

pub(crate) const BUSY: &str = "The node has too many requests in flight. Nothing was changed. Retry the request.";
/// The cost of one request, in units of progress.
const REQUEST_COST: u64 = 1 << 20;
/// Number of lock shards for the buckets.
const SHARDS: usize = 64;

/// A token bucket's refill rate and burst size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rate {
    pub per_second: NonZeroU32,
    /// Capacity of the bucket, in tokens.
    pub burst: NonZeroU32,
}

/// The rate limits that an operator can configure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ServiceLimits {
    /// Maximum request rate of one principal on one node.
    pub requests: Option<Rate>,
    /// Maximum rate of failed authentications for one credential from one address.
    pub failures: Option<Rate>,
}

/// One node's token buckets and counters.
pub(crate) struct Throttle {
    limits: RwLock<ServiceLimits>,
    begun: Instant,
    pub(crate) in_flight: Arc<AtomicUsize>,
    progress: AtomicU64,
    active: ActivePrincipals,
    principals: Buckets<Share>,
    failures: Buckets<Bucket>,
    /// Web identity claims that have been verified before.
    verified: Buckets<VerifiedClaims>,
}

/// Hash of a web identity token's claims and its source address.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClaimsHash(u64);

/// Counts a request as in flight until dropped.
#[derive(Debug)]
pub(crate) struct InFlightGuard<'a>(&'a AtomicUsize);

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Throttle {
    pub(crate) fn new(limits: ServiceLimits) -> Self {
        Self {
            limits: RwLock::new(limits),
            begun: Instant::now(),
            in_flight: Arc::default(),
            progress: AtomicU64::new(0),
            active: ActivePrincipals::default(),
            principals: Buckets::new(limits::PRINCIPAL_BUCKETS),
            failures: Buckets::new(limits::FAILURE_BUCKETS),
            verified: Buckets::new(limits::FAILURE_BUCKETS),
        }
    }

    /// Also refills the buckets, because one that was drained at a low rate would stay empty under a higher one.
    pub(crate) fn set_limits(&self, limits: ServiceLimits) {
        *self.limits.write() = limits;
        self.principals.reset();
        self.failures.reset();
    }

    /// Admits a request before any other check. `is_known` reports whether this node knows the credential. A request
    /// without a credential is not rejected here for other callers' failures: see [`Throttle::reject_anonymous`].
    ///
    /// # Errors
    /// Throttling after too many failed authentications, and ServiceUnavailable if too many requests are in flight.
    pub(crate) fn enter(
        &self,
        caller: &Caller,
        is_known: impl FnOnce() -> bool,
        may_use_reserve: impl FnOnce() -> bool,
    ) -> Result<InFlightGuard<'_>, ApiError> {
        if !matches!(caller.credential, Credential::Nothing) {
            self.check_failure_budget(caller, || self.credential(caller), is_known)?;
        }
        let turn = InFlightGuard(&self.in_flight);
        let free = limits::REQUESTS_IN_FLIGHT.saturating_sub(self.in_flight.fetch_add(1, Ordering::Relaxed));
        if free == 0 || free <= limits::RESERVED_REQUESTS && !may_use_reserve() {
            return Err(ApiError::new(ErrorCode::ServiceUnavailable, BUSY));
        }
        Ok(turn)
    }

    /// Rejects a credential that has failed too often from this address, and any unknown credential from an address
    /// with too many failures.
    fn check_failure_budget(
        &self,
        caller: &Caller,
        name: impl FnOnce() -> u64,
        is_known: impl FnOnce() -> bool,
    ) -> Result<(), ApiError> {
        let Some(rate) = self.limits.read().failures.filter(|_| !self.failures.is_empty()) else { return Ok(()) };
        let now = self.clock(caller.arrived);
        let spent = |source: u64, meter: Meter| self.failures.check_entry(source, |bucket| bucket.is_empty(now, meter));
        if spent(name(), Meter::of(rate)) || spent(self.address(caller.peer), Meter::of_address(rate)) && !is_known() {
            return Err(ErrorCode::Throttling.into());
        }
        Ok(())
    }

    /// Admits a web identity token for verification. Verifying a token is more expensive for the node than sending one
    /// is for the caller.
    ///
    /// # Errors
    /// Throttling after too many failures.
    pub(crate) fn enter_claim(&self, caller: &Caller, claimed: &impl Hash) -> Result<ClaimsHash, ApiError> {
        let name = self.failures.name(&(caller.peer.map(Source::from), claimed));
        self.check_failure_budget(caller, || name, || self.verified.check_entry(name, |_| true))?;
        Ok(ClaimsHash(name))
    }

    /// Counts a token that failed verification.
    pub(crate) fn claim_failed(&self, caller: &Caller, ClaimsHash(name): ClaimsHash) {
        self.count_failure(caller, name);
    }

    /// Remembers verified claims, so that other callers' failures from the same address do not lock them out.
    pub(crate) fn claim_verified(&self, caller: &Caller, ClaimsHash(name): ClaimsHash) {
        let now = self.clock(caller.arrived);
        self.verified.with(name, |verified| verified.at = now);
    }

    /// Charges a request to its authenticated principal.
    ///
    /// # Errors
    /// Throttling if the principal has used up its fair share or exceeds its ceiling.
    pub(crate) fn charge(&self, principal: &Principal, arrived: Instant) -> Result<(), ApiError> {
        let now = self.clock(arrived);
        let contended = self.in_flight.load(Ordering::Relaxed) > limits::CONTENDED_REQUESTS;
        let fair = Meter { cost: REQUEST_COST, depth: u64::from(limits::SHARE_BURST) * REQUEST_COST };
        let name = match principal {
            // Callers choose their own session names, so all sessions of a role share one bucket.
            Principal::Session(session) => self.principals.name(&session.role),
            _ => self.principals.name(principal),
        };
        let admitted = self.principals.with(name, |share| {
            let active = self.active.with(&mut share.seen, now);
            let progress = self.progress.load(Ordering::Relaxed);
            if contended && share.turns.is_empty(progress, fair) {
                return false;
            }
            if self.limits.read().requests.is_some_and(|rate| !share.ceiling.take(now, Meter::of(rate))) {
                return false;
            }
            share.turns.take_saturating(progress, fair);
            self.progress.fetch_add(REQUEST_COST / active, Ordering::Relaxed);
            true
        });
        if admitted { Ok(()) } else { Err(ErrorCode::Throttling.into()) }
    }

    /// Counts a failed authentication.
    pub(crate) fn record_auth_failure(&self, caller: &Caller) {
        self.count_failure(caller, self.credential(caller));
    }

    fn count_failure(&self, caller: &Caller, name: u64) {
        let Some(rate) = self.limits.read().failures else { return };
        let now = self.clock(caller.arrived);
        self.failures.with(name, |bucket| bucket.take_saturating(now, Meter::of(rate)));
        self.failures.with(self.address(caller.peer), |bucket| bucket.take_saturating(now, Meter::of_address(rate)));
    }

    /// Counts a request without a credential as a failure. Returns `error`, or Throttling if the address has failed too
    /// often.
    pub(crate) fn reject_anonymous(&self, peer: Option<IpAddr>, error: ApiError) -> ApiError {
        let Some(rate) = self.limits.read().failures else { return error };
        let now = self.clock(Instant::now());
        let meter = Meter::of_address(rate);
        let counted = self.failures.with(self.address(peer), |bucket| bucket.take(now, meter));
        if counted { error } else { ErrorCode::Throttling.into() }
    }

    fn credential(&self, caller: &Caller) -> u64 {
        let named = match &caller.credential {
            Credential::Certificate(uri) | Credential::CertificateWithSession { uri, .. } => uri,
            Credential::Console(cookie) => str::from_utf8(cookie.expose_secret()).unwrap_or_default(),
            Credential::Nothing => "",
            Credential::Signature(check) => check.access_key_id().as_str(),
        };
        self.failures.name(&(caller.peer.map(Source::from), named))
    }

    fn address(&self, peer: Option<IpAddr>) -> u64 {
        self.failures.name(&peer.map(Source::from))
    }

    /// Returns the nanoseconds since this throttle was created.
    fn clock(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.begun).as_nanos()).unwrap_or(u64::MAX)
    }
}

/// The cost of one token and the capacity of a bucket, both measured in refill time.
#[derive(Clone, Copy)]
struct Meter {
    cost: u64,
    depth: u64,
}

impl Meter {
    fn of(rate: Rate) -> Self {
        let cost = 1_000_000_000 / u64::from(rate.per_second.get());
        Self { cost, depth: cost * u64::from(rate.burst.get()) }
    }

    fn of_address(rate: Rate) -> Self {
        let one = Self::of(rate);
        Self { cost: one.cost / u64::from(limits::FAILURES_PER_ADDRESS), ..one }
    }
}

/// A token bucket, represented by the time at which it will be full.
#[derive(Clone, Copy, Debug, Default)]
struct Bucket {
    full_at: u64,
}

impl Bucket {
    /// Returns whether less than one token remains.
    fn is_empty(self, now: u64, meter: Meter) -> bool {
        self.after_one(now, meter) > now.saturating_add(meter.depth)
    }

    /// Takes a token if one is available, and returns whether it did.
    fn take(&mut self, now: u64, meter: Meter) -> bool {
        let is_there = !self.is_empty(now, meter);
        if is_there {
            self.full_at = self.after_one(now, meter);
        }
        is_there
    }

    /// Takes a token, or whatever remains of one. This is for events that can no longer be rejected.
    fn take_saturating(&mut self, now: u64, meter: Meter) {
        self.full_at = self.after_one(now, meter).min(now.saturating_add(meter.depth));
    }

    fn after_one(self, now: u64, meter: Meter) -> u64 {
        self.full_at.max(now).saturating_add(meter.cost)
    }
}

/// The buckets of one principal.
#[derive(Clone, Copy, Debug, Default)]
struct Share {
    /// Refilled by the node's progress.
    turns: Bucket,
    /// Refilled by the clock.
    ceiling: Bucket,
    seen: LastActivePeriod,
}

/// The last period in which a principal was counted, or 0 if there is none.
type LastActivePeriod = u64;

/// Counts the principals that sent requests in the current and the previous period.
#[derive(Debug, Default)]
struct ActivePrincipals {
    period: AtomicU64,
    now: AtomicU64,
    before: AtomicU64,
}

impl ActivePrincipals {
    /// Marks a principal as active and returns the number of active principals, including it.
    fn with(&self, seen: &mut LastActivePeriod, clock: u64) -> u64 {
        let nanos = u64::try_from(limits::SHARE_PERIOD.as_nanos()).unwrap_or(u64::MAX);
        let period = clock / nanos + 1;
        let last = self.period.load(Ordering::Relaxed);
        if last < period && self.period.compare_exchange(last, period, Ordering::Relaxed, Ordering::Relaxed).is_ok() {
            let ended = self.now.swap(0, Ordering::Relaxed);
            self.before.store(if last + 1 == period { ended } else { 0 }, Ordering::Relaxed);
        }
        if *seen < period {
            *seen = period;
            self.now.fetch_add(1, Ordering::Relaxed);
        }
        self.now.load(Ordering::Relaxed).max(self.before.load(Ordering::Relaxed)).max(1)
    }
}

/// Orders entries for eviction: the entry with the lowest rank is evicted first.
trait EvictionRank {
    fn eviction_rank(&self) -> u64;
}

impl EvictionRank for Bucket {
    fn eviction_rank(&self) -> u64 {
        self.full_at
    }
}

impl EvictionRank for Share {
    fn eviction_rank(&self) -> u64 {
        self.turns.full_at
    }
}

/// When the claims were last verified.
#[derive(Clone, Copy, Debug, Default)]
struct VerifiedClaims {
    at: u64,
}

impl EvictionRank for VerifiedClaims {
    fn eviction_rank(&self) -> u64 {
        self.at
    }
}

/// A bounded map from hashed keys to entries, sharded to keep lock contention low.
struct Buckets<V> {
    hasher: RandomState,
    shards: Box<[Mutex<HashMap<u64, V>>]>,
    shard_capacity: usize,
    entries: AtomicUsize,
}

impl<V: EvictionRank + Default> Buckets<V> {
    fn new(capacity: usize) -> Self {
        Self {
            hasher: RandomState::new(),
            shards: (0..SHARDS).map(|_| Mutex::default()).collect(),
            shard_capacity: capacity / SHARDS,
            entries: AtomicUsize::new(0),
        }
    }

    fn name(&self, name: &impl Hash) -> u64 {
        self.hasher.hash_one(name)
    }

    fn is_empty(&self) -> bool {
        self.entries.load(Ordering::Relaxed) == 0
    }

    /// Tests an entry. Returns false if there is none, which is equivalent to a full bucket.
    fn check_entry(&self, name: u64, look: impl FnOnce(&V) -> bool) -> bool {
        self.shard(name).lock().get(&name).is_some_and(look)
    }

    /// Runs `work` on an entry, creating it if necessary.
    fn with<T>(&self, name: u64, work: impl FnOnce(&mut V) -> T) -> T {
        let mut shard = self.shard(name).lock();
        if let Some(entry) = shard.get_mut(&name) {
            return work(entry);
        }
        if shard.len() >= self.shard_capacity {
            let fullest = shard.iter().min_by_key(|(_, entry)| entry.eviction_rank()).map(|(name, _)| *name);
            fullest.and_then(|name| shard.remove(&name));
        } else {
            self.entries.fetch_add(1, Ordering::Relaxed);
        }
        work(shard.entry(name).or_default())
    }

    fn reset(&self) {
        for shard in &self.shards {
            shard.lock().values_mut().for_each(|entry| *entry = V::default());
        }
    }

    fn shard(&self, name: u64) -> &Mutex<HashMap<u64, V>> {
        let last = self.shards.len() as u64;
        &self.shards[usize::try_from(name % last).unwrap_or(0)]
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use types::{AccessKeyId, Region, SessionPrincipal};

    use super::*;
    use crate::pipeline::caller::SignatureCheck;

    struct Named(AccessKeyId);

    impl SignatureCheck for Named {
        fn access_key_id(&self) -> &AccessKeyId {
            &self.0
        }

        fn service(&self) -> &str {
            "secretsmanager"
        }

        fn verify(&self, _: Option<(&[u8], u64)>) -> Result<(), ApiError> {
            Err(ErrorCode::InvalidSignature.into())
        }
    }

    fn caller(peer: [u8; 4], key: &str, arrived: Instant) -> Caller {
        Caller {
            credential: Credential::Signature(Arc::new(Named(AccessKeyId::parse(key).unwrap()))),
            region: Region::parse("us-east-1").unwrap(),
            consistency: None,
            request_id: "request".to_owned(),
            peer: Some(peer.into()),
            user_agent: None,
            tls: None,
            host: None,
            arrived,
            response_timeout: None,
            condition: None,
        }
    }

    fn principal(number: u64) -> Principal {
        Principal::Root(format!("{number:012}").parse().unwrap())
    }

    fn rate(per_second: u32, burst: u32) -> Option<Rate> {
        Some(Rate { per_second: per_second.try_into().unwrap(), burst: burst.try_into().unwrap() })
    }

    fn throttled<T>(result: Result<T, ApiError>) -> bool {
        match result {
            Ok(_) => false,
            Err(error) => {
                assert_eq!((error.code, &*error.message), (ErrorCode::Throttling, "Rate exceeded"));
                true
            }
        }
    }

    /// Returns a throttle whose in-flight count is above the contention threshold.
    fn contended() -> Throttle {
        let throttle = Throttle::new(ServiceLimits::default());
        throttle.in_flight.store(limits::CONTENDED_REQUESTS + 1, Ordering::Relaxed);
        throttle
    }

    fn admitted(throttle: &Throttle, who: &Principal, times: usize) -> usize {
        (0..times).filter(|_| !throttled(throttle.charge(who, throttle.begun))).count()
    }

    #[test]
    fn lone_principal_is_never_throttled() {
        assert_eq!(admitted(&contended(), &principal(1), 100_000), 100_000);
    }

    #[test]
    fn no_throttling_without_contention() {
        let throttle = Throttle::new(ServiceLimits::default());
        assert_eq!(admitted(&throttle, &principal(1), 1), 1);
        assert_eq!(admitted(&throttle, &principal(2), 100_000), 100_000);
    }

    #[test]
    fn contention_throttles_only_greedy_principals() {
        let throttle = contended();
        let greedy = principal(1);
        let modest = principal(2);
        let mut to_greedy = 0;
        let mut to_modest = 0;
        for _ in 0..1_000 {
            to_greedy += admitted(&throttle, &greedy, 100);
            to_modest += admitted(&throttle, &modest, 1);
        }
        assert_eq!(to_modest, 1_000);
        // The greedy principal gets its burst, a second burst because it started alone, and then half of the
        // throughput.
        let ahead = 2 * usize::try_from(limits::SHARE_BURST).unwrap() + 100;
        assert!((1_000..=1_000 + ahead).contains(&to_greedy), "{to_greedy}");
        // Once the queue is short, any caller can use the spare capacity.
        throttle.in_flight.store(0, Ordering::Relaxed);
        assert_eq!(admitted(&throttle, &greedy, 100), 100);
    }

    #[test]
    fn greedy_principals_get_equal_shares() {
        let throttle = contended();
        let all: Vec<Principal> = (1..=3).map(principal).collect();
        // The first sends ten times as many requests as the others.
        let mut got = [0; 3];
        for _ in 0..10_000 {
            for ((who, got), times) in all.iter().zip(&mut got).zip([10, 1, 1]) {
                *got += admitted(&throttle, who, times);
            }
        }
        assert_eq!(&got[1..], [10_000, 10_000]);
        assert!(got[0] < 10_000 + 3 * usize::try_from(limits::SHARE_BURST).unwrap(), "{got:?}");
    }

    #[test]
    fn sessions_of_a_role_share_one_bucket() {
        let throttle = contended();
        let role = types::UniqueId::new(types::IdentityKind::Role, [b'A'; 17]);
        let session = |number: usize| {
            Principal::Session(Arc::new(SessionPrincipal {
                account: "123456789012".parse().unwrap(),
                role,
                role_path: types::IamPath::root(),
                role_name: types::RoleName::parse("app").unwrap(),
                session: types::SessionName::parse(&format!("s-{number}")).unwrap(),
                policies: Vec::new(),
            }))
        };
        admitted(&throttle, &principal(1), 1);
        let all: usize = (0..10_000).map(|number| admitted(&throttle, &session(number), 1)).sum();
        assert!(all < 10_000, "{all}");
    }

    #[test]
    fn inactive_principals_have_no_share() {
        let throttle = contended();
        admitted(&throttle, &principal(2), 10);
        let later = throttle.begun + 3 * limits::SHARE_PERIOD;
        let all = (0..10_000).filter(|_| throttle.charge(&principal(1), later).is_ok()).count();
        assert_eq!(all, 10_000);
    }

    #[test]
    fn ceiling_allows_burst_then_steady_rate() {
        let throttle = Throttle::new(ServiceLimits { requests: rate(10, 5), failures: None });
        let at = |ms| throttle.begun + Duration::from_millis(ms);
        let count = |who: u64, ms, times: usize| {
            (0..times).filter(|_| !throttled(throttle.charge(&principal(who), at(ms)))).count()
        };
        assert_eq!(count(1, 0, 100), 5);
        assert_eq!(count(2, 0, 100), 5);
        assert_eq!(count(1, 100, 100), 1);
        assert_eq!(count(1, 1_100, 100), 5);
    }

    #[test]
    fn raised_ceiling_applies_at_once() {
        let throttle = Throttle::new(ServiceLimits { requests: rate(1, 5), failures: None });
        assert_eq!(admitted(&throttle, &principal(1), 100), 5);
        throttle.set_limits(ServiceLimits { requests: rate(1_000, 7), failures: None });
        assert_eq!(admitted(&throttle, &principal(1), 100), 7);
    }

    #[test]
    fn guessing_is_throttled_without_locking_out_others() {
        let throttle = Throttle::new(ServiceLimits { requests: None, failures: rate(10, 5) });
        let known = || true;
        let here = [10, 0, 0, 1];
        let there = [10, 0, 0, 2];
        let at = |ms| throttle.begun + Duration::from_millis(ms);
        for _ in 0..5 {
            assert!(!throttled(throttle.enter(&caller(here, "AKIDVICTIM", at(0)), known, || true)));
            throttle.record_auth_failure(&caller(here, "AKIDVICTIM", at(0)));
        }
        assert!(throttled(throttle.enter(&caller(here, "AKIDVICTIM", at(0)), known, || true)));
        // Neither the same key from another address nor another key from this address is affected.
        assert!(!throttled(throttle.enter(&caller(there, "AKIDVICTIM", at(0)), known, || true)));
        assert!(!throttled(throttle.enter(&caller(here, "AKIDOTHER", at(0)), known, || true)));
        // The bucket refills over time.
        assert!(!throttled(throttle.enter(&caller(here, "AKIDVICTIM", at(100)), known, || true)));
    }

    #[test]
    fn failing_address_is_throttled_for_unknown_credentials() {
        let throttle = Throttle::new(ServiceLimits { requests: None, failures: rate(10, 5) });
        let here = [10, 0, 0, 1];
        for guess in 0..50 {
            let guess = caller(here, &format!("AKID{guess}"), throttle.begun);
            assert!(!throttled(throttle.enter(&guess, || false, || true)));
            throttle.record_auth_failure(&guess);
        }
        assert!(throttled(throttle.enter(&caller(here, "AKIDNEXT", throttle.begun), || false, || true)));
        assert!(!throttled(throttle.enter(&caller(here, "AKIDGOOD", throttle.begun), || true, || true)));
        let rejected = throttle.reject_anonymous(Some(here.into()), ErrorCode::MissingAuthenticationToken.into());
        assert_eq!(rejected.code, ErrorCode::Throttling);
        let elsewhere =
            throttle.reject_anonymous(Some([10, 0, 0, 2].into()), ErrorCode::MissingAuthenticationToken.into());
        assert_eq!(elsewhere.code, ErrorCode::MissingAuthenticationToken);
    }

    #[test]
    fn failed_claims_do_not_lock_out_verified_ones() {
        let throttle = Throttle::new(ServiceLimits { requests: None, failures: rate(10, 5) });
        let here = caller([10, 0, 0, 1], "AKID", throttle.begun);
        let there = caller([10, 0, 0, 2], "AKID", throttle.begun);
        throttle.claim_verified(&here, throttle.enter_claim(&here, &"good").unwrap());
        for _ in 0..5 {
            throttle.claim_failed(&here, throttle.enter_claim(&here, &"bad").unwrap());
        }
        assert!(throttled(throttle.enter_claim(&here, &"bad")));
        assert!(!throttled(throttle.enter_claim(&there, &"bad")));
        assert!(!throttled(throttle.enter_claim(&here, &"new")));
        // The address now has too many failures, so only known claims are admitted.
        for guess in 0..50 {
            throttle.claim_failed(&here, throttle.enter_claim(&there, &guess).unwrap());
        }
        assert!(throttled(throttle.enter_claim(&here, &"new")));
        assert!(!throttled(throttle.enter_claim(&here, &"good")));
        assert!(!throttled(throttle.enter_claim(&there, &"new")));
    }

    #[test]
    fn in_flight_requests_are_bounded_and_released() {
        let throttle = Throttle::new(ServiceLimits::default());
        let one = caller([10, 0, 0, 1], "AKID", throttle.begun);
        let all: Vec<InFlightGuard<'_>> =
            (0..limits::REQUESTS_IN_FLIGHT).map(|_| throttle.enter(&one, || true, || true).unwrap()).collect();
        assert_eq!(throttle.enter(&one, || true, || true).unwrap_err().code, ErrorCode::ServiceUnavailable);
        drop(all);
        assert_eq!(throttle.in_flight.load(Ordering::Relaxed), 0);
        assert!(throttle.enter(&one, || true, || true).is_ok());
    }

    #[test]
    fn eviction_keeps_the_emptiest_bucket() {
        let throttle = Throttle::new(ServiceLimits { requests: None, failures: rate(1, 5) });
        let guesser = caller([10, 0, 0, 1], "AKIDVICTIM", throttle.begun);
        for _ in 0..5 {
            throttle.record_auth_failure(&guesser);
        }
        for other in 0..30_000_u32 {
            throttle.record_auth_failure(&caller(other.to_be_bytes(), "AKID", throttle.begun));
        }
        let kept: usize = throttle.failures.shards.iter().map(|shard| shard.lock().len()).sum();
        assert!(kept <= limits::FAILURE_BUCKETS && kept == throttle.failures.entries.load(Ordering::Relaxed), "{kept}");
        assert!(throttled(throttle.enter(&guesser, || true, || true)));
    }

    #[test]
    fn fair_share_holds_across_threads() {
        let throttle = contended();
        let greedy = principal(1);
        let modest = principal(2);
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| admitted(&throttle, &greedy, 20_000));
                scope.spawn(|| assert_eq!(admitted(&throttle, &modest, 10), 10));
            }
        });
    }
}
