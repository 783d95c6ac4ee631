//! Streaming reader for backup files.

use std::fmt;
use std::io::{ErrorKind, Read};
use std::ops::ControlFlow;
use std::sync::Arc;

use key_service::{Barrier, Keyring};
use state::{Levels, Record, RecordKey, StateBuilder};
use types::limits;

use super::incremental::{Changes, Merge};
use super::{
    BackupChecksum, BackupError, BackupHeader, MAGIC, MAX_HEADER_BYTES, MAX_PROOF_BYTES, RunningChecksum, VERSION,
};
use crate::snapshot::{ReceivedSnapshot, SnapshotCheck, SnapshotError, VerifiedSnapshot};

/// Reads a backup sequentially, with one chunk in memory at a time. An incremental backup is held in memory entirely
/// while its full backup is read.
///
/// # Correctness
/// The file's integrity is unverified until [`Self::next_chunk`] returns `None`. Authenticating it requires an
/// encryption barrier: see [`Self::check`] and [`Self::load_state`].
pub struct BackupReader<R> {
    source: R,
    header: BackupHeader,
    pub(super) proof: Vec<u8>,
    tally: RunningChecksum,
    has_ended: bool,
    /// The full backup that this incremental backup is based on, if it has been attached.
    full: Option<Box<Self>>,
}

/// The result of verifying every byte of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedBackup {
    pub sum: BackupChecksum,
    /// Summary of the records in the file.
    pub content: VerifiedSnapshot,
}

impl<R: Read> BackupReader<R> {
    /// Reads the header.
    ///
    /// # Errors
    /// [`BackupError`] if the file does not start with a valid backup header.
    pub fn begin(mut source: R) -> Result<Self, BackupError> {
        let mut tally = RunningChecksum::default();
        let mut magic = [0; MAGIC.len()];
        match read(&mut source, &mut tally, &mut magic) {
            Ok(()) if magic == *MAGIC => {}
            Ok(()) | Err(BackupError::Truncated(_)) => return Err(BackupError::NotABackup),
            Err(error) => return Err(error),
        }
        let mut version = [0; 2];
        read(&mut source, &mut tally, &mut version)?;
        match u16::from_be_bytes(version) {
            VERSION => {}
            other => return Err(BackupError::UnknownVersion(other)),
        }
        let header = BackupHeader::decode(read_framed(&mut source, &mut tally, MAX_HEADER_BYTES)?.into())?;
        let proof = read_framed(&mut source, &mut tally, MAX_PROOF_BYTES)?;
        Ok(Self { source, header, proof, tally, has_ended: false, full: None })
    }

    /// Attaches the full backup to an incremental one, so that both are read as one state.
    ///
    /// # Errors
    /// [`BackupError::NotIncremental`] if this is a full backup, and [`BackupError::NeedsFull`] if `full` is not the
    /// backup that the header refers to.
    pub fn with_full(self, full: Self) -> Result<Self, BackupError> {
        let own = &self.header;
        let other = &full.header;
        let since = own.since.ok_or(BackupError::NotIncremental)?;
        let is_same_epoch = (own.cluster, own.cluster_epoch) == (other.cluster, other.cluster_epoch);
        if !is_same_epoch || since != other.index || other.since.is_some() {
            return Err(BackupError::NeedsFull(since));
        }
        Ok(Self { full: Some(Box::new(full)), ..self })
    }

    pub const fn header(&self) -> &BackupHeader {
        &self.header
    }

    /// Returns the next encrypted chunk, or `None` once the trailer has been read and verified.
    ///
    /// # Errors
    /// [`BackupError`] if the file is truncated or damaged.
    pub fn next_chunk(&mut self) -> Result<Option<Vec<u8>>, BackupError> {
        if self.has_ended {
            return Ok(None);
        }
        let chunk = read_framed(&mut self.source, &mut self.tally, limits::SNAPSHOT_CHUNK_BYTES)?;
        if !chunk.is_empty() {
            return Ok(Some(chunk));
        }
        self.read_trailer()?;
        self.has_ended = true;
        Ok(None)
    }

