//! The interface to the audit trail, and the encrypted records and notes that peer messages carry.

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use state::State;
use types::{NodeId, TrailCopy, VerifyProgress, VerifyStep};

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
    /// Returns whether the trail is accepting records, however slowly. Otherwise this node should not lead.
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

    /// Returns the records that follow `known`, which maps each node to its last known sequence number. If there are
    /// many records, only some of them may be returned.
    fn parcels_after(&self, known: &BTreeMap<NodeId, u64>) -> io::Result<Vec<TrailParcel>>;

    /// Returns the status of this node's copy.
    fn copy_status(&self) -> TrailCopy;

    /// Waits until every peer, including one that has just been removed, has been polled for its records.
    fn next_copy_round(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Performs one step of verifying the hash chains of all local audit records against the anchors in `state`.
    fn verify(&self, step: VerifyStep, state: &State) -> BoxFuture<'_, io::Result<VerifyProgress>>;
}
