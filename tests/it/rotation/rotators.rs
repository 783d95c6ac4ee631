//! Rotates the passwords of real databases while an application uses them and leaders crash. Also tests Lambda
//! functions and custom rotator services.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use client::{Client, CreateSecret, RotateSecret, SecretValue};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::databases::{MASTER, MASTER_PASSWORD};
use testkit::provision::source_root;
use testkit::{Cluster, DatabaseKind, DatabaseServer, Program, WAIT_TIMEOUT, scaled, until_async};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::support::python::{generate, script};

/// The number of rotations per secret. The leader is killed during every other rotation.
const ROTATIONS: usize = 2;
/// The interval between an application's logins.
const LOGIN_INTERVAL: Duration = Duration::from_millis(20);
/// Short retry delays, because the tests kill the process that makes the first attempt.
pub(crate) const RETRIES: (&str, &str) = ("CONCLAVE_ROTATION_RETRY_AFTER_S", "[1, 1, 2, 2, 5, 5, 5, 5, 5, 5]");

/// Waits until the rotation that creates `version` has finished, and asserts that it succeeded.
pub(crate) async fn wait_for_rotation(client: &Client, secret: &str, version: &str) {
    let progress = until_async("the rotation to finish", 2 * WAIT_TIMEOUT, async || {
        // The node may have been killed during the request.
        let Ok(report) = client.describe_rotation(secret).await else { return Ok(None) };
        Ok(report.progress.filter(|progress| progress.version_id == version && progress.ended.is_some()))
    });
    let progress = match progress.await {
        Ok(progress) => progress,
        Err(error) => panic!("{secret}: {error}: {:?}", client.describe_rotation(secret).await),
    };
    assert_eq!(progress.ended.as_ref().unwrap().1, "succeeded", "{secret}: {progress:?}");
}

pub(crate) async fn rotate(client: &Client, secret: &str, arn: &str) -> String {
    let started = client.rotate_secret(RotateSecret::new(secret).rotation_lambda_arn(arn)).await.unwrap();
    started.version_id.unwrap()
}

async fn read(client: &Client, secret: &str) -> (String, Value) {
    let read = client.get_secret_value(secret).await.unwrap();
    (read.version_id, serde_json::from_slice(read.value.expose_bytes()).unwrap())
}

/// Logs in repeatedly with the secret's credentials, and publishes the version in use. Returns the number of rejected
/// logins.
async fn application(
    client: Client,
    server: Arc<DatabaseServer>,
    secret: String,
    seen: watch::Sender<String>,
) -> usize {
    let mut rejected = 0;
    while !seen.is_closed() {
        let (mut version, value) = read(&client, &secret).await;
        if !server.accepts_login(&value).await.unwrap() {
            rejected += 1;
            // The database password changes shortly before the staging label moves.
            let value = loop {
                let (next, value) = read(&client, &secret).await;
                if next != version {
                    version = next;
                    break value;
                }
                sleep(LOGIN_INTERVAL).await;
            };
            assert!(server.accepts_login(&value).await.unwrap(), "fetching {secret} again does not help");
        }
        seen.send_replace(version);
        sleep(LOGIN_INTERVAL).await;
    }
    rejected
}

/// A secret that is rotated while an application uses it.
struct Rotated {
    secret: String,
    /// True for the alternating-users strategy, where no login is allowed to fail.
    takes_turns: bool,
    server: Arc<DatabaseServer>,
    rotator: String,
    seen: watch::Receiver<String>,
    running: JoinHandle<usize>,
}

impl Rotated {
    /// Registers a rotator for a database, and starts an application for each rotation strategy.
    async fn start(cluster: &Cluster, server: &Arc<DatabaseServer>, builtin: &str) -> [Self; 2] {
        let client = cluster.client().unwrap();
        let engine = server.engine();
        let create = async |user: &str, value: &Value| {
            let create = CreateSecret::new(format!("{engine}/{user}")).value(SecretValue::string(value.to_string()));
            client.create_secret(create).await.unwrap().arn
        };
        let master = create(MASTER, &server.secret(MASTER, MASTER_PASSWORD)).await;
        let ca = cluster.dir().join(format!("{engine}-ca.pem"));
        fs::write(&ca, server.ca()).unwrap();
        let ca = ca.display().to_string();
        let registered =
            cluster.conclave(["rotator", "create", engine, "--builtin", builtin, "--allow-cidr", "127.0.0.1/32"]);
        let registered = registered.args(["--allow-user", "app_*", "--master-secret", &master, "--rotator-ca", &ca]);
        let registered = registered.args(["--output", "json"]).run().unwrap().json().unwrap();
        let rotator = registered["arn"].as_str().unwrap();

        let start = async |user: &str, takes_turns: bool| {
            server.create_user(user, "the first").await.unwrap();
            let mut value = server.secret(user, "the first");
            if takes_turns {
                value["masterarn"] = master.as_str().into();
            }
            let secret = create(user, &value).await;
            let (sender, seen) = watch::channel(String::new());
            let running = application(cluster.client().unwrap(), server.clone(), secret.clone(), sender);
            let server = server.clone();
            let rotator = rotator.to_owned();
            let running = tokio::spawn(running);
            Self { secret, takes_turns, server, rotator, seen, running }
        };
        [start("app_single", false).await, start("app_turns", true).await]
    }

