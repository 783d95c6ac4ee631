//! A proxy that withholds a node's responses, to prove that a command sends requests without waiting for earlier ones.

use std::fs;
use std::sync::{Arc, Mutex};

use anyhow::Result;
use testkit::{Cluster, WAIT_TIMEOUT, until_async};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::proxy::listen;

/// The setting that a cluster needs for [`requests`] and [`Gate`].
pub(crate) const LOG_REQUESTS: (&str, &str) = ("CONCLAVE_LOG_FILTER", "info,service::record=debug");

/// A proxy for node 1. It passes no response until [`Self::wait_for_concurrent`] is called.
pub(crate) struct Gate<'a> {
    cluster: &'a Cluster,
    address: String,
    /// The number of chunks that the node has sent.
    received: Arc<Mutex<u64>>,
    /// How many of them may be passed on.
    released: watch::Sender<u64>,
}

impl<'a> Gate<'a> {
    pub(crate) fn start(cluster: &'a Cluster) -> Result<Self> {
        let listener = listen()?;
        let address = listener.local_addr()?.to_string();
        let gate = Self { cluster, address, received: Arc::default(), released: watch::Sender::new(0) };
        let node = cluster.node(1)?.client_addr;
        let received = gate.received.clone();
        let released = gate.released.subscribe();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(relay(client, node.clone(), received.clone(), released.clone()));
            }
        });
        Ok(gate)
    }

    /// Returns the variable that makes a command use the proxy.
    pub(crate) fn variables(&self) -> [(&str, &str); 1] {
        [("CONCLAVE_ENDPOINTS", &self.address)]
    }

    /// Passes responses until the node's count for `action` exceeds `before`. Then passes none, and waits for `count`
    /// such requests in all.
    pub(crate) async fn wait_for_concurrent(&self, action: &str, before: usize, count: usize) -> Result<()> {
        until_async(&format!("{count} concurrent {action} requests"), WAIT_TIMEOUT, async || {
            // In this order, the chunks cannot include a response that the count lacks.
            let received = *self.received.lock().unwrap();
            let completed = requests(self.cluster, action)? - before;
            if completed == 0 {
                self.released.send_replace(received);
            }
            Ok((completed >= count).then_some(()))
        })
        .await
    }

    /// Passes all responses from now on.
    pub(crate) fn open(&self) {
        self.released.send_replace(u64::MAX);
    }
}

/// Returns how many requests for an action node 1 has completed. It logs each before it responds, whereas its metrics
/// are cached.
pub(crate) fn requests(cluster: &Cluster, action: &str) -> Result<usize> {
    let log = fs::read_to_string(cluster.node(1)?.log)?;
    Ok(log.matches(&format!(":{action}\"")).count())
}

async fn relay(
    client: TcpStream,
    node: String,
    received: Arc<Mutex<u64>>,
    mut released: watch::Receiver<u64>,
) -> Result<()> {
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_node, mut to_node) = TcpStream::connect(node).await?.into_split();
    tokio::spawn(async move { tokio::io::copy(&mut from_client, &mut to_node).await });
    let mut chunk = Vec::with_capacity(1 << 20);
    while from_node.read_buf(&mut chunk).await? > 0 {
        let number = {
            let mut received = received.lock().unwrap();
            *received += 1;
            *received
        };
        released.wait_for(|released| *released >= number).await?;
        to_client.write_all(&chunk).await?;
        chunk.clear();
    }
    Ok(())
}
