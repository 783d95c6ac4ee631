//! Proxies the MySQL login handshake packet by packet.
//!
//! The driver believes that it is talking to a local server without TLS. The proxy upgrades the connection to TLS if
//! the server supports it, and inspects each authentication request, because a driver on a Unix socket would send the
//! password in cleartext.
//!
//! Source: "Connection Phase" of the MySQL client/server protocol. The TLS request is an extra client packet, so later
//! sequence numbers differ by one between the two sides.

use std::io;

use rotation::Failure;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use types::TlsMode;
use zeroize::Zeroizing;

use crate::connection::{CLEARTEXT_PASSWORD_ERROR, Socket};
use crate::diagnosis::Cause;
use crate::relay::{SessionInfo, Upstream};

/// Maximum packet size during login. A greeting is a few hundred bytes.
const MAX_PACKET_BYTES: usize = 16 << 10;
/// Maximum number of server packets during login. The longest exchange has five.
const MAX_PACKETS: usize = 16;
const HEADER_BYTES: usize = 4;
/// CLIENT_SSL, in the second byte of the capability flags.
const CLIENT_SSL: u8 = 0x08;
/// Length of the client's handshake response before the user name. The same bytes form its TLS request.
const REQUEST_BYTES: usize = 32;

/// The first byte of a server packet gives its type.
const OK: u8 = 0x00;
const MORE_DATA: u8 = 0x01;
const AUTH_SWITCH: u8 = 0xfe;
const ERROR: u8 = 0xff;
/// Status bytes of `caching_sha2_password`: fast authentication succeeded, or the full password is required.
const FAST_AUTH_SUCCESS: u8 = 0x03;
const PERFORM_FULL_AUTH: u8 = 0x04;
/// Authentication plugins that the driver supports and that do not reveal the password, except after
/// [`PERFORM_FULL_AUTH`].
const METHODS: [&[u8]; 2] = [b"mysql_native_password", b"caching_sha2_password"];
/// Other plugins that a failure may name. An arbitrary name from the server is not shown.
const UNSUPPORTED_METHODS: [&str; 6] =
    ["sha256_password", "mysql_clear_password", "client_ed25519", "parsec", "dialog", "auth_gssapi_client"];

/// Proxies a login and returns the server connection once it has finished.
///
/// # Errors
/// Fails if either side disconnects, or if TLS is required and the server lacks it. Returns `PermissionDenied` if the
/// server requests a disallowed authentication method, such as a cleartext password on an insecure connection.
pub(crate) async fn proxy_login(
    driver: &mut UnixStream,
    mut server: Box<dyn Socket>,
    upstream: &Upstream,
    findings: &SessionInfo,
) -> io::Result<Box<dyn Socket>> {
    let mut greeting = Packet::read(&mut server).await?;
    if greeting.first() == Some(ERROR) {
        greeting.write(driver).await?;
        return Ok(server);
    }
    let has_tls = greeting.take_tls()?;
    if !has_tls && upstream.tls.mode >= TlsMode::Require {
        return Err(io::Error::other(Cause::NoTls));
    }
    greeting.write(driver).await?;
    let mut response = Packet::read(driver).await?;
    let is_encrypted = has_tls && upstream.tls.mode != TlsMode::Disable;
    let mut may_see_passwords = false;
    if is_encrypted {
        let request = response.request_tls()?;
        request.write(&mut server).await?;
        let (encrypted, trust) = upstream.start_tls(server).await?;
        findings.record_trust(Some(&trust));
        may_see_passwords = trust.allows_cleartext_password();
        server = encrypted;
    }
    let shift = u8::from(is_encrypted);
    response.renumbered(shift).write(&mut server).await?;
    for _ in 0..MAX_PACKETS {
        let received = Packet::read(&mut server).await?;
        let next = received.next(may_see_passwords)?;
        received.renumbered(shift.wrapping_neg()).write(driver).await?;
        match next {
            Next::Finished => return Ok(server),
            Next::Server => {}
            Next::Driver => Packet::read(driver).await?.renumbered(shift).write(&mut server).await?,
        }
    }
    Err(protocol_error())
}

/// The side that sends the next packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    Server,
    Driver,
    /// The login has succeeded or failed.
    Finished,
}

/// A packet, including its header: a three-byte length and a sequence number.
struct Packet(Zeroizing<Vec<u8>>);

impl Packet {
    async fn read(from: &mut (impl AsyncReadExt + Unpin)) -> io::Result<Self> {
        let mut head = [0; HEADER_BYTES];
        from.read_exact(&mut head).await?;
        let [a, b, c, _] = head;
        let length = usize::try_from(u32::from_le_bytes([a, b, c, 0])).unwrap_or(usize::MAX);
        if length == 0 || length > MAX_PACKET_BYTES {
            return Err(protocol_error());
        }
        let mut packet = Zeroizing::new(vec![0; HEADER_BYTES + length]);
        let (start, body) = packet.split_at_mut(HEADER_BYTES);
        start.copy_from_slice(&head);
        from.read_exact(body).await?;
        Ok(Self(packet))
    }

    async fn write(&self, to: &mut (impl AsyncWriteExt + Unpin)) -> io::Result<()> {
        to.write_all(&self.0).await?;
        to.flush().await
    }

    fn body(&self) -> &[u8] {
        self.0.get(HEADER_BYTES..).unwrap_or_default()
    }

    fn first(&self) -> Option<u8> {
        self.body().first().copied()
    }

