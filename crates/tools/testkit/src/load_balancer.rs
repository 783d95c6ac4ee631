//! Runs the manual's load balancer configurations in front of a three-node cluster, changing only addresses, paths
//! and the user.

use std::fs::{self, File};
use std::net::TcpStream;
use std::path::Path;
use std::process::Child;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tempfile::TempDir;

use crate::provision::source_root;
use crate::{Cluster, Program, WAIT_TIMEOUT, free_port, until};

/// The load balancers connect from this address, and all clients from 127.0.0.1.
pub const SOURCE: &str = "127.0.0.9";

/// A running load balancer, which is killed when it is dropped.
#[derive(Debug)]
pub struct LoadBalancer {
    /// The `host:port` that forwards to the client ports.
    pub address: String,
    /// The `host:port` that forwards to the consoles.
    pub console: String,
    process: Child,
    home: TempDir,
}

impl LoadBalancer {
    /// Starts the HAProxy that is installed under `root`.
    pub fn haproxy(cluster: &Cluster, root: &Path, max_connections: usize) -> Result<Self> {
        let home = tempfile::tempdir()?;
        let libraries = root.join(format!("usr/lib/{}-linux-gnu", std::env::consts::ARCH));
        let program = Program::new(root.join("usr/sbin/haproxy"), home.path()).envs([("LD_LIBRARY_PATH", libraries)]);
        let config = manual_config("HAProxy")?.replace("/etc/haproxy/ca.pem", cluster.variable("CONCLAVE_CA")?);
        // The package is only unpacked, so its user does not exist.
        let config = config.replace("user haproxy", "").replace("group haproxy", "");
        Self::start(cluster, program.args(["-n", &max_connections.to_string(), "-f"]), &config, home)
    }

    /// Starts the nginx that is installed under `root`.
    pub fn nginx(cluster: &Cluster, root: &Path) -> Result<Self> {
        let home = tempfile::tempdir()?;
        let foreground = format!("daemon off; master_process off; pid {}/pid;", home.path().display());
        let program = Program::new(root.join("usr/sbin/nginx"), home.path()).args(["-g", &foreground, "-c"]);
        let config = manual_config("nginx")?.replace("/usr/lib", &root.join("usr/lib").to_string_lossy());
        Self::start(cluster, program, &config, home)
    }

    /// Returns what the load balancer has written to stderr.
    pub fn log(&self) -> Result<String> {
        Ok(fs::read_to_string(self.home.path().join("log"))?)
    }

    fn start(cluster: &Cluster, program: Program, config: &str, home: TempDir) -> Result<Self> {
        let setting = format!("client.trusted_proxies=['{SOURCE}']");
        cluster.conclave(["cluster", "config", "set", &setting]).run()?.success()?;
        let address = format!("127.0.0.1:{}", free_port()?);
        let console = format!("127.0.0.1:{}", free_port()?);
        let config = config.replace("0.0.0.0:7400", &address).replace("0.0.0.0:7402", &console);
        let file = home.path().join("proxy.conf");
        fs::write(&file, with_nodes(config.replace("10.0.0.9", SOURCE), cluster)?)?;
        let process = program.args([file]).command().stderr(File::create(home.path().join("log"))?).spawn()?;
        let mut proxy = Self { address, console, process, home };
        until("the load balancer to listen", WAIT_TIMEOUT, || {
            ensure!(proxy.process.try_wait()?.is_none(), "the load balancer has exited: {}", proxy.log()?);
            Ok(TcpStream::connect(&proxy.address).and_then(|_| TcpStream::connect(&proxy.console)).ok())
        })?;
        Ok(proxy)
    }
}

impl Drop for LoadBalancer {
    fn drop(&mut self) {
        let _already_exited = self.process.kill();
        let _status = self.process.wait();
    }
}

/// Returns the first text block after a heading.
fn manual_config(heading: &str) -> Result<String> {
    let page = fs::read_to_string(source_root().join("deploy/docs/operations/load-balancer.md"))?;
    let section = page.split(&format!("## {heading}\n")).nth(1);
    let block = section.and_then(|section| section.split("```text\n").nth(1)?.split("```").next());
    block.map(str::to_owned).with_context(|| format!("the manual has no configuration for {heading}"))
}

fn with_nodes(mut config: String, cluster: &Cluster) -> Result<String> {
    let nodes: Vec<Value> = serde_json::from_slice(&fs::read(cluster.dir().join("nodes.json"))?)?;
    for node in nodes {
        for (port, key) in [(7400, "client_addr"), (7402, "console_addr")] {
            let address = node[key].as_str().with_context(|| format!("a node has no {key}"))?;
            config = config.replace(&format!("node{}.example.com:{port}", node["id"]), address);
        }
    }
    ensure!(!config.contains("example.com"), "the configuration names an unknown node: {config}");
    Ok(config)
}
