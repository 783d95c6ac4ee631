//! Replication of secrets to other regions of the cluster.
//!
//! A replica's record refers to its primary and stores only the replica's own data: UID, region, key and last-accessed
//! dates. Everything else comes from the primary. The secret that requests see in the replica's region is materialized
//! in memory from the two records whenever a command changes either. It is never stored, so it cannot drift, and it is
//! looked up like any other secret.
//!
//! Values are shared with the primary and encrypted under the primary's ARN. Each data key is also wrapped by the
//! replica's own key, so a change to one region's key affects only that region.
//!
//! A promoted replica gets a copy of the versions, each recording the ARN it is encrypted under. Versions that only the
//! primary's key can decrypt are not copied: disabling the promoted secret's key must make all of its versions
//! unreadable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use types::{
    AliasName, ApiError, ErrorCode, KeyId, Namespace, Principal, Region, SecretArn, SecretName, Timestamp, VersionId,
};

use crate::cluster::level::Level;
use crate::cluster::quotas::Quota;
use crate::command::{Access, Command};
use crate::invariants::{BrokenInvariant, require};
use crate::kms::VersionWraps;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::refusals::{not_on_a_replica, only_on_a_replica};
use crate::secrets::secret::{KmsKeyId, Secret, SecretUid, Version, VersionEntry};
use crate::secrets::versions::Versions;
use crate::state::State;
use crate::store::record::{RecordKey, RecordKind};
use crate::store::table::{Check, Stored, Table, ensure};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReplicaStatus {
    /// The replica exists and matches the primary.
    InSync,
    /// The replica was not created because its region already had a secret with that name.
    NameTaken,
    /// The replica was not created because the requested key is unusable.
    NoKey,
}

/// A secret's replica in one region, or a failed attempt to create one.
#[derive(Clone, PartialEq, Eq)]
pub struct Replica {
    /// Allocated from the same sequence as the UIDs of secrets.
    pub uid: SecretUid,
    pub primary: SecretUid,
    /// Always differs from the primary's region.
    pub region: Region,
    /// `None` for the default key.
    pub kms_key_id: Option<KmsKeyId>,
    pub created: Timestamp,
    pub status: ReplicaStatus,
    /// The UTC day of the last GetSecretValue call in this region.
    pub last_accessed: Option<Timestamp>,
    /// The last-accessed day of each version that was read in this region, sorted by part number.
    pub versions_accessed: Vec<(u64, Timestamp)>,
}

/// The replication status of one region, as the API reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegionStatus {
    pub region: Region,
    /// `None` for the default key.
    pub kms_key_id: Option<KmsKeyId>,
    pub status: ReplicaStatus,
    /// The UTC day of the last GetSecretValue call in this region.
    pub last_accessed: Option<Timestamp>,
}

/// A target region for replication.
#[derive(Clone, PartialEq, Eq)]
pub struct ReplicaRegion {
    pub region: Region,
    /// `None` for the default key.
    pub kms_key_id: Option<KmsKeyId>,
    /// The alias that the request used for the key. The command fails with Conflict if the alias has since been deleted
    /// or retargeted.
    pub key_alias: Option<AliasName>,
    /// Wrapped data keys for the versions of an existing secret, when a replica is added or its key changes. The
    /// versions of a new secret carry their own wrapped keys.
    pub wraps: Option<VersionWraps>,
    /// Whether the requested key is unusable, in which case the replica cannot be created.
    pub lacks_key: bool,
}

/// Target regions for replication.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct AddReplicas {
    /// Contains no duplicates and never the secret's own region.
    pub regions: Vec<ReplicaRegion>,
    /// If set, secrets with the same name in these regions are overwritten. The list holds the secrets that the caller
    /// may delete. The command fails with Conflict if it would overwrite any other secret.
    pub force: Option<Vec<SecretArn>>,
}

/// Adds replicas to a secret.
#[derive(Clone, PartialEq, Eq)]
pub struct ReplicateSecretToRegions {
    /// The secret, resolved by the proposer. The command fails with Conflict if the secret no longer exists.
    pub target: SecretArn,
    pub add: AddReplicas,
}

