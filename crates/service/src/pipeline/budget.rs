//! The budget of one request: its steps, its time, and the turns of other requests.
//!
//! Code that walks through things which callers have made takes its steps from [`Steps`] and calls [`Work::pause`].
//! That lets other requests run, looks at the deadline, and refuses a request that has spent its budget. Steps are
//! counted instead of time, so that a request ends in the same way on every machine.
//!
//! A decision on policies cannot be interrupted, so it has a smaller budget of its own
//! (`policy/src/compiled/budget.rs`).

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use types::{ApiError, ErrorCode, Steps};

use super::authorize::Decision;

const TOO_MUCH: &str = "The request takes more work than one request may. Ask for less at once: fewer filters, fewer \
                        words in them, or simpler policies.";

/// The budget of one request, and the decisions on the secrets of a batch. All views of the request share it.
#[derive(Debug)]
pub(crate) struct Work {
    pub(crate) steps: Steps,
    deadline: Instant,
    /// Decisions by the names that the request gives the secrets, for the records of the secrets.
    decisions: Mutex<Vec<(String, Decision)>>,
}

impl Work {
    /// The budget of a whole request.
    pub(crate) fn until(deadline: Instant) -> Arc<Self> {
        Arc::new(Self::new(Steps::default(), deadline))
    }

    pub(crate) const fn new(steps: Steps, deadline: Instant) -> Self {
        Self { steps, deadline, decisions: Mutex::new(Vec::new()) }
    }

    /// Keeps the decision on a secret of a batch.
    pub(crate) fn keep_decision(&self, secret: &str, decision: Decision) {
        self.decisions.lock().unwrap_or_else(PoisonError::into_inner).push((secret.to_owned(), decision));
    }

    /// Takes the decision on a secret of a batch, by the name that the request gave it or by its ARN.
    pub(crate) fn take_decision(&self, secret: &str) -> Option<Decision> {
        let mut decisions = self.decisions.lock().unwrap_or_else(PoisonError::into_inner);
        let is_of_secret = |(given, decision): &(String, Decision)| {
            given == secret || decision.resource.as_ref().is_some_and(|resource| resource.arn == secret)
        };
        let place = decisions.iter().position(is_of_secret)?;
        Some(decisions.swap_remove(place).1)
    }

    /// Lets other requests run if this one has worked for a turn. Code that walks through many things calls it for
    /// each.
    ///
    /// # Errors
    /// Validation when the steps are spent, ServiceUnavailable after the deadline.
    pub(crate) async fn pause(&self) -> Result<(), ApiError> {
        if !self.steps.end_turn() {
            return Ok(());
        }
        if self.steps.are_spent() {
            return Err(too_much());
        }
        if Instant::now() >= self.deadline {
            return Err(ErrorCode::ServiceUnavailable.into());
        }
        tokio::task::yield_now().await;
        Ok(())
    }
}

/// The refusal of a request that is more work than one may be.
pub(crate) fn too_much() -> ApiError {
    ApiError::new(ErrorCode::Validation, TOO_MUCH)
}
