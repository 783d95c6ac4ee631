//! Faults of the machine under a node: its power, its disk and its clocks.
//!
//! A library that is preloaded into the server (`preload.c`) injects the faults that a control file selects, and
//! journals every change under the data directory. After the server is killed, the journal shows which data was not
//! synced, and a seed decides how much of it survives. The journal holds only bytes that were written to the data
//! directory, and starts over with each process.

mod control;
mod damage;
mod image;
mod journal;
mod power;

#[cfg(test)]
mod preload_tests;
#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::{Context, Result, ensure};

pub use self::control::{DiskCalls, DiskFault};
pub use self::damage::Damage;
pub use self::image::Image;
pub use self::journal::{Journal, now};
pub use self::power::Loss;

/// Empty if the platform is not supported.
const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/preload.so"));

/// The simulated machine of one node. All of its state is in files, so any process can inject faults.
#[derive(Clone, Debug)]
pub struct Machine {
    dir: PathBuf,
    data_dir: PathBuf,
}

impl Machine {
    /// Returns the machine whose disk is `node_dir/data`. It keeps its own files in `node_dir/faults`.
    pub fn of(node_dir: &Path) -> Self {
        Self { dir: node_dir.join("faults"), data_dir: node_dir.join("data") }
    }

    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// Returns the environment that makes a child of this process run on the machine. Faults stay in effect.
    ///
    /// Power failures need a journal. It starts with the current contents of the disk, which count as durable.
    pub fn boot(&self, with_journal: bool) -> Result<Vec<(&'static str, OsString)>> {
        files::private_dir(&self.dir)?;
        files::private_dir(&self.data_dir)?;
        self.prepare_control()?;
        let mut variables: Vec<(&'static str, OsString)> = vec![
            ("LD_PRELOAD", platform::fs::descriptor_path(library()?).into()),
            ("CHAOS_ROOT", fs::canonicalize(&self.data_dir)?.into()),
            ("CHAOS_CONTROL", self.control_file().into()),
        ];
        if with_journal {
            journal::create(&self.journal_file(), &self.data_dir).context("cannot start the disk journal")?;
            variables.push(("CHAOS_JOURNAL", self.journal_file().into()));
        }
        Ok(variables)
    }

    /// Reads the journal of a process that has exited.
    ///
    /// # Errors
    /// Fails if the journal does not reproduce the disk, because a simulated power failure would then prove nothing.
    pub fn journal(&self) -> Result<Journal> {
        self.ensure_complete_journal()?;
        let journal = Journal::read(&self.journal_file())?;
        journal.verify(&Image::read(&self.data_dir)?)?;
        Ok(journal)
    }

    /// Returns the kinds of files that the running process has synced.
    pub(crate) fn synced_kinds(&self) -> Result<Vec<String>> {
        Ok(Journal::read(&self.journal_file())?.syncs().into_keys().collect())
    }

    /// Discards unsynced data, as if the power had failed when the process exited. Later calls have no effect until
    /// the next boot.
    pub fn lose_unsynced_data(&self, loss: Loss, seed: u64) -> Result<()> {
        if self.journal_file().exists() {
            self.journal()?.image_at(now(), loss, seed).install(&self.data_dir)?;
        }
        self.discard_journal()
    }

    /// Damages a random file. The process must have exited.
    pub fn corrupt(&self, seed: u64) -> Result<Damage> {
        self.discard_journal()?;
        Damage::inflict(&self.data_dir, None, seed)
    }

    /// Damages a segment of the Raft log. The process must have exited.
    pub(crate) fn corrupt_log(&self, seed: u64) -> Result<Damage> {
        self.discard_journal()?;
        Damage::inflict(&self.data_dir, Some("log/*.log"), seed)
    }

    /// Removes the machine's own files, and with them all faults. The process must have exited.
    pub fn remove(&self) -> Result<()> {
        if self.dir.exists() {
            fs::remove_dir_all(&self.dir).with_context(|| format!("cannot remove {}", self.dir.display()))?;
        }
        Ok(())
    }

    fn discard_journal(&self) -> Result<()> {
        if self.journal_file().exists() { files::remove(&self.journal_file()) } else { Ok(()) }
    }

    fn control_file(&self) -> PathBuf {
        self.dir.join("control")
    }

    fn journal_file(&self) -> PathBuf {
        self.dir.join("journal")
    }
}

/// Fails if this platform cannot inject power, disk and clock faults.
pub fn ensure_supported() -> Result<()> {
    library().map(drop)
}

/// Returns the library as a file in memory, which works even if `/tmp` is mounted `noexec`. Child processes inherit the
/// descriptor, and a server still has it after it re-executes itself.
fn library() -> Result<&'static File> {
    static FILE: OnceLock<File> = OnceLock::new();
    if let Some(file) = FILE.get() {
        return Ok(file);
    }
    ensure!(
        LIBRARY.starts_with(b"\x7fELF"),
        "this build cannot inject power, disk or clock faults; use one for 64-bit Linux with a dynamically linked glibc"
    );
    let mut file = platform::fs::memory_file("conclave-faults")
        .context("cannot create the library for power, disk and clock faults")?;
    file.write_all(LIBRARY)?;
    Ok(FILE.get_or_init(|| file))
}

/// Returns a pattern for all files of the same kind, such as `log/*.log`: each word with a digit becomes a wildcard.
fn file_kind(path: &Path) -> String {
    let is_separator = |character: char| !character.is_ascii_alphanumeric();
    let mut kind = String::new();
    for part in path.to_string_lossy().split_inclusive(is_separator) {
        let (word, separator) = part.split_at(part.trim_end_matches(is_separator).len());
        kind.extend([if word.bytes().any(|byte| byte.is_ascii_digit()) { "*" } else { word }, separator]);
    }
    kind
}
