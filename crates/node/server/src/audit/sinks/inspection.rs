//! Inspects the path of a file sink within a time limit.
//!
//! The path may be on a share. While its server is down, a system call blocks indefinitely and cannot be cancelled.

use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context, anyhow};
use parking_lot::Mutex;

const TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of threads that are left waiting for file servers.
const MAX_STALLED: usize = 16;

/// The inspections that have timed out, and the threads that still run them.
static STALLED: Mutex<Vec<(PathBuf, JoinHandle<()>)>> = Mutex::new(Vec::new());

/// Runs `check`, which accesses `path`. After a timeout, fails at once for that path until `check` has returned.
pub(super) fn inspect(path: &Path, check: impl FnOnce() -> anyhow::Result<()> + Send + 'static) -> anyhow::Result<()> {
    let unresponsive = || anyhow!("cannot inspect {}: its file system is not responding", path.display());
    if is_stalled(path) {
        return Err(unresponsive());
    }
    let (sender, receiver) = mpsc::channel();
    let thread = thread::Builder::new().name("sink-check".to_owned()).spawn(move || drop(sender.send(check())));
    let thread = thread.context("cannot spawn a thread")?;
    receiver.recv_timeout(TIMEOUT).unwrap_or_else(|_| {
        STALLED.lock().push((path.to_owned(), thread));
        Err(unresponsive())
    })
}

fn is_stalled(path: &Path) -> bool {
    let mut stalled = STALLED.lock();
    stalled.retain(|(_, thread)| !thread.is_finished());
    stalled.len() >= MAX_STALLED || stalled.iter().any(|(other, _)| other == path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stalled_path_fails_until_it_responds() {
        let share = Path::new("/share/audit.json");
        let (respond, response) = mpsc::channel::<()>();
        let timed_out = inspect(share, move || Ok(response.recv()?)).unwrap_err();
        assert!(timed_out.to_string().contains("not responding"), "{timed_out}");

        let repeated = inspect(share, || Ok(())).unwrap_err();
        assert!(repeated.to_string().contains("not responding"), "{repeated}");
        inspect(Path::new("/local/audit.json"), || Ok(())).unwrap();

        respond.send(()).unwrap();
        while is_stalled(share) {
            thread::yield_now();
        }
        inspect(share, || Ok(())).unwrap();
    }
}
