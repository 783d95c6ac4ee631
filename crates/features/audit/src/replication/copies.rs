//! Replication of audit records. Every member stores the records of all nodes, so any node can serve a search on its
//! own, and a disk failure loses only the records that have not been copied yet.
//!
//! A node polls each peer for the records that it lacks: the peer's own records, and the records of unreachable nodes.
//! Records are sent in *parcels*. Parcels are encrypted with the cluster's barrier key, because each node uses its own
//! keys for its files.

use std::collections::{BTreeMap, VecDeque};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use bytes::Bytes;
use key_service::{Barrier, record_term};
use parking_lot::Mutex;
use storage::log::LogEntry;
use types::{NodeId, Timestamp};

use crate::replication::recent_runs::RecentRuns;
use crate::store::catalog::{Catalog, Index};
use crate::store::compressed_run::Packed;
use crate::store::files::{ReadError, Reader, Store};
use crate::store::run::{Damaged, Head, RUN_BYTES, Run, RunSummary, frames, open};

/// Size at which a response is full. The limit is small because the requesting node writes the parcels in the same
/// batch as records that its clients are waiting for.
const RESPONSE_BYTES: usize = 256 << 10;
/// Records of this age are a backlog, which a new node writes directly to its archive.
pub(crate) const BACKLOG_AGE: Duration = Duration::from_hours(1);
/// Size at which a response with a backlog is full: about one archive file.
const BACKLOG_BYTES: usize = 3 << 19;
/// Time after which a response stops growing beyond [`RESPONSE_BYTES`], so that a slow disk causes no timeout.
const BACKLOG_TIME: Duration = Duration::from_secs(1);
/// Plaintext size at which a parcel is full.
const PARCEL_BYTES: usize = 512 << 10;
/// Capacity of the parcel cache: a few seconds of traffic on a busy node.
const RECENT_BYTES: usize = 4 << 20;

/// Consecutive records of one node, encrypted for transfer to a peer.
#[derive(Clone, PartialEq, Eq)]
pub struct Parcel {
    /// The node that wrote the records.
    pub node: NodeId,
    /// Sequence number of the first record.
    pub first: u64,
    /// The records, encrypted with the cluster's barrier key.
    pub sealed: Bytes,
}

impl Parcel {
    /// Returns whether a response reached the size limit, in which case the peer may have more records.
    pub fn is_full_response(parcels: &[Self]) -> bool {
        parcels.iter().map(|parcel| parcel.sealed.len()).sum::<usize>() >= RESPONSE_BYTES
    }
}

impl std::fmt::Debug for Parcel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Parcel({} from {}, {} bytes)", self.node, self.first, self.sealed.len())
    }
}

/// A parcel with metadata about its records.
#[derive(Clone, Debug)]
struct CachedParcel {
    parcel: Parcel,
    /// Sequence number of the last record.
    last: u64,
    /// Time of the latest record.
    latest: Timestamp,
}

/// A cache of recently built parcels, oldest first. Each peer resumes after the last parcel that it received, so a
/// slower peer finds its next parcel here. Records are thus re-encrypted only once for all peers.
#[derive(Debug, Default)]
pub(crate) struct RecentParcels(Mutex<VecDeque<CachedParcel>>);

impl RecentParcels {
    /// Returns the cached parcel that follows `sequence`. Parcels under an older barrier term are ignored, because the
    /// peer may no longer be able to decrypt them.
    fn after(&self, node: NodeId, sequence: u64, term: u32) -> Option<CachedParcel> {
        let is_next = |CachedParcel { parcel, .. }: &&CachedParcel| {
            let is_next = parcel.node == node && parcel.first == sequence + 1;
            is_next && record_term(&parcel.sealed) == Some(term)
        };
        self.0.lock().iter().find(is_next).cloned()
    }

