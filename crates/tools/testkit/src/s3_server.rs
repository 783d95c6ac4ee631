//! Runs a real S3-compatible store: SeaweedFS in a temporary directory, with TLS, one bucket and one access key.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use aws_credential_types::Credentials;
use aws_sigv4::http_request::{PayloadChecksumKind, SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4;
use bytes::Bytes;
use http::{Method, Request, StatusCode};
use net::Trust;
use serde_json::json;
use tempfile::TempDir;

use crate::databases::write_certificates;
use crate::ports::free_ports;
use crate::wait::{WAIT_TIMEOUT, until_async};

pub const BUCKET: &str = "backup";
/// The profile name in [`StoreServer::aws_config`].
pub const PROFILE: &str = "store";

const ACCESS_KEY_ID: &str = "AKIAOFTHETESTSSTORE0";
const SECRET_ACCESS_KEY: &str = "of/the+store+that/the+tests+start+000000";
const REGION: &str = "us-east-1";
/// The SeaweedFS options that take a port. The first is the client port.
const PORTS: [&str; 8] = [
    "s3.port",
    "s3.port.grpc",
    "filer.port",
    "filer.port.grpc",
    "master.port",
    "master.port.grpc",
    "volume.port",
    "volume.port.grpc",
];
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// A running store, killed on drop.
#[derive(Debug)]
pub struct StoreServer {
    port: u16,
    ca: String,
    process: Child,
    dir: TempDir,
}

impl StoreServer {
    /// Starts a store on 127.0.0.1, with a certificate for that address.
    pub async fn start() -> Result<Self> {
        let program = crate::tool("seaweedfs")?;
        let dir = TempDir::with_prefix("conclave-store-")?;
        let ca = write_certificates(dir.path())?;
        let port = free_ports(u16::try_from(PORTS.len())?)?;
        let process = serve(&program, dir.path(), port)?;
        let mut server = Self { port, ca, process, dir };
        fs::write(server.aws_config(), server.profile())?;
        until_async("the store to start", WAIT_TIMEOUT, async || {
            ensure!(server.process.try_wait()?.is_none(), "the store exited: {}", server.log());
            // The store rejects requests until its components have discovered each other.
            Ok(server.create_bucket().await.ok())
        })
        .await
        .with_context(|| server.log())?;
        Ok(server)
    }

    pub fn endpoint(&self) -> String {
        format!("https://127.0.0.1:{}", self.port)
    }

    /// Returns the path of the store's CA certificate (PEM).
    pub fn ca_file(&self) -> PathBuf {
        self.dir.path().join("ca.pem")
    }

    /// Returns the access key as JSON, in the format of the cluster's credentials secret.
    pub fn credentials(&self) -> String {
        json!({ "access_key_id": ACCESS_KEY_ID, "secret_access_key": SECRET_ACCESS_KEY }).to_string()
    }

    /// Returns the path of an AWS config file whose [`PROFILE`] profile points to this store.
    pub fn aws_config(&self) -> PathBuf {
        self.dir.path().join("aws-config")
    }

    fn profile(&self) -> String {
        let endpoint = self.endpoint();
        let ca = self.ca_file();
        format!(
            "[profile {PROFILE}]\naws_access_key_id = {ACCESS_KEY_ID}\naws_secret_access_key = {SECRET_ACCESS_KEY}\n\
             region = {REGION}\nendpoint_url = {endpoint}\nca_bundle = {}\n",
            ca.display()
        )
    }

    pub async fn enable_versioning(&self) -> Result<()> {
        let body = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
        let status = self.send(Method::PUT, "?versioning=", body).await?;
        ensure!(status.is_success(), "the store responded with {status}");
        Ok(())
    }

    /// Deletes an object without a version ID. In a versioned bucket, this only adds a delete marker.
    pub async fn delete(&self, key: &str) -> Result<()> {
        let status = self.send(Method::DELETE, &format!("/{key}"), "").await?;
        ensure!(status.is_success(), "the store responded with {status}");
        Ok(())
    }

    async fn create_bucket(&self) -> Result<()> {
        let status = self.send(Method::PUT, "", "").await?;
        // An earlier attempt that timed out may have created the bucket.
        ensure!(status.is_success() || status == StatusCode::CONFLICT, "the store responded with {status}");
        Ok(())
    }

    /// Sends a signed request to the bucket's URL with `suffix` appended.
    async fn send(&self, method: Method, suffix: &str, body: &'static str) -> Result<StatusCode> {
        let uri = format!("{}/{BUCKET}{suffix}", self.endpoint());
        let identity = Credentials::new(ACCESS_KEY_ID, SECRET_ACCESS_KEY, None, None, "test").into();
        let mut settings = SigningSettings::default();
        settings.payload_checksum_kind = PayloadChecksumKind::XAmzSha256;
        let params = v4::SigningParams::builder()
            .identity(&identity)
            .region(REGION)
            .name("s3")
            .time(SystemTime::now())
            .settings(settings)
            .build()?;
        let signable = SignableRequest::new(
            method.as_str(),
            uri.as_str(),
            std::iter::empty(),
            SignableBody::Bytes(body.as_bytes()),
        )?;
        let (instructions, _) = sign(signable, &params.into())?.into_parts();
        let mut request = Request::builder().method(method).uri(&uri).body(Bytes::from(body))?;
        instructions.apply_to_request_http1x(&mut request);
        let response = net::send_request(request, Trust::Authorities(&self.ca), net::Route::default());
        Ok(tokio::time::timeout(RESPONSE_TIMEOUT, response).await??.status())
    }

    fn log(&self) -> String {
        fs::read_to_string(self.dir.path().join("log")).unwrap_or_default()
    }
}

impl Drop for StoreServer {
    fn drop(&mut self) {
        let _gone = self.process.kill();
        let _ended = self.process.wait();
    }
}

fn serve(program: &Path, dir: &Path, first_port: u16) -> Result<Child> {
    let path = |name: &str| dir.join(name).display().to_string();
    let key = json!({ "accessKey": ACCESS_KEY_ID, "secretKey": SECRET_ACCESS_KEY });
    let identity = json!({ "name": "tests", "credentials": [key], "actions": ["Admin", "Read", "Write", "List"] });
    fs::write(dir.join("identities.json"), json!({ "identities": [identity] }).to_string())?;
    fs::create_dir(dir.join("data"))?;
    let mut options = vec!["server".to_owned(), "-s3".to_owned()];
    for (name, value) in [
        ("dir", path("data")),
        ("ip", "127.0.0.1".to_owned()),
        ("ip.bind", "127.0.0.1".to_owned()),
        ("s3.config", path("identities.json")),
        ("s3.cert.file", path("certificate.pem")),
        ("s3.key.file", path("key.pem")),
        ("s3.localSocket", path("s3.socket")),
        ("filer.localSocket", path("filer.socket")),
        // Zero disables the listener.
        ("s3.port.iceberg", "0".to_owned()),
        // Telemetry is on by default.
        ("master.telemetry", "false".to_owned()),
        // Each bucket allocates several volumes at once.
        ("master.volumeSizeLimitMB", "256".to_owned()),
        ("volume.max", "50".to_owned()),
    ] {
        options.push(format!("-{name}={value}"));
    }
    options.extend(PORTS.iter().zip(first_port..).map(|(name, port)| format!("-{name}={port}")));
    let log = File::create(dir.join("log"))?;
    let mut server = Command::new(program);
    server.args(options).env_clear().env("PATH", "/usr/bin:/bin").env("HOME", dir).current_dir(dir);
    server.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    server.spawn().with_context(|| format!("cannot start {}", program.display()))
}
