//! Commands. A command carries everything that `apply` needs, and nothing that `apply` must not see.
//!
//! Time, IDs and ciphertext are chosen by the proposer, so every node computes the same state. A proposal also carries
//! the log index at which it was authorized. If the caller's permissions, the resource policy or a key has changed
//! since then, `apply` returns Conflict and the service authorizes the request again. A revocation therefore applies to
//! writes from the moment it is acknowledged.

use std::fmt;
use std::sync::Arc;

use types::{
    AccessKeyId, AccountId, AliasName, KeyId, Namespace, Principal, ProposalId, SecretArn, SecretName, StagingLabel,
    Tag, Timestamp, VersionId,
};

use crate::cloudwatch::{
    CountRecords, EditAlarms, NoteDeliveries, Publish, PutMetricFilter, PutPoints, PutTopic, TidyMonitoring,
};
use crate::cluster::audit_anchors::AnchorTrail;
use crate::cluster::backup_schedule::{NoteBackup, SetBackupSchedule};
use crate::cluster::boots::{MarkReverted, RegisterBoot};
use crate::cluster::certificate_authority::{DropAuthority, SetAuthorities};
use crate::cluster::certificates::{ChangeClientAuthority, NoteCertificates};
use crate::cluster::keyring::{Reseal, SetKeyring};
use crate::cluster::level::{Level, SetLevel};
use crate::cluster::quotas::SetQuota;
use crate::gc::Forget;
use crate::iam::account::{ChangeAccount, PurgeAccount};
use crate::iam::sign_in::{EndSession, NotePassword, PutLoginProfile};
use crate::iam::{ChangeIdentity, KeysUsed};
use crate::kms::{
    ChangeKey, CreateAlias, CreateKey, DeleteAlias, PurgeKeys, RewrapDataKeys, UpdateAlias, Uses, UsesKeys,
    VersionWraps, WrapForReplica,
};
use crate::outcome::Outcome;
use crate::restore::epoch::Resume;
use crate::rotation::config::{CancelRotateSecret, RotateSecret};
use crate::rotation::job::ChangeRotation;
use crate::rotation::rotator::{CreateRotator, DeleteRotator};
use crate::secrets::change_history::BeginHistory;
use crate::secrets::replication::{
    AddReplicas, RemoveRegionsFromReplication, ReplicateSecretToRegions, StopReplicationToReplica,
};
use crate::secrets::resource_policy::{DeleteResourcePolicy, PutResourcePolicy};
use crate::secrets::secret::{KmsKeyId, SealedValue, SecretUid};
use crate::state::State;

/// A command on its way to the log, with the circumstances of its decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The id, drawn once: every attempt has the same.
    pub id: ProposalId,
    /// The principal that has asked for the command.
    pub principal: Principal,
    /// The log index of the state on which the request was authenticated and authorized.
    pub decided_at: u64,
    /// The command.
    pub command: Command,
}

/// A proposal as it stands in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The proposal.
    pub proposal: Proposal,
    /// Time by the leader's clock when it appended the proposal.
    pub stamped: Timestamp,
}

/// Circumstances in which a command is carried out.
#[derive(Clone, Copy)]
pub(crate) struct By<'a> {
    /// The principal that has asked for the command.
    pub(crate) principal: &'a Principal,
    /// Log index of the command.
    pub(crate) index: u64,
}

/// The level that a command of the list needs: the first one, a number, or the answer of a method of the command.
macro_rules! level_of {
    ($command:ident) => {{
        let _ = $command;
        Level::FIRST
    }};
    ($command:ident $level:literal) => {{
        let _ = $command;
        Level($level)
    }};
    ($command:ident $method:ident) => {
        $command.$method()
    };
}

