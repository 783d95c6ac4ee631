//! HTTP proxy support, configured by `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use std::{fmt, io};

use http::header::{HOST, PROXY_AUTHORIZATION};
use http::uri::Scheme;
use http::{HeaderValue, Request, Uri};
use http_body_util::Empty;
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use tokio::net::lookup_host;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use zeroize::Zeroizing;

use crate::http_client::buffered::{FetchError, Trust, connect_allowed};
use crate::http_client::streaming::{Origin, Stream};

/// Timeout for resolving the host of a proxied request. Networks that require a proxy often drop external DNS queries.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The proxy settings of a process. The default is no proxy.
#[derive(Clone, Default)]
pub struct Proxies {
    /// A proxy URL may contain a password.
    http: Option<Zeroizing<String>>,
    https: Option<Zeroizing<String>>,
    bypass: String,
}

impl fmt::Debug for Proxies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Proxies").field("bypass", &self.bypass).finish_non_exhaustive()
    }
}

impl Proxies {
    /// Reads the environment of this process.
    pub fn from_env() -> Self {
        Self::from_variables(|name| std::env::var_os(name).map(|value| value.to_string_lossy().into_owned()))
    }

    /// Reads the settings from `variable`. The lowercase name takes precedence, as in curl and the AWS CLI.
    pub fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Self {
        let read = |name: &str| {
            variable(&name.to_ascii_lowercase()).or_else(|| variable(name)).filter(|value| !value.is_empty())
        };
        Self {
            http: read("HTTP_PROXY").map(Zeroizing::new),
            https: read("HTTPS_PROXY").map(Zeroizing::new),
            bypass: read("NO_PROXY").unwrap_or_default(),
        }
    }

    /// Selects the proxy for a request. An invalid setting is an error and never falls back to a direct connection.
    pub(crate) fn select(&self, uri: &Uri, origin: &Origin) -> Result<Option<Proxy>, FetchError> {
        let (variable, url) = if origin.is_tls { ("HTTPS_PROXY", &self.https) } else { ("HTTP_PROXY", &self.http) };
        let Some(url) = url.as_ref().filter(|_| !self.bypasses(uri, origin.port)) else { return Ok(None) };
        let intercept = Matcher::builder().all(url.trim()).build().intercept(uri);
        let is_http = |proxy: &Intercept| [Some(&Scheme::HTTP), Some(&Scheme::HTTPS)].contains(&proxy.uri().scheme());
        let proxy = intercept.filter(is_http).and_then(|proxy| {
            Some(Proxy { origin: Origin::of(proxy.uri()).ok()?, authorization: proxy.basic_auth().cloned() })
        });
        let invalid = || format!("{variable} is not a URL of the form http://[USER:PASSWORD@]HOST[:PORT]");
        proxy.map(Some).ok_or_else(|| FetchError::Connection(io::Error::new(io::ErrorKind::InvalidInput, invalid())))
    }

    fn bypasses(&self, uri: &Uri, port: u16) -> bool {
        // The matcher supports neither `host:port` nor `*.domain`, and applies `*` to host names only.
        let suffix = format!(":{port}");
        let entries = self.bypass.split(',').map(str::trim).map(|entry| {
            let entry = entry.strip_suffix(&suffix).unwrap_or(entry).trim_matches(['[', ']']);
            entry.strip_prefix("*.").unwrap_or(entry)
        });
        let entries: Vec<_> = entries.collect();
        entries.contains(&"*")
            || Matcher::builder().all("http://proxy").no(entries.join(",")).build().intercept(uri).is_none()
    }
}

/// The proxy for one request.
pub(crate) struct Proxy {
    origin: Origin,
    pub(crate) authorization: Option<HeaderValue>,
}

impl Proxy {
    /// Connects to the proxy. Its address is not checked, because only the owner of the process can set it.
    pub(crate) async fn connect(&self) -> Result<Box<dyn Stream>, FetchError> {
        let connect = async {
            let socket = connect_allowed(&self.origin.host, self.origin.port, |_, _| true).await?;
            self.origin.secure(Box::new(socket), Trust::System { thumbprints: &[] }).await
        };
        connect.await.map_err(|error| match error {
            FetchError::Connection(error) => self.error(error.kind(), format_args!("is unreachable: {error}")),
            other => other,
        })
    }

