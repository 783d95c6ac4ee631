//! Records the operations of concurrent clients.
//!
//! An invocation is timestamped before anything is sent, and a completion after the whole response has arrived.
//! Timestamps are taken under one lock and strictly increase, so they preserve the real-time order.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

use super::{EventTime, History, Operation, Outcome, Request, Value};

/// The shared history of a run. Clones refer to the same history.
#[derive(Clone, Debug)]
pub struct Recorder {
    started: Instant,
    log: Arc<Mutex<Log>>,
}

/// One sequential client of a [`Recorder`].
///
/// An operation with an unknown outcome stays in flight indefinitely, so the client continues under a new process
/// number after one, as Jepsen's checkers require.
#[derive(Debug)]
pub struct Client {
    recorder: Recorder,
    via: Arc<str>,
    /// `None` while an operation is in flight, and after an unknown outcome.
    process: Option<Value>,
}

/// A handle to an operation in flight. If it is dropped, the outcome stays unknown.
#[derive(Debug)]
#[must_use = "an operation that is not completed counts as unknown"]
pub struct Invocation(usize);

#[derive(Debug, Default)]
struct Log {
    operations: Vec<Operation>,
    keys: HashSet<Value>,
    processes: u64,
    last_nanos: u64,
}

impl Default for Recorder {
    fn default() -> Self {
        Self::starting_at(Instant::now())
    }
}

impl Recorder {
    /// Creates a recorder whose timestamps count from `started`.
    pub fn starting_at(started: Instant) -> Self {
        Self { started, log: Arc::default() }
    }

    /// Adds a client. `via` names its node and API, such as `node 2, gRPC`.
    pub fn client(&self, via: &str) -> Client {
        Client { recorder: self.clone(), via: via.into(), process: None }
    }

    /// Returns the time since the start of the run. All times in a report must come from this clock.
    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Returns a copy of all operations so far.
    pub fn history(&self) -> History {
        History { operations: self.lock().operations.clone(), is_untimed: false }
    }

    /// Returns all operations without copying them. Operations that complete afterwards stay unknown.
    pub fn finish(self) -> History {
        History { operations: std::mem::take(&mut self.lock().operations), is_untimed: false }
    }

    fn lock(&self) -> MutexGuard<'_, Log> {
        self.log.lock()
    }

    fn now(&self, log: &mut Log) -> EventTime {
        log.last_nanos = u64::try_from(self.elapsed().as_nanos()).unwrap_or(u64::MAX).max(log.last_nanos + 1);
        EventTime { tick: log.last_nanos, nanos: log.last_nanos }
    }
}

impl Client {
    /// Changes the node and API that later operations are attributed to.
    pub fn set_via(&mut self, via: &str) {
        self.via = via.into();
    }

    /// Records that the client is about to send a request.
    pub fn invoke(&mut self, key: &str, request: Request) -> Invocation {
        let key = Value::from(key);
        let mut log = self.recorder.lock();
        let key = log.keys.get(&key).cloned().unwrap_or(key);
        log.keys.insert(key.clone());
        let process = self.process.take().unwrap_or_else(|| {
            log.processes += 1;
            Value::from(log.processes - 1)
        });
        let invoked = self.recorder.now(&mut log);
        let via = Some(self.via.clone());
        let outcome = Outcome::Unknown;
        log.operations.push(Operation { process, key, request, outcome, invoked, completed: None, via });
        Invocation(log.operations.len() - 1)
    }

    /// Records the outcome of this client's operation.
    pub fn complete(&mut self, Invocation(position): Invocation, outcome: Outcome) {
        let mut log = self.recorder.lock();
        let completed = self.recorder.now(&mut log);
        if let Some(operation) = log.operations.get_mut(position) {
            self.process = (outcome != Outcome::Unknown).then(|| operation.process.clone());
            operation.completed = Some(completed);
            operation.outcome = outcome;
        }
    }
}
