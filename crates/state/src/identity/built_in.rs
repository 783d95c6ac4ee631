//! Managed policies that are always there. The first ones have the names and the meaning of AWS's.
//!
//! What an account pays for, or how it is organised, has no service here, so `AdministratorAccess` is all there is.

use std::fmt;
use std::sync::{Arc, LazyLock};

use policy::{Kind, Policy};

macro_rules! built_in {
    ($($variant:ident, $description:literal, $text:literal;)+) => {
        /// A managed policy that is always there.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum BuiltInPolicy {
            $(#[doc = $description] $variant,)+
        }

        impl BuiltInPolicy {
            /// All of them, in the order of their names.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+];

            /// The name.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => stringify!($variant),)+ }
            }

            /// `arn:aws:iam::aws:policy/<name>`.
            pub const fn arn(self) -> &'static str {
                match self { $(Self::$variant => concat!("arn:aws:iam::aws:policy/", stringify!($variant)),)+ }
            }

            /// The description.
            pub const fn description(self) -> &'static str {
                match self { $(Self::$variant => $description,)+ }
            }

            /// The document.
            pub const fn text(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ }
            }
        }
    };
}

built_in! {
    AdministratorAccess,
    "Provides full access to all that there is.",
    r#"{
    "Version": "2012-10-17",
    "Statement": [
        {"Effect": "Allow", "Action": "*", "Resource": "*"}
    ]
}"#;
    ConclaveAuditor,
    "Provides read access to the metadata of secrets, keys, identities and the cluster, and to no value.",
    r#"{
    "Version": "2012-10-17",
    "Statement": [
        {
            "Sid": "Metadata",
            "Effect": "Allow",
            "Action": [
                "conclave:Describe*",
                "conclave:DigestCluster",
                "conclave:VerifyProviders",
                "cloudtrail:Describe*",
                "cloudtrail:Get*",
                "cloudtrail:List*",
                "cloudtrail:LookupEvents",
                "cloudwatch:Describe*",
                "cloudwatch:Get*",
                "cloudwatch:List*",
                "iam:Get*",
                "iam:List*",
                "iam:Simulate*",
                "kms:Describe*",
                "kms:GetKeyPolicy",
                "kms:GetKeyRotationStatus",
                "kms:List*",
                "logs:Describe*",
                "logs:FilterLogEvents",
                "secretsmanager:DescribeSecret",
                "secretsmanager:GetResourcePolicy",
                "secretsmanager:ListResourcePolicies",
                "secretsmanager:ListSecretVersionIds",
                "secretsmanager:ListSecrets",
                "secretsmanager:ValidateResourcePolicy"
            ],
            "Resource": "*"
        },
        {
            "Sid": "NoValues",
            "Effect": "Deny",
            "Action": [
                "secretsmanager:GetSecretValue",
                "secretsmanager:BatchGetSecretValue",
                "kms:Decrypt"
            ],
            "Resource": "*"
        }
    ]
}"#;
    ConclaveOperator,
    "Provides full access to the cluster itself, and none to secrets, keys or identities.",
    r#"{
    "Version": "2012-10-17",
    "Statement": [
        {"Effect": "Allow", "Action": "conclave:*", "Resource": "*"}
    ]
}"#;
    IAMFullAccess,
    "Provides full access to IAM.",
    r#"{
    "Version": "2012-10-17",
    "Statement": [
        {"Effect": "Allow", "Action": "iam:*", "Resource": "*"}
    ]
}"#;
    IAMReadOnlyAccess,
    "Provides read only access to IAM.",
    r#"{
    "Version": "2012-10-17",
    "Statement": [
        {
            "Effect": "Allow",
            "Action": ["iam:GenerateCredentialReport", "iam:Get*", "iam:List*", "iam:Simulate*"],
            "Resource": "*"
        }
    ]
}"#;
    IAMUserChangePassword,
    "Provides a user with the right to change its own password.",
    r#"{
    "Version": "2012-10-17",
    "Statement": [
        {
            "Effect": "Allow",
            "Action": "iam:ChangePassword",
            "Resource": ["arn:aws:iam::*:user/${aws:username}"]
        },
        {"Effect": "Allow", "Action": "iam:GetAccountPasswordPolicy", "Resource": "*"}
    ]
}"#;
    ReadOnlyAccess,
    "Provides read access to secrets with their values, keys, identities and the cluster.",
    r#"{
    "Version": "2012-10-17",
    "Statement": [
        {
            "Effect": "Allow",
            "Action": [
                "conclave:Describe*",
                "cloudtrail:Describe*",
                "cloudtrail:Get*",
                "cloudtrail:List*",
                "cloudtrail:LookupEvents",
                "iam:Get*",
                "iam:List*",
                "iam:Simulate*",
                "kms:Describe*",
                "kms:Get*",
                "kms:List*",
                "secretsmanager:BatchGetSecretValue",
                "secretsmanager:DescribeSecret",
                "secretsmanager:GetResourcePolicy",
                "secretsmanager:GetSecretValue",
                "secretsmanager:List*",
                "sts:GetAccessKeyInfo",
                "sts:GetCallerIdentity"
            ],
            "Resource": "*"
        }
    ]
}"#;
    SecretsManagerReadWrite,
    "Provides read and write access to secrets, and to what their keys are chosen by.",
    r#"{
    "Version": "2012-10-17",
    "Statement": [
        {
            "Sid": "BasePermissions",
            "Effect": "Allow",
            "Action": [
                "secretsmanager:*",
                "kms:DescribeKey",
                "kms:ListAliases",
                "kms:ListKeys",
                "lambda:ListFunctions"
            ],
            "Resource": "*"
        }
    ]
}"#;
}

