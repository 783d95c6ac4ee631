//! The end of a client's certificate on the client port.
//!
//! TLS checks a certificate in the first handshake only. A connection may last longer than the certificate, and so may
//! the TLS session that a later connection resumes. So a session ends with its certificate ([`Sessions`]), and so does
//! a connection ([`Stay`]). The client is asked to leave a while before that: it finishes its calls, connects again,
//! and shows the certificate that it has by then. One that has ended is refused, see `refused`.
//!
//! rustls does not tell its session store which certificate a session belongs to. So each connection has a store of its
//! own over the common one, and the verifier of the same connection writes the end of the certificate there.
//!
//! The peer port does none of this. A cluster whose node certificates have ended goes on as long as its connections do.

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
use tokio::net::TcpStream;
use tokio::time::sleep;
use tokio_rustls::{Accept, TlsAcceptor};
use x509_parser::prelude::{ASN1Time, FromDer, X509Certificate};

use crate::client_cert::rejected::Refused;
use crate::tls::{ClientTrust, HTTP_1_1, OWN_H2, Port, ServerTls};

/// Longest pause between two looks at the clock, which may be set meanwhile.
const LOOK_EVERY: Duration = Duration::from_mins(10);
/// The end of what has no certificate.
const NEVER: u64 = u64::MAX;

const ENDED: &str = "The client certificate of this connection has expired. Connect again with a renewed one.";

/// Time in which a certificate is valid; `None` if it cannot be read.
pub(crate) fn validity(certificate: &CertificateDer<'_>) -> Option<RangeInclusive<SystemTime>> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let time = |time: ASN1Time| {
        let seconds = u64::try_from(time.timestamp()).unwrap_or(0);
        UNIX_EPOCH.checked_add(Duration::from_secs(seconds))
    };
    let validity = certificate.validity();
    Some(time(validity.not_before)?..=time(validity.not_after)?)
}

fn end_of(certificate: &CertificateDer<'_>) -> Option<SystemTime> {
    validity(certificate).map(|validity| *validity.end())
}

/// End of the certificate that stands behind one connection, in seconds since 1970. The verifier of the connection
/// writes it, or the session that the connection resumes.
#[derive(Debug)]
pub(crate) struct SessionEnd(AtomicU64);

impl Default for SessionEnd {
    fn default() -> Self {
        Self(AtomicU64::new(NEVER))
    }
}

impl SessionEnd {
    /// Takes the end of a certificate that was found good. One whose end cannot be read begins no session.
    pub(crate) fn set(&self, certificate: &CertificateDer<'_>) {
        let end = end_of(certificate).and_then(|end| end.duration_since(UNIX_EPOCH).ok());
        self.0.store(end.map_or(0, |end| end.as_secs()), Ordering::Relaxed);
    }

