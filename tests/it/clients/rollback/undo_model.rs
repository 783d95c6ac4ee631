//! Runs random rollbacks, imports and their undo commands among rotations, deletions and another writer.
//!
//! The oracle is a simulated database that accepts only the password that it was last given. The `state` crate's model
//! covers wrong clocks, which a running cluster takes minutes to believe and to repair.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use client::{
    Client, CreateRotator, CreateSecret, DeleteSecret, Error, GetSecretValue, PutSecretValue, RotateSecret,
    RotatorKind, SecretValue, UpdateSecretVersionStage,
};
use proto::rotator::v1::rotator_server::{Rotator, RotatorServer};
use proto::rotator::v1::{RotateRequest, RotateResponse, Step};
use serde_json::{Value, json};
use testkit::{Cluster, WAIT_TIMEOUT, scaled, until_async};
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};

use super::{past_moment, rfc_3339};

const NAMES: [&str; 3] = ["db/a", "db/b", "db/c"];
const STEPS: usize = 100;

/// Holds the password of each secret, and rotates it.
#[derive(Clone)]
struct Database {
    client: Client,
    passwords: Arc<Mutex<BTreeMap<String, String>>>,
}

/// The ID of the current version, and whether the secret is scheduled for deletion.
type States = BTreeMap<&'static str, (String, bool)>;

/// A command that has changed something.
struct Undoable {
    commands: Vec<String>,
    before: States,
    after: States,
}

struct Model {
    cluster: Cluster,
    database: Database,
    function: String,
    random: fastrand::Rng,
    moments: Vec<SystemTime>,
    undoable: Vec<Undoable>,
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rollback_and_undo_keep_passwords_and_later_changes() {
    let mut model = Model::new().await;
    for _ in 0..scaled(STEPS) {
        model.moments.push(past_moment());
        Box::pin(model.step()).await;
        model.check_passwords().await;
    }
}

impl Model {
    async fn new() -> Self {
        let seed = testkit::settings::seed();
        eprintln!("replay with CONCLAVE_TEST_SEED={seed}");
        let cluster = Cluster::start(1).unwrap();
        let client = cluster.client().unwrap();
        for name in NAMES {
            client.create_secret(CreateSecret::new(name).value(login("first", 0))).await.unwrap();
        }
        let passwords = NAMES.map(|name| (name.to_owned(), "first".to_owned()));
        let database = Database { client: client.clone(), passwords: Arc::new(Mutex::new(passwords.into())) };

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let router = tonic::transport::Server::builder().add_service(RotatorServer::new(database.clone()));
        tokio::spawn(router.serve_with_incoming(TcpListenerStream::new(listener)));
        let function = client.create_rotator(CreateRotator::new("db", RotatorKind::Grpc { url })).await.unwrap();
        let random = fastrand::Rng::with_seed(seed);
        Self { cluster, database, function, random, moments: Vec::new(), undoable: Vec::new() }
    }

    const fn client(&self) -> &Client {
        &self.database.client
    }

    async fn step(&mut self) {
        let name = NAMES[self.random.usize(..NAMES.len())];
        let is_deleted = self.states().await[name].1;
        let number = self.moments.len();
        match self.random.u8(..14) {
            0..=2 => {
                let back = self.random.usize(..number.min(12));
                let at = rfc_3339(self.moments[number - 1 - back]);
                self.change(&format!("secret rollback db/ --at {at}"), "").await;
            }
            3..=5 if !self.undoable.is_empty() => Box::pin(self.undo(name)).await,
            _ if is_deleted => drop(self.client().restore_secret(name).await.unwrap()),
            6 => self.rotate(name).await,
            7 => drop(self.client().delete_secret(DeleteSecret::new(name)).await.unwrap()),
            8 => drop(self.client().cancel_rotate_secret(name).await.unwrap()),
            9..=10 => {
                self.change(&format!("import env - --to {name} --on-conflict merge"), &format!("imported=v{number}"))
                    .await;
            }
            _ => drop(edit(self.client().clone(), name, number).await),
        }
    }

    async fn rotate(&mut self, name: &str) {
        let client = &self.database.client;
        client.rotate_secret(RotateSecret::new(name).rotation_lambda_arn(&self.function)).await.unwrap();
        let ended = async || Ok(client.describe_rotation(name).await?.progress.and_then(|progress| progress.ended));
        until_async("the rotation to end", WAIT_TIMEOUT, ended).await.unwrap();
        if self.random.bool() {
            client.cancel_rotate_secret(name).await.unwrap();
        }
    }

    /// Runs a command, and returns its exit code and the commands that undo it.
    fn run(&self, line: &str, input: &str) -> (Option<i32>, Vec<String>) {
        let command = self.cluster.conclave(line.split(' ')).args(["--yes", "--output", "json"]);
        let output = command.stdin(input).run().unwrap();
        let report: Value = serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{line}: {output:?}"));
        (output.code, serde_json::from_value(report["Undo"].clone()).unwrap())
    }

