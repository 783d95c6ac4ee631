//! Accounts beside the one that the cluster was started with: tenants, each with a root of its own.
//!
//! The first account stands in [`crate::Cluster`] and never ends. The command that closes an account takes all its
//! credentials out of force: its keys and certificates are still there and stand for no principal. `apply` answers
//! Conflict to every command that was decided before, also to commands of other accounts on what belongs to it. The
//! data stays until the window ends, and then goes in steps (`account/purge.rs`). The id is never given again, since
//! policies of others may still name it.

use std::ops::Bound;
use std::sync::Arc;

use types::{AccessKeyId, AccountId, ApiError, ErrorCode, Principal, Timestamp, limits};

use crate::command::Command;
use crate::iam::{AccessKey, Binding, CertificateName, Holder, Owner};
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

mod purge;

/// An account of a tenant.
#[derive(Clone, PartialEq, Eq)]
pub struct Account {
    /// The record's number.
    pub uid: u64,
    /// The account's id.
    pub id: AccountId,
    /// Name that operators gave the account.
    pub name: Arc<str>,
    /// Time when the account was made.
    pub created: Timestamp,
    /// The account's stage of life.
    pub state: AccountState,
    /// Log index of the last change, or of the last loss of a credential of its root.
    pub changed_at: u64,
}

/// Stages in the life of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccountState {
    /// In use.
    Open,
    /// Closed: no principal of the account is let in, and its data stays.
    Closed {
        /// The end of the window in which it can be opened again.
        ends: Timestamp,
    },
    /// The window has ended, and the account's data is being removed.
    Purging,
    /// All data is gone. The id stays taken.
    Purged,
}

/// A change of an account.
#[derive(Clone, PartialEq, Eq)]
pub struct ChangeAccount {
    /// The account.
    pub account: AccountId,
    /// The change.
    pub change: AccountChange,
}

/// Changes of an account.
#[derive(Clone, PartialEq, Eq)]
pub enum AccountChange {
    /// Makes the account.
    Create(NewAccount),
    /// Closes the account: all its credentials are refused from then on.
    Close {
        /// Days in which the account can be opened again.
        window_days: u32,
    },
    /// Opens the account again, with all that it had when it was closed.
    Reopen,
}

/// A new account, with the credentials of its root.
#[derive(Clone, PartialEq, Eq)]
pub struct NewAccount {
    /// Name that operators gave the account.
    pub name: Arc<str>,
    /// The root access key's public half; one that is taken means Conflict.
    pub access_key_id: AccessKeyId,
    /// The root access key's secret half, sealed.
    pub access_key_secret: Arc<[u8]>,
    /// The URI SAN of the root client certificate, if one is ever issued.
    pub root_certificate_uri: Arc<str>,
}

/// Removes more of the data of an account that was closed.
#[derive(Clone, PartialEq, Eq)]
pub struct PurgeAccount {
    /// The account; one that was opened again stays as it is.
    pub account: AccountId,
    /// The time that a quorum of the nodes agreed on when this was proposed. Only windows that end before it have
    /// ended.
    pub not_after: Timestamp,
}

debug_as_name!(Account, NewAccount, PurgeAccount);

impl AccountChange {
    /// The operation's name, for logs and metrics.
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
    /// The end of the window in which a closed account can be opened again.
    pub const fn ends(&self) -> Option<Timestamp> {
        match self.state {
            AccountState::Closed { ends } => Some(ends),
            AccountState::Open | AccountState::Purging | AccountState::Purged => None,
        }
    }
}

impl State {
    /// The tenant's account of that id. The account that the cluster was started with is not a tenant's.
    pub fn account(&self, id: &AccountId) -> Option<&Arc<Account>> {
        self.accounts.get(id)
    }

    /// The accounts of tenants behind an id, in the order of their ids.
    pub fn accounts_after(&self, after: Option<&AccountId>) -> impl Iterator<Item = &Arc<Account>> {
        let range = (after.map_or(Bound::Unbounded, |id| Bound::Excluded(*id)), Bound::Unbounded);
        self.accounts.range(range).map(|(_, account)| account)
    }

    /// Returns whether the account is the one that the cluster was started with. Only this account administers the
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

