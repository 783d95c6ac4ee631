//! The commands of the state machine. A command carries everything that `apply` needs and nothing that `apply` must not
//! see.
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
use crate::cluster::joins::{AdvanceJoin, CreateJoin, RedeemJoin, RevokeJoin};
use crate::cluster::keyring::{Reseal, SetKeyring};
use crate::cluster::level::{Level, SetLevel};
use crate::cluster::quotas::{SetDefaultQuota, SetQuota};
use crate::cluster::regions::RecordRegions;
use crate::cluster::settings::SetSettings;
use crate::cluster::time_repair::RepairTime;
use crate::gc::Forget;
use crate::iam::account::{ChangeAccount, PurgeAccount};
use crate::iam::sign_in::{EndSession, NotePassword, PutLoginProfile};
use crate::iam::sso::{ApproveDevice, CollectDevice};
use crate::iam::{ChangeIdentity, KeysUsed};
use crate::kms::{
    ChangeKey, CreateAlias, CreateKey, DeleteAlias, KeyDependencies, PurgeKeys, RewrapDataKeys, UpdateAlias, UsesKeys,
    VersionWraps, WrapForReplica,
};
use crate::outcome::Outcome;
use crate::restore::epoch::Resume;
use crate::rotation::config::{CancelRotateSecret, RotateSecret};
use crate::rotation::job::ChangeRotation;
use crate::rotation::rotator::{CreateRotator, DeleteRotator, UpdateRotator};
use crate::secrets::change_history::BeginHistory;
use crate::secrets::replication::{
    AddReplicas, RemoveRegionsFromReplication, ReplicateSecretToRegions, StopReplicationToReplica,
};
use crate::secrets::resource_policy::{DeleteResourcePolicy, PutResourcePolicy};
use crate::secrets::secret::{KmsKeyId, SealedValue, SecretUid};
use crate::state::State;

/// A command to append to the log, with the context in which it was authorized.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// Generated once and reused by every retry.
    pub id: ProposalId,
    /// The principal that requested the command.
    pub principal: Principal,
    /// The log index of the state used to authenticate and authorize the request.
    pub decided_at: u64,
    pub command: Command,
}

/// A proposal as it is stored in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    pub proposal: Proposal,
    /// The leader's clock time when it appended the proposal.
    pub stamped: Timestamp,
}

/// The context in which a command is applied.
#[derive(Clone, Copy)]
pub(crate) struct ApplyContext<'a> {
    pub(crate) principal: &'a Principal,
    /// The command's log index.
    pub(crate) index: u64,
}

/// Expands to the level that a command requires: a literal, or the result of one of the command's methods.
macro_rules! level_of {
    ($command:ident $level:literal) => {{
        let _ = $command;
        Level($level)
    }};
    ($command:ident $method:ident) => {
        $command.$method()
    };
}

