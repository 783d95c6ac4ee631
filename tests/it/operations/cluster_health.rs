//! Injects real faults, and checks that `conclave cluster health` names each one and that its fix clears it.

use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::anyhow;
use net::pki::{CertificateAndKey, CertificateAuthority, PrivateKeyPem};
use serde_json::Value;
use testkit::webhook::REJECTED;
use testkit::{Cluster, Program, SmallDisk, Strace, WAIT_TIMEOUT, Webhook, until, until_async};

use crate::support::joined_cluster::JoinedCluster;
use crate::support::restored_node::Restored;

const DAY: Duration = Duration::from_hours(24);

fn health(cluster: &Cluster) -> Program {
    cluster.conclave(["cluster", "health", "--output", "json"])
}

/// Returns the command with node `id` as its only endpoint.
fn health_at(cluster: &Cluster, id: u64) -> Program {
    health(cluster).args(["--endpoints", &cluster.node(id).unwrap().client_addr])
}

/// Makes a command authenticate with an access key instead of root's certificate.
fn signed_with(program: Program, id: &str, secret: &str) -> Program {
    let program = program.envs([("CONCLAVE_CERT", ""), ("CONCLAVE_KEY", "")]);
    program.envs([("AWS_ACCESS_KEY_ID", id), ("AWS_SECRET_ACCESS_KEY", secret)])
}

/// Runs the command once, and checks that its exit code matches its findings.
fn findings(health: &Program) -> Vec<Value> {
    let output = health.run().unwrap();
    let report: Value = serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{}", output.stderr));
    let findings = report["findings"].as_array().unwrap().clone();
    let healthy = findings.iter().all(|finding| finding["severity"] != "problem");
    assert_eq!((output.code, report["healthy"].as_bool()), (Some(i32::from(!healthy)), Some(healthy)), "{report}");
    findings
}

fn wait_for<T>(what: &str, health: &Program, select: impl Fn(&[Value]) -> Option<T>) -> T {
    let mut last = Vec::new();
    let selected = until(what, WAIT_TIMEOUT, || {
        last = findings(health);
        Ok(select(&last))
    });
    selected.map_err(|error| anyhow!("{error}: {last:#?}")).unwrap()
}

/// Waits for a problem and returns it.
fn problem(health: &Program, check: &str, node: Option<u64>) -> Value {
    let matches = |it: &&Value| it["severity"] == "problem" && it["check"] == check && it["node"].as_u64() == node;
    wait_for(&format!("the problem `{check}`"), health, |findings| findings.iter().find(matches).cloned())
}

fn until_healthy(health: &Program) {
    wait_for("no problems", health, |findings| findings.iter().all(|it| it["severity"] != "problem").then_some(()));
}

/// Returns a shell command that runs a finding's `conclave` command, with its placeholders replaced.
fn fix(cluster: &Cluster, finding: &Value, placeholders: &[(&str, &Path)]) -> Program {
    let mut command = finding["command"].as_str().unwrap().to_owned();
    for (placeholder, path) in placeholders {
        command = command.replace(placeholder, &path.display().to_string());
    }
    let path = format!("{}:/usr/bin:/bin", cluster.provision().binary().parent().unwrap().display());
    cluster.program("/bin/sh").envs([("PATH", path)]).in_directory(cluster.dir()).args(["-c", &command])
}

fn succeed(program: Program) -> String {
    program.run().unwrap().success().unwrap()
}

async fn leader_and_followers(cluster: &Cluster) -> [u64; 3] {
    let leader = cluster.leader(None).await.unwrap();
    [leader, leader % 3 + 1, (leader + 1) % 3 + 1]
}

async fn until_metric(cluster: &Cluster, id: u64, line: &str) {
    let look = async || Ok(cluster.get(id, "/metrics").await?.1.contains(line).then_some(()));
    until_async(line, WAIT_TIMEOUT, look).await.unwrap();
}

