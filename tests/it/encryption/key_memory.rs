//! A sealed node retains no keys in memory, and other processes cannot read the memory of a running node.
//!
//! The test obtains the keys as a node does: it decrypts the keyring with the keyfile, the checkpoint with the keyring,
//! and the wrapped keys in the checkpoint with the keys found so far.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{FileExt, PermissionsExt, chown};
use std::path::Path;
use std::process::{Command, Stdio};

use key_service::{Barrier, KeyMaterial, Keyfile, Keyring, secret_context};
use regex::bytes::Regex;
use serde_json::json;
use state::State;
use storage::SledStateStore;
use testkit::{Cluster, WAIT_TIMEOUT, until};

use crate::encryption::seal::{NAME, VALUE, assert_readable, conclave, until_sealed};

/// The UID of `nobody`.
const NOBODY: u32 = 65_534;
const PAGE_BYTES: u64 = 4_096;

/// A node's keys, labeled by kind.
struct Keys(Vec<(&'static str, [u8; 32])>);

impl Keys {
    /// Collects every key that the node's root key protects, using the state in its last checkpoint.
    fn of(cluster: &Cluster, id: u64) -> Self {
        let node = cluster.dir().join(format!("nodes/{id}"));
        let keyfile = Keyfile::open(node.join("root.keyfile")).unwrap();
        let keyring = Keyring::load(&cluster.node(id).unwrap().data_dir.join("keyring")).unwrap();
        let unsealed = keyring.unseal(&[&keyfile]).unwrap();
        let mut keys = vec![("root key", unsealed.root.danger_expose())];
        keys.extend(unsealed.barrier.danger_expose_terms().into_iter().map(|key| ("barrier term", key)));
        let barrier = std::sync::Arc::new(unsealed.barrier);
        let state = state(&cluster.node(id).unwrap().data_dir, barrier.clone());
        let materials: Vec<KeyMaterial> = materials(&state, &barrier);
        keys.extend(materials.iter().map(|material| ("key material", material.danger_expose())));
        keys.extend(data_keys(&state, &materials).into_iter().map(|key| ("data key", key)));
        for kind in ["root key", "barrier term", "key material", "data key"] {
            assert!(keys.iter().any(|(of, _)| *of == kind), "no {kind}");
        }
        Self(keys)
    }

    /// Returns the labels of the keys found in a process's memory, or `None` if the test is not allowed to read that
    /// memory.
    fn in_memory(&self, pid: u32) -> Option<Vec<&'static str>> {
        let escaped = |key: &[u8; 32]| key.iter().map(|byte| format!("\\x{byte:02x}")).collect::<String>();
        let any: Vec<String> = self.0.iter().map(|(_, key)| escaped(key)).collect();
        let any = Regex::new(&format!("(?s-u){}", any.join("|"))).unwrap();
        let mut found = BTreeSet::new();
        for chunk in memory(pid)? {
            for hit in any.find_iter(&chunk) {
                found.extend(self.0.iter().filter(|(_, key)| key.as_slice() == hit.as_bytes()).map(|(kind, _)| *kind));
            }
        }
        Some(found.into_iter().collect())
    }
}

/// Returns the populated pages of a process as contiguous chunks, or `None` if the test is not allowed to read them.
pub(crate) fn memory(pid: u32) -> Option<impl Iterator<Item = Vec<u8>>> {
    let memory = fs::File::open(format!("/proc/{pid}/mem")).ok()?;
    let pages = fs::File::open(format!("/proc/{pid}/pagemap")).ok()?;
    let maps = fs::read_to_string(format!("/proc/{pid}/maps")).ok()?;
    let is_readable = |line: &&str| line.split_ascii_whitespace().nth(1).is_some_and(|it| it.starts_with('r'));
    let mut runs: Vec<(u64, u64)> = Vec::new();
    for line in maps.lines().filter(is_readable) {
        let (start, end) = line.split_ascii_whitespace().next()?.split_once('-')?;
        let start = u64::from_str_radix(start, 16).ok()?;
        let end = u64::from_str_radix(end, 16).ok()?;
        let mut entries = vec![0; usize::try_from((end - start) / PAGE_BYTES * 8).ok()?];
        // Some kernel mappings have no pagemap entries.
        let _none = pages.read_exact_at(&mut entries, start / PAGE_BYTES * 8);
        let (entries, _) = entries.as_chunks::<8>();
        for (page, entry) in (start..end).step_by(usize::try_from(PAGE_BYTES).ok()?).zip(entries) {
            // Skip pages that are neither present nor swapped.
            if u64::from_le_bytes(*entry) >> 62 == 0 {
                continue;
            }
            match runs.last_mut() {
                Some((_, run_end)) if *run_end == page => *run_end += PAGE_BYTES,
                _ => runs.push((page, page + PAGE_BYTES)),
            }
        }
    }
    Some(runs.into_iter().map(move |(start, end)| {
        let mut chunk = vec![0; usize::try_from(end - start).unwrap()];
        // The range may have been unmapped in the meantime.
        let _gone = memory.read_exact_at(&mut chunk, start);
        chunk
    }))
}

/// Loads the state from a copy of a node's last checkpoint, because the original is in use.
fn state(data_dir: &Path, barrier: std::sync::Arc<Barrier>) -> State {
    let copy = tempfile::tempdir().unwrap();
    copy_tree(&data_dir.join("state"), copy.path());
    SledStateStore::open(copy.path(), barrier).unwrap().1.unwrap().state
}

pub(crate) fn copy_tree(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_tree(&entry.path(), &to);
        } else {
            fs::copy(entry.path(), to).unwrap();
        }
    }
}

