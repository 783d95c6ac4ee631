//! [Compacts](crate::protocol::local_store::compaction) members, and collects their holdings.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use proto::raft::v1 as pb;
use types::NodeId;

use crate::base::transport::errors::PeerError;
use crate::protocol::local_store::compaction::{COMPACTION_TIMEOUT, Holdings, holdings_from};
use crate::replica::Replica;

/// Timeout for a peer's holdings report. The peer has to read its log and may have to finish a checkpoint first.
const HOLDINGS_TIMEOUT: Duration = Duration::from_secs(30);

impl Replica {
    /// Returns each member's holdings report, or the reason why it is unavailable.
    pub async fn holdings(&self) -> BTreeMap<NodeId, Result<Holdings, String>> {
        let call = self.members().into_keys().map(|id| async move {
            let holdings = if id == self.id() {
                self.inner.store.holdings().await.map_err(|error| error.to_string())
            } else {
                self.peer_holdings(id).await.map_err(|error| error.to_string())
            };
            (id, holdings)
        });
        join_all(call).await.into_iter().collect()
    }

    async fn peer_holdings(&self, id: NodeId) -> Result<Holdings, PeerError> {
        let holdings = self
            .inner
            .handles
            .calls
            .call_peer(id, HOLDINGS_TIMEOUT, async move |mut peer| {
                peer.local_holdings(pb::LocalHoldingsRequest {}).await
            })
            .await?;
        Ok(holdings_from(&holdings))
    }

    pub async fn compact(&self, id: NodeId) -> Result<(), String> {
        if id == self.id() {
            return self.inner.store.compact().await.map_err(|error| error.to_string());
        }
        let request = pb::LocalCheckpointRequest { compact: true, level: 0 };
        let call = self
            .inner
            .handles
            .calls
            .call_peer(id, COMPACTION_TIMEOUT, async move |mut peer| peer.local_checkpoint(request).await)
            .await;
        call.map(|_| ()).map_err(|error| error.to_string())
    }

    /// Compacts every member, this node last, and returns the result for each.
    pub async fn compact_all(&self) -> BTreeMap<NodeId, Result<(), String>> {
        let others = self.members().into_keys().filter(|id| *id != self.id());
        let others = others.map(|id| async move { (id, self.compact(id).await) });
        let mut nodes: BTreeMap<_, _> = join_all(others).await.into_iter().collect();
        nodes.insert(self.id(), self.compact(self.id()).await);
        nodes
    }
}
