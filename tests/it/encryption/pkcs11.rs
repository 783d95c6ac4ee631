//! Tests the PKCS#11 provider with SoftHSM, a software token that each node loads in a separate process.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;
use testkit::{Cluster, WAIT_TIMEOUT, tool, until};

use crate::encryption::seal::{
    NAME, VALUE, assert_readable, hide_keyfile, restart, restore_keyfile, seal_statuses, until_sealed,
};
use crate::support::health::{Health, NO_ARGUMENTS};
use crate::support::joined_cluster::JoinedCluster;
use crate::support::manual_cluster::ManualCluster;

const PIN: &str = "fedcba123456";
const TOKEN: &str = "conclave";
const KEY: &str = "root";

/// A SoftHSM token in a temporary directory.
struct SoftHsm {
    dir: TempDir,
}

impl SoftHsm {
    fn new() -> Self {
        let hsm = Self { dir: TempDir::with_prefix("conclave-softhsm-").unwrap() };
        fs::create_dir(hsm.tokens()).unwrap();
        let configuration = format!("directories.tokendir = {}\nlog.level = ERROR\n", hsm.tokens().display());
        fs::write(hsm.configuration(), configuration).unwrap();
        hsm.write_pin(PIN);
        let created = Command::new("softhsm2-util")
            .args(["--init-token", "--free", "--label", TOKEN, "--so-pin", "abcdef654321", "--pin", PIN])
            .env("SOFTHSM2_CONF", hsm.configuration())
            .output()
            .unwrap();
        assert!(created.status.success(), "{}", String::from_utf8_lossy(&created.stderr));
        hsm
    }

    fn tokens(&self) -> PathBuf {
        self.dir.path().join("tokens")
    }

    fn configuration(&self) -> PathBuf {
        self.dir.path().join("softhsm2.conf")
    }

    fn pin_file(&self) -> PathBuf {
        self.dir.path().join("pin")
    }

    fn write_pin(&self, pin: &str) {
        write_pin(&self.pin_file(), pin);
    }

    /// Simulates unplugging the token.
    fn remove(&self) {
        fs::rename(self.tokens(), self.dir.path().join("aside")).unwrap();
        fs::create_dir(self.tokens()).unwrap();
    }

    /// Simulates plugging the token back in.
    fn reinsert(&self) {
        fs::remove_dir(self.tokens()).unwrap();
        fs::rename(self.dir.path().join("aside"), self.tokens()).unwrap();
    }

    /// Returns the `[keys.pkcs11]` section as an environment variable value.
    fn setting(&self) -> String {
        format!(
            "{{ module = '{}', token = '{TOKEN}', key = '{KEY}', pin_file = '{}', timeout_s = 120, environment = {{ \
             SOFTHSM2_CONF = '{}' }} }}",
            library().display(),
            self.pin_file().display(),
            self.configuration().display()
        )
    }
}

fn library() -> PathBuf {
    tool("softhsm").unwrap()
}

fn write_pin(path: &Path, pin: &str) {
    let _ = fs::remove_file(path);
    fs::write(path, format!("{pin}\n")).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}

fn provider_id() -> String {
    format!("pkcs11-{TOKEN}/{KEY}")
}

fn operator(cluster: &Cluster, arguments: &[&str]) -> Value {
    let arguments = [&["operator"], arguments, &["--output", "json"]].concat();
    cluster.conclave(arguments).run().unwrap().json().unwrap()
}

fn seal_reason(cluster: &Cluster, id: u64) -> String {
    seal_statuses(cluster)[&id]["why"].as_str().unwrap_or_default().to_owned()
}

