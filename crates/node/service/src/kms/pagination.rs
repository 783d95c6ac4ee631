//! KMS pagination markers and grant tokens.
//!
//! Both are encrypted and bound to the account and region. A marker is also bound to its caller and listing.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use key_service::SealedKind;
use state::GrantId;
use types::{AccountId, ApiError, ErrorCode, KeyId};
use zeroize::Zeroizing;

use crate::pipeline::RequestContext;

/// First byte of a marker's associated data, so that a marker is valid for only one kind of listing. Secrets Manager's
/// `NextToken` uses values below 16.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Listing {
    Keys = 16,
    Aliases = 17,
    Grants = 18,
    RetirableGrants = 19,
    Rotations = 20,
    Tags = 21,
}

const GRANT_TOKEN: u8 = 32;

/// Encrypts `position` into a marker. `of` contains the parameters that scope the listing, one per element.
pub(super) fn seal(ctx: &RequestContext<'_>, listing: Listing, of: &[&[u8]], position: &[u8]) -> String {
    sealed(ctx, &marker_binding(ctx, listing as u8, of), position)
}

/// Decrypts a marker and returns its position.
///
/// # Errors
/// `InvalidMarker` if the marker was not issued for this listing.
pub(super) fn open(
    ctx: &RequestContext<'_>,
    listing: Listing,
    of: &[&[u8]],
    marker: &str,
) -> Result<Zeroizing<Vec<u8>>, ApiError> {
    opened(ctx, &marker_binding(ctx, listing as u8, of), marker).ok_or_else(invalid)
}

/// Decrypts a marker whose position is a number.
pub(super) fn open_number(
    ctx: &RequestContext<'_>,
    listing: Listing,
    of: &[&[u8]],
    marker: &str,
) -> Result<u64, ApiError> {
    let position = open(ctx, listing, of, marker)?;
    position[..].try_into().map(u64::from_le_bytes).map_err(|_| invalid())
}

pub(super) fn invalid() -> ApiError {
    ApiError::new(ErrorCode::InvalidMarker, "The marker is not valid for this request.")
}

/// Returns a grant token, which starts with the key's account and a period.
pub(super) fn grant_token(ctx: &RequestContext<'_>, key: KeyId, grant: GrantId) -> String {
    let names = [&key.0[..], &grant.0].concat();
    let token = sealed(ctx, &grant_token_binding(ctx), &names);
    format!("{}.{token}", ctx.namespace.account)
}

/// Returns the account that a grant token claims to come from. Only [`grant_of_token`] verifies that claim.
pub(super) fn owner_of_token(token: &str) -> Option<AccountId> {
    token.split_once('.')?.0.parse().ok()
}

/// Resolves a grant token, regardless of the caller. Returns `None` unless the token was issued in this account and
/// region.
pub(super) fn grant_of_token(ctx: &RequestContext<'_>, token: &str) -> Option<(KeyId, GrantId)> {
    let token = token.strip_prefix(&format!("{}.", ctx.namespace.account)).unwrap_or(token);
    let names = opened(ctx, &grant_token_binding(ctx), token)?;
    let (key, grant) = names.split_first_chunk::<16>()?;
    Some((KeyId(*key), GrantId(grant.try_into().ok()?)))
}

/// Returns a marker's associated data, which unambiguously encodes the caller and the listing. The page size is not
/// included.
fn marker_binding(ctx: &RequestContext<'_>, kind: u8, of: &[&[u8]]) -> Vec<u8> {
    let mut bytes = token_binding(ctx, kind);
    put(&mut bytes, ctx.principal.arn().as_bytes());
    for part in of.iter() {
        put(&mut bytes, part);
    }
    bytes
}

fn grant_token_binding(ctx: &RequestContext<'_>) -> Vec<u8> {
    token_binding(ctx, GRANT_TOKEN)
}

fn token_binding(ctx: &RequestContext<'_>, kind: u8) -> Vec<u8> {
    let mut bytes = vec![kind];
    put(&mut bytes, ctx.namespace.account.to_string().as_bytes());
    put(&mut bytes, ctx.namespace.region.as_str().as_bytes());
    bytes
}

fn put(bytes: &mut Vec<u8>, part: &[u8]) {
    bytes.extend_from_slice(&(part.len() as u64).to_le_bytes());
    bytes.extend_from_slice(part);
}

fn sealed(ctx: &RequestContext<'_>, bound_to: &[u8], content: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(ctx.barrier.seal(SealedKind::NextToken, bound_to, content))
}

fn opened(ctx: &RequestContext<'_>, bound_to: &[u8], text: &str) -> Option<Zeroizing<Vec<u8>>> {
    let sealed = URL_SAFE_NO_PAD.decode(text).ok()?;
    ctx.barrier.open(SealedKind::NextToken, bound_to, &sealed).ok()
}
