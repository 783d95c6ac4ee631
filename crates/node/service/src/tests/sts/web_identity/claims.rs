//! Token claims as condition keys and as session attributes.

use std::sync::Arc;

use serde_json::{Value, json};
use state::{IdentityChange, ProviderFacts, SsoClient};
use types::{ApiError, ErrorCode};

use super::{AUDIENCE, Cluster, ISSUER, register_provider};
use crate::iam::messages::{
    AddClientIDToOpenIDConnectProviderInput, ContextEntryInput, CreateRoleInput, ExplainDecisionInput,
    PutRolePolicyInput, UpdateAssumeRolePolicyInput,
};
use crate::iam::{
    AddClientIDToOpenIDConnectProvider, CreateRole, ExplainDecision, PutRolePolicy, UpdateAssumeRolePolicy,
};
use crate::pipeline::caller::{Caller, Credential};
use crate::secrets::GetSecretValue;
use crate::secrets::messages::{GetSecretValueInput, TagInput};
use crate::sts::messages::{
    AssumeRoleInput, AssumeRoleWithWebIdentityInput, AssumeRoleWithWebIdentityOutput, Credentials,
};
use crate::sts::operations::AssumeRole;
use crate::tests::sts::ancestors::{assume, create_role, is_valid};
use crate::tests::support::principals::People;
use crate::tests::support::world::{START, Signed, caller, text};

const PROVIDER: &str = "arn:aws:iam::123456789012:oidc-provider/idp.example";
const ROLE: &str = "arn:aws:iam::123456789012:role/job";
const ASSUME: &str = "sts:AssumeRoleWithWebIdentity";

/// The provider `idp.example`, and a role `job` with the tag `Team=payments` that trusts it.
struct Fixture {
    people: People,
    issuer: Cluster,
}

fn statement(effect: &str, action: &str, condition: Option<Value>) -> Value {
    let mut statement = json!({"Effect": effect, "Principal": {"Federated": PROVIDER}, "Action": action});
    if let Some(condition) = condition {
        statement["Condition"] = condition;
    }
    statement
}

fn document(statements: &[Value]) -> Option<String> {
    Some(json!({"Version": "2012-10-17", "Statement": statements}).to_string())
}

fn in_session(credentials: &Credentials) -> Caller {
    let signed = Signed {
        id: credentials.access_key_id.clone(),
        secret: credentials.secret_access_key.expose_secret().to_vec(),
        token: text(str::from_utf8(credentials.session_token.expose_secret()).unwrap()),
    };
    caller(Credential::Signature(Arc::new(signed)), "us-east-1")
}

impl Fixture {
    async fn new() -> Self {
        let fixture = Self { people: People::new(), issuer: Cluster::new("key") };
        register_provider(&fixture.people, &fixture.issuer, "https://idp.example").await.unwrap();
        let role = CreateRoleInput {
            role_name: text("job"),
            assume_role_policy_document: document(&[statement("Allow", "sts:*", None)]),
            tags: Some(vec![TagInput { key: text("Team"), value: text("payments") }]),
            ..Default::default()
        };
        fixture.people.world.write::<CreateRole>(role).await.unwrap();
        fixture
    }

    async fn trust(&self, statements: &[Value]) {
        let input = UpdateAssumeRolePolicyInput { role_name: text("job"), policy_document: document(statements) };
        self.people.world.write::<UpdateAssumeRolePolicy>(input).await.unwrap();
    }

    /// `claims` are JSON fields to add to a valid token. `~` stands for AWS's namespace.
    async fn assume(&self, name: Option<&str>, claims: &str) -> Result<AssumeRoleWithWebIdentityOutput, ApiError> {
        // Failed attempts are throttled per subject, so each attempt uses a new one.
        let subject = u64::from_le_bytes(key_service::random());
        let expiry = START.as_millis() / 1_000 + 600;
        let claims = claims.replace('~', "https://aws.amazon.com/");
        let separator = if claims.is_empty() { "" } else { "," };
        let payload = format!(
            r#"{{"iss":"{ISSUER}","sub":"u{subject}","aud":["api","{AUDIENCE}"],"exp":{expiry}{separator}{claims}}}"#
        );
        let input = AssumeRoleWithWebIdentityInput {
            role_arn: text(ROLE),
            role_session_name: name.and_then(text),
            web_identity_token: Some(self.issuer.sign(&payload)),
            ..Default::default()
        };
        let anonymous = caller(Credential::Nothing, "us-east-1");
        self.people
            .world
            .pipeline
            .assume_role_with_web_identity(&anonymous, input)
            .await
            .map(|response| response.output)
    }

    async fn error(&self, claims: &str) -> Option<ErrorCode> {
        self.assume(Some("run"), claims).await.err().map(|error| error.code)
    }

