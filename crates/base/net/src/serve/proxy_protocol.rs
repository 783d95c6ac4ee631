//! The PROXY protocol, with which a TCP load balancer passes on its client's address.
//!
//! A trusted proxy must send a header, and nobody else may. If the header were optional, a client behind a proxy that
//! sends none could supply its own and claim any address.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use ipnet::IpNet;
use parking_lot::RwLock;
use ppp::{v1, v2};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

const MAX_NETWORKS: usize = 64;
/// The longest version 1 header that the specification allows.
const V1_MAX_BYTES: usize = 107;
/// The fixed part of a version 2 header, which ends with the length of the rest.
const V2_FIXED_BYTES: usize = 16;
/// Leaves room for the extensions (TLVs) that some load balancers add. They are ignored.
const V2_MAX_BYTES: usize = 4 << 10;

/// The networks whose connections start with a PROXY protocol header. Empty by default. Clones share the list.
#[derive(Clone, Debug, Default)]
pub struct TrustedProxies(Arc<RwLock<Vec<IpNet>>>);

#[derive(Debug, thiserror::Error)]
pub enum TrustedProxiesError {
    #[error("must have at most {MAX_NETWORKS} entries")]
    TooMany,
    #[error("{0:?} is not an IP address or a network such as 10.0.0.8/30")]
    Syntax(String),
    #[error("{0} has host bits set; write either the single address or the network's first address")]
    HostBits(IpNet),
    #[error("{0} would let every client claim any address; list only the load balancers")]
    Everyone(IpNet),
    #[error("{0} is IPv4-mapped; write it as IPv4")]
    Mapped(IpNet),
}

impl TrustedProxies {
    /// Parses IP addresses and networks in CIDR notation.
    pub fn parse(entries: &[impl AsRef<str>]) -> Result<Self, TrustedProxiesError> {
        if entries.len() > MAX_NETWORKS {
            return Err(TrustedProxiesError::TooMany);
        }
        let mut networks = entries.iter().map(|entry| parse_network(entry.as_ref())).collect::<Result<Vec<_>, _>>()?;
        networks.sort_unstable();
        networks.dedup();
        Ok(Self(Arc::new(RwLock::new(networks))))
    }

    /// Returns the networks in CIDR notation, sorted.
    pub fn to_strings(&self) -> Vec<String> {
        self.0.read().iter().map(IpNet::to_string).collect()
    }

    /// Replaces the networks for new connections.
    pub fn replace_with(&self, other: &Self) {
        let networks = other.0.read().clone();
        *self.0.write() = networks;
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.read().iter().any(|network| network.contains(&address.to_canonical()))
    }
}

fn parse_network(text: &str) -> Result<IpNet, TrustedProxiesError> {
    let parsed = text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    match parsed.map_err(|_| TrustedProxiesError::Syntax(text.to_owned()))? {
        network if network.prefix_len() == 0 => Err(TrustedProxiesError::Everyone(network)),
        network if network.addr().to_canonical() != network.addr() => Err(TrustedProxiesError::Mapped(network)),
        network if network.trunc() != network => Err(TrustedProxiesError::HostBits(network)),
        network => Ok(network),
    }
}

