//! Trust roots for peer certificates: the cluster's node CAs and pinned keys.
//!
//! Both are in the replicated state, and each node uses its local copy. At startup, that copy may be older than the
//! trust roots that the node last used, so the node trusts both sets until it has caught up.
//!
//! The leader drops the previous CA once every member has a certificate from the new CA.

use std::sync::Arc;
use std::time::Duration;

use net::tls::{PeerDialer, Pins, TlsError};
use state::{AuthorityRole, Command, DropAuthority, State};
use tasks::Ticker;
use types::NodeId;

use crate::handles::Handles;
use crate::peer::certificate_authority::trusted_authorities;
use crate::raft::state_machine::{Published, Publisher};
use crate::raft::view::RaftView;
use crate::read::Reads;
use crate::write::Writes;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for dropping the previous CA. The next poll retries.
const DROP_TIMEOUT: Duration = Duration::from_secs(5);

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

/// Once this node has caught up, takes its trust roots only from the replicated state and keeps them in sync. Runs
/// until the replica is dropped.
pub(crate) async fn run(ticker: Ticker<TrustUpdater>) {
    let mut given = None;
    while let Some(trust) = ticker.after(POLL_INTERVAL).await {
        if !trust.reads.has_caught_up() {
            continue;
        }
        let published = trust.publisher.current();
        let roots = PeerTrust::from_state(&published.state);
        if given.as_ref() != Some(&roots) {
            apply_trust(&roots, &trust.dialer);
            given = Some(roots);
        }
        trust.drop_former_authority(&published).await;
    }
}

fn apply_trust(trust: &PeerTrust, to: &PeerDialer) {
    if let Err(error) = trust.apply_trust(to) {
        tracing::error!(
            error = &error as &dyn std::error::Error,
            "cannot use the node certificate authorities in the replicated state"
        );
    }
}

/// Keeps the trust roots in step with the replicated state.
pub(crate) struct TrustUpdater {
    id: NodeId,
    view: RaftView,
    publisher: Publisher,
    dialer: PeerDialer,
    reads: Arc<Reads>,
    writes: Arc<Writes>,
}

impl TrustUpdater {
    pub(crate) fn new(handles: &Handles, reads: &Arc<Reads>, writes: &Arc<Writes>) -> Arc<Self> {
        Arc::new(Self {
            id: handles.id,
            view: handles.view.clone(),
            publisher: handles.publisher.clone(),
            dialer: handles.dialer.clone(),
            reads: reads.clone(),
            writes: writes.clone(),
        })
    }

    /// Drops the previous node CA if this node is the leader and no member still needs it.
    async fn drop_former_authority(&self, published: &Published) {
        let role = AuthorityRole::Node;
        let authority = published.state.authority(role).filter(|authority| authority.former.is_some());
        let Some(number) = authority.map(|authority| authority.number) else { return };
        // A member that has just joined may not be in the state yet, so check both the membership and the state.
        let has_next = |id: &NodeId| published.state.certificates_of(*id).is_some_and(|it| it.peer.authority == number);
        let all_have = self.view.members().keys().all(has_next);
        if self.view.leader() != Some(self.id)
            || !all_have
            || published.state.nodes_missing_certificate(role).next().is_some()
        {
            return;
        }
        let end = Command::DropAuthority(DropAuthority { role, number });
        match self
            .writes
            .propose_as_system(end, published.applied_index, DROP_TIMEOUT)
            .await
            .map(|receipt| receipt.outcome)
        {
            Ok(Ok(_)) => tracing::info!(
                number,
                "all nodes have certificates from the new CA; the previous CA is no longer trusted"
            ),
            Ok(Err(refusal)) => tracing::warn!(?refusal, "cannot drop the previous node CA; it is still trusted"),
            Err(error) => tracing::warn!(%error, "cannot drop the previous node CA; it is still trusted"),
        }
    }
}

#[cfg(test)]
mod tests {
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
