//! Support for versioned buckets, which include all buckets with Object Lock.
//!
//! In such a bucket a plain DELETE always succeeds, frees nothing and hides the object behind a delete marker. Objects
//! are therefore deleted by version ID, which either frees their space or fails for a locked version.

use http::{Method, StatusCode};

use super::Bucket;
use super::listing::{MAX_LISTED_OBJECTS, MAX_LISTING_PAGES, Object, is_truncated, marker};
use super::request::{S3Request, parse, version_of};
use super::response::{Element, root};
use crate::error::DestinationError;

/// The version ID of an object that was written while versioning was off.
pub(super) const NULL_VERSION: &str = "null";
/// Maximum versions of one object to delete when versions cannot be listed.
const MAX_UNLISTED_VERSIONS: usize = 100;

/// The outcome of ListObjectVersions.
pub(super) enum Versions {
    /// Ordered by key, and from newest to oldest within a key.
    Listed(Vec<Version>),
    /// The store has no versioning.
    Unsupported,
    /// There may be versions, but they cannot be listed. Holds the reason.
    Unknown(&'static str),
}

/// A version of an object, or a delete marker.
pub(super) struct Version {
    key: String,
    id: String,
    /// `None` for a delete marker.
    pub(super) object: Option<Object>,
}

impl Version {
    fn parse(entry: &Element) -> Result<Self, DestinationError> {
        Ok(Self {
            key: entry.child_text("Key").ok_or(DestinationError::InvalidResponse)?.to_owned(),
            id: entry.child_text("VersionId").filter(|id| !id.is_empty()).unwrap_or(NULL_VERSION).to_owned(),
            object: (entry.name == "Version").then(|| Object::parse(entry)).transpose()?,
        })
    }
}

impl Bucket {
    /// If listings may miss backups that survive only as old object versions, returns the reason.
    pub async fn unlisted_versions(&self) -> Result<Option<&'static str>, DestinationError> {
        Ok(match self.versions(&self.prefix).await? {
            Versions::Unknown(reason) => Some(reason),
            Versions::Listed(_) | Versions::Unsupported => None,
        })
    }

    /// Lists the versions and delete markers whose keys start with `prefix`.
    pub(super) async fn versions(&self, prefix: &str) -> Result<Versions, DestinationError> {
        let mut versions = Vec::new();
        let mut next_key = None::<String>;
        let mut next_id = None::<String>;
        for _ in 0..MAX_LISTING_PAGES {
            let mut query = vec![("delimiter", "/"), ("prefix", prefix), ("versions", "")];
            query.extend(next_key.as_deref().map(|key| ("key-marker", key)));
            query.extend(next_id.as_deref().map(|id| ("version-id-marker", id)));
            let page = match self.document(S3Request::new(Method::GET, None, &query)).await {
                Ok(page) => page.text,
                Err(error) if next_key.is_some() => return Err(error),
                Err(error) if error.status() == Some(StatusCode::FORBIDDEN) => {
                    return Ok(Versions::Unknown("the store's access key lacks s3:ListBucketVersions"));
                }
                Err(error) if is_unsupported(&error) => return Ok(Versions::Unsupported),
                Err(error) => return Err(error),
            };
            let is_standard = matches!(root(&page), Some("ListVersionsResult" | "ListObjectVersionsResult"));
            let page = parse(page).await?;
            let mut entries = page.iter().filter(|entry| matches!(&*entry.name, "Version" | "DeleteMarker"));
            if !is_standard {
                // A store that does not support the `versions` parameter returns an ordinary listing.
                let foreign = Versions::Unknown("the store lists versions in a nonstandard format");
                return Ok(if entries.next().is_some() { foreign } else { Versions::Unsupported });
            }
            for entry in entries {
                versions.push(Version::parse(entry)?);
            }
            if versions.len() > MAX_LISTED_OBJECTS {
                return Err(DestinationError::ListingTooLong { limit: MAX_LISTED_OBJECTS, unit: "versions" });
            }
            if !is_truncated(&page) {
                return Ok(Versions::Listed(versions));
            }
            next_key = Some(marker(&page, "NextKeyMarker").ok_or(DestinationError::InvalidResponse)?);
            next_id = marker(&page, "NextVersionIdMarker");
        }
        Err(DestinationError::ListingTooLong { limit: MAX_LISTING_PAGES, unit: "pages" })
    }

