//! Keeps the trust roots for peer certificates in step with the replicated state.
//!
//! The node CAs and pinned keys are in the replicated state, and each node uses its local copy. At startup, that copy
//! may be older than the trust roots that the node last used, so the node trusts both sets until it has caught up.
//!
//! The leader drops the previous CA once every member has a certificate from the new CA.

use std::sync::Arc;
use std::time::Duration;

use net::tls::PeerDialer;
use state::{AuthorityRole, Command, DropAuthority};
use tasks::Ticker;
use types::NodeId;

use crate::base::raft::state_machine::{Published, Publisher};
use crate::base::raft::view::RaftView;
use crate::base::transport::trust::{PeerTrust, apply_trust};
use crate::protocol::handles::Handles;
use crate::protocol::read::Reads;
use crate::protocol::write::Writes;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for dropping the previous CA. The next poll retries.
const DROP_TIMEOUT: Duration = Duration::from_secs(5);

/// Once this node has caught up, takes its trust roots only from the replicated state and keeps them in sync. Runs
/// until the replica is dropped.
pub(crate) async fn run(ticker: Ticker<TrustUpdater>) {
    let mut given = None;
    while let Some(trust) = ticker.after(POLL_INTERVAL).await {
        if !trust.reads.has_caught_up() {
            continue;
        }
        let published = trust.publisher.current();
        let roots = PeerTrust::from_state(&published.state);
        if given.as_ref() != Some(&roots) {
            apply_trust(&roots, &trust.dialer);
            given = Some(roots);
        }
        trust.drop_former_authority(&published).await;
    }
}

/// Keeps the trust roots in step with the replicated state.
pub(crate) struct TrustUpdater {
    id: NodeId,
    view: RaftView,
    publisher: Publisher,
    dialer: PeerDialer,
    reads: Arc<Reads>,
    writes: Arc<Writes>,
}

impl TrustUpdater {
    pub(crate) fn new(handles: &Handles, reads: &Arc<Reads>, writes: &Arc<Writes>) -> Arc<Self> {
        Arc::new(Self {
            id: handles.id,
            view: handles.view.clone(),
            publisher: handles.publisher.clone(),
            dialer: handles.dialer.clone(),
            reads: reads.clone(),
            writes: writes.clone(),
        })
    }

    /// Drops the previous node CA if this node is the leader and no member still needs it.
    async fn drop_former_authority(&self, published: &Published) {
        let role = AuthorityRole::Node;
        let authority = published.state.authority(role).filter(|authority| authority.former.is_some());
        let Some(number) = authority.map(|authority| authority.number) else { return };
        // A member that has just joined may not be in the state yet, so check both the membership and the state.
        let has_next = |id: &NodeId| published.state.certificates_of(*id).is_some_and(|it| it.peer.authority == number);
        let all_have = self.view.members().keys().all(has_next);
        if self.view.leader() != Some(self.id)
            || !all_have
            || published.state.nodes_missing_certificate(role).next().is_some()
        {
            return;
        }
        let end = Command::DropAuthority(DropAuthority { role, number });
        match self
            .writes
            .propose_as_system(end, published.applied_index, DROP_TIMEOUT)
            .await
            .map(|receipt| receipt.outcome)
        {
            Ok(Ok(_)) => tracing::info!(
                number,
                "all nodes have certificates from the new CA; the previous CA is no longer trusted"
            ),
            Ok(Err(refusal)) => tracing::warn!(?refusal, "cannot drop the previous node CA; it is still trusted"),
            Err(error) => tracing::warn!(%error, "cannot drop the previous node CA; it is still trusted"),
        }
    }
}
