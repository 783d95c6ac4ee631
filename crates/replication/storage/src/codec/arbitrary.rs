//! Proptest strategies for every encodable type.

mod accounts;
mod audit_anchors;
mod authorities;
mod backups;
mod history;
mod identity;
mod joins;
mod levels;
mod restore;
mod rotations;
mod settings;
mod sso;

use std::sync::Arc;

use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use state::{
    Access, AddReplicas, Alias, Applied, Boot, Boots, Bootstrap, CancelRotateSecret, ChangeKey, Command, Counters,
    CreateAlias, CreateKey, CreateSecret, DataId, DeleteAlias, DeleteMode, DeleteResourcePolicy, DeleteSecret,
    Deletion, DestroyedKey, EncryptionKey, EndedGrant, Envelope, Grant, GrantConstraints, GrantId, GrantOperation,
    GrantSettings, IdentityApplied, IdentityRefusal, KeyChange, KeyKind, KeyManager, KeyRefusal, KeyRotation, KeyState,
    KeyVersion, Keyring, KmsKeyId, LabelEvent, LabelHistory, MarkReverted, MaterialRotation, NewGrant, NodeBoot,
    Outcome, Proposal, ProposalResult, Purge, PurgeKeys, PutResourcePolicy, PutSecretValue, Record, RecordKey,
    RecordKind, Refusal, RegionStatus, RegionWrap, RegionWraps, RegisterBoot, RemoveRegionsFromReplication, Replica,
    ReplicaRegion, ReplicaStatus, ReplicaWrap, ReplicateSecretToRegions, Reseal, Resealed, ResourcePolicy,
    RestoreSecret, Rewrap, RewrapDataKeys, RewrapJob, RotateKey, RotateSecret, Rotation, RotationKind, RotationRules,
    RotationSchedule, SealedKey, SealedValue, Secret, SecretDetails, SecretRecord, SecretUid, SetKeyring,
    StopReplicationToReplica, TagResource, Touch, UntagResource, UpdateAlias, UpdateSecret, UpdateSecretVersionStage,
    Version, VersionPart, VersionWrap, VersionWraps, Versions, WrapForReplica,
};
use state::{Quota, Quotas, SetDefaultQuota, SetQuota};
use types::{
    AccessKeyId, AccountId, AliasName, ApiError, ErrorCode, KeyId, Namespace, NodeId, ProposalId, Region, SecretArn,
    SecretName, StagingLabel, Tag, Timestamp, ValueKind, VersionId,
};

use super::CheckpointHead;
use crate::head::Head;
use crate::log::LogId;

pub(crate) fn record_kind() -> impl Strategy<Value = RecordKind> {
    proptest::sample::select((0..=u8::MAX).filter_map(RecordKind::of_number).collect::<Vec<_>>())
}

pub(crate) fn record_key() -> impl Strategy<Value = RecordKey> {
    // Mix a small range, so that keys collide, with the full range.
    let number = || prop_oneof![0..3_u64, any::<u64>()];
    (record_kind(), number(), number()).prop_map(|(kind, id, part)| RecordKey { kind, id, part })
}

fn bytes() -> impl Strategy<Value = Arc<[u8]>> {
    vec(any::<u8>(), 1..200).prop_map(Arc::from)
}

fn account() -> impl Strategy<Value = AccountId> {
    (0..=999_999_999_999_u64).prop_map(|number| AccountId::from_number(number).unwrap())
}

fn access_key_id() -> impl Strategy<Value = AccessKeyId> {
    "[A-Za-z0-9]{4,128}".prop_map(|text| AccessKeyId::parse(&text).unwrap())
}

fn key_id() -> impl Strategy<Value = KeyId> {
    any::<[u8; 16]>().prop_map(KeyId)
}

fn proposal_id() -> impl Strategy<Value = ProposalId> {
    any::<[u8; 16]>().prop_map(ProposalId)
}

fn timestamp() -> impl Strategy<Value = Timestamp> {
    any::<u64>().prop_map(Timestamp::from_millis)
}

fn namespace() -> impl Strategy<Value = Namespace> {
    (account(), "[a-z0-9-]{1,128}")
        .prop_map(|(account, region)| Namespace { account, region: Region::parse(&region).unwrap() })
}

fn name() -> impl Strategy<Value = SecretName> {
    "[A-Za-z0-9/_+=.@!-]{1,512}".prop_map(|text| SecretName::parse(&text).unwrap())
}

fn arn() -> impl Strategy<Value = SecretArn> {
    (namespace(), name(), "[A-Za-z0-9]{6}")
        .prop_map(|(namespace, name, suffix)| SecretArn::new(&namespace, &name, &suffix))
}

fn version_id() -> impl Strategy<Value = VersionId> {
    "\\PC{32,64}".prop_map(|text| VersionId::parse(&text).unwrap())
}

