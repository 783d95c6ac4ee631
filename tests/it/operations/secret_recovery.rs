//! `secret recover` with a scheduled backup of a running cluster.

use jiff::Timestamp;
use serde_json::json;
use tempfile::TempDir;
use testkit::{Cluster, WAIT_TIMEOUT, until};

use crate::operations::backup::files;
use crate::security::builtin_policies::User;

#[ignore = "needs `cargo xtask test`"]
#[test]
fn recovered_secret_keeps_policy_and_is_audited() {
    let cluster = Cluster::start(1).unwrap();
    let directory = TempDir::with_prefix("conclave-backups-").unwrap();
    let run = |line: &[&str], stdin: &str| cluster.conclave(line).stdin(stdin).run().unwrap().success().unwrap();
    let user = User::with_policy(&cluster, "ann", "AdministratorAccess");
    let ann = cluster.conclave(["iam", "get-user", "--user-name", "ann"]).run().unwrap().json().unwrap();
    let deny = json!({ "Effect": "Deny", "Principal": { "AWS": ann["User"]["Arn"] }, "Action": "*", "Resource": "*" });
    run(&["secret", "create", "payroll"], "salaries");
    run(&["secret", "policy", "put", "payroll", "--from-file", "-"], &json!({ "Statement": deny }).to_string());
    run(&["backup", "schedule", "set", "--every", "1h", "--to", directory.path().to_str().unwrap()], "");
    until("a scheduled backup", WAIT_TIMEOUT, || Ok(files(directory.path(), "backup")?.pop())).unwrap();
    let then = Timestamp::now().to_string();
    run(&["secret", "delete", "payroll", "--force", "--yes"], "");

    let copy = ["secret", "recover", "payroll", "--at", &then, "--as", "copy"];
    user.assert_denied(&copy, "secretsmanager:GetSecretValue");
    let recovered = cluster.conclave(copy).args(["--output", "json"]).run().unwrap().json().unwrap();
    assert_eq!(recovered["PolicyRestored"], true);
    assert_eq!(run(&["secret", "get", "copy"], "").trim_end(), "salaries");
    user.assert_denied(&["secret", "get", "copy"], "secretsmanager:GetSecretValue");

    let lookup = ["audit", "lookup", "--resource", "payroll"];
    until("both recoveries in the trail", WAIT_TIMEOUT, || {
        Ok((run(&lookup, "").matches("RecoverSecret").count() == 2).then_some(()))
    })
    .unwrap();
}
