//! Response types that explain authorization decisions.

use api::responses;

/// A position in a policy document. Lines and columns start at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    pub line: usize,
    /// Counted in characters.
    pub column: usize,
}

/// A statement in an applicable policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExplainedStatement {
    /// The type of policy that contains the statement.
    pub layer: &'static str,
    /// The policy's name or ARN.
    pub policy: String,
    /// One-based index of the statement in the policy.
    pub number: usize,
    pub sid: Option<String>,
    /// `Allow` or `Deny`.
    pub effect: &'static str,
    /// Where the statement starts in the policy document.
    pub position: Position,
    /// Why the statement does not match. Empty if it matches.
    pub because: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExplainDecisionOutput {
    /// `allowed`, `explicitDeny` or `implicitDeny`.
    pub decision: &'static str,
    /// The type of policy that made the decision, or that would have had to allow the request.
    pub layer: &'static str,
    /// The final clause of the access denied message.
    pub reason: String,
    /// The deciding statement, or `None` for an implicit deny.
    pub decided_by: Option<ExplainedStatement>,
    /// All matching statements.
    pub matched: Vec<ExplainedStatement>,
    /// Statements that would allow the action but do not match.
    pub near_misses: Vec<ExplainedStatement>,
    /// Condition keys that statements use but the request lacks.
    pub missing_context_values: Vec<String>,
    /// Conditions that must all hold for the request to be allowed, one sentence each.
    pub needed: Vec<String>,
}

responses! {
    Position: |position| {
        "Line": position.line,
        "Column": position.column,
    }
    ExplainedStatement: |statement| {
        "Layer": statement.layer,
        "Policy": statement.policy,
        "Number": statement.number,
        "Sid": statement.sid,
        "Effect": statement.effect,
        "Position": statement.position,
        "Because": statement.because,
    }
    ExplainDecisionOutput: |output| {
        "EvalDecision": output.decision,
        "Layer": output.layer,
        "Reason": output.reason,
        "DecidedBy": output.decided_by,
        "MatchedStatements": output.matched,
        "NearMisses": output.near_misses,
        "MissingContextValues": output.missing_context_values,
        "Needed": output.needed,
    }
}
