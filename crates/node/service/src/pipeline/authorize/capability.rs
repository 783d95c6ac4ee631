//! Predicts whether the caller could perform an action, so that a user interface can omit what would be denied.
//!
//! A prediction grants nothing. It is optimistic: a condition on a request parameter counts as satisfied unless the
//! query names that [`Parameter`], and so does a decision that exceeds the step budget.

use policy::{Effect, Keys, Layers, Resources};
use types::{AccountId, ApiError, ErrorCode, Principal, StagingLabel};

use super::explain::required_key_uses;
use super::questions::optional;
use super::{
    Action, Conditions, KeyObject, Object, RoleObject, SecretObject, Target, access_denied_error, condition_keys,
    cross_account, decide, layers, may_use_key, named, resource_layer, sessions, subject,
};
use crate::pipeline::RequestContext;
use crate::pipeline::resource_id::{KeyTarget, SecretTarget, secret_target};

/// Maximum number of resource patterns that are tried for [`Resource::Any`].
const MAX_PATTERNS: usize = 64;
/// Cost of deriving an example ARN from a resource pattern.
const STEPS_PER_PATTERN: u64 = 256;
/// Maximum number of values that are tried for a parameter of the user's choice.
const MAX_EXAMPLES: usize = 16;
const VERSION_STAGE: &str = "secretsmanager:VersionStage";
/// Prefixes of the condition keys that depend on a request's parameters, in lowercase.
const REQUEST_KEYS: [&str; 8] =
    ["aws:requesttag/", "aws:tagkeys", "secretsmanager:", "kms:", "iam:", "sts:", "sns:", "conclave:"];

