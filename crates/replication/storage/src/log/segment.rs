//! Segment files and the directory that holds them.

use std::fmt;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{Buf, BufMut};
use rustix::fs::{FlockOperation, flock};
use types::{ClusterId, NodeId};

use super::LogError;
use super::frame::{LogRecord, Preamble};
use super::sector::{Batch, SECTOR_BYTES, SectorAddress};
use super::sector_file::SectorFile;
use crate::media;

/// The sector of a segment's first batch, which is the preamble.
pub(super) const FIRST_BATCH: usize = 1;
/// The sector at which regular batches start.
pub(super) const SECOND_BATCH: usize = 2;
/// Maximum segment size, chosen so that offsets fit in 32 bits.
pub(super) const SEGMENT_BYTES_LIMIT: u64 = 1 << 30;

const MAGIC: [u8; 8] = *b"conclog\n";
const FORMAT: u32 = 1;
/// Offset of the version-specific header fields. The magic number, version and checksum that precede them have the same
/// layout in every version, so any release can report an unsupported version.
const FIELDS_AT: usize = 16;
/// File name of the preallocated next segment. Its contents are ignored.
const SPARE: &str = "spare";
const EXTENSION: &str = ".log";

/// The system calls that durability depends on. Tests replace them to inject faults.
pub(super) trait Disk: Send + Sync + fmt::Debug {
    fn write(&self, file: &SectorFile, bytes: &[u8], offset: u64) -> io::Result<()> {
        file.write(bytes, offset)
    }

    /// Syncs the file's data. The file size is already durable.
    fn sync(&self, file: &SectorFile) -> io::Result<()> {
        file.cached().sync_data()
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn sync_directory(&self, directory: &File) -> io::Result<()> {
        directory.sync_all()
    }
}

/// The real disk.
#[derive(Debug)]
pub(super) struct SystemDisk;

impl Disk for SystemDisk {}

/// An open segment file.
#[derive(Debug)]
pub(super) struct Segment {
    pub(super) number: u32,
    pub(super) sectors: usize,
    file: SectorFile,
    path: PathBuf,
    disk: Arc<dyn Disk>,
}

impl Segment {
    /// Prepares a loaded segment for appends.
    pub(super) fn activate(&self) {
        self.file.start_direct_writes(&self.path);
    }

    /// Releases what only appends need.
    pub(super) fn deactivate(&self) {
        self.file.stop_direct_writes();
    }

    pub(super) fn write(&self, first_sector: usize, sectors: &[u8]) -> Result<(), LogError> {
        let offset = sector_offset(first_sector);
        self.disk.write(&self.file, sectors, offset).map_err(LogError::io("write", &self.path))
    }

    pub(super) fn sync(&self) -> Result<(), LogError> {
        self.disk.sync(&self.file).map_err(LogError::io("sync", &self.path))
    }

    pub(super) fn read(&self, first_sector: usize, count: usize) -> io::Result<Vec<u8>> {
        let mut sectors = vec![0; count * SECTOR_BYTES];
        media::read_exact_at(self.file.cached(), &mut sectors, sector_offset(first_sector))?;
        Ok(sectors)
    }

    /// Like [`Self::read`], but fills an existing buffer.
    pub(super) fn read_into(&self, first_sector: usize, sectors: &mut [u8]) -> Result<(), LogError> {
        let read = media::read_exact_at(self.file.cached(), sectors, sector_offset(first_sector));
        read.map_err(LogError::io("read", &self.path))
    }
}

/// Returns the byte offset at which a sector starts.
pub(super) const fn sector_offset(sector: usize) -> u64 {
    sector as u64 * SECTOR_BYTES as u64
}

/// A segment whose header has been validated.
pub(super) struct LoadedSegment {
    pub(super) segment: Segment,
    pub(super) first_sequence: u64,
}

/// The log's directory, locked against other processes.
#[derive(Debug)]
pub(super) struct Directory {
    path: PathBuf,
    /// Holds the lock, and is synced when directory entries change.
    handle: File,
    cluster: ClusterId,
    node: NodeId,
    disk: Arc<dyn Disk>,
}

impl Directory {
    /// Creates the directory if it is missing, and locks it.
    pub(super) fn open(path: &Path, cluster: ClusterId, node: NodeId, disk: Arc<dyn Disk>) -> Result<Self, LogError> {
        if !path.exists() {
            DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(LogError::io("create", path))?;
            let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
            File::open(parent).and_then(|parent| parent.sync_all()).map_err(LogError::io("sync", parent))?;
        }
        let handle = File::open(path).map_err(LogError::io("open", path))?;
        match flock(&handle, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Self { path: path.to_owned(), handle, cluster, node, disk }),
            Err(rustix::io::Errno::WOULDBLOCK) => Err(LogError::Locked(path.to_owned())),
            Err(error) => Err(LogError::io("lock", path)(error.into())),
        }
    }

