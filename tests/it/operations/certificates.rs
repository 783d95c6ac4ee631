//! Certificates expire and CAs rotate without disrupting clients.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use net::connect::client_channel;
use net::pki::{CertificateAuthority, PrivateKeyPem};
use net::tls::client_config;
use proto::secrets::v1::secrets_client::SecretsClient;
use rustix::process::Signal;
use serde_json::Value;
use testkit::process::{is_alive, signal};
use testkit::{Cluster, ProcessOutput, WAIT_TIMEOUT, http_get, requests, scaled, until, until_async};
use tokio::task::JoinSet;
use tonic::transport::Channel;
use uuid::Uuid;

use crate::support::health::{Health, succeed};
use crate::support::load::read;

/// Sets the certificate lifetime to 30 seconds.
const SHORT_LIFETIME: [(&str, &str); 1] = [("CONCLAVE_TLS_CERTIFICATE_LIFETIME_S", "30")];
/// The number of renewals to wait for: as many as three nodes have certificates.
const RENEWALS: usize = 6;
/// The number of times that the leader is killed while both CAs rotate.
const KILLS: usize = 2;
/// The message that a node logs after it renews a certificate.
const RENEWED: &str = "certificate renewed";
/// The first account of a dev cluster.
const ACCOUNT: &str = "123456789012";
const NAME: &str = "certificates/read";
const VALUE: &str = "always the same";
const READ_INTERVAL: Duration = Duration::from_millis(20);
/// A number of days that exceeds the lifetime of every leaf certificate.
const DAYS_PAST_EXPIRY: u32 = 400;

/// Clients that read from a set of nodes until stopped, over both persistent and new connections.
struct Readers {
    tasks: JoinSet<Vec<String>>,
    stop: Arc<AtomicBool>,
    reads: Arc<AtomicU64>,
}

impl Readers {
    fn start(cluster: &Cluster, nodes: &[u64]) -> Self {
        let file = |name| fs::read_to_string(cluster.variable(name).unwrap()).unwrap();
        let key = PrivateKeyPem::new(file("CONCLAVE_KEY"));
        let tls = client_config(&file("CONCLAVE_CA"), Some((&file("CONCLAVE_CERT"), &key))).unwrap();
        let stop = Arc::new(AtomicBool::new(false));
        let reads = Arc::new(AtomicU64::new(0));
        let mut tasks = JoinSet::new();
        for id in nodes {
            let address = cluster.node(*id).unwrap().client_addr;
            let tls = tls.clone();
            let stop = stop.clone();
            let reads = reads.clone();
            tasks.spawn(async move {
                let connect = || SecretsClient::new(client_channel(&address, tls.clone()).unwrap());
                let mut stays = connect();
                let mut failures = Vec::new();
                while !stop.load(Ordering::Relaxed) {
                    for (kind, client) in [("old", &mut stays), ("new", &mut connect())] {
                        match read(client, NAME, None).await {
                            Ok(Some((_, value))) if value == VALUE => _ = reads.fetch_add(1, Ordering::Relaxed),
                            other => failures.push(format!("{address}, {kind} connection: {other:?}")),
                        }
                    }
                    tokio::time::sleep(READ_INTERVAL).await;
                }
                failures
            });
        }
        Self { tasks, stop, reads }
    }

    /// Stops the readers and asserts that no read failed.
    async fn stop(mut self) {
        self.stop.store(true, Ordering::Relaxed);
        while let Some(failures) = self.tasks.join_next().await {
            assert_eq!(failures.unwrap(), Vec::<String>::new());
        }
        assert!(self.reads.load(Ordering::Relaxed) > 0);
    }
}

async fn write_secret(cluster: &Cluster) {
    let request = requests::create_secret(NAME, &Uuid::new_v4().to_string(), VALUE);
    cluster.secrets(1).unwrap().create_secret(request).await.unwrap();
}

fn run(cluster: &Cluster, line: &[&str]) -> ProcessOutput {
    cluster.conclave(["cluster"]).args(line).run().unwrap()
}

fn certificates(cluster: &Cluster) -> Value {
    run(cluster, &["certificates", "--output", "json"]).json().unwrap()
}

/// Waits until every node reports two certificates that it renews automatically.
async fn wait_for_auto_renewal(cluster: &Cluster) {
    let count = 2 * cluster.ids().unwrap().len();
    until_async("all nodes to renew their certificates", WAIT_TIMEOUT, async || {
        let output = certificates(cluster);
        let output = output["certificates"].as_array().unwrap();
        Ok((output.iter().filter(|output| output["renews"].is_string()).count() == count).then_some(()))
    })
    .await
    .unwrap();
}

/// Counts the renewals since the cluster started.
fn renewals(cluster: &Cluster) -> usize {
    let logs = cluster.nodes().unwrap().into_iter().map(|node| fs::read_to_string(node.log).unwrap_or_default());
    logs.map(|log| log.matches(RENEWED).count()).sum()
}

