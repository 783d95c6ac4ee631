//! Authorization. Only this module can construct an [`Authorized`] request, and every use case requires one.
//!
//! Each request type declares its resource and condition keys by implementing [`Target`]. A decision uses the same
//! state snapshot that is used to serve or plan the request. It evaluates the caller's policies, the permissions
//! boundary, the resource policy and grants, following the rules of the `policy` crate. The decision is made before
//! checking whether the resource exists.
//!
//! Authorization fails closed: if a condition key is ambiguous or evaluation exhausts its budget, no Allow applies and
//! every Deny does. Lockout checks use the same evaluator, with the proposed policy.
//!
//! # Decisions
//! * Secondary resources are authorized here too: each secret in a batch, the source of a ReEncrypt, the target key of
//!   an alias, and the KMS key of a secret value (AWS calls KMS on the caller's behalf to use that key).
//! * The audit record lists every decision on which the request depends, so that a policy can be replayed. Wrap a
//!   check whose denial does not fail the request in [`questions::optional`].
//! * A key policy applies to every principal, including root. Service-managed keys can be used through the service by
//!   any principal that may use the secret.
//! * Side effects need their own permission: tagging a new resource ([`may_tag`]), replicating a new secret, and
//!   deleting a secret that a replica forcibly overwrites ([`may_overwrite`]). AWS requires the first two permissions.
//!   It is not known whether AWS requires the third, but without this check a secret could be deleted immediately, with
//!   no recovery window. The command lists the secrets to overwrite, and `apply` returns Conflict if it finds different
//!   secrets or their policies have changed.

pub(crate) mod access_analysis;
pub(crate) mod any_caller;
pub(crate) mod capability;
pub(crate) mod claim_keys;
mod condition_keys;
mod cross_account;
pub(crate) mod discovery;
pub(crate) mod explain;
pub(crate) mod explanation;
pub(crate) mod name_ranges;
pub(crate) mod object;
pub(crate) mod principals;
pub(crate) mod questions;
mod second_factor;
pub(crate) mod sessions;
pub(crate) mod shared_secrets;
pub(crate) mod time_limits;
mod topics;
pub(crate) mod visible;
pub(crate) mod web_identity;

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use audit::Resource;
use policy::{Context, Layers, Named, Policy, ResourceLayer, Rule, Scope, Subject, SubjectKind};
use state::{
    Document, EncryptionKey, Grant, GrantOperation, GrantUse, KeyManager, LoadedPolicy, PrincipalPolicies, Secret,
};
use types::{AccountId, ApiError, ErrorCode, Principal, Steps, Tag, limits};

pub(crate) use condition_keys::Conditions;
pub(crate) use object::{KeyObject, Object, SecretObject};
pub use policy::Action;
pub(crate) use sessions::{ConsoleAccess, RoleObject, must_be_admitted};
pub(crate) use topics::authorize_alarm;

use super::RequestContext;
use super::budget::budget_exceeded;
use super::resource_id::SecretTarget;

const RESOURCE_POLICY: &str = "resource policy";
const KEY_POLICY: &str = "key policy";
const TOPIC_POLICY: &str = "topic policy";
const DEFAULT_KEY_CROSS_ACCOUNT: &str = "You can't access a secret from a different AWS account if you encrypt the secret \
                                  with the default KMS service key.";

const TRUST_POLICY: &str = "trust policy";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    Allow,
    Deny,
}

/// An authorization decision, with the layer, policy and statement that produced it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    pub effect: Effect,
    /// The layer that allowed or denied the request, or that lacked an allowing statement.
    pub layer: policy::Layer,
    /// The policy with the matching statement, if any.
    pub policy: Option<Arc<str>>,
    /// The statement's `Sid`, or its index in the policy if it has none.
    pub statement: Option<Arc<str>>,
    /// The request's resource, for the audit trail.
    pub resource: Option<Resource>,
}

impl Decision {
    /// Creates a decision that involved no policy.
    pub(crate) const fn without_policy(effect: Effect, layer: policy::Layer) -> Self {
        Self { effect, layer, policy: None, statement: None, resource: None }
    }

    fn of(decided: &policy::Decision<'_>) -> Self {
        let cause = decided.cause.as_ref();
        Self {
            effect: if decided.is_allowed() { Effect::Allow } else { Effect::Deny },
            layer: decided.layer,
            policy: cause.map(|cause| cause.policy.into()),
            statement: cause.map(|cause| cause.sid.map_or_else(|| cause.statement.to_string().into(), Into::into)),
            resource: None,
        }
    }
}

