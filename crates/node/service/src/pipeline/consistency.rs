//! Stale and lease reads: which kinds a node serves, and the permissions they require.

use std::time::Duration;

use types::consistency::CONSISTENCY_HEADER;
use types::{ApiError, Consistency, ErrorCode};

use super::authorize::Action;
use super::caller::Caller;

/// The relaxed reads that this node serves; none by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RelaxedReads {
    /// Whether clients may request `lease` reads.
    pub lease: bool,
    /// Maximum staleness of `stale` reads. `None` disables them.
    pub stale_max_age: Option<Duration>,
}

/// A read consistency weaker than linearizable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Relaxation {
    Lease,
    Stale { max_age: Duration },
}

impl Relaxation {
    /// Returns the permission required in addition to the operation's own.
    pub(crate) const fn action(self) -> Action {
        match self {
            Self::Lease => Action::LeaseRead,
            Self::Stale { .. } => Action::StaleRead,
        }
    }
}

/// Parses the consistency that the caller requested. Fails with `Validation` if it is invalid.
pub(crate) fn consistency(caller: &Caller) -> Result<Consistency, ApiError> {
    let requested = caller.consistency.as_deref().map_or(Ok(Consistency::Linearizable), str::parse);
    requested.map_err(|_| {
        ApiError::validation(
            "Value at 'x-conclave-consistency' failed to satisfy constraint: Member must be one of [linearizable, \
             lease, stale, stale; max-age=SECONDS]",
        )
    })
}

impl RelaxedReads {
    /// Returns the relaxed consistency requested for a read of secrets, if any. The requested maximum age is capped at
    /// the node's limit.
    ///
    /// # Errors
    /// `Validation` for an invalid value, or `InvalidRequest` if that kind of read is disabled.
    pub(crate) fn relaxation(&self, caller: &Caller) -> Result<Option<Relaxation>, ApiError> {
        match consistency(caller)? {
            Consistency::Linearizable => Ok(None),
            Consistency::Lease if self.lease => Ok(Some(Relaxation::Lease)),
            Consistency::Lease => Err(reads_disabled("lease", "lease")),
            Consistency::Stale { max_age } => {
                let max = self.stale_max_age.ok_or_else(|| reads_disabled("stale", "stale_max_age_ms"))?;
                Ok(Some(Relaxation::Stale { max_age: max_age.map_or(max, |requested| requested.min(max)) }))
            }
        }
    }
}

fn reads_disabled(kind: &str, key: &str) -> ApiError {
    let text = format!(
        "{CONSISTENCY_HEADER}: {kind} reads are disabled on this node. An operator can enable them with the setting \
         reads.{key}."
    );
    ApiError::new(ErrorCode::InvalidRequest, text)
}
