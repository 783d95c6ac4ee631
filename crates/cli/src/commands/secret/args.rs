//! The arguments of `conclave secret`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use client::Consistency;
use types::Timestamp;
use types::report::Usage;

use super::policy::PolicyCommand;
use super::rotation::{ProgressArgs, RotationArgs};
use crate::connection::Connection;
use crate::parser::values;

#[derive(Debug, Subcommand)]
pub(crate) enum SecretCommand {
    /// Makes a secret.
    Create {
        /// The name.
        name: String,
        /// Description.
        #[arg(long, value_name = "TEXT")]
        description: Option<String>,
        /// The key that encrypts it: id, ARN or alias [default: the account's own].
        #[arg(long, value_name = "ID")]
        kms_key_id: Option<String>,
        /// A tag; may be given several times.
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
        /// Another region that the secret is to be in; may be given several times.
        #[arg(long = "replica-region", value_name = "REGION")]
        replica_regions: Vec<String>,
        /// Makes the secret without a value.
        #[arg(long, conflicts_with_all = ["from_file", "binary", "trim"])]
        no_value: bool,
        /// Names the request, so that a retry is harmless; 32 to 64 characters [default: drawn].
        #[arg(long, value_name = "TOKEN")]
        client_request_token: Option<String>,
        #[command(flatten)]
        value: ValueArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Prints a secret's value.
    Get {
        /// Name or ARN.
        secret_id: String,
        /// A version [default: the one with the label AWSCURRENT].
        #[arg(long, value_name = "ID")]
        version_id: Option<String>,
        /// The version with this label.
        #[arg(long, value_name = "LABEL")]
        version_stage: Option<String>,
        /// Prints one member of a value that is a JSON object.
        #[arg(long, value_name = "KEY")]
        field: Option<String>,
        #[command(flatten)]
        freshness: FreshnessArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Gives a secret a new value.
    Put {
        /// Name or ARN.
        secret_id: String,
        /// A label for the new version; may be given several times [default: AWSCURRENT].
        #[arg(long = "version-stage", value_name = "LABEL")]
        version_stages: Vec<String>,
        /// Names the request, so that a retry is harmless; 32 to 64 characters [default: drawn].
        #[arg(long, value_name = "TOKEN")]
        client_request_token: Option<String>,
        #[command(flatten)]
        value: ValueArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows a secret's metadata.
    Describe {
        /// Name or ARN.
        secret_id: String,
        #[command(flatten)]
        freshness: FreshnessArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists secrets.
    List {
        /// Only names that begin like this.
        #[arg(long, value_name = "PREFIX")]
        name: Option<String>,
        /// Only secrets with this tag; may be given several times.
        #[arg(long = "tag", value_name = "KEY[=VALUE]")]
        tags: Vec<String>,
        /// Only secrets whose name, description or tags have words that begin like these.
        #[arg(long, value_name = "WORDS")]
        search: Option<String>,
        /// Shows when each secret was changed, and its description.
        #[arg(long, short)]
        long: bool,
        /// Secrets in their deletion window too.
        #[arg(long)]
        include_planned_deletion: bool,
        #[command(flatten)]
        freshness: FreshnessArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Deletes a secret, after a window in which it can be restored.
    Delete {
        /// Name or ARN.
        secret_id: String,
        /// Days of the window, 7 to 30 [default: 30].
        #[arg(long, value_name = "DAYS", conflicts_with = "force")]
        recovery_window_in_days: Option<i64>,
        /// At once and for ever. At a terminal the command wants a confirmation.
        #[arg(long = "force-delete-without-recovery", visible_alias = "force")]
        force: bool,
        /// Asks nothing.
        #[arg(long, requires = "force")]
        yes: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Changes a secret's description or key, gives it a new value, or all at once.
    Update {
        /// Name or ARN.
        secret_id: String,
        /// Description; empty to remove it.
        #[arg(long, value_name = "TEXT")]
        description: Option<String>,
        /// The key that encrypts it; empty for the default key.
        #[arg(long, value_name = "ID")]
        kms_key_id: Option<String>,
        /// Reads a new value from a file, `-` for stdin, byte for byte [default: the value stays].
        #[arg(long, value_name = "FILE")]
        from_file: Option<PathBuf>,
        /// The new value is bytes, not text.
        #[arg(long, requires = "from_file")]
        binary: bool,
        /// Leaves out the line end behind the new value.
        #[arg(long, requires = "from_file", conflicts_with = "binary")]
        trim: bool,
        /// Names the request, so that a retry is harmless; 32 to 64 characters [default: drawn].
        #[arg(long, value_name = "TOKEN")]
        client_request_token: Option<String>,
        #[command(flatten)]
        refused: Refused,
        #[command(flatten)]
        connection: Connection,
    },
    /// Tells of secrets as they change, until you stop it.
    ///
    /// A line has the log index, `changed` or `gone`, the name, and the version with the label AWSCURRENT.
    Watch {
        /// Names or ARNs; there may be no secret of that name yet.
        #[arg(value_name = "SECRET_ID")]
        secret_ids: Vec<String>,
        /// All secrets whose names begin so; may be given several times.
        #[arg(long = "prefix", value_name = "TEXT")]
        prefixes: Vec<String>,
        /// Tells only of changes after this log index.
        #[arg(long, value_name = "INDEX")]
        after: Option<u64>,
        /// Adds the current values; needs `--output json`.
        #[arg(long)]
        values: bool,
        /// Tells of changes of descriptions, tags, keys, policies and rotations too.
        #[arg(long)]
        metadata: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the versions of a secret.
    Versions {
        /// Name or ARN.
        secret_id: String,
        /// Versions without a label too.
        #[arg(long)]
        include_deprecated: bool,
        #[command(flatten)]
        freshness: FreshnessArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the versions of a secret by their numbers, with their authors.
    History {
        /// Name or ARN.
        secret_id: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows the keys or lines in which two versions, or two secrets, differ.
    Diff {
        /// Name or ARN.
        secret_id: String,
        /// Two numbers of versions, or another secret [default: the previous version and the current one].
        #[arg(value_name = "FROM TO | OTHER", num_args = 0..=2)]
        others: Vec<String>,
        /// Shows the values too.
        #[arg(long)]
        reveal: bool,
        /// Ends with status 3 if there is a difference.
        #[arg(long)]
        exit_code: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Makes an earlier version the current one.
    Rollback {
        /// Name or ARN.
        secret_id: String,
        /// The number of the version, as `secret history` shows it.
        #[arg(long, value_name = "N")]
        to: u64,
        /// Does it for a secret that is rotated too; its database keeps the password that it has.
        #[arg(long)]
        label_only: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Moves a staging label from one version to another.
    #[command(group = ArgGroup::new("versions").multiple(true).required(true))]
    Stage {
        /// Name or ARN.
        secret_id: String,
        /// The label.
        #[arg(value_name = "LABEL")]
        version_stage: String,
        /// The version that gets it; without one the label is taken away.
        #[arg(long, value_name = "ID", group = "versions")]
        move_to_version_id: Option<String>,
        /// The version that has it; needed unless none has it.
        #[arg(long, value_name = "ID", group = "versions")]
        remove_from_version_id: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows who has read a secret, and who still has an old version of it.
    Access {
        /// Name or ARN.
        secret_id: String,
        /// Greatest age of the reads: 12h or 30d.
        #[arg(long, value_name = "AGE", value_parser = values::age, default_value = "90d")]
        since: Duration,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the secrets that nobody has read for so long.
    Unused {
        /// Days without a read.
        #[arg(long, value_name = "N", default_value_t = 90)]
        days: u32,
        #[command(flatten)]
        connection: Connection,
    },
    /// Takes a secret out of its deletion window.
    Restore {
        /// Name or ARN.
        secret_id: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Gives a secret the value that it had at a time, from the scheduled backups.
    ///
    /// A secret that is gone is made anew.
    Recover {
        /// Name or ARN.
        secret_id: String,
        /// The time, such as 2026-12-24T02:00Z; the last backup before it is taken.
        #[arg(long, value_name = "TIME", value_parser = values::moment)]
        at: Timestamp,
        /// Leaves the secret as it is, and makes another one of this name with the value.
        #[arg(long = "as", value_name = "NEW")]
        new_name: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Sets tags of a secret.
    Tag {
        /// Name or ARN.
        secret_id: String,
        /// The tags; a key that the secret has gets the new value.
        #[arg(required = true, value_name = "KEY=VALUE")]
        tags: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Removes tags of a secret.
    Untag {
        /// Name or ARN.
        secret_id: String,
        /// The keys of the tags; those that the secret does not have do not count.
        #[arg(required = true, value_name = "KEY")]
        tag_keys: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Configures how a secret is rotated, and begins a rotation.
    Rotate {
        /// Name or ARN.
        secret_id: String,
        #[command(flatten)]
        rotation: RotationArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows how far the last rotation of a secret has come and why it is stuck, and helps it on.
    Rotation {
        /// Name or ARN.
        secret_id: String,
        #[command(flatten)]
        progress: ProgressArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Ends the rotations of a secret. What one that is under way has left stays.
    CancelRotate {
        /// Name or ARN.
        secret_id: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Replicates a secret to other regions of the cluster.
    Replicate {
        /// Name or ARN.
        secret_id: String,
        /// The regions.
        #[arg(required = true, value_name = "REGION")]
        regions: Vec<String>,
        /// Deletes a secret of that name that is in such a region, at once.
        #[arg(long)]
        force_overwrite: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Deletes replicas of a secret, at once.
    RemoveRegions {
        /// Name or ARN.
        secret_id: String,
        /// The regions.
        #[arg(required = true, value_name = "REGION")]
        regions: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Makes a replica a secret like every other; --region is the replica's.
    StopReplication {
        /// Name or ARN.
        secret_id: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Policies of secrets, which allow other principals to use one.
    #[command(subcommand)]
    Policy(PolicyCommand),
    /// Lets the cluster make a password, which it does not keep.
    RandomPassword {
        #[command(flatten)]
        password: PasswordArgs,
        #[command(flatten)]
        connection: Connection,
    },
}

impl SecretCommand {
    /// The secret that the command is about, if it is one that exists already.
    pub(crate) const fn secret(&self) -> Option<(&String, &Connection)> {
        match self {
            Self::Get { secret_id, connection, .. }
            | Self::Put { secret_id, connection, .. }
            | Self::Describe { secret_id, connection, .. }
            | Self::Delete { secret_id, connection, .. }
            | Self::Update { secret_id, connection, .. }
            | Self::Versions { secret_id, connection, .. }
            | Self::History { secret_id, connection }
            | Self::Diff { secret_id, connection, .. }
            | Self::Rollback { secret_id, connection, .. }
            | Self::Access { secret_id, connection, .. }
            | Self::Stage { secret_id, connection, .. }
            | Self::Restore { secret_id, connection }
            | Self::Tag { secret_id, connection, .. }
            | Self::Untag { secret_id, connection, .. }
            | Self::Rotate { secret_id, connection, .. }
            | Self::Rotation { secret_id, connection, .. }
            | Self::CancelRotate { secret_id, connection }
            | Self::Replicate { secret_id, connection, .. }
            | Self::RemoveRegions { secret_id, connection, .. }
            | Self::StopReplication { secret_id, connection } => Some((secret_id, connection)),
            // It may be one that is gone.
            Self::Recover { .. }
            | Self::Create { .. }
            | Self::List { .. }
            | Self::Unused { .. }
            | Self::Watch { .. }
            | Self::Policy(_)
            | Self::RandomPassword { .. } => None,
        }
    }
}

/// The consistency of the answer.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct FreshnessArgs {
    /// Consistency of the answer; the nodes must be configured for a weaker one.
    #[arg(long, value_enum, value_name = "CONSISTENCY", default_value_t)]
    consistency: ConsistencyArg,
    /// Greatest age of a stale answer, in seconds: 5s [default: the nodes' own limit].
    #[arg(long, value_name = "AGE", value_parser = seconds)]
    max_age: Option<Duration>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum ConsistencyArg {
    /// Every write that was acknowledged before is seen.
    #[default]
    Linearizable,
    /// The leader is believed without its quorum's word; wrong clocks and pauses may hide writes.
    Lease,
    /// The answer may be old.
    Stale,
}

impl FreshnessArgs {
    /// The consistency that the cluster is asked for.
    ///
    /// # Errors
    /// [`Usage`] for an age of something that has none.
    pub(crate) fn consistency(self) -> Result<Consistency, Usage> {
        match (self.consistency, self.max_age) {
            (ConsistencyArg::Stale, max_age) => Ok(Consistency::Stale { max_age }),
            (_, Some(_)) => Err(Usage("--max-age is for --consistency stale".to_owned())),
            (ConsistencyArg::Linearizable, None) => Ok(Consistency::Linearizable),
            (ConsistencyArg::Lease, None) => Ok(Consistency::Lease),
        }
    }
}

fn seconds(text: &str) -> Result<Duration, String> {
    let seconds = text.strip_suffix('s').unwrap_or(text).parse::<u32>();
    seconds.map(|seconds| Duration::from_secs(seconds.into())).map_err(|_| "whole seconds, such as 5s".to_owned())
}

/// The form of a new password.
#[derive(Debug, Args)]
pub(crate) struct PasswordArgs {
    /// Characters, 1 to 4096 [default: 32].
    #[arg(long, value_name = "N")]
    pub(crate) password_length: Option<i64>,
    /// Characters that it must not have.
    #[arg(long, value_name = "CHARACTERS", allow_hyphen_values = true)]
    pub(crate) exclude_characters: Option<String>,
    /// No digits.
    #[arg(long)]
    pub(crate) exclude_numbers: bool,
    /// No punctuation.
    #[arg(long)]
    pub(crate) exclude_punctuation: bool,
    /// No capitals.
    #[arg(long)]
    pub(crate) exclude_uppercase: bool,
    /// No small letters.
    #[arg(long)]
    pub(crate) exclude_lowercase: bool,
    /// Spaces too.
    #[arg(long)]
    pub(crate) include_space: bool,
    /// Does not demand a character of each allowed type.
    #[arg(long)]
    pub(crate) no_require_each_included_type: bool,
}

/// The source of a value: stdin, a file, or a prompt without echo.
#[derive(Debug, Args)]
pub(crate) struct ValueArgs {
    /// Reads the value from a file, `-` for stdin, byte for byte [default: stdin, or a prompt on a terminal].
    #[arg(long, value_name = "FILE")]
    pub(crate) from_file: Option<PathBuf>,
    /// The value is bytes, not text.
    #[arg(long)]
    pub(crate) binary: bool,
    /// Remove trailing line breaks and blank lines, which `echo` and editors add.
    #[arg(long, conflicts_with = "binary")]
    pub(crate) trim: bool,
    #[command(flatten)]
    pub(crate) refused: Refused,
}

/// Values among the arguments, which are never accepted: they only exist to say why.
#[derive(Debug, Default, Args)]
pub(crate) struct Refused {
    /// A value behind the other arguments.
    #[arg(hide = true, value_name = "VALUE")]
    refused_value: Option<String>,
    /// A value behind an option that other tools have.
    #[arg(long = "value", alias = "secret-string", alias = "secret-binary", hide = true, value_name = "VALUE")]
    refused_option: Option<String>,
}

impl Refused {
    /// Returns whether a value was given as an argument, which is refused.
    pub(crate) const fn is_there(&self) -> bool {
        self.refused_value.is_some() || self.refused_option.is_some()
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::parser::{Cli, Command};

    #[test]
    fn an_age_is_of_a_stale_answer_and_in_seconds() {
        let asked = |arguments: &[&str]| {
            let line = ["conclave", "secret", "get", "s"].iter().chain(arguments);
            let Command::Secret(SecretCommand::Get { freshness, .. }) = Cli::try_parse_from(line).ok()?.command else {
                return None;
            };
            freshness.consistency().ok()
        };
        let stale = |max_age: Option<u64>| Some(Consistency::Stale { max_age: max_age.map(Duration::from_secs) });
        assert_eq!(asked(&[]), Some(Consistency::Linearizable));
        assert_eq!(asked(&["--consistency", "lease"]), Some(Consistency::Lease));
        assert_eq!(asked(&["--consistency", "stale"]), stale(None));
        assert_eq!(asked(&["--consistency", "stale", "--max-age", "5s"]), stale(Some(5)));
        assert_eq!(asked(&["--consistency", "stale", "--max-age", "60"]), stale(Some(60)));
        for refused in ["-1", "5m", "", "s", "1.5s"] {
            assert_eq!(asked(&["--consistency", "stale", &format!("--max-age={refused}")]), None, "{refused}");
        }
        assert_eq!(asked(&["--max-age", "5s"]), None);
        assert_eq!(asked(&["--consistency", "eventual"]), None);
    }
}
