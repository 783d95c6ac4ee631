//! Data directory ownership, recorded in the marker file `node`.
//!
//! A node that has voted must not vote again under the same ID without its log, and must still have everything it
//! acknowledged. The first start therefore writes the marker after creating the log and state and before starting Raft,
//! and every later start requires the log, or at least the record of its end.
//!
//! The marker also holds a random directory ID, which is recorded in the membership too. Every peer request specifies
//! the ID of the target directory, and a node with a different directory rejects the request. A node that reuses an old
//! node ID with an empty disk therefore neither votes nor responds.
//!
//! A directory restored from a stale copy has the right ID, a log and a state, but lacks whatever the node acknowledged
//! after the copy was taken. To detect this, the marker also counts boots.
//!
//! Finally, the marker records the highest [`Level`] of any data in the directory, so that a binary that does not
//! support that level can report it before opening anything else.
//!
//! A second copy, `log/node`, is used if the marker is damaged or missing. Both are durable before a change takes
//! effect. Releases up to 0.3.0 do not update the copy, but peers reject its outdated boots like those of any stale
//! copy.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use state::{Boot, Boots, Level, Levels, UnknownLevel};
use storage::log::EndRecord;
use storage::media;
use storage::repairs::{self, Component};
use types::{ClusterId, NodeId};

use crate::base::data_dir::boot_text::{boots_from_text, boots_to_text};
use crate::base::data_dir::incomplete_dir::is_incomplete_dir;
use crate::base::data_dir::loss::Loss;
use crate::base::data_dir::recovery_files::COMMITTED as RECOVERY;
use crate::base::data_dir::tombstone::{NextEpoch, Tombstone};

pub(crate) use state::DataId;

pub(crate) const MARKER: &str = "node";
pub const LOG: &str = "log";
pub const STATE: &str = "state";
const INCOMING: &str = "incoming";
/// The audit trail, managed by the `audit` crate. The other nodes hold copies of it.
const AUDIT: &str = "audit";
const LOG_EXTENSION: &str = "log";
const ASIDE_PREFIX: &str = "aside-";
/// The marker's first line: file type and format version.
const FORMAT: &str = "conclave node 2";
/// The original format, which does not record boots.
const FIRST_FORMAT: &str = "conclave node 1";
/// The format for data above the first level. Releases that predate levels reject this format but can read the others.
const LEVEL_FORMAT: &str = "conclave node 3";
/// Prefix of the second line. All future formats must keep this line, so that any release can report the level.
const LEVEL_LINE: &str = "level ";
/// A generous limit on the marker's size.
const MARKER_BYTES: u64 = 4_096;

/// The advice for a node whose data cannot be used, without a final period.
pub const REPLACE_NODE_STEPS: &str = "To reuse the machine, create a token with `conclave cluster replace-node` and \
     run `conclave join` on it. To replace it without a join token, use `conclave operator issue-node`, \
     `conclave server --rejoin`, `conclave cluster add-node` and `conclave cluster remove-node`. See \
     \"Replace a node\" in the manual";

/// Why this node must not use a data directory.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// This binary does not support the level of the data.
    #[error(transparent)]
    Level(#[from] UnknownLevel),
    #[error(
        "{} belongs to node {found} of cluster {cluster}; to start with another node ID, move the existing data \
         aside with `conclave server --rejoin`",
        dir.display()
    )]
    Foreign { dir: PathBuf, found: NodeId, cluster: ClusterId },
    /// The node has run here before, but its log is missing.
    #[error(
        "node {node} previously stored data in {}, but its {part} is missing; a node that has lost its log \
         must not vote again under the same ID. {REPLACE_NODE_STEPS}. If this was the only node, save what is left \
         with `conclave backup create --from-data-dir` and restore that backup",
        dir.display()
    )]
    Lost { dir: PathBuf, node: NodeId, part: &'static str },
    /// The directory was rolled back to a stale copy.
    #[error(
        "the data directory {} is a stale copy of node {node}'s data: the cluster has seen a later state, so \
         acknowledged writes or votes may be missing. {REPLACE_NODE_STEPS}",
        dir.display()
    )]
    OlderCopy { dir: PathBuf, node: NodeId },
    /// The cluster was restored or recovered without this node.
    #[error(
        "the cluster was restored or recovered without this node on {next_epoch}. The node's data remains in {}. If that was \
         a mistake, stop the new cluster and run `conclave cluster unfence` here. Otherwise, to reuse this machine, \
         create a token with `conclave cluster join-token create` and run `conclave join` here",
        dir.display()
    )]
    Superseded { dir: PathBuf, next_epoch: NextEpoch },
    /// A command was interrupted while creating the directory.
    #[error("{} is incomplete because `conclave restore` was interrupted: run the command again", .0.display())]
    Incomplete(PathBuf),
    /// A recovery was interrupted after its point of no return.
    #[error("{} is incomplete because `conclave cluster recover --apply` was interrupted: run the command again", .0.display())]
    Recovering(PathBuf),
    /// The node's own data is intact, so there is nothing to set aside.
    #[error(
        "node {node} already has its data in {}. If you already ran `--rejoin`, the rejoin has completed: start the \
         node without the flag. Rejoining is only for a node that has lost its data, and requires a new ID. \
         {REPLACE_NODE_STEPS}",
        dir.display()
    )]
    HasData { dir: PathBuf, node: NodeId },
    /// Rejoining requires a new node ID.
    #[error("{} belonged to node {node}, and that ID cannot be reused. {REPLACE_NODE_STEPS}", dir.display())]
    IdUsed { dir: PathBuf, node: NodeId },
    /// The directory contains data but no marker.
    #[error("{} contains data but no `node` file that identifies its owner; move the data elsewhere manually, and do \
         not delete it", dir.display())]
    Unknown { dir: PathBuf },
    /// The marker is corrupt or has an unsupported format.
    #[error("{} is damaged or has an unsupported format version. {REPLACE_NODE_STEPS}", path.display())]
    Damaged { path: PathBuf },
    #[error("{} is in use by a running server", dir.display())]
    InUse { dir: PathBuf },
    #[error("cannot {what} {}", path.display())]
    Io { what: &'static str, path: PathBuf, source: io::Error },
}

