//! Opens the node's audit trail and exposes it to peers.

pub(crate) mod anchoring;
mod copy_backoff;
mod rejoin;
pub(crate) mod replication;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use audit::{Anchor, Head, NodeTrail, Parcel, RetentionLimits, Trail, TrailOptions};
use bytes::Bytes;
use consensus::{Clock, Replica, TrailNote, TrailParcel, TrailSource};
use futures_util::future::BoxFuture;
use key_service::Barrier;
use state::{Level, State, TrailAnchor, TrailAnchors};
use storage::space::Reserve;
use tasks::Supervisor;
use types::{NodeId, TrailCopy, VerifyProgress, VerifyStep};

use crate::clock::NodeClock;
use crate::config::{Config, Durable};
use crate::health::disk;

/// The audit trail's subdirectory in the data directory.
pub const AUDIT_DIR: &str = "audit";
/// Number of consecutive anchoring or copy failures after which a warning is logged. A few failures are normal during
/// an election.
const WARN_AFTER_FAILURES: u64 = 60;
/// Time to wait for a few heartbeats during shutdown.
const RELEASE_TIME: Duration = Duration::from_millis(500);

/// Opens the audit trail. If the disk is full, the node still starts and reports why it rejects requests.
///
/// `retention` defaults to that of the file. It is provisional, so it is not enforced yet.
pub(crate) async fn open(
    config: &Config,
    barrier: Arc<Barrier>,
    retention: Option<RetentionLimits>,
    supervisor: Supervisor,
    reserve: Reserve,
) -> anyhow::Result<Arc<NodeTrail>> {
    let RetentionLimits { days, archive_bytes } = retention.unwrap_or(config.audit.retention());
    let options = TrailOptions {
        days,
        archive_bytes,
        region: config.cluster.regions.first().map(ToString::to_string).unwrap_or_default(),
        now: || NodeClock.now(),
        retention_now: Some(|| NodeClock.cutoff().for_deletion()),
        supervisor,
        reserve,
        ..config.audit.options(&config.storage)
    };
    let dir = config.node.data_dir.join(AUDIT_DIR);
    let node = config.node.id;
    let opened = tasks::blocking(move || NodeTrail::open_without_deleting(dir, node, barrier, options)).await??;
    Ok(Arc::new(opened))
}

/// Settles witness notes during shutdown, while peers are still reachable. Heartbeats release both the node's own notes
/// and the notes it holds for peers. Any remaining notes are persisted.
pub(crate) async fn settle_notes(trail: Arc<NodeTrail>, durable: Durable) {
    if trail.stop_witnessing() || durable == Durable::TwoMachines {
        // The node's final flush reports any failure.
        let _flushed = trail.flush().durable().await;
        tokio::time::sleep(RELEASE_TIME).await;
    }
    // A panic in the task has already been reported.
    let _written = tasks::blocking(move || trail.persist_notes()).await;
}

/// Exposes the audit trail to peers.
pub(crate) struct PeerTrailSource {
    pub(crate) trail: Arc<NodeTrail>,
    pub(crate) durable: Durable,
}

/// Returns the audit trail anchors in the replicated state.
pub fn anchors(state: &State) -> Vec<Anchor> {
    state.trail_anchors().flat_map(|chain| anchors_of(chain)).collect()
}

fn anchors_of(chain: &TrailAnchors) -> impl Iterator<Item = Anchor> {
    let node = chain.node;
    chain.anchors.iter().map(move |&TrailAnchor { sequence, hash, at }| Anchor {
        node,
        head: Head { sequence, hash },
        time: at,
    })
}

/// Lets the trail compare its copies with the anchors.
pub(crate) fn follow_anchors(replica: &Replica, trail: &NodeTrail) {
    let changes = replica.access_changes();
    trail.follow_anchors(move || anchors(&changes.current().state));
}

/// Lets the trail use the file formats that the cluster version allows.
pub(crate) fn follow_cluster_version(replica: &Replica, trail: &NodeTrail) {
    let changes = replica.access_changes();
    trail.follow_cluster_version(move || changes.current().state.level() >= Level(8));
}

impl TrailSource for PeerTrailSource {
    fn is_ready(&self) -> bool {
        // A leader with a merely slow disk stays in office, because its followers commit without it.
        !self.trail.has_failed() && !disk::is_hung()
    }

    fn flush_soon(&self) {
        if self.durable == Durable::Disk {
            self.trail.flush_soon();
        }
    }

    fn flush_for_writes(&self) {
        self.trail.flush_soon();
    }

    fn note(&self) -> Option<TrailNote> {
        let (sealed, receipt) = (self.durable == Durable::TwoMachines).then(|| self.trail.note())??;
        Some(TrailNote { sealed, confirm: Box::new(|| receipt.confirm()) })
    }

    fn empty_note(&self) -> Bytes {
        if self.durable == Durable::TwoMachines { self.trail.empty_note() } else { Bytes::new() }
    }

    fn witness(&self, node: NodeId, note: &[u8]) -> bool {
        self.trail.witness(node, note)
    }

    fn parcels_after(&self, known: &BTreeMap<NodeId, u64>) -> io::Result<Vec<TrailParcel>> {
        let parcels = self.trail.parcels_after(known).map_err(io::Error::other)?;
        let parcel = |Parcel { node, first, sealed }| TrailParcel { node, first, sealed };
        Ok(parcels.into_iter().map(parcel).collect())
    }

    fn copy_status(&self) -> TrailCopy {
        self.trail.copy_status()
    }

    fn next_copy_round(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.trail.next_copy_round())
    }

    fn verify(&self, step: VerifyStep, state: &State) -> BoxFuture<'_, io::Result<VerifyProgress>> {
        let anchors = anchors(state);
        Box::pin(async move { self.trail.verify_step(step, anchors).await.map_err(io::Error::other) })
    }
}
