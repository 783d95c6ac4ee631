//! Audit records and the audit commands identify the real caller and the resource.

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use proto::identity::v1::BindCertificateRequest;
use proto::identity::v1::identity_client::IdentityClient;
use protox::prost_reflect::{Kind, MessageDescriptor, MethodDescriptor};
use serde_json::{Value, json};
use testkit::Cluster;
use testkit::provision::source_root;
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::transport::Channel;

/// Packages that are not served on the client port.
const INTERNAL: [&str; 4] = ["raft", "rotator", "storage", "trail"];
/// Methods that have no authenticated caller.
const ANONYMOUS: [&str; 5] = ["Unseal", "SignIn", "AssumeRoleWithWebIdentity", "StartDeviceSignIn", "PollDeviceSignIn"];
/// A string that is valid both as a name and as a password.
const TEXT: &str = "Example-name-1234";

fn json_of(cluster: &Cluster, arguments: &[&str]) -> Value {
    cluster.conclave(arguments).args(["--output", "json"]).run().unwrap().ignoring_audit_gaps().json().unwrap()
}

/// Returns every method that `proto/` declares for clients.
fn methods() -> Vec<MethodDescriptor> {
    let root = source_root().join("proto");
    let mut compiler = protox::Compiler::new([&root]).unwrap();
    for package in std::fs::read_dir(root.join("conclave")).unwrap().map(Result::unwrap) {
        if !INTERNAL.iter().any(|name| package.file_name() == *name) {
            let files = std::fs::read_dir(package.path().join("v1")).unwrap().map(|file| file.unwrap().path());
            compiler.open_files(files).unwrap();
        }
    }
    compiler.descriptor_pool().services().flat_map(|service| service.methods().collect::<Vec<_>>()).collect()
}

fn varint(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    bytes.push(number.to_le_bytes()[0]);
}

/// Encodes a message with every string and integer field set, and the first field of each `oneof`.
fn example(message: &MessageDescriptor) -> Vec<u8> {
    let mut bytes = Vec::new();
    for field in message.fields() {
        if field.containing_oneof().is_some_and(|oneof| oneof.fields().next().as_ref() != Some(&field)) {
            continue;
        }
        let tag = u64::from(field.number()) << 3;
        let content = match field.kind() {
            Kind::String => TEXT.as_bytes().to_vec(),
            Kind::Message(inner) => example(&inner),
            Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 => {
                varint(&mut bytes, tag);
                varint(&mut bytes, 7);
                continue;
            }
            _ => continue,
        };
        varint(&mut bytes, tag | 2);
        varint(&mut bytes, content.len() as u64);
        bytes.extend(content);
    }
    bytes
}

async fn call(channel: &mut Channel, method: &MethodDescriptor) {
    let message = example(&method.input());
    let frame = [&[0], u32::try_from(message.len()).unwrap().to_be_bytes().as_slice(), &message].concat();
    let url = format!("https://localhost/{}/{}", method.parent_service().full_name(), method.name());
    let request = http::Request::post(url).header("content-type", "application/grpc").header("te", "trailers");
    let request = request.body(Body::new(Full::new(Bytes::from(frame)))).unwrap();
    std::future::poll_fn(|context| GrpcService::<Body>::poll_ready(channel, context)).await.unwrap();
    GrpcService::call(channel, request).await.unwrap().into_body().collect().await.unwrap();
}

