//! The scrub: slowly rereads the trail's files, to find damage while memory and peers can still repair it.
//!
//! A damaged archive file is replaced by one with its readable blocks, and a damaged log is archived. Peers then
//! [fill the holes](super::repair).

use std::io;
use std::time::{Duration, Instant};

use storage::log::LogStore;
use storage::repairs::{self, Component};

use crate::store::files::Store;
use crate::trail::shared::{TrailCore, error_line};
use crate::unavailable::Unavailable;

/// Minimum interval between the starts of two passes.
const PASS_INTERVAL: Duration = Duration::from_secs(30);
/// Average read rate. A full archive of the default size takes about 18 hours.
const BYTES_PER_SECOND: u64 = 256 << 10;

/// The position and schedule of the scrub.
pub(super) struct Scrub {
    /// The archive files that remain in this pass.
    files: Vec<u32>,
    next_step: Instant,
    next_pass: Instant,
}

impl Scrub {
    pub(super) fn new(now: Instant) -> Self {
        Self { files: Vec::new(), next_step: now, next_pass: now + PASS_INTERVAL }
    }

    /// Checks the log or one archive file, if the read rate allows it.
    pub(super) fn step(&mut self, trail: &TrailCore, store: &Store, now: Instant) -> io::Result<()> {
        if now < self.next_step || self.files.is_empty() && now < self.next_pass {
            return Ok(());
        }
        let sizes = store.archive.sizes();
        let Some(file) = self.files.pop() else {
            self.files = sizes.into_keys().collect();
            self.next_pass = now + PASS_INTERVAL;
            self.next_step = now + Duration::from_secs(store.log.state().bytes / BYTES_PER_SECOND);
            return trail.scrub_log(store);
        };
        self.next_step = now + Duration::from_secs(sizes.get(&file).unwrap_or(&0) / BYTES_PER_SECOND);
        trail.scrub_archive(store, file)
    }
}

impl TrailCore {
    /// Checks the key file, the dictionaries and the log.
    pub(super) fn scrub_log(&self, store: &Store) -> io::Result<()> {
        if store.terms.restore_file()? {
            repairs::record(Component::Audit, "rewrote the damaged key file of the audit trail");
        }
        store.restore_dictionaries()?;
        let Err(damage) = store.log.verify() else { return Ok(()) };
        if !self.replace_segments(store)? {
            // The next pass tries again.
            return Ok(());
        }
        if store.log.verify().is_ok() {
            repairs::record(Component::Audit, format_args!("archived the damaged audit log: {}", error_line(&damage)));
        } else {
            self.committer.suspend(Unavailable("its audit trail is being repaired".to_owned()));
        }
        Ok(())
    }

    pub(super) fn scrub_archive(&self, store: &Store, file: u32) -> io::Result<()> {
        let barrier = &store.terms.barrier;
        if store.archive.is_intact(barrier, file)? {
            return Ok(());
        }
        let mut lost = 0;
        let readable = (0..).zip(store.archive.blocks(file)).filter_map(|(block, facts)| {
            let run = store.archive.read(barrier, file, block).ok().flatten();
            lost += if run.is_some() { 0 } else { facts.count };
            run
        });
        store.archive_runs(&self.catalog, readable)?;
        store.archive.quarantine(file, &self.catalog, &store.quarantine_dir()?)?;
        let repair = format_args!("rewrote audit archive file {file}, in which {lost} records were unreadable");
        repairs::record(Component::Audit, repair);
        if lost > 0 {
            self.record_gap(lost);
        }
        Ok(())
    }
}