/// Declares the resource and condition keys of a request.
pub(crate) trait Target {
    /// Returns the resource exactly as the caller specified it, so that a denial reveals nothing new. `None` for
    /// actions without a resource.
    fn resource(&self) -> Option<&str>;

    /// Resolves the resource that the request acts on in the current state.
    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v>;

    /// Sets the condition keys that come from request parameters.
    fn conditions<'v>(&'v self, keys: &mut Conditions<'_, 'v>, _: &'v RequestContext<'_>) {
        keys.set_some(Scope::KEY, self.scope().map(Scope::name));
    }

    /// Returns the request's scope, if its action has several.
    fn scope(&self) -> Option<Scope> {
        None
    }

    /// Returns the account in the resource's ARN, or `None` if the resource can only be in the caller's account.
    fn owner(&self) -> Option<AccountId> {
        None
    }

    /// Returns whether the request is allowed unless a policy explicitly denies it. Its use case must then authorize
    /// everything that it returns.
    fn is_allowed_by_default(&self) -> bool {
        false
    }

    /// Returns whether requests of this type are always authorized against `*`.
    #[cfg(test)]
    fn has_no_resource() -> bool
    where
        Self: Sized,
    {
        false
    }
}

/// A request that has passed authorization.
#[derive(Debug)]
pub(crate) struct Authorized<'r, T>(&'r T);

impl<T> Deref for Authorized<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0
    }
}

/// Authorizes a request. The decision is stored in `trace`, whether it is allowed or denied.
///
/// # Errors
/// AccessDenied, with AWS's message.
pub(crate) fn authorize<'r, T: Target>(
    ctx: &RequestContext<'_>,
    action: Action,
    request: &'r T,
    trace: &mut Option<Decision>,
) -> Result<Authorized<'r, T>, ApiError> {
    authorize_any(ctx, action, request, trace).map(|()| Authorized(request))
}

/// Like [`authorize`], for an operation's own action. A denial says whether MFA would lift it.
///
/// # Errors
/// AccessDenied, with AWS's message.
pub(crate) fn authorize_operation<'r, T: Target>(
    ctx: &RequestContext<'_>,
    action: Action,
    request: &'r T,
    trace: &mut Option<Decision>,
) -> Result<Authorized<'r, T>, ApiError> {
    authorize(ctx, action, request, trace).map_err(|error| second_factor::note_missing_mfa(error, ctx, action, request))
}

/// Like [`authorize`], for a type-erased request. It returns no [`Authorized`].
///
/// # Errors
/// AccessDenied, with AWS's message.
pub(crate) fn authorize_any(
    ctx: &RequestContext<'_>,
    action: Action,
    request: &dyn Target,
    trace: &mut Option<Decision>,
) -> Result<(), ApiError> {
    let object = request.object(ctx);
    let decided = match cross_account::denied_in_scope(ctx, action, request.scope()) {
        Some(denied) => Err(denied),
        None => decide(ctx, action, &object, request.resource(), &|keys| request.conditions(keys, ctx)),
    };
    let by_default = Decision::without_policy(Effect::Allow, policy::Layer::Unconditional);
    let answer = match &decided {
        Ok(_) if request.is_allowed_by_default() => &by_default,
        Err(denied) if request.is_allowed_by_default() && denied.is_implicit() => &by_default,
        Ok(decision) | Err(Denied { decision, .. }) => decision,
    };
    questions::note(ctx, action, &object, answer);
    let resource = if action == Action::ResetKeyPolicy && decided.is_ok() {
        // The key's owner has granted nothing, but must still receive a copy of the audit record.
        object.arn().map(|arn| Resource::from_arn(arn.to_owned()))
    } else {
        object.recorded(ctx, decided.is_ok())
    };
    match decided {
        Ok(decision) => {
            *trace = Some(Decision { resource, ..decision });
            Ok(())
        }
        Err(denied) if request.is_allowed_by_default() && denied.is_implicit() => {
            *trace = Some(Decision { resource, ..by_default });
            Ok(())
        }
        Err(denied) => {
            // Only a role's owner may learn whether it exists and why it rejects a caller.
            let is_cross_account_role = matches!(object, Object::Role(_))
                && resource.as_ref().is_some_and(|role| role.account != Some(ctx.namespace.account));
            let decision = match is_cross_account_role {
                true => Decision::without_policy(Effect::Deny, policy::Layer::Resource),
                false => denied.decision,
            };
            *trace = Some(Decision { resource, ..decision });
            Err(denied.error)
        }
    }
}

