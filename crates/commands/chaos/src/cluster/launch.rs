//! Starts servers on this machine and forms a cluster of them. `conclave dev` and `conclave chaos run` share this code.

use std::fs::{self, OpenOptions};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{Client, ListSecrets};
use tokio::net::TcpStream;

use super::ClientSettings;
use super::wait::Deadline;

/// The timeout for each startup phase. Loading a large state accounts for most of it.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(120);
/// The number of log lines that are shown when a server exits.
const LOG_TAIL_LINES: usize = 5;

/// A server whose directory was created by `operator issue-node`.
#[derive(Clone, Debug)]
pub struct Server {
    pub id: u64,
    pub dir: PathBuf,
    pub client_addr: SocketAddr,
    pub peer_addr: SocketAddr,
}

impl Server {
    /// Starts the server. `conclave` is the binary with its environment and process group, but without arguments.
    pub fn spawn(&self, mut conclave: Command, arguments: &[&str]) -> Result<Child> {
        let log = OpenOptions::new().create(true).append(true).open(self.log());
        let log = log.with_context(|| format!("cannot open {}", self.log().display()))?;
        conclave.args(["server", "--config"]).arg(self.dir.join("conclave.toml")).args(arguments);
        // The databases to rotate usually run on this machine too.
        conclave.env("CONCLAVE_ROTATION_ALLOW_LOOPBACK", "true").current_dir(&self.dir);
        conclave.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        conclave.spawn().with_context(|| format!("cannot start node {}", self.id))
    }

    /// Waits until the server accepts connections on both ports. Fails as soon as it is no longer running.
    pub async fn wait_until_listening(&self, mut is_running: impl FnMut() -> Result<bool>) -> Result<()> {
        let deadline = Deadline::after(START_TIMEOUT, format!("node {} to listen", self.id));
        loop {
            let is_listening =
                TcpStream::connect(self.peer_addr).await.is_ok() && TcpStream::connect(self.client_addr).await.is_ok();
            ensure!(is_running()?, "node {} exited during startup:\n{}", self.id, self.log_tail());
            if is_listening {
                return Ok(());
            }
            deadline.tick().await?;
        }
    }

    pub fn log(&self) -> PathBuf {
        self.dir.join("server.log")
    }

    pub(super) fn log_tail(&self) -> String {
        let log = fs::read(self.log()).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n")
    }

    /// Adds the server to the cluster of `members`, and waits until it is a voter. Idempotent.
    pub(super) async fn join(&self, members: &Client) -> Result<()> {
        let deadline = Deadline::after(START_TIMEOUT, format!("node {} to join", self.id));
        let peer_addr = self.peer_addr.to_string();
        let client_addr = self.client_addr.to_string();
        while let Err(error) = members.add_node(self.id, &peer_addr, &client_addr).await {
            deadline.retry(error.into()).await?;
        }
        Ok(())
    }

    /// Waits until the server has served a linearizable request.
    pub(super) async fn wait_until_ready(&self, settings: &ClientSettings, timeout: Duration) -> Result<()> {
        let deadline = Deadline::after(timeout, format!("node {} to become ready", self.id));
        let client = settings.client(&[self.client_addr])?;
        while let Err(error) = client.list_secrets(ListSecrets::default().max_results(1)).await {
            deadline.retry(error.into()).await?;
        }
        Ok(())
    }
}

/// Lets the first of the running `servers` bootstrap a cluster, adds the others, and waits until all are ready. For an
/// existing cluster, this only waits.
pub async fn form_cluster(servers: &[Server], settings: &ClientSettings) -> Result<()> {
    let (first, others) = servers.split_first().context("a cluster needs at least one node")?;
    // Until the node has removed this file, it rejects every caller, which increases the client's backoff.
    let deadline = Deadline::after(START_TIMEOUT, format!("node {} to bootstrap the cluster", first.id));
    while first.dir.join("bootstrap").exists() {
        deadline.tick().await?;
    }
    let members = settings.client(&settings.endpoints)?;
    for server in others {
        Box::pin(server.join(&members)).await?;
    }
    for server in servers {
        Box::pin(server.wait_until_ready(settings, START_TIMEOUT)).await?;
    }
    Ok(())
}
