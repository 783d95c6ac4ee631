//! `secret recover` with a scheduled backup of a running cluster.

use jiff::Timestamp;
use serde_json::json;
use tempfile::TempDir;
use testkit::{Cluster, WAIT_TIMEOUT, until};

use crate::operations::backup::files;
use crate::security::builtin_policies::User;

#[ignore = "cluster"]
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

#[ignore = "cluster"]
#[test]
fn copy_keeps_protection_and_recovery_names_what_differs() {
    let cluster = Cluster::start(1).unwrap();
    let directory = TempDir::with_prefix("conclave-backups-").unwrap();
    let attempt = |line: &str, stdin: &str| cluster.conclave(line.split(' ')).stdin(stdin).run().unwrap();
    let run = |line: &str, stdin: &str| attempt(line, stdin).success().unwrap();
    let differences = |line: &str| {
        let recovered = attempt(&format!("secret recover {line} --output json"), "").json().unwrap();
        let parts = recovered["Differences"].as_array().unwrap().iter().map(|it| it["Part"].as_str().unwrap());
        parts.collect::<Vec<_>>().join(" ")
    };
    run("secret create prod/api --tag team=blue", "outdated");
    run("secret create production", "unrelated");
    assert_eq!(differences(&format!("production --at {}", Timestamp::now())), "settings");
    let key = attempt("kms create-key --output json", "").json().unwrap();
    run(&format!("secret create prod/db --kms-key-id {}", key["KeyMetadata"]["KeyId"].as_str().unwrap()), "password");
    let deny = json!({ "Effect": "Deny", "Principal": "*", "Action": "secretsmanager:TagResource", "Resource": "*" });
    run("secret policy put prod/db --from-file -", &json!({ "Statement": deny }).to_string());
    run("rotator create pg --builtin postgres --allow-host db.invalid --allow-user app", "");
    run("secret rotate prod/db --rotator pg --automatically-after-days 30 --no-rotate-immediately", "");
    run(&format!("backup schedule set --every 1h --to {}", directory.path().display()), "");
    until("a scheduled backup", WAIT_TIMEOUT, || Ok(files(directory.path(), "backup")?.pop())).unwrap();
    run("secret put prod/api", "right");
    let then = Timestamp::now();

    run("secret copy prod/db stage/db", "");
    assert_eq!(run("secret get stage/db", ""), "password");
    assert!(run("secret describe stage/db", "").contains(key["KeyMetadata"]["KeyId"].as_str().unwrap()));
    assert_eq!(attempt("secret policy get stage/db", "").json().unwrap(), json!({ "Statement": [deny] }));
    run("secret copy prod/db stage/db --overwrite", "");
    for (options, cause) in
        [("", "does not use the KMS key"), (" --kms-key-id alias/aws/secretsmanager", "denies access")]
    {
        let refused = attempt(&format!("secret copy prod/db production --overwrite{options}"), "");
        assert!(refused.stderr.contains(cause), "{refused:?}");
        assert_eq!(run("secret get production", ""), "unrelated");
    }
    assert_eq!(attempt("secret copy production plain", "").stderr, "");

    run("secret put prod/api", "overwritten");
    assert_eq!(differences(&format!("prod/api --at {then}")), "");
    assert_eq!(run("secret get prod/api", "").trim_end(), "right");
    run("secret untag prod/api team", "");
    assert_eq!(differences(&format!("prod/api --at {then}")), "tags");

    let refused = attempt(&format!("secret recover prod/db --at {then}"), "");
    assert!(refused.stderr.contains("rotation enabled"), "{refused:?}");
    assert_eq!(differences(&format!("prod/db --at {then} --force")), "");
    run("secret delete prod/db --force --yes", "");
    run("secret delete production --force --yes", "");
    let recreated = attempt(&format!("secret recover prod/db --at {then}"), "");
    assert_eq!(recreated.code, Some(6), "{recreated:?}");
    for difference in ["comes from the backup", "has a new ARN", "rotation is off"] {
        assert!(recreated.stderr.contains(difference), "{recreated:?}");
    }

    let deleted = run("audit lookup --event DeleteSecret --resource prod/", "");
    assert_eq!(deleted.lines().map(|line| line.contains("prod/db")).collect::<Vec<_>>(), [true], "{deleted}");
}
