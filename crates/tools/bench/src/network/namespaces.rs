//! A cluster on an isolated network: one network namespace per node, all connected to one bridge.
//!
//! The bridge has its own namespace with no interface to the outside, so injected network faults cannot affect the rest
//! of the machine. Dropping the [`Lab`] removes everything.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use testkit::process::{Program, signal};
use testkit::{WAIT_TIMEOUT, until};

/// The `PATH` in which to find `ip`.
const SEARCH_PATH: &str = "/usr/sbin:/usr/bin:/sbin:/bin";
/// The bridge that all nodes start on, and the bridge for partitioned nodes.
const LAN: &str = "lan";
const ISLAND: &str = "island";
/// The bridge behind the slow link, and the two ends of that link.
const SLOW: &str = "slow";
const NEAR: &str = "near";
const FAR: &str = "far";
/// The host number in the clients' IP address.
const CLIENTS: u64 = 100;

pub(crate) struct Lab {
    /// The name prefix of the lab's namespaces.
    prefix: String,
    dir: TempDir,
    binary: PathBuf,
    count: u64,
    nodes: Vec<Child>,
}

impl Lab {
    /// Creates the network and sets up the cluster as the manual describes.
    pub(crate) fn start(binary: PathBuf, count: u64) -> Result<Self> {
        let prefix = format!("conclave-{}", std::process::id());
        let dir = TempDir::with_prefix("conclave-network-")?;
        let mut lab = Self { prefix, dir, binary, count, nodes: Vec::new() };
        lab.create_network()?;
        lab.create_cluster()?;
        Ok(lab)
    }

    pub(crate) fn ids(&self) -> std::ops::RangeInclusive<u64> {
        1..=self.count
    }

    /// Returns the `host:port` of a node's client port.
    pub(crate) fn client_address(id: u64) -> String {
        format!("{}:7400", address(id))
    }

    /// Returns the path of the CA certificate that signed the nodes' certificates.
    pub(crate) fn ca_path(&self) -> PathBuf {
        self.dir.path().join("operator/client-ca.pem")
    }

    fn create_network(&self) -> Result<()> {
        let hub = self.namespace("hub");
        self.ip(&["netns", "add", &hub])?;
        for bridge in [LAN, ISLAND, SLOW] {
            self.ip(&["-n", &hub, "link", "add", bridge, "type", "bridge"])?;
            self.ip(&["-n", &hub, "link", "set", bridge, "up"])?;
        }
        for host in self.ids().chain([CLIENTS]) {
            let namespace = self.namespace(&host.to_string());
            let port = port(host);
            self.ip(&["netns", "add", &namespace])?;
            let link = ["-n", &hub, "link", "add", &port, "type", "veth", "peer", "name", "eth0", "netns", &namespace];
            self.ip(&link)?;
            self.ip(&["-n", &hub, "link", "set", &port, "master", LAN, "up"])?;
            let address = format!("{}/24", address(host));
            self.ip(&["-n", &namespace, "address", "add", &address, "dev", "eth0"])?;
            self.ip(&["-n", &namespace, "link", "set", "eth0", "up"])?;
            self.ip(&["-n", &namespace, "link", "set", "lo", "up"])?;
        }
        Ok(())
    }

    fn create_cluster(&mut self) -> Result<()> {
        let operator = self.dir.path().join("operator").display().to_string();
        let init = ["operator", "init", "--dir", &operator, "--account-id", "123456789012", "--region", "us-east-1"];
        self.conclave(&init)?;
        for id in self.ids() {
            let out = self.dir.path().join(id.to_string());
            let id_text = id.to_string();
            let host = address(id);
            let out = out.display().to_string();
            let mut issue = vec!["operator", "issue-node", "--dir", &operator, "--id", &id_text, "--host", &host];
            issue.extend(["--out", &out]);
            issue.extend((id == 1).then_some("--first"));
            self.conclave(&issue)?;
            let log = File::create(self.dir.path().join(format!("{id}.log")))?;
            let config = self.dir.path().join(id.to_string()).join("conclave.toml");
            let node = self
                .command_at(id, &self.binary)
                .args(["server", "--config"])
                .arg(config)
                .env("CONCLAVE_NODE_WORKER_THREADS", "1")
                .stdin(Stdio::null())
                .stdout(log.try_clone()?)
                .stderr(log)
                .spawn()?;
            self.nodes.push(node);
        }
        until("the first node to serve", WAIT_TIMEOUT, || Ok(self.status().ok()))?;
        for id in self.ids().skip(1) {
            let peer = format!("{}:7401", address(id));
            let client = Self::client_address(id);
            self.conclave(&["cluster", "add-node", &id.to_string(), "--peer-addr", &peer, "--client-addr", &client])?;
        }
        Ok(())
    }

    /// Returns the cluster status as seen from the clients' namespace.
    fn status(&self) -> Result<Value> {
        Ok(serde_json::from_str(&self.conclave(&["cluster", "status", "--output", "json"])?)?)
    }

    /// Waits for a leader and returns its ID.
    pub(crate) fn leader(&self) -> Result<u64> {
        until("a leader", WAIT_TIMEOUT, || {
            // The command fails while there is no quorum.
            let Ok(status) = self.status() else { return Ok(None) };
            let nodes = status["nodes"].as_array().context("the status has no nodes")?;
            Ok(nodes.iter().find(|node| node["role"] == "leader").and_then(|node| node["id"].as_u64()))
        })
    }

