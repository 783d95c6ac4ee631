//! The replica: the interface between consensus and the rest of the node.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use state::{Command, Proposal};
use storage::log::{LogOptions, LogStore, SegmentLog};
use storage::{Barrier, LogCodec};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use types::{ClusterId, NodeId, Timestamp, limits};

use crate::clock::{Clock, ProbationFile};
use crate::config::{Custody, ReplicaConfig, Timeouts, raft_config};
use crate::data_dir::level::DataLevel;
use crate::data_dir::log_end::{self, EndRecorder};
use crate::data_dir::node_file::{DataDir, DataDirError, DataId, LOG};
use crate::data_dir::refill::{self, Refill};
use crate::data_dir::repair::Stores;
use crate::data_dir::rollback_detection::{self, BootRecords};
use crate::health::ReportSource;
use crate::maintenance::backup::RetainedBase;
use crate::maintenance::{gc, purge, scrub, state_digests, upgrade};
use crate::membership::change::MembershipError;
use crate::membership::leader_transfer::TransferError;
use crate::membership::{eviction, join};
use crate::peer::audit_replication::TrailSource;
use crate::peer::client::{Network, PeerClient, Peers, Traffic};
use crate::peer::latency::{self, RoundTrips};
use crate::peer::server::PeerService;
use crate::peer::stream::PeerStreams;
use crate::peer::{audit_replication, trust};
use crate::raft::checkpoint::{self, CheckpointError, Checkpoints, Retention};
use crate::raft::log_store::{Log, from_store};
use crate::raft::state_machine::{AccessChanges, Published, Publisher, StateMachine};
use crate::raft::type_config::{Member, Raft, ServerMetrics};
use crate::read::leadership::Confirmations;
use crate::read::quorum::{self, Quorum};
use crate::read::read_index::{self, NoQuorum, ReadIndexRounds};
use crate::restore::{epoch_check, fencing};
use crate::status;
use crate::write::forward::{self, Forward};
use crate::write::propose::{InFlight, ProposeError, Receipt};
use crate::write::storage_quota::{self, StorageMeter};
use crate::write::voter_poll;

/// Timeout for one attempt to catch up with the cluster, after which the node checks whether it is stopping.
const CATCH_UP_ATTEMPT: Duration = Duration::from_secs(1);
/// Delay between attempts, which fail immediately on a node that has not been added yet.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(100);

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

pub(crate) struct ReplicaCore {
    pub(crate) id: NodeId,
    pub(crate) cluster: ClusterId,
    pub(crate) data: DataId,
    pub(crate) raft: Raft,
    pub(crate) server: ServerMetrics,
    pub(crate) log: Arc<dyn LogStore>,
    pub(crate) segments: Option<Arc<SegmentLog>>,
    pub(crate) end_recorder: Arc<EndRecorder>,
    pub(crate) dir: Arc<Mutex<DataDir>>,
    pub(crate) refill: Refill,
    pub(crate) checkpoints: Checkpoints,
    pub(crate) retention: Retention,
    /// Held during a compaction.
    pub(crate) compacting: tokio::sync::Mutex<()>,
    pub(crate) codec: LogCodec,
    pub(crate) peers: Arc<Peers>,
    pub(crate) streams: PeerStreams,
    pub(crate) publisher: Publisher,
    pub(crate) rounds: ReadIndexRounds,
    pub(crate) confirmations: Confirmations,
    pub(crate) quorum: Quorum,
    pub(crate) round_trips: RoundTrips,
    pub(crate) forward: Forward,
    pub(crate) in_flight: InFlight,
    pub(crate) storage: StorageMeter,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) custody: Arc<dyn Custody>,
    pub(crate) version: &'static str,
    pub(crate) level: Arc<DataLevel>,
    /// A peer counts as unavailable after this long without a response.
    pub(crate) silence: Duration,
    pub(crate) timeouts: Timeouts,
    /// Whether this node has caught up with the cluster since it started.
    pub(crate) caught_up: AtomicBool,
    /// Set during shutdown, so that no leader transfers leadership to this node.
    pub(crate) stopping: AtomicBool,
    /// Set after seeing a leader that is missing entries this node has applied.
    pub(crate) outlived: AtomicBool,
    /// Held while this node transfers its leadership.
    pub(crate) handing_over: tokio::sync::Mutex<()>,
    /// Held while a membership change is computed and applied.
    pub(crate) changing: tokio::sync::Mutex<()>,
    pub(crate) barrier: Arc<Barrier>,
    /// Directory for incoming snapshots, which are received one at a time.
    pub(crate) incoming: PathBuf,
    pub(crate) receiving: tokio::sync::Mutex<()>,
    /// Limits concurrent backups.
    pub(crate) backups: Arc<Semaphore>,
    pub(crate) remembered: RetainedBase,
    /// The audit trail, once it is open.
    pub(crate) trail: OnceLock<Arc<dyn TrailSource>>,
    pub(crate) health_report: ReportSource,
    /// The purge callback, set once the service has started.
    pub(crate) purge_witness: OnceLock<purge::PurgeObserver>,
    /// Client address of a member from the previous epoch that was still serving requests at the last check.
    pub(crate) rival: Mutex<Option<String>>,
    /// The settings in effect on this node, as reported to peers.
    pub(crate) settings_report: Mutex<crate::SettingsReport>,
    /// Timestamp of the last command in the data directory when this node started.
    pub(crate) lived_until: Timestamp,
}