/// Returns the request's resource for the audit trail, for cases where authorization was evaluated against a different
/// resource.
pub(crate) fn recorded_resource(ctx: &RequestContext<'_>, request: &dyn Target) -> Option<Resource> {
    request.object(ctx).recorded(ctx, false)
}

/// Returns whether an applicable policy depends on secret tags, or on other secret metadata that can change in the same
/// way as tags.
pub(crate) fn depends_on_tags(ctx: &RequestContext<'_>, request: &dyn Target) -> bool {
    let of_secret = || match request.object(ctx) {
        Object::Secret(SecretObject { secret: Some(secret), .. }) => {
            ctx.state().resource_policy_of(secret).is_some_and(|policy| policy.uses_secret_attributes())
        }
        _ => false,
    };
    ctx.state().has_secret_conditions(&ctx.principal) || ctx.session_depends_on_tags() || of_secret()
}

/// Checks that Secrets Manager may use a key on the caller's behalf.
///
/// Service-managed keys are available only to principals in the same account that may use secrets. The system principal
/// is always allowed, because it rotates secrets only at the request of a caller that may use the key.
///
/// # Errors
/// AccessDenied, without details of the key policy; InvalidRequest for another account's service-managed key.
pub(crate) fn may_use_key(
    ctx: &RequestContext<'_>,
    action: Action,
    key: &EncryptionKey,
    context: impl FnOnce() -> BTreeMap<String, String>,
) -> Result<(), ApiError> {
    if ctx.principal == Principal::System {
        return Ok(());
    }
    if key.manager == KeyManager::Service {
        return if ctx.is_in_own_account() {
            Ok(())
        } else {
            Err(ApiError::new(ErrorCode::InvalidRequest, DEFAULT_KEY_CROSS_ACCOUNT))
        };
    }
    let context = context();
    match require(ctx, action, &key_via_secrets(key, &context, ctx), None, &|_| ()) {
        Ok(_) => Ok(()),
        Err(_) => Err(ApiError::new(ErrorCode::AccessDenied, "Access to KMS is not allowed")),
    }
}

/// Returns a key as a resource that Secrets Manager uses on a caller's behalf.
fn key_via_secrets<'v>(
    key: &'v EncryptionKey,
    context: &'v BTreeMap<String, String>,
    ctx: &RequestContext<'_>,
) -> Object<'v> {
    Object::Key(KeyObject { is_via_secrets: true, ..KeyObject::found(key, ctx) }.with_context(context))
}

/// Returns whether `policy` would prevent the caller from replacing it. The check assumes that `BlockPublicPolicy` is
/// set, since some callers may only make requests that set it.
pub(crate) fn locks_out(ctx: &RequestContext<'_>, target: &SecretTarget, policy: &Policy) -> bool {
    let policy = Arc::new(policy.clone().resolve(|arn| ctx.state().id_of_arn(arn)));
    let object = Object::Secret(SecretObject { policy: Some(&policy), ..SecretObject::of(target, ctx) });
    let blocks = |keys: &mut Conditions<'_, '_>| keys.flag("secretsmanager:BlockPublicPolicy", true);
    require(ctx, Action::PutResourcePolicy, &object, None, &blocks).is_err()
}

