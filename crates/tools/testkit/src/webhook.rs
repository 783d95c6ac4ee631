//! An HTTPS receiver for SNS messages on the loopback interface.

use std::convert::Infallible;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::net::Ipv4Addr;
use std::os::unix::fs::OpenOptionsExt;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Result;
use bytes::Bytes;
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::task::{JoinHandle, JoinSet};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;

use crate::Cluster;

/// The request signing key of the nodes started by [`Webhook::cluster`].
pub const SIGNING_KEY: &str = "0123456789abcdef";
/// Requests whose path starts with this prefix never get a response.
pub const UNRESPONSIVE: &str = "/unresponsive";
/// Requests whose body contains this text get the status 400.
pub const REJECTED: &str = "reject-this-message";

/// A running receiver. Dropping it closes its port and its connections.
#[derive(Debug)]
pub struct Webhook {
    directory: TempDir,
    port: u16,
    received: Arc<Mutex<Vec<Received>>>,
    server: JoinHandle<()>,
}

#[derive(Clone, Debug)]
pub struct Received {
    pub at: Instant,
    pub path: String,
    pub headers: HeaderMap,
    pub body: String,
}

impl Webhook {
    /// Starts a receiver with a new certificate authority.
    pub async fn start() -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let (acceptor, ca) = tls()?;
        fs::write(directory.path().join("ca.pem"), ca)?;
        let mut key = OpenOptions::new().write(true).create_new(true).mode(0o600).open(directory.path().join("key"))?;
        key.write_all(SIGNING_KEY.as_bytes())?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let port = listener.local_addr()?.port();
        let received = Arc::default();
        let server = tokio::spawn(serve(listener, acceptor, Arc::clone(&received)));
        Ok(Self { directory, port, received, server })
    }

    /// Starts a cluster that is allowed to send to this receiver.
    pub fn cluster(&self, nodes: usize) -> Result<Cluster> {
        let [ca, key] = ["ca.pem", "key"].map(|name| self.directory.path().join(name).display().to_string());
        let settings = [
            ("CONCLAVE_NOTIFY_ALLOW_NETWORKS", "['127.0.0.1/32']"),
            ("CONCLAVE_NOTIFY_ALLOW_LOOPBACK", "true"),
            ("CONCLAVE_NOTIFY_CA", &ca),
            ("CONCLAVE_NOTIFY_SIGNING_KEY_FILE", &key),
        ];
        Cluster::start_with(nodes, &settings)
    }

    /// Returns the file with the CA that signed the receiver's certificate.
    pub fn ca_file(&self) -> std::path::PathBuf {
        self.directory.path().join("ca.pem")
    }

    pub fn url(&self, path: &str) -> String {
        format!("https://127.0.0.1:{}{path}", self.port)
    }

    /// Returns the requests received so far whose path starts with `prefix`, in order of arrival.
    pub fn received(&self, prefix: &str) -> Vec<Received> {
        let all = self.received.lock();
        all.iter().filter(|request| request.path.starts_with(prefix)).cloned().collect()
    }
}

impl Drop for Webhook {
    fn drop(&mut self) {
        self.server.abort();
    }
}

/// Returns a TLS acceptor for 127.0.0.1, and its CA certificate in PEM.
fn tls() -> Result<(TlsAcceptor, String)> {
    let mut ca = CertificateParams::default();
    let ca_key = KeyPair::generate()?;
    let key = KeyPair::generate()?;
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    ca.distinguished_name.push(DnType::CommonName, "webhook CA");
    let ca_pem = ca.self_signed(&ca_key)?.pem();
    let certificate = CertificateParams::new(["127.0.0.1".to_owned()])?.signed_by(&key, &Issuer::new(ca, ca_key))?;
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], PrivatePkcs8KeyDer::from(key.serialize_der()).into())?;
    Ok((TlsAcceptor::from(Arc::new(config)), ca_pem))
}

async fn serve(listener: TcpListener, acceptor: TlsAcceptor, received: Arc<Mutex<Vec<Received>>>) {
    let mut connections = JoinSet::new();
    while let Ok((socket, _)) = listener.accept().await {
        let acceptor = acceptor.clone();
        let received = received.clone();
        connections.spawn(async move {
            let service = service_fn(|request| respond(request, received.clone()));
            http1::Builder::new().serve_connection(TokioIo::new(acceptor.accept(socket).await?), service).await?;
            anyhow::Ok(())
        });
        // Nodes close connections when they time out or stop.
        while connections.try_join_next().is_some() {}
    }
}

async fn respond(
    request: Request<Incoming>,
    received: Arc<Mutex<Vec<Received>>>,
) -> hyper::Result<Response<Empty<Bytes>>> {
    let (head, body) = request.into_parts();
    let body = String::from_utf8_lossy(&body.collect().await?.to_bytes()).into_owned();
    let status = if body.contains(REJECTED) { StatusCode::BAD_REQUEST } else { StatusCode::OK };
    let request = Received { at: Instant::now(), path: head.uri.path().to_owned(), headers: head.headers, body };
    received.lock().push(request);
    if head.uri.path().starts_with(UNRESPONSIVE) {
        match std::future::pending::<Infallible>().await {}
    }
    let mut response = Response::new(Empty::new());
    *response.status_mut() = status;
    Ok(response)
}
