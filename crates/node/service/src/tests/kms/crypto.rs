//! Tests for KMS encryption and decryption.

use super::*;

#[tokio::test]
async fn decrypt_requires_context_and_fails_opaquely() {
    let world = World::new();
    let key = new_key(&world).await;
    let other = new_key(&world).await;
    let pairs = [("app", "orders"), ("stage", "prod")];
    let blob = encrypt(&world, &key.key_id, &pairs).await.unwrap();
    let opened = decrypt(&world, None, &blob, &[("stage", "prod"), ("app", "orders")]).await.unwrap();
    assert_eq!((opened.plaintext.expose_secret(), opened.key_id.as_str()), (&b"plain"[..], key.arn.as_str()));
    assert_eq!(Some(opened.key_material_id), key.current_key_material_id);
    assert!(decrypt(&world, Some(&key.arn), &blob, &pairs).await.is_ok());
    assert_eq!(code(decrypt(&world, Some(&other.arn), &blob, &pairs).await), Some(ErrorCode::IncorrectKey));

    let same = ApiError::new(ErrorCode::InvalidCiphertext, "");
    let contexts: [&[(&str, &str)]; 4] =
        [&[], &[("app", "orders")], &[("App", "orders"), ("stage", "prod")], &[("app", "orders"), ("stage", "test")]];
    for pairs in contexts {
        assert_eq!(decrypt(&world, None, &blob, pairs).await.unwrap_err(), same, "{pairs:?}");
    }
    for length in 1..blob.len() {
        assert_eq!(decrypt(&world, None, &blob[..length], &pairs).await.unwrap_err(), same, "{length} bytes");
    }
    for byte in 0..blob.len() {
        let mut changed = blob.clone();
        changed[byte] ^= 1;
        assert_eq!(decrypt(&world, None, &changed, &pairs).await.unwrap_err(), same, "byte {byte}");
    }
    let foreign = World::new();
    let foreign_key = new_key(&foreign).await.key_id;
    let foreign = encrypt(&foreign, &foreign_key, &pairs).await.unwrap();
    assert_eq!(decrypt(&world, None, &foreign, &pairs).await.unwrap_err(), same);
}

#[tokio::test]
async fn re_encrypt_moves_ciphertext_to_new_key() {
    let world = World::new();
    let key = new_key(&world).await;
    let other = new_key(&world).await;
    let blob = encrypt(&world, &key.key_id, &[]).await.unwrap();
    let moved = re_encrypt(&world, &blob, &other.arn).await.unwrap();
    let opened = decrypt(&world, None, &moved, &[]).await.unwrap();
    assert_eq!((opened.plaintext.expose_secret(), opened.key_id), (&b"plain"[..], other.arn));
    disable(&world, &key.key_id).await.unwrap();
    assert!(decrypt(&world, None, &moved, &[]).await.is_ok());
    assert_eq!(code(decrypt(&world, None, &blob, &[]).await), Some(ErrorCode::Disabled));
}

#[tokio::test]
async fn data_key_matches_its_ciphertext() {
    let world = World::new();
    let key = new_key(&world).await;
    for (spec, bytes, length) in [(Some("AES_256"), None, 32), (Some("AES_128"), None, 16), (None, Some(1_024), 1_024)]
    {
        let input = GenerateDataKeyInput {
            key_id: text(&key.key_id),
            key_spec: spec.and_then(text),
            number_of_bytes: bytes,
            ..Default::default()
        };
        let created = world.read::<GenerateDataKey>(input).await.unwrap();
        assert_eq!(created.plaintext.len(), length);
        let opened = decrypt(&world, None, &created.ciphertext_blob, &[]).await.unwrap();
        assert_eq!(opened.plaintext.expose_secret(), created.plaintext.expose_secret());
    }
    let random = GenerateRandomInput { number_of_bytes: Some(64), ..Default::default() };
    let one = world.read::<GenerateRandom>(random).await.unwrap().plaintext;
    let random = GenerateRandomInput { number_of_bytes: Some(64), ..Default::default() };
    let other = world.read::<GenerateRandom>(random).await.unwrap().plaintext;
    assert_ne!(one.expose_secret(), other.expose_secret());
}

#[tokio::test]
async fn dry_run_reports_outcome_without_effect() {
    let world = World::new();
    let key = new_key(&world).await.key_id;
    let dry = |key: &str| EncryptInput {
        key_id: text(key),
        plaintext: Some(Plaintext::copy_from(b"plain")),
        dry_run: Some(true),
        ..Default::default()
    };
    assert_eq!(code(world.read::<Encrypt>(dry(&key)).await), Some(ErrorCode::DryRunOperation));
    assert_eq!(code(grant(&world, &key, None, true).await), Some(ErrorCode::DryRunOperation));
    assert!(grants(&world, &key).await.is_empty());
    disable(&world, &key).await.unwrap();
    assert_eq!(code(world.read::<Encrypt>(dry(&key)).await), Some(ErrorCode::Disabled));
}
