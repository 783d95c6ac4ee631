//! The accept loop and connection lifecycle of the client and peer ports.
//!
//! Every wait has a timeout, so a client that connects and sends nothing only occupies a connection slot for a limited
//! time:
//!
//! * a trusted proxy's PROXY protocol header: [`ListenerLimits::proxy_header_timeout`];
//! * the TLS handshake, plus the authentication exchange on the peer port: [`ListenerLimits::handshake_timeout`];
//! * from the handshake to the first request, on HTTP/1 and HTTP/2: [`ListenerLimits::header_timeout`];
//! * between two HTTP/1 requests, including the headers of the second: [`ListenerLimits::idle_timeout`];
//! * after its first request, an HTTP/2 connection stays open while the client acknowledges pings:
//!   [`ListenerLimits::keep_alive_interval`] and [`ListenerLimits::keep_alive_timeout`];
//! * a response or stream message that the client does not read: [`ListenerLimits::send_timeout`];
//! * a client that keeps sending after the last response: the lingering close timeouts;
//! * on the client port, a connection with a client certificate closes when the certificate expires or its CA is no
//!   longer trusted.
//!
//! These timeouts use the connection's [`ClientClock`], so they do not count delays that the node causes.
//!
//! The APIs limit the size and duration of request bodies. A panic in a handler affects only its HTTP/1 connection or
//! HTTP/2 stream.

pub(crate) mod admission;
pub(crate) mod backpressure;
pub(crate) mod coalesce;
pub(crate) mod handler;
mod inbox;
pub(crate) mod lingering_close;
pub(crate) mod overflow;
mod plaintext;
pub(crate) mod proxy_protocol;
mod requests;
mod slots;
pub(crate) mod tls_required;

use std::io;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use hyper_util::server::conn::auto;
use rustls::pki_types::CertificateDer;
use tasks::{FairBudget, PoolUsage, Spawner};
use tokio::io::Interest;
use tokio::net::TcpListener;
use tokio::runtime::{self, Handle};
use tokio::task::{JoinError, JoinHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use types::{TlsDetails, limits};

use crate::client_cert::expiring_soon::SeenClients;
use crate::client_cert::expiry::Acceptor;
use crate::client_cert::rejected::{
    CertificateRejection, ClientCertificateError, LogThrottle, display_name, validate_client,
};
use crate::client_clock::{ClientClock, ClientTimedOut};
use crate::identity::{ClientIdentity, IdentityError, PeerIdentity};
use crate::join::{self, JOIN, JoinHandler};
use crate::liveness;
use crate::peer_handshake::{self, ExchangeError, PeerAuthentication, PeerLink, ServerExchange};
use crate::serve::admission::Admission;
use crate::serve::handler::Handler;
use crate::serve::lingering_close::lingering_close;
use crate::serve::overflow::Overflow;
use crate::serve::proxy_protocol::{HeaderError, TrustedProxies};
use crate::serve::slots::{Slot, Slots};
use crate::tls::{Port, ServerTls};
use crate::transport::{Executor, ListenSocket, Socket};

pub use plaintext::serve_plaintext;

/// Delay after `accept` fails for lack of resources, such as file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(250);
/// The smallest buffer that hyper accepts for HTTP/1 request headers.
const MIN_HEADER_BYTES: usize = 8_192;

/// Connection metadata, stored in the extensions of each request.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    /// The client's address. Behind a trusted proxy, it comes from the PROXY protocol header. It grants no privilege,
    /// even if it is a loopback address.
    pub peer_addr: SocketAddr,
    /// The node identity from the certificate. Always present on the peer port, never on the client port.
    pub peer_identity: Option<PeerIdentity>,
    /// The client identity from the certificate, if one was presented on the client port.
    pub client_identity: Option<ClientIdentity>,
    /// The verified certificate that contains the identity.
    pub leaf: Option<Arc<CertificateDer<'static>>>,
    /// The negotiated TLS parameters.
    pub tls: Option<TlsDetails>,
    /// Notifies long-running responses that the connection is draining.
    pub leaving: DrainSignal,
    /// The clock for every timeout that waits for this client.
    pub clock: ClientClock,
}

