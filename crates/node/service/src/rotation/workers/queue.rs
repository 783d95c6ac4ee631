//! The steps that wait on the leader for a worker to claim them, and for its result.

use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rotation::{Failure, Invocation, RotationFuture, Rotator, Store};
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout};
use types::KeyId;

use crate::pipeline::request_id::new_uuid;

/// The time for a worker to report that it has killed its program at the timeout.
pub(crate) const REPORT_TIME: Duration = Duration::from_secs(2);

const NO_WORKER: &str = "no worker is connected; start one with `conclave rotator serve`, then retry";
const WORKER_FAILED: &str = "the worker reported an error; see the output of `conclave rotator serve` for the cause";

/// The steps of all rotators that have a worker.
#[derive(Debug, Default)]
pub(crate) struct StepQueue {
    /// Keyed by the rotator's ARN. A rotator has an entry only while it has steps.
    rotators: Mutex<BTreeMap<Arc<str>, Steps>>,
    parked: Notify,
}

/// A step that a worker has taken.
pub(super) struct Claim {
    pub(super) id: String,
    pub(super) invocation: Invocation,
}

/// The worker's message if the step has failed.
type StepResult = Option<String>;

#[derive(Debug, Default)]
struct Steps {
    waiting: VecDeque<WaitingStep>,
    claimed: BTreeMap<String, oneshot::Sender<StepResult>>,
    last_result: Option<Instant>,
}

#[derive(Debug)]
struct WaitingStep {
    id: String,
    invocation: Invocation,
    claimed: oneshot::Sender<oneshot::Receiver<StepResult>>,
}

impl StepQueue {
    /// Takes the rotator's oldest step, waiting until there is one. Cancel safe.
    pub(super) async fn claim(&self, rotator: &str) -> Claim {
        loop {
            let parked = self.parked.notified();
            if let Some(claim) = self.rotators.lock().get_mut(rotator).and_then(Steps::claim) {
                return claim;
            }
            parked.await;
        }
    }

    /// Reports a step's result. Does nothing if nobody waits for it any more.
    pub(super) fn complete(&self, rotator: &str, claim_id: &str, result: StepResult) {
        if let Some(steps) = self.rotators.lock().get_mut(rotator)
            && let Some(waiter) = steps.claimed.remove(claim_id)
        {
            steps.last_result = Some(Instant::now());
            let _abandoned = waiter.send(result);
        }
    }

    /// Has a worker run a step. The timeout applies separately to finding a worker and to the step itself, so a step does
    /// not fail because the worker is busy with others.
    pub(super) async fn run(&self, rotator: &Arc<str>, invocation: &Invocation) -> Result<(), Failure> {
        let id = KeyId(new_uuid()).to_string();
        let (claimed, claim) = oneshot::channel();
        let step = WaitingStep { id: id.clone(), invocation: invocation.clone(), claimed };
        self.rotators.lock().entry(rotator.clone()).or_default().waiting.push_back(step);
        let _withdrawal = Withdrawal { queue: self, rotator, id: &id };
        self.parked.notify_waiters();

        let mut claim = pin!(claim);
        let result = loop {
            match timeout(invocation.timeout, &mut claim).await {
                Ok(result) => break result.map_err(Failure::internal)?,
                Err(_) if self.is_served(rotator, invocation.timeout) => {}
                Err(_) => return Err(Failure::new(NO_WORKER)),
            }
        };
        match timeout(invocation.timeout + REPORT_TIME, result).await {
            Ok(Ok(None)) => Ok(()),
            Ok(Ok(Some(message))) => Err(Failure::new(WORKER_FAILED).with_rotator_message(&message)),
            Ok(Err(_)) | Err(_) => Err(Failure::timed_out(invocation.step, invocation.timeout)),
        }
    }

    /// Returns whether a worker is running a step of the rotator, or has finished one within `period`.
    fn is_served(&self, rotator: &str, period: Duration) -> bool {
        self.rotators
            .lock()
            .get(rotator)
            .is_some_and(|steps| !steps.claimed.is_empty() || steps.last_result.is_some_and(|at| at.elapsed() < period))
    }
}

impl Steps {
    fn claim(&mut self) -> Option<Claim> {
        let WaitingStep { id, invocation, claimed } = self.waiting.pop_front()?;
        let (waiter, result) = oneshot::channel();
        let _abandoned = claimed.send(result);
        self.claimed.insert(id.clone(), waiter);
        Some(Claim { id, invocation })
    }
}

/// Removes a step when its run ends, however that happens.
struct Withdrawal<'a> {
    queue: &'a StepQueue,
    rotator: &'a str,
    id: &'a str,
}

impl Drop for Withdrawal<'_> {
    fn drop(&mut self) {
        let mut rotators = self.queue.rotators.lock();
        let Some(steps) = rotators.get_mut(self.rotator) else { return };
        steps.waiting.retain(|step| step.id != self.id);
        steps.claimed.remove(self.id);
        if steps.waiting.is_empty() && steps.claimed.is_empty() {
            rotators.remove(self.rotator);
        }
    }
}

/// A rotator whose steps a worker runs.
#[derive(Debug)]
pub(crate) struct WorkerRotator {
    pub(crate) arn: Arc<str>,
    pub(crate) queue: Arc<StepQueue>,
}

impl Rotator for WorkerRotator {
    fn invoke<'a>(&'a self, invocation: &'a Invocation, _: &'a dyn Store) -> RotationFuture<'a, ()> {
        Box::pin(self.queue.run(&self.arn, invocation))
    }
}