fn label() -> impl Strategy<Value = StagingLabel> {
    prop_oneof![
        Just(StagingLabel::Current),
        Just(StagingLabel::Pending),
        Just(StagingLabel::Previous),
        "\\PC{1,256}".prop_map(|text| StagingLabel::parse(&text).unwrap()),
    ]
}

fn text() -> impl Strategy<Value = Option<Arc<str>>> {
    option::of("\\PC{0,300}".prop_map(Arc::from))
}

fn tags() -> impl Strategy<Value = Vec<Tag>> {
    let tag = ("\\PC{0,128}", "\\PC{0,256}").prop_map(|(key, value)| Tag { key: key.into(), value: value.into() });
    vec(tag, 0..4)
}

fn sealed_value() -> impl Strategy<Value = SealedValue> {
    let kind = prop_oneof![Just(ValueKind::String), Just(ValueKind::Binary)];
    (kind, key_id(), any::<u32>(), bytes(), bytes(), any::<[u8; 32]>(), region_wraps()).prop_map(
        |(kind, key, material, wrapped_key, ciphertext, fingerprint, replica_wraps)| SealedValue {
            kind,
            key,
            material,
            ciphertexts: state::Ciphertexts::new(&wrapped_key, &ciphertext),
            replica_wraps,
            fingerprint,
        },
    )
}

fn region_wraps() -> impl Strategy<Value = RegionWraps> {
    btree_map("[a-z0-9-]{1,20}", (key_version(), bytes()), 0..3).prop_map(|wraps| {
        let wrap = |(region, (by, wrapped_key)): (String, _)| RegionWrap {
            region: Region::parse(&region).unwrap(),
            by,
            wrapped_key,
        };
        RegionWraps::new(wraps.into_iter().map(wrap).collect()).unwrap()
    })
}

fn version_wraps() -> impl Strategy<Value = VersionWraps> {
    let wrap = (version_id(), key_version(), option::of(bytes()))
        .prop_map(|(version, from, wrapped_key)| VersionWrap { version, from, wrapped_key });
    (key_version(), vec(wrap, 0..3)).prop_map(|(by, versions)| VersionWraps { by, versions })
}

fn wrap_for_replica() -> impl Strategy<Value = WrapForReplica> {
    let wrap = (any::<u64>(), key_version(), bytes()).prop_map(|(part, from, wrapped_key)| ReplicaWrap {
        part,
        from,
        wrapped_key,
    });
    (any::<u64>(), key_version(), vec(wrap, 0..3)).prop_map(|(replica, by, wraps)| WrapForReplica {
        replica: SecretUid(replica),
        by,
        wraps,
    })
}

fn bootstrap() -> impl Strategy<Value = Bootstrap> {
    let default_key = (key_id(), bytes());
    (account(), access_key_id(), bytes(), "\\PC{0,100}", bytes(), default_key, levels::level()).prop_map(
        |(
            account,
            access_key_id,
            access_key_secret,
            uri,
            idempotency_key,
            (default_key, default_key_material),
            level,
        )| {
            Bootstrap {
                account,
                access_key_id,
                access_key_secret,
                root_certificate_uri: uri.into(),
                idempotency_key,
                default_key,
                default_key_material,
                level,
            }
        },
    )
}

fn kms_key_id() -> impl Strategy<Value = Option<KmsKeyId>> {
    option::of((".{0,8}", text()).prop_map(|(arn, given)| KmsKeyId { arn: arn.into(), given }))
}

fn create_secret() -> impl Strategy<Value = CreateSecret> {
    let value = (option::of(alias_name()), option::of(sealed_value()), add_replicas());
    (namespace(), name(), arn(), version_id(), text(), kms_key_id(), tags(), value).prop_map(
        |(namespace, name, arn, token, description, kms_key_id, tags, (key_alias, value, add_replicas))| CreateSecret {
            key_alias,
            namespace,
            name,
            arn,
            token,
            description,
            kms_key_id,
            tags,
            value,
            add_replicas,
        },
    )
}

fn region() -> impl Strategy<Value = Region> {
    "[a-z0-9-]{1,20}".prop_map(|text| Region::parse(&text).unwrap())
}

fn add_replicas() -> impl Strategy<Value = AddReplicas> {
    let wraps = (option::of(alias_name()), option::of(version_wraps()), any::<bool>());
    let region = (region(), kms_key_id(), wraps).prop_map(|(region, kms_key_id, (key_alias, wraps, lacks_key))| {
        ReplicaRegion { region, kms_key_id, key_alias, wraps, lacks_key }
    });
    (vec(region, 0..3), option::of(vec(arn(), 0..3))).prop_map(|(regions, force)| AddReplicas { regions, force })
}

fn replica_status() -> impl Strategy<Value = ReplicaStatus> {
    prop_oneof![Just(ReplicaStatus::InSync), Just(ReplicaStatus::NameTaken), Just(ReplicaStatus::NoKey)]
}

