//! Web identity through the command line, which uses gRPC.

use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use testkit::Cluster;

const GITHUB: &str = "token.actions.githubusercontent.com";
const AUDIENCE: &str = "sts.amazonaws.com";

fn sign(key: &Ed25519KeyPair, claims: &Value) -> String {
    let parts = [&json!({"alg": "EdDSA", "kid": "1"}), claims];
    let signed = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(key.sign(signed.as_bytes())))
}

#[ignore = "cluster"]
#[test]
fn cli_checks_trust_and_session_claims() {
    let cluster = Cluster::start(1).unwrap();
    let run = |arguments: &[&str]| cluster.conclave(arguments).args(["--output", "json"]).run().unwrap();
    let json_of = |arguments: &[&str]| serde_json::from_str::<Value>(&run(arguments).success().unwrap()).unwrap();
    let write = |name: &str, content: String| {
        let path = cluster.dir().join(name);
        fs::write(&path, content).unwrap();
        path.display().to_string()
    };
    let key = Ed25519KeyPair::generate().unwrap();
    let jwk = json!({"kty": "OKP", "kid": "1", "crv": "Ed25519", "x": URL_SAFE_NO_PAD.encode(key.public_key())});
    let jwks = write("jwks.json", json!({"keys": [jwk]}).to_string());
    let url = format!("https://{GITHUB}");
    let created = json_of(&["iam", "oidc-provider", "create", "--url", &url, "--client-id", AUDIENCE, "--jwks", &jwks]);
    let provider = created["OpenIDConnectProviderArn"].as_str().unwrap();

    let create_role = |name: &str, issuer: &str, subject: &str| {
        let statement = json!({
            "Effect": "Allow", "Action": "sts:*", "Principal": {"Federated": provider.replace(GITHUB, issuer)},
            "Condition": {"StringLike": {format!("{issuer}:sub"): subject}},
        });
        let trust = json!({"Version": "2012-10-17", "Statement": statement}).to_string();
        run(&["iam", "create-role", "--role-name", name, "--assume-role-policy-document", &trust])
    };
    let rejected = create_role("open", GITHUB, "repo:*");
    assert!(rejected.code == Some(1) && rejected.stderr.contains("MalformedPolicyDocument"), "{rejected:?}");
    let warned = create_role("pods", "kubernetes.example", "system:serviceaccount:*");
    assert!(warned.code == Some(0) && warned.stderr.contains("ALLOWS_EVERY_SUBJECT"), "{warned:?}");
    let role: Value = serde_json::from_str(&create_role("job", GITHUB, "repo:corp/*").success().unwrap()).unwrap();
    let role = role["Role"]["Arn"].as_str().unwrap();

    let claims = json!({
        "iss": url, "sub": "repo:corp/app:pull_request", "aud": AUDIENCE,
        "exp": SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() + 3_600,
        "https://aws.amazon.com/role_session_name": "run-7", "https://aws.amazon.com/source_identity": "ann",
    });
    let token = write("token", sign(&key, &claims));
    let session =
        json_of(&["sts", "assume-role-with-web-identity", "--role-arn", role, "--web-identity-token-file", &token]);
    assert!(session["AssumedRoleUser"]["Arn"].as_str().unwrap().ends_with("/job/run-7"));
    assert_eq!(session["SourceIdentity"], "ann");
}
