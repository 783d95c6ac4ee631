//! The audit trail, as far as members copy it from each other. Its records are sealed, and none of them is opened here.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use proto::raft::v1 as pb;
use state::{Level, State};
use tonic::Status;
use types::{NodeId, Timestamp, TrailChain, TrailFault};

use crate::peer::stub::PeerClient;
use crate::replica::{Inner, Replica};
use crate::status::PeerError;

/// Time for a peer to give some megabytes of records.
const TRAIL_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for a peer to follow all of its chains.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(600);
/// Pause between two looks of the leader at its trail.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Pause after leadership could not be handed over.
const FAILED_PAUSE: Duration = Duration::from_secs(10);
const NOT_OPEN: &str = "the audit trail is not open yet";

/// Records of a node's audit trail that follow each other.
#[derive(Clone, PartialEq, Eq)]
pub struct TrailParcel {
    /// Node that wrote the records.
    pub node: NodeId,
    /// Number of the first record.
    pub first: u64,
    /// The records, sealed by the barrier.
    pub sealed: Bytes,
}

impl std::fmt::Debug for TrailParcel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "TrailParcel({}, {})", self.node, self.first)
    }
}

/// Requests that have begun on a node, which another member holds until the disk of the node has them.
pub struct TrailNote {
    /// The requests, sealed.
    pub sealed: Bytes,
    /// Called if the member says that it holds them.
    pub confirm: Box<dyn FnOnce() + Send>,
}

impl TrailNote {
    /// The bytes for a message, and a function that takes the answer of the member.
    pub(crate) fn of(trail: Option<&dyn TrailSource>) -> (Bytes, impl FnOnce(bool) + Send + use<>) {
        let (sealed, confirm) = trail.and_then(TrailSource::note).map(|note| (note.sealed, note.confirm)).unzip();
        let answered = move |is_witness: bool| {
            if let Some(confirm) = confirm.filter(|_| is_witness) {
                confirm();
            }
        };
        (sealed.unwrap_or_default(), answered)
    }
}

impl std::fmt::Debug for TrailNote {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "TrailNote({} bytes)", self.sealed.len())
    }
}

/// The audit trail that a node has, as its peers read it. The functions that return a result block.
pub trait TrailSource: Send + Sync {
    /// Tells whether the trail takes records.
    fn is_ready(&self) -> bool;

    /// Writes the requests that have begun, without waiting for that. It is called when reads begin to wait for the
    /// quorum, so that the disk works meanwhile.
    fn hasten(&self);

    /// The requests that have begun, for the member that a read index is asked of or confirmed by; `None` if the trail
    /// relies on its disk alone.
    fn note(&self) -> Option<TrailNote> {
        None
    }

    /// A note that only tells which earlier ones the disk has by now; no bytes if the trail sends no notes.
    fn empty_note(&self) -> Bytes {
        Bytes::new()
    }

    /// Takes the note of a member. Returns true if it is held.
    fn witness(&self, _node: NodeId, _note: &[u8]) -> bool {
        false
    }

    /// Has the files hold nothing any more that a program without a higher level could not read.
    fn forget_above(&self, level: Level) -> BoxFuture<'_, io::Result<()>>;

    /// Records after the known ones, by the number of the last one of each node. Some of them, if they are many.
    ///
    /// # Errors
    /// The trail cannot be read.
    fn parcels_after(&self, known: &BTreeMap<NodeId, u64>, packed: bool) -> io::Result<Vec<TrailParcel>>;

    /// Follows the chains of all records that are here, and compares them with the anchors of that state.
    ///
    /// # Errors
    /// The trail cannot be read.
    fn verify(&self, state: State) -> io::Result<Vec<TrailChain>>;
}

impl Replica {
    /// Lets the other members copy the audit trail that this node has.
    pub fn show_trail(&self, source: Arc<dyn TrailSource>) {
        // There is one trail in a node.
        let _first = self.inner.peers.trail.set(Arc::downgrade(&source));
        let _first = self.inner.trail.set(source);
    }

    /// Records that a member has after the known ones; none if there are no others.
    ///
    /// # Errors
    /// [`PeerError`] with what the peer says, or that it does not answer.
    pub async fn peer_trail(
        &self,
        id: NodeId,
        known: &BTreeMap<NodeId, u64>,
        packed: bool,
    ) -> Result<Vec<TrailParcel>, PeerError> {
        let known = known.iter().map(|(node, sequence)| pb::TrailEnd { node: node.0, sequence: *sequence }).collect();
        let request = pb::ReadTrailRequest { known, packed };
        let answer = self.inner.ask(id, TRAIL_TIMEOUT, async move |mut peer| peer.read_trail(request).await).await?;
        let parcel = |parcel: pb::TrailParcel| TrailParcel {
            node: NodeId(parcel.node),
            first: parcel.first,
            sealed: parcel.sealed,
        };
        Ok(answer.parcels.into_iter().map(parcel).collect())
    }
}

