//! This node's report for the cluster's health checks.
//!
//! The report is built for every status request from a peer, so building it must not block. Whatever needs I/O or a
//! history is sampled in the background.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use ::health::{
    AbandonedFacts, AuditCapacity, AuditFacts, AuditForecast, AuditTraffic, Disk, NextStart, NodeReport, RepairFacts,
    SinkFacts,
};
use audit::{AbandonedChanges, AbandonedSurvey, GapCause, NodeTrail, RetentionLimits, Trail};
use files::validity::seconds;
use net::ClientIdentity;
use parking_lot::Mutex;
use storage::space::Space;
use tokio::sync::watch::Receiver;

use super::key_setup::KeyInspector;
use crate::clock::NodeClock;
use crate::config::Config;
use crate::health::Readiness;
use crate::health::disk::notable_delay;
use crate::metrics::{MetricSources, Metrics, capacity};
use crate::tls::client_renewals;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
/// A longer gap between samples suggests that the process was paused.
const MAX_SAMPLE_GAP: Duration = Duration::from_secs(3);
/// How soon after a node's return the probes from and to it should succeed.
const RECONNECT_PERIOD: Duration = Duration::from_secs(6);
/// A disk measurement older than this counts as unknown.
const MAX_SAMPLE_AGE: Duration = Duration::from_secs(30);
/// How soon every member should apply a committed entry.
const APPLY_PERIOD: Duration = Duration::from_secs(10);
/// How soon a sink should deliver a record.
const DELIVERY_PERIOD: Duration = Duration::from_mins(1);
/// How long after an eviction the audit trail counts as full.
const EVICTION_PERIOD: Duration = Duration::from_mins(10);
/// How long a repair is reported.
const REPAIR_PERIOD: Duration = Duration::from_hours(7 * 24);

/// Registers this node's report with the replica, and keeps it up to date until the process exits.
pub(crate) async fn publish(
    config: &Config,
    metrics: &Arc<Metrics>,
    readiness: &Arc<Readiness>,
    next_start: Receiver<Option<NextStart>>,
) {
    let reporter = Arc::new(Reporter {
        metrics: metrics.clone(),
        readiness: readiness.clone(),
        next_start,
        keys: KeyInspector::start(config),
        sampled: Mutex::default(),
    });
    let history = reporter.clone().sample(History::default()).await;
    // The reporter owns the replica.
    let weak = Arc::downgrade(&reporter);
    let encode = move || weak.upgrade().map(|reporter| reporter.report().encode()).unwrap_or_default();
    let replica = metrics.sources.service.replica();
    replica.register_health_report(encode);
    replica.supervisor().isolated().spawn("health report", async move {
        let mut history = history;
        loop {
            tokio::time::sleep(SAMPLE_INTERVAL).await;
            history = reporter.clone().sample(history).await;
        }
    });
}

struct Reporter {
    metrics: Arc<Metrics>,
    readiness: Arc<Readiness>,
    next_start: Receiver<Option<NextStart>>,
    keys: Arc<KeyInspector>,
    /// The sampled fields of the report, and when they were sampled.
    sampled: Mutex<Option<(Instant, NodeReport)>>,
}

impl Reporter {
    async fn sample(self: Arc<Self>, mut history: History) -> History {
        let work = move || {
            let report = sample(&self.metrics.sources, &mut history);
            *self.sampled.lock() = Some((Instant::now(), report));
            history
        };
        tasks::blocking(work).await.unwrap_or_default()
    }

