//! An in-memory cluster for testing applications that use this crate.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), client::Error> {
//! let cluster = client::testing::TestCluster::default();
//! cluster.put("prod/db", "hunter2");
//! let client = cluster.client();
//! assert_eq!(client.get_secret_value("prod/db").await?.value.expose_str(), Some("hunter2"));
//! # Ok(())
//! # }
//! ```
//!
//! The client is the real one, so retries, watch resumption and caching behave as usual. The cluster stores only the
//! current value of each secret. It supports CreateSecret, PutSecretValue, GetSecretValue, BatchGetSecretValue (by
//! name), DescribeSecret, ListSecrets (filtered by name), DeleteSecret (always immediate), WatchSecrets, AssumeRole
//! (for any role), GetCallerIdentity (always root) and ExplainOwnAccess (without denials). Other operations fail with
//! UnknownOperation.

mod consumers;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::stream::unfold;
use parking_lot::{Mutex, MutexGuard};
use proto::console::v1::{ExplainOwnAccessRequest, ExplainOwnAccessResponse};
use proto::identity::v1::{
    AssumeRoleRequest, AssumeRoleResponse, Credentials, GetCallerIdentityRequest, GetCallerIdentityResponse,
};
use proto::prost::Message;
use proto::prost::bytes::Bytes;
use proto::secrets::v1 as pb;
use proto::secrets::v1::watch_secrets_response::Event;
use proto::{Method, SESSION_TOKEN_METADATA, prost_types, to_wire_error};
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::{Request, Status};
use types::{Consistency, ErrorCode};
use uuid::Uuid;

use self::consumers::{Reports, Rotation};
use crate::cache::Cache;
use crate::client::Client;
use crate::endpoints::Endpoint;
use crate::failover::{Cluster, DEFAULT_DEADLINE};
use crate::link::{MessageStream, Transport};
use crate::secrets::CURRENT;
use crate::value::SecretValue;

const HISTORY: &[u8] = b"test";
const ACCOUNT: &str = "123456789012";
const REGION: &str = "us-east-1";
/// Interval between progress events on an idle watch.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// An in-memory cluster for tests. Clones share the same state.
#[derive(Clone, Default)]
pub struct TestCluster {
    state: Arc<Mutex<State>>,
    /// Publishes the log index to watches.
    changed: Arc<watch::Sender<u64>>,
}

#[derive(Default)]
struct State {
    secrets: BTreeMap<String, StoredSecret>,
    index: u64,
    reads: usize,
    /// The number of sessions created and the number revoked.
    sessions: (u64, u64),
    /// If set, every call fails with this code.
    failure: Option<ErrorCode>,
    /// If set, new sessions fail with this code.
    session_failure: Option<ErrorCode>,
    /// If set, new watches fail with this code.
    watch_failure: Option<ErrorCode>,
    reports: Reports,
}

struct StoredSecret {
    value: SecretValue,
    version_id: String,
    date: prost_types::Timestamp,
    index: u64,
    /// If set, reading the value fails with this code.
    refusal: Option<ErrorCode>,
    rotation: Rotation,
}

impl TestCluster {
    /// Returns a client that is connected to this cluster.
    pub fn client(&self) -> Client {
        let endpoint = Endpoint::new("test:7400", Transport::Test(self.clone()));
        let cluster = Cluster::new(vec![endpoint], true, None, Consistency::Linearizable, DEFAULT_DEADLINE);
        Client::new(cluster, Cache::default())
    }

    /// Sets a secret's value, creating the secret if necessary.
    pub fn put(&self, name: impl Into<String>, value: impl Into<SecretValue>) {
        self.store(name.into(), value.into(), Uuid::new_v4().to_string());
    }

    /// Deletes a secret.
    pub fn delete(&self, name: &str) {
        self.change(|state| drop(state.secrets.remove(name)));
    }

