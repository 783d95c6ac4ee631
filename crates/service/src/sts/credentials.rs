//! Issues temporary credentials.

use std::sync::Arc;

use consensus::Clock;
use key_service::Barrier;
use state::{Lineage, Parent, PolicyRef};
use types::{AccountId, ApiError, ErrorCode, Plaintext, Tag, Timestamp, limits};

use super::messages::Credentials;
use crate::iam::validate::generate_secret_access_key;
use crate::pipeline::authenticate::session::access_key_id::generate_session_key_id;
use crate::pipeline::authenticate::session::{
    Claims, Federation, Holder, Origin, certificate_of, origin_of, seal, seal_with_origin,
};
use crate::pipeline::caller::Credential;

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
    /// See [`Claims::source`].
    pub(crate) source: Option<Federation>,
}

/// The context in which a session is issued.
pub(crate) struct IssueContext<'a> {
    pub(crate) barrier: &'a Barrier,
    /// The caller's credential.
    pub(crate) credential: &'a Credential,
    /// The log index of the state used to authorize the request.
    pub(crate) index: u64,
    /// The cluster epoch of that state.
    pub(crate) lineage: Option<Lineage>,
    pub(crate) now: Timestamp,
    pub(crate) clock: &'a dyn Clock,
}

pub(crate) struct IssuedSession {
    pub(crate) credentials: Credentials,
    /// The percentage of the packed size limit in use, or `None` if the session has no policies or tags.
    pub(crate) packed_percent: Option<u32>,
}

/// Issues a session.
///
/// # Errors
/// PackedPolicyTooLarge, or ServiceUnavailable while the system clock is far ahead.
pub(crate) fn issue_session(beginning: &IssueContext<'_>, asked: SessionParams) -> Result<IssuedSession, ApiError> {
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
        source,
    } = asked;
    // A session from the future would be rejected at first, and become valid later.
    if beginning.now.since(beginning.clock.now()) > limits::SESSION_CLOCK_SKEW {
        return Err(ApiError::new(ErrorCode::ServiceUnavailable, CLOCK_AHEAD));
    }
    let is_packed = !tags.is_empty() || policy.is_some() || !policies.is_empty();
    let ends = Timestamp::from_millis(beginning.now.as_millis().saturating_add(u64::from(seconds) * 1_000));
    let inherited = inherited_origin(beginning, &holder);
    let ends = inherited.as_ref().map_or(ends, |(_, latest)| ends.min(*latest));
    let claims = Claims {
        access_key: generate_session_key_id(account)?,
        secret: generate_secret_access_key(),
        account,
        holder,
        begun_on: beginning.index,
        begun: beginning.now,
        ends,
        mfa,
        certificate: certificate_of(beginning.barrier, beginning.lineage, beginning.credential),
        source_identity,
        tags,
        transitive,
        policy,
        policies,
        federation,
        source,
    };
    let (token, bytes) = match inherited {
        Some((origin, _)) => seal_with_origin(beginning.barrier, beginning.lineage, &claims, &origin),
        None => seal(beginning.barrier, beginning.lineage, &claims),
    };
    let percent = (bytes * 100).div_ceil(limits::SESSION_CLAIM_BYTES);
    if bytes > limits::SESSION_CLAIM_BYTES {
        let text = format!("Packed policy consumes {percent}% of allotted space, please use smaller policy.");
        return Err(ApiError::new(ErrorCode::PackedPolicyTooLarge, text));
    }
    let credentials = Credentials::new(claims, token);
    Ok(IssuedSession { credentials, packed_percent: is_packed.then(|| u32::try_from(percent).unwrap_or(u32::MAX)) })
}

/// Returns the origin and the latest expiry of a role session that is derived from a session with an origin.
fn inherited_origin(beginning: &IssueContext<'_>, holder: &Holder) -> Option<(Origin, Timestamp)> {
    let Holder::Role { role, .. } = holder else { return None };
    let (mut origin, latest) = origin_of(beginning.barrier, beginning.lineage, beginning.credential)?;
    // The caller was authenticated at this index, so all its parents were valid until then.
    origin.since = beginning.index;
    Some((origin.with(Parent::Role(*role)), latest))
}

impl Credentials {
    pub(crate) fn new(claims: Claims, token: String) -> Self {
        Self {
            access_key_id: claims.access_key,
            secret_access_key: claims.secret,
            session_token: Plaintext::new(token.into_bytes()),
            // AWS returns whole seconds, and some clients cannot parse anything else.
            expiration: Timestamp::from_millis(claims.ends.as_millis() / 1_000 * 1_000),
        }
    }
}
