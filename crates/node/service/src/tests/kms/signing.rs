//! Signing and HMAC keys: their operations, errors and authorization. The expected messages are those that AWS returns.

use types::{ApiError, ErrorCode, KeySpec};

use super::{ALIAS, change_secret_key, code, create_alias, create_secret_with_key, new_key};
use crate::kms::messages::{
    CreateGrantInput, CreateKeyInput, DisableKeyRotationInput, EnableKeyRotationInput, GenerateMacInput,
    GetKeyRotationStatusInput, GetPublicKeyInput, KeyMetadata, ListKeyRotationsInput, SignInput, UpdateAliasInput,
    VerifyInput, VerifyMacInput,
};
use crate::kms::{
    CreateGrant, CreateKey, DisableKeyRotation, EnableKeyRotation, GenerateMac, GetKeyRotationStatus, GetPublicKey,
    ListKeyRotations, Sign, UpdateAlias, Verify, VerifyMac,
};
use crate::secrets::ReplicateSecretToRegions;
use crate::secrets::messages::{ReplicaRegionInput, ReplicateSecretToRegionsInput};
use crate::tests::support::principals::{People, denied};
use crate::tests::support::world::{World, region, text};

pub(crate) const MESSAGE: &[u8] = b"release 1.0";

pub(crate) fn create_input(spec: &str) -> CreateKeyInput {
    let usage = KeySpec::parse(spec).unwrap().usage();
    CreateKeyInput { key_spec: text(spec), key_usage: text(usage.name()), ..Default::default() }
}

pub(crate) async fn create(world: &World, spec: &str) -> KeyMetadata {
    world.write::<CreateKey>(create_input(spec)).await.unwrap().key_metadata
}

/// Returns a request with the key's first algorithm, or with one for P-256 if it has none.
pub(crate) fn sign_input(key: &KeyMetadata) -> SignInput {
    let signing_algorithm = text(key.signing_algorithms.first().unwrap_or(&"ECDSA_SHA_256"));
    SignInput { key_id: text(&key.arn), message: Some(MESSAGE.into()), signing_algorithm, ..Default::default() }
}

pub(crate) fn verify_input(signed: SignInput, signature: &[u8]) -> VerifyInput {
    let SignInput { key_id, message, message_type, grant_tokens, signing_algorithm, dry_run } = signed;
    let signature = Some(signature.into());
    VerifyInput { key_id, message, message_type, signature, signing_algorithm, grant_tokens, dry_run }
}

/// Returns a request with the key's algorithm, or with `HMAC_SHA_256` if it has none.
pub(crate) fn mac_input(key: &KeyMetadata) -> GenerateMacInput {
    let mac_algorithm = text(key.mac_algorithms.first().unwrap_or(&"HMAC_SHA_256"));
    GenerateMacInput { key_id: text(&key.arn), message: Some(MESSAGE.into()), mac_algorithm, ..Default::default() }
}

pub(crate) fn verify_mac_input(generated: GenerateMacInput, mac: &[u8]) -> VerifyMacInput {
    let GenerateMacInput { message, key_id, mac_algorithm, grant_tokens, dry_run } = generated;
    VerifyMacInput { message, key_id, mac_algorithm, mac: Some(mac.into()), grant_tokens, dry_run }
}

pub(crate) fn public_key_input(key: &KeyMetadata) -> GetPublicKeyInput {
    GetPublicKeyInput { key_id: text(&key.arn), grant_tokens: None }
}

pub(crate) async fn sign(world: &World, key: &KeyMetadata) -> Result<Vec<u8>, ApiError> {
    world.read::<Sign>(sign_input(key)).await.map(|output| output.signature.expose_secret().to_vec())
}

pub(crate) async fn mac(world: &World, key: &KeyMetadata) -> Result<Vec<u8>, ApiError> {
    world.read::<GenerateMac>(mac_input(key)).await.map(|output| output.mac.expose_secret().to_vec())
}

