//! Purges deleted secrets, keys and accounts whose recovery windows have expired. The leader plans each purge from the
//! state and proposes it.
//!
//! Log time is unsuitable as the cutoff, because a wrong clock may have pushed it into the future. The cutoff
//! comes from the clocks of a quorum, and the command is also timestamped by the leader that appends it. `apply` checks
//! every secret, key and account against both times.
//!
//! Only the count of clock checks is carried between passes, so a new leader resumes where the previous one stopped.
//!
//! Limitation: the expiry of a window is stored in log time. While that is in the future, new windows are longer
//! than requested, until the time is repaired.

use std::collections::BTreeSet;
use std::time::Duration;

use state::{Command, EncryptionKey, Purge, PurgeAccount, PurgeKeys, Secret, SecretUid, State};
use tasks::Ticker;
use tokio::time::Instant;
use types::{AccountId, KeyId, Timestamp, limits};

use crate::protocol::maintenance::Cleanup;
use crate::protocol::write::propose::ProposeError;

/// How often the leader checks for expired windows.
const POLL_INTERVAL: Duration = Duration::from_secs(20);
/// Delay between commands while more purges are due. Together with the command size, this bounds the log bandwidth and
/// CPU that a purge uses.
const PAUSE: Duration = Duration::from_millis(100);
/// Number of consecutive passes in which the clocks of a quorum must agree with the leader's.
pub(crate) const CHECKS: u32 = 3;

/// A purged secret or key, as it was before the purge.
#[derive(Clone, Copy, Debug)]
pub enum Purged<'a> {
    /// A secret with all its versions.
    Secret(&'a Secret),
    /// A key with all its key material.
    Key(&'a EncryptionKey),
}

/// Callback for each object that this node purges as the leader. Must not block.
pub(crate) type PurgeObserver = Box<dyn Fn(Purged<'_>) + Send + Sync>;

/// Runs purges periodically until the replica is dropped.
pub(crate) async fn run(ticker: Ticker<Cleanup>) {
    let mut agreements = 0;
    let mut pause = POLL_INTERVAL;
    while let Some(cleanup) = ticker.after(pause).await {
        pause = if cleanup.purge_due(&mut agreements).await { PAUSE } else { POLL_INTERVAL };
    }
}

/// The secrets, keys and account to purge next.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PurgePlan {
    pub(crate) secrets: Vec<SecretUid>,
    pub(crate) keys: Vec<KeyId>,
    /// The next account to purge. Each command purges only part of the account.
    pub(crate) account: Option<AccountId>,
}

impl PurgePlan {
    pub(crate) fn is_empty(&self) -> bool {
        self.secrets.is_empty() && self.keys.is_empty() && self.account.is_none()
    }
}

pub(crate) fn plan(state: &State, now: Timestamp) -> PurgePlan {
    let secrets = state.due(now).take(limits::PURGED_PER_COMMAND).collect();
    // Start with destroyed keys that still have grants, since each command removes only a limited number of grants.
    let keys = state.destroyed_keys_with_grants().chain(state.keys_due(now));
    let keys = keys.take(limits::KEYS_PURGED_PER_COMMAND).collect();
    PurgePlan { secrets, keys, account: state.accounts_due(now).next() }
}

impl Cleanup {
    /// Runs one purge pass, which does nothing unless this node is the leader. Returns whether more resources are due
    /// and can be purged immediately. `agreements` counts the consecutive passes in which the clocks agreed.
    pub(crate) async fn purge_due(&self, agreements: &mut u32) -> bool {
        let published = self.publisher.current();
        let cutoff = self.clock.cutoff();
        let is_due =
            !published.state.is_paused_after_restore() && !plan(&published.state, cutoff.for_deletion()).is_empty();
        let earlier = std::mem::take(agreements);
        if self.view.leader() != Some(self.id) || !is_due {
            return false;
        }
        let Some(agreed) = self.voter_poll.agreed_time() else {
            tracing::warn!(
                "too few nodes have clocks that agree with the leader's clock; not purging secrets or destroying keys"
            );
            return false;
        };
        *agreements = CHECKS.min(earlier + 1);
        *agreements == CHECKS && self.purge_until(cutoff.no_later_than(agreed).for_deletion()).await
    }

    /// Purges everything that is due at `now`, stopping periodically so that the clocks are compared again. Returns
    /// whether anything remains to be purged.
    async fn purge_until(&self, now: Timestamp) -> bool {
        let end = Instant::now() + POLL_INTERVAL;
        let mut secrets = 0;
        let mut keys = 0;
        let mut accounts = BTreeSet::new();
        let has_more = loop {
            let published = self.publisher.current();
            let due = plan(&published.state, now);
            if due.is_empty() {
                break false;
            }
            if let Err(error) = self.purge_batch(&due, now, published.applied_index).await {
                tracing::warn!(%error, "cannot purge deleted resources yet");
                break false;
            }
            self.notify_purged(&due, &published.state, &self.publisher.current().state);
            secrets += due.secrets.len();
            keys += due.keys.len();
            accounts.extend(due.account);
            if Instant::now() >= end {
                break true;
            }
            tokio::time::sleep(PAUSE).await;
        };
        if secrets + keys + accounts.len() > 0 {
            tracing::info!(secrets, keys, ?accounts, "purged deleted resources");
        }
        has_more
    }

    /// Invokes the purge callback for the secrets and keys that are in `before` but not in `after`.
    fn notify_purged(&self, due: &PurgePlan, before: &State, after: &State) {
        let Some(witness) = self.purge_witness.get() else { return };
        let secrets = due.secrets.iter().filter(|uid| after.secret(**uid).is_none());
        for secret in secrets.filter_map(|uid| before.secret(*uid)) {
            witness(Purged::Secret(secret));
        }
        let keys = due.keys.iter().filter(|id| after.encryption_key(id).is_none());
        for key in keys.filter_map(|id| before.encryption_key(id)) {
            witness(Purged::Key(key));
        }
    }

    async fn purge_batch(&self, due: &PurgePlan, not_after: Timestamp, decided_at: u64) -> Result<(), PurgeError> {
        let PurgePlan { secrets, keys, account } = due.clone();
        let commands = [
            (!secrets.is_empty()).then_some(Command::Purge(Purge { secrets, not_after })),
            (!keys.is_empty()).then_some(Command::PurgeKeys(PurgeKeys { keys, not_after })),
            account.map(|account| Command::PurgeAccount(PurgeAccount { account, not_after })),
        ];
        for command in commands.into_iter().flatten() {
            if self.writes.propose_as_system(command, decided_at, limits::REQUEST_DEADLINE).await?.outcome.is_err() {
                return Err(PurgeError::Refused);
            }
        }
        Ok(())
    }
}

/// Why a purge pass stopped early.
#[derive(Debug, thiserror::Error)]
enum PurgeError {
    #[error("the state changed concurrently")]
    Refused,
    #[error(transparent)]
    NotProposed(#[from] ProposeError),
}