fn region_status() -> impl Strategy<Value = RegionStatus> {
    (region(), kms_key_id(), replica_status(), option::of(timestamp())).prop_map(
        |(region, kms_key_id, status, last_accessed)| RegionStatus { region, kms_key_id, status, last_accessed },
    )
}

fn replica() -> impl Strategy<Value = Replica> {
    let dates = (timestamp(), option::of(timestamp()), vec((any::<u64>(), timestamp()), 0..4));
    (any::<(u64, u64)>(), region(), kms_key_id(), replica_status(), dates).prop_map(
        |((uid, primary), region, kms_key_id, status, (created, last_accessed, versions_accessed))| Replica {
            uid: SecretUid(uid),
            primary: SecretUid(primary),
            region,
            kms_key_id,
            created,
            status,
            last_accessed,
            versions_accessed,
        },
    )
}

fn put_secret_value() -> impl Strategy<Value = PutSecretValue> {
    (arn(), version_id(), sealed_value(), vec(label(), 0..4)).prop_map(|(target, token, value, stages)| {
        PutSecretValue { target, token, value, stages, expected_current: None }
    })
}

fn delete_secret() -> impl Strategy<Value = DeleteSecret> {
    let mode = prop_oneof![any::<u32>().prop_map(|days| DeleteMode::Window { days }), Just(DeleteMode::Force)];
    (arn(), mode).prop_map(|(target, mode)| DeleteSecret { target, mode, expected_current: None })
}

fn update_secret() -> impl Strategy<Value = UpdateSecret> {
    let key = (kms_key_id(), option::of(alias_name()));
    (arn(), version_id(), text(), key, option::of(sealed_value()), option::of(version_wraps())).prop_map(
        |(target, token, description, (kms_key_id, key_alias), value, rewrap)| UpdateSecret {
            target,
            token,
            description,
            kms_key_id,
            key_alias,
            value,
            rewrap,
            expected_current: None,
        },
    )
}

fn key_version() -> impl Strategy<Value = KeyVersion> {
    (key_id(), any::<u32>()).prop_map(|(key, material)| KeyVersion { key, material })
}

fn alias_name() -> impl Strategy<Value = AliasName> {
    "alias/[A-Za-z0-9/_-]{1,250}".prop_map(|text| AliasName::parse(&text).unwrap())
}

fn key_manager() -> impl Strategy<Value = KeyManager> {
    prop_oneof![Just(KeyManager::Service), Just(KeyManager::Customer)]
}

fn rotation_kind() -> impl Strategy<Value = RotationKind> {
    prop_oneof![Just(RotationKind::Automatic), Just(RotationKind::OnDemand)]
}

fn grant_id() -> impl Strategy<Value = GrantId> {
    any::<[u8; 32]>().prop_map(GrantId)
}

fn some_text() -> impl Strategy<Value = Arc<str>> {
    "\\PC{0,100}".prop_map(Arc::from)
}

fn grant_settings() -> impl Strategy<Value = Arc<GrantSettings>> {
    let pairs = || option::of(btree_map(some_text(), some_text(), 0..3));
    let operations = proptest::sample::subsequence(GrantOperation::ALL, 0..=GrantOperation::ALL.len());
    (text(), some_text(), text(), operations, pairs(), pairs()).prop_map(
        |(name, grantee, retiring, operations, subset, equals)| {
            let constraints = GrantConstraints { subset, equals };
            Arc::new(GrantSettings { name, grantee, retiring, operations, constraints })
        },
    )
}

fn key_kind() -> impl Strategy<Value = KeyKind> {
    use types::KeySpec;
    (proptest::sample::select(KeySpec::ALL), vec(any::<u8>(), 1..100)).prop_map(|(spec, public_key)| match spec {
        KeySpec::Symmetric => KeyKind::Symmetric,
        KeySpec::Signing(spec) => KeyKind::Signing { spec, public_key: public_key.into() },
        KeySpec::Hmac(spec) => KeyKind::Hmac(spec),
    })
}

fn create_key() -> impl Strategy<Value = CreateKey> {
    let texts = (option::of(alias_name()), some_text(), text(), tags());
    (namespace(), key_id(), bytes(), key_manager(), key_kind(), texts, option::of(any::<u32>())).prop_map(
        |(namespace, key, material, manager, kind, (alias, description, policy, tags), rotation_period_days)| {
            CreateKey {
                namespace,
                key,
                material,
                manager,
                kind,
                alias,
                description,
                policy,
                tags,
                rotation_period_days,
            }
        },
    )
}

