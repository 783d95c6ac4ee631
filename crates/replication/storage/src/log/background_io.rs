//! Background thread that prepares and deletes segment files, to keep these slow operations off the write path.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::LogError;
use super::pool::{Pool, Purged};
use super::segment::Directory;
use super::shared::Shared;
use super::spare::{Allocation, Spare};

/// How often the pool is checked against the free space.
const TRIM_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug)]
enum Task {
    MakeSpare(Allocation),
    Release(Purged),
    ClearPool,
}

/// The writer's handle to the housekeeper thread. The task queue never holds more than a few tasks for each segment.
#[derive(Debug)]
pub(super) struct Housekeeper {
    tasks: Sender<Task>,
    spares: Receiver<Option<Spare>>,
}

impl Housekeeper {
    /// Starts the thread, which exits when this handle is dropped. Setting `stop` aborts a preallocation in progress.
    pub(super) fn start(
        directory: Arc<Directory>,
        segment_bytes: u64,
        stop: Arc<AtomicBool>,
        shared: Arc<Shared>,
    ) -> Result<(Self, JoinHandle<()>), LogError> {
        let (tasks, incoming) = mpsc::channel();
        let (outgoing, spares) = mpsc::channel();
        let failed = LogError::io("start a thread for", directory.path());
        let pool = Pool::new(Arc::clone(&directory), shared, segment_bytes);
        let run = move || run_housekeeper(&directory, segment_bytes, &stop, pool, &incoming, &outgoing);
        let thread = thread::Builder::new().name("log-housekeeper".to_owned()).spawn(run).map_err(failed)?;
        Ok((Self { tasks, spares }, thread))
    }

    /// Asks the thread to prepare a file for the next segment. `allocation` applies if none can be reused.
    pub(super) fn request_spare(&self, allocation: Allocation) {
        // If the thread is gone, `take_spare` reports it.
        let _ = self.tasks.send(Task::MakeSpare(allocation));
    }

    /// Waits for the requested spare file. Returns `None` if it could not be created.
    pub(super) fn take_spare(&self) -> Option<Spare> {
        self.spares.recv().ok().flatten()
    }

    /// Schedules a segment for reuse or deletion. If the process exits first, the segment is deleted on the next open.
    pub(super) fn release(&self, segment: Purged) {
        let _ = self.tasks.send(Task::Release(segment));
    }

    /// Schedules the deletion of all segments that were released so far.
    pub(super) fn clear_pool(&self) {
        let _ = self.tasks.send(Task::ClearPool);
    }
}

fn run_housekeeper(
    directory: &Directory,
    segment_bytes: u64,
    stop: &AtomicBool,
    mut pool: Pool,
    tasks: &Receiver<Task>,
    spares: &Sender<Option<Spare>>,
) {
    // Segments leave the log strictly in order, because a gap between them would look like corruption.
    let mut purged = VecDeque::new();
    loop {
        match tasks.recv_timeout(if pool.is_empty() { Duration::MAX } else { TRIM_INTERVAL }) {
            Ok(Task::MakeSpare(allocation)) => {
                let spare = pool.take().or_else(|| preallocate(directory, segment_bytes, allocation, stop));
                let _ = spares.send(spare);
            }
            Ok(Task::Release(segment)) => purged.push_back(segment),
            Ok(Task::ClearPool) => {
                pool.clear();
                for segment in &mut purged {
                    segment.reusable = None;
                }
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return pool.clear(),
        }
        while let Some(segment) = purged.front() {
            if let Err(error) = pool.add_or_delete(segment) {
                tracing::warn!(error = &error as &dyn std::error::Error, "cannot delete a purged log segment");
                break;
            }
            purged.pop_front();
        }
        pool.trim();
    }
}

fn preallocate(directory: &Directory, bytes: u64, allocation: Allocation, stop: &AtomicBool) -> Option<Spare> {
    let spare = directory.preallocate_spare(bytes, allocation, stop).inspect_err(|error| {
        tracing::warn!(error = error as &dyn std::error::Error, "cannot prepare the next log segment");
    });
    // An aborted preallocation is useless, and the writer is not waiting for it.
    spare.ok().filter(|_| !stop.load(Ordering::Relaxed))
}
