//! With the variables in `env`, every SDK and sops request their roles from the cluster.
//!
//! The test runs in a network namespace that has only loopback, so a misdirected request fails without leaving it.

use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};
use std::{env, fs, thread};

use serde_json::{Value, json};
use testkit::provision::source_root;
use testkit::{Cluster, Program, tool};

use crate::support::token_signer::TokenSigner;

/// Set in the process that runs inside the namespace.
const ISOLATED: &str = "CONCLAVE_TEST_LOOPBACK_ONLY";
const ISSUER: &str = "https://kubernetes.example";
const VALUE: &str = "correct horse";

#[ignore = "cluster, python, node, aws-cli, sops, ip"]
#[test]
fn role_requests_go_to_the_cluster() {
    if env::var_os(ISOLATED).is_none() {
        return rerun_in_network_namespace();
    }
    let ip = |arguments: &[&str]| {
        Program::new(tool("ip").unwrap(), &env::temp_dir()).args(arguments).run().unwrap().success().unwrap()
    };
    assert_eq!(ip(&["link", "show", "up"]), "", "the namespace is not new");
    ip(&["link", "set", "lo", "up"]);

    let cluster = Cluster::start(1).unwrap();
    let token = cluster.dir().join("token").display().to_string();
    let user = run(&cluster, &["iam", "create-user", "--user-name", "app"]);
    let role = create_role(&cluster, &user["User"]["Arn"], &create_provider(&cluster, &token));
    let config = write_profiles(&cluster, &role);
    let profile = [("AWS_CONFIG_FILE", config.as_str()), ("AWS_PROFILE", "app")];
    let web_identity = [("AWS_ROLE_ARN", role.as_str()), ("AWS_WEB_IDENTITY_TOKEN_FILE", token.as_str())];

    for (name, reader) in readers(&cluster) {
        // Without root's key, only the role can read the value.
        let reader = reader.envs([("AWS_ACCESS_KEY_ID", ""), ("AWS_SECRET_ACCESS_KEY", "")]);
        for variables in [profile, web_identity] {
            let output = reader.clone().envs(variables).run().unwrap();
            assert!(output.stdout.contains(VALUE), "{name} with {variables:?}: {output:?}");
        }
    }
}

fn rerun_in_network_namespace() {
    let mut command = Command::new("unshare");
    command.arg("--net").arg(env::current_exe().unwrap());
    command.args([thread::current().name().unwrap(), "--exact", "--include-ignored"]);
    let output = command.env(ISOLATED, "1").output().unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("ok. 1 passed;"), "{report}{}", String::from_utf8_lossy(&output.stderr));
}

/// Stores the value, and returns the programs that print it.
fn readers(cluster: &Cluster) -> [(&'static str, Program); 6] {
    cluster.conclave(["secret", "create", "db"]).stdin(VALUE).run().unwrap().success().unwrap();
    let key = run(cluster, &["key", "create"]);
    fs::write(cluster.dir().join("app.yaml"), format!("password: {VALUE}\n")).unwrap();
    let sops = cluster.program(tool("sops").unwrap()).in_directory(cluster.dir());
    let encrypt = ["encrypt", "--in-place", "--kms", key["KeyMetadata"]["Arn"].as_str().unwrap(), "app.yaml"];
    sops.clone().args(encrypt).run().unwrap().success().unwrap();

    let get = ["secretsmanager", "get-secret-value", "--secret-id", "db"];
    let request = r#"{"operation": "GetSecretValue", "region": "us-east-1", "input": {"SecretId": "db"}}"#;
    let script = |path: &str| source_root().join("tests/clients").join(path).display().to_string();
    let provision = cluster.provision();
    [
        ("sops", sops.args(["decrypt", "app.yaml"])),
        ("AWS CLI 1", cluster.aws(&get).unwrap()),
        // The two versions would share the sessions that they cache in the home directory.
        ("AWS CLI 2", cluster.program(provision.aws_cli().unwrap()).envs([("HOME", cluster.dir())]).args(get)),
        ("Python", cluster.python(&[&script("python/answer_lines.py")]).unwrap().stdin(request)),
        ("JavaScript", cluster.javascript(&[&script("javascript/answer_lines.cjs")]).unwrap().stdin(request)),
        ("Rust", cluster.program(provision.sibling_binary("examples/aws_sdk").unwrap()).stdin(request)),
    ]
}

/// Creates an identity provider, writes one of its tokens to `token_file`, and returns its ARN.
fn create_provider(cluster: &Cluster, token_file: &str) -> Value {
    let signer = TokenSigner::new();
    let expiry = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() + 3_600;
    fs::write(token_file, signer.sign(&json!({ "iss": ISSUER, "sub": "app", "aud": "app", "exp": expiry }))).unwrap();
    let jwks = cluster.dir().join("jwks.json").display().to_string();
    fs::write(&jwks, signer.jwks()).unwrap();
    let create = ["iam", "oidc-provider", "create", "--url", ISSUER, "--client-id", "app", "--jwks", &jwks];
    run(cluster, &create)["OpenIDConnectProviderArn"].take()
}

fn create_role(cluster: &Cluster, user: &Value, provider: &Value) -> String {
    let trust = json!({ "Version": "2012-10-17", "Statement": [
        { "Effect": "Allow", "Action": "sts:AssumeRole", "Principal": { "AWS": user } },
        {
            "Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity", "Principal": { "Federated": provider },
            "Condition": { "StringEquals": { "kubernetes.example:sub": "app" } },
        },
    ]});
    let role = run(
        cluster,
        &["iam", "create-role", "--role-name", "app", "--assume-role-policy-document", &trust.to_string()],
    );
    let policy = r#"{"Version": "2012-10-17", "Statement":
        {"Effect": "Allow", "Action": ["secretsmanager:GetSecretValue", "kms:Decrypt"], "Resource": "*"}}"#;
    run(
        cluster,
        &["iam", "put-role-policy", "--role-name", "app", "--policy-name", "read", "--policy-document", policy],
    );
    role["Role"]["Arn"].as_str().unwrap().to_owned()
}

/// Returns the path of an AWS configuration file whose profile `app` assumes the role with the user's access key.
fn write_profiles(cluster: &Cluster, role: &str) -> String {
    let key = run(cluster, &["iam", "create-access-key", "--user-name", "app"]);
    let [id, secret] = ["AccessKeyId", "SecretAccessKey"].map(|field| key["AccessKey"][field].as_str().unwrap());
    let profiles = format!(
        "[profile user]\naws_access_key_id = {id}\naws_secret_access_key = {secret}\n\
         [profile app]\nrole_arn = {role}\nsource_profile = user\n"
    );
    let path = cluster.dir().join("aws-config").display().to_string();
    fs::write(&path, profiles).unwrap();
    path
}

fn run(cluster: &Cluster, arguments: &[&str]) -> Value {
    cluster.conclave(arguments).args(["--output", "json"]).run().unwrap().json().unwrap()
}
