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
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use net::PeerIdentity;
use net::peer_handshake::{CallingExchange, ExchangeError, Exchanging, PeerLink, Proven};
use prost::Message;
use proto::raft::v1 as pb;
use proto::raft::v1::peer_verdict::Kind;
use storage::{Barrier, TermPublicKey};
use types::{ClusterId, NodeId};

use crate::peer::known_peers::KnownPeers;

const LABEL: &[u8] = b"conclave/peer-proof/v1";
/// How long a connection without a proof may stay open to request the terms.
const UNPROVEN_LIFETIME: Duration = Duration::from_secs(10);
/// Minimum interval between warnings about callers without a valid proof.
const WARNING_PAUSE: Duration = Duration::from_secs(60);

/// Why a peer handshake failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refused {
    /// The peer is sealed.
    #[error("the node is sealed")]
    Sealed,
    /// The peer reports that this node was removed from the cluster.
    #[error("the peer reports that this node's ID was removed from the cluster")]
    Removed,
    /// The peer rejected this node's proof.
    #[error("the two nodes have no barrier key term in common: one of their keyrings is too old")]
    Caller,
    /// The server's proof is invalid. It may have a node certificate but no key term.
    #[error("the node has not proven that it holds a barrier key term")]
    Serving,
    /// The caller did not present a valid proof.
    #[error("the caller has not proven that it holds a barrier key term")]
    Unproven,
}