    /// Returns the segment numbers in ascending order.
    pub(super) fn segments(&self) -> Result<Vec<u32>, LogError> {
        let failed = || LogError::io("list", &self.path);
        let mut numbers = Vec::new();
        for entry in fs::read_dir(&self.path).map_err(failed())? {
            let name = entry.map_err(failed())?.file_name();
            let Some(digits) = name.to_str().and_then(|name| name.strip_suffix(EXTENSION)) else { continue };
            let number =
                digits.parse().ok().filter(|number| file_name(*number).strip_suffix(EXTENSION) == Some(digits));
            numbers.extend(number);
        }
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Opens a segment. `expected` is the frame sequence number to report if the header is corrupt.
    pub(super) fn load(&self, number: u32, expected: u64) -> Result<LoadedSegment, LogError> {
        let path = self.path.join(file_name(number));
        let corrupt = |what| LogError::Corrupt { segment: number, offset: 0, sequence: expected, what };
        let file = OpenOptions::new().read(true).write(true).open(&path).map_err(LogError::io("open", &path))?;
        let length = file.metadata().map_err(LogError::io("read", &path))?.len();
        if length > SEGMENT_BYTES_LIMIT {
            return Err(corrupt("the file is too large"));
        }
        if length < SECTOR_BYTES as u64 {
            return Err(corrupt("the file has no header"));
        }
        let mut header = [0; SECTOR_BYTES];
        media::read_exact_at(&file, &mut header, 0).map_err(LogError::io("read", &path))?;
        let header = Header::decode(&header, number).map_err(|problem| match problem {
            HeaderError::Corrupt(what) => corrupt(what),
            HeaderError::Version(version) => LogError::Version { segment: number, version },
        })?;
        if (header.cluster, header.node) != (self.cluster, self.node) {
            return Err(LogError::WrongOwner { segment: number });
        }
        if sector_offset(header.sectors as usize) != length {
            return Err(corrupt("the file size does not match its header"));
        }
        let file = SectorFile::new(file);
        let segment = Segment { number, sectors: header.sectors as usize, file, path, disk: Arc::clone(&self.disk) };
        Ok(LoadedSegment { segment, first_sequence: header.first_sequence })
    }

    /// Reads a segment that may be damaged. Returns `None` if it belongs to another log.
    pub(super) fn read_damaged(&self, number: u32) -> Result<Option<Vec<u8>>, LogError> {
        let path = self.path.join(file_name(number));
        let mut sectors = Vec::new();
        let file = media::Reader::open(&path).map_err(LogError::io("open", &path))?;
        file.take(SEGMENT_BYTES_LIMIT).read_to_end(&mut sectors).map_err(LogError::io("read", &path))?;
        match sectors.first_chunk().map(|header| Header::decode(header, number)) {
            Some(Err(HeaderError::Version(version))) => Err(LogError::Version { segment: number, version }),
            Some(Ok(header)) if (header.cluster, header.node) != (self.cluster, self.node) => Ok(None),
            // The data after a damaged header may still be intact.
            _ => Ok(Some(sectors)),
        }
    }

    /// Preallocates a zero-filled file for the next segment. The file is synced incrementally, so that no batch has to
    /// wait for the whole file to be synced. If the disk fills up, the partial file is removed, because other writers
    /// may need the remaining space.
    pub(super) fn preallocate_spare(&self, bytes: u64, stop: &AtomicBool) -> Result<SectorFile, LogError> {
        self.remove_spare()?;
        self.fill_spare(bytes, stop).inspect_err(|_| {
            if let Err(error) = self.remove_spare() {
                tracing::warn!(%error, "cannot remove a partially preallocated log segment");
            }
        })
    }

    fn fill_spare(&self, bytes: u64, stop: &AtomicBool) -> Result<SectorFile, LogError> {
        // Keep the writes small: Linux caches a file in folios as large as its first writes, and every later sync scans
        // a whole folio.
        static ZEROS: [u8; 64 << 10] = [0; 64 << 10];
        const SYNC_EVERY: u64 = 1 << 20;
        let path = self.path.join(SPARE);
        let failed = || LogError::io("preallocate", &path);
        let file =
            OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(&path).map_err(failed())?;
        let file = SectorFile::new(file);
        file.start_direct_writes(&path);
        // If the device rejects a single sector, the zeros go through the page cache, and appends need not read pages.
        file.write(&ZEROS[..SECTOR_BYTES], 0).map_err(failed())?;
        let mut offset = 0;
        while offset < bytes && !stop.load(Ordering::Relaxed) {
            let length = usize::try_from(bytes - offset).map_or(ZEROS.len(), |left| left.min(ZEROS.len()));
            file.write(&ZEROS[..length], offset).map_err(failed())?;
            offset += length as u64;
            if offset % SYNC_EVERY == 0 || offset == bytes {
                file.cached().sync_all().map_err(failed())?;
            }
        }
        Ok(file)
    }

    /// Writes the batch that will follow the spare file's preamble. [`Self::start_segment`] syncs it.
    pub(super) fn prefill_spare(&self, spare: &SectorFile, batch: &[u8]) -> Result<(), LogError> {
        self.disk
            .write(spare, batch, sector_offset(SECOND_BATCH))
            .map_err(LogError::io("write", &self.path.join(SPARE)))
    }

    /// Returns whether the spare file still exists and has the given size.
    pub(super) fn has_spare(&self, bytes: u64) -> bool {
        fs::metadata(self.path.join(SPARE)).is_ok_and(|metadata| metadata.len() == bytes)
    }

    pub(super) fn remove_spare(&self) -> Result<(), LogError> {
        self.remove(SPARE)
    }

    /// Turns the spare file into a segment. The file is renamed only after its header and preamble are durable, so both
    /// are intact in every segment file.
    pub(super) fn start_segment(
        &self,
        spare: SectorFile,
        number: u32,
        sequence: u64,
        preamble: Preamble,
    ) -> Result<Segment, LogError> {
        let from = self.path.join(SPARE);
        let path = self.path.join(file_name(number));
        let length = spare.cached().metadata().map_err(LogError::io("read", &from))?.len();
        let sectors =
            u32::try_from(length / SECTOR_BYTES as u64).map_err(|_| LogError::Writer("the segment is too large"))?;
        let header =
            Header { cluster: self.cluster, node: self.node, segment: number, sectors, first_sequence: sequence };
        let mut batch = Batch::default();
        LogRecord::Preamble(preamble).encode(sequence, &mut batch);
        let mut start = header.encode().to_vec();
        start.extend_from_slice(batch.finalize(SectorAddress {
            segment: number,
            sector: FIRST_BATCH,
            batch: sequence,
        }));

        self.disk.write(&spare, &start, 0).map_err(LogError::io("write", &from))?;
        self.disk.sync(&spare).map_err(LogError::io("sync", &from))?;
        self.disk.rename(&from, &path).map_err(LogError::io("name", &path))?;
        self.sync()?;
        Ok(Segment { number, sectors: sectors as usize, file: spare, path, disk: Arc::clone(&self.disk) })
    }

    /// Durably deletes a segment.
    pub(super) fn remove_segment(&self, number: u32) -> Result<(), LogError> {
        self.remove(&file_name(number))?;
        self.handle.sync_all().map_err(LogError::io("sync", &self.path))
    }

    fn remove(&self, name: &str) -> Result<(), LogError> {
        let path = self.path.join(name);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(LogError::io("remove", &path)(error)),
            _ => Ok(()),
        }
    }

