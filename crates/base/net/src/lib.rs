//! TLS, certificates, listeners and connections: everything between a socket and a request.
//!
//! The server, `dev` and the tests share this crate, so they all follow the same TLS rules. A node has two ports with
//! independent certificate authorities (CAs). The *peer port* accepts only node certificates, and both sides check the
//! cluster and node in the certificate. The *client port* requests a client certificate but does not require one.
//!
//! Every configuration selects the `aws-lc-rs` provider explicitly. The process-wide default provider is never used.
//!
//! This crate does not authorize callers: each request carries its [`ConnectionInfo`], which `service` and `consensus`
//! evaluate. Body sizes are limited by the APIs that read them.

mod client_cert;
mod client_clock;
pub mod connect;
mod http_client;
pub mod identity;
pub mod join;
mod leaf_key;
mod liveness;
pub mod outdated_server;
pub mod peer_handshake;
mod peer_tls;
pub mod pinned_ca;
pub mod pki;
pub mod serve;
mod server_cert_error;
#[cfg(feature = "simulation")]
pub mod simulation;
mod swappable;
pub mod tls;
mod transport;

pub use client_cert::expiring_soon::{ExpiringCertificate, Renewals, SeenClients};
pub use client_cert::rejected::LogThrottle;
pub use client_clock::{ClientClock, ClientSleep, ClientTimedOut};
pub use http_client::client::{HttpClient, StreamingResponse, send_request};
pub use http_client::connector::{Connector, EgressFilter, Route, Stream, connect_tls};
pub use http_client::documents::{FetchRequest, PostRequest, fetch, post, post_and_read};
pub use http_client::error::FetchError;
pub use http_client::proxy::Proxies;
pub use http_client::trust::{ClientTls, Trust};
pub use identity::{ClientIdentity, PeerIdentity};
pub use leaf_key::{LeafKey, LeafPublicKey};
pub use serve::admission::Backlog;
pub use serve::backpressure::{ExtraSendTime, ResponseBytes, UnboundedResponse};
pub use serve::handler::{Handler, ResponseFuture};
pub use serve::overflow::Overflow;
pub use serve::proxy_protocol::{TrustedProxies, TrustedProxiesError};
pub use serve::{
    ClientOptions, ConnectionInfo, DrainSignal, ListenerLimits, ListenerStats, ServeHandle, serve, serve_clients,
    serve_peers, serve_plaintext,
};
pub use server_cert_error::{WrongServer, certificate_rejection};
pub use transport::ListenSocket;