    /// Makes every call fail with `code` and terminates all watches. Use [`ErrorCode::ServiceUnavailable`] to simulate
    /// an outage, and `None` to restore normal operation.
    pub fn fail(&self, code: Option<ErrorCode>) {
        self.change(|state| state.failure = code);
    }

    /// Makes reads of a secret's value fail with `code`, while its metadata remains visible. Use
    /// [`ErrorCode::AccessDenied`] to simulate a missing GetSecretValue permission, [`ErrorCode::DecryptionFailure`] to
    /// simulate a disabled key, and `None` to restore access. Does nothing if the secret does not exist.
    pub fn refuse_value(&self, name: &str, code: Option<ErrorCode>) {
        self.change(|state| {
            let index = state.index;
            if let Some(stored) = state.secrets.get_mut(name) {
                stored.refusal = code;
                stored.index = index;
            }
        });
    }

    /// Returns the number of values read so far, including batch reads.
    pub fn reads(&self) -> usize {
        self.lock().reads
    }

    /// Returns the number of sessions created so far.
    pub fn sessions(&self) -> u64 {
        self.lock().sessions.0
    }

    /// Revokes all existing sessions.
    pub fn end_sessions(&self) {
        let sessions = &mut self.lock().sessions;
        sessions.1 = sessions.0;
    }

