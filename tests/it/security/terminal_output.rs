//! Commands never write key material, or control characters supplied by other users, to a terminal or a log.

use std::fs;

use serde_json::json;
use testkit::Cluster;
use testkit::bulk_calls::{Call, Caller};

use crate::support::manual_cluster::ManualCluster;

const HOSTILE: &str = "ok\x1b[2K\rforged\u{9b}\u{202e}\nforged line";

#[ignore = "cluster, contract"]
#[tokio::test]
async fn user_text_is_escaped_except_values() {
    let cluster = Cluster::start(1).unwrap();
    let mut caller = Caller::new(&cluster.signed(1).unwrap()).await.unwrap();
    let version = |token: u8| json!(format!("{token:032}"));
    let create =
        json!({"Name": "a", "ClientRequestToken": version(1), "Description": HOSTILE, "SecretString": HOSTILE});
    let value = json!({ HOSTILE: 1 }).to_string();
    let put =
        json!({"SecretId": "a", "ClientRequestToken": version(2), "SecretString": value, "VersionStages": [HOSTILE]});
    caller.send(&Call::secrets("CreateSecret", &create)).await.unwrap();
    caller.send(&Call::secrets("PutSecretValue", &put)).await.unwrap();
    let key = caller.send(&Call::kms("CreateKey", &json!({"Description": HOSTILE}))).await.unwrap().json().unwrap();
    let key = key["KeyMetadata"]["KeyId"].as_str().unwrap();

    let commands: [&[&str]; 7] = [
        &["secret", "describe", "a"],
        &["secret", "list", "--long"],
        &["secret", "versions", "a"],
        &["secret", "history", "a"],
        &["secret", "get", "a", "--version-id", "00000000000000000000000000000002", "--field", "missing"],
        &["secret", "get", "a", "--version-stage", "missing\x1b[2Kforged"],
        &["key", "describe", key],
    ];
    for command in commands {
        for format in ["text", "table", "json"] {
            let finished = cluster.conclave(command).args(["--output", format]).run().unwrap();
            let printed = finished.stdout + &finished.stderr;
            assert!(printed.contains("forged"), "{command:?} {format}: {printed:?}");
            assert!(!printed.contains(['\x1b', '\r', '\u{9b}', '\u{202e}']), "{command:?} {format}: {printed:?}");
            assert!(!printed.contains("\nforged"), "{command:?} {format}: {printed:?}");
        }
    }

    let get = || cluster.conclave(["secret", "get", "a"]);
    // An argument with several lines may be the contents of a file, so it is not quoted at all.
    let error = get().args(["--version-stage", "missing\x1b[2K\nforged"]).run().unwrap().stderr;
    assert!(error.contains("[not shown") && !error.contains("forged"), "{error:?}");
    assert_eq!(get().run().unwrap().stdout, HOSTILE);
    assert_eq!(get().args(["--output", "json"]).run().unwrap().json().unwrap()["SecretString"], HOSTILE);
}

#[ignore = "cluster, contract"]
#[test]
fn errors_never_quote_key_material() {
    let (mut cluster, _) = ManualCluster::init(&["--provider", "keyfile"], "");
    cluster.issue(&[]);
    let node = cluster.node_dir(1);
    let check_with = |file: &str, content: &str, secret: &str, cause: &str| {
        let path = node.join(file);
        let original = fs::read(&path).unwrap();
        fs::write(&path, content).unwrap();
        let finished = cluster.server(1, &["--check"]).run().unwrap();
        fs::write(&path, original).unwrap();
        let as_numbers = format!("{:?}", secret.as_bytes());
        let printed = finished.stdout + &finished.stderr;
        assert!(finished.code != Some(0) && printed.contains(cause), "{file}: {printed}");
        assert!(
            !printed.contains(secret) && !printed.contains(as_numbers.trim_matches(['[', ']'])),
            "{file}: {printed}"
        );
    };

    for name in ["node", "server"] {
        let key_file = format!("tls/{name}.key");
        let certificate_file = format!("tls/{name}.pem");
        let key = fs::read_to_string(node.join(&key_file)).unwrap();
        let certificate = fs::read_to_string(node.join(&certificate_file)).unwrap();
        let secret = &key.lines().nth(1).unwrap()[40..];
        for single_line in [key.replace('\n', " "), key.replace('\n', "\\n")] {
            check_with(&key_file, &single_line, secret, "line breaks are missing");
            check_with(&certificate_file, &format!("{certificate}{single_line}"), secret, "line breaks are missing");
            check_with("conclave.toml", &single_line, secret, "invalid TOML on line 1");
        }
    }
    let root_key = fs::read_to_string(cluster.path().join("operator/root.keyfile")).unwrap();
    let digits = root_key.lines().last().unwrap();
    check_with("conclave.toml", digits, digits, "invalid TOML on line 1");
}
