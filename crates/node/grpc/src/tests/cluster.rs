//! Tests of the cluster RPCs: membership, quotas and leadership.

use service::api::cluster::{
    AddNodeInput, CheckpointInput, DescribeHoldInput, DigestInput, DropAuthorityInput, FinalizeUpgradeInput,
    HoldUpgradeInput, ListCertificatesInput, ListQuotasInput, ListTrailAnchorsInput, RemoveNodeInput, ResumeInput,
    RevertUpgradeInput, SetAuthorityInput, SetClientAuthorityInput, SetQuotaInput, StatusInput, TransferLeaderInput,
    TryRotationsInput, UpgradeStatusInput, VerifyTrailInput,
};
use service::{
    AuthorityStatus, CheckpointOutput, ClusterStatus, DigestOutput, DueDeletion, ExpiringClient, FailedTrial,
    HoldOutput, KnownLevels, ListCertificatesOutput, ListQuotasOutput, NodeCertificate, NodeCheckpoint, NodeDigest,
    NodeFacts, NodeLevels, NodeStatus, NodeTrail, QuotaValue, Role, SetQuotaOutput, StateDigest, TrailAnchorsOutput,
    TransferLeaderOutput, TryRotationsOutput, UpgradeOutput, VerifyTrailOutput, VotersOutput,
};
use types::{SecretArn, TrailChain, TrailFault};

use super::*;

const QUOTA: QuotaValue =
    QuotaValue { name: "a-quota", description: "Things.", value: 5, default: 4, lowest: 1, highest: 9, used: Some(3) };

/// Returns the fake's response to an input tested in this module, or `None` for any other input.
pub(super) fn output(input: &dyn Any) -> Option<Box<dyn Output>> {
    let unreached = || "unreachable".to_owned();
    Some(if input.is::<StatusInput>() {
        let node = |id, facts| NodeStatus {
            id: NodeId(id),
            address: format!("host-{id}:7401"),
            facts,
            voter: id == 1,
            standby: id != 1,
            lag_seconds: None,
        };
        let nodes = vec![node(1, Some(facts())), node(2, None)];
        Box::new(ClusterStatus {
            cluster: ClusterId([0xab; 16]),
            nodes,
            held: true,
            drill: false,
            history_conflict: false,
            backups: None,
        })
    } else if input.is::<CheckpointInput>() {
        let node = |id, result| NodeCheckpoint { id: NodeId(id), result };
        Box::new(CheckpointOutput { nodes: vec![node(1, Ok(0)), node(2, Err(unreached()))] })
    } else if input.is::<DigestInput>() {
        let node = |id, result| NodeDigest { id: NodeId(id), result };
        let state = StateDigest { applied: 7, digest: vec![1; 32] };
        Box::new(DigestOutput { nodes: vec![node(1, Ok(state)), node(2, Err(unreached()))] })
    } else if input.is::<VerifyTrailInput>() {
        let what = "records are missing".to_owned();
        let fault = Some(TrailFault { sequence: 7, after: Timestamp::from_millis(9), what });
        let chain = TrailChain { node: NodeId(2), first: 3, last: 6, anchors: 1, fault };
        let node = |id, result| NodeTrail { id: NodeId(id), result };
        Box::new(VerifyTrailOutput {
            nodes: vec![node(1, Ok(vec![chain])), node(2, Err(unreached()))],
            ..VerifyTrailOutput::default()
        })
    } else if input.is::<ListTrailAnchorsInput>() {
        Box::new(TrailAnchorsOutput { lines: vec!["anchor".to_owned()] })
    } else if input.is::<AddNodeInput>() || input.is::<RemoveNodeInput>() {
        Box::new(VotersOutput { voters: vec![NodeId(1), NodeId(300)] })
    } else if let Some(input) = input.downcast_ref::<TransferLeaderInput>() {
        Box::new(TransferLeaderOutput { leader: NodeId(input.id.unwrap_or(3).cast_unsigned()) })
    } else if input.is::<UpgradeStatusInput>() {
        let version = "0.9.1".to_owned();
        let levels = KnownLevels { version, oldest: 1, newest: 3, in_files: 2 };
        let node = |id, result| NodeLevels { id: NodeId(id), result };
        let nodes = vec![node(1, Ok(levels)), node(2, Err(unreached()))];
        Box::new(UpgradeOutput { level: 2, held: false, rises_in: Some(Duration::from_secs(3)), nodes })
    } else if input.is::<HoldUpgradeInput>() || input.is::<FinalizeUpgradeInput>() || input.is::<RevertUpgradeInput>() {
        Box::new(UpgradeOutput { level: 2, held: true, rises_in: None, nodes: Vec::new() })
    } else if input.is::<ListCertificatesInput>() {
        let ends = Timestamp::from_millis(9);
        let renews = Some(Timestamp::from_millis(6));
        let path = "node.pem".to_owned();
        let certificate = NodeCertificate { node: NodeId(2), kind: "node", ends, renews, path };
        let certificate_text = "new".to_owned();
        let former = Some("old".to_owned());
        let waits_for = vec![NodeId(3)];
        let authority = AuthorityStatus { role: "node", number: 2, certificate: certificate_text, former, waits_for };
        let clients = vec![ExpiringClient { name: "spiffe://corp/billing".to_owned(), ends }];
        Box::new(ListCertificatesOutput {
            certificates: vec![certificate],
            authorities: vec![authority],
            clients,
            client_cas: Vec::new(),
        })
    } else if input.is::<SetAuthorityInput>()
        || input.is::<DropAuthorityInput>()
        || input.is::<SetClientAuthorityInput>()
    {
        Box::new(())
    } else if input.is::<DescribeHoldInput>() || input.is::<ResumeInput>() {
        let due = vec![DueDeletion { kind: "key", name: "k".to_owned(), due: Timestamp::from_millis(9) }];
        let restored = Some(Timestamp::from_millis(8));
        Box::new(HoldOutput { held: true, epoch: 2, restored, rival: None, due, due_count: 5, rotating: 7 })
    } else if input.is::<TryRotationsInput>() {
        let failed =
            FailedTrial { secret: SecretArn::from_stored("arn"), why: "no".to_owned(), password_rejected: true };
        Box::new(TryRotationsOutput {
            tried: 3,
            withheld: 0,
            failures: vec![failed],
            skipped: vec![SecretArn::from_stored("other")],
            next: Some(4),
        })
    } else if input.is::<ListQuotasInput>() {
        Box::new(ListQuotasOutput { quotas: vec![QUOTA] })
    } else if input.is::<SetQuotaInput>() {
        Box::new(SetQuotaOutput { quota: QuotaValue { value: 7, ..QUOTA } })
    } else {
        return None;
    })
}

