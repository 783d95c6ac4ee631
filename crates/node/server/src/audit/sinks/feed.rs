//! A sink's position in the audit trail, and the counters behind its metrics.

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use audit::{NodeTrail, Trail};
use files::validity::seconds;
use parking_lot::Mutex;
use storage::space::Reserve;
use types::NodeId;

use super::cursor::CursorFile;
use super::event::Event;
use crate::config::Material;

/// Maximum number of records in a batch.
const BATCH_RECORDS: usize = 500;
/// Minimum interval between two writes of the cursor file.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// Starting a new hash chain advances the sequence number by at least this much, so a larger jump does not indicate how
/// many records are missing.
const CHAIN_DISTANCE: u64 = 1 << 20;
/// How long the health check warns about a skipped record.
const SKIP_WARNING_PERIOD: Duration = Duration::from_hours(24);

/// The counters of one sink.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    pub(crate) sink: &'static str,
    /// Sequence number of the last record that counts as delivered.
    delivered: AtomicU64,
    /// Sequence number of the last confirmed record, for each chain that the sink has read.
    pub(super) cursors: Mutex<BTreeMap<NodeId, u64>>,
    /// The removed nodes whose records the sink must deliver, and the cursor to start from.
    pub(super) inherited: Mutex<BTreeMap<NodeId, u64>>,
    skipped: AtomicU64,
    /// When the sink last skipped a record.
    skipped_at: Mutex<Option<Instant>>,
    shortened: AtomicU64,
    /// The last delivery error, until the receiver confirms another record.
    failure: Mutex<Option<String>>,
    certificate: Mutex<Option<Material>>,
}

impl Progress {
    /// Counts this node's records that the sink has not delivered.
    pub(crate) fn lag(&self, trail: &NodeTrail) -> u64 {
        trail.own_count_after(self.delivered.load(Ordering::Relaxed))
    }

    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }

    /// Reads the sink's client certificate, which blocks. An unreadable one is reported as a delivery failure instead.
    pub(crate) fn certificate(&self) -> Option<::health::Certificate> {
        let material = self.certificate.lock().clone()?;
        let chain = net::pki::validities(&material.read_text().ok()?).ok()?;
        let valid = chain.first()?;
        Some(::health::Certificate {
            kind: ::health::CertificateKind::AuditSink,
            path: format!("audit.{}.certificate", self.sink),
            starts_ms: seconds(*valid.start()).saturating_mul(1_000),
            expires_ms: seconds(*valid.end()).saturating_mul(1_000),
            is_automatic: false,
        })
    }

    fn set_failure(&self, failure: Option<String>) {
        *self.failure.lock() = failure;
    }

    /// Returns the number of records that the sink has skipped since the process started.
    pub(crate) fn skipped(&self) -> u64 {
        self.skipped.load(Ordering::Relaxed)
    }

    /// Like [`Self::skipped`], but returns 0 once the sink has skipped nothing for a day.
    pub(crate) fn skipped_recently(&self, now: Instant) -> u64 {
        let is_recent =
            self.skipped_at.lock().is_some_and(|at| now.saturating_duration_since(at) < SKIP_WARNING_PERIOD);
        if is_recent { self.skipped() } else { 0 }
    }

    fn count_skipped(&self, records: u64) {
        self.skipped.fetch_add(records, Ordering::Relaxed);
        *self.skipped_at.lock() = Some(Instant::now());
    }

    /// Returns the number of records sent with fields omitted since the process started.
    pub(crate) fn shortened(&self) -> u64 {
        self.shortened.load(Ordering::Relaxed)
    }
}

/// The records of one node that a sink has yet to deliver, oldest first.
pub(super) struct Feed {
    trail: Arc<NodeTrail>,
    node: NodeId,
    progress: Arc<Progress>,
    /// Sequence number of the last confirmed record.
    cursor: u64,
    /// `None` for a removed node, whose cursor is kept only in the replicated state.
    file: Option<CursorFile>,
    saved_at: Instant,
    /// Records that have been read but not yet consumed. Holds at most one batch plus one block of the trail.
    queue: VecDeque<Event>,
    /// Sequence number of the last record that was read.
    read: u64,
    /// True if the last read found no new record.
    has_reached_end: bool,
    /// Sequence numbers of the last record checked for gaps and the last record reported as shortened. They prevent
    /// double counting after a rewind.
    checked: u64,
    last_shortened: u64,
}

impl Feed {
    pub(super) fn open(sink: &'static str, trail: Arc<NodeTrail>, cursor_file: PathBuf) -> Self {
        let file = CursorFile::open(cursor_file);
        // A cursor beyond the last record is damaged, and would skip new records.
        let cursor = if trail.head().is_some_and(|head| file.saved() > head.sequence) { 0 } else { file.saved() };
        let progress = Arc::new(Progress { sink, delivered: cursor.into(), ..Progress::default() });
        Self { file: Some(file), ..Self::new(trail.node(), cursor, trail, progress) }
    }

