//! Wraps of data keys for the regions of replicas: a version has one for each replica, by the replica's own key.
//!
//! They lie in the version of the primary, so a put writes one record, and a change of the primary's key touches no
//! other region. The proposer makes them, from the wrap of the primary. If the key of a replica cannot be used, a put
//! is taken without that wrap, since one region must not stop another. Until the leader has made the wrap
//! (`service/src/kms/`), the version opens in that region by the wrap of the primary, and only while both keys
//! may be used.
//!
//! A replica that was added or removed makes void what was sealed before, like a change of the secret's key.

use std::fmt;
use std::sync::Arc;

use types::{KeyId, Region, VersionId};

use super::key::EncryptionKey;
use super::rewrap::KeyVersion;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::secrets::replication::{Replica, ReplicaStatus};
use crate::secrets::secret::{SealedValue, Secret, SecretUid, Version, VersionEntry};
use crate::state::State;

/// A data key, wrapped for a region.
#[derive(Clone, PartialEq, Eq)]
pub struct RegionWrap {
    /// The region in which the wrap is used.
    pub region: Region,
    /// The key material that wraps the data key there.
    pub by: KeyVersion,
    /// The data key, wrapped; its context is the same in every region.
    pub wrapped_key: Arc<[u8]>,
}

/// The wraps of one data key for other regions, one a region at most, sorted by region. Nearly all values have none.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct RegionWraps(Option<Arc<Vec<RegionWrap>>>);

impl RegionWraps {
    /// The wraps in their order; `None` when there are two for one region.
    pub fn new(mut wraps: Vec<RegionWrap>) -> Option<Self> {
        wraps.sort_unstable_by(|one, other| one.region.cmp(&other.region));
        let once = wraps.is_sorted_by(|one, next| one.region < next.region);
        once.then(|| Self::of_sorted(wraps))
    }

    fn of_sorted(wraps: Vec<RegionWrap>) -> Self {
        Self(Some(wraps).filter(|wraps| !wraps.is_empty()).map(Arc::new))
    }

    /// All of them.
    pub fn iter(&self) -> impl Iterator<Item = &RegionWrap> {
        self.0.iter().flat_map(|wraps| wraps.iter())
    }

    /// Returns whether there are no wraps.
    pub const fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// The wrap for a region.
    pub fn of(&self, region: &Region) -> Option<&RegionWrap> {
        self.iter().find(|wrap| wrap.region == *region)
    }

    /// These wraps with another one, which replaces that of its region.
    fn with(&self, wrap: RegionWrap) -> Self {
        let mut wraps: Vec<_> = self.iter().filter(|known| known.region != wrap.region).cloned().collect();
        let place = wraps.partition_point(|known| known.region < wrap.region);
        wraps.insert(place, wrap);
        Self::of_sorted(wraps)
    }

    fn retained(&self, keep: impl Fn(&Region) -> bool) -> Self {
        Self::of_sorted(self.iter().filter(|wrap| keep(&wrap.region)).cloned().collect())
    }
}

/// Data keys of a secret, wrapped by one key: those of all versions that have values for a replica, or those of the
/// labelled ones for a secret that gets another key.
#[derive(Clone, PartialEq, Eq)]
pub struct VersionWraps {
    /// The key material that wraps them.
    pub by: KeyVersion,
    /// Each such version, once; if there are others by now, it means Conflict.
    pub versions: Vec<VersionWrap>,
}

/// The data key of a version, wrapped anew.
#[derive(Clone, PartialEq, Eq)]
pub struct VersionWrap {
    /// The version.
    pub version: VersionId,
    /// The key material that wraps the data key in the region of the secret; another one by now means Conflict.
    pub from: KeyVersion,
    /// The data key, wrapped; absent if it could not be opened, because its key cannot be used.
    pub wrapped_key: Option<Arc<[u8]>>,
}

/// Wraps that a replica lacks, made once its key and that of the primary can be used.
#[derive(Clone, PartialEq, Eq)]
pub struct WrapForReplica {
    /// The replica; one that is gone by now means Conflict.
    pub replica: SecretUid,
    /// The key material that wraps the data keys there.
    pub by: KeyVersion,
    /// The wraps.
    pub wraps: Vec<ReplicaWrap>,
}

