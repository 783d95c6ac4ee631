//! No customer data, including names and tags, appears in plaintext on disk, in logs or in a support bundle.

use std::fs;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::keys::{GenerateMac, Sign, Verify, VerifyMac};
use serde_json::{Value, json};
use testkit::{Canary, Cluster, SignedClient, WAIT_TIMEOUT, until};
use uuid::Uuid;

use crate::support::agent::Agent;
use crate::support::frontends::Frontend;
use crate::support::kms;

/// Returns a unique marker string.
fn canary(kind: &str) -> String {
    format!("canary-{kind}-{}", Uuid::new_v4().simple())
}

#[ignore = "cluster, essential"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_plaintext_on_disk_or_in_logs() {
    let cluster = Cluster::start(3).unwrap();
    let ids = cluster.ids().unwrap();
    let mut needles: Vec<(String, Vec<u8>)> = Vec::new();
    for (number, id) in ids.iter().enumerate() {
        // Use both APIs on every node, because each node encrypts what it receives.
        for mut frontend in [Frontend::Aws(cluster.signed(*id).unwrap()), Frontend::Grpc(cluster.secrets(*id).unwrap())]
        {
            needles.extend(write_canaries(&mut frontend, number).await);
        }
    }
    for (number, id) in ids.iter().enumerate() {
        needles.extend(promote_canaries(&cluster.signed(*id).unwrap(), number).await);
    }
    needles.extend(sign_canaries(&cluster).await);
    needles.push(("AWS_SECRET_ACCESS_KEY".into(), cluster.variable("AWS_SECRET_ACCESS_KEY").unwrap().into()));
    needles.extend(misplace_credentials(&cluster));
    let scanner = Canary::new(needles.clone()).unwrap();

    // Scan three times: with the data only in the Raft log, with it in checkpoints too, and after a restart from the
    // checkpoints.
    expect_clean(&cluster, &scanner, "before a checkpoint");
    cluster.conclave(["cluster", "snapshot"]).run().unwrap().success().unwrap();
    expect_clean(&cluster, &scanner, "after a checkpoint");
    cluster.kill_9(&ids[..1]).unwrap();
    cluster.restart(ids[0]).unwrap();
    cluster.settled().await.unwrap();
    cluster.conclave(["cluster", "snapshot"]).run().unwrap().success().unwrap();
    expect_clean(&cluster, &scanner, "after a restart");
    super::support_bundle::expect_clean_bundles(&cluster, needles);
}

#[ignore = "cluster"]
#[test]
fn agent_leaks_no_names_values_or_credentials() {
    let cluster = Cluster::start(1).unwrap();
    let rendered = tempfile::tempdir().unwrap();
    let [name, value, second, missing] = ["name", "value", "second-value", "missing"].map(canary);
    cluster.conclave(["secret", "create", &name]).stdin(value.as_str()).run().unwrap().success().unwrap();
    let mut settings = format!("prefetch = ['{name}', '{missing}']\n");
    for (file, secret) in [("good", &name), ("bad", &missing)] {
        let template = rendered.path().join(format!("{file}.j2"));
        let path = rendered.path().join(file);
        fs::write(&template, format!("{{{{ secret('{secret}') }}}}")).unwrap();
        settings += &format!("[[file]]\ntemplate = {template:?}\npath = {path:?}\n");
    }
    let conclave = cluster.program(cluster.provision().binary());
    let mut agent = Agent::start(conclave.envs([("CONCLAVE_CERT", ""), ("CONCLAVE_KEY", "")]), &settings);
    let wait_for_log = |text| until(text, WAIT_TIMEOUT, || Ok(agent.log().contains(text).then_some(()))).unwrap();

    agent.wait_for_value(&name, &value);
    agent.wait_for_error(&missing, "ResourceNotFoundException");
    assert_eq!(agent.get(&format!("/v1/{name}?{value}=1")).status, 400);
    cluster.conclave(["secret", "put", &name]).stdin(second.as_str()).run().unwrap().success().unwrap();
    agent.wait_for_value(&name, &second);
    for text in ["wrote the file", "cannot render", "cannot load entry 2"] {
        wait_for_log(text);
    }
    cluster.kill_9(&cluster.ids().unwrap()).unwrap();
    wait_for_log("cached values are stale");
    fs::write(agent.dir().join("metrics"), format!("{:?}", agent.get("/metrics"))).unwrap();
    assert_eq!(agent.terminate(), Some(0));

    let token = agent.token();
    let key = cluster.variable("AWS_SECRET_ACCESS_KEY").unwrap().to_owned();
    // These two files hold the names and the token by design.
    for file in ["agent.toml", "token"] {
        fs::remove_file(agent.dir().join(file)).unwrap();
    }
    let needles =
        [("name", name), ("value", value), ("second", second), ("missing", missing), ("token", token), ("key", key)];
    let scan = Canary::new(needles).unwrap().scan([agent.dir()]).unwrap();
    assert!(scan.files == 2 && scan.findings.is_empty(), "{scan:?}");
}

