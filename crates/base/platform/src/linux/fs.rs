//! Files in memory, the page cache, and paths through descriptors.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use rustix::fs::{Advice, AtFlags, CWD, FsWord, MemfdFlags, StatxFlags, fadvise, memfd_create, statfs, statx};

/// The `statfs` type of tmpfs.
const TMPFS_MAGIC: FsWord = 0x0102_1994;

/// Asks the kernel to read the file from the disk next time.
pub fn drop_page_cache(file: &File) {
    let _only_advice = fadvise(file, 0, None, Advice::DontNeed);
}

/// Returns whether `path` is known to be on a tmpfs.
pub fn is_in_memory(path: &Path) -> bool {
    statfs(path).is_ok_and(|status| status.f_type == TMPFS_MAGIC)
}

/// Returns this process's mount table, in the format of `mountinfo`.
pub fn mount_table() -> io::Result<Vec<u8>> {
    std::fs::read("/proc/self/mountinfo")
}

/// Returns the ID of the mount that holds `path` in the [`mount_table`]. Kernels before 5.8 do not report it.
pub fn mount_id(path: &Path) -> Option<u64> {
    let status = statx(CWD, path, AtFlags::empty(), StatxFlags::MNT_ID).ok()?;
    StatxFlags::from_bits_retain(status.stx_mask).contains(StatxFlags::MNT_ID).then_some(status.stx_mnt_id)
}

/// Creates an anonymous file in memory. Child processes inherit its descriptor.
pub fn memory_file(name: &str) -> io::Result<File> {
    Ok(memfd_create(name, MemfdFlags::empty())?.into())
}

/// Returns a path to an open file. It is valid in every process that has the descriptor.
pub fn descriptor_path(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

/// Calls `action` with an alias of `dir` that fits into a socket address, which holds about 100 bytes.
pub fn with_short_path<T>(dir: &Path, action: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
    let dir = File::open(dir)?;
    action(&descriptor_path(&dir))
}
