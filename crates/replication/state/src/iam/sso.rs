//! Single sign-on: an identity provider's client settings, revoked subjects, and approved command-line sign-ins.
//!
//! A sign-in that is in progress has no record. The first record is written after the provider has authenticated a
//! person whom a role trusts, so unauthenticated callers cannot grow the state.
//!
//! A revocation must not be dropped while its sessions could still be used, so revoked subjects block a downgrade until
//! those sessions have expired.

use std::sync::Arc;
use std::time::Duration;

use types::{AccountId, ApiError, ErrorCode, Timestamp, limits};

use super::credential::TRACKS_ANCESTORS;
use super::oidc_provider::OidcProvider;
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::record::{RecordKey, RecordKind};
use crate::store::table::{Stored, Table};

/// The first cluster version with single sign-on.
pub(crate) const SINCE: Level = Level(3);
/// How long a revoked session could otherwise be used: the longest role session, plus an hour for clock skew.
const REVOCATION_LIFETIME: Duration = Duration::from_secs(limits::ROLE_SESSION_SECS.end().unsigned_abs() + 3_600);

const TOO_MANY_CLIENT_IDS: &str = "The provider has too many client IDs to add this one. Remove one first.";
const TOO_MANY_SUBJECTS: &str = "This account has revoked too many subjects recently. Revoke the sessions of their \
                                 roles instead, with `conclave iam revoke-sessions --role-name`.";
const TOO_MANY_APPROVALS: &str = "This account has approved too many command-line sign-ins. Try again in ten minutes.";

/// Conclave's registration as an OAuth client of an identity provider.
#[derive(Clone, PartialEq, Eq)]
pub struct SsoClient {
    pub client_id: Arc<str>,
    /// Encrypted under the encryption barrier. `None` for a public client.
    pub client_secret: Option<Arc<[u8]>>,
    /// The ID token claim that names the person.
    pub name_claim: Arc<str>,
    /// The scopes to request in addition to `openid`.
    pub scopes: Vec<Arc<str>>,
}

/// The single sign-on settings of an identity provider.
#[derive(Clone, PartialEq, Eq)]
pub struct Sso {
    pub client: SsoClient,
    /// The log index since which the client ID has been in use. Earlier sessions are invalid.
    pub enabled_at: u64,
}

/// A subject of an identity provider whose sessions were revoked. The record outlives the provider, which may
/// be created again. See also [`Parent::audience`](crate::Parent::audience).
///
/// When an account has too many records, the oldest are merged into one that applies to all of its subjects. That
/// record has an empty subject, and the account ID in place of the provider.
#[derive(Clone, PartialEq, Eq)]
pub struct RevokedSubject {
    pub uid: u64,
    pub account: AccountId,
    /// The provider's ARN.
    pub provider: Arc<str>,
    pub subject: Arc<str>,
    /// Sessions that were issued before this log index are invalid.
    pub revoked_at: u64,
    /// When all of those sessions will have expired.
    pub until: Timestamp,
}

/// Revokes the sessions of a subject that were issued before this command.
#[derive(Clone, PartialEq, Eq)]
pub struct RevokeSubject {
    /// The provider's ARN.
    pub provider: Arc<str>,
    pub subject: Arc<str>,
    /// The proposer's clock. Old records are removed only if they have also expired by the leader's clock.
    pub not_after: Timestamp,
}

/// A command-line sign-in that a person has approved. Losing the record only makes that sign-in fail.
#[derive(Clone, PartialEq, Eq)]
pub struct DeviceApproval {
    pub uid: u64,
    pub account: AccountId,
    /// SHA-256 of the account and the user code.
    pub code_hash: [u8; 32],
    /// The person and the role, encrypted under the encryption barrier. `None` once the device has collected them.
    pub grant: Option<Arc<[u8]>>,
    /// When the device code will have expired.
    pub until: Timestamp,
}

/// Stores a [`DeviceApproval`]. Fails with Conflict if the code has already been approved.
#[derive(Clone, PartialEq, Eq)]
pub struct ApproveDevice {
    pub account: AccountId,
    /// See [`DeviceApproval::code_hash`].
    pub code_hash: [u8; 32],
    /// See [`DeviceApproval::grant`].
    pub grant: Arc<[u8]>,
}

/// Consumes a [`DeviceApproval`]. A second attempt fails with Conflict, which makes device codes single-use.
#[derive(Clone, PartialEq, Eq)]
pub struct CollectDevice {
    /// See [`DeviceApproval::code_hash`].
    pub code_hash: [u8; 32],
}

debug_as_name!(SsoClient, Sso, RevokedSubject, RevokeSubject, DeviceApproval, ApproveDevice, CollectDevice);

