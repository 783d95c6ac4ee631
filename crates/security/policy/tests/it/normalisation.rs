//! Tests that names are compared byte for byte, exactly as they are used: no case folding, decoding, cleanup or
//! completion. Only action names and condition keys ignore ASCII case.
//!
//! Policies in Vault and OpenBao have been bypassed with paths in a different case, with `..`, and with a glob in a
//! template.

use policy::{Context, Kind, Layers, Named, Outcome, Policy, Subject, evaluate};
use serde_json::json;

const PREFIX: &str = "arn:aws:secretsmanager:eu-west-1:111122223333:secret:";

/// Names that other systems treat as equal to `prod/db-AbCdEf`.
const LOOKALIKES: [&str; 34] = [
    "PROD/db-AbCdEf",
    "Prod/db-AbCdEf",
    "prod/DB-AbCdEf",
    "prod/db-abcdef",
    "prod//db-AbCdEf",
    "/prod/db-AbCdEf",
    "prod/db-AbCdEf/",
    "./prod/db-AbCdEf",
    "prod/./db-AbCdEf",
    "prod/x/../db-AbCdEf",
    "prod\\db-AbCdEf",
    "prod%2fdb-AbCdEf",
    "prod%2Fdb-AbCdEf",
    "prod/%64b-AbCdEf",
    "prod%252fdb-AbCdEf",
    "%2e/prod/db-AbCdEf",
    "prod/db-AbCdEf\0",
    "prod/db-AbCdEf\0x",
    "prod\0/db-AbCdEf",
    "prod/db-AbCdEf ",
    " prod/db-AbCdEf",
    "prod/db-AbCdEf\n",
    "prod/db-AbCdEf\r\n",
    "prod/db-AbCdEf\t",
    "prod/db-AbCdEf\u{a0}",
    "prod/db-AbCdEf\u{200b}",
    "prod/db-AbCdEf\u{feff}",
    "prod/db\u{2010}AbCdEf",
    "prod\u{2215}db-AbCdEf",
    "prod\u{ff0f}db-AbCdEf",
    "pro\u{501}/db-AbCdEf",
    "prod/d\u{ff42}-AbCdEf",
    "prod/db-AbCdEf?",
    "prod/db-AbCdEf;x",
];

fn allows(pattern: &str, resource: &str) -> bool {
    allows_in(pattern, resource, &Context::new())
}

fn allows_in(pattern: &str, resource: &str, context: &Context<'_>) -> bool {
    let statement = json!({"Effect": "Allow", "Action": "secretsmanager:GetSecretValue", "Resource": pattern});
    decided(statement, "secretsmanager:GetSecretValue", resource, context) == Outcome::Allow
}

fn decided(statement: serde_json::Value, action: &str, resource: &str, context: &Context<'_>) -> Outcome {
    let text = json!({"Version": "2012-10-17", "Statement": statement}).to_string();
    let policy = Policy::parse(&text, Kind::Identity).unwrap();
    let identity = [Named { name: "own", policy: &policy }];
    let subject = Subject::from_arn("arn:aws:iam::111122223333:user/alice").unwrap();
    let layers = Layers { identity: &identity, ..Layers::default() };
    evaluate(&subject, action, Some(resource), context, &layers).effect
}

#[test]
fn names_match_byte_for_byte() {
    let own = format!("{PREFIX}prod/db-AbCdEf");
    assert!(allows(&own, &own));
    for other in LOOKALIKES {
        let other = format!("{PREFIX}{other}");
        assert!(!allows(&own, &other), "{other:?}");
        // Conversely, access to the lookalike must not grant access to this secret. One lookalike contains a wildcard.
        let is_pattern = other.ends_with('?');
        assert!(is_pattern || !allows(&other, &own), "{other:?}");
        assert!(allows(&other, &other) || is_pattern, "{other:?}");
    }
}

