//! Tests the audit trail through the tools that security teams use.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use testkit::provision::source_root;
use testkit::{AwsCli, Cluster, Program};
use uuid::Uuid;

use crate::support::kms::blob;
use crate::support::python::script;

const READS: &str = "AttributeKey=EventName,AttributeValue=GetSecretValue";

fn run_json(program: Program) -> Value {
    program.run().unwrap().json().unwrap()
}

fn aws(cli: &AwsCli, arguments: &[&str]) -> Value {
    cli.run(arguments, &[]).unwrap().json().unwrap()
}

/// Looks up events with the AWS CLI and returns their IDs and contents, newest first.
fn lookup_events(cli: &AwsCli, attribute: &str) -> (Vec<String>, Vec<Value>) {
    let found = aws(cli, &["cloudtrail", "lookup-events", "--lookup-attributes", attribute]);
    let events = found["Events"].as_array().unwrap().clone();
    let ids = events.iter().map(|event| event["EventId"].as_str().unwrap().to_owned()).collect();
    let records = events.iter().map(|event| serde_json::from_str(event["CloudTrailEvent"].as_str().unwrap()).unwrap());
    (ids, records.collect())
}

#[ignore = "cluster, python, node"]
#[test]
fn unmodified_clients_find_secret_readers() {
    let cluster = Cluster::start(1).unwrap();
    cluster.conclave(["secret", "create", "prod/db"]).stdin("hunter2").run().unwrap().success().unwrap();
    let get = ["secretsmanager", "get-secret-value", "--secret-id", "prod/db"];
    let cli = AwsCli::start(&cluster).unwrap();
    let read = (0..3).map(|_| aws(&cli, &get)["VersionId"].clone()).collect::<Vec<_>>();

    let (ids, records) = lookup_events(&cli, READS);
    assert_eq!(ids.iter().collect::<BTreeSet<_>>().len(), 3, "{ids:?}");
    for record in &records {
        assert_eq!(record["userIdentity"]["type"], "Root");
        assert_eq!(record["requestParameters"], json!({"secretId": "prod/db"}));
        assert_eq!((&record["readOnly"], &record["responseElements"]), (&json!(true), &Value::Null));
        assert_eq!(record["additionalEventData"]["versionId"], read[0]);
        assert!(record["tlsDetails"]["cipherSuite"].as_str().unwrap().starts_with("TLS_"), "{record}");
        let host = record["tlsDetails"]["clientProvidedHostHeader"].as_str().unwrap();
        assert!(cluster.variable("AWS_ENDPOINT_URL").unwrap().ends_with(host), "{record}");
    }
    assert_eq!(lookup_events(&cli, "AttributeKey=ResourceName,AttributeValue=prod/db").0.len(), 4);

    let python = run_json(cluster.python(&[&script("lookup_events.py")]).unwrap());
    assert_eq!(python["ids"], json!(ids));
    let rejected = ["InvalidLookupAttributes", "InvalidMaxResults", "InvalidTimeRange", "InvalidNextToken"];
    assert_eq!(python["refused"], json!(rejected.map(|name| format!("{name}Exception"))));
    let lookup = source_root().join("tests/clients/javascript/lookup_events.cjs").display().to_string();
    assert_eq!(run_json(cluster.javascript(&[&lookup]).unwrap())["ids"], json!(ids));
    let rust = cluster.provision().sibling_binary("examples/lookup_events").unwrap();
    assert_eq!(run_json(cluster.program(rust))["ids"], json!(ids));

    // Compliance tools can find the trail, and nobody can disable it.
    let trails = aws(&cli, &["cloudtrail", "describe-trails"]);
    assert_eq!(trails["trailList"][0]["Name"], "conclave");
    let stop = cli.run(&["cloudtrail", "stop-logging", "--name", "conclave"], &[]).unwrap();
    assert!(stop.stderr.contains("UnsupportedOperationException"), "{}", stop.stderr);

    let readers = run_json(cluster.conclave(["secret", "access", "prod/db", "--output", "json"]));
    assert_eq!((&readers["readers"][0]["reads"], &readers["readers"][0]["is_current"]), (&json!(3), &json!(true)));
    let folder = cluster.conclave(["audit", "lookup", "--resource", "prod"]).run().unwrap();
    assert_eq!(folder.code, Some(2), "{folder:?}");
    assert!(folder.stderr.contains("--resource prod/"), "{folder:?}");
    let found = run_json(cluster.conclave(["audit", "lookup", "--event", "StopLogging", "--output", "json"]));
    assert_eq!(found["events"][0]["errorCode"], "UnsupportedOperationException");
    let second = found["events"][0]["eventTime"].as_str().unwrap().trim_end_matches('Z');
    let between = cluster
        .conclave(["audit", "lookup", "--since", second, "--until", second])
        .envs([("TZ", "UTC")])
        .run()
        .unwrap();
    assert!(
        between.stdout.contains("StopLogging") && between.stderr.contains("using the period"),
        "{}",
        between.stderr
    );
    assert_eq!(run_json(cluster.conclave(["secret", "unused", "--output", "json"]))["secrets"], json!([]));
}

