//! Membership changes and leadership transfer.

use std::collections::{BTreeMap, BTreeSet};

use openraft::async_runtime::watch::WatchReceiver;
use types::NodeId;

use crate::base::raft::type_config::Member;
use crate::protocol::membership::change::MembershipError;
use crate::protocol::membership::events::{MembershipEvent, events};
use crate::protocol::membership::join::Roster;
use crate::protocol::membership::leader_transfer::TransferError;
use crate::replica::Replica;

impl Replica {
    /// Makes this node the sole member of a new cluster. Does nothing if it already has a membership.
    pub async fn initialize(&self, member: Member) -> Result<(), MembershipError> {
        self.inner.changes.initialize(member).await
    }

    /// Adds a node and promotes it to voter once it has caught up. Returns the new set of voters. Idempotent.
    ///
    /// # Errors
    /// Fails if there is no leader, the ID belongs to another address, or the node does not catch up.
    pub async fn add_node(&self, id: NodeId, member: Member) -> Result<BTreeSet<NodeId>, MembershipError> {
        Box::pin(self.inner.changes.add_node(id, member)).await
    }

    /// Permanently removes a node and returns the new set of voters. Idempotent. Removing an ID that was never added
    /// also bans it.
    ///
    /// # Errors
    /// Fails if there is no leader, or if too few of the remaining voters respond to form a quorum.
    pub async fn remove_node(&self, id: NodeId) -> Result<BTreeSet<NodeId>, MembershipError> {
        Box::pin(self.inner.changes.remove_node(id)).await
    }

    /// Makes the members in `target` the voters and all others standbys, and returns the new set of voters. Idempotent.
    /// A call that fails or is cancelled may have swapped some of the voters.
    ///
    /// # Errors
    /// Fails without a quorum, during a join, or unless every node in `target` is caught up and able to write.
    pub async fn set_voters(&self, target: &BTreeSet<NodeId>) -> Result<BTreeSet<NodeId>, MembershipError> {
        Box::pin(self.inner.changes.set_voters(target)).await
    }

    /// Records this node's addresses in the membership. Idempotent.
    ///
    /// # Errors
    /// Fails if no leader responds, or if the leader cannot reach this node at the new peer address.
    pub async fn publish_addresses(&self, member: &Member) -> Result<(), MembershipError> {
        self.inner.changes.publish_addresses(member).await
    }

    /// Transfers leadership to `to`, or to the most up-to-date voter if `to` is `None`, and returns the new leader. Can
    /// be called on any node.
    ///
    /// # Errors
    /// Fails if there is no leader or no such voter takes over. After [`TransferError::Unknown`], the transfer may
    /// still complete.
    pub async fn transfer_leader(&self, to: Option<NodeId>) -> Result<NodeId, TransferError> {
        Box::pin(self.inner.transfers.transfer_leader(to)).await
    }

    /// Prepares for shutdown: transfers leadership if this node is the leader, and makes this node ineligible as a
    /// transfer target. Takes a few seconds at most, and returns early if no other node can lead.
    pub async fn resign(&self) {
        self.inner.transfers.resign().await;
    }

    pub fn members(&self) -> BTreeMap<NodeId, Member> {
        self.inner.handles.view.members()
    }

    /// Returns the voters. During a membership change, these include both the old and the new ones.
    pub fn voter_ids(&self) -> BTreeSet<NodeId> {
        self.inner.handles.view.voters()
    }

    pub fn roster(&self) -> Roster {
        let members = self.inner.handles.view.members();
        let voters = self.inner.handles.view.voters();
        let removed = self.inner.handles.view.removed();
        let highest_id = members.keys().chain(&removed).max().map_or(0, |id| id.0);
        Roster { members, voters, highest_id }
    }

    /// Calls `report` for each change that is committed from now on while this node is a member.
    pub fn observe_membership(&self, report: impl Fn(MembershipEvent) + Send + 'static) {
        let id = self.id();
        let mut server = self.inner.handles.view.server.clone();
        let mut before = server.borrow_watched().committed_membership_config.clone();
        self.supervisor().critical().spawn("membership events", async move {
            while server.changed().await.is_ok() {
                let after = server.borrow_watched().committed_membership_config.clone();
                // A new node replays changes from before its time.
                if before.get_node(&id).is_some() {
                    events(before.membership(), after.membership()).into_iter().for_each(&report);
                }
                before = after;
            }
        });
    }
}
