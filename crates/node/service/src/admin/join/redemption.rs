//! Handles the requests of a joining node, whose only credential is its token.
//!
//! 1. The *offer* returns the encrypted keyring and changes nothing, so a wrong keyfile does not use up the token.
//! 2. The *redemption* requires proof that the caller has unsealed the keyring and listens on the token's host. It is
//!    one log command, and returns the node's certificates. A token alone therefore yields no certificate and has no
//!    effect on the cluster.
//! 3. A *progress* request reports how far the leader has got.
//!
//! Rejected requests count against the source address's budget of failed authentications.

use std::collections::BTreeSet;
use std::net::Ipv6Addr;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use consensus::{AuthorityError, OpenedAuthority, trusted_authorities};
use futures_util::future::BoxFuture;
use net::join::{JoinCall, JoinHandler, fetch_challenge};
use net::{LeafPublicKey, pki};
use proto::prost::Message;
use proto::raft::v1 as pb;
use proto::raft::v1::join_request::Step;
use proto::raft::v1::join_response::Result as Reply;
use state::{AuthorityRole, Command, Join, JoinStage, JoiningMember, RedeemJoin, Refusal, State};
use types::{ApiError, ErrorCode, KeyId, NodeId, Principal, Timestamp, limits};

use super::token::{JoinProof, hash};
use super::use_cases::{describe, invalid, status};
use crate::admin::client_cas;
use crate::pipeline::audit::{administration_by, of_cluster};
use crate::pipeline::authorize::Action;
use crate::pipeline::caller::{Caller, Credential};
use crate::pipeline::request_id::new_uuid;
use crate::pipeline::{deadline, no_quorum, not_proposed};
use crate::service::Service;

/// The lifetime of the node's first certificates, which it renews automatically.
const CERTIFICATE_LIFETIME: Duration = Duration::from_hours(90 * 24);
const NEW_TOKEN: &str = "Create a new one with `conclave cluster join-token create`.";

impl JoinHandler for Service {
    fn respond(&self, call: JoinCall) -> BoxFuture<'_, Vec<u8>> {
        Box::pin(async move {
            let reply = self.handle_join_call(call).await.unwrap_or_else(|error| {
                use ErrorCode::{OutcomeUnknown, ServiceUnavailable, Throttling};
                let transient = matches!(error.code, ServiceUnavailable | OutcomeUnknown | Throttling);
                Reply::Refusal(pb::JoinRefusal { message: error.message.into_owned(), transient })
            });
            pb::JoinResponse { result: Some(reply) }.encode_to_vec()
        })
    }
}

/// A decoded request.
struct Request<'a> {
    caller: &'a Caller,
    binding: &'a [u8],
    node: NodeId,
    secret_hash: [u8; 32],
}

impl Service {
    async fn handle_join_call(&self, JoinCall { source, binding, request }: JoinCall) -> Result<Reply, ApiError> {
        let region = self.pipeline.regions().first().cloned().ok_or(ErrorCode::ServiceUnavailable)?;
        let caller = Caller {
            credential: Credential::Nothing,
            peer: Some(source.ip()),
            request_id: KeyId(new_uuid()).to_string(),
            ..Caller::cluster(region)
        };
        let pb::JoinRequest { node, secret, step } =
            pb::JoinRequest::decode(Bytes::from_owner(request)).unwrap_or_default();
        let request = Request { caller: &caller, binding: &binding, node: NodeId(node), secret_hash: hash(&secret) };
        let event_name = match step {
            Some(Step::Offer(_)) => "FetchJoinKeyring",
            Some(Step::Progress(_)) => "DescribeJoin",
            Some(Step::Redeem(_)) | None => "RedeemJoinToken",
        };
        // A waiting node polls its progress, so only failed polls are recorded.
        let open_record = || self.pipeline.open_record(Action::AddNode, &caller).for_administration();
        let record = (!matches!(step, Some(Step::Progress(_)))).then(open_record);
        let record = record.map(|mut record| {
            record.event_name = Some(event_name);
            record
        });
        let result = Box::pin(self.throttled_step(&request, step)).await;
        if record.is_none() && result.is_ok() {
            return result.map(|(reply, _)| reply);
        }
        let mut record = record.unwrap_or_else(open_record);
        record.event_name = Some(event_name);
        record.subject = Some(result.as_ref().map_or_else(|_| format!("node {node}"), |(_, join)| describe(join)));
        record.resources.push(of_cluster("node", Some(node.to_string())));
        if let Ok((Reply::Grant(_), join)) = &result {
            // The caller has proven that it holds the cluster's keys, like any member.
            record.principal = Some(Principal::System);
            administration_by(
                Action::AddNode,
                &Principal::System,
                &caller,
                &format!("{} redeemed its token", describe(join)),
            );
        }
        record.end(result.map(|(reply, _)| reply)).await
    }

