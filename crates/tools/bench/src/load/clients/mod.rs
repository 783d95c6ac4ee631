//! Thin clients for the systems under test.
//!
//! The generator shares its cores with the servers, so its own cost lowers every result and pulls the ratios towards
//! one. These clients therefore use the HTTP libraries directly, without retries, load balancing or middleware. All
//! systems share the same two transports, and every response is decoded and verified, except that only a sample of
//! the signatures is verified.

mod aws;
pub(super) mod conclave;
pub(super) mod etcd;
pub(super) mod grpc;
mod https;
mod vault;

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderValue;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;
use uuid::Uuid;

pub(crate) use aws::{AwsClient, Credentials, SIGNING_ALIAS, Signer};
pub(crate) use https::{HttpError, HttpsConnection};
pub(crate) use vault::{KV_MOUNT, TOKEN_HEADER, TRANSIT_KEY, TRANSIT_MOUNT};

use crate::load::dataset::Dataset;
use grpc::{GrpcConnection, GrpcPool};

const NO_LOOKUP: &str = "lookups are measured over Conclave's gRPC API only";
const NO_SIGNING: &str = "signatures are measured over HTTPS only";
/// One signature in this many is verified, because verifying costs the generator more than signing costs the server.
const SIGNATURE_SAMPLE: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Create,
    Put,
    Get,
    GetByArn,
    /// ListSecrets, filtered to the few secrets that share the secret's name prefix.
    ListByPrefix,
    /// Signs the secret's value, which the request contains.
    Sign,
}

/// One API of one cluster.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    /// The `host:port` of each node that receives requests.
    pub(crate) addresses: Vec<String>,
    pub(crate) tls: Arc<ClientConfig>,
    pub(crate) protocol: Protocol,
}

#[derive(Clone, Debug)]
pub(crate) enum Protocol {
    /// Conclave's gRPC API.
    Conclave,
    Etcd,
    /// Conclave's Secrets Manager and KMS APIs.
    Aws(Credentials),
    /// Vault's KV and transit APIs, with a token.
    Vault(HeaderValue),
}

impl Target {
    /// Restricts the target to one of its nodes.
    pub(crate) fn node(&self, number: usize) -> Self {
        Self { addresses: self.addresses.get(number).cloned().into_iter().collect(), ..self.clone() }
    }

    /// Connects `clients` clients, spread evenly over the nodes.
    ///
    /// gRPC clients share about `connections` connections. An HTTP/1.1 connection carries one request at a time, so
    /// each of those clients has its own.
    pub(crate) async fn connect(&self, clients: usize, connections: usize) -> Result<Vec<Client>> {
        Ok(match &self.protocol {
            Protocol::Conclave => self.pools(clients, connections).await?.map(Client::Conclave).collect(),
            Protocol::Etcd => self.pools(clients, connections).await?.map(Client::Etcd).collect(),
            Protocol::Aws(credentials) => {
                let connections = self.https(clients).await?.into_iter();
                let clients = connections.map(|connection| AwsClient::new(connection, credentials));
                clients.map(|client| Ok(Client::Aws(Box::new(client?)))).collect::<Result<_>>()?
            }
            Protocol::Vault(token) => {
                let connections = self.https(clients).await?.into_iter();
                connections.map(|connection| Client::Vault(vault::VaultClient::new(connection, token))).collect()
            }
        })
    }

    /// Returns whether the target's only node is the leader of its etcd cluster.
    pub(crate) async fn is_etcd_leader(&self) -> Result<bool> {
        etcd::is_leader(&mut self.pools(1, 1).await?.next().context("the target has no nodes")?).await
    }

    /// Returns the Raft term of the target's only node, which is an etcd member.
    pub(crate) async fn etcd_term(&self) -> Result<u64> {
        etcd::term(&mut self.pools(1, 1).await?.next().context("the target has no nodes")?).await
    }

