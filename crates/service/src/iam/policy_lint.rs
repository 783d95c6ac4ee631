//! The findings of `conclave policy lint`, for the console's policy editors.

use policy::{Actions, Kind, Policy, Severity, Statement};
use types::limits;

/// Size limit for parsing: the longest resource policy, if every character takes four bytes.
const TEXT_BYTES: usize = 4 * limits::RESOURCE_POLICY_CHARS;
/// Maximum number of pattern comparisons per policy. The lint is quadratic in a statement's actions.
const COMPARISONS: usize = 50_000;
/// Upper estimate of the number of known actions. The lint compares each pattern with them once, plus once per
/// condition.
const KNOWN_ACTIONS: usize = 64;
const TOO_LARGE: &str = "This policy is too large to check here. Run `conclave policy lint` on it.";

/// A problem in a policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyFinding {
    pub kind: FindingKind,
    /// The line of a syntax error, or the first line of the statement. Starts at 1.
    pub line: usize,
    pub message: String,
}

/// How serious a [`PolicyFinding`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FindingKind {
    /// The policy is malformed and cannot be saved.
    Malformed,
    /// The policy can be saved, but probably does not do what its author intended.
    Warning,
    Suggestion,
}

/// Checks a policy. A malformed policy yields only its first error.
pub fn policy_findings(text: &str, kind: Kind) -> Vec<PolicyFinding> {
    let too_large = || vec![PolicyFinding { kind: FindingKind::Warning, line: 1, message: TOO_LARGE.to_owned() }];
    if text.len() > TEXT_BYTES {
        return too_large();
    }
    let policy = match Policy::parse(text, kind) {
        Ok(policy) => policy,
        Err(error) => {
            let message = format!("{}.", error.what);
            return vec![PolicyFinding { kind: FindingKind::Malformed, line: error.line, message }];
        }
    };
    if policy.statements().iter().map(comparisons).fold(0, usize::saturating_add) > COMPARISONS {
        return too_large();
    }
    let findings = policy::lint(&policy, kind).into_iter().map(|lint| PolicyFinding {
        kind: if lint.severity == Severity::Suggestion { FindingKind::Suggestion } else { FindingKind::Warning },
        line: lint.position.line,
        message: lint.message,
    });
    findings.collect()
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
        policy_findings(&policy.to_string(), Kind::Identity).into_iter().map(|finding| finding.message).collect()
    }

    #[test]
    fn misspelled_action_is_reported() {
        let found = warnings(&["secretsmanager:GetSecretValu".to_owned()]);
        assert_eq!(found, ["There is no action secretsmanager:GetSecretValu."]);
    }

    #[test]
    fn syntax_error_is_reported_with_its_line() {
        let found = policy_findings("{\n\"Version\": \"2012-10-17\",\n]", Kind::Identity);
        assert_eq!(
            found.iter().map(|found| (found.kind, found.line)).collect::<Vec<_>>(),
            [(FindingKind::Malformed, 3)]
        );
    }

    #[test]
    fn expensive_policy_is_not_linted() {
        let actions: Vec<_> = (0..1_000).map(|number| format!("kms:A{number}")).collect();
        assert_eq!(warnings(&actions), [TOO_LARGE]);
    }
}
