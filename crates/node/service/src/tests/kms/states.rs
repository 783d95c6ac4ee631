//! Tests of each KMS operation in each key state.

use super::*;

#[tokio::test]
async fn created_key_has_requested_metadata() {
    let world = World::new();
    let input = CreateKeyInput {
        description: text("for tests"),
        tags: Some(vec![TagInput { key: text("b"), value: text("2") }, TagInput { key: text("a"), value: text("1") }]),
        ..Default::default()
    };
    let created = world.write::<CreateKey>(input).await.unwrap().key_metadata;
    assert_eq!(created.arn, format!("arn:aws:kms:us-east-1:123456789012:key/{}", created.key_id));
    assert_eq!((created.enabled, created.key_state, created.key_manager), (true, "Enabled", "CUSTOMER"));
    assert_eq!(created.current_key_material_id.as_ref().unwrap().len(), 64);
    create_alias(&world, ALIAS, &created.key_id).await.unwrap();
    for form in [&created.key_id, &created.arn, ALIAS, "arn:aws:kms:us-east-1:123456789012:alias/app"] {
        assert_eq!(metadata(&world, form).await.unwrap(), created, "{form}");
    }
    let list = async |limit, marker| {
        let input = ListResourceTagsInput { key_id: text(&created.key_id), limit, marker };
        world.read::<ListResourceTags>(input).await
    };
    let first = list(Some(1), None).await.unwrap();
    assert_eq!(first.tags[0].key.as_ref(), "a");
    let second = list(Some(1), first.next_marker).await.unwrap();
    assert_eq!((second.tags[0].key.as_ref(), second.next_marker), ("b", None));
    let untag = UntagResourceInput { key_id: text(&created.key_id), tag_keys: Some(vec!["a".to_owned()]) };
    world.write::<UntagKey>(untag).await.unwrap();
    assert_eq!(list(None, None).await.unwrap().tags.len(), 1);
    let described = UpdateKeyDescriptionInput { key_id: text(&created.key_id), description: text("") };
    world.write::<UpdateKeyDescription>(described).await.unwrap();
    assert_eq!(metadata(&world, &created.key_id).await.unwrap().description, "");
    let missing = "00000000-0000-4000-8000-000000000000";
    let error = metadata(&world, missing).await.unwrap_err();
    let message = format!("Key 'arn:aws:kms:us-east-1:123456789012:key/{missing}' does not exist");
    assert_eq!((error.code, error.message.as_ref()), (ErrorCode::NotFound, message.as_str()));
}

#[tokio::test]
async fn key_is_regional() {
    let mut world = World::new();
    let key = new_key(&world).await;
    world.caller.region = region("eu-central-1");
    assert_eq!(code(metadata(&world, &key.key_id).await), Some(ErrorCode::NotFound));
    assert_eq!(code(encrypt(&world, &key.key_id, &[]).await), Some(ErrorCode::NotFound));
}

