//! Background thread that preallocates and deletes segment files, to keep these slow operations off the write path.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{self, JoinHandle};

use super::LogError;
use super::sector_file::SectorFile;
use super::segment::Directory;
use super::shared::Shared;

#[derive(Clone, Copy, Debug)]
enum Task {
    MakeSpare,
    Remove(u32),
}

/// The writer's handle to the housekeeper thread. The task queue never holds more tasks than there are segments.
#[derive(Debug)]
pub(super) struct Housekeeper {
    tasks: Sender<Task>,
    spares: Receiver<Option<SectorFile>>,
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
        let run = move || run_housekeeper(&directory, segment_bytes, &stop, &shared, &incoming, &outgoing);
        let thread = thread::Builder::new().name("log-housekeeper".to_owned()).spawn(run).map_err(failed)?;
        Ok((Self { tasks, spares }, thread))
    }

    /// Asks the thread to preallocate a file for the next segment.
    pub(super) fn request_spare(&self) {
        // If the thread is gone, `take_spare` reports it.
        let _ = self.tasks.send(Task::MakeSpare);
    }

    /// Waits for the requested spare file. Returns `None` if it could not be created.
    pub(super) fn take_spare(&self) -> Option<SectorFile> {
        self.spares.recv().ok().flatten()
    }

    /// Schedules a segment for deletion. If the process exits first, the segment is deleted on the next open.
    pub(super) fn remove(&self, number: u32) {
        let _ = self.tasks.send(Task::Remove(number));
    }
}

fn run_housekeeper(
    directory: &Directory,
    segment_bytes: u64,
    stop: &AtomicBool,
    shared: &Shared,
    tasks: &Receiver<Task>,
    spares: &Sender<Option<SectorFile>>,
) {
    // Delete segments strictly in order, because a gap between them would look like corruption.
    let mut to_delete = VecDeque::new();
    for task in tasks {
        match task {
            Task::MakeSpare => {
                let spare = directory.preallocate_spare(segment_bytes, stop).inspect_err(|error| {
                    tracing::warn!(error = error as &dyn std::error::Error, "cannot prepare the next log segment");
                });
                // An aborted preallocation is useless, and the writer is not waiting for it.
                let spare = spare.ok().filter(|_| !stop.load(Ordering::Relaxed));
                let _ = spares.send(spare);
            }
            Task::Remove(number) => to_delete.push_back(number),
        }
        while let Some(number) = to_delete.front() {
            if let Err(error) = directory.remove_segment(*number) {
                tracing::warn!(error = &error as &dyn std::error::Error, "cannot delete a purged log segment");
                break;
            }
            shared.set_removed(*number);
            to_delete.pop_front();
        }
    }
}
