//! Rotations continue across leader changes, and each completes exactly once.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use client::{
    Client, CreateRotator, CreateSecret, PutSecretValue, RotateSecret, RotatorKind, SecretValue,
    UpdateSecretVersionStage,
};
use proto::rotator::v1::rotator_server::{Rotator, RotatorServer};
use proto::rotator::v1::{RotateRequest, RotateResponse, Step};
use proto::secrets::v1::RestoreSecretRequest;
use serde_json::Value;
use testkit::{Canary, Cluster, scaled};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};
use uuid::Uuid;

use crate::encryption::plaintext_leaks::expect_clean;
use crate::support::health::{Health, succeed};

/// The duration of the storm, during which the leader changes every second.
const STORM_SECONDS: u64 = 5;
/// The number of secrets rotated during the storm.
const SECRETS: usize = 25;
/// The number of concurrent readers.
const READERS: usize = 16;
/// The extra time allowed per rotation when many are due at once.
const TIME_PER_ROTATION: Duration = Duration::from_millis(400);
/// The timeout for the remaining rotations after the last leader change.
const ROTATION_TIMEOUT: Duration = Duration::from_secs(120);

/// A typical custom rotator service, with its own identity.
struct CustomRotator {
    client: Client,
    /// The duration of each step.
    pause: Duration,
    /// A unique marker embedded in each generated value.
    mark: String,
    /// The number of executions of each step of each rotation.
    calls: Arc<Mutex<BTreeMap<(String, i32), usize>>>,
    /// For each secret, the step that hangs indefinitely, and whether it hangs after (true) or before (false) doing its
    /// work.
    halts: BTreeMap<String, (Step, bool)>,
    /// The number of hanging calls.
    halted: watch::Sender<usize>,
}

#[tonic::async_trait]
impl Rotator for CustomRotator {
    async fn rotate(&self, request: Request<RotateRequest>) -> Result<Response<RotateResponse>, Status> {
        let request = request.into_inner();
        *self.calls.lock().unwrap().entry((request.secret_id.clone(), request.step)).or_default() += 1;
        let secret = request.secret_id.as_str();
        let token = request.client_request_token.as_str();
        self.halt(&request, false).await;
        sleep(self.pause).await;
        let done = match request.step() {
            Step::CreateSecret => {
                // Use a deterministic value, so that the step is idempotent.
                let value = SecretValue::string(format!("{} {token}", self.mark));
                let put = PutSecretValue::new(secret, value).client_request_token(token).version_stage("AWSPENDING");
                self.client.put_secret_value(put).await.map(drop)
            }
            Step::FinishSecret => self.finish(secret, token).await,
            Step::SetSecret | Step::TestSecret | Step::Unspecified => Ok(()),
        };
        self.halt(&request, true).await;
        done.map(|()| Response::new(RotateResponse {})).map_err(|error| Status::internal(error.to_string()))
    }
}

impl CustomRotator {
    fn quick(cluster: &Cluster) -> Self {
        Self {
            client: cluster.client().unwrap(),
            pause: Duration::from_millis(20),
            mark: "made".to_owned(),
            calls: Arc::default(),
            halts: BTreeMap::new(),
            halted: watch::Sender::default(),
        }
    }

    /// Hangs if this is the first call of the step chosen for this secret.
    async fn halt(&self, request: &RotateRequest, is_done: bool) {
        let is_first = self.calls.lock().unwrap()[&(request.secret_id.clone(), request.step)] == 1;
        if is_first && self.halts.get(&request.secret_id) == Some(&(request.step(), is_done)) {
            self.halted.send_modify(|halted| *halted += 1);
            std::future::pending().await
        }
    }

    async fn finish(&self, secret: &str, token: &str) -> Result<(), client::Error> {
        let versions = self.client.describe_secret(secret).await?.version_ids_to_stages;
        let current = versions.iter().find(|(_, stages)| stages.iter().any(|stage| stage == "AWSCURRENT"));
        let Some((current, _)) = current.filter(|(current, _)| *current != token) else { return Ok(()) };
        let moved = UpdateSecretVersionStage::new(secret, "AWSCURRENT");
        let moved = moved.move_to_version_id(token).remove_from_version_id(current.as_str());
        self.client.update_secret_version_stage(moved).await.map(drop)
    }
}

async fn serve(own: CustomRotator) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let router = tonic::transport::Server::builder().add_service(RotatorServer::new(own));
    tokio::spawn(router.serve_with_incoming(TcpListenerStream::new(listener)));
    address
}

