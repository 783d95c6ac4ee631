//! Starts, probes and stops the process of a dev cluster node.

use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use anyhow::Context;
use chaos::cluster::ports::PortReservations;
use chaos::links::control::ControlClient;
use chaos::links::{Link, dial_variable};
use rustix::process::{Pid, Signal, kill_process};
use types::NodeId;
use types::report::Usage;

use super::layout::{Layout, NodeEntry};
use crate::dev::args::DEV_SECRET_ACCESS_KEY;

/// How long a killed process may take to release its resources.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval for polling a process.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Spawns a node's server in its own process group, so that Ctrl-C reaches only `dev`, which then shuts the nodes down
/// itself. With `--faults`, the node dials its peers through `links` and, where that is supported, loads the fault
/// library. Updates `entry` to describe the new process.
pub(crate) fn spawn(layout: &Layout, entry: &mut NodeEntry, links: Option<&[Link]>) -> anyhow::Result<Child> {
    // The console is configured through the environment, so that an earlier release can still read the configuration
    // file.
    let console = entry.console_addr.into_iter().flat_map(|address| {
        [("CONCLAVE_CONSOLE_LISTEN", address.to_string()), ("CONCLAVE_CONSOLE_PLAIN_HTTP", "true".to_owned())]
    });
    let mut command = Command::new(std::env::current_exe().context("cannot locate the current executable")?);
    command.envs(console).env_remove(DEV_SECRET_ACCESS_KEY).process_group(0);
    if let Some(links) = links {
        let proxies = links.iter().filter(|link| link.from == entry.id).map(|link| (link.to, link.proxy));
        command.envs((!links.is_empty()).then(|| dial_variable(proxies)));
        if chaos::machine::ensure_supported().is_ok() {
            command.envs(layout.machine(entry).boot(true)?);
        }
    }
    let child = layout.server(entry)?.spawn(command, &[])?;
    entry.pid = child.id();
    entry.proxied = links.is_some();
    Ok(child)
}

/// Returns whether the PID in `nodes.json` is this node's running server. Checking the command line rules out reused
/// PIDs as well as zombies, whose command line is empty.
pub(crate) fn is_alive(layout: &Layout, entry: &NodeEntry) -> bool {
    platform::process::has_argument(entry.pid, layout.node_config(NodeId(entry.id)).as_os_str())
}

/// Returns whether the node is running but stopped by a signal.
pub(crate) fn is_paused(layout: &Layout, entry: &NodeEntry) -> bool {
    is_alive(layout, entry) && platform::process::is_stopped(entry.pid)
}

/// Kills a node if it is running, and waits until it has released its ports and locks.
pub(crate) async fn kill(layout: &Layout, entry: &NodeEntry) -> anyhow::Result<()> {
    signal(layout, entry, Signal::KILL);
    anyhow::ensure!(
        wait_for_exit(layout, entry, EXIT_TIMEOUT).await,
        "node {} is still running after SIGKILL, and may be blocked on its disk: check the disk, then retry",
        entry.id
    );
    wait_for_thread_exit(entry.pid).await
}

/// Asks a node to exit, even if it is paused.
pub(crate) fn terminate(layout: &Layout, entry: &NodeEntry) {
    signal(layout, entry, Signal::TERM);
    signal(layout, entry, Signal::CONT);
}

/// Sends a signal to a node's process, if it is still running.
pub(crate) fn signal(layout: &Layout, entry: &NodeEntry, signal: Signal) {
    let pid = i32::try_from(entry.pid).ok().and_then(Pid::from_raw);
    if let Some(pid) = pid.filter(|_| is_alive(layout, entry)) {
        // The process may have exited since the check.
        let _gone = kill_process(pid, signal);
    }
}

/// Restarts a node unless it is running, behind the proxies of `control` if there are any. Returns its entry and
/// whether it was started.
///
/// # Errors
/// Fails if the node is unknown or exits before it listens.
pub(crate) async fn start_if_dead(
    layout: &Layout,
    id: NodeId,
    control: Option<&ControlClient>,
) -> anyhow::Result<(NodeEntry, bool)> {
    let lock = layout.lock_nodes()?;
    let mut nodes = layout.read_nodes()?;
    // The new process inherits the port reservations, in case it outlives `dev`.
    let mut reserved = PortReservations::default();
    nodes.iter().flat_map(NodeEntry::ports).for_each(|port| reserved.hold(port));
    let Some(entry) = nodes.iter_mut().find(|entry| entry.id == id.0) else {
        return Err(Usage(format!("the cluster has no node {id}; nodes.json in its data directory lists them")).into());
    };
    if is_alive(layout, entry) {
        return Ok((entry.clone(), false));
    }
    wait_for_thread_exit(entry.pid).await?;
    let links = control.map(ControlClient::list).transpose()?;
    let mut child = spawn(layout, entry, links.as_deref())?;
    let entry = entry.clone();
    layout.write_nodes(&nodes)?;
    drop(lock);
    wait_until_listening(layout, &entry, &mut child).await?;
    Ok((entry, true))
}

/// Waits until all threads of a killed process have exited. They hold its ports and locks even after the main thread
/// has become a zombie.
pub(crate) async fn wait_for_thread_exit(pid: u32) -> anyhow::Result<()> {
    let deadline = Instant::now() + EXIT_TIMEOUT;
    while platform::process::is_exiting(pid) {
        anyhow::ensure!(
            Instant::now() < deadline,
            "process {pid} is still running after SIGKILL, and may be blocked on its disk: check the disk, then retry"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Waits until the node accepts connections on both ports.
pub(crate) async fn wait_until_listening(layout: &Layout, entry: &NodeEntry, child: &mut Child) -> anyhow::Result<()> {
    layout.server(entry)?.wait_until_listening(|| Ok(child.try_wait()?.is_none())).await
}

/// Waits for the process to exit. Returns `false` on timeout.
pub(crate) async fn wait_for_exit(layout: &Layout, entry: &NodeEntry, within: Duration) -> bool {
    let deadline = Instant::now() + within;
    while is_alive(layout, entry) {
        if Instant::now() >= deadline {
            return false;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    true
}
