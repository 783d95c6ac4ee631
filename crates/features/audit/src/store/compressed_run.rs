//! Packed (compressed) runs: the format in which nodes exchange records and store each other's records.
//!
//! Every node stores the records of all nodes, so a run is compressed once by the node that wrote it, and peers store
//! it as received. The header gives the run's position in the chain without decompression. `audit verify` decompresses
//! every run.
//!
//! A plain run starts with a hash and a frame. A packed run has [`MARK`] in place of the frame length, followed by the
//! record count, the earliest and latest times, the hash of the last record, and the zstd-compressed frames. Integers
//! are little-endian.

use bytes::Bytes;
use key_service::{Barrier, SealedKind};
use storage::log::{LogEntry, LogId, Payload};
use types::{NodeId, Timestamp};

use crate::store::run::{Damaged, HASH_BYTES, Head, Run, RunSummary, associated_data};

/// An impossible frame length, which identifies a packed run.
const MARK: [u8; 4] = u32::MAX.to_le_bytes();
/// Header size: two hashes, the mark and three `u64` fields.
const HEADER_BYTES: usize = 2 * HASH_BYTES + MARK.len() + 3 * 8;
/// Maximum decompressed size of a run's frames.
const FRAMES_BYTES_LIMIT: usize = 1 << 20;
/// The fastest zstd level. Higher levels gain little, because the records are so similar.
const ZSTD_LEVEL: i32 = 1;

/// A compressed run.
pub(crate) struct Packed {
    pub(crate) facts: RunSummary,
    /// The chain heads before and after the run.
    pub(crate) before: Head,
    pub(crate) after: Head,
    bytes: Vec<u8>,
}

impl Packed {
    /// Compresses `frames`. The other arguments must describe those frames.
    pub(crate) fn of(facts: RunSummary, before: Head, after: Head, frames: &[u8]) -> std::io::Result<Self> {
        let frames = zstd::bulk::compress(frames, ZSTD_LEVEL)?;
        let mut bytes = Vec::with_capacity(HEADER_BYTES + frames.len());
        bytes.extend_from_slice(&before.hash);
        bytes.extend_from_slice(&MARK);
        for number in [facts.count, facts.earliest.as_millis(), facts.latest.as_millis()] {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        bytes.extend_from_slice(&after.hash);
        bytes.extend_from_slice(&frames);
        Ok(Self { facts, before, after, bytes })
    }

    /// Returns whether the bytes of a run are in the packed format.
    pub(crate) fn is_packed(bytes: &[u8]) -> bool {
        bytes.get(HASH_BYTES..).is_some_and(|rest| rest.starts_with(&MARK))
    }

    /// Parses the header of a packed run that starts at sequence number `first`.
    pub(crate) fn read(node: NodeId, first: u64, bytes: Vec<u8>) -> Result<Self, Damaged> {
        let mut rest = bytes.as_slice();
        let before = *take::<HASH_BYTES>(&mut rest)?;
        take::<{ MARK.len() }>(&mut rest)?;
        let mut number = || take::<8>(&mut rest).map(|number| u64::from_le_bytes(*number));
        let count = number()?;
        let earliest = number()?;
        let latest = number()?;
        let after = *take::<HASH_BYTES>(&mut rest)?;
        let last = first.checked_add(count).filter(|_| first > 0 && count > 0).ok_or(Damaged::Malformed)? - 1;
        let [earliest, latest] = [earliest, latest].map(Timestamp::from_millis);
        Ok(Self {
            facts: RunSummary { node, first, count, earliest, latest },
            before: Head { sequence: first - 1, hash: before },
            after: Head { sequence: last, hash: after },
            bytes,
        })
    }

    /// Decompresses the run and checks it against the header.
    pub(crate) fn unpack(&self) -> Result<Run, Damaged> {
        let packed = self.bytes.get(HEADER_BYTES..).unwrap_or_default();
        let frames = zstd::bulk::decompress(packed, FRAMES_BYTES_LIMIT).map_err(|_| Damaged::Packed)?;
        let run = Run::parse(self.facts.node, self.facts.first, Run::bytes_of(self.before, &frames))?;
        if run.facts == self.facts { Ok(run) } else { Err(Damaged::Malformed) }
    }

    /// Returns the bytes that [`Self::read`] accepts.
    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    /// Encrypts the run, bound to its position in the chain.
    pub(crate) fn seal(&self, barrier: &Barrier) -> Bytes {
        barrier.seal(SealedKind::AuditRun, &associated_data(self.facts.node, self.facts.first), &self.bytes).into()
    }

    /// Encrypts the run as a log entry.
    pub(crate) fn entry(&self, barrier: &Barrier, index: u64) -> LogEntry {
        let id = LogId { term: self.facts.first, leader: self.facts.node, index };
        LogEntry { id, payload: Payload::Command(self.seal(barrier)) }
    }
}

fn take<'a, const N: usize>(bytes: &mut &'a [u8]) -> Result<&'a [u8; N], Damaged> {
    let (first, rest) = bytes.split_first_chunk().ok_or(Damaged::Malformed)?;
    *bytes = rest;
    Ok(first)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{full, read};
    use crate::store::run::push_record;

    #[test]
    fn packed_run_round_trips_with_its_position() {
        let mut frames = Vec::new();
        for record in [read(7), full(), read(3)] {
            push_record(&mut frames, &record);
        }
        let (run, after) = Run::from_frames(NodeId(4), Head::before_first(9), &frames).remove(0);
        let packed = Packed::of(run.facts, run.before(), after, run.frame_bytes()).unwrap();
        assert!(Packed::is_packed(&packed.bytes) && !Packed::is_packed(run.bytes()));
        let read = Packed::read(NodeId(4), 10, packed.bytes.clone()).unwrap();
        assert_eq!((read.facts, read.before, read.after), (run.facts, run.before(), after));
        assert_eq!(read.unpack().unwrap().bytes(), run.bytes());
        for length in 0..packed.bytes.len() {
            let cut = packed.bytes[..length].to_vec();
            assert!(Packed::read(NodeId(4), 10, cut).and_then(|packed| packed.unpack()).is_err(), "{length}");
        }
    }
}