/// Returns the result of a secret's last rotation, or `None` while it is in progress.
async fn result(client: &Client, secret: &str) -> Option<String> {
    let progress = client.describe_rotation(secret).await.ok()?.progress?;
    progress.ended.map(|(_, result)| result)
}

/// Waits for a rotation to finish and returns its result.
async fn wait_for_result(client: &Client, secret: &str, timeout: Instant) -> String {
    loop {
        if let Some(result) = result(client, secret).await {
            return result;
        }
        assert!(Instant::now() < timeout, "{secret}: {:?}", client.describe_rotation(secret).await);
        sleep(Duration::from_millis(200)).await;
    }
}

/// Starts rotations and returns the IDs of the versions that they create.
async fn rotate<'a>(
    client: &Client,
    function: &str,
    secrets: impl IntoIterator<Item = &'a String>,
) -> BTreeMap<String, String> {
    let mut versions = BTreeMap::new();
    for secret in secrets {
        let rotated = client.rotate_secret(RotateSecret::new(secret).rotation_lambda_arn(function)).await.unwrap();
        versions.insert(secret.clone(), rotated.version_id.unwrap());
    }
    versions
}

/// Some secrets rotate during a storm of leader changes. For each of the others, the leader crashes at a different
/// point in the rotation. The last leader resumes all rotations after a ten-second delay.
#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rotations_complete_once_across_leader_changes() {
    // An interrupted step may count as a function failure, because the storm also affects the function's own calls.
    let retries = ("CONCLAVE_ROTATION_RETRY_AFTER_S", "[1, 1, 1, 2, 2, 5, 5, 10, 10, 10]");
    let cluster = Cluster::start_with(3, &[retries, ("CONCLAVE_ROTATION_PER_SECOND", "100")]).unwrap();
    let client = cluster.client().unwrap();
    let create = async |name: String| {
        client.create_secret(CreateSecret::new(name).value(SecretValue::string("first"))).await.unwrap().arn
    };
    let mark = format!("canary-{}", Uuid::new_v4().simple());
    // No leader lasts long enough during the storm to complete a rotation.
    let mut own =
        CustomRotator { pause: Duration::from_millis(300), mark: mark.clone(), ..CustomRotator::quick(&cluster) };
    // Hang both before and after the work of each step.
    let steps = [Step::CreateSecret, Step::SetSecret, Step::TestSecret, Step::FinishSecret];
    for halt in steps.into_iter().flat_map(|step| [(step, false), (step, true)]) {
        let arn = create(format!("killed/{}", own.halts.len())).await;
        own.halts.insert(arn, halt);
    }
    let halts = own.halts.clone();
    let mut halted = own.halted.subscribe();
    let calls = Arc::clone(&own.calls);
    let url = format!("http://{}", serve(own).await);
    let rotator = CreateRotator::new("own", RotatorKind::Grpc { url: url.clone() }).at_once(64);
    let function = client.create_rotator(rotator).await.unwrap();
    assert_eq!(function, "arn:aws:lambda:us-east-1:123456789012:function:own");

    let mut secrets = Vec::new();
    for number in 0..scaled(SECRETS) {
        secrets.push(create(format!("storm/{number}")).await);
    }
    let mut versions = rotate(&client, &function, &secrets).await;
    let end = Instant::now() + Duration::from_secs(scaled(STORM_SECONDS));
    while Instant::now() < end {
        // Some transfers fail because the cluster has no leader yet.
        let _refused = client.transfer_leader(None).await;
        sleep(Duration::from_secs(1)).await;
    }
    versions.extend(rotate(&client, &function, halts.keys()).await);
    tokio::time::timeout(ROTATION_TIMEOUT, halted.wait_for(|halted| *halted == halts.len())).await.unwrap().unwrap();
    let leader = cluster.leader(None).await.unwrap();
    cluster.kill_9(&[leader]).unwrap();
    cluster.restart(leader).unwrap();

    let deadline = Instant::now() + ROTATION_TIMEOUT;
    for (arn, version) in &versions {
        wait_for_result(&client, arn, deadline).await;
        let progress = client.describe_rotation(arn).await.unwrap().progress.unwrap();
        assert_eq!(progress.ended.as_ref().unwrap().1, "succeeded", "{:?}: {progress:?}", halts.get(arn));
        assert_eq!(progress.version_id, *version);
        let described = client.describe_secret(arn).await.unwrap();
        assert_eq!(described.version_ids_to_stages.len(), 2, "{arn}: {:?}", described.version_ids_to_stages);
        let secret = client.get_secret_value(arn).await.unwrap();
        assert_eq!(secret.value.expose_str(), Some(format!("{mark} {version}").as_str()));
    }
    let repeated = calls.lock().unwrap().values().filter(|count| **count > 1).count();
    println!("{} rotations, {repeated} repeated steps", versions.len());
    cluster.settled().await.unwrap();
    cluster.common_digest().await.unwrap();
    let scanner = Canary::new([("a value", mark), ("a rotator", url)]).unwrap();
    expect_clean(&cluster, &scanner, "before a checkpoint");
    cluster.conclave(["cluster", "snapshot"]).run().unwrap().success().unwrap();
    expect_clean(&cluster, &scanner, "after a checkpoint");
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cli_registers_rotators_and_shows_rotations() {
    let cluster = Cluster::start(1).unwrap();
    let client = cluster.client().unwrap();
    let run = |arguments: &[&str]| {
        let done = cluster.conclave(arguments.iter().chain(&["--output", "json"])).run().unwrap();
        (done.code, serde_json::from_str::<Value>(&done.stdout).unwrap_or_default(), done.stderr)
    };
    let address = serve(CustomRotator::quick(&cluster)).await;
    let url = format!("http://{address}");
    let (status, created, errors) = run(&["rotator", "create", "own", "--grpc-url", &url]);
    assert_eq!(status, Some(0), "{errors}");
    let arn = created["arn"].as_str().unwrap().to_owned();

    // A dev cluster allows rotators to reach local databases.
    assert_eq!(run(&["rotator", "create", "pg", "--builtin", "postgres"]).0, Some(0));
    let (_, listed, _) = run(&["rotator", "list"]);
    assert_eq!(listed["rotators"][1]["kind"]["allow_users"][0], "*", "{listed}");
    assert_eq!(listed["rotators"][0]["kind"]["grpc_url"], url.as_str());
    assert_eq!(run(&["rotator", "create", "none"]).0, Some(2));
    assert_eq!(run(&["rotator", "create", "no name", "--grpc-url", &url]).0, Some(1));

    client.create_secret(CreateSecret::new("a").value(SecretValue::string("first"))).await.unwrap();
    assert_eq!(run(&["rotator", "test", "own", "a"]).1["passed"], true);
    for (rotator, hint) in [(&[][..], "--rotator NAME"), (&["--rotator", "typo"], "the rotator typo does not exist")] {
        let (status, _, errors) = run(&[&["secret", "rotate", "a"], rotator].concat());
        assert!(status == Some(1) && errors.contains(hint), "{errors}");
    }
    let (status, shown, errors) = run(&["secret", "rotate", "a", "--rotator", &arn, "--wait"]);
    assert_eq!(status, Some(0), "{errors}");
    assert_eq!((&shown["progress"]["result"], &shown["enabled"]), (&"succeeded".into(), &true.into()), "{shown}");
    assert_eq!(shown["progress"]["done"].as_array().unwrap().len(), 4);
    assert_eq!(run(&["secret", "rotation", "a", "--retry"]).0, Some(1));
    assert_eq!(run(&["secret", "rotation", "a", "--dry-run"]).1["progress"]["task"], "test");
    // A dry run does not re-enable a canceled rotation.
    assert_eq!(run(&["secret", "rotation", "a", "--cancel"]).0, Some(0));
    let (status, _, errors) = run(&["secret", "rotation", "a", "--dry-run"]);
    assert!(status == Some(1) && errors.contains("conclave rotator test own a"), "{errors}");
    assert_eq!(run(&["secret", "rotation", "a"]).1["enabled"], false);
    assert_eq!(run(&["secret", "rotation", "a", "--cancel", "--wait"]).0, Some(2));
    assert_eq!(run(&["secret", "rotation", "a", "--retry", "--dry-run"]).0, Some(2));

    // The value is not a database login, so waiting reports the first failed attempt.
    let (status, shown, errors) = run(&["secret", "rotate", "a", "--rotator", "pg", "--wait"]);
    assert!(status == Some(1) && errors.contains("must be a JSON object"), "{errors}");
    assert_eq!(shown["progress"]["failures"], 1);
    assert_eq!(run(&["secret", "rotation", "a", "--rollback", "--wait"]).0, Some(0));
    assert_eq!(run(&["rotator", "delete", "own", "--yes"]).0, Some(0));
    assert_eq!(run(&["rotator", "delete", "own"]).0, Some(4));
}

