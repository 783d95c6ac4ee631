//! Retention: deletes expired records, and evicts records fairly when the trail is full.
//!
//! A full trail reclaims space from the principals that use the most space, starting with their oldest records. The other
//! records in an affected file are moved to retained files. Eviction never rejects a request, and it also
//! applies to records copied from other nodes.
//!
//! An eviction writes the retained files, then the eviction list, and only then deletes the source file. A crash in
//! between leaves duplicate records, which searches report only once. If the disk has no room for those writes, the
//! source file is deleted first. A crash then leaves a gap that is reported as damage, and that peers may fill.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use key_service::Barrier;
use parking_lot::{Mutex, RwLock};
use types::{NodeId, Timestamp};

use crate::gaps::declaration::Declaration;
use crate::store::archive::{Archive, ArchiveError};
use crate::store::catalog::{Catalog, Slot};
use crate::store::eviction_log::{Evicted, EvictionList, Evictions, SavedRecord};
use crate::store::files::Store;
use crate::store::retained::{FILE_BYTES, Records, Retained, is_damage};
use crate::store::run::{Run, RunSummary, message, time};
use crate::store::usage::{Owner, Share, Usage, account_of};

/// Time budget for each of expiring, measuring and evicting, before the maintenance thread returns to archiving.
const TIME_BUDGET: Duration = Duration::from_secs(1);
/// Files are measured once less than 1/N of the capacity is free.
const HEADROOM_DIVISOR: u64 = 4;
/// A retained file whose body is smaller than this is merged into the next retained file that is written.
const SMALL_FILE_BYTES: u64 = FILE_BYTES as u64 / 4;

/// The parts of a trail that retention changes. It never touches the log.
#[derive(Clone, Copy)]
pub(crate) struct Files<'a> {
    pub(crate) barrier: &'a Barrier,
    pub(crate) archive: &'a Archive,
    /// An eviction locks this to block searches, which could otherwise miss records that move between files.
    pub(crate) retained: &'a RwLock<Retained>,
    pub(crate) evictions: &'a Evictions,
    pub(crate) catalog: &'a Catalog,
    /// Usage by archive file, which is kept between rounds.
    pub(crate) measured: &'a Mutex<BTreeMap<u32, Usage>>,
}

impl<'a> Files<'a> {
    pub(crate) fn of(store: &'a Store, catalog: &'a Catalog) -> Self {
        let Store { terms, archive, retained, evictions, retention, .. } = store;
        Self { barrier: &terms.barrier, archive, retained, evictions, catalog, measured: retention }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.archive.bytes() + self.retained.read().bytes()
    }
}

/// One round of retention.
pub(crate) struct Round<'a> {
    pub(crate) files: Files<'a>,
    pub(crate) node: NodeId,
    pub(crate) capacity: u64,
    /// True if the node cannot serve until space is freed, so that eviction must wait for nothing.
    pub(crate) is_urgent: bool,
    pub(crate) is_expired: &'a dyn Fn(Timestamp) -> bool,
}

/// The result of a retention round. It is valid even if the round failed partway through.
#[derive(Debug, Default)]
pub(crate) struct Report {
    /// Number of evicted records by owner.
    pub(crate) evicted: BTreeMap<Owner, u64>,
    /// True if eviction is blocked until the node writes another record. On startup, the node finds its chain head in
    /// the newest file that contains its own records, so it would reuse sequence numbers if that file were deleted.
    pub(crate) needs_record: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Retained(u64),
    Archive(u32),
}

impl Round<'_> {
    pub(crate) fn run(&self, report: &mut Report) -> io::Result<()> {
        let Files { barrier, evictions, measured, .. } = self.files;
        let mut retention = Retention { measured: &mut measured.lock() };
        let began = Instant::now();
        while self.delete_expired()? {
            if began.elapsed() >= TIME_BUDGET {
                return evictions.save(barrier);
            }
        }
        retention.evict(self, report)?;
        // This follows the deletions, because an expired file may be followed by a gap that only the eviction list
        // explains. It also saves what a full disk has kept in memory.
        evictions.expire(barrier, self.is_expired)
    }
}