/// Each row is `(operation, [enabled, disabled, pending deletion])`.
#[tokio::test]
async fn operations_follow_key_state_table() {
    const OK: Option<ErrorCode> = None;
    const DISABLED: Option<ErrorCode> = Some(ErrorCode::Disabled);
    const STATE: Option<ErrorCode> = Some(ErrorCode::KmsInvalidState);
    let table = [
        ("encrypt", [OK, DISABLED, STATE]),
        ("decrypt", [OK, DISABLED, STATE]),
        ("re-encrypt from", [OK, DISABLED, STATE]),
        ("re-encrypt to", [OK, DISABLED, STATE]),
        ("data key", [OK, DISABLED, STATE]),
        ("hidden data key", [OK, DISABLED, STATE]),
        ("create grant", [OK, DISABLED, STATE]),
        ("enable rotation", [OK, DISABLED, STATE]),
        ("disable rotation", [OK, DISABLED, STATE]),
        ("rotate", [OK, DISABLED, STATE]),
        ("rotation status", [OK, OK, OK]),
        ("enable", [OK, OK, STATE]),
        ("disable", [OK, OK, STATE]),
        ("schedule deletion", [OK, OK, STATE]),
        ("cancel deletion", [STATE, STATE, OK]),
        ("create alias", [OK, OK, STATE]),
        ("update alias", [OK, OK, STATE]),
        ("delete alias", [OK, OK, OK]),
        ("describe", [OK, OK, OK]),
        ("list aliases", [OK, OK, OK]),
        ("list grants", [OK, OK, OK]),
        ("get policy", [OK, OK, OK]),
        ("put policy", [OK, OK, OK]),
        ("revoke grant", [OK, OK, OK]),
        ("retire grant", [OK, OK, OK]),
        ("tag", [OK, OK, STATE]),
        ("untag", [OK, OK, STATE]),
        ("update description", [OK, OK, STATE]),
    ];
    for (operation, expected) in table {
        for (state, expected) in expected.into_iter().enumerate() {
            let world = World::new();
            let key = new_key(&world).await.key_id;
            let other = new_key(&world).await.key_id;
            create_alias(&world, ALIAS, &key).await.unwrap();
            create_alias(&world, "alias/other", &other).await.unwrap();
            let blob = encrypt(&world, &key, &[]).await.unwrap();
            let others = encrypt(&world, &other, &[]).await.unwrap();
            let grant_id = grant(&world, &key, None, false).await.unwrap().1;
            let standard = GetKeyPolicyInput { key_id: text(&key), policy_name: None };
            let standard = world.read::<GetKeyPolicy>(standard).await.unwrap().policy;
            match state {
                0 => {}
                1 => disable(&world, &key).await.unwrap(),
                _ => schedule(&world, &key).await.unwrap(),
            }
            let id = text(&key);
            let came_to = match operation {
                "encrypt" => encrypt(&world, &key, &[]).await.map(drop),
                "decrypt" => decrypt(&world, None, &blob, &[]).await.map(drop),
                "re-encrypt from" => re_encrypt(&world, &blob, &other).await.map(drop),
                "re-encrypt to" => re_encrypt(&world, &others, &key).await.map(drop),
                "data key" => data_key(&world, &key).await,
                "hidden data key" => data_key_without_plaintext(&world, &key).await,
                "create grant" => grant(&world, &key, None, false).await.map(drop),
                "enable rotation" => {
                    let input = EnableKeyRotationInput { key_id: id, rotation_period_in_days: Some(90) };
                    world.write::<EnableKeyRotation>(input).await
                }
                "disable rotation" => world.write::<DisableKeyRotation>(DisableKeyRotationInput { key_id: id }).await,
                "rotate" => rotate(&world, &key).await,
                "rotation status" => {
                    world.read::<GetKeyRotationStatus>(GetKeyRotationStatusInput { key_id: id }).await.map(drop)
                }
                "enable" => enable(&world, &key).await,
                "disable" => disable(&world, &key).await,
                "schedule deletion" => schedule(&world, &key).await,
                "cancel deletion" => cancel(&world, &key).await,
                "create alias" => create_alias(&world, "alias/new", &key).await,
                "update alias" => {
                    let input = UpdateAliasInput { alias_name: text("alias/other"), target_key_id: id };
                    world.write::<UpdateAlias>(input).await
                }
                "delete alias" => world.write::<DeleteAlias>(DeleteAliasInput { alias_name: text(ALIAS) }).await,
                "describe" => metadata(&world, &key).await.map(drop),
                "list aliases" => {
                    let input = ListAliasesInput { key_id: id, ..Default::default() };
                    world.read::<ListAliases>(input).await.map(drop)
                }
                "list grants" => {
                    let input = ListGrantsInput { key_id: id, ..Default::default() };
                    world.read::<ListGrants>(input).await.map(drop)
                }
                "get policy" => {
                    let input = GetKeyPolicyInput { key_id: id, policy_name: None };
                    world.read::<GetKeyPolicy>(input).await.map(drop)
                }
                "put policy" => policy(&world, &key, &standard).await,
                "revoke grant" => {
                    let input = RevokeGrantInput { key_id: id, grant_id: text(&grant_id), dry_run: None };
                    world.write::<RevokeGrant>(input).await
                }
                "retire grant" => {
                    let key_id = Some(format!("arn:aws:kms:us-east-1:123456789012:key/{key}"));
                    let input = RetireGrantInput { key_id, grant_id: text(&grant_id), ..Default::default() };
                    world.write::<RetireGrant>(input).await
                }
                "tag" => {
                    let tags = Some(vec![TagInput { key: text("a"), value: text("") }]);
                    world.write::<TagKey>(TagResourceInput { key_id: id, tags }).await
                }
                "untag" => {
                    let input = UntagResourceInput { key_id: id, tag_keys: Some(vec!["a".to_owned()]) };
                    world.write::<UntagKey>(input).await
                }
                "update description" => {
                    let input = UpdateKeyDescriptionInput { key_id: id, description: text("new") };
                    world.write::<UpdateKeyDescription>(input).await
                }
                other => panic!("no operation {other}"),
            };
            let arn = format!("arn:aws:kms:us-east-1:123456789012:key/{key}");
            if let Err(error) = &came_to {
                let message = match (error.code, state) {
                    (ErrorCode::Disabled, _) => format!("{arn} is disabled."),
                    (_, 2) => format!("{arn} is pending deletion."),
                    _ => format!("{arn} is not pending deletion."),
                };
                assert_eq!(error.message.as_ref(), message, "{operation}");
            }
            assert_eq!(code(came_to), expected, "{operation} in state {state}");
        }
    }
}

