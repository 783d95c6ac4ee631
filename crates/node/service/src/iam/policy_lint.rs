//! The findings of `conclave policy lint`, for the console's policy editors.

use policy::{ANALYSIS_STEPS, Kind, Policy, Severity};
use types::{Steps, limits};

/// What a policy is attached to, which determines its grammar and its size limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PolicyKind {
    Managed,
    Inline,
    Trust,
    Secret,
    Key,
}

impl PolicyKind {
    const fn grammar(self) -> Kind {
        match self {
            Self::Managed | Self::Inline => Kind::Identity,
            Self::Trust => Kind::Trust,
            Self::Secret | Self::Key => Kind::Resource,
        }
    }

    /// Rejects a document that is too large to be stored.
    fn check_size(self, text: &str) -> Result<(), String> {
        let check = |size: usize, limit: usize, unit: &str| match size <= limit {
            true => Ok(()),
            false => Err(format!("The policy has {size} {unit}, and the limit is {limit}.")),
        };
        let check_iam = |limit| {
            check(text.chars().filter(|c| !c.is_ascii_whitespace()).count(), limit, "characters excluding whitespace")?;
            check(text.len(), limits::IAM_POLICY_BYTES, "bytes")
        };
        match self {
            Self::Managed => check_iam(limits::MANAGED_POLICY_CHARS),
            // Roles have the largest quota for inline policies.
            Self::Inline => check_iam(limits::ROLE_INLINE_CHARS),
            Self::Trust => check_iam(limits::TRUST_POLICY_CHARS),
            Self::Secret => check(text.chars().count(), limits::RESOURCE_POLICY_CHARS, "characters"),
            Self::Key => check(text.len(), limits::KEY_POLICY_BYTES, "bytes"),
        }
    }
}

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
    /// The policy is malformed or too large, and cannot be saved.
    Malformed,
    /// The policy can be saved, but probably does not do what its author intended.
    Warning,
    Suggestion,
}

/// Checks a policy. A malformed policy yields only its first error.
pub fn policy_findings(text: &str, kind: PolicyKind) -> Vec<PolicyFinding> {
    // Browsers send CRLF line endings, which are stored as LF.
    let text = text.replace("\r\n", "\n");
    if let Err(message) = kind.check_size(&text) {
        return vec![PolicyFinding { kind: FindingKind::Malformed, line: 1, message }];
    }
    let policy = match Policy::parse(&text, kind.grammar()) {
        Ok(policy) => policy,
        Err(error) => {
            let message = format!("{}.", error.what);
            return vec![PolicyFinding { kind: FindingKind::Malformed, line: error.line, message }];
        }
    };
    let findings =
        policy::lint(&Steps::new(ANALYSIS_STEPS), &policy, kind.grammar()).into_iter().map(|lint| PolicyFinding {
            kind: if lint.severity == Severity::Suggestion { FindingKind::Suggestion } else { FindingKind::Warning },
            line: lint.position.line,
            message: lint.message,
        });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warnings(actions: &[String]) -> Vec<String> {
        let statement = serde_json::json!({ "Effect": "Deny", "Action": actions, "Resource": "*" });
        let policy = serde_json::json!({ "Version": "2012-10-17", "Statement": statement });
        policy_findings(&policy.to_string(), PolicyKind::Inline).into_iter().map(|finding| finding.message).collect()
    }

    #[test]
    fn misspelled_action_is_reported() {
        let found = warnings(&["secretsmanager:GetSecretValu".to_owned()]);
        assert_eq!(found, ["There is no action secretsmanager:GetSecretValu."]);
    }

    #[test]
    fn syntax_error_is_reported_with_its_line() {
        let found = policy_findings("{\n\"Version\": \"2012-10-17\",\n]", PolicyKind::Inline);
        assert_eq!(
            found.iter().map(|found| (found.kind, found.line)).collect::<Vec<_>>(),
            [(FindingKind::Malformed, 3)]
        );
    }

    #[test]
    fn expensive_policy_is_reported_as_unchecked() {
        let found = warnings(&vec!["*".to_owned(); 2_000]);
        assert!(found.last().unwrap().contains("exceeds the work limit"), "{found:?}");
    }

    #[test]
    fn document_above_the_limit_of_its_kind_is_refused() {
        use PolicyKind::{Inline, Key, Managed, Secret, Trust};
        for (kind, limit) in [(Trust, 2_048), (Managed, 6_144), (Inline, 10_240), (Secret, 20_480), (Key, 32_768)] {
            let is_refused = |length| policy_findings(&"a".repeat(length), kind)[0].message.contains("the limit is");
            assert!(!is_refused(limit) && is_refused(limit + 1), "{kind:?}");
        }
    }
}
