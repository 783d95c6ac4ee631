//! Audit records reach a real rsyslog that requires client certificates, across restarts of either side and the
//! loss of a node. The server runs the configuration from the manual's page on audit sinks.

use std::collections::BTreeSet;
use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::SystemTime;

use net::ClientIdentity;
use net::pki::CertificateAuthority;
use rustix::process::Signal;
use serde_json::{Value, json};
use testkit::process::signal;
use testkit::{Cluster, Program, WAIT_TIMEOUT, free_port, tool, until, until_async};
use types::{AccountId, ClusterId};

use crate::docs::example;

/// A host name that the documented configuration permits.
const PERMITTED: &str = "node1.conclave.example.com";
const SECRET_VALUE: &str = "canary-of-the-syslog-sink";

/// A running rsyslogd. Dropping it kills the process.
struct Rsyslog(Child);

impl Rsyslog {
    fn start(home: &Path, port: u16) -> Self {
        let root = tool("rsyslog").unwrap();
        let libraries = root.join(format!("usr/lib/{}-linux-gnu", std::env::consts::ARCH));
        let config = example("deploy/docs/operations/audit-sinks.md", "rsyslog", "text")
            .replace("/etc/rsyslog.d/tls", &home.display().to_string())
            .replace("/var/log", &home.display().to_string())
            .replace("port=\"6514\"", &format!("address=\"127.0.0.1\" port=\"{port}\""));
        fs::write(home.join("rsyslog.conf"), config).unwrap();
        let program = Program::new(root.join("usr/sbin/rsyslogd"), home)
            .args(["-n", "-iNONE", "-f"])
            .args([home.join("rsyslog.conf")])
            .envs([("RSYSLOG_MODDIR", libraries.join("rsyslog/")), ("LD_LIBRARY_PATH", libraries)]);
        let mut server = Self(program.command().stdin(Stdio::null()).spawn().unwrap());
        until("rsyslog to listen", WAIT_TIMEOUT, || {
            anyhow::ensure!(server.0.try_wait()?.is_none(), "rsyslog has exited");
            Ok(TcpStream::connect((Ipv4Addr::LOCALHOST, port)).ok())
        })
        .unwrap();
        server
    }

    fn stop(mut self) {
        signal(self.0.id(), Signal::TERM);
        self.0.wait().unwrap();
    }
}

impl Drop for Rsyslog {
    fn drop(&mut self) {
        // The process may have exited already.
        let _killed = self.0.kill();
        let _status = self.0.wait();
    }
}

/// Replaces a file atomically, because a node may read it at any time.
fn write_private(path: &Path, text: &str) {
    let temporary = path.with_extension("new");
    fs::write(&temporary, text).unwrap();
    fs::set_permissions(&temporary, fs::Permissions::from_mode(0o600)).unwrap();
    fs::rename(temporary, path).unwrap();
}

/// Writes the certificate and key that the node presents.
fn issue_client(ca: &CertificateAuthority, name: &str, home: &Path) {
    let identity = ClientIdentity::root(ClusterId([7; 16]), AccountId::from_number(1).unwrap());
    let issued = ca.issue_client(identity.uri(), name, SystemTime::now()).unwrap();
    write_private(&home.join("client.key"), issued.key.expose_secret());
    write_private(&home.join("client.pem"), &issued.certificate);
}

/// Creates a secret and reads it ten times.
async fn send_requests(cluster: &Cluster, name: &str) {
    let root = cluster.signed(1).unwrap();
    cluster.conclave(["secret", "create", name]).stdin(SECRET_VALUE).run().unwrap().success().unwrap();
    for _ in 0..10 {
        root.call("GetSecretValue", &json!({"SecretId": name})).await.unwrap();
    }
}

async fn lag(cluster: &Cluster) -> anyhow::Result<u64> {
    let (_, metrics) = cluster.get(1, "/metrics").await?;
    let value = metrics.lines().find_map(|line| line.strip_prefix("conclave_audit_sink_lag_records{sink=\"syslog\"} "));
    Ok(value.unwrap().parse()?)
}

