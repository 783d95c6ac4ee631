//! Tests each key provider that needs no PKCS#11 module, starting from `operator init`: data stays readable after all
//! nodes restart.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use testkit::process::ProcessOutput;

use super::*;
use crate::support::manual_cluster::ManualCluster;

/// The minimum Argon2id memory cost, because these tests try passphrases a dozen times.
const MEMORY: [&str; 2] = ["--passphrase-memory-mib", "64"];
const PASSPHRASE: &str = "correct horse battery staple";
const OTHER_PASSPHRASE: &str = "tr0ub4dor and three more";

/// Creates a three-node cluster that an operator has to unseal, and stores one secret in it.
fn attended(arguments: &[&str], lines: &str, unseal: impl Fn(&ManualCluster, &Value)) -> (ManualCluster, Value) {
    let (mut cluster, created) = ManualCluster::init(arguments, lines);
    cluster.issue(&[]);
    // Needing operator input at each start is not a configuration error.
    cluster.server(2, &["--check"]).run().unwrap().success().unwrap();
    let ids = cluster.ids();
    cluster.start(&ids);
    cluster.until_sealed(&ids);
    unseal(&cluster, &created);
    cluster.join();
    cluster.create(NAME, VALUE);
    cluster.restart(&ids);
    cluster.until_sealed(&ids);
    (cluster, created)
}

fn assert_serves(cluster: &ManualCluster) {
    for id in cluster.ids() {
        cluster.assert_readable(id, NAME, VALUE);
    }
}

fn assert_fails_with(finished: &ProcessOutput, reason: &str) {
    assert_eq!(finished.code, Some(1), "{finished:?}");
    let output = format!("{}{}", finished.stdout, finished.stderr);
    assert!(output.contains(reason), "{reason}: {finished:?}");
}

fn provider_ids(list: &Value, kind: &str) -> Vec<String> {
    let providers = list["providers"].as_array().unwrap().iter().filter(|provider| provider["kind"] == kind);
    providers.map(|provider| provider["id"].as_str().unwrap().to_owned()).collect()
}

fn texts(list: &Value) -> Vec<String> {
    list.as_array().unwrap().iter().map(|text| text.as_str().unwrap().to_owned()).collect()
}

#[ignore = "cluster"]
#[test]
fn keyfile_auto_unseals_only_while_private() {
    let (mut cluster, _) = ManualCluster::init(&["--provider", "keyfile"], "");
    cluster.issue(&[]);
    let ids = cluster.ids();
    cluster.start(&ids);
    cluster.join();
    cluster.create(NAME, VALUE);
    cluster.restart(&ids);
    assert_serves(&cluster);

    let keyfile = cluster.node_dir(3).join("root.keyfile");
    let mode = |mode| fs::set_permissions(&keyfile, fs::Permissions::from_mode(mode)).unwrap();
    cluster.kill(3);
    mode(0o644);
    for more in [&["--check"][..], &[]] {
        assert_fails_with(&cluster.server(3, more).run().unwrap(), "has mode 0644");
    }
    mode(0o600);
    cluster.restart(&[3]);
    assert_serves(&cluster);
}