fn materials(state: &State, barrier: &Barrier) -> Vec<KeyMaterial> {
    let sealed = state.sealed_keys().filter_map(|(key, sealed)| match key {
        state::SealedKey::Material { key, number } => Some((key, number, sealed)),
        _ => None,
    });
    let open = |(key, number, sealed): (_, u32, &std::sync::Arc<[u8]>)| {
        let account = state.encryption_key(&key).unwrap().account;
        KeyMaterial::open(barrier, account, key, number, sealed).unwrap()
    };
    sealed.map(open).collect()
}

fn data_keys(state: &State, materials: &[KeyMaterial]) -> Vec<[u8; 32]> {
    let mut keys = Vec::new();
    for secret in state.secrets_from(state::SecretUid(0)) {
        for entry in secret.versions.iter() {
            let Some(value) = entry.version.value.as_ref() else { continue };
            let is_its = |material: &&KeyMaterial| (material.key(), material.number()) == (value.key, value.material);
            let material = materials.iter().find(is_its).unwrap();
            let context = secret_context(&secret.arn, &entry.version.id);
            keys.push(material.unwrap_data_key(value.ciphertexts.wrapped_key(), &context).unwrap().danger_expose());
        }
    }
    keys
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sealing_erases_keys_from_memory() {
    let cluster = Cluster::start(3).unwrap();
    let ids = cluster.ids().unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin(VALUE).run().unwrap().success().unwrap();
    let key = conclave(&cluster, &["key", "create"])["KeyMetadata"]["Arn"].as_str().unwrap().to_owned();
    let create = json!({ "Name": "memory/own", "SecretString": "own", "KmsKeyId": key,
        "ClientRequestToken": "00000000-0000-0000-0000-000000000001" });
    let created = cluster.signed(ids[0]).unwrap().call("CreateSecret", &create).await.unwrap();
    assert!(created.status.is_success(), "{}", created.body);
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }
    conclave(&cluster, &["operator", "rotate-barrier"]);
    conclave(&cluster, &["cluster", "snapshot"]);
    let pids: Vec<u32> = ids.iter().map(|id| cluster.node(*id).unwrap().pid).collect();
    let keys: Vec<Keys> = ids.iter().map(|id| Keys::of(&cluster, *id)).collect();
    let mut shown = false;
    for (pid, keys) in pids.iter().zip(&keys) {
        // Only root can read a node's memory.
        let Some(found) = keys.in_memory(*pid) else { continue };
        assert!(
            found.contains(&"barrier term") && found.contains(&"key material"),
            "the memory scan missed known keys: {found:?}"
        );
        assert!(!found.contains(&"root key"), "a running node must not retain the root key");
        shown = true;
    }
    assert!(shown || !rustix::process::geteuid().is_root(), "root must be able to read the memory");

    conclave(&cluster, &["operator", "seal", "--yes"]);
    until_sealed(&cluster, &ids);
    for ((id, pid), keys) in ids.iter().zip(&pids).zip(&keys) {
        assert_eq!(cluster.node(*id).unwrap().pid, *pid, "the PID must not change");
        if let Some(found) = keys.in_memory(*pid) {
            assert_eq!(found, [""; 0], "node {id}");
        }
    }
}

