//! Enforces client certificate expiry on the client port.
//!
//! TLS checks a certificate only in the first handshake. Both the connection and its resumable TLS session can outlive
//! the certificate. Sessions ([`ExpiringSessionStore`]) and connections ([`ConnectionLifetime`]) are therefore made to
//! expire with their certificate. Shortly before expiry, the client is asked to disconnect. It finishes its calls,
//! reconnects and presents its current certificate, which is rejected if it has expired.
//!
//! rustls does not tell its session store which certificate a session belongs to. Each connection therefore has its own
//! wrapper around the shared store, in which the connection's verifier records the certificate's expiry.
//!
//! None of this applies to the peer port. A cluster whose node certificates have expired keeps running as long as its
//! connections stay open.

use std::future::{Ready, ready};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::body::Body;
use futures_util::future::Either;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Request, Response, StatusCode};
use hyper::service::Service;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::StoresServerSessions;
use tokio::time::sleep;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{Accept, LazyConfigAcceptor, TlsAcceptor};
use x509_parser::prelude::{ASN1Time, FromDer, X509Certificate};

use crate::client_cert::rejected::CertificateRejection;
use crate::join::JOIN;
use crate::tls::{CONCLAVE_H2, ClientTrust, HTTP_1_1, Port, ServerTls};
use crate::transport::Socket;

/// Maximum sleep between checks of the wall clock, which may be adjusted in the meantime.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_mins(10);
/// The expiry of a connection without a client certificate.
const NEVER: u64 = u64::MAX;

const EXPIRED_MESSAGE: &str =
    "The client certificate of this connection has expired. Reconnect with a renewed certificate.";

/// Returns the validity period of a certificate, or `None` if it cannot be parsed.
pub(crate) fn validity(certificate: &CertificateDer<'_>) -> Option<RangeInclusive<SystemTime>> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let time = |time: ASN1Time| {
        let seconds = u64::try_from(time.timestamp()).unwrap_or(0);
        UNIX_EPOCH.checked_add(Duration::from_secs(seconds))
    };
    let validity = certificate.validity();
    Some(time(validity.not_before)?..=time(validity.not_after)?)
}

fn not_after(certificate: &CertificateDer<'_>) -> Option<SystemTime> {
    validity(certificate).map(|validity| *validity.end())
}

/// The expiry of a connection's client certificate, in seconds since the Unix epoch. It is set by the connection's
/// verifier or copied from the resumed session.
#[derive(Debug)]
pub(crate) struct SessionExpiry(AtomicU64);

impl Default for SessionExpiry {
    fn default() -> Self {
        Self(AtomicU64::new(NEVER))
    }
}

impl SessionExpiry {
    /// Records the expiry of a verified certificate. If the certificate cannot be parsed, no session is stored.
    pub(crate) fn set(&self, certificate: &CertificateDer<'_>) {
        let end = not_after(certificate).and_then(|end| end.duration_since(UNIX_EPOCH).ok());
        self.0.store(end.map_or(0, |end| end.as_secs()), Ordering::Relaxed);
    }

    /// Prevents the connection from storing a resumable session.
    pub(crate) fn disable_resumption(&self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

/// One connection's view of the TLS session store. Each session is stored with its certificate's expiry time, and
/// cannot be resumed once that time is less than `notice` away. The client then performs a full handshake, in which its
/// certificate is verified.
#[derive(Debug)]
pub(crate) struct ExpiringSessionStore {
    /// The store shared by all connections.
    pub(crate) all: Arc<dyn StoresServerSessions>,
    pub(crate) end: Arc<SessionExpiry>,
    pub(crate) notice: Duration,
}

impl ExpiringSessionStore {
    /// Strips the expiry from a stored session. Returns `None` if the session is no longer resumable.
    fn open(&self, mut kept: Vec<u8>) -> Option<Vec<u8>> {
        let end = kept.split_off(kept.len().checked_sub(size_of::<u64>())?);
        let end = u64::from_be_bytes(end.try_into().ok()?);
        if UnixTime::now().as_secs().saturating_add(self.notice.as_secs()) >= end {
            return None;
        }
        self.end.0.store(end, Ordering::Relaxed);
        Some(kept)
    }
}

impl StoresServerSessions for ExpiringSessionStore {
    fn put(&self, key: Vec<u8>, mut value: Vec<u8>) -> bool {
        let end = self.end.0.load(Ordering::Relaxed);
        if end == 0 {
            // Storing a session that cannot be resumed would evict one that can.
            return false;
        }
        value.extend(end.to_be_bytes());
        self.all.put(key, value)
    }

    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.open(self.all.get(key)?)
    }

    fn take(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.open(self.all.take(key)?)
    }

    fn can_cache(&self) -> bool {
        self.all.can_cache()
    }
}

/// A TLS acceptor that tracks session expiry per connection.
#[derive(Debug)]
pub(crate) struct Acceptor {
    tls: ServerTls,
    notice: Duration,
}

impl Acceptor {
    pub(crate) fn new(tls: &ServerTls, notice: Duration) -> Self {
        Self { tls: tls.clone(), notice }
    }

    /// See [`ServerTls::trust`].
    pub(crate) fn trust(&self) -> ClientTrust {
        self.tls.trust()
    }