/// Reads one secret through all nodes while `should_continue` returns true, and returns the 99th percentile latency.
///
/// The result is the median of the per-second percentiles, which filters out noise from other processes on the machine.
async fn p99_read_latency(clients: &[Client], should_continue: impl Fn() -> bool + Clone + Send + 'static) -> Duration {
    let origin = Instant::now();
    let mut reading = JoinSet::new();
    for client in clients.iter().cycle().take(READERS) {
        let client = client.clone();
        let should_continue = should_continue.clone();
        reading.spawn(async move {
            let mut times = Vec::new();
            while should_continue() {
                let started = Instant::now();
                client.get_secret_value("read").await.unwrap();
                times.push(((started - origin).as_secs(), started.elapsed()));
            }
            times
        });
    }
    let mut times = reading.join_all().await.concat();
    times.sort_unstable();
    let seconds = times.chunk_by(|(one, _), (other, _)| one == other);
    let mut slowest: Vec<Duration> = seconds.map(|second| second[second.len() * 99 / 100].1).collect();
    slowest.sort_unstable();
    slowest[slowest.len() / 2]
}

/// The product promises 10,000 simultaneous rotations (a scale of 667), with reads at most 50% slower.
#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mass_rotation_completes_under_read_load() {
    let count: u32 = scaled(15);
    let cluster = Cluster::start(3).unwrap();
    let client = cluster.client().unwrap();
    let readers: Vec<Client> = cluster.ids().unwrap().into_iter().map(|id| cluster.client_at(id).unwrap()).collect();
    let address = serve(CustomRotator::quick(&cluster)).await;
    let kind = RotatorKind::Grpc { url: format!("http://{address}") };
    let arn = client.create_rotator(CreateRotator::new("own", kind).at_once(64)).await.unwrap();
    client.create_secret(CreateSecret::new("read").value(SecretValue::string("v"))).await.unwrap();
    let names: Vec<String> = (0..count).map(|number| format!("due/{number}")).collect();
    for name in &names {
        client.create_secret(CreateSecret::new(name).value(SecretValue::string("first"))).await.unwrap();
    }
    let quiet = Duration::from_secs(u64::from(count / 100).clamp(1, 60));
    let undisturbed = async || {
        let end = Instant::now() + quiet;
        p99_read_latency(&readers, move || Instant::now() < end).await
    };
    let before = undisturbed().await;

    let started = Instant::now();
    for name in &names {
        client.rotate_secret(RotateSecret::new(name).rotation_lambda_arn(&arn)).await.unwrap();
    }
    let is_done = Arc::new(AtomicBool::new(false));
    let reading = tokio::spawn({
        let readers = readers.clone();
        let is_done = is_done.clone();
        async move { p99_read_latency(&readers, move || !is_done.load(Ordering::Relaxed)).await }
    });
    for name in &names {
        assert_eq!(
            wait_for_result(&client, name, started + ROTATION_TIMEOUT + TIME_PER_ROTATION * count).await,
            "succeeded"
        );
    }
    let took = started.elapsed();
    is_done.store(true, Ordering::Relaxed);
    let meanwhile = reading.await.unwrap();
    let after = undisturbed().await;
    println!(
        "{count} rotations in {took:?}; p99 read latency: {meanwhile:?}, {:.2} times what it takes without \
         them ({before:?} before, {after:?} after)",
        2.0 * meanwhile.as_secs_f64() / (before + after).as_secs_f64()
    );
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_rotation_is_a_health_problem_until_retried() {
    let cluster = Cluster::start_with(1, &[("CONCLAVE_ROTATION_RETRY_AFTER_S", "[]")]).unwrap();
    let address = format!("127.0.0.1:{}", testkit::free_port().unwrap());
    let arn = succeed(cluster.conclave(["rotator", "create", "own", "--grpc-url", &format!("http://{address}")]));
    succeed(cluster.conclave(["secret", "create", "private"]).stdin("first"));
    rotate(&cluster.client().unwrap(), arn.trim(), [&"private".to_owned()]).await;

    let failed = Health::of(&cluster).expect("rotation", "1 secret in");
    assert!(failed.json["severity"] == "problem" && !failed.json.to_string().contains("private"), "{}", failed.json);
    assert_eq!(failed.printed("rotations", "conclave secret list --status {} --region {}").run(), "private\n");
    let shown = failed.printed("rotations", "conclave secret rotation NAME --region {}").with("NAME", "private").run();
    assert!(shown.contains("failed") && shown.contains("the connection was refused"), "{shown}");

    let router = tonic::transport::Server::builder().add_service(RotatorServer::new(CustomRotator::quick(&cluster)));
    tokio::spawn(router.serve_with_incoming(TcpListenerStream::new(TcpListener::bind(address).await.unwrap())));
    failed.printed("rotations", "conclave secret rotation NAME --retry --region {}").with("NAME", "private").run();
    let result = wait_for_result(&cluster.client().unwrap(), "private", Instant::now() + ROTATION_TIMEOUT).await;
    assert_eq!(result, "succeeded");
    failed.clears();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missed_window_and_ended_schedule_are_reported_until_rotated() {
    const DAY: u64 = 86_400;
    let cluster = Cluster::start_with_faults(1).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let router = tonic::transport::Server::builder().add_service(RotatorServer::new(CustomRotator::quick(&cluster)));
    tokio::spawn(router.serve_with_incoming(TcpListenerStream::new(listener)));
    succeed(cluster.conclave(["rotator", "create", "own", "--grpc-url", &url]));
    succeed(cluster.conclave(["secret", "create", "private"]).stdin("first"));
    let schedule = ["--automatically-after-days", "1", "--duration", "1h", "--wait"];
    succeed(cluster.conclave(["secret", "rotate", "private", "--rotator", "own"]).args(schedule));

    // The window is the first hour of each day, and the node returns at noon.
    cluster.kill_9(&[1]).unwrap();
    let time_of_day = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() % DAY;
    cluster.machine(1).set_clock_offset((2 * DAY + DAY / 2 - time_of_day).cast_signed()).unwrap();
    cluster.restart(1).unwrap();

    let overdue = Health::of(&cluster).expect("rotation", "is overdue");
    assert!(overdue.json["severity"] == "problem" && !overdue.json.to_string().contains("private"), "{}", overdue.json);
    assert_eq!(overdue.printed("rotations", "conclave secret list --status overdue --region {}").run(), "private\n");
    overdue.printed("rotations", "conclave secret rotate NAME --region {}").with("NAME", "private").run();
    overdue.clears();

    // As on AWS, a plain RestoreSecret leaves the rotation off.
    succeed(cluster.conclave(["secret", "delete", "private"]));
    let restore = RestoreSecretRequest { secret_id: "private".to_owned(), resume_rotation: false };
    cluster.secrets(1).unwrap().restore_secret(restore).await.unwrap();
    let ended = Health::of(&cluster).expect("rotation", "turned off the rotation of 1 secret");
    let lookup = ended.printed("rotations", "conclave audit lookup --event RestoreSecret --region {}").program();
    let names_secret = || Ok(lookup.run()?.success()?.contains("private").then_some(()));
    testkit::until("the audit record", testkit::WAIT_TIMEOUT, names_secret).unwrap();
    ended.printed("rotations", "conclave secret rotate NAME --region {}").with("NAME", "private").run();
    ended.clears();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_connection_test_is_a_health_warning_until_repeated() {
    let cluster = Cluster::start(1).unwrap();
    let address = format!("127.0.0.1:{}", testkit::free_port().unwrap());
    succeed(cluster.conclave(["rotator", "create", "own", "--grpc-url", &format!("http://{address}")]));
    succeed(cluster.conclave(["secret", "create", "private"]).stdin("first"));
    let configure = ["secret", "rotate", "private", "--rotator", "own", "--no-rotate-immediately", "--wait"];
    let tested = cluster.conclave(configure).run().unwrap();
    assert!(tested.code == Some(1) && tested.stderr.contains("the connection was refused"), "{tested:?}");

    let failed = Health::of(&cluster).expect("rotation", "connection test of 1 secret in");
    let lookup = failed.printed("rotations", "conclave audit lookup --event TestRotationFailed --region {}").program();
    let names_secret = || Ok(lookup.run()?.success()?.contains("private").then_some(()));
    testkit::until("the audit record", testkit::WAIT_TIMEOUT, names_secret).unwrap();

    let router = tonic::transport::Server::builder().add_service(RotatorServer::new(CustomRotator::quick(&cluster)));
    tokio::spawn(router.serve_with_incoming(TcpListenerStream::new(TcpListener::bind(address).await.unwrap())));
    let again = failed.printed("rotations", "conclave secret rotation NAME --dry-run --wait --region {}");
    let shown = again.with("NAME", "private").run();
    assert!(shown.contains("the connection test succeeded"), "{shown}");
    failed.clears();
}
