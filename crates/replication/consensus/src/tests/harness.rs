//! Test clusters on simulated hosts, disks and links, with the real peer protocol over mTLS. Tests must start with a
//! paused clock.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use net::pki::{CertificateAndKey, CertificateAuthority};
use net::simulation::MemoryListener;
use net::tls::PeerDialer;
use net::{ListenSocket, ListenerLimits, ServeHandle};
use state::{Bootstrap, Command, CreateSecret, Level, Levels, PutResourcePolicy, Secret, State};
use storage::log::LogOptions;
use storage::{Barrier, Keyring, scratch};
use tasks::Supervisor;
use tasks::simulation::Host;
use tempfile::TempDir;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use types::{
    AccessKeyId, AccountId, ClusterId, KeyId, Namespace, NodeId, Principal, ProposalId, Region, SecretArn, SecretName,
    VersionId,
};

use super::clock::TestClock;
use super::disk::{BufferedLog, Disk};
use super::memory_stores::MemoryStores;
use super::network::{Network, node_address};
use super::panic_check::PanicCheck;
use crate::base::raft::type_config::Config;
use crate::base::repair::Stores;
use crate::protocol::write::memory_limit::SimulatedLimit;
use crate::replica::Tuning;
use crate::{
    Custody, Member, Proposal, ProposeError, Receipt, Replica, ReplicaConfig, Retention, Role, StartError, Timeouts,
    Timing,
};

pub(super) const CLUSTER: ClusterId = ClusterId([7; 16]);
/// A generous timeout for anything that must eventually happen.
pub(super) const LIMIT: Duration = Duration::from_secs(30);

/// Timing with elections that take about a second, for tests that wait for many elections. A slow machine that misses
/// heartbeats for less than a second still keeps its leader.
pub(super) const FAST: Timing = Timing {
    heartbeat: Duration::from_millis(100),
    election_min: Duration::from_millis(400),
    election_max: Duration::from_millis(800),
};

/// Timing that lets a partitioned node start ten elections in two seconds.
pub(super) const RAPID_ELECTIONS: Timing = Timing {
    heartbeat: Duration::from_millis(20),
    election_min: Duration::from_millis(60),
    election_max: Duration::from_millis(120),
};

/// Short timeouts, for tests that wait for a peer to time out.
const SHORT_TIMEOUTS: Timeouts = Timeouts {
    newcomer: Duration::from_secs(1),
    sign_of_life: Duration::from_secs(1),
    successor: Duration::from_secs(1),
    elections: 3,
};

/// The highest node ID in a simulation.
pub(super) const SIMULATED_NODES: u64 = 8;

type Metrics = openraft::RaftMetrics<Config>;

/// A test implementation that records the calls it receives.
#[derive(Default)]
pub(super) struct TestCustody {
    /// The revisions of the persisted keyrings, in order.
    pub(super) kept: parking_lot::Mutex<Vec<u64>>,
    pub(super) is_sealed: AtomicBool,
    pub(super) gives_terms: AtomicBool,
    /// Number of key transfers still allowed.
    pub(super) transfers: AtomicU64,
    /// Number of backups that the node has created.
    pub(super) backups: AtomicU64,
}

impl Custody for TestCustody {
    fn persist_keyring(&self, keyring: &state::Keyring) -> io::Result<()> {
        self.kept.lock().push(keyring.revision);
        Ok(())
    }

    fn read_keyring_file(&self) -> io::Result<Keyring> {
        self.backups.fetch_add(1, Ordering::Relaxed);
        Ok(scratch::keyring(CLUSTER))
    }

    fn record_checkpoint_term(&self) -> io::Result<()> {
        Ok(())
    }

    fn seal(&self) -> io::Result<()> {
        self.is_sealed.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn allows_peer_unseal(&self) -> bool {
        self.gives_terms.load(Ordering::Relaxed)
    }

    fn record_transfer(&self, _to: NodeId, _address: SocketAddr) -> io::Result<bool> {
        let counted = self.transfers.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1));
        Ok(counted.is_ok())
    }
}

pub(super) fn soon() -> Instant {
    Instant::now() + LIMIT
}

