//! Operations on things that the cluster never has.

use api::{Absent, AbsentInput, NoneThere, Subject};
use types::{ApiError, Namespace};

use super::Constraints;
use super::roles::{role, take_role};
use super::target::{Entity, IdentityRequest};
use super::users::{take_user_or_caller, user_or_caller};

/// Characters of a name of such a thing.
const NAME_CHARS: std::ops::RangeInclusive<usize> = 1..=2_048;

/// A request for a thing that there never is.
#[derive(Debug)]
pub(crate) struct AbsentAsked {
    /// Absent for the only one of its subject, and for a list.
    pub(crate) name: Option<String>,
}

/// Parses an operation on a thing that the cluster never has.
pub(crate) fn on_absent(
    absent: &Absent,
    mut input: AbsentInput,
    namespace: &Namespace,
) -> Result<IdentityRequest<AbsentAsked>, ApiError> {
    let mut constraints = Constraints::default();
    let name = match absent.answer {
        NoneThere::NoSuchEntity { member: Some(member), .. } => {
            let given = input.take(member);
            Some(constraints.required(&in_camel_case(member), given, NAME_CHARS))
        }
        _ => None,
    };
    let entity = match absent.subject {
        Subject::Account => Ok(Entity::Account),
        Subject::User => user_or_caller(take_user_or_caller(&mut constraints, input.take("UserName"))),
        Subject::Role => role(&take_role(&mut constraints, input.take("RoleName"))),
        Subject::Thing(kind) => Ok(Entity::Absent(arn(kind, name.as_deref().unwrap_or_default(), namespace))),
    };
    constraints.finish()?;
    Ok(IdentityRequest::new(entity?, AbsentAsked { name }))
}

/// The ARN that the thing would have. Some things are named by it.
fn arn(kind: &str, name: &str, namespace: &Namespace) -> String {
    match name.starts_with("arn:") {
        true => name.to_owned(),
        false => format!("arn:aws:iam::{}:{kind}/{name}", namespace.account),
    }
}

/// The name of a member as constraints show it: `sSHPublicKeyId`, as AWS has it too.
fn in_camel_case(member: &str) -> String {
    let mut chars = member.chars();
    chars.next().map(|first| first.to_ascii_lowercase()).into_iter().chain(chars).collect()
}
