//! New wraps of data keys: those of one secret when it gets another key, and all that are under older material of a
//! key, in all regions.
//!
//! The values stay as they are. A new wrap replaces the old one in the same command, so a key that is no longer used
//! opens nothing any more.
//!
//! The rotation of a key begins the rewrap of its data keys in the same command, so it cannot be forgotten. A step says
//! where it began: a step of a former leader is a Conflict. A version whose wrap is not the one that the step names is
//! passed over. Secrets are not indexed by key: the job looks at all of them, in the order of their numbers.

use std::sync::Arc;

use types::{KeyId, Timestamp};

use super::key::EncryptionKey;
use super::replica_wraps::{VersionWrap, VersionWraps};
use crate::outcome::{Applied, Outcome, Refusal};
use crate::secrets::secret::{SealedValue, Secret, SecretUid, Version, VersionEntry};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// A material of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyVersion {
    /// The key.
    pub key: KeyId,
    /// The number of its material, from 1.
    pub material: u32,
}

/// Progress of the work that follows a rotation: all data keys are to be wrapped by the newest material of their key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RewrapJob {
    /// The number of the key's record.
    pub key_uid: u64,
    /// The key.
    pub key: KeyId,
    /// The material that is to wrap all of them.
    pub material: u32,
    /// Time when the job began, in log time.
    pub started: Timestamp,
    /// The first secret that has not been looked at.
    pub cursor: SecretUid,
    /// Secrets that were looked at.
    pub secrets: u64,
    /// Versions that were wrapped anew.
    pub rewrapped: u64,
    /// Versions whose data keys could not be opened.
    pub failed: u64,
    /// Time when the last secret had been looked at; absent before.
    pub finished: Option<Timestamp>,
}

/// A step of a [`RewrapJob`].
#[derive(Clone, PartialEq, Eq)]
pub struct RewrapDataKeys {
    /// The key, and the material that wraps the data keys from now on. Other newest material by now means Conflict.
    pub to: KeyVersion,
    /// The job's cursor; another one by now means Conflict.
    pub cursor: SecretUid,
    /// The first secret that has not been looked at now; absent after the last one.
    pub next: Option<SecretUid>,
    /// Secrets that were looked at.
    pub secrets: u64,
    /// Versions whose data keys could not be opened.
    pub failed: u64,
    /// The new wraps.
    pub rewraps: Vec<Rewrap>,
}

/// A version with a new wrap, by the numbers of its record. Those of one secret or replica come together.
#[derive(Clone, PartialEq, Eq)]
pub struct Rewrap {
    /// The secret, or the replica whose wrap it is; one that is gone is passed over.
    pub secret: SecretUid,
    /// The part of the version's record; one that is gone is passed over.
    pub part: u64,
    /// The number of the material that has wrapped the data key; a version under anything else is passed over.
    pub from: u32,
    /// The data key, wrapped anew.
    pub wrapped_key: Arc<[u8]>,
}

debug_as_name!(RewrapDataKeys, Rewrap);

impl SealedValue {
    /// The material that wraps the data key.
    pub const fn wrapped_by(&self) -> KeyVersion {
        KeyVersion { key: self.key, material: self.material }
    }
}

impl State {
    /// Progress of the rewrap of a key's data keys; `None` if there never was one.
    pub fn rewrap_job(&self, key: &EncryptionKey) -> Option<&Arc<RewrapJob>> {
        self.keys.rewraps.get(&key.uid)
    }

    /// All rewraps, also those that have come to their ends.
    pub fn rewrap_jobs(&self) -> impl Iterator<Item = &Arc<RewrapJob>> {
        self.keys.rewraps.values()
    }

    /// The secrets from a number on, without replicas, whose versions are those of their primaries.
    pub fn secrets_from(&self, first: SecretUid) -> impl Iterator<Item = &Arc<Secret>> {
        self.secrets.range(first..).map(|(_, secret)| secret)
    }

    /// Has all data keys under older material of a key wrapped anew, from the first secret on.
    pub(crate) fn begin_rewrap(&mut self, key: &EncryptionKey) {
        let job = RewrapJob {
            key_uid: key.uid,
            key: key.id,
            material: key.newest_material(),
            started: self.time,
            cursor: SecretUid(0),
            secrets: 0,
            rewrapped: 0,
            failed: 0,
            finished: None,
        };
        self.keys.rewraps.put(job);
    }

    pub(super) fn drop_rewrap_of(&mut self, key: &EncryptionKey) {
        self.keys.rewraps.remove(&key.uid);
    }

