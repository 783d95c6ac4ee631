//! Audits changes to the client CAs in a node's own file.
//!
//! The node's last report to the cluster is the baseline, which also reveals changes made while the node was stopped.

use std::time::Instant;

use consensus::Replica;
use service::client_cas::{self, Keys};
use state::State;
use types::{NodeId, limits};

use super::Authorities;

/// Records that a CA was added (`true`) or deleted.
type Recorder = Box<dyn Fn(&str, bool) + Send + Sync>;

pub(super) struct ClientCaAudit {
    record: Recorder,
    /// The file as of the last record, which the report may lag behind.
    recorded: Option<Authorities>,
}

impl ClientCaAudit {
    pub(super) fn new(record: Recorder) -> Self {
        Self { record, recorded: None }
    }

    /// Records any change. This must succeed before the node reports `file`.
    pub(super) async fn observe(&mut self, replica: &Replica, file: Authorities) -> anyhow::Result<()> {
        let before = match self.recorded.take() {
            Some(recorded) => recorded,
            None if baseline(&replica.local_state().state, replica.id(), &file) == file => return Ok(()),
            None => {
                // Log replay passes through older reports.
                let published = replica.read_barrier(Instant::now() + limits::REQUEST_DEADLINE).await?;
                baseline(&published.state, replica.id(), &file)
            }
        };
        for ca in before.symmetric_difference(&file) {
            (self.record)(ca, file.contains(ca));
        }
        self.recorded = Some(file);
        Ok(())
    }
}

/// Returns the CAs that the cluster expects in a node's file. A new member is compared with the list.
fn baseline(state: &State, node: NodeId, file: &Authorities) -> Authorities {
    if let Some(report) = state.certificates_of(node) {
        return report.client_authorities.iter().cloned().collect();
    }
    let listed = Keys::of(client_cas::listed(state));
    file.iter().filter(|ca| !state.client_authorities().filled || listed.contains(ca)).cloned().collect()
}
