//! CreateJoinToken, ListJoinTokens and RevokeJoinToken.

use std::sync::Arc;

use api::join_tokens::{CreateJoinTokenInput, ListJoinTokensInput, RevokeJoinTokenInput};
use api::{Value, responses};
use consensus::{Roster, trusted_authorities};
use net::pki;
use state::{Applied, AuthorityRole, Command, CreateJoin, Join, RevokeJoin, State};
use types::{ApiError, ClusterId, ErrorCode, Namespace, NodeId, Plaintext, Timestamp, limits};

use super::token::{JoinToken, MAX_ADDRESSES, SECRET_BYTES, hash};
use crate::admin::settings::shared_hosts;
use crate::pipeline::audit::administration;
use crate::pipeline::authenticate::session::Derived;
use crate::pipeline::authorize::{Action, Authorized, authorize_any};
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::{Plan, Read, RequestContext, UseCase, Write};
use crate::service::administration::ClusterWide;

/// The highest node ID that a caller may ask the cluster to skip, so that IDs cannot be exhausted.
const MAX_ISSUED_ID: u64 = 1 << 53;

#[derive(Debug)]
pub(crate) struct CreateJoinTokenOutput {
    pub(crate) id: NodeId,
    pub(crate) token: Plaintext,
    pub(crate) expires: Timestamp,
    pub(crate) standby: bool,
}

#[derive(Debug)]
pub(crate) struct ListJoinTokensOutput {
    cluster: ClusterId,
    drill: bool,
    pub(crate) tokens: Vec<JoinTokenStatus>,
    members: Vec<MemberEndpoint>,
}

#[derive(Debug)]
pub(crate) struct JoinTokenStatus {
    join: Arc<Join>,
    pub(crate) status: &'static str,
}

#[derive(Debug)]
struct MemberEndpoint {
    id: NodeId,
    client_address: String,
}

responses! {
    CreateJoinTokenOutput: |created| {
        "Id": created.id,
        "Token": Value::SecretText(&created.token),
        "Expiration": created.expires,
        "Standby": created.standby,
    }
    ListJoinTokensOutput: |listed| {
        "ClusterId": listed.cluster,
        "Drill": listed.drill,
        "Tokens": listed.tokens,
        "Members": listed.members,
    }
    JoinTokenStatus: |token| {
        "Id": token.join.node,
        "Hosts": token.join.hosts,
        "Replaces": token.join.replaces,
        "Status": token.status,
        "Expiration": token.join.expires,
        "UsedDate": token.join.redeemed,
        "UsedFrom": token.join.member.as_ref().map(|member| &*member.source),
        "ClientAddress": token.join.member.as_ref().map(|member| &*member.client_address),
        "Problem": token.join.problem,
        "Standby": token.join.standby,
    }
    MemberEndpoint: |member| {
        "Id": member.id,
        "ClientAddress": member.client_address,
    }
}

#[derive(Debug)]
pub(crate) struct CreateJoinTokenRequest {
    hosts: Vec<String>,
    ttl_seconds: u64,
    replaces: Option<NodeId>,
    standby: bool,
    highest_issued_id: u64,
    secret: Plaintext,
}

#[derive(Debug)]
pub(crate) struct RevokeJoinTokenRequest {
    id: NodeId,
}

no_resource!(CreateJoinTokenRequest, RevokeJoinTokenRequest);

use_case! {
    /// Creates a join token and reserves a node ID for it.
    CreateJoinToken(CreateJoinTokenInput => CreateJoinTokenRequest) -> CreateJoinTokenOutput
        = parse_create, action = AddNode;
    /// Lists join tokens without their secrets.
    ListJoinTokens(ListJoinTokensInput => ClusterWide) -> ListJoinTokensOutput
        = |_, _| Ok(ClusterWide), action = DescribeCluster;
    /// Revokes a join token. The leader removes its node if that has started to join.
    RevokeJoinToken(RevokeJoinTokenInput => RevokeJoinTokenRequest) -> ()
        = |input, _| Ok(RevokeJoinTokenRequest { id: NodeId(input.id.unwrap_or_default().cast_unsigned()) }),
        action = RemoveNode;
}

