//! A node without Raft: the real request pipeline, log, state machine and audit trail, for one request at a time.
//!
//! A running node lets timing decide which audit records share a batch. This one flushes the trail after each intent
//! and after each final record, so that every request writes the same two batches.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use audit::{NodeTrail, TrailOptions};
use consensus::{Clock, NoQuorum, Proposal, ProposeError, Published, Receipt, StaleState, StorageStatus};
use key_service::Barrier;
use parking_lot::Mutex;
use state::{CertificateName, Command, Envelope, Holder, IdentityChange, NewBinding, State};
use storage::LogCodec;
use storage::log::{LogEntry, LogId, LogStore, Payload, SegmentLog};
use storage::space::Reserve;
use tasks::Supervisor;
use tokio::sync::oneshot;
use types::{NodeId, Principal, ProposalId, Timestamp, limits};

use crate::pipeline::Pipeline;
use crate::pipeline::audit::{Record, Recorder};
use crate::pipeline::caller::Caller;
use crate::pipeline::consistency::RelaxedReads;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::throttle::ServiceLimits;
use crate::secrets::messages::{CreateSecretInput, GetSecretValueInput, PutSecretValueInput};
use crate::secrets::{CreateSecret, GetSecretValue, PutSecretValue};
use crate::startup::new_pipeline;
use crate::tests::support::principals::{command, put};
use crate::tests::support::world::{
    START, account, bootstrap, bytes, caller, certificate, powerless_user, region, text, user_id,
};

const ID: NodeId = NodeId(1);
const REGION: &str = "us-east-1";
const USER_URI: &str = "spiffe://example.com/app";
const USER_POLICY: &str =
    r#"{"Effect":"Allow","Action":"secretsmanager:*","Resource":"arn:aws:secretsmanager:*:*:secret:app/*"}"#;
const VALUE_BYTES: usize = 256;

pub(super) struct Node {
    backend: Arc<Backend>,
    pipeline: Pipeline<Arc<Backend>>,
    storage: StorageStatus,
    value: String,
    requests: u64,
}

impl Node {
    /// Starts a bootstrapped node, with a user who sends all requests.
    pub(super) async fn start(dir: &Path, barrier: &Arc<Barrier>) -> Self {
        let backend = Arc::new(Backend::open(dir, barrier));
        let binding = NewBinding {
            name: CertificateName::Uri(USER_URI.into()),
            holder: Holder::User(user_id()),
            pinned_ca: None,
            spares_roots: true,
        };
        for command in [
            Command::Bootstrap(bootstrap(barrier)),
            powerless_user(user_id()),
            command(put(user_id(), USER_POLICY)),
            command(IdentityChange::BindCertificate(binding)),
        ] {
            let decided_at = backend.local_state().applied_index;
            let id = ProposalId::new(decided_at, key_service::random());
            let proposal = Proposal { id, principal: Principal::Root(account()), decided_at, command };
            backend.commit(proposal).await.outcome.unwrap();
        }
        let mut pipeline = new_pipeline(
            backend.clone(),
            barrier.clone(),
            vec![region(REGION)],
            backend.clone(),
            Arc::new(NoMetrics),
            ServiceLimits::default(),
            RelaxedReads::default(),
        );
        pipeline.recording.trail = backend.trail.clone();
        Self { backend, pipeline, storage: StorageStatus::default(), value: "v".repeat(VALUE_BYTES), requests: 0 }
    }

    pub(super) async fn create(&mut self, secret: usize) {
        let caller = self.next_caller();
        let input = CreateSecretInput {
            name: Some(name(secret)),
            client_request_token: text(&caller.request_id),
            secret_string: bytes(&self.value),
            ..CreateSecretInput::default()
        };
        self.pipeline.write::<CreateSecret>(&caller, input).await.unwrap();
        self.backend.flush_trail().await;
    }

    pub(super) async fn put(&mut self, secret: usize) {
        let caller = self.next_caller();
        let input = PutSecretValueInput {
            secret_id: Some(name(secret)),
            client_request_token: text(&caller.request_id),
            secret_string: bytes(&self.value),
            ..PutSecretValueInput::default()
        };
        self.pipeline.write::<PutSecretValue>(&caller, input).await.unwrap();
        self.backend.flush_trail().await;
    }

    pub(super) async fn get(&mut self, secret: usize) {
        let caller = self.next_caller();
        let input = GetSecretValueInput { secret_id: Some(name(secret)), ..GetSecretValueInput::default() };
        self.pipeline.read::<GetSecretValue>(&caller, input).await.unwrap();
        self.backend.flush_trail().await;
    }

    /// Updates the count for the quota on stored bytes, as a running node does periodically.
    pub(super) fn count_stored_bytes(&mut self) {
        self.storage = self.storage.advance(&self.published().state);
    }

    pub(super) async fn archive_audit_log(&self) {
        self.backend.trail.archive_all().await.unwrap();
        assert!(self.backend.trail.archived() >= self.requests);
    }

