//! Golden fixtures for KMS keys, aliases, grants and their changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use state::{
    Alias, Applied, ChangeKey, Command, CreateAlias, CreateKey, DeleteAlias, DestroyedKey, Document, EncryptionKey,
    EndedGrant, Grant, GrantConstraints, GrantId, GrantOperation, GrantSettings, KeyChange, KeyKind, KeyManager,
    KeyRefusal, KeyRotation, KeyState, KeyVersion, MaterialRotation, NewGrant, Outcome, PurgeKeys, Record, RecordKey,
    RecordKind, Refusal, ReplicaWrap, ReplicateSecretToRegions, Reseal, Resealed, Rewrap, RewrapDataKeys, RewrapJob,
    RotateKey, RotationKind, SealedKey, SecretUid, SetKeyring, UpdateAlias, UpdateSecret, VersionWrap, VersionWraps,
    WrapForReplica,
};
use types::{AccessKeyId, AliasName, KeyId, Principal, UniqueId};

use super::{
    account, arn, at, key_id, namespace, policy, region, replicas, replicated_value, sealed_bytes, tags, version_id,
};

pub(super) fn key_commands() -> Vec<(&'static str, Command)> {
    let create = CreateKey {
        namespace: namespace(),
        key: key_id(),
        material: sealed_bytes("sealed material"),
        manager: KeyManager::Customer,
        kind: KeyKind::Symmetric,
        alias: Some(alias_name()),
        description: "for databases".into(),
        policy: Some(policy()),
        tags: tags(),
        rotation_period_days: Some(365),
    };
    let bare = CreateKey {
        manager: KeyManager::Service,
        alias: None,
        description: "".into(),
        policy: None,
        tags: Vec::new(),
        rotation_period_days: None,
        ..create.clone()
    };
    let change = |change| Command::ChangeKey(ChangeKey { key: key_id(), change });
    let rotate = |kind| KeyChange::Rotate(RotateKey { number: 3, material: sealed_bytes("sealed material"), kind });
    let to = KeyVersion { key: key_id(), material: 3 };
    let rewrapped = VersionWrap {
        version: version_id('f'),
        from: KeyVersion { key: KeyId(*b"golden-key-id--2"), material: 1 },
        wrapped_key: Some(sealed_bytes("data key wrapped anew")),
    };
    let update = UpdateSecret {
        target: arn(),
        token: version_id('e'),
        description: None,
        kms_key_id: Some("alias/own".into()),
        key_alias: None,
        value: None,
        rewrap: Some(VersionWraps { by: to, versions: vec![rewrapped] }),
        expected_current: None,
    };
    let by_alias =
        UpdateSecret { key_alias: Some(alias_name()), value: Some(replicated_value()), rewrap: None, ..update.clone() };
    let wrap = |last, wrapped_key| VersionWrap { version: version_id(last), from: to, wrapped_key };
    let wraps =
        VersionWraps { by: to, versions: vec![wrap('e', Some(sealed_bytes("wrapped there"))), wrap('f', None)] };
    let mut add = replicas();
    for region in &mut add.regions {
        region.key_alias = Some(alias_name());
        region.wraps = Some(wraps.clone());
    }
    let replicate = ReplicateSecretToRegions { target: arn(), add };
    let for_replica = WrapForReplica {
        replica: SecretUid(300),
        by: to,
        wraps: vec![ReplicaWrap { part: 2, from: to, wrapped_key: sealed_bytes("wrapped there") }],
    };
    let rewrap = Rewrap { secret: SecretUid(9), part: 2, from: 1, wrapped_key: sealed_bytes("data key wrapped anew") };
    let step = RewrapDataKeys {
        to,
        cursor: SecretUid(9),
        next: Some(SecretUid(300)),
        secrets: 12,
        failed: 1,
        rewraps: vec![rewrap],
    };
    let last = RewrapDataKeys { next: None, secrets: 0, failed: 0, rewraps: Vec::new(), ..step.clone() };
    let keyring = |terms, retires| {
        Command::SetKeyring(SetKeyring {
            revision: 2,
            sealed: sealed_bytes("a sealed keyring"),
            terms,
            retires,
            revokes_tokens_before: None,
        })
    };
    let resealed = |key| Resealed { key, from: sealed_bytes("under term 1"), to: sealed_bytes("under term 2") };
    let material = SealedKey::Material { key: key_id(), number: 3 };
    let resealed = [SealedKey::Idempotency, SealedKey::AccessKey(AccessKeyId::parse("AKIAGOLDEN").unwrap()), material]
        .map(resealed)
        .to_vec();
    vec![
        ("create-key", Command::CreateKey(create)),
        ("create-bare-key", Command::CreateKey(bare)),
        ("update-key-description", change(KeyChange::Description("for queues".into()))),
        ("enable-key", change(KeyChange::Enable)),
        ("disable-key", change(KeyChange::Disable)),
        ("schedule-key-deletion", change(KeyChange::ScheduleDeletion { window_days: 7 })),
        ("cancel-key-deletion", change(KeyChange::CancelDeletion)),
        ("enable-key-rotation", change(KeyChange::Rotation(Some(90)))),
        ("disable-key-rotation", change(KeyChange::Rotation(None))),
        ("rotate-key-on-demand", change(rotate(RotationKind::OnDemand))),
        ("rotate-key", change(rotate(RotationKind::Automatic))),
        ("put-key-policy", change(KeyChange::Policy(policy()))),
        ("tag-key", change(KeyChange::Tag(tags()))),
        ("untag-key", change(KeyChange::Untag(vec!["team".into(), "empty".into()]))),
        (
            "create-grant",
            change(KeyChange::Grant(NewGrant {
                id: grant_id(),
                terms: Arc::new(grant_settings()),
                keeps_principals: false,
            })),
        ),
        ("revoke-grant", change(KeyChange::Revoke(grant_id()))),
        ("retire-grant", change(KeyChange::Retire(grant_id()))),
        ("rewrap-key", change(KeyChange::Rewrap)),
        (
            "create-alias",
            Command::CreateAlias(CreateAlias { namespace: namespace(), name: alias_name(), key: key_id() }),
        ),
        (
            "update-alias",
            Command::UpdateAlias(UpdateAlias { namespace: namespace(), name: alias_name(), key: key_id() }),
        ),
        ("delete-alias", Command::DeleteAlias(DeleteAlias { namespace: namespace(), name: alias_name() })),
        ("purge-keys", Command::PurgeKeys(PurgeKeys { keys: vec![key_id()], not_after: at(60) })),
        ("update-key-of-secret", Command::UpdateSecret(update)),
        ("rewrap-data-keys", Command::RewrapDataKeys(step)),
        ("rewrap-last-data-keys", Command::RewrapDataKeys(last)),
        ("update-key-by-alias", Command::UpdateSecret(by_alias)),
        ("replicate-with-wraps", Command::ReplicateSecretToRegions(replicate)),
        ("wrap-for-replica", Command::WrapForReplica(for_replica)),
        ("set-keyring", keyring(sealed_bytes("sealed terms"), false)),
        ("set-keyring-without-terms", keyring(sealed_bytes(""), false)),
        ("set-keyring-that-retires-terms", keyring(sealed_bytes(""), true)),
        ("reseal", Command::Reseal(Reseal { keys: resealed })),
    ]
}

