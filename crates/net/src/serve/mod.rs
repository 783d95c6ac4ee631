//! The accept loop of both ports.
//!
//! Every wait has a bound, so that a client which opens connections and says nothing costs at most its slot for a
//! while:
//!
//! * the TLS handshake, on the peer port with the exchange after it: [`ListenerLimits::handshake_timeout`];
//! * from the handshake to the first request: [`ListenerLimits::header_timeout`], on HTTP/1 and HTTP/2;
//! * an HTTP/1 connection between two requests, with the headers of the next one: [`ListenerLimits::idle_timeout`];
//! * an HTTP/2 connection that has brought a request stays open as long as its client answers pings:
//!   [`ListenerLimits::keep_alive_interval`] and [`ListenerLimits::keep_alive_timeout`];
//! * an answer, or a part of a stream, that its client does not take: [`ListenerLimits::send_timeout`];
//! * after the last answer, a client that goes on sending: see `farewell`;
//! * on the client port, a connection whose client has shown a certificate: to the end of that, see `expiry`, or of the
//!   trust in its authority.
//!
//! Bodies are bounded by the fronts, in bytes and time. A panic in a handler ends its connection on HTTP/1 and its
//! stream on HTTP/2, and nothing else.

pub(crate) mod backpressure;
pub(crate) mod coalesce;
pub(crate) mod handler;
pub(crate) mod lingering_close;
mod plaintext;
pub(crate) mod tls_required;

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use axum::body::Body;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use http::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use rustls::pki_types::CertificateDer;
use tasks::{FairPool, Permit, PoolLimits, Source};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinError, JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use types::{TlsDetails, limits};

use crate::client_cert::expiring_soon::SeenClients;
use crate::client_cert::expiry::{Acceptor, Stay, validity};
use crate::client_cert::rejected::{CertificateFault, Lately, Refused, client_of, name_of};
use crate::exchange::{self, ExchangeError, PeerLink, Proven, ServingExchange};
use crate::identity::{ClientIdentity, IdentityError, PeerIdentity};
use crate::serve::backpressure::Unsent;
use crate::serve::coalesce::Together;
use crate::serve::handler::Handler;
use crate::serve::lingering_close::{Lent, take_leave};
use crate::tls::{ClientTrust, H2, OWN_H2, Port, ServerTls};

pub use plaintext::serve_plaintext;

/// Pause after an accept that failed for want of resources, such as file descriptors.
const ACCEPT_RETRY_PAUSE: Duration = Duration::from_millis(250);
/// Pause between two looks whether a connection may go on with what its caller has proven.
const PROVEN_LOOK_PAUSE: Duration = Duration::from_secs(1);
/// Smallest buffer that hyper takes for the headers of an HTTP/1 request.
const MIN_HEADER_BYTES: usize = 8_192;

/// The facts about its connection that a request carries among its extensions.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    /// The other end of the socket.
    pub peer_addr: SocketAddr,
    /// The node that a certificate on the peer port names; always present there, never on the client port.
    pub peer_identity: Option<PeerIdentity>,
    /// The client that a certificate on the client port names, if it gave one.
    pub client_identity: Option<ClientIdentity>,
    /// The verified certificate that named either.
    pub leaf: Option<Arc<CertificateDer<'static>>>,
    /// The TLS that both ends have agreed on.
    pub tls: Option<TlsDetails>,
    /// The end of the connection, for answers that would outlast it.
    pub leaving: Leaving,
}

/// Tells when a connection takes no more requests: the node stops, or the client's certificate ends.
#[derive(Clone, Debug, Default)]
pub struct Leaving(CancellationToken);

impl Leaving {
    /// Asks the client to leave.
    pub fn ask(&self) {
        self.0.cancel();
    }

    /// Resolves when the client is asked to leave. Answers that have no end of their own must end then.
    pub fn asked(self) -> impl Future<Output = ()> + Send + 'static {
        self.0.cancelled_owned()
    }
}

