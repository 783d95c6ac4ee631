//! Access to a key is determined by its key policy, the caller's own policies and the key's grants.

use state::IdentityChange;
use types::{AccessKeyId, ErrorCode, IdentityKind, UserName};

use crate::kms::messages::{CreateGrantInput, EncryptInput};
use crate::kms::{CreateGrant, Encrypt};
use crate::secrets::messages::{ReplicaRegionInput, ReplicateSecretToRegionsInput, TagResourceInput};
use crate::secrets::{ReplicateSecretToRegions, TagResource};
use crate::tests::support::principals::{People, USER_KEY, denied, id};
use crate::tests::support::world::text;

#[tokio::test]
async fn secret_value_requires_key_access() {
    let people = People::new();
    let (_, key) = people.key(None).await;
    people.secret_under("db", &key).await;
    people.allow("secretsmanager:*", "*");
    assert_eq!(denied(people.get("db").await).unwrap(), "Access to KMS is not allowed");
    assert_eq!(denied(people.put_value("db", "second").await).unwrap(), "Access to KMS is not allowed");
    // Metadata needs no key access.
    people.write::<TagResource>(TagResourceInput { secret_id: text("db"), tags: Some(Vec::new()) }).await.unwrap();

    let with = |kms: &str, condition: &str| {
        format!(
            r#"{{"Effect":"Allow","Action":"secretsmanager:*","Resource":"*"}},
               {{"Effect":"Allow","Action":"{kms}","Resource":"{key}"{condition}}}"#
        )
    };
    people.allow_all(&with("kms:Decrypt", ""));
    people.get("db").await.unwrap();
    assert!(denied(people.put_value("db", "second").await).is_some());
    people.allow_all(&with("kms:GenerateDataKey", ""));
    people.put_value("db", "second").await.unwrap();
    assert!(denied(people.get("db").await).is_some());

    // Secrets Manager passes the caller and the secret to KMS as condition keys.
    let via = r#","Condition":{"StringEquals":{"kms:ViaService":"secretsmanager.us-east-1.amazonaws.com","kms:CallerAccount":"123456789012"},"StringLike":{"kms:EncryptionContext:SecretARN":"arn:aws:secretsmanager:us-east-1:123456789012:secret:db-*"},"Bool":{"aws:ViaAWSService":"true"}}"#;
    people.allow_all(&with("kms:*", via));
    people.get("db").await.unwrap();
    let encrypt = EncryptInput {
        key_id: Some(key.clone()),
        plaintext: crate::tests::support::world::bytes("x"),
        ..Default::default()
    };
    assert!(denied(people.read::<Encrypt>(encrypt).await).is_some(), "not through the service");
}

#[tokio::test]
async fn key_policy_overrides_identity_policies() {
    let people = People::new();
    let only_role = r#"{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::123456789012:role/app"},"Action":"kms:*","Resource":"*"}"#;
    let (id, _) = people.key(Some(only_role)).await;
    people.allow("*", "*");
    let encrypt = || EncryptInput {
        key_id: text(&id),
        plaintext: crate::tests::support::world::bytes("x"),
        ..Default::default()
    };
    let rejected = denied(people.read::<Encrypt>(encrypt()).await).unwrap();
    assert!(rejected.ends_with("because no resource-based policy allows the kms:Encrypt action"), "{rejected}");
    // The policy does not allow the account root either.
    assert!(denied(people.world.read::<Encrypt>(encrypt()).await).is_some());
}

#[tokio::test]
async fn grant_covers_only_its_grantee_and_operations() {
    let people = People::new();
    let (key, _) = people.key(None).await;
    let encrypt = || EncryptInput {
        key_id: text(&key),
        plaintext: crate::tests::support::world::bytes("x"),
        ..Default::default()
    };
    assert!(denied(people.read::<Encrypt>(encrypt()).await).is_some());
    let grant = |operation: &str, constraints| CreateGrantInput {
        key_id: text(&key),
        grantee_principal: text("arn:aws:iam::123456789012:user/ann"),
        operations: Some(vec![operation.to_owned()]),
        constraints,
        ..Default::default()
    };
    people.world.write::<CreateGrant>(grant("Decrypt", None)).await.unwrap();
    assert!(denied(people.read::<Encrypt>(encrypt()).await).is_some());
    let subset = crate::kms::messages::GrantConstraintsInput {
        encryption_context_subset: Some([("app".to_owned(), "a".to_owned())].into()),
        ..Default::default()
    };
    people.world.write::<CreateGrant>(grant("Encrypt", Some(subset))).await.unwrap();
    assert!(denied(people.read::<Encrypt>(encrypt()).await).is_some());
    let fitting = EncryptInput {
        encryption_context: Some([("app".to_owned(), "a".to_owned()), ("b".to_owned(), "c".to_owned())].into()),
        ..encrypt()
    };
    people.read::<Encrypt>(fitting).await.unwrap();
    people.world.write::<CreateGrant>(grant("Encrypt", None)).await.unwrap();
    people.read::<Encrypt>(encrypt()).await.unwrap();

    // A new user with the same name inherits no grants.
    people.change(IdentityChange::DeleteAccessKey(AccessKeyId::parse(USER_KEY).unwrap())).unwrap();
    people.change(IdentityChange::DeleteUser(people.user)).unwrap();
    people.create_user(id(IdentityKind::User, b'C'));
    assert!(denied(people.read::<Encrypt>(encrypt()).await).is_some());
}