impl RevokedSubject {
    pub(crate) fn is_account_wide(&self) -> bool {
        self.subject.is_empty()
    }
}

impl OidcProvider {
    /// Returns the single sign-on settings if they are usable. Removing their client ID from the provider suspends them.
    pub fn active_sso(&self) -> Option<&Sso> {
        self.sso.as_ref().filter(|sso| self.facts.client_ids.contains(&sso.client.client_id))
    }
}

impl State {
    /// Returns whether the sessions that a provider's subject had at the log index `since` have been revoked.
    pub fn is_subject_revoked(&self, provider: &Arc<str>, subject: &Arc<str>, since: u64) -> bool {
        let subjects = &self.sign_ins.subjects;
        let revokes = |key: (Arc<str>, Arc<str>)| subjects.get(&key).is_some_and(|revoked| revoked.revoked_at > since);
        // Every request of a federated session comes here, and the table is usually empty.
        !subjects.is_empty()
            && (revokes((provider.clone(), subject.clone()))
                || provider.split(':').nth(4).is_some_and(|account| revokes((account.into(), Arc::default()))))
    }

    /// Returns the number of an account's revoked subjects that are still tracked at `now`.
    pub fn revoked_subject_count(&self, account: AccountId, now: Timestamp) -> usize {
        self.sign_ins.subjects.values().filter(|it| it.account == account && it.until.plus_days(1) >= now).count()
    }

    pub fn device_approval(&self, code_hash: &[u8; 32]) -> Option<&Arc<DeviceApproval>> {
        self.sign_ins.devices.get(code_hash)
    }

    pub(super) fn configure_sso(&mut self, index: u64, arn: &str, client: Option<SsoClient>) -> Result<(), Refusal> {
        let known = self.oidc_provider(arn).ok_or(Refusal::Conflict)?;
        let mut next = OidcProvider { sso: None, changed_at: index, ..known.as_ref().clone() };
        if let Some(client) = client {
            if !next.facts.client_ids.contains(&client.client_id) {
                if next.facts.client_ids.len() >= limits::CLIENT_IDS_PER_PROVIDER {
                    return Err(ApiError::new(ErrorCode::LimitExceeded, TOO_MANY_CLIENT_IDS).into());
                }
                next.facts.client_ids.push(client.client_id.clone());
            }
            // Rotating the client secret must not sign everybody out.
            let same_client = known.active_sso().filter(|sso| sso.client.client_id == client.client_id);
            next.sso = Some(Sso { client, enabled_at: same_client.map_or(index, |sso| sso.enabled_at) });
        }
        self.identities.put_oidc_provider(next);
        Ok(())
    }

    /// Replaces a client secret with its re-encrypted form, if the stored ciphertext is still `from`.
    pub(crate) fn reseal_sso_secret(&mut self, arn: &str, from: &Arc<[u8]>, to: Arc<[u8]>) {
        let Some(mut next) = self.oidc_provider(arn).map(|known| known.as_ref().clone()) else { return };
        let secret = next.sso.as_mut().and_then(|sso| sso.client.client_secret.as_mut());
        if let Some(secret) = secret.filter(|secret| **secret == *from) {
            *secret = to;
            self.identities.put_oidc_provider(next);
        }
    }

    /// Removes the single sign-on settings of all providers, outside the log. Returns the providers as they were.
    pub(crate) fn disable_all_sso(&mut self) -> Vec<Arc<OidcProvider>> {
        let providers = self.identities.oidc_providers.values();
        let changed_at = self.last_index();
        let enabled: Vec<_> = providers.filter(|provider| provider.sso.is_some()).cloned().collect();
        for provider in &enabled {
            self.identities.put_oidc_provider(OidcProvider { sso: None, changed_at, ..provider.as_ref().clone() });
        }
        enabled
    }

    pub(super) fn revoke_subject(
        &mut self,
        index: u64,
        account: AccountId,
        command: RevokeSubject,
    ) -> Result<(), Refusal> {
        let RevokeSubject { provider, subject, not_after } = command;
        // Records are retained for an extra day, for nodes whose clocks are behind.
        let now = self.stamped.min(not_after);
        let is_retained = |revoked: &RevokedSubject| revoked.until.plus_days(1) >= now;
        let subjects = &self.sign_ins.subjects;
        let is_other = |revoked: &RevokedSubject| revoked.provider != provider || revoked.subject != subject;
        let others = subjects.values().filter(|it| it.account == account && is_retained(it) && is_other(it));
        if others.count() >= limits::REVOKED_SUBJECTS_PER_ACCOUNT {
            if self.level() < TRACKS_ANCESTORS {
                return Err(ApiError::new(ErrorCode::LimitExceeded, TOO_MANY_SUBJECTS).into());
            }
            self.widen_oldest_revocation(account, is_retained);
        }
        self.sign_ins.subjects.retain(is_retained);
        let known = self.sign_ins.subjects.get(&(provider.clone(), subject.clone())).map(|known| known.uid);
        let uid = known.unwrap_or_else(|| self.allocate_uid());
        let until = self.time.plus(REVOCATION_LIFETIME);
        self.sign_ins.subjects.put(RevokedSubject { uid, account, provider, subject, revoked_at: index, until });
        Ok(())
    }

