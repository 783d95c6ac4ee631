//! Retained records: records that were in the same archive file as evicted records.
//!
//! Individual records cannot be removed from a hash chain. Eviction therefore deletes a whole archive file, after
//! copying the records of all other principals here. These records keep their node and sequence number, and thus their
//! event ID, and remain searchable. They are encrypted and authenticated like the archive, but are no longer part of a
//! chain.
//!
//! A file is `magic | header length | header | body` and is immutable. The length is a little-endian `u32`. Header and
//! body are encrypted and bound to the file number. The body is compressed and holds one frame per record: the node and
//! the sequence number (little-endian `u64` each), then the message.
//!
//! Nothing else refers to this directory, so releases that predate it can still open the trail.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use atomic_file::{PRIVATE, Replacement};
use key_service::{Barrier, SealedKind};
use prost::Message;
use storage::media;
use types::{NodeId, Timestamp};

use crate::store::run::{frames, message, push_frame, time};
use crate::store::usage::{Owner, Share, Usage};

/// Uncompressed bytes at which a file is full.
pub(crate) const FILE_BYTES: usize = 4 << 20;
/// Maximum header or body size accepted on read. A body can exceed `FILE_BYTES` because it ends with a complete record.
const PART_BYTES_LIMIT: usize = 2 * FILE_BYTES;
const MAGIC: &[u8; 8] = b"conclrt1";
const EXTENSION: &str = ".retained";
const TEMP_FILE: &str = "new";
const ZSTD_LEVEL: i32 = 1;

/// The retained files of a trail.
#[derive(Debug)]
pub(crate) struct Retained {
    dir: PathBuf,
    files: BTreeMap<u64, RetainedFile>,
    /// Highest file number, including damaged files.
    newest: u64,
    /// Names of the files whose header is damaged.
    pub(crate) damaged: Vec<String>,
}

/// The header of a retained file.
#[derive(Debug)]
pub(crate) struct RetainedFile {
    pub(crate) number: u64,
    pub(crate) earliest: Timestamp,
    pub(crate) latest: Timestamp,
    /// Uncompressed size of the body.
    pub(crate) body_bytes: u64,
    pub(crate) usage: Usage,
    bytes: u64,
}

/// The uncompressed body of a file.
#[derive(Default)]
pub(crate) struct Records(Vec<u8>);

#[derive(Message)]
struct Header {
    #[prost(uint64, tag = "1")]
    earliest_ms: u64,
    #[prost(uint64, tag = "2")]
    latest_ms: u64,
    #[prost(uint64, tag = "3")]
    body_bytes: u64,
    #[prost(message, repeated, tag = "4")]
    shares: Vec<StoredShare>,
}

#[derive(Message)]
struct StoredShare {
    #[prost(uint64, tag = "1")]
    bytes: u64,
    #[prost(bool, tag = "2")]
    is_unauthenticated: bool,
    #[prost(uint64, optional, tag = "3")]
    account: Option<u64>,
    #[prost(uint64, tag = "4")]
    caller: u64,
    #[prost(fixed64, tag = "5")]
    principal: u64,
}

impl Records {
    pub(crate) fn push(&mut self, node: NodeId, sequence: u64, message: &[u8]) {
        push_frame(&mut self.0, |bytes| {
            bytes.extend_from_slice(&node.0.to_le_bytes());
            bytes.extend_from_slice(&sequence.to_le_bytes());
            bytes.extend_from_slice(message);
        });
    }

    /// Returns the node, the sequence number and the message of each record.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeId, u64, &[u8])> {
        frames(&self.0).filter_map(|frame| {
            let (node, rest) = message(frame).split_first_chunk()?;
            let (sequence, message) = rest.split_first_chunk()?;
            Some((NodeId(u64::from_le_bytes(*node)), u64::from_le_bytes(*sequence), message))
        })
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn compress(&self) -> io::Result<Vec<u8>> {
        zstd::bulk::compress(&self.0, ZSTD_LEVEL)
    }

    pub(crate) fn decompress(packed: &[u8]) -> io::Result<Self> {
        zstd::bulk::decompress(packed, PART_BYTES_LIMIT).map(Self).map_err(damaged)
    }
}

