//! The control file, which the server maps as `struct control` in `preload.c`. Changes take effect at once.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::time::Duration;
use std::{fmt, io};

use anyhow::{Context, Result, ensure};

use super::{Machine, now};

// The offsets of the fields.
const IS_LOADED: u64 = 0;
const IS_JOURNAL_INCOMPLETE: u64 = 8;
const CLOCK_OFFSET_S: u64 = 16;
const DISK: u64 = 24;
const DISK_DELAY_MS: u64 = 32;
const DISK_CALLS: u64 = 40;
const MONOTONIC_LAG_NS: u64 = 48;
const CUT_COUNTDOWN: u64 = 56;
const CUT_PATTERN: u64 = 64;
const CUT_PATTERN_BYTES: u64 = 256;

/// A fault of the disk that holds a node's data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFault {
    /// Every affected call takes this much longer.
    Slow(Duration),
    /// Calls block until the disk is healed.
    Hang,
    /// Calls fail with `EIO`.
    Error,
    /// Writes that would extend a file fail with `ENOSPC`. The reported free space does not change.
    Full,
}

/// The system calls that a slow, hung or failing disk affects. The values are sets of `enum call`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskCalls {
    /// Only syncs, as long as the page cache absorbs the writes.
    Syncs = 1,
    /// Only writes, as on a frozen file system. They stall before any sync begins.
    Writes = 2,
    /// Reads, writes and syncs.
    All = 7,
}

impl Machine {
    /// Fails unless the most recent process has loaded the library. The dynamic loader only warns if it cannot.
    pub fn ensure_loaded(&self) -> Result<()> {
        super::ensure_supported()?;
        ensure!(
            self.is_loaded(),
            "cannot inject power, disk or clock faults, because the node has not loaded the fault library. Check that \
             /proc is mounted, and that the binary has neither file capabilities nor the setuid bit"
        );
        Ok(())
    }

    /// Injects a disk fault that affects syncs, in place of the current one.
    pub fn set_disk_fault(&self, fault: DiskFault) -> Result<()> {
        self.set_disk_fault_on(DiskCalls::Syncs, fault)
    }

    /// Injects a disk fault in place of the current one. A full disk always affects writes, whatever `calls` is.
    pub fn set_disk_fault_on(&self, calls: DiskCalls, fault: DiskFault) -> Result<()> {
        self.ensure_loaded()?;
        self.set(DISK_CALLS, calls as i64)?;
        let code = match fault {
            DiskFault::Slow(delay) => {
                self.set(DISK_DELAY_MS, delay.as_millis().try_into()?)?;
                1
            }
            DiskFault::Hang => 2,
            DiskFault::Error => 3,
            DiskFault::Full => 4,
        };
        self.set(DISK, code)
    }

    pub fn disk_fault(&self) -> Result<Option<DiskFault>> {
        Ok(match self.field(DISK)? {
            1 => Some(DiskFault::Slow(Duration::from_millis(self.field(DISK_DELAY_MS)?.unsigned_abs()))),
            2 => Some(DiskFault::Hang),
            3 => Some(DiskFault::Error),
            4 => Some(DiskFault::Full),
            _ => None,
        })
    }

    /// Sets how far the wall clock is ahead of real time. The monotonic clock is not affected.
    pub fn set_clock_offset(&self, seconds: i64) -> Result<()> {
        self.ensure_loaded()?;
        self.set(CLOCK_OFFSET_S, seconds)
    }

    /// Returns how many seconds the wall clock is ahead.
    pub fn clock_offset(&self) -> Result<i64> {
        self.field(CLOCK_OFFSET_S)
    }

    /// Turns a pause into a suspension: the monotonic clock stands still until the process continues, while the wall
    /// clock keeps running. The process must already [have stopped](platform::process::is_stopped).
    pub fn stop_monotonic_clock(&self) -> Result<()> {
        self.ensure_loaded()?;
        match self.field(MONOTONIC_LAG_NS)? {
            ..0 => Ok(()),
            lag => self.set(MONOTONIC_LAG_NS, lag - i64::try_from(now().as_nanos())?),
        }
    }

    /// Returns whether the monotonic clock stands still.
    pub fn is_suspended(&self) -> Result<bool> {
        Ok(self.field(MONOTONIC_LAG_NS)? < 0)
    }

    /// Heals the disk and the wall clock, and cancels a pending power cut.
    pub fn heal(&self) -> Result<()> {
        if !self.control_file().exists() {
            return Ok(());
        }
        [DISK, CLOCK_OFFSET_S, CUT_COUNTDOWN].into_iter().try_for_each(|field| self.set(field, 0))
    }

    /// Makes the process kill itself at the start of its `nth` next sync of a file of this kind.
    pub(crate) fn kill_at_sync(&self, kind: &str, nth: u8) -> Result<()> {
        self.ensure_loaded()?;
        ensure!((kind.len() as u64) < CUT_PATTERN_BYTES, "the path {kind} is too long");
        self.open_control()?.write_all_at(format!("{kind}\0").as_bytes(), CUT_PATTERN)?;
        self.set(CUT_COUNTDOWN, nth.into())
    }

    /// Creates the file if necessary, and resets the fields that belong to one process.
    pub(super) fn prepare_control(&self) -> Result<()> {
        self.open_control()?.set_len(CUT_PATTERN + CUT_PATTERN_BYTES)?;
        let fields = [IS_LOADED, IS_JOURNAL_INCOMPLETE, MONOTONIC_LAG_NS, CUT_COUNTDOWN];
        fields.into_iter().try_for_each(|field| self.set(field, 0))
    }

    pub(super) fn ensure_complete_journal(&self) -> Result<()> {
        self.ensure_loaded()?;
        ensure!(
            self.field(IS_JOURNAL_INCOMPLETE)? == 0,
            "the disk journal has reached 1 GiB or could not be written. Restart the node to start a new one"
        );
        Ok(())
    }

    fn is_loaded(&self) -> bool {
        self.field(IS_LOADED).is_ok_and(|value| value != 0)
    }

    /// Returns zero if the machine has never booted.
    fn field(&self, offset: u64) -> Result<i64> {
        let mut bytes = [0; 8];
        match File::open(self.control_file()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            file => file?.read_exact_at(&mut bytes, offset)?,
        }
        Ok(i64::from_ne_bytes(bytes))
    }

    fn set(&self, offset: u64, value: i64) -> Result<()> {
        Ok(self.open_control()?.write_all_at(&value.to_ne_bytes(), offset)?)
    }

    fn open_control(&self) -> Result<File> {
        let path = self.control_file();
        let file = OpenOptions::new().create(true).truncate(false).write(true).open(&path);
        file.with_context(|| format!("cannot open {}", path.display()))
    }
}

impl DiskFault {
    /// Returns a phrase such as `syncs hang`.
    pub fn describe(self, calls: DiskCalls) -> String {
        match self {
            Self::Slow(delay) => format!("{calls} are delayed by {} ms", delay.as_millis()),
            Self::Hang => format!("{calls} hang"),
            Self::Error => format!("{calls} fail"),
            Self::Full => "the disk is full".to_owned(),
        }
    }
}

impl fmt::Display for DiskCalls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Syncs => "syncs",
            Self::Writes => "writes",
            Self::All => "reads, writes and syncs",
        })
    }
}
