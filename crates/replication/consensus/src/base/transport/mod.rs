//! The transport between nodes: connections, request streams, authentication, and the types that messages carry.

pub(crate) mod acked_index;
pub(crate) mod audit_trail;
pub(crate) mod calls;
pub(crate) mod certificate_authority;
pub(crate) mod client;
pub(crate) mod errors;
pub(crate) mod handshake;
pub(crate) mod known_peers;
mod reply_timeout;
pub(crate) mod status;
pub(crate) mod stream;
pub(crate) mod stub;
pub(crate) mod trust;
