//! Validates the principals of a policy before it is stored.

use policy::{Malformed, Policy};

use crate::pipeline::RequestContext;

/// Finds a user or role in this account that the policy references but that does not exist, and its position in `text`.
/// `apply` also rejects such a policy, but does not say which principal is missing.
pub(crate) fn missing_principal(text: &str, policy: &Policy, ctx: &RequestContext<'_>) -> Option<Malformed> {
    let account = ctx.namespace.account.to_string();
    let named = policy.principals_to_resolve().into_iter();
    let mut same_account = named.filter(|arn| arn.split(':').nth(4) == Some(account.as_str()));
    let missing = same_account.find(|arn| ctx.state().id_of_arn(arn).is_none())?;

    let (before, _) = text.split_once(missing).unwrap_or_default();
    let start_of_line = before.rsplit('\n').next().unwrap_or_default();
    Some(Malformed {
        what: format!("unsupported principal {missing:?}, which does not exist"),
        line: 1 + before.matches('\n').count(),
        column: 1 + start_of_line.chars().count(),
        is_principal: true,
    })
}
