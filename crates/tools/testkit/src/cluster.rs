//! A test cluster of real processes, run by `conclave dev` in its own directory.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, anyhow, ensure};
use chaos::machine::Machine;
use client::Client;
use http::StatusCode;
use http_body_util::BodyExt;
use net::pki::{CertificateAuthority, PrivateKeyPem};
use parking_lot::Mutex;
use proto::cluster::v1::cluster_client::ClusterClient;
use proto::cluster::v1::{
    DigestRequest, NodeDigest, NodeFacts, NodeStatus, Role, StateDigest, StatusRequest, node_digest,
};
use proto::secrets::v1::secrets_client::SecretsClient;
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::transport::Channel;

use crate::links::Links;
use crate::panics::{assert_no_panic, first_panic};
use crate::process::{Program, belongs_to, is_alive, is_stopped, signal};
use crate::provision::Provision;
use crate::signed_client::SignedClient;
use crate::wait::{WAIT_TIMEOUT, until, until_async};

/// Number of lines of each log to print when a test fails.
const SHOWN_LOG_LINES: usize = 40;
/// How long `dev` may take to stop its nodes before they are killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for one admin call.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(10);

/// One entry of `nodes.json`.
#[derive(Clone, Debug)]
pub struct Node {
    pub id: u64,
    pub pid: u32,
    /// The `host:port` of the client port.
    pub client_addr: String,
    /// The `host:port` of the peer port.
    pub peer_addr: String,
    pub data_dir: PathBuf,
    pub log: PathBuf,
}

impl Node {
    /// Returns the node's write-ahead log segments, oldest first.
    pub fn log_segments(&self) -> Result<Vec<PathBuf>> {
        let files = fs::read_dir(self.data_dir.join("log"))?.map(|entry| Ok(entry?.path()));
        let mut segments = files.collect::<Result<Vec<_>>>()?;
        segments.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
        segments.sort();
        Ok(segments)
    }
}

/// A running `conclave dev`. Dropping it stops all processes, and fails the test if one of them has panicked. If the
/// test failed, it also prints the logs and keeps the files.
#[derive(Debug)]
pub struct Cluster {
    provision: Provision,
    dir: PathBuf,
    /// `None` if the test owns the directory.
    temporary: Option<TempDir>,
    home: TempDir,
    dev: Child,
    ready: String,
    environment: BTreeMap<String, String>,
    /// Environment variables for the nodes only.
    settings: BTreeMap<String, String>,
    /// Cached channels for admin calls, which are frequent. Caching avoids repeated handshakes.
    channels: Mutex<BTreeMap<u64, Channel>>,
}

impl Cluster {
    /// Starts a cluster in a temporary directory. If it does not become ready, the error includes its logs.
    pub fn start(nodes: usize) -> Result<Self> {
        Self::start_with(nodes, &[])
    }

    /// Starts a cluster in a temporary directory, overriding node settings with environment variables such as
    /// `("CONCLAVE_STORAGE_KEPT_LOG_ENTRIES", "20")`.
    pub fn start_with(nodes: usize, settings: &[(&str, &str)]) -> Result<Self> {
        Self::start_temporary(Provision::from_environment()?, nodes, &[], settings)
    }

    /// Starts a cluster from another Conclave binary in a temporary directory, with `settings` as environment
    /// variables.
    pub fn start_build(binary: &Path, nodes: usize, settings: &[(&str, &str)]) -> Result<Self> {
        Self::start_temporary(Provision::from_environment()?.with_binary(binary), nodes, &[], settings)
    }

    fn start_temporary(provision: Provision, nodes: usize, flags: &[&str], settings: &[(&str, &str)]) -> Result<Self> {
        let start = |provision| -> Result<Self> {
            let temporary = TempDir::with_prefix("conclave-test-")?;
            let nodes = nodes.to_string();
            let arguments = [&["--nodes", nodes.as_str()], flags].concat();
            let mut cluster = Self::start_configured(provision, temporary.path(), &arguments, settings)?;
            cluster.temporary = Some(temporary);
            Ok(cluster)
        };
        // Another cluster can take a port after `dev` picks it but before the node binds it, so retry once.
        match start(provision.clone()) {
            Err(error) if error.to_string().contains("Address already in use") => start(provision),
            started => started,
        }
    }

