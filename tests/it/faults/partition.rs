//! A partitioned or paused node never returns a wrong result, and the other nodes keep serving.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use proto::cluster::v1::{NodeFacts, StatusRequest};
use proto::secrets::v1::secrets_client::SecretsClient;
use testkit::oracle::Counts;
use testkit::outcome::{as_rejection, is_reported_unknown};
use testkit::process::unread_bytes;
use testkit::{Cluster, Oracle, Ticks, WAIT_TIMEOUT, WriteFailure, classify_failure, requests, until, until_async};
use tokio::task::JoinSet;
use tonic::Status;
use tonic::transport::Channel;
use uuid::Uuid;

use crate::support::load::{Load, read, read_all};

/// The number of writers. Each sends to all nodes round-robin, on both sides of a partition.
const WRITERS: usize = 8;
/// The number of acknowledged writes required at each step.
const PROGRESS: u64 = 20;
/// The number of reads sent to a node that must not serve them. The same number of writes is sent.
const PROBES: usize = 8;
/// The response timeout. It exceeds the server's deadline, so that the server's own error arrives first.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// The longest time that a leaderless follower waits before starting an election.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(1_600);
/// The number of times that a leader is paused.
const PAUSES: usize = 3;
/// The size of the smallest request.
const REQUEST_BYTES: u64 = 32;

/// The directions in which the leader's links are cut.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cut {
    Both,
    /// The leader receives no messages.
    Inbound,
    /// The leader's messages are dropped.
    Outbound,
}

#[ignore = "cluster, essential, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitioned_leader_serves_nothing_and_is_replaced() {
    let (cluster, links) = Cluster::with_links(3).await.unwrap();
    let mut followed = TrackedSecret::create(&cluster).await.unwrap();
    let load = Load::start(&cluster, WRITERS).await.unwrap();

    for cut in [Cut::Both, Cut::Inbound, Cut::Outbound] {
        load.progress(PROGRESS).await.unwrap();
        let old = cluster.leader(None).await.unwrap();
        for other in cluster.ids().unwrap().into_iter().filter(|id| *id != old) {
            if cut != Cut::Outbound {
                links.cut(other, old);
            }
            if cut != Cut::Inbound {
                links.cut(old, other);
            }
        }
        // Probe the old leader immediately, while it still believes that it is the leader, and again after the other
        // nodes have elected a new one.
        let early = Probes::start(&cluster, old, &mut followed).unwrap();
        followed.assert_majority_serves(&cluster, old).await;
        let late = Probes::start(&cluster, old, &mut followed).unwrap();
        for probes in [early, late] {
            followed.assert_none_served(probes).await;
        }
        load.progress(PROGRESS).await.unwrap();
        links.heal_all();
        cluster.settled().await.unwrap();
    }
    println!("{:?}", followed.assert_converged(&cluster, load).await);
    until("the digests to be shown as equal", WAIT_TIMEOUT, || {
        let digest = cluster.conclave(["cluster", "digest", "--output", "json"]).run()?.json()?;
        let nodes = digest["nodes"].as_array().unwrap();
        let same = |field: &str| nodes.iter().all(|node| !node[field].is_null() && node[field] == nodes[0][field]);
        Ok((nodes.len() == 3 && same("applied") && same("digest")).then_some(()))
    })
    .unwrap();
}

#[ignore = "cluster, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn isolated_node_keeps_its_raft_term() {
    let (cluster, links) = Cluster::with_links(3).await.unwrap();
    let load = Load::start(&cluster, WRITERS).await.unwrap();
    let mut followed = TrackedSecret::create(&cluster).await.unwrap();
    let leader = cluster.leader(None).await.unwrap();
    let cut_off = cluster.ids().unwrap().into_iter().find(|id| *id != leader).unwrap();
    let term = until_async("both to be in the same term", WAIT_TIMEOUT, async || {
        let [one, other] = [node_status(&cluster, leader).await?.term, node_status(&cluster, cut_off).await?.term];
        Ok((one == other).then_some(one))
    })
    .await
    .unwrap();

    links.isolate(cut_off);
    // The fault is the isolation itself, so let it last: one election timeout to notice that the leader is gone, then
    // three more. The other nodes keep serving.
    let began = Instant::now();
    while began.elapsed() < 4 * ELECTION_TIMEOUT {
        load.progress(1).await.unwrap();
    }
    followed.write_until_acknowledged(&cluster, leader).await.unwrap();
    assert_eq!(node_status(&cluster, cut_off).await.unwrap().term, term);

    // The other nodes may have held an unrelated election.
    let leader = cluster.leader(Some(cut_off)).await.unwrap();
    let term = node_status(&cluster, leader).await.unwrap().term;
    links.heal_all();
    cluster.settled().await.unwrap();
    for id in cluster.ids().unwrap() {
        until_async(&format!("node {id} to follow node {leader} in term {term}"), WAIT_TIMEOUT, async || {
            let facts = node_status(&cluster, id).await?;
            Ok(((facts.term, facts.leader) == (term, Some(leader))).then_some(()))
        })
        .await
        .unwrap();
    }
    println!("{:?}", followed.assert_converged(&cluster, load).await);
}

