//! Counts the bytes that a state stores, in total and for each account.
//!
//! The count is a function of the records alone, so it is the same on every node, and after a restart or a restore. It
//! is not stored, and no outcome depends on it: a release may change the sizes without a new level.
//!
//! A record counts as its contents plus an allowance for allocations and index entries, so that the count approximates
//! memory use even if the records are tiny. The cluster's bookkeeping, such as tombstones, does not count: nobody can
//! delete it to free space, and it has its own limits.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use types::AccountId;

use crate::iam::{Holder, Owner, Permissions};
use crate::secrets::secret::{SealedValue, Secret, SecretDetails, SecretUid, Version};
use crate::state::State;
use crate::store::diff::Change;
use crate::store::record::{Record, RecordKind};

/// The allowance for each record other than a version.
const RECORD_OVERHEAD: usize = 640;
/// Includes the version's entries in the label history.
const VERSION_OVERHEAD: usize = 320;
/// The allowance for each entry of a list, such as a tag or a label.
const ENTRY_OVERHEAD: usize = 96;

/// Returns the length of a record's encoding.
pub type EncodedLen = fn(&Record) -> usize;

/// The size of a snapshot of the state. The default is that of an empty state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredBytes {
    pub(crate) state: State,
    total: u64,
    pub(crate) accounts: OrdMap<AccountId, AccountBytes>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct AccountBytes {
    pub(crate) total: u64,
    /// The part of `total` in records that hold policies or credentials.
    pub(crate) access_control: u64,
}

impl StoredBytes {
    /// Returns the size of `state`. The cost is proportional to its difference from the state that `self` describes.
    #[must_use]
    pub fn advance(&self, state: &State, encoded_len: EncodedLen) -> Self {
        let mut next = Self { state: state.clone(), total: self.total, accounts: self.accounts.clone() };
        for item in self.state.secret_bytes.0.diff(&state.secret_bytes.0) {
            let (account, added, removed) = match item {
                DiffItem::Add(account, new) => (account, *new, 0),
                DiffItem::Remove(account, old) => (account, 0, *old),
                DiffItem::Update { old: (_, old), new: (account, new) } => (account, *new, *old),
            };
            next.adjust(Payer::Data(*account), added, removed);
        }
        // Proposal results do not count, and every command adds one.
        for kind in RecordKind::all().filter(|kind| *kind != RecordKind::Proposal) {
            for record in state.row_changes(&self.state, kind).filter_map(written) {
                if let Some(payer) = payer(state, &record) {
                    next.adjust(payer, row_size(&record, encoded_len), 0);
                }
            }
            for record in self.state.row_changes(state, kind).filter_map(written) {
                if let Some(payer) = payer(&self.state, &record) {
                    next.adjust(payer, 0, row_size(&record, encoded_len));
                }
            }
        }
        next
    }

    pub const fn total(&self) -> u64 {
        self.total
    }

    pub fn of_account(&self, account: AccountId) -> u64 {
        self.accounts.get(&account).map_or(0, |bytes| bytes.total)
    }

    /// Returns the account that stores the most, and how much it stores.
    pub fn largest_account(&self) -> Option<(AccountId, u64)> {
        self.accounts.iter().map(|(id, bytes)| (*id, bytes.total)).max_by_key(|(_, bytes)| *bytes)
    }

    fn adjust(&mut self, payer: Payer, added: usize, removed: usize) {
        let adjust = |bytes: &mut u64| *bytes = (*bytes + added as u64).saturating_sub(removed as u64);
        let (Payer::Data(account) | Payer::AccessControl(account)) = payer;
        adjust(&mut self.total);
        let bytes = self.accounts.entry(account).or_default();
        adjust(&mut bytes.total);
        if matches!(payer, Payer::AccessControl(_)) {
            adjust(&mut bytes.access_control);
        }
        if bytes.total == 0 {
            self.accounts.remove(&account);
        }
    }
}

/// The size of each account's secrets and their versions.
///
/// The state keeps this running total, because a secret is in the CPU cache when it changes, and no longer when two
/// states are compared.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SecretBytes(OrdMap<AccountId, usize>);

impl SecretBytes {
    pub(crate) fn add(&mut self, secret: &Secret) {
        self.adjust(secret.namespace.account, secret_with_versions(secret), 0);
    }

    pub(crate) fn remove(&mut self, secret: &Secret) {
        self.adjust(secret.namespace.account, 0, secret_with_versions(secret));
    }

