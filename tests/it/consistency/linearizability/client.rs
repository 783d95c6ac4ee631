//! A linearizability test client. It generates requests from the seed and records their outcomes in the history.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result};
use chaos::history::{self, Recorder};
use fastrand::Rng;
use proto::secrets::v1::UpdateSecretVersionStageRequest;
use proto::secrets::v1::secrets_client::SecretsClient;
use serde_json::{Value, json};
use testkit::{Cluster, SignedClient, SignedConnection, WriteFailure, classify_failure, requests};
use tokio::net::TcpStream;
use tonic::transport::Channel;

/// The timeout for one attempt. It is shorter than the server's deadline, so that some responses are lost.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(2_500);
/// The number of attempts per write, for clients that retry with the same token.
const ATTEMPTS: usize = 3;
/// The delay after a failed attempt.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// The delay between a client's consecutive operations.
const THINK_TIME_MS: std::ops::Range<u64> = 2..40;
/// The number of new secrets per phase. All clients write to the first secret, and the last secret also receives
/// deletes.
const SECRETS: usize = 12;
/// The maximum number of versions per secret, which is below the quota for recent versions.
const VERSIONS: usize = 70;
/// The number of versions per secret that a client remembers as rollback targets.
const REMEMBERED: usize = 4;
/// The error message for a compare-and-swap from a version that is not current.
const NOT_CURRENT: &str = "must be set to the version that currently has the staging label";

#[derive(Clone, Debug, PartialEq, Eq)]
enum Request {
    Create(String),
    Put(String),
    Swap { from: String, to: String },
    Delete,
    Get,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Outcome {
    Done,
    Found(String),
    Absent,
    Exists,
    NotCurrent,
    Refused(String),
    Unknown,
}

impl Request {
    fn recorded(&self) -> history::Request {
        match self.clone() {
            Self::Create(new) => history::Request::Cas { expected: history::Value::null(), new: new.into() },
            Self::Put(new) => history::Request::Update(new.into()),
            Self::Swap { from, to } => history::Request::Cas { expected: from.into(), new: to.into() },
            Self::Delete => history::Request::Write(history::Value::null()),
            Self::Get => history::Request::Read,
        }
    }
}

impl Outcome {
    fn recorded(&self, request: &Request) -> history::Outcome {
        match self.clone() {
            Self::Done => history::Outcome::Done,
            Self::Found(version) => history::Outcome::Found(version.into()),
            Self::Absent if *request == Request::Get => history::Outcome::Found(history::Value::null()),
            Self::Absent => history::Outcome::Mismatch { exists: Some(false) },
            Self::Exists | Self::NotCurrent => history::Outcome::Mismatch { exists: Some(true) },
            Self::Refused(code) => history::Outcome::Failed(code.into()),
            Self::Unknown => history::Outcome::Unknown,
        }
    }
}

/// State shared by the clients of a run.
#[derive(Debug, Default)]
pub(super) struct Shared {
    pub(super) seed: u64,
    pub(super) recorder: Recorder,
    pub(super) stop: AtomicBool,
    /// The number of completed faults. Each phase uses its own secrets.
    pub(super) phase: AtomicUsize,
    /// The number of definite responses from each node.
    pub(super) answers: BTreeMap<u64, AtomicU64>,
    /// The number of versions of each secret.
    versions: Mutex<BTreeMap<String, usize>>,
    /// Responses that a cluster must never return, even under faults.
    pub(super) unexpected: Mutex<Vec<String>>,
}

impl Shared {
    pub(super) fn new(seed: u64, nodes: &[u64]) -> Arc<Self> {
        let answers = nodes.iter().map(|id| (*id, AtomicU64::default())).collect();
        Arc::new(Self { seed, answers, ..Self::default() })
    }

