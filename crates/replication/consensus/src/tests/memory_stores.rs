//! A node's log and checkpoint in memory, which need no threads. The `node` file remains a real file.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use state::State;
use storage::log::{EndRecord, LogState, LogStore, MemoryLog, Vote};
use storage::{MemoryDisk, MemoryStateStore, StateStore};
use types::NodeId;

use super::disk::{copy_log, must_succeed};
use super::harness::{CLUSTER, member};
use crate::base::data_dir::loss::{Loss, SKIPPED_TERMS};
use crate::base::data_dir::node_file::{Claim, LOG};
use crate::base::raft::type_config::Membership;
use crate::base::repair::Stores;
use crate::protocol::restore::first_node::first_head;
use crate::{PriorMembership, StartError};

#[derive(Clone)]
pub(super) struct MemoryStores {
    pub(super) dir: PathBuf,
    log: Arc<MemoryLog>,
    checkpoint: MemoryDisk,
    /// The membership before any loss.
    membership: Option<Membership>,
}

impl MemoryStores {
    pub(super) fn new(dir: PathBuf) -> Self {
        fs::create_dir_all(dir.join(LOG)).unwrap();
        // Without this record, the directory would count as having lost its log.
        EndRecord::default().write(&dir.join(LOG)).unwrap();
        Self { dir, log: Arc::default(), checkpoint: MemoryDisk::default(), membership: None }
    }

    pub(super) fn open(&self, id: u64) -> Result<Stores, StartError> {
        let (state, loaded) = MemoryStateStore::open(&self.checkpoint)?;
        let dir = Claim::check(&self.dir, CLUSTER, NodeId(id))?.finalize(self.log.state().last.is_some())?;
        let loaded = loaded.map(|loaded| (loaded.head, loaded.state));
        let membership = self.membership.clone();
        Ok(Stores { dir, log: self.log.clone(), segments: None, state: Arc::new(state), loaded, membership })
    }

    /// Returns these stores as the startup repair leaves them after damage to the log behind the checkpoint.
    pub(super) fn damaged(&self, id: u64, membership: Membership) -> Self {
        let Stores { mut dir, loaded, .. } = self.open(id).unwrap();
        let log = copy_log(&*self.log);
        let LogState { vote, purged, last, .. } = log.state();
        dir.set_loss(Some(Loss { last, is_exact: fastrand::bool() })).unwrap();
        let intact = purged.max(loaded.map(|(head, _)| head.last)).map_or(0, |id| id.index);
        log.truncate_after(Some(fastrand::u64(intact..=intact.max(last.unwrap().index)))).unwrap();
        let term = vote.unwrap().term.max(last.unwrap().term) + SKIPPED_TERMS;
        log.save_vote(Vote { term, node: NodeId(id), committed: false }, must_succeed());
        Self { log: Arc::new(copy_log(&log)), membership: Some(membership), ..self.clone() }
    }

    /// Copies everything that is durable, as a snapshot of the machine's disk would.
    pub(super) fn copy(&self) -> Self {
        let copy = Self { log: Arc::new(copy_log(&*self.log)), ..Self::new(self.dir.join("copy")) };
        for file in fs::read_dir(&self.dir).unwrap().map(Result::unwrap).filter(|file| file.path().is_file()) {
            fs::copy(file.path(), copy.dir.join(file.file_name())).unwrap();
        }
        if let (_, Some(loaded)) = MemoryStateStore::open(&self.checkpoint).unwrap() {
            MemoryStateStore::open(&copy.checkpoint).unwrap().0.checkpoint(&loaded.state, loaded.head).unwrap();
        }
        copy
    }

    /// Returns the stores that `cluster recover` creates for the first state of a new epoch.
    pub(super) fn recovered(&self, id: u64, state: &State, prior: &PriorMembership) -> Self {
        let recovered = Self::new(self.dir.join("recovered"));
        let stores = recovered.open(id).unwrap();
        let head = first_head(state, (NodeId(id), member(id)), stores.dir.id(), prior).unwrap();
        stores.log.purge(head.last).unwrap();
        stores.log.save_vote(Vote { term: head.last.term, node: NodeId(id), committed: false }, must_succeed());
        stores.state.checkpoint(state, head).unwrap();
        recovered
    }
}
