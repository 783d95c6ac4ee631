//! Certificates, CAs and keys that have grown old.

use std::fs;
use std::time::{Duration, SystemTime};

use net::pki::CertificateAuthority;
use testkit::{Cluster, Provision, WAIT_TIMEOUT, until};

use super::{reload, until_accepted};
use crate::support::health::{Health, NO_ARGUMENTS, succeed};
use crate::support::joined_cluster::JoinedCluster;

/// Moves the clocks of the servers that start from now on, and returns a client with the same time.
fn after_days(cluster: &mut JoinedCluster, days: u32) -> Health {
    let later = Provision::from_environment().unwrap().clock_offset_env(days).unwrap();
    cluster.server_env.extend(later.clone());
    cluster.start_node(1);
    Health(cluster.conclave(NO_ARGUMENTS).envs(later))
}

fn until_serving(health: &Health) {
    until_accepted(&health.0.clone().args(["secret", "list"]));
}

#[ignore = "cluster, faketime"]
#[test]
fn skewed_by_ten_years() {
    const DAYS: u32 = 3_640;
    let cluster = Cluster::start(1).unwrap();
    let has_cas = || Ok(fs::read_to_string(cluster.node(1)?.log)?.contains("installed the CAs").then_some(()));
    until("automatic renewal", WAIT_TIMEOUT, has_cas).unwrap();
    succeed(cluster.conclave(["cluster", "snapshot"]));
    cluster.kill_9(&[1]).unwrap();
    let later = cluster.provision().clock_offset_env(DAYS).unwrap();
    let operator = cluster.dir().join("operator");
    succeed(cluster.restart_command(1).envs(later.clone()));
    let health = Health(Health::of(&cluster).0.envs(later));

    let root = health.expect("root-certificate", "expired");
    assert_eq!(health.findings(), std::slice::from_ref(&root.json));
    let issue = root.printed("certificates", "conclave operator renew-root --dir OPERATOR_DIR");
    issue.with("OPERATOR_DIR", &operator).run();
    root.clears();

    let [node, server, client] =
        ["node CA", "server CA", "client CA"].map(|name| health.expect("certificate", &format!("the {name}")));
    until_accepted(&node.printed("certificates", "conclave cluster authority rotate node").program());
    let rotate = server.printed("certificates", "conclave cluster authority rotate server").program();
    until_accepted(&rotate);
    until_accepted(&rotate.args(["--drop"]));
    let successor = CertificateAuthority::create("next", SystemTime::now() + DAYS * Duration::from_hours(24)).unwrap();
    let file = cluster.dir().join("next.pem");
    fs::write(&file, successor.to_pem().0).unwrap();
    until_accepted(&client.printed("certificates", "conclave cluster client-ca add FILE").with("FILE", file).program());
    reload(&cluster, 1);
    node.clears();
    server.clears();
    client.clears();
}

#[ignore = "cluster, faketime"]
#[test]
fn skewed_without_automatic_renewal() {
    let (mut cluster, _) = JoinedCluster::init(&[], "");
    fs::remove_file(cluster.machine(1).dir().join(types::bootstrap::AUTHORITIES_FILE)).unwrap();
    let health = after_days(&mut cluster, 355);
    until_serving(&health);
    let expiring = health.expect("certificate", "tls/node.pem");
    until_accepted(&expiring.printed("certificates", "conclave cluster authority import node").program());
    expiring.clears();
}

#[ignore = "cluster, faketime"]
#[test]
fn skewed_with_a_passphrase() {
    let passphrase = "correct horse battery staple\n";
    let (mut cluster, _) =
        JoinedCluster::init(&["--provider", "passphrase", "--passphrase-memory-mib", "64"], passphrase);
    let found = after_days(&mut cluster, 400).findings();
    assert_eq!(found.iter().map(|it| &it["check"]).collect::<Vec<_>>(), ["certificate", "root-certificate"]);
    assert!(found.iter().all(|it| it["message"].as_str().unwrap().contains("expired")), "{found:?}");

    cluster.server_env.insert("CONCLAVE_KEYS_BARRIER_TERM_DAYS", "1".to_owned());
    let health = after_days(&mut cluster, 2);
    succeed(health.0.clone().args(["operator", "unseal", "--with-passphrase"]).stdin(passphrase));
    until_serving(&health);
    let overdue = health.expect("barrier-key", "");
    succeed(overdue.printed("resources", "conclave operator rotate-barrier{}").program().stdin(passphrase));
    overdue.clears();
}
