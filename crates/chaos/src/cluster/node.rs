//! The processes of a cluster: starting them, signalling them, and noticing when they exit on their own.
//!
//! Every node is a child of this process and is signalled only until it has been reaped, so a PID is never stale.

use std::fmt;
use std::fs::{self, OpenOptions};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, ExitStatus};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::net::TcpStream;

use super::replace::Replacement;
use super::wait::Deadline;
use super::{LocalCluster, Members, Node};

/// How long a node may take to start listening.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a node may take to exit. Longer than its request drain period.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);
/// The text with which Rust reports a panic.
const PANIC_MARKER: &str = "panicked at";
/// The number of log lines included in a crash report.
const EXCERPT_LINES: usize = 3;
/// Settings for nodes that share a machine. Keeping few log entries lets a checkpoint force a snapshot transfer.
const SETTINGS: [(&str, &str); 4] = [
    ("CONCLAVE_NODE_WORKER_THREADS", "2"),
    ("CONCLAVE_STORAGE_LOG_SEGMENT_BYTES", "4194304"),
    ("CONCLAVE_STORAGE_KEPT_LOG_ENTRIES", "5"),
    ("CONCLAVE_ROTATION_ALLOW_LOOPBACK", "true"),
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
    /// Set until the node has become a voter in place of its predecessor.
    pub(super) replacement: Option<Replacement>,
    process: Option<Process>,
}

impl Slot {
    pub(super) fn new(node: Node) -> Self {
        Self { node, replacement: None, process: None }
    }
}

/// A child process that has not been reaped.
#[derive(Debug)]
struct Process {
    child: Child,
    /// The signal that was sent to make it exit.
    exit_signal: Option<Signal>,
}

impl Process {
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

    pub(crate) fn pause(&self, node: Node) -> Result<()> {
        self.signal(node, Signal::STOP)
    }

    /// Returns how often `text` occurs in a node's log.
    pub(crate) fn count_in_log(&self, id: u64, text: &str) -> Result<usize> {
        Ok(self.read_log(id)?.matches(text).count())
    }

    pub(super) fn is_running(&self, node: Node) -> bool {
        self.pid(node).is_some()
    }

    /// Resumes or starts every member, and waits until all are listening. Leaves out a replacement in progress.
    pub(super) async fn start_nodes(&self) -> Result<()> {
        let replacing = self.pending_replacement().map(|(node, _)| node);
        let nodes: Vec<Node> = self.nodes().into_iter().filter(|node| Some(*node) != replacing).collect();
        for node in &nodes {
            let _dead = self.signal(*node, Signal::CONT);
        }
        self.wait_for_exits().await?;
        for node in &nodes {
            self.spawn_if_dead(*node, &[])?;
        }
        for node in nodes {
            self.wait_until_listening(node).await?;
        }
        Ok(())
    }

    pub(super) fn spawn_if_dead(&self, node: Node, arguments: &[&str]) -> Result<()> {
        if self.is_running(node) {
            return Ok(());
        }
        let log = OpenOptions::new().create(true).append(true).open(self.log_file(node.id));
        let log = log.with_context(|| format!("cannot open the log of node {}", node.id))?;
        let mut command = self.command();
        command.args(["server", "--config"]).arg(self.node_dir(node.id).join("conclave.toml")).args(arguments);
        command.envs(SETTINGS).envs([self.dial_variable(node)]).stdout(log.try_clone()?).stderr(log);
        let child = command.spawn().with_context(|| format!("cannot start node {}", node.id))?;
        let process = Process { child, exit_signal: None };
        self.members().slot(node).context("the node has been replaced")?.process = Some(process);
        Ok(())
    }

    /// Waits until the node accepts connections on both ports.
    pub(super) async fn wait_until_listening(&self, node: Node) -> Result<()> {
        let deadline = Deadline::after(LISTEN_TIMEOUT, format!("node {} to listen", node.id));
        for address in [node.peer_addr, node.client_addr] {
            while TcpStream::connect(address).await.is_err() {
                ensure!(self.is_running(node), "node {} exited during startup: {}", node.id, self.log_tail(node.id));
                deadline.tick().await?;
            }
        }
        Ok(())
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
    fn reaped(&self) -> std::sync::MutexGuard<'_, Members> {
        let mut members = self.members();
        let Members { slots, exits, .. } = &mut *members;
        for slot in slots {
            let Some(process) = &mut slot.process else { continue };
            let Ok(Some(status)) = process.child.try_wait() else { continue };
            if !process.is_expected(status) {
                let description = format!("exited unexpectedly ({status}): {}", self.log_tail(slot.node.id));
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

    fn log_tail(&self, id: u64) -> String {
        let log = self.read_log(id).unwrap_or_else(|error| format!("{error:#}"));
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(EXCERPT_LINES)..].join(" | ")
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
