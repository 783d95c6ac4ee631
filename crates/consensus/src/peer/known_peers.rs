//! The facts about its peers that a node needs while it is sealed and can open neither its state nor a barrier term.

use std::collections::BTreeMap;

use storage::{Barrier, TermPublicKey};
use types::NodeId;

use crate::peer::trust::PeerTrust;
use crate::replica::Replica;

/// The members and the public keys of the barrier terms, as a node knew them last. None of it is secret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownPeers {
    /// The peer addresses of all members.
    pub members: BTreeMap<NodeId, String>,
    /// The client addresses of all members, for operators that unseal them.
    pub clients: BTreeMap<NodeId, String>,
    /// The public keys of the terms, by number. They tell who may have a sealed node stay sealed, and whether terms
    /// that a peer gives are the cluster's.
    pub terms: BTreeMap<u32, TermPublicKey>,
    /// The facts by which it takes their certificates.
    pub trust: PeerTrust,
}

impl KnownPeers {
    /// Tells whether a barrier holds terms of this cluster, as far as that is known here: at least one, and no other
    /// term under the number of one.
    pub(crate) fn recognize(&self, barrier: &Barrier) -> bool {
        let held = |(term, key): (&u32, &TermPublicKey)| barrier.public_key(*term).map(|held| held == *key);
        let mut common = self.terms.iter().filter_map(held).peekable();
        self.terms.is_empty() || (common.peek().is_some() && common.all(|is_same| is_same))
    }
}

impl Replica {
    /// The peers and terms that this node has to know when it is sealed. The keys of terms that `before` has are taken
    /// from there: to derive one takes some ten microseconds, and there may be hundreds.
    pub fn known_peers(&self, before: &KnownPeers) -> KnownPeers {
        let barrier = &self.inner.barrier;
        let key = |term| before.terms.get(&term).copied().or_else(|| barrier.public_key(term));
        let members = self.members();
        KnownPeers {
            clients: members.iter().map(|(id, member)| (*id, member.client_address.clone())).collect(),
            members: members.into_iter().map(|(id, member)| (id, member.peer_address)).collect(),
            terms: barrier.terms().into_iter().filter_map(|term| Some((term, key(term)?))).collect(),
            trust: match self.has_caught_up() {
                true => PeerTrust::of(&self.inner.publisher.current().state),
                false => PeerTrust::given_to(&self.inner.peers.tls),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use types::ClusterId;

    use super::*;

    #[test]
    fn terms_of_a_stranger_are_recognized_only_where_none_are_known() {
        let (own, other) = (Barrier::ephemeral(ClusterId([7; 16])), Barrier::ephemeral(ClusterId([7; 16])));
        let key = own.public_key(1).unwrap();
        let knows = |term| KnownPeers { terms: BTreeMap::from([(term, key)]), ..KnownPeers::default() };
        assert!(knows(1).recognize(&own));
        assert!(!knows(1).recognize(&other));
        assert!(!knows(2).recognize(&own), "no term in common");
        assert!(KnownPeers::default().recognize(&other));
    }
}