impl ConnectionInfo {
    /// Returns the clock of a request's connection, or a new one if it has no connection.
    pub fn clock_of(extensions: &http::Extensions) -> ClientClock {
        extensions.get::<Self>().map(|info| info.clock.clone()).unwrap_or_default()
    }
}

/// Signals that a connection accepts no more requests, because the node is stopping or cannot serve, or the client
/// certificate is expiring.
#[derive(Clone, Debug, Default)]
pub struct DrainSignal(CancellationToken);

impl DrainSignal {
    /// Asks the client to reconnect. The connection closes once its requests have completed.
    pub fn start_draining(&self) {
        self.0.cancel();
    }

    /// Returns whether the node has given up the connection. That includes a client that has stopped responding, but not
    /// one that has closed the connection itself.
    pub fn is_draining(&self) -> bool {
        self.0.is_cancelled()
    }

    /// Resolves when the connection starts draining. Unbounded streaming responses must finish then.
    pub fn draining(self) -> impl Future<Output = ()> + Send + 'static {
        self.0.cancelled_owned()
    }
}

/// Limits and timeouts of a listener.
#[derive(Clone, Copy, Debug)]
pub struct ListenerLimits {
    /// Maximum number of concurrent connections. Further ones are accepted and closed immediately.
    pub connections: usize,
    /// The percentage of the available connections and unsent bytes that one source address may use. Capacity held by
    /// other addresses does not count as available.
    pub source_share_percent: u8,
    pub proxy_header_timeout: Duration,
    pub handshake_timeout: Duration,
    /// The most connections of each kind that an overloaded thread reads before its other tasks run. `None` means all.
    pub turns_per_round: Option<NonZeroUsize>,
    /// Timeout for receiving the headers of a connection's first request.
    pub header_timeout: Duration,
    /// Timeout for receiving the headers of each later request on an HTTP/1 connection.
    pub idle_timeout: Duration,
    /// Maximum size of a request's headers. At least 8 KiB is allowed on HTTP/1.
    pub header_bytes: usize,
    /// Maximum number of concurrent requests on an HTTP/2 connection.
    pub streams: u32,
    /// Maximum number of HTTP/2 streams that were reset before being accepted. Exceeding it closes the connection,
    /// unless the resets accumulated during a delay that the node caused.
    pub pending_resets: usize,
    /// The HTTP/2 flow-control window, per stream and per connection.
    pub window_bytes: u32,
    /// Interval between HTTP/2 pings.
    pub keep_alive_interval: Duration,
    /// Timeout for a ping acknowledgement.
    pub keep_alive_timeout: Duration,
    /// Closes a connection on which nothing has arrived for this long. Must exceed the interval between pings.
    pub silence_timeout: Option<Duration>,
    /// Maximum total size of the responses that clients have not read yet. If a response would exceed this limit, its
    /// connection is closed.
    pub unsent_bytes: usize,
    /// How long a client has to read a response before it is disconnected. Detection may take up to twice as long.
    pub send_timeout: Duration,
    /// How long in-flight requests may run after shutdown starts.
    pub drain_timeout: Duration,
    /// How long before a client's certificate expires the client is asked to reconnect.
    pub certificate_notice: Duration,
    /// Whether to serve a client whose certificate is trusted but has expired. Its requests have a
    /// [`ConnectionInfo::leaf`], but no [`ConnectionInfo::client_identity`].
    pub serves_expired_clients: bool,
}

