//! One `init` and two joins give three voters, and the operator directory follows the membership.

use std::fs;

use testkit::Canary;

use super::{assert_refused, assert_refused_without_changes};
use crate::support::joined_cluster::{HOST, JoinedCluster};

#[ignore = "cluster, essential"]
#[test]
fn init_and_two_joins_give_three_voters() {
    let (mut cluster, created) = JoinedCluster::init(&["--region", "eu-central-1", "--region", "us-east-1"], "");
    assert!(created["start_command"].as_str().unwrap().contains("conclave server --config"), "{created}");
    cluster.start_node(1);
    cluster.create_secret("db", "correct horse");

    let tokens = [cluster.create_token(), cluster.create_token()];
    assert_eq!(tokens.each_ref().map(|(id, _)| *id), [2, 3]);
    let issue = |cluster: &JoinedCluster, id: &str| {
        let line = ["operator", "issue-node", "--host", "offline.invalid", "--id", id, "--dir"];
        cluster.program(line).args([cluster.safe()]).args(["--out"]).args([cluster.path().join(id)]).run().unwrap()
    };
    assert_eq!(issue(&cluster, "3").code, Some(2), "the ID is reserved");
    for (id, token) in &tokens {
        cluster.join_and_start(cluster.new_machine(), &(*id, format!("\n  {token} \r\n")));
    }
    cluster.wait_for_voters(&[1, 2, 3]);

    // Repeating a completed join changes nothing.
    cluster.wait_for_join(2, "joined");
    let again =
        cluster.join(cluster.machine(2), &tokens[0].1).args(["--output", "json"]).run().unwrap().json().unwrap();
    assert_eq!((&again["node"], &again["voter"]), (&2.into(), &true.into()));

    // Automation can repeat every step.
    let needless = cluster.json(&["cluster", "join-token", "create", "--host", HOST, "--if-needed"]);
    assert!(needless["changed"] == false && needless["token"].is_null(), "{needless}");
    let init = |host| {
        let locked_away = cluster.path().join("locked-away");
        cluster.program(["init", "--host", host, "--out"]).args([locked_away]).args(cluster.machine(1).options())
    };
    let joins = ["", &tokens[0].1, &cluster.create_token().1].map(|token| cluster.join(cluster.machine(2), token));
    for command in joins.into_iter().chain([init(HOST)]) {
        let repeated = command.args(["--if-needed", "--output", "json"]).run().unwrap().json().unwrap();
        assert!(repeated["changed"] == false && repeated["cluster_id"] == created["cluster_id"], "{repeated}");
    }
    assert_refused(&init("127.0.0.2").args(["--if-needed"]), "another address");
    assert_refused(&cluster.join(&cluster.new_machine(), "").args(["--if-needed"]), "this machine has no node");

    // `env` has learned the members, and a joined node serves the cluster's regions and clients.
    cluster.kill(1);
    cluster.assert_readable(2, "db", "correct horse");
    let with_env = |line: &[&str]| cluster.program(line).envs(cluster.env()).run().unwrap().success().unwrap();
    assert_eq!(with_env(&["secret", "get", "db"]).trim_end(), "correct horse");
    with_env(&["secret", "list", "--region", "us-east-1"]);

    issue(&cluster, "7").success().unwrap();
    assert_eq!(cluster.create_token().0, 8, "IDs issued offline are skipped");

    let events = cluster.json(&["audit", "lookup", "--event", "RedeemJoinToken"]).to_string();
    assert!(events.contains("node 2 on 127.0.0.1") && events.contains("node 3 on 127.0.0.1"), "{events}");
    let everything =
        cluster.json(&["audit", "lookup"]).to_string() + &cluster.json(&["cluster", "join-token", "list"]).to_string();
    fs::write(cluster.path().join("printed"), everything).unwrap();
    let needles = tokens.iter().flat_map(|(_, token)| {
        [("token", token.clone().into_bytes()), ("secret", super::tokens::decode(token).secret.to_vec())]
    });
    assert_eq!(Canary::new(needles).unwrap().scan([cluster.path()]).unwrap().findings, []);
}

#[ignore = "cluster"]
#[test]
fn init_rejects_bad_input_without_changes() {
    let (cluster, _) = JoinedCluster::init(&[], "");
    let out = cluster.path().join("second");
    let init = |machine: &crate::support::joined_cluster::Machine, host: &str| {
        cluster.program(["init", "--no-start", "--host", host, "--out"]).args([&out]).args(machine.options())
    };
    assert_refused_without_changes(cluster.machine(1), &init(cluster.machine(1), HOST), "is not empty");

    let machine = cluster.new_machine();
    for command in [init(&machine, "node 1"), init(&machine, HOST).args(["--account-id", "1"])] {
        assert_eq!(command.run().unwrap().code, Some(2), "{command}");
    }
    let protect = |value: &str| init(&machine, HOST).args(["--protect-keyfile", value]);
    for command in [protect("tpm"), protect("systemd").args(["--provider", "shamir"])] {
        assert_eq!(command.run().unwrap().code, Some(2), "{command}");
    }
    assert_refused(&protect("systemd"), "the systemd unit must run this node");
    assert_refused(&protect(cluster.path().to_str().unwrap()), "same disk");
    assert_refused(&protect(cluster.path().join("unmounted").to_str().unwrap()), "no such directory");
    let taken = std::net::TcpListener::bind((HOST, machine.peer_port)).unwrap();
    assert_refused(&init(&machine, HOST), "cannot listen");
    drop(taken);
    assert!(!out.exists() && !machine.dir().exists() && !machine.data_dir().exists());

    // A freshly formatted drive is empty enough.
    fs::create_dir_all(out.join("lost+found")).unwrap();
    let printed = init(&machine, HOST).run().unwrap().success().unwrap();
    assert!(printed.contains("Lock away") && printed.contains("\n\nNext:\n"), "{printed}");
}
