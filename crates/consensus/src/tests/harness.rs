//! In-process test clusters with real logs and checkpoints, mTLS, and network links that can be cut.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use futures_util::future::join_all;
use net::pki::{CertificateAndKey, CertificateAuthority};
use net::tls::PeerDialer;
use net::{ListenerLimits, ServeHandle};
use state::{Bootstrap, Command, CreateSecret, Level, Levels, PutResourcePolicy, Secret, State};
use storage::log::{IoCallback, LogOptions};
use storage::{Barrier, Keyring, scratch};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, OwnedMutexGuard, watch};
use tokio_util::sync::{CancellationToken, DropGuard};
use types::{
    AccessKeyId, AccountId, ClusterId, KeyId, Namespace, NodeId, Principal, ProposalId, Region, SecretArn, SecretName,
    Timestamp, VersionId,
};

use super::intercepted_log::AlteredLog;
use super::membership::until;
use crate::data_dir::repair::Stores;
use crate::raft::type_config::Config;
use crate::replica::Tuning;
use crate::{
    Clock, Custody, Member, Proposal, ProposeError, Receipt, Replica, ReplicaConfig, Role, StartError, Timeouts, Timing,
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

type Metrics = openraft::RaftMetrics<Config>;

/// The system clock, advanced by a number of days.
#[derive(Default)]
struct TestClock(AtomicU64);

impl Clock for TestClock {
    fn now(&self) -> Timestamp {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis().try_into().unwrap();
        Timestamp::from_millis(now).plus_days(self.0.load(Ordering::Relaxed).try_into().unwrap())
    }
}

/// A test implementation that records the calls it receives.
#[derive(Default)]
pub(super) struct TestCustody {
    /// The revisions of the persisted keyrings, in order.
    pub(super) kept: std::sync::Mutex<Vec<u64>>,
    pub(super) is_sealed: AtomicBool,
    pub(super) gives_terms: AtomicBool,
    /// Number of key transfers still allowed.
    pub(super) transfers: AtomicU64,
    /// Number of backups that the node has created.
    pub(super) backups: AtomicU64,
}

impl Custody for TestCustody {
    fn persist_keyring(&self, keyring: &state::Keyring) -> io::Result<()> {
        self.kept.lock().unwrap().push(keyring.revision);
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
        let counted = self.transfers.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1));
        Ok(counted.is_ok())
    }
}

pub(super) fn soon() -> Instant {
    Instant::now() + LIMIT
}

/// A one-way link between two nodes, through a proxy that can be cut.
struct Link {
    address: SocketAddr,
    open: watch::Sender<bool>,
    target: watch::Sender<Option<SocketAddr>>,
    requests: Direction,
    responses: Direction,
    _proxy: DropGuard,
}

/// One direction of a link's connections.
#[derive(Clone, Default)]
struct Direction {
    held: watch::Sender<bool>,
}

impl Direction {
    async fn forward(&self, mut from: ReadHalf<'_>, mut to: WriteHalf<'_>) -> io::Result<()> {
        let (mut buffer, mut held) = (vec![0; 8 << 10], self.held.subscribe());
        loop {
            let length = from.read(&mut buffer).await?;
            held.wait_for(|held| !held).await.unwrap();
            if length == 0 {
                return to.shutdown().await;
            }
            to.write_all(&buffer[..length]).await?;
        }
    }
}

impl Link {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (open, target, stop) = (watch::Sender::new(true), watch::Sender::new(None), CancellationToken::new());
        let (requests, responses) = (Direction::default(), Direction::default());
        let proxy = Self::run(listener, open.clone(), target.clone(), [requests.clone(), responses.clone()]);
        tokio::spawn(stop.clone().run_until_cancelled_owned(proxy));
        Self { address, open, target, requests, responses, _proxy: stop.drop_guard() }
    }

    async fn run(
        listener: TcpListener,
        open: watch::Sender<bool>,
        target: watch::Sender<Option<SocketAddr>>,
        directions: [Direction; 2],
    ) {
        while let Ok((mut near, _)) = listener.accept().await {
            let (mut open, target) = (open.subscribe(), *target.borrow());
            let [requests, responses] = directions.clone();
            tokio::spawn(async move {
                let carried = async {
                    let Ok(mut far) = TcpStream::connect(target?).await else { return None };
                    let _ = (near.set_nodelay(true), far.set_nodelay(true));
                    let ((from_near, to_near), (from_far, to_far)) = (near.split(), far.split());
                    tokio::try_join!(requests.forward(from_near, to_far), responses.forward(from_far, to_near)).ok()
                };
                tokio::select! {
                    _ = carried => {}
                    _ = open.wait_for(|open| !open) => {}
                }
            });
        }
    }
}

