//! Limits on a request body: its size, how long it takes to arrive, and the node's total memory for bodies.
//!
//! tonic limits only the size of one message. It also reads the next one, and has no timeout.

use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::{Body, Bytes, HttpBody};
use http_body::{Frame, SizeHint};
use net::{ClientClock, ClientSleep};
use proto::to_wire_error;
use proto::tonic::Status;
use service::IntakePermit;
use types::{ApiError, ErrorCode, limits};

use crate::call::RequestId;

/// Size of the gRPC message prefix: the compression flag and the length.
const MESSAGE_HEADER_BYTES: usize = 5;

/// A body that fails if it is too long, times out, or exceeds the node's memory budget.
pub(crate) struct BoundedBody {
    inner: Body,
    /// Maximum message size, in bytes.
    max_bytes: usize,
    left: usize,
    deadline: ClientSleep,
    request: RequestId,
    held: IntakePermit,
}

impl BoundedBody {
    pub(crate) fn new(
        inner: Body,
        max_bytes: usize,
        request: RequestId,
        held: IntakePermit,
        clock: &ClientClock,
    ) -> Self {
        let deadline = clock.sleep(limits::BODY_TIMEOUT);
        Self { inner, max_bytes, left: max_bytes + MESSAGE_HEADER_BYTES, deadline, request, held }
    }

    fn error_status(&self, error: &ApiError) -> Status {
        to_wire_error(error, self.request.as_str())
    }
}

impl HttpBody for BoundedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        match Pin::new(&mut self.inner).poll_frame(cx) {
            Poll::Ready(Some(Ok(frame))) => {
                let length = frame.data_ref().map_or(0, Bytes::len);
                let Some(left) = self.left.checked_sub(length) else {
                    return Poll::Ready(Some(Err(self.error_status(&too_large(self.max_bytes)))));
                };
                if let Err(error) = self.held.grow(length) {
                    return Poll::Ready(Some(Err(self.error_status(&error))));
                }
                self.left = left;
                Poll::Ready(Some(Ok(frame)))
            }
            Poll::Ready(Some(Err(_))) => Poll::Ready(Some(Err(self.error_status(&body_interrupted())))),
            Poll::Ready(None) => Poll::Ready(None),
            Poll::Pending => match Pin::new(&mut self.deadline).poll(cx) {
                Poll::Ready(()) => Poll::Ready(Some(Err(self.error_status(&body_timed_out())))),
                Poll::Pending => Poll::Pending,
            },
        }
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}

pub(crate) fn too_large(max_bytes: usize) -> ApiError {
    let text = format!("The request message is larger than {max_bytes} bytes.");
    ApiError::new(ErrorCode::RequestTooLarge, text)
}

fn body_interrupted() -> ApiError {
    ApiError::new(ErrorCode::Serialization, "The request body was interrupted.")
}

fn body_timed_out() -> ApiError {
    ApiError::new(ErrorCode::RequestTimeout, "Timed out waiting for the request body.")
}
