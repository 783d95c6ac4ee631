//! Tests STS sessions that AWS clients start with MFA or web identity tokens. A session is valid on every node, and is
//! revoked on all nodes at once.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::{SystemTime, UNIX_EPOCH};

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::KeySize;
use aws_lc_rs::signature::{KeyPair, RSA_PKCS1_SHA256, RsaKeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use client::CreateSecret;
use client::identity::{
    CreateAccessKeyRequest, CreateRoleRequest, CreateUserRequest, PutRolePolicyRequest, PutUserPolicyRequest,
};
use client::sessions::RevokeRoleSessionsRequest;
use net::pki::{CertificateAuthority, PrivateKeyPem};
use serde_json::{Value, json};
use testkit::provision::source_root;
use testkit::signed_client::AwsResponse;
use testkit::{Canary, Cluster, SignedClient, scaled};

use crate::encryption::plaintext_leaks::expect_clean;

/// The number of times that a role's sessions are revoked.
const REVOCATIONS: usize = 20;
const READ: &str = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Resource":"*",
    "Action":["secretsmanager:GetSecretValue","sts:AssumeRole"]}}"#;
const ISSUER: &str = "https://idp.example";
const SUBJECT: &str = "system:serviceaccount:shop:billing";
const AUDIENCE: &str = "sts.amazonaws.com";

fn script(name: &str) -> String {
    source_root().join("tests/clients/python").join(name).display().to_string()
}

#[ignore = "cluster, python"]
#[test]
fn mfa_code_is_single_use_across_nodes() {
    let cluster = Cluster::start(3).unwrap();
    let mut arguments = vec![script("sessions.py")];
    arguments.extend(cluster.nodes().unwrap().iter().map(|node| format!("https://{}", node.client_addr)));
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let printed = cluster.python(&arguments).unwrap().run().unwrap().success().unwrap();
    let secrets: Vec<String> = serde_json::from_str(printed.lines().last().unwrap()).unwrap();
    assert!(secrets.len() > 8);
    let needle = |(number, text): (usize, &String)| (format!("secret {number}"), hex::decode(text).unwrap());
    let needles = secrets.iter().enumerate().map(needle);
    let scanner = Canary::new(needles).unwrap();
    expect_clean(&cluster, &scanner, "before a checkpoint");
    cluster.conclave(["cluster", "snapshot"]).run().unwrap().success().unwrap();
    expect_clean(&cluster, &scanner, "after a checkpoint");
}

#[ignore = "cluster, python"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_are_valid_and_revocable_everywhere() {
    let cluster = Cluster::start(3).unwrap();
    cluster.client().unwrap().create_secret(CreateSecret::new("db").secret_string("v")).await.unwrap();
    let (account, user) = user(&cluster).await;
    check_immediate_revocation(&cluster, &account, &user).await;
    web_identity(&cluster, &account).await;
    login(&cluster, &account);
}

/// Creates a user who may read secrets and assume roles. Returns the account ID and the user's client.
async fn user(cluster: &Cluster) -> (String, SignedClient) {
    let identity = cluster.client().unwrap().identity();
    let user_name = "ann".to_owned();
    let request = CreateUserRequest { user_name: user_name.clone(), ..Default::default() };
    let arn = identity.create_user(request).await.unwrap().user.unwrap().arn;
    let request = PutUserPolicyRequest {
        user_name: user_name.clone(),
        policy_name: "own".to_owned(),
        policy_document: READ.to_owned(),
    };
    identity.put_user_policy(request).await.unwrap();
    let created = identity.create_access_key(CreateAccessKeyRequest { user_name: Some(user_name) }).await.unwrap();
    let first = cluster.ids().unwrap()[0];
    let key = created.access_key.clone().unwrap().access_key_id;
    let client = cluster.signed(first).unwrap().with_key(&key, &created.secret_access_key);
    (arn.split(':').nth(4).unwrap().to_owned(), client)
}

/// Creates a role that may read secrets, with the given trust policy.
async fn role(cluster: &Cluster, name: &str, trust: Value) {
    let identity = cluster.client().unwrap().identity();
    let request = CreateRoleRequest {
        role_name: name.to_owned(),
        assume_role_policy_document: json!({"Version": "2012-10-17", "Statement": trust}).to_string(),
        ..Default::default()
    };
    identity.create_role(request).await.unwrap();
    let request = PutRolePolicyRequest {
        role_name: name.to_owned(),
        policy_name: "own".to_owned(),
        policy_document: READ.to_owned(),
    };
    identity.put_role_policy(request).await.unwrap();
}

