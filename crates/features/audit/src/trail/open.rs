//! Opens the trail's files and recovers from failures.
//!
//! While the trail is unavailable, the node rejects requests whose records must be durable. It tries to reopen the
//! trail every second, and recovers automatically once the disk has space or works again, or once the cluster has
//! supplied a missing barrier term.
//!
//! Damaged files are quarantined, not deleted, and a log loses only its damaged entries. No sequence number may
//! identify two records, so the chain continues at the head in the [head file](crate::store::head_file). If that is lost
//! too, a new chain starts with higher numbers than any used before.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::RwLock;
use storage::repairs::{self, Component};
use storage::space::Space;

use crate::store::files::{DamageScope, OpenError, Store, quarantine_all};
use crate::store::replay::ReplayMode;
use crate::store::run::Head;
use crate::store::salvage::rescue;
use crate::trail::shared::{TrailCore, error_line};
use crate::unavailable::Unavailable;
use crate::write::group_commit::unavailable_reason;

/// The open files, if there are any.
#[derive(Debug, Default)]
pub(super) struct Opening {
    store: RwLock<Option<Arc<Store>>>,
    /// True once the log has failed or could not be opened. Reopening then requires enough free space.
    needs_space: AtomicBool,
}

impl TrailCore {
    pub(super) fn store(&self) -> Option<Arc<Store>> {
        self.opening.store.read().clone()
    }

    pub(super) fn require_store(&self) -> Result<Arc<Store>, Unavailable> {
        let reason =
            || self.committer.unavailable().unwrap_or_else(|| Unavailable("the node is shutting down".to_owned()));
        self.store().ok_or_else(reason)
    }

    /// Releases the files and their directory lock.
    pub(super) fn close_store(&self) {
        self.opening.store.write().take();
    }

    /// Opens the files, recovering from damage if necessary. On failure, stores the reason.
    pub(super) fn try_open(&self) {
        let mut is_new = false;
        let result = self.open_store().or_else(|error| {
            let aside = match error.damage_scope() {
                None => return Err(error),
                Some(DamageScope::Log) => self.rescue()?,
                Some(DamageScope::All) => {
                    is_new = true;
                    quarantine_all(&self.dir)?
                }
            };
            let error = error_line(&error);
            let aside = aside.display();
            repairs::record(Component::Audit, format_args!("moved damaged audit files to {aside}: {error}"));
            self.open_store()
        });
        match result {
            Ok((refused, has_lost_log)) if refused > 0 || is_new || has_lost_log => self.record_gap(refused),
            Ok(_) => {}
            Err(error) => {
                let line = error_line(&error);
                let term = error.missing_term();
                let reason = match term {
                    Some(term) => Unavailable(format!(
                        "its audit trail is waiting for barrier term {term}, which is missing from its keyring"
                    )),
                    None => unavailable_reason(&error.into()),
                };
                // If only a barrier term is missing, the files are intact and need no extra space.
                self.opening.needs_space.fetch_or(term.is_none(), Ordering::Relaxed);
                if self.committer.unavailable().as_ref() != Some(&reason) {
                    let advice = if term.is_some() { "check that it can reach its peers" } else { "check its disk" };
                    tracing::error!(
                        error = line,
                        dir = %self.dir.display(),
                        "cannot open the audit trail; this node rejects requests until a retry succeeds: {advice}"
                    );
                }
                self.committer.set_unavailable_reason(reason);
            }
        }
    }

    /// Rebuilds a damaged log from its readable entries. Returns the directory where the damaged log is quarantined.
    fn rescue(&self) -> Result<PathBuf, OpenError> {
        // A head file that is behind the readable records cannot tell how many unreadable ones follow them.
        let end = |missing| match self.recorded_head().filter(|(head, _)| Some(*head) == self.head_file.head()) {
            Some((head, lost)) => (missing + lost > 0).then(|| (head, self.gap(missing + lost))),
            None => Some((self.new_chain(), self.gap(missing))),
        };
        let cluster = Arc::clone(&self.cluster);
        rescue(&self.dir, self.node, cluster, self.options.segment_bytes, &self.catalog, end)
    }

    /// Opens the files. Returns the number of records that were lost, or rejected while the trail was unavailable, and
    /// whether the log was lost.
    fn open_store(&self) -> Result<(u64, bool), OpenError> {
        let has_failed = self.store().is_some();
        let needs_space = self.opening.needs_space.fetch_or(has_failed, Ordering::Relaxed) || has_failed;
        // A normal start continues in the existing segment and needs no free space. Otherwise the files stay open until
        // there is enough, so that retention can free it.
        if needs_space {
            ensure_free_space(&self.dir, self.bytes_to_reopen())?;
        }
        // A failed log holds the directory lock.
        self.close_store();
        let segment_bytes = self.options.segment_bytes;
        let cluster = Arc::clone(&self.cluster);
        let (mut store, next) =
            Store::open(&self.dir, self.node, cluster, segment_bytes, &self.catalog, ReplayMode::AfterSummary)?;
        tracing::debug!(replayed_entries = store.replayed_entries, "opened the audit trail");
        let _repeated_by_the_scrub = store.restore_dictionaries();
        let unfinished = std::mem::take(&mut store.unfinished);
        let has_lost_log = store.has_lost_log;
        // If the log was lost, the sequence numbers after the archive may have been used for records that peers still
        // have.
        let stored = || self.catalog.head(self.node).filter(|_| !has_lost_log).unwrap_or_else(|| self.new_chain());
        let (head, lost) = self.recorded_head().unwrap_or_else(|| (stored(), 0));
        if !head.begins_chain() {
            self.head_file.set(head);
        }
        let rejected = self.committer.resume(&store, head, next, unfinished);
        *self.opening.store.write() = Some(Arc::new(store));
        Ok((rejected + lost, has_lost_log))
    }

    /// Returns the head at which this node's chain continues, and the least number of records that are lost from its end.
    /// Returns `None` if the head file is unusable.
    fn recorded_head(&self) -> Option<(Head, u64)> {
        let recorded = self.head_file.head()?;
        Some(match self.catalog.head(self.node) {
            Some(stored) if stored.sequence >= recorded.sequence => (stored, 0),
            Some(stored) => (recorded, recorded.sequence - stored.sequence),
            // All records of an idle node can expire. If they were lost instead, the anchor shows it.
            None => (recorded, u64::from(!self.expiry()(recorded.earliest_time()))),
        })
    }

    /// Returns the head of a new chain whose sequence numbers exceed all earlier ones.
    fn new_chain(&self) -> Head {
        Head::new_chain((self.options.now)(), self.catalog.head(self.node))
    }
}

/// Fails if the file system of `dir` has fewer than `needed` bytes free.
fn ensure_free_space(dir: &Path, needed: u64) -> Result<(), OpenError> {
    match Space::of(dir) {
        Ok(Space { free, .. }) if free < needed => Err(OpenError::Space { free, needed }),
        // If the space cannot be measured, opening the files shows whether it is enough.
        _ => Ok(()),
    }
}
