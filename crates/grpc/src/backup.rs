//! The `CreateBackup` RPC. It has its own handler because it streams the backup file in chunks.

use std::future::Future;

use axum::body::Body;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use http::{Request as HttpRequest, Response as HttpResponse};
use net::{Endless, Leisure};
use proto::cluster::v1 as pb;
use proto::prost::Message;
use proto::to_wire_error;
use proto::tonic::body::Body as AnswerBody;
use proto::tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use proto::tonic::server::Grpc;
use proto::tonic::{Request, Response, Status};
use service::{BackupPieces, Caller, Service, UseCases};
use tower::service_fn;
use types::{ApiError, limits};

use crate::call::Call;

pub(crate) const PATH: &str = "/conclave.cluster.v1.Backups/CreateBackup";

/// The part of the service that creates backups.
pub(crate) trait BackedUp: UseCases {
    fn back_up(&self, caller: Caller) -> impl Future<Output = Result<BackupPieces, ApiError>> + Send;
}

impl BackedUp for Service {
    async fn back_up(&self, caller: Caller) -> Result<BackupPieces, ApiError> {
        self.create_backup(caller).await
    }
}

type Messages = BoxStream<'static, Result<pb::CreateBackupResponse, Status>>;

pub(crate) async fn handle<U: BackedUp>(use_cases: &U, request: HttpRequest<Body>) -> HttpResponse<AnswerBody> {
    let mut grpc = Grpc::new(OfBackup);
    grpc.server_streaming(service_fn(|request| answer(use_cases, request)), request).await
}

async fn answer<U: BackedUp>(
    use_cases: &U,
    request: Request<pb::CreateBackupRequest>,
) -> Result<Response<Messages>, Status> {
    let (Call { caller }, _) = Call::begin(request, use_cases.regions())?;
    let id = caller.request_id.clone();
    let refused = move |error: ApiError| to_wire_error(&error, &id);
    let BackupPieces { secrets, pieces } = use_cases.back_up(caller).await.map_err(&refused)?;
    let message = move |piece| pb::CreateBackupResponse { secrets, piece };
    let mut response = Response::new(pieces.map(move |piece| piece.map(message).map_err(&refused)).boxed());
    response.extensions_mut().insert(Endless);
    // The reader may be slow, such as a tape drive or a process behind a pipe.
    response.extensions_mut().insert(Leisure(limits::BACKUP_READ_TIMEOUT.saturating_sub(limits::SEND_TIMEOUT)));
    Ok(response)
}

#[derive(Clone, Copy)]
struct OfBackup;

impl Codec for OfBackup {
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

impl Encoder for OfBackup {
    type Item = pb::CreateBackupResponse;
    type Error = Status;

    fn encode(&mut self, message: pb::CreateBackupResponse, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message.encode(out).map_err(|error| Status::internal(error.to_string()))
    }
}

impl Decoder for OfBackup {
    type Item = pb::CreateBackupRequest;
    type Error = Status;

    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<pb::CreateBackupRequest>, Status> {
        pb::CreateBackupRequest::decode(bytes).map(Some).map_err(|_| Status::internal("unreadable"))
    }
}
