//! Tests of secrets whose KMS keys change.

use super::*;

#[tokio::test]
async fn lagging_node_rejects_disabled_key() {
    let world = World::new();
    let key = new_key(&world).await.key_id;
    create_secret_with_key(&world, "s", &key).await.unwrap();
    let blob = encrypt(&world, &key, &[]).await.unwrap();
    // This read puts the key material in the node's cache.
    assert_eq!(value(&world, "s").await.unwrap(), "one");
    world.lag();
    world
        .cluster
        .lock()
        .commit(state::Command::ChangeKey(state::ChangeKey {
            key: key.parse().unwrap(),
            change: state::KeyChange::Disable,
        }))
        .unwrap();
    assert_eq!(code(decrypt(&world, None, &blob, &[]).await), Some(ErrorCode::Disabled));
    assert_eq!(code(value(&world, "s").await), Some(ErrorCode::DecryptionFailure));
    assert_eq!(code(world.put("s", &token("v2"), "two", &[]).await), Some(ErrorCode::EncryptionFailure));
}

#[tokio::test]
async fn secret_access_follows_key_state() {
    let world = World::new();
    let key = new_key(&world).await;
    create_alias(&world, ALIAS, &key.key_id).await.unwrap();
    world.create("other", Some("free")).await.unwrap();
    for (number, form) in
        [&key.key_id, &key.arn, ALIAS, "arn:aws:kms:us-east-1:123456789012:alias/app"].into_iter().enumerate()
    {
        let name = format!("s{number}");
        create_secret_with_key(&world, &name, form).await.unwrap();
        // The key ID is returned in the form in which it was given.
        assert_eq!(world.describe(&name).await.unwrap().kms_key_id.as_deref(), Some(form));
        assert_eq!(keys_of_versions(&world, &name).await, [vec![key.arn.clone()]]);
    }
    assert_eq!(code(create_secret_with_key(&world, "none", "alias/none").await), Some(ErrorCode::InvalidParameter));
    for rejected in [ErrorCode::InvalidParameter, ErrorCode::PreconditionNotMet] {
        match rejected {
            ErrorCode::InvalidParameter => disable(&world, &key.key_id).await.unwrap(),
            _ => schedule(&world, &key.key_id).await.unwrap(),
        }
        assert_eq!(code(value(&world, "s0").await), Some(ErrorCode::DecryptionFailure));
        assert_eq!(code(world.put("s0", &token("v2"), "two", &[]).await), Some(ErrorCode::EncryptionFailure));
        assert_eq!(code(create_secret_with_key(&world, "new", &key.key_id).await), Some(rejected));
        let batch = BatchGetSecretValueInput {
            secret_id_list: Some(vec!["other".to_owned(), "s0".to_owned()]),
            ..Default::default()
        };
        let batch = world.read::<BatchGetSecretValue>(batch).await.unwrap();
        assert_eq!((batch.secret_values.len(), batch.errors[0].error.code), (1, ErrorCode::DecryptionFailure));
        // Operations that do not touch the value still succeed.
        assert!(world.describe("s0").await.is_ok());
        world.delete("s1", Some(7)).await.unwrap();
        let restore = crate::secrets::messages::RestoreSecretInput { secret_id: text("s1"), ..Default::default() };
        world.write::<crate::secrets::RestoreSecret>(restore).await.unwrap();
        let described = UpdateSecretInput {
            secret_id: text("s0"),
            client_request_token: text(&token("update")),
            description: text("new"),
            ..Default::default()
        };
        world.write::<UpdateSecret>(described).await.unwrap();
    }
    cancel(&world, &key.key_id).await.unwrap();
    enable(&world, &key.key_id).await.unwrap();
    assert_eq!(value(&world, "s0").await.unwrap(), "one");
    world.put("s0", &token("v2"), "two", &[]).await.unwrap();
}

