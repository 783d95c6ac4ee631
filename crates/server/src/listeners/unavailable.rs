//! Error responses from a node that accepts no requests because it is sealed, has not joined a cluster, or has been
//! expelled.

use std::time::Duration;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use consensus::Replica;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use tokio_util::sync::CancellationToken;
use types::ApiError;
use uuid::Uuid;

const AWS_JSON: &str = "application/x-amz-json-1.1";
/// How often to check whether the node is still a cluster member.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Notifies the client port when the node is expelled, which is permanent.
pub(crate) async fn retire(replica: Replica, retired: CancellationToken) {
    while replica.eviction_reason().is_none() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    retired.cancel();
}

/// Builds the error response for a request that reached neither API, in the request's protocol.
pub(crate) fn error_response(error: &ApiError, is_grpc: bool) -> Response {
    let request_id = Uuid::new_v4().to_string();
    if is_grpc {
        return proto::to_wire_error(error, &request_id).into_http::<Body>();
    }
    let status = StatusCode::from_u16(error.code.http_status()).unwrap_or(StatusCode::SERVICE_UNAVAILABLE);
    let json = serde_json::json!({ "__type": error.code.aws_name(), "message": &*error.message });
    (status, [(CONTENT_TYPE.as_str(), AWS_JSON), ("x-amzn-requestid", &*request_id)], json.to_string()).into_response()
}

#[cfg(test)]
mod tests {
    use consensus::EvictionReason;
    use types::ErrorCode;

    use super::*;

    fn refuse(reason: EvictionReason, is_grpc: bool) -> Response {
        error_response(&ApiError::new(ErrorCode::ServiceUnavailable, reason.to_string()), is_grpc)
    }

    #[test]
    fn both_apis_report_service_unavailable() {
        let grpc = refuse(EvictionReason::Removed, true);
        let status = tonic::Status::from_header_map(grpc.headers()).unwrap();
        assert_eq!(proto::from_wire_error(&status).unwrap().code, Some(ErrorCode::ServiceUnavailable));
        assert!(status.message().contains("was removed from the cluster"));
        let aws = refuse(EvictionReason::OtherData, false);
        assert_eq!(aws.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(aws.headers()[CONTENT_TYPE], AWS_JSON);
    }
}
