//! Decides when the log is [summarized](crate::store::summary), and checks the entries that a start skipped because of
//! a summary.

use std::io;

use crate::store::files::{OpenError, Store};
use crate::store::summary;
use crate::trail::shared::{TrailCore, error_line};
use crate::unavailable::Unavailable;

/// Number of new records after which the summary is rewritten. A start replays up to about this many.
const SUMMARY_INTERVAL_RECORDS: u64 = 20_000;

impl TrailCore {
    pub(super) fn summarize_if_due(&self, store: &Store) -> io::Result<()> {
        if store.unsummarized_records(&self.catalog) >= SUMMARY_INTERVAL_RECORDS {
            self.summarize(store)?;
        }
        Ok(())
    }

    /// Writes a summary, unless interrupted requests still lack their records. Returns whether it was written.
    pub(super) fn summarize(&self, store: &Store) -> io::Result<bool> {
        // The order matters. Once the index is fixed, each earlier intent is either unfinished, or its final record has
        // been added and the flush makes that record durable.
        let Some(replay_from) = self.committer.oldest_open_intent(store.first()) else { return Ok(false) };
        if self.needs_intents() {
            return Ok(false);
        }
        self.flush_blocking()?;
        let _writing = self.summary_file.lock();
        store.write_summary(&self.catalog, replay_from)
    }

    fn remove_summary(&self) -> io::Result<()> {
        let _not_writing = self.summary_file.lock();
        summary::remove(&self.dir)
    }

    /// Checks some of the entries that were skipped at startup. If one is damaged, deletes the summary and suspends the
    /// trail. Reopening it then reads the whole log, and recovers from the damage like any other start.
    pub(super) fn check_skipped_entries(&self) {
        let Some(store) = self.store().filter(|_| self.committer.unavailable().is_none()) else { return };
        let Err(error) = store.check_skipped(&self.catalog) else { return };
        let needs_reopening = error.damage_scope().is_some() || matches!(error, OpenError::SummaryMismatch(_));
        if !needs_reopening {
            return tracing::warn!(error = error_line(&error), "cannot check the audit log; retrying");
        }
        tracing::error!(error = error_line(&error), "the audit log failed its check; reopening it");
        if let Err(error) = self.remove_summary() {
            return tracing::error!(%error, "cannot delete the summary of the audit log");
        }
        // If the flush fails, its records are counted in the gap record.
        let _flushed = self.flush_blocking();
        self.committer.suspend(Unavailable("its audit trail is being repaired".to_owned()));
    }

    /// Waits until all previously added records are durable. Must not be called from an asynchronous task.
    pub(super) fn flush_blocking(&self) -> io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        runtime.block_on(self.committer.flush().durable()).map_err(io::Error::other)
    }
}
