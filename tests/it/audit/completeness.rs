//! No secret value is returned without an audit record, whatever happens to the node.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use anyhow::{Result, bail};
use proto::audit::v1::audit_client::AuditClient;
use proto::audit::v1::{LookupAttribute, SearchEventsRequest};
use serde_json::{Value, json};
use testkit::{Cluster, Node, SignedClient, SmallDisk, Strace, WAIT_TIMEOUT, requests, scaled, until, until_async};
use tokio::task::JoinSet;
use tonic::Code;
use uuid::Uuid;

use crate::faults::disk_full::make_leader;
use crate::faults::fsync::{SLOW_SYNC, assert_synced_before, response_times};
use crate::support::bulk::SHORT_LOG;

const SECRET: &str = "recorded";
const READERS: usize = 8;
/// The number of times that the serving node is killed.
const CRASHES: usize = 5;
/// The number of further crashes that a test may need before one interrupts a batch of records.
const MAX_EXTRA_CRASHES: usize = 20;
/// The number of reads served before each crash.
const READS: usize = 150;
/// The number of sequential reads made under strace.
const WATCHED_READS: usize = 100;
const SMALL_DISK_BYTES: u64 = 24 << 20;

/// The number of mixed requests.
const REQUESTS: usize = 400;
const SENDERS: usize = 4;

/// The IDs of the requests that returned a secret value.
type ServedRequests = Arc<Mutex<BTreeSet<String>>>;

/// Spawns readers that run until the node stops responding.
async fn read_until_failure(cluster: &Cluster, node: u64, served: &ServedRequests) -> Result<JoinSet<()>> {
    let mut readers = JoinSet::new();
    for _ in 0..READERS {
        let mut client = cluster.secrets(node)?;
        let served = served.clone();
        readers.spawn(async move {
            while let Ok(response) = client.get_secret_value(requests::secret_value(SECRET, None)).await {
                let id = response.metadata().get("conclave-request-id").unwrap().to_str().unwrap().to_owned();
                served.lock().unwrap().insert(id);
            }
        });
    }
    Ok(readers)
}

/// Calls `take` for each audit event that matches a lookup attribute on `node`.
async fn each_event(
    cluster: &Cluster,
    node: u64,
    (key, value): (&str, &str),
    mut take: impl FnMut(&Value),
) -> Result<()> {
    let mut client = AuditClient::new(cluster.channel(node)?).max_decoding_message_size(64 << 20);
    let attribute = LookupAttribute { attribute_key: key.to_owned(), attribute_value: value.to_owned() };
    let mut next_token = None;
    loop {
        let lookup_attributes = vec![attribute.clone()];
        let request =
            SearchEventsRequest { lookup_attributes, max_results: Some(1_000), next_token, ..Default::default() };
        // A search is rejected during an election, for example if the node that was just killed had become the leader.
        let search = async || match client.search_events(request.clone()).await {
            Err(status) if testkit::outcome::is_unavailable(&status) => Ok(None),
            response => Ok(Some(response?.into_inner())),
        };
        let page = until_async("a page of events", WAIT_TIMEOUT, search).await?;
        for event in page.events {
            take(&serde_json::from_str(&event.cloud_trail_event)?);
        }
        next_token = page.next_token;
        if next_token.is_none() {
            return Ok(());
        }
    }
}

/// Returns the request IDs of the secret reads that `node` finds in the audit trail.
async fn recorded(cluster: &Cluster, node: u64) -> Result<BTreeSet<String>> {
    let mut ids = BTreeSet::new();
    let take = |event: &Value| ids.extend(event["requestID"].as_str().map(str::to_owned));
    each_event(cluster, node, ("EventName", "GetSecretValue"), take).await?;
    Ok(ids)
}

/// Request counts by event name and error code. The code is empty for a success.
type Counts = BTreeMap<(String, String), u64>;

/// Clients of one node, with one client for each kind of request outcome.
#[derive(Clone)]
struct Senders {
    root: SignedClient,
    /// A user without permissions.
    powerless: SignedClient,
    /// A client with a valid access key ID but the wrong secret key.
    guessing: SignedClient,
}

impl Senders {
    async fn of(root: SignedClient) -> Result<Self> {
        let mut users = Vec::new();
        for name in ["anna", "bert"] {
            root.iam("CreateUser", &[("UserName", name)]).await?;
            let key = root.iam("CreateAccessKey", &[("UserName", name)]).await?;
            users.push(root.with_key(key.element("AccessKeyId")?, key.element("SecretAccessKey")?));
        }
        let [powerless, other] = &users[..] else { bail!("two users") };
        Ok(Self { powerless: powerless.clone(), guessing: other.with_secret("wrong"), root })
    }

