//! Recovery of a damaged audit log by copying every readable entry into a new log.
//!
//! Entries keep their indexes, because the archive records the log index at which it ends. Lost entries are replaced
//! with blanks. If records were lost, the new log ends with a record that reports the gap.
//!
//! The new log is built next to the damaged one and replaces it once complete.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use key_service::Barrier;
use storage::log::{LogEntry, LogId, LogOptions, LogStore, SegmentLog, salvage};
use types::NodeId;

use crate::record::Record;
use crate::store::archive::Archive;
use crate::store::catalog::{Catalog, Index, Slot};
use crate::store::dictionaries::Dictionaries;
use crate::store::entry::{self, Content};
use crate::store::files::{ARCHIVE, LOG, OpenError, create_quarantine_dir, preserve_dictionaries, sync};
use crate::store::intents::PendingIntents;
use crate::store::keys::TrailKeys;
use crate::store::run::{Head, Run, to_frame};
use crate::store::summary;

/// Directory that holds the new log until it is complete.
const RESCUED: &str = "rescued";
/// Maximum gap between two entry indexes. A larger gap indicates a corrupt index.
const MAX_INDEX_GAP: Index = 1 << 20;

/// Replaces the log in `dir` with a new log that contains its readable entries. The log must not be open. `end` is
/// called with the number of missing records, and may return a gap record and the head that it follows. Returns
/// the directory where the damaged log is quarantined.
pub(crate) fn rescue(
    dir: &Path,
    node: NodeId,
    cluster: Arc<Barrier>,
    segment_bytes: u64,
    catalog: &Catalog,
    end: impl FnOnce(u64) -> Option<(Head, Record)>,
) -> Result<PathBuf, OpenError> {
    let damaged = dir.join(LOG);
    let rescued = dir.join(RESCUED);
    remove(&rescued).map_err(failed(&rescued))?;
    // The summary lists entries that the new log will not have.
    summary::remove(dir).map_err(failed(dir))?;
    let cluster_id = cluster.cluster();
    let terms = TrailKeys::open(dir, node, cluster)?;
    let archive = Archive::open(&dir.join(ARCHIVE), &terms.barrier).map_err(failed(dir))?;
    let dictionaries = Dictionaries::open(dir, &terms.barrier).map_err(failed(dir))?;
    catalog.clear();
    let next = archive.load_catalog(catalog);
    let copied = || -> Result<(), OpenError> {
        let options = LogOptions { segment_bytes, ..LogOptions::default() };
        let log = SegmentLog::open_with(&rescued, cluster_id, node, options)?;
        if let Some(index) = next.checked_sub(1) {
            log.purge(LogId { term: 0, leader: node, index }).map_err(OpenError::Read)?;
        }
        let mut new = NewLog {
            log,
            barrier: &terms.barrier,
            dictionaries: &dictionaries,
            catalog,
            node,
            next,
            missing: 0,
            has_lost_entries: false,
        };
        salvage(&damaged, cluster_id, node, &mut |entry| new.copy_entry(entry))?;
        new.finish(end).map_err(OpenError::Read)
    };
    if let Err(error) = copied() {
        // Free the disk space used by the partial log.
        let _gone = remove(&rescued);
        return Err(error);
    }
    let aside = create_quarantine_dir(dir)?;
    preserve_dictionaries(dir, &aside).map_err(failed(dir))?;
    fs::rename(&damaged, aside.join(LOG)).map_err(failed(&damaged))?;
    install_rescued_log(dir).map_err(failed(dir))?;
    Ok(aside)
}

/// Renames a recovered log into place, including after a crash. The recovered log is known to be complete once the
/// damaged log is gone.
pub(crate) fn install_rescued_log(dir: &Path) -> io::Result<()> {
    let log = dir.join(LOG);
    let rescued = dir.join(RESCUED);
    if log.exists() || !rescued.exists() {
        return Ok(());
    }
    fs::rename(rescued, log)?;
    File::open(dir)?.sync_all()
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> OpenError + use<> {
    let path = path.to_owned();
    move |error| OpenError::Io(path, error)
}

fn remove(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// The new log under construction.
struct NewLog<'a> {
    log: SegmentLog,
    barrier: &'a Barrier,
    dictionaries: &'a Dictionaries,
    /// The runs recovered so far.
    catalog: &'a Catalog,
    node: NodeId,
    next: Index,
    /// Number of records found missing so far.
    missing: u64,
    has_lost_entries: bool,
}

impl NewLog<'_> {
    /// Copies an entry, unless it is already archived or is damaged.
    fn copy_entry(&mut self, entry: LogEntry) {
        let index = entry.id.index;
        self.has_lost_entries |= index > self.next;
        if !(self.next..self.next.saturating_add(MAX_INDEX_GAP)).contains(&index) || !self.validate_entry(&entry) {
            return;
        }
        while self.next < index {
            self.push(entry::blank(self.node, self.next));
        }
        self.push(entry);
    }

    fn validate_entry(&mut self, entry: &LogEntry) -> bool {
        let Ok(Content { intents, run }) = entry::open(self.barrier, self.dictionaries, entry) else { return false };
        if PendingIntents::default().read_frames(&intents).is_err() {
            return false;
        }
        let Some(run) = run else { return true };
        let before = run.before();
        if let Some(known) = self.catalog.head(run.facts.node).filter(|_| !before.begins_chain()) {
            self.missing += before.sequence.saturating_sub(known.sequence);
        } else if !before.begins_chain() && self.has_lost_entries {
            // The chain's oldest records were lost, and their number is unknown.
            self.missing += 1;
        }
        self.catalog.add(Slot::Entry(entry.id.index), run.facts, run.after());
        true
    }

    fn push(&mut self, entry: LogEntry) {
        self.next = entry.id.index + 1;
        // Errors surface at the final sync, because every write after a failure also fails.
        self.log.append(vec![entry], Box::new(|_| {}));
    }

    fn finish(mut self, end: impl FnOnce(u64) -> Option<(Head, Record)>) -> io::Result<()> {
        if let Some((head, gap)) = end(self.missing) {
            for (run, _) in Run::from_frames(self.node, head, &to_frame(&gap)) {
                self.push(run.entry(self.barrier, self.next));
            }
        }
        sync(&self.log)
    }
}
