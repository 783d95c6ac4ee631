//! The gate: the only module that decides on requests, and the only one that makes an [`Authorized`] request. Every use
//! case takes one.
//!
//! A request says what it acts on and which condition keys it has ([`Target`]): each feature implements it in its
//! `targets.rs`. A decision is made on one state, the one that the request is served on or planned
//! on. It weighs the policies of the caller, the boundary, the policy of the object and its grants, by the rules of the
//! crate `policy`. It comes before any look whether the object exists.
//!
//! # Decisions
//! * What comes beside the request is decided here too: each secret of a batch, the source of a ReEncrypt, the key
//!   behind an alias, and the key of a value, for which AWS asks KMS in the name of the caller.
//! * The policy of a key limits every principal, root included. The service's own keys are used through the service by
//!   every principal that may use the secret.
//! * What a request does besides needs its own permission: to tag what it makes ([`may_tag`]), to replicate a new
//!   secret, and to delete the secret that a replica replaces by force ([`may_overwrite`]). AWS asks for the first two.
//!   Its rule for the third is not known; without the permission a secret would be gone at once, without a recovery
//!   window. The command names the secrets that give way, and `apply` answers Conflict if it finds other secrets there
//!   or if their policies have changed.

pub(crate) mod access_analysis;
mod condition_keys;
mod cross_account;
pub(crate) mod explain;
pub(crate) mod object;
pub(crate) mod sessions;
mod topics;
pub(crate) mod web_identity;

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use audit::Resource;
use policy::{Context, Layers, Named, Policy, ResourceLayer, Rule, Scope, Subject, SubjectKind};
use state::{
    Document, EncryptionKey, Grant, GrantOperation, GrantUse, HeldPolicy, KeyManager, PrincipalPolicies, Secret,
};
use types::{AccountId, ApiError, ErrorCode, Principal, Steps, Tag, limits};

pub(crate) use condition_keys::Conditions;
pub(crate) use object::{KeyObject, Object, SecretObject};
pub use policy::Action;
pub(crate) use sessions::{ConsoleAccess, RoleObject, must_be_admitted};
pub(crate) use topics::authorize_alarm;

use super::RequestContext;
use super::budget::too_much;
use super::resource_id::SecretTarget;

/// The name of a secret's policy in decisions.
const RESOURCE_POLICY: &str = "resource policy";
/// The name of a key's policy in decisions.
const KEY_POLICY: &str = "key policy";
/// The name of a topic's policy in decisions.
const TOPIC_POLICY: &str = "topic policy";
const DEFAULT_KEY_ABROAD: &str = "You can't access a secret from a different AWS account if you encrypt the secret \
                                  with the default KMS service key.";

/// The name of a role's trust policy in decisions.
const TRUST_POLICY: &str = "trust policy";

/// The effect of a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The action may be done.
    Allow,
    /// The action may not be done.
    Deny,
}

/// A decision with its trace: which layer, policy and statement it rests on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The effect.
    pub effect: Effect,
    /// The layer that allowed, that denied, or that had nothing to allow it by.
    pub layer: policy::Layer,
    /// The policy, when one has a matching statement.
    pub policy: Option<Arc<str>>,
    /// The id of the statement, or its number in the policy if it has no id.
    pub statement: Option<Arc<str>>,
    /// The object of the request, for the audit trail.
    pub resource: Option<Resource>,
}

impl Decision {
    /// A decision that rests on no policy.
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

/// The object of a request, and its condition keys.
pub(crate) trait Target {
    /// The resource as the caller wrote it, so that a denial tells nothing that the caller does not know. `None` for
    /// actions without a resource.
    fn resource(&self) -> Option<&str>;

    /// The object that the request acts on, on one state.
    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v>;

    /// The condition keys of the request itself, beside those of its caller and its object.
    fn conditions<'v>(&'v self, keys: &mut Conditions<'_, 'v>, _: &'v RequestContext<'_>) {
        keys.set_some(Scope::KEY, self.scope().map(Scope::name));
    }

    /// The part of its action that the request is, if the action has several.
    fn scope(&self) -> Option<Scope> {
        None
    }

    /// The account of what the request names in full; `None` where that can only be the caller's own.
    fn owner(&self) -> Option<AccountId> {
        None
    }
}

/// A request that its principal may make.
#[derive(Debug)]
pub(crate) struct Authorized<'r, T>(&'r T);

impl<T> Deref for Authorized<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0
    }
}