pub(crate) fn failed<'a>(what: &'static str, path: &'a Path) -> impl FnOnce(io::Error) -> DataDirError + 'a {
    move |source| DataDirError::Io { what, path: path.to_owned(), source }
}

fn random_bytes<const N: usize>() -> io::Result<[u8; N]> {
    let mut random = [0; N];
    getrandom::fill(&mut random).map_err(io::Error::other)?;
    Ok(random)
}

/// The contents of the `node` file.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Marker {
    cluster: ClusterId,
    node: NodeId,
    data: DataId,
    /// Absent in the first format, which did not count boots.
    boots: Option<Boots>,
    /// Set if the directory must never be used again.
    tombstone: Option<Tombstone>,
    /// The highest level of any data in the directory.
    level: Level,
    /// Set from the loss of synced data until the node has been refilled.
    loss: Option<Loss>,
}

impl Marker {
    fn encode(&self) -> String {
        let Self { cluster, node, data, boots, tombstone, level, loss } = self;
        let format =
            if *level > Level::FIRST { format!("{LEVEL_FORMAT}\n{LEVEL_LINE}{level}") } else { FORMAT.to_owned() };
        let mut text = format!("{format}\ncluster {cluster}\nid {node}\ndata {data}\n");
        if let Some(boots) = boots {
            text += &format!("boots {}\n", boots_to_text(boots));
        }
        text += &format!("copy {}\n", Tombstone::to_text(*tombstone));
        if let Some(loss) = loss {
            text += &format!("lost {}\n", loss.to_text());
        }
        let checksum = crc32c::crc32c(text.as_bytes());
        format!("{text}crc32c {checksum:08x}\n")
    }

    fn decode(text: &str) -> Option<Self> {
        let mut lines = verified(text)?.lines();
        let format = lines.next()?;
        let level = match format {
            LEVEL_FORMAT => Level(lines.next()?.strip_prefix(LEVEL_LINE)?.parse().ok()?),
            _ => Level::FIRST,
        };
        let cluster = lines.next()?.strip_prefix("cluster ")?.parse().ok()?;
        let node = NodeId(lines.next()?.strip_prefix("id ")?.parse().ok()?);
        let data = DataId::from_text(lines.next()?.strip_prefix("data ")?)?;
        let (boots, tombstone) = match format {
            FIRST_FORMAT => (None, None),
            FORMAT | LEVEL_FORMAT => {
                let boots = boots_from_text(lines.next()?.strip_prefix("boots ")?)?;
                (Some(boots), Tombstone::from_text(lines.next()?.strip_prefix("copy ")?)?)
            }
            _ => return None,
        };
        let loss = match lines.next() {
            Some(line) => Some(Loss::from_text(line.strip_prefix("lost ")?)?),
            None => None,
        };
        lines.next().is_none().then_some(Self { cluster, node, data, boots, tombstone, level, loss })
    }

    fn read(dir: &Path) -> Result<Option<Self>, DataDirError> {
        let Some(text) = read_text(dir)? else { return Ok(None) };
        Self::decode(&text).map(Some).ok_or_else(|| DataDirError::Damaged { path: dir.join(MARKER) })
    }

