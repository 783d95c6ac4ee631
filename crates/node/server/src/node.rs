//! `conclave server`: assembles and runs one node.
//!
//! The startup order is guaranteed. The configuration is validated first (see [`Prepared::load`]). Sockets are bound
//! next, so that a second server fails immediately. Then the keyring is unsealed, the replica opens its log and state,
//! and both ports start listening. Any client that can connect is therefore either served or given a reason, such as
//! that the node has no quorum or is sealed.
//!
//! To seal itself, a node shuts down normally and then re-executes the binary under the same PID. Zeroizing the known
//! keys would miss the copies that libraries have made, whereas `exec` discards the whole address space. A marker file
//! in the data directory records that an operator sealed the node.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use anyhow::Context;
use consensus::{KnownPeers, PeerTrust, Replica, ReplicaConfig, Timeouts};
use key_service::Barrier;
use net::tls::PeerDialer;
use net::{ClientOptions, Overflow};
use service::{RequestMetrics, Service};
use tasks::Supervisor;
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;
use version::VERSION;

use crate::audit::trail::{self, PeerTrailSource};
use crate::audit::unfence;
use crate::clock::NodeClock;
use crate::config::Config;
use crate::health::{Readiness, disk};
use crate::listeners::console::ConsolePort;
use crate::listeners::metrics::MetricsPort;
use crate::listeners::non_member::Unjoined;
use crate::listeners::peer::PeerExchange;
use crate::listeners::{
    CLIENT_PORT, PEER_PORT, Port, bind, client, client_limits, client_options, serve_peers_on, stop_serving,
    unavailable,
};
use crate::logging::{RAFT_IS_STOPPED, filter, log_to_stderr};
use crate::metrics::{self, MetricSources, Metrics};
use crate::options::Options;
use crate::runtime::Runtimes;
use crate::seal::keyring::Custody;
use crate::seal::term_usage::{self, TermCount};
use crate::self_check::{next_start, report};
use crate::signals::Signals;
use crate::startup::check::{self, CheckReport};
use crate::startup::validation::{Prepared, Services};
use crate::startup::{ballast, bootstrap, diagnosis};
use crate::systemd::{self, ServiceState};
use crate::tls::renewal::{self, CertificateRenewer};
use crate::tls::{Tls, known_peers, pending_client_cas, root_certificates};
use crate::{hardening, sealed};

/// When sealing or after a panic, the timeout for each shutdown step, such as draining responses or writing the
/// checkpoint.
const URGENT_STEP_TIMEOUT: Duration = Duration::from_secs(1);

/// How long shutdown waits for the last audit records.
const AUDIT_FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// The result of a successful [`run`].
#[derive(Debug)]
pub enum Outcome {
    /// The node ran, and a signal stopped it.
    Stopped,
    /// [`Options::check`] was set, and the node can start.
    Checked(CheckReport),
}

/// Runs a node until it receives a termination signal or hits a fatal error.
pub fn run(args: &Options) -> anyhow::Result<Outcome> {
    let config = Config::load(&args.config)?;
    let filter = filter::parse(&config.log.filter)?;
    if !args.check {
        log_to_stderr(config.log.format, filter);
    }
    let prepared = Prepared::load(config, args)?;
    let runtime = Runtimes::new(prepared.config.node.worker_threads)?;
    if args.check {
        return runtime.block_on(Box::pin(check::run(prepared, args.levels))).map(Outcome::Checked);
    }
    let Prepared { config, renewer, services, defects, warnings } = prepared;
    hardening::log_pending_warnings();
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    defects.iter().for_each(|defect| tracing::error!("starting despite an unusable setting: {defect:#}"));
    let supervisor = Supervisor::default();
    let overflow = runtime.start_balancing(&supervisor.isolated());
    match runtime.block_on(Box::pin(serve(config, renewer, services, overflow, args, &supervisor)))? {
        ExitReason::Stopped => Ok(Outcome::Stopped),
        ExitReason::InterruptedDuringStartup => {
            // Do not wait for a large state that may still be loading.
            runtime.shutdown_background();
            Ok(Outcome::Stopped)
        }
        ExitReason::Sealed => Err(reexec()),
    }
}

