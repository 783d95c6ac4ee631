//! The peer port of an unsealed node, which serves both members and joining nodes.

use std::time::Duration;

use consensus::PeerService;
use net::PeerIdentity;
use net::join::JoinHandler;
use net::peer_handshake::{ExchangeFuture, PeerAuthentication, PeerLink, ServerExchange};
use service::Service;

/// Authenticates members with `members`, and passes joining nodes to `joins`.
pub(crate) struct PeerExchange {
    pub(crate) members: PeerService,
    pub(crate) joins: Service,
}

impl ServerExchange for PeerExchange {
    fn run<'a>(&'a self, caller: &'a PeerIdentity, link: PeerLink<'a>) -> ExchangeFuture<'a, PeerAuthentication> {
        self.members.run(caller, link)
    }

    fn may_stay_open(&self, authentication: PeerAuthentication, age: Duration) -> bool {
        self.members.may_stay_open(authentication, age)
    }

    fn join_handler(&self) -> Option<&dyn JoinHandler> {
        Some(&self.joins)
    }
}
