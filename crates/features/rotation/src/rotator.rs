//! The interface between the rotation engine and rotators. A [`Rotator`] runs steps and accesses the cluster through a
//! [`Store`].
//!
//! The engine invokes the steps in order. Any step may be repeated with the same token, after a failure or a leader
//! change, so rotators must be idempotent.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use types::{Plaintext, SecretArn, VersionId};

pub use types::RotationStep as Step;

/// The boxed future returned by [`Rotator`] and [`Store`] methods.
pub type RotationFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, Failure>> + Send + 'a>>;

#[derive(Clone, Debug)]
pub struct Invocation {
    pub step: Step,
    pub secret: SecretArn,
    /// The ID of the version that the rotation creates. It is the same in all steps.
    pub token: VersionId,
    pub timeout: Duration,
    /// Lets a built-in rotator use the master secret even if the database rejects the current password.
    pub may_reset: bool,
    pub purpose: Purpose,
}

/// Why a step runs. This determines which password [`SecretStage::Pending`] holds, and so how a failure names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The pending version holds a new password.
    Rotate,
    /// The pending version holds the current password.
    Test,
    /// The pending and current versions are swapped.
    RollBack,
}

/// The reason why a step failed. The message is stored and shown to callers who may not be allowed to read the secret.
/// It must not include the secret value, a server's or function's own text, or a host or user named in the secret.
///
/// Messages have the form "what failed: why (code); what to do".
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    pub message: String,
    /// True if a database checked a password and rejected it.
    pub is_password_rejected: bool,
    /// The rotator's own explanation. It is stored encrypted, and shown only to callers who may read the secret.
    pub rotator_message: Option<String>,
}

impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Failure")
            .field("message", &self.message)
            .field("is_password_rejected", &self.is_password_rejected)
            .finish_non_exhaustive()
    }
}

impl Failure {
    pub fn new(message: impl fmt::Display) -> Self {
        Self { message: message.to_string(), is_password_rejected: false, rotator_message: None }
    }

    /// Adds the rotator's own explanation, unless it is blank.
    #[must_use]
    pub fn with_rotator_message(self, message: &str) -> Self {
        let message = message.trim();
        Self { rotator_message: (!message.is_empty()).then(|| message.to_owned()), ..self }
    }

    /// Reports that a database checked a password and rejected it.
    pub fn password_rejected(message: impl fmt::Display) -> Self {
        Self { is_password_rejected: true, ..Self::new(message) }
    }

    /// Reports a step that exceeded its timeout.
    pub fn timed_out(step: Step, timeout: Duration) -> Self {
        Self::new(format_args!(
            "{} timed out after {timeout:?}; check that the database or service is reachable and not overloaded, or \
             update the rotator with a longer --timeout",
            step.name()
        ))
    }

    /// Reports a condition that only a bug can cause.
    pub fn internal(what: impl fmt::Display) -> Self {
        Self::new(format_args!("internal error: {what}; retry, and report a bug if it happens again"))
    }
}

/// A version of the secret being rotated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecretStage {
    /// AWSCURRENT.
    Current,
    /// AWSPENDING, the version that the rotation creates.
    Pending,
    /// AWSPREVIOUS or, in [`Step::RetireSecret`], the version whose credential must be revoked.
    Previous,
}

/// Runs the steps of a rotation.
pub trait Rotator: fmt::Debug + Send + Sync {
    /// Runs a step. Succeeds if the step was already completed.
    fn invoke<'a>(&'a self, invocation: &'a Invocation, store: &'a dyn Store) -> RotationFuture<'a, ()>;
}

/// A built-in rotator's view of the store: one secret, and the master secrets that the rotator may use.
pub trait Store: Send + Sync {
    /// Returns a version's value, or `None` if the version does not exist or has no value.
    fn value(&self, which: SecretStage) -> RotationFuture<'_, Option<Plaintext>>;

    /// Returns the current value of a master secret. Fails unless the rotator was granted access to it.
    fn master(&self, arn: &str) -> RotationFuture<'_, Plaintext>;

    /// Generates a password of `length` characters, with at least one of each character class and none of `excluded`.
    ///
    /// # Errors
    /// Fails if the constraints cannot be satisfied.
    fn random_password<'a>(&'a self, length: usize, excluded: &'a str) -> RotationFuture<'a, Plaintext>;

    /// Sets the value of the pending version. Does nothing if it already has one.
    fn put_pending(&self, value: Plaintext) -> RotationFuture<'_, ()>;

    /// Moves AWSCURRENT to the pending version.
    fn finish(&self) -> RotationFuture<'_, ()>;

    /// Fails unless a quorum confirms that this node is the leader. Call this immediately before every statement that
    /// changes an external system, because databases cannot fence a former leader.
    fn confirm_leadership(&self) -> RotationFuture<'_, ()>;
}
