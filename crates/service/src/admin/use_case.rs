//! Use cases that act on nodes instead of the replicated state, and their path through the pipeline.

use std::future::Future;
use std::time::{Duration, Instant};

use types::{ApiError, ErrorCode, NodeId, Principal};

use crate::pipeline::audit::{OpenRecord, Shown, administration_by};
use crate::pipeline::authorize::{Authorized, authorize};
use crate::pipeline::caller::{Answer, Caller};
use crate::pipeline::throttle::Turn;
use crate::pipeline::{RequestContext, UseCase, deadline};
use crate::service::Service;

/// A use case of operators that acts on the nodes, not on the replicated state alone.
pub(crate) trait Administration: UseCase {
    /// True if the operation is performed without a quorum too.
    const WITHOUT_QUORUM: bool = false;

    /// The members or keys that are changed, for the record; `None` for an operation that changes none.
    fn subject(_: &Self::Request) -> Option<String> {
        None
    }

    /// Performs the request on this node, and through it on the others.
    fn perform(
        request: Authorized<'_, Self::Request>,
        service: &Service,
        principal: &Principal,
    ) -> impl Future<Output = Result<Self::Output, ApiError>> + Send;
}

impl Service {
    /// Runs a use case of administration.
    ///
    /// # Errors
    /// Errors of authentication, authorization and the use case; ServiceUnavailable without a quorum, if it needs one.
    pub(crate) async fn administer<U: Administration>(
        &self,
        caller: &Caller,
        input: U::Input,
    ) -> Result<Answer<U::Output>, ApiError> {
        let mut record = self.pipeline.open_record(U::ACTION, caller).for_administration();
        let result = self.administer_recorded::<U>(caller, input, &mut record).await;
        if let Ok(answer) = &result {
            record.answered(&answer.output, answer.applied_index);
        }
        record.end(result).await
    }

    async fn administer_recorded<U: Administration>(
        &self,
        caller: &Caller,
        mut input: U::Input,
        record: &mut OpenRecord<'_>,
    ) -> Result<Answer<U::Output>, ApiError> {
        let (_turn, ctx) = self.admit_operator(caller, U::WITHOUT_QUORUM, record).await?;
        input.show_parameters(record);
        let request = U::parse(input, &ctx.namespace)?;
        record.subject = U::subject(&request);
        let authorized = authorize(&ctx, U::ACTION, &request, &mut record.decision)?;
        let (principal, applied_index) = (ctx.principal.clone(), ctx.index());
        // A compaction may take twenty minutes, and would keep every secret of this state in memory.
        drop(ctx);
        let output = Box::pin(U::perform(authorized, self, &principal)).await?;
        if let Some(subject) = &record.subject {
            administration_by(U::ACTION, &principal, caller, subject);
        }
        Ok(Answer { output, applied_index, age: None })
    }

    /// Lets an operator in, for as long as the turn is kept.
    async fn admit_operator<'a>(
        &'a self,
        caller: &'a Caller,
        without_quorum: bool,
        record: &mut OpenRecord<'_>,
    ) -> Result<(Turn<'a>, RequestContext<'a>), ApiError> {
        let (pipeline, replica) = (&self.pipeline, self.replica());
        if replica.members().is_empty() {
            return Err(in_no_cluster(replica.id()));
        }
        // Operators have no share: what they do is rare, and most needed when there is contention.
        let turn = pipeline.enter(caller)?;
        let ctx = if without_quorum {
            let soon = Instant::now() + STATUS_BARRIER_TIME;
            match replica.read_barrier(soon).await {
                Ok(published) => {
                    let ctx = pipeline.current_view(caller, published.clone(), record);
                    ctx.inspect_err(|_| pipeline.authenticator.tell_unbound(caller, &published.state))?
                }
                Err(_) => pipeline.context(caller, replica.local_state(), record)?,
            }
        } else {
            let published = replica.read_barrier(deadline(caller)).await.map_err(crate::pipeline::no_quorum)?;
            pipeline.current_view(caller, published, record)?
        };
        Ok((turn, ctx))
    }
}

/// The answer of a node that was started and not added. It has no identities, so it could only say that the caller is
/// unknown.
pub(crate) fn in_no_cluster(id: NodeId) -> ApiError {
    ApiError::new(ErrorCode::ServiceUnavailable, format!("node {id} is in no cluster yet; ask one that is a member"))
}

/// Longest time that a status waits for a quorum. After that, this node decides on the caller by its own state.
const STATUS_BARRIER_TIME: Duration = Duration::from_secs(1);
