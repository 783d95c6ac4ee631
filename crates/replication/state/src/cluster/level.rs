//! The level (cluster version): a number in the replicated state that controls what may be written and how
//! [`State::apply`] behaves.
//!
//! During a rolling upgrade, adjacent releases run in one cluster and read the same log, so a new command, record or
//! field may only be written once every member can read it. Each release introduces one level, and supports that level
//! and every earlier one. The cluster stays at the old release's level during the upgrade, and the new release writes
//! only the old format, so a node can be downgraded to the old binary at any time. The level is raised once all members
//! support the next one.
//!
//! A state without a level record is at the first level, the only one that releases predating levels support.

use std::fmt;
use std::sync::Arc;

use types::{AccountId, ApiError, ErrorCode, Namespace, Region, Timestamp, limits};

use crate::command::Command;
use crate::iam::Document;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::record::{RecordKey, RecordKind};
use crate::store::table::{Check, Stored, Table, ensure};
use crate::versioned_errors::Errors;

/// The maximum number of records that a downgrade error lists.
const MAX_LISTED_RECORDS: usize = 10;
/// How to make a resource policy readable by older releases.
const SID_REMEDY: &str = "use only ASCII letters, digits and spaces in the Sids of its policy";
const NEW_POLICY_REMEDY: &str = "it uses AWSSecretsManagerClientReadOnlyAccess";
const READ_ONLY_BLOCKER: &str = "the policy ReadOnlyAccess, whose users would gain access to secret values (detach it, or \
    accept that with `conclave cluster config set iam.legacy_read_only_access=everywhere`)";

/// A cluster version, which gates the commands and records that may be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Level(pub u32);

impl Level {
    /// The level of a state without a level record.
    pub const FIRST: Self = Self(1);
    /// The level that this release introduces.
    pub const NEWEST: Self = Self(8);

    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// Returns the previous level, or `None` for the first one.
    pub const fn previous(self) -> Option<Self> {
        if self.0 > Self::FIRST.0 { Some(Self(self.0 - 1)) } else { None }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The levels that a binary supports: every level from the first to `newest`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Levels {
    /// The level introduced by this binary's release.
    pub newest: Level,
}

impl Levels {
    /// The levels that this binary supports.
    pub const SUPPORTED: Self = Self { newest: Level::NEWEST };
    /// The levels assumed for a binary that does not report any.
    pub const LEGACY: Self = Self { newest: Level::FIRST };

    /// Returns this binary's levels, capped at `newest`.
    #[must_use]
    pub fn up_to(newest: Level) -> Self {
        Self { newest: newest.min(Self::SUPPORTED.newest) }
    }

    pub const fn contains(self, level: Level) -> bool {
        Level::FIRST.0 <= level.0 && level.0 <= self.newest.0
    }

    /// Checks that the binary supports data at `level`. The error is worded for operators.
    pub const fn check_supported(self, level: Level) -> Result<(), UnknownLevel> {
        if self.contains(level) { Ok(()) } else { Err(UnknownLevel { level, known: self }) }
    }
}

impl fmt::Display for Levels {
    /// Writes `versions 1-3`, or `version 1`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let first = Level::FIRST;
        let newest = self.newest;
        if first == newest { write!(f, "version {newest}") } else { write!(f, "versions {first}-{newest}") }
    }
}

/// The error for data at a level that the binary does not support.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownLevel {
    /// The level of the data.
    pub level: Level,
    /// The levels that the binary supports.
    pub known: Levels,
}

impl fmt::Display for UnknownLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message(&Release::current()))
    }
}

impl std::error::Error for UnknownLevel {}

impl UnknownLevel {
    /// Formats the message for a binary of release `own`, whose newest level is [`Level::NEWEST`].
    fn message(self, own: &Release) -> String {
        let Self { level, known } = self;
        let first = own.introducing(level);
        let this = own.introducing(known.newest);
        format!(
            "this data has cluster version {level}: conclave {first} or later can read it, but this binary is \
             {this}. Nothing was changed"
        )
    }
}

/// A release version without the patch number. Each minor release introduces the next level.
struct Release {
    major: u32,
    minor: u32,
}

impl Release {
    fn current() -> Self {
        let number = |text: &str| text.parse().unwrap_or_default();
        Self { major: number(env!("CARGO_PKG_VERSION_MAJOR")), minor: number(env!("CARGO_PKG_VERSION_MINOR")) }
    }

