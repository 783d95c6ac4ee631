//! The replica: the interface between consensus and the rest of the node.

mod background;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use state::{Command, Proposal};
use storage::LogCodec;
use storage::log::LogOptions;
use tasks::Supervisor;
use tokio::time::Instant;
use types::{ClusterId, NodeId, Timestamp};

use crate::clock::ProbationFile;
use crate::config::{ReplicaConfig, raft_config};
use crate::data_dir::LocalStore;
use crate::data_dir::level::DataLevel;
use crate::data_dir::log_end::EndRecorder;
use crate::data_dir::node_file::{DataDirError, LOG};
use crate::data_dir::refill::{Refill, Refiller};
use crate::data_dir::repair::Stores;
use crate::data_dir::rollback_detection::{BootRecords, BootTracker};
use crate::handles::Handles;
use crate::maintenance::Cleanup;
use crate::maintenance::backup::Backups;
use crate::maintenance::upgrade::Upgrades;
use crate::membership::change::{MembershipChanges, MembershipError};
use crate::membership::eviction::EvictionCheck;
use crate::membership::leader_transfer::{TransferError, Transfers};
use crate::peer::audit_replication::AuditTrail;
use crate::peer::calls::PeerCalls;
use crate::peer::client::{Network, Peers};
use crate::peer::follower::Follower;
use crate::peer::latency::LatencyMonitor;
use crate::peer::server::PeerService;
use crate::peer::trust::{self, TrustUpdater};
use crate::raft::checkpoint::{CheckpointError, Retention};
use crate::raft::elections::Elections;
use crate::raft::leader_state::LeaderState;
use crate::raft::log_store::{Log, VoteReader, from_store};
use crate::raft::state_machine::{AccessChanges, Published, StateMachine};
use crate::raft::type_config::{Member, Raft};
use crate::raft::view::RaftView;
use crate::read::Reads;
use crate::read::read_index::{NoQuorum, ReadIndexRounds};
use crate::restore::activity;
use crate::restore::epoch_check::EpochCheck;
use crate::restore::fencing::Fencing;
use crate::status::Reporter;
use crate::write::Writes;
use crate::write::propose::{ProposeError, Receipt};
use crate::write::queue::ProposalQueue;

/// Why a replica failed to start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory belongs to another node or has lost data.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The log is unreadable, or belongs to another node.
    #[error("cannot open the log")]
    Log(#[from] storage::log::LogError),
    /// The checkpoints are unreadable, or belong to another node.
    #[error("cannot open the state store")]
    State(#[from] storage::StateStoreError),
    /// Synced data may be lost, and the node does not know its vote or any other voter that could refill it.
    #[error("{0}")]
    DataLost(String),
    #[error("cannot use the data directory")]
    Io(#[from] io::Error),
    /// The heartbeat interval and election timeouts are inconsistent.
    #[error("invalid raft timing: {0}")]
    Timing(String),
    /// Raft found the log and state inconsistent, or could not read an entry.
    #[error("raft failed to start: {0}")]
    Raft(String),
}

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
}

impl std::fmt::Debug for Replica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Replica({})", self.inner.handles.id)
    }
}

impl Replica {
    /// Opens the log and state, applies the entries known to be committed, and starts Raft.
    pub async fn start(config: ReplicaConfig, tuning: Tuning) -> Result<Self, StartError> {
        let opened = tasks::blocking({
            let (data_dir, cluster, node, barrier, levels) =
                (config.data_dir.clone(), config.cluster, config.node, config.barrier.clone(), config.levels);
            move || Stores::open(&data_dir, cluster, node, barrier, levels, tuning.log)
        });
        let stores = opened.await.map_err(io::Error::other)??;
        Box::pin(Self::start_on(stores, config, tuning.retention)).await
    }

