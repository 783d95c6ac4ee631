//! `ReadOnlyAccess` hides secret values, except where an upgrade has kept its first version.

use api::accounts::CreateAccountInput;
use api::settings::{SettingValueInput, UpdateSettingsInput};
use state::{
    BuiltInPolicy, ChangeIdentity, Command, IdentityChange, LegacyReadOnly, Level, Lineage, NewGroup, PolicyRef,
    RestoreParams, SettingKey,
};
use types::{ApiError, GroupName, IamPath, IdentityKind};

use crate::admin::accounts::CreateAccount;
use crate::admin::settings::UpdateSettings;
use crate::iam::GetPolicyVersion;
use crate::iam::messages::GetPolicyVersionInput;
use crate::pipeline::caller::Caller;
use crate::pipeline::replicated::Replicated;
use crate::secrets::GetSecretValue;
use crate::secrets::messages::GetSecretValueInput;
use crate::sts::messages::AssumeRoleInput;
use crate::sts::operations::AssumeRole;
use crate::tests::sts::sessions::in_session;
use crate::tests::support::principals::{People, denied, id, put};
use crate::tests::support::world::text;

const READ_ONLY: BuiltInPolicy = BuiltInPolicy::ReadOnlyAccess;
const CLIENT: BuiltInPolicy = BuiltInPolicy::AWSSecretsManagerClientReadOnlyAccess;
const KEY: &str = SettingKey::LEGACY_READ_ONLY.name;

async fn at_level(level: u32) -> People {
    let people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    people.world.set_level(Level(level)).unwrap();
    people
}

fn attach(people: &People, policy: BuiltInPolicy) -> state::Outcome {
    people.change(IdentityChange::AttachPolicy { to: people.user, policy: PolicyRef::BuiltIn(policy) })
}

/// Returns the changes that create a group with `ReadOnlyAccess`.
fn viewers() -> [IdentityChange; 2] {
    let id = id(IdentityKind::Group, b'G');
    let group = NewGroup { id, name: GroupName::parse("viewers").unwrap(), path: IamPath::root() };
    [IdentityChange::CreateGroup(group), IdentityChange::AttachPolicy { to: id, policy: PolicyRef::BuiltIn(READ_ONLY) }]
}

async fn switch(people: &People) -> Result<(), ApiError> {
    let input = UpdateSettingsInput { unset: Some(vec![KEY.to_owned()]), ..Default::default() };
    people.world.write::<UpdateSettings>(input).await.map(drop)
}

async fn set(people: &People, key: &str, value: &str) -> Result<(), ApiError> {
    let values = Some(vec![SettingValueInput { key: text(key), value: text(value) }]);
    people.world.write::<UpdateSettings>(UpdateSettingsInput { values, ..Default::default() }).await.map(drop)
}

