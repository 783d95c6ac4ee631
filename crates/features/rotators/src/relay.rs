//! A local proxy between the MySQL or MongoDB driver and its server.
//!
//! On their own, these drivers resolve host names again, connect to any members that a server advertises, trust more
//! CAs than were configured, and send a password to any server that asks. The driver therefore gets only a private Unix
//! socket. The relay forwards its traffic to the checked address, verifies the TLS certificate against the host name in
//! the secret, and limits the bytes received.

use std::fs::Permissions;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rotation::Failure;
use rustls::pki_types::ServerName;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixListener, UnixStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use types::TlsMode;
use zeroize::Zeroizing;

use crate::SESSION_IDLE_LIMIT;
use crate::built_in::mysql_login;
use crate::connection::{CONNECT_TIMEOUT, MAX_RESPONSE_BYTES, Socket, metered};
use crate::diagnosis::{Cause, connection_failure};
use crate::tls::{ServerTrust, Tls};
use crate::tracked_stream::ReceivedFlag;

/// Maximum connections per session: one for statements, the others for server monitoring.
const MAX_CONNECTIONS: usize = 8;
/// Size of the forwarding buffer.
const CHUNK_BYTES: usize = 8 * 1024;
/// Maximum bytes received from MySQL in one session. Each of a user's grants is a separate packet.
const MYSQL_BYTES: usize = 16 * MAX_RESPONSE_BYTES;

/// A wire protocol, which determines how TLS is negotiated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// TLS starts with the first byte. A server without TLS cannot decline it, and closes the connection.
    MongoDb,
    /// The server announces TLS support, and the client requests it before logging in.
    MySql,
    /// TLS starts with the first byte. The driver accepts an open connection, so it needs no [`Relay`].
    Redis,
}

/// The server that a relay connects to.
#[derive(Clone)]
pub(crate) struct Upstream {
    pub(crate) protocol: Protocol,
    pub(crate) address: SocketAddr,
    /// The name that the server's certificate must match.
    pub(crate) host: ServerName<'static>,
    pub(crate) tls: Tls,
}

impl Upstream {
    /// Connects, using TLS if the protocol starts with it.
    async fn connect(&self) -> io::Result<(Box<dyn Socket>, Option<ServerTrust>)> {
        let connecting = async {
            if self.protocol == Protocol::MySql || self.tls.mode == TlsMode::Disable {
                return Ok((self.connect_plain().await?.0, None));
            }
            let (socket, received) = self.connect_plain().await?;
            match self.start_tls(socket).await {
                Ok((socket, trust)) => Ok((socket, Some(trust))),
                Err(error) if received.closed_without_data(&error) => match self.tls.mode {
                    TlsMode::Prefer => Ok((self.connect_plain().await?.0, None)),
                    _ => Err(io::Error::other(Cause::NoTls)),
                },
                Err(error) => Err(error),
            }
        };
        timeout(CONNECT_TIMEOUT, connecting).await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
    }

    pub(crate) async fn connect_plain(&self) -> io::Result<(Box<dyn Socket>, ReceivedFlag)> {
        let socket = TcpStream::connect(self.address).await?;
        socket.set_nodelay(true)?;
        // Otherwise the kernel could deliver stale data after a partition heals, long after another node has written a
        // newer value.
        platform::net::limit_retransmission(&socket, SESSION_IDLE_LIMIT)?;
        let bytes = if self.protocol == Protocol::MySql { MYSQL_BYTES } else { MAX_RESPONSE_BYTES };
        let received = ReceivedFlag::default();
        Ok((Box::new(received.track(metered(socket, bytes))), received))
    }

    /// Performs the TLS handshake on a connection.
    pub(crate) async fn start_tls(&self, socket: Box<dyn Socket>) -> io::Result<(Box<dyn Socket>, ServerTrust)> {
        let (client, trust) = self.tls.client().map_err(io::Error::other)?;
        let socket = TlsConnector::from(Arc::new(client)).connect(self.host.clone(), socket).await?;
        Ok((Box::new(socket), trust))
    }

    /// Pins the TLS mode so that later connections are at least as secure as the first.
    fn pin_tls_mode(mut self, first: Option<&ServerTrust>) -> Self {
        if self.protocol == Protocol::MongoDb {
            self.tls.mode = match first {
                None => TlsMode::Disable,
                Some(server) if server.is_verified() => TlsMode::VerifyFull,
                Some(_) => self.tls.mode.max(TlsMode::Require),
            };
        }
        self
    }
}

/// An optional deadline after which nothing more is sent to the server.
#[derive(Clone, Debug, Default)]
pub(crate) struct Gate(Arc<Mutex<Option<Instant>>>);

impl Gate {
    /// Stops forwarding at `from + limit`. A process that is paused until then finds the gate closed.
    pub(crate) fn close_after(&self, from: Instant, limit: Duration) {
        *self.0.lock() = Some(from + limit);
    }

    fn is_open(&self) -> bool {
        self.0.lock().is_none_or(|end| Instant::now() < end)
    }
}

/// What a session has learned about its server.
#[derive(Clone, Debug, Default)]
pub(crate) struct SessionInfo {
    may_see_passwords: Arc<AtomicBool>,
    refusal: Arc<Mutex<Option<(io::ErrorKind, Failure)>>>,
}