/// Returns a client for each node that uses the session credentials in an STS response.
fn session_clients(cluster: &Cluster, response: &AwsResponse) -> Vec<SignedClient> {
    let [id, secret, token] =
        ["AccessKeyId", "SecretAccessKey", "SessionToken"].map(|name| response.element(name).unwrap());
    let at = |id_of_node| cluster.signed(id_of_node).unwrap().with_session(id, secret, token);
    cluster.ids().unwrap().into_iter().map(at).collect()
}

async fn get(client: &SignedClient) -> String {
    client.call("GetSecretValue", &json!({"SecretId": "db"})).await.unwrap().error_code()
}

async fn check_immediate_revocation(cluster: &Cluster, account: &str, user: &SignedClient) {
    role(cluster, "app", json!({"Effect": "Allow", "Principal": {"AWS": account}, "Action": "sts:AssumeRole"})).await;
    let arn = format!("arn:aws:iam::{account}:role/app");
    let sessions = cluster.client().unwrap().sessions();
    for turn in 0..scaled(REVOCATIONS) {
        let started = user.sts("AssumeRole", &[("RoleArn", arn.as_str()), ("RoleSessionName", "night")]).await.unwrap();
        assert!(started.status.is_success(), "{}", started.body);
        let clients = session_clients(cluster, &started);
        for client in &clients {
            assert_eq!(get(client).await, "", "turn {turn}, {client:?}");
        }
        sessions.revoke_role_sessions(RevokeRoleSessionsRequest { role_name: "app".to_owned() }).await.unwrap();
        for client in &clients {
            assert_eq!(get(client).await, "UnrecognizedClientException", "turn {turn}, {client:?}");
        }
    }
}

/// An identity provider that signs tokens with RS256, as Kubernetes does.
struct Provider(RsaKeyPair);

impl Provider {
    fn jwks(&self) -> Value {
        // The key is a DER sequence of two integers, of 257 and 3 bytes.
        let key = self.0.public_key().as_ref();
        let [modulus, exponent] = [&key[9..265], &key[267..]].map(|number| URL_SAFE_NO_PAD.encode(number));
        json!({"keys": [{"kty": "RSA", "use": "sig", "alg": "RS256", "kid": "1", "n": modulus, "e": exponent}]})
    }

    fn token(&self, kid: &str, claims: &Value) -> String {
        let header = json!({"alg": "RS256", "kid": kid}).to_string();
        let signed = format!("{}.{}", URL_SAFE_NO_PAD.encode(header), URL_SAFE_NO_PAD.encode(claims.to_string()));
        let mut signature = vec![0; self.0.public_modulus_len()];
        self.0.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), signed.as_bytes(), &mut signature).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

fn claims(change: impl FnOnce(&mut Value)) -> Value {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let mut claims = json!({"iss": ISSUER, "sub": SUBJECT, "aud": [AUDIENCE], "exp": now + 3_600, "iat": now});
    change(&mut claims);
    claims
}

