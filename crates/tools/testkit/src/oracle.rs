//! A durability oracle. It tracks which writes to each secret were acknowledged, were rejected or have an unknown
//! outcome.
//!
//! # Correctness
//! After the faults are healed and writes have stopped, the oracle requires that:
//! * every acknowledged version exists, with its value;
//! * no rejected version exists, and no rejected value appears anywhere;
//! * a version with an unknown outcome either exists with its value or does not exist;
//! * if the current version was acknowledged, no other acknowledged write to the secret was sent after that
//!   acknowledgement. The current version may instead have an unknown outcome, since such a write can take effect at
//!   any time after it was sent.
//!
//! Events are ordered by the [`Ticks`] that all writers share, not by log index. A retry of a write that was already
//! applied returns the index of the state that the retry saw, not the index of the original write. A write counts as
//! acknowledged if a retry with the same token was acknowledged.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Result, bail, ensure};

/// A logical clock that orders the requests and responses of all writers in a run.
#[derive(Clone, Debug, Default)]
pub struct Ticks(Arc<AtomicU64>);

impl Ticks {
    /// Returns the next tick.
    pub fn next(&self) -> u64 {
        self.0.fetch_add(1, Ordering::SeqCst)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum WriteStatus {
    /// Sent, with no response yet.
    Sent,
    Acknowledged {
        at: u64,
    },
    Refused,
    Unknown,
}

#[derive(Clone, Debug)]
struct Write {
    value: String,
    sent: u64,
    known: WriteStatus,
}

/// The observed final state of one secret.
#[derive(Clone, Debug, Default)]
pub struct ObservedSecret {
    /// The value of each version that was requested and found.
    pub versions: BTreeMap<String, String>,
    /// The current version. `None` if there is none or the secret does not exist.
    pub current: Option<String>,
}

/// Write counts by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub acknowledged: usize,
    pub refused: usize,
    /// Writes whose outcome was unknown when the load stopped.
    pub unknown: usize,
    /// Writes with an unknown outcome that turned out to have been applied.
    pub unknown_applied: usize,
}

/// A record of all writes in a run.
#[derive(Clone, Debug, Default)]
pub struct Oracle {
    secrets: BTreeMap<String, BTreeMap<String, Write>>,
}

impl Oracle {
    /// Records that a write is being sent. A retry with the same version counts as the same write.
    pub fn sent(&mut self, secret: &str, version: &str, value: &str, at: u64) {
        let versions = self.secrets.entry(secret.to_owned()).or_default();
        let write = Write { value: value.to_owned(), sent: at, known: WriteStatus::Sent };
        versions.entry(version.to_owned()).or_insert(write);
    }

    /// Records an acknowledgement.
    pub fn acknowledged(&mut self, secret: &str, version: &str, at: u64) {
        self.settle(secret, version, WriteStatus::Acknowledged { at });
    }

    /// Records a rejection. If an earlier attempt had an unknown outcome, the outcome stays unknown.
    pub fn refused(&mut self, secret: &str, version: &str) {
        self.settle(secret, version, WriteStatus::Refused);
    }

    /// Records an unknown outcome.
    pub fn unknown(&mut self, secret: &str, version: &str) {
        self.settle(secret, version, WriteStatus::Unknown);
    }

    /// Adds the writes of another oracle, which must cover different secrets or versions.
    pub fn merge(&mut self, other: Self) {
        for (secret, versions) in other.secrets {
            self.secrets.entry(secret).or_default().extend(versions);
        }
    }

    /// Returns each secret with the versions that were written to it.
    pub fn written(&self) -> impl Iterator<Item = (&str, Vec<&str>)> {
        self.secrets.iter().map(|(secret, versions)| (secret.as_str(), versions.keys().map(String::as_str).collect()))
    }

    /// Checks the recorded writes against the observed state of each secret, and fails on the first violation.
    pub fn check(&self, seen: &BTreeMap<String, ObservedSecret>) -> Result<Counts> {
        let mut counts = Counts::default();
        let nothing = ObservedSecret::default();
        for (secret, versions) in &self.secrets {
            let seen = seen.get(secret).unwrap_or(&nothing);
            for (version, write) in versions {
                check_version(secret, version, write, seen, &mut counts)?;
            }
            check_current(secret, versions, seen)?;
        }
        Ok(counts)
    }

