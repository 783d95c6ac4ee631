//! Evaluation of trust policies for identity provider tokens.

use std::sync::Arc;

use policy::{Context, Layers, Named, Policy, ResourceLayer, Rule, Subject, SubjectKind};
use state::{OidcProvider, Role, State};
use types::{AccountId, ApiError, SessionName, Steps, Tag, Timestamp};

use super::claim_keys::{Claim, ClaimKeys};
use super::explain::to_explain_output;
use super::explanation::ExplainDecisionOutput;
use super::sessions::RoleObject;
use super::{Action, Conditions, Decision};
use crate::pipeline::RequestContext;
use crate::pipeline::caller::Caller;

/// The caller of AssumeRoleWithWebIdentity, as the trust policy sees it.
pub(crate) struct WebIdentity<'a> {
    pub(crate) provider: &'a OidcProvider,
    /// The client ID that the token's audience matched.
    pub(crate) audience: &'a str,
    pub(crate) session: &'a SessionName,
    pub(crate) claims: &'a ClaimKeys,
    /// True if the subject may have further claims, which makes every absent claim ambiguous.
    pub(crate) may_lack_claims: bool,
    pub(crate) attributes: &'a SessionAttributes,
    /// True if the token's `roles` claim lists the role.
    pub(crate) is_role_authorized: bool,
}

/// The attributes that a web identity token sets on its session.
#[derive(Debug)]
pub(crate) struct SessionAttributes {
    pub(crate) name: Option<SessionName>,
    pub(crate) source_identity: Option<Arc<str>>,
    pub(crate) tags: Vec<Tag>,
    pub(crate) transitive: Vec<Arc<str>>,
}

/// Evaluates a role's trust policy for a verified token, and stores the decision in `trace`.
///
/// # Errors
/// Returns the first required action that the policy does not allow.
pub(crate) fn may_assume_with_web_identity(
    caller: &Caller,
    now: Timestamp,
    state: &State,
    role: &Role,
    identity: &WebIdentity<'_>,
    steps: &Steps,
    trace: &mut Option<Decision>,
) -> Result<(), Action> {
    let trust = role.trust.parsed();
    let arn = role.arn();
    let attributes = identity.attributes;
    let mut context = Context::with_capacity(16);
    let mut keys = Conditions::new(&mut context);
    set_provider_and_role_keys(&mut keys, now, identity.provider, Some(role));
    keys.set_connection_keys(caller);
    keys.set("aws:RequestedRegion", caller.region.as_str());
    keys.set("sts:RoleSessionName", identity.session.as_str());
    keys.set_some("sts:SourceIdentity", attributes.source_identity.as_deref());
    keys.request_tags(&attributes.tags);
    keys.set_many("sts:TransitiveTagKeys", attributes.transitive.iter().map(|key| &**key));
    keys.flag("sts:RoleAuthorizedByIdp", identity.is_role_authorized);
    add_claims(&mut context, &trust, identity, state);

    let subject = subject(identity.provider);
    let layers = trust_layers(role.account, Some(&*trust));
    let required = [
        Some(Action::AssumeRoleWithWebIdentity),
        (!attributes.tags.is_empty()).then_some(Action::TagSession),
        attributes.source_identity.is_some().then_some(Action::SetSourceIdentity),
    ];
    for action in required.into_iter().flatten() {
        let decided =
            policy::evaluate_with_budget(steps, &subject, action.name(), Some(&arn), &context, &layers).decision;
        // The trace records the denial if there is one, and otherwise the statement that allowed the caller.
        if !decided.is_allowed() || action == Action::AssumeRoleWithWebIdentity {
            let resource = Some(audit::Resource::from_arn(arn.clone()));
            *trace = Some(Decision { resource, ..Decision::of(&decided) });
        }
        if !decided.is_allowed() {
            return Err(action);
        }
    }
    Ok(())
}