/// Lets the request pass or refuses it, in any case leaving the decision in `trace`.
///
/// # Errors
/// AccessDenied, in the words of AWS.
pub(crate) fn authorize<'r, T: Target>(
    ctx: &RequestContext<'_>,
    action: Action,
    request: &'r T,
    trace: &mut Option<Decision>,
) -> Result<Authorized<'r, T>, ApiError> {
    authorize_any(ctx, action, request, trace).map(|()| Authorized(request))
}

/// Like [`authorize`], for a type-erased request. It returns no [`Authorized`].
///
/// # Errors
/// AccessDenied, in the words of AWS.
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
    let resource = object.recorded(ctx, decided.is_ok());
    match decided {
        Ok(decision) => {
            *trace = Some(Decision { resource, ..decision });
            Ok(())
        }
        Err(denied) => {
            // Only the owner of a role may know why it refuses a caller, and whether it exists.
            let is_role_abroad = matches!(object, Object::Role(_))
                && resource.as_ref().is_some_and(|role| role.account != Some(ctx.namespace.account));
            let decision = match is_role_abroad {
                true => Decision::without_policy(Effect::Deny, policy::Layer::Resource),
                false => denied.decision,
            };
            *trace = Some(Decision { resource, ..decision });
            Err(denied.error)
        }
    }
}

/// The object of a request as the audit trail shows it, for a decision that was made on another object.
pub(crate) fn recorded_resource(ctx: &RequestContext<'_>, request: &dyn Target) -> Option<Resource> {
    request.object(ctx).recorded(ctx, false)
}

/// Returns whether a policy that has a say about a request asks for the tags of secrets, or for other facts that change
/// like them.
pub(crate) fn rests_on_tags(ctx: &RequestContext<'_>, request: &dyn Target) -> bool {
    let of_secret = || match request.object(ctx) {
        Object::Secret(SecretObject { secret: Some(secret), .. }) => {
            ctx.state().resource_policy_of(secret).is_some_and(|policy| policy.asks_of_secrets())
        }
        _ => false,
    };
    ctx.state().asks_of_secrets(&ctx.principal) || ctx.session_rests_on_tags() || of_secret()
}

/// Returns whether Secrets Manager may use a key for the caller.
///
/// The service's own keys are for every principal of the account that may use secrets, and for no other. The cluster
/// itself rotates a secret because a caller that may use its key has asked for that.
///
/// # Errors
/// AccessDenied, which does not tell what the policy of the key lacks; InvalidRequest for another account's own key.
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
        return if ctx.is_at_home() {
            Ok(())
        } else {
            Err(ApiError::new(ErrorCode::InvalidRequest, DEFAULT_KEY_ABROAD))
        };
    }
    let context = context();
    match decide(ctx, action, &key_via_secrets(key, &context, ctx), None, &|_| ()) {
        Ok(_) => Ok(()),
        Err(_) => Err(ApiError::new(ErrorCode::AccessDenied, "Access to KMS is not allowed")),
    }
}

/// A key as Secrets Manager uses it for a caller.
fn key_via_secrets<'v>(
    key: &'v EncryptionKey,
    context: &'v BTreeMap<String, String>,
    ctx: &RequestContext<'_>,
) -> Object<'v> {
    Object::Key(KeyObject { is_via_secrets: true, ..KeyObject::found(key, ctx) }.with_context(context))
}

/// Returns whether this policy would keep the caller from giving the secret another one. The test is a request that
/// blocks public policies, since some callers may make no other.
pub(crate) fn locks_out(ctx: &RequestContext<'_>, target: &SecretTarget, policy: &Policy) -> bool {
    let policy = Arc::new(policy.clone().resolve(|arn| ctx.state().id_of_arn(arn)));
    let object = Object::Secret(SecretObject { policy: Some(&policy), ..SecretObject::of(target, ctx) });
    let blocks = |keys: &mut Conditions<'_, '_>| keys.flag("secretsmanager:BlockPublicPolicy", true);
    decide(ctx, Action::PutResourcePolicy, &object, None, &blocks).is_err()
}

/// Decides on one more action of a request that may be made.
///
/// # Errors
/// AccessDenied, in the words of AWS.
pub(crate) fn also_allowed(ctx: &RequestContext<'_>, action: Action, request: &dyn Target) -> Result<(), ApiError> {
    let object = request.object(ctx);
    let decided = decide(ctx, action, &object, request.resource(), &|keys| request.conditions(keys, ctx));
    decided.map(drop).map_err(|denied| denied.error)
}