    async fn throttled_step(&self, request: &Request<'_>, step: Option<Step>) -> Result<(Reply, Arc<Join>), ApiError> {
        let caller = request.caller;
        let throttle = &self.pipeline.throttle;
        let _turn = self.pipeline.enter(caller)?;
        let claim = throttle.enter_claim(caller, &request.node)?;
        let result = self.join_step(request, step).await;
        match &result {
            Ok(_) => throttle.claim_verified(caller, claim),
            Err(error) if error.code != ErrorCode::ServiceUnavailable => throttle.claim_failed(caller, claim),
            Err(_) => {}
        }
        result
    }

    async fn join_step(&self, request: &Request<'_>, step: Option<Step>) -> Result<(Reply, Arc<Join>), ApiError> {
        let step = step.ok_or_else(malformed)?;
        let published = self.replica().read_barrier(deadline(request.caller)).await.map_err(no_quorum)?;
        let state = &published.state;
        let join = request.find_join(state)?;
        let reply = match step {
            Step::Offer(key) => {
                ensure_redeemable(&join, &request.verify_key(&key)?, self.pipeline.clock.latest())?;
                Reply::Offer(self.offer(state, &join).await?)
            }
            Step::Redeem(redemption) => Reply::Grant(self.redeem(request, &redemption, state, &join).await?),
            Step::Progress(_) => Reply::Progress(self.progress(&join)?),
        };
        Ok((reply, join))
    }

    async fn offer(&self, state: &State, join: &Join) -> Result<pb::JoinOffer, ApiError> {
        let report = self.own_report().await;
        let audit_bytes = report.as_ref().and_then(|report| report.audit.capacity).map(|size| size.stored_bytes);
        let inherited = report.and_then(inherited_options);
        let (keyring, keyring_revision) = self.replica().encoded_keyring(state).map_err(|error| {
            tracing::error!(%error, "cannot read the keyring for a joining node");
            ApiError::new(ErrorCode::ServiceUnavailable, "This node cannot read its keyring. Its log shows the cause.")
        })?;
        let members = self.replica().members().into_keys().filter(|id| !is_being_revoked(state, *id));
        Ok(pb::JoinOffer {
            keyring: keyring.into(),
            keyring_revision,
            hosts: hosts(join),
            replaces: join.replaces.map(|old| old.0),
            members: members.map(|id| id.0).collect(),
            level: state.level().0,
            drill: state.is_drill(),
            standby: join.standby,
            inherited,
            audit_bytes,
        })
    }

    /// Returns this node's health report, which the server publishes before it opens the peer port.
    async fn own_report(&self) -> Option<::health::NodeReport> {
        let own = Box::pin(self.replica().probe_member(self.replica().id())).await.ok()?;
        ::health::NodeReport::decode(&own.report)
    }

    fn progress(&self, join: &Join) -> Result<pb::JoinProgress, ApiError> {
        let node = join.node;
        if join.stage == JoinStage::Joined && !self.replica().members().contains_key(&node) {
            return Err(invalid(format!("Node {node} joined with this token and was later removed. {NEW_TOKEN}")));
        }
        ensure_not_revoked(join)?;
        Ok(pb::JoinProgress {
            status: status(join, self.pipeline.clock.latest()).to_owned(),
            problem: join.problem.as_deref().map(str::to_owned),
            hosts: hosts(join),
            replaces: join.replaces.map(|old| old.0),
            standby: match join.stage {
                JoinStage::Joined => !self.replica().voter_ids().contains(&node),
                _ => join.standby,
            },
        })
    }

