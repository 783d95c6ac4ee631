//! Tests of single sign-on against a mock provider. The integration tests cover the full matrix of revocations.

mod callback;
mod device;
pub(crate) mod provider;
mod revocation;
mod tenant;

use std::sync::Arc;

use serde_json::{Value, json};
use state::{IdentityChange, NewRole};
use types::{ApiError, ErrorCode, IamPath, IdentityKind, Plaintext, RoleName, UniqueId};

use self::provider::{CLIENT_ID, CLIENT_SECRET, Provider};
use super::session::{TIMES, code, people};
use crate::iam::messages::{
    CreateOpenIDConnectProviderInput, GetOpenIDConnectProviderInput, RevokeSubjectSessionsInput,
    UpdateOpenIDConnectProviderSignInInput,
};
use crate::iam::{
    CreateOpenIDConnectProvider, GetOpenIDConnectProvider, RevokeSubjectSessions, UpdateOpenIDConnectProviderSignIn,
};
use crate::pipeline::caller::{Caller, Credential};
use crate::sts::messages::{Credentials, GetCallerIdentityInput};
use crate::sts::operations::GetCallerIdentity;
use crate::tests::support::principals::{People, id, put};
use crate::tests::support::world::{Signed, World, bytes, caller, text};
use crate::{SsoCallback, SsoGrant, SsoRequest};

const CALLBACK_URL: &str = "https://console.example/sign-in/callback";
const DEVELOPERS: &str = "arn:aws:iam::123456789012:role/developers";
const OPERATORS: &str = "arn:aws:iam::123456789012:role/operators";

/// A cluster with a provider, and two roles that each trust the group of the same name.
struct Fixture {
    world: World,
    provider: Arc<Provider>,
    arn: String,
}

impl Fixture {
    async fn new() -> Self {
        Self::with_method("client_secret_basic").await
    }

    async fn with_method(method: &'static str) -> Self {
        let people = people();
        let provider = Provider::start(method).await;
        let input = CreateOpenIDConnectProviderInput {
            url: text("https://idp.example"),
            token_issuer: text(&provider.url),
            authorities: text(&provider.ca),
            ..Default::default()
        };
        let arn = people.world.write::<CreateOpenIDConnectProvider>(input).await.unwrap().open_id_connect_provider_arn;
        for name in ["developers", "operators"] {
            create_role(&people, &arn, name);
        }
        let fixture = Self { world: people.world, provider, arn };
        fixture.configure(Some(CLIENT_ID), (method != "none").then_some(CLIENT_SECRET)).await.unwrap();
        fixture
    }

    async fn configure(&self, client_id: Option<&str>, secret: Option<&str>) -> Result<(), ApiError> {
        let input = UpdateOpenIDConnectProviderSignInInput {
            open_id_connect_provider_arn: text(&self.arn),
            client_id: client_id.and_then(text),
            client_secret: secret.and_then(bytes),
            ..Default::default()
        };
        self.world.write::<UpdateOpenIDConnectProviderSignIn>(input).await
    }

    fn request(&self) -> SsoRequest {
        let callback_url = CALLBACK_URL.to_owned();
        SsoRequest { provider: self.arn.clone(), callback_url, context: "/next".to_owned() }
    }

    /// Starts a sign-in, and returns the callback for an ID token with these claims.
    async fn callback(&self, claims: Value) -> SsoCallback {
        let redirect = self.world.pipeline.begin_sso(&anonymous(), self.request()).await.unwrap();
        let (redirect_uri, state, code) = self.provider.authorize(&redirect.url, &claims);
        let path = redirect_uri.strip_prefix(CALLBACK_URL).unwrap().to_owned();
        let code = Plaintext::new(code.into_bytes());
        SsoCallback {
            ticket: redirect.ticket,
            path,
            state,
            code,
            issuer: self.provider.url.clone(),
            error: String::new(),
            error_description: String::new(),
        }
    }

    async fn complete(&self, callback: SsoCallback) -> Result<SsoGrant, ApiError> {
        self.world.pipeline.complete_sso(&anonymous(), callback).await
    }

    async fn grant(&self, claims: Value) -> Result<SsoGrant, ApiError> {
        self.complete(self.callback(claims).await).await
    }

    /// Spends a grant, and returns a caller that presents the cookie.
    async fn browser(&self, grant: &SsoGrant, role: &str) -> Result<Caller, ApiError> {
        let cookie = self.world.pipeline.sign_in_with_sso(&anonymous(), &grant.token, role, TIMES).await?;
        Ok(caller(Credential::Console(cookie), "us-east-1"))
    }

    async fn sign_in(&self, claims: Value) -> Caller {
        self.browser(&self.grant(claims).await.unwrap(), DEVELOPERS).await.unwrap()
    }

