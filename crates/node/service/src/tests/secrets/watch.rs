//! Tests of watches: events, authorization and resumption.

use std::sync::Arc;
use std::time::Duration;

use state::IdentityChange;
use tokio::time::timeout;
use types::{AccessKeyId, ApiError, ErrorCode, StagingLabel, Timestamp};

use crate::kms::messages::{CreateGrantInput, DisableKeyInput, EnableKeyInput};
use crate::kms::{CreateGrant, DisableKey, EnableKey};
use crate::pipeline::Pipeline;
use crate::pipeline::caller::{Caller, Credential};
use crate::pipeline::consistency::RelaxedReads;
use crate::pipeline::throttle::ServiceLimits;
use crate::secrets::messages::{TagInput, TagResourceInput, WatchEvent, WatchMessage, WatchSecretsInput};
use crate::secrets::watch::Watch;
use crate::secrets::{RestoreSecret, TagResource};
use crate::startup::new_pipeline;
use crate::tests::support::principals::{People, USER_KEY, USER_SECRET};
use crate::tests::support::world::{Cluster, ROOT_URI, World, caller, certificate, signed, text, token};

type Watched = Watch<Arc<Cluster>>;

const DESCRIBE: &str = r#"{"Effect":"Allow","Action":"secretsmanager:DescribeSecret","Resource":"*"}"#;
const LIST: &str = r#"{"Effect":"Allow","Action":"secretsmanager:ListSecrets","Resource":"*"}"#;
const GET: &str = r#"{"Effect":"Allow","Action":"secretsmanager:GetSecretValue","Resource":"*"}"#;
const DECRYPT: &str = r#"{"Effect":"Allow","Action":"kms:Decrypt","Resource":"*"}"#;

/// Returns another node of the cluster.
fn node(world: &World) -> Arc<Pipeline<Arc<Cluster>>> {
    let regions = world.pipeline.regions().to_vec();
    let clock = world.pipeline.clock.clone();
    let limits = ServiceLimits::default();
    let reads = RelaxedReads::default();
    let cluster = world.cluster.clone();
    Arc::new(new_pipeline(cluster, world.barrier.clone(), regions, clock, world.records.clone(), limits, reads))
}

fn root() -> Caller {
    caller(certificate(ROOT_URI), "us-east-1")
}

fn ann() -> Caller {
    let credential: Credential = signed(USER_KEY, USER_SECRET);
    caller(credential, "us-east-1")
}

fn everything() -> WatchSecretsInput {
    WatchSecretsInput { name_prefixes: vec![String::new()], ..WatchSecretsInput::default() }
}

fn named(names: &[&str]) -> WatchSecretsInput {
    let secret_ids = names.iter().map(|name| (*name).to_owned()).collect();
    WatchSecretsInput { secret_ids, ..WatchSecretsInput::default() }
}

async fn watch(world: &World, caller: Caller, input: WatchSecretsInput) -> Watched {
    Watch::begin(node(world), caller, input).await.unwrap()
}

/// Abbreviates a message: the name of an existing secret, or `-name` for a removed one.
fn short(message: &WatchMessage) -> String {
    match &message.event {
        WatchEvent::Changed(changed) => changed.secret.name.to_string(),
        WatchEvent::Gone(gone) => format!("-{}", gone.name),
        WatchEvent::Reset => "reset".to_owned(),
        WatchEvent::Synced => "synced".to_owned(),
        WatchEvent::Progress => "progress".to_owned(),
    }
}

async fn next(watch: &mut Watched) -> String {
    short(&watch.next().await.unwrap())
}

/// Returns all messages of the initial sync, and the input that resumes the watch from there.
async fn synced(watch: &mut Watched) -> (Vec<String>, WatchSecretsInput) {
    let mut events = Vec::new();
    let mut history = Vec::new();
    let mut last = 0;
    loop {
        let message = watch.next().await.unwrap();
        history.extend(message.history.iter().flatten());
        assert!(message.index >= last, "{} after {last}", message.index);
        last = message.index;
        events.push(short(&message));
        if matches!(message.event, WatchEvent::Synced) {
            let after = WatchSecretsInput { after_index: Some(last), history, ..WatchSecretsInput::default() };
            return (events, after);
        }
    }
}