#[tokio::test]
async fn cancelled_deletion_leaves_key_disabled() {
    let world = World::new();
    let key = new_key(&world).await.key_id;
    schedule(&world, &key).await.unwrap();
    let going = metadata(&world, &key).await.unwrap();
    assert_eq!((going.key_state, going.enabled, going.deletion_date.is_some()), ("PendingDeletion", false, true));
    cancel(&world, &key).await.unwrap();
    let stays = metadata(&world, &key).await.unwrap();
    assert_eq!((stays.key_state, stays.enabled, stays.deletion_date), ("Disabled", false, None));
    enable(&world, &key).await.unwrap();
    assert!(encrypt(&world, &key, &[]).await.is_ok());
}

#[tokio::test]
async fn aws_managed_key_rejects_direct_use() {
    let world = World::new();
    let own = metadata(&world, "alias/aws/secretsmanager").await.unwrap();
    assert_eq!(own.key_manager, "AWS");
    let denied = Some(ErrorCode::AccessDenied);
    assert_eq!(code(encrypt(&world, &own.key_id, &[]).await), denied);
    assert_eq!(code(data_key(&world, "alias/aws/secretsmanager").await), denied);
    assert_eq!(code(disable(&world, &own.key_id).await), denied);
    assert_eq!(code(schedule(&world, &own.key_id).await), denied);
    assert_eq!(code(rotate(&world, &own.key_id).await), denied);
    assert_eq!(code(create_alias(&world, ALIAS, &own.key_id).await), denied);
    let input = GetKeyPolicyInput { key_id: text(&own.key_id), policy_name: None };
    assert!(world.read::<GetKeyPolicy>(input).await.unwrap().policy.contains("kms:ViaService"));
}

#[tokio::test]
async fn lockout_policy_requires_bypass_flag() {
    let world = World::new();
    let key = new_key(&world).await.key_id;
    let names = ListKeyPoliciesInput { key_id: text(&key), ..Default::default() };
    assert_eq!(world.read::<ListKeyPolicies>(names).await.unwrap().policy_names, ["default"]);
    let allows_others = r#"{"Statement":{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::210987654321:root"},"Action":"kms:*","Resource":"*"}}"#;
    let rejected = policy(&world, &key, allows_others).await.unwrap_err();
    assert_eq!(rejected.code, ErrorCode::MalformedPolicyDocument);
    let input = CreateKeyInput { policy: text(allows_others), ..Default::default() };
    assert_eq!(code(world.write::<CreateKey>(input).await), Some(ErrorCode::MalformedPolicyDocument));
    let input = PutKeyPolicyInput {
        key_id: text(&key),
        policy: text(allows_others),
        bypass_policy_lockout_safety_check: Some(true),
        ..Default::default()
    };
    world.write::<PutKeyPolicy>(input).await.unwrap();
    let kept = world.state().encryption_key(&key.parse().unwrap()).unwrap().policy.clone().unwrap();
    assert_eq!(&**kept.text(), allows_others);
    let input = GetKeyPolicyInput { key_id: text(&key), policy_name: None };
    assert_eq!(code(world.read::<GetKeyPolicy>(input).await), Some(ErrorCode::AccessDenied));
}