fn parse_create(input: CreateJoinTokenInput, _: &Namespace) -> Result<CreateJoinTokenRequest, ApiError> {
    let hosts = input.hosts.unwrap_or_default();
    if !(1..=limits::JOIN_HOSTS).contains(&hosts.len()) {
        return Err(ApiError::validation(format_args!("Specify 1 to {} hosts.", limits::JOIN_HOSTS)));
    }
    if let Some(position) = hosts.chunks(1).position(|host| pki::check_hosts(host).is_err()) {
        let number = position + 1;
        return Err(ApiError::validation(format_args!(
            "Host {number} must be a DNS name or an IP address, without a port."
        )));
    }
    let ttl_seconds = input.ttl_seconds.map_or(limits::JOIN_TOKEN_TTL.as_secs(), i64::cast_unsigned);
    let longest = limits::MAX_JOIN_TOKEN_TTL.as_secs();
    if !(1..=longest).contains(&ttl_seconds) {
        return Err(ApiError::validation(format_args!("A join token's lifetime must be 1 to {longest} seconds.")));
    }
    let highest_issued_id = input.highest_issued_id.unwrap_or_default().cast_unsigned();
    if highest_issued_id > MAX_ISSUED_ID {
        return Err(ApiError::validation(format_args!("The highest issued node ID must not exceed {MAX_ISSUED_ID}.")));
    }
    let replaces = input.replaces.map(|id| NodeId(id.cast_unsigned()));
    let standby = input.standby.unwrap_or_default();
    if standby && replaces.is_some() {
        return Err(ApiError::validation("A replacement takes the role of the node that it replaces. Omit Standby."));
    }
    let secret = key_service::random_plaintext(SECRET_BYTES);
    Ok(CreateJoinTokenRequest { hosts, ttl_seconds, replaces, standby, highest_issued_id, secret })
}

impl Write for CreateJoinToken {
    const RESPONDS_FROM_STATE: bool = true;

    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        if request.replaces.is_some() {
            authorize_any(ctx, Action::RemoveNode, &ClusterWide, &mut None)?;
        }
        let state = ctx.state();
        let roster = ctx.members.roster();
        let reserved = state.joins().map(|join| join.node.0).max().unwrap_or_default();
        let node = reserved.max(roster.highest_id).max(request.highest_issued_id).checked_add(1);
        let shared = shared_hosts(state, roster.members.values());
        let hosts = pki::distinct_hosts(request.hosts.iter().map(String::as_str).chain(shared.iter().map(|it| &**it)));
        let is_learner = |id: NodeId| roster.members.contains_key(&id) && !roster.voters.contains(&id);
        let command = Command::CreateJoin(CreateJoin {
            node: NodeId(node.ok_or_else(|| invalid("The cluster has used the highest possible node ID."))?),
            secret_hash: hash(request.secret.expose_secret()),
            hosts: hosts.into_iter().map(Into::into).collect(),
            replaces: request.replaces,
            ttl_seconds: request.ttl_seconds,
            creator: Some(Derived::from_caller(ctx)?.into_join_creator()),
            standby: request.standby || request.replaces.is_some_and(is_learner),
        });
        ensure_authorities(state)?;
        request.replaces.map_or(Ok(()), |old| ensure_replaceable(state, &roster, old))?;
        Ok(Plan::Propose(command))
    }

    fn output(_: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let secret_hash = hash(request.secret.expose_secret());
        let join = ctx.state().joins().find(|join| join.has_secret(&secret_hash))?;
        let authorities = pki::certificates(&trusted_authorities(ctx.state(), AuthorityRole::Node)).ok()?;
        let mut pins: Vec<_> = authorities.iter().filter_map(|authority| pki::key_digest(authority)).collect();
        pins.dedup();
        let token = JoinToken {
            cluster: ctx.barrier.cluster(),
            node: join.node,
            secret: Plaintext::copy_from(request.secret.expose_secret()),
            pins,
            addresses: contact_addresses(ctx.members.roster(), join.replaces),
        };
        administration(Self::ACTION, ctx, &format!("join token for {}", describe(join)));
        Some(CreateJoinTokenOutput {
            id: join.node,
            token: token.to_text(),
            expires: join.expires,
            standby: join.standby,
        })
    }
}

