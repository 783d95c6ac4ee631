//! Assembles the service. This is the only module that knows the runtime state of every feature.

use std::sync::{Arc, OnceLock};

use audit::Trail;
use consensus::{Clock, Replica};
use key_service::Barrier;
use types::Region;

use crate::admin::backups::BackupState;
use crate::admin::health::secret_keys::UnusableKeys;
use crate::admin::lost_revocations::LostRevocations;
use crate::admin::node_load::Load;
use crate::admin::seal::{KeyCustody, Providers};
use crate::admin::settings::SettingsValidator;
use crate::admin::standbys::StandbyProgress;
use crate::cloudwatch::Monitor;
use crate::iam::SimulationMemory;
use crate::iam::passwords::Hashing;
use crate::kms::Signer;
use crate::pipeline::Pipeline;
use crate::pipeline::audit::Recorder;
use crate::pipeline::authorize::shared_secrets::SharedSecrets;
use crate::pipeline::consistency::RelaxedReads;
use crate::pipeline::intake::Intake;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::throttle::ServiceLimits;
use crate::rotation::peer_calls::PeerCalls;
use crate::rotation::runtime::RotationState;
use crate::rotation::workers::Polls;
use crate::secrets::DateOrders;
use crate::secrets::search::Searches;
use crate::secrets::watch::{Holders, Watchers};
use crate::service::Service;
use crate::service::offload::Offload;
use crate::sign_in::ConsoleEndpoint;
use crate::sts::web_identity::IdentityProviders;

impl Service {
    /// Creates the service on top of a running replica and starts key maintenance, which runs whenever the replica is
    /// the leader. The first region is the default.
    #[expect(clippy::too_many_arguments, reason = "called once, during node startup")]
    pub fn new(
        replica: Replica,
        barrier: Arc<Barrier>,
        custody: Arc<dyn KeyCustody>,
        regions: Vec<Region>,
        clock: Arc<dyn Clock>,
        recorder: Arc<dyn Recorder>,
        limits: ServiceLimits,
        relaxed_reads: RelaxedReads,
        trail: Arc<dyn Trail>,
    ) -> Self {
        let mut pipeline = new_pipeline(replica, barrier, regions, clock, recorder, limits, relaxed_reads);
        pipeline.extensions.insert(Providers::new(custody.clone()));
        pipeline.is_sealed = Box::new(move || custody.is_sealed());
        pipeline.supervisor = pipeline.replicated.supervisor().clone();
        pipeline.recording.trail = trail;
        let pipeline = Arc::new(pipeline);
        let witness = Arc::downgrade(&pipeline);
        pipeline.replicated.on_purge(move |purged| {
            if let Some(pipeline) = witness.upgrade() {
                pipeline.recording.purged(purged);
            }
        });
        pipeline.replicated.on_service_call(PeerCalls(Arc::downgrade(&pipeline)));
        let critical = pipeline.supervisor.critical();
        critical.spawn_loop("audit summaries", &pipeline, crate::pipeline::audit::flush_pending_records);
        critical.spawn_loop("key cache eviction", &pipeline, crate::kms::maintenance::evict_cached_keys);
        let isolated = pipeline.supervisor.isolated();
        pipeline.access_dates.propose_periodically(&isolated);
        isolated.spawn_loop("key maintenance", &pipeline, crate::kms::maintenance::run);
        isolated.spawn_loop("time repair", &pipeline, crate::admin::time_repair::run);
        isolated.spawn_loop("lost revocations", &pipeline, crate::admin::lost_revocations::run);
        isolated.spawn_loop("ended watches", &pipeline, crate::secrets::watch::sweep);
        isolated.spawn_loop("standby lag", &pipeline, crate::admin::standbys::run);
        Self { pipeline, intake: Intake::default(), offload: Offload::default() }
    }
}

/// Creates a pipeline and registers the runtime state of the features with it.
pub(crate) fn new_pipeline<R: Replicated + Clone + 'static>(
    replicated: R,
    barrier: Arc<Barrier>,
    regions: Vec<Region>,
    clock: Arc<dyn Clock>,
    recorder: Arc<dyn Recorder>,
    limits: ServiceLimits,
    relaxed_reads: RelaxedReads,
) -> Pipeline<R> {
    let mut pipeline = Pipeline::new(replicated, barrier.clone(), regions, clock, recorder, limits, relaxed_reads);
    let extensions = &mut pipeline.extensions;
    extensions.insert(DateOrders::default());
    extensions.insert(Arc::<Watchers>::default());
    extensions.insert(Arc::<Holders>::default());
    extensions.insert(Arc::new(Signer::new(barrier.clone())));
    extensions.insert(IdentityProviders::new(barrier));
    extensions.insert(RotationState::default());
    extensions.insert(Polls::default());
    extensions.insert(BackupState::default());
    extensions.insert(UnusableKeys::default());
    extensions.insert(LostRevocations::default());
    extensions.insert(StandbyProgress::default());
    // Set by `Service::start_settings`.
    extensions.insert(OnceLock::<SettingsValidator>::new());
    // Set by `Service::monitor`.
    extensions.insert(OnceLock::<Monitor>::new());
    // Set if the node serves the console.
    extensions.insert(OnceLock::<ConsoleEndpoint>::new());
    extensions.insert(SimulationMemory::default());
    extensions.insert(Hashing::default());
    extensions.insert(Load::default());
    extensions.insert(Searches::default());
    extensions.insert(SharedSecrets::default());
    pipeline
}
