//! Tests that the monitoring filters of the CIS AWS Foundations Benchmark match the records of real requests.
//!
//! The filters for S3, AWS Config, Organizations and networks are left out, since a cluster has none of those.

use ::cloudwatch::{Pattern, Text};
use api::Operation;
use audit::{LocatedRecord, cloudtrail};
use serde_json::{Value, json};
use types::{ErrorCode, Plaintext, Steps};

use crate::SignIn;
use crate::iam::AttachUserPolicy;
use crate::iam::messages::AttachUserPolicyInput;
use crate::kms::messages::{DisableKeyInput, ScheduleKeyDeletionInput};
use crate::kms::{DisableKey, ScheduleKeyDeletion};
use crate::sts::messages::AssumeRoleInput;
use crate::sts::operations::AssumeRole;
use crate::tests::sign_in::session::{PASSWORD, TIMES, access_key, password, people, set_password, sign_in};
use crate::tests::sign_in::step_up::enable_mfa;
use crate::tests::support::principals::{People, USER_SECRET};
use crate::tests::support::world::text;

const UNAUTHORIZED: &str = r#"{ ($.errorCode = "*UnauthorizedOperation") || ($.errorCode = "AccessDenied*")
    && ($.sourceIPAddress != "delivery.logs.amazonaws.com") && ($.eventName != "HeadBucket") }"#;
const WITHOUT_MFA: &str = r#"{ ($.eventName = "ConsoleLogin") && ($.additionalEventData.MFAUsed != "Yes")
    && ($.userIdentity.type = "IAMUser") && ($.responseElements.ConsoleLogin = "Success") }"#;
const ROOT: &str =
    r#"{ $.userIdentity.type = "Root" && $.userIdentity.invokedBy NOT EXISTS && $.eventType != "AwsServiceEvent" }"#;
const FAILED_SIGN_IN: &str = r#"{ ($.eventName = ConsoleLogin) && ($.errorMessage = "Failed authentication") }"#;
const KEY_DISABLED: &str =
    "{ ($.eventSource = kms.amazonaws.com) && (($.eventName = DisableKey) || ($.eventName = ScheduleKeyDeletion)) }";
const POLICY_CHANGES: &str = "DeleteGroupPolicy DeleteRolePolicy DeleteUserPolicy PutGroupPolicy PutRolePolicy \
    PutUserPolicy CreatePolicy DeletePolicy CreatePolicyVersion DeletePolicyVersion AttachRolePolicy DetachRolePolicy \
    AttachUserPolicy DetachUserPolicy AttachGroupPolicy DetachGroupPolicy";
const TRAIL_CHANGES: &str = "CreateTrail UpdateTrail DeleteTrail StartLogging StopLogging";

fn any_event(names: &str) -> String {
    let conditions: Vec<_> = names.split(' ').map(|name| format!("($.eventName={name})")).collect();
    format!("{{{}}}", conditions.join("||"))
}

/// Returns the events that a filter matches, and checks that the filter would be accepted.
fn found(people: &People, filter: &str) -> Vec<Value> {
    let pattern = Pattern::parse(filter).unwrap();
    pattern.check_against_records().unwrap();
    let is_match = |record: &LocatedRecord| pattern.matches(&Text::from_record(record), &Steps::default()).unwrap();
    let records = people.world.trail.records().into_iter().filter(is_match);
    records.map(|record| serde_json::from_str(&cloudtrail(&record)).unwrap()).collect()
}

fn found_names(people: &People, filter: &str) -> String {
    let events = found(people, filter);
    events.iter().map(|event| event["eventName"].as_str().unwrap()).collect::<Vec<_>>().join(" ")
}

fn with_code(code: &str) -> SignIn {
    let [password, code, new_password] = [PASSWORD, code, ""].map(|typed| Plaintext::copy_from(typed.as_bytes()));
    SignIn::Password { account: String::new(), user: "ann".to_owned(), password, code, new_password }
}

