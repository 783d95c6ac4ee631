//! Retention: deletes expired records, and evicts records fairly when the trail is full.
//!
//! A full trail reclaims space from the owners that use the most space, starting with their oldest records. The other
//! records in an affected file are moved to retained files. Eviction never delays or rejects a request, and it also
//! applies to records copied from other nodes.
//!
//! An eviction writes the retained files, then the eviction list, and only then deletes the source file. A crash in
//! between leaves duplicate records, which searches report only once.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use parking_lot::RwLockWriteGuard;
use types::{NodeId, Timestamp};

use crate::gaps::declaration::Declaration;
use crate::store::archive::ArchiveError;
use crate::store::catalog::{Catalog, Slot};
use crate::store::eviction_log::{Evicted, EvictionList, SavedRecord};
use crate::store::files::Store;
use crate::store::retained::{FILE_BYTES, Records, Retained, is_damage};
use crate::store::run::{Run, RunSummary, message, time};
use crate::store::usage::{Owner, Usage, account_of};

/// Time budget for each of expiring, measuring and evicting, before the maintenance thread returns to archiving.
const TIME_BUDGET: Duration = Duration::from_secs(1);
/// Files are measured once less than 1/N of the capacity is free.
const HEADROOM_DIVISOR: u64 = 4;
/// A retained file whose body is smaller than this is merged into the next retained file that is written.
const SMALL_FILE_BYTES: u64 = FILE_BYTES as u64 / 4;

/// One round of retention.
pub(crate) struct Round<'a> {
    pub(crate) store: &'a Store,
    pub(crate) catalog: &'a Catalog,
    pub(crate) node: NodeId,
    pub(crate) capacity: u64,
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
        Retention { measured: &mut self.store.retention.lock() }.run(self, report)
    }
}

/// The state that a [`Store`] keeps between rounds.
struct Retention<'a> {
    /// Usage by archive file.
    measured: &'a mut BTreeMap<u32, Usage>,
}

impl Retention<'_> {
    fn run(&mut self, round: &Round<'_>, report: &mut Report) -> io::Result<()> {
        let store = round.store;
        let began = Instant::now();
        while round.delete_expired()? {
            if began.elapsed() >= TIME_BUDGET {
                return Ok(());
            }
        }
        // This comes second, because an expired file may be followed by a gap that only the eviction list explains.
        store.evictions.expire(&store.terms.barrier, round.is_expired)?;
        if round.bytes() <= round.capacity - round.capacity / HEADROOM_DIVISOR {
            return Ok(());
        }
        if !self.measure(round, Instant::now() + TIME_BUDGET)? {
            return Ok(());
        }
        let began = Instant::now();
        while round.bytes() > round.capacity && began.elapsed() < TIME_BUDGET {
            let Some((source, owners)) = self.choose(round) else { break };
            if round.holds_own_head(source) {
                report.needs_record = true;
                break;
            }
            round.evict(source, &owners, report)?;
            if let Source::Archive(file) = source {
                self.measured.remove(&file);
            }
        }
        Ok(())
    }

    /// Measures new archive files until the deadline. Returns true once all files have been measured.
    fn measure(&mut self, round: &Round<'_>, deadline: Instant) -> io::Result<bool> {
        let sizes = round.store.archive.sizes();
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
            self.measured.insert(file, usage.scaled_to(bytes));
            is_late = Instant::now() >= deadline;
        }
        Ok(true)
    }

    /// Returns the owners that exceed their share, and the oldest file that contains their records.
    fn choose(&self, round: &Round<'_>) -> Option<(Source, BTreeSet<Owner>)> {
        let retained = round.store.retained();
        let mut total = Usage::default();
        self.measured.values().chain(retained.files().map(|file| &file.usage)).for_each(|usage| total.add(usage));
        let owners = total.over_share(round.capacity);
        let archived = self.measured.iter().filter(|(_, usage)| usage.has_any(&owners)).map(|(file, _)| {
            let earliest = round.store.archive.blocks(*file).iter().map(|facts| facts.earliest).min();
            (earliest.unwrap_or_default(), Source::Archive(*file))
        });
        let candidates = retained.files().filter(|file| file.usage.has_any(&owners));
        let (_, source) =
            candidates.map(|file| (file.earliest, Source::Retained(file.number))).chain(archived).min()?;
        Some((source, owners))
    }
}

/// A callback that receives the blocks of an archive file. For a damaged block, the run is `None`.
type EachBlock<'a> = &'a mut dyn FnMut(&RunSummary, Option<&Run>) -> io::Result<()>;

