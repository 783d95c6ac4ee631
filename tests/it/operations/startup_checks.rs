//! A node that cannot start correctly exits before it writes anything, and reports the cause and the command that fixes
//! it. `server --check` detects the same problems.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};

use http::StatusCode;
use testkit::process::ProcessOutput;
use testkit::{WAIT_TIMEOUT, until};

use crate::encryption::seal::{NAME, VALUE, get_by};
use crate::support::manual_cluster::ManualCluster;

/// The UID of `nobody`.
const NOBODY: u32 = 65_534;

/// Returns every file under a directory with its contents and the time of its last change.
pub(crate) fn files(directory: &Path) -> BTreeMap<PathBuf, (Vec<u8>, i64, i64)> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            let metadata = path.metadata().unwrap();
            found.insert(path.clone(), (fs::read(&path).unwrap(), metadata.mtime(), metadata.mtime_nsec()));
        }
    }
    found
}

fn chown_all(directory: &Path, user: u32) {
    chown(directory, Some(user), Some(user)).unwrap();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() { chown_all(&path, user) } else { chown(&path, Some(user), Some(user)).unwrap() }
    }
}

/// Asserts that both starting a node and checking its configuration fail with `reasons` and change nothing.
fn assert_start_fails(cluster: &ManualCluster, id: u64, reasons: &[&str]) {
    let data = cluster.node_dir(id).join("data");
    let before = files(&data);
    for more in [&["--check"][..], &[]] {
        let finished = cluster.server(id, more).run().unwrap();
        assert_ne!(finished.code, Some(0), "{finished:?}");
        assert!(reasons.iter().all(|reason| finished.stderr.contains(reason)), "{reasons:?}: {finished:?}");
        assert!(!finished.stderr.contains("damaged"), "{finished:?}");
        assert!(files(&data) == before, "{more:?} has changed the data directory");
    }
}

fn cluster_with_a_secret() -> ManualCluster {
    let (mut cluster, _) = ManualCluster::init(&["--provider", "keyfile"], "");
    cluster.issue(&[]);
    let ids = cluster.ids();
    cluster.start(&ids);
    cluster.join();
    cluster.create(NAME, VALUE);
    cluster
}

#[ignore = "cluster"]
#[test]
fn stale_keyring_is_reported_and_replaceable() {
    let mut cluster = cluster_with_a_secret();
    let keyring = |id| cluster.node_dir(id).join("data/keyring");
    let [of_first, of_second] = [1, 2].map(keyring);
    let old = fs::read(&of_second).unwrap();
    cluster.conclave(["operator", "rotate-barrier"]).run().unwrap().success().unwrap();
    // A node that serves a read has applied the preceding rotation.
    for id in [1, 2] {
        cluster.assert_readable(id, NAME, VALUE);
    }
    cluster.conclave(["cluster", "snapshot"]).run().unwrap().success().unwrap();
    let count = cluster.node_dir(2).join("data/term-count.json");
    let path = of_second.display().to_string();
    let reasons = ["this keyring is older than the data", path.as_str(), "Copy `keyring` from another node"];
    let copy_and_start = |cluster: &mut ManualCluster| {
        fs::copy(&of_first, &of_second).unwrap();
        cluster.start(&[2]);
        cluster.assert_readable(2, NAME, VALUE);
    };

    // Data from an older version lacks this file, so the node has to open the data first. It is still not reported as
    // damaged.
    cluster.kill(2);
    fs::write(&of_second, &old).unwrap();
    fs::remove_file(&count).unwrap();
    let tried = cluster.server(2, &[]).run().unwrap();
    assert!(reasons.iter().all(|reason| tried.stderr.contains(reason)), "{tried:?}");
    assert!(!tried.stderr.contains("damaged"), "{tried:?}");
    copy_and_start(&mut cluster);

    until("the checkpoint's term to be persisted", WAIT_TIMEOUT, || {
        Ok(fs::read_to_string(&count)?.contains("\"needed\":2").then_some(()))
    })
    .unwrap();
    cluster.kill(2);
    fs::write(&of_second, &old).unwrap();
    assert_start_fails(&cluster, 2, &reasons);
    copy_and_start(&mut cluster);

    cluster.kill(2);
    let data = cluster.node_dir(2).join("data");
    let log = data.join("log");
    let aside = cluster.path().join("log-of-2");
    fs::rename(&log, &aside).unwrap();
    assert_start_fails(
        &cluster,
        2,
        &["node 2 previously stored data in", "its log is missing", "conclave server --rejoin"],
    );
    fs::rename(&aside, &log).unwrap();
    let file = cluster.node_dir(2).join("conclave.toml");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replacen("id = 2", "id = 9", 1)).unwrap();
    assert_start_fails(&cluster, 2, &["belongs to node 2", "conclave server --rejoin"]);
    fs::write(&file, text).unwrap();
    cluster.start(&[2]);
    cluster.assert_readable(2, NAME, VALUE);
}

