//! Built-in managed policies. Those that AWS also has keep AWS's names and meaning.
//!
//! There are no billing or organization services here, so `AdministratorAccess` covers everything.
//!
//! The documents are generated from the tiers of [`Action`], and only `AdministratorAccess` has a wildcard action.
//!
//! Their text may differ between the releases in one cluster. That is safe because the state stores only a policy's
//! name, and `apply` only asks whether a policy has conditions on the tags of secrets or keys. A built-in policy must
//! never have such a condition. A change that affects released actions needs a new [`BuiltInVersion`], which takes effect
//! with a level, so that all nodes decide alike.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, LazyLock};

use policy::{Action, Kind, Policy, Scope, Tier};

use crate::cluster::level::Level;

/// The level that introduced `AWSSecretsManagerClientReadOnlyAccess`, and the second versions of AWS's policies.
pub(super) const REVISED_SINCE: Level = Level(6);
const ANY_SECRET: &str = "arn:aws:secretsmanager:*:*:secret:*";
const OWN_USER: &str = "arn:aws:iam::*:user/${aws:username}";

macro_rules! built_in {
    ($($variant:ident, $description:literal, $statements:expr;)+) => {
        /// A managed policy that is built into the binary.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum BuiltInPolicy {
            $(#[doc = $description] $variant,)+
        }

        impl BuiltInPolicy {
            /// All built-in policies, sorted by name.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+];

            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => stringify!($variant),)+ }
            }

            /// `arn:aws:iam::aws:policy/<name>`.
            pub const fn arn(self) -> &'static str {
                match self { $(Self::$variant => concat!("arn:aws:iam::aws:policy/", stringify!($variant)),)+ }
            }

            pub const fn description(self) -> &'static str {
                match self { $(Self::$variant => $description,)+ }
            }

            fn statements(self) -> Vec<Statement> {
                match self { $(Self::$variant => $statements,)+ }
            }
        }
    };
}

built_in! {
    AWSSecretsManagerClientReadOnlyAccess,
    "Provides read access to all secrets, including their values.",
    vec![
        Statement {
            resource: ANY_SECRET,
            ..Statement::allow([Action::DescribeSecret, Action::GetSecretValue].map(Action::name))
        },
        Statement::allow([Action::BatchGetSecretValue, Action::ListSecrets].map(Action::name)),
        Statement {
            resource: "arn:aws:kms:*:*:key/*",
            condition: Some(condition(
                "StringLike",
                &[("kms:EncryptionContext:SecretARN", ANY_SECRET), ("kms:ViaService", "secretsmanager.*.amazonaws.com")],
            )),
            ..Statement::allow([Action::Decrypt.name()])
        },
    ];

    AdministratorAccess,
    "Provides full access to all services and resources.",
    vec![Statement::allow(["*"])];

    ConclaveAuditor,
    "Provides read access to the metadata of secrets, keys, identities and the cluster, and to the audit trail and \
     usage of all accounts, but not to secret values.",
    {
        let services = ["cloudtrail", "cloudwatch", "conclave", "iam", "kms", "logs", "secretsmanager"];
        let named = [Action::DescribeEvents, Action::DescribeUsage, Action::DigestCluster, Action::VerifyProviders];
        let mut statements = up_to(Tier::Reader, &services, &named.map(Action::name));
        let values = [Action::BatchGetSecretValue, Action::Decrypt, Action::GetSecretValue];
        let no_values = Statement::allow(values.map(Action::name));
        statements.push(Statement { sid: Some("NoValues"), effect: "Deny", ..no_values });
        statements
    };

    ConclaveOperator,
    "Provides access to operate the cluster and to manage alarms and their subscriptions, but not to secrets, keys, \
     identities or the audit records of accounts.",
    // Not `logs`, because a metric filter can copy the fields of audit records into a metric's dimensions.
    up_to(Tier::Operator, &["cloudwatch", "conclave", "sns"], &[]);

    IAMFullAccess,
    "Provides full access to IAM.",
    up_to(Tier::Root, &["iam"], &[]);

    IAMReadOnlyAccess,
    "Provides read only access to IAM.",
    up_to(Tier::Reader, &["iam"], &["iam:GenerateCredentialReport"]);

    IAMUserChangePassword,
    "Allows users to change their own passwords.",
    change_password(&[OWN_USER, "arn:aws:iam::*:user/*/${aws:username}"]);

    ReadOnlyAccess,
    "Provides read access to the metadata of secrets, keys, identities, alarms and the cluster, but not to secret values.",
    {
        let services = ["cloudtrail", "cloudwatch", "conclave", "iam", "kms", "logs", "secretsmanager", "sns", "sts"];
        let named = ["iam:GenerateCredentialReport", Action::GetSessionToken.name(), Action::TestMetricFilter.name()];
        let mut statements = up_to(Tier::Reader, &services, &named);
        // AWS's policy lacks this reader action.
        for statement in &mut statements {
            statement.actions.remove(Action::ValidateResourcePolicy.name());
        }
        statements
    };

    SecretsManagerReadWrite,
    "Provides read and write access to secrets, and read access to the metadata of their keys.",
    up_to(
        Tier::Root,
        &["secretsmanager"],
        &[Action::DescribeKey.name(), Action::ListAliases.name(), Action::ListKeys.name(), "lambda:ListFunctions"],
    );
}