/// Why a node stopped serving.
enum ExitReason {
    Stopped,
    /// A signal arrived before the node started serving.
    InterruptedDuringStartup,
    /// The node must restart sealed.
    Sealed,
}

/// Re-executes the binary with the same arguments and PID. This discards the address space, including any copies of
/// keys that libraries have left in it. Returns only on failure.
fn reexec() -> anyhow::Error {
    let mut arguments = std::env::args_os();
    let mut command = Command::new(platform::process::executable());
    if let Some(name) = arguments.next() {
        command.arg0(name);
    }
    // `--rejoin` applies to a single start.
    command.args(arguments.filter(|argument| argument != "--rejoin"));
    anyhow::Error::new(command.exec()).context("the node is sealed, but is exiting because it could not restart itself")
}

/// The components of a node that is unsealed and ready to start serving.
struct OpenedNode {
    client_port: Port,
    peer_port: Port,
    metrics_port: MetricsPort,
    console: Option<ConsolePort>,
    tls: Tls,
    renewer: Arc<Mutex<CertificateRenewer>>,
    barrier: Arc<Barrier>,
    term_count: Arc<TermCount>,
    custody: Arc<Custody>,
    replica: Replica,
    unsealed_by: Vec<sealed::Caller>,
}

/// Unseals the node and opens its storage. Returns `None` if a termination signal arrives first.
async fn open(
    config: &Arc<Config>,
    renewer: CertificateRenewer,
    args: &Options,
    signals: &Signals,
    supervisor: &Supervisor,
) -> anyhow::Result<Option<OpenedNode>> {
    let critical = supervisor.critical();
    crate::settings::proxies::load_copy(config);
    let mut client_port = Port::Bound(bind(config.client.listen).context(CLIENT_PORT)?);
    let mut peer_port = Port::Bound(bind(config.peer.listen).context(PEER_PORT)?);
    critical.spawn("certificate expiry", renewer.certificates().clone().watch());
    let (tls, renewer) = (renewer.tls().clone(), renewer.spawn(&critical)?);
    let metrics_port = MetricsPort::start(config.metrics.listen, &tls.client, &critical)?;
    let console = ConsolePort::start(config, &tls, args.manual, &critical)?;
    let attempt = tokio::select! {
        attempt = sealed::first_attempt(config) => attempt?,
        () = signals.wait() => return Ok(None),
    };
    let (barrier, unsealed_by) = match attempt {
        Ok(barrier) => (barrier, Vec::new()),
        Err(reason) => {
            client_port = client_port.listen().context(CLIENT_PORT)?;
            peer_port = peer_port.listen().context(PEER_PORT)?;
            match sealed::wait(config, &tls, (&client_port, &peer_port), reason, signals, &critical).await? {
                Some(unsealed) => unsealed,
                None => return Ok(None),
            }
        }
    };
    let barrier = Arc::new(barrier);
    files::remove_leftovers(&config.node.data_dir);
    if args.rejoin {
        set_aside(config, &tls.dialer)?;
    }
    ballast::release(&config.node.data_dir);
    let term_count =
        TermCount::resume(&config.node.data_dir, barrier.clone()).context("cannot load the barrier key usage count")?;
    let term_count = Arc::new(term_count);
    let custody = Arc::new(Custody::new(config, barrier.clone(), term_count.clone()));
    let replica_config = ReplicaConfig {
        cluster: config.cluster.id,
        node: config.node.id,
        data_dir: config.node.data_dir.clone(),
        dial: config.peer.dial.clone(),
        timing: config.raft.timing(),
        timeouts: Timeouts::default(),
        barrier: barrier.clone(),
        dialer: tls.dialer.clone(),
        clock: Arc::new(NodeClock),
        custody: custody.clone(),
        version: VERSION,
        levels: args.levels,
        supervisor: supervisor.clone(),
    };
    let replica = tokio::select! {
        replica = Box::pin(Replica::start(replica_config, config.storage.tuning())) => replica,
        () = signals.wait() => return Ok(None),
    };
    let replica =
        replica.map_err(|error| diagnosis::explain_start_error(error, &config.node.data_dir, &config.keys.keyring))?;
    supervisor.isolated().spawn("memory release", crate::free_memory::release_periodically());
    Ok(Some(OpenedNode {
        client_port,
        peer_port,
        metrics_port,
        console,
        tls,
        renewer,
        barrier,
        term_count,
        custody,
        replica,
        unsealed_by,
    }))
}

