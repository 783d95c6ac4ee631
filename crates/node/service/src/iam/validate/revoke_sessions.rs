//! Parsing of the operations that revoke sessions.

use types::{ApiError, Namespace};

use super::Constraints;
use super::roles::{role, take_role};
use super::target::IdentityRequest;
use super::users::{take_user, user};
use crate::iam::messages::{RevokeRoleSessionsInput, RevokeUserSessionsInput};

pub(crate) fn revoke_role_sessions(
    input: RevokeRoleSessionsInput,
    _: &Namespace,
) -> Result<IdentityRequest<()>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_role(&mut constraints, input.role_name);
    constraints.finish()?;
    Ok(IdentityRequest::new(role(&name)?, ()))
}

pub(crate) fn revoke_user_sessions(
    input: RevokeUserSessionsInput,
    _: &Namespace,
) -> Result<IdentityRequest<()>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_user(&mut constraints, input.user_name);
    constraints.finish()?;
    Ok(IdentityRequest::new(user(&name)?, ()))
}
