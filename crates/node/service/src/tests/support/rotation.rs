//! Fixture for rotation tests: nodes that take turns as leader, a scripted rotator and a fake database.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use consensus::{NoQuorum, Proposal, ProposeError, Published, Receipt, StaleState};
use parking_lot::Mutex;
use rotation::{Failure, Invocation, RotationFuture, Rotator, SecretStage, Step, Store};
use state::{RotationJob, RotationResult, Secret, State};
use types::{Namespace, SecretArn, SecretId, Timestamp, VersionId};

use super::world::{Cluster, World, home, text, token};
use crate::pipeline::Pipeline;
use crate::pipeline::audit::rotation_event::RotationEvent;
use crate::pipeline::audit::{Record, Recorder};
use crate::pipeline::consistency::RelaxedReads;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::throttle::ServiceLimits;
use crate::rotation::RotationSettings;
use crate::rotation::functions::{Function, RotationFunctions};
use crate::rotation::messages::{RetryRotationInput, RollBackRotationInput};
use crate::rotation::progress::{RetryRotation, RollBackRotation};
use crate::rotation::rotate_secret::{CancelRotateSecret, RotateSecret};
use crate::rotation::runtime::RotationState;
use crate::secrets::UpdateSecretVersionStage;
use crate::secrets::messages::{
    CancelRotateSecretInput, RotateSecretInput, RotationRulesInput, UpdateSecretVersionStageInput,
};
use crate::startup::new_pipeline;

const FUNCTION: &str = "arn:aws:lambda:us-east-1:123456789012:function:scripted";
/// Timeout of one rotation step.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

/// The leader's node ID and Raft term.
pub(crate) type Leader = Arc<Mutex<(u64, u64)>>;

#[derive(Clone)]
pub(crate) struct Member {
    cluster: Arc<Cluster>,
    leader: Leader,
    id: u64,
}

impl Member {
    /// Returns a member that is always the leader.
    pub(crate) fn leader_of(cluster: Arc<Cluster>) -> Self {
        Self { cluster, leader: Leader::new(Mutex::new((1, 1))), id: 1 }
    }
}

impl Replicated for Member {
    fn local_state(&self) -> Arc<Published> {
        self.cluster.local_state()
    }

    fn leading_term(&self) -> Option<u64> {
        let (leader, term) = *self.leader.lock();
        (leader == self.id).then_some(term)
    }

    async fn read_barrier(&self, deadline: Instant) -> Result<Arc<Published>, NoQuorum> {
        self.cluster.read_barrier(deadline).await
    }

    async fn read_stale(&self, max_age: Duration, deadline: Instant) -> Result<StaleState, NoQuorum> {
        self.cluster.read_stale(max_age, deadline).await
    }

    fn agreed_time(&self) -> Option<Timestamp> {
        self.cluster.agreed_time()
    }

    async fn propose(&self, proposal: Proposal, deadline: Instant) -> Result<Receipt, ProposeError> {
        self.cluster.propose(proposal, deadline).await
    }
}

/// The scripted behaviour of the rotator at a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StepBehaviour {
    Fail,
    Crash,
    /// The rotator hangs before performing the step.
    HangBefore,
    /// The rotator hangs after performing the step.
    HangAfter,
    /// Another node becomes leader before the rotator responds.
    LoseLeadership,
    /// After the step, a delayed statement from a former leader takes effect in the database.
    LateStatement,
}

/// A scripted rotator with one fake database per secret. A database consists only of its password.
#[derive(Default)]
pub(crate) struct ScriptedRotator {
    leader: Leader,
    /// Defaults to `v1`.
    passwords: Mutex<BTreeMap<SecretArn, Vec<u8>>>,
    script: Mutex<VecDeque<(Step, StepBehaviour)>>,
    pub(crate) calls: Mutex<Vec<(Step, VersionId)>>,
}

impl std::fmt::Debug for ScriptedRotator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ScriptedRotator")
    }
}