#[ignore = "cluster"]
#[test]
fn mistyped_credentials_reach_no_error_or_audit_record() {
    let cluster = Cluster::start(1).unwrap();
    let random = || Uuid::new_v4().simple().to_string();
    let token = format!("sk_live_51Hx{}", random());
    let secret_key = format!("wJalrXUt{}", random());
    let password = random();
    let document = json!({ "password": password }).to_string();
    let as_key = |id: &str, secret: &str, line: &str| {
        let key =
            [("CONCLAVE_CERT", ""), ("CONCLAVE_KEY", ""), ("AWS_ACCESS_KEY_ID", id), ("AWS_SECRET_ACCESS_KEY", secret)];
        cluster.conclave(line.split(' ')).envs(key)
    };
    let succeed = |line: &str| cluster.conclave(line.split(' ')).run().unwrap().json().unwrap();
    succeed("iam create-user nobody -o json");
    let key = succeed("iam create-access-key --user-name nobody -o json")["AccessKey"].take();
    let denied =
        |line: &str| as_key(key["AccessKeyId"].as_str().unwrap(), key["SecretAccessKey"].as_str().unwrap(), line);

    let mut text = String::new();
    for command in [
        as_key(&secret_key, "AKIAIOSFODNN7EXAMPLE", "secret list"),
        denied(&format!("run --env KEY={token} -- true")),
        denied(&format!("secret describe {token}")),
        denied(&format!("secret get {document}")),
        cluster.conclave(["secret", "get", &token]),
        cluster.conclave(["iam", "get-user", "--user-name", &token]),
        denied("secret get prod/ordinary"),
    ] {
        let output = command.run().unwrap();
        assert_ne!(output.code, Some(0), "{output:?}");
        text += &output.stderr;
    }
    assert!(text.contains("-- env KEY=VALUE PROGRAM"), "{text}");

    let read_trail = || {
        let trail = succeed("audit lookup --max-items 1000 -o json").to_string();
        Ok(trail.contains("prod/ordinary").then_some(trail))
    };
    text += &until("the last request's record", WAIT_TIMEOUT, read_trail).unwrap();
    for needle in [token, secret_key, password] {
        let leaks: Vec<_> = text.split("eventVersion").filter(|part| part.contains(&needle)).collect();
        assert!(leaks.is_empty(), "{leaks:#?}");
    }
}

/// Passes credentials where paths and other settings belong, and checks the output. Returns the canaries.
fn misplace_credentials(cluster: &Cluster) -> Vec<(String, Vec<u8>)> {
    let body = STANDARD.encode(canary("key"));
    let key = format!("-----BEGIN PRIVATE KEY-----\n{body}\n-----END PRIVATE KEY-----\n");
    let signature = canary("token");
    let token = format!("eyJhbGciOiJIUzI1NiJ9.e30.{signature}");
    let encoded = STANDARD.encode(&key);
    let mut needles = Vec::new();
    for (value, needle) in [(key.as_str(), body), (&token, signature), (&encoded, encoded.clone())] {
        let web_identity = [
            ("CONCLAVE_CERT", ""),
            ("CONCLAVE_KEY", ""),
            ("AWS_ACCESS_KEY_ID", ""),
            ("AWS_SECRET_ACCESS_KEY", ""),
            ("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/ci"),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", value),
        ];
        for command in [
            cluster.conclave(["whoami"]).envs([("CONCLAVE_KEY", value)]),
            cluster.conclave(["whoami", "--output", "json"]).envs(web_identity),
            cluster.conclave(["probe", "--help"]).envs([("CONCLAVE_CA", value)]),
            cluster.conclave(["secret", "create", "a", "--from-file", value]),
        ] {
            let output = command.run().unwrap();
            let text = output.stdout + &output.stderr;
            assert!(!text.is_empty() && !text.contains(needle.trim_end_matches('=')), "{text}");
        }
        needles.push(("misplaced credential".to_owned(), needle.into_bytes()));
    }
    needles
}

