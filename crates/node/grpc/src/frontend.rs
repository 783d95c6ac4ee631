//! The handler for all unary RPCs: it decodes the request, calls the service and encodes the response.

use api::Operation;
use axum::body::Body;
use http::{Request as HttpRequest, Response as HttpResponse};
use proto::check_entry_limit;
use proto::prost::bytes::Buf;
use proto::tonic::body::Body as ResponseBody;
use proto::tonic::codec::{Codec, DecodeBuf, Decoder};
use proto::tonic::server::Grpc;
use proto::tonic::{Request, Response, Status};
use service::UseCases;
use tower::service_fn;
use types::consistency::AGE_HEADER;
use types::limits;

use crate::call::Call;
use crate::encode::{PreparedResponse, ResponseEncoder};
use crate::{decode, field_names};

/// Handles a call to any operation. Unknown paths get `Unimplemented`.
pub(crate) async fn handle<U: UseCases>(use_cases: &U, request: HttpRequest<Body>) -> HttpResponse<ResponseBody> {
    let Some(operation) = Operation::of_path(request.uri().path()) else {
        return Status::unimplemented("").into_http();
    };
    let mut grpc = Grpc::new(OperationCodec(operation)).max_decoding_message_size(limits::REQUEST_BODY_BYTES);
    grpc.unary(service_fn(|request| respond(use_cases, operation, request)), request).await
}

async fn respond<U: UseCases>(
    use_cases: &U,
    operation: &Operation,
    request: Request<service::Request>,
) -> Result<Response<PreparedResponse>, Status> {
    let (call, request) = Call::begin(request, &use_cases.regions())?;
    let reply = use_cases.call(&call.caller, request).await;
    let reply = reply.map_err(|error| field_names::with_proto_field_names(error, operation.request));
    let age = reply.as_ref().ok().and_then(|reply| reply.age);
    let prepared = reply.and_then(|reply| PreparedResponse::new(reply, operation.response));
    let mut response = call.respond(prepared, PreparedResponse::length)?;
    if let Some(age) = age {
        let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        response.metadata_mut().insert(AGE_HEADER, age_ms.into());
    }
    Ok(response)
}

#[derive(Clone, Copy)]
struct OperationCodec(&'static Operation);

impl Codec for OperationCodec {
    type Encode = PreparedResponse;
    type Decode = service::Request;
    type Encoder = ResponseEncoder;
    type Decoder = Self;

    fn encoder(&mut self) -> ResponseEncoder {
        ResponseEncoder
    }

    fn decoder(&mut self) -> Self {
        *self
    }
}

impl Decoder for OperationCodec {
    type Item = service::Request;
    type Error = Status;

    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<service::Request>, Status> {
        let message = self.0.request;
        let mut request = service::Request::new(self.0);
        // tonic passes the whole message as one contiguous chunk.
        check_entry_limit(message.name, bytes.chunk())?;
        decode::read(bytes.chunk(), message, request.input()).map_err(|_| Status::internal("unreadable"))?;
        bytes.advance(bytes.remaining());
        Ok(Some(request))
    }
}
