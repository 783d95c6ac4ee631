//! The deterministic replicated state machine: [`Command`], [`State`] and [`State::apply`].
//!
//! Every node applies the same commands in the same order and must reach the same state. Nothing here reads a clock,
//! generates randomness, performs I/O or iterates over a hash map: timestamps, IDs, nonces and ciphertexts arrive
//! inside the command. The state holds only ciphertext and metadata, and never sees a plaintext value or key.
//!
//! `apply` is total. A rejection is a replicated value ([`Refusal`]), whereas a broken invariant is a bug and stops the
//! node. This crate does not cover the on-disk encoding of commands and records (`storage`), authorization (`service`,
//! `policy`) or cryptographic keys (`key-service`).
//!
//! # Levels
//! New commands, records and fields are gated by the state's cluster version. See [`Level`].
//!
//! # Records
//! The state is persisted as records, each of which is written only when it has changed. `crates/README.md` lists the
//! steps for adding a kind of record.

#![warn(clippy::iter_over_hash_type, clippy::float_arithmetic)]

/// Implements `Debug` to print only the type name, never the contents.
macro_rules! debug_as_name {
    ($($name:ident),+ $(,)?) => {
        $(impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(stringify!($name))
            }
        })+
    };
}

/// Implements parsing and formatting, as 32 hexadecimal digits, for a random 16-byte ID.
macro_rules! random_id {
    ($name:ident) => {
        impl $name {
            /// Decodes the ID from its wire form. Returns `None` unless it is 16 bytes long, for example if the sender
            /// has no ID.
            pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
                bytes.try_into().ok().map(Self)
            }

            /// Parses the 32 hexadecimal digits that `Display` writes.
            pub fn from_text(text: &str) -> Option<Self> {
                // `from_str_radix` alone would accept a leading `+`.
                let is_hex = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
                u128::from_str_radix(text, 16).ok().filter(|_| is_hex).map(|id| Self(id.to_be_bytes()))
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{:032x}", u128::from_be_bytes(self.0))
            }
        }

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{}({self})", stringify!($name))
            }
        }
    };
}