/// Puts a canary in every field while writing, reading and triggering errors. Returns the canaries.
async fn write_canaries(frontend: &mut Frontend, number: usize) -> Vec<(String, Vec<u8>)> {
    let label = |kind: &str| format!("{kind} over {} at node {number}", frontend.name());
    let [name, description, key, value, text, second, stage, missing] =
        ["name", "description", "tag-key", "tag-value", "string", "second-string", "stage", "missing"].map(canary);
    let token = Uuid::new_v4().to_string();
    let second_token = Uuid::new_v4().to_string();
    let bytes: Vec<u8> = (0..32).map(|_| Uuid::new_v4().as_bytes()[0]).collect();
    let needles = [
        ("name", name.as_bytes()),
        ("description", description.as_bytes()),
        ("tag key", key.as_bytes()),
        ("tag value", value.as_bytes()),
        ("string value", text.as_bytes()),
        ("second string value", second.as_bytes()),
        ("staging label", stage.as_bytes()),
        ("nonexistent name", missing.as_bytes()),
        ("token", token.as_bytes()),
        ("second token", second_token.as_bytes()),
        ("binary value", bytes.as_slice()),
    ]
    .map(|(kind, needle)| (label(kind), needle.to_vec()))
    .to_vec();

    let created = json!({
        "Name": name, "ClientRequestToken": token, "Description": description, "SecretString": text,
        "Tags": [{"Key": key, "Value": value}],
    });
    frontend.call("CreateSecret", created.clone()).await.unwrap();
    let put = json!({
        "SecretId": name, "ClientRequestToken": second_token, "SecretString": second,
        "VersionStages": ["AWSCURRENT", stage],
    });
    frontend.call("PutSecretValue", put).await.unwrap();
    let binary = json!({
        "SecretId": name, "ClientRequestToken": Uuid::new_v4().to_string(), "SecretBinary": STANDARD.encode(&bytes),
    });
    frontend.call("PutSecretValue", binary).await.unwrap();
    frontend.call("GetSecretValue", json!({"SecretId": name, "VersionStage": stage})).await.unwrap();
    frontend.call("DescribeSecret", json!({"SecretId": name})).await.unwrap();
    frontend.call("ListSecrets", json!({"Filters": [{"Key": "name", "Values": [name]}]})).await.unwrap();

    // Error responses may echo their input, but the log must not.
    let mut conflict = created;
    conflict["SecretString"] = json!(second);
    frontend.call("CreateSecret", conflict).await.unwrap_err();
    frontend.call("GetSecretValue", json!({"SecretId": missing})).await.unwrap_err();
    frontend.call("GetSecretValue", json!({"SecretId": name, "VersionStage": missing})).await.unwrap_err();
    let misuse = json!({"SecretId": name, "ClientRequestToken": token, "SecretString": second});
    frontend.call("PutSecretValue", misuse).await.unwrap_err();
    frontend.call("CreateSecret", json!({"Name": format!("{missing} {text}")})).await.unwrap_err();
    needles
}

/// Replicates secrets and promotes the replicas. Returns the canaries in the inherited versions and in the versions
/// written after promotion.
async fn promote_canaries(home: &SignedClient, number: usize) -> Vec<(String, Vec<u8>)> {
    let other_region = home.in_region("us-west-2");
    let [name, old, pending, own, binary] = ["name", "old", "pending", "own", "binary"].map(canary);
    let token = || Uuid::new_v4().to_string();
    let created = json!({
        "Name": name, "ClientRequestToken": token(), "SecretString": old, "AddReplicaRegions": [{"Region": "us-west-2"}],
    });
    call_ok(home, "CreateSecret", created).await;
    let put = json!({
        "SecretId": name, "ClientRequestToken": token(), "SecretString": pending, "VersionStages": ["blue"],
    });
    call_ok(home, "PutSecretValue", put).await;
    call_ok(&other_region, "StopReplicationToReplica", json!({"SecretId": name})).await;
    let put = json!({"SecretId": name, "ClientRequestToken": token(), "SecretString": own});
    call_ok(&other_region, "PutSecretValue", put).await;
    let update =
        json!({"SecretId": name, "ClientRequestToken": token(), "SecretBinary": STANDARD.encode(binary.as_bytes())});
    call_ok(&other_region, "UpdateSecret", update).await;
    for (label, value) in [("AWSPREVIOUS", &own), ("blue", &pending)] {
        let got = call_ok(&other_region, "GetSecretValue", json!({"SecretId": name, "VersionStage": label})).await;
        assert_eq!(got["SecretString"], json!(value), "{label}");
    }
    let needles = [("name", name), ("old value", old), ("pending value", pending), ("own", own), ("own bytes", binary)];
    needles
        .map(|(kind, needle)| (format!("{kind} of a promoted replica at node {number}"), needle.into_bytes()))
        .to_vec()
}

