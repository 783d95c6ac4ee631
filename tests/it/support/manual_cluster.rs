//! Sets up a cluster manually, as an operator does: `operator init`, `operator issue-node`, `server` and
//! `cluster add-node`.

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use testkit::process::{ProcessOutput, Program, signal};
use testkit::provision::Provision;
use testkit::{WAIT_TIMEOUT, free_port, until};
use tonic::transport::Channel;

/// The number of log bytes to show when a test fails.
const SHOWN_LOG_BYTES: usize = 4_000;
/// Small log segments for nodes that share a machine, as in `conclave dev`.
const SHARED: [(&str, &str); 1] = [("CONCLAVE_STORAGE_LOG_SEGMENT_BYTES", "4194304")];

struct Node {
    client: u16,
    peer: u16,
    server: Option<Child>,
}

/// A manually created cluster. Dropping it kills its servers.
pub(crate) struct ManualCluster {
    dir: TempDir,
    provision: Provision,
    nodes: BTreeMap<u64, Node>,
}

impl ManualCluster {
    /// Runs `operator init` with `lines` on stdin. Returns the cluster and the command's output.
    pub(crate) fn init(arguments: &[&str], lines: &str) -> (Self, Value) {
        let cluster = Self {
            dir: TempDir::with_prefix("conclave-test-").unwrap(),
            provision: Provision::from_environment().unwrap(),
            nodes: BTreeMap::new(),
        };
        let init = cluster.program().args(["operator", "init", "--account-id", "123456789012", "--output", "json"]);
        let init = init.args(["--dir"]).args([cluster.operator()]).args(arguments).stdin(lines);
        let created = init.run().unwrap().json().unwrap();
        (cluster, created)
    }

    /// Issues the directories for three nodes. The first node bootstraps the cluster.
    pub(crate) fn issue(&mut self, more: &[&str]) {
        for id in 1..=3u64 {
            let node = Node { client: free_port().unwrap(), peer: free_port().unwrap(), server: None };
            let numbers = [id.to_string(), node.client.to_string(), node.peer.to_string()];
            let [number, client, peer] = numbers.each_ref().map(String::as_str);
            let line = ["operator", "issue-node", "--id", number, "--client-port", client, "--peer-port", peer];
            let program = self.program().args(line).args(["--host", "127.0.0.1", "--bind", "127.0.0.1", "--dir"]);
            let program = program.args([self.operator()]).args(["--out"]).args([self.node_dir(id)]);
            let program = program.args((id == 1).then_some("--first")).args(more);
            program.run().unwrap().success().unwrap();
            self.nodes.insert(id, node);
        }
    }

    pub(crate) fn path(&self) -> &Path {
        self.dir.path()
    }

    fn operator(&self) -> PathBuf {
        self.path().join("operator")
    }

    /// Returns the directory that `issue-node` created for a node.
    pub(crate) fn node_dir(&self, id: u64) -> PathBuf {
        self.path().join(id.to_string())
    }

    pub(crate) fn ids(&self) -> Vec<u64> {
        self.nodes.keys().copied().collect()
    }

    fn program(&self) -> Program {
        Program::new(self.provision.binary(), self.path())
    }