impl ScriptedRotator {
    pub(crate) fn then(&self, step: Step, act: StepBehaviour) {
        self.script.lock().push_back((step, act));
    }

    fn act(&self, step: Step) -> Option<StepBehaviour> {
        let mut script = self.script.lock();
        script.pop_front_if(|(of, _)| *of == step).map(|(_, act)| act)
    }

    pub(crate) fn password(&self, secret: &SecretArn) -> Vec<u8> {
        self.passwords.lock().get(secret).cloned().unwrap_or_else(|| b"v1".to_vec())
    }

    pub(crate) fn set_password(&self, secret: &SecretArn, password: &[u8]) {
        self.passwords.lock().insert(secret.clone(), password.to_vec());
    }

    pub(crate) fn steps(&self) -> Vec<Step> {
        self.calls.lock().iter().map(|(step, _)| *step).collect()
    }

    /// Performs a step as a single-user rotator would.
    async fn work(&self, step: Step, secret: &SecretArn, store: &dyn Store) -> Result<(), Failure> {
        let value = async |which| store.value(which).await.map(|value| value.map(|it| it.expose_secret().to_vec()));
        let pending = value(SecretStage::Pending).await?;
        match step {
            Step::CreateSecret if pending.is_some() => Ok(()),
            Step::CreateSecret => store.put_pending(store.random_password(20, "/@\"'\\").await?).await,
            Step::SetSecret => {
                let pending = pending.ok_or_else(|| Failure::new("no value"))?;
                let now = self.password(secret);
                if now == pending {
                    return Ok(());
                }
                let known = [value(SecretStage::Current).await?, value(SecretStage::Previous).await?];
                if !known.contains(&Some(now)) {
                    return Err(Failure::new("nobody can log in"));
                }
                store.confirm_leadership().await?;
                self.set_password(secret, &pending);
                Ok(())
            }
            Step::TestSecret if pending == Some(self.password(secret)) => Ok(()),
            Step::TestSecret => Err(Failure::new("the password is wrong")),
            Step::FinishSecret => store.finish().await,
            Step::RetireSecret => Ok(()),
        }
    }
}

impl Rotator for ScriptedRotator {
    fn invoke<'a>(&'a self, invocation: &'a Invocation, store: &'a dyn Store) -> RotationFuture<'a, ()> {
        Box::pin(async move {
            self.calls.lock().push((invocation.step, invocation.token.clone()));
            let act = self.act(invocation.step);
            match act {
                Some(StepBehaviour::Fail) => return Err(Failure::new("scripted failure")),
                Some(StepBehaviour::Crash) => panic!("scripted crash"),
                Some(StepBehaviour::HangBefore) => std::future::pending().await,
                Some(StepBehaviour::LoseLeadership) => {
                    let mut leader = self.leader.lock();
                    *leader = (3 - leader.0, leader.1 + 1);
                }
                Some(StepBehaviour::HangAfter | StepBehaviour::LateStatement) | None => {}
            }
            let done = self.work(invocation.step, &invocation.secret, store).await;
            if act == Some(StepBehaviour::LateStatement) {
                self.set_password(&invocation.secret, b"v1");
            }
            if act == Some(StepBehaviour::HangAfter) { std::future::pending().await } else { done }
        })
    }
}

#[derive(Debug)]
struct SingleFunction(Function);

impl RotationFunctions for SingleFunction {
    fn function(&self, _: &State, namespace: &Namespace, arn: &str) -> Option<Function> {
        (*namespace == home() && arn == FUNCTION).then(|| self.0.clone())
    }
}

