//! What the replicated state requires of a node's certificate check.

use std::sync::Arc;

use net::pki;
use state::{AuthorityRole, State};

use crate::config::Client;

/// A node checks its certificate as soon as this changes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Requirements {
    shared_hosts: Vec<Arc<str>>,
    removed_hosts: Vec<Arc<str>>,
    /// The number of a rotated server CA, and whether its predecessor is still trusted.
    rotation: Option<(u32, bool)>,
    /// True until a check has filled the list of client CAs.
    pub(super) awaits_client_cas: bool,
}

impl Requirements {
    pub(super) fn of(state: &State) -> Self {
        let rotated = state.authority(AuthorityRole::Server).filter(|authority| authority.number > 1);
        Self {
            shared_hosts: state.shared_hosts().to_vec(),
            removed_hosts: state.removed_hosts().to_vec(),
            rotation: rotated.map(|authority| (authority.number, authority.former.is_some())),
            awaits_client_cas: state.cluster().is_some() && !state.client_authorities().filled,
        }
    }

    /// Returns the names for the next certificate, given those in the current one.
    pub(super) fn hosts(&self, config: &Client, current: &[String]) -> Vec<String> {
        let kept: Vec<_> =
            current.iter().filter(|host| !pki::covers_host(&self.removed_hosts, host)).cloned().collect();
        let own = config.certificate_hosts(&kept);
        pki::distinct_hosts(own.iter().map(String::as_str).chain(self.shared_hosts.iter().map(|host| &**host)))
    }

    /// Returns the shared names that a certificate with `names` is not valid for.
    pub(super) fn missing_from(&self, names: &[String]) -> Vec<String> {
        self.shared_hosts.iter().filter(|host| !pki::covers_host(names, host)).map(ToString::to_string).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::example_with;

    #[test]
    fn certificate_follows_the_setting_and_keeps_its_own_names() {
        let mut config = example_with("").unwrap().client;
        config.advertise = "node:7400".to_owned();
        let required = Requirements {
            shared_hosts: vec!["lb.example".into()],
            removed_hosts: vec!["old".into(), "node".into()],
            ..Requirements::default()
        };
        let current = ["node", "alias", "OLD"].map(str::to_owned);
        assert_eq!(required.hosts(&config, &current), ["alias", "node", "lb.example"]);
        config.hosts = Some(vec!["old".to_owned()]);
        assert_eq!(required.hosts(&config, &current), ["old", "node", "lb.example"]);

        assert_eq!(required.missing_from(&current), ["lb.example"]);
        assert!(required.missing_from(&["*.example".to_owned()]).is_empty());
    }
}
