//! Readiness: whether the agent has loaded its prefetched secrets and rendered its files once.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, bail};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Counts the startup steps that have not completed.
#[derive(Default)]
pub(crate) struct Readiness(Arc<AtomicUsize>);

/// One startup step.
pub(crate) struct Pending(Option<Arc<AtomicUsize>>);

impl Readiness {
    pub(crate) fn pending(&self) -> Pending {
        self.0.fetch_add(1, Ordering::Relaxed);
        Pending(Some(self.0.clone()))
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.0.load(Ordering::Relaxed) == 0
    }
}

impl Pending {
    /// Idempotent.
    pub(crate) fn complete(&mut self) {
        if let Some(count) = self.0.take() {
            count.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// Asks the agent at `address` whether it is ready.
///
/// # Errors
/// Fails if no agent responds there.
pub async fn is_ready(address: SocketAddr) -> anyhow::Result<bool> {
    let probe = async {
        let mut stream = TcpStream::connect(address).await?;
        let request = format!("GET /readyz HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut status = [0; 12];
        stream.read_exact(&mut status).await?;
        match &status {
            b"HTTP/1.1 200" => Ok(true),
            b"HTTP/1.1 503" => Ok(false),
            _ => bail!("unexpected response"),
        }
    };
    let result = timeout(PROBE_TIMEOUT, probe).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
    result.with_context(|| format!("cannot reach an agent at {address}"))
}
