//! Tests of role and user sessions, MFA, and their expiry and revocation.

use std::sync::Arc;

use audit::ActorKind;
use state::{Command, IdentityChange, Outcome, Owner, PolicyRef};
use totp_rs::{Builder, Secret, Totp};
use types::{
    AccessKeyId, ApiError, ClusterId, ErrorCode, IamPath, IdentityKind, Plaintext, PolicyName, RoleName, Tag, UniqueId,
    UserName,
};

use crate::iam::messages::{
    CreateVirtualMFADeviceInput, DeactivateMFADeviceInput, EnableMFADeviceInput, ListUsersInput,
    RevokeRoleSessionsInput, RevokeUserSessionsInput,
};
use crate::iam::{
    CreateVirtualMFADevice, DeactivateMFADevice, EnableMFADevice, ListUsers, RevokeRoleSessions, RevokeUserSessions,
};
use crate::kms::ListKeys;
use crate::kms::messages::ListKeysInput;
use crate::pipeline::caller::{Caller, Credential};
use crate::pipeline::{Read, Write};
use crate::secrets::messages::{GetSecretValueInput, ListSecretsInput, PutSecretValueInput, TagInput};
use crate::secrets::{GetSecretValue, ListSecrets, PutSecretValue};
use crate::sts::messages::{AssumeRoleInput, Credentials, GetCallerIdentityInput, GetSessionTokenInput};
use crate::sts::operations::{AssumeRole, GetCallerIdentity, GetSessionToken};
use crate::tests::support::world::{START, Signed, World, account, caller, seal_named_key, signed, text, token};

const USER_KEY: &str = "AKIAUSER";
const USER_SECRET: &[u8] = b"a user's secret half";
const APP: &str = "arn:aws:iam::123456789012:role/app";
const READ_ONLY: &str = r#"{"Effect":"Allow","Action":"secretsmanager:GetSecretValue","Resource":"*"}"#;
const EVERYTHING: &str = r#"{"Effect":"Allow","Action":"*","Resource":"*"}"#;
const TRUST: &str = r#"{"Effect":"Allow","Principal":{"AWS":"123456789012"},"Action":["sts:AssumeRole","sts:TagSession","sts:SetSourceIdentity"]}"#;

/// A user `ann` with all permissions, and a role `app` that can read secrets and that trusts the whole account.
struct People {
    world: World,
    ann: Caller,
    user: UniqueId,
    role: UniqueId,
}