fn facts() -> NodeFacts {
    NodeFacts {
        role: Some(Role::Leader),
        term: 3,
        last_log: 9,
        committed: 8,
        applied: 7,
        checkpoint: 6,
        leader: Some(NodeId(1)),
        sealed: false,
        version: "0.1.0".to_owned(),
        quorum: Some(true),
    }
}

#[tokio::test]
async fn status_shows_unreachable_members() {
    let fake = Fake::new();
    let status = cluster(&fake).status(cluster_pb::StatusRequest {}).await.unwrap().into_inner();
    assert_eq!(status.cluster_id, "abababab-abab-abab-abab-abababababab");
    let expected = cluster_pb::NodeFacts {
        role: cluster_pb::Role::Leader.into(),
        term: 3,
        last_log: 9,
        committed: 8,
        applied: 7,
        checkpoint: 6,
        leader: Some(1),
        sealed: false,
        version: "0.1.0".to_owned(),
        quorum: Some(true),
    };
    assert_eq!((status.nodes[0].id, status.nodes[0].facts.as_ref()), (1, Some(&expected)));
    assert_eq!((status.nodes[1].address.as_str(), status.nodes[1].facts.as_ref()), ("host-2:7401", None));

    let digest = cluster(&fake).digest(cluster_pb::DigestRequest {}).await.unwrap().into_inner();
    let state = cluster_pb::StateDigest { applied: 7, digest: vec![1; 32] };
    assert_eq!(digest.nodes[0].result, Some(cluster_pb::node_digest::Result::State(state)));
    let checkpoint = cluster(&fake).checkpoint(cluster_pb::CheckpointRequest {}).await.unwrap().into_inner();
    let error = cluster_pb::node_checkpoint::Result::Error("unreachable".to_owned());
    let results: Vec<_> = checkpoint.nodes.into_iter().map(|node| node.result.unwrap()).collect();
    assert_eq!(results, [cluster_pb::node_checkpoint::Result::Checkpoint(0), error]);
}