    /// Builds a `conclave` command that runs as root against the given nodes.
    pub(crate) fn at<'a>(&self, ids: &[u64], arguments: impl IntoIterator<Item = &'a str>) -> Program {
        let endpoints: Vec<String> = ids.iter().map(|id| format!("127.0.0.1:{}", self.nodes[id].client)).collect();
        let of_operator = |name: &str| self.operator().join(name).into_os_string();
        self.program().args(arguments).envs([
            ("CONCLAVE_ENDPOINTS", endpoints.join(",").into()),
            ("CONCLAVE_CA", of_operator("client-ca.pem")),
            ("CONCLAVE_CERT", of_operator("root.pem")),
            ("CONCLAVE_KEY", of_operator("root.key")),
        ])
    }

    /// Builds a `conclave` command that runs as root against all nodes.
    pub(crate) fn conclave<'a>(&self, arguments: impl IntoIterator<Item = &'a str>) -> Program {
        self.at(&self.ids(), arguments)
    }

    /// Builds a `conclave server --config FILE` command with extra arguments.
    pub(crate) fn server(&self, id: u64, more: &[&str]) -> Program {
        let server = self.program().envs(SHARED).args(["server", "--config"]);
        server.args([self.node_dir(id).join("conclave.toml")]).args(more)
    }

    /// Starts the servers and waits until each accepts connections.
    pub(crate) fn start(&mut self, ids: &[u64]) {
        for id in ids {
            let log = fs::OpenOptions::new().create(true).append(true).open(self.log(*id)).unwrap();
            let mut command = self.server(*id, &[]).command();
            let server = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn().unwrap();
            self.nodes.get_mut(id).unwrap().server = Some(server);
        }
        for id in ids {
            let port = self.nodes[id].client;
            until(&format!("node {id} to listen"), WAIT_TIMEOUT, || {
                Ok(std::net::TcpStream::connect((Ipv4Addr::LOCALHOST, port)).ok())
            })
            .unwrap();
        }
    }

    /// Kills the servers with SIGKILL and restarts them.
    pub(crate) fn restart(&mut self, ids: &[u64]) {
        for id in ids {
            self.kill(*id);
        }
        self.start(ids);
    }

    pub(crate) fn kill(&mut self, id: u64) {
        if let Some(mut server) = self.nodes.get_mut(&id).and_then(|node| node.server.take()) {
            signal(server.id(), Signal::KILL);
            let _reaped = server.wait();
        }
    }

    fn log(&self, id: u64) -> PathBuf {
        self.path().join(format!("{id}.log"))
    }

    /// Connects to a node's client port without a client certificate.
    pub(crate) fn channel(&self, id: u64) -> Channel {
        let authority = fs::read_to_string(self.operator().join("client-ca.pem")).unwrap();
        let tls = net::tls::client_config(&authority, None).unwrap();
        net::connect::client_channel(&address(self.nodes[&id].client), tls).unwrap()
    }

    /// Returns a node's entire log, across restarts.
    pub(crate) fn logged(&self, id: u64) -> String {
        fs::read_to_string(self.log(id)).unwrap_or_default()
    }

    /// Adds all nodes but the first.
    pub(crate) fn join(&self) {
        for id in self.ids().into_iter().skip(1) {
            let [number, peer, client] =
                [id.to_string(), address(self.nodes[&id].peer), address(self.nodes[&id].client)];
            let line = ["cluster", "add-node", &number, "--peer-addr", &peer, "--client-addr", &client];
            until(&format!("node {id} to be added"), WAIT_TIMEOUT, || {
                Ok((self.at(&[1], line).run()?.code == Some(0)).then_some(()))
            })
            .unwrap();
        }
    }

    /// Creates a secret, retrying until there is a leader.
    pub(crate) fn create(&self, name: &str, value: &str) {
        // A fixed token makes the retry idempotent after an attempt with an unknown outcome.
        let token = "0123456789abcdef0123456789abcdef";
        let line = ["secret", "create", name, "--client-request-token", token];
        until("a secret to be created", WAIT_TIMEOUT, || {
            Ok((self.conclave(line).stdin(value).run()?.code == Some(0)).then_some(()))
        })
        .unwrap();
    }

    /// Waits until a node serves the secret.
    pub(crate) fn assert_readable(&self, id: u64, name: &str, value: &str) {
        until(&format!("node {id} to serve"), WAIT_TIMEOUT, || {
            let got = self.at(&[id], ["secret", "get", name]).run()?;
            if got.code != Some(0) {
                return Ok(None);
            }
            assert_eq!(got.stdout.trim_end(), value);
            Ok(Some(()))
        })
        .unwrap();
    }

    /// Returns the seal status that each node reports, by node ID. Unreachable nodes are omitted.
    pub(crate) fn seal_statuses(&self) -> BTreeMap<u64, Value> {
        let finished = self.conclave(["operator", "seal-status", "--output", "json"]).run().unwrap();
        let output: Value = serde_json::from_str(&finished.stdout).unwrap();
        let nodes = output["nodes"].as_array().unwrap().iter();
        nodes.filter_map(|node| Some((node["id"].as_u64()?, node.clone()))).collect()
    }

    pub(crate) fn until_sealed(&self, ids: &[u64]) {
        until("the cluster to be sealed", WAIT_TIMEOUT, || {
            let seals = self.seal_statuses();
            Ok(ids.iter().all(|id| seals.get(id).is_some_and(|seal| seal["sealed"] == true)).then_some(()))
        })
        .unwrap();
    }

    /// Runs `operator unseal` on all nodes with `lines` on stdin.
    pub(crate) fn unseal(&self, with: &str, lines: &str) -> ProcessOutput {
        self.conclave(["operator", "unseal", with]).stdin(lines).run().unwrap()
    }
}

impl Drop for ManualCluster {
    fn drop(&mut self) {
        for id in self.ids() {
            self.kill(id);
            if std::thread::panicking() {
                let log = self.logged(id);
                let shown = log.len().saturating_sub(SHOWN_LOG_BYTES);
                let shown = (shown..log.len()).find(|at| log.is_char_boundary(*at)).unwrap_or(0);
                let shown = format!("--- node {id}\n{}\n", &log[shown..]);
                let _written = std::io::Write::write_all(&mut std::io::stderr(), shown.as_bytes());
            }
        }
        self.ids().into_iter().for_each(|id| testkit::assert_no_panic(&self.logged(id)));
    }
}

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}
