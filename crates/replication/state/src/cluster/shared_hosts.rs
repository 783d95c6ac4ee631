//! The host names that every node's server certificate contains, such as a load balancer's.
//!
//! A certificate keeps its names when it is renewed. The state therefore remembers the removed names, so that a node
//! that missed a change can tell them from its own aliases.
//!
//! The names never block a downgrade, because the certificates keep them.

use std::sync::Arc;

use types::limits;

use crate::cluster::level::Level;
use crate::cluster::settings::Settings;
use crate::state::State;

impl Settings {
    /// The first level that stores [`Self::hosts`] and [`Self::removed_hosts`].
    pub const HOSTS_SINCE: Level = Level(5);

    pub(crate) fn set_hosts(&mut self, hosts: Vec<Arc<str>>) {
        let removed = self.hosts.iter().chain(&self.removed_hosts).filter(|host| !hosts.contains(host));
        self.removed_hosts = removed.take(limits::REMOVED_HOSTS).cloned().collect();
        self.hosts = hosts;
    }
}

impl State {
    /// Returns the setting `cluster.hosts`.
    pub fn shared_hosts(&self) -> &[Arc<str>] {
        self.settings.as_ref().map_or(&[], |settings| &settings.hosts)
    }

    /// Returns the names that were removed from [`Self::shared_hosts`].
    pub fn removed_hosts(&self) -> &[Arc<str>] {
        self.settings.as_ref().map_or(&[], |settings| &settings.removed_hosts)
    }

    /// Returns whether [`Self::shared_hosts`] has ever contained a name.
    pub fn were_hosts_set(&self) -> bool {
        !(self.shared_hosts().is_empty() && self.removed_hosts().is_empty())
    }

    pub(crate) fn forget_shared_hosts(&mut self) {
        if self.were_hosts_set() {
            let settings = self.settings_mut();
            settings.hosts.clear();
            settings.removed_hosts.clear();
        }
    }
}
