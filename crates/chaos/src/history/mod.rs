//! Records the history of client operations on secrets, as input for the linearizability checker.
//!
//! All clients of a run share one [`Recorder`] in one process. An invocation is assigned its tick before anything is
//! sent, and a completion after the whole response has arrived. Ticks come from one atomic counter, so they preserve
//! the real-time order of operations. Durations are for display only.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A request on one secret. Versions are identified by ID, and no two writes create the same version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Creates the secret with this current version.
    Create(String),
    /// Adds a version to an existing secret and makes it current.
    Put(String),
    /// Makes the older version `to` current, if `from` is current.
    Swap { from: String, to: String },
    /// Deletes the secret immediately, if it exists.
    Delete,
    /// Reads the current version.
    Get,
}

/// The result that the client received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A write was acknowledged.
    Done,
    /// A get returned this version.
    Found(String),
    /// The secret does not exist.
    Absent,
    /// A create found that the secret already exists.
    Exists,
    /// A swap found that another version is current.
    NotCurrent,
    /// The request was rejected for a reason unrelated to the secret's state. Nothing was changed.
    Refused(String),
    /// There was no response, or the server reported an unknown outcome. The request may have taken effect, or may do
    /// so at any later time.
    Unknown,
}

/// A point in time during a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventTime {
    /// The position in the total order of events.
    pub tick: u64,
    /// Time since the start of the run, for display only.
    pub at: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The client and the node that it contacted, for display only.
    pub client: String,
    /// The secret's name.
    pub key: String,
    pub request: Request,
    /// A lower bound on when the request was sent.
    pub invoked: EventTime,
    /// When the client received the result or gave up. `None` if neither happened.
    pub completed: Option<EventTime>,
    pub outcome: Outcome,
}

/// A handle to an operation in flight. If it is dropped, the outcome stays unknown.
#[derive(Debug)]
#[must_use = "an operation that is not completed counts as unknown"]
pub struct Invocation(usize);

/// Records the operations of all clients in a run.
#[derive(Clone, Debug)]
pub struct Recorder {
    ticks: Arc<AtomicU64>,
    began: Instant,
    operations: Arc<Mutex<Vec<Operation>>>,
}

impl Default for Recorder {
    fn default() -> Self {
        Self { ticks: Arc::default(), began: Instant::now(), operations: Arc::default() }
    }
}

impl Recorder {
    /// Records that a client is about to send a request.
    pub fn invoke(&self, client: &str, key: &str, request: Request) -> Invocation {
        let mut operations = self.operations.lock().unwrap_or_else(PoisonError::into_inner);
        let invoked = self.now();
        let (client, key) = (client.to_owned(), key.to_owned());
        operations.push(Operation { client, key, request, invoked, completed: None, outcome: Outcome::Unknown });
        Invocation(operations.len() - 1)
    }

    /// Records the outcome of an operation.
    pub fn complete(&self, Invocation(position): Invocation, outcome: Outcome) {
        let completed = Some(self.now());
        let mut operations = self.operations.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(operation) = operations.get_mut(position) {
            operation.completed = completed;
            operation.outcome = outcome;
        }
    }

    /// Returns all operations so far, in invocation order.
    pub fn history(&self) -> History {
        History { operations: self.operations.lock().unwrap_or_else(PoisonError::into_inner).clone() }
    }

    fn now(&self) -> EventTime {
        EventTime { tick: self.ticks.fetch_add(1, Ordering::SeqCst), at: self.began.elapsed() }
    }
}

/// The operations of a run, in invocation order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    pub operations: Vec<Operation>,
}

/// Operation counts by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub operations: usize,
    /// Acknowledged writes.
    pub acknowledged: usize,
    /// Get requests that returned a result.
    pub reads: usize,
    /// Writes rejected because of the secret's state.
    pub declined: usize,
    /// Requests rejected for any other reason.
    pub refused: usize,
    /// Writes with an unknown outcome.
    pub unknown: usize,
    /// Get requests that received no response.
    pub unanswered: usize,
}

impl History {
    /// Groups the operations by secret.
    pub fn by_key(&self) -> BTreeMap<&str, Vec<Operation>> {
        let mut keys: BTreeMap<&str, Vec<Operation>> = BTreeMap::new();
        for operation in &self.operations {
            keys.entry(&operation.key).or_default().push(operation.clone());
        }
        keys
    }

    pub fn tally(&self) -> Tally {
        let mut tally = Tally { operations: self.operations.len(), ..Tally::default() };
        for operation in &self.operations {
            *match (&operation.request, &operation.outcome) {
                (_, Outcome::Refused(_)) => &mut tally.refused,
                (Request::Get, Outcome::Unknown) => &mut tally.unanswered,
                (Request::Get, _) => &mut tally.reads,
                (_, Outcome::Unknown) => &mut tally.unknown,
                (_, Outcome::Done) => &mut tally.acknowledged,
                _ => &mut tally.declined,
            } += 1;
        }
        tally
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create(version) => write!(f, "create {version}"),
            Self::Put(version) => write!(f, "put {version}"),
            Self::Swap { from, to } => write!(f, "swap {from} for {to}"),
            Self::Delete => write!(f, "delete"),
            Self::Get => write!(f, "get"),
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done => write!(f, "acknowledged"),
            Self::Found(version) => write!(f, "{version}"),
            Self::Absent => write!(f, "no such secret"),
            Self::Exists => write!(f, "already exists"),
            Self::NotCurrent => write!(f, "another version is current"),
            Self::Refused(reason) => write!(f, "rejected: {reason}"),
            Self::Unknown => write!(f, "unknown"),
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = |moment: EventTime| format!("{:.4}", moment.at.as_secs_f64());
        let completed = match (&self.outcome, self.completed) {
            (Outcome::Unknown, _) | (_, None) => "?".to_owned(),
            (_, Some(moment)) => seconds(moment),
        };
        write!(
            f,
            "{:>9} - {completed:>9}  {}: {} -> {}",
            seconds(self.invoked),
            self.client,
            self.request,
            self.outcome
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_keeps_order_and_marks_incomplete_unknown() {
        let recorder = Recorder::default();
        let first = recorder.invoke("a", "k", Request::Put("1".into()));
        drop(recorder.invoke("b", "k", Request::Get));
        let third = recorder.invoke("c", "other", Request::Get);
        recorder.complete(third, Outcome::Absent);
        recorder.complete(first, Outcome::Done);
        let history = recorder.history();
        let ticks: Vec<_> = history.operations.iter().map(|o| (o.invoked.tick, o.completed.map(|m| m.tick))).collect();
        assert_eq!(ticks, [(0, Some(4)), (1, None), (2, Some(3))]);
        assert_eq!(history.by_key().keys().copied().collect::<Vec<_>>(), ["k", "other"]);
        let tally = history.tally();
        assert_eq!((tally.operations, tally.acknowledged, tally.reads, tally.unanswered), (3, 1, 1, 1));
    }
}
