//! The interface between the API frontends and the service, and the table that maps each operation to its use case.

mod enrolment;
mod handler;
mod table;

use std::any::Any;
use std::fmt;
use std::future::Future;
use std::net::IpAddr;
use std::sync::Arc;

use api::secrets::BatchGetSecretValueInput;
use api::{Input, Operation, Output};
use types::{ApiError, Region, Timestamp};

use crate::pipeline::audit::Rejected;
use crate::pipeline::authorize::Action;
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::intake::Intake;
use crate::pipeline::policy_precondition::PolicyDigest;
use crate::pipeline::precondition::Precondition;
use crate::service::Service;
use handler::Handler;
pub use table::{Admission, action_of, admission_of};
#[cfg(test)]
pub(crate) use table::{OPERATIONS, UseCaseVisitor, visit_use_cases};

/// The service as the frontends see it. It is a trait so that a frontend can be tested without a cluster.
pub trait UseCases: Clone + Send + Sync + 'static {
    /// Returns the served regions. The first is the default for calls that do not specify a region.
    fn regions(&self) -> Arc<Vec<Region>>;

    /// Returns the time against which signatures are checked.
    fn now(&self) -> Timestamp;

    /// Returns the memory budget for buffered requests, which all frontends share.
    fn intake(&self) -> &Intake;

    /// Counts a request that a frontend rejects with `error` because it carries no usable credential.
    ///
    /// Returns `error`, or Throttling if the address has failed too often.
    fn reject_anonymous(&self, peer: Option<IpAddr>, error: ApiError) -> ApiError;

    /// Audits a request that a frontend rejects with `error` before it reaches a use case.
    fn record_rejected(&self, request: &Rejected<'_>, error: &ApiError);

    /// Authenticates the caller before a frontend decodes a large body. A rejection is audited if the operation is
    /// already known.
    ///
    /// # Errors
    /// Authentication errors, or ServiceUnavailable if this node cannot authenticate anyone.
    fn preauthenticate(
        &self,
        operation: Option<&'static Operation>,
        caller: &Caller,
    ) -> impl Future<Output = Result<(), ApiError>> + Send;

    /// Rejects and audits a request that a frontend cannot decode.
    ///
    /// # Errors
    /// Always fails: with `error` if the caller authenticates, and with the authentication error otherwise. A request
    /// that was modified in transit is therefore always reported as a signature mismatch, no matter how it was
    /// corrupted.
    fn refuse<T: Send>(
        &self,
        operation: &'static Operation,
        caller: &Caller,
        error: ApiError,
    ) -> impl Future<Output = Result<T, ApiError>> + Send;

    /// Runs an operation.
    ///
    /// # Errors
    /// The errors listed in the AWS API reference.
    fn call(
        &self,
        caller: &Caller,
        request: Request,
    ) -> impl Future<Output = Result<ServiceResponse<Box<dyn Output>>, ApiError>> + Send;
}

impl UseCases for Service {
    fn regions(&self) -> Arc<Vec<Region>> {
        self.pipeline.regions()
    }

    fn now(&self) -> Timestamp {
        self.pipeline.clock.latest()
    }

    fn intake(&self) -> &Intake {
        &self.intake
    }

    fn reject_anonymous(&self, peer: Option<IpAddr>, error: ApiError) -> ApiError {
        self.pipeline.reject_anonymous(peer, error)
    }

    fn record_rejected(&self, request: &Rejected<'_>, error: &ApiError) {
        let action = request.operation.map(action_of);
        self.pipeline.recording.record_rejected(request, action, error);
    }

    async fn preauthenticate(&self, operation: Option<&'static Operation>, caller: &Caller) -> Result<(), ApiError> {
        self.pipeline.preauthenticate(operation.map(|operation| (operation, action_of(operation))), caller).await
    }

    async fn refuse<T: Send>(
        &self,
        operation: &'static Operation,
        caller: &Caller,
        error: ApiError,
    ) -> Result<T, ApiError> {
        self.pipeline.refuse(operation, action_of(operation), caller, error).await
    }

