//! The audit archive: immutable files that store older records in compressed blocks.
//!
//! The file layout is `magic | block... | index tags | index | table | trailer`. A block is a run of about 2,048
//! records. It is compressed, then encrypted with its position in the chain as associated data. The table, also encrypted,
//! locates the blocks and the index. The trailer holds the table's offset and length (little-endian `u64` each) and
//! repeats the magic number. A file is renamed into place only once it is durable, so it is never torn.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use atomic_file::{PRIVATE, Replacement};
use key_service::{Barrier, SealedKind};
use parking_lot::{Mutex, RwLock};
use prost::Message;
use types::{NodeId, Timestamp};

use crate::record::schema as pb;
use crate::store::archive_index::{self, Index};
use crate::store::catalog::{Catalog, Index as Entry};
use crate::store::index_terms::{self, AnyOf};
use crate::store::run::{Damaged, Head, Run, RunSummary, associated_data, frames, message};

const MAGIC: &[u8; 8] = b"conclad\n";
const TRAILER_BYTES: u64 = 24;
const EXTENSION: &str = ".trail";
const TEMP_FILE: &str = "new";
/// Maximum blocks per file. The index has one bit per block.
const MAX_BLOCKS: usize = 64;
/// Record count and size at which a block is closed. Larger blocks compress repeated names better, but make a search
/// read more data for each match.
const BLOCK_RECORDS: u64 = 2_048;
const BLOCK_BYTES: usize = 1 << 20;
/// Maximum uncompressed block size. A block can exceed `BLOCK_BYTES` because it ends with a complete run.
const BLOCK_BYTES_LIMIT: usize = 2 << 20;
/// Maximum table size accepted on read.
const TABLE_BYTES_LIMIT: u64 = 1 << 20;
/// The fastest zstd level. Higher levels gain little, because the records are so similar.
const ZSTD_LEVEL: i32 = 1;

#[derive(Debug)]
struct ArchiveFile {
    /// Offset and length of each block.
    blocks: Vec<(u64, u64)>,
    facts: Vec<RunSummary>,
    ends: Vec<(NodeId, Head)>,
    index: Index,
    /// Index of the first log entry that follows the entries archived in this file.
    end: Entry,
    bytes: u64,
}