/// Returns whether `policy`, as the policy of `key`, would prevent the caller from replacing it. Conditions are evaluated
/// for the current request, except that the caller is free to choose the bypass flag of the next one.
///
/// # Errors
/// Fails if the evaluation exhausts the request's budget.
pub(crate) fn locks_out_of_key(
    ctx: &RequestContext<'_>,
    key: &EncryptionKey,
    policy: &Policy,
) -> Result<bool, ApiError> {
    let policy = Arc::new(policy.clone().resolve(|arn| ctx.state().id_of_arn(arn)));
    let object = Object::Key(KeyObject { policy: Some(&policy), ..KeyObject::found(key, ctx) });
    for bypass in [false, true] {
        let conditions = |keys: &mut Conditions<'_, '_>| keys.flag("kms:BypassPolicyLockoutSafetyCheck", bypass);
        match require(ctx, Action::PutKeyPolicy, &object, None, &conditions) {
            Ok(_) => return Ok(false),
            Err(error) if error.code == ErrorCode::AccessDenied => {}
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

/// Authorizes an additional action for an already authorized request.
///
/// # Errors
/// AccessDenied, with AWS's message.
pub(crate) fn also_allowed(ctx: &RequestContext<'_>, action: Action, request: &dyn Target) -> Result<(), ApiError> {
    let object = request.object(ctx);
    require(ctx, action, &object, request.resource(), &|keys| request.conditions(keys, ctx)).map(drop)
}

/// Checks that the caller may tag the resource that the request creates. This requires the same permission as tagging
/// it later, since other authorization decisions depend on tags.
///
/// Source: the dependent actions in "Actions, resources, and condition keys" of the service authorization reference.
///
/// # Errors
/// AccessDenied, with AWS's message.
pub(crate) fn may_tag<T: Target>(
    ctx: &RequestContext<'_>,
    action: Action,
    tags: &[Tag],
    request: &T,
) -> Result<(), ApiError> {
    if tags.is_empty() { Ok(()) } else { also_allowed(ctx, action, request) }
}

/// Allows a replica to overwrite an existing secret only if the caller may permanently delete that secret in its
/// region.
///
/// # Errors
/// AccessDenied, with AWS's message.
pub(crate) fn may_overwrite(ctx: &RequestContext<'_>, secret: &Arc<Secret>) -> Result<(), ApiError> {
    let object = Object::Secret(SecretObject { arn: secret.arn.as_str().into(), secret: Some(secret), policy: None });
    let at_once = |keys: &mut Conditions<'_, '_>| keys.flag("secretsmanager:ForceDeleteWithoutRecovery", true);
    // The caller knows the secret's name, but not the rest of its ARN.
    require(ctx, Action::DeleteSecret, &object, Some(secret.name.as_str()), &at_once).map(drop)
}

/// Rejects a tag change that would revoke the caller's own permission to make it.
///
/// # Errors
/// AccessDenied, with AWS's message.
pub(crate) fn must_keep_access<T: Target>(
    ctx: &RequestContext<'_>,
    action: Action,
    request: &T,
    tagged: &Arc<Secret>,
) -> Result<(), ApiError> {
    let object = SecretObject { arn: tagged.arn.as_str().into(), secret: Some(tagged), policy: None };
    let object = Object::Secret(object);
    require(ctx, action, &object, request.resource(), &|keys| request.conditions(keys, ctx)).map(drop)
}

/// Returns the denial for a resource whose existence must not be revealed.
pub(crate) fn not_authorized(ctx: &RequestContext<'_>, action: Action, given: &str) -> ApiError {
    access_denied_error(ctx, action, Some(given), "")
}

/// Authorizes an action on a secondary resource, such as the target key of an alias.
///
/// # Errors
/// AccessDenied, with AWS's message.
pub(crate) fn must_be_allowed(
    ctx: &RequestContext<'_>,
    action: Action,
    object: &Object<'_>,
    given: Option<&str>,
) -> Result<Decision, ApiError> {
    require(ctx, action, object, given, &|_| ())
}

/// Makes a decision on which the request depends, and notes it for the audit record.
fn require<'v>(
    ctx: &'v RequestContext<'_>,
    action: Action,
    object: &'v Object<'v>,
    given: Option<&str>,
    conditions: &dyn Fn(&mut Conditions<'_, 'v>),
) -> Result<Decision, ApiError> {
    let decided = decide(ctx, action, object, given, conditions);
    let (Ok(decision) | Err(Denied { decision, .. })) = &decided;
    questions::note(ctx, action, object, decision);
    decided.map_err(|denied| denied.error)
}

/// A denial, with the error to return to the caller.
struct Denied {
    decision: Decision,
    error: ApiError,
}

impl Denied {
    /// Returns whether the only reason is that the caller's policies lack an Allow.
    fn is_implicit(&self) -> bool {
        self.error.code == ErrorCode::AccessDenied
            && self.decision.statement.is_none()
            && self.decision.layer != policy::Layer::Guardrail
    }
}

/// Evaluates all applicable policies. Never checks whether the resource exists.
#[expect(clippy::result_large_err, reason = "the immediate caller destructures the denial")]
fn decide<'v>(
    ctx: &'v RequestContext<'_>,
    action: Action,
    object: &'v Object<'v>,
    given: Option<&str>,
    conditions: &dyn Fn(&mut Conditions<'_, 'v>),
) -> Result<Decision, Denied> {
    if let Some(denied) = cross_account::denied(ctx, action, object, given) {
        return Err(denied);
    }
    if let Some(denied) = second_factor::denied(ctx, action, object) {
        return Err(denied);
    }
    if let Err(error) = sessions::check_session_restrictions(ctx, action) {
        let decision = Decision::without_policy(Effect::Deny, policy::Layer::Session);
        return Err(Denied { decision, error });
    }
    if bypasses_policies(ctx, action, object) {
        return Ok(Decision::without_policy(Effect::Allow, policy::Layer::Root));
    }
    let arn = ctx.principal.arn();
    let Some(subject) = subject(&ctx.principal, &arn) else {
        let decision = Decision::without_policy(Effect::Deny, policy::Layer::Identity);
        let reason = format!("because no identity-based policy allows the {} action", action.name());
        return Err(Denied { error: access_denied_error(ctx, action, given, &reason), decision });
    };
    // A deleted principal has no policies. Authentication rejects it before this point.
    let policies = ctx.state().principal_policies(&ctx.principal).unwrap_or_default();
    let of_session = ctx.session.as_ref().and_then(|session| session.policies(ctx.state()));
    let resource = resource_layer(ctx, object);
    let identity = named(&policies.identity);
    let session = of_session.as_deref().map(named);
    let layers = Layers { session: session.as_deref(), ..layers(&identity, &policies, resource.as_ref()) };
    let mut context = Context::new();
    // Collecting condition keys costs more than the evaluation, and most policies use none.
    if layers.uses_context() {
        context = condition_keys::of(ctx, object);
        condition_keys::add(&mut context, conditions);
    }
    let weigh =
        |layers| policy::evaluate_with_budget(&ctx.work.steps, &subject, action.name(), object.arn(), &context, layers);
    let mut weighed = weigh(&layers);
    let granting = Layers { granted: true, ..layers };
    if weighed.is_certain && weighed.decision.effect == policy::Outcome::ImplicitDeny {
        // Search grants only if they can change the outcome.
        match is_granted(ctx, action, object) {
            Granted::Yes => weighed = weigh(&granting),
            Granted::No => {}
            Granted::Unknown => weighed.is_certain = false,
        }
    }
    let decided = weighed.decision;
    let decision = Decision::of(&decided);
    if decided.is_allowed() {
        return Ok(decision);
    }
    if !weighed.is_certain {
        return Err(Denied { error: budget_exceeded(), decision });
    }
    // It is safe to reveal the key's ARN to a caller that holds the ciphertext, because the ciphertext identifies the
    // key.
    let of_ciphertext = || match object {
        Object::Key(KeyObject { retired: None, key: Some(_), arn, .. }) => Some(arn.as_str()),
        _ => None,
    };
    let error = access_denied_error(ctx, action, given.or_else(of_ciphertext), &decided.reason(action.name()));
    Err(Denied { error, decision })
}

/// Returns whether the request is allowed without evaluating any policy.
fn bypasses_policies(ctx: &RequestContext<'_>, action: Action, object: &Object<'_>) -> bool {
    match (&ctx.principal, object) {
        // Key, topic and trust policies apply to every principal. All other policies apply to everyone except the
        // account's root user.
        (Principal::Root(_), Object::Key(_) | Object::Role(_)) => false,
        (Principal::Root(_), _) if !ctx.is_in_own_account() => false,
        // Root can always read and replace a topic policy, so that no policy locks the account out.
        (Principal::Root(_), Object::Topic { topic, .. }) if topic.settings.policy.is_some() => {
            matches!(action, Action::GetTopicAttributes | Action::SetTopicAttributes | Action::AddTopicPermission)
        }
        (Principal::Root(_), _) | (_, Object::Nothing) => true,
        (_, _) => false,
    }
}

fn named<'a>(policies: &'a [LoadedPolicy<'a>]) -> Vec<Named<'a>> {
    policies.iter().map(LoadedPolicy::named).collect()
}

/// Builds the policy layers for a request, except for session policies and grants. `identity` holds the caller's
/// policies.
fn layers<'a>(
    identity: &'a [Named<'a>],
    policies: &'a PrincipalPolicies<'a>,
    resource: Option<&'a OwnedResourceLayer>,
) -> Layers<'a> {
    Layers {
        identity,
        boundary: policies.boundary.as_ref().map(LoadedPolicy::named),
        session: None,
        resource: resource.map(OwnedResourceLayer::layer),
        guardrails: &[],
        granted: false,
    }
}

