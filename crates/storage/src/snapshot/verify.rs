//! A check of a snapshot in constant memory: it opens and decodes everything, and builds no state.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::ControlFlow;
use std::sync::Arc;

use key_service::Barrier;
use state::{Levels, Record, RecordKey, RecordKind};

use super::frames::{Ends, Frames, expect_count};
use super::records::RecordReader;
use super::{ID_BYTES, SnapshotError};
use crate::digest::StateDigest;
use crate::head::Head;

/// Reads the chunks of one snapshot, and keeps a digest and some counts of them.
pub(crate) struct SnapshotCheck {
    frames: Frames,
    records: RecordReader,
    digest: StateDigest,
    counts: BTreeMap<RecordKind, u64>,
}

/// A snapshot that is whole, and whose records have the digest of the state that was sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checked {
    /// The position of the state in the log.
    pub head: Head,
    /// The digest of the records. For a whole state it is that of [`crate::digest()`].
    pub digest: [u8; 32],
    counts: BTreeMap<RecordKind, u64>,
}

impl Checked {
    /// Number of the records of a kind.
    pub fn count(&self, kind: RecordKind) -> u64 {
        self.counts.get(&kind).copied().unwrap_or_default()
    }
}

impl SnapshotCheck {
    /// A check of the snapshot with that id.
    pub(crate) fn new(barrier: Arc<Barrier>, known: Levels, id: [u8; ID_BYTES]) -> Self {
        let mut frames = Frames::new(barrier);
        frames.known = known;
        frames.expect(id);
        Self { frames, records: RecordReader::default(), digest: StateDigest::default(), counts: BTreeMap::new() }
    }

    /// Takes the next chunk, and shows the records that end in it until one call breaks off. `None` is a record that is
    /// gone.
    pub(crate) fn push(
        &mut self,
        chunk: &[u8],
        mut each: impl FnMut(RecordKey, Option<Record>) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, SnapshotError> {
        let Some(part) = self.frames.take(chunk)? else { return Ok(ControlFlow::Continue(())) };
        self.records.push(&part);
        while let Some((key, record, bytes)) = self.records.next_stored()? {
            self.digest.add(key, &bytes);
            *self.counts.entry(key.kind).or_default() += u64::from(record.is_some());
            if each(key, record).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// The result, once all chunks have come.
    pub(crate) fn finish(self) -> Result<Checked, SnapshotError> {
        let Ends { head, trailer } = self.frames.finish()?;
        if !self.records.is_at_an_end() {
            return Err(SnapshotError::Cut);
        }
        expect_count("records", trailer.records, self.records.count)?;
        let digest = self.digest.finish();
        if digest[..] == trailer.digest[..] {
            Ok(Checked { head, digest, counts: self.counts })
        } else {
            Err(SnapshotError::OtherState)
        }
    }
}

impl fmt::Debug for SnapshotCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SnapshotCheck({} chunks)", self.frames.count())
    }
}
