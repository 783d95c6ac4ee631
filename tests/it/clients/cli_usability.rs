//! Tests CLI usability: access keys, saved clusters and helpful errors.

use serde_json::{Value, json};
use testkit::{Cluster, ProcessOutput, WAIT_TIMEOUT, until};

const OK: Option<i32> = Some(0);
const REFUSED: Option<i32> = Some(1);
const USAGE: Option<i32> = Some(2);
const NOT_FOUND: Option<i32> = Some(4);
const SEALED: Option<i32> = Some(5);

/// The variables that select the cluster and the client certificate. An empty value counts as unset.
const CONCLAVE_VARIABLES: [&str; 4] = ["CONCLAVE_ENDPOINTS", "CONCLAVE_CA", "CONCLAVE_CERT", "CONCLAVE_KEY"];
/// The equivalent variables for AWS tools.
const AWS_VARIABLES: [&str; 4] = ["AWS_ENDPOINT_URL", "AWS_CA_BUNDLE", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];

fn run(cluster: &Cluster, arguments: &[&str], variables: &[(&str, &str)]) -> ProcessOutput {
    cluster.conclave(arguments).envs(variables.iter().copied()).run().unwrap()
}

fn without(names: &[&'static str]) -> Vec<(&'static str, &'static str)> {
    names.iter().map(|name| (*name, "")).collect()
}

#[track_caller]
fn assert_fails(output: &ProcessOutput, code: Option<i32>, advice: &str) {
    assert!(output.code == code && output.stderr.contains(advice), "{output:?}");
}

/// Creates a user who may read secrets, and returns the user's access key.
fn user(cluster: &Cluster, name: &str) -> [String; 2] {
    let policy = json!({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "secretsmanager:GetSecretValue", "Resource": "*"},
    ]});
    run(cluster, &["iam", "create-user", "--user-name", name], &[]).success().unwrap();
    let put = ["iam", "put-user-policy", "--user-name", name, "--policy-name", "read", "--policy-document"];
    run(cluster, &[&put[..], &[&policy.to_string()]].concat(), &[]).success().unwrap();
    let key = run(cluster, &["iam", "create-access-key", "--user-name", name], &[]).json().unwrap();
    assert_eq!(key["SecretAccessKey"], key["AccessKey"]["SecretAccessKey"]);
    ["AccessKeyId", "SecretAccessKey"].map(|member| key["AccessKey"][member].as_str().unwrap().to_owned())
}

#[ignore = "cluster, contract"]
#[test]
fn login_saves_access_key_without_its_secret() {
    let cluster = Cluster::start(3).unwrap();
    cluster.conclave(["secret", "create", "prod/db"]).stdin("hunter2").run().unwrap().success().unwrap();
    let [id, secret] = user(&cluster, "billing");
    let key = [("AWS_ACCESS_KEY_ID", id.as_str()), ("AWS_SECRET_ACCESS_KEY", &secret)];
    let who = |done: &ProcessOutput| done.stdout.trim_end().rsplit('/').next().unwrap_or_default().to_owned();

    // A shell with root's certificate and another user's access key names two identities.
    let both = run(&cluster, &["whoami"], &key);
    assert_fails(&both, USAGE, "user/billing");
    let same = run(&cluster, &["whoami"], &[]);
    assert!(same.stdout.ends_with(":root\n") && !same.stderr.contains("warning"), "{same:?}");

    let alone = [&key[..], without(&CONCLAVE_VARIABLES).as_slice()].concat();
    assert_eq!(who(&run(&cluster, &["whoami"], &alone)), "billing");
    assert_eq!(run(&cluster, &["secret", "get", "prod/db"], &alone).stdout, "hunter2");
    let denied = run(&cluster, &["cluster", "status"], &alone);
    assert!(denied.code == REFUSED && denied.stderr.contains("user/billing is not authorized"), "{denied:?}");
    let wrong = [&alone[..], &[("AWS_SECRET_ACCESS_KEY", "wrong")]].concat();
    let rejected = run(&cluster, &["secret", "get", "prod/db"], &wrong);
    assert!(rejected.code == REFUSED && rejected.stderr.contains("InvalidSignatureException"), "{rejected:?}");

    // Another shell needs only the cluster name. The saved file contains no secret.
    let saved = run(&cluster, &["login", "--cluster", "prod"], &alone);
    assert!(saved.code == Some(0) && saved.stderr.contains("only if you pass `--cluster prod`"), "{saved:?}");
    let nothing = [without(&CONCLAVE_VARIABLES), without(&AWS_VARIABLES)].concat();
    let remembered = run(&cluster, &["whoami", "--output", "json"], &nothing).json().unwrap();
    assert_eq!(remembered["Cluster"], "prod", "{remembered}");
    assert!(remembered["Arn"].as_str().unwrap().ends_with("user/billing") && !remembered["Expiration"].is_null());
    assert_eq!(run(&cluster, &["secret", "get", "prod/db", "--cluster", "prod"], &[]).stdout, "hunter2");
    run(&cluster, &["logout", "--cluster", "prod"], &[]).success().unwrap();
    assert_eq!(run(&cluster, &["whoami"], &nothing).code, USAGE);
}

