//! Sets up a cluster as the installation guide does: `init`, `cluster join-token create` and `join`.
//!
//! Each [`Machine`] stands for one host, with its own directories and ports. Machines are addressed by the ID of the node
//! that was last installed on them.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::io::Write;
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus, Stdio};

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use testkit::process::signal;
use testkit::{Program, Provision, WAIT_TIMEOUT, free_port, until};

pub(crate) const HOST: &str = "127.0.0.1";
/// A load balancer's name. It is never resolved.
pub(crate) const SHARED_HOST: &str = "secrets.example.test";
/// The number of log lines to show when a test fails.
const SHOWN_LOG_LINES: usize = 30;

/// The directories and ports of one host. Dropping it kills its server.
pub(crate) struct Machine {
    root: PathBuf,
    pub(crate) client_port: u16,
    pub(crate) peer_port: u16,
    server: Option<Child>,
}

impl Machine {
    pub(crate) fn dir(&self) -> PathBuf {
        self.root.join("etc")
    }

    pub(crate) fn data_dir(&self) -> PathBuf {
        self.root.join("data")
    }

    pub(crate) fn config(&self) -> PathBuf {
        self.dir().join("conclave.toml")
    }

    /// Returns whether the node's current server certificate is valid for `host`.
    pub(crate) fn has_host(&self, host: &str) -> bool {
        let renewed = fs::read_to_string(self.data_dir().join("tls-server.pem"));
        let pem = renewed.or_else(|_| fs::read_to_string(self.dir().join("tls/server.pem"))).unwrap();
        net::pki::covers_host(&net::pki::hosts(&pem).unwrap(), host)
    }

    pub(crate) fn client_address(&self) -> String {
        format!("{HOST}:{}", self.client_port)
    }

    /// Returns the options that place a node on this machine, for `init`, `join` and `restore`.
    pub(crate) fn options(&self) -> Vec<String> {
        let [dir, data] = [self.dir(), self.data_dir()].map(|path| path.display().to_string());
        let [client, peer] = [self.client_port, self.peer_port].map(|port| port.to_string());
        let options =
            ["--dir", &dir, "--data-dir", &data, "--client-port", &client, "--peer-port", &peer, "--bind", HOST];
        options.map(str::to_owned).into()
    }

    pub(crate) fn edit_config(&self, edit: impl FnOnce(String) -> String) {
        fs::write(self.config(), edit(fs::read_to_string(self.config()).unwrap())).unwrap();
    }

    /// Returns the server's log, across restarts.
    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.root.join("log")).unwrap_or_default()
    }

    /// Kills the server with SIGKILL, if it is running.
    pub(crate) fn kill(&mut self) {
        if let Some(mut server) = self.server.take() {
            // The process may have exited already.
            let _ended = (server.kill(), server.wait());
        }
    }

    /// Kills the server and deletes both directories, as if the disk had failed.
    pub(crate) fn destroy(&mut self) {
        self.kill();
        for dir in [self.dir(), self.data_dir()] {
            fs::remove_dir_all(dir).unwrap();
        }
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            let log = self.log();
            let lines: Vec<&str> = log.lines().collect();
            let tail = lines[lines.len().saturating_sub(SHOWN_LOG_LINES)..].join("\n");
            let _written = writeln!(std::io::stderr(), "--- {}\n{tail}", self.root.display());
        }
        testkit::assert_no_panic(&self.log());
    }
}

/// A cluster of `conclave server` processes. Dropping it kills them.
pub(crate) struct JoinedCluster {
    machines: BTreeMap<u64, Machine>,
    /// Environment variables for servers that are started from now on.
    pub(crate) server_env: BTreeMap<&'static str, String>,
    /// The name that nodes advertise.
    host: String,
    provision: Provision,
    dir: TempDir,
}

impl JoinedCluster {
    /// Creates a cluster with a keyfile and waits until it has `nodes` voters, with IDs from 1.
    pub(crate) fn start(nodes: u64) -> Self {
        Self::start_with(nodes, &[])
    }

