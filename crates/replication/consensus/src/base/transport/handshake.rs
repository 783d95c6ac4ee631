//! Mutual proof of possession of a barrier key term: a handshake on every peer connection, after TLS and before HTTP/2.
//!
//! A node certificate identifies the caller, but its private key is on a disk that could be stolen. Both sides
//! therefore also prove that they hold a barrier key term before any request is read. This adds no per-request cost.
//! Each side signs the connection's TLS exporter value, its own role and both node IDs, so a proof is valid on only one
//! connection, and an attacker can neither intercept a connection nor impersonate a follower.
//!
//! The proof uses the newest term that both sides hold, which need not be the cluster's newest: a node that has not
//! applied the last keyring change may be the only one with the last committed entries, and must be able to win an
//! election. A retired term is no longer accepted, and connections authenticated with it are closed. Terms are retired
//! only when no member needs them, so members always have one in common.
//!
//! A sealed node holds no term. It verifies its callers' proofs with the public keys on its disk ([`KnownPeers`]), and
//! is trusted only to report that it is sealed.

use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use net::PeerIdentity;
use net::peer_handshake::{ClientExchange, ExchangeError, ExchangeFuture, PeerAuthentication, PeerLink};
use parking_lot::Mutex;
use prost::Message;
use proto::raft::v1 as pb;
use proto::raft::v1::peer_verdict::Kind;
use storage::{Barrier, TermPublicKey};
use tokio::time::Instant;
use types::{ClusterId, NodeId};

use crate::base::data_dir::tombstone::NextEpoch;
use crate::base::transport::known_peers::KnownPeers;

const LABEL: &[u8] = b"conclave/peer-proof/v1";
/// How long a connection without a proof may stay open in order to request the key terms.
const UNAUTHENTICATED_LIFETIME: Duration = Duration::from_secs(10);
/// Minimum interval between warnings about callers without a valid proof.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Why a peer handshake failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PeerHandshakeError {
    /// The peer is sealed.
    #[error("the node is sealed")]
    Sealed,
    /// The peer reports that this node was removed from the cluster.
    #[error("the peer reports that this node's ID was removed from the cluster")]
    Removed,
    /// The peer rejected this node's proof.
    #[error("the two nodes have no barrier key term in common: one of their keyrings is too old")]
    Caller,
    /// The server's proof is invalid. The server may have a node certificate but no key term.
    #[error(
        "the node has not proven that it holds the cluster's encryption keys: check that it is unsealed, and that its \
         keyring is current"
    )]
    Serving,
    /// The caller did not present a valid proof.
    #[error(
        "the calling node has not proven that it holds the cluster's encryption keys: check that it is unsealed, and \
         that its keyring is current"
    )]
    Unproven,
}

impl PeerHandshakeError {
    /// Finds a handshake error in the source chain of `error`.
    pub(crate) fn find_in(error: &(dyn Error + 'static)) -> Option<Self> {
        let mut next = Some(error);
        while let Some(error) = next {
            if let Some(rejected) = error.downcast_ref() {
                return Some(*rejected);
            }
            next = error.source();
        }
        None
    }
}

#[derive(Clone, Copy)]
enum Side {
    Calling = 1,
    Serving = 2,
}

/// The identities of both ends of a connection.
#[derive(Clone, Copy, Debug)]
struct ConnectionEnds {
    cluster: ClusterId,
    calling: NodeId,
    serving: NodeId,
}

impl ConnectionEnds {
    /// Returns the message that `side` signs.
    fn message(&self, side: Side, term: u32, binding: &[u8]) -> Vec<u8> {
        let Self { cluster, calling, serving } = self;
        let term = term.to_le_bytes();
        let calling = calling.0.to_le_bytes();
        let serving = serving.0.to_le_bytes();
        [LABEL, &cluster.0, &[side as u8], &term, &calling, &serving, binding].concat()
    }
}

/// The client side of the handshake for an unsealed node.
pub struct UnsealedHandshake {
    barrier: Arc<Barrier>,
    ends: ConnectionEnds,
    /// Whether to accept a sealed server, which cannot present a proof.
    takes_sealed: bool,
}

impl UnsealedHandshake {
    /// Creates the handshake for a connection from `calling` to `serving`.
    pub fn new(barrier: Arc<Barrier>, calling: NodeId, serving: NodeId) -> Self {
        let ends = ConnectionEnds { cluster: barrier.cluster(), calling, serving };
        Self { barrier, ends, takes_sealed: false }
    }