    /// Accepts a connection. A `retired` node does not negotiate standard HTTP/2, so only Conclave's own clients, which
    /// understand the rejection, can use gRPC.
    pub(crate) fn accept(&self, stream: Socket, retired: bool) -> Accept<Socket> {
        let mut config = self.tls.for_connection(self.notice);
        if let Some(config) = Arc::get_mut(&mut config).filter(|_| retired) {
            config.alpn_protocols = vec![CONCLAVE_H2.to_vec(), HTTP_1_1.to_vec()];
        }
        TlsAcceptor::from(config).accept(stream)
    }

    /// Accepts a connection on a peer port that also serves joining nodes.
    pub(crate) async fn accept_peer_or_joining(&self, stream: Socket) -> std::io::Result<TlsStream<Socket>> {
        let start = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), stream).await?;
        let is_joining = start.client_hello().alpn().is_some_and(|mut offered| offered.any(|name| name == JOIN));
        let joining = is_joining.then(|| self.tls.for_joining_node()).flatten();
        start.into_stream(joining.unwrap_or_else(|| self.tls.for_connection(self.notice))).await
    }
}

/// How long a connection may stay open.
#[derive(Clone, Debug)]
pub(crate) struct ConnectionLifetime {
    /// Expiry of the client certificate, if any.
    end: Option<SystemTime>,
    /// When the client is asked to disconnect.
    leave: Option<SystemTime>,
    /// Set if the certificate was already unusable at the handshake. Every request is then rejected.
    refused: Option<Arc<CertificateRejection>>,
}

impl ConnectionLifetime {
    /// Returns the lifetime of a new connection whose client presented `certificate`.
    pub(crate) fn of(port: Port, certificate: Option<&CertificateDer<'_>>, notice: Duration) -> Self {
        let certificate = certificate.filter(|_| port == Port::Client);
        Self::until(certificate.and_then(not_after), notice, SystemTime::now())
    }

    /// A client that connects within the notice period has not renewed its certificate. Asking it to disconnect again
    /// would not help, so it may stay connected until the certificate expires.
    fn until(end: Option<SystemTime>, notice: Duration, now: SystemTime) -> Self {
        let early = end.and_then(|end| end.checked_sub(notice)).filter(|leave| *leave > now);
        Self { end, leave: early.or(end), refused: None }
    }

    /// Returns the lifetime of a connection with an unusable certificate. It closes after the first response.
    pub(crate) const fn refused(refused: Arc<CertificateRejection>) -> Self {
        Self { end: None, leave: None, refused: Some(refused) }
    }

    /// Resolves when the client should be asked to disconnect.
    pub(crate) async fn drain_due(&self) {
        if let Some(rejected) = &self.refused {
            return rejected.notified.notified().await;
        }
        let Some(leave) = self.leave else { return std::future::pending().await };
        sleep_until(leave).await;
    }

    /// Returns how long in-flight requests may take once draining starts. This is at least `drain_timeout`. If the
    /// notice period has begun, it extends until the certificate expires.
    pub(crate) fn drain_timeout(&self, drain_timeout: Duration) -> Duration {
        let now = SystemTime::now();
        let end = self.end.filter(|_| self.leave.is_some_and(|leave| leave <= now));
        let left = end.and_then(|end| end.duration_since(now).ok()).unwrap_or_default();
        left.max(drain_timeout)
    }

    /// Wraps `inner` so that requests are rejected once the certificate has expired.
    pub(crate) fn serve<S>(&self, inner: S) -> ExpiryService<S> {
        ExpiryService { stay: self.clone(), inner }
    }

    fn rejection<B>(&self, request: &Request<B>) -> Option<Response<Body>> {
        let text = match &self.refused {
            Some(rejected) => {
                rejected.notified.notify_one();
                rejected.text.clone()
            }
            None => {
                self.end.filter(|end| *end <= SystemTime::now())?;
                EXPIRED_MESSAGE.to_owned()
            }
        };
        let content_type = request.headers().get(CONTENT_TYPE).map(HeaderValue::as_bytes);
        if content_type.is_some_and(|value| value.starts_with(b"application/grpc")) {
            return Some(tonic::Status::unauthenticated(text).into_http());
        }
        let mut response = Response::new(Body::from(text));
        *response.status_mut() = StatusCode::UNAUTHORIZED;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
        Some(response)
    }
}

/// Sleeps until the system clock, which may jump, reaches `time`.
pub(super) async fn sleep_until(time: SystemTime) {
    while let Ok(left) = time.duration_since(SystemTime::now())
        && !left.is_zero()
    {
        sleep(left.min(CLOCK_CHECK_INTERVAL)).await;
    }
}

/// A service that rejects requests once the connection's client certificate has expired.
#[derive(Debug)]
pub(crate) struct ExpiryService<S> {
    stay: ConnectionLifetime,
    inner: S,
}

impl<S, B> Service<Request<B>> for ExpiryService<S>
where
    S: Service<Request<B>, Response = Response<Body>>,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Either<S::Future, Ready<Result<Response<Body>, S::Error>>>;

    fn call(&self, request: Request<B>) -> Self::Future {
        match self.stay.rejection(&request) {
            None => Either::Left(self.inner.call(request)),
            Some(rejection) => Either::Right(ready(Ok(rejection))),
        }
    }
}

#[cfg(test)]
mod tests;
