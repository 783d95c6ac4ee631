//! Refills a node that has lost synced data, without changing its ID.
//!
//! Such a node follows a leader as usual, but never campaigns and normally does not vote. The `node` file records this
//! until the node has durably caught up. Releases up to 0.3.0, which would vote, reject a file with that record.
//!
//! # Correctness
//! * **Lost votes.** The node restarts [`SKIPPED_TERMS`](crate::base::data_dir::loss::SKIPPED_TERMS) above the last
//!   Raft term that it knows of. It cannot have voted in that term or a later one, and it rejects every leader that it
//!   may have helped to depose.
//! * **Lost acknowledgements.** A running leader would keep counting them toward a quorum. openraft does not expect a
//!   follower's log to shrink, and [`crate::base::transport::acked_index`] evicts such a follower. The higher term deposes
//!   that leader before it compares logs, whichever release it runs. Its successor starts without acknowledgements.
//! * **Lost entries.** A vote promises that the candidate has every entry that the voter has helped to commit. If the
//!   former end of the log is known exactly, the node can keep that promise by comparing the candidate with it. If only
//!   a lower bound is known, the candidate must also be as recent as *every* other voter, so that it has each committed
//!   entry that still exists anywhere. One intact node can therefore be elected by two damaged ones.
//! * **Completion.** A read barrier under the new leader covers every entry that was committed before the loss.
//!
//! # Limitations
//! The [end of the log](crate::protocol::local_store::log_end) is recorded lazily. Data that was synced in the last
//! half second before a crash and then vanishes without a trace goes unnoticed, unless the leader kept running.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use proto::raft::v1 as pb;
use storage::log::{LogId, LogStore};
use tasks::Ticker;
use tokio::sync::oneshot;
use tokio::time::Instant;
use types::NodeId;

use crate::base::data_dir::loss::{Loss, Refill};
use crate::base::data_dir::node_file::DataDir;
use crate::base::raft::log_store::to_store;
use crate::base::raft::type_config::{Membership, Node};
use crate::base::raft::{adaptive_clock, wire};
use crate::base::repair::remove_damaged_files;
use crate::base::transport::client::{Peers, Traffic};
use crate::base::transport::status::STATUS_TIMEOUT;
use crate::protocol::elections::Elections;
use crate::protocol::handles::Handles;
use crate::protocol::local_store::LocalStore;
use crate::protocol::read::Reads;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs until the node has been refilled. `membership` is the newest one before the loss.
pub(crate) async fn run(mut ticker: Ticker<Refiller>, loss: Loss, membership: Option<Membership>) {
    tracing::warn!("this node has lost synced data, and will not stand for election until it has been refilled");
    let mut has_warned = false;
    while let Some(refiller) = ticker.tick(POLL_INTERVAL).await {
        // The vote is committed only once the node follows a leader that was elected after the loss.
        let has_leader = refiller.log.state().vote.is_some_and(|vote| vote.committed);
        if has_leader && refiller.reads.read_barrier(Instant::now() + BARRIER_TIMEOUT).await.is_ok() {
            let Err(error) = refiller.finish_refill().await else { return };
            if !std::mem::replace(&mut has_warned, true) {
                tracing::warn!(%error, "cannot record that this node has been refilled; will retry");
            }
        } else if let Some(membership) = membership.as_ref().filter(|_| !loss.is_exact)
            && let Some(ends) = refiller.survey_voters(membership).await
        {
            let last = ends.into_iter().fold(loss.last, Ord::max);
            *refiller.refill.0.lock() = Some(Loss { last, is_exact: true });
        }
    }
}

/// Lifts the restriction on votes as the lost data returns.
pub(crate) struct Refiller {
    id: NodeId,
    elections: Arc<Elections>,
    log: Arc<dyn LogStore>,
    dir: Arc<Mutex<DataDir>>,
    refill: Arc<Refill>,
    peers: Arc<Peers>,
    reads: Arc<Reads>,
    store: Arc<LocalStore>,
}

impl Refiller {
    pub(crate) fn new(handles: &Handles, reads: &Arc<Reads>, store: &Arc<LocalStore>) -> Arc<Self> {
        Arc::new(Self {
            id: handles.id,
            elections: handles.elections.clone(),
            log: handles.log.clone(),
            dir: handles.dir.clone(),
            refill: handles.refill.clone(),
            peers: handles.peers.clone(),
            reads: reads.clone(),
            store: store.clone(),
        })
    }

    /// Returns the last log entries of all other voters. Returns `None` if one of them does not respond, or knows of a
    /// voter that was not asked.
    async fn survey_voters(&self, membership: &Membership) -> Option<Vec<Option<LogId>>> {
        let voters: BTreeSet<NodeId> = membership.voter_ids().collect();
        let mut surveys = Vec::new();
        for id in &voters {
            if *id != self.id {
                surveys.push(self.survey_voter(*id, membership.get_node(id)?));
            }
        }
        let mut ends = Vec::new();
        for response in join_all(surveys).await {
            let response = response?;
            let sets = response.membership.unwrap_or_default().configs;
            if !response.refilling && sets.iter().flat_map(|set| &set.ids).any(|id| !voters.contains(&NodeId(*id))) {
                return None;
            }
            // An entry that another voter has lost may still be readable in its damaged files.
            ends.extend([response.last, response.former_last].map(|id| id.map(wire::log_id_from).map(to_store)));
        }
        Some(ends)
    }

    async fn survey_voter(&self, id: NodeId, node: &Node) -> Option<pb::SurveyResponse> {
        let mut client = self.peers.calls(id, node, Traffic::Control).ok()?;
        let call = client.survey(pb::SurveyRequest::default());
        let response = tokio::time::timeout(adaptive_clock::stretch(STATUS_TIMEOUT), call).await;
        Some(response.ok()?.ok()?.into_inner())
    }

    async fn finish_refill(&self) -> io::Result<()> {
        // An entry can be applied before it is durable on this node.
        let log = self.log.clone();
        let (done, durable) = oneshot::channel();
        let flush = tasks::blocking(move || log.append(Vec::new(), Box::new(move |result| drop(done.send(result)))));
        flush.await.map_err(io::Error::other)?;
        durable.await.map_err(io::Error::other)??;
        self.store.record_log_end().await?;
        let dir = self.dir.clone();
        let finish = tasks::blocking(move || {
            let mut dir = dir.lock();
            remove_damaged_files(dir.path()).map_err(io::Error::other)?;
            dir.set_loss(None).map_err(io::Error::other)
        });
        finish.await.map_err(io::Error::other)??;
        *self.refill.0.lock() = None;
        self.elections.set_enabled(true);
        tracing::info!("this node has been refilled");
        Ok(())
    }
}
