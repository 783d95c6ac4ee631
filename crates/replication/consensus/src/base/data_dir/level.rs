//! Tracks the level (cluster version) on this node: the levels that the binary supports, and the highest level of any
//! data in the node's files. See [`state::Level`].
//!
//! A level is written to the `node` file before the first entry at that level counts as applied, so any other binary
//! sees the level before it opens the data.

use std::io;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use proto::raft::v1 as pb;
use state::{Level, Levels, UnknownLevel};
use storage::log::SegmentLog;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::base::data_dir::node_file::DataDir;

pub(crate) struct DataLevel {
    known: Levels,
    dir: Arc<Mutex<DataDir>>,
    /// The log, whose format follows the level.
    log: Weak<SegmentLog>,
    /// A copy of [`DataDir::level`] that can be read without waiting for disk I/O.
    in_files: AtomicU32,
    /// When the process started or the level was last lowered, whichever is later.
    steady_since: Mutex<Instant>,
    /// Set when the node encounters a level that this binary does not support.
    refused: watch::Sender<Option<UnknownLevel>>,
}

impl DataLevel {
    pub(crate) fn new(known: Levels, dir: Arc<Mutex<DataDir>>, log: Weak<SegmentLog>) -> Self {
        let in_files = AtomicU32::new(dir.lock().level().0);
        let steady_since = Mutex::new(Instant::now());
        Self { known, dir, log, in_files, steady_since, refused: watch::Sender::new(None) }
    }

    pub(crate) const fn known(&self) -> Levels {
        self.known
    }

    /// Durably records the state's new level.
    ///
    /// # Errors
    /// Fails if this binary does not support the level or it cannot be written. The node then exits.
    pub(crate) fn record(&self, level: Level) -> io::Result<()> {
        self.known.check_supported(level).map_err(|unknown| io::Error::other(self.fail_unsupported(unknown)))?;
        let mut dir = self.dir.lock();
        let before = dir.level();
        dir.record_level(level).map_err(io::Error::other)?;
        self.in_files.store(dir.level().0, Ordering::Relaxed);
        if let Some(log) = self.log.upgrade() {
            log.set_reuse(level >= Level(8));
        }
        if level < before {
            *self.steady_since.lock() = Instant::now();
        }
        Ok(())
    }

    /// Records that the files no longer contain data written above `level`.
    pub(crate) fn mark_clean_above(&self, level: Level) -> io::Result<()> {
        let mut dir = self.dir.lock();
        dir.mark_clean_above(level).map_err(io::Error::other)?;
        self.in_files.store(dir.level().0, Ordering::Relaxed);
        Ok(())
    }

    /// Makes the node exit because of an unsupported level.
    pub(crate) fn fail_unsupported(&self, unknown: UnknownLevel) -> UnknownLevel {
        self.refused.send_replace(Some(unknown));
        unknown
    }

    /// Returns the unsupported level that is stopping the node, if any.
    pub(crate) fn unsupported(&self) -> Option<UnknownLevel> {
        *self.refused.borrow()
    }

    /// Resolves when the node must exit because of an unsupported level.
    pub(crate) async fn wait_unsupported(&self) -> UnknownLevel {
        let mut rejected = self.refused.subscribe();
        loop {
            if let Some(unknown) = *rejected.borrow_and_update() {
                return unknown;
            }
            if rejected.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    pub(crate) fn report(&self, state: Level) -> LevelReport {
        let in_files = Level(self.in_files.load(Ordering::Relaxed));
        LevelReport { known: self.known, state, in_files, steady: self.steady_since.lock().elapsed() }
    }
}

/// The levels of a node's binary and data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LevelReport {
    /// The levels that the binary supports.
    pub known: Levels,
    /// The level of the node's state.
    pub state: Level,
    /// The highest level of any data in the node's files. A binary must support this level to start on the node.
    pub in_files: Level,
    /// Time since the process started or the level was last lowered.
    pub steady: Duration,
}

impl LevelReport {
    pub(crate) fn write(self, to: &mut pb::LocalStatusResponse) {
        let Self { known, state, in_files, steady } = self;
        to.newest_level = known.newest.0;
        to.level = state.0;
        to.level_in_files = in_files.0;
        to.steady_ms = u64::try_from(steady.as_millis()).unwrap_or(u64::MAX);
    }

    /// Decodes a report. Releases that predate levels leave the fields unset, which means the first level.
    pub(crate) fn read(from: &pb::LocalStatusResponse) -> Self {
        let level = |number: u32| Level(number.max(Level::FIRST.0));
        Self {
            known: Levels { newest: level(from.newest_level) },
            state: level(from.level),
            in_files: level(from.level_in_files),
            steady: Duration::from_millis(from.steady_ms),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_round_trips_and_defaults_to_first_level() {
        let report = LevelReport {
            known: Levels { newest: Level(4) },
            state: Level(3),
            in_files: Level(4),
            steady: Duration::from_secs(90),
        };
        let mut message = pb::LocalStatusResponse::default();
        report.write(&mut message);
        assert_eq!(LevelReport::read(&message), report);
        let silent = LevelReport::read(&pb::LocalStatusResponse::default());
        assert_eq!(
            (silent.known, silent.state, silent.steady),
            (Levels { newest: Level::FIRST }, Level::FIRST, Duration::ZERO)
        );
    }
}