    /// Returns whether an Allow with this condition applies to the token, and whether a Deny with this condition
    /// applies.
    async fn applies(&self, condition: &Value, claims: &str) -> (bool, bool) {
        let is_admitted = async || match self.error(claims).await {
            None => true,
            Some(ErrorCode::AccessDenied) => false,
            Some(other) => panic!("{other:?}: {claims}"),
        };
        self.trust(&[statement("Allow", "sts:*", Some(condition.clone()))]).await;
        let allows = is_admitted().await;
        self.trust(&[statement("Allow", "sts:*", None), statement("Deny", "sts:*", Some(condition.clone()))]).await;
        (allows, !is_admitted().await)
    }
}

#[tokio::test]
async fn every_claim_is_a_condition_key() {
    let fixture = Fixture::new().await;
    let claims = r#""actor":"bot","run":74,"ratio":1.5e1,"protected":true,"groups":["dev","ops"],"amr":["mfa"],
        "cognito:groups":["a"],"kubernetes.io":{"pod":{"name":"web"}},"grants":[{"id":"a"},{"id":"b"}],"empty":null"#;
    for (operator, claim, matching, other) in [
        ("StringEquals", "Actor", "bot", "ann"),
        ("NumericEquals", "run", "74", "75"),
        ("NumericEquals", "ratio", "15", "1.5"),
        ("Bool", "protected", "true", "false"),
        ("ForAnyValue:StringEquals", "groups", "ops", "root"),
        ("ForAnyValue:StringEquals", "amr", "mfa", "pwd"),
        ("ForAnyValue:StringEquals", "cognito:groups", "a", "b"),
        ("StringEquals", "kubernetes.io/pod/name", "web", "db"),
        ("Null", "kubernetes.io/pod", "false", "true"),
        ("ForAnyValue:StringEquals", "grants/id", "b", "c"),
        ("Null", "empty", "true", "false"),
        ("StringEquals", "aud", AUDIENCE, "api"),
        ("ForAnyValue:StringEquals", "oaud", "api", "other"),
    ] {
        for (value, expected) in [(matching, true), (other, false)] {
            let condition = json!({operator: {format!("idp.example:{claim}"): value}});
            assert_eq!(fixture.applies(&condition, claims).await, (expected, expected), "{condition}");
        }
    }
}