impl Round<'_> {
    fn bytes(&self) -> u64 {
        self.store.archive.bytes() + self.store.retained().bytes()
    }

    /// Blocks searches, which could otherwise miss records that move between files.
    fn lock_retained(&self) -> RwLockWriteGuard<'_, Retained> {
        self.store.retained.write()
    }

    /// Deletes at most one expired file of each kind. Returns false if there is none.
    fn delete_expired(&self) -> io::Result<bool> {
        let retained =
            self.store.retained().files().find(|file| (self.is_expired)(file.latest)).map(|file| file.number);
        let archived = self.store.archive.oldest().filter(|(_, latest)| (self.is_expired)(*latest));
        if let Some(number) = retained {
            self.lock_retained().delete(number)?;
        }
        if let Some((file, latest)) = archived {
            // A full disk must not prevent the deletion.
            let noted = self.store.evictions.set_expired_before(&self.store.terms.barrier, latest.next());
            self.store.archive.delete(file, self.catalog)?;
            noted?;
        }
        Ok(retained.is_some() || archived.is_some())
    }

    fn holds_own_head(&self, source: Source) -> bool {
        let head = self.catalog.head(self.node);
        let slot = head.and_then(|head| self.catalog.after(self.node, head.sequence.saturating_sub(1)));
        matches!(slot, Some((Slot::Block { file, .. }, _)) if source == Source::Archive(file))
    }

    fn each_block(&self, file: u32, to: EachBlock<'_>) -> io::Result<()> {
        for (block, facts) in (0..).zip(self.store.archive.blocks(file)) {
            match self.store.archive.read(&self.store.terms.barrier, file, block) {
                Ok(run) => to(&facts, run.as_ref())?,
                Err(ArchiveError::Io(_, error)) if !is_damage(&error) => return Err(error),
                Err(_) => to(&facts, None)?,
            }
        }
        Ok(())
    }

    /// Deletes the records of `owners` from a file, and retains the other records.
    fn evict(&self, source: Source, owners: &BTreeSet<Owner>, report: &mut Report) -> io::Result<()> {
        let mut retained = self.lock_retained();
        let mut eviction = Eviction {
            round: self,
            retained: &mut retained,
            owners,
            survivors: Records::default(),
            written: Vec::new(),
            list: EvictionList::default(),
            counts: BTreeMap::new(),
        };
        let prepared = eviction.prepare(source);
        let Eviction { written, counts, .. } = eviction;
        let merged = match prepared {
            Ok(merged) => merged,
            Err(error) => {
                // Delete the new files. Otherwise every retry would add another copy of the records.
                written.into_iter().try_for_each(|number| retained.delete(number))?;
                return Err(error);
            }
        };
        match source {
            Source::Archive(file) => self.store.archive.delete(file, self.catalog)?,
            Source::Retained(number) => retained.delete(number)?,
        }
        for (owner, count) in counts {
            *report.evicted.entry(owner).or_default() += count;
        }
        merged.map_or(Ok(()), |number| retained.delete(number))
    }
}

/// The part of an eviction that must complete before the source file can be deleted.
struct Eviction<'a> {
    round: &'a Round<'a>,
    retained: &'a mut Retained,
    owners: &'a BTreeSet<Owner>,
    survivors: Records,
    /// Numbers of the new retained files.
    written: Vec<u64>,
    list: EvictionList,
    counts: BTreeMap<Owner, u64>,
}

impl Eviction<'_> {
    /// Makes the surviving records and the eviction list durable. Returns the small retained file that was merged with
    /// the surviving records, if any.
    fn prepare(&mut self, source: Source) -> io::Result<Option<u64>> {
        let round = self.round;
        match source {
            Source::Archive(file) => round.each_block(file, &mut |facts, run| self.classify_block(facts, run))?,
            Source::Retained(number) => {
                for (node, sequence, message) in self.read(number)?.iter() {
                    self.classify(node, sequence, message)?;
                }
            }
        }
        let merged = self.small_neighbour(source);
        if let Some(number) = merged {
            for (node, sequence, message) in self.read(number)?.iter() {
                self.keep(node, sequence, message)?;
            }
        }
        self.flush()?;
        round.store.evictions.add(&round.store.terms.barrier, &self.list)?;
        Ok(merged)
    }

    /// Reads a retained file. A damaged file is treated as empty, so that it cannot block eviction permanently.
    fn read(&mut self, number: u64) -> io::Result<Records> {
        match self.retained.read(&self.round.store.terms.barrier, number) {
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
    /// quiet account whose records are interleaved with a flood would be charged a whole file for each record.
    fn small_neighbour(&self, source: Source) -> Option<u64> {
        let (_, _, first) = self.survivors.iter().next()?;
        let is_other = |number| source != Source::Retained(number) && !self.written.contains(&number);
        let small = self.retained.files().filter(|file| file.body_bytes < SMALL_FILE_BYTES && is_other(file.number));
        small.min_by_key(|file| file.latest.as_millis().abs_diff(time(first).as_millis())).map(|file| file.number)
    }

    fn classify_block(&mut self, facts: &RunSummary, run: Option<&Run>) -> io::Result<()> {
        let unreadable = if run.is_some() { 0 } else { facts.count };
        let earliest_ms = facts.earliest.as_millis();
        let latest_ms = facts.latest.as_millis();
        let span = Evicted { first: facts.first, last: facts.last(), records: unreadable, earliest_ms, latest_ms };
        let Some(run) = run else {
            self.list.add_for_all_accounts(facts.node, span);
            return Ok(());
        };
        self.list.add(facts.node, span);
        for (sequence, frame) in run.frames() {
            let message = message(frame);
            if !Declaration::all_in(facts.node, message).is_empty() {
                self.list.declarations.push(SavedRecord { node: facts.node.0, sequence, message: message.to_vec() });
            }
            self.classify(facts.node, sequence, message)?;
        }
        Ok(())
    }

    fn classify(&mut self, node: NodeId, sequence: u64, message: &[u8]) -> io::Result<()> {
        let owner = Owner::of(message);
        if !self.owners.contains(&owner) {
            return self.keep(node, sequence, message);
        }
        let at = time(message).as_millis();
        let span = Evicted { first: sequence, last: sequence, records: 1, earliest_ms: at, latest_ms: at };
        self.list.add(node, span);
        if let Some(account) = account_of(message) {
            self.list.charge(account, span);
        }
        *self.counts.entry(owner).or_default() += 1;
        Ok(())
    }

    fn keep(&mut self, node: NodeId, sequence: u64, message: &[u8]) -> io::Result<()> {
        self.survivors.push(node, sequence, message);
        if self.survivors.bytes() >= FILE_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        let records = std::mem::take(&mut self.survivors);
        if records.bytes() > 0 {
            self.written.push(self.retained.write(&self.round.store.terms.barrier, &records)?);
        }
        Ok(())
    }
}
