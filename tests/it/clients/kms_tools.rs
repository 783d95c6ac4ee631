//! Tests unmodified third-party software that keeps its keys in the cluster's KMS.

use std::fs;
use std::io::Read;
use std::net::TcpListener;
use std::sync::mpsc::{self, Receiver};
use std::thread;

use serde_json::Value;
use testkit::databases::{DatabaseKind, DatabaseServer, MASTER, MASTER_PASSWORD};
use testkit::provision::source_root;
use testkit::{Cluster, tool};

use crate::docs::example;

#[ignore = "cluster, python, sops, retry"]
#[test]
fn sops_survives_rotation_and_honors_disabled_keys() {
    const PLAINTEXT: &str = "password: correct horse\n";
    let cluster = Cluster::start(1).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let kms =
        |arguments: &[&str]| cluster.aws(&[&["kms"], arguments].concat()).unwrap().run().unwrap().success().unwrap();
    let sops = |arguments: &[&str]| {
        let sops = cluster.program(tool("sops").unwrap()).in_directory(directory.path());
        sops.envs([("HOME", directory.path())]).args(arguments).run().unwrap()
    };
    let created: Value = serde_json::from_str(&kms(&["create-key", "--output", "json"])).unwrap();
    let key = created["KeyMetadata"]["Arn"].as_str().unwrap();
    let file = directory.path().join("app.yaml");
    fs::write(&file, PLAINTEXT).unwrap();

    sops(&["encrypt", "--in-place", "--kms", key, "--encryption-context", "app:shop", "app.yaml"]).success().unwrap();
    assert!(!fs::read_to_string(&file).unwrap().contains("correct horse"));
    kms(&["rotate-key-on-demand", "--key-id", key]);
    assert_eq!(sops(&["decrypt", "app.yaml"]).success().unwrap(), PLAINTEXT);

    kms(&["disable-key", "--key-id", key]);
    let rejected = sops(&["decrypt", "app.yaml"]);
    assert!(rejected.code != Some(0) && rejected.stderr.contains("DisabledException"), "{}", rejected.stderr);
}

#[ignore = "cluster, python, cosign, retry"]
#[test]
fn cosign_follows_the_guide_offline() {
    let cluster = Cluster::start(1).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let (proxy, outside_requests) = refusing_proxy();
    let path = format!("{}:/usr/bin:/bin", tool("cosign").unwrap().display());
    let shell = |script: &str| {
        // Go uses the proxy for every host except loopback, where `AWS_ENDPOINT_URL` points.
        let bash =
            cluster.program("/bin/bash").envs([("PATH", &path), ("HTTPS_PROXY", &proxy), ("HTTP_PROXY", &proxy)]);
        bash.in_directory(directory.path()).args(["-e", "-c", script]).run().unwrap()
    };
    let recipe = example("deploy/docs/guides/keys.md", "Sign with cosign", "sh").replace("\\\n", " ");
    let step = |name: &str| recipe.lines().find(|line| line.contains(name)).unwrap();
    let file = directory.path().join("app.tar");
    fs::write(&file, "a release").unwrap();

    shell(&recipe).success().unwrap();
    let exported = cluster.conclave(["key", "public-key", "alias/cosign"]).run().unwrap().success().unwrap();
    assert_eq!(fs::read_to_string(directory.path().join("cosign.pub")).unwrap(), exported);

    fs::write(&file, "a modified release").unwrap();
    let rejected = shell(step("verify-blob"));
    assert!(rejected.code != Some(0) && rejected.stderr.contains("signature"), "{rejected:?}");
    let key = cluster.conclave(["key", "describe", "alias/cosign", "--output", "json"]).run().unwrap().json().unwrap();
    let disable = cluster.conclave(["key", "disable", key["KeyMetadata"]["KeyId"].as_str().unwrap()]);
    disable.run().unwrap().success().unwrap();
    let rejected = shell(step("sign-blob"));
    assert!(rejected.code != Some(0) && rejected.stderr.contains("DisabledException"), "{rejected:?}");
    assert_eq!(outside_requests.try_iter().collect::<Vec<_>>(), [""; 0]);
}

/// Starts an HTTP proxy that forwards nothing. Returns its URL, and the start of each request that it receives.
fn refusing_proxy() -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (sender, requests) = mpsc::channel();
    thread::spawn(move || {
        for mut connection in listener.incoming().flatten() {
            let mut start = [0; 256];
            let length = connection.read(&mut start).unwrap_or_default();
            let _finished = sender.send(String::from_utf8_lossy(&start[..length]).into_owned());
        }
    });
    (url, requests)
}

#[ignore = "cluster, python, mongodb, retry, on-change=kms"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mongodb_encrypts_fields_and_rewraps_keys() {
    let cluster = Cluster::start(1).unwrap();
    let server = DatabaseServer::start(DatabaseKind::MongoDb).await.unwrap();
    let settings = server.secret(MASTER, MASTER_PASSWORD);
    let script = source_root().join("tests/clients/python/field_encryption.py");
    cluster.python(&[script.to_str().unwrap(), &settings.to_string()]).unwrap().run().unwrap().success().unwrap();
}