    /// Makes the creation of sessions fail with `code`. Use `None` to allow it again.
    pub fn refuse_sessions(&self, code: Option<ErrorCode>) {
        self.lock().session_failure = code;
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn change(&self, change: impl FnOnce(&mut State)) -> u64 {
        let index = {
            let mut state = self.lock();
            state.index += 1;
            change(&mut state);
            state.index
        };
        self.changed.send_replace(index);
        index
    }

    fn store(&self, name: String, value: SecretValue, version_id: String) -> u64 {
        let date = prost_types::Timestamp::from(SystemTime::now());
        self.change(|state| {
            let index = state.index;
            let refusal = state.secrets.get(&name).and_then(|stored| stored.refusal);
            state
                .secrets
                .insert(name, StoredSecret { value, version_id, date, index, refusal, rotation: Rotation::default() });
        })
    }

    /// Handles a unary call.
    pub(crate) fn respond(&self, path: &str, request: Request<Bytes>) -> Result<Bytes, Status> {
        self.lock().admit(&request)?;
        if path == pb::GetSecretValueRequest::PATH {
            self.lock().reports.on_read(&request);
        }
        let message = request.into_inner();
        match path {
            pb::GetSecretValueRequest::PATH => serve(message, |request: pb::GetSecretValueRequest| self.get(&request)),
            pb::BatchGetSecretValueRequest::PATH => {
                serve(message, |request: pb::BatchGetSecretValueRequest| Ok(self.batch(request)))
            }
            pb::CreateSecretRequest::PATH => serve(message, |request: pb::CreateSecretRequest| self.create(request)),
            pb::PutSecretValueRequest::PATH => {
                serve(message, |request: pb::PutSecretValueRequest| self.put_value(request))
            }
            pb::DescribeSecretRequest::PATH => {
                serve(message, |request: pb::DescribeSecretRequest| self.describe(&request))
            }
            pb::ListSecretsRequest::PATH => serve(message, |request: pb::ListSecretsRequest| Ok(self.list(&request))),
            pb::DeleteSecretRequest::PATH => {
                serve(message, |request: pb::DeleteSecretRequest| self.delete_secret(&request))
            }
            AssumeRoleRequest::PATH => serve(message, |_: AssumeRoleRequest| self.assume_role()),
            GetCallerIdentityRequest::PATH => serve(message, |_: GetCallerIdentityRequest| Ok(root())),
            ExplainOwnAccessRequest::PATH => {
                serve(message, |_: ExplainOwnAccessRequest| Ok(ExplainOwnAccessResponse::default()))
            }
            _ => Err(to_wire_error(&ErrorCode::UnknownOperation.into(), "test")),
        }
    }

    fn get(&self, request: &pb::GetSecretValueRequest) -> Result<pb::GetSecretValueResponse, ErrorCode> {
        let mut state = self.lock();
        let (name, stored) = state.find(&request.secret_id).ok_or(ErrorCode::ResourceNotFound)?;
        let mut response = stored.respond(name, state.index);
        stored
            .select(request.version_stage.as_deref().unwrap_or(CURRENT), &mut response)
            .ok_or(ErrorCode::ResourceNotFound)?;
        if request.version_id.as_ref().is_some_and(|version| *version != response.version_id) {
            return Err(ErrorCode::ResourceNotFound);
        }
        if let Some(code) = stored.refusal {
            return Err(code);
        }
        state.reads += 1;
        Ok(response)
    }

    fn batch(&self, request: pb::BatchGetSecretValueRequest) -> pb::BatchGetSecretValueResponse {
        let mut response = pb::BatchGetSecretValueResponse { applied_index: self.lock().index, ..Default::default() };
        for secret_id in request.secret_id_list {
            let request = pb::GetSecretValueRequest { secret_id, ..Default::default() };
            match self.get(&request) {
                Ok(value) => response.secret_values.push(value),
                Err(code) => response.errors.push(pb::BatchError {
                    reason: None,
                    secret_id: request.secret_id,
                    error_code: code.aws_name().to_owned(),
                    message: code.default_message().to_owned(),
                }),
            }
        }
        response
    }

    fn create(&self, mut request: pb::CreateSecretRequest) -> Result<pb::CreateSecretResponse, ErrorCode> {
        let name = std::mem::take(&mut request.name);
        let value = value(request.secret_string.take(), request.secret_binary.take())?;
        if self.lock().secrets.contains_key(&name) {
            return Err(ErrorCode::ResourceExists);
        }
        let version_id = std::mem::take(&mut request.client_request_token);
        let applied_index = self.store(name.clone(), value, version_id.clone());
        Ok(pb::CreateSecretResponse {
            arn: arn(&name),
            name,
            version_id: Some(version_id),
            applied_index,
            ..Default::default()
        })
    }

    fn put_value(&self, mut request: pb::PutSecretValueRequest) -> Result<pb::PutSecretValueResponse, ErrorCode> {
        let value = value(request.secret_string.take(), request.secret_binary.take())?;
        let name = self.lock().find(&request.secret_id).ok_or(ErrorCode::ResourceNotFound)?.0.to_owned();
        let version_id = std::mem::take(&mut request.client_request_token);
        let applied_index = self.store(name.clone(), value, version_id.clone());
        let version_stages = vec![CURRENT.to_owned()];
        Ok(pb::PutSecretValueResponse { arn: arn(&name), name, version_id, version_stages, applied_index })
    }

    fn describe(&self, request: &pb::DescribeSecretRequest) -> Result<pb::DescribeSecretResponse, ErrorCode> {
        let state = self.lock();
        let (name, stored) = state.find(&request.secret_id).ok_or(ErrorCode::ResourceNotFound)?;
        Ok(pb::DescribeSecretResponse { secret: Some(stored.entry(name)), applied_index: state.index })
    }

    fn list(&self, request: &pb::ListSecretsRequest) -> pb::ListSecretsResponse {
        let state = self.lock();
        let begins = |name: &str, filter: &pb::Filter| filter.values.iter().any(|value| name.starts_with(value));
        let found = state.secrets.iter().filter(|(name, _)| request.filters.iter().all(|filter| begins(name, filter)));
        let secret_list = found.map(|(name, stored)| stored.entry(name)).collect();
        pb::ListSecretsResponse { secret_list, next_token: None, applied_index: state.index }
    }

    fn delete_secret(&self, request: &pb::DeleteSecretRequest) -> Result<pb::DeleteSecretResponse, ErrorCode> {
        let (name, date) = {
            let state = self.lock();
            let (name, stored) = state.find(&request.secret_id).ok_or(ErrorCode::ResourceNotFound)?;
            (name.to_owned(), stored.date)
        };
        let applied_index = self.change(|state| drop(state.secrets.remove(&name)));
        Ok(pb::DeleteSecretResponse {
            arn: arn(&name),
            name,
            deletion_date: Some(date),
            dependents: Vec::new(),
            applied_index,
        })
    }

    fn assume_role(&self) -> Result<AssumeRoleResponse, ErrorCode> {
        let mut state = self.lock();
        state.session_failure.map_or(Ok(()), Err)?;
        state.sessions.0 += 1;
        let mut credentials = Credentials::default();
        credentials.session_token = state.sessions.0.to_string();
        Ok(AssumeRoleResponse { credentials: Some(credentials), applied_index: state.index, ..Default::default() })
    }

    pub(crate) fn watch(&self, request: Request<Bytes>) -> Result<MessageStream, Status> {
        self.lock().admit(&request)?;
        let request = pb::WatchSecretsRequest::decode(request.into_inner())
            .map_err(|_| Status::invalid_argument("malformed request"))?;
        if let Some(code) = self.lock().watch_failure {
            return Err(to_wire_error(&code.into(), "test"));
        }
        self.lock().reports.on_watch(&request);
        let mut watcher = Watcher {
            cluster: self.clone(),
            changed: self.changed.subscribe(),
            reported: BTreeMap::new(),
            unsent: VecDeque::new(),
            is_synced: false,
            request,
        };
        // Deletions are not recorded, so a resumed watch is reset and receives the full state again.
        if watcher.request.after_index.is_some() {
            watcher.push_event(Event::Reset(pb::Reset {}), 0);
        }
        Ok(Box::pin(unfold(Some(watcher), |watcher| async move {
            let mut watcher = watcher?;
            match watcher.next().await {
                Ok(message) => Some((Ok(Bytes::from(message.encode_to_vec())), Some(watcher))),
                Err(code) => Some((Err(to_wire_error(&code.into(), "test")), None)),
            }
        })))
    }
}

impl fmt::Debug for TestCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.lock().secrets.keys()).finish()
    }
}

