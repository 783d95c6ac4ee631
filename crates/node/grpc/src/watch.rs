//! The server-streaming `WatchSecrets` RPC. It has its own handler, but uses the message tables of `api` like every
//! other operation.

use std::future::Future;

use api::Stream;
use axum::body::Body;
use futures_util::StreamExt;
use futures_util::stream::{BoxStream, once};
use http::{Request as HttpRequest, Response as HttpResponse};
use net::{ConnectionInfo, DrainSignal, UnboundedResponse};
use proto::prost::Message;
use proto::prost::bytes::Buf;
use proto::secrets::v1 as pb;
use proto::tonic::body::Body as ResponseBody;
use proto::tonic::codec::{Codec, DecodeBuf, Decoder};
use proto::tonic::server::Grpc;
use proto::tonic::{Request, Response, Status};
use proto::{check_entry_limit, to_wire_error};
use service::api::{WatchMessage, WatchSecretsInput};
use service::{Caller, Service, ServiceResponse, UseCases, WatchStream};
use tower::service_fn;
use types::{ApiError, ErrorCode, limits};

use crate::call::Call;
use crate::encode::{PreparedResponse, ResponseEncoder};
use crate::field_names;

pub(crate) const PATH: &str = "/conclave.secrets.v1.Secrets/WatchSecrets";
const CONNECTION_DRAINING: &str = "The node is closing this connection. Resume the watch on a new connection.";

/// The part of the service that serves watches.
pub(crate) trait WatchSource: UseCases {
    fn watch(
        &self,
        caller: Caller,
        input: WatchSecretsInput,
    ) -> impl Future<Output = Result<WatchStream, ApiError>> + Send;
}

impl WatchSource for Service {
    async fn watch(&self, caller: Caller, input: WatchSecretsInput) -> Result<WatchStream, ApiError> {
        self.watch(caller, input).await
    }
}

type Messages = BoxStream<'static, Result<PreparedResponse, Status>>;

pub(crate) async fn handle<U: WatchSource>(use_cases: &U, request: HttpRequest<Body>) -> HttpResponse<ResponseBody> {
    let Some(stream) = Stream::of_path(request.uri().path()) else {
        return Status::unimplemented("").into_http();
    };
    let mut grpc = Grpc::new(WatchCodec).max_decoding_message_size(limits::REQUEST_BODY_BYTES);
    grpc.server_streaming(service_fn(|request| respond(use_cases, stream, request)), request).await
}

async fn respond<U: WatchSource>(
    use_cases: &U,
    stream: &'static Stream,
    request: Request<pb::WatchSecretsRequest>,
) -> Result<Response<Messages>, Status> {
    let connection = request.extensions().get::<ConnectionInfo>();
    let leaving = connection.map(|connection| connection.leaving.clone()).unwrap_or_default();
    let (Call { caller }, message) = Call::begin(request, &use_cases.regions())?;
    let id = caller.request_id.clone();
    let refused =
        move |error: ApiError| to_wire_error(&field_names::with_proto_field_names(error, stream.request), &id);
    let messages = use_cases.watch(caller, input(message, leaving.clone())).await.map_err(&refused)?;
    let left = refused(ApiError::new(ErrorCode::ServiceUnavailable, CONNECTION_DRAINING));
    let messages = messages.map(move |message| message.and_then(|message| encoded(message, stream)).map_err(&refused));
    // A watch ends only with an error, after which the stream is not polled again.
    let messages = messages.take_until(leaving.draining()).chain(once(async move { Err(left) }));
    let mut response = Response::new(messages.boxed());
    response.extensions_mut().insert(UnboundedResponse);
    Ok(response)
}

fn input(message: pb::WatchSecretsRequest, connection: DrainSignal) -> WatchSecretsInput {
    WatchSecretsInput {
        secret_ids: message.secret_ids,
        name_prefixes: message.name_prefixes,
        after_index: message.after_index,
        history: message.history,
        include_values: message.include_values,
        include_metadata_changes: message.include_metadata_changes,
        held_versions: message.held_versions.into_iter().collect(),
        connection,
    }
}

fn encoded(message: WatchMessage, stream: &'static Stream) -> Result<PreparedResponse, ApiError> {
    PreparedResponse::new(ServiceResponse { output: Box::new(message), applied_index: 0, age: None }, stream.response)
}

#[derive(Clone, Copy)]
struct WatchCodec;

impl Codec for WatchCodec {
    type Encode = PreparedResponse;
    type Decode = pb::WatchSecretsRequest;
    type Encoder = ResponseEncoder;
    type Decoder = Self;

    fn encoder(&mut self) -> ResponseEncoder {
        ResponseEncoder
    }

    fn decoder(&mut self) -> Self {
        *self
    }
}

impl Decoder for WatchCodec {
    type Item = pb::WatchSecretsRequest;
    type Error = Status;

    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<pb::WatchSecretsRequest>, Status> {
        // tonic passes the whole message as one contiguous chunk.
        check_entry_limit("conclave.secrets.v1.WatchSecretsRequest", bytes.chunk())?;
        pb::WatchSecretsRequest::decode(bytes).map(Some).map_err(|_| Status::internal("unreadable"))
    }
}
