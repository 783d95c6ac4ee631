//! Point-in-time restore: secrets come from the chosen backup, revocations from the newest one.
//!
//! Last night's backup may contain access keys that were deleted this morning. A restored state therefore takes only
//! its secrets from the requested backup. Everything that controls access (accounts, identities, policies and
//! encryption keys) comes from the newest readable backup. A destroyed key stays destroyed, and the secrets under it
//! remain unreadable.

use std::collections::BTreeMap;
use std::iter;
use std::sync::Arc;

use types::AccountId;

use crate::iam::account::AccountState;
use crate::iam::parent::Parent;
use crate::iam::sign_in::LoginProfile;
use crate::iam::{AccessKey, MfaDevice};
use crate::kms::EncryptionKey;
use crate::secrets::resource_policy::ResourcePolicy;
use crate::secrets::secret::{Secret, SecretUid};
use crate::state::State;
use crate::store::builder::{StateBuilder, UnexpectedRecord};
use crate::store::record::{Counters, Record, RecordKey, RecordKind, RestoredFrom};
use crate::store::table::{BoxedIter, Rows, Stored, Table};
use crate::{Grant, KeyState, OidcProvider};

/// Counts of the identities, credentials and keys that are valid in an earlier state but not in a later one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RevocationCounts {
    /// Accounts that were closed.
    pub accounts: usize,
    /// Users that were deleted.
    pub users: usize,
    /// Roles that were deleted.
    pub roles: usize,
    /// Access keys that were deleted or deactivated.
    pub access_keys: usize,
    /// Certificate names that were unbound.
    pub bindings: usize,
    /// Passwords that were changed or deleted.
    pub passwords: usize,
    /// MFA devices that were deactivated.
    pub mfa_devices: usize,
    /// Identity providers that were deleted.
    pub identity_providers: usize,
    /// Client IDs that were removed from an identity provider that still exists.
    pub client_ids: usize,
    /// Identity providers that still exist, but whose single sign-on client was removed or replaced.
    pub sso_clients: usize,
    /// KMS keys of any kind that were destroyed.
    pub encryption_keys: usize,
    /// KMS keys that were disabled.
    pub disabled_keys: usize,
    /// KMS keys that were scheduled for deletion.
    pub keys_pending_deletion: usize,
    /// Grants that were revoked or retired, on keys that still exist.
    pub grants: usize,
}

impl State {
    /// Counts what has been revoked since `earlier`.
    pub fn revocations_since(&self, earlier: &Self) -> RevocationCounts {
        let now = &self.identities;
        let then = &earlier.identities;
        let is_closed = |id: &&AccountId| earlier.is_open(**id) && !self.is_open(**id);
        let is_active = |key: &AccessKey| now.access_keys.get(&key.id).is_some_and(|now| now.active);
        let lets_nobody_in = |key: &&Arc<AccessKey>| key.active && !is_active(key);
        let is_replaced =
            |profile: &&Arc<LoginProfile>| !self.is_unrevoked(&Parent::Password(profile.user), profile.changed_at);
        let is_deactivated = |device: &&Arc<MfaDevice>| {
            device.enabled.is_some() && self.mfa_device(&device.serial).and_then(|now| now.enabled) != device.enabled
        };
        let providers = then.oidc_providers.values();
        let providers = providers.filter_map(|then| Some((then, self.oidc_provider(&then.facts.arn)?)));
        let providers: Vec<_> = providers.collect();
        let sso_client = |provider: &OidcProvider| provider.active_sso().map(|sso| sso.client.client_id.clone());
        let count_keys = |has_changed: fn(&EncryptionKey, &EncryptionKey) -> bool| {
            let keys = earlier.keys.by_id.values();
            keys.filter(|then| self.encryption_key(&then.id).is_some_and(|now| has_changed(then, now))).count()
        };
        let is_revoked = |grant: &&Arc<Grant>| {
            self.encryption_key(&grant.key).is_some() && self.grant(&grant.key, &grant.id).is_none()
        };
        RevocationCounts {
            accounts: earlier.accounts.keys().filter(is_closed).count(),
            users: count_removed(&now.users, &then.users),
            roles: count_removed(&now.roles, &then.roles),
            access_keys: then.access_keys.values().filter(lets_nobody_in).count(),
            bindings: count_removed(&now.bindings, &then.bindings),
            passwords: earlier.sign_ins.profiles.values().filter(is_replaced).count(),
            mfa_devices: then.mfa_devices.values().filter(is_deactivated).count(),
            identity_providers: count_removed(&now.oidc_providers, &then.oidc_providers),
            client_ids: providers
                .iter()
                .map(|(then, now)| then.facts.client_ids.iter().filter(|id| !now.facts.client_ids.contains(id)).count())
                .sum(),
            sso_clients: providers
                .iter()
                .filter(|(then, now)| sso_client(then).is_some() && sso_client(then) != sso_client(now))
                .count(),
            encryption_keys: count_removed(&self.keys.by_id, &earlier.keys.by_id),
            disabled_keys: count_keys(|then, now| then.is_enabled() && now.state == KeyState::Disabled),
            keys_pending_deletion: count_keys(|then, now| {
                then.deletion_date().is_none() && now.deletion_date().is_some()
            }),
            grants: earlier.keys.grants.by_uid.values().filter(is_revoked).count(),
        }
    }