async fn tag(world: &World, name: &str) {
    let tags = Some(vec![TagInput { key: text("team"), value: text("blue") }]);
    world.write::<TagResource>(TagResourceInput { secret_id: text(name), tags }).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn watch_sends_existing_secrets_then_changes() {
    let world = World::new();
    world.create("b", Some("v")).await.unwrap();
    world.create("a", None).await.unwrap();
    let mut watch = watch(&world, root(), everything()).await;
    let (mut events, _) = synced(&mut watch).await;
    events.sort_unstable();
    assert_eq!(events, ["a", "b", "synced"]);
    world.put("a", &token("second"), "w", &[]).await.unwrap();
    let message = watch.next().await.unwrap();
    let WatchEvent::Changed(changed) = &message.event else { panic!("{message:?}") };
    assert_eq!(
        message.index,
        world.state().secret_named(&crate::tests::support::world::home(), &changed.secret.name).unwrap().changed_at
    );
    assert_eq!(changed.current_version_id.as_ref().unwrap().as_str(), token("second"));
    assert!(changed.value.is_none());
    world.delete("a", Some(7)).await.unwrap();
    assert_eq!(next(&mut watch).await, "-a");
    let restore = crate::secrets::messages::RestoreSecretInput { secret_id: text("a"), ..Default::default() };
    world.write::<RestoreSecret>(restore).await.unwrap();
    assert_eq!(next(&mut watch).await, "a");
    world.force_delete("b").await.unwrap();
    assert_eq!(next(&mut watch).await, "-b");
    // Metadata changes and reads produce no events.
    tag(&world, "a").await;
    world.get("a").await.unwrap();
    world.create("c", None).await.unwrap();
    assert_eq!(next(&mut watch).await, "c");
}

#[tokio::test(start_paused = true)]
async fn watch_covers_future_names_and_metadata() {
    let world = World::new();
    world.create("other", Some("v")).await.unwrap();
    let input = WatchSecretsInput { include_metadata_changes: true, ..named(&["prod/db"]) };
    let mut watch = watch(&world, root(), input).await;
    assert_eq!(synced(&mut watch).await.0, ["synced"]);
    world.put("other", &token("second"), "w", &[]).await.unwrap();
    world.create("prod/db", Some("v")).await.unwrap();
    assert_eq!(next(&mut watch).await, "prod/db");
    tag(&world, "prod/db").await;
    assert_eq!(next(&mut watch).await, "prod/db");
}

#[tokio::test(start_paused = true)]
async fn watch_resumes_or_resets() {
    let world = World::new();
    for name in ["a", "b", "c", "d"] {
        world.create(name, Some("v")).await.unwrap();
    }
    let (_, after) = synced(&mut watch(&world, root(), everything()).await).await;
    world.put("b", &token("second"), "w", &[]).await.unwrap();
    world.force_delete("c").await.unwrap();
    world.create_with("c", &token("again"), Some("v")).await.unwrap();
    tag(&world, "a").await;
    world.delete("d", Some(7)).await.unwrap();
    let resume = |after: &WatchSecretsInput| WatchSecretsInput {
        after_index: after.after_index,
        history: after.history.clone(),
        ..everything()
    };
    let (events, later) = synced(&mut watch(&world, root(), resume(&after)).await).await;
    assert_eq!(events, ["b", "-c", "c", "-d", "synced"]);
    assert_eq!(synced(&mut watch(&world, root(), resume(&later)).await).await.0, ["synced"]);

    let of_another = WatchSecretsInput { history: vec![7; 24], ..after.clone() };
    let of_the_future = WatchSecretsInput { after_index: Some(u64::MAX), ..after.clone() };
    let too_early = WatchSecretsInput { after_index: Some(0), ..after };
    for lost in [of_another, of_the_future, too_early] {
        let (mut events, _) = synced(&mut watch(&world, root(), resume(&lost)).await).await;
        assert_eq!((events.remove(0), events.pop()), ("reset".to_owned(), Some("synced".to_owned())));
        events.sort_unstable();
        assert_eq!(events, ["a", "b", "c"]);
    }
}

#[tokio::test(start_paused = true)]
async fn slow_reader_gets_only_latest_change() {
    let world = World::new();
    world.create("a", Some("v")).await.unwrap();
    let mut watch = watch(&world, root(), everything()).await;
    synced(&mut watch).await;
    let last = token("put-59");
    for number in 0..60 {
        world.put("a", &token(&format!("put-{number}")), "w", &[]).await.unwrap();
    }
    // Give the node time to check its state.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let message = watch.next().await.unwrap();
    let WatchEvent::Changed(changed) = message.event else { panic!("{message:?}") };
    assert_eq!(changed.current_version_id.unwrap().as_str(), last);
    assert_eq!(next(&mut watch).await, "progress");
}

#[tokio::test(start_paused = true)]
async fn revoked_access_looks_like_deletion() {
    let people = People::new();
    for name in ["a", "b"] {
        people.world.create(name, Some("v")).await.unwrap();
    }
    people.allow_all(DESCRIBE);
    let mut watch = watch(&people.world, ann(), named(&["a", "b", "never"])).await;
    let (events, after) = synced(&mut watch).await;
    assert_eq!(events, ["a", "b", "synced"]);
    people.allow_all(LIST);
    people.world.put("a", &token("second"), "w", &[]).await.unwrap();
    let mut gone = [next(&mut watch).await, next(&mut watch).await];
    gone.sort_unstable();
    assert_eq!(gone, ["-a", "-b"]);
    people.allow_all(DESCRIBE);
    let mut back = [next(&mut watch).await, next(&mut watch).await];
    back.sort_unstable();
    assert_eq!(back, ["a", "b"]);

    // A watcher that resumes without the permission cannot distinguish existing secrets from missing ones.
    people.allow_all(LIST);
    let again = WatchSecretsInput { secret_ids: named(&["a", "never"]).secret_ids, ..after };
    assert_eq!(synced(&mut self::watch(&people.world, ann(), again).await).await.0, ["reset", "synced"]);
}

#[tokio::test(start_paused = true)]
async fn watch_closes_when_permission_or_credential_is_revoked() {
    let people = People::new();
    people.world.create("a", Some("v")).await.unwrap();
    people.allow_all(GET);
    let begin = async || Watch::begin(node(&people.world), ann(), everything()).await;
    let code = |result: Result<WatchMessage, ApiError>| result.unwrap_err().code;
    assert_eq!(begin().await.err().unwrap().code, ErrorCode::AccessDenied);
    people.allow_all(&format!("{DESCRIBE},{LIST}"));
    let mut watch = begin().await.unwrap();
    assert_eq!(synced(&mut watch).await.0, ["a", "synced"]);
    people.allow_all(&format!("{DESCRIBE},{}", LIST.replace("Allow", "Deny")));
    assert_eq!(code(watch.next().await), ErrorCode::AccessDenied);

    let mut watch = self::watch(&people.world, ann(), named(&["a"])).await;
    synced(&mut watch).await;
    people.change(IdentityChange::DeleteAccessKey(AccessKeyId::parse(USER_KEY).unwrap())).unwrap();
    assert_eq!(code(watch.next().await), ErrorCode::UnrecognizedClient);
}

#[tokio::test(start_paused = true)]
async fn values_are_audited_and_need_read_permission() {
    let people = People::new();
    people.world.create("a", Some("first value")).await.unwrap();
    people.allow_all(&format!("{DESCRIBE},{GET}"));
    let input = WatchSecretsInput { include_values: true, ..named(&["a"]) };
    let node = node(&people.world);
    let mut watch = Watch::begin(node.clone(), ann(), input).await.unwrap();
    let value = |message: WatchMessage| match message.event {
        WatchEvent::Changed(changed) => changed.value.map(|read| read.value.plaintext().expose_secret().to_vec()),
        other => panic!("{other:?}"),
    };
    assert_eq!(value(watch.next().await.unwrap()).unwrap(), b"first value");
    assert_eq!(next(&mut watch).await, "synced");
    people.world.put("a", &token("second"), "second value", &[]).await.unwrap();
    assert_eq!(value(watch.next().await.unwrap()).unwrap(), b"second value");
    let reads = |people: &People| {
        people.world.seen().iter().filter(|seen| seen.operation == "secretsmanager:GetSecretValue").count()
    };
    assert_eq!(reads(&people), 2);
    node.access_dates.flush().await;
    assert!(people.world.describe("a").await.unwrap().last_accessed_date.is_some());
    people.allow_all(DESCRIBE);
    assert_eq!(value(watch.next().await.unwrap()), None);
    assert_eq!(reads(&people), 3, "the denial has a record too");
}

/// Returns the next report of whether the current value is readable. The report includes the value if values were
/// requested.
async fn is_readable(watch: &mut Watched, with_value: bool) -> bool {
    loop {
        let message = timeout(Duration::from_secs(5), watch.next()).await.expect("a permission change is reported");
        match message.unwrap().event {
            WatchEvent::Changed(changed) => {
                assert_eq!(changed.value.is_some(), with_value && !changed.is_refused);
                return !changed.is_refused;
            }
            WatchEvent::Synced | WatchEvent::Progress => {}
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn readability_changes_are_reported() {
    for include_values in [false, true] {
        let people = People::new();
        let (key, arn) = people.key(None).await;
        people.secret_under("a", &arn).await;
        people.allow_all(&format!("{DESCRIBE},{GET},{DECRYPT}"));
        let input = WatchSecretsInput { include_values, ..named(&["a"]) };
        let mut watch = watch(&people.world, ann(), input).await;
        let mut is_readable = async || is_readable(&mut watch, include_values).await;
        assert!(is_readable().await);
        people.world.write::<DisableKey>(DisableKeyInput { key_id: text(&key) }).await.unwrap();
        assert!(!is_readable().await, "the key is disabled");
        people.world.write::<EnableKey>(EnableKeyInput { key_id: text(&key) }).await.unwrap();
        assert!(is_readable().await, "the key is enabled");
        people.allow_all(&format!("{DESCRIBE},{DECRYPT}"));
        assert!(!is_readable().await, "GetSecretValue is not allowed");
        people.allow_all(&format!("{DESCRIBE},{GET},{DECRYPT}"));
        assert!(is_readable().await, "GetSecretValue is allowed");
        people.allow_all(&format!("{DESCRIBE},{GET}"));
        assert!(!is_readable().await, "the use of the key is not allowed");
        let grant = CreateGrantInput {
            key_id: text(&key),
            grantee_principal: text("arn:aws:iam::123456789012:user/ann"),
            operations: Some(vec!["Decrypt".to_owned()]),
            ..CreateGrantInput::default()
        };
        people.world.write::<CreateGrant>(grant).await.unwrap();
        assert!(is_readable().await, "a grant allows the use of the key");
    }
}

#[tokio::test(start_paused = true)]
async fn watcher_behind_pruned_deletions_is_reset() {
    let world = World::new();
    for name in ["a", "b", "c"] {
        world.create(name, Some("v")).await.unwrap();
    }
    let mut watch = watch(&world, root(), named(&["a", "c"])).await;
    let (events, after) = synced(&mut watch).await;
    assert_eq!(events, ["a", "c", "synced"]);
    // The next deletion prunes the record of any deletion that is more than 30 days old.
    world.force_delete("a").await.unwrap();
    world.pass_days(31);
    world.force_delete("b").await.unwrap();
    // Give the node time to check its state.
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(synced(&mut watch).await.0, ["reset", "c", "synced"]);
    world.put("c", &token("second"), "w", &[]).await.unwrap();
    assert_eq!(next(&mut watch).await, "c");

    let again = WatchSecretsInput { secret_ids: named(&["a", "c"]).secret_ids, ..after };
    assert_eq!(synced(&mut self::watch(&world, root(), again).await).await.0, ["reset", "c", "synced"]);
}

#[tokio::test(start_paused = true)]
async fn progress_messages_require_quorum() {
    let world = World::new();
    let mut watch = watch(&world, root(), everything()).await;
    assert_eq!(synced(&mut watch).await.0, ["synced"]);
    for _ in 0..3 {
        assert_eq!(timeout(Duration::from_secs(11), next(&mut watch)).await.unwrap(), "progress");
    }
    world.lose_quorum();
    assert!(timeout(Duration::from_mins(5), watch.next()).await.is_err());
}

#[tokio::test]
async fn invalid_watch_requests_are_rejected() {
    let world = World::new();
    let refused = async |input| Watch::begin(node(&world), root(), input).await.err().unwrap().code;
    let prefixes = |prefixes: Vec<String>| WatchSecretsInput { name_prefixes: prefixes, ..Default::default() };
    for input in [
        WatchSecretsInput::default(),
        named(&["no name"]),
        named(&[""]),
        named(&vec!["a"; 1_001]),
        prefixes(vec!["no name".to_owned()]),
        prefixes(vec![String::new(); 11]),
        prefixes(vec!["a".repeat(513)]),
    ] {
        assert_eq!(refused(input.clone()).await, ErrorCode::Validation, "{input:?}");
    }
    // An ARN from another namespace matches no secret.
    world.create("a", Some("v")).await.unwrap();
    let arn = world.describe("a").await.unwrap().arn;
    let elsewhere = arn.as_str().replace("us-east-1", "eu-central-1");
    let mut watch = watch(&world, root(), named(&[arn.as_str(), &elsewhere])).await;
    assert_eq!(synced(&mut watch).await.0, ["a", "synced"]);
}

/// Opens a watch on a node that writes to the world's audit trail.
async fn audited_watch(world: &World, input: WatchSecretsInput) -> Watched {
    let mut pipeline = node(world);
    Arc::get_mut(&mut pipeline).unwrap().recording.trail = world.trail.clone();
    Watch::begin(pipeline, ann(), input).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn audit_record_names_the_watched_secrets() {
    let people = People::new();
    people.allow_all(LIST);
    let arn = people.world.create("real", Some("value")).await.unwrap().arn;
    let mut secret_ids: Vec<_> = (0..500).map(|number| format!("{number:a<200}")).collect();
    secret_ids.push("real".to_owned());
    let input = WatchSecretsInput { secret_ids, name_prefixes: vec!["prod/".to_owned()], ..Default::default() };
    audited_watch(&people.world, input).await;
    let records = people.world.trail.records();
    let record = &records.iter().find(|found| found.record.action == "secretsmanager:ListSecrets").unwrap().record;
    assert_eq!((record.resources[0].arn.as_str(), record.resources[0].name.as_deref()), (arn.as_str(), Some("real")));
    let details = format!("{:?}", record.details);
    let omitted = format!(r#""omittedResources", Integer({})"#, 501 - record.resources.len());
    assert!(details.contains("prod/") && details.contains(&omitted), "{details}");
}

#[tokio::test(start_paused = true)]
async fn withheld_value_leaves_an_access_denied_record() {
    for (statement, action) in [(DESCRIBE, "secretsmanager:GetSecretValue"), (LIST, "secretsmanager:DescribeSecret")] {
        let people = People::new();
        people.allow_all(statement);
        let arn = people.world.create("a", Some("value")).await.unwrap().arn;
        let input = WatchSecretsInput { include_values: true, ..named(&["a"]) };
        synced(&mut audited_watch(&people.world, input).await).await;
        let records = people.world.trail.records();
        let denials = records.iter().filter_map(|found| {
            let record = &found.record;
            Some((record.failure.as_ref()?.code.as_str(), record.action.as_str(), record.resources[0].arn.as_str()))
        });
        assert_eq!(denials.collect::<Vec<_>>(), [("AccessDenied", action, arn.as_str())]);
    }
}

#[tokio::test(start_paused = true)]
async fn watched_names_count_toward_memory_budget() {
    let people = People::new();
    let pipeline = node(&people.world);
    let input = WatchSecretsInput { secret_ids: vec!["n".repeat(512); 1_000], ..Default::default() };
    let mut watches = Vec::new();
    let error = loop {
        assert!(watches.len() < 64, "a principal without permissions holds too much memory");
        match Watch::begin(pipeline.clone(), ann(), input.clone()).await {
            Ok(watch) => watches.push(watch),
            Err(error) => break error,
        }
    };
    assert_eq!(error.code, ErrorCode::Throttling);
    assert!(Watch::begin(pipeline.clone(), root(), input.clone()).await.is_ok());
    watches.pop();
    assert!(Watch::begin(pipeline, ann(), input).await.is_ok());
}

/// Returns the events before the next progress message.
async fn pending(watch: &mut Watched) -> Vec<String> {
    let mut events = Vec::new();
    loop {
        match next(watch).await {
            event if event == "progress" => return events,
            event => events.push(event),
        }
    }
}

fn limited_to(statement: &str, names: &str) -> String {
    statement.replace('*', &format!("arn:aws:secretsmanager:*:*:secret:{names}"))
}

fn get_stage(label: &str) -> String {
    GET.replace('}', &format!(r#","Condition":{{"StringEquals":{{"secretsmanager:VersionStage":"{label}"}}}}}}"#))
}

#[tokio::test(start_paused = true)]
async fn reader_sees_no_metadata_or_history() {
    let people = People::new();
    let world = &people.world;
    world.create("a", Some("v")).await.unwrap();
    world.create("empty", None).await.unwrap();
    let _starts_the_history = watch(world, root(), everything()).await;
    world.put("a", &token("second"), "w", &[]).await.unwrap();
    tag(world, "a").await;
    people.allow_all(GET);
    let input = WatchSecretsInput { include_metadata_changes: true, include_values: true, ..named(&["a", "empty"]) };
    let mut watch = watch(world, ann(), input.clone()).await;
    let first = watch.next().await.unwrap();
    let WatchEvent::Changed(changed) = first.event else { panic!("{first:?}") };
    let secret = changed.secret;
    assert_eq!(secret.version_ids_to_stages, [(changed.value.unwrap().version_id, vec![StagingLabel::Current])]);
    assert!(secret.tags.is_none());
    assert_eq!([secret.created_date, secret.last_changed_date], [Timestamp::default(); 2]);
    let (events, after) = synced(&mut watch).await;
    assert_eq!(events, ["synced"]);
    assert_eq!(Some(first.index), after.after_index, "the index must not date the tag");

    world.force_delete("empty").await.unwrap();
    let again = WatchSecretsInput { after_index: after.after_index, history: first.history.unwrap(), ..input };
    assert_eq!(synced(&mut self::watch(world, ann(), again).await).await.0, ["reset", "a", "synced"]);
}

#[tokio::test(start_paused = true)]
async fn reader_learns_only_of_changes_that_it_can_read() {
    for (statement, sees_pending) in [(GET.to_owned(), true), (get_stage("AWSCURRENT"), false)] {
        let people = People::new();
        let world = &people.world;
        world.create("a", Some("v")).await.unwrap();
        people.allow_all(&statement);
        let input = WatchSecretsInput { include_metadata_changes: true, ..named(&["a"]) };
        let mut watch = watch(world, ann(), input).await;
        assert_eq!(pending(&mut watch).await, ["a", "synced"]);
        tag(world, "a").await;
        assert!(pending(&mut watch).await.is_empty());
        world.put("a", &token("pending"), "w", &["AWSPENDING"]).await.unwrap();
        assert_eq!(pending(&mut watch).await.len(), usize::from(sees_pending));
        world.put("a", &token("third"), "x", &[]).await.unwrap();
        assert_eq!(pending(&mut watch).await, ["a"]);
        world.delete("a", Some(7)).await.unwrap();
        assert_eq!(pending(&mut watch).await, ["-a"]);
    }
}

#[tokio::test(start_paused = true)]
async fn reader_sees_nothing_while_the_value_is_unreadable() {
    let allowed = format!("{GET},{DECRYPT}");
    let denied = format!("{allowed},{}", GET.replace("Allow", "Deny"));
    for revoked in [GET, DECRYPT, &denied, &format!("{},{DECRYPT}", get_stage("AWSPREVIOUS"))] {
        let people = People::new();
        people.secret_under("a", &people.key(None).await.1).await;
        people.allow_all(&allowed);
        let mut watch = watch(&people.world, ann(), named(&["a"])).await;
        assert_eq!(pending(&mut watch).await, ["a", "synced"]);
        people.allow_all(revoked);
        assert_eq!(pending(&mut watch).await, ["-a"], "{revoked}");
        people.world.put("a", &token("second"), "w", &[]).await.unwrap();
        assert!(pending(&mut watch).await.is_empty(), "{revoked}");
        people.allow_all(&allowed);
        assert_eq!(pending(&mut watch).await, ["a"], "{revoked}");
    }
}

#[tokio::test(start_paused = true)]
async fn prefix_without_list_permission_reveals_no_other_names() {
    let people = People::new();
    let world = &people.world;
    for name in ["dev/a", "dev2/a", "dev2/b"] {
        world.create(name, Some("v")).await.unwrap();
    }
    people.allow_all(&format!("{GET},{}", limited_to(DESCRIBE, "dev/*")));
    let under = |prefix: &str| WatchSecretsInput { name_prefixes: vec![prefix.to_owned()], ..Default::default() };
    assert_eq!(Watch::begin(node(world), ann(), under("dev2/")).await.err().unwrap().code, ErrorCode::AccessDenied);
    assert_eq!(synced(&mut watch(world, ann(), under("dev2/a")).await).await.0, ["dev2/a", "synced"]);

    let mut watch = watch(world, ann(), under("dev")).await;
    let (events, after) = synced(&mut watch).await;
    assert_eq!(events, ["dev/a", "synced"]);
    world.put("dev2/a", &token("second"), "w", &[]).await.unwrap();
    world.force_delete("dev2/b").await.unwrap();
    world.create("dev/b", Some("v")).await.unwrap();
    assert_eq!(pending(&mut watch).await, ["dev/b"]);
    let again = WatchSecretsInput { name_prefixes: under("dev").name_prefixes, ..after };
    assert_eq!(synced(&mut self::watch(world, ann(), again).await).await.0, ["reset", "dev/a", "dev/b", "synced"]);

    people.allow_all(&format!("{GET},{LIST}"));
    assert!(pending(&mut watch).await.contains(&"dev2/a".to_owned()));
    people.allow_all(GET);
    assert_eq!(watch.next().await.unwrap_err().code, ErrorCode::AccessDenied);
}

/// Returns `statement` with a condition that ends it in an hour.
fn for_an_hour(people: &People, statement: &str) -> String {
    let end = people.world.pipeline.clock.latest().as_millis() / 1_000 + 3_600;
    let condition = format!(r#","Condition":{{"DateLessThan":{{"aws:CurrentTime":"{end}"}}}}}}"#);
    format!("{}{condition}", statement.strip_suffix('}').unwrap())
}

/// Returns the next message that is not a progress report, or `None` if there is none for a minute.
async fn next_event(watch: &mut Watched) -> Option<WatchEvent> {
    let event = async {
        loop {
            match watch.next().await.unwrap().event {
                WatchEvent::Progress => {}
                event => return event,
            }
        }
    };
    timeout(Duration::from_mins(1), event).await.ok()
}

#[tokio::test(start_paused = true)]
async fn watcher_loses_a_secret_when_a_date_condition_ends() {
    for is_resource_policy in [false, true] {
        let people = People::new();
        people.world.create("a", Some("v")).await.unwrap();
        let get = for_an_hour(&people, GET);
        match is_resource_policy {
            true => people.secret_policy("a", &get.replacen('{', r#"{"Principal":"*","#, 1)).await.unwrap(),
            false => people.allow_all(&get),
        }
        let mut watch = watch(&people.world, ann(), named(&["a"])).await;
        assert_eq!(synced(&mut watch).await.0, ["a", "synced"]);

        people.world.pass_minutes(59);
        assert!(next_event(&mut watch).await.is_none());

        people.world.pass_minutes(1);
        assert!(matches!(next_event(&mut watch).await, Some(WatchEvent::Gone(_))));
    }
}

#[tokio::test(start_paused = true)]
async fn resumed_watch_reports_access_that_has_expired_meanwhile() {
    let people = People::new();
    people.world.create("a", Some("v")).await.unwrap();
    people.allow_all(&format!("{DESCRIBE},{}", for_an_hour(&people, GET)));
    let (_, after) = synced(&mut watch(&people.world, ann(), named(&["a"])).await).await;

    people.world.pass_hours(1);
    let mut resumed =
        watch(&people.world, ann(), WatchSecretsInput { secret_ids: vec!["a".to_owned()], ..after }).await;

    assert!(matches!(next_event(&mut resumed).await, Some(WatchEvent::Changed(changed)) if changed.is_refused));
}

#[tokio::test]
async fn replay_requires_a_listing_or_a_description_for_a_prefix() {
    let people = People::new();
    people.allow("*", "*");
    let input = WatchSecretsInput { name_prefixes: vec!["app/".to_owned()], ..WatchSecretsInput::default() };
    audited_watch(&people.world, input).await;

    for (action, resource, denied) in [
        ("ListSecrets", "*", 0),
        ("DescribeSecret", "arn:aws:secretsmanager:*:*:secret:app/web/*", 0),
        ("DescribeSecret", "arn:aws:secretsmanager:*:*:secret:other/*", 1),
        ("GetSecretValue", "*", 1),
    ] {
        let policy = format!(
            r#"{{"Statement":{{"Effect":"Allow","Action":"secretsmanager:{action}","Resource":"{resource}"}}}}"#
        );
        let input = api::audit::ReplayPolicyInput { policy_document: Some(policy), ..Default::default() };
        let page = people.world.read::<crate::cloudtrail::ReplayPolicy>(input).await.unwrap();
        assert_eq!(page.calls.denied, denied, "{action} on {resource}");
    }
}