/// Deletes replicas of a secret.
#[derive(Clone, PartialEq, Eq)]
pub struct RemoveRegionsFromReplication {
    /// The secret, resolved by the proposer. The command fails with Conflict if the secret no longer exists.
    pub target: SecretArn,
    /// Regions without a replica are ignored.
    pub regions: Vec<Region>,
}

/// Promotes a replica to a standalone secret.
#[derive(Clone, PartialEq, Eq)]
pub struct StopReplicationToReplica {
    /// The replica, resolved by the proposer. The command fails with Conflict if the replica no longer exists.
    pub target: SecretArn,
}

/// All replicas, with their indexes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Replicas {
    pub(crate) by_uid: Table<Replica>,
    /// (primary, replica) pairs.
    pub(crate) links: OrdSet<(SecretUid, SecretUid)>,
    /// Replicas that lack a wrapped key for at least one version. Derived, not persisted.
    pub(crate) unwrapped: OrdSet<SecretUid>,
    /// Replicas materialized as the secrets that requests see in their regions. Derived, not persisted.
    pub(crate) shown: OrdMap<SecretUid, Arc<Secret>>,
}

debug_as_name!(
    Replica,
    ReplicaRegion,
    AddReplicas,
    ReplicateSecretToRegions,
    RemoveRegionsFromReplication,
    StopReplicationToReplica
);

impl State {
    /// Returns the secret's in-sync replicas, as requests see them in their regions.
    pub fn materialized_replicas(&self, primary: &Secret) -> impl Iterator<Item = &Arc<Secret>> {
        self.replicas_of(primary.uid).filter_map(|replica| self.replicas.shown.get(&replica.uid))
    }

    /// Returns the primary and all in-sync replicas of a secret, which may itself be any of them.
    pub fn regional_copies<'a>(&'a self, secret: &'a Secret) -> impl Iterator<Item = &'a Secret> {
        let replica = self.replicas.by_uid.get(&secret.uid);
        let primary = replica.and_then(|replica| self.secrets.get(&replica.primary)).map_or(secret, Arc::as_ref);
        std::iter::once(primary).chain(self.materialized_replicas(primary).map(Arc::as_ref))
    }

    /// Returns whether the secret is a replica. Replicas are read-only.
    pub fn is_replica(&self, secret: &Secret) -> bool {
        self.replicas.by_uid.contains_key(&secret.uid)
    }

    /// Returns a replica's primary, or the secret itself if it is not a replica.
    pub fn primary(&self, secret: &Secret) -> Option<&Arc<Secret>> {
        self.secrets.get(&self.primary_of(secret.uid))
    }

    /// Returns the primary's region if the secret is replicated or is a replica.
    pub fn primary_region(&self, secret: &Secret) -> Option<&Region> {
        let primary = self.primary_of(secret.uid);
        let is_replicated = self.replicas_of(primary).next().is_some();
        self.secrets.get(&primary).filter(|_| is_replicated).map(|primary| &primary.namespace.region)
    }

    /// Returns the status of each replica region, in the order added. For a replica, returns all regions of its
    /// primary.
    pub fn replication(&self, secret: &Secret) -> Vec<RegionStatus> {
        self.regions_of(self.primary_of(secret.uid))
    }

