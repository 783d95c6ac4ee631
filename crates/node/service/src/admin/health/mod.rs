//! Collects the facts for the health checks, which the `health` crate evaluates.

mod alarms;
pub(crate) mod client_cas;
mod expiring;
mod mfa_policies;
pub(crate) mod operators;
mod read_only_access;
mod rotations;
pub(crate) mod secret_keys;

use ::health::production::{self, Checklist};
use ::health::{
    BackupFacts, ClockOffset, ClusterFacts, Finding, JoinFacts, JoinStage, Member, NodeReport, NodeState, Running,
    StorageFacts,
};
use api::health::CheckHealthInput;
use api::{Entries, Value, responses};
use consensus::{MemberProbe, PeerError, PeerStatus, Replica, Role, StorageStatus};
use futures_util::future::join_all;
use types::{ApiError, ErrorCode, Namespace, NodeId, Principal, Timestamp};

use self::secret_keys::UnusableKeys;
use super::backups;
use super::lost_revocations::LostRevocations;
use crate::iam::open_trust;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::caller::Caller;
use crate::pipeline::macros::use_case;
use crate::service::Service;
use crate::service::administration::{Administration, ClusterWide, not_in_cluster};

/// The result of the health checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthOutput {
    /// The node that ran the checks.
    pub node: NodeId,
    pub checked: Timestamp,
    /// True if that node can reach a leader and a majority of the voters.
    pub quorum: bool,
    pub findings: Vec<Finding>,
    /// Empty unless a client has requested the checks.
    pub checklist: Checklist,
    /// The client address of each member, and of each node that is about to become one.
    pub endpoints: Vec<(NodeId, String)>,
    /// Identifies the cluster and its last restore or recovery. `None` while the node has no data.
    pub history: Option<String>,
}

struct FindingFields<'a>(&'a Finding);
struct EndpointFields<'a>(NodeId, &'a String);

responses! {
    HealthOutput: |output| {
        "Node": output.node,
        "CheckedMs": output.checked.as_millis(),
        "Quorum": output.quorum,
        "Findings": Entries(&output.findings, |finding, to| to(Value::Object(&FindingFields(finding)))),
        "Endpoints": Entries(&output.endpoints, |it, to| to(Value::Object(&EndpointFields(it.0, &it.1)))),
        "History": output.history,
        "Checklist": Entries(&output.checklist.findings, |finding, to| to(Value::Object(&FindingFields(finding)))),
        "HasChecklist": true,
        "Observed": output.checklist.observed,
    }
    EndpointFields<'_>: |endpoint| {
        "Node": endpoint.0,
        "Address": *endpoint.1,
    }
    FindingFields<'_>: |finding| {
        "Check": finding.0.check,
        "Severity": finding.0.severity.name(),
        "Node": finding.0.node,
        "Message": finding.0.message,
        "Action": finding.0.action,
        "Command": finding.0.command,
    }
}

use_case! {
    /// Runs the health checks. Like the cluster status, it works without a quorum.
    CheckHealth(CheckHealthInput => ClusterWide) -> HealthOutput = |_, _| Ok(ClusterWide), action = DescribeCluster;
}

impl Administration for CheckHealth {
    const WITHOUT_QUORUM: bool = true;

    async fn perform(
        _: Authorized<'_, ClusterWide>,
        service: &Service,
        _: &Principal,
    ) -> Result<HealthOutput, ApiError> {
        let (facts, has_operator) = tokio::join!(service.health_facts(), service.has_operator());
        let facts = ClusterFacts { has_operator, ..facts? };
        Ok(HealthOutput { checklist: production::checklist(&facts), ..service.evaluate_health(&facts) })
    }
}

impl Service {
    /// Runs the health checks without authorizing a caller. The messages must not reach unauthenticated clients.
    ///
    /// # Errors
    /// ServiceUnavailable if this node is not a member of the cluster.
    pub async fn check_health(&self) -> Result<HealthOutput, ApiError> {
        Ok(self.evaluate_health(&self.health_facts().await?))
    }

    fn evaluate_health(&self, facts: &ClusterFacts) -> HealthOutput {
        let replica = self.replica();
        let state = &replica.local_state().state;
        let lineage = state.lineage().map(|lineage| format!("/{lineage}")).unwrap_or_default();
        HealthOutput {
            node: replica.id(),
            checked: facts.now,
            quorum: ::health::has_quorum(facts),
            findings: ::health::evaluate(facts),
            checklist: Checklist::default(),
            endpoints: endpoints(replica, state),
            history: state.cluster().map(|_| format!("{}{lineage}", self.pipeline.barrier().cluster())),
        }
    }

    /// Analyzes policies, which is too expensive for the periodic checks.
    async fn has_operator(&self) -> Option<bool> {
        let pipeline = self.pipeline.clone();
        let analyze = move || {
            let published = pipeline.replicated.local_state();
            let region = pipeline.regions().first()?.clone();
            let namespace = Namespace { account: published.state.cluster()?.account, region: region.clone() };
            let caller = Caller::cluster(region);
            operators::has_operator(&pipeline.system_view(&caller, published, namespace))
        };
        tasks::blocking(analyze).await.ok().flatten()
    }

