//! Tests of recovering a secret's value from a backup.

use std::sync::Arc;

use state::{IdentityChange, Secret};
use storage::backup::{BackupReader, BackupWriter};
use storage::log::LogId;
use storage::{Head, scratch};
use types::{AccessKeyId, ApiError, ErrorCode, IdentityKind, NodeId, SecretName};

use crate::admin::backups::recover_secret::find;
use crate::admin::backups::recover_secret::plan::{RecoverRequest, plan};
use crate::pipeline::authorize::{Action, authorize};
use crate::pipeline::caller::Caller;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::resource_id::secret_target;
use crate::secrets::backup_targets::SavedSecret;
use crate::secrets::messages::{DeleteResourcePolicyInput, TagInput, TagResourceInput};
use crate::secrets::{DeleteResourcePolicy, TagResource, decrypt_backup_value};
use crate::tests::support::principals::{People, USER_KEY, denied, id};
use crate::tests::support::world::{START, World, home, text, token};

const ANN: &str = "arn:aws:iam::123456789012:user/ann";
const RECOVERS: &str = r#"{"Effect":"Allow","Action":["secretsmanager:*","conclave:ReadBackup"],"Resource":"*"}"#;

fn backup(world: &World) -> Vec<u8> {
    let last = LogId { term: 1, leader: NodeId(1), index: world.cluster.lock().next_index() };
    let head = Head { last, membership_log_id: None, membership: Vec::new() };
    let keyring = scratch::keyring(world.barrier.cluster());
    BackupWriter::begin(&world.barrier, keyring, head, &world.state(), None, START, None).unwrap().flatten().collect()
}

fn open(backup: &[u8]) -> BackupReader<&[u8]> {
    BackupReader::begin(backup).unwrap()
}

fn named(name: &str) -> impl Fn(&Secret) -> bool {
    move |secret| secret.name.as_str() == name
}

/// Recovers a secret as RecoverSecret does after reading the backup file. Returns whether a policy was restored.
async fn recover(
    world: &World,
    caller: &Caller,
    backup: &[u8],
    (name, new_name): (&str, Option<&str>),
) -> Result<bool, ApiError> {
    let waiting = Arc::new(());
    let seen = find(open(backup), &world.barrier, named(name), &Arc::downgrade(&waiting)).unwrap();
    let request = RecoverRequest {
        secret: secret_target(text(name), &home()).unwrap(),
        new_name: new_name.map(|name| SecretName::parse(name).unwrap()),
        token: token("recovered"),
        // Before any secret existed, so that the value comes from the backup.
        at: types::Timestamp::ZERO,
    };
    let mut record = world.pipeline.open_record(Action::ReadBackup, caller);
    let ctx = world.pipeline.context(caller, world.cluster.local_state(), &mut record).unwrap();
    let planned = plan(&request, Ok(("the backup".to_owned(), seen)), &ctx, &mut record.decision);
    let (recovery, _) = record.end(planned).await?;
    Ok(recovery.store(&world.pipeline, caller).await?.policy_restored)
}

async fn by_root(people: &People, backup: &[u8], new_name: Option<&str>) -> Result<bool, ApiError> {
    recover(&people.world, &people.world.caller, backup, ("db", new_name)).await
}

async fn by_ann(people: &People, backup: &[u8], new_name: Option<&str>) -> Result<bool, ApiError> {
    recover(&people.world, &people.ann, backup, ("db", new_name)).await
}

