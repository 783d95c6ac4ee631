//! Exchanges reports of the settings in effect on each member. The reports are built and compared by other crates.

use futures_util::future::join_all;
use proto::raft::v1 as pb;
use types::NodeId;

use crate::base::transport::errors::PeerError;
use crate::base::transport::status::STATUS_TIMEOUT;
use crate::base::transport::stub::PeerClient;
use crate::protocol::status::SettingsReport;
use crate::replica::Replica;

impl Replica {
    /// Replaces the report that this node returns to its peers.
    pub fn publish_settings_report(&self, report: SettingsReport) {
        *self.inner.reporter.settings_report.lock() = report;
    }

    /// Fetches every member's report, ordered by node ID.
    pub async fn settings_reports(&self) -> Vec<(NodeId, Result<SettingsReport, PeerError>)> {
        join_all(self.members().into_keys().map(|id| async move { (id, self.settings_report_of(id).await) })).await
    }

    async fn settings_report_of(&self, id: NodeId) -> Result<SettingsReport, PeerError> {
        if id == self.id() {
            return Ok(self.inner.reporter.own_settings_report());
        }
        let fetch = async move |mut peer: PeerClient| peer.local_settings(pb::LocalSettingsRequest {}).await;
        self.inner.handles.calls.call_peer(id, STATUS_TIMEOUT, fetch).await
    }
}
