//! State invariants. They are checked after loading a state, and by tests after every command.
//!
//! Limits that may become configurable are not invariants, because a state must still load after a quota is lowered.

use std::collections::BTreeSet;

use types::StagingLabel;

use crate::secrets::secret::{Secret, SecretUid};
use crate::state::State;
use crate::store::record::{RecordId, RecordKey, RecordKind};

/// A violated invariant, and the record that violates it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("record {key:?} {why}")]
pub struct BrokenInvariant {
    pub key: RecordKey,
    /// What is wrong with the record.
    pub why: &'static str,
}

type Checked = Result<(), BrokenInvariant>;

impl State {
    /// Checks all invariants and returns the first violation. The cost is proportional to the size of the state.
    pub fn invariants(&self) -> Checked {
        self.check_global_invariants()?;
        for (uid, secret) in &self.secrets {
            self.check_secret_indexed(*uid, secret)?;
            self.invariant_rotation_is_indexed(secret)?;
            self.check_secret_invariants(secret)?;
            self.invariant_wraps_are_for_replicas(secret)?;
        }
        Ok(())
    }

    /// Checks the invariants that are not specific to one secret. This is comparatively cheap.
    pub(crate) fn check_global_invariants(&self) -> Checked {
        self.check_empty_before_bootstrap()?;
        self.check_uids_unique()?;
        self.check_accounts_exist()?;
        self.check_rows()?;
        self.check_index_sizes()?;
        self.check_proposal_order()?;
        self.invariant_rotation_index_matches_secrets()?;
        self.check_key_indexes()?;
        self.check_identity_index()?;
        self.invariant_no_stale_replica_entries()?;
        self.replicas.shown.iter().try_for_each(|(uid, shown)| self.check_secret_indexed(*uid, shown))
    }

    /// Checks the internal consistency of one secret.
    pub(crate) fn check_secret_invariants(&self, secret: &Secret) -> Checked {
        check_labels(secret)?;
        check_version_order(secret)?;
        check_current_version(secret)?;
        self.check_secret_timestamps(secret)
    }

    /// Before bootstrap, the state holds only log time, proposal results and boot records.
    fn check_empty_before_bootstrap(&self) -> Checked {
        let may_be_there = |kind| matches!(kind, RecordKind::Counters | RecordKind::Proposal | RecordKind::NodeBoot);
        let mut others = RecordKind::all().filter(|kind| !may_be_there(*kind));
        let holds = self.cluster.is_some() || others.all(|kind| self.records_of(kind).next().is_none());
        require(holds, || RecordKey::singleton(RecordKind::Cluster), "is missing")
    }

    /// UIDs are unique and below `next_uid`.
    fn check_uids_unique(&self) -> Checked {
        let mut used = BTreeSet::new();
        let kinds = RecordKind::all().filter(|kind| kind.id() == RecordId::Allocated);
        for (key, _) in kinds.flat_map(|kind| self.records_of(kind)) {
            require(key.id < self.next_uid, || key, "has a UID that was never allocated")?;
            require(used.insert(key.id), || key, "has the same UID as another record")?;
            let is_free = !self.secrets.contains_key(&SecretUid(key.id));
            require(is_free, || key, "has the same UID as a secret")?;
        }
        let highest = self.secrets.get_max().map_or(0, |(uid, _)| uid.0);
        let below = self.secrets.is_empty() || highest < self.next_uid;
        require(below, || RecordKey::numbered(RecordKind::Secret, highest), "has a UID that was never allocated")
    }

    /// Every secret and replica is indexed by UID, name, ARN and, if scheduled for deletion, deletion date.
    fn check_secret_indexed(&self, uid: SecretUid, secret: &Secret) -> Checked {
        let index = self.namespaces.get(&secret.namespace);
        let found = secret.uid == uid
            && self.secret_by_arn(&secret.arn).is_some_and(|found| found.uid == uid)
            && index.is_some_and(|i| i.by_name.get(&secret.name) == Some(&uid) && i.by_creation.contains(&uid));
        require(found, || key_of(secret), "is missing from the name, ARN or UID index")?;
        let scheduled = secret.deletion.is_none_or(|deletion| self.scheduled.contains(&(deletion.due, uid)));
        require(scheduled, || key_of(secret), "is missing from the index of scheduled deletions")
    }

