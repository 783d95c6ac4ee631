//! Opens a node's log and checkpoint, and repairs them if they are damaged.
//!
//! | Damage | Repair | Why it is safe |
//! |---|---|---|
//! | One of two copies of the checkpoint | Restored from the other | The log reaches back to both |
//! | Every copy, before the first purge | The log is replayed | The log holds everything |
//! | Log data that is not needed | The log is rebuilt | The vote and all entries after the checkpoint are known |
//! | Anything else | The node keeps what is usable, and is [refilled](crate::protocol::refill) | It does not vote meanwhile |
//!
//! Nothing is removed until both stores have been examined, so a wrong key or another node's data fails the start
//! first. A loss is recorded in the `node` file before the repair hides the evidence. The damaged files are kept until
//! the node has been refilled. A sole voter has no source for a refill, and refuses to start.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use state::{Levels, State};
use storage::log::{
    EndRecord, LogError, LogId, LogOptions, LogStore, SalvagedLog, SegmentLog, Vote, remove_damaged_segments,
};
use storage::repairs::{self, Component};
use storage::{Barrier, Head, SledStateStore, StateStore};
use types::report::with_causes;
use types::{ClusterId, NodeId};

use crate::base::data_dir::loss::{Loss, SKIPPED_TERMS};
use crate::base::data_dir::node_file::{self, Claim, DataDir, LOG, STATE};
use crate::base::data_dir::recovery_files;
use crate::base::raft::membership_codec;
use crate::base::raft::type_config::Membership;
use crate::base::start_error::StartError;

/// A replica's on-disk stores.
pub(crate) struct Stores {
    pub(crate) dir: DataDir,
    pub(crate) log: Arc<dyn LogStore>,
    /// The files that `log` writes to. The simulator has none.
    pub(crate) segments: Option<Arc<SegmentLog>>,
    pub(crate) state: Arc<dyn StateStore>,
    pub(crate) loaded: Option<(Head, State)>,
    /// The newest membership before any loss.
    pub(crate) membership: Option<Membership>,
}

impl Stores {
    pub(crate) fn open(
        data_dir: &Path,
        cluster: ClusterId,
        node: NodeId,
        barrier: Arc<Barrier>,
        levels: Levels,
        options: LogOptions,
    ) -> Result<Self, StartError> {
        std::fs::create_dir_all(data_dir)?;
        node_file::ensure_complete(data_dir)?;
        node_file::ensure_level_supported(data_dir, levels)?;
        let claim = Claim::check(data_dir, cluster, node)?;
        let mut found = Inspection::new(data_dir, node, barrier, claim.last_boot(), options)?;
        recovery_files::remove_leftovers(data_dir);
        let loss = found.loss();
        let membership = found.membership();
        let has_source = membership.as_ref().is_some_and(|it| it.voter_ids().any(|voter| voter != node));
        if loss.is_some() && !(has_source && found.vote().is_some()) {
            return Err(StartError::DataLost(found.describe()));
        }
        let mut dir = claim.finalize(found.holds_data())?;
        if let Some(loss) = loss {
            dir.set_loss(Some(dir.loss().map_or(loss, |earlier| earlier.merge(loss))))?;
        }
        let loaded = found.loaded.take();
        let damage = std::mem::take(&mut found.damage);
        let (log, state) = found.repair()?;
        let outcome =
            if loss.is_some() { "the node fetches the lost data from the leader" } else { "nothing was lost" };
        for (component, what) in damage {
            repairs::record(component, format!("{what}; {outcome}"));
        }
        if dir.loss().is_none() {
            remove_damaged_files(data_dir)?;
        }
        let segments = Arc::new(log);
        Ok(Self { dir, log: segments.clone(), segments: Some(segments), state: Arc::new(state), loaded, membership })
    }
}

/// Deletes the files that a repair has replaced.
pub(crate) fn remove_damaged_files(data_dir: &Path) -> Result<(), StartError> {
    remove_damaged_segments(&data_dir.join(LOG))?;
    Ok(SledStateStore::remove_damaged(&data_dir.join(STATE))?)
}

enum FoundLog {
    Intact(SegmentLog),
    Damaged(Box<SalvagedLog>),
}

/// The condition of a node's stores.
pub(crate) struct Inspection {
    data_dir: PathBuf,
    node: NodeId,
    barrier: Arc<Barrier>,
    options: LogOptions,
    log: FoundLog,
    /// `None` if every copy is damaged.
    store: Option<SledStateStore>,
    pub(crate) loaded: Option<(Head, State)>,
    record: EndRecord,
    /// Whether the record was written when the node last stopped, so that it covers everything.
    is_record_final: bool,
    damage: Vec<(Component, String)>,
}

