//! The port to the trail: records go in, and are found again.

pub(crate) mod before_rejoin;
pub(crate) mod memory;
pub(crate) mod node;

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use types::NodeId;

use crate::backup::ExportSource;
use crate::record::Record;
use crate::search::query::{Located, Page, Search};
use crate::write::completion::{Fate, Promise};
use crate::write::group_commit::Committer;

/// Time for which the beginning of a request stays in the log at least. An answer that comes later waits for the record
/// of its end.
pub const BEGINNING_TIME: Duration = Duration::from_millis(500);

/// Reason why a node can record nothing. It answers no request then whose record must be durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unavailable(pub String);

impl fmt::Display for Unavailable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Unavailable {}

/// Answer of the trail to a search.
pub type TrailFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, Unavailable>> + Send + 'a>>;

/// The audit trail of a node.
pub trait Trail: Send + Sync {
    /// Tells whether records can be taken now. A change that could not be recorded is refused before it is made.
    ///
    /// # Errors
    /// The reason why none can be taken.
    fn ready(&self) -> Result<(), Unavailable> {
        Ok(())
    }

    /// Adds a record. Records keep the order in which they are added.
    fn add(&self, record: Record) -> Ticket;

    /// Tells whether requests are written down when they begin.
    fn has_beginnings(&self) -> bool {
        false
    }

    /// Writes down that a request has begun, so that its answer need not wait for the record of its end. That record
    /// comes by [`Self::end`], or [`Self::withdraw`] tells that none will. `None` from a trail without beginnings.
    fn begin(&self, _beginning: &Record) -> Option<Ticket> {
        None
    }

    /// Adds the record of a request that had begun, and had got that ticket then.
    fn end(&self, record: &Record, _beginning: &Ticket) -> Ticket {
        self.add(record.clone())
    }

    /// Takes back the beginning of a request that gets no record of its own.
    fn withdraw(&self, _request_id: &str) {}

    /// Writes what has begun without waiting for more.
    fn hasten(&self) {}

    /// Takes the beginnings of requests whose ends were not recorded: the process or the disk of the node has failed
    /// before.
    fn take_unfinished(&self) -> Vec<Record> {
        Vec::new()
    }

    /// Number of the last record that is here of each node.
    fn ends(&self) -> BTreeMap<NodeId, u64>;

    /// Shows the records of a node after a number, in their order, until `to` answers false or there is no more. Returns
    /// the number of the last record that was passed. The events have no ids. It blocks.
    ///
    /// # Errors
    /// The trail cannot be read.
    fn each_after(&self, node: NodeId, after: u64, to: &mut dyn FnMut(&Located) -> bool) -> Result<u64, Unavailable>;

    /// Finds records of all nodes, newest first.
    ///
    /// # Errors
    /// The trail cannot be read.
    fn find<'a>(&'a self, search: &'a Search) -> TrailFuture<'a, Page>;

    /// Returns the trail for a backup, once it has the records that all reachable members have written so far.
    ///
    /// # Errors
    /// The trail cannot be read, or is not stored in files.
    fn export(&self) -> TrailFuture<'_, ExportSource> {
        Box::pin(async { Err(Unavailable("its audit trail is not stored in files".to_owned())) })
    }
}

/// Proof that a record will be durable. A caller that need not wait for that drops it.
#[derive(Debug)]
pub struct Ticket(State);

#[derive(Debug)]
enum State {
    Ended(Result<(), Unavailable>),
    Waiting {
        fate: Arc<Fate>,
        committer: Arc<Committer>,
        /// End of a beginning among those of its batch; `None` for a record, which no witness gets.
        beginning_end: Option<usize>,
    },
}

impl Ticket {
    /// The ticket of a record whose fate is known.
    pub const fn ended(result: Result<(), Unavailable>) -> Self {
        Self(State::Ended(result))
    }

    /// The ticket of a record that is on its way to the disk.
    pub(crate) const fn waiting(fate: Arc<Fate>, committer: Arc<Committer>) -> Self {
        Self(State::Waiting { fate, committer, beginning_end: None })
    }

    /// The ticket of a beginning that ends there among those of its batch.
    pub(crate) const fn of_beginning(fate: Arc<Fate>, committer: Arc<Committer>, end: usize) -> Self {
        Self(State::Waiting { fate, committer, beginning_end: Some(end) })
    }

    /// The same ticket, for a request that no witness is enough for.
    #[must_use]
    pub fn without_witness(mut self) -> Self {
        if let State::Waiting { beginning_end, .. } = &mut self.0 {
            *beginning_end = None;
        }
        self
    }

    /// End of the beginning among those of a batch, if that is its batch.
    pub(crate) fn end_in(&self, batch: &Promise) -> Option<usize> {
        match &self.0 {
            State::Waiting { fate, beginning_end, .. } if batch.is_of(fate) => *beginning_end,
            _ => None,
        }
    }

    /// Waits until the record is on disk, unless it is a beginning that a witness holds.
    ///
    /// # Errors
    /// The record could not be written.
    pub async fn durable(self) -> Result<(), Unavailable> {
        match self.0 {
            State::Ended(result) => result,
            State::Waiting { fate, committer, beginning_end } => match fate.result() {
                Some(result) => result,
                None if beginning_end.is_some_and(|end| end <= fate.witnessed()) => Ok(()),
                None => {
                    committer.hasten_for(&fate);
                    fate.come().await
                }
            },
        }
    }
}