fn alias_name() -> AliasName {
    AliasName::parse("alias/own").unwrap()
}

fn grant_id() -> GrantId {
    GrantId(*b"golden-grant-id-of-32-bytes-----")
}

fn grant_settings() -> GrantSettings {
    let context = |value: &str| [("stage".into(), value.into()), ("tenant".into(), "ä".into())].into();
    GrantSettings {
        name: Some("reader".into()),
        grantee: "arn:aws:iam::000000000042:role/reader".into(),
        retiring: Some("arn:aws:iam::000000000042:root".into()),
        operations: vec![GrantOperation::Decrypt, GrantOperation::DescribeKey],
        constraints: GrantConstraints { subset: Some(context("prod")), equals: Some(context("")) },
    }
}

/// Returns keys in every state, with the names of their golden entries.
pub(super) fn key_records() -> Vec<(&'static str, EncryptionKey)> {
    let rotation = |at, kind| MaterialRotation { at, kind };
    let key = EncryptionKey {
        uid: 3,
        id: key_id(),
        account: account(),
        region: Some(region("us-west-2")),
        manager: KeyManager::Customer,
        kind: KeyKind::Symmetric,
        state: KeyState::Enabled,
        created: at(0),
        description: "for databases".into(),
        policy: Some(Document::of_resource(policy(), Vec::new())),
        tags: tags(),
        rotation: Some(KeyRotation { period_days: 365, counted_from: at(1) }),
        material: vec![sealed_bytes("material 1"), sealed_bytes("material 2"), sealed_bytes("material 3")],
        rotations: vec![rotation(at(1), RotationKind::Automatic), rotation(at(2), RotationKind::OnDemand)],
        changed_at: 300,
        narrowed_at: 300,
        tagged_at: 300,
        ended_grants: Vec::new(),
    };
    let ended = EndedGrant { grantee: "arn:aws:iam::000000000042:role/reader".into(), at: 299 };
    let going = KeyState::PendingDeletion { ends: at(60), window_days: 7 };
    let disabled = EncryptionKey { state: KeyState::Disabled, rotation: None, ..key.clone() };
    let of_every_region = EncryptionKey {
        region: None,
        manager: KeyManager::Service,
        description: "".into(),
        policy: None,
        tags: Vec::new(),
        rotation: None,
        material: vec![sealed_bytes("material 1")],
        rotations: Vec::new(),
        ..key.clone()
    };
    vec![
        ("key-going", EncryptionKey { state: going, ..key.clone() }),
        (
            "key-with-history",
            EncryptionKey { narrowed_at: 200, tagged_at: 0, ended_grants: vec![ended], ..key.clone() },
        ),
        ("key", key),
        ("disabled-key", disabled),
        ("key-of-every-region", of_every_region),
    ]
}

