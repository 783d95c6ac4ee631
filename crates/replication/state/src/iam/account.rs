//! Tenant accounts: additional accounts, each with its own root user.
//!
//! The first account is stored in [`crate::Cluster`] and cannot be closed. Closing an account disables all its
//! credentials: its access keys and certificates still exist but no longer map to a principal. `apply` returns Conflict
//! for every command that was authorized before the closure, including commands from other accounts that target its
//! resources. The data is kept until the recovery window expires, and is then purged in batches. The ID is never
//! reused, because other accounts' policies may still refer to it.

use std::ops::Bound;
use std::sync::Arc;

use types::{AccessKeyId, AccountId, ApiError, Principal, Timestamp, limits};

use crate::cluster::level::Level;
use crate::command::Command;
use crate::iam::{AccessKey, Binding, CertificateName, Holder, Owner};
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

mod purge;

/// A tenant account.
#[derive(Clone, PartialEq, Eq)]
pub struct Account {
    /// The unique number of the state record.
    pub uid: u64,
    pub id: AccountId,
    /// The operator-assigned name.
    pub name: Arc<str>,
    pub created: Timestamp,
    pub state: AccountState,
    /// Log index of the last change, or of the last revocation of a root credential.
    pub changed_at: u64,
}

/// The lifecycle state of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccountState {
    Open,
    /// None of the account's principals can authenticate, but its data is kept.
    Closed {
        /// The end of the recovery window, during which the account can be reopened.
        ends: Timestamp,
    },
    /// The recovery window has expired, and the account's data is being deleted.
    Purging,
    /// All data has been deleted. The ID stays reserved.
    Purged,
}

/// A command that creates, closes or reopens an account.
#[derive(Clone, PartialEq, Eq)]
pub struct ChangeAccount {
    pub account: AccountId,
    pub change: AccountChange,
}

#[derive(Clone, PartialEq, Eq)]
pub enum AccountChange {
    Create(NewAccount),
    /// Closes the account, which disables all its credentials.
    Close {
        /// Length of the recovery window.
        window_days: u32,
    },
    /// Reopens the account with everything it had when it was closed.
    Reopen,
}

/// A new account and its root credentials.
#[derive(Clone, PartialEq, Eq)]
pub struct NewAccount {
    /// The operator-assigned name.
    pub name: Arc<str>,
    /// The root access key ID. The command fails with Conflict if it is already in use.
    pub access_key_id: AccessKeyId,
    /// The root secret access key, encrypted.
    pub access_key_secret: Arc<[u8]>,
    /// The URI SAN of the root client certificate, if one is ever issued.
    pub root_certificate_uri: Arc<str>,
}

/// A command that deletes the next batch of a closed account's data.
#[derive(Clone, PartialEq, Eq)]
pub struct PurgeAccount {
    /// The command has no effect if this account was reopened.
    pub account: AccountId,
    /// The time that a quorum agreed on when the command was proposed. Only recovery windows that end by then count as
    /// expired.
    pub not_after: Timestamp,
}

debug_as_name!(Account, NewAccount, PurgeAccount);

impl AccountChange {
    /// Returns the operation name for logs and metrics.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Create(_) => "CreateAccount",
            Self::Close { .. } => "CloseAccount",
            Self::Reopen => "ReopenAccount",
        }
    }
}

impl std::fmt::Debug for AccountChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.kind())
    }
}

impl std::fmt::Debug for ChangeAccount {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.change.fmt(f)
    }
}

impl Account {
    /// Returns the end of the recovery window if the account is closed.
    pub const fn recovery_deadline(&self) -> Option<Timestamp> {
        match self.state {
            AccountState::Closed { ends } => Some(ends),
            AccountState::Open | AccountState::Purging | AccountState::Purged => None,
        }
    }
}

impl State {
    /// Returns the tenant account with this ID. The cluster's first account is not a tenant account.
    pub fn account(&self, id: &AccountId) -> Option<&Arc<Account>> {
        self.accounts.get(id)
    }

    /// Iterates over the tenant accounts with IDs greater than `after`, in ID order.
    pub fn accounts_after(&self, after: Option<&AccountId>) -> impl Iterator<Item = &Arc<Account>> {
        let range = (after.map_or(Bound::Unbounded, |id| Bound::Excluded(*id)), Bound::Unbounded);
        self.accounts.range(range).map(|(_, account)| account)
    }

    /// Returns the open or closed account that has this name, ignoring case. A purge frees the name.
    pub fn account_named(&self, name: &str) -> Option<&Arc<Account>> {
        self.accounts.values().find(|account| {
            matches!(account.state, AccountState::Open | AccountState::Closed { .. })
                && account.name.eq_ignore_ascii_case(name)
        })
    }

    /// Returns whether the account was created when the cluster was bootstrapped. Only this account administers the
    /// cluster.
    pub fn is_first_account(&self, id: AccountId) -> bool {
        self.cluster.as_ref().is_some_and(|cluster| cluster.account == id)
    }

    /// Returns whether an account exists and is open. Principals and resources of a closed account count as missing.
    pub fn is_open(&self, id: AccountId) -> bool {
        let open = |account: &Arc<Account>| account.state == AccountState::Open;
        self.is_first_account(id) || self.accounts.get(&id).is_some_and(open)
    }

