//! File access that treats an unreadable sector as damaged data.
//!
//! Disks usually report damage with `EIO`, and file systems with checksums always do. The readers here return such a
//! sector as filler bytes, so that it is repaired or salvaged like any other corruption. Use them only for contents that
//! the caller verifies. Every other error is returned as it is, and so is the failure of a whole disk.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use rustix::io::Errno;

const SECTOR_BYTES: usize = 512;
/// How often a sector must fail by itself before it counts as damaged.
const ATTEMPTS: usize = 2;
/// Not zero, which would look like unused space, and never part of valid UTF-8.
const FILLER: u8 = 0xFF;

/// Reads a file sequentially.
#[derive(Debug)]
pub struct Reader {
    file: File,
    offset: u64,
}

impl Reader {
    pub fn open(path: &Path) -> io::Result<Self> {
        Ok(Self { file: File::open(path)?, offset: 0 })
    }
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = read_or_fill(&self.file, buffer, self.offset)?;
        self.offset += length as u64;
        Ok(length)
    }
}

/// Like [`std::fs::read`].
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    Reader::open(path)?.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Like [`FileExt::read_exact_at`].
pub fn read_exact_at(file: &File, mut buffer: &mut [u8], mut offset: u64) -> io::Result<()> {
    while !buffer.is_empty() {
        let length = read_or_fill(file, buffer, offset)?;
        if length == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        buffer = &mut buffer[length..];
        offset += length as u64;
    }
    Ok(())
}

/// Durably sets the contents of a small private file. It is overwritten in place, which also works on a full disk, but
/// can be torn. The kernel cannot modify a page that it cannot read, so such a file is replaced instead.
pub fn overwrite(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(path)?;
    let old_length = file.metadata()?.len();
    match injected_fault(&file, 0, bytes.len()).and_then(|()| file.write_all(bytes)) {
        Err(error) if is_media_error(&error) => return atomic_file::replace(path, bytes),
        written => written?,
    }
    if old_length > bytes.len() as u64 {
        file.set_len(bytes.len() as u64)?;
    }
    file.sync_data()?;
    if old_length == 0 { atomic_file::sync_parent(path) } else { Ok(()) }
}

/// Returns whether `error` is what an unreadable sector causes.
pub fn is_media_error(error: &io::Error) -> bool {
    error.raw_os_error() == Some(Errno::IO.raw_os_error())
}

fn read_or_fill(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    match read_at(file, buffer, offset) {
        Err(error) if is_media_error(&error) => read_sectors(file, buffer, offset, File::sync_data),
        read => read,
    }
}

/// Reads one sector at a time, up to the end of the buffer or the file. Returns the number of bytes.
fn read_sectors(file: &File, buffer: &mut [u8], offset: u64, sync: fn(&File) -> io::Result<()>) -> io::Result<usize> {
    let remaining = usize::try_from(file.metadata()?.len().saturating_sub(offset)).unwrap_or(usize::MAX);
    let length = buffer.len().min(remaining);
    let mut done = 0;
    let mut sectors = 0_usize;
    while done < length {
        let at = offset + done as u64;
        let within = usize::try_from(at % SECTOR_BYTES as u64).unwrap_or(0);
        let part = &mut buffer[done..length.min(done + SECTOR_BYTES - within)];
        let mut attempts = (0..ATTEMPTS).map(|_| read_at(file, part, at));
        done += match attempts.find(|read| !read.as_ref().is_err_and(is_media_error)).transpose()? {
            Some(0) => break,
            Some(read) => read,
            None => {
                part.fill(FILLER);
                sectors += 1;
                part.len()
            }
        };
    }
    if sectors > 0 {
        // A disk that is briefly detached fails every call. Its data is intact, and a repair would discard it.
        if let Some(error) = sync(file).err().filter(is_media_error) {
            return Err(error);
        }
        tracing::warn!(?file, offset, sectors, "the disk cannot read some sectors; treating them as damaged");
    }
    Ok(done)
}

fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    injected_fault(file, offset, buffer.len())?;
    loop {
        match file.read_at(buffer, offset) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            read => return read,
        }
    }
}

#[cfg(not(any(test, feature = "testing")))]
const fn injected_fault(_file: &File, _offset: u64, _length: usize) -> io::Result<()> {
    Ok(())
}

