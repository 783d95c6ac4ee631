//! Signing and HMAC keys: `apply` keeps them away from encryption, and they require level 4.

use std::sync::Arc;

use state::{
    AddReplicas, Command, CreateKey, CreateSecret, GrantConstraints, GrantOperation, GrantSettings, KeyChange, KeyKind,
    KeyManager, KeyRefusal, KeyVersion, KmsKeyId, Level, Outcome, PurgeKeys, PutSecretValue, Quota, ReplicaRegion,
    RotationKind, SetLevel, SetQuota, UpdateSecret,
};
use types::{ErrorCode, HmacSpec, KeyId, SigningSpec};

use crate::support::kms::{bytes, create_key_command, grant, key, refused_by_key, rotate, sealed_under, terms};
use crate::support::node::{HOUR_MS, Node, namespace_of, refused};

const HMAC: KeyKind = KeyKind::Hmac(HmacSpec::Sha256);

fn signing(spec: SigningSpec) -> KeyKind {
    KeyKind::Signing { spec, public_key: bytes("public key") }
}

fn create(node: &mut Node, number: u8, kind: KeyKind) -> Outcome {
    node.run(Command::CreateKey(CreateKey { kind, ..create_key_command(number) }))
}

/// Returns a node with an encryption key, a signing key and an HMAC key.
fn node_with_keys() -> (Node, [KeyId; 3]) {
    let mut node = Node::at_level(Level(4));
    for (number, kind) in (1..).zip([KeyKind::Symmetric, signing(SigningSpec::P256), HMAC]) {
        create(&mut node, number, kind).unwrap();
    }
    (node, [1, 2, 3].map(key))
}

fn allowing(operation: GrantOperation) -> Arc<GrantSettings> {
    let terms = terms(None, "arn:aws:iam::123456789012:user/ann", None);
    Arc::new(GrantSettings { operations: vec![operation], ..terms.as_ref().clone() })
}

#[test]
fn new_kinds_and_grant_operations_require_level_4() {
    let mut node = Node::at_level(Level(3));
    let symmetric = node.create_key(1);
    for outcome in [
        create(&mut node, 2, signing(SigningSpec::P256)),
        create(&mut node, 3, HMAC),
        node.change_key(symmetric, grant(1, &allowing(GrantOperation::Sign))),
    ] {
        let (code, message) = refused(&outcome);
        assert!(code == ErrorCode::InvalidRequest && message.contains("needs level 4"), "{message}");
    }
}

#[test]
fn secret_cannot_use_signing_or_hmac_key() {
    let (mut node, [_, signing, hmac]) = node_with_keys();
    node.create("a", "1", Some("v")).unwrap();
    for key in [signing, hmac] {
        let value = sealed_under("v", KeyVersion { key, material: 1 });
        let kms_key_id = Some(KmsKeyId::from(format!("arn:aws:kms:us-east-1:123456789012:key/{key}").as_str()));
        let replica = ReplicaRegion {
            region: namespace_of("eu-west-1").region,
            kms_key_id: kms_key_id.clone(),
            key_alias: None,
            wraps: None,
            lacks_key: false,
        };
        let add_replicas = AddReplicas { regions: vec![replica], force: None };
        let empty = node.create_command("b", "1", None);
        for command in [
            Command::CreateSecret(CreateSecret { value: Some(value.clone()), ..empty.clone() }),
            Command::CreateSecret(CreateSecret { kms_key_id: kms_key_id.clone(), ..empty.clone() }),
            Command::CreateSecret(CreateSecret { add_replicas, ..empty }),
            Command::PutSecretValue(PutSecretValue { value, ..node.put_command("a", "2", "v", "AWSCURRENT") }),
            Command::UpdateSecret(UpdateSecret { kms_key_id, ..node.update_command("a", "2", None) }),
        ] {
            assert_eq!(refused_by_key(&node.run(command)), KeyRefusal::WrongUsage);
        }
    }
    assert_eq!((node.state.secret_count(), node.secret("a").versions.len()), (1, 1));
}

#[test]
fn only_encryption_keys_rotate_or_belong_to_the_service() {
    let (mut node, [_, signing, hmac]) = node_with_keys();
    for key in [signing, hmac] {
        for change in [KeyChange::Rotation(Some(90)), rotate(2, RotationKind::OnDemand), KeyChange::Rewrap] {
            assert_eq!(refused_by_key(&node.change_key(key, change)), KeyRefusal::WrongUsage);
        }
    }
    let hmac = CreateKey { kind: HMAC, ..create_key_command(4) };
    let rotating = CreateKey { rotation_period_days: Some(90), ..hmac.clone() };
    for create in [rotating, CreateKey { manager: KeyManager::Service, ..hmac }] {
        assert_eq!(refused_by_key(&node.run(Command::CreateKey(create))), KeyRefusal::WrongUsage);
    }
}

#[test]
fn alias_keeps_its_usage() {
    let (mut node, [symmetric, p256, hmac]) = node_with_keys();
    create(&mut node, 4, signing(SigningSpec::Rsa2048)).unwrap();
    node.create_alias("release", p256).unwrap();
    for other in [symmetric, hmac] {
        assert_eq!(refused_by_key(&node.update_alias("release", other)), KeyRefusal::WrongUsage);
    }
    node.update_alias("release", key(4)).unwrap();
}

#[test]
fn grant_must_fit_the_kind() {
    let (mut node, keys) = node_with_keys();
    let cases = [
        (GrantOperation::Encrypt, [true, false, false]),
        (GrantOperation::Sign, [false, true, false]),
        (GrantOperation::VerifyMac, [false, false, true]),
        (GrantOperation::DescribeKey, [true; 3]),
    ];
    for (number, (operation, expected)) in (1..).zip(cases) {
        let accepted = keys.map(|key| node.change_key(key, grant(number, &allowing(operation))).is_ok());
        assert_eq!(accepted, expected, "{operation:?}");
    }
    let constraints = GrantConstraints { subset: Some([("a".into(), "b".into())].into()), equals: None };
    let constrained = Arc::new(GrantSettings { constraints, ..allowing(GrantOperation::Sign).as_ref().clone() });
    assert_eq!(refused_by_key(&node.change_key(keys[1], grant(9, &constrained))), KeyRefusal::WrongUsage);
}

#[test]
fn all_kinds_share_the_key_quota() {
    let (mut node, _) = node_with_keys();
    node.run(Command::SetQuota(SetQuota { quota: Quota::KeysPerRegion, value: 3 })).unwrap();
    assert_eq!(refused_by_key(&create(&mut node, 4, HMAC)), KeyRefusal::KeyQuota);
}

#[test]
fn key_blocks_downgrade_until_it_is_purged() {
    let (mut node, [_, signing, hmac]) = node_with_keys();
    node.change_key(signing, grant(1, &allowing(GrantOperation::Sign))).unwrap();
    node.change_key(hmac, KeyChange::ScheduleDeletion { window_days: 7 }).unwrap();
    assert_eq!(node.state.records_above(Level(3)).len(), 3);
    let downgrade = Command::SetLevel(SetLevel { from: Level(4), to: Level(3), held: true });
    node.change_key(signing, KeyChange::ScheduleDeletion { window_days: 7 }).unwrap();
    assert!(node.run(downgrade.clone()).is_err());
    node.pass(8 * 24 * HOUR_MS);
    node.run(Command::PurgeKeys(PurgeKeys { keys: vec![signing, hmac], not_after: node.now })).unwrap();
    node.run(downgrade).unwrap();
}
