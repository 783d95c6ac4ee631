//! Fires every alarm preset with real requests, in a cluster with two regions and a manual clock.
//!
//! The expected results are those of "Regions" in the manual's guide to alarms.

use ::cloudwatch::evaluate;
use ::cloudwatch::presets::{PRESETS, Preset, SECRET_READS, SECURITY, Source, secret_read_pattern};
use api::logs::{MetricTransformationInput, PutMetricFilterInput};
use api::monitoring::{DimensionInput, MetricDatumInput, PutMetricAlarmInput, PutMetricDataInput};
use api::topics::{CreateTopicInput, SetTopicAttributesInput};
use state::{AlarmState, Command, IdentityChange, Owner, PutPoints, SetSettings, Watched};
use types::{AccessKeyId, ApiError, Steps, VersionId};

use super::alarm_on;
use super::counting::count_trail;
use crate::cloudwatch::{
    CreateTopic, PutMetricAlarm, PutMetricData, PutMetricFilter, SetTopicAttributes, state_gauges,
};
use crate::iam::AttachUserPolicy;
use crate::iam::messages::AttachUserPolicyInput;
use crate::kms::messages::{CreateKeyInput, EncryptInput, ScheduleKeyDeletionInput};
use crate::kms::{CreateKey, Encrypt, ScheduleKeyDeletion};
use crate::pipeline::caller::{Caller, Credential};
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Read, Write};
use crate::secrets::messages::{
    BatchGetSecretValueInput, DescribeSecretInput, GetSecretValueInput, PutResourcePolicyInput,
    RemoveRegionsFromReplicationInput, TagInput, TagResourceInput, UpdateSecretInput,
};
use crate::secrets::usage::{Consumer, read_for};
use crate::secrets::{
    BatchGetSecretValue, DescribeSecret, GetSecretValue, PutResourcePolicy, RemoveRegionsFromReplication, TagResource,
    UpdateSecret,
};
use crate::tests::secrets::usage::replicate;
use crate::tests::sign_in::session::{TIMES, password};
use crate::tests::support::principals::{People, USER_KEY, USER_SECRET, command, put};
use crate::tests::support::rotation::RotationFixture;
use crate::tests::support::world::{
    ROOT_URI, World, account, bytes, caller, certificate, powerless_user, region, seal_named_key, signed, text, token,
    user_id,
};

/// The region of the secret `a`.
const EAST: &str = "us-east-1";
const CENTRAL: &str = "eu-central-1";
const BOTH: &[&str] = &[EAST, CENTRAL];
const POLICY: &str =
    r#"{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"ACTION","Resource":"*"}]}"#;

