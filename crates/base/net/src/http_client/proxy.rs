//! HTTP proxy support, configured by `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY`.
//!
//! hyper-util's [`Matcher`] parses the values, but does not read the environment: it would prefer the uppercase names,
//! and connect directly if a value is invalid.

use std::future::ready;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use std::{fmt, io};

use futures_util::TryFutureExt;
use futures_util::future::BoxFuture;
use http::header::{PROXY_AUTHORIZATION, USER_AGENT};
use http::uri::Scheme;
use http::{HeaderMap, HeaderValue, Uri};
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use tokio::time::timeout;
use tower::{ServiceExt, service_fn};
use zeroize::Zeroizing;

use super::client::PRODUCT;
use super::connector::{Route, Stream, connect_tls};
use super::error::FetchError;
use super::origin::Origin;
use super::trust::Trust;

/// Timeout for resolving the host of a proxied request. Networks that require a proxy often drop external DNS queries.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
/// Stands for an address that only the proxy knows. It is in the discard prefix, so it is neither forbidden nor in an
/// allowed network, and the egress rules decide by the host's name alone.
const UNKNOWN_ADDRESS: Ipv6Addr = Ipv6Addr::new(0x100, 0, 0, 0, 0, 0, 0, 1);
/// The loopback interface, in the syntax of `NO_PROXY`.
const LOOPBACK: &str = "localhost,127.0.0.0/8,::1";

/// The proxy settings of a process. The default is no proxy.
#[derive(Clone, Default)]
pub struct Proxies {
    http: Option<Setting>,
    https: Option<Setting>,
    bypass: String,
    excludes_loopback: bool,
}

#[derive(Clone)]
struct Setting {
    variable: &'static str,
    /// May contain a password.
    url: Zeroizing<String>,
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
        let setting = |variable: &'static str| read(variable).map(|url| Setting { variable, url: Zeroizing::new(url) });
        Self {
            http: setting("HTTP_PROXY").or_else(|| setting("ALL_PROXY")),
            https: setting("HTTPS_PROXY").or_else(|| setting("ALL_PROXY")),
            bypass: read("NO_PROXY").unwrap_or_default(),
            excludes_loopback: false,
        }
    }

    /// Exempts plaintext requests, whose secrets the proxy could read, and the loopback interface: permission to reach
    /// this machine's is no permission to reach the proxy's.
    #[must_use]
    pub fn remote_https_only(self) -> Self {
        Self { http: None, bypass: format!("{},{LOOPBACK}", self.bypass), excludes_loopback: true, ..self }
    }

    /// Selects the proxy for a request. An invalid setting is an error, so that a typo cannot bypass the proxy.
    pub(crate) fn select(&self, uri: &Uri, origin: &Origin) -> Result<Option<Proxy>, FetchError> {
        let setting = if origin.is_tls { &self.https } else { &self.http };
        let Some(Setting { variable, url }) = setting.as_ref().filter(|_| !self.bypasses(uri, origin.port)) else {
            return Ok(None);
        };
        let intercept = Matcher::builder().all(url.trim()).build_lossy().intercept(uri);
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
            || Matcher::builder().all("http://proxy").no(entries.join(",")).build_lossy().intercept(uri).is_none()
    }
}

/// The proxy for one server.
#[derive(Debug)]
pub(crate) struct Proxy {
    origin: Origin,
    /// Marked as sensitive, so `Debug` omits it.
    pub(crate) authorization: Option<HeaderValue>,
}

impl Proxy {
    /// Connects to the proxy, and opens a tunnel if `target` uses TLS. The proxy's own address is not checked, because
    /// only the owner of the process can set it.
    pub(super) async fn connect(&self, target: &Origin) -> io::Result<Box<dyn Stream>> {
        let stream = Box::pin(self.open()).await.map_err(|error| match error {
            FetchError::Connection(error) => self.error(error.kind(), format_args!("is unreachable: {error}")),
            other => self.error(io::ErrorKind::InvalidInput, format_args!("is unusable: {other}")),
        })?;
        if target.is_tls { self.tunnel(stream, target).await } else { Ok(stream) }
    }