fn key_change() -> impl Strategy<Value = KeyChange> {
    let rotate = (any::<u32>(), bytes(), rotation_kind()).prop_map(|(number, material, kind)| RotateKey {
        number,
        material,
        kind,
    });
    prop_oneof![
        some_text().prop_map(KeyChange::Description),
        Just(KeyChange::Enable),
        Just(KeyChange::Disable),
        any::<u32>().prop_map(|window_days| KeyChange::ScheduleDeletion { window_days }),
        Just(KeyChange::CancelDeletion),
        option::of(any::<u32>()).prop_map(KeyChange::Rotation),
        rotate.prop_map(KeyChange::Rotate),
        some_text().prop_map(KeyChange::Policy),
        tags().prop_map(KeyChange::Tag),
        vec(some_text(), 0..4).prop_map(KeyChange::Untag),
        (grant_id(), grant_settings(), any::<bool>())
            .prop_map(|(id, terms, keeps_principals)| KeyChange::Grant(NewGrant { id, terms, keeps_principals })),
        grant_id().prop_map(KeyChange::Revoke),
        grant_id().prop_map(KeyChange::Retire),
        Just(KeyChange::Rewrap),
    ]
}

fn rewrap_data_keys() -> impl Strategy<Value = RewrapDataKeys> {
    let rewrap = (any::<(u64, u64, u32)>(), bytes()).prop_map(|((secret, part, from), wrapped_key)| Rewrap {
        secret: SecretUid(secret),
        part,
        from,
        wrapped_key,
    });
    (key_version(), any::<u64>(), option::of(any::<u64>()), any::<(u64, u64)>(), vec(rewrap, 0..4)).prop_map(
        |(to, cursor, next, (secrets, failed), rewraps)| RewrapDataKeys {
            to,
            cursor: SecretUid(cursor),
            next: next.map(SecretUid),
            secrets,
            failed,
            rewraps,
        },
    )
}

fn possibly_no_bytes() -> impl Strategy<Value = Arc<[u8]>> {
    vec(any::<u8>(), 0..200).prop_map(Arc::from)
}

fn key_command() -> impl Strategy<Value = Command> {
    let alias = || (namespace(), alias_name(), key_id());
    prop_oneof![
        create_key().prop_map(Command::CreateKey),
        (key_id(), key_change()).prop_map(|(key, change)| Command::ChangeKey(ChangeKey { key, change })),
        alias().prop_map(|(namespace, name, key)| Command::CreateAlias(CreateAlias { namespace, name, key })),
        alias().prop_map(|(namespace, name, key)| Command::UpdateAlias(UpdateAlias { namespace, name, key })),
        alias().prop_map(|(namespace, name, _)| Command::DeleteAlias(DeleteAlias { namespace, name })),
        (vec(key_id(), 0..4), timestamp())
            .prop_map(|(keys, not_after)| Command::PurgeKeys(PurgeKeys { keys, not_after })),
        rewrap_data_keys().prop_map(Command::RewrapDataKeys),
        wrap_for_replica().prop_map(Command::WrapForReplica),
        (any::<u64>(), bytes(), possibly_no_bytes(), any::<(bool, Option<u32>)>()).prop_map(
            |(revision, sealed, terms, (retires, revokes_tokens_before))| {
                Command::SetKeyring(SetKeyring { revision, sealed, terms, retires, revokes_tokens_before })
            }
        ),
        vec(resealed(), 0..4).prop_map(|keys| Command::Reseal(Reseal { keys })),
        set_quota().prop_map(Command::SetQuota),
        any::<u64>().prop_map(|stored_bytes| Command::SetDefaultQuota(SetDefaultQuota { stored_bytes })),
        timestamp().prop_map(|agreed| Command::RepairTime(state::RepairTime { agreed })),
        accounts::command(),
        rotations::commands(),
    ]
}

fn quota() -> impl Strategy<Value = Quota> {
    proptest::sample::select(Quota::ALL)
}

fn set_quota() -> impl Strategy<Value = SetQuota> {
    (quota(), any::<usize>()).prop_map(|(quota, value)| SetQuota { quota, value })
}

fn resealed() -> impl Strategy<Value = Resealed> {
    let key = prop_oneof![
        Just(SealedKey::Idempotency),
        access_key_id().prop_map(SealedKey::AccessKey),
        some_text().prop_map(SealedKey::MfaSeed),
        some_text().prop_map(SealedKey::Setting),
        some_text().prop_map(SealedKey::SsoClientSecret),
        some_text().prop_map(SealedKey::ReviewCredential),
        (key_id(), any::<u32>()).prop_map(|(key, number)| SealedKey::Material { key, number }),
        authorities::role().prop_map(SealedKey::Authority),
    ];
    (key, bytes(), bytes()).prop_map(|(key, from, to)| Resealed { key, from, to })
}

fn update_secret_version_stage() -> impl Strategy<Value = UpdateSecretVersionStage> {
    (arn(), label(), option::of(version_id()), option::of(version_id())).prop_map(
        |(target, label, move_to, remove_from)| UpdateSecretVersionStage { target, label, move_to, remove_from },
    )
}

fn untag_resource() -> impl Strategy<Value = UntagResource> {
    (arn(), vec("\\PC{0,128}".prop_map(Arc::from), 0..4)).prop_map(|(target, keys)| UntagResource { target, keys })
}

