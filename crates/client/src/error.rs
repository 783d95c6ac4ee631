//! The errors of a call.

use std::fmt;
use std::time::Duration;

use proto::WireError;
use tonic::Status;
use types::ErrorCode;

/// A call without an answer.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The request was refused. Trying it again as it is changes nothing.
    #[error("{0}")]
    Refused(Refusal),
    /// No endpoint served the request within the deadline or the number of attempts. Nothing was changed.
    #[error("no endpoint serves the request, and nothing was changed: {0}")]
    Unavailable(AttemptError),
    /// A write may or may not have been applied. Look at its object, or repeat the write with the same
    /// ClientRequestToken.
    #[error("the outcome of the write is unknown: it may have been applied: {0}")]
    OutcomeUnknown(AttemptError),
    /// A read had no answer in time.
    #[error("no answer within the deadline: {0}")]
    DeadlineExceeded(AttemptError),
    /// The answer lacks a part that it must have.
    #[error("the answer has no {0}")]
    Incomplete(&'static str),
    /// No node has confirmed a kept value for longer than [`Cache::max_stale`](crate::Cache::max_stale).
    #[error("the kept value is too old: no node has confirmed it for {} seconds", .0.as_secs())]
    Stale(Duration),
}

impl Error {
    /// The code to branch on; `None` where no code says it, and for a code that this build does not know.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused(refusal) => refusal.code,
            Self::Unavailable(_) | Self::Stale(_) => Some(ErrorCode::ServiceUnavailable),
            Self::OutcomeUnknown(_) => Some(ErrorCode::OutcomeUnknown),
            Self::DeadlineExceeded(_) | Self::Incomplete(_) => None,
        }
    }

    /// The id of the request that was refused, or of the attempt that the error reports.
    pub fn request_id(&self) -> Option<&str> {
        match self {
            Self::Refused(refusal) => refusal.request_id.as_deref(),
            Self::Unavailable(last) | Self::OutcomeUnknown(last) | Self::DeadlineExceeded(last) => last.request_id(),
            Self::Incomplete(_) | Self::Stale(_) => None,
        }
    }

    /// Returns whether a write may have been applied although it has no answer.
    pub const fn is_outcome_unknown(&self) -> bool {
        matches!(self, Self::OutcomeUnknown(_))
    }
}

/// A refusal by the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The code; `None` for one that this build does not know, or when the refusal is not the cluster's.
    pub code: Option<ErrorCode>,
    /// The AWS code as it came, or the name of the gRPC status without one.
    pub reason: String,
    /// The text, for people.
    pub message: String,
    /// The id under which the cluster has recorded the request.
    pub request_id: Option<String>,
}

impl Refusal {
    pub(crate) fn of_cluster(error: WireError) -> Self {
        let WireError { code, reason, message, request_id } = error;
        Self { code, reason, message, request_id: Some(request_id).filter(|id| !id.is_empty()) }
    }

    /// Of something between here and the cluster.
    pub(crate) fn of_other(status: &Status) -> Self {
        Self {
            code: None,
            reason: format!("{:?}", status.code()),
            message: status.message().to_owned(),
            request_id: None,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)?;
        if !self.message.is_empty() {
            write!(f, ": {}", self.message)?;
        }
        match &self.request_id {
            Some(id) => write!(f, " (request {id})"),
            None => Ok(()),
        }
    }
}

/// The failure of one attempt at one endpoint.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{endpoint}: {why}")]
pub struct AttemptError {
    /// `host:port` of the endpoint.
    pub endpoint: String,
    /// The reason.
    pub why: Why,
}

impl AttemptError {
    /// The id under which the node has recorded the attempt.
    pub fn request_id(&self) -> Option<&str> {
        match &self.why {
            Why::Answer(refusal) => refusal.request_id.as_deref(),
            Why::Connection(_) | Why::Certificate(_) | Why::NoAnswer => None,
        }
    }
}

/// The reason why an attempt has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Why {
    /// The node answered with this.
    Answer(Refusal),
    /// There was no connection, or it was lost.
    Connection(String),
    /// The node has refused the client certificate. The text names the certificate's file and its fault.
    Certificate(String),
    /// The endpoint took too long.
    NoAnswer,
}

impl fmt::Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Answer(refusal) => write!(f, "{refusal}"),
            Self::Connection(what) | Self::Certificate(what) => f.write_str(what),
            Self::NoAnswer => f.write_str("no answer in time"),
        }
    }
}