impl Replica {
    /// Has a member follow the chains of audit records that it has.
    ///
    /// # Errors
    /// The reason why it cannot, or that it does not answer.
    pub async fn verify_trail(&self, id: NodeId) -> Result<Vec<TrailChain>, String> {
        if id == self.id() {
            return self.inner.verify_trail().await.map_err(|error| error.to_string());
        }
        let verify = async move |mut peer: PeerClient| peer.verify_trail(pb::VerifyTrailRequest {}).await;
        let answer = self.inner.ask(id, VERIFY_TIMEOUT, verify).await.map_err(|error| error.to_string())?;
        Ok(answer.chains.into_iter().map(chain_from).collect())
    }

    /// A line with the proof that a holder of the newest barrier term has written it: the number of the term, the
    /// Ed25519 key that is derived from it, and the key's signature over all that is before them.
    pub fn signed(&self, line: &str) -> String {
        let barrier = &self.inner.barrier;
        let term = barrier.active_term();
        let key = barrier.public_key(term).map(|key| key.to_string()).unwrap_or_default();
        let signature = barrier.sign(term, line.as_bytes()).unwrap_or_default();
        let signature: String = signature.iter().map(|byte| format!("{byte:02x}")).collect();
        format!("{line} {term} {key} {signature}")
    }
}

/// Has another node lead while the trail of this one takes no records, until the replica is gone. A disk that is full
/// or broken there mostly is so for the log too.
pub(crate) async fn lead_with_trail(inner: Weak<Inner>) {
    let (mut was_without, mut pause) = (false, LOOK_EVERY);
    loop {
        tokio::time::sleep(std::mem::replace(&mut pause, LOOK_EVERY)).await;
        let Some(inner) = inner.upgrade() else { return };
        if inner.has_stopped() || inner.expelled().is_some() {
            return;
        }
        let is_without = inner.leader() == Some(inner.id) && !inner.takes_records() && inner.voters().len() > 1;
        // A disk can be slow for a moment.
        if !std::mem::replace(&mut was_without, is_without) || !is_without {
            continue;
        }
        match inner.hand_over(None).await {
            Ok(leader) => {
                tracing::warn!(%leader, "another node leads, since the audit trail of this one takes no records");
            }
            Err(error) => {
                tracing::warn!(%error, "this node leads, although its audit trail takes no records");
                pause = FAILED_PAUSE;
            }
        }
    }
}

impl Inner {
    /// Returns whether requests can be recorded here.
    pub(crate) fn takes_records(&self) -> bool {
        self.trail.get().is_none_or(|trail| trail.is_ready())
    }

    /// Gives the trail the note of a member. Returns whether it is held.
    pub(crate) fn witness(&self, node: NodeId, note: &[u8]) -> bool {
        !note.is_empty() && self.trail.get().is_some_and(|trail| trail.witness(node, note))
    }

    pub(crate) async fn verify_trail(&self) -> io::Result<Vec<TrailChain>> {
        let source = self.trail.get().cloned().ok_or_else(|| io::Error::other(NOT_OPEN))?;
        let state = self.publisher.current().state.clone();
        tasks::blocking(move || source.verify(state)).await.map_err(io::Error::other)?
    }

    /// Answers a member that copies the trail.
    pub(crate) async fn trail_after(&self, request: pb::ReadTrailRequest) -> Result<pb::ReadTrailResponse, Status> {
        let Some(source) = self.trail.get().cloned() else {
            return Err(Status::failed_precondition(NOT_OPEN));
        };
        let known = request.known.iter().map(|end| (NodeId(end.node), end.sequence)).collect();
        let read = tasks::blocking(move || source.parcels_after(&known, request.packed)).await;
        let read = read.map_err(io::Error::other).flatten().map_err(|error| Status::aborted(error.to_string()))?;
        let parcel = |TrailParcel { node, first, sealed }| pb::TrailParcel { node: node.0, first, sealed };
        Ok(pb::ReadTrailResponse { parcels: read.into_iter().map(parcel).collect() })
    }
}

pub(crate) fn chain_to(chain: &TrailChain) -> pb::TrailChain {
    let TrailChain { node, first, last, anchors, fault } = chain;
    let (fault_sequence, after, fault) =
        fault.clone().map(|TrailFault { sequence, after, what }| (sequence, after, what)).unwrap_or_default();
    let fault_after_ms = after.as_millis();
    pb::TrailChain {
        node: node.0,
        first: *first,
        last: *last,
        anchors: *anchors,
        fault_sequence,
        fault_after_ms,
        fault,
    }
}

fn chain_from(chain: pb::TrailChain) -> TrailChain {
    let fault = (!chain.fault.is_empty()).then(|| TrailFault {
        sequence: chain.fault_sequence,
        after: Timestamp::from_millis(chain.fault_after_ms),
        what: chain.fault,
    });
    let (first, last, anchors) = (chain.first, chain.last, chain.anchors);
    TrailChain { node: NodeId(chain.node), first, last, anchors, fault }
}