    /// Starts Raft and the background tasks on open stores. Tests call this directly to inject a faulty log.
    pub(crate) async fn start_on(
        Stores { dir, log, segments, state, loaded, membership }: Stores,
        config: ReplicaConfig,
        retention: Retention,
    ) -> Result<Self, StartError> {
        let loss = dir.loss();
        let raft_config =
            raft_config(config.cluster, config.timing).map_err(|error| StartError::Timing(error.to_string()))?;
        let raft_config = Arc::new(openraft::Config { enable_elect: loss.is_none(), ..raft_config });
        let codec = LogCodec::new(config.barrier.clone());
        let data = dir.id();
        let dir = Arc::new(Mutex::new(dir));
        let level = Arc::new(DataLevel::new(config.levels, dir.clone()));
        // openraft turns errors into strings, so recover the typed level error here.
        let by_level = || level.unsupported().map(|unknown| StartError::DataDir(unknown.into()));
        let machine = StateMachine::new(codec.clone(), state, loaded, config.custody.clone(), level.clone());
        let (machine, publisher, checkpoints) = machine.map_err(|error| by_level().unwrap_or(error.into()))?;
        let machine = machine.replaying_through(log.committed().map(from_store));
        let boots = BootRecords::new(config.node, dir.clone(), publisher.clone());
        let boots = boots.ok_or_else(|| io::Error::other("this start was not recorded in the boot counter"))?;
        let silence = config.timing.election_max;
        let (barrier, current) = (config.barrier.clone(), publisher.clone());
        let peers = Arc::new(Peers::new(config.node, config.dialer, config.dial, barrier, current, silence, boots));
        let raft =
            Raft::new(config.node, raft_config, Network(peers.clone()), Log::new(log.clone(), codec.clone()), machine);
        let failed = |error: String| by_level().unwrap_or(StartError::Raft(error));
        let raft = Box::pin(raft).await.map_err(|error| failed(error.to_string()))?;
        // Wait for Raft to publish its log state and membership, which it does before handling its first message.
        raft.with_raft_state(|_| ()).await.map_err(|error| failed(error.to_string()))?;
        trust::initialize_trust(&publisher.current().state, &peers.tls);

        let probation_file = ProbationFile::new(&config.data_dir);
        let lived_until = publisher.current().state.time();
        let last_command = tasks::blocking({
            let (log, codec) = (log.clone(), codec.clone());
            move || activity::last_command_time(&*log, &codec)
        });
        publisher
            .activity
            .record_start(last_command.await.map_err(io::Error::other)?.unwrap_or_default().max(lived_until));
        if let Some(guard) = config.clock.guard() {
            guard.resume_from(lived_until, probation_file.read());
        }
        let (rounds, waiting) = ReadIndexRounds::channel();
        let (proposals, queued) = ProposalQueue::channel();
        let (incoming, view) = (config.data_dir.join("incoming"), RaftView::new(&raft));
        peers.view.get_or_init(|| view.clone());
        let end_recorder = EndRecorder::new(config.data_dir.join(LOG), membership.as_ref());
        let calls = PeerCalls::new(peers.clone(), view.clone());
        let handles = Handles {
            id: config.node,
            cluster: config.cluster,
            data,
            version: config.version,
            silence,
            timeouts: config.timeouts,
            view,
            leader_state: LeaderState::new(raft.clone()),
            elections: Elections::new(config.node, &raft, calls.clone(), config.timing, loss.is_none()),
            raft,
            publisher: publisher.clone(),
            vote: VoteReader::new(log.clone()),
            log,
            dir,
            level,
            refill: Arc::new(Refill::new(loss)),
            calls,
            dialer: peers.tls.clone(),
            dial: peers.dial.clone(),
            eviction: peers.eviction.clone(),
            lease: peers.lease.clone(),
            boots: peers.boots.clone(),
            commit_delay: peers.commit_delay.clone(),
            peers,
            trail: Arc::new(AuditTrail::new(publisher)),
            barrier: config.barrier,
            clock: config.clock,
            custody: config.custody,
            supervisor: config.supervisor,
        };
        let epoch_check = EpochCheck::new(&handles);
        let reads = Reads::new(&handles, &epoch_check, rounds, config.timing);
        let writes = Writes::new(&handles, &reads, codec, proposals);
        let follower = Follower::new(&handles);
        let store = LocalStore::new(&handles, segments, end_recorder, checkpoints, retention, incoming);
        let reporter = Reporter::new(&handles, &reads);
        let transfers = Transfers::new(&handles);
        let changes = MembershipChanges::new(&handles, &writes, &transfers);
        let evictions = EvictionCheck::new(&handles);
        let boot_tracker = BootTracker::new(&handles, &writes);
        let refiller = Refiller::new(&handles, &reads, &store);
        let fencing = Fencing::new(&handles, &epoch_check, &reads, &reporter);
        let latency = LatencyMonitor::new(&handles, &writes, &transfers, config.timing);
        let trust = TrustUpdater::new(&handles, &reads, &writes);
        let backups = Backups::new(&handles);
        let upgrades = Upgrades::new(&handles, &reads, &writes, &store, &reporter);
        let cleanup = Cleanup::new(&handles, &writes);
        let inner = Arc::new(ReplicaCore {
            handles,
            epoch_check,
            reads,
            writes,
            follower,
            store,
            reporter,
            transfers,
            changes,
            evictions,
            boot_tracker,
            refiller,
            fencing,
            latency,
            trust,
            backups,
            upgrades,
            cleanup,
        });
        inner.epoch_check.check_epoch_if_sole_voter().await;
        background::spawn_queues(&inner, queued, waiting);
        background::spawn_loops(&inner, probation_file, loss, membership);
        Ok(Self { inner })
    }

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

    /// Waits until this node's state is at least as recent as before it was stopped: a leader is known, and all
    /// committed entries in the local log are applied. Returns `false` on timeout.
    ///
    /// This is for readiness checks. Linearizable reads do not depend on it.
    pub async fn recovered(&self, timeout: Duration) -> bool {
        self.inner.handles.raft.wait_for_recovery(Some(timeout)).await.is_ok()
    }

    /// Returns whether this node has caught up since it started, that is, whether at some point its state contained
    /// every write acknowledged up to that point.
    pub fn has_caught_up(&self) -> bool {
        self.inner.reads.has_caught_up()
    }

