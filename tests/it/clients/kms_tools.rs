//! Tests unmodified third-party software that keeps its keys in the cluster's KMS.

use std::fs;

use serde_json::Value;
use testkit::databases::{DatabaseKind, DatabaseServer, MASTER, MASTER_PASSWORD};
use testkit::provision::source_root;
use testkit::{Cluster, tool};

#[ignore = "needs `cargo xtask test`"]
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

#[ignore = "needs `cargo xtask test`"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mongodb_encrypts_fields_and_rewraps_keys() {
    let cluster = Cluster::start(1).unwrap();
    let server = DatabaseServer::start(DatabaseKind::MongoDb).await.unwrap();
    let settings = server.secret(MASTER, MASTER_PASSWORD);
    let script = source_root().join("tests/clients/python/field_encryption.py");
    cluster.python(&[script.to_str().unwrap(), &settings.to_string()]).unwrap().run().unwrap().success().unwrap();
}
