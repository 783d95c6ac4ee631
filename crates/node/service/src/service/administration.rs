//! Use cases that act on nodes instead of the replicated state, and their path through the pipeline.
//!
//! Some work without a quorum, and then authorize the caller against this node's state. Peers trust each other's
//! requests, so such a use case involves them only if none has newer identities or policies than that state.

use std::future::Future;
use std::time::{Duration, Instant};

use types::{ApiError, ErrorCode, NodeId, Principal};

use crate::pipeline::audit::{OpenRecord, RecordableInput, administration_by};
use crate::pipeline::authorize::{Action, Authorized, authorize_any, authorize_operation};
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::macros::no_resource;
use crate::pipeline::throttle::InFlightGuard;
use crate::pipeline::{RequestContext, UseCase, deadline};
use crate::service::Service;

/// An administrative use case that acts on nodes, and not only on the replicated state.
pub(crate) trait Administration: UseCase {
    /// True if the operation also works without a quorum.
    const WITHOUT_QUORUM: bool = false;
    /// False if the operation neither changes other nodes nor reports on them.
    const CONTACTS_PEERS: bool = true;
    /// True if the operation fails while the audit trail cannot accept records, as an ordinary write does.
    const REQUIRES_AUDIT: bool = false;
    /// A second cluster-wide permission that the caller needs.
    const ALSO_REQUIRES: Option<Action> = None;
    /// The name in audit records, if that of the action would mislead.
    const EVENT_NAME: Option<&'static str> = None;

    /// Describes the affected members or keys for the audit record and the log. Returns `None` if the operation does
    /// not change any.
    fn subject(_: &Self::Request) -> Option<String> {
        None
    }

    /// Performs the request on this node, which contacts other nodes as needed.
    fn perform(
        request: Authorized<'_, Self::Request>,
        service: &Service,
        principal: &Principal,
    ) -> impl Future<Output = Result<Self::Output, ApiError>> + Send;

    /// Performs a request that no quorum has confirmed. It may change only this node and the given peers, which are
    /// known to have no newer identities or policies.
    fn perform_without_quorum(
        request: Authorized<'_, Self::Request>,
        service: &Service,
        principal: &Principal,
        _peers: &[NodeId],
    ) -> impl Future<Output = Result<Self::Output, ApiError>> + Send {
        Self::perform(request, service, principal)
    }
}

/// A cluster-wide request without parameters.
#[derive(Debug)]
pub(crate) struct ClusterWide;

no_resource!(ClusterWide);

/// An authenticated operator, whose request counts as in flight until `_turn` is dropped.
struct Admitted<'a> {
    _turn: InFlightGuard<'a>,
    ctx: RequestContext<'a>,
    has_quorum: bool,
}

impl Service {
    /// Runs an administrative use case.
    ///
    /// # Errors
    /// Authentication, authorization and use case errors; ServiceUnavailable if it needs a quorum and there is none.
    pub(crate) async fn administer<U: Administration>(
        &self,
        caller: &Caller,
        input: U::Input,
    ) -> Result<ServiceResponse<U::Output>, ApiError> {
        let mut record = self.pipeline.open_record(U::ACTION, caller);
        record.event_name = U::EVENT_NAME;
        if !U::REQUIRES_AUDIT {
            record = record.for_administration();
        }
        let result = self.administer_recorded::<U>(caller, input, &mut record).await;
        if let Ok(response) = &result {
            record.capture_response(&response.output, response.applied_index);
        }
        record.end(result).await
    }

    async fn administer_recorded<U: Administration>(
        &self,
        caller: &Caller,
        mut input: U::Input,
        record: &mut OpenRecord<'_>,
    ) -> Result<ServiceResponse<U::Output>, ApiError> {
        let Admitted { _turn, ctx, has_quorum } = self.admit_operator(caller, U::WITHOUT_QUORUM, record).await?;
        input.show_parameters(record);
        let request = U::parse(input, &ctx.namespace)?;
        record.subject = U::subject(&request);
        if let Some(action) = U::ALSO_REQUIRES {
            authorize_any(&ctx, action, &ClusterWide, &mut record.decision)?;
        }
        let authorized = authorize_operation(&ctx, U::ACTION, &request, &mut record.decision)?;
        if U::REQUIRES_AUDIT {
            record.check_recordable()?;
        }
        let principal = ctx.principal.clone();
        let applied_index = ctx.index();
        // A compaction may take twenty minutes. Holding this snapshot would pin all of its secrets in memory.
        drop(ctx);
        let output = if has_quorum || !U::CONTACTS_PEERS {
            Box::pin(U::perform(authorized, self, &principal)).await?
        } else {
            let peers = Box::pin(self.peers_not_ahead_of(applied_index)).await?;
            Box::pin(U::perform_without_quorum(authorized, self, &principal, &peers)).await?
        };
        if let Some(subject) = &record.subject {
            administration_by(U::ACTION, &principal, caller, subject);
        }
        Ok(ServiceResponse { output, applied_index, age: None })
    }

    /// Returns the peers that respond.
    ///
    /// # Errors
    /// ServiceUnavailable if one of them may have applied a revocation after the log index `index`.
    async fn peers_not_ahead_of(&self, index: u64) -> Result<Vec<NodeId>, ApiError> {
        let peers = self.replica().peer_access_indexes().await;
        let newest = peers.iter().filter(|(_, at)| **at > index).max_by_key(|(_, at)| **at);
        let Some((peer, _)) = newest else { return Ok(peers.into_keys().collect()) };
        let message = format!(
            "Node {} has no quorum and is behind node {peer}, so it cannot verify the caller's permissions. Send the \
             request to node {peer}.",
            self.replica().id()
        );
        Err(ApiError::new(ErrorCode::ServiceUnavailable, message))
    }

    async fn admit_operator<'a>(
        &'a self,
        caller: &'a Caller,
        without_quorum: bool,
        record: &mut OpenRecord<'_>,
    ) -> Result<Admitted<'a>, ApiError> {
        let pipeline = &self.pipeline;
        let replica = self.replica();
        if replica.members().is_empty() {
            return Err(not_in_cluster(replica.id()));
        }
        // Operators are exempt from per-principal throttling: their requests are rare, and matter most under
        // contention.
        let turn = pipeline.enter_with_reserve(caller, || true)?;
        let ctx = if without_quorum {
            let soon = Instant::now() + STATUS_READ_BARRIER_TIMEOUT;
            match replica.read_barrier(soon).await {
                Ok(published) => {
                    let ctx = pipeline.current_view(caller, published.clone(), record);
                    ctx.inspect_err(|_| pipeline.authenticator.warn_if_unbound(caller, &published.state))?
                }
                Err(_) => {
                    let ctx = pipeline.context(caller, replica.local_state(), record)?;
                    return Ok(Admitted { _turn: turn, ctx, has_quorum: false });
                }
            }
        } else {
            let published = replica.read_barrier(deadline(caller)).await.map_err(crate::pipeline::no_quorum)?;
            pipeline.current_view(caller, published, record)?
        };
        Ok(Admitted { _turn: turn, ctx, has_quorum: true })
    }
}

/// Returns the error for a node that has started but has not been added to a cluster. It has no identities, so
/// authentication would misleadingly report an unknown caller.
pub(crate) fn not_in_cluster(id: NodeId) -> ApiError {
    ApiError::new(
        ErrorCode::ServiceUnavailable,
        format!("node {id} is not in a cluster yet; send the request to a cluster member"),
    )
}

/// How long a status request waits for a quorum. After that, the caller is authorized against this node's local state.
const STATUS_READ_BARRIER_TIMEOUT: Duration = Duration::from_secs(1);
