//! A watcher receives every change despite node crashes, and nothing that it is not authorized to see.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};
use std::thread;
use std::time::Duration;

use client::identity::{CreateUserRequest, DeleteUserPolicyRequest, PutUserPolicyRequest};
use proto::secrets::v1 as pb;
use proto::secrets::v1::secrets_client::SecretsClient;
use proto::secrets::v1::watch_secrets_response::Event;
use rustix::process::Signal;
use serde_json::Value;
use testkit::process::signal;
use testkit::{Canary, Cluster, requests, scaled};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use tonic::Streaming;
use tonic::transport::Channel;
use types::limits;
use uuid::Uuid;

use crate::encryption::plaintext_leaks::expect_clean;

/// The number of writes made while nodes are being killed.
const WRITES: usize = 150;
/// The number of revocations.
const REVOCATIONS: usize = 5;
/// The minimum number of watched secrets. More are used if the writes per secret would exceed the limit below.
const SECRETS: usize = 20;
const WRITES_PER_SECRET: usize = 100;
/// A raised version quota, for secrets that happen to get more writes.
const VERSIONS: u64 = 1_000;
const PREFIX: &str = "watched/";
/// The sentinel secret that ends a watch.
const END: &str = "watched/end";
/// The idle time after which the watcher gives up on a node.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for an event that must happen eventually.
const EVENTUAL_TIMEOUT: Duration = Duration::from_mins(2);
const URI: &str = "spiffe://corp/ann";
const ALLOW: &str = r#"{"Version":"2012-10-17","Statement":
    {"Effect":"Allow","Action":"secretsmanager:DescribeSecret","Resource":"*"}}"#;

type Nodes = Vec<SecretsClient<Channel>>;

fn nodes(cluster: &Cluster) -> Nodes {
    cluster.ids().unwrap().iter().map(|id| cluster.secrets(*id).unwrap()).collect()
}

/// Puts a new value, trying each node until one succeeds. Returns the version ID.
async fn put(nodes: &Nodes, name: &str, value: &str) -> String {
    let token = Uuid::new_v4().to_string();
    let until = Instant::now() + EVENTUAL_TIMEOUT;
    for node in nodes.iter().cycle() {
        let request = requests::put_secret_value(name, &token, value);
        match timeout(Duration::from_secs(12), node.clone().put_secret_value(request)).await {
            Ok(Ok(_)) => return token,
            failed => assert!(Instant::now() < until, "{failed:?}"),
        }
        sleep(Duration::from_millis(50)).await;
    }
    unreachable!("there are nodes")
}

async fn create(nodes: &Nodes, name: &str) {
    let request = requests::create_secret(name, &Uuid::new_v4().to_string(), "first");
    nodes[0].clone().create_secret(request).await.unwrap();
}

/// A watcher that automatically resumes on another node.
struct ResumingWatcher {
    nodes: Nodes,
    at: usize,
    request: pb::WatchSecretsRequest,
    stream: Option<Streaming<pb::WatchSecretsResponse>>,
    /// The current version of each secret, as known to this watcher.
    known: BTreeMap<String, String>,
    /// The secret names received on the latest stream.
    events: Vec<String>,
    resets: usize,
}

impl ResumingWatcher {
    fn new(nodes: Nodes) -> Self {
        let request = pb::WatchSecretsRequest {
            name_prefixes: vec![PREFIX.to_owned()],
            include_values: true,
            ..pb::WatchSecretsRequest::default()
        };
        Self { nodes, at: 0, request, stream: None, known: BTreeMap::new(), events: Vec::new(), resets: 0 }
    }