#[ignore = "needs `cargo xtask test`"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_and_sealed_nodes() {
    let cluster = Cluster::start_with(3, &[("CONCLAVE_KEYS_PEER_UNSEAL", "false")]).unwrap();
    let all = health(&cluster);
    succeed(all.clone());

    // A crashed node.
    cluster.kill_9(&[3]).unwrap();
    let down = problem(&all, "node-down", Some(3));
    assert!(down["action"].as_str().unwrap().contains("`conclave cluster replace-node 3 --host 127.0.0.1`"), "{down}");
    problem(&all, "fault-tolerance", None);
    until_metric(&cluster, 1, "\nconclave_health_problems{check=\"node-down\"} 1\n").await;

    // A lost quorum.
    cluster.kill_9(&[2]).unwrap();
    problem(&all, "quorum", None);
    problem(&all, "node-down", Some(2));
    until("the status to report no leader", WAIT_TIMEOUT, || {
        Ok(cluster.conclave(["cluster", "status"]).run()?.stdout.contains("conclave cluster health").then_some(()))
    })
    .unwrap();

    // No running node.
    cluster.kill_9(&[1]).unwrap();
    let checks: Vec<Value> = findings(&all).iter().map(|finding| finding["check"].clone()).collect();
    assert_eq!(checks, ["quorum", "node-down", "node-down", "node-down"]);
    cluster.restart_all(&[1, 2, 3]).unwrap();
    until_healthy(&all);

    // A node without its keyfile, which is also the only endpoint.
    let (keyfile, aside) = (cluster.dir().join("nodes/2/root.keyfile"), cluster.dir().join("aside"));
    cluster.kill_9(&[2]).unwrap();
    fs::rename(&keyfile, &aside).unwrap();
    let mut restart = cluster.restart_command(2).command().spawn().unwrap();
    problem(&health_at(&cluster, 2), "sealed", Some(2));
    problem(&health_at(&cluster, 2), "fault-tolerance", None);
    fs::rename(&aside, &keyfile).unwrap();
    until_healthy(&all);
    restart.wait().unwrap();

    // A sealed cluster.
    succeed(cluster.conclave(["operator", "seal", "--yes"]));
    let [sealed, ..] = [1, 2, 3].map(|id| problem(&all, "sealed", Some(id)));
    succeed(fix(&cluster, &sealed, &[]));
    until_healthy(&all);
}

#[ignore = "needs `cargo xtask test`"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_and_partitioned_nodes() {
    let (cluster, links) = Cluster::with_links(3).await.unwrap();
    let all = health(&cluster);

    // A frozen leader.
    let [leader, ..] = leader_and_followers(&cluster).await;
    cluster.pause(leader).unwrap();
    problem(&all, "node-down", Some(leader));
    cluster.resume(leader).unwrap();
    until_healthy(&all);

    // A broken link to the leader, as the third node sees it.
    let [leader, cut_off, third] = leader_and_followers(&cluster).await;
    links.cut(leader, cut_off);
    links.cut(cut_off, leader);
    let is_network_problem = |it: &Value| it["check"] == "network" && it["severity"] == "problem";
    wait_for("a network problem", &health_at(&cluster, third), |it| it.iter().any(is_network_problem).then_some(()));

    // An isolated node. Its own view must not hide the majority's.
    links.isolate(cut_off);
    problem(&health_at(&cluster, cut_off), "quorum", None);
    problem(&all, "node-down", Some(cut_off));
    links.heal_all();
    until_healthy(&all);
}

#[ignore = "needs `cargo xtask test`"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn audit_trail_and_sink() {
    let home = tempfile::tempdir().unwrap();
    let (logs, aside) = (home.path().join("logs"), home.path().join("aside"));
    fs::create_dir(&logs).unwrap();
    let sink = format!("{{ path = '{}' }}", logs.join("audit.json").display());
    let cluster = Cluster::start_with(1, &[("CONCLAVE_AUDIT_FILE", &sink)]).unwrap();
    let all = health(&cluster);

    // A sink whose directory has disappeared.
    fs::rename(&logs, &aside).unwrap();
    problem(&all, "audit-sink", Some(1));
    fs::rename(&aside, &logs).unwrap();
    until_healthy(&all);

    // A trail that cannot be opened. A dangling link stops even root.
    let trail = cluster.node(1).unwrap().data_dir.join("audit");
    let (aside, target) = (cluster.dir().join("aside"), cluster.dir().join("target"));
    cluster.kill_9(&[1]).unwrap();
    fs::rename(&trail, &aside).unwrap();
    std::os::unix::fs::symlink(&target, &trail).unwrap();
    let mut restart = cluster.restart_command(1).command().spawn().unwrap();
    problem(&all, "audit-trail", Some(1));
    fs::rename(&aside, &target).unwrap();
    until_healthy(&all);
    restart.wait().unwrap();
}

