//! The nemesis: injects a seeded sequence of faults into a [`LocalCluster`] and records what it did.
//!
//! Each step waits for a leader, injects one fault and sometimes a second, and then heals both. Faults that
//! the cluster must tolerate are held until the healthy nodes have served a write and a read.

mod inject;
mod plan;

use std::time::{Duration, Instant};

use anyhow::Result;
use tokio_util::sync::CancellationToken;

pub use self::plan::Plan;
pub use crate::fault_kind::{FaultKind, UnknownFault};

use self::inject::Roles;
use self::plan::{Fault, Step};
use crate::cluster::{LocalCluster, Node};

/// How long a step waits for a leader before it gives up on its fault.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// No step begins this close to the end of a run, where its fault would be healed before it had any effect.
const FINAL_MARGIN: Duration = Duration::from_millis(800);
/// The error of a fault that the end of the run cut short.
const CANCELLED: &str = "the run was cancelled";

/// A fault that the nemesis injected or tried to inject. Times are relative to the `origin` passed to [`run`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultRecord {
    pub kind: FaultKind,
    /// The IDs of the targeted nodes.
    pub nodes: Vec<u64>,
    /// A phrase such as `partition 1 (leader) | 2, 3`.
    pub description: String,
    pub started: Duration,
    /// When the fault was healed, with all links open and all nodes listening.
    pub ended: Duration,
    /// Why the fault could not be injected. Such a fault does not count as tested, although it may have disturbed the
    /// cluster.
    pub error: Option<String>,
}

/// Live progress of a run.
#[derive(Clone, Copy, Debug)]
pub enum Event<'a> {
    /// The fault is about to be injected. Its `ended` and `error` fields are not final.
    Started(&'a FaultRecord),
    /// The fault has been healed, or could not be injected.
    Ended(&'a FaultRecord),
}

/// The result of [`run`].
#[derive(Debug)]
pub struct Outcome {
    /// In order of injection.
    pub faults: Vec<FaultRecord>,
    /// Whether every node was running and a member at the end. See also [`LocalCluster::crashes`].
    pub healed: Result<()>,
}

impl Outcome {
    /// Returns the kinds that failed at least once and never succeeded.
    pub(crate) fn failed_kinds(&self) -> Vec<FaultKind> {
        let always_failed = |kind: &FaultKind| {
            let errors = || self.faults.iter().filter(|fault| fault.kind == *kind).map(|fault| fault.error.as_deref());
            errors().all(|error| error.is_some()) && errors().any(|error| error != Some(CANCELLED))
        };
        FaultKind::ALL.into_iter().filter(always_failed).collect()
    }
}

/// Executes `plan` until its duration has elapsed or `cancel` is triggered, then heals the cluster. A fault is held
/// beyond that time while the healthy nodes have yet to serve.
///
/// The `snapshot` fault needs clients that write in the meantime.
pub async fn run(
    cluster: &LocalCluster,
    plan: &Plan,
    origin: Instant,
    cancel: &CancellationToken,
    observe: &(dyn Fn(Event<'_>) + Sync),
) -> Outcome {
    let mut nemesis = Nemesis {
        cluster,
        origin,
        began: Instant::now(),
        duration: plan.duration(),
        observe,
        active: Vec::new(),
        awaited: Vec::new(),
        is_healed: true,
    };
    let mut faults = Vec::new();
    for step in plan.steps() {
        if nemesis.remaining() < step.quiet + FINAL_MARGIN {
            break;
        }
        if cancel.run_until_cancelled(Box::pin(nemesis.execute(&step))).await.is_none() {
            // Otherwise, an outage that makes the user's command give up would go unreported.
            Box::pin(nemesis.await_service()).await;
            break;
        }
        // Healing is idempotent, so the final attempt reports any error that persists.
        nemesis.is_healed = matches!(cancel.run_until_cancelled(Box::pin(cluster.heal())).await, Some(Ok(())));
        faults.extend(nemesis.end_active());
    }
    cancel.run_until_cancelled(tokio::time::sleep(nemesis.remaining())).await;
    let healed = Box::pin(cluster.heal()).await;
    faults.extend(nemesis.end_active());
    Outcome { faults, healed }
}

struct Nemesis<'a> {
    cluster: &'a LocalCluster,
    origin: Instant,
    began: Instant,
    duration: Duration,
    observe: &'a (dyn Fn(Event<'_>) + Sync),
    /// The faults of the current step.
    active: Vec<FaultRecord>,
    /// The nodes that must serve before the active faults are healed.
    awaited: Vec<Node>,
    /// False if the previous step has left a node out of service, which may cost the cluster its majority.
    is_healed: bool,
}

