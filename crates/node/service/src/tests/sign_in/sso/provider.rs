//! A mock identity provider on loopback. Its token endpoint checks the client and the PKCE verifier.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::SystemTime;

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::{get, post};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use net::ListenerLimits;
use net::pki::CertificateAuthority;
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::tests::support::world::START;

pub(crate) const CLIENT_ID: &str = "conclave";
pub(super) const CLIENT_SECRET: &str = "canary: a+b";

type Form = HashMap<String, String>;

pub(crate) struct Provider {
    pub(crate) url: String,
    pub(crate) ca: String,
    /// The UserInfo response. Without one, no access token is issued.
    pub(super) user_info: Mutex<Option<Value>>,
    key: Ed25519KeyPair,
    /// The only client authentication method that this client may use.
    method: &'static str,
    /// The authorization request and the ID token of each code. Codes stay valid, so only Conclave can refuse a replay.
    codes: Mutex<HashMap<String, (Form, String)>>,
}

impl Provider {
    pub(crate) async fn start(method: &'static str) -> Arc<Self> {
        let authority = CertificateAuthority::create("idp", SystemTime::now()).unwrap();
        let own = authority.issue_server(&["localhost".to_owned()], SystemTime::now()).unwrap();
        let tls = net::tls::client_port_server_config(authority.to_pem().0, &own.certificate, &own.key).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://localhost:{}", listener.local_addr().unwrap().port());
        let ca = authority.to_pem().0.to_owned();
        let key = Ed25519KeyPair::generate().unwrap();
        let provider = Arc::new(Self { url, ca, user_info: Mutex::default(), key, method, codes: Mutex::default() });
        let app = Router::new()
            .route("/.well-known/openid-configuration", get(discovery))
            .route("/userinfo", get(user_info))
            .route("/keys", get(keys))
            .route("/token", post(token))
            .with_state(provider.clone());
        let _serving = net::serve(listener, Arc::new(tls), app, ListenerLimits::client(), CancellationToken::new());
        provider
    }

    /// Signs a person in at the authorization URL, and returns the redirect URI, the state and the code. `claims`
    /// override those of a valid ID token for Anna.
    pub(crate) fn authorize(&self, url: &str, claims: &Value) -> (String, String, String) {
        let request = parse_form(url.strip_prefix(&format!("{}/authorize?", self.url)).unwrap());
        assert_eq!([&*request["response_type"], &*request["code_challenge_method"]], ["code", "S256"]);
        assert_eq!([&*request["client_id"], &*request["scope"]], [CLIENT_ID, "openid profile email"]);
        let mut all = json!({"nonce": request["nonce"]});
        all.as_object_mut().unwrap().extend(claims.as_object().unwrap().clone());
        let state = request["state"].clone();
        let mut codes = self.codes.lock();
        let redirect_uri = request["redirect_uri"].clone();
        let code = format!("code/{}", codes.len());
        codes.insert(code.clone(), (request, self.id_token(&all)));
        (redirect_uri, state, code)
    }

    pub(crate) fn id_token(&self, claims: &Value) -> String {
        let now = START.as_millis() / 1_000;
        let mut payload = json!({
            "iss": self.url, "aud": CLIENT_ID, "iat": now, "exp": now + 86_400,
            "sub": "subject-1", "preferred_username": "anna", "groups": ["developers"],
        });
        payload.as_object_mut().unwrap().extend(claims.as_object().unwrap().clone());
        let parts = [json!({"alg": "EdDSA", "kid": "one"}), payload];
        let signed = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(self.key.sign(signed.as_bytes())))
    }
}

async fn discovery(State(provider): State<Arc<Provider>>) -> String {
    let url = &provider.url;
    let document = json!({
        "issuer": url, "jwks_uri": format!("{url}/keys"),
        "authorization_endpoint": format!("{url}/authorize"), "token_endpoint": format!("{url}/token"),
        "token_endpoint_auth_methods_supported": ["client_secret_basic", provider.method],
        "userinfo_endpoint": format!("{url}/userinfo"),
    });
    document.to_string()
}

async fn user_info(State(provider): State<Arc<Provider>>, headers: HeaderMap) -> String {
    assert_eq!(headers["authorization"], "Bearer opaque");
    provider.user_info.lock().as_ref().unwrap().to_string()
}

async fn keys(State(provider): State<Arc<Provider>>) -> String {
    let key = URL_SAFE_NO_PAD.encode(provider.key.public_key());
    json!({"keys": [{"kty": "OKP", "kid": "one", "crv": "Ed25519", "x": key}]}).to_string()
}

async fn token(State(provider): State<Arc<Provider>>, headers: HeaderMap, body: String) -> (StatusCode, String) {
    let form = parse_form(&body);
    let field = |name: &str| form.get(name).map(String::as_str);
    let basic = format!("Basic {}", STANDARD.encode("conclave:canary%3A%20a%2Bb"));
    let is_client = match provider.method {
        "client_secret_basic" => headers.get("authorization").is_some_and(|given| *given == *basic),
        "client_secret_post" => (field("client_id"), field("client_secret")) == (Some(CLIENT_ID), Some(CLIENT_SECRET)),
        _ => (field("client_id"), field("client_secret")) == (Some(CLIENT_ID), None),
    };
    if !is_client {
        return (StatusCode::UNAUTHORIZED, json!({"error": "invalid_client"}).to_string());
    }
    let challenge = URL_SAFE_NO_PAD.encode(digest(&SHA256, form["code_verifier"].as_bytes()));
    match provider.codes.lock().get(&form["code"]) {
        Some((request, id_token))
            if request["code_challenge"] == challenge && request["redirect_uri"] == form["redirect_uri"] =>
        {
            let access_token = provider.user_info.lock().as_ref().map(|_| "opaque");
            (StatusCode::OK, json!({"id_token": id_token, "access_token": access_token}).to_string())
        }
        _ => {
            let error = json!({"error": "invalid_grant", "error_description": "AADSTS70008:\nexpired"});
            (StatusCode::BAD_REQUEST, error.to_string())
        }
    }
}

fn parse_form(form: &str) -> Form {
    let pairs = form.split('&').map(|pair| pair.split_once('=').unwrap());
    pairs.map(|(name, value)| (name.to_owned(), percent_decode_str(value).decode_utf8().unwrap().into())).collect()
}