#[ignore = "needs `cargo xtask test`"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_and_restore() {
    let (cluster, home) = (Cluster::start(1).unwrap(), tempfile::tempdir().unwrap());
    let (all, destination) = (health(&cluster), home.path().join("backups"));
    let unscheduled = findings(&all).into_iter().find(|finding| finding["check"] == "backup-schedule").unwrap();
    let set_schedule = fix(&cluster, &unscheduled, &[("DIR", &destination)]);

    // A destination that is not a directory.
    fs::write(&destination, "").unwrap();
    succeed(set_schedule.clone());
    succeed(fix(&cluster, &problem(&all, "backup", None), &[]));
    fs::remove_file(&destination).unwrap();
    fs::create_dir(&destination).unwrap();
    succeed(set_schedule);
    succeed(all.clone());
    let name = until("a backup", WAIT_TIMEOUT, || {
        let listed = fs::read_dir(&destination)?.flatten().map(|entry| entry.path());
        let status = cluster.conclave(["cluster", "status", "--output", "json"]).run()?.json()?;
        Ok(listed.filter(|path| path.is_file()).max().filter(|_| status["backups"]["last"].is_string()))
    });
    let backup = name.unwrap();

    // A backup that was damaged after it was verified.
    let content = fs::read(&backup).unwrap();
    fs::write(&backup, "overwritten").unwrap();
    problem(&all, "backup-destination", Some(1));
    fs::write(&backup, content).unwrap();
    until_healthy(&all);

    // A restored cluster that has not been resumed.
    cluster.kill_9(&[1]).unwrap();
    let mut restored = Restored::new(&cluster);
    succeed(restored.restore(&backup, &restored.keyfile()));
    restored.start();
    let all = restored.redirect(all);
    succeed(restored.redirect(fix(&cluster, &problem(&all, "resume", None), &[])));
    until_healthy(&all);
}

#[ignore = "needs `cargo xtask test`"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expiring_certificates() {
    let cluster = Cluster::start(1).unwrap();
    let (all, operator, now) = (health(&cluster), cluster.dir().join("operator"), SystemTime::now());
    let read = |name: &str| fs::read_to_string(operator.join(name)).unwrap();
    let write = |directory: &Path, name: &str, pair: &CertificateAndKey| {
        fs::write(directory.join(name).with_extension("key"), pair.key.expose_secret()).unwrap();
        fs::write(directory.join(name).with_extension("pem"), &pair.certificate).unwrap();
    };
    let authority = |days: u32| {
        let (key, bundle) = (read("client-ca.key"), net::pki::certificates(&read("client-ca.pem")).unwrap());
        let open = |pem: &String| CertificateAuthority::from_pem(pem, PrivateKeyPem::new(key.clone())).ok();
        bundle.iter().find_map(open).unwrap().with_leaf_validity(days * DAY)
    };

    // Root's certificate, with five days left.
    let root = net::ClientIdentity::from_pem(&read("root.pem")).unwrap();
    write(&operator, "root", &authority(5).issue_client(root.uri(), "root", now).unwrap());
    succeed(fix(&cluster, &problem(&all, "root-certificate", None), &[("OPERATOR_DIR", &operator)]));
    for name in ["root.pem", "root.key"] {
        fs::copy(cluster.dir().join("renewed").join(name), operator.join(name)).unwrap();
    }
    assert!(findings(&all).iter().all(|finding| finding["check"] != "root-certificate"));

    // A server certificate from the site's own CA, with five days left.
    let (certificate, key) = {
        let site = CertificateAuthority::create("site", now).unwrap();
        let (certificate, key) = site.to_pem();
        (certificate.to_owned(), key.expose_secret().to_owned())
    };
    let bundle = cluster.dir().join("bundle.pem");
    fs::write(&bundle, fs::read_to_string(cluster.variable("CONCLAVE_CA").unwrap()).unwrap() + &certificate).unwrap();
    let all = all.envs([("CONCLAVE_CA", &bundle)]);
    let install = |days: u32| {
        let site = CertificateAuthority::from_pem(&certificate, PrivateKeyPem::new(key.clone())).unwrap();
        let pair = site.with_leaf_validity(days * DAY).issue_server(&["127.0.0.1".to_owned()], now).unwrap();
        write(&cluster.dir().join("nodes/1/tls"), "server", &pair);
        testkit::process::signal(cluster.node(1).unwrap().pid, rustix::process::Signal::HUP);
    };
    install(5);
    assert_eq!(problem(&all, "certificate", Some(1))["command"], "systemctl reload conclave");
    install(365);
    until_healthy(&all);
}

