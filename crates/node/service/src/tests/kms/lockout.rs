//! Without the bypass flag, a key policy is accepted exactly if its caller can then replace it.

use std::cell::Cell;

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};
use types::{ApiError, ErrorCode};

use super::signing::create_input;
use crate::kms::messages::{CreateKeyInput, PutKeyPolicyInput};
use crate::kms::{CreateKey, PutKeyPolicy};
use crate::pipeline::caller::Caller;
use crate::secrets::messages::TagInput;
use crate::sts::messages::AssumeRoleInput;
use crate::sts::operations::AssumeRole;
use crate::tests::sts::sessions::in_session;
use crate::tests::support::principals::{People, put};
use crate::tests::support::world::{World, text};

/// Number of random cases, multiplied by `CONCLAVE_TEST_SCALE`.
const CASES: u32 = 400;

const ROOT: &str = "arn:aws:iam::123456789012:root";
const ANN: &str = "arn:aws:iam::123456789012:user/ann";
const APP: &str = "arn:aws:iam::123456789012:role/app";
const SESSION: &str = "arn:aws:sts::123456789012:assumed-role/app/night";
const OTHER_ACCOUNT: &str = "arn:aws:iam::210987654321:root";

#[derive(Clone, Debug)]
enum Who {
    Root,
    User,
    /// A role session, with the statements of its session policy if it has one.
    Session(Option<Vec<Value>>),
}

#[derive(Clone, Debug)]
struct Case {
    who: Who,
    identity_policy: Vec<Value>,
    key_policy: Vec<Value>,
    spec: &'static str,
    /// Whether the policy is passed to `CreateKey` rather than `PutKeyPolicy`.
    at_creation: bool,
}

impl Case {
    /// Returns whether the policy is accepted, after comparing that with a real attempt to replace it. Returns `None`
    /// if the caller may not set any policy.
    async fn run(&self) -> Option<bool> {
        let people = People::new();
        let world = &people.world;
        let caller = self.caller(&people).await;
        let policy = document(&self.key_policy);
        let open = document(&[allow(&json!([ROOT, ANN, SESSION]))]);

        let result = if self.at_creation {
            self.create(world, &caller, &policy, false).await
        } else {
            let key = self.create(world, &world.caller, &open, true).await.unwrap();
            replace(world, &caller, &key, &policy, false).await.map(|()| key)
        };
        let is_accepted = result.is_ok();
        let key = match result {
            Ok(key) => key,
            Err(error) if error.code == ErrorCode::AccessDenied => return None,
            Err(error) => {
                assert!(error.message.contains("will not allow you to update the key policy"), "{error}");
                self.create(world, &world.caller, &policy, true).await.unwrap()
            }
        };
        let mut is_replaced = false;
        for bypass in [false, true] {
            match replace(world, &caller, &key, &open, bypass).await {
                Ok(()) => is_replaced = true,
                // Only authorization may fail, so the oracle does not depend on the check that it tests.
                Err(error) => assert_eq!(error.code, ErrorCode::AccessDenied, "{error}"),
            }
        }
        assert_eq!(is_accepted, is_replaced, "{policy}");
        Some(is_accepted)
    }

    async fn caller(&self, people: &People) -> Caller {
        let creates = json!({ "Effect": "Allow", "Action": ["kms:CreateKey", "kms:TagResource"], "Resource": "*" });
        let identity: Vec<_> = self.identity_policy.iter().chain([&creates]).map(Value::to_string).collect();
        match &self.who {
            Who::Root => people.world.caller.with_fresh_deadline(),
            Who::User => {
                people.allow_all(&identity.join(","));
                people.ann.with_fresh_deadline()
            }
            Who::Session(statements) => {
                people.allow("sts:AssumeRole", "*");
                people.change(put(people.role, &identity.join(","))).unwrap();
                let policy = statements.clone().map(|statements| document(&[statements, vec![creates]].concat()));
                let input = AssumeRoleInput {
                    role_arn: text(APP),
                    role_session_name: text("night"),
                    policy,
                    ..Default::default()
                };
                in_session(&people.write::<AssumeRole>(input).await.unwrap().credentials)
            }
        }
    }

    async fn create(&self, world: &World, caller: &Caller, policy: &str, bypass: bool) -> Result<String, ApiError> {
        let input = CreateKeyInput {
            policy: text(policy),
            bypass_policy_lockout_safety_check: Some(bypass),
            tags: Some(vec![TagInput { key: text("team"), value: text("blue") }]),
            ..create_input(self.spec)
        };
        Ok(world.pipeline.write::<CreateKey>(caller, input).await?.output.key_metadata.key_id)
    }
}

async fn replace(world: &World, caller: &Caller, key: &str, policy: &str, bypass: bool) -> Result<(), ApiError> {
    let input = PutKeyPolicyInput {
        key_id: text(key),
        policy: text(policy),
        bypass_policy_lockout_safety_check: Some(bypass),
        ..Default::default()
    };
    world.pipeline.write::<PutKeyPolicy>(caller, input).await.map(drop)
}

fn document(statements: &[Value]) -> String {
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}

fn allow(principals: &Value) -> Value {
    json!({ "Effect": "Allow", "Principal": { "AWS": principals }, "Action": "kms:*", "Resource": "*" })
}

