//! A Unix socket through which other processes change the links that `conclave dev --faults` hosts.
//!
//! A connection carries one JSON request and one JSON response, each terminated by the end of the stream. The socket
//! is in a subdirectory that only its owner can enter.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind, Read, Write};
use std::net::Shutdown;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Change, Link, Links};

const SOCKET_DIR: &str = "control";
const SOCKET_FILE: &str = "faults.sock";
/// The size limit of a request or a response.
const MAX_MESSAGE_BYTES: u64 = 64 << 10;
/// How long the server waits for a request. It serves one connection at a time.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a client waits for a response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// The pause after a failed `accept`.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// An optional change. The response lists all links either way.
type Request = Option<Change>;
type Response = Result<Vec<Link>, String>;

/// Hosts links and serves their control socket. Dropping it closes both.
#[derive(Debug)]
pub struct ControlServer {
    /// `None` once dropped.
    links: Option<Arc<Links>>,
    dir: PathBuf,
}

impl ControlServer {
    /// Creates the socket under `dir`, replacing one that was left behind. The caller must have exclusive use of `dir`.
    pub fn start(dir: &Path, links: Links) -> Result<Self> {
        let socket_dir = dir.join(SOCKET_DIR);
        let listener = listen(&socket_dir).with_context(|| format!("cannot create {}", socket_dir.display()))?;
        let links = Arc::new(links);
        let weak = Arc::downgrade(&links);
        std::thread::Builder::new().name("fault control".to_owned()).spawn(move || serve(&listener, &weak))?;
        Ok(Self { links: Some(links), dir: socket_dir })
    }

    pub fn list(&self) -> Vec<Link> {
        self.links.iter().flat_map(|links| links.list()).collect()
    }
}

impl Drop for ControlServer {
    fn drop(&mut self) {
        self.links = None;
        // A connection wakes the thread, which exits because the links are gone.
        let _woken = with_socket_path(&self.dir, |path| UnixStream::connect(path));
        let _removed = remove(&self.dir);
    }
}

/// A client of the control socket.
#[derive(Clone, Debug)]
pub struct ControlClient {
    dir: PathBuf,
}

impl ControlClient {
    /// Returns a client for the server of `dir`, or `None` if no server is running there.
    pub fn connect(dir: &Path) -> Result<Option<Self>> {
        let dir = dir.join(SOCKET_DIR);
        match with_socket_path(&dir, |path| UnixStream::connect(path)) {
            Ok(_) => Ok(Some(Self { dir })),
            Err(error) if is_not_listening(&error) => Ok(None),
            Err(error) => Err(error).with_context(|| format!("cannot connect to the socket in {}", dir.display())),
        }
    }

    pub fn list(&self) -> Result<Vec<Link>> {
        self.call(&None)
    }

    pub fn apply(&self, change: Change) -> Result<()> {
        self.call(&Some(change)).map(drop)
    }

    fn call(&self, request: &Request) -> Result<Vec<Link>> {
        let exchange = || -> Result<Response> {
            let stream = with_socket_path(&self.dir, |path| UnixStream::connect(path))?;
            // macOS rejects socket options once the server has responded and closed the connection.
            stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
            send(&stream, request)?;
            receive(&stream)
        };
        exchange().context("`conclave dev` did not respond; it may be suspended")?.map_err(|error| anyhow!(error))
    }
}

fn is_not_listening(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::ConnectionRefused)
}

/// Creates the directory again, so that it has the right owner and mode, and binds the socket.
fn listen(dir: &Path) -> io::Result<UnixListener> {
    remove(dir)?;
    DirBuilder::new().mode(0o700).create(dir)?;
    with_socket_path(dir, |path| UnixListener::bind(path))
}

/// Removes the socket and its directory. Fails if the directory contains anything else.
fn remove(dir: &Path) -> io::Result<()> {
    let ignore_missing = |error: io::Error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) };
    fs::remove_file(dir.join(SOCKET_FILE)).or_else(ignore_missing)?;
    fs::remove_dir(dir).or_else(ignore_missing)
}

/// Calls `action` with a short path to the socket, since `dir` may be too long for a socket address.
fn with_socket_path<T>(dir: &Path, action: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
    platform::fs::with_short_path(dir, |dir| action(&dir.join(SOCKET_FILE)))
}

fn serve(listener: &UnixListener, links: &Weak<Links>) {
    for stream in listener.incoming() {
        let Some(links) = links.upgrade() else { return };
        match stream {
            // The client may have disconnected.
            Ok(stream) => drop(send(&stream, &respond(&stream, &links))),
            Err(_) => std::thread::sleep(ACCEPT_RETRY),
        }
    }
}

fn respond(stream: &UnixStream, links: &Links) -> Response {
    stream.set_read_timeout(Some(REQUEST_TIMEOUT)).map_err(|error| error.to_string())?;
    let request: Request = receive(stream).map_err(|error| format!("invalid request: {error}"))?;
    request.map_or(Ok(()), |change| links.apply(&change)).map_err(|error| error.to_string())?;
    Ok(links.list())
}

fn send(mut stream: &UnixStream, message: &impl Serialize) -> Result<()> {
    stream.set_write_timeout(Some(REQUEST_TIMEOUT))?;
    stream.write_all(&serde_json::to_vec(message)?)?;
    Ok(stream.shutdown(Shutdown::Write)?)
}

fn receive<T: DeserializeOwned>(stream: &UnixStream) -> Result<T> {
    let mut bytes = Vec::new();
    stream.take(MAX_MESSAGE_BYTES).read_to_end(&mut bytes)?;
    Ok(serde_json::from_slice(&bytes)?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::links::LinkState;

    fn start(dir: &Path) -> Result<ControlServer> {
        let server = std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        ControlServer::start(dir, Links::between(&[(1, server), (2, server)].into())?)
    }

    #[test]
    fn links_are_controlled_under_a_long_path() {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("d".repeat(200));
        fs::create_dir(&dir).unwrap();
        assert!(ControlClient::connect(&dir).unwrap().is_none());
        let server = start(&dir).unwrap();
        assert_eq!(fs::metadata(dir.join(SOCKET_DIR)).unwrap().permissions().mode() & 0o777, 0o700);

        let client = ControlClient::connect(&dir).unwrap().unwrap();
        assert!(client.apply(Change::Isolate(3)).unwrap_err().to_string().contains("node 3"));
        client.apply(Change::Cut { from: vec![2], to: vec![1] }).unwrap();
        let states: Vec<_> = client.list().unwrap().iter().map(|link| link.flow.state).collect();
        assert_eq!(states, [LinkState::Open, LinkState::Cut]);

        drop(server);
        assert!(ControlClient::connect(&dir).unwrap().is_none());
        assert!(!dir.join(SOCKET_DIR).exists());
    }

    #[test]
    fn stale_socket_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        drop(listen(&dir.path().join(SOCKET_DIR)).unwrap());
        let _server = start(dir.path()).unwrap();
        assert_eq!(ControlClient::connect(dir.path()).unwrap().unwrap().list().unwrap().len(), 2);
    }

    #[test]
    fn unrelated_directory_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let notes = dir.path().join(SOCKET_DIR).join("notes.txt");
        fs::create_dir(dir.path().join(SOCKET_DIR)).unwrap();
        fs::write(&notes, "").unwrap();
        assert!(start(dir.path()).is_err());
        assert!(notes.exists());
    }
}
