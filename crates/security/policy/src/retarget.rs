//! Rewrites a resource policy for a secret with a different ARN.
//!
//! A recovered secret has a new ARN suffix, and a copy also has a new name. A `Deny` on the old ARN would silently stop
//! applying, so each ARN pattern is rewritten to match the new ARN if and only if it matched the old one.

use serde_json::Value;

use crate::{Action, Context, Kind, Layers, Named, Policy, Subject, SubjectKind, evaluate};

const SECRET_ID: &str = "secretsmanager:SecretId";

/// The policy would not mean the same for a secret with another name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the resource policy depends on the secret's name in a way that cannot be transferred to another name")]
pub struct Untransferable;

/// The old and the new ARN.
#[derive(Clone, Copy, Debug)]
pub struct Move<'a> {
    pub from: &'a str,
    pub to: &'a str,
    /// False if only the suffix differs.
    pub renames: bool,
}

/// Returns the policy for the new ARN. A policy that needs no change is returned byte for byte.
///
/// # Errors
/// Fails if the secret is renamed and a pattern contains a policy variable or is not an ARN.
pub fn retarget(text: &str, arns: Move<'_>) -> Result<String, Untransferable> {
    let before: Value = serde_json::from_str(text).map_err(|_| Untransferable)?;
    let mut after = before.clone();
    for statement in after.get_mut("Statement").into_iter().flat_map(each).filter_map(Value::as_object_mut) {
        for (element, value) in statement {
            match element.as_str() {
                "Resource" | "NotResource" => rewrite(value, arns)?,
                "Condition" => secret_ids(value).try_for_each(|value| rewrite(value, arns))?,
                _ => {}
            }
        }
    }
    Ok(if after == before { text.to_owned() } else { after.to_string() })
}

/// Returns the elements of an array, or a single value as a one-element slice.
fn each(value: &mut Value) -> &mut [Value] {
    match value {
        Value::Array(values) => values,
        value => std::slice::from_mut(value),
    }
}

/// Returns the values that a `Condition` element compares with the secret's ARN.
fn secret_ids(condition: &mut Value) -> impl Iterator<Item = &mut Value> {
    let operators = condition.as_object_mut().into_iter().flat_map(|operators| operators.iter_mut());
    let compared = operators.filter(|(operator, _)| *operator != "Null").filter_map(|(_, keys)| keys.as_object_mut());
    compared.flatten().filter(|(key, _)| key.eq_ignore_ascii_case(SECRET_ID)).map(|(_, value)| value)
}

fn rewrite(patterns: &mut Value, arns: Move<'_>) -> Result<(), Untransferable> {
    for pattern in each(patterns) {
        match pattern.as_str().and_then(|pattern| matches(pattern, [arns.from, arns.to])) {
            Some([true, false]) => *pattern = arns.to.into(),
            Some([false, true]) => *pattern = arns.from.into(),
            None if arns.renames => return Err(Untransferable),
            Some(_) | None => {}
        }
    }
    Ok(())
}

/// Evaluates a pattern against both ARNs. Returns `None` if the result depends on the request.
fn matches(pattern: &str, arns: [&str; 2]) -> Option<[bool; 2]> {
    if pattern.contains("${") {
        return None;
    }
    let text = serde_json::json!({ "Statement": { "Effect": "Allow", "Action": "*", "Resource": pattern } });
    let policy = Policy::parse(&text.to_string(), Kind::Identity).ok()?;
    let layers = Layers { identity: &[Named { name: "pattern", policy: &policy }], ..Layers::default() };
    let arn = "arn:aws:iam::123456789012:user/anyone";
    let subject = Subject { account: "123456789012".parse().ok(), arn, kind: SubjectKind::User { id: None } };
    let action = Action::GetSecretValue.name();
    Some(arns.map(|arn| evaluate(&subject, action, Some(arn), &Context::new(), &layers).is_allowed()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const OLD: &str = "arn:aws:secretsmanager:us-east-1:123456789012:secret:prod/db-AAAAAA";
    const NEW: &str = "arn:aws:secretsmanager:us-east-1:123456789012:secret:copy-BBBBBB";
    const RENAME: Move<'_> = Move { from: OLD, to: NEW, renames: true };

    fn policy(element: &str, value: Value) -> String {
        json!({ "Statement": [{ "Effect": "Deny", "Principal": "*", "Action": "*", element: value }] }).to_string()
    }

    #[test]
    fn patterns_keep_their_result() {
        for (before, after) in [
            ("*", "*"),
            (OLD, NEW),
            ("arn:aws:secretsmanager:*:*:secret:prod/*", NEW),
            ("arn:aws:secretsmanager:*:*:secret:copy-*", OLD),
            ("arn:aws:secretsmanager:*:*:secret:other-*", "arn:aws:secretsmanager:*:*:secret:other-*"),
        ] {
            for element in ["Resource", "NotResource"] {
                let moved = retarget(&policy(element, json!([before])), RENAME).unwrap();
                assert_eq!(moved, policy(element, json!([after])));
            }
            let condition = |arn| policy("Condition", json!({ "ArnLike": { "secretsmanager:secretid": arn } }));
            assert_eq!(retarget(&condition(before), RENAME).unwrap(), condition(after));
        }
    }

    #[test]
    fn pattern_with_variable_cannot_be_renamed() {
        let text = policy("Resource", json!("arn:aws:secretsmanager:*:*:secret:${aws:username}/*"));
        assert_eq!(retarget(&text, RENAME), Err(Untransferable));
        assert_eq!(retarget(&text, Move { renames: false, ..RENAME }).unwrap(), text);
    }
}
