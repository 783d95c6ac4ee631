//! The persistent eviction list, which lets verification and metrics report lost records across restarts.
//!
//! The file is a magic number followed by the encrypted list. It is created by the first eviction or expiry.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use key_service::{Barrier, SealedKind};
use parking_lot::Mutex;
use prost::Message;
use types::{AccountId, NodeId, Timestamp};

use crate::gaps::{Gap, GapCause};
use crate::store::run::time;

const MAGIC: &[u8; 8] = b"conclev1";
/// Stands for every account if the owners of evicted records are unknown.
const ANY_ACCOUNT: u64 = u64::MAX;

/// The part of one node's chain that evictions have affected.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct Evicted {
    /// Lowest sequence number removed from the chain.
    #[prost(uint64, tag = "1")]
    pub(crate) first: u64,
    /// Highest sequence number removed from the chain.
    #[prost(uint64, tag = "2")]
    pub(crate) last: u64,
    /// Number of records that were deleted rather than retained.
    #[prost(uint64, tag = "3")]
    pub(crate) records: u64,
    #[prost(uint64, tag = "4")]
    pub(crate) earliest_ms: u64,
    #[prost(uint64, tag = "5")]
    pub(crate) latest_ms: u64,
}

/// Evictions, keyed by the ID of the node that wrote the records.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct EvictionList {
    #[prost(btree_map = "uint64, message", tag = "1")]
    nodes: BTreeMap<u64, Evicted>,
    /// See [`Evictions::expired_before`].
    #[prost(uint64, tag = "2")]
    expired_before_ms: u64,
    /// The times of the deleted records, by account. Release 0.5.0 drops this field and the next.
    #[prost(btree_map = "uint64, message", tag = "3")]
    accounts: BTreeMap<u64, Evicted>,
    #[prost(message, repeated, tag = "4")]
    pub(crate) declarations: Vec<SavedRecord>,
    // Release 0.7.0 used tag 5.
}

/// A declaration from an evicted file. Other accounts' results still depend on it.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct SavedRecord {
    #[prost(uint64, tag = "1")]
    pub(crate) node: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) sequence: u64,
    #[prost(bytes = "vec", tag = "3")]
    pub(crate) message: Vec<u8>,
}

impl Evicted {
    fn union(self, other: Self) -> Self {
        Self {
            first: self.first.min(other.first),
            last: self.last.max(other.last),
            records: self.records + other.records,
            earliest_ms: self.earliest_ms.min(other.earliest_ms),
            latest_ms: self.latest_ms.max(other.latest_ms),
        }
    }
}

impl EvictionList {
    /// Decodes the result of [`Evictions::encode_for_peers`].
    pub(crate) fn spans_in(encoded: &[u8]) -> impl Iterator<Item = (NodeId, Evicted)> {
        Self::decode(encoded).unwrap_or_default().nodes.into_iter().map(|(node, span)| (NodeId(node), span))
    }

    /// Notes that records leave a chain.
    pub(crate) fn add(&mut self, node: NodeId, new: Evicted) {
        self.nodes.entry(node.0).and_modify(|known| *known = known.union(new)).or_insert(new);
    }

    /// Notes that an account loses records.
    pub(crate) fn charge(&mut self, account: u64, new: Evicted) {
        self.accounts.entry(account).and_modify(|known| *known = known.union(new)).or_insert(new);
    }

    pub(crate) fn charge_all_accounts(&mut self, new: Evicted) {
        self.charge(ANY_ACCOUNT, new);
    }

    pub(crate) fn add_for_all_accounts(&mut self, node: NodeId, new: Evicted) {
        self.add(node, new);
        self.charge_all_accounts(new);
    }

    fn merge(&mut self, new: &Self) {
        for (node, evicted) in &new.nodes {
            self.add(NodeId(*node), *evicted);
        }
        for (account, evicted) in &new.accounts {
            self.charge(*account, *evicted);
        }
        self.declarations.extend_from_slice(&new.declarations);
    }
}

/// A trail's evictions, limited to those whose records would still be within the retention period.
#[derive(Debug)]
pub(crate) struct Evictions {
    dir: PathBuf,
    list: Mutex<EvictionList>,
    /// True if the file lacks part of the list, because the disk was full.
    is_unsaved: AtomicBool,
    /// True if the file could not be decrypted, so earlier evictions are unknown.
    pub(crate) is_damaged: bool,
}

impl Evictions {
    pub(crate) const FILE: &str = "evictions";

