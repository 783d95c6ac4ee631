//! Rebuilds a state from its stored records.
//!
//! Decoding allocates each string separately. The builder makes equal strings share one allocation, and does so as soon
//! as a record arrives, so that the allocator reuses the freed copies for the next records.

use std::collections::{BTreeSet, VecDeque};
use std::iter;
use std::sync::Arc;

use arcstr::ArcStr;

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
    /// Secrets that have all their versions, in UID order.
    complete: Vec<Arc<Secret>>,
    /// Secrets with data keys wrapped for other regions. They are checked after the replicas have been loaded.
    wrapped: Vec<SecretUid>,
    indexes: IndexBuilder,
    authors: BTreeSet<ArcStr>,
    /// The distinct key identifiers and tag keys so far.
    strings: BTreeSet<Arc<str>>,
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
            Record::Secret(mut record) => {
                require(record.secret.versions.is_empty(), key, "contains inline versions")?;
                let secret = Arc::make_mut(&mut record.secret);
                secret.share_strings();
                share_details(secret, &mut self.strings);
                self.indexes.push(secret);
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
        self.state.secrets = self.complete.into_iter().map(|secret| (secret.uid, secret)).collect();
        self.indexes.finish(&mut self.state)?;
        self.state.build_table_indexes()?;
        for secret in self.wrapped.iter().filter_map(|uid| self.state.secrets.get(uid)) {
            self.state.invariant_wraps_are_for_replicas(secret)?;
        }
        // The per-secret invariants were checked as each secret was completed.
        self.state.check_global_invariants()?;
        Ok(self.state)
    }

    fn push_version(&mut self, key: RecordKey, mut version: Arc<Version>) -> Result<(), UnexpectedRecord> {
        while let Some(record) = self.waiting.pop_front_if(|record| record.secret.uid.0 < key.id) {
            self.complete(record)?;
        }
        let record = self.waiting.front().filter(|record| record.secret.uid.0 == key.id);
        let expected = record.and_then(|record| record.versions.get(self.versions.len()));
        let Some(VersionPart { last_accessed, .. }) = expected.filter(|part| part.part == key.part).copied() else {
            return Err(UnexpectedRecord { key, why: "is not the next version listed in its secret's record" });
        };
        // A version that is shared with another state already shares its strings.
        if let (Some(record), Some(version)) = (record, Arc::get_mut(&mut version)) {
            share_version_strings(version, &record.secret, &mut self.authors);
        }
        self.versions.push(VersionEntry::new(version, last_accessed));
        Ok(())
    }

    /// Attaches the received versions to a secret and checks it.
    fn complete(&mut self, record: SecretRecord) -> Result<(), UnexpectedRecord> {
        let SecretRecord { mut secret, versions: parts } = record;
        let key = RecordKey::numbered(RecordKind::Secret, secret.uid.0);
        let versions = std::mem::take(&mut self.versions);
        require(versions.len() == parts.len(), key, "lists a version that is missing")?;
        Arc::make_mut(&mut secret).versions = versions;
        self.state.check_secret_invariants(&secret)?;
        self.wrapped.extend(secret.has_region_wraps().then_some(secret.uid));
        self.state.add_to_schedules(&secret);
        self.state.secret_bytes.add(&secret);
        self.complete.push(secret);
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
        self.rotations.index_master_secrets();
        self.index_replicas()
    }
}

fn share_details(secret: &mut Secret, strings: &mut BTreeSet<Arc<str>>) {
    let Some(details) = Arc::get_mut(&mut secret.details) else { return };
    let key = details.kms_key_id.iter_mut().flat_map(|key| iter::once(&mut key.arn).chain(&mut key.given));
    let tag_keys = details.tags.iter_mut().flatten().map(|tag| &mut tag.key);
    key.chain(tag_keys).for_each(|text| intern(text, strings));
}

fn share_version_strings(version: &mut Version, secret: &Secret, authors: &mut BTreeSet<ArcStr>) {
    if let Some(id) = secret.shared_version_id(&version.id) {
        version.id = id;
    }
    if let Some(author) = &mut version.author {
        intern(author, authors);
    }
}

/// Replaces `text` with the equal string in `strings`, or adds it if there is none.
fn intern<T: Ord + Clone>(text: &mut T, strings: &mut BTreeSet<T>) {
    match strings.get(&*text) {
        Some(known) => *text = known.clone(),
        None => _ = strings.insert(text.clone()),
    }
}

fn require(holds: bool, key: RecordKey, why: &'static str) -> Result<(), UnexpectedRecord> {
    if holds { Ok(()) } else { Err(UnexpectedRecord { key, why }) }
}
