//! The use cases behind the console: signing in, passwords, and the questions that people ask about secrets.
//!
//! The crate `console` has the pages. Its requests pass the same door as all others, with a cookie as their credential.

mod access;
mod history;
mod load;
mod passwords;
mod search;
mod sign_in;

pub(crate) use access::{ExplainOwnAccess, ListAllowedPrincipals};
pub(crate) use history::{DescribeSecretHistory, PreviewSchedule};
pub use load::LoadSample;
pub(crate) use load::{DescribeNodeLoad, Load};
pub(crate) use passwords::{DeleteLoginProfile, GetLoginProfile, Hashing};
pub(crate) use search::{SearchSecrets, Searches};
pub(crate) use sign_in::CreateConsoleLink;
pub use sign_in::{ConsolePlace, SessionTimes, SignIn, Visitor};

use types::{ApiError, ErrorCode};

use crate::authorize::{Action, Object, Target, also_allowed};
use crate::door::View;

/// A request that every proved caller may make: it tells or gives nothing that the caller does not have.
pub(crate) struct ForEverybody<T>(T);

impl<T> Target for ForEverybody<T> {
    fn resource(&self) -> Option<&str> {
        None
    }

    fn object<'v>(&'v self, _: &'v View<'_>) -> Object<'v> {
        Object::Nothing
    }
}

/// A request to enter the console. It needs no Allow, but an explicit Deny refuses it.
pub(crate) struct ConsoleAccess;

impl Target for ConsoleAccess {
    fn resource(&self) -> Option<&str> {
        None
    }

    fn object<'v>(&'v self, _: &'v View<'_>) -> Object<'v> {
        Object::Any
    }
}

/// Rejects the requests of a console session while a policy denies its principal `signin:ConsoleLogin`.
///
/// # Errors
/// UnrecognizedClient, which sends the browser to the sign-in page.
pub(crate) fn must_be_admitted(view: &View<'_>) -> Result<(), ApiError> {
    if view.session.as_ref().is_none_or(|session| session.console.is_none()) {
        return Ok(());
    }
    also_allowed(view, Action::ConsoleLogin, &ConsoleAccess).map_err(|error| match error.code {
        ErrorCode::AccessDenied => ApiError::new(ErrorCode::UnrecognizedClient, error.message),
        _ => error,
    })
}
