//! The `CreateBackup` RPC. It has its own handler because it streams the backup file in chunks.

use std::future::Future;

use axum::body::Body;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use http::{Request as HttpRequest, Response as HttpResponse};
use net::{ExtraSendTime, UnboundedResponse};
use proto::cluster::v1 as pb;
use proto::prost::Message;
use proto::to_wire_error;
use proto::tonic::body::Body as ResponseBody;
use proto::tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use proto::tonic::server::Grpc;
use proto::tonic::{Request, Response, Status};
use service::{BackupDownload, Caller, Service, UseCases};
use tower::service_fn;
use types::{ApiError, limits};

use crate::call::Call;

pub(crate) const PATH: &str = "/conclave.cluster.v1.Backups/CreateBackup";

/// The part of the service that creates backups.
pub(crate) trait BackupSource: UseCases {
    fn back_up(&self, caller: Caller) -> impl Future<Output = Result<BackupDownload, ApiError>> + Send;
}

impl BackupSource for Service {
    async fn back_up(&self, caller: Caller) -> Result<BackupDownload, ApiError> {
        self.create_backup(caller).await
    }
}

type Messages = BoxStream<'static, Result<pb::CreateBackupResponse, Status>>;

pub(crate) async fn handle<U: BackupSource>(use_cases: &U, request: HttpRequest<Body>) -> HttpResponse<ResponseBody> {
    let mut grpc = Grpc::new(BackupCodec);
    grpc.server_streaming(service_fn(|request| respond(use_cases, request)), request).await
}

async fn respond<U: BackupSource>(
    use_cases: &U,
    request: Request<pb::CreateBackupRequest>,
) -> Result<Response<Messages>, Status> {
    let (Call { caller }, _) = Call::begin(request, &use_cases.regions())?;
    let id = caller.request_id.clone();
    let rejected = move |error: ApiError| to_wire_error(&error, &id);
    let BackupDownload { secrets, chunks } = use_cases.back_up(caller).await.map_err(&rejected)?;
    let message = move |piece| pb::CreateBackupResponse { secrets, piece };
    let mut response = Response::new(chunks.map(move |piece| piece.map(message).map_err(&rejected)).boxed());
    response.extensions_mut().insert(UnboundedResponse);
    // The reader may be slow, such as a tape drive or a process behind a pipe.
    response.extensions_mut().insert(ExtraSendTime(limits::BACKUP_READ_TIMEOUT.saturating_sub(limits::SEND_TIMEOUT)));
    Ok(response)
}

#[derive(Clone, Copy)]
struct BackupCodec;

impl Codec for BackupCodec {
    type Encode = pb::CreateBackupResponse;
    type Decode = pb::CreateBackupRequest;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        *self
    }

    fn decoder(&mut self) -> Self {
        *self
    }
}

impl Encoder for BackupCodec {
    type Item = pb::CreateBackupResponse;
    type Error = Status;

    fn encode(&mut self, message: pb::CreateBackupResponse, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message.encode(out).map_err(|error| Status::internal(error.to_string()))
    }
}

impl Decoder for BackupCodec {
    type Item = pb::CreateBackupRequest;
    type Error = Status;

    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<pb::CreateBackupRequest>, Status> {
        pb::CreateBackupRequest::decode(bytes).map(Some).map_err(|_| Status::internal("unreadable"))
    }
}