impl ListenerLimits {
    /// Returns the limits for the client port.
    pub const fn client() -> Self {
        Self {
            connections: limits::CLIENT_CONNECTIONS,
            // All clients may be behind one proxy.
            source_share_percent: 90,
            proxy_header_timeout: limits::PROXY_HEADER_TIMEOUT,
            handshake_timeout: limits::TLS_HANDSHAKE_TIMEOUT,
            turns_per_round: NonZeroUsize::new(8),
            header_timeout: limits::HEADER_TIMEOUT,
            idle_timeout: limits::IDLE_TIMEOUT,
            header_bytes: limits::REQUEST_HEADER_BYTES,
            streams: limits::STREAMS_PER_CONNECTION,
            pending_resets: limits::STREAMS_PER_CONNECTION as usize,
            window_bytes: 1 << 20,
            keep_alive_interval: Duration::from_secs(30),
            keep_alive_timeout: Duration::from_secs(10),
            silence_timeout: None,
            unsent_bytes: limits::UNSENT_BYTES,
            send_timeout: limits::SEND_TIMEOUT,
            drain_timeout: limits::DRAIN_TIMEOUT,
            certificate_notice: limits::CERTIFICATE_NOTICE,
            serves_expired_clients: false,
        }
    }

    /// Returns the limits for the peer port.
    pub const fn peer() -> Self {
        Self {
            connections: limits::PEER_CONNECTIONS,
            turns_per_round: None,
            // One connection carries all requests that a node forwards. If this node was paused, they all time out and
            // are reset at once.
            streams: 16 << 10,
            pending_resets: 16 << 10,
            window_bytes: 8 << 20,
            keep_alive_interval: Duration::from_secs(5),
            keep_alive_timeout: liveness::PING_TIMEOUT,
            silence_timeout: Some(Duration::from_secs(10)),
            // Peers are trusted, and a log replication stream lasts as long as the connection.
            unsent_bytes: usize::MAX,
            send_timeout: Duration::MAX,
            // By this point in the shutdown, the services on the peer port can no longer respond anyway.
            drain_timeout: Duration::from_millis(500),
            ..Self::client()
        }
    }
}

/// Counters of one listener, for metrics.
#[derive(Debug)]
pub struct ListenerStats {
    slots: Slots,
    failed_handshakes: AtomicU64,
    refused_certificates: AtomicU64,
    clients: SeenClients,
}

impl ListenerStats {
    /// Returns the number of open connections, including those in a handshake.
    pub fn connections(&self) -> usize {
        self.slots.pool.in_use()
    }

    /// Returns how close the listener is to refusing connections.
    pub fn usage(&self) -> PoolUsage {
        self.slots.pool.usage()
    }

    /// Returns how many connections were dropped because the listener was full or their source had used up its share.
    pub fn refused(&self) -> u64 {
        self.slots.refused.load(Ordering::Relaxed)
    }

    /// Returns how many connections had a missing, malformed, slow or untrusted PROXY protocol header.
    pub fn refused_proxy_headers(&self) -> u64 {
        self.slots.refused_headers.load(Ordering::Relaxed)
    }

    /// Returns how many TLS handshakes failed or timed out.
    pub fn failed_handshakes(&self) -> u64 {
        self.failed_handshakes.load(Ordering::Relaxed)
    }

    /// Returns how many connections had a client certificate that was outside its validity period or had no client
    /// identity.
    pub fn refused_certificates(&self) -> u64 {
        self.refused_certificates.load(Ordering::Relaxed)
    }

    pub const fn clients(&self) -> &SeenClients {
        &self.clients
    }
}

/// A handle to a running listener. Dropping it does not stop the listener; cancel the shutdown token instead.
#[derive(Debug)]
pub struct ServeHandle {
    stats: Arc<ListenerStats>,
    task: JoinHandle<()>,
}

impl ServeHandle {
    pub fn stats(&self) -> &Arc<ListenerStats> {
        &self.stats
    }

    /// Reports a panic of the accept loop to `spawner`'s supervisor. A panic in a connection closes only that connection.
    #[must_use]
    pub fn supervised(self, spawner: &Spawner, name: &'static str) -> Self {
        let Self { stats, task } = self;
        let task = spawner.spawn(name, async move {
            if let Err(Ok(panic)) = task.await.map_err(JoinError::try_into_panic) {
                std::panic::resume_unwind(panic);
            }
        });
        Self { stats, task }
    }

    /// Waits until the listener has shut down and all its connections are closed.
    ///
    /// # Errors
    /// [`JoinError`] if the accept loop panicked or the runtime shut down.
    pub async fn stopped(self) -> Result<(), JoinError> {
        self.task.await
    }
}