    /// Returns the run from the cached parcel that contains the record after `sequence`. A packed parcel is a tenth of
    /// the size of the same records in the log, so it decrypts faster.
    pub(crate) fn run_after(&self, cluster: &Barrier, node: NodeId, sequence: u64) -> Option<Run> {
        let has_next = |created: &&CachedParcel| {
            created.parcel.node == node && (created.parcel.first - 1..created.last).contains(&sequence)
        };
        let Parcel { first, sealed, .. } = self.0.lock().iter().find(has_next)?.parcel.clone();
        Run::open(cluster, node, first, &sealed).ok()
    }

    fn insert(&self, created: Option<&CachedParcel>) {
        let mut recent = self.0.lock();
        recent.extend(created.cloned());
        let mut bytes: usize = recent.iter().map(|created| created.parcel.sealed.len()).sum();
        while bytes > RECENT_BYTES
            && let Some(oldest) = recent.pop_front()
        {
            bytes -= oldest.parcel.sealed.len();
        }
    }
}

/// Consecutive records of one node.
pub(crate) struct RecordSpan {
    pub(crate) facts: RunSummary,
    pub(crate) before: Head,
    pub(crate) after: Head,
    pub(crate) frames: Vec<u8>,
}

impl RecordSpan {
    fn begin(facts: RunSummary, before: Head, after: Head, frames: &[u8]) -> Self {
        let mut collected = Self { facts, before, after, frames: Vec::with_capacity(PARCEL_BYTES + RUN_BYTES) };
        collected.frames.extend_from_slice(frames);
        collected
    }

    /// Appends the next run. Returns false if the span is full or the run does not continue it.
    fn add(&mut self, run: &Run, after: Head) -> bool {
        if self.frames.len() >= PARCEL_BYTES || run.before() != self.after {
            return false;
        }
        self.frames.extend_from_slice(run.frame_bytes());
        self.facts = self.facts.merged_with(&run.facts);
        self.after = after;
        true
    }
}

/// The storage and caches from which parcels are built.
pub(crate) struct ParcelSource<'a> {
    pub(crate) store: &'a Store,
    pub(crate) catalog: &'a Catalog,
    pub(crate) cluster: &'a Barrier,
    pub(crate) recent_parcels: &'a RecentParcels,
    /// This node's ID and its most recent runs.
    pub(crate) own: (NodeId, &'a RecentRuns),
    /// Decides whether a chain continues after a damaged run.
    pub(crate) on_damage: &'a dyn Fn(&RunSummary, &ReadError) -> ControlFlow<()>,
}