/// A step of a scenario. The secret is always `a`, and an IAM user reads it.
#[derive(Clone, Copy, Debug)]
enum Step {
    Replicate,
    RemoveReplica,
    DeleteSecret,
    /// Encrypts the secret with a new key, and schedules that key's deletion.
    DeleteKey,
    RevokeAccess,
    Get(&'static str),
    BatchGet(&'static str),
    RotatorRead,
    Put,
    Encrypt,
    FailRotation,
    MissRotation,
    Expires(&'static str),
    WrongPassword,
    WrongSignature(&'static str),
    RootRequest(&'static str),
    AttachPolicy,
    SecretPolicy,
    TopicPolicy,
    PutMetric(&'static str),
}

/// The setup, the event, and the regions in which an alarm must fire. It must not fire in any other.
type Case = (&'static [Step], &'static [Step], &'static [&'static str]);

fn cases(preset: &str) -> &'static [Case] {
    use Step::*;
    match preset {
        "denied-reads" => &[
            (&[RevokeAccess], &[Get(EAST)], &[EAST]),
            (&[RevokeAccess], &[Get(CENTRAL)], &[CENTRAL]),
            (&[Replicate, RevokeAccess], &[Get(CENTRAL)], BOTH),
            (&[Replicate, RevokeAccess], &[BatchGet(EAST)], BOTH),
        ],
        "secret-read" => &[
            (&[Replicate], &[Get(EAST)], BOTH),
            (&[Replicate], &[Get(CENTRAL)], BOTH),
            (&[Replicate], &[BatchGet(CENTRAL)], BOTH),
            (&[Replicate], &[RotatorRead], BOTH),
            (&[], &[Replicate, Get(CENTRAL), RemoveReplica], BOTH),
            (&[Replicate, RevokeAccess], &[Get(CENTRAL), Put], &[]),
        ],
        "failed-rotations" => &[(&[], &[FailRotation], &[EAST]), (&[Replicate], &[FailRotation], BOTH)],
        "overdue-rotations" => &[(&[], &[MissRotation], &[EAST]), (&[Replicate], &[MissRotation], BOTH)],
        "expiring-secrets" => &[
            (&[Expires("9999-12-31")], &[Expires("1999-12-31")], &[EAST]),
            (&[Replicate], &[Expires("03/04/2999")], BOTH),
            (&[], &[Expires("1999-12-31"), DeleteSecret], &[]),
        ],
        "failed-authentication" => &[(&[], &[WrongPassword], BOTH), (&[], &[WrongSignature(CENTRAL)], BOTH)],
        "deleted-secret-use" => &[
            (&[DeleteSecret], &[Get(EAST)], &[EAST]),
            (&[DeleteSecret], &[BatchGet(EAST)], &[EAST]),
            (&[DeleteSecret], &[RotatorRead], &[EAST]),
            (&[DeleteSecret], &[Put], &[]),
        ],
        "deleted-key-use" => &[
            (&[DeleteKey], &[Encrypt], &[EAST]),
            (&[DeleteKey], &[Get(EAST)], &[EAST]),
            (&[DeleteKey], &[BatchGet(EAST)], &[EAST]),
            (&[DeleteKey], &[RotatorRead], &[EAST]),
            (&[Replicate, DeleteKey], &[Put], BOTH),
        ],
        "policy-changes" => &[(&[], &[AttachPolicy], BOTH), (&[], &[SecretPolicy], BOTH), (&[], &[TopicPolicy], BOTH)],
        "root-activity" => {
            &[(&[], &[RootRequest(EAST)], BOTH), (&[], &[RootRequest(CENTRAL)], BOTH), (&[], &[Get(EAST)], &[])]
        }
        "custom" => &[(&[], &[PutMetric(EAST)], &[EAST]), (&[], &[PutMetric(CENTRAL)], &[CENTRAL])],
        _ => panic!("the preset {preset} has no cases"),
    }
}

#[tokio::test(start_paused = true)]
async fn every_preset_fires_for_its_events() {
    for preset in &PRESETS {
        let cases = cases(preset.id);
        let misses_a_region = cases.iter().any(|(_, _, regions)| regions.len() == 1);
        assert!(
            preset.is_regional == misses_a_region || preset.source == Source::Custom,
            "{}: the form must name the regions that it misses",
            preset.id
        );
        for (setup, event, expected) in cases {
            for default_first in [[EAST, CENTRAL], [CENTRAL, EAST]] {
                let fixture = RotationFixture::new().await;
                let world = &fixture.world;
                add_user(world);
                serve(world, &default_first);
                run(&fixture, setup).await;
                for region in BOTH {
                    create_alarm(world, preset, region, &fixture.arn().as_str().replace(EAST, region)).await;
                }
                world.pass_minutes(30);
                assert!(firing(world).await.is_empty(), "{} fired after {setup:?}", preset.id);
                run(&fixture, event).await;
                assert_eq!(firing(world).await, *expected, "{}: {setup:?}, then {event:?}", preset.id);
            }
        }
    }
}

#[tokio::test]
async fn adding_us_east_1_silences_nothing() {
    for regions in [[CENTRAL, EAST], [EAST, CENTRAL]] {
        let world = &People::new().world;
        serve(world, &[CENTRAL]);
        for preset in
            PRESETS.iter().filter(|it| ["failed-authentication", "policy-changes", "root-activity"].contains(&it.id))
        {
            create_alarm(world, preset, CENTRAL, "").await;
        }
        let input = filter_alarm(world, CENTRAL, "CIS", "{ $.eventName = AttachUserPolicy }").await;
        write::<PutMetricAlarm>(world, CENTRAL, input).await;
        serve(world, &regions);
        world.pass_minutes(30);
        assert!(firing(world).await.is_empty());
        mistype_password(world).await;
        attach_policy(world, "ann").await;
        assert_eq!(firing(world).await, [CENTRAL; 4]);
    }
}

#[tokio::test]
async fn alarm_counts_events_since_its_creation() {
    let world = &People::new().world;
    serve(world, &[CENTRAL]);
    let alarm = || PutMetricAlarmInput { period: Some(3_600), ..alarm_on("failed", SECURITY, "FailedAuthentication") };
    mistype_password(world).await;
    world.pass_minutes(5);
    write::<PutMetricAlarm>(world, CENTRAL, alarm()).await;
    assert!(firing(world).await.is_empty());

    // Changing the alarm must not make it forget an event.
    mistype_password(world).await;
    world.pass_minutes(5);
    write::<PutMetricAlarm>(world, CENTRAL, alarm()).await;
    assert_eq!(firing(world).await, [CENTRAL]);
}

#[test]
fn read_pattern_is_the_one_that_earlier_releases_stored() {
    let stored = r#"{ $.eventName = "GetSecretValue" && $.errorCode NOT EXISTS && $.resources[0].ARN = "arn" }"#;
    assert_eq!((SECRET_READS, secret_read_pattern("arn").as_str()), ("SecretReads", stored));
}

async fn run(fixture: &RotationFixture, steps: &[Step]) {
    for step in steps {
        Box::pin(perform(fixture, *step)).await;
    }
}

/// Performs a step. Whether a read or a write of the value succeeds depends on the scenario, so its result is ignored.
async fn perform(fixture: &RotationFixture, step: Step) {
    let world = &fixture.world;
    let secret_id = text("a");
    let get = GetSecretValueInput { secret_id: text("a"), ..Default::default() };
    match step {
        Step::Replicate => replicate(world, "a").await,
        Step::RemoveReplica => {
            let input =
                RemoveRegionsFromReplicationInput { secret_id, remove_replica_regions: Some(vec![CENTRAL.to_owned()]) };
            write::<RemoveRegionsFromReplication>(world, EAST, input).await;
        }
        Step::DeleteSecret => drop(world.delete("a", None).await.unwrap()),
        Step::DeleteKey => {
            let key_id = Some(write::<CreateKey>(world, EAST, CreateKeyInput::default()).await.key_metadata.key_id);
            let input = UpdateSecretInput {
                secret_id,
                client_request_token: Some(token("key")),
                kms_key_id: key_id.clone(),
                ..Default::default()
            };
            write::<UpdateSecret>(world, EAST, input).await;
            write::<ScheduleKeyDeletion>(world, EAST, ScheduleKeyDeletionInput { key_id, ..Default::default() }).await;
        }
        Step::RevokeAccess => allow(world, "secretsmanager:BatchGetSecretValue"),
        Step::Get(region) => drop(read::<GetSecretValue>(world, region, get).await),
        Step::BatchGet(region) => {
            let input = BatchGetSecretValueInput { secret_id_list: Some(vec!["a".to_owned()]), ..Default::default() };
            read::<BatchGetSecretValue>(world, region, input).await.unwrap();
        }
        Step::RotatorRead => {
            let secret = fixture.secret("a");
            let cluster = Caller::cluster(region(EAST));
            let ctx = world.pipeline.system_view(&cluster, world.cluster.local_state(), secret.namespace.clone());
            let version = VersionId::parse(&token("first")).unwrap();
            drop(read_for(Consumer::Rotator("arn"), &secret, &version, &ctx).await);
        }
        Step::Put => drop(world.put("a", &token("second"), "v2", &[]).await),
        Step::Encrypt => {
            let key_id = world.describe("a").await.unwrap().kms_key_id;
            let input = EncryptInput { key_id, plaintext: bytes("v"), ..Default::default() };
            read::<Encrypt>(world, EAST, input).await.unwrap_err();
        }
        Step::FailRotation => {
            fixture.fail_at_test("failing").await;
            fixture.settle().await;
        }
        Step::MissRotation => {
            fixture.schedule_every(1).await;
            // Neither node leads, so nothing rotates.
            *fixture.leader.lock() = (3, 2);
            world.pass_days(3);
        }
        Step::Expires(date) => {
            let tags = Some(vec![TagInput { key: text(expiry::TAG), value: text(date) }]);
            write::<TagResource>(world, EAST, TagResourceInput { secret_id, tags }).await;
        }
        Step::WrongPassword => mistype_password(world).await,
        Step::WrongSignature(region) => {
            world.pipeline.read::<GetSecretValue>(&caller(signed(USER_KEY, b"wrong"), region), get).await.unwrap_err();
        }
        Step::RootRequest(region) => {
            drop(world.pipeline.read::<DescribeSecret>(&root(region), DescribeSecretInput { secret_id }).await)
        }
        Step::AttachPolicy => attach_policy(world, "nobody").await,
        Step::SecretPolicy => {
            let resource_policy = Some(POLICY.replace("ACTION", "secretsmanager:DeleteSecret"));
            write::<PutResourcePolicy>(
                world,
                EAST,
                PutResourcePolicyInput { secret_id, resource_policy, ..Default::default() },
            )
            .await;
        }
        Step::TopicPolicy => {
            write::<CreateTopic>(world, EAST, CreateTopicInput { name: text("t"), ..Default::default() }).await;
            let input = SetTopicAttributesInput {
                topic_arn: text("arn:aws:sns:us-east-1:123456789012:t"),
                attribute_name: text("Policy"),
                attribute_value: Some(POLICY.replace("ACTION", "sns:Publish")),
            };
            write::<SetTopicAttributes>(world, EAST, input).await;
        }
        Step::PutMetric(region) => {
            let datum = MetricDatumInput { metric_name: text("Errors"), value: Some(1.0), ..Default::default() };
            write::<PutMetricData>(
                world,
                region,
                PutMetricDataInput { namespace: text("App"), metric_data: Some(vec![datum]) },
            )
            .await;
        }
    }
}

async fn mistype_password(world: &World) {
    let attempt = world.pipeline.sign_in(caller(Credential::Nothing, CENTRAL), password("ann", "mistyped"), TIMES);
    assert!(Box::pin(attempt).await.is_err());
}

async fn attach_policy(world: &World, user: &str) {
    let policy_arn = text("arn:aws:iam::aws:policy/AdministratorAccess");
    write::<AttachUserPolicy>(world, CENTRAL, AttachUserPolicyInput { user_name: text(user), policy_arn }).await;
}

/// Creates a preset's alarm as the console does.
async fn create_alarm(world: &World, preset: &Preset, region: &str, secret_arn: &str) {
    let input = match preset.source {
        Source::Security { metric, dimensions, statistic } => PutMetricAlarmInput {
            dimensions: dimensions
                .split_once('=')
                .map(|(name, value)| vec![DimensionInput { name: text(name), value: text(value) }]),
            statistic: text(statistic),
            ..alarm_on(preset.id, SECURITY, metric)
        },
        Source::SecretReads => filter_alarm(world, region, SECRET_READS, &secret_read_pattern(secret_arn)).await,
        Source::Custom => alarm_on(preset.id, "App", "Errors"),
    };
    write::<PutMetricAlarm>(world, region, input).await;
}

/// Creates a metric filter, and returns an alarm on its metric.
async fn filter_alarm(world: &World, region: &str, namespace: &str, pattern: &str) -> PutMetricAlarmInput {
    let metric = MetricTransformationInput {
        metric_namespace: text(namespace),
        metric_name: text("Matches"),
        metric_value: text("1"),
        ..Default::default()
    };
    let input = PutMetricFilterInput {
        log_group_name: text("conclave/cloudtrail"),
        filter_name: text("filter"),
        filter_pattern: text(pattern),
        metric_transformations: Some(vec![metric]),
    };
    write::<PutMetricFilter>(world, region, input).await;
    alarm_on("filtered", namespace, "Matches")
}

/// Does the work of the background tasks, and returns the region of each alarm that fires, [`EAST`] first.
async fn firing(world: &World) -> Vec<String> {
    count_trail(world).await;
    let state = world.state();
    let now = world.pipeline.clock.now();
    let data = state_gauges(&state, now).changes(&state, now);
    world.cluster.lock().commit(Command::PutPoints(PutPoints { account: account(), data })).unwrap();
    world.pass_minutes(2);
    let state = world.state();
    let now = world.pipeline.clock.now();
    let firing = state.monitoring().all_alarms().filter(|alarm| {
        let Watched::Metric(watch) = &alarm.settings.watched else { return false };
        let next = evaluate(state.monitoring(), alarm, watch, now, &Steps::default()).unwrap();
        next.is_some_and(|next| next.value == AlarmState::Alarm)
    });
    let mut regions: Vec<String> = firing.map(|alarm| alarm.home.region.to_string()).collect();
    regions.sort_by_key(|region| region != EAST);
    regions
}

fn serve(world: &World, regions: &[&str]) {
    let revision = world.state().settings_revision();
    let regions = regions.iter().copied().map(region).collect();
    let settings = SetSettings {
        revision,
        values: Vec::new(),
        secrets: Vec::new(),
        regions,
        reductions: Vec::new(),
        hosts: Vec::new(),
    };
    world.cluster.lock().commit(Command::SetSettings(settings)).unwrap();
}

fn add_user(world: &World) {
    world.cluster.lock().commit(powerless_user(user_id())).unwrap();
    let key = IdentityChange::CreateAccessKey {
        owner: Owner::User(user_id()),
        id: AccessKeyId::parse(USER_KEY).unwrap(),
        secret: seal_named_key(&world.barrier, USER_KEY, USER_SECRET),
    };
    world.cluster.lock().commit(command(key)).unwrap();
    allow(world, "*");
}

fn allow(world: &World, action: &str) {
    let statement = format!(r#"{{"Effect":"Allow","Action":"{action}","Resource":"*"}}"#);
    world.cluster.lock().commit(command(put(user_id(), &statement))).unwrap();
}

fn root(region: &str) -> Caller {
    caller(certificate(ROOT_URI), region)
}

/// Reads as the IAM user.
async fn read<U: Read>(world: &World, region: &str, input: U::Input) -> Result<(), ApiError> {
    world.pipeline.read::<U>(&caller(signed(USER_KEY, USER_SECRET), region), input).await.map(drop)
}

/// Writes as root.
async fn write<U: Write>(world: &World, region: &str, input: U::Input) -> U::Output {
    world.pipeline.write::<U>(&root(region), input).await.unwrap().output
}
