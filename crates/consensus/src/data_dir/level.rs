//! The level on this node: the levels that its program knows, and the highest one in its files. See [`state::Level`].
//!
//! The file `node` names the level of the data before the first entry of it counts as applied. So another program finds
//! it there before it opens anything (`data_dir`).

use std::io;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use proto::raft::v1 as pb;
use state::{Command, Level, Levels, UnknownLevel};
use tokio::sync::watch;

use crate::data_dir::node_file::DataDir;
use crate::data_dir::rollback_detection::lock;
use crate::replica::{Inner, Replica};
use crate::write::propose::Receipt;

/// The level of this node's data.
pub(crate) struct DataLevel {
    known: Levels,
    dir: Arc<Mutex<DataDir>>,
    /// [`DataDir::level`], for those who must not wait for a disk.
    in_files: AtomicU32,
    /// The start of the program, or the last fall of the level since.
    steady_since: Mutex<Instant>,
    /// The level that this program does not know and was given all the same.
    refused: watch::Sender<Option<UnknownLevel>>,
}

impl DataLevel {
    pub(crate) fn new(known: Levels, dir: Arc<Mutex<DataDir>>) -> Self {
        let in_files = AtomicU32::new(lock(&dir).level().0);
        let steady_since = Mutex::new(Instant::now());
        Self { known, dir, in_files, steady_since, refused: watch::Sender::new(None) }
    }

    pub(crate) const fn known(&self) -> Levels {
        self.known
    }

    /// Takes notice of the level that the state has from now on; durable on return.
    ///
    /// # Errors
    /// When the program does not know it, or it cannot be written down. The node ends then.
    pub(crate) fn note(&self, level: Level) -> io::Result<()> {
        self.known.must_have(level).map_err(|unknown| io::Error::other(self.refuse(unknown)))?;
        let mut dir = lock(&self.dir);
        let before = dir.level();
        dir.note_level(level).map_err(io::Error::other)?;
        self.in_files.store(dir.level().0, Ordering::Relaxed);
        if level < before {
            *lock(&self.steady_since) = Instant::now();
        }
        Ok(())
    }

    /// Takes notice that the files hold nothing any more that was written at a higher level than that.
    pub(crate) fn is_free_above(&self, level: Level) -> io::Result<()> {
        let mut dir = lock(&self.dir);
        dir.is_free_above(level).map_err(io::Error::other)?;
        self.in_files.store(dir.level().0, Ordering::Relaxed);
        Ok(())
    }

    /// Has the node end because of a level that it cannot read.
    pub(crate) fn refuse(&self, unknown: UnknownLevel) -> UnknownLevel {
        self.refused.send_replace(Some(unknown));
        unknown
    }

    /// The level that the node ends for.
    pub(crate) fn refused(&self) -> Option<UnknownLevel> {
        *self.refused.borrow()
    }

    /// Resolves when the node has to end for its level.
    pub(crate) async fn is_refused(&self) -> UnknownLevel {
        let mut refused = self.refused.subscribe();
        loop {
            if let Some(unknown) = *refused.borrow_and_update() {
                return unknown;
            }
            if refused.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    fn report(&self, state: Level) -> LevelReport {
        let in_files = Level(self.in_files.load(Ordering::Relaxed));
        LevelReport { known: self.known, state, in_files, steady: lock(&self.steady_since).elapsed() }
    }
}

/// A node's report on levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LevelReport {
    /// Levels that its program knows.
    pub known: Levels,
    /// The level of its state.
    pub state: Level,
    /// The highest level of anything in its files. A program that does not know it cannot start there.
    pub in_files: Level,
    /// Time since its program was started, or since the level has last fallen.
    pub steady: Duration,
}

impl LevelReport {
    pub(crate) fn write(self, to: &mut pb::LocalStatusResponse) {
        let Self { known, state, in_files, steady } = self;
        (to.oldest_level, to.newest_level) = (known.oldest.0, known.newest.0);
        (to.level, to.level_in_files) = (state.0, in_files.0);
        to.steady_ms = u64::try_from(steady.as_millis()).unwrap_or(u64::MAX);
    }

    /// Reads a report. A node of a release before levels says nothing, and knows the first one.
    pub(crate) fn read(from: &pb::LocalStatusResponse) -> Self {
        let level = |number: u32| Level(number.max(Level::FIRST.0));
        Self {
            known: Levels { oldest: level(from.oldest_level), newest: level(from.newest_level) },
            state: level(from.level),
            in_files: level(from.level_in_files),
            steady: Duration::from_millis(from.steady_ms),
        }
    }
}

impl Replica {
    /// The levels that this program knows.
    pub fn known_levels(&self) -> Levels {
        self.inner.level.known()
    }
}

impl Inner {
    pub(crate) fn level_report(&self) -> LevelReport {
        self.level.report(self.publisher.current().state.level())
    }

    /// The refusal of a command that needs a higher level than the cluster has; `None` if it may be proposed. Without a
    /// quorum the level is not known, and the command cannot be appended either.
    pub(crate) async fn refusal_by_level(&self, command: &Command, deadline: Instant) -> Option<Receipt> {
        // The level may have risen without this node having applied it yet.
        let current = self.read_barrier(deadline).await.ok()?;
        let refusal = current.state.must_allow(command).err()?;
        Some(Receipt { index: current.applied_index, outcome: Err(refusal) })
    }

    /// Returns whether the state of this node allows a command.
    pub(crate) fn allows(&self, command: &Command) -> bool {
        command.level() == Level::FIRST || self.publisher.current().state.must_allow(command).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_survives_the_wire_and_silence_means_the_first_level() {
        let report = LevelReport {
            known: Levels { oldest: Level(2), newest: Level(4) },
            state: Level(3),
            in_files: Level(4),
            steady: Duration::from_secs(90),
        };
        let mut message = pb::LocalStatusResponse::default();
        report.write(&mut message);
        assert_eq!(LevelReport::read(&message), report);
        let silent = LevelReport::read(&pb::LocalStatusResponse::default());
        assert_eq!((silent.known, silent.state, silent.steady), (Levels::UNNAMED, Level::FIRST, Duration::ZERO));
    }
}
