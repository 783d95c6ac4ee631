//! Follows "Install for production" without root. Loopback addresses stand in for the machines.
//!
//! The page's `sh` blocks need root or another program. `operations/package/`, `operations/load_balancer.rs` and
//! `operations/prometheus.rs` cover the packages, HAProxy and Prometheus.

use super::overrides::INSTALL;
use super::{example, run_pages};

/// Shell functions that stand in for the machines, for systemd and Prometheus, and for the person at the keyboard.
const FUNCTIONS: &str = r#"
retry() { for _ in $(seq 100); do "$@" > /dev/null 2>&1 && return; sleep 0.2; done; }
on_node() {
    "${@:2}" --dir node$1 --data-dir data$1 --bind 127.0.0.1$1 $ports --no-start || return
    conclave server --config node$1/conclave.toml > node$1.log 2>&1 &
    scrape $1 $! > /dev/null 2>&1 &
    retry curl -fsS --cacert safe/ca.pem https://127.0.0.1$1:$client_port/readyz
}
scrape() { while kill -0 $2; do curl -fsS --cacert safe/ca.pem https://127.0.0.1$1:$client_port/metrics; sleep 2; done; }
until_checked() { for _ in $(seq 60); do conclave cluster health --production > /dev/null && return; sleep 2; done; }
has_joined() { conclave cluster join-token list | grep -q "^$1 .*joined"; }
on_other_nodes() {
    for id in 2 3; do
        cp safe/root.keyfile . && on_node $id "$@" < token$id && retry has_joined $id || return
    done
}
on_workstation() (cp safe/ca.pem .; unset ${!CONCLAVE_@} ${!AWS_@}; "$@")
type_passwords() { grep -oP 'password": *"\K[^"]+' olga.json; echo 'correct horse'; }
"#;

/// Replacements in the page's commands, in this order.
const REPLACEMENTS: &[(&str, &str)] = &[
    ("conclave init", "mkdir backup && on_node 1 conclave init"),
    ("--protect-keyfile systemd", "--protect-keyfile $keys"),
    ("--host node2.example.com", "--host node2.example.com > token2"),
    ("--host node3.example.com", "--host node3.example.com > token3"),
    ("conclave join", "on_other_nodes conclave join"),
    ("/run/root.keyfile", "root.keyfile"),
    ("--operator-dir /media/safe", "--operator-dir /media/safe --output json > olga.json"),
    ("conclave login", "type_passwords | on_workstation conclave login"),
    ("conclave cluster status", "on_workstation conclave cluster status"),
    // Some items need half a minute of evidence.
    ("conclave cluster health", "until_checked; on_workstation conclave cluster health"),
    // A node that has joined must be able to serve under the load balancer's name.
    ("https://secrets.example.com", "--connect-to ::node3.example.com: https://secrets.example.com"),
    ("node1.example.com", "127.0.0.11"),
    ("node2.example.com", "127.0.0.12"),
    ("node3.example.com", "127.0.0.13"),
    (":7400", ":$client_port"),
    ("/media/safe", "$HOME/safe"),
    ("/mnt/backup", "$HOME/backup"),
    ("/etc/conclave", "$HOME/node1"),
];

/// Runs the page from the first node to a passing production check.
pub(super) fn follow() {
    // That check requires the keyfile to be on another device than the data.
    let keys = tempfile::tempdir_in("/dev/shm").unwrap();
    let [client, peer, console] = std::array::from_fn(|_| testkit::free_port().unwrap());
    let ports = format!("--client-port {client} --peer-port {peer} --console-port {console}");
    let variables = format!("keys={} client_port={client} ports='{ports}'", keys.path().display());
    run_pages(INSTALL, |command| {
        let command = REPLACEMENTS.iter().fold(command.to_owned(), |text, (shown, real)| text.replace(shown, real));
        format!("{variables}{FUNCTIONS}{command}")
    });
}

#[test]
fn page_shows_the_tested_haproxy_configuration() {
    let tested = example("deploy/docs/operations/load-balancer.md", "HAProxy", "text");
    assert_eq!(example(INSTALL[0].path, "6. Add a load balancer", "text"), tested);
}