    /// Starts a cluster in a temporary directory, with `--faults`.
    pub fn start_with_faults(nodes: usize) -> Result<Self> {
        Self::start_with_faults_and(nodes, &[])
    }

    /// Like [`Self::start_with_faults`], with the `settings` of [`Self::start_with`].
    pub fn start_with_faults_and(nodes: usize, settings: &[(&str, &str)]) -> Result<Self> {
        Self::start_temporary(Provision::from_environment()?, nodes, &["--faults"], settings)
    }

    /// Starts a cluster with fault-injecting proxies between its nodes, and waits until all nodes have caught up.
    pub async fn with_links(nodes: usize) -> Result<(Self, Links)> {
        let cluster = Self::start_with_faults(nodes)?;
        let links = Links::of(&cluster)?;
        cluster.settled().await?;
        Ok((cluster, links))
    }

    /// Starts `conclave dev --data-dir DIR ARGUMENTS` and waits until it is ready.
    pub fn start_in(dir: &Path, arguments: &[&str]) -> Result<Self> {
        Self::start_configured(Provision::from_environment()?, dir, arguments, &[])
    }

    fn start_configured(
        provision: Provision,
        dir: &Path,
        arguments: &[&str],
        settings: &[(&str, &str)],
    ) -> Result<Self> {
        let settings: BTreeMap<String, String> =
            settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let home = TempDir::with_prefix("conclave-home-")?;
        let program =
            Program::new(provision.binary(), home.path()).args(["dev", "--data-dir"]).args([dir]).args(arguments);
        let program = program.envs(&settings);
        fs::create_dir_all(dir)?;
        let log = dir.join("dev.log");
        let errors = fs::OpenOptions::new().create(true).append(true).open(&log)?;
        let mut dev =
            program.command().stdin(Stdio::null()).stdout(Stdio::piped()).stderr(errors.try_clone()?).spawn()?;
        let ready = match dev.stdout.take().context("dev has no standard output").and_then(|o| ready_line(o, errors)) {
            Ok(ready) => ready,
            Err(error) => {
                kill_all(dir, &mut dev);
                return Err(error.context(format!("`{program}` did not become ready\n{}", logs(dir))));
            }
        };
        let environment = environment(dir, home.path());
        let mut cluster = Self {
            provision,
            dir: dir.to_owned(),
            temporary: None,
            home,
            dev,
            ready,
            environment: BTreeMap::new(),
            settings,
            channels: Mutex::default(),
        };
        cluster.environment = environment?;
        Ok(cluster)
    }

    /// Returns the data directory of `dev`.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the `ready` line that `dev` printed.
    pub fn ready_line(&self) -> &str {
        &self.ready
    }

    pub fn dev_pid(&self) -> u32 {
        self.dev.id()
    }

    /// Returns the variables that `. DIR/env` sets in a shell.
    pub fn environment(&self) -> &BTreeMap<String, String> {
        &self.environment
    }

    /// Returns a variable from `DIR/env`. Fails if it is not set.
    pub fn variable(&self, name: &str) -> Result<&str> {
        self.environment.get(name).map(String::as_str).with_context(|| format!("DIR/env does not set {name}"))
    }

    /// Reads the current nodes from `nodes.json`, in file order.
    pub fn nodes(&self) -> Result<Vec<Node>> {
        read_nodes(&self.dir)
    }

    /// Reads the current entry for node `id` from `nodes.json`.
    pub fn node(&self, id: u64) -> Result<Node> {
        self.nodes()?.into_iter().find(|node| node.id == id).with_context(|| format!("nodes.json has no node {id}"))
    }

    /// Returns the IDs of all nodes.
    pub fn ids(&self) -> Result<Vec<u64>> {
        Ok(self.nodes()?.iter().map(|node| node.id).collect())
    }

    /// Sends SIGKILL to all the given nodes, then waits for them to exit.
    pub fn kill_9(&self, ids: &[u64]) -> Result<()> {
        let nodes = ids.iter().map(|id| self.node(*id)).collect::<Result<Vec<_>>>()?;
        for node in &nodes {
            signal(node.pid, Signal::KILL);
        }
        for node in &nodes {
            until(&format!("node {} to exit", node.id), WAIT_TIMEOUT, || Ok((!is_alive(node.pid)).then_some(())))?;
        }
        Ok(())
    }

