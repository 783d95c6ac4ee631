//! The level (cluster version): a number in the replicated state that controls what may be written and how
//! [`State::apply`] behaves.
//!
//! During a rolling upgrade, adjacent releases run in one cluster and read the same log, so a new command, record or
//! field may only be written once every member can read it. Each release introduces one level. The cluster stays at the
//! old release's level during the upgrade, and the new release writes only the old format, so a node can be downgraded
//! to the old binary at any time. The level is raised once all members support the next one.
//!
//! A binary opens the data of every earlier level, but serves clients only from [`Level::FLOOR`]. A state without a level
//! record is at the first level.
//!
//! # Frozen replay rules
//! Every comparison with a level up to the floor in this crate decides the outcome of log entries that are already on
//! disks. So do those levels' declarations on commands and records, [`super::old_reverts`] and
//! [`crate::versioned_errors`]. Never change or remove one: members replay the same entries from different checkpoints,
//! and their states would diverge. For the same reason, a checkpoint must not be migrated when it is loaded.

use std::fmt;
use std::sync::Arc;

use types::ApiError;

use crate::command::Command;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};
use crate::versioned_errors::Errors;

/// A cluster version, which gates the commands and records that may be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Level(pub u32);

impl Level {
    /// The level of a state without a level record.
    pub const FIRST: Self = Self(1);
    /// The lowest level at which a node serves clients. A cluster below it raises itself, and no revert goes below it.
    pub const FLOOR: Self = Self(7);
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

/// The levels whose data a binary can open: every level from the first to `newest`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Levels {
    /// The level introduced by this binary's release.
    pub newest: Level,
}

impl Levels {
    /// The levels that this binary supports.
    pub const SUPPORTED: Self = Self { newest: Level::NEWEST };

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

    /// Returns `true` if the cluster must be raised to [`Level::FLOOR`] before it serves. Before bootstrap there is no
    /// level, because the first command sets it.
    pub fn is_below_floor(&self) -> bool {
        self.exceeds_level(Level::FLOOR)
    }

    /// Rejects a command that requires a higher level than the cluster's, with an error that explains how to raise the
    /// level.
    pub fn check_level(&self, command: &Command) -> Result<(), ApiError> {
        let needed = command.level();
        if self.exceeds_level(needed) { Err(Errors::NEWEST.level_too_low(needed, self.level())) } else { Ok(()) }
    }

    pub(crate) fn exceeds_level(&self, needed: Level) -> bool {
        self.cluster.is_some() && needed > self.level()
    }

    pub(crate) fn set_level(&mut self, command: &SetLevel) -> Outcome {
        let SetLevel { from, to, held } = *command;
        let is_a_step = to == from || to == from.next() || Some(to) == from.previous();
        if self.cluster.is_none() || self.level() != from || !is_a_step {
            return Err(Refusal::Conflict);
        }
        if to < from {
            if to < Level::FLOOR {
                self.replay_old_revert(from, to)?;
            } else if !self.records_above(to).is_empty() {
                // A revert never discards configuration or unfinished work. The proposer checks again, and names the records.
                return Err(Refusal::Conflict);
            }
            self.downgrade_retirements(to);
            self.downgrade_rotator_messages(to);
            // Stored outcomes may have variants that the lower level cannot represent.
            self.proposals.evict_all();
        }
        if to == Level::FIRST {
            self.clear_for_first_level();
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
        assert_eq!(Levels { newest: Level::FIRST }.to_string(), "version 1");
    }
}