/// The bounds of one listener.
#[derive(Clone, Copy, Debug)]
pub struct ListenerLimits {
    /// Connections at once; one more is accepted and dropped.
    pub connections: usize,
    /// The percentage that one source address may use of the connections and unsent bytes that others have left.
    pub source_share_percent: u8,
    /// Time for a TLS handshake.
    pub handshake_timeout: Duration,
    /// Time for the first request of a connection, with its headers.
    pub header_timeout: Duration,
    /// Time for each further request of an HTTP/1 connection, with its headers.
    pub idle_timeout: Duration,
    /// Bytes of the headers of a request; at least 8 KiB on HTTP/1.
    pub header_bytes: usize,
    /// Requests at once on one HTTP/2 connection.
    pub streams: u32,
    /// HTTP/2 streams that a client has reset before they were looked at; above it the connection ends.
    pub pending_resets: usize,
    /// Bytes that one HTTP/2 stream, or one connection, may send ahead of what its handler has read.
    pub window_bytes: u32,
    /// Pause between pings on an HTTP/2 connection.
    pub keep_alive_interval: Duration,
    /// Time for the answer to a ping.
    pub keep_alive_timeout: Duration,
    /// Bytes of answers that wait for their clients, over all connections. An answer beyond that ends its connection.
    pub unsent_bytes: usize,
    /// Time for a client to take an answer; at most twice as long. It is cut off then.
    pub send_timeout: Duration,
    /// Time for requests under way after the shutdown began.
    pub drain_timeout: Duration,
    /// Time before the end of its certificate at which a client is asked to connect again.
    pub certificate_notice: Duration,
}

impl ListenerLimits {
    /// The bounds of the client port.
    pub const fn client() -> Self {
        Self {
            connections: limits::CLIENT_CONNECTIONS,
            // All clients may be behind one proxy.
            source_share_percent: 90,
            handshake_timeout: limits::TLS_HANDSHAKE_TIMEOUT,
            header_timeout: limits::HEADER_TIMEOUT,
            idle_timeout: limits::IDLE_TIMEOUT,
            header_bytes: limits::REQUEST_HEADER_BYTES,
            streams: limits::STREAMS_PER_CONNECTION,
            pending_resets: 64,
            window_bytes: 1 << 20,
            keep_alive_interval: Duration::from_secs(30),
            keep_alive_timeout: Duration::from_secs(10),
            unsent_bytes: limits::UNSENT_BYTES,
            send_timeout: limits::SEND_TIMEOUT,
            drain_timeout: limits::DRAIN_TIMEOUT,
            certificate_notice: limits::CERTIFICATE_NOTICE,
        }
    }

    /// The bounds of the peer port.
    pub const fn peer() -> Self {
        Self {
            connections: limits::PEER_CONNECTIONS,
            // The forwarded requests of a whole node come over one connection, and when this node was stopped for
            // a while their timeouts reset all of them at once.
            streams: 16 << 10,
            pending_resets: 16 << 10,
            window_bytes: 8 << 20,
            keep_alive_interval: Duration::from_secs(5),
            keep_alive_timeout: Duration::from_secs(5),
            // Peers are trusted, and a stream of the log lasts as long as the connection.
            unsent_bytes: usize::MAX,
            send_timeout: Duration::MAX,
            // Behind this port nothing is left by then that could still give an answer.
            drain_timeout: Duration::from_millis(500),
            ..Self::client()
        }
    }

    fn pool(&self, capacity: usize) -> FairPool<Source> {
        FairPool::new(PoolLimits { capacity, share_percent: self.source_share_percent, waiters: 0 })
    }
}

/// Counters of one listener, for metrics.
#[derive(Debug)]
pub struct ListenerStats {
    slots: FairPool<Source>,
    refused: AtomicU64,
    failed_handshakes: AtomicU64,
    refused_certificates: AtomicU64,
    clients: SeenClients,
}