    /// Opens at least one connection per node and returns a pool of all of them for each client.
    async fn pools(&self, clients: usize, connections: usize) -> Result<impl Iterator<Item = GrpcPool>> {
        let mut opened = Vec::new();
        for address in self.addresses.iter().cycle().take(connections.min(clients).max(self.addresses.len())) {
            opened.push(GrpcConnection::open(address, self.tls.clone()).await?);
        }
        ensure!(!opened.is_empty(), "the target has no nodes");
        Ok((0..clients).map(move |client| GrpcPool::new(opened.clone(), client)))
    }

    async fn https(&self, clients: usize) -> Result<Vec<HttpsConnection>> {
        let mut opened = Vec::new();
        for address in self.addresses.iter().cycle().take(clients) {
            opened.push(HttpsConnection::open(address, &self.tls).await?);
        }
        Ok(opened)
    }
}

/// A client with at most one request in flight.
#[derive(Debug)]
pub(crate) enum Client {
    Conclave(GrpcPool),
    Etcd(GrpcPool),
    Aws(Box<AwsClient>),
    Vault(vault::VaultClient),
}

impl Client {
    /// Sends a request and fails unless the response is the expected one.
    pub(crate) async fn send(&mut self, operation: Operation, secret: usize, dataset: &Dataset) -> Result<()> {
        match self {
            Self::Conclave(pool) => conclave::send(pool, operation, secret, dataset).await,
            Self::Etcd(pool) => etcd::send(pool, operation, secret, dataset).await,
            Self::Aws(client) => client.send(operation, secret, dataset).await,
            Self::Vault(client) => client.send(operation, secret, dataset).await,
        }
    }
}

async fn connect_tls(address: &str, tls: Arc<ClientConfig>) -> Result<TlsStream<TcpStream>> {
    let (host, _) = address.rsplit_once(':').context("the address has no port")?;
    let socket = TcpStream::connect(address).await.with_context(|| format!("cannot connect to {address}"))?;
    socket.set_nodelay(true)?;
    Ok(TlsConnector::from(tls).connect(ServerName::try_from(host.to_owned())?, socket).await?)
}

pub(super) fn verify_value(found: Option<&[u8]>, secret: usize, dataset: &Dataset) -> Result<()> {
    ensure!(found == Some(dataset.value(secret).as_bytes()), "the response has the wrong value");
    Ok(())
}

/// Decodes a base64 signature of a secret's value, and verifies it if the secret is in the sample.
fn verify_signature(found: &str, secret: usize, dataset: &Dataset) -> Result<()> {
    let signature = STANDARD.decode(found)?;
    ensure!(!signature.is_empty(), "the response has no signature");
    if secret.is_multiple_of(SIGNATURE_SAMPLE) {
        let key = dataset.public_key.as_ref().context("the public key is unknown")?;
        let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, key);
        ensure!(key.verify(dataset.value(secret).as_bytes(), &signature).is_ok(), "the signature is invalid");
    }
    Ok(())
}

/// Verifies that a put created the version that its ClientRequestToken names.
fn verify_version(found: &str, token: &str) -> Result<()> {
    ensure!(found == token, "the response has the wrong version ID");
    Ok(())
}

/// Generates a ClientRequestToken, as the SDKs do.
fn token() -> String {
    Uuid::new_v4().to_string()
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::rand::SystemRandom;
    use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair};

    use super::*;

    #[test]
    fn missing_or_foreign_value_is_an_error() {
        let dataset = Dataset::new(20, 16);
        assert!(verify_value(Some(dataset.value(1).as_bytes()), 1, &dataset).is_ok());
        assert!(verify_value(Some(dataset.value(11).as_bytes()), 1, &dataset).is_err());
        assert!(verify_value(None, 1, &dataset).is_err());
    }

    #[test]
    fn missing_or_foreign_signature_is_an_error() {
        let key = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_ASN1_SIGNING).unwrap();
        let mut dataset = Dataset::new(100, 16);
        dataset.public_key = Some(key.public_key().as_ref().into());
        let signature = STANDARD.encode(key.sign(&SystemRandom::new(), dataset.value(0).as_bytes()).unwrap());
        assert!(verify_signature(&signature, 0, &dataset).is_ok());
        assert!(verify_signature(&signature, SIGNATURE_SAMPLE, &dataset).is_err());
        assert!(verify_signature("", 1, &dataset).is_err());
    }
}
