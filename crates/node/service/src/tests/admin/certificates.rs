//! Tests of certificate authorities that operators add to the cluster: their keys are encrypted, and no change may
//! remove a CA that a member needs.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use api::cluster::{DropAuthorityInput, ListCertificatesInput, SetAuthorityInput, SetClientAuthorityInput};
use consensus::{OpenedAuthority, trusted_authorities};
use net::pki::CertificateAuthority;
use state::{AuthorityRole, Boots, CertificateNote, Command, DataId, NodeCertificates, NoteCertificates, RegisterBoot};
use types::{ApiError, ErrorCode, NodeId, Timestamp, limits};

use crate::admin::certificates::{DropAuthority, ListCertificates, SetAuthority, SetClientAuthority};
use crate::admin::{client_cas, health};
use crate::tests::support::world::{START, World, bytes, text};

const NODE: NodeId = NodeId(3);

fn now() -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(START.as_millis())
}

fn authority(name: &str) -> CertificateAuthority {
    CertificateAuthority::create(name, now()).unwrap()
}

fn pem(authority: &CertificateAuthority) -> &str {
    authority.to_pem().0
}

/// Creates a single-node cluster.
fn world() -> World {
    let world = World::new();
    let boots = Boots::new(1, vec![7]).unwrap();
    let boot = RegisterBoot { node: NODE, data: DataId([3; 16]), boots };
    world.cluster.lock().commit(Command::RegisterBoot(boot)).unwrap();
    world
}

/// Makes the node report a certificate signed by `signer`, and a client CA from its local file.
fn report(world: &World, signer: &CertificateAuthority, number: u32, clients: &CertificateAuthority) {
    let note = CertificateNote { ends: Timestamp::ZERO, renews: None, authority: number, path: "node.pem".into() };
    let certificates = NodeCertificates {
        hosts: Vec::new(),
        node: NODE,
        keys: vec![[7; 32]],
        peer: note.clone(),
        node_authority: pem(signer).into(),
        server: CertificateNote { authority: 0, ..note },
        client_authorities: vec![pem(clients).into()],
        clients: Vec::new(),
    };
    world.cluster.lock().commit(Command::NoteCertificates(NoteCertificates::new(certificates))).unwrap();
}

async fn set(world: &World, authority: &CertificateAuthority) -> Result<(), ApiError> {
    let (certificate, key) = authority.to_pem();
    let private_key = bytes(key.expose_secret());
    let input = SetAuthorityInput { authority: text("node"), certificate: text(certificate), private_key };
    world.write::<SetAuthority>(input).await
}

async fn set_client(world: &World, authority: &CertificateAuthority, trusted: bool) -> Result<(), ApiError> {
    let input = SetClientAuthorityInput { certificate: text(pem(authority)), trusted: Some(trusted) };
    world.write::<SetClientAuthority>(input).await
}

#[track_caller]
fn is_refused(result: Result<(), ApiError>, message: &str) {
    let error = result.unwrap_err();
    assert_eq!(error.code, ErrorCode::InvalidRequest);
    assert!(error.message.contains(message), "{}", error.message);
}

#[tokio::test]
async fn node_ca_rotation_waits_for_all_nodes() {
    let world = world();
    let [first, second, third, clients] = ["one", "two", "three", "clients"].map(authority);
    is_refused(set(&world, &first).await, "Node 3 has not reported its certificates yet");
    report(&world, &first, 0, &clients);
    is_refused(set(&world, &second).await, "did not sign the current certificates of all nodes");
    set(&world, &first).await.unwrap();
    let role = AuthorityRole::Node;
    let opened = OpenedAuthority::open(&world.state(), &world.barrier, role).unwrap();
    assert_eq!(opened.authority().to_pem().1.expose_secret(), first.to_pem().1.expose_secret());

    set(&world, &second).await.unwrap();
    set(&world, &second).await.unwrap();
    assert_eq!(trusted_authorities(&world.state(), role), [pem(&second), pem(&first)].concat());
    is_refused(set(&world, &third).await, "is still trusted");
    let drop = || world.write::<DropAuthority>(DropAuthorityInput { authority: text("node") });
    is_refused(drop().await, "3 has no certificate");
    let shown = world.read::<ListCertificates>(ListCertificatesInput::default()).await.unwrap();
    assert_eq!((shown.authorities[0].number, shown.authorities[0].waits_for.as_slice()), (2, [NODE].as_slice()));

    report(&world, &second, 2, &clients);
    drop().await.unwrap();
    assert_eq!(trusted_authorities(&world.state(), role), pem(&second));
}

#[tokio::test]
async fn client_ca_is_required_and_separate() {
    let world = world();
    let [nodes, old, new] = ["nodes", "old clients", "new clients"].map(authority);
    report(&world, &nodes, 0, &old);
    set(&world, &nodes).await.unwrap();
    is_refused(set_client(&world, &nodes, true).await, "signs the cluster's own certificates");
    is_refused(set(&world, &old).await, "signs client certificates");
    is_refused(set_client(&world, &old, false).await, "Node 3 would no longer trust any client CA");
    set_client(&world, &new, true).await.unwrap();
    set_client(&world, &old, false).await.unwrap();
    is_refused(set_client(&world, &new, false).await, "Node 3 would no longer trust any client CA");
}

