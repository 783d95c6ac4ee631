//! Uploads: a single request for a small object, and a multipart upload for a large one.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode};
use jiff::Timestamp as Moment;
use key_service::Barrier;
use storage::backup::{BackupChecksum, BackupError};

use super::Bucket;
use super::multipart::Parts;
use super::request::{S3Request, parse};
use super::response::text;
use super::retry::{Retry, is_transient};
use super::versioning::{NULL_VERSION, is_unsupported};
use crate::destination::{BackupChunks, WrittenDigest, blocking};
use crate::error::DestinationError;

/// Age at which an unfinished multipart upload counts as abandoned.
const ABANDONED_AFTER: Duration = Duration::from_hours(24);

/// The outcome of the request that creates the object.
enum Commit {
    /// The store confirmed the write. Holds the version ID if the bucket is versioned.
    Confirmed(Option<String>),
    /// The request failed, but one of its attempts may have taken effect.
    Unknown(DestinationError),
}

impl Bucket {
    /// Uploads a backup and reads it back. Abandoned uploads under `stale_prefix` are aborted first.
    pub(super) async fn upload(
        &self,
        key: &str,
        stale_prefix: &str,
        chunks: BackupChunks,
        barrier: Option<Arc<Barrier>>,
    ) -> Result<BackupChecksum, DestinationError> {
        let mut parts = Parts::new(chunks, self.address.endpoint());
        let is_new = parts.during(self.prepare(key, stale_prefix)).await?;
        let mut upload = Upload { bucket: self, key, id: None };
        let commit = match Box::pin(upload.send(&mut parts)).await {
            Ok(commit) => commit,
            Err(error) => {
                upload.abort().await;
                return Err(error);
            }
        };
        let error = match Box::pin(self.read_back(key, &commit, parts.into_written(), barrier)).await {
            Ok(sum) => return Ok(sum),
            Err(error) => error,
        };
        Err(match commit {
            Commit::Confirmed(version) => {
                self.discard(key, version.as_deref(), is_new || is_corrupt(&error), error).await
            }
            Commit::Unknown(failure) => {
                upload.abort().await;
                let is_absent = error.status() == Some(StatusCode::NOT_FOUND);
                if is_absent { failure } else { self.discard(key, None, is_new, failure).await }
            }
        })
    }

    /// Aborts abandoned uploads, and returns whether `key` is known to be unused. It may be in use because successive
    /// backups of an idle cluster have the same name.
    async fn prepare(&self, key: &str, stale_prefix: &str) -> Result<bool, DestinationError> {
        match self.abort_abandoned(stale_prefix).await {
            Ok(()) => {}
            // The upload would fail the same way, after the same number of retries.
            Err(error @ (DestinationError::Unreachable { .. } | DestinationError::Stalled(_))) => return Err(error),
            Err(error) if is_unsupported(&error) || error.status() == Some(StatusCode::FORBIDDEN) => {
                tracing::debug!(error = error.with_causes(), "the store does not list multipart uploads");
            }
            Err(error) => tracing::warn!(error = error.with_causes(), "cannot list abandoned multipart uploads"),
        }
        // Ignoring an error is safe: it only makes the cleanup after a failed upload more conservative.
        Ok(self.objects(key).await.is_ok_and(|objects| objects.iter().all(|object| object.key != key)))
    }

    /// Aborts the uploads of writers that were killed. Their parts are not listed as objects, but are still billed.
    async fn abort_abandoned(&self, prefix: &str) -> Result<(), DestinationError> {
        let listing = self.document(S3Request::new(Method::GET, None, &[("prefix", prefix), ("uploads", "")])).await?;
        for upload in parse(listing.text).await? {
            let started = upload.child_text("Initiated").and_then(|started| started.parse::<Moment>().ok());
            let age = started.and_then(|started| Duration::try_from(Moment::now().duration_since(started)).ok());
            if let (Some(key), Some(id)) = (upload.child_text("Key"), upload.child_text("UploadId"))
                && key.starts_with(prefix)
                && age.is_some_and(|age| age > ABANDONED_AFTER)
            {
                Upload { bucket: self, key, id: Some(id.to_owned()) }.abort().await;
            }
        }
        Ok(())
    }