    /// Sends a mix of requests sequentially.
    async fn send(self, numbers: impl Iterator<Item = usize>) -> Result<Counts> {
        let secret = json!({"SecretId": SECRET}).to_string();
        let kinds = [
            (&self.root, "GetSecretValue", "GetSecretValue", &*secret),
            (&self.powerless, "DescribeSecret", "DescribeSecret", &*secret),
            (&self.guessing, "GetSecretValue", "GetSecretValue", &*secret),
            (&self.root, "PutSecretValue", "PutSecretValue", "{"),
            (&self.root, "MakeCoffee", "UnknownOperation", "{}"),
        ];
        let mut connection = self.root.connect().await?;
        let mut counts = Counts::new();
        for number in numbers {
            let (client, operation, event, body) = kinds[number % kinds.len()];
            if !connection.is_open() {
                connection = self.root.connect().await?;
            }
            let request = client.sign(client.request(operation, body), SystemTime::now())?;
            let code = connection.send(request).await?.error_code();
            // CloudTrail uses a shorter code.
            let code = if code == "AccessDeniedException" { "AccessDenied".to_owned() } else { code };
            *counts.entry((event.to_owned(), code)).or_default() += 1;
        }
        Ok(counts)
    }
}

#[ignore = "cluster, essential"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_request_outcome_is_recorded() {
    let requests = scaled(REQUESTS);
    let cluster = Cluster::start(1).unwrap();
    let node = cluster.ids().unwrap()[0];
    let root = cluster.signed(node).unwrap();
    root.call("CreateSecret", &json!({"Name": SECRET, "SecretString": "value"})).await.unwrap();
    let senders = Senders::of(root).await.unwrap();
    let sending: JoinSet<_> =
        (0..SENDERS).map(|first| senders.clone().send((first..requests).step_by(SENDERS))).collect();
    let mut sent = Counts::new();
    for (kind, count) in sending.join_all().await.into_iter().flat_map(Result::unwrap) {
        *sent.entry(kind).or_default() += count;
    }
    assert!(sent.len() >= 5 && sent.values().sum::<u64>() == requests as u64, "{sent:?}");

    let names: BTreeSet<String> = sent.keys().map(|(name, _)| name.clone()).collect();
    let mut found = Counts::new();
    let equal = until_async("the records of all requests", WAIT_TIMEOUT, async || {
        found.clear();
        for name in &names {
            let take = |event: &Value| {
                let code = event["errorCode"].as_str().unwrap_or_default().to_owned();
                let count = event["additionalEventData"]["count"].as_u64().unwrap_or(1);
                *found.entry((name.clone(), code)).or_default() += count;
            };
            each_event(&cluster, node, ("EventName", name), take).await?;
        }
        Ok((found == sent).then_some(()))
    })
    .await;
    assert!(equal.is_ok(), "{equal:?}: {sent:?} were sent, and {found:?} are recorded");
}

#[ignore = "cluster, python"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_value_served_is_recorded_despite_crashes() {
    let cluster = Cluster::start(3).unwrap();
    let leader = cluster.leader(None).await.unwrap();
    let [victim, other] = cluster.ids().unwrap().into_iter().filter(|id| *id != leader).collect::<Vec<_>>()[..] else {
        panic!("three nodes")
    };
    let create = requests::create_secret(SECRET, &Uuid::new_v4().to_string(), "value");
    cluster.secrets(leader).unwrap().create_secret(create).await.unwrap();
    let served = ServedRequests::default();
    for _ in 0..scaled(CRASHES) {
        kill_during_reads(&cluster, victim, &served).await.unwrap();
    }

    // Another node has all the records, even when the serving node is down.
    let served = served.lock().unwrap().clone();
    until_async("the records to be copied", WAIT_TIMEOUT, async || {
        Ok(served.is_subset(&recorded(&cluster, other).await?).then_some(()))
    })
    .await
    .unwrap();
    let verified = cluster.conclave(["audit", "verify", "--output", "json"]).run().unwrap().json().unwrap();
    assert_eq!(verified["nodes"].as_array().unwrap().len(), 3, "{verified}");
    println!("{} reads are recorded", served.len());

    // Offline verification needs an anchor, and a node that is killed within a second of each start has none.
    until("the victim to anchor its records", WAIT_TIMEOUT, || {
        let anchors = cluster.conclave(["audit", "anchors"]).run()?.success()?;
        Ok(anchors.lines().any(|line| line.split(' ').nth(2) == Some(&victim.to_string())).then_some(()))
    })
    .unwrap();
    cluster.kill_9(&[victim]).unwrap();
    assert!(served.is_subset(&recorded(&cluster, other).await.unwrap()));
    verify_offline(&cluster, &cluster.node(victim).unwrap(), &cluster.node(other).unwrap()).unwrap();
    cluster.restart(victim).unwrap();
    cluster.settled().await.unwrap();
}

