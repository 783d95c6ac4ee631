//! Tracks whether the cluster accepts the agent's credentials and region.
//!
//! A failed read does not show this: an unknown region looks like an invalid name, and a role that cannot be assumed
//! looks like a denied secret. GetCallerIdentity needs no permission and has no input, so its result is unambiguous.

use std::sync::Arc;
use std::time::Duration;

use client::sessions::GetCallerIdentityRequest;
use tokio::time::{sleep, timeout};
use types::{ErrorCode, Reason};

use super::{Cache, Failure, FailureKind, with_jitter};

/// Interval between checks while the agent is accepted and no read fails.
const INTERVAL: Duration = Duration::from_mins(1);
/// Minimum interval between checks.
const MIN_INTERVAL: Duration = Duration::from_secs(2);
/// Interval between checks while the agent is rejected. The cluster throttles repeated authentication failures.
const REJECTED_INTERVAL: Duration = Duration::from_secs(10);

const BAD_CREDENTIALS: &str =
    "the cluster rejects the agent's credentials or role: check the credentials and `role_arn`";
const BAD_REGION: &str = "the cluster does not serve the agent's region: check `region` and AWS_REGION";
const BAD_SIGNATURE: &str = "the cluster rejects the agent's signature: check the secret access key and the clock";

/// The cluster's last decision. An outage does not change it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Unknown,
    Accepted,
    /// The reason is fixed text, because callers without the token can read it.
    Rejected(&'static str),
}

pub(super) async fn run(cache: Arc<Cache>) {
    let mut has_warned = false;
    loop {
        let response = Box::pin(cache.client.sessions().get_caller_identity(GetCallerIdentityRequest::default())).await;
        match response.map(drop) {
            Ok(()) => cache.set_access(Access::Accepted, ""),
            Err(error) => {
                let failure = Failure::from(error.clone());
                if let Some(access) = classify(&error, &failure) {
                    if access == Access::Rejected(BAD_CREDENTIALS) {
                        cache.update(|store, _| store.deny_all(&failure));
                    }
                    cache.set_access(access, &failure.error.message);
                } else if cache.access() == Access::Unknown && !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(cause = &*failure.error.message, "cannot reach the cluster; retrying");
                }
            }
        }
        sleep(MIN_INTERVAL).await;
        match cache.access() {
            Access::Unknown => {}
            Access::Accepted => drop(timeout(with_jitter(INTERVAL), cache.access_in_doubt.notified()).await),
            Access::Rejected(_) => sleep(with_jitter(REJECTED_INTERVAL)).await,
        }
    }
}

/// Returns `None` if the cluster made no decision.
fn classify(error: &client::Error, failure: &Failure) -> Option<Access> {
    Some(match error.code() {
        _ if error.reason() == Some(Reason::UnknownRegion) => Access::Rejected(BAD_REGION),
        Some(ErrorCode::InvalidSignature) => Access::Rejected(BAD_SIGNATURE),
        _ if failure.is_transient() => return None,
        _ => Access::Rejected(BAD_CREDENTIALS),
    })
}

impl Cache {
    pub(crate) fn access(&self) -> Access {
        *self.access.borrow()
    }

    /// Waits until the cluster accepts the agent.
    pub(crate) async fn accepted(&self) {
        let _is_open = self.access.subscribe().wait_for(|access| *access == Access::Accepted).await.is_ok();
    }

    /// Applies what a failed read or watch implies about access.
    pub(super) fn doubt_access(&self, failure: &Failure) {
        if failure.kind == FailureKind::Unauthenticated {
            self.set_access(Access::Rejected(BAD_CREDENTIALS), &failure.error.message);
        }
        if failure.error.code != ErrorCode::ResourceNotFound {
            self.access_in_doubt.notify_one();
        }
    }

    pub(super) fn set_access(&self, access: Access, cause: &str) {
        match (self.access.send_replace(access), access) {
            (previous, Access::Rejected(reason)) if previous != access => tracing::error!(cause, "{reason}"),
            (Access::Rejected(_), Access::Accepted) => tracing::info!("the cluster accepts the agent again"),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use client::Refusal;

    use super::*;

    #[test]
    fn unknown_region_is_recognized_with_a_certificate_and_with_an_access_key() {
        for (code, message) in [
            (ErrorCode::Validation, "1 validation error detected: Value 'mars-1' at 'region' failed to satisfy"),
            (ErrorCode::InvalidSignature, "Credential should be scoped to a valid region."),
        ] {
            let reason = code.aws_name().to_owned();
            let message = message.to_owned();
            let error = client::Error::Refused(Refusal { code: Some(code), reason, message, request_id: None });
            assert_eq!(classify(&error, &error.clone().into()), Some(Access::Rejected(BAD_REGION)));
        }
    }
}
