//! Error responses from a node that accepts no requests because it is sealed, has not joined a cluster, or has been
//! expelled.

use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use consensus::Replica;
use http::header::CONTENT_TYPE;
use tokio_util::sync::CancellationToken;
use types::ApiError;
use uuid::Uuid;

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
pub(crate) fn error_response(request: &Request, error: ApiError) -> Response {
    let request_id = Uuid::new_v4().to_string();
    if is_grpc(request) {
        proto::to_wire_error(&error, &request_id).into_http::<Body>()
    } else {
        aws::reject(request, error, &request_id)
    }
}

pub(crate) fn is_grpc(request: &Request) -> bool {
    let content_type = request.headers().get(CONTENT_TYPE);
    content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

#[cfg(test)]
mod tests {
    use http::StatusCode;
    use types::ErrorCode;

    use super::*;

    fn refuse(path: &str, content_type: &str, header: (&str, &str)) -> Response {
        let request = http::Request::post(path).header(CONTENT_TYPE, content_type).header(header.0, header.1);
        error_response(&request.body(Body::empty()).unwrap(), ApiError::SEALED)
    }

    #[test]
    fn grpc_caller_gets_a_status() {
        let response = refuse("/", "application/grpc", ("te", "trailers"));
        let status = tonic::Status::from_header_map(response.headers()).unwrap();
        assert_eq!(proto::from_wire_error(&status).unwrap().code, Some(ErrorCode::ServiceUnavailable));
        assert!(status.message().contains("sealed"));
    }

    #[tokio::test]
    async fn aws_caller_gets_its_own_protocol_and_a_retry_delay() {
        const JSON: &str = "application/x-amz-json-1.1";
        const JSON_10: &str = "application/x-amz-json-1.0";
        const CBOR: &str = "application/cbor";
        const CBOR_PATH: &str = "/service/GraniteServiceVersion20100801/operation/ListMetrics";
        for (path, sent, header, expected) in [
            ("/", JSON, ("x-amz-target", "secretsmanager.GetSecretValue"), JSON),
            ("/", JSON_10, ("x-amz-target", "GraniteServiceVersion20100801.ListMetrics"), JSON_10),
            ("/", "application/x-www-form-urlencoded", ("accept", "*/*"), "text/xml"),
            (CBOR_PATH, CBOR, ("smithy-protocol", "rpc-v2-cbor"), CBOR),
        ] {
            let response = refuse(path, sent, header);
            assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
            assert_eq!(response.headers()[CONTENT_TYPE], expected);
            let delay: u32 = response.headers()["x-amz-retry-after"].to_str().unwrap().parse().unwrap();
            assert!((1_000..=2_000).contains(&delay), "{delay}");
            let body = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
            assert!(String::from_utf8_lossy(&body).contains("sealed"), "{body:?}");
        }
    }
}