    /// Returns a node's machine, which injects disk and clock faults if the cluster runs with `--faults`. After
    /// [`Self::kill_9`], it can also discard unsynced data or damage a file.
    pub fn machine(&self, id: u64) -> Machine {
        Machine::of(&self.dir.join("nodes").join(id.to_string()))
    }

    /// Pauses a node with SIGSTOP and waits until it has stopped. A paused node can still be killed.
    pub fn pause(&self, id: u64) -> Result<()> {
        let node = self.node(id)?;
        signal(node.pid, Signal::STOP);
        until(&format!("node {id} to pause"), WAIT_TIMEOUT, || Ok(is_stopped(node.pid).then_some(())))
    }

    /// Suspends a node of a cluster that runs with `--faults`: pauses it, and stops its monotonic clock until
    /// [`Self::resume`] wakes it. To simulate a long sleep, also advance its wall clock with
    /// [`Machine::set_clock_offset`].
    pub fn suspend(&self, id: u64) -> Result<()> {
        self.pause(id)?;
        self.machine(id).stop_monotonic_clock()
    }

    /// Resumes a paused or suspended node. Has no effect on a running or dead node.
    pub fn resume(&self, id: u64) -> Result<()> {
        signal(self.node(id)?.pid, Signal::CONT);
        Ok(())
    }

    /// Restarts a dead node with `conclave dev restart-node`.
    pub fn restart(&self, id: u64) -> Result<()> {
        self.restart_command(id).run()?.success()?;
        Ok(())
    }

    /// Restarts dead nodes concurrently.
    pub fn restart_all(&self, ids: &[u64]) -> Result<()> {
        thread::scope(|scope| {
            let restarts: Vec<_> = ids.iter().map(|id| scope.spawn(move || self.restart(*id))).collect();
            let ended =
                restarts.into_iter().map(|restart| restart.join().map_err(|_| anyhow!("a restart panicked"))?);
            ended.collect()
        })
    }

    /// Returns the command that [`Self::restart`] runs.
    pub fn restart_command(&self, id: u64) -> Program {
        let dir = self.dir.as_os_str();
        self.program(self.provision.binary())
            .envs(&self.settings)
            .args(["dev", "--data-dir"])
            .args([dir])
            .args(["restart-node", &id.to_string()])
    }

    /// Prepares a command with the variables from `DIR/env`.
    pub fn program(&self, path: impl Into<PathBuf>) -> Program {
        Program::new(path, self.home.path()).envs(&self.environment)
    }

    /// Prepares `conclave ARGUMENTS`.
    pub fn conclave<A: AsRef<std::ffi::OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Program {
        self.program(self.provision.binary()).args(arguments)
    }

    /// Prepares `aws ARGUMENTS`. Fails if the AWS CLI is not provisioned.
    pub fn aws(&self, arguments: &[&str]) -> Result<Program> {
        let python = self.provision.python()?;
        Ok(self.program(python.with_file_name("aws")).args(arguments))
    }

    /// Prepares `python ARGUMENTS`, with bytecode caching disabled. Fails if Python is not provisioned.
    pub fn python(&self, arguments: &[&str]) -> Result<Program> {
        let python = self.provision.python()?;
        Ok(self.program(python).envs([("PYTHONDONTWRITEBYTECODE", "1")]).args(arguments))
    }

    /// Prepares `node ARGUMENTS`, with the JavaScript SDK available. Fails if Node.js is not provisioned.
    pub fn javascript(&self, arguments: &[&str]) -> Result<Program> {
        let node = self.provision.node()?;
        Ok(self.program(node).envs([("NODE_PATH", node.with_file_name("node_modules"))]).args(arguments))
    }

    /// Returns the provisioned binaries and interpreters.
    pub fn provision(&self) -> &Provision {
        &self.provision
    }

    /// Returns a Rust client for all nodes, authenticated as root.
    pub fn client(&self) -> Result<Client> {
        self.client_for(self.nodes()?)
    }

    /// Returns a Rust client pinned to one node.
    pub fn client_at(&self, id: u64) -> Result<Client> {
        self.client_for([self.node(id)?])
    }