#[ignore = "cluster, essential, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resumed_leader_serves_nothing_stale() {
    let cluster = Cluster::start(3).unwrap();
    let mut followed = TrackedSecret::create(&cluster).await.unwrap();
    let load = Load::start(&cluster, WRITERS).await.unwrap();

    for _ in 0..PAUSES {
        load.progress(PROGRESS).await.unwrap();
        let sleeper = cluster.leader(None).await.unwrap();
        // Establish the connection before the pause.
        let awake = Probes::connect(&cluster, sleeper).await.unwrap();
        cluster.pause(sleeper).unwrap();
        followed.assert_majority_serves(&cluster, sleeper).await;
        // These requests are the first that the paused node sees when it resumes, while it still believes that it is
        // the leader.
        let port = cluster.node(sleeper).unwrap().client_addr.parse::<SocketAddr>().unwrap().port();
        let before = unread_bytes(port).unwrap();
        let probes = Probes::send(&awake, &mut followed);
        until("the requests to queue up at the paused node", WAIT_TIMEOUT, || {
            let came = unread_bytes(port)?.saturating_sub(before);
            Ok((came >= 2 * PROBES as u64 * REQUEST_BYTES).then_some(()))
        })
        .unwrap();
        cluster.resume(sleeper).unwrap();

        followed.assert_none_stale(probes).await;
        // The first read that it does serve is not stale either.
        assert_eq!(followed.read(&cluster, sleeper).await.unwrap(), followed.count);
        cluster.settled().await.unwrap();
    }
    println!("{:?}", followed.assert_converged(&cluster, load).await);
}

/// A sequentially written secret, and a record of all the test's writes other than the background load.
struct TrackedSecret {
    name: String,
    /// The last acknowledged value, which is the number of writes.
    count: u64,
    ticks: Ticks,
    oracle: Oracle,
}

impl TrackedSecret {
    async fn create(cluster: &Cluster) -> Result<Self> {
        let name = "partition/followed".to_owned();
        let mut node = cluster.secrets(cluster.leader(None).await?)?;
        node.create_secret(requests::create_secret(&name, &Uuid::new_v4().to_string(), "0")).await?;
        Ok(Self { name, count: 0, ticks: Ticks::default(), oracle: Oracle::default() })
    }

    /// Writes the next value to a node, retrying with the same token until it is acknowledged.
    async fn write_until_acknowledged(&mut self, cluster: &Cluster, id: u64) -> Result<()> {
        let next = self.count + 1;
        let token = Uuid::new_v4().to_string();
        let node = cluster.secrets(id)?;
        until_async(&format!("node {id} to acknowledge a write"), WAIT_TIMEOUT, async || {
            let request = requests::put_secret_value(&self.name, &token, &next.to_string());
            let response = tokio::time::timeout(RESPONSE_TIMEOUT, node.clone().put_secret_value(request)).await;
            Ok(response.is_ok_and(|response| response.is_ok()).then_some(()))
        })
        .await?;
        self.count = next;
        Ok(())
    }

    /// Reads the value from a node, retrying until it succeeds.
    async fn read(&self, cluster: &Cluster, id: u64) -> Result<u64> {
        let mut node = cluster.secrets(id)?;
        let seen = until_async(&format!("node {id} to serve a read"), WAIT_TIMEOUT, async || {
            Ok(read(&mut node, &self.name, None).await.ok())
        })
        .await?;
        let (_, value) = seen.context("the secret is gone")?;
        Ok(value.parse()?)
    }

    /// Asserts that the other nodes have a leader, acknowledge writes and serve reads of the written values.
    async fn assert_majority_serves(&mut self, cluster: &Cluster, without: u64) {
        cluster.leader(Some(without)).await.unwrap();
        for id in cluster.ids().unwrap().into_iter().filter(|id| *id != without) {
            self.write_until_acknowledged(cluster, id).await.unwrap();
            assert_eq!(self.read(cluster, id).await.unwrap(), self.count);
        }
    }

    /// Asserts that every probe got an error from the server itself, and none got a value or an acknowledgement.
    async fn assert_none_served(&mut self, probes: Probes) {
        for response in probes.results().await {
            match response {
                ProbeResult::Read(Ok(value)) => panic!("a read returned {value}"),
                ProbeResult::Written(probe, Ok(())) => panic!("{} was acknowledged", probe.secret),
                ProbeResult::Read(Err(status)) => {
                    assert!(as_rejection(&status).is_some(), "not a definite error: {status:?}")
                }
                ProbeResult::Written(probe, Err(status)) => {
                    let clear = as_rejection(&status).is_some() || is_reported_unknown(&status);
                    assert!(clear, "not a definite error: {status:?}");
                    self.settle(&probe, Err(status));
                }
            }
        }
    }

