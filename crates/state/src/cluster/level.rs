//! The level: a number in the replicated state that controls what is written and what [`State::apply`] does.
//!
//! Neighbouring releases run in one cluster and read one log. So a new command, record or member may come only once
//! every member can read it. Each release brings one level, and knows it and the two before. While a cluster is
//! upgraded it keeps the level of the old release, and everything that the new one writes has the old form: a node can
//! go back to the old program at any time. The level rises when all members know the next one.
//!
//! A state that names no level has the first one. Releases before levels know nothing else.

use std::fmt;
use std::sync::Arc;

use types::{ApiError, ErrorCode, Namespace};

use crate::command::Command;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::record::{RecordKey, RecordKind};
use crate::store::table::{Check, Stored, Table, ensure};

/// Releases after its own that know a level.
const LATER_RELEASES: u32 = 2;
/// Records that a refusal names.
const NAMED_RECORDS: usize = 10;

/// A level of the replicated state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Level(pub u32);

impl Level {
    /// The level of a state that names none.
    pub const FIRST: Self = Self(1);
    /// The level that this release brings.
    pub const NEWEST: Self = Self(3);

    /// The level after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// The level before this one; `None` for the first one.
    pub const fn before(self) -> Option<Self> {
        if self.0 > Self::FIRST.0 { Some(Self(self.0 - 1)) } else { None }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The levels that a program knows, without a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Levels {
    /// The oldest.
    pub oldest: Level,
    /// The newest: that of the program's own release.
    pub newest: Level,
}

impl Levels {
    /// The levels that this program knows.
    pub const KNOWN: Self = Self { oldest: Level::FIRST, newest: Level::NEWEST };
    /// The levels of a program that names none.
    pub const UNNAMED: Self = Self { oldest: Level::FIRST, newest: Level::FIRST };

    /// The levels of this program without those above one.
    #[must_use]
    pub fn up_to(newest: Level) -> Self {
        Self { newest: newest.min(Self::KNOWN.newest), ..Self::KNOWN }
    }

    /// Returns whether the program knows a level.
    pub const fn has(self, level: Level) -> bool {
        self.oldest.0 <= level.0 && level.0 <= self.newest.0
    }

    /// Refuses data of a level that the program does not know.
    ///
    /// # Errors
    /// [`UnknownLevel`], in words for the operator.
    pub const fn must_have(self, level: Level) -> Result<(), UnknownLevel> {
        if self.has(level) { Ok(()) } else { Err(UnknownLevel { level, known: self }) }
    }
}

impl fmt::Display for Levels {
    /// Writes `levels 1-3`, or `level 1`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { oldest, newest } = self;
        if oldest == newest { write!(f, "level {newest}") } else { write!(f, "levels {oldest}-{newest}") }
    }
}

/// Data of a level that the program does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownLevel {
    /// The level of the data.
    pub level: Level,
    /// The levels that the program knows.
    pub known: Levels,
}

impl fmt::Display for UnknownLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.words(&Release::of_this_program()))
    }
}

impl std::error::Error for UnknownLevel {}

impl UnknownLevel {
    /// The message of a program of release `own`, whose newest level is [`Level::NEWEST`].
    fn words(self, own: &Release) -> String {
        let Self { level, known } = self;
        let (first, last) = (own.of(level), own.of(Level(level.0.saturating_add(LATER_RELEASES))));
        let this = own.of(known.newest);
        let refusal =
            format!("this data has level {level}: conclave {first} to {last}. This is {this}. Nothing was changed");
        if level > known.newest {
            return refusal;
        }
        format!(
            "{refusal}. Put conclave {last} back, and raise the level with `conclave cluster upgrade finalize` first"
        )
    }
}

/// The number of a release without its patch. The next minor release has the next level.
struct Release {
    major: u32,
    minor: u32,
}

impl Release {
    fn of_this_program() -> Self {
        let number = |text: &str| text.parse().unwrap_or_default();
        Self { major: number(env!("CARGO_PKG_VERSION_MAJOR")), minor: number(env!("CARGO_PKG_VERSION_MINOR")) }
    }