/// Returns the caller's principal tags. Session tags override role tags.
fn principal_tags<'v>(ctx: &'v RequestContext<'_>) -> impl Iterator<Item = &'v Tag> {
    let tags = match &ctx.principal {
        Principal::User(user) => ctx.state().user(&user.id).map(|user| &user.tags),
        Principal::Session(session) => ctx.state().role(&session.role).map(|role| &role.tags),
        Principal::Root(_) | Principal::System => None,
    };
    let session_tags = ctx.session.as_ref().map_or(&[][..], |session| session.tags());
    let is_overridden = move |tag: &&Tag| session_tags.iter().any(|one| one.key.eq_ignore_ascii_case(&tag.key));
    tags.into_iter().flatten().filter(move |tag| !is_overridden(tag)).chain(session_tags)
}

/// Returns the UID of the caller's state record. UIDs are assigned in creation order.
fn principal_uid(ctx: &RequestContext<'_>) -> Option<u64> {
    match &ctx.principal {
        Principal::User(user) => ctx.state().user(&user.id).map(|user| user.uid),
        Principal::Session(session) => ctx.state().role(&session.role).map(|role| role.uid),
        Principal::Root(_) | Principal::System => None,
    }
}

/// Returns the caller as a policy subject, or `None` for the system principal, which no policy can allow.
fn subject<'a>(principal: &'a Principal, arn: &'a str) -> Option<Subject<'a>> {
    let kind = match principal {
        Principal::Root(_) => SubjectKind::Root,
        Principal::User(user) => SubjectKind::User { id: Some(user.id.as_str()) },
        Principal::Session(session) => SubjectKind::Session { role_id: Some(session.role.as_str()) },
        Principal::System => return None,
    };
    Some(Subject { account: principal.account(), arn, kind })
}

