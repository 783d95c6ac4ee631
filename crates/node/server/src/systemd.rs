//! Reports the node's state to systemd, for units with `Type=notify`. See `sd_notify(3)`.
//!
//! A node is ready once both ports listen, even if it is sealed or has no quorum. Waiting for either would block the
//! boot on an operator or on other machines, and systemd would eventually kill the node.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

/// Bounds the wait for space in systemd's receive queue, which can fill up during a boot.
const SEND_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug)]
pub(crate) enum ServiceState {
    Sealed,
    Unsealed,
    /// The process is about to exit. Sealing keeps the process, and must not report this.
    Stopping,
}

impl ServiceState {
    fn message(self) -> &'static str {
        match self {
            Self::Sealed => "READY=1\nSTATUS=Sealed",
            Self::Unsealed => "READY=1\nSTATUS=Unsealed",
            Self::Stopping => "STOPPING=1\nSTATUS=Stopping",
        }
    }
}

/// Reports a state. Does nothing unless the service manager has asked for notifications.
pub(crate) fn notify(state: ServiceState) {
    if let Some(socket) = std::env::var_os("NOTIFY_SOCKET")
        && let Err(error) = send(&socket, state)
    {
        tracing::warn!(%error, ?state, "cannot notify systemd");
    }
}

fn send(socket: &OsStr, state: ServiceState) -> io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => platform::net::abstract_address(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    let sender = UnixDatagram::unbound()?;
    sender.set_write_timeout(Some(SEND_TIMEOUT))?;
    sender.send_to_addr(state.message().as_bytes(), &address).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn receive(socket: &UnixDatagram) -> String {
        let mut buffer = [0; 64];
        let length = socket.recv(&mut buffer).unwrap();
        String::from_utf8_lossy(&buffer[..length]).into_owned()
    }

    #[test]
    fn sealed_node_reports_ready() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        assert!(send(path.as_os_str(), ServiceState::Sealed).is_err());
        let socket = UnixDatagram::bind(&path).unwrap();
        send(path.as_os_str(), ServiceState::Sealed).unwrap();
        assert_eq!(receive(&socket), "READY=1\nSTATUS=Sealed");
    }

    #[test]
    fn abstract_socket_is_supported() {
        let name = format!("conclave-notify-{}", std::process::id());
        let socket = UnixDatagram::bind_addr(&platform::net::abstract_address(name.as_bytes()).unwrap()).unwrap();
        send(OsStr::new(&format!("@{name}")), ServiceState::Stopping).unwrap();
        assert_eq!(receive(&socket), "STOPPING=1\nSTATUS=Stopping");
    }
}
