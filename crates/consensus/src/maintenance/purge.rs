//! The purge of deleted secrets, keys and accounts whose windows are over, planned on the state and proposed by the
//! leader.
//!
//! Log time would not do, since one leader with a wrong clock moves it for ever. The time comes from the clocks of a
//! quorum (`clocks`) and, when the command is appended, from the clock of the leader that appends it; `apply` compares
//! every secret, every key and every account with both.
//!
//! Nothing but the count of checks is kept between two turns, so a new leader goes on where the last one stopped.
//!
//! What remains: the end of a window is written in log time. A leader whose clock was ahead makes the windows that are
//! set from then on longer, never shorter.

use std::collections::BTreeSet;
use std::sync::Weak;
use std::time::{Duration, Instant};

use state::{Command, EncryptionKey, Purge, PurgeAccount, PurgeKeys, Secret, SecretUid, State};
use types::{AccountId, KeyId, Timestamp, limits};

use crate::maintenance::clock_agreement::Agreement;
use crate::replica::{Inner, Replica};
use crate::write::propose::ProposeError;

/// Pause between two looks of the leader for windows that have ended.
const LOOK_EVERY: Duration = Duration::from_secs(20);
/// Pause between two commands while more is due. With the size of a command it bounds how much of the log and of the
/// processors a purge takes.
const PAUSE: Duration = Duration::from_millis(100);

/// A secret or a key that a purge has ended, as it was before.
#[derive(Clone, Copy, Debug)]
pub enum Purged<'a> {
    /// A secret with all versions.
    Secret(&'a Secret),
    /// A key with all material.
    Key(&'a EncryptionKey),
}

/// Takes what this node has purged as the leader. It must not block.
pub(crate) type Witness = Box<dyn Fn(Purged<'_>) + Send + Sync>;

impl Replica {
    /// Tells of every secret and key that this node purges as the leader, those of closed accounts excepted.
    pub fn witness_purges(&self, witness: impl Fn(Purged<'_>) + Send + Sync + 'static) {
        // There is one service in a node.
        let _first = self.inner.purge_witness.set(Box::new(witness));
    }
}

/// Looks until the replica is gone.
pub(crate) async fn run(inner: Weak<Inner>) {
    let (mut agreement, mut pause) = (Agreement::default(), LOOK_EVERY);
    loop {
        tokio::time::sleep(pause).await;
        let Some(inner) = inner.upgrade() else { return };
        if inner.has_stopped() || inner.expelled().is_some() {
            return;
        }
        pause = if inner.purge_due(&mut agreement).await { PAUSE } else { LOOK_EVERY };
    }
}

/// The objects of the next commands: secrets, keys and an account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Due {
    pub(crate) secrets: Vec<SecretUid>,
    pub(crate) keys: Vec<KeyId>,
    /// The next account to purge. One command purges only a part of it.
    pub(crate) account: Option<AccountId>,
}

impl Due {
    pub(crate) fn is_empty(&self) -> bool {
        self.secrets.is_empty() && self.keys.is_empty() && self.account.is_none()
    }
}

pub(crate) fn plan(state: &State, now: Timestamp) -> Due {
    let secrets = state.due(now).take(limits::PURGED_PER_COMMAND).collect();
    // First those that are gone but for grants: a command ends so many of them and no more.
    let keys = state.gone_keys_with_grants().chain(state.keys_due(now));
    let keys = keys.take(limits::KEYS_PURGED_PER_COMMAND).collect();
    Due { secrets, keys, account: state.accounts_due(now).next() }
}

impl Inner {
    /// One turn, which does nothing on a node that does not lead. Returns whether more is due that the next turn can
    /// purge at once.
    pub(crate) async fn purge_due(&self, agreement: &mut Agreement) -> bool {
        let published = self.publisher.current();
        let is_due = !published.state.is_held() && !plan(&published.state, self.clock.now()).is_empty();
        if self.leader() != Some(self.id) || !is_due {
            *agreement = Agreement::default();
            return false;
        }
        let checked = self.agreed_time().await;
        if checked.is_none() {
            tracing::warn!("the clocks of too few nodes agree with this leader's: nothing is purged or destroyed");
        }
        match agreement.after(checked) {
            Some(now) => self.purge_until(now).await,
            None => false,
        }
    }

    /// Purges all that is due at that moment. Returns whether there is more: the clocks are compared again before long.
    async fn purge_until(&self, now: Timestamp) -> bool {
        let end = Instant::now() + LOOK_EVERY;
        let (mut secrets, mut keys, mut accounts) = (0, 0, BTreeSet::new());
        let has_more = loop {
            let published = self.publisher.current();
            let due = plan(&published.state, now);
            if due.is_empty() {
                break false;
            }
            if let Err(error) = self.purge_some(&due, now, published.applied_index).await {
                tracing::warn!(%error, "what was deleted is not purged yet");
                break false;
            }
            self.tell_purged(&due, &published.state, &self.publisher.current().state);
            secrets += due.secrets.len();
            keys += due.keys.len();
            accounts.extend(due.account);
            if Instant::now() >= end {
                break true;
            }
            tokio::time::sleep(PAUSE).await;
        };
        if secrets + keys + accounts.len() > 0 {
            tracing::info!(secrets, keys, ?accounts, "what was deleted is purged");
        }
        has_more
    }

    /// Tells of the secrets and keys that the second state does not have any more.
    fn tell_purged(&self, due: &Due, before: &State, after: &State) {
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

    async fn purge_some(&self, due: &Due, not_after: Timestamp, decided_at: u64) -> Result<(), NotPurged> {
        let Due { secrets, keys, account } = due.clone();
        let commands = [
            (!secrets.is_empty()).then_some(Command::Purge(Purge { secrets, not_after })),
            (!keys.is_empty()).then_some(Command::PurgeKeys(PurgeKeys { keys, not_after })),
            account.map(|account| Command::PurgeAccount(PurgeAccount { account, not_after })),
        ];
        for command in commands.into_iter().flatten() {
            if self.propose_own(command, decided_at, limits::REQUEST_DEADLINE).await?.outcome.is_err() {
                return Err(NotPurged::Refused);
            }
        }
        Ok(())
    }
}

/// Reasons why nothing more is purged in a turn.
#[derive(Debug, thiserror::Error)]
enum NotPurged {
    #[error("the state has changed meanwhile")]
    Refused,
    #[error(transparent)]
    NotProposed(#[from] ProposeError),
}