/// Returns the peer addresses to put in a token, starting with the members that are most likely to be running.
fn contact_addresses(roster: Roster, replaced: Option<NodeId>) -> Vec<String> {
    let mut members: Vec<_> = roster.members.into_iter().collect();
    members.sort_by_key(|(id, _)| (Some(*id) == replaced, !roster.voters.contains(id)));
    members.into_iter().take(MAX_ADDRESSES).map(|(_, member)| member.peer_address).collect()
}

fn ensure_authorities(state: &State) -> Result<(), ApiError> {
    let mut roles = [AuthorityRole::Node, AuthorityRole::Server].into_iter();
    let Some(role) = roles.find(|role| state.authority(*role).is_none()) else { return Ok(()) };
    // A new cluster installs its CAs a moment after it starts, so clients should retry.
    let message = format!(
        "The cluster cannot issue certificates, because it has no {0} CA. If this persists, run `conclave cluster \
         authority import {0}`.",
        role.name()
    );
    Err(ApiError::new(ErrorCode::ServiceUnavailable, message))
}

fn ensure_replaceable(state: &State, roster: &Roster, id: NodeId) -> Result<(), ApiError> {
    match (roster.voters.contains(&id), roster.members.contains_key(&id)) {
        (false, true) if state.join(id).is_some_and(|join| join.stage.is_in_progress()) => {
            Err(invalid(format!("Node {id} is still joining. Remove it with `conclave cluster remove-node {id}`.")))
        }
        (true, _) | (false, true) => Ok(()),
        (false, false) if state.is_drill() => Err(invalid(format!(
            "Node {id} is not a member of this restore drill. To replace a production node, connect to production."
        ))),
        (false, false) => {
            Err(invalid(format!("Node {id} is not a member. To add a node, run `conclave cluster join-token create`.")))
        }
    }
}

impl Read for ListJoinTokens {
    async fn act(_: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let joins = ctx.state().joins().filter(|join| !join.is_obsolete(ctx.now));
        let members = ctx.members.roster().members.into_iter();
        Ok(ListJoinTokensOutput {
            cluster: ctx.barrier.cluster(),
            drill: ctx.state().is_drill(),
            tokens: joins.map(|join| JoinTokenStatus { join: join.clone(), status: status(join, ctx.now) }).collect(),
            members: members.map(|(id, member)| MemberEndpoint { id, client_address: member.client_address }).collect(),
        })
    }
}

impl Write for RevokeJoinToken {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let node = request.id;
        if ctx.state().join(node).is_none() {
            return Err(ApiError::new(
                ErrorCode::ResourceNotFound,
                format!("There is no join token with ID {node}. See `conclave cluster join-token list`."),
            ));
        }
        Ok(Plan::Propose(Command::RevokeJoin(RevokeJoin { node })))
    }

    fn output(_: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        administration(Self::ACTION, ctx, &format!("join token for node {} revoked", request.id));
        Some(())
    }
}

pub(super) fn status(join: &Join, now: Timestamp) -> &'static str {
    if join.is_expired(now) { "expired" } else { join.stage.name() }
}

/// Describes a join for the log and the audit trail.
pub(super) fn describe(join: &Join) -> String {
    let replaces = join.replaces.map(|old| format!(", replacing node {old}")).unwrap_or_default();
    let role = if join.standby { " as a standby" } else { "" };
    format!("node {} on {}{role}{replaces}", join.node, join.hosts.join(", "))
}

pub(super) fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, message.into())
}