async fn serve(
    config: Arc<Config>,
    renewer: CertificateRenewer,
    services: Services,
    overflow: Option<Overflow>,
    args: &Options,
    supervisor: &Supervisor,
) -> anyhow::Result<ExitReason> {
    let signals = Signals::listen()?;
    let Services { sinks, key_sources, rotation, monitoring, other_ports } = services;
    let opened = tokio::select! {
        opened = Box::pin(open(&config, renewer, args, &signals, supervisor)) => opened?,
        panicked = supervisor.failed() => return Err(panicked.into()),
    };
    let Some(opened) = opened else { return Ok(ExitReason::InterruptedDuringStartup) };
    let critical = supervisor.critical();
    let isolated = supervisor.isolated();
    let OpenedNode {
        client_port,
        peer_port,
        metrics_port,
        console,
        tls,
        renewer,
        barrier,
        term_count,
        custody,
        replica,
        unsealed_by,
    } = opened;
    let certificates = renewer.lock().await.unseal(&replica, SystemTime::now());
    critical.spawn("client trust", renewal::watch_client_trust(renewer.clone(), replica.access_changes()));
    let (counts, clock) = (Arc::new(RequestMetrics::begin()?), Arc::new(NodeClock));
    let (regions, limits) = (config.cluster.regions.clone(), config.limits.service());
    let reads = config.reads.relaxed();
    let retention = crate::settings::audit_retention(&config, &replica.local_state().state, &barrier);
    let trail = trail::open(&config, barrier.clone(), retention, supervisor.clone())
        .await
        .context("cannot open the audit trail")?;
    // Checking before the first new record avoids reusing a sequence number. Anchoring repeats the check.
    let _repeated_later = trail::anchoring::confirm(&trail, &replica.local_state().state).await;
    trail::enable_intent_records(&replica, &trail);
    trail::follow_anchors(&replica, &trail);
    custody.set_trail(trail.clone());
    replica.register_trail(Arc::new(PeerTrailSource { trail: trail.clone(), durable: config.audit.durable }));
    critical.spawn("audit replication", trail::replication::run(replica.clone(), trail.clone(), config.keys.clone()));
    critical.spawn("disk monitor", disk::watch(replica.clone(), trail.clone()));
    custody.scrub_periodically(&critical);
    let sinks = sinks.start(&config.node.data_dir, &trail, critical.clone())?;
    sinks.release_when_allowed(replica.clone());
    critical.spawn("audit anchoring", trail::anchoring::run(replica.clone(), trail.clone(), sinks.handle()));
    let shared = trail.clone();
    let service = Service::new(
        replica.clone(),
        barrier.clone(),
        custody.clone(),
        regions,
        clock,
        counts.clone(),
        limits,
        reads,
        shared,
    );
    service.record_unseal(&unsealed_by);
    renewer.lock().await.start_auditing(&service);
    isolated.spawn("unfence audit", unfence::record(service.clone(), config.node.data_dir.clone()));
    trail.set_load_gauge(service.in_flight());
    service.record_membership_changes();
    custody.set_transfer_observer(service.term_transfer_recorder());

    service.restrict_key_sources(key_sources, other_ports.clone());
    service.spawn_backup_scheduler(other_ports.clone());
    service.rotate(rotation);
    service.monitor(monitoring, sinks.max_lag(&trail));
    let term_grace = crate::settings::start(
        &config,
        &args.config,
        &service,
        barrier.clone(),
        trail.clone(),
        sinks.handle(),
        other_ports,
    );
    let terms_health = service.start_term_maintenance(custody.clone(), config.keys.term_bounds(), term_grace);
    let metrics = Metrics::new(MetricSources {
        service: service.clone(),
        counts,
        barrier: barrier.clone(),
        keyring_editor: custody.clone(),
        terms_health,
        certificates: certificates.clone(),
        trail: trail.clone(),
        sinks: sinks.handle(),
        data_dir: config.node.data_dir.clone(),
        clients: OnceLock::new(),
        overload: Arc::default(),
    });
    metrics_port.set_metrics(&metrics);
    isolated.spawn("load metrics", metrics::load::sample_periodically(metrics.clone()));
    if let Some(console) = console {
        console.open(&service);
    }
    let unjoined = Arc::new(Unjoined::new(&config, &replica));

    let [stopping, stop_clients, stop_peers] = std::array::from_fn(|_| CancellationToken::new());
    let readiness = Readiness::start(&service, &trail, &stopping);
    report::publish(&config, &metrics, &readiness, next_start::watch(&config, args, &isolated)?).await;
    isolated.spawn("health metrics", metrics::health::check_periodically(metrics.clone()));
    let peer_service = replica.peer_service();
    let peer_app = peer_service.clone().into_routes().into_axum_router();
    let peer_listener = peer_port.into_listener().context(PEER_PORT)?;
    let exchange = PeerExchange { members: peer_service, joins: service.clone() };
    let peers = serve_peers_on(peer_listener, tls.peer, peer_app, exchange, &stop_peers, &critical);
    let retired = CancellationToken::new();
    critical.spawn("retirement", unavailable::retire(replica.clone(), retired.clone()));
    let clients = net::serve_clients(
        client_port.into_listener().context(CLIENT_PORT)?,
        &tls.client,
        client::app(&service, readiness, &stopping, &metrics, &unjoined),
        client_limits(),
        stop_clients.clone(),
        ClientOptions { retired, overflow, ..client_options(&config) },
    )
    .supervised(&critical, "client listener");
    metrics.sources.clients.get_or_init(|| clients.stats().clone());
    certificates.count_clients(clients.stats());
    tracing::info!(node = %config.node.id, cluster = %config.cluster.id, client = %config.client.listen,
        peer = %config.peer.listen, version = VERSION, "the node listens for connections");
    systemd::notify(ServiceState::Unsealed);
    if let Some(advice) = unjoined.advice() {
        tracing::info!("{advice}");
    }

    critical.spawn("barrier key usage", term_count.run(replica.clone()));
    critical.spawn(
        "client CA replication",
        pending_client_cas::replicate(replica.clone(), barrier.clone(), config.node.data_dir.clone()),
    );
    let data_dir = config.node.data_dir.clone();
    tokio::task::spawn_blocking(move || ballast::reserve(&data_dir));
    let (cluster, keyring) = (config.cluster.id, config.keys.keyring.clone());
    isolated.spawn(
        "root certificate list",
        root_certificates::sync_with_state(replica.access_changes(), keyring.clone(), cluster),
    );
    let started = bootstrap::run(&replica, &barrier, config.cluster.bootstrap_file.as_deref(), config.member());
    critical.spawn("peer list", known_peers::sync_periodically(replica.clone(), config.node.data_dir.clone()));
    let ended = tokio::select! {
        () = signals.wait() => Ok(ExitReason::Stopped),
        () = custody.sealing() => Ok(ExitReason::Sealed),
        failure = replica.failed() => Err(anyhow::anyhow!("the node has failed: {failure}")),
        tombstone = replica.tombstoned() => Err(tombstone.into()),
        failure = wait_for_error(started) => Err(failure),
    };
    if matches!(ended, Ok(ExitReason::Sealed)) {
        service.record_seal();
    } else {
        systemd::notify(ServiceState::Stopping);
    }
    // Order matters: resign first, so that the next leader serves the in-flight requests. Those requests need the
    // replica, and stopping the replica ends the peer streams.
    stopping.cancel();
    // Skip the leadership transfer when sealing: the other nodes are being sealed too.
    if matches!(ended, Ok(ExitReason::Stopped)) {
        replica.resign().await;
    }
    let is_urgent = matches!(ended, Ok(ExitReason::Sealed)) || supervisor.has_failed();
    let step_timeout = if is_urgent { URGENT_STEP_TIMEOUT } else { Duration::MAX };
    if tokio::time::timeout(step_timeout, stop_serving(&stop_clients, clients)).await.is_err() {
        tracing::warn!("stopping before all client connections have closed");
    }
    if matches!(ended, Ok(ExitReason::Stopped)) {
        service.flush_usage_dates().await;
    }
    let settled = trail::settle_notes(trail.clone(), config.audit.durable);
    if tokio::time::timeout(step_timeout.min(AUDIT_FLUSH_TIMEOUT), settled).await.is_err() {
        tracing::warn!("stopping before the intent records held for peers were persisted");
    }
    // Acknowledged writes are already durable. Interrupting a checkpoint here is equivalent to a crash, and sealing
    // must not wait for the disk.
    RAFT_IS_STOPPED.store(true, Ordering::Relaxed);
    if tokio::time::timeout(step_timeout, replica.stop()).await.is_err() {
        tracing::warn!("stopping before the checkpoint was written");
    }
    stop_serving(&stop_peers, peers).await;
    // Requests wait for their audit records only if they change state or return a value, so the records of other
    // requests may not be flushed yet.
    match tokio::time::timeout(step_timeout.min(AUDIT_FLUSH_TIMEOUT), trail.flush().durable()).await {
        Ok(Ok(())) => {}
        Ok(Err(reason)) => tracing::warn!(%reason, "the last audit records were lost"),
        Err(_) => tracing::warn!("stopping before the last audit records reached the disk"),
    }
    if tokio::time::timeout(step_timeout.min(AUDIT_FLUSH_TIMEOUT), sinks.drain()).await.is_err() {
        tracing::warn!(
            "an audit sink has not confirmed the last records; they will be sent again after the next start"
        );
    }
    // If the node next starts sealed, this file is its only way to recognize root.
    if let Err(error) = root_certificates::write_if_changed(&keyring, cluster, &replica.local_state()) {
        tracing::warn!(error = format!("{error:#}"), "cannot save the list of root certificates");
    }
    // The log persists its commit index with a delay. After a long downtime, the peers file may be the only source of
    // the peers' keys.
    known_peers::write_if_changed(&replica, &config.node.data_dir, KnownPeers::default());
    tracing::info!("node stopped");
    match ended {
        // A signal that arrives during sealing means exit rather than restart.
        Ok(ExitReason::Sealed) if signals.was_received().await => Ok(ExitReason::Stopped),
        ended => ended,
    }
}

async fn wait_for_error(work: impl Future<Output = anyhow::Result<()>>) -> anyhow::Error {
    match work.await {
        Ok(()) => std::future::pending().await,
        Err(error) => error,
    }
}

/// Moves the previous node's data aside, so that a new node can use the data directory.
fn set_aside(config: &Config, dialer: &PeerDialer) -> anyhow::Result<()> {
    let stamp = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%SZ").to_string();
    let aside =
        consensus::set_aside(&config.node.data_dir, config.node.id, &stamp).context("the node cannot rejoin")?;
    // The node CA may have been rotated since the previous node was a member. Fall back to the new node's CA files
    // until the cluster reports otherwise.
    known_peers::remove(&config.node.data_dir)?;
    PeerTrust::default().apply_trust(dialer)?;
    match aside {
        Some(aside) => {
            term_usage::remove_count_file(&config.node.data_dir)?;
            tracing::warn!(aside = %aside.display(), node = %config.node.id, "moved the previous node's data aside; add this node with `conclave cluster add-node`");
        }
        None => tracing::info!("no previous data to move aside"),
    }
    Ok(())
}
