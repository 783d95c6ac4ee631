//! Tests that every audit record identifies its resource and what was changed.

use std::time::SystemTime;

use api::audit::{LookupAttributeInput, SearchEventsInput};
use api::cluster::SetClientAuthorityInput;
use api::monitoring::DeleteAlarmsInput;
use api::topics::SubscribeInput;
use api::{ABSENT, Input, Message, OPERATIONS, Operation, Slot};
use audit::{Record, Value};
use net::pki::CertificateAuthority;
use types::{ErrorCode, Principal};

use crate::Request;
use crate::admin::certificates::SetClientAuthority;
use crate::cloudtrail::SearchEvents;
use crate::cloudwatch::DeleteAlarms;
use crate::iam::AttachUserPolicy;
use crate::iam::messages::AttachUserPolicyInput;
use crate::kms::messages::{EncryptInput, ReEncryptInput};
use crate::kms::{Encrypt, ReEncrypt};
use crate::operations::action_of;
use crate::pipeline::audit::{Subject, subject};
use crate::pipeline::authorize::{Decision, Effect};
use crate::secrets::messages::{
    BatchGetSecretValueInput, CreateSecretInput, GetSecretValueInput, PutResourcePolicyInput,
};
use crate::secrets::{BatchGetSecretValue, CreateSecret, GetSecretValue, PutResourcePolicy};
use crate::tests::support::principals::People;
use crate::tests::support::world::{World, account, bytes, text};

fn last(world: &World) -> Record {
    world.trail.records().pop().unwrap().record
}

fn names(record: &Record) -> Vec<&str> {
    record.resources.iter().filter_map(|resource| resource.name.as_deref()).collect()
}

/// Sets every string field of an input to `value`.
fn fill(message: &Message, input: &mut dyn Input, value: &str) {
    for (index, field) in message.fields.iter().enumerate() {
        match input.slot(index).unwrap() {
            Slot::Text(given) => *given = text(value),
            Slot::Texts(texts) => *texts = Some(vec![value.to_owned(); 3]),
            Slot::Integer(number) => *number = Some(7),
            Slot::One(structure) => fill(field.message.unwrap(), structure.fill(), value),
            Slot::Many(structures) => fill(field.message.unwrap(), structures.push(), value),
            mut other => other.fill(),
        }
    }
}

/// Returns the worst-case record: a denied request for which the authorizer reported no resource.
async fn denied_record(world: &World, operation: &'static Operation, value: &str) -> Record {
    let mut request = Request::new(operation);
    fill(operation.request, request.input(), value);
    let mut record = world.pipeline.open_record(action_of(operation), &world.caller);
    record.principal = Some(Principal::Root(account()));
    record.decision = Some(Decision::without_policy(Effect::Deny, policy::Layer::Identity));
    record.capture_request(operation, request.input());
    record.end::<()>(Err(ErrorCode::AccessDenied.into())).await.unwrap_err();
    last(world)
}

#[tokio::test]
async fn every_operation_names_or_waives_its_resource() {
    let world = World::new();
    let mut unnamed = Vec::new();
    for operation in OPERATIONS {
        let action = action_of(operation).name();
        for value in ["example".to_owned(), "界".repeat(15_000)] {
            let record = denied_record(&world, operation, &value).await;
            let is_named = record.resources.first().is_some_and(|resource| !resource.arn.is_empty());
            if subject(action) == Some(Subject::Nothing) {
                // A key has no name before it exists.
                assert!(
                    record.read_only || action == "kms:CreateKey",
                    "{action} changes something, so it has a resource"
                );
            } else if !is_named {
                unnamed.push(operation.path);
            }
        }
    }
    unnamed.dedup();
    assert!(
        unnamed.is_empty(),
        "declare the resource of these operations in pipeline/audit/resources.rs: {unnamed:#?}"
    );
}

#[tokio::test]
async fn naming_foreign_resource_skips_owner_trail() {
    let world = World::new();
    for operation in OPERATIONS.iter().chain(ABSENT) {
        let record = denied_record(&world, operation, "arn:aws:iam::210987654321:role/victim").await;
        let mut owners = record.resources.iter().filter_map(|resource| resource.account);
        assert!(owners.all(|owner| owner == account()), "{}", operation.name);
    }
}