    /// Returns whether an account is open and has not changed since that index.
    pub(crate) fn account_unchanged_since(&self, id: AccountId, index: u64) -> bool {
        self.is_open(id) && self.accounts.get(&id).is_none_or(|account| account.changed_at <= index)
    }

    /// Returns whether the account that a command concerns is open. Commands of the cluster itself pass for closed
    /// accounts too: their keys are sealed anew, and the secrets and keys that they have deleted are removed.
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

    /// Notes that the root of an account has lost a credential.
    pub(crate) fn outdate_root(&mut self, index: u64, id: AccountId) {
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
            AccountChange::Close { window_days } => match self.changeable(id)?.state {
                AccountState::Open => AccountState::Closed { ends: self.time.plus_days(window_days) },
                _ => return Err(not_open(id).into()),
            },
            AccountChange::Reopen => match self.changeable(id)?.state {
                AccountState::Closed { .. } => AccountState::Open,
                _ => return Err(not_closed(id).into()),
            },
        };
        let account = Account { state: next, changed_at: index, ..self.changeable(id)?.as_ref().clone() };
        self.accounts.put(account);
        Ok(Applied::AccountChanged)
    }

    /// The account, if it can be changed.
    fn changeable(&self, id: AccountId) -> Result<&Arc<Account>, ApiError> {
        if self.is_first_account(id) {
            return Err(ApiError::new(ErrorCode::InvalidRequest, FIRST_ACCOUNT));
        }
        self.accounts.get(&id).ok_or_else(|| no_account(id))
    }

    fn create_account(&mut self, index: u64, id: AccountId, new: NewAccount) -> Outcome {
        let NewAccount { name, access_key_id, access_key_secret, root_certificate_uri } = new;
        let certificate = CertificateName::Uri(root_certificate_uri);
        if self.is_first_account(id) || self.accounts.contains_key(&id) {
            return Err(ApiError::new(ErrorCode::ResourceExists, id_is_taken(id)).into());
        }
        if self.accounts.len() >= limits::TENANT_ACCOUNTS {
            return Err(ApiError::new(ErrorCode::LimitExceeded, too_many()).into());
        }
        if self.binding(&certificate).is_some() {
            return Err(ApiError::new(ErrorCode::ResourceExists, CERTIFICATE_IS_BOUND).into());
        }
        if self.access_key(&access_key_id).is_some() {
            // The proposer draws another one.
            return Err(Refusal::Conflict);
        }
        let (uid, created) = (self.draw_uid(), self.time);
        let account = Account { uid, id, name, created, state: AccountState::Open, changed_at: index };
        self.accounts.put(account);
        let access_key = AccessKey {
            uid: self.draw_uid(),
            id: access_key_id,
            secret: access_key_secret,
            owner: Owner::Root(id),
            active: true,
            created,
            changed_at: index,
        };
        self.put_access_key(access_key);
        let (uid, holder) = (self.draw_uid(), Holder::Root(id));
        self.put_binding(Binding { uid, name: certificate, holder, pinned_ca: None, created, changed_at: index });
        Ok(Applied::AccountChanged)
    }
}

const FIRST_ACCOUNT: &str = "The account that the cluster was started with is always open.";
const CERTIFICATE_IS_BOUND: &str = "The account's root certificate is bound to somebody else.";

fn id_is_taken(id: AccountId) -> String {
    format!("There is an account {id}, or there was one: an id is given once.")
}

fn too_many() -> String {
    let most = limits::TENANT_ACCOUNTS;
    format!("There can be at most {most} accounts beside the first one, with those that were purged.")
}

fn no_account(id: AccountId) -> ApiError {
    ApiError::new(ErrorCode::ResourceNotFound, format!("There is no account {id}."))
}

fn not_open(id: AccountId) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, format!("The account {id} is closed already."))
}

fn not_closed(id: AccountId) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, format!("The account {id} is not closed, or its window has ended."))
}

impl Stored for Account {
    type Key = AccountId;

    fn key(&self) -> AccountId {
        self.id
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn check(&self, state: &State) -> Check {
        ensure(!state.is_first_account(self.id), "is the first one")?;
        ensure(self.created <= state.time, "is of the future")
    }
}