/// The state that is kept between rounds.
struct Retention<'a> {
    /// Usage by archive file.
    measured: &'a mut BTreeMap<u32, Usage>,
}

impl Retention<'_> {
    fn evict(&mut self, round: &Round<'_>, report: &mut Report) -> io::Result<()> {
        if round.files.bytes() <= round.capacity - round.capacity / HEADROOM_DIVISOR {
            return Ok(());
        }
        // An urgent eviction estimates the shares from the oldest files alone.
        if !self.measure(round, Instant::now() + TIME_BUDGET)? && !round.is_urgent {
            return Ok(());
        }
        let began = Instant::now();
        while round.files.bytes() > round.capacity && began.elapsed() < TIME_BUDGET {
            let Some((source, shares)) = self.choose(round) else { break };
            if round.holds_own_head(source) {
                report.needs_record = true;
                break;
            }
            round.evict(source, &shares, report)?;
            if let Source::Archive(file) = source {
                self.measured.remove(&file);
            }
        }
        Ok(())
    }

    /// Measures new archive files until the deadline. Returns true once all files have been measured.
    fn measure(&mut self, round: &Round<'_>, deadline: Instant) -> io::Result<bool> {
        let sizes = round.files.archive.sizes();
        self.measured.retain(|file, _| sizes.contains_key(file));
        let mut is_late = false;
        for (file, bytes) in sizes {
            if self.measured.contains_key(&file) {
                continue;
            }
            if is_late {
                return Ok(false);
            }
            let mut usage = Usage::default();
            round.each_block(file, &mut |_, run| {
                usage.measure(run.into_iter().flat_map(Run::frames).map(|(_, frame)| message(frame)))
            })?;
            self.measured.insert(file, usage.bounded().scaled_to(bytes));
            is_late = Instant::now() >= deadline;
        }
        Ok(true)
    }

    /// Returns the shares that are too large, and the oldest file that contains their records.
    fn choose(&self, round: &Round<'_>) -> Option<(Source, BTreeSet<Share>)> {
        let retained = round.files.retained.read();
        // On a full disk, the node may be unable to write the record that moves its head.
        let is_evictable = |file: u32| !(round.is_urgent && round.holds_own_head(Source::Archive(file)));
        let measured: Vec<_> = self.measured.iter().filter(|(file, _)| is_evictable(**file)).collect();
        let mut total = Usage::default();
        for (_, usage) in &measured {
            total.add(usage);
        }
        if !measured.is_empty() {
            // Unmeasured files count too, or the few principals in the retained files would seem the largest.
            total = total.scaled_to(round.files.archive.bytes());
        }
        for file in retained.files() {
            total.add(&file.usage);
        }
        let shares = total.over_share(round.capacity);
        let archived = measured.into_iter().filter(|(_, usage)| usage.has_any(&shares)).map(|(file, _)| {
            let earliest = round.files.archive.blocks(*file).iter().map(|facts| facts.earliest).min();
            (earliest.unwrap_or_default(), Source::Archive(*file))
        });
        let candidates = retained.files().filter(|file| file.usage.has_any(&shares));
        let candidates = candidates.map(|file| (file.earliest, Source::Retained(file.number))).chain(archived);
        let (_, source) = candidates.min()?;
        Some((source, shares))
    }
}

/// A callback that receives the blocks of an archive file. For a damaged block, the run is `None`.
type EachBlock<'a> = &'a mut dyn FnMut(&RunSummary, Option<&Run>) -> io::Result<()>;

