use super::*;

const REST: &str =
    r#""Action":"secretsmanager:GetSecretValue","Resource":"arn:aws:secretsmanager:*:*:secret:prod/db-??????""#;

/// Returns the finding codes for a policy with one statement that has these fields.
fn codes(members: &str, kind: Kind) -> Vec<&'static str> {
    let text = format!(r#"{{"Version":"2012-10-17","Statement":{{{members}}}}}"#);
    let policy = Policy::parse(&text, kind).unwrap_or_else(|error| panic!("{error}: {text}"));
    lint(&Steps::default(), &policy, kind).into_iter().map(|lint| lint.code).collect()
}

#[test]
fn least_privilege_policy_has_no_findings() {
    let condition = r#","Condition":{"StringEquals":{"secretsmanager:VersionStage":"AWSCURRENT","aws:ResourceTag/team":"${aws:PrincipalTag/team}"}}"#;
    assert_eq!(codes(&format!(r#""Effect":"Allow",{REST}{condition}"#), Kind::Identity), [""; 0]);
    let principal = r#""Principal":{"AWS":"arn:aws:iam::111122223333:role/app"}"#;
    assert_eq!(codes(&format!(r#""Effect":"Allow",{principal},{REST}"#), Kind::Resource), [""; 0]);
}

#[test]
fn statement_problems_are_reported() {
    for (code, members) in [
        ("ALLOWS_EVERYTHING", r#""Effect":"Allow","Action":"*","Resource":"*""#),
        ("ALLOWS_A_WHOLE_SERVICE", r#""Effect":"Allow","Action":"secretsmanager:*","Resource":"*""#),
        ("ALLOWS_ESCALATION", r#""Effect":"Allow","Action":["iam:GetUser","iam:Put*"],"Resource":"*""#),
        ("ALLOW_WITH_NOT_ACTION", r#""Effect":"Allow","NotAction":"iam:*","Resource":"arn:aws:kms:*:*:key/*""#),
        ("UNKNOWN_ACTION", r#""Effect":"Deny","Action":"secretsmanager:GetSecret","Resource":"*""#),
        ("UNKNOWN_ACTION", r#""Effect":"Deny","Action":"kms:Re?ncrypt","Resource":"*""#),
        ("UNKNOWN_SERVICE", r#""Effect":"Deny","Action":"secretmanager:GetSecretValue","Resource":"*""#),
        ("UNKNOWN_SERVICE", r#""Effect":"Deny","Action":"Secrets-Manager:*","Resource":"*""#),
        ("SERVICE_NOT_HERE", r#""Effect":"Deny","Action":"s3:GetObject","Resource":"*""#),
        ("REDUNDANT_ACTION", r#""Effect":"Deny","Action":["kms:*","kms:Decrypt"],"Resource":"*""#),
        ("REDUNDANT_ACTION", r#""Effect":"Deny","Action":["kms:D*","kms:decrypt"],"Resource":"*""#),
        ("ALLOW_WITH_NOT_RESOURCE", r#""Effect":"Allow","Action":"kms:Decrypt","NotResource":"arn:aws:kms:*:*:key/a""#),
        ("WILDCARD_IN_SERVICE", r#""Effect":"Deny","Action":"kms:*","Resource":"arn:*:kms:*:*:key/a""#),
        (
            "SECRET_WITHOUT_SUFFIX",
            r#""Effect":"Allow","Action":"secretsmanager:GetSecretValue","Resource":"arn:aws:secretsmanager:*:*:secret:db""#,
        ),
        (
            "SECRET_PREFIX",
            r#""Effect":"Allow","Action":"secretsmanager:GetSecretValue","Resource":"arn:aws:secretsmanager:*:*:secret:db*""#,
        ),
        (
            "ACTION_WITHOUT_RESOURCE",
            r#""Effect":"Allow","Action":"secretsmanager:ListSecrets","Resource":"arn:aws:secretsmanager:*:*:secret:*-??????""#,
        ),
        (
            "UNKNOWN_VARIABLE",
            r#""Effect":"Allow","Action":"secretsmanager:GetSecretValue","Resource":"arn:aws:secretsmanager:*:*:secret:${username}/*""#,
        ),
    ] {
        assert_eq!(codes(members, Kind::Identity), [code], "{members}");
    }
}

#[test]
fn condition_problems_are_reported() {
    for (code, effect, condition) in [
        ("MFA_DENY_WITHOUT_IF_EXISTS", "Deny", r#"{"Bool":{"aws:multifactorauthpresent":"false"}}"#),
        ("MFA_ALLOW_WITH_IF_EXISTS", "Allow", r#"{"BoolIfExists":{"aws:MultiFactorAuthPresent":true}}"#),
        ("FOR_ALL_VALUES_WITHOUT_NULL", "Allow", r#"{"ForAllValues:StringEquals":{"aws:TagKeys":"a"}}"#),
        ("NEGATED_OPERATOR_WITHOUT_NULL", "Allow", r#"{"StringNotEquals":{"aws:ResourceTag/a":"b"}}"#),
        ("WILDCARD_IN_STRING_EQUALS", "Deny", r#"{"StringEquals":{"aws:ResourceTag/a":"b*"}}"#),
        ("NETWORK_IS_EVERYWHERE", "Deny", r#"{"NotIpAddress":{"aws:SourceIp":["10.0.0.0/8","::/0"]}}"#),
        ("MULTIVALUED_KEY_WITHOUT_SET_OPERATOR", "Deny", r#"{"StringEquals":{"AWS:tagkeys":"a"}}"#),
        ("SET_OPERATOR_WITH_SINGLE_VALUED_KEY", "Deny", r#"{"ForAnyValue:StringEquals":{"aws:userid":"a"}}"#),
        ("UNKNOWN_CONDITION_KEY", "Deny", r#"{"StringEquals":{"secretsmanager:VersionStag":"a"}}"#),
        ("CONDITION_KEY_NOT_OF_ACTION", "Deny", r#"{"Bool":{"secretsmanager:RotateImmediately":"true"}}"#),
    ] {
        let members = format!(r#""Effect":"{effect}",{REST},"Condition":{condition}"#);
        assert_eq!(codes(&members, Kind::Identity), [code], "{members}");
    }
}

#[test]
fn correct_conditions_have_no_findings() {
    for (effect, condition) in [
        ("Deny", r#"{"BoolIfExists":{"aws:MultiFactorAuthPresent":"false"}}"#),
        ("Allow", r#"{"Bool":{"aws:MultiFactorAuthPresent":"true"}}"#),
        ("Allow", r#"{"ForAllValues:StringEquals":{"aws:TagKeys":"a"},"Null":{"aws:tagkeys":"false"}}"#),
        ("Deny", r#"{"ForAllValues:StringEquals":{"aws:TagKeys":"a"}}"#),
        ("Allow", r#"{"StringNotEquals":{"aws:ResourceTag/a":"b"},"Null":{"aws:ResourceTag/a":false}}"#),
        ("Allow", r#"{"NotIpAddress":{"aws:SourceIp":"10.0.0.0/8"}}"#),
        ("Deny", r#"{"StringLike":{"aws:ResourceTag/a":"b*"}}"#),
        ("Deny", r#"{"StringEquals":{"aws:ResourceTag/a":"b${*}"}}"#),
        ("Deny", r#"{"StringEquals":{"SecretsManager:resourcetag/any thing":"b"}}"#),
        ("Deny", r#"{"ArnLike":{"secretsmanager:SecretId":"arn:aws:secretsmanager:*:*:secret:*"}}"#),
    ] {
        let members = format!(r#""Effect":"{effect}",{REST},"Condition":{condition}"#);
        assert_eq!(codes(&members, Kind::Identity), [""; 0], "{members}");
    }
}

#[test]
fn principal_problems_are_reported() {
    let secret = r#""Action":"secretsmanager:GetSecretValue","Resource":"*""#;
    for (codes_wanted, kind, members) in [
        (vec!["ALLOWS_EVERYBODY"], Kind::Resource, format!(r#""Effect":"Allow","Principal":"*",{secret}"#)),
        (vec![], Kind::Resource, format!(r#""Effect":"Deny","Principal":"*",{secret}"#)),
        (
            vec!["ALLOWS_EVERYBODY", "ALLOW_WITH_NOT_PRINCIPAL"],
            Kind::Resource,
            format!(r#""Effect":"Allow","NotPrincipal":{{"AWS":"111122223333"}},{secret}"#),
        ),
        (
            vec!["NOT_PRINCIPAL_WITH_ROLE"],
            Kind::Resource,
            format!(
                r#""Effect":"Deny","NotPrincipal":{{"AWS":["111122223333","arn:aws:iam::111122223333:role/a"]}},{secret}"#
            ),
        ),
        (
            vec!["NOT_PRINCIPAL_WITHOUT_ACCOUNT"],
            Kind::Resource,
            format!(r#""Effect":"Deny","NotPrincipal":{{"AWS":"arn:aws:iam::111122223333:user/a"}},{secret}"#),
        ),
        (
            vec!["SERVICE_WITHOUT_SOURCE"],
            Kind::Trust,
            r#""Effect":"Allow","Principal":{"Service":"lambda.amazonaws.com"},"Action":"sts:AssumeRole""#.to_owned(),
        ),
        (
            vec!["ACTION_NOT_OF_A_ROLE"],
            Kind::Trust,
            r#""Effect":"Allow","Principal":{"AWS":"111122223333"},"Action":"iam:GetUser""#.to_owned(),
        ),
    ] {
        assert_eq!(codes(&members, kind), codes_wanted, "{members}");
    }
}

#[test]
fn old_version_and_its_variables_are_reported() {
    let text = r#"{"Statement":[{"Effect":"Deny","Action":"kms:*","Resource":"*"},
{"Sid":"own","Effect":"Deny","Action":"kms:*","Resource":"arn:aws:kms:*:*:key/${aws:username}"}]}"#;
    let lints = lint(&Steps::default(), &Policy::parse(text, Kind::Identity).unwrap(), Kind::Identity);
    let shown: Vec<_> = lints.iter().map(|lint| (lint.code, lint.statement, lint.position.line)).collect();
    assert_eq!(shown, [("OLD_VERSION", None, 1), ("VARIABLE_IN_OLD_VERSION", Some(1), 2)]);
    assert_eq!(lints[1].sid.as_deref(), Some("own"));
}

#[test]
fn secrets_manager_keys_match_aws() {
    let table: serde_json::Value = serde_json::from_str(include_str!("condition-keys.json")).unwrap();
    let conditions = table["conditions"].as_object().unwrap();
    for (action, of_it) in table["actions"].as_object().unwrap() {
        assert!(catalog::actions("secretsmanager").unwrap().contains(&action.as_str()), "{action}");
        let keys: Vec<&str> = of_it["keys"].as_array().unwrap().iter().map(|key| key.as_str().unwrap()).collect();
        for key in conditions.keys() {
            let Some(name) = catalog::secrets_manager_key_name(key) else { continue };
            assert_eq!(catalog::action_has_key(action, name), keys.contains(&key.as_str()), "{action} {key}");
            assert_eq!(catalog::is_multivalued(key), conditions[key] == "ArrayOfString", "{key}");
        }
    }
}

#[test]
fn deny_on_a_stage_is_reported_if_a_version_id_avoids_it() {
    let deny = |operator: &str, key: &str, value: &str| {
        format!(r#"{{"Effect":"Deny",{REST},"Condition":{{"{operator}":{{"secretsmanager:{key}":"{value}"}}}}}}"#)
    };
    let is_reported = |statements: &str| {
        let policy = Policy::parse(&format!(r#"{{"Statement":[{statements}]}}"#), Kind::Identity).unwrap();
        lint(&Steps::default(), &policy, Kind::Identity)
            .iter()
            .any(|lint| lint.code == "STAGE_DENY_AVOIDED_BY_VERSION_ID")
    };
    for operator in ["StringEquals", "StringLike", "ForAnyValue:StringEquals", "ForAnyValue:StringNotEquals"] {
        assert!(is_reported(&deny(operator, "VersionStage", "AWSPREVIOUS")), "{operator}");
    }
    for operator in ["StringNotEquals", "StringEqualsIfExists"] {
        assert!(!is_reported(&deny(operator, "VersionStage", "AWSCURRENT")), "{operator}");
    }
    let previous = deny("StringEquals", "VersionStage", "AWSPREVIOUS");
    assert!(!is_reported(&previous.replace("GetSecretValue", "UpdateSecretVersionStage")));
    assert!(!is_reported(&format!("{previous},{}", deny("Null", "VersionId", "false"))));
}
