//! HTTPS requests for single documents, with size and time limits.

use std::fmt;
use std::time::Duration;

use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::uri::Scheme;
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode};
use hyper::body::Bytes;
use tokio::time::timeout;
use types::Plaintext;
use zeroize::Zeroizing;

use super::client::HttpClient;
use super::connector::Route;
use super::error::FetchError;
use super::trust::Trust;

const JSON: &str = "application/json";
/// The `Accept` header: JSON, plus the JWK Set media type (RFC 7517). Kubernetes serves its keys only with the latter.
const ACCEPTED_MEDIA_TYPES: &str = "application/json, application/jwk-set+json";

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
    pub max_bytes: usize,
    /// Timeout for the whole request, after the DNS lookup.
    pub limit: Duration,
}

impl fmt::Debug for FetchRequest<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FetchRequest({})", self.address)
    }
}

impl FetchRequest<'_> {
    fn request(&self) -> Result<Request<Bytes>, FetchError> {
        let mut request = Request::builder().uri(self.address).header(ACCEPT, ACCEPTED_MEDIA_TYPES);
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
        request.body(body).map_err(|_| FetchError::Address)
    }
}

/// Fetches a document.
pub async fn fetch(fetch_request: &FetchRequest<'_>, route: Route) -> Result<Vec<u8>, FetchError> {
    let request = fetch_request.request()?;
    let client = client_for(&request, fetch_request.trust, route).await?;
    let fetched = async {
        let response = client.send(request).await?;
        match response.status() {
            StatusCode::OK | StatusCode::CREATED => response.read_to_end(fetch_request.max_bytes).await,
            status => Err(FetchError::Status(status)),
        }
    };
    timeout(fetch_request.limit, fetched).await.map_err(|_| FetchError::Timeout)?
}

/// The content of a POST request.
#[derive(Debug)]
pub struct PostRequest {
    pub media_type: &'static str,
    /// Additional headers. Headers that contain credentials must be marked sensitive to keep them out of logs.
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl PostRequest {
    fn into_request(self, address: &str) -> Result<Request<Bytes>, FetchError> {
        let request = Request::post(address).header(CONTENT_TYPE, self.media_type).body(self.body);
        let mut request = request.map_err(|_| FetchError::Address)?;
        request.headers_mut().extend(self.headers);
        Ok(request)
    }
}

/// Posts a document to `address` within `limit`. Any 2xx status is a success.
pub async fn post(
    address: &str,
    trust: Trust<'_>,
    document: PostRequest,
    limit: Duration,
    route: Route,
) -> Result<(), FetchError> {
    let request = document.into_request(address)?;
    let client = client_for(&request, trust, route).await?;
    let status = timeout(limit, client.send(request)).await.map_err(|_| FetchError::Timeout)??.status();
    if status.is_success() { Ok(()) } else { Err(FetchError::Status(status)) }
}

/// Like [`post`], but returns the status and a body of up to `max_bytes`, even if the status is an error.
pub async fn post_and_read(
    address: &str,
    trust: Trust<'_>,
    document: PostRequest,
    max_bytes: usize,
    limit: Duration,
    route: Route,
) -> Result<(StatusCode, Vec<u8>), FetchError> {
    let request = document.into_request(address)?;
    let client = client_for(&request, trust, route).await?;
    let response = timeout(limit, client.read(request, max_bytes)).await.map_err(|_| FetchError::Timeout)??;
    Ok((response.status(), response.into_body().into()))
}

async fn client_for(request: &Request<Bytes>, trust: Trust<'_>, route: Route) -> Result<HttpClient, FetchError> {
    if request.uri().scheme() != Some(&Scheme::HTTPS) {
        return Err(FetchError::Address);
    }
    let client = HttpClient::new(request.uri(), trust.into(), route)?;
    client.resolve().await?;
    Ok(client)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::SystemTime;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    use super::*;
    use crate::connect_tls;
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
                    "/keys?a=b" | "/?a" => "HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\nkeys",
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

    fn fetch_request<'a>(address: &'a str, ca: &'a str, max_bytes: usize) -> FetchRequest<'a> {
        let limit = Duration::from_secs(30);
        FetchRequest { address, trust: Trust::Authorities(ca), bearer: None, message: None, max_bytes, limit }
    }

    #[tokio::test]
    async fn fetch_enforces_trust_and_limits() {
        let (port, ca) = server().await;
        let at = |path: &str| format!("https://localhost:{port}{path}");
        let get = async |path: &str, max_bytes: usize| {
            fetch(&fetch_request(&at(path), &ca, max_bytes), Route::default()).await
        };
        assert_eq!(get("/keys?a=b", 4).await.unwrap(), b"keys");
        assert_eq!(get("?a", 4).await.unwrap(), b"keys");
        assert_eq!(get("/jwks", 4).await.unwrap(), b"jwks");
        assert!(matches!(get("/keys?a=b", 3).await, Err(FetchError::Body)));
        assert!(matches!(get("/endless", 9).await, Err(FetchError::Body)));
        assert!(matches!(get("/moved", 9).await, Err(FetchError::Status(StatusCode::FOUND))));
        assert!(matches!(get("/other", 9).await, Err(FetchError::Http(_))));
        let post = async |path: &str| {
            let headers = HeaderMap::from_iter([(AUTHORIZATION, HeaderValue::from_static("Bearer token"))]);
            let document = PostRequest { media_type: "text/plain", headers, body: Bytes::from_static(b"") };
            post(&at(path), Trust::Authorities(&ca), document, Duration::from_secs(30), Route::default()).await
        };
        post("/taken").await.unwrap();
        assert!(matches!(post("/moved").await, Err(FetchError::Status(StatusCode::FOUND))));
        let here = at("/keys?a=b");
        let forbidden = fetch(
            &fetch_request(&here, &ca, 9),
            Route { egress: Some(Arc::new(move |_, address| address.port() != port)), ..Route::default() },
        )
        .await;
        assert!(matches!(forbidden, Err(FetchError::Forbidden)));

        let other = CertificateAuthority::create("other", SystemTime::now()).unwrap();
        let outsider = fetch(&fetch_request(&here, other.to_pem().0, 9), Route::default()).await;
        assert!(matches!(outsider, Err(FetchError::Connection(_))));
        for address in ["http://localhost/", "https://a@localhost/", "/keys", "", "ftp://localhost/"] {
            let rejected = fetch(&fetch_request(address, &ca, 9), Route::default()).await;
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
        let with =
            |bearer| FetchRequest { bearer: Some(bearer), message: Some(&message), ..fetch_request(&address, &ca, 4) };
        assert_eq!(fetch(&with(&credential), Route::default()).await.unwrap(), b"good");
        assert!(matches!(fetch(&with(&broken), Route::default()).await, Err(FetchError::Credential)));
        assert_eq!(format!("{:?}", with(&credential)), format!("FetchRequest({address})"));
    }
}
