//! Services written in four languages pick up their database's rotated password without any query failing.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::{Duration, SystemTime};

use client::{Client, CreateSecret, PutSecretValue, SecretValue};
use net::pki::{CertificateAuthority, LEAF_VALIDITY, PrivateKeyPem};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use testkit::databases::{MASTER, MASTER_PASSWORD};
use testkit::process::{is_alive, signal};
use testkit::provision::source_root;
use testkit::{Cluster, DatabaseKind, DatabaseServer, Program, WAIT_TIMEOUT, until, until_async};
use types::limits;

use crate::clients::rollback::{past_moment, rfc_3339};
use crate::rotation::rotators::{RETRIES, rotate, wait_for_rotation};
use crate::support::languages::Languages;

/// The name of both the secret and the database user.
const APP: &str = "app";
const URI: &str = "spiffe://corp/app";
const READ: &str = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Resource":"*",
    "Action":["secretsmanager:DescribeSecret","secretsmanager:GetSecretValue"]}}"#;
/// The lifetime of the services' first certificate. They must connect before it expires.
const FIRST_CERTIFICATE: Duration = Duration::from_secs(30);
/// The number of additional queries needed to count as progress.
const MORE_QUERIES: usize = 10;
const ALTERNATING_ROTATIONS: usize = 10;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Strategy {
    SingleUser,
    AlternatingUsers,
}

/// A running service, killed on drop.
struct Service {
    name: &'static str,
    process: Child,
    /// The file to which the service appends one line per query.
    status: PathBuf,
    log: PathBuf,
}

impl Service {
    fn start(name: &'static str, program: &Program, dir: &Path) -> Self {
        let status = dir.join(name);
        let log = dir.join(format!("{name}.log"));
        let file = File::create(&log).unwrap();
        let mut command = program.clone().args([Path::new(APP), &status]).command();
        command.stdin(Stdio::null()).stdout(file.try_clone().unwrap()).stderr(file);
        Self { name, process: command.spawn().unwrap(), status, log }
    }

    /// Returns the number of queries so far, and asserts that all of them succeeded.
    fn queries(&self) -> usize {
        let lines = fs::read_to_string(&self.status).unwrap_or_default();
        let failed: Vec<&str> =
            lines.split_inclusive('\n').filter(|line| line.ends_with('\n') && *line != "ok\n").collect();
        let log = || fs::read_to_string(&self.log).unwrap_or_default();
        assert!(failed.is_empty(), "{}: {failed:?}\n{}", self.name, log());
        lines.lines().count()
    }

    /// Stops the service with SIGTERM.
    fn stop(mut self) {
        signal(self.process.id(), Signal::TERM);
        until(&format!("{} to exit", self.name), WAIT_TIMEOUT, || Ok(self.process.try_wait()?)).unwrap();
        self.queries();
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        let _gone = self.process.kill();
        let _reaped = self.process.wait();
    }
}

/// A database with a rotating password, and the services that use it.
struct Fixture {
    client: Client,
    server: DatabaseServer,
    rotator: String,
    services: Vec<Service>,
}

