//! The certificates that members take from each other: the cluster's authorities of nodes, and pinned keys.
//!
//! Both are in the state, and each node goes by its own copy. The state of a node that starts may be behind what the
//! node knew last. So until it has caught up, it goes by that too.
//!
//! The leader ends the trust in an authority once every member has a certificate of the next one.

use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;

use net::tls::{PeerDialer, Pins, TlsError};
use state::{AuthorityRole, Command, DropAuthority, State};
use types::NodeId;

use crate::peer::certificate_authority::trusted_authorities;
use crate::raft::state_machine::Published;
use crate::replica::Inner;

/// Pause between two looks at the state.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Time for the end of the trust in an authority; the next look tries again.
const DROP_TIMEOUT: Duration = Duration::from_secs(5);

/// The facts by which a node takes the certificates of its peers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerTrust {
    /// The cluster's authorities of nodes, PEM; empty where it has none, and each node goes by its own file.
    pub authorities: String,
    /// Keys that count after the end of their certificates.
    pub pins: Pins,
}

impl PeerTrust {
    pub(crate) fn of(state: &State) -> Self {
        let pins = state.node_certificates().map(|node| (node.node, node.keys.clone())).collect();
        Self { authorities: trusted_authorities(state, AuthorityRole::Node), pins }
    }

    /// The facts that a node goes by now.
    pub(crate) fn given_to(dialer: &PeerDialer) -> Self {
        let (authorities, pins) = dialer.trusted();
        Self { authorities, pins }
    }

    /// The same and what another one has.
    fn with(mut self, other: Self) -> Self {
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

    /// Has new connections of a node go by it.
    ///
    /// # Errors
    /// [`TlsError`] when the authorities cannot be read; the node goes by what it had then.
    pub fn give(&self, to: &PeerDialer) -> Result<(), TlsError> {
        to.trust(&self.authorities, self.pins.clone())
    }
}

/// Has the connections of a node that starts go by its state, and by what they went by before.
pub(crate) fn begin(state: &State, dialer: &PeerDialer) {
    give(&PeerTrust::of(state).with(PeerTrust::given_to(dialer)), dialer);
}

/// Has the connections of this node go by its state alone once it has caught up, until the replica is gone.
pub(crate) async fn run(inner: Weak<Inner>) {
    let mut given = None;
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let Some(inner) = inner.upgrade() else { return };
        if inner.has_stopped() || inner.expelled().is_some() {
            return;
        }
        if !inner.caught_up.load(Ordering::Relaxed) {
            continue;
        }
        let published = inner.publisher.current();
        let trust = PeerTrust::of(&published.state);
        if given.as_ref() != Some(&trust) {
            give(&trust, &inner.peers.tls);
            given = Some(trust);
        }
        inner.drop_former_authority(&published).await;
    }
}

fn give(trust: &PeerTrust, to: &PeerDialer) {
    if let Err(error) = trust.give(to) {
        tracing::error!(
            error = &error as &dyn std::error::Error,
            "the authorities of nodes in the state cannot be used"
        );
    }
}

impl Inner {
    /// Ends the trust in the former authority of nodes, if this node leads and no member needs it any more.
    async fn drop_former_authority(&self, published: &Published) {
        let role = AuthorityRole::Node;
        let authority = published.state.authority(role).filter(|authority| authority.former.is_some());
        let Some(number) = authority.map(|authority| authority.number) else { return };
        // A member that has just joined may be unknown to the state, which is asked too.
        let has_next = |id: &NodeId| published.state.certificates_of(*id).is_some_and(|it| it.peer.authority == number);
        let all_have = self.members().keys().all(has_next);
        if self.leader() != Some(self.id) || !all_have || published.state.lacks_certificate_of(role).next().is_some() {
            return;
        }
        let end = Command::DropAuthority(DropAuthority { role, number });
        match self.propose_own(end, published.applied_index, DROP_TIMEOUT).await.map(|receipt| receipt.outcome) {
            Ok(Ok(_)) => tracing::info!(number, "all nodes have the new authority; the one before it counts no more"),
            Ok(Err(refusal)) => tracing::warn!(?refusal, "the former authority of nodes is still trusted"),
            Err(error) => tracing::warn!(%error, "the former authority of nodes is still trusted"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_starts_again_and_again_knows_no_more_each_time() {
        let trust = |authorities: &str, keys: &[u8]| {
            let keys = keys.iter().map(|key| [*key; 32]).collect();
            PeerTrust { authorities: authorities.to_owned(), pins: Pins::from([(NodeId(1), keys)]) }
        };
        let both = trust("old ", &[1, 2]).with(trust("new ", &[2, 3]));
        assert_eq!(both, trust("old new ", &[1, 2, 3]));
        assert_eq!(trust("old ", &[1, 2]).with(both.clone()), both);
        assert_eq!(PeerTrust::default().with(both.clone()), both);
    }
}