#[ignore = "cluster"]
#[test]
fn passphrase_unseals_and_can_be_replaced() {
    let arguments = [&["--provider", "passphrase"][..], &MEMORY].concat();
    let unseal = |cluster: &ManualCluster, _: &Value| {
        cluster.unseal("--with-passphrase", PASSPHRASE).success().unwrap();
    };
    let (mut cluster, _) = attended(&arguments, PASSPHRASE, unseal);
    let ids = cluster.ids();
    assert_fails_with(&cluster.unseal("--with-passphrase", OTHER_PASSPHRASE), "wrong passphrase");
    cluster.until_sealed(&ids);
    unseal(&cluster, &Value::Null);
    assert_serves(&cluster);

    let operator = |arguments: &[&str], lines: &[&str]| {
        let arguments = [&["operator"], arguments, &["--output", "json"]].concat();
        cluster.conclave(arguments).stdin(lines.join("\n") + "\n").run().unwrap()
    };
    let add = [&["provider", "add", "passphrase", "--with-passphrase"][..], &MEMORY].concat();
    let list = operator(&["provider", "list"], &[]).json().unwrap();
    let old = provider_ids(&list, "passphrase").remove(0);
    assert_fails_with(&operator(&add, &[OTHER_PASSPHRASE, OTHER_PASSPHRASE]), "wrong passphrase");
    assert_fails_with(&operator(&add, &[PASSPHRASE, "too short"]), "must be at least 12 bytes long");
    let added = operator(&add, &[PASSPHRASE, OTHER_PASSPHRASE]).json().unwrap();
    assert_eq!(provider_ids(&added, "passphrase").len(), 2, "{added}");

    // Either passphrase works, regardless of the position of its wrapped key.
    for (passphrase, opens) in [(PASSPHRASE, [true, false]), (OTHER_PASSPHRASE, [false, true])] {
        let reports = operator(&["provider", "verify", "--with-passphrase"], &[passphrase]).json().unwrap();
        let output: Vec<bool> =
            reports["providers"].as_array().unwrap().iter().map(|report| report["opens"] == true).collect();
        assert_eq!(output, opens, "{reports}");
    }
    // Both passphrases are required, in any order.
    let rotate = ["rotate-root", "--with-passphrase", "--with-passphrase"];
    assert_fails_with(&operator(&rotate[..2], &[PASSPHRASE]), "wrong passphrase");
    operator(&rotate, &[OTHER_PASSPHRASE, PASSPHRASE]).success().unwrap();

    // The old provider can only be removed once a remaining one has been verified.
    let remove = ["provider", "remove", &old, "--with-passphrase"];
    assert_fails_with(
        &operator(&remove, &[PASSPHRASE]),
        "could not verify that any remaining provider can unwrap the root key",
    );
    operator(&remove, &[OTHER_PASSPHRASE]).success().unwrap();
    let left = operator(&["provider", "list"], &[]).json().unwrap();
    let last = provider_ids(&left, "passphrase").remove(0);
    let remove = ["provider", "remove", &last, "--with-passphrase"];
    assert_fails_with(&operator(&remove, &[OTHER_PASSPHRASE]), "is the last provider");

    cluster.restart(&ids);
    cluster.until_sealed(&ids);
    assert_fails_with(&cluster.unseal("--with-passphrase", PASSPHRASE), "wrong passphrase");
    cluster.unseal("--with-passphrase", OTHER_PASSPHRASE).success().unwrap();
    assert_serves(&cluster);
}

/// Forges a share with a valid set ID, numbers and checksum, but wrong share data.
fn forged(share: &str) -> String {
    const ALPHABET: &[u8; 32] = b"0123456789ABCDEFGHJKMNPQRSTVWXYZ";
    let digits = share.bytes().skip("CKS".len()).filter(|byte| *byte != b'-');
    let digits: Vec<u64> =
        digits.map(|digit| ALPHABET.iter().position(|letter| *letter == digit).unwrap() as u64).collect();
    let bits = |eight: &[u64]| eight.iter().fold(0, |bits, digit| bits << 5 | digit).to_be_bytes();
    let mut bytes: Vec<u8> = digits.chunks(8).flat_map(|eight| bits(eight)[3..].to_vec()).collect();
    let body = bytes.len() - 6;
    bytes[body - 1] ^= 1;
    let checksum = Sha256::digest(&bytes[..body]);
    bytes[body..].copy_from_slice(&checksum[..6]);
    let text = bytes.chunks(5).flat_map(|five| {
        let bits = five.iter().fold(0u64, |bits, byte| bits << 8 | u64::from(*byte));
        (0..8).map(move |index| char::from(ALPHABET[usize::try_from(bits >> (35 - 5 * index) & 31).unwrap()]))
    });
    format!("CKS{}", text.collect::<String>())
}

fn mistyped(share: &str) -> String {
    let mut text = share.to_owned();
    let last = if text.pop() == Some('A') { 'B' } else { 'A' };
    text.push(last);
    text
}

