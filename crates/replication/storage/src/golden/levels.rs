//! Golden tests for cluster levels.

use std::sync::Arc;

use state::{
    Bootstrap, ChangeRotation, Command, CreateKey, EncryptionKey, KeyKind, LabelEvent, LabelHistory, Level, Quota,
    Quotas, Record, RecordKey, RecordKind, RepairTime, RestoreSecret, RotationChange, SetDefaultQuota, SetLevel,
    SetQuota, Upgrade,
};
use types::{HmacSpec, SigningSpec, Timestamp};

use super::keys::{key_commands, key_records};
use super::{Golden, arn, commands, envelope_of, rotations, version_id};
use crate::codec::{decode_envelope, decode_record, encode_envelope, encode_record};

#[test]
fn levels_match_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/levels.txt"));
    let Some((_, Command::Bootstrap(first))) = commands().into_iter().next() else { panic!("no bootstrap") };
    let set = |from, to, held| Command::SetLevel(SetLevel { from: Level(from), to: Level(to), held });
    for (name, command) in [
        ("bootstrap-at-level-2", Command::Bootstrap(Bootstrap { level: Level(2), ..first })),
        ("raise-to-level-2", set(1, 2, false)),
        ("hold-level-2", set(2, 2, true)),
        ("fall-to-level-1", set(2, 1, false)),
    ] {
        let envelope = envelope_of(command);
        golden.check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden.bytes(name)), Ok(envelope), "{name}");
    }

    let key = RecordKey { kind: RecordKind::Upgrade, id: 0, part: 0 };
    for (name, level, held) in [("level-2", 2, false), ("level-3-held", 3, true)] {
        let record = Record::Upgrade(Arc::new(Upgrade { level: Level(level), held }));
        golden.check(name, &encode_record(&record));
        assert_eq!(decode_record(key, golden.bytes(name)), Ok(record), "{name}");
    }
}

#[test]
fn level_4_commands_match_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/level-4-commands.txt"));
    let set = |quota| Command::SetQuota(SetQuota { quota, value: 300 });
    for (name, command) in [
        ("set-stored-bytes", set(Quota::StoredBytes)),
        ("set-stored-bytes-per-account", set(Quota::StoredBytesPerAccount)),
        ("repair-time", Command::RepairTime(RepairTime { agreed: Timestamp::from_millis(300) })),
    ] {
        let envelope = envelope_of(command);
        golden.check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden.bytes(name)), Ok(envelope), "{name}");
    }
}

#[test]
fn level_5_matches_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/level-5.txt"));
    let allow = ChangeRotation { target: arn(), token: version_id('d'), change: RotationChange::AllowReset };
    for (name, command) in [
        ("set-default-quota", Command::SetDefaultQuota(SetDefaultQuota { stored_bytes: 300 })),
        ("allow-password-reset", Command::ChangeRotation(allow)),
    ] {
        let envelope = envelope_of(command);
        golden.check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden.bytes(name)), Ok(envelope), "{name}");
    }

    let record = Record::Quotas(Arc::new(Quotas { default_stored_bytes: Some(300), ..Quotas::default() }));
    golden.check("default-quota", &encode_record(&record));
    let key = RecordKey { kind: RecordKind::Quotas, id: 0, part: 0 };
    assert_eq!(decode_record(key, golden.bytes("default-quota")), Ok(record));
}

#[test]
fn level_6_matches_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/level-6.txt"));
    let at = |url: &str| state::RotatorSettings {
        kind: state::RotatorKind::Grpc { url: url.into() },
        ca: None,
        timeout_ms: 300_000,
        at_once: 1,
    };
    let update = state::UpdateRotator {
        namespace: super::namespace(),
        name: "own".into(),
        from: at("https://g:7500"),
        to: at("https://h:7500"),
    };
    let envelope = envelope_of(Command::UpdateRotator(update));
    golden.check("update-rotator", &encode_envelope(&envelope));
    assert_eq!(decode_envelope(golden.bytes("update-rotator")), Ok(envelope));
}

