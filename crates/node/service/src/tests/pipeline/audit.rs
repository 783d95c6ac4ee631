//! Tests that every request is audited and that no secret is returned without an audit record.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use api::audit::{LookupAttributeInput, LookupEventsInput, SearchEventsInput};
use api::{Output, Value as OutputValue, Writer};
use audit::{
    ActorKind, Attribute, Kind, LocatedRecord, NodeTrail, Page, Record, Search, Ticket, Trail, TrailFuture,
    TrailOptions, Unavailable, Value,
};
use storage::space::Reserve;
use types::{ApiError, ErrorCode, NodeId, Timestamp};

use crate::cloudtrail::{LookupEvents, SearchEvents};
use crate::kms::messages::GenerateRandomInput;
use crate::kms::{GenerateMac, GenerateRandom, GetPublicKey, Sign, Verify, VerifyMac};
use crate::pipeline::authorize::Action;
use crate::rotation::messages::RetryRotationInput;
use crate::rotation::progress::RetryRotation;
use crate::secrets::messages::{BatchGetSecretValueInput, GetRandomPasswordInput, RestoreSecretInput};
use crate::secrets::{BatchGetSecretValue, GetRandomPassword, RestoreSecret};
use crate::tests::kms::signing;
use crate::tests::support::principals::{People, USER_KEY};
use crate::tests::support::world::{
    ACCESS_KEY, ACCESS_KEY_SECRET, START, World, caller, operation, signed, text, token,
};

/// An audit trail whose writes fail.
struct FullTrail {
    /// Whether `ready` reports the failure in advance.
    is_known: AtomicBool,
}

const REASON: &str = "the disk is full";

impl Trail for FullTrail {
    fn ready(&self) -> Result<(), Unavailable> {
        if self.is_known.load(Ordering::Relaxed) { Err(Unavailable(REASON.to_owned())) } else { Ok(()) }
    }

    fn add(&self, _: Record) -> Ticket {
        Ticket::completed(Err(Unavailable(REASON.to_owned())))
    }

    fn last_sequences(&self) -> BTreeMap<NodeId, u64> {
        BTreeMap::new()
    }

    fn each_after(&self, _: NodeId, after: u64, _: &mut dyn FnMut(&LocatedRecord) -> bool) -> Result<u64, Unavailable> {
        Ok(after)
    }

    fn find<'a>(&'a self, _: &'a Search) -> TrailFuture<'a, Page> {
        Box::pin(async { Err(Unavailable(REASON.to_owned())) })
    }
}

fn records(world: &World) -> Vec<Record> {
    world.trail.records().into_iter().map(|located| located.record).collect()
}

fn last(world: &World) -> Record {
    records(world).pop().unwrap()
}

fn shown(text: &str) -> Value {
    Value::Text(text.to_owned())
}

#[tokio::test]
async fn failed_audit_blocks_reads_and_writes() {
    let mut world = World::new();
    world.create("db", Some("one")).await.unwrap();
    let full = Arc::new(FullTrail { is_known: AtomicBool::new(true) });
    world.pipeline.recording.trail = full.clone();
    let is_reported = |error: ApiError, code| {
        assert_eq!(error.code, code, "{error}");
        assert!(error.message.contains(REASON), "{error}");
    };
    is_reported(world.get("db").await.unwrap_err(), ErrorCode::ServiceUnavailable);
    let batch = BatchGetSecretValueInput { secret_id_list: Some(vec!["db".to_owned()]), ..Default::default() };
    is_reported(world.read::<BatchGetSecretValue>(batch).await.unwrap_err(), ErrorCode::ServiceUnavailable);
    let password = world.read::<GetRandomPassword>(GetRandomPasswordInput::default()).await;
    is_reported(password.unwrap_err(), ErrorCode::ServiceUnavailable);
    let random = GenerateRandomInput { number_of_bytes: Some(8), ..Default::default() };
    is_reported(world.read::<GenerateRandom>(random).await.unwrap_err(), ErrorCode::ServiceUnavailable);
    assert!(world.describe("db").await.is_ok());

    let before = world.cluster.lock().proposals;
    is_reported(world.put("db", &token("v2"), "two", &[]).await.unwrap_err(), ErrorCode::ServiceUnavailable);
    assert_eq!(world.cluster.lock().proposals, before);
    // A change that committed before the trail reported a full disk must not be reported as failed.
    full.is_known.store(false, Ordering::Relaxed);
    is_reported(world.put("db", &token("v3"), "three", &[]).await.unwrap_err(), ErrorCode::OutcomeUnknown);
    assert_eq!(world.cluster.lock().proposals, before + 1);
}