impl Nemesis<'_> {
    fn remaining(&self) -> Duration {
        self.duration.saturating_sub(self.began.elapsed())
    }

    async fn sleep(&self, duration: Duration) {
        tokio::time::sleep(duration.min(self.remaining())).await;
    }

    /// Injects the faults of a step and returns when they are due to be healed.
    async fn execute(&mut self, step: &Step) {
        self.sleep(step.quiet).await;
        let roles = match self.cluster.wait_for_leader(LEADER_TIMEOUT).await {
            Ok(leader) => Roles::new(self.cluster, leader),
            Err(error) => {
                let kind = step.fault.kind();
                return self.begin(kind, Vec::new(), kind.to_string(), format!("{error:#}"));
            }
        };
        self.inject(&step.fault, &roles).await;
        let healthy = |faults: &[&Fault]| roles.must_serve(faults);
        let Some(second) = &step.overlap else { return self.hold(step.hold, healthy(&[&step.fault])).await };
        // If the cluster tolerates both faults, the second does not wait for it to recover from the first.
        let during_both = healthy(&[&step.fault, second]);
        let during_first = if during_both.is_empty() { healthy(&[&step.fault]) } else { Vec::new() };
        self.hold(step.hold / 2, during_first).await;
        if !self.remaining().is_zero() {
            self.inject(second, &roles).await;
        }
        self.hold(step.hold / 2, during_both).await;
    }

    /// Keeps the active faults in place for `duration`, and until the `healthy` nodes have served.
    async fn hold(&mut self, duration: Duration, healthy: Vec<Node>) {
        let elapsed = tokio::time::sleep(duration.min(self.remaining()));
        if self.is_healed && self.active.iter().all(|fault| fault.error.is_none()) {
            self.awaited = healthy;
            Box::pin(self.await_service()).await;
        }
        elapsed.await;
    }

    async fn await_service(&mut self) {
        if !self.awaited.is_empty() {
            let faults: Vec<&str> = self.active.iter().map(|fault| fault.description.as_str()).collect();
            self.cluster.probe(&self.awaited, faults.join(" and ")).await;
            self.awaited.clear();
        }
    }

    async fn inject(&mut self, fault: &Fault, roles: &Roles) {
        // The error stays in the record if this future is dropped.
        let cancelled = CANCELLED.to_owned();
        self.begin(fault.kind(), roles.ids(&fault.targets()), roles.describe(fault), cancelled);
        let injected = Box::pin(inject::inject(self.cluster, fault, roles)).await;
        if let Some(record) = self.active.last_mut() {
            if let Ok(Some(details)) = &injected {
                record.description = format!("{}: {details}", record.description);
            }
            record.error = injected.err().map(|error| format!("{error:#}"));
        }
    }

    fn begin(&mut self, kind: FaultKind, nodes: Vec<u64>, description: String, error: String) {
        let now = self.origin.elapsed();
        let record = FaultRecord { kind, nodes, description, started: now, ended: now, error: None };
        (self.observe)(Event::Started(&record));
        self.active.push(FaultRecord { error: Some(error), ..record });
    }

    fn end_active(&mut self) -> Vec<FaultRecord> {
        let mut records = std::mem::take(&mut self.active);
        for record in &mut records {
            record.ended = self.origin.elapsed();
            (self.observe)(Event::Ended(record));
        }
        records
    }
}
