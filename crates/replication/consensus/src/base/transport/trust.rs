//! Trust roots for peer certificates: the cluster's node CAs and pinned keys.

use net::tls::{PeerDialer, Pins, TlsError};
use state::{AuthorityRole, State};

use crate::base::transport::certificate_authority::trusted_authorities;

/// The trust roots that a node verifies peer certificates against.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerTrust {
    /// The cluster's node CAs in PEM. Empty if the cluster has none, in which case each node uses its own CA file.
    pub authorities: String,
    /// Pinned keys, which are accepted even after their certificates expire.
    pub pins: Pins,
}

impl PeerTrust {
    pub(crate) fn from_state(state: &State) -> Self {
        let pins = state.node_certificates().map(|node| (node.node, node.keys.clone())).collect();
        Self { authorities: trusted_authorities(state, AuthorityRole::Node), pins }
    }

    /// Returns the trust roots that `dialer` currently uses.
    pub(crate) fn from_dialer(dialer: &PeerDialer) -> Self {
        let (authorities, pins) = dialer.trusted();
        Self { authorities, pins }
    }

    /// Returns the union of `self` and `other`.
    fn merge(mut self, other: Self) -> Self {
        if other.authorities.contains(&self.authorities) {
            self.authorities = other.authorities;
        } else if !self.authorities.contains(&other.authorities) {
            self.authorities += &other.authorities;
        }
        for (node, keys) in other.pins {
            let known = self.pins.entry(node).or_default();
            let new: Vec<_> = keys.into_iter().filter(|key| !known.contains(key)).collect();
            known.extend(new);
        }
        self
    }

    /// Applies these trust roots to new connections.
    ///
    /// # Errors
    /// Fails if the CA certificates cannot be parsed. The previous roots then remain in effect.
    pub fn apply_trust(&self, to: &PeerDialer) -> Result<(), TlsError> {
        to.trust(&self.authorities, self.pins.clone())
    }
}

/// Sets the trust roots at startup to the union of the roots in `state` and the roots that the dialer already has.
pub(crate) fn initialize_trust(state: &State, dialer: &PeerDialer) {
    apply_trust(&PeerTrust::from_state(state).merge(PeerTrust::from_dialer(dialer)), dialer);
}

pub(crate) fn apply_trust(trust: &PeerTrust, to: &PeerDialer) {
    if let Err(error) = trust.apply_trust(to) {
        tracing::error!(
            error = &error as &dyn std::error::Error,
            "cannot use the node certificate authorities in the replicated state"
        );
    }
}

#[cfg(test)]
mod tests {
    use types::NodeId;

    use super::*;

    #[test]
    fn repeated_restarts_do_not_duplicate_trust() {
        let trust = |authorities: &str, keys: &[u8]| {
            let keys = keys.iter().map(|key| [*key; 32]).collect();
            PeerTrust { authorities: authorities.to_owned(), pins: Pins::from([(NodeId(1), keys)]) }
        };
        let both = trust("old ", &[1, 2]).merge(trust("new ", &[2, 3]));
        assert_eq!(both, trust("old new ", &[1, 2, 3]));
        assert_eq!(trust("old ", &[1, 2]).merge(both.clone()), both);
        assert_eq!(PeerTrust::default().merge(both.clone()), both);
    }
}
