//! Golden file tests: once released, an encoding must never change.
//!
//! A golden file has lines of the form `name = hex digits` and comments that start with `#`. A mismatch prints the
//! bytes that the code produced. Fix it by adding a new format version next to the old one, never by updating the
//! golden file. To add an entry for a new record or command, write its name without digits, run the test, then review
//! and copy the output. Leave existing entries unchanged.

mod accounts;
mod audit_anchors;
mod authorities;
mod backups;
mod history;
mod identity;
mod joins;
mod keys;
mod levels;
mod monitoring;
mod people;
mod restore;
mod rotations;
mod settings;
mod sso;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use key_service::{Barrier, Keyfile, Keyring, RootKeyProvider};
use state::{
    Access, AccessKey, AddReplicas, Applied, Binding, Boot, Boots, Bootstrap, CancelRotateSecret, CertificateName,
    Cluster, Command, Counters, CreateSecret, DataId, DeleteMode, DeleteResourcePolicy, DeleteSecret, Deletion,
    Document, EncryptionKey, Envelope, Holder, KeyManager, KeyState, KeyVersion, KmsKeyId, MarkReverted, NodeBoot,
    Outcome, Owner, Proposal, ProposalResult, Purge, PutResourcePolicy, PutSecretValue, Record, RecordKey, RecordKind,
    Refusal, RegionWrap, RegionWraps, RegisterBoot, RemoveRegionsFromReplication, Replica, ReplicaRegion,
    ReplicaStatus, ReplicateSecretToRegions, ResourcePolicy, RestoreSecret, RotateSecret, Rotation, RotationRules,
    RotationSchedule, SealedValue, Secret, SecretDetails, SecretRecord, SecretUid, StopReplicationToReplica,
    TagResource, Touch, UntagResource, UpdateSecret, UpdateSecretVersionStage, Version, VersionPart, Versions,
};
use state::{Level, Quota, Quotas, SetQuota};
use types::{
    AccessKeyId, AccountId, ApiError, ErrorCode, KeyId, Namespace, NodeId, Principal, ProposalId, Region, SecretArn,
    SecretName, StagingLabel, Tag, Timestamp, ValueKind, VersionId,
};

use crate::backup::{BackupReader, ClusterEpoch};
use crate::codec::{
    CheckpointHead, begin_pack, decode_envelope, decode_head, decode_outcome, decode_pack, decode_proposal,
    decode_record, encode_envelope, encode_head, encode_outcome, encode_proposal, encode_record, push_entry,
};
use crate::head::Head;
use crate::log::LogId;
use crate::log_codec::LogCodec;
use crate::snapshot::SnapshotReceiver;

