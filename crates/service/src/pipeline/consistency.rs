//! Stale and lease reads: the ones that a node serves, and the permissions that they need.

use std::time::Duration;

use types::consistency::CONSISTENCY_HEADER;
use types::{ApiError, Consistency, ErrorCode};

use super::authorize::Action;
use super::caller::Caller;

/// The relaxed reads that this node serves; none by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RelaxedReads {
    /// True if `lease` may be asked for.
    pub lease: bool,
    /// The oldest data that `stale` may ask for; `None` when it may not.
    pub stale_max_age: Option<Duration>,
}

/// The relaxation of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Relaxation {
    Lease,
    Stale { max_age: Duration },
}

impl Relaxation {
    /// The permission that the caller needs beside that for the operation itself.
    pub(crate) const fn action(self) -> Action {
        match self {
            Self::Lease => Action::LeaseRead,
            Self::Stale { .. } => Action::StaleRead,
        }
    }
}

/// The consistency that a caller asks for.
///
/// # Errors
/// Validation for what is none.
pub(crate) fn consistency(caller: &Caller) -> Result<Consistency, ApiError> {
    let asked = caller.consistency.as_deref().map_or(Ok(Consistency::Linearizable), str::parse);
    asked.map_err(|_| {
        ApiError::validation(
            "Value at 'x-conclave-consistency' failed to satisfy constraint: Member must be one of [linearizable, \
             lease, stale, stale; max-age=SECONDS]",
        )
    })
}

impl RelaxedReads {
    /// The relaxation of a read of secrets, if the node serves it. A bound above the node's own counts as the node's
    /// own.
    ///
    /// # Errors
    /// Validation, and InvalidRequest for what is switched off.
    pub(crate) fn relaxation(&self, caller: &Caller) -> Result<Option<Relaxation>, ApiError> {
        match consistency(caller)? {
            Consistency::Linearizable => Ok(None),
            Consistency::Lease if self.lease => Ok(Some(Relaxation::Lease)),
            Consistency::Lease => Err(switched_off("lease", "lease")),
            Consistency::Stale { max_age } => {
                let most = self.stale_max_age.ok_or_else(|| switched_off("stale", "stale_max_age_ms"))?;
                Ok(Some(Relaxation::Stale { max_age: max_age.map_or(most, |asked| asked.min(most)) }))
            }
        }
    }
}

fn switched_off(kind: &str, key: &str) -> ApiError {
    let text = format!(
        "{CONSISTENCY_HEADER}: {kind} reads are switched off on this node. An operator switches them on with {key} in \
         the section [reads] of its configuration."
    );
    ApiError::new(ErrorCode::InvalidRequest, text)
}
