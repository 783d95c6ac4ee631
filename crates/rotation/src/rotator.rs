//! The port between the engine of rotations and the rotators: [`Rotator`] carries out steps, [`Store`] is what it may
//! ask of the cluster.
//!
//! The engine calls a [`Rotator`] for one step after the other. A step may come again at any time, after a failure and
//! after a change of the leader, always with the same token: the rotator has to find out what was done already.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use types::{Plaintext, SecretArn, VersionId};

pub use types::RotationStep as Step;

/// The result of a call across the port.
pub type Answering<'a, T> = Pin<Box<dyn Future<Output = Result<T, Failure>> + Send + 'a>>;

/// One step of one rotation.
#[derive(Clone, Debug)]
pub struct Invocation {
    /// The step.
    pub step: Step,
    /// The secret.
    pub secret: SecretArn,
    /// The version that the rotation makes; the same in all steps.
    pub token: VersionId,
    /// Time that the step may take.
    pub timeout: Duration,
}

/// The reason why a step failed. The text is kept and shown to callers who may not read the value. So it quotes no
/// value, nothing that a function said, and no host or user that the secret names.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// The fault, and the thing that has it.
    pub message: String,
}

impl Failure {
    /// A failure with its reason.
    pub fn new(message: impl fmt::Display) -> Self {
        Self { message: message.to_string() }
    }
}

/// A version of the secret that is rotated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Which {
    /// AWSCURRENT.
    Current,
    /// AWSPENDING, the version of the rotation.
    Pending,
    /// AWSPREVIOUS.
    Previous,
}

/// A rotator: it carries out the steps.
pub trait Rotator: fmt::Debug + Send + Sync {
    /// Carries out a step, or finds that it was carried out.
    fn invoke<'a>(&'a self, invocation: &'a Invocation, store: &'a dyn Store) -> Answering<'a, ()>;
}

/// The store as a built-in rotator sees it: one secret, and the master secrets that it was granted.
pub trait Store: Send + Sync {
    /// The value of a version; `None` when there is no such version, or none with a value.
    fn value(&self, which: Which) -> Answering<'_, Option<Plaintext>>;

    /// The current value of another secret. It fails for all but those that the rotator was granted.
    fn master(&self, arn: &str) -> Answering<'_, Plaintext>;

    /// A new password of that many characters, one of each kind at least and none of `excluded`.
    ///
    /// # Errors
    /// When no password can be like that.
    fn random_password<'a>(&'a self, length: usize, excluded: &'a str) -> Answering<'a, Plaintext>;

    /// Gives the version of the rotation its value. A version that has a value keeps it.
    fn put_pending(&self, value: Plaintext) -> Answering<'_, ()>;

    /// Makes the version of the rotation AWSCURRENT.
    fn finish(&self) -> Answering<'_, ()>;

    /// Fails unless this node leads now, as a quorum confirms. To be asked right before each statement that changes
    /// something outside, since no database knows of leaders.
    fn must_lead(&self) -> Answering<'_, ()>;
}
