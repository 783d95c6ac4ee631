//! Tests of single sign-on for an account other than the first.

use api::accounts::{CloseAccountInput, CreateAccountInput};
use api::sessions::StartDeviceSignInInput;
use serde_json::json;
use state::{ChangeIdentity, Command, IdentityChange, ProviderFacts};
use types::{ErrorCode, IdentityKind};

use super::provider::{CLIENT_ID, CLIENT_SECRET};
use super::{DEVELOPERS, Fixture, anonymous, new_role, trust};
use crate::admin::accounts::{CloseAccount, CreateAccount};
use crate::iam::RevokeSubjectSessions;
use crate::iam::messages::RevokeSubjectSessionsInput;
use crate::pipeline::caller::Caller;
use crate::pipeline::egress::EgressPolicy;
use crate::sts::web_identity::{IdentityProviders, WaiterSlot};
use crate::tests::sign_in::session::code;
use crate::tests::support::principals::id;
use crate::tests::support::world::{caller, signed, text};

const TENANT: &str = "210987654321";
const TENANT_ROLE: &str = "arn:aws:iam::210987654321:role/developers";

/// The root user and the provider's ARN of the account that a [`Fixture`] does not currently act for.
struct OtherAccount(Caller, String);

impl Fixture {
    /// Returns a fixture that acts for a tenant. The first account uses the same provider, client ID and role name.
    async fn for_tenant() -> (Self, OtherAccount) {
        let mut sso = Self::new().await;
        let input = CreateAccountInput { name: text("payments"), account_id: text(TENANT) };
        let created = sso.world.write::<CreateAccount>(input).await.unwrap();
        let root = signed(created.access_key_id.as_str(), created.secret_access_key.expose_secret());
        let arn = sso.arn.replace("123456789012", TENANT);
        let facts = sso.world.state().oidc_provider(&sso.arn).unwrap().facts.clone();
        for change in [
            IdentityChange::CreateOidcProvider(ProviderFacts { arn: arn.as_str().into(), ..facts }),
            new_role(id(IdentityKind::Role, b't'), "developers", &trust(&arn, "developers")),
        ] {
            let command = Command::ChangeIdentity(ChangeIdentity { account: created.account_id, change });
            sso.world.cluster.lock().commit(command).unwrap();
        }
        let mut other = OtherAccount(caller(root, "us-east-1"), arn);
        sso.switch_to(&mut other);
        sso.set_egress_policy(EgressPolicy::with_remote_loopback());
        sso.configure(Some(CLIENT_ID), Some(CLIENT_SECRET)).await.unwrap();
        (sso, other)
    }

    fn switch_to(&mut self, other: &mut OtherAccount) {
        std::mem::swap(&mut self.world.caller, &mut other.0);
        std::mem::swap(&mut self.arn, &mut other.1);
    }

    fn set_egress_policy(&self, policy: EgressPolicy) {
        self.world.pipeline.extension::<IdentityProviders>().set_egress_policy(policy);
    }
}

#[tokio::test]
async fn tenant_cannot_use_a_provider_on_loopback() {
    let (sso, _) = Fixture::for_tenant().await;
    sso.set_egress_policy(EgressPolicy::default());
    let provider = sso.world.state().oidc_provider(&sso.arn).cloned().unwrap();
    let providers = sso.world.pipeline.extension::<IdentityProviders>();
    for (error, expected) in [
        (sso.configure(Some(CLIENT_ID), None).await.err(), ErrorCode::InvalidInput),
        (sso.world.pipeline.begin_sso(&anonymous(), sso.request()).await.err(), ErrorCode::IdentityProviderUnreachable),
        (
            providers.keys(&provider, None, false, &WaiterSlot::new(None)).await.err(),
            ErrorCode::IdentityProviderUnreachable,
        ),
    ] {
        let error = error.unwrap();
        assert!(error.code == expected && error.message.contains("is a loopback address"), "{error}");
    }
    assert_eq!(sso.world.state().oidc_provider(&sso.arn), Some(&provider));
    sso.configure(None, None).await.unwrap();
}

#[tokio::test]
async fn sign_in_and_revocation_stay_within_the_account() {
    let (mut sso, mut other) = Fixture::for_tenant().await;
    let grant = sso.grant(json!({})).await.unwrap();
    assert_eq!(sso.last_record().account.unwrap().to_string(), TENANT);
    assert_eq!(grant.roles.iter().map(|role| role.arn.as_str()).collect::<Vec<_>>(), [TENANT_ROLE]);
    assert_eq!(code(sso.browser(&grant, DEVELOPERS).await), Some(ErrorCode::AccessDenied));
    let in_tenant = sso.browser(&grant, TENANT_ROLE).await.unwrap();
    assert_eq!(sso.last_record().account.unwrap().to_string(), TENANT);
    assert_eq!(sso.identity(&in_tenant).await.unwrap(), "arn:aws:sts::210987654321:assumed-role/developers/anna");

    let foreign =
        RevokeSubjectSessionsInput { open_id_connect_provider_arn: text(&other.1), subject: text("subject-1") };
    sso.world.write::<RevokeSubjectSessions>(foreign).await.unwrap_err();
    sso.switch_to(&mut other);
    let in_first = sso.sign_in(json!({})).await;
    sso.switch_to(&mut other);
    sso.revoke("subject-1").await;
    assert_eq!(code(sso.identity(&in_tenant).await), Some(ErrorCode::UnrecognizedClient));
    sso.identity(&in_first).await.unwrap();
}

#[tokio::test]
async fn tenant_approves_only_its_own_devices_until_it_is_closed() {
    let (mut sso, mut other) = Fixture::for_tenant().await;
    let mut sessions = Vec::new();
    for account in ["123456789012", "payments"] {
        let input = StartDeviceSignInInput { account: text(account), ..Default::default() };
        let started = sso.world.pipeline.start_device_sign_in(&anonymous(), input).await.unwrap().output;
        let grant = sso.grant(json!({})).await.unwrap();
        sso.world.pipeline.approve_device(&anonymous(), &grant.token, TENANT_ROLE, &started.user_code).await.unwrap();
        sessions.push(sso.poll(&started.device_code).await.unwrap());
    }
    let [None, Some(cli)] = sessions.as_slice() else { panic!("only the tenant's own device gets a session") };
    sso.identity(cli).await.unwrap();

    let request = sso.request();
    let grant = sso.grant(json!({})).await.unwrap();
    sso.switch_to(&mut other);
    sso.world
        .write::<CloseAccount>(CloseAccountInput { account_id: text(TENANT), window_in_days: None })
        .await
        .unwrap();
    assert_eq!(code(sso.identity(cli).await), Some(ErrorCode::UnrecognizedClient));
    assert_eq!(code(sso.browser(&grant, TENANT_ROLE).await), Some(ErrorCode::AccessDenied));
    assert_eq!(code(sso.world.pipeline.begin_sso(&anonymous(), request).await), Some(ErrorCode::NoSuchEntity));
}
