//! A fault-injecting disk that can fail, block or lose power.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use parking_lot::{Condvar, Mutex};

use crate::log::sector::SECTOR_BYTES;
use crate::log::sector_file::SectorFile;
use crate::log::segment::Disk;

/// A deterministic pseudorandom generator (SplitMix64).
#[derive(Clone, Debug)]
pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (z ^ (z >> 31)) % limit
    }
}

/// A fault to inject at a given call.
#[derive(Debug)]
pub(super) enum Fault {
    /// The call fails without side effects.
    Error,
    /// This call and all later ones fail. Each unsynced sector and rename is either kept or lost.
    PowerLoss(Random),
}

#[derive(Debug, Default)]
pub(super) struct FaultyDisk {
    state: Mutex<State>,
    opened: Condvar,
}

#[derive(Debug, Default)]
struct State {
    calls: u64,
    writes: Vec<usize>,
    syncs: u64,
    fault: Option<(u64, Fault)>,
    calls_after_fault: Option<u64>,
    is_off: bool,
    is_shut: bool,
    undo: Vec<Undo>,
}

#[derive(Debug)]
enum Undo {
    Sector { file: File, offset: u64, old: Vec<u8> },
    Name { from: PathBuf, to: PathBuf },
}

impl FaultyDisk {
    /// Injects `fault` at the given call number, counting from 1.
    pub(super) fn fail_at(&self, call: u64, fault: Fault) {
        self.state.lock().fault = Some((call, fault));
    }

    /// Blocks all calls until [`FaultyDisk::open_gate`].
    pub(super) fn close_gate(&self) {
        self.state.lock().is_shut = true;
    }

    pub(super) fn open_gate(&self) {
        self.state.lock().is_shut = false;
        self.opened.notify_all();
    }

    pub(super) fn calls(&self) -> u64 {
        self.state.lock().calls
    }

    pub(super) fn syncs(&self) -> u64 {
        self.state.lock().syncs
    }

    /// Returns the size of each write.
    pub(super) fn writes(&self) -> Vec<usize> {
        self.state.lock().writes.clone()
    }

    /// Returns the number of calls made after the fault.
    pub(super) fn calls_after_fault(&self) -> u64 {
        self.state.lock().calls_after_fault.unwrap()
    }

    fn call(&self, is_sync: bool, act: impl FnOnce(&mut State) -> io::Result<()>) -> io::Result<()> {
        let mut state = self.state.lock();
        while state.is_shut {
            self.opened.wait(&mut state);
        }
        state.calls += 1;
        state.calls_after_fault = state.calls_after_fault.map(|calls| calls + 1);
        if state.is_off {
            return Err(io::Error::other("no power"));
        }
        if state.fault.as_ref().is_none_or(|(call, _)| *call != state.calls) {
            return act(&mut state);
        }
        state.calls_after_fault = Some(0);
        if let Some((_, Fault::PowerLoss(mut random))) = state.fault.take() {
            // A write or rename is in flight when the power fails. A sync has either completed or not started.
            if !is_sync || random.below(2) == 0 {
                act(&mut state)?;
            }
            state.lose_power(&mut random)?;
        }
        Err(io::Error::other("injected"))
    }
}

impl State {
    fn lose_power(&mut self, random: &mut Random) -> io::Result<()> {
        self.is_off = true;
        // Lose everything, nothing, or a random subset.
        let kind = random.below(4);
        while let Some(undo) = self.undo.pop() {
            let is_lost = match kind {
                0 => false,
                1 => true,
                _ => random.below(2) == 0,
            };
            match undo {
                Undo::Sector { file, offset, old } if is_lost => file.write_all_at(&old, offset)?,
                // A later rename of the same file may have persisted.
                Undo::Name { from, to } if is_lost && to.exists() => fs::rename(to, from)?,
                _ => {}
            }
        }
        Ok(())
    }
}

impl Disk for FaultyDisk {
    fn write(&self, file: &SectorFile, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.call(false, |state| {
            state.writes.push(bytes.len());
            for (at, _) in bytes.chunks(SECTOR_BYTES).enumerate() {
                let offset = offset + (at * SECTOR_BYTES) as u64;
                let mut old = vec![0; SECTOR_BYTES];
                file.cached().read_exact_at(&mut old, offset)?;
                state.undo.push(Undo::Sector { file: file.cached().try_clone()?, offset, old });
            }
            file.write(bytes, offset)
        })
    }

    fn sync(&self, file: &SectorFile) -> io::Result<()> {
        self.call(true, |state| {
            state.syncs += 1;
            let inode = |file: &File| file.metadata().unwrap().ino();
            let synced = inode(file.cached());
            state.undo.retain(|undo| !matches!(undo, Undo::Sector { file, .. } if inode(file) == synced));
            file.cached().sync_data()
        })
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.call(false, |state| {
            state.undo.push(Undo::Name { from: from.to_owned(), to: to.to_owned() });
            fs::rename(from, to)
        })
    }

    fn sync_directory(&self, directory: &File) -> io::Result<()> {
        self.call(true, |state| {
            state.undo.retain(|undo| !matches!(undo, Undo::Name { .. }));
            directory.sync_all()
        })
    }
}