    fn settle(&mut self, secret: &str, version: &str, known: WriteStatus) {
        let Some(write) = self.secrets.get_mut(secret).and_then(|versions| versions.get_mut(version)) else { return };
        write.known = match (&write.known, known) {
            (WriteStatus::Acknowledged { at }, _) => WriteStatus::Acknowledged { at: *at },
            (WriteStatus::Unknown, WriteStatus::Refused) => WriteStatus::Unknown,
            (_, known) => known,
        };
    }
}

fn check_version(secret: &str, version: &str, write: &Write, seen: &ObservedSecret, counts: &mut Counts) -> Result<()> {
    let found = seen.versions.get(version);
    if let Some(found) = found {
        ensure!(*found == write.value, "version {version} of {secret} differs from the value that was written");
    }
    match write.known {
        WriteStatus::Acknowledged { .. } => {
            counts.acknowledged += 1;
            ensure!(found.is_some(), "LOST: version {version} of {secret} was acknowledged but does not exist");
        }
        WriteStatus::Refused => {
            counts.refused += 1;
            ensure!(found.is_none(), "version {version} of {secret} was rejected but exists");
        }
        WriteStatus::Unknown | WriteStatus::Sent => {
            counts.unknown += 1;
            counts.unknown_applied += usize::from(found.is_some());
        }
    }
    Ok(())
}

fn check_current(secret: &str, versions: &BTreeMap<String, Write>, seen: &ObservedSecret) -> Result<()> {
    let acknowledged = || versions.iter().filter(|(_, write)| matches!(write.known, WriteStatus::Acknowledged { .. }));
    if acknowledged().next().is_none() {
        return Ok(());
    }
    let Some(current) = &seen.current else { bail!("{secret} has acknowledged writes but no current version") };
    let Some(write) = versions.get(current) else {
        bail!("the current version of {secret} is {current}, which was never written")
    };
    match write.known {
        WriteStatus::Unknown | WriteStatus::Sent => Ok(()),
        WriteStatus::Refused => bail!("the current version of {secret} is {current}, which was rejected"),
        WriteStatus::Acknowledged { at } => match acknowledged().find(|(_, later)| later.sent > at) {
            None => Ok(()),
            Some((later, _)) => bail!(
                "STALE: the current version of {secret} is {current}, but {later} was sent after its acknowledgement"
            ),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(versions: &[(&str, &str)], current: &str) -> BTreeMap<String, ObservedSecret> {
        let versions = versions.iter().map(|(version, value)| ((*version).to_owned(), (*value).to_owned())).collect();
        BTreeMap::from([("s".to_owned(), ObservedSecret { versions, current: Some(current.to_owned()) })])
    }

    fn oracle() -> Oracle {
        let mut oracle = Oracle::default();
        oracle.sent("s", "1", "a", 0);
        oracle.acknowledged("s", "1", 1);
        for (version, value, at) in [("2", "b", 2), ("3", "c", 3), ("4", "d", 4)] {
            oracle.sent("s", version, value, at);
        }
        oracle.acknowledged("s", "2", 5);
        oracle.refused("s", "3");
        oracle.unknown("s", "4");
        oracle
    }

    #[test]
    fn valid_state_passes_and_is_counted() {
        let counts = oracle().check(&seen(&[("1", "a"), ("2", "b")], "2")).unwrap();
        assert_eq!(counts, Counts { acknowledged: 2, refused: 1, unknown: 1, unknown_applied: 0 });
        let counts = oracle().check(&seen(&[("1", "a"), ("2", "b"), ("4", "d")], "4")).unwrap();
        assert_eq!(counts.unknown_applied, 1);
    }

    #[test]
    fn every_violation_is_detected() {
        let broken = [
            seen(&[("2", "b")], "2"),
            seen(&[("1", "a"), ("2", "x")], "2"),
            seen(&[("1", "a"), ("2", "b"), ("3", "c")], "2"),
            seen(&[("1", "a"), ("2", "b")], "1"),
            seen(&[("1", "a"), ("2", "b"), ("4", "x")], "2"),
            BTreeMap::new(),
        ];
        for seen in broken {
            assert!(oracle().check(&seen).is_err(), "{seen:?}");
        }
    }

    #[test]
    fn either_concurrent_write_may_win() {
        let mut oracle = Oracle::default();
        oracle.sent("s", "1", "a", 0);
        oracle.sent("s", "2", "b", 1);
        oracle.acknowledged("s", "2", 2);
        oracle.acknowledged("s", "1", 3);
        for current in ["1", "2"] {
            assert!(oracle.check(&seen(&[("1", "a"), ("2", "b")], current)).is_ok(), "{current}");
        }
        assert!(oracle.check(&seen(&[("1", "a"), ("2", "b")], "3")).is_err());
    }

    #[test]
    fn rejected_retry_never_overrides_earlier_outcome() {
        let mut oracle = Oracle::default();
        oracle.sent("s", "1", "a", 0);
        oracle.unknown("s", "1");
        oracle.refused("s", "1");
        assert_eq!(oracle.check(&seen(&[("1", "a")], "1")).unwrap().unknown_applied, 1);
        oracle.acknowledged("s", "1", 5);
        oracle.unknown("s", "1");
        assert!(oracle.check(&BTreeMap::new()).is_err());
    }
}