impl Round<'_> {
    /// Deletes at most one expired file of each kind. Returns false if there is none.
    fn delete_expired(&self) -> io::Result<bool> {
        let Files { barrier, archive, retained, evictions, catalog, .. } = self.files;
        let expired = retained.read().files().find(|file| (self.is_expired)(file.latest)).map(|file| file.number);
        let archived = archive.oldest().filter(|(_, latest)| (self.is_expired)(*latest));
        if let Some(number) = expired {
            retained.write().delete(number)?;
        }
        if let Some((file, latest)) = archived {
            if evictions.set_expired_before(barrier, latest.next()).is_err() {
                // A full disk must not prevent the deletion.
                evictions.remember_expiry(latest.next());
            }
            archive.delete(file, catalog)?;
        }
        Ok(expired.is_some() || archived.is_some())
    }

    fn holds_own_head(&self, source: Source) -> bool {
        let head = self.files.catalog.head(self.node);
        let slot = head.and_then(|head| self.files.catalog.after(self.node, head.sequence.saturating_sub(1)));
        matches!(slot, Some((Slot::Block { file, .. }, _)) if source == Source::Archive(file))
    }

    fn each_block(&self, file: u32, to: EachBlock<'_>) -> io::Result<()> {
        for (block, facts) in (0..).zip(self.files.archive.blocks(file)) {
            match self.files.archive.read(self.files.barrier, file, block) {
                Ok(run) => to(&facts, run.as_ref())?,
                Err(ArchiveError::Io(_, error)) if !is_damage(&error) => return Err(error),
                Err(_) => to(&facts, None)?,
            }
        }
        Ok(())
    }

    /// Deletes the records of `shares` from a file, and retains the other records.
    fn evict(&self, source: Source, shares: &BTreeSet<Share>, report: &mut Report) -> io::Result<()> {
        let mut retained = self.files.retained.write();
        let mut eviction = Eviction {
            round: self,
            retained: &mut retained,
            shares,
            survivors: Vec::new(),
            list: EvictionList::default(),
            counts: BTreeMap::new(),
        };
        let merged = eviction.classify_file(source)?;
        let is_saved = match eviction.save() {
            Err(error) if is_out_of_space(&error) => false,
            saved => saved.map(|()| true)?,
        };
        match source {
            Source::Archive(file) => self.files.archive.delete(file, self.files.catalog)?,
            Source::Retained(number) => eviction.retained.delete(number)?,
        }
        for (owner, count) in &eviction.counts {
            *report.evicted.entry(*owner).or_default() += count;
        }
        if !is_saved && let Err(error) = eviction.save() {
            // Another program has taken the freed space.
            eviction.abandon_survivors();
            return Err(error);
        }
        merged.map_or(Ok(()), |number| retained.delete(number))
    }
}

fn is_out_of_space(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// What must be saved when a file is evicted.
struct Eviction<'a> {
    round: &'a Round<'a>,
    retained: &'a mut Retained,
    shares: &'a BTreeSet<Share>,
    /// The bodies of the new retained files.
    survivors: Vec<Records>,
    list: EvictionList,
    counts: BTreeMap<Owner, u64>,
}