/// Returns all key-related records.
pub(super) fn records_of_keys() -> Vec<(&'static str, RecordKey, Record)> {
    let key = |kind, id| RecordKey { kind, id, part: 0 };
    let alias = Alias {
        uid: 12,
        namespace: namespace(),
        name: alias_name(),
        key: key_id(),
        created: at(0),
        updated: at(1),
        changed_at: 300,
    };
    let grant = Grant {
        uid: 13,
        id: grant_id(),
        key: key_id(),
        terms: Arc::new(grant_settings()),
        issuer: Principal::Root(account()),
        created: at(1),
        principals: Vec::new(),
    };
    let bare_settings = GrantSettings {
        name: None,
        retiring: None,
        operations: Vec::new(),
        constraints: GrantConstraints::default(),
        ..grant_settings()
    };
    let bare_grant = Grant { terms: Arc::new(bare_settings), ..grant.clone() };
    let reader = UniqueId::parse("AROABAHPMEFOAJEFOUJUZ").unwrap();
    let named_grant = Grant { principals: vec![(bare_grant.terms.grantee.clone(), reader)], ..bare_grant.clone() };
    let empty = Some(BTreeMap::new());
    let empty_terms =
        GrantSettings { constraints: GrantConstraints { subset: empty.clone(), equals: empty }, ..grant_settings() };
    let empty_grant = Grant { terms: Arc::new(empty_terms), ..grant.clone() };
    let destroyed = DestroyedKey {
        uid: 14,
        id: key_id(),
        account: account(),
        region: Some(region("us-west-2")),
        at: at(60),
        index: 300,
    };
    let job = RewrapJob {
        key_uid: 3,
        key: key_id(),
        material: 3,
        started: at(1),
        cursor: SecretUid(300),
        secrets: 12,
        rewrapped: 11,
        failed: 1,
        finished: None,
    };
    let keyring = state::Keyring {
        revision: 2,
        sealed: sealed_bytes("a sealed keyring"),
        terms: sealed_bytes("sealed terms"),
        at: at(1),
        index: 300,
        retired_at: 0,
        token_revocation: None,
    };
    let after_retirement = state::Keyring { retired_at: 300, ..keyring.clone() };
    let everywhere = DestroyedKey { region: None, ..destroyed.clone() };
    let finished = RewrapJob { finished: Some(at(2)), ..job.clone() };
    let without_terms = state::Keyring { terms: sealed_bytes(""), ..keyring.clone() };
    let mut records: Vec<_> = (key_records().into_iter())
        .map(|(name, record)| (name, key(RecordKind::EncryptionKey, 3), Record::EncryptionKey(Arc::new(record))))
        .collect();
    records.extend([
        ("alias", key(RecordKind::Alias, 12), Record::Alias(Arc::new(alias))),
        ("grant", key(RecordKind::Grant, 13), Record::Grant(Arc::new(grant))),
        ("bare-grant", key(RecordKind::Grant, 13), Record::Grant(Arc::new(bare_grant))),
        ("grant-with-empty-contexts", key(RecordKind::Grant, 13), Record::Grant(Arc::new(empty_grant))),
        ("grant-with-principals", key(RecordKind::Grant, 13), Record::Grant(Arc::new(named_grant))),
        ("destroyed-key", key(RecordKind::DestroyedKey, 14), Record::DestroyedKey(Arc::new(destroyed))),
        (
            "destroyed-key-of-every-region",
            key(RecordKind::DestroyedKey, 14),
            Record::DestroyedKey(Arc::new(everywhere)),
        ),
        ("rewrap", key(RecordKind::Rewrap, 3), Record::Rewrap(Arc::new(job))),
        ("finished-rewrap", key(RecordKind::Rewrap, 3), Record::Rewrap(Arc::new(finished))),
        ("keyring", key(RecordKind::Keyring, 0), Record::Keyring(Arc::new(keyring))),
        ("keyring-without-terms", key(RecordKind::Keyring, 0), Record::Keyring(Arc::new(without_terms))),
        ("keyring-after-retirement", key(RecordKind::Keyring, 0), Record::Keyring(Arc::new(after_retirement))),
    ]);
    records
}

