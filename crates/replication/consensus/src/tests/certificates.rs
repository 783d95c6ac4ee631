//! Tests of certificate renewal, CA rotation, and restarting after certificates have expired.

use std::time::{Duration, SystemTime};

use net::pki::{CertificateAuthority, key_digest};
use net::tls::KeyDigest;
use state::{
    Authority, AuthorityRole, CertificateNote, Command, NewAuthority, NodeCertificates, NoteCertificates,
    SetAuthorities,
};
use storage::SealedKind;
use types::{NodeId, Timestamp};

use super::harness::{Cluster, FAST, LIMIT, dialer, until};
use crate::Replica;
use crate::replica::Tuning;

const DAY: Duration = Duration::from_hours(24);
const ROLE: AuthorityRole = AuthorityRole::Node;

/// Makes a node report its keys and a certificate issued by the CA with sequence number `authority`.
async fn report(cluster: &Cluster, id: u64, authority: u32, keys: Vec<KeyDigest>) {
    let note = |authority| CertificateNote { ends: Timestamp::ZERO, renews: None, authority, path: "pem".into() };
    let certificates = NodeCertificates {
        hosts: Vec::new(),
        node: NodeId(id),
        keys,
        peer: note(authority),
        node_authority: "".into(),
        server: note(0),
        client_authorities: Vec::new(),
        clients: Vec::new(),
    };
    let report = Command::NoteCertificates(NoteCertificates::new(certificates));
    cluster.node(id).propose_as_system(report, LIMIT).await.unwrap().outcome.unwrap();
}

/// Installs a CA and waits until every node has applied it.
async fn set(cluster: &Cluster, number: u32, authority: &CertificateAuthority, by_former: Option<String>) {
    let (certificate, key) = authority.to_pem();
    let name = Authority::key_name(ROLE, number);
    let key = cluster.barrier.seal(SealedKind::AuthorityKey, name.as_bytes(), key.expose_secret().as_bytes());
    let by_former = by_former.map(Into::into);
    let new = NewAuthority { role: ROLE, number, certificate: certificate.into(), key: key.into(), by_former };
    let command = Command::SetAuthorities(SetAuthorities { authorities: vec![new] });
    cluster.node(1).propose_as_system(command, LIMIT).await.unwrap().outcome.unwrap();
    cluster.converge().await;
}

async fn restart(cluster: &mut Cluster, id: u64) {
    Box::pin(cluster.stop_node(id)).await;
    Box::pin(cluster.start_node(id)).await;
}

fn trusts_two(node: &Replica) -> bool {
    node.local_state().state.authority(ROLE).is_some_and(|authority| authority.former.is_some())
}

#[tokio::test(start_paused = true)]
async fn pinned_keys_allow_start_with_expired_certificates() {
    let mut cluster = Cluster::start().await;
    let long_ago = SystemTime::now() - 400 * DAY;
    for id in 1..=3 {
        let ended = dialer(&cluster.authority, id, long_ago);
        report(&cluster, id, 0, vec![ended.own_key().unwrap()]).await;
        cluster.dialers.insert(id, ended);
    }
    cluster.converge().await;
    for id in 1..=3 {
        // Without a checkpoint, the persisted commit index would lag slightly.
        cluster.node(id).checkpoint().await.unwrap();
        Box::pin(cluster.stop_node(id)).await;
    }
    for id in 1..=3 {
        Box::pin(cluster.start_node(id)).await;
    }
    cluster.write(2, "after-a-long-rest").await;
    cluster.converge().await;

    let outsider = dialer(&cluster.authority, 3, long_ago);
    cluster.dialers.insert(3, outsider);
    restart(&mut cluster, 3).await;
    assert!(
        cluster.node(1).inner.handles.calls.peer_status_of(NodeId(3)).await.is_err(),
        "no node has pinned that key"
    );
}

#[tokio::test(start_paused = true)]
async fn old_ca_is_dropped_after_all_renew() {
    let mut cluster = Cluster::start_with(FAST, Tuning::default()).await;
    let next = CertificateAuthority::create("next node CA", SystemTime::now()).unwrap();
    let by_former = cluster.authority.certify(&next, SystemTime::now()).unwrap();
    set(&cluster, 1, &cluster.authority, None).await;
    for id in 1..=3 {
        report(&cluster, id, 1, vec![cluster.dialers[&id].own_key().unwrap()]).await;
    }
    set(&cluster, 2, &next, Some(by_former)).await;

    for id in 1..=3 {
        let issued = cluster.node(id).issue_certificate(ROLE, &[], DAY, SystemTime::now()).unwrap();
        let own = cluster.dialers[&id].own_key().unwrap();
        let new = key_digest(&issued.certificate).unwrap();
        report(&cluster, id, 1, vec![own, new]).await;
        cluster.dialers[&id].renew(&issued.certificate, &issued.key).unwrap();
        // Re-establish all of the node's connections.
        restart(&mut cluster, id).await;
        cluster.write(id, &format!("renewed-{id}")).await;
        assert!(cluster.all().iter().all(trusts_two), "node {id} has not reported the new certificate");
        report(&cluster, id, 2, vec![new]).await;
    }
    let nodes = cluster.all();
    until("the previous CA is dropped", || !nodes.iter().any(trusts_two)).await;
    drop(nodes);
    restart(&mut cluster, 1).await;
    cluster.write(1, "by-the-new-authority-alone").await;
}
