//! Rebuilds a state from its stored records.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::iam::IdentityIndex;
use crate::invariants::BrokenInvariant;
use crate::kms::KeyIndex;
use crate::secrets::secret::{Secret, SecretUid, Version, VersionEntry};
use crate::secrets::versions::Versions;
use crate::state::State;
use crate::store::index_builder::IndexBuilder;
use crate::store::record::{Counters, Record, RecordKey, RecordKind, SecretRecord, VersionPart};

/// A record that is inconsistent with the records before it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("record {key:?} {why}")]
pub struct UnexpectedRecord {
    pub key: RecordKey,
    /// What is wrong with the record.
    pub why: &'static str,
}

impl From<BrokenInvariant> for UnexpectedRecord {
    fn from(BrokenInvariant { key, why }: BrokenInvariant) -> Self {
        Self { key, why }
    }
}

/// Builds a state from records that arrive in key order.
#[derive(Debug, Default)]
pub struct StateBuilder {
    state: State,
    last: Option<RecordKey>,
    /// Secrets whose versions have not arrived yet, in UID order.
    waiting: VecDeque<SecretRecord>,
    /// The versions received so far for the first secret in `waiting`.
    versions: Versions,
    /// Secrets with data keys wrapped for other regions. They are checked after the replicas have been loaded.
    wrapped: Vec<SecretUid>,
    indexes: IndexBuilder,
}

impl StateBuilder {
    /// Adds the next record.
    ///
    /// # Errors
    /// [`UnexpectedRecord`] if the record is out of place or contradicts another one.
    pub fn push(&mut self, key: RecordKey, record: Record) -> Result<(), UnexpectedRecord> {
        require(self.last.is_none_or(|last| last < key), key, "is out of order")?;
        require(
            self.last.is_some() || key.kind == RecordKind::Counters,
            key,
            "appears where the counters record is expected",
        )?;
        require(record.matches_key(key), key, "does not match its key")?;
        self.last = Some(key);
        match record {
            Record::Counters(Counters { time, next_uid, forgotten_through }) => {
                self.state.time = time;
                self.state.next_uid = next_uid;
                self.state.proposals.forgotten_through = forgotten_through;
                Ok(())
            }
            Record::Secret(record) => {
                require(record.secret.versions.is_empty(), key, "contains inline versions")?;
                self.waiting.push_back(record);
                Ok(())
            }
            Record::Version(version) => self.push_version(key, version),
            record => require(self.state.load(record), key, "is a duplicate"),
        }
    }

    /// Returns the state after the last record has been added.
    ///
    /// # Errors
    /// [`UnexpectedRecord`] if a record is missing or violates a global invariant.
    pub fn finish(mut self) -> Result<State, UnexpectedRecord> {
        require(self.last.is_some(), RecordKey::singleton(RecordKind::Counters), "is missing")?;
        while let Some(record) = self.waiting.pop_front() {
            self.complete(record)?;
        }
        self.indexes.finish(&mut self.state)?;
        self.state.build_table_indexes()?;
        for secret in self.wrapped.iter().filter_map(|uid| self.state.secrets.get(uid)) {
            self.state.invariant_wraps_are_for_replicas(secret)?;
        }
        // The per-secret invariants were checked as each secret was completed.
        self.state.check_global_invariants()?;
        Ok(self.state)
    }

    fn push_version(&mut self, key: RecordKey, version: Arc<Version>) -> Result<(), UnexpectedRecord> {
        while let Some(record) = self.waiting.pop_front_if(|record| record.secret.uid.0 < key.id) {
            self.complete(record)?;
        }
        let record = self.waiting.front().filter(|record| record.secret.uid.0 == key.id);
        let expected = record.and_then(|record| record.versions.get(self.versions.len()));
        let Some(VersionPart { last_accessed, .. }) = expected.filter(|part| part.part == key.part).copied() else {
            return Err(UnexpectedRecord { key, why: "is not the next version listed in its secret's record" });
        };
        if self.versions.is_empty() {
            self.versions = Versions::with_capacity(record.map_or(0, |record| record.versions.len()));
        }
        self.versions.push(VersionEntry::new(version, last_accessed));
        Ok(())
    }

    /// Attaches the received versions to a secret and inserts it into the state.
    fn complete(&mut self, record: SecretRecord) -> Result<(), UnexpectedRecord> {
        let SecretRecord { secret, versions: parts } = record;
        let key = RecordKey::numbered(RecordKind::Secret, secret.uid.0);
        let versions = std::mem::take(&mut self.versions);
        require(versions.len() == parts.len(), key, "lists a version that is missing")?;
        let mut secret = Secret { versions, ..Arc::unwrap_or_clone(secret) };
        share_version_ids(&mut secret);
        self.indexes.push(&mut secret);
        self.state.check_secret_invariants(&secret)?;
        self.wrapped.extend(Some(secret.uid).filter(|_| secret.has_region_wraps()));
        self.state.insert_unindexed(Arc::new(secret));
        Ok(())
    }
}

impl State {
    /// Builds the secondary indexes of the tables. All secrets must be loaded first.
    fn build_table_indexes(&mut self) -> Result<(), BrokenInvariant> {
        self.proposals.index();
        self.keys.index = KeyIndex::of_keys(self.keys.by_id.values());
        self.keys.aliases.index();
        self.keys.destroyed.index();
        self.index_grants()?;
        self.identities.index = IdentityIndex::of(self);
        self.changes.index();
        self.index_replicas()
    }
}

/// Makes the labels and the creation token point to the same allocation as their version's ID, as they do in a secret
/// built by applying commands.
fn share_version_ids(secret: &mut Secret) {
    let names = secret.labels.iter_mut().map(|(_, holder)| holder).chain([&mut secret.create_token]);
    for name in names {
        if let Some(entry) = secret.versions.find_by_id(name) {
            name.clone_from(&entry.version.id);
        }
    }
}

fn require(holds: bool, key: RecordKey, why: &'static str) -> Result<(), UnexpectedRecord> {
    if holds { Ok(()) } else { Err(UnexpectedRecord { key, why }) }
}
