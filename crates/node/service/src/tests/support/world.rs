//! Test fixture: a request pipeline over a state that simulated peers can change concurrently.

use std::collections::VecDeque;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use api::{OPERATIONS, Operation, RequestInput};
use audit::MemoryTrail;
use consensus::{Clock, NoQuorum, Proposal, ProposeError, Published, Receipt, StaleState};
use key_service::{Barrier, IdempotencyKey, KeyMaterial, SealedKind};
use parking_lot::{Mutex, MutexGuard};
use state::{
    Bootstrap, Command, Envelope, Level, Lineage, Outcome, Record, RecordKey, RestoreParams, SetLevel, State,
    StateBuilder,
};
use types::{
    AccessKeyId, AccountId, ApiError, ClusterId, ErrorCode, IamPath, IdentityKind, KeyId, Namespace, Plaintext,
    Principal, ProposalId, Region, SecretArn, SecretName, Timestamp, UniqueId, UserName, VersionId,
};

use crate::pipeline::audit::{Record as RequestRecord, Recorder, RequestOutcome};
use crate::pipeline::caller::{Caller, Credential, SignatureCheck};
use crate::pipeline::consistency::RelaxedReads;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::throttle::ServiceLimits;
use crate::pipeline::{Pipeline, Read, Write};
use crate::secrets::messages::{
    CreateSecretInput, CreateSecretOutput, DeleteSecretInput, DeleteSecretOutput, DescribeSecretInput,
    GetSecretValueInput, GetSecretValueOutput, PutSecretValueInput, PutSecretValueOutput, SecretDescription,
};
use crate::secrets::{CreateSecret, DeleteSecret, DescribeSecret, GetSecretValue, PutSecretValue};
use crate::startup::new_pipeline;

pub(crate) const ROOT_URI: &str = "urn:conclave:user/root";
pub(crate) const ACCESS_KEY: &str = "AKIAROOT";
pub(crate) const ACCESS_KEY_SECRET: &[u8] = b"the secret half";
pub(crate) const START: Timestamp = Timestamp::from_millis(1_727_176_691_830);

/// The age that this node reports for stale data.
pub(crate) const AGE: Duration = Duration::from_secs(5);

const DAY_MS: u64 = 86_400_000;

/// Returns the start of the day `days` days after the first day.
pub(crate) fn day(days: u64) -> Timestamp {
    Timestamp::from_millis(START.start_of_day().as_millis() + days * DAY_MS)
}

pub(crate) fn account() -> AccountId {
    "123456789012".parse().unwrap()
}

pub(crate) fn region(text: &str) -> Region {
    Region::parse(text).unwrap()
}

pub(crate) fn home() -> Namespace {
    Namespace { account: account(), region: region("us-east-1") }
}

/// Returns a token of valid length that starts with `start`.
pub(crate) fn token(start: &str) -> String {
    format!("{start:-<36}")
}

pub(crate) fn text(text: &str) -> Option<String> {
    Some(text.to_owned())
}

pub(crate) fn operation<I: RequestInput>() -> &'static Operation {
    &OPERATIONS[I::OPERATION]
}

pub(crate) fn bytes(value: &str) -> Option<Plaintext> {
    Some(Plaintext::new(value.as_bytes().to_vec()))
}

/// A simulated cluster: the committed state, and how much of it this node has applied.
#[derive(Default)]
pub(crate) struct Cluster {
    replication: Mutex<Replication>,
    /// Proposals block while this is held.
    log: tokio::sync::Mutex<()>,
}

type Change = Box<dyn FnOnce(&mut Replication) + Send>;

pub(crate) struct Replication {
    committed: Arc<Published>,
    local: Arc<Published>,
    lags: bool,
    quorum: bool,
    outcome_unknown: bool,
    /// If set, the next proposal's outcome is unknown, and this is whether it is applied.
    pub(crate) next_unknown_is_applied: Option<bool>,
    /// Time elapsed on the cluster's clocks since `START`.
    elapsed_ms: u64,
    /// How far the leader's clock is ahead.
    ahead_ms: u64,
    before_proposals: VecDeque<Change>,
    pub(crate) proposals: usize,
}

impl Default for Replication {
    fn default() -> Self {
        let empty = Arc::new(Published::new(State::default(), 0));
        Self {
            committed: empty.clone(),
            local: empty,
            lags: false,
            quorum: true,
            outcome_unknown: false,
            next_unknown_is_applied: None,
            elapsed_ms: 0,
            ahead_ms: 0,
            before_proposals: VecDeque::new(),
            proposals: 0,
        }
    }
}

