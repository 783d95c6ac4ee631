//! A Vault cluster with integrated storage, TLS and a file audit device.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use http::{HeaderValue, Request};
use serde_json::{Value, json};
use testkit::{Program, WAIT_TIMEOUT, until_async};
use tokio_rustls::rustls::pki_types::SubjectPublicKeyInfoDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;

use super::NODES;
use super::servers::{CA, CERTIFICATE, KEY, Servers, free_addresses};
use crate::load::clients::{HttpsConnection, KV_MOUNT, Protocol, TOKEN_HEADER, TRANSIT_KEY, TRANSIT_MOUNT, Target};

/// Turns off update checks and usage reporting.
const OFFLINE: [(&str, &str); 2] = [("CHECKPOINT_DISABLE", "1"), ("OPTOUT_LICENSE_REPORTING", "true")];

#[derive(Debug)]
pub(crate) struct Vault {
    pub(super) servers: Servers,
    addresses: Vec<String>,
    /// The root token. Empty until the cluster is initialized.
    token: HeaderValue,
}

impl Vault {
    /// Starts the nodes and waits until all are unsealed voters.
    pub(crate) async fn start(binary: &Path) -> Result<Self> {
        let token = HeaderValue::from_static("");
        let mut vault = Self { servers: Servers::new("vault")?, addresses: free_addresses()?, token };
        for (number, peer) in free_addresses()?.iter().enumerate() {
            vault.servers.add(vault.node(binary, number, peer)?)?;
        }
        for number in 0..NODES {
            vault.wait_for("Vault to listen", number, "sys/seal-status", |_| true).await?;
        }
        let unseal = vault.initialize().await?;
        vault.join_standbys(&unseal).await?;
        let audit = json!({"type": "file", "options": {"file_path": vault.servers.path("audit.log")}});
        vault.call(0, "sys/audit/file", Some(&audit)).await?;
        let engine = json!({"type": "kv", "options": {"version": "2"}});
        vault.call(0, &format!("sys/mounts/{KV_MOUNT}"), Some(&engine)).await?;
        vault.wait_for("the KV engine", 0, &format!("{KV_MOUNT}/config"), |_| true).await?;
        Ok(vault)
    }

    /// Returns the active node. Standby nodes would only forward requests to it, which would slow Vault down.
    pub(super) async fn target(&self) -> Result<Target> {
        let active = until_async("an active Vault node", WAIT_TIMEOUT, async || {
            let leader = self.call(0, "sys/leader", None).await?;
            let address = leader["leader_address"].as_str().and_then(|url| url.strip_prefix("https://"));
            Ok(address.map(str::to_owned))
        })
        .await?;
        Ok(Target {
            addresses: vec![active],
            tls: self.servers.tls.clone(),
            protocol: Protocol::Vault(self.token.clone()),
        })
    }

    /// Mounts the transit engine, creates a P-256 key in it, and returns the public key.
    pub(super) async fn create_signing_key(&self) -> Result<Vec<u8>> {
        self.call(0, &format!("sys/mounts/{TRANSIT_MOUNT}"), Some(&json!({"type": "transit"}))).await?;
        let path = format!("{TRANSIT_MOUNT}/keys/{TRANSIT_KEY}");
        self.call(0, &path, Some(&json!({"type": "ecdsa-p256"}))).await?;
        let key = self.call(0, &path, None).await?;
        let pem = key["data"]["keys"]["1"]["public_key"].as_str().context("Vault returned no public key")?;
        Ok(SubjectPublicKeyInfoDer::from_pem_slice(pem.as_bytes())?.to_vec())
    }

