//! Reports that this node was evicted or conflicts with another history of its cluster.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use types::NodeId;

use crate::base::data_dir::node_file::DataDirError;
use crate::base::eligibility::conflict::Conflict;
use crate::base::eligibility::eviction::EvictionReason;
use crate::base::transport::errors::PeerError;
use crate::replica::Replica;

impl Replica {
    /// Returns why this node cannot serve requests, if it has found that it does not belong to its cluster.
    pub fn eviction_reason(&self) -> Option<EvictionReason> {
        let is_other = self.inner.handles.eviction.is_other.load(Ordering::Relaxed);
        let other = (is_other && self.inner.handles.view.members().is_empty()).then_some(EvictionReason::OtherData);
        self.inner.handles.eviction.current().or(other)
    }

    /// Returns why this node is no longer a member, given the errors of one request to each peer. Such a node's view of
    /// the membership is stale, and it may not have polled the voters yet.
    pub fn eviction_reason_given<'a>(&self, errors: impl IntoIterator<Item = &'a PeerError>) -> Option<EvictionReason> {
        let is_removed = is_removal_confirmed(self.id(), &self.voter_ids(), errors);
        self.eviction_reason().or(is_removed.then_some(EvictionReason::Removed))
    }

    /// Resolves when this node's data directory must never be used again, because it is a stale copy or because the
    /// cluster was restored from a backup without this node. Returns the error that the process should exit with.
    pub async fn tombstoned(&self) -> DataDirError {
        let mut tombstone = self.inner.handles.boots.tombstone.subscribe();
        let reason = tombstone.wait_for(Option::is_some).await.ok().and_then(|reason| *reason);
        match reason {
            Some(reason) => self.inner.handles.boots.dir.lock().startup_error(reason),
            None => std::future::pending().await,
        }
    }

    /// Returns the address of a node of another history that is serving requests, if one was found.
    pub fn split_brain_peer(&self) -> Option<String> {
        self.history_conflict().filter(|conflict| conflict.other_serves).map(|conflict| conflict.address)
    }

    pub fn history_conflict(&self) -> Option<Conflict> {
        self.inner.handles.lease.conflicts.current()
    }
}

/// Returns whether most of the other voters report that node `own` was removed. A minority may belong to another
/// history of the cluster.
fn is_removal_confirmed<'a>(
    own: NodeId,
    voters: &BTreeSet<NodeId>,
    errors: impl IntoIterator<Item = &'a PeerError>,
) -> bool {
    let claims =
        errors.into_iter().filter(|error| matches!(error, PeerError::CallerRemoved(id) if voters.contains(id)));
    2 * claims.count() > voters.iter().filter(|id| **id != own).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minority_cannot_declare_a_node_removed() {
        let is_confirmed = |voters: u64, claims: &[u64]| {
            let errors: Vec<_> = claims.iter().map(|id| PeerError::CallerRemoved(NodeId(*id))).collect();
            is_removal_confirmed(NodeId(1), &(1..=voters).map(NodeId).collect(), &errors)
        };
        assert!(!is_confirmed(3, &[3]) && !is_confirmed(3, &[3, 4]) && !is_confirmed(5, &[4, 5]));
        assert!(is_confirmed(2, &[2]) && is_confirmed(3, &[2, 3]) && is_confirmed(5, &[3, 4, 5]));
    }
}