    fn report(&self) -> NodeReport {
        let sampled = self.sampled.lock().clone();
        let is_fresh = sampled.as_ref().is_some_and(|(at, _)| at.elapsed() < MAX_SAMPLE_AGE);
        let was_paused = sampled.as_ref().is_some_and(|(at, _)| at.elapsed() > MAX_SAMPLE_GAP);
        let sampled = sampled.map(|(_, report)| report).unwrap_or_default();
        let sources = &self.metrics.sources;
        let replica = sources.service.replica();
        let last_check = sources.certificates.last_check().clone();
        let unreachable = replica.links().into_iter().filter(|(_, link)| link.is_none());
        let (backup_destination, destination_probe) = sources.service.backup_destination_probe();
        let scrape_ages = self.metrics.scrape_ages();
        NodeReport {
            disk: sampled.disk.filter(|_| is_fresh),
            slow_sync_ms: notable_delay().and_then(|delay| delay.as_millis().try_into().ok()),
            repairs: recent_repairs(),
            stall: self.readiness.stall().map(str::to_owned),
            unreachable_peers: unreachable.map(|(id, _)| id.0).collect(),
            is_reconnecting: was_paused || sampled.is_reconnecting,
            differing_peers: replica.differing_members().into_iter().map(|id| id.0).collect(),
            certificates: [sources.certificates.health_facts(), sampled.certificates].concat(),
            tls_reload_failed: sources.certificates.has_reload_failed(),
            certificate_failures: last_check.failures,
            missing_hosts: last_check.missing_hosts,
            next_start: self.next_start.borrow().clone(),
            audit: AuditFacts { failure: sources.trail.ready().err().map(|it| it.to_string()), ..sampled.audit },
            backup_destination,
            // Not sampled, because a sample would vouch for a provider that has changed since.
            provider_failures: sources.service.provider_failures(),
            destination_probe,
            has_unlocked_keys: crate::hardening::has_unlocked_keys(),
            is_overloaded: sources.overload.is_recent(),
            is_refilling: replica.is_refilling(),
            has_writes_leader_lost: replica.has_writes_leader_lost(),
            checkpoint_failure: replica.checkpoint_failure(),
            next_checkpoint_bytes: Some(replica.next_checkpoint_bytes()),
            barrier_key_overdue: sources.terms_health.is_term_overdue(sources.barrier.active_term()),
            clock_jump_ms: Some(NodeClock::ignored_jump_ms()),
            panicked_tasks: replica.supervisor().panicked_tasks().into_iter().map(str::to_owned).collect(),
            memory_bytes: replica.memory_bytes(),
            keys: Some(self.keys.latest()),
            scrape_age_s: scrape_ages.first().copied(),
            scrape_ages_s: scrape_ages,
            ..sampled
        }
    }
}

fn recent_repairs() -> Vec<RepairFacts> {
    let recent = storage::repairs::recorded().into_values().filter(|it| it.latest_at.elapsed() < REPAIR_PERIOD);
    recent.map(|repairs| RepairFacts { count: repairs.count, latest: repairs.latest }).collect()
}

/// Returns root's account and expiry time if its certificate expires soon, and the number of other such clients.
fn expiring_clients(sources: &MetricSources) -> (Option<(String, u64)>, u64) {
    let cluster = sources.service.replica().cluster();
    let mut root = None;
    let mut others = 0;
    for certificate in sources.certificates.expiring_clients(SystemTime::now()) {
        match ClientIdentity::parse(&certificate.uri).ok().and_then(|client| client.root_account(cluster)) {
            Some(account) if root.is_none() => {
                root = Some((account.to_string(), seconds(certificate.expires).saturating_mul(1_000)));
            }
            _ => others += 1,
        }
    }
    (root, others)
}