    /// Starts a rotation. Returns the new version ID and the previous credentials.
    async fn begin(&self, client: &Client) -> (String, Value) {
        let (_, former) = read(client, &self.secret).await;
        (rotate(client, &self.secret, &self.rotator).await, former)
    }

    /// Waits until the rotation has succeeded and the application uses the new version.
    async fn wait_for_success(&mut self, client: &Client, version: &str, former: &Value) {
        wait_for_rotation(client, &self.secret, version).await;
        self.seen.wait_for(|seen| seen == version).await.unwrap();
        let (current, value) = read(client, &self.secret).await;
        assert_eq!(current, version);
        assert!(
            self.server.accepts_login(&value).await.unwrap(),
            "{}: the AWSCURRENT password does not work",
            self.secret
        );
        let is_taken = self.server.accepts_login(former).await.unwrap();
        assert_eq!(is_taken, self.takes_turns, "{}: the previous credentials", self.secret);
    }

    /// Stops the application. With alternating users, asserts that no login failed.
    async fn finish(self, client: &Client) {
        drop(self.seen);
        let rejected = self.running.await.unwrap();
        assert!(rejected == 0 || !self.takes_turns, "{} was refused {rejected} times", self.secret);
        let versions = client.describe_secret(&self.secret).await.unwrap().version_ids_to_stages;
        assert!(versions.len() <= 2, "{}: {versions:?}", self.secret);
    }
}

/// Starts all rotations, and kills the leader while each database is executing a statement, so that the results are
/// lost.
async fn begin_and_kill_leader(
    cluster: &Cluster,
    servers: &[Arc<DatabaseServer>],
    all: &[Rotated],
) -> Vec<(String, Value)> {
    let mut blocked = Vec::new();
    for server in servers {
        blocked.push(server.block_changes().await.unwrap());
    }
    let started = begin(&cluster.client().unwrap(), all).await;
    for server in servers {
        let waiting = until_async("a blocked statement", WAIT_TIMEOUT, async || {
            Ok((server.waiting_changes().await? > 0).then_some(()))
        });
        waiting.await.unwrap();
    }
    let leader = cluster.leader(None).await.unwrap();
    cluster.kill_9(&[leader]).unwrap();
    for changes in blocked {
        changes.release().await.unwrap();
    }
    cluster.restart(leader).unwrap();
    started
}

async fn begin(client: &Client, all: &[Rotated]) -> Vec<(String, Value)> {
    let mut started = Vec::new();
    for rotated in all {
        started.push(rotated.begin(client).await);
    }
    started
}

#[ignore = "cluster, postgres, mariadb, mongodb, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn databases_rotate_passwords_despite_leader_crashes() {
    let cluster = Cluster::start_with(3, &[RETRIES, ("CONCLAVE_ROTATION_PER_SECOND", "100")]).unwrap();
    let client = cluster.client().unwrap();
    let mut servers = Vec::new();
    let mut all = Vec::new();
    // Start with the slowest database, so that all of them have a statement in flight at the same time.
    for (software, builtin) in
        [(DatabaseKind::MongoDb, "mongodb"), (DatabaseKind::MariaDb, "mysql"), (DatabaseKind::Postgres, "postgres")]
    {
        let server = Arc::new(DatabaseServer::start(software).await.unwrap());
        all.extend(Rotated::start(&cluster, &server, builtin).await);
        servers.push(server);
    }

    let rotations = scaled(ROTATIONS);
    for number in 0..rotations {
        let started = match number % 2 {
            0 => begin(&client, &all).await,
            _ => begin_and_kill_leader(&cluster, &servers, &all).await,
        };
        for (rotated, (version, former)) in all.iter_mut().zip(&started) {
            rotated.wait_for_success(&client, version, former).await;
        }
    }
    for rotated in all {
        rotated.finish(&client).await;
    }
}

