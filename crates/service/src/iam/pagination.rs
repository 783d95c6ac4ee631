//! Pages of listings, and the markers between them.
//!
//! A marker holds the name that the next page begins behind, sealed for the caller and the listing.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use key_service::SealedKind;
use types::{ApiError, ErrorCode, limits};

use super::validate::Page;
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::Action;

/// The first byte of a marker's binding. Those of keys and of secrets are smaller numbers.
const MARKER: u8 = 48;

/// A listing: its action, and the names that it is about.
pub(super) struct Listing<'a> {
    pub(super) action: Action,
    pub(super) of: &'a [&'a str],
}

/// One page of `entries`, which come in the order of the keys that they have with them, and the marker of the next
/// page.
///
/// # Errors
/// Validation for a marker that was not made for this listing.
pub(super) fn page<T>(
    ctx: &RequestContext<'_>,
    listing: &Listing<'_>,
    page: &Page,
    entries: impl Iterator<Item = (String, T)>,
) -> Result<(Vec<T>, Option<String>), ApiError> {
    page_from(ctx, listing, page, |_| entries)
}

/// One page of a listing that may be long, as [`page`] makes it. `entries` is given the last key of the page before,
/// and begins behind it or earlier.
///
/// # Errors
/// Those of [`page`].
pub(super) fn page_from<T, E: Iterator<Item = (String, T)>>(
    ctx: &RequestContext<'_>,
    listing: &Listing<'_>,
    page: &Page,
    entries: impl FnOnce(Option<&str>) -> E,
) -> Result<(Vec<T>, Option<String>), ApiError> {
    page_with_room(ctx, listing, page, |_| 0, entries)
}

/// One page of a listing whose entries may be large, as [`page_from`] makes it. It ends before its entries, by `size`,
/// have more bytes than a page may.
///
/// # Errors
/// Those of [`page`].
pub(super) fn page_with_room<T, E: Iterator<Item = (String, T)>>(
    ctx: &RequestContext<'_>,
    listing: &Listing<'_>,
    page: &Page,
    size: impl Fn(&T) -> usize,
    entries: impl FnOnce(Option<&str>) -> E,
) -> Result<(Vec<T>, Option<String>), ApiError> {
    let bound_to = bound_to(ctx, listing);
    let after = page.marker.as_ref().map(|marker| open(ctx, &bound_to, marker)).transpose()?;
    // The entry before the page may be gone by now.
    let is_behind = |key: &String| after.as_ref().is_none_or(|after| key > after);
    let mut entries = entries(after.as_deref()).filter(|(key, _)| is_behind(key)).peekable();
    let (mut listed, mut last, mut room) = (Vec::new(), None, limits::PAGE_BYTES);
    while listed.len() < page.limit
        && let Some((key, entry)) = entries.next_if(|(_, entry)| last.is_none() || size(entry) <= room)
    {
        room = room.saturating_sub(size(&entry));
        listed.push(entry);
        last = Some(key);
    }
    let last = last.filter(|_| entries.peek().is_some());
    let seal = |key: String| ctx.barrier.seal(SealedKind::NextToken, &bound_to, key.as_bytes());
    Ok((listed, last.map(|key| URL_SAFE_NO_PAD.encode(seal(key)))))
}

fn open(ctx: &RequestContext<'_>, bound_to: &[u8], marker: &str) -> Result<String, ApiError> {
    let sealed = URL_SAFE_NO_PAD.decode(marker).ok();
    let opened = sealed.and_then(|sealed| ctx.barrier.open(SealedKind::NextToken, bound_to, &sealed).ok());
    opened
        .and_then(|opened| String::from_utf8(opened.to_vec()).ok())
        .ok_or_else(|| ApiError::new(ErrorCode::Validation, "Invalid Marker."))
}

/// Unambiguous, and equal for equal listings of one caller. The size of the page is not in it.
fn bound_to(ctx: &RequestContext<'_>, listing: &Listing<'_>) -> Vec<u8> {
    let account = ctx.namespace.account.to_string();
    let principal = ctx.principal.arn();
    let mut bytes = vec![MARKER];
    for part in
        [account.as_str(), principal.as_str(), listing.action.name()].into_iter().chain(listing.of.iter().copied())
    {
        bytes.extend_from_slice(&(part.len() as u64).to_le_bytes());
        bytes.extend_from_slice(part.as_bytes());
    }
    bytes
}