impl Inspection {
    /// Examines the stores. `last_boot` is the node's boot counter, or `None` if it has not counted a boot yet.
    pub(crate) fn new(
        data_dir: &Path,
        node: NodeId,
        barrier: Arc<Barrier>,
        last_boot: Option<u64>,
        options: LogOptions,
    ) -> Result<Self, StartError> {
        let log_dir = data_dir.join(LOG);
        let state_dir = data_dir.join(STATE);
        let cluster = barrier.cluster();
        let record = EndRecord::read(&log_dir)?;
        let mut damage = Vec::new();
        if record.is_none() && EndRecord::path(&log_dir).metadata().is_ok_and(|file| file.len() > 0) {
            damage.push((Component::Metadata, "the record of the log's end was damaged".to_owned()));
        }
        let record = record.unwrap_or_default();
        let was_missing = last_boot.is_some() && !state_dir.exists();
        // A first start can be interrupted while it creates the store. Any other store without an owner is left alone.
        let may_replace = last_boot.is_some() || !state_dir.join("marker").exists();
        // An open log preallocates in the background, and could take the space that loading the checkpoint needs.
        let opened = SledStateStore::open(&state_dir, barrier.clone());

        let log = if last_boot.is_some() && !node_file::has_segments(data_dir)? {
            Err("all log segments were missing".to_owned())
        } else {
            match SegmentLog::open_with(&log_dir, cluster, node, options) {
                Ok(log) if log.end().sequence >= record.end.sequence => Ok(log),
                Ok(_) => Err("the end of the log was missing".to_owned()),
                Err(error @ LogError::Corrupt { .. }) => Err(error.to_string()),
                Err(error) => return Err(error.into()),
            }
        };
        let log = log.map_err(|what| damage.push((Component::Log, what))).ok();

        let (store, loaded) = match opened {
            Ok((store, loaded)) => (Some(store), loaded.map(|loaded| (loaded.head, loaded.state))),
            Err(error) if error.is_damage() && may_replace => {
                damage.push((Component::Checkpoint, with_causes(&error)));
                (None, None)
            }
            Err(error) => return Err(error.into()),
        };
        let checkpoint = loaded.as_ref().map(|(head, _)| head.last);
        let has_gap = log.as_ref().is_some_and(|log| log.state().purged > checkpoint);
        if store.is_some() && (has_gap || was_missing) {
            damage.push((Component::Checkpoint, "the last checkpoint was missing".to_owned()));
        }
        let log = match log.filter(|_| !has_gap) {
            Some(log) => FoundLog::Intact(log),
            None => FoundLog::Damaged(Box::new(SalvagedLog::read(&log_dir, cluster, node, checkpoint, record.end)?)),
        };
        let is_record_final = last_boot.is_some() && record.stopped_boot == last_boot;
        let data_dir = data_dir.to_owned();
        Ok(Self { data_dir, node, barrier, options, log, store, loaded, record, is_record_final, damage })
    }

    /// Returns `None` if the node certainly still has its vote and everything that it has acknowledged.
    pub(crate) fn loss(&self) -> Option<Loss> {
        let FoundLog::Damaged(log) = &self.log else { return None };
        let is_exact = self.is_record_final || log.is_exact();
        (log.has_lost_entries() || !is_exact).then(|| Loss { last: log.former_last(), is_exact })
    }

    /// Returns the newest membership that is known without the log.
    pub(crate) fn membership(&self) -> Option<Membership> {
        let head = self.loaded.as_ref().map(|(head, _)| head);
        match self.recorded_membership() {
            Some((membership, at)) if at >= head.and_then(|head| head.membership_log_id) => Some(membership),
            _ => membership_codec::decode(&head?.membership).ok(),
        }
    }

    /// Also returns where the log ended at the time. Releases up to 0.3.0 change members without updating the record.
    pub(crate) fn recorded_membership(&self) -> Option<(Membership, Option<LogId>)> {
        let membership =
            membership_codec::decode(&self.record.membership).ok().filter(|it| it.voter_ids().next().is_some())?;
        Some((membership, self.record.end.last))
    }

    /// Replaces whatever is damaged, and returns the open stores.
    pub(crate) fn repair(self) -> Result<(SegmentLog, SledStateStore), StartError> {
        let vote = if self.loss().is_some() {
            let term = self.vote().map(|vote| vote.term).max(self.last().map(|last| last.term)).unwrap_or(0);
            Some(Vote { term: term + SKIPPED_TERMS, node: self.node, committed: false })
        } else {
            self.vote()
        };
        let log = match self.log {
            FoundLog::Intact(log) => log,
            FoundLog::Damaged(log) => {
                log.rebuild(vote, self.options)?;
                SegmentLog::open_with(&self.data_dir.join(LOG), self.barrier.cluster(), self.node, self.options)?
            }
        };
        let store = match self.store {
            Some(store) => store,
            None => SledStateStore::replace_damaged(&self.data_dir.join(STATE), self.barrier)?,
        };
        Ok((log, store))
    }

    fn vote(&self) -> Option<Vote> {
        match &self.log {
            FoundLog::Intact(log) => log.state().vote,
            FoundLog::Damaged(log) => log.vote(),
        }
    }

    fn last(&self) -> Option<LogId> {
        match &self.log {
            FoundLog::Intact(log) => log.state().last,
            FoundLog::Damaged(log) => log.former_last(),
        }
    }

    fn holds_data(&self) -> bool {
        self.loaded.is_some() || self.vote().is_some() || self.last().is_some()
    }

    fn describe(&self) -> String {
        self.damage.iter().map(|(_, what)| what.as_str()).collect::<Vec<_>>().join("; ")
    }
}
