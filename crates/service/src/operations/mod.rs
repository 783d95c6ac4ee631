//! The operations as a front sees them: an input goes in, its answer comes out.

mod handler;
mod table;

use std::fmt;
use std::future::Future;
use std::net::IpAddr;

use api::{Input, Operation, Output};
use types::{ApiError, Region, Timestamp};

use crate::pipeline::audit::TurnedAway;
use crate::pipeline::authorize::Action;
use crate::pipeline::caller::{Answer, Caller};
use crate::pipeline::intake::Intake;
use crate::service::Service;
use handler::Handler;
pub(crate) use table::action_of;
#[cfg(test)]
pub(crate) use table::{OPERATIONS, UseCaseVisitor, visit_use_cases};

/// The service as a front sees it. It is a trait so that a front can be tested without a cluster.
pub trait UseCases: Clone + Send + Sync + 'static {
    /// The regions that are served; the first one is meant where a call names none.
    fn regions(&self) -> &[Region];

    /// This node's clock, which signatures are judged by.
    fn now(&self) -> Timestamp;

    /// Room for requests that fronts hold; every front takes from it.
    fn intake(&self) -> &Intake;

    /// Counts a request that a front refuses with `error` because it names no principal that could give a proof.
    ///
    /// Answers `error`, or Throttling when its address has failed too much.
    fn nameless(&self, peer: Option<IpAddr>, error: ApiError) -> ApiError;

    /// Records a request that a front refuses with `error`, because no use case can take it.
    fn turned_away(&self, request: &TurnedAway<'_>, error: &ApiError);

    /// Confirms the sender of a request, before a front decodes a body that is not small. A refusal is recorded where
    /// the operation is known by then.
    ///
    /// # Errors
    /// Errors of authentication; ServiceUnavailable when this node cannot authenticate anybody.
    fn prove(
        &self,
        operation: Option<&'static Operation>,
        caller: &Caller,
    ) -> impl Future<Output = Result<(), ApiError>> + Send;

    /// Ends a request that a front cannot decode, with a record of it.
    ///
    /// # Errors
    /// Always: `error` for a caller with a valid proof, and for others the fault of their proof. So a
    /// request that was changed on its way is a bad signature, whatever the change made of it.
    fn refuse<T: Send>(
        &self,
        operation: &'static Operation,
        caller: &Caller,
        error: ApiError,
    ) -> impl Future<Output = Result<T, ApiError>> + Send;

    /// Runs an operation.
    ///
    /// # Errors
    /// Those of the AWS API reference.
    fn call(
        &self,
        caller: &Caller,
        request: Request,
    ) -> impl Future<Output = Result<Answer<Box<dyn Output>>, ApiError>> + Send;
}

impl UseCases for Service {
    fn regions(&self) -> &[Region] {
        &self.pipeline.regions
    }

    fn now(&self) -> Timestamp {
        self.pipeline.clock.now()
    }

    fn intake(&self) -> &Intake {
        &self.intake
    }

    fn nameless(&self, peer: Option<IpAddr>, error: ApiError) -> ApiError {
        self.pipeline.nameless(peer, error)
    }

    fn turned_away(&self, request: &TurnedAway<'_>, error: &ApiError) {
        let action = request.operation.map(action_of);
        self.pipeline.recording.turned_away(request, action, error);
    }

    async fn prove(&self, operation: Option<&'static Operation>, caller: &Caller) -> Result<(), ApiError> {
        self.pipeline.prove(operation.map(|operation| (operation, action_of(operation))), caller).await
    }

    async fn refuse<T: Send>(
        &self,
        operation: &'static Operation,
        caller: &Caller,
        error: ApiError,
    ) -> Result<T, ApiError> {
        self.pipeline.refuse(operation, action_of(operation), caller, error).await
    }

    async fn call(&self, caller: &Caller, request: Request) -> Result<Answer<Box<dyn Output>>, ApiError> {
        let mut handler = request.handler;
        let Answer { applied_index, age, .. } = handler.run(self, caller).await?;
        let output: Box<dyn Output> = handler;
        Ok(Answer { output, applied_index, age })
    }
}

/// An operation that is to be asked for. A front fills in its input.
pub struct Request {
    action: Action,
    handler: Box<dyn Handler>,
}

impl Request {
    /// Creates a request with an empty input.
    pub fn new(operation: &Operation) -> Self {
        Self { action: action_of(operation), handler: table::handler_of(operation) }
    }

    /// The operation's name in policies and records.
    pub const fn action(&self) -> Action {
        self.action
    }

    /// The input.
    pub fn input(&mut self) -> &mut dyn Input {
        self.handler.input()
    }
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Request({})", self.action.name())
    }
}

#[cfg(test)]
mod tests {
    use api::{Kind, Slot};

    use super::*;

    #[test]
    fn every_field_of_a_request_has_its_place_in_the_input() {
        for operation in api::OPERATIONS {
            let mut request = Request::new(operation);
            let fields = operation.request.fields;
            for (place, field) in fields.iter().enumerate() {
                let fits = match request.input().slot(place).unwrap() {
                    Slot::Text(_) | Slot::Texts(_) if field.kind == Kind::Text => true,
                    Slot::Secret(_) => matches!(field.kind, Kind::Text | Kind::Blob),
                    Slot::Flag(_) => field.kind == Kind::Flag,
                    Slot::Whole(_) => matches!(field.kind, Kind::Whole | Kind::Whole32),
                    Slot::Number(_) | Slot::Numbers(_) => field.kind == Kind::Number,
                    Slot::Blob(_) => field.kind == Kind::Blob,
                    Slot::Moment(_) => field.kind == Kind::Moment,
                    Slot::Texts(_) => field.wrapped().is_some(),
                    Slot::Text(_) => matches!(field.kind, Kind::Enumeration(_)),
                    Slot::Map(_) | Slot::One(_) | Slot::Many(_) => field.message.is_some(),
                };
                assert!(fits, "{} of {}", field.name, operation.path);
            }
            assert!(request.input().slot(fields.len()).is_none(), "{}", operation.path);
        }
    }
}