    /// Makes the directory entries durable.
    pub(super) fn sync(&self) -> Result<(), LogError> {
        self.disk.sync_directory(&self.handle).map_err(LogError::io("sync", &self.path))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

pub(super) fn file_name(number: u32) -> String {
    format!("{number:010}{EXTENSION}")
}

/// Sector 0 of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Header {
    cluster: ClusterId,
    node: NodeId,
    segment: u32,
    sectors: u32,
    first_sequence: u64,
}

#[derive(Debug, PartialEq, Eq)]
enum HeaderError {
    Corrupt(&'static str),
    Version(u32),
}

impl Header {
    fn encode(&self) -> [u8; SECTOR_BYTES] {
        let mut sector = [0; SECTOR_BYTES];
        let mut put = &mut sector[..];
        put.put_slice(&MAGIC);
        put.put_u32_le(FORMAT);
        put.put_u32_le(0);
        put.put_slice(&self.cluster.0);
        put.put_u64_le(self.node.0);
        put.put_u32_le(self.segment);
        put.put_u32_le(self.sectors);
        put.put_u64_le(self.first_sequence);
        let crc = Self::checksum(&sector);
        sector[FIELDS_AT - 4..FIELDS_AT].copy_from_slice(&crc.to_le_bytes());
        sector
    }