/// Parses the complete lines that rsyslog has written.
fn received(home: &Path) -> Vec<Value> {
    let text = fs::read_to_string(home.join("conclave-audit.json")).unwrap_or_default();
    assert!(!text.contains(SECRET_VALUE));
    let lines = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
    lines.map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn event_ids(records: &[Value]) -> BTreeSet<String> {
    records.iter().map(|record| record["eventID"].as_str().unwrap().to_owned()).collect()
}

/// Waits until rsyslog has every record that the file sink has, including the ten reads of the secret `newest`.
fn until_all_arrived(home: &Path, newest: &str) {
    until("every record to reach rsyslog", WAIT_TIMEOUT, || {
        let text = fs::read_to_string(home.join("reference.json"))?;
        let all: Vec<Value> = text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
        let is_read = |record: &&Value| {
            record["eventName"] == "GetSecretValue" && record["requestParameters"]["secretId"] == newest
        };
        let is_complete = all.iter().filter(is_read).count() >= 10;
        Ok((is_complete && event_ids(&all).is_subset(&event_ids(&received(home)))).then_some(()))
    })
    .unwrap();
}

/// Writes the server's certificate. Returns its CA, and the settings of a sink that sends to the server.
fn configure(home: &Path, port: u16) -> (CertificateAuthority, String) {
    let dir = home.display();
    let ca = CertificateAuthority::create("syslog", SystemTime::now()).unwrap();
    let server = ca.issue_server(&["127.0.0.1".to_owned()], SystemTime::now()).unwrap();
    write_private(&home.join("ca.pem"), ca.to_pem().0);
    write_private(&home.join("server.pem"), &server.certificate);
    write_private(&home.join("server.key"), server.key.expose_secret());
    let syslog = format!(
        "{{ address = '127.0.0.1:{port}', ca = '{dir}/ca.pem', certificate = '{dir}/client.pem', \
         key = '{dir}/client.key', max_message_bytes = 262144 }}"
    );
    (ca, syslog)
}

#[ignore = "cluster, rsyslog"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rsyslog_receives_the_backlog_of_a_removed_node() {
    let directory = tempfile::tempdir().unwrap();
    let port = free_port().unwrap();
    let home = directory.path();
    let (ca, syslog) = configure(home, port);
    issue_client(&ca, PERMITTED, home);
    let cluster = Cluster::start_with(3, &[("CONCLAVE_AUDIT_SYSLOG", &syslog)]).unwrap();
    send_requests(&cluster, "stranded").await;
    let peer = [("CONCLAVE_ENDPOINTS", cluster.node(2).unwrap().client_addr)];
    let at_peer = |command: &str| cluster.conclave(command.split(' ')).envs(peer.clone()).run();
    until("node 1's records to be anchored and copied", WAIT_TIMEOUT, || {
        let is_anchored = at_peer("audit anchors")?.stdout.lines().any(|line| line.split(' ').nth(2) == Some("1"));
        let reads = at_peer("audit lookup --event GetSecretValue --output json")?.stdout;
        Ok((is_anchored && reads.matches("eventID").count() >= 10).then_some(()))
    })
    .unwrap();

    cluster.kill_9(&[1]).unwrap();
    cluster.leader(Some(1)).await.unwrap();
    at_peer("cluster remove-node 1 --yes").unwrap().success().unwrap();
    let _rsyslog = Rsyslog::start(home, port);
    until("node 1's reads to reach rsyslog", WAIT_TIMEOUT, || {
        let mut reads = received(home);
        reads.retain(|record| record["eventName"] == "GetSecretValue");
        Ok((event_ids(&reads).len() >= 10).then_some(()))
    })
    .unwrap();
}

#[ignore = "cluster, rsyslog"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rsyslog_receives_every_record_across_restarts() {
    let directory = tempfile::tempdir().unwrap();
    let port = free_port().unwrap();
    let home = directory.path();
    let dir = directory.path().display();
    let (ca, syslog) = configure(home, port);
    issue_client(&ca, "intruder.example.com", home);
    let rsyslog = Rsyslog::start(home, port);
    let file = format!("{{ path = '{dir}/reference.json' }}");
    let cluster =
        Cluster::start_with(1, &[("CONCLAVE_AUDIT_SYSLOG", &syslog), ("CONCLAVE_AUDIT_FILE", &file)]).unwrap();

    // rsyslog rejects the certificate name only after the handshake, by which time the node's writes already succeed.
    send_requests(&cluster, "rejected").await;
    let log = cluster.node(1).unwrap().log;
    until("the rejection to be logged", WAIT_TIMEOUT, || {
        Ok(fs::read_to_string(&log)?.contains("audit sink failed").then_some(()))
    })
    .unwrap();
    until_async("the lag to show the rejected records", WAIT_TIMEOUT, async || {
        Ok((lag(&cluster).await? > 10).then_some(()))
    })
    .await
    .unwrap();
    assert_eq!(received(home), Vec::<Value>::new());
    issue_client(&ca, PERMITTED, home);
    until_all_arrived(home, "rejected");

    send_requests(&cluster, "before-stop").await;
    rsyslog.stop();
    send_requests(&cluster, "while-stopped").await;
    let rsyslog = Rsyslog::start(home, port);
    until_all_arrived(home, "while-stopped");

    // The kernel buffers these records, but the server never reads them. Then both sides crash.
    signal(rsyslog.0.id(), Signal::STOP);
    send_requests(&cluster, "while-hanging").await;
    until("the file sink to have the reads", WAIT_TIMEOUT, || {
        let text = fs::read_to_string(home.join("reference.json"))?;
        Ok((text.lines().filter(|line| line.contains("while-hanging")).count() > 10).then_some(()))
    })
    .unwrap();
    cluster.kill_9(&[1]).unwrap();
    drop(rsyslog);
    let _rsyslog = Rsyslog::start(home, port);
    cluster.restart(1).unwrap();
    cluster.settled().await.unwrap();
    until_all_arrived(home, "while-hanging");

    // On a graceful shutdown, the node waits for rsyslog to confirm all records.
    let node = cluster.node(1).unwrap();
    signal(node.pid, Signal::TERM);
    until("the cursors of both sinks to agree", WAIT_TIMEOUT, || {
        let cursor = |sink: &str| fs::read_to_string(node.data_dir.join(format!("audit/sent-{sink}"))).ok();
        Ok((cursor("syslog").is_some() && cursor("syslog") == cursor("file")).then_some(()))
    })
    .unwrap();
}