    pub(crate) fn rewrap_data_keys(&mut self, command: RewrapDataKeys) -> Outcome {
        let RewrapDataKeys { to, cursor, next, secrets, failed, rewraps } = command;
        let key = self.keys.by_id.get(&to.key).ok_or(Refusal::Conflict)?;
        let job = self.keys.rewraps.get(&key.uid).ok_or(Refusal::Conflict)?.as_ref().clone();
        let goes_on = job.finished.is_none() && job.cursor == cursor && job.material == to.material;
        if !goes_on || next.is_some_and(|next| next <= cursor) {
            return Err(Refusal::Conflict);
        }
        self.must_be_enabled(&to.key)?;
        let mut rewrapped = 0;
        for of_one in rewraps.chunk_by(|one, next| one.secret == next.secret) {
            rewrapped += self.rewrap_versions(to, of_one);
        }
        let job = RewrapJob {
            cursor: next.unwrap_or(cursor),
            secrets: job.secrets.saturating_add(secrets),
            rewrapped: job.rewrapped.saturating_add(rewrapped),
            failed: job.failed.saturating_add(failed),
            finished: next.is_none().then_some(self.time),
            ..job
        };
        self.keys.rewraps.put(job);
        Ok(Applied::Rewrapped { count: rewrapped })
    }

    /// New wraps of one secret, or of one replica. Says how many of the versions are there, under the material that
    /// they are said to be under.
    fn rewrap_versions(&mut self, to: KeyVersion, rewraps: &[Rewrap]) -> u64 {
        let Some(uid) = rewraps.first().map(|rewrap| rewrap.secret) else { return 0 };
        let region = self.replicas.by_uid.get(&uid).map(|replica| replica.region.clone());
        let Some(secret) = self.secrets.get(&self.primary_of(uid)) else { return 0 };
        let mut next = secret.as_ref().clone();
        let mut count = 0;
        for Rewrap { part, from, wrapped_key, .. } in rewraps {
            let from = KeyVersion { key: to.key, material: *from };
            let Some(entry) = next.versions.of_part(*part) else { continue };
            let value = entry.version.value.as_ref();
            let Some(value) = value.filter(|value| value.wrapped_in(region.as_ref()) == Some(from)) else { continue };
            let value = value.rewrapped_in(region.as_ref(), to, wrapped_key.clone());
            let version = Version { value: Some(value), ..entry.version.as_ref().clone() };
            let entry = VersionEntry::new(Arc::new(version), entry.last_accessed);
            next.versions.replace(entry);
            count += 1;
        }
        if count > 0 {
            // The change is invisible to callers, so LastChangedDate stays.
            self.replace(next);
        }
        count
    }
}

/// Gives the labelled versions of `secret` their new wraps, in its next form `next`. A version whose data key could not
/// be opened stays under its key.
///
/// # Errors
/// Conflict unless the wraps are for exactly the versions that have a label and a value, under the keys that they were
/// under.
pub(crate) fn rewrap_labelled(secret: &Secret, next: &mut Secret, wraps: VersionWraps) -> Result<(), Refusal> {
    let has_label_and_value =
        |entry: &&VersionEntry| entry.version.value.is_some() && secret.is_labelled(&entry.version.id);
    let mut left: Vec<_> = secret.versions.iter().filter(has_label_and_value).collect();
    for VersionWrap { version, from, wrapped_key } in wraps.versions {
        let place = left.iter().position(|entry| entry.version.id == version && is_wrapped_by(&entry.version, from));
        let entry = left.swap_remove(place.ok_or(Refusal::Conflict)?);
        if let Some(wrapped_key) = wrapped_key {
            next.versions.replace(rewrapped(entry, wraps.by, wrapped_key));
        }
    }
    if left.is_empty() { Ok(()) } else { Err(Refusal::Conflict) }
}

fn is_wrapped_by(version: &Version, by: KeyVersion) -> bool {
    version.value.as_ref().is_some_and(|value| value.wrapped_by() == by)
}

/// A version that has a value, with another wrap of its data key.
fn rewrapped(entry: &VersionEntry, to: KeyVersion, wrapped_key: Arc<[u8]>) -> VersionEntry {
    let version = entry.version.as_ref();
    let value = version.value.clone().map(|value| value.wrapped_anew(to, wrapped_key));
    VersionEntry::new(Arc::new(Version { value, ..version.clone() }), entry.last_accessed)
}

impl Stored for RewrapJob {
    type Key = u64;
    const IN_ORDER: bool = true;

    fn key(&self) -> u64 {
        self.key_uid
    }

    fn number(&self) -> u64 {
        self.key_uid
    }

    fn check(&self, state: &State) -> Check {
        let key = state.keys.by_id.get(&self.key).filter(|key| key.uid == self.key_uid).ok_or("is of no key")?;
        ensure(key.newest_material() == self.material, "is to another material than the newest")?;
        let is_finished = self.finished.is_none_or(|at| self.started <= at && at <= state.time);
        ensure(is_finished && self.started <= state.time, "has dates that contradict each other")
    }
}
