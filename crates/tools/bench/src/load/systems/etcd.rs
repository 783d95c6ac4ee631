//! An etcd cluster with mTLS on client and peer connections.

use std::path::Path;

use anyhow::{Result, bail};
use testkit::{Program, WAIT_TIMEOUT, until_async};

use super::servers::{CA, CERTIFICATE, KEY, Servers, free_addresses};
use crate::load::clients::{Protocol, Target};

/// etcd's storage quota. A long run would exceed the default of 2 GB.
const QUOTA_BYTES: u64 = 8 << 30;

#[derive(Debug)]
pub(crate) struct Etcd {
    pub(super) servers: Servers,
    addresses: Vec<String>,
}

impl Etcd {
    /// Starts the members and waits until they accept connections, which they do once they have a leader.
    pub(crate) async fn start(binary: &Path) -> Result<Self> {
        let mut etcd = Self { servers: Servers::new("etcd")?, addresses: free_addresses()? };
        let peers = free_addresses()?;
        for number in 0..peers.len() {
            etcd.servers.add(etcd.member(binary, number, &peers))?;
        }
        until_async("etcd to start", WAIT_TIMEOUT, async || {
            etcd.servers.check_running()?;
            Ok(tokio::time::timeout(WAIT_TIMEOUT, etcd.target().connect(1, 1)).await?.ok())
        })
        .await?;
        Ok(etcd)
    }

    pub(super) fn target(&self) -> Target {
        Target { addresses: self.addresses.clone(), tls: self.servers.tls.clone(), protocol: Protocol::Etcd }
    }

    pub(super) async fn leader(&self) -> Result<usize> {
        for number in 0..self.addresses.len() {
            if self.target().node(number).is_etcd_leader().await? {
                return Ok(number);
            }
        }
        bail!("etcd has no leader")
    }

    fn member(&self, binary: &Path, number: usize, peers: &[String]) -> Program {
        let [ca, certificate, key] = [CA, CERTIFICATE, KEY].map(|name| self.servers.path(name));
        let client = format!("https://{}", self.addresses[number]);
        let peer = format!("https://{}", peers[number]);
        let members: Vec<_> = (0..).zip(peers).map(|(number, peer)| format!("m{number}=https://{peer}")).collect();
        Program::new(binary, self.servers.dir())
            .args(["--name", &format!("m{number}"), "--data-dir"])
            .args([self.servers.data_dir(number)])
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
            .args(["--initial-cluster", &members.join(","), "--initial-cluster-state", "new"])
            .args(["--cert-file", &certificate, "--key-file", &key])
            .args(["--client-cert-auth", "--trusted-ca-file", &ca])
            .args(["--peer-cert-file", &certificate, "--peer-key-file", &key])
            .args(["--peer-client-cert-auth", "--peer-trusted-ca-file", &ca])
            .args(["--quota-backend-bytes", &QUOTA_BYTES.to_string()])
            .args(["--logger", "zap", "--log-outputs", "stderr"])
    }
}
