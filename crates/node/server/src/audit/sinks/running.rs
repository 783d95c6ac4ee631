//! The sinks' threads, and the replacement of a sink while the node runs.
//!
//! Each kind of sink has one thread and one cursor. A replacement takes over the cursor, so it continues with the first
//! record that its predecessor has not delivered.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use anyhow::Context;
use audit::NodeTrail;
use consensus::Replica;
use parking_lot::Mutex;
use state::{Effect, State};
use tasks::Spawner;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::feed::Feed;
use super::{POLL_INTERVAL, Progress, Sink};
use crate::audit::trail::AUDIT_DIR;

/// Owns the threads of all sinks.
pub(crate) struct RunningSinks {
    handle: SinksHandle,
    alive: mpsc::Sender<()>,
    /// Closed when `alive` is dropped and the last thread exits.
    exited: mpsc::Receiver<()>,
}

impl RunningSinks {
    pub(super) fn new(data_dir: &Path, trail: &Arc<NodeTrail>, spawner: Spawner) -> Self {
        let (alive, exited) = mpsc::channel(1);
        let handle = SinksHandle {
            workers: Arc::default(),
            trail: Arc::downgrade(trail),
            cursor_dir: data_dir.join(AUDIT_DIR),
            released: CancellationToken::new(),
            stop: CancellationToken::new(),
            abandoned: CancellationToken::new(),
            alive: alive.downgrade(),
            spawner,
        };
        Self { handle, alive, exited }
    }

    pub(crate) fn handle(&self) -> SinksHandle {
        self.handle.clone()
    }

    /// Starts delivery as soon as the cluster's state allows it.
    pub(crate) fn release_when_allowed(&self, replica: Replica) {
        // A joining node cannot tell whether its cluster is a drill until it has received the state.
        let is_allowed = |state: &State| state.cluster().is_some() && state.allows(Effect::AuditDelivery);
        let released = self.handle.released.clone();
        self.handle.spawner.spawn("audit sink release", async move {
            while !is_allowed(&replica.local_state().state) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            released.cancel();
        });
    }

    #[cfg(test)]
    pub(super) fn released(self) -> Self {
        self.handle.released.cancel();
        self
    }

    /// Returns a function that counts the records that the slowest sink has not delivered.
    pub(crate) fn max_lag(&self, trail: &Arc<NodeTrail>) -> impl Fn() -> u64 + use<> {
        let sinks = self.handle();
        let trail = Arc::downgrade(trail);
        move || trail.upgrade().and_then(|trail| sinks.progress().iter().map(|it| it.lag(&trail)).max()).unwrap_or(0)
    }

    /// Delivers the remaining records, saves the cursors and stops. A sink gives up at its first failure.
    ///
    /// Dropping the future makes the sinks release the trail. The kernel cannot kill a process that is writing to a dead
    /// share, and the trail's lock would keep the next process from serving.
    pub(crate) async fn drain(self) {
        let Self { handle, alive, mut exited } = self;
        let _abandon = handle.abandoned.drop_guard();
        handle.stop.cancel();
        drop(alive);
        exited.recv().await;
    }
}

/// Observes and replaces the running sinks. Clones share them.
#[derive(Clone)]
pub(crate) struct SinksHandle {
    workers: Arc<Mutex<BTreeMap<&'static str, Arc<Worker>>>>,
    trail: Weak<NodeTrail>,
    cursor_dir: PathBuf,
    /// Cancelled once the sinks may deliver. Until then, their records wait in the trail.
    released: CancellationToken,
    stop: CancellationToken,
    /// Cancelled when the node no longer waits for the sinks to drain.
    abandoned: CancellationToken,
    alive: mpsc::WeakSender<()>,
    spawner: Spawner,
}

impl SinksHandle {
    /// Returns the counters of the sinks that are currently configured.
    pub(crate) fn progress(&self) -> Vec<Arc<Progress>> {
        let workers = self.workers.lock();
        workers.values().filter(|it| it.mailbox.lock().is_configured).map(|it| it.progress.clone()).collect()
    }

    /// Returns whether a sink that was replaced or removed is still delivering its last records.
    pub(crate) fn is_switching(&self) -> bool {
        self.workers.lock().values().any(|worker| worker.mailbox.lock().is_changed)
    }

    /// Starts, replaces or removes the sink with this name. Does not wait for the previous one to finish.
    pub(crate) fn replace(&self, name: &'static str, sink: Option<Sink>) -> anyhow::Result<()> {
        match (self.workers.lock().entry(name), sink) {
            (Entry::Occupied(worker), sink) => worker.get().mailbox.lock().post(sink),
            (Entry::Vacant(entry), Some(sink)) => _ = entry.insert(self.spawn(name, sink)?),
            (Entry::Vacant(_), None) => {}
        }
        Ok(())
    }

    fn spawn(&self, name: &'static str, sink: Sink) -> anyhow::Result<Arc<Worker>> {
        let (trail, alive) = self.trail.upgrade().zip(self.alive.upgrade()).context("the node is stopping")?;
        let feed = Feed::open(name, trail.clone(), self.cursor_dir.join(format!("sent-{name}")));
        let worker = Arc::new(Worker { progress: feed.progress().clone(), mailbox: Mutex::default() });
        worker.mailbox.lock().post(Some(sink));
        let own = worker.clone();
        let released = self.released.clone();
        let stop = self.stop.clone();
        let abandoned = self.abandoned.clone();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let work = move || {
            let delivery = Box::pin(own.run(feed, &trail, &released, &stop));
            runtime.block_on(abandoned.run_until_cancelled(delivery));
            runtime.shutdown_background();
            drop(alive);
        };
        self.spawner.spawn_thread("audit-sink", work).context("cannot spawn an audit sink thread")?;
        Ok(worker)
    }
}

/// The state that a sink's thread shares with the node.
struct Worker {
    progress: Arc<Progress>,
    mailbox: Mutex<Mailbox>,
}

#[derive(Default)]
struct Mailbox {
    /// The sink to run next.
    next: Option<Sink>,
    /// True until the thread has picked up the latest change.
    is_changed: bool,
    is_configured: bool,
    /// Cancelled when the current sink is replaced or the node stops.
    interrupt: CancellationToken,
}

impl Mailbox {
    fn post(&mut self, sink: Option<Sink>) {
        self.is_changed = true;
        self.is_configured = sink.is_some();
        self.next = sink;
        self.interrupt.cancel();
    }

    fn take(&mut self, stop: &CancellationToken) -> (Option<Sink>, CancellationToken) {
        self.is_changed = false;
        self.interrupt = stop.child_token();
        (self.next.take(), self.interrupt.clone())
    }
}

impl Worker {
    async fn run(&self, mut feed: Feed, trail: &NodeTrail, released: &CancellationToken, stop: &CancellationToken) {
        feed.check_cursor().await;
        loop {
            let (sink, interrupt) = self.mailbox.lock().take(stop);
            match sink {
                Some(sink) => tokio::select! {
                    biased;
                    () = released.cancelled() => sink.run(&mut feed, trail, stop, &interrupt).await,
                    () = interrupt.cancelled() => {}
                },
                None => interrupt.cancelled().await,
            }
            if stop.is_cancelled() {
                return;
            }
        }
    }
}
