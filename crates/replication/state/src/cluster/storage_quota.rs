//! Decides whether a command fits the quotas on stored bytes.
//!
//! The decision is made before a command is appended, and not by `apply`, which does not count bytes. It therefore
//! works at every level. In exchange, commands that are in flight together can exceed a quota by their own size.
//!
//! Near a quota, the command is applied to a copy of the state to measure its effect. A command that does not grow the
//! state, such as an idempotent retry, always fits.

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use types::{AccountId, ApiError, ErrorCode, Principal, limits};

use crate::cloudwatch::AlarmChange;
use crate::cluster::quotas::Quota;
use crate::command::{Command, Envelope, Proposal};
use crate::iam::IdentityChange;
use crate::kms::{KeyChange, RotationKind};
use crate::state::State;
use crate::store::stored_bytes::{EncodedLen, StoredBytes};

/// A generous estimate of what one command adds: twice the largest value.
const BYTES_PER_COMMAND: u64 = 128 << 10;
/// Each account's reserve for access control is this fraction of a quota, within the bounds below.
const RESERVE_DIVISOR: u64 = 16;
const MIN_RESERVE: u64 = 512 << 10;
const MAX_RESERVE: u64 = 16 << 20;
/// The memory that is assumed if no voter's is known.
const ASSUMED_MEMORY: u64 = 4 << 30;
/// A default quota that falls stays above the usage by this fraction of it.
const HEADROOM_DIVISOR: u64 = 4;

/// The quotas on stored bytes that are in effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StorageQuotas {
    pub cluster: u64,
    pub per_account: u64,
}

/// How much each account's access control records have grown since it went above a quota.
///
/// The state does not show which account grew last, so this is derived from successive counts, and a restart resets it.
#[derive(Clone, Debug, Default)]
pub struct ReserveUsage {
    /// The quotas at the time of the last count.
    quotas: StorageQuotas,
    used: OrdMap<AccountId, u64>,
}

impl ReserveUsage {
    /// Accounts for the changes between two successive counts. `quotas` are those of `after`.
    #[must_use]
    pub fn advance(&self, before: &StoredBytes, after: &StoredBytes, quotas: StorageQuotas) -> Self {
        let stays_above = |account| before.exceeds(account, self.quotas) && after.exceeds(account, quotas);
        let mut used: OrdMap<AccountId, u64> =
            self.used.clone().into_iter().filter(|(id, _)| stays_above(*id)).collect();
        for item in before.accounts.diff(&after.accounts) {
            let (DiffItem::Add(&id, _) | DiffItem::Update { new: (&id, _), .. } | DiffItem::Remove(&id, _)) = item;
            if stays_above(id) {
                used.insert(id, self.after_change(id, before, after));
            }
        }
        Self { quotas, used }
    }

    fn after_change(&self, account: AccountId, before: &StoredBytes, after: &StoredBytes) -> u64 {
        let used = self.used.get(&account).copied().unwrap_or_default();
        (used + after.access_control_of(account)).saturating_sub(before.access_control_of(account))
    }
}

impl State {
    /// Returns the quotas on stored bytes. `fallback` applies if the state has neither a quota nor a default.
    pub fn storage_quotas(&self, fallback: u64) -> StorageQuotas {
        let explicit = |quota| Some(self.quota(quota) as u64).filter(|bytes| *bytes > 0);
        let cluster = explicit(Quota::StoredBytes).or(self.default_stored_bytes()).unwrap_or(fallback);
        StorageQuotas { cluster, per_account: explicit(Quota::StoredBytesPerAccount).unwrap_or(cluster) }
    }
}

impl StoredBytes {
    /// Returns the next default quota, given the `current` one and the memory of each voter, if it is known.
    ///
    /// The default fits a majority, so that a minority of small voters cannot block writes. It changes only as far as
    /// the known voters justify, and never falls to the usage.
    pub fn default_quota(&self, current: Option<u64>, voters: &[Option<u64>]) -> u64 {
        let fitting = |assumed: u64| {
            let mut memory: Vec<_> = voters.iter().map(|memory| memory.unwrap_or(assumed)).collect();
            memory.sort_unstable();
            limits::storable_bytes(memory.get(voters.len().saturating_sub(1) / 2).copied().unwrap_or(assumed))
        };
        let with_headroom = self.total() + self.total() / HEADROOM_DIVISOR;
        let current = current.unwrap_or_else(|| {
            let likely = fitting(voters.iter().flatten().max().copied().unwrap_or(ASSUMED_MEMORY));
            if self.total() > likely { with_headroom } else { likely }
        });
        current.min(fitting(u64::MAX).max(with_headroom)).max(fitting(0))
    }