#[tokio::test]
async fn padded_policy_is_recorded_with_its_statements() {
    let world = World::new();
    world.create("db", Some("one")).await.unwrap();
    let statement = r#"{"Effect":"Allow","Principal":{"AWS":"210987654321"},"Action":"*","Resource":"*"}"#;
    let padding = "界".repeat(7_000);
    let padded = statement.replacen(
        '{',
        &format!(r#"{{"Sid":"a","Condition":{{"StringNotEquals":{{"aws:userid":"{padding}"}}}},"#),
        1,
    );
    let policy = format!(r#"{{"Version":"2012-10-17","Id":"{padding}","Statement":[{statement},{padded}]}}"#);
    let input =
        PutResourcePolicyInput { secret_id: text("db"), resource_policy: Some(policy.clone()), ..Default::default() };
    world.write::<PutResourcePolicy>(input).await.unwrap();
    let record = last(&world);
    assert_eq!(names(&record), ["db"]);
    for expected in [
        ("secretId".to_owned(), Value::Text("db".to_owned())),
        ("resourcePolicy".to_owned(), Value::Text(policy.replace('界', "?"))),
        ("truncated".to_owned(), Value::Bool(true)),
    ] {
        assert!(record.parameters.contains(&expected), "{}", expected.0);
    }
}

#[tokio::test]
async fn client_ca_record_has_fingerprint_and_subject() {
    let people = People::new();
    let authority = CertificateAuthority::create("Intruder CA", SystemTime::now()).unwrap();
    let pem = authority.to_pem().0;
    let input = SetClientAuthorityInput { certificate: text(pem), trusted: Some(true) };
    people.write::<SetClientAuthority>(input).await.unwrap_err();
    let record = last(&people.world);
    let (fingerprint, _) = net::pki::fingerprints_and_subjects(pem).remove(0);
    assert_eq!(record.resources[0].arn, format!("arn:aws:conclave:::client-ca/{fingerprint}"));
    assert!(record.parameters.contains(&("trusted".to_owned(), Value::Bool(true))));
    assert!(format!("{:?}", record.parameters).contains("CN=Intruder CA"), "{record:?}");
}

#[tokio::test]
async fn subscription_record_has_host_but_no_token() {
    let world = World::new();
    let input = SubscribeInput {
        topic_arn: text("arn:aws:sns:us-east-1:123456789012:alerts"),
        protocol: text("https"),
        endpoint: text("https://hooks.example/canary?token=canary"),
        ..Default::default()
    };
    assert!(world.pipeline.subscribe(&world.caller, input).await.is_err());
    let record = last(&world);
    assert!(record.resources[0].arn.ends_with(":alerts"));
    assert!(record.parameters.contains(&("endpointHost".to_owned(), Value::Text("hooks.example".to_owned()))));
    assert!(!format!("{record:?}").contains("canary"));
}

#[tokio::test]
async fn multi_resource_record_names_each_once() {
    let people = People::new();
    let policy_arn = text("arn:aws:iam::aws:policy/AdministratorAccess");
    people.write::<AttachUserPolicy>(AttachUserPolicyInput { user_name: text("ann"), policy_arn }).await.unwrap_err();
    assert_eq!(names(&last(&people.world)), ["ann", "AdministratorAccess"]);
    let alarm_names = Some(vec!["one".to_owned(), "two".to_owned()]);
    people.write::<DeleteAlarms>(DeleteAlarmsInput { alarm_names }).await.unwrap_err();
    assert_eq!(names(&last(&people.world)), ["one", "two"]);
}

#[tokio::test]
async fn re_encrypt_record_names_both_keys() {
    let people = People::new();
    let (source, _) = people.key(None).await;
    let (destination, _) = people.key(None).await;
    let plain = EncryptInput { key_id: text(&source), plaintext: bytes("value"), ..Default::default() };
    let ciphertext_blob = Some(people.world.read::<Encrypt>(plain).await.unwrap().ciphertext_blob);
    let input = ReEncryptInput { ciphertext_blob, destination_key_id: text(&destination), ..Default::default() };
    let output = people.world.read::<ReEncrypt>(input).await.unwrap();
    let arns: Vec<String> = last(&people.world).resources.into_iter().map(|resource| resource.arn).collect();
    assert_eq!(arns, [output.key_id, output.source_key_id]);
}

/// The secret access key in AWS's documentation.
const CREDENTIAL: &str = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";

fn assert_concealed(world: &World, case: &str) {
    let records = format!("{:?}", world.trail.records());
    assert!(!records.contains("K7MDENG"), "{case}: {:?}", last(world));
}

#[tokio::test]
async fn credential_in_a_batch_is_not_recorded() {
    let people = People::new();
    people.allow("*", "*");
    let arn = format!("arn:aws:secretsmanager:us-east-1:123456789012:secret:{CREDENTIAL}");
    for name in [CREDENTIAL.to_owned(), CREDENTIAL.repeat(40), arn] {
        let input = BatchGetSecretValueInput { secret_id_list: Some(vec![name.clone()]), ..Default::default() };
        people.read::<BatchGetSecretValue>(input).await.unwrap();
        assert_concealed(&people.world, &name);
    }

    // A denial quotes the name, and its message is cut off.
    people.allow("secretsmanager:BatchGetSecretValue", "*");
    let input = BatchGetSecretValueInput { secret_id_list: Some(vec![CREDENTIAL.repeat(40)]), ..Default::default() };
    people.read::<BatchGetSecretValue>(input).await.unwrap();
    assert_concealed(&people.world, "denied");
}

#[tokio::test]
async fn credential_in_another_field_is_not_recorded() {
    let people = People::new();
    let world = &people.world;
    world.create("db", Some("one")).await.unwrap();

    let get = GetSecretValueInput { secret_id: text("db"), version_stage: text(CREDENTIAL), ..Default::default() };
    world.read::<GetSecretValue>(get).await.unwrap_err();
    assert_concealed(world, "version stage");

    people.write::<CreateSecret>(CreateSecretInput { name: text(CREDENTIAL), ..Default::default() }).await.unwrap_err();
    assert_concealed(world, "denied creation");

    let attribute = LookupAttributeInput { attribute_key: text("ResourceName"), attribute_value: text(CREDENTIAL) };
    let search = SearchEventsInput { lookup_attributes: Some(vec![attribute]), ..Default::default() };
    assert!(world.read::<SearchEvents>(search).await.is_ok());
    assert_concealed(world, "search term");
}