async fn web_identity(cluster: &Cluster, account: &str) {
    let provider = Provider(RsaKeyPair::generate(KeySize::Rsa2048).unwrap());
    let jwks = cluster.dir().join("jwks.json");
    fs::write(&jwks, provider.jwks().to_string()).unwrap();
    let create = ["iam", "oidc-provider", "create", "--url", ISSUER, "--client-id", AUDIENCE, "--jwks"];
    cluster.conclave(create).args([&jwks]).run().unwrap().success().unwrap();
    let trust = json!({
        "Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity",
        "Principal": {"Federated": format!("arn:aws:iam::{account}:oidc-provider/idp.example")},
        "Condition": {"StringEquals": {"idp.example:sub": SUBJECT, "idp.example:aud": AUDIENCE}},
    });
    role(cluster, "pod", trust).await;
    let arn = format!("arn:aws:iam::{account}:role/pod");

    // Run an unmodified user program as a pod would, with only a token file.
    let file = cluster.dir().join("token");
    fs::write(&file, format!("{}\n", provider.token("1", &claims(|_| ())))).unwrap();
    cluster
        .aws(&["secretsmanager", "create-secret", "--name", "my-twitter-api-key", "--secret-string"])
        .unwrap()
        .args([r#"{"TwitterAPIKey":"from a pod"}"#])
        .run()
        .unwrap()
        .success()
        .unwrap();
    let program = cluster.python(&[&script("get_secret.py")]).unwrap().envs([
        ("AWS_ACCESS_KEY_ID", ""),
        ("AWS_SECRET_ACCESS_KEY", ""),
        ("AWS_ROLE_ARN", arn.as_str()),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", file.display().to_string().as_str()),
    ]);
    assert_eq!(program.run().unwrap().success().unwrap(), "from a pod\n");

    let node = cluster.signed(cluster.ids().unwrap()[1]).unwrap();
    let assume = async |token: &str| {
        let parameters = [("RoleArn", arn.as_str()), ("RoleSessionName", "pod-1"), ("WebIdentityToken", token)];
        node.sts("AssumeRoleWithWebIdentity", &parameters).await.unwrap()
    };
    let started = assume(&provider.token("1", &claims(|_| ()))).await;
    assert_eq!(started.element("SubjectFromWebIdentityToken").unwrap(), SUBJECT);
    for client in session_clients(cluster, &started) {
        assert_eq!(get(&client).await, "");
    }

    let other = Provider(RsaKeyPair::generate(KeySize::Rsa2048).unwrap());
    let past = |claims: &mut Value| claims["exp"] = json!(1_700_000_000);
    let future = |claims: &mut Value| claims["nbf"] = json!(9_000_000_000_u64);
    for (what, token, code) in [
        ("a malformed token", "a.b.c".to_owned(), "InvalidIdentityToken"),
        ("another key", other.token("1", &claims(|_| ())), "InvalidIdentityToken"),
        ("an unknown key", provider.token("2", &claims(|_| ())), "InvalidIdentityToken"),
        (
            "an unknown issuer",
            provider.token("1", &claims(|it| it["iss"] = json!("https://x.example"))),
            "InvalidIdentityToken",
        ),
        ("another audience", provider.token("1", &claims(|it| it["aud"] = json!("vault"))), "InvalidIdentityToken"),
        ("an expired token", provider.token("1", &claims(past)), "ExpiredTokenException"),
        ("a token that is not valid yet", provider.token("1", &claims(future)), "IDPRejectedClaim"),
        ("another subject", provider.token("1", &claims(|it| it["sub"] = json!("eve"))), "AccessDenied"),
    ] {
        let response = assume(&token).await;
        assert_eq!(response.element("Code").unwrap(), code, "{what}: {}", response.body);
    }
}

/// Checks that after a certificate user logs in with a role, later commands run as that role.
fn login(cluster: &Cluster, account: &str) {
    let conclave = |arguments: &[&str]| cluster.conclave(arguments).run().unwrap();
    let uri = "spiffe://corp/ann";
    conclave(&["iam", "bind-certificate", "--certificate-uri", uri, "--user-name", "ann"]).success().unwrap();
    let read = |name: &str| fs::read_to_string(cluster.dir().join("operator").join(name)).unwrap();
    let authority =
        CertificateAuthority::from_pem(&read("client-ca.pem"), PrivateKeyPem::new(read("client-ca.key"))).unwrap();
    let issued = authority.issue_client(uri, "ann", SystemTime::now()).unwrap();
    let [certificate, key, home] = ["ann.pem", "ann.key", "home"].map(|name| cluster.dir().join(name));
    fs::write(&certificate, &issued.certificate).unwrap();
    fs::write(&key, issued.key.expose_secret()).unwrap();
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
    let as_ann = |arguments: &[&str]| {
        let files = [("CONCLAVE_CERT", &certificate), ("CONCLAVE_KEY", &key), ("XDG_CONFIG_HOME", &home)];
        cluster.conclave(arguments).envs(files).run().unwrap()
    };

    let who = |arguments: &[&str]| as_ann(arguments).success().unwrap();
    assert_eq!(who(&["whoami"]), format!("arn:aws:iam::{account}:user/ann\n"));
    let profile = format!("[profile.work]\nrole_arn = \"arn:aws:iam::{account}:role/app\"\n");
    fs::create_dir_all(home.join("conclave")).unwrap();
    fs::write(home.join("conclave/config.toml"), profile).unwrap();
    as_ann(&["login", "--profile", "work"]).success().unwrap();
    let started = who(&["whoami"]);
    assert!(started.starts_with(&format!("arn:aws:sts::{account}:assumed-role/app/conclave-cli until ")), "{started}");
    assert_eq!(as_ann(&["secret", "get", "db"]).success().unwrap().trim_end(), "v");
    let kept: Vec<_> = fs::read_dir(home.join("conclave/sessions")).unwrap().map(Result::unwrap).collect();
    assert_eq!(kept.len(), 1);
    assert_eq!(kept[0].metadata().unwrap().permissions().mode() & 0o777, 0o600);

    conclave(&["iam", "revoke-sessions", "--role-name", "app"]).success().unwrap();
    let revoked = as_ann(&["secret", "get", "db"]);
    assert!(
        revoked.code == Some(1) && revoked.stderr.contains("run `conclave login` to start a new one"),
        "{revoked:?}"
    );
    as_ann(&["logout"]).success().unwrap();
    assert_eq!(who(&["whoami"]), format!("arn:aws:iam::{account}:user/ann\n"));
}
