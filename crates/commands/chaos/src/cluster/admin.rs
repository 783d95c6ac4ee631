//! Administrative calls: status, digests, checkpoints and membership.

use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use proto::cluster::v1::cluster_client::ClusterClient;
use proto::cluster::v1::{self as pb, NodeFacts, NodeStatus, Role, node_digest};
use tokio::task::JoinSet;
use tonic::transport::Channel;

use super::wait::Deadline;
use super::{LocalCluster, Node};

/// The timeout for a status call. A node waits for unreachable peers before it responds.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for other calls.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a membership change is retried.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(60);

/// The digest of a node's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeDigest {
    pub node: u64,
    /// The log index of the state.
    pub applied: u64,
    /// In hex.
    pub digest: String,
}

impl LocalCluster {
    /// Returns the status of every member, as seen by the node at `slot`.
    pub async fn status(&self, slot: u64) -> Result<Vec<NodeStatus>> {
        status(self.admin(slot)?).await
    }

    /// Returns the ID of a leader that has a quorum, if any node reports one.
    pub async fn leader(&self) -> Option<u64> {
        find_leader(self.channels.values().cloned().collect()).await
    }

    /// Waits for a leader and returns it.
    pub async fn wait_for_leader(&self, timeout: Duration) -> Result<Node> {
        let deadline = Deadline::after(timeout, "a leader");
        loop {
            self.supervise()?;
            let leader = self.leader().await;
            if let Some(node) = self.nodes().into_iter().find(|node| Some(node.id) == leader && self.is_running(*node))
            {
                return Ok(node);
            }
            deadline.tick().await?;
        }
    }

    /// Waits until there is a leader, every node has its role and has applied what was committed at that moment, and
    /// replacement nodes have merged the audit trails of their predecessors.
    pub async fn settle(&self, timeout: Duration) -> Result<()> {
        let deadline = Deadline::after(timeout, "all nodes to take their roles and catch up");
        let mut target = None;
        loop {
            self.supervise()?;
            if let Some(facts) = self.facts_of_all().await {
                let committed = facts.iter().map(|node| node.committed).max().unwrap_or(0);
                let target = *target.get_or_insert(committed);
                if facts.iter().all(|node| node.applied >= target) {
                    return self.wait_for_merged_trails(timeout).await;
                }
            }
            deadline.tick().await?;
        }
    }

    /// Waits until all nodes report a digest for the same log index, and returns the digests for the caller to compare.
    /// Clients must have stopped writing.
    pub async fn digests(&self, timeout: Duration) -> Result<Vec<NodeDigest>> {
        let deadline = Deadline::after(timeout, "all nodes to apply the same log index");
        loop {
            match self.digests_at_one_index().await {
                Ok(digests) => return Ok(digests),
                Err(error) => deadline.retry(error).await?,
            }
        }
    }

    pub(crate) async fn transfer_leadership(&self, leader: Node, to: Node) -> Result<()> {
        let request = pb::TransferLeaderRequest { id: Some(to.id) };
        call(CALL_TIMEOUT, self.admin(leader.slot)?.transfer_leader(request)).await.map(drop)
    }

    /// Makes every node that `via` can reach write a checkpoint and purge its log.
    pub(crate) async fn checkpoint(&self, via: Node) -> Result<()> {
        call(CALL_TIMEOUT, self.admin(via.slot)?.checkpoint(pb::CheckpointRequest {})).await.map(drop)
    }

    /// Removes node `id` through the member at slot `via`.
    pub(super) async fn remove_node(&self, id: u64, via: u64) -> Result<()> {
        let deadline = Deadline::after(MEMBERSHIP_TIMEOUT, format!("the removal of node {id}"));
        while let Err(error) = call(CALL_TIMEOUT, self.admin(via)?.remove_node(pb::RemoveNodeRequest { id })).await {
            deadline.retry(error).await?;
        }
        Ok(())
    }

    /// Returns what every node reports about itself, or `None` unless there is a leader and all have their roles.
    async fn facts_of_all(&self) -> Option<Vec<NodeFacts>> {
        let members = self.status(1).await.ok()?;
        leader_in(&members).filter(|_| members.len() == self.channels.len())?;
        let voters = self.voters();
        let has_role = |id: u64, facts: &NodeFacts| voters.contains(&id) != (facts.role() == Role::Learner);
        members.into_iter().map(|member| member.facts.filter(|facts| has_role(member.id, facts))).collect()
    }

    async fn digests_at_one_index(&self) -> Result<Vec<NodeDigest>> {
        let response = call(CALL_TIMEOUT, self.admin(1)?.digest(pb::DigestRequest {})).await?;
        let digests = response.nodes.into_iter().map(node_digest).collect::<Result<Vec<_>>>()?;
        let applied: Vec<u64> = digests.iter().map(|digest| digest.applied).collect();
        if applied.len() != self.channels.len() || applied.iter().min() != applied.iter().max() {
            let nodes: Vec<_> =
                digests.iter().map(|digest| format!("node {} at {}", digest.node, digest.applied)).collect();
            bail!("a node is missing or behind; see its log. Applied log indexes: {}", nodes.join(", "));
        }
        Ok(digests)
    }

    fn admin(&self, slot: u64) -> Result<ClusterClient<Channel>> {
        let channel = self.channels.get(&slot).with_context(|| format!("the cluster has no slot {slot}"))?;
        Ok(ClusterClient::new(channel.clone()))
    }
}

/// Asks all nodes at once, and returns the ID of a leader that has a quorum as soon as one of them reports it.
pub async fn find_leader(nodes: Vec<Channel>) -> Option<u64> {
    let mut calls: JoinSet<_> = nodes.into_iter().map(|node| status(ClusterClient::new(node))).collect();
    while let Some(response) = calls.join_next().await {
        if let Ok(Ok(members)) = response
            && let Some(leader) = leader_in(&members)
        {
            return Some(leader);
        }
    }
    None
}

/// Returns the leader with the highest Raft term among those that have a quorum.
pub fn leader_in(members: &[NodeStatus]) -> Option<u64> {
    let facts = members.iter().filter_map(|member| Some((member.id, member.facts.as_ref()?)));
    let leaders = facts.filter(|(_, facts)| facts.role() == Role::Leader && facts.quorum != Some(false));
    leaders.max_by_key(|(_, facts)| facts.term).map(|(id, _)| id)
}

async fn status(mut node: ClusterClient<Channel>) -> Result<Vec<NodeStatus>> {
    Ok(call(STATUS_TIMEOUT, node.status(pb::StatusRequest {})).await?.nodes)
}

fn node_digest(node: pb::NodeDigest) -> Result<NodeDigest> {
    match node.result {
        Some(node_digest::Result::State(state)) => {
            Ok(NodeDigest { node: node.id, applied: state.applied, digest: hex::encode(state.digest) })
        }
        Some(node_digest::Result::Error(error)) => bail!("node {}: {error}", node.id),
        None => bail!("node {} reported no digest", node.id),
    }
}

async fn call<T>(timeout: Duration, call: impl Future<Output = tonic::Result<tonic::Response<T>>>) -> Result<T> {
    let response = tokio::time::timeout(timeout, call).await.context("the node did not respond")?;
    response.map(tonic::Response::into_inner).map_err(|status| anyhow!("{}", status.message()))
}