#[ignore = "cluster"]
#[test]
fn every_shell_completes_one_level_with_a_true_common_prefix() {
    let cluster = Cluster::start(1).unwrap();
    let values: Value = (0..150).map(|number| (format!("S{number:03}"), "value")).collect();
    let import = cluster.conclave(["import", "json", "-", "--each", "--to", "prod/api/"]);
    import.stdin(values.to_string()).run().unwrap().success().unwrap();
    for name in ["prod/db", "prod/web/db"] {
        cluster.conclave(["secret", "create", name]).stdin("value").run().unwrap().success().unwrap();
    }

    for shell in ["bash", "elvish", "fish", "powershell", "zsh"] {
        let complete = |word| {
            let variables = [("CONCLAVE_COMPLETE", shell), ("_CLAP_COMPLETE_INDEX", "3")];
            let command = cluster.conclave(["--", "conclave", "secret", "get", word]).envs(variables);
            // A completion gives up after a second, which a busy machine can exceed.
            let attempt = || Ok(Some(command.run()?.stdout).filter(|names| !names.is_empty()));
            Vec::from_iter(until("a completion", WAIT_TIMEOUT, attempt).unwrap().lines().map(str::to_owned))
        };
        assert_eq!(complete("prod/"), ["prod/api/", "prod/db", "prod/web/"], "{shell}");
        assert_eq!(complete("prod/api/")[98..], ["prod/api/S098", "prod/api/S149"], "{shell}");
    }
}

