//! The state that a node's trail shares with its maintenance thread.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};

use key_service::Barrier;
use parking_lot::{Condvar, Mutex, RwLock};
use tasks::{FairPool, PoolLimits};
use tokio::sync::watch;
use types::{AccountId, NodeId};

use crate::gaps::declaration::GAP_ACTION;
use crate::record::{Kind, Record};
use crate::replication::copies::RecentParcels;
use crate::store::catalog::Catalog;
use crate::store::files::Store;
use crate::store::head_file::HeadFile;
use crate::trail::completeness::Completeness;
use crate::trail::node::{RetentionLimits, TrailOptions};
use crate::trail::read::LoggedDamage;
use crate::trail::summaries::SummaryGate;
use crate::trail::verification::Verifications;
use crate::unavailable::Unavailable;
use crate::write::group_commit::Committer;
use crate::write::witness::Witness;

/// Limits on concurrent searches, which are shared fairly among accounts. Each search keeps a CPU busy until it
/// finishes.
const SEARCHES: PoolLimits = PoolLimits { capacity: 4, share_percent: 75, waiters: 1_024 };

#[derive(Debug)]
pub(super) struct TrailCore {
    pub(super) dir: PathBuf,
    pub(super) node: NodeId,
    pub(super) cluster: Arc<Barrier>,
    pub(super) options: TrailOptions,
    /// Overrides `options`. No records are deleted while this is `None`.
    pub(super) enforced_retention: RwLock<Option<RetentionLimits>>,
    pub(super) catalog: Arc<Catalog>,
    pub(super) committer: Arc<Committer>,
    pub(super) head_file: Arc<HeadFile>,
    /// Why new requests should be rejected although the log still accepts records.
    pub(super) stalled: RwLock<Option<Unavailable>>,
    /// The nodes whose records have contradicted this node's copies since it started.
    pub(super) contradicted: Mutex<BTreeSet<NodeId>>,
    /// The reason why each former trail could not be merged.
    pub(super) failed_merges: Mutex<BTreeMap<PathBuf, String>>,
    pub(super) store: RwLock<Option<Arc<Store>>>,
    /// True once the log has failed or could not be opened. Reopening then requires enough free space.
    pub(super) needs_space: AtomicBool,
    /// Concurrency limit for searches. Cluster-wide searches use the key `None`.
    pub(super) searches: FairPool<Option<AccountId>>,
    pub(super) logged_damage: LoggedDamage,
    /// Cache of the parcels recently built for peers.
    pub(super) parcels: RecentParcels,
    pub(super) witness: Witness,
    pub(super) summaries: SummaryGate,
    /// The cluster's members, published at the start of each replication round. `None` before the first round.
    pub(super) members: watch::Sender<Option<BTreeSet<NodeId>>>,
    pub(super) completeness: Completeness,
    pub(super) verifications: Verifications,
    /// The next log index as of the previous maintenance pass.
    pub(super) seen: AtomicU64,
    pub(super) is_closing: Mutex<bool>,
    pub(super) closing: Condvar,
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
            enforced_retention: RwLock::default(),
            catalog,
            committer,
            head_file,
            stalled: RwLock::default(),
            contradicted: Mutex::default(),
            failed_merges: Mutex::default(),
            store: RwLock::default(),
            needs_space: AtomicBool::new(false),
            searches: FairPool::new(SEARCHES),
            logged_damage: LoggedDamage::default(),
            parcels: RecentParcels::default(),
            witness: Witness::default(),
            summaries: SummaryGate::default(),
            members: watch::Sender::new(None),
            completeness: Completeness::default(),
            verifications: Verifications::default(),
            seen: AtomicU64::new(0),
            is_closing: Mutex::default(),
            closing: Condvar::new(),
        }
    }

    pub(super) fn retention(&self) -> RetentionLimits {
        let TrailOptions { days, archive_bytes, .. } = self.options;
        let enforced = *self.enforced_retention.read();
        enforced.unwrap_or(RetentionLimits { days, archive_bytes })
    }

    /// Returns the members as of the last replication round, and this node.
    pub(super) fn known_members(&self) -> BTreeSet<NodeId> {
        self.members.borrow().iter().flatten().copied().chain([self.node]).collect()
    }

    pub(super) fn store(&self) -> Option<Arc<Store>> {
        self.store.read().clone()
    }

    pub(super) fn require_store(&self) -> Result<Arc<Store>, Unavailable> {
        let reason =
            || self.committer.unavailable().unwrap_or_else(|| Unavailable("the node is shutting down".to_owned()));
        self.store().ok_or_else(reason)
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