#[ignore = "cluster"]
#[test]
fn shares_unseal_and_bad_ones_are_identified() {
    let arguments = ["--provider", "shamir", "--shares", "5", "--threshold", "3"];
    let unseal = |cluster: &ManualCluster, created: &Value| {
        let shares = texts(&created["shares"]);
        cluster.unseal("--with-shares", &(shares[1..4].join("\n") + "\n")).success().unwrap();
    };
    let (cluster, created) = attended(&arguments, "", unseal);
    let ids = cluster.ids();
    let shares = texts(&created["shares"]);
    assert_eq!(shares.len(), 5);
    let give = |shares: &[&str]| cluster.unseal("--with-shares", &(shares.join("\n") + "\n"));

    assert_fails_with(&give(&[&mistyped(&shares[0])]), "the share is mistyped");
    assert_fails_with(&give(&[&forged(&shares[2])]), "share 3 does not match the share that was issued");
    let (_, outsider) = ManualCluster::init(&arguments, "");
    assert_fails_with(&give(&[&texts(&outsider["shares"])[3]]), "which is not in the keyring");
    // None of the bad shares displaced or consumed a valid one.
    let two = give(&[&shares[2], &shares[0]]);
    assert_fails_with(&two, "2 of 3 shares entered");
    cluster.until_sealed(&ids);
    assert_fails_with(&give(&[&forged(&shares[4])]), "share 5 does not match the share that was issued");
    assert_fails_with(&give(&[&shares[0]]), "share 1 has already been submitted");
    give(&[&shares[4]]).success().unwrap();
    assert_serves(&cluster);

    // An unsealed node identifies bad shares too.
    let verify = |shares: &[&str]| {
        let line = ["operator", "provider", "verify", "--with-shares"];
        cluster.conclave(line).stdin(shares.join("\n") + "\n").run().unwrap()
    };
    assert_fails_with(&verify(&[&shares[0], &shares[1]]), "not enough shares: 2 provided, 3 required");
    assert_fails_with(&verify(&[&shares[0], &mistyped(&shares[1]), &shares[2]]), "share 2: it is mistyped");
    let forged = forged(&shares[1]);
    assert_fails_with(
        &verify(&[&shares[0], &forged, &shares[2], &shares[3]]),
        "share 2 does not match the share that was issued",
    );
    verify(&[&shares[4], &shares[1], &shares[2]]).success().unwrap();
}

/// Runs `operator rekey`, and confirms by re-entering the new shares whose indexes are in the range `typed`.
fn rekey(
    cluster: &ManualCluster,
    with: &str,
    first_line: &str,
    typed: std::ops::Range<usize>,
) -> (ProcessOutput, Vec<String>) {
    let program = cluster.conclave(["operator", "rekey", "--shares", "5", "--threshold", "3", with, "--replaces"]);
    let list = cluster.conclave(["operator", "provider", "list", "--output", "json"]).run().unwrap().json().unwrap();
    let old = list["providers"][0]["id"].as_str().unwrap().to_owned();
    let mut command = program.args([&old]).command();
    let mut rekey = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut input = rekey.stdin.take().unwrap();
    writeln!(input, "{first_line}").unwrap();
    let mut lines = BufReader::new(rekey.stdout.take().unwrap()).lines().map(Result::unwrap);
    let mut shares = Vec::new();
    for line in lines.by_ref() {
        shares.extend(line.trim().starts_with("CKS").then(|| line.trim().to_owned()));
        if shares.len() == 5 {
            break;
        }
    }
    for share in &shares[typed] {
        writeln!(input, "{share}").unwrap();
    }
    drop(input);
    let stdout = lines.collect::<Vec<String>>().join("\n");
    let ended = rekey.wait_with_output().unwrap();
    let stderr = String::from_utf8_lossy(&ended.stderr).into_owned();
    (ProcessOutput { command: "rekey".to_owned(), code: ended.status.code(), stdout, stderr }, shares)
}