    async fn call(&self, caller: &Caller, mut request: Request) -> Result<ServiceResponse<Box<dyn Output>>, ApiError> {
        if request.is_on_fast_path() {
            return request.run(self, caller).await;
        }
        let Caller { arrived, response_timeout, .. } = *caller;
        let service = self.clone();
        let copy = Caller { arrived, response_timeout, ..caller.with_fresh_deadline() };
        Box::pin(self.offload(caller, Box::pin(async move { request.run(&service, &copy).await }))).await?
    }
}

/// A request for an operation, whose input a frontend fills in.
pub struct Request {
    action: Action,
    is_on_fast_path: bool,
    handler: Box<dyn Handler>,
}

impl Request {
    /// Creates a request with an empty input.
    pub fn new(operation: &Operation) -> Self {
        Self {
            action: action_of(operation),
            is_on_fast_path: table::is_on_fast_path(operation),
            handler: table::handler_of(operation),
        }
    }

    /// Returns the action that identifies the operation in policies and audit records.
    pub const fn action(&self) -> Action {
        self.action
    }

    /// Makes a policy write fail with PreconditionNotMet unless it replaces the `expected` policy. The check and the
    /// write are atomic.
    ///
    /// # Errors
    /// InternalService if the operation is not a write.
    pub fn expect_policy(&mut self, expected: PolicyDigest) -> Result<(), ApiError> {
        self.handler.set_precondition(Precondition::Policy(expected))
    }

    /// Makes PutMetricAlarm or PutCompositeAlarm fail with PreconditionNotMet if the alarm exists. The check and the
    /// write are atomic.
    ///
    /// # Errors
    /// InternalService if the operation is not a write.
    pub fn expect_new_alarm(&mut self) -> Result<(), ApiError> {
        self.handler.set_precondition(Precondition::NewAlarm)
    }

    pub fn input(&mut self) -> &mut dyn Input {
        self.handler.input()
    }

    /// Returns whether the request runs on the thread of its connection. A batch does unless it searches.
    fn is_on_fast_path(&mut self) -> bool {
        if self.is_on_fast_path {
            return true;
        }
        let batch = (self.input() as &mut dyn Any).downcast_ref::<BatchGetSecretValueInput>();
        batch.is_some_and(|batch| batch.secret_id_list.is_some() && batch.filters.is_none())
    }

    async fn run(self, service: &Service, caller: &Caller) -> Result<ServiceResponse<Box<dyn Output>>, ApiError> {
        let mut handler = self.handler;
        let ServiceResponse { applied_index, age, .. } = handler.run(service, caller).await?;
        let output: Box<dyn Output> = handler;
        Ok(ServiceResponse { output, applied_index, age })
    }
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Request({})", self.action.name())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use api::{Kind, Slot};

    use super::*;

    #[test]
    fn only_sign_in_and_outage_methods_skip_authentication() {
        let methods = |admission| {
            let admitted = api::OPERATIONS.iter().filter(|operation| admission_of(operation) == admission);
            admitted.filter_map(|operation| operation.path.rsplit('/').next()).collect::<BTreeSet<_>>()
        };
        let sign_ins = ["AssumeRoleWithWebIdentity", "PollDeviceSignIn", "SignIn", "StartDeviceSignIn"];
        assert_eq!(methods(Admission::Anonymous), sign_ins.into());
        assert_eq!(
            methods(Admission::AnyCertificate),
            ["CheckHealth", "Seal", "SealStatus", "Status", "Unseal"].into()
        );
    }

    #[test]
    fn every_request_field_has_an_input_slot() {
        for operation in api::OPERATIONS {
            let mut request = Request::new(operation);
            let fields = operation.request.fields;
            for (index, field) in fields.iter().enumerate() {
                let fits = match request.input().slot(index).unwrap() {
                    Slot::Text(_) | Slot::Texts(_) if field.kind == Kind::Text => true,
                    Slot::Secret(_) => matches!(field.kind, Kind::Text | Kind::Blob),
                    Slot::Bool(_) => field.kind == Kind::Bool,
                    Slot::Integer(_) => matches!(field.kind, Kind::Integer | Kind::Integer32),
                    Slot::Number(_) | Slot::Numbers(_) => field.kind == Kind::Number,
                    Slot::Blob(_) => field.kind == Kind::Blob,
                    Slot::Timestamp(_) => field.kind == Kind::Timestamp,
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