#[ignore = "needs `cargo xtask test`"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn undelivered_alarm() {
    let webhook = Webhook::start().await.unwrap();
    let cluster = webhook.cluster(1).unwrap();
    let (all, root) = (health(&cluster), cluster.signed(1).unwrap());
    let topic = root.subscribe("private-topic", &webhook.url("/"), &[]).await.unwrap();
    let alarm = [
        ("AlarmName", "private-alarm"),
        ("AlarmRule", "FALSE"),
        ("AlarmActions.member.1", &topic),
        ("OKActions.member.1", &topic),
    ];
    root.cloudwatch("PutCompositeAlarm", &alarm).await.unwrap().success().unwrap();
    let set_state = async |state: &str, reason: &str| {
        let parameters = [("AlarmName", "private-alarm"), ("StateValue", state), ("StateReason", reason)];
        root.cloudwatch("SetAlarmState", &parameters).await.unwrap().success().unwrap();
    };
    until_async("the first notification", WAIT_TIMEOUT, async || Ok(webhook.received("/").pop())).await.unwrap();

    set_state("ALARM", REJECTED).await;
    let finding = tokio::task::block_in_place(|| problem(&all, "alarms", None));
    assert!(!finding.to_string().contains("private"), "{finding}");
    set_state("OK", "the receiver is repaired").await;
    tokio::task::block_in_place(|| until_healthy(&all));

    // A tenant's failure is only a warning, and the tenant cannot run the checks.
    let key = cluster.conclave(["account", "create", "tenant", "--output", "json"]).run().unwrap().json().unwrap();
    let [id, secret] = ["access_key_id", "secret_access_key"].map(|field| key[field].as_str().unwrap());
    let missing = format!("arn:aws:sns:us-east-1:{}:missing", key["account_id"].as_str().unwrap());
    let alarm = [("AlarmName", "a"), ("AlarmRule", "TRUE"), ("AlarmActions.member.1", &missing)];
    root.with_key(id, secret).cloudwatch("PutCompositeAlarm", &alarm).await.unwrap().success().unwrap();
    let finding = wait_for("a warning", &all, |findings| findings.iter().find(|it| it["check"] == "alarms").cloned());
    assert_eq!(finding["severity"], "warning");
    let denied = signed_with(all, id, secret).run().unwrap();
    assert!(denied.stdout.is_empty() && denied.stderr.contains("AccessDenied"), "{}", denied.stderr);
}

#[ignore = "needs `cargo xtask test`"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn skewed_cluster_time_is_repaired() {
    let cluster = Cluster::start(1).unwrap();
    cluster.kill_9(&[1]).unwrap();
    succeed(cluster.restart_command(1).envs(cluster.provision().clock_offset_env(2).unwrap()));
    until_healthy(&health(&cluster));
    succeed(cluster.conclave(["cluster", "set-quota", "tags-per-secret", "7"]));
    // With a checkpoint, the node finds the wrong time at startup. Without this file, it cannot tell that it was a jump.
    succeed(cluster.conclave(["cluster", "snapshot"]));
    cluster.kill_9(&[1]).unwrap();
    let _may_be_absent = fs::remove_file(cluster.node(1).unwrap().data_dir.join("clock"));
    cluster.restart(1).unwrap();
    let finding = problem(&health(&cluster), "clock", None);
    succeed(fix(&cluster, &finding, &[]));
    until_healthy(&health(&cluster));
}

#[ignore = "needs `cargo xtask test`"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn skewed_clock() {
    let cluster = Cluster::start(3).unwrap();
    let [_, skewed, _] = leader_and_followers(&cluster).await;
    cluster.kill_9(&[skewed]).unwrap();
    let offset = cluster.provision().clock_offset_env(1).unwrap();
    succeed(cluster.restart_command(skewed).envs(offset).envs([("FAKETIME", "+30")]));
    for id in [1, 2, 3] {
        problem(&health_at(&cluster, id), "clock", Some(skewed));
    }
    cluster.kill_9(&[skewed]).unwrap();
    cluster.restart(skewed).unwrap();
    until_healthy(&health(&cluster));
}

