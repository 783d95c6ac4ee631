//! The request context: an authenticated caller and one snapshot of the state.

use std::any::Any;
use std::sync::Arc;
use std::time::Instant;

use consensus::Published;
use key_service::Barrier;
use state::{Secret, State};
use types::{ApiError, ErrorCode, Namespace, Principal, Region, Timestamp, limits};

use super::Extensions;
use super::audit::Recording;
use super::authenticate::session::Session;
use super::budget::Work;
use super::caller::Caller;
use super::replicated::Members;
use super::resource_id::SecretTarget;
use super::vault::Vault;

/// One state, and the principal that the caller is on it.
#[derive(Clone)]
pub(crate) struct RequestContext<'a> {
    pub(super) published: Arc<Published>,
    pub(crate) caller: &'a Caller,
    pub(crate) principal: Principal,
    /// The session that the caller has proved, if it is one.
    pub(crate) session: Option<Arc<Session>>,
    /// The caller's account, or another one that has let the request in, and the region.
    pub(crate) namespace: Namespace,
    pub(crate) deadline: Instant,
    /// The steps and the time that the request has left.
    pub(crate) work: Arc<Work>,
    /// This node's clock, for what is not replicated.
    pub(crate) now: Timestamp,
    pub(crate) vault: &'a Vault,
    pub(crate) barrier: &'a Barrier,
    pub(crate) regions: &'a [Region],
    pub(crate) members: &'a dyn Members,
    /// The audit trail, for searches and events.
    pub(crate) recording: &'a Recording,
    pub(super) extensions: &'a Extensions,
}

impl<'a> RequestContext<'a> {
    pub(crate) fn state(&self) -> &State {
        &self.published.state
    }

    /// The runtime state of a feature.
    pub(crate) fn extension<T: Any>(&self) -> &'a T {
        self.extensions.get()
    }

    /// This state as another principal would see it in that place: for questions about decisions, never to act.
    pub(crate) fn as_if_by(&self, principal: Principal, namespace: &Namespace) -> RequestContext<'_> {
        let (published, namespace, work) = (self.published.clone(), namespace.clone(), self.work.clone());
        RequestContext { published, principal, session: None, namespace, work, ..*self }
    }

    /// This caller and state in another region, for the part of a request that happens there.
    pub(crate) fn in_region(&self, region: &Region) -> Self {
        Self { namespace: Namespace { region: region.clone(), ..self.namespace }, ..self.clone() }
    }

    /// Returns whether a policy that limits the caller's session asks for the tags of secrets or keys, or for facts
    /// that change like them.
    pub(crate) fn session_rests_on_tags(&self) -> bool {
        let policies = self.session.as_ref().and_then(|session| session.policies(self.state()));
        policies.into_iter().flatten().any(|named| named.policy.asks_of_secrets() || named.policy.asks_of_keys())
    }

    /// The log index of the state.
    pub(crate) fn index(&self) -> u64 {
        self.published.applied_index
    }

    /// The secret, whether or not it is scheduled for deletion.
    ///
    /// # Errors
    /// ResourceNotFound.
    pub(crate) fn secret(&self, target: &SecretTarget) -> Result<&Arc<Secret>, ApiError> {
        self.state().find(&self.namespace, &target.id).ok_or_else(ApiError::secret_not_found)
    }

    /// The secret, if it is not scheduled for deletion.
    ///
    /// # Errors
    /// ResourceNotFound, InvalidRequest.
    pub(crate) fn live_secret(&self, target: &SecretTarget) -> Result<&Arc<Secret>, ApiError> {
        let secret = self.secret(target)?;
        if secret.is_scheduled_for_deletion() {
            return Err(ApiError::new(ErrorCode::InvalidRequest, MARKED_FOR_DELETION));
        }
        Ok(secret)
    }

    /// The secret, if it is not scheduled for deletion and no replica.
    ///
    /// # Errors
    /// ResourceNotFound, InvalidRequest, InvalidParameter.
    pub(crate) fn live_primary(&self, target: &SecretTarget) -> Result<&Arc<Secret>, ApiError> {
        let secret = self.live_secret(target)?;
        self.must_be_no_replica(secret)?;
        Ok(secret)
    }

    /// Refuses what only a primary may be asked.
    ///
    /// # Errors
    /// InvalidParameter.
    pub(crate) fn must_be_no_replica(&self, secret: &Secret) -> Result<(), ApiError> {
        if self.state().is_replica(secret) { Err(not_on_a_replica()) } else { Ok(()) }
    }
}

const MARKED_FOR_DELETION: &str = "You can't perform this operation on the secret because it was marked for deletion.";

const NOT_ON_A_REPLICA: &str =
    "Operation not permitted on a replica secret. Call must be made in primary secret's region.";

pub(crate) fn not_on_a_replica() -> ApiError {
    ApiError::new(ErrorCode::InvalidParameter, NOT_ON_A_REPLICA)
}

pub(crate) fn deadline(caller: &Caller) -> Instant {
    caller.arrived + caller.patience.map_or(limits::REQUEST_DEADLINE, |told| told.min(limits::REQUEST_DEADLINE))
}
