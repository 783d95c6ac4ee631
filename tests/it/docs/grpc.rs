//! Runs the programs in the gRPC guide and reference, from files outside the repository.

use std::fs::{self, File};
use std::path::Path;
use std::process::Child;

use testkit::{Cluster, Program, WAIT_TIMEOUT, until};

use super::example;
use crate::support::languages::Languages;

const GUIDE: &str = "deploy/docs/guides/grpc.md";
const NODE_CLIENT: &str = include_str!("../../clients/javascript/get_secret.js");
const SECRET: &str = "prod/db";

#[ignore = "cluster, python, node, go, jq, contract"]
#[test]
fn programs_fail_over_to_another_node() {
    let cluster = Cluster::start(3).unwrap();
    let login = |user| format!(r#"{{"username": "{user}", "password": "hunter2"}}"#);
    let write = |command, user| cluster.conclave(["secret", command, SECRET]).stdin(login(user)).run().unwrap();
    write("create", "anna").success().unwrap();
    let languages = Languages::install(&cluster).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let program = |file: &str, text: String| {
        fs::write(dir.path().join(file), text).unwrap();
        languages.program(&cluster, &dir.path().join(file)).unwrap()
    };
    let reader = program("get_secret.js", NODE_CLIENT.to_owned());
    let followers =
        [program("follow.py", example(GUIDE, "Python", "python")), program("follow.go", example(GUIDE, "Go", "go"))];

    // Kill the first node in the endpoint list.
    cluster.kill_9(&[cluster.ids().unwrap()[0]]).unwrap();
    assert_eq!(reader.args([SECRET]).run().unwrap().success().unwrap(), login("anna") + "\n");
    let outputs = ["python", "go"].map(|name| dir.path().join(name));
    let _running: Vec<Follower> =
        followers.iter().zip(&outputs).map(|(p, output)| Follower::start(p, output)).collect();
    let wait_for = |expected: &str| {
        for output in &outputs {
            let printed = || fs::read_to_string(output).unwrap();
            let waited = until(expected, WAIT_TIMEOUT, || Ok((printed() == expected).then_some(())));
            assert!(waited.is_ok(), "{} has {:?}", output.display(), printed());
        }
    };
    wait_for("connecting as anna\n");
    write("put", "ben").success().unwrap();
    wait_for("connecting as anna\nconnecting as ben\n");
}

/// A program that runs until it is dropped.
struct Follower(Child);

impl Follower {
    fn start(program: &Program, output: &Path) -> Self {
        Self(program.command().stdout(File::create(output).unwrap()).spawn().unwrap())
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        let _gone = self.0.kill();
        let _reaped = self.0.wait();
    }
}
