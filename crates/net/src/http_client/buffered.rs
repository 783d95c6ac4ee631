//! Outbound HTTPS requests for single documents, with size and time limits. Redirects are not followed.

use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST};
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, RootCertStore};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::task::AbortOnDropHandle;
use types::Plaintext;
use zeroize::Zeroizing;

use crate::pki::PrivateKeyPem;
use crate::tls::{TlsError, certified_key, client_config, thumbprint_client_config};

pub(crate) const HTTPS_PORT: u16 = 443;
const JSON: &str = "application/json";
/// The `Accept` header: JSON, plus the JWK Set media type (RFC 7517). Kubernetes serves its keys only with the latter.
const ACCEPTED_MEDIA_TYPES: &str = "application/json, application/jwk-set+json";

/// Why an outbound request failed. Error messages never quote the response.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The URL is not of the form `https://host[:port]/path`.
    #[error("the address is not a valid HTTPS URL")]
    Address,
    /// The credential contains characters that are invalid in a bearer token.
    #[error("the credential is not a valid bearer token")]
    Credential,
    /// The CA certificates cannot be loaded.
    #[error(transparent)]
    Authorities(#[from] TlsError),
    #[error("the system trust store has no CA certificates")]
    NoAuthorities,
    /// The egress rules deny every address of the host.
    #[error("outbound connections to this address are not allowed")]
    Forbidden,
    #[error("the request timed out")]
    Timeout,
    /// The TCP connection or the TLS handshake failed.
    #[error("the connection failed")]
    Connection(#[source] std::io::Error),
    /// The response is not valid HTTP.
    #[error("the response could not be read")]
    Http(#[source] hyper::Error),
    /// The status does not indicate success. [`fetch`] accepts only 200 and 201.
    #[error("the server responded with status {0}")]
    Status(StatusCode),
    #[error("the response is too large or was truncated")]
    Body,
}

/// Which server certificates to trust.
#[derive(Clone, Copy, Debug)]
pub enum Trust<'a> {
    /// Certificates issued by these CAs, in PEM.
    Authorities(&'a str),
    /// Certificates issued by the system's CAs, or whose chain contains one of the thumbprints.
    System {
        /// Hex-encoded SHA-1 digests.
        thumbprints: &'a [Arc<str>],
    },
}

impl Trust<'_> {
    /// Builds a configuration for [`connect_tls`], with an optional client certificate chain and its key in PEM.
    pub fn client_config(self, own: Option<(&str, &PrivateKeyPem)>) -> Result<Arc<ClientConfig>, FetchError> {
        let mut tls = tls_config(self)?;
        // A non-HTTP server that supports ALPN would reject a client that offers only HTTP.
        tls.alpn_protocols.clear();
        if let Some((certificate, key)) = own {
            tls.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(certified_key(certificate, key)?));
        }
        Ok(Arc::new(tls))
    }
}

/// The parameters of [`fetch`].
pub struct FetchRequest<'a> {
    /// `https://host[:port]/path`.
    pub address: &'a str,
    pub trust: Trust<'a>,
    /// Sent as a bearer token (RFC 6750).
    pub bearer: Option<&'a Plaintext>,
    /// A JSON body to POST. If `None`, the request is a GET.
    pub message: Option<&'a Plaintext>,
    /// Maximum size of the response body, in bytes.
    pub most: usize,
    /// Timeout for the whole request.
    pub limit: Duration,
}

impl fmt::Debug for FetchRequest<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FetchRequest({})", self.address)
    }
}

impl FetchRequest<'_> {
    fn request(&self, authority: &str, path: &str) -> Result<Request<Full<Bytes>>, FetchError> {
        let mut request = Request::builder().uri(path).header(HOST, authority).header(ACCEPT, ACCEPTED_MEDIA_TYPES);
        if let Some(bearer) = self.bearer {
            let value = Zeroizing::new([&b"Bearer "[..], bearer.expose_secret()].concat());
            let mut value = HeaderValue::from_bytes(&value).map_err(|_| FetchError::Credential)?;
            value.set_sensitive(true);
            request = request.header(AUTHORIZATION, value);
        }
        let body = match self.message {
            Some(message) => {
                request = request.method(Method::POST).header(CONTENT_TYPE, JSON);
                Bytes::from_owner(Zeroizing::new(message.expose_secret().to_vec()))
            }
            None => Bytes::new(),
        };
        request.body(Full::new(body)).map_err(|_| FetchError::Address)
    }
}