fn touch() -> impl Strategy<Value = Touch> {
    let access = any::<(u64, u64)>().prop_map(|(secret, part)| Access { secret: SecretUid(secret), part });
    (timestamp(), vec(access, 0..4)).prop_map(|(day, entries)| Touch { day, entries })
}

fn purge() -> impl Strategy<Value = Purge> {
    (vec(any::<u64>().prop_map(SecretUid), 0..4), timestamp())
        .prop_map(|(secrets, not_after)| Purge { secrets, not_after })
}

fn policy() -> impl Strategy<Value = Arc<str>> {
    "\\PC{1,300}".prop_map(Arc::from)
}

fn data_id() -> impl Strategy<Value = DataId> {
    any::<[u8; 16]>().prop_map(DataId)
}

fn register_boot() -> impl Strategy<Value = RegisterBoot> {
    (any::<u64>(), data_id(), any::<u32>(), vec(any::<u64>(), 1..=Boots::MAX)).prop_map(
        |(node, data, first, nonces)| {
            let boots = Boots::new(first.into(), nonces).unwrap();
            RegisterBoot { node: NodeId(node), data, boots }
        },
    )
}

fn rotation_rules() -> impl Strategy<Value = RotationRules> {
    let schedule = prop_oneof![
        any::<u32>().prop_map(RotationSchedule::AfterDays),
        "\\PC{0,256}".prop_map(|text| RotationSchedule::Expression(text.into())),
    ];
    (schedule, text()).prop_map(|(schedule, duration)| RotationRules { schedule, duration })
}

fn rotate_secret() -> impl Strategy<Value = RotateSecret> {
    (arn(), version_id(), text(), option::of(rotation_rules()), any::<(bool, Option<u32>)>()).prop_map(
        |(target, token, function, rules, (immediately, retire_after_seconds))| RotateSecret {
            target,
            token,
            function,
            rules,
            immediately,
            retire_after_seconds,
        },
    )
}

fn rotation() -> impl Strategy<Value = Arc<Rotation>> {
    let dates = (timestamp(), option::of(timestamp()));
    let resets = (any::<Option<u64>>(), option::of(version_id()));
    (any::<(bool, bool, Option<u32>)>(), "\\PC{0,100}", option::of(rotation_rules()), dates, resets).prop_map(
        |(
            (enabled, disabled_by_deletion, retire_after_seconds),
            function,
            rules,
            (counted_from, last_rotated),
            (function_since, reset_token),
        )| {
            let function = function.into();
            Arc::new(Rotation {
                enabled,
                disabled_by_deletion,
                function,
                rules,
                counted_from,
                last_rotated,
                function_since,
                reset_token,
                retire_after_seconds,
            })
        },
    )
}

pub(crate) fn command() -> impl Strategy<Value = Command> {
    prop_oneof![
        1 => bootstrap().prop_map(Command::Bootstrap),
        1 => create_secret().prop_map(Command::CreateSecret),
        1 => put_secret_value().prop_map(Command::PutSecretValue),
        1 => delete_secret().prop_map(Command::DeleteSecret),
        1 => update_secret().prop_map(Command::UpdateSecret),
        1 => update_secret_version_stage().prop_map(Command::UpdateSecretVersionStage),
        1 => (arn(), any::<bool>())
            .prop_map(|(target, resume_rotation)| Command::RestoreSecret(RestoreSecret { target, resume_rotation })),
        1 => (arn(), tags()).prop_map(|(target, tags)| Command::TagResource(TagResource { target, tags })),
        1 => untag_resource().prop_map(Command::UntagResource),
        1 => touch().prop_map(Command::Touch),
        1 => purge().prop_map(Command::Purge),
        1 => register_boot().prop_map(Command::RegisterBoot),
        1 => (any::<u64>(), data_id())
            .prop_map(|(node, data)| Command::MarkReverted(MarkReverted { node: NodeId(node), data })),
        1 => (arn(), policy()).prop_map(|(target, policy)| Command::PutResourcePolicy(PutResourcePolicy { target, policy })),
        1 => arn().prop_map(|target| Command::DeleteResourcePolicy(DeleteResourcePolicy { target })),
        1 => rotate_secret().prop_map(Command::RotateSecret),
        1 => (arn(), add_replicas())
            .prop_map(|(target, add)| { Command::ReplicateSecretToRegions(ReplicateSecretToRegions { target, add }) }),
        1 => (arn(), vec(region(), 0..3)).prop_map(|(target, regions)| {
            Command::RemoveRegionsFromReplication(RemoveRegionsFromReplication { target, regions })
        }),
        1 => arn().prop_map(|target| Command::StopReplicationToReplica(StopReplicationToReplica { target })),
        1 => arn().prop_map(|target| Command::CancelRotateSecret(CancelRotateSecret { target })),
        1 => audit_anchors::command(),
        8 => key_command(),
        8 => identity::command(),
        1 => history::command(),
        1 => joins::command(),
        1 => levels::command(),
        2 => authorities::command(),
        1 => restore::command(),
        1 => backups::command(),
        1 => settings::command(),
        1 => sso::command(),
    ]
}