    /// Like [`Self::start`], with more options for `init`.
    pub(crate) fn start_with(nodes: u64, options: &[&str]) -> Self {
        let (mut cluster, _) = Self::init(options, "");
        cluster.start_node(1);
        cluster.wait_for_voters(&[1]);
        (1..nodes).for_each(|_| _ = cluster.add_node());
        cluster
    }

    /// Runs `init --no-start` with more options and with `stdin`. Returns the command's JSON output.
    pub(crate) fn init(options: &[&str], stdin: &str) -> (Self, Value) {
        Self::init_on(Provision::from_environment().unwrap(), HOST, options, stdin)
    }

    /// Like [`Self::init`], for nodes that reach each other at `host`, which must resolve to [`HOST`].
    pub(crate) fn init_on(provision: Provision, host: &str, options: &[&str], stdin: &str) -> (Self, Value) {
        let mut cluster = Self {
            machines: BTreeMap::new(),
            // As in `conclave dev`, because the nodes share a machine.
            server_env: [("CONCLAVE_STORAGE_LOG_SEGMENT_BYTES", "4194304"), ("CONCLAVE_NODE_WORKER_THREADS", "1")]
                .map(|(name, value)| (name, value.to_owned()))
                .into(),
            host: host.to_owned(),
            provision,
            dir: TempDir::with_prefix("conclave-test-").unwrap(),
        };
        let machine = cluster.new_machine();
        let init =
            cluster.program(["init"]).args(cluster.host_options()).args(["--no-start", "--output", "json", "--out"]);
        let init = init.args([cluster.safe()]).args(machine.options()).args(options).stdin(stdin);
        let created = init.run().unwrap().json().unwrap();
        cluster.machines.insert(1, machine);
        (cluster, created)
    }

    /// Commands connect to [`HOST`], so every certificate needs it.
    fn host_options(&self) -> Vec<&str> {
        if self.host == HOST { vec!["--host", HOST] } else { vec!["--host", &self.host, "--host", HOST] }
    }

    pub(crate) fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Returns the directory that `init --out` created.
    pub(crate) fn safe(&self) -> PathBuf {
        self.path().join("safe")
    }

    /// Waits until a node's server certificate has gained or lost a name.
    pub(crate) fn wait_for_host(&self, id: u64, host: &str, is_present: bool) {
        let is_done = || Ok((self.machine(id).has_host(host) == is_present).then_some(()));
        until("the certificate's names to change", WAIT_TIMEOUT, is_done).unwrap();
    }

    pub(crate) fn keyfile(&self) -> PathBuf {
        self.safe().join("root.keyfile")
    }

    /// Allocates the directories and ports for another host. Neither of its node directories exists yet.
    pub(crate) fn new_machine(&self) -> Machine {
        let client_port = free_port().unwrap();
        let peer_port = free_port().unwrap();
        let root = self.path().join(format!("machine-{client_port}"));
        fs::create_dir(&root).unwrap();
        Machine { root, client_port, peer_port, server: None }
    }

    pub(crate) fn machine(&self, id: u64) -> &Machine {
        &self.machines[&id]
    }

    /// Takes a machine out of the fixture, to reuse it for another node. Its server keeps running.
    pub(crate) fn take_machine(&mut self, id: u64) -> Machine {
        self.machines.remove(&id).unwrap()
    }

    /// Registers a machine on which node `id` has been installed.
    pub(crate) fn put_machine(&mut self, id: u64, machine: Machine) {
        self.machines.insert(id, machine);
    }

    /// Builds a `conclave` command without any connection settings.
    pub(crate) fn program<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Program {
        Program::new(self.provision.binary(), self.path()).args(arguments)
    }