#[ignore = "cluster, softhsm"]
#[test]
fn token_auto_unseals_without_retrying_bad_pin() {
    let hsm = SoftHsm::new();
    let module = library().display().to_string();
    let pin_file = hsm.pin_file().display().to_string();
    let variable = format!("SOFTHSM2_CONF={}", hsm.configuration().display());
    let line = ["--provider", "pkcs11", "--pkcs11-module", &module, "--pkcs11-token", TOKEN, "--pkcs11-key", KEY];
    let more = ["--pkcs11-pin-file", &pin_file, "--pkcs11-env", &variable, "--pkcs11-create-key"];
    let (mut cluster, _) = ManualCluster::init(&[&line[..], &more].concat(), "");
    cluster.issue(&[]);
    // `issue-node` does not copy the PIN.
    let unready = cluster.server(1, &["--check"]).run().unwrap();
    assert!(unready.code == Some(1) && unready.stderr.contains("token.pin"), "{unready:?}");
    let ids = cluster.ids();
    for id in &ids {
        write_pin(&cluster.node_dir(*id).join("token.pin"), PIN);
    }
    cluster.server(1, &["--check"]).run().unwrap().success().unwrap();
    cluster.start(&ids);
    cluster.join();
    cluster.create(NAME, VALUE);
    cluster.restart(&ids);
    for id in &ids {
        cluster.assert_readable(*id, NAME, VALUE);
    }

    // A PIN file that other users can read is a configuration error.
    let pin = cluster.node_dir(3).join("token.pin");
    cluster.kill(3);
    fs::set_permissions(&pin, fs::Permissions::from_mode(0o640)).unwrap();
    let rejected = cluster.server(3, &[]).run().unwrap();
    assert!(rejected.code == Some(1) && rejected.stderr.contains("has mode 0640"), "{rejected:?}");

    write_pin(&pin, "000000");
    cluster.restart(&[3]);
    cluster.until_sealed(&[3]);
    let reason = cluster.seal_statuses()[&3]["why"].as_str().unwrap().to_owned();
    assert!(reason.contains(&provider_id()) && reason.contains("contains a PIN that the token rejected"), "{reason}");
    // The marker is rewritten on each rejection, so an unchanged inode shows that the PIN was not retried.
    let note = cluster.node_dir(3).join("data/refused-pin");
    let inode = || fs::metadata(&note).unwrap().ino();
    let first = inode();
    let mentioned = || cluster_mentions(&cluster, "the node is sealed");
    let before = mentioned();
    cluster.restart(&[3]);
    until("the node to try again", WAIT_TIMEOUT, || {
        Ok((cluster_mentions(&cluster, "the node is sealed") > before).then_some(()))
    })
    .unwrap();
    cluster.until_sealed(&[3]);
    // A manual unseal does not retry it either.
    let by_hand = cluster.at(&[3], ["operator", "unseal"]).run().unwrap();
    assert!(by_hand.stdout.contains("contains a PIN that the token rejected"), "{by_hand:?}");
    assert_eq!(inode(), first);
    assert!(!fs::read_to_string(&note).unwrap().contains("000000"));

    write_pin(&pin, PIN);
    cluster.assert_readable(3, NAME, VALUE);
    assert!(!note.exists());

    // The health check notices a lost and a wrong PIN, but tries neither.
    let health = Health(cluster.conclave(NO_ARGUMENTS));
    let lost = cluster.node_dir(2).join("token.pin");
    fs::remove_file(&lost).unwrap();
    write_pin(&pin, "000000");
    let missing = health.expect("next-start", "node 2 would stay sealed");
    write_pin(&lost, PIN);
    let changed = health.expect("next-start", "the PIN file of node 3 has changed");
    assert!(!note.exists());
    write_pin(&pin, PIN);
    changed.printed("next_start", "conclave operator provider verify --endpoints {}").run();
    changed.clears();
    missing.clears();
}

fn cluster_mentions(cluster: &ManualCluster, text: &str) -> usize {
    cluster.logged(3).matches(text).count()
}

