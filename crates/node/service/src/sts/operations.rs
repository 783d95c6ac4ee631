//! STS operations.

use std::sync::Arc;

use state::{Applied, IdentityRefusal, Owner, PolicyRef, Role};
use types::{ApiError, ErrorCode, IdentityKind, Principal, SessionName, Tag, limits};

use super::cluster_info::ClusterInfo;
use super::credentials::{IssuedSession, SessionParams, issue_to_caller};
use super::messages::{
    AssumeRoleInput, AssumeRoleOutput, AssumedRoleUser, GetAccessKeyInfoInput, GetAccessKeyInfoOutput,
    GetCallerIdentityInput, GetCallerIdentityOutput, GetSessionTokenInput, GetSessionTokenOutput,
};
use super::mfa;
use super::validate::{
    AccessKeyInfoRequest, AssumeRoleRequest, CallerIdentityRequest, SessionLimits, SessionTokenRequest, assume_role,
    get_access_key_info, get_caller_identity, get_session_token, no_such_access_key,
};
use crate::pipeline::authenticate::session::Holder;
use crate::pipeline::authenticate::session::access_key_id::account_of;
use crate::pipeline::authorize::{Action, Authorized, also_allowed, not_authorized};
use crate::pipeline::macros::use_case;
use crate::pipeline::{Plan, Read, RequestContext, Write};

const WITH_SESSION: &str = "Cannot call GetSessionToken with session credentials";
const BY_ROOT: &str = "Roles may not be assumed by root accounts.";
const TOO_LONG: &str = "The requested DurationSeconds exceeds the MaxSessionDuration set for this role.";
const TOO_LONG_IN_CHAIN: &str =
    "The requested DurationSeconds exceeds the 1 hour session limit for roles assumed by role chaining";
const TOO_LONG_FOR_ROOT: &str = "The requested DurationSeconds exceeds the 1 hour session limit for root accounts.";
const SOURCE_IDENTITY_CHANGED: &str =
    "The source identity is already set for this session and cannot be changed by role chaining.";
const TRANSITIVE_TAG_CONFLICT: &str = "One of the specified transitive tag keys can't be set because it conflicts with a transitive tag key from the calling session.";

use_case! {
    /// Returns the caller's identity, regardless of policies.
    GetCallerIdentity(GetCallerIdentityInput => CallerIdentityRequest) -> GetCallerIdentityOutput = get_caller_identity;
    /// Returns the account that owns an access key.
    GetAccessKeyInfo(GetAccessKeyInfoInput => AccessKeyInfoRequest) -> GetAccessKeyInfoOutput = get_access_key_info;
    /// Issues a session for the caller itself, typically so that an MFA code is needed once rather than on every
    /// request.
    GetSessionToken(GetSessionTokenInput => SessionTokenRequest) -> GetSessionTokenOutput = get_session_token;
    /// Issues a role session.
    AssumeRole(AssumeRoleInput => AssumeRoleRequest) -> AssumeRoleOutput = assume_role;
}

impl Read for GetCallerIdentity {
    async fn act(_: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let account = ctx.namespace.account;
        let user_id = match &ctx.principal {
            Principal::User(user) => user.id.to_string(),
            Principal::Session(session) => format!("{}:{}", session.role, session.session),
            Principal::Root(_) | Principal::System => account.to_string(),
        };
        let region = ctx.namespace.region.to_string();
        let cluster =
            ClusterInfo::new(ctx.barrier.cluster(), ctx.state(), ctx.members, &ctx.regions(), account, ctx.now);
        Ok(GetCallerIdentityOutput { user_id, account, arn: ctx.principal.arn(), region, cluster: Some(cluster) })
    }
}

impl Read for GetAccessKeyInfo {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let known = ctx.state().access_key(&request.id).and_then(|key| match key.owner {
            Owner::Root(account) => Some(account),
            Owner::User(id) => ctx.state().user(&id).map(|user| user.account),
        });
        let account = known.or_else(|| account_of(&request.id));
        let account = account.filter(|account| *account == ctx.namespace.account).ok_or_else(no_such_access_key)?;
        Ok(GetAccessKeyInfoOutput { account })
    }
}

