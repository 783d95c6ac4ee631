//! Runs `conclave restore` as a script would, without root or systemd, and controls the resulting node.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use testkit::{Cluster, Program, SignedClient, WAIT_TIMEOUT, free_port, until};

use crate::docs::follow;
use crate::support::server::Running;

/// A restored node. It accepts the clients of the original cluster.
pub(crate) struct Restored<'a> {
    cluster: &'a Cluster,
    directory: TempDir,
    client_port: u16,
    peer_port: u16,
    /// The CA file that verifies the node.
    ca: PathBuf,
    running: Option<Running>,
}

impl<'a> Restored<'a> {
    /// Chooses directories and ports.
    pub(crate) fn new(cluster: &'a Cluster) -> Self {
        let directory = TempDir::with_prefix("conclave-restored-").unwrap();
        let [client_port, peer_port] = [(); 2].map(|()| free_port().unwrap());
        let ca = cluster.variable("CONCLAVE_CA").unwrap().into();
        Self { cluster, directory, client_port, peer_port, ca, running: None }
    }

    /// Returns the configuration and data directories.
    pub(crate) fn directories(&self) -> [PathBuf; 2] {
        ["node", "data"].map(|name| self.directory.path().join(name))
    }

    /// Returns the keyfile of the original cluster.
    pub(crate) fn keyfile(&self) -> PathBuf {
        self.cluster.dir().join("operator/root.keyfile")
    }

    /// Builds the `conclave restore` command.
    pub(crate) fn restore(&self, backup: &Path, keyfile: &Path) -> Program {
        let [dir, data] = self.directories();
        let [client, peer] = [self.client_port, self.peer_port].map(|port| port.to_string());
        let line = self.cluster.conclave(["restore"]).args([backup]).args(["--keyfile"]).args([keyfile]);
        let line = line.args(["--host", "127.0.0.1", "--dir"]).args([dir]).args(["--data-dir"]).args([data]);
        line.args(["--client-port", &client, "--peer-port", &peer])
    }

    /// Builds a `conclave server` command with this node's configuration.
    pub(crate) fn server(&self, more: &[&str]) -> Program {
        let config = self.directories()[0].join("conclave.toml");
        let server = Program::new(self.cluster.provision().binary(), self.directory.path());
        server.args(["server", "--config"]).args([config]).args(more)
    }

    /// Starts or restarts the node, and waits until it accepts the root certificate.
    pub(crate) fn start(&mut self) {
        self.start_with(&[]);
    }

    /// Like [`Self::start`], for a node that the original's CA file does not verify.
    pub(crate) fn start_clone(&mut self) {
        self.ca = self.directories()[0].join("tls/ca.pem");
        self.start();
    }

    /// Like [`Self::start`], with settings from environment variables.
    pub(crate) fn start_with(&mut self, settings: &[(&str, &str)]) {
        self.running = None;
        self.running = Some(Running::start(&self.server(&[]).envs(settings.iter().copied()), self.directory.path()));
        until("the restored node to serve", WAIT_TIMEOUT, || {
            Ok((self.conclave(["secret", "list"]).run()?.code == Some(0)).then_some(()))
        })
        .unwrap();
    }

    /// Runs the steps under `headings` of a manual page, with the backups in `directory`. The node stops when they
    /// finish.
    pub(crate) fn follow(&self, page: &str, headings: &[&str], directory: &Path) {
        let provision = self.cluster.provision();
        let path = format!("{}:/usr/bin:/bin", provision.binary().parent().unwrap().display());
        let bash = self.redirect(self.cluster.program("/bin/bash")).envs([("PATH", path)]);
        let [dir, data] = self.directories().map(|path| path.display().to_string());
        let keyfile = self.keyfile();
        let client = self.client_port;
        let peer = self.peer_port;
        let host = format!(
            "127.0.0.1 --dir {dir} --data-dir {data} --client-port {client} --peer-port {peer} --bind 127.0.0.1"
        );
        let serves = "until conclave secret list > /dev/null 2>&1; do sleep 0.2; done";
        let start = format!("conclave server --config {dir}/conclave.toml & {serves}");
        let directory = directory.display().to_string();
        let keyfile = keyfile.display().to_string();
        let shown = [
            ("/mnt/backup", &directory),
            ("root.keyfile", &keyfile),
            ("node1.example.com", &host),
            ("systemctl enable --now conclave", &start),
        ];
        let adapt =
            |command: &str| shown.into_iter().fold(command.to_owned(), |text, (shown, real)| text.replace(shown, real));
        follow(page, headings, bash.in_directory(self.directory.path()), adapt);
    }

    /// Returns the client address as `host:port`.
    pub(crate) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.client_port)
    }

    pub(crate) fn peer_address(&self) -> String {
        format!("127.0.0.1:{}", self.peer_port)
    }

    /// Points a command at this node instead of the original cluster.
    pub(crate) fn redirect(&self, program: Program) -> Program {
        let address = self.address();
        let urls = ["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_STS"].map(|name| (name, format!("https://{address}")));
        program.envs(urls).envs([("CONCLAVE_ENDPOINTS", address)]).envs([("CONCLAVE_CA", &self.ca)])
    }

    /// Builds a `conclave` command that runs as root against this node.
    pub(crate) fn conclave<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Program {
        self.redirect(self.cluster.conclave(arguments))
    }

    /// Returns a client for this node that signs with the cluster's root access key.
    pub(crate) fn signed(&self) -> SignedClient {
        let variable = |name| self.cluster.variable(name).unwrap();
        let ca = fs::read_to_string(&self.ca).unwrap();
        let [id, secret, region] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_REGION"].map(variable);
        SignedClient::new(&self.address(), &ca, id, secret, region).unwrap()
    }
}

impl Drop for Restored<'_> {
    fn drop(&mut self) {
        if let Some(running) = self.running.take().filter(|_| std::thread::panicking()) {
            let log = format!("--- the restored node\n{}\n", running.log());
            let _written = std::io::Write::write_all(&mut std::io::stderr(), log.as_bytes());
        }
    }
}