impl ListenerStats {
    /// Connections that are open now, handshakes included.
    pub fn connections(&self) -> usize {
        self.slots.in_use()
    }

    /// Connections that were dropped because the listener or the share of their source was full, since its start.
    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }

    /// Connections whose TLS handshake failed or took too long, since the listener's start.
    pub fn failed_handshakes(&self) -> u64 {
        self.failed_handshakes.load(Ordering::Relaxed)
    }

    /// Connections since the listener's start whose client certificate had ended or named no client.
    pub fn refused_certificates(&self) -> u64 {
        self.refused_certificates.load(Ordering::Relaxed)
    }

    /// Clients that were seen lately and whose certificates end within 30 days, by their URIs.
    pub fn ending_clients(&self, now: SystemTime) -> Vec<(Arc<str>, SystemTime)> {
        self.clients.ending(now)
    }
}

/// A listener that serves. Dropping it leaves the listener running; its shutdown token stops it.
#[derive(Debug)]
pub struct ServeHandle {
    stats: Arc<ListenerStats>,
    task: JoinHandle<()>,
}

impl ServeHandle {
    /// The listener's counters.
    pub fn stats(&self) -> &Arc<ListenerStats> {
        &self.stats
    }

    /// Waits until the listener was shut down and its connections have ended or were cut off.
    ///
    /// # Errors
    /// [`JoinError`] when the accept loop panicked or the runtime ended.
    pub async fn stopped(self) -> Result<(), JoinError> {
        self.task.await
    }
}

/// Serves `app` on `listener` until `shutdown` is cancelled. Must be called inside a tokio runtime.
///
/// Every request carries a [`ConnectionInfo`] among its extensions. At shutdown the socket is closed at once, open
/// connections take no new requests, and those that remain after [`ListenerLimits::drain_timeout`] are cut off.
pub fn serve(
    listener: TcpListener,
    tls: Arc<ServerTls>,
    app: impl Into<Handler>,
    limits: ListenerLimits,
    shutdown: CancellationToken,
) -> ServeHandle {
    listen(listener, &tls, app.into(), None, limits, shutdown, CancellationToken::new())
}

/// The same for a node that may lose its place in the cluster. Once `retired` is cancelled, each client is asked to
/// leave, and clients of gRPC cannot connect again: whatever way they choose among nodes, they leave this one out.
/// Clients of HTTP/1.1, and those that offer [`OWN_H2`], still get answers.
pub fn serve_until_retired(
    listener: TcpListener,
    tls: &ServerTls,
    app: impl Into<Handler>,
    limits: ListenerLimits,
    shutdown: CancellationToken,
    retired: CancellationToken,
) -> ServeHandle {
    listen(listener, tls, app.into(), None, limits, shutdown, retired)
}

/// The same for the peer port: each connection begins with `exchange`, and every request carries what its caller has
/// [`Proven`] among its extensions too.
pub fn serve_peers(
    listener: TcpListener,
    tls: Arc<ServerTls>,
    app: impl Into<Handler>,
    exchange: Arc<dyn ServingExchange>,
    limits: ListenerLimits,
    shutdown: CancellationToken,
) -> ServeHandle {
    listen(listener, &tls, app.into(), Some(exchange), limits, shutdown, CancellationToken::new())
}

fn listen(
    listener: TcpListener,
    tls: &ServerTls,
    app: Handler,
    exchange: Option<Arc<dyn ServingExchange>>,
    limits: ListenerLimits,
    shutdown: CancellationToken,
    retired: CancellationToken,
) -> ServeHandle {
    let stats = Arc::new(ListenerStats {
        slots: limits.pool(limits.connections),
        refused: AtomicU64::new(0),
        failed_handshakes: AtomicU64::new(0),
        refused_certificates: AtomicU64::new(0),
        clients: SeenClients::default(),
    });
    let acceptor = Acceptor::new(tls, limits.certificate_notice);
    let room = limits.pool(limits.unsent_bytes);
    let port = Listener {
        acceptor,
        port: tls.port(),
        app,
        exchange,
        http: https(&limits),
        limits,
        room,
        stats: stats.clone(),
        told: Lately::default(),
        shutdown,
        retired,
    };
    ServeHandle { stats, task: tokio::spawn(accept(listener, Arc::new(port))) }
}