    /// Turns a connection to the proxy into a tunnel to `target`.
    pub(crate) async fn tunnel(&self, stream: Box<dyn Stream>, target: &Origin) -> Result<Box<dyn Stream>, FetchError> {
        let broken =
            |error: hyper::Error| self.error(io::ErrorKind::Other, format_args!("failed to open a tunnel: {error}"));
        let mut request = Request::connect(target.to_string()).header(HOST, target.to_string());
        if let Some(authorization) = &self.authorization {
            request = request.header(PROXY_AUTHORIZATION, authorization);
        }
        let request = request.body(Empty::<Bytes>::new()).map_err(|_| FetchError::Address)?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(broken)?;
        let _connection = AbortOnDropHandle::new(tokio::spawn(connection.with_upgrades()));
        let response = sender.send_request(request).await.map_err(broken)?;
        let status = response.status();
        if !status.is_success() {
            let kind = if status.is_client_error() { io::ErrorKind::PermissionDenied } else { io::ErrorKind::Other };
            return Err(self.error(kind, format_args!("refused a tunnel to {target}: {status}")));
        }
        Ok(Box::new(TokioIo::new(hyper::upgrade::on(response).await.map_err(broken)?)))
    }

    fn error(&self, kind: io::ErrorKind, what: fmt::Arguments<'_>) -> FetchError {
        FetchError::Connection(io::Error::new(kind, format!("the proxy {} {what}", self.origin)))
    }
}

/// Applies the egress check to a target that a proxy will connect to.
///
/// The proxy may choose any of the host's addresses, so all of them must be allowed. A host that only the proxy can
/// resolve is accepted if the request uses TLS: cloud metadata services use plaintext, so certificate verification
/// rules them out.
pub(crate) async fn check_target(
    target: &Origin,
    may_reach: impl Fn(&str, SocketAddr) -> bool,
) -> Result<(), FetchError> {
    // A caller that accepts the unspecified address accepts every address.
    if may_reach(&target.host, (Ipv4Addr::UNSPECIFIED, target.port).into()) {
        return Ok(());
    }
    let is_allowed = match timeout(LOOKUP_TIMEOUT, lookup_host((target.host.as_str(), target.port))).await {
        Ok(Ok(mut addresses)) => addresses.all(|address| may_reach(&target.host, address)),
        Ok(Err(_)) | Err(_) => target.is_tls,
    };
    if is_allowed { Ok(()) } else { Err(FetchError::Forbidden) }
}

#[cfg(test)]
mod tests {
    use std::error::Error;
    use std::time::SystemTime;

    use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    use super::*;
    use crate::pki::CertificateAuthority;
    use crate::tls::client_port_server_config;
    use crate::{Route, StreamingResponse, send_request_via};

    fn proxies(variables: &[(&str, &str)]) -> Proxies {
        Proxies::from_variables(|name| variables.iter().find(|(key, _)| *key == name).map(|pair| pair.1.to_owned()))
    }

    fn selected(variables: &[(&str, &str)], url: &str) -> Result<Option<String>, FetchError> {
        let uri = url.parse().unwrap();
        Ok(proxies(variables).select(&uri, &Origin::of(&uri).unwrap())?.map(|proxy| proxy.origin.to_string()))
    }