#[track_caller]
fn assert_fails<T>(result: Result<T, ApiError>, code: ErrorCode, message: &str) {
    assert_eq!(result.err(), Some(ApiError::new(code, message.to_owned())));
}

#[tokio::test]
async fn signature_verifies_only_for_its_message_and_key() {
    let world = World::new();
    for (spec, first) in [
        ("ECC_NIST_P256", "ECDSA_SHA_256"),
        ("ECC_NIST_P384", "ECDSA_SHA_384"),
        ("ECC_NIST_P521", "ECDSA_SHA_512"),
        ("ECC_SECG_P256K1", "ECDSA_SHA_256"),
        ("ECC_NIST_EDWARDS25519", "ED25519_SHA_512"),
        ("RSA_2048", "RSASSA_PKCS1_V1_5_SHA_256"),
    ] {
        let key = create(&world, spec).await;
        let other = create(&world, spec).await;
        assert_eq!((key.key_spec, key.key_usage, key.signing_algorithms[0]), (spec, "SIGN_VERIFY", first));
        assert!(key.encryption_algorithms.is_empty() && key.current_key_material_id.is_none());
        let public = world.read::<GetPublicKey>(public_key_input(&key)).await.unwrap();
        assert_eq!((&public.key_id, &public.signing_algorithms), (&key.arn, &key.signing_algorithms));

        let signature = sign(&world, &key).await.unwrap();
        let verify = async |input| world.read::<Verify>(verify_input(input, &signature)).await;
        assert_eq!(verify(sign_input(&key)).await.unwrap().key_id, key.arn);
        let altered = SignInput { message: Some(b"release 1.1".into()), ..sign_input(&key) };
        assert_fails(verify(altered).await, ErrorCode::KmsInvalidSignature, "");
        assert_fails(verify(sign_input(&other)).await, ErrorCode::KmsInvalidSignature, "");
    }
}

#[tokio::test]
async fn mac_verifies_only_for_its_message_and_key() {
    let world = World::new();
    for bits in [224, 256, 384, 512] {
        let spec = format!("HMAC_{bits}");
        let key = create(&world, &spec).await;
        let other = create(&world, &spec).await;
        assert_eq!(key.mac_algorithms, [format!("HMAC_SHA_{bits}")]);
        let mac = mac(&world, &key).await.unwrap();
        assert_eq!(mac.len() * 8, bits);
        let verify = async |input| world.read::<VerifyMac>(verify_mac_input(input, &mac)).await;
        assert_eq!(verify(mac_input(&key)).await.unwrap().key_id, key.arn);
        let altered = GenerateMacInput { message: Some(b"release 1.1".into()), ..mac_input(&key) };
        assert_fails(verify(altered).await, ErrorCode::KmsInvalidMac, "");
        assert_fails(verify(mac_input(&other)).await, ErrorCode::KmsInvalidMac, "");
    }
}

#[tokio::test]
async fn wrong_algorithm_or_digest_is_rejected() {
    use ErrorCode::{InvalidKeyUsage, Validation};
    let world = World::new();
    let p256 = create(&world, "ECC_NIST_P256").await;
    let ed25519 = create(&world, "ECC_NIST_EDWARDS25519").await;
    for (key, algorithm, kind, code, message) in [
        (
            &p256,
            "ECDSA_SHA_384",
            "RAW",
            InvalidKeyUsage,
            "Algorithm ECDSA_SHA_384 is incompatible with key spec ECC_NIST_P256.",
        ),
        (&p256, "ECDSA_SHA_256", "DIGEST", Validation, "Digest is invalid length for algorithm ECDSA_SHA_256."),
        (&p256, "ECDSA_SHA_256", "EXTERNAL_MU", Validation, "MessageType EXTERNAL_MU is not supported."),
        (&p256, "ECDSA_SHA_256", "PRE_HASH", Validation, "MessageType PRE_HASH is not supported."),
        (&ed25519, "ED25519_PH_SHA_512", "DIGEST", InvalidKeyUsage, "Algorithm ED25519_PH_SHA_512 is not supported."),
        (
            &ed25519,
            "ED25519_SHA_512",
            "DIGEST",
            Validation,
            "MessageType DIGEST is not supported for algorithm ED25519_SHA_512.",
        ),
    ] {
        let input = || SignInput { signing_algorithm: text(algorithm), message_type: text(kind), ..sign_input(key) };
        assert_fails(world.read::<Sign>(input()).await, code, message);
        assert_fails(world.read::<Verify>(verify_input(input(), b"any")).await, code, message);
    }
    let input =
        GenerateMacInput { mac_algorithm: text("HMAC_SHA_256"), ..mac_input(&create(&world, "HMAC_224").await) };
    let message = "Algorithm HMAC_SHA_256 is incompatible with key spec HMAC_224.";
    assert_fails(world.read::<GenerateMac>(input).await, InvalidKeyUsage, message);
}

