//! gRPC calls directly on HTTP/2 streams.

use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use bytes::{BufMut, Bytes};
use h2::RecvStream;
use h2::client::{ResponseFuture, SendRequest};
use http::header::{CONTENT_TYPE, TE};
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderMap, HeaderValue, Request, Uri};
use prost::Message;
use tokio_rustls::rustls::ClientConfig;
use tonic::{Code, Status};

/// The flow control window of connections and streams. It is large enough that no response waits for an update.
const WINDOW_BYTES: u32 = 16 << 20;
/// A message is preceded by a compression flag and its length as a big-endian `u32`.
const PREFIX_BYTES: usize = 5;

/// An encoded request.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    method: &'static str,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl Call {
    pub(crate) fn new(method: &'static str, request: &impl Message) -> Result<Self> {
        Ok(Self::from_frames(method, encode(request)?))
    }

    pub(super) fn from_frames(method: &'static str, body: Bytes) -> Self {
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, const { HeaderValue::from_static("application/grpc") });
        headers.insert(TE, const { HeaderValue::from_static("trailers") });
        Self { method, headers, body }
    }
}

/// A handle to a connection, which closes when its last handle is dropped.
#[derive(Clone, Debug)]
pub(crate) struct GrpcConnection {
    sender: SendRequest<Bytes>,
    authority: Authority,
}

impl GrpcConnection {
    pub(crate) async fn open(address: &str, tls: Arc<ClientConfig>) -> Result<Self> {
        let stream = super::connect_tls(address, tls).await?;
        let mut builder = h2::client::Builder::new();
        builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES).enable_push(false);
        let (sender, connection) = builder.handshake(stream).await?;
        // A connection error also fails the calls, which report it.
        tokio::spawn(connection);
        Ok(Self { sender, authority: address.parse()? })
    }

    /// Queues a call. Calls that are queued without an `await` between them share one system call.
    pub(crate) fn send(&self, call: Call) -> Result<PendingResponse> {
        let uri = Uri::builder().scheme(Scheme::HTTPS).authority(self.authority.clone());
        let mut request = Request::post(uri.path_and_query(PathAndQuery::from_static(call.method)).build()?).body(())?;
        *request.headers_mut() = call.headers;
        // A new handle is always ready. At the server's stream limit, the request waits in the connection.
        let (response, mut stream) = self.sender.clone().send_request(request, false)?;
        stream.send_data(call.body, true)?;
        Ok(PendingResponse(response))
    }
}

/// A call in flight. Dropping it cancels the call. A server's error is returned as a [`Status`].
#[derive(Debug)]
pub(crate) struct PendingResponse(ResponseFuture);

impl PendingResponse {
    /// Returns the only message, with its framing.
    pub(crate) async fn unary(self) -> Result<Vec<u8>> {
        let (head, mut body) = self.0.await?.into_parts();
        ensure!(head.status.is_success(), "HTTP status {}", head.status);
        let mut received = Vec::new();
        while let Some(chunk) = body.data().await {
            let chunk = chunk?;
            body.flow_control().release_capacity(chunk.len())?;
            received.extend_from_slice(&chunk);
        }
        // A call that fails without a message has its status in the headers.
        check_status(body.trailers().await?.as_ref().unwrap_or(&head.headers))?;
        Ok(received)
    }

    pub(crate) async fn streaming(self) -> Result<MessageStream> {
        let (head, body) = self.0.await?.into_parts();
        ensure!(head.status.is_success(), "HTTP status {}", head.status);
        Ok(MessageStream { headers: head.headers, body, received: Vec::new() })
    }
}

/// A response stream that is not expected to end.
#[derive(Debug)]
pub(crate) struct MessageStream {
    headers: HeaderMap,
    body: RecvStream,
    received: Vec<u8>,
}

impl MessageStream {
    pub(crate) async fn message<M: Message + Default>(&mut self) -> Result<M> {
        loop {
            if let Some([_, length @ ..]) = self.received.first_chunk::<PREFIX_BYTES>() {
                let end = PREFIX_BYTES + u32::from_be_bytes(*length) as usize;
                if end <= self.received.len() {
                    return decode(self.received.drain(..end).as_slice());
                }
            }
            let Some(chunk) = self.body.data().await.transpose()? else {
                check_status(self.body.trailers().await?.as_ref().unwrap_or(&self.headers))?;
                bail!("the server closed the stream");
            };
            self.body.flow_control().release_capacity(chunk.len())?;
            self.received.extend_from_slice(&chunk);
        }
    }
}

/// One client's view of the shared connections. It uses them round-robin, so that all nodes get the same load.
#[derive(Debug)]
pub(crate) struct GrpcPool {
    connections: Vec<GrpcConnection>,
    turn: usize,
}

impl GrpcPool {
    /// `connections` must not be empty.
    pub(super) fn new(connections: Vec<GrpcConnection>, first: usize) -> Self {
        Self { connections, turn: first }
    }

    /// Calls `method`. If the server returns an error, the result holds it as a [`Status`].
    pub(super) async fn call<R: Message + Default>(
        &mut self,
        method: &'static str,
        request: &impl Message,
    ) -> Result<R> {
        self.turn = (self.turn + 1) % self.connections.len();
        decode(&self.connections[self.turn].send(Call::new(method, request)?)?.unary().await?)
    }
}

fn check_status(fields: &HeaderMap) -> Result<()> {
    let code = Code::from_bytes(fields.get("grpc-status").context("the response has no gRPC status")?.as_bytes());
    if code == Code::Ok {
        return Ok(());
    }
    Err(Status::from_header_map(fields).unwrap_or_else(|| Status::new(code, "")).into())
}

pub(super) fn encode(message: &impl Message) -> Result<Bytes> {
    let length = message.encoded_len();
    let mut frame = Vec::with_capacity(PREFIX_BYTES + length);
    frame.put_u8(0);
    frame.put_u32(u32::try_from(length)?);
    message.encode(&mut frame)?;
    Ok(frame.into())
}

pub(crate) fn decode<M: Message + Default>(frame: &[u8]) -> Result<M> {
    let ([compressed, length @ ..], message) =
        frame.split_first_chunk::<PREFIX_BYTES>().context("the response has no message")?;
    ensure!(
        *compressed == 0 && u32::from_be_bytes(*length) as usize == message.len(),
        "the response is not exactly one uncompressed message"
    );
    Ok(M::decode(message)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_frame_decodes() {
        let frame = encode(&"text".to_owned()).unwrap();
        assert_eq!(decode::<String>(&frame).unwrap(), "text");
        assert!((0..frame.len()).all(|length| decode::<String>(&frame[..length]).is_err()));
        assert!(decode::<String>(&frame.repeat(2)).is_err());
    }

    #[test]
    fn only_status_zero_is_a_success() {
        let mut fields = HeaderMap::new();
        assert!(check_status(&fields).is_err());
        fields.insert("grpc-status", HeaderValue::from_static("0"));
        assert!(check_status(&fields).is_ok());
        fields.insert("grpc-status", HeaderValue::from_static("14"));
        assert_eq!(check_status(&fields).unwrap_err().downcast::<Status>().unwrap().code(), Code::Unavailable);
    }
}