#[ignore = "cluster, essential"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_machine_records_survive_node_crash() {
    let cluster = Cluster::start_with(3, &[("CONCLAVE_AUDIT_DURABLE", "two-machines")]).unwrap();
    let leader = cluster.leader(None).await.unwrap();
    let victim = cluster.ids().unwrap().into_iter().find(|id| *id != leader).unwrap();
    let create = requests::create_secret(SECRET, &Uuid::new_v4().to_string(), "value");
    cluster.secrets(leader).unwrap().create_secret(create).await.unwrap();
    let served = ServedRequests::default();
    // A crash right after a batch was written leaves nothing to the witnesses, so continue until one does.
    for crash in 1..=MAX_EXTRA_CRASHES + scaled(CRASHES) {
        if crash % 2 == 0 {
            make_leader(&cluster, victim).await.unwrap();
        }
        kill_during_reads(&cluster, victim, &served).await.unwrap();
        if crash >= scaled(CRASHES) {
            let served = served.lock().unwrap().clone();
            let witnessed = count_witnessed(&cluster, leader, victim, &served).await.unwrap();
            if witnessed > 0 {
                println!("{} reads are recorded, {witnessed} of them only by a witness", served.len());
                return;
            }
        }
    }
    panic!("no read was recorded through a witness");
}

/// Waits until `node` finds a record of every read that `victim` served. Returns how many only a witness recorded.
async fn count_witnessed(cluster: &Cluster, node: u64, victim: u64, served: &BTreeSet<String>) -> Result<usize> {
    until_async("the witnesses' records", WAIT_TIMEOUT, async || {
        let mut own = BTreeSet::new();
        let mut witnessed = BTreeSet::new();
        let take = |event: &Value| {
            let is_own = event["additionalEventData"]["node"] == victim;
            assert!(is_own || event["errorCode"] == "OutcomeUnknown", "{event}");
            let id = event["requestID"].as_str().unwrap();
            // A read that was rejected during an election never reached the secret.
            if served.contains(id) {
                assert!(event["resources"][0]["ARN"].as_str().is_some_and(|arn| arn.contains(SECRET)), "{event}");
                if is_own { &mut own } else { &mut witnessed }.insert(id.to_owned());
            }
        };
        each_event(cluster, node, ("EventName", "GetSecretValue"), take).await?;
        let unwritten = served - &own;
        Ok(unwritten.is_subset(&witnessed).then_some(unwritten.len()))
    })
    .await
}

/// Kills a node while clients read from it, then restarts it.
async fn kill_during_reads(cluster: &Cluster, victim: u64, served: &ServedRequests) -> Result<()> {
    let count = || served.lock().unwrap().len();
    let before = count();
    let mut readers = JoinSet::new();
    until_async("reads to succeed", WAIT_TIMEOUT, async || {
        while let Some(ended) = readers.try_join_next() {
            ended?;
        }
        // Readers stop at their first error, so an election can stop all of them before the node is killed.
        if readers.is_empty() {
            readers = read_until_failure(cluster, victim, served).await?;
        }
        Ok((count() >= before + READS).then_some(()))
    })
    .await?;
    cluster.kill_9(&[victim])?;
    while let Some(ended) = readers.join_next().await {
        ended?;
    }
    cluster.restart(victim)?;
    cluster.settled().await.map(drop)
}

/// Verifies a copy of a node's audit trail offline in two ways: with the CLI, using another node's keyring, and with
/// the manual's example. Also checks that tampering is detected.
fn verify_offline(cluster: &Cluster, node: &Node, other: &Node) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let path = |name: &str| dir.path().join(name).display().to_string();
    let anchors = cluster.conclave(["audit", "anchors"]).run()?.success()?;
    fs::write(path("anchors"), &anchors)?;
    let config = other.data_dir.with_file_name("conclave.toml");
    let verify = |copy: &str, extract: &str| {
        let copy = path(copy);
        let anchors = path("anchors");
        let extract = path(extract);
        let arguments =
            ["audit", "verify", "--offline", &copy, "--anchors", &anchors, "--extract", &extract, "--config"];
        cluster
            .conclave(arguments.map(str::to_owned).into_iter().chain([config.display().to_string()]))
            .run()?
            .success()
    };
    copy_files(&node.data_dir.join("audit"), &dir.path().join("copy"))?;
    let verified = verify("copy", "runs")?;
    assert!(verified.starts_with(&format!("node {}: the records of ", node.id)), "{verified}");

    let program =
        &fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/examples/verify_audit_trail.py"))?;
    let seen = cluster.python(&["-c", program, &path("runs"), &path("anchors")])?.run()?.success()?;
    assert!(seen.contains(&format!("node {}: verified up to record", node.id)), "{seen}");
    let mut runs = fs::read(path("runs"))?;
    // Only a change before an anchor is detectable.
    let first_record = first_record_offset(&runs, node.id);
    runs[first_record] ^= 1;
    fs::write(path("changed"), runs)?;
    let changed = cluster.python(&["-c", program, &path("changed"), &path("anchors")])?.run()?;
    assert!(changed.success().is_err());
    Ok(())
}