/// Serves `app` on `listener` until `shutdown` is cancelled. Must be called inside a Tokio runtime.
///
/// Every request has a [`ConnectionInfo`] extension. On shutdown, the listening socket closes immediately, open
/// connections accept no new requests, and any that remain after [`ListenerLimits::drain_timeout`] are aborted.
pub fn serve(
    listener: TcpListener,
    tls: Arc<ServerTls>,
    app: impl Into<Handler>,
    limits: ListenerLimits,
    shutdown: CancellationToken,
) -> ServeHandle {
    listen(listener.into(), &tls, app.into(), limits, shutdown, None, ClientOptions::default())
}

/// The optional features of a listener for clients.
#[derive(Debug, Default)]
pub struct ClientOptions {
    pub trusted_proxies: TrustedProxies,
    /// Once this is cancelled, standard gRPC clients cannot connect, so they skip this node whatever their
    /// load-balancing policy. HTTP/1.1 clients and clients that offer [`CONCLAVE_H2`](crate::tls::CONCLAVE_H2)
    /// still get responses.
    pub retired: CancellationToken,
    /// A runtime that serves a share of the connections.
    pub overflow: Option<Overflow>,
}

/// Like [`serve`], with options.
pub fn serve_clients(
    listener: TcpListener,
    tls: &ServerTls,
    app: impl Into<Handler>,
    limits: ListenerLimits,
    shutdown: CancellationToken,
    options: ClientOptions,
) -> ServeHandle {
    listen(listener.into(), tls, app.into(), limits, shutdown, None, options)
}

/// Like [`serve`], for the peer port. Each connection first runs `exchange`, and every request also has the resulting
/// [`PeerAuthentication`] extension.
pub fn serve_peers(
    listener: impl Into<ListenSocket>,
    tls: Arc<ServerTls>,
    app: impl Into<Handler>,
    exchange: Arc<dyn ServerExchange>,
    limits: ListenerLimits,
    shutdown: CancellationToken,
) -> ServeHandle {
    listen(listener.into(), &tls, app.into(), limits, shutdown, Some(exchange), ClientOptions::default())
}

fn listen(
    listener: ListenSocket,
    tls: &ServerTls,
    app: Handler,
    limits: ListenerLimits,
    shutdown: CancellationToken,
    exchange: Option<Arc<dyn ServerExchange>>,
    ClientOptions { trusted_proxies, retired, overflow }: ClientOptions,
) -> ServeHandle {
    let stats = Arc::new(ListenerStats {
        slots: Slots::new(&limits, trusted_proxies),
        failed_handshakes: AtomicU64::new(0),
        refused_certificates: AtomicU64::new(0),
        clients: SeenClients::default(),
    });
    let acceptor = Acceptor::new(tls, limits.certificate_notice);
    let budget = FairBudget::new(limits.unsent_bytes, limits.source_share_percent);
    let port = Listener {
        acceptor,
        port: tls.port(),
        app,
        exchange,
        admission: limits.turns_per_round.map(|turns| Arc::new(Admission::new(turns.get()))),
        limits,
        budget,
        stats: stats.clone(),
        log_throttle: LogThrottle::default(),
        shutdown,
        retired,
        runtime: Handle::current().id(),
        overflow,
    };
    ServeHandle { stats, task: tasks::spawn(accept(listener, Arc::new(port))) }
}

struct Listener {
    acceptor: Acceptor,
    port: Port,
    app: Handler,
    exchange: Option<Arc<dyn ServerExchange>>,
    admission: Option<Arc<Admission>>,
    limits: ListenerLimits,
    /// Enforces [`ListenerLimits::unsent_bytes`].
    budget: FairBudget,
    stats: Arc<ListenerStats>,
    /// Throttles warnings about unusable client certificates.
    log_throttle: LogThrottle,
    shutdown: CancellationToken,
    retired: CancellationToken,
    /// The runtime that accepted sockets are registered with.
    runtime: runtime::Id,
    overflow: Option<Overflow>,
}