#[ignore = "needs `cargo xtask test`"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn filling_disk() {
    let cluster = Cluster::start(1).unwrap();
    cluster.kill_9(&[1]).unwrap();
    let disk = SmallDisk::mount_over(&cluster.node(1).unwrap().data_dir, 480 << 20).unwrap();
    cluster.restart(1).unwrap();
    until_healthy(&health(&cluster));
    disk.fill(200 << 20).unwrap();
    problem(&health(&cluster), "disk", Some(1));
    disk.free().unwrap();
    until_healthy(&health(&cluster));
}

#[ignore = "needs `cargo xtask test`"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hanging_follower() {
    let cluster = Cluster::start(3).unwrap();
    let [leader, slow, _] = leader_and_followers(&cluster).await;
    let (strace, pid) = (cluster.provision().strace().unwrap(), cluster.node(slow).unwrap().pid);
    let hang = Strace::attach(strace, pid, &["fdatasync"], &["-e", "inject=fdatasync:delay_enter=600s"]).unwrap();
    let endpoint = [("CONCLAVE_ENDPOINTS", cluster.node(leader).unwrap().client_addr)];
    for name in ["a", "b"] {
        succeed(cluster.conclave(["secret", "create", name]).envs(endpoint.clone()).stdin("value"));
    }
    problem(&health_at(&cluster, leader), "lag", Some(slow));
    drop(hang);
    until_healthy(&health(&cluster));
}

#[ignore = "needs `cargo xtask test`"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unauthorized_callers_learn_nothing() {
    let cluster = Cluster::start(2).unwrap();
    let (operator, out) = (cluster.dir().join("operator"), cluster.dir().join("unbound"));
    let issue = cluster.conclave(["operator", "issue-client", "--uri", "spiffe://corp/unbound", "--dir"]);
    succeed(issue.args([&operator]).args(["--out"]).args([&out]));
    let unbound = [("CONCLAVE_CERT", out.join("client.pem")), ("CONCLAVE_KEY", out.join("client.key"))];
    let root = cluster.signed(1).unwrap();
    root.iam("CreateUser", &[("UserName", "anna")]).await.unwrap();
    let key = root.iam("CreateAccessKey", &[("UserName", "anna")]).await.unwrap();
    let (id, secret) = (key.element("AccessKeyId").unwrap(), key.element("SecretAccessKey").unwrap());
    let at_first = || health_at(&cluster, 1);
    let callers =
        [(at_first().envs(unbound), "UnrecognizedClient"), (signed_with(at_first(), id, secret), "AccessDenied")];
    for has_quorum in [true, false] {
        if !has_quorum {
            cluster.kill_9(&[2]).unwrap();
            problem(&at_first(), "quorum", None);
        }
        for (caller, error) in &callers {
            let output = caller.run().unwrap();
            assert_eq!((output.code, output.stdout.as_str()), (Some(1), ""), "{}", output.stderr);
            assert!(output.stderr.contains(error), "{}", output.stderr);
        }
    }
}

#[ignore = "needs `cargo xtask test`"]
#[test]
fn new_cluster_and_lost_disk() {
    let mut cluster = JoinedCluster::start(3);
    let destination = cluster.path().join("backups");
    fs::create_dir(&destination).unwrap();
    let schedule = cluster.conclave(["backup", "schedule", "set", "--full", "cron(0 2 * * ? *)", "--every", "5m"]);
    succeed(schedule.args(["--to"]).args([destination]));
    let all = cluster.conclave(["cluster", "health", "--output", "json"]);
    succeed(all.clone());

    cluster.take_machine(3).destroy();
    let down = problem(&all, "node-down", Some(3));
    let replace: Vec<&str> = down["action"].as_str().unwrap().split('`').nth(1).unwrap().split(' ').skip(1).collect();
    let (machine, token) = (cluster.new_machine(), cluster.json(&replace));
    succeed(cluster.join(&machine, token["token"].as_str().unwrap()));
    let join = wait_for("the join", &all, |findings| findings.iter().find(|it| it["check"] == "join").cloned());
    assert_eq!(join["severity"], "warning");
    let id = join["node"].as_u64().unwrap();
    cluster.put_machine(id, machine);
    cluster.start_node(id);
    let is_settled = |it: &Value| it["severity"] != "problem" && it["check"] != "join";
    wait_for("the replacement", &all, |findings| findings.iter().all(is_settled).then_some(()));
}
