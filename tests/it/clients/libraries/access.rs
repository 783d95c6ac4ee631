//! With each kind of credential, a cached value follows the caller's access, and survives new sessions and a restore.

use std::fs;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use testkit::{Cluster, Program, WAIT_TIMEOUT, until};

use super::driver::{Driver, Environment, Libraries, each};
use crate::operations::restore::backup;
use crate::support::client_ca::ClientCa;
use crate::support::restored_node::Restored;
use crate::support::token_signer::TokenSigner;

/// The name of the user, the role and their policies.
const APP: &str = "app";
/// A secret that the services may read and describe.
const WATCHED: &str = "watched";
/// A secret that the services may read, but not describe.
const VALUE_ONLY: &str = "value-only";
/// Not the cluster's first region, which has a secret of the same name.
const REGION: &str = "eu-west-1";
const ISSUER: &str = "https://kubernetes.example";
const DENIED: &str = "AccessDeniedException";
const READ: &[&str] = &["secretsmanager:GetSecretValue"];
const DESCRIBE: &[&str] = &["secretsmanager:DescribeSecret"];

#[ignore = "cluster, python, go, slow"]
#[test]
fn cached_values_follow_access_sessions_and_restores() {
    let cluster = Cluster::start_with(1, &[("CONCLAVE_CLUSTER_REGIONS", r#"["us-east-1", "eu-west-1"]"#)]).unwrap();
    let mut restored = Restored::new(&cluster);
    cluster.conclave(["secret", "create", WATCHED]).stdin("wrong region").run().unwrap().success().unwrap();
    for name in [WATCHED, VALUE_ONLY] {
        write(cluster.conclave(["secret", "create", name]), "first");
    }
    let credentials = [certificate(&cluster), access_key(&cluster), web_identity(&cluster)];
    allow(&cluster, READ, DESCRIBE);
    let common = [
        ("CONCLAVE_ENDPOINTS", format!("{},{}", cluster.variable("CONCLAVE_ENDPOINTS").unwrap(), restored.address())),
        ("CONCLAVE_CA", cluster.variable("CONCLAVE_CA").unwrap().to_owned()),
    ];
    let libraries = Libraries::install(&cluster);
    let mut drivers = Vec::new();
    for (label, mut environment) in ["certificate", "access key", "web identity"].into_iter().zip(credentials) {
        environment.extend(common.clone());
        environment.insert(if label == "access key" { "AWS_DEFAULT_REGION" } else { "AWS_REGION" }, REGION.to_owned());
        drivers.extend(libraries.start(label, &environment));
    }

    each(&mut drivers, |driver| {
        expect_rejections(driver);
        for name in [WATCHED, VALUE_ONLY] {
            assert_eq!(driver.value("cache", name), "first", "{}", driver.name);
        }
    });
    change(&mut drivers, cluster.conclave(["secret", "put", WATCHED]), "second");
    write(cluster.conclave(["secret", "put", VALUE_ONLY]), "refreshed");
    each(&mut drivers, |driver| assert_eq!(driver.value("refresh", VALUE_ONLY), "refreshed", "{}", driver.name));

    revoke_and_restore_permissions(&cluster, &mut drivers);
    run(&cluster, &["iam", "revoke-sessions", "--role-name", APP]);
    change(&mut drivers, cluster.conclave(["secret", "put", WATCHED]), "backed up");

    let backups = tempfile::tempdir().unwrap();
    let file = backup(&cluster, backups.path());
    change(&mut drivers, cluster.conclave(["secret", "put", WATCHED]), "lost");
    cluster.kill_9(&cluster.ids().unwrap()).unwrap();
    restored.restore(&file, &restored.keyfile()).run().unwrap().success().unwrap();
    each(&mut drivers, |driver| assert_eq!(driver.value("current", WATCHED), "lost", "{}", driver.name));
    restored.start();
    each(&mut drivers, |driver| driver.wait_for_value(WATCHED, "backed up"));
    change(&mut drivers, restored.conclave(["secret", "put", WATCHED]), "after the restore");

    write(restored.conclave(["secret", "put", VALUE_ONLY]), "delivered");
    each(&mut drivers, |driver| driver.wait_for_value(VALUE_ONLY, "delivered"));
    revoke_credentials(&restored, &mut drivers);
}

#[ignore = "cluster, python, go"]
#[test]
fn cached_values_end_with_the_certificates_ca() {
    let cluster = Cluster::start(1).unwrap();
    cluster.conclave(["secret", "create", WATCHED]).stdin("first").run().unwrap().success().unwrap();
    let ca = ClientCa::create(&cluster, "partner");
    run(&cluster, &["cluster", "client-ca", "add", &ca.file]);
    let names = ["CONCLAVE_ENDPOINTS", "CONCLAVE_CA", "AWS_REGION"];
    let mut environment: Environment = names.map(|name| (name, cluster.variable(name).unwrap().to_owned())).into();
    environment.extend(ca.write_identity());
    let libraries = Libraries::install(&cluster);
    let mut drivers = libraries.start("certificate", &environment);
    each(&mut drivers, |driver| {
        until("the node to trust the CA", WAIT_TIMEOUT, || Ok(driver.call("cache", WATCHED).ok())).unwrap();
    });

    run(&cluster, &["cluster", "client-ca", "remove", &ca.file]);
    each(&mut drivers, |driver| driver.wait_for_error(WATCHED, "UnrecognizedClientException"));

    run(&cluster, &["cluster", "client-ca", "add", &ca.file]);
    each(&mut drivers, |driver| driver.wait_for_value(WATCHED, "first"));
}

/// A wrong name and a denial fail at once, with the code and the request ID.
fn expect_rejections(driver: &mut Driver) {
    for (name, code) in [("watched-typo", "ResourceNotFoundException"), ("forbidden", DENIED)] {
        for operation in ["get", "cache"] {
            let failure = driver.call(operation, name).unwrap_err();
            assert_eq!(failure.code.as_deref(), Some(code), "{}: {failure:?}", driver.name);
            let is_named = failure.request_id.as_ref().is_some_and(|id| failure.message.contains(id));
            assert!(is_named, "{}: {failure:?}", driver.name);
        }
    }
}

/// Without `GetSecretValue`, the watch refuses the value. Without `DescribeSecret` too, it reports the secret as gone.
fn revoke_and_restore_permissions(cluster: &Cluster, drivers: &mut [Driver]) {
    let nothing: &[&str] = &["secretsmanager:GetRandomPassword"];
    for (describe, value) in [(DESCRIBE, "readable again"), (nothing, "visible again")] {
        let start = Instant::now();
        allow(cluster, nothing, describe);
        each(drivers, |driver| driver.wait_for_error(WATCHED, DENIED));
        println!("a revoked permission stopped all clients within {:.1?}", start.elapsed());
        write(cluster.conclave(["secret", "put", WATCHED]), value);
        allow(cluster, READ, DESCRIBE);
        each(drivers, |driver| driver.wait_for_value(WATCHED, value));
    }
}

/// Revokes the certificate, the access key and the sessions, and prevents new sessions.
fn revoke_credentials(node: &Restored<'_>, drivers: &mut [Driver]) {
    let run = |line: &str| node.conclave(line.split(' ')).args(["--output", "json"]).run().unwrap().success().unwrap();
    let keys: Value = serde_json::from_str(&run("iam list-access-keys --user-name app")).unwrap();
    let key = keys["AccessKeyMetadata"][0]["AccessKeyId"].as_str().unwrap();
    let start = Instant::now();
    run("iam unbind-certificate --certificate-uri spiffe://corp/app");
    run(&format!("iam delete-access-key --user-name app --access-key-id {key}"));
    run("iam delete-role-policy --role-name app --policy-name app");
    run("iam delete-role --role-name app");
    each(drivers, |driver| driver.wait_for("current", WATCHED, Result::is_err));
    println!("a revoked credential stopped all clients within {:.1?}", start.elapsed());
}

fn change(drivers: &mut [Driver], put: Program, value: &str) {
    write(put, value);
    let start = Instant::now();
    each(drivers, |driver| driver.wait_for_value(WATCHED, value));
    println!("{value:?} reached all clients after {:.1?}", start.elapsed());
}

fn write(command: Program, value: &str) {
    command.envs([("AWS_REGION", REGION)]).stdin(value).run().unwrap().success().unwrap();
}

fn run(cluster: &Cluster, arguments: &[&str]) -> Value {
    let output = cluster.conclave(arguments).args(["--output", "json"]).run().unwrap().success().unwrap();
    serde_json::from_str(&output).unwrap_or_default()
}

/// Sets the policy of the user and the role: `read` applies to both secrets, and `describe` only to [`WATCHED`].
fn allow(cluster: &Cluster, read: &[&str], describe: &[&str]) {
    let [watched, value_only] = [WATCHED, VALUE_ONLY].map(|name| format!("arn:aws:secretsmanager:*:*:secret:{name}*"));
    let statements = json!([
        { "Effect": "Allow", "Action": read, "Resource": [watched, value_only] },
        { "Effect": "Allow", "Action": describe, "Resource": watched },
    ]);
    let policy = json!({ "Version": "2012-10-17", "Statement": statements }).to_string();
    for (command, owner) in [("put-user-policy", "--user-name"), ("put-role-policy", "--role-name")] {
        run(cluster, &["iam", command, owner, APP, "--policy-name", APP, "--policy-document", &policy]);
    }
}

/// Creates the user, with a certificate.
fn certificate(cluster: &Cluster) -> Environment {
    let uri = "spiffe://corp/app";
    let path = |name: &str| cluster.dir().join(name).display().to_string();
    run(cluster, &["iam", "create-user", "--user-name", APP]);
    run(cluster, &["iam", "bind-certificate", "--certificate-uri", uri, "--user-name", APP]);
    let issue = ["operator", "issue-client", "--dir", &path("operator"), "--uri", uri, "--out", &path(APP)];
    cluster.conclave(issue).run().unwrap().success().unwrap();
    [("CONCLAVE_CERT", path("app/client.pem")), ("CONCLAVE_KEY", path("app/client.key"))].into()
}

fn access_key(cluster: &Cluster) -> Environment {
    let key = run(cluster, &["iam", "create-access-key", "--user-name", APP]);
    let field = |name: &str| key["AccessKey"][name].as_str().unwrap().to_owned();
    [("AWS_ACCESS_KEY_ID", field("AccessKeyId")), ("AWS_SECRET_ACCESS_KEY", field("SecretAccessKey"))].into()
}

/// Creates an identity provider, the role that trusts it, and a token.
fn web_identity(cluster: &Cluster) -> Environment {
    let [jwks, token] = ["jwks.json", "token"].map(|name| cluster.dir().join(name).display().to_string());
    let signer = TokenSigner::new();
    fs::write(&jwks, signer.jwks()).unwrap();
    let provider =
        run(cluster, &["iam", "oidc-provider", "create", "--url", ISSUER, "--client-id", APP, "--jwks", &jwks]);
    let trust = json!({ "Version": "2012-10-17", "Statement": {
        "Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity",
        "Principal": { "Federated": provider["OpenIDConnectProviderArn"] },
        "Condition": { "StringEquals": { "kubernetes.example:sub": APP } },
    }});
    let role =
        run(cluster, &["iam", "create-role", "--role-name", APP, "--assume-role-policy-document", &trust.to_string()]);

    let expiry = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() + 3_600;
    fs::write(&token, signer.sign(&json!({ "iss": ISSUER, "sub": APP, "aud": APP, "exp": expiry })) + "\n").unwrap();
    [("AWS_ROLE_ARN", role["Role"]["Arn"].as_str().unwrap().to_owned()), ("AWS_WEB_IDENTITY_TOKEN_FILE", token)].into()
}
