//! Tests of web identity sessions, using Kubernetes clusters that share an issuer.

mod claims;
mod lint;
mod trust;

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::json;
use state::IdentityChange;
use types::{ApiError, ErrorCode, IamPath, IdentityKind, Plaintext, RoleName};

use crate::iam::messages::{BindCertificateInput, CreateOpenIDConnectProviderInput};
use crate::iam::{BindCertificate, CreateOpenIDConnectProvider};
use crate::pipeline::caller::Credential;
use crate::sts::messages::AssumeRoleWithWebIdentityInput;
use crate::tests::support::principals::{People, id};
use crate::tests::support::world::{START, caller, certificate, text};

/// The default issuer of every kubeadm cluster.
const ISSUER: &str = "https://kubernetes.default.svc.cluster.local";
const AUDIENCE: &str = "sts.amazonaws.com";
const SUBJECT: &str = "system:serviceaccount:shop:billing";

/// A Kubernetes cluster and its signing key. The key ID is the cluster's name.
struct Cluster(&'static str, Ed25519KeyPair);

impl Cluster {
    fn new(name: &'static str) -> Self {
        Self(name, Ed25519KeyPair::generate().unwrap())
    }

    fn jwks(&self) -> String {
        let key = URL_SAFE_NO_PAD.encode(self.1.public_key());
        json!({"keys": [{"kty": "OKP", "kid": self.0, "crv": "Ed25519", "x": key}]}).to_string()
    }

    fn token(&self) -> Plaintext {
        let now = START.as_millis() / 1_000;
        let claims = json!({"iss": ISSUER, "sub": SUBJECT, "aud": [AUDIENCE], "exp": now + 600, "iat": now});
        self.sign(&claims.to_string())
    }

    fn sign(&self, payload: &str) -> Plaintext {
        let header = json!({"alg": "EdDSA", "kid": self.0}).to_string();
        let signed = [header.as_str(), payload].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
        let signature = URL_SAFE_NO_PAD.encode(self.1.sign(signed.as_bytes()));
        Plaintext::new(format!("{signed}.{signature}").into_bytes())
    }
}

/// Registers a cluster's keys as an identity provider at `url`.
async fn register_provider(people: &People, cluster: &Cluster, url: &str) -> Result<(), ApiError> {
    let provider = CreateOpenIDConnectProviderInput {
        url: text(url),
        client_id_list: Some(vec![AUDIENCE.to_owned()]),
        keys: Some(cluster.jwks()),
        token_issuer: text(ISSUER),
        ..Default::default()
    };
    people.world.write::<CreateOpenIDConnectProvider>(provider).await.map(drop)
}

/// Creates a role that trusts the service account through these providers.
fn role(people: &People, name: &str, providers: &[&str]) {
    let allow = |provider: &&str| {
        json!({
            "Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity",
            "Principal": {"Federated": format!("arn:aws:iam::123456789012:oidc-provider/{provider}")},
            "Condition": {"StringEquals": {format!("{provider}:sub"): SUBJECT}},
        })
    };
    let statements: Vec<_> = providers.iter().map(allow).collect();
    let new = state::NewRole {
        id: id(IdentityKind::Role, name.as_bytes()[0]),
        name: RoleName::parse(name).unwrap(),
        path: IamPath::root(),
        trust: json!({"Version": "2012-10-17", "Statement": statements}).to_string().into(),
        description: None,
        max_session_secs: 3_600,
        boundary: None,
        tags: Vec::new(),
    };
    people.change(IdentityChange::CreateRole(new)).unwrap();
}

async fn assume(people: &People, cluster: &Cluster, role: &str, credential: Credential) -> Result<String, ApiError> {
    let input = AssumeRoleWithWebIdentityInput {
        role_arn: Some(format!("arn:aws:iam::123456789012:role/{role}")),
        role_session_name: text("pod-1"),
        web_identity_token: Some(cluster.token()),
        ..Default::default()
    };
    let started = people.world.pipeline.assume_role_with_web_identity(&caller(credential, "us-east-1"), input).await;
    started.map(|started| started.output.provider.rsplit('/').next().unwrap_or_default().to_owned())
}

#[tokio::test]
async fn shared_issuer_does_not_allow_impersonation() {
    let people = People::new();
    let [west, east, untrusted] = ["west", "east", "untrusted"].map(Cluster::new);
    register_provider(&people, &west, ISSUER).await.unwrap();
    assert_eq!(register_provider(&people, &east, ISSUER).await.unwrap_err().code, ErrorCode::EntityAlreadyExists);
    register_provider(&people, &east, "https://east.example").await.unwrap();
    // This provider claims another cluster's keys as its own.
    register_provider(&people, &west, "https://a.example").await.unwrap();
    let default = "kubernetes.default.svc.cluster.local";
    role(&people, "western", &[default]);
    role(&people, "eastern", &["east.example"]);
    role(&people, "shared", &[default, "east.example"]);

    for (cluster, role, expected) in [
        (&west, "western", Ok(default)),
        (&east, "eastern", Ok("east.example")),
        (&west, "shared", Ok(default)),
        (&east, "shared", Ok("east.example")),
        (&east, "western", Err(ErrorCode::AccessDenied)),
        (&west, "eastern", Err(ErrorCode::AccessDenied)),
        (&untrusted, "shared", Err(ErrorCode::InvalidIdentityToken)),
    ] {
        let started = assume(&people, cluster, role, Credential::Nothing).await.map_err(|error| error.code);
        assert_eq!(started.as_deref(), expected.as_deref(), "{} {role}", cluster.0);
    }
}

#[tokio::test]
async fn unbound_client_certificate_is_rejected() {
    const URI: &str = "spiffe://corp/billing";
    let people = People::new();
    let west = Cluster::new("west");
    register_provider(&people, &west, ISSUER).await.unwrap();
    role(&people, "western", &["kubernetes.default.svc.cluster.local"]);
    let rejected = assume(&people, &west, "western", certificate(URI)).await.unwrap_err();
    assert_eq!(rejected.code, ErrorCode::UnrecognizedClient);
    assert!(rejected.message.contains(&format!("{URI} is not bound")), "{rejected}");
    assert!(!rejected.message.contains("bind-certificate"), "{rejected}");

    let bound = BindCertificateInput { certificate_uri: text(URI), user_name: text("ann"), ..Default::default() };
    people.world.write::<BindCertificate>(bound).await.unwrap();
    assume(&people, &west, "western", certificate(URI)).await.unwrap();
}
