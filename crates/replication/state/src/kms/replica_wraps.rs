//! Data keys wrapped for replica regions. Each version has one wrapped copy of its data key per replica, under that
//! replica's own key.
//!
//! The wrapped keys are stored in the primary's version, so a put writes one record, and changing the primary's key
//! does not affect other regions. The proposer derives them from the primary's wrapped key. If a replica's key is
//! unusable, the put succeeds without a wrapped key for that region, because one region must not block another. The
//! leader adds the missing one in the background. Until then, that region decrypts the version with the primary's
//! wrapped key, and only while both encryption keys are usable.
//!
//! Adding or removing a replica invalidates values that were encrypted but not yet applied, just as changing the
//! secret's key does.

use std::fmt;
use std::sync::Arc;

use types::{KeyId, Region, VersionId};

use super::key::EncryptionKey;
use super::rewrap::KeyVersion;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::secrets::replication::{Replica, ReplicaStatus};
use crate::secrets::secret::{SealedValue, Secret, SecretUid, Version, VersionEntry};
use crate::state::State;

/// A data key wrapped for one region.
#[derive(Clone, PartialEq, Eq)]
pub struct RegionWrap {
    pub region: Region,
    /// The key material that wraps the data key in this region.
    pub by: KeyVersion,
    /// The wrapped data key. Its encryption context is the same in every region.
    pub wrapped_key: Arc<[u8]>,
}

/// The wrapped copies of one data key for replica regions: at most one per region, sorted by region. Almost always
/// empty.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct RegionWraps(Option<Arc<Vec<RegionWrap>>>);

impl RegionWraps {
    /// Sorts `wraps` by region. Returns `None` if a region appears twice.
    pub fn new(mut wraps: Vec<RegionWrap>) -> Option<Self> {
        wraps.sort_unstable_by(|one, other| one.region.cmp(&other.region));
        let once = wraps.is_sorted_by(|one, next| one.region < next.region);
        once.then(|| Self::of_sorted(wraps))
    }

    fn of_sorted(wraps: Vec<RegionWrap>) -> Self {
        Self(Some(wraps).filter(|wraps| !wraps.is_empty()).map(Arc::new))
    }

    pub fn iter(&self) -> impl Iterator<Item = &RegionWrap> {
        self.0.iter().flat_map(|wraps| wraps.iter())
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub fn of(&self, region: &Region) -> Option<&RegionWrap> {
        self.iter().find(|wrap| wrap.region == *region)
    }

    /// Returns a copy with `wrap` added, replacing any existing wrapped key for its region.
    fn with(&self, wrap: RegionWrap) -> Self {
        let mut wraps: Vec<_> = self.iter().filter(|known| known.region != wrap.region).cloned().collect();
        let index = wraps.partition_point(|known| known.region < wrap.region);
        wraps.insert(index, wrap);
        Self::of_sorted(wraps)
    }

    fn retained(&self, keep: impl Fn(&Region) -> bool) -> Self {
        Self::of_sorted(self.iter().filter(|wrap| keep(&wrap.region)).cloned().collect())
    }
}

/// A secret's data keys wrapped with one key. For a replica, this covers every version with a value. For a key change,
/// it covers the labelled versions.
#[derive(Clone, PartialEq, Eq)]
pub struct VersionWraps {
    /// The wrapping key material.
    pub by: KeyVersion,
    /// One entry per covered version. The command fails with `Conflict` if that set has since changed.
    pub versions: Vec<VersionWrap>,
}

/// The rewrapped data key of one version.
#[derive(Clone, PartialEq, Eq)]
pub struct VersionWrap {
    pub version: VersionId,
    /// The key material that currently wraps the data key in the secret's own region. The command fails with `Conflict`
    /// if it has since changed.
    pub from: KeyVersion,
    /// `None` if the data key could not be unwrapped because its key is unusable.
    pub wrapped_key: Option<Arc<[u8]>>,
}

/// Adds the wrapped keys that a replica is missing, once both the replica's and the primary's encryption keys are
/// usable.
#[derive(Clone, PartialEq, Eq)]
pub struct WrapForReplica {
    /// The command fails with `Conflict` if the replica no longer exists.
    pub replica: SecretUid,
    /// The wrapping key material in the replica's region.
    pub by: KeyVersion,
    pub wraps: Vec<ReplicaWrap>,
}

/// The data key of one of the primary's versions, wrapped for a replica.
#[derive(Clone, PartialEq, Eq)]
pub struct ReplicaWrap {
    /// The version's part number. The entry is skipped if the version no longer exists or already has a wrapped key for
    /// the region.
    pub part: u64,
    /// The key material that wraps the data key in the primary's region. The entry is skipped if this has since
    /// changed.
    pub from: KeyVersion,
    pub wrapped_key: Arc<[u8]>,
}

/// The wrapped key used to decrypt a version of a secret or replica.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct UsedWrap<'a> {
    /// The wrapping key material.
    pub by: KeyVersion,
    pub wrapped_key: &'a [u8],
    /// True if this is the primary's wrapped key, because the replica does not have its own yet. Both the replica's key
    /// and the wrapping key must then be usable.
    pub is_borrowed: bool,
}

