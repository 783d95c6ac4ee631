//! New credentials.

use std::sync::Arc;

use key_service::Barrier;
use state::{Lineage, PolicyRef};
use types::{AccessKeyId, AccountId, ApiError, ErrorCode, Plaintext, Tag, Timestamp, limits};

use super::{Claims, Federation, Holder, Purpose, Session, seal};
use crate::api::sessions::Credentials;
use crate::caller::Credential;
use crate::shape::identity::draw_secret;

/// The beginning of the ids of a session's credentials.
const ID_PREFIX: &str = "ASIA";
const BASE32: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

/// A session that is to begin.
pub(crate) struct SessionAsked {
    pub(crate) account: AccountId,
    pub(crate) holder: Holder,
    pub(crate) seconds: u32,
    /// Time of the last code of an MFA device.
    pub(crate) mfa: Option<Timestamp>,
    pub(crate) source_identity: Option<Arc<str>>,
    pub(crate) tags: Vec<Tag>,
    pub(crate) transitive: Vec<Arc<str>>,
    pub(crate) policy: Option<Arc<str>>,
    pub(crate) policies: Vec<PolicyRef>,
    pub(crate) federation: Option<Federation>,
}

/// The circumstances in which a session begins.
pub(crate) struct Beginning<'a> {
    pub(crate) barrier: &'a Barrier,
    /// The credential of the caller.
    pub(crate) credential: &'a Credential,
    /// The log index of the state that this was decided on.
    pub(crate) index: u64,
    /// The life of the cluster that the state is of.
    pub(crate) lineage: Option<Lineage>,
    pub(crate) now: Timestamp,
}

/// A session that has begun.
pub(crate) struct Begun {
    pub(crate) credentials: Credentials,
    /// The part of the room for policies and tags that is taken, in percent; absent if there are none.
    pub(crate) packed_percent: Option<u32>,
}

/// Begins a session.
///
/// # Errors
/// PackedPolicyTooLarge.
pub(crate) fn begin(beginning: &Beginning<'_>, asked: SessionAsked) -> Result<Begun, ApiError> {
    let SessionAsked { account, holder, seconds, mfa, source_identity, tags, transitive, policy, policies, federation } =
        asked;
    let is_packed = !tags.is_empty() || policy.is_some() || !policies.is_empty();
    let ends = Timestamp::from_millis(beginning.now.as_millis().saturating_add(u64::from(seconds) * 1_000));
    let claims = Claims {
        access_key: draw_id(account)?,
        secret: draw_secret(),
        account,
        holder,
        begun_on: beginning.index,
        begun: beginning.now,
        ends,
        mfa,
        certificate: certificate(beginning),
        source_identity,
        tags,
        transitive,
        policy,
        policies,
        federation,
    };
    let (token, bytes) = seal(beginning.barrier, beginning.lineage, &claims);
    let percent = (bytes * 100).div_ceil(limits::SESSION_CLAIM_BYTES);
    if bytes > limits::SESSION_CLAIM_BYTES {
        let text = format!("Packed policy consumes {percent}% of allotted space, please use smaller policy.");
        return Err(ApiError::new(ErrorCode::PackedPolicyTooLarge, text));
    }
    let credentials = Credentials {
        access_key_id: claims.access_key,
        secret_access_key: claims.secret,
        session_token: Plaintext::new(token.into_bytes()),
        // AWS tells whole seconds, and some clients read nothing else.
        expiration: Timestamp::from_millis(ends.as_millis() / 1_000 * 1_000),
    };
    Ok(Begun { credentials, packed_percent: is_packed.then(|| u32::try_from(percent).unwrap_or(u32::MAX)) })
}

/// The client certificate that a session rests on: the caller's own, or that of the session which it is begun in. So
/// the end of a certificate's binding ends every session that came of it.
fn certificate(beginning: &Beginning<'_>) -> Option<Arc<str>> {
    match beginning.credential {
        Credential::Signature(check) => {
            Session::open(beginning.barrier, beginning.lineage, check.session_token()?)?.claims.certificate
        }
        Credential::Console(cookie) => {
            Session::open_ticket(beginning.barrier, beginning.lineage, Purpose::Cookie, cookie)?.claims.certificate
        }
        credential => credential.certificate().map(Arc::from),
    }
}

/// An id of AWS's form, from which the account can be read: five bytes of its number and five drawn ones.
pub(super) fn draw_id(account: AccountId) -> Result<AccessKeyId, ApiError> {
    let [_, _, _, number @ ..] = account.number().to_be_bytes();
    let drawn = key_service::random::<5>();
    let bits = number.into_iter().chain(drawn).fold(0_u128, |bits, byte| bits << 8 | u128::from(byte));
    let digit = |place: u32| usize::try_from(bits >> (5 * place) & 31).unwrap_or_default();
    let id: String = ID_PREFIX.chars().chain((0..16).rev().map(|place| char::from(BASE32[digit(place)]))).collect();
    AccessKeyId::parse(&id).ok_or(ErrorCode::InternalService.into())
}

/// The account of a session's credentials; `None` for other ids.
pub(super) fn account_of(id: &AccessKeyId) -> Option<AccountId> {
    let digits = id.as_str().strip_prefix(ID_PREFIX).filter(|digits| digits.len() == 16)?;
    let number = digits.bytes().take(8).try_fold(0_u64, |number, byte| {
        let digit = BASE32.iter().position(|known| *known == byte)?;
        Some(number << 5 | u64::try_from(digit).ok()?)
    })?;
    AccountId::from_number(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_account_stands_in_the_id() {
        for text in ["000000000000", "123456789012", "999999999999"] {
            let account = text.parse().unwrap();
            let (one, other) = (draw_id(account).unwrap(), draw_id(account).unwrap());
            assert!(one.as_str().starts_with("ASIA") && one.as_str().len() == 20, "{one:?}");
            assert_eq!(account_of(&one), Some(account));
            assert_ne!(one, other);
        }
        assert_eq!(account_of(&AccessKeyId::parse("AKIAIOSFODNN7EXAMPLE").unwrap()), None);
    }
}
