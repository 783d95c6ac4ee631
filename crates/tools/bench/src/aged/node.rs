//! A node on loopback, set up with `init`, `join` or `restore`.

use std::ffi::OsString;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use testkit::{Program, Provision, WAIT_TIMEOUT, free_ports, http_get, until};

pub(super) const HOST: &str = "127.0.0.1";

/// A child process that is killed when it is dropped.
pub(super) struct Process(pub(super) Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _already_exited = self.0.kill();
        let _reaped = self.0.wait();
    }
}

pub(super) struct Node {
    process: Option<Process>,
    dir: PathBuf,
    operator: PathBuf,
    binary: PathBuf,
    /// The client port. The peer port and the console's port follow it.
    port: u16,
}

impl Node {
    /// Reserves ports for a node under `dir`. Commands authenticate with root's certificate in `operator`.
    pub(super) fn new(dir: PathBuf, operator: &Path) -> Result<Self> {
        fs::create_dir_all(&dir)?;
        let binary = Provision::from_environment()?.binary().to_owned();
        Ok(Self { process: None, dir, operator: operator.to_owned(), binary, port: free_ports(3)? })
    }

    /// Reserves another node next to this one.
    pub(super) fn sibling(&self, name: &str) -> Result<Self> {
        Self::new(self.dir.with_file_name(name), &self.operator)
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    pub(super) fn config(&self) -> PathBuf {
        self.path("config/conclave.toml")
    }

    pub(super) fn ca_file(&self) -> PathBuf {
        self.path("config/tls/client-ca.pem")
    }

    pub(super) fn address(&self) -> String {
        format!("{HOST}:{}", self.port)
    }

    pub(super) fn console_address(&self) -> String {
        format!("{HOST}:{}", self.port + 2)
    }

    pub(super) fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(|process| process.0.id())
    }

    pub(super) fn environment(&self) -> [(&'static str, OsString); 4] {
        [
            ("CONCLAVE_ENDPOINTS", self.address().into()),
            ("CONCLAVE_CA", self.ca_file().into()),
            ("CONCLAVE_CERT", self.operator.join("root.pem").into()),
            ("CONCLAVE_KEY", self.operator.join("root.key").into()),
        ]
    }

    /// Prepares a command that connects to this node. `line` is split at whitespace.
    pub(super) fn cli(&self, line: &str) -> Program {
        self.local(line).envs(self.environment())
    }

    /// Prepares a command that creates this node.
    pub(super) fn install(&self, line: &str) -> Program {
        let line = format!("{line} --bind {HOST} --client-port {} --peer-port {} --dir", self.port, self.port + 1);
        self.local(&line).args([self.path("config"), "--data-dir".into(), self.path("data")])
    }

    /// Prepares a command that reads this node's configuration.
    pub(super) fn configured(&self, line: &str) -> Program {
        self.local(line).args(["--config".into(), self.config()])
    }

    fn local(&self, line: &str) -> Program {
        Program::new(&self.binary, &self.dir).args(line.split_whitespace())
    }

    /// Starts the node unless it is running, and waits until it is ready.
    pub(super) fn start(&mut self) -> Result<()> {
        let log = self.path("server.log");
        if self.process.is_none() {
            let file = File::options().create(true).append(true).open(&log)?;
            let mut server = self.configured("server").command();
            self.process = Some(Process(server.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file).spawn()?));
        }
        let tls = net::tls::client_config(&fs::read_to_string(self.ca_file())?, None)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let address = self.address();
        let process = self.process.as_mut().context("the node is not running")?;
        until("the node to be ready", WAIT_TIMEOUT, || {
            ensure!(
                process.0.try_wait()?.is_none(),
                "it exited: {}",
                fs::read_to_string(&log)?.lines().last().unwrap_or_default()
            );
            let probe = async { http_get(net::connect::client_channel(&address, tls.clone())?, "/readyz").await };
            Ok(runtime.block_on(probe).is_ok_and(|(status, _)| status.is_success()).then_some(()))
        })
    }

    pub(super) fn stop(&mut self) -> Result<()> {
        let Some(mut process) = self.process.take() else { return Ok(()) };
        if process.0.try_wait()?.is_none() {
            testkit::process::signal(process.0.id(), Signal::TERM);
        }
        until("the node to exit", WAIT_TIMEOUT, || Ok(process.0.try_wait()?.map(drop)))
    }

    /// Creates an access key for root, and returns its ID and secret.
    pub(super) fn create_access_key(&self) -> Result<[String; 2]> {
        let created = self.cli("iam create-access-key --output json").run()?.json()?;
        let text = |name| created["AccessKey"][name].as_str().map(str::to_owned).context("no access key was returned");
        Ok([text("AccessKeyId")?, text("SecretAccessKey")?])
    }
}