pub(super) fn key_outcomes() -> Vec<(&'static str, Outcome)> {
    vec![
        ("key-changed", Ok(Applied::KeyChanged { key: key_id() })),
        ("key-deletion-scheduled", Ok(Applied::KeyDeletionScheduled { key: key_id(), deletion_date: at(60) })),
        ("key-rotated", Ok(Applied::KeyRotated { key: key_id(), material: 3 })),
        ("granted", Ok(Applied::Granted { key: key_id(), grant: grant_id() })),
        ("rewrapped", Ok(Applied::Rewrapped { count: 300 })),
        ("keyring-set", Ok(Applied::KeyringSet { revision: 2 })),
        ("resealed", Ok(Applied::Resealed)),
        ("key-disabled", Err(Refusal::Key(KeyRefusal::Disabled))),
        ("key-pending-deletion", Err(Refusal::Key(KeyRefusal::PendingDeletion))),
        ("key-not-pending-deletion", Err(Refusal::Key(KeyRefusal::NotPendingDeletion))),
        ("key-of-the-service", Err(Refusal::Key(KeyRefusal::OfTheService))),
        ("alias-exists", Err(Refusal::Key(KeyRefusal::AliasExists))),
        ("alias-reserved", Err(Refusal::Key(KeyRefusal::AliasReserved))),
        ("key-quota", Err(Refusal::Key(KeyRefusal::KeyQuota))),
        ("alias-quota", Err(Refusal::Key(KeyRefusal::AliasQuota))),
        ("grant-quota", Err(Refusal::Key(KeyRefusal::GrantQuota))),
        ("tag-quota", Err(Refusal::Key(KeyRefusal::TagQuota))),
        ("policy-too-long", Err(Refusal::Key(KeyRefusal::PolicyTooLong))),
        ("on-demand-rotation-quota", Err(Refusal::Key(KeyRefusal::OnDemandRotationQuota))),
        ("material-quota", Err(Refusal::Key(KeyRefusal::MaterialQuota))),
        ("keyring-too-long", Err(Refusal::Key(KeyRefusal::KeyringTooLong))),
    ]
}