/// Fetches a document. `may_reach` is called with the host and each resolved address. The connection goes to an allowed
/// address, without a second DNS lookup.
pub async fn fetch(
    asked: &FetchRequest<'_>,
    may_reach: impl Fn(&str, SocketAddr) -> bool,
) -> Result<Vec<u8>, FetchError> {
    let tls = http_tls_config(asked.trust)?;
    timeout(asked.limit, get(asked, tls, may_reach)).await.map_err(|_| FetchError::Timeout)?
}

/// The content of a POST request.
#[derive(Debug)]
pub struct PostRequest {
    pub media_type: &'static str,
    /// Additional headers. Headers that contain credentials must be marked sensitive to keep them out of logs.
    pub headers: HeaderMap,
    pub body: Bytes,
}

/// Posts a document to `address` within `limit`. Any 2xx status is a success. See [`fetch`] for `may_reach`.
pub async fn post(
    address: &str,
    trust: Trust<'_>,
    document: PostRequest,
    limit: Duration,
    may_reach: impl Fn(&str, SocketAddr) -> bool,
) -> Result<(), FetchError> {
    let posted = async {
        let status = send_post(address, trust, document, may_reach).await?.0.status();
        if status.is_success() { Ok(()) } else { Err(FetchError::Status(status)) }
    };
    timeout(limit, posted).await.map_err(|_| FetchError::Timeout)?
}

/// Like [`post`], but returns the status and a body of up to `max_bytes`, even if the status is an error.
pub async fn post_and_read(
    address: &str,
    trust: Trust<'_>,
    document: PostRequest,
    max_bytes: usize,
    limit: Duration,
    may_reach: impl Fn(&str, SocketAddr) -> bool,
) -> Result<(StatusCode, Vec<u8>), FetchError> {
    let posted = async {
        let (response, _connection) = send_post(address, trust, document, may_reach).await?;
        let status = response.status();
        let body = Limited::new(response.into_body(), max_bytes).collect().await.map_err(|_| FetchError::Body)?;
        Ok((status, body.to_bytes().to_vec()))
    };
    timeout(limit, posted).await.map_err(|_| FetchError::Timeout)?
}

/// Sends a POST request. The body of the response can be read until the returned connection is dropped.
async fn send_post(
    address: &str,
    trust: Trust<'_>,
    document: PostRequest,
    may_reach: impl Fn(&str, SocketAddr) -> bool,
) -> Result<(Response<Incoming>, AbortOnDropHandle<hyper::Result<()>>), FetchError> {
    let address: Uri = address.parse().map_err(|_| FetchError::Address)?;
    let tls = http_tls_config(trust)?;
    let (authority, host, name) = parse_https_target(&address)?;
    let port = authority.port_u16().unwrap_or(HTTPS_PORT);
    let stream = connect(&host, port, name, tls, may_reach).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(FetchError::Http)?;
    let connection = AbortOnDropHandle::new(tokio::spawn(connection));
    let request = Request::post(path(&address))
        .header(HOST, authority.as_str())
        .header(CONTENT_TYPE, document.media_type)
        .body(Full::new(document.body));
    let mut request = request.map_err(|_| FetchError::Address)?;
    request.headers_mut().extend(document.headers);
    Ok((sender.send_request(request).await.map_err(FetchError::Http)?, connection))
}

/// Opens a TLS connection for a protocol other than HTTP.
pub async fn connect_tls(host: &str, port: u16, tls: Arc<ClientConfig>) -> Result<TlsStream<TcpStream>, FetchError> {
    let name = ServerName::try_from(host.to_owned()).map_err(|_| FetchError::Address)?;
    connect(host, port, name, tls, |_, _| true).await
}

fn tls_config(trust: Trust<'_>) -> Result<ClientConfig, FetchError> {
    Ok(match trust {
        Trust::Authorities(authorities) => ClientConfig::clone(&*client_config(authorities, None)?),
        Trust::System { thumbprints: [] } if system_roots().is_empty() => return Err(FetchError::NoAuthorities),
        Trust::System { thumbprints } => thumbprint_client_config(system_roots().clone(), thumbprints.to_vec())?,
    })
}