    /// Returns the variables that `env` currently exports.
    pub(crate) fn env(&self) -> BTreeMap<String, String> {
        let text = fs::read_to_string(self.safe().join("env")).unwrap();
        let exports = text.lines().filter_map(|line| line.strip_prefix("export ")?.split_once('='));
        let mut variables = BTreeMap::<String, String>::new();
        for (name, value) in exports {
            let value = match value {
                r#""${AWS_ENDPOINT_URL}""# => variables["AWS_ENDPOINT_URL"].clone(),
                literal => literal.trim_matches('\'').to_owned(),
            };
            variables.insert(name.to_owned(), value);
        }
        variables
    }

    /// Builds a `conclave` command that runs as root against the running nodes.
    pub(crate) fn conclave<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Program {
        self.at(&self.running(), arguments)
    }

    /// Builds a `conclave` command that runs as root against the given nodes.
    pub(crate) fn at<A: AsRef<OsStr>>(&self, ids: &[u64], arguments: impl IntoIterator<Item = A>) -> Program {
        let endpoints: Vec<String> = ids.iter().map(|id| self.machine(*id).client_address()).collect();
        self.program(arguments).envs(self.env()).envs([("CONCLAVE_ENDPOINTS", endpoints.join(","))])
    }

    /// Runs a command with `--output json` until it succeeds, for example after an election.
    pub(crate) fn json(&self, arguments: &[&str]) -> Value {
        let mut last = String::new();
        let printed = until("a command to succeed", WAIT_TIMEOUT, || {
            let finished = self.conclave(arguments).args(["--output", "json"]).run()?;
            last.clone_from(&finished.stderr);
            Ok(finished.ignoring_audit_gaps().json().ok())
        });
        printed.unwrap_or_else(|error| panic!("{arguments:?}: {error}: {last}"))
    }

    /// Returns the nodes whose servers have been started and not killed.
    pub(crate) fn running(&self) -> Vec<u64> {
        self.machines.iter().filter(|(_, machine)| machine.server.is_some()).map(|(id, _)| *id).collect()
    }

    /// Builds a `conclave server` command for a node.
    pub(crate) fn server(&self, id: u64) -> Program {
        self.program(["server", "--config"]).args([self.machine(id).config()]).envs(&self.server_env)
    }

    /// Starts or restarts a node, and waits until it accepts connections.
    pub(crate) fn start_node(&mut self, id: u64) {
        let mut command = self.server(id).command();
        let machine = self.machines.get_mut(&id).unwrap();
        machine.kill();
        let log = fs::OpenOptions::new().create(true).append(true).open(machine.root.join("log")).unwrap();
        let server =
            machine.server.insert(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn().unwrap());
        until(&format!("node {id} to listen"), WAIT_TIMEOUT, || {
            anyhow::ensure!(server.try_wait()?.is_none(), "the server exited");
            Ok(TcpStream::connect((Ipv4Addr::LOCALHOST, machine.client_port)).ok())
        })
        .unwrap();
    }

    /// Sends SIGTERM to a node, and waits for it to exit.
    pub(crate) fn stop(&mut self, id: u64) -> ExitStatus {
        let server = self.machines.get_mut(&id).unwrap().server.as_mut().unwrap();
        signal(server.id(), Signal::TERM);
        until(&format!("node {id} to exit"), WAIT_TIMEOUT, || Ok(server.try_wait()?)).unwrap()
    }

    pub(crate) fn kill(&mut self, id: u64) {
        self.machines.get_mut(&id).unwrap().kill();
    }

    /// Creates a join token. Returns the reserved node ID and the token.
    pub(crate) fn create_token(&self) -> (u64, String) {
        token_of(&self.json(&[vec!["cluster", "join-token", "create"], self.host_options()].concat()))
    }

    /// Runs `cluster replace-node`. Returns the new node's ID and its token.
    pub(crate) fn create_replacement_token(&self, old: u64) -> (u64, String) {
        token_of(&self.json(&["cluster", "replace-node", &old.to_string(), "--host", HOST]))
    }

    /// Builds a `join - --no-start` command, without an unseal provider and without connection settings.
    pub(crate) fn join_without_keyfile(&self, machine: &Machine, stdin: &str) -> Program {
        self.program(["join", "-", "--no-start"]).args(machine.options()).stdin(stdin)
    }