impl State {
    /// Rejects calls from revoked sessions, and all calls while a failure is injected.
    fn admit(&self, request: &Request<Bytes>) -> Result<(), Status> {
        let token = request.metadata().get(SESSION_TOKEN_METADATA).and_then(|token| token.to_str().ok()?.parse().ok());
        let has_ended = token.is_some_and(|session: u64| session <= self.sessions.1);
        match self.failure.or(has_ended.then_some(ErrorCode::ExpiredToken)) {
            Some(code) => Err(to_wire_error(&code.into(), "test")),
            None => Ok(()),
        }
    }

    fn find(&self, secret_id: &str) -> Option<(&str, &StoredSecret)> {
        let mut secrets = self.secrets.iter().map(|(name, stored)| (name.as_str(), stored));
        secrets.find(|(name, _)| *name == secret_id || arn(name) == secret_id)
    }
}

impl StoredSecret {
    fn respond(&self, name: &str, applied_index: u64) -> pb::GetSecretValueResponse {
        let mut response = pb::GetSecretValueResponse::default();
        match self.value.expose_str() {
            Some(text) => response.secret_string = Some(text.to_owned()),
            None => response.secret_binary = Some(self.value.expose_bytes().to_vec()),
        }
        response.arn = arn(name);
        response.name = name.to_owned();
        response.version_id.clone_from(&self.version_id);
        response.version_stages = self.labels_of(&self.version_id);
        response.rotation_step = self.rotation_step();
        response.created_date = Some(self.date);
        response.applied_index = applied_index;
        response
    }

    fn entry(&self, name: &str) -> pb::SecretEntry {
        pb::SecretEntry {
            arn: arn(name),
            name: name.to_owned(),
            created_date: Some(self.date),
            last_changed_date: Some(self.date),
            version_ids_to_stages: self.stages().collect(),
            ..Default::default()
        }
    }
}

