//! Reports on this node: its status, health, settings and log.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use proto::raft::v1 as pb;
pub use proto::raft::v1::{LocalSettingsResponse as SettingsReport, ReportedSetting};
use storage::LogCodec;
use storage::log::LogStore;
use tokio::time::Instant;

use crate::base::data_dir::level::{DataLevel, LevelReport};
use crate::base::data_dir::loss::Refill;
use crate::base::eligibility::eviction::EvictionState;
use crate::base::raft::log_store::from_store;
use crate::base::raft::next_write::NextWrite;
use crate::base::raft::state_machine::Publisher;
use crate::base::raft::type_config::{LogId, Raft, ServerMetrics};
use crate::base::raft::view::RaftView;
use crate::base::raft::wire;
use crate::base::transport::status::{LocalStatus, Role};
use crate::protocol::handles::Handles;
use crate::protocol::read::Reads;

/// How long a surveyed node tries to pass a read barrier.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(1);

/// Logs changes of leader, Raft term and membership until Raft stops.
pub(crate) async fn log_changes(mut server: ServerMetrics) {
    let mut logged = None;
    loop {
        let seen = {
            let server = server.borrow_watched();
            let members = server.membership_config.nodes().count();
            // The smaller of the two sets, during a joint change.
            let voters = server.membership_config.membership().get_joint_config().iter().map(|set| set.len()).min();
            (role_of(server.state), server.vote.leader_id.term, server.current_leader, members, voters)
        };
        if logged.replace(seen) != Some(seen) {
            let (role, term, leader, members, voters) = seen;
            tracing::info!(?role, term, leader = leader.map(|id| id.0), members, voters, "raft");
        }
        if server.changed().await.is_err() {
            return;
        }
    }
}

fn role_of(state: ServerState) -> Role {
    match state {
        ServerState::Leader => Role::Leader,
        ServerState::Candidate => Role::Candidate,
        ServerState::Learner => Role::Learner,
        ServerState::Follower | ServerState::Shutdown => Role::Follower,
    }
}

/// The function that encodes this node's report, once it is registered.
#[derive(Default)]
pub(crate) struct ReportSource(pub(crate) OnceLock<Box<dyn Fn() -> Vec<u8> + Send + Sync>>);

impl ReportSource {
    pub(crate) fn encode(&self) -> Bytes {
        self.0.get().map(|encode| encode()).unwrap_or_default().into()
    }
}

/// Reports on this node, to its own callers and to peers.
pub(crate) struct Reporter {
    pub(crate) health_report: ReportSource,
    /// The settings in effect on this node, as reported to peers.
    pub(crate) settings_report: Mutex<SettingsReport>,

    // Shared with other parts.
    pub(crate) view: RaftView,
    raft: Raft,
    pub(crate) publisher: Publisher,
    pub(crate) log: Arc<dyn LogStore>,
    codec: LogCodec,
    level: Arc<DataLevel>,
    pub(crate) refill: Arc<Refill>,
    pub(crate) eviction: Arc<EvictionState>,
    pub(crate) reads: Arc<Reads>,
}

impl Reporter {
    pub(crate) fn new(handles: &Handles, reads: &Arc<Reads>) -> Arc<Self> {
        Arc::new(Self {
            health_report: ReportSource::default(),
            settings_report: Mutex::default(),
            view: handles.view.clone(),
            raft: handles.raft.clone(),
            publisher: handles.publisher.clone(),
            log: handles.log.clone(),
            codec: LogCodec::new(handles.barrier.clone()),
            level: handles.level.clone(),
            refill: handles.refill.clone(),
            eviction: handles.eviction.clone(),
            reads: reads.clone(),
        })
    }

    pub(crate) fn level_report(&self) -> LevelReport {
        self.level.report(self.publisher.current().state.level())
    }

    pub(crate) fn status(&self) -> LocalStatus {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let index = |id: Option<LogId>| id.map_or(0, |id| id.index);
        let quorum = self.reads.has_quorum();
        let published = self.publisher.current();
        LocalStatus {
            role: role_of(metrics.state),
            term: metrics.current_term,
            last_log: metrics.last_log_index.unwrap_or(0),
            committed: index(metrics.local_committed),
            applied: published.applied_index,
            log_time: published.state.time(),
            checkpoint: index(metrics.snapshot),
            leader: metrics.current_leader.filter(|_| quorum),
            quorum,
            levels: self.level_report(),
            digest: self.publisher.digests.last(),
        }
    }

    /// Returns the first applied write after `index`, or `None` if the log cannot be read.
    pub(crate) async fn next_write(&self, index: u64) -> Option<NextWrite> {
        let applied = self.publisher.current().applied_index;
        let log = self.log.clone();
        let codec = self.codec.clone();
        let found = tasks::blocking(move || NextWrite::find(&*log, &codec, index, applied)).await.ok()?;
        found.inspect_err(|error| tracing::debug!(%error, index, "cannot date a log entry")).ok()
    }

    pub(crate) async fn digest(&self) -> (u64, [u8; 32]) {
        let published = self.publisher.current();
        let index = published.applied_index;
        let digest = tasks::blocking(move || storage::digest(&published.state)).await;
        // The task does not panic. It is cancelled only at runtime shutdown, when the result is no longer needed.
        (index, digest.unwrap_or_default())
    }

    pub(crate) fn own_settings_report(&self) -> SettingsReport {
        self.settings_report.lock().clone()
    }

    pub(crate) async fn handle_survey(&self, request: pb::SurveyRequest) -> pb::SurveyResponse {
        let published = self.publisher.current();
        if request.drill != published.state.is_drill() {
            return pb::SurveyResponse::default();
        }
        let former_last = self.refill.former_last().map(|last| wire::log_id_to(from_store(last)));
        if !self.eviction.is_in_cluster(&self.view) {
            return pb::SurveyResponse { former_last, ..pb::SurveyResponse::default() };
        }
        let quorum = request.check_quorum
            && self.reads.has_quorum()
            && self.reads.read_barrier(Instant::now() + QUORUM_TIMEOUT).await.is_ok();
        let last = self.log.state().last.map(|last| wire::log_id_to(from_store(last)));
        let membership = wire::membership_to(self.view.server.borrow_watched().membership_config.membership());
        let restore = published.state.last_restore();
        pb::SurveyResponse {
            resumed: restore.is_some_and(|restore| !restore.held),
            recovered: restore.is_some_and(|restore| restore.recovered),
            last,
            membership: Some(membership),
            quorum,
            refilling: self.refill.is_pending(),
            former_last,
        }
    }
}