/// Signs, authenticates and verifies a canary over both APIs on every node, and triggers errors. Returns the canaries,
/// which include the signatures and MACs.
async fn sign_canaries(cluster: &Cluster) -> Vec<(String, Vec<u8>)> {
    let ecdsa = "ECDSA_SHA_256";
    let hmac = "HMAC_SHA_256";
    let first = cluster.signed(cluster.ids().unwrap()[0]).unwrap();
    let key = kms::create_key(&first, "ECC_NIST_P256").await;
    let mac_key = kms::create_key(&first, "HMAC_256").await;
    let mut needles = Vec::new();
    for id in cluster.ids().unwrap() {
        let [message, other] = ["message", "other-message"].map(|kind| canary(kind).into_bytes());
        let aws = cluster.signed(id).unwrap().kms();
        let signature = kms::sign(&aws, &key, ecdsa, &message).await;
        let mac = kms::generate_mac(&aws, &mac_key, hmac, &message).await;
        let client = cluster.client_at(id).unwrap();
        let grpc = client.keys();
        let second = grpc.sign(Sign::new(&key, ecdsa, message.clone())).await.unwrap().signature;
        grpc.generate_mac(GenerateMac::new(&mac_key, hmac, message.clone())).await.unwrap();

        for (text, matches) in [(&message, true), (&other, false)] {
            let mut verify = kms::sign_request(&key, ecdsa, text);
            verify["Signature"] = json!(STANDARD.encode(&signature));
            let mut verify_mac = kms::mac_request(&mac_key, hmac, text);
            verify_mac["Mac"] = json!(STANDARD.encode(&mac));
            let accepted = [
                aws.call("Verify", &verify).await.unwrap().status.is_success(),
                aws.call("VerifyMac", &verify_mac).await.unwrap().status.is_success(),
                grpc.verify(Verify::new(&key, ecdsa, text.clone(), signature.clone())).await.is_ok(),
                grpc.verify_mac(VerifyMac::new(&mac_key, hmac, text.clone(), mac.clone())).await.is_ok(),
            ];
            assert_eq!(accepted, [matches; 4]);
        }
        // A wrong key usage, a wrong digest length, and a message that is too long.
        aws.call("Sign", &kms::sign_request(&mac_key, ecdsa, &other)).await.unwrap().success().unwrap_err();
        grpc.sign(Sign::new(&key, ecdsa, other.clone()).prehashed()).await.unwrap_err();
        let too_long = kms::mac_request(&mac_key, hmac, &other.repeat(100));
        aws.call("GenerateMac", &too_long).await.unwrap().success().unwrap_err();

        let found = [
            ("message", message),
            ("other message", other),
            ("AWS signature", signature),
            ("gRPC signature", second),
            ("MAC", mac),
        ];
        needles.extend(found.map(|(kind, needle)| (format!("{kind} at node {id}"), needle)));
    }
    needles
}

async fn call_ok(node: &SignedClient, operation: &str, body: Value) -> Value {
    let response = node.call(operation, &body).await.unwrap();
    assert!(response.status.is_success(), "{operation}: {}", response.body);
    response.json().unwrap()
}

pub(crate) fn expect_clean(cluster: &Cluster, scanner: &Canary, when: &str) {
    let nodes = cluster.nodes().unwrap();
    let mut roots: Vec<_> = nodes.iter().flat_map(|node| [node.data_dir.clone(), node.log.clone()]).collect();
    roots.push(cluster.dir().join("dev.log"));
    let scan = scanner.scan(roots).unwrap();
    assert!(scan.files > nodes.len() * 2 && scan.bytes > 1 << 20, "{when}: scanned too little data: {scan:?}");
    let locations: Vec<String> = scan.findings.iter().map(ToString::to_string).collect();
    assert!(locations.is_empty(), "{when}: plaintext at {} places: {locations:#?}", locations.len());
}
