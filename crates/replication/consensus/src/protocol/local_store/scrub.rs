//! The scrub: reads the log, the checkpoint and the `node` file in the background, and repairs them from memory.
//!
//! # Correctness
//! A repair only writes what the running node already holds, by the same crash-safe steps as usual. A damaged log is
//! [compacted](super::compaction): the vote moves to a new segment, and the old segments are deleted once a checkpoint
//! covers their entries. If Raft needs a damaged entry before then, the node exits and is
//! [repaired at its next start](crate::base::repair).

use std::io;
use std::time::Duration;

use storage::repairs::{self, Component};
use tasks::Ticker;
use tokio::time::Instant;

use crate::protocol::local_store::LocalStore;

/// The delay before the first pass, and after a pass that failed.
const SHORT_PAUSE: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_secs(50);
/// A pause lasts at least this many times as long as the pass before it, which limits the load of a large directory.
const PAUSE_FACTOR: u32 = 30;
const MAX_PAUSE: Duration = Duration::from_hours(1);
/// A pass waits until the last checkpoint is this old, so that it does not compete with a burst of checkpoints.
const QUIET_PERIOD: Duration = Duration::from_secs(3);

/// Scrubs until Raft stops.
pub(crate) async fn run(ticker: Ticker<LocalStore>) {
    let mut pause = SHORT_PAUSE;
    let mut postponed = Duration::ZERO;
    let mut was_failing = false;
    while let Some(store) = ticker.after(pause).await {
        if postponed < PAUSE && !store.checkpoints.is_idle_for(QUIET_PERIOD) {
            pause = QUIET_PERIOD;
            postponed += QUIET_PERIOD;
            continue;
        }
        let began = Instant::now();
        let failure = tokio::select! {
            scrubbed = Box::pin(store.scrub()) => scrubbed.err(),
            () = store.view.stopped() => return,
        };
        if let Some(error) = &failure {
            tracing::warn!(%error, "cannot check or repair the data directory; will retry");
        }
        let is_first_failure = !std::mem::replace(&mut was_failing, failure.is_some()) && was_failing;
        pause = if is_first_failure { SHORT_PAUSE } else { (began.elapsed() * PAUSE_FACTOR).clamp(PAUSE, MAX_PAUSE) };
        postponed = Duration::ZERO;
    }
}

impl LocalStore {
    /// Runs one pass. A failure in one part does not skip the others.
    pub(crate) async fn scrub(&self) -> io::Result<()> {
        let checkpoint = self.checkpoints.scrub().await;
        let dir = self.dir.clone();
        let recorder = self.end_recorder.clone();
        let small_files = tasks::blocking(move || {
            dir.lock().scrub().map_err(io::Error::other)?;
            recorder.scrub().map_err(io::Error::from)
        });
        let small_files = small_files.await.map_err(io::Error::other)?;
        self.scrub_log().await.and(checkpoint).and(small_files)
    }

    async fn scrub_log(&self) -> io::Result<()> {
        let Some(log) = self.segments.clone() else { return Ok(()) };
        let Err(damage) = tasks::blocking(move || log.verify()).await.map_err(io::Error::other)? else { return Ok(()) };
        tracing::warn!(error = &damage as &dyn std::error::Error, "the log is damaged; replacing it with a checkpoint");
        Box::pin(self.compact()).await.map_err(io::Error::other)?;
        repairs::record(
            Component::Log,
            format!("replaced the log with a checkpoint of the state in memory ({damage})"),
        );
        Ok(())
    }
}
