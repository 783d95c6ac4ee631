//! Runs a real Vault server in development mode, with its data in memory.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http::Request;
use net::{ClientTls, HttpClient, Route, Trust};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::timeout;

use crate::databases::write_certificates;
use crate::ports::free_ports;
use crate::process::Program;
use crate::wait::{WAIT_TIMEOUT, until_async};

pub const ROOT_TOKEN: &str = "root-token-of-the-test-vault";

const MAX_RESPONSE_BYTES: usize = 16 << 20;

/// A running Vault with a version 2 key/value engine at `secret/`. It is killed on drop.
#[derive(Debug)]
pub struct VaultServer {
    /// The first of four ports: two listeners, each followed by its cluster port.
    port: u16,
    client: HttpClient,
    process: Child,
    dir: TempDir,
}

impl VaultServer {
    /// Starts a server on 127.0.0.1.
    pub async fn start() -> Result<Self> {
        let dir = TempDir::with_prefix("conclave-vault-")?;
        let port = free_ports(4)?;
        write_certificates(dir.path())?;
        let tls = ClientTls::from(Trust::System { thumbprints: &[] });
        let client = HttpClient::new(&format!("http://127.0.0.1:{port}").parse()?, tls, Route::default())?;
        let mut server = Self { port, client, process: serve(dir.path(), port)?, dir };
        until_async("Vault to start", WAIT_TIMEOUT, async || {
            ensure!(server.process.try_wait()?.is_none(), "Vault exited");
            // The engine rejects requests until it has finished its own setup.
            Ok(server.call("GET", "secret/config", &Value::Null).await.ok())
        })
        .await
        .with_context(|| fs::read_to_string(server.file("log")).unwrap_or_default())?;
        Ok(server)
    }

    /// Returns the URL of the listener without TLS.
    pub fn address(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Returns the port of the listener that requires TLS and a client certificate.
    pub const fn tls_port(&self) -> u16 {
        self.port + 2
    }

    /// Returns the path of `ca.pem`, `certificate.pem` or `key.pem`. The certificate is valid for 127.0.0.1, and also
    /// as a client certificate.
    pub fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns the variables with which `vault` acts as root.
    pub fn environment(&self) -> [(&'static str, String); 2] {
        [("VAULT_ADDR", self.address()), ("VAULT_TOKEN", ROOT_TOKEN.to_owned())]
    }

    /// Sends a request as root, and fails unless it succeeds. `path` follows `/v1/` and must be percent-encoded.
    pub async fn call(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        self.call_raw(method, path, if body.is_null() { String::new() } else { body.to_string() }).await
    }

    /// Like [`Self::call`], but sends the body verbatim.
    pub async fn call_raw(&self, method: &str, path: &str, body: String) -> Result<Value> {
        let request = Request::builder().method(method).uri(format!("{}/v1/{path}", self.address()));
        let request = request.header("x-vault-token", ROOT_TOKEN).body(Bytes::from(body))?;
        let response = timeout(WAIT_TIMEOUT, Box::pin(self.client.read(request, MAX_RESPONSE_BYTES))).await??;
        let text = String::from_utf8_lossy(response.body());
        ensure!(response.status().is_success(), "{method} {path}: {} {text}", response.status());
        Ok(if text.is_empty() { Value::Null } else { serde_json::from_str(&text)? })
    }

    /// Adds a version to a secret in `secret/`.
    pub async fn put(&self, name: &str, data: Value) -> Result<()> {
        self.call("POST", &format!("secret/data/{name}"), &json!({ "data": data })).await.map(drop)
    }

    /// Creates a token that has only the given policy.
    pub async fn token(&self, policy: &str) -> Result<String> {
        let name = uuid::Uuid::new_v4().to_string();
        self.call("PUT", &format!("sys/policies/acl/{name}"), &json!({ "policy": policy })).await?;
        let request = json!({ "policies": [name], "no_default_policy": true });
        let created = self.call("POST", "auth/token/create", &request).await?;
        Ok(created["auth"]["client_token"].as_str().context("Vault returned no token")?.to_owned())
    }
}

impl Drop for VaultServer {
    fn drop(&mut self) {
        // The process may have exited already.
        let _killed = self.process.kill();
        let _status = self.process.wait();
    }
}

fn serve(dir: &Path, port: u16) -> Result<Child> {
    let listener = json!({
        "address": format!("127.0.0.1:{}", port + 2),
        "tls_cert_file": "certificate.pem",
        "tls_key_file": "key.pem",
        "tls_client_ca_file": "ca.pem",
        "tls_require_and_verify_client_cert": true,
    });
    fs::write(dir.join("vault.json"), json!({ "listener": [{ "tcp": listener }] }).to_string())?;
    let program = Program::new(crate::tool("vault")?, dir)
        .in_directory(dir)
        .args(["server", "-dev", "-dev-no-store-token", "-config=vault.json"])
        .args([format!("-dev-root-token-id={ROOT_TOKEN}"), format!("-dev-listen-address=127.0.0.1:{port}")]);
    let log = File::create(dir.join("log"))?;
    Ok(program.command().stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?)
}