impl Fixture {
    /// Starts the services with the certificate in `dir`.
    fn start_services(&mut self, programs: Vec<(&'static str, Program)>, dir: &Path) {
        let identity = [("CONCLAVE_CERT", "client.pem"), ("CONCLAVE_KEY", "client.key")];
        for (name, program) in programs {
            let program = program.envs(identity.map(|(name, file)| (name, dir.join(file))));
            self.services.push(Service::start(name, &program, dir));
        }
        self.wait_for_progress();
    }

    fn wait_for_progress(&self) {
        let targets: Vec<usize> = self.services.iter().map(|service| service.queries() + MORE_QUERIES).collect();
        for (service, target) in self.services.iter().zip(targets) {
            let has_progressed = || Ok((service.queries() >= target).then_some(()));
            until(&format!("{} to make progress", service.name), WAIT_TIMEOUT, has_progressed).unwrap();
        }
    }

    async fn sessions(&self) -> Vec<String> {
        self.server.query(&format!("SELECT pid FROM pg_stat_activity WHERE usename LIKE '{APP}%'")).await.unwrap()
    }

    /// Rotates the password, and waits until each service has connected with the new one.
    async fn rotate(&self) {
        let before = self.sessions().await;
        let version = rotate(&self.client, APP, &self.rotator).await;
        wait_for_rotation(&self.client, APP, &version).await;
        let connected = until_async("all services to connect again", WAIT_TIMEOUT, async || {
            let now = self.sessions().await;
            let are_new = now.iter().all(|session| !before.contains(session));
            Ok((are_new && now.len() >= self.services.len()).then_some(()))
        });
        connected.await.unwrap();
        self.wait_for_progress();
    }
}

/// Builds the example service of each language.
fn programs(cluster: &Cluster, languages: &Languages) -> Vec<(&'static str, Program)> {
    let rust = cluster.program(cluster.provision().sibling_binary("examples/follow_password").unwrap());
    let sources = [
        ("python", "python/examples/follow_password.py"),
        ("javascript", "javascript/follow_password.js"),
        ("go", "go/examples/follow_password/main.go"),
    ];
    let clients = source_root().join("proto/clients");
    let others = sources.map(|(name, source)| (name, languages.program(cluster, &clients.join(source)).unwrap()));
    others.into_iter().chain([("rust", rust)]).collect()
}

/// Writes a service certificate that expires at `end`, as a certificate renewal tool would.
fn issue(cluster: &Cluster, dir: &Path, end: SystemTime) {
    let of_operator = |name: &str| fs::read_to_string(cluster.dir().join("operator").join(name)).unwrap();
    let key = PrivateKeyPem::new(of_operator("client-ca.key"));
    let authority = CertificateAuthority::from_pem(&of_operator("client-ca.pem"), key).unwrap();
    let issued = authority.issue_client(URI, APP, end - LEAF_VALIDITY).unwrap();
    fs::write(dir.join("client.pem"), issued.certificate).unwrap();
    fs::write(dir.join("client.key"), issued.key.expose_secret()).unwrap();
}

async fn start_fixture(cluster: &Cluster, dir: &Path, strategy: Strategy) -> Fixture {
    let server = DatabaseServer::start(DatabaseKind::Postgres).await.unwrap();
    server.create_user(APP, "the first").await.unwrap();
    let client = cluster.client().unwrap();
    let create_secret = async |name: &str, value: Value| {
        client.create_secret(CreateSecret::new(name).value(SecretValue::string(value.to_string()))).await.unwrap().arn
    };
    let master = create_secret(MASTER, server.secret(MASTER, MASTER_PASSWORD)).await;
    let mut value = server.secret(APP, "the first");
    let mut options = Vec::new();
    if strategy == Strategy::AlternatingUsers {
        value["masterarn"] = master.as_str().into();
        options.extend(["--master-secret", &master, "--allow-user", "app*", "--allow-cidr", "127.0.0.1/32"]);
    }
    create_secret(APP, value).await;
    let ca = dir.join("database-ca.pem");
    fs::write(&ca, server.ca()).unwrap();
    let run = |arguments: &[&str]| cluster.conclave(arguments).run().unwrap().success().unwrap();
    let create = ["rotator", "create", "db", "--builtin", "postgres", "--rotator-ca", &ca.display().to_string()];
    let rotator = run(&[&create[..], &options].concat()).trim().to_owned();
    run(&["iam", "create-user", "--user-name", APP]);
    run(&["iam", "put-user-policy", "--user-name", APP, "--policy-name", "read", "--policy-document", READ]);
    run(&["iam", "bind-certificate", "--certificate-uri", URI, "--user-name", APP]);
    Fixture { client, server, rotator, services: Vec::new() }
}

#[ignore = "cluster, python, node, go, postgres, slow, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn services_survive_rotation_failover_and_renewal() {
    let cluster = Cluster::start_with(3, &[RETRIES]).unwrap();
    let dir = TempDir::new().unwrap();
    let mut stage = start_fixture(&cluster, dir.path(), Strategy::SingleUser).await;
    let languages = Languages::install(&cluster).unwrap();
    let programs = programs(&cluster, &languages);
    let end = SystemTime::now() + FIRST_CERTIFICATE;
    issue(&cluster, dir.path(), end);
    stage.start_services(programs, dir.path());
    // An open connection keeps using the first certificate until it expires.
    issue(&cluster, dir.path(), SystemTime::now() + LEAF_VALIDITY);
    stage.rotate().await;
    let gone = end + limits::DRAIN_TIMEOUT + Duration::from_secs(1);
    tokio::time::sleep(gone.duration_since(SystemTime::now()).unwrap_or_default()).await;
    stage.rotate().await;

