//! Keeps the [`EndRecord`] of the log up to date, off the write path.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use storage::log::{EndRecord, LogError, SegmentLog};
use storage::repairs::{self, Component};
use tasks::Ticker;

use crate::base::raft::membership_codec;
use crate::base::raft::type_config::Membership;
use crate::base::raft::view::RaftPosition;
use crate::protocol::local_store::LocalStore;

/// How often a growing log's end is recorded. A new vote or membership is recorded at once.
const RECORD_INTERVAL: Duration = Duration::from_millis(500);
/// How long a stop waits for the final record. A node must be able to stop while its disk hangs.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct EndRecorder {
    directory: PathBuf,
    /// The last record written. Its sequence number is 0 before the first write.
    written: Mutex<EndRecord>,
}

impl EndRecorder {
    pub(crate) fn new(directory: PathBuf, membership: Option<&Membership>) -> Arc<Self> {
        let membership = membership.map(membership_codec::encode).unwrap_or_default();
        Arc::new(Self { directory, written: Mutex::new(EndRecord { membership, ..EndRecord::default() }) })
    }

    /// Rewrites the file if it differs from the last record. Blocks.
    pub(crate) fn scrub(&self) -> Result<(), LogError> {
        let written = self.written.lock();
        if written.end.sequence > 0 && EndRecord::read(&self.directory).ok().flatten().as_ref() != Some(&*written) {
            written.write(&self.directory)?;
            repairs::record(Component::Metadata, "rewrote the damaged record of the log's end");
        }
        Ok(())
    }

    fn update(&self, log: &SegmentLog, membership: Option<Vec<u8>>, stopped_boot: Option<u64>) -> Result<(), LogError> {
        let mut written = self.written.lock();
        let membership = membership.unwrap_or_else(|| written.membership.clone());
        let record = EndRecord { end: log.end(), stopped_boot, membership };
        if record != *written && written.stopped_boot.is_none() {
            record.write(&self.directory)?;
            *written = record;
        }
        Ok(())
    }
}

/// Records the end of the log until Raft stops.
pub(crate) async fn run(ticker: Ticker<LocalStore>) {
    let Some(mut server) = ticker.owner().map(|store| store.view.server.clone()) else { return };
    let mut was_failing = false;
    while let Some(store) = ticker.owner() {
        let recorded = RaftPosition::of(&server);
        let failure = store.record_log_end().await.err();
        drop(store);
        if let Some(error) = failure.as_ref().filter(|_| !was_failing) {
            tracing::warn!(%error, "cannot record the end of the log; will retry");
        }
        was_failing = failure.is_some();
        if tokio::time::timeout(RECORD_INTERVAL, recorded.changed(&mut server)).await == Ok(None) {
            return;
        }
    }
}

impl LocalStore {
    pub(crate) async fn record_log_end(&self) -> io::Result<()> {
        self.write_end_record(false).await
    }

    /// Records that the log will not grow before the next boot. Raft must have stopped.
    pub(crate) async fn record_final_log_end(&self) {
        if !matches!(tokio::time::timeout(STOP_TIMEOUT, self.write_end_record(true)).await, Ok(Ok(()))) {
            tracing::warn!("cannot record the end of the log");
        }
    }

    async fn write_end_record(&self, is_final: bool) -> io::Result<()> {
        // A node that is being refilled passes through old memberships.
        let membership = (!self.refill.is_pending())
            .then(|| membership_codec::encode(self.view.server.borrow_watched().membership_config.membership()));
        let Some(log) = self.segments.clone() else { return Ok(()) };
        let recorder = self.end_recorder.clone();
        let dir = self.dir.clone();
        let written = tasks::blocking(move || {
            let boot = if is_final { dir.lock().boots().map(|boots| boots.last().counter) } else { None };
            recorder.update(&log, membership, boot)
        });
        Ok(written.await.map_err(io::Error::other)??)
    }
}
