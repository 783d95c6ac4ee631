//! The processes of a cluster: starting them, signalling them, and noticing when they exit on their own.
//!
//! Every node is a child of this process and is signalled only until it has been reaped, so a PID is never stale.

use std::fmt;
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, ExitStatus};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures_util::future::try_join_all;
use parking_lot::MutexGuard;
use platform::process::is_stopped;
use rustix::process::{Pid, Signal, kill_process};

use super::replace::Replacement;
use super::wait::Deadline;
use super::{LocalCluster, Members, Node};
use crate::machine::Damage;

/// How long after the start of a fault a node may exit because of it. Covers the fault and the request drain period.
const TOLERATED_EXIT_WINDOW: Duration = Duration::from_secs(60);
/// Short, so that the other nodes of a power cut follow the first one closely.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(2);
/// How long a node may take to exit. Longer than its request drain period.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a node may take to stop. A thread completes its current disk access first.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The text with which Rust reports a panic.
const PANIC_MARKER: &str = "panicked at";
/// Settings for nodes that share a machine. Keeping few log entries lets a checkpoint force a snapshot transfer, and a
/// short log reuses its segments between two faults.
const SETTINGS: [(&str, &str); 4] = [
    ("CONCLAVE_NODE_WORKER_THREADS", "2"),
    ("CONCLAVE_STORAGE_LOG_SEGMENT_BYTES", "1048576"),
    ("CONCLAVE_STORAGE_CHECKPOINT_LOG_BYTES", "1048576"),
    ("CONCLAVE_STORAGE_KEPT_LOG_ENTRIES", "5"),
];

/// A node that panicked, or exited without having been told to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Crash {
    pub node: u64,
    /// What happened, followed by an excerpt of the log.
    pub description: String,
}

impl fmt::Display for Crash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} {}", self.node, self.description)
    }
}

#[derive(Debug)]
pub(super) struct Slot {
    pub(super) node: Node,
    /// False for a standby.
    pub(super) is_voter: bool,
    /// Set until the node has become a voter in place of its predecessor.
    pub(super) replacement: Option<Replacement>,
    /// Set until the node has repaired the damage or has been given up. It may exit in the meantime.
    pub(super) damage: Option<Damage>,
    /// Whether the node has exited because of a fault, and is due to be restarted.
    needs_restart: bool,
    process: Option<Process>,
}

impl Slot {
    pub(super) fn new(node: Node) -> Self {
        Self { node, is_voter: true, replacement: None, damage: None, needs_restart: false, process: None }
    }
}

/// A child process that has not been reaped.
#[derive(Debug)]
struct Process {
    child: Child,
    /// The signal that was sent to make it exit.
    exit_signal: Option<Signal>,
    /// Until when a fault may make it exit.
    may_exit_until: Option<Instant>,
}

impl Process {
    fn is_tolerated(&self, status: ExitStatus) -> bool {
        self.may_exit_until.is_some_and(|until| Instant::now() < until)
            && status.signal().is_none_or(|signal| signal == Signal::KILL.as_raw())
    }

    fn is_expected(&self, status: ExitStatus) -> bool {
        self.exit_signal.is_some_and(|signal| status.success() || status.signal() == Some(signal.as_raw()))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _gone = (self.child.kill(), self.child.wait());
    }
}

impl LocalCluster {
    /// Returns every unexpected exit so far, and the first panic in each log. A correct cluster has none.
    pub fn crashes(&self) -> Result<Vec<Crash>> {
        let mut crashes = self.reaped().exits.clone();
        for (node, _) in self.logs() {
            let log = self.read_log(node)?;
            let panic: Vec<&str> = log.lines().skip_while(|line| !line.contains(PANIC_MARKER)).take(2).collect();
            if !panic.is_empty() {
                crashes.push(Crash { node, description: format!("panicked: {}", panic.join(" ")) });
            }
        }
        Ok(crashes)
    }

    /// Returns the process ID of a node, or `None` if it has exited.
    pub fn pid(&self, node: Node) -> Option<u32> {
        Some(self.reaped().process(node)?.child.id())
    }

    /// Sends `signal` to all `nodes` at once, then waits for them to exit.
    pub(crate) async fn terminate(&self, nodes: &[Node], signal: Signal) -> Result<()> {
        let sent: Vec<_> = nodes.iter().map(|node| self.signal(*node, signal)).collect();
        self.wait_for_exits().await?;
        sent.into_iter().collect()
    }

    /// Kills those of `nodes` that are running. They stay down until the cluster is healed.
    pub(super) async fn kill(&self, nodes: &[Node]) -> Result<()> {
        for node in nodes {
            let _dead = self.signal(*node, Signal::KILL);
            self.members().slot(*node).context("the node has been replaced")?.needs_restart = false;
        }
        self.wait_for_exits().await
    }

    /// Announces a fault that may make the node exit. That is not a crash, and the node is then restarted.
    pub(crate) fn tolerate_exit(&self, node: Node) -> Result<()> {
        let mut members = self.reaped();
        let process = members.process(node).with_context(|| format!("node {} is not running", node.id))?;
        process.may_exit_until = Some(Instant::now() + TOLERATED_EXIT_WINDOW);
        Ok(())
    }

    /// Restarts the nodes that a fault has made exit, as systemd would, unless their disks are still broken. A node may
    /// exit after its disk was healed.
    pub(super) fn supervise(&self) -> Result<()> {
        let due: Vec<Node> = self.reaped().slots.iter().filter(|it| it.needs_restart).map(|it| it.node).collect();
        for node in due {
            if self.machine(node).disk_fault()?.is_none() {
                self.spawn_if_dead(node, &[])?;
            }
        }
        Ok(())
    }

