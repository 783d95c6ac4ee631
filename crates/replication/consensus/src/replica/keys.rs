//! The keyring, certificates and sealing.

use std::io;
use std::time::{Duration, SystemTime};

use futures_util::future::join_all;
use net::pki::CertificateAndKey;
use proto::raft::v1 as pb;
use state::AuthorityRole;
use storage::Keyring;
use types::NodeId;

use crate::base::transport::certificate_authority::{AuthorityError, OpenedAuthority};
use crate::base::transport::errors::PeerError;
use crate::base::transport::known_peers::KnownPeers;
use crate::base::transport::trust::PeerTrust;
use crate::protocol::maintenance::backup::keyring_of;
use crate::replica::Replica;

/// Timeout for a peer to persist that it is sealed.
const SEAL_TIMEOUT: Duration = Duration::from_secs(5);

impl Replica {
    /// Returns the cluster's keyring from the local state, falling back to the keyring file. May block.
    pub fn keyring(&self) -> io::Result<Keyring> {
        keyring_of(&self.inner.handles.publisher.current().state, &*self.inner.handles.custody)
    }

    /// Returns the encoded keyring that belongs to `state`, and its revision.
    pub fn encoded_keyring(&self, state: &state::State) -> io::Result<(Vec<u8>, u64)> {
        match state.keyring() {
            Some(keyring) => Ok((keyring.sealed.to_vec(), keyring.revision)),
            None => Ok((self.inner.handles.custody.read_keyring_file()?.encode(), 0)),
        }
    }

    /// Returns the peers and key terms that this node needs to know while sealed. Public keys are reused from `before`
    /// where possible, because deriving a key takes tens of microseconds and there may be hundreds of them.
    pub fn known_peers(&self, before: &KnownPeers) -> KnownPeers {
        let barrier = &self.inner.handles.barrier;
        let key = |term| before.terms.get(&term).copied().or_else(|| barrier.public_key(term));
        let members = self.members();
        KnownPeers {
            clients: members.iter().map(|(id, member)| (*id, member.client_address.clone())).collect(),
            members: members.into_iter().map(|(id, member)| (id, member.peer_address)).collect(),
            terms: barrier.terms().into_iter().filter_map(|term| Some((term, key(term)?))).collect(),
            epoch: self.inner.fencing.epoch(),
            trust: match self.has_caught_up() {
                true => PeerTrust::from_state(&self.inner.handles.publisher.current().state),
                false => PeerTrust::from_dialer(&self.inner.handles.dialer),
            },
        }
    }

    /// Generates a key and issues a certificate for this node's peer port or client port, depending on `role`.
    pub fn issue_certificate(
        &self,
        role: AuthorityRole,
        hosts: &[String],
        lifetime: Duration,
        now: SystemTime,
    ) -> Result<CertificateAndKey, AuthorityError> {
        let inner = &self.inner;
        let published = self.inner.handles.publisher.current();
        let authority = OpenedAuthority::open(&published.state, &inner.handles.barrier, role)?;
        match role {
            AuthorityRole::Node => authority.issue_node(inner.handles.cluster, inner.handles.id, hosts, lifetime, now),
            AuthorityRole::Server => authority.issue_server(hosts, lifetime, now),
        }
    }

    /// Seals every member, this node last, and returns the result for each. Sealed nodes stop participating, so the
    /// cluster has no quorum afterwards.
    ///
    /// If `reachable` is given, the peers outside it are not contacted.
    pub async fn seal_all(&self, reachable: Option<&[NodeId]>) -> Vec<(NodeId, Result<(), String>)> {
        let others = self.members().into_keys().filter(|id| *id != self.id()).map(|id| async move {
            if reachable.is_some_and(|peers| !peers.contains(&id)) {
                return (id, Err(PeerError::NoResponse(id).to_string()));
            }
            let call = self
                .inner
                .handles
                .calls
                .call_peer(id, SEAL_TIMEOUT, async move |mut peer| peer.local_seal(pb::LocalSealRequest {}).await);
            (id, call.await.map(|_| ()).map_err(|error| error.to_string()))
        });
        let mut nodes = join_all(others).await;
        let custody = self.inner.handles.custody.clone();
        let own = tasks::blocking(move || custody.seal()).await.map_err(io::Error::other).flatten();
        nodes.push((self.id(), own.map_err(|error| error.to_string())));
        nodes.sort_by_key(|(id, _)| *id);
        nodes
    }
}