    /// Writes a node's configuration and returns its command.
    fn node(&self, binary: &Path, number: usize, peer: &str) -> Result<Program> {
        let data = self.servers.data_dir(number);
        let address = &self.addresses[number];
        fs::create_dir(&data)?;
        let config = json!({
            "api_addr": format!("https://{address}"),
            "cluster_addr": format!("https://{peer}"),
            // Vault recommends both settings for integrated storage in production: no mlock, and a multiplier of 1.
            "disable_mlock": true,
            "storage": {"raft": {
                "path": data,
                "node_id": format!("node-{number}"),
                "performance_multiplier": "1",
                // Promote the joining nodes to voters sooner.
                "autopilot_reconcile_interval": "1s",
                "autopilot_update_interval": "1s",
            }},
            "listener": [{"tcp": {
                "address": address,
                "cluster_address": peer,
                "tls_cert_file": self.servers.path(CERTIFICATE),
                "tls_key_file": self.servers.path(KEY),
                // Requests are authenticated by their token.
                "tls_disable_client_certs": true,
            }}],
            "telemetry": {"prometheus_retention_time": "0s", "usage_gauge_period": "none"},
            "log_level": "warn",
        });
        let file = data.with_extension("json");
        fs::write(&file, config.to_string())?;
        Ok(Program::new(binary, self.servers.dir()).envs(OFFLINE).args(["server", "-config"]).args([file]))
    }

    /// Initializes and unseals the first node. Returns the body of an unseal request.
    async fn initialize(&mut self) -> Result<Value> {
        let initialized = self.call(0, "sys/init", Some(&json!({"secret_shares": 1, "secret_threshold": 1}))).await?;
        self.token = initialized["root_token"].as_str().context("Vault returned no root token")?.parse()?;
        self.token.set_sensitive(true);
        let unseal = json!({"key": initialized["keys"][0]});
        self.call(0, "sys/unseal", Some(&unseal)).await?;
        // The health check succeeds only on the active node.
        self.wait_for("the first Vault node to become active", 0, "sys/health", |_| true).await?;
        Ok(unseal)
    }

    /// Adds the other nodes. They join as non-voters, and until they are promoted a write would not wait for them.
    async fn join_standbys(&self, unseal: &Value) -> Result<()> {
        let promote_soon = json!({"server_stabilization_time": "1s"});
        self.call(0, "sys/storage/raft/autopilot/configuration", Some(&promote_soon)).await?;
        let ca = fs::read_to_string(self.servers.path(CA))?;
        let join = json!({"leader_api_addr": format!("https://{}", self.addresses[0]), "leader_ca_cert": ca});
        for number in 1..NODES {
            self.call(number, "sys/storage/raft/join", Some(&join)).await?;
            self.call(number, "sys/unseal", Some(unseal)).await?;
        }
        self.wait_for("all Vault nodes to become voters", 0, "sys/storage/raft/configuration", |raft| {
            let servers = raft["data"]["config"]["servers"].as_array().into_iter().flatten();
            servers.filter(|server| server["voter"] == true).count() == NODES
        })
        .await
    }

    /// Polls `path` on a node until it returns a response that satisfies `is_ready`.
    async fn wait_for(&self, what: &str, number: usize, path: &str, is_ready: fn(&Value) -> bool) -> Result<()> {
        until_async(what, WAIT_TIMEOUT, async || {
            self.servers.check_running()?;
            Ok(self.call(number, path, None).await.is_ok_and(|response| is_ready(&response)).then_some(()))
        })
        .await
    }

    /// Sends a POST with `body` to a node, or a GET if there is no body.
    async fn call(&self, number: usize, path: &str, body: Option<&Value>) -> Result<Value> {
        let request = Request::builder()
            .method(if body.is_some() { "POST" } else { "GET" })
            .uri(format!("/v1/{path}"))
            .header(TOKEN_HEADER, self.token.clone())
            .body(body.map(Value::to_string).unwrap_or_default().into())?;
        let mut connection = Box::pin(HttpsConnection::open(&self.addresses[number], &self.servers.tls)).await?;
        let response = connection.send(request).await.with_context(|| format!("Vault failed to serve {path}"))?;
        Ok(if response.is_empty() { Value::Null } else { serde_json::from_slice(&response)? })
    }
}
