//! Cleans up when a signal ends a command: restores the terminal, and removes temporary copies of a node's data.
//!
//! A dedicated thread handles the signals, because the command may be in the middle of long, blocking work.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Context;
use parking_lot::{Mutex, MutexGuard};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use tokio::signal::unix::{SignalKind, signal};

use crate::output::warn;
use crate::prompt;

/// The signals that terminate a command, including Ctrl-C.
const TERMINATION_SIGNALS: [SignalKind; 4] =
    [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup(), SignalKind::quit()];
/// By shell convention, a process killed by a signal exits with this value plus the signal number.
const SIGNAL_EXIT_BASE: i32 = 128;
/// Removing a directory fails if the command creates a file in it at the same time.
const REMOVAL_ATTEMPTS: usize = 100;

/// A private directory in `TMPDIR` that is removed on drop. If a signal ends the command, the directory is removed too,
/// and the command exits 1.
#[derive(Debug)]
pub struct ScratchDir(PathBuf);

impl ScratchDir {
    pub fn new(prefix: &str) -> anyhow::Result<Self> {
        watch_signals()?;
        let mut registered = scratch_dirs();
        let created = tempfile::Builder::new().prefix(prefix).permissions(Permissions::from_mode(0o700)).tempdir();
        let path = created.context("cannot create a temporary directory: set TMPDIR")?.keep();
        registered.insert(path.clone(), None);
        Ok(Self(path))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Starts the one child process that uses the directory, so that a signal can kill it before the removal.
    pub fn spawn(&self, command: &mut tokio::process::Command) -> io::Result<tokio::process::Child> {
        let mut registered = scratch_dirs();
        let child = command.spawn()?;
        registered.insert(self.0.clone(), child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)));
        Ok(child)
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        let mut registered = scratch_dirs();
        remove(&self.0);
        registered.remove(&self.0);
    }
}

/// Installs the signal handlers, unless they are installed already.
pub(crate) fn watch_signals() -> io::Result<()> {
    static IS_WATCHING: AtomicBool = AtomicBool::new(false);
    if IS_WATCHING.swap(true, Ordering::Relaxed) {
        return Ok(());
    }
    // The runtime is built before the thread starts, so that the handlers are in place on return.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let entered = runtime.enter();
    for kind in TERMINATION_SIGNALS.into_iter().filter(|kind| *kind != SignalKind::hangup() || !is_under_nohup()) {
        let mut received = signal(kind)?;
        runtime.spawn(async move {
            if received.recv().await.is_some() {
                clean_up_and_exit(kind);
            }
        });
    }
    let mut continued = signal(SignalKind::from_raw(Signal::CONT.as_raw()))?;
    drop(entered);
    std::thread::Builder::new().name("signals".to_owned()).spawn(move || {
        while runtime.block_on(continued.recv()).is_some() {
            prompt::on_continue();
        }
    })?;
    Ok(())
}

/// Returns whether SIGHUP is ignored. A handler would override that.
pub(crate) fn is_under_nohup() -> bool {
    platform::signals::ignored().contains(&Signal::HUP)
}

fn clean_up_and_exit(kind: SignalKind) -> ! {
    // The lock is never released, so the command cannot continue with what it read from a half-removed directory.
    let registered = scratch_dirs();
    prompt::on_interrupt();
    for (path, child) in registered.iter() {
        // The ID of a child that has been reaped may belong to another process.
        if let Some(pid) = child.filter(|pid| matches!(waitpid(Some(*pid), WaitOptions::NOHANG), Ok(None))) {
            let _gone = kill_process(pid, Signal::KILL).and_then(|()| waitpid(Some(pid), WaitOptions::empty()));
        }
        remove(path);
    }
    if registered.is_empty() {
        std::process::exit(SIGNAL_EXIT_BASE + kind.as_raw_value());
    }
    warn("the command was interrupted");
    // The command may have recreated a directory in the meantime.
    for path in registered.keys() {
        remove(path);
    }
    std::process::exit(1)
}

fn remove(path: &Path) {
    let is_gone = |_| {
        let _checked_below = fs::remove_dir_all(path);
        !path.exists()
    };
    if !(0..REMOVAL_ATTEMPTS).any(is_gone) {
        warn(&format!("cannot remove the temporary directory {}", path.display()));
    }
}

/// Locks the existing scratch directories, each with the child process that uses it.
fn scratch_dirs() -> MutexGuard<'static, BTreeMap<PathBuf, Option<Pid>>> {
    static DIRECTORIES: Mutex<BTreeMap<PathBuf, Option<Pid>>> = Mutex::new(BTreeMap::new());
    DIRECTORIES.lock()
}
