use serde_json::{Value, json};

use super::*;
use crate::shared_issuers::GITHUB;
use crate::{Kind, lint};

const KUBERNETES: &str = "kubernetes.default.svc";

fn federated(issuer: &str) -> Value {
    json!({"Federated": format!("arn:aws:iam::123456789012:oidc-provider/{issuer}")})
}

/// An Allow for the issuer. `@` at the start of a key in `condition` stands for `ISSUER:`.
fn allow(issuer: &str, condition: &str) -> Value {
    let mut statement =
        json!({"Effect": "Allow", "Principal": federated(issuer), "Action": "sts:AssumeRoleWithWebIdentity"});
    if !condition.is_empty() {
        statement["Condition"] = serde_json::from_str(&condition.replace("\"@", &format!("\"{issuer}:"))).unwrap();
    }
    statement
}

fn with(mut statement: Value, remove: &str, field: &str, value: Value) -> Value {
    statement.as_object_mut().unwrap().remove(remove);
    statement[field] = value;
    statement
}

fn parse(statements: &Value, kind: Kind) -> Policy {
    let text = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
    Policy::parse(&text, kind).unwrap_or_else(|error| panic!("{error}: {text}"))
}

fn is_open(statements: &Value) -> bool {
    parse(statements, Kind::Trust).open_trust(&Steps::default(), &[("ci.example", GITHUB)]).unwrap().is_some()
}

fn has_finding(statement: &Value, kind: Kind, code: &str) -> bool {
    lint(&Steps::default(), &parse(statement, kind), kind).iter().any(|finding| finding.code == code)
}

#[test]
fn subject_pattern_must_name_an_owner() {
    let like = |pattern: &str| allow(GITHUB, &json!({"StringLike": {"@sub": pattern}}).to_string());
    for open in [
        "*",
        "?*",
        "r*",
        "repo:*",
        "repo:*/*",
        "repo:?*/app:*",
        "repo:corp*",
        "repo:c?rp/*",
        "*corp/*",
        "repo:*@42/*",
        "repo:*:ref:refs/heads/main",
        "repo:${token.actions.githubusercontent.com:repository}:*",
        "repository_owner:corp*",
        "environment:production",
        "pull_request",
    ] {
        assert!(is_open(&like(open)), "{open}");
    }
    for pinned in [
        "repo:corp/*",
        "repo:corp/app:ref:refs/heads/main",
        "repo:corp@42/app@7:*",
        "repo:corp@*/*",
        "repository_owner_id:42:*",
        "environment:production:repository_owner:corp",
        "job_workflow_ref:corp/ci/*",
        "disabled",
    ] {
        assert!(!is_open(&like(pinned)), "{pinned}");
    }
}

#[test]
fn conditions_that_anyone_can_meet_are_ignored() {
    for condition in [
        "",
        r#"{"StringEquals":{"@aud":"sts.amazonaws.com"}}"#,
        r#"{"StringEquals":{"@ref":"refs/heads/main","@environment":"prod","@actor":"ann"}}"#,
        r#"{"StringLike":{"@sub":["repo:corp/*","repo:*"]}}"#,
        r#"{"StringNotLike":{"@sub":"repo:corp/*"}}"#,
        r#"{"ForAnyValue:StringNotEquals":{"@repository_owner":"corp"}}"#,
        r#"{"StringEqualsIfExists":{"@enterprise":"corp"}}"#,
        r#"{"ForAllValues:StringEquals":{"@enterprise":"corp"}}"#,
        r#"{"StringEqualsIfExists":{"@enterprise":"corp"},"Null":{"@enterprise":["true","false"]}}"#,
        r#"{"Null":{"@sub":"false"}}"#,
        r#"{"NumericGreaterThan":{"@repository_id":"1"}}"#,
        r#"{"StringLike":{"@repository":"*/app"}}"#,
        r#"{"StringLike":{"@repository_id":"7*"}}"#,
        r#"{"StringLikeIfExists":{"other.example:sub":"repo:corp/*"}}"#,
    ] {
        assert!(is_open(&allow(GITHUB, condition)), "{condition}");
    }
}