/// Lets a request tag what it makes only if the caller may tag it afterwards too: other decisions rest on tags.
///
/// Source: "Actions, resources, and condition keys" of the service authorization reference, dependent actions.
///
/// # Errors
/// AccessDenied, in the words of AWS.
pub(crate) fn may_tag<T: Target>(
    ctx: &RequestContext<'_>,
    action: Action,
    tags: &[Tag],
    request: &T,
) -> Result<(), ApiError> {
    if tags.is_empty() { Ok(()) } else { also_allowed(ctx, action, request) }
}

/// Lets a secret take the place of another one, in the region of that, only where the caller may delete it for good.
///
/// # Errors
/// AccessDenied, in the words of AWS.
pub(crate) fn may_overwrite(ctx: &RequestContext<'_>, secret: &Arc<Secret>) -> Result<(), ApiError> {
    let object = Object::Secret(SecretObject { arn: secret.arn.as_str().into(), secret: Some(secret), policy: None });
    let at_once = |keys: &mut Conditions<'_, '_>| keys.flag("secretsmanager:ForceDeleteWithoutRecovery", true);
    // The caller knows its name, and not the rest of its ARN.
    let decided = decide(ctx, Action::DeleteSecret, &object, Some(secret.name.as_str()), &at_once);
    decided.map(drop).map_err(|denied| denied.error)
}

/// Refuses other tags for a secret that would cost the caller the permission to set them.
///
/// # Errors
/// AccessDenied, in the words of AWS.
pub(crate) fn must_keep_access<T: Target>(
    ctx: &RequestContext<'_>,
    action: Action,
    request: &T,
    tagged: &Arc<Secret>,
) -> Result<(), ApiError> {
    let object = SecretObject { arn: tagged.arn.as_str().into(), secret: Some(tagged), policy: None };
    let object = Object::Secret(object);
    let decided = decide(ctx, action, &object, request.resource(), &|keys| request.conditions(keys, ctx));
    decided.map(drop).map_err(|denied| denied.error)
}

/// The refusal for a resource that the caller may not know of.
pub(crate) fn not_authorized(ctx: &RequestContext<'_>, action: Action, given: &str) -> ApiError {
    refusal(ctx, action, Some(given), "")
}

/// Decides on an object that is not the one of the request, such as the key that an alias is to name.
///
/// # Errors
/// AccessDenied, in the words of AWS.
pub(crate) fn must_be_allowed(
    ctx: &RequestContext<'_>,
    action: Action,
    object: &Object<'_>,
    given: Option<&str>,
) -> Result<Decision, ApiError> {
    decide(ctx, action, object, given, &|_| ()).map_err(|denied| denied.error)
}

/// A decision against a request, and what its caller is told.
struct Denied {
    decision: Decision,
    error: ApiError,
}

/// Weighs all that has a say. Nothing here asks whether the object is there.
#[expect(clippy::result_large_err, reason = "a denial goes one function up, where it is taken apart")]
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
    if let Err(error) = sessions::must_fit_session(ctx, action) {
        let decision = Decision::without_policy(Effect::Deny, policy::Layer::Session);
        return Err(Denied { decision, error });
    }
    if is_unlimited(ctx, action, object) {
        return Ok(Decision::without_policy(Effect::Allow, policy::Layer::Root));
    }
    let arn = ctx.principal.arn();
    let Some(subject) = subject(&ctx.principal, &arn) else {
        let decision = Decision::without_policy(Effect::Deny, policy::Layer::Identity);
        let reason = format!("because no identity-based policy allows the {} action", action.name());
        return Err(Denied { error: refusal(ctx, action, given, &reason), decision });
    };
    // A principal that was deleted has no policies. The authentication refuses it before this point.
    let policies = ctx.state().principal_policies(&ctx.principal).unwrap_or_default();
    let of_session = ctx.session.as_ref().and_then(|session| session.policies(ctx.state()));
    let resource = resource_layer(ctx, object);
    let (identity, session) = (named(&policies.identity), of_session.as_deref().map(named));
    let layers = Layers { session: session.as_deref(), ..layers(&identity, &policies, resource.as_ref()) };
    let mut context = Context::new();
    // Gathering them takes longer than deciding, and most policies ask for none.
    if layers.asks_context() {
        context = condition_keys::of(ctx, object);
        condition_keys::add(&mut context, conditions);
    }
    let weigh = |layers| policy::weigh(&ctx.work.steps, &subject, action.name(), object.arn(), &context, layers);
    let mut weighed = weigh(&layers);
    let granting = Layers { granted: true, ..layers };
    if weighed.is_certain && weighed.decision.effect == policy::Outcome::ImplicitDeny {
        // Grants are looked for only where they can make a difference.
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
        return Err(Denied { error: too_much(), decision });
    }
    // A caller that has a ciphertext can read there which key it belongs to.
    let of_ciphertext = || match object {
        Object::Key(KeyObject { retired: None, key: Some(_), arn, .. }) => Some(arn.as_str()),
        _ => None,
    };
    let error = refusal(ctx, action, given.or_else(of_ciphertext), &decided.reason(action.name()));
    Err(Denied { error, decision })
}