    /// Returns whether a proposal needs no [check](Self::check), given that `uncounted` log entries have been applied
    /// since this count.
    pub fn clearly_fits(&self, proposal: &Proposal, uncounted: u64, quotas: StorageQuotas) -> bool {
        let growth = uncounted.saturating_add(1).saturating_mul(BYTES_PER_COMMAND);
        let fits = |used: u64, quota: u64| used.saturating_add(growth) <= quota;
        let account = || affected_account(&proposal.command).map_or(self.total(), |account| self.of_account(account));
        fits(self.total(), quotas.cluster.min(quotas.per_account))
            || (fits(self.total(), quotas.cluster) && fits(account(), quotas.per_account))
            || class(proposal) == Class::Exempt
    }

    /// Checks a command against the state that was counted.
    ///
    /// # Errors
    /// LimitExceeded if the command would grow the cluster or an account beyond its quota.
    pub fn check(
        &self,
        envelope: Envelope,
        quotas: StorageQuotas,
        reserves: &ReserveUsage,
        encoded_len: EncodedLen,
    ) -> Result<(), ApiError> {
        let class = class(&envelope.proposal);
        let mut state = self.state.clone();
        if class == Class::Exempt || state.apply(self.state.last_index() + 1, envelope).is_err() {
            return Ok(());
        }
        let after = self.advance(&state, encoded_len);
        let growth = after.total().saturating_sub(self.total());
        let may_use_reserve = match class {
            Class::Reserved => true,
            Class::Allows(length) => growth < length as u64,
            Class::Exempt | Class::Ordinary => false,
        };
        for (account, bytes) in after.accounts.iter().filter(|(id, bytes)| bytes.total > self.of_account(**id)) {
            let fits = |used: u64, quota: u64| {
                let reserve = (quota / RESERVE_DIVISOR).clamp(MIN_RESERVE, MAX_RESERVE);
                used <= quota || (may_use_reserve && reserves.after_change(*account, self, &after) <= reserve)
            };
            if !fits(after.total(), quotas.cluster) {
                return Err(exceeded("The cluster", Quota::StoredBytes, quotas.cluster));
            }
            if !fits(bytes.total, quotas.per_account) {
                return Err(exceeded(&format!("Account {account}"), Quota::StoredBytesPerAccount, quotas.per_account));
            }
        }
        Ok(())
    }

    fn exceeds(&self, account: AccountId, quotas: StorageQuotas) -> bool {
        self.total() > quotas.cluster || self.of_account(account) > quotas.per_account
    }

    fn access_control_of(&self, account: AccountId) -> u64 {
        self.accounts.get(&account).map_or(0, |bytes| bytes.access_control)
    }
}

fn exceeded(subject: &str, quota: Quota, bytes: u64) -> ApiError {
    let message = format!(
        "{subject} would exceed its quota of {bytes} stored bytes. Delete secrets without a recovery window to free \
         space, or ask an operator to raise the quota: conclave cluster set-quota {} BYTES.",
        quota.name()
    );
    ApiError::new(ErrorCode::LimitExceeded, message)
}

/// Returns the account that a command on a secret can grow.
fn affected_account(command: &Command) -> Option<AccountId> {
    match command {
        Command::CreateSecret(create) => Some(create.namespace.account),
        _ => command.target()?.account(),
    }
}

/// How the quotas apply to a command.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    /// Never rejected. Either tenants cannot issue the command, or a fixed limit keeps its growth small.
    Exempt,
    /// May restrict access or replace a credential, and may therefore use the reserve.
    Reserved,
    /// Stores a policy of this length that denies nothing. It restricts access only if it replaces another policy, in
    /// which case the state grows by less than its length.
    Allows(usize),
    Ordinary,
}

