//! Decides which client CAs a node trusts, in the same way whether it is sealed or not.

use std::collections::BTreeSet;

use net::pki;
use serde::{Deserialize, Serialize};
use service::client_cas::{self, Keys};
use state::{Level, State};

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
        Self {
            added: client_cas::listed(state).iter().map(ToString::to_string).collect(),
            excluded: Keys::excluded(state).0.iter().map(hex::encode).collect(),
        }
    }

    /// Returns the trusted CAs, given those in the node's file.
    pub(super) fn apply(self, mut authorities: Authorities) -> Authorities {
        authorities.extend(self.added.into_iter().map(Into::into));
        authorities.retain(|ca| key_digest(ca).is_none_or(|key| !self.excluded.contains(&key)));
        authorities
    }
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