/// Returns whether no policy is asked.
fn is_unlimited(ctx: &RequestContext<'_>, action: Action, object: &Object<'_>) -> bool {
    match (&ctx.principal, object) {
        // The policies of keys and topics and the trust policies of roles limit everybody. All other policies limit
        // everybody except the root of the account.
        (Principal::Root(_), Object::Key(_) | Object::Role(_)) => false,
        (Principal::Root(_), _) if !ctx.is_at_home() => false,
        // Root can always read and replace a topic policy, so that no policy locks the account out.
        (Principal::Root(_), Object::Topic { topic, .. }) if topic.terms.policy.is_some() => {
            matches!(action, Action::GetTopicAttributes | Action::SetTopicAttributes | Action::AddTopicPermission)
        }
        (Principal::Root(_), _) | (_, Object::Nothing) => true,
        (_, _) => false,
    }
}

fn named<'a>(policies: &'a [HeldPolicy<'a>]) -> Vec<Named<'a>> {
    policies.iter().map(HeldPolicy::named).collect()
}

/// All that has a say about a request, but for the policies of a session and for grants. `identity` has the policies of
/// the caller.
fn layers<'a>(
    identity: &'a [Named<'a>],
    policies: &'a PrincipalPolicies<'a>,
    resource: Option<&'a HeldLayer>,
) -> Layers<'a> {
    Layers {
        identity,
        boundary: policies.boundary.as_ref().map(HeldPolicy::named),
        session: None,
        resource: resource.map(HeldLayer::layer),
        guardrails: &[],
        granted: false,
    }
}

/// The tags of the caller. Those of a session replace those of its role.
fn tags_of<'v>(ctx: &'v RequestContext<'_>) -> impl Iterator<Item = &'v Tag> {
    let tags = match &ctx.principal {
        Principal::User(user) => ctx.state().user(&user.id).map(|user| &user.tags),
        Principal::Session(session) => ctx.state().role(&session.role).map(|role| &role.tags),
        Principal::Root(_) | Principal::System => None,
    };
    let own = ctx.session.as_ref().map_or(&[][..], |session| session.tags());
    let is_own = move |tag: &&Tag| own.iter().any(|one| one.key.eq_ignore_ascii_case(&tag.key));
    tags.into_iter().flatten().filter(move |tag| !is_own(tag)).chain(own)
}

/// The number of the caller's record; numbers are given in the order in which records are made.
fn number_of(ctx: &RequestContext<'_>) -> Option<u64> {
    match &ctx.principal {
        Principal::User(user) => ctx.state().user(&user.id).map(|user| user.uid),
        Principal::Session(session) => ctx.state().role(&session.role).map(|role| role.uid),
        Principal::Root(_) | Principal::System => None,
    }
}

/// The caller as policies know it; `None` for the cluster itself, which no policy allows anything.
fn subject<'a>(principal: &'a Principal, arn: &'a str) -> Option<Subject<'a>> {
    let kind = match principal {
        Principal::Root(_) => SubjectKind::Root,
        Principal::User(user) => SubjectKind::User { id: Some(user.id.as_str()) },
        Principal::Session(session) => SubjectKind::Session { role_id: Some(session.role.as_str()) },
        Principal::System => return None,
    };
    Some(Subject { account: principal.account(), arn, kind })
}

/// The say of an object about its users, held while a decision needs it.
struct HeldLayer {
    owner: AccountId,
    rule: Rule,
    /// The name of the policy in decisions.
    name: &'static str,
    policy: Option<Arc<Policy>>,
}

impl HeldLayer {
    fn layer(&self) -> ResourceLayer<'_> {
        let policy = self.policy.as_deref().map(|policy| Named { name: self.name, policy });
        ResourceLayer { owner: self.owner, rule: self.rule, policy }
    }
}

