//! Finds trust policies that admit other customers of a shared issuer, such as any repository on GitHub.

use policy::{Policy, TooComplex};
use state::{ProviderFacts, State};
use types::{AccountId, ApiError, ErrorCode, Steps};

use crate::pipeline::RequestContext;

/// Rejects a trust policy that admits strangers.
pub(super) fn check_policy(policy: &Policy, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let aliases = aliases(ctx.state(), ctx.namespace.account);
    let reason = policy.open_trust(&ctx.work.steps, &aliases)?;
    reason.map_or(Ok(()), |reason| Err(ApiError::new(ErrorCode::MalformedPolicyDocument, reason)))
}

/// Rejects a provider that gives a shared issuer another name, if a role already trusts that name without an owner.
pub(super) fn check_new_provider(provider: &ProviderFacts, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    if !policy::is_shared_issuer(provider.token_issuer()) || policy::is_shared_issuer(provider.issuer()) {
        return Ok(());
    }
    let alias = [(provider.issuer(), provider.token_issuer())];
    for role in ctx.state().roles(ctx.namespace.account, None) {
        let trust = role.trust.parsed();
        if trust.open_trust(&ctx.work.steps, &alias)?.is_some() && trust.open_trust(&ctx.work.steps, &[])?.is_none() {
            let message = format!(
                "The role {} would admit every customer of {}. Name an owner in its trust policy first.",
                role.name,
                provider.token_issuer()
            );
            return Err(ApiError::new(ErrorCode::InvalidInput, message));
        }
    }
    Ok(())
}

/// Returns the ARNs of the stored roles that [`check_policy`] would reject, in the accounts that use a shared issuer.
pub(crate) fn open_roles(state: &State) -> Vec<String> {
    let first = state.cluster().map(|cluster| cluster.account);
    let tenants = state.accounts_after(None).map(|account| account.id).filter(|id| state.is_open(*id));
    let mut found = Vec::new();
    for account in first.into_iter().chain(tenants) {
        let aliases = aliases(state, account);
        if aliases.is_empty() {
            continue;
        }
        for role in state.roles(account, None) {
            if matches!(role.trust.parsed().open_trust(&Steps::default(), &aliases), Ok(Some(_)) | Err(TooComplex)) {
                found.push(role.arn());
            }
        }
    }
    found
}

/// Returns the name and the issuer of each provider that accepts a shared issuer's tokens.
fn aliases(state: &State, account: AccountId) -> Vec<(&str, &str)> {
    let providers = state.oidc_providers(account).map(|provider| &provider.facts);
    let shared = providers.filter(|facts| policy::is_shared_issuer(facts.token_issuer()));
    shared.map(|facts| (facts.issuer(), facts.token_issuer())).collect()
}
