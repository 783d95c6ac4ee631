//! A closed-loop load driver: many concurrent clients, each with one request in flight.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use tokio::task::JoinSet;

use crate::resource_usage::{self, Usage};
use crate::target::Contestant;

/// Timeout for one request.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Number of attempts per secret in runs that must cover every secret, and the delay between attempts.
const FILL_ATTEMPTS: usize = 8;
const FILL_PAUSE: Duration = Duration::from_millis(500);
/// A prime larger than the number of secrets in any run, so that stepping by it visits every secret before repeating
/// one.
const STRIDE: usize = 7_368_787;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Create,
    Put,
    Get,
    GetByArn,
    /// ListSecrets, filtered to the few secrets that share the secret's name prefix.
    ListByPrefix,
}

impl Operation {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Put => "put",
            Self::Get => "get",
            Self::GetByArn => "get by ARN",
            Self::ListByPrefix => "list by name prefix",
        }
    }
}

/// A sequence of secrets that avoids visiting adjacent ones in a row. It visits all secrets equally often, because the
/// number of versions per secret is limited.
#[derive(Debug)]
pub(crate) struct SecretSequence {
    secrets: usize,
    taken: AtomicUsize,
    drawn: Option<u32>,
}

impl SecretSequence {
    pub(crate) const fn new(secrets: usize) -> Self {
        Self { secrets, taken: AtomicUsize::new(0), drawn: None }
    }

    /// Creates a sequence that picks secrets uniformly at random, independently of their creation order.
    pub(crate) const fn random(secrets: usize, seed: u32) -> Self {
        Self { drawn: Some(seed), ..Self::new(secrets) }
    }

    /// Returns the number of secrets handed out so far.
    pub(crate) fn turns(&self) -> usize {
        self.taken.load(Ordering::Relaxed)
    }

    /// Returns the next secret, or `None` once `turns` secrets have been handed out.
    fn take(&self, turns: usize) -> Option<usize> {
        let turn = self.taken.fetch_add(1, Ordering::Relaxed);
        (turn < turns).then(|| match self.drawn {
            None => turn % self.secrets * (STRIDE % self.secrets) % self.secrets,
            Some(seed) => modulo(scatter((turn as u64) << 8 | u64::from(seed)), self.secrets),
        })
    }
}

/// Spreads consecutive numbers over the whole `u64` range (the splitmix64 finalizer).
pub(crate) const fn scatter(number: u64) -> u64 {
    let mixed = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

fn modulo(number: u64, count: usize) -> usize {
    usize::try_from(number % count as u64).unwrap_or(0)
}

/// When a run stops.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StopCondition {
    /// After each secret has been visited once. The sequence must be unused.
    Once,
    /// After a fixed time.
    During(Duration),
}

#[derive(Clone, Debug)]
pub(crate) struct Run {
    pub(crate) requests: usize,
    pub(crate) errors: usize,
    pub(crate) first_error: Option<String>,
    pub(crate) per_second: f64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
    /// User and system CPU time of the three servers, per request.
    pub(crate) server_cpu_us: f64,
    /// User and system CPU time of the load generator, per request.
    pub(crate) client_cpu_us: f64,
    /// The fraction of the machine's CPU capacity used by other processes.
    pub(crate) others: f64,
    /// Bytes written to disk per request, by all processes.
    pub(crate) written_bytes: Option<f64>,
    /// Total resident memory of the three servers at the end of the run, in bytes.
    pub(crate) resident: u64,
}

