//! Divergence detection: members compute a digest of the state once an hour and compare it with their peers.
//!
//! The digest is taken at the first entry of each hour of log time, which is the same entry on every node. No command
//! is needed to agree on an index. A mismatch indicates a software bug or a hardware fault. The nodes keep running and
//! report it in logs and metrics, and the cluster's level is not raised.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tasks::Ticker;
use types::NodeId;

use crate::base::raft::digests::Digests;
use crate::protocol::maintenance::upgrade::Upgrades;

/// Interval between comparisons. Peers finish computing their digests at different times.
const COMPARE_INTERVAL: Duration = Duration::from_mins(1);

/// Computes and compares digests until the replica is dropped.
pub(crate) async fn run(ticker: Ticker<Upgrades>, digests: Arc<Digests>) {
    loop {
        let is_due = tokio::time::timeout(COMPARE_INTERVAL, digests.is_due.notified()).await.is_ok();
        if is_due {
            digests.compute().await;
            continue;
        }
        let Some(upgrades) = ticker.owner() else { return };
        upgrades.compare_digests().await;
    }
}

impl Upgrades {
    /// Compares this node's last digest with each member that has a digest for the same index, and returns the members
    /// that differ. For the other members, the result of the previous comparison is kept.
    pub(crate) async fn compare_digests(&self) -> BTreeSet<NodeId> {
        let digests = &self.publisher.digests;
        let Some(own) = digests.last() else { return BTreeSet::new() };
        let members = self.view.members();
        let others = members.keys().copied().filter(|id| *id != self.id);
        let reported = join_all(
            others.map(|id| async move { Some((id, self.calls.peer_status_of(id).await.ok()?.status.digest?)) }),
        );
        let reported = reported.await.into_iter().flatten();
        let mut differing = digests.differing.lock();
        differing.retain(|id| members.contains_key(id));
        for (id, other) in reported.filter(|(_, other)| other.index == own.index) {
            if other == own {
                differing.remove(&id);
            } else if differing.insert(id) {
                tracing::error!(
                    peer = %id,
                    index = own.index,
                    "a peer's state differs from this node's. Run `conclave cluster digest` to find the node that \
                     diverged, keep its data directory, and replace it"
                );
            }
        }
        differing.clone()
    }
}