impl Refused {
    /// Finds a handshake error in the source chain of `error`.
    pub(crate) fn of(error: &(dyn Error + 'static)) -> Option<Self> {
        let mut next = Some(error);
        while let Some(error) = next {
            if let Some(refused) = error.downcast_ref() {
                return Some(*refused);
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
struct Ends {
    cluster: ClusterId,
    calling: NodeId,
    serving: NodeId,
}

impl Ends {
    /// Returns the message that `side` signs.
    fn message(&self, side: Side, term: u32, binding: &[u8]) -> Vec<u8> {
        let Self { cluster, calling, serving } = self;
        let (term, calling, serving) = (term.to_le_bytes(), calling.0.to_le_bytes(), serving.0.to_le_bytes());
        [LABEL, &cluster.0, &[side as u8], &term, &calling, &serving, binding].concat()
    }
}

/// The client side of the handshake for an unsealed node.
pub struct HolderOfTerms {
    barrier: Arc<Barrier>,
    ends: Ends,
    /// Whether to accept a sealed server, which cannot prove anything.
    takes_sealed: bool,
}

impl HolderOfTerms {
    /// Creates the handshake for a connection from `calling` to `serving`.
    pub fn new(barrier: Arc<Barrier>, calling: NodeId, serving: NodeId) -> Self {
        let ends = Ends { cluster: barrier.cluster(), calling, serving };
        Self { barrier, ends, takes_sealed: false }
    }

    /// Also accepts a sealed server.
    #[must_use]
    pub fn or_sealed(self) -> Self {
        Self { takes_sealed: true, ..self }
    }

    async fn prove(&self, mut link: PeerLink<'_>) -> Result<(), ExchangeError> {
        let known = pb::PeerTerms::decode(&*link.receive().await?)?;
        if known.sealed && !self.takes_sealed {
            return Err(Refused::Sealed.into());
        }
        let term = newest_of(&self.barrier, &known);
        let signature = self.barrier.sign(term, &self.ends.message(Side::Calling, term, link.binding()));
        let proof = pb::PeerProof { term, signature: signature.unwrap_or_default().into() };
        link.send(&proof.encode_to_vec()).await?;
        let verdict = pb::PeerVerdict::decode(&*link.receive().await?)?;
        match verdict.kind() {
            Kind::Proven => {
                let message = self.ends.message(Side::Serving, term, link.binding());
                let is_proven =
                    self.barrier.public_key(term).is_some_and(|key| key.has_signed(&message, &verdict.signature));
                if is_proven { Ok(()) } else { Err(Refused::Serving.into()) }
            }
            Kind::Sealed if self.takes_sealed => Ok(()),
            Kind::Removed => Err(Refused::Removed.into()),
            Kind::Sealed | Kind::OnlyTerms | Kind::Refused | Kind::Unspecified => Err(Refused::Caller.into()),
        }
    }
}

/// Returns the newest local term that the peer also knows, or else the newest local term.
fn newest_of(barrier: &Barrier, known: &pb::PeerTerms) -> u32 {
    let common = barrier.terms().into_iter().rfind(|term| (known.oldest..=known.newest).contains(term));
    common.unwrap_or_else(|| barrier.active_term())
}

impl fmt::Debug for HolderOfTerms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HolderOfTerms({:?})", self.ends)
    }
}

impl CallingExchange for HolderOfTerms {
    fn run<'a>(&'a self, link: PeerLink<'a>) -> Exchanging<'a, ()> {
        Box::pin(self.prove(link))
    }
}

/// The client side of the handshake for a sealed node, which proves nothing and may only request the terms.
#[derive(Clone, Copy, Debug)]
pub struct WithoutTerms;

impl CallingExchange for WithoutTerms {
    fn run<'a>(&'a self, mut link: PeerLink<'a>) -> Exchanging<'a, ()> {
        Box::pin(async move {
            pb::PeerTerms::decode(&*link.receive().await?)?;
            link.send(&pb::PeerProof::default().encode_to_vec()).await?;
            match pb::PeerVerdict::decode(&*link.receive().await?)?.kind() {
                Kind::OnlyTerms => Ok(()),
                _ => Err(Refused::Caller.into()),
            }
        })
    }
}

/// The server side of the handshake, with the keys used to verify and sign proofs.
pub(crate) enum Serving<'a> {
    Open { barrier: &'a Barrier, caller_is_removed: bool },
    Sealed { known: &'a KnownPeers, cluster: ClusterId },
}

impl Serving<'_> {
    fn terms(&self) -> pb::PeerTerms {
        match self {
            Self::Open { barrier, .. } => {
                pb::PeerTerms { oldest: barrier.oldest_term(), newest: barrier.active_term(), sealed: false }
            }
            Self::Sealed { known, .. } => {
                let bound = |term: Option<(&u32, _)>| term.map_or(0, |(term, _)| *term);
                let (oldest, newest) = (known.terms.first_key_value(), known.terms.last_key_value());
                pb::PeerTerms { oldest: bound(oldest), newest: bound(newest), sealed: true }
            }
        }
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

    /// Verifies the caller's proof and responds with this node's own.
    pub(crate) async fn run(
        self,
        serving: NodeId,
        caller: &PeerIdentity,
        mut link: PeerLink<'_>,
    ) -> Result<Proven, ExchangeError> {
        link.send(&self.terms().encode_to_vec()).await?;
        let proof = pb::PeerProof::decode(&*link.receive().await?)?;
        let ends = Ends { cluster: self.cluster(), calling: caller.node, serving };
        let verdict = self.judge(&ends, &proof, link.binding());
        link.send(&verdict.encode_to_vec()).await?;
        match verdict.kind() {
            Kind::Proven | Kind::Sealed => Ok(Proven::Term(proof.term)),
            Kind::OnlyTerms => Ok(Proven::Nothing),
            Kind::Refused | Kind::Removed | Kind::Unspecified => {
                if matches!(self, Self::Open { .. }) {
                    warn_of(caller.node);
                }
                Err(Refused::Unproven.into())
            }
        }
    }

    fn judge(&self, ends: &Ends, proof: &pb::PeerProof, binding: &[u8]) -> pb::PeerVerdict {
        let verdict = |kind: Kind| pb::PeerVerdict { kind: kind.into(), ..Default::default() };
        if proof.term == 0 {
            return verdict(Kind::OnlyTerms);
        }
        let message = |side| ends.message(side, proof.term, binding);
        let key = self.key(ends.calling, proof.term);
        let is_proven = key.is_some_and(|key| key.has_signed(&message(Side::Calling), &proof.signature));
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

/// Warns about a node certificate presented without a valid proof. Rate-limited, since its holder can retry at will.
fn warn_of(caller: NodeId) {
    static WARNED: Mutex<Option<Instant>> = Mutex::new(None);
    let mut warned = WARNED.lock().unwrap_or_else(PoisonError::into_inner);
    if warned.is_none_or(|at| at.elapsed() >= WARNING_PAUSE) {
        *warned = Some(Instant::now());
        tracing::warn!(%caller, "rejected a caller that has a node certificate but could not prove a barrier key term");
    }
}

/// Returns whether a connection may stay open on a node whose oldest key term is `oldest_term`.
pub(crate) fn lasts(proven: Proven, age: Duration, oldest_term: u32) -> bool {
    match proven {
        Proven::Term(term) => term >= oldest_term,
        Proven::Nothing => age < UNPROVEN_LIFETIME,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retired_or_unproven_connections_are_closed() {
        assert!(lasts(Proven::Term(3), Duration::MAX, 3));
        assert!(!lasts(Proven::Term(2), Duration::ZERO, 3));
        assert!(lasts(Proven::Nothing, Duration::ZERO, 3));
        assert!(!lasts(Proven::Nothing, UNPROVEN_LIFETIME, 3));
    }
}
