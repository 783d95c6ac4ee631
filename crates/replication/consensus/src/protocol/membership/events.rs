//! Reports committed membership changes, whatever caused them.
//!
//! Every member reports each change, so that a leader that crashes right after the commit cannot hide it.

use types::NodeId;

use crate::base::raft::type_config::{Member, Membership};

/// A change to one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembershipEvent {
    pub node: NodeId,
    /// `added`, `promoted`, `moved`, `demoted` or `removed`.
    pub change: &'static str,
    /// The member's latest addresses.
    pub member: Member,
}

pub(crate) fn events(before: &Membership, after: &Membership) -> Vec<MembershipEvent> {
    let departed = before.nodes().filter(|(id, _)| after.get_node(id).is_none());
    let mut events = Vec::new();
    for (id, node) in after.nodes().chain(departed) {
        let [voted, votes] = [before, after].map(|membership| membership.voter_ids().any(|voter| voter == *id));
        let changes = [
            ("added", before.get_node(id).is_none()),
            ("promoted", votes && !voted),
            ("moved", before.get_node(id).is_some_and(|known| known.member != node.member)),
            ("demoted", voted && !votes),
            ("removed", after.get_node(id).is_none()),
        ];
        let happened = changes.into_iter().filter(|(_, has_happened)| *has_happened);
        events.extend(happened.map(|(change, _)| MembershipEvent { node: *id, change, member: node.member.clone() }));
    }
    events
}