#[ignore = "cluster, aws-cli"]
#[test]
fn aws_cli_2_finds_secret_readers() {
    let cluster = Cluster::start(1).unwrap();
    cluster.conclave(["secret", "create", "prod/db"]).stdin("hunter2").run().unwrap().success().unwrap();
    let aws = |arguments: &[&str]| run_json(cluster.program(cluster.provision().aws_cli().unwrap()).args(arguments));
    for _ in 0..3 {
        assert_eq!(aws(&["secretsmanager", "get-secret-value", "--secret-id", "prod/db"])["SecretString"], "hunter2");
    }
    // The AWS CLI paginates automatically.
    let found = aws(&["cloudtrail", "lookup-events", "--lookup-attributes", READS, "--page-size", "2"]);
    let records = run_json(cluster.conclave(["audit", "lookup", "--event", "GetSecretValue", "--output", "json"]));
    let ids = |events: &Value, member: &str| -> Vec<Value> {
        events.as_array().unwrap().iter().map(|event| event[member].clone()).collect()
    };
    assert_eq!(ids(&found["Events"], "EventId").len(), 3, "{found}");
    assert_eq!(ids(&found["Events"], "EventId"), ids(&records["events"], "eventID"));
    assert!(records["events"][0]["userAgent"].as_str().unwrap().contains("aws-cli/2."), "{records}");
}

#[ignore = "cluster"]
#[test]
fn tail_streams_each_event_once() {
    let cluster = Cluster::start(1).unwrap();
    let create = |name: &str| cluster.conclave(["secret", "create", name]).stdin("v").run().unwrap().success().unwrap();
    create("first");
    let follow = ["audit", "tail", "--event", "CreateSecret", "--since", "1h", "--output", "json"];
    let mut tail = cluster.conclave(follow).command().stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(tail.stdout.take().unwrap()).lines();
    let mut next = || -> Value { serde_json::from_str(&lines.next().unwrap().unwrap()).unwrap() };
    assert_eq!(next()["requestParameters"]["name"], "first");
    for name in ["second", "third"] {
        create(name);
        assert_eq!(next()["requestParameters"]["name"], name);
    }
    tail.kill().unwrap();
    tail.wait().unwrap();
}

#[ignore = "cluster, python"]
#[test]
fn no_secret_appears_in_audit_events() {
    let cluster = Cluster::start(1).unwrap();
    let value = format!("canary-{}", Uuid::new_v4().simple());
    let mut secrets = vec![value.clone()];
    cluster.conclave(["secret", "create", "db"]).stdin(&*value).run().unwrap().success().unwrap();
    let cli = AwsCli::start(&cluster).unwrap();
    for command in [
        &["secretsmanager", "put-secret-value", "--secret-id", "db", "--secret-string", &value][..],
        &["secretsmanager", "batch-get-secret-value", "--secret-id-list", "db"],
        &["iam", "create-user", "--user-name", "anna"],
    ] {
        cli.run(command, &[]).unwrap().success().unwrap();
    }
    // These responses contain secrets that the cluster generated.
    for (command, member) in [
        (&["secretsmanager", "get-random-password"][..], "/RandomPassword"),
        (&["iam", "create-access-key", "--user-name", "anna"], "/AccessKey/SecretAccessKey"),
        (&["sts", "get-session-token"], "/Credentials/SessionToken"),
        (&["kms", "generate-random", "--number-of-bytes", "32"], "/Plaintext"),
    ] {
        let response = aws(&cli, command);
        secrets.push(
            response.pointer(member).unwrap_or_else(|| panic!("{command:?}: {response}")).as_str().unwrap().into(),
        );
    }
    // The value also serves as the message of the signing operations, which carry it in base64.
    secrets.push(STANDARD.encode(&value));
    for (spec, [generate, verify], algorithm, [field, option]) in [
        ("ECC_NIST_P256", ["sign", "verify"], "--signing-algorithm=ECDSA_SHA_256", ["Signature", "--signature"]),
        ("HMAC_256", ["generate-mac", "verify-mac"], "--mac-algorithm=HMAC_SHA_256", ["Mac", "--mac"]),
    ] {
        let created = run_json(cluster.conclave(["key", "create", "--key-spec", spec, "--output", "json"]));
        let request = ["--key-id", created["KeyMetadata"]["KeyId"].as_str().unwrap(), algorithm, "--message", &value];
        let generated = aws(&cli, &[&["kms", generate][..], &request].concat())[field].take();
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, blob(&generated)).unwrap();
        aws(&cli, &[&["kms", verify, option, &format!("fileb://{}", file.path().display())][..], &request].concat());
        secrets.push(generated.as_str().unwrap().into());
    }
    let events = run_json(cluster.conclave(["audit", "lookup", "--max-items", "1000", "--output", "json"]));
    let (events, written) = (events["events"].as_array().unwrap().len(), events.to_string());
    assert!(events >= 8, "{written}");
    for name in ["Sign", "Verify", "GenerateMac", "VerifyMac"] {
        assert!(written.contains(&format!(r#""eventName":"{name}""#)), "{name} was not recorded");
    }
    for secret in secrets {
        assert!(!written.contains(&secret), "the audit trail contains a secret");
    }
}
