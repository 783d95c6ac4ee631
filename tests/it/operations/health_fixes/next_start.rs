//! Faults that a running node survives, and that only a restart or a client would reveal.

use std::fs::{self, Permissions};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use testkit::Cluster;

use super::reload;
use crate::support::health::{Health, NO_ARGUMENTS};
use crate::support::joined_cluster::JoinedCluster;

fn edit(path: &Path, from: &str, to: &str) {
    let text = fs::read_to_string(path).unwrap();
    assert!(text.contains(from), "{text}");
    fs::write(path, text.replacen(from, to, 1)).unwrap();
}

#[ignore = "cluster"]
#[test]
fn broken_files_are_reported_before_a_restart() {
    let cluster = Cluster::start_with(2, &[("CONCLAVE_KEYS_PEER_UNSEAL", "false")]).unwrap();
    let health = Health::of(&cluster);
    let check = |name: &str, cause: &str, damage: &dyn Fn(&Path)| {
        let path = cluster.dir().join("nodes/1").join(name);
        let saved = cluster.dir().join("saved");
        fs::copy(&path, &saved).unwrap();
        damage(&path);
        reload(&cluster, 1);
        let finding = health.expect("next-start", cause);
        assert_eq!(finding.json["severity"], "problem", "{}", finding.json);
        fs::rename(&saved, &path).unwrap();
        reload(&cluster, 1);
        finding.clears();
    };
    let delete = |path: &Path| fs::remove_file(path).unwrap();
    let add = |path: &Path, section: &str| edit(path, "[keys]", &format!("{section}\n[keys]"));

    check("root.keyfile", "root.keyfile", &delete);
    check("root.keyfile", "wrong keyfile", &|path| fs::write(path, "ab".repeat(32)).unwrap());
    check("root.keyfile", "0644", &|path| fs::set_permissions(path, Permissions::from_mode(0o644)).unwrap());
    check("tls/node.key", "node.key", &delete);
    check("conclave.toml", "misspelled", &|path| add(path, "[misspelled]"));
    check("conclave.toml", "lost-keyring", &|path| edit(path, "/keyring", "/lost-keyring"));
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let metrics = format!("[metrics]\nlisten = '{}'", taken.local_addr().unwrap());
    check("conclave.toml", "cannot bind", &|path| add(path, &metrics));
    // The resolver rejects a label of more than 63 characters without sending a query.
    let dial = format!("[peer.dial]\n2 = '{}.invalid:7401'", "a".repeat(64));
    check("conclave.toml", "cannot resolve", &|path| add(path, &dial));
}

#[ignore = "cluster"]
#[test]
fn closed_client_port_is_reported() {
    let mut cluster = JoinedCluster::start(3);
    let health = Health(cluster.at(&[1], NO_ARGUMENTS));
    let third = cluster.machine(3).config();

    // The node listens at another port than it advertises, and is not among the command's endpoints.
    let mut machine = cluster.take_machine(3);
    let advertised = machine.client_port;
    let hidden = testkit::free_port().unwrap();
    let listen = |port: u16| format!("listen = \"127.0.0.1:{port}\"");
    edit(&third, &listen(advertised), &listen(hidden));
    machine.client_port = hidden;
    cluster.put_machine(3, machine);
    cluster.start_node(3);
    cluster.wait_for_voters(&[1, 2, 3]);
    let closed = health.expect("endpoint", "client port of node 3");
    assert_eq!(closed.json["severity"], "problem");

    edit(&third, &listen(hidden), &listen(advertised));
    let mut machine = cluster.take_machine(3);
    machine.client_port = advertised;
    cluster.put_machine(3, machine);
    cluster.start_node(3);
    cluster.wait_for_voters(&[1, 2, 3]);
    closed.clears();
}
