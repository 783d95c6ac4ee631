//! Conditional policy writes never overwrite a change, even one that commits after the condition was checked.

use api::identity::{CreatePolicyInput, CreatePolicyVersionInput, PutUserPolicyInput, UpdateAssumeRolePolicyInput};
use api::keys::PutKeyPolicyInput;
use api::secrets::{DeleteResourcePolicyInput, PutResourcePolicyInput};
use state::{Command, IdentityChange, KeyChange};
use types::{ApiError, ErrorCode, PolicyName};

use crate::PolicyDigest;
use crate::iam::{CreatePolicy, CreatePolicyVersion, PutUserPolicy, UpdateAssumeRolePolicy};
use crate::kms::PutKeyPolicy;
use crate::pipeline::precondition::Precondition;
use crate::pipeline::{Call, Write};
use crate::secrets::{DeleteResourcePolicy, PutResourcePolicy};
use crate::tests::support::principals::{People, command};
use crate::tests::support::world::{account, text};

const IDENTITY: &str = r#""Action":"kms:ListKeys","Resource":"*""#;
const TRUST: &str = r#""Principal":{"AWS":"123456789012"},"Action":"sts:AssumeRole""#;
const RESOURCE: &str = r#""Principal":{"AWS":"123456789012"},"Action":"*","Resource":"*""#;

fn statement(sid: &str, fields: &str) -> String {
    format!(r#"{{"Sid":"{sid}","Effect":"Allow",{fields}}}"#)
}

fn document(sid: &str, fields: &str) -> String {
    format!(r#"{{"Version":"2012-10-17","Statement":[{}]}}"#, statement(sid, fields))
}

async fn replace<U: Write>(people: &People, base: &str, input: U::Input) -> Result<(), ApiError> {
    let mut call = Call::<U>::new(input);
    call.precondition = Some(Precondition::Policy(PolicyDigest::of(base)));
    people.world.pipeline.run_write(&people.world.caller, &mut call).await.map(drop)
}

/// Commits `rival`, which stores `theirs`, between the planning and the application of a write that is based on `base`.
async fn assert_atomic<U: Write>(
    people: &People,
    base: &str,
    rival: Command,
    theirs: &str,
    input: impl Fn() -> U::Input,
) {
    people.world.before_next_proposal(move |cluster| drop(cluster.commit(rival).unwrap()));
    assert_eq!(replace::<U>(people, base, input()).await.unwrap_err().code, ErrorCode::PreconditionNotMet);
    replace::<U>(people, theirs, input()).await.unwrap();
    assert_eq!(replace::<U>(people, theirs, input()).await.unwrap_err().code, ErrorCode::PreconditionNotMet);
}

#[tokio::test]
async fn inline_policy_write_is_atomic() {
    let people = People::new();
    let theirs = document("theirs", IDENTITY);
    let name = PolicyName::parse("new").unwrap();
    let rival = command(IdentityChange::PutInlinePolicy { of: people.user, name, document: theirs.as_str().into() });
    let input = || PutUserPolicyInput {
        user_name: text("ann"),
        policy_name: text("new"),
        policy_document: Some(document("mine", IDENTITY)),
    };
    assert_atomic::<PutUserPolicy>(&people, "", rival, &theirs, input).await;
}

#[tokio::test]
async fn trust_policy_write_is_atomic() {
    let people = People::new();
    let base = document("base", TRUST);
    let theirs = document("theirs", TRUST);
    let update = |document: &str| IdentityChange::UpdateTrustPolicy { role: people.role, document: document.into() };
    people.change(update(&base)).unwrap();
    let input =
        || UpdateAssumeRolePolicyInput { role_name: text("app"), policy_document: Some(document("mine", TRUST)) };
    assert_atomic::<UpdateAssumeRolePolicy>(&people, &base, command(update(&theirs)), &theirs, input).await;
}

#[tokio::test]
async fn managed_policy_write_is_atomic() {
    let people = People::new();
    let base = document("base", IDENTITY);
    let theirs = document("theirs", IDENTITY);
    let create = CreatePolicyInput { policy_name: text("p"), policy_document: text(&base), ..Default::default() };
    let arn = people.world.write::<CreatePolicy>(create).await.unwrap().policy.arn;
    let policy = people.world.state().managed_policies(account(), None).next().unwrap().id;
    let rival = IdentityChange::CreatePolicyVersion { policy, document: theirs.as_str().into(), set_default: true };
    let input = || CreatePolicyVersionInput {
        policy_arn: text(&arn),
        policy_document: Some(document("mine", IDENTITY)),
        set_as_default: Some(true),
    };
    assert_atomic::<CreatePolicyVersion>(&people, &base, command(rival), &theirs, input).await;
}

#[tokio::test]
async fn key_policy_write_is_atomic() {
    let people = People::new();
    let theirs = document("theirs", RESOURCE);
    let (key, _) = people.key(Some(&statement("base", RESOURCE))).await;
    let change = KeyChange::Policy(theirs.as_str().into());
    let rival = Command::ChangeKey(state::ChangeKey { key: key.parse().unwrap(), change });
    let input =
        || PutKeyPolicyInput { key_id: text(&key), policy: Some(document("mine", RESOURCE)), ..Default::default() };
    assert_atomic::<PutKeyPolicy>(&people, &document("base", RESOURCE), rival, &theirs, input).await;
}

#[tokio::test]
async fn resource_policy_write_and_deletion_are_atomic() {
    let people = People::new();
    let mine = document("mine", RESOURCE);
    let theirs = document("theirs", RESOURCE);
    let target = people.world.create("db", Some("v")).await.unwrap().arn;
    let rival = || {
        Command::PutResourcePolicy(state::PutResourcePolicy { target: target.clone(), policy: theirs.as_str().into() })
    };
    let put = || PutResourcePolicyInput { secret_id: text("db"), resource_policy: text(&mine), ..Default::default() };
    assert_atomic::<PutResourcePolicy>(&people, "", rival(), &theirs, put).await;
    let delete = || DeleteResourcePolicyInput { secret_id: text("db"), ..Default::default() };
    assert_atomic::<DeleteResourcePolicy>(&people, &mine, rival(), &theirs, delete).await;
}