    /// The release that has brought a level, or will, if this one has brought [`Level::NEWEST`].
    fn of(&self, level: Level) -> Self {
        let minor = self.minor.saturating_add(level.0).saturating_sub(Level::NEWEST.0);
        Self { major: self.major, minor }
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

/// The level of a cluster, once it is above the first one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// The level.
    pub level: Level,
    /// True if the level does not rise by itself.
    pub held: bool,
}

/// Another level, or another wish whether it rises by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SetLevel {
    /// The level that the state must have; otherwise it means Conflict.
    pub from: Level,
    /// The same level, the next one, or the one before.
    pub to: Level,
    /// See [`Upgrade::held`]. The first level has no place for it.
    pub held: bool,
}

impl State {
    /// The level that everything is written by.
    pub fn level(&self) -> Level {
        self.upgrade.as_ref().map_or(Level::FIRST, |upgrade| upgrade.level)
    }

    /// Returns whether the level stays until an operator raises it.
    pub fn level_is_held(&self) -> bool {
        self.upgrade.as_ref().is_some_and(|upgrade| upgrade.held)
    }

    /// Refuses a command that needs a higher level than the state has. Before the cluster there is no level: its first
    /// command brings it.
    ///
    /// # Errors
    /// The caller's error, with the command that raises the level.
    pub fn must_allow(&self, command: &Command) -> Result<(), Refusal> {
        let (needed, level) = (command.level(), self.level());
        if needed <= level || self.cluster.is_none() {
            return Ok(());
        }
        let message = format!(
            "This needs level {needed}, and the cluster has level {level}, at which its nodes can still go back to the \
             release before. Once all nodes are upgraded, `conclave cluster upgrade finalize` raises the level."
        );
        Err(ApiError::new(ErrorCode::InvalidRequest, message).into())
    }

    /// Checks before a downgrade is proposed that no record needs a level above `to`.
    ///
    /// # Errors
    /// Lists the objects to remove, by the names that users know.
    pub fn must_allow_downgrade(&self, to: Level) -> Result<(), ApiError> {
        let above = self.records_above(to);
        let describe = |key: &RecordKey| self.describe(key).unwrap_or_else(|| name_of(key));
        if above.is_empty() { Ok(()) } else { Err(needed_by(self.level(), &above, describe)) }
    }

    /// The user-facing name of a record that can block a downgrade.
    fn describe(&self, key: &RecordKey) -> Option<String> {
        fn find<R: Stored>(table: &Table<R>, number: u64) -> Option<&Arc<R>> {
            table.values().find(|record| record.number() == number)
        }
        let named = |kind: &str, name: &str, home: &Namespace| {
            format!("{kind} {name:?} (account {}, {})", home.account, home.region)
        };
        let monitoring = &self.monitoring;
        match key.kind {
            RecordKind::Alarm => find(&monitoring.alarms, key.id).map(|it| named("alarm", &it.name, &it.home)),
            RecordKind::Topic => find(&monitoring.topics, key.id).map(|it| named("topic", &it.name, &it.home)),
            RecordKind::MetricFilter => {
                find(&monitoring.filters, key.id).map(|it| named("metric filter", &it.name, &it.home))
            }
            RecordKind::LoginProfile => {
                let user = self.identities.users.get(&find(&self.sign_ins.profiles, key.id)?.user)?;
                Some(format!("the console password of user {} (account {})", user.name, user.account))
            }
            RecordKind::Authority => {
                find(&self.authorities, key.id).map(|it| format!("the rotated {} CA", it.role.name()))
            }
            RecordKind::ClientAuthorities => Some("the client CAs that were added or removed".to_owned()),
            RecordKind::BackupSchedule => Some("the backup schedule".to_owned()),
            RecordKind::BackupProgress => Some("the status of scheduled backups".to_owned()),
            RecordKind::Founding => Some("the record of the last restore".to_owned()),
            _ => None,
        }
    }