pub(crate) struct Golden(BTreeMap<&'static str, Vec<u8>>);

impl Golden {
    pub(crate) fn parse(text: &'static str) -> Self {
        let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        let entries = lines.map(|line| {
            let (name, digits) = line.split_once(" =").unwrap();
            (name, hex::decode(digits.trim()).unwrap())
        });
        Self(entries.collect())
    }

    pub(crate) fn bytes(&self, name: &str) -> &[u8] {
        &self.0[name]
    }

    #[track_caller]
    pub(crate) fn check(&self, name: &str, created: &[u8]) {
        let recorded = self.0.get(name).map(hex::encode);
        assert_eq!(Some(hex::encode(created)), recorded, "golden entry {name}");
    }
}

macro_rules! golden {
    ($file:literal) => {
        Golden::parse(include_str!(concat!("../../../../tests/golden/storage/", $file, ".txt")))
    };
}

/// Returns the encryption barrier for the keyring in `tests/golden/key-service/keyring.txt`.
pub(crate) fn barrier() -> Arc<Barrier> {
    let golden = Golden::parse(include_str!("../../../../tests/golden/key-service/keyring.txt"));
    unsealed(&Keyring::decode(golden.bytes("file")).unwrap())
}

/// Unseals `keyring` with the golden keyfile.
fn unsealed(keyring: &Keyring) -> Arc<Barrier> {
    use std::os::unix::fs::PermissionsExt;

    let golden = Golden::parse(include_str!("../../../../tests/golden/key-service/keyring.txt"));
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("keyfile");
    std::fs::write(&path, format!("{}\n", hex::encode(golden.bytes("keyfile")))).unwrap();
    std::fs::set_permissions(&path, PermissionsExt::from_mode(0o600)).unwrap();
    let keyfile = Keyfile::open(path).unwrap();
    Arc::new(keyring.unseal(&[&keyfile as &dyn RootKeyProvider]).unwrap().barrier)
}

fn account() -> AccountId {
    "000000000042".parse().unwrap()
}

fn namespace() -> Namespace {
    Namespace { account: account(), region: Region::parse("eu-central-1").unwrap() }
}

fn name() -> SecretName {
    SecretName::parse("prod/db").unwrap()
}

fn arn() -> SecretArn {
    SecretArn::new(&namespace(), &name(), "a1B2c3")
}

fn version_id(last: char) -> VersionId {
    VersionId::parse(&format!("01234567-89ab-cdef-0123-456789abcde{last}")).unwrap()
}

fn at(seconds: u64) -> Timestamp {
    Timestamp::from_millis(1_700_000_000_000 + seconds * 1_000)
}

fn sealed_bytes(text: &str) -> Arc<[u8]> {
    text.as_bytes().into()
}

fn key_id() -> KeyId {
    KeyId(*b"golden-key-id--1")
}

fn proposal_id() -> ProposalId {
    ProposalId(*b"golden-proposal1")
}

fn value() -> SealedValue {
    SealedValue {
        kind: ValueKind::Binary,
        key: key_id(),
        material: 3,
        ciphertexts: state::Ciphertexts::new(&sealed_bytes("wrapped data key"), &sealed_bytes("ciphertext")),
        replica_wraps: RegionWraps::default(),
        fingerprint: *b"a fingerprint of thirty-two byte",
    }
}

/// Returns the value of a secret that has replicas.
fn replicated_value() -> SealedValue {
    let wrap = |name, material| RegionWrap {
        region: region(name),
        by: KeyVersion { key: KeyId(*b"golden-key-id--2"), material },
        wrapped_key: sealed_bytes("wrapped there"),
    };
    let replica_wraps = RegionWraps::new(vec![wrap("us-west-2", 1), wrap("eu-west-1", 2)]).unwrap();
    SealedValue { replica_wraps, ..value() }
}

fn tags() -> Vec<Tag> {
    vec![Tag { key: "team".into(), value: "ä".into() }, Tag { key: "empty".into(), value: "".into() }]
}

fn envelope_of(command: Command) -> Envelope {
    Envelope {
        proposal: Proposal { id: proposal_id(), principal: Principal::Root(account()), decided_at: 300, command },
        stamped: at(0),
    }
}

fn create_secret() -> Command {
    Command::CreateSecret(CreateSecret {
        namespace: namespace(),
        name: name(),
        arn: arn(),
        token: version_id('f'),
        description: Some("a database".into()),
        kms_key_id: Some("alias/own".into()),
        key_alias: None,
        tags: tags(),
        value: Some(value()),
        add_replicas: AddReplicas::default(),
    })
}

/// Returns an envelope that creates the secret `prod/db`.
pub(crate) fn envelope() -> Envelope {
    envelope_of(create_secret())
}

fn commands() -> [(&'static str, Command); 32] {
    let bare = CreateSecret {
        namespace: namespace(),
        name: name(),
        arn: arn(),
        token: version_id('f'),
        description: None,
        kms_key_id: None,
        key_alias: None,
        tags: Vec::new(),
        value: None,
        add_replicas: AddReplicas::default(),
    };
    let remove = RemoveRegionsFromReplication { target: arn(), regions: vec![region("us-west-2")] };
    let over = AddReplicas { force: Some(vec![arn()]), ..replicas() };
    let put = PutSecretValue {
        target: arn(),
        token: version_id('e'),
        value: SealedValue { kind: ValueKind::String, ..value() },
        stages: vec![StagingLabel::Pending, StagingLabel::parse("blue").unwrap()],
        expected_current: None,
    };
    let bootstrap = Bootstrap {
        account: account(),
        access_key_id: AccessKeyId::parse("AKIAGOLDEN").unwrap(),
        access_key_secret: sealed_bytes("sealed access key"),
        root_certificate_uri: "conclave://cluster/root".into(),
        idempotency_key: sealed_bytes("sealed idempotency key"),
        default_key: key_id(),
        default_key_material: sealed_bytes("sealed material"),
        level: Level::FIRST,
    };
    let access = |secret, part| Access { secret: SecretUid(secret), part };
    let touch = |entries| Command::Touch(Touch { day: at(0).start_of_day(), entries });
    let purge = |secrets| Command::Purge(Purge { secrets, not_after: at(60) });
    let delete = |mode| Command::DeleteSecret(DeleteSecret { target: arn(), mode, expected_current: None });
    let update = |description: Option<&str>, kms_key_id: Option<&str>, value| {
        let description = description.map(Into::into);
        let kms_key_id = kms_key_id.map(Into::into);
        let token = version_id('e');
        let update = UpdateSecret {
            target: arn(),
            token,
            description,
            kms_key_id,
            key_alias: None,
            value,
            rewrap: None,
            expected_current: None,
        };
        Command::UpdateSecret(update)
    };
    let rotate = |rules: Option<RotationRules>, immediately| {
        let function = rules.as_ref().map(|_| rotation_function());
        Command::RotateSecret(RotateSecret {
            target: arn(),
            token: version_id('d'),
            function,
            rules,
            immediately,
            retire_after_seconds: None,
        })
    };
    let stage = |label, move_to, remove_from| {
        let update = UpdateSecretVersionStage { target: arn(), label, move_to, remove_from };
        Command::UpdateSecretVersionStage(update)
    };
    [
        ("bootstrap", Command::Bootstrap(bootstrap)),
        ("create-secret", create_secret()),
        ("create-bare-secret", Command::CreateSecret(bare.clone())),
        ("put-secret-value", Command::PutSecretValue(put)),
        ("delete-secret", delete(DeleteMode::Window { days: 7 })),
        ("delete-secret-window-0", delete(DeleteMode::Window { days: 0 })),
        ("force-delete-secret", delete(DeleteMode::Force)),
        ("update-secret", update(Some("another database"), Some("alias/own"), Some(value()))),
        ("update-secret-with-empty-texts", update(Some(""), Some(""), None)),
        ("update-secret-with-nothing", update(None, None, None)),
        ("move-stage", stage(StagingLabel::Current, Some(version_id('f')), Some(version_id('e')))),
        ("attach-stage", stage(StagingLabel::parse("blue").unwrap(), Some(version_id('f')), None)),
        ("detach-stage", stage(StagingLabel::Pending, None, Some(version_id('e')))),
        ("restore-secret", Command::RestoreSecret(RestoreSecret { target: arn(), resume_rotation: false })),
        ("tag-resource", Command::TagResource(TagResource { target: arn(), tags: tags() })),
        (
            "untag-resource",
            Command::UntagResource(UntagResource { target: arn(), keys: vec!["team".into(), "empty".into()] }),
        ),
        ("touch", touch(vec![access(9, 2), access(300, 0)])),
        ("touch-nothing", touch(Vec::new())),
        ("purge", purge(vec![SecretUid(9), SecretUid(300)])),
        ("purge-nothing", purge(Vec::new())),
        ("register-boot", Command::RegisterBoot(RegisterBoot { node: NodeId(3), data: data_id(), boots: boots() })),
        ("mark-reverted", Command::MarkReverted(MarkReverted { node: NodeId(3), data: data_id() })),
        ("put-resource-policy", Command::PutResourcePolicy(PutResourcePolicy { target: arn(), policy: policy() })),
        ("delete-resource-policy", Command::DeleteResourcePolicy(DeleteResourcePolicy { target: arn() })),
        ("rotate-secret", rotate(Some(rotation_rules()), true)),
        ("rotate-secret-as-before", rotate(None, false)),
        ("create-replicated-secret", Command::CreateSecret(CreateSecret { add_replicas: replicas(), ..bare })),
        ("replicate", Command::ReplicateSecretToRegions(ReplicateSecretToRegions { target: arn(), add: replicas() })),
        (
            "replicate-over-another",
            Command::ReplicateSecretToRegions(ReplicateSecretToRegions { target: arn(), add: over }),
        ),
        ("remove-regions", Command::RemoveRegionsFromReplication(remove)),
        ("stop-replication", Command::StopReplicationToReplica(StopReplicationToReplica { target: arn() })),
        ("cancel-rotate-secret", Command::CancelRotateSecret(CancelRotateSecret { target: arn() })),
    ]
}

fn quota_command() -> (&'static str, Command) {
    ("set-quota", Command::SetQuota(SetQuota { quota: Quota::VersionsPerSecret, value: 300 }))
}

fn quota_outcome() -> (&'static str, Outcome) {
    ("quota-set", Ok(Applied::QuotaSet))
}

fn quotas_record() -> (&'static str, RecordKey, Record) {
    let original = Quota::ALL.iter().filter(|quota| quota.level() == Level::FIRST);
    let set = (1..).zip(original).map(|(value, quota)| (*quota, value)).collect();
    let key = RecordKey { kind: RecordKind::Quotas, id: 0, part: 0 };
    ("quotas", key, Record::Quotas(Arc::new(Quotas { set, default_stored_bytes: None })))
}

fn rotation_function() -> Arc<str> {
    "arn:aws:lambda:eu-central-1:000000000042:function:rotate".into()
}

fn rotation_rules() -> RotationRules {
    let schedule = RotationSchedule::Expression("cron(0 16 1,15 * ? *)".into());
    RotationRules { schedule, duration: Some("2h".into()) }
}

/// Returns a secret with rotation enabled and one whose rotation was cancelled.
fn rotated_secrets() -> [SecretRecord; 2] {
    let rotation = |enabled, rules, last_rotated| Rotation {
        enabled,
        disabled_by_deletion: false,
        function: rotation_function(),
        rules,
        counted_from: at(1),
        last_rotated,
        function_since: None,
        reset_token: None,
        retire_after_seconds: None,
    };
    let days = RotationRules { schedule: RotationSchedule::AfterDays(30), duration: None };
    [rotation(true, Some(rotation_rules()), Some(at(2))), rotation(false, Some(days), None)].map(|rotation| {
        let secret = Secret { rotation: Some(Arc::new(rotation)), ..(*bare_secret().secret).clone() };
        SecretRecord { secret: Arc::new(secret), versions: Vec::new() }
    })
}

fn region(text: &str) -> Region {
    Region::parse(text).unwrap()
}

fn replicas() -> AddReplicas {
    let to = |name, kms_key_id: Option<&str>| ReplicaRegion {
        region: region(name),
        kms_key_id: kms_key_id.map(Into::into),
        key_alias: None,
        lacks_key: false,
        wraps: None,
    };
    AddReplicas { regions: vec![to("us-west-2", None), to("eu-west-1", Some("alias/own"))], force: Some(Vec::new()) }
}

/// Returns a replica that has been accessed and one whose creation failed.
fn replica_records() -> [Replica; 2] {
    let replica = Replica {
        uid: SecretUid(11),
        primary: SecretUid(9),
        region: region("us-west-2"),
        kms_key_id: Some("alias/own".into()),
        created: at(1),
        status: ReplicaStatus::InSync,
        last_accessed: Some(at(2)),
        versions_accessed: vec![(0, at(1)), (2, at(2))],
    };
    let taken = Replica {
        kms_key_id: None,
        status: ReplicaStatus::NameTaken,
        last_accessed: None,
        versions_accessed: Vec::new(),
        ..replica.clone()
    };
    [replica, taken]
}

fn policy() -> Arc<str> {
    r#"{"Statement": []}"#.into()
}

fn data_id() -> DataId {
    DataId(*b"golden-directory")
}

fn boots() -> Boots {
    Boots::new(300, vec![u64::MAX, 0, 1]).unwrap()
}

fn outcomes() -> [(&'static str, Outcome); 11] {
    let written = |version, stages| Ok(Applied::Written { arn: arn(), name: name(), version, stages });
    [
        ("bootstrapped", Ok(Applied::Bootstrapped)),
        ("written", written(Some(version_id('f')), vec![StagingLabel::Current])),
        ("written-without-version", written(None, Vec::new())),
        ("deleted", Ok(Applied::Deleted { arn: arn(), name: name(), deletion_date: at(60) })),
        (
            "replicated",
            Ok(Applied::Replicated {
                arn: arn(),
                name: name(),
                version: Some(version_id('f')),
                regions: replica_records().iter().map(Into::into).collect(),
            }),
        ),
        ("touched", Ok(Applied::Touched)),
        ("purged", Ok(Applied::Purged)),
        ("boot-noted", Ok(Applied::BootNoted)),
        ("conflict", Err(Refusal::Conflict)),
        ("forgotten", Err(Refusal::Forgotten)),
        ("api-error", Err(Refusal::Api(ApiError::new(ErrorCode::ResourceExists, "It exists.")))),
    ]
}

fn secret() -> SecretRecord {
    let details = SecretDetails {
        description: Some("a database".into()),
        kms_key_id: Some("alias/own".into()),
        tags: Some(tags()),
        deletion: Some(Deletion { requested: at(3), due: at(3) }),
        key_changed_at: 0,
        facts_changed_at: 0,
        label_history: None,
    };
    let secret = Secret {
        uid: SecretUid(9),
        namespace: namespace(),
        name: name(),
        arn: arn(),
        create_token: version_id('f'),
        details: details.into_shared(),
        created: at(0),
        last_changed: at(1),
        last_accessed: Some(at(2)),
        rotation: None,
        versions: Versions::default(),
        labels: vec![
            (StagingLabel::Current, version_id('f')),
            (StagingLabel::Previous, version_id('e')),
            (StagingLabel::parse("blue").unwrap(), version_id('e')),
        ]
        .into(),
        next_part: 3,
        changed_at: 0,
        value_changed_at: 0,
    };
    let versions =
        vec![VersionPart { part: 1, last_accessed: None }, VersionPart { part: 2, last_accessed: Some(at(2)) }];
    SecretRecord { secret: Arc::new(secret), versions }
}

/// Returns a secret with all optional fields unset.
fn bare_secret() -> SecretRecord {
    let full = secret();
    let secret = Secret {
        details: Arc::default(),
        last_accessed: None,
        labels: state::Labels::default(),
        ..(*full.secret).clone()
    };
    SecretRecord { secret: Arc::new(secret), versions: Vec::new() }
}

/// Returns a secret whose KMS key was specified by alias and whose deletion request time is recorded.
fn scheduled_secret() -> SecretRecord {
    let key = KmsKeyId { arn: "arn:aws:kms:::key/1".into(), given: Some("alias/own".into()) };
    let deletion = Deletion { requested: at(1), due: at(3) };
    let secret = (*bare_secret().secret).clone().with_details(|details| {
        details.kms_key_id = Some(key);
        details.deletion = Some(deletion);
    });
    SecretRecord { secret: Arc::new(secret), versions: Vec::new() }
}

/// Returns a record of each kind, with the name of its golden entry.
pub(crate) fn records() -> Vec<(&'static str, RecordKey, Record)> {
    let key = |kind, id, part| RecordKey { kind, id, part };
    let access_key = AccessKey {
        uid: 1,
        id: AccessKeyId::parse("AKIAGOLDEN").unwrap(),
        secret: sealed_bytes("sealed access key"),
        owner: Owner::Root(account()),
        active: true,
        created: Timestamp::ZERO,
        changed_at: 1,
    };
    let binding = Binding {
        uid: 2,
        name: CertificateName::Uri("conclave://cluster/root".into()),
        holder: Holder::Root(account()),
        pinned_ca: None,
        created: Timestamp::ZERO,
        changed_at: 1,
    };
    let encryption_key = EncryptionKey {
        uid: 3,
        id: key_id(),
        account: account(),
        region: None,
        manager: KeyManager::Service,
        kind: state::KeyKind::Symmetric,
        state: KeyState::Enabled,
        created: Timestamp::ZERO,
        description: "".into(),
        policy: None,
        tags: Vec::new(),
        rotation: None,
        material: vec![sealed_bytes("material 1"), sealed_bytes("material 2")],
        rotations: Vec::new(),
        changed_at: 300,
        narrowed_at: 300,
        tagged_at: 300,
        ended_grants: Vec::new(),
    };
    let cluster = Cluster {
        account: account(),
        idempotency_key: sealed_bytes("sealed idempotency key"),
        default_key: key_id(),
        root_changed_at: 0,
    };
    let untagged = SecretRecord {
        secret: Arc::new((*bare_secret().secret).clone().with_details(|details| details.tags = Some(Vec::new()))),
        versions: Vec::new(),
    };
    let version = Version {
        part: 2,
        id: version_id('f'),
        created: at(1),
        value: Some(value()),
        sealed_under: None,
        author: None,
    };
    let placeholder = Version { value: None, ..version.clone() };
    let promoted = Version { sealed_under: Some(arn()), ..version.clone() };
    let replicated = Version { value: Some(replicated_value()), ..version.clone() };
    let [replica, taken] = replica_records().map(|replica| Record::Replica(Arc::new(replica)));
    let [rotated, cancelled] = rotated_secrets();
    let outcome = outcomes()[1].1.clone();
    let result = ProposalResult { index: 300, at: at(1), proposal: proposal_id(), outcome };
    let boot = Boot { counter: 302, nonce: 1 };
    let resource_policy = ResourcePolicy {
        secret: SecretUid(9),
        document: Some(Document::of_resource(policy(), Vec::new())),
        changed_at: 300,
    };
    let node_boot = NodeBoot { node: NodeId(3), data: data_id(), boot, reverted: false };
    vec![
        (
            "counters",
            key(RecordKind::Counters, 0, 0),
            Record::Counters(Counters { time: at(3), next_uid: 10, forgotten_through: 200 }),
        ),
        ("cluster", key(RecordKind::Cluster, 0, 0), Record::Cluster(Arc::new(cluster))),
        ("access-key", key(RecordKind::AccessKey, 1, 0), Record::AccessKey(Arc::new(access_key))),
        ("binding", key(RecordKind::Binding, 2, 0), Record::Binding(Arc::new(binding))),
        ("encryption-key", key(RecordKind::EncryptionKey, 3, 0), Record::EncryptionKey(Arc::new(encryption_key))),
        ("secret", key(RecordKind::Secret, 9, 0), Record::Secret(secret())),
        ("bare-secret", key(RecordKind::Secret, 9, 0), Record::Secret(bare_secret())),
        ("scheduled-secret", key(RecordKind::Secret, 9, 0), Record::Secret(scheduled_secret())),
        ("untagged-secret", key(RecordKind::Secret, 9, 0), Record::Secret(untagged)),
        ("rotated-secret", key(RecordKind::Secret, 9, 0), Record::Secret(rotated)),
        ("secret-rotated-no-more", key(RecordKind::Secret, 9, 0), Record::Secret(cancelled)),
        ("version", key(RecordKind::Version, 9, 2), Record::Version(Arc::new(version))),
        ("replicated-version", key(RecordKind::Version, 9, 2), Record::Version(Arc::new(replicated))),
        ("promoted-version", key(RecordKind::Version, 9, 2), Record::Version(Arc::new(promoted))),
        ("placeholder", key(RecordKind::Version, 9, 2), Record::Version(Arc::new(placeholder))),
        ("proposal", key(RecordKind::Proposal, 300, 0), Record::Proposal(Arc::new(result))),
        ("node-boot", key(RecordKind::NodeBoot, 3, 0), Record::NodeBoot(Arc::new(node_boot.clone()))),
        (
            "reverted-node-boot",
            key(RecordKind::NodeBoot, 3, 0),
            Record::NodeBoot(Arc::new(NodeBoot { reverted: true, ..node_boot })),
        ),
        (
            "resource-policy",
            key(RecordKind::ResourcePolicy, 9, 0),
            Record::ResourcePolicy(Arc::new(resource_policy.clone())),
        ),
        (
            "deleted-resource-policy",
            key(RecordKind::ResourcePolicy, 9, 0),
            Record::ResourcePolicy(Arc::new(ResourcePolicy { document: None, ..resource_policy })),
        ),
        ("replica", key(RecordKind::Replica, 11, 0), replica),
        ("replica-not-made", key(RecordKind::Replica, 11, 0), taken),
    ]
}

pub(crate) fn head() -> Head {
    Head {
        last: LogId { term: 5, leader: NodeId(2), index: 300 },
        membership_log_id: Some(LogId { term: 1, leader: NodeId(1), index: 1 }),
        membership: b"the membership".to_vec(),
    }
}

pub(crate) fn checkpoint_head() -> CheckpointHead {
    CheckpointHead {
        checkpoint: 7,
        base: 4,
        records: 1_000,
        packed: 1_500,
        packs: *b"a digest of thirty-two bytes is.",
        head: Some(head()),
    }
}

#[test]
fn envelopes_match_golden() {
    let golden = golden!("envelope");
    for (name, command) in identity::commands()
        .into_iter()
        .chain(commands())
        .chain(keys::key_commands())
        .chain([quota_command()])
        .chain(rotations::commands())
        .chain(audit_anchors::commands())
    {
        let envelope = envelope_of(command);
        golden.check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden.bytes(name)), Ok(envelope), "{name}");
    }
}

#[test]
fn proposals_match_golden() {
    let golden = golden!("proposal-request");
    let request =
        Proposal { id: proposal_id(), principal: Principal::System, decided_at: 300, command: create_secret() };
    golden.check("create-secret", &encode_proposal(&request));
    assert_eq!(decode_proposal(golden.bytes("create-secret")), Ok(request.clone()));
    for (name, principal) in ["of-a-user", "of-a-session"].into_iter().zip(identity::principals()) {
        let request = Proposal { principal, ..request.clone() };
        golden.check(name, &encode_proposal(&request));
        let decoded = decode_proposal(golden.bytes(name)).unwrap();
        // Principals are compared by ID only, so also compare the ARNs, which include the names.
        assert_eq!((decoded.principal.arn(), &decoded), (request.principal.arn(), &request), "{name}");
    }
}

#[test]
fn outcomes_match_golden() {
    let golden = golden!("outcome");
    for (name, outcome) in identity::outcomes()
        .into_iter()
        .chain(outcomes())
        .chain(keys::key_outcomes())
        .chain([quota_outcome()])
        .chain(rotations::outcomes())
    {
        golden.check(name, &encode_outcome(&outcome));
        assert_eq!(decode_outcome(golden.bytes(name)), Ok(outcome), "{name}");
    }
}

#[test]
fn records_match_golden() {
    let files = [
        golden!("counters"),
        golden!("cluster"),
        golden!("access-key"),
        golden!("binding"),
        golden!("encryption-key"),
        golden!("secret"),
        golden!("version"),
        golden!("proposal"),
        golden!("node-boot"),
        golden!("resource-policy"),
        golden!("replica"),
        golden!("alias"),
        golden!("grant"),
        golden!("destroyed-key"),
        golden!("rewrap"),
        golden!("keyring"),
        golden!("user"),
        golden!("group"),
        golden!("role"),
        golden!("managed-policy"),
        golden!("last-use"),
        golden!("quotas"),
        golden!("mfa-device"),
        golden!("oidc-provider"),
    ];
    let rotator = golden!("rotator");
    let rotation_job = golden!("rotation-job");
    let trail_anchors = golden!("trail-anchors");
    for (name, key, record) in identity::records()
        .into_iter()
        .chain(records())
        .chain(keys::records_of_keys())
        .chain([quotas_record()])
        .chain(rotations::records())
        .chain(audit_anchors::records())
    {
        let golden = match key.kind {
            RecordKind::Rotator => &rotator,
            RecordKind::RotationJob => &rotation_job,
            RecordKind::TrailAnchors => &trail_anchors,
            _ => &files[key.kind as usize - 1],
        };
        golden.check(name, &encode_record(&record));
        assert_eq!(decode_record(key, golden.bytes(name)), Ok(record), "{name}");
    }
}

#[test]
fn checkpoint_heads_match_golden() {
    let golden = golden!("checkpoint-head");
    let first = CheckpointHead { checkpoint: 0, base: 0, records: 0, packed: 0, packs: [0; 32], head: None };
    for (name, head) in [("checkpoint", checkpoint_head()), ("no-checkpoint", first)] {
        golden.check(name, &encode_head(&head));
        assert_eq!(decode_head(Bytes::copy_from_slice(golden.bytes(name))), Ok(head), "{name}");
    }
}

#[test]
fn golden_log_payloads_decrypt() {
    let golden = golden!("log-payload");
    let codec = LogCodec::new(barrier());
    let command = Bytes::copy_from_slice(golden.bytes("command"));
    assert_eq!(codec.open_command(&command).unwrap(), envelope());
    assert_eq!(codec.open_membership(7, golden.bytes("membership-at-7")).unwrap(), b"voters");
}

/// Returns a pack with a version record and the deletion of the next version.
fn pack() -> (RecordKey, Record, Vec<u8>) {
    let (_, key, record) = records().into_iter().find(|(name, ..)| *name == "version").unwrap();
    let mut pack = begin_pack();
    push_entry(&mut pack, key, Some(encode_record(&record)));
    push_entry(&mut pack, RecordKey { part: key.part + 1, ..key }, None);
    (key, record, pack)
}

#[test]
fn golden_packs_decrypt() {
    use key_service::SealedKind;

    let golden = golden!("pack");
    let barrier = barrier();
    let (first, record, pack) = pack();
    golden.check("pack", &pack);
    let key = crate::checkpoint::pack_key(7, first);
    golden.check("key", &key);
    let opened = barrier.open(SealedKind::StateRecord, &key, golden.bytes("sealed")).unwrap();
    assert_eq!(*opened, pack);
    let entries = decode_pack(first.kind, pack.into()).unwrap();
    let decoded: Vec<_> = entries.into_iter().map(|entry| (entry.key, entry.decode().unwrap())).collect();
    assert_eq!(decoded, [(first, Some(record)), (RecordKey { part: first.part + 1, ..first }, None)]);
    let opened = barrier.open(SealedKind::CheckpointHead, b"head", golden.bytes("head")).unwrap();
    assert_eq!(decode_head(Bytes::copy_from_slice(&opened)), Ok(checkpoint_head()));
}

#[test]
fn golden_snapshot_loads() {
    let golden = golden!("snapshot");
    let directory = tempfile::tempdir().unwrap();
    let mut receiver = SnapshotReceiver::new(directory.path(), barrier()).unwrap();
    for chunk in ["header", "records", "trailer"] {
        receiver.push(golden.bytes(chunk)).unwrap();
    }
    let received = receiver.finish().unwrap();
    assert_eq!(received.head, head());
    golden.check("digest", &crate::digest(&received.state));
}

#[test]
fn golden_backup_loads_with_original_keyfile() {
    let (golden, snapshot) = (golden!("backup"), golden!("snapshot"));
    let begin = || BackupReader::begin(golden.bytes("file")).unwrap();
    let header = begin().header().clone();
    let cluster_epoch = ClusterEpoch { epoch: 1, lineage: header.cluster.0 };
    assert_eq!(
        (header.cluster_epoch, header.level, header.index, header.at),
        (cluster_epoch, Level::FIRST, 300, at(0))
    );
    assert_eq!(header.keyring.provider_added(header.keyring.providers().next().unwrap()), Some(at(0)));

    let barrier = unsealed(&header.keyring);
    let checked = begin().check(&barrier).unwrap();
    snapshot.check("digest", &checked.content.digest);
    assert_eq!(checked.sum, begin().finish().unwrap());
    let received = begin().load_state(&barrier).unwrap();
    assert_eq!((received.head, crate::digest(&received.state)), (head(), checked.content.digest));
}
