//! A running `conclave agent`, and a minimal HTTP client for it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use testkit::process::signal;
use testkit::{Program, Provision, WAIT_TIMEOUT, free_port, until};

/// An agent that is killed on drop.
pub(crate) struct Agent {
    process: Child,
    address: String,
    /// Holds the configuration, the token and the log.
    dir: TempDir,
}

#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: u16,
    head: String,
    body: String,
}

impl Agent {
    /// Starts an agent on a free port, and waits until it listens. `settings` is TOML, and `conclave` is the binary with
    /// the environment to use.
    pub(crate) fn start(conclave: Program, settings: &str) -> Self {
        let dir = TempDir::new().unwrap();
        let address = format!("127.0.0.1:{}", free_port().unwrap());
        let config = dir.path().join("agent.toml");
        fs::write(&config, format!("listen = '{address}'\ntoken_file = 'token'\n{settings}")).unwrap();
        let log = File::create(dir.path().join("log")).unwrap();
        let mut command = conclave.args(["agent", "--config"]).args([config]).command();
        let process = command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap();
        let mut agent = Self { process, address, dir };
        let listening = until("the agent to listen", WAIT_TIMEOUT, || {
            anyhow::ensure!(agent.process.try_wait()?.is_none(), "the agent exited");
            Ok(agent.log().contains("listening on").then_some(()))
        });
        listening.unwrap();
        agent
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.id()
    }

    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.dir().join("log")).unwrap()
    }

    pub(crate) fn token(&self) -> String {
        fs::read_to_string(self.dir().join("token")).unwrap()
    }

    /// Prepares `conclave agent SUBCOMMAND` for this agent, without access to the cluster.
    pub(crate) fn command(&self, subcommand: &str) -> Program {
        let conclave = Program::new(Provision::from_environment().unwrap().binary(), self.dir());
        conclave.args(["agent", subcommand, "--config"]).args([self.dir().join("agent.toml")])
    }

    pub(crate) fn wait_until_ready(&self) {
        until("the agent to be ready", WAIT_TIMEOUT, || Ok((self.get("/readyz").status == 200).then_some(()))).unwrap();
    }

    /// Prepares a program that can reach the agent, but neither the cluster nor AWS's metadata service.
    pub(crate) fn program(&self, path: impl Into<PathBuf>) -> Program {
        let variables = self.command("env").args(["--output", "json"]).run().unwrap().json().unwrap();
        let variables: BTreeMap<String, String> = serde_json::from_value(variables).unwrap();
        assert_eq!(variables.len(), 3);
        let fixed = [("AWS_EC2_METADATA_DISABLED", "true"), ("PYTHONDONTWRITEBYTECODE", "1")];
        Program::new(path, self.dir()).envs(variables).envs(fixed)
    }

    pub(crate) fn get(&self, path: &str) -> Response {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        let headers = format!("Host: {}\r\nX-Aws-Parameters-Secrets-Token: {}", self.address, self.token());
        stream.write_all(format!("GET {path} HTTP/1.1\r\n{headers}\r\nConnection: close\r\n\r\n").as_bytes()).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        Response { status: head[9..12].parse().unwrap(), head: head.to_owned(), body: body.to_owned() }
    }

    /// Reads a secret until the response satisfies `holds`.
    pub(crate) fn wait_for(&self, name: &str, what: &str, holds: impl Fn(&Response) -> bool) -> Response {
        until(what, WAIT_TIMEOUT, || Ok(Some(self.get(&format!("/v1/{name}"))).filter(&holds))).unwrap()
    }

    pub(crate) fn wait_for_value(&self, name: &str, value: &str) {
        self.wait_for(name, &format!("{name} to be {value}"), |response| response.field("SecretString") == value);
    }

    pub(crate) fn wait_for_error(&self, name: &str, code: &str) {
        self.wait_for(name, &format!("{name} to fail with {code}"), |response| response.field("__type") == code);
    }

    /// Returns the metric `conclave_agent_NAME`.
    pub(crate) fn metric(&self, name: &str) -> u64 {
        let metrics = self.get("/metrics").body;
        let prefix = format!("conclave_agent_{name} ");
        metrics.lines().find_map(|line| line.strip_prefix(&prefix)).unwrap().parse().unwrap()
    }

    /// Sends SIGTERM and returns the exit code.
    pub(crate) fn terminate(&mut self) -> Option<i32> {
        signal(self.pid(), Signal::TERM);
        until("the agent to exit", WAIT_TIMEOUT, || Ok(self.process.try_wait()?)).unwrap().code()
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _gone = self.process.kill();
        let _reaped = self.process.wait();
        if std::thread::panicking() {
            eprintln!("the log of the agent at {}:\n{}", self.address, self.log());
        }
        testkit::assert_no_panic(&self.log());
    }
}

impl Response {
    pub(crate) fn header(&self, name: &str) -> &str {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).unwrap_or_default()
    }

    /// Returns a string field of the JSON body, or an empty string.
    pub(crate) fn field(&self, name: &str) -> String {
        let body: Value = serde_json::from_str(&self.body).unwrap_or_default();
        body[name].as_str().unwrap_or_default().to_owned()
    }
}