impl std::fmt::Debug for Replica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Replica({})", self.inner.id)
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
        if let Some(guard) = config.clock.guard() {
            guard.resume_from(lived_until, probation_file.read());
        }
        let (rounds, waiting) = ReadIndexRounds::channel();
        let (forward, queue) = Forward::channel();
        let inner = Arc::new(ReplicaCore {
            id: config.node,
            cluster: config.cluster,
            data,
            server: raft.server_metrics(),
            raft,
            log,
            segments,
            end_recorder: EndRecorder::new(config.data_dir.join(LOG), membership.as_ref()),
            dir,
            refill: Refill::new(loss),
            checkpoints,
            retention,
            compacting: tokio::sync::Mutex::default(),
            codec,
            peers,
            streams: PeerStreams::new(),
            publisher,
            rounds,
            confirmations: Confirmations::new(config.timing.heartbeat),
            quorum: Quorum::new(config.timing.election_max * config.timeouts.elections),
            round_trips: RoundTrips::new(config.timing.heartbeat),
            forward,
            in_flight: InFlight::default(),
            storage: StorageMeter::new(config.node),
            clock: config.clock,
            custody: config.custody,
            version: config.version,
            level,
            silence: config.timing.election_max,
            timeouts: config.timeouts,
            caught_up: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
            outlived: AtomicBool::new(false),
            handing_over: tokio::sync::Mutex::default(),
            changing: tokio::sync::Mutex::default(),
            barrier: config.barrier,
            incoming: config.data_dir.join("incoming"),
            receiving: tokio::sync::Mutex::default(),
            backups: Arc::new(Semaphore::new(limits::CONCURRENT_BACKUPS)),
            remembered: RetainedBase::default(),
            trail: OnceLock::new(),
            health_report: ReportSource::default(),
            settings_report: Mutex::default(),
            purge_witness: OnceLock::new(),
            rival: Mutex::default(),
            lived_until,
        });
        inner.check_epoch_if_sole_voter().await;
        tasks::spawn(forward::run(Arc::downgrade(&inner), queue));
        tasks::spawn(read_index::run_rounds(Arc::downgrade(&inner), waiting));
        tasks::spawn(detect_catch_up(Arc::downgrade(&inner)));
        tasks::spawn(quorum::watch(Arc::downgrade(&inner)));
        tasks::spawn(status::log_changes(inner.server.clone()));
        tasks::spawn(checkpoint::run(Arc::downgrade(&inner)));
        tasks::spawn(log_end::run(Arc::downgrade(&inner)));
        tasks::spawn(scrub::run(Arc::downgrade(&inner)));
        if let Some(loss) = loss {
            tasks::spawn(refill::run(Arc::downgrade(&inner), loss, membership));
        }
        tasks::spawn(eviction::run(Arc::downgrade(&inner)));
        tasks::spawn(join::run(Arc::downgrade(&inner)));
        tasks::spawn(voter_poll::run(Arc::downgrade(&inner), probation_file));
        tasks::spawn(storage_quota::run(Arc::downgrade(&inner)));
        tasks::spawn(purge::run(Arc::downgrade(&inner)));
        tasks::spawn(gc::run(Arc::downgrade(&inner)));
        tasks::spawn(rollback_detection::run(Arc::downgrade(&inner)));
        tasks::spawn(latency::run(Arc::downgrade(&inner)));
        tasks::spawn(upgrade::run(Arc::downgrade(&inner)));
        tasks::spawn(state_digests::run(Arc::downgrade(&inner), inner.publisher.digests.clone()));
        tasks::spawn(audit_replication::transfer_on_trail_failure(Arc::downgrade(&inner)));
        tasks::spawn(epoch_check::run(Arc::downgrade(&inner)));
        tasks::spawn(fencing::run(Arc::downgrade(&inner)));
        tasks::spawn(trust::run(Arc::downgrade(&inner)));
        Ok(Self { inner })
    }

    pub fn peer_service(&self) -> PeerService {
        PeerService::new(self.inner.clone())
    }

    pub fn id(&self) -> NodeId {
        self.inner.id
    }

    pub fn cluster(&self) -> ClusterId {
        self.inner.cluster
    }

    pub fn version(&self) -> &'static str {
        self.inner.version
    }

    /// Waits until this node's state is at least as recent as before it was stopped: a leader is known, and all
    /// committed entries in the local log are applied. Returns `false` on timeout.
    ///
    /// This is for readiness checks. Linearizable reads do not depend on it.
    pub async fn recovered(&self, timeout: Duration) -> bool {
        self.inner.raft.wait_for_recovery(Some(timeout)).await.is_ok()
    }

    /// Returns whether this node has caught up since it started, that is, whether at some point its state contained
    /// every write acknowledged up to that point.
    pub fn has_caught_up(&self) -> bool {
        self.inner.caught_up.load(Ordering::Relaxed)
    }

    /// Returns `false` once this node has been unable to reach a leader with a quorum for several election timeouts.
    pub fn has_quorum(&self) -> bool {
        !self.inner.quorum.is_lost()
    }

    /// Returns whether this node has lost synced data and has not been refilled yet.
    pub fn is_refilling(&self) -> bool {
        self.inner.refill.is_pending()
    }

    /// Returns whether this node has applied entries that a leader has lost. It may hold their only copy.
    pub fn has_writes_leader_lost(&self) -> bool {
        self.inner.outlived.load(Ordering::Relaxed)
    }

    /// Returns why the last attempt to write a checkpoint failed, if it did.
    pub fn checkpoint_failure(&self) -> Option<String> {
        self.inner.checkpoints.failure()
    }

    /// Proposes a command and waits for its outcome.
    ///
    /// # Errors
    /// [`ProposeError::Unavailable`] means that nothing was appended. After [`ProposeError::Unknown`], the command may
    /// still be applied.
    pub async fn propose(&self, proposal: Proposal, deadline: impl Into<Instant>) -> Result<Receipt, ProposeError> {
        self.inner.propose(proposal, deadline.into()).await
    }

    /// Like [`Self::propose`], but for a system command that is based on the current local state.
    pub async fn propose_as_system(&self, command: Command, timeout: Duration) -> Result<Receipt, ProposeError> {
        let decided_at = self.inner.publisher.current().applied_index;
        self.inner.propose_as_system(command, decided_at, timeout).await
    }

    /// Returns the time that this node and a quorum agree on, if this node is the leader. Use it for actions that must
    /// not be triggered by an incorrect clock.
    pub async fn agreed_time(&self) -> Option<Timestamp> {
        self.inner.agreed_time().await
    }

    /// Returns the local state, which may be stale.
    pub fn local_state(&self) -> Arc<Published> {
        self.inner.publisher.current()
    }

    /// Subscribes to changes of identities, policies and keys on this node, starting with their current state.
    pub fn access_changes(&self) -> AccessChanges {
        self.inner.publisher.access_changes()
    }

    /// Returns a state that contains every write acknowledged by any node before this call.
    ///
    /// # Errors
    /// Returns [`NoQuorum`] if no read index could be obtained before the deadline.
    pub async fn read_barrier(&self, deadline: impl Into<Instant>) -> Result<Arc<Published>, NoQuorum> {
        self.inner.read_barrier(deadline.into()).await
    }

    /// Makes this node the sole member of a new cluster. Does nothing if it already has a membership.
    pub async fn initialize(&self, member: Member) -> Result<(), MembershipError> {
        self.inner.initialize(member).await
    }

    /// Adds a node and promotes it to voter once it has caught up. Returns the new set of voters. Idempotent.
    ///
    /// # Errors
    /// Fails if there is no leader, the ID belongs to another address, or the node does not catch up.
    pub async fn add_node(&self, id: NodeId, member: Member) -> Result<BTreeSet<NodeId>, MembershipError> {
        Box::pin(self.inner.add_node(id, member)).await
    }

    /// Permanently removes a node and returns the new set of voters. Idempotent. Removing an ID that was never added
    /// also bans it.
    ///
    /// # Errors
    /// Fails if there is no leader, or if too few of the remaining voters respond to form a quorum.
    pub async fn remove_node(&self, id: NodeId) -> Result<BTreeSet<NodeId>, MembershipError> {
        Box::pin(self.inner.remove_node(id)).await
    }

    /// Transfers leadership to `to`, or to the most up-to-date voter if `to` is `None`, and returns the new leader. Can
    /// be called on any node.
    ///
    /// # Errors
    /// Fails if there is no leader or no such voter takes over. After [`TransferError::Unknown`], the transfer may
    /// still complete.
    pub async fn transfer_leader(&self, to: Option<NodeId>) -> Result<NodeId, TransferError> {
        Box::pin(self.inner.transfer_leader(to)).await
    }

    /// Prepares for shutdown: transfers leadership if this node is the leader, and makes this node ineligible as a
    /// transfer target. Takes a few seconds at most, and returns early if no other node can lead.
    pub async fn resign(&self) {
        self.inner.resign().await;
    }

    pub fn members(&self) -> BTreeMap<NodeId, Member> {
        self.inner.members()
    }

    /// Writes a checkpoint on this node and purges the log behind it. Returns the checkpoint's log index.
    pub async fn checkpoint(&self) -> Result<u64, CheckpointError> {
        self.inner.checkpoint_now().await
    }

    /// Returns the applied index and digest of the local state.
    pub async fn digest(&self) -> (u64, [u8; 32]) {
        self.inner.digest().await
    }

    /// Resolves with the reason when Raft or its storage fails fatally, the cluster reaches a level that this binary
    /// does not support, or the replica is stopped. The process must then exit.
    pub async fn failed(&self) -> String {
        tokio::select! {
            biased;
            unknown = self.inner.level.wait_unsupported() => return unknown.to_string(),
            () = self.inner.stopped() => {}
        }
        match &self.inner.raft.metrics().borrow_watched().running_state {
            Err(fatal) => fatal.to_string(),
            Ok(()) => "raft has stopped".to_owned(),
        }
    }

    /// Stops Raft and waits for any checkpoint in progress. Acknowledged writes are already durable.
    pub async fn stop(&self) {
        if let Err(error) = self.inner.raft.shutdown().await {
            tracing::warn!(%error, "raft did not stop cleanly");
        }
        self.inner.record_final_log_end().await;
        self.inner.checkpoints.close().await;
    }
}

