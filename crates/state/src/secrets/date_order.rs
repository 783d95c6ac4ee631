//! The secrets of a region in the order of a date, for listings.
//!
//! No state keeps such an order: every write of a secret would have to move it there, on each node, for listings that
//! hardly anybody asks for. An order is made of one state for a node that is asked, and then follows later states at
//! the cost of what has changed.

use std::ops::Bound;
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use imbl::{OrdMap, OrdSet};
use types::{Namespace, Timestamp};

use crate::secrets::secret::{Secret, SecretUid};
use crate::state::State;
use crate::store::table::Each;

/// Dates that secrets are listed by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SecretDate {
    /// LastChangedDate.
    Changed,
    /// LastAccessedDate; a secret that was never read comes first.
    Accessed,
}

/// A place in an order. Secrets of one date are in the order of their creation.
pub type DatedPlace = (Option<Timestamp>, SecretUid);

impl SecretDate {
    /// The place of a secret.
    pub fn place_of(self, secret: &Secret) -> DatedPlace {
        match self {
            Self::Changed => (Some(secret.last_changed), secret.uid),
            Self::Accessed => (secret.last_accessed, secret.uid),
        }
    }
}

/// All secrets and replicas of an account in a region, in the order of a date on one state. A clone costs nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DateOrder {
    namespace: Namespace,
    date: SecretDate,
    places: OrdSet<DatedPlace>,
    /// The secrets and the replicas of all accounts on that state, to tell what has changed.
    secrets: OrdMap<SecretUid, Arc<Secret>>,
    replicas: OrdMap<SecretUid, Arc<Secret>>,
}

/// A secret before and after a change; absent where it was not there.
type Changed<'a> = (Option<&'a Arc<Secret>>, Option<&'a Arc<Secret>>);

/// An order that is being made, secret by secret, so that its maker can let others run in between.
pub struct DateOrdering<'a> {
    made: DateOrder,
    changes: Each<'a, Changed<'a>>,
}

impl DateOrder {
    /// Begins the order of a state.
    pub fn of<'a>(state: &'a State, namespace: &Namespace, date: SecretDate) -> DateOrdering<'a> {
        let uids = state.namespace(namespace).into_iter().flat_map(|index| &index.by_creation);
        let made = Self {
            namespace: namespace.clone(),
            date,
            places: OrdSet::new(),
            secrets: state.secrets.clone(),
            replicas: state.replicas.shown.clone(),
        };
        DateOrdering { made, changes: Box::new(uids.map(|uid| (None, state.secret(*uid)))) }
    }

    /// Begins the order of another state. There is a step for each secret of any account that differs.
    pub fn following<'a>(&'a self, state: &'a State) -> DateOrdering<'a> {
        let (secrets, replicas) = (&state.secrets, &state.replicas.shown);
        let changes = self.secrets.diff(secrets).chain(self.replicas.diff(replicas)).map(move |item| match item {
            DiffItem::Add(_, new) => (None, Some(new)),
            DiffItem::Update { old: (_, old), new: (_, new) } => (Some(old), Some(new)),
            // A replica that becomes a secret of its own is gone from one map only.
            DiffItem::Remove(uid, old) => (Some(old), state.secret(*uid)),
        });
        let made = Self { secrets: secrets.clone(), replicas: replicas.clone(), ..self.clone() };
        DateOrdering { made, changes: Box::new(changes) }
    }

    /// The account and region.
    pub const fn namespace(&self) -> &Namespace {
        &self.namespace
    }

    /// The date.
    pub const fn date(&self) -> SecretDate {
        self.date
    }

    /// Number of secrets.
    pub fn len(&self) -> usize {
        self.places.len()
    }

    /// Returns whether there is no secret.
    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// The secrets behind a place, or before it from the newest date back.
    pub fn secrets_from(&self, place: Option<DatedPlace>, descending: bool) -> Each<'_, SecretUid> {
        let place = place.map_or(Bound::Unbounded, Bound::Excluded);
        if descending {
            Box::new(self.places.range((Bound::Unbounded, place)).rev().map(|(_, uid)| *uid))
        } else {
            Box::new(self.places.range((place, Bound::Unbounded)).map(|(_, uid)| *uid))
        }
    }
}

impl DateOrdering<'_> {
    /// Places one more secret; false once all are in their places.
    pub fn step(&mut self) -> bool {
        let Some((before, after)) = self.changes.next() else { return false };
        let DateOrder { namespace, date, places, .. } = &mut self.made;
        let place = |secret: Option<&Arc<Secret>>| {
            secret.filter(|secret| secret.namespace == *namespace).map(|secret| date.place_of(secret))
        };
        let (before, after) = (place(before), place(after));
        if before != after {
            before.iter().for_each(|before| _ = places.remove(before));
            after.into_iter().for_each(|after| _ = places.insert(after));
        }
        true
    }

    /// The order, once no step is left.
    pub fn finish(self) -> DateOrder {
        self.made
    }
}

impl std::fmt::Debug for DateOrdering<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DateOrdering")
    }
}