    async fn identity(&self, caller: &Caller) -> Result<String, ApiError> {
        let response = self.world.pipeline.read::<GetCallerIdentity>(caller, GetCallerIdentityInput::default()).await;
        response.map(|response| response.output.arn)
    }

    async fn revoke(&self, subject: &str) {
        let input =
            RevokeSubjectSessionsInput { open_id_connect_provider_arn: text(&self.arn), subject: text(subject) };
        self.world.write::<RevokeSubjectSessions>(input).await.unwrap();
    }

    fn last_record(&self) -> audit::Record {
        self.world.trail.records().pop().unwrap().record
    }
}

/// Returns a trust policy for the members of a group.
fn trust(provider: &str, group: &str) -> String {
    let trust = json!({"Version": "2012-10-17", "Statement": [
        {
            "Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity", "Principal": {"Federated": provider},
            "Condition": {
                "StringEquals": {"idp.example:aud": CLIENT_ID},
                "ForAnyValue:StringEquals": {"idp.example:groups": group},
            },
        },
        {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": "123456789012"}},
    ]});
    trust.to_string()
}

fn new_role(id: UniqueId, name: &str, trust: &str) -> IdentityChange {
    IdentityChange::CreateRole(NewRole {
        id,
        name: RoleName::parse(name).unwrap(),
        path: IamPath::root(),
        trust: trust.into(),
        description: None,
        max_session_secs: 3_600,
        boundary: None,
        tags: Vec::new(),
    })
}

fn create_role(people: &People, provider: &str, name: &str) {
    let role = id(IdentityKind::Role, name.as_bytes()[0]);
    people.change(new_role(role, name, &trust(provider, name))).unwrap();
    people.change(put(role, r#"{"Effect":"Allow","Action":"*","Resource":"*"}"#)).unwrap();
}

fn anonymous() -> Caller {
    caller(Credential::Nothing, "us-east-1")
}

fn copy(secret: &Plaintext) -> Plaintext {
    Plaintext::copy_from(secret.expose_secret())
}

fn signed_with(issued: Credentials) -> Caller {
    let token = String::from_utf8(issued.session_token.expose_secret().to_vec()).ok();
    let signed = Signed { id: issued.access_key_id, secret: issued.secret_access_key.expose_secret().to_vec(), token };
    caller(Credential::Signature(Arc::new(signed)), "us-east-1")
}

#[tokio::test]
async fn kept_client_secret_works_only_for_its_client() {
    let sso = Fixture::new().await;
    let keep = |client_id| UpdateOpenIDConnectProviderSignInInput {
        open_id_connect_provider_arn: text(&sso.arn),
        client_id: text(client_id),
        client_secret: bytes(""),
        ..Default::default()
    };

    let refused = sso.world.write::<UpdateOpenIDConnectProviderSignIn>(keep("other")).await;
    assert_eq!(refused.unwrap_err().code, ErrorCode::InvalidInput);

    sso.world.write::<UpdateOpenIDConnectProviderSignIn>(keep(CLIENT_ID)).await.unwrap();
    sso.sign_in(json!({})).await;
}

#[tokio::test]
async fn client_secret_is_encrypted_and_never_shown() {
    let sso = Fixture::new().await;
    let input = GetOpenIDConnectProviderInput { open_id_connect_provider_arn: text(&sso.arn) };
    let shown = sso.world.read::<GetOpenIDConnectProvider>(input).await.unwrap();
    assert_eq!((shown.sign_in_client_id.as_deref(), shown.sign_in_has_client_secret), (Some(CLIENT_ID), Some(true)));
    assert_eq!(shown.client_id_list, [CLIENT_ID]);
    sso.sign_in(json!({})).await;
    let state = sso.world.state();
    let stored = state.oidc_provider(&sso.arn).unwrap().sso.clone().unwrap().client.client_secret.unwrap();
    let records: Vec<_> = sso.world.trail.records().into_iter().map(|entry| entry.record).collect();
    assert!(!format!("{shown:?} {records:?} {}", String::from_utf8_lossy(&stored)).contains("canary"));
}

#[tokio::test]
async fn invalid_settings_change_nothing() {
    let sso = Fixture::new().await;
    let before = sso.world.state().oidc_provider(&sso.arn).cloned();
    for (client_id, secret, expected) in [
        (None, Some("secret"), ErrorCode::InvalidInput),
        (Some("line\nbreak"), None, ErrorCode::InvalidInput),
        (Some(CLIENT_ID), Some("two\nlines"), ErrorCode::InvalidInput),
        (Some(CLIENT_ID), Some(" \n"), ErrorCode::Validation),
        (Some(""), None, ErrorCode::Validation),
    ] {
        assert_eq!(code(sso.configure(client_id, secret).await), Some(expected), "{client_id:?} {secret:?}");
    }
    assert_eq!(sso.world.state().oidc_provider(&sso.arn).cloned(), before);
}