pub(crate) fn http_tls_config(trust: Trust<'_>) -> Result<Arc<ClientConfig>, FetchError> {
    let mut tls = tls_config(trust)?;
    tls.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(tls))
}

fn system_roots() -> &'static RootCertStore {
    static AUTHORITIES: LazyLock<RootCertStore> = LazyLock::new(|| {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        roots
    });
    &AUTHORITIES
}

async fn get(
    asked: &FetchRequest<'_>,
    tls: Arc<ClientConfig>,
    may_reach: impl Fn(&str, SocketAddr) -> bool,
) -> Result<Vec<u8>, FetchError> {
    let address: Uri = asked.address.parse().map_err(|_| FetchError::Address)?;
    let (authority, host, name) = parse_https_target(&address)?;
    let request = asked.request(authority.as_str(), &path(&address))?;
    let stream = connect(&host, authority.port_u16().unwrap_or(HTTPS_PORT), name, tls, may_reach).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(FetchError::Http)?;
    let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
    let response = sender.send_request(request).await.map_err(FetchError::Http)?;
    if !matches!(response.status(), StatusCode::OK | StatusCode::CREATED) {
        return Err(FetchError::Status(response.status()));
    }
    let body = Limited::new(response.into_body(), asked.most).collect().await.map_err(|_| FetchError::Body)?;
    Ok(body.to_bytes().to_vec())
}

/// Returns the authority, host and TLS server name of an HTTPS URL.
fn parse_https_target(address: &Uri) -> Result<(&Authority, String, ServerName<'static>), FetchError> {
    let authority = address.authority().filter(|_| address.scheme() == Some(&Scheme::HTTPS));
    let authority = authority.filter(|authority| !authority.as_str().contains('@')).ok_or(FetchError::Address)?;
    let host = authority.host();
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host).to_owned();
    let name = ServerName::try_from(host.clone()).map_err(|_| FetchError::Address)?;
    Ok((authority, host, name))
}

/// Returns the request target. Unlike `as_str`, `Display` adds the leading slash that is missing from
/// `https://host?query`.
fn path(address: &Uri) -> String {
    address.path_and_query().map_or_else(|| "/".to_owned(), PathAndQuery::to_string)
}

async fn connect(
    host: &str,
    port: u16,
    name: ServerName<'static>,
    tls: Arc<ClientConfig>,
    may_reach: impl Fn(&str, SocketAddr) -> bool,
) -> Result<TlsStream<TcpStream>, FetchError> {
    let socket = connect_allowed(host, port, may_reach).await?;
    TlsConnector::from(tls).connect(name, socket).await.map_err(FetchError::Connection)
}

