//! The protocol between nodes: its client and server, peer authentication, peer unseal, latency measurement and
//! replication of the audit trail.

pub(crate) mod audit_replication;
pub(crate) mod auth_gate;
pub(crate) mod calls;
pub(crate) mod certificate_authority;
pub(crate) mod client;
pub(crate) mod follower;
pub(crate) mod handshake;
pub(crate) mod known_peers;
pub(crate) mod latency;
pub(crate) mod sealed_server;
pub(crate) mod server;
pub(crate) mod settings_report;
pub(crate) mod stream;
pub(crate) mod stub;
pub(crate) mod trust;
pub(crate) mod unseal;