    pub(super) async fn wait_until_dead(&self, node: Node) {
        while self.is_running(node) {
            tokio::time::sleep(EXIT_POLL_INTERVAL).await;
        }
    }

    /// Sends SIGSTOP to a node, and waits until it has stopped.
    pub(crate) async fn pause(&self, node: Node) -> Result<()> {
        self.signal(node, Signal::STOP)?;
        let deadline = Deadline::after(PAUSE_TIMEOUT, format!("node {} to stop", node.id));
        while !is_stopped(self.pid(node).with_context(|| format!("node {} has exited", node.id))?) {
            deadline.tick().await?;
        }
        Ok(())
    }

    /// Pauses `nodes`, and stops their monotonic clocks until they are resumed.
    pub(crate) async fn suspend(&self, nodes: &[Node]) -> Result<()> {
        let suspend = |node: Node| async move {
            self.pause(node).await?;
            self.machine(node).stop_monotonic_clock()
        };
        try_join_all(nodes.iter().copied().map(suspend)).await.map(drop)
    }

    /// Returns how often `text` occurs in a node's log.
    pub(crate) fn count_in_log(&self, id: u64, text: &str) -> Result<usize> {
        Ok(self.read_log(id)?.matches(text).count())
    }

    pub(super) fn is_running(&self, node: Node) -> bool {
        self.pid(node).is_some()
    }

    /// Resumes or starts every member, and waits until all are listening. Leaves out a replacement or a damaged node.
    pub(super) async fn start_nodes(&self) -> Result<()> {
        let skipped = [self.pending_replacement().map(|(node, _)| node), self.damaged_node().map(|(node, _)| node)];
        let nodes: Vec<Node> = self.nodes().into_iter().filter(|node| !skipped.contains(&Some(*node))).collect();
        for node in &nodes {
            let _dead = self.signal(*node, Signal::CONT);
        }
        self.wait_for_exits().await?;
        for node in &nodes {
            self.spawn_if_dead(*node, &[])?;
        }
        for node in nodes {
            let listening = self.wait_until_listening(node).await;
            listening.inspect_err(|error| self.members().incidents.failures.push(format!("{error:#}")))?;
        }
        Ok(())
    }

    pub(super) fn spawn_if_dead(&self, node: Node, arguments: &[&str]) -> Result<()> {
        if self.is_running(node) {
            return Ok(());
        }
        let mut command = self.command();
        command.envs(SETTINGS).envs([self.dial_variable(node)]);
        if self.needs_library() {
            command.envs(self.machine(node).boot(self.faults.iter().any(|kind| kind.cuts_power()))?);
        }
        let child = self.server(node).spawn(command, arguments)?;
        let process = Process { child, exit_signal: None, may_exit_until: None };
        let mut members = self.members();
        let slot = members.slot(node).context("the node has been replaced")?;
        slot.process = Some(process);
        slot.needs_restart = false;
        Ok(())
    }

    /// Waits until the node accepts connections on both ports.
    pub(super) async fn wait_until_listening(&self, node: Node) -> Result<()> {
        let is_running = || {
            if self.is_running(node) { Ok(true) } else { self.supervise().map(|()| self.is_running(node)) }
        };
        self.server(node).wait_until_listening(is_running).await
    }

    fn signal(&self, node: Node, signal: Signal) -> Result<()> {
        let mut members = self.reaped();
        let process = members.process(node).with_context(|| format!("node {} is not running", node.id))?;
        kill_process(Pid::from_child(&process.child), signal)?;
        if signal == Signal::KILL || signal == Signal::TERM {
            process.exit_signal = Some(signal);
        }
        Ok(())
    }

    /// Waits for all nodes that have been told to exit.
    async fn wait_for_exits(&self) -> Result<()> {
        let deadline = Deadline::after(EXIT_TIMEOUT, "a node to exit");
        let is_exiting = |slot: &Slot| slot.process.as_ref().is_some_and(|process| process.exit_signal.is_some());
        while self.reaped().slots.iter().any(is_exiting) {
            deadline.tick().await?;
        }
        Ok(())
    }

    /// Locks the members, after reaping the processes that have exited and recording unexpected exits.
    fn reaped(&self) -> MutexGuard<'_, Members> {
        let mut members = self.members();
        let Members { slots, exits, .. } = &mut *members;
        for slot in slots {
            let Some(process) = &mut slot.process else { continue };
            let Ok(Some(status)) = process.child.try_wait() else { continue };
            if process.is_tolerated(status) {
                slot.needs_restart = process.exit_signal.is_none();
            } else if !process.is_expected(status) && slot.damage.is_none() {
                let description = format!("exited unexpectedly ({status}):\n{}", self.server(slot.node).log_tail());
                exits.push(Crash { node: slot.node.id, description });
            }
            slot.process = None;
        }
        members
    }

    fn read_log(&self, id: u64) -> Result<String> {
        let log = fs::read(self.log_file(id)).with_context(|| format!("cannot read the log of node {id}"))?;
        Ok(String::from_utf8_lossy(&log).into_owned())
    }
}

impl Members {
    pub(super) fn slot(&mut self, node: Node) -> Option<&mut Slot> {
        self.slots.iter_mut().find(|slot| slot.node == node)
    }

    fn process(&mut self, node: Node) -> Option<&mut Process> {
        self.slot(node)?.process.as_mut()
    }
}
