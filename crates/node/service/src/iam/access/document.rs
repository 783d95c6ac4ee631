//! The policy document that holds grants.
//!
//! Each access level has a few statements, which are recognized by their `Sid` and list the granted paths. Only those
//! lists are edited, so anything else that an administrator has written into the document is kept. Temporary
//! grants have their own statements for each expiration time, with a date condition and a suffix on the `Sid`.

use serde_json::{Value, json};
use state::ManagedPolicy;
use types::{AccountId, ApiError, ErrorCode, Timestamp, limits};

use super::path::SecretPath;

const RESOURCE: &str = "/Resource";
const ENCRYPTION_CONTEXT: &str = "/Condition/StringLike/kms:EncryptionContext:SecretARN";
const DEADLINE: &str = "/Condition/DateLessThan/aws:CurrentTime";
/// Separates the `Sid` of a temporary statement from the digits of its expiration time.
const UNTIL: &str = "Until";

/// What a grant allows, and for how long.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Terms {
    pub(super) level: AccessLevel,
    /// In whole seconds. `None` for a permanent grant.
    pub(super) expiration: Option<Timestamp>,
}

impl Terms {
    /// Returns whether these terms allow everything that `other` does, for at least as long.
    pub(super) fn covers(self, other: Self) -> bool {
        let lasts = self.expiration.is_none_or(|own| other.expiration.is_some_and(|other| own >= other));
        lasts && (self.level == AccessLevel::Write || other.level == AccessLevel::Read)
    }
}

/// Selects some of a path's grants. The default selects all.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Selection {
    pub(super) level: Option<AccessLevel>,
    pub(super) is_temporary: Option<bool>,
}

impl Selection {
    /// Takes the fields of a request.
    pub(super) fn new(write: Option<bool>, is_temporary: Option<bool>) -> Self {
        Self { level: write.map(|write| if write { AccessLevel::Write } else { AccessLevel::Read }), is_temporary }
    }

    pub(super) fn includes(self, terms: Terms) -> bool {
        self.level.is_none_or(|level| level == terms.level)
            && self.is_temporary.is_none_or(|is_temporary| is_temporary == terms.expiration.is_some())
    }
}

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

    /// Returns the grants, including expired ones.
    pub(super) fn grants(&self) -> impl Iterator<Item = (SecretPath, Terms)> {
        let of_level = move |level: AccessLevel| {
            let statements = self.statements.iter().filter(move |statement| is_allow_named(statement, level.sid()));
            statements.flat_map(move |statement| {
                let terms = Terms { level, expiration: expiration_of(statement) };
                let patterns = items(&statement["Resource"]).iter().filter_map(Value::as_str);
                patterns.filter_map(move |pattern| Some((SecretPath::from_pattern(pattern, self.account)?, terms)))
            })
        };
        AccessLevel::ALL.into_iter().flat_map(of_level)
    }

    /// Returns the document with one more grant, and without the grants that it replaces or that have expired at `now`.
    /// Returns `None` if the document is full or the statements for these terms have been edited.
    pub(super) fn with_grant(&self, path: &SecretPath, terms: Terms, now: Timestamp) -> Option<Self> {
        let mut next = self.clone();
        next.statements.retain(|statement| !is_expired_grant(statement, now));
        next.remove(path, |held| terms.covers(held));
        for template in terms.level.templates() {
            let blank = template.blank(terms.expiration)?;
            if !next.statements.iter().any(|statement| statement["Sid"] == blank["Sid"]) {
                next.statements.push(blank.clone());
            }
            let statement = next.statements.iter_mut().find(|statement| statement["Sid"] == blank["Sid"])?;
            let mut patterns = items(&statement.pointer_mut(template.list)?.take()).to_vec();
            if *statement != blank {
                return None;
            }
            patterns.push(path.pattern(self.account).into());
            // Whoever may create a secret must be able to learn that it does not exist yet.
            if template.sid == AccessLevel::Write.sid() && !path.is_folder() {
                patterns.push(path.partial_arn(self.account).into());
            }
            *statement.pointer_mut(template.list)? = patterns.into();
        }
        let chars = next.text().chars().filter(|character| !character.is_ascii_whitespace()).count();
        (chars <= limits::MANAGED_POLICY_CHARS).then_some(next)
    }

    /// Removes a path from the statements whose terms are `selected`. Returns whether any of them listed it.
    pub(super) fn remove(&mut self, path: &SecretPath, selected: impl Fn(Terms) -> bool) -> bool {
        let revoked: [Value; 2] = [path.pattern(self.account).into(), path.partial_arn(self.account).into()];
        let mut was_listed = false;
        for level in AccessLevel::ALL {
            for Template { sid, list, .. } in level.templates() {
                self.statements.retain_mut(|statement| {
                    let is_selected = is_allow_named(statement, sid)
                        && selected(Terms { level, expiration: expiration_of(statement) });
                    let Some(patterns) = statement.pointer_mut(list).filter(|_| is_selected) else { return true };
                    let kept: Vec<_> = items(patterns).iter().filter(|item| !revoked.contains(item)).cloned().collect();
                    if kept.len() < items(patterns).len() {
                        was_listed = true;
                        *patterns = kept.into();
                    }
                    !items(patterns).is_empty()
                });
            }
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

    /// Returns the statement for grants that end at `expiration`, or `None` if that time is out of range.
    fn blank(&self, expiration: Option<Timestamp>) -> Option<Value> {
        let mut statement = self.statement.clone();
        if let Some(expiration) = expiration {
            let date = jiff::Timestamp::from_millisecond(expiration.as_millis().try_into().ok()?).ok()?;
            statement["Sid"] = format!("{}{UNTIL}{}", self.sid, date.strftime("%Y%m%d%H%M%S")).into();
            statement["Condition"]["DateLessThan"] = json!({ "aws:CurrentTime": date.to_string() });
        }
        Some(statement)
    }
}

/// Returns whether this is an Allow statement with this `Sid`, or a temporary variant of one.
fn is_allow_named(statement: &Value, sid: &str) -> bool {
    let own = permanent_sid(statement).or(statement["Sid"].as_str());
    own == Some(sid) && statement["Effect"] == "Allow"
}

/// Returns the `Sid` of a temporary statement without its suffix.
fn permanent_sid(statement: &Value) -> Option<&str> {
    let (sid, digits) = statement["Sid"].as_str()?.split_once(UNTIL)?;
    (!digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())).then_some(sid)
}

/// Reads the condition and not the `Sid`, because an administrator may have edited it.
fn expiration_of(statement: &Value) -> Option<Timestamp> {
    let date: jiff::Timestamp = statement.pointer(DEADLINE)?.as_str()?.parse().ok()?;
    date.as_millisecond().try_into().ok().map(Timestamp::from_millis)
}

fn is_expired_grant(statement: &Value, now: Timestamp) -> bool {
    let mut templates = AccessLevel::ALL.into_iter().flat_map(AccessLevel::templates);
    permanent_sid(statement).is_some()
        && expiration_of(statement).is_some_and(|expiration| expiration <= now)
        && templates.any(|template| is_allow_named(statement, template.sid))
}

/// Policies may have a single value in place of a list.
fn items(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        Value::Null => &[],
        single => std::slice::from_ref(single),
    }
}
