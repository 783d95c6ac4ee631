//! Tests of who counts as an operator for the production checklist.

use state::{BuiltInPolicy, IdentityChange, NewGroup, PolicyRef};
use types::{AccessKeyId, GroupName, IamPath, IdentityKind, UniqueId};

use crate::admin::health::operators;
use crate::pipeline::replicated::Replicated;
use crate::tests::support::principals::{People, USER_KEY, id};
use crate::tests::support::world::home;

fn has_operator(people: &People) -> bool {
    let pipeline = &people.world.pipeline;
    let ctx = pipeline.system_view(&people.world.caller, pipeline.replicated.local_state(), home());
    operators::has_operator(&ctx).unwrap()
}

fn make_operator(people: &People, to: UniqueId) {
    let policy = PolicyRef::BuiltIn(BuiltInPolicy::ConclaveOperator);
    people.change(IdentityChange::AttachPolicy { to, policy }).unwrap();
}

fn deactivate_key(people: &People) {
    let id = AccessKeyId::parse(USER_KEY).unwrap();
    people.change(IdentityChange::UpdateAccessKey { id, active: false }).unwrap();
}

#[tokio::test]
async fn group_counts_only_with_a_member() {
    let people = People::new();
    let group = id(IdentityKind::Group, b'G');
    let name = GroupName::parse("admins").unwrap();
    people.change(IdentityChange::CreateGroup(NewGroup { id: group, name, path: IamPath::root() })).unwrap();
    make_operator(&people, group);
    assert!(!has_operator(&people));

    people.change(IdentityChange::AddUserToGroup { user: people.user, group }).unwrap();
    assert!(has_operator(&people));
}

#[tokio::test]
async fn user_counts_only_with_a_credential() {
    let people = People::new();
    make_operator(&people, people.user);
    assert!(has_operator(&people));

    deactivate_key(&people);
    assert!(!has_operator(&people));
}

#[tokio::test]
async fn denied_user_does_not_count_unless_mfa_lifts_the_denial() {
    let people = People::new();
    make_operator(&people, people.user);

    people.allow_all(r#"{"Effect":"Deny","Action":"*","Resource":"*"}"#);
    assert!(!has_operator(&people));

    people.allow_all(
        r#"{"Effect":"Deny","Action":"*","Resource":"*",
            "Condition":{"BoolIfExists":{"aws:MultiFactorAuthPresent":"false"}}}"#,
    );
    assert!(has_operator(&people));
}

#[tokio::test]
async fn boundary_can_take_the_permissions_away() {
    let people = People::new();
    make_operator(&people, people.user);

    let policy = PolicyRef::BuiltIn(BuiltInPolicy::SecretsManagerReadWrite);
    people.change(IdentityChange::SetBoundary { of: people.user, policy }).unwrap();
    assert!(!has_operator(&people));
}

#[tokio::test]
async fn role_counts_only_if_someone_can_assume_it() {
    let people = People::new();
    make_operator(&people, people.role);
    assert!(!has_operator(&people));

    people.allow("sts:AssumeRole", "*");
    assert!(has_operator(&people));

    deactivate_key(&people);
    assert!(!has_operator(&people));
}