#[test]
fn every_role_maps_to_its_enum_value() {
    for (role, expected) in [
        (Some(Role::Leader), cluster_pb::Role::Leader),
        (Some(Role::Follower), cluster_pb::Role::Follower),
        (Some(Role::Candidate), cluster_pb::Role::Candidate),
        (Some(Role::Learner), cluster_pb::Role::Learner),
        (None, cluster_pb::Role::Unspecified),
    ] {
        let node = NodeStatus {
            id: NodeId(1),
            address: String::new(),
            facts: Some(NodeFacts { role, ..facts() }),
            voter: true,
            standby: false,
            lag_seconds: None,
        };
        let status = ClusterStatus {
            cluster: ClusterId([1; 16]),
            nodes: vec![node],
            held: false,
            drill: false,
            history_conflict: false,
            backups: None,
        };
        let message: cluster_pb::StatusResponse = encoded::<StatusInput, _>(status);
        assert_eq!(message.nodes[0].facts.as_ref().unwrap().role(), expected);
    }
}

#[tokio::test]
async fn trail_faults_include_their_positions() {
    let fake = Fake::new();
    let nodes =
        cluster(&fake).verify_trail(cluster_pb::VerifyTrailRequest::default()).await.unwrap().into_inner().nodes;
    let fault = cluster_pb::TrailFault { sequence: 7, after_ms: 9, what: "records are missing".to_owned() };
    let chain = cluster_pb::TrailChain { node: 2, first: 3, last: 6, anchors: 1, fault: Some(fault) };
    assert_eq!((nodes[0].chains.as_slice(), nodes[1].error.as_str()), (&[chain][..], "unreachable"));
    let anchors = cluster(&fake).list_trail_anchors(cluster_pb::ListTrailAnchorsRequest {}).await.unwrap();
    assert_eq!(anchors.into_inner().lines, ["anchor"]);
}

#[tokio::test]
async fn restore_hold_is_reported_and_released() {
    let fake = Fake::new();
    assert!(cluster(&fake).status(cluster_pb::StatusRequest {}).await.unwrap().into_inner().held);
    let due = cluster_pb::DueDeletion { kind: "key".to_owned(), name: "k".to_owned(), due_ms: 9 };
    let waits = cluster_pb::DescribeHoldResponse {
        held: true,
        epoch: 2,
        restored_ms: Some(8),
        rival: None,
        due: vec![due],
        due_count: 5,
        rotating: 7,
    };
    let response = cluster(&fake).describe_hold(cluster_pb::DescribeHoldRequest {}).await.unwrap().into_inner();
    assert_eq!(response, waits);
    let trial = cluster(&fake).try_rotations(cluster_pb::TryRotationsRequest { from: 3 }).await.unwrap().into_inner();
    assert_eq!((trial.tried, trial.failures[0].secret.as_str(), trial.next), (3, "arn", Some(4)));
    assert!(trial.failures[0].password_rejected && trial.skipped == ["other"]);
    let request = cluster_pb::ResumeRequest { epoch: 2, rotate: vec!["arn".to_owned()] };
    assert_eq!(cluster(&fake).resume(request).await.unwrap().into_inner(), waits);
}

#[tokio::test]
async fn add_node_passes_both_addresses() {
    let fake = Fake::new();
    let request = cluster_pb::AddNodeRequest {
        id: u64::MAX,
        peer_address: "h:7401".to_owned(),
        client_address: "h:7400".to_owned(),
    };
    assert_eq!(cluster(&fake).add_node(request).await.unwrap().into_inner().voters, [1, 300]);
    assert_eq!(
        fake.only_call().input,
        "AddNodeInput { id: Some(-1), peer_address: Some(\"h:7401\"), client_address: Some(\"h:7400\") }"
    );
}

/// The response bytes match those of the generated code.
#[test]
fn repeated_integers_are_packed() {
    let encode = |voters: &[u64]| {
        let output = VotersOutput { voters: voters.iter().copied().map(NodeId).collect() };
        let response = ServiceResponse { output: Box::new(output) as Box<dyn Output>, applied_index: INDEX, age: None };
        let mut bytes = Vec::new();
        PreparedResponse::new(response, OPERATIONS[AddNodeInput::OPERATION].response).unwrap().write(&mut bytes);
        bytes
    };
    for voters in [vec![], vec![0], vec![1, 300, u64::MAX]] {
        assert_eq!(encode(&voters), cluster_pb::AddNodeResponse { voters }.encode_to_vec());
    }
}

