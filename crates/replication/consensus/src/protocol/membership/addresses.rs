//! Changes a member's addresses, at that member's request.
//!
//! The leader cannot reach a node that has moved, so the node does not know who leads and asks every voter. The leader
//! first contacts the node at its new peer address. Peers are identified by certificate and data directory, so a wrong
//! address can never make one node count as another.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::ChangeMembers;
use proto::raft::v1 as pb;
use proto::raft::v1::change_membership_request::Change;
use tonic::metadata::AsciiMetadataValue;
use types::NodeId;

use crate::base::eligibility::boot_records::BOOTS_METADATA;
use crate::base::raft::type_config::{Member, Node};
use crate::base::transport::client::Traffic;
use crate::protocol::membership::change::{MembershipChanges, MembershipError, PROBE_TIMEOUT, change_with_retry};

/// Timeout for contacting the node and committing its addresses.
const TIMEOUT: Duration = Duration::from_secs(10);

impl MembershipChanges {
    pub(crate) async fn publish_addresses(&self, member: &Member) -> Result<(), MembershipError> {
        let ask = |voter| Box::pin(tokio::time::timeout(TIMEOUT, self.request_addresses(voter, member.clone())));
        let mut responses: FuturesUnordered<_> = self.view.voters().into_iter().map(ask).collect();
        while let Some(response) = responses.next().await {
            // The other results come from followers and unreachable nodes.
            if let Ok(decision @ (Ok(_) | Err(MembershipError::NotAllowed(_)))) = response {
                return decision.map(drop);
            }
        }
        Err(MembershipError::NoLeader)
    }

    async fn request_addresses(&self, voter: NodeId, member: Member) -> Result<BTreeSet<NodeId>, MembershipError> {
        if voter == self.id {
            return Box::pin(self.set_addresses_here(self.id, member)).await;
        }
        let Member { peer_address, client_address } = member;
        let addresses = pb::Member { id: self.id.0, peer_address, client_address, ..Default::default() };
        self.forward_membership_change(voter, self.id, Change::Addresses(addresses)).await
    }

    /// Changes a member's addresses if this node is the leader. Returns the voters.
    pub(crate) async fn set_addresses_here(
        &self,
        id: NodeId,
        member: Member,
    ) -> Result<BTreeSet<NodeId>, MembershipError> {
        if self.view.leader() != Some(self.id) {
            return Err(MembershipError::NoLeader);
        }
        let change = async {
            let known = self.member_entry(id)?;
            if known.member != member {
                Box::pin(self.check_addresses(id, &known, &member)).await?;
                let _turn = self.changing.lock().await;
                // Read the entry again, because `SetNodes` would add a node that was removed in the meantime.
                let nodes = BTreeMap::from([(id, Node { member, ..self.member_entry(id)? })]);
                change_with_retry(|| self.raft.change_membership(ChangeMembers::SetNodes(nodes.clone()), true)).await?;
            }
            Ok(self.view.voters())
        };
        tokio::time::timeout(TIMEOUT, change).await.map_err(|_| MembershipError::NoLeader)?
    }

    fn member_entry(&self, id: NodeId) -> Result<Node, MembershipError> {
        self.view.node(id).ok_or_else(|| MembershipError::NotAllowed(format!("node {id} is not a member")))
    }

    async fn check_addresses(&self, id: NodeId, known: &Node, member: &Member) -> Result<(), MembershipError> {
        if self.publisher.current().state.join(id).is_some_and(|join| join.stage.is_in_progress()) {
            return Err(MembershipError::NotAllowed(format!("node {id} has not finished joining")));
        }
        if known.member.peer_address == member.peer_address {
            return Ok(());
        }
        self.probe(id, member).await?;
        // Both addresses may lead to one process, but a cloned machine must not take the place of its running original.
        if let Some(original) = self.boot_report(id, known).await
            && self.boot_report(id, &Node { member: member.clone(), ..known.clone() }).await != Some(original)
        {
            let address = &known.member.peer_address;
            return Err(MembershipError::NotAllowed(format!(
                "another copy of node {id} is running at {address}. Stop \
                one of the two copies"
            )));
        }
        Ok(())
    }

    /// Identifies the process that responds at a node's address, if any.
    async fn boot_report(&self, id: NodeId, node: &Node) -> Option<AsciiMetadataValue> {
        let mut client = self.peers.client(id, node, Traffic::Command).ok()?;
        let response =
            tokio::time::timeout(PROBE_TIMEOUT, client.local_status(pb::LocalStatusRequest::default())).await;
        response.ok()?.ok()?.metadata().get(BOOTS_METADATA).cloned()
    }
}
