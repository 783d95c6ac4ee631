//! Parsing of IAM operations on resource types that never exist in a cluster.

use api::{Absent, AbsentInput, StubResponse, Subject};
use types::{ApiError, Namespace};

use super::Constraints;
use super::roles::{role, take_role};
use super::target::{Entity, IdentityRequest};
use super::users::{take_user_or_caller, user_or_caller};

/// The allowed length of such a resource's name.
const NAME_CHARS: std::ops::RangeInclusive<usize> = 1..=2_048;

/// A request for a resource that never exists.
#[derive(Debug)]
pub(crate) struct AbsentResourceParams {
    /// `None` for list operations, and for resource types that are limited to one per subject.
    pub(crate) name: Option<String>,
}

/// Parses an operation on a resource type that never exists in a cluster.
pub(crate) fn absent_resource(
    absent: &Absent,
    mut input: AbsentInput,
    namespace: &Namespace,
) -> Result<IdentityRequest<AbsentResourceParams>, ApiError> {
    let mut constraints = Constraints::default();
    let name = match absent.response {
        StubResponse::NoSuchEntity { member: Some(member), .. } => {
            let given = input.take(member);
            Some(constraints.required(&in_camel_case(member), given, NAME_CHARS))
        }
        _ => None,
    };
    let entity = match absent.subject {
        Subject::Account => Ok(Entity::Account),
        Subject::User => user_or_caller(take_user_or_caller(&mut constraints, input.take("UserName"))),
        Subject::Role => role(&take_role(&mut constraints, input.take("RoleName"))),
        Subject::Entity(kind) => Ok(Entity::Absent(arn(kind, name.as_deref().unwrap_or_default(), namespace))),
    };
    constraints.finish()?;
    Ok(IdentityRequest::new(entity?, AbsentResourceParams { name }))
}

/// Returns the ARN that the resource would have. Some resources are already named by ARN.
fn arn(kind: &str, name: &str, namespace: &Namespace) -> String {
    match name.starts_with("arn:") {
        true => name.to_owned(),
        false => format!("arn:aws:iam::{}:{kind}/{name}", namespace.account),
    }
}

/// Lowercases the first letter of a field name, as AWS does in validation errors: `sSHPublicKeyId`.
fn in_camel_case(member: &str) -> String {
    let mut chars = member.chars();
    chars.next().map(|first| first.to_ascii_lowercase()).into_iter().chain(chars).collect()
}