/// The parsed documents, in their order.
static POLICIES: LazyLock<Vec<Arc<Policy>>> = LazyLock::new(|| {
    let parsed = BuiltInPolicy::ALL.iter().filter_map(|policy| Policy::parse(policy.text(), Kind::Identity).ok());
    parsed.map(Arc::new).collect()
});

impl BuiltInPolicy {
    /// The beginning of the ARNs of all built-in policies.
    pub(super) const ARN_PREFIX: &'static str = "arn:aws:iam::aws:policy/";

    /// The policy of that name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().find(|policy| policy.name() == name).copied()
    }

    /// The policy id, in the form of a unique id.
    pub fn id(self) -> String {
        let letters = self.name().bytes().filter(u8::is_ascii_alphanumeric).chain([b'X'].into_iter().cycle());
        let letters = letters.take(17).map(|letter| char::from(letter.to_ascii_uppercase()));
        "ANPA".chars().chain(letters).collect()
    }

    /// The parsed policy.
    ///
    /// # Panics
    /// Never: a test reads every document.
    pub fn policy(self) -> &'static Arc<Policy> {
        &POLICIES[self as usize]
    }
}

impl fmt::Debug for BuiltInPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use policy::{Context, Layers, Named, Subject, evaluate};
    use types::UniqueId;

    use super::*;

    #[test]
    fn every_document_is_a_policy() {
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
        evaluate(&subject, action, Some("*"), &Context::new(), &layers).is_allowed()
    }

    #[test]
    fn each_allows_what_its_name_says_and_no_more() {
        use BuiltInPolicy as P;
        let read = "secretsmanager:GetSecretValue";
        let who_reads = |policy: &&BuiltInPolicy| allows(**policy, read);
        let readers: Vec<_> = BuiltInPolicy::ALL.iter().filter(who_reads).copied().collect();
        assert_eq!(readers, [P::AdministratorAccess, P::ReadOnlyAccess, P::SecretsManagerReadWrite]);
        for (policy, action, expected) in [
            (P::AdministratorAccess, "conclave:RemoveNode", true),
            (P::ConclaveOperator, "conclave:RemoveNode", true),
            (P::ConclaveOperator, "iam:ListUsers", false),
            (P::ConclaveAuditor, "conclave:DescribeCluster", true),
            (P::ConclaveAuditor, "conclave:RemoveNode", false),
            (P::ConclaveAuditor, "secretsmanager:DescribeSecret", true),
            (P::ConclaveAuditor, "iam:SimulatePrincipalPolicy", true),
            (P::ReadOnlyAccess, "secretsmanager:PutSecretValue", false),
            (P::ReadOnlyAccess, "kms:Decrypt", false),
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