/// The policy that has a say beside those of the caller.
fn resource_layer(ctx: &RequestContext<'_>, object: &Object<'_>) -> Option<HeldLayer> {
    match object {
        Object::Secret(SecretObject { secret: Some(secret), policy, .. }) => {
            let policy = policy.cloned().or_else(|| ctx.state().resource_policy_of(secret));
            let owner = secret.namespace.account;
            Some(HeldLayer { owner, rule: Rule::Ordinary, name: RESOURCE_POLICY, policy })
        }
        // A key of the service has no policy of its own: it is used through the service alone, and every caller that
        // may look at keys may look at it.
        Object::Key(KeyObject { key: Some(key), .. }) if key.manager == KeyManager::Customer => {
            let policy = key.policy.as_ref().map(Document::parsed);
            Some(HeldLayer { owner: key.account, rule: Rule::KeyPolicy, name: KEY_POLICY, policy })
        }
        Object::Role(object) => {
            let (owner, policy) = (object.owner(ctx.namespace.account), object.role.map(|role| role.trust.parsed()));
            Some(HeldLayer { owner, rule: Rule::Trust, name: TRUST_POLICY, policy })
        }
        Object::Topic { topic, .. } => {
            let policy = Some(topic.terms.policy.as_ref()?.parsed());
            Some(HeldLayer { owner: topic.home.account, rule: Rule::Topic, name: TOPIC_POLICY, policy })
        }
        Object::Any | Object::Secret(_) | Object::Key(_) | Object::Named { .. } | Object::Nothing => None,
    }
}

/// The say of a key's grants about an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Granted {
    Yes,
    No,
    /// There are too many to find one within the steps of a decision.
    Unknown,
}

/// Looks for a grant of the key that allows the action.
fn is_granted(ctx: &RequestContext<'_>, action: Action, object: &Object<'_>) -> Granted {
    is_granted_to(ctx, action, object, || Grantee::of(ctx))
}

fn is_granted_to(
    ctx: &RequestContext<'_>,
    action: Action,
    object: &Object<'_>,
    grantee: impl FnOnce() -> Grantee,
) -> Granted {
    let Object::Key(KeyObject { key: Some(key), context, granting, retired, .. }) = object else { return Granted::No };
    let Some(operation) = granted_by(action) else { return Granted::No };
    let wanted = GrantUse { operation, context: *context, granting: *granting };
    let caller = grantee();
    if let Some(grant) = retired {
        // The retiring principal of a grant may end that one, and no other.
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
        false if steps.are_spent() => Granted::Unknown,
        false => Granted::No,
    }
}

/// The caller, as a grant may name it.
struct Grantee {
    /// The ARNs.
    names: Vec<String>,
    /// The number of its record, which is as old as its name. A grant that is older was made for a namesake.
    number: Option<u64>,
}

impl Grantee {
    fn of(ctx: &RequestContext<'_>) -> Self {
        let names = match &ctx.principal {
            Principal::Session(session) => vec![ctx.principal.arn(), session.role_arn()],
            Principal::Root(_) | Principal::User(_) => vec![ctx.principal.arn()],
            Principal::System => Vec::new(),
        };
        Self { names, number: number_of(ctx) }
    }

    fn is(&self, arn: &str, grant: &Grant) -> bool {
        self.names.iter().any(|name| name == arn) && self.is_older_than(grant)
    }

    fn is_older_than(&self, grant: &Grant) -> bool {
        self.number.is_none_or(|number| number < grant.uid)
    }
}

fn refusal(ctx: &RequestContext<'_>, action: Action, given: Option<&str>, reason: &str) -> ApiError {
    let (principal, action) = (&ctx.principal, action.name());
    let on = given.map(|given| format!(" on resource: {given}")).unwrap_or_default();
    // Only the owner of a role may know why it refuses a caller, and whether it exists.
    let reason = if action.starts_with("sts:") { "" } else { reason };
    let message =
        format!("User: {principal} is not authorized to perform: {action}{on} {reason}").trim_end().to_owned();
    ApiError::new(ErrorCode::AccessDenied, message)
}

/// The operation that a grant must permit, for the grant to allow the action.
const fn granted_by(action: Action) -> Option<GrantOperation> {
    Some(match action {
        Action::Encrypt => GrantOperation::Encrypt,
        Action::Decrypt => GrantOperation::Decrypt,
        Action::GenerateDataKey => GrantOperation::GenerateDataKey,
        Action::GenerateDataKeyWithoutPlaintext => GrantOperation::GenerateDataKeyWithoutPlaintext,
        Action::ReEncryptFrom => GrantOperation::ReEncryptFrom,
        Action::ReEncryptTo => GrantOperation::ReEncryptTo,
        Action::CreateGrant => GrantOperation::CreateGrant,
        Action::RetireGrant => GrantOperation::RetireGrant,
        Action::DescribeKey => GrantOperation::DescribeKey,
        _ => return None,
    })
}