fn document(statements: &str) -> String {
    format!(r#"{{"Version":"2012-10-17","Statement":[{statements}]}}"#)
}

fn assume() -> AssumeRoleInput {
    AssumeRoleInput { role_arn: text(APP), role_session_name: text("night"), ..AssumeRoleInput::default() }
}

/// Returns a caller that uses the session's credentials.
pub(crate) fn in_session(credentials: &Credentials) -> Caller {
    let token = String::from_utf8(credentials.session_token.expose_secret().to_vec()).unwrap();
    with(credentials.access_key_id.clone(), credentials.secret_access_key.expose_secret(), token)
}

fn with(id: AccessKeyId, secret: &[u8], token: String) -> Caller {
    caller(Credential::Signature(Arc::new(Signed { id, secret: secret.to_vec(), token: Some(token) })), "us-east-1")
}

fn code_of<T>(result: Result<T, ApiError>) -> Option<ErrorCode> {
    result.err().map(|error| error.code)
}

impl People {
    async fn new() -> Self {
        let people = Self {
            world: World::new(),
            ann: caller(signed(USER_KEY, USER_SECRET), "us-east-1"),
            user: UniqueId::new(IdentityKind::User, [b'A'; 17]),
            role: UniqueId::new(IdentityKind::Role, [b'B'; 17]),
        };
        people.create_user();
        people
            .change(IdentityChange::CreateRole(state::NewRole {
                id: people.role,
                name: RoleName::parse("app").unwrap(),
                path: IamPath::root(),
                trust: document(TRUST).as_str().into(),
                description: None,
                max_session_secs: 7_200,
                boundary: None,
                tags: vec![Tag { key: "team".into(), value: "red".into() }],
            }))
            .unwrap();
        people.put(people.user, EVERYTHING);
        people.put(people.role, READ_ONLY);
        people.world.create("db", Some("v")).await.unwrap();
        people
    }

    fn create_user(&self) {
        let name = UserName::parse("ann").unwrap();
        let path = IamPath::root();
        let user = state::NewUser { id: self.user, name, path, boundary: None, tags: Vec::new() };
        self.change(IdentityChange::CreateUser(user)).unwrap();
        let id = AccessKeyId::parse(USER_KEY).unwrap();
        let secret = seal_named_key(&self.world.barrier, USER_KEY, USER_SECRET);
        self.change(IdentityChange::CreateAccessKey { owner: Owner::User(self.user), id, secret }).unwrap();
    }

    fn change(&self, change: IdentityChange) -> Outcome {
        let command = Command::ChangeIdentity(state::ChangeIdentity { account: account(), change });
        self.world.cluster.lock().commit(command)
    }

    /// Replaces the policy of a user or role with these statements.
    fn put(&self, of: UniqueId, statements: &str) {
        let name = PolicyName::parse("own").unwrap();
        let document = document(statements).as_str().into();
        self.change(IdentityChange::PutInlinePolicy { of, name, document }).unwrap();
    }

    fn trust(&self, statement: &str) {
        let document = document(statement).as_str().into();
        self.change(IdentityChange::UpdateTrustPolicy { role: self.role, document }).unwrap();
    }

    async fn read<U: Read>(&self, caller: &Caller, input: U::Input) -> Result<U::Output, ApiError> {
        self.world.pipeline.read::<U>(caller, input).await.map(|response| response.output)
    }

    async fn write<U: Write>(&self, caller: &Caller, input: U::Input) -> Result<U::Output, ApiError> {
        self.world.pipeline.write::<U>(caller, input).await.map(|response| response.output)
    }

    async fn assume(&self, caller: &Caller, input: AssumeRoleInput) -> Result<Caller, ApiError> {
        self.write::<AssumeRole>(caller, input).await.map(|output| in_session(&output.credentials))
    }

    async fn session_token(&self, input: GetSessionTokenInput) -> Result<Caller, ApiError> {
        self.write::<GetSessionToken>(&self.ann, input).await.map(|output| in_session(&output.credentials))
    }

    async fn get(&self, caller: &Caller) -> Result<(), ApiError> {
        let input = GetSecretValueInput { secret_id: text("db"), ..Default::default() };
        self.read::<GetSecretValue>(caller, input).await.map(drop)
    }

    async fn who(&self, caller: &Caller) -> Result<String, ApiError> {
        self.read::<GetCallerIdentity>(caller, GetCallerIdentityInput {}).await.map(|output| output.arn)
    }

    /// Creates an MFA device for the user and enables it with the current codes.
    async fn device(&self) -> Device {
        let input = CreateVirtualMFADeviceInput { virtual_mfa_device_name: text("phone"), ..Default::default() };
        let created = self.write::<CreateVirtualMFADevice>(&self.ann, input).await.unwrap();
        let seed = String::from_utf8(created.base32_string_seed.expose_secret().to_vec()).unwrap();
        let codes = Builder::new().with_secret(Secret::try_from_base32(seed).unwrap()).build().unwrap();
        let device = Device { serial: created.serial_number, codes };
        let input = |first, second| EnableMFADeviceInput {
            user_name: text("ann"),
            serial_number: text(&device.serial),
            authentication_code1: device.code(first),
            authentication_code2: device.code(second),
        };
        let enable = async |first, second| self.write::<EnableMFADevice>(&self.ann, input(first, second)).await;
        assert_eq!(code_of(enable(0, 0).await), Some(ErrorCode::InvalidAuthenticationCode));
        enable(-30, 0).await.unwrap();
        // Once the device is enabled, this operation must not reveal whether a code is correct.
        for second in [30, 300] {
            assert_eq!(
                code_of(self.world.write::<EnableMFADevice>(input(0, second)).await),
                Some(ErrorCode::EntityAlreadyExists)
            );
        }
        device
    }
}

struct Device {
    serial: String,
    codes: Totp,
}

impl Device {
    /// Returns the code that the device shows `seconds` after the start.
    fn code(&self, seconds: i64) -> Option<Plaintext> {
        let at = (START.as_millis() / 1_000).checked_add_signed(seconds).unwrap();
        Some(Plaintext::new(self.codes.generate(at).to_string().into_bytes()))
    }

    fn session(&self, seconds: i64) -> GetSessionTokenInput {
        let serial_number = text(&self.serial);
        let token_code = self.code(seconds);
        GetSessionTokenInput { serial_number, token_code, ..GetSessionTokenInput::default() }
    }
}

#[tokio::test]
async fn session_has_current_role_permissions() {
    let people = People::new().await;
    let app = people.assume(&people.ann, assume()).await.unwrap();
    assert_eq!(people.who(&app).await.unwrap(), "arn:aws:sts::123456789012:assumed-role/app/night");
    people.get(&app).await.unwrap();
    let denied = people.read::<ListSecrets>(&app, ListSecretsInput::default()).await;
    assert_eq!(code_of(denied), Some(ErrorCode::AccessDenied));

    people.put(people.role, r#"{"Effect":"Allow","Action":"secretsmanager:List*","Resource":"*"}"#);
    people.read::<ListSecrets>(&app, ListSecretsInput::default()).await.unwrap();
    assert_eq!(code_of(people.get(&app).await), Some(ErrorCode::AccessDenied));

    // A policy about users does not apply to role sessions.
    people.put(
        people.role,
        r#"{"Effect":"Allow","Action":"*","Resource":"*","Condition":{"StringLike":{"aws:username":"*"}}}"#,
    );
    assert_eq!(code_of(people.get(&app).await), Some(ErrorCode::AccessDenied));
}

#[tokio::test]
async fn audit_records_identify_the_session() {
    let people = People::new().await;
    let last = || people.world.trail.records().pop().unwrap().record;
    let device = people.device().await;
    let own = people.session_token(device.session(30)).await.unwrap();
    assert_eq!((last().name(), last().read_only), ("GetSessionToken", false));
    people.get(&own).await.unwrap();
    let actor = last().actor;
    let session = actor.session.unwrap();
    assert_eq!((actor.kind, actor.name.as_deref()), (ActorKind::User, Some("ann")));
    assert!(actor.access_key.unwrap().starts_with("ASIA") && session.has_mfa && session.issuer.is_none());

    let app = people.assume(&own, assume()).await.unwrap();
    let began = last();
    assert!(began.read_only && began.response.iter().any(|(name, _)| name == "assumedRoleUser"), "{began:?}");
    assert_eq!(began.resources[0].arn, APP);
    people.get(&app).await.unwrap();
    let actor = last().actor;
    assert_eq!((actor.kind, actor.name.as_deref()), (ActorKind::AssumedRole, Some("night")));
    assert_eq!(actor.id, Some(format!("{}:night", people.role)));
    let session = actor.session.unwrap();
    assert_eq!((session.issuer.unwrap().arn.as_str(), session.has_mfa), (APP, true));
}

#[tokio::test]
async fn session_policy_only_restricts() {
    let people = People::new().await;
    let list = document(r#"{"Effect":"Allow","Action":"secretsmanager:List*","Resource":"*"}"#);
    let limited = AssumeRoleInput { policy: Some(list), ..assume() };
    let limited = people.assume(&people.ann, limited).await.unwrap();
    // The role allows only reading and the session policy only listing, so the intersection is empty.
    assert_eq!(code_of(people.get(&limited).await), Some(ErrorCode::AccessDenied));
    let listed = people.read::<ListSecrets>(&limited, ListSecretsInput::default()).await;
    assert_eq!(code_of(listed), Some(ErrorCode::AccessDenied));

    let of = |arn: &str| AssumeRoleInput { policy_arns: Some(vec![arn.to_owned()]), ..assume() };
    let missing = people.assume(&people.ann, of("arn:aws:iam::123456789012:policy/gone")).await;
    assert_eq!(code_of(missing), Some(ErrorCode::MalformedPolicyDocument));
    let admin = people.assume(&people.ann, of("arn:aws:iam::aws:policy/AdministratorAccess")).await.unwrap();
    people.get(&admin).await.unwrap();
    let listed = people.read::<ListSecrets>(&admin, ListSecretsInput::default()).await;
    assert_eq!(code_of(listed), Some(ErrorCode::AccessDenied));

    // The role's permissions boundary applies to its sessions.
    let policy = PolicyRef::BuiltIn(state::BuiltInPolicy::named("SecretsManagerReadWrite").unwrap());
    people.put(people.role, EVERYTHING);
    people.change(IdentityChange::SetBoundary { of: people.role, policy }).unwrap();
    let app = people.assume(&people.ann, assume()).await.unwrap();
    people.get(&app).await.unwrap();
    let users = people.read::<ListUsers>(&app, ListUsersInput::default()).await;
    assert_eq!(code_of(users), Some(ErrorCode::AccessDenied));
}

#[tokio::test]
async fn tampered_or_foreign_session_token_is_rejected() {
    let people = People::new().await;
    let output = people.write::<AssumeRole>(&people.ann, assume()).await.unwrap();
    let Credentials { access_key_id, secret_access_key, session_token, .. } = output.credentials;
    let secret = secret_access_key.expose_secret();
    let token = session_token.expose_secret();
    let call = async |people: &People, id: &AccessKeyId, secret: &[u8], token: &[u8]| {
        let token = String::from_utf8(token.to_vec()).unwrap();
        code_of(people.who(&with(id.clone(), secret, token)).await)
    };
    assert_eq!(call(&people, &access_key_id, secret, token).await, None);

    for index in 0..token.len() {
        let mut damaged = token.to_vec();
        // Flip one bit, keeping the token valid text.
        damaged[index] ^= 1;
        let rejected = call(&people, &access_key_id, secret, &damaged).await;
        assert_eq!(rejected, Some(ErrorCode::UnrecognizedClient), "character {index}");
        let rejected = call(&people, &access_key_id, secret, &token[..index]).await;
        assert_eq!(rejected, Some(ErrorCode::UnrecognizedClient), "cut at {index}");
    }
    let other = AccessKeyId::parse(USER_KEY).unwrap();
    assert_eq!(call(&people, &other, secret, token).await, Some(ErrorCode::UnrecognizedClient));
    assert_eq!(call(&people, &other, USER_SECRET, token).await, Some(ErrorCode::UnrecognizedClient));
    assert_eq!(call(&people, &access_key_id, USER_SECRET, token).await, Some(ErrorCode::InvalidSignature));
    let without = caller(signed(access_key_id.as_str(), secret), "us-east-1");
    assert_eq!(code_of(people.who(&without).await), Some(ErrorCode::UnrecognizedClient));

    // Another cluster has different keys, even if its state is identical.
    let barrier = Arc::new(key_service::Barrier::ephemeral(ClusterId([2; 16])));
    let world = World::with_barrier(crate::pipeline::throttle::ServiceLimits::default(), barrier);
    let elsewhere = with(access_key_id.clone(), secret, String::from_utf8(token.to_vec()).unwrap());
    let rejected = world.pipeline.read::<GetCallerIdentity>(&elsewhere, GetCallerIdentityInput {}).await;
    assert_eq!(code_of(rejected), Some(ErrorCode::UnrecognizedClient));

    people.world.pass_hours(1);
    assert_eq!(call(&people, &access_key_id, secret, token).await, Some(ErrorCode::ExpiredToken));
    assert_eq!(call(&people, &access_key_id, USER_SECRET, token).await, Some(ErrorCode::InvalidSignature));
}

#[tokio::test]
async fn session_from_fast_clock_expires_at_correction() {
    let people = People::new().await;
    people.world.pass_days_locally(3_650);
    let session = people.assume(&people.ann, assume()).await.unwrap();
    assert_eq!(code_of(people.who(&session).await), None);
    people.world.reset_local_clock();
    assert_eq!(code_of(people.who(&session).await), Some(ErrorCode::ExpiredToken));
}

#[tokio::test]
async fn revocation_affects_only_existing_sessions() {
    let people = People::new().await;
    let app = people.assume(&people.ann, assume()).await.unwrap();
    let own = people.session_token(GetSessionTokenInput::default()).await.unwrap();
    people.get(&app).await.unwrap();
    people.get(&own).await.unwrap();

    let role = RevokeRoleSessionsInput { role_name: text("app") };
    people.write::<RevokeRoleSessions>(&people.ann, role).await.unwrap();
    assert_eq!(code_of(people.get(&app).await), Some(ErrorCode::UnrecognizedClient));
    people.get(&own).await.unwrap();
    let app = people.assume(&people.ann, assume()).await.unwrap();
    people.get(&app).await.unwrap();

    let user = RevokeUserSessionsInput { user_name: text("ann") };
    people.write::<RevokeUserSessions>(&people.ann, user).await.unwrap();
    assert_eq!(code_of(people.get(&own).await), Some(ErrorCode::UnrecognizedClient));
    people.get(&people.ann).await.unwrap();
    let own = people.session_token(GetSessionTokenInput::default()).await.unwrap();
    people.get(&own).await.unwrap();

    assert_eq!(code_of(people.get(&app).await), Some(ErrorCode::UnrecognizedClient));
    let app = people.assume(&people.ann, assume()).await.unwrap();

    // AWS's method: a policy that denies sessions issued before a given time.
    people.world.pass_hours(0);
    let older = r#"{"Effect":"Deny","Action":"*","Resource":"*","Condition":{"DateLessThan":{"aws:TokenIssueTime":"2999-01-01T00:00:00Z"}}}"#;
    people.put(people.role, &format!("{READ_ONLY},{older}"));
    assert_eq!(code_of(people.get(&app).await), Some(ErrorCode::AccessDenied));

    // A new user with the same name is a different principal.
    people
        .change(IdentityChange::DeleteInlinePolicy { of: people.user, name: PolicyName::parse("own").unwrap() })
        .unwrap();
    people.change(IdentityChange::DeleteAccessKey(AccessKeyId::parse(USER_KEY).unwrap())).unwrap();
    people.change(IdentityChange::DeleteUser(people.user)).unwrap();
    assert_eq!(code_of(people.who(&own).await), Some(ErrorCode::UnrecognizedClient));
}

#[tokio::test]
async fn restore_invalidates_sessions() {
    let people = People::new().await;
    let before = people.session_token(GetSessionTokenInput::default()).await.unwrap();
    people.world.cluster.lock().start_epoch();
    assert_eq!(code_of(people.get(&before).await), Some(ErrorCode::ExpiredToken));
    let after = people.session_token(GetSessionTokenInput::default()).await.unwrap();
    people.get(&after).await.unwrap();
    // Log indexes continue across the restore, so a revocation is later than every existing session.
    let user = RevokeUserSessionsInput { user_name: text("ann") };
    people.write::<RevokeUserSessions>(&people.ann, user).await.unwrap();
    assert_eq!(code_of(people.get(&after).await), Some(ErrorCode::UnrecognizedClient));
}

#[tokio::test]
async fn write_fails_after_concurrent_session_revocation() {
    let people = People::new().await;
    people.put(people.role, EVERYTHING);
    let app = people.assume(&people.ann, assume()).await.unwrap();
    let revoke = state::ChangeIdentity { account: account(), change: IdentityChange::RevokeSessions(people.role) };
    people.world.before_next_proposal(move |replication| {
        replication.commit(Command::ChangeIdentity(revoke)).map(drop).unwrap()
    });
    let input = crate::secrets::messages::CreateSecretInput {
        name: text("late"),
        client_request_token: text(&token("late")),
        ..Default::default()
    };
    let rejected = people.write::<crate::secrets::CreateSecret>(&app, input).await;
    assert_eq!(code_of(rejected), Some(ErrorCode::UnrecognizedClient));
    assert_eq!(code_of(people.world.describe("late").await), Some(ErrorCode::ResourceNotFound));
}

#[tokio::test]
async fn assume_role_enforces_limits() {
    let people = People::new().await;
    let lasting = |seconds| AssumeRoleInput { duration_seconds: Some(seconds), ..assume() };
    people.assume(&people.ann, lasting(7_200)).await.unwrap();
    assert_eq!(code_of(people.assume(&people.ann, lasting(7_201)).await), Some(ErrorCode::Validation));
    assert_eq!(code_of(people.assume(&people.ann, lasting(899)).await), Some(ErrorCode::Validation));
    let root = people.assume(&people.world.caller, assume()).await;
    assert_eq!(code_of(root), Some(ErrorCode::AccessDenied));

    // Role chaining is limited to one hour, and inherited attributes cannot be overridden.
    people.put(people.role, EVERYTHING);
    let tag = |key: &str| TagInput { key: text(key), value: text("blue") };
    let tagged = AssumeRoleInput {
        tags: Some(vec![tag("team"), tag("place")]),
        transitive_tag_keys: Some(vec!["team".to_owned()]),
        source_identity: text("anna"),
        ..assume()
    };
    let first = people.assume(&people.ann, tagged).await.unwrap();
    assert_eq!(code_of(people.assume(&first, lasting(3_601)).await), Some(ErrorCode::Validation));
    let retagged = AssumeRoleInput { tags: Some(vec![tag("Team")]), ..assume() };
    assert_eq!(code_of(people.assume(&first, retagged).await), Some(ErrorCode::InvalidParameter));
    let other = AssumeRoleInput { source_identity: text("bob"), ..assume() };
    assert_eq!(code_of(people.assume(&first, other).await), Some(ErrorCode::AccessDenied));
    let second = people.assume(&first, assume()).await.unwrap();
    let condition = |key: &str, value: &str| {
        format!(
            r#"{{"Effect":"Allow","Action":"*","Resource":"*","Condition":{{"StringEquals":{{"{key}":"{value}"}}}}}}"#
        )
    };
    for (key, value, first_may, second_may) in [
        ("aws:PrincipalTag/team", "blue", true, true),
        ("aws:PrincipalTag/team", "red", false, false),
        ("aws:PrincipalTag/place", "blue", true, false),
        ("aws:SourceIdentity", "anna", true, true),
        ("aws:userid", &format!("{}:night", people.role), true, true),
    ] {
        people.put(people.role, &condition(key, value));
        let may = (people.get(&first).await.is_ok(), people.get(&second).await.is_ok());
        assert_eq!(may, (first_may, second_may), "{key} = {value}");
    }

    // A caller that the role does not trust learns nothing, not even that the role exists.
    people.trust(&TRUST.replace(r#""123456789012""#, r#""arn:aws:iam::123456789012:role/app""#));
    people.put(people.user, r#"{"Effect":"Allow","Action":"secretsmanager:*","Resource":"*"}"#);
    let message = async |arn: &str| {
        let input = AssumeRoleInput { role_arn: text(arn), ..assume() };
        people.assume(&people.ann, input).await.map(drop).unwrap_err().message.replace(arn, "")
    };
    assert_eq!(message(APP).await, message("arn:aws:iam::123456789012:role/gone").await);
}

#[tokio::test]
async fn transitive_tags_require_tag_session_permission() {
    let people = People::new().await;
    people.put(people.role, EVERYTHING);
    let tags = Some(vec![TagInput { key: text("team"), value: text("payroll") }]);
    let tagged = AssumeRoleInput { tags, transitive_tag_keys: Some(vec!["team".to_owned()]), ..assume() };
    let tagged = people.assume(&people.ann, tagged).await.unwrap();
    people.assume(&tagged, assume()).await.unwrap();
    people.trust(r#"{"Effect":"Allow","Principal":{"AWS":"123456789012"},"Action":"sts:AssumeRole"}"#);
    assert_eq!(code_of(people.assume(&tagged, assume()).await), Some(ErrorCode::AccessDenied));
    let plain = people.assume(&people.ann, assume()).await.unwrap();
    people.assume(&plain, assume()).await.unwrap();
}

/// `apply` does not know the session policy.
#[tokio::test]
async fn session_policy_sees_current_resource_tags() {
    let people = People::new().await;
    people.put(people.role, EVERYTHING);
    let tag = |team: &str| {
        let tags = vec![Tag { key: "team".into(), value: team.into() }];
        let target = people.world.state().secrets_from(state::SecretUid(0)).last().unwrap().arn.clone();
        people.world.cluster.lock().commit(Command::TagResource(state::TagResource { target, tags })).unwrap();
    };
    tag("blue");
    let blue = document(
        r#"{"Effect":"Allow","Action":"*","Resource":"*","Condition":{"StringEquals":{"aws:ResourceTag/team":"blue"}}}"#,
    );
    let session = people.assume(&people.ann, AssumeRoleInput { policy: Some(blue), ..assume() }).await.unwrap();
    let put = async |start: &str| {
        let input = PutSecretValueInput {
            secret_id: text("db"),
            client_request_token: text(&token(start)),
            secret_string: crate::tests::support::world::bytes("w"),
            ..Default::default()
        };
        people.write::<PutSecretValue>(&session, input).await
    };
    put("second").await.unwrap();
    people.world.lag();
    tag("red");
    assert_eq!(code_of(put("third").await), Some(ErrorCode::AccessDenied));
}

#[tokio::test]
async fn mfa_codes_are_single_use_and_throttled() {
    let people = People::new().await;
    let phone = people.device().await;
    // The second code used to enable the device is also consumed.
    assert_eq!(code_of(people.session_token(phone.session(0)).await), Some(ErrorCode::AccessDenied));
    people.session_token(phone.session(30)).await.unwrap();
    assert_eq!(code_of(people.session_token(phone.session(30)).await), Some(ErrorCode::AccessDenied));
    assert_eq!(code_of(people.session_token(phone.session(0)).await), Some(ErrorCode::AccessDenied));

    people.world.pass_hours(1);
    let failures = |people: &People| people.world.state().mfa_device(&phone.serial).unwrap().failures;
    for wrong in 1..=5 {
        assert_eq!(code_of(people.session_token(phone.session(0)).await), Some(ErrorCode::AccessDenied));
        assert_eq!(failures(&people), wrong);
    }
    let rests = people.session_token(phone.session(3_600)).await.unwrap_err();
    assert!(rests.message.contains("too many"), "{}", rests.message);
    people.world.pass_hours(1);
    people.session_token(phone.session(7_200)).await.unwrap();
    assert_eq!(failures(&people), 0);
}

#[tokio::test]
async fn policies_can_require_mfa_everywhere() {
    let people = People::new().await;
    let without = r#"{"Effect":"Deny","NotAction":["iam:CreateVirtualMFADevice","iam:EnableMFADevice","sts:*"],"Resource":"*","Condition":{"BoolIfExists":{"aws:MultiFactorAuthPresent":"false"}}}"#;
    people.put(people.user, &format!("{EVERYTHING},{without}"));
    let phone = people.device().await;
    let allowed = async |caller: &Caller| {
        [
            people.get(caller).await.is_ok(),
            people.read::<ListKeys>(caller, ListKeysInput::default()).await.is_ok(),
            people.read::<ListUsers>(caller, ListUsersInput::default()).await.is_ok(),
        ]
    };
    assert_eq!(allowed(&people.ann).await, [false; 3]);
    let weak = people.session_token(GetSessionTokenInput::default()).await.unwrap();
    assert_eq!(allowed(&weak).await, [false; 3]);
    let strong = people.session_token(phone.session(30)).await.unwrap();
    assert_eq!(allowed(&strong).await, [true; 3]);

    // A role that requires recent MFA.
    let fresh = r#","Condition":{"NumericLessThan":{"aws:MultiFactorAuthAge":"600"}}}"#;
    people.trust(&format!("{}{fresh}", TRUST.strip_suffix('}').unwrap()));
    people.put(people.user, r#"{"Effect":"Allow","Action":"sts:*","Resource":"*"}"#);
    assert_eq!(code_of(people.assume(&people.ann, assume()).await), Some(ErrorCode::AccessDenied));
    people.assume(&strong, assume()).await.unwrap();
    people.world.pass_hours(1);
    assert_eq!(code_of(people.assume(&strong, assume()).await), Some(ErrorCode::AccessDenied));
    let shown = AssumeRoleInput { serial_number: text(&phone.serial), token_code: phone.code(3_600), ..assume() };
    people.assume(&people.ann, shown).await.unwrap();
}

#[tokio::test]
async fn role_assumed_without_mfa_cannot_change_its_users_device() {
    let people = People::new().await;
    let device = people.device().await;
    people.put(people.role, EVERYTHING);
    let role_arn = Some(format!("arn:aws:iam::{}:role/app", account()));
    let input = AssumeRoleInput { role_arn, role_session_name: text("ann"), ..Default::default() };
    let session = people.assume(&people.ann, input).await.unwrap();
    let input = DeactivateMFADeviceInput { user_name: text("ann"), serial_number: Some(device.serial) };
    assert_eq!(code_of(people.write::<DeactivateMFADevice>(&session, input).await), Some(ErrorCode::AccessDenied));
}

#[tokio::test]
async fn sessions_end_with_their_mfa_device() {
    let people = People::new().await;
    let device = people.device().await;
    let with_code = people.session_token(device.session(30)).await.unwrap();
    let role = people.assume(&with_code, assume()).await.unwrap();
    let without_code = people.assume(&people.ann, assume()).await.unwrap();

    let input = DeactivateMFADeviceInput { user_name: text("ann"), serial_number: Some(device.serial) };
    people.world.write::<DeactivateMFADevice>(input).await.unwrap();

    assert_eq!(code_of(people.who(&with_code).await), Some(ErrorCode::UnrecognizedClient));
    assert_eq!(code_of(people.who(&role).await), Some(ErrorCode::UnrecognizedClient));
    people.who(&without_code).await.unwrap();
}
