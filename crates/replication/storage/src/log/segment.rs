//! Segment files and the directory that holds them.

use std::fmt;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{FlockOperation, flock};
use types::{ClusterId, NodeId};

use super::LogError;
use super::frame::{LogRecord, Preamble};
use super::header::{Header, HeaderError, Predecessor};
use super::sector::{Batch, Format, SECTOR_BYTES, SectorAddress};
use super::sector_file::SectorFile;
use super::spare::{SPARE, Spare};
use crate::media;

/// The sector of a segment's first batch, which is the preamble.
pub(super) const FIRST_BATCH: usize = 1;
/// The sector at which regular batches start.
pub(super) const SECOND_BATCH: usize = 2;
/// Maximum segment size, chosen so that offsets fit in 32 bits.
pub(super) const SEGMENT_BYTES_LIMIT: u64 = 1 << 30;

const EXTENSION: &str = "log";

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
    pub(super) format: Format,
    pub(super) predecessor: Option<Predecessor>,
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

/// The bytes of a segment, and its header if that is intact.
pub(super) struct RawSegment {
    pub(super) header: Option<Header>,
    pub(super) sectors: Vec<u8>,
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
        self.numbers(EXTENSION)
    }

    /// Returns the numbers of the files with this extension, in ascending order.
    pub(super) fn numbers(&self, extension: &str) -> Result<Vec<u32>, LogError> {
        let failed = || LogError::io("list", &self.path);
        let mut numbers = Vec::new();
        for entry in fs::read_dir(&self.path).map_err(failed())? {
            let name = entry.map_err(failed())?.file_name();
            let Some(digits) = name.to_str().and_then(|name| name.strip_suffix(extension)?.strip_suffix('.')) else {
                continue;
            };
            let number = digits.parse::<u32>().ok().filter(|number| format!("{number:010}") == digits);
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
        let segment = self.segment(&header, SectorFile::new(file));
        Ok(LoadedSegment { segment, first_sequence: header.first_sequence })
    }

    /// Reads a segment that may be damaged. Returns `None` if it belongs to another log.
    pub(super) fn read_damaged(&self, number: u32) -> Result<Option<RawSegment>, LogError> {
        let path = self.path.join(file_name(number));
        let mut sectors = Vec::new();
        let file = media::Reader::open(&path).map_err(LogError::io("open", &path))?;
        file.take(SEGMENT_BYTES_LIMIT).read_to_end(&mut sectors).map_err(LogError::io("read", &path))?;
        match sectors.first_chunk().map(|header| Header::decode(header, number)) {
            Some(Err(HeaderError::Version(version))) => Err(LogError::Version { segment: number, version }),
            Some(Ok(header)) if (header.cluster, header.node) != (self.cluster, self.node) => Ok(None),
            // The data after a damaged header may still be intact.
            header => Ok(Some(RawSegment { header: header.and_then(Result::ok), sectors })),
        }
    }

    /// Writes the batch that will follow the spare file's preamble. [`Self::start_segment`] syncs it.
    pub(super) fn prefill_spare(&self, spare: &Spare, batch: &[u8]) -> Result<(), LogError> {
        self.disk
            .write(&spare.file, batch, sector_offset(SECOND_BATCH))
            .map_err(LogError::io("write", &self.path.join(SPARE)))
    }

    /// Turns the spare file into a segment. The file is renamed only after its header and preamble are durable, so both
    /// are intact in every segment file.
    pub(super) fn start_segment(
        &self,
        Spare { file, predecessor }: Spare,
        format: Format,
        number: u32,
        sequence: u64,
        preamble: Preamble,
    ) -> Result<Segment, LogError> {
        let from = self.path.join(SPARE);
        let length = file.cached().metadata().map_err(LogError::io("read", &from))?.len();
        let sectors =
            u32::try_from(length / SECTOR_BYTES as u64).map_err(|_| LogError::Writer("the segment is too large"))?;
        let header = Header {
            format,
            cluster: self.cluster,
            node: self.node,
            segment: number,
            sectors,
            first_sequence: sequence,
            predecessor,
        };
        let mut batch = Batch::new(format);
        LogRecord::Preamble(preamble).encode(sequence, &mut batch);
        let mut start = header.encode().to_vec();
        start.extend_from_slice(batch.finalize(SectorAddress {
            segment: number,
            sector: FIRST_BATCH,
            batch: sequence,
        }));

        self.disk.write(&file, &start, 0).map_err(LogError::io("write", &from))?;
        self.disk.sync(&file).map_err(LogError::io("sync", &from))?;
        self.rename(SPARE, &file_name(number))?;
        self.sync()?;
        Ok(self.segment(&header, file))
    }

    fn segment(&self, header: &Header, file: SectorFile) -> Segment {
        Segment {
            number: header.segment,
            format: header.format,
            predecessor: header.predecessor,
            sectors: header.sectors as usize,
            file,
            path: self.path.join(file_name(header.segment)),
            disk: Arc::clone(&self.disk),
        }
    }

    pub(super) fn rename(&self, from: &str, to: &str) -> Result<(), LogError> {
        let to = self.path.join(to);
        self.disk.rename(&self.path.join(from), &to).map_err(LogError::io("name", &to))
    }

    /// Like [`Self::remove`], and makes all deletions so far durable.
    pub(super) fn remove_durably(&self, name: &str) -> Result<(), LogError> {
        self.remove(name)?;
        self.handle.sync_all().map_err(LogError::io("sync", &self.path))
    }

    /// Deletes a file, if it exists.
    pub(super) fn remove(&self, name: &str) -> Result<(), LogError> {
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
    format!("{number:010}.{EXTENSION}")
}