    /// Returns whether a leader has connected to this node since it started. Until then, the node may be able to read,
    /// but cannot help to commit writes.
    pub fn was_reached_by_leader(&self) -> bool {
        if self.inner.handles.view.leader() == Some(self.id()) {
            self.inner.follower.mark_reached();
        }
        self.inner.follower.reached.load(Ordering::Relaxed)
    }

    /// Returns `false` once this node has been unable to reach a leader with a quorum for several election timeouts.
    pub fn has_quorum(&self) -> bool {
        self.inner.reads.has_quorum()
    }

    /// Returns whether this node has lost synced data and has not been refilled yet.
    pub fn is_refilling(&self) -> bool {
        self.inner.handles.refill.is_pending()
    }

    /// Returns whether this node has applied entries that a leader has lost. It may hold their only copy.
    pub fn has_writes_leader_lost(&self) -> bool {
        self.inner.follower.outlived.load(Ordering::Relaxed)
    }

    /// Returns why the last attempt to write a checkpoint failed, if it did.
    pub fn checkpoint_failure(&self) -> Option<String> {
        self.inner.store.checkpoints.failure()
    }

    /// Proposes a command and waits for its outcome.
    ///
    /// # Errors
    /// [`ProposeError::Unavailable`] means that nothing was appended. After [`ProposeError::Unknown`], the command may
    /// still be applied.
    pub async fn propose(&self, proposal: Proposal, deadline: impl Into<Instant>) -> Result<Receipt, ProposeError> {
        self.inner.writes.propose(proposal, deadline.into()).await
    }

    /// Like [`Self::propose`], but for a system command that is based on the current local state.
    pub async fn propose_as_system(&self, command: Command, timeout: Duration) -> Result<Receipt, ProposeError> {
        let decided_at = self.inner.handles.publisher.current().applied_index;
        self.inner.writes.propose_as_system(command, decided_at, timeout).await
    }

    /// Returns the time that this node and a quorum agree on, if this node is the leader. Use it for actions that must
    /// not be triggered by an incorrect clock.
    pub async fn agreed_time(&self) -> Option<Timestamp> {
        self.inner.cleanup.agreed_time().await
    }

    /// Returns the local state, which may be stale.
    pub fn local_state(&self) -> Arc<Published> {
        self.inner.handles.publisher.current()
    }

    /// Subscribes to changes of identities, policies and keys on this node, starting with their current state.
    pub fn access_changes(&self) -> AccessChanges {
        self.inner.handles.publisher.access_changes()
    }

    /// Returns a state that contains every write acknowledged by any node before this call.
    ///
    /// # Errors
    /// Returns [`NoQuorum`] if no read index could be obtained before the deadline.
    pub async fn read_barrier(&self, deadline: impl Into<Instant>) -> Result<Arc<Published>, NoQuorum> {
        self.inner.reads.read_barrier(deadline.into()).await
    }

    /// Makes this node the sole member of a new cluster. Does nothing if it already has a membership.
    pub async fn initialize(&self, member: Member) -> Result<(), MembershipError> {
        self.inner.changes.initialize(member).await
    }

    /// Adds a node and promotes it to voter once it has caught up. Returns the new set of voters. Idempotent.
    ///
    /// # Errors
    /// Fails if there is no leader, the ID belongs to another address, or the node does not catch up.
    pub async fn add_node(&self, id: NodeId, member: Member) -> Result<BTreeSet<NodeId>, MembershipError> {
        Box::pin(self.inner.changes.add_node(id, member)).await
    }

    /// Permanently removes a node and returns the new set of voters. Idempotent. Removing an ID that was never added
    /// also bans it.
    ///
    /// # Errors
    /// Fails if there is no leader, or if too few of the remaining voters respond to form a quorum.
    pub async fn remove_node(&self, id: NodeId) -> Result<BTreeSet<NodeId>, MembershipError> {
        Box::pin(self.inner.changes.remove_node(id)).await
    }

    /// Transfers leadership to `to`, or to the most up-to-date voter if `to` is `None`, and returns the new leader. Can
    /// be called on any node.
    ///
    /// # Errors
    /// Fails if there is no leader or no such voter takes over. After [`TransferError::Unknown`], the transfer may
    /// still complete.
    pub async fn transfer_leader(&self, to: Option<NodeId>) -> Result<NodeId, TransferError> {
        Box::pin(self.inner.transfers.transfer_leader(to)).await
    }

    /// Prepares for shutdown: transfers leadership if this node is the leader, and makes this node ineligible as a
    /// transfer target. Takes a few seconds at most, and returns early if no other node can lead.
    pub async fn resign(&self) {
        self.inner.transfers.resign().await;
    }

    pub fn members(&self) -> BTreeMap<NodeId, Member> {
        self.inner.handles.view.members()
    }

    /// Writes a checkpoint on this node and purges the log behind it. Returns the checkpoint's log index.
    pub async fn checkpoint(&self) -> Result<u64, CheckpointError> {
        self.inner.store.checkpoint_now().await
    }

    /// Returns the applied index and digest of the local state.
    pub async fn digest(&self) -> (u64, [u8; 32]) {
        self.inner.reporter.digest().await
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
