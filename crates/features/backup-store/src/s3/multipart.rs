//! Splits a backup into upload parts, and keeps its source alive while the store is busy.
//!
//! A node aborts a backup whose reader stalls for a minute, and uploading a part can take much longer on a slow link.
//! Reading ahead at full speed would only fill the buffer and then stall too, so the source is read in small periodic
//! steps ("trickle reads").

use std::pin::pin;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::StreamExt;
use types::limits;

use crate::destination::{BackupChunks, WrittenDigest};
use crate::error::DestinationError;

/// Part size. A store accepts up to 10,000 parts, and some require all but the last to have the same size.
pub(super) const PART_BYTES: usize = if cfg!(test) { 128 } else { 16 << 20 };
/// Interval between trickle reads. Several chunks wait in the node's buffers, and each must be consumed within
/// [`limits::BACKUP_READ_TIMEOUT`].
const TRICKLE_PAUSE: Duration = Duration::from_secs(limits::BACKUP_READ_TIMEOUT.as_secs() / 6);
/// Size of each trickle read.
const TRICKLE_BYTES: usize = limits::SNAPSHOT_CHUNK_BYTES;
/// Maximum number of bytes that trickle reads may buffer ahead of the upload.
const MAX_BUFFERED_BYTES: usize = 64 << 20;

pub(super) struct Parts {
    /// `None` once the source is exhausted.
    chunks: Option<BackupChunks>,
    buffer: BytesMut,
    written: WrittenDigest,
    /// The URL of the store, for errors.
    endpoint: String,
}

impl Parts {
    pub(super) fn new(chunks: BackupChunks, endpoint: String) -> Self {
        Self { chunks: Some(chunks), buffer: BytesMut::new(), written: WrittenDigest::default(), endpoint }
    }

    /// Returns the next part, and whether it is the last.
    pub(super) async fn next(&mut self) -> Result<(Bytes, bool), DestinationError> {
        self.fill(PART_BYTES + 1).await?;
        let part = self.buffer.split_to(self.buffer.len().min(PART_BYTES)).freeze();
        Ok((part, self.buffer.is_empty()))
    }

    /// Runs `work` against the store while continuing trickle reads from the source.
    pub(super) async fn during<T>(
        &mut self,
        work: impl Future<Output = Result<T, DestinationError>>,
    ) -> Result<T, DestinationError> {
        let trickle = pin!(async {
            while self.chunks.is_some() {
                tokio::time::sleep(TRICKLE_PAUSE).await;
                if self.buffer.len() >= MAX_BUFFERED_BYTES {
                    return Err(DestinationError::TooSlow(self.endpoint.clone()));
                }
                self.fill(self.buffer.len() + TRICKLE_BYTES).await?;
            }
            std::future::pending().await
        });
        tokio::select! {
            outcome = Box::pin(work) => outcome,
            failure = trickle => failure,
        }
    }

    /// Returns the length and checksum of everything that was read.
    pub(super) fn into_written(self) -> WrittenDigest {
        self.written
    }

    /// Reads until the buffer has `bytes` or the source is exhausted. This method is cancel safe.
    async fn fill(&mut self, bytes: usize) -> Result<(), DestinationError> {
        while self.buffer.len() < bytes
            && let Some(chunks) = &mut self.chunks
        {
            match chunks.next().await.transpose().map_err(DestinationError::SourceFailed)? {
                Some(chunk) => {
                    self.written.add(&chunk);
                    self.buffer.extend_from_slice(&chunk);
                }
                None => self.chunks = None,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use futures_util::stream;
    use tokio::time::{Instant, sleep};

    use super::*;

    /// Returns an endless backup stream. Like a real node's, it fails if it goes unread for too long.
    fn parts() -> Parts {
        let mut last_read = Instant::now();
        let chunks = stream::repeat_with(move || {
            let idle = std::mem::replace(&mut last_read, Instant::now()).elapsed();
            if idle < limits::BACKUP_READ_TIMEOUT { Ok(vec![0; TRICKLE_BYTES].into()) } else { Err("idle".to_owned()) }
        });
        Parts::new(chunks.boxed(), "https://store.test".to_owned())
    }

    #[tokio::test(start_paused = true)]
    async fn source_survives_a_slow_part() {
        let mut parts = parts();
        let slow_part = async {
            sleep(Duration::from_mins(10)).await;
            Ok(())
        };
        parts.during(slow_part).await.unwrap();
        parts.fill(parts.buffer.len() + 1).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn slow_store_fails_when_buffer_is_full() {
        let error = parts().during::<()>(std::future::pending()).await.unwrap_err();
        assert!(error.to_string().starts_with("the store at https://store.test is too slow"), "{error}");
    }
}
