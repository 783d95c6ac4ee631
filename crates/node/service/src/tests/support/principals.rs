//! Fixture for authorization tests: an IAM user and a role in addition to the account root.

use state::{Command, IdentityChange, Outcome, Owner};
use types::{AccessKeyId, ApiError, ErrorCode, IamPath, IdentityKind, PolicyName, RoleName, Tag, UniqueId, UserName};

use super::world::{World, account, caller, seal_named_key, signed, text, token};
use crate::kms::CreateKey;
use crate::kms::messages::CreateKeyInput;
use crate::pipeline::caller::Caller;
use crate::pipeline::{Read, Write};
use crate::secrets::messages::{CreateSecretInput, GetSecretValueInput, PutResourcePolicyInput, PutSecretValueInput};
use crate::secrets::{CreateSecret, GetSecretValue, PutResourcePolicy, PutSecretValue};

pub(crate) const USER_KEY: &str = "AKIAUSER";
pub(crate) const USER_SECRET: &[u8] = b"a user's secret half";

/// A user `ann`, a role `app` and their permissions.
pub(crate) struct People {
    pub(crate) world: World,
    pub(crate) user: UniqueId,
    pub(crate) ann: Caller,
    pub(crate) role: UniqueId,
}

pub(crate) fn id(kind: IdentityKind, letter: u8) -> UniqueId {
    UniqueId::new(kind, [letter; 17])
}

impl People {
    pub(crate) fn new() -> Self {
        Self::in_world(World::new())
    }

    pub(crate) fn in_world(world: World) -> Self {
        let people = Self {
            world,
            user: id(IdentityKind::User, b'A'),
            ann: caller(signed(USER_KEY, USER_SECRET), "us-east-1"),
            role: id(IdentityKind::Role, b'B'),
        };
        people.create_user(people.user);
        let trust = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":{"AWS":"123456789012"},"Action":"sts:AssumeRole"}}"#;
        people
            .change(IdentityChange::CreateRole(state::NewRole {
                id: people.role,
                name: RoleName::parse("app").unwrap(),
                path: IamPath::root(),
                trust: trust.into(),
                description: None,
                max_session_secs: 3_600,
                boundary: None,
                tags: Vec::new(),
            }))
            .unwrap();
        people
    }

    /// Creates a user without an access key.
    pub(crate) fn create_user_named(&self, user: UniqueId, name: &str) {
        let tag = Tag { key: "team".into(), value: "blue".into() };
        self.change(IdentityChange::CreateUser(state::NewUser {
            id: user,
            name: UserName::parse(name).unwrap(),
            path: IamPath::root(),
            boundary: None,
            tags: vec![tag],
        }))
        .unwrap();
    }

    pub(crate) fn create_user(&self, user: UniqueId) {
        self.create_user_named(user, "ann");
        self.change(IdentityChange::CreateAccessKey {
            owner: Owner::User(user),
            id: AccessKeyId::parse(USER_KEY).unwrap(),
            secret: seal_named_key(&self.world.barrier, USER_KEY, USER_SECRET),
        })
        .unwrap();
    }

    pub(crate) fn change(&self, change: IdentityChange) -> Outcome {
        self.world.cluster.lock().commit(command(change))
    }

    /// Replaces the user's policy with these statements.
    pub(crate) fn allow_all(&self, statements: &str) {
        self.change(put(self.user, statements)).unwrap();
    }

    pub(crate) fn allow(&self, action: &str, resource: &str) {
        self.allow_all(&format!(r#"{{"Effect":"Allow","Action":"{action}","Resource":"{resource}"}}"#));
    }

    pub(crate) async fn read<U: Read>(&self, input: U::Input) -> Result<U::Output, ApiError> {
        self.world.pipeline.read::<U>(&self.ann, input).await.map(|response| response.output)
    }

    pub(crate) async fn write<U: Write>(&self, input: U::Input) -> Result<U::Output, ApiError> {
        self.world.pipeline.write::<U>(&self.ann, input).await.map(|response| response.output)
    }

    pub(crate) async fn get(&self, id: &str) -> Result<(), ApiError> {
        self.read::<GetSecretValue>(GetSecretValueInput { secret_id: text(id), ..Default::default() }).await.map(drop)
    }

    pub(crate) async fn put_value(&self, id: &str, start: &str) -> Result<(), ApiError> {
        let input = PutSecretValueInput {
            secret_id: text(id),
            client_request_token: text(&token(start)),
            secret_string: super::world::bytes("v"),
            ..Default::default()
        };
        self.write::<PutSecretValue>(input).await.map(drop)
    }

    /// Sets the secret's resource policy as the account root.
    pub(crate) async fn secret_policy(&self, id: &str, statements: &str) -> Result<(), ApiError> {
        let policy = format!(r#"{{"Version":"2012-10-17","Statement":[{statements}]}}"#);
        let input = PutResourcePolicyInput { secret_id: text(id), resource_policy: Some(policy), ..Default::default() };
        self.world.write::<PutResourcePolicy>(input).await.map(drop)
    }

    pub(crate) async fn key(&self, policy: Option<&str>) -> (String, String) {
        let policy = policy.map(|statements| format!(r#"{{"Version":"2012-10-17","Statement":[{statements}]}}"#));
        let input =
            CreateKeyInput { policy, bypass_policy_lockout_safety_check: Some(true), ..CreateKeyInput::default() };
        let metadata = self.world.write::<CreateKey>(input).await.unwrap().key_metadata;
        (metadata.key_id, metadata.arn)
    }

    pub(crate) async fn secret_under(&self, name: &str, key: &str) {
        let input = CreateSecretInput {
            name: text(name),
            client_request_token: text(&token("first")),
            secret_string: super::world::bytes("v"),
            kms_key_id: text(key),
            ..Default::default()
        };
        self.world.write::<CreateSecret>(input).await.unwrap();
    }
}

pub(crate) fn command(change: IdentityChange) -> Command {
    Command::ChangeIdentity(state::ChangeIdentity { account: account(), change })
}

pub(crate) fn put(of: UniqueId, statements: &str) -> IdentityChange {
    let document = format!(r#"{{"Version":"2012-10-17","Statement":[{statements}]}}"#).into();
    IdentityChange::PutInlinePolicy { of, name: PolicyName::parse("own").unwrap(), document }
}

pub(crate) fn denied(result: Result<impl Sized, ApiError>) -> Option<String> {
    match result {
        // A rotation function that cannot be invoked produces the same error code.
        Err(error) if error.code == ErrorCode::AccessDenied && !error.message.contains("Lambda") => {
            Some(error.message.into_owned())
        }
        _ => None,
    }
}
