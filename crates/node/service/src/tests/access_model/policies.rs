//! Random permissions: identity, resource and key policies, KMS grants and path grants.

use std::time::Duration;

use api::access::{GrantAccessInput, GrantTemporaryAccessInput};
use serde_json::{Value, json};
use types::{ApiError, ErrorCode};

use super::api::{call, input};
use super::regions::at;
use super::site::{ACCOUNTS, GROUP, Identity, Kind, PROVIDER, ROLES, Site};
use crate::{iam, kms, secrets};

pub(super) const TEAMS: [&str; 2] = ["red", "blue"];
/// The folders of secrets. Policy variables expand to some of them.
pub(super) const FOLDERS: [&str; 5] = ["dev/", "prod/", "red/", "blue/", "ann/"];
/// A session name that anyone may choose.
pub(super) const SHARED_SESSION: &str = "laptop";
const VALUE_ACTIONS: [&str; 2] = ["secretsmanager:GetSecretValue", "secretsmanager:PutSecretValue"];
const KEY_ACTIONS: [&str; 2] = ["kms:Decrypt", "kms:GenerateDataKey"];
const NAME_PATTERNS: [&str; 8] = [
    "*",
    "*",
    "dev/*",
    "prod/*",
    "${aws:PrincipalTag/team}/*",
    "${aws:PrincipalTag/team, 'dev'}/*",
    "${aws:username}/*",
    "${aws:SourceIdentity}/*",
];

pub(super) fn document(statements: &[Value]) -> String {
    json!({"Version": "2012-10-17", "Statement": statements}).to_string()
}

/// A grant is refused if key policies would make it useless.
fn expect_granted_or_blocked(error: Option<ApiError>) {
    assert!(error.as_ref().is_none_or(|error| error.code == ErrorCode::InvalidInput), "{error:?}");
}

impl Site {
    pub(super) async fn put_any_identity_policy(&mut self) {
        let identity = self.pick_identity();
        self.put_random_policy(&identity).await;
    }

    pub(super) async fn put_random_policy(&mut self, identity: &Identity) {
        let mut statements = Vec::new();
        for _ in 0..self.rng.usize(1..=2) {
            let resource = format!("arn:aws:secretsmanager:*:*:secret:{}", self.pick(&NAME_PATTERNS));
            statements
                .push(self.conditional(json!({"Effect": "Allow", "Action": VALUE_ACTIONS, "Resource": resource})));
        }
        if self.rng.bool() {
            statements.push(self.conditional(json!({"Effect": "Allow", "Action": KEY_ACTIONS, "Resource": "*"})));
        }
        if self.one_in(4) {
            let condition = self.deny_condition();
            statements
                .push(json!({"Effect": "Deny", "Action": VALUE_ACTIONS, "Resource": "*", "Condition": condition}));
        }
        self.put_policy(identity, "random", &statements).await;
    }

    pub(super) async fn put_policy(&self, identity: &Identity, policy: &str, statements: &[Value]) {
        let name = &identity.name;
        let root = &self.roots[identity.account];
        let text = document(statements);
        match identity.kind {
            Kind::User => call!(self.world, root, write iam::PutUserPolicy {
                user_name: name, policy_name: policy, policy_document: text,
            }),
            Kind::Group => call!(self.world, root, write iam::PutGroupPolicy {
                group_name: name, policy_name: policy, policy_document: text,
            }),
            Kind::Role => call!(self.world, root, write iam::PutRolePolicy {
                role_name: name, policy_name: policy, policy_document: text,
            }),
        }
        .unwrap();
    }

    pub(super) async fn put_any_resource_policy(&mut self) {
        let Some(secret) = self.pick_existing_secret() else { return };
        let policy = document(&[self.allow_any_principal(&VALUE_ACTIONS), self.allow_any_principal(&VALUE_ACTIONS)]);
        let secret = &self.secrets[secret];
        call!(self.world, at(&self.roots[secret.account], &secret.arn), write secrets::PutResourcePolicy {
            secret_id: &secret.arn, resource_policy: policy,
        })
        .unwrap();
    }

    pub(super) fn key_policy(&mut self, account: usize) -> String {
        let root = format!("arn:aws:iam::{}:root", ACCOUNTS[account]);
        let mut own = json!({"Effect": "Allow", "Principal": {"AWS": root}, "Action": "kms:*", "Resource": "*"});
        // Such a key ignores identity policies.
        if self.one_in(3) {
            own["Condition"] = json!({"StringEquals": {"aws:PrincipalType": "Account"}});
        }
        document(&[own, self.allow_any_principal(&KEY_ACTIONS), self.allow_any_principal(&KEY_ACTIONS)])
    }