    async fn open(&self) -> Result<Box<dyn Stream>, FetchError> {
        let Origin { host, port, is_tls } = &self.origin;
        if *is_tls {
            return Ok(Box::new(connect_tls(host, *port, Trust::of(None).client_config(None)?).await?));
        }
        let addresses = self.origin.resolve().await.map_err(FetchError::Connection)?;
        Ok(Box::new(dial::connect(&addresses).await.map_err(FetchError::Connection)?))
    }

    /// Turns a connection to the proxy into a tunnel to `target`.
    async fn tunnel(&self, stream: Box<dyn Stream>, target: &Origin) -> io::Result<Box<dyn Stream>> {
        let destination = format!("https://{target}").parse::<Uri>().map_err(io::Error::other)?;
        let mut headers = HeaderMap::from_iter([(USER_AGENT, HeaderValue::from_static(PRODUCT))]);
        if let Some(authorization) = &self.authorization {
            headers.insert(PROXY_AUTHORIZATION, authorization.clone());
        }
        let tunnel = send_connect(stream, destination, headers).await;
        tunnel.map_err(|error| self.error(io::ErrorKind::Other, format_args!("did not connect to {target}: {error}")))
    }

    fn error(&self, kind: io::ErrorKind, what: fmt::Arguments<'_>) -> io::Error {
        io::Error::new(kind, format!("the proxy {} {what}", self.origin))
    }
}

/// The future is boxed, because the compiler cannot prove that an `async fn` with these types is `Send`.
fn send_connect(
    stream: Box<dyn Stream>,
    destination: Uri,
    headers: HeaderMap,
) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
    // `Tunnel` gets a connection that is already open, so it needs no address for the proxy.
    let mut stream = Some(TokioIo::new(stream));
    let connector = service_fn(move |_: Uri| ready(stream.take().ok_or("the connection is already in use")));
    let tunnel = Tunnel::new(Uri::default(), connector).with_headers(headers).oneshot(destination);
    Box::pin(tunnel.map_ok(TokioIo::into_inner).map_err(io::Error::other))
}

/// Applies the egress rules to a server that a proxy will connect to, and returns the target to ask the proxy for.
///
/// The proxy may choose any of the host's addresses, so all of them must be allowed. If the host is allowed only because
/// of its address, the proxy is given that address, since its own lookup could return another. A host that only the
/// proxy can resolve must be allowed by name and use TLS, which rules out cloud metadata services.
pub(super) async fn tunnel_target(server: &Origin, route: &Route) -> Result<Origin, FetchError> {
    let allows = |address: SocketAddr| route.allows(&server.host, address);
    // Rules that accept the unspecified address accept every address.
    if allows((Ipv4Addr::UNSPECIFIED, server.port).into()) {
        return Ok(server.clone());
    }
    let is_localhost =
        server.host.trim_end_matches('.').rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case("localhost"));
    let is_allowed_by_name = allows((UNKNOWN_ADDRESS, server.port).into()) && !is_localhost;
    // The bypass list cannot recognize an ordinary name that resolves to a loopback address.
    let is_usable =
        |address: &SocketAddr| allows(*address) && !(route.proxies.excludes_loopback && address.ip().is_loopback());
    let addresses = timeout(LOOKUP_TIMEOUT, server.resolve()).await.ok().and_then(Result::ok).unwrap_or_default();
    match addresses.first() {
        _ if !addresses.iter().all(is_usable) => Err(FetchError::Forbidden),
        Some(_) if is_allowed_by_name || is_localhost => Ok(server.clone()),
        None if is_allowed_by_name && server.is_tls => Ok(server.clone()),
        Some(address) if server.is_tls => Ok(Origin { host: address.ip().to_string(), ..server.clone() }),
        _ => Err(FetchError::Forbidden),
    }
}

#[cfg(test)]
mod tests {
    use std::error::Error;
    use std::sync::Arc;
    use std::time::SystemTime;

