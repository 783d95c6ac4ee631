//! The proof of a barrier term: an exchange that begins each connection between nodes, after TLS and before HTTP/2.
//!
//! A node certificate proves which node is calling, and its key lies on a disk that may be stolen. So both ends of a
//! connection also prove that they hold a barrier term before a call is read; later calls pay nothing for it. Each end
//! signs the connection's own TLS exporter, its role and both nodes' ids. So a proof is good on one connection only,
//! and nobody can stand between two nodes or stand in for a follower.
//!
//! The newest term that both ends hold counts. It need not be the cluster's newest: a node that has not applied the
//! last change of the keyring may be the only one with the last committed entries, and must win the election. A retired
//! term counts no more, and ends the connections that it has opened. Terms are retired only when every member can do
//! without them, so members always have one in common.
//!
//! A sealed node holds no term. It checks the proofs of its callers with the public keys on its disk ([`KnownPeers`]),
//! and is believed nothing but that it is sealed.

use std::error::Error;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use net::PeerIdentity;
use net::exchange::{CallingExchange, ExchangeError, Exchanging, PeerLink, Proven};
use prost::Message;
use proto::raft::v1 as pb;
use proto::raft::v1::peer_verdict::Kind;
use storage::{Barrier, TermPublicKey};
use types::{ClusterId, NodeId};

use crate::peer::known_peers::KnownPeers;

const LABEL: &[u8] = b"conclave/peer-proof/v1";
/// Time for a caller that has proven nothing to be given the terms.
const UNPROVEN_LIFETIME: Duration = Duration::from_secs(10);
/// Pause between two warnings of callers without a term.
const WARNING_PAUSE: Duration = Duration::from_secs(60);

/// A connection between nodes that did not come about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refused {
    /// The other node is sealed.
    #[error("the node is sealed")]
    Sealed,
    /// The other node says that this one was removed from the cluster.
    #[error("the node says that the id of this one was removed from the cluster")]
    Removed,
    /// The two nodes hold no barrier term in common.
    #[error("the two nodes hold no barrier term in common: the keyring of one is too old")]
    Caller,
    /// The other node may have the certificate of a node, and no term.
    #[error("the node has not proven that it holds a barrier term")]
    Serving,
    /// The caller has no proof that it could give.
    #[error("the caller has not proven that it holds a barrier term")]
    Unproven,
}

impl Refused {
    /// The refusal that has led to an error, if one has.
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

/// Both ends of a connection.
#[derive(Clone, Copy, Debug)]
struct Ends {
    cluster: ClusterId,
    calling: NodeId,
    serving: NodeId,
}

impl Ends {
    /// The message that one side signs.
    fn message(&self, side: Side, term: u32, binding: &[u8]) -> Vec<u8> {
        let Self { cluster, calling, serving } = self;
        let (term, calling, serving) = (term.to_le_bytes(), calling.0.to_le_bytes(), serving.0.to_le_bytes());
        [LABEL, &cluster.0, &[side as u8], &term, &calling, &serving, binding].concat()
    }
}

/// The calling side of a node that is not sealed.
pub struct HolderOfTerms {
    barrier: Arc<Barrier>,
    ends: Ends,
    /// A sealed node will do, which proves nothing.
    takes_sealed: bool,
}

impl HolderOfTerms {
    /// Node `calling`, which dials node `serving`.
    pub fn new(barrier: Arc<Barrier>, calling: NodeId, serving: NodeId) -> Self {
        let ends = Ends { cluster: barrier.cluster(), calling, serving };
        Self { barrier, ends, takes_sealed: false }
    }

    /// Accepts the answers of sealed nodes too.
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

/// The newest term here that the other side knows, or else the newest one here.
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

/// The calling side of a node that is sealed: it proves nothing, and may only ask for the terms.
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

/// The serving side of an exchange, with the keys that it checks and proves with.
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

    /// The key of a term, if that caller may prove it here.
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

    /// Has the caller prove a term, and proves it in turn.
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

/// Warns of a node certificate that came without a term, now and then: its holder may try as often as it likes.
fn warn_of(caller: NodeId) {
    static WARNED: Mutex<Option<Instant>> = Mutex::new(None);
    let mut warned = WARNED.lock().unwrap_or_else(PoisonError::into_inner);
    if warned.is_none_or(|at| at.elapsed() >= WARNING_PAUSE) {
        *warned = Some(Instant::now());
        tracing::warn!(%caller, "a caller with a node certificate could not prove a barrier term and was refused");
    }
}

/// Tells whether a connection may go on at a node whose oldest term is `oldest_term`.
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
    fn a_retired_term_and_none_at_all_keep_no_connection_open() {
        assert!(lasts(Proven::Term(3), Duration::MAX, 3));
        assert!(!lasts(Proven::Term(2), Duration::ZERO, 3));
        assert!(lasts(Proven::Nothing, Duration::ZERO, 3));
        assert!(!lasts(Proven::Nothing, UNPROVEN_LIFETIME, 3));
    }
}