#[tokio::test]
async fn key_change_frees_secret_from_old_key() {
    let world = World::new();
    let old = new_key(&world).await;
    let new = new_key(&world).await;
    create_secret_with_key(&world, "s", &old.key_id).await.unwrap();
    for version in ["v2", "v3"] {
        world.put("s", &token(version), version, &[]).await.unwrap();
    }
    let versions_before = keys_of_versions(&world, "s").await.len();
    change_secret_key(&world, "s", &new.arn).await.unwrap();
    disable(&world, &old.key_id).await.unwrap();
    assert_eq!(value(&world, "s").await.unwrap(), "v3");
    let previous = world.get_version("s", None, Some("AWSPREVIOUS")).await.unwrap();
    assert_eq!(previous.value.plaintext().expose_secret(), b"v2");
    // The unlabelled version stays under the old key.
    let first = world.get_version("s", Some(&token("first")), None).await;
    assert_eq!(code(first), Some(ErrorCode::DecryptionFailure));
    let listed = keys_of_versions(&world, "s").await;
    assert_eq!(listed, [vec![old.arn], vec![new.arn.clone()], vec![new.arn.clone()]]);
    assert_eq!(versions_before, listed.len());

    change_secret_key(&world, "s", "").await.unwrap();
    assert_eq!(world.describe("s").await.unwrap().kms_key_id, None);
    disable(&world, &new.key_id).await.unwrap();
    assert_eq!(value(&world, "s").await.unwrap(), "v3");
    assert_eq!(keys_of_versions(&world, "s").await[2], ["DefaultEncryptionKey"]);
}

#[tokio::test]
async fn leaving_unusable_key_requires_new_value() {
    let world = World::new();
    let old = new_key(&world).await;
    let new = new_key(&world).await;
    create_secret_with_key(&world, "s", &old.key_id).await.unwrap();
    disable(&world, &old.key_id).await.unwrap();
    // Otherwise the secret would report a key that does not encrypt its value.
    assert_eq!(code(change_secret_key(&world, "s", &new.key_id).await), Some(ErrorCode::DecryptionFailure));
    assert_eq!(world.describe("s").await.unwrap().kms_key_id, Some(old.key_id.clone()));
    let update = UpdateSecretInput {
        secret_id: text("s"),
        client_request_token: text(&token("v2")),
        kms_key_id: text(&new.key_id),
        secret_string: crate::tests::support::world::bytes("two"),
        ..Default::default()
    };
    world.write::<UpdateSecret>(update).await.unwrap();
    assert_eq!(value(&world, "s").await.unwrap(), "two");
    // Passing the secret's current key is not a key change, even though the previous version is under an unusable key.
    let same = UpdateSecretInput {
        secret_id: text("s"),
        client_request_token: text(&token("same")),
        kms_key_id: text(&new.key_id),
        description: text("described"),
        ..Default::default()
    };
    world.write::<UpdateSecret>(same).await.unwrap();
    let first = async || code(world.get_version("s", Some(&token("first")), None).await);
    assert_eq!(first().await, Some(ErrorCode::DecryptionFailure));
    enable(&world, &old.key_id).await.unwrap();
    assert_eq!(first().await, None);
}

#[tokio::test]
async fn undecryptable_version_does_not_block_rewrapping_others() {
    for is_gone in [false, true] {
        let world = World::new();
        let shut = new_key(&world).await;
        let old = new_key(&world).await;
        let new = new_key(&world).await;
        create_secret_with_key(&world, "s", &shut.key_id).await.unwrap();
        disable(&world, &shut.key_id).await.unwrap();
        let update = async |key: &str, version: &str| {
            let update = UpdateSecretInput {
                secret_id: text("s"),
                client_request_token: text(&token(version)),
                kms_key_id: text(key),
                secret_string: crate::tests::support::world::bytes(version),
                ..Default::default()
            };
            world.write::<UpdateSecret>(update).await.unwrap();
        };
        update(&old.key_id, "v2").await;
        match is_gone {
            true => {
                destroy(&world, &shut).await;
                change_secret_key(&world, "s", &new.key_id).await.unwrap();
            }
            false => update(&new.key_id, "v3").await,
        }
        let keys = keys_of_versions(&world, "s").await;
        assert_eq!(keys[..2], [vec![shut.arn], vec![new.arn.clone()]]);
        disable(&world, &new.key_id).await.unwrap();
        assert_eq!(code(world.get_version("s", Some(&token("v2")), None).await), Some(ErrorCode::DecryptionFailure));
    }
}

