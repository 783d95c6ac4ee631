//! A restore from a backup recovers the cluster's secrets and clients, and keeps revoked credentials revoked.

use std::fs;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;
use tempfile::TempDir;
use testkit::s3_server::{BUCKET, PROFILE};
use testkit::{Cluster, SignedClient, StoreServer, WAIT_TIMEOUT, scaled, until};

use crate::operations::backup::files;
use crate::support::bulk;
use crate::support::pod::ServiceAccount;
use crate::support::restored_node::Restored;
use crate::support::server::{Running, server};
use crate::support::virtual_address::VirtualAddress;

/// The number of users, each with an access key and a session.
const USERS: usize = 4;
/// The number of times that a restore is killed.
const KILLS: usize = 3;
/// The maximum delay before a restore is killed.
const MAX_KILL_DELAY_MS: u64 = 400;
/// Enough large secrets to make an incremental backup small by comparison.
const LARGE: usize = 20;
/// The minimum interval between scheduled backups.
const SHORTEST_INTERVAL: Duration = Duration::from_mins(1);
const NAME: &str = "restore/db";
/// The manual page whose steps the test runs.
const GUIDE: &str = "deploy/docs/operations/recovery.md";

/// User or session credentials.
struct Credentials {
    id: String,
    secret: String,
    token: Option<String>,
}

impl Credentials {
    fn client(&self, at: &SignedClient) -> SignedClient {
        match &self.token {
            Some(token) => at.with_session(&self.id, &self.secret, token),
            None => at.with_key(&self.id, &self.secret),
        }
    }

    async fn are_accepted(&self, at: &SignedClient) -> bool {
        self.client(at).sts("GetCallerIdentity", &[]).await.unwrap().status.is_success()
    }

    async fn begin_session(&self, at: &SignedClient) -> Self {
        let response = self.client(at).sts("GetSessionToken", &[]).await.unwrap();
        let member = |name| response.element(name).unwrap().to_owned();
        Self { id: member("AccessKeyId"), secret: member("SecretAccessKey"), token: Some(member("SessionToken")) }
    }
}

fn user(number: usize) -> String {
    format!("user-{number}")
}

async fn create_user(at: &SignedClient, number: usize) -> Credentials {
    let name = user(number);
    let created = at.iam("CreateUser", &[("UserName", name.as_str())]).await.unwrap();
    assert!(created.status.is_success(), "{created:?}");
    let key = at.iam("CreateAccessKey", &[("UserName", name.as_str())]).await.unwrap();
    let member = |name| key.element(name).unwrap().to_owned();
    Credentials { id: member("AccessKeyId"), secret: member("SecretAccessKey"), token: None }
}

async fn sessions(of: &[Credentials], at: &SignedClient) -> Vec<Credentials> {
    let mut sessions = Vec::new();
    for user in of {
        sessions.push(user.begin_session(at).await);
    }
    sessions
}

/// Creates a backup and returns its path.
pub(crate) fn backup(cluster: &Cluster, directory: &Path) -> PathBuf {
    let line = cluster.conclave(["backup", "create", "--output", "json", "--to"]).args([directory]);
    directory.join(line.run().unwrap().json().unwrap()["name"].as_str().unwrap())
}

fn get(node: &Restored<'_>, name: &str) -> String {
    node.conclave(["secret", "get", name]).run().unwrap().success().unwrap().trim_end().to_owned()
}

fn status(node: &Restored<'_>) -> Value {
    node.conclave(["cluster", "status", "--output", "json"]).run().unwrap().json().unwrap()
}

