//! Replication of the audit trail between members. Audit records are encrypted and are never decrypted here.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use proto::raft::v1 as pb;
use state::{Level, State};
use tasks::Ticker;
use tonic::Status;
use types::{NodeId, Timestamp, TrailChain, TrailFault};

use crate::membership::leader_transfer::Transfers;
use crate::peer::stub::PeerClient;
use crate::raft::state_machine::Publisher;
use crate::replica::Replica;
use crate::status::PeerError;

/// Timeout for a peer to return a few megabytes of audit records.
const TRAIL_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a peer to verify all of its hash chains.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(600);
/// How often the leader checks the health of its audit trail.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Delay after a failed leadership transfer.
const FAILED_PAUSE: Duration = Duration::from_secs(10);
const NOT_OPEN: &str = "the audit trail is not open yet";

/// A batch of consecutive audit records from one node.
#[derive(Clone, PartialEq, Eq)]
pub struct TrailParcel {
    /// The node that wrote the records.
    pub node: NodeId,
    /// Sequence number of the first record.
    pub first: u64,
    /// The records, encrypted by the encryption barrier.
    pub sealed: Bytes,
}

impl std::fmt::Debug for TrailParcel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "TrailParcel({}, {})", self.node, self.first)
    }
}

/// Intent records that another member holds as a witness until they are durable on this node's disk.
pub struct TrailNote {
    /// The encrypted intent records.
    pub sealed: Bytes,
    /// Called when the member confirms that it holds the records.
    pub confirm: Box<dyn FnOnce() + Send>,
}

impl TrailNote {
    /// Returns the bytes to attach to a message, and a callback to invoke with whether the member accepted them.
    pub(crate) fn of(trail: Option<&dyn TrailSource>) -> (Bytes, impl FnOnce(bool) + Send + use<>) {
        let (sealed, confirm) = trail.and_then(TrailSource::note).map(|note| (note.sealed, note.confirm)).unzip();
        let on_response = move |is_witness: bool| {
            if let Some(confirm) = confirm.filter(|_| is_witness) {
                confirm();
            }
        };
        (sealed.unwrap_or_default(), on_response)
    }
}

impl std::fmt::Debug for TrailNote {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "TrailNote({} bytes)", self.sealed.len())
    }
}

/// The interface through which consensus and peers access this node's audit trail. Methods that return an `io::Result`
/// directly may block.
pub trait TrailSource: Send + Sync {
    /// Returns whether the trail is accepting records.
    fn is_ready(&self) -> bool;

    /// Starts writing pending intent records without waiting for completion. Called once for each round of reads, so
    /// that disk I/O overlaps with the round trip. Does nothing if reads rely on a witness.
    fn flush_soon(&self);

    /// Like [`Self::flush_soon`], for a round of writes, which always wait for the disk.
    fn flush_for_writes(&self) {
        self.flush_soon();
    }

    /// Returns the pending intent records, to be sent with a read index request or heartbeat. Returns `None` if the
    /// trail relies only on its own disk.
    fn note(&self) -> Option<TrailNote> {
        None
    }

    /// Returns a note that only reports which earlier notes are now durable. The result is empty if the trail does not
    /// send notes.
    fn empty_note(&self) -> Bytes {
        Bytes::new()
    }

    /// Asks this node to hold a member's note as a witness. Returns `true` if the node now holds the note.
    fn witness(&self, _node: NodeId, _note: &[u8]) -> bool {
        false
    }

    /// Rewrites the trail's files so that a binary that supports only up to `level` can read them.
    fn downgrade_to(&self, level: Level) -> BoxFuture<'_, io::Result<()>>;

    /// Returns the records that follow `known`, which maps each node to its last known sequence number. If there are
    /// many records, only some of them may be returned.
    fn parcels_after(&self, known: &BTreeMap<NodeId, u64>, packed: bool) -> io::Result<Vec<TrailParcel>>;

    /// Verifies the hash chains of all local audit records and checks them against the anchors in `state`.
    fn verify(&self, state: State) -> io::Result<Vec<TrailChain>>;
}

impl Replica {
    /// Registers this node's audit trail, so that other members can replicate it.
    pub fn register_trail(&self, source: Arc<dyn TrailSource>) {
        // A node has only one trail, so this is set once.
        let _first = self.inner.handles.peers.trail.set(Arc::downgrade(&source));
        let _first = self.inner.handles.trail.source.set(source);
    }