#[tokio::test]
async fn concurrent_key_change_reencrypts_written_value() {
    let world = World::new();
    let old = new_key(&world).await;
    let new = new_key(&world).await;
    create_secret_with_key(&world, "s", &old.key_id).await.unwrap();
    let state = world.state();
    let target = state.secrets_from(state::SecretUid(0)).last().unwrap().arn.clone();
    let arn = new.arn.clone();
    world.before_next_proposal(move |replication| {
        let command = state::UpdateSecret {
            target,
            token: types::VersionId::parse(&token("v9")).unwrap(),
            description: None,
            kms_key_id: Some(arn.as_str().into()),
            key_alias: None,
            value: None,
            rewrap: None,
            expected_current: None,
        };
        replication.commit(state::Command::UpdateSecret(command)).unwrap();
    });
    world.put("s", &token("v2"), "two", &[]).await.unwrap();
    assert_eq!(keys_of_versions(&world, "s").await.iter().filter(|keys| **keys == [new.arn.clone()]).count(), 1);
    disable(&world, &old.key_id).await.unwrap();
    assert_eq!(value(&world, "s").await.unwrap(), "two");
}

#[tokio::test]
async fn first_secret_creates_default_key() {
    let world = World::new();
    world.cluster.lock().rewrite(|record| match record {
        state::Record::EncryptionKey(key) => state::Record::EncryptionKey(std::sync::Arc::new(state::EncryptionKey {
            region: Some(region("eu-central-1")),
            ..key.as_ref().clone()
        })),
        other => other,
    });
    assert_eq!(code(metadata(&world, "alias/aws/secretsmanager").await), Some(ErrorCode::NotFound));
    world.create("s", Some("one")).await.unwrap();
    let created = metadata(&world, "alias/aws/secretsmanager").await.unwrap();
    assert_eq!((created.key_manager, created.key_state), ("AWS", "Enabled"));
    assert_eq!(keys_of_versions(&world, "s").await, [["DefaultEncryptionKey"]]);
    world.create("t", Some("two")).await.unwrap();
    assert_eq!(value(&world, "s").await.unwrap(), "one");
    let keys = world.read::<ListKeys>(ListKeysInput::default()).await.unwrap().keys;
    assert_eq!(keys.len(), 1);
}

#[tokio::test]
async fn concurrently_moved_alias_is_resolved_again() {
    let world = World::new();
    let old = new_key(&world).await;
    let new = new_key(&world).await;
    create_alias(&world, ALIAS, &old.key_id).await.unwrap();
    let moves = |world: &World, to: &KeyMetadata| {
        let key = to.key_id.parse().unwrap();
        world.before_next_proposal(move |replication| {
            let name = types::AliasName::parse(ALIAS).unwrap();
            let command = state::UpdateAlias { namespace: crate::tests::support::world::home(), name, key };
            replication.commit(state::Command::UpdateAlias(command)).unwrap();
        });
    };
    moves(&world, &new);
    create_secret_with_key(&world, "s", ALIAS).await.unwrap();
    assert_eq!(keys_of_versions(&world, "s").await, [[new.arn]]);
    moves(&world, &old);
    change_secret_key(&world, "s", ALIAS).await.unwrap();
    assert_eq!(keys_of_versions(&world, "s").await, [[old.arn]]);
}

#[tokio::test]
async fn unusable_key_is_evicted_from_cache() {
    let world = World::new();
    let key = new_key(&world).await.key_id;
    let blob = encrypt(&world, &key, &[]).await.unwrap();
    let opened = || {
        let state = world.state();
        let key = state.symmetric_key(&key.parse().unwrap()).unwrap();
        std::sync::Arc::downgrade(&world.pipeline.vault().material(key, 1).unwrap())
    };
    let kept = opened();
    world.pipeline.vault().evict_unusable(&world.state());
    assert!(kept.upgrade().is_some());
    disable(&world, &key).await.unwrap();
    world.pipeline.vault().evict_unusable(&world.state());
    assert!(kept.upgrade().is_none());
    enable(&world, &key).await.unwrap();
    assert!(decrypt(&world, None, &blob, &[]).await.is_ok());
}
