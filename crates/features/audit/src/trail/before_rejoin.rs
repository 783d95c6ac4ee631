//! The trail of the node that used this data directory before `--rejoin`. It may hold the only copy of some records.

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use key_service::Barrier;
use types::{NodeId, Timestamp};

use crate::replication::copies::{Parcel, ParcelSource, RecentParcels};
use crate::replication::recent_runs::RecentRuns;
use crate::store::catalog::Catalog;
use crate::store::files::{OpenError, Store};
use crate::store::head_file::HeadFile;
use crate::store::intents::PendingIntents;
use crate::store::keys::{TrailKeys, TrailKeysError};

/// A trail that is no longer written to. It serves records in the same way as a peer.
#[derive(Debug)]
pub struct FormerTrail {
    node: NodeId,
    end: Option<u64>,
    cluster: Arc<Barrier>,
    store: Store,
    catalog: Catalog,
    /// Records before this time have expired.
    cutoff: Timestamp,
}

impl FormerTrail {
    /// `keys` decrypts the files, and `cluster` encrypts the parcels.
    pub(crate) fn open(dir: &Path, keys: Arc<Barrier>, cluster: Arc<Barrier>, cutoff: Timestamp) -> io::Result<Self> {
        let catalog = Catalog::default();
        let (node, store) = Store::open_existing(dir, keys, &catalog)?;
        let recorded = HeadFile::new(dir, node).head().map_or(0, |head| head.sequence);
        let end = catalog.head(node).map(|head| head.sequence).filter(|last| *last >= recorded && !store.has_lost_log);
        Ok(Self { node, end, cluster, store, catalog, cutoff })
    }

    /// Returns whether [`NodeTrail::open_former`](crate::NodeTrail::open_former) failed for lack of the trail's key.
    pub fn lacks_key(error: &io::Error) -> bool {
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
        matches!(cause, Some(OpenError::Terms(TrailKeysError::MissingTerm(..) | TrailKeysError::Open(..))))
    }

    /// Returns the node that wrote the trail in `dir`, which needs no key. Blocks on disk I/O.
    pub fn owner(dir: &Path) -> Option<NodeId> {
        TrailKeys::node(dir).ok()
    }

    /// Returns the node's last record, unless the files show that later ones are lost.
    pub const fn end(&self) -> Option<u64> {
        self.end
    }

    /// Returns the node that wrote the trail.
    pub const fn node(&self) -> NodeId {
        self.node
    }

    /// Returns the intents of the requests that were in flight when the node stopped.
    pub(crate) const fn unfinished(&self) -> &PendingIntents {
        &self.store.unfinished
    }

    /// Returns the next unexpired records after the sequence numbers in `known`, or an empty list if there are no more.
    /// Blocks on disk I/O.
    ///
    /// # Errors
    /// Fails if later records exist but cannot be read.
    pub fn parcels_after(&self, known: &BTreeMap<NodeId, u64>) -> io::Result<Vec<Parcel>> {
        let recent_parcels = RecentParcels::default();
        let recent = RecentRuns::default();
        let store = &self.store;
        let catalog = &self.catalog;
        let source = ParcelSource {
            store,
            catalog,
            cluster: &self.cluster,
            recent_parcels: &recent_parcels,
            own: (self.node, &recent),
            on_damage: &|_, _| ControlFlow::Break(()),
        };
        let parcels = source.parcels_after(known, |time| time < self.cutoff).map_err(io::Error::other)?;
        let is_left = |(node, head): (NodeId, crate::Head)| {
            let last_run = catalog.after(node, head.sequence.saturating_sub(1));
            known.get(&node).is_none_or(|known| *known < head.sequence)
                && last_run.is_some_and(|(_, facts)| facts.latest >= self.cutoff)
        };
        if parcels.is_empty() && (catalog.heads().into_iter().any(is_left) || !store.archive.unreadable().is_empty()) {
            return Err(io::Error::other("some of its records cannot be read"));
        }
        Ok(parcels)
    }
}
