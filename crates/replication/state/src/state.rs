//! The replicated state. It is built from persistent maps, so a clone is O(1) and gives a consistent snapshot.
//!
//! Values that can be derived from records, such as a replica's view of its primary or the next rotation date, are
//! computed and never stored. A record that belongs to a secret must be handled in `State::purge` and
//! `State::copy_dependent_records`; the compiler does not detect an omission there.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use types::{KeyId, Namespace, SecretArn, SecretId, SecretName, Timestamp};

use crate::cloudwatch::Monitoring;
use crate::cluster::audit_anchors::TrailAnchors;
use crate::cluster::backup_schedule::{BackupProgress, BackupSchedule};
use crate::cluster::boots::NodeBoot;
use crate::cluster::certificate_authority::Authority;
use crate::cluster::certificates::{ClientAuthorities, NodeCertificates};
use crate::cluster::joins::Join;
use crate::cluster::keyring::Keyring;
use crate::cluster::level::Upgrade;
use crate::cluster::quotas::Quotas;
use crate::cluster::settings::Settings;
use crate::iam::account::Account;
use crate::iam::sign_in::SignIns;
use crate::iam::{BuiltInPolicy, Cluster, Identities};
use crate::kms::{EncryptionKey, Keys};
use crate::proposal_results::Proposals;
use crate::restore::epoch::LastRestore;
use crate::rotation::job::Rotations;
use crate::secrets::arn_index::ArnIndex;
use crate::secrets::change_history::ChangeHistory;
use crate::secrets::provenance::PastRotations;
use crate::secrets::replication::Replicas;
use crate::secrets::resource_policy::ResourcePolicy;
use crate::secrets::secret::{Secret, SecretUid};
use crate::store::stored_bytes::SecretBytes;
use crate::store::table::Table;

/// Indexes of the secrets in one account and region.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamespaceIndex {
    /// Secrets and replicas by name, including those scheduled for deletion.
    pub by_name: OrdMap<SecretName, SecretUid>,
    /// The same secrets in creation order.
    pub by_creation: OrdSet<SecretUid>,
}

/// Returns whether two singleton records are the same allocation, or both absent.
fn is_same<R>(record: Option<&Arc<R>>, earlier: Option<&Arc<R>>) -> bool {
    match (record, earlier) {
        (Some(record), Some(earlier)) => Arc::ptr_eq(record, earlier),
        (None, None) => true,
        _ => false,
    }
}

/// The replicated state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    pub(crate) time: Timestamp,
    /// The leader's timestamp on the command being applied, or zero between commands. After a forward clock jump, this
    /// recovers once the clock is corrected, whereas log time stays ahead.
    pub(crate) stamped: Timestamp,
    /// Log index of the command being applied, or zero between commands.
    pub(crate) applying: u64,
    pub(crate) next_uid: u64,
    pub(crate) cluster: Option<Arc<Cluster>>,
    /// Tenant accounts, that is, all except the bootstrap account.
    pub(crate) accounts: Table<Account>,
    pub(crate) identities: Identities,
    pub(crate) keys: Keys,
    pub(crate) keyring: Option<Arc<Keyring>>,
    /// `None` while every quota has its default value.
    pub(crate) quotas: Option<Arc<Quotas>>,
    /// `None` until the regions are recorded or a setting is stored.
    pub(crate) settings: Option<Arc<Settings>>,
    pub(crate) secrets: OrdMap<SecretUid, Arc<Secret>>,
    /// Must be updated with every change to `secrets`.
    pub(crate) secret_bytes: SecretBytes,
    /// Resource policies, including tombstones of deleted ones.
    pub(crate) policies: Table<ResourcePolicy>,
    pub(crate) replicas: Replicas,
    /// The change history that watches resume from.
    pub(crate) changes: ChangeHistory,
    pub(crate) rotations: Rotations,
    pub(crate) namespaces: OrdMap<Namespace, NamespaceIndex>,
    pub(crate) arns: ArnIndex,
    /// Secrets scheduled for deletion, ordered by due time.
    pub(crate) scheduled: OrdSet<(Timestamp, SecretUid)>,
    pub(crate) proposals: Proposals,
    /// The identity and boot history of each member's data directory.
    pub(crate) boots: Table<NodeBoot>,
    pub(crate) trails: Table<TrailAnchors>,
    /// `None` at level 1.
    pub(crate) upgrade: Option<Arc<Upgrade>>,
    /// CAs for the node certificates and for the client-facing ports.
    pub(crate) authorities: Table<Authority>,
    pub(crate) certificates: Table<NodeCertificates>,
    pub(crate) joins: Table<Join>,
    /// `None` while the client CAs are defined only by the members' local files.
    pub(crate) client_authorities: Option<Arc<ClientAuthorities>>,
    /// `None` if the cluster has never been restored from a backup.
    pub(crate) last_restore: Option<Arc<LastRestore>>,
    pub(crate) backup_schedule: Option<Arc<BackupSchedule>>,
    pub(crate) backup_progress: Option<Arc<BackupProgress>>,
    pub(crate) monitoring: Monitoring,
    pub(crate) sign_ins: SignIns,
    pub(crate) past_rotations: Table<PastRotations>,
}

