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

mod assemble;
mod listen;
mod open;
mod shutdown;

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use net::Overflow;
use tasks::Supervisor;

use self::open::OpenedNode;
use crate::config::Config;
use crate::hardening;
use crate::logging::{filter, log_to_stderr};
use crate::options::Options;
use crate::runtime::Runtimes;
use crate::signals::Signals;
use crate::startup::check::{self, CheckReport};
use crate::startup::validation::{Prepared, Services};
use crate::startup::{ballast, bootstrap};
use crate::tls::renewal::CertificateRenewer;
use crate::tls::{known_peers, pending_client_cas, root_certificates};

/// How long a stopped node waits for file system calls. One on a share whose server is down never returns.
const EXIT_TIMEOUT: Duration = Duration::from_secs(3);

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
    for warning in warnings.iter() {
        tracing::warn!("{warning}");
    }
    for defect in defects.iter() {
        tracing::error!("starting despite an unusable setting: {defect:#}");
    }
    let supervisor = Supervisor::default();
    let overflow = runtime.start_balancing(&supervisor.isolated());
    let ended = runtime.block_on(Box::pin(serve(config, renewer, services, overflow, args, &supervisor)));
    let timeout = match ended {
        Ok(ExitReason::Sealed) => return Err(reexec()),
        // Do not wait for a large state that may still be loading.
        Ok(ExitReason::InterruptedDuringStartup) => Duration::ZERO,
        Ok(ExitReason::Stopped) | Err(_) => EXIT_TIMEOUT,
    };
    if !runtime.shut_down(timeout) {
        tracing::info!("exiting without waiting for background work");
    }
    ended.map(|_| Outcome::Stopped)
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

/// Runs the stages of a node's life in order.
async fn serve(
    config: Arc<Config>,
    renewer: CertificateRenewer,
    services: Services,
    overflow: Option<Overflow>,
    args: &Options,
    supervisor: &Supervisor,
) -> anyhow::Result<ExitReason> {
    let signals = Signals::listen()?;
    let opened = tokio::select! {
        opened = Box::pin(open::open(&config, renewer, args, &signals, supervisor)) => opened?,
        panicked = supervisor.failed() => return Err(panicked.into()),
    };
    let Some((node, ports)) = opened else { return Ok(ExitReason::InterruptedDuringStartup) };
    let components = assemble::assemble(&node, services, args).await?;
    let listeners = listen::listen(&node, &components, ports, overflow, args).await?;
    spawn_maintenance(&node);
    let ended = wait_for_exit(&node, &signals).await;
    shutdown::shut_down(&node, components, listeners, ended.as_ref().ok()).await;
    match ended {
        // A signal that arrives during sealing means exit rather than restart.
        Ok(ExitReason::Sealed) if signals.was_received().await => Ok(ExitReason::Stopped),
        ended => ended,
    }
}

/// Starts the background work that no request waits for.
fn spawn_maintenance(OpenedNode { config, supervisor, barrier, term_count, replica, .. }: &OpenedNode) {
    let critical = supervisor.critical();
    critical.spawn("barrier key usage", term_count.clone().run(replica.clone()));
    critical.spawn(
        "client CA replication",
        pending_client_cas::replicate(replica.clone(), barrier.clone(), config.node.data_dir.clone()),
    );
    let data_dir = config.node.data_dir.clone();
    tokio::task::spawn_blocking(move || ballast::reserve(&data_dir));
    supervisor.isolated().spawn(
        "root certificate list",
        root_certificates::sync_with_state(replica.access_changes(), config.keys.keyring.clone(), config.cluster.id),
    );
    critical.spawn("peer list", known_peers::sync_periodically(replica.clone(), config.node.data_dir.clone()));
}

/// Bootstraps the cluster if this is its first node, and waits until the node must stop.
async fn wait_for_exit(node: &OpenedNode, signals: &Signals) -> anyhow::Result<ExitReason> {
    let OpenedNode { config, barrier, custody, replica, .. } = node;
    let started = bootstrap::run(replica, barrier, config.cluster.bootstrap_file.as_deref(), config.member());
    tokio::select! {
        () = signals.wait() => Ok(ExitReason::Stopped),
        () = custody.sealing() => Ok(ExitReason::Sealed),
        failure = replica.failed() => Err(anyhow::anyhow!("the node has failed: {failure}")),
        tombstone = replica.tombstoned() => Err(tombstone.into()),
        failure = wait_for_error(started) => Err(failure),
    }
}

async fn wait_for_error(work: impl Future<Output = anyhow::Result<()>>) -> anyhow::Error {
    match work.await {
        Ok(()) => std::future::pending().await,
        Err(error) => error,
    }
}
