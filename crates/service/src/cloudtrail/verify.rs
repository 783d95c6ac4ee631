//! Audit trail verification and signed anchors, for auditors.

use api::cluster::{ListTrailAnchorsInput, VerifyTrailInput};
use api::{ToValue, Value, responses};
use consensus::Replica;
use futures_util::future::join_all;
use types::{ApiError, ErrorCode, NodeId, Principal, TrailChain};

use crate::admin::cluster::ClusterWide;
use crate::admin::use_case::Administration;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::service::Service;

/// First word of an anchor line.
const ANCHOR: &str = "conclave-anchor-1";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifyTrailOutput {
    /// All members, ordered by ID.
    pub nodes: Vec<NodeTrail>,
}

/// The verification result of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeTrail {
    pub id: NodeId,
    /// One hash chain for each node whose records this member holds, or the reason why they cannot be read.
    pub result: Result<Vec<TrailChain>, String>,
}

/// The response to ListTrailAnchors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrailAnchorsOutput {
    /// One signed line per anchor. The manual describes the format in its audit format reference.
    pub lines: Vec<String>,
}

responses! {
    VerifyTrailOutput: |verified| {
        "Nodes": verified.nodes,
    }
    NodeTrail: |node| {
        "Id": node.id,
        "Chains": node.result.as_ref().map_or(Value::Absent, ToValue::to_value),
        "Error": node.result.as_ref().err().map(String::as_str),
    }
    TrailAnchorsOutput: |anchors| {
        "Lines": anchors.lines,
    }
}

use_case! {
    /// Asks every member to verify the hash chains of the audit records it holds.
    VerifyTrail(VerifyTrailInput => ClusterWide) -> VerifyTrailOutput = |_, _| Ok(ClusterWide), action = DescribeAuditTrail;
}

impl Administration for VerifyTrail {
    async fn perform(
        _: Authorized<'_, ClusterWide>,
        service: &Service,
        _: &Principal,
    ) -> Result<VerifyTrailOutput, ApiError> {
        let replica = service.replica();
        let nodes = replica.members().into_keys();
        let nodes = nodes.map(|id| async move { NodeTrail { id, result: replica.verify_trail(id).await } });
        Ok(VerifyTrailOutput { nodes: join_all(nodes).await })
    }
}

use_case! {
    /// Lists the audit trail's signed anchors, so that they can be stored outside the cluster.
    ListTrailAnchors(ListTrailAnchorsInput => ClusterWide) -> TrailAnchorsOutput = |_, _| Ok(ClusterWide),
        action = DescribeAuditTrail;
}

impl Administration for ListTrailAnchors {
    async fn perform(
        _: Authorized<'_, ClusterWide>,
        service: &Service,
        _: &Principal,
    ) -> Result<TrailAnchorsOutput, ApiError> {
        let replica = service.replica().clone();
        // A year of anchors needs about a thousand signatures, so run this on a blocking thread.
        let lines = tasks::blocking(move || signed_anchors(&replica)).await;
        Ok(TrailAnchorsOutput { lines: lines.map_err(|_| ErrorCode::InternalService)? })
    }
}

fn signed_anchors(replica: &Replica) -> Vec<String> {
    let (published, cluster) = (replica.local_state(), replica.cluster());
    let lines = published.state.trail_anchors().flat_map(|trail| {
        let node = trail.node;
        trail.anchors.iter().map(move |anchor| {
            let hash: String = anchor.hash.iter().map(|byte| format!("{byte:02x}")).collect();
            let (sequence, at) = (anchor.sequence, anchor.at.as_millis());
            replica.sign_line(&format!("{ANCHOR} {cluster} {node} {sequence} {hash} {at}"))
        })
    });
    lines.collect()
}
