//! Checks that no record outlives its owner. The match is exhaustive, so a new kind of record must name one.

use std::collections::BTreeSet;

use state::{AccountState, Holder, Record, RecordKey, SecretUid, State, UsageGroup};
use types::{AccountId, KeyId, UniqueId};

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Owner {
    Account(AccountId),
    Secret(SecretUid),
    Key(KeyId),
    Identity(UniqueId),
    AccessKey(u64),
    Series(u64),
}

/// Returns the records whose owner no longer exists.
pub(crate) fn orphans(state: &State) -> Vec<RecordKey> {
    let alive: BTreeSet<Owner> = state.records().filter_map(|(_, record)| as_owner(&record)).collect();
    let is_orphan =
        |(key, record): &(RecordKey, Record)| owner(*key, record).is_some_and(|owner| !alive.contains(&owner));
    state.records().filter(is_orphan).map(|(key, _)| key).collect()
}

fn as_owner(record: &Record) -> Option<Owner> {
    Some(match record {
        Record::Cluster(cluster) => Owner::Account(cluster.account),
        Record::Account(account) if account.state != AccountState::Purged => Owner::Account(account.id),
        Record::Secret(record) => Owner::Secret(record.secret.uid),
        Record::EncryptionKey(key) => Owner::Key(key.id),
        Record::User(user) => Owner::Identity(user.id),
        Record::Role(role) => Owner::Identity(role.id),
        Record::AccessKey(key) => Owner::AccessKey(key.uid),
        Record::Series(series) => Owner::Series(series.uid),
        _ => return None,
    })
}

fn owner(key: RecordKey, record: &Record) -> Option<Owner> {
    use Owner::{AccessKey, Account, Identity, Key, Secret, Series};
    Some(match record {
        Record::Secret(record) => Account(record.secret.namespace.account),
        Record::GoneSecret(gone) => Account(gone.namespace.account),
        Record::EncryptionKey(key) => Account(key.account),
        Record::User(user) => Account(user.account),
        Record::Group(group) => Account(group.account),
        Record::Role(role) => Account(role.account),
        Record::ManagedPolicy(policy) => Account(policy.account),
        Record::MfaDevice(device) => Account(device.account),
        Record::OidcProvider(provider) => Account(provider.account),
        Record::EndedSession(session) => Account(session.account),
        Record::RevokedSubject(subject) => Account(subject.account),
        Record::DeviceApproval(approval) => Account(approval.account),
        Record::DeletedIdentity(deleted) => Account(deleted.account),
        Record::Rotator(rotator) => Account(rotator.namespace.account),
        Record::Alarm(alarm) => Account(alarm.home.account),
        Record::AlarmEvent(event) => Account(event.home.account),
        Record::Topic(topic) => Account(topic.home.account),
        Record::Notice(notice) => Account(notice.home.account),
        Record::MetricFilter(filter) => Account(filter.home.account),
        Record::Series(series) => Account(series.home.account),
        Record::Usage(usage) if usage.group != UsageGroup::All => Account(usage.account),
        Record::Version(_) => Secret(SecretUid(key.id)),
        Record::ResourcePolicy(policy) => Secret(policy.secret),
        Record::Replica(replica) => Secret(replica.primary),
        Record::RotationJob(job) => Secret(job.secret),
        Record::Retirement(retirement) => Secret(retirement.secret),
        Record::PastRotations(past) => Secret(past.secret),
        Record::BillingInterval(interval) => Secret(interval.secret),
        Record::Alias(alias) => Key(alias.key),
        Record::Rewrap(job) => Key(job.key),
        Record::LoginProfile(profile) => Identity(profile.user),
        Record::LastUse(last_use) => AccessKey(last_use.uid),
        Record::Points(points) => Series(points.series),
        Record::AccessKey(key) => match key.owner {
            state::Owner::Root(account) => Account(account),
            state::Owner::User(user) => Identity(user),
        },
        Record::Binding(binding) => match binding.holder {
            Holder::Root(account) => Account(account),
            Holder::User(id) | Holder::Role { role: id, .. } => Identity(id),
        },
        // These outlive their owner on purpose. A destroyed key's grants are removed in later batches, and an account's
        // totals and trial still count towards its last bill.
        Record::Account(_) | Record::DestroyedKey(_) | Record::Grant(_) | Record::Usage(_) | Record::Trial(_) => {
            return None;
        }
        // These belong to the cluster.
        Record::Counters(_)
        | Record::Cluster(_)
        | Record::Proposal(_)
        | Record::NodeBoot(_)
        | Record::Keyring(_)
        | Record::Quotas(_)
        | Record::TrailAnchors(_)
        | Record::History(_)
        | Record::Upgrade(_)
        | Record::Authority(_)
        | Record::NodeCertificates(_)
        | Record::ClientAuthorities(_)
        | Record::Join(_)
        | Record::LastRestore(_)
        | Record::BackupSchedule(_)
        | Record::BackupProgress(_)
        | Record::Settings(_)
        | Record::Meter(_) => return None,
    })
}
