//! The rule by which all writers share a file system.
//!
//! Every file system has a *reserve*. Only the Raft log, checkpoints and the audit log may use it, because a node cannot
//! serve without them. All other writers stop earlier:
//!
//! ```text
//! free space
//!     |   sinks and scheduled backups write (`Reserve::require_unreserved`)
//!     +-- reserve + headroom
//!     |   only the audit archive and an operator's commands write, so that routine output does not displace history
//!     +-- reserve
//!     |   the archive evicts what it adds; logs and checkpoints write (`require_space`)
//!     0
//! ```
//!
//! The rule compares free space, so it holds for any number of writers and needs no coordination among them.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::io::Errno;
use types::format::size;

/// Free space that is left for the node's small files and for sled, which pads its last 2 MiB segment when it opens.
pub const SLACK_BYTES: u64 = 2_560 << 10;
/// The reserve, unless the file system is small or a node needs more.
const USUAL_RESERVE_BYTES: u64 = 256 << 20;
/// Beyond a node's minimum, the reserve takes at most 1/N of a file system.
const RESERVE_DIVISOR: u64 = 5;
/// The headroom is 1/N of a node's file system, up to a limit.
const HEADROOM_DIVISOR: u64 = 20;
const MAX_HEADROOM_BYTES: u64 = 1 << 30;

/// The free space that a node needs on the file system of its data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeNeeds {
    /// Enough for the next log segments, the next archive file and a copy of the checkpoint.
    pub minimum: u64,
    /// What the log and the state may add before the next checkpoint is complete.
    pub growth: u64,
}

/// Decides how much of a file system a writer must leave free. Clones share their node's needs.
///
/// The default knows no node, and keeps the usual reserve everywhere.
#[derive(Clone, Debug, Default)]
pub struct Reserve(Arc<Mutex<Option<NodeDisk>>>);

#[derive(Clone, Copy, Debug)]
struct NodeDisk {
    /// The device that holds the data directory.
    device: u64,
    needs: NodeNeeds,
    has_headroom: bool,
}

impl Reserve {
    /// Returns the reserve for a command on the machine of the node in `data_dir`. It has no headroom, so that an operator
    /// can still write a backup or a support bundle when the node has stopped its own optional output.
    pub fn for_command(data_dir: &Path, needs: NodeNeeds) -> io::Result<Self> {
        let device = data_dir.metadata()?.dev();
        Ok(Self(Arc::new(Mutex::new(Some(NodeDisk { device, needs, has_headroom: false })))))
    }

    /// Makes the reserve of the file system of `data_dir` cover `needs`.
    pub fn set_node_needs(&self, data_dir: &Path, needs: NodeNeeds) -> io::Result<()> {
        let device = data_dir.metadata()?.dev();
        *self.0.lock() = Some(NodeDisk { device, needs, has_headroom: true });
        Ok(())
    }

    /// Like [`Space::of`], but also returns the reserve of that file system.
    pub fn budget(&self, path: &Path) -> io::Result<Budget> {
        let existing = nearest_existing(path)?;
        let Space { total, free, .. } = Space::of(&existing)?;
        let device = existing.metadata()?.dev();
        let node = self.0.lock().filter(|node| node.device == device);
        let has_headroom = node.is_some_and(|node| node.has_headroom);
        Ok(Budget {
            total,
            free,
            reserve: reserve(total, node.map(|node| node.needs)),
            headroom: if has_headroom { (total / HEADROOM_DIVISOR).min(MAX_HEADROOM_BYTES) } else { 0 },
        })
    }

    /// Checks that optional output can write `bytes` to `path` and still leave the reserve and the headroom free.
    pub fn require_unreserved(&self, path: &Path, bytes: u64) -> io::Result<()> {
        let Ok(budget) = self.budget(path) else { return Ok(()) };
        if budget.missing_for(bytes) == 0 {
            return Ok(());
        }
        let kept = size(budget.reserve + budget.headroom);
        let message = format!("No space left on device, except for a reserve of {kept} that keeps a node running");
        Err(io::Error::new(io::ErrorKind::StorageFull, message))
    }
}

/// The size and free space of a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    pub total: u64,
    pub free: u64,
    /// `None` if the file system has no fixed number of inodes.
    pub free_inodes: Option<u64>,
}