impl Write for GetSessionToken {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let started = session_token(request, ctx)?;
        match &request.code {
            Some(code) => mfa::consume_code(ctx, code, None),
            None => Ok(Plan::Respond(GetSessionTokenOutput { credentials: started.credentials })),
        }
    }

    fn output(_: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        session_token(request, ctx).ok().map(|started| GetSessionTokenOutput { credentials: started.credentials })
    }

    fn refused_by_identity(rejection: IdentityRefusal, _: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        mfa::refused(rejection)
    }
}

fn session_token(request: &SessionTokenRequest, ctx: &RequestContext<'_>) -> Result<IssuedSession, ApiError> {
    let holder = match &ctx.principal {
        Principal::User(user) if ctx.session.is_none() => Holder::User(user.id),
        Principal::Root(_) if ctx.session.is_none() => Holder::Root,
        _ => return Err(ApiError::new(ErrorCode::AccessDenied, WITH_SESSION)),
    };
    let default = match holder {
        Holder::Root => limits::SHORT_SESSION_SECS,
        _ => limits::DEFAULT_USER_SESSION_SECS,
    };
    let seconds = request.seconds.unwrap_or(default);
    if holder == Holder::Root && seconds > limits::SHORT_SESSION_SECS {
        return Err(ApiError::new(ErrorCode::Validation, TOO_LONG_FOR_ROOT));
    }
    let params = SessionParams {
        account: ctx.namespace.account,
        holder,
        seconds,
        mfa: request.code.as_ref().map(|_| ctx.now),
        source_identity: None,
        tags: Vec::new(),
        transitive: Vec::new(),
        policy: None,
        policies: Vec::new(),
        federation: None,
    };
    issue_to_caller(ctx, params, request.code.as_ref())
}

impl Write for AssumeRole {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        if matches!(ctx.principal, Principal::Root(_)) {
            return Err(ApiError::new(ErrorCode::AccessDenied, BY_ROOT));
        }
        let hands_on = ctx.session.as_ref().is_some_and(|session| !session.transitive.is_empty());
        if hands_on || !request.tags.is_empty() {
            also_allowed(ctx, Action::TagSession, &**request)?;
        }
        if source_identity(request, ctx)?.is_some() {
            also_allowed(ctx, Action::SetSourceIdentity, &**request)?;
        }
        let role = role(ctx, &request.role_arn)?;
        // Build the response first, so that the request cannot fail after the MFA code has been consumed.
        let output = assumed(request, role, ctx)?;
        match &request.code {
            Some(code) => mfa::consume_code(ctx, code, Some(role.id)),
            None => Ok(Plan::Respond(output)),
        }
    }

    fn output(_: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        assumed(request, role(ctx, &request.role_arn).ok()?, ctx).ok()
    }

    fn refused_by_identity(rejection: IdentityRefusal, _: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        mfa::refused(rejection)
    }
}

/// Looks up a role by ARN. A nonexistent role gives the same error as one that does not trust the caller, so callers
/// cannot probe for roles.
fn role<'v>(ctx: &'v RequestContext<'_>, arn: &str) -> Result<&'v Arc<Role>, ApiError> {
    ctx.state().role_of_arn(arn).ok_or_else(|| not_authorized(ctx, Action::AssumeRole, arn))
}

/// Returns the new session's source identity, which cannot change once set.
fn source_identity(request: &AssumeRoleRequest, ctx: &RequestContext<'_>) -> Result<Option<Arc<str>>, ApiError> {
    let known = ctx.session.as_ref().and_then(|session| session.source_identity.as_ref());
    match (&request.source_identity, known) {
        (Some(given), Some(known)) if given != known => {
            Err(ApiError::new(ErrorCode::AccessDenied, SOURCE_IDENTITY_CHANGED))
        }
        (given, known) => Ok(given.as_ref().or(known).cloned()),
    }
}