    /// Partitions nodes from the other nodes and the clients. They can still reach each other.
    pub(crate) fn partition(&self, ids: &[u64]) -> Result<()> {
        ids.iter().try_for_each(|id| self.plug(*id, ISLAND))
    }

    /// Reconnects nodes to the main bridge.
    pub(crate) fn heal(&self, ids: &[u64]) -> Result<()> {
        ids.iter().try_for_each(|id| self.plug(*id, LAN))
    }

    fn plug(&self, id: u64, bridge: &str) -> Result<()> {
        self.ip(&["-n", &self.namespace("hub"), "link", "set", &port(id), "master", bridge])
    }

    /// Delays all traffic between a node and the rest by `one_way` in each direction. Uses VDE, because the kernel may
    /// lack netem.
    pub(crate) fn delay(&self, id: u64, one_way: Duration) -> Result<()> {
        let hub = self.namespace("hub");
        for (tap, bridge) in [(NEAR, SLOW), (FAR, LAN)] {
            self.ip(&["-n", &hub, "tuntap", "add", "dev", tap, "mode", "tap"])?;
            self.ip(&["-n", &hub, "link", "set", tap, "master", bridge, "up"])?;
        }
        let socket = self.dir.path().join("vde").display().to_string();
        let log = || File::create(self.dir.path().join("vde.log"));
        let mut switch = self.command_in("hub", Path::new("vde_switch"));
        switch.args(["--daemon", "--hub", "--tap", NEAR, "--sock", &socket]);
        let status = switch.stdin(Stdio::null()).stdout(log()?).stderr(log()?).status()?;
        ensure!(status.success(), "vde_switch exited with {status}");
        let filter = format!("sleep infinity | wirefilter -v {socket}:tap://{FAR} -d {}", one_way.as_millis());
        let mut wire = self.command_in("hub", Path::new("setsid"));
        wire.args(["-f", "sh", "-c", &filter]).stdin(Stdio::null()).stdout(log()?).stderr(log()?);
        let status = wire.status()?;
        ensure!(status.success(), "wirefilter exited with {status}");
        self.plug(id, SLOW)
    }

    /// Returns a command that runs in a node's namespace.
    pub(crate) fn command_at(&self, id: u64, program: &Path) -> Command {
        self.command_in(&id.to_string(), program)
    }

    /// Returns a command that runs in the clients' namespace, with the environment that the CLI and the Rust client
    /// need.
    pub(crate) fn client_command(&self, program: &Path) -> Command {
        let operator = self.dir.path().join("operator");
        let endpoints: Vec<String> = self.ids().map(Self::client_address).collect();
        let mut command = self.command_at(CLIENTS, program);
        command.env("CONCLAVE_ENDPOINTS", endpoints.join(",")).env("CONCLAVE_CA", self.ca_path());
        command.env("CONCLAVE_CERT", operator.join("root.pem")).env("CONCLAVE_KEY", operator.join("root.key"));
        command
    }

    fn command_in(&self, host: &str, program: &Path) -> Command {
        let mut command = Program::new("ip", self.dir.path()).command();
        command.env("PATH", SEARCH_PATH).args(["netns", "exec", &self.namespace(host)]).arg(program);
        command
    }

    fn conclave(&self, arguments: &[&str]) -> Result<String> {
        let output = self.client_command(&self.binary).args(arguments).stdin(Stdio::null()).output()?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "conclave {}: {errors}", arguments.join(" "));
        Ok(String::from_utf8(output.stdout)?)
    }

    fn namespace(&self, host: &str) -> String {
        format!("{}-{host}", self.prefix)
    }

    fn ip(&self, arguments: &[&str]) -> Result<()> {
        let mut ip = Program::new("ip", self.dir.path()).command();
        let output =
            ip.env("PATH", SEARCH_PATH).args(arguments).output().context("cannot run `ip`; install iproute2")?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "ip {}: {errors}", arguments.join(" "));
        Ok(())
    }

    /// Kills the remaining processes in one of the lab's namespaces and deletes it.
    fn remove(&self, host: &str) -> Result<()> {
        let namespace = self.namespace(host);
        let mut ip = Program::new("ip", self.dir.path()).command();
        let pids = ip.env("PATH", SEARCH_PATH).args(["netns", "pids", &namespace]).output()?;
        for pid in String::from_utf8(pids.stdout)?.lines() {
            signal(pid.parse()?, Signal::KILL);
        }
        self.ip(&["netns", "delete", &namespace])
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        let hosts = self.ids().chain([CLIENTS]).map(|host| host.to_string()).chain(["hub".to_owned()]);
        for host in hosts {
            // The namespace may not have been created yet.
            let _missing = self.remove(&host);
        }
        for node in &mut self.nodes {
            let _reaped = node.wait();
        }
        if let Some(kept) = std::env::var_os("CONCLAVE_KEEP_LOGS") {
            for id in self.ids() {
                let log = format!("{id}.log");
                let _missing = fs::copy(self.dir.path().join(&log), Path::new(&kept).join(&log));
            }
        }
    }
}

fn address(host: u64) -> String {
    format!("10.77.0.{host}")
}

fn port(host: u64) -> String {
    format!("port{host}")
}
