//! Cluster settings: the sections of the configuration file that are stored in the replicated state.
//!
//! This module stores and compares them. The node parses and applies them, with the code that handles its file.

mod compare;
mod describe;
mod hosts;
pub(crate) mod reductions;
mod regions;
mod update;
mod values;

use std::net::IpAddr;
use std::sync::OnceLock;

pub(crate) use self::describe::DescribeSettings;
pub use self::hosts::shared_hosts;
pub(crate) use self::update::UpdateSettings;
pub use self::values::{SettingSource, SettingValues, display_setting};
use crate::pipeline::consistency::RelaxedReads;
use crate::pipeline::throttle::ServiceLimits;
use crate::service::Service;

/// Checks that one section of the settings, such as `audit.file`, is valid and does not lock out the caller, whose
/// address is given. The error must not contain a secret.
pub type SettingsValidator = Box<dyn Fn(&SettingValues, &str, Option<IpAddr>) -> Result<(), String> + Send + Sync>;

impl Service {
    /// Installs the validator for changes, and starts the leader's tasks. Call this once, before serving requests.
    pub fn start_settings(&self, validator: SettingsValidator) {
        self.pipeline.extension::<OnceLock<SettingsValidator>>().get_or_init(|| validator);
        self.pipeline.supervisor.isolated().spawn_loop("region list", &self.pipeline, regions::record);
        self.pipeline.supervisor.isolated().spawn_loop("retention reduction", &self.pipeline, reductions::apply);
        self.pipeline.supervisor.isolated().spawn_loop("shared host names", &self.pipeline, hosts::seed);
    }

    /// Replaces this node's rate limits.
    pub fn set_limits(&self, limits: ServiceLimits) {
        self.pipeline.throttle.set_limits(limits);
    }

    /// Replaces the relaxed reads that this node allows.
    pub fn set_relaxed_reads(&self, reads: RelaxedReads) {
        *self.pipeline.relaxed_reads.write() = reads;
    }

    /// Returns whether `host` is in the setting `cluster.hosts`, according to this node's state.
    pub fn is_shared_host(&self, host: &str) -> bool {
        net::pki::covers_host(self.replica().local_state().state.shared_hosts(), host)
    }
}
