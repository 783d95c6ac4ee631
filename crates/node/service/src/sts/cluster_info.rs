//! What any authenticated caller may know about how to reach and verify the cluster.

use api::responses;
use state::{AuthorityRole, Join, JoinStage, State};
use types::{AccountId, ClusterId, Region, Timestamp};

use crate::pipeline::replicated::Members;
use crate::service::Service;

/// The fields are those of `conclave.identity.v1.ClusterInfo`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterInfo {
    cluster_id: ClusterId,
    drill: bool,
    pub member_addresses: Vec<String>,
    joining_addresses: Vec<String>,
    pub shared_address: Option<String>,
    pub server_ca: Option<String>,
    pub first_account: bool,
    pub default_region: String,
}

responses! {
    ClusterInfo: |cluster| {
        "ClusterId": cluster.cluster_id,
        "Drill": cluster.drill,
        "MemberAddresses": cluster.member_addresses,
        "JoiningAddresses": cluster.joining_addresses,
        "SharedAddress": cluster.shared_address,
        "ServerCa": cluster.server_ca,
        "FirstAccount": cluster.first_account,
        "DefaultRegion": cluster.default_region,
    }
}

impl Service {
    /// Describes the cluster to a caller in `account`, from this node's state.
    pub fn cluster_info(&self, account: AccountId) -> ClusterInfo {
        let pipeline = &self.pipeline;
        let state = &self.replica().local_state().state;
        let cluster = pipeline.barrier().cluster();
        ClusterInfo::new(cluster, state, self.replica(), &pipeline.regions(), account, pipeline.clock.latest())
    }
}

impl ClusterInfo {
    pub(super) fn new(
        cluster_id: ClusterId,
        state: &State,
        members: &dyn Members,
        regions: &[Region],
        account: AccountId,
        now: Timestamp,
    ) -> Self {
        let mut member_addresses = Vec::new();
        // Clients replace their endpoints with these, so a copy of the cluster must not attract them.
        if !state.is_drill() && !members.has_history_conflict() {
            member_addresses.extend(members.roster().members.into_values().map(|member| member.client_address));
        }
        let port = member_addresses.first().and_then(|address| address.rsplit_once(':')).map(|(_, port)| port);
        let joining =
            state.joins().filter(|join| is_pending(join, now)).filter_map(|join| expected_address(join, port?));
        let shared_host = state.shared_hosts().iter().find(|host| !host.contains('*'));
        Self {
            cluster_id,
            drill: state.is_drill(),
            joining_addresses: joining.filter(|address| !member_addresses.contains(address)).collect(),
            shared_address: shared_host.zip(port).map(|(host, port)| address(host, port)),
            member_addresses,
            server_ca: server_ca(state),
            first_account: state.cluster().is_some_and(|cluster| cluster.account == account),
            default_region: regions.first().map(Region::to_string).unwrap_or_default(),
        }
    }
}

fn is_pending(join: &Join, now: Timestamp) -> bool {
    !join.is_expired(now) && !matches!(join.stage, JoinStage::Joined | JoinStage::Revoking | JoinStage::Revoked)
}

/// Until its token is redeemed, a node is assumed to use the same port as the members.
fn expected_address(join: &Join, port: &str) -> Option<String> {
    let reported = join.member.as_ref().map(|member| member.client_address.to_string());
    reported.or_else(|| Some(address(join.hosts.first()?, port)))
}

fn address(host: &str, port: &str) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn server_ca(state: &State) -> Option<String> {
    // A report that predates the cluster's CAs lists even the node certificate as external, so it says nothing.
    let is_external =
        state.node_certificates().any(|report| report.peer.authority != 0 && report.server.authority == 0);
    state.authority(AuthorityRole::Server).filter(|_| !is_external).map(|authority| authority.certificate.to_string())
}
