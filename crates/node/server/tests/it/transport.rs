//! Sends raw HTTP and gRPC requests.

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic::body::Body;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tower::ServiceExt;

/// Sends a request without TLS, and returns the status and the whole response. `line` is the method and the target.
pub(crate) async fn http(address: &str, line: &str, headers: &str, body: &str) -> (u16, String) {
    let length = body.len();
    let request = format!(
        "{line} HTTP/1.1\r\nhost: {address}\r\n{headers}connection: close\r\ncontent-length: {length}\r\n\r\n{body}"
    );
    let mut stream = TcpStream::connect(address).await.unwrap();
    let mut response = Vec::new();
    // A server that responds without reading the body resets the connection afterwards.
    let _reset = (stream.write_all(request.as_bytes()).await, stream.read_to_end(&mut response).await);
    let response = String::from_utf8(response).unwrap();
    (response.split(' ').nth(1).unwrap_or_else(|| panic!("no response to {line:.80}")).parse().unwrap(), response)
}

/// Calls a method, and waits for its error or the start of its first response.
pub(crate) async fn grpc(channel: &Channel, path: &str, message: &[u8]) -> Code {
    let frame = [&[0], &u32::try_from(message.len()).unwrap().to_be_bytes()[..], message].concat();
    let request = http::Request::post(path).header("content-type", "application/grpc").header("te", "trailers");
    let request = request.body(Body::new(Full::new(Bytes::from(frame)))).unwrap();
    let response = channel.clone().oneshot(request).await.unwrap_or_else(|error| panic!("{path}: {error:?}"));
    let status = match Status::from_header_map(response.headers()) {
        Some(status) => Some(status),
        None => {
            response.into_body().frame().await.and_then(|frame| Status::from_header_map(frame.ok()?.trailers_ref()?))
        }
    };
    status.map_or(Code::Ok, |status| status.code())
}