struct Node {
    replica: Replica,
    stop: CancellationToken,
    serving: ServeHandle,
}

pub(super) struct Cluster {
    dir: TempDir,
    pub(super) authority: CertificateAuthority,
    pub(super) barrier: Arc<Barrier>,
    /// Applies to nodes started from now on.
    pub(super) timing: Timing,
    timeouts: Timeouts,
    tuning: Tuning,
    links: HashMap<(u64, u64), Link>,
    clocks: BTreeMap<u64, Arc<TestClock>>,
    pub(super) custody: BTreeMap<u64, Arc<TestCustody>>,
    /// The levels that each node will support when it is next started.
    pub(super) levels: BTreeMap<u64, Levels>,
    /// Each node's certificate, used for both incoming and outgoing connections.
    pub(super) dialers: BTreeMap<u64, PeerDialer>,
    disks: BTreeMap<u64, Arc<Mutex<()>>>,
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

    async fn start_all(timing: Timing, timeouts: Timeouts, mut tuning: Tuning) -> Self {
        tuning.log = LogOptions { segment_bytes: 1 << 20, ..tuning.log };
        let authority = CertificateAuthority::create("node CA", SystemTime::now()).unwrap();
        let mut cluster = Self {
            dir: scratch::directory(),
            dialers: (1..=4).map(|id| (id, dialer(&authority, id, SystemTime::now()))).collect(),
            authority,
            barrier: Arc::new(Barrier::ephemeral(CLUSTER)),
            timing,
            timeouts,
            tuning,
            links: HashMap::new(),
            clocks: (1..=4).map(|id| (id, Arc::default())).collect(),
            custody: (1..=4).map(|id| (id, Arc::default())).collect(),
            levels: (1..=4).map(|id| (id, Levels::SUPPORTED)).collect(),
            disks: (1..=4).map(|id| (id, Arc::default())).collect(),
            nodes: BTreeMap::new(),
        };
        // The fourth node is for tests that add one.
        for (from, to) in (1..=4).flat_map(|from| (1..=4).map(move |to| (from, to))).filter(|(from, to)| from != to) {
            cluster.links.insert((from, to), Link::start().await);
        }
        let start = |id| {
            let cluster = &cluster;
            async move { (id, Box::pin(cluster.run_node(id)).await) }
        };
        let started = join_all((1..=3).map(start)).await;
        cluster.nodes.extend(started);
        let first = cluster.node(1);
        first.initialize(member(1)).await.unwrap();
        wait(&first, "a leader", |m| m.current_leader == Some(NodeId(1))).await;
        for id in 2..=3 {
            first.add_node(NodeId(id), member(id)).await.unwrap();
        }
        for node in cluster.all() {
            wait(&node, "all voters", |m| m.membership_config.voter_ids().count() == 3).await;
        }
        cluster
    }

    /// Creates the root principal and the keys.
    pub(super) async fn bootstrap(&self) {
        self.propose_on(1, proposal(0, Command::Bootstrap(bootstrap()))).await.unwrap();
    }

    /// Pauses or resumes a node's state machine. A paused node receives entries but does not apply them.
    pub(super) fn hold_state(&self, id: u64, held: bool) {
        self.node(id).inner.publisher.held.send_replace(held);
    }

