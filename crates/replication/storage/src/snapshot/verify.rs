//! Verifies a snapshot in constant memory, by decrypting and decoding every record without building a state.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::ControlFlow;
use std::sync::Arc;

use key_service::Barrier;
use state::{Levels, Record, RecordKey, RecordKind};

use super::frames::{FrameReader, HeadAndTrailer, expect_count};
use super::records::RecordReader;
use super::{ID_BYTES, SnapshotError};
use crate::digest::StateDigest;
use crate::head::Head;

/// Consumes the chunks of one snapshot, computing their digest and record counts.
pub(crate) struct SnapshotCheck {
    frames: FrameReader,
    records: RecordReader,
    digest: StateDigest,
    counts: BTreeMap<RecordKind, u64>,
}

/// Summary of a complete snapshot whose records match the sender's digest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedSnapshot {
    /// The state's position in the Raft log.
    pub head: Head,
    /// The digest of the records. For a complete state, it equals [`crate::digest()`].
    pub digest: [u8; 32],
    counts: BTreeMap<RecordKind, u64>,
}

impl VerifiedSnapshot {
    /// Returns the number of records of `kind`.
    pub fn count(&self, kind: RecordKind) -> u64 {
        self.counts.get(&kind).copied().unwrap_or_default()
    }
}

impl SnapshotCheck {
    /// Creates a verifier for the snapshot with the given ID.
    pub(crate) fn new(barrier: Arc<Barrier>, known: Levels, id: [u8; ID_BYTES]) -> Self {
        let mut frames = FrameReader::new(barrier);
        frames.known = known;
        frames.expect_snapshot(id);
        Self { frames, records: RecordReader::default(), digest: StateDigest::default(), counts: BTreeMap::new() }
    }

    /// Processes the next chunk and calls `each` for every record that the chunk completes, stopping early if `each`
    /// returns `Break`. `None` marks a deleted record.
    pub(crate) fn push(
        &mut self,
        chunk: &[u8],
        mut each: impl FnMut(RecordKey, Option<Record>) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, SnapshotError> {
        let Some(part) = self.frames.push_chunk(chunk)? else { return Ok(ControlFlow::Continue(())) };
        self.records.push(&part);
        while let Some((key, record, bytes)) = self.records.next_entry()? {
            self.digest.add(key, &bytes);
            *self.counts.entry(key.kind).or_default() += u64::from(record.is_some());
            if each(key, record).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Completes the verification after the last chunk.
    pub(crate) fn finish(self) -> Result<VerifiedSnapshot, SnapshotError> {
        let HeadAndTrailer { head, trailer } = self.frames.finish()?;
        if !self.records.is_at_record_boundary() {
            return Err(SnapshotError::BadFraming);
        }
        expect_count("records", trailer.records, self.records.count)?;
        let digest = self.digest.finish();
        if digest[..] == trailer.digest[..] {
            Ok(VerifiedSnapshot { head, digest, counts: self.counts })
        } else {
            Err(SnapshotError::DigestMismatch)
        }
    }
}

impl fmt::Debug for SnapshotCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SnapshotCheck({} chunks)", self.frames.count())
    }
}