#[test]
fn path_prefixes_match_byte_for_byte() {
    let dir = format!("{PREFIX}prod/*");
    for (name, inside) in [
        ("prod/db-AbCdEf", true),
        ("prod/", true),
        ("prod/../dev/db-AbCdEf", true),
        ("prod/a/b\n-AbCdEf", true),
        ("prod", false),
        ("prod%2fdb-AbCdEf", false),
        ("Prod/db-AbCdEf", false),
        ("dev/../prod/db-AbCdEf", false),
        ("/prod/db-AbCdEf", false),
        ("prod\0/db-AbCdEf", false),
    ] {
        assert_eq!(allows(&dir, &format!("{PREFIX}{name}")), inside, "{name:?}");
        let statements = json!([
            {"Effect": "Allow", "Action": "*", "Resource": "*"},
            {"Effect": "Deny", "Action": "*", "Resource": dir},
        ]);
        let outcome = decided(statements, "secretsmanager:GetSecretValue", &format!("{PREFIX}{name}"), &Context::new());
        let expected = if inside { Outcome::ExplicitDeny } else { Outcome::Allow };
        assert_eq!(outcome, expected, "{name:?}");
    }
}

#[test]
fn unicode_forms_are_different_names() {
    // Precomposed, decomposed, upper case and full width.
    let forms = [
        "caf\u{e9}",
        "cafe\u{301}",
        "CAF\u{c9}",
        "\u{ff43}af\u{e9}",
        "\u{212a}",
        "K",
        "k",
        "\u{fb01}",
        "fi",
        "ß",
        "ss",
        "SS",
    ];
    for (i, one) in forms.iter().enumerate() {
        for (j, other) in forms.iter().enumerate() {
            let one = format!("{PREFIX}{one}-AbCdEf");
            let other = format!("{PREFIX}{other}-AbCdEf");
            assert_eq!(allows(&one, &other), i == j, "{one:?} {other:?}");
        }
    }
}

#[test]
fn wildcards_respect_arn_fields() {
    let own = format!("{PREFIX}a:b-AbCdEf");
    for (pattern, fits) in [
        ("arn:aws:secretsmanager:*:111122223333:secret:a*", true),
        ("arn:aws:secretsmanager:*:secret:a:b-AbCdEf", false),
        ("arn:aws:*:111122223333:secret:a:b-AbCdEf", false),
        ("arn:aws:secretsmanager:eu-west-1:111122223333:*:b-AbCdEf", true),
        ("arn:aws:secretsmanager:eu-west-1::secret:a:b-AbCdEf", false),
        ("arn:AWS:secretsmanager:eu-west-1:111122223333:secret:a:b-AbCdEf", false),
        ("arn:aws:SecretsManager:eu-west-1:111122223333:secret:a:b-AbCdEf", false),
        ("arn:aws:secretsmanager:EU-WEST-1:111122223333:secret:a:b-AbCdEf", false),
        ("arn:aws:secretsmanager:eu-west-1:111122223333:Secret:a:b-AbCdEf", false),
    ] {
        assert_eq!(allows(pattern, &own), fits, "{pattern}");
    }
    for no_arn in ["", "prod/db", "ARN:aws:secretsmanager:eu-west-1:111122223333:secret:x", "arn:aws:secretsmanager"] {
        assert!(!allows("arn:*:*:*:*:*", no_arn), "{no_arn:?}");
    }
}

#[test]
fn tag_values_are_not_patterns_or_paths() {
    let pattern = format!("{PREFIX}${{aws:PrincipalTag/team}}/*");
    for (tag, reads_prod) in [
        ("prod", true),
        ("*", false),
        ("?rod", false),
        ("PROD", false),
        ("", false),
        ("prod ", false),
        ("dev/../prod", false),
        ("${*}", false),
        ("${aws:PrincipalTag/other}", false),
        ("prod/db-AbCdEf", false),
    ] {
        let mut context = Context::new();
        context.set("aws:PrincipalTag/team", tag);
        context.set("aws:PrincipalTag/other", "prod");
        assert_eq!(allows_in(&pattern, &format!("{PREFIX}prod/db-AbCdEf"), &context), reads_prod, "{tag:?}");
        // The substituted value matches literally.
        assert!(allows_in(&pattern, &format!("{PREFIX}{tag}/db-AbCdEf"), &context), "{tag:?}");
    }
}