    fn decode(sector: &[u8; SECTOR_BYTES], number: u32) -> Result<Self, HeaderError> {
        let mut take = &sector[..];
        let mut magic = MAGIC;
        take.copy_to_slice(&mut magic);
        let version = take.get_u32_le();
        if magic != MAGIC || take.get_u32_le() != Self::checksum(sector) {
            return Err(HeaderError::Corrupt("the segment header is damaged"));
        }
        if version != FORMAT {
            return Err(HeaderError::Version(version));
        }
        let mut cluster = ClusterId::default();
        take.copy_to_slice(&mut cluster.0);
        let header = Self {
            cluster,
            node: NodeId(take.get_u64_le()),
            segment: take.get_u32_le(),
            sectors: take.get_u32_le(),
            first_sequence: take.get_u64_le(),
        };
        if header.segment != number {
            return Err(HeaderError::Corrupt("the file name does not match the segment number in its header"));
        }
        Ok(header)
    }

    /// Computes the CRC of the sector, excluding the checksum field.
    fn checksum(sector: &[u8; SECTOR_BYTES]) -> u32 {
        crc32c::crc32c_append(crc32c::crc32c(&sector[..FIELDS_AT - 4]), &sector[FIELDS_AT..])
    }
}

/// Returns whether the log in `directory` has allocated the space for its next segment.
pub fn has_next_segment(directory: &Path) -> bool {
    directory.join(SPARE).exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header() -> Header {
        Header { cluster: ClusterId([7; 16]), node: NodeId(3), segment: 5, sectors: 16, first_sequence: 99 }
    }

    #[test]
    fn header_round_trips() {
        assert_eq!(Header::decode(&header().encode(), 5), Ok(header()));
        assert!(matches!(Header::decode(&header().encode(), 6), Err(HeaderError::Corrupt(_))));
    }

    #[test]
    fn unknown_format_version_is_reported() {
        let mut sector = header().encode();
        sector[8] = 7;
        assert!(matches!(Header::decode(&sector, 5), Err(HeaderError::Corrupt(_))), "a flipped bit is not a version");
        let crc = Header::checksum(&sector);
        sector[FIELDS_AT - 4..FIELDS_AT].copy_from_slice(&crc.to_le_bytes());
        assert_eq!(Header::decode(&sector, 5), Err(HeaderError::Version(7)));
    }
}
