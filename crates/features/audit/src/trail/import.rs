//! Stores the records that peers supply.

use std::io;

use crate::replication::copies::{BACKLOG_AGE, CopiedRun, Parcel, ParcelError, open_parcels};
use crate::store::catalog::Slot;
use crate::store::run::RunSummary;
use crate::trail::node::NodeTrail;
use crate::trail::shared::TrailCore;
use crate::unavailable::Unavailable;
use crate::write::ticket::Ticket;

impl NodeTrail {
    /// Stores other nodes' records that were received from a peer. Records that cannot be written are requested again.
    /// The previous call's ticket must have completed. Blocks on disk I/O.
    ///
    /// # Errors
    /// Fails if the records cannot be decrypted yet.
    pub fn import_parcels(&self, parcels: &[Parcel]) -> Result<Ticket, ParcelError> {
        let inner = &self.inner;
        let mut runs = open_parcels(&inner.cluster, inner.node, inner.catalog.heads(), parcels, |node, first| {
            tracing::error!(%node, first, "a node's audit records contradict earlier copies; its trail was modified");
            self.report_contradiction(node);
        })?;
        let mut recent = Vec::new();
        while let Some(first) = runs.first().map(CopiedRun::facts) {
            let chain: Vec<_> = runs.extract_if(.., |run| run.facts().node == first.node).collect();
            if !inner.bypasses_log(&first) {
                recent.extend(chain);
            } else if let Err(error) = inner.archive_backlog(chain) {
                return Ok(Ticket::completed(Err(Unavailable(format!("copied records cannot be archived: {error}")))));
            }
        }
        Ok(if recent.is_empty() { Ticket::completed(Ok(())) } else { inner.committer.add_copies(recent) })
    }
}

impl TrailCore {
    /// Returns whether records are archived directly. In the log, old records would delay requests, and then share their
    /// files with new records and outlive the retention period.
    fn bypasses_log(&self, first: &RunSummary) -> bool {
        let last = self.catalog.head(first.node).and_then(|head| self.catalog.after(first.node, head.sequence - 1));
        // A start takes a chain's head from the log, so no archive file may have later records.
        let ends_in_log = matches!(last, Some((Slot::Entry(_), _)));
        !ends_in_log && (self.options.now)().since(first.latest) > BACKLOG_AGE
    }

    fn archive_backlog(&self, runs: Vec<CopiedRun>) -> io::Result<()> {
        let store = self.require_store().map_err(io::Error::other)?;
        let mut result = Ok(());
        let runs = runs.into_iter().map_while(|run| run.unpack().map_err(|damage| result = Err(damage)).ok());
        store.archive_runs(&self.catalog, runs)?;
        result.map_err(io::Error::other)
    }
}
