//! The journal of a process's file changes and syncs, which `preload.c` appends to.
//!
//! A record is one byte that is written before the change, six native-endian 64-bit fields (kind, time, inode, argument,
//! path length and data length), the path and the data. The format is private to one build.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, fs};

use anyhow::{Context, Result, bail};
use bytes::{Buf, Bytes};
use rustix::time::{ClockId, clock_gettime};

use super::image::{self, Image};
use super::{Loss, file_kind};

const HEADER_BYTES: usize = 1 + 6 * 8;

// The values of `enum kind`.
const CREATE: u64 = 1;
const MKDIR: u64 = 2;
const REMOVE: u64 = 3;
const RENAME: u64 = 4;
const LINK: u64 = 5;
const WRITE: u64 = 6;
const TRUNCATE: u64 = 7;
const SYNC: u64 = 8;

/// Everything that one process did to a directory.
pub struct Journal {
    pub(super) records: Vec<Record>,
    /// Whether the process was killed during a change, which is then not recorded.
    pub(super) is_torn: bool,
}

pub(super) struct Record {
    /// When the operation completed. Zero for the initial contents of the directory.
    pub(super) time: Duration,
    pub(super) inode: u64,
    pub(super) path: PathBuf,
    pub(super) operation: Operation,
}

pub(super) enum Operation {
    NoChange,
    Create,
    CreateDirectory,
    Remove,
    Rename { to: PathBuf },
    Link { to: PathBuf },
    Write { offset: usize, data: Bytes },
    Truncate { length: usize },
    Sync { started: Duration },
}

/// Returns the time on the monotonic clock, which all journals share.
pub fn now() -> Duration {
    let time = clock_gettime(ClockId::Monotonic);
    Duration::from_secs(time.tv_sec.unsigned_abs()) + Duration::from_nanos(time.tv_nsec.unsigned_abs())
}

impl Journal {
    /// Returns when each sync completed, by kind of file, such as `log/*.log`.
    pub fn syncs(&self) -> BTreeMap<String, Vec<Duration>> {
        let mut syncs = BTreeMap::<String, Vec<Duration>>::new();
        for record in self.records.iter().filter(|record| matches!(record.operation, Operation::Sync { .. })) {
            syncs.entry(file_kind(&record.path)).or_default().push(record.time);
        }
        syncs
    }

    pub(super) fn read(path: &Path) -> Result<Self> {
        let mut bytes = Bytes::from(fs::read(path).with_context(|| format!("cannot read {}", path.display()))?);
        let mut records = Vec::new();
        while !bytes.is_empty() {
            let Some(record) = decode(&mut bytes) else { return Ok(Self { records, is_torn: true }) };
            records.push(record);
        }
        Ok(Self { records, is_torn: false })
    }

    /// Checks that the journal reproduces the `actual` directory. A torn journal cannot be checked.
    pub(super) fn verify(&self, actual: &Image) -> Result<()> {
        let expected = self.image_at(Duration::MAX, Loss::Nothing, 0);
        if let Some(path) = expected.difference(actual).filter(|_| !self.is_torn) {
            bail!(
                "the disk journal does not reproduce {}: another process changed it, or the server bypassed libc",
                path.display()
            );
        }
        Ok(())
    }
}

impl fmt::Debug for Journal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Journal").field("records", &self.records.len()).finish_non_exhaustive()
    }
}

/// Starts a journal with the current contents of `root`.
pub(super) fn create(journal: &Path, root: &Path) -> Result<()> {
    let mut bytes = Vec::new();
    for (path, metadata) in image::list(root)? {
        encode(&mut bytes, if metadata.is_dir() { MKDIR } else { CREATE }, metadata.ino(), &path, &[]);
        if metadata.is_file() {
            encode(&mut bytes, WRITE, metadata.ino(), &path, &fs::read(root.join(&path))?);
        }
    }
    image::write_private(journal, &bytes)
}

fn encode(out: &mut Vec<u8>, kind: u64, inode: u64, path: &Path, data: &[u8]) {
    let path = path.as_os_str().as_bytes();
    out.push(0);
    out.extend([kind, 0, inode, 0, path.len() as u64, data.len() as u64].into_iter().flat_map(u64::to_ne_bytes));
    out.extend_from_slice(path);
    out.extend_from_slice(data);
}

/// Returns `None` if the record is incomplete.
fn decode(bytes: &mut Bytes) -> Option<Record> {
    let mut take = |length: usize| (length <= bytes.len()).then(|| bytes.split_to(length));
    let mut header = take(HEADER_BYTES)?.slice(1..);
    let [kind, time, inode, argument, path_length, data_length] = [(); 6].map(|()| header.get_u64_ne());
    let path = take(path_length.try_into().ok()?)?;
    let data = take(data_length.try_into().ok()?)?;
    let operation = match kind {
        CREATE => Operation::Create,
        MKDIR => Operation::CreateDirectory,
        REMOVE => Operation::Remove,
        RENAME => Operation::Rename { to: decode_path(&data) },
        LINK => Operation::Link { to: decode_path(&data) },
        WRITE => Operation::Write { offset: argument.try_into().ok()?, data },
        TRUNCATE => Operation::Truncate { length: argument.try_into().ok()? },
        SYNC => Operation::Sync { started: Duration::from_nanos(argument) },
        _ => Operation::NoChange,
    };
    Some(Record { time: Duration::from_nanos(time), inode, path: decode_path(&path), operation })
}

fn decode_path(bytes: &[u8]) -> PathBuf {
    OsStr::from_bytes(bytes).into()
}
