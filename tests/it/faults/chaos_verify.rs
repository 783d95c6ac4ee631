//! `conclave chaos verify` against a running cluster: verdicts, permissions and cleanup.

use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStderr, Stdio};

use rustix::process::Signal;
use serde_json::{Value, json};
use testkit::Cluster;
use testkit::process::signal;

/// A `verify` process whose workload is running.
struct Verify {
    child: Child,
    progress: Lines<BufReader<ChildStderr>>,
}

impl Verify {
    fn start(cluster: &Cluster, options: &[&str]) -> Self {
        let mut command = cluster.conclave(["chaos", "verify", "--output", "json"]).args(options).command();
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let progress = BufReader::new(child.stderr.take().unwrap()).lines();
        let mut verify = Self { child, progress };
        verify.wait_for("the workload is running");
        verify
    }

    fn wait_for(&mut self, text: &str) {
        let mut lines = self.progress.by_ref().map(Result::unwrap).inspect(|line| println!("{line}"));
        assert!(lines.any(|line| line.contains(text)), "verify exited before it printed {text:?}");
    }

    fn finish(mut self) -> (Option<i32>, Value) {
        self.wait_for("removed the test data");
        let output = self.child.wait_with_output().unwrap();
        (output.status.code(), serde_json::from_slice(&output.stdout).unwrap())
    }
}

fn conclave(cluster: &Cluster, line: &str) -> String {
    cluster.conclave(line.split(' ')).run().unwrap().success().unwrap()
}

fn secrets_and_users(cluster: &Cluster) -> [String; 2] {
    ["secret list --include-planned-deletion", "iam list-users"].map(|line| conclave(cluster, line))
}

/// Returns the descriptions of the KMS keys that `verify` created.
fn test_keys(cluster: &Cluster) -> Vec<String> {
    let describe = |key| conclave(cluster, &format!("key describe {key} --output json"));
    conclave(cluster, "key list").lines().map(describe).filter(|key| key.contains("conclave chaos")).collect()
}

fn names_with_verdict<'a>(report: &'a Value, verdict: &str) -> Vec<&'a str> {
    let guarantees = report["guarantees"].as_array().unwrap().iter();
    guarantees.filter(|it| it["verdict"] == verdict).map(|it| it["name"].as_str().unwrap()).collect()
}

#[ignore = "cluster"]
#[tokio::test]
async fn reports_an_outage_and_leaves_other_data_alone() {
    let cluster = Cluster::start(3).unwrap();
    cluster.conclave(["secret", "create", "prod/db"]).stdin("hunter2").run().unwrap().success().unwrap();
    let before = secrets_and_users(&cluster);
    let leader = cluster.leader(None).await.unwrap();

    // The other members are discovered from one endpoint.
    let endpoint = cluster.node(1).unwrap().client_addr;
    let mut verify = Verify::start(&cluster, &["--duration", "10s", "--with-key", "--endpoints", &endpoint]);
    verify.wait_for("is the leader");
    cluster.kill_9(&[leader]).unwrap();
    verify.wait_for(&format!("node {leader} fails requests"));
    cluster.restart(leader).unwrap();
    let (code, report) = verify.finish();

    assert_eq!((code, names_with_verdict(&report, "held").len()), (Some(0), 8), "{report:#}");
    assert_eq!((&report["run"]["nodes"], &report["faults"][0]["kind"]), (&json!(3), &json!("outage")));
    assert_eq!(secrets_and_users(&cluster), before);
    let keys = test_keys(&cluster);
    assert!(!keys.is_empty() && keys.iter().all(|key| key.contains("PendingDeletion")), "{keys:?}");
}

#[ignore = "cluster"]
#[test]
fn cleans_up_after_a_signal() {
    let cluster = Cluster::start(1).unwrap();
    let before = secrets_and_users(&cluster);
    for interrupt in [Signal::INT, Signal::TERM] {
        let verify = Verify::start(&cluster, &[]);
        assert_ne!(secrets_and_users(&cluster), before);
        signal(verify.child.id(), interrupt);
        let (code, report) = verify.finish();
        assert_eq!((code, &report["verdict"]), (Some(6), &json!("inconclusive")), "{report:#}");
        assert_eq!(secrets_and_users(&cluster), before);
    }
    assert_eq!(test_keys(&cluster), [""; 0]);
}

#[ignore = "cluster"]
#[tokio::test]
async fn checks_without_permission_are_inconclusive() {
    let cluster = Cluster::start(1).unwrap();
    conclave(&cluster, "iam create-user --user-name tester");
    let key = cluster.signed(1).unwrap().iam("CreateAccessKey", &[("UserName", "tester")]).await.unwrap();
    let verify = |options: &[&str]| {
        let credentials = [
            ("CONCLAVE_CERT", ""),
            ("CONCLAVE_KEY", ""),
            ("AWS_ACCESS_KEY_ID", key.element("AccessKeyId").unwrap()),
            ("AWS_SECRET_ACCESS_KEY", key.element("SecretAccessKey").unwrap()),
        ];
        let verify = cluster.conclave(["chaos", "verify", "--duration", "4s", "--rate", "100", "--output", "json"]);
        verify.args(options).envs(credentials).run().unwrap()
    };
    let denied = verify(&[]);
    assert!(denied.code == Some(1) && denied.stderr.contains("needs secretsmanager:DeleteSecret"), "{}", denied.stderr);

    let policy = "arn:aws:iam::aws:policy/SecretsManagerReadWrite";
    conclave(&cluster, &format!("iam attach-user-policy --user-name tester --policy-arn {policy}"));
    let before = secrets_and_users(&cluster);
    let partial = verify(&[]);
    let report: Value = serde_json::from_str(&partial.stdout).expect(&partial.stderr);
    assert_eq!(names_with_verdict(&report, "inconclusive"), ["revocation", "audit", "digest"], "{report:#}");
    assert_eq!(partial.code, Some(6));
    verify(&["--skip", "revocation,audit,digest"]).success().unwrap();
    assert_eq!(secrets_and_users(&cluster), before);
}