/// Returns where a node's first record starts in the output of `--extract`.
fn first_record_offset(runs: &[u8], node: u64) -> usize {
    const RUN_HEADER_BYTES: usize = 56;
    let field = |at: usize| u64::from_le_bytes(runs[at..at + 8].try_into().unwrap());
    let mut run = 0;
    while field(run) != node {
        run += RUN_HEADER_BYTES + usize::try_from(field(run + 16)).unwrap();
    }
    run + RUN_HEADER_BYTES + size_of::<u32>()
}

fn copy_files(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_files(&entry.path(), &target)?
        } else {
            _ = fs::copy(entry.path(), target)?
        }
    }
    Ok(())
}

#[ignore = "cluster, mount"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_audit_disk_rejects_reads() {
    let cluster = Cluster::start_with(3, &SHORT_LOG).unwrap();
    let leader = cluster.leader(None).await.unwrap();
    let victim = cluster.ids().unwrap().into_iter().find(|id| *id != leader).unwrap();
    let create = requests::create_secret(SECRET, &Uuid::new_v4().to_string(), "value");
    cluster.secrets(leader).unwrap().create_secret(create).await.unwrap();
    cluster.kill_9(&[victim]).unwrap();
    let disk = SmallDisk::mount_over(&cluster.node(victim).unwrap().data_dir.join("audit"), SMALL_DISK_BYTES).unwrap();
    cluster.restart(victim).unwrap();
    cluster.settled().await.unwrap();
    make_leader(&cluster, victim).await.unwrap();
    disk.fill(0).unwrap();

    let served = ServedRequests::default();
    let mut readers = read_until_failure(&cluster, victim, &served).await.unwrap();
    while let Some(ended) = readers.join_next().await {
        ended.unwrap();
    }
    let mut client = cluster.secrets(victim).unwrap();
    let rejected = client.get_secret_value(requests::secret_value(SECRET, None)).await.unwrap_err();
    assert_eq!(rejected.code(), Code::Unavailable);
    assert!(rejected.message().contains("its audit trail disk is full"), "{rejected}");
    cluster.secrets(leader).unwrap().get_secret_value(requests::secret_value(SECRET, None)).await.unwrap();
    // The victim was the leader, so another node takes over.
    cluster.leader(Some(victim)).await.unwrap();
    // Settings may be what has filled the disk.
    let at_victim = [("CONCLAVE_ENDPOINTS", cluster.node(victim).unwrap().client_addr)];
    for change in ["cluster config unset audit.file", "cluster config set audit.max_bytes=1GiB"] {
        cluster.conclave(change.split(' ')).envs(at_victim.clone()).run().unwrap().success().unwrap();
    }

    disk.free().unwrap();
    until_async("the node to serve again", WAIT_TIMEOUT, async || {
        Ok(client.get_secret_value(requests::secret_value(SECRET, None)).await.is_ok().then_some(()))
    })
    .await
    .unwrap();
    until_async("the records to be copied", WAIT_TIMEOUT, async || {
        let copied = recorded(&cluster, leader).await?;
        Ok(served.lock().unwrap().is_subset(&copied).then_some(()))
    })
    .await
    .unwrap();
}

#[ignore = "cluster, strace"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn record_is_synced_before_response() {
    // Use a single node, so that it writes no audit records for peers.
    let cluster = Cluster::start(1).unwrap();
    let node = cluster.nodes().unwrap().remove(0);
    let mut client = cluster.secrets(node.id).unwrap();
    client.create_secret(requests::create_secret(SECRET, &Uuid::new_v4().to_string(), "value")).await.unwrap();

    let strace = cluster.provision().strace().unwrap();
    let calls = ["pwrite64", "fdatasync", "write", "writev", "sendto", "sendmsg"];
    let watched = Strace::attach(strace, node.pid, &calls, &["-e", SLOW_SYNC]).unwrap();
    for _ in 0..=WATCHED_READS {
        client.get_secret_value(requests::secret_value(SECRET, None)).await.unwrap();
    }
    let calls = watched.finish().unwrap();
    let responses = response_times(&calls, &node, WATCHED_READS);
    assert_synced_before(&responses, &calls, &node.data_dir.join("audit").join("log"));
}
