//! A progress line for long commands. It is drawn on standard error, and only if that is a terminal.

use std::io;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use backup_store::Meter;
use kdam::{Bar, BarExt};

use super::stdio;

const REDRAW_INTERVAL: Duration = Duration::from_millis(200);

/// Shows the current phase, the transferred bytes and the elapsed time. Dropping it erases the line, so drop it before
/// printing anything.
#[derive(Debug)]
pub struct Progress {
    meter: Meter,
    /// `None` if stderr is not a terminal.
    display: Option<(Sender<Update>, JoinHandle<()>)>,
}

#[derive(Debug)]
enum Update {
    Phase(&'static str),
    Finish,
}

impl Progress {
    /// Starts measuring. Nothing is drawn before the first [`Self::phase`], so that prompts stay intact.
    pub fn start() -> Self {
        let meter = Meter::default();
        let display = stdio::stderr_is_terminal().then(|| {
            let ((sender, updates), meter) = (mpsc::channel(), meter.clone());
            // A drawing error must not fail the command.
            (sender, thread::spawn(move || drop(draw(&meter, &updates))))
        });
        Self { meter, display }
    }

    /// Returns the byte counter shown in the progress line.
    pub const fn meter(&self) -> &Meter {
        &self.meter
    }

    /// Sets the name of the current phase.
    pub fn phase(&self, name: &'static str) {
        self.deferred_phase(name)();
    }

    /// Returns a function that calls [`Self::phase`], for tasks that cannot borrow `self`.
    pub(crate) fn deferred_phase(&self, name: &'static str) -> impl Fn() + Send + use<> {
        let sender = self.display.as_ref().map(|(sender, _)| sender.clone());
        move || {
            let _display_failed = sender.as_ref().map(|sender| sender.send(Update::Phase(name)));
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some((sender, thread)) = self.display.take() {
            let _display_failed = (sender.send(Update::Finish), thread.join());
        }
    }
}

fn draw(meter: &Meter, updates: &Receiver<Update>) -> io::Result<()> {
    let Ok(Update::Phase(first)) = updates.recv() else { return Ok(()) };
    let bar = Bar::builder().desc(first).unit("B").unit_scale(true).dynamic_ncols(true).build();
    let mut bar = bar.map_err(io::Error::other)?;
    let size = |bytes| usize::try_from(bytes).unwrap_or(usize::MAX);
    loop {
        (bar.counter, bar.total) = (size(meter.done()), meter.total().map_or(0, size));
        bar.refresh()?;
        let update = updates.recv_timeout(REDRAW_INTERVAL);
        bar.clear()?;
        match update {
            Ok(Update::Phase(name)) => bar.set_description(name),
            Err(RecvTimeoutError::Timeout) => {}
            // Return the cursor to the start of the line.
            Ok(Update::Finish) | Err(RecvTimeoutError::Disconnected) => return bar.writer.print_at(0, b""),
        }
    }
}
