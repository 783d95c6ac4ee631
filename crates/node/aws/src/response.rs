//! Builds HTTP responses: common headers and error bodies.

use std::ops::RangeInclusive;
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderName, HeaderValue, StatusCode};
use serde::Serialize;
use service::ServiceResponse;
use types::backoff::jitter;
use types::consistency::{AGE_HEADER, APPLIED_INDEX_HEADER};
use types::{ApiError, ErrorCode};

use crate::aws_service::{AwsService, Format, cloudwatch_shape};
use crate::operation::{MEDIA_TYPE, MEDIA_TYPE_10};
use crate::{cbor, json, query};

const REQUEST_ID: HeaderName = HeaderName::from_static("x-amzn-requestid");
const ERROR_TYPE: HeaderName = HeaderName::from_static("x-amzn-errortype");
/// Carries the Query protocol name of a CloudWatch error. Clients use it to choose the exception type.
const QUERY_ERROR: HeaderName = HeaderName::from_static("x-amzn-query-error");
const SMITHY_PROTOCOL: HeaderName = HeaderName::from_static("smithy-protocol");
const APPLIED_INDEX: HeaderName = HeaderName::from_static(APPLIED_INDEX_HEADER);
const AGE: HeaderName = HeaderName::from_static(AGE_HEADER);
/// Distinguishes a write that may have been applied from one that failed. AWS clients see both as InternalServiceError.
const OUTCOME: HeaderName = HeaderName::from_static("x-conclave-outcome");
/// The minimum delay before a retry. Without it, an SDK uses up its three attempts within 150 ms.
const RETRY_AFTER: HeaderName = HeaderName::from_static("x-amz-retry-after");
/// SDKs add no jitter to this delay, so a constant would make clients that are refused together return together.
const RETRY_DELAY: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(2);

/// A JSON error body. The key is `Message` or `message`, matching the AWS service.
#[derive(Serialize)]
struct ErrorJson<'a> {
    #[serde(rename = "__type")]
    code: &'a str,
    #[serde(rename = "Message", skip_serializing_if = "Option::is_none")]
    modelled: Option<&'a str>,
    #[serde(rename = "message", skip_serializing_if = "Option::is_none")]
    other: Option<&'a str>,
}

/// Builds the response in the format used by `service`, which defaults to Secrets Manager if the request does not
/// specify a service. The HTTP server adds the `Date` header.
pub(crate) fn respond(
    service: AwsService,
    format: Format,
    result: Result<ServiceResponse<Bytes>, ApiError>,
    request_id: &str,
) -> Response {
    let mut response = match result {
        Ok(reply) => success_response(reply),
        Err(error) => error_response(service, format, &error, request_id),
    };
    let media_type = match format {
        Format::AwsJson => MEDIA_TYPE,
        Format::AwsJson10 => MEDIA_TYPE_10,
        Format::Cbor => cbor::MEDIA_TYPE,
        Format::Xml => query::RESPONSE_MEDIA_TYPE,
        Format::Json => "application/json",
    };
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    if format == Format::Cbor {
        headers.insert(SMITHY_PROTOCOL, HeaderValue::from_static(cbor::PROTOCOL));
    }
    if let Ok(request_id) = HeaderValue::from_str(request_id) {
        headers.insert(REQUEST_ID, request_id);
    }
    response
}

/// Builds a success response, with headers for the applied index and age of the state that was read.
fn success_response(reply: ServiceResponse<Bytes>) -> Response {
    let mut response = Response::new(Body::from(reply.output));
    let headers = response.headers_mut();
    headers.insert(APPLIED_INDEX, reply.applied_index.into());
    if let Some(age) = reply.age {
        headers.insert(AGE, u64::try_from(age.as_millis()).unwrap_or(u64::MAX).into());
    }
    response
}

fn error_response(service: AwsService, format: Format, error: &ApiError, request_id: &str) -> Response {
    let mut response = match format {
        Format::AwsJson => json_error_response(service, error),
        Format::AwsJson10 | Format::Cbor => cloudwatch_error_response(format, error),
        Format::Xml => Response::new(Body::from(query::write_error(service, error, request_id))),
        Format::Json => Response::new(Body::from(json::write_error(service, error, request_id))),
    };
    *response.status_mut() =
        StatusCode::from_u16(service.http_status(error.code)).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    if matches!(error.code, ErrorCode::ServiceUnavailable | ErrorCode::OutcomeUnknown) {
        response.headers_mut().insert(RETRY_AFTER, retry_delay_ms().into());
    }
    if error.code == ErrorCode::OutcomeUnknown {
        response.headers_mut().insert(OUTCOME, HeaderValue::from_static("unknown"));
    }
    response
}

fn retry_delay_ms() -> u64 {
    let mut random = [0; 4];
    // Without randomness, the shortest delay still works.
    let _filled = aws_lc_rs::rand::fill(&mut random);
    u64::try_from(jitter(RETRY_DELAY, u32::from_ne_bytes(random)).as_millis()).unwrap_or(u64::MAX)
}

fn cloudwatch_error_response(format: Format, error: &ApiError) -> Response {
    let code = format!("com.amazonaws.cloudwatch.v2010_08_01#{}", cloudwatch_shape(error.code));
    let members =
        ErrorJson { code: &code, modelled: None, other: Some(&*error.message).filter(|text| !text.is_empty()) };
    let body = match format {
        Format::Cbor => cbor::encoded(&members),
        _ => serde_json::to_vec(&members).unwrap_or_default(),
    };
    let service = AwsService::CloudWatch;
    let name = HeaderValue::try_from(format!("{};{}", service.error_name(error.code), service.fault_type(error.code)));
    let mut response = Response::new(Body::from(body));
    response.headers_mut().extend(name.map(|name| (QUERY_ERROR, name)));
    response
}

fn json_error_response(service: AwsService, error: &ApiError) -> Response {
    let message = Some(&*error.message).filter(|message| !message.is_empty());
    let modelled = service.capitalizes_message_key(error.code);
    let code = service.error_name(error.code);
    let json = ErrorJson { code, modelled: message.filter(|_| modelled), other: message.filter(|_| !modelled) };
    let mut response = Response::new(Body::from(serde_json::to_vec(&json).unwrap_or_default()));
    response.headers_mut().insert(ERROR_TYPE, HeaderValue::from_static(code));
    response
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn refused_clients_get_different_delays() {
        let delays = (0..20).map(|_| {
            let error = Err(ErrorCode::ServiceUnavailable.into());
            respond(AwsService::CloudWatch, Format::Xml, error, "r").headers()[RETRY_AFTER].clone()
        });
        assert!(delays.collect::<BTreeSet<_>>().len() > 3);
    }
}
