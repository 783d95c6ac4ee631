//! Token review tests against a mock Kubernetes API server.

use std::sync::Arc;
use std::time::SystemTime;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::{get, post};
use net::ListenerLimits;
use net::pki::CertificateAuthority;
use serde_json::{Value, json};
use state::ProviderFacts;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use types::{ClusterId, Timestamp};

use super::*;

const CREDENTIAL: &str = "Bearer credential";
const SUBJECT: &str = "system:serviceaccount:shop:billing";
const AUDIENCE: &str = "sts.amazonaws.com";

type MockResponse = Arc<Mutex<(u16, Value)>>;

/// Accepts only a well-formed TokenReview and responds with the contents of `reported`.
async fn review(State(reported): State<MockResponse>, headers: HeaderMap, message: String) -> (StatusCode, String) {
    let message: Value = serde_json::from_str(&message).unwrap();
    let expected = json!({
        "apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview",
        "spec": {"token": "a.b.c", "audiences": [AUDIENCE]},
    });
    assert_eq!((&message, headers["authorization"].to_str().unwrap()), (&expected, CREDENTIAL));
    let (status, response) = reported.lock().clone();
    (StatusCode::from_u16(status).unwrap(), response.to_string())
}

async fn keys(headers: HeaderMap) -> (StatusCode, &'static str) {
    const KEYS: &str =
        r#"{"keys":[{"kty":"OKP","kid":"1","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;
    let is_known = headers.get("authorization").is_some_and(|given| given == CREDENTIAL);
    if is_known { (StatusCode::OK, KEYS) } else { (StatusCode::FORBIDDEN, "") }
}

/// Starts the mock server and returns a provider that uses it for token reviews.
async fn server(response: MockResponse, barrier: &Barrier) -> OidcProvider {
    let authority = CertificateAuthority::create("kubernetes", SystemTime::now()).unwrap();
    let issued = authority.issue_server(&["localhost".to_owned()], SystemTime::now()).unwrap();
    let tls = net::tls::client_port_server_config(authority.to_pem().0, &issued.certificate, &issued.key).unwrap();
    let app = Router::new()
        .route("/apis/authentication.k8s.io/v1/tokenreviews", post(review))
        .route("/openid/v1/jwks", get(keys))
        .with_state(response);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = format!("https://localhost:{}", listener.local_addr().unwrap().port());
    let _serving = net::serve(listener, Arc::new(tls), app, ListenerLimits::client(), CancellationToken::new());

    let arn = "arn:aws:iam::123456789012:oidc-provider/k8s.example";
    let facts = ProviderFacts {
        arn: arn.into(),
        url: "https://k8s.example".into(),
        token_issuer: None,
        client_ids: vec![AUDIENCE.into()],
        thumbprints: Vec::new(),
        keys: None,
        keys_url: None,
        authorities: None,
        tags: Vec::new(),
    };
    let review = TokenReview {
        server: server.as_str().into(),
        credential: barrier.seal(SealedKind::ReviewCredential, arn.as_bytes(), b"credential").into(),
        authorities: Some(authority.to_pem().0.into()),
    };
    let account = "123456789012".parse().unwrap();
    OidcProvider { uid: 1, account, facts, review: Some(review), sso: None, created: Timestamp::ZERO, changed_at: 0 }
}

fn accepting(user: &str, audience: &str) -> Value {
    json!({"status": {"authenticated": true, "user": {"username": user}, "audiences": [audience]}})
}

#[tokio::test]
async fn review_must_confirm_subject_and_audience() {
    let barrier = Arc::new(Barrier::ephemeral(ClusterId([1; 16])));
    let response = MockResponse::default();
    let provider = server(response.clone(), &barrier).await;
    let providers = IdentityProviders::new(barrier);
    let token = Plaintext::new(b"a.b.c\n".to_vec());
    let verified = || VerifiedIdentity { subject: SUBJECT.to_owned(), audience: AUDIENCE.to_owned() };
    let review = async |changed_at, allow_loopback| {
        let provider = OidcProvider { changed_at, ..provider.clone() };
        providers
            .review(&provider, &token, &verified(), allow_loopback, &WaiterSlot::new(None))
            .await
            .err()
            .map(|error| error.code)
    };

    let rejected = ErrorCode::InvalidIdentityToken;
    let unreachable = ErrorCode::IdentityProviderUnreachable;
    // Every change to the provider triggers a new review.
    for (changed_at, (status, reply, expected)) in (1..).zip([
        (201, accepting(SUBJECT, AUDIENCE), None),
        (201, json!({"status": {"user": {}, "error": "invalid bearer token"}}), Some(rejected)),
        (201, accepting("system:serviceaccount:shop:other", AUDIENCE), Some(rejected)),
        (201, accepting(SUBJECT, "another"), Some(rejected)),
        (201, json!({"status": {"authenticated": true}}), Some(rejected)),
        (201, json!("nothing of Kubernetes"), Some(unreachable)),
        (401, json!({}), Some(unreachable)),
        (500, json!({}), Some(unreachable)),
    ]) {
        *response.lock() = (status, reply.clone());
        assert_eq!(review(changed_at, true).await, expected, "{status} {reply}");
    }
    // The first result stays cached for a few seconds.
    assert_eq!(review(1, true).await, None);
    assert_eq!(review(100, false).await, Some(unreachable), "a tenant's server is never on this machine");

    let by_nobody = OidcProvider { review: None, ..provider.clone() };
    providers.review(&by_nobody, &token, &verified(), true, &WaiterSlot::new(None)).await.unwrap();
    // Without a separate JWKS URL, the keys also come from the API server.
    providers.keys(&provider, Some("1"), true, &WaiterSlot::new(None)).await.unwrap();
}
