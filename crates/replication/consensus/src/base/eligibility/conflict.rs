//! What this node knows about another live history of its cluster. [Fencing](crate::protocol::restore::fencing) decides
//! who waits.
//!
//! Nothing here is stored. A conflict lasts only while the other side responds, so stopping either side resolves it.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// How long a notification counts. It covers a few lost ones, or a restart of their sender.
const NOTIFICATION_LIFETIME: Duration = Duration::from_secs(15);

/// A node of another history that holds, or may hold, changes that this history lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    pub address: String,
    pub other_serves: bool,
    /// True if this node refuses requests and Raft messages because of the conflict.
    pub must_wait: bool,
}

/// How this node learned of a conflict.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Evidence {
    Survey,
    SentNotification,
    ReceivedNotification,
}

/// The latest result for each kind of [`Evidence`].
#[derive(Default)]
pub(crate) struct Conflicts(Mutex<[Option<Entry>; 3]>);

struct Entry {
    conflict: Conflict,
    expires: Option<Instant>,
}

impl Conflicts {
    /// Returns the conflict with the greatest effect.
    pub(crate) fn current(&self) -> Option<Conflict> {
        let entries = self.0.lock();
        entries.iter().flatten().filter_map(Entry::unexpired).max_by_key(|conflict| conflict.rank()).cloned()
    }

    pub(crate) fn must_wait(&self) -> bool {
        self.0.lock().iter().flatten().filter_map(Entry::unexpired).any(|conflict| conflict.must_wait)
    }

    pub(crate) fn record(&self, evidence: Evidence, conflict: Option<Conflict>) {
        let before = self.current().map(|conflict| conflict.must_wait);
        let expires =
            matches!(evidence, Evidence::ReceivedNotification).then(|| Instant::now() + NOTIFICATION_LIFETIME);
        {
            let slot = &mut self.0.lock()[evidence as usize];
            // Notifications have many senders, and one must not lift the wait that another has imposed.
            let known = slot.as_ref().and_then(Entry::unexpired).filter(|_| expires.is_some());
            if known.map(Conflict::rank) <= conflict.as_ref().map(Conflict::rank) {
                *slot = conflict.map(|conflict| Entry { conflict, expires });
            }
        }
        match self.current().filter(|conflict| Some(conflict.must_wait) != before) {
            Some(Conflict { address, must_wait: true, .. }) => tracing::error!(
                address,
                "history conflict: another history of this cluster is running after a restore or recovery, so this \
                 node refuses requests. Stop the nodes of the history that you do not want"
            ),
            Some(Conflict { address, .. }) => tracing::error!(
                address,
                "history conflict: another history of this cluster is running after a restore or recovery, but this \
                 node keeps serving. Stop the nodes of the history that you do not want"
            ),
            None => {}
        }
    }
}

impl Conflict {
    pub(crate) const fn rank(&self) -> (bool, bool) {
        (self.must_wait, self.other_serves)
    }
}

impl Entry {
    fn unexpired(&self) -> Option<&Conflict> {
        self.expires.is_none_or(|expires| Instant::now() < expires).then_some(&self.conflict)
    }
}