    /// Returns whether an account exists and still has data, open or not.
    pub(crate) fn has_account(&self, id: AccountId) -> bool {
        let has_things = |account: &Arc<Account>| account.state != AccountState::Purged;
        self.is_first_account(id) || self.accounts.get(&id).is_some_and(has_things)
    }

    /// Returns whether an account is open and has not changed since `index`.
    pub(crate) fn account_unchanged_since(&self, id: AccountId, index: u64) -> bool {
        self.is_open(id) && self.accounts.get(&id).is_none_or(|account| account.changed_at <= index)
    }

    /// Returns whether the account that a command affects is open. The cluster's own commands also apply to closed
    /// accounts, whose keys must still be re-encrypted and whose deleted secrets and keys must still be purged.
    pub(crate) fn owner_is_open(&self, principal: &Principal, command: &Command) -> bool {
        if *principal == Principal::System {
            return true;
        }
        let owner = match command {
            Command::CreateSecret(command) => Some(command.namespace.account),
            Command::CreateKey(command) => Some(command.namespace.account),
            Command::CreateAlias(command) => Some(command.namespace.account),
            Command::ChangeKey(command) => self.encryption_key(&command.key).map(|key| key.account),
            _ => command.target().and_then(|arn| self.secret_by_arn(arn)).map(|secret| secret.namespace.account),
        };
        owner.is_none_or(|owner| self.is_open(owner))
    }

    /// Records that one of the account's root credentials was revoked, so that commands authorized earlier fail with
    /// Conflict.
    pub(crate) fn mark_root_changed(&mut self, index: u64, id: AccountId) {
        match (&mut self.cluster, self.accounts.get(&id)) {
            (Some(cluster), _) if cluster.account == id => Arc::make_mut(cluster).root_changed_at = index,
            (_, Some(account)) => {
                let next = Account { changed_at: index, ..account.as_ref().clone() };
                self.accounts.put(next);
            }
            _ => {}
        }
    }

    pub(crate) fn change_account(&mut self, index: u64, command: ChangeAccount) -> Outcome {
        let ChangeAccount { account: id, change } = command;
        if self.cluster.is_none() {
            return Err(Refusal::Conflict);
        }
        let next = match change {
            AccountChange::Create(new) => return self.create_account(index, id, new),
            AccountChange::Close { window_days } => match self.modifiable_account(id)?.state {
                AccountState::Open => AccountState::Closed { ends: self.time.plus_days(window_days) },
                _ => return Err(self.errors().account_not_open(id).into()),
            },
            AccountChange::Reopen => match self.modifiable_account(id)?.state {
                AccountState::Closed { .. } => AccountState::Open,
                _ => return Err(self.errors().account_not_closed(id).into()),
            },
        };
        let account = Account { state: next, changed_at: index, ..self.modifiable_account(id)?.as_ref().clone() };
        self.accounts.put(account);
        Ok(Applied::AccountChanged)
    }

    /// Returns the tenant account to modify. Fails for the first account and for unknown IDs.
    fn modifiable_account(&self, id: AccountId) -> Result<&Arc<Account>, ApiError> {
        if self.is_first_account(id) {
            return Err(self.errors().first_account_is_always_open());
        }
        self.accounts.get(&id).ok_or_else(|| self.errors().account_not_found(id))
    }

    fn create_account(&mut self, index: u64, id: AccountId, new: NewAccount) -> Outcome {
        let NewAccount { name, access_key_id, access_key_secret, root_certificate_uri } = new;
        let certificate = CertificateName::Uri(root_certificate_uri);
        if self.is_first_account(id) || self.accounts.contains_key(&id) {
            return Err(self.errors().account_id_is_taken(id).into());
        }
        if self.accounts.len() >= limits::TENANT_ACCOUNTS {
            return Err(self.errors().too_many_accounts().into());
        }
        if self.binding(&certificate).is_some() {
            return Err(self.errors().root_certificate_is_bound().into());
        }
        if self.access_key(&access_key_id).is_some() {
            // The proposer retries with a new access key ID.
            return Err(Refusal::Conflict);
        }
        if self.level() >= Level(8) && self.account_named(&name).is_some() {
            // The proposer checks again, and words the refusal.
            return Err(Refusal::Conflict);
        }
        let uid = self.allocate_uid();
        let created = self.time;
        let account = Account { uid, id, name, created, state: AccountState::Open, changed_at: index };
        self.accounts.put(account);
        let access_key = AccessKey {
            uid: self.allocate_uid(),
            id: access_key_id,
            secret: access_key_secret,
            owner: Owner::Root(id),
            active: true,
            created,
            changed_at: index,
        };
        self.put_access_key(access_key);
        let uid = self.allocate_uid();
        let holder = Holder::Root(id);
        self.put_binding(Binding { uid, name: certificate, holder, pinned_ca: None, created, changed_at: index });
        Ok(Applied::AccountChanged)
    }
}

impl Stored for Account {
    type Key = AccountId;

    fn key(&self) -> AccountId {
        self.id
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, state: &State) -> Check {
        ensure(!state.is_first_account(self.id), "has the ID of the first account")?;
        ensure(self.created <= state.time, "has a creation time in the future")
    }
}
