//! The whole replicated state, in persistent maps: a clone is O(1) and is a consistent read.
//!
//! Values that follow from records, such as a replica's view of its primary or the next rotation date, are computed and
//! never stored. A record that belongs to a secret must be handled in `State::purge` and `State::copy_belongings`; the
//! compiler does not detect an omission there.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use types::{KeyId, Namespace, SecretArn, SecretId, SecretName, Timestamp};

use crate::cloudwatch::Monitoring;
use crate::cluster::audit_anchors::TrailAnchors;
use crate::cluster::backup_schedule::{BackupProgress, BackupSchedule};
use crate::cluster::boots::NodeBoot;
use crate::cluster::certificate_authority::Authority;
use crate::cluster::certificates::{ClientAuthorities, NodeCertificates};
use crate::cluster::keyring::Keyring;
use crate::cluster::level::Upgrade;
use crate::cluster::quotas::Quotas;
use crate::iam::account::Account;
use crate::iam::sign_in::SignIns;
use crate::iam::{Cluster, Identities};
use crate::kms::{EncryptionKey, Keys};
use crate::proposal_results::Proposals;
use crate::restore::epoch::Founding;
use crate::rotation::job::Rotations;
use crate::secrets::arn_index::Arns;
use crate::secrets::change_history::Changes;
use crate::secrets::provenance::PastRotations;
use crate::secrets::replication::Replicas;
use crate::secrets::resource_policy::ResourcePolicy;
use crate::secrets::secret::{Secret, SecretUid};
use crate::store::table::Table;

/// The secrets of one (account, region).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamespaceIndex {
    /// Live and scheduled secrets, and replicas, by name.
    pub by_name: OrdMap<SecretName, SecretUid>,
    /// The same secrets in the order of creation.
    pub by_creation: OrdSet<SecretUid>,
}

/// Returns whether two records of which there is one at most are the same one, or both absent.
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
    /// Time when the command that is being applied was appended, by the leader's clock; zero in between. A period that
    /// is counted from it is right again once that clock is; log time stays ahead.
    pub(crate) stamped: Timestamp,
    /// Log index of the command that is being applied; zero in between.
    pub(crate) applying: u64,
    pub(crate) next_uid: u64,
    pub(crate) cluster: Option<Arc<Cluster>>,
    /// Accounts of tenants: all but the first one.
    pub(crate) accounts: Table<Account>,
    pub(crate) identities: Identities,
    pub(crate) keys: Keys,
    pub(crate) keyring: Option<Arc<Keyring>>,
    /// `None` while all of them have their defaults.
    pub(crate) quotas: Option<Arc<Quotas>>,
    pub(crate) secrets: OrdMap<SecretUid, Arc<Secret>>,
    /// Policies of the secrets that have, or have had, one.
    pub(crate) policies: Table<ResourcePolicy>,
    pub(crate) replicas: Replicas,
    /// The memory that watches resume by.
    pub(crate) changes: Changes,
    pub(crate) rotations: Rotations,
    pub(crate) namespaces: OrdMap<Namespace, NamespaceIndex>,
    pub(crate) arns: Arns,
    /// Secrets with a deletion window, by its end.
    pub(crate) scheduled: OrdSet<(Timestamp, SecretUid)>,
    pub(crate) proposals: Proposals,
    /// Data directories of the members.
    pub(crate) boots: Table<NodeBoot>,
    /// Anchors of the audit trail.
    pub(crate) trails: Table<TrailAnchors>,
    /// `None` at the first level.
    pub(crate) upgrade: Option<Arc<Upgrade>>,
    /// Authorities of nodes and of client ports.
    pub(crate) authorities: Table<Authority>,
    /// Certificates of the members.
    pub(crate) certificates: Table<NodeCertificates>,
    /// `None` while the members' own files say all.
    pub(crate) client_authorities: Option<Arc<ClientAuthorities>>,
    /// `None` while the cluster lives as it was started.
    pub(crate) founding: Option<Arc<Founding>>,
    pub(crate) backup_schedule: Option<Arc<BackupSchedule>>,
    pub(crate) backup_progress: Option<Arc<BackupProgress>>,
    pub(crate) monitoring: Monitoring,
    pub(crate) sign_ins: SignIns,
    pub(crate) past_rotations: Table<PastRotations>,
}

impl State {
    /// Log time: the highest stamp that was applied.
    pub const fn time(&self) -> Timestamp {
        self.time
    }

    /// Facts that `Bootstrap` wrote; `None` before it.
    pub const fn cluster(&self) -> Option<&Arc<Cluster>> {
        self.cluster.as_ref()
    }

    /// The encryption key of that id.
    pub fn encryption_key(&self, id: &KeyId) -> Option<&Arc<EncryptionKey>> {
        self.keys.by_id.get(id)
    }

    /// The secret or the replica of that number.
    pub fn secret(&self, uid: SecretUid) -> Option<&Arc<Secret>> {
        self.secrets.get(&uid).or_else(|| self.replicas.shown.get(&uid))
    }

    /// The live or scheduled secret of exactly that name.
    pub fn secret_named(&self, namespace: &Namespace, name: &SecretName) -> Option<&Arc<Secret>> {
        let uid = self.namespaces.get(namespace)?.by_name.get(name)?;
        self.secret(*uid)
    }