    /// Returns the release that introduced or will introduce `level`, assuming that this one introduced
    /// [`Level::NEWEST`].
    fn introducing(&self, level: Level) -> Self {
        let minor = self.minor.saturating_add(level.0).saturating_sub(Level::NEWEST.0);
        Self { major: self.major, minor }
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

/// The level record. It exists only in a cluster above the first level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Upgrade {
    pub level: Level,
    /// True if the level is not raised automatically.
    pub held: bool,
}

/// Changes the level, or whether it is raised automatically.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SetLevel {
    /// Must be the current level, or the command fails with `Conflict`.
    pub from: Level,
    /// The same level, the next one, or the previous one.
    pub to: Level,
    /// See [`Upgrade::held`]. Ignored at the first level, which cannot store it.
    pub held: bool,
}

impl State {
    /// Returns the cluster's current level.
    pub fn level(&self) -> Level {
        self.upgrade.as_ref().map_or(Level::FIRST, |upgrade| upgrade.level)
    }

    /// Returns `true` if the level stays fixed until an operator raises it.
    pub fn level_is_held(&self) -> bool {
        self.upgrade.as_ref().is_some_and(|upgrade| upgrade.held)
    }

    /// Rejects a command that requires a higher level than the cluster's, with an error that explains how to raise the
    /// level. Before bootstrap there is no level, because the first command sets it.
    pub fn check_level(&self, command: &Command) -> Result<(), Refusal> {
        Ok(self.require_level(command.level())?)
    }

    /// Like [`Self::check_level`], for a command that is expensive to build.
    pub fn require_level(&self, needed: Level) -> Result<(), ApiError> {
        if self.exceeds_level(needed) { Err(Errors::NEWEST.level_too_low(needed, self.level())) } else { Ok(()) }
    }

    pub(crate) fn exceeds_level(&self, needed: Level) -> bool {
        self.cluster.is_some() && needed > self.level()
    }

    /// Checks that no record requires a level above `to`. Called before a downgrade is proposed.
    ///
    /// `now` is the caller's clock. The state's own time only advances with commands, so an idle cluster would never
    /// see a revocation expire.
    ///
    /// # Errors
    /// The error lists the objects that must be removed, using their user-facing names.
    pub fn check_downgrade(&self, to: Level, now: Timestamp) -> Result<(), ApiError> {
        let now = now.max(self.time);
        let above = self.records_blocking(to, now);
        let describe = |key: &RecordKey| self.describe(key, now).unwrap_or_else(|| record_name(key));
        if above.is_empty() { Ok(()) } else { Err(list_blockers(self.level(), &above, describe)) }
    }

    fn records_blocking(&self, to: Level, now: Timestamp) -> Vec<RecordKey> {
        let revocations = self.revocations_blocking(to, now).chain(self.token_revocation_blocking(to, now));
        self.records_above(to).into_iter().chain(revocations).chain(self.read_only_blocking(to)).collect()
    }

