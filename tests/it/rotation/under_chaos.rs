//! Two services follow a rotating PostgreSQL password while `conclave chaos run` injects faults. One uses boto3 through
//! the agent, and the other is started by `conclave run --on-change`.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use client::{Client, CreateSecret, RotateSecret};
use rustix::process::Signal;
use serde_json::Value;
use sha2::{Digest, Sha256};
use testkit::process::signal;
use testkit::{DatabaseKind, DatabaseServer, Program, Provision, WAIT_TIMEOUT, scaled, until, until_async};

use crate::rotation::rotators::wait_for_rotation;
use crate::support::agent::Agent;
use crate::support::python::script;

/// The name of the secret, the database user and the rotator.
const APP: &str = "app";
/// The run's command hands its environment to the test, and keeps the faults coming until the test has finished.
const ATTACH: &str = "env -0 > env.tmp && mv env.tmp env && until test -e done; do sleep 0.1; done";
/// A rotation step that a fault interrupts must be retried within the test's timeout.
const RETRY_DELAYS: &str = "rotation.retry_after_s=[1, 1, 2, 2, 5, 5, 5, 5, 5, 5]";
/// Rotations continue until both of these counts have been reached.
const ROTATIONS: usize = 3;
const FAULTS: usize = 4;

/// A process whose output goes to a file. It is terminated on drop.
struct Logged {
    process: Child,
    log: PathBuf,
}

impl Logged {
    fn start(program: &Program, log: PathBuf) -> Self {
        let file = File::create(&log).unwrap();
        let mut command = program.command();
        command.stdin(Stdio::null()).stdout(file.try_clone().unwrap()).stderr(file);
        Self { process: command.spawn().unwrap(), log }
    }

    fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }
}

impl Drop for Logged {
    fn drop(&mut self) {
        if matches!(self.process.try_wait(), Ok(None)) {
            signal(self.process.id(), Signal::TERM);
            let _reaped = self.process.wait();
        }
        if std::thread::panicking() {
            eprintln!("{}:\n{}", self.log.display(), self.log());
        }
    }
}

/// Waits for the environment that the run gives its command.
fn environment(dir: &Path) -> BTreeMap<String, String> {
    let text = until("the run to start its command", WAIT_TIMEOUT, || Ok(fs::read_to_string(dir.join("env")).ok()));
    let variable = |entry: &str| entry.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
    text.unwrap().split('\0').filter_map(variable).collect()
}

fn connect(environment: &BTreeMap<String, String>) -> Client {
    let builder = Client::builder().endpoints(environment["CONCLAVE_ENDPOINTS"].split(','));
    let builder = builder.ca_file(&environment["CONCLAVE_CA"]).unwrap();
    builder.identity_files(&environment["CONCLAVE_CERT"], &environment["CONCLAVE_KEY"]).unwrap().connect().unwrap()
}

/// Retries a call that faults may interrupt.
async fn retry<T>(what: &str, call: impl AsyncFn() -> Result<T, client::Error>) -> T {
    until_async(what, WAIT_TIMEOUT, async || Ok(call().await.ok())).await.unwrap()
}

/// Creates the secret and the rotator, and returns the rotator's ARN.
async fn set_up(conclave: &Program, client: &Client, database: &DatabaseServer, dir: &Path) -> String {
    let value = database.secret(APP, "the first").to_string();
    let token = uuid::Uuid::new_v4().to_string();
    let create = || CreateSecret::new(APP).secret_string(&value).client_request_token(&token);
    retry("the secret", async || client.create_secret(create()).await).await;
    let ca = dir.join("database-ca.pem");
    fs::write(&ca, database.ca()).unwrap();
    let create = ["rotator", "create", APP, "--builtin", "postgres", "--rotator-ca", ca.to_str().unwrap()];
    for arguments in [&create[..], &["cluster", "config", "set", RETRY_DELAYS]] {
        let succeeded = until(&arguments.join(" "), WAIT_TIMEOUT, || {
            let output = conclave.clone().args(arguments).run()?;
            anyhow::ensure!(output.code != Some(2), "{output:?}");
            Ok((output.code == Some(0)).then_some(()))
        });
        succeeded.unwrap();
    }
    format!("arn:aws:lambda:{}:{}:function:{APP}", chaos::cluster::REGION, chaos::cluster::ACCOUNT_ID)
}

