//! Rewrapping of data keys. When a secret's key changes, that secret's data keys are rewrapped. When a key is rotated,
//! all data keys under its older material are rewrapped, in all regions.
//!
//! The encrypted values do not change. The new wrapped key replaces the old one in the same command, so a key that is
//! no longer in use can no longer decrypt anything.
//!
//! Rotating a key starts its rewrap job in the same command, so the job cannot be lost. Each step carries the cursor
//! that it started from, so a step from a former leader fails with `Conflict`. A version is skipped if its wrapping key
//! differs from the one the step expects. Secrets are not indexed by key, so the job scans all of them in UID order.

use std::sync::Arc;

use types::{KeyId, Timestamp};

use super::key::EncryptionKey;
use super::replica_wraps::{VersionWrap, VersionWraps};
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::secrets::secret::{SealedValue, Secret, SecretUid, Version, VersionEntry};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// One version of a key's material.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyVersion {
    pub key: KeyId,
    /// The key material version, starting at 1.
    pub material: u32,
}

/// The progress of rewrapping all of a key's data keys with its newest material after a rotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RewrapJob {
    /// The UID of the key's record.
    pub key_uid: u64,
    pub key: KeyId,
    /// The target key material version.
    pub material: u32,
    /// The log time at which the job started.
    pub started: Timestamp,
    /// The next secret to scan.
    pub cursor: SecretUid,
    /// The number of secrets scanned.
    pub secrets: u64,
    /// The number of versions rewrapped.
    pub rewrapped: u64,
    /// The number of versions whose data keys could not be unwrapped.
    pub failed: u64,
    /// When the scan completed, or `None` while it is in progress.
    pub finished: Option<Timestamp>,
}

/// A step of a [`RewrapJob`].
#[derive(Clone, PartialEq, Eq)]
pub struct RewrapDataKeys {
    /// The target key material. The command fails with `Conflict` if the key has since been rotated again.
    pub to: KeyVersion,
    /// Must match the job's cursor, or the command fails with `Conflict`.
    pub cursor: SecretUid,
    /// The new cursor, or `None` if the scan is complete.
    pub next: Option<SecretUid>,
    /// The number of secrets scanned in this step.
    pub secrets: u64,
    /// The number of versions whose data keys could not be unwrapped.
    pub failed: u64,
    pub rewraps: Vec<Rewrap>,
}

/// The rewrapped data key of one version. Entries for the same secret or replica are adjacent.
#[derive(Clone, PartialEq, Eq)]
pub struct Rewrap {
    /// The secret or replica that the wrapped key belongs to. Skipped if it no longer exists.
    pub secret: SecretUid,
    /// The version's part number. Skipped if the version no longer exists.
    pub part: u64,
    /// The key material version that previously wrapped the data key. The entry is skipped if this has since changed.
    pub from: u32,
    /// The rewrapped data key.
    pub wrapped_key: Arc<[u8]>,
}

debug_as_name!(RewrapDataKeys, Rewrap);

impl SealedValue {
    /// Returns the key material that wraps the data key.
    pub const fn wrapped_by(&self) -> KeyVersion {
        KeyVersion { key: self.key, material: self.material }
    }
}

impl State {
    /// Returns the key's latest rewrap job, or `None` if it never had one.
    pub fn rewrap_job(&self, key: &EncryptionKey) -> Option<&Arc<RewrapJob>> {
        self.keys.rewraps.get(&key.uid)
    }

    /// Returns all rewrap jobs, including finished ones.
    pub fn rewrap_jobs(&self) -> impl Iterator<Item = &Arc<RewrapJob>> {
        self.keys.rewraps.values()
    }

    /// Returns the secrets starting at the UID `first`. Replicas are excluded, because they share their primary's
    /// versions.
    pub fn secrets_from(&self, first: SecretUid) -> impl Iterator<Item = &Arc<Secret>> {
        self.secrets.range(first..).map(|(_, secret)| secret)
    }