/// The data key of a version of the primary, wrapped for a replica.
#[derive(Clone, PartialEq, Eq)]
pub struct ReplicaWrap {
    /// The part of the version's record; one that is gone, or has a wrap for the region, is passed over.
    pub part: u64,
    /// The key material that wraps the data key in the region of the primary; a version under another one is passed
    /// over.
    pub from: KeyVersion,
    /// The data key, wrapped.
    pub wrapped_key: Arc<[u8]>,
}

/// The wrap that opens a version of a secret or of a replica.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct UsedWrap<'a> {
    /// The key material that has wrapped the data key.
    pub by: KeyVersion,
    /// The data key, wrapped.
    pub wrapped_key: &'a [u8],
    /// True if the wrap belongs to another region, because there is none for the secret's own yet. Then both keys must
    /// be usable: the secret's, and the one that has wrapped.
    pub is_borrowed: bool,
}

debug_as_name!(RegionWrap, RegionWraps, VersionWraps, VersionWrap, WrapForReplica, ReplicaWrap);

impl fmt::Debug for UsedWrap<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UsedWrap")
    }
}

impl State {
    /// The wrap that opens a version, in the region of the secret or replica that shows it; `None` if the version has
    /// no value.
    pub fn used_wrap<'a>(&'a self, secret: &Secret, version: &'a Version) -> Option<UsedWrap<'a>> {
        let value = version.value.as_ref()?;
        let is_replica = self.is_replica(secret);
        let own = value.replica_wraps.of(&secret.namespace.region).filter(|_| is_replica);
        if let Some(RegionWrap { by, wrapped_key, .. }) = own {
            return Some(UsedWrap { by: *by, wrapped_key, is_borrowed: false });
        }
        Some(UsedWrap { by: value.wrapped_by(), wrapped_key: &value.wrapped_key, is_borrowed: is_replica })
    }

    /// The versions that a replica opens by the wrap of its primary, if the key of that wrap exists. A secret that
    /// stands alone has no such versions: they would open even if its own key is disabled.
    pub fn borrowed_versions<'a>(&'a self, replica: &'a Secret) -> impl Iterator<Item = &'a VersionEntry> {
        let is_borrowed = |wrap: UsedWrap<'_>| wrap.is_borrowed && self.encryption_key(&wrap.by.key).is_some();
        replica.versions.iter().filter(move |entry| self.used_wrap(replica, &entry.version).is_some_and(is_borrowed))
    }

    /// Returns whether a secret is a replica that lacks a wrap of some version.
    pub fn lacks_wraps(&self, secret: &Secret) -> bool {
        self.replicas.unwrapped.contains(&secret.uid)
    }

    /// The replicas that lack a wrap of some version, from a number on.
    pub fn replicas_without_wraps(&self, first: SecretUid) -> impl Iterator<Item = &Arc<Secret>> {
        self.replicas.unwrapped.range(first..).filter_map(|uid| self.replicas.shown.get(uid))
    }

    /// Gives a replica wraps that it lacks.
    pub(crate) fn wrap_for_replica(&mut self, command: WrapForReplica) -> Outcome {
        let WrapForReplica { replica, by, wraps } = command;
        let replica = self.replicas.by_uid.get(&replica).filter(|replica| replica.status == ReplicaStatus::InSync);
        let replica = replica.ok_or(Refusal::Conflict)?;
        let mut next = self.secrets.get(&replica.primary).ok_or(Refusal::Conflict)?.as_ref().clone();
        let (mut count, region) = (0, replica.region.clone());
        for ReplicaWrap { part, from, wrapped_key } in wraps {
            let Some(entry) = next.versions.of_part(part) else { continue };
            let Some(value) = entry.version.value.as_ref().filter(|value| value.wrapped_by() == from) else { continue };
            if value.replica_wraps.of(&region).is_none() {
                let wrap = RegionWrap { region: region.clone(), by, wrapped_key };
                let wrapped = with_wraps(entry, value.replica_wraps.with(wrap));
                next.versions.replace(wrapped);
                count += 1;
            }
        }
        if count > 0 {
            // No caller sees a wrap, so this is no change in the sense of LastChangedDate.
            self.replace(next);
        }
        Ok(Applied::Rewrapped { count })
    }

