//! A file that is written in sectors.
//!
//! The page cache would round every append up to whole pages, which is eight times what a small batch needs. Writes
//! therefore bypass it where the file system allows that. Reads still use the cache, which the kernel keeps coherent.

use std::fmt;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use parking_lot::Mutex;

/// The memory alignment that direct writes need on any device.
const ALIGNMENT: usize = 4 << 10;
/// Maximum size of one direct write, which bounds the buffer.
const MAX_WRITE_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub(super) struct SectorFile {
    cached: File,
    direct: Mutex<Option<DirectWriter>>,
}

impl SectorFile {
    pub(super) const fn new(cached: File) -> Self {
        Self { cached, direct: Mutex::new(None) }
    }

    /// Returns the descriptor that uses the page cache. Syncing it also makes direct writes durable.
    pub(super) const fn cached(&self) -> &File {
        &self.cached
    }

    /// Opens a second descriptor for direct writes, if the file system has them. `path` must name this file.
    pub(super) fn start_direct_writes(&self, path: &Path) {
        *self.direct.lock() = open_direct(path).map(|file| DirectWriter { file, buffer: Vec::new() });
    }

    /// Closes the second descriptor, once nothing more will be appended.
    pub(super) fn stop_direct_writes(&self) {
        *self.direct.lock() = None;
    }

    pub(super) fn is_direct(&self) -> bool {
        self.direct.lock().is_some()
    }

    /// Writes whole sectors. They are not durable until the file is synced.
    pub(super) fn write(&self, sectors: &[u8], offset: u64) -> io::Result<()> {
        let mut direct = self.direct.lock();
        match direct.as_mut().map(|direct| direct.write(sectors, offset)) {
            // The device has larger sectors.
            Some(Err(error)) if error.kind() == io::ErrorKind::InvalidInput => *direct = None,
            Some(result) => return result,
            None => {}
        }
        self.cached.write_all_at(sectors, offset)
    }

    pub(super) fn write_zeros(&self, bytes: Range<u64>) -> io::Result<()> {
        // Keep the writes small: Linux caches a file in folios as large as its first writes, and every later sync scans
        // a whole folio.
        static ZEROS: [u8; 64 << 10] = [0; 64 << 10];
        for offset in bytes.clone().step_by(ZEROS.len()) {
            let length = usize::try_from(bytes.end - offset).map_or(ZEROS.len(), |left| left.min(ZEROS.len()));
            self.write(&ZEROS[..length], offset)?;
        }
        Ok(())
    }
}

struct DirectWriter {
    file: File,
    buffer: Vec<u8>,
}

impl DirectWriter {
    fn write(&mut self, sectors: &[u8], mut offset: u64) -> io::Result<()> {
        for part in sectors.chunks(MAX_WRITE_BYTES) {
            self.buffer.resize(self.buffer.len().max(part.len() + ALIGNMENT), 0);
            let address = self.buffer.as_ptr().addr();
            let aligned = &mut self.buffer[address.next_multiple_of(ALIGNMENT) - address..][..part.len()];
            aligned.copy_from_slice(part);
            self.file.write_all_at(aligned, offset)?;
            offset += part.len() as u64;
        }
        Ok(())
    }
}

impl fmt::Debug for DirectWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DirectWriter").field("file", &self.file).finish_non_exhaustive()
    }
}

#[cfg(target_os = "linux")]
fn open_direct(path: &Path) -> Option<File> {
    use std::os::unix::fs::OpenOptionsExt;

    const BTRFS_MAGIC: i128 = 0x9123_683E;
    // Btrfs accepts a direct write of a sector, but writes the whole page and then has to read it for the next append.
    if i128::from(rustix::fs::statfs(path).ok()?.f_type) == BTRFS_MAGIC {
        return None;
    }
    File::options().write(true).custom_flags(rustix::fs::OFlags::DIRECT.bits().cast_signed()).open(path).ok()
}

#[cfg(not(target_os = "linux"))]
const fn open_direct(_path: &Path) -> Option<File> {
    None
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Uses the ordinary temporary directory, because tmpfs accepts any alignment.
    #[test]
    fn reads_see_direct_and_rejected_writes() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let mut expected = vec![0; 3 * MAX_WRITE_BYTES];
        fs::write(&path, &expected).unwrap();
        let file = SectorFile::new(File::options().read(true).write(true).open(&path).unwrap());
        file.start_direct_writes(&path);

        // No device accepts the third write directly.
        let writes = [(512, 512), (1_024, 2 * MAX_WRITE_BYTES + 512), (700, 100), (0, 512)];
        for (byte, (offset, length)) in (1..).zip(writes) {
            expected[offset..][..length].fill(byte);
            file.write(&expected[offset..][..length], offset as u64).unwrap();
            assert!(fs::read(&path).unwrap() == expected, "{length} bytes at {offset}");
        }
    }
}