    /// Compares the stored object with what was sent. This also resolves a commit whose outcome is unknown.
    async fn read_back(
        &self,
        key: &str,
        commit: &Commit,
        written: WrittenDigest,
        barrier: Option<Arc<Barrier>>,
    ) -> Result<BackupChecksum, DestinationError> {
        let is_unknown = matches!(commit, Commit::Unknown(_));
        let mut retry = Retry::default();
        loop {
            match self.download(key).await {
                Ok(object) => return blocking(move || written.compare(object, barrier)).await,
                // The store may still be assembling the object.
                Err(error) if is_unknown && error.status() == Some(StatusCode::NOT_FOUND) && retry.pause().await => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Removes an object that could not be verified, and returns the error to report. Without a version ID, the object
    /// is removed only if `is_expendable` is set, because it may be an earlier backup with the same name, or the only
    /// copy of a backup.
    async fn discard(
        &self,
        key: &str,
        version: Option<&str>,
        is_expendable: bool,
        error: DestinationError,
    ) -> DestinationError {
        let removed = match version.filter(|version| *version != NULL_VERSION) {
            Some(version) => Some(self.delete_version(key, version).await),
            None if is_expendable => Some(self.remove(key).await),
            None => None,
        };
        match removed {
            Some(Ok(())) => return error,
            Some(Err(error)) => tracing::warn!(key, error = error.with_causes(), "cannot delete an unverified backup"),
            None => {}
        }
        DestinationError::Unverified { key: key.to_owned(), source: Box::new(error) }
    }
}

/// Returns whether a read-back failed because of the content, rather than the download.
const fn is_corrupt(error: &DestinationError) -> bool {
    matches!(error, DestinationError::ReadBackMismatch | DestinationError::Backup(_))
        && !matches!(error, DestinationError::Backup(BackupError::Read(_)))
}

struct Upload<'a> {
    bucket: &'a Bucket,
    key: &'a str,
    /// The ID of the multipart upload, once one was started.
    id: Option<String>,
}

impl Upload<'_> {
    async fn send(&mut self, parts: &mut Parts) -> Result<Commit, DestinationError> {
        let (mut part, mut is_last) = parts.next().await?;
        if is_last {
            return self.commit(Method::PUT, &[], part).await;
        }
        let id = parts.during(self.start()).await?;
        self.id = Some(id.clone());
        let mut manifest = String::new();
        for number in 1_u32.. {
            let etag = parts.during(self.send_part(&id, number, part)).await?;
            let etag = etag.replace('&', "&amp;").replace('<', "&lt;");
            manifest.push_str(&format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"));
            if is_last {
                break;
            }
            (part, is_last) = parts.next().await?;
        }
        let manifest = format!("<CompleteMultipartUpload>{manifest}</CompleteMultipartUpload>");
        self.commit(Method::POST, &[("uploadId", &id)], manifest.into()).await
    }

    async fn start(&self) -> Result<String, DestinationError> {
        let started = self.bucket.document(S3Request::new(Method::POST, Some(self.key), &[("uploads", "")])).await?;
        Ok(text(&parse(started.text).await?, "UploadId").ok_or(DestinationError::InvalidResponse)?.to_owned())
    }

    /// Uploads a part and returns its ETag.
    async fn send_part(&self, id: &str, number: u32, body: Bytes) -> Result<String, DestinationError> {
        let number = number.to_string();
        let query = [("partNumber", &*number), ("uploadId", id)];
        let response =
            self.bucket.request(S3Request { body, ..S3Request::new(Method::PUT, Some(self.key), &query) }, &[]).await?;
        Ok(response.header("etag").ok_or(DestinationError::InvalidResponse)?.to_owned())
    }

    async fn commit(&self, method: Method, query: &[(&str, &str)], body: Bytes) -> Result<Commit, DestinationError> {
        match self.bucket.document(S3Request { method, object: Some(self.key), query, body }).await {
            Ok(response) => Ok(Commit::Confirmed(response.version)),
            // A retry fails with NoSuchUpload if an earlier attempt completed the upload but its response was lost.
            Err(error) if is_transient(&error) || error.has_code("NoSuchUpload") => Ok(Commit::Unknown(error)),
            Err(error) => Err(error),
        }
    }

    async fn abort(&self) {
        let Some(id) = &self.id else { return };
        match self.bucket.request(S3Request::new(Method::DELETE, Some(self.key), &[("uploadId", id)]), &[]).await {
            Err(error) if !error.has_code("NoSuchUpload") => {
                let error = error.with_causes();
                tracing::warn!(key = self.key, error, "cannot abort a multipart upload; its parts stay in the bucket");
            }
            _ => {}
        }
    }
}
