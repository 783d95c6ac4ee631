//! Purges a closed account in batches of bounded size.
//!
//! Every kind of state record that belongs to an account must be deleted here.

use std::sync::Arc;

use types::{AccountId, Namespace, Region, Timestamp, limits};

use super::{Account, AccountState, PurgeAccount};
use crate::outcome::Applied;
use crate::secrets::secret::SecretUid;
use crate::state::State;

impl State {
    /// Returns the accounts to purge: those whose recovery window ends at or before `at`, and those already partly
    /// purged.
    pub fn accounts_due(&self, at: Timestamp) -> impl Iterator<Item = AccountId> {
        let is_due = move |account: &&Arc<Account>| match account.state {
            AccountState::Closed { ends } => ends <= at,
            AccountState::Purging => true,
            AccountState::Open | AccountState::Purged => false,
        };
        self.accounts.values().filter(is_due).map(|account| account.id)
    }

    /// Deletes one batch of data from an account whose recovery window has expired. After the last batch, only the
    /// account record remains, to reserve its ID.
    ///
    /// As with deleted secrets, the window must have expired according to both the leader that appended the command and
    /// the quorum that agreed on `not_after`.
    pub(crate) fn purge_account(&mut self, index: u64, command: &PurgeAccount) -> Applied {
        let now = self.stamped.min(command.not_after);
        let Some(account) = self.accounts.get(&command.account).cloned() else { return Applied::Purged };
        let has_ended = match account.state {
            AccountState::Closed { ends } => ends <= now,
            AccountState::Purging => true,
            AccountState::Open | AccountState::Purged => false,
        };
        if !has_ended || self.is_paused_after_restore() {
            return Applied::Purged;
        }
        let mut remaining = limits::PURGED_PER_COMMAND;
        remaining -= self.purge_secrets_of(account.id, remaining);
        remaining -= self.destroy_keys_of(index, account.id, remaining);
        remaining -= self.purge_identities_of(account.id, remaining);
        remaining -= self.purge_monitoring_of(account.id, remaining);
        remaining -= self.purge_passwords_of(account.id, remaining);
        let state = if remaining > 0 { AccountState::Purged } else { AccountState::Purging };
        if state == AccountState::Purged {
            self.purge_root_of(account.id);
            self.purge_rotators_of(account.id);
            self.purge_sso_of(account.id);
            self.sign_ins.deleted.retain(|deleted| deleted.account != account.id);
            self.purge_tombstones_of(account.id);
        }
        let next = Account { state, changed_at: index, ..account.as_ref().clone() };
        self.accounts.put(next);
        Applied::Purged
    }

    /// Deletes up to `at_most` of an account's secrets with their replicas, and returns the count.
    fn purge_secrets_of(&mut self, account: AccountId, at_most: usize) -> usize {
        // "-" sorts before every region name.
        let first = Region::parse("-").map(|region| Namespace { account, region });
        let behind = first.into_iter().flat_map(|first| self.namespaces.range(first..));
        let there = behind.take_while(|(namespace, _)| namespace.account == account);
        // A replica is deleted with its primary, which is in another region of the same account.
        let found = there.flat_map(|(_, index)| index.by_creation.iter()).take(at_most);
        let mut primaries: Vec<SecretUid> = found.map(|uid| self.primary_of(*uid)).collect();
        let count = primaries.len();
        primaries.sort_unstable();
        primaries.dedup();
        for secret in primaries {
            self.drop_replicas_of(secret);
            if let Some(secret) = self.secrets.get(&secret).cloned() {
                self.purge(&secret);
            }
        }
        count
    }
}