    /// Opens the same sink's feed of a removed node's records.
    pub(super) fn of_removed_node(&self, node: NodeId, cursor: u64) -> Self {
        Self::new(node, cursor, self.trail.clone(), self.progress.clone())
    }

    fn new(node: NodeId, cursor: u64, trail: Arc<NodeTrail>, progress: Arc<Progress>) -> Self {
        progress.cursors.lock().insert(node, cursor);
        Self {
            trail,
            node,
            progress,
            cursor,
            file: None,
            saved_at: Instant::now(),
            queue: VecDeque::new(),
            read: cursor,
            has_reached_end: false,
            checked: cursor,
            last_shortened: 0,
        }
    }

    pub(super) fn monitor_certificate(&self, certificate: Option<Material>) {
        *self.progress.certificate.lock() = certificate;
    }

    /// Resets the cursor if it is ahead of the trail. Such a cursor would hide all new records while reporting no lag.
    pub(super) async fn check_cursor(&mut self) {
        // If the trail is unavailable, reading it reports the error.
        let is_open = self.trail.flush().durable().await.is_ok();
        if is_open && self.trail.head().is_some_and(|head| head.sequence < self.cursor) {
            let sink = self.progress.sink;
            tracing::warn!(sink, "the cursor of an audit sink is ahead of the trail; all records will be sent again");
            self.checked = 0;
            self.confirm(0);
            self.rewind();
        }
    }

    pub(super) fn reserve(&self) -> &Reserve {
        self.trail.reserve()
    }

    pub(super) const fn progress(&self) -> &Arc<Progress> {
        &self.progress
    }

    #[cfg(test)]
    pub(super) const fn cursor(&self) -> u64 {
        self.cursor
    }