    pub(crate) fn set_level(&mut self, command: &SetLevel) -> Outcome {
        let SetLevel { from, to, held } = *command;
        let is_a_step = to == from || to == from.next() || Some(to) == from.before();
        if self.cluster.is_none() || self.level() != from || !is_a_step {
            return Err(Refusal::Conflict);
        }
        if to < from {
            let above = self.records_above(to);
            if !above.is_empty() {
                // The outcome is replicated, so this text must not differ from that of older releases.
                return Err(needed_by(from, &above, name_of).into());
            }
            // Outcomes may have forms that the lower level lacks.
            self.proposals.forget_all();
            self.downgrade_credentials(to);
            self.downgrade_founding(to);
        }
        if to == Level::FIRST {
            self.forget_certificates();
            self.forget_monitoring();
            self.forget_the_past();
        }
        self.take_level(to, held);
        // Every level knows this outcome, so that it may be remembered at all of them.
        Ok(Applied::BootNoted)
    }

    /// Takes a level. The first one leaves no record, so that releases before levels can read the state.
    pub(crate) fn take_level(&mut self, level: Level, held: bool) {
        self.upgrade = (level > Level::FIRST).then(|| Arc::new(Upgrade { level, held }));
    }
}

/// The refusal of a lower level, with the records that are in its way.
fn needed_by(level: Level, records: &[RecordKey], name: impl Fn(&RecordKey) -> String) -> ApiError {
    let mut names: Vec<String> = records.iter().take(NAMED_RECORDS).map(name).collect();
    if records.len() > NAMED_RECORDS {
        names.push(format!("{} more", records.len() - NAMED_RECORDS));
    }
    let message =
        format!("Level {level} is in use, and cannot be taken back while these are there: {}.", names.join(", "));
    ApiError::new(ErrorCode::InvalidRequest, message)
}

/// The name of a record for people: its kind in small letters, and its number if there may be several.
fn name_of(key: &RecordKey) -> String {
    let mut name = String::new();
    for letter in format!("{:?}", key.kind).chars() {
        if letter.is_uppercase() && !name.is_empty() {
            name.push(' ');
        }
        name.extend(letter.to_lowercase());
    }
    if key.id == 0 { name } else { format!("{name} {}", key.id) }
}

/// The record goes when the level falls to the first one, so it needs none itself.
impl Stored for Upgrade {
    type Key = ();

    fn key(&self) {}

    fn check(&self, _: &State) -> Check {
        ensure(self.level > Level::FIRST, "is of the first level, which has no record")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: Release = Release { major: 0, minor: 9 };

    fn refused(level: u32, oldest: u32, newest: u32) -> String {
        let known = Levels { oldest: Level(oldest), newest: Level(newest) };
        known.must_have(Level(level)).unwrap_err().words(&OWN)
    }

    #[test]
    fn data_of_another_level_is_refused_in_words_that_name_the_releases() {
        let newest = Level::NEWEST.0;
        let next = newest + 1;
        assert_eq!(
            refused(next, 1, newest),
            format!("this data has level {next}: conclave 0.10 to 0.12. This is 0.9. Nothing was changed")
        );
        assert!(refused(next, 1, newest - 1).contains("This is 0.8."));
        let old = refused(newest, next, next + 2);
        assert!(old.contains("conclave 0.9 to 0.11. This is 0.12.") && old.contains("upgrade finalize"), "{old}");
    }

    #[test]
    fn levels_are_printed_as_a_range() {
        assert_eq!(Levels { oldest: Level(2), newest: Level(4) }.to_string(), "levels 2-4");
        assert_eq!(Levels::UNNAMED.to_string(), "level 1");
    }

    #[test]
    fn records_have_names_for_people() {
        let key = |kind, id| RecordKey { kind, id, part: 0 };
        let above = vec![key(RecordKind::RotationJob, 7), key(RecordKind::Keyring, 0)];
        let refusal = needed_by(Level(2), &above, name_of);
        assert!(refusal.message.ends_with("while these are there: rotation job 7, keyring."), "{}", refusal.message);
        let many: Vec<_> = (1..=12).map(|id| key(RecordKind::Grant, id)).collect();
        assert!(needed_by(Level(2), &many, name_of).message.ends_with("grant 10, 2 more."));
    }
}