    /// Writes the marker atomically and durably.
    fn write(&self, dir: &Path) -> Result<(), DataDirError> {
        let path = dir.join(MARKER);
        atomic_file::replace(&path, self.encode().as_bytes()).map_err(failed("write", &path))?;
        let copy = dir.join(LOG).join(MARKER);
        // The marker itself is intact if this write is torn.
        media::overwrite(&copy, self.encode().as_bytes()).map_err(failed("write", &copy))
    }
}

/// Returns the text before the checksum, if the checksum matches.
fn verified(text: &str) -> Option<&str> {
    let (content, checksum) = text.strip_suffix('\n')?.rsplit_once("crc32c ")?;
    (checksum == format!("{:08x}", crc32c::crc32c(content.as_bytes()))).then_some(content)
}

fn is_intact(text: Option<&str>) -> bool {
    text.and_then(verified).is_some()
}

/// Reads the text of the marker, or of its copy if only that is intact.
fn read_text(dir: &Path) -> Result<Option<String>, DataDirError> {
    let text = read_file(dir)?;
    if is_intact(text.as_deref()) {
        return Ok(text);
    }
    let copy = read_file(&dir.join(LOG)).ok().flatten();
    Ok(if is_intact(copy.as_deref()) { copy } else { text })
}

/// Reads the `node` file in `dir`. Returns `None` if it is missing, and an empty string if it is too large or not
/// UTF-8.
fn read_file(dir: &Path) -> Result<Option<String>, DataDirError> {
    let path = dir.join(MARKER);
    let length = match fs::metadata(&path) {
        Ok(metadata) => metadata.len(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(failed("read", &path)(error)),
    };
    let bytes = if length > MARKER_BYTES { Vec::new() } else { media::read(&path).map_err(failed("read", &path))? };
    Ok(Some(String::from_utf8(bytes).unwrap_or_default()))
}

/// Returns the highest level of any data in `dir`, regardless of which release wrote it, or `None` if the directory has
/// no data.
pub fn level_of_data(dir: &Path) -> Result<Option<Level>, DataDirError> {
    let Some(text) = read_text(dir)? else { return Ok(None) };
    let level = text.lines().nth(1).and_then(|line| line.strip_prefix(LEVEL_LINE)?.parse().ok());
    Ok(Some(level.map_or(Level::FIRST, Level)))
}

/// Rejects a data directory whose level this binary does not support.
pub(crate) fn ensure_level_supported(dir: &Path, known: Levels) -> Result<(), DataDirError> {
    Ok(known.check_supported(level_of_data(dir)?.unwrap_or(Level::FIRST))?)
}

/// Rejects a directory left incomplete by an interrupted command.
pub(crate) fn ensure_complete(dir: &Path) -> Result<(), DataDirError> {
    let is_whole = !is_incomplete_dir(dir).map_err(failed("read", dir))?;
    if !is_whole {
        return Err(DataDirError::Incomplete(dir.to_owned()));
    }
    let is_recovering = dir.join(RECOVERY).try_exists().map_err(failed("read", dir))?;
    if is_recovering { Err(DataDirError::Recovering(dir.to_owned())) } else { Ok(()) }
}

/// A node's claim to a data directory, checked at startup.
pub(crate) struct Claim {
    dir: PathBuf,
    pub(crate) cluster: ClusterId,
    pub(crate) node: NodeId,
    known: Option<Marker>,
}

impl Claim {
    /// Returns the claim of the node that `dir` belongs to, even if it has a tombstone, or `None` if it has no marker.
    pub(crate) fn of_owner(dir: &Path) -> Result<Option<Self>, DataDirError> {
        let claim = |marker: Marker| Self {
            dir: dir.to_owned(),
            cluster: marker.cluster,
            node: marker.node,
            known: Some(marker),
        };
        Ok(Marker::read(dir)?.map(claim))
    }

    /// Returns the counter of the previous boot.
    pub(crate) fn last_boot(&self) -> Option<u64> {
        Some(self.known.as_ref()?.boots.as_ref()?.last().counter)
    }

    /// See [`DataDir::loss`].
    pub(crate) fn loss(&self) -> Option<Loss> {
        self.known.as_ref()?.loss
    }

    /// Checks that the node may use `dir`. Call this before opening or creating anything in it.
    pub(crate) fn check(dir: &Path, cluster: ClusterId, node: NodeId) -> Result<Self, DataDirError> {
        let known = Marker::read(dir)?;
        if let Some(marker) = &known {
            if (marker.cluster, marker.node) != (cluster, node) {
                let found = marker.node;
                let cluster = marker.cluster;
                return Err(DataDirError::Foreign { dir: dir.to_owned(), found, cluster });
            }
            if let Some(reason) = marker.tombstone {
                return Err(reason.startup_error(dir, node));
            }
            if !has_segments(dir)? && !EndRecord::path(&dir.join(LOG)).exists() {
                return Err(DataDirError::Lost { dir: dir.to_owned(), node, part: "log" });
            }
        }
        Ok(Self { dir: dir.to_owned(), cluster, node, known })
    }

    /// Durably records the directory's owner and this boot. Call this once the log and state exist. `holds_data`
    /// indicates whether they contain any data; on a first start, the marker is written before any data.
    pub(crate) fn finalize(self, holds_data: bool) -> Result<DataDir, DataDirError> {
        let is_from_copy = self.known.is_some() && !is_intact(read_file(&self.dir)?.as_deref());
        let marker = match self.known {
            Some(marker) => marker,
            None if holds_data => return Err(DataDirError::Unknown { dir: self.dir }),
            None => {
                let data = DataId(random_bytes().map_err(failed("generate an ID for", &self.dir))?);
                let cluster = self.cluster;
                let node = self.node;
                Marker { cluster, node, data, boots: None, tombstone: None, level: Level::FIRST, loss: None }
            }
        };
        let mut dir = DataDir { dir: self.dir, marker, level: Level::FIRST };
        dir.record_boot()?;
        if is_from_copy {
            repairs::record(Component::Metadata, "restored the `node` file from its copy");
        }
        Ok(dir)
    }
}

/// The data directory of a running node, with its marker.
pub(crate) struct DataDir {
    dir: PathBuf,
    marker: Marker,
    /// The most recently recorded level of the state.
    level: Level,
}

impl DataDir {
    pub(crate) fn id(&self) -> DataId {
        self.marker.data
    }

    pub(crate) fn path(&self) -> &Path {
        &self.dir
    }

    /// Returns what the node has lost, unless it has been refilled since.
    pub(crate) fn loss(&self) -> Option<Loss> {
        self.marker.loss
    }

    pub(crate) fn set_loss(&mut self, loss: Option<Loss>) -> Result<(), DataDirError> {
        self.write(Marker { loss, ..self.marker.clone() })
    }

    /// Rewrites the marker and its copy if either is damaged or missing.
    pub(crate) fn scrub(&self) -> Result<(), DataDirError> {
        let is_readable = |dir: &Path| read_file(dir).is_ok_and(|text| is_intact(text.as_deref()));
        if !is_readable(&self.dir) || !is_readable(&self.dir.join(LOG)) {
            self.marker.write(&self.dir)?;
            repairs::record(Component::Metadata, "rewrote the damaged `node` file");
        }
        Ok(())
    }

    /// Returns the boots to report to peers, starting from a boot that is known to be in the replicated state.
    pub(crate) fn boots(&self) -> Option<&Boots> {
        self.marker.boots.as_ref()
    }

    /// Durably records a new boot.
    pub(crate) fn record_boot(&mut self) -> Result<(), DataDirError> {
        let nonce = u64::from_be_bytes(random_bytes().map_err(failed("generate a nonce for", &self.dir))?);
        let boots = match self.marker.boots.clone() {
            Some(mut boots) => {
                boots.push_boot(nonce);
                Some(boots)
            }
            None => Boots::new(1, vec![nonce]),
        };
        self.write(Marker { boots, ..self.marker.clone() })
    }

    /// Records that `boot` is in the replicated state, so earlier boots no longer need to be reported.
    pub(crate) fn mark_registered(&mut self, boot: Boot) -> Result<(), DataDirError> {
        let mut boots = self.marker.boots.clone();
        if boots.as_mut().is_some_and(|boots| boots.trim_before(boot)) {
            self.write(Marker { boots, ..self.marker.clone() })?;
        }
        Ok(())
    }

    /// Returns the highest level of any data in the directory.
    pub(crate) fn level(&self) -> Level {
        self.marker.level
    }

    /// Durably records the level of future writes. A downgrade does not lower the marker's level, because the files
    /// still contain data written before it.
    pub(crate) fn record_level(&mut self, level: Level) -> Result<(), DataDirError> {
        self.level = level;
        self.write_level(level.max(self.marker.level))
    }

    /// Records that no data written above `level` remains.
    pub(crate) fn mark_clean_above(&mut self, level: Level) -> Result<(), DataDirError> {
        // The level may have been raised in the meantime.
        self.write_level(level.max(self.level))
    }

    fn write_level(&mut self, level: Level) -> Result<(), DataDirError> {
        if level == self.marker.level { Ok(()) } else { self.write(Marker { level, ..self.marker.clone() }) }
    }

    /// Records that the directory must never be used again under its node ID.
    pub(crate) fn write_tombstone(&mut self, reason: Tombstone) -> Result<(), DataDirError> {
        self.write(Marker { tombstone: Some(reason), ..self.marker.clone() })
    }

    /// Returns the error shown to an operator who tries to start a node from this tombstoned directory.
    pub(crate) fn startup_error(&self, reason: Tombstone) -> DataDirError {
        reason.startup_error(&self.dir, self.marker.node)
    }

    fn write(&mut self, marker: Marker) -> Result<(), DataDirError> {
        marker.write(&self.dir)?;
        self.marker = marker;
        Ok(())
    }
}

/// Runs the startup checks on a data directory without modifying it.
///
/// # Errors
/// Returns the error that startup would fail with.
pub fn check_data_dir(dir: &Path, cluster: ClusterId, node: NodeId, known: Levels) -> Result<(), DataDirError> {
    ensure_complete(dir)?;
    ensure_level_supported(dir, known)?;
    Claim::check(dir, cluster, node).map(drop)
}

/// Lets a node start again that a later epoch has fenced. Returns that epoch, or `None` if the node was not fenced.
///
/// # Errors
/// Fails if a server is using `dir`, or if it is a stale copy, which can never be used safely.
pub fn unfence(dir: &Path) -> Result<Option<NextEpoch>, DataDirError> {
    let _lock = lock(dir)?;
    let missing = || failed("find a node's data in", dir)(io::ErrorKind::NotFound.into());
    let marker = Marker::read(dir)?.ok_or_else(missing)?;
    match marker.tombstone {
        None => Ok(None),
        Some(Tombstone::Superseded(epoch)) => Marker { tombstone: None, ..marker }.write(dir).map(|()| Some(epoch)),
        Some(stale) => Err(stale.startup_error(dir, marker.node)),
    }
}

/// Moves a node's log, state and audit trail into the subdirectory `aside-STAMP`, so that a node with a new ID can
/// start in `dir`. Other files, such as the keyring, stay in place. Returns the subdirectory, or `None` if `dir` has no
/// marker.
///
/// # Errors
/// Fails without changing anything if `dir` or a previously set-aside directory belonged to `node` itself, or if a
/// running server is using `dir`.
pub fn set_aside(dir: &Path, node: NodeId, stamp: &str) -> Result<Option<PathBuf>, DataDirError> {
    let used = |dir: &Path| DataDirError::IdUsed { dir: dir.to_owned(), node };
    for earlier in set_aside_dirs(dir)? {
        let marker = read_text(&earlier)?.and_then(|text| Marker::decode(&text));
        if marker.is_some_and(|marker| marker.node == node) {
            return Err(used(&earlier));
        }
    }
    let parts: Vec<&str> =
        [LOG, STATE, INCOMING, AUDIT, RECOVERY, MARKER].into_iter().filter(|part| dir.join(part).exists()).collect();
    match Marker::read(dir) {
        Ok(Some(marker)) if marker.node == node => {
            let is_whole = Claim::check(dir, marker.cluster, node).is_ok();
            return Err(if is_whole { DataDirError::HasData { dir: dir.to_owned(), node } } else { used(dir) });
        }
        // If the unknown owner is `node` itself, its peers will reject the new directory.
        Ok(Some(_)) | Err(DataDirError::Damaged { .. }) => {}
        // The directory is empty, or its first start was interrupted. The next start reuses it if it contains no data.
        Ok(None) => return Ok(None),
        Err(error) => return Err(error),
    }
    let _lock = lock(dir)?;
    let aside = dir.join(format!("{ASIDE_PREFIX}{stamp}"));
    DirBuilder::new().mode(0o700).create(&aside).map_err(failed("make", &aside))?;
    // Move the marker last, so that an interrupted move is detected as missing data.
    for part in parts {
        let from = dir.join(part);
        let to = aside.join(part);
        fs::rename(&from, &to).and_then(|()| sync(&aside)).map_err(failed("move", &from))?;
    }
    sync(dir).map_err(failed("sync", dir))?;
    Ok(Some(aside))
}

/// Fails if a running server is using `dir`.
pub fn ensure_not_in_use(dir: &Path) -> Result<(), DataDirError> {
    lock(dir).map(drop)
}

/// Lists the directories that were set aside earlier.
pub(crate) fn set_aside_dirs(dir: &Path) -> Result<Vec<PathBuf>, DataDirError> {
    let mut found = Vec::new();
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(found),
        Err(error) => return Err(failed("list", dir)(error)),
    };
    for entry in entries {
        let entry = entry.map_err(failed("list", dir))?;
        if entry.file_name().to_str().is_some_and(|name| name.starts_with(ASIDE_PREFIX)) {
            found.push(entry.path());
        }
    }
    Ok(found)
}

