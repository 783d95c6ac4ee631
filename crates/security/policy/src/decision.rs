//! Authorization decisions and the statements that cause them.

use serde::Serialize;

/// An authorization decision and its cause.
#[must_use]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Decision<'a> {
    pub effect: Outcome,
    /// The layer that decided the request: either its policies allowed or denied the request, or it was the first
    /// required layer without an Allow.
    pub layer: Layer,
    /// The deciding statement, or `None` if no statement matched.
    pub cause: Option<Cause<'a>>,
}

/// The deciding statement. If several match, this is the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Cause<'a> {
    pub policy: &'a str,
    /// The statement's zero-based index in the policy.
    pub statement: usize,
    pub sid: Option<&'a str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Outcome {
    Allow,
    /// A statement denies the request.
    ExplicitDeny,
    /// No statement allows the request.
    ImplicitDeny,
}

/// A policy type, or another reason for a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Layer {
    /// The account root, which has full access to the account's own resources.
    Root,
    /// No permission is required, as for `sts:GetCallerIdentity`.
    Unconditional,
    /// Identity-based policies.
    Identity,
    /// The permissions boundary.
    Boundary,
    /// Session policies.
    Session,
    /// The resource-based policy.
    Resource,
    /// A KMS key grant.
    Grant,
    /// Guardrails, the equivalent of service control policies.
    Guardrail,
}

impl Decision<'_> {
    #[must_use]
    pub fn is_allowed(&self) -> bool {
        self.effect == Outcome::Allow
    }

    /// Returns the final clause of AWS's denial message, such as `because no identity-based policy allows the
    /// kms:Decrypt action`.
    #[must_use]
    pub fn reason(&self, action: &str) -> String {
        let layer = self.layer.display_name();
        match self.effect {
            Outcome::Allow => format!("because {} {layer} allows it", article(layer)),
            Outcome::ImplicitDeny => format!("because no {layer} allows the {action} action"),
            Outcome::ExplicitDeny => format!("with an explicit deny in {} {layer}", article(layer)),
        }
    }
}

fn article(noun: &str) -> &'static str {
    if noun.starts_with(['a', 'e', 'i', 'o', 'u']) { "an" } else { "a" }
}

impl Layer {
    /// Returns the name of this policy type in AWS's messages.
    pub const fn display_name(self) -> &'static str {
        match self {
            Self::Root => "account root",
            Self::Unconditional => "rule of the service",
            Self::Identity => "identity-based policy",
            Self::Boundary => "permissions boundary",
            Self::Session => "session policy",
            Self::Resource => "resource-based policy",
            Self::Grant => "grant",
            Self::Guardrail => "service control policy",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn denial_messages_match_aws() {
        let reason = |effect, layer| Decision { effect, layer, cause: None }.reason("kms:Decrypt");
        for (effect, layer, words) in [
            (Outcome::ImplicitDeny, Layer::Identity, "because no identity-based policy allows the kms:Decrypt action"),
            (Outcome::ImplicitDeny, Layer::Boundary, "because no permissions boundary allows the kms:Decrypt action"),
            (Outcome::ImplicitDeny, Layer::Session, "because no session policy allows the kms:Decrypt action"),
            (Outcome::ImplicitDeny, Layer::Resource, "because no resource-based policy allows the kms:Decrypt action"),
            (
                Outcome::ImplicitDeny,
                Layer::Guardrail,
                "because no service control policy allows the kms:Decrypt action",
            ),
            (Outcome::ExplicitDeny, Layer::Identity, "with an explicit deny in an identity-based policy"),
            (Outcome::ExplicitDeny, Layer::Boundary, "with an explicit deny in a permissions boundary"),
            (Outcome::ExplicitDeny, Layer::Session, "with an explicit deny in a session policy"),
            (Outcome::ExplicitDeny, Layer::Resource, "with an explicit deny in a resource-based policy"),
            (Outcome::ExplicitDeny, Layer::Guardrail, "with an explicit deny in a service control policy"),
        ] {
            assert_eq!(reason(effect, layer), words);
        }
    }
}
