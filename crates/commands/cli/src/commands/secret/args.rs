//! Arguments of `conclave secret`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};
use inject::{Reference, Source, Version};

use super::compare::DiffArgs;
use super::consumers::ConsumersArgs;
use super::copy::CopyArgs;
use super::edit::EditArgs;
use super::expires::ExpiresArgs;
use super::list::ListArgs;
use super::policy::PolicyCommand;
use super::rollback::{RollbackArgs, UndoArgs};
use super::rotation::{ProgressArgs, RotationArgs};
use super::set::SetArgs;
use crate::connection::freshness::FreshnessArgs;
use crate::input::value::{InlineValueArgs, ValueArgs};
use crate::period::AgeOrTime;

#[derive(Debug, Subcommand)]
pub enum SecretCommand {
    /// Create a secret.
    Create {
        /// Secret name.
        name: String,
        /// Secret description.
        #[arg(long, value_name = "TEXT")]
        description: Option<String>,
        /// KMS key that encrypts the secret (ID, ARN or alias) [default: the account's default key].
        #[arg(long, value_name = "ID")]
        kms_key_id: Option<String>,
        /// Tag to set (repeatable).
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
        /// Region to replicate the secret to (repeatable).
        #[arg(long = "replica-region", value_name = "REGION")]
        replica_regions: Vec<String>,
        /// Create the secret without a value.
        #[arg(long, conflicts_with_all = ["from_file", "binary", "exact", "trim"])]
        no_value: bool,
        /// Idempotency token that makes retries safe, 32 to 64 characters [default: random].
        #[arg(long, value_name = "TOKEN")]
        client_request_token: Option<String>,
        #[command(flatten)]
        expires: ExpiresArgs,
        #[command(flatten)]
        value: ValueArgs,
    },
    /// Print a secret's value.
    Get {
        /// Secret name or ARN, or NAME#KEY.
        secret_id: String,
        /// Version number, ID or staging label [default: AWSCURRENT].
        #[arg(long, value_name = "VERSION", conflicts_with_all = ["version_id", "version_stage"])]
        version: Option<Version>,
        /// Select the version with this ID.
        #[arg(long, value_name = "ID")]
        version_id: Option<String>,
        /// Select the version with this staging label.
        #[arg(long, value_name = "LABEL")]
        version_stage: Option<String>,
        /// Print one field of a JSON value. If `db` is a nested object, `db.password` is a field within it.
        #[arg(long, value_name = "KEY")]
        field: Option<String>,
        #[command(flatten)]
        freshness: FreshnessArgs,
    },
    /// Replace a secret's whole value.
    Put {
        /// Secret name or ARN.
        secret_id: String,
        /// Staging label for the new version (repeatable) [default: AWSCURRENT].
        #[arg(long = "version-stage", value_name = "LABEL")]
        version_stages: Vec<String>,
        /// Change the current value even if rotation is enabled. This does not change the password in the database.
        #[arg(long)]
        force: bool,
        /// Idempotency token that makes retries safe, 32 to 64 characters [default: random].
        #[arg(long, value_name = "TOKEN")]
        client_request_token: Option<String>,
        #[command(flatten)]
        expires: ExpiresArgs,
        #[command(flatten)]
        value: ValueArgs,
    },
    /// Add, change or remove one key of a JSON secret.
    ///
    /// Reads the value from stdin, a file or a prompt. The rest of the secret stays exactly as it is.
    Set(SetArgs),
    /// Edit a secret's value in your editor.
    ///
    /// Runs VISUAL, EDITOR or vi on a private file in memory. Nothing is saved if the secret changes in the meantime.
    Edit(EditArgs),
    /// Copy a secret or a folder to another name, region or cluster.
    ///
    /// A new copy gets the source's KMS key, Deny statements, tags and description. An existing one must already have that
    /// key and those statements. All secrets of a folder are checked before the first one is copied.
    Copy(CopyArgs),
    /// Show a secret's metadata.
    Describe {
        /// Secret name or ARN.
        secret_id: String,
        #[command(flatten)]
        freshness: FreshnessArgs,
    },
    /// List secrets, with their rotation status.
    ///
    /// A secret must match every filter. `--output csv` adds the age of each value and the dates of its rotation.
    List(ListArgs),
    /// Schedule a secret for deletion.
    ///
    /// Reads fail immediately. The secret can be restored until the recovery window ends. A permanent deletion needs
    /// confirmation, and so does a secret that a rotator or the backup schedule depends on.
    Delete {
        /// Secret name or ARN.
        secret_id: String,
        /// Recovery window in days, 7 to 30 [default: 30].
        #[arg(long, value_name = "DAYS", conflicts_with = "force")]
        recovery_window_in_days: Option<i64>,
        /// Delete immediately and permanently.
        #[arg(long = "force-delete-without-recovery", visible_alias = "force")]
        force: bool,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Change a secret's description, KMS key, expiry date or value.
    Update {
        /// Secret name or ARN.
        secret_id: String,
        /// New description; pass an empty string to remove the description.
        #[arg(long, value_name = "TEXT")]
        description: Option<String>,
        /// KMS key that encrypts the secret; pass an empty string to use the default key.
        #[arg(long, value_name = "ID")]
        kms_key_id: Option<String>,
        /// Read a new value from a file, or `-` for stdin [default: keep the current value].
        #[arg(long, value_name = "FILE")]
        from_file: Option<PathBuf>,
        /// Store the new value as binary.
        #[arg(long, requires = "from_file")]
        binary: bool,
        /// Store text unchanged [default: remove a byte-order mark, and the line ending of a one-line value].
        #[arg(long, requires = "from_file", conflicts_with_all = ["binary", "trim"])]
        exact: bool,
        /// Remove the final line ending from a value of several lines too.
        #[arg(long, requires = "from_file", conflicts_with = "binary")]
        trim: bool,
        /// Change the current value even if rotation is enabled. This does not change the password in the database.
        #[arg(long, requires = "from_file")]
        force: bool,
        /// Idempotency token that makes retries safe, 32 to 64 characters [default: random].
        #[arg(long, value_name = "TOKEN")]
        client_request_token: Option<String>,
        #[command(flatten)]
        expires: ExpiresArgs,
        #[command(flatten)]
        refused: InlineValueArgs,
    },
    /// Stream changes to secrets until interrupted.
    ///
    /// Each line shows the log index, `changed` or `gone`, the name, and the version labeled AWSCURRENT.
    Watch {
        /// Secret names or ARNs; the secrets need not exist yet.
        #[arg(value_name = "SECRET_ID")]
        secret_ids: Vec<String>,
        /// Watch all secrets whose names start with this prefix (repeatable).
        #[arg(long = "prefix", value_name = "TEXT")]
        prefixes: Vec<String>,
        /// Report only changes after this log index.
        #[arg(long, value_name = "INDEX")]
        after: Option<u64>,
        /// Include current values; requires `--output json`.
        #[arg(long)]
        values: bool,
        /// Also report changes to descriptions, tags, keys, policies and rotation.
        #[arg(long)]
        metadata: bool,
    },
    /// List a secret's labeled versions by ID; `history` numbers all versions.
    Versions {
        /// Secret name or ARN.
        secret_id: String,
        /// Include versions that have no staging label.
        #[arg(long)]
        include_deprecated: bool,
        #[command(flatten)]
        freshness: FreshnessArgs,
    },
    /// Show a secret's numbered versions and their authors.
    History {
        /// Secret name or ARN.
        secret_id: String,
    },
    /// Compare two versions, secrets or folders, by JSON key or by line.
    ///
    /// For two folders, such as staging/ and prod/, lists the secrets and keys that differ or that only one side has.
    /// Exits 6 if some of them cannot be read.
    Diff(DiffArgs),
    /// Undo a bad change: return a secret or a folder to an earlier version or time.
    ///
    /// With --at, shows a plan and asks for confirmation. Each secret gets the value that was current at that time, and
    /// secrets whose deletion was scheduled since are restored. New and rotating secrets are left alone. It is safe to
    /// interrupt and repeat, and prints the command that undoes it. Exits 6 if a secret cannot be returned.
    Rollback(RollbackArgs),
    /// Revert what an import or a rollback did, with the arguments that it printed.
    ///
    /// Shows a plan and asks for confirmation. A secret that was changed since is left alone, and the command then exits 6.
    Undo(UndoArgs),
    /// Move a staging label from one version to another.
    #[command(group = ArgGroup::new("versions").multiple(true).required(true))]
    Stage {
        /// Secret name or ARN.
        secret_id: String,
        /// Staging label.
        #[arg(value_name = "LABEL")]
        version_stage: String,
        /// Version to attach the label to, by number, ID or staging label; if omitted, the label is removed.
        #[arg(long, value_name = "VERSION", group = "versions")]
        move_to_version_id: Option<Version>,
        /// Version that currently has the label; required if the label is in use.
        #[arg(long, value_name = "VERSION", group = "versions")]
        remove_from_version_id: Option<Version>,
        /// Change the current value even if rotation is enabled. This does not change the password in the database.
        #[arg(long)]
        force: bool,
    },
    /// Show who has read a secret and who still has an old version.
    ///
    /// A reader is current only if all of its instances are, which `consumers` lists. `conclave policy who` shows who is
    /// allowed to read it.
    Access {
        /// Secret name or ARN.
        secret_id: String,
        /// Show only reads since this age or time, such as 12h, 2w or 2027-01-02.
        #[arg(long, value_name = "AGE|TIME", default_value = "90d")]
        since: AgeOrTime,
    },
    /// Show which version of a secret each running instance holds.
    ///
    /// An instance is `current`, `old`, or `unknown` if there is no evidence. Exits 6 if the report is incomplete.
    Consumers(ConsumersArgs),
    /// List secrets that have been neither read nor watched recently.
    Unused {
        /// Minimum number of days without a read or an open watch.
        #[arg(long, value_name = "N", default_value_t = 90)]
        days: u32,
    },
    /// Cancel a secret's scheduled deletion, and resume the rotation that it stopped.
    ///
    /// If the secret is already gone, `recover` reads it from the backups.
    Restore {
        /// Secret name or ARN.
        secret_id: String,
    },
    /// Recover a secret's earlier value from its history or the scheduled backups.
    ///
    /// A secret that no longer exists is recreated. Warnings name whatever still differs from that time, such as the
    /// ARN. Exits 6 if a recreated secret lacks the rotation or the replicas that it had.
    Recover(super::recover::RecoverArgs),
    /// Add or update a secret's tags.
    Tag {
        /// Secret name or ARN.
        secret_id: String,
        /// Tags to set; existing values are overwritten.
        #[arg(required = true, value_name = "KEY=VALUE")]
        tags: Vec<String>,
    },
    /// Remove tags from a secret.
    Untag {
        /// Secret name or ARN.
        secret_id: String,
        /// Tag keys to remove; unknown keys are ignored.
        #[arg(required = true, value_name = "KEY")]
        tag_keys: Vec<String>,
    },
    /// Configure and start rotation for a secret.
    ///
    /// Returns once the rotation has started, unless you pass --wait. `rotation` shows its progress.
    Rotate {
        /// Secret name or ARN.
        secret_id: String,
        #[command(flatten)]
        rotation: RotationArgs,
    },
    /// Inspect, retry, cancel or roll back a secret's latest rotation, or retire the previous credential.
    ///
    /// Without options, shows the rotation's progress and explains why if it is stuck.
    Rotation {
        /// Secret name or ARN.
        secret_id: String,
        #[command(flatten)]
        progress: ProgressArgs,
    },
    /// Disable rotation for a secret.
    ///
    /// Changes already made by a rotation in progress are not undone.
    CancelRotate {
        /// Secret name or ARN.
        secret_id: String,
    },
    /// Replicate a secret to other regions of the cluster.
    Replicate {
        /// Secret name or ARN.
        secret_id: String,
        /// Destination regions.
        #[arg(required = true, value_name = "REGION")]
        regions: Vec<String>,
        /// Immediately delete any secret with the same name in a destination region.
        #[arg(long)]
        force_overwrite: bool,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Delete replicas of a secret immediately.
    RemoveRegions {
        /// Secret name or ARN.
        secret_id: String,
        /// Regions to delete the replicas from.
        #[arg(required = true, value_name = "REGION")]
        regions: Vec<String>,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Promote a replica to a standalone secret.
    ///
    /// Set --region to the replica's region.
    StopReplication {
        /// Secret name or ARN.
        secret_id: String,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Manage resource policies, which grant other principals access to a secret.
    #[command(subcommand)]
    Policy(PolicyCommand),
    /// Generate a random password without storing it.
    RandomPassword {
        #[command(flatten)]
        password: PasswordArgs,
    },
}

impl SecretCommand {
    pub const fn has_csv(&self) -> bool {
        matches!(self, Self::List(_))
    }

    /// Splits `NAME#KEY`, if the command accepts a key and has none yet.
    pub(super) fn split_key(&mut self) {
        if let Self::Get { secret_id, field, .. } | Self::Set(SetArgs { secret_id, field, .. }) = self
            && field.is_none()
            && let Ok(Reference { source: Source { secret_id: name, version: None }, key: Some(key) }) =
                secret_id.parse()
        {
            *secret_id = name;
            *field = Some(key);
        }
    }

    /// Returns the secret that the command targets, if the command expects it to exist.
    pub(crate) const fn secret(&self) -> Option<&String> {
        match self {
            Self::Get { secret_id, .. }
            | Self::Put { secret_id, .. }
            | Self::Set(SetArgs { secret_id, .. })
            | Self::Edit(EditArgs { secret_id, .. })
            | Self::Describe { secret_id, .. }
            | Self::Delete { secret_id, .. }
            | Self::Update { secret_id, .. }
            | Self::Versions { secret_id, .. }
            | Self::History { secret_id }
            | Self::Diff(DiffArgs { secret_id, .. })
            | Self::Rollback(RollbackArgs { secret_id, .. })
            | Self::Access { secret_id, .. }
            | Self::Consumers(ConsumersArgs { secret_id, .. })
            | Self::Stage { secret_id, .. }
            | Self::Restore { secret_id }
            | Self::Tag { secret_id, .. }
            | Self::Untag { secret_id, .. }
            | Self::Rotate { secret_id, .. }
            | Self::Rotation { secret_id, .. }
            | Self::CancelRotate { secret_id }
            | Self::Replicate { secret_id, .. }
            | Self::RemoveRegions { secret_id, .. }
            | Self::StopReplication { secret_id, .. } => Some(secret_id),
            // `recover` may target a secret that no longer exists.
            Self::Recover { .. }
            | Self::Create { .. }
            | Self::Copy(_)
            | Self::Undo(_)
            | Self::List(_)
            | Self::Unused { .. }
            | Self::Watch { .. }
            | Self::Policy(_)
            | Self::RandomPassword { .. } => None,
        }
    }
}

/// Password generation options.
#[derive(Debug, Args)]
pub struct PasswordArgs {
    /// Length in characters, 1 to 4096 [default: 32].
    #[arg(long, value_name = "N")]
    pub(crate) password_length: Option<i64>,
    /// Characters to exclude.
    #[arg(long, value_name = "CHARACTERS", allow_hyphen_values = true)]
    pub(crate) exclude_characters: Option<String>,
    /// Exclude digits.
    #[arg(long)]
    pub(crate) exclude_numbers: bool,
    /// Exclude punctuation.
    #[arg(long)]
    pub(crate) exclude_punctuation: bool,
    /// Exclude uppercase letters.
    #[arg(long)]
    pub(crate) exclude_uppercase: bool,
    /// Exclude lowercase letters.
    #[arg(long)]
    pub(crate) exclude_lowercase: bool,
    /// Allow spaces.
    #[arg(long)]
    pub(crate) include_space: bool,
    /// Do not require at least one character of each allowed type.
    #[arg(long)]
    pub(crate) no_require_each_included_type: bool,
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use client::Consistency;

    use super::*;
    use crate::commands::parse;

    #[test]
    fn max_age_requires_stale_and_seconds() {
        let parse = |arguments: &[&str]| {
            let SecretCommand::Get { freshness, .. } = parse(&[&["get", "s"], arguments].concat()).ok()? else {
                return None;
            };
            freshness.consistency().ok()
        };
        let stale = |max_age: Option<u64>| Some(Consistency::Stale { max_age: max_age.map(Duration::from_secs) });
        assert_eq!(parse(&[]), Some(Consistency::Linearizable));
        assert_eq!(parse(&["--consistency", "lease"]), Some(Consistency::Lease));
        assert_eq!(parse(&["--consistency", "stale"]), stale(None));
        assert_eq!(parse(&["--consistency", "stale", "--max-age", "5s"]), stale(Some(5)));
        assert_eq!(parse(&["--consistency", "stale", "--max-age", "60"]), stale(Some(60)));
        for rejected in ["-1", "5m", "", "s", "1.5s"] {
            assert_eq!(parse(&["--consistency", "stale", &format!("--max-age={rejected}")]), None, "{rejected}");
        }
        assert_eq!(parse(&["--max-age", "5s"]), None);
        assert_eq!(parse(&["--consistency", "eventual"]), None);
    }
}
