//! The lockout safety check for key policies.
//!
//! A key policy controls all access to its key: any action that it does not allow is denied to everyone, including the
//! account root. A new policy is therefore rejected if it would prevent the caller from calling `PutKeyPolicy` again.
//! Conditions are not evaluated, because their future values are unknown: a conditional statement counts as neither an
//! Allow nor a Deny.

use policy::{
    ActionPattern, Actions, Effect, Policy, PrincipalPattern, Principals, ResourcePattern, Resources, Statement,
};
use types::{ApiError, ErrorCode, Principal};

const LOCKS_OUT: &str = "The new key policy will not allow you to update the key policy in the future.";
const NEEDED: (&str, &str) = ("kms", "PutKeyPolicy");

/// Rejects a policy under which `principal` could not call `PutKeyPolicy` on `key_arn`. Conditional statements are
/// ignored.
///
/// # Errors
/// `MalformedPolicyDocument`, as in AWS.
pub(super) fn check_lockout(policy: &Policy, key_arn: &str, principal: &Principal) -> Result<(), ApiError> {
    let says = |effect| {
        let concerned = |statement: &&Statement| concerns(statement, key_arn, principal);
        policy.statements().iter().filter(concerned).any(|statement| statement.effect == effect)
    };
    if says(Effect::Allow) && !says(Effect::Deny) {
        return Ok(());
    }
    Err(ApiError::new(ErrorCode::MalformedPolicyDocument, LOCKS_OUT))
}

fn concerns(statement: &Statement, key_arn: &str, principal: &Principal) -> bool {
    let by = |pattern: &PrincipalPattern| match pattern {
        PrincipalPattern::Anyone => true,
        PrincipalPattern::Account(account) => principal.account() == Some(*account),
        PrincipalPattern::Arn(arn) => match principal {
            // The caller may assume the role again, in another session.
            Principal::Session(session) => *arn == session.role_arn() || *arn == principal.arn(),
            _ => *arn == principal.arn(),
        },
        PrincipalPattern::UniqueId(id) => principal.unique_id().is_some_and(|own| own.as_str() == id),
        PrincipalPattern::Service(_) | PrincipalPattern::Federated(_) => false,
    };
    let does = |pattern: &ActionPattern| {
        let (service, name) = NEEDED;
        pattern.service.as_deref().is_none_or(|known| known == service)
            && matches(&pattern.name.to_ascii_lowercase(), &name.to_ascii_lowercase())
    };
    // Policy variables cannot be resolved here, so they match nothing.
    let on = |pattern: &ResourcePattern| pattern.text == "*" || matches(&pattern.text, key_arn);
    let principals = match &statement.principals {
        Some(Principals::Are(patterns)) => patterns.iter().any(by),
        Some(Principals::AreNot(patterns)) => !patterns.iter().any(by),
        None => false,
    };
    let actions = match &statement.actions {
        Actions::Are(patterns) => patterns.iter().any(does),
        Actions::AreNot(patterns) => !patterns.iter().any(does),
    };
    let resources = match &statement.resources {
        Some(Resources::Are(patterns)) => patterns.iter().any(on),
        Some(Resources::AreNot(patterns)) => !patterns.iter().any(on),
        None => true,
    };
    principals && actions && resources && statement.conditions.is_empty()
}

