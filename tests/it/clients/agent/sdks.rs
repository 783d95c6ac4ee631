//! Unmodified SDKs read through the agent, and get the responses that the cluster would give.

use serde_json::{Value, json};
use testkit::provision::source_root;
use testkit::{Cluster, JsonLinesProcess, scaled};

use super::{WATCH_ONLY, as_root, create, put, run};
use crate::support::agent::Agent;
use crate::support::python::script;

fn call(sdk: &mut JsonLinesProcess, operation: &str, input: &Value) -> Value {
    let mut response = sdk.call(&json!({ "operation": operation, "region": "us-east-1", "input": input })).unwrap();
    // A read changes this date, but the agent does not fetch a description again for that.
    if let Some(output) = response.get_mut("output").and_then(Value::as_object_mut) {
        output.remove("LastAccessedDate");
    }
    response
}

#[ignore = "cluster, python, node"]
#[test]
fn sdks_need_only_three_variables() {
    let cluster = Cluster::start(1).unwrap();
    create(&cluster, "my-twitter-api-key", r#"{"TwitterAPIKey": "k-123"}"#);
    let agent = Agent::start(as_root(&cluster), WATCH_ONLY);
    let python = cluster.provision().python().unwrap();
    let node = cluster.provision().node().unwrap();
    assert_eq!(agent.program(python).args([script("get_secret.py")]).run().unwrap().success().unwrap(), "k-123\n");
    let aws = agent.program(python.with_file_name("aws")).args(["secretsmanager", "get-secret-value"]);
    let aws = aws.args(["--secret-id", "my-twitter-api-key", "--region", "us-east-1"]);
    assert!(aws.run().unwrap().success().unwrap().contains("k-123"));

    let start = |program| JsonLinesProcess::start(&program).unwrap();
    let mut direct = start(cluster.python(&[&script("answer_lines.py")]).unwrap());
    let mut boto3 = start(agent.program(python).args([script("answer_lines.py")]));
    let javascript = agent.program(node).envs([("NODE_PATH", node.with_file_name("node_modules"))]);
    let mut javascript = start(javascript.args([source_root().join("tests/clients/javascript/answer_lines.cjs")]));
    let secret = call(&mut javascript, "GetSecretValue", &json!({ "SecretId": "my-twitter-api-key" }));
    assert_eq!(secret["output"]["SecretString"], r#"{"TwitterAPIKey": "k-123"}"#);

    let input = json!({
        "Name": "app/key", "SecretBinary": "AP8=", "Description": "ä", "Tags": [{"Key": "team", "Value": "a"}],
        "AddReplicaRegions": [{"Region": "us-west-2"}],
    });
    let created = call(&mut direct, "CreateSecret", &input)["output"].take();
    put(&cluster, "app/key", "second");
    for (operation, input) in [
        ("GetSecretValue", json!({ "SecretId": created["ARN"] })),
        ("GetSecretValue", json!({ "SecretId": "app/key", "VersionId": created["VersionId"] })),
        ("GetSecretValue", json!({ "SecretId": "app/key", "VersionStage": "AWSPREVIOUS" })),
        ("GetSecretValue", json!({ "SecretId": "app/key", "VersionStage": "missing" })),
        ("DescribeSecret", json!({ "SecretId": "app/key" })),
        ("DescribeSecret", json!({ "SecretId": "missing" })),
        ("BatchGetSecretValue", json!({ "SecretIdList": ["app/key", "missing", "my-twitter-api-key"] })),
        ("BatchGetSecretValue", json!({ "Filters": [{"Key": "name", "Values": ["app/"]}] })),
    ] {
        assert_eq!(call(&mut boto3, operation, &input), call(&mut direct, operation, &input), "{operation} {input}");
    }
    let write = call(&mut boto3, "PutSecretValue", &json!({ "SecretId": "app/key", "SecretString": "third" }));
    assert_eq!(write["code"], "AccessDeniedException");
    assert_eq!(run(&cluster, &["secret", "get", "app/key"])["SecretString"], "second");

    put(&cluster, "app/key", "third");
    agent.wait_for_value("app/key?versionStage=AWSPREVIOUS", "second");
    call(&mut direct, "UpdateSecret", &json!({ "SecretId": "app/key", "Description": "new" }));
    let described = testkit::until("the new description", testkit::WAIT_TIMEOUT, || {
        let described = call(&mut boto3, "DescribeSecret", &json!({ "SecretId": "app/key" }));
        Ok((described["output"]["Description"] == "new").then_some(()))
    });
    described.unwrap();
}

#[ignore = "cluster, python"]
#[test]
fn boto3_threads_share_one_request() {
    const THREADS: u64 = 500;
    let cluster = Cluster::start(1).unwrap();
    create(&cluster, "cold", "one");
    let agent = Agent::start(as_root(&cluster), WATCH_ONLY);
    let reads_per_thread: u64 = scaled(2);
    let readers = agent.program(cluster.provision().python().unwrap()).args([script("concurrent_reads.py")]);
    let readers = readers.args(["cold".to_owned(), THREADS.to_string(), reads_per_thread.to_string()]);
    assert_eq!(readers.run().unwrap().json().unwrap(), json!({ "one": THREADS * reads_per_thread }));
    assert_eq!(agent.metric("cluster_requests_total"), 1);

    put(&cluster, "cold", "two");
    agent.wait_for_value("cold", "two");
    assert_eq!(agent.metric("cluster_requests_total"), 2);
}