#[test]
fn other_claims_can_pin_the_owner() {
    for condition in [
        r#"{"StringEquals":{"@repository_owner_id":["42","43"]}}"#,
        r#"{"NumericEquals":{"@repository_id":74}}"#,
        r#"{"StringEqualsIgnoreCase":{"@Repository_Owner":"Corp"}}"#,
        r#"{"StringLike":{"@repository":"corp/*","@sub":"*"}}"#,
        r#"{"StringLike":{"@job_workflow_ref":"corp/ci/.github/workflows/*"}}"#,
        r#"{"ForAllValues:StringLike":{"@sub":"repo:corp/*"}}"#,
        r#"{"StringEqualsIfExists":{"@enterprise":"corp"},"Null":{"@enterprise":"false"}}"#,
    ] {
        assert!(!is_open(&allow(GITHUB, condition)), "{condition}");
    }
}

#[test]
fn every_statement_that_admits_github_is_checked() {
    let open = allow(GITHUB, "");
    let pinned = allow(GITHUB, r#"{"StringLike":{"@sub":"repo:corp/*"}}"#);
    let action = |field, value: &str| with(open.clone(), "Action", field, json!(value));
    let principal = |field, value| with(open.clone(), "Principal", field, value);
    let in_account = json!({"StringEquals": {"aws:PrincipalAccount": "123456789012"}});
    for (expected, statements) in [
        (true, json!([pinned, open])),
        (true, action("Action", "*")),
        (true, action("Action", "STS:assumerole*")),
        (true, action("NotAction", "sts:AssumeRole")),
        (true, principal("Principal", json!("*"))),
        (true, principal("Principal", json!({"AWS": "*"}))),
        (true, principal("Principal", json!({"Federated": [KUBERNETES, GITHUB]}))),
        (true, allow("Token.Actions.GitHubUserContent.com.:443/", "")),
        (true, allow("ci.example", "")),
        (false, json!([pinned, action("Action", "sts:TagSession")])),
        (false, action("NotAction", "sts:AssumeRoleWith*")),
        (false, with(open.clone(), "Effect", "Effect", json!("Deny"))),
        (false, with(principal("Principal", json!("*")), "Condition", "Condition", in_account)),
        (false, allow("token.actions.githubusercontent.com/corp", "")),
        (false, allow(KUBERNETES, "")),
    ] {
        assert_eq!(is_open(&statements), expected, "{statements}");
    }
}

#[test]
fn every_shared_issuer_needs_an_owner() {
    for shared in SHARED_ISSUERS {
        for condition in ["", r#"{"StringLike":{"@sub":"*"}}"#, r#"{"StringLike":{"@aud":"https://*"}}"#] {
            assert!(is_open(&allow(shared.url, condition)), "{} {condition}", shared.url);
        }
    }
    for (expected, issuer, condition) in [
        (true, "gitlab.com", r#"{"StringEquals":{"@aud":"sts.amazonaws.com"}}"#),
        (true, "GitLab.com.:443/", r#"{"StringEquals":{"@ref":"main"}}"#),
        (true, "gitlab.com", r#"{"StringLike":{"@namespace_path":"acme*"}}"#),
        (true, "accounts.google.com", r#"{"StringLike":{"@email":"ann@*"}}"#),
        (false, "gitlab.com", r#"{"StringEquals":{"@namespace_id":"42"}}"#),
        (false, "gitlab.com", r#"{"ForAnyValue:StringEquals":{"@groups":"acme/ops"}}"#),
        (false, "accounts.google.com", r#"{"StringEquals":{"@hd":"acme.example"}}"#),
        (false, "oidc.vercel.com", r#"{"StringEquals":{"@aud":"https://vercel.com/acme"}}"#),
        (false, "oidc.vercel.com/acme", ""),
    ] {
        assert_eq!(is_open(&allow(issuer, condition)), expected, "{issuer} {condition}");
    }
    let audience = allow("gitlab.com", r#"{"StringEquals":{"@aud":"sts.amazonaws.com"}}"#);
    assert!(is_open(&with(audience, "Principal", "Principal", json!("*"))));
}

#[test]
fn lint_warns_about_open_issuers() {
    assert!(has_finding(&allow(GITHUB, ""), Kind::Trust, "ALLOWS_EVERY_GITHUB_REPOSITORY"));
    for (expected, condition) in [
        (true, ""),
        (true, r#"{"StringEquals":{"@aud":"sts.amazonaws.com"}}"#),
        (true, r#"{"StringLike":{"@sub":"system:serviceaccount:*"}}"#),
        (true, r#"{"StringLike":{"@email":"*"}}"#),
        (true, r#"{"StringNotEquals":{"@sub":"eve"}}"#),
        (true, r#"{"ForAllValues:StringEquals":{"@groups":"ops"}}"#),
        (false, r#"{"StringLike":{"@sub":"system:serviceaccount:shop:*"}}"#),
        (false, r#"{"StringEquals":{"@kubernetes.io/namespace":"shop"}}"#),
        (false, r#"{"ForAnyValue:StringEquals":{"@groups":"ops"}}"#),
        (false, r#"{"Bool":{"sts:RoleAuthorizedByIdp":"true"}}"#),
    ] {
        let found = has_finding(&allow(KUBERNETES, condition), Kind::Trust, "ALLOWS_EVERY_SUBJECT");
        assert_eq!(found, expected, "{condition}");
    }
}

#[test]
fn wildcard_subject_must_name_its_owner() {
    for (is_wide, issuer, subject) in [
        (true, "gitlab.com", "project_path:*"),
        (true, "gitlab.com", "project_path:acme*"),
        (true, "gitlab.com", "project_path:*/shop:ref_type:branch:ref:main"),
        (true, "gitlab.com", "*:ref:main"),
        (true, "gitlab.example.com", "project_path:acme*"),
        (true, "gitlab.com", "ref_type:branch:*"),
        (true, "gitlab.example.com", "project_id:*"),
        (true, "gitlab.example.com", "project_id:4711*"),
        (true, "gitlab.example.com", "job_project_i*"),
        (true, "idp.example", "tenant:acme*"),
        (true, "idp.example", "spiffe://corp*"),
        (false, "idp.example", "spiffe://corp/*"),
        (false, "gitlab.com", "project_id:4711:ref_type:branch:ref:*"),
        (true, "app.terraform.io", "organization:acme*"),
        (true, "accounts.google.com", "1079*"),
        (true, "k8s.example", "system:serviceaccount:*"),
        (false, "gitlab.com", "project_path:acme/*"),
        (false, "app.terraform.io", "organization:acme:project:*"),
        (false, "accounts.google.com", "107978799123456789"),
        (false, "k8s.example", "system:serviceaccount:team-*:app"),
        (false, "idp.example", "build-*"),
    ] {
        assert_eq!(is_wide_subject(issuer, subject), is_wide, "{issuer} {subject}");
        let condition = format!(r#"{{"StringLike":{{"@sub":"{subject}"}}}}"#);
        assert_eq!(has_finding(&allow(issuer, &condition), Kind::Trust, "ALLOWS_EVERY_SUBJECT"), is_wide, "{subject}");
    }
}

#[test]
fn lint_reports_keys_that_are_never_present() {
    for (key, in_trust_policy, in_identity_policy) in [
        ("idp.example:sub", false, false),
        ("idp.example:actor", false, true),
        ("idp.example:amr", false, true),
        ("idp.example:cognito:groups", false, true),
        ("idp.example:kubernetes.io:namespace", true, true),
        ("https://idp.example:sub", true, true),
        ("other.example:sub", true, false),
        ("aws:RequestTag/team", false, false),
        ("aws:PrincipalTag/team", true, false),
        ("aws:SourceVpc", true, true),
        ("iam:ResourceTag/team", true, true),
        ("kms:EncryptionContext:a.b", true, false),
    ] {
        let condition = json!({"StringEquals": {key: "x"}});
        let trust = allow("idp.example", &condition.to_string());
        let identity = json!({"Effect": "Deny", "Action": "*", "Resource": "*", "Condition": condition});
        assert_eq!(has_finding(&trust, Kind::Trust, "CONDITION_KEY_NEVER_PRESENT"), in_trust_policy, "{key}");
        assert_eq!(has_finding(&identity, Kind::Identity, "CONDITION_KEY_NEVER_PRESENT"), in_identity_policy, "{key}");
    }
}

#[test]
fn issuers_cannot_spell_built_in_keys() {
    assert!(["aws", "STS", "aws:PrincipalTag/x", "kms:EncryptionContext"].into_iter().all(is_reserved_issuer));
    assert!(!["aws.example", "sts:8443", "iam/realms/corp", "dex"].into_iter().any(is_reserved_issuer));
}