struct Listener {
    acceptor: Acceptor,
    port: Port,
    app: Handler,
    exchange: Option<Arc<dyn ServingExchange>>,
    http: auto::Builder<TokioExecutor>,
    limits: ListenerLimits,
    /// The pool of [`ListenerLimits::unsent_bytes`].
    room: FairPool<Source>,
    stats: Arc<ListenerStats>,
    /// Client certificates whose fault the log has told.
    told: Lately,
    shutdown: CancellationToken,
    retired: CancellationToken,
}

/// A connection after its handshake.
struct Greeted {
    stream: TlsStream<TcpStream>,
    info: ConnectionInfo,
    proven: Option<Proven>,
    /// Absent if the client may send requests.
    refused: Option<Arc<Refused>>,
    /// The client's certificate and those behind it.
    chain: Vec<CertificateDer<'static>>,
}

/// The way in which the node ends a connection.
enum End {
    /// The client is asked to leave, and its requests are answered first.
    Leave,
    /// The connection is closed at once.
    CutOff,
}

async fn accept(socket: TcpListener, listener: Arc<Listener>) {
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            () = listener.shutdown.cancelled() => break,
            Some(ended) = connections.join_next() => {
                log_panic(ended);
                continue;
            }
            accepted = socket.accept() => accepted,
        };
        match accepted {
            Ok((stream, peer_addr)) => match listener.stats.slots.try_acquire(peer_addr.ip().into(), 1) {
                Ok(slot) => {
                    connections.spawn(listener.clone().connection(stream, peer_addr, slot));
                }
                Err(_) => {
                    listener.stats.refused.fetch_add(1, Ordering::Relaxed);
                }
            },
            Err(error) if concerns_one_connection(&error) => tracing::debug!(%error, "connection lost in accept"),
            Err(error) => {
                tracing::warn!(%error, "accept failed");
                sleep(ACCEPT_RETRY_PAUSE).await;
            }
        }
    }
    drop(socket);

    let drained = async {
        while let Some(ended) = connections.join_next().await {
            log_panic(ended);
        }
    };
    if timeout(listener.limits.drain_timeout, drained).await.is_err() {
        tracing::warn!(connections = connections.len(), "connections cut off at shutdown");
        connections.shutdown().await;
    }
}

fn concerns_one_connection(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, Interrupted};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset | Interrupted)
}

fn log_panic(ended: Result<(), JoinError>) {
    // The panic's payload may quote a request.
    if ended.is_err_and(|error| error.is_panic()) {
        tracing::error!("a handler panicked, its connection is closed");
    }
}

impl Listener {
    async fn connection(self: Arc<Self>, stream: TcpStream, peer_addr: SocketAddr, _slot: Permit<Source>) {
        let (retired, trust) = (self.retired.is_cancelled(), self.acceptor.trust());
        let handshake = timeout(self.limits.handshake_timeout, self.handshake(stream, peer_addr, retired));
        let handshake = tokio::select! {
            () = self.shutdown.cancelled() => return,
            handshake = handshake => handshake,
        };
        match handshake.map_err(HandshakeError::from).flatten() {
            Ok(greeted) => self.requests(greeted, retired, trust).await,
            Err(error) => {
                self.stats.failed_handshakes.fetch_add(1, Ordering::Relaxed);
                tracing::debug!(%peer_addr, %error, "handshake failed");
            }
        }
    }