fn as_nobody(program: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new("setpriv");
    let user = NOBODY.to_string();
    command.args(["--reuid", &user, "--regid", &user, "--clear-groups", "--no-new-privs", program]).args(arguments);
    command
}

/// Returns whether a process's memory can be read by the user that the process runs as.
fn may_read(pid: u32) -> bool {
    // Read one byte of the stack, which every process has.
    let read = format!(
        "start=$(grep '\\[stack\\]' /proc/{pid}/maps | cut -d- -f1) && \
         dd if=/proc/{pid}/mem bs=1 count=1 skip=$((0x$start)) status=none | wc -c | grep -qx 1"
    );
    as_nobody("sh", &["-c", &read]).stdout(Stdio::null()).stderr(Stdio::null()).status().unwrap().success()
}

#[ignore = "cluster, setpriv"]
#[test]
fn node_memory_is_unreadable_by_its_user() {
    let dir = tempfile::tempdir().unwrap();
    fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let program = dir.path().join("conclave");
    let data = dir.path().join("data");
    fs::copy(testkit::Provision::from_environment().unwrap().binary(), &program).unwrap();
    fs::create_dir(&data).unwrap();
    chown(&data, Some(NOBODY), Some(NOBODY)).unwrap();

    let data_dir = data.to_str().unwrap();
    let mut dev = as_nobody(program.to_str().unwrap(), &["dev", "--nodes", "1", "--data-dir", data_dir])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let nodes = until("the node", WAIT_TIMEOUT, || {
        assert!(dev.try_wait()?.is_none(), "dev exited");
        let text = fs::read_to_string(data.join("nodes.json")).ok();
        let nodes = text.and_then(|text| serde_json::from_str::<serde_json::Value>(&text).ok());
        Ok(nodes.filter(|_| data.join("env").exists()))
    });
    let looked = nodes.map(|nodes| {
        let pid = u32::try_from(nodes[0]["pid"].as_u64().unwrap()).unwrap();
        let mut other = as_nobody("sleep", &["600"]).spawn().unwrap();
        // The process belongs to root until `setpriv` executes the program.
        until("the other process", WAIT_TIMEOUT, || Ok(may_read(other.id()).then_some(()))).unwrap();
        let node = may_read(pid);
        let owner = fs::metadata(format!("/proc/{pid}/mem"));
        other.kill().unwrap();
        other.wait().unwrap();
        (node, std::os::unix::fs::MetadataExt::uid(&owner.unwrap()), fs::read_to_string(format!("/proc/{pid}/limits")))
    });
    testkit::process::signal(dev.id(), rustix::process::Signal::TERM);
    dev.wait().unwrap();
    let (node, owner, limits) = looked.unwrap();
    assert!(!node, "the memory of the node can be read");
    assert_eq!(owner, 0, "the /proc entry of a non-dumpable process belongs to root");
    let limits = limits.unwrap();
    let core = limits.lines().find(|line| line.starts_with("Max core file size")).unwrap();
    assert_eq!(core.split_ascii_whitespace().skip(4).take(2).collect::<Vec<_>>(), ["0", "0"], "{core}");
}