#[derive(Debug)]
pub(crate) struct Archive {
    dir: PathBuf,
    files: RwLock<BTreeMap<u32, Arc<ArchiveFile>>>,
    /// Highest file number, including damaged files.
    newest: AtomicU32,
    /// Names of the files that could not be opened.
    unreadable: Mutex<Vec<String>>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum ArchiveError {
    #[error("cannot read {}", .0.display())]
    Io(PathBuf, #[source] io::Error),
    #[error("{} is damaged", .0.display())]
    Damaged(PathBuf, #[source] Damaged),
}

impl Archive {
    /// Opens the archive files in `dir`. Damaged files are logged and skipped.
    pub(crate) fn open(dir: &Path, barrier: &Barrier) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        // Remove any partial file left by a crash.
        let _none = fs::remove_file(dir.join(TEMP_FILE));
        let mut files = BTreeMap::new();
        let mut newest = 0;
        let mut unreadable = Vec::new();
        for entry in fs::read_dir(dir)? {
            let name = entry?.file_name();
            let Some(number) = name.to_str().and_then(|name| name.strip_suffix(EXTENSION)?.parse().ok()) else {
                continue;
            };
            newest = newest.max(number);
            match ArchiveFile::open(&dir.join(&name), number, barrier) {
                Ok(file) => _ = files.insert(number, Arc::new(file)),
                Err(error) => {
                    tracing::error!(
                        error = &error as &dyn std::error::Error,
                        "cannot open an audit archive file; its records are missing until a peer supplies copies. \
                         Check the disk, then run `conclave audit verify`"
                    );
                    unreadable.push(name_of(number));
                }
            }
        }
        let unreadable = Mutex::new(unreadable);
        Ok(Self { dir: dir.to_owned(), files: RwLock::new(files), newest: AtomicU32::new(newest), unreadable })
    }

    /// Returns the names of the files that were skipped because they could not be opened.
    pub(crate) fn unreadable(&self) -> Vec<String> {
        self.unreadable.lock().clone()
    }

    /// Moves the files that could not be opened to `aside`.
    pub(super) fn quarantine_unreadable(&self, aside: &Path) -> io::Result<()> {
        let names = std::mem::take(&mut *self.unreadable.lock());
        names.iter().try_for_each(|name| ignore_missing(fs::rename(self.dir.join(name), aside.join(name))))?;
        File::open(&self.dir)?.sync_all()
    }

    /// Rereads a file, and returns whether its table, blocks and index are undamaged.
    pub(crate) fn is_intact(&self, barrier: &Barrier, number: u32) -> io::Result<bool> {
        let Some(known) = self.file(number) else { return Ok(true) };
        let path = self.path(number);
        let failed = |error| ArchiveError::Io(path.clone(), error);
        let check = || {
            ArchiveFile::open(&path, number, barrier)?;
            let file = File::open(&path).map_err(failed)?;
            for ((offset, length), facts) in known.blocks.iter().zip(&known.facts) {
                let sealed = read_at(&file, *offset, *length).map_err(failed)?;
                if barrier.open(SealedKind::AuditBlock, &associated_data(facts.node, facts.first), &sealed).is_err() {
                    return Ok(false);
                }
            }
            Ok(!self.has_damaged_index(barrier, number).map_err(failed)?)
        };
        match check() {
            Err(ArchiveError::Io(_, error)) if !is_permanent(&error) => Err(error),
            result => Ok(result.unwrap_or(false)),
        }
    }

    /// Rereads a file's index. Damage to other parts of the file does not count.
    pub(crate) fn has_damaged_index(&self, barrier: &Barrier, number: u32) -> io::Result<bool> {
        let Some(known) = self.file(number) else { return Ok(false) };
        let check = || -> io::Result<bool> {
            let file = File::open(self.path(number))?;
            known.index.check(&file)?;
            if known.index.tags_offset.is_some() {
                return Ok(false);
            }
            let mut rebuilt = archive_index::Builder::new(known.index.key, known.index.version);
            for (position, ((offset, length), facts)) in known.blocks.iter().zip(&known.facts).enumerate() {
                let Ok(run) = open_block(barrier, facts, &read_at(&file, *offset, *length)?) else { return Ok(false) };
                rebuilt.add(position, frames(run.frame_bytes()).map(message));
            }
            let (pairs, expected) = rebuilt.serialize();
            // Early releases indexed other attributes, so their indexes cannot be compared.
            Ok(pairs == known.index.pairs && read_at(&file, known.index.offset, expected.len() as u64)? != expected)
        };
        match check() {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => Ok(true),
            Err(error) if is_permanent(&error) => Ok(false),
            result => result,
        }
    }

    /// Returns the lowest file number that is at least `number`. New files have higher numbers than all earlier ones.
    pub(crate) fn first_from(&self, number: u32) -> Option<u32> {
        self.files.read().range(number..).next().map(|(number, _)| *number)
    }

    fn files(&self) -> BTreeMap<u32, Arc<ArchiveFile>> {
        self.files.read().clone()
    }

    fn file(&self, number: u32) -> Option<Arc<ArchiveFile>> {
        self.files.read().get(&number).cloned()
    }

    fn path(&self, number: u32) -> PathBuf {
        self.dir.join(name_of(number))
    }

    /// Adds all files to the catalog. Returns the index of the first log entry that is not archived.
    pub(crate) fn load_catalog(&self, catalog: &Catalog) -> Entry {
        let files = self.files();
        for (number, file) in files.iter() {
            catalog.archive(*number, &file.facts, &file.ends, 0);
        }
        files.values().map(|file| file.end).max().unwrap_or(0)
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.files.read().values().map(|file| file.bytes).sum()
    }

    pub(crate) fn sizes(&self) -> BTreeMap<u32, u64> {
        self.files().into_iter().map(|(number, file)| (number, file.bytes)).collect()
    }

    /// Calls `to` with each block's summary and its size, which includes a share of its file's index and table.
    pub(crate) fn each_block_size(&self, mut to: impl FnMut(&RunSummary, u64)) {
        for file in self.files.read().values() {
            for (facts, (_, length)) in file.facts.iter().zip(&file.blocks) {
                to(facts, length.saturating_mul(file.bytes) / file.index.offset.max(1));
            }
        }
    }

    /// Returns the summaries of a file's blocks, in order.
    pub(crate) fn blocks(&self, number: u32) -> Vec<RunSummary> {
        self.file(number).map(|file| file.facts.clone()).unwrap_or_default()
    }

    /// Returns the number of the file that expires first, and the time of its latest record. Files with copied or
    /// repaired records are not numbered in time order.
    pub(crate) fn oldest(&self) -> Option<(u32, Timestamp)> {
        let latest = |file: &ArchiveFile| file.facts.iter().map(|facts| facts.latest).max().unwrap_or_default();
        self.files.read().iter().map(|(number, file)| (*number, latest(file))).min_by_key(|(_, latest)| *latest)
    }

    /// Like [`Self::delete`], but moves the file to `aside`.
    pub(crate) fn quarantine(&self, number: u32, catalog: &Catalog, aside: &Path) -> io::Result<()> {
        ignore_missing(fs::rename(self.path(number), aside.join(name_of(number))))?;
        self.delete(number, catalog)
    }

    pub(crate) fn delete(&self, number: u32, catalog: &Catalog) -> io::Result<()> {
        ignore_missing(fs::remove_file(self.path(number)))?;
        self.files.write().remove(&number);
        catalog.remove_file(number);
        File::open(&self.dir)?.sync_all()
    }

    /// Returns a bitmask of the blocks in a file that may contain records that meet these conditions.
    pub(crate) fn blocks_with(&self, number: u32, conditions: &[AnyOf]) -> u64 {
        let found = self.file(number).map(|file| file.index.blocks_with(&File::open(self.path(number))?, conditions));
        // If the index is unreadable or damaged, scan the whole file.
        found.transpose().ok().flatten().unwrap_or(u64::MAX)
    }

    /// Reads a block. Returns `None` if its file has been deleted.
    pub(crate) fn read(&self, barrier: &Barrier, number: u32, block: u32) -> Result<Option<Run>, ArchiveError> {
        let Some(file) = self.file(number) else { return Ok(None) };
        let at = usize::try_from(block).unwrap_or(usize::MAX);
        let (Some((offset, length)), Some(facts)) = (file.blocks.get(at), file.facts.get(at)) else { return Ok(None) };
        let path = self.path(number);
        let sealed = match File::open(&path).and_then(|file| read_at(&file, *offset, *length)) {
            Ok(sealed) => sealed,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(ArchiveError::Io(path, error)),
        };
        let run = open_block(barrier, facts, &sealed).map_err(|reason| ArchiveError::Damaged(path, reason))?;
        Ok(Some(run))
    }

    /// Writes a new archive file and updates the catalog to point at it. `next` is called until the file is full, and
    /// yields each run together with the index of the log entry that follows it.
    pub(crate) fn add(
        &self,
        barrier: &Barrier,
        catalog: &Catalog,
        mut next: impl FnMut() -> Option<(Run, Entry)>,
    ) -> io::Result<Option<Entry>> {
        let Some(first) = next() else { return Ok(None) };
        let mut runs = std::iter::once(first).chain(std::iter::from_fn(next));
        let number = self.newest.load(Ordering::Relaxed) + 1;
        let mut written = None;
        Replacement::write(&self.path(number), self.dir.join(TEMP_FILE), PRIVATE, |file| {
            let mut writer = Writer::begin(barrier, number, file)?;
            while !writer.is_full()
                && let Some((run, end)) = runs.next()
            {
                writer.add(&run, end)?;
            }
            written = Some(writer.finish()?);
            Ok(())
        })?
        .commit()?;
        let Some(file) = written.map(Arc::new) else { return Ok(None) };
        self.newest.store(number, Ordering::Relaxed);
        // Register the file first, because a block can be read as soon as it is in the catalog.
        self.files.write().insert(number, Arc::clone(&file));
        catalog.archive(number, &file.facts, &file.ends, file.end);
        Ok(Some(file.end))
    }
}

pub(crate) fn name_of(number: u32) -> String {
    format!("{number:010}{EXTENSION}")
}

fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// Returns whether a read failed because the file is missing or truncated. Other errors may be transient.
fn is_permanent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof)
}

