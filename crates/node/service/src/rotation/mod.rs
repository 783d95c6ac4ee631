//! Secret rotation. The leader starts the rotations that are due and drives each to completion.
//!
//! The engine feeds the replicated state to the planner and starts runs, subject to concurrency and rate limits. A run
//! executes one rotation step by step, committing each step before it starts the next. The rotator accesses the secret
//! through a [`SecretStore`]. A rotation that leaves the previous credential valid is followed by a [`retirement`], which
//! waits for the secret's [`consumers`].
//!
//! # Correctness
//! Nothing essential is kept in memory: a rotation's progress is in the replicated state. A new leader resumes with the
//! same step and the same version, and a step counts as failed only if the rotator itself reports a failure. A step can
//! therefore run twice, and can even run on two nodes at once until the previous leader learns that it was deposed.
//! Both set the same password, and [`fence`] delays a different one until the previous leader's statements are over.

pub(crate) mod consumers;
mod engine;
mod fence;
pub(crate) mod functions;
pub(crate) mod job;
pub(crate) mod messages;
pub(crate) mod peer_calls;
mod pending_author;
pub(crate) mod progress;
mod rate_limit;
pub(crate) mod retirement;
pub(crate) mod rotate_secret;
mod rotator_message;
pub(crate) mod rotators;
pub(crate) mod runtime;
pub(crate) mod secret_store;
pub(crate) mod status;
mod targets;
pub(crate) mod validate;
pub(crate) mod workers;

use std::sync::atomic::Ordering;
use std::time::Duration;

use ::rotators::ChildCommand;
use rotation::Retries;
use state::RotationJob;
use types::{Timestamp, limits};

use crate::pipeline::egress::Destinations;
use crate::service::Service;
use runtime::{RotationCounts, RotationState};

pub(crate) use engine::run;
pub(crate) use job::function_of;
pub(crate) use secret_store::SecretStore;

/// Operator settings for rotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationSettings {
    /// Delay before each retry of a failed step. Once the retries are exhausted, the rotation fails and is retried in
    /// the next window.
    pub retry_after: Vec<Duration>,
    /// Maximum number of concurrent rotations.
    pub at_once: usize,
    /// Number of rotations started per second. A persistent backlog raises the rate.
    pub per_second: u32,
    /// For development only: a built-in rotator without a host allowlist may connect to loopback addresses, and one
    /// without a user allowlist may change any user.
    pub allow_loopback: bool,
    /// The binary that runs built-in rotators. If `None`, they run in this process, which holds the keys.
    pub helper: Option<ChildCommand>,
    /// Networks and hosts allowed for rotation functions and services.
    pub destinations: Destinations,
    /// Ports that this node listens on besides those in its membership entry. Rotation never connects to them.
    pub ports: Vec<u16>,
}

impl Default for RotationSettings {
    fn default() -> Self {
        Self {
            retry_after: Retries::default().pauses,
            at_once: limits::CONCURRENT_ROTATIONS,
            per_second: limits::ROTATIONS_PER_SECOND,
            allow_loopback: false,
            helper: None,
            destinations: Destinations::default(),
            ports: Vec::new(),
        }
    }
}

impl RotationSettings {
    /// Returns the time at which an in-progress rotation may be retried, if that is in the future. A time too far ahead
    /// is assumed to come from a wrong clock and is ignored.
    fn waits_until(&self, job: &RotationJob, now: Timestamp) -> Option<Timestamp> {
        job.retry_at.filter(|at| *at > now && at.since(now) <= self.longest_pause())
    }

    /// Returns the retry interval for a rotation that has exhausted its retries but cannot be left unfinished.
    fn longest_pause(&self) -> Duration {
        let defaults = Retries::default().pauses;
        let pauses = if self.retry_after.is_empty() { &defaults } else { &self.retry_after };
        pauses.iter().max().copied().unwrap_or_default()
    }

    fn retries(&self) -> Retries {
        Retries { pauses: self.retry_after.clone() }
    }
}

impl Service {
    /// Starts the task that rotates secrets whenever this node is the leader. It runs until the service is dropped.
    pub fn rotate(&self, settings: RotationSettings) {
        let rotation = self.pipeline.extension::<RotationState>();
        if let Some(helper) = &settings.helper {
            rotation.functions.use_subprocess(helper);
        }
        self.set_rotation_settings(settings);
        rotation.functions.restrict_callees(rotation.callees.clone());
        self.pipeline.supervisor.isolated().spawn_loop(engine::TASK, &self.pipeline, run);
    }

    /// Replaces the rotation settings, except for the helper. Running rotations keep their retry delays.
    pub fn set_rotation_settings(&self, settings: RotationSettings) {
        let rotation = self.pipeline.extension::<RotationState>();
        rotation.allow_loopback.store(settings.allow_loopback, Ordering::Relaxed);
        rotation.callees.store(self.reach(settings.destinations.clone(), settings.ports.clone()));
        rotation.settings.store(settings);
    }

    /// Returns the counts of rotations that this node has finished.
    pub fn rotation_counts(&self) -> RotationCounts {
        self.pipeline.extension::<RotationState>().counters.counts()
    }
}
