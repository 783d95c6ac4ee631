//! The nodes under test, and single gRPC calls to them.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use client::raw::{self, Reply};
use client::{AttemptError, Client, Error, ErrorCode, Refusal, Why};
use parking_lot::Mutex;
use proto::Method;

/// A node under test.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) id: u64,
    /// The client port, as `host:port`.
    pub(crate) address: String,
    /// The caller's client, with `address` as its only endpoint.
    pub(crate) client: Client,
}

/// The cluster under test. Clients are pinned to a *slot*: a position in the node list that a replacement takes over.
#[derive(Debug)]
pub(crate) struct Target {
    /// The CA of the nodes' server certificates, in PEM.
    pub(super) ca: String,
    nodes: Mutex<Vec<Arc<Node>>>,
}

/// Why a request did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The node returned an error that guarantees that nothing changed.
    Rejected { code: ErrorCode, message: String },
    /// The request never left this process.
    NotSent(String),
    /// The request may have taken effect, or may do so later.
    Unknown(String),
}

impl Target {
    /// Creates a target. `nodes` must not be empty.
    pub(crate) fn new(ca: String, nodes: Vec<Node>) -> Arc<Self> {
        Arc::new(Self { ca, nodes: Mutex::new(nodes.into_iter().map(Arc::new).collect()) })
    }

    /// Returns the current nodes, by slot.
    pub(crate) fn nodes(&self) -> Vec<Arc<Node>> {
        self.nodes.lock().clone()
    }

    /// Moves the clients of node `old` to its replacement.
    pub(crate) fn replace(&self, old: u64, new: Node) {
        if let Some(slot) = self.nodes.lock().iter_mut().find(|node| node.id == old) {
            *slot = Arc::new(new);
        }
    }

    /// Moves the clients of a node that has left the cluster to other nodes. The last node is never removed.
    pub(crate) fn remove(&self, id: u64) {
        let mut nodes = self.nodes.lock();
        if nodes.iter().any(|node| node.id != id) {
            nodes.retain(|node| node.id != id);
        }
    }

    /// Returns the node in `slot`, wrapping around.
    pub(super) fn node(&self, slot: usize) -> Arc<Node> {
        let nodes = self.nodes.lock();
        nodes[slot % nodes.len()].clone()
    }
}

/// Sends `message` once.
pub(crate) async fn call<M: Method>(
    client: &Client,
    message: M,
    timeout: Duration,
) -> Result<Reply<M::Response>, Failure> {
    raw::call_once(client, message, timeout).await.map_err(Failure::from)
}

impl Failure {
    /// Classifies an error response. `code` is `None` if it did not come from Conclave.
    pub(super) fn from_response(code: Option<ErrorCode>, reason: &str, message: String) -> Self {
        match code {
            None | Some(ErrorCode::InternalService | ErrorCode::OutcomeUnknown) => {
                Self::Unknown(format!("{reason}: {message}"))
            }
            Some(code) => Self::Rejected { code, message },
        }
    }

    pub(crate) fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Rejected { code, .. } => Some(*code),
            Self::NotSent(_) | Self::Unknown(_) => None,
        }
    }

    /// Returns whether a fault can cause this failure, so that a later attempt may succeed.
    pub(crate) fn is_transient(&self) -> bool {
        use ErrorCode::{KeyUnavailable, RequestTimeout, ServiceUnavailable, Throttling};
        matches!(self.code(), None | Some(ServiceUnavailable | Throttling | RequestTimeout | KeyUnavailable))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Refused(Refusal { code, reason, message, .. })
            | Error::Unavailable(AttemptError { why: Why::Answer(Refusal { code, reason, message, .. }), .. }) => {
                Self::from_response(code, &reason, message)
            }
            Error::Unavailable(attempt) => Self::NotSent(attempt.to_string()),
            Error::OutcomeUnknown(attempt) => Self::Unknown(attempt.to_string()),
            other => Self::Unknown(other.to_string()),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rejected { code, message } => write!(f, "{}: {message}", code.aws_name()),
            Self::NotSent(reason) | Self::Unknown(reason) => f.write_str(reason),
        }
    }
}

impl std::error::Error for Failure {}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(code: Option<ErrorCode>) -> Refusal {
        Refusal { code, reason: "Reason".to_owned(), message: "text".to_owned(), request_id: None }
    }

    fn attempt(why: Why) -> AttemptError {
        AttemptError { endpoint: "127.0.0.1:1".to_owned(), why }
    }

    #[test]
    fn only_rejections_by_conclave_are_definite() {
        let not_found = Failure::from(Error::Refused(refusal(Some(ErrorCode::ResourceNotFound))));
        assert_eq!((not_found.code(), not_found.is_transient()), (Some(ErrorCode::ResourceNotFound), false));
        let no_quorum = Why::Answer(refusal(Some(ErrorCode::ServiceUnavailable)));
        let no_quorum = Failure::from(Error::Unavailable(attempt(no_quorum)));
        assert_eq!((no_quorum.code(), no_quorum.is_transient()), (Some(ErrorCode::ServiceUnavailable), true));
        let refused = Error::Unavailable(attempt(Why::Connection("refused".to_owned())));
        assert!(matches!(Failure::from(refused), Failure::NotSent(_)));

        for error in [
            Error::Refused(refusal(None)),
            Error::Refused(refusal(Some(ErrorCode::InternalService))),
            Error::OutcomeUnknown(attempt(Why::NoAnswer)),
            Error::Incomplete("a valid message"),
        ] {
            assert!(matches!(Failure::from(error.clone()), Failure::Unknown(_)), "{error}");
        }
    }
}