    /// Collects all facts but [`ClusterFacts::has_operator`].
    async fn health_facts(&self) -> Result<ClusterFacts, ApiError> {
        let replica = self.replica();
        let (members, settings) = tokio::join!(probe_members(replica), self.settings_facts());
        let members = members?;
        let published = replica.local_state();
        let now = self.pipeline.clock.now();
        let state = published.state.clone();
        // Jobs are judged by the time that they follow.
        let settled = self.pipeline.clock.settled();
        let voters = replica.voter_ids();
        let pipeline = self.pipeline.clone();
        let counted = tasks::blocking(move || {
            (
                alarms::undelivered(&state, settled),
                rotations::failing(&state, settled),
                read_only_access::legacy(&state),
                mfa_policies::too_wide(&state),
                open_trust::open_roles(&state),
                client_cas::facts(&state, &voters),
                pipeline.extension::<UnusableKeys>().count(&state),
            )
        })
        .await;
        let (alarms, rotations, legacy_read_only, wide_mfa_policies, open_roles, client_cas, unusable_keys) =
            counted.map_err(|_| ErrorCode::InternalService)?;
        Ok(ClusterFacts {
            now,
            is_current: replica.has_quorum() && replica.has_caught_up(),
            members,
            standbys: self.standby_lags(),
            joins: published.state.joins().filter_map(|join| join_facts(join)).collect(),
            level: Some(published.state.level().0),
            outdated_member: replica.outdated_member().map(|member| member.id),
            awaits_resume: published.state.is_paused_after_restore(),
            defers_backups: !published.state.allows(state::Effect::ScheduledBackup),
            is_drill: published.state.is_drill(),
            conflict: replica.history_conflict().map(|consensus::Conflict { address, other_serves, must_wait }| {
                ::health::HistoryConflict { address, other_serves, must_wait }
            }),
            lost_revocations: self.pipeline.extension::<LostRevocations>().facts(),
            backups: backups::status(&published.state, settled).map(|status| BackupFacts {
                last: status.last.map(|last| last.at),
                failure: status.failure.map(|failure| failure.to_string()),
                is_overdue: status.overdue,
            }),
            alarms,
            rotations,
            expiring_secrets: expiring::secrets(&published.state),
            review_credentials: expiring::review_credentials(&published.state, self.pipeline.barrier()),
            settings,
            legacy_read_only,
            wide_mfa_policies,
            open_roles,
            client_cas,
            keyring_bytes: published.state.keyring().map_or(0, |keyring| keyring.sealed.len() + keyring.terms.len()),
            log_time: published.state.time(),
            storage: Some(storage_facts(replica)),
            unused_tokens: unused_tokens(&published.state, now),
            unusable_keys,
            has_operator: None,
        })
    }
}

async fn probe_members(replica: &Replica) -> Result<Vec<Member>, ApiError> {
    let members = replica.members();
    let voters = replica.voter_ids();
    if members.is_empty() {
        return Err(not_in_cluster(replica.id()));
    }
    let probes = join_all(members.keys().map(|id| replica.probe_member(*id))).await;
    if let Some(reason) = replica.eviction_reason_given(probes.iter().filter_map(|probe| probe.as_ref().err())) {
        return Err(ApiError::new(ErrorCode::ServiceUnavailable, reason.to_string()));
    }
    let members = members.into_iter().zip(probes).map(|((id, member), probe)| Member {
        id,
        address: member.peer_address,
        is_voter: voters.contains(&id),
        state: node_state(probe),
    });
    Ok(members.collect())
}

fn endpoints(replica: &Replica, state: &state::State) -> Vec<(NodeId, String)> {
    let starting = state.joins().filter(|join| join.stage == state::JoinStage::Starting);
    let starting = starting.filter_map(|join| Some((join.node, join.member.as_ref()?.client_address.to_string())));
    replica.members().into_iter().map(|(id, member)| (id, member.client_address)).chain(starting).collect()
}

fn unused_tokens(state: &state::State, now: Timestamp) -> Vec<NodeId> {
    let unused = state.joins().filter(|join| join.stage == state::JoinStage::Unused && !join.is_expired(now));
    unused.map(|join| join.node).collect()
}

fn storage_facts(replica: &Replica) -> StorageFacts {
    let StorageStatus { bytes, quotas, memory, .. } = replica.storage_status();
    StorageFacts {
        used: bytes.total(),
        quota: quotas.cluster,
        largest_account: bytes.largest_account(),
        account_quota: quotas.per_account,
        memory: memory.into_iter().collect(),
    }
}

fn join_facts(join: &state::Join) -> Option<JoinFacts> {
    let stage = match join.stage {
        state::JoinStage::Starting => JoinStage::Starting,
        state::JoinStage::CatchingUp => JoinStage::CatchingUp,
        state::JoinStage::Promoting => JoinStage::Promoting,
        state::JoinStage::Revoking => JoinStage::Revoking,
        state::JoinStage::Unused | state::JoinStage::Joined | state::JoinStage::Revoked => return None,
    };
    let failure = join.problem.as_deref().map(str::to_owned);
    Some(JoinFacts { node: join.node, replaces: join.replaces, stage, since: join.since, failure })
}

fn node_state(probe: Result<MemberProbe, PeerError>) -> NodeState {
    match probe {
        Err(PeerError::Failed { why, .. }) => NodeState::Down(Some(why)),
        Err(error @ PeerError::CallerRemoved(_)) => NodeState::Down(Some(error.to_string())),
        Err(_) => NodeState::Down(None),
        Ok(probe) if probe.status.sealed => NodeState::Sealed,
        Ok(MemberProbe { status: PeerStatus { status, version, .. }, report, clock }) => {
            NodeState::Running(Box::new(Running {
                version,
                newest_level: Some(status.levels.known.newest.0),
                is_leader: status.role == Role::Leader,
                has_quorum: status.quorum,
                committed: status.committed,
                applied: status.applied,
                digest: status.digest.map(|hourly| (hourly.index, hourly.digest)),
                clock: clock.map(|clock| ClockOffset { ahead_ms: clock.ahead_ms, error_ms: clock.error_ms }),
                report: NodeReport::decode(&report),
            }))
        }
    }
}