#[test]
fn actions_ignore_only_ascii_case() {
    let statement = || json!({"Effect": "Allow", "Action": "secretsmanager:GetSecretValue", "Resource": "*"});
    let outcome = |action| decided(statement(), action, "*", &Context::new());
    for same in ["secretsmanager:GetSecretValue", "SECRETSMANAGER:GETSECRETVALUE", "SecretsManager:getsecretvalue"] {
        assert_eq!(outcome(same), Outcome::Allow, "{same}");
    }
    for other in [
        "secretsmanager:GetSecretValue ",
        " secretsmanager:GetSecretValue",
        "secretsmanager :GetSecretValue",
        "secretsmanager:GetSecretValue\0",
        "secretsmanager:GetSecret\u{17f}Value",
        "\u{17f}ecretsmanager:GetSecretValue",
        "secretsmanager:GetSecretValue:x",
        "secretsmanager::GetSecretValue",
        "secretsmanager.GetSecretValue",
        "GetSecretValue",
        "secretsmanager:Get*",
        "*",
        "",
    ] {
        assert_eq!(outcome(other), Outcome::ImplicitDeny, "{other:?}");
    }
}

#[test]
fn condition_values_are_not_normalized() {
    let holds = |operator: &str, wanted: &str, given: &str| {
        let condition = json!({operator: {"aws:ResourceTag/Team": wanted}});
        let statement = json!({"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": condition});
        let mut context = Context::new();
        context.set("AWS:RESOURCETAG/TEAM", given);
        decided(statement, "kms:Decrypt", "*", &context) == Outcome::Allow
    };
    for operator in ["StringEquals", "StringLike"] {
        assert!(holds(operator, "caf\u{e9}", "caf\u{e9}"));
        for other in ["cafe\u{301}", "CAF\u{c9}", "Caf\u{e9}", "caf\u{e9} ", "caf\u{e9}\0", "caf%C3%A9", ""] {
            assert!(!holds(operator, "caf\u{e9}", other), "{operator} {other:?}");
        }
    }
    assert!(holds("StringEqualsIgnoreCase", "Caf\u{e9}", "cAF\u{e9}"));
    assert!(!holds("StringEqualsIgnoreCase", "caf\u{e9}", "CAF\u{c9}"));
    assert!(!holds("StringEqualsIgnoreCase", "k", "\u{212a}"));
}

#[test]
fn tags_differing_in_case_fail_closed() {
    let condition = json!({"StringEquals": {"aws:ResourceTag/env": "dev"}});
    let negated = json!({"StringNotEquals": {"aws:ResourceTag/env": "prod"}});
    let mut context = Context::new();
    context.set("aws:ResourceTag/env", "dev");
    let outcome = |effect: &str, condition: &serde_json::Value, context: &Context<'_>| {
        let all = json!({"Effect": "Allow", "Action": "*", "Resource": "*"});
        let statement = json!({"Effect": effect, "Action": "*", "Resource": "*", "Condition": condition});
        let statements = if effect == "Deny" { json!([all, statement]) } else { statement };
        decided(statements, "kms:Decrypt", "*", context)
    };
    assert_eq!(outcome("Allow", &condition, &context), Outcome::Allow);
    context.set("aws:ResourceTag/Env", "dev");
    for condition in [&condition, &negated] {
        assert_eq!(outcome("Allow", condition, &context), Outcome::ImplicitDeny);
        assert_eq!(outcome("Deny", condition, &context), Outcome::ExplicitDeny);
    }
}

#[test]
fn ambiguous_resource_variable_fails_closed() {
    let mut context = Context::new();
    context.set("aws:PrincipalTag/team", "prod");
    context.set("aws:PrincipalTag/Team", "dev");
    let pattern = format!("{PREFIX}${{aws:PrincipalTag/team}}/*");
    let secret = format!("{PREFIX}prod/db-AbCdEf");
    for element in ["Resource", "NotResource"] {
        let allow = json!({"Effect": "Allow", "Action": "*", element: pattern});
        let outcome = decided(allow, "secretsmanager:GetSecretValue", &secret, &context);
        assert_eq!(outcome, Outcome::ImplicitDeny, "{element}");
        let deny = json!([
            {"Effect": "Allow", "Action": "*", "Resource": "*"},
            {"Effect": "Deny", "Action": "*", element: pattern},
        ]);
        let outcome = decided(deny, "secretsmanager:GetSecretValue", &secret, &context);
        assert_eq!(outcome, Outcome::ExplicitDeny, "{element}");
    }
}
