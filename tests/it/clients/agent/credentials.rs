//! The agent renews role sessions by itself, with the current content of its token file.

use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use testkit::{Canary, Cluster};

use super::{READ_AND_WATCH, WATCH_ONLY, as_new_user, create, policy, put, run, without_credentials};
use crate::support::agent::Agent;

const ISSUER: &str = "kubernetes.example";
const AUDIENCE: &str = "sts.amazonaws.com";

/// Returns the token of a Kubernetes service account.
fn service_account_token(key: &Ed25519KeyPair, account: &str) -> String {
    let claims = json!({
        "iss": format!("https://{ISSUER}"), "sub": format!("system:serviceaccount:shop:{account}"), "aud": AUDIENCE,
        "exp": SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() + 3_600,
    });
    let signed =
        [json!({"alg": "EdDSA", "kid": "1"}), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(key.sign(signed.as_bytes())))
}

/// Creates a role that may read all secrets, and returns its ARN.
fn create_role(cluster: &Cluster, name: &str, trust: &Value) -> String {
    let trust = json!({ "Version": "2012-10-17", "Statement": trust }).to_string();
    let role = run(cluster, &["iam", "create-role", "--role-name", name, "--assume-role-policy-document", &trust]);
    let read = policy("Allow", READ_AND_WATCH, "*");
    run(cluster, &["iam", "put-role-policy", "--role-name", name, "--policy-name", "read", "--policy-document", &read]);
    role["Role"]["Arn"].as_str().unwrap().to_owned()
}

#[ignore = "cluster"]
#[test]
fn sessions_are_renewed() {
    let cluster = Cluster::start(1).unwrap();
    create(&cluster, "db", "one");
    let jwks = cluster.dir().join("jwks.json");
    let token_file = cluster.dir().join("token");
    let key = Ed25519KeyPair::generate().unwrap();
    let jwk = json!({"kty": "OKP", "kid": "1", "crv": "Ed25519", "x": URL_SAFE_NO_PAD.encode(key.public_key())});
    fs::write(&jwks, json!({ "keys": [jwk] }).to_string()).unwrap();
    let url = format!("https://{ISSUER}");
    let jwks = jwks.to_str().unwrap();
    let provider =
        run(&cluster, &["iam", "oidc-provider", "create", "--url", &url, "--client-id", AUDIENCE, "--jwks", jwks]);
    let provider = provider["OpenIDConnectProviderArn"].as_str().unwrap();
    let trust = json!({
        "Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity", "Principal": {"Federated": provider},
        "Condition": {"StringEquals": {format!("{ISSUER}:sub"): "system:serviceaccount:shop:billing"}},
    });
    let pod_role = create_role(&cluster, "pod", &trust);
    let tokens = ["billing", "other"].map(|account| service_account_token(&key, account));
    fs::write(&token_file, format!("{}\n", tokens[0])).unwrap();
    let variables =
        [("AWS_ROLE_ARN", pod_role.as_str()), ("AWS_WEB_IDENTITY_TOKEN_FILE", token_file.to_str().unwrap())];
    let command = without_credentials(&cluster).envs(variables).args(["secret", "get", "db"]);
    assert_eq!(command.run().unwrap().success().unwrap(), "one");
    let pod = Agent::start(without_credentials(&cluster).envs(variables), WATCH_ONLY);

    let (user, _) = as_new_user(&cluster, "host", &["sts:AssumeRole"]);
    let principal = pod_role.replace("role/pod", "user/host");
    let trust = json!({ "Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": principal} });
    let host = Agent::start(user, &format!("{WATCH_ONLY}role_arn = '{}'", create_role(&cluster, "host", &trust)));

    for (agent, role) in [(&pod, "pod"), (&host, "host")] {
        put(&cluster, "db", "before");
        agent.wait_for_value("db", "before");
        run(&cluster, &["iam", "revoke-sessions", "--role-name", role]);
        put(&cluster, "db", "after");
        agent.wait_for_value("db", "after");
    }

    fs::write(&token_file, &tokens[1]).unwrap();
    run(&cluster, &["iam", "revoke-sessions", "--role-name", "pod"]);
    pod.wait_for_error("db", "AccessDeniedException");
    fs::write(&token_file, &tokens[0]).unwrap();
    pod.wait_for_value("db", "after");
    let scanner = Canary::new(tokens.map(|token| ("web identity token", token))).unwrap();
    assert_eq!(scanner.scan([pod.dir()]).unwrap().findings, []);
}
