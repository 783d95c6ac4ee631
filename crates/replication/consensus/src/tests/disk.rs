//! A simulated disk: syncs take virtual time and can hang, and a crash loses what has not been synced.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use parking_lot::Mutex;
use storage::log::{IoCallback, LogEntry, LogError, LogId, LogState, LogStore, MemoryLog, Vote};
use tokio::sync::{Notify, OwnedMutexGuard};

/// The speed of a node's disk.
#[derive(Default)]
pub(super) struct Disk {
    slowest_ms: AtomicU64,
    available: Arc<tokio::sync::Mutex<()>>,
}

impl Disk {
    /// Makes each operation take between half of this time and all of it.
    pub(super) fn slow_down(&self, slowest_ms: u64) {
        self.slowest_ms.store(slowest_ms, Ordering::Relaxed);
    }

    /// Keeps syncs of the log from completing while the guard is held.
    pub(super) async fn hang(&self) -> OwnedMutexGuard<()> {
        self.available.clone().lock_owned().await
    }

    pub(super) fn is_hung(&self) -> bool {
        self.available.try_lock().is_err()
    }

    /// Returns how long the next operation takes.
    pub(super) fn latency(&self) -> Duration {
        let slowest_ms = self.slowest_ms.load(Ordering::Relaxed);
        Duration::from_millis(fastrand::u64(1 + slowest_ms / 2..=3 + slowest_ms))
    }
}

/// A log whose changes are visible at once, but reach the durable log only when they are synced.
pub(super) struct BufferedLog {
    visible: MemoryLog,
    durable: Arc<dyn LogStore>,
    unsynced: Mutex<VecDeque<Change>>,
    changed: Notify,
}

enum Change {
    Append(LogEntry),
    Vote(Vote),
    Truncate(Option<u64>),
    Purge(LogId),
    Roll,
    /// Completes the changes before it.
    Complete(IoCallback),
}

impl BufferedLog {
    /// Opens `durable`, and syncs it in a task on the current host.
    pub(super) fn start(durable: Arc<dyn LogStore>, disk: Arc<Disk>) -> Arc<Self> {
        let visible = copy_log(&*durable);
        let log = Arc::new(Self { visible, durable, unsynced: Mutex::default(), changed: Notify::new() });
        let writer = log.clone();
        tasks::spawn(async move {
            loop {
                writer.changed.notified().await;
                let batch = writer.unsynced_changes();
                let committed = writer.committed();
                tokio::time::sleep(disk.latency()).await;
                drop(disk.available.lock().await);
                if let Some(id) = committed {
                    writer.durable.save_committed(id);
                }
                writer.sync(batch);
            }
        });
        log
    }

    pub(super) fn unsynced_changes(&self) -> usize {
        self.unsynced.lock().len()
    }

    /// Makes the oldest `count` changes durable. No virtual time passes, even if the durable log has its own thread.
    pub(super) fn sync(&self, count: usize) {
        let batch: Vec<_> = self.unsynced.lock().drain(..count).collect();
        let mut callbacks = Vec::new();
        for change in batch {
            match change {
                Change::Append(entry) => self.durable.append(vec![entry], must_succeed()),
                Change::Vote(vote) => self.durable.save_vote(vote, must_succeed()),
                Change::Truncate(last) => self.durable.truncate_after(last).unwrap(),
                Change::Purge(up_to) => self.durable.purge(up_to).unwrap(),
                Change::Roll => self.durable.roll().unwrap(),
                Change::Complete(done) => callbacks.push(done),
            }
        }
        let (done, synced) = mpsc::channel();
        self.durable.append(Vec::new(), Box::new(move |result| done.send(result).unwrap()));
        synced.recv().unwrap().unwrap();
        for done in callbacks {
            done(Ok(()));
        }
    }

    /// Makes everything durable, as a clean stop does.
    pub(super) fn close(&self) {
        self.committed().into_iter().for_each(|id| self.durable.save_committed(id));
        self.sync(self.unsynced_changes());
    }

    fn queue(&self, changes: impl IntoIterator<Item = Change>) {
        self.unsynced.lock().extend(changes);
        self.changed.notify_one();
    }
}

/// Returns what a node finds when it opens `log`.
pub(super) fn copy_log(log: &dyn LogStore) -> MemoryLog {
    let copy = MemoryLog::new();
    let LogState { vote, purged, last, .. } = log.state();
    let after = |id: Option<LogId>| id.map_or(0, |id| id.index + 1);
    if let Some(id) = purged {
        copy.purge(id).unwrap();
    }
    if let Some(vote) = vote {
        copy.save_vote(vote, must_succeed());
    }
    copy.append(log.read(after(purged)..after(last), usize::MAX).unwrap(), must_succeed());
    if let Some((committed, last)) = log.committed().zip(last) {
        copy.save_committed(if committed.index > last.index { last } else { committed });
    }
    copy
}

pub(super) fn must_succeed() -> IoCallback {
    Box::new(Result::unwrap)
}

impl LogStore for BufferedLog {
    fn append(&self, entries: Vec<LogEntry>, done: IoCallback) {
        self.visible.append(entries.clone(), must_succeed());
        self.queue(entries.into_iter().map(Change::Append).chain([Change::Complete(done)]));
    }

    fn save_vote(&self, vote: Vote, done: IoCallback) {
        self.visible.save_vote(vote, must_succeed());
        self.queue([Change::Vote(vote), Change::Complete(done)]);
    }

    fn read(&self, range: Range<u64>, max_bytes: usize) -> io::Result<Vec<LogEntry>> {
        self.visible.read(range, max_bytes)
    }

    /// Some reads miss the cache, which lets other tasks run in the meantime.
    fn read_cached(&self, range: Range<u64>, max_bytes: usize) -> Option<Vec<LogEntry>> {
        self.visible.read_cached(range, max_bytes).filter(|_| fastrand::u8(..20) > 0)
    }

    fn is_queue_full(&self) -> bool {
        false
    }

    fn truncate_after(&self, last: Option<u64>) -> io::Result<()> {
        if self.state().last.map(|id| id.index) > last {
            tracing::info!(last, "truncating conflicting entries");
        }
        self.visible.truncate_after(last).map(|()| self.queue([Change::Truncate(last)]))
    }

    fn purge(&self, up_to: LogId) -> io::Result<()> {
        self.visible.purge(up_to).map(|()| self.queue([Change::Purge(up_to)]))
    }

    fn roll(&self) -> io::Result<()> {
        self.queue([Change::Roll]);
        Ok(())
    }

    fn on_disk_from(&self) -> u64 {
        self.durable.on_disk_from()
    }

    fn state(&self) -> LogState {
        self.visible.state()
    }

    fn save_committed(&self, committed: LogId) {
        self.visible.save_committed(committed);
    }

    fn committed(&self) -> Option<LogId> {
        self.visible.committed()
    }

    fn failed(&self) -> Option<LogError> {
        self.durable.failed()
    }
}
