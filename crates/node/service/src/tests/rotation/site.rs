//! A leader with real rotators, and clients that read and watch the secret `a`.

use std::sync::Arc;
use std::time::Duration;

use net::DrainSignal;
use state::{Boots, Command, CreateRotator, DataId, RegisterBoot, Retirement, RotatorKind, RotatorSettings, Secret};
use tokio::task::JoinSet;
use types::{ApiError, GeneratedFormat, NodeId, SecretId};

use crate::pipeline::Pipeline;
use crate::pipeline::caller::Caller;
use crate::pipeline::consistency::RelaxedReads;
use crate::pipeline::throttle::ServiceLimits;
use crate::rotation::consumers::{ListSecretConsumers, Report};
use crate::rotation::messages::ListSecretConsumersInput;
use crate::rotation::rotate_secret::RotateSecret;
use crate::secrets::GetSecretValue;
use crate::secrets::messages::{GetSecretValueInput, RotateSecretInput, WatchSecretsInput};
use crate::secrets::watch::Watch;
use crate::startup::new_pipeline;
use crate::tests::support::principals::People;
use crate::tests::support::rotation::Member;
use crate::tests::support::world::{ROOT_URI, World, caller, certificate, home, text, token};

/// The step timeout of the rotators.
pub(super) const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Site {
    pub(super) people: People,
    pub(super) node: Arc<Pipeline<Member>>,
}

/// A client's watch. Dropping it closes the watch.
pub(super) struct Follower {
    _task: JoinSet<()>,
    connection: DrainSignal,
}

impl Follower {
    /// Stops responding until the node gives up the connection.
    pub(super) fn time_out(self) {
        self.connection.start_draining();
    }
}

impl Site {
    /// Starts with the secret `a`, the generator `tokens` and the rotator `vendor`, whose worker is the user `ann`.
    pub(super) async fn new() -> Self {
        let people = People::new();
        let generator = RotatorKind::Generator { format: GeneratedFormat::Hex, length: None, key: None };
        for (name, kind) in [("tokens", generator), ("vendor", RotatorKind::Worker { identity: "user/ann".into() })] {
            let settings = RotatorSettings { kind, ca: None, timeout_ms: 30_000, at_once: 4 };
            let create = CreateRotator { namespace: home(), name: name.into(), settings };
            people.world.cluster.lock().commit(Command::CreateRotator(create)).unwrap();
        }
        people.world.create("a", None).await.unwrap();
        people.world.put("a", &token("first"), "first-key", &[]).await.unwrap();
        let site = Self { node: start_node(&people.world), people };
        // The fake log dates the first version ahead of the node's clock.
        site.pass(61).await;
        site
    }

    pub(super) const fn world(&self) -> &World {
        &self.people.world
    }

    /// Replaces the node with one that knows no watches.
    pub(super) fn restart(&mut self) {
        let boot = RegisterBoot { node: NodeId(1), data: DataId([1; 16]), boots: Boots::new(1, vec![1, 2]).unwrap() };
        self.world().cluster.lock().commit(Command::RegisterBoot(boot)).unwrap();
        self.node = start_node(self.world());
    }

    /// Advances the timers and the wall clocks together.
    pub(super) async fn pass(&self, seconds: u64) {
        for _ in 0..seconds {
            self.world().pass_seconds(1);
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    pub(super) async fn rotate_with(
        &self,
        rotator: &str,
        start: &str,
        input: RotateSecretInput,
    ) -> Result<(), ApiError> {
        let input = RotateSecretInput {
            secret_id: text("a"),
            client_request_token: text(&token(start)),
            rotation_lambda_arn: Some(format!("arn:aws:lambda:us-east-1:123456789012:function:{rotator}")),
            ..input
        };
        self.node.write::<RotateSecret>(&root(None), input).await?;
        self.pass(2).await;
        Ok(())
    }

    pub(super) async fn rotate(&self, start: &str) -> Result<(), ApiError> {
        self.rotate_with("tokens", start, RotateSecretInput::default()).await
    }

    /// Reads the current value as root, with this user agent.
    pub(super) async fn read(&self, user_agent: &str) {
        let input = GetSecretValueInput { secret_id: text("a"), ..GetSecretValueInput::default() };
        self.node.read::<GetSecretValue>(&root(Some(user_agent)), input).await.unwrap();
        self.pass(1).await;
    }

    /// Watches as root's process `pid`, which reports the version that begins with `held`.
    pub(super) async fn follow(&self, pid: u32, held: Option<&str>) -> Follower {
        self.follow_as(root(Some(&instance(pid))), held).await
    }

    pub(super) async fn follow_as(&self, caller: Caller, held: Option<&str>) -> Follower {
        let connection = DrainSignal::default();
        let input = WatchSecretsInput {
            secret_ids: vec!["a".to_owned()],
            held_versions: held.into_iter().map(|start| ("a".to_owned(), token(start))).collect(),
            connection: connection.clone(),
            ..WatchSecretsInput::default()
        };
        let mut watch = Watch::begin(self.node.clone(), caller, input).await.unwrap();
        let mut task = JoinSet::new();
        task.spawn(async move { while watch.next().await.is_ok() {} });
        self.pass(1).await;
        Follower { _task: task, connection }
    }

    pub(super) async fn report(&self) -> Report {
        let input = ListSecretConsumersInput { secret_id: text("a"), start_time: None };
        self.node.read::<ListSecretConsumers>(&root(None), input).await.unwrap().output.report
    }

    /// Returns each consumer as its instance or `-`, and its state.
    pub(super) async fn consumers(&self) -> Vec<String> {
        let consumers = self.report().await.consumers.into_iter();
        consumers.map(|it| format!("{} {}", it.instance.as_deref().unwrap_or("-"), it.state.name())).collect()
    }

    pub(super) fn secret(&self) -> Arc<Secret> {
        self.world().state().find(&home(), &SecretId::parse("a", &home()).unwrap()).unwrap().clone()
    }

    pub(super) fn retirement(&self) -> Option<Arc<Retirement>> {
        self.world().state().retirement(self.secret().uid).cloned()
    }

    /// Returns why the previous credential was retired, if it was.
    pub(super) fn retired(&self) -> Option<&'static str> {
        let retirement = self.retirement().filter(|retirement| !retirement.is_outstanding())?;
        retirement.reason.map(|reason| reason.name())
    }
}

pub(super) fn instance(pid: u32) -> String {
    format!("test/1.0 instance/pod:{pid}:r")
}

pub(super) fn root(user_agent: Option<&str>) -> Caller {
    Caller { user_agent: user_agent.map(str::to_owned), ..caller(certificate(ROOT_URI), "us-east-1") }
}

fn start_node(world: &World) -> Arc<Pipeline<Member>> {
    let mut pipeline = new_pipeline(
        Member::leader_of(world.cluster.clone()),
        world.barrier.clone(),
        world.pipeline.regions().to_vec(),
        world.pipeline.clock.clone(),
        world.records.clone(),
        ServiceLimits::default(),
        RelaxedReads::default(),
    );
    pipeline.recording.trail = world.trail.clone();
    let pipeline = Arc::new(pipeline);
    let isolated = pipeline.supervisor.isolated();
    isolated.spawn_loop("rotation", &pipeline, crate::rotation::run);
    isolated.spawn_loop("ended watches", &pipeline, crate::secrets::watch::sweep);
    pipeline
}