fn arn(name: &str) -> String {
    format!("arn:aws:secretsmanager:{REGION}:{ACCOUNT}:secret:{name}-AbCdEf")
}

fn root() -> GetCallerIdentityResponse {
    GetCallerIdentityResponse {
        user_id: ACCOUNT.to_owned(),
        account: ACCOUNT.to_owned(),
        arn: format!("arn:aws:iam::{ACCOUNT}:root"),
        region: Some(REGION.to_owned()),
        ..Default::default()
    }
}

fn value(text: Option<String>, bytes: Option<Vec<u8>>) -> Result<SecretValue, ErrorCode> {
    text.map(SecretValue::string).or(bytes.map(SecretValue::binary)).ok_or(ErrorCode::InvalidParameter)
}

fn serve<M: Method + Default>(
    message: Bytes,
    serve: impl FnOnce(M) -> Result<M::Response, ErrorCode>,
) -> Result<Bytes, Status> {
    let request = M::decode(message).map_err(|_| Status::invalid_argument("malformed request"))?;
    let response = serve(request).map_err(|code| to_wire_error(&code.into(), "test"))?;
    Ok(Bytes::from(response.encode_to_vec()))
}

/// The state of one watch, including the log index at which each reported secret last changed.
struct Watcher {
    cluster: TestCluster,
    changed: watch::Receiver<u64>,
    reported: BTreeMap<String, u64>,
    unsent: VecDeque<pb::WatchSecretsResponse>,
    is_synced: bool,
    request: pb::WatchSecretsRequest,
}

impl Watcher {
    async fn next(&mut self) -> Result<pb::WatchSecretsResponse, ErrorCode> {
        loop {
            if let Some(message) = self.unsent.pop_front() {
                return Ok(message);
            }
            let is_quiet = self.is_synced && timeout(PROGRESS_INTERVAL, self.changed.changed()).await.is_err();
            let index = self.scan_changes()?;
            if !self.is_synced {
                self.is_synced = true;
                self.push_event(Event::Synced(pb::Synced {}), index);
            } else if is_quiet {
                self.push_event(Event::Progress(pb::Progress {}), index);
            }
        }
    }

    /// Queues events for the changes since the last scan. Returns the log index.
    fn scan_changes(&mut self) -> Result<u64, ErrorCode> {
        let cluster = self.cluster.clone();
        let state = cluster.lock();
        if let Some(code) = state.failure {
            return Err(code);
        }
        let mut events = Vec::new();
        self.reported.retain(|name, _| {
            let is_there = state.secrets.contains_key(name);
            if !is_there {
                events.push(Event::Gone(pb::Gone { arn: arn(name), name: name.clone() }));
            }
            is_there
        });
        for (name, stored) in &state.secrets {
            if watch_covers(&self.request, name)
                && self.reported.insert(name.clone(), stored.index) != Some(stored.index)
            {
                let value_refused = stored.refusal.is_some();
                let with_value = self.request.include_values && !value_refused;
                let value = with_value.then(|| stored.respond(name, stored.index));
                let current_version_id = stored.version_id.clone();
                events.push(Event::Changed(pb::Changed {
                    secret: Some(stored.entry(name)),
                    current_version_id,
                    value,
                    value_refused,
                }));
            }
        }
        for event in events {
            self.push_event(event, state.index);
        }
        Ok(state.index)
    }

    fn push_event(&mut self, event: Event, index: u64) {
        self.unsent.push_back(pb::WatchSecretsResponse { index, history: HISTORY.to_vec(), event: Some(event) });
    }
}

/// Returns true if the watch covers the secret with this name.
fn watch_covers(request: &pb::WatchSecretsRequest, name: &str) -> bool {
    let is_named = request.secret_ids.iter().any(|id| id == name || *id == arn(name));
    is_named || request.name_prefixes.iter().any(|prefix| name.starts_with(prefix.as_str()))
}