    fn client_for(&self, nodes: impl IntoIterator<Item = Node>) -> Result<Client> {
        let builder = Client::builder()
            .endpoints(nodes.into_iter().map(|node| node.client_addr))
            .ca_pem(self.file("CONCLAVE_CA")?)
            .identity_pem(self.file("CONCLAVE_CERT")?, self.file("CONCLAVE_KEY")?);
        Ok(builder.connect()?)
    }

    /// Reads the file that a variable in `DIR/env` points to.
    fn file(&self, variable: &str) -> Result<String> {
        let path = self.variable(variable)?;
        fs::read_to_string(path).with_context(|| format!("cannot read {path}"))
    }

    /// Returns a lazily connecting channel to a node's client port, authenticated as root.
    pub fn channel(&self, id: u64) -> Result<Channel> {
        let key = PrivateKeyPem::new(self.file("CONCLAVE_KEY")?);
        self.channel_with(id, &self.file("CONCLAVE_CERT")?, &key)
    }

    /// Returns a channel authenticated with a new client certificate for `uri`, as issued by `operator issue-client`.
    pub fn channel_as(&self, id: u64, uri: &str) -> Result<Channel> {
        let of_operator = |name: &str| fs::read_to_string(self.dir.join("operator").join(name));
        let key = PrivateKeyPem::new(of_operator("client-ca.key")?);
        let authority = CertificateAuthority::from_pem(&of_operator("client-ca.pem")?, key)?;
        let issued = authority.issue_client(uri, "client", SystemTime::now())?;
        self.channel_with(id, &issued.certificate, &issued.key)
    }

    fn channel_with(&self, id: u64, certificate: &str, key: &PrivateKeyPem) -> Result<Channel> {
        let tls = net::tls::client_config(&self.file("CONCLAVE_CA")?, Some((certificate, key)))?;
        Ok(net::connect::client_channel(&self.node(id)?.client_addr, tls)?)
    }

    /// Returns a gRPC secrets client for one node. It has no retries or failover, so tests see that node's own
    /// responses.
    pub fn secrets(&self, id: u64) -> Result<SecretsClient<Channel>> {
        Ok(SecretsClient::new(self.channel(id)?))
    }

    /// Returns a gRPC admin client for one node.
    pub fn admin(&self, id: u64) -> Result<ClusterClient<Channel>> {
        Ok(ClusterClient::new(self.channel(id)?))
    }

    /// Closes the cached channels, so that later calls use the current content of the CA file.
    pub fn reload_ca(&self) {
        self.channels.lock().clear();
    }

    /// Returns the cached admin channel to a node.
    fn cached_channel(&self, id: u64) -> Result<Channel> {
        let mut channels = self.channels.lock();
        Ok(match channels.entry(id) {
            Entry::Occupied(cached) => cached.get().clone(),
            Entry::Vacant(slot) => slot.insert(self.channel(id)?).clone(),
        })
    }

    /// Returns a client for a node's AWS JSON API, using the root access key.
    pub fn signed(&self, id: u64) -> Result<SignedClient> {
        let ca = self.file("CONCLAVE_CA")?;
        let key_id = self.variable("AWS_ACCESS_KEY_ID")?;
        let secret = self.variable("AWS_SECRET_ACCESS_KEY")?;
        SignedClient::new(&self.node(id)?.client_addr, &ca, key_id, secret, self.variable("AWS_REGION")?)
    }

    /// Sends a GET for a path such as `/readyz` to a node's client port.
    pub async fn get(&self, id: u64, path: &str) -> Result<(StatusCode, String)> {
        http_get(self.channel(id)?, path).await
    }

    /// Returns the status of every member, as reported by a node other than `except`. Returns `None` if no such node
    /// responds.
    pub async fn status(&self, except: Option<u64>) -> Result<Option<Vec<NodeStatus>>> {
        for id in self.ids()? {
            if except == Some(id) {
                continue;
            }
            let mut admin = ClusterClient::new(self.cached_channel(id)?);
            let result = tokio::time::timeout(ADMIN_TIMEOUT, admin.status(StatusRequest {})).await;
            if let Ok(Ok(response)) = result {
                return Ok(Some(response.into_inner().nodes));
            }
        }
        Ok(None)
    }

