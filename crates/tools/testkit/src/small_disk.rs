//! Simulates a full disk by mounting a small tmpfs over a directory. Mounting requires root.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// The file that consumes the free space.
const FILLER: &str = "filler";
/// A tmpfs accounts for space in pages, so the filler grows and shrinks by pages.
const PAGE_BYTES: usize = 4 << 10;

/// A directory on its own tmpfs, which is unmounted on drop.
#[derive(Debug)]
pub struct SmallDisk {
    directory: PathBuf,
}

impl SmallDisk {
    /// Moves a directory onto a tmpfs with a capacity of `bytes`. No process may use the directory during the move. The
    /// original is kept as `*.before`.
    ///
    /// # Errors
    /// Fails if this process is not allowed to mount, or if the files do not fit.
    pub fn mount_over(directory: &Path, bytes: u64) -> Result<Self> {
        let before = directory.with_extension("before");
        fs::rename(directory, &before).with_context(|| format!("cannot rename {}", directory.display()))?;
        DirBuilder::new().mode(0o700).create(directory)?;
        let options = format!("size={bytes},mode=0700");
        run(
            "mount",
            [OsStr::new("-t"), "tmpfs".as_ref(), "-o".as_ref(), options.as_ref(), "tmpfs".as_ref()],
            directory,
        )?;
        let disk = Self { directory: directory.to_owned() };
        // The trailing dot copies the contents rather than the directory itself.
        run("cp", [OsStr::new("-a"), before.join(".").as_os_str()], directory)?;
        Ok(disk)
    }

    /// Consumes all free space except for `spared` bytes, in whole pages.
    pub fn fill(&self, spared: u64) -> Result<()> {
        let mut filler = File::options().create(true).append(true).open(self.filler())?;
        loop {
            match filler.write(&[0; PAGE_BYTES]) {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::StorageFull => break,
                Err(error) => return Err(error).context("cannot fill the disk"),
            }
        }
        let length = filler.metadata()?.len();
        filler.set_len(length.saturating_sub(spared))?;
        Ok(())
    }

    /// Releases the space consumed by [`Self::fill`]. Fails if the disk was not filled.
    pub fn free(&self) -> Result<()> {
        fs::remove_file(self.filler()).context("cannot remove the filler file")
    }

    fn filler(&self) -> PathBuf {
        self.directory.join(FILLER)
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Unmount lazily, because a process may still be using the directory after a failed test.
        let _best_effort = run("umount", [OsStr::new("--lazy")], &self.directory);
    }
}

fn run<'a>(program: &str, arguments: impl IntoIterator<Item = &'a OsStr>, last: &Path) -> Result<()> {
    let output = Command::new(program).args(arguments).arg(last).output();
    let output = output.with_context(|| format!("cannot start {program}"))?;
    let printed = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program} {} failed with {}: {printed}", last.display(), output.status);
    Ok(())
}
