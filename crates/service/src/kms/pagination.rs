//! Markers: where the next page of a listing of keys begins, sealed for the listing that it belongs to; and grant
//! tokens, which are sealed in the same way.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use key_service::SealedKind;
use state::GrantId;
use types::{ApiError, ErrorCode, KeyId};
use zeroize::Zeroizing;

use crate::pipeline::RequestContext;

/// The first byte of a marker's binding, so that no marker of one kind of listing is good for another. NextTokens of
/// secrets begin with numbers below 16.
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

/// The marker of a place in a listing. `of` says what is listed beside the kind, each part for itself.
pub(super) fn seal(ctx: &RequestContext<'_>, listing: Listing, of: &[&[u8]], position: &[u8]) -> String {
    sealed(ctx, &bound_to(ctx, listing as u8, of), position)
}

/// The place that a marker of this listing stands for.
///
/// # Errors
/// InvalidMarker for any other text.
pub(super) fn open(
    ctx: &RequestContext<'_>,
    listing: Listing,
    of: &[&[u8]],
    marker: &str,
) -> Result<Zeroizing<Vec<u8>>, ApiError> {
    opened(ctx, &bound_to(ctx, listing as u8, of), marker).ok_or_else(invalid)
}

/// The marker of a listing by numbers.
pub(super) fn open_number(
    ctx: &RequestContext<'_>,
    listing: Listing,
    of: &[&[u8]],
    marker: &str,
) -> Result<u64, ApiError> {
    let position = open(ctx, listing, of, marker)?;
    position[..].try_into().map(u64::from_le_bytes).map_err(|_| invalid())
}

/// The refusal of a marker that was not made for the request.
pub(super) fn invalid() -> ApiError {
    ApiError::new(ErrorCode::InvalidMarker, "The marker is not valid for this request.")
}

/// The token of a grant.
pub(super) fn grant_token(ctx: &RequestContext<'_>, key: KeyId, grant: GrantId) -> String {
    let names = [&key.0[..], &grant.0].concat();
    sealed(ctx, &token_bound_to(ctx), &names)
}

/// The grant that a token stands for, whoever sends it; `None` for a text that is no token of the account and region.
pub(super) fn grant_of_token(ctx: &RequestContext<'_>, token: &str) -> Option<(KeyId, GrantId)> {
    let names = opened(ctx, &token_bound_to(ctx), token)?;
    let (key, grant) = names.split_first_chunk::<16>()?;
    Some((KeyId(*key), GrantId(grant.try_into().ok()?)))
}

/// The binding of a marker: unambiguous, and equal for equal listings. The size of the page is not in it.
fn bound_to(ctx: &RequestContext<'_>, kind: u8, of: &[&[u8]]) -> Vec<u8> {
    let mut bytes = token_binding(ctx, kind);
    put(&mut bytes, ctx.principal.arn().as_bytes());
    of.iter().for_each(|part| put(&mut bytes, part));
    bytes
}

fn token_bound_to(ctx: &RequestContext<'_>) -> Vec<u8> {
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