/// A test in `service` checks the declarations of all operations. This test checks that every path through the request
/// pipeline passes the operation's input to the audit record.
#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn denied_changes_record_resource_and_caller() {
    let cluster = Cluster::start(1).unwrap();
    let uri = "spiffe://example/powerless";
    cluster.signed(1).unwrap().iam("CreateUser", &[("UserName", "powerless")]).await.unwrap();
    let binding = BindCertificateRequest {
        certificate_uri: uri.to_owned(),
        user_name: Some("powerless".to_owned()),
        ..Default::default()
    };
    IdentityClient::new(cluster.channel(1).unwrap()).bind_certificate(binding).await.unwrap();
    let mut channel = cluster.channel_as(1, uri).unwrap();
    let mut methods = methods();
    // A watch needs no permission to start, and never completes.
    methods.retain(|method| method.name() != "WatchSecrets");
    for method in &methods {
        call(&mut channel, method).await;
    }

    let found = json_of(&cluster, &["audit", "lookup", "--user", "powerless", "--max-items", "1000"]);
    let events = found["events"].as_array().unwrap();
    assert!(events.len() >= methods.len() - ANONYMOUS.len(), "{} events of {} methods", events.len(), methods.len());
    for name in ["UpdateOpenIDConnectProviderSignIn", "RevokeSubjectSessions", "SetVoters"] {
        assert!(events.iter().any(|event| event["eventName"] == name), "no record of {name}");
    }
    // A key has no ARN until it has been created.
    let changes = events.iter().filter(|event| event["readOnly"] == false && event["eventName"] != "CreateKey");
    let unnamed: Vec<_> = changes.filter(|event| event["resources"][0]["ARN"].is_null()).collect();
    assert!(unnamed.is_empty(), "{unnamed:#?}");
    let removal = events.iter().find(|event| event["eventName"] == "RemoveNode").unwrap();
    assert_eq!(removal["errorCode"], "AccessDenied");
    assert_eq!(removal["resources"][0]["ARN"], "arn:aws:conclave:::node/7");
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_show_session_role_and_truncation() {
    let cluster = Cluster::start(1).unwrap();
    let root = cluster.signed(1).unwrap();
    cluster.conclave(["secret", "create", "db"]).stdin("value").run().unwrap().success().unwrap();
    let allow_all = json!({"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}).to_string();
    let user = root.iam("CreateUser", &[("UserName", "anna")]).await.unwrap();
    let principal = json!({"AWS": user.element("Arn").unwrap()});
    let trust =
        json!({"Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": principal}}).to_string();
    let role = root.iam("CreateRole", &[("RoleName", "ci"), ("AssumeRolePolicyDocument", &trust)]).await.unwrap();
    root.iam("PutRolePolicy", &[("RoleName", "ci"), ("PolicyName", "all"), ("PolicyDocument", &allow_all)])
        .await
        .unwrap();
    let key = root.iam("CreateAccessKey", &[("UserName", "anna")]).await.unwrap();
    let anna = root.with_key(key.element("AccessKeyId").unwrap(), key.element("SecretAccessKey").unwrap());
    let assume = [("RoleArn", role.element("Arn").unwrap()), ("RoleSessionName", "root")];
    let session = anna.sts("AssumeRole", &assume).await.unwrap();
    let [id, secret, token] =
        ["AccessKeyId", "SecretAccessKey", "SessionToken"].map(|name| session.element(name).unwrap());
    let reader = root.with_session(id, secret, token);
    for _ in 0..2 {
        reader.call("GetSecretValue", &json!({"SecretId": "db"})).await.unwrap();
    }

    let access = json_of(&cluster, &["secret", "access", "db"]);
    assert_eq!(
        (&access["readers"][0]["name"], &access["complete"]),
        (&json!("role/ci/root"), &json!(true)),
        "{access}"
    );
    assert_eq!(json_of(&cluster, &["secret", "access", "db", "--since", "91d"])["complete"], false);
    for (options, count) in [(&["--max-items", "1"][..], 1), (&[], 2)] {
        let lookup = cluster.conclave(["audit", "lookup", "--event", "GetSecretValue"]).args(options);
        assert_eq!(lookup.run().unwrap().success().unwrap().matches("role/ci/root").count(), count);
    }
}

#[ignore = "cluster"]
#[test]
fn secret_access_counts_replica_reads() {
    let cluster = Cluster::start(1).unwrap();
    cluster.conclave(["secret", "create", "db"]).stdin("value").run().unwrap().success().unwrap();
    json_of(&cluster, &["secret", "replicate", "db", "us-west-2"]);
    for region in ["us-east-1", "us-west-2"] {
        json_of(&cluster, &["secret", "get", "db", "--region", region]);
    }
    for region in ["us-east-1", "us-west-2"] {
        let access = json_of(&cluster, &["secret", "access", "db", "--region", region]);
        assert_eq!(access["readers"][0]["reads"], 2, "{region}: {access}");
    }
}

#[ignore = "cluster"]
#[test]
fn master_secret_is_not_unused_and_its_deletion_warns() {
    let cluster = Cluster::start(1).unwrap();
    for name in ["idle", "master"] {
        cluster.conclave(["secret", "create", name]).stdin("value").run().unwrap().success().unwrap();
    }
    let described = json_of(&cluster, &["secret", "describe", "master"]);
    let arn = described["ARN"].as_str().unwrap();
    json_of(
        &cluster,
        &[
            "rotator",
            "create",
            "pg",
            "--builtin",
            "postgres",
            "--allow-host=127.0.0.1",
            "--allow-user=app",
            "--master-secret",
            arn,
        ],
    );
    let run = |line: &str| cluster.conclave(line.split(' ')).run().unwrap();
    assert_eq!(run("secret unused --days 0").stdout, "idle\n");
    for line in ["secret delete master", "secret delete master --force"] {
        let refused = cluster.conclave(line.split(' ')).stdin("delete\n").run().unwrap();
        assert_eq!(refused.code, Some(2), "{refused:?}");
        assert!(refused.stderr.contains("needed by the rotator pg"), "{refused:?}");
        let deleted = run(&format!("{line} --yes"));
        assert!(deleted.code == Some(0) && deleted.stderr.contains("needed by the rotator pg"), "{}", deleted.stderr);
    }
    assert_eq!(run("secret delete idle").stderr, "");
    assert!(run("secret describe idle").stdout.contains("deletion     requested 2"));
}

#[ignore = "cluster"]
#[test]
fn rejected_url_password_never_leaks() {
    let cluster = Cluster::start(1).unwrap();
    for (to, endpoint) in
        [("s3://b/p", "http://ann:hunter2@127.0.0.1:1"), ("s3://ann:hunter2@b/p", "http://127.0.0.1:1")]
    {
        let set = ["backup", "schedule", "set", "--to", to, "--endpoint-url", endpoint, "--every", "5m"];
        let rejected = cluster.conclave(set).args(["--credentials-secret", "s3"]).run().unwrap();
        assert!(rejected.stderr.contains("error") && !rejected.stderr.contains("hunter2"), "{}", rejected.stderr);
    }
    let events = json_of(&cluster, &["audit", "lookup", "--event", "SetBackupSchedule"]).to_string();
    assert!(events.contains("****@") && !events.contains("hunter2"), "{events}");
}
