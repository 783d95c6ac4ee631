//! A node joins with a passphrase, with shares, or after the cluster's keys have changed.

use super::assert_refused_without_changes;
use crate::support::health::{Health, NO_ARGUMENTS, succeed};
use crate::support::joined_cluster::JoinedCluster;

/// Sets up two nodes of a cluster that an operator must unseal with `option` and the lines in `credentials`.
fn join_attended(mut cluster: JoinedCluster, option: &str, credentials: &str, wrong: &str) {
    cluster.start_node(1);
    let health = Health(cluster.conclave(NO_ARGUMENTS));
    let sealed = health.expect("sealed", "waiting for");
    let unseal = match option {
        "--with-shares" => sealed.printed("sealed", "conclave operator unseal --with-shares"),
        _ => sealed.printed("sealed", "conclave operator unseal --with-passphrase"),
    };
    succeed(unseal.program().stdin(credentials));
    cluster.wait_for_voters(&[1]);
    sealed.clears();
    let machine = cluster.new_machine();
    let (id, token) = cluster.create_token();
    let join = |lines: &str| cluster.join_without_keyfile(&machine, &format!("{token}\n{lines}")).args([option]);
    assert_refused_without_changes(&machine, &join(wrong), "");
    let printed = join(credentials).run().unwrap().success().unwrap();
    assert!(printed.contains(&format!("conclave operator unseal {option} --endpoints")), "{printed}");

    cluster.put_machine(id, machine);
    cluster.start_node(id);
    let joining = health.expect("join", "cannot join while it is sealed");
    succeed(joining.printed("sealed", "conclave operator unseal {} --endpoints {}").program().stdin(credentials));
    cluster.wait_for_voters(&[1, id]);
    joining.clears();
}

#[ignore = "cluster"]
#[test]
fn node_joins_with_a_passphrase() {
    let passphrase = "correct horse battery staple\n";
    let (cluster, _) = JoinedCluster::init(&["--provider", "passphrase", "--passphrase-memory-mib", "64"], passphrase);
    join_attended(cluster, "--with-passphrase", passphrase, "another passphrase\n");
}

#[ignore = "cluster"]
#[test]
fn node_joins_with_shares() {
    let (cluster, created) = JoinedCluster::init(&["--provider", "shamir", "--shares", "3", "--threshold", "2"], "");
    let share = |number: usize| format!("{}\n", created["shares"][number].as_str().unwrap());
    join_attended(cluster, "--with-shares", &(share(0) + &share(2)), &share(1));
}