/// Returns the PIDs of the helper processes that run built-in rotator steps.
fn rotator_processes(cluster: &Cluster) -> Vec<u32> {
    let nodes: Vec<u32> = cluster.nodes().unwrap().iter().map(|node| node.pid).collect();
    let processes =
        fs::read_dir("/proc").unwrap().filter_map(|entry| entry.unwrap().file_name().to_str()?.parse().ok());
    let is_one = |pid: &u32| {
        let read = |name: &str| fs::read_to_string(format!("/proc/{pid}/{name}")).unwrap_or_default();
        // The state and the parent PID follow the parenthesized command name.
        let parent = read("stat").rsplit_once(')').and_then(|(_, rest)| rest.split_whitespace().nth(1)?.parse().ok());
        read("cmdline").trim_end_matches('\0').ends_with("rotator-helper")
            && parent.is_some_and(|pid| nodes.contains(&pid))
    };
    processes.filter(is_one).collect()
}

#[ignore = "cluster, postgres, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postgres_driver_is_isolated_and_retried() {
    let cluster = Cluster::start_with(1, &[RETRIES]).unwrap();
    let client = cluster.client().unwrap();
    let server = DatabaseServer::start(DatabaseKind::Postgres).await.unwrap();
    let ca = cluster.dir().join("database-ca.pem");
    fs::write(&ca, server.ca()).unwrap();
    let ca = ca.display().to_string();
    let create = ["rotator", "create", "db", "--builtin", "postgres", "--tls-mode", "verify-ca", "--rotator-ca", &ca];
    let arn = cluster.conclave(create).run().unwrap().success().unwrap().trim().to_owned();
    server.create_user("app", "the first").await.unwrap();
    let value = SecretValue::string(server.secret("app", "the first").to_string());
    client.create_secret(CreateSecret::new("app").value(value)).await.unwrap();

    let blocked = server.block_changes().await.unwrap();
    let version = rotate(&client, "app", &arn).await;
    let waiting = until_async("a blocked statement", WAIT_TIMEOUT, async || {
        Ok((server.waiting_changes().await? > 0).then_some(()))
    });
    waiting.await.unwrap();
    let processes = rotator_processes(&cluster);
    let [process] = processes[..] else { panic!("not one process: {processes:?}") };
    let environment = fs::read(format!("/proc/{process}/environ")).unwrap_or_default();
    assert!(!String::from_utf8_lossy(&environment).contains("CONCLAVE"), "the node's environment");
    testkit::process::signal(process, rustix::process::Signal::KILL);
    blocked.release().await.unwrap();

    wait_for_rotation(&client, "app", &version).await;
    let failure = client.describe_rotation("app").await.unwrap().progress.unwrap().last_failure.unwrap();
    assert!(failure.reason.contains("crashed (signal: 9"), "{failure:?}");
    assert!(server.accepts_login(&read(&client, "app").await.1).await.unwrap());
    let gone = until_async("the rotator processes to exit", WAIT_TIMEOUT, async || {
        Ok(rotator_processes(&cluster).is_empty().then_some(()))
    });
    gone.await.unwrap();
}

/// A server process that prints a line when it is ready. It is killed on drop.
pub(crate) struct ServerProcess(Child);

impl ServerProcess {
    /// Starts the program and parses its port from the first line of output. The last word of that line is a port or an
    /// address.
    pub(crate) fn start(program: &Program) -> (Self, u16) {
        let mut command: Command = program.command();
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let port = line.trim().rsplit([' ', ':']).next().unwrap().parse();
        (Self(child), port.unwrap_or_else(|_| panic!("no port in {line:?}")))
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        let _gone = self.0.kill();
        let _ended = self.0.wait();
    }
}

/// Returns the policy that AWS documents for a rotation function.
fn function_policy(arn: &str) -> String {
    json!({
        "Version": "2012-10-17",
        "Statement": [
            {
                "Effect": "Allow",
                "Action": [
                    "secretsmanager:DescribeSecret",
                    "secretsmanager:GetSecretValue",
                    "secretsmanager:PutSecretValue",
                    "secretsmanager:UpdateSecretVersionStage",
                ],
                "Resource": "*",
                "Condition": {"StringEquals": {"secretsmanager:resource/AllowRotationLambdaArn": arn}},
            },
            {"Effect": "Allow", "Action": "secretsmanager:GetRandomPassword", "Resource": "*"},
        ],
    })
    .to_string()
}

