//! Reads metrics from a node's components at scrape time.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use audit::{NodeTrail, Trail, TrailMetrics};
use consensus::{Clock, Replica, Role};
use key_service::Barrier;
use key_service::memory::{self, MemoryStatus};
use net::ListenerStats;
use service::{BackupStatus, KeyringEditor, RequestMetrics, RotationCounts, Service, TermsHealth};
use storage::repairs::{self, Component};
use storage::space::Space;
use types::Timestamp;

use crate::audit::sinks::{Progress, SinksHandle};
use crate::clock::NodeClock;
use crate::metric_set::MetricSet;
use crate::overload::Overload;
use crate::tls::expiry::Certificates;

/// The components of an unsealed node that provide metrics.
pub(crate) struct MetricSources {
    pub(crate) service: Service,
    pub(crate) counts: Arc<RequestMetrics>,
    pub(crate) barrier: Arc<Barrier>,
    pub(crate) keyring_editor: Arc<dyn KeyringEditor>,
    pub(crate) terms_health: Arc<TermsHealth>,
    pub(crate) certificates: Arc<Certificates>,
    pub(crate) trail: Arc<NodeTrail>,
    pub(crate) sinks: SinksHandle,
    pub(crate) data_dir: PathBuf,
    /// The client port's statistics. Unset until it is serving.
    pub(crate) clients: OnceLock<Arc<ListenerStats>>,
    pub(crate) overload: Arc<Overload>,
}

impl MetricSources {
    /// Collects all metrics. Blocks.
    pub(super) fn collect_metrics(&self) -> MetricSet {
        let sheet = basic_metrics(false);
        let now = NodeClock.now();
        let replica = self.service.replica();
        let state = &replica.local_state().state;
        sheet.gauge(
            "secrets",
            "Number of secrets, including those scheduled for deletion.",
            state.secret_count() as f64,
        );
        sheet.gauge("level", "The cluster version of the data.", state.level().0.into());
        self.counts.collectors().into_iter().for_each(|metrics| sheet.register(Ok(metrics)));
        self.certificates.export_metrics(&sheet);
        raft(&sheet, replica);
        peers(&sheet, replica);
        standbys(&sheet, &self.service);
        super::stored_bytes::export(&sheet, replica);
        super::capacity::export(&sheet, self);
        disk(&sheet, &self.data_dir);
        rotations(&sheet, self.service.rotation_counts());
        let created = self.keyring_editor.terms(state.keyring().map(Arc::as_ref)).ok().and_then(|terms| terms.created);
        terms(&sheet, &self.barrier, created, now, self.terms_health.is_term_overdue(self.barrier.active_term()));
        let sinks = self.sinks.progress();
        let lag = |sink: &Arc<Progress>| (sink.sink, sink.lag(&self.trail) as f64);
        audit_trail(&sheet, self.trail.metrics(), self.trail.ready().is_ok(), sinks.iter().map(lag));
        sink_losses(&sheet, &sinks);
        if let Some(stats) = self.clients.get() {
            clients(&sheet, stats);
        }
        if let Some(status) = self.service.backup_status() {
            backups(&sheet, &status, now);
        }
        sheet
    }
}

/// Returns the metrics that are also available on a sealed node.
pub(crate) fn basic_metrics(is_sealed: bool) -> MetricSet {
    let sheet = MetricSet::new();
    let MemoryStatus { locked_bytes, unlocked_bytes, .. } = memory::status();
    sheet.gauges("build_info", "Always 1; the label holds the release version.", "version", [(version::VERSION, 1.0)]);
    sheet.flag("sealed", "Whether the node is sealed.", is_sealed);
    sheet.gauge(
        "key_memory_locked_bytes",
        "Bytes of key memory that are locked against swapping.",
        locked_bytes as f64,
    );
    let help = "Bytes of key memory that could not be locked.";
    sheet.gauge("key_memory_unlocked_bytes", help, unlocked_bytes as f64);
    sheet
}

fn raft(sheet: &MetricSet, replica: &Replica) {
    let status = replica.status();
    sheet.flag("raft_leader", "Whether this node is the leader.", status.role == Role::Leader);
    sheet.flag("raft_quorum", "Whether this node sees a leader that has a quorum.", status.quorum);
    for (name, help, value) in [
        ("raft_term", "The current Raft term, which increases with each election.", status.term),
        ("raft_last_index", "Index of the last entry in this node's log.", status.last_log),
        ("raft_committed_index", "Index of the last entry that this node knows to be committed.", status.committed),
        ("raft_applied_index", "Index of the last entry applied to this node's state.", status.applied),
        ("raft_checkpoint_index", "Index of the last entry in this node's checkpoint.", status.checkpoint),
    ] {
        sheet.gauge(name, help, value as f64);
    }
    sheet.gauge("raft_members", "Number of cluster members, including learners.", replica.members().len() as f64);
    let help = "Number of members whose state differed from this node's at the last comparison.";
    sheet.gauge("raft_differing_members", help, replica.differing_members().len() as f64);
}