    /// Waits up to [`WAIT_TIMEOUT`] for a leader other than `except` and returns its ID.
    pub async fn leader(&self, except: Option<u64>) -> Result<u64> {
        until_async("a leader", WAIT_TIMEOUT, async || {
            let nodes = self.status(except).await?.unwrap_or_default();
            let leader = nodes.iter().find(|node| is_leader(node) && Some(node.id) != except);
            Ok(leader.map(|node| node.id))
        })
        .await
    }

    /// Waits up to [`WAIT_TIMEOUT`] until every member is reachable and there is a leader, and then until every member
    /// has applied the highest commit index seen at that moment.
    pub async fn settled(&self) -> Result<()> {
        let count = self.ids()?.len();
        let mut target = None;
        until_async("all nodes to catch up", WAIT_TIMEOUT, async || {
            let nodes = self.status(None).await?.unwrap_or_default();
            let facts: Vec<&NodeFacts> = nodes.iter().filter_map(|node| node.facts.as_ref()).collect();
            if facts.len() != count || nodes.len() != count || !nodes.iter().any(is_leader) {
                return Ok(None);
            }
            let target = *target.get_or_insert_with(|| facts.iter().map(|node| node.committed).max().unwrap_or(0));
            Ok(facts.iter().all(|node| node.applied >= target).then_some(()))
        })
        .await
    }

    /// Waits until all nodes have applied the same index and returns their common state digest. No client may write
    /// during the call.
    ///
    /// # Errors
    /// Fails if two nodes have different digests at the same index, or do not converge within [`WAIT_TIMEOUT`].
    pub async fn common_digest(&self) -> Result<StateDigest> {
        let ids = self.ids()?;
        let first = *ids.first().context("nodes.json is empty")?;
        until_async("all nodes to apply the same index", WAIT_TIMEOUT, async || {
            let mut admin = ClusterClient::new(self.cached_channel(first)?);
            let result = tokio::time::timeout(ADMIN_TIMEOUT, admin.digest(DigestRequest {})).await;
            let Ok(Ok(response)) = result else { return Ok(None) };
            let states: Vec<StateDigest> = response.into_inner().nodes.into_iter().filter_map(state).collect();
            let Some(one) = states.first().filter(|_| states.len() == ids.len()) else { return Ok(None) };
            if states.iter().any(|other| other.applied != one.applied) {
                return Ok(None);
            }
            ensure!(states.iter().all(|other| other.digest == one.digest), "the nodes' states differ: {states:?}");
            Ok(Some(one.clone()))
        })
        .await
    }

    /// Sends SIGTERM to `dev`, waits for it to exit and returns its exit code.
    pub fn terminate(&mut self) -> Result<Option<i32>> {
        signal(self.dev.id(), Signal::TERM);
        let status = until("dev to exit", WAIT_TIMEOUT, || Ok(self.dev.try_wait()?))?;
        Ok(status.code())
    }
}

/// Sends a GET to a client port and returns the status and body. Fails if the body is not UTF-8.
pub async fn http_get(mut channel: Channel, path: &str) -> Result<(StatusCode, String)> {
    let request = http::Request::get(format!("https://localhost{path}")).body(Body::empty())?;
    std::future::poll_fn(|context| GrpcService::<Body>::poll_ready(&mut channel, context)).await?;
    let response = GrpcService::call(&mut channel, request).await?;
    let status = response.status();
    let body = response.into_body().collect().await?.to_bytes();
    Ok((status, String::from_utf8(body.to_vec())?))
}

impl Drop for Cluster {
    fn drop(&mut self) {
        stop(&self.dir, &mut self.dev);
        let logged = whole_logs(&self.dir);
        if thread::panicking() || first_panic(&logged).is_some() {
            let kept = self.temporary.take().map(TempDir::keep);
            let _closed = writeln!(
                std::io::stderr().lock(),
                "{}\nthe cluster's files are kept in {}",
                logs(&self.dir),
                kept.as_ref().unwrap_or(&self.dir).display()
            );
        }
        assert_no_panic(&logged);
    }
}

fn is_leader(node: &NodeStatus) -> bool {
    node.facts.as_ref().is_some_and(|facts| facts.role() == Role::Leader)
}

fn state(node: NodeDigest) -> Option<StateDigest> {
    match node.result {
        Some(node_digest::Result::State(state)) => Some(state),
        Some(node_digest::Result::Error(_)) | None => None,
    }
}

