//! Finds the password that a target accepts while a rotation has changed it, but has not moved AWSCURRENT yet.
//!
//! This module is shared with the agent, and is not part of the stable API.

use std::time::Duration;

use tokio::time::Instant;
use types::RotationStep;

use crate::secrets::Secret;

/// Minimum interval between reads while a rotation is changing the target.
pub const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a caller waits for that change.
const POLL_TIMEOUT: Duration = Duration::from_secs(5);

/// The reads of one secret. Each must be linearizable, and concurrent callers should share it.
pub trait Reads: Sync {
    /// The result of a read.
    type Value: Send + Sync;
    /// The failure of a read.
    type Error: Send;

    /// Returns the secret that a result contains.
    fn secret(value: &Self::Value) -> Option<&Secret>;

    /// Reads the current version again, about [`POLL_INTERVAL`] after the last read.
    fn poll_current(&self) -> impl Future<Output = Result<Self::Value, Self::Error>> + Send;

    /// Reads AWSPENDING with a request that is sent after this call. Returns `None` if it is missing or denied.
    fn pending(&self) -> impl Future<Output = Result<Option<Self::Value>, Self::Error>> + Send;
}

/// Returns the version that the target accepts. `current` must come from a request that was sent after `called`.
///
/// # Errors
/// Returns the error of a read.
pub async fn cross<R: Reads>(reads: &R, mut current: R::Value, called: Instant) -> Result<R::Value, R::Error> {
    let phase = |value: &R::Value| R::secret(value).map_or(Phase::Unchanged, Phase::of);
    let version = |value: &R::Value| R::secret(value).map(|secret| secret.version_id.clone());
    let has_time = || called.elapsed() < POLL_TIMEOUT;
    loop {
        match phase(&current) {
            Phase::Changing if has_time() => current = reads.poll_current().await?,
            Phase::Changing | Phase::Unchanged => return Ok(current),
            Phase::Changed => {
                if let Some(pending) = reads.pending().await?.filter(|pending| phase(pending) == Phase::Changed) {
                    return Ok(pending);
                }
                // The rotation has finished or was rolled back since the last read, or AWSPENDING is denied.
                let earlier = std::mem::replace(&mut current, reads.poll_current().await?);
                let is_denied = phase(&current) == Phase::Changed && version(&current) == version(&earlier);
                if is_denied || !has_time() {
                    return Ok(current);
                }
            }
        }
    }
}

/// What an unfinished rotation has done to its target.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Unchanged,
    /// The target may have either password.
    Changing,
    /// The target has the pending password.
    Changed,
}

impl Phase {
    pub(crate) fn of(secret: &Secret) -> Self {
        match secret.rotation_step.as_deref().and_then(RotationStep::from_name) {
            Some(RotationStep::SetSecret) => Self::Changing,
            Some(RotationStep::TestSecret | RotationStep::FinishSecret) => Self::Changed,
            _ => Self::Unchanged,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::convert::Infallible;
    use std::time::SystemTime;

    use parking_lot::Mutex;

    use super::*;

    /// The version and rotation step of each response, or `None` for a refusal.
    type Response = Option<(&'static str, &'static str)>;

    struct Script(Mutex<VecDeque<Response>>);

    impl Script {
        fn next(&self) -> Option<Secret> {
            let (version, step) = self.0.lock().pop_front().expect("too many reads")?;
            Some(Secret {
                arn: String::new(),
                name: String::new(),
                version_id: version.to_owned(),
                version_stages: Vec::new(),
                created_date: SystemTime::UNIX_EPOCH,
                value: "".into(),
                rotation_step: Some(step.to_owned()),
                applied_index: 0,
            })
        }
    }

    impl Reads for Script {
        type Value = Secret;
        type Error = Infallible;

        fn secret(value: &Secret) -> Option<&Secret> {
            Some(value)
        }

        async fn poll_current(&self) -> Result<Secret, Infallible> {
            Ok(self.next().unwrap())
        }

        async fn pending(&self) -> Result<Option<Secret>, Infallible> {
            Ok(self.next())
        }
    }

    #[tokio::test]
    async fn rotation_may_advance_between_any_two_reads() {
        let tested = Some(("old", "testSecret"));
        for (case, responses, expected) in [
            ("not set yet", vec![Some(("old", "createSecret"))], "old"),
            ("set", vec![Some(("old", "setSecret")), tested, Some(("new", "finishSecret"))], "new"),
            ("finished", vec![tested, None, Some(("new", ""))], "new"),
            ("rolled back", vec![tested, Some(("new", "")), Some(("old", ""))], "old"),
            ("denied", vec![tested, None, tested], "old"),
            ("rotated again", vec![tested, Some(("next", "createSecret")), Some(("new", "createSecret"))], "new"),
        ] {
            let script = Script(Mutex::new(responses.into()));
            let Ok(found) = cross(&script, script.next().unwrap(), Instant::now()).await;
            assert_eq!(found.version_id, expected, "{case}");
            assert!(script.0.lock().is_empty(), "{case}");
        }
    }
}