    /// Blocks all writes to the node's log from completing while the guard is held.
    pub(super) async fn hold_disk(&self, id: u64) -> OwnedMutexGuard<()> {
        self.disks[&id].clone().lock_owned().await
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

    pub(super) async fn start_node(&mut self, id: u64) {
        let node = Box::pin(self.run_node(id)).await;
        self.nodes.insert(id, node);
    }

    async fn run_node(&self, id: u64) -> Node {
        let tls = self.dialers[&id].server().unwrap();
        let replica = self.try_start(id).await.unwrap_or_else(|error| panic!("node {id}: {error:?}"));
        let service = replica.peer_service();
        let app = service.clone().into_routes().into_axum_router();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        for ((_, to), link) in &self.links {
            if *to == id {
                link.target.send_replace(Some(listener.local_addr().unwrap()));
            }
        }
        let stop = CancellationToken::new();
        let limits = ListenerLimits { drain_timeout: Duration::from_millis(20), ..ListenerLimits::peer() };
        let serving = net::serve_peers(listener, Arc::new(tls), app, Arc::new(service), limits, stop.clone());
        Node { replica, stop, serving }
    }

    pub(super) async fn try_start(&self, id: u64) -> Result<Replica, StartError> {
        loop {
            let config = ReplicaConfig {
                dial: self.dial(id),
                timing: self.timing,
                timeouts: self.timeouts,
                clock: self.clocks[&id].clone(),
                custody: self.custody[&id].clone(),
                levels: self.levels[&id],
                dialer: self.dialers[&id].clone(),
                ..config(id, self.data_dir(id), self.barrier.clone(), &self.authority)
            };
            match Box::pin(self.start_replica(id, config)).await {
                // The tasks from the node's previous run exit one by one, and the last one releases the log lock.
                Err(
                    StartError::Log(storage::log::LogError::Locked(_))
                    | StartError::State(storage::StateStoreError::Locked(_)),
                ) => tokio::task::yield_now().await,
                started => return started,
            }
        }
    }

    async fn start_replica(&self, id: u64, config: ReplicaConfig) -> Result<Replica, StartError> {
        let (dir, barrier, options) = (config.data_dir.clone(), config.barrier.clone(), self.tuning.log);
        let levels = config.levels;
        let open = move || Stores::open(&dir, CLUSTER, NodeId(id), barrier, levels, options);
        let stores = tokio::task::spawn_blocking(open).await.unwrap()?;
        let disk = self.disks[&id].clone();
        let when_free = move |done: IoCallback| -> IoCallback {
            let disk = disk.clone();
            Box::new(move |result| {
                result.iter().for_each(|()| drop(disk.blocking_lock()));
                done(result);
            })
        };
        let log = Arc::new(AlteredLog::new(stores.log, when_free));
        Replica::start_on(Stores { log, ..stores }, config, self.tuning.retention).await
    }

    pub(super) async fn stop_node(&mut self, id: u64) {
        let Node { replica, stop, serving } = self.nodes.remove(&id).unwrap();
        for ((_, to), link) in &self.links {
            if *to == id {
                link.target.send_replace(None);
            }
        }
        replica.stop().await;
        stop.cancel();
        serving.stopped().await.unwrap();
    }

    /// Stops a node and waits for its background tasks, which can still write to the data directory after
    /// [`Self::stop_node`] has returned. The caller must not hold a handle to the node.
    pub(super) async fn stop_and_release(&mut self, id: u64) {
        let core = Arc::downgrade(&self.node(id).inner);
        Box::pin(self.stop_node(id)).await;
        until("the node's tasks have exited", || core.strong_count() == 0).await;
    }

    pub(super) fn set_days_ahead(&self, id: u64, days: u64) {
        self.clocks[&id].0.store(days, Ordering::Relaxed);
    }

    /// Partitions a node from all others in both directions, or reconnects it.
    pub(super) fn isolate(&self, id: u64, isolated: bool) {
        for ((from, to), link) in &self.links {
            if *from == id || *to == id {
                link.open.send_replace(!isolated);
            }
        }
    }

    /// Cuts or restores the connections that `from` opens to `to`.
    pub(super) fn cut(&self, from: u64, to: u64, is_cut: bool) {
        self.links[&(from, to)].open.send_replace(!is_cut);
    }

    /// Holds back or releases what `from` sends on the connections that it opens to `to`.
    pub(super) fn hold_requests(&self, from: u64, to: u64, held: bool) {
        self.links[&(from, to)].requests.held.send_replace(held);
    }

    /// Holds back or releases what `from` receives on the connections that it opens to `to`.
    pub(super) fn hold_responses(&self, from: u64, to: u64, held: bool) {
        self.links[&(from, to)].responses.held.send_replace(held);
    }

    /// Redirects connections for node `id` to node `to`.
    pub(super) fn redirect(&self, id: u64, to: u64) {
        let address =
            self.links.iter().find(|((_, target), _)| *target == to).and_then(|(_, link)| *link.target.borrow());
        for ((_, target), link) in &self.links {
            if *target == id {
                link.target.send_replace(address);
            }
        }
    }

    pub(super) fn data_dir(&self, id: u64) -> PathBuf {
        self.dir.path().join(id.to_string())
    }

    pub(super) fn issue(&self, cluster: ClusterId, id: u64) -> CertificateAndKey {
        self.authority.issue_node(cluster, NodeId(id), &[], SystemTime::now()).unwrap()
    }

    /// Returns the address of a link to `to`.
    pub(super) fn address_of(&self, to: u64) -> String {
        let (_, link) = self.links.iter().find(|((_, target), _)| *target == to).unwrap();
        link.address.to_string()
    }

    fn dial(&self, from: u64) -> BTreeMap<NodeId, String> {
        let links = self.links.iter().filter(|((source, _), _)| *source == from);
        links.map(|((_, to), link)| (NodeId(*to), link.address.to_string())).collect()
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
            tokio::task::yield_now().await;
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
    }
}

pub(super) async fn wait(replica: &Replica, what: &str, reached: impl Fn(&Metrics) -> bool + Send) -> Metrics {
    replica.inner.raft.wait(Some(LIMIT)).metrics(reached, what).await.unwrap()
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

fn next_number() -> u64 {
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
