//! Expiry dates of secrets: the command line, and the path from a tag to a delivered alarm.

use std::time::Duration;

use serde_json::{Value, json};
use testkit::{Cluster, ProcessOutput, Program, Webhook, until};

use crate::support::health::{Health, succeed};

/// The leader counts the expiring secrets once a minute.
const ALARM_TIMEOUT: Duration = Duration::from_mins(4);
/// A JWT that expired on 1970-01-02.
const TOKEN: &str = "e30.eyJleHAiOjg2NDAwfQ.canary";
const CREATE_WITH_BOTO3: &str = r#"
import boto3, datetime
date = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days=29)
tags = [{"Key": "conclave:expires", "Value": date.isoformat()}]
boto3.client("secretsmanager").create_secret(Name="vendor", SecretString="old", Tags=tags)
"#;

#[ignore = "cluster, python, slow"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn boto3_date_raises_an_alarm_until_renewal() {
    let webhook = Webhook::start().await.unwrap();
    let cluster = webhook.cluster(1).unwrap();
    let run = |line: &str| succeed(conclave(&cluster, line));
    succeed(cluster.python(&["-c", CREATE_WITH_BOTO3]).unwrap().envs([("AWS_EC2_METADATA_DISABLED", "true")]));
    run(&format!("alarm subscribe operators {}", webhook.url("/alarms")));
    run("alarm put expiring --metric SecretsExpiring --statistic Maximum --period 10 --topic operators");

    let is_alarm = |body: &str| {
        let envelope: Value = serde_json::from_str(body).unwrap();
        let message: Value = serde_json::from_str(envelope["Message"].as_str().unwrap()).unwrap_or_default();
        message["NewStateValue"] == "ALARM"
    };
    let delivered = || Ok(webhook.received("/alarms").into_iter().find(|request| is_alarm(&request.body)));
    assert!(!until("the notification", ALARM_TIMEOUT, delivered).unwrap().body.contains("vendor"));
    let finding = Health::of(&cluster).expect("secret-expiry", "1 secret in us-east-1");
    assert!(finding.printed("expiry", "conclave secret list --expiring 30d --region {}").run().starts_with("vendor\t"));

    run("secret put vendor --expires 365d");
    let has_cleared = || Ok(run("alarm list --state OK").contains("expiring").then_some(()));
    until("the alarm to clear", ALARM_TIMEOUT, has_cleared).unwrap();
    finding.clears();
}

#[ignore = "cluster"]
#[test]
fn dates_are_set_listed_and_mentioned() {
    let cluster = Cluster::start(1).unwrap();
    invalid_dates_write_nothing(&cluster);
    due_secrets_are_listed(&cluster);
    new_value_keeps_the_date(&cluster);
    writer_may_neither_tag_nor_describe(&cluster);
}

fn invalid_dates_write_nothing(cluster: &Cluster) {
    for options in ["03/04/2027", "from-value", "from-value --no-value", "1d --tag conclave:expires=2999-01-01"] {
        let refused = conclave(cluster, &format!("secret create a --expires {options}")).stdin("canary").run().unwrap();
        assert!(refused.code == Some(2) && !refused.stderr.contains("canary"), "{}", refused.stderr);
    }
    for (when, code) in [("from-value", 2), ("1d", 1)] {
        let refused = conclave(cluster, &format!("secret create a --expires {when}"))
            .stdin("a".repeat(65_537).as_str())
            .run()
            .unwrap();
        assert!(refused.code == Some(code) && refused.stderr.contains("65536"), "{}", refused.stderr);
    }
    assert_eq!(succeed(conclave(cluster, "secret list")), "");
}