fn deny_ann(action: &str, resource: &str) -> String {
    format!(r#"{{"Effect":"Deny","Principal":{{"AWS":"{ANN}"}},"Action":"{action}","Resource":"{resource}"}}"#)
}

/// Creates a user who may recover anything and a secret `db`. Also returns the secret's ARN.
async fn people_with_secret() -> (People, String) {
    let people = People::new();
    people.allow_all(RECOVERS);
    let arn = people.world.create("db", Some("one")).await.unwrap().arn.to_string();
    (people, arn)
}

async fn backup_and_delete(people: &People) -> Vec<u8> {
    let backup = backup(&people.world);
    people.world.force_delete("db").await.unwrap();
    backup
}

async fn value(world: &World, name: &str) -> String {
    String::from_utf8(world.get(name).await.unwrap().value.plaintext().expose_secret().to_vec()).unwrap()
}

#[tokio::test]
async fn backup_holds_value_current_at_backup_time() {
    let world = World::new();
    for name in ["a", "db", "z"] {
        world.create(name, Some("one")).await.unwrap();
    }
    world.create("empty", None).await.unwrap();
    world.put("db", &token("second"), "two", &[]).await.unwrap();
    world.put("db", &token("pending"), "not yet", &["AWSPENDING"]).await.unwrap();
    let backup = backup(&world);
    world.put("db", &token("third"), "three", &[]).await.unwrap();
    world.force_delete("z").await.unwrap();

    for (name, expected) in [("db", "two"), ("a", "one"), ("z", "one")] {
        assert!(!recover(&world, &world.caller, &backup, (name, None)).await.unwrap());
        assert_eq!(value(&world, name).await, expected, "{name}");
    }
    for (name, code) in [("empty", ErrorCode::InvalidRequest), ("nothing", ErrorCode::ResourceNotFound)] {
        assert_eq!(recover(&world, &world.caller, &backup, (name, None)).await.unwrap_err().code, code);
    }
}

#[tokio::test]
async fn deleted_key_cannot_decrypt_backup() {
    let world = World::new();
    world.create("db", Some("one")).await.unwrap();
    let backup = backup(&world);
    let waiting = Arc::new(());
    let seen = find(open(&backup), &world.barrier, named("db"), &Arc::downgrade(&waiting)).unwrap();
    assert_eq!(seen.at, START);
    let other = World::without_bootstrap();
    let mut ctx = other.pipeline.system_view(&other.caller, other.cluster.local_state(), home());
    ctx.principal = types::Principal::Root(home().account);
    let saved = SavedSecret::new("db", seen.secret.unwrap(), None, seen.current).unwrap();
    let rejected = decrypt_backup_value(&authorize(&ctx, Action::GetSecretValue, &saved, &mut None).unwrap(), &ctx);
    assert_eq!(rejected.unwrap_err().code, ErrorCode::DecryptionFailure);

    let nobody = Arc::downgrade(&Arc::new(()));
    assert!(find(open(&backup), &world.barrier, named("db"), &nobody).unwrap().secret.is_none());
}

#[tokio::test]
async fn saved_policy_is_enforced_and_restored() {
    for names_its_arn in [false, true] {
        let (people, arn) = people_with_secret().await;
        people.secret_policy("db", &deny_ann("*", if names_its_arn { &arn } else { "*" })).await.unwrap();
        let backup = backup_and_delete(&people).await;
        for new_name in [None, Some("copy")] {
            assert!(denied(by_ann(&people, &backup, new_name).await).is_some());
            // A retry finds the secret that the first attempt has created.
            for _ in 0..2 {
                assert!(by_root(&people, &backup, new_name).await.unwrap());
            }
            let name = new_name.unwrap_or("db");
            assert_eq!(value(&people.world, name).await, "one");
            assert!(denied(people.get(name).await).is_some());
        }
    }
}

#[tokio::test]
async fn recreated_secret_does_not_bypass_tag_deny() {
    let (people, _) = people_with_secret().await;
    let tags = Some(vec![TagInput { key: text("class"), value: text("payroll") }]);
    people.world.write::<TagResource>(TagResourceInput { secret_id: text("db"), tags }).await.unwrap();
    let by_tag = r#""Condition":{"StringEquals":{"aws:ResourceTag/class":"payroll"}}"#;
    people.allow_all(&format!(r#"{RECOVERS},{{"Effect":"Deny","Action":"*","Resource":"*",{by_tag}}}"#));
    let backup = backup_and_delete(&people).await;
    people.world.create("db", Some("decoy")).await.unwrap();

    assert!(denied(by_ann(&people, &backup, None).await).is_some());
    assert!(by_root(&people, &backup, None).await.unwrap_err().message.contains("tags"));
    assert_eq!(value(&people.world, "db").await, "decoy");
}

#[tokio::test]
async fn recovery_never_overwrites_a_different_policy() {
    let (people, _) = people_with_secret().await;
    people.secret_policy("db", &deny_ann("*", "*")).await.unwrap();
    let backup = backup_and_delete(&people).await;
    people.world.create("db", None).await.unwrap();
    people.secret_policy("db", &deny_ann("secretsmanager:DeleteSecret", "*")).await.unwrap();
    assert!(by_root(&people, &backup, None).await.unwrap_err().message.contains("resource policy"));

    let input = DeleteResourcePolicyInput { secret_id: text("db"), ..Default::default() };
    people.world.write::<DeleteResourcePolicy>(input).await.unwrap();
    assert!(by_root(&people, &backup, None).await.unwrap());
    assert!(denied(people.get("db").await).is_some());
}

#[tokio::test]
async fn copy_of_a_live_secret_keeps_later_revocations() {
    let (people, _) = people_with_secret().await;
    let backup = backup(&people.world);
    people.secret_policy("db", &deny_ann("secretsmanager:GetSecretValue", "*")).await.unwrap();
    assert!(denied(by_ann(&people, &backup, Some("copy")).await).is_some());
    by_root(&people, &backup, Some("copy")).await.unwrap();
    assert!(denied(people.get("copy").await).is_some());
    // Putting the value back reveals nothing to a caller that cannot read it.
    by_ann(&people, &backup, None).await.unwrap();
}

#[tokio::test]
async fn recovery_needs_the_saved_key() {
    let people = People::new();
    people.allow_all(RECOVERS);
    people.secret_under("db", &people.key(None).await.0).await;
    let backup = backup_and_delete(&people).await;
    assert!(denied(by_ann(&people, &backup, Some("copy")).await).unwrap().contains("KMS"));
    people.world.create("db", None).await.unwrap();
    assert!(by_root(&people, &backup, None).await.unwrap_err().message.contains("KMS key"));
}

#[tokio::test]
async fn restored_policy_grants_nothing_to_a_new_user_of_the_same_name() {
    let people = People::new();
    people.world.create("db", Some("one")).await.unwrap();
    people.secret_policy("db", &deny_ann("*", "*").replace("Deny", "Allow")).await.unwrap();
    let backup = backup_and_delete(&people).await;
    people.change(IdentityChange::DeleteAccessKey(AccessKeyId::parse(USER_KEY).unwrap())).unwrap();
    people.change(IdentityChange::DeleteUser(people.user)).unwrap();
    people.create_user(id(IdentityKind::User, b'C'));
    assert!(by_root(&people, &backup, None).await.unwrap());
    assert!(denied(people.get("db").await).is_some());
}

#[tokio::test]
async fn caller_that_cannot_finish_creates_nothing() {
    let (people, _) = people_with_secret().await;
    people.secret_policy("db", &deny_ann("secretsmanager:PutSecretValue", "*")).await.unwrap();
    let backup = backup_and_delete(&people).await;
    assert!(denied(by_ann(&people, &backup, None).await).unwrap().contains("PutSecretValue"));
    assert_eq!(people.world.describe("db").await.unwrap_err().code, ErrorCode::ResourceNotFound);
}

#[tokio::test]
async fn concurrent_policy_removal_aborts_recovery() {
    let (people, _) = people_with_secret().await;
    people.secret_policy("db", &deny_ann("*", "*")).await.unwrap();
    let backup = backup_and_delete(&people).await;
    let target = people.world.create("db", None).await.unwrap().arn;
    people.secret_policy("db", &deny_ann("*", "*")).await.unwrap();
    people.world.before_next_proposal(move |cluster| {
        cluster.commit(state::Command::DeleteResourcePolicy(state::DeleteResourcePolicy { target })).unwrap();
    });
    assert_eq!(by_root(&people, &backup, None).await.unwrap_err().code, ErrorCode::InvalidRequest);
    assert!(people.world.get("db").await.is_err());
}

#[tokio::test]
async fn audit_record_names_the_saved_secret() {
    let (people, arn) = people_with_secret().await;
    let backup = backup_and_delete(&people).await;
    by_ann(&people, &backup, Some("copy")).await.unwrap();
    let records = people.world.trail.records();
    let read = records.iter().find(|kept| kept.record.action == Action::ReadBackup.name()).unwrap();
    let resource = &read.record.resources[0];
    assert_eq!((resource.arn.as_str(), resource.name.as_deref()), (arn.as_str(), Some("db")));
}