    let leader = cluster.leader(None).await.unwrap();
    cluster.kill_9(&[leader]).unwrap();
    stage.rotate().await;
    cluster.restart(leader).unwrap();
    cluster.settled().await.unwrap();

    for node in cluster.nodes().unwrap() {
        signal(node.pid, Signal::TERM);
        until("the node to exit", WAIT_TIMEOUT, || Ok((!is_alive(node.pid)).then_some(()))).unwrap();
        cluster.restart(node.id).unwrap();
        cluster.settled().await.unwrap();
    }
    stage.rotate().await;
    stage.services.into_iter().for_each(Service::stop);
}

#[ignore = "cluster, python, node, go, postgres, slow, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn services_survive_alternating_users() {
    let cluster = Cluster::start_with(1, &[RETRIES]).unwrap();
    let dir = TempDir::new().unwrap();
    let mut fixture = start_fixture(&cluster, dir.path(), Strategy::AlternatingUsers).await;
    let languages = Languages::install(&cluster).unwrap();
    issue(&cluster, dir.path(), SystemTime::now() + LEAF_VALIDITY);
    fixture.start_services(programs(&cluster, &languages), dir.path());
    for user in ["app_clone", APP].into_iter().cycle().take(ALTERNATING_ROTATIONS) {
        fixture.rotate().await;
        let users = format!("SELECT DISTINCT usename::text FROM pg_stat_activity WHERE usename LIKE '{APP}%'");
        let switched = until_async(&format!("all services to use {user}"), WAIT_TIMEOUT, async || {
            Ok((fixture.server.query(&users).await? == [user]).then_some(()))
        })
        .await;
        switched.unwrap();
    }
    fixture.services.into_iter().for_each(Service::stop);
}

#[ignore = "cluster, python, node, go, postgres, slow, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn database_url_follows_rotations() {
    const ENV_FILE: &str = "PASSWORD=conclave://app#password\nPORT=conclave://app#port\n\
                            DATABASE_URL=postgres://app:${PASSWORD|urlencode}@127.0.0.1:${PORT}/postgres";
    const SCRIPT: &str = r#"set -a; . login/env
        exec "$0" run --env-file app.env --on-change restart -- sh -c \
            'env -i "$0" "$DATABASE_URL" -wAtc "SELECT current_user" 2>&1 | sed s/^app$/ok/ >> "$2"; exec sleep 600' "$@""#;
    let cluster = Cluster::start_with(1, &[RETRIES]).unwrap();
    let dir = TempDir::new().unwrap();
    let fixture = start_fixture(&cluster, dir.path(), Strategy::SingleUser).await;
    for line in ["access add-service shop --out login", "access grant app --to shop"] {
        cluster.conclave(line.split(' ')).in_directory(dir.path()).run().unwrap().success().unwrap();
    }
    fs::write(dir.path().join("app.env"), ENV_FILE).unwrap();
    let binary = cluster.conclave(["run"]).command().get_program().to_owned();
    let psql = testkit::tool("postgres").unwrap().join("psql");
    let program = Program::new("sh", dir.path()).in_directory(dir.path()).args(["-c", SCRIPT]);
    let service = Service::start("psql", &program.args([binary, psql.into()]), dir.path());
    let wait_for_logins = |count| {
        until(&format!("login {count}"), WAIT_TIMEOUT, || Ok((service.queries() == count).then_some(()))).unwrap();
    };
    wait_for_logins(1);

    // The built-in rotator never generates `@` or `/`, so these are rotated as an external tool would.
    for (round, password) in ["a@b/c%d#e", "%40#/@:?", "@@//%%## ü+"].into_iter().enumerate() {
        fixture.server.set_password(APP, password).await.unwrap();
        let value = SecretValue::string(fixture.server.secret(APP, password).to_string());
        fixture.client.put_secret_value(PutSecretValue::new(APP, value)).await.unwrap();
        wait_for_logins(round + 2);
    }
    let version = rotate(&fixture.client, APP, &fixture.rotator).await;
    wait_for_rotation(&fixture.client, APP, &version).await;
    wait_for_logins(5);
    service.stop();
}