impl Retained {
    /// Reads the headers in `dir`, which need not exist. Damaged files are logged and left alone.
    pub(crate) fn open(dir: &Path, barrier: &Barrier) -> io::Result<Self> {
        let mut retained = Self { dir: dir.to_owned(), files: BTreeMap::new(), newest: 0, damaged: Vec::new() };
        let entries = match fs::read_dir(dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(retained),
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            let name = entry.file_name();
            let Some(number) = name.to_str().and_then(|name| name.strip_suffix(EXTENSION)?.parse().ok()) else {
                continue;
            };
            retained.newest = retained.newest.max(number);
            let mut file = media::Reader::open(&dir.join(&name))?;
            match read_header(&mut file, barrier, number) {
                Ok(header) => _ = retained.files.insert(number, header.into_file(number, entry.metadata()?.len())),
                Err(error) if is_damage(&error) => {
                    tracing::error!(%error, number, "a retained audit file is damaged");
                    retained.damaged.push(name_of(number));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(retained)
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = &RetainedFile> {
        self.files.values()
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.files().map(|file| file.bytes).sum()
    }

    pub(crate) fn read(&self, barrier: &Barrier, number: u64) -> io::Result<Records> {
        let mut file = media::Reader::open(&self.dir.join(name_of(number)))?;
        read_header(&mut file, barrier, number)?;
        let mut sealed = Vec::new();
        file.take(PART_BYTES_LIMIT as u64).read_to_end(&mut sealed)?;
        let packed = barrier.open(SealedKind::AuditBlock, &binding(number), &sealed).map_err(damaged)?;
        Records::decompress(&packed)
    }

    /// Writes a new file durably, and returns its number.
    pub(crate) fn write(&mut self, barrier: &Barrier, records: &Records) -> io::Result<u64> {
        let messages = || records.iter().map(|(_, _, message)| message);
        let times = || messages().map(|message| time(message).as_millis());
        let mut usage = Usage::default();
        usage.measure(messages())?;
        let header = Header {
            earliest_ms: times().min().unwrap_or(0),
            latest_ms: times().max().unwrap_or(0),
            body_bytes: records.bytes() as u64,
            shares: usage.bounded().0.into_iter().map(|(share, bytes)| StoredShare::of(share, bytes)).collect(),
        };
        self.newest += 1;
        let number = self.newest;
        let sealed = barrier.seal(SealedKind::AuditTable, &binding(number), &header.encode_to_vec());
        let length = u32::try_from(sealed.len()).map_err(io::Error::other)?.to_le_bytes();
        let body = barrier.seal(SealedKind::AuditBlock, &binding(number), &records.compress()?);
        let content = [MAGIC.as_slice(), length.as_slice(), sealed.as_slice(), body.as_slice()].concat();
        if !self.dir.is_dir() {
            DirBuilder::new().mode(0o700).create(&self.dir)?;
            self.dir.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())?;
        }
        let path = self.dir.join(name_of(number));
        let temporary = self.dir.join(TEMP_FILE);
        Replacement::write(&path, temporary, PRIVATE, |file| file.write_all(&content))?.commit()?;
        self.files.insert(number, header.into_file(number, content.len() as u64));
        Ok(number)
    }

    pub(crate) fn delete(&mut self, number: u64) -> io::Result<()> {
        fs::remove_file(self.dir.join(name_of(number)))?;
        self.files.remove(&number);
        File::open(&self.dir)?.sync_all()
    }
}

impl Header {
    fn into_file(self, number: u64, bytes: u64) -> RetainedFile {
        let usage = Usage(self.shares.iter().map(|stored| (stored.share(), stored.bytes)).collect()).scaled_to(bytes);
        let [earliest, latest] = [self.earliest_ms, self.latest_ms].map(Timestamp::from_millis);
        RetainedFile { number, earliest, latest, body_bytes: self.body_bytes, usage, bytes }
    }
}

impl StoredShare {
    const fn of(Share { owner, principal }: Share, bytes: u64) -> Self {
        let (account, caller) = match owner {
            Owner::Account { account, caller } => (Some(account), caller),
            Owner::Unauthenticated | Owner::Cluster => (None, 0),
        };
        Self { bytes, is_unauthenticated: matches!(owner, Owner::Unauthenticated), account, caller, principal }
    }

    const fn share(&self) -> Share {
        let owner = match self.account {
            Some(account) => Owner::Account { account, caller: self.caller },
            None if self.is_unauthenticated => Owner::Unauthenticated,
            None => Owner::Cluster,
        };
        Share { owner, principal: self.principal }
    }
}

/// Returns whether an error means that the content of a file is lost. Other errors may be temporary.
pub(crate) fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof)
}

fn damaged(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

fn read_header(file: &mut media::Reader, barrier: &Barrier, number: u64) -> io::Result<Header> {
    let mut magic = [0; MAGIC.len()];
    let mut length = [0; 4];
    file.read_exact(&mut magic)?;
    file.read_exact(&mut length)?;
    let length = usize::try_from(u32::from_le_bytes(length)).map_err(damaged)?;
    if magic != *MAGIC || length > PART_BYTES_LIMIT {
        return Err(damaged("not a file of retained audit records"));
    }
    let mut sealed = vec![0; length];
    file.read_exact(&mut sealed)?;
    let header = barrier.open(SealedKind::AuditTable, &binding(number), &sealed).map_err(damaged)?;
    Header::decode(header.as_slice()).map_err(damaged)
}

fn name_of(number: u64) -> String {
    format!("{number:010}{EXTENSION}")
}

/// Returns the associated data for a file's parts. Its length differs from that of any associated data in the archive.
fn binding(number: u64) -> Vec<u8> {
    [MAGIC.as_slice(), b"/", number.to_le_bytes().as_slice()].concat()
}
