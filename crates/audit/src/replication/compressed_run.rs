//! Runs that are compressed, as nodes give them to each other and keep those of others.
//!
//! Every node has the records of all nodes. So a run is compressed once, by its own node, and the others write it down as
//! it came. They know its place in the chain without unpacking it. `audit verify` unpacks all of them.
//!
//! A run begins with a hash and a frame. A packed one has [`MARK`] in the place of the frame's length, the facts of the
//! run, the hash of its last record, and then its frames under zstd. Numbers are little-endian.

use bytes::Bytes;
use key_service::{Barrier, SealedKind};
use storage::log::{LogEntry, LogId, Payload};
use types::{NodeId, Timestamp};

use crate::store::run::{Damaged, Facts, HASH_BYTES, Head, Run, place};

/// Length that no frame has.
const MARK: [u8; 4] = u32::MAX.to_le_bytes();
/// Bytes before the frames: two hashes, the mark and three numbers.
const HEADER_BYTES: usize = 2 * HASH_BYTES + MARK.len() + 3 * 8;
/// Bytes of the frames of a run, at most.
const FRAMES_BYTES_LIMIT: usize = 1 << 20;
/// The fastest level of zstd. Higher ones gain little on records that are much alike.
const LEVEL: i32 = 1;

/// A run that is compressed.
pub(crate) struct Packed {
    pub(crate) facts: Facts,
    /// Ends of the chain before and after the run.
    pub(crate) before: Head,
    pub(crate) after: Head,
    bytes: Vec<u8>,
}

impl Packed {
    /// Compresses frames, whose facts and place in the chain are these.
    pub(crate) fn of(facts: Facts, before: Head, after: Head, frames: &[u8]) -> std::io::Result<Self> {
        let frames = zstd::bulk::compress(frames, LEVEL)?;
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

    /// Tells whether the bytes of a run are packed.
    pub(crate) fn is_in(bytes: &[u8]) -> bool {
        bytes.get(HASH_BYTES..).is_some_and(|rest| rest.starts_with(&MARK))
    }

    /// Reads a packed run whose first record has a number.
    pub(crate) fn read(node: NodeId, first: u64, bytes: Vec<u8>) -> Result<Self, Damaged> {
        let mut rest = bytes.as_slice();
        let before = *take::<HASH_BYTES>(&mut rest)?;
        take::<{ MARK.len() }>(&mut rest)?;
        let mut number = || take::<8>(&mut rest).map(|number| u64::from_le_bytes(*number));
        let (count, earliest, latest) = (number()?, number()?, number()?);
        let after = *take::<HASH_BYTES>(&mut rest)?;
        let last = first.checked_add(count).filter(|_| first > 0 && count > 0).ok_or(Damaged::Malformed)? - 1;
        let [earliest, latest] = [earliest, latest].map(Timestamp::from_millis);
        Ok(Self {
            facts: Facts { node, first, count, earliest, latest },
            before: Head { sequence: first - 1, hash: before },
            after: Head { sequence: last, hash: after },
            bytes,
        })
    }

    /// Unpacks the run.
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

    /// Seals the run for its place.
    pub(crate) fn seal(&self, barrier: &Barrier) -> Bytes {
        barrier.seal(SealedKind::AuditRun, &place(self.facts.node, self.facts.first), &self.bytes).into()
    }

    /// The entry of the log for the run.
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
    fn a_packed_run_knows_its_place_and_is_the_same_when_it_is_unpacked() {
        let mut frames = Vec::new();
        for record in [read(7), full(), read(3)] {
            push_record(&mut frames, &record);
        }
        let (run, after) = Run::cut(NodeId(4), Head::before_first(9), &frames).remove(0);
        let packed = Packed::of(run.facts, run.before(), after, run.frame_bytes()).unwrap();
        assert!(Packed::is_in(&packed.bytes) && !Packed::is_in(run.bytes()));
        let read = Packed::read(NodeId(4), 10, packed.bytes.clone()).unwrap();
        assert_eq!((read.facts, read.before, read.after), (run.facts, run.before(), after));
        assert_eq!(read.unpack().unwrap().bytes(), run.bytes());
        for length in 0..packed.bytes.len() {
            let cut = packed.bytes[..length].to_vec();
            assert!(Packed::read(NodeId(4), 10, cut).and_then(|packed| packed.unpack()).is_err(), "{length}");
        }
    }
}
