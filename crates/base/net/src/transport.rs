//! The sockets and the executor under listeners and channels. In a release build they are just TCP and Tokio.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};

/// A source of incoming connections.
#[derive(Debug)]
pub enum ListenSocket {
    Tcp(TcpListener),
    #[cfg(feature = "simulation")]
    Memory(crate::simulation::MemoryListener),
}

impl From<TcpListener> for ListenSocket {
    fn from(listener: TcpListener) -> Self {
        Self::Tcp(listener)
    }
}

impl ListenSocket {
    pub(crate) async fn accept(&mut self) -> io::Result<(Socket, SocketAddr)> {
        match self {
            Self::Tcp(listener) => listener.accept().await.map(|(stream, address)| (Socket::Tcp(stream), address)),
            #[cfg(feature = "simulation")]
            Self::Memory(listener) => Ok((Socket::Memory(listener.accept().await?), ([127, 0, 0, 1], 0).into())),
        }
    }
}

pub(crate) enum Socket {
    Tcp(TcpStream),
    #[cfg(feature = "simulation")]
    Memory(tokio::io::DuplexStream),
}

impl Socket {
    /// Connects to a node. `limit` does not include resolving its name.
    pub(crate) async fn connect(address: &str, limit: Duration) -> io::Result<Self> {
        #[cfg(feature = "simulation")]
        if tasks::simulation::Host::current().is_some() {
            return crate::simulation::connect(address).map(Self::Memory);
        }
        let addresses = dial::CLUSTER.resolve_address(address).await?;
        tokio::time::timeout(limit, dial::connect(&addresses)).await?.map(Self::Tcp)
    }

    pub(crate) const fn as_tcp(&mut self) -> Option<&mut TcpStream> {
        match self {
            Self::Tcp(stream) => Some(stream),
            #[cfg(feature = "simulation")]
            Self::Memory(_) => None,
        }
    }
}

macro_rules! delegate {
    ($socket:ident.$method:ident($($argument:ident),+)) => {
        match $socket.get_mut() {
            Socket::Tcp(stream) => Pin::new(stream).$method($($argument),+),
            #[cfg(feature = "simulation")]
            Socket::Memory(stream) => Pin::new(stream).$method($($argument),+),
        }
    };
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        delegate!(self.poll_read(cx, buffer))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        delegate!(self.poll_write(cx, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        delegate!(self.poll_write_vectored(cx, slices))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        delegate!(self.poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        delegate!(self.poll_shutdown(cx))
    }
}

/// Spawns hyper's tasks on the caller's host.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Executor;

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, task: F) {
        tokio::spawn(tasks::on_this_host(task));
    }
}