/// Resolves `host` and connects to one of the addresses that `may_reach` allows.
pub(crate) async fn connect_allowed(
    host: &str,
    port: u16,
    may_reach: impl Fn(&str, SocketAddr) -> bool,
) -> Result<TcpStream, FetchError> {
    let found = lookup_host((host, port)).await.map_err(FetchError::Connection)?;
    let found: Vec<_> = found.filter(|found| may_reach(host, *found)).collect();
    if found.is_empty() {
        return Err(FetchError::Forbidden);
    }
    TcpStream::connect(found.as_slice()).await.map_err(FetchError::Connection)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    use super::*;
    use crate::pki::CertificateAuthority;
    use crate::tls::client_port_server_config;

    /// Starts a `localhost` server with a canned response per path. Returns its port and CA certificate.
    async fn server() -> (u16, String) {
        let authority = CertificateAuthority::create("identity", SystemTime::now()).unwrap();
        let own = authority.issue_server(&["localhost".to_owned()], SystemTime::now()).unwrap();
        let (ca, _) = authority.to_pem();
        let tls = client_port_server_config(ca, &own.certificate, &own.key).unwrap();
        let acceptor = TlsAcceptor::from(tls.for_connection(Duration::ZERO));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let Ok(mut stream) = acceptor.accept(socket).await else { continue };
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\n") {
                    request.push(stream.read_u8().await.unwrap());
                }
                let head = String::from_utf8(request).unwrap().to_lowercase();
                let response = match head.split(' ').nth(1).unwrap() {
                    "/keys?a=b" => "HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\nkeys",
                    // Kubernetes behaves this way.
                    "/jwks" if !head.contains("application/jwk-set+json") => "HTTP/1.1 406 Not Acceptable\r\n\r\n",
                    "/jwks" => "HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\njwks",
                    "/review" => {
                        let mut message = [0; 2];
                        stream.read_exact(&mut message).await.unwrap();
                        let is_right =
                            head.starts_with("post ") && head.contains("\r\ncontent-type: application/json\r\n");
                        let is_known = head.contains("\r\nauthorization: bearer credential\r\n");
                        assert_eq!((&message, is_right, is_known), (b"{}", true, true), "{head}");
                        "HTTP/1.1 201 Created\r\ncontent-length: 4\r\n\r\ngood"
                    }
                    "/taken" => "HTTP/1.1 204 No Content\r\n\r\n",
                    "/endless" => "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n5\r\nkeys!\r\n5\r\nkeys!\r\n",
                    "/moved" => "HTTP/1.1 302 Found\r\nlocation: /keys\r\ncontent-length: 0\r\n\r\n",
                    _ => "nothing of HTTP\r\n\r\n",
                };
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        });
        (port, ca.to_owned())
    }

    fn asked<'a>(address: &'a str, ca: &'a str, most: usize) -> FetchRequest<'a> {
        let limit = Duration::from_secs(30);
        FetchRequest { address, trust: Trust::Authorities(ca), bearer: None, message: None, most, limit }
    }

    #[tokio::test]
    async fn fetch_enforces_trust_and_limits() {
        let (port, ca) = server().await;
        let at = |path: &str| format!("https://localhost:{port}{path}");
        let get = async |path: &str, most: usize| fetch(&asked(&at(path), &ca, most), |_, _| true).await;
        assert_eq!(get("/keys?a=b", 4).await.unwrap(), b"keys");
        assert_eq!(get("/jwks", 4).await.unwrap(), b"jwks");
        assert!(matches!(get("/keys?a=b", 3).await, Err(FetchError::Body)));
        assert!(matches!(get("/endless", 9).await, Err(FetchError::Body)));
        assert!(matches!(get("/moved", 9).await, Err(FetchError::Status(StatusCode::FOUND))));
        assert!(matches!(get("/other", 9).await, Err(FetchError::Http(_))));
        let post = async |path: &str| {
            let headers = HeaderMap::from_iter([(AUTHORIZATION, HeaderValue::from_static("Bearer token"))]);
            let document = PostRequest { media_type: "text/plain", headers, body: Bytes::from_static(b"") };
            post(&at(path), Trust::Authorities(&ca), document, Duration::from_secs(30), |_, _| true).await
        };
        post("/taken").await.unwrap();
        assert!(matches!(post("/moved").await, Err(FetchError::Status(StatusCode::FOUND))));
        let here = at("/keys?a=b");
        let forbidden = fetch(&asked(&here, &ca, 9), |_, address| address.port() != port).await;
        assert!(matches!(forbidden, Err(FetchError::Forbidden)));

        let other = CertificateAuthority::create("other", SystemTime::now()).unwrap();
        let outsider = fetch(&asked(&here, other.to_pem().0, 9), |_, _| true).await;
        assert!(matches!(outsider, Err(FetchError::Connection(_))));
        for address in ["http://localhost/", "https://a@localhost/", "/keys", "", "ftp://localhost/"] {
            let rejected = fetch(&asked(address, &ca, 9), |_, _| true).await;
            assert!(matches!(rejected, Err(FetchError::Address)), "{address}");
        }
        // The server exits when a client sends nothing.
        let stream =
            connect_tls("localhost", port, Trust::Authorities(&ca).client_config(None).unwrap()).await.unwrap();
        assert_eq!(stream.get_ref().1.alpn_protocol(), None);
    }

    #[tokio::test]
    async fn credential_and_body_are_sent_but_redacted() {
        let (port, ca) = server().await;
        let address = format!("https://localhost:{port}/review");
        let [credential, broken, message] =
            [&b"credential"[..], b"a\nb", b"{}"].map(|text| Plaintext::new(text.to_vec()));
        let with = |bearer| FetchRequest { bearer: Some(bearer), message: Some(&message), ..asked(&address, &ca, 4) };
        assert_eq!(fetch(&with(&credential), |_, _| true).await.unwrap(), b"good");
        assert!(matches!(fetch(&with(&broken), |_, _| true).await, Err(FetchError::Credential)));
        assert_eq!(format!("{:?}", with(&credential)), format!("FetchRequest({address})"));
    }
}
