//! Tests of key rotation and the rewrap that follows it.

use super::*;

#[tokio::test]
async fn old_material_still_decrypts_after_rotation() {
    let world = World::new();
    let key = new_key(&world).await;
    let old = encrypt(&world, &key.key_id, &[]).await.unwrap();
    rotate(&world, &key.key_id).await.unwrap();
    let new = encrypt(&world, &key.key_id, &[]).await.unwrap();
    let of_old = decrypt(&world, None, &old, &[]).await.unwrap();
    let of_new = decrypt(&world, None, &new, &[]).await.unwrap();
    assert_eq!(Some(of_old.key_material_id), key.current_key_material_id);
    assert_eq!(Some(of_new.key_material_id), metadata(&world, &key.key_id).await.unwrap().current_key_material_id);
    let list = async |material: Option<&str>| {
        let input = ListKeyRotationsInput {
            key_id: text(&key.key_id),
            include_key_material: material.and_then(text),
            ..Default::default()
        };
        world.read::<ListKeyRotations>(input).await.unwrap().rotations
    };
    let rotations = list(None).await;
    assert_eq!((rotations.len(), rotations[0].rotation_type), (1, Some("ON_DEMAND")));
    let all = list(Some("ALL_KEY_MATERIAL")).await;
    let states: Vec<_> = all.iter().map(|entry| (entry.key_material_state, entry.rotation_type)).collect();
    assert_eq!(states, [(Some("NON_CURRENT"), None), (Some("CURRENT"), Some("ON_DEMAND"))]);
}

#[tokio::test]
async fn key_rotates_automatically_after_its_period() {
    let world = World::new();
    let key = new_key(&world).await.key_id;
    let input = EnableKeyRotationInput { key_id: text(&key), rotation_period_in_days: Some(90) };
    world.write::<EnableKeyRotation>(input).await.unwrap();
    let status =
        async || world.read::<GetKeyRotationStatus>(GetKeyRotationStatusInput { key_id: text(&key) }).await.unwrap();
    let first = status().await;
    assert_eq!((first.key_rotation_enabled, first.rotation_period_in_days), (true, Some(90)));
    world.pass_days(89);
    assert_eq!(run_key_maintenance(&world).await, Turn::Nothing);
    disable(&world, &key).await.unwrap();
    world.pass_days(2);
    assert_eq!(run_key_maintenance(&world).await, Turn::Nothing);
    enable(&world, &key).await.unwrap();
    assert_eq!(run_key_maintenance(&world).await, Turn::Step);
    let record = world.trail.records().pop().unwrap().record;
    assert_eq!((record.action.as_str(), record.resources[0].name.as_ref()), ("kms:RotateKey", Some(&key)));
    assert!(status().await.next_rotation_date > first.next_rotation_date);
    let input = ListKeyRotationsInput { key_id: text(&key), ..Default::default() };
    let rotations = world.read::<ListKeyRotations>(input).await.unwrap().rotations;
    assert_eq!((rotations.len(), rotations[0].rotation_type), (1, Some("AUTOMATIC")));
    while run_key_maintenance(&world).await == Turn::Step {}
    world.write::<DisableKeyRotation>(DisableKeyRotationInput { key_id: text(&key) }).await.unwrap();
    world.pass_days(400);
    assert_eq!(run_key_maintenance(&world).await, Turn::Nothing);
    assert!(!status().await.key_rotation_enabled);
}

#[tokio::test]
async fn rewrap_after_rotation_is_resumable() {
    const SECRETS: usize = 600;
    let world = World::new();
    let key = new_key(&world).await;
    world.create("other", Some("free")).await.unwrap();
    for number in 0..SECRETS {
        create_secret_with_key(&world, &format!("s{number}"), &key.key_id).await.unwrap();
    }
    rotate(&world, &key.key_id).await.unwrap();
    let job = |world: &World| {
        let state = world.state();
        let key = state.encryption_key(&key.key_id.parse().unwrap()).unwrap();
        state.rewrap_job(key).unwrap().as_ref().clone()
    };
    assert_eq!(run_key_maintenance(&world).await, Turn::Step);
    let started = job(&world);
    let id = started.key;
    assert!((1..SECRETS as u64).contains(&started.rewrapped) && started.finished.is_none(), "{started:?}");
    // A step that was planned against an older state is not applied.
    world.before_next_proposal(move |replication| {
        let policy =
            r#"{"Statement":{"Effect":"Allow","Principal":{"AWS":"123456789012"},"Action":"kms:*","Resource":"*"}}"#;
        let change = state::KeyChange::Policy(policy.into());
        replication.commit(state::Command::ChangeKey(state::ChangeKey { key: id, change })).unwrap();
    });
    assert_eq!(run_key_maintenance(&world).await, Turn::Failed);
    assert_eq!(job(&world), started);
    disable(&world, &key.key_id).await.unwrap();
    assert_eq!(run_key_maintenance(&world).await, Turn::Nothing);
    enable(&world, &key.key_id).await.unwrap();
    while run_key_maintenance(&world).await == Turn::Step {
        assert_eq!(value(&world, "s0").await.unwrap(), "one");
        assert_eq!(value(&world, &format!("s{}", SECRETS - 1)).await.unwrap(), "one");
    }
    let ended = job(&world);
    assert!(ended.finished.is_some());
    assert_eq!((ended.rewrapped, ended.failed, ended.secrets), (SECRETS as u64, 0, SECRETS as u64 + 1));
    let state = world.state();
    for secret in state.secrets_from(state::SecretUid(0)).filter(|secret| secret.kms_key_id.is_some()) {
        for entry in secret.versions.iter() {
            assert_eq!(entry.version.value.as_ref().unwrap().material, 2);
        }
        assert_eq!(value(&world, secret.name.as_str()).await.unwrap(), "one");
    }
}
