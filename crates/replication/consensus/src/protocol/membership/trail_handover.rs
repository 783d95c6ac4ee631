//! Keeps a running node in the membership until a majority of the voters has its audit records.
//!
//! The node has already lost its vote, so the wait affects no quorum. It serves requests until it is removed, so the
//! members fetch its last records afterwards.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use parking_lot::Mutex;
use tokio::time::Instant;
use types::format::grouped;
use types::reason::AUDIT_COPY_PENDING;
use types::{NodeId, TrailCopy};

use crate::base::raft::view::RaftView;
use crate::base::transport::calls::PeerCalls;
use crate::protocol::audit_replication::{AuditTrail, copy_status_of};
use crate::protocol::handles::Handles;
use crate::protocol::membership::change::MembershipError;

/// How long one attempt waits before it reports the progress.
const ATTEMPT_TIME: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a node may be silent during the copy, for example to restart, before it counts as dead.
const SILENCE_LIMIT: Duration = Duration::from_mins(1);
/// Maximum wait for a removed node's last records.
const LAST_RECORDS_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct TrailHandover {
    /// When each node whose removal is waiting last responded.
    last_seen: Mutex<BTreeMap<NodeId, Instant>>,
    id: NodeId,
    view: RaftView,
    calls: PeerCalls,
    trail: Arc<AuditTrail>,
}

/// What a member reports about its copy of the trail.
enum Report {
    Status(TrailCopy),
    Unavailable,
}

impl TrailHandover {
    pub(super) fn new(handles: &Handles) -> Self {
        Self {
            last_seen: Mutex::default(),
            id: handles.id,
            view: handles.view.clone(),
            calls: handles.calls.clone(),
            trail: handles.trail.clone(),
        }
    }

    /// Continues a wait that an earlier leader began.
    pub(super) fn resume(&self, leaving: NodeId) {
        self.last_seen.lock().entry(leaving).or_insert_with(Instant::now);
    }

    /// Waits briefly until `leaving` may be removed. Returns whether it is running.
    ///
    /// # Errors
    /// Returns the progress if the copy needs more time.
    pub(super) async fn wait(&self, leaving: NodeId) -> Result<bool, MembershipError> {
        let deadline = Instant::now() + ATTEMPT_TIME;
        loop {
            let voters = self.view.voters().into_iter().map(|voter| self.report(voter));
            let (source, mut copies) = join(self.report(leaving), join_all(voters)).await;
            let is_running = !matches!(source, Report::Unavailable);
            let may_return = self.last_seen.lock().get(&leaving).is_some_and(|at| at.elapsed() < SILENCE_LIMIT);
            // The voter that completes the majority decides.
            copies.sort_by_key(|copy| (copy.has_records_of(leaving), copy.records()));
            let deciding = copies.iter().nth_back(copies.len() / 2).ok_or(MembershipError::NoLeader)?;
            if deciding.has_records_of(leaving) || !(is_running || may_return) {
                self.last_seen.lock().remove(&leaving);
                return Ok(is_running);
            }
            if Instant::now() >= deadline {
                if is_running {
                    self.last_seen.lock().insert(leaving, Instant::now());
                }
                return Err(pending(leaving, &source, deciding));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until this node has the records of the last requests that a removed node served.
    pub(super) async fn collect_last_records(&self) {
        let Some(trail) = self.trail.get() else { return };
        // A request's final record is written shortly after its response.
        tokio::time::sleep(POLL_INTERVAL).await;
        let _continues_in_background = tokio::time::timeout(LAST_RECORDS_TIMEOUT, trail.next_copy_round()).await;
    }

    async fn report(&self, id: NodeId) -> Report {
        let response = if id == self.id {
            self.trail.get().map(|trail| trail.copy_status())
        } else {
            copy_status_of(&self.calls, id).await.ok()
        };
        response.map_or(Report::Unavailable, Report::Status)
    }
}

impl Report {
    fn has_records_of(&self, leaving: NodeId) -> bool {
        match self {
            Self::Status(copy) => copy.is_complete || copy.drained.contains(&leaving),
            Self::Unavailable => false,
        }
    }

    const fn records(&self) -> u64 {
        match self {
            Self::Status(copy) => copy.records,
            Self::Unavailable => 0,
        }
    }
}

fn pending(leaving: NodeId, source: &Report, copy: &Report) -> MembershipError {
    let copied = grouped(copy.records());
    let progress = match source {
        Report::Status(source) => format!("{copied} of {} records", grouped(source.records)),
        Report::Unavailable => "it has stopped responding, and counts as dead after a minute".to_owned(),
    };
    MembershipError::Unfinished(format!("{AUDIT_COPY_PENDING}{leaving} before it can be removed: {progress}"))
}