    pub(crate) fn replace(&mut self, old: &Secret, new: &Secret) {
        let (added, removed) = changed_versions(old, new);
        self.adjust(new.namespace.account, secret_size(new) + added, secret_size(old) + removed);
    }

    fn adjust(&mut self, account: AccountId, added: usize, removed: usize) {
        let bytes = self.0.entry(account).or_default();
        *bytes = (*bytes + added).saturating_sub(removed);
        if *bytes == 0 {
            self.0.remove(&account);
        }
    }
}

/// Whose usage a record counts toward. The cluster's usage is the sum over all accounts.
#[derive(Clone, Copy)]
enum Payer {
    Data(AccountId),
    AccessControl(AccountId),
}

fn written(change: Change) -> Option<Record> {
    match change {
        Change::Add(_, record) | Change::Update(_, record) => Some(record),
        Change::Remove(_) => None,
    }
}

/// Returns `None` for a record that does not count. The result must not change during the record's lifetime, or its
/// removal would be credited to someone else.
fn payer(state: &State, record: &Record) -> Option<Payer> {
    use Payer::{AccessControl, Data};
    let of_secret = |uid: SecretUid| state.secrets.get(&uid).map(|secret| secret.namespace.account);
    let payer = match record {
        Record::User(user) => AccessControl(user.account),
        Record::Group(group) => AccessControl(group.account),
        Record::Role(role) => AccessControl(role.account),
        Record::ManagedPolicy(policy) => AccessControl(policy.account),
        Record::MfaDevice(device) => AccessControl(device.account),
        Record::OidcProvider(provider) => AccessControl(provider.account),
        Record::LoginProfile(profile) => AccessControl(profile.account),
        Record::EncryptionKey(key) => AccessControl(key.account),
        Record::Topic(topic) => AccessControl(topic.home.account),
        Record::ResourcePolicy(policy) => AccessControl(of_secret(policy.secret)?),
        Record::AccessKey(key) => match &key.owner {
            Owner::Root(account) => AccessControl(*account),
            Owner::User(user) => AccessControl(state.user(user)?.account),
        },
        Record::Binding(binding) => match &binding.holder {
            Holder::Root(account) => AccessControl(*account),
            Holder::User(user) => AccessControl(state.user(user)?.account),
            Holder::Role { role, .. } => AccessControl(state.role(role)?.account),
        },
        Record::Grant(grant) => {
            let live = state.encryption_key(&grant.key).map(|key| key.account);
            Data(live.or_else(|| state.destroyed_key(&grant.key).map(|key| key.account))?)
        }
        Record::Secret(record) => Data(record.secret.namespace.account),
        Record::Replica(replica) => Data(of_secret(replica.primary)?),
        Record::RotationJob(job) => Data(of_secret(job.secret)?),
        Record::Retirement(retirement) => Data(of_secret(retirement.secret)?),
        Record::PastRotations(past) => Data(of_secret(past.secret)?),
        Record::Alias(alias) => Data(alias.namespace.account),
        Record::Rotator(rotator) => Data(rotator.namespace.account),
        Record::Alarm(alarm) => Data(alarm.home.account),
        Record::Notice(notice) => Data(notice.home.account),
        Record::MetricFilter(filter) => Data(filter.home.account),
        Record::Series(series) => Data(series.home.account),
        // Versions are counted with their secret, and points with their series. The rest is the cluster's bookkeeping.
        Record::Version(_)
        | Record::Points(_)
        | Record::Counters(_)
        | Record::Cluster(_)
        | Record::Proposal(_)
        | Record::NodeBoot(_)
        | Record::Rewrap(_)
        | Record::Keyring(_)
        | Record::LastUse(_)
        | Record::Quotas(_)
        | Record::Account(_)
        | Record::TrailAnchors(_)
        | Record::History(_)
        | Record::GoneSecret(_)
        | Record::DestroyedKey(_)
        | Record::AlarmEvent(_)
        | Record::Upgrade(_)
        | Record::Authority(_)
        | Record::NodeCertificates(_)
        | Record::ClientAuthorities(_)
        | Record::Join(_)
        | Record::LastRestore(_)
        | Record::BackupSchedule(_)
        | Record::BackupProgress(_)
        | Record::Settings(_)
        | Record::Meter(_)
        | Record::Usage(_)
        | Record::BillingInterval(_)
        | Record::Trial(_)
        | Record::EndedSession(_)
        | Record::RevokedSubject(_)
        | Record::DeletedIdentity(_)
        | Record::DeviceApproval(_) => return None,
    };
    Some(payer)
}