/// One version of a built-in policy. [`State::built_in_version`](crate::State::built_in_version) returns the one in effect.
#[derive(Debug)]
pub struct BuiltInVersion {
    /// Starts at 1, and is unrelated to AWS's version numbers.
    pub number: u32,
    pub description: &'static str,
    pub text: String,
    pub policy: Arc<Policy>,
}

impl BuiltInVersion {
    fn new(number: u32, description: &'static str, statements: &[Statement]) -> Self {
        let statements: Vec<_> = statements.iter().map(Statement::text).collect();
        let text = format!(
            "{{\n    \"Version\": \"2012-10-17\",\n    \"Statement\": [\n{}\n    ]\n}}",
            statements.join(",\n")
        );
        let policy = Policy::parse(&text, Kind::Identity).expect("a test parses every built-in policy");
        Self { number, description, text, policy: Arc::new(policy) }
    }
}

/// Returns the first version of a policy that has two.
fn superseded(policy: BuiltInPolicy) -> Option<BuiltInVersion> {
    let (description, statements) = match policy {
        BuiltInPolicy::ConclaveOperator => (
            "Provides access to operate the cluster, but not to secrets, keys, identities or the audit records of \
             accounts.",
            up_to(Tier::Operator, &["conclave"], &[]),
        ),
        BuiltInPolicy::IAMUserChangePassword => (policy.description(), change_password(&[OWN_USER])),
        BuiltInPolicy::ReadOnlyAccess => (
            "Provides read access to secrets with their values, keys, identities and the cluster.",
            up_to(
                Tier::Reader,
                &["cloudtrail", "conclave", "iam", "kms", "secretsmanager", "sts"],
                &[Action::BatchGetSecretValue, Action::GetSecretValue].map(Action::name),
            ),
        ),
        _ => return None,
    };
    Some(BuiltInVersion::new(1, description, &statements))
}