fn read_at(file: &File, offset: u64, length: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(length).map_err(io::Error::other)?];
    storage::media::read_exact_at(file, &mut bytes, offset)?;
    Ok(bytes)
}

fn open_block(barrier: &Barrier, facts: &RunSummary, sealed: &[u8]) -> Result<Run, Damaged> {
    let packed = barrier.open(SealedKind::AuditBlock, &associated_data(facts.node, facts.first), sealed)?;
    let bytes = zstd::bulk::decompress(&packed, BLOCK_BYTES_LIMIT).map_err(|_| Damaged::Packed)?;
    let run = Run::parse(facts.node, facts.first, bytes)?;
    if run.facts == *facts { Ok(run) } else { Err(Damaged::Malformed) }
}

impl ArchiveFile {
    fn open(path: &Path, number: u32, barrier: &Barrier) -> Result<Self, ArchiveError> {
        let failed = |error| ArchiveError::Io(path.to_owned(), error);
        let damaged = |reason| ArchiveError::Damaged(path.to_owned(), reason);
        let file = File::open(path).map_err(failed)?;
        let bytes = file.metadata().map_err(failed)?.len();
        let trailer = bytes.checked_sub(TRAILER_BYTES).ok_or_else(|| damaged(Damaged::Malformed))?;
        let trailer = read_at(&file, trailer, TRAILER_BYTES).map_err(failed)?;
        let (fields, _) = trailer.as_chunks::<8>();
        let [offset, length, magic] = fields else { return Err(damaged(Damaged::Malformed)) };
        let offset = u64::from_le_bytes(*offset);
        let length = u64::from_le_bytes(*length);
        if magic != MAGIC
            || length > TABLE_BYTES_LIMIT
            || offset.checked_add(length) != bytes.checked_sub(TRAILER_BYTES)
        {
            return Err(damaged(Damaged::Malformed));
        }
        let sealed = read_at(&file, offset, length).map_err(failed)?;
        let table = barrier
            .open(SealedKind::AuditTable, &number.to_le_bytes(), &sealed)
            .map_err(|reason| damaged(reason.into()))?;
        let table = pb::Table::decode(table.as_slice()).map_err(|_| damaged(Damaged::Malformed))?;
        Self::from_table(table, bytes).ok_or_else(|| damaged(Damaged::Malformed))
    }

