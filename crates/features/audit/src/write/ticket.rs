//! The handle with which a request waits for its record.

use std::sync::Arc;

use crate::store::intents::IntentPosition;
use crate::unavailable::Unavailable;
use crate::write::completion::{Completer, Completion};
use crate::write::group_commit::Committer;

/// A handle for waiting until a record is durable. Callers that do not need to wait can drop it.
#[derive(Debug)]
pub struct Ticket(State);

#[derive(Debug)]
enum State {
    Completed(Result<(), Unavailable>),
    Waiting {
        completion: Arc<Completion>,
        committer: Arc<Committer>,
        /// `None` for a final record, which is never sent to a witness.
        intent: Option<IntentPosition>,
    },
}

impl Ticket {
    /// Returns a ticket that has already completed.
    pub const fn completed(result: Result<(), Unavailable>) -> Self {
        Self(State::Completed(result))
    }

    /// Returns a ticket for a record that is not yet durable.
    pub(crate) const fn waiting(completion: Arc<Completion>, committer: Arc<Committer>) -> Self {
        Self(State::Waiting { completion, committer, intent: None })
    }

    /// Returns a ticket for an intent.
    pub(crate) const fn for_intent(
        completion: Arc<Completion>,
        committer: Arc<Committer>,
        position: IntentPosition,
    ) -> Self {
        Self(State::Waiting { completion, committer, intent: Some(position) })
    }

    /// Makes the ticket wait for the disk even if a witness holds the intent.
    #[must_use]
    pub fn without_witness(mut self) -> Self {
        if let State::Waiting { intent, .. } = &mut self.0 {
            *intent = None;
        }
        self
    }

    /// Returns the position of the intent, if this ticket belongs to one that the trail accepted.
    pub(crate) const fn intent(&self) -> Option<IntentPosition> {
        match &self.0 {
            State::Waiting { intent, .. } => *intent,
            State::Completed(_) => None,
        }
    }

    /// Returns the end offset of the intent if it belongs to `batch`.
    pub(crate) fn intent_end_in(&self, batch: &Completer) -> Option<usize> {
        match &self.0 {
            State::Waiting { completion, intent, .. } if batch.completes(completion) => intent.map(|intent| intent.end),
            _ => None,
        }
    }

    /// Waits until the record is durable. Returns immediately for an intent that a witness holds.
    pub async fn durable(self) -> Result<(), Unavailable> {
        match self.0 {
            State::Completed(result) => result,
            State::Waiting { completion, committer, intent } => match completion.result() {
                Some(result) => result,
                None if intent.is_some_and(|intent| intent.end <= completion.witnessed()) => Ok(()),
                None => {
                    committer.flush_soon_for(&completion);
                    completion.wait().await
                }
            },
        }
    }
}