#[ignore = "cluster, python"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_keeps_credentials_revoked() {
    let mut cluster = Cluster::start(3).unwrap();
    let directory = TempDir::with_prefix("conclave-backups-").unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin("one").run().unwrap().success().unwrap();
    let at = cluster.signed(1).unwrap();
    let mut users = Vec::new();
    for number in 0..scaled(USERS) {
        users.push(create_user(&at, number).await);
    }
    let mut old = sessions(&users, &at).await;
    let endpoint = VirtualAddress::of(cluster.node(1).unwrap().client_addr);
    let account = ServiceAccount::create(&cluster.conclave(["access"]), NAME, cluster.environment());
    let mut pod = account.start_pod("restore", &endpoint.address);
    assert_eq!(pod.read(NAME), "one");
    let first = backup(&cluster, directory.path());

    // These revocations are in the later backup, but not in the first.
    let (ended, kept) = users.split_at(users.len() / 2);
    for (number, key) in ended.iter().enumerate() {
        let name = user(number);
        let members = [("UserName", name.as_str()), ("AccessKeyId", key.id.as_str())];
        let deleted = at.iam("DeleteAccessKey", &members).await.unwrap();
        assert!(deleted.status.is_success(), "{deleted:?}");
    }
    old.extend(sessions(kept, &at).await);
    cluster.conclave(["secret", "put", NAME]).stdin("two").run().unwrap().success().unwrap();
    backup(&cluster, directory.path());
    cluster.terminate().unwrap();

    let mut node = Restored::new(&cluster);
    rejects_unreadable_backups(&node, &first, directory.path());
    killed_restores_leave_no_node(&node, &first);
    let restored = node.restore(&first, &node.keyfile()).run().unwrap();
    assert!(restored.stderr.contains("can stop") && restored.stderr.contains("--drill"), "{restored:?}");
    let output = restored.success().unwrap();
    assert!(output.contains("they stay revoked") && output.contains("To revoke all: --revoke-credentials"), "{output}");
    node.start();

    assert_eq!(get(&node, NAME), "one");
    endpoint.move_to(node.address());
    assert_eq!(pod.read(NAME), "one");
    let here = node.signed();
    for key in ended {
        assert!(!key.are_accepted(&here).await, "a deleted key works again");
    }
    for session in &old {
        assert!(!session.are_accepted(&here).await, "a session of the old cluster works");
    }
    for user in kept {
        assert!(user.are_accepted(&here).await && user.begin_session(&here).await.are_accepted(&here).await);
    }
    assert_eq!(status(&node)["held"], true);
    old_nodes_are_fenced(&cluster, &node);
    node.conclave(["cluster", "resume", "--yes"]).run().unwrap().success().unwrap();
    node.start();
    assert_eq!((get(&node, NAME).as_str(), &status(&node)["held"]), ("one", &Value::Bool(false)));
    drop(node);

    // The manual's steps use the newest backup.
    let mut node = Restored::new(&cluster);
    node.follow(GUIDE, &["Restore a cluster"], directory.path());
    node.start();
    assert_eq!((get(&node, NAME).as_str(), &status(&node)["held"]), ("two", &Value::Bool(false)));
}

/// Checks that a wrong keyfile or a truncated backup is rejected without side effects.
fn rejects_unreadable_backups(node: &Restored<'_>, backup: &Path, backup_dir: &Path) {
    let wrong = backup_dir.join("wrong.keyfile");
    let cut = backup_dir.join("cut");
    let mut options = fs::OpenOptions::new();
    let mut file = options.write(true).create_new(true).mode(0o600).open(&wrong).unwrap();
    std::io::Write::write_all(&mut file, &[b'7'; 64]).unwrap();
    let whole = fs::read(backup).unwrap();
    fs::write(&cut, &whole[..whole.len() / 2]).unwrap();
    let right = backup_dir.join("right.keyfile");
    fs::copy(node.keyfile(), &right).unwrap();
    for (file, keyfile, why) in [(backup, &wrong, "cannot decrypt this backup"), (&*cut, &right, "is truncated")] {
        let rejected = node.restore(file, keyfile).run().unwrap();
        assert!(rejected.code == Some(1) && rejected.stderr.contains(why), "{rejected:?}");
        assert!(node.directories().iter().all(|directory| !directory.exists()));
    }
}