/// Retries a linearizable read until it succeeds, so that an idle node also notices when it has caught up. openraft's
/// own recovery finishes earlier, as soon as the node has the entries that it had before it stopped.
async fn detect_catch_up(inner: Weak<ReplicaCore>) {
    while let Some(inner) = inner.upgrade().filter(|inner| !inner.has_stopped()) {
        if inner.read_barrier(Instant::now() + CATCH_UP_ATTEMPT).await.is_ok() {
            return;
        }
        drop(inner);
        tokio::time::sleep(CATCH_UP_PAUSE).await;
    }
}

impl ReplicaCore {
    pub(crate) fn has_stopped(&self) -> bool {
        self.raft.metrics().borrow_watched().running_state.is_err()
    }

    /// Resolves when Raft has stopped.
    pub(crate) async fn stopped(&self) {
        // The server metrics channel closes when Raft stops and, unlike the full metrics, is not updated for every
        // entry.
        let mut server = self.server.clone();
        while !self.has_stopped() && server.changed().await.is_ok() {}
    }

    /// Returns the leader known to this node.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.server.borrow_watched().current_leader
    }

    /// Runs a call to `leader`. Returns `None` as soon as another node is known to lead, because a partitioned leader
    /// would not respond until the call times out.
    pub(crate) async fn unless_replaced<T>(&self, leader: NodeId, call: impl Future<Output = T>) -> Option<T> {
        let mut server = self.server.clone();
        let replaced =
            async { while self.leader().is_none_or(|current| current == leader) && server.changed().await.is_ok() {} };
        tokio::select! {
            biased;
            response = call => Some(response),
            () = replaced => None,
        }
    }

    /// Returns a client for node `id`, or `None` if it is not a member or its address cannot be dialled.
    pub(crate) fn peer_client(&self, id: NodeId, traffic: Traffic) -> Option<PeerClient> {
        let server = self.server.borrow_watched();
        let node = server.membership_config.get_node(&id)?;
        match self.peers.client(id, node, traffic) {
            Ok(client) => Some(client),
            Err(error) => {
                tracing::warn!(%id, %error, "cannot dial member");
                None
            }
        }
    }
}