debug_as_name!(RegionWrap, RegionWraps, VersionWraps, VersionWrap, WrapForReplica, ReplicaWrap);

impl fmt::Debug for UsedWrap<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UsedWrap")
    }
}

impl State {
    /// Returns the wrapped key used to decrypt `version` in the region of `secret`, which may be a replica. Returns
    /// `None` if the version has no value.
    pub fn used_wrap<'a>(&'a self, secret: &Secret, version: &'a Version) -> Option<UsedWrap<'a>> {
        let value = version.value.as_ref()?;
        let is_replica = self.is_replica(secret);
        let own = value.replica_wraps.of(&secret.namespace.region).filter(|_| is_replica);
        if let Some(RegionWrap { by, wrapped_key, .. }) = own {
            return Some(UsedWrap { by: *by, wrapped_key, is_borrowed: false });
        }
        Some(UsedWrap { by: value.wrapped_by(), wrapped_key: value.ciphertexts.wrapped_key(), is_borrowed: is_replica })
    }

    /// Returns the versions that `replica` decrypts with the primary's wrapped key, excluding those whose wrapping key
    /// was destroyed. A standalone secret must not have such versions, because they would stay readable even with its
    /// own key disabled.
    pub fn borrowed_versions<'a>(&'a self, replica: &'a Secret) -> impl Iterator<Item = &'a VersionEntry> {
        let is_borrowed = |wrap: UsedWrap<'_>| wrap.is_borrowed && self.encryption_key(&wrap.by.key).is_some();
        replica.versions.iter().filter(move |entry| self.used_wrap(replica, &entry.version).is_some_and(is_borrowed))
    }

    /// Returns `true` if `secret` is a replica that is missing the wrapped key for at least one version.
    pub fn lacks_wraps(&self, secret: &Secret) -> bool {
        self.replicas.unwrapped.contains(&secret.uid)
    }

    /// Returns the replicas that are missing a wrapped key, starting at the UID `first`.
    pub fn replicas_without_wraps(&self, first: SecretUid) -> impl Iterator<Item = &Arc<Secret>> {
        self.replicas.unwrapped.range(first..).filter_map(|uid| self.replicas.shown.get(uid))
    }

    pub(crate) fn wrap_for_replica(&mut self, command: WrapForReplica) -> Outcome {
        let WrapForReplica { replica, by, wraps } = command;
        let replica = self.replicas.by_uid.get(&replica).filter(|replica| replica.status == ReplicaStatus::InSync);
        let replica = replica.ok_or(Refusal::Conflict)?;
        let mut next = self.secrets.get(&replica.primary).ok_or(Refusal::Conflict)?.as_ref().clone();
        let mut count = 0;
        let region = replica.region.clone();
        for ReplicaWrap { part, from, wrapped_key } in wraps {
            let Some(entry) = next.versions.find_by_part(part) else { continue };
            let Some(value) = entry.version.value.as_ref().filter(|value| value.wrapped_by() == from) else { continue };
            if value.replica_wraps.of(&region).is_none() {
                let wrap = RegionWrap { region: region.clone(), by, wrapped_key };
                let wrapped = with_wraps(entry, value.replica_wraps.with(wrap));
                next.versions.replace(wrapped);
                count += 1;
            }
        }
        if count > 0 {
            // Wrapped keys are invisible to callers, so `LastChangedDate` is not updated.
            self.replace(next);
        }
        Ok(Applied::Rewrapped { count })
    }

    /// Returns `true` if every key that failed to unwrap a version's data key is unchanged since `decided_at`.
    pub(super) fn unusable_keys_unchanged_since(&self, wraps: &VersionWraps, decided_at: u64) -> bool {
        let mut unopened = wraps.versions.iter().filter(|wrap| wrap.wrapped_key.is_none());
        let is_same = |key: &EncryptionKey| key.changed_at.max(key.tagged_at) <= decided_at;
        // A destroyed key cannot become usable again.
        unopened.all(|wrap| self.encryption_key(&wrap.from.key).is_none_or(|key| is_same(key)))
    }

    /// Updates the index of replicas that are missing a wrapped key.
    pub(crate) fn track_missing_wraps(&mut self, replica: &Replica, primary: &Secret) {
        if replica.lacks_wraps(primary) {
            self.replicas.unwrapped.insert(replica.uid);
        } else {
            self.replicas.unwrapped.remove(&replica.uid);
        }
    }
}

impl Replica {
    /// Returns `true` if any version of the primary has no wrapped key for this replica.
    pub(crate) fn lacks_wraps(&self, primary: &Secret) -> bool {
        let is_missing = |entry: &VersionEntry| {
            entry.version.value.as_ref().is_some_and(|value| value.replica_wraps.of(&self.region).is_none())
        };
        self.status == ReplicaStatus::InSync && primary.versions.iter().any(is_missing)
    }
}