async fn session_limited_to(people: &People, policy: BuiltInPolicy) -> Result<Caller, ApiError> {
    people.allow("sts:AssumeRole", "*");
    people.change(put(people.role, r#"{"Effect":"Allow","Action":"*","Resource":"*"}"#)).unwrap();
    let input = AssumeRoleInput {
        role_arn: text("arn:aws:iam::123456789012:role/app"),
        role_session_name: text("plan"),
        policy_arns: Some(vec![policy.arn().to_owned()]),
        ..Default::default()
    };
    Ok(in_session(&people.write::<AssumeRole>(input).await?.credentials))
}

#[tokio::test]
async fn only_the_client_policy_reads_values() {
    let people = at_level(Level::FLOOR.0).await;
    people.secret_under("keyed", &people.key(None).await.0).await;
    attach(&people, READ_ONLY).unwrap();
    assert!(denied(people.get("db").await).is_some());
    attach(&people, CLIENT).unwrap();
    people.get("db").await.unwrap();
    people.get("keyed").await.unwrap();
    assert!(denied(people.put_value("db", "second").await).is_some());
}

#[tokio::test]
async fn upgrade_keeps_values_readable_until_the_switch() {
    let uses: [fn(&People); 3] = [
        |people| {
            attach(people, READ_ONLY).unwrap();
        },
        |people| {
            for change in viewers() {
                people.change(change).unwrap();
            }
            people
                .change(IdentityChange::AddUserToGroup { user: people.user, group: id(IdentityKind::Group, b'G') })
                .unwrap();
        },
        |people| {
            people.allow("*", "*");
            people
                .change(IdentityChange::SetBoundary { of: people.user, policy: PolicyRef::BuiltIn(READ_ONLY) })
                .unwrap();
        },
    ];
    for use_policy in uses {
        let people = at_level(5).await;
        use_policy(&people);
        people.world.set_level(Level::FLOOR).unwrap();
        set(&people, "usage.currency", "EUR").await.unwrap();
        people.get("db").await.unwrap();

        let before = people.world.cluster.local_state();
        switch(&people).await.unwrap();
        assert!(denied(people.get("db").await).is_some());
        let after = people.world.state();
        assert!(!after.is_authorization_unchanged(&before.state), "stale reads must wait");
        let ann = after.user(&people.user).unwrap().principal();
        assert!(!after.principal_unchanged_since(&ann, before.applied_index), "watches and writes must notice");
    }
}

#[tokio::test]
async fn upgrade_without_attachments_keeps_only_session_policies() {
    let people = at_level(5).await;
    let session = session_limited_to(&people, READ_ONLY).await.unwrap();
    let read = async || {
        let input = GetSecretValueInput { secret_id: text("db"), ..Default::default() };
        people.world.pipeline.read::<GetSecretValue>(&session, input).await.map(drop)
    };
    people.world.set_level(Level::FLOOR).unwrap();
    read().await.unwrap();
    attach(&people, READ_ONLY).unwrap();
    assert!(denied(people.get("db").await).is_some());
    switch(&people).await.unwrap();
    assert!(denied(read().await).is_some());
}

#[tokio::test]
async fn upgrade_and_restore_look_at_every_account() {
    const TENANT: &str = "210987654321";
    let people = at_level(5).await;
    people.change(IdentityChange::DeleteRole(people.role)).unwrap();
    people.world.set_level(Level(6)).unwrap();
    assert_eq!(people.world.state().legacy_read_only(), None);

    people.world.set_level(Level(5)).unwrap();
    people
        .world
        .write::<CreateAccount>(CreateAccountInput { name: text("payments"), account_id: text(TENANT) })
        .await
        .unwrap();
    let account = TENANT.parse().unwrap();
    for change in viewers() {
        people.world.cluster.lock().commit(Command::ChangeIdentity(ChangeIdentity { account, change })).unwrap();
    }
    let backup = people.world.state();
    let params = RestoreParams {
        lineage: Lineage([1; 16]),
        at: backup.time(),
        from_index: 0,
        last_epoch: 0,
        last_index: 0,
        level: Level(5),
        former: Vec::new(),
        keyring: None,
    };
    assert_eq!(backup.clone().start_epoch(params).unwrap().legacy_read_only(), Some(LegacyReadOnly::Everywhere));
    people.world.set_level(Level(6)).unwrap();
    assert_eq!(people.world.state().legacy_read_only(), Some(LegacyReadOnly::Everywhere));

    // A point-in-time restore keeps the switch, like any other revocation.
    switch(&people).await.unwrap();
    assert_eq!(people.world.state().with_secrets_of(&backup).unwrap().legacy_read_only(), None);
}

#[tokio::test]
async fn old_revert_exposed_values_only_with_consent() {
    let people = at_level(6).await;
    attach(&people, READ_ONLY).unwrap();
    people.world.set_level(Level(5)).unwrap_err();
    set(&people, KEY, "true").await.unwrap_err();
    set(&people, KEY, "everywhere").await.unwrap();
    people.world.set_level(Level(5)).unwrap();
    assert_eq!(people.world.state().settings().unwrap().values, []);
}

#[tokio::test]
async fn client_policy_needs_level_6() {
    let people = at_level(5).await;
    attach(&people, CLIENT).unwrap_err();
    people.change(IdentityChange::SetBoundary { of: people.role, policy: PolicyRef::BuiltIn(CLIENT) }).unwrap_err();
    people.world.set_level(Level(6)).unwrap();
    attach(&people, CLIENT).unwrap();
    people.world.set_level(Level(5)).unwrap_err();
}

#[tokio::test]
async fn iam_shows_the_version_in_effect() {
    for (level, version, has_values) in [(5, "v1", true), (6, "v2", false)] {
        let input = GetPolicyVersionInput { policy_arn: text(READ_ONLY.arn()), version_id: text(version) };
        let shown = at_level(level).await.world.read::<GetPolicyVersion>(input).await.unwrap().policy_version;
        assert_eq!(shown.document.unwrap().contains("GetSecretValue"), has_values);
    }
}
