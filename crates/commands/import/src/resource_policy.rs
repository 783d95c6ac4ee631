//! Checks that a copy of a secret is denied to everyone who is denied the original.

use policy::{Context, Kind, Layers, Named, Policy, Subject};
use serde_json::{Value, json};

use crate::secret::Secret;

const SECRET_ID: &str = "secretsmanager:SecretId";

/// Returns whether a policy has only Allow statements, so that omitting it cannot grant access to anyone.
pub(crate) fn only_allows(policy: &str) -> bool {
    statements(policy).iter().all(|statement| statement["Effect"] == "Allow")
}

/// Fails if a Deny statement covers the secret in its source, but would not cover it as `new_arn`.
pub(crate) fn check_denials(secret: &Secret, new_arn: &str) -> Result<(), String> {
    let (Some(old_arn), Some(old), Some(new)) = (&secret.arn, &secret.policy, secret.policy_for(new_arn)) else {
        return Ok(());
    };
    let is_lost = |(old, new): (&Value, &Value)| {
        // Requests name a secret by its ARN or by its name.
        let ids = [(old_arn.as_str(), new_arn), (name_in(old_arn), name_in(new_arn))];
        old["Effect"] == "Deny"
            && ids.iter().any(|(old_id, new_id)| covers(old, old_arn, old_id) && !covers(new, new_arn, new_id))
    };
    let Some(index) = statements(old).iter().zip(&statements(&new)).position(is_lost) else { return Ok(()) };
    Err(format!(
        "the Deny in statement {} of the resource policy would not match the secret's new ARN; make it apply to \"*\" in \
         the source, or pass --no-policies --on-conflict update and attach a policy yourself",
        index + 1
    ))
}

/// Predicts the ARN of a copy, assuming that its account and region stay the same.
pub(crate) fn expected_arn(secret: &Secret, name: &str) -> String {
    let (start, _) = secret.arn.as_deref().and_then(|arn| arn.split_once(":secret:")).unwrap_or_default();
    format!("{start}:secret:{name}-000000")
}

fn name_in(arn: &str) -> &str {
    arn.split_once(":secret:").and_then(|(_, rest)| rest.rsplit_once('-')).map_or(arn, |(name, _)| name)
}

/// Returns a policy's statements, or one null value if it is malformed.
fn statements(policy: &str) -> Vec<Value> {
    let policy: Value = serde_json::from_str(policy).unwrap_or_default();
    policy["Statement"].as_array().cloned().unwrap_or_else(|| vec![policy["Statement"].clone()])
}

/// Evaluates the parts of a statement that select secrets. A malformed statement covers nothing, but the cluster
/// rejects it anyway.
fn covers(statement: &Value, arn: &str, secret_id: &str) -> bool {
    let element = if statement["NotResource"].is_null() { "Resource" } else { "NotResource" };
    // Choose the values of policy variables that make the statement cover the most.
    let widened = |value: &Value, is_negated| if is_negated { value.clone() } else { with_wildcards(value) };
    let mut probe = json!({ "Effect": "Allow", "Action": "*" });
    probe[element] = widened(&statement[element], element != "Resource");
    for (operator, keys) in statement["Condition"].as_object().into_iter().flatten() {
        for (key, values) in
            keys.as_object().into_iter().flatten().filter(|(key, _)| key.eq_ignore_ascii_case(SECRET_ID))
        {
            probe["Condition"][operator][key] = widened(values, operator.contains("Not"));
        }
    }
    let Ok(policy) = Policy::parse(&json!({ "Statement": probe }).to_string(), Kind::Identity) else { return false };
    let Some(anyone) = Subject::from_arn("arn:aws:iam::123456789012:user/anyone") else { return false };
    let mut context = Context::new();
    context.set(SECRET_ID, secret_id);
    let layers = Layers { identity: &[Named { name: "", policy: &policy }], ..Layers::default() };
    policy::evaluate(&anyone, "secretsmanager:GetSecretValue", Some(arn), &context, &layers).is_allowed()
}

/// Replaces each policy variable with `*`.
fn with_wildcards(value: &Value) -> Value {
    match value {
        Value::Array(values) => values.iter().map(with_wildcards).collect(),
        Value::String(text) => {
            let literals = text.split("${").map(|part| part.split_once('}').map_or(part, |(_, rest)| rest));
            literals.collect::<Vec<_>>().join("*").into()
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_policies_without_deny_may_be_omitted() {
        assert!(only_allows(r#"{"Statement":{"Effect":"Allow"}}"#));
        assert!(only_allows(r#"{"Statement":[{"Effect":"Allow"}]}"#));
        for policy in [r#"{"Statement":[{"Effect":"Allow"},{"Effect":"Deny"}]}"#, "{}", "["] {
            assert!(!only_allows(policy), "{policy}");
        }
    }

    #[test]
    fn deny_must_match_the_copy() {
        const OLD: &str = "arn:aws:secretsmanager:eu-west-1:111111111111:secret:prod/db-AbCdEf";
        const NEW: &str = "arn:aws:secretsmanager:us-east-1:222222222222:secret:legacy/prod/db-GhIjKl";
        let arn = |rest: &str| format!("arn:aws:secretsmanager:{rest}");
        for (mut statement, is_kept) in [
            (json!({ "Resource": "*" }), true),
            (json!({ "Resource": OLD }), true),
            (json!({ "Resource": arn("*:*:secret:*prod/*") }), true),
            (json!({ "Resource": arn("*:*:secret:other-*") }), true),
            (json!({ "Resource": arn("*:*:secret:prod/db-??????") }), false),
            (json!({ "Resource": [arn("eu-west-1:*:secret:*")] }), false),
            (json!({ "Resource": arn("*:111111111111:secret:*") }), false),
            (json!({ "Resource": arn("*:*:secret:prod/${aws:username}-*") }), false),
            (json!({ "NotResource": arn("*:*:secret:legacy/*") }), false),
            (json!({ "Resource": "*", "Condition": { "StringLike": { SECRET_ID: "prod/*" } } }), false),
            (json!({ "Resource": "*", "Condition": { "ArnEquals": { SECRET_ID: OLD } } }), true),
        ] {
            statement["Effect"] = "Deny".into();
            let policy = Some(json!({ "Statement": statement }).to_string());
            let secret = Secret { policy, arn: Some(OLD.to_owned()), ..Secret::default() };
            assert_eq!(check_denials(&secret, NEW).is_ok(), is_kept, "{statement}");
        }
    }
}