    fn renumbered(mut self, by: u8) -> Self {
        if let Some(number) = self.0.get_mut(HEADER_BYTES - 1) {
            *number = number.wrapping_add(by);
        }
        self
    }

    /// Clears the TLS capability in a greeting, and returns whether it was set.
    fn take_tls(&mut self) -> io::Result<bool> {
        // Skip the protocol version, the NUL-terminated server version, the connection ID, eight challenge bytes and a
        // filler byte.
        let version = self.body().iter().position(|byte| *byte == 0).ok_or_else(protocol_error)?;
        let capabilities = HEADER_BYTES + version + 1 + 4 + 8 + 1;
        let second = self.0.get_mut(capabilities + 1).ok_or_else(protocol_error)?;
        let has_tls = *second & CLIENT_SSL != 0;
        *second &= !CLIENT_SSL;
        Ok(has_tls)
    }

    /// Sets the TLS capability in a handshake response and returns the matching TLS request, which is a prefix of the
    /// response.
    fn request_tls(&mut self) -> io::Result<Self> {
        *self.0.get_mut(HEADER_BYTES + 1).ok_or_else(protocol_error)? |= CLIENT_SSL;
        let body = self.body().get(..REQUEST_BYTES).ok_or_else(protocol_error)?;
        let length = u8::try_from(REQUEST_BYTES).unwrap_or_default();
        let number = self.0.get(HEADER_BYTES - 1).copied().unwrap_or_default();
        Ok(Self(Zeroizing::new([&[length, 0, 0, number], body].concat())))
    }

    /// Decides who sends next after this server packet.
    ///
    /// # Errors
    /// Fails if an untrusted server requests the cleartext password, or if the driver lacks the requested plugin.
    fn next(&self, may_see_passwords: bool) -> io::Result<Next> {
        match self.body() {
            [OK | ERROR, ..] => Ok(Next::Finished),
            [MORE_DATA, FAST_AUTH_SUCCESS] => Ok(Next::Server),
            [MORE_DATA, PERFORM_FULL_AUTH] if may_see_passwords => Ok(Next::Driver),
            [MORE_DATA, PERFORM_FULL_AUTH] => Err(refusal(&format!(
                "{CLEARTEXT_PASSWORD_ERROR}. MySQL also asks for it if the password is wrong, so check the stored \
                 \"username\" and \"password\" too"
            ))),
            [AUTH_SWITCH, method @ ..] => {
                let name = method.split(|byte| *byte == 0).next().unwrap_or_default();
                if METHODS.contains(&name) {
                    return Ok(Next::Driver);
                }
                if name == b"mysql_clear_password" && !may_see_passwords {
                    return Err(refusal(CLEARTEXT_PASSWORD_ERROR));
                }
                let name = UNSUPPORTED_METHODS.into_iter().find(|known| known.as_bytes() == name).unwrap_or("unknown");
                Err(refusal(&format!(
                    "the database asked for an unsupported authentication plugin ({name}); check that the stored \
                     \"username\" exists, and that it uses caching_sha2_password or mysql_native_password"
                )))
            }
            _ => Err(protocol_error()),
        }
    }
}

fn refusal(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, Failure::new(reason))
}

fn protocol_error() -> io::Error {
    io::Error::other(Cause::Unexpected)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packet(number: u8, body: &[u8]) -> Packet {
        let length = u8::try_from(body.len()).unwrap();
        Packet(Zeroizing::new([&[length, 0, 0, number], body].concat()))
    }

    #[test]
    fn cleartext_password_goes_only_to_trusted_server() {
        let next = |body: &[u8], may_see| packet(2, body).next(may_see).map_err(|error| error.to_string());
        for may_see in [false, true] {
            assert_eq!(next(b"\x00\0\0", may_see), Ok(Next::Finished));
            assert_eq!(next(b"\xff\x15\x04", may_see), Ok(Next::Finished));
            assert_eq!(next(b"\x01\x03", may_see), Ok(Next::Server));
            assert_eq!(next(b"\xfemysql_native_password\0challenge\0", may_see), Ok(Next::Driver));
            let unknown = next(b"\xfesha256_password\0challenge\0", may_see).unwrap_err();
            assert!(unknown.contains("plugin (sha256_password)"), "{unknown}");
            assert!(next(b"\xfe", may_see).is_err() && next(b"\x01\x05", may_see).is_err());
        }
        assert_eq!(next(b"\x01\x04", true), Ok(Next::Driver));
        for auth_request in [&b"\x01\x04"[..], b"\xfemysql_clear_password\0"] {
            assert!(next(auth_request, false).unwrap_err().starts_with(CLEARTEXT_PASSWORD_ERROR));
        }
    }

    #[test]
    fn tls_flag_moves_from_greeting_to_response() {
        let mut greeting = packet(0, b"\x0a11.8\0\x01\0\0\0challeng\0\xfe\xff\x08\x02\0\xff\x81");
        assert!(greeting.take_tls().unwrap());
        assert!(!greeting.take_tls().unwrap());
        assert!(packet(0, b"\x0a11.8").take_tls().is_err());

        let mut response = packet(1, &[[0; REQUEST_BYTES], [7; REQUEST_BYTES]].concat());
        let request = response.request_tls().unwrap();
        assert_eq!(request.0[..6], [32, 0, 0, 1, 0, CLIENT_SSL]);
        assert_eq!((request.0.len(), response.0[5]), (HEADER_BYTES + REQUEST_BYTES, CLIENT_SSL));
        assert!(packet(1, b"short").request_tls().is_err());
    }
}
