//! Opens the stores, starts Raft and assembles the parts of a replica.

use std::io;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use storage::LogCodec;

use crate::base::clock::probation_file::ProbationFile;
use crate::base::config::{ReplicaConfig, raft_config};
use crate::base::data_dir::level::DataLevel;
use crate::base::data_dir::loss::Refill;
use crate::base::data_dir::node_file::LOG;
use crate::base::eligibility::boot_records::BootRecords;
use crate::base::raft::activity;
use crate::base::raft::leader_state::LeaderState;
use crate::base::raft::log_store::{Log, VoteReader, from_store};
use crate::base::raft::state_machine::StateMachine;
use crate::base::raft::type_config::Raft;
use crate::base::raft::view::RaftView;
use crate::base::repair::Stores;
use crate::base::start_error::StartError;
use crate::base::transport::calls::PeerCalls;
use crate::base::transport::client::{Network, Peers};
use crate::base::transport::trust;
use crate::protocol::audit_replication::AuditTrail;
use crate::protocol::elections::Elections;
use crate::protocol::epoch_check::EpochCheck;
use crate::protocol::follower::Follower;
use crate::protocol::handles::Handles;
use crate::protocol::latency::LatencyMonitor;
use crate::protocol::local_store::LocalStore;
use crate::protocol::local_store::checkpoint::Retention;
use crate::protocol::local_store::log_end::EndRecorder;
use crate::protocol::maintenance::Cleanup;
use crate::protocol::maintenance::backup::Backups;
use crate::protocol::maintenance::upgrade::Upgrades;
use crate::protocol::membership::change::MembershipChanges;
use crate::protocol::membership::eviction::EvictionCheck;
use crate::protocol::membership::leader_transfer::Transfers;
use crate::protocol::read::Reads;
use crate::protocol::read::read_index::ReadIndexRounds;
use crate::protocol::refill::Refiller;
use crate::protocol::restore::fencing::Fencing;
use crate::protocol::rollback_detection::BootTracker;
use crate::protocol::status::Reporter;
use crate::protocol::trust::TrustUpdater;
use crate::protocol::voter_poll::VoterPoll;
use crate::protocol::write::Writes;
use crate::protocol::write::queue::ProposalQueue;
use crate::replica::{Replica, ReplicaCore, Tuning, background};

impl Replica {
    /// Opens the log and state, applies the entries known to be committed, and starts Raft.
    pub async fn start(config: ReplicaConfig, tuning: Tuning) -> Result<Self, StartError> {
        let opened = tasks::blocking({
            let data_dir = config.data_dir.clone();
            let cluster = config.cluster;
            let node = config.node;
            let barrier = config.barrier.clone();
            let levels = config.levels;
            move || Stores::open(&data_dir, cluster, node, barrier, levels, tuning.log)
        });
        let stores = opened.await.map_err(io::Error::other)??;
        Box::pin(Self::start_on(stores, config, tuning.retention)).await
    }

