//! The runtime state of rotation.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::RotationSettings;
use super::functions::{RegisteredFunctions, RotationFunctions};
use super::workers::queue::StepQueue;
use crate::pipeline::audit::rotation_event::RotationEventKind;
use crate::pipeline::egress::EgressPolicy;
use crate::pipeline::live::Live;

/// State shared by the rotation operations and the engine.
pub(crate) struct RotationState {
    pub(crate) functions: Arc<dyn RotationFunctions>,
    /// The steps that wait for workers.
    pub(crate) steps: Arc<StepQueue>,
    pub(crate) counters: Counters,
    /// True if rotators without their own network allowlist may connect to loopback addresses.
    pub(crate) allow_loopback: AtomicBool,
    pub(crate) settings: Live<RotationSettings>,
    /// The addresses that rotation functions and services may use.
    pub(super) callees: Arc<Live<EgressPolicy>>,
}

impl RotationState {
    pub(crate) fn new(functions: Arc<dyn RotationFunctions>) -> Self {
        Self {
            functions,
            steps: Arc::default(),
            counters: Counters::default(),
            allow_loopback: AtomicBool::new(false),
            settings: Live::default(),
            callees: Arc::default(),
        }
    }
}

impl Default for RotationState {
    fn default() -> Self {
        let steps = Arc::<StepQueue>::default();
        Self { steps: steps.clone(), ..Self::new(Arc::new(RegisteredFunctions::new(steps))) }
    }
}

/// Counters for the rotations that this node has run as leader.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    succeeded: AtomicU64,
    failed: AtomicU64,
    abandoned: AtomicU64,
    in_progress: AtomicU64,
}

/// This node's rotation counts since startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RotationCounts {
    /// Rotations whose new value became AWSCURRENT.
    pub succeeded: u64,
    /// Rotations in which a step exhausted its retries.
    pub failed: u64,
    /// Rotations that were cancelled, superseded or rolled back.
    pub abandoned: u64,
    /// Rotations in progress on this node.
    pub in_progress: u64,
}

impl Counters {
    pub(super) fn count(&self, kind: RotationEventKind) {
        let counter = match kind {
            RotationEventKind::Succeeded => &self.succeeded,
            RotationEventKind::Failed => &self.failed,
            RotationEventKind::Abandoned => &self.abandoned,
            RotationEventKind::Started
            | RotationEventKind::TestStarted
            | RotationEventKind::TestSucceeded
            | RotationEventKind::TestFailed => return,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn set_in_flight(&self, count: usize) {
        self.in_progress.store(u64::try_from(count).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    pub(crate) fn counts(&self) -> RotationCounts {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        RotationCounts {
            succeeded: read(&self.succeeded),
            failed: read(&self.failed),
            abandoned: read(&self.abandoned),
            in_progress: read(&self.in_progress),
        }
    }
}
