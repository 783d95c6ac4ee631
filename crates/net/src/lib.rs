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

mod ask;
pub mod connect;
mod current;
pub mod exchange;
mod expiry;
mod farewell;
mod fetch;
mod handler;
pub mod identity;
mod peering;
pub mod pki;
mod plain_http;
mod proxy;
mod refused;
mod seen;
pub mod serve;
mod thumbprints;
pub mod tls;
mod together;
mod unsent;
mod wrong_server;

pub use ask::{Answered, Route, ask, ask_via};
pub use fetch::{Asked, FetchError, Posted, Trust, connect_tls, fetch, post};
pub use handler::{Answering, Handler};
pub use identity::{ClientIdentity, PeerIdentity};
pub use proxy::Proxies;
pub use refused::Lately;
pub use serve::{
    ConnectionInfo, Leaving, ListenerLimits, ListenerStats, ServeHandle, serve, serve_peers, serve_plaintext,
    serve_until_retired,
};
pub use unsent::{AnswerBytes, Endless, Leisure};
pub use wrong_server::WrongServer;
