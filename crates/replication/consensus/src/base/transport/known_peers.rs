//! What a node must know about its peers while it is sealed and cannot decrypt its state or any barrier key term.

use std::collections::BTreeMap;

use storage::{Barrier, TermPublicKey};
use types::NodeId;

use crate::base::data_dir::tombstone::NextEpoch;
use crate::base::transport::trust::PeerTrust;

/// The last known members and the public keys of the barrier key terms. None of this is secret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownPeers {
    pub members: BTreeMap<NodeId, String>,
    /// The members' client addresses, which operators need to unseal them.
    pub clients: BTreeMap<NodeId, String>,
    /// The public key of each barrier key term. Used to authenticate peers that tell a sealed node to stay sealed, and
    /// to verify that terms received from a peer belong to this cluster.
    pub terms: BTreeMap<u32, TermPublicKey>,
    /// Used to verify peer certificates.
    pub trust: PeerTrust,
    /// The cluster epoch, which tells returning nodes of earlier epochs not to elect a leader.
    pub epoch: Option<NextEpoch>,
}

impl KnownPeers {
    /// Returns whether `barrier` holds this cluster's key terms: it must have at least one known term, and its key must
    /// match for every known term that it has. If no terms are known, any barrier is accepted.
    pub(crate) fn recognize(&self, barrier: &Barrier) -> bool {
        let held = |(term, key): (&u32, &TermPublicKey)| barrier.public_key(*term).map(|held| held == *key);
        let mut common = self.terms.iter().filter_map(held).peekable();
        self.terms.is_empty() || (common.peek().is_some() && common.all(|is_same| is_same))
    }
}

#[cfg(test)]
mod tests {
    use types::ClusterId;

    use super::*;

    #[test]
    fn foreign_terms_pass_only_if_none_known() {
        let own = Barrier::ephemeral(ClusterId([7; 16]));
        let other = Barrier::ephemeral(ClusterId([7; 16]));
        let key = own.public_key(1).unwrap();
        let knows = |term| KnownPeers { terms: BTreeMap::from([(term, key)]), ..KnownPeers::default() };
        assert!(knows(1).recognize(&own));
        assert!(!knows(1).recognize(&other));
        assert!(!knows(2).recognize(&own), "no term in common");
        assert!(KnownPeers::default().recognize(&other));
    }
}