    async fn handshake(
        &self,
        mut stream: TcpStream,
        peer_addr: SocketAddr,
        retired: bool,
    ) -> Result<Greeted, HandshakeError> {
        stream.set_nodelay(true)?;
        if tls_required::refuse(&mut stream).await? {
            take_leave(stream).await;
            return Err(HandshakeError::PlainHttp);
        }
        let mut stream = self.acceptor.accept(stream, retired).await?;
        let session = stream.get_ref().1;
        let chain = session.peer_certificates().map(<[_]>::to_vec).unwrap_or_default();
        let leaf = chain.first().cloned().map(Arc::new);
        let agreed = session.protocol_version().zip(session.negotiated_cipher_suite());
        let tls =
            agreed.map(|(version, suite)| TlsDetails { version: version.into(), cipher_suite: suite.suite().into() });
        let mut info = ConnectionInfo {
            peer_addr,
            peer_identity: None,
            client_identity: None,
            leaf: leaf.clone(),
            tls,
            leaving: Leaving::default(),
        };
        let mut refused = None;
        match (self.port, leaf) {
            (Port::Peer(_), Some(leaf)) => info.peer_identity = Some(PeerIdentity::from_certificate(&leaf)?),
            (Port::Client, Some(leaf)) => match client_of(&leaf, SystemTime::now()) {
                Ok(client) => {
                    if let Some(valid) = validity(&leaf) {
                        self.stats.clients.note(client.uri(), &valid, SystemTime::now());
                    }
                    info.client_identity = Some(client);
                }
                Err(fault) => refused = Some(self.refuse(&leaf, fault, peer_addr)),
            },
            (Port::Peer(_), None) => return Err(HandshakeError::Anonymous),
            (Port::Client, None) => {}
        }
        let proven = match (&self.exchange, &info.peer_identity) {
            (Some(exchange), Some(caller)) => {
                let binding = exchange::binding(stream.get_ref().1)?;
                let proven = exchange.run(caller, PeerLink::new(&mut stream, binding)).await;
                Some(proven.map_err(HandshakeError::Exchange)?)
            }
            _ => None,
        };
        Ok(Greeted { stream, info, proven, refused, chain })
    }

    /// Makes the refusal for the holder of a client certificate that cannot be used, and tells operators of it.
    fn refuse(&self, leaf: &CertificateDer<'_>, fault: CertificateFault, peer_addr: SocketAddr) -> Arc<Refused> {
        self.stats.refused_certificates.fetch_add(1, Ordering::Relaxed);
        let name = name_of(leaf);
        if self.told.is_due(&name) {
            tracing::warn!(certificate = name, %fault, %peer_addr, "a client certificate cannot be used");
        }
        Arc::new(Refused::new(&name, fault))
    }

    /// Resolves when the connection may not go on with what its caller has proven.
    async fn outlived(&self, proven: Option<Proven>) {
        let began = Instant::now();
        let (Some(exchange), Some(proven)) = (&self.exchange, proven) else { return std::future::pending().await };
        while exchange.lasts(proven, began.elapsed()) {
            sleep(PROVEN_LOOK_PAUSE).await;
        }
    }

    /// Resolves when the node is retired, for a connection that began before.
    async fn retires(&self, retired: bool) {
        if retired {
            std::future::pending::<()>().await;
        }
        self.retired.cancelled().await;
    }