#[tokio::test]
async fn each_kind_rejects_the_operations_of_the_others() {
    let world = World::new();
    let symmetric = new_key(&world).await;
    let signing = create(&world, "ECC_NIST_P256").await;
    let hmac = create(&world, "HMAC_256").await;
    let blob = super::encrypt(&world, &symmetric.arn, &[]).await.unwrap();
    let assert_wrong_usage = |error: Option<ApiError>, key: &KeyMetadata, operation: &str| {
        let message = format!("{} key usage is {} which is not valid for {operation}.", key.arn, key.key_usage);
        assert_eq!(error, Some(ApiError::new(ErrorCode::InvalidKeyUsage, message)));
    };
    for key in [&signing, &hmac] {
        assert_wrong_usage(super::encrypt(&world, &key.arn, &[]).await.err(), key, "Encrypt");
        assert_wrong_usage(super::re_encrypt(&world, &blob, &key.arn).await.err(), key, "ReEncryptTo");
        assert_wrong_usage(super::data_key(&world, &key.arn).await.err(), key, "GenerateDataKey");
        let wrapped = super::data_key_without_plaintext(&world, &key.arn).await;
        assert_wrong_usage(wrapped.err(), key, "GenerateDataKeyWithoutPlaintext");
        assert_eq!(code(super::decrypt(&world, Some(&key.arn), &blob, &[]).await), Some(ErrorCode::IncorrectKey));
    }
    for key in [&symmetric, &hmac] {
        assert_wrong_usage(sign(&world, key).await.err(), key, "Sign");
        assert_wrong_usage(world.read::<Verify>(verify_input(sign_input(key), b"any")).await.err(), key, "Verify");
        let public = world.read::<GetPublicKey>(public_key_input(key)).await;
        assert_eq!(code(public), Some(ErrorCode::UnsupportedOperation));
    }
    for key in [&symmetric, &signing] {
        assert_wrong_usage(mac(&world, key).await.err(), key, "GenerateMac");
        let verified = world.read::<VerifyMac>(verify_mac_input(mac_input(key), b"any")).await;
        assert_wrong_usage(verified.err(), key, "VerifyMac");
    }

    create_alias(&world, ALIAS, &symmetric.arn).await.unwrap();
    let update = UpdateAliasInput { alias_name: text(ALIAS), target_key_id: text(&signing.arn) };
    assert_eq!(code(world.write::<UpdateAlias>(update).await), Some(ErrorCode::Validation));
    assert_eq!(super::metadata(&world, ALIAS).await.unwrap(), symmetric);
}