    /// Returns the ARN that a version's value is encrypted under.
    pub fn sealed_under<'a>(&'a self, secret: &'a Secret, version: &'a Version) -> &'a SecretArn {
        let of_primary = || self.secrets.get(&self.primary_of(secret.uid)).map(|primary| &primary.arn);
        version.sealed_under.as_ref().or_else(of_primary).unwrap_or(&secret.arn)
    }

    /// Returns the UID of a replica's primary, or `uid` itself if it is not a replica.
    pub(crate) fn primary_of(&self, uid: SecretUid) -> SecretUid {
        self.replicas.by_uid.get(&uid).map_or(uid, |replica| replica.primary)
    }

    /// Fails with InvalidParameter if the secret is a replica.
    pub(crate) fn ensure_not_replica(&self, secret: &Secret) -> Result<(), Refusal> {
        if self.is_replica(secret) { Err(not_on_a_replica().into()) } else { Ok(()) }
    }

    /// Returns whether the secret has replicas, in any status. Such a secret cannot be deleted.
    pub(crate) fn is_replicated(&self, secret: &Secret) -> bool {
        self.replicas_of(secret.uid).next().is_some()
    }

    pub(crate) fn replicate(&mut self, index: u64, command: &ReplicateSecretToRegions) -> Outcome {
        let secret = self.live_secret(&command.target)?.clone();
        let regions = &command.add.regions;
        regions.iter().filter_map(|to| to.wraps.as_ref()).try_for_each(|wraps| secret.check_wraps_match(wraps))?;
        self.check_replica_quotas(&secret.namespace, &secret.name, Some(secret.uid), &command.add)?;
        if !regions.iter().all(|to| self.can_change_replica_key(&secret, to)) {
            // On retry, the proposer reports what is wrong with the key.
            return Err(Refusal::Conflict);
        }
        if let Some(changed) = self.add_replicas(&secret, &command.add) {
            // The values are new to watchers in the other region, so notify them.
            let mut next = Secret { value_changed_at: self.change_index(), ..secret.as_ref().clone() };
            for to in regions.iter().filter(|to| changed.contains(&to.region)) {
                let is_there = |key: &KeyId| self.encryption_key(key).is_some();
                to.wraps.iter().for_each(|wraps| next.add_wraps(&to.region, wraps, is_there));
                next = next.with_details(|details| details.key_changed_at = index);
            }
            self.change(next);
        }
        Ok(self.replicated(&secret, None))
    }

    pub(crate) fn remove_regions(&mut self, index: u64, command: &RemoveRegionsFromReplication) -> Outcome {
        let secret = self.live_secret(&command.target)?.clone();
        let goes = |replica: &&Arc<Replica>| command.regions.contains(&replica.region);
        let gone: Vec<_> = self.replicas_of(secret.uid).filter(goes).cloned().collect();
        for replica in gone.iter() {
            self.delete_replica(replica);
        }
        if !gone.is_empty() {
            let mut next = secret.as_ref().clone();
            next.retain_wraps(|region| !command.regions.contains(region));
            self.change(next.with_details(|details| details.key_changed_at = index));
        }
        Ok(self.replicated(&secret, None))
    }

    /// Promotes a replica to a standalone secret, keeping its region's wrapped keys. Unlabelled versions without such a
    /// key are dropped.
    pub(crate) fn stop_replication(&mut self, index: u64, command: &StopReplicationToReplica) -> Outcome {
        let found = self.unscheduled_secret(&command.target)?.clone();
        let applied =
            Applied::Written { arn: found.arn.clone(), name: found.name.clone(), version: None, stages: Vec::new() };
        let Some(replica) = self.replicas.by_uid.get(&found.uid).cloned() else {
            return Err(only_on_a_replica().into());
        };
        let primary = self.secrets.get(&replica.primary).ok_or(Refusal::Conflict)?.clone();
        let borrowed: Vec<_> = self.borrowed_versions(&found).map(|entry| entry.version.part).collect();
        let is_own = |entry: &&VersionEntry| !borrowed.contains(&entry.version.part);
        if found.versions.iter().any(|entry| !is_own(&entry) && found.is_labelled(&entry.version.id)) {
            // On retry, the proposer creates the missing wrapped key or reports why it cannot.
            return Err(Refusal::Conflict);
        }
        let versions = found.versions.iter().filter(is_own).map(|entry| self.promoted_version(&found, entry)).collect();
        let promoted = Secret {
            versions,
            // Rotation stays with the primary.
            rotation: None,
            last_changed: self.time.max(found.last_changed.next()),
            changed_at: self.change_index(),
            ..found.as_ref().clone()
        };
        self.drop_replica(&replica);
        self.insert_secret(Arc::new(promoted.with_details(|details| details.key_changed_at = index)));
        self.begin_stretch(found.uid);
        self.copy_dependent_records(index, &primary, found.uid);
        let mut primary = primary.as_ref().clone();
        primary.retain_wraps(|region| *region != replica.region);
        self.change(primary.with_details(|details| details.key_changed_at = index));
        Ok(applied)
    }

    /// Replicates a newly created secret. Drops the wrapped keys for regions where replication failed.
    pub(crate) fn replicate_new(&mut self, secret: &Secret, add: &AddReplicas) {
        let in_sync = self.add_replicas(secret, add).unwrap_or_default();
        let mut next = secret.clone();
        if next.retain_wraps(|region| in_sync.contains(region)) {
            self.replace(next);
        }
    }

    /// Returns the result of CreateSecret, including the replica regions if there are any.
    pub(crate) fn created(&self, secret: &Secret, applied: Applied) -> Applied {
        match applied {
            Applied::Written { version, .. } if self.is_replicated(secret) => self.replicated(secret, version),
            applied => applied,
        }
    }

    /// Records a read of a replica. Last-accessed dates never decrease.
    pub(crate) fn touch_replica(&mut self, access: &Access, day: Timestamp) {
        let Some(replica) = self.replicas.by_uid.get(&access.secret) else { return };
        let Some(primary) = self.secrets.get(&replica.primary) else { return };
        let Some(touched) = replica.touched(&primary.versions, access.part, day) else { return };
        let shown = Arc::new(touched.materialize(primary));
        self.replicas.shown.insert(touched.uid, shown);
        self.replicas.by_uid.put(touched);
    }

    /// Rematerializes a secret's replicas after the primary has changed.
    pub(crate) fn refresh_replicas(&mut self, primary: &Secret) {
        let in_sync = |replica: &&Arc<Replica>| replica.status == ReplicaStatus::InSync;
        let replicas: Vec<_> = self.replicas_of(primary.uid).filter(in_sync).cloned().collect();
        for replica in replicas {
            self.replicas.shown.insert(replica.uid, Arc::new(replica.materialize(primary)));
            self.track_missing_wraps(&replica, primary);
        }
    }

    /// Builds the replica indexes. All secrets must already be loaded.
    ///
    /// # Errors
    /// Fails if a replica has no primary, or shares its name or ARN with another secret.
    pub(crate) fn index_replicas(&mut self) -> Result<(), BrokenInvariant> {
        for replica in self.replicas.by_uid.clone().values() {
            let key = || RecordKey::numbered(RecordKind::Replica, replica.uid.0);
            self.replicas.links.insert((replica.primary, replica.uid));
            let Some(primary) = self.secrets.get(&replica.primary).cloned() else {
                return Err(BrokenInvariant { key: key(), why: "refers to a missing secret" });
            };
            self.track_missing_wraps(replica, &primary);
            if replica.status == ReplicaStatus::InSync {
                let shown = replica.materialize(&primary);
                let is_free = self.secret_named(&shown.namespace, &shown.name).is_none()
                    && self.secret_by_arn(&shown.arn).is_none();
                require(is_free, key, "has the same name or ARN as another secret")?;
                self.index_replica(shown);
            }
        }
        Ok(())
    }

    /// Checks that the replica indexes have no stale entries.
    pub(crate) fn invariant_no_stale_replica_entries(&self) -> Result<(), BrokenInvariant> {
        let mut found = self.replicas.shown.keys().chain(&self.replicas.unwrapped);
        let holds = self.replicas.links.len() == self.replicas.by_uid.len()
            && found.all(|uid| self.replicas.by_uid.contains_key(uid));
        require(holds, || RecordKey::singleton(RecordKind::Replica), "has stale index entries")
    }

    /// Checks that versions have wrapped keys only for regions with an in-sync replica.
    pub(crate) fn invariant_wraps_are_for_replicas(&self, secret: &Secret) -> Result<(), BrokenInvariant> {
        let values = secret.versions.iter().filter_map(|entry| entry.version.value.as_ref());
        let is_used = |region: &Region| {
            let mut replicas = self.replicas_of(secret.uid);
            replicas.any(|replica| replica.region == *region && replica.status == ReplicaStatus::InSync)
        };
        let used = values.flat_map(|value| value.replica_wraps.iter()).all(|wrap| is_used(&wrap.region));
        require(
            used,
            || RecordKey::numbered(RecordKind::Secret, secret.uid.0),
            "has a wrapped key for a region without a replica",
        )
    }

    /// Returns all of a secret's replicas in UID order.
    pub(crate) fn replicas_of(&self, primary: SecretUid) -> impl Iterator<Item = &Arc<Replica>> {
        let all = (primary, SecretUid(0))..=(primary, SecretUid(u64::MAX));
        self.replicas.links.range(all).filter_map(|(_, uid)| self.replicas.by_uid.get(uid))
    }

    fn regions_of(&self, primary: SecretUid) -> Vec<RegionStatus> {
        self.replicas_of(primary).map(|replica| replica.as_ref().into()).collect()
    }

    fn replicated(&self, secret: &Secret, version: Option<VersionId>) -> Applied {
        let regions = self.regions_of(secret.uid);
        Applied::Replicated { arn: secret.arn.clone(), name: secret.name.clone(), version, regions }
    }

    /// Checks the quotas for replicas per secret and secrets per region. Existing replicas, and replicas that overwrite
    /// a secret, do not count as additions.
    ///
    /// # Errors
    /// InvalidParameter, which AWS's model lists for both operations that create replicas.
    pub(crate) fn check_replica_quotas(
        &self,
        home: &Namespace,
        name: &SecretName,
        secret: Option<SecretUid>,
        add: &AddReplicas,
    ) -> Result<(), ApiError> {
        let replicas = secret.into_iter().flat_map(|uid| self.replicas_of(uid));
        let known: BTreeMap<_, _> = replicas.map(|replica| (&replica.region, replica.status)).collect();
        let regions = add.regions.iter().map(|to| &to.region);
        let wanted: BTreeSet<_> = regions.filter(|region| **region != home.region).collect();
        let new = wanted.iter().filter(|region| !known.contains_key(*region)).count();
        let max = self.quota(Quota::ReplicasPerSecret);
        if new > 0 && known.len() + new > max {
            return Err(self.errors().replica_quota(max));
        }
        for region in wanted.into_iter().filter(|region| known.get(region) != Some(&ReplicaStatus::InSync)) {
            let there = Namespace { account: home.account, region: region.clone() };
            if self.secret_named(&there, name).is_none() {
                let with_code = |error: ApiError| error.with_code(ErrorCode::InvalidParameter);
                self.check_secret_quota(&there).map_err(with_code)?;
            }
        }
        Ok(())
    }

    /// Returns whether a replica may switch to the requested key. A replica cannot switch away from a disabled key,
    /// because that would make its values readable again.
    fn can_change_replica_key(&self, secret: &Secret, to: &ReplicaRegion) -> bool {
        let mut there = self.materialized_replicas(secret).filter(|replica| replica.namespace.region == to.region);
        let has_values = secret.versions.iter().any(|entry| entry.version.value.is_some());
        !has_values
            || there.all(|replica| {
                let id = replica.kms_key_id.as_ref().and_then(KmsKeyId::id);
                to.lacks_key
                    || replica.kms_key_id == to.kms_key_id
                    // A destroyed key can no longer decrypt anything.
                    || id.is_none_or(|id| self.encryption_key(&id).is_none_or(|key| key.is_enabled()))
            })
    }

    /// Creates missing replicas and updates the keys of existing ones. Returns the regions for which the command
    /// supplies wrapped keys, or `None` if nothing changed.
    fn add_replicas(&mut self, secret: &Secret, add: &AddReplicas) -> Option<Vec<Region>> {
        let mut changed: Option<Vec<Region>> = None;
        for wanted in &add.regions {
            let known = self.replicas_of(secret.uid).find(|replica| replica.region == wanted.region).cloned();
            if wanted.region == secret.namespace.region {
                continue;
            }
            if let Some(replica) = known.as_ref().filter(|replica| replica.status == ReplicaStatus::InSync) {
                if wanted.wraps.is_some() && wanted.kms_key_id != replica.kms_key_id {
                    let replica = Replica { kms_key_id: wanted.kms_key_id.clone(), ..replica.as_ref().clone() };
                    self.replicas.by_uid.put(replica);
                    changed.get_or_insert_default().push(wanted.region.clone());
                }
                continue;
            }
            let status = match self.claim_replica_name(secret, &wanted.region, add.force.is_some() && !wanted.lacks_key)
            {
                _ if wanted.lacks_key => ReplicaStatus::NoKey,
                true => ReplicaStatus::InSync,
                false => ReplicaStatus::NameTaken,
            };
            if known.as_ref().is_some_and(|known| (known.status, &known.kms_key_id) == (status, &wanted.kms_key_id)) {
                continue;
            }
            // Allocate a new UID so that UIDs stay in creation order.
            if let Some(replica) = &known {
                self.drop_replica(replica);
            }
            let replica = Replica {
                uid: SecretUid(self.allocate_uid()),
                primary: secret.uid,
                region: wanted.region.clone(),
                kms_key_id: wanted.kms_key_id.clone(),
                created: self.time,
                status,
                last_accessed: None,
                versions_accessed: Vec::new(),
            };
            self.replicas.links.insert((secret.uid, replica.uid));
            let with_wraps = changed.get_or_insert_default();
            if status == ReplicaStatus::InSync {
                self.index_replica(replica.materialize(secret));
                self.track_missing_wraps(&replica, secret);
                with_wraps.push(replica.region.clone());
            }
            self.replicas.by_uid.put(replica);
        }
        changed
    }

    /// Returns whether the secret's name is available in `region`. With `force`, an existing secret with that name is
    /// deleted, unless it is a replica or has replicas: deleting it would then affect a region that the request did not
    /// specify.
    fn claim_replica_name(&mut self, secret: &Secret, region: &Region, force: bool) -> bool {
        let namespace = Namespace { account: secret.namespace.account, region: region.clone() };
        let Some(other) = self.secret_named(&namespace, &secret.name).cloned() else { return true };
        let gives_way = force && self.can_be_overwritten(&other);
        if gives_way {
            self.purge(&other);
        }
        gives_way
    }

    fn can_be_overwritten(&self, secret: &Secret) -> bool {
        !self.is_replica(secret) && !self.is_replicated(secret)
    }

    /// Returns whether the command lists every secret that its replicas would overwrite, and the caller's access to
    /// those secrets is unchanged since `decided_at`.
    pub(crate) fn replaced_unchanged_since(&self, command: &Command, principal: &Principal, decided_at: u64) -> bool {
        let (home, name, add) = match command {
            Command::CreateSecret(command) => (&command.namespace, &command.name, &command.add_replicas),
            Command::ReplicateSecretToRegions(command) => match self.secret_by_arn(&command.target) {
                Some(secret) => (&secret.namespace, &secret.name, &command.add),
                None => return true,
            },
            _ => return true,
        };
        let Some(named) = &add.force else { return true };
        let mut elsewhere = add.regions.iter().filter(|to| !to.lacks_key && to.region != home.region);
        elsewhere.all(|to| {
            let there = Namespace { account: home.account, region: to.region.clone() };
            let other = self.secret_named(&there, name).filter(|other| self.can_be_overwritten(other));
            let is_known = |other: &Arc<Secret>| {
                named.contains(&other.arn) && self.access_unchanged_since(other, principal, decided_at)
            };
            other.is_none_or(is_known)
        })
    }

    /// Adds a materialized replica to the lookup indexes.
    fn index_replica(&mut self, shown: Secret) {
        self.add_to_lookups(&shown);
        self.replicas.shown.insert(shown.uid, Arc::new(shown));
    }

    /// Deletes all replicas of a secret that is about to be deleted.
    pub(crate) fn drop_replicas_of(&mut self, primary: SecretUid) {
        let replicas: Vec<_> = self.replicas_of(primary).cloned().collect();
        for replica in replicas.iter() {
            self.delete_replica(replica);
        }
    }

    /// Deletes a replica and records the deletion for watches in its region.
    fn delete_replica(&mut self, replica: &Replica) {
        let shown = self.replicas.shown.get(&replica.uid).cloned();
        self.drop_replica(replica);
        if let Some(shown) = &shown {
            self.record_tombstone(shown);
        }
    }

    fn drop_replica(&mut self, replica: &Replica) {
        self.replicas.by_uid.remove(&replica.uid);
        self.replicas.links.remove(&(replica.primary, replica.uid));
        self.replicas.unwrapped.remove(&replica.uid);
        if let Some(shown) = self.replicas.shown.remove(&replica.uid) {
            self.remove_from_lookups(&shown);
        }
    }

    /// Copies a replica's version for promotion. The copy records the ARN that its value is encrypted under, and uses
    /// the wrapped key for the replica's region.
    fn promoted_version(&self, replica: &Secret, entry: &VersionEntry) -> VersionEntry {
        let version = entry.version.as_ref();
        let sealed_under = version.value.as_ref().map(|_| self.sealed_under(replica, version).clone());
        let value = version.value.as_ref().map(|value| value.of_region(&replica.namespace.region));
        VersionEntry::new(Arc::new(Version { sealed_under, value, ..version.clone() }), entry.last_accessed)
    }
}