impl Secret {
    /// Checks that the wrapped keys for a new replica cover exactly the versions that have values, and were derived
    /// from those versions' current keys. Fails with `Conflict` otherwise.
    pub(crate) fn check_wraps_match(&self, wraps: &VersionWraps) -> Result<(), Refusal> {
        let mut wrapped = wraps.versions.iter();
        let with_values =
            self.versions.iter().filter_map(|entry| Some((&entry.version.id, entry.version.value.as_ref()?)));
        for (id, value) in with_values {
            let is_it = |wrap: &VersionWrap| wrap.version == *id && wrap.from == value.wrapped_by();
            if !wrapped.next().is_some_and(is_it) {
                return Err(Refusal::Conflict);
            }
        }
        if wrapped.next().is_some() { Err(Refusal::Conflict) } else { Ok(()) }
    }

    /// Adds the wrapped keys for a new replica, or for a replica whose key is changing.
    ///
    /// A version without a new wrapped key loses its old one, which would otherwise keep it readable even with the new
    /// key disabled. The missing wrapped key is added once the data key can be unwrapped. The old one is retained only
    /// if `is_there` reports that the key needed for unwrapping has been destroyed.
    pub(crate) fn add_wraps(&mut self, region: &Region, wraps: &VersionWraps, is_there: impl Fn(&KeyId) -> bool) {
        for wrap in &wraps.versions {
            let Some(entry) = self.versions.find_by_id(&wrap.version) else { continue };
            let Some(value) = &entry.version.value else { continue };
            let replica_wraps = match wrap.wrapped_key.clone() {
                Some(wrapped_key) => {
                    value.replica_wraps.with(RegionWrap { region: region.clone(), by: wraps.by, wrapped_key })
                }
                None if is_there(&wrap.from.key) => value.replica_wraps.retained(|known| known != region),
                None => continue,
            };
            let wrapped = with_wraps(entry, replica_wraps);
            self.versions.replace(wrapped);
        }
    }

    /// Retains only the wrapped keys for regions that match `keep`. Returns whether any were dropped.
    pub(crate) fn retain_wraps(&mut self, keep: impl Fn(&Region) -> bool) -> bool {
        let goes = |wrap: &RegionWrap| !keep(&wrap.region);
        let has_others = |entry: &&VersionEntry| {
            entry.version.value.as_ref().is_some_and(|value| value.replica_wraps.iter().any(goes))
        };
        let changed: Vec<_> = self.versions.iter().filter(has_others).cloned().collect();
        for entry in &changed {
            let Some(value) = &entry.version.value else { continue };
            self.versions.replace(with_wraps(entry, value.replica_wraps.retained(&keep)));
        }
        !changed.is_empty()
    }

    /// Returns `true` if any version has a wrapped key for another region.
    pub(crate) fn has_region_wraps(&self) -> bool {
        let has =
            |entry: &VersionEntry| entry.version.value.as_ref().is_some_and(|value| !value.replica_wraps.is_empty());
        self.versions.iter().any(has)
    }
}

impl SealedValue {
    /// Returns the value for a replica that is promoted in `region`. It keeps only that region's wrapped key, if there
    /// is one.
    pub(crate) fn of_region(&self, region: &Region) -> Self {
        let mut value = Self { replica_wraps: RegionWraps::default(), ..self.clone() };
        if let Some(wrap) = self.replica_wraps.of(region) {
            value = value.with_wrapped_key(wrap.by, &wrap.wrapped_key);
        }
        value
    }

    /// Replaces the wrapped key for the secret's own region.
    pub(super) fn with_wrapped_key(self, by: KeyVersion, wrapped_key: &[u8]) -> Self {
        let KeyVersion { key, material } = by;
        Self { key, material, ciphertexts: self.ciphertexts.with_wrapped_key(wrapped_key), ..self }
    }

    /// Returns the wrapping key material for a replica's region, or for the secret's own region if `region` is `None`.
    pub(super) fn wrapped_in(&self, region: Option<&Region>) -> Option<KeyVersion> {
        match region {
            None => Some(self.wrapped_by()),
            Some(region) => self.replica_wraps.of(region).map(|wrap| wrap.by),
        }
    }

    /// Replaces the wrapped key for a replica's region, or for the secret's own region if `region` is `None`.
    pub(super) fn rewrapped_in(&self, region: Option<&Region>, by: KeyVersion, wrapped_key: Arc<[u8]>) -> Self {
        match region {
            None => self.clone().with_wrapped_key(by, &wrapped_key),
            Some(region) => {
                let wrap = RegionWrap { region: region.clone(), by, wrapped_key };
                Self { replica_wraps: self.replica_wraps.with(wrap), ..self.clone() }
            }
        }
    }
}

/// Returns a copy of the version with its wrapped keys for replicas replaced.
fn with_wraps(entry: &VersionEntry, replica_wraps: RegionWraps) -> VersionEntry {
    let version = entry.version.as_ref();
    let value = version.value.clone().map(|value| SealedValue { replica_wraps, ..value });
    VersionEntry::new(Arc::new(Version { value, ..version.clone() }), entry.last_accessed)
}