    /// Opens a stream on the next available node.
    async fn begin(&mut self) -> Streaming<pb::WatchSecretsResponse> {
        loop {
            self.at += 1;
            let mut node = self.nodes[self.at % self.nodes.len()].clone();
            if let Ok(Ok(stream)) = timeout(Duration::from_secs(15), node.watch_secrets(self.request.clone())).await {
                self.events.clear();
                return stream.into_inner();
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    async fn next(&mut self) -> Event {
        loop {
            let mut stream = match self.stream.take() {
                Some(stream) => stream,
                None => self.begin().await,
            };
            let Ok(Ok(Some(message))) = timeout(IDLE_TIMEOUT, stream.message()).await else { continue };
            self.stream = Some(stream);
            return self.apply_message(message);
        }
    }

    fn apply_message(&mut self, message: pb::WatchSecretsResponse) -> Event {
        let event = message.event.unwrap();
        assert!(self.events.is_empty() || self.request.after_index <= Some(message.index), "the index went back");
        self.request.after_index = Some(message.index);
        if !message.history.is_empty() {
            self.request.history = message.history;
        }
        match &event {
            Event::Changed(changed) => {
                let name = changed.secret.as_ref().unwrap().name.clone();
                let value = changed.value.as_ref().unwrap();
                assert_eq!(value.version_id, changed.current_version_id);
                self.events.push(name.clone());
                self.known.insert(name, changed.current_version_id.clone());
            }
            Event::Gone(gone) => {
                self.events.push(gone.name.clone());
                self.known.remove(&gone.name);
            }
            Event::Reset(_) => self.resets += 1,
            Event::Synced(_) | Event::Progress(_) => {}
        }
        event
    }

    async fn until(&mut self, is_last: impl Fn(&Event) -> bool) {
        let all = async { while !is_last(&self.next().await) {} };
        timeout(EVENTUAL_TIMEOUT, all).await.expect("the watch should report every change");
    }
}

/// A running `conclave secret watch`, killed on drop.
struct WatchCommand {
    process: Child,
    lines: mpsc::UnboundedReceiver<String>,
}

impl WatchCommand {
    fn start(cluster: &Cluster, arguments: &[&str]) -> Self {
        let program = cluster.conclave([&["secret", "watch"][..], arguments].concat());
        let mut process = program.command().stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
        let printed = BufReader::new(process.stdout.take().unwrap());
        let (sender, lines) = mpsc::unbounded_channel();
        thread::spawn(move || printed.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        Self { process, lines }
    }

    /// Reads lines up to the first one that ends with `end`.
    async fn until(&mut self, end: &str) -> Vec<String> {
        let mut lines = Vec::new();
        while !lines.last().is_some_and(|line: &String| line.ends_with(end)) {
            let line = timeout(EVENTUAL_TIMEOUT, self.lines.recv()).await.expect("the change is printed");
            lines.push(line.expect("the command should keep running"));
        }
        lines
    }

    /// Interrupts the command as Ctrl-C does, and returns its exit code.
    async fn interrupt(mut self) -> Option<i32> {
        signal(self.process.id(), Signal::INT);
        let end = async { while self.lines.recv().await.is_some() {} };
        timeout(EVENTUAL_TIMEOUT, end).await.expect("the command should exit");
        self.process.wait().unwrap().code()
    }
}

impl Drop for WatchCommand {
    fn drop(&mut self) {
        let _gone = self.process.kill();
        let _status = self.process.wait();
    }
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cli_watch_survives_node_crashes() {
    const KEPT: &str = "watched/kept";
    const DELETED: &str = "watched/deleted";
    let cluster = Cluster::start(3).unwrap();
    let nodes = nodes(&cluster);
    for name in [KEPT, DELETED, "other"] {
        create(&nodes, name).await;
    }
    let mut text = WatchCommand::start(&cluster, &["--prefix", PREFIX]);
    // The cluster's first watch starts the change history, so a watch cannot resume from any earlier index.
    text.until("").await;
    let mut version = put(&nodes, KEPT, "second").await;
    let line = text.until(&version).await.pop().unwrap();
    let (after, change) = line.split_once(' ').unwrap();
    assert_eq!(change, format!("changed {KEPT} {version}"));

    // The command is connected to one of these nodes.
    for id in cluster.ids().unwrap() {
        cluster.kill_9(&[id]).unwrap();
        put(&nodes, "other", "later").await;
        version = put(&nodes, KEPT, "later").await;
        let lines = text.until(&version).await;
        assert!(lines.iter().all(|line| line.contains(PREFIX)), "{lines:?}");
        cluster.restart(id).unwrap();
        cluster.settled().await.unwrap();
    }
    cluster.client().unwrap().delete_secret(DELETED).await.unwrap();
    text.until(&format!(" gone {DELETED}")).await;
    assert_eq!(text.interrupt().await, Some(0));

    let mut json = WatchCommand::start(&cluster, &["--prefix", PREFIX, "--after", after, "--output", "json"]);
    let mut events = Vec::new();
    loop {
        let line = json.until("}").await.pop().unwrap();
        let event: Value = serde_json::from_str(&line).unwrap();
        assert!(event["Index"].as_u64() >= after.parse::<u64>().ok(), "{event} after {after}");
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        match event["Event"].as_str().unwrap() {
            "changed" => events.push((text(&event["Secret"]["Name"]), Some(text(&event["CurrentVersionId"])))),
            "gone" => events.push((text(&event["Name"]), None)),
            "synced" => break,
            _ => panic!("{event}"),
        }
    }
    assert_eq!(events, [(KEPT.to_owned(), Some(version)), (DELETED.to_owned(), None)]);
    assert_eq!(json.interrupt().await, Some(0));

    for options in [&[][..], &["--after", after]] {
        assert_eq!(first_warning(&cluster, &[&[KEPT, "watched/typo"], options].concat()), "watched/typo");
    }
}

/// Returns the name in the first warning of `secret watch`, which must be about a missing secret.
fn first_warning(cluster: &Cluster, arguments: &[&str]) -> String {
    let log = cluster.dir().join("watch.log");
    let mut command = cluster.conclave([&["secret", "watch"][..], arguments].concat()).command();
    let process = command.stdout(Stdio::null()).stderr(File::create(&log).unwrap()).spawn().unwrap();
    let _running = WatchCommand { process, lines: mpsc::unbounded_channel().1 };
    let name = testkit::until("a warning", EVENTUAL_TIMEOUT, || {
        let printed = fs::read_to_string(&log)?;
        let before = printed.split_once(" is missing or not permitted").map(|(before, _)| before);
        Ok(before.and_then(|before| before.rsplit(' ').next()).map(str::to_owned))
    });
    name.unwrap()
}

fn is_end(event: &Event) -> bool {
    matches!(event, Event::Changed(changed) if changed.secret.as_ref().is_some_and(|secret| secret.name == END))
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watcher_misses_nothing_across_crashes() {
    let cluster = Cluster::start(3).unwrap();
    let ids = cluster.ids().unwrap();
    let nodes = nodes(&cluster);
    let writes = scaled(WRITES);
    let secrets = SECRETS.max(writes / WRITES_PER_SECRET);
    cluster.client().unwrap().set_quota("versions-per-secret", VERSIONS).await.unwrap();
    let names: Vec<String> = (0..secrets).map(|number| format!("{PREFIX}{number}")).collect();
    for name in &names {
        create(&nodes, name).await;
    }
    let seed = fastrand::u64(..);
    println!("seed {seed}");
    let mut random = fastrand::Rng::with_seed(seed);
    let mut follower = ResumingWatcher::new(nodes.clone());
    follower.until(|event| matches!(event, Event::Synced(_))).await;
    assert_eq!(follower.known.len(), secrets);
    let following = tokio::spawn(async move {
        // No timeout here, because the duration of the writes varies.
        while !is_end(&follower.next().await) {}
        follower
    });

    let writes = writes.div_ceil(2 * ids.len());
    let canary = format!("canary-{}", Uuid::new_v4().simple());
    let mut versions = BTreeMap::new();
    for id in &ids {
        for is_dead in [false, true] {
            if is_dead {
                cluster.kill_9(&[*id]).unwrap();
            }
            for _ in 0..writes {
                let name = &names[random.usize(..secrets)];
                versions.insert(name.clone(), put(&nodes, name, &canary).await);
            }
        }
        cluster.restart(*id).unwrap();
        cluster.settled().await.unwrap();
    }
    create(&nodes, END).await;
    let mut follower =
        timeout(EVENTUAL_TIMEOUT, following).await.expect("the watch should report every change").unwrap();
    for (name, version) in &versions {
        assert_eq!(follower.known.get(name), Some(version), "{name}");
    }

    // Disconnect while some secrets change and all nodes restart from their checkpoints.
    follower.stream = None;
    let changed: BTreeSet<&String> = names.iter().take(secrets / 2).collect();
    for name in &changed {
        put(&nodes, name, &canary).await;
    }
    cluster.conclave(["cluster", "snapshot"]).run().unwrap().success().unwrap();
    cluster.kill_9(&ids).unwrap();
    cluster.restart_all(&ids).unwrap();
    cluster.settled().await.unwrap();
    follower.until(|event| matches!(event, Event::Synced(_))).await;
    assert_eq!((follower.events.iter().collect::<BTreeSet<_>>(), follower.resets), (changed, 0));

    // A node without a quorum must not report that the watcher is up to date.
    follower.until(|event| matches!(event, Event::Progress(_))).await;
    let alone = follower.at % ids.len();
    let others: Vec<u64> = ids.iter().enumerate().filter(|(at, _)| *at != alone).map(|(_, id)| *id).collect();
    for id in others.iter() {
        cluster.pause(*id).unwrap();
    }
    let mut stream = follower.stream.take().unwrap();
    let silence = timeout(limits::WATCH_PROGRESS + Duration::from_secs(2), stream.message()).await;
    for id in others.iter() {
        cluster.resume(*id).unwrap();
    }
    assert!(!matches!(silence, Ok(Ok(Some(_)))), "{silence:?}");
    expect_clean(&cluster, &Canary::new([("a value", canary.as_bytes())]).unwrap(), "after a watch");
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watcher_sees_nothing_after_revocation() {
    let cluster = Cluster::start(3).unwrap();
    let ids = cluster.ids().unwrap();
    let nodes = nodes(&cluster);
    let identity = cluster.client().unwrap().identity();
    let user_name = "ann".to_owned();
    identity.create_user(CreateUserRequest { user_name: user_name.clone(), ..Default::default() }).await.unwrap();
    let bind = ["iam", "bind-certificate", "--certificate-uri", URI, "--user-name", "ann"];
    cluster.conclave(bind).run().unwrap().success().unwrap();
    let policy_name = "own".to_owned();
    for turn in 0..scaled(REVOCATIONS) {
        let user_name = user_name.clone();
        let policy_name = policy_name.clone();
        let name = format!("{PREFIX}{turn}");
        create(&nodes, &name).await;
        let allow = PutUserPolicyRequest {
            user_name: user_name.clone(),
            policy_name: policy_name.clone(),
            policy_document: ALLOW.to_owned(),
        };
        identity.put_user_policy(allow).await.unwrap();
        let mut watcher = SecretsClient::new(cluster.channel_as(ids[turn % ids.len()], URI).unwrap());
        let request = pb::WatchSecretsRequest { secret_ids: vec![name.clone()], ..pb::WatchSecretsRequest::default() };
        let mut stream = watcher.watch_secrets(request).await.unwrap().into_inner();
        let mut next = async || stream.message().await.unwrap().unwrap().event.unwrap();
        assert!(matches!(next().await, Event::Changed(_)));
        assert!(matches!(next().await, Event::Synced(_)));

        identity.delete_user_policy(DeleteUserPolicyRequest { user_name, policy_name }).await.unwrap();
        let later = requests::put_secret_value(&name, &Uuid::new_v4().to_string(), "later");
        nodes[(turn + 1) % nodes.len()].clone().put_secret_value(later).await.unwrap();
        let events = timeout(EVENTUAL_TIMEOUT, async {
            loop {
                match next().await {
                    Event::Progress(_) => {}
                    event => return event,
                }
            }
        });
        let events = events.await.expect("the watcher should be notified");
        assert!(matches!(&events, Event::Gone(gone) if gone.name == name), "turn {turn}: {events:?}");
    }
}