    /// Replaces an account's oldest revocation with one of all federated sessions that were issued before it.
    fn widen_oldest_revocation(&mut self, account: AccountId, is_retained: impl Fn(&RevokedSubject) -> bool) {
        let subjects = &mut self.sign_ins.subjects;
        let individual =
            subjects.values().filter(|it| it.account == account && !it.is_account_wide() && is_retained(it));
        let Some(oldest) = individual.min_by_key(|it| it.revoked_at).cloned() else { return };
        subjects.remove(&oldest.key());
        let mut wide = RevokedSubject { provider: account.to_string().into(), subject: Arc::default(), ..*oldest };
        (wide.uid, wide.until) = match subjects.get(&wide.key()) {
            Some(known) => (known.uid, known.until.max(wide.until)),
            None => (self.allocate_uid(), wide.until),
        };
        self.sign_ins.subjects.put(wide);
    }

    pub(crate) fn approve_device(&mut self, command: ApproveDevice) -> Outcome {
        let ApproveDevice { account, code_hash, grant } = command;
        if self.device_approval(&code_hash).is_some() || !self.is_open(account) {
            return Err(Refusal::Conflict);
        }
        let now = self.stamped;
        let live = self.sign_ins.devices.values().filter(|it| it.account == account && it.until >= now);
        if live.count() >= limits::DEVICE_APPROVALS_PER_ACCOUNT {
            return Err(ApiError::new(ErrorCode::LimitExceeded, TOO_MANY_APPROVALS).into());
        }
        self.sign_ins.devices.retain(|approval| approval.until >= now);
        let uid = self.allocate_uid();
        let until = now.plus(limits::SSO_STEP_LIFETIME);
        self.sign_ins.devices.put(DeviceApproval { uid, account, code_hash, grant: Some(grant), until });
        Ok(Applied::Noted)
    }

    pub(crate) fn collect_device(&mut self, command: &CollectDevice) -> Outcome {
        let approval = self.device_approval(&command.code_hash).filter(|approval| approval.grant.is_some());
        let collected = DeviceApproval { grant: None, ..approval.ok_or(Refusal::Conflict)?.as_ref().clone() };
        self.sign_ins.devices.put(collected);
        Ok(Applied::Noted)
    }

    /// Returns the keys of the revocations whose sessions may not have expired yet. They block a downgrade to `to`,
    /// because an older release would accept those sessions again.
    pub(crate) fn revocations_blocking(&self, to: Level, now: Timestamp) -> impl Iterator<Item = RecordKey> {
        let since = |revoked: &RevokedSubject| if revoked.is_account_wide() { TRACKS_ANCESTORS } else { SINCE };
        let live = self.sign_ins.subjects.values().filter(move |revoked| to < since(revoked) && revoked.until > now);
        live.map(|revoked| RecordKey::numbered(RecordKind::RevokedSubject, revoked.uid))
    }

    /// Drops the records that level `to` cannot store. [`Self::revocations_blocking`] must be empty.
    pub(crate) fn downgrade_sso(&mut self, to: Level) {
        if to < TRACKS_ANCESTORS {
            self.sign_ins.subjects.retain(|revoked| !revoked.is_account_wide());
        }
        if to < SINCE {
            self.sign_ins.subjects = Table::default();
            self.sign_ins.devices = Table::default();
        }
    }

    pub(crate) fn purge_sso_of(&mut self, account: AccountId) {
        self.sign_ins.subjects.retain(|revoked| revoked.account != account);
        self.sign_ins.devices.retain(|approval| approval.account != account);
    }
}

impl Stored for RevokedSubject {
    type Key = (Arc<str>, Arc<str>);

    fn key(&self) -> Self::Key {
        (self.provider.clone(), self.subject.clone())
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        Level::FIRST
    }
}

impl Stored for DeviceApproval {
    type Key = [u8; 32];

    fn key(&self) -> [u8; 32] {
        self.code_hash
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        Level::FIRST
    }
}
