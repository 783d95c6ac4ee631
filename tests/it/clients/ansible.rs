//! Runs the unmodified Ansible modules for AWS against a cluster.

use testkit::Cluster;
use testkit::provision::source_root;

#[ignore = "cluster, python, retry, on-change=ansible"]
#[test]
fn modules_manage_roles_users_keys_and_secrets() {
    let cluster = Cluster::start(1).unwrap();
    let home = tempfile::tempdir().unwrap();
    let playbook = cluster.provision().python().unwrap().with_file_name("ansible-playbook");
    let site = source_root().join("tests/clients/ansible/site.yml");
    let played = cluster.program(playbook).args([site]).envs([("HOME", home.path())]).envs([("LC_ALL", "C.UTF-8")]);
    played.run().unwrap().success().unwrap();
}