    /// Asserts that no probe read a stale value. Acknowledged writes are checked against the final state.
    async fn assert_none_stale(&mut self, probes: Probes) {
        for response in probes.results().await {
            match response {
                ProbeResult::Read(Ok(value)) => assert_eq!(value, self.count.to_string(), "a stale read"),
                ProbeResult::Read(Err(_)) => {}
                ProbeResult::Written(probe, outcome) => self.settle(&probe, outcome),
            }
        }
    }

    fn settle(&mut self, probe: &Probe, outcome: Result<(), Status>) {
        let Probe { secret, version } = probe;
        match outcome.map_err(|status| classify_failure(&status)) {
            Ok(()) => self.oracle.acknowledged(secret, version, self.ticks.next()),
            Err(WriteFailure::Refused(_)) => self.oracle.refused(secret, version),
            Err(WriteFailure::Unknown(_)) => self.oracle.unknown(secret, version),
        }
    }

    /// Asserts that no acknowledged write was lost and that all nodes have the same state at the same index.
    async fn assert_converged(self, cluster: &Cluster, load: Load) -> Counts {
        let mut oracle = load.stop().await.unwrap();
        oracle.merge(self.oracle.clone());
        cluster.settled().await.unwrap();
        let counts = oracle.check(&read_all(cluster, &oracle).await.unwrap()).unwrap();
        for id in cluster.ids().unwrap() {
            assert_eq!(self.read(cluster, id).await.unwrap(), self.count);
        }
        cluster.common_digest().await.unwrap();
        counts
    }
}

/// A write to a dedicated secret.
struct Probe {
    secret: String,
    version: String,
}

enum ProbeResult {
    Read(Result<String, Status>),
    Written(Probe, Result<(), Status>),
}

/// Reads of the tracked secret and writes to new secrets, all in flight on one node.
struct Probes(JoinSet<ProbeResult>);

impl Probes {
    /// Sends the probes over a new connection. The partition does not affect clients.
    fn start(cluster: &Cluster, id: u64, followed: &mut TrackedSecret) -> Result<Self> {
        Ok(Self::send(&cluster.secrets(id)?, followed))
    }

    /// Returns a connection that has already served a request.
    async fn connect(cluster: &Cluster, id: u64) -> Result<SecretsClient<Channel>> {
        let mut node = cluster.secrets(id)?;
        // Any response will do.
        let _seen = read(&mut node, "partition/none", None).await?;
        Ok(node)
    }

    fn send(node: &SecretsClient<Channel>, followed: &mut TrackedSecret) -> Self {
        let mut probes = JoinSet::new();
        for _ in 0..PROBES {
            let mut node = node.clone();
            let request = requests::secret_value(&followed.name, None);
            probes.spawn(async move {
                let response = with_timeout(node.get_secret_value(request)).await;
                ProbeResult::Read(response.map(|response| response.get_ref().secret_string.clone().unwrap_or_default()))
            });
        }
        for _ in 0..PROBES {
            let version = Uuid::new_v4().to_string();
            let probe = Probe { secret: format!("partition/probe/{version}"), version };
            let value = format!("value of {}", probe.version);
            followed.oracle.sent(&probe.secret, &probe.version, &value, followed.ticks.next());
            let mut node = node.clone();
            let request = requests::create_secret(&probe.secret, &probe.version, &value);
            probes.spawn(async move {
                let response = with_timeout(node.create_secret(request)).await;
                ProbeResult::Written(probe, response.map(drop))
            });
        }
        Self(probes)
    }

    async fn results(self) -> Vec<ProbeResult> {
        self.0.join_all().await
    }
}

async fn with_timeout<T>(
    call: impl Future<Output = Result<tonic::Response<T>, Status>>,
) -> Result<tonic::Response<T>, Status> {
    let late = |_| Err(Status::deadline_exceeded("no response within the server's own deadline"));
    tokio::time::timeout(RESPONSE_TIMEOUT, call).await.unwrap_or_else(late)
}

/// Returns a node's self-reported status.
async fn node_status(cluster: &Cluster, id: u64) -> Result<NodeFacts> {
    let response = tokio::time::timeout(RESPONSE_TIMEOUT, cluster.admin(id)?.status(StatusRequest {})).await;
    let nodes = response.context("no response in time")??.into_inner().nodes;
    let own = nodes.into_iter().find(|node| node.id == id).and_then(|node| node.facts);
    own.context("the node's status does not include itself")
}
