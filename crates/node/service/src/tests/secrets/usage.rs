//! Tests that indirect uses of a secret count as reads, and that deleting it names its dependents.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::console::SearchSecretsInput;
use audit::{LocatedRecord, Page, Record, Search, Ticket, Trail, TrailFuture, Unavailable};
use rotation::{SecretStage, Store};
use state::{
    BackupSettings, Command, CreateRotator, Database, DeleteRotator, RotatorAllowlist, RotatorKind, RotatorSettings,
    SetBackupSchedule,
};
use types::{Namespace, NodeId, SecretArn, VersionId};

use crate::pipeline::Pipeline;
use crate::pipeline::replicated::Replicated;
use crate::rotation::runtime::RotationState;
use crate::rotation::secret_store::SecretStore;
use crate::secrets::messages::{
    DeleteSecretInput, DescribeSecretInput, GetSecretValueInput, ReplicaRegionInput, ReplicateSecretToRegionsInput,
};
use crate::secrets::{DeleteSecret, DescribeSecret, GetSecretValue, ReplicateSecretToRegions, SearchSecrets};
use crate::tests::support::principals::People;
use crate::tests::support::world::{Cluster, ROOT_URI, World, caller, certificate, day, home, region, text, token};

const OTHER: &str = "eu-central-1";

pub(crate) async fn replicate(world: &World, name: &str) {
    let add_replica_regions = Some(vec![ReplicaRegionInput { region: text(OTHER), ..Default::default() }]);
    let input = ReplicateSecretToRegionsInput { secret_id: text(name), add_replica_regions, ..Default::default() };
    world.write::<ReplicateSecretToRegions>(input).await.unwrap();
}

/// Registers the rotator `pg`.
fn register(world: &World, namespace: Namespace, master: &str) {
    let reach = RotatorAllowlist {
        hosts: vec!["127.0.0.1".into()],
        cidrs: Vec::new(),
        users: vec!["app*".into()],
        master_secrets: vec![master.into()],
    };
    let kind = RotatorKind::BuiltIn { database: Database::Postgres, reach, tls_mode: None };
    let settings = RotatorSettings { kind, ca: None, timeout_ms: 30_000, at_once: 1 };
    world
        .cluster
        .lock()
        .commit(Command::CreateRotator(CreateRotator { namespace, name: "pg".into(), settings }))
        .unwrap();
}

/// Creates the secrets `app` and `master`, and grants the latter to a rotator.
async fn app_and_master(world: &World) -> [SecretArn; 2] {
    let app = world.create("app", Some("canary")).await.unwrap().arn;
    let master = world.create("master", Some("canary")).await.unwrap().arn;
    register(world, home(), master.as_str());
    [app, master]
}

fn store_of(pipeline: Arc<Pipeline<Arc<Cluster>>>, secret: &SecretArn) -> SecretStore<Arc<Cluster>> {
    let state = &pipeline.replicated.local_state().state;
    let arn = "arn:aws:lambda:us-east-1:123456789012:function:pg";
    let function = pipeline.extension::<RotationState>().functions.function(state, &home(), arn).unwrap();
    let version = VersionId::parse(&token("first")).unwrap();
    SecretStore::for_trial(pipeline, state.secret_by_arn(secret).unwrap(), &version, &function)
}

#[tokio::test]
async fn rotator_reads_are_audited_and_dated() {
    let world = World::new();
    let [app, master] = app_and_master(&world).await;
    let pipeline = Arc::new(world.pipeline);
    let store = store_of(pipeline.clone(), &app);
    store.master(master.as_str()).await.unwrap();
    store.value(SecretStage::Current).await.unwrap();
    for arn in [app, master] {
        let read = world.trail.records().into_iter().find(|located| located.record.is_read_of(arn.as_str())).unwrap();
        let event = audit::cloudtrail(&read);
        assert!(!event.contains("canary") && event.contains(&token("first")), "{event}");
        assert_eq!(audit::caller_name(&serde_json::from_str(&event).unwrap()), "service/rotator/pg");
        let input = DescribeSecretInput { secret_id: text(arn.as_str()) };
        let described = pipeline.read::<DescribeSecret>(&world.caller, input).await.unwrap().output;
        assert_eq!(described.last_accessed_date, Some(day(0)));
    }
}

#[derive(Debug)]
struct FullTrail;

