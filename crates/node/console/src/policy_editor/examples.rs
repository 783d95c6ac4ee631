//! The templates that policy editors offer as a starting point. A cluster test includes this file to try each of them.

/// A title and the statements of a policy. `ACCOUNT` and `REGION` are placeholders.
type Source = (&'static str, &'static [&'static str]);

const IDENTITY: &[Source] = &[
    (
        "Use KMS keys through Secrets Manager",
        &[r#""Effect": "Allow",
"Action": ["kms:Decrypt", "kms:GenerateDataKey"],
"Resource": "arn:aws:kms:REGION:ACCOUNT:key/*",
"Condition": {"StringEquals": {"kms:ViaService": "secretsmanager.REGION.amazonaws.com"}}"#],
    ),
    (
        "Require MFA, and let users enrol a device",
        &[
            r#""Effect": "Allow",
"Action": ["iam:CreateVirtualMFADevice", "iam:DeleteVirtualMFADevice"],
"Resource": [
  "arn:aws:iam::ACCOUNT:mfa/${aws:username}",
  "arn:aws:iam::ACCOUNT:mfa/${aws:username}-*-${aws:userid}"
]"#,
            r#""Effect": "Allow",
"Action": ["iam:ChangePassword", "iam:EnableMFADevice", "iam:ListMFADevices"],
"Resource": [
  "arn:aws:iam::ACCOUNT:user/${aws:username}",
  "arn:aws:iam::ACCOUNT:user/*/${aws:username}"
]"#,
            r#""Effect": "Deny",
"NotAction": [
  "iam:ChangePassword",
  "iam:CreateVirtualMFADevice",
  "iam:DeleteVirtualMFADevice",
  "iam:EnableMFADevice",
  "iam:ListMFADevices",
  "signin:*",
  "sts:GetSessionToken"
],
"Resource": "*",
"Condition": {"BoolIfExists": {"aws:MultiFactorAuthPresent": "false"}}"#,
        ],
    ),
];

const TRUST: &[Source] = &[
    (
        "Principals in this account whose policies allow it",
        &[r#""Effect": "Allow",
"Principal": {"AWS": "arn:aws:iam::ACCOUNT:root"},
"Action": "sts:AssumeRole""#],
    ),
    (
        "The same, only with MFA",
        &[r#""Effect": "Allow",
"Principal": {"AWS": "arn:aws:iam::ACCOUNT:root"},
"Action": "sts:AssumeRole",
"Condition": {"Bool": {"aws:MultiFactorAuthPresent": "true"}}"#],
    ),
    (
        "A group at an identity provider",
        &[r#""Effect": "Allow",
"Principal": {"Federated": "arn:aws:iam::ACCOUNT:oidc-provider/idp.example.com"},
"Action": "sts:AssumeRoleWithWebIdentity",
"Condition": {"ForAnyValue:StringEquals": {"idp.example.com:groups": "my-group"}}"#],
    ),
];

const RESOURCE: &[Source] = &[
    (
        "Let a role read the secret",
        &[r#""Effect": "Allow",
"Principal": {"AWS": "arn:aws:iam::ACCOUNT:role/my-app"},
"Action": ["secretsmanager:GetSecretValue", "secretsmanager:DescribeSecret"],
"Resource": "*""#],
    ),
    (
        "Deny reads to everyone except one role",
        &[r#""Effect": "Deny",
"Principal": "*",
"Action": "secretsmanager:GetSecretValue",
"Resource": "*",
"Condition": {"ArnNotEquals": {"aws:PrincipalArn": "arn:aws:iam::ACCOUNT:role/my-app"}}"#],
    ),
];

const DELEGATE_TO_IAM: &str = r#""Effect": "Allow",
"Principal": {"AWS": "arn:aws:iam::ACCOUNT:root"},
"Action": "kms:*",
"Resource": "*""#;

const KEY: &[Source] = &[
    ("Let IAM policies control access", &[DELEGATE_TO_IAM]),
    (
        "Also let a role decrypt secrets",
        &[
            DELEGATE_TO_IAM,
            r#""Effect": "Allow",
"Principal": {"AWS": "arn:aws:iam::ACCOUNT:role/my-app"},
"Action": "kms:Decrypt",
"Resource": "*",
"Condition": {"StringEquals": {"kms:ViaService": "secretsmanager.REGION.amazonaws.com"}}"#,
        ],
    ),
];

pub(crate) struct Example {
    pub(crate) title: &'static str,
    pub(crate) text: String,
}

pub(super) fn for_editor(editor: &str, account: &str, region: &str) -> Vec<Example> {
    let sources = match editor {
        "trust" => TRUST,
        "resource" => RESOURCE,
        "key" => KEY,
        _ => IDENTITY,
    };
    let example = |&(title, statements): &Source| Example {
        title,
        text: document(statements).replace("ACCOUNT", account).replace("REGION", region),
    };
    sources.iter().map(example).collect()
}

fn document(statements: &[&str]) -> String {
    let indent = |fields: &&str| format!("    {{\n      {}\n    }}", fields.replace('\n', "\n      "));
    let statements: Vec<_> = statements.iter().map(indent).collect();
    format!("{{\n  \"Version\": \"2012-10-17\",\n  \"Statement\": [\n{}\n  ]\n}}", statements.join(",\n"))
}