/// Runs the binary as another user. It runs a copy, because that user cannot access the original's directory.
fn as_user(cluster: &ManualCluster, user: u32) -> ProcessOutput {
    let program = cluster.path().join("conclave");
    let command = cluster.server(2, &["--check"]).command();
    if !program.exists() {
        fs::copy(command.get_program(), &program).unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let output = std::process::Command::new(&program).args(command.get_args()).uid(user).gid(user).output().unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    let stdout = text(output.stdout);
    let stderr = text(output.stderr);
    ProcessOutput { command: "conclave server".to_owned(), code: output.status.code(), stdout, stderr }
}

#[ignore = "cluster, setpriv"]
#[test]
fn root_recovers_a_node_of_another_user() {
    let mut cluster = cluster_with_a_secret();
    cluster.ids().into_iter().for_each(|id| cluster.kill(id));
    chown_all(&cluster.node_dir(2), NOBODY);
    fs::set_permissions(cluster.path(), fs::Permissions::from_mode(0o711)).unwrap();
    let config = cluster.node_dir(2).join("conclave.toml");
    let recover = || {
        let command = cluster.conclave(["cluster", "recover", "--output", "json", "--config"]);
        command.args([&config]).envs([("TMPDIR", "/tmp")])
    };
    let plan = recover().run().unwrap().json().unwrap();
    recover().args(["--apply", plan["code"].as_str().unwrap()]).run().unwrap().success().unwrap();
    as_user(&cluster, NOBODY).success().unwrap();
}

#[ignore = "cluster"]
#[test]
fn startup_checks_file_ownership() {
    let mut cluster = cluster_with_a_secret();
    cluster.kill(2);
    let node = cluster.node_dir(2).join("data/node");
    if !rustix::process::geteuid().is_root() {
        fs::set_permissions(&node, fs::Permissions::from_mode(0o000)).unwrap();
        let finished = cluster.server(2, &[]).run().unwrap();
        assert!(finished.stderr.contains("Permission denied") && finished.stderr.contains("chmod"), "{finished:?}");
        return;
    }
    chown_all(&cluster.node_dir(2), NOBODY);
    assert_start_fails(&cluster, 2, &["this process runs as root", "runuser -u nobody -- conclave server --config"]);

    fs::set_permissions(cluster.path(), fs::Permissions::from_mode(0o711)).unwrap();
    as_user(&cluster, NOBODY).success().unwrap();
    chown(&node, Some(0), Some(0)).unwrap();
    let finished = as_user(&cluster, NOBODY);
    let reasons = ["data/node: Permission denied", "belongs to user root", "chown -R nobody: "];
    assert!(reasons.iter().all(|reason| finished.stderr.contains(reason)), "{finished:?}");
    assert!(!finished.stderr.contains("damaged"), "{finished:?}");

    chown_all(&cluster.node_dir(2), 0);
    cluster.start(&[2]);
    cluster.assert_readable(2, NAME, VALUE);
}

#[ignore = "cluster"]
#[test]
fn check_detects_startup_errors() {
    let (mut cluster, _) = ManualCluster::init(&["--provider", "keyfile"], "");
    cluster.issue(&[]);
    let valid = cluster.server(2, &["--check"]).run().unwrap().success().unwrap();
    assert_eq!(valid, "good: node 2 can start with this configuration\n");
    let file = cluster.node_dir(2).join("conclave.toml");
    let text = fs::read_to_string(&file).unwrap();
    let client = text.lines().find(|line| line.starts_with("listen = ")).unwrap();
    let peer = text.lines().rfind(|line| line.starts_with("listen = ")).unwrap();
    let data = cluster.node_dir(2).join("data").display().to_string();
    for (changed, reason) in [
        (format!("{text}\n[log]\nfilter = \"warning\"\n"), "unknown level warning: use warn"),
        (format!("{text}\n[log]\nfilter = \"info,,==\"\n"), "[log] filter `info,,==`"),
        (format!("{text}\n[notify]\nca = \"/none\"\n"), "cannot read /none"),
        (format!("{text}\n[audit.syslog]\naddress = \"127.0.0.1:1\"\nca = \"/none\"\n"), "[audit.syslog]"),
        (
            format!(
                "{text}\n[notify.smtp]\naddress = \"127.0.0.1:1\"\nfrom = \"nobody\"\nallow_domains = [\"a.test\"]\n"
            ),
            "from",
        ),
        (text.replace(peer, client), "are the same port"),
        (
            text.replace(&format!("data_dir = \"{data}\""), "data_dir = \"/none\""),
            "[node] data_dir /none does not exist",
        ),
    ] {
        assert_ne!(changed, text, "{reason}");
        fs::write(&file, changed).unwrap();
        assert_start_fails(&cluster, 2, &[reason]);
    }
}

#[ignore = "cluster"]
#[test]
fn unusable_setting_fails_check_but_not_startup() {
    let (mut cluster, _) = ManualCluster::init(&["--provider", "keyfile"], "");
    cluster.issue(&[]);
    let file = cluster.node_dir(1).join("conclave.toml");
    fs::write(&file, fs::read_to_string(&file).unwrap() + "\n[audit.file]\npath = \"/none/audit.json\"\n").unwrap();
    let cause = "[audit.file]: cannot create /none/audit.json";
    let checked = cluster.server(1, &["--check"]).run().unwrap();
    assert!(checked.code == Some(1) && checked.stderr.contains(cause), "{checked:?}");
    cluster.start(&[1]);
    assert!(cluster.logged(1).contains(cause), "{}", cluster.logged(1));
}

#[ignore = "cluster"]
#[tokio::test]
async fn unjoined_node_suggests_add_node() {
    let (mut cluster, _) = ManualCluster::init(&["--provider", "keyfile"], "");
    cluster.issue(&[]);
    cluster.start(&[1, 2]);
    let advice = "run `conclave cluster add-node 2 --peer-addr 127.0.0.1:";
    let result = cluster.at(&[2], ["cluster", "status"]).run().unwrap();
    assert!(result.code != Some(0) && result.stderr.contains(advice), "{result:?}");
    until("the advice in the log", WAIT_TIMEOUT, || Ok(cluster.logged(2).contains(advice).then_some(()))).unwrap();
    let (status, text) = get_by(cluster.channel(2), "/readyz").await;
    assert!(status == StatusCode::SERVICE_UNAVAILABLE && text.contains(advice), "{status}: {text}");
}
