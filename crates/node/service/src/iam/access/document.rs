//! The policy document that holds grants.
//!
//! Each access level has a few statements, which are recognized by their `Sid` and list the granted paths. Only those
//! lists are edited, so anything else that an administrator has written into the document is kept.

use serde_json::{Value, json};
use state::ManagedPolicy;
use types::{AccountId, ApiError, ErrorCode, limits};

use super::path::SecretPath;

const RESOURCE: &str = "/Resource";
const ENCRYPTION_CONTEXT: &str = "/Condition/StringLike/kms:EncryptionContext:SecretARN";

/// What a grant allows. Writing includes reading.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AccessLevel {
    Read,
    Write,
}

impl AccessLevel {
    pub(super) const ALL: [Self; 2] = [Self::Read, Self::Write];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
        }
    }

    /// Returns the `Sid` of the statement that defines which paths are granted.
    const fn sid(self) -> &'static str {
        match self {
            Self::Read => "Read",
            Self::Write => "Write",
        }
    }

    fn templates(self) -> Vec<Template> {
        let read = ["GetSecretValue", "DescribeSecret", "ListSecretVersionIds"];
        if self == Self::Read {
            return vec![Template::on_secrets(self.sid(), &read), Template::on_keys("ReadKeys", &["kms:Decrypt"])];
        }
        let change = ["CreateSecret", "PutSecretValue", "UpdateSecretVersionStage", "DeleteSecret", "RestoreSecret"];
        let actions = [&read[..], &change, &["TagResource", "UntagResource"]].concat();
        vec![
            // Policies can depend on any other tag.
            Template::on_secrets(self.sid(), &actions).with_condition(json!({
                "BoolIfExists": { "secretsmanager:ForceDeleteWithoutRecovery": "false" },
                "ForAllValues:StringEquals": { "aws:TagKeys": [expiry::TAG] },
            })),
            // Moving a secret to another key would escape the policy of its current one.
            Template::on_secrets("WriteUpdate", &["UpdateSecret"])
                .with_condition(json!({ "Null": { "secretsmanager:KmsKeyId": "true" } })),
            Template::on_keys("WriteKeys", &["kms:Decrypt", "kms:GenerateDataKey"]),
        ]
    }
}

#[derive(Clone, PartialEq)]
pub(super) struct GrantDocument {
    account: AccountId,
    /// The document without its statements.
    header: Value,
    statements: Vec<Value>,
}

impl GrantDocument {
    /// Returns a document that allows access to no secret. A batch also needs permission for each secret in it.
    pub(super) fn empty(account: AccountId) -> Self {
        let basics = json!({
            "Sid": "Basics",
            "Effect": "Allow",
            "Action": ["secretsmanager:BatchGetSecretValue", "secretsmanager:GetRandomPassword"],
            "Resource": "*",
        });
        Self { account, header: json!({ "Version": "2012-10-17" }), statements: vec![basics] }
    }

    pub(super) fn of(policy: &ManagedPolicy) -> Result<Self, ApiError> {
        let mut header: Value = serde_json::from_str(stored_text(policy)).map_err(|_| ErrorCode::InternalService)?;
        let statements = header.as_object_mut().and_then(|fields| fields.remove("Statement"));
        let statements = items(&statements.ok_or(ErrorCode::InternalService)?).to_vec();
        Ok(Self { account: policy.account, header, statements })
    }

    pub(super) fn text(&self) -> String {
        let mut document = self.header.clone();
        document["Statement"] = self.statements.clone().into();
        format!("{document:#}")
    }

    pub(super) fn paths(&self, level: AccessLevel) -> impl Iterator<Item = SecretPath> {
        let statements = self.statements.iter().filter(move |statement| is_allow_named(statement, level.sid()));
        let patterns = statements.flat_map(|statement| items(&statement["Resource"])).filter_map(Value::as_str);
        patterns.filter_map(|pattern| SecretPath::from_pattern(pattern, self.account))
    }