    async fn change(&mut self, line: &str, input: &str) {
        let before = self.states().await;
        let (_, commands) = self.run(line, input);
        let after = self.states().await;
        assert_eq!(commands.is_empty(), before == after, "{line}");
        if before != after {
            self.undoable.push(Undoable { commands, before, after });
        }
    }

    /// Undoes one of the latest commands, perhaps while a colleague edits `contested`.
    async fn undo(&mut self, contested: &'static str) {
        let index = self.undoable.len().saturating_sub(self.random.usize(1..=2));
        let Undoable { commands, before, after } = self.undoable.remove(index);
        let found = self.states().await;
        let colleague = edit(self.client().clone(), contested, self.moments.len());
        let colleague = self.random.bool().then(|| tokio::spawn(colleague));
        let mut is_complete = true;
        for command in commands {
            is_complete &= self.run(command.trim_start_matches("conclave "), "").0 == Some(0);
        }
        let edited = match colleague {
            Some(colleague) => colleague.await.unwrap(),
            None => None,
        };

        let result = self.states().await;
        for name in NAMES {
            let is_later_version = ![&before[name].0, &after[name].0].contains(&&found[name].0);
            let is_later_deletion = found[name].1 && found[name] != after[name];
            match &edited {
                Some(version) if name == contested => assert_eq!(result[name], (version.clone(), false), "{name}"),
                _ if before[name] == after[name] || is_later_version || is_later_deletion => {
                    assert_eq!(result[name], found[name], "{name} was not the command's to change");
                }
                _ if is_complete => assert_eq!(result[name], before[name], "{name} was not reverted"),
                _ => {}
            }
        }
    }

    async fn states(&self) -> States {
        let mut states = States::new();
        for name in NAMES {
            let secret = self.client().describe_secret(name).await.unwrap();
            let mut versions = secret.version_ids_to_stages.into_iter();
            let (current, _) = versions.find(|(_, labels)| labels.iter().any(|label| label == "AWSCURRENT")).unwrap();
            states.insert(name, (current, secret.deleted_date.is_some()));
        }
        states
    }

    async fn check_passwords(&self) {
        for (name, _) in self.states().await.into_iter().filter(|(_, (_, is_deleted))| !is_deleted) {
            let stored = password(&self.client().get_secret_value(name).await.unwrap().value);
            assert_eq!(stored, self.database.passwords.lock().unwrap()[name], "{name}, step {}", self.moments.len());
        }
    }
}

/// Changes a key other than the password, as `secret set` does. Returns the new version, unless it was refused.
async fn edit(client: Client, name: &'static str, number: usize) -> Option<String> {
    let read = client.get_secret_value(name).await.ok()?;
    let request = PutSecretValue::new(name, login(&password(&read.value), number));
    let request = request.expected_current_version_id(read.version_id).refuse_if_rotating(true);
    client.put_secret_value(request).await.ok().map(|version| version.version_id)
}

fn login(password: &str, number: usize) -> SecretValue {
    SecretValue::string(json!({ "password": password, "number": number }).to_string())
}

fn password(value: &SecretValue) -> String {
    let login: Value = serde_json::from_str(value.expose_str().unwrap()).unwrap();
    login["password"].as_str().unwrap().to_owned()
}

#[tonic::async_trait]
impl Rotator for Database {
    async fn rotate(&self, request: Request<RotateRequest>) -> Result<Response<RotateResponse>, Status> {
        let done = self.perform(request.into_inner()).await;
        done.map(|()| Response::new(RotateResponse {})).map_err(|error| Status::internal(error.to_string()))
    }
}

impl Database {
    async fn perform(&self, request: RotateRequest) -> Result<(), Error> {
        let arn = request.secret_id.as_str();
        let token = request.client_request_token.as_str();
        match request.step() {
            Step::CreateSecret => {
                let put = PutSecretValue::new(arn, login(token, 0)).client_request_token(token);
                self.client.put_secret_value(put.version_stage("AWSPENDING")).await?;
            }
            Step::SetSecret => {
                let pending = self.client.get_secret_value(GetSecretValue::new(arn).version_id(token)).await?;
                self.passwords.lock().unwrap().insert(pending.name, password(&pending.value));
            }
            Step::FinishSecret => {
                let current = self.client.get_secret_value(arn).await?.version_id;
                let finish = UpdateSecretVersionStage::new(arn, "AWSCURRENT").move_to_version_id(token);
                self.client.update_secret_version_stage(finish.remove_from_version_id(current)).await?;
            }
            Step::TestSecret | Step::Unspecified => {}
        }
        Ok(())
    }
}