    /// Returns this state with the secrets, replicas and rotations of `earlier`.
    ///
    /// This state must descend from `earlier` (see [`Self::descends_from`]). That guarantees that no UID was assigned
    /// twice, and that every remaining key still has all its key material.
    ///
    /// # Errors
    /// [`UnexpectedRecord`] if the two states are inconsistent.
    pub fn with_secrets_of(&self, earlier: &Self) -> Result<Self, UnexpectedRecord> {
        let merge = RestoreMerge::new(self, earlier);
        let mut builder = StateBuilder::default();
        for (key, record) in RecordKind::all().flat_map(|kind| merge.records(kind)) {
            builder.push(key, record)?;
        }
        let mut state = builder.finish()?;
        state.restart_stale_rewraps(earlier);
        state.restore_regions_of(earlier);
        Ok(state)
    }

    pub fn active_access_key_count(&self) -> usize {
        self.identities.access_keys.values().filter(|key| key.active).count()
    }

    /// Starts a rewrap job for each key whose data keys may still be wrapped with older key material in `earlier`.
    fn restart_stale_rewraps(&mut self, earlier: &Self) {
        let was_done = |key: &EncryptionKey| {
            let then = earlier.encryption_key(&key.id).and_then(|then| earlier.rewrap_job(then));
            then.is_some_and(|job| job.material == key.newest_material() && job.finished.is_some())
        };
        let is_stale = |key: &&Arc<EncryptionKey>| key.newest_material() > 1 && !was_done(key);
        let stale: Vec<_> = self.keys.by_id.values().filter(is_stale).cloned().collect();
        for key in stale.iter() {
            self.begin_rewrap(key);
        }
    }
}

/// Counts the records that are in `then` but not in `now`.
fn count_removed<R: Stored>(now: &Table<R>, then: &Table<R>) -> usize {
    then.keys().filter(|key| !now.contains_key(*key)).count()
}

/// Merges the secrets of an earlier state into the newest one.
struct RestoreMerge<'a> {
    newest: &'a State,
    earlier: &'a State,
    policies: BTreeMap<SecretUid, ResourcePolicy>,
}

impl<'a> RestoreMerge<'a> {
    fn new(newest: &'a State, earlier: &'a State) -> Self {
        let mut merge = Self { newest, earlier, policies: BTreeMap::new() };
        merge.policies = merge.policies();
        merge
    }