/// Checks that a killed restore leaves either a complete set of files or files from which a node refuses to start.
fn killed_restores_leave_no_node(node: &Restored<'_>, backup: &Path) {
    for _ in 0..scaled(KILLS) {
        let mut command = node.restore(backup, &node.keyfile()).command();
        let mut restore = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        std::thread::sleep(Duration::from_millis(fastrand::u64(0..MAX_KILL_DELAY_MS)));
        restore.kill().unwrap();
        let was_done = restore.wait().unwrap().success();
        let check = node.server(&["--check"]).run().unwrap();
        if check.code == Some(0) {
            // The restore completed and would refuse to overwrite its own output, so clean up first.
            node.directories().iter().for_each(|directory| fs::remove_dir_all(directory).unwrap());
        }
        assert!(check.code == Some(0) || !was_done, "{check:?}");
    }
}

/// Checks that nodes of the old cluster shut down permanently when started, while the restored node keeps serving.
fn old_nodes_are_fenced(cluster: &Cluster, node: &Restored<'_>) {
    let before = status(node);
    let logs = TempDir::with_prefix("conclave-old-").unwrap();
    for _ in 0..2 {
        let start = |id: u64| {
            let log = logs.path().join(id.to_string());
            fs::create_dir_all(&log).unwrap();
            Running::start(&server(cluster, id, &[]), &log)
        };
        for mut old in cluster.ids().unwrap().into_iter().map(start).collect::<Vec<_>>() {
            let ended = until("the old node to exit", WAIT_TIMEOUT, || Ok(old.exit_status())).unwrap();
            let log = old.log();
            assert!(
                !ended.success() && log.contains("the cluster was restored or recovered without this node on 2"),
                "{log}"
            );
        }
    }
    let after = status(node);
    assert_eq!(after["nodes"].as_array().unwrap().len(), 1);
    assert_eq!(after["nodes"][0]["term"], before["nodes"][0]["term"], "a node of the old cluster has voted");
}

#[ignore = "cluster, slow"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn incremental_backup_restores_later_writes() {
    let mut cluster = Cluster::start(1).unwrap();
    let directory = TempDir::with_prefix("conclave-backups-").unwrap();
    let run = |line: &[&str], stdin: &str| cluster.conclave(line).stdin(stdin).run().unwrap().success().unwrap();
    bulk::write(&cluster, LARGE, None).await.unwrap();
    run(&["secret", "create", NAME], "one");
    run(&["secret", "create", "restore/gone"], "one");
    // Schedule full backups for leap days only.
    let schedule = ["backup", "schedule", "set", "--full", "cron(30 2 29 2 ? *)", "--every", "1m", "--to"];
    cluster.conclave(schedule).args([directory.path()]).run().unwrap().success().unwrap();
    let made = |is_increment: bool| {
        until("a scheduled backup", SHORTEST_INTERVAL + WAIT_TIMEOUT, || {
            let mut files = files(directory.path(), "backup")?.into_iter();
            Ok(files.find(|file| file.to_string_lossy().contains("-since-") == is_increment))
        })
        .unwrap()
    };
    let full = made(false);
    run(&["secret", "put", NAME], "two");
    run(&["secret", "delete", "restore/gone", "--force", "--yes"], "");
    let increment = made(true);
    let bytes = |file: &Path| fs::metadata(file).unwrap().len();
    assert!(bytes(&increment) < bytes(&full) / 10);

    let then = Timestamp::now().to_string();
    run(&["secret", "put", NAME], "three");
    run(&["secret", "recover", NAME, "--at", &then], "");
    assert_eq!(run(&["secret", "get", NAME], "").trim_end(), "two");
    cluster.terminate().unwrap();

    let mut node = Restored::new(&cluster);
    let check = cluster.conclave(["backup", "check", "--keyfile"]).args([&node.keyfile(), &increment]);
    let output = check.run().unwrap().success().unwrap();
    assert!(output.contains(&format!("digest verified; {} secrets", LARGE + 1)), "{output}");
    let aside = directory.path().join("aside/full");
    fs::create_dir(directory.path().join("aside")).unwrap();
    fs::rename(&full, &aside).unwrap();
    for rejected in [check.run().unwrap(), node.restore(directory.path(), &node.keyfile()).run().unwrap()] {
        let needs = format!("requires {} in the same destination", full.file_name().unwrap().display());
        assert!(rejected.code == Some(1) && rejected.stderr.contains(&needs), "{rejected:?}");
    }
    fs::rename(&aside, directory.path().join("renamed")).unwrap();
    node.restore(directory.path(), &node.keyfile()).run().unwrap().success().unwrap();
    node.start();
    assert_eq!(get(&node, NAME), "two");
    assert_eq!(node.conclave(["secret", "get", "restore/gone"]).run().unwrap().code, Some(4));
}

