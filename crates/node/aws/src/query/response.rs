//! Writes the Query protocol's XML responses and errors.

use api::{Output, Value};
use bytes::Bytes;
use types::ApiError;

use super::xml::Xml;
use crate::aws_service::AwsService;
use crate::operation::Operation;

pub(crate) const RESPONSE_MEDIA_TYPE: &str = "text/xml";

/// Writes an operation's response in the standard envelope.
pub(crate) fn write_response(operation: Operation, output: &dyn Output, request_id: &str) -> Bytes {
    let mut out = Xml::default();
    out.is_precise = operation.service() == AwsService::CloudWatch;
    let name = operation.declared().name;
    let root = format!("{name}Response");
    out.open_root(&root, operation.service().namespace());
    if output.has_members() {
        out.value(&format!("{name}Result"), Value::Object(output));
    }
    out.open("ResponseMetadata");
    out.text("RequestId", request_id);
    out.close("ResponseMetadata");
    out.close(&root);
    out.finish()
}

/// Writes an error response.
pub(crate) fn write_error(service: AwsService, error: &ApiError, request_id: &str) -> Bytes {
    let mut out = Xml::default();
    out.open_root("ErrorResponse", service.namespace());
    out.open("Error");
    out.text("Type", service.fault_type(error.code));
    out.text("Code", service.error_name(error.code));
    if !error.message.is_empty() {
        out.text("Message", &error.message);
    }
    out.close("Error");
    out.text("RequestId", request_id);
    out.close("ErrorResponse");
    out.finish()
}