    /// The live or scheduled secret of exactly that ARN, its suffix included.
    pub fn secret_by_arn(&self, arn: &SecretArn) -> Option<&Arc<Secret>> {
        self.secret(*self.arns.get(arn)?)
    }

    /// The secret that a request in `namespace` means by `id`.
    pub fn find(&self, namespace: &Namespace, id: &SecretId) -> Option<&Arc<Secret>> {
        match id {
            SecretId::Name(name) => self.secret_named(namespace, name),
            SecretId::Arn(arn) => self.secret_by_arn(arn).filter(|secret| secret.namespace == *namespace),
            SecretId::Nowhere => None,
        }
    }

    /// The secrets of a namespace; `None` when it has none.
    pub fn namespace(&self, namespace: &Namespace) -> Option<&NamespaceIndex> {
        self.namespaces.get(namespace)
    }

    /// All namespaces that have secrets, in their order.
    pub fn namespaces(&self) -> impl Iterator<Item = (&Namespace, &NamespaceIndex)> {
        self.namespaces.iter()
    }

    /// Live and scheduled secrets of all namespaces, without replicas.
    pub fn secret_count(&self) -> usize {
        self.secrets.len()
    }

    /// The secrets whose deletion windows end at that moment or before, the first one first.
    pub fn due(&self, at: Timestamp) -> impl Iterator<Item = SecretUid> {
        self.scheduled.range(..=(at, SecretUid(u64::MAX))).map(|(_, uid)| *uid)
    }

    /// The results of recent proposals.
    pub const fn proposals(&self) -> &Proposals {
        &self.proposals
    }

    /// Returns whether access and the use of keys are decided in this state as in an earlier one.
    ///
    /// The answer is false for two states whose parts are equal but were not made of each other. The earlier state must
    /// have been kept meanwhile, since maps change in place while nothing else holds them.
    pub fn grants_the_same_as(&self, earlier: &Self) -> bool {
        // Each part is named, so that a new one is thought of: all but secrets and what serves the log belongs here.
        let Self {
            cluster,
            accounts,
            identities,
            keys,
            policies,
            client_authorities,
            time: _,
            stamped: _,
            applying: _,
            next_uid: _,
            keyring: _,
            quotas: _,
            secrets: _,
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
            founding: _,
            backup_schedule: _,
            backup_progress: _,
            monitoring: _,
            // Only the console asks for these, and its reads are never stale.
            sign_ins: _,
            past_rotations: _,
        } = self;
        is_same(cluster.as_ref(), earlier.cluster.as_ref())
            && is_same(client_authorities.as_ref(), earlier.client_authorities.as_ref())
            && accounts.ptr_eq(&earlier.accounts)
            && identities.grant_the_same_as(&earlier.identities)
            && keys.grant_the_same_as(&earlier.keys)
            && policies.ptr_eq(&earlier.policies)
    }

    /// Puts a secret into the map and every index. Its uid, name and ARN must be free.
    pub(crate) fn index(&mut self, secret: Arc<Secret>) {
        self.enter(&secret);
        self.insert_unfound(secret);
    }

    /// Puts a secret into the map without those of names and ARNs.
    pub(crate) fn insert_unfound(&mut self, secret: Arc<Secret>) {
        self.schedule(&secret);
        self.note_rotation(&secret);
        self.secrets.insert(secret.uid, secret);
    }

    /// Lets a secret or a replica be found by its name, its ARN and its number.
    pub(crate) fn enter(&mut self, secret: &Secret) {
        let index = self.namespaces.entry(secret.namespace.clone()).or_default();
        index.by_name.insert(secret.name.clone(), secret.uid);
        index.by_creation.insert(secret.uid);
        self.arns.insert(&secret.arn, secret.uid);
    }

    /// The opposite of [`Self::enter`].
    pub(crate) fn leave(&mut self, secret: &Secret) {
        self.end_stretch(secret);
        self.arns.remove(&secret.arn);
        let Some(index) = self.namespaces.get_mut(&secret.namespace) else { return };
        index.by_name.remove(&secret.name);
        index.by_creation.remove(&secret.uid);
        if index.by_name.is_empty() {
            self.namespaces.remove(&secret.namespace);
        }
    }

    /// Puts a secret in the place of itself as it was. Its name and its ARN are the same.
    pub(crate) fn replace(&mut self, secret: Secret) {
        self.follow_usage(&secret);
        let secret = Arc::new(secret);
        let before = self.secrets.insert(secret.uid, secret.clone());
        self.refresh_replicas(&secret);
        self.note_rotation(&secret);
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

    /// Copies the records that belong to a primary, for a replica that becomes a secret of its own.
    pub(crate) fn copy_belongings(&mut self, index: u64, primary: &Secret, promoted: SecretUid) {
        self.copy_policy(index, primary, promoted);
    }

    /// Takes a secret out of the map and every index, with the records that belong to it: its name is free.
    pub(crate) fn purge(&mut self, secret: &Secret) {
        self.secrets.remove(&secret.uid);
        self.forget_rotation(secret.uid);
        self.drop_policy(secret.uid);
        self.unschedule(secret);
        self.leave(secret);
        self.note_gone(secret);
    }
}