    /// Also accepts a sealed server.
    #[must_use]
    pub fn allow_sealed(self) -> Self {
        Self { takes_sealed: true, ..self }
    }

    async fn prove(&self, mut link: PeerLink<'_>) -> Result<(), ExchangeError> {
        let known = pb::PeerTerms::decode(&*link.receive().await?)?;
        if known.sealed && !self.takes_sealed {
            return Err(PeerHandshakeError::Sealed.into());
        }
        self.prove_term(newest_common_term(&self.barrier, &known), link).await
    }

    /// Exchanges the proofs, after the server's first message has been received.
    pub(crate) async fn prove_term(&self, term: u32, mut link: PeerLink<'_>) -> Result<(), ExchangeError> {
        let signature = self.barrier.sign(term, &self.ends.message(Side::Calling, term, link.binding()));
        let proof = pb::PeerProof { term, signature: signature.unwrap_or_default().into() };
        link.send(&proof.encode_to_vec()).await?;
        let verdict = pb::PeerVerdict::decode(&*link.receive().await?)?;
        match verdict.kind() {
            Kind::Proven => {
                let message = self.ends.message(Side::Serving, term, link.binding());
                let is_proven =
                    self.barrier.public_key(term).is_some_and(|key| key.verify_signature(&message, &verdict.signature));
                if is_proven { Ok(()) } else { Err(PeerHandshakeError::Serving.into()) }
            }
            Kind::Sealed if self.takes_sealed => Ok(()),
            Kind::Removed => Err(PeerHandshakeError::Removed.into()),
            Kind::Sealed | Kind::OnlyTerms | Kind::Refused | Kind::Unspecified => {
                Err(PeerHandshakeError::Caller.into())
            }
        }
    }
}

/// Returns the newest local term that the peer also knows, or the newest local term if they have none in common.
fn newest_common_term(barrier: &Barrier, known: &pb::PeerTerms) -> u32 {
    let common = barrier.terms().into_iter().rfind(|term| (known.oldest..=known.newest).contains(term));
    common.unwrap_or_else(|| barrier.active_term())
}

impl fmt::Debug for UnsealedHandshake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "UnsealedHandshake({:?})", self.ends)
    }
}

impl ClientExchange for UnsealedHandshake {
    fn run<'a>(&'a self, link: PeerLink<'a>) -> ExchangeFuture<'a, ()> {
        Box::pin(self.prove(link))
    }
}

/// The client side of the handshake for a sealed node, which presents no proof and may only request the key terms.
#[derive(Clone, Copy, Debug)]
pub struct SealedHandshake;

impl ClientExchange for SealedHandshake {
    fn run<'a>(&'a self, mut link: PeerLink<'a>) -> ExchangeFuture<'a, ()> {
        Box::pin(async move {
            pb::PeerTerms::decode(&*link.receive().await?)?;
            link.send(&pb::PeerProof::default().encode_to_vec()).await?;
            match pb::PeerVerdict::decode(&*link.receive().await?)?.kind() {
                Kind::OnlyTerms => Ok(()),
                _ => Err(PeerHandshakeError::Caller.into()),
            }
        })
    }
}