/// An owned resource policy layer, kept alive for the duration of a decision.
struct OwnedResourceLayer {
    owner: AccountId,
    rule: Rule,
    /// The policy's name in decisions.
    name: &'static str,
    policy: Option<Arc<Policy>>,
}

impl OwnedResourceLayer {
    fn layer(&self) -> ResourceLayer<'_> {
        let policy = self.policy.as_deref().map(|policy| Named { name: self.name, policy });
        ResourceLayer { owner: self.owner, rule: self.rule, policy }
    }
}

/// Returns the resource policy layer of an object, if it has one.
fn resource_layer(ctx: &RequestContext<'_>, object: &Object<'_>) -> Option<OwnedResourceLayer> {
    match object {
        Object::Secret(SecretObject { secret: Some(secret), policy, .. }) => {
            let policy = policy.cloned().or_else(|| ctx.state().resource_policy_of(secret));
            let owner = secret.namespace.account;
            Some(OwnedResourceLayer { owner, rule: Rule::Ordinary, name: RESOURCE_POLICY, policy })
        }
        // A service-managed key has no key policy. It is used only through the service, and any caller that may
        // describe keys may describe it.
        Object::Key(KeyObject { key: Some(key), policy, .. }) if key.manager == KeyManager::Customer => {
            let policy = policy.cloned().or_else(|| key.policy.as_ref().map(Document::parsed));
            Some(OwnedResourceLayer { owner: key.account, rule: Rule::KeyPolicy, name: KEY_POLICY, policy })
        }
        Object::Role(object) => {
            let owner = object.owner(ctx.namespace.account);
            let policy = object.role.map(|role| role.trust.parsed());
            Some(OwnedResourceLayer { owner, rule: Rule::Trust, name: TRUST_POLICY, policy })
        }
        Object::Topic { topic, .. } => {
            let policy = Some(topic.settings.policy.as_ref()?.parsed());
            Some(OwnedResourceLayer { owner: topic.home.account, rule: Rule::Topic, name: TOPIC_POLICY, policy })
        }
        Object::Any | Object::Secret(_) | Object::Key(_) | Object::Named { .. } | Object::Nothing => None,
    }
}