/// The result of a handshake.
enum Accepted {
    Http(Box<Established>),
    /// A joining node on the peer port.
    Joining(Box<TlsStream<Socket>>),
}

/// A connection that has completed its handshake.
struct Established {
    stream: TlsStream<Socket>,
    info: ConnectionInfo,
    authentication: Option<PeerAuthentication>,
    /// Set if all requests must be rejected.
    refused: Option<Arc<CertificateRejection>>,
    /// The client's certificate chain, leaf first.
    chain: Vec<CertificateDer<'static>>,
}

async fn accept(mut socket: ListenSocket, listener: Arc<Listener>) {
    let mut connections = JoinSet::new();
    let _pause_detector =
        listener.admission.clone().map(|admission| AbortOnDropHandle::new(tasks::spawn(admission.detect_pauses())));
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
            Ok((stream, peer_addr)) => {
                if let Some(slot) = listener.stats.slots.acquire(peer_addr) {
                    let connection = Box::pin(listener.clone().connection(stream, slot));
                    match &listener.overflow {
                        Some(overflow) => connections.spawn(overflow.clone().run(connection)),
                        None => connections.spawn(tasks::on_this_host(connection)),
                    };
                }
            }
            Err(error) if is_connection_error(&error) => tracing::debug!(%error, "connection lost during accept"),
            Err(error) => {
                tracing::warn!(%error, "accept failed");
                sleep(ACCEPT_RETRY_DELAY).await;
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
        tracing::warn!(
            connections = connections.len(),
            "aborting connections that did not drain before the shutdown timeout"
        );
        connections.shutdown().await;
    }
}

fn is_connection_error(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, Interrupted};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset | Interrupted)
}

fn log_panic(ended: Result<(), JoinError>) {
    // The panic's payload may quote a request.
    if ended.is_err_and(|error| error.is_panic()) {
        tracing::error!("a handler panicked; closing its connection");
    }
}

impl Listener {
    async fn connection(self: Arc<Self>, mut stream: Socket, slot: Slot) {
        let charged = self.stats.slots.charge_to_client(slot, stream.as_tcp());
        let Some(slot) = self.shutdown.run_until_cancelled(charged).await.flatten() else { return };
        let peer_addr = slot.peer_addr;
        let trust = self.acceptor.trust();
        let clock = ClientClock::default();
        let handshake = clock.timeout(self.limits.handshake_timeout, self.handshake(stream, peer_addr, &clock));
        let handshake = tokio::select! {
            () = self.shutdown.cancelled() => return,
            handshake = handshake => handshake,
        };
        match handshake.map_err(HandshakeError::from).flatten() {
            Ok(Accepted::Http(established)) => requests::serve(&self, *established, trust).await,
            Ok(Accepted::Joining(mut stream)) => {
                if let Some(handler) = self.join_handler()
                    && let Err(error) = Box::pin(join::serve(&mut stream, peer_addr, handler)).await
                {
                    tracing::debug!(%peer_addr, %error, "join request failed");
                }
            }
            Err(error) => {
                self.stats.failed_handshakes.fetch_add(1, Ordering::Relaxed);
                tracing::debug!(%peer_addr, %error, "handshake failed");
            }
        }
    }

    fn join_handler(&self) -> Option<&dyn JoinHandler> {
        self.exchange.as_ref()?.join_handler()
    }