impl Space {
    /// Measures the file system that holds `path`, or would hold it if it were created. Blocks.
    ///
    /// # Errors
    /// Also fails if the file system does not report its size.
    pub fn of(path: &Path) -> io::Result<Self> {
        let stats = rustix::fs::statvfs(nearest_existing(path)?)?;
        if stats.f_blocks == 0 {
            return Err(io::Error::new(io::ErrorKind::Unsupported, "the file system does not report its size"));
        }
        Ok(Self {
            total: stats.f_blocks.saturating_mul(stats.f_frsize),
            free: stats.f_bavail.saturating_mul(stats.f_frsize),
            free_inodes: (stats.f_files > 0).then_some(stats.f_favail),
        })
    }
}

/// The size, free space and reserve of a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    pub total: u64,
    pub free: u64,
    pub reserve: u64,
    headroom: u64,
}

impl Budget {
    /// Returns whether the reserve is partly used.
    pub const fn is_short(&self) -> bool {
        self.free < self.reserve
    }

    /// Returns how much more must be free before optional output of `bytes` fits.
    pub const fn missing_for(&self, bytes: u64) -> u64 {
        bytes.saturating_add(self.reserve).saturating_add(self.headroom).saturating_sub(self.free)
    }
}

fn reserve(total: u64, needs: Option<NodeNeeds>) -> u64 {
    let NodeNeeds { minimum, growth } = needs.unwrap_or(NodeNeeds { minimum: 0, growth: 0 });
    let comfortable = minimum.saturating_add(growth).max(USUAL_RESERVE_BYTES);
    comfortable.min(total / RESERVE_DIVISOR).max(minimum)
}

/// Checks that a log or a checkpoint can write `bytes` in `directory`, if necessary from the reserve. The error states
/// the amount.
pub fn require_space(directory: &Path, bytes: u64) -> io::Result<()> {
    // If the space cannot be measured, the write itself will report a full disk.
    let Ok(Space { free, .. }) = Space::of(directory) else { return Ok(()) };
    let needed = bytes.saturating_add(SLACK_BYTES);
    if free >= needed {
        return Ok(());
    }
    let message =
        format!("{}: {} MiB must be free, but only {} MiB are", Errno::NOSPC, needed.div_ceil(1 << 20), free >> 20);
    Err(io::Error::new(io::ErrorKind::StorageFull, message))
}

fn nearest_existing(path: &Path) -> io::Result<PathBuf> {
    let path = std::path::absolute(path)?;
    Ok(path.ancestors().find(|path| path.exists()).unwrap_or(&path).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn reserve_fits_the_node_and_the_disk() {
        let node = |minimum, growth| Some(NodeNeeds { minimum: minimum * MIB, growth: growth * MIB });
        assert_eq!(reserve(30_000 * MIB, None), 256 * MIB);
        assert_eq!(reserve(100 * MIB, None), 20 * MIB);
        assert_eq!(reserve(30_000 * MIB, node(50, 80)), 256 * MIB);
        assert_eq!(reserve(30_000 * MIB, node(1_500, 2_500)), 4_000 * MIB);
        assert_eq!(reserve(500 * MIB, node(50, 80)), 100 * MIB);
        assert_eq!(reserve(100 * MIB, node(50, 80)), 50 * MIB);
    }

    #[test]
    fn optional_output_leaves_the_reserve_and_the_headroom() {
        let budget = Budget { total: 100, free: 40, reserve: 20, headroom: 5 };
        assert_eq!(budget.missing_for(15), 0);
        assert_eq!(budget.missing_for(16), 1);
    }

    #[test]
    fn two_nodes_in_one_process_keep_their_own_reserves() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let total = Space::of(path).unwrap().total;
        let large = Reserve::default();
        let small = Reserve::default();
        let writer_of_large = large.clone();

        large.set_node_needs(path, NodeNeeds { minimum: total, growth: 0 }).unwrap();
        small.set_node_needs(path, NodeNeeds { minimum: total / 2, growth: 0 }).unwrap();

        assert_eq!(writer_of_large.budget(path).unwrap().reserve, total);
        assert_eq!(small.budget(path).unwrap().reserve, total / 2);
        assert_eq!(Reserve::default().budget(path).unwrap().reserve, reserve(total, None));
    }

    #[test]
    fn missing_directory_is_measured_where_it_would_be() {
        let directory = tempfile::tempdir().unwrap();
        let missing = Space::of(&directory.path().join("a/b")).unwrap();
        assert_eq!(missing.total, Space::of(directory.path()).unwrap().total);

        let error = Reserve::default().require_unreserved(directory.path(), missing.total).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    }
}
