//! A fault-injecting TCP proxy for the connections that one node dials to another.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::Instant;

use super::bandwidth::Bandwidth;
use super::{Flow, LinkState};

/// Maximum number of connections per proxy. Further connections wait to be accepted.
const MAX_CONNECTIONS: usize = 256;
/// Number of bytes read at a time.
const CHUNK_BYTES: usize = 16 * 1024;
/// Maximum number of chunks in flight per direction, enough that a delay does not limit throughput.
const CHUNKS: usize = 256;
/// The pause after a failed `accept`, which would otherwise fail again at once.
const ACCEPT_RETRY: Duration = Duration::from_millis(10);

#[derive(Debug)]
pub(super) struct Proxy {
    pub(super) listener: TcpListener,
    pub(super) server: SocketAddr,
    /// From the dialler to the server.
    pub(super) there: watch::Receiver<Flow>,
    /// From the server to the dialler.
    pub(super) back: watch::Receiver<Flow>,
    /// The limits of `there` and `back`.
    pub(super) bandwidths: [Bandwidth; 2],
}

impl Proxy {
    /// Accepts connections until the runtime shuts down.
    pub(super) async fn run(self) {
        let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        while let Ok(permit) = permits.clone().acquire_owned().await {
            // Either the connection was aborted before it was accepted, or the process is out of file descriptors.
            let Ok((dialled, _)) = self.listener.accept().await else {
                tokio::time::sleep(ACCEPT_RETRY).await;
                continue;
            };
            let server = self.server;
            let there = self.there.clone();
            let back = self.back.clone();
            let bandwidths = self.bandwidths.clone();
            tokio::spawn(async move {
                // Either side may close the connection at any time.
                let _broken = connection(dialled, server, there, back, bandwidths).await;
                drop(permit);
            });
        }
    }
}

/// Proxies one connection until it closes.
async fn connection(
    dialled: TcpStream,
    server: SocketAddr,
    there: watch::Receiver<Flow>,
    back: watch::Receiver<Flow>,
    [limit_there, limit_back]: [Bandwidth; 2],
) -> io::Result<()> {
    let held = [&there, &back].into_iter().any(|flow| flow.borrow().state == LinkState::Cut);
    let refused_there = wait_for_state(there.clone(), LinkState::Refused);
    let refused_back = wait_for_state(back.clone(), LinkState::Refused);
    let carried = async {
        if held {
            return stall_until_healed(dialled, there, back).await;
        }
        let served = TcpStream::connect(server).await?;
        dialled.set_nodelay(true)?;
        served.set_nodelay(true)?;
        let (from_dialler, to_dialler) = dialled.into_split();
        let (from_server, to_server) = served.into_split();
        tokio::join!(
            pump(from_dialler, to_server, there, limit_there),
            pump(from_server, to_dialler, back, limit_back)
        );
        Ok(())
    };
    tokio::select! {
        biased;
        _ = refused_there => Ok(()),
        _ = refused_back => Ok(()),
        ended = carried => ended,
    }
}

/// Stalls a connection dialled during a cut, since a handshake needs both directions. Closes it after healing, so that
/// the node dials again.
async fn stall_until_healed(
    mut dialled: TcpStream,
    there: watch::Receiver<Flow>,
    back: watch::Receiver<Flow>,
) -> io::Result<()> {
    let healed = async {
        wait_for_state(there, LinkState::Open).await?;
        wait_for_state(back, LinkState::Open).await
    };
    let mut nowhere = tokio::io::sink();
    tokio::select! {
        healed = healed => healed,
        given_up = tokio::io::copy(&mut dialled, &mut nowhere) => given_up.map(drop),
    }
}

/// Forwards one direction of a connection until the receiver is gone or EOF has been forwarded.
async fn pump(
    from: impl AsyncRead + Unpin,
    to: impl AsyncWrite + Unpin,
    flow: watch::Receiver<Flow>,
    bandwidth: Bandwidth,
) {
    let (sender, receiver) = mpsc::channel(CHUNKS);
    let taken = async {
        read_chunks(from, sender, &flow).await;
        std::future::pending().await
    };
    tokio::select! {
        // If the connection broke, the other direction notices on its own.
        _ = write_chunks(receiver, to, flow.clone(), bandwidth) => {}
        () = taken => {}
    }
}

/// A chunk of data and its delivery time.
type Chunk = (Instant, Vec<u8>);

/// Reads from the sender, even during a cut, while the queue has capacity.
async fn read_chunks(mut from: impl AsyncRead + Unpin, chunks: mpsc::Sender<Chunk>, flow: &watch::Receiver<Flow>) {
    let mut buffer = vec![0; CHUNK_BYTES];
    // Treat a read error as EOF: the receiver gets only the data that was sent before the error.
    while let Ok(length @ 1..) = from.read(&mut buffer).await {
        let due = Instant::now() + flow.borrow().delay;
        if chunks.send((due, buffer[..length].to_vec())).await.is_err() {
            return;
        }
    }
}

/// Delivers chunks when they are due and the link is open, followed by EOF.
async fn write_chunks(
    mut chunks: mpsc::Receiver<Chunk>,
    mut to: impl AsyncWrite + Unpin,
    flow: watch::Receiver<Flow>,
    bandwidth: Bandwidth,
) -> io::Result<()> {
    while let Some((due, chunk)) = chunks.recv().await {
        // Even an expired timer can wait for the next millisecond tick.
        if due > Instant::now() {
            tokio::time::sleep_until(due).await;
        }
        let mut rest = chunk.as_slice();
        while !rest.is_empty() {
            let length = bandwidth.transmit(rest.len()).await;
            wait_for_state(flow.clone(), LinkState::Open).await?;
            to.write_all(&rest[..length]).await?;
            rest = &rest[length..];
        }
    }
    wait_for_state(flow, LinkState::Open).await?;
    to.shutdown().await
}

/// Waits until the link is in the state `state`. Fails if the links have been dropped.
async fn wait_for_state(mut flow: watch::Receiver<Flow>, state: LinkState) -> io::Result<()> {
    let reached = flow.wait_for(|flow| flow.state == state).await;
    reached.map(drop).map_err(|_| io::Error::from(io::ErrorKind::ConnectionAborted))
}
