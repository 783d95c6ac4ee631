//! Parsing of IAM login profile (user password) operations.

use types::ApiError;

use super::Constraints;
use super::target::{Entity, IdentityRequest};
use super::users::{take_user_or_caller, user_or_caller};

/// Parses a request for a user's login profile. The user defaults to the caller.
pub(crate) fn on_login_profile<T>(user_name: Option<String>, params: T) -> Result<IdentityRequest<T>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_user_or_caller(&mut constraints, user_name);
    constraints.finish()?;
    let entity: Entity = user_or_caller(name)?;
    Ok(IdentityRequest::new(entity, params))
}

/// The fields of a request that sets a password.
#[derive(Default)]
pub(crate) struct PasswordParams {
    /// The hash of the new password.
    pub(crate) hash: Option<std::sync::Arc<[u8]>>,
    pub(crate) must_change: Option<bool>,
}

impl super::condition_keys::RequestConditionKeys for PasswordParams {}
