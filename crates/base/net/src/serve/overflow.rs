//! Moves open connections between the listener's runtime and an overflow runtime.
//!
//! Clients keep their connections for a long time and usually open them before the load arrives, so it is not enough to
//! place a connection when it is accepted. A connection moves the next time its task is woken, and its socket follows.
//! HTTP/2 requests in flight finish where they started.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::runtime::{self, Handle};
use tokio_rustls::server::TlsStream;
use tokio_util::task::AbortOnDropHandle;

use super::admission::Turns;
use crate::transport::Socket;

/// A second runtime that serves an adjustable share of a listener's connections. Clones share the setting.
///
/// Connections are assigned to [`Self::GROUPS`] groups in turn. Initially, no group runs on the overflow runtime.
#[derive(Clone, Debug)]
pub struct Overflow(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    runtime: Handle,
    moved_groups: AtomicU8,
    accepted: AtomicU8,
}

type Connection = BoxFuture<'static, ()>;

impl Overflow {
    pub const GROUPS: u8 = 8;

    pub fn new(runtime: Handle) -> Self {
        Self(Arc::new(Shared { runtime, moved_groups: AtomicU8::new(0), accepted: AtomicU8::new(0) }))
    }

    /// Sets how many groups run on the overflow runtime.
    pub fn set_moved_groups(&self, groups: u8) {
        self.0.moved_groups.store(groups, Ordering::Relaxed);
    }

    /// Runs a connection on whichever runtime its group is assigned to. Cancellation and panics propagate as if the
    /// connection ran in the calling task.
    pub(super) async fn run(self, mut connection: Connection) {
        let group = self.0.accepted.fetch_add(1, Ordering::Relaxed) % Self::GROUPS;
        let is_moved = {
            let shared = self.0.clone();
            move || group < shared.moved_groups.load(Ordering::Relaxed)
        };
        while let Some(leaving) = run_until(connection, &is_moved).await {
            let is_moved = is_moved.clone();
            let task = self.0.runtime.spawn(run_until(leaving, move || !is_moved()));
            connection = match AbortOnDropHandle::new(task).await {
                Ok(Some(returning)) => returning,
                Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                Ok(None) | Err(_) => return,
            };
        }
    }
}

/// Polls a connection until it closes. Returns it unfinished if `must_move` is true when it is woken.
async fn run_until(mut connection: Connection, must_move: impl Fn() -> bool + Send + Sync) -> Option<Connection> {
    let is_open = poll_fn(|context| match must_move() {
        true => Poll::Ready(true),
        false => connection.as_mut().poll(context).map(|()| false),
    });
    is_open.await.then_some(connection)
}

/// A stream that registers its socket with the runtime that polls it. Otherwise, every readiness event of a moved
/// connection would wake two threads.
pub(super) struct MovableStream {
    stream: TlsStream<Socket>,
    registered_with: runtime::Id,
    /// `None` if the listener has no admission control.
    turns: Option<Turns>,
}

impl MovableStream {
    pub(super) const fn new(stream: TlsStream<Socket>, registered_with: runtime::Id, turns: Option<Turns>) -> Self {
        Self { stream, registered_with, turns }
    }

    pub(super) fn into_socket(self) -> Socket {
        self.stream.into_inner().0
    }

    fn stream(self: Pin<&mut Self>) -> Pin<&mut TlsStream<Socket>> {
        let this = self.get_mut();
        this.follow_runtime();
        Pin::new(&mut this.stream)
    }

    fn follow_runtime(&mut self) {
        let current = Handle::current().id();
        if std::mem::replace(&mut self.registered_with, current) != current
            && let Some(Err(error)) = self.stream.get_mut().0.as_tcp().map(reregister)
        {
            // The previous runtime keeps delivering the socket's events, which is only slower.
            tracing::debug!(%error, "cannot move a socket to another runtime");
        }
    }
}

/// Replaces a socket with a duplicate that is registered with the current runtime.
fn reregister(socket: &mut TcpStream) -> io::Result<()> {
    *socket = TcpStream::from_std(socket2::SockRef::from(&*socket).try_clone()?.into())?;
    Ok(())
}

impl AsyncRead for MovableStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.follow_runtime();
        match &mut this.turns {
            Some(turns) => turns.poll_read(&mut this.stream, context, buffer),
            None => Pin::new(&mut this.stream).poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for MovableStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.stream().poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_shutdown(context)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream().poll_write_vectored(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
