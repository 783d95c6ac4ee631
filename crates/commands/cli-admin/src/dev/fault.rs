//! `conclave dev fault`: injects faults by hand into a cluster that was started with `--faults`.
//!
//! Process faults are signals that this command sends itself. Network faults go to the proxies in the `dev` process.
//! Power, disk and clock faults go to the library that each node has loaded.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::num::NonZeroU64;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use chaos::cluster::find_leader;
use chaos::links::control::ControlClient;
use chaos::links::{Change, Flow, LinkState};
use chaos::machine::{DiskCalls, DiskFault, Loss};
use chaos::session::run::random_seed;
use cli::output::Output;
use rustix::process::Signal;
use serde::Serialize;
use serde_json::{Value, json};
use types::NodeId;
use types::report::Usage;
use types::shell::{path_text, quoted};

use super::layout::{Layout, Lock, NodeEntry};
use super::options::SavedOptions;
use super::{env, node};
use crate::dev::args::{FaultCalls, FaultCommand, FaultGroup, FaultTarget};

/// How long `leader` waits for an election.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a node may take to stop after SIGSTOP.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) async fn run(dir: &Path, command: FaultCommand, output: Output) -> Result<()> {
    let cluster = Cluster::open(dir)?;
    let (json, text) = match command {
        FaultCommand::Kill { node } => cluster.kill(node).await?,
        FaultCommand::Pause { node } => cluster.pause(node).await?,
        FaultCommand::Suspend { node } => cluster.suspend(node).await?,
        FaultCommand::Resume { node } => cluster.resume(node).await?,
        FaultCommand::Isolate { node } => cluster.isolate(node).await?,
        FaultCommand::Partition { groups } => cluster.partition(&groups).await?,
        FaultCommand::Delay { node, delay } => cluster.delay(node, delay).await?,
        FaultCommand::Bandwidth { node, rate } => cluster.limit_bandwidth(node, rate).await?,
        FaultCommand::Power { node, seed } => cluster.power(node, seed).await?,
        FaultCommand::PowerAll { seed } => cluster.power_all(seed).await?,
        FaultCommand::DiskSlow { node, delay, calls } => cluster.disk(node, DiskFault::Slow(delay), calls).await?,
        FaultCommand::DiskSlowAll { delay, calls } => cluster.slow_all_disks(delay, calls)?,
        FaultCommand::DiskHang { node, calls } => cluster.disk(node, DiskFault::Hang, calls).await?,
        FaultCommand::DiskError { node, calls } => cluster.disk(node, DiskFault::Error, calls).await?,
        FaultCommand::DiskFull { node } => cluster.disk(node, DiskFault::Full, FaultCalls::Writes).await?,
        FaultCommand::Clock { node, offset } => cluster.clock(node, offset).await?,
        FaultCommand::Corrupt { node, seed } => cluster.corrupt(node, seed.unwrap_or_else(random_seed)).await?,
        FaultCommand::Heal => cluster.heal().await?,
        FaultCommand::Status => {
            let status = cluster.status().await?;
            return output.print(&status, |out| status.write(out));
        }
    };
    output.print(&json, |out| text.lines().try_for_each(|line| writeln!(out, "{line}")))
}

/// The result of a command, as JSON and as text.
type Done = (Value, String);

/// A running cluster with proxies.
struct Cluster {
    layout: Layout,
    control: ControlClient,
    nodes: Vec<NodeEntry>,
}

impl Cluster {
    fn open(dir: &Path) -> Result<Self> {
        let layout = Layout::existing(dir)?;
        let control = ControlClient::connect(layout.dir())?.with_context(|| {
            let dir = quoted(&path_text(layout.dir()));
            format!(
                "the cluster is not running with --faults. Stop it if it is running, then start it with \
                 `conclave dev --data-dir {dir} --faults`"
            )
        })?;
        Ok(Self { nodes: layout.read_nodes()?, layout, control })
    }

    async fn kill(&self, target: FaultTarget) -> Result<Done> {
        let entry = self.resolve(target).await?;
        let changed = node::is_alive(&self.layout, entry);
        node::kill(&self.layout, entry).await?;
        Ok(signalled("kill", entry, changed, if changed { "killed" } else { "is already dead" }))
    }