fn peers(sheet: &MetricSet, replica: &Replica) {
    let links = replica.links();
    let up = links.iter().map(|(id, link)| (id, u8::from(link.is_some()).into()));
    sheet.gauges("peer_up", "Whether another voter is responding to this node.", "peer", up);
    let responsive = || links.iter().filter_map(|(id, link)| Some((id, (*link)?)));
    let round_trips = responsive().map(|(id, link)| (id, link.round_trip.as_secs_f64()));
    sheet.gauges("peer_round_trip_seconds", "Round-trip time of the last probe to another voter.", "peer", round_trips);
    let offsets = responsive().map(|(id, link)| (id, link.clock_ahead_ms as f64 / 1e3));
    sheet.gauges(
        "peer_clock_offset_seconds",
        "How far another voter's clock is ahead of this node's.",
        "peer",
        offsets,
    );
}

fn standbys(sheet: &MetricSet, service: &Service) {
    let standbys = service.standby_lags();
    sheet.gauge("raft_standbys", "Number of standbys.", standbys.len() as f64);
    let lags = standbys.into_iter().filter_map(|(id, lag)| Some((id, lag?.as_secs_f64())));
    sheet.gauges("standby_lag_seconds", "Age of the oldest committed write that a standby lacks.", "peer", lags);
}

fn disk(sheet: &MetricSet, data_dir: &Path) {
    let repairs = repairs::recorded();
    let counts = Component::ALL.map(|part| (part.name(), repairs.get(&part).map_or(0, |repairs| repairs.count)));
    sheet.counters("repairs_total", "Repairs of damaged data since this node started.", "component", &counts);
    let Ok(space) = Space::of(data_dir) else { return };
    sheet.gauge("disk_free_bytes", "Free space on the file system of the data directory.", space.free as f64);
    sheet.gauge("disk_size_bytes", "Size of the file system of the data directory.", space.total as f64);
}

fn clients(sheet: &MetricSet, stats: &ListenerStats) {
    sheet.gauge("client_connections", "Number of open client connections.", stats.connections() as f64);
    let help = "Client connections rejected because of the connection limit.";
    sheet.counter("client_connections_refused_total", help, stats.refused());
    let help = "Client connections rejected because of a missing, malformed, slow or untrusted PROXY protocol header.";
    sheet.counter("client_proxy_headers_refused_total", help, stats.refused_proxy_headers());
    let help = "Client connections rejected because the certificate had expired or contained no identity.";
    sheet.counter("client_certificates_refused_total", help, stats.refused_certificates());
}

/// Adds the scheduled backup metrics, which are available on every node.
fn backups(sheet: &MetricSet, status: &BackupStatus, now: Timestamp) {
    if let Some(last) = &status.last {
        sheet.gauge("backup_age_seconds", "Age of the last scheduled backup.", now.since(last.at).as_secs() as f64);
        sheet.gauge("backup_bytes", "Size of the last scheduled backup.", last.bytes as f64);
    }
    sheet.gauge("backup_kept", "Number of retained scheduled backups.", status.kept as f64);
    sheet.flag("backup_failed", "Whether the last scheduled backup attempt failed.", status.failure.is_some());
    sheet.flag("backup_overdue", "Whether two scheduled backups have been missed.", status.overdue);
}

fn terms(sheet: &MetricSet, barrier: &Barrier, created: Option<Timestamp>, now: Timestamp, is_overdue: bool) {
    sheet.gauge("barrier_term", "The barrier key term that encrypts new records.", barrier.active_term().into());
    sheet.gauge("barrier_terms", "Number of barrier key terms available for decryption.", barrier.terms().len() as f64);
    if let Some(created) = created {
        sheet.gauge(
            "barrier_term_age_seconds",
            "Age of the newest barrier key term.",
            now.since(created).as_secs() as f64,
        );
    }
    let help = "Records that this node has encrypted under the active barrier key term; overestimated after restarts.";
    sheet.gauge("barrier_term_records", help, barrier.sealed_by_active_term() as f64);
    let help = "Whether this node is the leader and has failed to rotate the barrier key when due.";
    sheet.flag("barrier_term_overdue", help, is_overdue);
}

/// Adds metrics for the rotations that this node has run as leader since it started.
fn rotations(sheet: &MetricSet, counts: RotationCounts) {
    let RotationCounts { succeeded, failed, abandoned, in_progress } = counts;
    sheet.gauge("rotations_under_way", "Number of secret rotations in progress on this node.", in_progress as f64);
    let ended = [("succeeded", succeeded), ("failed", failed), ("abandoned", abandoned)];
    sheet.counters(
        "rotation_total",
        "Secret rotations that finished while this node was the leader.",
        "result",
        &ended,
    );
}

