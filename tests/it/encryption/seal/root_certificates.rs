//! A sealed node accepts only the root certificates that were most recently bound in the cluster.

use proto::cluster::v1::SealRequest;
use rustix::process::Signal;
use testkit::process::signal;
use tonic::Code;

use super::*;

const SECOND: &str = "spiffe://corp/second-root";

/// Stops a node gracefully.
fn stop(cluster: &Cluster, id: u64) {
    let pid = cluster.node(id).unwrap().pid;
    signal(pid, Signal::TERM);
    until(&format!("node {id} to exit"), WAIT_TIMEOUT, || Ok((!is_alive(pid)).then_some(()))).unwrap();
}

/// Starts a node without its keyfile.
fn start_sealed(cluster: &Cluster, id: u64) {
    hide_keyfile(cluster, id);
    cluster.restart(id).unwrap();
}

/// Returns whether a sealed node treats the client as root. Only root can see the providers.
async fn is_root(channel: Channel) -> bool {
    let status = SealClient::new(channel).seal_status(SealStatusRequest {}).await.unwrap().into_inner();
    assert!(status.sealed, "{status:?}");
    !status.providers.is_empty()
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sealed_node_tracks_root_certificate_changes() {
    let cluster = Cluster::start_with(3, &[("CONCLAVE_KEYS_PEER_UNSEAL", "false")]).unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin(VALUE).run().unwrap().success().unwrap();
    let leader = cluster.leader(None).await.unwrap();
    let others: Vec<u64> = cluster.ids().unwrap().into_iter().filter(|id| *id != leader).collect();
    let [sealed, away] = others[..] else { panic!("{others:?}") };
    let old = async |id| is_root(cluster.channel(id).unwrap()).await;
    let new = async |id| is_root(cluster.channel_as(id, SECOND).unwrap()).await;

    // If the data comes from a version that did not persist the root certificates, the original root certificate is
    // accepted.
    stop(&cluster, away);
    let files = fs::read_dir(cluster.node(away).unwrap().data_dir).unwrap().map(|entry| entry.unwrap().path());
    let noted: Vec<PathBuf> = files.filter(|path| path.to_string_lossy().contains("root-certificates")).collect();
    for path in noted.iter() {
        fs::remove_file(path).unwrap();
    }
    start_sealed(&cluster, away);
    assert!(old(away).await && !new(away).await);
    stop(&cluster, away);
    restore_keyfile(&cluster, away);

    // One node is down while the certificates change.
    let bindings = cluster.conclave(["iam", "list-certificate-bindings"]).run().unwrap().json().unwrap();
    let first = bindings["Bindings"][0]["CertificateUri"].as_str().unwrap().to_owned();
    conclave(&cluster, &["iam", "bind-certificate", "--certificate-uri", SECOND]);
    cluster.conclave(["iam", "unbind-certificate", "--certificate-uri", &first]).run().unwrap().success().unwrap();
    assert_readable(&cluster, sealed).await;
    stop(&cluster, sealed);
    start_sealed(&cluster, sealed);
    assert!(!old(sealed).await && new(sealed).await);

    // The node learns the new certificates when it catches up.
    cluster.restart(away).unwrap();
    assert_readable(&cluster, away).await;
    stop(&cluster, away);
    start_sealed(&cluster, away);
    assert!(!old(away).await && new(away).await);

    // Only the new certificate can apply an operator's seal to a sealed node or unseal the node with its keyfile. This
    // also holds across restarts.
    let seal = |channel| async move { SealClient::new(channel).seal(SealRequest {}).await.map(drop) };
    let rejected = seal(cluster.channel(sealed).unwrap()).await.unwrap_err();
    assert_eq!(rejected.code(), Code::PermissionDenied, "{rejected:?}");
    seal(cluster.channel_as(sealed, SECOND).unwrap()).await.unwrap();
    stop(&cluster, sealed);
    restore_keyfile(&cluster, sealed);
    cluster.restart(sealed).unwrap();
    assert!(!old(sealed).await && new(sealed).await);
    let unseal = |channel| async move { SealClient::new(channel).unseal(UnsealRequest { credential: None }).await };
    let rejected = unseal(cluster.channel(sealed).unwrap()).await.unwrap_err();
    assert_eq!(rejected.code(), Code::PermissionDenied, "{rejected:?}");
    unseal(cluster.channel_as(sealed, SECOND).unwrap()).await.unwrap();
    assert_readable(&cluster, sealed).await;
}