/// Waits until each service has logged in with the current password.
async fn expect_logins(client: &Client, services: &mut [Logged]) {
    let secret = retry("the password", async || client.get_secret_value(APP).await).await;
    let secret: Value = serde_json::from_slice(secret.value.expose_bytes()).unwrap();
    let line = format!("logged in with {}", hex::encode(Sha256::digest(secret["password"].as_str().unwrap())));
    for service in services {
        let logged_in = until(&format!("a login in {}", service.log.display()), WAIT_TIMEOUT, || {
            anyhow::ensure!(service.process.try_wait()?.is_none(), "the service exited");
            Ok(service.log().contains(&line).then_some(()))
        });
        logged_in.unwrap();
    }
}

/// Starts the service under `conclave run`, which exits if its first read coincides with an outage.
fn start_supervised(program: &Program, log: &Path) -> Logged {
    let mut service = Logged::start(program, log.to_owned());
    let started = until("`conclave run` to start the service", WAIT_TIMEOUT, || {
        if service.process.try_wait()?.is_some_and(|status| status.code() == Some(125)) {
            service = Logged::start(program, log.to_owned());
        }
        Ok(service.log().contains("logged in").then_some(()))
    });
    started.unwrap();
    service
}

#[ignore = "cluster, python, postgres, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn services_follow_rotations_under_faults() {
    let provision = Provision::from_environment().unwrap();
    let home = tempfile::tempdir().unwrap();
    let dir = home.path();
    let python = provision.python().unwrap();
    let service = script("database_service.py");
    let database = DatabaseServer::start(DatabaseKind::Postgres).await.unwrap();
    database.create_user(APP, "the first").await.unwrap();
    let conclave = Program::new(provision.binary(), dir).in_directory(dir).envs([("TMPDIR", dir)]);
    let run = conclave.clone().args(["chaos", "run", "--rate", "30", "--seed", &testkit::settings::seed().to_string()]);
    let run = run.args(["--faults", "kill,kill-all,pause,partition", "--", "sh", "-c", ATTACH]);
    let mut run = Logged::start(&run, dir.join("chaos.log"));

    let environment = environment(dir);
    let client = connect(&environment);
    let conclave = conclave.envs(&environment);
    let rotator = set_up(&conclave, &client, &database, dir).await;
    // Without polling, only the watch can deliver a new password in time.
    let agent = Agent::start(conclave.clone(), &format!("prefetch = ['{APP}']\npoll_interval = '1h'"));
    agent.wait_until_ready();
    let supervised = conclave.args(["run", "--on-change", "restart", "--env", &format!("DATABASE={APP}"), "--"]);
    let mut services = [
        Logged::start(&agent.program(python).args([service.as_str(), APP]), dir.join("boto3.log")),
        start_supervised(&supervised.args([python]).args([&service]), &dir.join("run.log")),
    ];
    expect_logins(&client, &mut services).await;

    let faults = || run.log().matches("healed: ").count();
    let enough_faults = faults() + scaled(FAULTS);
    let mut rotations = 0;
    while rotations < scaled(ROTATIONS) || faults() < enough_faults {
        let version = uuid::Uuid::new_v4().to_string();
        let rotate = || RotateSecret::new(APP).rotation_lambda_arn(&rotator).client_request_token(&version);
        retry("a rotation to start", async || client.rotate_secret(rotate()).await).await;
        wait_for_rotation(&client, APP, &version).await;
        expect_logins(&client, &mut services).await;
        rotations += 1;
    }

    drop((services, agent));
    fs::write(dir.join("done"), "").unwrap();
    let status = until("the verdict", 2 * WAIT_TIMEOUT, || Ok(run.process.try_wait()?)).unwrap();
    // A short run on a busy machine may be inconclusive about the guarantees, which other tests check.
    assert!(matches!(status.code(), Some(0 | 6)), "{status}");
    println!("{rotations} rotations\n{}", run.log());
}
