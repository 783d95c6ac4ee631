//! Proofs of the audit trail, for auditors.

use api::cluster::{ListTrailAnchorsInput, VerifyTrailInput};
use api::{Told, Value, answers};
use consensus::Replica;
use futures_util::future::join_all;
use types::{ApiError, ErrorCode, NodeId, Principal, TrailChain};

use crate::admin::cluster::OfCluster;
use crate::admin::use_case::Administration;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::service::Service;

/// First word of a line with an anchor.
const ANCHOR: &str = "conclave-anchor-1";

/// VerifyTrail's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifyTrailOutput {
    /// Every member, by id.
    pub nodes: Vec<NodeTrail>,
}

/// The audit records of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeTrail {
    /// The member.
    pub id: NodeId,
    /// A chain for each node whose records it has, or the reason why they cannot be read.
    pub result: Result<Vec<TrailChain>, String>,
}

/// ListTrailAnchors's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrailAnchorsOutput {
    /// A signed line for each anchor: see `deploy/audit-format.md`.
    pub lines: Vec<String>,
}

answers! {
    VerifyTrailOutput: |verified| {
        "Nodes": verified.nodes,
    }
    NodeTrail: |node| {
        "Id": node.id,
        "Chains": node.result.as_ref().map_or(Value::Absent, Told::told),
        "Error": node.result.as_ref().err().map(String::as_str),
    }
    TrailAnchorsOutput: |anchors| {
        "Lines": anchors.lines,
    }
}

use_case! {
    /// Has every member follow the chains of audit records that it has.
    VerifyTrail(VerifyTrailInput => OfCluster) -> VerifyTrailOutput = |_, _| Ok(OfCluster), action = DescribeAuditTrail;
}

impl Administration for VerifyTrail {
    async fn perform(
        _: Authorized<'_, OfCluster>,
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
    /// The anchors of the audit trail, which can be kept elsewhere.
    ListTrailAnchors(ListTrailAnchorsInput => OfCluster) -> TrailAnchorsOutput = |_, _| Ok(OfCluster),
        action = DescribeAuditTrail;
}

impl Administration for ListTrailAnchors {
    async fn perform(
        _: Authorized<'_, OfCluster>,
        service: &Service,
        _: &Principal,
    ) -> Result<TrailAnchorsOutput, ApiError> {
        let replica = service.replica().clone();
        // After a year there are a thousand signatures to make.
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
            replica.signed(&format!("{ANCHOR} {cluster} {node} {sequence} {hash} {at}"))
        })
    });
    lines.collect()
}