    fn read_trailer(&mut self) -> Result<(), BackupError> {
        let before = self.tally.bytes;
        let mut declared = [0; 8];
        read(&mut self.source, &mut self.tally, &mut declared)?;
        let expected = self.tally.sum().sha256;
        let mut found = [0; 32];
        // The hash does not cover itself.
        read(&mut self.source, &mut self.tally.clone(), &mut found)?;
        if u64::from_be_bytes(declared) != before || found != expected {
            return Err(BackupError::Damaged);
        }
        match read(&mut self.source, &mut self.tally.clone(), &mut [0]) {
            Err(BackupError::Truncated(_)) => Ok(()),
            Ok(()) => Err(BackupError::TrailingData),
            Err(error) => Err(error),
        }
    }

    /// Reads the rest of the file, and the full backup if one is attached, without decrypting. Returns this file's
    /// length and hash.
    ///
    /// # Errors
    /// [`BackupError`] if a file is truncated or damaged.
    pub fn finish(mut self) -> Result<BackupChecksum, BackupError> {
        while self.next_chunk()?.is_some() {}
        self.full.take().map(|full| full.finish()).transpose()?;
        Ok(self.tally.sum())
    }

    /// Decrypts and decodes every record in this file, excluding any attached full backup, and verifies the digest.
    /// Only one chunk is held in memory at a time.
    pub fn check(self, barrier: &Arc<Barrier>) -> Result<CheckedBackup, BackupError> {
        let checked = self.visit_file(barrier, |_, _| ControlFlow::Continue(()))?;
        // The callback never breaks, so this is always `Some`.
        checked.ok_or(BackupError::Damaged)
    }

    /// Calls `each` for the state's records in key order. Returns `None` if `each` breaks early.
    ///
    /// Every record passed to `each` has been authenticated, so it was written by the cluster even if the rest of the
    /// file is invalid.
    pub fn visit(
        mut self,
        barrier: &Arc<Barrier>,
        each: impl FnMut(RecordKey, Record) -> ControlFlow<()>,
    ) -> Result<Option<CheckedBackup>, BackupError> {
        let Some(since) = self.header.since else { return self.visit_full(barrier, each) };
        let full = self.full.take().ok_or(BackupError::NeedsFull(since))?;
        let mut changes = Changes::new();
        let checked = self.visit_file(barrier, |key, record| {
            changes.insert(key, record);
            ControlFlow::Continue(())
        })?;
        let mut merge = Merge { changes, each };
        let has_ended = full.visit_full(barrier, |key, record| merge.push_base_record(key, record))?.is_some();
        Ok(checked.filter(|_| has_ended && merge.finish().is_continue()))
    }

    fn visit_full(
        self,
        barrier: &Arc<Barrier>,
        mut each: impl FnMut(RecordKey, Record) -> ControlFlow<()>,
    ) -> Result<Option<CheckedBackup>, BackupError> {
        self.visit_file(barrier, |key, record| record.map_or(ControlFlow::Continue(()), |record| each(key, record)))
    }

    fn visit_file(
        mut self,
        barrier: &Arc<Barrier>,
        mut each: impl FnMut(RecordKey, Option<Record>) -> ControlFlow<()>,
    ) -> Result<Option<CheckedBackup>, BackupError> {
        let snapshot = self.header.verify_proof(barrier, &self.proof)?;
        let mut check = SnapshotCheck::new(barrier.clone(), Levels::SUPPORTED, snapshot);
        while let Some(chunk) = self.next_chunk()? {
            if check.push(&chunk, &mut each)?.is_break() {
                return Ok(None);
            }
        }
        let content = check.finish()?;
        self.ensure_log_index(content.head.last.index)?;
        Ok(Some(CheckedBackup { sum: self.tally.sum(), content }))
    }

