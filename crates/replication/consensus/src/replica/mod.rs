//! The top layer: the replica, which is the interface between consensus and the rest of the node, and the peer server.
//!
//! The methods of [`Replica`] are grouped by subject, one file each.
//!
//! `ReplicaCore` lists the parts of the protocols in dependency order, and has no methods of its own. `background`
//! starts their loops, and says which of them stop the node if they panic.

pub(crate) mod audit;
mod background;
mod backup;
mod compaction;
mod eviction;
pub(crate) mod health;
mod keys;
mod maintenance;
mod membership;
pub(crate) mod peer_server;
mod read_write;
pub(crate) mod service_calls;
mod settings;
mod start;
mod status;
mod upgrade;

use std::sync::{Arc, OnceLock};

use openraft::async_runtime::watch::WatchReceiver;
use storage::log::LogOptions;
use tasks::Supervisor;
use types::{ClusterId, NodeId};

use crate::protocol::epoch_check::EpochCheck;
use crate::protocol::follower::Follower;
use crate::protocol::handles::Handles;
use crate::protocol::latency::LatencyMonitor;
use crate::protocol::local_store::LocalStore;
use crate::protocol::local_store::checkpoint::Retention;
use crate::protocol::maintenance::Cleanup;
use crate::protocol::maintenance::backup::Backups;
use crate::protocol::maintenance::upgrade::Upgrades;
use crate::protocol::membership::change::MembershipChanges;
use crate::protocol::membership::eviction::EvictionCheck;
use crate::protocol::membership::leader_transfer::Transfers;
use crate::protocol::read::Reads;
use crate::protocol::refill::Refiller;
use crate::protocol::restore::fencing::Fencing;
use crate::protocol::rollback_detection::BootTracker;
use crate::protocol::status::Reporter;
use crate::protocol::trust::TrustUpdater;
use crate::protocol::write::Writes;
use crate::replica::peer_server::PeerService;
use crate::replica::service_calls::ServiceCalls;

/// Log size and retention settings.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tuning {
    pub log: LogOptions,
    pub retention: Retention,
}

/// A shared handle to this node's replica.
#[derive(Clone)]
pub struct Replica {
    pub(crate) inner: Arc<ReplicaCore>,
}

/// The parts of a replica. Each owns its state and depends only on parts above it. Only [`Replica`] and [`PeerService`]
/// see all of them. Background tasks hold weak references, so they end when this is dropped.
pub(crate) struct ReplicaCore {
    pub(crate) handles: Handles,
    pub(crate) epoch_check: Arc<EpochCheck>,
    pub(crate) reads: Arc<Reads>,
    pub(crate) writes: Arc<Writes>,
    pub(crate) follower: Arc<Follower>,
    pub(crate) store: Arc<LocalStore>,
    pub(crate) reporter: Arc<Reporter>,
    pub(crate) transfers: Arc<Transfers>,
    pub(crate) changes: Arc<MembershipChanges>,
    evictions: Arc<EvictionCheck>,
    boot_tracker: Arc<BootTracker>,
    refiller: Arc<Refiller>,
    pub(crate) fencing: Arc<Fencing>,
    pub(crate) latency: Arc<LatencyMonitor>,
    trust: Arc<TrustUpdater>,
    pub(crate) backups: Arc<Backups>,
    pub(crate) upgrades: Arc<Upgrades>,
    pub(crate) cleanup: Arc<Cleanup>,
    /// Unset until the node's service has started.
    service_calls: OnceLock<Box<dyn ServiceCalls>>,
}

impl std::fmt::Debug for Replica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Replica({})", self.inner.handles.id)
    }
}

impl Replica {
    pub fn peer_service(&self) -> PeerService {
        PeerService::new(self.inner.clone())
    }

    pub fn id(&self) -> NodeId {
        self.inner.handles.id
    }

    pub fn cluster(&self) -> ClusterId {
        self.inner.handles.cluster
    }

    pub fn version(&self) -> &'static str {
        self.inner.handles.version
    }

    pub fn supervisor(&self) -> &Supervisor {
        &self.inner.handles.supervisor
    }

    /// Resolves with the reason when Raft or its storage fails fatally, a critical task panics, the cluster reaches a
    /// level that this binary does not support, or the replica is stopped. The process must then exit.
    pub async fn failed(&self) -> String {
        tokio::select! {
            biased;
            unknown = self.inner.handles.level.wait_unsupported() => return unknown.to_string(),
            panicked = self.supervisor().failed() => return panicked.to_string(),
            () = self.inner.handles.view.stopped() => {}
        }
        match &self.inner.handles.raft.metrics().borrow_watched().running_state {
            Err(fatal) => fatal.to_string(),
            Ok(()) => "raft has stopped".to_owned(),
        }
    }

    /// Stops Raft and waits for any checkpoint in progress. Acknowledged writes are already durable.
    pub async fn stop(&self) {
        if let Err(error) = self.inner.handles.raft.shutdown().await {
            tracing::warn!(%error, "raft did not stop cleanly");
        }
        self.inner.store.record_final_log_end().await;
        self.inner.store.checkpoints.close().await;
    }
}
