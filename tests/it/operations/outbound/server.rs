//! A server that terminates TLS, and records what its clients send after a successful handshake.

use std::sync::{Arc, Mutex, OnceLock};

use anyhow::{Context, Result};
use net::Trust;
use net::pki::PrivateKeyPem;
use testkit::{Cluster, WAIT_TIMEOUT, until};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, copy, copy_bidirectional, duplex, sink, split};
use tokio::net::TcpStream;
use tokio_rustls::rustls::{ClientConfig, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::backends;
use super::network::Condition;
use crate::support::proxy::listen;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Http,
    Grpc,
    /// Forwards to a node, as the cluster's root user.
    Node,
    Mail,
    Syslog,
    Postgres,
    Mongo,
}

#[derive(Clone)]
pub(super) struct Server {
    pub(super) label: &'static str,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) protocol: Protocol,
    /// Whether SMTP uses STARTTLS instead of implicit TLS.
    pub(super) uses_starttls: bool,
    acceptor: TlsAcceptor,
    received: Arc<Mutex<Vec<u8>>>,
    node: Arc<OnceLock<(String, Arc<ClientConfig>)>>,
    pub(super) backend: Arc<backends::HttpBackend>,
}

impl Server {
    pub(super) fn start(
        label: &'static str,
        host: &str,
        protocol: Protocol,
        mut tls: ServerConfig,
        condition: Condition,
    ) -> Result<Self> {
        if matches!(protocol, Protocol::Grpc | Protocol::Node) {
            tls.alpn_protocols = vec![b"h2".to_vec()];
        }
        let listener = listen()?;
        let port = listener.local_addr()?.port();
        let server = Self {
            label,
            host: host.to_owned(),
            port,
            protocol,
            uses_starttls: condition != Condition::Proxy,
            acceptor: Arc::new(tls).into(),
            received: Arc::default(),
            node: Arc::default(),
            backend: backends::HttpBackend::start(format!("https://{host}:{port}"))?,
        };
        let shared = server.clone();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                tokio::spawn(Box::pin(shared.clone().serve(socket)));
            }
        });
        Ok(server)
    }

    pub(super) fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    pub(super) fn url(&self) -> String {
        format!("https://{}", self.address())
    }

    pub(super) fn forward_to(&self, cluster: &Cluster) -> Result<()> {
        let read = |variable| anyhow::Ok(std::fs::read_to_string(cluster.variable(variable)?)?);
        let ca = read("CONCLAVE_CA")?;
        let certificate = read("CONCLAVE_CERT")?;
        let key = read("CONCLAVE_KEY")?;
        let config = Trust::Authorities(&ca).client_config(Some((&certificate, &PrivateKeyPem::new(key))))?;
        let mut config = Arc::unwrap_or_clone(config);
        config.alpn_protocols = vec![b"h2".to_vec()];
        let address = cluster.node(1)?.client_addr;
        self.node.get_or_init(|| (address, Arc::new(config)));
        Ok(())
    }

    pub(super) fn wait_for(&self, text: &str) -> Result<()> {
        until(&format!("the server to receive `{text}`"), WAIT_TIMEOUT, || {
            Ok(String::from_utf8_lossy(&self.received.lock().unwrap()).contains(text).then_some(()))
        })
    }

    async fn serve(self, mut socket: TcpStream) -> Result<()> {
        match self.protocol {
            Protocol::Mail if self.uses_starttls => backends::offer_starttls(&mut socket).await?,
            Protocol::Postgres => backends::accept_ssl_request(&mut socket).await?,
            _ => {}
        }
        let (mut from_client, mut to_client) = split(self.acceptor.accept(socket).await?);
        let (front, back) = duplex(1 << 16);
        let (mut from_backend, mut to_backend) = split(front);
        let record = async {
            let mut buffer = vec![0; 1 << 14];
            while let length @ 1.. = from_client.read(&mut buffer).await? {
                self.received.lock().unwrap().extend(&buffer[..length]);
                to_backend.write_all(&buffer[..length]).await?;
            }
            anyhow::Ok(to_backend.shutdown().await?)
        };
        let reply = async {
            copy(&mut from_backend, &mut to_client).await?;
            anyhow::Ok(to_client.shutdown().await?)
        };
        tokio::try_join!(record, reply, self.respond(back)).map(drop)
    }

    async fn respond(&self, mut client: DuplexStream) -> Result<()> {
        match self.protocol {
            Protocol::Http | Protocol::Grpc => {
                copy_bidirectional(&mut client, &mut TcpStream::connect(self.backend.address).await?).await?;
            }
            Protocol::Node => {
                let (address, config) = self.node.get().context("the server has no node")?;
                let socket = TcpStream::connect(address).await?;
                let mut node = TlsConnector::from(config.clone()).connect("127.0.0.1".try_into()?, socket).await?;
                copy_bidirectional(&mut client, &mut node).await?;
            }
            Protocol::Mail => backends::accept_mail(client, !self.uses_starttls).await?,
            Protocol::Syslog | Protocol::Postgres | Protocol::Mongo => _ = copy(&mut client, &mut sink()).await?,
        }
        Ok(())
    }
}