/// Returns a report in which only the sampled fields are set. Blocks.
fn sample(sources: &MetricSources, history: &mut History) -> NodeReport {
    // Read the lags first, so that a record written in between does not count as overdue.
    let lags: Vec<_> = sources.sinks.progress().iter().map(|sink| (sink.clone(), sink.lag(&sources.trail))).collect();
    let trail = sources.trail.metrics();
    let committed = sources.service.replica().status().committed;
    let now = Instant::now();
    let written = trail.written + trail.waiting;
    let refused_headers = sources.clients.get().map_or(0, |clients| clients.refused_proxy_headers());
    let counters = Counters { at: now, committed, written, evicted: trail.evicted, refused_headers };
    history.record(counters);
    let first = *history.first.get_or_insert(counters);
    let replica = sources.service.replica();
    history.record_quorum(now, replica.has_quorum() && replica.members().contains_key(&replica.id()));
    let refused_earlier = history.before(now, DELIVERY_PERIOD).map_or(0, |then| then.refused_headers);
    let recent = history.before(now, DELIVERY_PERIOD).map(|then| written.saturating_sub(then.written));
    let sinks = lags.into_iter().map(|(sink, lag)| SinkFacts {
        name: sink.sink.to_owned(),
        failure: sink.failure(),
        overdue: recent.map_or(0, |recent| lag.saturating_sub(recent)),
        skipped: sink.skipped_recently(Instant::now()),
    });
    let (expiring_root, expiring_clients) = expiring_clients(sources);
    let renewals = |seen| client_renewals::for_peers(seen, replica, SystemTime::now());
    NodeReport {
        disk: disk(&sources.data_dir),
        certificates: sources.sinks.progress().iter().filter_map(|sink| sink.certificate()).collect(),
        expiring_root,
        expiring_clients,
        renewed_clients: sources.certificates.seen_clients().map(renewals).unwrap_or_default(),
        is_reconnecting: history.is_reconnecting(),
        committed_earlier: history.before(now, APPLY_PERIOD).map_or(0, |then| then.committed),
        audit: AuditFacts {
            evicted: trail.evicted,
            forecast: sources.trail.forecast().map(|(limits, needed_bytes)| AuditForecast {
                days: limits.days,
                max_bytes: limits.archive_bytes,
                needed_bytes,
            }),
            traffic: sources.trail.retention_limits().map(|limits| AuditTraffic {
                days: limits.days,
                max_bytes: limits.archive_bytes,
                records: written.saturating_sub(first.written),
                seconds: (now - first.at).as_secs(),
            }),
            capacity: sources.trail.retention_limits().zip(sources.trail.archive_size()).map(|(limits, size)| {
                let RetentionLimits { days, archive_bytes } = limits;
                AuditCapacity { days, max_bytes: archive_bytes, stored_bytes: size.stored, disk_bytes: size.fitting }
            }),
            is_evicting: history.is_evicting(now),
            is_copying: sources.trail.is_copying(),
            abandoned: abandoned_facts(sources, &mut history.abandoned),
            contradicted: sources.trail.contradicted_chains().into_iter().map(|id| id.0).collect(),
            ..gap_facts(&sources.trail, trail.evicted)
        },
        sinks: sinks.collect(),
        capacity: capacity::measure(sources),
        refused_proxy_headers: refused_headers.saturating_sub(refused_earlier),
        ..NodeReport::default()
    }
}

fn abandoned_facts(sources: &MetricSources, survey: &mut AbandonedSurvey) -> Option<AbandonedFacts> {
    if let Err(error) = survey.advance(&sources.trail) {
        tracing::warn!(%error, "cannot search the audit trail for abandoned changes");
    }
    sources.service.note_abandoned_changes(survey.found());
    let AbandonedChanges { count, first, last } = survey.found()?;
    Some(AbandonedFacts { count, first_ms: first.as_millis(), last_ms: last.as_millis() })
}

fn gap_facts(trail: &NodeTrail, evicted: u64) -> AuditFacts {
    let mut facts = AuditFacts::default();
    for gap in trail.current_gaps() {
        match gap.cause {
            // Evictions and silent members have findings of their own.
            GapCause::Eviction if evicted > 0 => {}
            GapCause::Unreachable => {}
            GapCause::Damage if gap.node == trail.node() => facts.has_lost_records = true,
            GapCause::Damage | GapCause::Uncopied => facts.incomplete.push(gap.node.0),
            GapCause::Restore | GapCause::Recovery | GapCause::Removal | GapCause::FailedMerge | GapCause::Eviction => {
                facts.known_gaps.insert(gap.node.0, gap.to_string());
            }
        }
    }
    facts.incomplete.sort_unstable();
    facts.incomplete.dedup();
    let unmerged = trail.failed_merges().into_iter().filter(|(dir, _)| dir.exists());
    facts.failed_merges = unmerged.map(|(dir, reason)| format!("{}: {reason}", dir.display())).collect();
    facts
}