#[tokio::test]
async fn only_encryption_keys_rotate() {
    let world = World::new();
    for spec in ["ECC_NIST_P256", "HMAC_256"] {
        let key = create(&world, spec).await.key_id;
        let enable = EnableKeyRotationInput { key_id: text(&key), ..Default::default() };
        let list = ListKeyRotationsInput { key_id: text(&key), ..Default::default() };
        let codes = [
            code(world.write::<EnableKeyRotation>(enable).await),
            code(world.write::<DisableKeyRotation>(DisableKeyRotationInput { key_id: text(&key) }).await),
            code(super::rotate(&world, &key).await),
            code(world.read::<ListKeyRotations>(list).await),
        ];
        assert_eq!(codes, [Some(ErrorCode::UnsupportedOperation); 4]);
        // Terraform reads the status of every key.
        let status = world.read::<GetKeyRotationStatus>(GetKeyRotationStatusInput { key_id: text(&key) }).await;
        assert!(!status.unwrap().key_rotation_enabled);
    }
}

#[tokio::test]
async fn secrets_and_replicas_reject_signing_and_hmac_keys() {
    let mut world = World::new();
    world.create("db", Some("one")).await.unwrap();
    for spec in ["ECC_NIST_P256", "HMAC_256"] {
        let key = create(&world, spec).await;
        for result in
            [create_secret_with_key(&world, "new", &key.arn).await, change_secret_key(&world, "db", &key.arn).await]
        {
            let error = result.unwrap_err();
            assert!(error.code == ErrorCode::InvalidParameter && error.message.contains(key.key_usage), "{error}");
        }

        let home = std::mem::replace(&mut world.caller.region, region("eu-central-1"));
        let to = ReplicaRegionInput { region: text("eu-central-1"), kms_key_id: Some(create(&world, spec).await.arn) };
        world.caller.region = home;
        let input = ReplicateSecretToRegionsInput {
            secret_id: text("db"),
            add_replica_regions: Some(vec![to]),
            ..Default::default()
        };
        let replicated = world.write::<ReplicateSecretToRegions>(input).await.unwrap();
        assert_eq!(replicated.replication_status[0].status, "Failed");
    }
    assert_eq!(super::value(&world, "db").await.unwrap(), "one");
}

#[tokio::test]
async fn alias_recreated_for_a_signing_key_does_not_reach_a_secret() {
    let world = World::new();
    create_alias(&world, ALIAS, &new_key(&world).await.arn).await.unwrap();
    let key = create(&world, "ECC_NIST_P256").await.key_id.parse().unwrap();
    world.before_next_proposal(move |cluster| {
        let namespace = crate::tests::support::world::home();
        let name = types::AliasName::parse(ALIAS).unwrap();
        let delete = state::DeleteAlias { namespace: namespace.clone(), name: name.clone() };
        cluster.commit(state::Command::DeleteAlias(delete)).unwrap();
        cluster.commit(state::Command::CreateAlias(state::CreateAlias { namespace, name, key })).unwrap();
    });
    assert_eq!(code(create_secret_with_key(&world, "db", ALIAS).await), Some(ErrorCode::InvalidParameter));
    assert_eq!(world.state().secret_count(), 0);
}

#[tokio::test]
async fn dry_run_reports_what_the_request_would_do() {
    let world = World::new();
    let key = create(&world, "ECC_NIST_P256").await;
    let hmac = create(&world, "HMAC_256").await;
    let signature = sign(&world, &key).await.unwrap();
    let mac = mac(&world, &hmac).await.unwrap();
    let dry_sign = |key| SignInput { dry_run: Some(true), ..sign_input(key) };
    let dry_mac = || GenerateMacInput { dry_run: Some(true), ..mac_input(&hmac) };
    let would_succeed = [
        code(world.read::<Sign>(dry_sign(&key)).await),
        code(world.read::<Verify>(verify_input(dry_sign(&key), &signature)).await),
        code(world.read::<GenerateMac>(dry_mac()).await),
        code(world.read::<VerifyMac>(verify_mac_input(dry_mac(), &mac)).await),
    ];
    assert_eq!(would_succeed, [Some(ErrorCode::DryRunOperation); 4]);
    assert_eq!(code(world.read::<Sign>(dry_sign(&hmac)).await), Some(ErrorCode::InvalidKeyUsage));
    let mismatch = world.read::<Verify>(verify_input(dry_sign(&key), &mac)).await;
    assert_eq!(code(mismatch), Some(ErrorCode::KmsInvalidSignature));
}