fn assumed(request: &AssumeRoleRequest, role: &Role, ctx: &RequestContext<'_>) -> Result<AssumeRoleOutput, ApiError> {
    let seconds = seconds(&request.limits, role)?;
    if matches!(ctx.principal, Principal::Session(_)) && seconds > limits::SHORT_SESSION_SECS {
        return Err(ApiError::new(ErrorCode::Validation, TOO_LONG_IN_CHAIN));
    }
    let (tags, transitive) = tags(request, ctx)?;
    let source_identity = source_identity(request, ctx)?;
    let mfa = match request.code {
        Some(_) => Some(ctx.now),
        None => ctx.session.as_ref().and_then(|session| session.mfa),
    };
    let params = SessionParams {
        account: role.account,
        holder: Holder::Role { role: role.id, session: request.session.clone() },
        seconds,
        mfa,
        source_identity: source_identity.clone(),
        tags,
        transitive,
        policy: request.limits.policy.clone(),
        policies: policies(&request.limits, role, ctx.state())?,
        federation: None,
    };
    let IssuedSession { credentials, packed_percent } = issue_to_caller(ctx, params, request.code.as_ref())?;
    Ok(AssumeRoleOutput {
        credentials,
        assumed_role_user: assumed_role_user(role, &request.session),
        packed_policy_size: packed_percent,
        source_identity: source_identity.map(|identity| identity.as_ref().to_owned()),
    })
}

/// Returns the duration of a role session in seconds.
///
/// # Errors
/// Validation if it exceeds the role's maximum.
pub(super) fn seconds(limits: &SessionLimits, role: &Role) -> Result<u32, ApiError> {
    let seconds = limits.seconds.unwrap_or(limits::DEFAULT_ROLE_SESSION_SECS);
    if seconds > role.max_session_secs {
        return Err(ApiError::new(ErrorCode::Validation, TOO_LONG));
    }
    Ok(seconds)
}

/// Resolves the managed session policies, which must be built in or belong to the role's account.
///
/// # Errors
/// MalformedPolicyDocument if one does not exist.
pub(super) fn policies(limits: &SessionLimits, role: &Role, state: &state::State) -> Result<Vec<PolicyRef>, ApiError> {
    let known = |arn: &String| {
        let policy = state.policy_ref(arn).filter(|policy| match policy {
            PolicyRef::BuiltIn(_) => true,
            PolicyRef::Customer(id) => state.managed_policy(id).is_some_and(|policy| policy.account == role.account),
        });
        let text = || format!("Policy {arn} does not exist or is not attachable.");
        policy.ok_or_else(|| ApiError::new(ErrorCode::MalformedPolicyDocument, text()))
    };
    limits.policy_arns.iter().map(known).collect()
}

pub(crate) fn assumed_role_user(role: &Role, session: &SessionName) -> AssumedRoleUser {
    debug_assert_eq!(role.id.kind(), IdentityKind::Role);
    AssumedRoleUser { assumed_role_id: format!("{}:{session}", role.id), arn: role.session(session.clone()).arn() }
}

/// Returns the new session's tags and transitive keys, including those inherited from the caller's session.
fn tags(request: &AssumeRoleRequest, ctx: &RequestContext<'_>) -> Result<(Vec<Tag>, Vec<Arc<str>>), ApiError> {
    let mut tags = request.tags.clone();
    let mut transitive = request.transitive.clone();
    for key in ctx.session.iter().flat_map(|session| &session.transitive) {
        if tags.iter().any(|tag| tag.key.eq_ignore_ascii_case(key)) {
            return Err(ApiError::new(ErrorCode::InvalidParameter, TRANSITIVE_TAG_CONFLICT));
        }
        let handed_on = ctx.session.iter().flat_map(|session| session.tags());
        tags.extend(handed_on.filter(|tag| tag.key.eq_ignore_ascii_case(key)).cloned());
        transitive.push(key.clone());
    }
    Ok((tags, transitive))
}
