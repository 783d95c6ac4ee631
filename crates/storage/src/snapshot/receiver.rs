//! The receiving half: checks chunks as they come, and builds the state when all are there.

use std::fmt;
use std::fs::{self, File};
use std::io::{BufReader, BufWriter, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use key_service::Barrier;
use state::{Levels, StateBuilder};
use types::limits;

use super::frames::{Ends, Frames, decode_frame, expect_count, open_frame};
use super::records::RecordReader;
use super::{Place, Received, SnapshotError};
use crate::digest::digest;
use crate::schema::snapshot_frame::Kind;

/// Takes the chunks of one snapshot.
///
/// Chunks lie sealed in a spool file until the last one is there. The file has no name: it is gone when the receiver
/// is dropped or the process ends. It need not be durable; a state that was received becomes so by a checkpoint.
pub struct SnapshotReceiver {
    frames: Frames,
    directory: PathBuf,
    spool: BufWriter<File>,
}

impl SnapshotReceiver {
    /// A receiver that spools in `directory`, which is made if it is missing.
    ///
    /// # Errors
    /// The spool cannot be made.
    pub fn new(directory: &Path, barrier: Arc<Barrier>) -> Result<Self, SnapshotError> {
        fs::create_dir_all(directory).map_err(SnapshotError::io("make the directory of", directory))?;
        let spool = tempfile::tempfile_in(directory).map_err(SnapshotError::io("make", directory))?;
        Ok(Self { frames: Frames::new(barrier), directory: directory.to_owned(), spool: BufWriter::new(spool) })
    }

    /// Has the receiver refuse states of other levels than these.
    #[must_use]
    pub fn knowing(mut self, known: Levels) -> Self {
        self.frames.known = known;
        self
    }

    /// Takes the next chunk.
    ///
    /// # Errors
    /// [`SnapshotError`] names what is wrong with it; the receiver is of no use then.
    pub fn push(&mut self, chunk: &[u8]) -> Result<(), SnapshotError> {
        match self.frames.take(chunk)? {
            Some(_) => self.spool(chunk),
            None => Ok(()),
        }
    }

    /// Builds the state.
    ///
    /// # Errors
    /// [`SnapshotError`] when chunks are missing, or when they do not come to the state that was sent.
    pub fn finish(self) -> Result<Received, SnapshotError> {
        let barrier = self.frames.barrier.clone();
        let Ends { head, trailer } = self.frames.finish()?;
        let failed = |action| SnapshotError::io(action, &self.directory);
        let mut spool = self.spool.into_inner().map_err(|error| failed("write")(error.into_error()))?;
        spool.rewind().map_err(failed("read"))?;
        let mut spool = Spool { file: BufReader::new(spool), directory: &self.directory };
        let mut records = RecordReader::default();
        let mut builder = StateBuilder::default();
        while let Some(chunk) = spool.next_chunk()? {
            let (place, _) = Place::split(&chunk)?;
            let frame = open_frame(&barrier, &chunk)?;
            let Kind::Records(part) = decode_frame(place.number, frame)? else { return Err(SnapshotError::Cut) };
            records.push(&part);
            while let Some((key, record)) = records.next()? {
                builder.push(key, record)?;
            }
        }
        if !records.is_at_an_end() {
            return Err(SnapshotError::Cut);
        }
        expect_count("records", trailer.records, records.count)?;
        let state = builder.finish()?;
        // The digest is taken of the state, not of the bytes: what was built is what was sent.
        if digest(&state)[..] == trailer.digest[..] {
            Ok(Received { head, state })
        } else {
            Err(SnapshotError::OtherState)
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

/// The spooled chunks.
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