    async fn redeem(
        &self,
        request: &Request<'_>,
        redemption: &pb::JoinRedemption,
        state: &State,
        join: &Join,
    ) -> Result<pb::JoinGrant, ApiError> {
        let key = request.verify_key(redemption.node_key.as_ref().ok_or_else(malformed)?)?;
        ensure_redeemable(join, &key, self.pipeline.clock.latest())?;
        let barrier = self.pipeline.barrier();
        let term =
            redemption.term.as_ref().filter(|term| JoinProof::JoiningNode.verify(barrier, term, request.binding));
        let term =
            term.ok_or_else(|| denied("The joining node has not proven that it can unseal the cluster's keyring."))?;
        let member = JoiningMember {
            public_key: key.as_bytes().to_vec(),
            peer_address: address(join, redemption.peer_port)?,
            client_address: address(join, redemption.client_port)?,
            source: request.caller.peer.map(|ip| ip.to_canonical().to_string()).unwrap_or_default().into(),
        };
        self.ensure_addresses_unused(state, join, &member)?;
        self.ensure_caller_listens(&member.peer_address, &redemption.challenge).await?;

        // Issue first, so that a failure does not use up the token. The grant is released only after the commit.
        let server_key = LeafPublicKey::parse(&redemption.server_key).ok_or_else(malformed)?;
        let mut grant = self.grant(state, join, &key, &server_key)?;
        grant.inherited = self.own_report().await.and_then(inherited_options);
        grant.term = Some(JoinProof::Member.sign(barrier, term.term, request.binding));
        let command = Command::RedeemJoin(RedeemJoin { node: join.node, secret_hash: request.secret_hash, member });
        let receipt =
            self.replica().propose_as_system(command, limits::REQUEST_DEADLINE).await.map_err(not_proposed)?;
        match receipt.outcome {
            Ok(_) => Ok(grant),
            Err(Refusal::Api(error)) => Err(error),
            // The retry reports what happened to the token.
            Err(_) => Err(ApiError::new(
                ErrorCode::ServiceUnavailable,
                "The token was just used, revoked or expired. Retry to find out which.",
            )),
        }
    }

    /// Rejects the addresses of a member, unless that member is on its way out.
    fn ensure_addresses_unused(&self, state: &State, join: &Join, new: &JoiningMember) -> Result<(), ApiError> {
        let wanted = [&*new.peer_address, &*new.client_address];
        for (id, member) in self.replica().members() {
            let may_share = id == join.node || Some(id) == join.replaces || is_being_revoked(state, id);
            let taken =
                [&member.peer_address, &member.client_address].into_iter().find(|it| wanted.contains(&it.as_str()));
            if let Some(address) = taken.filter(|_| !may_share) {
                return Err(invalid(format!(
                    "{address} belongs to node {id}. To take its place, use a token from `conclave cluster \
                     replace-node {id}`."
                )));
            }
        }
        Ok(())
    }

    /// Checks that the caller controls its future peer port and that the cluster can reach it.
    async fn ensure_caller_listens(&self, address: &str, expected: &[u8]) -> Result<(), ApiError> {
        let reason = match fetch_challenge(address).await {
            Ok(challenge) if challenge[..] == *expected => return Ok(()),
            Ok(_) => "another process responded".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(invalid(format!(
            "Node {} cannot reach this machine at {address} ({reason}). Run the command on the host that the token was \
             created for, check --bind, and open the peer port in the firewall.",
            self.replica().id()
        )))
    }

    fn grant(
        &self,
        state: &State,
        join: &Join,
        node_key: &LeafPublicKey,
        server_key: &LeafPublicKey,
    ) -> Result<pb::JoinGrant, ApiError> {
        let barrier = self.pipeline.barrier();
        let hosts = hosts(join);
        let now = UNIX_EPOCH + Duration::from_millis(self.pipeline.clock.now().as_millis());
        let open = |role| OpenedAuthority::open(state, barrier, role);
        let node = open(AuthorityRole::Node)
            .and_then(|ca| ca.certify_node(barrier.cluster(), join.node, &hosts, node_key, CERTIFICATE_LIFETIME, now));
        let server =
            open(AuthorityRole::Server).and_then(|ca| ca.certify_server(&hosts, server_key, CERTIFICATE_LIFETIME, now));
        Ok(pb::JoinGrant {
            term: None,
            inherited: None,
            node_certificate: node.map_err(cannot_issue)?,
            server_certificate: server.map_err(cannot_issue)?,
            node_ca: trusted_authorities(state, AuthorityRole::Node),
            client_ca: client_ca_bundle(state, &self.replica().voter_ids())?,
            regions: self.pipeline.regions().iter().map(|region| region.as_str().to_owned()).collect(),
        })
    }
}

impl Request<'_> {
    /// Authenticates the token. An unknown ID and a wrong secret get the same error.
    fn find_join(&self, state: &State) -> Result<Arc<Join>, ApiError> {
        let join = state.join(self.node).filter(|join| join.has_secret(&self.secret_hash)).cloned();
        join.ok_or_else(|| {
            denied(format!(
                "The cluster does not know this join token. It may have expired, or predate a restore or downgrade. \
                 {NEW_TOKEN}"
            ))
        })
    }