/// Whether a key's grants allow an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Granted {
    Yes,
    No,
    /// The search exhausted the decision's step budget.
    Unknown,
}

/// Searches the key's grants for one that allows the action.
fn is_granted(ctx: &RequestContext<'_>, action: Action, object: &Object<'_>) -> Granted {
    let Object::Key(KeyObject { key: Some(key), context, granting, retired, .. }) = object else { return Granted::No };
    let Some(operation) = granted_by(action) else { return Granted::No };
    let wanted = GrantUse { operation, context: *context, granting: *granting };
    let caller = Grantee::of(ctx);
    if let Some(grant) = retired {
        // Being a grant's retiring principal permits retiring only that grant.
        let may_retire = grant.terms.retiring.as_deref().is_some_and(|arn| caller.is(arn, grant));
        let is_own = || caller.is(&grant.terms.grantee, grant) && wanted.is_permitted_by(&grant.terms);
        return if may_retire || is_own() { Granted::Yes } else { Granted::No };
    }
    let given = limits::DECISION_STEPS.min(ctx.work.steps.left());
    let steps = Steps::new(given);
    let find = |name: &String| ctx.state().permitting_grant(&key.id, name, &wanted, caller.number, &steps);
    let is_found = caller.names.iter().any(|name| find(name).is_some());
    ctx.work.steps.take(given - steps.left());
    match is_found {
        true => Granted::Yes,
        false if steps.is_exhausted() => Granted::Unknown,
        false => Granted::No,
    }
}

/// The caller, as matched against grants.
struct Grantee {
    /// The ARNs that identify the caller.
    names: Vec<String>,
    /// The UID of the caller's state record. A grant with a lower UID was created for an earlier principal of the same
    /// name.
    number: Option<u64>,
}

impl Grantee {
    fn of(ctx: &RequestContext<'_>) -> Self {
        let names = match &ctx.principal {
            Principal::Session(session) => vec![ctx.principal.arn(), session.role_arn()],
            Principal::Root(_) | Principal::User(_) => vec![ctx.principal.arn()],
            Principal::System => Vec::new(),
        };
        Self { names, number: principal_uid(ctx) }
    }

    fn is(&self, arn: &str, grant: &Grant) -> bool {
        self.names.iter().any(|name| name == arn) && self.is_older_than(grant)
    }

    fn is_older_than(&self, grant: &Grant) -> bool {
        self.number.is_none_or(|number| number < grant.uid)
    }
}

fn access_denied_error(ctx: &RequestContext<'_>, action: Action, given: Option<&str>, reason: &str) -> ApiError {
    let principal = &ctx.principal;
    let action = action.name();
    let on = given.map(|given| format!(" on resource: {given}")).unwrap_or_default();
    // Only a role's owner may learn whether it exists and why it rejects a caller.
    let reason = if action.starts_with("sts:") { "" } else { reason };
    let message =
        format!("User: {principal} is not authorized to perform: {action}{on} {reason}").trim_end().to_owned();
    ApiError::new(ErrorCode::AccessDenied, message)
}

/// Returns the grant operation that allows `action`.
const fn granted_by(action: Action) -> Option<GrantOperation> {
    Some(match action {
        Action::Encrypt => GrantOperation::Encrypt,
        Action::Decrypt => GrantOperation::Decrypt,
        Action::GenerateDataKey => GrantOperation::GenerateDataKey,
        Action::GenerateDataKeyWithoutPlaintext => GrantOperation::GenerateDataKeyWithoutPlaintext,
        Action::ReEncryptFrom => GrantOperation::ReEncryptFrom,
        Action::ReEncryptTo => GrantOperation::ReEncryptTo,
        Action::Sign => GrantOperation::Sign,
        Action::Verify => GrantOperation::Verify,
        Action::GetPublicKey => GrantOperation::GetPublicKey,
        Action::GenerateMac => GrantOperation::GenerateMac,
        Action::VerifyMac => GrantOperation::VerifyMac,
        Action::CreateGrant => GrantOperation::CreateGrant,
        Action::RetireGrant => GrantOperation::RetireGrant,
        Action::DescribeKey => GrantOperation::DescribeKey,
        _ => return None,
    })
}