impl Replica {
    /// Builds the secret that requests see in the replica's region.
    fn materialize(&self, primary: &Secret) -> Secret {
        let namespace = Namespace { account: primary.namespace.account, region: self.region.clone() };
        let secret = Secret {
            uid: self.uid,
            arn: SecretArn::new(&namespace, &primary.name, primary.arn.suffix()),
            namespace,
            // Only the primary is rotated.
            rotation: None,
            created: self.created,
            last_accessed: self.last_accessed,
            versions: primary.versions.iter().map(|entry| self.with_access_date(entry)).collect(),
            ..primary.clone()
        };
        secret.with_details(|details| details.kms_key_id.clone_from(&self.kms_key_id))
    }

    /// Returns a version of the primary with this region's last-accessed date.
    fn with_access_date(&self, entry: &VersionEntry) -> VersionEntry {
        VersionEntry { last_accessed: self.version_accessed(entry.version.part), ..entry.clone() }
    }

    fn version_accessed(&self, part: u64) -> Option<Timestamp> {
        let at = self.versions_accessed.binary_search_by_key(&part, |(part, _)| *part).ok()?;
        self.versions_accessed.get(at).map(|(_, day)| *day)
    }

    /// Returns the replica with updated last-accessed dates, or `None` if nothing changes.
    fn touched(&self, versions: &Versions, part: u64, day: Timestamp) -> Option<Self> {
        let is_older = versions.find_by_part(part).is_some() && self.version_accessed(part) < Some(day);
        if self.status != ReplicaStatus::InSync || self.last_accessed >= Some(day) && !is_older {
            return None;
        }
        let mut next = self.clone();
        next.last_accessed = next.last_accessed.max(Some(day));
        if is_older {
            // Drop the dates of deleted versions, so that there are never more dates than versions.
            next.versions_accessed.retain(|(known, _)| *known != part && versions.find_by_part(*known).is_some());
            let index = next.versions_accessed.partition_point(|(known, _)| *known < part);
            next.versions_accessed.insert(index, (part, day));
        }
        Some(next)
    }
}