fn change_password(users: &[&'static str]) -> Vec<Statement> {
    let own = users.iter().map(|resource| Statement { resource, ..Statement::allow([Action::ChangePassword.name()]) });
    own.chain([Statement::allow(["iam:GetAccountPasswordPolicy"])]).collect()
}

/// Returns the JSON text of a condition block.
fn condition(operator: &str, values: &[(&str, &str)]) -> String {
    let values: Vec<_> = values.iter().map(|(key, value)| format!(r#""{key}": "{value}""#)).collect();
    format!(r#"{{"{operator}": {{{}}}}}"#, values.join(", "))
}

struct Statement {
    sid: Option<&'static str>,
    effect: &'static str,
    actions: BTreeSet<&'static str>,
    resource: &'static str,
    condition: Option<String>,
}

impl Statement {
    fn allow(actions: impl IntoIterator<Item = &'static str>) -> Self {
        Self { sid: None, effect: "Allow", actions: actions.into_iter().collect(), resource: "*", condition: None }
    }

    /// Returns the JSON text, with one action per line so that a diff shows each grant.
    fn text(&self) -> String {
        let actions: Vec<_> = self.actions.iter().map(|action| format!("                \"{action}\"")).collect();
        let mut fields = Vec::from_iter(self.sid.map(|sid| format!(r#""Sid": "{sid}""#)));
        fields.extend([
            format!(r#""Effect": "{}""#, self.effect),
            format!("\"Action\": [\n{}\n            ]", actions.join(",\n")),
            format!(r#""Resource": "{}""#, self.resource),
        ]);
        if let Some(condition) = &self.condition {
            fields.push(format!(r#""Condition": {condition}"#));
        }
        format!("        {{\n            {}\n        }}", fields.join(",\n            "))
    }
}

/// Builds statements that allow the actions and scopes of `services` up to `tier`, plus the `named` actions.
fn up_to(tier: Tier, services: &[&str], named: &[&'static str]) -> Vec<Statement> {
    let all = Action::ALL.iter().copied().chain(Action::absent());
    let allowed = all.filter(|action| services.contains(&action.service()) && action.tier() <= tier);
    let whole = Statement::allow(allowed.map(Action::name).chain(named.iter().copied()));
    let scopes = Scope::ALL.iter().filter(|scope| services.contains(&scope.action().service()) && scope.tier() <= tier);
    let scoped: Vec<_> = scopes
        .filter(|scope| !whole.actions.contains(scope.action().name()))
        .map(|scope| Statement {
            condition: Some(condition("StringEquals", &[(Scope::KEY, scope.name())])),
            ..Statement::allow([scope.action().name()])
        })
        .collect();
    [whole].into_iter().chain(scoped).collect()
}

struct Versions {
    superseded: Option<BuiltInVersion>,
    newest: BuiltInVersion,
}

/// Indexed by variant.
static VERSIONS: LazyLock<Vec<Versions>> = LazyLock::new(|| {
    let versions = |policy: &BuiltInPolicy| {
        let superseded = superseded(*policy);
        let number = if superseded.is_some() { 2 } else { 1 };
        Versions { superseded, newest: BuiltInVersion::new(number, policy.description(), &policy.statements()) }
    };
    BuiltInPolicy::ALL.iter().map(versions).collect()
});

impl BuiltInPolicy {
    /// The common prefix of the ARNs of built-in policies.
    pub(super) const ARN_PREFIX: &'static str = "arn:aws:iam::aws:policy/";

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().find(|policy| policy.name() == name).copied()
    }

    /// Returns the policy ID, in the format of an IAM unique ID.
    pub fn id(self) -> String {
        let letters = self.name().bytes().filter(u8::is_ascii_alphanumeric).chain(std::iter::repeat(b'X'));
        let letters = letters.take(17).map(|letter| char::from(letter.to_ascii_uppercase()));
        "ANPA".chars().chain(letters).collect()
    }

    /// Returns the first level at which the policy can be used. Older releases cannot decode its name.
    pub const fn level(self) -> Level {
        match self {
            Self::AWSSecretsManagerClientReadOnlyAccess => REVISED_SINCE,
            _ => Level::FIRST,
        }
    }

    /// Returns the level at which the newest version replaces the first.
    pub(super) const fn revised_since(self) -> Level {
        match self {
            Self::ConclaveOperator => Level(8),
            _ => REVISED_SINCE,
        }
    }

    /// Returns the JSON document of the newest version.
    pub fn text(self) -> &'static str {
        &self.newest_version().text
    }

    /// Returns the newest version, parsed. A cluster may still use an earlier one.
    pub fn policy(self) -> &'static Arc<Policy> {
        &self.newest_version().policy
    }

    pub(super) fn newest_version(self) -> &'static BuiltInVersion {
        &VERSIONS[self as usize].newest
    }

    pub fn first_version(self) -> &'static BuiltInVersion {
        let versions = &VERSIONS[self as usize];
        versions.superseded.as_ref().unwrap_or(&versions.newest)
    }
}

impl fmt::Debug for BuiltInPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use policy::{Context, Layers, Named, Subject, evaluate};
    use types::UniqueId;

    use super::*;

    #[test]
    fn every_document_parses() {
        for policy in BuiltInPolicy::ALL {
            let parsed = Policy::parse(policy.text(), Kind::Identity);
            assert_eq!(parsed.as_ref(), Ok(policy.policy().as_ref()), "{policy:?}");
            assert_eq!(BuiltInPolicy::named(policy.name()), Some(*policy));
            assert_eq!(policy.arn(), format!("{}{}", BuiltInPolicy::ARN_PREFIX, policy.name()));
            assert!(UniqueId::parse(&policy.id()).is_some());
        }
        assert!(BuiltInPolicy::ALL.is_sorted_by_key(|policy| policy.name()));
        let ids: BTreeSet<_> = BuiltInPolicy::ALL.iter().map(|policy| policy.id()).collect();
        assert_eq!(ids.len(), BuiltInPolicy::ALL.len());
        assert_eq!(BuiltInPolicy::named("Nobody"), None);
    }

    fn allows(policy: BuiltInPolicy, action: &str) -> bool {
        let subject = Subject::from_arn("arn:aws:iam::123456789012:user/anna").unwrap();
        let identity = [Named { name: policy.name(), policy: policy.policy() }];
        let layers = Layers { identity: &identity, ..Layers::default() };
        let secret = "arn:aws:secretsmanager:us-east-1:123456789012:secret:db-AbCdEf";
        evaluate(&subject, action, Some(secret), &Context::new(), &layers).is_allowed()
    }

    #[test]
    fn policies_allow_only_intended_actions() {
        use BuiltInPolicy as P;
        let read = "secretsmanager:GetSecretValue";
        let who_reads = |policy: &&BuiltInPolicy| allows(**policy, read);
        let readers: Vec<_> = BuiltInPolicy::ALL.iter().filter(who_reads).copied().collect();
        assert_eq!(
            readers,
            [P::AWSSecretsManagerClientReadOnlyAccess, P::AdministratorAccess, P::SecretsManagerReadWrite]
        );
        for (policy, action, expected) in [
            (P::AdministratorAccess, "conclave:RemoveNode", true),
            (P::ConclaveOperator, "conclave:RemoveNode", true),
            (P::ConclaveOperator, "iam:ListUsers", false),
            (P::ConclaveOperator, "cloudwatch:PutMetricAlarm", true),
            (P::ConclaveOperator, "sns:Subscribe", true),
            (P::ConclaveOperator, "sns:AddPermission", false),
            (P::ConclaveOperator, "logs:FilterLogEvents", false),
            (P::ConclaveOperator, "logs:PutMetricFilter", false),
            (P::ConclaveAuditor, "conclave:DescribeCluster", true),
            (P::ConclaveAuditor, "conclave:RemoveNode", false),
            (P::ConclaveAuditor, "secretsmanager:DescribeSecret", true),
            (P::ConclaveAuditor, "iam:SimulatePrincipalPolicy", true),
            (P::ReadOnlyAccess, "secretsmanager:PutSecretValue", false),
            (P::ReadOnlyAccess, "kms:Decrypt", false),
            (P::ReadOnlyAccess, "secretsmanager:BatchGetSecretValue", false),
            (P::ReadOnlyAccess, "secretsmanager:DescribeSecret", true),
            (P::ReadOnlyAccess, "cloudwatch:DescribeAlarms", true),
            (P::SecretsManagerReadWrite, "secretsmanager:DeleteSecret", true),
            (P::SecretsManagerReadWrite, "kms:CreateKey", false),
            (P::IAMFullAccess, "iam:CreateUser", true),
            (P::IAMReadOnlyAccess, "iam:GetUser", true),
            (P::IAMReadOnlyAccess, "iam:CreateUser", false),
        ] {
            assert_eq!(allows(policy, action), expected, "{policy:?} {action}");
        }
    }
}
