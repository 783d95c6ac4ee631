//! Downloads that resume after a connection failure.

use std::io::{self, Read};

use bytes::{Buf, Bytes};
use http::{Method, StatusCode};
use net::{FetchError, StreamingResponse};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::Bucket;
use super::request::{S3Request, STALL_TIMEOUT};
use super::retry::Retry;
use crate::error::DestinationError;

/// Number of chunks to prefetch. It is small because many readers need only the header.
const CHUNKS_AHEAD: usize = 4;

impl Bucket {
    /// Opens an object and returns a blocking reader. Dropping the reader closes the connection.
    ///
    /// If a delete marker hides the object, its newest version is opened.
    pub(super) async fn download(&self, key: &str) -> Result<Box<dyn Read + Send>, DestinationError> {
        let (response, version) = match self.fetch(key, None, &[]).await {
            Err(missing) if missing.status() == Some(StatusCode::NOT_FOUND) => {
                let version = self.newest_version(key).await?.ok_or(missing)?;
                (self.fetch(key, Some(&version), &[]).await?, Some(version))
            }
            response => (response?, None),
        };
        let transfer = Transfer {
            bucket: self.clone(),
            key: key.to_owned(),
            version,
            etag: response.header("etag").map(str::to_owned),
            length: response.header("content-length").and_then(|length| length.parse().ok()),
            response,
            position: 0,
            skip: 0,
        };
        let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
        tasks::spawn(async move {
            tokio::select! {
                () = Box::pin(transfer.run(&sender)) => {}
                () = sender.closed() => {}
            }
        });
        Ok(Box::new(Download { chunks, chunk: Some(Bytes::new()) }))
    }

    async fn fetch(
        &self,
        key: &str,
        version: Option<&str>,
        headers: &[(&'static str, &str)],
    ) -> Result<StreamingResponse, DestinationError> {
        let query = version.map(|version| ("versionId", version));
        self.request(S3Request::new(Method::GET, Some(key), query.as_slice()), headers).await
    }
}

/// The asynchronous half of a download.
struct Transfer {
    bucket: Bucket,
    key: String,
    version: Option<String>,
    etag: Option<String>,
    length: Option<u64>,
    response: StreamingResponse,
    /// Bytes delivered to the reader so far.
    position: u64,
    /// Bytes at the start of the response that the reader already has.
    skip: u64,
}

impl Transfer {
    async fn run(mut self, chunks: &mpsc::Sender<io::Result<Option<Bytes>>>) {
        loop {
            let next = self.next().await;
            let is_last = !matches!(next, Ok(Some(_)));
            if chunks.send(next.map_err(io::Error::other)).await.is_err() || is_last {
                return;
            }
        }
    }

    /// Returns the next chunk. Only consecutive failures count as attempts, so a long download survives many resets.
    async fn next(&mut self) -> Result<Option<Bytes>, DestinationError> {
        let mut retry = Retry::default();
        while self.length != Some(self.position) {
            let error = match timeout(STALL_TIMEOUT, self.response.next()).await {
                Ok(Ok(Some(mut chunk))) => {
                    let skipped = usize::try_from(self.skip).unwrap_or(usize::MAX).min(chunk.len());
                    chunk.advance(skipped);
                    self.skip -= skipped as u64;
                    if chunk.is_empty() {
                        continue;
                    }
                    self.position += chunk.len() as u64;
                    return Ok(Some(chunk));
                }
                Ok(Ok(None)) if self.length.is_none() => break,
                Ok(Ok(None)) => FetchError::Connection(io::ErrorKind::UnexpectedEof.into()),
                Ok(Err(error)) => error,
                Err(_) => FetchError::Timeout,
            };
            retry.after(self.bucket.transport_error(error)).await?;
            self.resume().await?;
        }
        Ok(None)
    }

    async fn resume(&mut self) -> Result<(), DestinationError> {
        let range = format!("bytes={}-", self.position);
        let mut headers = vec![("range", &*range)];
        // A weak ETag, which proxies produce, never satisfies `If-Match`.
        headers.extend(self.etag.as_deref().filter(|etag| !etag.starts_with("W/")).map(|etag| ("if-match", etag)));
        let replaced = DestinationError::Replaced(self.key.clone());
        let response = match self.bucket.fetch(&self.key, self.version.as_deref(), &headers).await {
            Err(error) if error.status() == Some(StatusCode::PRECONDITION_FAILED) => return Err(replaced),
            response => response?,
        };
        if response.header("etag").zip(self.etag.as_deref()).is_some_and(|(now, before)| now != before) {
            return Err(replaced);
        }
        // A store that ignores `Range` sends the whole object again.
        let start = if response.status() == StatusCode::PARTIAL_CONTENT { range_start(&response) } else { Some(0) };
        self.skip =
            start.and_then(|start| self.position.checked_sub(start)).ok_or(DestinationError::InvalidResponse)?;
        self.response = response;
        Ok(())
    }
}

fn range_start(response: &StreamingResponse) -> Option<u64> {
    response.header("content-range")?.strip_prefix("bytes ")?.split_once('-')?.0.parse().ok()
}

/// The blocking half of a download.
struct Download {
    chunks: mpsc::Receiver<io::Result<Option<Bytes>>>,
    /// `None` after the end of the object.
    chunk: Option<Bytes>,
}

impl Read for Download {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.chunk.as_ref().is_some_and(Bytes::is_empty) {
            self.chunk = self.chunks.blocking_recv().ok_or_else(|| io::Error::other("the download was aborted"))??;
        }
        let Some(chunk) = &mut self.chunk else { return Ok(0) };
        let bytes = chunk.len().min(into.len());
        chunk.copy_to_slice(&mut into[..bytes]);
        Ok(bytes)
    }
}