impl State {
    /// Returns log time: the highest timestamp applied since the last [`RepairTime`](crate::RepairTime).
    pub const fn time(&self) -> Timestamp {
        self.time
    }

    /// Returns the data written by `Bootstrap`, or `None` before bootstrap.
    pub const fn cluster(&self) -> Option<&Arc<Cluster>> {
        self.cluster.as_ref()
    }

    pub fn encryption_key(&self, id: &KeyId) -> Option<&Arc<EncryptionKey>> {
        self.keys.by_id.get(id)
    }

    /// Returns the secret or replica with this UID.
    pub fn secret(&self, uid: SecretUid) -> Option<&Arc<Secret>> {
        self.secrets.get(&uid).or_else(|| self.replicas.shown.get(&uid))
    }

    /// Returns the secret with exactly this name, even if it is scheduled for deletion.
    pub fn secret_named(&self, namespace: &Namespace, name: &SecretName) -> Option<&Arc<Secret>> {
        // Each comparison in the ordered index follows a pointer, which usually misses the CPU cache.
        let guess = self.arns.guess_by_name(namespace, name).and_then(|uid| self.secret(uid));
        guess
            .filter(|secret| secret.name == *name && secret.namespace == *namespace)
            .or_else(|| self.secret(*self.namespaces.get(namespace)?.by_name.get(name)?))
    }

    /// Returns the secret with exactly this ARN, including the suffix, even if it is scheduled for deletion.
    pub fn secret_by_arn(&self, arn: &SecretArn) -> Option<&Arc<Secret>> {
        self.arns.candidates(arn).filter_map(|uid| self.secret(uid)).find(|secret| secret.arn == *arn)
    }

    /// Resolves `id` for a request made in `namespace`.
    pub fn find(&self, namespace: &Namespace, id: &SecretId) -> Option<&Arc<Secret>> {
        match id {
            SecretId::Name(name) => self.secret_named(namespace, name),
            SecretId::Arn(arn) => self.secret_by_arn(arn).filter(|secret| secret.namespace == *namespace),
            SecretId::Unresolvable => None,
        }
    }

    /// Returns the index of a namespace, or `None` if it has no secrets.
    pub fn namespace(&self, namespace: &Namespace) -> Option<&NamespaceIndex> {
        self.namespaces.get(namespace)
    }

    /// Returns all namespaces that have secrets, in order.
    pub fn namespaces(&self) -> impl Iterator<Item = (&Namespace, &NamespaceIndex)> {
        self.namespaces.iter()
    }

    /// Returns the number of secrets in all namespaces, including those scheduled for deletion and excluding replicas.
    pub fn secret_count(&self) -> usize {
        self.secrets.len()
    }

    /// Returns the secrets whose recovery windows end at or before `at`, earliest first.
    pub fn due(&self, at: Timestamp) -> impl Iterator<Item = SecretUid> {
        self.scheduled.range(..=(at, SecretUid(u64::MAX))).map(|(_, uid)| *uid)
    }

    /// Returns the results of recent proposals.
    pub const fn proposals(&self) -> &Proposals {
        &self.proposals
    }

