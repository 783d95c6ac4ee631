//! An OpenID Connect provider on loopback, at which one person is always signed in. Each path prefix is its own issuer.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use net::ListenerLimits;
use net::pki::CertificateAuthority;
use serde_json::json;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::support::token_signer::TokenSigner;

pub(super) const AUDIENCE: &str = "sts.amazonaws.com";
pub(super) const SUBJECT: &str = "workload";

pub(super) struct Provider {
    url: String,
    pub(super) ca: String,
    signer: TokenSigner,
}

impl Provider {
    pub(super) async fn start() -> Arc<Self> {
        let authority = CertificateAuthority::create("idp", SystemTime::now()).unwrap();
        let own = authority.issue_server(&["127.0.0.1".to_owned()], SystemTime::now()).unwrap();
        let tls = net::tls::client_port_server_config(authority.to_pem().0, &own.certificate, &own.key).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://{}", listener.local_addr().unwrap());
        let ca = authority.to_pem().0.to_owned();
        let provider = Arc::new(Self { url, ca, signer: TokenSigner::new() });
        let app = Router::new()
            .route("/{name}/.well-known/openid-configuration", get(discovery))
            .route("/{name}/token", post(token))
            .with_state(provider.clone());
        let _serving = net::serve(listener, Arc::new(tls), app, ListenerLimits::client(), CancellationToken::new());
        provider
    }

    pub(super) fn issuer(&self, name: &str) -> String {
        format!("{}/{name}", self.url)
    }

    pub(super) fn jwks(&self) -> String {
        self.signer.jwks()
    }

    pub(super) fn token(&self, name: &str, nonce: Option<&str>) -> String {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        let claims = json!({
            "iss": self.issuer(name), "sub": SUBJECT, "aud": AUDIENCE, "iat": now, "exp": now + 3_600,
            "nonce": nonce, "preferred_username": name,
        });
        self.signer.sign(&claims)
    }
}

async fn discovery(State(provider): State<Arc<Provider>>, Path(name): Path<String>) -> String {
    let issuer = provider.issuer(&name);
    let document = json!({
        "issuer": issuer, "jwks_uri": format!("{issuer}/keys"),
        "authorization_endpoint": format!("{issuer}/authorize"), "token_endpoint": format!("{issuer}/token"),
    });
    document.to_string()
}

/// Redeems an authorization code, which is simply the nonce.
async fn token(State(provider): State<Arc<Provider>>, Path(name): Path<String>, form: String) -> String {
    let nonce = form.split('&').find_map(|field| field.strip_prefix("code="));
    json!({"id_token": provider.token(&name, nonce)}).to_string()
}
