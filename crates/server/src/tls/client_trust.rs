//! Decides which client CAs a node trusts, in the same way whether it is sealed or not.

use std::collections::BTreeSet;

use consensus::trusted_authorities;
use net::pki;
use serde::{Deserialize, Serialize};
use state::{AuthorityRole, Level, State};

use super::Authorities;

/// The first cluster version at which nodes save the cluster's client CAs, to use them while sealed.
pub const SAVED_CLIENT_CAS_SINCE: Level = Level(5);

/// The cluster's changes to the client CAs in a node's own file.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClientTrust {
    /// Certificates in PEM.
    added: BTreeSet<String>,
    /// The removed CAs and the cluster's own. These are key digests, because a CA can have several certificates.
    excluded: BTreeSet<String>,
}

impl ClientTrust {
    pub(crate) fn of(state: &State) -> Self {
        let own = cluster_cas(state);
        let removed = state.removed_client_authorities().iter().map(|ca| &**ca);
        Self {
            added: state.client_authorities([]).iter().map(ToString::to_string).collect(),
            excluded: removed.chain(own.iter().map(String::as_str)).filter_map(key_digest).collect(),
        }
    }

    /// Returns the trusted CAs, given those in the node's file.
    pub(super) fn apply(self, mut authorities: Authorities) -> Authorities {
        authorities.extend(self.added.into_iter().map(Into::into));
        authorities.retain(|ca| key_digest(ca).is_none_or(|key| !self.excluded.contains(&key)));
        authorities
    }
}

/// Returns the cluster's own CAs. Their keys are in the state, so they must never authenticate clients, even if a file
/// lists them.
pub(super) fn cluster_cas(state: &State) -> Vec<String> {
    let own = [AuthorityRole::Node, AuthorityRole::Server].map(|role| trusted_authorities(state, role)).concat();
    pki::certificates(&own).unwrap_or_default()
}

fn key_digest(ca: &str) -> Option<String> {
    pki::key_digest(ca).map(hex::encode)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use net::pki::CertificateAuthority;

    use super::*;

    #[test]
    fn cluster_overrides_only_the_cas_that_it_knows() {
        let create = |name| CertificateAuthority::create(name, SystemTime::now()).unwrap().to_pem().0.to_owned();
        let [local, added, removed] = ["local", "added", "removed"].map(create);
        let saved = serde_json::json!({ "added": [added], "excluded": [key_digest(&removed)] });
        let trust: ClientTrust = serde_json::from_value(saved).unwrap();
        let of_file = Authorities::from([local.as_str().into(), removed.into()]);
        assert_eq!(trust.apply(of_file), Authorities::from([local.into(), added.into()]));
    }
}