#[derive(Debug, thiserror::Error)]
pub(super) enum HeaderError {
    #[error("the address is in [client] trusted_proxies, but sent no PROXY protocol header")]
    Missing,
    #[error("the address is in [client] trusted_proxies, but sent no complete PROXY protocol header in time")]
    Slow,
    #[error("the PROXY protocol header is malformed or too long")]
    Malformed,
    #[error("the address sent a PROXY protocol header, but is not in [client] trusted_proxies")]
    Untrusted,
    #[error(transparent)]
    Closed(#[from] io::Error),
}

/// Consumes a header and nothing after it. Returns the client's address, or `None` if the header names no IP client, as
/// in a proxy's health check.
pub(super) async fn read_header(stream: &mut TcpStream) -> Result<Option<SocketAddr>, HeaderError> {
    let mut first = [0];
    let client = match peek(stream, &mut first).await? {
        b"P" => read_v1(stream).await?,
        b"\r" => read_v2(stream).await?,
        _ => return Err(HeaderError::Missing),
    };
    Ok(client.map(|client| SocketAddr::new(client.ip().to_canonical(), client.port())))
}

/// Returns whether the first packet looks like a header. This is only a diagnosis: TLS rejects any header.
pub(super) async fn starts_with_header(stream: &TcpStream) -> io::Result<bool> {
    let mut start = [0; V2_FIXED_BYTES];
    let start = peek(stream, &mut start).await?;
    Ok(start.starts_with(v1::PROTOCOL_PREFIX.as_bytes()) || start.starts_with(v2::PROTOCOL_PREFIX))
}

async fn read_v1(stream: &mut TcpStream) -> Result<Option<SocketAddr>, HeaderError> {
    let mut line = [0; V1_MAX_BYTES];
    let mut length = 0;
    while length < V1_MAX_BYTES && !line[..length].ends_with(b"\n") {
        let arrived = peek(stream, &mut line[length..]).await?;
        let count = arrived.iter().position(|byte| *byte == b'\n').map_or(arrived.len(), |end| end + 1);
        length += stream.read_exact(&mut line[length..length + count]).await?;
    }
    let header = v1::Header::try_from(&line[..length]).map_err(|_| HeaderError::Malformed)?;
    Ok(match header.addresses {
        v1::Addresses::Tcp4(ends) => Some((ends.source_address, ends.source_port).into()),
        v1::Addresses::Tcp6(ends) => Some((ends.source_address, ends.source_port).into()),
        v1::Addresses::Unknown => None,
    })
}

async fn read_v2(stream: &mut TcpStream) -> Result<Option<SocketAddr>, HeaderError> {
    let mut bytes = vec![0; V2_FIXED_BYTES];
    stream.read_exact(&mut bytes).await?;
    let missing = match v2::Header::try_from(bytes.as_slice()) {
        Err(v2::ParseError::Partial(_, length)) if V2_FIXED_BYTES + length <= V2_MAX_BYTES => length,
        _ => 0,
    };
    bytes.resize(V2_FIXED_BYTES + missing, 0);
    stream.read_exact(&mut bytes[V2_FIXED_BYTES..]).await?;
    let header = v2::Header::try_from(bytes.as_slice()).map_err(|_| HeaderError::Malformed)?;
    Ok(match (header.command, header.addresses) {
        (v2::Command::Proxy, v2::Addresses::IPv4(ends)) => Some((ends.source_address, ends.source_port).into()),
        (v2::Command::Proxy, v2::Addresses::IPv6(ends)) => Some((ends.source_address, ends.source_port).into()),
        _ => None,
    })
}

/// Waits for at least one byte, and returns what has arrived without consuming it.
async fn peek<'a>(stream: &TcpStream, buffer: &'a mut [u8]) -> io::Result<&'a [u8]> {
    match stream.peek(buffer).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        length => Ok(&buffer[..length]),
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv6Addr;

    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    use super::*;

    const CLIENT_HELLO: &[u8] = b"\x16\x03\x01\r\n\xff";
    const IPV4_ENDS: [u8; 12] = [192, 0, 2, 7, 10, 0, 0, 1, 0, 80, 0, 81];

    fn binary(command: u8, family: u8, payload: &[u8]) -> Vec<u8> {
        let length = u16::try_from(payload.len()).unwrap().to_be_bytes();
        [v2::PROTOCOL_PREFIX, &[command, family], &length, payload].concat()
    }

    fn binary_ipv6(source: &str) -> Vec<u8> {
        let source = source.parse::<Ipv6Addr>().unwrap().octets();
        binary(0x21, 0x21, &[&source[..], &[0; 16], &[0, 80, 0, 81]].concat())
    }

    /// Sends `header` and a ClientHello in packets of the given size, and checks that the ClientHello remains unread.
    async fn read(header: &[u8], packet_bytes: usize) -> Result<Option<SocketAddr>, HeaderError> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut proxy = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        proxy.set_nodelay(true).unwrap();
        let mut stream = listener.accept().await.unwrap().0;
        let send = async move {
            for packet in [header, CLIENT_HELLO].concat().chunks(packet_bytes) {
                proxy.write_all(packet).await.unwrap();
                tokio::task::yield_now().await;
            }
            proxy.shutdown().await.unwrap();
        };
        let client = tokio::join!(send, read_header(&mut stream)).1?;
        let mut rest = Vec::new();
        stream.read_to_end(&mut rest).await.unwrap();
        assert_eq!(rest, CLIENT_HELLO);
        Ok(client)
    }

    #[tokio::test]
    async fn headers_parse_in_any_packet_size() {
        let with_extension = [&IPV4_ENDS[..], &[0xea, 1, 0], &[7; 256]].concat();
        for (header, client) in [
            (b"PROXY TCP4 192.0.2.7 10.0.0.1 80 81\r\n".to_vec(), Some("192.0.2.7:80")),
            (b"PROXY TCP6 2001:db8::7 ::1 80 81\r\n".to_vec(), Some("[2001:db8::7]:80")),
            (b"PROXY TCP6 ::ffff:192.0.2.7 ::1 80 81\r\n".to_vec(), Some("192.0.2.7:80")),
            (b"PROXY UNKNOWN\r\n".to_vec(), None),
            (b"PROXY UNKNOWN ::7 ::1 80 81\r\n".to_vec(), None),
            (binary(0x21, 0x11, &IPV4_ENDS), Some("192.0.2.7:80")),
            (binary(0x21, 0x11, &with_extension), Some("192.0.2.7:80")),
            (binary_ipv6("2001:db8::7"), Some("[2001:db8::7]:80")),
            (binary_ipv6("::ffff:192.0.2.7"), Some("192.0.2.7:80")),
            (binary(0x20, 0, &[]), None),
            (binary(0x20, 0x11, &IPV4_ENDS), None),
            (binary(0x21, 0x31, &[0; 216]), None),
        ] {
            for packet_bytes in [1, 7, usize::MAX] {
                let found = read(&header, packet_bytes).await.unwrap().map(|client| client.to_string());
                assert_eq!(found.as_deref(), client, "{header:?}");
            }
        }
    }

    #[tokio::test]
    async fn bad_headers_are_rejected() {
        assert!(matches!(read(b"", usize::MAX).await, Err(HeaderError::Missing)));
        for header in [
            b"POST / HTTP/1.1\r\n".to_vec(),
            b"PROXY TCP4 192.0.2.7 10.0.0.1 80 81\n".to_vec(),
            b"PROXY TCP4 ::1 ::1 80 81\r\n".to_vec(),
            "PROXY UNKNOWN\r\u{e9}\n".into(),
            vec![b'P'; 200],
            vec![b'\r'; 200],
            binary(0x31, 0x11, &IPV4_ENDS),
            binary(0x21, 0x21, &IPV4_ENDS),
            binary(0x21, 0x11, &[0; V2_MAX_BYTES]),
        ] {
            assert!(matches!(read(&header, usize::MAX).await, Err(HeaderError::Malformed)), "{header:?}");
        }
    }

    #[test]
    fn networks_match_both_address_families() {
        let proxies = TrustedProxies::parse(&["10.0.0.8/30", "2001:db8::1"]).unwrap();
        for (address, is_trusted) in
            [("10.0.0.9", true), ("::ffff:10.0.0.9", true), ("2001:db8::1", true), ("10.0.0.12", false), ("::1", false)]
        {
            assert_eq!(proxies.contains(address.parse().unwrap()), is_trusted, "{address}");
        }
    }

    #[test]
    fn likely_mistakes_are_rejected() {
        for entry in ["", "lb.example.com", "10.0.0.1/33", "10.0.0.1/8", "0.0.0.0/0", "::/0", "::ffff:10.0.0.1"] {
            assert!(TrustedProxies::parse(&[entry]).is_err(), "{entry}");
        }
        assert!(TrustedProxies::parse(&["10.0.0.1"; MAX_NETWORKS + 1]).is_err());
    }
}
