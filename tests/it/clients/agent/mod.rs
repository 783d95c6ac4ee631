//! `conclave agent` with real clusters and SDKs. The `agent` crate tests the request guard and the cache's timing.

mod credentials;
mod files;
mod memory;
mod outage;
mod sdks;

use serde_json::{Value, json};
use testkit::{Cluster, Program};

/// Rules out polling, so that a change within a test's timeout proves that the watch reported it.
const WATCH_ONLY: &str = "poll_interval = '1h'\n";
const READ_AND_WATCH: &[&str] = &["secretsmanager:GetSecretValue", "secretsmanager:DescribeSecret", "kms:Decrypt"];

/// Returns the binary with root's certificate.
fn as_root(cluster: &Cluster) -> Program {
    cluster.program(cluster.provision().binary())
}

/// Returns the binary with the cluster's address but no credentials.
fn without_credentials(cluster: &Cluster) -> Program {
    let names = ["CONCLAVE_ENDPOINTS", "CONCLAVE_CA"];
    let program = Program::new(cluster.provision().binary(), cluster.dir());
    program.envs(names.map(|name| (name, cluster.variable(name).unwrap())))
}

/// Runs a command as root.
fn run(cluster: &Cluster, arguments: &[&str]) -> Value {
    let output = cluster.conclave(arguments).args(["--output", "json"]).run().unwrap().success().unwrap();
    serde_json::from_str(&output).unwrap_or_default()
}

fn create(cluster: &Cluster, name: &str, value: &str) {
    cluster.conclave(["secret", "create", name]).stdin(value).run().unwrap().success().unwrap();
}

fn put(cluster: &Cluster, name: &str, value: &str) {
    cluster.conclave(["secret", "put", name]).stdin(value).run().unwrap().success().unwrap();
}

fn policy(effect: &str, actions: &[&str], resource: &str) -> String {
    let statement = json!({ "Effect": effect, "Action": actions, "Resource": resource });
    json!({ "Version": "2012-10-17", "Statement": statement }).to_string()
}

/// Creates a user who may perform `actions`. Returns the binary with that user's access key, and the key's ID.
fn as_new_user(cluster: &Cluster, user: &str, actions: &[&str]) -> (Program, String) {
    run(cluster, &["iam", "create-user", "--user-name", user]);
    put_user_policy(cluster, user, "read", &policy("Allow", actions, "*"));
    let key = run(cluster, &["iam", "create-access-key", "--user-name", user]);
    let [id, secret] = ["AccessKeyId", "SecretAccessKey"].map(|field| key["AccessKey"][field].as_str().unwrap());
    (without_credentials(cluster).envs([("AWS_ACCESS_KEY_ID", id), ("AWS_SECRET_ACCESS_KEY", secret)]), id.to_owned())
}

fn put_user_policy(cluster: &Cluster, user: &str, name: &str, document: &str) {
    run(
        cluster,
        &["iam", "put-user-policy", "--user-name", user, "--policy-name", name, "--policy-document", document],
    );
}