#[tokio::test]
async fn failed_audit_withholds_signatures_and_macs() {
    let mut world = World::new();
    let key = signing::create(&world, "ECC_NIST_P256").await;
    let hmac = signing::create(&world, "HMAC_256").await;
    for is_known in [true, false] {
        world.pipeline.recording.trail = Arc::new(FullTrail { is_known: AtomicBool::new(is_known) });
        for result in [signing::sign(&world, &key).await, signing::mac(&world, &hmac).await] {
            assert_eq!(result.unwrap_err().code, ErrorCode::ServiceUnavailable);
        }
        world.read::<GetPublicKey>(signing::public_key_input(&key)).await.unwrap();
    }
}

#[tokio::test]
async fn signing_records_name_the_key_but_omit_message_and_signature() {
    let world = World::new();
    let key = signing::create(&world, "ECC_NIST_P256").await;
    let hmac = signing::create(&world, "HMAC_256").await;
    let before = records(&world).len();
    let signed = world.read::<Sign>(signing::sign_input(&key)).await.unwrap();
    let verify = signing::verify_input(signing::sign_input(&key), signed.signature.expose_secret());
    world.read::<Verify>(verify).await.unwrap();
    let mac = world.read::<GenerateMac>(signing::mac_input(&hmac)).await.unwrap().mac;
    world.read::<VerifyMac>(signing::verify_mac_input(signing::mac_input(&hmac), mac.expose_secret())).await.unwrap();

    let signing = ("signingAlgorithm", "ECDSA_SHA_256");
    let mac = ("macAlgorithm", "HMAC_SHA_256");
    let expected =
        [("Sign", &key, signing), ("Verify", &key, signing), ("GenerateMac", &hmac, mac), ("VerifyMac", &hmac, mac)];
    let records = records(&world).split_off(before);
    assert_eq!(records.len(), expected.len());
    for (record, (operation, key, (field, algorithm))) in records.iter().zip(expected) {
        assert_eq!((&record.action, &record.resources[0].arn), (&format!("kms:{operation}"), &key.arn));
        assert_eq!(record.parameters, [("keyId".to_owned(), shown(&key.arn)), (field.to_owned(), shown(algorithm))]);
        assert!(record.read_only && record.response.is_empty(), "{record:?}");
    }
}

/// An audit trail that simulates a crash after the intent records are written but before the outcomes are.
struct CrashingTrail(NodeTrail);

impl Trail for CrashingTrail {
    fn add(&self, _: Record) -> Ticket {
        Ticket::completed(Ok(()))
    }

    fn begin(&self, intent: &Record) -> Option<Ticket> {
        self.0.begin(intent)
    }

    fn last_sequences(&self) -> BTreeMap<NodeId, u64> {
        BTreeMap::new()
    }

    fn each_after(&self, _: NodeId, after: u64, _: &mut dyn FnMut(&LocatedRecord) -> bool) -> Result<u64, Unavailable> {
        Ok(after)
    }

    fn find<'a>(&'a self, search: &'a Search) -> TrailFuture<'a, Page> {
        self.0.find(search)
    }
}

/// Opens the node's on-disk audit trail.
fn on_disk(dir: &Path, world: &World) -> NodeTrail {
    let options = TrailOptions {
        segment_bytes: 256 << 10,
        log_bytes: 1 << 20,
        archive_bytes: 1 << 20,
        days: 90,
        region: "us-east-1".to_owned(),
        now: || START,
        retention_now: None,
        supervisor: tasks::Supervisor::default(),
        reserve: Reserve::default(),
    };
    NodeTrail::open(dir.join("audit"), NodeId(1), world.barrier.clone(), options).unwrap()
}