    /// The indexes have exactly one entry per secret or replica.
    fn check_index_sizes(&self) -> Checked {
        let found = self.secrets.len() + self.replicas.shown.len();
        let named: usize = self.namespaces.values().map(|index| index.by_name.len()).sum();
        let listed: usize = self.namespaces.values().map(|index| index.by_creation.len()).sum();
        let windows = self.secrets.values().filter(|secret| secret.is_scheduled_for_deletion()).count();
        let alike = [named, listed, self.arns.len()].iter().all(|count| *count == found)
            && windows == self.scheduled.len()
            && self.namespaces.values().all(|index| !index.by_name.is_empty());
        require(
            alike,
            || RecordKey::singleton(RecordKind::Secret),
            "has an index whose size does not match the number of secrets",
        )
    }

    /// Proposal results are in time order, and the ID index has no extra entries.
    fn check_proposal_order(&self) -> Checked {
        let memory = &self.proposals;
        let is_in_order = memory.by_index.values().is_sorted_by_key(|result| result.at);
        let holds = is_in_order && memory.by_id.len() == memory.by_index.len();
        require(
            holds,
            || RecordKey::singleton(RecordKind::Proposal),
            "is out of time order or does not match the proposal ID index",
        )
    }

    /// Every account that owns a secret, key or identity exists.
    fn check_accounts_exist(&self) -> Checked {
        let of_secrets = self.namespaces.keys().map(|namespace| namespace.account);
        let of_keys = self.keys.by_id.values().map(|key| key.account);
        let mut owners = of_secrets.chain(of_keys).chain(self.identity_accounts());
        require(owners.all(|id| self.has_account(id)), || RecordKey::singleton(RecordKind::Account), "is missing")
    }

    /// A secret's last change is not before its creation, and nothing was created after log time. A promoted replica
    /// may be newer than the versions that it inherited.
    fn check_secret_timestamps(&self, secret: &Secret) -> Checked {
        let created = secret.versions.iter().all(|entry| entry.version.created <= self.time);
        let holds = created && secret.created <= secret.last_changed && secret.created <= self.time;
        require(holds, || key_of(secret), "has inconsistent timestamps")
    }
}

/// Labels are sorted and unique, and refer to existing versions.
fn check_labels(secret: &Secret) -> Checked {
    let once = secret.labels.is_sorted_by(|(a, _), (b, _)| a < b);
    require(once, || key_of(secret), "has unsorted or duplicate labels")?;
    let held = secret.labels.iter().all(|(_, holder)| secret.version(holder).is_some());
    require(held, || key_of(secret), "has a label on a version that does not exist")
}

/// Versions are sorted by part, all parts are below `next_part`, and version IDs are unique.
fn check_version_order(secret: &Secret) -> Checked {
    let sorted = secret.versions.iter().is_sorted_by(|a, b| a.version.part < b.version.part);
    let below = secret.versions.last().is_none_or(|last| last.version.part < secret.next_part);
    require(sorted && below, || key_of(secret), "has versions out of order")?;
    let mut ids: Vec<_> = secret.versions.iter().map(|entry| &entry.version.id).collect();
    ids.sort_unstable();
    require(ids.is_sorted_by(|a, b| a < b), || key_of(secret), "has duplicate version IDs")
}

/// A secret with a labelled value has an AWSCURRENT version.
fn check_current_version(secret: &Secret) -> Checked {
    let holds = !secret.has_labelled_value() || secret.version_with_label(&StagingLabel::Current).is_some();
    require(holds, || key_of(secret), "has a labelled value but no AWSCURRENT version")
}

const fn key_of(secret: &Secret) -> RecordKey {
    RecordKey::numbered(RecordKind::Secret, secret.uid.0)
}

pub(crate) fn require(holds: bool, key: impl FnOnce() -> RecordKey, why: &'static str) -> Checked {
    if holds { Ok(()) } else { Err(BrokenInvariant { key: key(), why }) }
}