#[derive(Default)]
pub(crate) struct Events(pub(crate) Mutex<Vec<&'static str>>);

impl Recorder for Events {
    fn record(&self, _: &Record<'_>) {}

    fn rotation(&self, event: &RotationEvent<'_>) {
        self.0.lock().push(event.kind.name());
    }
}

/// Two nodes that can become leader, and clients on a third.
pub(crate) struct RotationFixture {
    pub(crate) world: World,
    pub(crate) leader: Leader,
    pub(crate) rotator: Arc<ScriptedRotator>,
    pub(crate) events: Arc<Events>,
    _nodes: Vec<Arc<Pipeline<Member>>>,
}

impl RotationFixture {
    /// Starts with the first node as leader and a secret `a` whose value, `v1`, is the database password.
    pub(crate) async fn new() -> Self {
        Self::with_settings(RotationSettings::default()).await
    }

    pub(crate) async fn with_settings(settings: RotationSettings) -> Self {
        let mut world = World::new();
        let leader = Leader::new(Mutex::new((1, 1)));
        let rotator = Arc::new(ScriptedRotator { leader: leader.clone(), ..ScriptedRotator::default() });
        let functions = Arc::new(SingleFunction(Function {
            arn: FUNCTION.into(),
            rotator: rotator.clone(),
            is_built_in: true,
            has_worker: false,
            master_secrets: Vec::new(),
            timeout: TIMEOUT,
            at_once: 4,
        }));
        let events = Arc::new(Events::default());
        let nodes = [1, 2].map(|id| {
            let member = Member { cluster: world.cluster.clone(), leader: leader.clone(), id };
            let regions = world.pipeline.regions().to_vec();
            let clock = world.pipeline.clock.clone();
            let limits = (ServiceLimits::default(), RelaxedReads::default());
            let mut pipeline =
                new_pipeline(member, world.barrier.clone(), regions, clock, events.clone(), limits.0, limits.1);
            pipeline.extensions.insert(RotationState::new(functions.clone()));
            pipeline.recording.trail = world.trail.clone();
            let pipeline = Arc::new(pipeline);
            pipeline.extension::<RotationState>().settings.store(settings.clone());
            pipeline.supervisor.isolated().spawn_loop("rotation", &pipeline, crate::rotation::run);
            pipeline
        });
        world.pipeline.extensions.insert(RotationState::new(functions));
        world.create("a", Some("v1")).await.unwrap();
        let stage = Self { world, leader, rotator, events, _nodes: nodes.into() };
        // A leader's first scan only establishes a baseline and emits no events.
        stage.settle().await;
        stage
    }

    pub(crate) fn input(start: &str) -> RotateSecretInput {
        RotateSecretInput {
            secret_id: text("a"),
            client_request_token: text(&token(start)),
            rotation_lambda_arn: text(FUNCTION),
            ..RotateSecretInput::default()
        }
    }

    pub(crate) async fn rotate(&self, start: &str) {
        self.world.write::<RotateSecret>(Self::input(start)).await.unwrap();
    }

    /// Schedules rotation every `days` days.
    pub(crate) async fn schedule_every(&self, days: i64) {
        self.schedule(RotationRulesInput { automatically_after_days: Some(days), ..Default::default() }).await;
    }

    /// Schedules rotation with a cron expression.
    pub(crate) async fn schedule_cron(&self, cron: &str) {
        self.schedule(RotationRulesInput { schedule_expression: text(cron), ..Default::default() }).await;
    }

    async fn schedule(&self, rules: RotationRulesInput) {
        let input =
            RotateSecretInput { rotation_rules: Some(rules), rotate_immediately: Some(false), ..Self::input("rules") };
        self.world.write::<RotateSecret>(input).await.unwrap();
        assert_eq!(self.wait_for_result().await, RotationResult::Succeeded);
    }

    /// Runs a rotation that exhausts its retries after the database has the new password.
    pub(crate) async fn fail_at_test(&self, start: &str) {
        (0..4).for_each(|_| self.rotator.then(Step::TestSecret, StepBehaviour::Fail));
        self.rotate(start).await;
        self.exhaust_retries().await;
    }

    /// Advances time until all retries are exhausted.
    pub(crate) async fn exhaust_retries(&self) {
        for (failures, minutes) in [(1, 1), (2, 5), (3, 25)] {
            self.until(|job| job.failures == failures).await;
            self.world.pass_minutes(minutes + 1);
        }
        assert_eq!(self.wait_for_result().await, RotationResult::Failed);
    }

    /// Starts a rotation whose first test step fails: the database has the new password, but applications still get the
    /// old one.
    pub(crate) async fn fail_once(&self, start: &str) {
        self.rotator.then(Step::TestSecret, StepBehaviour::Fail);
        self.rotate(start).await;
        self.until(|job| job.token.as_str() == token(start) && job.failures == 1).await;
    }

    /// Starts a rotation that hangs in its test step, after the database has the new password.
    pub(crate) async fn hang_at_test(&self, start: &str) {
        self.rotator.then(Step::TestSecret, StepBehaviour::HangBefore);
        self.rotate(start).await;
        self.until(|job| job.token.as_str() == token(start) && job.step == Step::TestSecret).await;
    }

    pub(crate) async fn cancel(&self) {
        self.world.write::<CancelRotateSecret>(CancelRotateSecretInput { secret_id: text("a") }).await.unwrap();
    }

    pub(crate) async fn retry(&self) {
        self.world.write::<RetryRotation>(RetryRotationInput { secret_id: text("a") }).await.unwrap();
    }

    pub(crate) async fn roll_back(&self) {
        self.world.write::<RollBackRotation>(RollBackRotationInput { secret_id: text("a") }).await.unwrap();
    }

    pub(crate) async fn move_stage(&self, stage: &str, from: Option<&str>, to: Option<&str>) {
        let input = UpdateSecretVersionStageInput {
            secret_id: text("a"),
            version_stage: text(stage),
            remove_from_version_id: from.map(token),
            move_to_version_id: to.map(token),
            ..Default::default()
        };
        self.world.write::<UpdateSecretVersionStage>(input).await.unwrap();
    }

    pub(crate) fn secret(&self, name: &str) -> Arc<Secret> {
        self.world.state().find(&home(), &SecretId::parse(name, &home()).unwrap()).unwrap().clone()
    }

    pub(crate) fn job(&self) -> Option<RotationJob> {
        self.world.state().rotation_job(self.secret("a").uid).map(|job| job.as_ref().clone())
    }

    /// Waits until the latest rotation satisfies the predicate.
    pub(crate) async fn until(&self, is_so: impl Fn(&RotationJob) -> bool) -> RotationJob {
        for _ in 0..10_000 {
            match self.job() {
                Some(job) if is_so(&job) => return job,
                _ => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
        panic!("the rotation stays {:?}", self.job());
    }

    /// Waits for the latest rotation to finish and returns its result.
    pub(crate) async fn wait_for_result(&self) -> RotationResult {
        self.until(|job| !job.is_in_progress()).await.ended.unwrap().1
    }

    /// Waits until a rotation has finished with this result.
    pub(crate) async fn wait_until_finished_with(&self, result: RotationResult) -> RotationJob {
        self.until(|job| job.ended.is_some_and(|(_, ended)| ended == result)).await
    }

    pub(crate) fn arn(&self) -> SecretArn {
        self.secret("a").arn.clone()
    }

    pub(crate) fn password(&self) -> Vec<u8> {
        self.rotator.password(&self.arn())
    }

    pub(crate) async fn value(&self) -> Vec<u8> {
        self.world.get("a").await.unwrap().value.plaintext().expose_secret().to_vec()
    }

    /// Asserts that both the secret's value and the database password equal `value`.
    pub(crate) async fn assert_value_and_password(&self, value: &[u8]) {
        assert_eq!((self.value().await.as_slice(), self.password().as_slice()), (value, value));
    }

    /// Asserts that the database password matches AWSCURRENT and that there is one version for each value the secret
    /// has had.
    pub(crate) async fn assert_consistent(&self, versions: usize) {
        assert_eq!(self.value().await, self.password(), "the database has a different password");
        let secret = self.secret("a");
        assert_eq!(secret.versions.len(), versions);
        assert_eq!(secret.pending_rotation(), None);
        assert_eq!(self.world.state().invariants(), Ok(()));
    }

    pub(crate) async fn settle(&self) {
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
}