#[tokio::test]
async fn read_interrupted_by_crash_is_audited_once() {
    let dir = tempfile::tempdir().unwrap();
    let mut people = People::new();
    people.world.create("prod/db", Some("one")).await.unwrap();
    people.allow("secretsmanager:GetSecretValue", "*");
    people.world.pipeline.recording.trail = Arc::new(CrashingTrail(on_disk(dir.path(), &people.world)));
    people.get("prod/db").await.unwrap();

    let everything = Search {
        account: Some(crate::tests::support::world::account()),
        region: None,
        attributes: Vec::new(),
        from: Timestamp::ZERO,
        until: Timestamp::from_millis(u64::MAX),
        before: None,
        limit: 50,
    };
    for start in 1..=3 {
        // Drop the previous trail first, so that it releases its files.
        people.world.pipeline.recording.trail = people.world.trail.clone();
        let trail = Arc::new(on_disk(dir.path(), &people.world));
        people.world.pipeline.recording.trail = trail.clone();
        people.world.pipeline.recording.complete_interrupted(&people.world.state());
        if start == 2 {
            people.get("prod/db").await.unwrap();
        }
        trail.flush().durable().await.unwrap();
        let found = trail.find(&everything).await.unwrap().records;
        let unknown: Vec<_> = found.iter().filter(|located| located.record.failure.is_some()).collect();
        let [LocatedRecord { record, .. }] = &unknown[..] else { panic!("start {start}: {found:?}") };
        assert_eq!(found.len(), if start == 1 { 1 } else { 2 }, "{found:?}");
        assert_eq!(record.failure.as_ref().unwrap().code, "OutcomeUnknown");
        assert_eq!((record.actor.kind, record.actor.name.as_deref()), (ActorKind::User, Some("ann")));
        assert_eq!(record.resources[0].name.as_deref(), Some("prod/db"));
        assert!(record.resources[0].arn.contains(":secret:prod/db-"), "{record:?}");
    }
}

