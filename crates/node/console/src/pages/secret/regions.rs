//! Looks up a secret outside the selected region.

use std::any::Any;

use api::secrets::DescribeSecretInput;
use api::{OPERATIONS, RequestInput};
use service::{Action, Permission, Request, Resource, UseCases};
use types::{ApiError, ErrorCode, Region};

use crate::request::{Visit, caller, input};
use crate::response_tree::Doc;

impl Visit<'_> {
    /// Returns the metadata of the secret `name` in `region`. It is absent if there is no such secret, or if the user
    /// may not describe it.
    pub(crate) async fn secret_in_region(&self, name: &str, region: &Region) -> Result<Doc, ApiError> {
        let caller = || caller(self.head, region.clone());
        // A denial that the user did not ask for would fire their alarms.
        if self.service.permissions(caller())?.check(Action::DescribeSecret, Resource::Secret(name))
            != Permission::Allowed
        {
            return Ok(Doc::Absent);
        }
        let mut request = Request::new(&OPERATIONS[DescribeSecretInput::OPERATION]);
        let slot = (request.input() as &mut dyn Any).downcast_mut().ok_or(ErrorCode::InternalService)?;
        *slot = input!(DescribeSecretInput { secret_id: name });
        match self.service.call(&caller(), request).await {
            Ok(response) => Ok(Doc::from_output(response.output.as_ref())["Secret"].clone()),
            Err(error) if matches!(error.code, ErrorCode::ResourceNotFound | ErrorCode::AccessDenied) => {
                Ok(Doc::Absent)
            }
            Err(error) => Err(error),
        }
    }
}