fn class(proposal: &Proposal) -> Class {
    let is_system = proposal.principal == Principal::System;
    match &proposal.command {
        Command::ChangeIdentity(command) => identity_class(&command.change),
        Command::ChangeKey(command) => key_class(&command.change),
        Command::PutResourcePolicy(command) => policy_class(&command.policy),
        Command::PutLoginProfile(_) => Class::Reserved,
        Command::PutTopic(command) if command.settings.as_ref().is_some_and(|settings| settings.policy.is_some()) => {
            Class::Reserved
        }
        Command::UpdateSecretVersionStage(command) => exempt_if(command.label.is_aws_defined()),
        Command::EditAlarms(command) => {
            exempt_if(is_system || command.edits.iter().all(|edit| matches!(edit.change, AlarmChange::Delete)))
        }
        // A rotation that the cluster requests starts like a scheduled one, so that its failure names the quota.
        Command::PutPoints(_) | Command::Publish(_) | Command::RotateSecret(_) => exempt_if(is_system),
        Command::CreateSecret(_)
        | Command::PutSecretValue(_)
        | Command::UpdateSecret(_)
        | Command::TagResource(_)
        | Command::ReplicateSecretToRegions(_)
        | Command::StopReplicationToReplica(_)
        | Command::CreateKey(_)
        | Command::CreateAlias(_)
        | Command::PutTopic(_)
        | Command::PutMetricFilter(_) => Class::Ordinary,
        Command::UpdateAlias(_)
        | Command::RewrapDataKeys(_)
        | Command::WrapForReplica(_)
        | Command::Bootstrap(_)
        | Command::DeleteSecret(_)
        | Command::RestoreSecret(_)
        | Command::UntagResource(_)
        | Command::Touch(_)
        | Command::Purge(_)
        | Command::RegisterBoot(_)
        | Command::MarkReverted(_)
        | Command::DeleteResourcePolicy(_)
        | Command::RemoveRegionsFromReplication(_)
        | Command::CancelRotateSecret(_)
        | Command::DeleteAlias(_)
        | Command::PurgeKeys(_)
        | Command::SetKeyring(_)
        | Command::Reseal(_)
        | Command::KeysUsed(_)
        | Command::SetQuota(_)
        | Command::SetDefaultQuota(_)
        | Command::ChangeAccount(_)
        | Command::PurgeAccount(_)
        | Command::ChangeRotation(_)
        | Command::CreateRotator(_)
        | Command::UpdateRotator(_)
        | Command::DeleteRotator(_)
        | Command::AnchorTrail(_)
        | Command::BeginHistory(_)
        | Command::SetLevel(_)
        | Command::Forget(_)
        | Command::SetAuthorities(_)
        | Command::DropAuthority(_)
        | Command::NoteCertificates(_)
        | Command::ChangeClientAuthority(_)
        | Command::CreateJoin(_)
        | Command::RedeemJoin(_)
        | Command::RevokeJoin(_)
        | Command::AdvanceJoin(_)
        | Command::Resume(_)
        | Command::SetBackupSchedule(_)
        | Command::NoteBackup(_)
        | Command::SetSettings(_)
        | Command::RecordRegions(_)
        | Command::NoteDeliveries(_)
        | Command::CountRecords(_)
        | Command::TidyMonitoring(_)
        | Command::NotePassword(_)
        | Command::EndSession(_)
        | Command::ApproveDevice(_)
        | Command::CollectDevice(_)
        | Command::RepairTime(_) => Class::Exempt,
    }
}

fn identity_class(change: &IdentityChange) -> Class {
    use IdentityChange as Change;
    match change {
        Change::PutInlinePolicy { document, .. } => policy_class(document),
        Change::CreatePolicy(policy) => policy_class(&policy.document),
        Change::CreateUser(_)
        | Change::CreateGroup(_)
        | Change::CreateRole(_)
        | Change::CreateOidcProvider(_)
        | Change::Tag { .. }
        | Change::TagMfaDevice { .. } => Class::Ordinary,
        Change::UpdateUser { .. }
        | Change::UpdateGroup { .. }
        | Change::UpdateRole { .. }
        | Change::UpdateTrustPolicy { .. }
        | Change::CreatePolicyVersion { .. }
        | Change::CreateAccessKey { .. }
        | Change::BindCertificate(_)
        | Change::CreateMfaDevice(_)
        | Change::ChangeOidcProvider(_)
        | Change::ReviewTokens { .. }
        | Change::ConfigureSso { .. } => Class::Reserved,
        Change::DeleteUser(_)
        | Change::DeleteGroup(_)
        | Change::AddUserToGroup { .. }
        | Change::RemoveUserFromGroup { .. }
        | Change::DeleteRole(_)
        | Change::DeletePolicy(_)
        | Change::DeletePolicyVersion { .. }
        | Change::SetDefaultPolicyVersion { .. }
        | Change::DeleteInlinePolicy { .. }
        | Change::AttachPolicy { .. }
        | Change::DetachPolicy { .. }
        | Change::SetBoundary { .. }
        | Change::DeleteBoundary(_)
        | Change::Untag { .. }
        | Change::UpdateAccessKey { .. }
        | Change::DeleteAccessKey(_)
        | Change::UnbindCertificate(_)
        | Change::RevokeSessions(_)
        | Change::RevokeRootSessions
        | Change::DeleteMfaDevice(_)
        | Change::ChangeMfaDevice { .. }
        | Change::DeleteOidcProvider(_)
        | Change::RevokeSubject(_) => Class::Exempt,
    }
}

fn key_class(change: &KeyChange) -> Class {
    match change {
        KeyChange::Policy(_) => Class::Reserved,
        KeyChange::Rotate(rotate) if rotate.kind == RotationKind::OnDemand => Class::Reserved,
        KeyChange::Description(_) | KeyChange::Tag(_) | KeyChange::Grant(_) => Class::Ordinary,
        KeyChange::Enable
        | KeyChange::Disable
        | KeyChange::ScheduleDeletion { .. }
        | KeyChange::CancelDeletion
        | KeyChange::Rotation(_)
        | KeyChange::Rotate(_)
        | KeyChange::Untag(_)
        | KeyChange::Revoke(_)
        | KeyChange::Retire(_)
        | KeyChange::Rewrap => Class::Exempt,
    }
}

/// Parsing would gain nothing: any author can add a Deny statement, and the reserve is bounded.
fn policy_class(document: &str) -> Class {
    if document.contains("\"Deny\"") { Class::Reserved } else { Class::Allows(document.len()) }
}

const fn exempt_if(is_exempt: bool) -> Class {
    if is_exempt { Class::Exempt } else { Class::Ordinary }
}