#[ignore = "cluster, python"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn python_lambda_functions_rotate_with_own_credentials() {
    let cluster = Cluster::start_with(3, &[RETRIES]).unwrap();
    let client = cluster.client().unwrap();
    let passwords = TempDir::new().unwrap();
    let file = passwords.path().join("passwords.json");

    let arn = "arn:aws:lambda:us-east-1:123456789012:function:rotate-file";
    let root = cluster.signed(cluster.ids().unwrap()[0]).unwrap();
    let user = ("UserName", "rotate-file");
    let policy = function_policy(arn);
    root.iam("CreateUser", &[user]).await.unwrap();
    root.iam("PutUserPolicy", &[user, ("PolicyName", "rotate"), ("PolicyDocument", &policy)]).await.unwrap();
    let key = root.iam("CreateAccessKey", &[user]).await.unwrap();
    let id = key.element("AccessKeyId").unwrap();
    let secret = key.element("SecretAccessKey").unwrap();

    let function = cluster.python(&[&script("invoke_api.py"), "rotation_function"]).unwrap();
    let function = function
        .envs([("AWS_ACCESS_KEY_ID", id), ("AWS_SECRET_ACCESS_KEY", secret)])
        .envs([("SECRETS_MANAGER_ENDPOINT", cluster.variable("AWS_ENDPOINT_URL").unwrap())])
        .envs([("PASSWORDS", &file)]);
    let (_function, port) = ServerProcess::start(&function);
    let url = format!("http://127.0.0.1:{port}");
    let registered = cluster.conclave(["rotator", "create", "rotate-file", "--lambda-url", &url]).run().unwrap();
    assert_eq!(registered.success().unwrap().trim(), arn);

    for name in ["rotated", "not-its-own"] {
        let value = json!({"username": "app", "password": "the first", "owner": "kept"}).to_string();
        client.create_secret(CreateSecret::new(name).value(SecretValue::string(value))).await.unwrap();
    }
    let mut password = Value::from("the first");
    for _ in 0..2 {
        let version = rotate(&client, "rotated", arn).await;
        wait_for_rotation(&client, "rotated", &version).await;
        let (current, value) = read(&client, "rotated").await;
        assert_eq!((current, &value["owner"]), (version, &Value::from("kept")));
        assert_ne!(value["password"], password);
        password = value["password"].clone();
        let accepted: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        assert_eq!(accepted["app"], password);
    }

    // The function's credentials grant access only to the secret that it rotates.
    let own = root.with_key(id, secret);
    assert_eq!(own.call("GetSecretValue", &json!({"SecretId": "rotated"})).await.unwrap().error_code(), "");
    let denied = own.call("GetSecretValue", &json!({"SecretId": "not-its-own"})).await.unwrap();
    assert_eq!(denied.error_code(), "AccessDeniedException", "{denied:?}");
}

#[ignore = "cluster, python"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn python_and_rust_example_rotators_work() {
    let cluster = Cluster::start_with(3, &[RETRIES]).unwrap();
    let client = cluster.client().unwrap();
    let generated = generate(&cluster).unwrap();
    let files = TempDir::new().unwrap();
    let rust = cluster.provision().sibling_binary("examples/token_file").unwrap();
    let python = cluster.python(&[&script("own_rotator.py")]).unwrap();
    let python = python.envs([("PYTHONPATH", generated.path())]);
    for (name, program) in [("rust", cluster.program(rust)), ("python", python)] {
        let file = files.path().join(name).display().to_string();
        let (_service, port) = ServerProcess::start(&program.args(["127.0.0.1:0", &file]).in_directory(&source_root()));
        let url = format!("http://127.0.0.1:{port}");
        let registered = cluster.conclave(["rotator", "create", name, "--grpc-url", &url]).run().unwrap();
        let arn = registered.success().unwrap().trim().to_owned();
        client.create_secret(CreateSecret::new(name).value(SecretValue::string("the first"))).await.unwrap();
        for _ in 0..2 {
            let version = rotate(&client, name, &arn).await;
            wait_for_rotation(&client, name, &version).await;
            let secret = client.get_secret_value(name).await.unwrap();
            assert_eq!(secret.version_id, version);
            assert_ne!(secret.value.expose_bytes(), b"the first");
            assert_eq!(fs::read(&file).unwrap(), secret.value.expose_bytes());
        }
    }
}