#[ignore = "cluster"]
#[test]
fn confirmed_shares_replace_a_passphrase() {
    let arguments = [&["--provider", "passphrase"][..], &MEMORY].concat();
    let unseal = |cluster: &ManualCluster, _: &Value| {
        cluster.unseal("--with-passphrase", PASSPHRASE).success().unwrap();
    };
    let (mut cluster, created) = attended(&arguments, PASSPHRASE, unseal);
    unseal(&cluster, &created);
    assert_serves(&cluster);
    let ids = cluster.ids();

    // After an interrupted rekey, both the passphrase and the new shares are valid.
    let (given_up, first) = rekey(&cluster, "--with-passphrase", PASSPHRASE, 0..2);
    assert_fails_with(&given_up, "the new shares were not confirmed");
    let verify = |with: &str, lines: &str| {
        let line = ["operator", "provider", "verify", with, "--output", "json"];
        cluster.conclave(line).stdin(lines).run().unwrap().json().unwrap()
    };
    assert_eq!(verify("--with-passphrase", PASSPHRASE)["providers"][0]["opens"], true);
    assert_eq!(verify("--with-shares", &(first[..3].join("\n") + "\n"))["providers"][1]["opens"], true);

    let (done, shares) = rekey(&cluster, "--with-passphrase", PASSPHRASE, 1..4);
    assert_eq!(done.code, Some(0), "{done:?}");
    assert_ne!(first, shares);
    cluster.restart(&ids);
    cluster.until_sealed(&ids);
    assert_fails_with(
        &cluster.unseal("--with-passphrase", PASSPHRASE),
        "the keyring has no provider for this passphrase",
    );
    cluster.unseal("--with-shares", &(shares[2..].join("\n") + "\n")).success().unwrap();
    assert_serves(&cluster);
}

