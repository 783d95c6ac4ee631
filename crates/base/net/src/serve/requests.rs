//! Serves the requests of an established connection, and decides when to close it.

use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use axum::body::Body;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, sleep, timeout};

use super::admission::{TurnBacklog, Turns};
use super::backpressure::{SendBudgetExhausted, SendQueue};
use super::coalesce::CoalescingStream;
use super::inbox::{Inbox, Portion};
use super::lingering_close::{ReturnOnDrop, lingering_close};
use super::overflow::MovableStream;
use super::{ConnectionInfo, Established, Listener};
use crate::client_cert::expiring_soon::InUse;
use crate::client_cert::expiry::{ConnectionLifetime, validity};
use crate::liveness::{Monitor, MonitoredStream};
use crate::peer_handshake::PeerAuthentication;
use crate::tls::{CONCLAVE_H2, ClientTrust, H2, Port};

/// How often to check that a peer's authentication is still sufficient.
const PROOF_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Serves requests until the connection closes.
pub(super) async fn serve(listener: &Listener, established: Established, trust: ClientTrust) {
    let Established { stream, info, authentication, refused, chain } = established;
    let certificate = info.leaf.as_deref().filter(|_| info.client_identity.is_some());
    let lifetime = match refused {
        Some(rejection) => ConnectionLifetime::refused(rejection),
        None => ConnectionLifetime::of(listener.port, certificate, listener.limits.certificate_notice),
    };
    let connection = Connection {
        listener,
        certificate_use: track_certificate(listener, &info),
        unsent: SendQueue::new(listener.budget.clone(), info.peer_addr.ip().into()),
        info,
        authentication,
        chain,
        lifetime,
        backlog: TurnBacklog::default(),
        has_request: AtomicBool::new(false),
    };

    let is_http_2 = matches!(stream.get_ref().1.alpn_protocol(), Some(H2 | CONCLAVE_H2));
    let portion = Portion::default();
    let inbox = is_http_2.then(|| Inbox::new(portion.clone()));
    let turns = listener
        .admission
        .clone()
        .map(|admission| Turns::new(admission, connection.backlog.clone(), connection.info.clock.clone(), inbox));
    let (stream, returned) = ReturnOnDrop::new(MovableStream::new(stream, listener.runtime, turns));
    let monitor = listener.limits.silence_timeout.map(Monitor::server);
    let stream = CoalescingStream::new(MonitoredStream::new(stream, monitor), is_http_2);

    let mut run = pin!(connection.run(stream, trust));
    let run = poll_fn(|context| {
        portion.start_next();
        run.as_mut().poll(context)
    });
    if let Err(reason) = run.await {
        tracing::debug!(peer_addr = %connection.info.peer_addr, %reason, "connection aborted");
    } else if let (Port::Client, Ok(stream)) = (listener.port, returned.await) {
        listener.shutdown.run_until_cancelled(lingering_close(stream.into_socket())).await;
    }
}

struct Connection<'a> {
    listener: &'a Listener,
    info: ConnectionInfo,
    authentication: Option<PeerAuthentication>,
    /// The client's certificate chain, leaf first.
    chain: Vec<CertificateDer<'static>>,
    certificate_use: Option<InUse<'a>>,
    lifetime: ConnectionLifetime,
    unsent: Arc<SendQueue>,
    backlog: TurnBacklog,
    has_request: AtomicBool,
}

/// Why a connection was closed without waiting for its requests.
#[derive(Debug, thiserror::Error)]
enum Abort {
    #[error("the client is not reading its responses")]
    SlowReader,
    #[error("drain timed out")]
    DrainTimeout,
}