pub(crate) fn envelope() -> impl Strategy<Value = Envelope> {
    (proposal(), timestamp()).prop_map(|(proposal, stamped)| Envelope { proposal, stamped })
}

pub(crate) fn proposal() -> impl Strategy<Value = Proposal> {
    (proposal_id(), identity::principal(), any::<u64>(), command())
        .prop_map(|(id, principal, decided_at, command)| Proposal { id, principal, decided_at, command })
}

pub(crate) fn outcome() -> impl Strategy<Value = Outcome> {
    let written = (arn(), name(), option::of(version_id()), vec(label(), 0..4))
        .prop_map(|(arn, name, version, stages)| Ok(Applied::Written { arn, name, version, stages }));
    let replicated = (arn(), name(), option::of(version_id()), vec(region_status(), 0..3))
        .prop_map(|(arn, name, version, regions)| Ok(Applied::Replicated { arn, name, version, regions }));
    let deleted = (arn(), name(), timestamp())
        .prop_map(|(arn, name, deletion_date)| Ok(Applied::Deleted { arn, name, deletion_date }));
    let of_keys = prop_oneof![
        key_id().prop_map(|key| Ok(Applied::KeyChanged { key })),
        (key_id(), timestamp())
            .prop_map(|(key, deletion_date)| Ok(Applied::KeyDeletionScheduled { key, deletion_date })),
        (key_id(), any::<u32>()).prop_map(|(key, material)| Ok(Applied::KeyRotated { key, material })),
        (key_id(), grant_id()).prop_map(|(key, grant)| Ok(Applied::Granted { key, grant })),
        any::<u64>().prop_map(|count| Ok(Applied::Rewrapped { count })),
        any::<u64>().prop_map(|revision| Ok(Applied::KeyringSet { revision })),
        proptest::sample::select(KeyRefusal::ALL).prop_map(|rejection| Err(Refusal::Key(rejection))),
        proptest::sample::select(IdentityRefusal::ALL).prop_map(|rejection| Err(Refusal::Identity(rejection))),
        (timestamp(), option::of(any::<u32>()))
            .prop_map(|(at, version)| Ok(Applied::Identity(IdentityApplied { at, version }))),
    ];
    let api = (proptest::sample::select(ErrorCode::ALL), "\\PC{0,100}")
        .prop_map(|(code, message)| Err(Refusal::Api(ApiError::new(code, message))));
    prop_oneof![
        Just(Ok(Applied::Bootstrapped)),
        Just(Ok(Applied::Touched)),
        Just(Ok(Applied::Purged)),
        Just(Ok(Applied::Resealed)),
        Just(Ok(Applied::QuotaSet)),
        Just(Ok(Applied::AccountChanged)),
        Just(Ok(Applied::RotatorChanged)),
        Just(Ok(Applied::HistoryBegun)),
        Just(Ok(Applied::BootNoted)),
        written,
        replicated,
        deleted,
        Just(Err(Refusal::Conflict)),
        Just(Err(Refusal::Forgotten)),
        api,
        of_keys,
    ]
}

fn label_history() -> impl Strategy<Value = Arc<LabelHistory>> {
    let events = || vec((any::<u64>(), timestamp()).prop_map(|(part, at)| LabelEvent { part, at }), 0..3);
    (events(), events()).prop_map(|(current, unlabelled)| Arc::new(LabelHistory { current, unlabelled }))
}

fn secret_record() -> impl Strategy<Value = SecretRecord> {
    let numbers = any::<([u64; 4], [u64; 2])>();
    let names = (namespace(), name(), arn(), version_id(), text(), kms_key_id(), option::of(tags()));
    let deletion = (timestamp(), timestamp()).prop_map(|(requested, due)| Deletion { requested, due });
    let times = (timestamp(), timestamp(), option::of(timestamp()), option::of(deletion), option::of(rotation()));
    let versions = vec((any::<u64>(), option::of(timestamp())), 0..5);
    let labels = vec((label(), version_id()), 0..4);
    (numbers, names, times, versions, labels, option::of(label_history())).prop_map(
        |(
            ([uid, next_part, key_changed_at, facts_changed_at], [changed_at, value_changed_at]),
            (namespace, name, arn, create_token, description, kms_key_id, tags),
            (created, last_changed, last_accessed, deletion, rotation),
            versions,
            labels,
            label_history,
        )| {
            let details = SecretDetails {
                description,
                kms_key_id,
                tags,
                deletion,
                key_changed_at,
                facts_changed_at,
                label_history,
            };
            let secret = Secret {
                uid: SecretUid(uid),
                namespace,
                name,
                arn,
                create_token,
                details: details.into_shared(),
                created,
                last_changed,
                last_accessed,
                rotation,
                versions: Versions::default(),
                labels: labels.into(),
                next_part,
                changed_at,
                value_changed_at,
            };
            let versions =
                versions.into_iter().map(|(part, last_accessed)| VersionPart { part, last_accessed }).collect();
            SecretRecord { secret: Arc::new(secret), versions }
        },
    )
}

