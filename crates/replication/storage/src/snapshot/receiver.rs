//! The snapshot receiver. It verifies chunks as they arrive and builds the state after the last one.

use std::fmt;
use std::fs::{self, File};
use std::io::{BufReader, BufWriter, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use key_service::Barrier;
use state::{Levels, StateBuilder};
use types::limits;

use super::frames::{FrameReader, HeadAndTrailer, decode_frame, expect_count, open_frame};
use super::records::RecordReader;
use super::{ChunkId, ReceivedSnapshot, SnapshotError};
use crate::digest::digest;
use crate::schema::snapshot_frame::Kind;

/// Receives the chunks of one snapshot.
///
/// Chunks stay encrypted in a spool file until the last one arrives. The file is unnamed, so it disappears when the
/// receiver is dropped or the process exits. It need not be durable, because a checkpoint persists the received state.
pub struct SnapshotReceiver {
    frames: FrameReader,
    directory: PathBuf,
    spool: BufWriter<File>,
}

impl SnapshotReceiver {
    /// Creates a receiver that spools to `directory`, creating the directory if necessary.
    ///
    /// # Errors
    /// Fails if the spool file cannot be created.
    pub fn new(directory: &Path, barrier: Arc<Barrier>) -> Result<Self, SnapshotError> {
        fs::create_dir_all(directory).map_err(SnapshotError::io("create the directory for", directory))?;
        let spool = tempfile::tempfile_in(directory).map_err(SnapshotError::io("make", directory))?;
        Ok(Self { frames: FrameReader::new(barrier), directory: directory.to_owned(), spool: BufWriter::new(spool) })
    }

    /// Restricts the levels that the receiver accepts to `known`.
    #[must_use]
    pub fn with_supported_levels(mut self, known: Levels) -> Self {
        self.frames.known = known;
        self
    }

    /// Verifies and spools the next chunk.
    ///
    /// # Errors
    /// After a [`SnapshotError`], the receiver must be discarded.
    pub fn push(&mut self, chunk: &[u8]) -> Result<(), SnapshotError> {
        match self.frames.push_chunk(chunk)? {
            Some(_) => self.spool(chunk),
            None => Ok(()),
        }
    }

    /// Builds the state.
    ///
    /// # Errors
    /// [`SnapshotError`] if chunks are missing or the result differs from the state that was sent.
    pub fn finish(self) -> Result<ReceivedSnapshot, SnapshotError> {
        let barrier = self.frames.barrier.clone();
        let HeadAndTrailer { head, trailer } = self.frames.finish()?;
        let failed = |action| SnapshotError::io(action, &self.directory);
        let mut spool = self.spool.into_inner().map_err(|error| failed("write")(error.into_error()))?;
        spool.rewind().map_err(failed("read"))?;
        let mut spool = Spool { file: BufReader::new(spool), directory: &self.directory };
        let mut records = RecordReader::default();
        let mut builder = StateBuilder::default();
        while let Some(chunk) = spool.next_chunk()? {
            let (chunk_id, _) = ChunkId::split(&chunk)?;
            let frame = open_frame(&barrier, &chunk)?;
            let Kind::Records(part) = decode_frame(chunk_id.number, frame)? else {
                return Err(SnapshotError::BadFraming);
            };
            records.push(&part);
            while let Some((key, record)) = records.next()? {
                builder.push(key, record)?;
            }
        }
        if !records.is_at_record_boundary() {
            return Err(SnapshotError::BadFraming);
        }
        expect_count("records", trailer.records, records.count)?;
        let state = builder.finish()?;
        // Hash the rebuilt state instead of the received bytes, to verify that it equals the sender's.
        if digest(&state)[..] == trailer.digest[..] {
            Ok(ReceivedSnapshot { head, state })
        } else {
            Err(SnapshotError::DigestMismatch)
        }
    }

    fn spool(&mut self, chunk: &[u8]) -> Result<(), SnapshotError> {
        let length = u32::try_from(chunk.len()).map_err(|_| SnapshotError::TooLarge(chunk.len()))?;
        self.spool
            .write_all(&length.to_be_bytes())
            .and_then(|()| self.spool.write_all(chunk))
            .map_err(SnapshotError::io("write", &self.directory))
    }
}

impl fmt::Debug for SnapshotReceiver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SnapshotReceiver({} chunks)", self.frames.count())
    }
}

struct Spool<'a> {
    file: BufReader<File>,
    directory: &'a Path,
}

impl Spool<'_> {
    fn next_chunk(&mut self) -> Result<Option<Vec<u8>>, SnapshotError> {
        let mut length = [0; 4];
        let directory = self.directory;
        let read = |error| SnapshotError::io("read", directory)(error);
        if self.file.read(&mut length[..1]).map_err(read)? == 0 {
            return Ok(None);
        }
        self.file.read_exact(&mut length[1..]).map_err(read)?;
        let length = usize::try_from(u32::from_be_bytes(length)).unwrap_or(usize::MAX);
        if length > limits::SNAPSHOT_CHUNK_BYTES {
            return Err(SnapshotError::TooLarge(length));
        }
        let mut chunk = vec![0; length];
        self.file.read_exact(&mut chunk).map_err(read)?;
        Ok(Some(chunk))
    }
}