    /// Returns whether authorization and key-use decisions are the same in this state as in `earlier`.
    ///
    /// The comparison is by pointer, so it returns `false` for equal states that were not derived from each other.
    /// `earlier` must have been retained in the meantime, because a map with no other owner is modified in place.
    pub fn is_authorization_unchanged(&self, earlier: &Self) -> bool {
        // Destructure exhaustively so that a new field must be considered. Everything except secrets and log
        // bookkeeping belongs in the comparison.
        let Self {
            cluster,
            accounts,
            identities,
            keys,
            policies,
            client_authorities,
            settings,
            sign_ins,
            time: _,
            stamped: _,
            applying: _,
            next_uid: _,
            keyring: _,
            quotas: _,
            secrets: _,
            secret_bytes: _,
            replicas: _,
            changes: _,
            rotations: _,
            namespaces: _,
            arns: _,
            scheduled: _,
            proposals: _,
            boots: _,
            trails: _,
            upgrade: _,
            authorities: _,
            certificates: _,
            joins: _,
            last_restore: _,
            backup_schedule: _,
            backup_progress: _,
            monitoring: _,
            past_rotations: _,
        } = self;
        let operator_version = |state: &Self| state.built_in_version(BuiltInPolicy::ConclaveOperator).number;
        is_same(cluster.as_ref(), earlier.cluster.as_ref())
            && is_same(client_authorities.as_ref(), earlier.client_authorities.as_ref())
            && is_same(settings.as_ref(), earlier.settings.as_ref())
            && self.legacy_read_only() == earlier.legacy_read_only()
            && operator_version(self) == operator_version(earlier)
            && self.token_revocation() == earlier.token_revocation()
            && accounts.ptr_eq(&earlier.accounts)
            && identities.is_authorization_unchanged(&earlier.identities)
            && keys.is_authorization_unchanged(&earlier.keys)
            && sign_ins.is_authorization_unchanged(&earlier.sign_ins)
            && policies.ptr_eq(&earlier.policies)
    }

    /// Returns the index's own copy of `namespace` if it has one, so that all its secrets share the region's name.
    pub(crate) fn shared_namespace(&self, namespace: Namespace) -> Namespace {
        self.namespaces.get_key_value(&namespace).map_or(namespace, |(known, _)| known.clone())
    }

    /// Inserts a secret into the map and all indexes. Its UID, name and ARN must be unused.
    pub(crate) fn insert_secret(&mut self, secret: Arc<Secret>) {
        self.add_to_lookups(&secret);
        self.add_to_schedules(&secret);
        self.secret_bytes.add(&secret);
        self.secrets.insert(secret.uid, secret);
    }

    /// Adds a secret to the indexes of scheduled deletions and automatic rotations, if it belongs there.
    pub(crate) fn add_to_schedules(&mut self, secret: &Secret) {
        self.schedule(secret);
        self.update_rotation_index(secret);
    }

    /// Adds a secret or replica to the name, ARN and creation-order indexes.
    pub(crate) fn add_to_lookups(&mut self, secret: &Secret) {
        let index = self.namespaces.entry(secret.namespace.clone()).or_default();
        index.by_name.insert(secret.name.clone(), secret.uid);
        index.by_creation.insert(secret.uid);
        self.arns.insert(&secret.arn, secret.uid);
    }

    /// Reverses [`Self::add_to_lookups`].
    pub(crate) fn remove_from_lookups(&mut self, secret: &Secret) {
        self.end_stretch(secret);
        self.arns.remove(&secret.arn, secret.uid);
        let Some(index) = self.namespaces.get_mut(&secret.namespace) else { return };
        index.by_name.remove(&secret.name);
        index.by_creation.remove(&secret.uid);
        if index.by_name.is_empty() {
            self.namespaces.remove(&secret.namespace);
        }
    }

    /// Replaces a secret with an updated copy, which must have the same name and ARN.
    pub(crate) fn replace(&mut self, secret: Secret) {
        self.track_usage_change(&secret);
        let secret = Arc::new(secret);
        let before = self.secrets.insert(secret.uid, secret.clone());
        match &before {
            Some(before) => self.secret_bytes.replace(before, &secret),
            None => self.secret_bytes.add(&secret),
        }
        self.refresh_replicas(&secret);
        self.update_rotation_index(&secret);
        if let Some(before) = before.filter(|before| before.deletion != secret.deletion) {
            self.unschedule(&before);
            self.schedule(&secret);
        }
    }

    fn schedule(&mut self, secret: &Secret) {
        if let Some(deletion) = secret.deletion {
            self.scheduled.insert((deletion.due, secret.uid));
        }
    }

    fn unschedule(&mut self, secret: &Secret) {
        if let Some(deletion) = secret.deletion {
            self.scheduled.remove(&(deletion.due, secret.uid));
        }
    }

    /// Copies a primary's dependent records to a promoted replica.
    pub(crate) fn copy_dependent_records(&mut self, index: u64, primary: &Secret, promoted: SecretUid) {
        self.copy_policy(index, primary, promoted);
    }

    /// Removes a secret and its dependent records from the map and all indexes, freeing its name.
    pub(crate) fn purge(&mut self, secret: &Secret) {
        if let Some(removed) = self.secrets.remove(&secret.uid) {
            self.secret_bytes.remove(&removed);
        }
        self.remove_rotation_state(secret.uid);
        self.drop_policy(secret.uid);
        self.unschedule(secret);
        self.remove_from_lookups(secret);
        self.record_tombstone(secret);
    }
}