fn version() -> impl Strategy<Value = Version> {
    (any::<u64>(), version_id(), timestamp(), option::of(sealed_value()), option::of(arn())).prop_map(
        |(part, id, created, value, sealed_under)| Version { part, id, created, value, sealed_under, author: None },
    )
}

fn proposal_result() -> impl Strategy<Value = ProposalResult> {
    (any::<u64>(), timestamp(), proposal_id(), outcome()).prop_map(|(index, at, proposal, outcome)| ProposalResult {
        index,
        at,
        proposal,
        outcome,
    })
}

fn encryption_key() -> impl Strategy<Value = EncryptionKey> {
    // Either only the fields of an old record, or all fields.
    prop_oneof![1 => bare_key(), 4 => detailed_key()]
}

fn bare_key() -> impl Strategy<Value = EncryptionKey> {
    let indices = any::<(u64, Option<u64>, Option<u64>)>();
    let ended = (some_text(), any::<u64>()).prop_map(|(grantee, at)| EndedGrant { grantee, at });
    (any::<u64>(), key_id(), account(), vec(bytes(), 0..4), indices, vec(ended, 0..3)).prop_map(
        |(uid, id, account, material, (changed_at, narrowed_at, tagged_at), ended_grants)| EncryptionKey {
            uid,
            id,
            account,
            region: None,
            manager: KeyManager::Service,
            kind: KeyKind::Symmetric,
            state: KeyState::Enabled,
            created: Timestamp::ZERO,
            description: "".into(),
            policy: None,
            tags: Vec::new(),
            rotation: None,
            material,
            rotations: Vec::new(),
            changed_at,
            narrowed_at: narrowed_at.unwrap_or(changed_at),
            tagged_at: tagged_at.unwrap_or(changed_at),
            ended_grants,
        },
    )
}

fn detailed_key() -> impl Strategy<Value = EncryptionKey> {
    let state = prop_oneof![
        Just(KeyState::Enabled),
        Just(KeyState::Disabled),
        (timestamp(), any::<u32>()).prop_map(|(ends, window_days)| KeyState::PendingDeletion { ends, window_days }),
    ];
    let rotation =
        (any::<u32>(), timestamp()).prop_map(|(period_days, counted_from)| KeyRotation { period_days, counted_from });
    let rotations = vec((timestamp(), rotation_kind()).prop_map(|(at, kind)| MaterialRotation { at, kind }), 0..4);
    let lifecycle = (state, timestamp(), option::of(rotation), rotations);
    (
        (bare_key(), key_kind()).prop_map(|(bare, kind)| EncryptionKey { kind, ..bare }),
        option::of(region()),
        key_manager(),
        lifecycle,
        some_text(),
        option::of(identity::resource_document()),
        tags(),
    )
        .prop_map(|(bare, region, manager, (state, created, rotation, rotations), description, policy, tags)| {
            EncryptionKey { region, manager, state, created, description, policy, tags, rotation, rotations, ..bare }
        })
}

fn alias() -> impl Strategy<Value = Alias> {
    (any::<(u64, u64)>(), namespace(), alias_name(), key_id(), timestamp(), timestamp()).prop_map(
        |((uid, changed_at), namespace, name, key, created, updated)| Alias {
            uid,
            namespace,
            name,
            key,
            created,
            updated,
            changed_at,
        },
    )
}

fn grant() -> impl Strategy<Value = Grant> {
    let principals = identity::named_principals();
    (any::<u64>(), grant_id(), key_id(), grant_settings(), identity::principal(), timestamp(), principals).prop_map(
        |(uid, id, key, terms, issuer, created, principals)| Grant { uid, id, key, terms, issuer, created, principals },
    )
}

fn rewrap_job() -> impl Strategy<Value = RewrapJob> {
    let numbers = any::<(u64, u64, u64, u64, u64)>();
    (numbers, key_version(), timestamp(), option::of(timestamp())).prop_map(
        |((key_uid, cursor, secrets, rewrapped, failed), to, started, finished)| RewrapJob {
            key_uid,
            key: to.key,
            material: to.material,
            started,
            cursor: SecretUid(cursor),
            secrets,
            rewrapped,
            failed,
            finished,
        },
    )
}