/// Reports a node's file, and offers `adopted` for the list.
fn report_file(world: &World, node: u64, file: &[&str], adopted: &[&str]) {
    let owned = |cas: &[&str]| cas.iter().map(|ca| (*ca).into()).collect();
    let template = NodeCertificates::clone(world.state().certificates_of(NODE).unwrap());
    let certificates = NodeCertificates { node: NodeId(node), client_authorities: owned(file), ..template };
    let report = NoteCertificates { certificates, adopted_client_cas: owned(adopted) };
    world.cluster.lock().commit(Command::NoteCertificates(report)).unwrap();
}

#[test]
fn files_reach_new_nodes_only_by_majority_and_until_the_list_is_filled() {
    let world = world();
    let [own, planted] = ["own", "planted"].map(authority);
    let voters = [1, 2, 3].map(NodeId).into();
    let inherited = || client_cas::inherited(&world.state(), |id| id <= NODE).concat();
    let unlisted = || health::client_cas::facts(&world.state(), &voters).unlisted.len();
    report(&world, &own, 0, &own);
    report_file(&world, 2, &[pem(&own)], &[]);
    // Nodes 4 and 5 are standbys.
    for node in [1, 4, 5] {
        report_file(&world, node, &[pem(&own), pem(&planted)], &[]);
    }
    assert_eq!((inherited().as_str(), unlisted()), (pem(&own), 3));
    report_file(&world, 2, &[pem(&planted)], &[pem(&own)]);
    report_file(&world, 3, &[&own.restricted_to_clients().unwrap()], &[]);
    assert_eq!((inherited().as_str(), unlisted()), (pem(&own), 4));
}

#[tokio::test]
async fn removals_always_fit_and_last_while_a_file_has_the_ca() {
    let world = world();
    let own = authority("own");
    let planted: Vec<_> = (0..=limits::CLIENT_CAS).map(|_| authority("planted")).collect();
    let variants: Vec<_> = planted.iter().map(|ca| ca.restricted_to_clients().unwrap()).collect();
    report(&world, &own, 0, &own);
    report_file(&world, 1, &variants.iter().map(String::as_str).collect::<Vec<_>>(), &[pem(&own)]);
    for ca in planted.into_iter().chain((0..2 * limits::CLIENT_CAS).map(|_| authority("never trusted"))) {
        set_client(&world, &ca, false).await.unwrap();
    }
    assert_eq!(client_cas::trusted(&world.state()).len(), 1);
    assert_eq!(world.state().client_authorities().refused.len(), variants.len() + limits::CLIENT_CAS);

    let again = SetClientAuthorityInput { certificate: text(&variants[0]), trusted: Some(true) };
    world.write::<SetClientAuthority>(again).await.unwrap();
    assert_eq!(client_cas::listed(&world.state()).len(), 2, "another certificate of a removed CA restores it");
}

#[tokio::test]
async fn only_a_generated_successor_counts_as_a_rotation() {
    let world = world();
    let [first, site, next] = ["conclave client CA", "Example Corp", "conclave client CA 2027"].map(authority);
    report(&world, &first, 0, &first);
    for (ca, trusted, expected) in [(&site, true, false), (&next, true, true), (&first, false, false)] {
        set_client(&world, ca, trusted).await.unwrap();
        assert_eq!(health::client_cas::facts(&world.state(), &[NODE].into()).has_predecessor, expected);
    }
}

#[tokio::test]
async fn ca_drop_requires_node_reports() {
    // The state has no nodes yet, as is the case right after bootstrap.
    let world = World::new();
    let [first, clients] = ["one", "clients"].map(authority);
    rotate_server_ca(&world).await;
    let dropped = world.write::<DropAuthority>(DropAuthorityInput { authority: text("server") }).await;
    is_refused(dropped, "No node has reported its certificates yet");
    is_refused(set_client(&world, &clients, false).await, "No node has reported its certificates yet");
    is_refused(set(&world, &first).await, "No node has reported its certificates yet");
}

#[tokio::test]
async fn unregistered_node_report_does_not_allow_drop() {
    let world = World::new();
    report(&world, &authority("nodes"), 1, &authority("clients"));
    rotate_server_ca(&world).await;
    let dropped = world.write::<DropAuthority>(DropAuthorityInput { authority: text("server") }).await;
    is_refused(dropped, "Node 3 has not reported its certificates yet");
}

#[tokio::test]
async fn outdated_report_does_not_allow_drop() {
    let world = world();
    let [nodes, clients] = ["nodes", "clients"].map(authority);
    report(&world, &nodes, 0, &clients);
    set(&world, &nodes).await.unwrap();
    rotate_server_ca(&world).await;
    let drop = || world.write::<DropAuthority>(DropAuthorityInput { authority: text("server") });
    is_refused(drop().await, "Node 3 has not reported its certificates yet");
    // The server certificate really is external.
    report(&world, &nodes, 1, &clients);
    drop().await.unwrap();
}

/// Adds a server CA to the cluster and then rotates it.
async fn rotate_server_ca(world: &World) {
    for ca in ["first servers", "next servers"].map(authority) {
        let (certificate, key) = ca.to_pem();
        let private_key = bytes(key.expose_secret());
        let input = SetAuthorityInput { authority: text("server"), certificate: text(certificate), private_key };
        world.write::<SetAuthority>(input).await.unwrap();
    }
}