    async fn handshake(
        &self,
        mut stream: Socket,
        peer_addr: SocketAddr,
        clock: &ClientClock,
    ) -> Result<Accepted, HandshakeError> {
        if let Some(tcp) = stream.as_tcp() {
            tcp.set_nodelay(true)?;
            if self.port == Port::Client && proxy_protocol::starts_with_header(tcp).await? {
                self.stats.slots.record_bad_header(peer_addr, &HeaderError::Untrusted);
                return Err(HandshakeError::ProxyHeader);
            }
            if tls_required::reject(tcp).await? {
                lingering_close(stream).await;
                return Err(HandshakeError::PlainHttp);
            }
            if let Some(admission) = &self.admission {
                admission.admit_handshake(clock).await;
                // The client may have given up in the meantime.
                if tcp.ready(Interest::READABLE).await?.is_read_closed() {
                    return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
                }
            }
        }
        let mut stream = match self.join_handler() {
            Some(_) => Box::pin(self.acceptor.accept_peer_or_joining(stream)).await?,
            None => self.acceptor.accept(stream, self.retired.is_cancelled()).await?,
        };
        if stream.get_ref().1.alpn_protocol() == Some(JOIN) {
            return Ok(Accepted::Joining(Box::new(stream)));
        }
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
            leaving: DrainSignal::default(),
            clock: clock.clone(),
        };
        let mut refused = None;
        match (self.port, leaf) {
            (Port::Peer(_), Some(leaf)) => info.peer_identity = Some(PeerIdentity::from_certificate(&leaf)?),
            (Port::Client, Some(leaf)) => match validate_client(&leaf, SystemTime::now()) {
                Ok(client) => info.client_identity = Some(client),
                Err(ClientCertificateError::Expired(_)) if self.limits.serves_expired_clients => {}
                Err(fault) => refused = Some(self.reject_certificate(&leaf, fault, peer_addr)),
            },
            (Port::Peer(_), None) => return Err(HandshakeError::Anonymous),
            (Port::Client, None) => {}
        }
        let authentication = match (&self.exchange, &info.peer_identity) {
            (Some(exchange), Some(caller)) => {
                let binding = peer_handshake::binding(stream.get_ref().1)?;
                let authentication = exchange.run(caller, PeerLink::new(&mut stream, binding)).await;
                Some(authentication.map_err(HandshakeError::Exchange)?)
            }
            _ => None,
        };
        Ok(Accepted::Http(Box::new(Established { stream, info, authentication, refused, chain })))
    }

    /// Builds the rejection for an unusable client certificate, and counts and logs it.
    fn reject_certificate(
        &self,
        leaf: &CertificateDer<'_>,
        fault: ClientCertificateError,
        peer_addr: SocketAddr,
    ) -> Arc<CertificateRejection> {
        self.stats.refused_certificates.fetch_add(1, Ordering::Relaxed);
        let name = display_name(leaf);
        if self.log_throttle.should_log(&name) {
            tracing::warn!(certificate = name, %fault, %peer_addr, "a client certificate cannot be used");
        }
        Arc::new(CertificateRejection::new(&name, fault))
    }
}

#[derive(Debug, thiserror::Error)]
enum HandshakeError {
    #[error("no certificate on the peer port")]
    Anonymous,
    #[error("plaintext HTTP on a TLS port")]
    PlainHttp,
    #[error("unexpected PROXY protocol header")]
    ProxyHeader,
    #[error("timed out")]
    Timeout(#[from] ClientTimedOut),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error("{0}")]
    Exchange(#[source] ExchangeError),
}

/// Header names are case-insensitive, but some AWS clients have their own HTTP parser that accepts only AWS's
/// capitalization. MongoDB's libmongocrypt, for example, requires `Content-Length`.
fn https(limits: &ListenerLimits, clock: &ClientClock) -> auto::Builder<Executor> {
    let mut http = http(limits, clock);
    http.http1().title_case_headers(true);
    http
}

fn http(limits: &ListenerLimits, clock: &ClientClock) -> auto::Builder<Executor> {
    let mut http = auto::Builder::new(Executor);
    http.http1()
        .timer(clock.clone())
        .header_read_timeout(limits.idle_timeout)
        .max_buf_size(limits.header_bytes.max(MIN_HEADER_BYTES));
    http.http2()
        .timer(clock.clone())
        .max_concurrent_streams(limits.streams)
        .max_header_list_size(u32::try_from(limits.header_bytes).unwrap_or(u32::MAX))
        .max_pending_accept_reset_streams(limits.pending_resets)
        .initial_stream_window_size(limits.window_bytes)
        .initial_connection_window_size(limits.window_bytes)
        .keep_alive_interval(limits.keep_alive_interval)
        .keep_alive_timeout(limits.keep_alive_timeout);
    http
}