    fn from_table(table: pb::Table, bytes: u64) -> Option<Self> {
        let facts = |block: &pb::Block| RunSummary {
            node: NodeId(block.node),
            first: block.first,
            count: block.count,
            earliest: Timestamp::from_millis(block.earliest_ms),
            latest: Timestamp::from_millis(block.latest_ms),
        };
        let end = |end: &pb::ChainEnd| {
            Some((NodeId(end.node), Head { sequence: end.sequence, hash: end.hash.as_slice().try_into().ok()? }))
        };
        let key = table.index_key.as_slice().try_into().ok()?;
        Some(Self {
            blocks: table.blocks.iter().map(|block| (block.offset, block.length)).collect(),
            facts: table.blocks.iter().map(facts).collect(),
            ends: table.ends.iter().map(end).collect::<Option<_>>()?,
            index: Index {
                key,
                offset: table.index_offset,
                tags_offset: Some(table.index_tags_offset).filter(|offset| *offset > 0),
                pairs: table.index_pairs,
                version: table.index_version,
            },
            end: table.end,
            bytes,
        })
    }
}

/// Writes one archive file.
struct Writer<'a> {
    barrier: &'a Barrier,
    number: u32,
    file: BufWriter<&'a mut File>,
    offset: u64,
    table: pb::Table,
    index: archive_index::Builder,
    /// The block being filled for each node.
    open: BTreeMap<NodeId, OpenBlock>,
    /// The last block written for each node.
    last: BTreeMap<NodeId, Run>,
}

