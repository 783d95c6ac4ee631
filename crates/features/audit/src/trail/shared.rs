//! The state that a node's trail shares with its maintenance thread.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use key_service::Barrier;
use parking_lot::Mutex;
use tasks::{FairPool, PoolLimits};
use types::{AccountId, NodeId};

use crate::gaps::declaration::GAP_ACTION;
use crate::record::{Kind, Record};
use crate::replication::copies::RecentParcels;
use crate::store::catalog::Catalog;
use crate::store::head_file::HeadFile;
use crate::trail::completeness::Completeness;
use crate::trail::formats::Formats;
use crate::trail::maintenance::Maintenance;
use crate::trail::node::TrailOptions;
use crate::trail::open::Opening;
use crate::trail::read::LoggedDamage;
use crate::trail::space::DiskState;
use crate::trail::verification::Verifications;
use crate::unavailable::Unavailable;
use crate::write::group_commit::Committer;
use crate::write::witness::Witness;

/// Limits on concurrent searches, which are shared fairly among accounts. Each search keeps a CPU busy until it
/// finishes.
const SEARCHES: PoolLimits = PoolLimits { capacity: 4, share_percent: 75, waiters: 1_024 };

/// Each field is either fixed when the trail is opened, or has a type whose own module keeps its state private.
#[derive(Debug)]
pub(super) struct TrailCore {
    pub(super) dir: PathBuf,
    pub(super) node: NodeId,
    pub(super) cluster: Arc<Barrier>,
    pub(super) options: TrailOptions,
    pub(super) catalog: Arc<Catalog>,
    pub(super) committer: Arc<Committer>,
    pub(super) head_file: Arc<HeadFile>,
    /// Concurrency limit for searches. Cluster-wide searches use the key `None`.
    pub(super) searches: FairPool<Option<AccountId>>,
    pub(super) logged_damage: LoggedDamage,
    /// Cache of the parcels recently built for peers.
    pub(super) parcels: RecentParcels,
    pub(super) witness: Witness,
    /// Held while the summary is written or deleted.
    pub(super) summary_file: Mutex<()>,
    pub(super) completeness: Completeness,
    pub(super) verifications: Verifications,
    pub(super) opening: Opening,
    pub(super) formats: Formats,
    pub(super) maintenance: Maintenance,
    pub(super) disk: DiskState,
}

impl TrailCore {
    pub(super) fn new(dir: PathBuf, node: NodeId, cluster: Arc<Barrier>, options: TrailOptions) -> Self {
        let catalog = Arc::<Catalog>::default();
        let closed = Unavailable("its audit trail is not open yet".to_owned());
        let head_file = Arc::new(HeadFile::new(&dir, node));
        let committer = Arc::new(Committer::new(node, Arc::clone(&catalog), Arc::clone(&head_file), closed));
        Self {
            dir,
            node,
            cluster,
            options,
            catalog,
            committer,
            head_file,
            searches: FairPool::new(SEARCHES),
            logged_damage: LoggedDamage::default(),
            parcels: RecentParcels::default(),
            witness: Witness::default(),
            summary_file: Mutex::default(),
            completeness: Completeness::default(),
            verifications: Verifications::default(),
            opening: Opening::default(),
            formats: Formats::default(),
            maintenance: Maintenance::default(),
            disk: DiskState::default(),
        }
    }

    /// Returns the members as of the last replication round, and this node.
    pub(super) fn known_members(&self) -> BTreeSet<NodeId> {
        self.completeness.members().into_iter().flatten().chain([self.node]).collect()
    }

    /// Returns a record about the trail itself.
    pub(super) fn event(&self, action: &str) -> Record {
        let record = Record::new((self.options.now)(), Kind::Service, action.to_owned());
        Record { region: self.options.region.clone(), ..record }
    }

    /// Adds an `AuditGap` record for `missing` lost records.
    pub(super) fn record_gap(&self, missing: u64) {
        tracing::warn!(missing, "the audit trail has a gap");
        // Nothing waits for this record.
        drop(self.committer.add(&self.gap(missing)));
    }

    /// Builds an `AuditGap` record for `missing` records that are damaged or were rejected while the trail was
    /// unavailable.
    pub(super) fn gap(&self, missing: u64) -> Record {
        Record { count: missing.max(1), ..self.event(GAP_ACTION) }
    }
}

/// Formats an error and its causes on one line.
pub(super) fn error_line(error: &(dyn std::error::Error + 'static)) -> String {
    let mut line = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        line += &format!(": {error}");
        cause = error.source();
    }
    line
}
