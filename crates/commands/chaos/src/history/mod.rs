//! Histories of client operations on registers, and their JSON Lines format.
//!
//! A secret is a register that holds its current version, or `null` if it does not exist. Creating a secret is a
//! [`Request::Cas`] from `null`, and deleting one is a [`Request::Write`] of `null`, so that other checkers understand
//! them.

mod read;
mod recorder;
mod simulate;
mod value;
mod write;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

pub use read::{MAX_LINE_BYTES, MAX_OPERATIONS, MAX_TEXT_BYTES, ReadError};
pub use recorder::{Client, Invocation, Recorder};
pub use simulate::Simulation;
pub use value::Value;

/// The operations of a run, in invocation order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    pub operations: Vec<Operation>,
    /// True if the source had no timestamps. [`EventTime::nanos`] then holds line numbers.
    pub is_untimed: bool,
}

/// An invocation and its completion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// A sequential client: it has at most one operation in flight.
    pub process: Value,
    /// The register. It is `null` in histories of a single register.
    pub key: Value,
    pub request: Request,
    pub outcome: Outcome,
    /// A lower bound on when the request was sent.
    pub invoked: EventTime,
    /// When the client received the result or gave up. `None` if neither happened.
    pub completed: Option<EventTime>,
    /// The node and API that the client used, such as `node 2, gRPC`. For display only.
    pub via: Option<Arc<str>>,
}

/// A request on one register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    Read,
    /// Sets the value unconditionally.
    Write(Value),
    /// Sets the value to `new` if it is `expected`.
    Cas {
        expected: Value,
        new: Value,
    },
    /// Sets the value unless it is `null`, as `PutSecretValue` does on a secret that may have been deleted.
    Update(Value),
}

/// The result that the client received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A write, compare-and-set or update took effect.
    Done,
    /// A read returned this value.
    Found(Value),
    /// The condition of a compare-and-set or update did not hold. `exists` is set if the response also revealed whether
    /// the value was other than `null`.
    Mismatch { exists: Option<bool> },
    /// The request had no effect, for a reason unrelated to the register. Holds an error code, or is empty.
    Failed(Arc<str>),
    /// The request may have taken effect, or may do so at any later time.
    Unknown,
}

/// When an invocation or completion happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventTime {
    /// The position in the order of events, which is all that the checker uses. No two events share a tick.
    pub tick: u64,
    /// Nanoseconds since the start of the run.
    pub nanos: u64,
}

/// Operation counts by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Tally {
    pub operations: usize,
    /// Writes of any kind that took effect.
    pub acknowledged: usize,
    /// Reads that returned a value.
    pub reads: usize,
    /// Conditional writes whose condition did not hold.
    pub mismatched: usize,
    /// Requests that failed without effect.
    pub failed: usize,
    /// Requests with an unknown outcome.
    pub unknown: usize,
}

impl History {
    /// Groups the operations by register.
    pub fn by_key(&self) -> BTreeMap<&Value, Vec<&Operation>> {
        let mut keys: BTreeMap<&Value, Vec<&Operation>> = BTreeMap::new();
        for operation in &self.operations {
            keys.entry(&operation.key).or_default().push(operation);
        }
        keys
    }

    /// Returns the time of the last event, or zero if there are no timestamps.
    pub fn duration(&self) -> Duration {
        let ends = self.operations.iter().map(|operation| operation.completed.unwrap_or(operation.invoked).elapsed());
        ends.max().filter(|_| !self.is_untimed).unwrap_or_default()
    }

    pub fn tally(&self) -> Tally {
        let mut tally = Tally { operations: self.operations.len(), ..Tally::default() };
        for operation in &self.operations {
            *match operation.outcome {
                Outcome::Done => &mut tally.acknowledged,
                Outcome::Found(_) => &mut tally.reads,
                Outcome::Mismatch { .. } => &mut tally.mismatched,
                Outcome::Failed(_) => &mut tally.failed,
                Outcome::Unknown => &mut tally.unknown,
            } += 1;
        }
        tally
    }
}

impl Tally {
    /// Returns the number of operations whose result says something about a register.
    pub fn definite(&self) -> usize {
        self.acknowledged + self.reads + self.mismatched
    }
}

impl Request {
    /// Returns the `f` field of the history format.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write(_) => "write",
            Self::Cas { .. } => "cas",
            Self::Update(_) => "update",
        }
    }

    /// Returns the value that the request stores if it takes effect.
    pub fn written(&self) -> Option<&Value> {
        match self {
            Self::Read => None,
            Self::Write(new) | Self::Update(new) | Self::Cas { new, .. } => Some(new),
        }
    }
}

impl Outcome {
    /// Returns whether the result says something about the register.
    pub fn is_definite(&self) -> bool {
        !matches!(self, Self::Failed(_) | Self::Unknown)
    }
}

impl EventTime {
    /// Returns the time since the start of the run.
    pub fn elapsed(self) -> Duration {
        Duration::from_nanos(self.nanos)
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read => write!(f, "read"),
            Self::Write(new) | Self::Update(new) => write!(f, "{} {new}", self.name()),
            Self::Cas { expected, new } => write!(f, "cas {expected} to {new}"),
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done => write!(f, "ok"),
            Self::Found(value) => write!(f, "{value}"),
            Self::Mismatch { exists: Some(false) } => write!(f, "mismatch, found null"),
            Self::Mismatch { exists: Some(true) } => write!(f, "mismatch, found another value"),
            Self::Mismatch { exists: None } => write!(f, "mismatch"),
            Self::Failed(_) => write!(f, "failed"),
            Self::Unknown => write!(f, "unknown"),
        }
    }
}