fn disk(data_dir: &Path) -> Option<Disk> {
    let Space { total, free, free_inodes, .. } = Space::of(data_dir).ok()?;
    Some(Disk { free_bytes: free, total_bytes: total, free_inodes })
}

#[derive(Clone, Copy)]
struct Counters {
    at: Instant,
    committed: u64,
    /// Audit records added since the node started.
    written: u64,
    evicted: u64,
    refused_headers: u64,
}

/// The counters of the last [`DELIVERY_PERIOD`], oldest first.
#[derive(Default)]
struct History {
    samples: VecDeque<Counters>,
    abandoned: AbandonedSurvey,
    /// The first sample since the node started.
    first: Option<Counters>,
    last_eviction: Option<Instant>,
    /// The first and latest sample of the current period with a quorum and without a pause.
    connected: Option<(Instant, Instant)>,
}

impl History {
    fn record(&mut self, new: Counters) {
        if self.samples.back().is_some_and(|last| new.evicted > last.evicted) {
            self.last_eviction = Some(new.at);
        }
        self.samples.push_back(new);
        while self.samples.get(1).is_some_and(|second| new.at - second.at >= DELIVERY_PERIOD) {
            self.samples.pop_front();
        }
    }

    fn record_quorum(&mut self, now: Instant, has_quorum: bool) {
        let uninterrupted = self.connected.filter(|&(_, latest)| now - latest <= MAX_SAMPLE_GAP);
        let first = uninterrupted.map_or(now, |(first, _)| first);
        self.connected = has_quorum.then_some((first, now));
    }

    fn is_reconnecting(&self) -> bool {
        self.connected.is_none_or(|(first, latest)| latest - first < RECONNECT_PERIOD)
    }

    /// Returns the latest sample that is at least `age` old.
    fn before(&self, now: Instant, age: Duration) -> Option<&Counters> {
        self.samples.iter().rfind(|sample| now - sample.at >= age)
    }

    fn is_evicting(&self, now: Instant) -> bool {
        self.last_eviction.is_some_and(|at| now - at < EVICTION_PERIOD)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_is_bounded_and_reaches_back_a_minute() {
        let start = Instant::now();
        let mut history = History::default();
        for second in 0..500 {
            let at = start + Duration::from_secs(second);
            history.record(Counters { at, committed: second, written: 0, evicted: 0, refused_headers: 0 });
            assert_eq!(history.before(at, APPLY_PERIOD).map(|then| then.committed), second.checked_sub(10));
            assert_eq!(history.before(at, DELIVERY_PERIOD).map(|then| then.committed), second.checked_sub(60));
            assert!(history.samples.len() <= 61);
        }
    }

    #[test]
    fn node_reconnects_after_a_start_a_pause_or_quorum_loss() {
        let start = Instant::now();
        let mut history = History::default();
        for second in [0, 2, 4, 6, 8, 20, 22, 24, 26, 28, 30, 32, 34, 36] {
            history.record_quorum(start + Duration::from_secs(second), second != 28);
            assert_eq!(history.is_reconnecting(), !matches!(second, 6 | 8 | 26 | 36), "at {second} s");
        }
    }

    #[test]
    fn only_new_evictions_count() {
        let at = Instant::now();
        let mut history = History::default();
        history.record(Counters { at, committed: 0, written: 0, evicted: 5, refused_headers: 0 });
        assert!(!history.is_evicting(at));
        history.record(Counters { at, committed: 0, written: 0, evicted: 6, refused_headers: 0 });
        assert!(history.is_evicting(at) && !history.is_evicting(at + EVICTION_PERIOD));
    }
}
