//! Audit trail verification and signed anchors, for auditors.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use api::cluster::{ListTrailAnchorsInput, VerifyTrailInput};
use api::{ToValue, Value, responses};
use consensus::Replica;
use futures_util::future::join_all;
use types::{ApiError, ErrorCode, Namespace, NodeId, Principal, TrailChain, VerifyProgress, VerifyStep};

use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{no_resource, use_case};
use crate::service::Service;
use crate::service::administration::{Administration, ClusterWide};

/// First word of an anchor line.
const ANCHOR: &str = "conclave-anchor-1";
const MAX_TOKEN_BYTES: usize = 1_024;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VerifyTrailOutput {
    /// The members that have finished during this page, ordered by ID.
    pub nodes: Vec<NodeTrail>,
    pub next_token: Option<String>,
    /// The progress of the member that has the most records left.
    pub verified_records: u64,
    pub total_records: u64,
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
        "NextToken": verified.next_token,
        "VerifiedRecords": verified.verified_records,
        "TotalRecords": verified.total_records,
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

#[derive(Debug)]
pub(crate) struct VerifyTrailRequest {
    is_paged: bool,
    period: Option<Duration>,
    resume: Option<Token>,
}

no_resource!(VerifyTrailRequest);

/// A verification and the members that have not finished it. It is not secret, and changing it only changes which results
/// its holder receives.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Token {
    id: u64,
    nodes: BTreeSet<NodeId>,
}

impl Token {
    fn parse(text: &str) -> Option<Self> {
        let (id, nodes) = text.split_once('-').filter(|_| text.len() <= MAX_TOKEN_BYTES)?;
        let nodes = nodes.split('-').map(|node| node.parse().ok().map(NodeId));
        Some(Self { id: id.parse().ok()?, nodes: nodes.collect::<Option<_>>()? })
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.id)?;
        self.nodes.iter().try_for_each(|node| write!(f, "-{node}"))
    }
}

use_case! {
    /// Asks every member to verify the hash chains of the audit records it holds.
    VerifyTrail(VerifyTrailInput => VerifyTrailRequest) -> VerifyTrailOutput = parse_verify_trail, action = DescribeAuditTrail;
}

fn parse_verify_trail(input: VerifyTrailInput, _: &Namespace) -> Result<VerifyTrailRequest, ApiError> {
    let period = |seconds: i64| match seconds {
        1.. => Ok(Duration::from_secs(seconds.unsigned_abs())),
        _ => Err(ApiError::validation("The period to verify must be at least one second.")),
    };
    let invalid = || ApiError::new(ErrorCode::InvalidNextToken, "The pagination token is not valid.");
    Ok(VerifyTrailRequest {
        is_paged: input.paged.unwrap_or_default(),
        period: input.duration_seconds.map(period).transpose()?,
        resume: input.next_token.map(|token| Token::parse(&token).ok_or_else(invalid)).transpose()?,
    })
}

impl Administration for VerifyTrail {
    async fn perform(
        request: Authorized<'_, VerifyTrailRequest>,
        service: &Service,
        _: &Principal,
    ) -> Result<VerifyTrailOutput, ApiError> {
        let replica = service.replica();
        let mut token = request.resume.clone().unwrap_or_else(|| Token {
            id: u64::from_le_bytes(key_service::random()),
            nodes: replica.members().into_keys().collect(),
        });
        let first = VerifyStep { id: token.id, is_first: request.resume.is_none(), period: request.period };
        let nodes = std::mem::take(&mut token.nodes);
        let results = join_all(nodes.iter().map(|id| verify_member(replica, *id, first, request.is_paged))).await;
        let mut output = VerifyTrailOutput::default();
        let mut unfinished = Vec::new();
        for (id, result) in nodes.into_iter().zip(results) {
            match result {
                Ok(VerifyProgress::Unfinished { verified, total }) => {
                    token.nodes.insert(id);
                    unfinished.push((verified, total));
                }
                Ok(VerifyProgress::Finished(chains)) => output.nodes.push(NodeTrail { id, result: Ok(chains) }),
                Err(error) => output.nodes.push(NodeTrail { id, result: Err(error) }),
            }
        }
        if let Some(slowest) = unfinished.into_iter().max_by_key(|(verified, total)| total.saturating_sub(*verified)) {
            (output.verified_records, output.total_records) = slowest;
            output.next_token = Some(token.to_string());
        }
        Ok(output)
    }
}

/// Performs one step on a member, or all remaining steps unless `is_paged` is set.
async fn verify_member(
    replica: &Replica,
    id: NodeId,
    mut step: VerifyStep,
    is_paged: bool,
) -> Result<VerifyProgress, String> {
    loop {
        match replica.verify_trail(id, step).await? {
            VerifyProgress::Unfinished { .. } if !is_paged => step.is_first = false,
            progress => return Ok(progress),
        }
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
    let published = replica.local_state();
    let cluster = replica.cluster();
    let lines = published.state.trail_anchors().flat_map(|trail| {
        let node = trail.node;
        trail.anchors.iter().map(move |anchor| {
            let hash: String = anchor.hash.iter().map(|byte| format!("{byte:02x}")).collect();
            let sequence = anchor.sequence;
            let at = anchor.at.as_millis();
            replica.sign_line(&format!("{ANCHOR} {cluster} {node} {sequence} {hash} {at}"))
        })
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_names_at_least_one_member() {
        let token = Token { id: u64::MAX, nodes: [NodeId(2), NodeId(101)].into() };
        assert_eq!(Token::parse(&token.to_string()), Some(token));
        for invalid in ["", "7", "7-", "-1", "7-x", &format!("7{}", "-1".repeat(MAX_TOKEN_BYTES))] {
            assert_eq!(Token::parse(invalid), None, "{invalid}");
        }
    }
}
