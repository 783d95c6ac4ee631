//! The log indexes at which secrets have changed, and a memory of secrets that are gone: watches resume by them.
//!
//! A watcher that comes back tells the index up to which it knows everything. Each secret has the index of its last
//! change. Secrets that are gone have records of their own, bounded by number and by age.
//!
//! A command begins the history, when the first watcher comes. So a log that was written before gives the same state as
//! ever, on every node. A cluster that is made from a backup must begin another history, since its log gives the same
//! indexes to other changes.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use imbl::OrdSet;
use imbl::ordmap::DiffItem;
use types::{AccountId, Namespace, SecretArn, SecretName, Timestamp, limits};

use crate::outcome::{Applied, Outcome, Refusal};
use crate::secrets::secret::{Secret, SecretUid};
use crate::state::State;
use crate::store::table::{Check, Stored, Table, ensure};

/// The history of changes of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct History {
    /// Id of the history, drawn by the proposer. The indexes of another history mean nothing in this one.
    pub id: [u8; 16],
    /// Log index at which it began. Earlier changes are not known one by one.
    pub since: u64,
    /// Highest index of a removal that is forgotten; 0 if none is.
    pub forgotten_through: u64,
}

/// A secret or a replica that is gone.
#[derive(Clone, PartialEq, Eq)]
pub struct GoneSecret {
    /// Number of the secret.
    pub uid: SecretUid,
    /// Account and region.
    pub namespace: Namespace,
    /// Name of the secret, which another one may have by now.
    pub name: SecretName,
    /// ARN of the secret.
    pub arn: SecretArn,
    /// Time of the removal.
    pub removed: Timestamp,
    /// Log index of the removal.
    pub index: u64,
}

/// The beginning of a history, unless there is one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BeginHistory {
    /// Id of the history.
    pub id: [u8; 16],
}

debug_as_name!(GoneSecret);

/// The history, and the secrets that are gone since.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    /// `None` until a watcher has come.
    pub(crate) history: Option<Arc<History>>,
    pub(crate) gone: Table<GoneSecret>,
    /// Indexes of removals: made of the table, and kept nowhere else.
    by_index: OrdSet<(u64, SecretUid)>,
}

impl Changes {
    /// Lets removals that were loaded be found by their indexes.
    pub(crate) fn index(&mut self) {
        self.by_index = self.gone.values().map(|gone| (gone.index, gone.uid)).collect();
    }

    /// Remembers a removal, and forgets those that are more than `most` or too old by now.
    fn remember(&mut self, gone: GoneSecret, most: usize) {
        let now = gone.removed;
        self.by_index.insert((gone.index, gone.uid));
        self.gone.put(gone);
        while self.by_index.len() > most || self.is_oldest_outdated(now) {
            self.forget_oldest();
        }
    }

    /// Returns whether the oldest removal is too old at a time.
    pub(crate) fn is_oldest_outdated(&self, now: Timestamp) -> bool {
        let oldest = self.by_index.get_min().and_then(|(_, uid)| self.gone.get(uid));
        oldest.is_some_and(|gone| now.since(gone.removed) > limits::GONE_SECRET_AGE)
    }

    pub(crate) fn forget_oldest(&mut self) {
        let Some((index, uid)) = self.by_index.get_min().copied() else { return };
        self.forget(index, uid);
        if let Some(history) = &mut self.history {
            Arc::make_mut(history).forgotten_through = index;
        }
    }

    fn forget(&mut self, index: u64, uid: SecretUid) {
        self.by_index.remove(&(index, uid));
        self.gone.remove(&uid);
    }
}

impl State {
    /// The history of changes; `None` until a watcher has come.
    pub fn history(&self) -> Option<&History> {
        self.changes.history.as_deref()
    }

    /// A secret or a replica that is gone, while it is remembered.
    pub fn gone(&self, uid: SecretUid) -> Option<&Arc<GoneSecret>> {
        self.changes.gone.get(&uid)
    }

    /// Secrets and replicas that are gone since a log index, the first one first.
    pub fn gone_after(&self, index: u64) -> impl Iterator<Item = &Arc<GoneSecret>> {
        let later = (Excluded((index, SecretUid(u64::MAX))), Unbounded);
        self.changes.by_index.range(later).filter_map(|(_, uid)| self.changes.gone.get(uid))
    }

    /// Secrets and replicas that have come, changed or gone since an earlier state, reads excepted. Those that are gone
    /// are told as they were. The cost is that of the difference.
    pub fn secrets_changed_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = &'a Arc<Secret>> + use<'a> {
        let secrets = earlier.secrets.diff(&self.secrets).filter_map(changed);
        secrets.chain(earlier.replicas.shown.diff(&self.replicas.shown).filter_map(changed))
    }

    pub(crate) fn begin_history(&mut self, index: u64, command: &BeginHistory) -> Outcome {
        if self.cluster.is_none() {
            return Err(Refusal::Conflict);
        }
        let begun = || Arc::new(History { id: command.id, since: index, forgotten_through: 0 });
        self.changes.history.get_or_insert_with(begun);
        Ok(Applied::HistoryBegun)
    }

