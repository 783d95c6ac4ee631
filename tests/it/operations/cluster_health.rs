//! Injects real faults, and checks that `conclave cluster health` names each one and that its fix clears it.

use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::anyhow;
use net::pki::{CertificateAndKey, CertificateAuthority, PrivateKeyPem};
use serde_json::Value;
use testkit::webhook::REJECTED;
use testkit::{Cluster, Program, SmallDisk, Strace, WAIT_TIMEOUT, Webhook, until, until_async};

use crate::support::health::{Health, NO_ARGUMENTS, findings, succeed};
use crate::support::joined_cluster::JoinedCluster;
use crate::support::operator_login::log_in_as_operator;
use crate::support::restored_node::Restored;
use crate::support::server::Running;

const DAY: Duration = Duration::from_hours(24);

fn health(cluster: &Cluster) -> Program {
    cluster.conclave(["cluster", "health", "--output", "json"])
}

/// Returns the command with node `id` as its only endpoint.
fn health_at(cluster: &Cluster, id: u64) -> Program {
    health(cluster).args(["--endpoints", &cluster.node(id).unwrap().client_addr])
}

/// Makes a command authenticate with an access key instead of root's certificate.
pub(crate) fn signed_with(program: Program, id: &str, secret: &str) -> Program {
    let program = program.envs([("CONCLAVE_CERT", ""), ("CONCLAVE_KEY", "")]);
    program.envs([("AWS_ACCESS_KEY_ID", id), ("AWS_SECRET_ACCESS_KEY", secret)])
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

async fn leader_and_followers(cluster: &Cluster) -> [u64; 3] {
    let leader = cluster.leader(None).await.unwrap();
    [leader, leader % 3 + 1, (leader + 1) % 3 + 1]
}

async fn until_metric(cluster: &Cluster, id: u64, line: &str) {
    let look = async || Ok(cluster.get(id, "/metrics").await?.1.contains(line).then_some(()));
    until_async(line, WAIT_TIMEOUT, look).await.unwrap();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_and_sealed_nodes() {
    let cluster = Cluster::start_with(3, &[("CONCLAVE_KEYS_PEER_UNSEAL", "false")]).unwrap();
    let all = health(&cluster);
    succeed(all.clone());

    // This login names only node 3, and learns of the others.
    let home = tempfile::tempdir().unwrap();
    let operator = log_in_as_operator(&cluster, home.path(), &cluster.node(3).unwrap().client_addr);
    let as_operator = |arguments: [&str; 2]| succeed(operator.clone().args(arguments));
    as_operator(["cluster", "status"]);

    // A crashed node.
    cluster.kill_9(&[3]).unwrap();
    as_operator(["cluster", "quotas"]);
    let down = problem(&all, "node-down", Some(3));
    assert!(down["action"].as_str().unwrap().contains("`conclave cluster replace-node 3 --host 127.0.0.1`"), "{down}");
    assert!(down["command"].as_str().unwrap().ends_with(" restart-node 3"), "{down}");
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
    // With a CA file elsewhere, the command cannot tell that this is a development cluster.
    let ca = cluster.dir().join("copied-ca.pem");
    fs::copy(cluster.variable("CONCLAVE_CA").unwrap(), &ca).unwrap();
    let installed = Health(cluster.conclave(NO_ARGUMENTS).envs([("CONCLAVE_CA", &ca)]));
    let silent = installed.expect("node-down", "the node at");
    silent.printed("endpoints", "systemctl start conclave").emulate(|| cluster.restart_all(&[1, 2]).unwrap());
    silent.clears();
    let down = installed.expect("node-down", "Connection refused");
    down.printed("availability", "systemctl start conclave").emulate(|| cluster.restart(3).unwrap());
    down.clears();
    until_healthy(&all);

    // A node without its keyfile, which is also the only endpoint.
    let keyfile = cluster.dir().join("nodes/2/root.keyfile");
    let aside = cluster.dir().join("aside");
    cluster.kill_9(&[2]).unwrap();
    fs::rename(&keyfile, &aside).unwrap();
    let mut restart = cluster.restart_command(2).command().spawn().unwrap();
    problem(&health_at(&cluster, 2), "fault-tolerance", None);
    let sealed = Health::of(&cluster).expect("sealed", "root.keyfile");
    assert!(sealed.json["node"] == 2 && sealed.json["command"].is_null(), "{}", sealed.json);
    let summarized = Health(operator.clone()).expect("sealed", "its keyfile is missing");
    let status = as_operator(["operator", "seal-status"]);
    assert!(status.contains("node 1 is not sealed") && status.contains("2 is sealed: its keyfile"), "{status}");
    fs::rename(&aside, &keyfile).unwrap();
    summarized.clears();
    sealed.clears();
    until_healthy(&all);
    restart.wait().unwrap();

    // A sealed cluster.
    succeed(cluster.conclave(["operator", "seal", "--yes"]));
    let is_sealed = |it: &&Value| it["check"] == "sealed" && it["severity"] == "problem" && it["node"].is_u64();
    wait_for("three sealed nodes", &all, |found| (found.iter().filter(is_sealed).count() == 3).then_some(()));
    // The reason needs no session, because nobody can log in now.
    fs::remove_dir_all(home.path().join(".config/conclave/sessions")).unwrap();
    assert!(as_operator(["operator", "seal-status"]).contains("an operator has sealed"));
    let sealed = Health::of(&cluster).expect("sealed", "an operator has sealed");
    sealed.printed("sealed", "conclave operator unseal").run();
    sealed.clears();
    until_healthy(&all);
}

#[ignore = "cluster"]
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

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn audit_trail_and_sink() {
    let home = tempfile::tempdir().unwrap();
    let logs = home.path().join("logs");
    let aside = home.path().join("aside");
    fs::create_dir(&logs).unwrap();
    let sink = format!("{{ path = '{}' }}", logs.join("audit.json").display());
    let cluster = Cluster::start_with(1, &[("CONCLAVE_AUDIT_FILE", &sink)]).unwrap();
    let all = health(&cluster);

    // A sink whose directory has disappeared.
    fs::rename(&logs, &aside).unwrap();
    problem(&all, "audit-sink", Some(1));
    let failing = Health::of(&cluster).expect("audit-sink", "is failing");
    assert!(failing.printed("audit", "conclave cluster config get").run().contains("audit.json"));
    fs::rename(&aside, &logs).unwrap();
    failing.clears();
    until_healthy(&all);

    // A trail that cannot be opened. A dangling link stops even root.
    let trail = cluster.node(1).unwrap().data_dir.join("audit");
    let aside = cluster.dir().join("aside");
    let target = cluster.dir().join("target");
    cluster.kill_9(&[1]).unwrap();
    fs::rename(&trail, &aside).unwrap();
    std::os::unix::fs::symlink(&target, &trail).unwrap();
    let mut restart = cluster.restart_command(1).command().spawn().unwrap();
    problem(&all, "audit-trail", Some(1));
    fs::rename(&aside, &target).unwrap();
    until_healthy(&all);
    restart.wait().unwrap();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_and_restore() {
    let cluster = Cluster::start(1).unwrap();
    let home = tempfile::tempdir().unwrap();
    let all = health(&cluster);
    let destination = home.path().join("backups");
    let unscheduled = Health::of(&cluster).expect("backup-schedule", "");
    let printed =
        unscheduled.printed("backups", "conclave backup schedule set --to DIR --full 'cron(0 2 * * ? *)' --every 5m");
    let set_schedule = printed.with("DIR", &destination).program();

    // A destination that is not a directory.
    fs::write(&destination, "").unwrap();
    succeed(set_schedule.clone());
    unscheduled.clears();
    let failed = Health::of(&cluster).expect("backup", "reported an error");
    failed.printed("backups", "conclave backup schedule show").run();
    fs::remove_file(&destination).unwrap();
    fs::create_dir(&destination).unwrap();
    succeed(set_schedule);
    failed.clears();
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
    let damaged = Health::of(&cluster).expect("backup-destination", "");
    let listed = damaged.printed("backups", "conclave backup list").program().run().unwrap();
    assert!(format!("{listed:?}").contains(backup.file_name().unwrap().to_str().unwrap()), "{listed:?}");
    fs::write(&backup, content).unwrap();
    damaged.clears();
    until_healthy(&all);

    // A restored cluster that has not been resumed.
    cluster.kill_9(&[1]).unwrap();
    let mut restored = Restored::new(&cluster);
    succeed(restored.restore(&backup, &restored.keyfile()));
    restored.start();
    let all = restored.redirect(all);
    let paused = Health(restored.conclave(NO_ARGUMENTS)).expect("resume", "paused");
    paused.printed("replication", "conclave cluster resume").run();
    paused.clears();
    until_healthy(&all);
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expiring_certificates() {
    let cluster = Cluster::start(1).unwrap();
    let all = health(&cluster);
    let operator = cluster.dir().join("operator");
    let now = SystemTime::now();
    let read = |name: &str| fs::read_to_string(operator.join(name)).unwrap();
    let write = |directory: &Path, name: &str, pair: &CertificateAndKey| {
        fs::write(directory.join(name).with_extension("key"), pair.key.expose_secret()).unwrap();
        fs::write(directory.join(name).with_extension("pem"), &pair.certificate).unwrap();
    };
    let authority = |days: u32| {
        let key = read("client-ca.key");
        let bundle = net::pki::certificates(&read("client-ca.pem")).unwrap();
        let open = |pem: &String| CertificateAuthority::from_pem(pem, PrivateKeyPem::new(key.clone())).ok();
        bundle.iter().find_map(open).unwrap().with_leaf_validity(days * DAY)
    };

    // Root's certificate, with five days left.
    let root = net::ClientIdentity::from_pem(&read("root.pem")).unwrap();
    write(&operator, "root", &authority(5).issue_client(root.uri(), "root", now).unwrap());
    problem(&all, "root-certificate", None);
    let expiring = Health::of(&cluster).expect("root-certificate", "expires");
    let issue = expiring.printed("certificates", "conclave operator renew-root --dir OPERATOR_DIR");
    issue.with("OPERATOR_DIR", &operator).run();
    expiring.clears();

    // Another client's certificate, as the client itself and as root see it.
    let home = tempfile::tempdir().unwrap();
    let uri = "spiffe://corp/monitor";
    let policy = r#"{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]}"#;
    let iam = cluster.signed(1).unwrap();
    iam.iam("CreateUser", &[("UserName", "monitor")]).await.unwrap();
    iam.iam("PutUserPolicy", &[("UserName", "monitor"), ("PolicyName", "all"), ("PolicyDocument", policy)])
        .await
        .unwrap();
    succeed(cluster.conclave(["iam", "bind-certificate", "--user-name", "monitor", uri]));
    write(home.path(), "client", &authority(365).issue_client(uri, "monitor", now - 360 * DAY).unwrap());
    let own = [("CONCLAVE_CERT", "client.pem"), ("CONCLAVE_KEY", "client.key")];
    let monitor = Health(cluster.conclave(NO_ARGUMENTS).envs(own).in_directory(home.path()));
    let expiring = monitor.expect("client-certificate", "your client certificate");
    let seen = Health::of(&cluster).expect("client-certificate", "recently used");
    let list = seen.printed("certificates", "conclave cluster certificates").program();
    let reload = || testkit::process::signal(cluster.node(1).unwrap().pid, rustix::process::Signal::HUP);
    reload();
    until("the client to be listed", WAIT_TIMEOUT, || Ok(list.run()?.stdout.contains(uri).then_some(()))).unwrap();
    let issue =
        expiring.printed("certificates", "conclave operator issue-client --dir OPERATOR_DIR --uri URI --out renewed");
    issue.with("URI", uri).with("OPERATOR_DIR", &operator).run();
    for (_, name) in own {
        fs::copy(home.path().join("renewed").join(name), home.path().join(name)).unwrap();
    }
    expiring.clears();
    seen.clears();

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
    };
    install(5);
    reload();
    problem(&all, "certificate", Some(1));
    let expiring =
        Health(cluster.conclave(NO_ARGUMENTS).envs([("CONCLAVE_CA", &bundle)])).expect("certificate", "expires");
    install(365);
    expiring.printed("certificates", "systemctl reload conclave").emulate(reload);
    expiring.clears();
    until_healthy(&all);
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn undelivered_alarm() {
    let webhook = Webhook::start().await.unwrap();
    let cluster = webhook.cluster(1).unwrap();
    let all = health(&cluster);
    let root = cluster.signed(1).unwrap();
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
    let undelivered = Health::of(&cluster).expect("alarms", "was not delivered");
    assert!(undelivered.printed("alarms", "conclave alarm history --region {}").run().contains("private-alarm"));
    set_state("OK", "the receiver is repaired").await;
    undelivered.clears();
    tokio::task::block_in_place(|| until_healthy(&all));

    // A tenant's failure is only a warning, and the tenant cannot run the checks.
    let key = cluster.conclave(["account", "create", "tenant", "--output", "json"]).run().unwrap().json().unwrap();
    let [id, secret] = ["access_key_id", "secret_access_key"].map(|field| key[field].as_str().unwrap());
    let missing = format!("arn:aws:sns:us-east-1:{}:missing", key["account_id"].as_str().unwrap());
    let alarm = [("AlarmName", "a"), ("AlarmRule", "TRUE"), ("AlarmActions.member.1", &missing)];
    root.with_key(id, secret).cloudwatch("PutCompositeAlarm", &alarm).await.unwrap().success().unwrap();
    let failed = Health::of(&cluster).expect("alarms", "other accounts");
    assert_eq!(failed.json["severity"], "warning");
    failed.printed("alarms", "conclave cluster config get").run();
    succeed(signed_with(cluster.conclave(["alarm", "delete", "a", "--yes"]), id, secret));
    failed.clears();
    let denied = signed_with(all, id, secret).run().unwrap();
    assert!(denied.stdout.is_empty() && denied.stderr.contains("AccessDenied"), "{}", denied.stderr);
}

#[ignore = "cluster, faketime"]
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
    let future = Health::of(&cluster).expect("clock", "in the future");
    future.printed("time", "conclave cluster repair-time").run();
    future.clears();
    until_healthy(&health(&cluster));
}

#[ignore = "cluster, faketime"]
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
    let ahead = Health::of(&cluster).expect("clock", "ahead of the other nodes");
    ahead.printed("resources", "timedatectl set-ntp true").emulate(|| {
        cluster.kill_9(&[skewed]).unwrap();
        cluster.restart(skewed).unwrap();
    });
    ahead.clears();

    // The client's own clock. Without `FAKETIME`, the library reads the offset from a file.
    let file = cluster.dir().join("offset");
    fs::write(&file, "+300").unwrap();
    let preload = cluster.provision().clock_offset_env(0).unwrap().into_iter().filter(|(name, _)| *name != "FAKETIME");
    let client = cluster.conclave(NO_ARGUMENTS).envs(preload).envs([("FAKETIME_TIMESTAMP_FILE", &file)]);
    let own = Health(client).expect("clock", "this machine's clock");
    own.printed("resources", "timedatectl set-ntp true").emulate(|| fs::write(&file, "+0").unwrap());
    own.clears();
    until_healthy(&health(&cluster));
}

#[ignore = "cluster, mount"]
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

#[ignore = "cluster, mount"]
#[test]
fn filling_backup_destination() {
    let cluster = Cluster::start(1).unwrap();
    let share = tempfile::tempdir().unwrap();
    let disk = SmallDisk::mount_over(share.path(), 16 << 20).unwrap();
    succeed(cluster.conclave(["backup", "schedule", "set", "--every", "1h", "--to"]).args([share.path()]));
    let last_backup = || {
        let status = cluster.conclave(["cluster", "status", "--output", "json"]).run()?.json()?;
        Ok(status["backups"]["last"].is_string().then_some(()))
    };
    until("a backup", WAIT_TIMEOUT, last_backup).unwrap();

    disk.fill(0).unwrap();
    let full = Health::of(&cluster).expect("backup-destination", "cannot write");
    disk.free().unwrap();
    full.clears();
}

#[ignore = "cluster, strace"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hanging_follower() {
    let cluster = Cluster::start(3).unwrap();
    let [leader, slow, _] = leader_and_followers(&cluster).await;
    let strace = cluster.provision().strace().unwrap();
    let pid = cluster.node(slow).unwrap().pid;
    let hang = Strace::attach(strace, pid, &["fdatasync", "fsync"], &["-e", "inject=fdatasync,fsync:delay_enter=600s"])
        .unwrap();
    let endpoint = [("CONCLAVE_ENDPOINTS", cluster.node(leader).unwrap().client_addr)];
    // A node applies entries before they are synced, except for a new keyring, which then blocks all later ones.
    cluster.conclave(["operator", "rotate-barrier"]).envs(endpoint.clone()).run().unwrap();
    for name in ["a", "b"] {
        succeed(cluster.conclave(["secret", "create", name]).envs(endpoint.clone()).stdin("value"));
    }
    problem(&health_at(&cluster, leader), "lag", Some(slow));
    let lag = Health(cluster.conclave(NO_ARGUMENTS).envs(endpoint)).expect("lag", &format!("node {slow}"));
    let token = lag.printed("replication", "conclave cluster replace-node {} --host {}").run();
    let home = tempfile::tempdir().unwrap();
    let [client, peer] = [(); 2].map(|()| testkit::free_port().unwrap());
    let join = format!("join - --no-start --dir etc --data-dir data --bind 127.0.0.1 --client-port {client}");
    let join = cluster.conclave(join.split(' ')).args(["--peer-port", &peer.to_string(), "--keyfile"]);
    succeed(join.args([cluster.dir().join("operator/root.keyfile")]).in_directory(home.path()).stdin(token));
    let server = Program::new(cluster.provision().binary(), home.path()).args(["server", "--config"]);
    let _replacement = Running::start(&server.args([home.path().join("etc/conclave.toml")]), home.path());
    lag.clears();
    drop(hang);
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unauthorized_callers_learn_nothing() {
    let cluster = Cluster::start(2).unwrap();
    let operator = cluster.dir().join("operator");
    let out = cluster.dir().join("unbound");
    let issue = cluster.conclave(["operator", "issue-client", "--uri", "spiffe://corp/unbound", "--dir"]);
    succeed(issue.args([&operator]).args(["--out"]).args([&out]));
    let unbound = [("CONCLAVE_CERT", out.join("client.pem")), ("CONCLAVE_KEY", out.join("client.key"))];
    let root = cluster.signed(1).unwrap();
    root.iam("CreateUser", &[("UserName", "anna")]).await.unwrap();
    let key = root.iam("CreateAccessKey", &[("UserName", "anna")]).await.unwrap();
    let id = key.element("AccessKeyId").unwrap();
    let secret = key.element("SecretAccessKey").unwrap();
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

#[ignore = "cluster"]
#[test]
fn new_cluster_and_lost_disk() {
    let mut cluster = JoinedCluster::start(1);
    for (id, text) in [(2, "single voter"), (3, "2 voters")] {
        let voters = Health(cluster.conclave(NO_ARGUMENTS)).expect("voters", text);
        let create = voters.printed("availability", "conclave cluster join-token create --host HOST");
        cluster.join_and_start(cluster.new_machine(), &(id, create.with("HOST", "127.0.0.1").run()));
        cluster.wait_for_join(id, "joined");
        voters.clears();
    }
    let destination = cluster.path().join("backups");
    fs::create_dir(&destination).unwrap();
    let schedule = cluster.conclave(["backup", "schedule", "set", "--full", "cron(0 2 * * ? *)", "--every", "5m"]);
    succeed(schedule.args(["--to"]).args([destination]));
    let all = cluster.conclave(["cluster", "health", "--output", "json"]);
    succeed(all.clone());

    cluster.take_machine(3).destroy();
    let health = Health(cluster.conclave(NO_ARGUMENTS));
    problem(&all, "fault-tolerance", None);
    let down = health.expect("node-down", "node 3");
    let replace = down.printed("availability", "conclave cluster replace-node {} --host {}").program();

    // The first replacement never starts.
    succeed(cluster.join(&cluster.new_machine(), &succeed(replace.clone())));
    let join = health.expect("join", "node 4");
    assert_eq!(join.json["severity"], "warning");
    join.printed("joins", "conclave cluster join-token revoke {}").run();
    join.clears();

    cluster.join_and_start(cluster.new_machine(), &(5, succeed(replace)));
    down.clears();
    let is_settled = |it: &Value| it["severity"] != "problem" && it["check"] != "join";
    wait_for("the replacement", &all, |findings| findings.iter().all(is_settled).then_some(()));
}
