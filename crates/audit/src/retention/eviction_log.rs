//! The persistent eviction list, which lets verification and metrics report lost records across restarts.
//!
//! The file is a magic number followed by the encrypted list. It is created by the first eviction or expiry.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use key_service::{Barrier, SealedKind};
use parking_lot::Mutex;
use prost::Message;
use types::{NodeId, Timestamp};

const MAGIC: &[u8; 8] = b"conclev1";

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
}

impl EvictionList {
    pub(crate) fn add(&mut self, node: NodeId, new: Evicted) {
        let merge = |known: &mut Evicted| {
            *known = Evicted {
                first: known.first.min(new.first),
                last: known.last.max(new.last),
                records: known.records + new.records,
                earliest_ms: known.earliest_ms.min(new.earliest_ms),
                latest_ms: known.latest_ms.max(new.latest_ms),
            };
        };
        self.nodes.entry(node.0).and_modify(merge).or_insert(new);
    }
}

/// A trail's evictions, limited to those whose records would still be within the retention period.
#[derive(Debug)]
pub(crate) struct Evictions {
    dir: PathBuf,
    list: Mutex<EvictionList>,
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
        Ok(Self { dir: dir.to_owned(), is_damaged: list.is_none(), list: Mutex::new(list.unwrap_or_default()) })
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

    /// Durably records evictions. The caller deletes the evicted records only afterwards.
    pub(crate) fn add(&self, barrier: &Barrier, new: &EvictionList) -> io::Result<()> {
        self.update(barrier, |list| new.nodes.iter().for_each(|(node, evicted)| list.add(NodeId(*node), *evicted)))
    }

    /// Drops the evictions whose records would all have expired by now.
    pub(crate) fn expire(&self, barrier: &Barrier, is_expired: impl Fn(Timestamp) -> bool) -> io::Result<()> {
        let is_current = |_: &u64, evicted: &mut Evicted| !is_expired(Timestamp::from_millis(evicted.latest_ms));
        self.update(barrier, |list| list.nodes.retain(is_current))
    }

    /// Callers hold the store's retention lock, so this lock need not be held during the write.
    fn update(&self, barrier: &Barrier, change: impl FnOnce(&mut EvictionList)) -> io::Result<()> {
        let mut list = self.list.lock().clone();
        change(&mut list);
        if list == *self.list.lock() {
            return Ok(());
        }
        let sealed = barrier.seal(SealedKind::AuditTable, MAGIC, &list.encode_to_vec());
        atomic_file::replace(&self.dir.join(Self::FILE), &[MAGIC.as_slice(), &sealed].concat())?;
        *self.list.lock() = list;
        Ok(())
    }
}