impl Replication {
    fn publish(&mut self, state: State, applied_index: u64) {
        self.committed = Arc::new(self.committed.followed_by(state, applied_index));
        if !self.lags {
            self.local = self.committed.clone();
        }
    }

    /// Resets the committed state to an earlier one.
    pub(crate) fn rewind(&mut self, state: State) {
        self.publish(state, self.next_index());
    }

    pub(crate) fn committed_state(&self) -> State {
        self.committed.state.clone()
    }

    /// Commits a command from another node, planned against the committed state.
    pub(crate) fn commit(&mut self, command: Command) -> Outcome {
        let decided_at = self.committed.applied_index;
        let principal = Principal::Root(account());
        self.apply(Proposal { id: ProposalId(key_service::random()), principal, decided_at, command }).outcome
    }

    pub(crate) const fn lose_quorum(&mut self) {
        self.quorum = false;
    }

    pub(crate) const fn regain_quorum(&mut self) {
        self.quorum = true;
    }

    /// Applies `change` to each record of the committed state.
    pub(crate) fn rewrite(&mut self, change: impl Fn(Record) -> Record) {
        let mut builder = StateBuilder::default();
        for (key, record) in self.committed.state.records().collect::<Vec<(RecordKey, Record)>>() {
            builder.push(key, change(record)).unwrap();
        }
        let next = self.committed.applied_index + 1;
        self.publish(builder.finish().unwrap(), next);
    }

    /// Starts a new epoch from the committed state, as a restore does.
    pub(crate) fn start_epoch(&mut self) {
        let found = RestoreParams {
            lineage: Lineage(key_service::random()),
            at: START,
            from_index: self.committed.applied_index,
            last_epoch: 0,
            last_index: 0,
            level: Level::FIRST,
            former: Vec::new(),
            keyring: None,
        };
        let state = self.committed_state().start_epoch(found).unwrap();
        let index = state.last_restore().unwrap().index;
        self.publish(state, index);
    }

    /// Returns the log index of the next command.
    pub(crate) fn next_index(&self) -> u64 {
        self.committed.applied_index + 1
    }

    /// Returns the timestamp that the leader will give the next command.
    pub(crate) fn next_stamp(&self) -> Timestamp {
        Timestamp::from_millis(START.as_millis() + self.elapsed_ms + self.ahead_ms + self.next_index() * 1_000)
    }

    fn apply(&mut self, proposal: Proposal) -> Receipt {
        let index = self.next_index();
        let mut state = self.committed.state.clone();
        let outcome = state.apply(index, Envelope { proposal, stamped: self.next_stamp() });
        self.publish(state, index);
        Receipt { index, outcome }
    }
}

impl Cluster {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Replication> {
        self.replication.lock()
    }

    /// Blocks proposals until the guard is dropped.
    pub(crate) async fn hold_proposals(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.log.lock().await
    }
}

impl Replicated for Arc<Cluster> {
    fn local_state(&self) -> Arc<Published> {
        self.lock().local.clone()
    }

    fn leading_term(&self) -> Option<u64> {
        Some(1)
    }

    fn read_barrier(&self, _: Instant) -> impl Future<Output = Result<Arc<Published>, NoQuorum>> + Send {
        let mut replication = self.lock();
        if replication.quorum {
            replication.local = replication.committed.clone();
        }
        std::future::ready(if replication.quorum { Ok(replication.local.clone()) } else { Err(NoQuorum) })
    }

    async fn read_stale(&self, max_age: Duration, deadline: Instant) -> Result<StaleState, NoQuorum> {
        let (local, access_index) = {
            let replication = self.lock();
            if !replication.quorum {
                return Err(NoQuorum);
            }
            (replication.local.clone(), replication.committed.access_index)
        };
        if local.applied_index >= access_index && max_age >= AGE {
            return Ok(StaleState { published: local, age: AGE });
        }
        let published = self.read_barrier(deadline).await?;
        Ok(StaleState { published, age: Duration::ZERO })
    }

    fn agreed_time(&self) -> Option<Timestamp> {
        Some(Timestamp::from_millis(START.as_millis() + self.lock().elapsed_ms))
    }

