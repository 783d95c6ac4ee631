//! The processes, files and certificates of a cluster of another product.

use std::fs::{self, File};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context, Result, bail};
use net::pki::CertificateAuthority;
use tempfile::TempDir;
use testkit::Program;
use tokio_rustls::rustls::ClientConfig;
use types::{ClusterId, NodeId};

pub(super) const CA: &str = "ca.pem";
pub(super) const CERTIFICATE: &str = "server.pem";
pub(super) const KEY: &str = "server.key";
/// A dummy cluster ID. The certificates are issued by Conclave's CA, which requires one.
const CLUSTER: ClusterId = ClusterId([0xe7; 16]);

/// Server processes with a temporary directory. Dropping it kills them and removes the directory.
#[derive(Debug)]
pub(super) struct Servers {
    running: Vec<(Program, Child)>,
    /// Trusts the servers and has a client certificate.
    pub(super) tls: Arc<ClientConfig>,
    dir: TempDir,
}

impl Servers {
    /// Creates the directory and the files [`CA`], [`CERTIFICATE`] and [`KEY`] in it.
    pub(super) fn new(product: &str) -> Result<Self> {
        let dir = TempDir::with_prefix(format!("conclave-bench-{product}-"))?;
        Ok(Self { running: Vec::new(), tls: issue_certificates(dir.path())?, dir })
    }

    pub(super) fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub(super) fn path(&self, name: &str) -> String {
        self.dir().join(name).display().to_string()
    }

    pub(super) fn data_dir(&self, number: usize) -> PathBuf {
        self.dir().join(format!("node-{number}"))
    }

    /// Starts the next server.
    pub(super) fn add(&mut self, program: Program) -> Result<()> {
        let server = spawn(&program, &self.log(self.running.len()))?;
        self.running.push((program, server));
        Ok(())
    }

    pub(super) fn pids(&self) -> Vec<u32> {
        self.running.iter().map(|(_, server)| server.id()).collect()
    }

    /// Fails with the server's log if a server has exited.
    pub(super) fn check_running(&self) -> Result<()> {
        for (number, (program, server)) in self.running.iter().enumerate() {
            if !testkit::process::is_alive(server.id()) {
                bail!("`{program}` exited:\n{}", fs::read_to_string(self.log(number))?);
            }
        }
        Ok(())
    }

    pub(super) fn kill(&mut self, nodes: Range<usize>) -> Result<()> {
        for (_, server) in &mut self.running[nodes.clone()] {
            server.kill()?;
        }
        for (_, server) in &mut self.running[nodes] {
            server.wait()?;
        }
        Ok(())
    }

    pub(super) fn respawn(&mut self, nodes: Range<usize>) -> Result<()> {
        for number in nodes {
            self.running[number].1 = spawn(&self.running[number].0, &self.log(number))?;
        }
        Ok(())
    }

    fn log(&self, number: usize) -> PathBuf {
        self.data_dir(number).with_extension("log")
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        let _gone = self.kill(0..self.running.len());
    }
}

fn spawn(program: &Program, log: &Path) -> Result<Child> {
    let log = File::options().create(true).append(true).open(log)?;
    let mut command = program.command();
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    command.spawn().with_context(|| format!("cannot start {program}"))
}

/// Writes the server certificate and returns a client's TLS configuration.
fn issue_certificates(dir: &Path) -> Result<Arc<ClientConfig>> {
    let now = SystemTime::now();
    let authority = CertificateAuthority::create("bench", now)?;
    let (ca, _) = authority.to_pem();
    // Like Conclave's peers, etcd uses one certificate as both client and server.
    let server = authority.issue_node(CLUSTER, NodeId(1), &["127.0.0.1".to_owned(), "localhost".to_owned()], now)?;
    fs::write(dir.join(CA), ca)?;
    fs::write(dir.join(CERTIFICATE), &server.certificate)?;
    fs::write(dir.join(KEY), server.key.expose_secret())?;
    let client = authority.issue_client("spiffe://bench/client", "bench client", now)?;
    Ok(net::tls::client_config(ca, Some((&client.certificate, &client.key)))?)
}

/// Returns a free `host:port` on loopback for each node.
pub(super) fn free_addresses() -> Result<Vec<String>> {
    (0..super::NODES).map(|_| Ok(format!("127.0.0.1:{}", testkit::free_port()?))).collect()
}