/// Runs one operation from all clients until the stop condition is met.
pub(crate) async fn drive(
    contestant: &mut Contestant,
    operation: Operation,
    order: &Arc<SecretSequence>,
    value: &Arc<str>,
    extent: StopCondition,
) -> Result<Run> {
    let before = Usage::now(&contestant.pids)?;
    let began = Instant::now();
    let (turns, end, attempts) = match extent {
        StopCondition::Once => (order.secrets, None, FILL_ATTEMPTS),
        StopCondition::During(time) => (usize::MAX, Some(began + time), 1),
    };
    let mut clients = JoinSet::new();
    for mut way in contestant.ways.drain(..) {
        let (order, value) = (order.clone(), value.clone());
        let next = move || end.is_none_or(|end| Instant::now() < end).then(|| order.take(turns)).flatten();
        clients.spawn(async move {
            let mut seen = ClientStats::default();
            while let Some(secret) = next() {
                for attempt in 1..=attempts {
                    let sent = Instant::now();
                    match tokio::time::timeout(TIMEOUT, way.send(operation, secret, &value)).await {
                        Ok(Ok(())) => {
                            seen.latencies.push(sent.elapsed());
                            break;
                        }
                        // Retry while filling the cluster, because the leader may have changed.
                        _ if attempt < attempts => tokio::time::sleep(FILL_PAUSE).await,
                        Ok(Err(error)) => seen.fail(format!("{error:#}")),
                        Err(_) => seen.fail("request timed out".to_owned()),
                    }
                }
            }
            (seen, way)
        });
    }
    let (seen, ways): (Vec<ClientStats>, Vec<_>) = clients.join_all().await.into_iter().unzip();
    let elapsed = began.elapsed();
    let used = Usage::now(&contestant.pids)?.since(before);
    contestant.ways = ways;
    let resident = resource_usage::resident(&contestant.pids)?;
    summary(seen, elapsed, used, resident).with_context(|| format!("{} {}", contestant.front.name(), operation.name()))
}

#[derive(Debug, Default)]
struct ClientStats {
    latencies: Vec<Duration>,
    errors: usize,
    first_error: Option<String>,
}

impl ClientStats {
    fn fail(&mut self, error: String) {
        self.errors += 1;
        self.first_error.get_or_insert(error);
    }
}

fn summary(seen: Vec<ClientStats>, elapsed: Duration, used: Usage, resident: u64) -> Result<Run> {
    let errors = seen.iter().map(|client| client.errors).sum();
    let first_error = seen.iter().find_map(|client| client.first_error.clone());
    let mut latencies: Vec<Duration> = seen.into_iter().flat_map(|client| client.latencies).collect();
    latencies.sort_unstable();
    let requests = latencies.len();
    let last = requests.checked_sub(1).with_context(|| format!("no request succeeded: {first_error:?}"))?;
    let at = |percent: usize| latencies[(requests * percent / 100).min(last)].as_secs_f64() * 1e3;
    let count = requests as f64;
    Ok(Run {
        requests,
        errors,
        first_error,
        per_second: count / elapsed.as_secs_f64(),
        p50_ms: at(50),
        p99_ms: at(99),
        server_cpu_us: used.servers * 1e6 / count,
        client_cpu_us: used.generator * 1e6 / count,
        others: used.others() / elapsed.as_secs_f64() / resource_usage::cpus() as f64,
        written_bytes: used.written.map(|bytes| bytes as f64 / count),
        resident,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stride_visits_every_secret_equally() {
        for secrets in [1, 7, 1_000, 10_000] {
            let order = SecretSequence::new(secrets);
            for round in 1..=2 {
                let mut seen: Vec<usize> = (0..secrets).map(|_| order.take(usize::MAX).unwrap()).collect();
                seen.sort_unstable();
                assert_eq!(seen, (0..secrets).collect::<Vec<_>>());
                assert_eq!(order.turns(), round * secrets);
            }
            assert_eq!(order.take(2 * secrets), None);
        }
    }

    #[test]
    fn random_order_is_roughly_uniform() {
        let order = SecretSequence::random(10, 3);
        let mut counts = [0; 10];
        (0..10_000).for_each(|_| counts[order.take(usize::MAX).unwrap()] += 1);
        assert!(counts.iter().all(|count| (800..1_200).contains(count)), "{counts:?}");
    }

    #[test]
    fn errors_do_not_count_as_requests() {
        let mut seen =
            ClientStats { latencies: (1..=200).map(Duration::from_millis).collect(), ..ClientStats::default() };
        (0..300).for_each(|number| seen.fail(format!("error {number}")));
        let used = Usage { servers: 0.5, generator: 0.25, machine: 2.0, written: Some(20_000) };
        let run = summary(vec![seen], Duration::from_secs(2), used, 1).unwrap();
        assert_eq!((run.requests, run.errors, run.first_error.as_deref()), (200, 300, Some("error 0")));
        assert_eq!((run.per_second, run.p50_ms, run.p99_ms), (100.0, 101.0, 199.0));
        assert_eq!((run.server_cpu_us, run.client_cpu_us, run.written_bytes), (2_500.0, 1_250.0, Some(100.0)));
        assert!(summary(vec![ClientStats::default()], Duration::from_secs(1), used, 1).is_err());
    }
}