    async fn propose(&self, proposal: Proposal, _: Instant) -> Result<Receipt, ProposeError> {
        let _turn = self.log.lock().await;
        let mut replication = self.lock();
        replication.proposals += 1;
        if let Some(change) = replication.before_proposals.pop_front() {
            change(&mut replication);
        }
        if let Some(is_applied) = replication.next_unknown_is_applied.take() {
            if is_applied {
                replication.apply(proposal);
            }
            return Err(ProposeError::Unknown);
        }
        match (replication.quorum, replication.outcome_unknown) {
            (false, _) => Err(ProposeError::Unavailable),
            (true, true) => Err(ProposeError::Unknown),
            (true, false) => Ok(replication.apply(proposal)),
        }
    }
}

struct FixedClock(AtomicU64);

impl Clock for FixedClock {
    fn now(&self) -> Timestamp {
        Timestamp::from_millis(self.0.load(Ordering::Relaxed))
    }
}

/// An owned copy of a request record.
#[derive(Clone, Debug)]
pub(crate) struct CapturedRecord {
    pub(crate) operation: &'static str,
    pub(crate) principal: Option<Principal>,
    pub(crate) outcome: RequestOutcome,
    pub(crate) decided: bool,
}

#[derive(Default)]
pub(crate) struct Records(Mutex<Vec<CapturedRecord>>);

impl Recorder for Records {
    fn record(&self, record: &RequestRecord<'_>) {
        // The IAM calls that make up a grant or a removal have request IDs of their own.
        assert!(record.request_id == "request" || record.action.service() == "iam");
        assert!(!record.region.as_str().is_empty());
        self.0.lock().push(CapturedRecord {
            operation: record.action.name(),
            principal: record.principal.cloned(),
            outcome: record.outcome,
            decided: record.decision.is_some(),
        });
    }
}

/// A signature made with `secret`.
pub(crate) struct Signed {
    pub(crate) id: AccessKeyId,
    pub(crate) secret: Vec<u8>,
    pub(crate) token: Option<String>,
}

impl SignatureCheck for Signed {
    fn access_key_id(&self) -> &AccessKeyId {
        &self.id
    }

    fn service(&self) -> &str {
        "secretsmanager"
    }

    fn verify(&self, secret: Option<(&[u8], u64)>) -> Result<(), ApiError> {
        match secret {
            None => Err(ErrorCode::UnrecognizedClient.into()),
            Some((secret, changed_at)) if secret == self.secret && changed_at > 0 => Ok(()),
            Some(_) => Err(ErrorCode::InvalidSignature.into()),
        }
    }

    fn session_token(&self) -> Option<&str> {
        self.token.as_deref()
    }
}

pub(crate) fn signed(id: &str, secret: &[u8]) -> Credential {
    let id = AccessKeyId::parse(id).unwrap();
    Credential::Signature(Arc::new(Signed { id, secret: secret.to_vec(), token: None }))
}

/// One node's request pipeline and the cluster behind it.
pub(crate) struct World {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) pipeline: Pipeline<Arc<Cluster>>,
    pub(crate) barrier: Arc<Barrier>,
    pub(crate) records: Arc<Records>,
    pub(crate) trail: Arc<MemoryTrail>,
    pub(crate) caller: Caller,
    clock: Arc<FixedClock>,
}

impl World {
    /// Creates a bootstrapped cluster, with its root principal and keys.
    pub(crate) fn new() -> Self {
        Self::limited(ServiceLimits::default())
    }

    /// Creates a bootstrapped cluster with these limits.
    pub(crate) fn limited(limits: ServiceLimits) -> Self {
        let world = Self::with_limits(limits);
        world.cluster.lock().commit(Command::Bootstrap(bootstrap(&world.barrier))).unwrap();
        world
    }

    pub(crate) fn without_bootstrap() -> Self {
        Self::with_limits(ServiceLimits::default())
    }

    /// Creates a bootstrapped cluster whose keys are encrypted under this encryption barrier.
    pub(crate) fn with_barrier(limits: ServiceLimits, barrier: Arc<Barrier>) -> Self {
        let world = Self::over(limits, barrier);
        world.cluster.lock().commit(Command::Bootstrap(bootstrap(&world.barrier))).unwrap();
        world
    }

    fn with_limits(limits: ServiceLimits) -> Self {
        Self::over(limits, Arc::new(Barrier::ephemeral(ClusterId([1; 16]))))
    }