    /// Returns the merged records of one kind, in key order.
    fn records(&self, kind: RecordKind) -> BoxedIter<'_, (RecordKey, Record)> {
        match kind {
            RecordKind::Counters => Box::new(iter::once(self.counters())),
            RecordKind::Secret => Box::new(self.secrets().map(|secret| Record::secret(secret))),
            RecordKind::Version => Box::new(self.secrets().flat_map(|secret| {
                secret.versions.iter().map(move |entry| Record::version(secret.uid, &entry.version))
            })),
            RecordKind::Replica => {
                self.records_of_restored_secrets(&self.earlier.replicas.by_uid, |replica| replica.primary)
            }
            RecordKind::RotationJob => self.records_of_restored_secrets(&self.earlier.rotations.jobs, |job| job.secret),
            RecordKind::Retirement => {
                self.records_of_restored_secrets(&self.earlier.rotations.retirements, |retirement| retirement.secret)
            }
            RecordKind::PastRotations => {
                self.records_of_restored_secrets(&self.earlier.past_rotations, |past| past.secret)
            }
            RecordKind::ResourcePolicy => Box::new(self.policies.iter().map(move |(secret, policy)| {
                (RecordKey::numbered(kind, secret.0), Record::ResourcePolicy(Arc::new(policy.clone())))
            })),
            _ => match kind.restored_from() {
                RestoredFrom::Chosen => self.earlier.records_of(kind),
                RestoredFrom::Newest => self.newest.records_of(kind),
                RestoredFrom::Neither => Box::new(iter::empty()),
            },
        }
    }

    fn counters(&self) -> (RecordKey, Record) {
        let newest = self.newest;
        let earlier = self.earlier;
        let counters = Counters {
            time: newest.time.max(earlier.time),
            next_uid: newest.next_uid.max(earlier.next_uid),
            forgotten_through: newest.last_index().max(earlier.last_index()),
        };
        (RecordKey::singleton(RecordKind::Counters), Record::Counters(counters))
    }

    fn secrets(&self) -> impl Iterator<Item = &Arc<Secret>> + Send {
        self.earlier.secrets.values().filter(move |secret| self.is_restorable(secret))
    }

    /// Returns the newest resource policy of each secret that still exists, and the earlier policy of each secret that
    /// has since been deleted.
    fn policies(&self) -> BTreeMap<SecretUid, ResourcePolicy> {
        let of = |state: &'a State, policy: &ResourcePolicy, other: &'a State| {
            let secret = state.secrets.get(&policy.secret)?;
            Some((secret, other.secret_by_arn(&secret.arn).filter(|found| !other.is_replica(found))))
        };
        let mut policies = BTreeMap::new();
        let mut take = |secret: &Arc<Secret>, policy: &ResourcePolicy| {
            if self.is_restorable(secret) {
                policies.insert(secret.uid, ResourcePolicy { secret: secret.uid, ..policy.clone() });
            }
        };
        for policy in self.earlier.policies.values() {
            if let Some((secret, None)) = of(self.earlier, policy, self.newest) {
                take(secret, policy);
            }
        }
        for policy in self.newest.policies.values() {
            if let Some((_, Some(secret))) = of(self.newest, policy, self.earlier) {
                take(secret, policy);
            }
        }
        policies
    }

    /// Returns the records from one of the earlier state's tables that belong to restored secrets.
    fn records_of_restored_secrets<R: Stored>(
        &self,
        table: &Table<R>,
        secret_of: fn(&R) -> SecretUid,
    ) -> BoxedIter<'static, (RecordKey, Record)> {
        let is_kept =
            |record: &R| self.earlier.secrets.get(&secret_of(record)).is_some_and(|secret| self.is_restorable(secret));
        let mut kept = table.clone();
        for record in table.values().filter(|record| !is_kept(record)) {
            kept.remove(&record.key());
        }
        kept.records()
    }

    /// Returns `true` if the secret's account has not been purged.
    fn is_restorable(&self, secret: &Secret) -> bool {
        let account = secret.namespace.account;
        let has_data = |state| matches!(state, AccountState::Open | AccountState::Closed { .. });
        self.newest.is_first_account(account)
            || self.newest.accounts.get(&account).is_some_and(|account| has_data(account.state))
    }
}
