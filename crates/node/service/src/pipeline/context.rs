//! The request context: an authenticated caller and one snapshot of the state.

use std::any::Any;
use std::sync::Arc;
use std::time::Instant;

use consensus::{Clock, Published};
use key_service::Barrier;
use state::{Secret, State};
use types::{ApiError, ErrorCode, Namespace, Principal, Region, Timestamp, limits};

use super::Extensions;
use super::audit::Recording;
use super::authenticate::session::Session;
use super::budget::RequestBudget;
use super::caller::Caller;
use super::encryption::Vault;
use super::last_accessed::AccessDates;
use super::replicated::Members;
use super::resource_id::SecretTarget;

/// The request context: a snapshot of the state, and the caller's principal in that snapshot.
#[derive(Clone)]
pub(crate) struct RequestContext<'a> {
    pub(super) published: Arc<Published>,
    pub(crate) caller: &'a Caller,
    pub(crate) principal: Principal,
    /// The caller's authenticated session, if any.
    pub(crate) session: Option<Arc<Session>>,
    /// The account and region. The account is the caller's own, or another one that has granted access.
    pub(crate) namespace: Namespace,
    pub(crate) deadline: Instant,
    /// The request's remaining step and time budget.
    pub(crate) work: Arc<RequestBudget>,
    /// The time for issuing and checking credentials: [`Clock::latest`]. Take times that are stored from `clock`.
    pub(crate) now: Timestamp,
    pub(crate) clock: &'a dyn Clock,
    pub(crate) vault: &'a Vault,
    pub(crate) barrier: &'a Barrier,
    pub(super) configured_regions: &'a Arc<Vec<Region>>,
    pub(crate) members: &'a dyn Members,
    /// The audit trail, for searches and events.
    pub(crate) recording: &'a Recording,
    pub(super) access_dates: &'a Arc<AccessDates>,
    pub(super) extensions: &'a Extensions,
}

impl<'a> RequestContext<'a> {
    pub(crate) fn state(&self) -> &State {
        &self.published.state
    }

    /// Returns the time for date conditions. A clock that goes back must not revive what has expired in the log.
    pub(crate) fn policy_time(&self) -> Timestamp {
        self.now.max(self.state().time())
    }

    /// Returns the time to compare with the dates of changes. The settled time alone would still vouch for wrong dates
    /// in the minute after a fast clock has been corrected.
    pub(crate) fn earliest_time(&self) -> Timestamp {
        self.clock.settled().min(self.clock.now())
    }

    /// Returns the served regions, starting with the default one.
    pub(crate) fn regions(&self) -> Arc<Vec<Region>> {
        self.state().served_regions(self.configured_regions)
    }

    /// Returns the runtime state of a feature.
    pub(crate) fn extension<T: Any>(&self) -> &'a T {
        self.extensions.get()
    }

    /// Returns this context as another principal would see it in `namespace`. Use it to evaluate decisions, never to
    /// act for that principal.
    pub(crate) fn as_principal(&self, principal: Principal, namespace: &Namespace) -> RequestContext<'_> {
        let published = self.published.clone();
        let namespace = namespace.clone();
        let work = self.work.clone();
        RequestContext { published, principal, session: None, namespace, work, ..*self }
    }

    /// Returns this context in another region, for the part of a request that applies there.
    pub(crate) fn in_region(&self, region: &Region) -> Self {
        Self { namespace: Namespace { region: region.clone(), ..self.namespace }, ..self.clone() }
    }

    /// Returns whether any of the caller's session policies depends on the tags of secrets or keys, or on other
    /// metadata that can change in the same way as tags.
    pub(crate) fn session_depends_on_tags(&self) -> bool {
        let policies = self.session.as_ref().and_then(|session| session.policies(self.state()));
        policies
            .into_iter()
            .flatten()
            .any(|named| named.policy.uses_secret_attributes() || named.policy.uses_key_attributes())
    }

    /// Returns the log index of the snapshot.
    pub(crate) fn index(&self) -> u64 {
        self.published.applied_index
    }

    /// Looks up a secret, even if it is scheduled for deletion.
    ///
    /// # Errors
    /// ResourceNotFound.
    pub(crate) fn secret(&self, target: &SecretTarget) -> Result<&Arc<Secret>, ApiError> {
        self.state().find(&self.namespace, &target.id).ok_or_else(ApiError::secret_not_found)
    }

    /// Looks up a secret that is not scheduled for deletion.
    ///
    /// # Errors
    /// ResourceNotFound, InvalidRequest.
    pub(crate) fn live_secret(&self, target: &SecretTarget) -> Result<&Arc<Secret>, ApiError> {
        let secret = self.secret(target)?;
        if secret.is_scheduled_for_deletion() {
            return Err(ApiError::SECRET_PENDING_DELETION);
        }
        Ok(secret)
    }

    /// Looks up a secret that is neither scheduled for deletion nor a replica.
    ///
    /// # Errors
    /// ResourceNotFound, InvalidRequest, InvalidParameter.
    pub(crate) fn live_primary(&self, target: &SecretTarget) -> Result<&Arc<Secret>, ApiError> {
        let secret = self.live_secret(target)?;
        self.must_not_be_replica(secret)?;
        Ok(secret)
    }

    /// Rejects a replica, for operations that are allowed only on a primary secret.
    ///
    /// # Errors
    /// InvalidParameter.
    pub(crate) fn must_not_be_replica(&self, secret: &Secret) -> Result<(), ApiError> {
        if self.state().is_replica(secret) { Err(not_on_a_replica()) } else { Ok(()) }
    }
}

const NOT_ON_A_REPLICA: &str =
    "Operation not permitted on a replica secret. Call must be made in primary secret's region.";

pub(crate) fn not_on_a_replica() -> ApiError {
    ApiError::new(ErrorCode::InvalidParameter, NOT_ON_A_REPLICA)
}

pub(crate) fn deadline(caller: &Caller) -> Instant {
    caller.arrived
        + caller.response_timeout.map_or(limits::REQUEST_DEADLINE, |requested| requested.min(limits::REQUEST_DEADLINE))
}