    fn over(limits: ServiceLimits, barrier: Arc<Barrier>) -> Self {
        let cluster = Arc::new(Cluster::default());
        let records = Arc::new(Records::default());
        let regions = vec![region("us-east-1"), region("eu-central-1")];
        let clock = Arc::new(FixedClock(AtomicU64::new(START.as_millis())));
        let reads = RelaxedReads::default();
        let mut pipeline =
            new_pipeline(cluster.clone(), barrier.clone(), regions, clock.clone(), records.clone(), limits, reads);
        let trail = Arc::new(MemoryTrail::default());
        pipeline.recording.trail = trail.clone();
        let caller = caller(Credential::Certificate(ROOT_URI.to_owned()), "us-east-1");
        Self { cluster, pipeline, barrier, records, trail, caller, clock }
    }

    /// Makes this node lag: from now on it catches up only at a read barrier.
    pub(crate) fn lag(&self) {
        self.cluster.lock().lags = true;
    }

    pub(crate) fn lose_quorum(&self) {
        self.cluster.lock().lose_quorum();
    }

    /// Sets this node's clock back to [`START`].
    pub(crate) fn reset_local_clock(&self) {
        self.clock.0.store(START.as_millis(), Ordering::Relaxed);
    }

    /// Advances only this node's clock.
    pub(crate) fn pass_days_locally(&self, days: u64) {
        self.clock.0.fetch_add(days * DAY_MS, Ordering::Relaxed);
    }

    /// Advances all clocks.
    pub(crate) fn pass_hours(&self, hours: u64) {
        self.clock.0.fetch_add(hours * DAY_MS / 24, Ordering::Relaxed);
        self.cluster.lock().elapsed_ms += hours * DAY_MS / 24;
    }

    /// Advances all clocks.
    pub(crate) fn pass_minutes(&self, minutes: u64) {
        self.pass_seconds(minutes * 60);
    }

    /// Advances all clocks.
    pub(crate) fn pass_seconds(&self, seconds: u64) {
        self.clock.0.fetch_add(seconds * 1_000, Ordering::Relaxed);
        self.cluster.lock().elapsed_ms += seconds * 1_000;
    }

    /// Advances all clocks.
    pub(crate) fn pass_days(&self, days: u64) {
        self.pass_days_locally(days);
        self.cluster.lock().elapsed_ms += days * DAY_MS;
    }

    /// Sets every leader's clock `days` ahead. Zero resets it.
    pub(crate) fn set_leader_ahead(&self, days: u64) {
        self.cluster.lock().ahead_ms = days * DAY_MS;
    }

    pub(crate) fn lose_responses(&self) {
        self.cluster.lock().outcome_unknown = true;
    }

    /// Lets another node make a change after the next proposal is planned but before it is applied.
    pub(crate) fn before_next_proposal(&self, change: impl FnOnce(&mut Replication) + Send + 'static) {
        self.cluster.lock().before_proposals.push_back(Box::new(change));
    }

    pub(crate) fn state(&self) -> State {
        self.cluster.lock().committed.state.clone()
    }

    /// Moves the cluster to `level` one step at a time, and stops at the first step that is rejected.
    pub(crate) fn set_level(&self, level: Level) -> Result<(), state::Refusal> {
        while self.state().level() != level {
            let from = self.state().level();
            let to = if from < level { from.next() } else { from.previous().unwrap() };
            self.cluster.lock().commit(Command::SetLevel(SetLevel { from, to, held: true }))?;
        }
        Ok(())
    }

    pub(crate) fn seen(&self) -> Vec<CapturedRecord> {
        self.records.0.lock().clone()
    }

    pub(crate) async fn read<U: Read>(&self, input: U::Input) -> Result<U::Output, ApiError> {
        self.pipeline.read::<U>(&self.caller, input).await.map(|response| response.output)
    }

    pub(crate) async fn write<U: Write>(&self, input: U::Input) -> Result<U::Output, ApiError> {
        self.pipeline.write::<U>(&self.caller, input).await.map(|response| response.output)
    }

    pub(crate) async fn create(&self, name: &str, value: Option<&str>) -> Result<CreateSecretOutput, ApiError> {
        self.create_with(name, &token("first"), value).await
    }

    pub(crate) async fn create_with(
        &self,
        name: &str,
        token: &str,
        value: Option<&str>,
    ) -> Result<CreateSecretOutput, ApiError> {
        let input = CreateSecretInput {
            name: text(name),
            client_request_token: text(token),
            secret_string: value.and_then(bytes),
            ..CreateSecretInput::default()
        };
        self.write::<CreateSecret>(input).await
    }

