//! Retries transient failures, using the same error classification and jittered backoff as the AWS SDKs.

use std::io::ErrorKind;
use std::time::Duration;

use http::StatusCode;
use net::FetchError;
use types::backoff::{Backoff, jitter};

use crate::error::DestinationError;

/// Maximum attempts per request.
pub(super) const ATTEMPTS: u32 = 5;
/// The longest delay before each retry. Jitter removes up to half of it.
const BACKOFF: Backoff =
    Backoff { initial: Duration::from_millis(if cfg!(test) { 1 } else { 500 }), max: Duration::from_secs(4) };
/// S3 error codes that are transient regardless of the HTTP status.
const TRANSIENT_CODES: [&str; 14] = [
    "BadDigest",
    "BandwidthLimitExceeded",
    "IncompleteBody",
    "InternalError",
    "OperationAborted",
    "PriorRequestNotComplete",
    "RequestLimitExceeded",
    "RequestThrottled",
    "RequestTimeout",
    "RequestTimeoutException",
    "SlowDown",
    "Throttling",
    "ThrottlingException",
    "TooManyRequestsException",
];

/// Counts the failed attempts of one request.
#[derive(Default)]
pub(super) struct Retry {
    failures: u32,
}

impl Retry {
    /// Waits for the next attempt, or returns `error` if it is permanent or the attempts are used up.
    pub(super) async fn after(&mut self, error: DestinationError) -> Result<(), DestinationError> {
        if !is_transient(&error) || !self.pause().await {
            return Err(error);
        }
        tracing::debug!(error = error.with_causes(), "retrying a request to the store");
        Ok(())
    }

    /// Waits for the next attempt. Returns false immediately if no attempts are left.
    pub(super) async fn pause(&mut self) -> bool {
        self.failures += 1;
        if self.failures >= ATTEMPTS {
            return false;
        }
        let longest = BACKOFF.delay(self.failures - 1);
        let random = u32::from_le_bytes(key_service::random());
        tokio::time::sleep(jitter(longest / 2..=longest, random)).await;
        true
    }
}

/// Returns whether a retry may succeed. A request that failed this way may still have taken effect.
pub(super) fn is_transient(error: &DestinationError) -> bool {
    match error {
        DestinationError::Stalled(_) | DestinationError::Unreachable { source: FetchError::Http(_), .. } => true,
        // These error kinds indicate a rejected certificate, an invalid proxy setting and a denial by a local firewall,
        // respectively.
        DestinationError::Unreachable { source: FetchError::Connection(error), .. } => {
            !matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::InvalidInput | ErrorKind::PermissionDenied)
        }
        DestinationError::ErrorResponse { status, code, .. } => {
            // A store that has already sent status 200 reports a server error in the body.
            status.is_success()
                || (status.is_server_error() && *status != StatusCode::NOT_IMPLEMENTED)
                || matches!(*status, StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT)
                || TRANSIENT_CODES.contains(&code.as_str())
        }
        _ => false,
    }
}