    /// Starts Raft and the background tasks on open stores. Tests call this directly to inject a faulty log.
    pub(crate) async fn start_on(
        Stores { dir, log, segments, state, loaded, membership }: Stores,
        config: ReplicaConfig,
        retention: Retention,
    ) -> Result<Self, StartError> {
        let loss = dir.loss();
        let led_term = log.state().vote.filter(|vote| vote.committed && vote.node == config.node).map(|vote| vote.term);
        let raft_config =
            raft_config(config.cluster, config.timing).map_err(|error| StartError::Timing(error.to_string()))?;
        let raft_config = Arc::new(openraft::Config { enable_elect: loss.is_none(), ..raft_config });
        let codec = LogCodec::new(config.barrier.clone());
        let data = dir.id();
        let dir = Arc::new(Mutex::new(dir));
        let log_files = segments.as_ref().map(Arc::downgrade).unwrap_or_default();
        let level = Arc::new(DataLevel::new(config.levels, dir.clone(), log_files));
        // openraft turns errors into strings, so recover the typed level error here.
        let by_level = || level.unsupported().map(|unknown| StartError::DataDir(unknown.into()));
        let machine = StateMachine::new(codec.clone(), state, loaded, config.custody.clone(), level.clone());
        let (machine, publisher, checkpoints) = machine.map_err(|error| by_level().unwrap_or(error.into()))?;
        let machine = machine.replaying_through(log.committed().map(from_store));
        let boots = BootRecords::new(config.node, dir.clone(), publisher.clone());
        let boots = boots.ok_or_else(|| io::Error::other("this start was not recorded in the boot counter"))?;
        let silence = config.timing.election_max;
        let barrier = config.barrier.clone();
        let current = publisher.clone();
        let clock = config.clock.clone();
        let peers = Peers::new(config.node, config.dialer, config.dial, barrier, current, silence, boots, clock);
        let peers = Arc::new(peers);
        let raft =
            Raft::new(config.node, raft_config, Network(peers.clone()), Log::new(log.clone(), codec.clone()), machine);
        let failed = |error: String| by_level().unwrap_or(StartError::Raft(error));
        let raft = Box::pin(raft).await.map_err(|error| failed(error.to_string()))?;
        // Wait for Raft to publish its log state and membership, which it does before handling its first message.
        raft.with_raft_state(|_| ()).await.map_err(|error| failed(error.to_string()))?;
        trust::initialize_trust(&publisher.current().state, &peers.tls);

        let probation_file = ProbationFile::new(&config.data_dir);
        let lived_until = publisher.current().state.time();
        let last_command = tasks::blocking({
            let log = log.clone();
            let codec = codec.clone();
            move || activity::last_command_time(&*log, &codec)
        });
        publisher
            .activity
            .record_start(last_command.await.map_err(io::Error::other)?.unwrap_or_default().max(lived_until));
        if let Some(guard) = config.clock.guard() {
            guard.resume_from(lived_until, probation_file.read());
        }
        let (rounds, waiting) = ReadIndexRounds::channel();
        let (proposals, queued) = ProposalQueue::channel();
        let incoming = config.data_dir.join("incoming");
        let view = RaftView::new(&raft);
        peers.view.get_or_init(|| view.clone());
        let end_recorder = EndRecorder::new(config.data_dir.join(LOG), membership.as_ref());
        let calls = PeerCalls::new(peers.clone(), view.clone());
        let voter_poll =
            VoterPoll::new(config.node, view.clone(), calls.clone(), publisher.clone(), config.clock.clone());
        let handles = Handles {
            id: config.node,
            cluster: config.cluster,
            data,
            version: config.version,
            silence,
            timeouts: config.timeouts,
            view,
            leader_state: LeaderState::new(raft.clone()),
            elections: Elections::new(config.node, &raft, calls.clone(), config.timing, loss.is_none()),
            voter_poll,
            raft,
            publisher: publisher.clone(),
            vote: VoteReader::new(log.clone()),
            log,
            dir,
            level,
            refill: Arc::new(Refill::new(loss)),
            calls,
            dialer: peers.tls.clone(),
            dial: peers.dial.clone(),
            eviction: peers.eviction.clone(),
            lease: peers.lease.clone(),
            boots: peers.boots.clone(),
            commit_delay: peers.commit_delay.clone(),
            peers,
            trail: Arc::new(AuditTrail::new(publisher)),
            barrier: config.barrier,
            clock: config.clock,
            custody: config.custody,
            supervisor: config.supervisor,
        };
        let epoch_check = EpochCheck::new(&handles);
        let reads = Reads::new(&handles, &epoch_check, rounds, config.timing);
        let writes = Writes::new(&handles, &reads, codec, proposals);
        let follower = Follower::new(&handles);
        let store = LocalStore::new(&handles, segments, end_recorder, checkpoints, retention, incoming);
        let reporter = Reporter::new(&handles, &reads);
        let transfers = Transfers::new(&handles);
        let changes = MembershipChanges::new(&handles, &writes, &transfers);
        let evictions = EvictionCheck::new(&handles);
        let boot_tracker = BootTracker::new(&handles, &writes);
        let refiller = Refiller::new(&handles, &reads, &store);
        let fencing = Fencing::new(&handles, &epoch_check, &reads, &reporter);
        let latency = LatencyMonitor::new(&handles, &writes, &transfers, config.timing);
        let trust = TrustUpdater::new(&handles, &reads, &writes);
        let backups = Backups::new(&handles);
        let upgrades = Upgrades::new(&handles, &reads, &writes, &store, &reporter);
        let cleanup = Cleanup::new(&handles, &writes);
        let inner = Arc::new(ReplicaCore {
            handles,
            epoch_check,
            reads,
            writes,
            follower,
            store,
            reporter,
            transfers,
            changes,
            evictions,
            boot_tracker,
            refiller,
            fencing,
            latency,
            trust,
            backups,
            upgrades,
            cleanup,
            service_calls: OnceLock::new(),
        });
        inner.epoch_check.check_epoch_if_sole_voter().await;
        background::spawn_queues(&inner, queued, waiting);
        background::spawn_loops(&inner, probation_file, loss, membership, led_term);
        Ok(Self { inner })
    }
}
