//! Stands in for the server's disk monitor, which reports a hung disk through the audit trail's readiness.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use state::State;
use types::{NodeId, TrailCopy, VerifyProgress, VerifyStep};

use crate::tests::disk::Disk;
use crate::{TrailParcel, TrailSource};

/// A trail without records.
pub(super) struct DiskMonitor(pub(super) Arc<Disk>);

impl TrailSource for DiskMonitor {
    fn copy_status(&self) -> TrailCopy {
        TrailCopy { is_complete: true, ..TrailCopy::default() }
    }

    fn is_ready(&self) -> bool {
        !self.0.is_hung()
    }

    fn flush_soon(&self) {}

    fn parcels_after(&self, _: &BTreeMap<NodeId, u64>) -> io::Result<Vec<TrailParcel>> {
        Ok(Vec::new())
    }

    fn verify(&self, _: VerifyStep, _: &State) -> BoxFuture<'_, io::Result<VerifyProgress>> {
        Box::pin(async { Ok(VerifyProgress::Finished(Vec::new())) })
    }
}