    /// Log index that a change gets which is being made; 0 before the history.
    pub(crate) const fn change_index(&self) -> u64 {
        if self.changes.history.is_some() { self.applying } else { 0 }
    }

    /// Gives a secret that is about to take its own place the indexes of its change.
    pub(crate) fn note_change(&self, next: &mut Secret) {
        let index = self.change_index();
        if index == 0 {
            return;
        }
        next.changed_at = index;
        let is_same = |before: &Arc<Secret>| (&before.labels, before.deletion) == (&next.labels, next.deletion);
        if !self.secrets.get(&next.uid).is_some_and(is_same) {
            next.value_changed_at = index;
        }
    }

    /// Remembers a secret that is gone. The watches of a closed account have ended for good.
    pub(crate) fn note_gone(&mut self, secret: &Secret) {
        let index = self.change_index();
        if index == 0 || !self.is_open(secret.namespace.account) {
            return;
        }
        let Secret { uid, namespace, name, arn, .. } = secret;
        let (namespace, name, arn) = (namespace.clone(), name.clone(), arn.clone());
        let gone = GoneSecret { uid: *uid, namespace, name, arn, removed: self.time, index };
        self.changes.remember(gone, limits::GONE_SECRETS);
    }

    /// Forgets the secrets of an account that is purged.
    pub(crate) fn forget_gone_of(&mut self, account: AccountId) {
        let of_account = |gone: &&Arc<GoneSecret>| gone.namespace.account == account;
        let gone: Vec<_> = self.changes.gone.values().filter(of_account).map(|gone| (gone.index, gone.uid)).collect();
        gone.into_iter().for_each(|(index, uid)| self.changes.forget(index, uid));
    }
}

fn changed<'a>(item: DiffItem<'a, 'a, SecretUid, Arc<Secret>>) -> Option<&'a Arc<Secret>> {
    match item {
        DiffItem::Add(_, secret) | DiffItem::Remove(_, secret) => Some(secret),
        DiffItem::Update { old: (_, old), new: (_, new) } => (old.changed_at != new.changed_at).then_some(new),
    }
}

impl Stored for History {
    type Key = ();

    fn key(&self) {}

    fn check(&self, state: &State) -> Check {
        ensure(state.changes.by_index.len() == state.changes.gone.len(), "knows of other removals than there are")
    }
}

impl Stored for GoneSecret {
    type Key = SecretUid;
    const IN_ORDER: bool = true;

    fn key(&self) -> SecretUid {
        self.uid
    }

    fn number(&self) -> u64 {
        self.uid.0
    }

    fn check(&self, state: &State) -> Check {
        ensure(self.uid.0 < state.next_uid, "has a number that was never drawn")?;
        ensure(state.secret(self.uid).is_none(), "is still there")?;
        ensure(state.history().is_some_and(|history| history.since < self.index), "is older than the history")?;
        ensure(state.changes.by_index.contains(&(self.index, self.uid)), "is not found by its index")
    }
}

#[cfg(test)]
mod tests {
    use types::Region;

    use super::*;

    fn gone(index: u64, hours: u64) -> GoneSecret {
        let namespace =
            Namespace { account: "123456789012".parse().unwrap(), region: Region::parse("us-east-1").unwrap() };
        let name = SecretName::parse(&format!("gone-{index}")).unwrap();
        let arn = SecretArn::new(&namespace, &name, "a1B2c3");
        let removed = Timestamp::from_millis(hours * 3_600_000);
        GoneSecret { uid: SecretUid(index), namespace, name, arn, removed, index }
    }

    fn changes() -> Changes {
        let history = History { id: [1; 16], since: 0, forgotten_through: 0 };
        Changes { history: Some(Arc::new(history)), ..Changes::default() }
    }

    fn known(changes: &Changes) -> (Vec<u64>, u64) {
        let indexes = changes.by_index.iter().map(|(index, _)| *index).collect();
        (indexes, changes.history.as_ref().unwrap().forgotten_through)
    }

    #[test]
    fn the_oldest_removals_are_forgotten_by_number() {
        let mut changes = changes();
        (1..=5).for_each(|index| changes.remember(gone(index, 0), 3));
        assert_eq!(known(&changes), (vec![3, 4, 5], 2));
        assert_eq!(changes.gone.len(), 3);
        let mut loaded = Changes { by_index: OrdSet::new(), ..changes.clone() };
        loaded.index();
        assert_eq!(loaded, changes);
    }

    #[test]
    fn removals_are_forgotten_by_age() {
        let days = 24;
        let mut changes = changes();
        for (index, hours) in [(1, 0), (2, days), (3, 30 * days), (4, 31 * days + 1)] {
            changes.remember(gone(index, hours), 100);
        }
        assert_eq!(known(&changes), (vec![3, 4], 2));
    }
}