    pub(super) fn advance_clock(&self, duration: Duration) {
        let mut now = self.backend.now.lock();
        *now = now.plus(duration);
    }

    pub(super) fn published(&self) -> Arc<Published> {
        self.backend.local_state()
    }

    pub(super) fn log_entries(&self) -> Vec<LogEntry> {
        self.backend.log.read(1..self.published().applied_index + 1, usize::MAX).unwrap()
    }

    fn next_caller(&mut self) -> Caller {
        self.requests += 1;
        Caller {
            request_id: format!("678ae000-0c31-4ff5-a8b1-{:012x}", self.requests),
            peer: Some(Ipv4Addr::new(192, 0, 2, 1).into()),
            user_agent: text("example-client/1.0"),
            ..caller(certificate(USER_URI), REGION)
        }
    }
}

/// Returns the state of a follower that has applied `entries`.
pub(super) fn replay(barrier: &Arc<Barrier>, entries: &[LogEntry]) -> State {
    let codec = LogCodec::new(barrier.clone());
    let mut state = State::default();
    for entry in entries {
        let Payload::Command(payload) = &entry.payload else { continue };
        state.apply(entry.id.index, codec.open_command(payload).unwrap()).unwrap();
    }
    state
}

pub(super) const fn log_id(index: u64) -> LogId {
    LogId { term: 1, leader: ID, index }
}

fn name(secret: usize) -> String {
    format!("app/{:04}/credential-{}", secret / 10, secret % 10)
}

/// Everything that the pipeline reaches through a replica.
struct Backend {
    codec: LogCodec,
    log: SegmentLog,
    trail: Arc<NodeTrail>,
    published: Mutex<Arc<Published>>,
    now: Mutex<Timestamp>,
}

impl Backend {
    fn open(dir: &Path, barrier: &Arc<Barrier>) -> Self {
        let log = SegmentLog::open(&dir.join("log"), barrier.cluster(), ID).unwrap();
        log.append(vec![LogEntry { id: log_id(0), payload: Payload::Blank }], Box::new(drop));
        let options = TrailOptions {
            segment_bytes: limits::LOG_SEGMENT_BYTES,
            // The test decides when to archive.
            log_bytes: u64::MAX,
            archive_bytes: u64::MAX,
            days: 90,
            region: REGION.to_owned(),
            now: || START,
            retention_now: None,
            supervisor: Supervisor::default(),
            reserve: Reserve::default(),
        };
        let trail = NodeTrail::open_without_deleting(dir.join("audit"), ID, barrier.clone(), options).unwrap();
        Self {
            codec: LogCodec::new(barrier.clone()),
            log,
            trail: Arc::new(trail),
            published: Mutex::new(Arc::new(Published::new(State::default(), 0))),
            now: Mutex::new(START),
        }
    }

    async fn flush_trail(&self) {
        self.trail.flush().durable().await.unwrap();
    }

    /// Encodes and appends an entry like a leader, then decodes and applies it like a follower.
    async fn commit(&self, proposal: Proposal) -> Receipt {
        let before = self.published.lock().clone();
        let index = before.applied_index + 1;
        let payload = self.codec.seal_command(&Envelope { proposal, stamped: self.now() });
        let entry = LogEntry { id: log_id(index), payload: Payload::Command(payload.clone()) };
        let (done, synced) = oneshot::channel();
        self.log.append(vec![entry], Box::new(move |result| drop(done.send(result))));
        synced.await.unwrap().unwrap();
        self.log.save_committed(log_id(index));

        let mut state = before.state.clone();
        let outcome = state.apply(index, self.codec.open_command(&payload).unwrap());
        *self.published.lock() = Arc::new(before.followed_by(state, index));
        Receipt { index, outcome }
    }
}

impl Replicated for Arc<Backend> {
    fn local_state(&self) -> Arc<Published> {
        self.published.lock().clone()
    }

    fn leading_term(&self) -> Option<u64> {
        Some(1)
    }

    async fn read_barrier(&self, _: Instant) -> Result<Arc<Published>, NoQuorum> {
        self.flush_trail().await;
        Ok(self.local_state())
    }

    async fn read_stale(&self, _: Duration, deadline: Instant) -> Result<StaleState, NoQuorum> {
        Ok(StaleState { published: self.read_barrier(deadline).await?, age: Duration::ZERO })
    }

    fn agreed_time(&self) -> Option<Timestamp> {
        Some(self.now())
    }

    async fn propose(&self, proposal: Proposal, _: Instant) -> Result<Receipt, ProposeError> {
        self.flush_trail().await;
        Ok(self.commit(proposal).await)
    }
}

impl Clock for Backend {
    fn now(&self) -> Timestamp {
        *self.now.lock()
    }
}

struct NoMetrics;

impl Recorder for NoMetrics {
    fn record(&self, _: &Record<'_>) {}
}
