//! Pagination for IAM list operations.
//!
//! A marker contains the key of the last entry returned. It is encrypted and bound to the caller and the listing.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use key_service::SealedKind;
use types::{ApiError, ErrorCode, limits};

use super::validate::Page;
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::Action;

/// First byte of a marker's associated data. KMS and Secrets Manager tokens use smaller values.
const MARKER: u8 = 48;

/// Identifies a listing by its action and the names that scope it.
pub(super) struct Listing<'a> {
    pub(super) action: Action,
    pub(super) of: &'a [&'a str],
}

/// Returns one page of `entries` and the marker for the next page. `entries` must be sorted by key.
///
/// # Errors
/// `Validation` if the marker was not issued for this listing.
pub(super) fn page<T>(
    ctx: &RequestContext<'_>,
    listing: &Listing<'_>,
    page: &Page,
    entries: impl Iterator<Item = (String, T)>,
) -> Result<(Vec<T>, Option<String>), ApiError> {
    page_from(ctx, listing, page, |_| entries)
}

/// Like [`page`], for listings that may be long. `entries` receives the last key of the previous page so that it can
/// skip ahead, but it may also return earlier entries.
pub(super) fn page_from<T, E: Iterator<Item = (String, T)>>(
    ctx: &RequestContext<'_>,
    listing: &Listing<'_>,
    page: &Page,
    entries: impl FnOnce(Option<&str>) -> E,
) -> Result<(Vec<T>, Option<String>), ApiError> {
    page_with_byte_limit(ctx, listing, page, |_| 0, entries)
}

/// Like [`page_from`], for entries that may be large. Ends the page before the total `size` of its entries exceeds the
/// page size limit, but always includes at least one entry.
pub(super) fn page_with_byte_limit<T, E: Iterator<Item = (String, T)>>(
    ctx: &RequestContext<'_>,
    listing: &Listing<'_>,
    page: &Page,
    size: impl Fn(&T) -> usize,
    entries: impl FnOnce(Option<&str>) -> E,
) -> Result<(Vec<T>, Option<String>), ApiError> {
    let bound_to = marker_binding(ctx, listing);
    let after = page.marker.as_ref().map(|marker| open(ctx, &bound_to, marker)).transpose()?;
    // Compare keys, because the last entry of the previous page may have been deleted since.
    let is_behind = |key: &String| after.as_ref().is_none_or(|after| key > after);
    let mut entries = entries(after.as_deref()).filter(|(key, _)| is_behind(key)).peekable();
    let mut listed = Vec::new();
    let mut last = None;
    let mut remaining = limits::PAGE_BYTES;
    while listed.len() < page.limit
        && let Some((key, entry)) = entries.next_if(|(_, entry)| last.is_none() || size(entry) <= remaining)
    {
        remaining = remaining.saturating_sub(size(&entry));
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

/// Returns a marker's associated data, which unambiguously encodes the caller and the listing. The page size is not
/// included.
fn marker_binding(ctx: &RequestContext<'_>, listing: &Listing<'_>) -> Vec<u8> {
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
