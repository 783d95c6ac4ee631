//! Reads a complete request body, with size and time limits. The buffer is zeroized afterwards, since it may contain a
//! secret.

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use http_body_util::BodyExt;
use net::ClientClock;
use service::IntakePermit;
use types::{ApiError, ErrorCode, limits};
use zeroize::Zeroizing;

/// Maximum initial allocation, even if the client declares a longer body.
const MAX_INITIAL_CAPACITY: usize = 16 << 10;

/// Reads the whole body and charges it to `held`.
///
/// # Errors
/// RequestTooLarge or RequestTimeout if a limit is exceeded, ServiceUnavailable if the node has no memory left for
/// requests, and Serialization if the client aborts.
pub(crate) async fn read(body: Body, held: &IntakePermit, clock: &ClientClock) -> Result<Zeroizing<Vec<u8>>, ApiError> {
    match clock.timeout(limits::BODY_TIMEOUT, collect(body, held)).await {
        Ok(result) => result,
        Err(_) => Err(ApiError::new(ErrorCode::RequestTimeout, "Timed out waiting for the request body.")),
    }
}

async fn collect(mut body: Body, held: &IntakePermit) -> Result<Zeroizing<Vec<u8>>, ApiError> {
    let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    if announced > limits::REQUEST_BODY_BYTES {
        return Err(too_large(body, announced).await);
    }
    let mut whole = Zeroizing::new(Vec::with_capacity(announced.min(MAX_INITIAL_CAPACITY)));
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_| ApiError::new(ErrorCode::Serialization, "The request body was interrupted."))?;
        let Ok(data) = frame.into_data() else { continue };
        if whole.len() + data.len() > limits::REQUEST_BODY_BYTES {
            drop(whole);
            return Err(too_large(body, announced).await);
        }
        held.grow(data.len())?;
        append(&mut whole, &data);
    }
    Ok(whole)
}

/// Appends to the buffer, zeroizing the old allocation if it has to grow.
pub(crate) fn append(whole: &mut Zeroizing<Vec<u8>>, more: &[u8]) {
    let needed = whole.len() + more.len();
    if needed > whole.capacity() {
        let mut moved = Zeroizing::new(Vec::with_capacity(needed.max(2 * whole.capacity())));
        moved.extend_from_slice(whole);
        *whole = moved;
    }
    whole.extend_from_slice(more);
}

/// Returns RequestTooLarge. The body is drained first, unless it is far over the limit, because many clients do not
/// read the response until they have sent the whole body.
async fn too_large(mut body: Body, announced: usize) -> ApiError {
    let mut left = Some(limits::DISCARDED_BODY_BYTES).filter(|max| announced <= *max);
    while let Some(bytes) = left {
        let Some(Ok(frame)) = body.frame().await else { break };
        left = bytes.checked_sub(frame.data_ref().map_or(0, Bytes::len));
    }
    let text = format!("The request body is larger than {} bytes.", limits::REQUEST_BODY_BYTES);
    ApiError::new(ErrorCode::RequestTooLarge, text)
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::io;

    use futures_util::{StreamExt, stream};
    use service::Intake;
    use tokio::sync::mpsc;

    use super::*;

    /// Returns a body without a declared length.
    fn pieces(pieces: impl IntoIterator<Item = Bytes>) -> Body {
        let pieces: VecDeque<_> = pieces.into_iter().collect();
        Body::from_stream(stream::iter(pieces.into_iter().map(Ok::<_, io::Error>)))
    }

    async fn read(body: Body) -> Result<Zeroizing<Vec<u8>>, ApiError> {
        super::read(body, &Intake::default().begin(None, 0).unwrap(), &ClientClock::default()).await
    }

    async fn refusal(body: Body) -> ErrorCode {
        read(body).await.unwrap_err().code
    }

    #[tokio::test]
    async fn chunked_body_equals_whole_body() {
        let bytes: Vec<u8> = (0..200_000_u32).map(|n| n.to_le_bytes()[0] ^ n.to_le_bytes()[1]).collect();
        assert_eq!(*read(Body::from(bytes.clone())).await.unwrap(), bytes);
        let chunks = bytes.chunks(777).map(Bytes::copy_from_slice);
        assert_eq!(*read(pieces(chunks)).await.unwrap(), bytes);
        assert!(read(Body::empty()).await.unwrap().is_empty());
    }

    #[tokio::test]
    async fn limit_applies_with_and_without_content_length() {
        let max = Bytes::from(vec![b' '; limits::REQUEST_BODY_BYTES]);
        let one = Bytes::from_static(b" ");
        assert_eq!(read(Body::from(max.clone())).await.unwrap().len(), max.len());
        assert_eq!(read(pieces([max.clone()])).await.unwrap().len(), max.len());
        assert_eq!(refusal(Body::from([max.as_ref(), &one].concat())).await, ErrorCode::RequestTooLarge);
        assert_eq!(refusal(pieces([max, one])).await, ErrorCode::RequestTooLarge);
    }

    #[tokio::test]
    async fn slightly_oversized_body_is_drained() {
        let (sender, receiver) = mpsc::channel(1);
        let client = tokio::spawn(async move {
            let chunk = Bytes::from(vec![b' '; 64 << 10]);
            for _ in 0..limits::DISCARDED_BODY_BYTES / chunk.len() {
                sender.send(Ok::<_, io::Error>(chunk.clone())).await.unwrap();
            }
        });
        let body = stream::unfold(receiver, |mut receiver| async { Some((receiver.recv().await?, receiver)) });
        assert_eq!(refusal(Body::from_stream(body)).await, ErrorCode::RequestTooLarge);
        client.await.unwrap();
    }

    #[tokio::test]
    async fn endless_body_is_cut_off() {
        let chunk = Bytes::from(vec![b' '; 64 << 10]);
        let endless = stream::repeat_with(move || Ok::<_, io::Error>(chunk.clone()));
        assert_eq!(refusal(Body::from_stream(endless)).await, ErrorCode::RequestTooLarge);
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_body_times_out() {
        let started = stream::iter([Ok::<_, io::Error>(Bytes::from_static(b"{"))]);
        assert_eq!(refusal(Body::from_stream(started.chain(stream::pending()))).await, ErrorCode::RequestTimeout);
    }

    #[tokio::test]
    async fn interrupted_body_is_rejected() {
        let started =
            stream::iter([Ok(Bytes::from_static(b"{}")), Err(io::Error::from(io::ErrorKind::ConnectionReset))]);
        assert_eq!(refusal(Body::from_stream(started)).await, ErrorCode::Serialization);
    }
}
