//! The first stage of a start: binds the ports, unseals the keyring and opens the replica.

use std::sync::Arc;

use anyhow::Context;
use audit::UnrecordedEvictions;
use consensus::{PeerTrust, Replica, ReplicaConfig, Timeouts};
use key_service::Barrier;
use net::tls::PeerDialer;
use storage::space::Reserve;
use tasks::Supervisor;
use tokio::sync::Mutex;
use version::VERSION;

use crate::clock::NodeClock;
use crate::config::Config;
use crate::listeners::console::ConsolePort;
use crate::listeners::metrics::MetricsPort;
use crate::listeners::{CLIENT_PORT, PEER_PORT, Port, bind};
use crate::options::Options;
use crate::seal::keyring::Custody;
use crate::seal::term_usage::{self, TermCount};
use crate::sealed;
use crate::signals::Signals;
use crate::space::{self, rejoin};
use crate::startup::{ballast, diagnosis};
use crate::tls::renewal::CertificateRenewer;
use crate::tls::{Tls, known_peers};

/// A node that is unsealed and whose replica runs.
pub(super) struct OpenedNode {
    pub(super) config: Arc<Config>,
    pub(super) supervisor: Supervisor,
    pub(super) renewer: Arc<Mutex<CertificateRenewer>>,
    pub(super) barrier: Arc<Barrier>,
    pub(super) term_count: Arc<TermCount>,
    pub(super) custody: Arc<Custody>,
    pub(super) replica: Replica,
    /// Shared by everything in this node that writes optional files.
    pub(super) reserve: Reserve,
    pub(super) unsealed_by: Vec<sealed::Caller>,
    /// The audit records that were evicted so that the replica could start.
    pub(super) evictions: UnrecordedEvictions,
}

/// The node's ports, which are bound but do not serve the APIs yet.
pub(super) struct Ports {
    pub(super) client: Port,
    pub(super) peer: Port,
    pub(super) metrics: MetricsPort,
    pub(super) console: Option<ConsolePort>,
    pub(super) tls: Tls,
}

/// Unseals the node and opens its storage. Returns `None` if a termination signal arrives first.
pub(super) async fn open(
    config: &Arc<Config>,
    renewer: CertificateRenewer,
    args: &Options,
    signals: &Signals,
    supervisor: &Supervisor,
) -> anyhow::Result<Option<(OpenedNode, Ports)>> {
    let critical = supervisor.critical();
    crate::settings::proxies::load_copy(config);
    let mut client_port = Port::Bound(bind(config.client.listen).context(CLIENT_PORT)?);
    let mut peer_port = Port::Bound(bind(config.peer.listen).context(PEER_PORT)?);
    critical.spawn("certificate expiry", renewer.certificates().clone().watch());
    let tls = renewer.tls().clone();
    let renewer = renewer.spawn(&critical)?;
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
    let reserve = Reserve::default();
    let evictions = space::make_room(config, &barrier, &reserve).await;
    let term_count =
        TermCount::resume(&config.node.data_dir, barrier.clone()).context("cannot load the barrier key usage count")?;
    let term_count = Arc::new(term_count);
    let custody = Arc::new(Custody::new(config, config.keyfile_protection(), barrier.clone(), term_count.clone()));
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
    let node = OpenedNode {
        config: config.clone(),
        supervisor: supervisor.clone(),
        renewer,
        barrier,
        term_count,
        custody,
        replica,
        reserve,
        unsealed_by,
        evictions,
    };
    Ok(Some((node, Ports { client: client_port, peer: peer_port, metrics: metrics_port, console, tls })))
}

/// Moves the previous node's data aside, so that a new node can use the data directory.
fn set_aside(config: &Config, dialer: &PeerDialer) -> anyhow::Result<()> {
    rejoin::require_room_to_rejoin(&config.node.data_dir, None).context("the node cannot rejoin")?;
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