#[ignore = "cluster, essential"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clone_and_recover_leave_the_cluster_intact() {
    let cluster = Cluster::start(1).unwrap();
    let directory = TempDir::with_prefix("conclave-backups-").unwrap();
    let run = |line: &[&str], stdin: &str| {
        let output = cluster.conclave(line).stdin(stdin).run().unwrap().success().unwrap();
        output.trim_end().to_owned()
    };
    run(&["secret", "create", NAME, "--description", "the main one"], "one");
    let schedule = ["backup", "schedule", "set", "--every", "1m", "--to"];
    cluster.conclave(schedule).args([directory.path()]).run().unwrap().success().unwrap();
    let file = until("a scheduled backup", WAIT_TIMEOUT, || Ok(files(directory.path(), "backup")?.pop())).unwrap();
    let then = Timestamp::now().to_string();

    // Overwrite the secret, and later delete it permanently.
    run(&["secret", "put", NAME], "two");
    run(&["secret", "recover", NAME, "--at", &then, "--as", "restore/copy"], "");
    assert_eq!([NAME, "restore/copy"].map(|name| run(&["secret", "get", name], "")), ["two", "one"]);
    run(&["secret", "recover", NAME, "--at", &then], "");
    assert_eq!(run(&["secret", "get", NAME], ""), "one");
    run(&["secret", "delete", NAME, "--force", "--yes"], "");
    run(&["secret", "recover", NAME, "--at", &then], "");
    assert_eq!(run(&["secret", "get", NAME], ""), "one");
    assert!(run(&["secret", "describe", NAME], "").contains("the main one"));

    let mut clone = Restored::new(&cluster);
    for options in [&[][..], &["--check"]] {
        let beside = clone.restore(&file, &clone.keyfile()).args(options).run().unwrap();
        assert!(beside.code == Some(1) && beside.stderr.contains("is still serving"), "{beside:?}");
    }
    let check = cluster.conclave(["restore", "--check", "--keyfile"]).args([&clone.keyfile(), &file]);
    let checked = check.run().unwrap();
    assert_eq!(checked.code, Some(6), "{checked:?}");
    assert!(checked.stdout.contains("blocked"), "{checked:?}");
    assert!(checked.stdout.contains("is still serving"), "{checked:?}");
    let rehearsed = clone.restore(&file, &clone.keyfile()).args(["--rehearse"]).run().unwrap().success().unwrap();
    assert!(rehearsed.contains("one was read") && !clone.directories()[0].exists(), "{rehearsed}");
    let cloned = clone.restore(&file, &clone.keyfile()).args(["--as-new-cluster"]).run().unwrap().success().unwrap();
    assert!(cloned.contains("not cloned    access keys"), "{cloned}");
    clone.start_clone();
    let original_ca = [("CONCLAVE_CA", cluster.variable("CONCLAVE_CA").unwrap())];
    let misdirected = clone.conclave(["secret", "list"]).envs(original_ca).run().unwrap();
    assert!(misdirected.stderr.contains("certificate"), "{misdirected:?}");
    assert_eq!(get(&clone, NAME), "one");
    let own = cluster.conclave(["cluster", "status", "--output", "json"]).run().unwrap().json().unwrap();
    assert_ne!(status(&clone)["cluster_id"], own["cluster_id"]);
    assert_eq!((&status(&clone)["backups"], own["backups"].is_object()), (&Value::Null, true));
    let rejected = clone.signed().sts("GetCallerIdentity", &[]).await.unwrap();
    assert!(!rejected.status.is_success(), "an access key works in the clone");
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_provider_triggers_a_decryptable_backup() {
    let cluster = Cluster::start(1).unwrap();
    let directory = TempDir::with_prefix("conclave-backups-").unwrap();
    let schedule = ["backup", "schedule", "set", "--every", "12h", "--to"];
    cluster.conclave(schedule).args([directory.path()]).run().unwrap().success().unwrap();
    let show = || cluster.conclave(["backup", "schedule", "show", "--output", "json"]).run()?.json();
    until("the first backup", WAIT_TIMEOUT, || Ok(show()?["last"].is_object().then_some(()))).unwrap();

    fs::write(directory.path().join("emptied.backup"), "").unwrap();
    let add = cluster.conclave(["operator", "provider", "add", "shamir", "--shares", "3", "--threshold", "2"]);
    let output = add.run().unwrap().success().unwrap();
    assert!(output.contains("1 scheduled backups can be decrypted only with keyfile"), "{output}");
    let shown = until("a backup with the shares", WAIT_TIMEOUT, || {
        Ok(Some(show()?).filter(|shown| shown["kept"][1]["opens_with"].to_string().contains("shares")))
    })
    .unwrap();

    // Both the retention error and the node's backup listing identify the unreadable file.
    assert!(shown["failure"].to_string().contains("retention failed: emptied.backup"), "{shown}");
    let listed = cluster.conclave(["backup", "list"]).run().unwrap().success().unwrap();
    assert!(listed.contains("emptied.backup") && listed.contains("unreadable: "), "{listed}");
}

