//! The findings of `conclave policy lint`, for the console's policy editors.

use policy::{Actions, Kind, Policy, Statement};
use types::limits;

/// Size limit for parsing: the longest resource policy, if every character takes four bytes.
const TEXT_BYTES: usize = 4 * limits::RESOURCE_POLICY_CHARS;
/// Maximum number of pattern comparisons per policy. The lint is quadratic in a statement's actions.
const COMPARISONS: usize = 50_000;
/// Upper estimate of the number of known actions. The lint compares each pattern with them once, plus once per
/// condition.
const KNOWN_ACTIONS: usize = 64;
const TOO_LARGE: &str = "This policy is too large to check here. Run `conclave policy lint` on it.";

/// Returns one sentence for each finding. A malformed policy yields no findings, because the error is reported when it
/// is saved.
pub fn policy_warnings(text: &str, kind: Kind) -> Vec<String> {
    if text.len() > TEXT_BYTES {
        return vec![TOO_LARGE.to_owned()];
    }
    let Ok(policy) = Policy::parse(text, kind) else { return Vec::new() };
    if policy.statements().iter().map(comparisons).fold(0, usize::saturating_add) > COMPARISONS {
        return vec![TOO_LARGE.to_owned()];
    }
    let lints = policy::lint(&policy, kind).into_iter();
    lints.map(|lint| format!("Line {}: {}", lint.position.line, lint.message)).collect()
}

fn comparisons(statement: &Statement) -> usize {
    let (Actions::Are(patterns) | Actions::AreNot(patterns)) = &statement.actions;
    patterns.len().saturating_mul(patterns.len() + KNOWN_ACTIONS * (1 + statement.conditions.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warnings(actions: &[String]) -> Vec<String> {
        let statement = serde_json::json!({ "Effect": "Deny", "Action": actions, "Resource": "*" });
        let policy = serde_json::json!({ "Version": "2012-10-17", "Statement": statement });
        policy_warnings(&policy.to_string(), Kind::Identity)
    }

    #[test]
    fn misspelled_action_is_reported() {
        let found = warnings(&["secretsmanager:GetSecretValu".to_owned()]);
        assert_eq!(found, ["Line 1: There is no action secretsmanager:GetSecretValu."]);
    }

    #[test]
    fn expensive_policy_is_not_linted() {
        let actions: Vec<_> = (0..1_000).map(|number| format!("kms:A{number}")).collect();
        assert_eq!(warnings(&actions), [TOO_LARGE]);
    }
}