/// Acquires the log lock, which a running server holds.
pub(crate) fn lock(dir: &Path) -> Result<Option<File>, DataDirError> {
    let log = dir.join(LOG);
    if !log.exists() {
        return Ok(None);
    }
    let handle = File::open(&log).map_err(failed("open", &log))?;
    match flock(&handle, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(Some(handle)),
        Err(rustix::io::Errno::WOULDBLOCK) => Err(DataDirError::InUse { dir: dir.to_owned() }),
        Err(error) => Err(failed("lock", &log)(error.into())),
    }
}

pub(crate) fn has_segments(data_dir: &Path) -> Result<bool, DataDirError> {
    let dir = &data_dir.join(LOG);
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(failed("list", dir)(error)),
    };
    for entry in entries {
        if entry.map_err(failed("list", dir))?.path().extension().is_some_and(|it| it == LOG_EXTENSION) {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(crate) fn sync(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use std::fmt;

    use super::*;

    const CLUSTER: ClusterId = ClusterId([7; 16]);

    /// Creates a directory in which node 3 has run, without a copy of the marker.
    fn used() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        let claim = Claim::check(dir.path(), CLUSTER, NodeId(3)).unwrap();
        for part in [LOG, STATE] {
            fs::create_dir(dir.path().join(part)).unwrap();
        }
        fs::write(dir.path().join("log/0000000001.log"), "").unwrap();
        fs::write(dir.path().join("state/db"), "").unwrap();
        fs::write(dir.path().join("keyring"), "k").unwrap();
        claim.finalize(false).unwrap();
        fs::remove_file(dir.path().join(LOG).join(MARKER)).unwrap();
        dir
    }

    fn text(error: impl fmt::Display) -> String {
        error.to_string()
    }

    #[test]
    fn directory_keeps_its_id_and_owner() {
        let dir = used();
        let data = |claim: Claim| claim.finalize(false).unwrap().id();
        let first = data(Claim::check(dir.path(), CLUSTER, NodeId(3)).unwrap());
        assert_eq!(first, data(Claim::check(dir.path(), CLUSTER, NodeId(3)).unwrap()));
        let foreign = Claim::check(dir.path(), CLUSTER, NodeId(4)).err().unwrap();
        assert!(text(foreign).contains("belongs to node 3"));
        assert!(Claim::check(dir.path(), ClusterId([8; 16]), NodeId(3)).is_err());
    }

    fn start(dir: &Path) -> DataDir {
        Claim::check(dir, CLUSTER, NodeId(3)).unwrap().finalize(false).unwrap()
    }

    fn boots(dir: &DataDir) -> Boots {
        dir.boots().unwrap().clone()
    }

    #[test]
    fn every_start_records_a_new_nonce() {
        let dir = used();
        let second = boots(&start(dir.path()));
        let third = boots(&start(dir.path()));
        assert_eq!((second.last().counter, third.last().counter), (2, 3));
        assert_eq!(third.first().counter, 1);
        assert_eq!(third.nonces()[..2], *second.nonces());
        assert_ne!(third.nonces()[1], third.nonces()[2]);
        let mut running = start(dir.path());
        running.record_boot().unwrap();
        running.mark_registered(third.last()).unwrap();
        let again = boots(&start(dir.path()));
        assert_eq!((again.first(), again.last().counter), (third.last(), 6));
    }

    #[test]
    fn first_format_opens_and_starts_counting() {
        let dir = used();
        let Marker { cluster, node, data, .. } = Marker::read(dir.path()).unwrap().unwrap();
        let text = format!("conclave node 1\ncluster {cluster}\nid {node}\ndata {data}\n");
        let checksum = crc32c::crc32c(text.as_bytes());
        fs::write(dir.path().join(MARKER), format!("{text}crc32c {checksum:08x}\n")).unwrap();
        let opened = start(dir.path());
        assert_eq!((opened.id(), boots(&opened).last().counter), (data, 1));
        assert_eq!(boots(&start(dir.path())).last().counter, 2);
    }

    #[test]
    fn older_copy_never_starts_again() {
        let dir = used();
        start(dir.path()).write_tombstone(Tombstone::OlderCopy).unwrap();
        let rejected = text(Claim::check(dir.path(), CLUSTER, NodeId(3)).err().unwrap());
        assert!(rejected.contains("is a stale copy") && rejected.contains("server --rejoin"), "{rejected}");
        assert!(matches!(set_aside(dir.path(), NodeId(3), "x"), Err(DataDirError::IdUsed { .. })));
        set_aside(dir.path(), NodeId(4), "x").unwrap().unwrap();
    }

    #[test]
    fn superseded_directory_fails_every_start() {
        let dir = used();
        let next_epoch = NextEpoch { epoch: 2, at: types::Timestamp::from_millis(1_798_070_400_000) };
        start(dir.path()).write_tombstone(Tombstone::Superseded(next_epoch)).unwrap();
        for _ in 0..2 {
            let rejected = text(check_data_dir(dir.path(), CLUSTER, NodeId(3), Levels::SUPPORTED).unwrap_err());
            let message =
                "the cluster was restored or recovered without this node on 2026-12-24. The node's data remains in ";
            assert!(rejected.starts_with(message) && rejected.contains("join-token create"), "{rejected}");
        }
    }

    #[test]
    fn stale_copy_cannot_be_unfenced() {
        let dir = used();
        assert_eq!(unfence(dir.path()).unwrap(), None);
        start(dir.path()).write_tombstone(Tombstone::OlderCopy).unwrap();
        assert!(matches!(unfence(dir.path()), Err(DataDirError::OlderCopy { .. })));
    }

    #[test]
    fn incomplete_directory_does_not_start() {
        let dir = tempfile::tempdir().unwrap();
        let created = crate::base::data_dir::incomplete_dir::IncompleteDirs::begin(dir.path(), &[], |_| false).unwrap();
        let check = || check_data_dir(dir.path(), CLUSTER, NodeId(3), Levels::SUPPORTED);
        assert!(text(check().unwrap_err()).ends_with("run the command again"));
        created.finish().unwrap();
        check().unwrap();
    }

    #[test]
    fn largest_marker_round_trips() {
        let dir = used();
        for _ in 0..Boots::MAX + 10 {
            start(dir.path());
        }
        assert_eq!(boots(&start(dir.path())).nonces().len(), Boots::MAX);
        assert!(fs::metadata(dir.path().join(MARKER)).unwrap().len() < MARKER_BYTES);
    }

    #[test]
    fn missing_log_prevents_start() {
        let dir = used();
        fs::remove_file(dir.path().join("log/0000000001.log")).unwrap();
        let rejected = text(Claim::check(dir.path(), CLUSTER, NodeId(3)).err().unwrap());
        assert!(rejected.contains("its log is missing") && rejected.contains("server --rejoin"), "{rejected}");
    }

    #[test]
    fn damaged_marker_is_restored_from_its_copy() {
        let dir = used();
        let path = dir.path().join(MARKER);
        let loss = Some(Loss { last: None, is_exact: false });
        let mut first = start(dir.path());
        first.set_loss(loss).unwrap();
        fs::write(&path, "conclave node 3\nlevel 99\n").unwrap();
        check_data_dir(dir.path(), CLUSTER, NodeId(3), Levels::SUPPORTED).unwrap();
        fs::remove_file(&path).unwrap();
        let second = start(dir.path());
        assert_eq!((second.id(), second.loss(), boots(&second).last().counter), (first.id(), loss, 3));
        assert!(path.exists());
    }

    #[test]
    fn damaged_marker_is_set_aside() {
        let dir = used();
        fs::write(dir.path().join(MARKER), "damaged").unwrap();
        assert!(set_aside(dir.path(), NodeId(4), "x").unwrap().is_some());
        assert_eq!(set_aside(dir.path(), NodeId(5), "y").unwrap(), None);
    }

    #[test]
    fn first_level_keeps_old_marker_format() {
        let dir = used();
        let first_line = || fs::read_to_string(dir.path().join(MARKER)).unwrap().lines().next().unwrap().to_owned();
        let mut opened = start(dir.path());
        opened.record_level(Level::FIRST).unwrap();
        assert_eq!(first_line(), FORMAT);

        opened.record_level(Level(3)).unwrap();
        let mut opened = start(dir.path());
        assert_eq!(
            (opened.level(), level_of_data(dir.path()).unwrap().unwrap(), first_line().as_str()),
            (Level(3), Level(3), LEVEL_FORMAT)
        );
        // After a downgrade, the files keep their level until they are rewritten.
        opened.record_level(Level(2)).unwrap();
        assert_eq!(opened.level(), Level(3));
        opened.mark_clean_above(Level::FIRST).unwrap();
        assert_eq!(opened.level(), Level(2));
        opened.record_level(Level::FIRST).unwrap();
        opened.mark_clean_above(Level::FIRST).unwrap();
        assert_eq!(first_line(), FORMAT);
        start(dir.path());
    }

    #[test]
    fn unknown_level_is_reported_for_any_format() {
        let dir = used();
        fs::write(dir.path().join(MARKER), "conclave node 9\nlevel 99\nof a later form\n").unwrap();
        let rejected = check_data_dir(dir.path(), CLUSTER, NodeId(3), Levels::SUPPORTED).unwrap_err();
        assert!(matches!(rejected, DataDirError::Level(_)), "{rejected}");
        assert!(text(rejected).starts_with("this data has cluster version 99: conclave "));
    }

    #[test]
    fn every_marker_bit_flip_is_detected() {
        let dir = used();
        let path = dir.path().join(MARKER);
        let valid = fs::read(&path).unwrap();
        for bit in 0..valid.len() * 8 {
            let mut bad = valid.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            fs::write(&path, bad).unwrap();
            assert!(Claim::check(dir.path(), CLUSTER, NodeId(3)).is_err(), "bit {bit}");
        }
        for length in 0..valid.len() {
            fs::write(&path, &valid[..length]).unwrap();
            assert!(Claim::check(dir.path(), CLUSTER, NodeId(3)).is_err(), "length {length}");
        }
    }

    #[test]
    fn unreadable_marker_is_an_io_error() {
        let dir = used();
        let path = dir.path().join(MARKER);
        fs::remove_file(&path).unwrap();
        fs::create_dir(&path).unwrap();
        let rejected = Claim::check(dir.path(), CLUSTER, NodeId(3)).err().unwrap();
        assert!(matches!(rejected, DataDirError::Io { what: "read", .. }), "{rejected}");
    }

    #[test]
    fn check_matches_startup_errors() {
        let dir = used();
        let check = |node| check_data_dir(dir.path(), CLUSTER, NodeId(node), Levels::SUPPORTED);
        check(3).unwrap();
        assert!(matches!(check(4), Err(DataDirError::Foreign { found: NodeId(3), .. })));
        let marker = Marker::read(dir.path()).unwrap().unwrap();
        Marker { tombstone: Some(Tombstone::OlderCopy), ..marker.clone() }.write(dir.path()).unwrap();
        assert!(matches!(check(3), Err(DataDirError::OlderCopy { .. })));
        marker.write(dir.path()).unwrap();
        fs::remove_dir_all(dir.path().join(LOG)).unwrap();
        assert!(matches!(check(3), Err(DataDirError::Lost { part: "log", .. })));
    }

    #[test]
    fn second_rejoin_reports_completion() {
        let dir = used();
        let again = set_aside(dir.path(), NodeId(3), "x").unwrap_err();
        assert!(
            matches!(again, DataDirError::HasData { .. }) && text(again).contains("start the node without the flag")
        );
        assert!(dir.path().join("log/0000000001.log").exists());
    }

    #[test]
    fn rejoin_moves_data_and_keeps_keyring() {
        let dir = used();
        let aside = set_aside(dir.path(), NodeId(4), "x").unwrap().unwrap();
        for moved in ["log/0000000001.log", "state/db", MARKER] {
            assert!(aside.join(moved).exists(), "{moved}");
        }
        assert!(dir.path().join("keyring").exists());
        assert!(Claim::check(dir.path(), CLUSTER, NodeId(4)).is_ok());
        assert_eq!(set_aside(dir.path(), NodeId(5), "y").unwrap(), None);
        // The directory that was set aside still records its node ID.
        assert!(matches!(set_aside(dir.path(), NodeId(3), "y"), Err(DataDirError::IdUsed { .. })));
    }

    #[test]
    fn rejoin_with_same_id_is_rejected() {
        let dir = used();
        fs::remove_file(dir.path().join("log/0000000001.log")).unwrap();
        let rejected = text(set_aside(dir.path(), NodeId(3), "x").unwrap_err());
        assert!(rejected.contains("issue-node") && rejected.contains("add-node"), "{rejected}");
        assert!(dir.path().join("state/db").exists());
    }

    #[test]
    fn interrupted_rejoin_can_be_retried() {
        let dir = used();
        let aside = dir.path().join("aside-x");
        fs::create_dir(&aside).unwrap();
        fs::rename(dir.path().join(LOG), aside.join(LOG)).unwrap();
        assert!(Claim::check(dir.path(), CLUSTER, NodeId(3)).is_err());
        assert!(set_aside(dir.path(), NodeId(4), "y").unwrap().is_some());
        assert!(Claim::check(dir.path(), CLUSTER, NodeId(4)).is_ok());
    }

    #[test]
    fn data_without_marker_prevents_start() {
        let dir = used();
        fs::remove_file(dir.path().join(MARKER)).unwrap();
        let claim = || Claim::check(dir.path(), CLUSTER, NodeId(3)).unwrap();
        assert!(matches!(claim().finalize(true), Err(DataDirError::Unknown { .. })));
        assert!(!dir.path().join(MARKER).exists());
        // A first start that was interrupted before writing the marker leaves the log and state empty.
        claim().finalize(false).unwrap();
    }

    #[test]
    fn data_without_marker_is_not_set_aside() {
        let dir = used();
        fs::remove_file(dir.path().join(MARKER)).unwrap();
        assert_eq!(set_aside(dir.path(), NodeId(4), "x").unwrap(), None);
    }

    #[test]
    fn directory_in_use_is_not_set_aside() {
        let dir = used();
        let _server = lock(dir.path()).unwrap();
        assert!(matches!(set_aside(dir.path(), NodeId(4), "x"), Err(DataDirError::InUse { .. })));
    }
}
