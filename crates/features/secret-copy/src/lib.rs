//! Copies secrets, for `conclave secret copy` and the console's comparison of environments.
//!
//! A [`Source`] has the protection that a copy must keep. A [`Plan`] checks any number of copies without reading a
//! value, and then performs them. Each write is conditional on what the plan found.
//!
//! Requests go through the caller's [`Store`], so they are authorized and audited like any others.

mod plan;
mod source;
mod store;

use types::{ApiError, ErrorCode};

pub use crate::plan::{Change, Failure, OnExisting, Outcome, Pair, Plan, Step};
pub use crate::source::{Source, Target};
pub use crate::store::{Description, Error, Keys, Reply, Store, Value, Written};

/// A reason not to copy a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("the secret does not exist")]
    NoSource,
    #[error("{0} already exists")]
    Exists(String),
    #[error("{0} is scheduled for deletion")]
    PendingDeletion(String),
    #[error("{0} is a replica")]
    Replica(String),
    #[error("{0} has rotation enabled, and a value that is stored by hand does not reach its database")]
    Rotates(String),
    #[error("{0} is not a valid secret name")]
    InvalidName(String),
    #[error("{0} has its own KMS key, which cannot protect a secret in another region or cluster")]
    KeyNotPortable(String),
    #[error("{name} does not use the KMS key {required}")]
    OtherKey { name: String, required: String, own: String },
    #[error("the resource policy of {original} denies access that the policy of {name} does not")]
    FewerDenials { original: String, name: String },
    #[error(transparent)]
    Untransferable(#[from] policy::Untransferable),
    #[error("the resource policy is not valid JSON")]
    UnreadablePolicy,
    #[error("{0} is not a JSON object")]
    NotAnObject(String),
    #[error("{0} would exceed the limit of {limit} bytes", limit = types::limits::SECRET_VALUE_BYTES)]
    TooLarge(String),
    #[error("{cause}\nThe unfinished copy could not be deleted: {kept}")]
    Unfinished { cause: String, kept: String },
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        Self::new(ErrorCode::InvalidRequest, refusal.to_string())
    }
}