/// Generates a record of any kind with a valid key for it.
pub(crate) fn record() -> impl Strategy<Value = (RecordKey, Record)> {
    let key = |kind, id, part| RecordKey { kind, id, part };
    prop_oneof![
        (timestamp(), any::<u64>(), any::<u64>()).prop_map(move |(time, next_uid, forgotten_through)| {
            (key(RecordKind::Counters, 0, 0), Record::Counters(Counters { time, next_uid, forgotten_through }))
        }),
        identity::record(),
        encryption_key().prop_map(move |encryption_key| {
            (key(RecordKind::EncryptionKey, encryption_key.uid, 0), Record::EncryptionKey(Arc::new(encryption_key)))
        }),
        secret_record()
            .prop_map(move |secret| (key(RecordKind::Secret, secret.secret.uid.0, 0), Record::Secret(secret))),
        (any::<u64>(), version()).prop_map(move |(id, version)| {
            (key(RecordKind::Version, id, version.part), Record::Version(Arc::new(version)))
        }),
        proposal_result()
            .prop_map(move |result| (key(RecordKind::Proposal, result.index, 0), Record::Proposal(Arc::new(result)))),
        (any::<u64>(), data_id(), any::<(u64, u64, bool)>()).prop_map(
            move |(node, data, (counter, nonce, reverted))| {
                let boot = NodeBoot { node: NodeId(node), data, boot: Boot { counter, nonce }, reverted };
                (key(RecordKind::NodeBoot, node, 0), Record::NodeBoot(Arc::new(boot)))
            }
        ),
        (any::<u64>(), option::of(identity::resource_document()), any::<u64>()).prop_map(
            move |(secret, document, changed_at)| {
                let policy = ResourcePolicy { secret: SecretUid(secret), document, changed_at };
                (key(RecordKind::ResourcePolicy, secret, 0), Record::ResourcePolicy(Arc::new(policy)))
            }
        ),
        replica().prop_map(move |replica| {
            (key(RecordKind::Replica, replica.uid.0, 0), Record::Replica(Arc::new(replica)))
        }),
        alias().prop_map(move |alias| (key(RecordKind::Alias, alias.uid, 0), Record::Alias(Arc::new(alias)))),
        grant().prop_map(move |grant| (key(RecordKind::Grant, grant.uid, 0), Record::Grant(Arc::new(grant)))),
        (any::<u64>(), key_id(), account(), option::of(region()), timestamp(), any::<u64>()).prop_map(
            move |(uid, id, account, region, at, index)| {
                let destroyed = DestroyedKey { uid, id, account, region, at, index };
                (key(RecordKind::DestroyedKey, uid, 0), Record::DestroyedKey(Arc::new(destroyed)))
            }
        ),
        rewrap_job().prop_map(move |job| (key(RecordKind::Rewrap, job.key_uid, 0), Record::Rewrap(Arc::new(job)))),
        (any::<u64>(), bytes(), possibly_no_bytes(), timestamp(), any::<(u64, u64, Option<u32>)>()).prop_map(
            move |(revision, sealed, terms, at, (index, retired_at, term))| {
                let token_revocation = term.map(|term| state::TokenRevocation { term, index, at });
                let keyring = Keyring { revision, sealed, terms, at, index, retired_at, token_revocation };
                (key(RecordKind::Keyring, 0, 0), Record::Keyring(Arc::new(keyring)))
            }
        ),
        (btree_map(quota(), any::<usize>(), 0..4), any::<Option<u64>>()).prop_map(
            move |(set, default_stored_bytes)| {
                (key(RecordKind::Quotas, 0, 0), Record::Quotas(Arc::new(Quotas { set, default_stored_bytes })))
            }
        ),
        accounts::account().prop_map(move |account| {
            (key(RecordKind::Account, account.uid, 0), Record::Account(Arc::new(account)))
        }),
        rotations::records(),
        audit_anchors::records(),
        history::records(),
        joins::record(),
        levels::record(),
        authorities::record(),
        restore::record(),
        backups::records(),
        settings::records(),
        sso::records(),
    ]
}

fn log_id() -> impl Strategy<Value = LogId> {
    any::<(u64, u64, u64)>().prop_map(|(term, leader, index)| LogId { term, leader: NodeId(leader), index })
}

pub(crate) fn head() -> impl Strategy<Value = Head> {
    (log_id(), option::of(log_id()), vec(any::<u8>(), 0..100)).prop_map(|(last, membership_log_id, membership)| Head {
        last,
        membership_log_id,
        membership,
    })
}

pub(crate) fn checkpoint_head() -> impl Strategy<Value = CheckpointHead> {
    (option::of((head(), 1..=u64::MAX)), any::<u64>(), any::<(u64, u64)>(), any::<[u8; 32]>()).prop_map(
        |(taken, base, (records, packed), packs)| {
            let (head, checkpoint) = taken.map_or((None, 0), |(head, checkpoint)| (Some(head), checkpoint));
            let (records, packed) = (records.min(packed), records.max(packed));
            CheckpointHead { checkpoint, base: base.min(checkpoint), records, packed, packs, head }
        },
    )
}