    async fn head(stream: &mut (impl AsyncRead + Unpin)) -> String {
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap());
        }
        String::from_utf8(head).unwrap()
    }

    async fn get(url: &str, proxy: &str, ca: &str, is_allowed: bool) -> Result<StreamingResponse, FetchError> {
        let proxies = proxies(&[("HTTPS_PROXY", proxy), ("HTTP_PROXY", proxy)]);
        let route = Route { trust: Trust::Authorities(ca), proxies: &proxies, stall_timeout: Duration::from_mins(1) };
        send_request_via(Request::get(url).body(Bytes::new()).unwrap(), route, |_, _| is_allowed).await
    }

    async fn listen() -> (TcpListener, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://user:p%40ss@{}", listener.local_addr().unwrap());
        (listener, url)
    }

    #[test]
    fn proxy_depends_on_scheme_and_bypass_list() {
        let both = [("HTTPS_PROXY", "upper:1"), ("https_proxy", "lower:2"), ("HTTP_PROXY", "http://plain")];
        assert_eq!(selected(&both, "https://store.test/").unwrap().as_deref(), Some("lower:2"));
        assert_eq!(selected(&both, "http://store.test/").unwrap().as_deref(), Some("plain:80"));
        assert_eq!(selected(&both[..2], "http://store.test/").unwrap(), None);
        for (bypass, url, is_direct) in [
            ("other.test, store.test", "https://bucket.store.test/", true),
            ("*.store.test", "https://bucket.store.test/", true),
            ("store.test", "https://mystore.test/", false),
            ("store.test:9000", "https://store.test:9000/", true),
            ("store.test:9000", "https://store.test/", false),
            ("192.0.2.0/24", "https://192.0.2.7/", true),
            ("[::1]:9000", "https://[::1]:9000/", true),
            ("*", "https://192.0.2.7/", true),
        ] {
            let proxy = selected(&[("HTTPS_PROXY", "proxy:1"), ("NO_PROXY", bypass)], url).unwrap();
            assert_eq!(proxy.is_none(), is_direct, "{bypass} {url}");
        }
    }

    #[test]
    fn invalid_proxy_error_omits_password() {
        for url in ["socks5://user:hunter2@proxy:1080", "http://user:hunter2 @proxy", "ftp://proxy"] {
            let error = format!("{:?}", selected(&[("HTTPS_PROXY", url)], "https://store.test/").unwrap_err());
            assert!(error.contains("HTTPS_PROXY") && !error.contains("hunter2"), "{error}");
            assert!(!format!("{:?}", proxies(&[("HTTPS_PROXY", url)])).contains("hunter2"));
        }
    }

    #[tokio::test]
    async fn https_tunnel_hides_proxy_password_from_target() {
        let authority = CertificateAuthority::create("store", SystemTime::now()).unwrap();
        let own = authority.issue_server(&["store.test".to_owned()], SystemTime::now()).unwrap();
        let (ca, _) = authority.to_pem();
        let tls = client_port_server_config(ca, &own.certificate, &own.key).unwrap();
        let (listener, proxy) = listen().await;
        let serve = async {
            let mut socket = listener.accept().await.unwrap().0;
            let outer = head(&mut socket).await;
            socket.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            let mut stream = TlsAcceptor::from(tls.for_connection(Duration::ZERO)).accept(socket).await.unwrap();
            let inner = head(&mut stream).await;
            stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
            stream.flush().await.unwrap();
            (outer, inner, stream)
        };
        let ((outer, inner, _open), response) =
            tokio::join!(Box::pin(serve), Box::pin(get("https://store.test/a", &proxy, ca, true)));
        assert_eq!(response.unwrap().status(), 204);
        assert!(outer.starts_with("CONNECT store.test:443 ") && outer.contains("Basic dXNlcjpwQHNz"), "{outer}");
        assert!(inner.starts_with("GET /a ") && !inner.contains("Basic"), "{inner}");
    }

    #[tokio::test]
    async fn http_is_forwarded_and_tunnel_errors_name_proxy() {
        let (listener, proxy) = listen().await;
        let refuse = async || {
            let mut socket = listener.accept().await.unwrap().0;
            let head = head(&mut socket).await;
            socket.write_all(b"HTTP/1.1 407 Who\r\ncontent-length: 0\r\n\r\n").await.unwrap();
            head
        };
        let (head, response) = tokio::join!(refuse(), get("http://store.test/a?b", &proxy, "", true));
        assert!(head.starts_with("GET http://store.test/a?b ") && head.contains("Basic dXNlcjpwQHNz"), "{head}");
        assert_eq!(response.unwrap().status(), 407);

        let (_, response) = tokio::join!(refuse(), get("https://store.test/", &proxy, "", true));
        let cause = response.unwrap_err().source().unwrap().to_string();
        assert!(cause.starts_with("the proxy 127.0.0.1:") && cause.contains("store.test:443: 407"), "{cause}");
    }

    #[tokio::test]
    async fn proxy_does_not_bypass_the_egress_check() {
        let (listener, proxy) = listen().await;
        let port = listener.local_addr().unwrap().port();
        for url in [format!("http://localhost:{port}/"), format!("https://127.0.0.1:{port}/")] {
            assert!(matches!(get(&url, &proxy, "", false).await, Err(FetchError::Forbidden)), "{url}");
        }
    }

    #[tokio::test]
    async fn unresolvable_host_needs_tls() {
        // The NUL fails the lookup before any DNS query is sent.
        let target = |is_tls| Origin { host: "store\0test".to_owned(), port: 443, is_tls };
        let guard = |_: &str, address: SocketAddr| !address.ip().is_unspecified();
        check_target(&target(true), guard).await.unwrap();
        assert!(matches!(check_target(&target(false), guard).await, Err(FetchError::Forbidden)));
    }
}