    async fn requests(&self, greeted: Greeted, retired: bool, trust: ClientTrust) {
        let Greeted { stream, info, proven, refused, chain } = greeted;
        let (peer_addr, leaving) = (info.peer_addr, info.leaving.clone());
        let asked = Arc::new(AtomicBool::new(false));
        let stay = match refused {
            Some(refused) => Stay::refused(refused),
            None => Stay::of(self.port, info.leaf.as_deref(), self.limits.certificate_notice),
        };
        let unsent = Unsent::new(self.room.clone(), peer_addr.ip().into());
        let is_bounded = self.limits.unsent_bytes < usize::MAX;
        let service = service_fn({
            let (app, asked, unsent) = (self.app.clone(), asked.clone(), unsent.clone());
            move |mut request: Request<Incoming>| {
                asked.store(true, Ordering::Relaxed);
                request.extensions_mut().insert(info.clone());
                if let Some(proven) = proven {
                    request.extensions_mut().insert(proven);
                }
                let (answer, unsent) = (app.answer(request.map(Body::new)), unsent.clone());
                async move {
                    let answer = answer.await;
                    if is_bounded { unsent.keep(answer) } else { Ok(answer) }
                }
            }
        });
        let service = stay.serve(service);
        let silent = async {
            sleep(self.limits.header_timeout).await;
            if asked.load(Ordering::Relaxed) {
                std::future::pending::<()>().await;
            }
        };

        let end = async {
            tokio::select! {
                () = stay.is_over() => End::Leave,
                () = self.shutdown.cancelled() => End::Leave,
                () = silent => End::Leave,
                () = self.outlived(proven) => End::Leave,
                () = trust.ends(&chain) => End::Leave,
                () = self.retires(retired) => End::Leave,
                () = unsent.is_stuck(self.limits.send_timeout) => End::CutOff,
            }
        };
        // The set polls these waits only when one of them wakes it, and not for each request.
        let mut end = FuturesUnordered::from_iter([end]);

        let is_http_2 = matches!(stream.get_ref().1.alpn_protocol(), Some(H2 | OWN_H2));
        let (stream, back) = Lent::new(stream);
        let stream = Together::new(stream, is_http_2);
        let ended = {
            let mut connection = pin!(self.http.serve_connection(TokioIo::new(stream), service));
            let ended = tokio::select! {
                ended = connection.as_mut() => Ok(ended),
                Some(end) = end.next() => Err(end),
            };
            match ended {
                Ok(ended) => Ok(ended),
                Err(End::CutOff) => {
                    tracing::debug!(%peer_addr, "connection cut off: its client does not take its answers");
                    return;
                }
                Err(End::Leave) => {
                    leaving.ask();
                    connection.as_mut().graceful_shutdown();
                    // A client that stopped in the middle of the HTTP/2 preface would never end by itself.
                    timeout(stay.drain_timeout(self.limits.drain_timeout), connection).await
                }
            }
        };
        match &ended {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::debug!(%peer_addr, %error, "connection ended"),
            Err(_) => tracing::debug!(%peer_addr, "connection cut off"),
        }
        if let (Ok(_), Port::Client, Ok(stream)) = (ended, self.port, back.await) {
            tokio::select! {
                () = take_leave(stream.into_inner().0) => {}
                () = self.shutdown.cancelled() => {}
            }
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum HandshakeError {
    #[error("no certificate on the peer port")]
    Anonymous,
    #[error("it speaks HTTP without TLS")]
    PlainHttp,
    #[error("it took too long")]
    Timeout(#[from] tokio::time::error::Elapsed),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error("{0}")]
    Exchange(#[source] ExchangeError),
}

/// Header names are case-insensitive, but some AWS clients have their own HTTP parser that knows only AWS's spelling.
/// MongoDB's libmongocrypt, for example, requires `Content-Length`.
fn https(limits: &ListenerLimits) -> auto::Builder<TokioExecutor> {
    let mut http = http(limits);
    http.http1().title_case_headers(true);
    http
}

fn http(limits: &ListenerLimits) -> auto::Builder<TokioExecutor> {
    let mut http = auto::Builder::new(TokioExecutor::new());
    http.http1()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.idle_timeout)
        .max_buf_size(limits.header_bytes.max(MIN_HEADER_BYTES));
    http.http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(limits.streams)
        .max_header_list_size(u32::try_from(limits.header_bytes).unwrap_or(u32::MAX))
        .max_pending_accept_reset_streams(limits.pending_resets)
        .initial_stream_window_size(limits.window_bytes)
        .initial_connection_window_size(limits.window_bytes)
        .keep_alive_interval(limits.keep_alive_interval)
        .keep_alive_timeout(limits.keep_alive_timeout);
    http
}