/// The resource of a permission query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource<'a> {
    /// At least one resource that the caller's identity policies name.
    Any,
    /// A secret's name or ARN.
    Secret(&'a str),
    /// A KMS key's ID, alias or ARN.
    Key(&'a str),
    /// The ARN of any other resource.
    Arn(&'a str),
}

/// What is known about the parameters of a request on a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Parameter<'a> {
    /// Nothing.
    Any,
    /// It has a tag of the user's choice, other than the expiry tag.
    AnyTag,
    /// It has a tag with this key.
    Tag(&'a str),
    /// It names a KMS key of the user's choice.
    AnyKey,
    /// It names the label AWSCURRENT.
    CurrentLabel,
    /// It names a version by this ID, and no label.
    Version(&'a str),
}

impl Parameter<'_> {
    const fn condition_key(self) -> Option<&'static str> {
        match self {
            Self::Any => None,
            Self::AnyTag | Self::Tag(_) => Some("aws:TagKeys"),
            Self::AnyKey => Some("secretsmanager:KmsKeyId"),
            Self::CurrentLabel => Some(VERSION_STAGE),
            Self::Version(_) => Some("secretsmanager:VersionId"),
        }
    }
}

/// Returns whether some request for `action` on `resource` that has `parameter` would be authorized.
pub(crate) fn is_capable(
    ctx: &RequestContext<'_>,
    action: Action,
    resource: Resource<'_>,
    parameter: Parameter<'_>,
) -> bool {
    if resource == Resource::Any {
        return is_capable_anywhere(ctx, action, parameter);
    }
    let Ok(probe) = Probe::parse(ctx, action, resource) else { return false };
    let owners = ctx.cross_account(action, &probe);
    let ctx = owners.as_ref().unwrap_or(ctx);
    let object = probe.object(ctx);
    is_possible(ctx, action, &object, is_request_key, parameter) && denied_key_use(ctx, action, &object).is_none()
}

/// Returns the reason for a request that [`is_capable`] rejects. It reveals no more than the request's own error would.
pub(crate) fn denial(
    ctx: &RequestContext<'_>,
    action: Action,
    resource: Resource<'_>,
    parameter: Parameter<'_>,
) -> ApiError {
    let given = match resource {
        Resource::Any => None,
        Resource::Secret(id) | Resource::Key(id) | Resource::Arn(id) => Some(id),
    };
    if let Some(key) = parameter.condition_key()
        && is_capable(ctx, action, resource, Parameter::Any)
    {
        return access_denied_error(ctx, action, given, &format!("because of a policy's condition on {key}"));
    }
    let probe = match Probe::parse(ctx, action, resource) {
        Ok(probe) => probe,
        Err(error) => return error,
    };
    let owners = ctx.cross_account(action, &probe);
    let ctx = owners.as_ref().unwrap_or(ctx);
    let object = probe.object(ctx);
    if is_possible(ctx, action, &object, is_request_key, Parameter::Any)
        && let Some(needed) = denied_key_use(ctx, action, &object)
    {
        let reason = format!("because it needs {} on the secret's KMS key", needed.name());
        return access_denied_error(ctx, action, given, &reason);
    }
    match decide(ctx, action, &object, given, &|_| ()) {
        Err(denied) if denied.error.code == ErrorCode::AccessDenied => denied.error,
        _ => access_denied_error(ctx, action, given, ""),
    }
}

/// Returns a KMS action that the request needs, and that the caller may not perform.
fn denied_key_use(ctx: &RequestContext<'_>, action: Action, object: &Object<'_>) -> Option<Action> {
    required_key_uses(ctx, action, object).into_iter().find_map(|used| {
        let needed = used.action;
        let is_denied = !ctx.work.steps.is_exhausted()
            && optional(ctx, || may_use_key(ctx, needed, used.key, || used.context)).is_err();
        is_denied.then_some(needed)
    })
}

enum Probe<'a> {
    Any,
    Secret(SecretTarget),
    Key(KeyTarget),
    Role(&'a str),
    Named(&'a str),
}

impl<'a> Probe<'a> {
    fn parse(ctx: &RequestContext<'_>, action: Action, resource: Resource<'a>) -> Result<Self, ApiError> {
        match resource {
            Resource::Any => Ok(Self::Any),
            Resource::Secret(id) => secret_target(Some(id.to_owned()), &ctx.namespace).map(Self::Secret),
            Resource::Key(id) => KeyTarget::parse(id.to_owned(), &ctx.namespace).map(Self::Key),
            Resource::Arn(arn) if action == Action::AssumeRole => Ok(Self::Role(arn)),
            Resource::Arn(arn) => Ok(Self::Named(arn)),
        }
    }
}

impl Target for Probe<'_> {
    fn resource(&self) -> Option<&str> {
        None
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        match self {
            Self::Any => Object::Any,
            Self::Secret(target) => Object::Secret(SecretObject::of(target, ctx)),
            Self::Key(target) => Object::Key(KeyObject::of(target, ctx)),
            Self::Role(arn) => Object::Role(RoleObject::of(arn, ctx)),
            Self::Named(arn) => {
                let state = ctx.state();
                let tags = state.id_of_arn(arn).and_then(|id| {
                    let of_user = state.user(&id).map(|user| (user.account, user.tags.as_slice()));
                    of_user.or_else(|| state.role(&id).map(|role| (role.account, role.tags.as_slice())))
                });
                let tags = tags.filter(|(account, _)| *account == ctx.namespace.account).map(|(_, tags)| tags);
                Object::Named { arn: (*arn).into(), tags: tags.unwrap_or_default() }
            }
        }
    }

    fn owner(&self) -> Option<AccountId> {
        match self {
            Self::Secret(target) => target.owner(),
            Self::Key(target) => Some(target.account),
            Self::Any | Self::Role(_) | Self::Named(_) => None,
        }
    }
}

fn is_capable_anywhere(ctx: &RequestContext<'_>, action: Action, parameter: Parameter<'_>) -> bool {
    if action == Action::DescribeAlarms {
        // The pages list alarms, for which a permission on some of them is not enough.
        let all = Object::Named { arn: state::Alarm::arn_of(&ctx.namespace, "*").into(), tags: &[] };
        return is_possible(ctx, action, &all, is_request_key, parameter);
    }
    if !has_resource(action) {
        return is_possible(ctx, action, &Object::Any, is_request_key, parameter);
    }
    is_possible(ctx, action, &Object::Any, is_request_or_tag_key, parameter)
        || !ctx.work.steps.is_exhausted()
            && example_arns(ctx, action).into_iter().any(|arn| is_capable_on_example(ctx, action, arn, parameter))
}

/// Returns whether the action could be allowed on a hypothetical resource, which may have any tags.
pub(super) fn is_capable_on_example(
    ctx: &RequestContext<'_>,
    action: Action,
    arn: String,
    parameter: Parameter<'_>,
) -> bool {
    is_possible(ctx, action, &Object::Named { arn: arn.into(), tags: &[] }, is_request_or_tag_key, parameter)
}

/// Returns whether a statement on a specific ARN can allow the action.
fn has_resource(action: Action) -> bool {
    let is_account_wide = action.name().starts_with("conclave:") && action != Action::TestRotator
        || matches!(
            action,
            Action::LookupEvents
                | Action::GetMetricData
                | Action::GetMetricStatistics
                | Action::ListMetrics
                | Action::ListTopics
                | Action::ListSubscriptions
                | Action::ListVirtualMFADevices
                | Action::ListOpenIDConnectProviders
                | Action::GetAccountSummary
        );
    !is_account_wide && policy::has_resource(action.name())
}

/// Returns one ARN for each resource pattern of the action's service in the caller's Allow statements.
fn example_arns(ctx: &RequestContext<'_>, action: Action) -> Vec<String> {
    let caller_policies = ctx.state().principal_policies(&ctx.principal).unwrap_or_default();
    let of_session = ctx.session.as_ref().and_then(|session| session.policies(ctx.state())).unwrap_or_default();
    let service = action.name().split(':').next().unwrap_or_default();
    let user = match &ctx.principal {
        Principal::User(user) => user.name.as_str(),
        _ => "",
    };
    let region = ctx.namespace.region.as_str();
    let account = ctx.namespace.account.to_string();
    let policies = caller_policies.identity.iter().chain(&caller_policies.boundary).chain(&of_session);
    let statements = policies.flat_map(|loaded| loaded.policy.statements()).inspect(|_| ctx.work.steps.take(1));
    let patterns = statements.filter(|statement| statement.effect == Effect::Allow).flat_map(|statement| {
        match &statement.resources {
            Some(Resources::Are(patterns)) => patterns.as_slice(),
            Some(Resources::AreNot(_)) | None => &[],
        }
    });
    let patterns = patterns.inspect(|_| ctx.work.steps.take(STEPS_PER_PATTERN));
    let arns = patterns.filter_map(|pattern| example_arn(&pattern.text, [service, region, &account], user));
    arns.take(MAX_PATTERNS).collect()
}

/// Returns an ARN in the given service, region and account that may match `pattern`, or `None` if the pattern is for
/// another service.
fn example_arn(pattern: &str, [service, region, account]: [&str; 3], user: &str) -> Option<String> {
    let parts: Vec<&str> = pattern.splitn(6, ':').collect();
    let [_, _, named_service, _, _, resource] = parts[..] else { return None };
    let region = if service == "iam" { "" } else { region };
    let resource = resource.replace("${aws:username}", user).replace(['*', '?'], "x");
    (named_service == service || named_service == "*")
        .then(|| format!("arn:aws:{service}:{region}:{account}:{resource}"))
}

fn is_request_key(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    REQUEST_KEYS.iter().any(|prefix| key.starts_with(prefix)) && !key.contains(":resourcetag/")
}

fn is_request_or_tag_key(key: &str) -> bool {
    is_request_key(key) || key.to_ascii_lowercase().contains(":resourcetag/")
}

/// Returns whether the action is allowed with `parameter`, for some values of the other keys that `is_open` accepts.
fn is_possible(
    ctx: &RequestContext<'_>,
    action: Action,
    object: &Object<'_>,
    is_open: fn(&str) -> bool,
    parameter: Parameter<'_>,
) -> bool {
    let Some(key) = parameter.condition_key() else { return is_possible_with(ctx, action, object, &is_open, None) };
    let lacks_label = matches!(parameter, Parameter::Version(_));
    let is_open = |key: &str| is_open(key) && !(lacks_label && key.eq_ignore_ascii_case(VERSION_STAGE));
    let is_allowed = |value: &str| is_possible_with(ctx, action, object, &is_open, Some((key, value)));
    match parameter {
        Parameter::Tag(value) | Parameter::Version(value) => is_allowed(value),
        Parameter::CurrentLabel => is_allowed(StagingLabel::Current.as_str()),
        Parameter::Any | Parameter::AnyTag | Parameter::AnyKey => {
            is_allowed("example") || named_values(ctx, object, key).iter().any(|value| is_allowed(value))
        }
    }
}

/// Returns the values, other than the expiry tag, with which the applicable policies compare the condition key `key`.
fn named_values(ctx: &RequestContext<'_>, object: &Object<'_>, key: &str) -> Vec<String> {
    let policies = ctx.state().principal_policies(&ctx.principal).unwrap_or_default();
    let of_session = ctx.session.as_ref().and_then(|session| session.policies(ctx.state())).unwrap_or_default();
    let resource = resource_layer(ctx, object);
    let identity = named(&policies.identity);
    let session = named(&of_session);
    let layers = layers(&identity, &policies, resource.as_ref());
    let others = layers.boundary.into_iter().chain(layers.resource.and_then(|resource| resource.policy));
    let applicable = identity.iter().chain(&session).copied().chain(others);
    let conditions = applicable.flat_map(|named| named.policy.statements()).flat_map(|statement| &statement.conditions);
    let conditions = conditions.inspect(|_| ctx.work.steps.take(1));
    let values = conditions.filter(|condition| condition.key.eq_ignore_ascii_case(key)).flat_map(|it| &it.values);
    values.filter(|value| value.as_str() != expiry::TAG).take(MAX_EXAMPLES).cloned().collect()
}

/// Returns whether the action is allowed with the `given` condition key, for some values of the absent ones that
/// `is_open` accepts.
fn is_possible_with(
    ctx: &RequestContext<'_>,
    action: Action,
    object: &Object<'_>,
    is_open: &dyn Fn(&str) -> bool,
    given: Option<(&'static str, &str)>,
) -> bool {
    let set_given = |keys: &mut Conditions<'_, '_>| {
        if let Some((key, value)) = given {
            keys.set(key, value.to_owned());
        }
    };
    if ctx.work.steps.is_exhausted() {
        return cross_account::denied(ctx, action, object, None).is_none()
            && sessions::check_session_restrictions(ctx, action).is_ok();
    }
    let Err(denied) = decide(ctx, action, object, None, &set_given) else { return true };
    if denied.decision.layer == policy::Layer::Guardrail || sessions::check_session_restrictions(ctx, action).is_err() {
        return false;
    }
    if denied.error.code != ErrorCode::AccessDenied || ctx.work.steps.is_exhausted() {
        return true;
    }
    let arn = ctx.principal.arn();
    let Some(subject) = subject(&ctx.principal, &arn) else { return false };
    let policies = ctx.state().principal_policies(&ctx.principal).unwrap_or_default();
    let of_session = ctx.session.as_ref().and_then(|session| session.policies(ctx.state()));
    let resource = resource_layer(ctx, object);
    let identity = named(&policies.identity);
    let session = of_session.as_deref().map(named);
    let layers = Layers { session: session.as_deref(), ..layers(&identity, &policies, resource.as_ref()) };
    if !layers.uses_context() {
        return false;
    }
    let mut context = condition_keys::of(ctx, object);
    condition_keys::add(&mut context, set_given);
    let keys = Keys { context: &context, is_open };
    policy::access(&ctx.work.steps, &subject, (action.name(), object.arn()), keys, &layers) != Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn example_arns_match_their_pattern_in_the_callers_namespace() {
        let example = |pattern, service| example_arn(pattern, [service, "eu-west-1", "123456789012"], "ann");
        assert_eq!(
            example("arn:aws:secretsmanager:*:*:secret:prod/*-??", "secretsmanager").unwrap(),
            "arn:aws:secretsmanager:eu-west-1:123456789012:secret:prod/x-xx"
        );
        assert_eq!(
            example("arn:aws:iam::*:user/${aws:username}", "iam").unwrap(),
            "arn:aws:iam::123456789012:user/ann"
        );
        assert_eq!(example("arn:aws:kms:*:*:key/*", "iam"), None);
        assert_eq!(example("*", "iam"), None);
    }

    #[test]
    fn keys_that_describe_the_caller_or_the_resource_are_not_open() {
        assert!(is_request_key("aws:RequestTag/team") && is_request_key("secretsmanager:VersionStage"));
        for key in ["aws:MultiFactorAuthAge", "aws:PrincipalTag/team", "secretsmanager:ResourceTag/team"] {
            assert!(!is_request_key(key), "{key}");
        }
    }
}