#[ignore = "cluster, contract"]
#[test]
fn errors_have_suggestions_and_distinct_codes() {
    let cluster = Cluster::start(1).unwrap();
    let value = r#"{"password":"hunter2","port":5432}"#;
    cluster.conclave(["secret", "create", "prod/db"]).stdin(value).run().unwrap().success().unwrap();
    let run = |arguments: &[&str]| run(&cluster, arguments, &[]);

    assert_eq!(run(&["secret", "get", "prod/db", "--field", "password"]).stdout, "hunter2");
    assert_eq!(run(&["secret", "get", "--secret-id", "prod/db", "--field", "port"]).stdout, "5432");
    let other = run(&["secret", "get", "prod/db", "--field", "pasword"]);
    assert!(other.code == REFUSED && other.stderr.contains("available fields: password, port"), "{other:?}");

    let missing = run(&["secret", "get", "prod/bd"]);
    assert!(missing.code == NOT_FOUND && missing.stderr.contains("similar names: prod/db"), "{missing:?}");
    let missing = run(&["secret", "get", "prod/bd", "--output", "json"]);
    let error: Value = serde_json::from_str(&missing.stderr).unwrap();
    assert_eq!(error["Error"]["Code"], "ResourceNotFoundException");

    let versions = run(&["secret", "versions", "prod/db", "--output", "table"]).success().unwrap();
    assert!(versions.starts_with("VERSION ") && versions.lines().count() == 2, "{versions}");
    assert_eq!(run(&["secret", "list"]).stdout, "prod/db\n");

    assert_eq!(run(&["secret", "ls", "prod/"]).stdout + &run(&["secrets", "list", "dev/"]).stdout, "prod/db\n");
    assert!(run(&["secret", "history", "prod/db", "-o", "table"]).stdout.starts_with("VERSION "));
    let put = cluster.conclave(["secret", "put", "prod/db", "-o", "table"]).stdin("two").run().unwrap();
    assert!(put.stdout.contains("saved as version 2 ("), "{put:?}");
    assert_eq!(run(&["secret", "get", "prod/db", "--version", "9"]).code, NOT_FOUND);
    // The manual lists these two as exceptions.
    assert_eq!(run(&["secret", "diff", "prod/db", "1", "9"]).code, REFUSED);
    assert_eq!(run(&["secret", "rollback", "prod/db", "--to", "9"]).code, REFUSED);

    assert_eq!(run(&["secret", "rm", "prod/typo"]).code, NOT_FOUND);
    for format in ["text", "table"] {
        let nothing = run(&["secret", "rm", "prod/typo", "--force", "--yes", "-o", format]);
        assert!(nothing.success().unwrap().contains("no such secret"), "{format}");
    }
    assert_fails(&run(&["secret", "rm", "prod/", "--force", "--yes"]), USAGE, "delete each of its secrets");
    run(&["secret", "create", "old", "--no-value"]).success().unwrap();
    for existed in [true, false] {
        assert_eq!(run(&["secret", "rm", "old", "--force", "--yes", "-o", "json"]).json().unwrap()["Existed"], existed);
    }

    let store = |verb: &str, name: &str| cluster.conclave(["secret", verb, name]).stdin("three").run().unwrap();
    assert_fails(&store("put", "prod/new"), NOT_FOUND, "`conclave secret create prod/new`");
    assert_fails(&store("create", "prod/db"), REFUSED, "`conclave secret put prod/db`");

    let key = run(&["key", "create", "--alias", "alias/app", "-o", "json"]).json().unwrap();
    for name in ["app", "alias/app"] {
        assert_fails(&run(&["key", "disable", name]), NOT_FOUND, key["KeyMetadata"]["KeyId"].as_str().unwrap());
    }

    let [id, secret] = user(&cluster, "anna");
    let anna = [without(&CONCLAVE_VARIABLES), vec![("AWS_ACCESS_KEY_ID", &*id), ("AWS_SECRET_ACCESS_KEY", &*secret)]];
    let list_as_anna = || cluster.conclave(["key", "list"]).envs(anna.concat()).run().unwrap();
    assert_fails(&list_as_anna(), REFUSED, "If a policy requires MFA");
    run(&["iam", "attach-user-policy", "anna", "ReadOnlyAccess"]).success().unwrap();
    list_as_anna().success().unwrap();
    assert_fails(&run(&["iam", "attach-user-policy", "anna", "Nothing"]), NOT_FOUND, "no managed policy Nothing");
    assert_fails(&run(&["iam", "oidc-provider", "sign-in", "junk"]), REFUSED, "is not the ARN of an OIDC provider");

    let accounts = run(&["account", "list", "-o", "table"]).success().unwrap();
    assert!(accounts.contains("CREATED") && accounts.contains("DELETION DATE"), "{accounts}");
    let described = run(&["secret", "describe", "prod/db"]).success().unwrap();
    assert!(!described.contains('.'), "times are shown to the second: {described}");
    let nothing = run(&["audit", "lookup", "--resource", "unknown"]);
    assert!(nothing.code == OK && !nothing.stderr.contains("--all-accounts"), "{nothing:?}");

    assert_eq!(run(&["secret", "delete", "prod/db"]).code, OK);
    assert_fails(&store("create", "prod/db"), REFUSED, "`conclave secret restore prod/db`");
    let deleted = run(&["secret", "get", "prod/db"]);
    assert!(deleted.code == REFUSED && deleted.stderr.contains("`conclave secret restore prod/db`"), "{deleted:?}");

    run(&["operator", "seal", "--yes"]).success().unwrap();
    assert_eq!(run(&["secret", "list"]).code, SEALED);
}