fn condition() -> impl Strategy<Value = Value> {
    let operators = vec!["StringEquals", "StringNotEquals", "StringEqualsIfExists", "ForAllValues:StringLike"];
    let tests = vec![
        ("aws:PrincipalOrgID", "o-example123"),
        ("aws:PrincipalArn", ROOT),
        ("aws:PrincipalArn", APP),
        ("aws:PrincipalType", "User"),
        ("aws:MultiFactorAuthPresent", "false"),
        ("aws:RequestTag/team", "blue"),
        ("aws:ResourceTag/team", "blue"),
        ("aws:ResourceTag/team", "${aws:PrincipalTag/team}"),
        ("kms:BypassPolicyLockoutSafetyCheck", "true"),
        ("kms:CallerAccount", "123456789012"),
        ("kms:KeySpec", "ECC_NIST_P256"),
        ("kms:KeyUsage", "ENCRYPT_DECRYPT"),
        ("kms:ViaService", "secretsmanager.us-east-1.amazonaws.com"),
    ];
    (select(operators), select(tests)).prop_map(|(operator, (key, value))| json!({ operator: { key: value } }))
}

/// Generates an element, which is sometimes negated.
fn element(name: &'static str, values: &[&'static str]) -> impl Strategy<Value = (String, &'static str)> + use<> {
    let name = prop::bool::weighted(0.1).prop_map(move |not| if not { format!("Not{name}") } else { name.to_owned() });
    (name, select(values.to_vec()))
}

fn identity_statement() -> impl Strategy<Value = Value> {
    let effect = select(vec!["Allow", "Allow", "Allow", "Deny"]);
    let action = element("Action", &["*", "kms:*", "kms:PutKeyPolicy", "kms:p?t*policy", "kms:Get*"]);
    let resource =
        element("Resource", &["*", "*", "*", "arn:aws:kms:us-east-1:123456789012:key/*", "arn:aws:kms:eu-*:*:key/*"]);
    (effect, action, resource, prop::option::of(condition())).prop_map(|(effect, action, resource, condition)| {
        let mut statement = json!({ "Effect": effect });
        for (name, value) in [action, resource] {
            statement[name] = json!(value);
        }
        if let Some(condition) = condition {
            statement["Condition"] = condition;
        }
        statement
    })
}

fn key_statement() -> impl Strategy<Value = Value> {
    let principal = element("Principal", &["*", "*", ROOT, "123456789012", ANN, APP, SESSION, OTHER_ACCOUNT]);
    (identity_statement(), principal).prop_map(|(mut statement, (name, principal))| {
        statement[name] = json!({ "AWS": principal });
        statement
    })
}

fn case() -> impl Strategy<Value = Case> {
    let identity = || prop::collection::vec(identity_statement(), 0..3);
    let who = prop_oneof![Just(Who::Root), Just(Who::User), prop::option::of(identity()).prop_map(Who::Session)];
    let spec = select(vec!["SYMMETRIC_DEFAULT", "HMAC_256", "ECC_NIST_P256"]);
    (who, identity(), prop::collection::vec(key_statement(), 1..6), spec, any::<bool>()).prop_map(
        |(who, identity_policy, key_policy, spec, at_creation)| Case {
            who,
            identity_policy,
            key_policy,
            spec,
            at_creation,
        },
    )
}

#[test]
fn policy_is_accepted_exactly_if_its_caller_can_replace_it() {
    let scale = std::env::var("CONCLAVE_TEST_SCALE").map_or(1, |scale| scale.parse::<u32>().expect("an integer scale"));
    let cases = CASES * scale;
    let accepted = Cell::new(0);
    let rejected = Cell::new(0);
    let mut runner =
        TestRunner::new(ProptestConfig { source_file: Some(file!()), ..ProptestConfig::with_cases(cases) });
    let result = runner.run(&case(), |case| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        if let Some(is_accepted) = runtime.block_on(case.run()) {
            let count = if is_accepted { &accepted } else { &rejected };
            count.set(count.get() + 1);
        }
        Ok(())
    });
    result.unwrap();
    assert!(accepted.get().min(rejected.get()) > cases / 8, "one outcome is too rare: {accepted:?}, {rejected:?}");
}

#[tokio::test]
async fn check_evaluates_conditions_and_identity_policies() {
    let account = allow(&json!(ROOT));
    let mut perimeter = allow(&json!("*"));
    perimeter["Effect"] = json!("Deny");
    perimeter["Condition"] = json!({ "StringNotEquals": { "aws:PrincipalOrgID": "o-example123" } });
    let mut own_account = account.clone();
    own_account["Condition"] = json!({ "StringEquals": { "kms:CallerAccount": "123456789012" } });
    for at_creation in [false, true] {
        for (who, key_policy, expected) in [
            (Who::Root, vec![account.clone(), perimeter.clone()], false),
            (Who::Root, vec![own_account.clone()], true),
            (Who::User, vec![account.clone()], false),
            (Who::User, vec![allow(&json!(ANN))], true),
            (Who::Session(None), vec![allow(&json!(APP))], true),
        ] {
            let case = Case { who, identity_policy: Vec::new(), key_policy, spec: "SYMMETRIC_DEFAULT", at_creation };
            assert_eq!(case.run().await, Some(expected), "{case:?}");
        }
    }
}