#[ignore = "cluster, python, node, go, postgres, slow, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_rollback_keeps_the_password_working() {
    let cluster = Cluster::start_with(1, &[RETRIES]).unwrap();
    let dir = TempDir::new().unwrap();
    let fixture = start_fixture(&cluster, dir.path(), Strategy::SingleUser).await;
    let run = |line: &str| cluster.conclave(line.split(' ')).run().unwrap();
    let before = rfc_3339(past_moment());
    let started = run("secret rotate app --rotator db --automatically-after-days 30 --output json").json().unwrap();
    wait_for_rotation(&fixture.client, APP, started["VersionId"].as_str().unwrap()).await;

    let skipped = run(&format!("secret rollback app --at {before} --yes"));
    assert_eq!(skipped.code, Some(6), "{skipped:?}");
    assert!(skipped.stdout.contains("conclave secret rotate app"), "{skipped:?}");
    let refused = run("secret rollback app --to 1");
    assert!(refused.code == Some(1) && refused.stderr.contains("has rotation enabled"), "{refused:?}");
    let password = run("run --secret app -- printenv password").success().unwrap();
    for (password, is_valid) in [(password.trim_end_matches('\n'), true), ("the first", false)] {
        assert_eq!(fixture.server.accepts_login(&fixture.server.secret(APP, password)).await.unwrap(), is_valid);
    }
}

#[ignore = "cluster, python, node, go, postgres, slow, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rotation_never_applies_a_planted_password() {
    let cluster = Cluster::start_with(1, &[RETRIES]).unwrap();
    let dir = TempDir::new().unwrap();
    let Fixture { client, server, .. } = start_fixture(&cluster, dir.path(), Strategy::SingleUser).await;
    let run =
        |line: &str| cluster.conclave(line.split(' ')).in_directory(cluster.dir()).run().unwrap().success().unwrap();
    run("secret rotate app --rotator db --automatically-after-days 30 --wait");
    run("access add-service writer --out writer");
    run("access grant app --to writer --write");
    let env = fs::read_to_string(cluster.dir().join("writer/env")).unwrap();
    let writer = Program::new(cluster.provision().binary(), cluster.dir());
    let writer = writer.envs(env.lines().filter_map(|line| line.split_once('=')));
    let planted = server.secret(APP, "chosen by the writer");
    let plant = writer.args("secret put app --version-stage AWSPENDING".split(' ')).stdin(planted.to_string());
    plant.run().unwrap().success().unwrap();

    run("access remove writer --yes");
    run("secret rotate app --wait");

    assert!(!server.accepts_login(&planted).await.unwrap());
    let current = client.get_secret_value(APP).await.unwrap();
    assert!(server.accepts_login(&serde_json::from_slice(current.value.expose_bytes()).unwrap()).await.unwrap());
}
