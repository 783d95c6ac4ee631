//! TLS, certificates, listeners and connections: everything between a socket and a request.
//!
//! The server, `dev` and the tests share it, so that all of them speak TLS by the same rules. A node has two
//! ports with two certificate authorities that know nothing of each other. The *peer port* takes node
//! certificates only, and both ends check the cluster and the node that a certificate names. The *client port*
//! asks for a client certificate and serves without one.
//!
//! Every configuration names the `aws-lc-rs` provider itself; the provider that a process may have installed as
//! its default is never looked at.
//!
//! What a caller may do is not decided here: a request carries its [`ConnectionInfo`], and `service` and
//! `consensus` judge it. Bodies are bounded by the fronts that read them.

mod client_cert;
pub mod connect;
pub mod exchange;
mod http_client;
pub mod identity;
mod peer_tls;
pub mod pki;
pub mod serve;
mod server_cert_error;
mod swappable;
pub mod tls;

pub use client_cert::rejected::Lately;
pub use http_client::buffered::{Asked, FetchError, Posted, Trust, connect_tls, fetch, post};
pub use http_client::proxy::Proxies;
pub use http_client::streaming::{Answered, Route, ask, ask_via};
pub use identity::{ClientIdentity, PeerIdentity};
pub use serve::backpressure::{AnswerBytes, Endless, Leisure};
pub use serve::handler::{Answering, Handler};
pub use serve::{
    ConnectionInfo, Leaving, ListenerLimits, ListenerStats, ServeHandle, serve, serve_peers, serve_plaintext,
    serve_until_retired,
};
pub use server_cert_error::WrongServer;