    /// Counts another version of the secret, and returns whether it is within the limit.
    fn reserve_version(&self, key: &str) -> bool {
        let mut versions = self.versions.lock().unwrap();
        let count = versions.entry(key.to_owned()).or_default();
        *count += 1;
        *count <= VERSIONS
    }
}

enum Transport {
    Grpc(SecretsClient<Channel>),
    Aws { client: SignedClient, connection: Option<SignedConnection> },
}

pub(super) struct Client {
    name: String,
    log: history::Client,
    number: usize,
    node: u64,
    address: String,
    front: Transport,
    /// True if the last attempt got no response, in which case the node may be down.
    is_doubtful: bool,
    asks_again: bool,
    random: Rng,
    writes: usize,
    /// The secrets that this client has seen.
    known: BTreeSet<String>,
    /// The versions that this client most recently saw as current.
    remembered: BTreeMap<String, Vec<String>>,
    shared: Arc<Shared>,
}

impl Client {
    /// Creates a client pinned to one node. Half of the clients use the AWS API, and half retry their writes.
    pub(super) fn new(cluster: &Cluster, shared: &Arc<Shared>, number: usize) -> Result<Self> {
        let ids = cluster.ids()?;
        let node = ids[number % ids.len()];
        let speaks_aws = (number / ids.len()).is_multiple_of(2);
        let front = match speaks_aws {
            true => Transport::Aws { client: cluster.signed(node)?, connection: None },
            false => Transport::Grpc(cluster.secrets(node)?),
        };
        Ok(Self {
            name: format!("client {number:2} at node {node} ({})", if speaks_aws { "AWS" } else { "gRPC" }),
            log: shared.recorder.client(&format!("node {node}")),
            number,
            node,
            address: cluster.node(node)?.client_addr,
            front,
            is_doubtful: false,
            asks_again: (number / ids.len() / 2).is_multiple_of(2),
            random: Rng::with_seed(shared.seed.wrapping_mul(1_000_003).wrapping_add(number as u64)),
            writes: 0,
            known: BTreeSet::new(),
            remembered: BTreeMap::new(),
            shared: shared.clone(),
        })
    }