#[tokio::test]
async fn remove_node_and_transfer_leader_round_trip() {
    let fake = Fake::new();
    let request = cluster_pb::RemoveNodeRequest { id: 4 };
    assert_eq!(cluster(&fake).remove_node(request).await.unwrap().into_inner().voters, [1, 300]);
    assert_eq!(fake.only_call().input, "RemoveNodeInput { id: Some(4) }");
    for (id, leader) in [(None, 3), (Some(2), 2)] {
        let request = cluster_pb::TransferLeaderRequest { id };
        assert_eq!(cluster(&Fake::new()).transfer_leader(request).await.unwrap().into_inner().leader, leader);
    }
}

#[tokio::test]
async fn certificates_are_listed_and_ca_key_is_redacted() {
    let fake = Fake::new();
    let response = cluster(&fake).list_certificates(cluster_pb::ListCertificatesRequest {}).await.unwrap().into_inner();
    let certificate = cluster_pb::NodeCertificate {
        node: 2,
        kind: "node".to_owned(),
        ends_ms: 9,
        renews_ms: Some(6),
        path: "node.pem".to_owned(),
    };
    assert_eq!((response.certificates, response.applied_index), (vec![certificate], INDEX));
    assert_eq!(
        (response.authorities[0].former.as_deref(), &response.authorities[0].waits_for[..]),
        (Some("old"), &[3][..])
    );
    assert_eq!(response.clients, [cluster_pb::EndingClient { name: "spiffe://corp/billing".to_owned(), ends_ms: 9 }]);

    let fake = Fake::new();
    let request = cluster_pb::SetAuthorityRequest {
        authority: "node".to_owned(),
        certificate: "certificate".to_owned(),
        private_key: b"the key".to_vec(),
    };
    assert!(!format!("{request:?}").contains("key"));
    cluster(&fake).set_authority(request).await.unwrap();
    let input = fake.only_call().input;
    assert!(!input.contains("the key"), "{input}");
}

#[tokio::test]
async fn upgrade_status_includes_member_levels() {
    use cluster_pb::node_levels::Result as NodeResult;
    let fake = Fake::new();
    let status = cluster(&fake).upgrade_status(cluster_pb::UpgradeStatusRequest {}).await.unwrap().into_inner();
    assert_eq!((status.level, status.held, status.rises_in_ms), (2, false, Some(3_000)));
    let levels = cluster_pb::KnownLevels { version: "0.9.1".to_owned(), oldest: 1, newest: 3, in_files: 2 };
    let nodes: Vec<_> = status.nodes.into_iter().map(|node| (node.id, node.result.unwrap())).collect();
    assert_eq!(nodes, [(1, NodeResult::Levels(levels)), (2, NodeResult::Error("unreachable".to_owned()))]);

    let held = cluster_pb::UpgradeStatusResponse { level: 2, held: true, rises_in_ms: None, nodes: Vec::new() };
    let response = cluster(&fake).hold_upgrade(cluster_pb::HoldUpgradeRequest {}).await.unwrap().into_inner();
    assert_eq!(response, held);
    let response = cluster(&fake).finalize_upgrade(cluster_pb::FinalizeUpgradeRequest {}).await.unwrap().into_inner();
    assert_eq!(response, held);
    let fake = Fake::new();
    let request = cluster_pb::RevertUpgradeRequest { level: 3 };
    assert_eq!(cluster(&fake).revert_upgrade(request).await.unwrap().into_inner(), held);
    assert_eq!(fake.only_call().input, "RevertUpgradeInput { level: Some(3) }");
}

#[tokio::test]
async fn quotas_are_listed_and_set() {
    let fake = Fake::new();
    let quota = |value| cluster_pb::Quota {
        name: "a-quota".to_owned(),
        description: "Things.".to_owned(),
        value,
        default_value: 4,
        lowest: 1,
        highest: 9,
        used: Some(3),
    };
    let listed = cluster(&fake).list_quotas(cluster_pb::ListQuotasRequest {}).await.unwrap().into_inner();
    assert_eq!(listed, cluster_pb::ListQuotasResponse { quotas: vec![quota(5)], applied_index: INDEX });
    let fake = Fake::new();
    let request = cluster_pb::SetQuotaRequest { name: "a-quota".to_owned(), value: 7 };
    let set = cluster(&fake).set_quota(request).await.unwrap().into_inner();
    assert_eq!(set, cluster_pb::SetQuotaResponse { quota: Some(quota(7)), applied_index: INDEX });
    assert_eq!(fake.only_call().input, "SetQuotaInput { name: Some(\"a-quota\"), value: Some(7) }");
}