#[cfg(any(test, feature = "testing"))]
pub use faults::BadSector;
#[cfg(any(test, feature = "testing"))]
use faults::injected_fault;

#[cfg(any(test, feature = "testing"))]
mod faults {
    use std::collections::BTreeMap;
    use std::os::unix::fs::MetadataExt;

    use parking_lot::Mutex;

    use super::{Errno, File, Path, SECTOR_BYTES, io};

    /// A device, an inode and a sector's offset.
    type Location = (u64, u64, u64);

    /// The remaining failures of each sector.
    static BAD_SECTORS: Mutex<BTreeMap<Location, usize>> = Mutex::new(BTreeMap::new());

    /// Makes this module's accesses to one sector fail with `EIO` until it is dropped.
    #[derive(Debug)]
    pub struct BadSector {
        location: Location,
        /// Keeps the inode from being reused.
        _file: File,
    }

    impl BadSector {
        pub fn new(path: &Path, offset: u64) -> io::Result<Self> {
            Self::transient(path, offset, usize::MAX)
        }

        /// The sector works again after `failures` accesses.
        pub fn transient(path: &Path, offset: u64, failures: usize) -> io::Result<Self> {
            let file = File::open(path)?;
            let metadata = file.metadata()?;
            let location = (metadata.dev(), metadata.ino(), offset - offset % SECTOR_BYTES as u64);
            BAD_SECTORS.lock().insert(location, failures);
            Ok(Self { location, _file: file })
        }
    }

    impl Drop for BadSector {
        fn drop(&mut self) {
            BAD_SECTORS.lock().remove(&self.location);
        }
    }

    pub(super) fn injected_fault(file: &File, offset: u64, length: usize) -> io::Result<()> {
        for (&(device, inode, start), failures) in BAD_SECTORS.lock().iter_mut() {
            let metadata = file.metadata()?;
            let overlaps = offset < start + SECTOR_BYTES as u64 && start < offset + length as u64;
            if (metadata.dev(), metadata.ino()) == (device, inode) && overlaps && *failures > 0 {
                *failures -= 1;
                return Err(Errno::IO.into());
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const CONTENTS: [u8; 1_300] = [7; 1_300];

    #[test]
    fn only_the_unreadable_sector_is_damaged() {
        let directory = crate::scratch::directory();
        let path = directory.path().join("file");
        fs::write(&path, CONTENTS).unwrap();
        for sector in [0..512, 512..1_024, 1_024..1_300] {
            let _bad = BadSector::new(&path, sector.start as u64).unwrap();
            let mut expected = CONTENTS;
            expected[sector].fill(FILLER);
            assert_eq!(read(&path).unwrap(), expected);
            let file = File::open(&path).unwrap();
            let mut part = [0; 600];
            read_exact_at(&file, &mut part, 500).unwrap();
            assert_eq!(part, expected[500..1_100]);
            assert_eq!(read_exact_at(&file, &mut part, 900).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        }
    }

    #[test]
    fn transient_and_other_errors_are_not_damage() {
        let directory = crate::scratch::directory();
        let path = directory.path().join("file");
        fs::write(&path, CONTENTS).unwrap();
        let _bad = BadSector::transient(&path, 512, ATTEMPTS).unwrap();
        assert_eq!(read(&path).unwrap(), CONTENTS);
        assert_eq!(read(directory.path()).unwrap_err().kind(), io::ErrorKind::IsADirectory);
    }

    #[test]
    fn failure_of_the_whole_disk_is_not_damage() {
        let directory = crate::scratch::directory();
        let path = directory.path().join("file");
        fs::write(&path, CONTENTS).unwrap();
        let _bad = BadSector::new(&path, 0).unwrap();
        let read = read_sectors(&File::open(&path).unwrap(), &mut [0; 512], 0, |_| Err(Errno::IO.into()));
        assert!(is_media_error(&read.unwrap_err()));
    }

    #[test]
    fn unreadable_file_can_be_overwritten() {
        let directory = crate::scratch::directory();
        let path = directory.path().join("file");
        overwrite(&path, &CONTENTS).unwrap();
        overwrite(&path, b"shorter").unwrap();
        assert_eq!(read(&path).unwrap(), b"shorter");
        let _bad = BadSector::new(&path, 0).unwrap();
        overwrite(&path, b"repaired").unwrap();
        assert_eq!(read(&path).unwrap(), b"repaired");
    }
}