#[tokio::test]
async fn read_record_has_caller_version_and_decision() {
    let people = People::new();
    people.world.create("prod/db", Some("one")).await.unwrap();
    people.allow("secretsmanager:GetSecretValue", "*");
    people.get("prod/db").await.unwrap();
    let record = last(&people.world);
    assert_eq!((record.action.as_str(), record.read_only), ("secretsmanager:GetSecretValue", true));
    assert_eq!((record.actor.kind, record.actor.name.as_deref()), (ActorKind::User, Some("ann")));
    assert_eq!(record.actor.access_key.as_deref(), Some(USER_KEY));
    assert_eq!(record.parameters, [("secretId".to_owned(), shown("prod/db"))]);
    assert!(record.failure.is_none() && record.response.is_empty());
    assert_eq!(record.version_id, Some(token("first")));
    let [resource] = &record.resources[..] else { panic!("{record:?}") };
    assert_eq!(resource.name.as_deref(), Some("prod/db"));
    assert!(resource.arn.contains(":secret:prod/db-") && resource.account == record.account);
    let decision = record.decision.unwrap();
    assert!(decision.is_allowed && decision.policy.as_deref() == Some("own"), "{decision:?}");

    // A denied request that specified the secret by name can still be found by the secret's ARN.
    people.allow_all(r#"{"Sid":"NoProd","Effect":"Deny","Action":"*","Resource":"*"}"#);
    people.get("prod/db").await.unwrap_err();
    let denied = last(&people.world);
    assert_eq!(denied.failure.unwrap().code, "AccessDenied");
    assert_eq!(denied.resources[0].arn, resource.arn);
    let decision = denied.decision.unwrap();
    assert_eq!((decision.is_allowed, decision.statement.as_deref()), (false, Some("NoProd")));
}

#[tokio::test]
async fn write_record_has_result_but_no_value() {
    let world = World::new();
    let arn = world.create("db", Some("hunter2")).await.unwrap().arn;
    let record = last(&world);
    assert!(!record.read_only);
    assert_eq!(record.response, [("arn".to_owned(), shown(arn.as_str()))]);
    assert_eq!((record.resources[0].arn.as_str(), record.resources[0].name.as_deref()), (arn.as_str(), Some("db")));
    assert!(record.parameters.contains(&("name".to_owned(), shown("db"))));
    assert_eq!(record.actor.kind, ActorKind::Root);
    assert!(!format!("{record:?}").contains("hunter2"));
}

#[tokio::test]
async fn version_deletion_emits_service_events() {
    let world = World::new();
    world.create("db", Some("one")).await.unwrap();
    // Only the start and the cancellation of a deletion emit an event; repeated requests do not.
    for _ in 0..2 {
        world.delete("db", Some(7)).await.unwrap();
    }
    for _ in 0..2 {
        world.write::<RestoreSecret>(RestoreSecretInput { secret_id: text("db"), ..Default::default() }).await.unwrap();
    }
    world.force_delete("db").await.unwrap();
    let events: Vec<Record> = records(&world).into_iter().filter(|record| record.kind == Kind::Service).collect();
    let names: Vec<&str> = events.iter().map(Record::name).collect();
    assert_eq!(names, ["StartSecretVersionDelete", "CancelSecretVersionDelete", "EndSecretVersionDelete"]);
    let versions = ("versionIds".to_owned(), Value::List(vec![shown(&token("first"))]));
    assert!(events.iter().all(|event| event.details.contains(&versions)), "{events:?}");
    assert!(events.iter().all(|event| event.resources[0].name.as_deref() == Some("db")), "{events:?}");
}

#[tokio::test]
async fn batch_is_searchable_by_each_secret() {
    let world = World::new();
    world.create("a", Some("one")).await.unwrap();
    let ids = Some(vec!["a".to_owned(), "missing".to_owned()]);
    world
        .read::<BatchGetSecretValue>(BatchGetSecretValueInput { secret_id_list: ids, ..Default::default() })
        .await
        .unwrap();
    let records = records(&world);
    let [.., batch, read, missing] = &records[..] else { panic!("{records:?}") };
    assert_eq!(batch.name(), "BatchGetSecretValue");
    assert_eq!((read.name(), missing.name()), ("GetSecretValue", "GetSecretValue"));
    assert_eq!((read.resources[0].name.as_deref(), read.version_id.clone()), (Some("a"), Some(token("first"))));
    assert_eq!(missing.failure.as_ref().unwrap().code, "ResourceNotFoundException");
    assert_eq!(batch.request_id, read.request_id);
}

#[tokio::test]
async fn batch_records_have_per_secret_decisions() {
    let people = People::new();
    for name in ["prod/db", "test/db"] {
        people.world.create(name, Some("one")).await.unwrap();
    }
    people.allow_all(
        r#"{"Sid":"Batch","Effect":"Allow","Action":"secretsmanager:BatchGetSecretValue","Resource":"*"},
           {"Sid":"Prod","Effect":"Allow","Action":"secretsmanager:GetSecretValue",
            "Resource":"arn:aws:secretsmanager:*:*:secret:prod/*"}"#,
    );
    let ids = Some(vec!["test/db".to_owned(), "prod/db".to_owned()]);
    people
        .read::<BatchGetSecretValue>(BatchGetSecretValueInput { secret_id_list: ids, ..Default::default() })
        .await
        .unwrap();
    let records = records(&people.world);
    let [.., batch, read, denied] = &records[..] else { panic!("{records:?}") };
    let decision = |record: &Record| {
        let decision = record.decision.clone().unwrap();
        (decision.is_allowed, decision.statement)
    };
    assert_eq!(decision(batch), (true, text("Batch")));
    assert_eq!((read.resources[0].name.as_deref(), decision(read)), (Some("prod/db"), (true, text("Prod"))));
    assert_eq!((denied.resources[0].name.as_deref(), decision(denied)), (Some("test/db"), (false, None)));
    assert!(denied.resources[0].arn.contains(":secret:test/db-"), "{denied:?}");
}

#[tokio::test]
async fn unparsable_request_is_recorded_under_its_operation() {
    let mut world = World::new();
    let error = ApiError::from(ErrorCode::Serialization);
    world
        .pipeline
        .refuse::<()>(operation::<RetryRotationInput>(), Action::RotateSecret, &world.caller, error)
        .await
        .unwrap_err();
    // The record names the operation, although it is authorized as RotateSecret.
    assert_eq!(last(&world).action, "secretsmanager:RetryRotation");
    world.caller = caller(signed(ACCESS_KEY, b"wrong"), "us-east-1");
    world.write::<RetryRotation>(RetryRotationInput { secret_id: text("db") }).await.unwrap_err();
    assert_eq!(last(&world).action, "secretsmanager:RetryRotation");
}

#[tokio::test]
async fn failed_authentication_is_visible_to_key_owner() {
    let mut world = World::new();
    for (id, secret) in [(ACCESS_KEY, &b"wrong"[..]), ("AKIAOTHER", ACCESS_KEY_SECRET)] {
        world.caller = caller(signed(id, secret), "us-east-1");
        world.get("db").await.unwrap_err();
        let record = last(&world);
        assert_eq!((record.actor.kind, record.actor.access_key.as_deref()), (ActorKind::Unknown, Some(id)));
        assert_eq!(record.account, Some(crate::tests::support::world::account()));
        assert!(record.parameters.is_empty() && record.failure.is_some());
    }
}

#[tokio::test]
async fn lookup_supports_cloudtrail_attributes() {
    let people = People::new();
    people.world.create("db", Some("one")).await.unwrap();
    people.allow("secretsmanager:GetSecretValue", "*");
    people.get("db").await.unwrap();
    let arn = people.world.describe("db").await.unwrap().arn.as_str().to_owned();
    let text = |value: &str| text(value).unwrap();
    for (attribute, expected) in [
        (Attribute::EventName(text("GetSecretValue")), 1),
        (Attribute::ReadOnly(false), 1),
        (Attribute::Username(text("ann")), 1),
        (Attribute::Username(text("root")), 2),
        (Attribute::ResourceName(text("db")), 3),
        (Attribute::ResourceName(arn), 3),
        (Attribute::ResourceType(text("AWS::SecretsManager::Secret")), 3),
        (Attribute::EventSource(text("kms.amazonaws.com")), 0),
        (Attribute::AccessKeyId(text(USER_KEY)), 1),
    ] {
        let search = Search {
            account: Some(crate::tests::support::world::account()),
            region: Some(text("us-east-1")),
            attributes: vec![attribute.clone()],
            from: Timestamp::ZERO,
            until: Timestamp::from_millis(u64::MAX),
            before: None,
            limit: 50,
        };
        assert_eq!(people.world.trail.find(&search).await.unwrap().records.len(), expected, "{attribute:?}");
    }
}

/// Looks up events as the user.
async fn look_up(people: &People, change: impl FnOnce(&mut LookupEventsInput)) -> Result<EventIdPage, ApiError> {
    let mut input = LookupEventsInput::default();
    change(&mut input);
    people.read::<LookupEvents>(input).await.map(|events| event_id_page(&events))
}

/// Event IDs and the token for the next page.
type EventIdPage = (Vec<String>, Option<String>);

fn event_id_page(events: &dyn Output) -> EventIdPage {
    #[derive(Default)]
    struct Reader(EventIdPage);

    impl Writer for Reader {
        fn is_aws(&self) -> bool {
            true
        }

        fn member(&mut self, name: &'static str, value: OutputValue<'_>) {
            match (name, value) {
                ("EventId", OutputValue::Text(id)) => self.0.0.push(id.to_owned()),
                ("NextToken", OutputValue::Text(token)) => self.0.1 = Some(token.to_owned()),
                ("Events", OutputValue::List(events)) => events.each(&mut |event| match event {
                    OutputValue::Object(event) => event.members(self),
                    _ => panic!("an event is a structure"),
                }),
                _ => {}
            }
        }
    }

    let mut reader = Reader::default();
    events.members(&mut reader);
    reader.0
}

fn by(key: &str, value: &str) -> Option<Vec<LookupAttributeInput>> {
    Some(vec![LookupAttributeInput { attribute_key: text(key), attribute_value: text(value) }])
}

#[tokio::test]
async fn event_pages_are_stable_under_writes() {
    let people = People::new();
    people.allow_all(r#"{"Effect":"Allow","Action":"*","Resource":"*"}"#);
    for _ in 0..120 {
        people.get("missing").await.unwrap_err();
    }
    let reads = || by("EventName", "GetSecretValue");
    let mut found = Vec::new();
    let mut pages = Vec::new();
    let mut next = None;
    loop {
        let (ids, token) = look_up(&people, |input| {
            input.lookup_attributes = reads();
            input.next_token = next;
        })
        .await
        .unwrap();
        pages.push(ids.len());
        found.extend(ids);
        people.get("missing").await.unwrap_err();
        next = token;
        if next.is_none() {
            break;
        }
    }
    assert_eq!(pages, [50, 50, 20]);
    assert!(found.is_sorted_by(|newer, older| newer > older), "{found:?}");
}

#[tokio::test]
async fn invalid_lookup_returns_cloudtrail_errors() {
    let people = People::new();
    people.allow_all(r#"{"Effect":"Allow","Action":"*","Resource":"*"}"#);
    for _ in 0..2 {
        people.get("missing").await.unwrap_err();
    }
    let refusal = async |change: fn(&mut LookupEventsInput)| look_up(&people, change).await.unwrap_err().code;
    let two = |input: &mut LookupEventsInput| {
        input.lookup_attributes =
            by("EventName", "a").into_iter().chain(by("Username", "b")).flatten().collect::<Vec<_>>().into();
    };
    assert_eq!(refusal(two).await, ErrorCode::InvalidLookupAttributes);
    assert_eq!(refusal(|input| input.lookup_attributes = by("Color", "red")).await, ErrorCode::InvalidLookupAttributes);
    assert_eq!(refusal(|input| input.max_results = Some(51)).await, ErrorCode::InvalidMaxResults);
    assert_eq!(refusal(|input| input.max_results = Some(0)).await, ErrorCode::InvalidMaxResults);
    assert_eq!(refusal(|input| input.event_category = text("data")).await, ErrorCode::InvalidEventCategory);
    let backwards = |input: &mut LookupEventsInput| {
        input.start_time = Some(Timestamp::from_millis(2_000));
        input.end_time = Some(Timestamp::from_millis(1_000));
    };
    assert_eq!(refusal(backwards).await, ErrorCode::InvalidTimeRange);

    let (_, token) = look_up(&people, |input| input.max_results = Some(1)).await.unwrap();
    let other = look_up(&people, |input| {
        input.next_token = token;
        input.lookup_attributes = by("Username", "ann");
    });
    assert_eq!(other.await.unwrap_err().code, ErrorCode::InvalidNextToken);
    let insights = look_up(&people, |input| input.event_category = text("insight")).await.unwrap();
    assert_eq!(insights, (Vec::new(), None));

    people.allow_all(r#"{"Effect":"Allow","Action":"secretsmanager:*","Resource":"*"}"#);
    assert_eq!(look_up(&people, |_| ()).await.unwrap_err().code, ErrorCode::AccessDenied);
}

#[tokio::test]
async fn only_operators_search_all_accounts() {
    let people = People::new();
    people.allow("cloudtrail:*", "*");
    let search = |all_accounts| SearchEventsInput { all_accounts: Some(all_accounts), ..Default::default() };
    assert!(people.read::<SearchEvents>(search(false)).await.is_ok());
    assert_eq!(people.read::<SearchEvents>(search(true)).await.err().unwrap().code, ErrorCode::AccessDenied);
    people.allow_all(r#"{"Effect":"Allow","Action":["cloudtrail:*","conclave:DescribeEvents"],"Resource":"*"}"#);
    assert!(people.read::<SearchEvents>(search(true)).await.is_ok());
    let errors = SearchEventsInput { error_code: text("AccessDenied"), ..Default::default() };
    assert_eq!(event_id_page(&people.read::<SearchEvents>(errors).await.ok().unwrap().page).0.len(), 1);
}

#[tokio::test]
async fn only_search_events_goes_beyond_aws() {
    let world = World::new();
    world.create("db", Some("v")).await.unwrap();
    world.pass_days(91);
    let by = |key: &str, value: &str| {
        Some(vec![LookupAttributeInput { attribute_key: text(key), attribute_value: text(value) }])
    };
    let root = format!("{}:root", crate::tests::support::world::account());
    let search = SearchEventsInput { lookup_attributes: by("Caller", &root), ..Default::default() };
    assert!(!event_id_page(&world.read::<SearchEvents>(search).await.ok().unwrap().page).0.is_empty());
    let lookup =
        |lookup_attributes| world.read::<LookupEvents>(LookupEventsInput { lookup_attributes, ..Default::default() });
    assert!(event_id_page(&lookup(by("EventName", "CreateSecret")).await.ok().unwrap()).0.is_empty());
    assert_eq!(lookup(by("Caller", &root)).await.err().unwrap().code, ErrorCode::InvalidLookupAttributes);
}
