//! Explanations of decisions.

use api::answers;

use super::Position;

/// A statement of a policy that is in force.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExplainedStatement {
    /// Sort of policy that it stands in.
    pub layer: &'static str,
    /// The policy's name, or its ARN.
    pub policy: String,
    /// Number in the policy, from 1.
    pub number: usize,
    /// `Sid` of the statement.
    pub sid: Option<String>,
    /// `Allow` or `Deny`.
    pub effect: &'static str,
    /// Start of the statement.
    pub position: Position,
    /// Reasons why it does not apply; empty for one that does.
    pub because: Vec<String>,
}

/// ExplainDecision's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExplainDecisionOutput {
    /// `allowed`, `explicitDeny` or `implicitDeny`.
    pub decision: &'static str,
    /// Sort of policy that decided, or would have had to allow.
    pub layer: &'static str,
    /// The end of the sentence that a denial is answered with.
    pub reason: String,
    /// The statement that decided; absent where it was the lack of one.
    pub decided_by: Option<ExplainedStatement>,
    /// All statements that apply.
    pub matched: Vec<ExplainedStatement>,
    /// Statements that would allow the action and do not apply.
    pub near_misses: Vec<ExplainedStatement>,
    /// Condition keys that statements ask for and the request does not have.
    pub missing_context_values: Vec<String>,
    /// Conditions that would all have to hold for the request to be allowed, a sentence each.
    pub needed: Vec<String>,
}

answers! {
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