    pub(super) async fn grant_any_path(&mut self) {
        let identity = self.pick_identity();
        let paths = vec![self.pick(&FOLDERS).to_owned()];
        let grant = input!(GrantAccessInput {
            identity_name: identity.qualified_name(),
            secret_paths: paths,
            write: self.rng.bool()
        });
        let root = self.roots[identity.account].with_fresh_deadline();
        expect_granted_or_blocked(Box::pin(self.world.pipeline.grant_access(&root, grant)).await.err());
    }

    pub(super) async fn grant_any_path_temporarily(&mut self) {
        let identity = self.pick_identity();
        let paths = vec![self.pick(&FOLDERS).to_owned()];
        let grant = input!(GrantTemporaryAccessInput {
            identity_name: identity.qualified_name(),
            secret_paths: paths,
            write: self.rng.bool(),
            duration_seconds: self.rng.i64(10..1_200),
        });
        let root = self.roots[identity.account].with_fresh_deadline();
        expect_granted_or_blocked(Box::pin(self.world.pipeline.grant_temporary_access(&root, grant)).await.err());
    }

    pub(super) async fn grant_any_key(&mut self) {
        let account = self.pick(&[0, 0, 1]);
        let key = self.pick(&self.keys[account].clone());
        let grantee = self.pick_principal_arn();
        call!(self.world, self.roots[account], write kms::CreateGrant {
            key_id: key, grantee_principal: grantee, operations: vec!["Decrypt".to_owned()],
        })
        .unwrap();
    }

    fn pick_identity(&mut self) -> Identity {
        let identities = [self.principals(), vec![Identity::new(0, Kind::Group, GROUP)]].concat();
        self.pick(&identities)
    }

    /// Returns the ARN of a user, a role or a role session.
    fn pick_principal_arn(&mut self) -> String {
        if self.one_in(5) {
            let (account, role) = self.pick(&ROLES);
            return format!("arn:aws:sts::{}:assumed-role/{role}/{SHARED_SESSION}", ACCOUNTS[account]);
        }
        self.pick(&self.principals()).arn()
    }

    fn allow_any_principal(&mut self, actions: &[&str]) -> Value {
        let principal = match self.rng.u8(..6) {
            0 => "*".to_owned(),
            1 | 2 => self.pick(&ACCOUNTS).to_owned(),
            _ => self.pick_principal_arn(),
        };
        self.conditional(
            json!({"Effect": "Allow", "Principal": {"AWS": principal}, "Action": actions, "Resource": "*"}),
        )
    }

    /// Adds a condition to half of the statements.
    fn conditional(&mut self, mut statement: Value) -> Value {
        if self.rng.bool() {
            statement["Condition"] = self.allow_condition();
        }
        statement
    }

    fn allow_condition(&mut self) -> Value {
        let team = self.pick(&TEAMS);
        let principal = self.pick(&self.principals()).arn();
        let deadline = self.now().plus(Duration::from_mins(self.rng.u64(1..10)));
        self.pick(&[
            json!({"StringEquals": {"aws:ResourceTag/team": "${aws:PrincipalTag/team}"}}),
            json!({"StringEquals": {"aws:PrincipalTag/team": team}}),
            json!({"StringEquals": {"aws:ResourceTag/team": team}}),
            json!({"StringEquals": {"aws:SourceIdentity": "ann"}}),
            json!({"StringEquals": {"aws:FederatedProvider": PROVIDER}}),
            json!({"StringLike": {"idp.example:sub": "id-*"}}),
            json!({"StringLike": {"aws:userid": format!("*:{SHARED_SESSION}")}}),
            json!({"ArnEquals": {"aws:PrincipalArn": principal}}),
            json!({"Bool": {"aws:MultiFactorAuthPresent": "true"}}),
            json!({"Null": {"aws:TokenIssueTime": "false"}}),
            json!({"DateLessThan": {"aws:CurrentTime": (deadline.as_millis() / 1_000).to_string()}}),
        ])
    }

    /// Returns a condition that some callers escape.
    fn deny_condition(&mut self) -> Value {
        let team = self.pick(&TEAMS);
        self.pick(&[
            json!({"StringNotEquals": {"aws:PrincipalTag/team": team}}),
            json!({"StringNotEquals": {"aws:ResourceTag/team": "${aws:PrincipalTag/team}"}}),
            json!({"StringNotLike": {"aws:userid": format!("*:{SHARED_SESSION}")}}),
            json!({"Null": {"aws:SourceIdentity": "true"}}),
            json!({"Null": {"secretsmanager:VersionId": "true"}}),
            json!({"BoolIfExists": {"aws:MultiFactorAuthPresent": "false"}}),
        ])
    }
}