    /// Returns the document with one more grant, or `None` if it is full or the level's statements have been edited.
    pub(super) fn with_grant(&self, path: &SecretPath, level: AccessLevel) -> Option<Self> {
        let mut next = self.clone();
        next.revoke(path);
        for Template { sid, statement: blank, list } in level.templates() {
            if !next.statements.iter().any(|statement| statement["Sid"] == sid) {
                next.statements.push(blank.clone());
            }
            let statement = next.statements.iter_mut().find(|statement| statement["Sid"] == sid)?;
            let mut patterns = items(&statement.pointer_mut(list)?.take()).to_vec();
            if *statement != blank {
                return None;
            }
            patterns.push(path.pattern(self.account).into());
            // Whoever may create a secret must be able to learn that it does not exist yet.
            if sid == AccessLevel::Write.sid() && !path.is_folder() {
                patterns.push(path.partial_arn(self.account).into());
            }
            *statement.pointer_mut(list)? = patterns.into();
        }
        let chars = next.text().chars().filter(|character| !character.is_ascii_whitespace()).count();
        (chars <= limits::MANAGED_POLICY_CHARS).then_some(next)
    }

    /// Removes a path from both levels. Returns whether the document listed it.
    pub(super) fn revoke(&mut self, path: &SecretPath) -> bool {
        let revoked: [Value; 2] = [path.pattern(self.account).into(), path.partial_arn(self.account).into()];
        let mut was_listed = false;
        for Template { sid, list, .. } in AccessLevel::ALL.into_iter().flat_map(AccessLevel::templates) {
            self.statements.retain_mut(|statement| {
                let is_ours = is_allow_named(statement, sid);
                let Some(patterns) = statement.pointer_mut(list).filter(|_| is_ours) else { return true };
                let kept: Vec<_> = items(patterns).iter().filter(|item| !revoked.contains(item)).cloned().collect();
                if kept.len() < items(patterns).len() {
                    was_listed = true;
                    *patterns = kept.into();
                }
                !items(patterns).is_empty()
            });
        }
        // A policy must have a statement.
        if self.statements.is_empty() {
            *self = Self::empty(self.account);
        }
        was_listed
    }
}

/// Returns the text of the version that is in effect.
pub(super) fn stored_text(policy: &ManagedPolicy) -> &str {
    policy.default_version().map_or("", |version| version.document.text())
}

/// A statement with `null` in place of its paths.
struct Template {
    sid: &'static str,
    statement: Value,
    /// The JSON pointer to the paths.
    list: &'static str,
}

impl Template {
    fn on_secrets(sid: &'static str, actions: &[&str]) -> Self {
        let actions: Vec<_> = actions.iter().map(|action| format!("secretsmanager:{action}")).collect();
        let statement = json!({ "Sid": sid, "Effect": "Allow", "Action": actions, "Resource": null });
        Self { sid, statement, list: RESOURCE }
    }

    /// Allows any key, so that a grant covers future secrets, but only for the values of the granted secrets.
    fn on_keys(sid: &'static str, actions: &[&str]) -> Self {
        let statement = json!({ "Sid": sid, "Effect": "Allow", "Action": actions, "Resource": "*" });
        Self { sid, statement, list: ENCRYPTION_CONTEXT }.with_condition(json!({
            "StringLike": { "kms:ViaService": "secretsmanager.*.amazonaws.com", "kms:EncryptionContext:SecretARN": null },
        }))
    }

    fn with_condition(mut self, condition: Value) -> Self {
        self.statement["Condition"] = condition;
        self
    }
}

fn is_allow_named(statement: &Value, sid: &str) -> bool {
    statement["Sid"] == sid && statement["Effect"] == "Allow"
}

/// Policies may have a single value in place of a list.
fn items(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        Value::Null => &[],
        single => std::slice::from_ref(single),
    }
}