    /// Fetches a member's audit records that follow `known`. The result is empty if there are none.
    pub async fn peer_trail(
        &self,
        id: NodeId,
        known: &BTreeMap<NodeId, u64>,
        packed: bool,
    ) -> Result<Vec<TrailParcel>, PeerError> {
        let known = known.iter().map(|(node, sequence)| pb::TrailEnd { node: node.0, sequence: *sequence }).collect();
        let request = pb::ReadTrailRequest { known, packed };
        let response = self
            .inner
            .handles
            .calls
            .call_peer(id, TRAIL_TIMEOUT, async move |mut peer| peer.read_trail(request).await)
            .await?;
        let parcel = |parcel: pb::TrailParcel| TrailParcel {
            node: NodeId(parcel.node),
            first: parcel.first,
            sealed: parcel.sealed,
        };
        Ok(response.parcels.into_iter().map(parcel).collect())
    }
}

impl Replica {
    /// Verifies the audit hash chains stored on a member.
    pub async fn verify_trail(&self, id: NodeId) -> Result<Vec<TrailChain>, String> {
        if id == self.id() {
            return self.inner.handles.trail.verify_trail().await.map_err(|error| error.to_string());
        }
        let verify = async move |mut peer: PeerClient| peer.verify_trail(pb::VerifyTrailRequest {}).await;
        let response =
            self.inner.handles.calls.call_peer(id, VERIFY_TIMEOUT, verify).await.map_err(|error| error.to_string())?;
        Ok(response.chains.into_iter().map(chain_from).collect())
    }

    /// Signs `line` with the newest barrier key term. Appends the term number, the Ed25519 public key derived from the
    /// term, and the signature of `line`.
    pub fn sign_line(&self, line: &str) -> String {
        let barrier = &self.inner.handles.barrier;
        let term = barrier.active_term();
        let key = barrier.public_key(term).map(|key| key.to_string()).unwrap_or_default();
        let signature = barrier.sign(term, line.as_bytes()).unwrap_or_default();
        let signature: String = signature.iter().map(|byte| format!("{byte:02x}")).collect();
        format!("{line} {term} {key} {signature}")
    }
}

/// Transfers leadership away whenever this node's audit trail is not accepting records, until the replica is dropped. A
/// full or failed audit disk usually affects the Raft log too.
pub(crate) async fn transfer_on_trail_failure(ticker: Ticker<Transfers>) {
    let (mut was_without, mut pause) = (false, POLL_INTERVAL);
    while let Some(transfers) = ticker.after(std::mem::replace(&mut pause, POLL_INTERVAL)).await {
        let is_without = transfers.view.leader() == Some(transfers.id)
            && !transfers.trail.is_trail_ready()
            && transfers.view.voters().len() > 1;
        // Require two consecutive failures, since a disk can be slow for a moment.
        if !std::mem::replace(&mut was_without, is_without) || !is_without {
            continue;
        }
        match transfers.hand_over(None).await {
            Ok(leader) => {
                tracing::warn!(%leader, "transferred leadership because this node's audit trail is not accepting records");
            }
            Err(error) => {
                tracing::warn!(%error, "this node's audit trail is not accepting records, but leadership cannot be transferred");
                pause = FAILED_PAUSE;
            }
        }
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

/// The node's audit trail, which opens after the replica has started.
pub(crate) struct AuditTrail {
    source: OnceLock<Arc<dyn TrailSource>>,
    publisher: Publisher,
}

impl AuditTrail {
    pub(crate) const fn new(publisher: Publisher) -> Self {
        Self { source: OnceLock::new(), publisher }
    }

    pub(crate) fn get(&self) -> Option<&Arc<dyn TrailSource>> {
        self.source.get()
    }

    /// Returns whether this node can write audit records.
    pub(crate) fn is_trail_ready(&self) -> bool {
        self.get().is_none_or(|trail| trail.is_ready())
    }

    /// Passes a member's note to the audit trail. Returns whether the trail now holds the note.
    pub(crate) fn witness(&self, node: NodeId, note: &[u8]) -> bool {
        !note.is_empty() && self.get().is_some_and(|trail| trail.witness(node, note))
    }

    pub(crate) async fn verify_trail(&self) -> io::Result<Vec<TrailChain>> {
        let source = self.get().cloned().ok_or_else(|| io::Error::other(NOT_OPEN))?;
        let state = self.publisher.current().state.clone();
        tasks::blocking(move || source.verify(state)).await.map_err(io::Error::other)?
    }

    /// Serves a member's request to replicate the trail.
    pub(crate) async fn trail_after(&self, request: pb::ReadTrailRequest) -> Result<pb::ReadTrailResponse, Status> {
        let Some(source) = self.get().cloned() else {
            return Err(Status::failed_precondition(NOT_OPEN));
        };
        let known = request.known.iter().map(|end| (NodeId(end.node), end.sequence)).collect();
        let read = tasks::blocking(move || source.parcels_after(&known, request.packed)).await;
        let read = read.map_err(io::Error::other).flatten().map_err(|error| Status::aborted(error.to_string()))?;
        let parcel = |TrailParcel { node, first, sealed }| pb::TrailParcel { node: node.0, first, sealed };
        Ok(pb::ReadTrailResponse { parcels: read.into_iter().map(parcel).collect() })
    }
}