    /// Reads the backup and builds the state from it.
    pub fn load_state(self, barrier: &Arc<Barrier>) -> Result<ReceivedSnapshot, BackupError> {
        let is_full = self.header.since.is_none();
        let mut builder = StateBuilder::default();
        let mut built = Ok(());
        let checked = self.visit(barrier, |key, record| {
            built = builder.push(key, record);
            if built.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        let state = built.and_then(|()| builder.finish()).map_err(SnapshotError::from)?;
        let content = checked.ok_or(BackupError::Damaged)?.content;
        // The digest of an incremental backup covers only its changes.
        if is_full && crate::digest(&state) != content.digest {
            return Err(SnapshotError::DigestMismatch.into());
        }
        Ok(ReceivedSnapshot { head: content.head, state })
    }

    fn ensure_log_index(&self, index: u64) -> Result<(), BackupError> {
        if self.header.index == index { Ok(()) } else { Err(BackupError::Damaged) }
    }

    /// Returns everything before the first chunk. This is enough for a node to check whether its keyring can decrypt
    /// the backup.
    pub fn preamble(&self) -> Vec<u8> {
        RunningChecksum::default().preamble(&self.header, &self.proof)
    }

    /// Verifies that `barrier` encrypted this backup.
    ///
    /// # Errors
    /// [`BackupError::Proof`] if it did not.
    pub fn ensure_sealed_by(&self, barrier: &Barrier) -> Result<(), BackupError> {
        self.header.verify_proof(barrier, &self.proof).map(drop)
    }

    /// Returns a stream of the same backup with `keyring` in its header. The new keyring must hold all terms of the old
    /// one.
    ///
    /// # Errors
    /// [`BackupError::KeyringMismatch`] or [`BackupError::Retired`].
    pub fn rewrapped(self, keyring: Keyring) -> Result<Rewrapped<R>, BackupError> {
        self.header.ensure_compatible_keyring(&keyring)?;
        let header = BackupHeader { keyring, ..self.header.clone() };
        let mut tally = RunningChecksum::default();
        let preamble = tally.preamble(&header, &self.proof);
        Ok(Rewrapped { reader: self, preamble: Some(preamble), tally, has_ended: false })
    }
}

impl BackupHeader {
    /// Checks that `keyring` can replace the backup's own keyring and still decrypt it.
    ///
    /// # Errors
    /// [`BackupError::KeyringMismatch`] or [`BackupError::Retired`].
    pub fn ensure_compatible_keyring(&self, keyring: &Keyring) -> Result<(), BackupError> {
        if keyring.cluster() != self.cluster {
            return Err(BackupError::KeyringMismatch);
        }
        let lacks = |term: &u32| !keyring.terms().any(|held| held == *term);
        self.keyring.terms().find(lacks).map_or(Ok(()), |term| Err(BackupError::Retired(term)))
    }
}

impl<R> fmt::Debug for BackupReader<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BackupReader").field("header", &self.header).finish_non_exhaustive()
    }
}

/// Streams a copy of a backup with a different keyring. Each item is the next piece of the new file.
pub struct Rewrapped<R> {
    reader: BackupReader<R>,
    /// `None` once it has been yielded.
    preamble: Option<Vec<u8>>,
    tally: RunningChecksum,
    has_ended: bool,
}

impl<R> Rewrapped<R> {
    /// Returns the length and hash of the new file once all pieces have been yielded.
    pub fn written(&self) -> Option<BackupChecksum> {
        self.has_ended.then(|| self.tally.sum())
    }
}

impl<R: Read> Iterator for Rewrapped<R> {
    type Item = Result<Vec<u8>, BackupError>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(preamble) = self.preamble.take() {
            return Some(Ok(preamble));
        }
        if self.has_ended {
            return None;
        }
        Some(self.reader.next_chunk().map(|chunk| match chunk {
            Some(chunk) => self.tally.framed(&chunk),
            None => {
                self.has_ended = true;
                self.tally.trailer()
            }
        }))
    }
}

impl<R> fmt::Debug for Rewrapped<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rewrapped").field("reader", &self.reader).finish_non_exhaustive()
    }
}

fn read(source: &mut impl Read, tally: &mut RunningChecksum, into: &mut [u8]) -> Result<(), BackupError> {
    // Unlike `read_exact`, this loop knows where a truncated file ends.
    let mut filled = 0;
    while filled < into.len() {
        match source.read(&mut into[filled..]) {
            Ok(count) if count > 0 => filled += count,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() != ErrorKind::UnexpectedEof => return Err(BackupError::Read(error)),
            Ok(_) | Err(_) => return Err(BackupError::Truncated(tally.bytes + filled as u64)),
        }
    }
    tally.add(into);
    Ok(())
}

/// Reads a length-prefixed section of at most `max` bytes.
fn read_framed(source: &mut impl Read, tally: &mut RunningChecksum, max: usize) -> Result<Vec<u8>, BackupError> {
    let mut length = [0; 4];
    read(source, tally, &mut length)?;
    let length = u32::from_be_bytes(length);
    let bytes = usize::try_from(length).ok().filter(|bytes| *bytes <= max);
    let mut bytes = vec![0; bytes.ok_or(BackupError::TooLarge(length.into()))?];
    read(source, tally, &mut bytes)?;
    Ok(bytes)
}