    pub(crate) fn open(dir: &Path, barrier: &Barrier) -> io::Result<Self> {
        let list = match storage::media::read(&dir.join(Self::FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Some(EvictionList::default()),
            content => content?.strip_prefix(MAGIC).and_then(|sealed| {
                EvictionList::decode(barrier.open(SealedKind::AuditTable, MAGIC, sealed).ok()?.as_slice()).ok()
            }),
        };
        let is_damaged = list.is_none();
        let mut list = list.unwrap_or_default();
        if list.accounts.is_empty() {
            list.nodes.clone().into_values().for_each(|span| list.charge_all_accounts(span));
        }
        Ok(Self { dir: dir.to_owned(), is_damaged, list: Mutex::new(list), is_unsaved: AtomicBool::new(false) })
    }

    /// Returns the gaps in the records of an account, or of all accounts.
    pub(crate) fn gaps(&self, account: Option<AccountId>) -> Vec<Gap> {
        let list = self.list.lock();
        let gap = |(node, span): (&u64, &Evicted)| {
            let lost = match account {
                Some(id) => [id.number(), ANY_ACCOUNT]
                    .iter()
                    .filter_map(|it| list.accounts.get(it))
                    .copied()
                    .reduce(Evicted::union)?,
                None => *span,
            };
            let start = Timestamp::from_millis(span.earliest_ms.max(lost.earliest_ms));
            let end = Timestamp::from_millis(span.latest_ms.min(lost.latest_ms));
            (start <= end).then_some(Gap { node: NodeId(*node), period: start..=end, cause: GapCause::Eviction })
        };
        list.nodes.iter().filter_map(gap).collect()
    }

    pub(crate) fn declarations(&self) -> Vec<SavedRecord> {
        self.list.lock().declarations.clone()
    }

    pub(crate) fn encode_for_peers(&self) -> Vec<u8> {
        EvictionList { nodes: self.list.lock().nodes.clone(), ..EvictionList::default() }.encode_to_vec()
    }

    pub(crate) fn of(&self, node: NodeId) -> Option<Evicted> {
        self.list.lock().nodes.get(&node.0).copied()
    }

    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        self.list.lock().nodes.keys().copied().map(NodeId).collect()
    }

    pub(crate) fn records(&self) -> u64 {
        self.list.lock().nodes.values().map(|evicted| evicted.records).sum()
    }

    /// Returns the time up to which expired records were deleted. They are not lost, even if the retention period has
    /// been raised since.
    pub(crate) fn expired_before(&self) -> Timestamp {
        Timestamp::from_millis(self.list.lock().expired_before_ms)
    }

    pub(crate) fn set_expired_before(&self, barrier: &Barrier, time: Timestamp) -> io::Result<()> {
        self.update(barrier, |list| list.expired_before_ms = list.expired_before_ms.max(time.as_millis()))
    }

    /// Like [`Self::set_expired_before`], for records that are deleted even if the disk is full.
    pub(crate) fn remember_expiry(&self, time: Timestamp) {
        self.remember(|list| list.expired_before_ms = list.expired_before_ms.max(time.as_millis()));
    }

    /// Durably records evictions. The caller deletes the evicted records only afterwards.
    pub(crate) fn add(&self, barrier: &Barrier, new: &EvictionList) -> io::Result<()> {
        self.update(barrier, |list| list.merge(new))
    }

    /// Like [`Self::add`], for records that are already deleted.
    pub(crate) fn remember_evictions(&self, new: &EvictionList) {
        self.remember(|list| list.merge(new));
    }

    /// Changes the list in memory. The next successful update saves it.
    fn remember(&self, change: impl FnOnce(&mut EvictionList)) {
        change(&mut self.list.lock());
        self.is_unsaved.store(true, Ordering::Relaxed);
    }

    pub(crate) fn save(&self, barrier: &Barrier) -> io::Result<()> {
        self.update(barrier, |_| {})
    }

    /// Drops the evictions whose records would all have expired by now.
    pub(crate) fn expire(&self, barrier: &Barrier, is_expired: impl Fn(Timestamp) -> bool) -> io::Result<()> {
        let is_current = |_: &u64, evicted: &mut Evicted| !is_expired(Timestamp::from_millis(evicted.latest_ms));
        self.update(barrier, |list| {
            list.nodes.retain(is_current);
            list.accounts.retain(is_current);
            list.declarations.retain(|saved| !is_expired(time(&saved.message)));
        })
    }

    /// Callers hold the store's retention lock, so this lock need not be held during the write.
    fn update(&self, barrier: &Barrier, change: impl FnOnce(&mut EvictionList)) -> io::Result<()> {
        let mut list = self.list.lock().clone();
        change(&mut list);
        if list == *self.list.lock() && !self.is_unsaved.load(Ordering::Relaxed) {
            return Ok(());
        }
        let sealed = barrier.seal(SealedKind::AuditTable, MAGIC, &list.encode_to_vec());
        atomic_file::replace(&self.dir.join(Self::FILE), &[MAGIC.as_slice(), &sealed].concat())?;
        *self.list.lock() = list;
        self.is_unsaved.store(false, Ordering::Relaxed);
        Ok(())
    }
}