    pub(super) async fn run(mut self) {
        while !self.shared.stop.load(Ordering::Relaxed) {
            let (key, request) = self.next_operation();
            if self.is_reachable().await {
                self.perform(&key, request).await;
            } else {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            tokio::time::sleep(Duration::from_millis(self.random.u64(THINK_TIME_MS))).await;
        }
    }

    /// Reads a secret until it gets a definite response. Used at the end of a run, after all faults are healed.
    pub(super) async fn read(&mut self, key: &str) -> Result<()> {
        for _ in 0..ATTEMPTS {
            if self.is_reachable().await && self.perform(key, Request::Get).await {
                return Ok(());
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        anyhow::bail!("node {} did not respond to a read of {key}", self.node)
    }

    /// Generates the next operation.
    fn next_operation(&mut self) -> (String, Request) {
        let phase = self.shared.phase.load(Ordering::Relaxed);
        let (is_old, is_hot) = (self.random.u8(..10) == 0, self.random.u8(..4) == 0);
        let phase = if is_old { self.random.usize(..=phase) } else { phase };
        let number = if is_hot { 0 } else { self.random.usize(..SECRETS) };
        let key = key(self.shared.seed, phase, number);
        let (what, token) = (self.random.u8(..100), self.token());
        let request = if !self.known.contains(&key) && what < 70 {
            Request::Create(token)
        } else if is_deletable(&key) && what < 10 {
            Request::Delete
        } else if is_deletable(&key) && what < 25 {
            Request::Create(token)
        } else if what < 50 && (is_deletable(&key) || self.shared.reserve_version(&key)) {
            Request::Put(token)
        } else if what < 60
            && !is_deletable(&key)
            && let Some([.., to, from]) = self.remembered.get(&key).map(Vec::as_slice)
        {
            Request::Swap { from: from.clone(), to: to.clone() }
        } else {
            Request::Get
        };
        (key, request)
    }

    /// Generates a ClientRequestToken, which is also the version ID.
    fn token(&mut self) -> String {
        self.writes += 1;
        format!("c{:02}-w{:05}-run-{:020}", self.number, self.writes, self.shared.seed)
    }

    /// Returns whether the node accepts connections. Clients skip a node that is down, because sending to it would
    /// produce thousands of writes with unknown outcomes.
    async fn is_reachable(&mut self) -> bool {
        if !self.is_doubtful {
            return true;
        }
        let connect = async {
            if let Transport::Aws { client, connection } = &mut self.front {
                *connection = None;
                *connection = Some(client.connect().await?);
            } else {
                TcpStream::connect(&self.address).await?;
            }
            anyhow::Ok(())
        };
        self.is_doubtful = !matches!(tokio::time::timeout(ATTEMPT_TIMEOUT, connect).await, Ok(Ok(())));
        !self.is_doubtful
    }

    /// Sends a request and records its outcome. Returns whether the outcome is definite.
    async fn perform(&mut self, key: &str, request: Request) -> bool {
        // Do not retry on a secret that can be deleted: a recreated secret does not remember the earlier token.
        let attempts = match &request {
            Request::Create(_) | Request::Put(_) if self.asks_again && !is_deletable(key) => ATTEMPTS,
            _ => 1,
        };
        let invocation = self.log.invoke(key, request.recorded());
        let mut outcome = self.attempt(key, &request).await;
        for _ in 1..attempts {
            if outcome != Outcome::Unknown {
                break;
            }
            tokio::time::sleep(RETRY_DELAY).await;
            // Only an acknowledgement resolves the outcome of the earlier attempt.
            if self.is_reachable().await && self.attempt(key, &request).await == Outcome::Done {
                outcome = Outcome::Done;
            }
        }
        self.log.complete(invocation, outcome.recorded(&request));
        self.learn(key, &request, &outcome);
        self.is_doubtful |= outcome == Outcome::Unknown;
        let is_definite = !matches!(outcome, Outcome::Unknown | Outcome::Refused(_));
        if is_definite && let Some(responses) = self.shared.answers.get(&self.node) {
            responses.fetch_add(1, Ordering::Relaxed);
        }
        is_definite
    }

    fn learn(&mut self, key: &str, request: &Request, outcome: &Outcome) {
        let current = match (request, outcome) {
            (Request::Create(version) | Request::Put(version), Outcome::Done) => version,
            (Request::Swap { to, .. }, Outcome::Done) => to,
            (_, Outcome::Found(version)) => version,
            (_, Outcome::Exists) => {
                self.known.insert(key.to_owned());
                return;
            }
            _ => return,
        };
        self.known.insert(key.to_owned());
        let remembered = self.remembered.entry(key.to_owned()).or_default();
        remembered.retain(|version| version != current);
        remembered.push(current.clone());
        if remembered.len() > REMEMBERED {
            remembered.remove(0);
        }
    }

    async fn attempt(&mut self, key: &str, request: &Request) -> Outcome {
        let response = match &mut self.front {
            Transport::Grpc(client) => tokio::time::timeout(ATTEMPT_TIMEOUT, over_grpc(client, key, request)).await,
            Transport::Aws { client, connection } => {
                let response = tokio::time::timeout(ATTEMPT_TIMEOUT, over_aws(client, connection, key, request)).await;
                if !matches!(response, Ok(AttemptResult::Done(_) | AttemptResult::Rejected { .. })) {
                    // Drop the connection, because a late response to the abandoned request could still arrive on it.
                    *connection = None;
                }
                response
            }
        };
        match response {
            Ok(AttemptResult::Done(None)) if *request != Request::Get => Outcome::Done,
            Ok(AttemptResult::Done(Some((version, value)))) if value == value_of(&version) => Outcome::Found(version),
            Ok(AttemptResult::Done(found)) => Outcome::Found(format!("{found:?}, which was never written")),
            Ok(AttemptResult::Rejected { code, message }) => self.classify_error(request, &code, &message),
            Ok(AttemptResult::Indeterminate) | Err(_) => Outcome::Unknown,
        }
    }

    fn classify_error(&self, request: &Request, code: &str, message: &str) -> Outcome {
        match (request, code) {
            (_, "ServiceUnavailable" | "ThrottlingException") => Outcome::Refused(code.to_owned()),
            (Request::Put(_) | Request::Swap { .. } | Request::Get, "ResourceNotFoundException") => Outcome::Absent,
            (Request::Create(_), "ResourceExistsException") => Outcome::Exists,
            (Request::Swap { .. }, "InvalidParameterException") if message.contains(NOT_CURRENT) => Outcome::NotCurrent,
            _ => {
                let unexpected = format!("{}: {request:?} -> {code}: {message}", self.name);
                self.shared.unexpected.lock().unwrap().push(unexpected);
                Outcome::Unknown
            }
        }
    }
}

pub(super) fn key(seed: u64, phase: usize, number: usize) -> String {
    format!("linearizability/{seed}/{phase}/{}{number}", if number == SECRETS - 1 { "mortal-" } else { "" })
}

/// Returns all secret names of a run.
pub(super) fn keys(seed: u64, phases: usize) -> impl Iterator<Item = String> {
    (0..phases).flat_map(move |phase| (0..SECRETS).map(move |number| key(seed, phase, number)))
}

fn is_deletable(key: &str) -> bool {
    key.contains("/mortal-")
}

fn value_of(version: &str) -> String {
    format!("the value of {version}")
}

enum AttemptResult {
    /// Success, with the version and value for a read.
    Done(Option<(String, String)>),
    /// An explicit error from the node.
    Rejected { code: String, message: String },
    /// No definite response.
    Indeterminate,
}

async fn over_grpc(client: &mut SecretsClient<Channel>, key: &str, request: &Request) -> AttemptResult {
    let result = match request {
        Request::Create(version) => {
            client.create_secret(requests::create_secret(key, version, &value_of(version))).await.map(|_| None)
        }
        Request::Put(version) => {
            client.put_secret_value(requests::put_secret_value(key, version, &value_of(version))).await.map(|_| None)
        }
        Request::Swap { from, to } => {
            let swap = UpdateSecretVersionStageRequest {
                secret_id: key.to_owned(),
                version_stage: "AWSCURRENT".to_owned(),
                remove_from_version_id: Some(from.clone()),
                move_to_version_id: Some(to.clone()),
            };
            client.update_secret_version_stage(swap).await.map(|_| None)
        }
        Request::Delete => client.delete_secret(requests::force_delete(key)).await.map(|_| None),
        Request::Get => client.get_secret_value(requests::secret_value(key, None)).await.map(|response| {
            let response = response.get_ref();
            Some((response.version_id.clone(), response.secret_string.clone().unwrap_or_default()))
        }),
    };
    match result.map_err(|status| classify_failure(&status)) {
        Ok(found) => AttemptResult::Done(found),
        Err(WriteFailure::Refused(refusal)) => AttemptResult::Rejected { code: refusal.code, message: refusal.message },
        Err(WriteFailure::Unknown(_)) => AttemptResult::Indeterminate,
    }
}

async fn over_aws(
    client: &SignedClient,
    connection: &mut Option<SignedConnection>,
    key: &str,
    request: &Request,
) -> AttemptResult {
    let (operation, body) = match request {
        Request::Create(version) => {
            ("CreateSecret", json!({"Name": key, "ClientRequestToken": version, "SecretString": value_of(version)}))
        }
        Request::Put(version) => (
            "PutSecretValue",
            json!({"SecretId": key, "ClientRequestToken": version, "SecretString": value_of(version)}),
        ),
        Request::Swap { from, to } => (
            "UpdateSecretVersionStage",
            json!({"SecretId": key, "VersionStage": "AWSCURRENT", "RemoveFromVersionId": from, "MoveToVersionId": to}),
        ),
        Request::Delete => ("DeleteSecret", json!({"SecretId": key, "ForceDeleteWithoutRecovery": true})),
        Request::Get => ("GetSecretValue", json!({"SecretId": key})),
    };
    let asked = send_signed(client, connection, operation, &body).await;
    let Ok((status, body, code)) = asked else { return AttemptResult::Indeterminate };
    let text = |name: &str| body[name].as_str().unwrap_or_default().to_owned();
    match (status, request) {
        (200, Request::Get) => AttemptResult::Done(Some((text("VersionId"), text("SecretString")))),
        (200, _) => AttemptResult::Done(None),
        _ if code.is_empty() || code == "InternalServiceError" => AttemptResult::Indeterminate,
        _ => AttemptResult::Rejected { code, message: text("Message") + &text("message") },
    }
}

/// Sends a request and returns the status, body and error code of the response.
async fn send_signed(
    client: &SignedClient,
    connection: &mut Option<SignedConnection>,
    operation: &str,
    body: &Value,
) -> Result<(u16, Value, String)> {
    let request = client.request(operation, &body.to_string());
    let request = client.sign(request, std::time::SystemTime::now())?;
    if connection.is_none() {
        *connection = Some(client.connect().await?);
    }
    let response = connection.as_mut().context("not connected")?.send(request).await?;
    Ok((response.status.as_u16(), response.json()?, response.error_code()))
}
