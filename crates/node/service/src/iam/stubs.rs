//! Compatibility stubs for IAM operations on resources that never exist in Conclave. One table-driven use case handles
//! them all.

use api::{Absent, AbsentInput, Operation, Output, StubResponse, Value, Writer};
use futures_util::future::BoxFuture;
use types::{ApiError, ErrorCode, Namespace, Principal};

use super::validate::{AbsentResourceParams, Entity, IdentityRequest, absent_resource};
use super::{role, user};
use crate::pipeline::audit::OpenRecord;
use crate::pipeline::authorize::{Action, Decision, Target, authorize};
use crate::pipeline::{DynRead, DynUseCase, RequestContext};

/// A request for such a resource. It also serves as the response.
pub(crate) struct OnAbsent {
    absent: Absent,
    pub(crate) input: AbsentInput,
    request: Option<IdentityRequest<AbsentResourceParams>>,
}

impl OnAbsent {
    pub(crate) fn new(absent: Absent) -> Self {
        Self { absent, input: AbsentInput::default(), request: None }
    }
}

impl DynUseCase for OnAbsent {
    fn action(&self) -> Action {
        Action::OnAbsent(self.absent.action)
    }

    fn parse(&mut self, namespace: &Namespace, record: &mut OpenRecord<'_>) -> Result<(), ApiError> {
        let name = self.absent.action.split_once(':');
        if let Some(operation) = name.and_then(|(service, name)| Operation::of_aws(service, name)) {
            record.capture_request(operation, &mut self.input);
        }
        self.request = Some(absent_resource(&self.absent, std::mem::take(&mut self.input), namespace)?);
        Ok(())
    }

    fn target(&self) -> Result<&dyn Target, ApiError> {
        let request = self.request.as_ref().ok_or(ErrorCode::InternalService)?;
        Ok(request)
    }

    fn output(&self) -> Option<&dyn Output> {
        Some(self)
    }
}

impl DynRead for OnAbsent {
    fn may_be_relaxed(&self) -> bool {
        false
    }

    fn act<'a>(
        &'a mut self,
        ctx: &'a RequestContext<'_>,
        trace: &'a mut Option<Decision>,
    ) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async move {
            let request = self.request.as_ref().ok_or(ErrorCode::InternalService)?;
            let request = authorize(ctx, self.action(), request, trace)?;
            match &request.entity {
                Entity::User(name) => _ = user(ctx, name)?,
                Entity::Role(name) => _ = role(ctx, name)?,
                _ => {}
            }
            match self.absent.response {
                StubResponse::List { .. } => Ok(()),
                StubResponse::NoSuchEntity { text, .. } => {
                    let name = request.name.clone().unwrap_or_else(|| subject(&request.entity, ctx));
                    Err(ApiError::new(ErrorCode::NoSuchEntity, text.replace("{}", &name)))
                }
                StubResponse::Unsupported(text) => Err(ApiError::new(ErrorCode::UnsupportedOperation, text)),
            }
        })
    }
}

/// Returns the user name or account ID to report when a singleton resource is not found.
fn subject(entity: &Entity, ctx: &RequestContext<'_>) -> String {
    match (entity, &ctx.principal) {
        (Entity::User(name), _) => name.to_string(),
        (Entity::Caller, Principal::User(caller)) => caller.name.to_string(),
        _ => ctx.namespace.account.to_string(),
    }
}

impl Output for OnAbsent {
    fn members(&self, to: &mut dyn Writer) {
        if let StubResponse::List { name, has_pages } = self.absent.response {
            to.member(name, Value::List(&Vec::<String>::new()));
            if has_pages {
                to.member("IsTruncated", Value::Bool(false));
            }
        }
    }
}
