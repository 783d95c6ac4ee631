//! A relay between the driver of MySQL or MongoDB and its server.
//!
//! Such a driver connects by itself: it resolves names anew, goes on to whatever members a server names, trusts more
//! authorities than were chosen, and tells a password to any server that asks. So the driver gets a Unix socket that
//! only this process can open. Behind the socket are connections to the address that was checked, over TLS for the name
//! that the secret has, and metered.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use rustls::pki_types::ServerName;
use socket2::SockRef;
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
use crate::connection::{ANSWER_BYTES, CONNECT_TIMEOUT, Socket, metered};
use crate::tls::{Acquaintance, Tls};
use crate::tracked_stream::Heard;

/// Connections of one session: one for statements, the others watch the server.
const MOST_CONNECTIONS: usize = 8;
/// Bytes that are passed on at once.
const CHUNK_BYTES: usize = 8 * 1024;
/// Bytes that MySQL may say in one session: the grants of a user are a packet each.
const MYSQL_BYTES: usize = 16 * ANSWER_BYTES;

/// The way in which a protocol comes to TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// The first byte is TLS. A server without it has no word for that, and closes the connection.
    MongoDb,
    /// The server says first whether it has TLS, and the client asks for it before it logs in.
    MySql,
}

/// The server's address, and the protocol that it speaks.
pub(crate) struct Way {
    pub(crate) protocol: Protocol,
    pub(crate) address: SocketAddr,
    /// The name that the server's certificate must have.
    pub(crate) host: ServerName<'static>,
    pub(crate) tls: Tls,
}

impl Way {
    /// Connects, with TLS where the protocol begins with it.
    async fn connect(&self) -> io::Result<(Box<dyn Socket>, Option<Acquaintance>)> {
        let connecting = async {
            if self.protocol == Protocol::MySql || self.tls.mode == TlsMode::Disable {
                return Ok((self.connect_plain().await?.0, None));
            }
            let (socket, heard) = self.connect_plain().await?;
            match self.encrypt(socket).await {
                Ok((socket, acquaintance)) => Ok((socket, Some(acquaintance))),
                Err(error) if self.tls.mode == TlsMode::Prefer && heard.has_hung_up(&error) => {
                    Ok((self.connect_plain().await?.0, None))
                }
                Err(error) => Err(error),
            }
        };
        timeout(CONNECT_TIMEOUT, connecting).await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
    }

    async fn connect_plain(&self) -> io::Result<(Box<dyn Socket>, Heard)> {
        let socket = TcpStream::connect(self.address).await?;
        socket.set_nodelay(true)?;
        // Otherwise the kernel would deliver old bytes when a cut network is whole again, long after another node has
        // written something newer.
        SockRef::from(&socket).set_tcp_user_timeout(Some(SESSION_IDLE_LIMIT))?;
        let bytes = if self.protocol == Protocol::MySql { MYSQL_BYTES } else { ANSWER_BYTES };
        let heard = Heard::default();
        Ok((Box::new(heard.listen(metered(socket, bytes))), heard))
    }

    /// Begins TLS on a connection.
    pub(crate) async fn encrypt(&self, socket: Box<dyn Socket>) -> io::Result<(Box<dyn Socket>, Acquaintance)> {
        let (client, acquaintance) = self.tls.client().map_err(io::Error::other)?;
        let socket = TlsConnector::from(Arc::new(client)).connect(self.host.clone(), socket).await?;
        Ok((Box::new(socket), acquaintance))
    }

    /// The same for the connections after the first one, which are not to be weaker.
    fn settled(mut self, first: Option<&Acquaintance>) -> Self {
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

/// Until when something may be said to the server; for ever if nothing is set.
#[derive(Clone, Debug, Default)]
pub(crate) struct Gate(Arc<Mutex<Option<Instant>>>);

impl Gate {
    /// Lets nothing pass from `limit` after `from` on. A process that was paused meanwhile finds it closed.
    pub(crate) fn close_after(&self, from: Instant, limit: Duration) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(from + limit);
    }

    fn is_open(&self) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).is_none_or(|end| Instant::now() < end)
    }
}

/// Facts that a session has found out about its server.
#[derive(Clone, Debug, Default)]
pub(crate) struct Findings {
    may_see_passwords: Arc<AtomicBool>,
    refusal: Arc<Mutex<Option<(io::ErrorKind, String)>>>,
}

