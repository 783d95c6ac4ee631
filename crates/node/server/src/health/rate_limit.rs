//! Rate limiting for the unauthenticated probe endpoints: `/healthz`, `/readyz`, `/metrics` and `grpc.health.v1`.
//!
//! Probes bypass the limits on other requests, so they are paced per source address. Excess probes are briefly delayed
//! but never rejected; otherwise a load balancer could take the node out of service because of another client behind
//! the same address.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use net::ConnectionInfo;
use parking_lot::Mutex;

/// The interval between responses to an address that has used up its [`BURST`] allowance.
const INTERVAL: Duration = Duration::from_millis(10);
/// The number of probes that an address can send without delay.
const BURST: u32 = 100;
/// The maximum delay, short enough not to time out a health check.
const MAX_DELAY: Duration = Duration::from_millis(250);
/// The maximum number of tracked addresses. Any others share one bucket.
const MAX_TRACKED_ADDRESSES: usize = 4_096;
const OVERFLOW_BUCKET: IpAddr = IpAddr::V6(Ipv6Addr::UNSPECIFIED);

/// A per-address rate limiter for probes.
#[derive(Debug, Default)]
pub(crate) struct ProbeLimiter {
    /// For each address, the time by which all of its probes so far would have been served at the steady rate.
    until: Mutex<HashMap<IpAddr, Instant>>,
}

/// Middleware that delays a probe if its source address is over the rate.
pub(crate) async fn throttle(State(pace): State<Arc<ProbeLimiter>>, request: Request, next: Next) -> Response {
    let connection = request.extensions().get::<ConnectionInfo>();
    let wait = connection.map(|connection| pace.wait(connection.peer_addr.ip(), Instant::now()));
    if let Some(wait) = wait.filter(|wait| !wait.is_zero()) {
        tokio::time::sleep(wait).await;
    }
    next.run(request).await
}

impl ProbeLimiter {
    fn wait(&self, address: IpAddr, now: Instant) -> Duration {
        let mut until = self.until.lock();
        let mut source_network = network(address);
        if until.len() >= MAX_TRACKED_ADDRESSES && !until.contains_key(&source_network) {
            until.retain(|_, until| *until > now);
            if until.len() >= MAX_TRACKED_ADDRESSES {
                source_network = OVERFLOW_BUCKET;
            }
        }
        let until = until.entry(source_network).or_insert(now);
        let free = now + BURST * INTERVAL;
        *until = ((*until).max(now) + INTERVAL).min(free + MAX_DELAY);
        until.saturating_duration_since(free)
    }
}

/// Returns the rate limiting key: the IPv4 address, or the IPv6 /64 prefix, since one machine can own a whole /64.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX)).into(),
        v4 @ IpAddr::V4(_) => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn v4(number: u32) -> IpAddr {
        std::net::Ipv4Addr::from_bits(number).into()
    }

    #[test]
    fn only_the_flooding_address_is_delayed() {
        let pace = ProbeLimiter::default();
        let now = Instant::now();
        for _ in 0..BURST {
            assert_eq!(pace.wait(v4(1), now), Duration::ZERO);
        }
        assert_eq!(pace.wait(v4(1), now), INTERVAL);
        for _ in 0..1_000 {
            assert!(pace.wait(v4(1), now) <= MAX_DELAY);
        }
        assert_eq!(pace.wait(v4(1), now), MAX_DELAY);
        assert_eq!(pace.wait(v4(2), now), Duration::ZERO);
        // Earlier delays do not accumulate.
        assert_eq!(pace.wait(v4(1), now + MAX_DELAY + 2 * INTERVAL), Duration::ZERO);
    }

    #[test]
    fn buckets_are_per_prefix_and_bounded() {
        let pace = ProbeLimiter::default();
        let now = Instant::now();
        for number in 0..u128::from(BURST) {
            pace.wait(Ipv6Addr::from_bits((0x2001_0db8 << 96) | number).into(), now);
        }
        assert_eq!(pace.wait("2001:db8::ffff".parse().unwrap(), now), INTERVAL);
        for number in 0..10_000 {
            pace.wait(v4(number), now);
        }
        assert!(pace.until.lock().len() <= MAX_TRACKED_ADDRESSES + 1);
        assert_eq!(pace.wait(v4(20_000), now), MAX_DELAY, "untracked addresses share one bucket");
        assert_eq!(pace.wait(v4(20_000), now + Duration::from_secs(60)), Duration::ZERO);
    }
}