/// Matches `text` against a pattern with `*` and `?` wildcards, in time bounded by the product of their lengths.
fn matches(pattern: &str, text: &str) -> bool {
    let (pattern, text) = (pattern.as_bytes(), text.as_bytes());
    let (mut at, mut read) = (0, 0);
    let mut star: Option<(usize, usize)> = None;
    while let Some(byte) = text.get(read) {
        match pattern.get(at) {
            Some(b'*') => {
                star = Some((at + 1, read));
                at += 1;
            }
            Some(wanted) if *wanted == b'?' || wanted == byte => {
                at += 1;
                read += 1;
            }
            _ => {
                let Some((behind, from)) = star else { return false };
                star = Some((behind, from + 1));
                at = behind;
                read = from + 1;
            }
        }
    }
    pattern.get(at..).is_some_and(|rest| rest.iter().all(|byte| *byte == b'*'))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use policy::Kind;
    use types::{IamPath, IdentityKind, RoleName, SessionName, SessionPrincipal, UniqueId};

    use super::*;

    const ARN: &str = "arn:aws:kms:us-east-1:123456789012:key/00000000-0000-4000-8000-000000000000";

    fn locks_out(statements: &str) -> bool {
        let text = format!(r#"{{"Version":"2012-10-17","Statement":[{statements}]}}"#);
        let policy = Policy::parse(&text, Kind::Resource).unwrap();
        check_lockout(&policy, ARN, &Principal::Root("123456789012".parse().unwrap())).is_err()
    }

    fn statement(effect: &str, principal: &str, action: &str, resource: &str, condition: &str) -> String {
        format!(
            r#"{{"Effect":"{effect}","Principal":{principal},"Action":"{action}","Resource":"{resource}"{condition}}}"#
        )
    }

    const ROOT: &str = r#"{"AWS":"arn:aws:iam::123456789012:root"}"#;

    #[test]
    fn put_key_policy_permission_avoids_lockout() {
        for (principal, action, resource) in [
            (ROOT, "kms:*", "*"),
            (r#"{"AWS":"123456789012"}"#, "kms:PutKeyPolicy", "*"),
            (r#""*""#, "kms:put*", ARN),
            (ROOT, "*", "arn:aws:kms:us-east-1:*:key/*"),
            (ROOT, "kms:P?tKeyPolicy", "*"),
        ] {
            assert!(
                !locks_out(&statement("Allow", principal, action, resource, "")),
                "{principal} {action} {resource}"
            );
        }
    }

    #[test]
    fn missing_permission_is_a_lockout() {
        let condition = r#","Condition":{"Bool":{"aws:SecureTransport":"true"}}"#;
        for (principal, action, resource, condition) in [
            (r#"{"AWS":"arn:aws:iam::210987654321:root"}"#, "kms:*", "*", ""),
            (r#"{"AWS":"arn:aws:iam::123456789012:role/app"}"#, "kms:*", "*", ""),
            (ROOT, "kms:Get*", "*", ""),
            (ROOT, "secretsmanager:*", "*", ""),
            (ROOT, "kms:*", "arn:aws:kms:us-east-1:123456789012:key/other", ""),
            (ROOT, "kms:*", "*", condition),
        ] {
            let alone = statement("Allow", principal, action, resource, condition);
            assert!(locks_out(&alone), "{alone}");
        }
        let allowed = statement("Allow", ROOT, "kms:*", "*", "");
        let denied = statement("Deny", r#""*""#, "kms:PutKeyPolicy", "*", "");
        assert!(locks_out(&format!("{allowed},{denied}")));
        let denied_sometimes = statement("Deny", r#""*""#, "kms:PutKeyPolicy", "*", condition);
        assert!(!locks_out(&format!("{allowed},{denied_sometimes}")));
    }

    #[test]
    fn role_matches_by_arn_and_id() {
        let role = UniqueId::new(IdentityKind::Role, [b'B'; 17]);
        let session = Principal::Session(Arc::new(SessionPrincipal {
            account: "123456789012".parse().unwrap(),
            role,
            role_path: IamPath::parse("/team/").unwrap(),
            role_name: RoleName::parse("app").unwrap(),
            session: SessionName::parse("pod-1").unwrap(),
            policies: Vec::new(),
        }));
        let puts = |by: &str| {
            let allowed = statement("Allow", &format!(r#"{{"AWS":"{by}"}}"#), "kms:*", "*", "");
            let text = format!(r#"{{"Version":"2012-10-17","Statement":[{allowed}]}}"#);
            check_lockout(&Policy::parse(&text, Kind::Resource).unwrap(), ARN, &session).is_ok()
        };
        assert!(puts("arn:aws:iam::123456789012:role/team/app"));
        assert!(puts("arn:aws:sts::123456789012:assumed-role/app/pod-1"));
        assert!(puts(role.as_str()));
        assert!(!puts("arn:aws:iam::123456789012:role/app"));
        assert!(!puts("arn:aws:iam::123456789012:user/app"));
    }

    #[test]
    fn wildcards_match_text_and_single_bytes() {
        for (pattern, text, fits) in [
            ("*", "", true),
            ("a*c", "abbc", true),
            ("a*c", "abbd", false),
            ("a*b*c", "aXbYbZc", true),
            ("a?c", "abc", true),
            ("a?c", "ac", false),
            ("", "a", false),
            ("abc", "abc", true),
            ("abc", "abcd", false),
            ("a**", "a", true),
        ] {
            assert_eq!(matches(pattern, text), fits, "{pattern} {text}");
        }
    }
}
