//! The second stage of a start: opens the audit trail, and builds the service on it and on the replica.

use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use anyhow::Context;
use audit::NodeTrail;
use service::{RequestMetrics, Service};

use super::open::OpenedNode;
use crate::audit::sinks::{RunningSinks, Sinks};
use crate::audit::trail::{self, PeerTrailSource};
use crate::audit::unfence;
use crate::clock::NodeClock;
use crate::health::disk;
use crate::metrics::{MetricSources, Metrics};
use crate::options::Options;
use crate::startup::validation::Services;
use crate::tls::renewal;
use crate::{settings, space};

/// What the ports serve.
pub(super) struct Components {
    pub(super) service: Service,
    pub(super) trail: Arc<NodeTrail>,
    pub(super) sinks: RunningSinks,
    pub(super) metrics: Arc<Metrics>,
}

/// Builds the components, and starts their background tasks.
pub(super) async fn assemble(node: &OpenedNode, services: Services, args: &Options) -> anyhow::Result<Components> {
    let OpenedNode { config, supervisor, renewer, barrier, custody, replica, .. } = node;
    let Services { sinks, key_sources, rotation, monitoring, other_ports } = services;
    let certificates = renewer.lock().await.unseal(replica, SystemTime::now());
    supervisor.critical().spawn("client trust", renewal::watch_client_trust(renewer.clone(), replica.access_changes()));
    let counts = Arc::new(RequestMetrics::begin()?);
    let (trail, sinks) = start_audit(node, sinks).await?;
    let service = start_service(node, &trail, counts.clone()).await;

    service.restrict_key_sources(key_sources, other_ports.clone());
    service.maintain_provider_keys(&config.node.data_dir).await;
    service.spawn_backup_scheduler(other_ports.clone(), node.reserve.clone());
    service.rotate(rotation);
    service.monitor(monitoring, sinks.max_lag(&trail));
    let term_grace =
        settings::start(config, &args.config, &service, barrier.clone(), trail.clone(), sinks.handle(), other_ports);
    let terms_health = service.start_term_maintenance(custody.clone(), config.keys.term_bounds(), term_grace);
    let metrics = Metrics::new(MetricSources {
        service: service.clone(),
        counts,
        barrier: barrier.clone(),
        keyring_editor: custody.clone(),
        terms_health,
        certificates,
        trail: trail.clone(),
        sinks: sinks.handle(),
        data_dir: config.node.data_dir.clone(),
        clients: OnceLock::new(),
        overload: Arc::default(),
    });
    Ok(Components { service, trail, sinks, metrics })
}

/// Opens the audit trail, and starts to replicate, anchor and export it.
async fn start_audit(node: &OpenedNode, sinks: Sinks) -> anyhow::Result<(Arc<NodeTrail>, RunningSinks)> {
    let OpenedNode { config, supervisor, barrier, custody, replica, .. } = node;
    let critical = supervisor.critical();
    let retention = settings::audit_retention(config, &replica.local_state().state, barrier);
    let trail = trail::open(config, barrier.clone(), retention, supervisor.clone(), node.reserve.clone())
        .await
        .context("cannot open the audit trail")?;
    // Checking before the first new record avoids reusing a sequence number. Anchoring repeats the check.
    let _repeated_later = trail::anchoring::confirm(&trail, &replica.local_state().state).await;
    trail.record_evictions(&node.evictions);
    trail::follow_anchors(replica, &trail);
    trail::follow_cluster_version(replica, &trail);
    custody.set_trail(trail.clone());
    replica.register_trail(Arc::new(PeerTrailSource { trail: trail.clone(), durable: config.audit.durable }));
    critical.spawn("audit replication", trail::replication::run(replica.clone(), trail.clone(), config.keys.clone()));
    critical.spawn("disk monitor", disk::watch(replica.clone(), trail.clone()));
    critical.spawn("space monitor", space::watch(config.clone(), replica.clone(), trail.clone()));
    custody.scrub_periodically(&critical);
    let sinks = sinks.start(&config.node.data_dir, &trail, critical.clone())?;
    sinks.release_when_allowed(replica.clone());
    critical.spawn("audit anchoring", trail::anchoring::run(replica.clone(), trail.clone(), sinks.handle()));
    Ok((trail, sinks))
}

/// Creates the service, and lets it audit the events that do not come from a request.
async fn start_service(node: &OpenedNode, trail: &Arc<NodeTrail>, counts: Arc<RequestMetrics>) -> Service {
    let OpenedNode { config, supervisor, renewer, barrier, custody, replica, unsealed_by, .. } = node;
    let service = Service::new(
        replica.clone(),
        barrier.clone(),
        custody.clone(),
        config.cluster.regions.clone(),
        Arc::new(NodeClock),
        counts,
        config.limits.service(),
        config.reads.relaxed(),
        trail.clone(),
    );
    service.record_unseal(unsealed_by);
    renewer.lock().await.start_auditing(&service);
    supervisor.isolated().spawn("unfence audit", unfence::record(service.clone(), config.node.data_dir.clone()));
    trail.set_load_gauge(service.in_flight());
    service.record_membership_changes();
    custody.set_transfer_observer(service.term_transfer_recorder());
    service
}