    /// Starts or restarts the job that rewraps all data keys under the key's older material.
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
        let continues_job = job.finished.is_none() && job.cursor == cursor && job.material == to.material;
        if !continues_job || next.is_some_and(|next| next <= cursor) {
            return Err(Refusal::Conflict);
        }
        self.check_key_enabled(&to.key)?;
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

    /// Applies the rewraps for one secret or replica. Returns the number of versions that still exist under the
    /// expected key material.
    fn rewrap_versions(&mut self, to: KeyVersion, rewraps: &[Rewrap]) -> u64 {
        let Some(uid) = rewraps.first().map(|rewrap| rewrap.secret) else { return 0 };
        let region = self.replicas.by_uid.get(&uid).map(|replica| replica.region.clone());
        let Some(secret) = self.secrets.get(&self.primary_of(uid)) else { return 0 };
        let mut next = secret.as_ref().clone();
        let mut count = 0;
        for Rewrap { part, from, wrapped_key, .. } in rewraps {
            let from = KeyVersion { key: to.key, material: *from };
            let Some(entry) = next.versions.find_by_part(*part) else { continue };
            let value = entry.version.value.as_ref();
            let Some(value) = value.filter(|value| value.wrapped_in(region.as_ref()) == Some(from)) else { continue };
            let value = value.rewrapped_in(region.as_ref(), to, wrapped_key.clone());
            let version = Version { value: Some(value), ..entry.version.as_ref().clone() };
            let entry = VersionEntry::new(Arc::new(version), entry.last_accessed);
            next.versions.replace(entry);
            count += 1;
        }
        if count > 0 {
            // The change is invisible to callers, so `LastChangedDate` is not updated.
            self.replace(next);
        }
        count
    }
}

/// Stores the rewrapped data keys of the labelled versions of `secret` in its updated copy `next`. A version whose data
/// key could not be unwrapped stays under its old key.
///
/// # Errors
/// `Conflict` unless `wraps` covers exactly the versions that have both a label and a value, under their current keys.
pub(crate) fn rewrap_labelled(secret: &Secret, next: &mut Secret, wraps: VersionWraps) -> Result<(), Refusal> {
    let has_label_and_value =
        |entry: &&VersionEntry| entry.version.value.is_some() && secret.is_labelled(&entry.version.id);
    let mut left: Vec<_> = secret.versions.iter().filter(has_label_and_value).collect();
    for VersionWrap { version, from, wrapped_key } in wraps.versions {
        let index = left.iter().position(|entry| entry.version.id == version && is_wrapped_by(&entry.version, from));
        let entry = left.swap_remove(index.ok_or(Refusal::Conflict)?);
        if let Some(wrapped_key) = wrapped_key {
            next.versions.replace(rewrapped(entry, wraps.by, wrapped_key));
        }
    }
    if left.is_empty() { Ok(()) } else { Err(Refusal::Conflict) }
}

fn is_wrapped_by(version: &Version, by: KeyVersion) -> bool {
    version.value.as_ref().is_some_and(|value| value.wrapped_by() == by)
}

/// Returns a copy of the version with its wrapped data key replaced.
fn rewrapped(entry: &VersionEntry, to: KeyVersion, wrapped_key: Arc<[u8]>) -> VersionEntry {
    let version = entry.version.as_ref();
    let value = version.value.clone().map(|value| value.with_wrapped_key(to, &wrapped_key));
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

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, state: &State) -> Check {
        let key = state
            .keys
            .by_id
            .get(&self.key)
            .filter(|key| key.uid == self.key_uid)
            .ok_or("refers to a key that does not exist")?;
        ensure(key.newest_material() == self.material, "does not target the newest key material")?;
        let is_finished = self.finished.is_none_or(|at| self.started <= at && at <= state.time);
        ensure(is_finished && self.started <= state.time, "has inconsistent timestamps")
    }
}
