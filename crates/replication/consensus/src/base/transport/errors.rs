//! Errors of peer requests, and what a gRPC status reveals about the request and the caller.

use std::error::Error;

use proto::{status_reason, to_wire_error};
use tonic::{Code, Status};
use types::{ApiError, NodeId, Reason};

use crate::base::transport::handshake::PeerHandshakeError;

/// Why a request to a peer failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerError {
    #[error("node {0} is not a member")]
    NotAMember(NodeId),
    #[error("node {0} reports that this node was removed from the cluster")]
    CallerRemoved(NodeId),
    /// The peer was unreachable or timed out.
    #[error("node {0} is not responding")]
    NoResponse(NodeId),
    /// The peer returned an error.
    #[error("node {id}: {why}")]
    Failed { id: NodeId, why: String },
}

/// Returns the innermost cause of a failed RPC. The outer errors say only that the RPC failed.
pub(crate) fn root_cause(status: &Status) -> String {
    if let Some(rejection) = net::certificate_rejection(status) {
        return rejection;
    }
    let Some(mut cause) = status.source() else { return status.message().to_owned() };
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

/// Returns whether a peer's response says that this node was removed.
pub(crate) fn is_removed_status(status: &Status) -> bool {
    let is_removed = status.code() == Code::PermissionDenied && status_reason(status) == Some(Reason::NodeRemoved);
    is_removed || PeerHandshakeError::find_in(status) == Some(PeerHandshakeError::Removed)
}

/// Returns whether a response says that the peer does not have the expected data directory.
pub(crate) fn is_other_data_status(status: &Status) -> bool {
    status.code() == Code::PermissionDenied && status_reason(status) == Some(Reason::OtherDataDirectory)
}

pub(crate) fn other_data() -> Status {
    to_wire_error(&ApiError::OTHER_DATA_DIRECTORY, "")
}

pub(crate) fn removed() -> Status {
    to_wire_error(&ApiError::NODE_REMOVED, "")
}

/// Returns whether a request may have been delivered. Returns `false` only if no connection could be established, or if
/// the peer rejected the caller without processing the request.
pub(crate) fn was_sent(status: &Status) -> bool {
    if matches!(status.code(), Code::PermissionDenied | Code::Unauthenticated) {
        return false;
    }
    let mut source = status.source();
    while let Some(error) = source {
        if error.is::<tonic::ConnectError>() {
            return false;
        }
        source = error.source();
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failed_connect_or_rejection_means_unsent() {
        let rejected = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        let connect = Status::from_error(Box::new(tonic::ConnectError(Box::new(rejected))));
        assert!(!was_sent(&connect));
        assert!(!was_sent(&Status::permission_denied("")));
        assert!(!was_sent(&Status::unauthenticated("")));
        let reset = std::io::Error::from(std::io::ErrorKind::ConnectionReset);
        assert!(was_sent(&Status::from_error(Box::new(reset))));
        assert!(was_sent(&Status::unavailable("tcp connect error")));
    }
}