#[tokio::test]
async fn reused_name_inherits_no_grants() {
    let people = People::new();
    let (key, _) = people.key(None).await;
    let grant = |user: &str| CreateGrantInput {
        key_id: text(&key),
        grantee_principal: Some(format!("arn:aws:iam::123456789012:user/{user}")),
        name: text("one"),
        operations: Some(vec!["Encrypt".to_owned()]),
        ..Default::default()
    };
    let encrypt = || EncryptInput {
        key_id: text(&key),
        plaintext: crate::tests::support::world::bytes("x"),
        ..Default::default()
    };
    // A grant needs an existing grantee.
    let early = people.world.write::<CreateGrant>(grant("bob")).await.unwrap_err();
    assert_eq!(early.code, ErrorCode::InvalidArn);
    let bob = id(IdentityKind::User, b'D');
    people.create_user_named(bob, "bob");
    people.world.write::<CreateGrant>(grant("bob")).await.unwrap();
    people.change(IdentityChange::DeleteUser(bob)).unwrap();
    let name = Some(UserName::parse("bob").unwrap());
    people.change(IdentityChange::UpdateUser { user: people.user, name, path: None }).unwrap();
    assert!(denied(people.read::<Encrypt>(encrypt()).await).is_some());
    // This also holds for a named grant whose terms match the previous user's grant.
    people.world.write::<CreateGrant>(grant("bob")).await.unwrap();
    people.read::<Encrypt>(encrypt()).await.unwrap();
}

#[tokio::test]
async fn grantee_cannot_delegate_more_than_granted() {
    let people = People::new();
    let (key, _) = people.key(None).await;
    let grant = |operations: &[&str]| CreateGrantInput {
        key_id: text(&key),
        grantee_principal: text("arn:aws:iam::123456789012:user/ann"),
        operations: Some(operations.iter().map(|&operation| operation.to_owned()).collect()),
        ..Default::default()
    };
    people.world.write::<CreateGrant>(grant(&["CreateGrant", "Encrypt"])).await.unwrap();
    assert!(denied(people.write::<CreateGrant>(grant(&["Decrypt"])).await).is_some());
    assert!(denied(people.write::<CreateGrant>(grant(&["Encrypt", "Decrypt"])).await).is_some());
    people.write::<CreateGrant>(grant(&["Encrypt"])).await.unwrap();
}

/// A replica's key is used through Secrets Manager in the replica's region.
#[tokio::test]
async fn replica_key_uses_regional_via_service() {
    let mut people = People::new();
    people.world.create("db", Some("v")).await.unwrap();
    people.allow("secretsmanager:*", "*");
    for (service, is_let_in) in [("us-east-1", false), ("eu-central-1", true)] {
        let here =
            std::mem::replace(&mut people.world.caller.region, crate::tests::support::world::region("eu-central-1"));
        let through = format!(
            r#"{{"Effect":"Allow","Principal":{{"AWS":"arn:aws:iam::123456789012:user/ann"}},"Action":"kms:*","Resource":"*",
            "Condition":{{"StringEquals":{{"kms:ViaService":"secretsmanager.{service}.amazonaws.com"}}}}}}"#
        );
        let (key, _) = people.key(Some(&through)).await;
        people.world.caller.region = here;
        let to = ReplicaRegionInput { region: text("eu-central-1"), kms_key_id: text(&key) };
        let input = ReplicateSecretToRegionsInput {
            secret_id: text("db"),
            add_replica_regions: Some(vec![to]),
            ..Default::default()
        };
        let replicated = people.write::<ReplicateSecretToRegions>(input).await;
        assert_eq!(replicated.is_ok(), is_let_in, "{replicated:?}");
    }
}