#[tokio::test]
async fn authorized_party_counts_as_audience_only_if_registered() {
    let fixture = Fixture::new().await;
    let is = |audience: &str| json!({"StringEquals": {"idp.example:aud": audience}});
    assert_eq!(fixture.applies(&is("app"), r#""azp":"app""#).await, (false, false));
    let client = AddClientIDToOpenIDConnectProviderInput {
        open_id_connect_provider_arn: text(PROVIDER),
        client_id: text("app"),
    };
    fixture.people.world.write::<AddClientIDToOpenIDConnectProvider>(client).await.unwrap();
    for audience in ["app", AUDIENCE] {
        assert_eq!(fixture.applies(&is(audience), r#""azp":"app""#).await, (true, true));
    }
}

#[tokio::test]
async fn ambiguous_claims_fail_closed() {
    let fixture = Fixture::new().await;
    register_provider(&fixture.people, &Cluster::new("other"), "https://idp.example:8443").await.unwrap();
    for (claim, claims) in [
        ("actor", r#""actor":"x","Actor":"y""#),
        ("sub", r#""SUB":"x""#),
        ("oaud", r#""oaud":"x""#),
        ("a/b", r#""a/b":"x","a":{"b":"y"}"#),
        ("id", r#""id":123456789012345678901234567890"#),
        ("groups", r#""_claim_names":{"groups":"src1"}"#),
        ("8443:sub", r#""8443:sub":"x""#),
    ] {
        for value in ["x", "unrelated"] {
            let condition = json!({"StringEquals": {format!("idp.example:{claim}"): value}});
            assert_eq!(fixture.applies(&condition, claims).await, (false, true), "{claims}");
        }
    }
    let reserved = register_provider(&fixture.people, &fixture.issuer, "https://aws").await;
    assert_eq!(reserved.unwrap_err().code, ErrorCode::InvalidInput);
}

#[tokio::test]
async fn claims_that_cannot_be_honored_reject_the_token() {
    let fixture = Fixture::new().await;
    let fields = |count, field: fn(usize) -> String| (0..count).map(field).collect::<Vec<_>>().join(",");
    for claims in [
        r#""actor":"x","actor":"y""#,
        r#""a":{"b":1,"b":2}"#,
        &fields(1_100, |number| format!(r#""{number}":0"#)),
        &format!(r#""{}":0"#, "n".repeat(513)),
        &format!(r#""deep":{}0{}"#, "[".repeat(20), "]".repeat(20)),
        r#""~session_duration":900"#,
        r#""HTTPS://AWS.amazon.com/source_identity":"ann""#,
        r#""~tags":"team=shop""#,
        r#""~tags":{"principalTags":{}}"#,
        r#""~tags":{"principal_tags":{"team":["a","b"]}}"#,
        r#""~tags":{"principal_tags":{"team":[7]}}"#,
        r#""~tags":{"principal_tags":{"aws:x":["a"]}}"#,
        r#""~tags":{"principal_tags":{"team":["a"]}},"~tags/principal_tags/Team":"b""#,
        r#""~tags/transitive_tag_keys":["team"]"#,
        &fields(51, |number| format!(r#""~tags/principal_tags/{number}":"v""#)),
        &format!(r#""~tags/principal_tags/team":"{}""#, "v".repeat(257)),
        r#""~source_identity":"aws:ann""#,
        r#""~role_session_name":"a/b""#,
        r#""~roles":[]"#,
        r#""_claim_names":{"https://aws.amazon.com/roles":"src1"}"#,
        r#""~roles":["arn:aws:iam::123456789012:role/*"]"#,
    ] {
        assert_eq!(fixture.error(claims).await, Some(ErrorCode::InvalidIdentityToken), "{claims}");
    }
}

#[tokio::test]
async fn session_claims_are_request_keys() {
    let fixture = Fixture::new().await;
    let claims = format!(
        r#""~tags":{{"principal_tags":{{"team":["shop"]}},"transitive_tag_keys":["team"]}},
        "~source_identity":"ann","~roles":"arn:aws:iam::123456789012:role/other; {ROLE}""#
    );
    for (key, value, without_claims) in [
        ("aws:RequestTag/team", "shop", false),
        ("aws:TagKeys", "team", false),
        ("sts:TransitiveTagKeys", "team", false),
        ("sts:SourceIdentity", "ann", false),
        ("sts:RoleAuthorizedByIdp", "true", false),
        ("sts:RoleSessionName", "run", true),
        ("aws:ResourceTag/Team", "payments", true),
        ("aws:RequestedRegion", "us-east-1", true),
        ("aws:FederatedProvider", PROVIDER, true),
    ] {
        let condition = json!({"StringEquals": {key: value}});
        assert_eq!(fixture.applies(&condition, &claims).await, (true, true), "{key}");
        assert_eq!(fixture.applies(&condition, "").await, (without_claims, without_claims), "{key}");
    }
}

#[tokio::test]
async fn tags_and_source_identity_need_their_actions() {
    let fixture = Fixture::new().await;
    for (action, claims) in [
        ("sts:TagSession", r#""~tags/principal_tags/team":"shop""#),
        ("sts:SetSourceIdentity", r#""~source_identity":"ann""#),
    ] {
        fixture.trust(&[statement("Allow", ASSUME, None)]).await;
        let denied = fixture.assume(Some("run"), claims).await.unwrap_err();
        assert!(denied.code == ErrorCode::AccessDenied && denied.message.ends_with(action), "{denied}");
        fixture.trust(&[statement("Allow", ASSUME, None), statement("Allow", action, None)]).await;
        assert_eq!(fixture.error(claims).await, None);
    }
}

#[tokio::test]
async fn tags_and_source_identity_survive_role_chaining() {
    let fixture = Fixture::new().await;
    let world = &fixture.people.world;
    world.create("db", Some("v")).await.unwrap();
    let chain = json!({"Effect": "Allow", "Principal": {"AWS": ROLE}, "Action": "sts:*"});
    fixture.trust(&[statement("Allow", "sts:*", None), chain]).await;
    let read = json!({
        "Effect": "Allow", "Action": "secretsmanager:GetSecretValue", "Resource": "*",
        "Condition": {"StringEquals": {"aws:PrincipalTag/team": "shop", "aws:SourceIdentity": "ann"}},
    });
    let policy =
        PutRolePolicyInput { role_name: text("job"), policy_name: text("read"), policy_document: document(&[read]) };
    world.write::<PutRolePolicy>(policy).await.unwrap();
    let can_read = async |session: &Caller| {
        let input = GetSecretValueInput { secret_id: text("db"), ..Default::default() };
        world.pipeline.read::<GetSecretValue>(session, input).await.is_ok()
    };
    let last_record = || world.trail.records().pop().unwrap().record;

    for (tags, is_transitive) in [
        (r#""~tags":{"principal_tags":{"team":["shop"]}}"#, false),
        (r#""~tags":{"principal_tags":{"team":["shop"]},"transitive_tag_keys":["team","TEAM"]}"#, true),
        (r#""~tags/principal_tags/team":"shop","~tags/transitive_tag_keys":["team"]"#, true),
    ] {
        let output = fixture.assume(Some("run"), &format!(r#"{tags},"~source_identity":"ann""#)).await.unwrap();
        assert_eq!(output.source_identity.as_deref(), Some("ann"));
        let field = |name: &str, value: &str| (name.to_owned(), audit::Value::Text(value.to_owned()));
        let record = last_record();
        assert!(record.response.contains(&field("sourceIdentity", "ann")), "{record:?}");
        let recorded_tags = ("principalTags".to_owned(), audit::Value::Map(vec![field("team", "shop")]));
        assert!(record.parameters.contains(&recorded_tags), "{record:?}");
        let first = in_session(&output.credentials);
        assert!(can_read(&first).await, "{tags}");

        let next = AssumeRoleInput { role_arn: text(ROLE), role_session_name: text("next"), ..Default::default() };
        let second = world.pipeline.write::<AssumeRole>(&first, next).await.unwrap().output;
        assert_eq!(can_read(&in_session(&second.credentials)).await, is_transitive, "{tags}");
        assert_eq!(last_record().actor.session.unwrap().source_identity.as_deref(), Some("ann"));
    }
}

#[tokio::test]
async fn token_names_the_session() {
    let fixture = Fixture::new().await;
    let named = r#""~role_session_name":"ann""#;
    for name in [None, Some("ann")] {
        assert!(fixture.assume(name, named).await.unwrap().assumed_role_user.arn.ends_with("/job/ann"));
    }
    for (name, claims) in [(Some("bob"), named), (None, "")] {
        assert_eq!(fixture.assume(name, claims).await.unwrap_err().code, ErrorCode::Validation);
    }
}

#[tokio::test]
async fn explain_evaluates_claims_for_a_provider() {
    let fixture = Fixture::new().await;
    let is_bot = json!({"StringEquals": {"idp.example:actor": "bot"}});
    fixture.trust(&[statement("Allow", ASSUME, None), statement("Deny", ASSUME, Some(is_bot))]).await;
    for (actor, expected) in [("ann", "allowed"), ("bot", "explicitDeny")] {
        let entry = ContextEntryInput {
            context_key_name: text("idp.example:actor"),
            context_key_values: Some(vec![actor.to_owned()]),
            context_key_type: None,
        };
        let input = ExplainDecisionInput {
            principal_arn: text(PROVIDER),
            action_name: text(ASSUME),
            resource: text(ROLE),
            context_entries: Some(vec![entry]),
        };
        assert_eq!(fixture.people.world.read::<ExplainDecision>(input).await.unwrap().decision, expected);
    }
}

#[tokio::test]
async fn sessions_end_with_their_provider_or_client_id() {
    for is_deleted in [true, false] {
        let fixture = Fixture::new().await;
        let people = &fixture.people;
        create_role(people, "second");
        let first = in_session(&fixture.assume(Some("run"), "").await.unwrap().credentials);
        let chained = assume(people, &first, "second").await;

        let facts = people.world.state().oidc_provider(PROVIDER).unwrap().facts.clone();
        let changes = if is_deleted {
            [IdentityChange::DeleteOidcProvider(PROVIDER.into()), IdentityChange::CreateOidcProvider(facts)]
        } else {
            [ProviderFacts { client_ids: Vec::new(), ..facts.clone() }, facts].map(IdentityChange::ChangeOidcProvider)
        };
        for change in changes {
            people.change(change).unwrap();
            assert!(!is_valid(people, &first).await, "deleted: {is_deleted}");
            assert!(!is_valid(people, &chained).await, "deleted: {is_deleted}");
        }

        let later = in_session(&fixture.assume(Some("run"), "").await.unwrap().credentials);
        assert!(is_valid(people, &later).await);
    }
}

#[tokio::test]
async fn absent_claim_cannot_escape_a_deny_where_people_sign_in() {
    let fixture = Fixture::new().await;
    let is_contractor = json!({"ForAnyValue:StringEquals": {"idp.example:groups": "contractors"}});
    let is_staff = json!({"ForAllValues:StringNotEquals": {"idp.example:groups": "contractors"}});
    assert_eq!(fixture.applies(&is_contractor, "").await, (false, false));

    let client =
        SsoClient { client_id: AUDIENCE.into(), client_secret: None, name_claim: "sub".into(), scopes: vec![] };
    fixture.people.change(IdentityChange::ConfigureSso { provider: PROVIDER.into(), client: Some(client) }).unwrap();

    assert_eq!(fixture.applies(&is_contractor, "").await, (false, true));
    assert_eq!(fixture.applies(&is_staff, "").await, (false, true));
    assert_eq!(fixture.applies(&is_contractor, r#""groups":["staff"]"#).await, (false, false));
}
