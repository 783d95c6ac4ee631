//! Issues temporary credentials.

use std::sync::Arc;

use consensus::Clock;
use key_service::Barrier;
use state::{Parent, PolicyRef, State};
use types::{AccountId, ApiError, ErrorCode, Plaintext, Tag, Timestamp, limits};

use super::messages::Credentials;
use super::mfa::own_device;
use super::validate::MfaCode;
use crate::iam::validate::generate_secret_access_key;
use crate::pipeline::RequestContext;
use crate::pipeline::authenticate::session::access_key_id::generate_session_key_id;
use crate::pipeline::authenticate::session::{
    Ancestors, Claims, Derived, Federation, Holder, Origin, seal, seal_with_origin,
};

const CLOCK_AHEAD: &str = "This node cannot issue sessions, because its clock has jumped ahead. Retry on another node.";

/// The parameters of a session to issue.
pub(crate) struct SessionParams {
    pub(crate) account: AccountId,
    pub(crate) holder: Holder,
    pub(crate) seconds: u32,
    /// When the caller last presented an MFA code.
    pub(crate) mfa: Option<Timestamp>,
    pub(crate) source_identity: Option<Arc<str>>,
    pub(crate) tags: Vec<Tag>,
    pub(crate) transitive: Vec<Arc<str>>,
    pub(crate) policy: Option<Arc<str>>,
    pub(crate) policies: Vec<PolicyRef>,
    pub(crate) federation: Option<Federation>,
}

/// The context in which a session is issued.
pub(crate) struct IssueContext<'a> {
    pub(crate) barrier: &'a Barrier,
    /// The log index of the state used to authorize the request.
    pub(crate) index: u64,
    pub(crate) state: &'a State,
    pub(crate) now: Timestamp,
    pub(crate) clock: &'a dyn Clock,
    pub(crate) inherited: Inherited,
}

/// What a session inherits from the caller's credential.
#[derive(Default)]
pub(crate) struct Inherited {
    certificate: Option<Arc<str>>,
    source: Option<Federation>,
    ancestors: Ancestors,
    credentials: Vec<Parent>,
    /// The origin and the expiry of the caller's session, if that started with a password or single sign-on.
    login: Option<(Origin, Timestamp)>,
}

impl Inherited {
    /// A web identity starts a chain. Over gRPC, its session is tied to the connection's certificate.
    pub(crate) fn for_web_identity(certificate: Option<&str>) -> Self {
        Self { certificate: certificate.map(Arc::from), ..Self::default() }
    }

    fn from_caller(ctx: &RequestContext<'_>, holder: &Holder, code: Option<&MfaCode>) -> Result<Self, ApiError> {
        let Derived { claims, origin } = Derived::from_caller(ctx)?;
        let access_key = origin.access_key.clone().filter(|_| ctx.session.is_none()).map(Parent::AccessKey);
        let device = code.and_then(|code| own_device(ctx, &code.serial));
        let credentials = claims.credentials.iter().cloned().chain(access_key).chain(device).collect();
        let Holder::Role { role, .. } = holder else {
            return Ok(Self { certificate: claims.certificate, credentials, ..Self::default() });
        };
        // Only a login passes on its origin, which lets the session sign out and limits its duration. The console
        // exchanges the new session for a cookie, which gets the origin of the previous cookie.
        let is_login =
            ctx.session.as_ref().is_some_and(|session| session.origin.is_some() && session.console.is_none());
        // The caller was authenticated at this index, so all its parents were valid until then.
        let origin = Origin { since: ctx.index(), ..origin }.with(Parent::Role(*role));
        Ok(Self {
            source: claims.subject().cloned(),
            ancestors: Ancestors::default().with(claims.identities())?,
            credentials,
            login: is_login.then_some((origin, claims.expires)),
            certificate: claims.certificate,
        })
    }
}

pub(crate) struct IssuedSession {
    pub(crate) credentials: Credentials,
    /// The percentage of the packed size limit in use, or `None` if the session has no policies or tags.
    pub(crate) packed_percent: Option<u32>,
}

/// Issues a session that is derived from the caller's credential, and from the device whose `code` the caller consumes.
///
/// # Errors
/// Those of [`issue_session`]; LimitExceeded if the role chain is too long.
pub(crate) fn issue_to_caller(
    ctx: &RequestContext<'_>,
    params: SessionParams,
    code: Option<&MfaCode>,
) -> Result<IssuedSession, ApiError> {
    let inherited = Inherited::from_caller(ctx, &params.holder, code)?;
    let &RequestContext { barrier, now, clock, .. } = ctx;
    issue_session(IssueContext { barrier, index: ctx.index(), state: ctx.state(), now, clock, inherited }, params)
}

/// Issues a session.
///
/// # Errors
/// PackedPolicyTooLarge, or ServiceUnavailable while the system clock is far ahead.
pub(crate) fn issue_session(issue: IssueContext<'_>, params: SessionParams) -> Result<IssuedSession, ApiError> {
    let SessionParams {
        account,
        holder,
        seconds,
        mfa,
        source_identity,
        tags,
        transitive,
        policy,
        policies,
        federation,
    } = params;
    // A session from the future would be rejected at first, and become valid later.
    if issue.now.since(issue.clock.now()) > limits::SESSION_CLOCK_SKEW {
        return Err(ApiError::new(ErrorCode::ServiceUnavailable, CLOCK_AHEAD));
    }
    let is_packed = !tags.is_empty() || policy.is_some() || !policies.is_empty();
    let expires = Timestamp::from_millis(issue.now.as_millis().saturating_add(u64::from(seconds) * 1_000));
    let Inherited { certificate, source, ancestors, credentials, login } = issue.inherited;
    let expires = login.as_ref().map_or(expires, |(_, latest)| expires.min(*latest));
    let claims = Claims {
        access_key: generate_session_key_id(account)?,
        secret: generate_secret_access_key(),
        account,
        holder,
        begun_on: issue.index,
        begun: issue.now,
        expires,
        mfa,
        certificate,
        source_identity,
        tags,
        transitive,
        policy,
        policies,
        federation,
        source,
        ancestors,
        credentials,
    };
    let (token, bytes) = match login {
        Some((origin, _)) => seal_with_origin(issue.barrier, issue.state.lineage(), &claims, &origin),
        None => seal(issue.barrier, issue.state.lineage(), &claims),
    };
    // Ancestors have their own limit.
    let bytes = bytes - claims.ancestors.encoded_len();
    let percent = (bytes * 100).div_ceil(limits::SESSION_CLAIM_BYTES);
    if bytes > limits::SESSION_CLAIM_BYTES {
        let text = format!("Packed policy consumes {percent}% of allotted space, please use smaller policy.");
        return Err(ApiError::new(ErrorCode::PackedPolicyTooLarge, text));
    }
    let credentials = Credentials::new(claims, token);
    Ok(IssuedSession { credentials, packed_percent: is_packed.then(|| u32::try_from(percent).unwrap_or(u32::MAX)) })
}

impl Credentials {
    pub(crate) fn new(claims: Claims, token: String) -> Self {
        Self {
            access_key_id: claims.access_key,
            secret_access_key: claims.secret,
            session_token: Plaintext::new(token.into_bytes()),
            // AWS returns whole seconds, and some clients cannot parse anything else.
            expiration: Timestamp::from_millis(claims.expires.as_millis() / 1_000 * 1_000),
        }
    }
}
