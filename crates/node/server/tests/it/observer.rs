//! Observes a node's threads through its tracing spans.

use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Condvar, Mutex, Once};
use std::time::Duration;

use tokio::runtime::Handle;
use tracing::span::Id;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::Context;
use tracing_subscriber::prelude::*;
use worst_case::{Stretch, Thread};

pub(crate) const RAFT_THREAD: &str = "raft";

static TURNS: AtomicUsize = AtomicUsize::new(0);
static IS_STALLED: Mutex<bool> = Mutex::new(false);
static RESUMED: Condvar = Condvar::new();

thread_local! {
    static TURN: Cell<Option<Stretch>> = const { Cell::new(None) };
}

pub(crate) fn install() {
    let filter = filter_fn(|item| if item.is_span() { item.name() == "turn" } else { *item.level() <= Level::INFO });
    tracing_subscriber::registry().with(Observer(Once::new())).with(filter).init();
}

/// Returns the number of turns that offloaded requests have begun.
pub(crate) fn turns() -> usize {
    TURNS.load(Ordering::SeqCst)
}

/// Until it is dropped, every offloaded request blocks its thread, like work that has missed its budget.
pub(crate) struct Stall;

impl Stall {
    pub(crate) fn begin() -> Self {
        *IS_STALLED.lock().unwrap() = true;
        Self
    }
}

impl Drop for Stall {
    fn drop(&mut self) {
        *IS_STALLED.lock().unwrap() = false;
        RESUMED.notify_all();
    }
}

/// Measures how much CPU time passes on a single-threaded runtime before a timer, such as a heartbeat, gets to run.
pub(crate) async fn measure_runtime(thread: Thread) {
    loop {
        let _stretch = Stretch::start(thread);
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

struct Observer(Once);

impl<S: Subscriber> Layer<S> for Observer {
    fn on_event(&self, _: &Event<'_>, _: Context<'_, S>) {
        if let (Some(RAFT_THREAD), Ok(runtime)) = (std::thread::current().name(), Handle::try_current()) {
            self.0.call_once(|| drop(runtime.spawn(measure_runtime(Thread::Raft))));
        }
    }

    fn on_enter(&self, _: &Id, _: Context<'_, S>) {
        assert_ne!(std::thread::current().name(), Some(RAFT_THREAD));
        TURNS.fetch_add(1, Ordering::SeqCst);
        drop(RESUMED.wait_while(IS_STALLED.lock().unwrap(), |is_stalled| *is_stalled));
        TURN.set(Some(Stretch::start(Thread::Other)));
    }

    fn on_exit(&self, _: &Id, _: Context<'_, S>) {
        TURN.set(None);
    }
}