    /// Returns the ID of the newest version of `key` that holds data.
    pub(super) async fn newest_version(&self, key: &str) -> Result<Option<String>, DestinationError> {
        let mut versions = self.versions_of(key).await?.into_iter();
        Ok(versions.find(|version| version.object.is_some()).map(|version| version.id))
    }

    /// Deletes all versions of an object. An object that cannot be deleted stays visible.
    pub(super) async fn remove(&self, key: &str) -> Result<(), DestinationError> {
        let mut versions = self.versions_of(key).await?;
        if versions.iter().all(|version| version.id == NULL_VERSION && version.object.is_some()) {
            return self.remove_unlisted(key).await;
        }
        // Delete the oldest first, so that a denied deletion leaves the current version in place. Delete markers go
        // last.
        versions.reverse();
        versions.sort_by_key(|version| version.object.is_none());
        for version in versions {
            self.delete_version(key, &version.id).await?;
        }
        Ok(())
    }

    pub(super) async fn delete_version(&self, key: &str, id: &str) -> Result<(), DestinationError> {
        match self.request(S3Request::new(Method::DELETE, Some(key), &[("versionId", id)]), &[]).await {
            // An earlier attempt deleted the version, but its response was lost.
            Err(error) if error.has_code("NoSuchVersion") || error.has_code("NoSuchKey") => Ok(()),
            outcome => outcome.map(drop),
        }
    }

    /// Returns the versions of one object, or an empty list if the store cannot list versions.
    async fn versions_of(&self, key: &str) -> Result<Vec<Version>, DestinationError> {
        let Versions::Listed(mut versions) = self.versions(key).await? else { return Ok(Vec::new()) };
        versions.retain(|version| version.key == key);
        Ok(versions)
    }

    /// Deletes an object without a listing of its version IDs. Deleting the current version exposes the next one.
    async fn remove_unlisted(&self, key: &str) -> Result<(), DestinationError> {
        for _ in 0..MAX_UNLISTED_VERSIONS {
            // Use GET because a HEAD response has no error code. The object's content is not read.
            let version = match self.request(S3Request::new(Method::GET, Some(key), &[]), &[]).await {
                // Some stores report the null ID in unversioned buckets, where the access key may lack permission to
                // delete versions.
                Ok(response) => version_of(&response).filter(|id| id != NULL_VERSION),
                Err(error) if error.has_code("NoSuchKey") => return Ok(()),
                Err(error) => return Err(error),
            };
            match version {
                Some(id) => self.delete_version(key, &id).await?,
                None => return self.remove_unversioned(key).await,
            }
        }
        Err(DestinationError::ListingTooLong { limit: MAX_UNLISTED_VERSIONS, unit: "versions of one backup" })
    }

    /// Deletes an object without a version ID.
    async fn remove_unversioned(&self, key: &str) -> Result<(), DestinationError> {
        let response = match self.request(S3Request::new(Method::DELETE, Some(key), &[]), &[]).await {
            Err(error) if error.has_code("NoSuchKey") => return Ok(()),
            response => response?,
        };
        let is_marker = response.header("x-amz-delete-marker") == Some("true");
        let Some(marker) = version_of(&response).filter(|id| is_marker && id != NULL_VERSION) else { return Ok(()) };
        // Versioning was enabled after the object was written. Remove the marker even if the data cannot be deleted.
        let deleted = self.delete_version(key, NULL_VERSION).await;
        self.delete_version(key, &marker).await.and(deleted)
    }
}

/// Returns whether the store rejected an operation as unsupported.
pub(super) fn is_unsupported(error: &DestinationError) -> bool {
    match error.status() {
        Some(StatusCode::NOT_IMPLEMENTED | StatusCode::METHOD_NOT_ALLOWED) => true,
        Some(StatusCode::BAD_REQUEST) => {
            ["InvalidArgument", "InvalidRequest", "NotImplemented"].iter().any(|code| error.has_code(code))
        }
        _ => false,
    }
}