/// Consecutive records of one node that have not been written yet.
struct OpenBlock {
    /// Sequence number of the first record.
    first: u64,
    count: u64,
    bytes: Vec<u8>,
}

impl<'a> Writer<'a> {
    fn begin(barrier: &'a Barrier, number: u32, file: &'a mut File) -> io::Result<Self> {
        let key = key_service::random();
        let mut writer = Self {
            barrier,
            number,
            file: BufWriter::new(file),
            offset: 0,
            table: pb::Table { index_key: Vec::from(key), index_version: index_terms::VERSION, ..pb::Table::default() },
            index: archive_index::Builder::new(key, index_terms::VERSION),
            open: BTreeMap::new(),
            last: BTreeMap::new(),
        };
        writer.write(MAGIC)?;
        Ok(writer)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.offset += bytes.len() as u64;
        self.file.write_all(bytes)
    }

    /// Returns whether the next run might exceed the block limit.
    fn is_full(&self) -> bool {
        self.table.blocks.len() + self.open.len() + 1 >= MAX_BLOCKS
    }

    /// Adds a run. `end` is the index of the log entry after it.
    fn add(&mut self, run: &Run, end: Entry) -> io::Result<()> {
        let node = run.facts.node;
        let before = run.before();
        if self.open.get(&node).is_some_and(|open| open.first + open.count != run.facts.first) {
            // The chain has a gap, and a block must be contiguous.
            self.close(node)?;
        }
        let open = self.open.entry(node).or_insert_with(|| {
            let mut bytes = Vec::with_capacity(BLOCK_BYTES_LIMIT);
            bytes.extend_from_slice(&before.hash);
            OpenBlock { first: run.facts.first, count: 0, bytes }
        });
        open.count += run.facts.count;
        open.bytes.extend_from_slice(run.frame_bytes());
        if open.count >= BLOCK_RECORDS || open.bytes.len() >= BLOCK_BYTES {
            self.close(node)?;
        }
        self.table.end = end;
        Ok(())
    }

    /// Compresses, encrypts and writes a node's open block.
    fn close(&mut self, node: NodeId) -> io::Result<()> {
        let Some(open) = self.open.remove(&node) else { return Ok(()) };
        let run = Run::parse(node, open.first, open.bytes).map_err(io::Error::other)?;
        self.index.add(self.table.blocks.len(), frames(run.frame_bytes()).map(message));
        let packed = zstd::bulk::compress(run.bytes(), ZSTD_LEVEL)?;
        let RunSummary { first, count, earliest, latest, .. } = run.facts;
        let sealed = self.barrier.seal(SealedKind::AuditBlock, &associated_data(node, first), &packed);
        self.table.blocks.push(pb::Block {
            node: node.0,
            first,
            count,
            earliest_ms: earliest.as_millis(),
            latest_ms: latest.as_millis(),
            offset: self.offset,
            length: sealed.len() as u64,
        });
        self.last.insert(node, run);
        self.write(&sealed)
    }

    /// Writes the remaining blocks, the index, the table and the trailer.
    fn finish(mut self) -> io::Result<ArchiveFile> {
        for node in self.open.keys().copied().collect::<Vec<_>>() {
            self.close(node)?;
        }
        for (node, last) in std::mem::take(&mut self.last) {
            let Head { sequence, hash } = last.after();
            self.table.ends.push(pb::ChainEnd { node: node.0, sequence, hash: hash.to_vec() });
        }
        let (pairs, index) = self.index.serialize();
        self.table.index_tags_offset = self.offset;
        self.write(&self.index.tags(&index))?;
        self.table.index_offset = self.offset;
        self.table.index_pairs = pairs;
        self.write(&index)?;
        let offset = self.offset;
        let table = std::mem::take(&mut self.table);
        let sealed = self.barrier.seal(SealedKind::AuditTable, &self.number.to_le_bytes(), &table.encode_to_vec());
        self.write(&sealed)?;
        self.write(&offset.to_le_bytes())?;
        self.write(&(sealed.len() as u64).to_le_bytes())?;
        self.write(MAGIC)?;
        self.file.flush()?;
        ArchiveFile::from_table(table, self.offset).ok_or_else(|| io::ErrorKind::InvalidData.into())
    }
}