fn due_secrets_are_listed(cluster: &Cluster) {
    let run = |line: &str| succeed(conclave(cluster, line));
    run("secret create soon --expires 10d");
    run("secret create later --expires 2999-06-30");
    run("secret create past --expires from-value");
    // AWS's API accepts any tag.
    for (name, key, value) in
        [("typo", "conclave:expires", "03/04/2999"), ("wrong-key", "Conclave:Expiry", "2999-01-01")]
    {
        assert_eq!(
            conclave(cluster, &format!("secret create {name} --tag {key}={value}")).run().unwrap().code,
            Some(2)
        );
        let request = client::CreateSecret::new(name).secret_string("value").tag(key, value);
        let create = async { cluster.client().unwrap().create_secret(request).await.unwrap() };
        tokio::runtime::Runtime::new().unwrap().block_on(create);
    }
    run("secret create deleted --expires 1d");
    run("secret delete deleted");
    for line in ["secret list --expiring 30d", "secret list --expiring 2999-06-29 --accessible"] {
        let listed = run(line);
        let names: Vec<_> = listed.lines().filter_map(|row| row.split('\t').next()).collect();
        assert!(names[..2].contains(&"wrong-key"), "{listed}");
        assert_eq!(names[2..], ["past", "soon"]);
        assert!(listed.contains("typo\tunreadable") && listed.contains("past\t1970-01-02\texpired"), "{listed}");
    }
    assert_eq!(run("secret get past").trim(), TOKEN);
}

fn new_value_keeps_the_date(cluster: &Cluster) {
    let run = |line: &str| conclave(cluster, line).run().unwrap();
    for line in [
        "secret put later",
        "secret update later --from-file -",
        "secret stage later AWSCURRENT --move-to-version-id 2 --remove-from-version-id 3",
    ] {
        assert!(run(line).stderr.contains("still 2999-06-30"), "{line}");
    }
    let imported = conclave(cluster, "import env - --to later --on-conflict update").stdin("A=1").run().unwrap();
    assert!(imported.stdout.contains("still 2999-06-30"), "{}", imported.stdout);
    assert_eq!(run("secret update soon --expires 3m").code, Some(2));
    assert_eq!(run("secret copy later plain").stderr, "");
    assert!(run("secret describe plain").stdout.contains("2999-06-30"));
    assert!(run("secret copy later plain --overwrite").stderr.contains("was not copied"));
    assert_eq!(run("secret tag plain conclave:expires=soon").code, Some(2));
    assert_eq!(run("secret put later --version-stage AWSPENDING --expires 1d").code, Some(2));
    for (when, expected) in [("never", Value::Null), ("from-value", json!("1970-01-02T00:00:00Z"))] {
        run(&format!("secret update soon --expires {when}")).success().unwrap();
        assert_eq!(run("secret describe soon --output json").json().unwrap()["ExpiryDate"], expected);
    }
}

fn writer_may_neither_tag_nor_describe(cluster: &Cluster) {
    let run = |line: &str| succeed(conclave(cluster, line));
    let statement = json!({ "Effect": "Allow", "Action": "secretsmanager:PutSecretValue", "Resource": "*" });
    let policy = json!({ "Version": "2012-10-17", "Statement": statement });
    run("iam create-user writer");
    run(&format!("iam put-user-policy writer put --policy-document {policy}"));
    run("iam bind-certificate spiffe://corp/writer --user-name writer");
    run("operator issue-client --dir operator --uri spiffe://corp/writer --out writer");
    let files = [("CONCLAVE_CERT", "writer/client.pem"), ("CONCLAVE_KEY", "writer/client.key")];
    let as_writer = |line: &str, value: &str| conclave(cluster, line).envs(files).stdin(value).run().unwrap();

    let ProcessOutput { code, stderr, .. } = as_writer("secret put later", "first");
    assert!(code == Some(0) && !stderr.contains("expiry"), "{stderr}");
    let ProcessOutput { code, stderr, .. } = as_writer("secret put later --expires 3000-01-01", "second");
    assert!(code == Some(1) && stderr.contains("was saved"), "{stderr}");
    assert_eq!(run("secret get later").trim(), "second");
    assert!(run("secret describe later").contains("expires      2999-06-30"));
    run(stderr.split('`').find_map(|part| part.strip_prefix("conclave ")).unwrap());
    assert!(run("secret describe later").contains("expires      3000-01-01"));
}

fn conclave(cluster: &Cluster, line: &str) -> Program {
    cluster.conclave(line.split(' ')).in_directory(cluster.dir()).stdin(TOKEN)
}