pub(super) async fn until(what: &str, reached: impl Fn() -> bool) {
    let reached = async {
        while !reached() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(LIMIT, reached).await.unwrap_or_else(|_| panic!("timed out waiting until {what}"));
}

struct Node {
    host: Host,
    log: Arc<BufferedLog>,
    replica: Replica,
    stop: CancellationToken,
    serving: ServeHandle,
}

impl Node {
    async fn start(
        stores: Stores,
        config: ReplicaConfig,
        retention: Retention,
        disk: Arc<Disk>,
    ) -> Result<Self, StartError> {
        let id = config.node.0;
        let tls = Arc::new(config.dialer.server().unwrap());
        let speed = disk.clone();
        let host = Host::new(format!("node {id}"), move || speed.latency());
        let started = host.clone().spawn(async move {
            let log = BufferedLog::start(stores.log, disk);
            let replica = Box::pin(Replica::start_on(Stores { log: log.clone(), ..stores }, config, retention)).await;
            let replica = replica.inspect_err(|_| host.crash())?;
            let service = replica.peer_service();
            let stop = CancellationToken::new();
            let app = service.clone().into_routes().into_axum_router();
            let socket = ListenSocket::Memory(MemoryListener::bind(&node_address(id)));
            let limits = ListenerLimits { drain_timeout: Duration::from_millis(20), ..ListenerLimits::peer() };
            let serving = net::serve_peers(socket, tls, app, Arc::new(service), limits, stop.clone());
            Ok(Self { host, log, replica, stop, serving })
        });
        started.await.unwrap()
    }
}

/// Moves this thread to simulated hosts and sockets, and seeds its random choices.
pub(super) fn enter_simulation() {
    Host::new("test".to_owned(), Duration::default).enter();
    fastrand::seed(getrandom::u64().unwrap());
}

fn open_files(config: &ReplicaConfig, options: LogOptions) -> Result<Stores, StartError> {
    Stores::open(&config.data_dir, CLUSTER, config.node, config.barrier.clone(), config.levels, options)
}

pub(super) struct Cluster {
    dir: TempDir,
    pub(super) authority: CertificateAuthority,
    pub(super) barrier: Arc<Barrier>,
    /// Applies to nodes started from now on.
    pub(super) timing: Timing,
    timeouts: Timeouts,
    tuning: Tuning,
    pub(super) network: Network,
    /// Empty if the nodes keep their logs and checkpoints in real files.
    pub(super) memory: BTreeMap<u64, MemoryStores>,
    pub(super) clocks: BTreeMap<u64, Arc<TestClock>>,
    pub(super) custody: BTreeMap<u64, Arc<TestCustody>>,
    /// The levels that each node will support when it is next started.
    pub(super) levels: BTreeMap<u64, Levels>,
    /// Each node's certificate, used for both incoming and outgoing connections.
    pub(super) dialers: BTreeMap<u64, PeerDialer>,
    pub(super) disks: BTreeMap<u64, Arc<Disk>>,
    pub(super) panics: PanicCheck,
    nodes: BTreeMap<u64, Node>,
}

impl Cluster {
    /// Starts a three-node cluster with a leader.
    pub(super) async fn start() -> Self {
        Self::start_with(Timing::default(), Tuning::default()).await
    }

    pub(super) async fn start_with(timing: Timing, tuning: Tuning) -> Self {
        let cluster = Self::start_empty(timing, tuning).await;
        cluster.bootstrap().await;
        cluster
    }

    /// Starts a cluster with fast elections and short peer timeouts.
    pub(super) async fn start_with_short_timeouts() -> Self {
        let cluster = Self::start_all(FAST, SHORT_TIMEOUTS, Tuning::default()).await;
        cluster.bootstrap().await;
        cluster
    }

    /// Starts a cluster without bootstrapping it.
    pub(super) async fn start_empty(timing: Timing, tuning: Tuning) -> Self {
        Self::start_all(timing, Timeouts::default(), tuning).await
    }

    async fn start_all(timing: Timing, timeouts: Timeouts, tuning: Tuning) -> Self {
        enter_simulation();
        // The fourth node is for tests that add one.
        Self { timing, timeouts, ..Self::new(scratch::directory(), 4, tuning) }.form(3).await
    }

    /// Starts a cluster for the simulator, with stores in memory and guarded clocks.
    pub(super) async fn start_in_memory(dir: &Path, size: u64, tuning: Tuning) -> Self {
        let mut cluster = Self::new(TempDir::new_in(dir).unwrap(), SIMULATED_NODES, tuning);
        cluster.memory = (1..=SIMULATED_NODES).map(|id| (id, MemoryStores::new(cluster.data_dir(id)))).collect();
        let cluster = cluster.form(size).await;
        cluster.bootstrap().await;
        cluster
    }

    fn new(dir: TempDir, machines: u64, tuning: Tuning) -> Self {
        let authority = CertificateAuthority::create("node CA", SystemTime::now()).unwrap();
        let ids = || 1..=machines;
        Self {
            dir,
            dialers: ids().map(|id| (id, dialer(&authority, id, SystemTime::now()))).collect(),
            authority,
            barrier: Arc::new(Barrier::ephemeral(CLUSTER)),
            timing: Timing::default(),
            timeouts: Timeouts::default(),
            tuning: Tuning { log: LogOptions { segment_bytes: 1 << 20, ..tuning.log }, ..tuning },
            network: Network::new(machines),
            memory: BTreeMap::new(),
            clocks: ids().map(|id| (id, Arc::default())).collect(),
            custody: ids().map(|id| (id, Arc::default())).collect(),
            levels: ids().map(|id| (id, Levels::SUPPORTED)).collect(),
            disks: ids().map(|id| (id, Arc::default())).collect(),
            panics: PanicCheck::default(),
            nodes: BTreeMap::new(),
        }
    }

    /// Starts the nodes 1 to `size`, and makes them voters.
    async fn form(mut self, size: u64) -> Self {
        for id in 1..=size {
            self.start_node(id).await;
        }
        let first = self.node(1);
        let formed = self.host(1).spawn(async move {
            first.initialize(member(1)).await.unwrap();
            wait(&first, "a leader", |m| m.current_leader == Some(NodeId(1))).await;
            for id in 2..=size {
                first.add_node(NodeId(id), member(id)).await.unwrap();
            }
        });
        formed.await.unwrap();
        for node in self.all() {
            wait(&node, "all voters", |m| m.membership_config.voter_ids().count() as u64 == size).await;
        }
        self
    }

    /// Creates the root principal and the keys.
    pub(super) async fn bootstrap(&self) {
        self.propose_on(1, proposal(0, Command::Bootstrap(bootstrap()))).await.unwrap();
    }

    /// Pauses or resumes a node's state machine. A paused node receives entries but does not apply them.
    pub(super) fn hold_state(&self, id: u64, held: bool) {
        self.node(id).inner.handles.publisher.held.send_replace(held);
    }

    /// Blocks all writes to the node's log from completing while the guard is held.
    pub(super) async fn hold_disk(&self, id: u64) -> OwnedMutexGuard<()> {
        self.disks[&id].hang().await
    }

    pub(super) fn node(&self, id: u64) -> Replica {
        self.nodes[&id].replica.clone()
    }

    pub(super) fn all(&self) -> Vec<Replica> {
        self.nodes.values().map(|node| node.replica.clone()).collect()
    }

    /// Returns the leader and the running followers.
    pub(super) async fn leader_and_followers(&self) -> (u64, Vec<u64>) {
        let any = self.nodes.values().next().unwrap().replica.clone();
        loop {
            let metrics = wait(&any, "a leader", |m| m.current_leader.is_some()).await;
            let leader = metrics.current_leader.unwrap().0;
            let running = self.nodes.get(&leader).map(|node| node.replica.status().role);
            if running == Some(Role::Leader) {
                return (leader, self.nodes.keys().copied().filter(|id| *id != leader).collect());
            }
            wait(&any, "another leader", |m| m.current_leader != Some(NodeId(leader))).await;
        }
    }

    pub(super) fn host(&self, id: u64) -> Host {
        self.nodes[&id].host.clone()
    }

    pub(super) fn is_syncing(&self, id: u64) -> bool {
        self.nodes[&id].log.unsynced_changes() > 0
    }

    pub(super) fn is_running(&self, id: u64) -> bool {
        self.nodes.contains_key(&id)
    }

    pub(super) async fn start_node(&mut self, id: u64) {
        let node = self.run_node(id).await.unwrap_or_else(|error| panic!("node {id} cannot start: {error:?}"));
        self.nodes.insert(id, node);
    }

    pub(super) async fn try_start(&self, id: u64) -> Result<Replica, StartError> {
        self.run_node(id).await.map(|node| node.replica)
    }

    /// Starts a node that is not part of this cluster.
    pub(super) async fn start_alone(&self, config: ReplicaConfig) -> Replica {
        self.panics.watch(&config);
        let stores = open_files(&config, LogOptions::default()).unwrap();
        Node::start(stores, config, Retention::default(), Arc::default()).await.unwrap().replica
    }

    async fn run_node(&self, id: u64) -> Result<Node, StartError> {
        let memory = self.memory.get(&id);
        let clock = self.clocks[&id].clone();
        let config = ReplicaConfig {
            dial: self.network.addresses_for(id),
            timing: self.timing,
            timeouts: self.timeouts,
            clock: if memory.is_some() { clock.guarded() } else { clock },
            custody: self.custody[&id].clone(),
            levels: self.levels[&id],
            dialer: self.dialers[&id].clone(),
            ..config(id, self.data_dir(id), self.barrier.clone(), &self.authority)
        };
        self.panics.watch(&config);
        let stores = memory.map_or_else(|| open_files(&config, self.tuning.log), |memory| memory.open(id))?;
        Node::start(stores, config, self.tuning.retention, self.disks[&id].clone()).await
    }

    /// Stops a node cleanly. Its data directory is released unless the caller still holds a handle to the node.
    pub(super) async fn stop_node(&mut self, id: u64) {
        let Node { host, log, replica, stop, serving } = self.nodes.remove(&id).unwrap();
        replica.stop().await;
        stop.cancel();
        serving.stopped().await.unwrap();
        host.crash();
        log.close();
        // Time advances once the host's tasks have been dropped.
        tokio::time::sleep(Duration::from_millis(1)).await;
    }

    /// Cuts a node's power. Any number of its oldest unsynced changes may have reached the disk.
    pub(super) fn crash(&mut self, id: u64) {
        let Node { host, log, .. } = self.nodes.remove(&id).unwrap();
        host.crash();
        log.sync(fastrand::usize(..=log.unsynced_changes()));
        if log.unsynced_changes() > 1 {
            tracing::info!(node = id, "a crash lost unsynced changes");
        }
    }

    /// Limits the memory of a running node, which notices within seconds.
    pub(super) fn limit_memory(&self, id: u64, bytes: Option<u64>) {
        *self.host(id).local(SimulatedLimit::default).0.lock() = bytes;
    }

    pub(super) fn set_days_ahead(&self, id: u64, days: u64) {
        self.clocks[&id].set_ahead_ms((days * 86_400_000).cast_signed());
    }

    /// Partitions a node from all others in both directions, or reconnects it.
    pub(super) fn isolate(&self, id: u64, isolated: bool) {
        self.network.change(|from, to| from == id || to == id, |link| link.is_cut = isolated);
    }

    /// Cuts or restores the connections that `from` opens to `to`.
    pub(super) fn cut(&self, from: u64, to: u64, is_cut: bool) {
        self.network.change(|a, b| (a, b) == (from, to), |link| link.is_cut = is_cut);
    }

    /// Holds back or releases what `from` sends on the connections that it opens to `to`.
    pub(super) fn hold_requests(&self, from: u64, to: u64, held: bool) {
        self.network.change(|a, b| (a, b) == (from, to), |link| link.holds_requests = held);
    }

    /// Holds back or releases what `from` receives on the connections that it opens to `to`.
    pub(super) fn hold_responses(&self, from: u64, to: u64, held: bool) {
        self.network.change(|a, b| (a, b) == (from, to), |link| link.holds_responses = held);
    }

    /// Redirects connections for node `id` to node `to`.
    pub(super) fn redirect(&self, id: u64, to: u64) {
        self.network.change(|_, target| target == id, |link| link.redirect = Some(to));
    }

    pub(super) fn data_dir(&self, id: u64) -> PathBuf {
        self.dir.path().join(id.to_string())
    }

    pub(super) fn issue(&self, cluster: ClusterId, id: u64) -> CertificateAndKey {
        self.authority.issue_node(cluster, NodeId(id), &[], SystemTime::now()).unwrap()
    }

    /// Returns the address of a link to `to`.
    pub(super) fn address_of(&self, to: u64) -> String {
        self.network.addresses_for(if to == 4 { 1 } else { 4 })[&NodeId(to)].clone()
    }

    pub(super) async fn propose_on(&self, id: u64, proposal: Proposal) -> Result<Receipt, ProposeError> {
        self.node(id).propose(proposal, soon()).await
    }

    /// Creates a secret through node `id` and waits for the acknowledgement.
    pub(super) async fn write(&self, id: u64, name: &str) -> Receipt {
        let receipt = self.propose_on(id, create(name)).await.unwrap();
        assert!(receipt.outcome.is_ok(), "{name}: {:?}", receipt.outcome);
        receipt
    }

    /// Returns whether a linearizable read on a node sees a secret.
    pub(super) async fn sees(&self, id: u64, name: &str) -> bool {
        has(&self.node(id).read_barrier(soon()).await.unwrap().state, name)
    }

    /// Waits until all running nodes have applied the same index, then asserts that their states are equal.
    pub(super) async fn converge(&self) {
        let (leader, _) = self.leader_and_followers().await;
        let applied = self.node(leader).read_barrier(soon()).await.unwrap().applied_index;
        let deadline = soon();
        loop {
            let mut digests = Vec::new();
            for node in self.all() {
                wait(&node, "everything applied", |m| m.last_applied.is_some_and(|id| id.index >= applied)).await;
                digests.push(node.digest().await);
            }
            // The leader may have proposed a system command in the meantime.
            if digests.windows(2).all(|pair| pair[0].0 == pair[1].0) {
                assert!(digests.windows(2).all(|pair| pair[0] == pair[1]), "{digests:?}");
                return;
            }
            assert!(Instant::now() < deadline, "{digests:?}");
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
}

/// Returns a dialer with a newly issued node certificate.
pub(super) fn dialer(authority: &CertificateAuthority, id: u64, now: SystemTime) -> PeerDialer {
    let CertificateAndKey { certificate, key } = authority.issue_node(CLUSTER, NodeId(id), &[], now).unwrap();
    PeerDialer::new(authority.to_pem().0, &certificate, &key, CLUSTER).unwrap()
}

/// Returns the configuration of a node without peers.
pub(super) fn config(
    id: u64,
    data_dir: PathBuf,
    barrier: Arc<Barrier>,
    authority: &CertificateAuthority,
) -> ReplicaConfig {
    ReplicaConfig {
        cluster: CLUSTER,
        node: NodeId(id),
        data_dir,
        dial: BTreeMap::new(),
        timing: Timing::default(),
        timeouts: Timeouts::default(),
        barrier,
        dialer: dialer(authority, id, SystemTime::now()),
        clock: Arc::new(TestClock::default()),
        custody: Arc::new(TestCustody::default()),
        version: "test",
        levels: Levels::SUPPORTED,
        supervisor: Supervisor::default(),
    }
}

pub(super) async fn wait(replica: &Replica, what: &str, reached: impl Fn(&Metrics) -> bool + Send) -> Metrics {
    replica.inner.handles.raft.wait(Some(LIMIT)).metrics(reached, what).await.unwrap()
}

/// The addresses are placeholders. Nodes connect through the proxy links instead.
pub(super) fn member(id: u64) -> Member {
    Member { peer_address: format!("node-{id}.invalid:1"), client_address: format!("node-{id}.invalid:2") }
}

pub(super) fn namespace() -> Namespace {
    Namespace { account: account(), region: Region::parse("us-east-1").unwrap() }
}

fn account() -> AccountId {
    "123456789012".parse().unwrap()
}

pub(super) fn find<'a>(state: &'a State, name: &str) -> Option<&'a Arc<Secret>> {
    state.secret_named(&namespace(), &SecretName::parse(name).unwrap())
}

pub(super) fn has(state: &State, name: &str) -> bool {
    find(state, name).is_some()
}

/// Returns a proposal with a unique ID that creates a secret.
pub(super) fn create(name: &str) -> Proposal {
    let name = SecretName::parse(name).unwrap();
    proposal(
        next_number(),
        Command::CreateSecret(CreateSecret {
            add_replicas: state::AddReplicas::default(),
            namespace: namespace(),
            arn: SecretArn::new(&namespace(), &name, "AbCdEf"),
            name,
            token: VersionId::parse("00000000-0000-0000-0000-000000000000").unwrap(),
            description: None,
            kms_key_id: None,
            key_alias: None,
            tags: Vec::new(),
            value: None,
        }),
    )
}

/// Like [`create`], but attaches a policy to an existing secret.
pub(super) fn put_policy(name: &str, policy: &str, decided_at: u64) -> Proposal {
    let target = SecretArn::new(&namespace(), &SecretName::parse(name).unwrap(), "AbCdEf");
    let command = Command::PutResourcePolicy(PutResourcePolicy { target, policy: policy.into() });
    Proposal { decided_at, ..proposal(next_number(), command) }
}

pub(super) fn next_number() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

pub(super) fn proposal(number: u64, command: Command) -> Proposal {
    let mut id = [0; 16];
    id[..8].copy_from_slice(&number.to_be_bytes());
    Proposal { id: ProposalId(id), principal: Principal::System, decided_at: 0, command }
}

pub(super) fn bootstrap() -> Bootstrap {
    Bootstrap {
        account: account(),
        access_key_id: AccessKeyId::parse("AKIAIOSFODNN7EXAMPLE").unwrap(),
        access_key_secret: [1; 40][..].into(),
        root_certificate_uri: "spiffe://corp/root".into(),
        idempotency_key: [2; 40][..].into(),
        default_key: KeyId([3; 16]),
        default_key_material: [4; 40][..].into(),
        level: Level::NEWEST,
    }
}
