//! Revocations also hold where an older decision is still available: in an agent's cache, and on a node that is behind.

use std::fs;
use std::time::Duration;

use futures_util::future::join_all;
use proto::cluster::v1::cluster_client::ClusterClient;
use proto::cluster::v1::seal_client::SealClient;
use proto::cluster::v1::{SealRequest, StatusRequest};
use state::{CredentialKind as Kind, Revocation};
use testkit::{Cluster, Program};

use super::node::{Credential, Node};
use super::provider::Provider;
use super::subject::Subject;
use super::{Case, Group, matrix, run};
use crate::support::agent::Agent;

/// Longer than a node waits for a quorum before it uses its own state.
const STATUS_TIMEOUT: Duration = Duration::from_secs(4);
const CHAINS: [&[Kind]; 4] = [
    &[Kind::AccessKey],
    &[Kind::Certificate],
    &[Kind::AccessKey, Kind::RoleSession, Kind::RoleSession],
    &[Kind::WebIdentityToken, Kind::WebIdentitySession, Kind::RoleSession],
];

/// Issues the credentials of the cases that use one of [`CHAINS`] in the first account, but does not revoke them yet.
async fn issue(cluster: &Cluster, node: &Node) -> Vec<(Subject, Case)> {
    let provider = Provider::start().await;
    let cases = matrix().into_iter().filter(|(revocation, chain, is_root)| {
        CHAINS.contains(&&chain[..]) && !is_root && revocation.is_some_and(|it| it != Revocation::CloseAccount)
    });
    join_all(cases.enumerate().map(async |(number, (revocation, chain, is_root))| {
        let group = Group { revocation, chains: vec![chain.clone()], is_root };
        let subject = Subject::create(cluster, node, provider.clone(), number, &group).await;
        let credential = subject.issue(node, &group.chains).await.remove(0);
        (subject, Case { revocation, chain, credential, is_root })
    }))
    .await
}

async fn revoke(cases: &[(Subject, Case)], node: &Node) {
    join_all(cases.iter().map(|(subject, case)| subject.revoke(node, case.revocation.unwrap(), &case.credential)))
        .await;
}

fn start_agent(cluster: &Cluster, credential: &Credential) -> Agent {
    let address = ["CONCLAVE_ENDPOINTS", "CONCLAVE_CA"].map(|name| (name, cluster.variable(name).unwrap()));
    let conclave = Program::new(cluster.provision().binary(), cluster.dir()).envs(address);
    let file = |text: &str| {
        let (_, path) = tempfile::NamedTempFile::new_in(cluster.dir()).unwrap().keep().unwrap();
        fs::write(&path, text).unwrap();
        path
    };
    let conclave = match credential {
        Credential::Key(key) => conclave
            .envs([("AWS_ACCESS_KEY_ID", &key.id), ("AWS_SECRET_ACCESS_KEY", &key.secret)])
            .envs(key.token.iter().map(|token| ("AWS_SESSION_TOKEN", token))),
        Credential::Certificate { certificate, key } => {
            conclave.envs([("CONCLAVE_CERT", file(certificate)), ("CONCLAVE_KEY", file(key))])
        }
        _ => panic!("the agent cannot use this credential"),
    };
    Agent::start(conclave, "")
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_stops_serving_with_a_revoked_credential() {
    let cluster = Cluster::start_with(1, &super::NO_THROTTLING).unwrap();
    let write = |verb, value| cluster.conclave(["secret", verb, "db"]).stdin(value).run().unwrap().success().unwrap();
    write("create", "before");
    let node = Node::all(&cluster).remove(0);
    let cases = issue(&cluster, &node).await;
    let agents: Vec<_> = cases.iter().map(|(_, case)| start_agent(&cluster, &case.credential)).collect();
    for agent in agents.iter() {
        agent.wait_for_value("db", "before");
    }
    revoke(&cases, &node).await;
    let with = |is_revoked| agents.iter().zip(&cases).filter(move |(_, (_, case))| case.is_revoked() == is_revoked);
    with(true).for_each(|(agent, _)| agent.wait_for_error("db", "AccessDeniedException"));
    write("put", "after");
    with(false).for_each(|(agent, _)| agent.wait_for_value("db", "after"));
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_is_behind_lends_nothing_to_revoked_credentials() {
    const OPERATOR: &str = "spiffe://test/operator";
    let (cluster, links) = Cluster::with_links(3).await.unwrap();
    let nodes = Node::all(&cluster);
    let cases = issue(&cluster, &nodes[0]).await;
    run(&cluster, &format!("iam bind-certificate {OPERATOR}"));
    cluster.common_digest().await.unwrap();

    // One follower loses its link to the leader, but can still call the other follower.
    let leader = cluster.leader(None).await.unwrap();
    let behind = leader % 3 + 1;
    let node = |id: u64| &nodes[usize::try_from(id).unwrap() - 1];
    links.partition(&[&[leader], &[behind]]);
    revoke(&cases, node(leader)).await;
    run(&cluster, &format!("iam unbind-certificate {OPERATOR} --endpoints {}", node(leader).address));

    join_all(cases.iter().filter(|(_, case)| case.is_revoked()).map(async |(_, case)| {
        let status = node(behind).client(&case.credential).with_deadline(STATUS_TIMEOUT).cluster_status().await;
        assert!(status.is_err(), "{:?} after {:?}", case.chain, case.revocation);
    }))
    .await;
    let channel = cluster.channel_as(behind, OPERATOR).unwrap();
    let status = ClusterClient::new(channel.clone()).status(StatusRequest {}).await.unwrap_err();
    let seal = SealClient::new(channel).seal(SealRequest {}).await.unwrap_err();
    for refusal in [status, seal] {
        // The node catches up if the other follower wins an election.
        assert!(["is behind node", "is not bound"].iter().any(|text| refusal.message().contains(text)), "{refusal}");
    }
    links.heal_all();
    cluster.settled().await.unwrap();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn minority_that_is_not_behind_can_be_sealed() {
    let cluster = Cluster::start(5).unwrap();
    cluster.common_digest().await.unwrap();
    cluster.kill_9(&[3, 4, 5]).unwrap();
    let output = cluster.conclave(["operator", "seal", "--yes"]).run().unwrap();
    assert!(output.stderr.contains("3 of the nodes could not be sealed"), "{output:?}");
}