impl RoleObject<'_> {
    /// Explains the trust policy's decision for a token from `provider`. `given` supplies the claims and overrides the
    /// default condition keys.
    pub(crate) fn explain_web_identity(
        &self,
        ctx: &RequestContext<'_>,
        provider: &OidcProvider,
        action: Action,
        given: &[(String, Vec<String>)],
    ) -> Result<ExplainDecisionOutput, ApiError> {
        let mut context = Context::new();
        let mut keys = Conditions::new(&mut context);
        keys.flag("aws:SecureTransport", true);
        keys.flag("sts:RoleAuthorizedByIdp", false);
        keys.set("aws:RequestedRegion", ctx.namespace.region.as_str());
        set_provider_and_role_keys(&mut keys, ctx.now, provider, self.role.map(Arc::as_ref));
        for (key, values) in given {
            context.remove(key);
            context.set_many(key.as_str(), values.iter().map(String::as_str));
        }
        let trust = self.role.map(|role| role.trust.parsed());
        let layers = trust_layers(provider.account, trust.as_deref());
        let explanation =
            policy::explain(&ctx.work.steps, &subject(provider), action.name(), Some(&*self.arn), &context, &layers)?;
        Ok(to_explain_output(&explanation, action))
    }
}

fn set_provider_and_role_keys<'v>(
    keys: &mut Conditions<'_, 'v>,
    now: Timestamp,
    provider: &'v OidcProvider,
    role: Option<&'v Role>,
) {
    keys.set_time_keys(now);
    keys.set("aws:FederatedProvider", &*provider.facts.arn);
    keys.tags("aws:ResourceTag/", role.map_or(&[], |role| role.tags.as_slice()));
}

/// Sets only the `ISSUER:claim` keys that the trust policy tests, so the cost depends on the policy and not on the
/// token.
fn add_claims<'v>(context: &mut Context<'v>, trust: &'v Policy, identity: &WebIdentity<'v>, state: &State) {
    let WebIdentity { provider, audience, claims, .. } = *identity;
    let issuer = provider.facts.issuer();
    // Issuers and claim names may both contain colons: the claim `8443:sub` of `idp.example` has the same key as the
    // subject of `idp.example:8443`.
    let others = state.oidc_providers(provider.account).map(|other| other.facts.issuer());
    let longer: Vec<&str> = others.filter(|other| claim_name(other, issuer).is_some()).collect();
    for key in trust.context_keys() {
        let Some(name) = claim_name(key, issuer) else { continue };
        match claims.get(name) {
            None if !identity.may_lack_claims => {}
            None | Some(Claim::Ambiguous) => context.set_ambiguous(key),
            Some(_) if longer.iter().any(|other| claim_name(key, other).is_some()) => context.set_ambiguous(key),
            Some(_) if name.eq_ignore_ascii_case("aud") => {
                // AWS puts the authorized party into `aud`. In either claim, only the provider's client IDs are
                // considered.
                let party = match claims.get("azp") {
                    Some(Claim::Values(parties)) => parties.first().map(String::as_str),
                    Some(Claim::Ambiguous) | None => None,
                };
                let is_client = |party: &&str| provider.facts.client_ids.iter().any(|id| **id == **party);
                let party = party.filter(is_client).filter(|party| *party != audience);
                context.set_many(key, std::iter::once(audience).chain(party));
            }
            Some(Claim::Values(values)) => context.set_many(key, values.iter().map(String::as_str)),
        }
    }
}

/// Returns the part of a condition key after `ISSUER:`.
fn claim_name<'k>(key: &'k str, issuer: &str) -> Option<&'k str> {
    let (start, rest) = key.split_at_checked(issuer.len())?;
    rest.strip_prefix(':').filter(|_| start.eq_ignore_ascii_case(issuer))
}

fn subject(provider: &OidcProvider) -> Subject<'_> {
    Subject { account: None, arn: &provider.facts.arn, kind: SubjectKind::Federated }
}

fn trust_layers(owner: AccountId, trust: Option<&Policy>) -> Layers<'_> {
    let policy = trust.map(|policy| Named { name: super::TRUST_POLICY, policy });
    Layers { resource: Some(ResourceLayer { owner, rule: Rule::Trust, policy }), ..Layers::default() }
}