impl Eviction<'_> {
    /// Divides a file's records into evicted and surviving ones. Returns the small retained file that was merged with the
    /// surviving records, if any.
    fn classify_file(&mut self, source: Source) -> io::Result<Option<u64>> {
        let round = self.round;
        match source {
            Source::Archive(file) => round.each_block(file, &mut |facts, run| {
                self.classify_block(facts, run);
                Ok(())
            })?,
            Source::Retained(number) => {
                for (node, sequence, message) in self.read(number)?.iter() {
                    self.classify(node, sequence, message);
                }
            }
        }
        let merged = self.small_neighbour(source);
        if let Some(number) = merged {
            for (node, sequence, message) in self.read(number)?.iter() {
                self.keep(node, sequence, message);
            }
        }
        Ok(merged)
    }

    /// Makes the surviving records and the eviction list durable, or changes nothing.
    fn save(&mut self) -> io::Result<()> {
        let Files { barrier, evictions, .. } = self.round.files;
        let mut written = Vec::new();
        let mut write = |records| self.retained.write(barrier, records).map(|number| written.push(number));
        let saved = self.survivors.iter().try_for_each(&mut write).and_then(|()| evictions.add(barrier, &self.list));
        if saved.is_err() {
            // Otherwise every retry would add another copy of the records.
            written.into_iter().try_for_each(|number| self.retained.delete(number))?;
        }
        saved
    }

    /// Declares the loss of all records of a file that is already deleted.
    fn abandon_survivors(&mut self) {
        for (node, sequence, message) in self.survivors.iter().flat_map(Records::iter) {
            self.list.add_for_all_accounts(node, span_of(sequence, message));
        }
        self.round.files.evictions.remember_evictions(&self.list);
    }

    /// Reads a retained file. A damaged file is treated as empty, so that it cannot block eviction permanently.
    fn read(&mut self, number: u64) -> io::Result<Records> {
        match self.retained.read(self.round.files.barrier, number) {
            Err(error) if is_damage(&error) => {
                tracing::error!(%error, number, "dropping a damaged file of retained audit records");
                if let Some(file) = self.retained.files().find(|file| file.number == number) {
                    let [earliest_ms, latest_ms] = [file.earliest, file.latest].map(Timestamp::as_millis);
                    self.list.charge_all_accounts(Evicted { earliest_ms, latest_ms, ..Evicted::default() });
                }
                Ok(Records::default())
            }
            records => records,
        }
    }

    /// Returns the small retained file that is closest in time to the pending surviving records. Without merging, a
    /// quiet principal whose records are interleaved with a flood would be charged a whole file for each record.
    fn small_neighbour(&self, source: Source) -> Option<u64> {
        let pending = self.survivors.last().filter(|records| records.bytes() < FILE_BYTES)?;
        let (_, _, first) = pending.iter().next()?;
        let is_other = |number| source != Source::Retained(number);
        let small = self.retained.files().filter(|file| file.body_bytes < SMALL_FILE_BYTES && is_other(file.number));
        small.min_by_key(|file| file.latest.as_millis().abs_diff(time(first).as_millis())).map(|file| file.number)
    }

    fn classify_block(&mut self, facts: &RunSummary, run: Option<&Run>) {
        let unreadable = if run.is_some() { 0 } else { facts.count };
        let earliest_ms = facts.earliest.as_millis();
        let latest_ms = facts.latest.as_millis();
        let span = Evicted { first: facts.first, last: facts.last(), records: unreadable, earliest_ms, latest_ms };
        let Some(run) = run else {
            self.list.add_for_all_accounts(facts.node, span);
            return;
        };
        self.list.add(facts.node, span);
        for (sequence, frame) in run.frames() {
            let message = message(frame);
            if !Declaration::all_in(facts.node, message).is_empty() {
                self.list.declarations.push(SavedRecord { node: facts.node.0, sequence, message: message.to_vec() });
            }
            self.classify(facts.node, sequence, message);
        }
    }

    fn classify(&mut self, node: NodeId, sequence: u64, message: &[u8]) {
        let share = Share::of(message);
        if !self.shares.contains(&share) {
            return self.keep(node, sequence, message);
        }
        let span = span_of(sequence, message);
        self.list.add(node, span);
        if let Some(account) = account_of(message) {
            self.list.charge(account, span);
        }
        *self.counts.entry(share.owner).or_default() += 1;
    }

    fn keep(&mut self, node: NodeId, sequence: u64, message: &[u8]) {
        let mut records = self.survivors.pop_if(|records| records.bytes() < FILE_BYTES).unwrap_or_default();
        records.push(node, sequence, message);
        self.survivors.push(records);
    }
}

/// Describes the eviction of one record.
fn span_of(sequence: u64, message: &[u8]) -> Evicted {
    let at = time(message).as_millis();
    Evicted { first: sequence, last: sequence, records: 1, earliest_ms: at, latest_ms: at }
}
