//! In-memory connections. A [simulated host](tasks::simulation) uses them instead of TCP, for listeners and channels.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;

use tokio::io::{DuplexStream, duplex};
use tokio::sync::mpsc;

/// Comparable to the buffers of a TCP connection.
const BUFFER_BYTES: usize = 256 << 10;
const BACKLOG: usize = 1_024;

thread_local! {
    static LISTENERS: RefCell<BTreeMap<String, mpsc::Sender<DuplexStream>>> = RefCell::default();
}

/// Accepts the connections that this thread opens to one address.
#[derive(Debug)]
pub struct MemoryListener(mpsc::Receiver<DuplexStream>);

impl MemoryListener {
    /// Takes over `address` from any earlier listener.
    pub fn bind(address: &str) -> Self {
        let (backlog, accepted) = mpsc::channel(BACKLOG);
        LISTENERS.with_borrow_mut(|listeners| listeners.insert(address.to_owned(), backlog));
        Self(accepted)
    }

    /// # Errors
    /// Fails once another listener has taken over the address.
    pub async fn accept(&mut self) -> io::Result<DuplexStream> {
        self.0.recv().await.ok_or_else(|| io::ErrorKind::AddrInUse.into())
    }
}

/// # Errors
/// Fails if nothing listens at `address`.
pub fn connect(address: &str) -> io::Result<DuplexStream> {
    let (near, far) = duplex(BUFFER_BYTES);
    let queued = LISTENERS.with_borrow(|listeners| listeners.get(address)?.try_send(far).ok());
    queued.map(|()| near).ok_or_else(|| io::ErrorKind::ConnectionRefused.into())
}