#[ignore = "cluster, softhsm"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_token_falls_back_to_second_provider() {
    let hsm = SoftHsm::new();
    let setting = hsm.setting();
    let settings = [("CONCLAVE_KEYS_PKCS11", setting.as_str()), ("CONCLAVE_KEYS_PEER_UNSEAL", "false")];
    let cluster = Cluster::start_with(3, &settings).unwrap();
    let ids = cluster.ids().unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin(VALUE).run().unwrap().success().unwrap();
    let keyless = cluster.conclave(["operator", "provider", "add", "pkcs11"]).run().unwrap();
    assert!(
        keyless.code == Some(1) && keyless.stderr.contains("token conclave has no AES key with the label root"),
        "{keyless:?}"
    );
    let added = operator(&cluster, &["provider", "add", "pkcs11", "--create-key"]);
    assert_eq!(added["providers"][1]["id"], provider_id(), "{added}");
    let reports = operator(&cluster, &["provider", "verify"]);
    assert!(reports["providers"].as_array().unwrap().iter().all(|report| report["opens"] == true), "{reports}");

    hsm.remove();
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }
    cluster.conclave(["secret", "create", "seal/two"]).stdin("two").run().unwrap().success().unwrap();
    let reports = operator(&cluster, &["provider", "verify"]);
    let report = &reports["providers"][1];
    assert!(report["opens"] == false && report["error"].as_str().unwrap().contains("was not found"), "{reports}");
    operator(&cluster, &["rotate-barrier"]);

    // With both providers unavailable, the missing token is reported. Once the keyfile is restored, it unseals the
    // nodes.
    for id in &ids {
        hide_keyfile(&cluster, *id);
    }
    restart(&cluster, &ids);
    until_sealed(&cluster, &ids);
    let output = seal_reason(&cluster, 2);
    assert!(output.contains(&format!("pkcs11 provider {} failed", provider_id())), "{output}");
    assert!(output.contains("token conclave was not found") && output.contains("root.keyfile"), "{output}");
    for id in &ids {
        restore_keyfile(&cluster, *id);
    }
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }
    // Conversely, the token alone unseals the nodes.
    hsm.reinsert();
    let keyfile = operator(&cluster, &["provider", "list"])["providers"][0]["id"].as_str().unwrap().to_owned();
    operator(&cluster, &["provider", "remove", &keyfile]);
    let last = cluster.conclave(["operator", "provider", "remove", &provider_id()]).run().unwrap();
    assert!(last.code == Some(1) && last.stderr.contains("is the last provider"), "{last:?}");
    operator(&cluster, &["rotate-root"]);
    restart(&cluster, &ids);
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }
    // Migrate back to the keyfile.
    operator(&cluster, &["provider", "add", "keyfile"]);
    operator(&cluster, &["provider", "remove", &provider_id()]);
    hsm.remove();
    restart(&cluster, &ids);
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }
}

#[ignore = "cluster, softhsm"]
#[test]
fn node_joins_with_the_token() {
    let hsm = SoftHsm::new();
    let module = library().display().to_string();
    let pin_file = hsm.pin_file().display().to_string();
    let variable = format!("SOFTHSM2_CONF={}", hsm.configuration().display());
    let line = ["--pkcs11-module", &module, "--pkcs11-token", TOKEN, "--pkcs11-key", KEY];
    let line = [&line[..], &["--pkcs11-pin-file", &pin_file, "--pkcs11-env", &variable]].concat();
    let (mut cluster, _) =
        JoinedCluster::init(&[&line[..], &["--provider", "pkcs11", "--pkcs11-create-key"]].concat(), "");
    cluster.start_node(1);
    cluster.create_secret(NAME, VALUE);

    let machine = cluster.new_machine();
    let (id, token) = cluster.create_token();
    cluster.join_without_keyfile(&machine, &token).args(line).run().unwrap().success().unwrap();
    cluster.put_machine(id, machine);
    cluster.start_node(id);
    cluster.wait_for_voters(&[1, id]);
    cluster.assert_readable(id, NAME, VALUE);
}