/// Waits for the `ready` line. All output, including later lines, is also copied to the log.
fn ready_line(output: std::process::ChildStdout, mut log: fs::File) -> Result<String> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            let _full = writeln!(log, "{line}");
            // The receiver is dropped after the first `ready`.
            let _gone = sender.send(line);
        }
    });
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let line = receiver.recv_timeout(left).context("dev exited or timed out before becoming ready")?;
        if line.starts_with("ready") {
            return Ok(line);
        }
    }
}

/// Reads `DIR/env` the way users do, by sourcing it in a shell.
fn environment(dir: &Path, home: &Path) -> Result<BTreeMap<String, String>> {
    let shell = |script: &str| -> Result<BTreeMap<String, String>> {
        let output = Program::new("/bin/sh", home).in_directory(dir).args(["-c", script]).run()?.success()?;
        let pairs = output.split('\0').filter_map(|pair| pair.split_once('='));
        Ok(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    };
    let before = shell("exec env -0")?;
    let mut after = shell("set -eu; . ./env; exec env -0")?;
    after.retain(|name, value| before.get(name) != Some(value) && name != "_");
    Ok(after)
}

fn read_nodes(dir: &Path) -> Result<Vec<Node>> {
    let path = dir.join("nodes.json");
    let text = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
    let parsed: Value = serde_json::from_str(&text).context("nodes.json is not JSON")?;
    parsed.as_array().context("nodes.json is not an array")?.iter().map(parse_node).collect()
}

fn parse_node(entry: &Value) -> Result<Node> {
    let number =
        |name: &str| entry[name].as_u64().with_context(|| format!("nodes.json: {name} is not a number in {entry}"));
    let text = |name: &str| {
        let found = entry[name].as_str().map(str::to_owned);
        found.with_context(|| format!("nodes.json: {name} is not a string in {entry}"))
    };
    Ok(Node {
        id: number("id")?,
        pid: u32::try_from(number("pid")?)?,
        client_addr: text("client_addr")?,
        peer_addr: text("peer_addr")?,
        data_dir: text("data_dir")?.into(),
        log: text("log")?.into(),
    })
}

/// Asks `dev` to stop its nodes, then kills any that remain.
fn stop(dir: &Path, dev: &mut Child) {
    if matches!(dev.try_wait(), Ok(None)) {
        // Older releases do not resume paused nodes, which cannot handle a shutdown signal.
        signal_all(dir, Signal::CONT);
        signal(dev.id(), Signal::TERM);
        let _best_effort = until("dev to exit", STOP_TIMEOUT, || Ok(dev.try_wait()?));
    }
    kill_all(dir, dev);
}

fn kill_all(dir: &Path, dev: &mut Child) {
    let _gone = dev.kill();
    let _reaped = dev.wait();
    signal_all(dir, Signal::KILL);
}

fn signal_all(dir: &Path, which: Signal) {
    for node in read_nodes(dir).unwrap_or_default() {
        if belongs_to(node.pid, dir) {
            signal(node.pid, which);
        }
    }
}

/// Returns the logs of `dev` and of every node, including those that were removed.
fn whole_logs(dir: &Path) -> String {
    let nodes = fs::read_dir(dir.join("nodes")).into_iter().flatten().flatten();
    let files = nodes.map(|node| node.path().join("server.log")).chain([dir.join("dev.log")]);
    let logs: Vec<Vec<u8>> = files.filter_map(|file| fs::read(file).ok()).collect();
    String::from_utf8_lossy(&logs.concat()).into_owned()
}

/// Returns the last lines of every log under `dir`.
fn logs(dir: &Path) -> String {
    let mut files = vec![("dev".to_owned(), dir.join("dev.log"))];
    files.extend(read_nodes(dir).unwrap_or_default().into_iter().map(|node| (format!("node {}", node.id), node.log)));
    let mut shown = String::new();
    for (name, path) in files {
        let text = fs::read(&path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        let tail = lines.get(lines.len().saturating_sub(SHOWN_LOG_LINES)..).unwrap_or_default();
        shown.push_str(&format!("--- {name}: {}\n{}\n", path.display(), tail.join("\n")));
    }
    shown
}