    /// Returns the next batch without consuming it. Its NDJSON encoding fits in `max_bytes`, unless the batch is a
    /// single record.
    pub(super) fn peek(&mut self, max_bytes: usize) -> anyhow::Result<Vec<Event>> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while batch.len() < BATCH_RECORDS {
            if batch.len() == self.queue.len() {
                match self.read_more() {
                    // Return the records read so far. The next call hits the error again, after they have been sent.
                    Err(_) if !batch.is_empty() => break,
                    read => read?,
                }
            }
            let Some(event) = self.queue.get(batch.len()) else { break };
            bytes += event.json.len() + 1;
            if bytes > max_bytes && !batch.is_empty() {
                break;
            }
            batch.push(event.clone());
        }
        Ok(batch)
    }

    /// Returns true if more records remain after the last [`Self::peek`]. If not, the sink can pause to let the next
    /// batch fill up.
    pub(super) fn has_backlog(&self) -> bool {
        !self.queue.is_empty() || !self.has_reached_end
    }

    /// Returns the first record after a sequence number, regardless of the feed's position.
    pub(super) fn first_after(&self, sequence: u64) -> anyhow::Result<Option<Event>> {
        let records = self.trail.records_after(self.node, sequence).context("cannot read the audit trail")?;
        Ok(records.first().map(Event::of))
    }

    /// Returns the newest record of the chain.
    pub(super) fn newest(&self) -> anyhow::Result<Option<Event>> {
        self.trail.last_sequences().get(&self.node).map_or(Ok(None), |last| self.first_after(last.saturating_sub(1)))
    }

    /// Advances past the records up to `sequence`. Until they are confirmed, a rewind returns to them.
    pub(super) fn consume(&mut self, sequence: u64) {
        let consumed = self.queue.partition_point(|event| event.sequence <= sequence);
        self.queue.drain(..consumed);
    }

    /// Excludes the records up to `sequence` from the lag without moving the cursor. A rewind counts them again.
    pub(super) fn assume_delivered(&self, sequence: u64) {
        if self.node == self.trail.node() {
            self.progress.delivered.store(sequence, Ordering::Relaxed);
        }
    }

    /// Moves the cursor: the records up to `sequence` will not be sent again.
    pub(super) fn confirm(&mut self, sequence: u64) {
        if sequence > self.cursor {
            self.progress.set_failure(None);
        }
        self.consume(sequence);
        self.cursor = sequence;
        self.progress.cursors.lock().insert(self.node, sequence);
        self.assume_delivered(sequence);
    }

    /// Skips the next record because the receiver has permanently rejected it.
    pub(super) fn skip(&mut self, event: &Event, reason: &str) {
        let sink = self.progress.sink;
        let event_id = event.id.as_str();
        tracing::error!(sink, event_id, reason, "audit sink skipped a rejected record; it remains in the trail");
        self.progress.count_skipped(1);
        self.confirm(event.sequence);
    }

    /// Reports a record that is sent without some of its fields.
    pub(super) fn report_shortened(&mut self, event: &Event, reason: &str) {
        if event.sequence > self.last_shortened {
            self.last_shortened = event.sequence;
            let sink = self.progress.sink;
            let event_id = event.id.as_str();
            tracing::warn!(
                sink,
                event_id,
                reason,
                "audit sink shortened a record; the full record remains in the trail"
            );
            self.progress.shortened.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns to the first unconfirmed record.
    pub(super) fn rewind(&mut self) {
        self.queue.clear();
        self.read = self.cursor;
        self.assume_delivered(self.cursor);
    }

    /// Records a delivery error for the health checks.
    pub(super) fn record_failure(&self, error: &str) {
        self.progress.set_failure(Some(error.to_owned()));
    }

    pub(super) fn save_if_due(&mut self) {
        if self.saved_at.elapsed() >= SAVE_INTERVAL {
            self.save();
        }
    }

    pub(super) fn save(&mut self) {
        if let Some(file) = &mut self.file {
            file.save(self.cursor);
        }
        self.saved_at = Instant::now();
    }

    fn read_more(&mut self) -> anyhow::Result<()> {
        self.has_reached_end = false;
        let records = self.trail.records_after(self.node, self.read).context("cannot read the audit trail")?;
        self.has_reached_end = records.is_empty();
        for located in records {
            self.read = located.position.sequence;
            self.report_gap_before(self.read);
            self.queue.push_back(Event::of(&located));
        }
        Ok(())
    }

    /// Reports records that expired, were evicted or were damaged before the sink reached them.
    fn report_gap_before(&mut self, sequence: u64) {
        let missing = sequence.saturating_sub(self.checked).saturating_sub(1);
        if missing > 0 && self.checked > 0 {
            let sink = self.progress.sink;
            let node = self.node.0;
            let after = self.checked;
            let before = sequence;
            tracing::error!(sink, node, after, before, "audit sink skipped records that are no longer in the trail");
            self.progress.count_skipped(if missing < CHAIN_DISTANCE { missing } else { 1 });
        }
        self.checked = self.checked.max(sequence);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::SKIP_WARNING_PERIOD;
    use crate::audit::sinks::event::lines;
    use crate::audit::sinks::testing::{TestTrail, request_ids};

    #[tokio::test]
    async fn batches_respect_byte_limit_and_rewind() {
        let trail = TestTrail::new();
        let ids = trail.add_many("a", 6).await;
        let mut feed = trail.feed();
        let all = feed.peek(usize::MAX).unwrap();
        assert_eq!(feed.peek(1).unwrap().len(), 1);
        assert_eq!(feed.peek(lines(&all[..3]).len() - 1).unwrap().len(), 2);

        feed.confirm(all[1].sequence);
        feed.consume(all[5].sequence);
        feed.assume_delivered(all[5].sequence);
        feed.save();
        assert_eq!((feed.peek(usize::MAX).unwrap().len(), feed.progress().lag(&trail.trail)), (0, 0));
        feed.rewind();
        for mut feed in [feed, trail.feed()] {
            assert_eq!(request_ids(&lines(&feed.peek(usize::MAX).unwrap())), ids[2..]);
            assert_eq!((feed.progress().lag(&trail.trail), feed.progress().skipped()), (4, 0));
        }
    }

    #[tokio::test]
    async fn invalid_cursor_skips_no_records() {
        let trail = TestTrail::new();
        trail.add_many("a", 3).await;
        for cursor in ["", "garbage", "9000000000000000000"] {
            std::fs::write(trail.cursor_file(), cursor).unwrap();
            let mut feed = trail.feed();
            feed.check_cursor().await;
            assert_eq!((feed.peek(usize::MAX).unwrap().len(), feed.progress().lag(&trail.trail)), (3, 3), "{cursor}");
        }
    }

    #[tokio::test]
    async fn undelivered_expired_records_are_counted_once() {
        let trail = TestTrail::new();
        trail.add_many("a", 1).await;
        let oldest = trail.trail.head().unwrap().sequence;
        std::fs::write(trail.cursor_file(), (oldest - 6).to_string()).unwrap();
        let mut feed = trail.feed();
        for _ in 0..2 {
            feed.peek(usize::MAX).unwrap();
            feed.rewind();
        }
        assert_eq!(feed.progress().skipped(), 5);
        assert_eq!(feed.progress().skipped_recently(Instant::now()), 5);
        assert_eq!(feed.progress().skipped_recently(Instant::now() + SKIP_WARNING_PERIOD), 0);
    }
}
