//! Date-ordered indexes of a region's secrets, for sorted listings.
//!
//! The state does not maintain these indexes: every write would have to update them on every node, and such listings
//! are rare. A node builds an index on demand, then updates it for later states at a cost proportional to the changes.

use std::ops::Bound;
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use imbl::{OrdMap, OrdSet};
use types::{Namespace, Timestamp};

use crate::secrets::secret::{Secret, SecretUid};
use crate::state::State;
use crate::store::table::BoxedIter;

/// A date that secrets can be sorted by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SecretDate {
    /// `LastChangedDate`.
    Changed,
    /// `LastAccessedDate`. Secrets that were never read sort first.
    Accessed,
}

/// A position in a date order. Secrets with the same date are in creation order.
pub type DatePosition = (Option<Timestamp>, SecretUid);

impl SecretDate {
    pub fn position_of(self, secret: &Secret) -> DatePosition {
        match self {
            Self::Changed => (Some(secret.last_changed), secret.uid),
            Self::Accessed => (secret.last_accessed, secret.uid),
        }
    }
}

/// The secrets and replicas of one account and region in a given state, sorted by date. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DateOrder {
    namespace: Namespace,
    date: SecretDate,
    positions: OrdSet<DatePosition>,
    /// The secrets and replicas of all accounts in that state, retained to diff against later states.
    secrets: OrdMap<SecretUid, Arc<Secret>>,
    replicas: OrdMap<SecretUid, Arc<Secret>>,
}

/// A secret before and after a change. Either side is `None` if the secret did not exist at that point.
type Changed<'a> = (Option<&'a Arc<Secret>>, Option<&'a Arc<Secret>>);

/// Builds a [`DateOrder`] one secret at a time, so that the caller can yield between steps.
pub struct DateOrdering<'a> {
    order: DateOrder,
    changes: BoxedIter<'a, Changed<'a>>,
}

impl DateOrder {
    /// Starts building the order for `state`.
    pub fn of<'a>(state: &'a State, namespace: &Namespace, date: SecretDate) -> DateOrdering<'a> {
        let uids = state.namespace(namespace).into_iter().flat_map(|index| &index.by_creation);
        let order = Self {
            namespace: namespace.clone(),
            date,
            positions: OrdSet::new(),
            secrets: state.secrets.clone(),
            replicas: state.replicas.shown.clone(),
        };
        DateOrdering { order, changes: Box::new(uids.map(|uid| (None, state.secret(*uid)))) }
    }

    /// Starts updating the order to `state`. Takes one step for each secret that differs, in any account.
    pub fn update_to<'a>(&'a self, state: &'a State) -> DateOrdering<'a> {
        let secrets = &state.secrets;
        let replicas = &state.replicas.shown;
        let changes = self.secrets.diff(secrets).chain(self.replicas.diff(replicas)).map(move |item| match item {
            DiffItem::Add(_, new) => (None, Some(new)),
            DiffItem::Update { old: (_, old), new: (_, new) } => (Some(old), Some(new)),
            // A promoted replica leaves the replica map but still exists as a secret.
            DiffItem::Remove(uid, old) => (Some(old), state.secret(*uid)),
        });
        let order = Self { secrets: secrets.clone(), replicas: replicas.clone(), ..self.clone() };
        DateOrdering { order, changes: Box::new(changes) }
    }

    pub const fn namespace(&self) -> &Namespace {
        &self.namespace
    }

    pub const fn date(&self) -> SecretDate {
        self.date
    }

    pub fn len(&self) -> usize {
        self.positions.len()
    }

    pub fn is_empty(&self) -> bool {
        self.positions.is_empty()
    }

    /// Returns the secrets after `position`, or those before it in reverse order if `descending` is set.
    pub fn secrets_from(&self, position: Option<DatePosition>, descending: bool) -> BoxedIter<'_, SecretUid> {
        let position = position.map_or(Bound::Unbounded, Bound::Excluded);
        if descending {
            Box::new(self.positions.range((Bound::Unbounded, position)).rev().map(|(_, uid)| *uid))
        } else {
            Box::new(self.positions.range((position, Bound::Unbounded)).map(|(_, uid)| *uid))
        }
    }
}

impl DateOrdering<'_> {
    /// Processes one secret. Returns `false` when none are left.
    pub fn step(&mut self) -> bool {
        let Some((before, after)) = self.changes.next() else { return false };
        let DateOrder { namespace, date, positions, .. } = &mut self.order;
        let position = |secret: Option<&Arc<Secret>>| {
            secret.filter(|secret| secret.namespace == *namespace).map(|secret| date.position_of(secret))
        };
        let before = position(before);
        let after = position(after);
        if before != after {
            if let Some(before) = &before {
                positions.remove(before);
            }
            if let Some(after) = after {
                positions.insert(after);
            }
        }
        true
    }

    /// Returns the order. Call this only after `step` has returned `false`.
    pub fn finish(self) -> DateOrder {
        self.order
    }
}

impl std::fmt::Debug for DateOrdering<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DateOrdering")
    }
}