impl ParcelSource<'_> {
    /// Returns parcels with the records after `known`, which maps each node to the last sequence number that the peer
    /// has. For a node that is missing from `known`, the parcels start at its oldest record.
    ///
    /// Runs whose latest record has expired are skipped. A peer that has deleted all records of a removed node forgets
    /// that chain's head on restart, and would otherwise receive the records again.
    pub(crate) fn parcels_after(
        &self,
        known: &BTreeMap<NodeId, u64>,
        is_expired: impl Fn(Timestamp) -> bool,
    ) -> Result<Vec<Parcel>, ReadError> {
        let mut reader = Reader::new(self.store);
        let mut parcels = Vec::new();
        let mut bytes = 0;
        let began = Instant::now();
        for (node, head) in self.catalog.heads() {
            let mut sequence = known.get(&node).copied().unwrap_or(0);
            let mut limit = RESPONSE_BYTES;
            while sequence < head.sequence && bytes < limit {
                let created = self.recent_parcels.after(node, sequence, self.cluster.active_term());
                let created = match created.filter(|created| !is_expired(created.latest)) {
                    Some(created) => Ok(Some(created)),
                    None => self
                        .build_parcel(&mut reader, node, sequence, &is_expired)
                        .inspect(|created| self.recent_parcels.insert(created.as_ref())),
                };
                match created {
                    Ok(Some(CachedParcel { parcel, last, latest, .. })) => {
                        let is_backlog = self.catalog.latest().since(latest) > BACKLOG_AGE;
                        limit =
                            if is_backlog && began.elapsed() < BACKLOG_TIME { BACKLOG_BYTES } else { RESPONSE_BYTES };
                        sequence = last;
                        bytes += parcel.sealed.len();
                        parcels.push(parcel);
                    }
                    Ok(None) => break,
                    Err(error) if error.is_damage() => {
                        let Some((_, damaged)) = self.catalog.after(node, sequence) else { break };
                        if (self.on_damage)(&damaged, &error).is_break() {
                            break;
                        }
                        sequence = damaged.last();
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(parcels)
    }

    /// Builds a parcel from a node's next consecutive records.
    fn build_parcel(
        &self,
        reader: &mut Reader<'_>,
        node: NodeId,
        mut sequence: u64,
        is_expired: impl Fn(Timestamp) -> bool,
    ) -> Result<Option<CachedParcel>, ReadError> {
        let next = |sequence| self.catalog.after(node, sequence);
        while let Some((_, expired)) = next(sequence).filter(|(_, facts)| is_expired(facts.latest)) {
            sequence = expired.last();
        }
        let collected = match self.newest(node, sequence) {
            Some(collected) => Some(collected),
            None => read_after(reader, self.catalog, node, sequence)?,
        };
        let Some(RecordSpan { facts, before, after, frames }) = collected else { return Ok(None) };
        let sealed = Packed::of(facts, before, after, &frames)?.seal(self.cluster);
        let parcel = Parcel { node, first: facts.first, sealed };
        Ok(Some(CachedParcel { parcel, last: facts.last(), latest: facts.latest }))
    }

    /// Returns the next records if they are still in memory.
    fn newest(&self, node: NodeId, sequence: u64) -> Option<RecordSpan> {
        let (this, own) = self.own;
        let collect = |runs: &mut dyn Iterator<Item = &(Run, Head)>| {
            let (first, after) = runs.next()?;
            let mut collected = RecordSpan::begin(first.facts, first.before(), *after, first.frame_bytes());
            while runs.next().is_some_and(|(run, after)| collected.add(run, *after)) {}
            Some(collected)
        };
        if node == this { own.with_runs_after(sequence, collect).flatten() } else { None }
    }
}

/// Reads as many of a node's consecutive records after `sequence` as fit into a parcel.
pub(crate) fn read_after(
    reader: &mut Reader<'_>,
    catalog: &Catalog,
    node: NodeId,
    mut sequence: u64,
) -> Result<Option<RecordSpan>, ReadError> {
    let mut collected: Option<RecordSpan> = None;
    let is_next = |runs: &VecDeque<(Run, Head)>| runs.front().is_some_and(|(run, _)| run.before().sequence == sequence);
    let mut runs = reader.read_ahead.remove(&node).filter(is_next).unwrap_or_default();
    loop {
        while let Some((run, after)) = runs.front() {
            match &mut collected {
                None => collected = Some(RecordSpan::begin(run.facts, run.before(), *after, run.frame_bytes())),
                Some(so_far) => {
                    if !so_far.add(run, *after) {
                        reader.read_ahead.insert(node, runs);
                        return Ok(collected);
                    }
                }
            }
            sequence = after.sequence;
            runs.pop_front();
        }
        let stored = match reader.after(catalog, node, sequence) {
            Ok(Some(stored)) => stored,
            Err(error) if collected.is_none() => return Err(error),
            // The next call starts at the damaged records, and reports them.
            Ok(None) | Err(_) => return Ok(collected),
        };
        // An archive block can exceed the maximum size of a packed run.
        let (before, rest) = rest_of(&stored, sequence);
        runs = Run::from_frames(node, before, rest).into();
    }
}

/// Returns the frames of a run after `sequence`, and the chain head before them.
pub(crate) fn rest_of(run: &Run, sequence: u64) -> (Head, &[u8]) {
    let mut head = run.before();
    let mut skipped = 0;
    for frame in frames(run.frame_bytes()) {
        if head.sequence >= sequence {
            break;
        }
        head = head.after(frame);
        skipped += frame.len();
    }
    (head, run.frame_bytes().get(skipped..).unwrap_or_default())
}

/// A run copied from another node, in the form in which it is stored locally.
pub(crate) enum CopiedRun {
    /// An uncompressed run and the chain head after it.
    Run(Run, Head),
    /// A run that is stored compressed.
    Packed(Packed),
}

impl CopiedRun {
    pub(crate) const fn facts(&self) -> RunSummary {
        match self {
            Self::Run(run, _) => run.facts,
            Self::Packed(packed) => packed.facts,
        }
    }

    /// Returns the chain head after the run.
    pub(crate) const fn after(&self) -> Head {
        match self {
            Self::Run(_, after) => *after,
            Self::Packed(packed) => packed.after,
        }
    }

    pub(crate) fn unpack(self) -> Result<Run, Damaged> {
        match self {
            Self::Run(run, _) => Ok(run),
            Self::Packed(packed) => packed.unpack(),
        }
    }

    /// Encrypts the run as a log entry.
    pub(crate) fn entry(&self, barrier: &Barrier, index: Index) -> LogEntry {
        match self {
            Self::Run(run, _) => run.entry(barrier, index),
            Self::Packed(packed) => packed.entry(barrier, index),
        }
    }
}

/// Decrypts the parcels that continue the chains in `heads`. Uncompressed parcels are split into runs.
///
/// A parcel that contradicts the earlier copies is reported to `contradicts`, but still returned. The local chain then has
/// a break that verification reports, and the node's later records are still copied.
pub(crate) fn open_parcels(
    cluster: &Barrier,
    this: NodeId,
    mut heads: BTreeMap<NodeId, Head>,
    parcels: &[Parcel],
    mut contradicts: impl FnMut(NodeId, u64),
) -> Result<Vec<CopiedRun>, ParcelError> {
    let mut runs = Vec::new();
    for Parcel { node, first, sealed } in parcels {
        let known = heads.get(node).copied();
        if *node == this || known.is_some_and(|head| head.sequence >= *first) {
            continue;
        }
        let unreadable = |why| ParcelError { node: *node, first: *first, why };
        let (before, copied) = read(cluster, *node, *first, sealed).map_err(unreadable)?;
        if known.is_some_and(|head| head.sequence == before.sequence && head != before) {
            contradicts(*node, *first);
        }
        runs.extend(copied);
        heads.extend(runs.last().map(|copied| (*node, copied.after())));
    }
    Ok(runs)
}

/// Decrypts a parcel. Returns the chain head that precedes the parcel, and the parcel's runs.
fn read(cluster: &Barrier, node: NodeId, first: u64, sealed: &[u8]) -> Result<(Head, Vec<CopiedRun>), Damaged> {
    let bytes = open(cluster, node, first, sealed)?;
    if Packed::is_packed(&bytes) {
        let packed = Packed::read(node, first, bytes)?;
        return Ok((packed.before, vec![CopiedRun::Packed(packed)]));
    }
    let run = Run::parse(node, first, bytes)?;
    let runs = Run::from_frames(node, run.before(), run.frame_bytes());
    Ok((run.before(), runs.into_iter().map(|(run, after)| CopiedRun::Run(run, after)).collect()))
}

/// Records from a peer cannot be decrypted, usually because this node has not received their barrier term yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "cannot decrypt the audit records of node {node} starting at {first}. This normally resolves itself once this node \
     has received the newest barrier key; otherwise, run `conclave audit verify`"
)]
pub struct ParcelError {
    /// The node that wrote the records.
    pub node: NodeId,
    /// Sequence number of the first record.
    pub first: u64,
    #[source]
    why: Damaged,
}