/// Declares an enum together with the list of its variants, so that the list cannot miss one.
macro_rules! listed_enum {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name {
            $($(#[$variant_doc])* $variant,)+
        }

        impl $name {
            pub const ALL: &[Self] = &[$(Self::$variant),+];
        }
    };
}

mod apply;
mod cloudwatch;
mod cluster;
mod command;
mod gc;
mod iam;
mod invariants;
mod kms;
mod outcome;
mod proposal_results;
mod refusals;
mod restore;
mod rotation;
mod secrets;
mod state;
mod store;
mod versioned_errors;

pub use cloudwatch::{
    Alarm, AlarmChange, AlarmEdit, AlarmEvent, AlarmEventKind, AlarmSettings, AlarmState, AlarmStatus, BillingInterval,
    Comparison, CountRecords, CountedCalls, Datum, Delivery, Dimension, EditAlarms, FilterSettings, MessageAttribute,
    Meter, Metric, MetricFilter, MetricWatch, MissingData, Monitoring, NewAlarm, NewAlarmState, NoteDeliveries, Notice,
    NoticeText, Point, Points, Publish, PublishDecision, PutMetricFilter, PutPoints, PutTopic, Series, SeriesKind,
    Subscription, TidyMonitoring, Topic, TopicSettings, Trial, Usage, UsageAmounts, UsageGroup, UsageRow, Watched,
    WeightedValue,
};
pub use cluster::audit_anchors::{AnchorTrail, SinkCursor, TrailAnchor, TrailAnchors};
pub use cluster::backup_schedule::{
    BackupFailure, BackupProgress, BackupSchedule, BackupSettings, CompletedBackup, NoteBackup, RetainedBackups,
    SetBackupSchedule,
};
pub use cluster::boots::{Boot, Boots, DataId, MarkReverted, NodeBoot, RegisterBoot};
pub use cluster::certificate_authority::{
    Authority, AuthorityRole, DropAuthority, FormerAuthority, NewAuthority, SetAuthorities,
};
pub use cluster::certificates::{
    CertificateNote, ChangeClientAuthority, ClientAuthorities, ExpiringClient, NodeCertificates, NoteCertificates,
};
pub use cluster::joins::{
    AdvanceJoin, CreateJoin, Join, JoinCreator, JoinStage, JoiningMember, RedeemJoin, RevokeJoin,
};
pub use cluster::key_scope::KeyScope;
pub use cluster::keyring::{Keyring, Reseal, Resealed, SealedKey, SetKeyring};
pub use cluster::level::{Level, Levels, SetLevel, UnknownLevel, Upgrade};
pub use cluster::quotas::{Quota, Quotas, SetDefaultQuota, SetQuota};
pub use cluster::regions::RecordRegions;
pub use cluster::setting_keys::{SettingKey, SettingKind};
pub use cluster::settings::{PendingReduction, SealedSetting, SetSettings, Setting, Settings};
pub use cluster::storage_quota::{ReserveUsage, StorageQuotas};
pub use cluster::time_repair::RepairTime;
pub use cluster::token_revocation::TokenRevocation;
pub use command::{
    Access, Bootstrap, Command, CreateSecret, DeleteMode, DeleteSecret, Envelope, ExpectedCurrent, Proposal, Purge,
    PutSecretValue, RestoreSecret, TagResource, Touch, UntagResource, UpdateSecret, UpdateSecretVersionStage,
};
pub use gc::Forget;
pub use iam::RevokedCredential;
pub use iam::account::{Account, AccountChange, AccountState, ChangeAccount, NewAccount, PurgeAccount};
pub use iam::credential::{CredentialKind, Revocation};
pub use iam::deleted::DeletedIdentity;
pub use iam::parent::Parent;
pub use iam::read_only_access::LegacyReadOnly;
pub use iam::sign_in::{EndSession, EndedSession, LoginProfile, NotePassword, Password, PutLoginProfile};
pub use iam::sso::{ApproveDevice, CollectDevice, DeviceApproval, RevokeSubject, RevokedSubject, Sso, SsoClient};
pub use iam::{
    AccessKey, Binding, BuiltInPolicy, BuiltInVersion, CertificateName, ChangeIdentity, Cluster, Document, Group,
    Holder, IdentityApplied, IdentityChange, IdentityRefusal, InlinePolicy, KeyUse, KeysUsed, LastUse, LoadedPolicy,
    ManagedPolicy, NewBinding, NewGroup, NewPolicy, NewRole, NewUser, Owner, Permissions, PolicyRef, PolicyVersion,
    PrincipalPolicies, Role, User,
};
pub use iam::{EnabledFor, MfaChange, MfaDevice, NewMfaDevice, OidcProvider, ProviderFacts, TokenReview};
pub use invariants::BrokenInvariant;
pub use kms::{
    Alias, ChangeKey, CreateAlias, CreateKey, DeleteAlias, DestroyedKey, EncryptionKey, EndedGrant, Grant,
    GrantConstraints, GrantId, GrantOperation, GrantSettings, GrantUse, KeyChange, KeyKind, KeyManager, KeyRefusal,
    KeyRotation, KeyState, KeyVersion, MaterialRotation, NewGrant, PurgeKeys, RegionWrap, RegionWraps, ReplicaWrap,
    Rewrap, RewrapDataKeys, RewrapJob, RotateKey, RotationKind, SymmetricKey, UpdateAlias, UsedWrap, VersionWrap,
    VersionWraps, WrapForReplica,
};
pub use outcome::{Applied, Outcome, Refusal};
pub use proposal_results::{ProposalResult, Proposals};
pub use restore::effects::{Effect, EffectBlocked};
pub use restore::epoch::{Ancestor, FormerMember, INDEXES_PER_EPOCH, LastRestore, Lineage, RestoreParams, Resume};
pub use restore::material::{Classification, InClone, Remedy, SecretMaterial, SigningKeys};
pub use restore::revocations::RevocationCounts;
pub use rotation::config::{CancelRotateSecret, RotateSecret, Rotation, RotationRules, RotationSchedule};
pub use rotation::job::{
    ChangeRotation, RotationChange, RotationFailure, RotationJob, RotationResult, RotationStepDone, RotationTask,
    Rotations,
};
pub use rotation::retirement::{Retirement, RetirementReason};
pub use rotation::rotator::{
    CreateRotator, Database, DeleteRotator, RegisteredRotator, RotatorAllowlist, RotatorKind, RotatorSettings,
    UpdateRotator,
};
pub use secrets::change_history::{BeginHistory, GoneSecret, History};
pub use secrets::ciphertexts::Ciphertexts;
pub use secrets::date_order::{DateOrder, DateOrdering, DatePosition, SecretDate};
pub use secrets::grantee_index::GranteeIndex;
pub use secrets::label_history::{LabelEvent, LabelHistory};
pub use secrets::labels::Labels;
pub use secrets::provenance::PastRotations;
pub use secrets::replication::{
    AddReplicas, RegionStatus, RemoveRegionsFromReplication, Replica, ReplicaRegion, ReplicaStatus,
    ReplicateSecretToRegions, StopReplicationToReplica,
};
pub use secrets::resource_policy::{DeleteResourcePolicy, PutResourcePolicy, ResourcePolicy};
pub use secrets::secret::{Deletion, KmsKeyId, SealedValue, Secret, SecretDetails, SecretUid, Version, VersionEntry};
pub use secrets::timeline::{Current, CurrentPeriod};
pub use secrets::versions::Versions;
pub use state::{NamespaceIndex, State};
pub use store::builder::{StateBuilder, UnexpectedRecord};
pub use store::diff::Change;
pub use store::record::{Counters, Record, RecordKey, RecordKind, SecretRecord, VersionPart};
pub use store::stored_bytes::{EncodedLen, StoredBytes};
