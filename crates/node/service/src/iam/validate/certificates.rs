//! Parsing of the operations that bind client certificates to principals.

use std::sync::Arc;

use types::{ApiError, ErrorCode, Namespace, SessionName, limits};

use super::target::{Entity, IdentityRequest};
use super::users::{take_user_or_caller, user_or_caller};
use super::{Constraints, Page, take_name, take_page};
use crate::iam::messages::{BindCertificateInput, ListCertificateBindingsInput, UnbindCertificateInput};
use crate::pipeline::validate::Pattern;

const URI: Pattern = Pattern {
    shown: r"[\u0021-\u007E]+://[\u0021-\u007E]+",
    matches: |text| {
        text.split_once("://").is_some_and(|(scheme, rest)| !scheme.is_empty() && !rest.is_empty())
            && text.bytes().all(|byte| byte.is_ascii_graphic())
    },
};
/// The URI prefix reserved for nodes and account roots.
const RESERVED: &str = "conclave://";
const IS_RESERVED: &str = "URIs that start with conclave:// are reserved for the cluster.";
const USER_AND_ROLE: &str = "A certificate can be bound to a user or a role, but not both.";
const SESSION_WITHOUT_ROLE: &str = "roleSessionName requires a role. Specify roleName, or omit roleSessionName.";

/// The certificate URI to bind.
#[derive(Debug)]
pub(crate) struct BoundCertificate {
    pub(crate) uri: Arc<str>,
    /// The role session name. Present only when binding to a role.
    pub(crate) session: Option<SessionName>,
}

pub(crate) fn bind_certificate(
    input: BindCertificateInput,
    _: &Namespace,
) -> Result<IdentityRequest<BoundCertificate>, ApiError> {
    let mut constraints = Constraints::default();
    let uri = take_uri(&mut constraints, input.certificate_uri);
    let user = take_user_or_caller(&mut constraints, input.user_name);
    let role = input.role_name.map(|name| take_name(&mut constraints, "roleName", Some(name), 1..=64));
    let session = match (&role, input.role_session_name) {
        (None, None) => None,
        (_, given) => Some(take_name(&mut constraints, "roleSessionName", given, 2..=64)),
    };
    constraints.finish()?;
    if uri.starts_with(RESERVED) {
        return Err(invalid(IS_RESERVED));
    }
    let (entity, session) = match (user, role, session) {
        (Some(_), Some(_), _) => return Err(invalid(USER_AND_ROLE)),
        (_, None, Some(_)) => return Err(invalid(SESSION_WITHOUT_ROLE)),
        (None, Some(role), session) => {
            (Entity::Role(super::role_name(&role)?), session.map(|name| super::new_name(&name, SessionName::parse)))
        }
        (user, None, None) => (user_or_caller(user)?, None),
    };
    let session = session.transpose()?;
    Ok(IdentityRequest::new(entity, BoundCertificate { uri, session }))
}

pub(crate) fn unbind_certificate(
    input: UnbindCertificateInput,
    _: &Namespace,
) -> Result<IdentityRequest<()>, ApiError> {
    let mut constraints = Constraints::default();
    let uri = take_uri(&mut constraints, input.certificate_uri);
    constraints.finish()?;
    Ok(IdentityRequest::new(Entity::BoundTo(uri), ()))
}

pub(crate) fn list_certificate_bindings(
    input: ListCertificateBindingsInput,
    _: &Namespace,
) -> Result<IdentityRequest<Page>, ApiError> {
    let mut constraints = Constraints::default();
    let page = take_page(&mut constraints, input.max_items, input.marker);
    constraints.finish()?;
    Ok(IdentityRequest::new(Entity::Account, page))
}

fn take_uri(constraints: &mut Constraints, given: Option<String>) -> Arc<str> {
    let uri = constraints.required("certificateUri", given, 1..=limits::CERTIFICATE_NAME_BYTES);
    if !uri.is_empty() {
        constraints.pattern("certificateUri", &uri, &URI);
    }
    uri.into()
}

fn invalid(message: &'static str) -> ApiError {
    ApiError::new(ErrorCode::InvalidInput, message)
}
