//! Rotations: the leader takes up those whose time has come, and sees each through to its end.
//!
//! ```text
//! engine            what the state says of rotations -> the planner -> as many runs at once as may be
//!   |- rate_limit   how fast they begin
//!   `- job          one rotation: step after step, each written down before the next begins
//!        `- secret_store   the secret, as the rotator may see it
//! ```
//!
//! # Correctness
//! Nothing that matters is kept here: the progress of a rotation stands in the state. A new leader goes on with the
//! same step and the same version, and only a rotator's own answer counts as a failure. So a step can be carried out
//! twice, and two nodes can be at it for as long as the former leader does not know that it has lost its office.
//! Statements of the former leader in a database are dead after [`::rotators::FENCE`], and no step that could change one
//! begins before.

mod engine;
pub(crate) mod functions;
pub(crate) mod job;
pub(crate) mod messages;
pub(crate) mod progress;
mod rate_limit;
pub(crate) mod rotate_secret;
pub(crate) mod rotators;
pub(crate) mod runtime;
mod secret_store;
mod targets;
pub(crate) mod validate;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ::rotators::Helper;
use rotation::Retries;
use state::RotationJob;
use types::{Timestamp, limits};

use crate::pipeline::egress::Destinations;
use crate::service::Service;
use runtime::{RotationCounts, RotationState};

pub(crate) use engine::run;
pub(crate) use job::function_of;
pub(crate) use secret_store::SecretStore;

/// The settings of rotations that an operator may choose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationSettings {
    /// The pause before each further try of a step that has failed. After the last one the rotation has failed, and the
    /// next window takes it up again.
    pub retry_after: Vec<Duration>,
    /// Number of rotations that the leader carries out at once.
    pub at_once: usize,
    /// Number of rotations that the leader begins in a second, unless it has been behind for long.
    pub per_second: u32,
    /// True for development: a built-in rotator without hosts may reach this machine, and one without users may change
    /// any.
    pub allow_loopback: bool,
    /// The program that built-in rotators run in; absent, they run in this process, where the keys are.
    pub helper: Option<Helper>,
    /// Networks and hosts of functions and services that may be called.
    pub destinations: Destinations,
    /// Ports of this node that are not in its membership, and are never called.
    pub ports: Vec<u16>,
}

impl Default for RotationSettings {
    fn default() -> Self {
        Self {
            retry_after: Retries::default().pauses,
            at_once: limits::ROTATIONS_AT_ONCE,
            per_second: limits::ROTATIONS_PER_SECOND,
            allow_loopback: false,
            helper: None,
            destinations: Destinations::default(),
            ports: Vec::new(),
        }
    }
}

impl RotationSettings {
    /// The moment before which a rotation that is under way is not to go on, while that is still to come. One that lies
    /// too far ahead was set by a clock that was wrong.
    fn waits_until(&self, job: &RotationJob, now: Timestamp) -> Option<Timestamp> {
        job.retry_at.filter(|at| *at > now && at.since(now) <= self.longest_pause())
    }

    /// Time between the tries of a rotation that has failed for good and cannot be left so.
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
    /// Has the node rotate secrets whenever it leads, for as long as the service is there.
    pub fn rotate(&self, settings: RotationSettings) {
        self.pipeline.extension::<RotationState>().allow_loopback.store(settings.allow_loopback, Ordering::Relaxed);
        if let Some(helper) = &settings.helper {
            self.pipeline.extension::<RotationState>().functions.run_in(helper);
        }
        let callees = self.reach(settings.destinations.clone(), settings.ports.clone());
        self.pipeline.extension::<RotationState>().functions.call_only(Arc::new(callees));
        tasks::spawn(run(Arc::downgrade(&self.pipeline), settings));
    }

    /// The rotations that this node has seen through.
    pub fn rotation_counts(&self) -> RotationCounts {
        self.pipeline.extension::<RotationState>().counters.counts()
    }
}