    pub(crate) async fn put(
        &self,
        id: &str,
        token: &str,
        value: &str,
        stages: &[&str],
    ) -> Result<PutSecretValueOutput, ApiError> {
        let stages = (!stages.is_empty()).then(|| stages.iter().map(|&stage| stage.to_owned()).collect());
        let input = PutSecretValueInput {
            secret_id: text(id),
            client_request_token: text(token),
            secret_string: bytes(value),
            version_stages: stages,
            ..PutSecretValueInput::default()
        };
        self.write::<PutSecretValue>(input).await
    }

    pub(crate) async fn get(&self, id: &str) -> Result<GetSecretValueOutput, ApiError> {
        self.get_version(id, None, None).await
    }

    pub(crate) async fn get_version(
        &self,
        id: &str,
        version: Option<&str>,
        stage: Option<&str>,
    ) -> Result<GetSecretValueOutput, ApiError> {
        let input = GetSecretValueInput {
            secret_id: text(id),
            version_id: version.and_then(text),
            version_stage: stage.and_then(text),
        };
        self.read::<GetSecretValue>(input).await
    }

    pub(crate) async fn describe(&self, id: &str) -> Result<SecretDescription, ApiError> {
        self.read::<DescribeSecret>(DescribeSecretInput { secret_id: text(id) }).await
    }

    pub(crate) async fn delete(&self, id: &str, days: Option<i64>) -> Result<DeleteSecretOutput, ApiError> {
        let input =
            DeleteSecretInput { secret_id: text(id), recovery_window_in_days: days, ..DeleteSecretInput::default() };
        self.write::<DeleteSecret>(input).await
    }

    pub(crate) async fn force_delete(&self, id: &str) -> Result<DeleteSecretOutput, ApiError> {
        let input = DeleteSecretInput {
            secret_id: text(id),
            force_delete_without_recovery: Some(true),
            ..DeleteSecretInput::default()
        };
        self.write::<DeleteSecret>(input).await
    }
}

pub(crate) fn caller(credential: Credential, region_text: &str) -> Caller {
    Caller {
        credential,
        region: region(region_text),
        consistency: None,
        request_id: "request".to_owned(),
        peer: None,
        user_agent: None,
        tls: None,
        host: None,
        arrived: Instant::now(),
        response_timeout: None,
        condition: None,
    }
}

/// Returns a CreateSecret command without a value, as another node would commit it.
pub(crate) fn bare_secret(name: &str) -> Command {
    let namespace = home();
    let name = SecretName::parse(name).unwrap();
    Command::CreateSecret(state::CreateSecret {
        add_replicas: state::AddReplicas::default(),
        arn: SecretArn::new(&namespace, &name, "OTHER1"),
        namespace,
        name,
        token: VersionId::parse(&token("other")).unwrap(),
        description: None,
        kms_key_id: None,
        key_alias: None,
        tags: Vec::new(),
        value: None,
    })
}

pub(crate) fn bootstrap(barrier: &Barrier) -> Bootstrap {
    let default_key = KeyId([7; 16]);
    Bootstrap {
        account: account(),
        access_key_id: AccessKeyId::parse(ACCESS_KEY).unwrap(),
        access_key_secret: seal_access_key(barrier, ACCESS_KEY_SECRET),
        root_certificate_uri: ROOT_URI.into(),
        idempotency_key: IdempotencyKey::generate().seal(barrier).into(),
        default_key,
        default_key_material: KeyMaterial::generate(account(), default_key, 1).seal(barrier).into(),
        level: Level::NEWEST,
    }
}

pub(crate) fn seal_access_key(barrier: &Barrier, secret: &[u8]) -> Arc<[u8]> {
    seal_named_key(barrier, ACCESS_KEY, secret)
}

pub(crate) fn seal_named_key(barrier: &Barrier, id: &str, secret: &[u8]) -> Arc<[u8]> {
    barrier.seal(SealedKind::AccessKeySecret, id.as_bytes(), secret).into()
}

/// Returns a command that creates a user without permissions, as another node would commit it.
pub(crate) fn powerless_user(id: UniqueId) -> Command {
    let name = UserName::parse("nobody").unwrap();
    let path = IamPath::root();
    let user = state::NewUser { id, name, path, boundary: None, tags: Vec::new() };
    Command::ChangeIdentity(state::ChangeIdentity {
        account: account(),
        change: state::IdentityChange::CreateUser(user),
    })
}

/// Returns the ID of the test user.
pub(crate) fn user_id() -> UniqueId {
    UniqueId::new(IdentityKind::User, [b'Z'; 17])
}

/// Returns a verified client certificate with this URI.
pub(crate) fn certificate(uri: &str) -> Credential {
    Credential::Certificate(uri.to_owned())
}