/// Generates [`Command`] and the methods that dispatch on its variant.
macro_rules! commands {
    (
        with_keys {
            $($(#[$doc:meta])* $kind:ident $(on $target:ident)? from $level:tt: $perform:expr;)+
        }
        without_keys {
            $(
                $(#[$other_doc:meta])*
                $other:ident $(on $other_target:ident)? from $other_level:tt: $other_perform:expr;
            )+
        }
    ) => {
        /// A state change. `Debug` and `Display` print only the variant name.
        #[derive(Clone, PartialEq, Eq)]
        pub enum Command {
            $($(#[$doc])* $kind($kind),)+
            $($(#[$other_doc])* $other($other),)+
        }

        impl Command {
            const fn name(&self) -> &'static str {
                match self {
                    $(Self::$kind(_) => stringify!($kind),)+
                    $(Self::$other(_) => stringify!($other),)+
                }
            }

            /// Returns the secret that the command targets. It must exist, and authorization depends on its resource
            /// policy.
            pub const fn target(&self) -> Option<&SecretArn> {
                match self {
                    $($(Self::$kind(command) => Some(&command.$target),)?)+
                    $($(Self::$other(command) => Some(&command.$other_target),)?)+
                    _ => None,
                }
            }

            /// Returns the lowest level at which the command may be written to the log.
            pub fn level(&self) -> Level {
                match self {
                    $(Self::$kind(command) => level_of!(command $level),)+
                    $(Self::$other(command) => level_of!(command $other_level),)+
                }
            }

            /// Returns the encryption keys that the command uses.
            pub(crate) fn uses(&self) -> KeyDependencies<'_> {
                match self {
                    $(Self::$kind(command) => command.uses(),)+
                    $(Self::$other(_))|+ => KeyDependencies::default(),
                }
            }
        }

        impl State {
            /// Executes a command. The caller must have checked that the state used to authorize it is unchanged.
            pub(crate) fn execute_command(&mut self, by: ApplyContext<'_>, command: Command) -> Outcome {
                match command {
                    $(Command::$kind(command) => {
                        let perform: fn(&mut Self, ApplyContext<'_>, $kind) -> Outcome = $perform;
                        perform(self, by, command)
                    })+
                    $(Command::$other(command) => {
                        let perform: fn(&mut Self, ApplyContext<'_>, $other) -> Outcome = $other_perform;
                        perform(self, by, command)
                    })+
                }
            }
        }
    };
}

// Each entry pairs a command with the function that executes it. `apply` first checks that the state used to authorize
// the command is unchanged. `on target` extends that check to the secret in the `target` field and its policy.
// `with_keys` extends it to the encryption keys that the command uses.
//
// `from 2` marks a command that was introduced in level 2. A command that later gained a field or a variant specifies a
// method instead, which returns the level depending on whether the addition is used.
commands! {
    // Commands that change an encryption key or wrap something with one.
    with_keys {
        /// Creates a secret, with or without an initial version.
        CreateSecret from 1: |state, by, command| state.create_secret(by.principal, command);
        PutSecretValue on target from level: |state, by, command| state.put_secret_value(by.principal, command);
        /// Updates a secret, with or without a new version.
        UpdateSecret on target from level: |state, by, command| state.update_secret(by.index, by.principal, command);
        ReplicateSecretToRegions on target from 1: |state, by, command| state.replicate(by.index, &command);
        /// Changes an existing encryption key.
        ChangeKey from level: |state, by, command| state.change_key(by.index, by.principal, command);
        CreateAlias from 1: |state, by, command| state.create_alias(by.index, command);
        UpdateAlias from 1: |state, by, command| state.update_alias(by.index, command);
        /// Rewraps data keys after a key rotation.
        RewrapDataKeys from 1: |state, _, command| state.rewrap_data_keys(command);
        /// Adds the wrapped data keys that a replica is missing.
        WrapForReplica from 1: |state, _, command| state.wrap_for_replica(command);
    }
    without_keys {
        /// Initializes the cluster. Rejected if the cluster is already initialized.
        Bootstrap from level: |state, by, command| state.bootstrap(by.index, command);
        /// Deletes a secret, immediately or after a recovery window.
        DeleteSecret on target from level: |state, _, command| state.delete_secret(&command);
        UpdateSecretVersionStage on target from 1:
            |state, by, command| state.update_secret_version_stage(by.principal, &command);
        RestoreSecret on target from level: |state, _, command| state.restore_secret(&command);
        TagResource on target from 1: |state, _, command| state.tag_resource(command);
        UntagResource on target from 1: |state, _, command| state.untag_resource(&command);
        /// Updates `LastAccessedDate` after `GetSecretValue` calls.
        Touch from 1: |state, _, command| Ok(state.touch(&command));
        /// Removes secrets whose recovery windows have expired.
        Purge from 1: |state, _, command| Ok(state.purge_due(&command));
        /// Reports a node's boots.
        RegisterBoot from 1: |state, _, command| state.register_boot(&command);
        /// Excludes a data directory that has lost acknowledged data.
        MarkReverted from 1: |state, _, command| state.mark_reverted(command);
        PutResourcePolicy on target from level: |state, by, command| state.put_resource_policy(by.index, command);
        DeleteResourcePolicy on target from 1: |state, by, command| state.delete_resource_policy(by.index, &command);
        RemoveRegionsFromReplication on target from 1: |state, by, command| state.remove_regions(by.index, &command);
        StopReplicationToReplica on target from 1: |state, by, command| state.stop_replication(by.index, &command);
        RotateSecret on target from level: |state, _, command| state.rotate_secret(command);
        CancelRotateSecret on target from 1: |state, _, command| state.cancel_rotate_secret(&command);
        /// Creates a customer managed key, or a region's service-managed key.
        CreateKey from level: |state, by, command| state.create_key(by.index, command);
        DeleteAlias from 1: |state, by, command| state.delete_alias(by.index, &command);
        /// Destroys keys whose deletion windows have expired.
        PurgeKeys from 1: |state, by, command| Ok(state.purge_keys(by.index, &command));
        /// Distributes a new keyring to all nodes.
        SetKeyring from level: |state, by, command| state.set_keyring(by.index, command);
        /// Re-encrypts stored keys under a newer barrier key term.
        Reseal from level: |state, by, command| Ok(state.reseal(by.index, command));
        /// Changes an IAM identity.
        ChangeIdentity from level: |state, by, command| state.change_identity(by.index, command);
        /// Records when access keys were last used.
        KeysUsed from 1: |state, _, command| Ok(state.keys_used(command));
        SetQuota from level: |state, _, command| state.set_quota(command);
        /// Changes a tenant account.
        ChangeAccount from 1: |state, by, command| state.change_account(by.index, command);
        /// Removes the data of closed accounts whose recovery windows have expired.
        PurgeAccount from 1: |state, by, command| Ok(state.purge_account(by.index, &command));
        /// Updates a rotation that is in progress.
        ChangeRotation on target from level: |state, _, command| state.change_rotation(command);
        CreateRotator from level: |state, _, command| state.create_rotator(command);
        DeleteRotator from 1: |state, _, command| state.delete_rotator(command);
        /// Records the head of a node's audit trail.
        AnchorTrail from level: |state, _, command| state.anchor_trail(command);
        /// Starts the change history that watches resume from.
        BeginHistory from 1: |state, by, command| state.begin_history(by.index, &command);
        /// Changes the level. Before proposing this command, the caller must ensure that every member that will receive
        /// it supports the new level.
        SetLevel from 1: |state, _, command| state.set_level(&command);
        /// Garbage-collects old proposal results and tombstones.
        Forget from 2: |state, _, command| Ok(state.collect_garbage(&command));
        /// Installs new cluster CAs.
        SetAuthorities from 2: |state, _, command| state.set_authorities(command);
        /// Stops trusting a previous CA.
        DropAuthority from 2: |state, _, command| state.drop_authority(command);
        /// Reports a member's certificates.
        NoteCertificates from level: |state, _, command| state.note_certificates(command);
        /// Adds or removes a client CA.
        ChangeClientAuthority from level: |state, _, command| state.change_client_authority(command);
        /// Creates a join token.
        CreateJoin from level: |state, _, command| state.create_join(command);
        RedeemJoin from 3: |state, _, command| state.redeem_join(command);
        RevokeJoin from 3: |state, _, command| state.revoke_join(command);
        /// Records the leader's progress on a join.
        AdvanceJoin from 3: |state, _, command| state.advance_join(command);
        /// Resumes rotations and scheduled deletions after a restore.
        Resume from 2: |state, _, command| state.resume_after_restore(&command);
        /// Sets or removes the backup schedule.
        SetBackupSchedule from level: |state, by, command| state.set_backup_schedule(by.index, command);
        /// Records the result of a backup.
        NoteBackup from 2: |state, _, command| state.note_backup(command);
        /// Replaces the cluster settings.
        SetSettings from level: |state, by, command| state.set_settings(by.index, command);
        /// Records the regions in the nodes' configuration files.
        RecordRegions from 3: |state, by, command| state.record_regions(by.index, &command);
        /// Creates, updates or deletes alarms.
        EditAlarms from level: |state, by, command| state.edit_alarms(by.index, command);
        PutTopic from level: |state, by, command| state.put_topic(by.index, command);
        Publish from 2: |state, _, command| state.publish(command);
        /// Records the results of message deliveries.
        NoteDeliveries from level: |state, _, command| Ok(state.note_deliveries(command));
        PutMetricFilter from 2: |state, _, command| state.put_metric_filter(command);
        /// Adds metric data points.
        PutPoints from 2: |state, _, command| state.put_points(command);
        /// Adds metrics and usage aggregated from audit records.
        CountRecords from 2: |state, _, command| state.count_records(command);
        /// Downsamples or removes monitoring data that is past its retention period.
        TidyMonitoring from 2: |state, _, command| Ok(state.tidy_monitoring(&command));
        /// Changes a user's password.
        PutLoginProfile from 2: |state, by, command| state.put_login_profile(by.index, command);
        /// Records the result of a password attempt.
        NotePassword from 2: |state, _, command| state.note_password(&command);
        /// Signs out of a console session.
        EndSession from level: |state, _, command| state.end_session(command);
        /// Approves a command-line sign-in.
        ApproveDevice from 3: |state, _, command| state.approve_device(command);
        /// Records that a command line has received its credentials.
        CollectDevice from 3: |state, _, command| state.collect_device(&command);
        /// Moves log time back to the present.
        RepairTime from 4: |state, _, command| state.repair_time(command);
        /// Sets the default quota on stored bytes.
        SetDefaultQuota from 5: |state, _, command| state.set_default_quota(command);
        UpdateRotator from level: |state, _, command| state.update_rotator(command);
    }
}

impl Command {
    /// Returns the operation name for logs and metrics.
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

/// Initializes a cluster with its root principal and keys. Secret fields are encrypted under the encryption barrier.
#[derive(Clone, PartialEq, Eq)]
pub struct Bootstrap {
    /// The first account.
    pub account: AccountId,
    /// The ID of the root access key.
    pub access_key_id: AccessKeyId,
    /// The root secret access key, encrypted.
    pub access_key_secret: Arc<[u8]>,
    /// The URI SAN of the root client certificate.
    pub root_certificate_uri: Arc<str>,
    /// The encrypted HMAC key used to compare secret values without decrypting them.
    pub idempotency_key: Arc<[u8]>,
    pub default_key: KeyId,
    /// The default encryption key's initial key material, encrypted.
    pub default_key_material: Arc<[u8]>,
    /// The cluster's initial level.
    pub level: Level,
}

impl Bootstrap {
    /// See [`Command::level`]. Releases that predate levels can read a cluster that starts at the first level.
    const fn level(&self) -> Level {
        self.level
    }
}

#[derive(Clone, PartialEq, Eq)]
pub struct CreateSecret {
    pub namespace: Namespace,
    /// Must be unique in the namespace, including among secrets that are scheduled for deletion.
    pub name: SecretName,
    /// The ARN, with a random suffix generated by the proposer.
    pub arn: SecretArn,
    /// The `ClientRequestToken`.
    pub token: VersionId,
    /// Never an empty string.
    pub description: Option<Arc<str>>,
    /// `None` selects the default key.
    pub kms_key_id: Option<KmsKeyId>,
    /// At creation, an empty list is equivalent to no tags.
    pub tags: Vec<Tag>,
    /// The alias that the request used for the key. The command fails with `Conflict` if the alias has since been
    /// deleted or retargeted.
    pub key_alias: Option<AliasName>,
    /// The initial value, encrypted for `arn` and `token`, with the data key also wrapped for each new replica.
    pub value: Option<SealedValue>,
    /// The regions to replicate the secret to.
    pub add_replicas: AddReplicas,
}

/// The condition of a compare-and-swap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExpectedCurrent {
    /// This version is AWSCURRENT.
    Version(VersionId),
    /// The secret has no value yet.
    NoValue,
}

impl ExpectedCurrent {
    const fn level(condition: Option<&Self>) -> Level {
        match condition {
            None => Level::FIRST,
            Some(Self::Version(_)) => Level(2),
            Some(Self::NoValue) => Level(8),
        }
    }

    /// Returns the version that must be AWSCURRENT, if any.
    pub const fn version(&self) -> Option<&VersionId> {
        match self {
            Self::Version(id) => Some(id),
            Self::NoValue => None,
        }
    }
}

/// Adds a version to a secret.
#[derive(Clone, PartialEq, Eq)]
pub struct PutSecretValue {
    /// Resolved by the proposer. The command fails with `Conflict` if the secret no longer exists.
    pub target: SecretArn,
    /// The `ClientRequestToken`.
    pub token: VersionId,
    /// The value, encrypted for `target` and `token`, with the data key also wrapped for each replica.
    pub value: SealedValue,
    /// The staging labels for the new version. AWSCURRENT if the request specified none.
    pub stages: Vec<StagingLabel>,
    pub expected_current: Option<ExpectedCurrent>,
}

impl PutSecretValue {
    const fn level(&self) -> Level {
        ExpectedCurrent::level(self.expected_current.as_ref())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeleteMode {
    /// Schedules the deletion. `RestoreSecret` can cancel it until the recovery window expires.
    Window {
        /// 7 to 30.
        days: u32,
    },
    /// Deletes the secret immediately. The same command frees its name.
    Force,
}

#[derive(Clone, PartialEq, Eq)]
pub struct DeleteSecret {
    /// Resolved by the proposer. The command fails with `Conflict` if the secret no longer exists.
    pub target: SecretArn,
    pub mode: DeleteMode,
    pub expected_current: Option<ExpectedCurrent>,
}

impl DeleteSecret {
    const fn level(&self) -> Level {
        if self.expected_current.is_some() { Level(8) } else { Level::FIRST }
    }
}

/// Updates a secret's metadata, adds a new AWSCURRENT version, or both.
#[derive(Clone, PartialEq, Eq)]
pub struct UpdateSecret {
    /// Resolved by the proposer. The command fails with `Conflict` if the secret no longer exists.
    pub target: SecretArn,
    /// The `ClientRequestToken`. Ignored unless there is a value.
    pub token: VersionId,
    /// `None` keeps the description, and an empty string removes it.
    pub description: Option<Arc<str>>,
    /// `None` keeps the key, and an empty ID selects the default key.
    pub kms_key_id: Option<KmsKeyId>,
    /// The alias that the request used for the key. The command fails with `Conflict` if the alias has since been
    /// deleted or retargeted.
    pub key_alias: Option<AliasName>,
    /// The new value, encrypted for `target` and `token`, with the data key also wrapped for each replica.
    pub value: Option<SealedValue>,
    /// The data keys of the labelled versions, wrapped with the new key. `None` leaves them under their current key.
    pub rewrap: Option<VersionWraps>,
    pub expected_current: Option<ExpectedCurrent>,
}

impl UpdateSecret {
    const fn level(&self) -> Level {
        ExpectedCurrent::level(self.expected_current.as_ref())
    }
}

/// Moves or removes one staging label.
#[derive(Clone, PartialEq, Eq)]
pub struct UpdateSecretVersionStage {
    /// Resolved by the proposer. The command fails with `Conflict` if the secret no longer exists.
    pub target: SecretArn,
    pub label: StagingLabel,
    /// The version to attach the label to.
    pub move_to: Option<VersionId>,
    /// The version that the caller expects to have the label.
    pub remove_from: Option<VersionId>,
}

/// Cancels a scheduled deletion.
#[derive(Clone, PartialEq, Eq)]
pub struct RestoreSecret {
    /// Resolved by the proposer. The command fails with `Conflict` if the secret no longer exists.
    pub target: SecretArn,
    /// Whether to enable a rotation that only the deletion disabled.
    pub resume_rotation: bool,
}

impl RestoreSecret {
    const fn level(&self) -> Level {
        if self.resume_rotation { Level(8) } else { Level::FIRST }
    }
}

/// Adds tags to a secret or overwrites their values.
#[derive(Clone, PartialEq, Eq)]
pub struct TagResource {
    /// Resolved by the proposer. The command fails with `Conflict` if the secret no longer exists.
    pub target: SecretArn,
    /// Tag keys are unique.
    pub tags: Vec<Tag>,
}

/// Removes tags from a secret.
#[derive(Clone, PartialEq, Eq)]
pub struct UntagResource {
    /// Resolved by the proposer. The command fails with `Conflict` if the secret no longer exists.
    pub target: SecretArn,
    /// Tag keys that the secret does not have are ignored.
    pub keys: Vec<Arc<str>>,
}

/// Records the first reads of secrets and versions on one UTC day.
#[derive(Clone, PartialEq, Eq)]
pub struct Touch {
    /// The day, according to the clock of the node that served the reads.
    pub day: Timestamp,
    /// The secrets and versions that were read.
    pub entries: Vec<Access>,
}

/// A version that was read. UIDs and part numbers are never reused, so the secret's name is not needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Access {
    pub secret: SecretUid,
    /// The part number in the key of the version's record.
    pub part: u64,
}

/// Permanently removes secrets whose recovery windows have expired.
#[derive(Clone, PartialEq, Eq)]
pub struct Purge {
    /// Secrets that have since been restored or removed are skipped.
    pub secrets: Vec<SecretUid>,
    /// The time that a quorum of nodes agreed on when the command was proposed. Only windows that end before this time
    /// count as expired.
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