    /// Returns the user-facing name of a record that can block a downgrade.
    fn describe(&self, key: &RecordKey, now: Timestamp) -> Option<String> {
        fn find<R: Stored>(table: &Table<R>, number: u64) -> Option<&Arc<R>> {
            table.values().find(|record| record.number() == number)
        }
        let named = |kind: &str, name: &str, home: &Namespace| {
            format!("{kind} {name:?} (account {}, {})", home.account, home.region)
        };
        let blocks = |policy: Option<&Document>| policy.is_some_and(|policy| policy.level() == self.level());
        let identity = |kind: &str, name: &str, account: AccountId| {
            format!("{kind} {name} (account {account}; {NEW_POLICY_REMEDY})")
        };
        let identities = &self.identities;
        let monitoring = &self.monitoring;
        match key.kind {
            RecordKind::User => {
                find(&identities.users, key.id).map(|it| identity("user", it.name.as_str(), it.account))
            }
            RecordKind::Group => {
                find(&identities.groups, key.id).map(|it| identity("group", it.name.as_str(), it.account))
            }
            RecordKind::Role => {
                find(&identities.roles, key.id).map(|it| identity("role", it.name.as_str(), it.account))
            }
            RecordKind::Alarm => find(&monitoring.alarms, key.id).map(|it| named("alarm", &it.name, &it.home)),
            RecordKind::Topic => find(&monitoring.topics, key.id).map(|it| {
                let topic = named("topic", &it.name, &it.home);
                if blocks(it.settings.policy.as_ref()) { format!("{topic} ({SID_REMEDY})") } else { topic }
            }),
            RecordKind::ResourcePolicy => {
                let secret = self.secrets.get(&find(&self.policies, key.id)?.secret)?;
                let account = secret.namespace.account;
                Some(if self.is_first_account(account) {
                    format!("secret {} ({SID_REMEDY})", secret.arn.as_str())
                } else {
                    format!("a secret of account {account} ({SID_REMEDY})")
                })
            }
            RecordKind::MetricFilter => {
                find(&monitoring.filters, key.id).map(|it| named("metric filter", &it.name, &it.home))
            }
            RecordKind::EncryptionKey => find(&self.keys.by_id, key.id).map(|it| {
                let region = it.region.as_ref().map_or("all regions", Region::as_str);
                let hours = |ends: Timestamp| ends.since(now).as_secs().div_ceil(3_600);
                let remedy = match it.deletion_date() {
                    _ if blocks(it.policy.as_ref()) && self.is_open(it.account) => SID_REMEDY.to_owned(),
                    Some(ends) => format!("it is deleted in {} h", hours(ends)),
                    None if self.is_open(it.account) => "schedule its deletion, which takes at least 7 days".to_owned(),
                    None => {
                        let ends = self.account(&it.account).and_then(|account| account.recovery_deadline());
                        format!("it is deleted with its closed account in {} h", ends.map_or(0, hours))
                    }
                };
                format!("{} key {} (account {}, {region}; {remedy})", it.kind.spec(), it.id, it.account)
            }),
            RecordKind::Grant => find(&self.keys.grants.by_uid, key.id)
                .map(|it| format!("a grant on key {} (it is deleted with the key)", it.key)),
            RecordKind::LoginProfile => {
                let user = self.identities.users.get(&find(&self.sign_ins.profiles, key.id)?.user)?;
                Some(format!("the console password of user {} (account {})", user.name, user.account))
            }
            RecordKind::OidcProvider => find(&self.identities.oidc_providers, key.id)
                .map(|it| format!("single sign-on through {}", it.facts.arn)),
            RecordKind::RevokedSubject => find(&self.sign_ins.subjects, key.id).map(|it| {
                let hours = it.until.since(now).as_secs().div_ceil(3_600);
                if it.is_account_wide() {
                    return format!(
                        "the revoked federated sessions of account {} (they expire in {hours} h)",
                        it.account
                    );
                }
                format!(
                    "the revoked sessions of subject {:?} of {} (they expire in {hours} h)",
                    it.subject, it.provider
                )
            }),
            RecordKind::Keyring => self.token_revocation().map(|it| {
                let hours = it.until().since(now).as_secs().div_ceil(3_600);
                format!("the sessions that `rotate-barrier --revoke-sessions` revoked (they expire in {hours} h)")
            }),
            RecordKind::Authority => {
                find(&self.authorities, key.id).map(|it| format!("the rotated {} CA", it.role.name()))
            }
            RecordKind::Join => {
                Some(format!("the join of node {0} (cancel it with `conclave cluster join-token revoke {0}`)", key.id))
            }
            RecordKind::ClientAuthorities => Some("the client CAs that were added or removed".to_owned()),
            RecordKind::Quotas => {
                Some("the quotas on stored bytes (reset them with `conclave cluster set-quota NAME 0`)".to_owned())
            }
            RecordKind::BackupSchedule => Some("the backup schedule".to_owned()),
            RecordKind::Settings if self.read_only_blocking(self.level().previous()?).is_some() => {
                Some(READ_ONLY_BLOCKER.to_owned())
            }
            RecordKind::Settings => Some("the cluster settings (see `conclave cluster config unset`)".to_owned()),
            RecordKind::BackupProgress => Some("the status of scheduled backups".to_owned()),
            RecordKind::LastRestore if self.is_drill() => {
                Some("the restore drill (a drill cannot be downgraded)".to_owned())
            }
            RecordKind::LastRestore => Some("the record of the last restore".to_owned()),
            _ => None,
        }
    }

    pub(crate) fn set_level(&mut self, command: &SetLevel) -> Outcome {
        let SetLevel { from, to, held } = *command;
        let is_a_step = to == from || to == from.next() || Some(to) == from.previous();
        if self.cluster.is_none() || self.level() != from || !is_a_step {
            return Err(Refusal::Conflict);
        }
        if to < from {
            let above = self.records_blocking(to, self.time);
            if !above.is_empty() {
                // The outcome is replicated, so these names must not differ from those of older releases.
                return Err(downgrade_blocked(from, &above, record_name).into());
            }
            // Stored outcomes may have variants that the lower level cannot represent.
            self.proposals.evict_all();
            self.downgrade_certificates(to);
            self.downgrade_credentials(to);
            self.downgrade_label_histories(to);
            self.downgrade_last_restore(to);
            self.downgrade_password_resets(to);
            self.downgrade_quotas(to);
            self.downgrade_rotations(to);
            self.downgrade_settings(to);
            self.downgrade_sink_cursors(to);
            self.downgrade_sso(to);
            self.downgrade_token_revocation(to);
        }
        if to == Level::FIRST {
            self.clear_certificates();
            self.clear_monitoring();
            self.clear_authors_and_past_rotations();
        }
        self.store_level(to, held);
        // Every level can store this outcome.
        Ok(Applied::BootNoted)
    }

    /// Sets the level. The first level has no record, so that releases predating levels can read the state.
    pub(crate) fn store_level(&mut self, level: Level, held: bool) {
        self.migrate_read_only(level);
        self.upgrade = (level > Level::FIRST).then(|| Arc::new(Upgrade { level, held }));
    }
}

