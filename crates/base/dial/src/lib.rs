//! The first steps of every outbound connection: resolving a name, connecting, and verifying the server.
//!
//! Nodes and the client library share this crate, so that a dead name server or a self-signed certificate is handled in
//! the same way everywhere. HTTP, proxies and egress rules are in `net`.

mod check;
mod resolver;
mod tcp;
mod trusted;

pub use check::{CertificateCheck, verifier};
pub use resolver::{CLUSTER, EXTERNAL, Resolver};
pub use tcp::connect;
pub use trusted::{TrustedCertificates, check_validity};