    fn verify_key(&self, proof: &pb::JoinKeyProof) -> Result<LeafPublicKey, ApiError> {
        let message = JoinProof::NodeKey.message(self.binding);
        let key = LeafPublicKey::parse(&proof.public_key);
        key.filter(|key| key.verify_signature(&message, &proof.signature)).ok_or_else(malformed)
    }
}

/// Accepts an unused token, or one that `key` has redeemed for a join that is still in progress.
fn ensure_redeemable(join: &Join, key: &LeafPublicKey, now: Timestamp) -> Result<(), ApiError> {
    ensure_not_revoked(join)?;
    if join.is_expired(now) {
        return Err(denied(format!("The join token expired at {}. {NEW_TOKEN}", format_time(join.expires))));
    }
    match join.member.as_ref().zip(join.redeemed) {
        Some((member, at)) if member.public_key != key.as_bytes() || !join.is_pending(now) => Err(denied(format!(
            "The join token was already used at {} from {}. If that was not you, run `conclave cluster remove-node {}`. \
             {NEW_TOKEN}",
            format_time(at),
            member.source,
            join.node
        ))),
        _ => Ok(()),
    }
}

fn ensure_not_revoked(join: &Join) -> Result<(), ApiError> {
    match join.stage {
        JoinStage::Revoking | JoinStage::Revoked => {
            Err(denied(format!("The join token was revoked, directly or together with its creator. {NEW_TOKEN}")))
        }
        _ => Ok(()),
    }
}

fn is_being_revoked(state: &State, node: NodeId) -> bool {
    state.join(node).is_some_and(|join| join.stage == JoinStage::Revoking)
}

/// Returns the cluster's client CAs, plus the server CAs, which clients on the new node's machine need.
fn client_ca_bundle(state: &State, voters: &BTreeSet<NodeId>) -> Result<String, ApiError> {
    let is_known = state.client_authorities().filled || voters.iter().any(|id| state.certificates_of(*id).is_some());
    let trusted = client_cas::inherited(state, |id| voters.contains(&id));
    if !is_known || trusted.is_empty() {
        let message = "The voters have not reported a common client CA yet. Retry in a few seconds, or add one with \
                       `conclave cluster client-ca add`.";
        return Err(ApiError::new(ErrorCode::ServiceUnavailable, message));
    }
    let servers = pki::certificates(&trusted_authorities(state, AuthorityRole::Server)).unwrap_or_default();
    let servers = servers.iter().map(String::as_str).filter(|ca| !pki::may_sign_clients(ca));
    Ok(trusted.iter().map(|ca| &**ca).chain(servers).collect())
}

fn inherited_options(report: ::health::NodeReport) -> Option<pb::InheritedOptions> {
    let keys = report.keys?;
    Some(pb::InheritedOptions { protect_keyfile: keys.protect_keyfile, peer_unseal: keys.peer_unseal })
}

fn hosts(join: &Join) -> Vec<String> {
    join.hosts.iter().map(ToString::to_string).collect()
}

/// Returns `host:port` for the token's host.
fn address(join: &Join, port: u32) -> Result<Arc<str>, ApiError> {
    let port = u16::try_from(port).ok().filter(|port| *port != 0).ok_or_else(malformed)?;
    let host = join.hosts.first().ok_or_else(malformed)?;
    Ok(if host.parse::<Ipv6Addr>().is_ok() { format!("[{host}]:{port}") } else { format!("{host}:{port}") }.into())
}

fn format_time(at: Timestamp) -> String {
    let seconds = i64::try_from(at.as_millis() / 1_000).unwrap_or(i64::MAX);
    jiff::Timestamp::from_second(seconds).unwrap_or(jiff::Timestamp::MAX).to_string()
}

#[expect(clippy::needless_pass_by_value, reason = "passed to `map_err`")]
fn cannot_issue(error: AuthorityError) -> ApiError {
    tracing::error!(error = &error as &dyn std::error::Error, "cannot issue a certificate for a joining node");
    let message = format!(
        "The cluster cannot issue certificates: {error}. Check `conclave cluster health` and the members' logs, then \
         join again."
    );
    ApiError::new(ErrorCode::InternalService, message)
}

fn malformed() -> ApiError {
    ApiError::validation("The join request is malformed. Install the release that the other nodes run.")
}

fn denied(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::AccessDenied, message.into())
}