impl Findings {
    pub(crate) fn note(&self, server: Option<&Acquaintance>) {
        self.may_see_passwords.store(server.is_some_and(Acquaintance::may_see_passwords), Ordering::Relaxed);
    }
}

/// Passes bytes on for as long as it is held.
pub(crate) struct Relay {
    directory: TempDir,
    gate: Gate,
    findings: Findings,
    protocol: Protocol,
    passing: JoinSet<()>,
}

impl Relay {
    /// Connects to the server once and listens. So a server that cannot be reached is told apart from one that refuses
    /// the login.
    ///
    /// # Errors
    /// When the server cannot be reached, or there is no place for a socket.
    pub(crate) async fn start(way: Way) -> io::Result<Self> {
        let (first, server) = way.connect().await?;
        let findings = Findings::default();
        findings.note(server.as_ref());
        let way = way.settled(server.as_ref());
        // Only this user may enter the directory.
        let directory = tempfile::Builder::new().prefix("conclave-").tempdir()?;
        let listener = UnixListener::bind(socket_in(&directory))?;
        let (gate, protocol, mut passing) = (Gate::default(), way.protocol, JoinSet::new());
        passing.spawn(serve(listener, first, way, gate.clone(), findings.clone()));
        Ok(Self { directory, gate, findings, protocol, passing })
    }

    pub(crate) fn socket(&self) -> PathBuf {
        socket_in(&self.directory)
    }

    pub(crate) const fn gate(&self) -> &Gate {
        &self.gate
    }

    /// Returns whether the server may be told a password in the clear.
    pub(crate) fn may_see_passwords(&self) -> bool {
        self.findings.may_see_passwords.load(Ordering::Relaxed)
    }

    /// The reason why the relay has given up a connection before its login was over.
    pub(crate) fn refusal(&self) -> Option<(io::ErrorKind, String)> {
        self.findings.refusal.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        // The driver of MySQL says goodbye after its connection was dropped, and servers log and count clients that do
        // not. The tasks that pass on its words end with them.
        if self.protocol == Protocol::MySql {
            self.passing.detach_all();
        }
    }
}

fn socket_in(directory: &TempDir) -> PathBuf {
    directory.path().join("server.sock")
}

async fn serve(listener: UnixListener, first: Box<dyn Socket>, way: Way, gate: Gate, findings: Findings) {
    let mut first = Some(first);
    let mut passing = JoinSet::new();
    // A session of MySQL is one connection.
    let connections = if way.protocol == Protocol::MySql { 1 } else { MOST_CONNECTIONS };
    for _ in 0..connections {
        let Ok((mut driver, _)) = listener.accept().await else { break };
        let server = match first.take() {
            Some(server) => Ok(server),
            None => way.connect().await.map(|(server, _)| server),
        };
        let server = match server {
            Ok(server) if way.protocol == Protocol::MySql => {
                mysql_login::pass(&mut driver, server, &way, &findings).await
            }
            server => server,
        };
        match server {
            Ok(server) => _ = passing.spawn(pass_on(driver, server, gate.clone())),
            // Dropping the driver's end tells it that there is no server.
            Err(error) => {
                let mut refusal = findings.refusal.lock().unwrap_or_else(PoisonError::into_inner);
                refusal.get_or_insert_with(|| (error.kind(), crate::connection::reason(&error)));
            }
        }
    }
    while passing.join_next().await.is_some() {}
}

/// Passes on the bytes of both sides until one of them ends, or the gate closes before the driver has spoken.
async fn pass_on(driver: UnixStream, server: Box<dyn Socket>, gate: Gate) {
    let (mut from_driver, mut to_driver) = driver.into_split();
    let (mut from_server, mut to_server) = tokio::io::split(server);
    let there = async {
        let mut chunk = Zeroizing::new([0; CHUNK_BYTES]);
        loop {
            let length = from_driver.read(&mut *chunk).await?;
            let said = chunk.get(..length).filter(|said| !said.is_empty() && gate.is_open());
            let Some(said) = said else { return Ok::<_, io::Error>(()) };
            to_server.write_all(said).await?;
            to_server.flush().await?;
        }
    };
    // The driver learns of the end from its socket, whichever side has ended.
    tokio::select! {
        _ended = there => {}
        _ended = tokio::io::copy(&mut from_server, &mut to_driver) => {}
    }
}