impl SessionInfo {
    pub(crate) fn record_trust(&self, server: Option<&ServerTrust>) {
        self.may_see_passwords.store(server.is_some_and(ServerTrust::allows_cleartext_password), Ordering::Relaxed);
    }
}

/// A proxy that forwards bytes until it is dropped.
pub(crate) struct Relay {
    directory: TempDir,
    gate: Gate,
    session: SessionInfo,
    protocol: Protocol,
    tasks: JoinSet<()>,
}

impl Relay {
    /// Connects to the server and starts listening. Connecting first distinguishes an unreachable server from a
    /// rejected login.
    ///
    /// # Errors
    /// Fails if the server is unreachable or the Unix socket cannot be created.
    pub(crate) async fn start(upstream: Upstream) -> Result<Self, Failure> {
        let (first, server) = upstream.connect().await.map_err(|error| connection_failure(&error))?;
        let session = SessionInfo::default();
        session.record_trust(server.as_ref());
        let upstream = upstream.pin_tls_mode(server.as_ref());
        let no_socket = |error: io::Error| {
            Failure::new(format_args!(
                "cannot create a Unix socket for the database driver: {error}; check that the node's TMPDIR is a \
                 writable directory with a short path"
            ))
        };
        let directory = create_socket_directory().map_err(no_socket)?;
        let listener = UnixListener::bind(socket_in(&directory)).map_err(no_socket)?;
        let gate = Gate::default();
        let protocol = upstream.protocol;
        let mut tasks = JoinSet::new();
        tasks.spawn(serve(listener, first, upstream, gate.clone(), session.clone()));
        Ok(Self { directory, gate, session, protocol, tasks })
    }

    pub(crate) fn socket(&self) -> PathBuf {
        socket_in(&self.directory)
    }

    pub(crate) const fn gate(&self) -> &Gate {
        &self.gate
    }

    /// Returns whether the server may receive a cleartext password.
    pub(crate) fn allows_cleartext_password(&self) -> bool {
        self.session.may_see_passwords.load(Ordering::Relaxed)
    }

    /// Returns why the relay aborted a connection before the login completed, if it did.
    pub(crate) fn refusal(&self) -> Option<(io::ErrorKind, Failure)> {
        self.session.refusal.lock().clone()
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        // The MySQL driver sends its quit message after the connection is dropped, and servers log and count clients
        // that disconnect without one. The detached tasks exit once they have forwarded the message.
        if self.protocol == Protocol::MySql {
            self.tasks.detach_all();
        }
    }
}

/// Creates a directory that only this user can enter, whatever the umask. Anyone who can reach the socket can use the
/// connection to the database.
fn create_socket_directory() -> io::Result<TempDir> {
    tempfile::Builder::new().prefix("conclave-").permissions(Permissions::from_mode(0o700)).tempdir()
}

fn socket_in(directory: &TempDir) -> PathBuf {
    directory.path().join("server.sock")
}

async fn serve(listener: UnixListener, first: Box<dyn Socket>, upstream: Upstream, gate: Gate, session: SessionInfo) {
    let mut first = Some(first);
    let mut tasks = JoinSet::new();
    // A MySQL session is a single connection.
    let connections = if upstream.protocol == Protocol::MySql { 1 } else { MAX_CONNECTIONS };
    for _ in 0..connections {
        let Ok((mut driver, _)) = listener.accept().await else { break };
        let server = match first.take() {
            Some(server) => Ok(server),
            None => upstream.connect().await.map(|(server, _)| server),
        };
        let server = match server {
            Ok(server) if upstream.protocol == Protocol::MySql => {
                mysql_login::proxy_login(&mut driver, server, &upstream, &session).await
            }
            server => server,
        };
        match server {
            Ok(server) => _ = tasks.spawn(forward(driver, server, gate.clone())),
            // Dropping the driver's socket signals that the server is unavailable.
            Err(error) => {
                let mut rejection = session.refusal.lock();
                rejection.get_or_insert_with(|| (error.kind(), connection_failure(&error)));
            }
        }
    }
    while tasks.join_next().await.is_some() {}
}

/// Forwards bytes in both directions until either side closes, or the driver sends after the gate has closed.
async fn forward(driver: UnixStream, server: Box<dyn Socket>, gate: Gate) {
    let (mut from_driver, mut to_driver) = driver.into_split();
    let (mut from_server, mut to_server) = tokio::io::split(server);
    let to_upstream = async {
        let mut chunk = Zeroizing::new([0; CHUNK_BYTES]);
        loop {
            let length = from_driver.read(&mut *chunk).await?;
            let data = chunk.get(..length).filter(|data| !data.is_empty() && gate.is_open());
            let Some(data) = data else { return Ok::<_, io::Error>(()) };
            to_server.write_all(data).await?;
            to_server.flush().await?;
        }
    };
    // Whichever side closes, the driver sees its socket close.
    tokio::select! {
        _closed = to_upstream => {}
        _closed = tokio::io::copy(&mut from_server, &mut to_driver) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn socket_directory_is_private() {
        let directory = create_socket_directory().unwrap();
        assert_eq!(directory.path().metadata().unwrap().permissions().mode() & 0o777, 0o700);
    }
}