#[tokio::test]
async fn grant_allows_only_its_own_operation() {
    const OPERATIONS: [&str; 5] = ["Sign", "Verify", "GetPublicKey", "GenerateMac", "VerifyMac"];
    for granted in OPERATIONS {
        let people = People::new();
        let world = &people.world;
        let key = create(world, "ECC_NIST_P256").await;
        let hmac = create(world, "HMAC_256").await;
        let signature = sign(world, &key).await.unwrap();
        let mac = mac(world, &hmac).await.unwrap();
        let grant = |key: &KeyMetadata| CreateGrantInput {
            key_id: text(&key.arn),
            grantee_principal: text("arn:aws:iam::123456789012:user/ann"),
            operations: Some(vec![granted.to_owned()]),
            ..Default::default()
        };
        let (fitting, other) = if granted.ends_with("Mac") { (&hmac, &key) } else { (&key, &hmac) };
        assert_eq!(code(world.write::<CreateGrant>(grant(other)).await), Some(ErrorCode::Validation));
        world.write::<CreateGrant>(grant(fitting)).await.unwrap();
        let codes = [
            code(people.read::<Sign>(sign_input(&key)).await),
            code(people.read::<Verify>(verify_input(sign_input(&key), &signature)).await),
            code(people.read::<GetPublicKey>(public_key_input(&key)).await),
            code(people.read::<GenerateMac>(mac_input(&hmac)).await),
            code(people.read::<VerifyMac>(verify_mac_input(mac_input(&hmac), &mac)).await),
        ];
        assert_eq!(codes, OPERATIONS.map(|operation| (operation != granted).then_some(ErrorCode::AccessDenied)));
    }
}

#[tokio::test]
async fn policies_can_test_spec_usage_algorithm_and_message_type() {
    let people = People::new();
    let key = create(&people.world, "ECC_NIST_P256").await;
    let hmac = create(&people.world, "HMAC_256").await;
    for (name, value, expected) in [
        ("kms:KeySpec", "ECC_NIST_P256", [true, true, false, true]),
        ("kms:KeySpec", "SYMMETRIC_DEFAULT", [false; 4]),
        ("kms:KeyUsage", "SIGN_VERIFY", [true, true, false, true]),
        ("kms:KeyUsage", "GENERATE_VERIFY_MAC", [false, false, true, false]),
        ("kms:CustomerMasterKeySpec", "ECC_NIST_P256", [true, true, false, true]),
        ("kms:CustomerMasterKeyUsage", "SIGN_VERIFY", [true, true, false, true]),
        ("kms:SigningAlgorithm", "ECDSA_SHA_256", [true, true, false, false]),
        ("kms:MessageType", "RAW", [true, false, false, false]),
        ("kms:MessageType", "DIGEST", [false, true, false, false]),
        ("kms:MacAlgorithm", "HMAC_SHA_256", [false, false, true, false]),
    ] {
        let condition = format!(r#""Condition":{{"StringEquals":{{"{name}":"{value}"}}}}"#);
        people.allow_all(&format!(r#"{{"Effect":"Allow","Action":"kms:*","Resource":"*",{condition}}}"#));
        let digest = SignInput { message: Some(vec![7; 32]), message_type: text("DIGEST"), ..sign_input(&key) };
        let denials = [
            denied(people.read::<Sign>(sign_input(&key)).await),
            denied(people.read::<Sign>(digest).await),
            denied(people.read::<GenerateMac>(mac_input(&hmac)).await),
            denied(people.write::<CreateKey>(create_input("ECC_NIST_P256")).await),
        ];
        assert_eq!(denials.map(|denial| denial.is_none()), expected, "{name} = {value}");
    }
}