#[test]
fn level_7_matches_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/level-7.txt"));
    let event = |part, seconds| LabelEvent { part, at: super::at(seconds) };
    let history = LabelHistory { current: vec![event(1, 1), event(2, 2)], unlabelled: vec![event(1, 3)] };
    let [_, mut record] = super::rotated_secrets();
    let secret = Arc::make_mut(&mut record.secret);
    Arc::make_mut(&mut secret.details).label_history = Some(Arc::new(history));
    Arc::make_mut(secret.rotation.as_mut().unwrap()).disabled_by_deletion = true;

    let record = Record::Secret(record);
    golden.check("restored-secret", &encode_record(&record));
    let key = RecordKey { kind: RecordKind::Secret, id: 9, part: 0 };
    assert_eq!(decode_record(key, golden.bytes("restored-secret")), Ok(record));
}

#[test]
fn level_8_matches_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/level-8.txt"));
    let discard = ChangeRotation { target: arn(), token: version_id('d'), change: RotationChange::Discard };
    for (name, command) in [
        ("restore-and-resume", Command::RestoreSecret(RestoreSecret { target: arn(), resume_rotation: true })),
        ("discard-rotation", Command::ChangeRotation(discard)),
    ] {
        assert_eq!(command.level(), Level(8));
        let envelope = envelope_of(command);
        golden.check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden.bytes(name)), Ok(envelope));
    }
}

#[test]
fn retirements_match_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/level-8.txt"));
    for (name, command) in rotations::level_8_commands() {
        assert_eq!(command.level(), Level(8), "{name}");
        let envelope = envelope_of(command);
        golden.check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden.bytes(name)), Ok(envelope), "{name}");
    }
    let record = rotations::retirement();
    golden.check("retirement", &encode_record(&record));
    let key = RecordKey { kind: RecordKind::Retirement, id: 9, part: 0 };
    assert_eq!(decode_record(key, golden.bytes("retirement")), Ok(record));
}

#[test]
fn first_value_condition_matches_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/level-8.txt"));
    let command = Command::PutSecretValue(state::PutSecretValue {
        target: arn(),
        token: version_id('b'),
        value: super::value(),
        stages: Vec::new(),
        expected_current: Some(state::ExpectedCurrent::NoValue),
    });
    assert_eq!(command.level(), Level(8));
    let envelope = envelope_of(command);
    golden.check("put-first-value", &encode_envelope(&envelope));
    assert_eq!(decode_envelope(golden.bytes("put-first-value")), Ok(envelope));
}

#[test]
fn token_revocation_matches_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/level-5.txt"));
    let sealed: Arc<[u8]> = [7].into();
    let set = state::SetKeyring {
        revision: 2,
        sealed: sealed.clone(),
        terms: [].into(),
        retires: false,
        revokes_tokens_before: Some(3),
    };
    let envelope = envelope_of(Command::SetKeyring(set));
    golden.check("revoke-tokens", &encode_envelope(&envelope));
    assert_eq!(decode_envelope(golden.bytes("revoke-tokens")), Ok(envelope));

    let at = Timestamp::from_millis(5);
    let token_revocation = Some(state::TokenRevocation { term: 3, index: 4, at });
    let keyring =
        state::Keyring { revision: 2, sealed, terms: [].into(), at, index: 4, retired_at: 0, token_revocation };
    let record = Record::Keyring(Arc::new(keyring));
    golden.check("token-revocation", &encode_record(&record));
    let key = RecordKey { kind: RecordKind::Keyring, id: 0, part: 0 };
    assert_eq!(decode_record(key, golden.bytes("token-revocation")), Ok(record));
}

#[test]
fn key_kinds_match_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/key-kinds.txt"));
    let command = key_commands().into_iter().find(|(name, _)| *name == "create-bare-key");
    let Some((_, Command::CreateKey(create))) = command else { panic!("no CreateKey") };
    let (_, key) = key_records().into_iter().find(|(name, _)| *name == "key-of-every-region").unwrap();
    let signing = KeyKind::Signing { spec: SigningSpec::P256, public_key: b"public key"[..].into() };
    for (name, kind) in [("signing-key", signing), ("hmac-key", KeyKind::Hmac(HmacSpec::Sha256))] {
        let envelope = envelope_of(Command::CreateKey(CreateKey { kind: kind.clone(), ..create.clone() }));
        golden.check(&format!("create-{name}"), &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden.bytes(&format!("create-{name}"))), Ok(envelope), "{name}");

        let record = Record::EncryptionKey(Arc::new(EncryptionKey { kind, ..key.clone() }));
        golden.check(name, &encode_record(&record));
        let record_key = RecordKey { kind: RecordKind::EncryptionKey, id: key.uid, part: 0 };
        assert_eq!(decode_record(record_key, golden.bytes(name)), Ok(record), "{name}");
    }
}