#[tokio::test]
async fn sign_in_filters_find_failures_and_missing_mfa() {
    let people = people();
    set_password(&people, "ann", PASSWORD).await.unwrap();
    let counts = || [FAILED_SIGN_IN, WITHOUT_MFA].map(|filter| found(&people, filter).len());
    for (method, expected) in [
        (password("ann", "a guess"), [1, 0]),
        (password("nobody", "a guess"), [2, 0]),
        (access_key(b"a guess"), [3, 0]),
        (password("ann", PASSWORD), [3, 1]),
        (access_key(USER_SECRET), [3, 2]),
    ] {
        let _either = sign_in(&people, method, TIMES).await;
        assert_eq!(counts(), expected);
    }
    let code = enable_mfa(&people).await;
    for (typed, succeeds, expected) in [("", false, [3, 2]), (&*code, true, [3, 2]), (&*code, false, [4, 2])] {
        assert_eq!(sign_in(&people, with_code(typed), TIMES).await.is_ok(), succeeds);
        assert_eq!(counts(), expected);
    }
    assert_eq!(found(&people, "{ $.errorCode = InvalidAuthenticationCode }").len(), 1);
    assert_eq!(found(&people, "{ $.eventName = CheckMfa }").len(), 1);
    assert_eq!(found(&people, "{ $.additionalEventData.MFAUsed = Yes }").len(), 2);
    for event in found(&people, FAILED_SIGN_IN) {
        assert_eq!(event["responseElements"], json!({ "ConsoleLogin": "Failure" }));
        assert!(event["eventType"] == "AwsConsoleSignIn" && event["additionalEventData"]["failureReason"].is_string());
    }
}

#[tokio::test]
async fn role_switch_and_sign_out_are_console_events() {
    let people = people();
    let pipeline = &people.world.pipeline;
    let user = sign_in(&people, access_key(USER_SECRET), TIMES).await.unwrap();
    pipeline.sign_out(&user).await.unwrap();
    let user = sign_in(&people, access_key(USER_SECRET), TIMES).await.unwrap();
    let role_arn = text("arn:aws:iam::123456789012:role/app");
    let role_session_name = text("ann");
    let input = AssumeRoleInput { role_arn, role_session_name, ..Default::default() };
    let role = pipeline.write::<AssumeRole>(&user, input).await.unwrap().output.credentials;
    let id = role.access_key_id.as_str().to_owned();
    let method = SignIn::Role { id, secret: role.secret_access_key, token: role.session_token };
    Box::pin(pipeline.sign_in(user, method, TIMES)).await.unwrap();

    let names = found_names(&people, "{ $.eventType = AwsConsoleSignIn && $.responseElements.* = Success }");
    assert_eq!(names, "ConsoleLogin ConsoleLogout ConsoleLogin SwitchRole");
    let switch = found(&people, "{ $.responseElements.SwitchRole = Success }").remove(0);
    assert_eq!(switch["additionalEventData"]["SwitchFrom"], "arn:aws:iam::123456789012:user/ann");
}

#[tokio::test]
async fn api_filters_find_their_requests() {
    let people = People::new();
    let world = &people.world;
    people.get("db").await.unwrap_err();
    let (key, _) = people.key(None).await;
    world.write::<DisableKey>(DisableKeyInput { key_id: text(&key) }).await.unwrap();
    let input = ScheduleKeyDeletionInput { key_id: text(&key), ..Default::default() };
    world.write::<ScheduleKeyDeletion>(input).await.unwrap();
    let input =
        AttachUserPolicyInput { user_name: text("ann"), policy_arn: text("arn:aws:iam::aws:policy/ReadOnlyAccess") };
    world.write::<AttachUserPolicy>(input).await.unwrap();

    assert_eq!(found_names(&people, UNAUTHORIZED), "GetSecretValue");
    assert_eq!(found_names(&people, KEY_DISABLED), "DisableKey ScheduleKeyDeletion");
    assert_eq!(found_names(&people, &any_event(POLICY_CHANGES)), "AttachUserPolicy");
    assert_eq!(found_names(&people, ROOT), "CreateKey DisableKey ScheduleKeyDeletion AttachUserPolicy");
}

#[tokio::test]
async fn every_operation_in_a_filter_is_recorded_under_its_name() {
    for (service, names) in [("iam", POLICY_CHANGES), ("cloudtrail", TRAIL_CHANGES)] {
        let people = People::new();
        for name in names.split(' ') {
            let operation = Operation::of_aws(service, name).unwrap();
            people
                .world
                .pipeline
                .refuse::<()>(
                    operation,
                    crate::operations::action_of(operation),
                    &people.ann,
                    ErrorCode::Validation.into(),
                )
                .await
                .unwrap_err();
        }
        assert_eq!(found_names(&people, &any_event(names)), names);
    }
}
