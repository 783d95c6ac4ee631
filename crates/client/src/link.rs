//! Sends one pre-encoded gRPC request to one node. Operating on bytes avoids compiling this code again for each method.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use futures_util::Stream;
use http::uri::PathAndQuery;
use proto::prost::bytes::{Buf, BufMut, Bytes};
use tokio::task::yield_now;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::connect::NodeChannel;
use crate::liveness::Liveness;
use crate::testing::TestCluster;

/// Maximum response size. It fits a page of 1,000 roles with their trust policies.
const MAX_RESPONSE_BYTES: usize = 64 << 20;

pub(crate) type ResponseFuture = Pin<Box<dyn Future<Output = Result<Response<Bytes>, Status>> + Send>>;
/// The encoded messages of a response stream.
pub(crate) type MessageStream = Pin<Box<dyn Stream<Item = Result<Bytes, Status>> + Send>>;

/// The transport to one node.
#[derive(Clone)]
pub(crate) enum Transport {
    Channel(Arc<NodeChannel>),
    /// An in-process test cluster.
    Test(TestCluster),
}

/// A request that is being sent.
pub(crate) struct PendingResponse {
    pub(crate) response: ResponseFuture,
    /// The state of the connection that carries the request.
    pub(crate) liveness: Liveness,
}

/// Calls the unary method at `path`.
pub(crate) fn unary(link: &Transport, path: &'static str, request: Request<Bytes>) -> PendingResponse {
    match link {
        Transport::Channel(node) => {
            let (channel, liveness) = node.current();
            let response = async move {
                ready(channel).await?.unary(request, PathAndQuery::from_static(path), PassthroughCodec).await
            };
            PendingResponse { response: Box::pin(response), liveness }
        }
        Transport::Test(cluster) => {
            let cluster = cluster.clone();
            let response = async move {
                // Let other tasks run, as a network round trip would.
                yield_now().await;
                cluster.respond(path, request).map(Response::new)
            };
            PendingResponse { response: Box::pin(response), liveness: Liveness::default() }
        }
    }
}

/// Calls the server-streaming method at `path`. Fails if the node goes silent before the stream opens. Returns the
/// messages, and the state of their connection.
pub(crate) async fn streaming(
    link: Transport,
    path: &'static str,
    request: Request<Bytes>,
) -> Result<(MessageStream, Liveness), Status> {
    match link {
        Transport::Channel(node) => {
            let (channel, liveness) = node.current();
            let mut grpc = ready(channel).await?;
            let call = grpc.server_streaming(request, PathAndQuery::from_static(path), PassthroughCodec);
            let messages = liveness.unless_silent(call).await?.into_inner();
            Ok((Box::pin(messages), liveness))
        }
        Transport::Test(cluster) if path == crate::watch::PATH => Ok((cluster.watch(request)?, Liveness::default())),
        Transport::Test(_) => Err(Status::unimplemented("the test cluster does not support this method")),
    }
}

async fn ready(channel: Channel) -> Result<Grpc<Channel>, Status> {
    let mut grpc = Grpc::new(channel).max_decoding_message_size(MAX_RESPONSE_BYTES);
    grpc.ready().await.map_err(|error| Status::unknown(format!("Service was not ready: {error}")))?;
    Ok(grpc)
}

/// A codec that passes encoded messages through unchanged.
struct PassthroughCodec;

impl Codec for PassthroughCodec {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for PassthroughCodec {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        // Reserve up front, because a reallocation would leave parts of a secret value in freed memory.
        out.reserve(message.len());
        out.put(message);
        Ok(())
    }
}

impl Decoder for PassthroughCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(message.copy_to_bytes(message.remaining())))
    }
}
