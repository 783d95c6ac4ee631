//! A progress line for long commands. It is drawn on standard error, and only if that is a terminal.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use futures_util::{Stream, StreamExt};
use kdam::{Bar, BarExt};
use tasks::Meter;

use super::{Output, note, stdio};

const REDRAW_INTERVAL: Duration = Duration::from_millis(200);
/// How long a command that is usually quick runs before it shows its progress.
const QUIET_PERIOD: Duration = Duration::from_secs(1);
const BYTES: &str = "B";

/// The amount of work done, and the total if it is known.
pub(crate) type Position = (u64, Option<u64>);

/// Shows the current phase, the amount of work done and the elapsed time. Dropping it erases the line, so drop it
/// before printing anything.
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
        let shown = meter.clone();
        Self { meter, display: spawn_display(BYTES, Duration::ZERO, move || (shown.done(), shown.total())) }
    }

    /// Like [`Self::start`], but counts items. `position` returns how many are done, and the total if it is known.
    pub(crate) fn counting(unit: &'static str, position: impl Fn() -> Position + Send + 'static) -> Self {
        Self { meter: Meter::default(), display: spawn_display(unit, Duration::ZERO, position) }
    }

    /// Like [`Self::counting`] with one phase, but draws nothing if the work is quick.
    pub(crate) fn if_slow(
        phase: &'static str,
        unit: &'static str,
        position: impl Fn() -> Position + Send + 'static,
    ) -> Self {
        let progress = Self { meter: Meter::default(), display: spawn_display(unit, QUIET_PERIOD, position) };
        progress.phase(phase);
        progress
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
    pub fn deferred_phase(&self, name: &'static str) -> impl Fn() + Send + use<> {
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

/// Shows how many of its items a slow stream has yielded, until it is dropped.
pub(crate) fn tracked<S: Stream>(phase: &'static str, unit: &'static str, items: S) -> impl Stream<Item = S::Item> {
    let total = items.size_hint().1.map(|total| total as u64);
    let done = Arc::new(AtomicU64::new(0));
    let shown = done.clone();
    let display = Progress::if_slow(phase, unit, move || (shown.load(Ordering::Relaxed), total));
    items.inspect(move |_| {
        let _owned_by_stream = &display;
        done.fetch_add(1, Ordering::Relaxed);
    })
}

fn spawn_display(
    unit: &'static str,
    delay: Duration,
    position: impl Fn() -> Position + Send + 'static,
) -> Option<(Sender<Update>, JoinHandle<()>)> {
    stdio::stderr_is_terminal().then(|| {
        let (sender, updates) = mpsc::channel();
        // A drawing error must not fail the command.
        (sender, thread::spawn(move || drop(draw(unit, delay, position, &updates))))
    })
}

fn draw(unit: &str, delay: Duration, position: impl Fn() -> Position, updates: &Receiver<Update>) -> io::Result<()> {
    let Ok(Update::Phase(first)) = updates.recv() else { return Ok(()) };
    if !delay.is_zero() && !matches!(updates.recv_timeout(delay), Err(RecvTimeoutError::Timeout)) {
        return Ok(());
    }
    let bar = Bar::builder().desc(first).unit(unit).unit_scale(unit == BYTES).dynamic_ncols(true).build();
    let mut bar = bar.map_err(io::Error::other)?;
    let size = |amount: u64| usize::try_from(amount).unwrap_or(usize::MAX);
    loop {
        let (done, total) = position();
        bar.counter = size(done);
        bar.total = total.map_or(0, size);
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

/// Reports progress on stderr. In JSON mode, stderr is reserved for the error.
pub fn report_progress(output: Output, text: &str) {
    if output != Output::Json {
        note(text);
    }
}
