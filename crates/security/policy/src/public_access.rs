//! Detects policies that grant public access, which BlockPublicPolicy rejects.

use types::Steps;

use crate::analysis_limits::{COPY_STEPS, TooComplex, charge};
use crate::condition::{Condition, Family};
use crate::document::{Effect, Policy, Principals, Statement};
use crate::principal::PrincipalPattern;
use crate::value::network;

/// Lowercase keys that identify a request's origin or sender. A fixed value for any of them makes a statement
/// non-public. AWS documents such a list for S3 under "The meaning of public" and uses the same analysis for Secrets
/// Manager.
const NARROWING: [&str; 16] = [
    "aws:principalaccount",
    "aws:principalarn",
    "aws:principalorgid",
    "aws:principalorgpaths",
    "aws:sourceaccount",
    "aws:sourcearn",
    "aws:sourceip",
    "aws:sourceorgid",
    "aws:sourceorgpaths",
    "aws:sourceowner",
    "aws:sourcevpc",
    "aws:sourcevpce",
    "aws:userid",
    "aws:username",
    "aws:vpcsourceip",
    "sts:externalid",
];

/// A CIDR range with a prefix shorter than this counts as public.
const NARROW_BITS: u8 = 8;

impl Policy {
    /// Returns whether any statement allows access to everyone without a condition that restricts the callers.
    pub fn grants_public_access(&self, steps: &Steps) -> Result<bool, TooComplex> {
        charge(steps, self.statements.iter().map(Statement::size).sum(), COPY_STEPS)?;
        Ok(self.statements.iter().any(is_public))
    }
}

pub(crate) fn is_public(statement: &Statement) -> bool {
    let everybody = match &statement.principals {
        Some(Principals::Are(principals)) => principals.contains(&PrincipalPattern::Anyone),
        Some(Principals::AreNot(_)) => true,
        None => false,
    };
    statement.effect == Effect::Allow && everybody && !statement.conditions.iter().any(restricts_callers)
}

/// Returns whether a condition restricts the callers. To do so, it must fail when the key is absent, and its values
/// must not match everything.
fn restricts_callers(condition: &Condition) -> bool {
    let operator = condition.operator;
    let can_fail = !operator.negated && !operator.if_exists && operator.quantifier.is_none();
    let fixed = |value: &String| match operator.family {
        Family::String | Family::StringIgnoreCase => !value.contains("${"),
        Family::StringLike | Family::Arn => has_literal_prefix(&condition.key, value) && !value.contains("${"),
        Family::Ip => network(value).is_some_and(|network| network.prefix_len() >= NARROW_BITS),
        _ => false,
    };
    can_fail && NARROWING.contains(&condition.key.to_ascii_lowercase().as_str()) && condition.values.iter().all(fixed)
}

/// Returns whether a pattern has a sufficient literal prefix before its first wildcard. An ARN must be literal up to
/// and including the account, an account ID must be entirely literal, and other values need at least one alphanumeric
/// character.
fn has_literal_prefix(key: &str, value: &str) -> bool {
    let start = value.split(['*', '?']).next().unwrap_or_default();
    let key = key.to_ascii_lowercase();
    if start == value {
        return !value.is_empty();
    }
    if key.ends_with("account") {
        return false;
    }
    if key.ends_with("arn") {
        let mut parts = start.splitn(6, ':').skip(4);
        // The literal prefix extends past the account field, so the account ID is complete.
        return parts.next().is_some_and(|account| !account.is_empty()) && parts.next().is_some();
    }
    start.chars().any(char::is_alphanumeric)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::Kind;

    fn public(principal: &str, condition: &str) -> bool {
        let text = format!(
            r#"{{"Statement":{{"Effect":"Allow",{principal},"Action":"secretsmanager:GetSecretValue","Resource":"*"{condition}}}}}"#
        );
        Policy::parse(&text, Kind::Resource).unwrap().grants_public_access(&Steps::default()).unwrap()
    }

    #[test]
    fn every_form_of_wildcard_principal_is_public() {
        for principal in [
            r#""Principal":"*""#,
            r#""Principal":{"AWS":"*"}"#,
            r#""Principal":{"AWS":["123456789012","*"]}"#,
            r#""NotPrincipal":{"AWS":"123456789012"}"#,
        ] {
            assert!(public(principal, ""), "{principal}");
        }
        assert!(!public(r#""Principal":{"AWS":"123456789012"}"#, ""));
    }

    #[test]
    fn only_fixed_values_restrict_access() {
        let everybody = r#""Principal":"*""#;
        for narrow in [
            r#"{"StringEquals":{"aws:PrincipalOrgID":"o-1234567890"}}"#,
            r#"{"StringEquals":{"AWS:principalaccount":["123456789012"]}}"#,
            r#"{"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::123456789012:role/*"}}"#,
            r#"{"ArnLike":{"aws:SourceArn":"arn:aws:s3:::bucket"}}"#,
            r#"{"StringLike":{"aws:userid":"AROAAAAAAAAAAAAAAAAA1:*"}}"#,
            r#"{"StringLike":{"aws:PrincipalOrgID":"o-1234567890"}}"#,
            r#"{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}"#,
        ] {
            assert!(!public(everybody, &format!(r#","Condition":{narrow}"#)), "{narrow}");
        }
        for wide in [
            r#"{"StringEquals":{"secretsmanager:VersionStage":"AWSCURRENT"}}"#,
            r#"{"StringNotEquals":{"aws:PrincipalOrgID":"o-1234567890"}}"#,
            r#"{"StringEqualsIfExists":{"aws:PrincipalOrgID":"o-1234567890"}}"#,
            r#"{"ForAllValues:StringEquals":{"aws:PrincipalOrgID":"o-1234567890"}}"#,
            r#"{"StringLike":{"aws:PrincipalArn":"*"}}"#,
            r#"{"StringLike":{"aws:PrincipalArn":"arn:aws:iam::*:role/app"}}"#,
            r#"{"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::*:role/app"}}"#,
            r#"{"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::12345678901?:role/app"}}"#,
            r#"{"ArnLike":{"aws:SourceArn":"arn:aws:s3:::*"}}"#,
            r#"{"StringLike":{"aws:PrincipalAccount":"1*"}}"#,
            r#"{"StringLike":{"aws:userid":"*:session"}}"#,
            r#"{"IpAddress":{"aws:SourceIp":["10.0.0.0/8","0.0.0.0/0"]}}"#,
            r#"{"IpAddress":{"aws:SourceIp":["0.0.0.0/1","128.0.0.0/1"]}}"#,
            r#"{"IpAddress":{"aws:SourceIp":"2000::/3"}}"#,
            r#"{"StringEquals":{"aws:username":"${aws:username}"}}"#,
        ] {
            assert!(public(everybody, &format!(r#","Condition":{wide}"#)), "{wide}");
        }
    }

    #[test]
    fn deny_is_never_public() {
        let text = r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"*","Resource":"*"}}"#;
        assert!(!Policy::parse(text, Kind::Resource).unwrap().grants_public_access(&Steps::default()).unwrap());
    }
}