fn row_size(record: &Record, encoded_len: EncodedLen) -> usize {
    let policies = |permissions: &Permissions| permissions.inline.len() + permissions.attached.len();
    let entries = match record {
        Record::Series(series) => usize::try_from(series.weight).unwrap_or_default() + series.metric.dimensions.len(),
        Record::User(user) => user.tags.len() + policies(&user.permissions),
        Record::Role(role) => role.tags.len() + policies(&role.permissions),
        Record::Group(group) => policies(&group.permissions),
        Record::ManagedPolicy(policy) => policy.tags.len(),
        Record::MfaDevice(device) => device.tags.len(),
        Record::EncryptionKey(key) => key.tags.len(),
        Record::Alarm(alarm) => alarm.tags.len(),
        Record::Topic(topic) => topic.settings.tags.len() + topic.settings.subscriptions.len(),
        Record::Grant(grant) => {
            let constraints = &grant.terms.constraints;
            constraints.subset.iter().chain(&constraints.equals).map(BTreeMap::len).sum()
        }
        _ => 0,
    };
    RECORD_OVERHEAD + encoded_len(record) + entries * ENTRY_OVERHEAD
}

fn secret_with_versions(secret: &Secret) -> usize {
    secret_size(secret) + secret.versions.iter().map(|entry| version_size(&entry.version)).sum::<usize>()
}

/// Returns the sizes of the versions that are only in `new` and only in `old`, without reading the shared ones.
fn changed_versions(old: &Secret, new: &Secret) -> (usize, usize) {
    let mut olds = old.versions.iter().map(|entry| &entry.version).peekable();
    let mut added = 0;
    let mut removed = 0;
    for version in new.versions.iter().map(|entry| &entry.version) {
        while let Some(gone) = olds.next_if(|old| !Arc::ptr_eq(old, version) && old.part <= version.part) {
            removed += version_size(gone);
        }
        if olds.next_if(|old| Arc::ptr_eq(old, version)).is_none() {
            added += version_size(version);
        }
    }
    (added, removed + olds.map(|gone| version_size(gone)).sum::<usize>())
}

/// Secrets and versions change too often to be encoded for counting. The patterns here and in [`version_size`] are
/// exhaustive, so that a new field must be considered.
fn secret_size(secret: &Secret) -> usize {
    let Secret {
        name,
        arn,
        create_token,
        details,
        rotation,
        labels,
        uid: _,
        namespace: _,
        created: _,
        last_changed: _,
        last_accessed: _,
        versions: _,
        next_part: _,
        changed_at: _,
        value_changed_at: _,
    } = secret;
    let SecretDetails {
        description,
        kms_key_id,
        tags,
        deletion: _,
        key_changed_at: _,
        facts_changed_at: _,
        label_history: _,
    } = &**details;
    let tags = tags.iter().flatten().map(|tag| tag.key.len() + tag.value.len());
    let entries = tags
        .chain(labels.iter().map(|(label, _)| label.as_str().len()))
        .chain(description.iter().map(|text| text.len()))
        .chain(kms_key_id.iter().map(|key| key.arn.len() + key.as_given().len()))
        .chain(rotation.iter().map(|rotation| RECORD_OVERHEAD + rotation.function.len()));
    let names = name.as_str().len() + arn.as_str().len() + create_token.as_str().len();
    RECORD_OVERHEAD + names + entries.map(|bytes| ENTRY_OVERHEAD + bytes).sum::<usize>()
}

fn version_size(version: &Version) -> usize {
    let Version { id, value, sealed_under, author, part: _, created: _ } = version;
    let value = value.as_ref().map_or(0, |value| {
        let SealedValue { ciphertexts, replica_wraps, kind: _, key: _, material: _, fingerprint: _ } = value;
        let wraps: usize = replica_wraps.iter().map(|wrap| ENTRY_OVERHEAD + wrap.wrapped_key.len()).sum();
        ciphertexts.wrapped_key().len() + ciphertexts.value().len() + wraps
    });
    let origin = sealed_under.as_ref().map_or(0, |arn| arn.as_str().len());
    VERSION_OVERHEAD + id.as_str().len() + value + origin + author.as_deref().map_or(0, str::len)
}