impl From<&Replica> for RegionStatus {
    fn from(replica: &Replica) -> Self {
        Self {
            region: replica.region.clone(),
            kms_key_id: replica.kms_key_id.clone(),
            status: replica.status,
            last_accessed: replica.last_accessed,
        }
    }
}

impl Stored for Replica {
    type Key = SecretUid;
    const IN_ORDER: bool = true;

    fn key(&self) -> SecretUid {
        self.uid
    }

    fn number(&self) -> u64 {
        self.uid.0
    }

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, state: &State) -> Check {
        ensure(self.uid.0 < state.next_uid, "has an ID that was never allocated")?;
        let primary = state.secrets.get(&self.primary).ok_or("refers to a missing secret")?;
        ensure(!state.secrets.contains_key(&self.uid), "has the same ID as a secret")?;
        ensure(!primary.is_scheduled_for_deletion(), "belongs to a secret that is scheduled for deletion")?;
        ensure(self.region != primary.namespace.region, "is in the same region as its primary")?;
        ensure(state.replicas.links.contains(&(primary.uid, self.uid)), "is not linked to its primary")?;
        let in_region = state.replicas_of(primary.uid).filter(|other| other.region == self.region).count();
        ensure(in_region == 1, "is in the same region as another replica of its primary")?;
        ensure(self.created <= state.time, "has a creation time in the future")?;
        let is_sorted = self.versions_accessed.is_sorted_by(|(a, _), (b, _)| a < b);
        ensure(is_sorted, "has unsorted or duplicate last-accessed entries")?;
        let shown = state.replicas.shown.get(&self.uid).map(AsRef::as_ref);
        let expected = (self.status == ReplicaStatus::InSync).then(|| self.materialize(primary));
        ensure(shown == expected.as_ref(), "does not match its primary")?;
        let is_noted = state.replicas.unwrapped.contains(&self.uid) == self.lacks_wraps(primary);
        ensure(is_noted, "does not match the index of replicas that lack wrapped keys")
    }
}