impl Trail for FullTrail {
    fn add(&self, _: Record) -> Ticket {
        Ticket::completed(Err(Unavailable("the disk is full".to_owned())))
    }

    fn last_sequences(&self) -> BTreeMap<NodeId, u64> {
        BTreeMap::new()
    }

    fn each_after(&self, _: NodeId, after: u64, _: &mut dyn FnMut(&LocatedRecord) -> bool) -> Result<u64, Unavailable> {
        Ok(after)
    }

    fn find<'a>(&'a self, _: &'a Search) -> TrailFuture<'a, Page> {
        Box::pin(async { Ok(Page::default()) })
    }
}

#[tokio::test]
async fn rotator_gets_no_value_without_a_record() {
    let mut world = World::new();
    let [app, master] = app_and_master(&world).await;
    world.pipeline.recording.trail = Arc::new(FullTrail);
    let failure = store_of(Arc::new(world.pipeline), &app).master(master.as_str()).await.unwrap_err();
    assert!(failure.message.contains("the disk is full"), "{failure}");
}

#[tokio::test]
async fn indirectly_used_secrets_are_not_unused() {
    let world = World::new();
    app_and_master(&world).await;
    world.create("idle", Some("v")).await.unwrap();
    replicate(&world, "app").await;
    world.pass_days(100);
    let input = GetSecretValueInput { secret_id: text("app"), ..Default::default() };
    world.pipeline.read::<GetSecretValue>(&caller(certificate(ROOT_URI), OTHER), input).await.unwrap();

    let described = world.describe("app").await.unwrap();
    assert_eq!((described.last_accessed_date, described.usage.last_read_date), (None, Some(day(100))));
    let unused =
        world.read::<SearchSecrets>(SearchSecretsInput { unread_days: Some(90), ..Default::default() }).await.unwrap();
    assert_eq!(unused.secrets.iter().map(|row| row.secret.name.as_str()).collect::<Vec<_>>(), ["idle"]);
}

#[tokio::test]
async fn deletion_names_only_dependents_that_the_caller_may_list() {
    const HIDDEN: &str = "a rotator or backup schedule that you may not list";
    const REMOTE: &str = "the rotator arn:aws:lambda:eu-central-1:123456789012:function:pg";
    let people = People::new();
    let [_, master] = app_and_master(&people.world).await;
    register(&people.world, Namespace { region: region(OTHER), ..home() }, master.as_str());
    let settings = BackupSettings {
        to: "s3://bucket/prefix".into(),
        endpoint: None,
        region: None,
        virtual_hosted: false,
        authorities: None,
        credentials: Some(master),
        full: None,
        every_seconds: Some(3_600),
        keep_seconds: 86_400,
        extended_cron: false,
    };
    people
        .world
        .cluster
        .lock()
        .commit(Command::SetBackupSchedule(SetBackupSchedule { settings: Some(settings) }))
        .unwrap();
    for (action, expected) in [
        ("secretsmanager:*", &[HIDDEN][..]),
        ("conclave:ListRotators", &[REMOTE, "the rotator pg", HIDDEN]),
        ("conclave:*", &["the backup schedule", REMOTE, "the rotator pg"]),
    ] {
        people.allow_all(&format!(
            r#"{{"Effect":"Allow","Action":["secretsmanager:DeleteSecret","{action}"],"Resource":"*"}}"#
        ));
        let input = DeleteSecretInput { secret_id: text("master"), ..Default::default() };
        assert_eq!(people.write::<DeleteSecret>(input).await.unwrap().dependents, expected);
    }
    assert!(people.world.force_delete("app").await.unwrap().dependents.is_empty());
}

#[tokio::test]
async fn dependents_of_a_replica_last_until_the_rotator_is_deleted() {
    let world = World::new();
    let arn = world.create("master", Some("v")).await.unwrap().arn;
    replicate(&world, "master").await;
    register(&world, home(), &arn.as_str().replace("us-east-1", OTHER));
    // Rebuild the state from its records, as a restart does.
    world.cluster.lock().rewrite(|record| record);
    assert_eq!(world.describe("master").await.unwrap().usage.dependents, ["the rotator pg"]);
    world
        .cluster
        .lock()
        .commit(Command::DeleteRotator(DeleteRotator { namespace: home(), name: "pg".into() }))
        .unwrap();
    assert!(!world.describe("master").await.unwrap().usage.has_dependents);
}