impl Connection<'_> {
    /// Runs HTTP on `stream` until either side closes it.
    async fn run(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
        trust: ClientTrust,
    ) -> Result<(), Abort> {
        let service = self.lifetime.serve(service_fn(|request| self.handle(request)));
        let builder = super::https(&self.listener.limits, &self.info.clock);
        let mut http = pin!(builder.serve_connection(TokioIo::new(stream), service));
        // `FuturesUnordered` polls these futures only when one of them is woken, not on every request.
        let mut draining = FuturesUnordered::from_iter([self.info.leaving.clone().draining()]);
        let mut close_due = FuturesUnordered::from_iter([self.close_due(trust)]);

        let result = loop {
            tokio::select! {
                // GOAWAY must precede the response that caused it, so that the retry uses a new connection.
                biased;
                // No drain timeout applies, because the connection may also carry a long call such as a backup.
                Some(()) = draining.next() => http.as_mut().graceful_shutdown(),
                Some(close) = close_due.next() => {
                    self.info.leaving.start_draining();
                    close?;
                    http.as_mut().graceful_shutdown();
                    // Without the timeout, a client that stalls in the HTTP/2 preface would keep the connection open.
                    // It counts all time, so that an overload cannot extend a credential's use.
                    let limit = self.lifetime.drain_timeout(self.listener.limits.drain_timeout);
                    break timeout(limit, http).await.map_err(|_| Abort::DrainTimeout)?;
                }
                result = http.as_mut() => break result,
            }
        };
        if let Err(error) = result {
            if error.downcast_ref().is_some_and(hyper::Error::is_timeout) {
                self.info.leaving.start_draining();
            }
            tracing::debug!(peer_addr = %self.info.peer_addr, %error, "connection closed with an error");
        }
        Ok(())
    }

    fn handle(
        &self,
        mut request: Request<Incoming>,
    ) -> impl Future<Output = Result<Response<Body>, SendBudgetExhausted>> + use<> {
        self.has_request.store(true, Ordering::Relaxed);
        request.extensions_mut().insert(self.info.clone());
        if let Some(authentication) = self.authentication {
            request.extensions_mut().insert(authentication);
        }
        if let Some(backlog) = self.backlog.next_request() {
            request.extensions_mut().insert(backlog);
        }
        let response = self.listener.app.handle(request.map(Body::new));
        let unsent = (self.listener.limits.unsent_bytes < usize::MAX).then(|| self.unsent.clone());
        async move {
            let response = response.await;
            match unsent {
                Some(unsent) => unsent.track(response),
                None => Ok(response),
            }
        }
    }

    /// Resolves when the node must close the connection: with `Ok` if requests in flight may complete first.
    async fn close_due(&self, trust: ClientTrust) -> Result<(), Abort> {
        tokio::select! {
            () = self.listener.shutdown.cancelled() => Ok(()),
            () = self.first_request_overdue() => Ok(()),
            () = self.lifetime.drain_due() => Ok(()),
            () = trust.distrusted(&self.chain) => Ok(()),
            () = self.proof_expired() => Ok(()),
            () = self.unsent.stalled(&self.info.clock, self.listener.limits.send_timeout) => Err(Abort::SlowReader),
            never = self.ask_for_renewed_certificate() => never,
        }
    }

    async fn first_request_overdue(&self) {
        self.info.clock.sleep(self.listener.limits.header_timeout).await;
        if self.has_request.load(Ordering::Relaxed) {
            pending::<()>().await;
        }
    }

    /// Resolves when the peer's authentication is no longer sufficient to keep the connection open.
    async fn proof_expired(&self) {
        let began = Instant::now();
        let (Some(exchange), Some(authentication)) = (&self.listener.exchange, self.authentication) else {
            return pending().await;
        };
        while exchange.may_stay_open(authentication, began.elapsed()) {
            sleep(PROOF_CHECK_INTERVAL).await;
        }
    }

    /// Asks the client to reconnect once it should have renewed its certificate. Never resolves.
    async fn ask_for_renewed_certificate<T>(&self) -> T {
        if let Some(certificate) = &self.certificate_use {
            certificate.reconnect_due().await;
            self.info.leaving.start_draining();
        }
        pending().await
    }
}

fn track_certificate<'a>(listener: &'a Listener, info: &ConnectionInfo) -> Option<InUse<'a>> {
    let uri = info.client_identity.as_ref()?.uri();
    listener.stats.clients.connect(uri, &validity(info.leaf.as_deref()?)?, SystemTime::now())
}