/// A migration adds the new provider and removes the old one, without downtime.
#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn live_cluster_migrates_between_providers() {
    let cluster = Cluster::start_with(3, &[("CONCLAVE_KEYS_PEER_UNSEAL", "false")]).unwrap();
    let ids = cluster.ids().unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin(VALUE).run().unwrap().success().unwrap();
    let operator = |arguments: &[&str], lines: &[&str]| {
        let arguments = [&["operator"], arguments, &["--output", "json"]].concat();
        cluster.conclave(arguments).stdin(lines.join("\n") + "\n").run().unwrap()
    };
    let id_of = |kind: &str| {
        let list = operator(&["provider", "list"], &[]).json().unwrap();
        provider_ids(&list, kind).remove(0)
    };
    let keyfile = id_of("keyfile");

    // keyfile -> passphrase
    let add = [&["provider", "add", "passphrase"][..], &MEMORY].concat();
    operator(&add, &[PASSPHRASE]).success().unwrap();
    assert_fails_with(&operator(&["provider", "remove", &keyfile], &[]), "Pass `--with-passphrase`");
    let mistyped = operator(&["provider", "remove", &keyfile, "--with-passphrase"], &[OTHER_PASSPHRASE]);
    assert_fails_with(&mistyped, "wrong passphrase");
    operator(&["provider", "remove", &keyfile, "--with-passphrase"], &[PASSPHRASE]).success().unwrap();
    restart(&cluster, &ids);
    until_sealed(&cluster, &ids);
    let seal = seal_statuses(&cluster).remove(&2).unwrap();
    assert!(
        seal["why"]
            .as_str()
            .unwrap()
            .contains("waiting for a passphrase: run `conclave operator unseal --with-passphrase`"),
        "{seal}"
    );
    operator(&["unseal", "--with-passphrase"], &[PASSPHRASE]).success().unwrap();
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }

    assert_fails_with(&operator(&["rotate-barrier"], &[]), "Pass `--with-passphrase`");

    // passphrase -> shares
    let add = ["provider", "add", "shamir", "--shares", "3", "--threshold", "2", "--with-passphrase"];
    let added = operator(&add, &[PASSPHRASE]).json().unwrap();
    assert_eq!((&added["providers"][1]["shares_needed"], &added["providers"][1]["shares"]), (&json!(2), &json!(3)));
    let shares = texts(&added["shares"]);
    let two = [shares[0].as_str(), &shares[2]];
    operator(&["provider", "remove", &id_of("passphrase"), "--with-shares"], &two).success().unwrap();
    restart(&cluster, &ids);
    until_sealed(&cluster, &ids);
    operator(&["unseal", "--with-shares"], &two).success().unwrap();
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }

    // shares -> keyfile, which is still next to the configuration
    operator(&["provider", "add", "keyfile", "--with-shares"], &two).success().unwrap();
    let reports = operator(&["provider", "verify", "--with-shares"], &two).json().unwrap();
    assert!(reports["providers"].as_array().unwrap().iter().all(|report| report["opens"] == true), "{reports}");
    operator(&["provider", "remove", &id_of("shamir")], &[]).success().unwrap();
    let list = operator(&["provider", "list"], &[]).json().unwrap();
    assert_eq!((list["providers"].as_array().unwrap().len(), provider_ids(&list, "keyfile")), (1, vec![keyfile]));
    assert!(list["providers"][0]["added"].is_string(), "{list}");
    restart(&cluster, &ids);
    for id in &ids {
        assert_readable(&cluster, *id).await;
    }
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keyfile_is_replaced_without_another_provider() {
    const NEW_KEY: &str = "6b1d0c7e5a49f3828d90e4b7a1c35f66027d8e9ab4c1f0357e2a69d8b3c4e5f1";
    let cluster = Cluster::start_with(1, &[("CONCLAVE_KEYS_PEER_UNSEAL", "false")]).unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin(VALUE).run().unwrap().success().unwrap();
    let provider = |arguments: &[&str]| {
        cluster.conclave([&["operator", "provider"], arguments, &["--output", "json"]].concat()).run().unwrap()
    };
    let old = provider_ids(&provider(&["list"]).json().unwrap(), "keyfile").remove(0);
    let new_keyfile = tempfile::NamedTempFile::new().unwrap();
    fs::write(&new_keyfile, NEW_KEY).unwrap();

    let added = provider(&["add", "keyfile", "--keyfile", new_keyfile.path().to_str().unwrap()]).json().unwrap();
    assert_eq!(provider_ids(&added, "keyfile").len(), 2);
    restart(&cluster, &[1]);
    assert_readable(&cluster, 1).await;
    assert_fails_with(&provider(&["remove", &old]), "could not verify that any remaining provider");

    let installed = cluster.dir().join("nodes/1/root.keyfile");
    fs::write(&installed, NEW_KEY).unwrap();
    provider(&["remove", &old]).success().unwrap();
    restart(&cluster, &[1]);
    assert_readable(&cluster, 1).await;

    fs::remove_file(installed).unwrap();
    let canary = testkit::Canary::new([("key", NEW_KEY)]).unwrap();
    assert_eq!(canary.scan([cluster.dir().to_owned()]).unwrap().findings.len(), 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cluster"]
async fn keyring_change_waits_for_reachable_members_and_names_the_others() {
    let (cluster, links) = Cluster::with_links(3).await.unwrap();
    let leader = cluster.leader(None).await.unwrap();
    let slow = leader % 3 + 1;
    let keyring = |id| fs::read(cluster.node(id).unwrap().data_dir.join("keyring")).unwrap();
    let endpoint = [("CONCLAVE_ENDPOINTS", cluster.node(leader).unwrap().client_addr)];
    let change = |command| cluster.conclave(["operator", command, "--output", "json"]).envs(endpoint.clone()).run();

    links.delay(leader, slow, Duration::from_millis(200));
    for command in ["rotate-barrier", "rotate-root"] {
        let before = keyring(slow);
        let changed = change(command).unwrap().json().unwrap();
        let stored = keyring(slow);
        assert!(stored != before && stored == keyring(leader), "{command} returned before node {slow} had the keyring");
        assert_eq!(changed["pending_members"], json!([]));
    }

    cluster.kill_9(&[slow]).unwrap();
    let output = change("rotate-root").unwrap();
    assert!(output.stderr.contains(&format!("node {slow} has not stored the new keyring")), "{}", output.stderr);
    assert_eq!(output.code, Some(6));
    let changed: serde_json::Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(changed["pending_members"], json!([{ "id": slow, "reason": "it is not responding" }]));
}