    use http::Request;
    use hyper::body::Bytes;
    use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    use super::*;
    use crate::pki::CertificateAuthority;
    use crate::tls::client_port_server_config;
    use crate::{StreamingResponse, send_request};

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
        let route = Route { proxies, egress: Some(Arc::new(move |_, _| is_allowed)), connect_timeout: None };
        let trust = if ca.is_empty() { Trust::System { thumbprints: &["00".into()] } } else { Trust::Authorities(ca) };
        send_request(Request::get(url).body(Bytes::new()).unwrap(), trust, route).await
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
    fn all_proxy_applies_to_schemes_without_their_own_variable() {
        let variables = [("ALL_PROXY", "all:1"), ("HTTP_PROXY", "plain:2")];
        assert_eq!(selected(&variables, "https://store.test/").unwrap().as_deref(), Some("all:1"));
        assert_eq!(selected(&variables, "http://store.test/").unwrap().as_deref(), Some("plain:2"));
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
        assert!(cause.starts_with("the proxy 127.0.0.1:"), "{cause}");
        assert!(cause.ends_with("store.test:443: tunnel error: proxy authorization required"), "{cause}");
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
    async fn unresolvable_host_needs_tls_and_an_allowed_name() {
        // The NUL fails the lookup before any DNS query is sent.
        let is_allowed = async |host: &str, is_tls, rule: fn(&str, SocketAddr) -> bool| {
            let route = Route { egress: Some(Arc::new(rule)), ..Route::default() };
            tunnel_target(&Origin { host: host.to_owned(), port: 443, is_tls }, &route).await.is_ok()
        };
        let unrestricted = |_: &str, address: SocketAddr| !types::address::is_forbidden_destination(address.ip());
        assert!(is_allowed("store\0test", true, unrestricted).await);
        assert!(!is_allowed("store\0test", false, unrestricted).await);
        assert!(!is_allowed("store\0.localhost", true, unrestricted).await);
        assert!(!is_allowed("store\0test", true, |host, _| host == "other.test").await);
        assert!(!is_allowed("store\0test", true, |_, address| address.ip() == Ipv4Addr::new(10, 0, 0, 1)).await);
    }

    #[test]
    fn service_route_exempts_plaintext_and_loopback() {
        let proxies = proxies(&[("HTTPS_PROXY", "proxy:1"), ("HTTP_PROXY", "proxy:1"), ("NO_PROXY", "inside.test")]);
        let proxies = proxies.remote_https_only();
        for (url, is_used) in [
            ("https://idp.test/", true),
            ("https://inside.test/", false),
            ("http://idp.test/", false),
            ("https://localhost/", false),
            ("https://127.0.0.2/", false),
            ("https://[::1]/", false),
        ] {
            let uri = url.parse().unwrap();
            assert_eq!(proxies.select(&uri, &Origin::of(&uri).unwrap()).unwrap().is_some(), is_used, "{url}");
        }
    }

    #[tokio::test]
    async fn service_route_never_tunnels_to_loopback() {
        let proxies = Proxies::default().remote_https_only();
        let egress = |_: &str, address: SocketAddr| address.ip().is_loopback();
        let route = Route { proxies, egress: Some(Arc::new(egress)), connect_timeout: None };
        let server = Origin { host: "127.0.0.1".to_owned(), port: 443, is_tls: true };
        assert!(matches!(tunnel_target(&server, &route).await, Err(FetchError::Forbidden)));
    }

    #[tokio::test]
    async fn reachable_host_is_proxied_unless_listed_in_no_proxy() {
        let (server, _) = listen().await;
        let (proxy, proxy_url) = listen().await;
        let url = format!("https://{}/", server.local_addr().unwrap());
        for (bypass, expected) in [("other.test", "proxy"), ("127.0.0.1", "server")] {
            let proxies = proxies(&[("HTTPS_PROXY", &proxy_url), ("NO_PROXY", bypass)]);
            let request = Request::get(&url).body(Bytes::new()).unwrap();
            let trust = Trust::System { thumbprints: &["00".into()] };
            let sending = Box::pin(send_request(request, trust, Route { proxies, ..Route::default() }));

            let contacted = tokio::select! {
                _ = server.accept() => "server",
                _ = proxy.accept() => "proxy",
                response = sending => panic!("nobody was contacted: {response:?}"),
            };
            assert_eq!(contacted, expected, "NO_PROXY={bypass}");
        }
    }

    #[tokio::test]
    async fn proxy_is_asked_for_the_checked_address() {
        let egress = |_: &str, address: SocketAddr| address.ip().is_loopback();
        let route = Route { egress: Some(Arc::new(egress)), ..Route::default() };
        // The resolver expands this spelling without a DNS query.
        let server = Origin { host: "127.1".to_owned(), port: 443, is_tls: true };
        assert_eq!(tunnel_target(&server, &route).await.unwrap().host, "127.0.0.1");
    }
}