/// Builds the error that an operator sees before a downgrade is proposed. It counts all `records`, and describes as
/// many as fit into a gRPC status.
fn list_blockers(level: Level, records: &[RecordKey], describe: impl Fn(&RecordKey) -> String) -> ApiError {
    let total = records.len();
    let message = |names: &[String]| {
        let objects = if total == 1 { "1 object depends".to_owned() } else { format!("{total} objects depend") };
        let more = if names.len() < total { format!(", and {} more", total - names.len()) } else { String::new() };
        format!("Cluster version {level} cannot be reverted while {objects} on it: {}{more}.", names.join(", "))
    };
    let mut names: Vec<String> = records.iter().take(MAX_LISTED_RECORDS).map(describe).collect();
    while names.len() > 1 && message(&names).len() > limits::GRPC_MESSAGE_BYTES {
        names.pop();
    }
    ApiError::new(ErrorCode::InvalidRequest, message(&names))
}

/// Builds the error for a downgrade that is blocked by `records`.
fn downgrade_blocked(level: Level, records: &[RecordKey], name: impl Fn(&RecordKey) -> String) -> ApiError {
    let mut names: Vec<String> = records.iter().take(MAX_LISTED_RECORDS).map(name).collect();
    if records.len() > MAX_LISTED_RECORDS {
        names.push(format!("{} more", records.len() - MAX_LISTED_RECORDS));
    }
    Errors(level).downgrade_blocked(&names.join(", "))
}

/// Returns a readable name for a record: its kind in lower case, followed by its UID unless it is a singleton.
fn record_name(key: &RecordKey) -> String {
    // The name is part of a replicated outcome, so it must be the same in every release.
    let kind = match key.kind {
        RecordKind::BillingInterval => "Stretch".to_owned(),
        RecordKind::LastRestore => "Founding".to_owned(),
        kind => format!("{kind:?}"),
    };
    let mut name = String::new();
    for letter in kind.chars() {
        if letter.is_uppercase() && !name.is_empty() {
            name.push(' ');
        }
        name.extend(letter.to_lowercase());
    }
    if key.id == 0 { name } else { format!("{name} {}", key.id) }
}

/// This record never blocks a downgrade: downgrading to the first level removes it.
impl Stored for Upgrade {
    type Key = ();

    fn key(&self) {}

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, _: &State) -> Check {
        ensure(self.level > Level::FIRST, "is for the first level, which has no level record")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: Release = Release { major: 0, minor: 9 };

    fn refused(level: u32, newest: u32) -> String {
        let known = Levels { newest: Level(newest) };
        known.check_supported(Level(level)).unwrap_err().message(&OWN)
    }

    #[test]
    fn unsupported_level_error_names_releases() {
        let newest = Level::NEWEST.0;
        let next = newest + 1;
        assert_eq!(
            refused(next, newest),
            format!(
                "this data has cluster version {next}: conclave 0.10 or later can read it, but this binary is \
                 0.9. Nothing was changed"
            )
        );
        assert!(refused(next, newest - 1).contains("this binary is 0.8."));
    }

    #[test]
    fn every_earlier_level_is_supported() {
        assert!((Level::FIRST.0..=Level::NEWEST.0).all(|level| Levels::SUPPORTED.contains(Level(level))));
    }

    #[test]
    fn levels_display_as_range() {
        assert_eq!(Levels { newest: Level(4) }.to_string(), "versions 1-4");
        assert_eq!(Levels::LEGACY.to_string(), "version 1");
    }

    #[test]
    fn downgrade_error_names_blocking_records() {
        let key = |kind, id| RecordKey { kind, id, part: 0 };
        let above = vec![key(RecordKind::RotationJob, 7), key(RecordKind::Keyring, 0)];
        let rejection = downgrade_blocked(Level(2), &above, record_name);
        assert!(
            rejection.message.ends_with("while these are there: rotation job 7, keyring."),
            "{}",
            rejection.message
        );
        let many: Vec<_> = (1..=12).map(|id| key(RecordKind::Grant, id)).collect();
        assert!(downgrade_blocked(Level(2), &many, record_name).message.ends_with("grant 10, 2 more."));
    }

    #[test]
    fn long_list_of_blockers_is_counted_and_not_truncated() {
        let keys: Vec<_> = (1..=12).map(|id| RecordKey { kind: RecordKind::EncryptionKey, id, part: 0 }).collect();
        let message = list_blockers(Level(4), &keys, |_| "x".repeat(200)).message;
        assert!(message.contains("12 objects") && message.ends_with("x, and 8 more."), "{message}");
        assert!(message.len() <= limits::GRPC_MESSAGE_BYTES);
    }
}