    /// Returns whether the keys of all versions that could not be wrapped are what they were at that index.
    pub(super) fn unopened_unchanged_since(&self, wraps: &VersionWraps, decided_at: u64) -> bool {
        let mut unopened = wraps.versions.iter().filter(|wrap| wrap.wrapped_key.is_none());
        let is_same = |key: &EncryptionKey| key.changed_at.max(key.tagged_at) <= decided_at;
        // One that is gone does not come back.
        unopened.all(|wrap| self.encryption_key(&wrap.from.key).is_none_or(|key| is_same(key)))
    }

    /// Notes whether a replica lacks a wrap.
    pub(crate) fn note_wraps(&mut self, replica: &Replica, primary: &Secret) {
        if replica.lacks_wraps(primary) {
            self.replicas.unwrapped.insert(replica.uid);
        } else {
            self.replicas.unwrapped.remove(&replica.uid);
        }
    }
}

impl Replica {
    /// Returns whether a version of the primary has no wrap for this replica.
    pub(crate) fn lacks_wraps(&self, primary: &Secret) -> bool {
        let is_missing = |entry: &VersionEntry| {
            entry.version.value.as_ref().is_some_and(|value| value.replica_wraps.of(&self.region).is_none())
        };
        self.status == ReplicaStatus::InSync && primary.versions.iter().any(is_missing)
    }
}

impl Secret {
    /// Checks that the wraps for a new replica belong to exactly the versions that have values, under their present
    /// keys.
    ///
    /// # Errors
    /// Conflict.
    pub(crate) fn must_have_exactly(&self, wraps: &VersionWraps) -> Result<(), Refusal> {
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

    /// Adds the wraps for a new replica, or for one that gets another key. A version without a new wrap loses its old
    /// one, which would open it even if the new key is disabled; another wrap is made once the data key can be opened.
    /// The old wrap stays only if `is_there` says that the key is gone which could open the data key.
    pub(crate) fn add_wraps(&mut self, region: &Region, wraps: &VersionWraps, is_there: impl Fn(&KeyId) -> bool) {
        for wrap in &wraps.versions {
            let Some(entry) = self.versions.of_id(&wrap.version) else { continue };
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

    /// Drops the wraps for regions that have no replica any more. Says whether there were any.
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

    /// Returns whether a version has a wrap for another region.
    pub(crate) fn has_region_wraps(&self) -> bool {
        let has =
            |entry: &VersionEntry| entry.version.value.as_ref().is_some_and(|value| !value.replica_wraps.is_empty());
        self.versions.iter().any(has)
    }
}

impl SealedValue {
    /// The value of a promoted replica: it keeps only the wrap of its region, if it has one.
    pub(crate) fn of_region(&self, region: &Region) -> Self {
        let mut value = Self { replica_wraps: RegionWraps::default(), ..self.clone() };
        if let Some(wrap) = self.replica_wraps.of(region) {
            value = value.wrapped_anew(wrap.by, wrap.wrapped_key.clone());
        }
        value
    }

    /// With another wrap in the region of the secret.
    pub(super) fn wrapped_anew(self, by: KeyVersion, wrapped_key: Arc<[u8]>) -> Self {
        let KeyVersion { key, material } = by;
        Self { key, material, wrapped_key, ..self }
    }

    /// The key material that wraps the data key in a replica's region. Without a region: in that of the secret.
    pub(super) fn wrapped_in(&self, region: Option<&Region>) -> Option<KeyVersion> {
        match region {
            None => Some(self.wrapped_by()),
            Some(region) => self.replica_wraps.of(region).map(|wrap| wrap.by),
        }
    }

    /// With another wrap there.
    pub(super) fn rewrapped_in(&self, region: Option<&Region>, by: KeyVersion, wrapped_key: Arc<[u8]>) -> Self {
        match region {
            None => self.clone().wrapped_anew(by, wrapped_key),
            Some(region) => {
                let wrap = RegionWrap { region: region.clone(), by, wrapped_key };
                Self { replica_wraps: self.replica_wraps.with(wrap), ..self.clone() }
            }
        }
    }
}

/// A version with other wraps for other regions.
fn with_wraps(entry: &VersionEntry, replica_wraps: RegionWraps) -> VersionEntry {
    let version = entry.version.as_ref();
    let value = version.value.clone().map(|value| SealedValue { replica_wraps, ..value });
    VersionEntry::new(Arc::new(Version { value, ..version.clone() }), entry.last_accessed)
}
