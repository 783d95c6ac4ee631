//! The per-request budget: a step limit, a deadline and cooperative yielding.
//!
//! Code that iterates over caller-created data takes steps from [`Steps`] and calls [`RequestBudget::yield_if_needed`],
//! which yields to other requests, checks the deadline, and rejects a request that has spent its budget. The budget
//! counts steps instead of time, so that a request has the same outcome on every machine.
//!
//! Policy evaluation cannot be interrupted, so it has a smaller budget of its own.

use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use types::{ApiError, ErrorCode, Steps};

use super::authorize::Decision;
use super::authorize::questions::Questions;

const BUDGET_EXCEEDED: &str = "The request exceeds the work limit for a single request. Use fewer filters, fewer search terms, or simpler \
     policies.";

/// One request's budget, and what the authorizer collects for its audit records. All contexts of the request share it.
#[derive(Debug)]
pub(crate) struct RequestBudget {
    pub(crate) steps: Steps,
    deadline: Instant,
    /// Decisions for the per-secret audit records, keyed by the secret ID as given in the request.
    decisions: Mutex<Vec<(String, Decision)>>,
    pub(crate) questions: Mutex<Questions>,
}

impl RequestBudget {
    /// Creates a full request budget with the given deadline.
    pub(crate) fn until(deadline: Instant) -> Arc<Self> {
        Arc::new(Self::new(Steps::default(), deadline))
    }

    pub(crate) fn new(steps: Steps, deadline: Instant) -> Self {
        Self { steps, deadline, decisions: Mutex::default(), questions: Mutex::default() }
    }

    /// Creates a budget that yields and has the same deadline, but never runs out of steps.
    pub(crate) fn unmetered(&self) -> Arc<Self> {
        Arc::new(Self::new(Steps::new(u64::MAX), self.deadline))
    }

    /// Stores the decision for one secret of a batch.
    pub(crate) fn store_decision(&self, secret: &str, decision: Decision) {
        self.decisions.lock().push((secret.to_owned(), decision));
    }

    /// Removes and returns the decision for one secret of a batch, by its ID as given in the request or by its ARN.
    pub(crate) fn take_decision(&self, secret: &str) -> Option<Decision> {
        let mut decisions = self.decisions.lock();
        let is_of_secret = |(given, decision): &(String, Decision)| {
            given == secret || decision.resource.as_ref().is_some_and(|resource| resource.arn == secret)
        };
        let index = decisions.iter().position(is_of_secret)?;
        Some(decisions.swap_remove(index).1)
    }

    /// Yields to other requests if this one has used up its time slice. Call it once per item in long loops.
    ///
    /// # Errors
    /// Validation if the step budget is spent, and ServiceUnavailable after the deadline.
    pub(crate) async fn yield_if_needed(&self) -> Result<(), ApiError> {
        if !self.steps.end_turn() {
            return Ok(());
        }
        if self.steps.is_exhausted() {
            return Err(budget_exceeded());
        }
        if Instant::now() >= self.deadline {
            return Err(ErrorCode::ServiceUnavailable.into());
        }
        tokio::task::yield_now().await;
        Ok(())
    }
}

pub(crate) fn budget_exceeded() -> ApiError {
    ApiError::new(ErrorCode::Validation, BUDGET_EXCEEDED)
}