    async fn pause(&self, target: FaultTarget) -> Result<Done> {
        let entry = self.resolve(target).await?;
        let changed = !node::is_paused(&self.layout, entry);
        let began = Instant::now();
        node::signal(&self.layout, entry, Signal::STOP);
        while !node::is_paused(&self.layout, entry) {
            self.ensure_alive(entry)?;
            ensure!(
                began.elapsed() < PAUSE_TIMEOUT,
                "node {} did not stop within {PAUSE_TIMEOUT:?} of SIGSTOP, and may be blocked on its disk. It can \
                 still stop later: check `conclave dev fault status`",
                entry.id
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(signalled("pause", entry, changed, if changed { "paused" } else { "is already paused" }))
    }

    async fn suspend(&self, target: FaultTarget) -> Result<Done> {
        let entry = self.resolve(target).await?;
        let machine = self.layout.machine(entry);
        machine.ensure_loaded()?;
        let changed = !machine.is_suspended()?;
        self.pause(FaultTarget::Id(entry.id)).await?;
        machine.stop_monotonic_clock()?;
        Ok(signalled("suspend", entry, changed, if changed { "suspended" } else { "is already suspended" }))
    }

    async fn resume(&self, target: FaultTarget) -> Result<Done> {
        // A paused node cannot report that it was the leader, and the others soon elect a new one.
        let entry = match (target, self.paused().as_slice()) {
            (FaultTarget::Leader, [only]) => *only,
            (FaultTarget::Leader, [_, _, ..]) => {
                return Err(Usage("several nodes are paused; pass a node ID or run `fault heal`".to_owned()).into());
            }
            _ => self.resolve(target).await?,
        };
        self.ensure_alive(entry)?;
        let changed = node::is_paused(&self.layout, entry);
        node::signal(&self.layout, entry, Signal::CONT);
        Ok(signalled("resume", entry, changed, if changed { "resumed" } else { "is not paused" }))
    }

    async fn isolate(&self, target: FaultTarget) -> Result<Done> {
        let id = self.resolve(target).await?.id;
        self.control.apply(Change::Isolate(id))?;
        Ok((json!({ "fault": "isolate", "node": id }), format!("node {id} isolated")))
    }

    async fn partition(&self, groups: &[FaultGroup]) -> Result<Done> {
        let mut resolved = Vec::new();
        let mut seen = BTreeSet::new();
        for FaultGroup(targets) in groups {
            let mut group = Vec::new();
            for target in targets {
                let id = self.resolve(*target).await?.id;
                ensure!(seen.insert(id), Usage(format!("node {id} is listed more than once")));
                group.push(id);
            }
            resolved.push(group);
        }
        self.control.apply(Change::Partition(resolved.clone()))?;
        let sides: Vec<String> = resolved.iter().map(|group| list(group)).collect();
        Ok((json!({ "fault": "partition", "groups": resolved }), format!("partitioned {}", sides.join(" | "))))
    }

    async fn delay(&self, target: FaultTarget, delay: Duration) -> Result<Done> {
        let id = self.resolve(target).await?.id;
        let delay_ms = milliseconds(delay);
        self.control.apply(Change::DelayNode(id, delay))?;
        let text = format!("node {id} delayed by {delay_ms} ms in each direction");
        Ok((json!({ "fault": "delay", "node": id, "delay_ms": delay_ms }), text))
    }

    async fn limit_bandwidth(&self, target: FaultTarget, rate: NonZeroU64) -> Result<Done> {
        let id = self.resolve(target).await?.id;
        self.control.apply(Change::LimitNode(id, rate))?;
        let text = format!("node {id} limited to {} kbit/s to and from each peer", rate.get() / 1_000);
        Ok((json!({ "fault": "bandwidth", "node": id, "bits_per_second": rate }), text))
    }

    async fn power(&self, target: FaultTarget, seed: Option<u64>) -> Result<Done> {
        let id = self.resolve(target).await?.id;
        self.cut_power(&[id], seed).await?;
        Ok((json!({ "fault": "power", "node": id }), format!("node {id} lost power")))
    }

    async fn power_all(&self, seed: Option<u64>) -> Result<Done> {
        let ids: Vec<u64> = self.nodes.iter().map(|entry| entry.id).collect();
        self.cut_power(&ids, seed).await?;
        Ok((json!({ "fault": "power-all", "nodes": ids }), "all nodes lost power".to_owned()))
    }

    async fn cut_power(&self, ids: &[u64], seed: Option<u64>) -> Result<()> {
        let entries = || self.nodes.iter().filter(|entry| ids.contains(&entry.id));
        entries().try_for_each(|entry| self.layout.machine(entry).ensure_loaded())?;
        let _lock = self.keep_down(ids).await?;
        entries().try_for_each(|entry| {
            let loss = seed.map_or(Loss::Everything, Loss::from_seed);
            let lost = self.layout.machine(entry).lose_unsynced_data(loss, seed.unwrap_or_default() ^ entry.id);
            lost.with_context(|| format!("node {} was killed, but its unsynced data was not discarded", entry.id))
        })
    }

    async fn disk(&self, target: FaultTarget, fault: DiskFault, calls: FaultCalls) -> Result<Done> {
        let entry = self.resolve(target).await?;
        let calls = disk_calls(calls);
        self.layout.machine(entry).set_disk_fault_on(calls, fault)?;
        let text = format!("node {}: {}", entry.id, fault.describe(calls));
        Ok((json!({ "fault": fault.name(), "node": entry.id }), text))
    }

    fn slow_all_disks(&self, delay: Duration, calls: FaultCalls) -> Result<Done> {
        let fault = DiskFault::Slow(delay);
        let calls = disk_calls(calls);
        self.nodes.iter().try_for_each(|entry| self.layout.machine(entry).set_disk_fault_on(calls, fault))?;
        let ids: Vec<u64> = self.nodes.iter().map(|entry| entry.id).collect();
        Ok((json!({ "fault": "disk-slow-all", "nodes": ids }), format!("all nodes: {}", fault.describe(calls))))
    }

    async fn clock(&self, target: FaultTarget, seconds: i64) -> Result<Done> {
        let entry = self.resolve(target).await?;
        self.layout.machine(entry).set_clock_offset(seconds)?;
        let text = format!("node {}: the clock is off by {seconds:+} s", entry.id);
        Ok((json!({ "fault": "clock", "node": entry.id, "clock_offset_s": seconds }), text))
    }

    async fn corrupt(&self, target: FaultTarget, seed: u64) -> Result<Done> {
        let entry = self.resolve(target).await?;
        let _lock = self.keep_down(&[entry.id]).await?;
        let damage = self.layout.machine(entry).corrupt(seed)?;
        let text = format!("node {} killed; {damage} (seed {seed})", entry.id);
        Ok((json!({ "fault": "corrupt", "node": entry.id, "file": path_text(&damage.path), "seed": seed }), text))
    }

    /// Kills nodes at once. They cannot be restarted until the lock is dropped, so their files can be changed.
    async fn keep_down(&self, ids: &[u64]) -> Result<Lock> {
        let lock = self.layout.lock_nodes()?;
        let mut entries = self.layout.read_nodes()?;
        entries.retain(|entry| ids.contains(&entry.id));
        for entry in entries.iter() {
            node::signal(&self.layout, entry, Signal::KILL);
        }
        for entry in &entries {
            node::kill(&self.layout, entry).await?;
        }
        Ok(lock)
    }

    async fn heal(&self) -> Result<Done> {
        self.control.apply(Change::HealAll)?;
        let mut text = "all links restored".to_owned();
        for entry in &self.nodes {
            let NodeState { id, disk, clock_offset_s, .. } = self.node_state(entry)?;
            self.layout.machine(entry).heal()?;
            text.extend(disk.map(|_| format!("\nnode {id}: disk restored")));
            text.extend(clock_offset_s.map(|_| format!("\nnode {id}: clock restored")));
        }
        let resumed: Vec<u64> = self.paused().iter().map(|entry| entry.id).collect();
        self.nodes.iter().for_each(|entry| node::signal(&self.layout, entry, Signal::CONT));
        let mut restarted = Vec::new();
        let mut failure = None;
        for entry in &self.nodes {
            // One node that cannot start must not keep the others down.
            match node::start_if_dead(&self.layout, NodeId(entry.id), Some(&self.control)).await {
                Ok((_, started)) => restarted.extend(started.then_some(entry.id)),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        failure.map_or(Ok(()), Err)?;
        for (action, ids) in [("resumed", &resumed), ("restarted", &restarted)] {
            text.extend(ids.iter().map(|id| format!("\nnode {id} {action}")));
        }
        Ok((json!({ "resumed": resumed, "restarted": restarted }), text))
    }

    async fn status(&self) -> Result<Status> {
        let leader = self.leader().await?;
        let nodes = self.nodes.iter().map(|entry| self.node_state(entry)).collect::<Result<_>>()?;
        let faulty = self.control.list()?.into_iter().filter(|link| link.flow != Flow::default());
        let links = faulty.map(|link| LinkFault {
            from: link.from,
            to: link.to,
            blocked: link.flow.state != LinkState::Open,
            delay_ms: milliseconds(link.flow.delay),
            bits_per_second: link.flow.bits_per_second,
        });
        Ok(Status { leader, nodes, links: links.collect() })
    }

    fn node_state(&self, entry: &NodeEntry) -> Result<NodeState> {
        let machine = self.layout.machine(entry);
        let state = match (node::is_alive(&self.layout, entry), node::is_paused(&self.layout, entry)) {
            (false, _) => "dead",
            (true, true) if machine.is_suspended()? => "suspended",
            (true, true) => "paused",
            (true, false) => "running",
        };
        let disk = machine.disk_fault()?.map(DiskFault::name);
        let offset = machine.clock_offset()?;
        Ok(NodeState { id: entry.id, state, disk, clock_offset_s: (offset != 0).then_some(offset) })
    }

    async fn resolve(&self, target: FaultTarget) -> Result<&NodeEntry> {
        let id = match target {
            FaultTarget::Id(id) => id,
            FaultTarget::Leader => self.wait_for_leader().await?,
        };
        self.nodes.iter().find(|entry| entry.id == id).ok_or_else(|| {
            let ids: Vec<u64> = self.nodes.iter().map(|entry| entry.id).collect();
            Usage(format!("the cluster has no node {id}; its nodes are {}", list(&ids))).into()
        })
    }

    async fn wait_for_leader(&self) -> Result<u64> {
        let began = Instant::now();
        loop {
            if let Some(leader) = self.leader().await? {
                return Ok(leader);
            }
            ensure!(began.elapsed() < LEADER_TIMEOUT, "the cluster has no leader; pass a node ID or run `fault heal`");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Asks the nodes that can respond for the leader.
    async fn leader(&self) -> Result<Option<u64>> {
        let options = SavedOptions::read(&self.layout)?.context("the cluster's dev.json is missing")?;
        let settings = env::client_settings(&self.layout, &options);
        let responds =
            |entry: &&NodeEntry| node::is_alive(&self.layout, entry) && !node::is_paused(&self.layout, entry);
        let channels = self.nodes.iter().filter(responds).map(|entry| settings.channel(entry.client_addr.parse()?));
        Ok(find_leader(channels.collect::<Result<_>>()?).await)
    }

    fn paused(&self) -> Vec<&NodeEntry> {
        self.nodes.iter().filter(|entry| node::is_paused(&self.layout, entry)).collect()
    }

    fn ensure_alive(&self, entry: &NodeEntry) -> Result<()> {
        ensure!(node::is_alive(&self.layout, entry), "node {} is dead; `fault heal` restarts it", entry.id);
        Ok(())
    }
}

#[derive(Serialize)]
struct Status {
    leader: Option<u64>,
    nodes: Vec<NodeState>,
    /// Only the links that have a fault.
    links: Vec<LinkFault>,
}

#[derive(Serialize)]
struct NodeState {
    id: u64,
    state: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    disk: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    clock_offset_s: Option<i64>,
}

#[derive(Serialize)]
struct LinkFault {
    from: u64,
    to: u64,
    blocked: bool,
    delay_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    bits_per_second: Option<NonZeroU64>,
}

impl Status {
    fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        for NodeState { id, state, disk, clock_offset_s } in &self.nodes {
            let leader = if self.leader == Some(*id) { ", leader" } else { "" };
            let disk = disk.map(|fault| format!(", {fault}")).unwrap_or_default();
            let clock = clock_offset_s.map(|seconds| format!(", clock {seconds:+} s")).unwrap_or_default();
            writeln!(out, "node {id}: {state}{leader}{disk}{clock}")?;
        }
        if self.leader.is_none() {
            writeln!(out, "no leader")?;
        }
        for link in &self.links {
            let fault = match (link.delay_ms, link.bits_per_second.map(|rate| rate.get() / 1_000)) {
                _ if link.blocked => "blocked".to_owned(),
                (delay, None) => format!("delayed by {delay} ms"),
                (0, Some(rate)) => format!("limited to {rate} kbit/s"),
                (delay, Some(rate)) => format!("delayed by {delay} ms, limited to {rate} kbit/s"),
            };
            writeln!(out, "link {} -> {}: {fault}", link.from, link.to)?;
        }
        if self.links.is_empty() {
            writeln!(out, "no network faults")?;
        }
        Ok(())
    }
}

fn disk_calls(calls: FaultCalls) -> DiskCalls {
    match calls {
        FaultCalls::Syncs => DiskCalls::Syncs,
        FaultCalls::Writes => DiskCalls::Writes,
        FaultCalls::All => DiskCalls::All,
    }
}

fn signalled(fault: &str, entry: &NodeEntry, changed: bool, result: &str) -> Done {
    (json!({ "fault": fault, "node": entry.id, "changed": changed }), format!("node {} {result}", entry.id))
}

fn list(ids: &[u64]) -> String {
    ids.iter().map(u64::to_string).collect::<Vec<_>>().join(",")
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