/// The server side of the handshake, with the keys used to verify and sign proofs.
pub(crate) enum Serving<'a> {
    Open { barrier: &'a Barrier, caller_is_removed: bool, epoch: Option<NextEpoch> },
    Sealed { known: &'a KnownPeers, cluster: ClusterId },
}

impl Serving<'_> {
    fn terms(&self, serving: NodeId) -> pb::PeerTerms {
        let (oldest, newest, epoch) = match self {
            Self::Open { barrier, epoch, .. } => (barrier.oldest_term(), barrier.active_term(), *epoch),
            Self::Sealed { known, .. } => {
                let bound = |term: Option<(&u32, _)>| term.map_or(0, |(term, _)| *term);
                (bound(known.terms.first_key_value()), bound(known.terms.last_key_value()), known.epoch)
            }
        };
        let (epoch, founded_ms) = NextEpoch::to_parts(epoch);
        let sealed = matches!(self, Self::Sealed { .. });
        pb::PeerTerms { oldest, newest, sealed, node: serving.0, epoch, founded_ms }
    }

    /// Returns the public key of `term`, if `caller` is allowed to authenticate with it.
    fn key(&self, caller: NodeId, term: u32) -> Option<TermPublicKey> {
        match self {
            Self::Open { barrier, .. } => barrier.public_key(term),
            Self::Sealed { known, .. } => {
                known.terms.get(&term).filter(|_| known.members.contains_key(&caller)).copied()
            }
        }
    }

    fn cluster(&self) -> ClusterId {
        match self {
            Self::Open { barrier, .. } => barrier.cluster(),
            Self::Sealed { cluster, .. } => *cluster,
        }
    }

    /// Verifies the caller's proof and responds with this node's own proof.
    pub(crate) async fn run(
        self,
        serving: NodeId,
        caller: &PeerIdentity,
        mut link: PeerLink<'_>,
    ) -> Result<PeerAuthentication, ExchangeError> {
        link.send(&self.terms(serving).encode_to_vec()).await?;
        let proof = pb::PeerProof::decode(&*link.receive().await?)?;
        let ends = ConnectionEnds { cluster: self.cluster(), calling: caller.node, serving };
        let verdict = self.verify_proof(&ends, &proof, link.binding());
        link.send(&verdict.encode_to_vec()).await?;
        match verdict.kind() {
            Kind::Proven | Kind::Sealed => Ok(PeerAuthentication::Term(proof.term)),
            Kind::OnlyTerms => Ok(PeerAuthentication::Nothing),
            Kind::Refused | Kind::Removed | Kind::Unspecified => {
                if matches!(self, Self::Open { .. }) {
                    warn_unauthenticated_caller(caller.node);
                }
                Err(PeerHandshakeError::Unproven.into())
            }
        }
    }

    fn verify_proof(&self, ends: &ConnectionEnds, proof: &pb::PeerProof, binding: &[u8]) -> pb::PeerVerdict {
        let verdict = |kind: Kind| pb::PeerVerdict { kind: kind.into(), ..Default::default() };
        if proof.term == 0 {
            return verdict(Kind::OnlyTerms);
        }
        let message = |side| ends.message(side, proof.term, binding);
        let key = self.key(ends.calling, proof.term);
        let is_proven = key.is_some_and(|key| key.verify_signature(&message(Side::Calling), &proof.signature));
        match self {
            Self::Open { barrier, .. } if is_proven => {
                let signature = barrier.sign(proof.term, &message(Side::Serving)).unwrap_or_default().into();
                pb::PeerVerdict { signature, ..verdict(Kind::Proven) }
            }
            Self::Sealed { .. } if is_proven => verdict(Kind::Sealed),
            Self::Open { caller_is_removed: true, .. } => verdict(Kind::Removed),
            Self::Open { .. } | Self::Sealed { .. } => verdict(Kind::Refused),
        }
    }
}

/// Warns about a node certificate presented without a valid proof. The warning is rate-limited, since the certificate's
/// holder can retry at will.
fn warn_unauthenticated_caller(caller: NodeId) {
    static WARNED: Mutex<Option<Instant>> = Mutex::new(None);
    let mut warned = WARNED.lock();
    if warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
        *warned = Some(Instant::now());
        tracing::warn!(%caller, "rejected a caller that has a node certificate but could not prove that it holds a barrier key term");
    }
}

/// Returns whether a connection may stay open on a node whose oldest key term is `oldest_term`.
pub(crate) fn may_stay_open(authentication: PeerAuthentication, age: Duration, oldest_term: u32) -> bool {
    match authentication {
        PeerAuthentication::Term(term) => term >= oldest_term,
        PeerAuthentication::Nothing => age < UNAUTHENTICATED_LIFETIME,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retired_or_unproven_connections_are_closed() {
        assert!(may_stay_open(PeerAuthentication::Term(3), Duration::MAX, 3));
        assert!(!may_stay_open(PeerAuthentication::Term(2), Duration::ZERO, 3));
        assert!(may_stay_open(PeerAuthentication::Nothing, Duration::ZERO, 3));
        assert!(!may_stay_open(PeerAuthentication::Nothing, UNAUTHENTICATED_LIFETIME, 3));
    }
}