/// Writes [`Command`], and what differs by its kind.
macro_rules! commands {
    (
        with_keys {
            $($(#[$doc:meta])* $kind:ident $(on $target:ident)? $(from $level:tt)?: $perform:expr;)+
        }
        without_keys {
            $(
                $(#[$other_doc:meta])*
                $other:ident $(on $other_target:ident)? $(from $other_level:tt)?: $other_perform:expr;
            )+
        }
    ) => {
        /// A change of the state. `Debug` and `Display` show the kind only.
        #[derive(Clone, PartialEq, Eq)]
        pub enum Command {
            $($(#[$doc])* $kind($kind),)+
            $($(#[$other_doc])* $other($other),)+
        }

        impl Command {
            /// The variant's name.
            const fn name(&self) -> &'static str {
                match self {
                    $(Self::$kind(_) => stringify!($kind),)+
                    $(Self::$other(_) => stringify!($other),)+
                }
            }

            /// The secret that must be there for the command, and whose policy the decision rests on.
            pub const fn target(&self) -> Option<&SecretArn> {
                match self {
                    $($(Self::$kind(command) => Some(&command.$target),)?)+
                    $($(Self::$other(command) => Some(&command.$other_target),)?)+
                    _ => None,
                }
            }

            /// The lowest level at which the log may have the command.
            pub fn level(&self) -> Level {
                match self {
                    $(Self::$kind(command) => level_of!(command $($level)?),)+
                    $(Self::$other(command) => level_of!(command $($other_level)?),)+
                }
            }

            /// The keys that the command uses.
            pub(crate) fn uses(&self) -> Uses<'_> {
                match self {
                    $(Self::$kind(command) => command.uses(),)+
                    $(Self::$other(_))|+ => Uses::default(),
                }
            }
        }

        impl State {
            /// Carries out a command whose basis still holds.
            pub(crate) fn carry_out(&mut self, by: By<'_>, command: Command) -> Outcome {
                match command {
                    $(Command::$kind(command) => {
                        let perform: fn(&mut Self, By<'_>, $kind) -> Outcome = $perform;
                        perform(self, by, command)
                    })+
                    $(Command::$other(command) => {
                        let perform: fn(&mut Self, By<'_>, $other) -> Outcome = $other_perform;
                        perform(self, by, command)
                    })+
                }
            }
        }
    };
}

// Each command stands here with the function that carries it out. `apply` first checks that the basis of the decision
// still holds. `on target` adds the secret in the member `target`, with its policy; `with_keys` adds the keys that
// `keys/basis.rs` names.
//
// `from 2` is for a command that came with level 2. A command that got a member or a variant later names a method
// instead, which looks whether that is there. A command without `from` is of the first level.
commands! {
    // These commands have a key wrap something, or change a key.
    with_keys {
        /// CreateSecret, with or without a first version.
        CreateSecret: |state, by, command| state.create_secret(by.principal, command);
        /// PutSecretValue.
        PutSecretValue on target from level: |state, by, command| state.put_secret_value(by.principal, command);
        /// UpdateSecret, with or without a new version.
        UpdateSecret on target from level: |state, by, command| state.update_secret(by.index, by.principal, command);
        /// ReplicateSecretToRegions.
        ReplicateSecretToRegions on target: |state, by, command| state.replicate(by.index, &command);
        /// Another change of a key.
        ChangeKey: |state, by, command| state.change_key(by.index, by.principal, command);
        /// CreateAlias.
        CreateAlias: |state, by, command| state.create_alias(by.index, command);
        /// UpdateAlias.
        UpdateAlias: |state, by, command| state.update_alias(by.index, command);
        /// New wraps after a rotation of a key.
        RewrapDataKeys: |state, _, command| state.rewrap_data_keys(command);
        /// Wraps that a replica lacks.
        WrapForReplica: |state, _, command| state.wrap_for_replica(command);
    }
    without_keys {
        /// The first command of a cluster; a second one is refused.
        Bootstrap from level: |state, by, command| state.bootstrap(by.index, command);
        /// DeleteSecret, with a window or at once.
        DeleteSecret on target: |state, _, command| state.delete_secret(&command);
        /// UpdateSecretVersionStage.
        UpdateSecretVersionStage on target:
            |state, by, command| state.update_secret_version_stage(by.principal, &command);
        /// RestoreSecret.
        RestoreSecret on target: |state, _, command| state.restore_secret(&command);
        /// TagResource.
        TagResource on target: |state, _, command| state.tag_resource(command);
        /// UntagResource.
        UntagResource on target: |state, _, command| state.untag_resource(&command);
        /// The day of a GetSecretValue: LastAccessedDate.
        Touch: |state, _, command| Ok(state.touch(&command));
        /// The removal of secrets whose deletion windows have ended.
        Purge: |state, _, command| Ok(state.purge_due(&command));
        /// The report of a node's boots.
        RegisterBoot: |state, _, command| state.register_boot(&command);
        /// The end of a data directory that lacks what it had acknowledged.
        MarkReverted: |state, _, command| state.mark_reverted(command);
        /// PutResourcePolicy.
        PutResourcePolicy on target: |state, by, command| state.put_resource_policy(by.index, command);
        /// DeleteResourcePolicy.
        DeleteResourcePolicy on target: |state, by, command| state.delete_resource_policy(by.index, &command);
        /// RemoveRegionsFromReplication.
        RemoveRegionsFromReplication on target: |state, by, command| state.remove_regions(by.index, &command);
        /// StopReplicationToReplica.
        StopReplicationToReplica on target: |state, by, command| state.stop_replication(by.index, &command);
        /// RotateSecret.
        RotateSecret on target: |state, _, command| state.rotate_secret(command);
        /// CancelRotateSecret.
        CancelRotateSecret on target: |state, _, command| state.cancel_rotate_secret(&command);
        /// CreateKey, or the service's own key of a region.
        CreateKey: |state, by, command| state.create_key(by.index, command);
        /// DeleteAlias.
        DeleteAlias: |state, by, command| state.delete_alias(by.index, &command);
        /// The end of keys whose deletion windows have ended.
        PurgeKeys: |state, by, command| Ok(state.purge_keys(by.index, &command));
        /// Another keyring for all nodes.
        SetKeyring: |state, by, command| state.set_keyring(by.index, command);
        /// Seals keys again under a newer barrier term.
        Reseal from level: |state, by, command| Ok(state.reseal(by.index, command));
        /// A change of an identity.
        ChangeIdentity: |state, by, command| state.change_identity(by.index, command);
        /// The last uses of access keys.
        KeysUsed: |state, _, command| Ok(state.keys_used(command));
        /// Another value for a quota.
        SetQuota: |state, _, command| state.set_quota(command);
        /// A change of a tenant's account.
        ChangeAccount: |state, by, command| state.change_account(by.index, command);
        /// The removal of data of closed accounts whose windows have ended.
        PurgeAccount: |state, by, command| Ok(state.purge_account(by.index, &command));
        /// A change of a rotation under way.
        ChangeRotation on target: |state, _, command| state.change_rotation(command);
        /// A new rotator.
        CreateRotator: |state, _, command| state.create_rotator(command);
        /// The end of a rotator.
        DeleteRotator: |state, _, command| state.delete_rotator(command);
        /// The end of a node's audit trail.
        AnchorTrail: |state, _, command| state.anchor_trail(&command);
        /// The beginning of the history that watches resume in.
        BeginHistory: |state, by, command| state.begin_history(by.index, &command);
        /// Another level. Members that do not know it have to be kept from it before it is proposed.
        SetLevel: |state, _, command| state.set_level(&command);
        /// The end of what was remembered for long enough.
        Forget from 2: |state, _, command| Ok(state.forget(&command));
        /// New authorities of the cluster.
        SetAuthorities from 2: |state, _, command| state.set_authorities(command);
        /// The end of the trust in a former authority.
        DropAuthority from 2: |state, _, command| state.drop_authority(command);
        /// A member's report of its certificates.
        NoteCertificates from 2: |state, _, command| state.note_certificates(command);
        /// Another authority of clients, or one less.
        ChangeClientAuthority from 2: |state, _, command| state.change_client_authority(command);
        /// The end of the hold that follows a founding.
        Resume from 2: |state, _, command| state.end_hold(&command);
        /// Another schedule of backups, or the end of it.
        SetBackupSchedule from level: |state, by, command| state.set_backup_schedule(by.index, command);
        /// The result of a backup.
        NoteBackup from 2: |state, _, command| state.note_backup(command);
        /// Changes of alarms.
        EditAlarms from level: |state, by, command| state.edit_alarms(by.index, command);
        /// A change of a topic.
        PutTopic from level: |state, by, command| state.put_topic(by.index, command);
        /// A message for a topic.
        Publish from 2: |state, _, command| state.publish(command);
        /// Messages that receivers have got.
        NoteDeliveries from level: |state, _, command| Ok(state.note_deliveries(command));
        /// A change of a metric filter.
        PutMetricFilter from 2: |state, _, command| state.put_metric_filter(command);
        /// Points of metrics.
        PutPoints from 2: |state, _, command| state.put_points(command);
        /// Sums over records of the audit trail.
        CountRecords from 2: |state, _, command| state.count_records(command);
        /// The end of what monitoring has kept for long enough.
        TidyMonitoring from 2: |state, _, command| Ok(state.tidy_monitoring(&command));
        /// A change of a user's password.
        PutLoginProfile from 2: |state, by, command| state.put_login_profile(by.index, command);
        /// A password that somebody has typed.
        NotePassword from 2: |state, _, command| state.note_password(&command);
        /// The end of a session of the console.
        EndSession from 2: |state, _, command| state.end_session(command);
    }
}

impl Command {
    /// The kind's name, for logs and metrics.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::ChangeKey(command) => command.change.kind(),
            Self::ChangeIdentity(command) => command.change.kind(),
            Self::ChangeAccount(command) => command.change.kind(),
            _ => self.name(),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())
    }
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())
    }
}

/// The root principal and the keys that a new cluster starts with. All `sealed` members are barrier records.
#[derive(Clone, PartialEq, Eq)]
pub struct Bootstrap {
    /// The first account.
    pub account: AccountId,
    /// The root access key's public half.
    pub access_key_id: AccessKeyId,
    /// The root access key's secret half, sealed.
    pub access_key_secret: Arc<[u8]>,
    /// The URI SAN of the root client certificate.
    pub root_certificate_uri: Arc<str>,
    /// The key of the HMAC that compares values without seeing them, sealed.
    pub idempotency_key: Arc<[u8]>,
    /// The default encryption key's id.
    pub default_key: KeyId,
    /// The default encryption key's first material, sealed.
    pub default_key_material: Arc<[u8]>,
    /// The level that the cluster begins with.
    pub level: Level,
}

impl Bootstrap {
    /// See [`Command::level`]: releases before levels read a cluster that begins with the first one.
    const fn level(&self) -> Level {
        self.level
    }
}

/// A new secret.
#[derive(Clone, PartialEq, Eq)]
pub struct CreateSecret {
    /// Account and region of the request.
    pub namespace: Namespace,
    /// The name, unique in the namespace among live and scheduled secrets.
    pub name: SecretName,
    /// The ARN, its suffix drawn by the proposer.
    pub arn: SecretArn,
    /// The ClientRequestToken.
    pub token: VersionId,
    /// The description; never empty.
    pub description: Option<Arc<str>>,
    /// Absent for the default key.
    pub kms_key_id: Option<KmsKeyId>,
    /// Absent and empty are the same at creation.
    pub tags: Vec<Tag>,
    /// The alias that the request has named the key by; gone or of another key by now means Conflict.
    pub key_alias: Option<AliasName>,
    /// The first version's value, sealed under `arn` and `token`, with wraps for the replicas that it is to have.
    pub value: Option<SealedValue>,
    /// The regions to replicate the secret to.
    pub add_replicas: AddReplicas,
}

/// A new version of a secret.
#[derive(Clone, PartialEq, Eq)]
pub struct PutSecretValue {
    /// The secret, resolved by the proposer; gone by now means Conflict.
    pub target: SecretArn,
    /// The ClientRequestToken.
    pub token: VersionId,
    /// The value, sealed under `target` and `token`, with wraps for the replicas.
    pub value: SealedValue,
    /// Labels for the new version; AWSCURRENT where the request names none.
    pub stages: Vec<StagingLabel>,
    /// The version that must be AWSCURRENT.
    pub expected_current: Option<VersionId>,
}

impl PutSecretValue {
    const fn level(&self) -> Level {
        if self.expected_current.is_some() { Level(2) } else { Level::FIRST }
    }
}

/// The way in which a secret is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeleteMode {
    /// Scheduled: readable again after RestoreSecret until that many days have passed.
    Window {
        /// 7 to 30.
        days: u32,
    },
    /// At once; the name is free in the same command.
    Force,
}

/// The end of a secret.
#[derive(Clone, PartialEq, Eq)]
pub struct DeleteSecret {
    /// The secret, resolved by the proposer; gone by now means Conflict.
    pub target: SecretArn,
    /// With a window or at once.
    pub mode: DeleteMode,
}

/// New metadata of a secret, a new AWSCURRENT version, or both.
#[derive(Clone, PartialEq, Eq)]
pub struct UpdateSecret {
    /// The secret, resolved by the proposer; gone by now means Conflict.
    pub target: SecretArn,
    /// The ClientRequestToken; it means something only together with a value.
    pub token: VersionId,
    /// Absent to leave the description as it is, empty to remove it.
    pub description: Option<Arc<str>>,
    /// Absent to leave the key as it is, empty for the default key.
    pub kms_key_id: Option<KmsKeyId>,
    /// The alias that the request has named the key by; gone or of another key by now means Conflict.
    pub key_alias: Option<AliasName>,
    /// The new version's value, sealed under `target` and `token`, with wraps for the replicas.
    pub value: Option<SealedValue>,
    /// The labelled versions under the new key; absent to leave them under their present one.
    pub rewrap: Option<VersionWraps>,
    /// The version that must be AWSCURRENT.
    pub expected_current: Option<VersionId>,
}

impl UpdateSecret {
    const fn level(&self) -> Level {
        if self.expected_current.is_some() { Level(2) } else { Level::FIRST }
    }
}

/// The move of one staging label.
#[derive(Clone, PartialEq, Eq)]
pub struct UpdateSecretVersionStage {
    /// The secret, resolved by the proposer; gone by now means Conflict.
    pub target: SecretArn,
    /// The label.
    pub label: StagingLabel,
    /// The version that gets it.
    pub move_to: Option<VersionId>,
    /// The version that the caller believes to have it.
    pub remove_from: Option<VersionId>,
}

/// The end of a deletion window before its time.
#[derive(Clone, PartialEq, Eq)]
pub struct RestoreSecret {
    /// The secret, resolved by the proposer; gone by now means Conflict.
    pub target: SecretArn,
}

/// Tags that a secret gets, or whose values it changes.
#[derive(Clone, PartialEq, Eq)]
pub struct TagResource {
    /// The secret, resolved by the proposer; gone by now means Conflict.
    pub target: SecretArn,
    /// Each key once.
    pub tags: Vec<Tag>,
}

/// Tags that a secret loses.
#[derive(Clone, PartialEq, Eq)]
pub struct UntagResource {
    /// The secret, resolved by the proposer; gone by now means Conflict.
    pub target: SecretArn,
    /// The keys of the tags. Keys that the secret does not have make no difference.
    pub keys: Vec<Arc<str>>,
}

/// Reads of one UTC day, each the first one of its version or of its secret.
#[derive(Clone, PartialEq, Eq)]
pub struct Touch {
    /// The day, by the clock of the node that answered the reads.
    pub day: Timestamp,
    /// The secrets and versions that were read.
    pub entries: Vec<Access>,
}

/// A version that was read. The numbers are never used again, so it needs no name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Access {
    /// The secret.
    pub secret: SecretUid,
    /// The part of the version's record.
    pub part: u64,
}

/// Secrets whose deletion windows have ended, to be removed for good.
#[derive(Clone, PartialEq, Eq)]
pub struct Purge {
    /// The secrets; those that are restored or gone by now stay as they are.
    pub secrets: Vec<SecretUid>,
    /// The time that a quorum of the nodes agreed on when this was proposed. Only windows that end before it have
    /// ended.
    pub not_after: Timestamp,
}

macro_rules! debug_as_kind {
    ($($name:ident),+) => {
        $(impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(stringify!($name))
            }
        })+
    };
}

debug_as_kind!(
    Bootstrap,
    CreateSecret,
    PutSecretValue,
    DeleteSecret,
    UpdateSecret,
    UpdateSecretVersionStage,
    RestoreSecret,
    TagResource,
    UntagResource,
    Touch,
    Purge
);