/// Adds the audit trail metrics, including each sink's lag.
fn audit_trail(
    sheet: &MetricSet,
    metrics: TrailMetrics,
    is_ready: bool,
    lags: impl Iterator<Item = (&'static str, f64)>,
) {
    let TrailMetrics { written, waiting, disk_bytes, evicted } = metrics;
    sheet.flag("audit_ready", "Whether the audit trail is accepting records.", is_ready);
    sheet.counter("audit_records_total", "Audit records written since this node started.", written);
    sheet.gauge("audit_waiting", "Audit records waiting to be written to disk.", waiting as f64);
    sheet.gauge("audit_disk_bytes", "Size of the audit trail on disk.", disk_bytes as f64);
    let help = "Audit records evicted for lack of space before the end of their retention period.";
    sheet.gauge("audit_evicted_records", help, evicted as f64);
    sheet.gauges("audit_sink_lag_records", "Audit records not yet delivered to a sink.", "sink", lags);
}

/// Adds metrics for the records that sinks skipped or shortened.
fn sink_losses(sheet: &MetricSet, sinks: &[Arc<Progress>]) {
    let each = |count: fn(&Progress) -> u64| sinks.iter().map(|sink| (sink.sink, count(sink))).collect::<Vec<_>>();
    let help = "Audit records that the receiver rejected permanently, or that were removed from the trail before they were \
         sent.";
    sheet.counters("audit_sink_skipped_records_total", help, "sink", &each(Progress::skipped));
    let help = "Audit records that were sent without their largest fields.";
    sheet.counters("audit_sink_shortened_records_total", help, "sink", &each(Progress::shortened));
}

#[cfg(test)]
mod tests {
    use types::ClusterId;

    use super::*;

    /// Renders some metrics and asserts that the text contains `lines`.
    fn shown(show: impl FnOnce(&MetricSet), prefix: &str, lines: &[&str]) -> String {
        let sheet = MetricSet::new();
        show(&sheet);
        let text = sheet.text();
        for line in lines {
            assert!(text.contains(&format!("\nconclave_{prefix}{line}\n")), "{line}: {text}");
        }
        text
    }

    #[test]
    fn sealed_state_is_exported() {
        assert!(basic_metrics(true).text().contains("\nconclave_sealed 1\n"));
        assert!(basic_metrics(false).text().contains("\nconclave_sealed 0\n"));
    }

    #[test]
    fn rotations_are_counted_by_result() {
        let counts = RotationCounts { succeeded: 5, failed: 1, abandoned: 2, in_progress: 3 };
        let lines = ["s_under_way 3", "_total{result=\"succeeded\"} 5", "_total{result=\"abandoned\"} 2"];
        shown(|sheet| rotations(sheet, counts), "rotation", &lines);
    }

    #[test]
    fn audit_backlog_is_exported() {
        let metrics = TrailMetrics { written: 9, waiting: 2, disk_bytes: 512, evicted: 3 };
        let lines = [
            "ready 0",
            "records_total 9",
            "waiting 2",
            "disk_bytes 512",
            "evicted_records 3",
            "sink_lag_records{sink=\"syslog\"} 7",
        ];
        shown(
            |sheet| audit_trail(sheet, metrics, false, [("file", 0.0), ("syslog", 7.0)].into_iter()),
            "audit_",
            &lines,
        );
        let without_sinks =
            shown(|sheet| audit_trail(sheet, metrics, true, std::iter::empty()), "audit_", &["ready 1"]);
        assert!(!without_sinks.contains("sink"));
    }

    #[test]
    fn missing_backups_are_exported() {
        let missing = BackupStatus { last: None, failure: Some("no".into()), overdue: true, kept: 3 };
        let show = |sheet: &MetricSet| backups(sheet, &missing, Timestamp::from_millis(9));
        let text = shown(show, "backup_", &["kept 3", "failed 1", "overdue 1"]);
        assert!(!text.contains("age") && !text.contains("bytes"));
    }

    #[test]
    fn overdue_barrier_key_rotation_is_exported() {
        let barrier = Barrier::ephemeral(ClusterId([7; 16]));
        barrier.add_sealed_count(1, 9);
        let at = Timestamp::from_millis;
        let lines = ["term 1", "terms 1", "term_age_seconds 7", "term_records 9", "term_overdue 1"];
        shown(|sheet| terms(sheet, &barrier, Some(at(1_000)), at(8_500), true), "barrier_", &lines);
        assert!(!shown(|sheet| terms(sheet, &barrier, None, at(0), false), "", &[]).contains("age_seconds"));
    }
}