/// Describes the current CA for `role`: its number, whether its predecessor is still trusted, and the nodes that the
/// rotation is waiting for.
fn authority(cluster: &Cluster, role: &str) -> (u64, bool, Vec<u64>) {
    let output = certificates(cluster);
    let found = output["authorities"].as_array().unwrap().iter().find(|output| output["authority"] == role).unwrap();
    let waits_for = found["waits_for"].as_array().unwrap().iter().map(|id| id.as_u64().unwrap()).collect();
    (found["number"].as_u64().unwrap(), found["former"].is_string(), waits_for)
}

async fn wait_for_no_pending_nodes(cluster: &Cluster) {
    until_async("all nodes to have certificates from the new CAs", WAIT_TIMEOUT, async || {
        let node = authority(cluster, "node");
        let server = authority(cluster, "server");
        Ok((!node.1 && server.2.is_empty()).then_some(()))
    })
    .await
    .unwrap();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn renewal_and_ca_rotation_fail_no_requests() {
    let cluster = Cluster::start_with(3, &SHORT_LIFETIME).unwrap();
    write_secret(&cluster).await;
    wait_for_auto_renewal(&cluster).await;
    let pids = || cluster.nodes().unwrap().into_iter().map(|node| node.pid).collect::<Vec<_>>();
    let before = pids();
    let ids = cluster.ids().unwrap();

    let readers = Readers::start(&cluster, &ids);
    let started = renewals(&cluster);
    let wanted = scaled(RENEWALS);
    let timeout = WAIT_TIMEOUT + 30 * Duration::from_secs(wanted.try_into().unwrap());
    until_async("renewals", timeout, async || Ok((renewals(&cluster) >= started + wanted).then_some(())))
        .await
        .unwrap();
    readers.stop().await;
    assert_eq!(pids(), before, "no node was restarted");

    // Rotate both CAs while a follower is down. The last step waits for that follower.
    let leader = cluster.leader(None).await.unwrap();
    let away = *ids.iter().find(|id| **id != leader).unwrap();
    let others: Vec<u64> = ids.iter().copied().filter(|id| *id != away).collect();
    cluster.kill_9(&[away]).unwrap();
    let readers = Readers::start(&cluster, &others);
    for role in ["node", "server"] {
        run(&cluster, &["authority", "rotate", role]).success().unwrap();
        until_async("the drop to wait only for the stopped node", WAIT_TIMEOUT, async || {
            let rejected = run(&cluster, &["authority", "rotate", role, "--drop"]);
            assert_eq!(rejected.code, Some(1), "{rejected:?}");
            let names_node = rejected.stderr.contains(&format!("node {away} has no certificate"));
            Ok((names_node && authority(&cluster, role) == (2, true, vec![away])).then_some(()))
        })
        .await
        .unwrap();
    }
    assert!(run(&cluster, &["authority", "rotate", "server"]).stderr.contains("not finished"));
    cluster.restart(away).unwrap();
    wait_for_no_pending_nodes(&cluster).await;
    run(&cluster, &["authority", "rotate", "server", "--drop"]).success().unwrap();
    readers.stop().await;
    assert_eq!(authority(&cluster, "server"), (2, false, Vec::new()));

    // Rotate again while leaders are killed.
    for role in ["node", "server"] {
        run(&cluster, &["authority", "rotate", role]).success().unwrap();
    }
    cluster.reload_ca();
    for _ in 0..scaled(KILLS) {
        let leader = cluster.leader(None).await.unwrap();
        cluster.kill_9(&[leader]).unwrap();
        until("the server CA to switch", WAIT_TIMEOUT, || {
            let output = run(&cluster, &["authority", "rotate", "server", "--drop"]);
            Ok((output.stdout + &output.stderr).contains("uses server CA 3").then_some(()))
        })
        .unwrap();
        cluster.restart(leader).unwrap();
        cluster.settled().await.unwrap();
    }
    wait_for_no_pending_nodes(&cluster).await;
    assert_eq!((authority(&cluster, "node").0, authority(&cluster, "server").0), (3, 3));
    let readers = Readers::start(&cluster, &ids);
    cluster.common_digest().await.unwrap();
    readers.stop().await;
}

fn log_of(cluster: &Cluster) -> String {
    fs::read_to_string(cluster.node(1).unwrap().log).unwrap()
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reload_ignores_invalid_certificate_files() {
    let cluster = Cluster::start(1).unwrap();
    write_secret(&cluster).await;
    let node = cluster.node(1).unwrap();
    let site = CertificateAuthority::create("site", SystemTime::now()).unwrap();
    let [own, other] = [(), ()].map(|()| site.issue_server(&["127.0.0.1".to_owned()], SystemTime::now()).unwrap());
    let put = |key: &str| {
        let tls = cluster.dir().join("nodes/1/tls");
        fs::write(tls.join("server.pem"), &own.certificate).unwrap();
        fs::write(tls.join("server.key"), key).unwrap();
        signal(node.pid, Signal::HUP);
    };
    let key = own.key.expose_secret();
    for (count, bad) in (1..).zip([&key[..key.len() / 2], other.key.expose_secret()]) {
        put(bad);
        until("the node to log the invalid file", WAIT_TIMEOUT, || {
            Ok((log_of(&cluster).matches("cannot load a changed file").count() >= count).then_some(()))
        })
        .unwrap();
        until_metrics_have(|| cluster.channel(1).unwrap(), "conclave_tls_reload_failed 1").await;
        assert!(read(&mut cluster.secrets(1).unwrap(), NAME, None).await.unwrap().is_some());
    }

    put(key);
    let file = |name| fs::read_to_string(cluster.variable(name).unwrap()).unwrap();
    let root = PrivateKeyPem::new(file("CONCLAVE_KEY"));
    let tls = client_config(site.to_pem().0, Some((&file("CONCLAVE_CERT"), &root))).unwrap();
    let channel = || client_channel(&node.client_addr, tls.clone()).unwrap();
    until_async("the new certificate", WAIT_TIMEOUT, async || {
        Ok(read(&mut SecretsClient::new(channel()), NAME, None).await.ok().flatten())
    })
    .await
    .unwrap();
    until_metrics_have(channel, "conclave_tls_reload_failed 0").await;
    assert!(read(&mut cluster.secrets(1).unwrap(), NAME, None).await.is_err(), "a different CA signed it");

    let authority = cluster.dir().join("site.pem");
    fs::write(&authority, site.to_pem().0).unwrap();
    until("the certificate to be shown", WAIT_TIMEOUT, || {
        let shown = cluster.conclave(["cluster", "certificates"]).envs([("CONCLAVE_CA", &authority)]).run()?;
        Ok(shown.success()?.contains("/nodes/1/tls/server.pem: renew manually; reloaded on change").then_some(()))
    })
    .unwrap();

    // The node cannot add a shared name to a certificate that it did not issue.
    let health = Health(Health::of(&cluster).0.envs([("CONCLAVE_CA", &authority)]));
    succeed(health.0.clone().args(["cluster", "config", "set", "cluster.hosts=['lb.test']"]));
    let unnamed = health.expect("host-name", "node 1 lacks lb.test");
    succeed(health.0.clone().args(["cluster", "config", "unset", "cluster.hosts"]));
    unnamed.clears();
}

/// Waits for a line to appear in a node's metrics, which are rendered once per second.
async fn until_metrics_have(connect: impl Fn() -> Channel, line: &str) {
    let line = format!("\n{line}\n");
    until_async(&line, WAIT_TIMEOUT, async || {
        Ok(http_get(connect(), "/metrics").await?.1.contains(&line).then_some(()))
    })
    .await
    .unwrap();
}

#[ignore = "cluster, faketime"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offline_cluster_recovers_after_expiry() {
    let cluster = Cluster::start(3).unwrap();
    write_secret(&cluster).await;
    wait_for_auto_renewal(&cluster).await;
    let nodes = cluster.nodes().unwrap();
    for node in &nodes {
        signal(node.pid, Signal::TERM);
    }
    for node in &nodes {
        until("all nodes to exit", WAIT_TIMEOUT, || Ok((!is_alive(node.pid)).then_some(()))).unwrap();
    }

    let later = cluster.provision().clock_offset_env(DAYS_PAST_EXPIRY).unwrap();
    for node in &nodes {
        cluster.restart_command(node.id).envs(later.clone()).run().unwrap().success().unwrap();
    }
    // The operator's certificate has expired too, and its expiry is enforced, so issue a new one.
    let operator = cluster.dir().join("operator");
    let renewed = cluster.dir().join("renewed");
    let issue = cluster.conclave(["operator", "issue-root", "--account-id", ACCOUNT, "--dir"]).args([&operator]);
    issue.args(["--out"]).args([&renewed]).envs(later.clone()).run().unwrap().success().unwrap();
    let own = [("CONCLAVE_CERT", renewed.join("root.pem")), ("CONCLAVE_KEY", renewed.join("root.key"))];
    for node in &nodes {
        until(&format!("node {} to serve", node.id), WAIT_TIMEOUT, || {
            let endpoint = [("CONCLAVE_ENDPOINTS", &node.client_addr)];
            let get = cluster.conclave(["secret", "get", NAME]).envs(later.clone()).envs(own.clone());
            Ok((get.envs(endpoint).run()?.stdout.trim_end() == VALUE).then_some(()))
        })
        .unwrap();
    }
}
