//! Listings of the objects in a bucket.

use std::collections::BTreeSet;

use http::Method;
use jiff::Timestamp as Moment;
use types::Timestamp;

use super::Bucket;
use super::request::{S3Request, parse};
use super::response::{Element, root, text};
use super::versioning::Versions;
use crate::error::DestinationError;

/// Maximum pages per listing. S3 returns up to 1,000 objects per page.
pub(super) const MAX_LISTING_PAGES: usize = 1_000;
/// Maximum objects or object versions per listing.
pub(super) const MAX_LISTED_OBJECTS: usize = 250_000;

#[derive(Debug)]
pub(super) struct Object {
    pub(super) key: String,
    pub(super) bytes: u64,
    pub(super) at: Timestamp,
}

impl Object {
    /// Parses an entry. A malformed one is an error, since skipping it would hide a backup.
    pub(super) fn parse(entry: &Element) -> Result<Self, DestinationError> {
        let parse = || {
            let at: Moment = entry.child_text("LastModified")?.parse().ok()?;
            let at = Timestamp::from_millis(u64::try_from(at.as_millisecond()).unwrap_or_default());
            Some(Self { key: entry.child_text("Key")?.to_owned(), bytes: entry.child_text("Size")?.parse().ok()?, at })
        };
        parse().ok_or(DestinationError::InvalidResponse)
    }
}

impl Bucket {
    /// Lists the objects whose keys start with `prefix` and have no further slash.
    ///
    /// Objects behind a delete marker are included. They still hold data, and they may be all that is left after
    /// someone has emptied a locked bucket.
    pub(super) async fn objects(&self, prefix: &str) -> Result<Vec<Object>, DestinationError> {
        let mut objects = self.current_objects(prefix).await?;
        if let Versions::Listed(versions) = self.versions(prefix).await? {
            let mut keys: BTreeSet<_> = objects.iter().map(|object| object.key.clone()).collect();
            let stored = versions.into_iter().filter_map(|version| version.object);
            objects.extend(stored.filter(|object| keys.insert(object.key.clone())));
        }
        Ok(objects)
    }

    async fn current_objects(&self, prefix: &str) -> Result<Vec<Object>, DestinationError> {
        let mut objects = Vec::new();
        let mut next = None::<String>;
        for _ in 0..MAX_LISTING_PAGES {
            let mut query = vec![("delimiter", "/"), ("list-type", "2"), ("prefix", prefix)];
            query.extend(next.as_deref().map(|next| ("continuation-token", next)));
            let page = self.document(S3Request::new(Method::GET, None, &query)).await?.text;
            // An HTML page returned instead of a listing must not be mistaken for an empty bucket.
            if !matches!(root(&page), Some("ListBucketResult" | "ListBucketV2Result" | "ListObjectsV2Result")) {
                return Err(DestinationError::InvalidResponse);
            }
            let page = parse(page).await?;
            for entry in page.iter().filter(|element| element.name == "Contents") {
                objects.push(Object::parse(entry)?);
            }
            if objects.len() > MAX_LISTED_OBJECTS {
                return Err(DestinationError::ListingTooLong { limit: MAX_LISTED_OBJECTS, unit: "objects" });
            }
            if !is_truncated(&page) {
                return Ok(objects);
            }
            next = Some(marker(&page, "NextContinuationToken").ok_or(DestinationError::InvalidResponse)?);
        }
        Err(DestinationError::ListingTooLong { limit: MAX_LISTING_PAGES, unit: "pages" })
    }
}

pub(super) fn is_truncated(page: &[Element]) -> bool {
    text(page, "IsTruncated").is_some_and(|flag| flag.trim().eq_ignore_ascii_case("true"))
}

/// Returns the pagination token with this name, unless it is missing or empty.
pub(super) fn marker(page: &[Element], name: &str) -> Option<String> {
    text(page, name).filter(|marker| !marker.is_empty()).map(str::to_owned)
}