#[ignore = "cluster, seaweedfs"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_from_object_finds_newer_backups() {
    let cluster = Cluster::start(1).unwrap();
    let store = StoreServer::start().await.unwrap();
    let with_store = |arguments: &[&str]| {
        let command = cluster.conclave(arguments).args(["--s3-profile", PROFILE, "--output", "json"]);
        command.envs([("AWS_CONFIG_FILE", store.aws_config())]).run().unwrap()
    };
    let prefix = format!("s3://{BUCKET}/prod");
    let create = || with_store(&["backup", "create", "--to", &prefix]).json().unwrap();
    let older = create();
    cluster.conclave(["secret", "create", NAME]).stdin("one").run().unwrap().success().unwrap();
    let newer = create();

    let keyfile = Restored::new(&cluster).keyfile().display().to_string();
    let check = |from: &str| with_store(&["restore", from, "--keyfile", &keyfile, "--check"]);
    // The cluster is still running, so the check prints its summary and exits 6.
    let summary = |from: &str| serde_json::from_str::<Value>(&check(from).stdout).unwrap();
    assert_eq!(summary(&prefix)["index"], newer["log_index"]);
    let checked = summary(&format!("{prefix}/{}", older["name"].as_str().unwrap()));
    assert!(checked["index"] == older["log_index"] && checked["ended_since"].is_object(), "{checked}");
    let missing = check(&format!("{prefix}/missing"));
    assert!(missing.code == Some(1) && missing.stderr.contains("contains no backups"), "{missing:?}");
}

#[ignore = "cluster"]
#[test]
fn rehearsal_that_reads_no_secret_is_inconclusive() {
    let cluster = Cluster::start(1).unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin("one").run().unwrap().success().unwrap();
    cluster.conclave(["secret", "delete", NAME]).run().unwrap().success().unwrap();
    let directory = TempDir::new().unwrap();
    let file = backup(&cluster, directory.path());

    let restored = Restored::new(&cluster);
    let rehearsed = restored.restore(&file, &restored.keyfile()).args(["--rehearse"]).run().unwrap();

    assert_eq!(rehearsed.code, Some(6), "{rehearsed:?}");
    assert!(rehearsed.stdout.contains("rehearsal inconclusive"), "{rehearsed:?}");
}