    /// Has the connection begin no session that another one could resume.
    pub(crate) fn begin_no_session(&self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

/// TLS sessions as one connection sees them: each is kept with the end of its certificate, and is gone `notice` before
/// that. A client that would resume it then makes a full handshake, in which its certificate is checked.
#[derive(Debug)]
pub(crate) struct Sessions {
    /// The sessions of all connections.
    pub(crate) all: Arc<dyn StoresServerSessions>,
    pub(crate) end: Arc<SessionEnd>,
    pub(crate) notice: Duration,
}

impl Sessions {
    /// The session without its end, unless that has come.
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

impl StoresServerSessions for Sessions {
    fn put(&self, key: Vec<u8>, mut value: Vec<u8>) -> bool {
        let end = self.end.0.load(Ordering::Relaxed);
        if end == 0 {
            // It would take the place of a session that can be resumed.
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

/// Accepts connections, each with sessions of its own end.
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

    /// Accepts a connection. One to a `retired` node cannot carry gRPC, but for clients that would hear the reason.
    pub(crate) fn accept(&self, stream: TcpStream, retired: bool) -> Accept<TcpStream> {
        let mut config = self.tls.of_connection(self.notice);
        if let Some(config) = Arc::get_mut(&mut config).filter(|_| retired) {
            config.alpn_protocols = vec![OWN_H2.to_vec(), HTTP_1_1.to_vec()];
        }
        TlsAcceptor::from(config).accept(stream)
    }
}

/// The time that a connection may last.
#[derive(Clone, Debug)]
pub(crate) struct Stay {
    /// End of the client's certificate; `None` for no end.
    end: Option<SystemTime>,
    /// Time at which the client is asked to leave.
    leave: Option<SystemTime>,
    /// Refusal of every request, for a certificate that could not be used from the beginning.
    refused: Option<Arc<Refused>>,
}

impl Stay {
    /// The stay of a connection that has just been made, by a caller who has shown `certificate`.
    pub(crate) fn of(port: Port, certificate: Option<&CertificateDer<'_>>, notice: Duration) -> Self {
        let certificate = certificate.filter(|_| port == Port::Client);
        Self::until(certificate.and_then(end_of), notice, SystemTime::now())
    }

    /// A client that connects during the notice has not renewed its certificate. It stays to the end: to send it away
    /// once more would not help.
    fn until(end: Option<SystemTime>, notice: Duration, now: SystemTime) -> Self {
        let early = end.and_then(|end| end.checked_sub(notice)).filter(|leave| *leave > now);
        Self { end, leave: early.or(end), refused: None }
    }

    /// The stay of a client whose certificate cannot be used. It ends with the first answer.
    pub(crate) const fn refused(refused: Arc<Refused>) -> Self {
        Self { end: None, leave: None, refused: Some(refused) }
    }

    /// Resolves when the client is to be asked to leave.
    pub(crate) async fn is_over(&self) {
        if let Some(refused) = &self.refused {
            return refused.told.notified().await;
        }
        let Some(leave) = self.leave else { return std::future::pending().await };
        while let Ok(left) = leave.duration_since(SystemTime::now())
            && !left.is_zero()
        {
            sleep(left.min(LOOK_EVERY)).await;
        }
    }

    /// Time that requests under way have once the client was asked to leave, by this or by a shutdown with its own
    /// `drain_timeout`.
    pub(crate) fn drain_timeout(&self, drain_timeout: Duration) -> Duration {
        let now = SystemTime::now();
        let end = self.end.filter(|_| self.leave.is_some_and(|leave| leave <= now));
        let left = end.and_then(|end| end.duration_since(now).ok()).unwrap_or_default();
        left.max(drain_timeout)
    }

    /// Serves requests by `inner` until the certificate has ended, and refuses them from then on.
    pub(crate) fn serve<S>(&self, inner: S) -> Staying<S> {
        Staying { stay: self.clone(), inner }
    }

    fn refusal<B>(&self, request: &Request<B>) -> Option<Response<Body>> {
        let text = match &self.refused {
            Some(refused) => {
                refused.told.notify_one();
                refused.text.clone()
            }
            None => {
                self.end.filter(|end| *end <= SystemTime::now())?;
                ENDED.to_owned()
            }
        };
        let content_type = request.headers().get(CONTENT_TYPE).map(HeaderValue::as_bytes);
        if content_type.is_some_and(|value| value.starts_with(b"application/grpc")) {
            return Some(tonic::Status::unauthenticated(text).into_http());
        }
        let mut answer = Response::new(Body::from(text));
        *answer.status_mut() = StatusCode::UNAUTHORIZED;
        answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
        Some(answer)
    }
}

/// The requests of a connection that does not outlive its client's certificate.
#[derive(Debug)]
pub(crate) struct Staying<S> {
    stay: Stay,
    inner: S,
}

impl<S, B> Service<Request<B>> for Staying<S>
where
    S: Service<Request<B>, Response = Response<Body>>,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Either<S::Future, Ready<Result<Response<Body>, S::Error>>>;

    fn call(&self, request: Request<B>) -> Self::Future {
        match self.stay.refusal(&request) {
            None => Either::Left(self.inner.call(request)),
            Some(refusal) => Either::Right(ready(Ok(refusal))),
        }
    }
}

#[cfg(test)]
mod tests;