    /// Builds a `join - --no-start --keyfile FILE` command.
    pub(crate) fn join(&self, machine: &Machine, token: &str) -> Program {
        self.join_without_keyfile(machine, token).args(["--keyfile"]).args([self.keyfile()])
    }

    /// Joins `machine` with a token and starts its node. Does not wait for the promotion.
    pub(crate) fn join_and_start(&mut self, machine: Machine, (id, token): &(u64, String)) {
        self.join(&machine, token).run().unwrap().success().unwrap();
        self.put_machine(*id, machine);
        self.start_node(*id);
    }

    /// Joins a new machine, waits until its node is a voter, and returns the node's ID.
    pub(crate) fn add_node(&mut self) -> u64 {
        let token = self.create_token();
        self.join_and_start(self.new_machine(), &token);
        self.wait_for_join(token.0, "joined");
        token.0
    }

    /// Returns a token's entry in `cluster join-token list`.
    pub(crate) fn join_status(&self, id: u64) -> Value {
        let listed = self.json(&["cluster", "join-token", "list"]);
        listed["tokens"].as_array().unwrap().iter().find(|token| token["id"] == id).cloned().unwrap_or_default()
    }

    pub(crate) fn wait_for_join(&self, id: u64, status: &str) {
        let what = format!("join {id} to be {status}");
        let reached = until(&what, WAIT_TIMEOUT, || Ok((self.join_status(id)["status"] == status).then_some(())));
        reached.unwrap_or_else(|error| panic!("{error}: {}", self.join_status(id)));
    }

    /// Returns each member's role in `cluster status`. An unreachable member has an empty role.
    pub(crate) fn roles(&self) -> BTreeMap<u64, String> {
        let role = |node: &Value| (node["id"].as_u64().unwrap(), node["role"].as_str().unwrap_or_default().to_owned());
        self.json(&["cluster", "status"])["nodes"].as_array().unwrap().iter().map(role).collect()
    }

    pub(crate) fn leader(&self) -> u64 {
        let leader = || Ok(self.roles().into_iter().find(|(_, role)| role == "leader").map(|(id, _)| id));
        until("a leader", WAIT_TIMEOUT, leader).unwrap()
    }

    /// Waits until the members are exactly `ids`, all of them vote, and one leads.
    pub(crate) fn wait_for_voters(&self, ids: &[u64]) {
        let expected: BTreeSet<u64> = ids.iter().copied().collect();
        let reached = until(&format!("the voters {ids:?}"), WAIT_TIMEOUT, || {
            let roles = self.roles();
            let all_vote = roles.values().all(|role| role == "leader" || role == "follower");
            let has_leader = roles.values().any(|role| role == "leader");
            Ok((all_vote && has_leader && roles.keys().eq(&expected)).then_some(()))
        });
        reached.unwrap_or_else(|error| panic!("{error}: {:?}", self.roles()));
    }

    /// Creates a secret, retrying until there is a leader.
    pub(crate) fn create_secret(&self, name: &str, value: &str) {
        // A fixed token makes the retry idempotent after an attempt with an unknown outcome.
        let line = ["secret", "create", name, "--client-request-token", "0123456789abcdef0123456789abcdef"];
        let create = || Ok(self.conclave(line).stdin(value).run()?.success().ok());
        until("a secret to be created", WAIT_TIMEOUT, create).unwrap();
    }

    /// Waits until a node serves the secret.
    pub(crate) fn assert_readable(&self, id: u64, name: &str, value: &str) {
        let get = || Ok(self.at(&[id], ["secret", "get", name]).run()?.success().ok());
        assert_eq!(until(&format!("node {id} to serve"), WAIT_TIMEOUT, get).unwrap().trim_end(), value);
    }
}

pub(crate) fn token_of(created: &Value) -> (u64, String) {
    (created["id"].as_u64().unwrap(), created["token"].as_str().unwrap().to_owned())
}
