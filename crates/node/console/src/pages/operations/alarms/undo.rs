//! Reverts the completed steps of a form that needs several operations, if a later step is rejected.

use api::topics::DeleteTopicInput;
use types::{ApiError, ErrorCode};

use super::secret_filter;
use crate::request::{Visit, call};

/// What the form has created so far.
#[derive(Default)]
pub(super) struct Created {
    /// The ARN of a topic that is known not to have existed before.
    pub(super) topic: Option<String>,
    pub(super) has_subscription: bool,
    /// The metric whose filter was created.
    pub(super) filter: Option<String>,
}

impl Created {
    /// Deletes what was created. Returns `error`, with a list of anything that remains.
    pub(super) async fn undo(self, visit: &Visit<'_>, error: ApiError) -> ApiError {
        // After a server error, the failed step may still have taken effect, and it needs the earlier ones. So may
        // an alarm of the same name that another request has just created.
        let is_rejected = error.code.http_status() < 500 && error.code != ErrorCode::PreconditionNotMet;
        let mut remaining = Vec::new();
        if let Some(metric) = &self.filter
            && !(is_rejected && secret_filter::delete(visit, metric).await.is_ok())
        {
            remaining.push("metric filter");
        }
        if let Some(arn) = self.topic {
            let is_deleted = is_rejected && call!(visit, DeleteTopicInput { topic_arn: arn }).is_ok();
            remaining.extend((!is_deleted).then_some("topic"));
        } else if self.has_subscription {
            // Subscribing is idempotent, so the subscription may be an older one.
            remaining.push("subscription");
        }
        if remaining.is_empty() {
            return error;
        }
        let message = format!("{} Already saved, and reused if you retry: {}.", error.message, remaining.join(", "));
        ApiError::new(error.code, message)
    }
}
