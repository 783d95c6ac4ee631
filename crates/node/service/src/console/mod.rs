//! Operations behind the web console: sign-in, passwords, and queries about secrets.
//!
//! The pages are in the `console` crate. Console requests go through the same request pipeline as all others, with a
//! cookie as the credential.

pub(crate) mod access;
mod environments;
mod folder;
mod node_load;
mod password_session;
mod passwords;
mod permissions;
mod search;
mod secret_fields;
mod secret_history;
mod sign_in;
mod sign_out;
mod sso;
mod step_up;
mod user_search;

pub(crate) use access::{ExplainOwnAccess, ListAllowedPrincipals};
pub use environments::EnvironmentQuery;
pub use node_load::LoadSample;
pub(crate) use node_load::{DescribeNodeLoad, Load};
pub(crate) use passwords::{DeleteLoginProfile, GetLoginProfile, Hashing};
pub use permissions::{Permission, Permissions};
pub(crate) use search::{SearchSecrets, Searches};
pub(crate) use secret_history::{DescribeSecretHistory, PreviewSchedule};
pub(crate) use sign_in::CreateConsoleLink;
pub use sign_in::{ConsoleEndpoint, SessionTimeouts, SignIn, Visitor};
pub use sso::{SsoCallback, SsoGrant, SsoProvider, SsoRedirect, SsoRequest, SsoRole};
pub use user_search::UserSearch;
#[cfg(test)]
pub(crate) use {
    secret_fields::{FieldsQuery, ListSecretFields},
    step_up::Proof,
    user_search::SearchUsers,
};

use crate::pipeline::RequestContext;
use crate::pipeline::authorize::{Object, Target};

/// A request that any authenticated caller may make, because it reveals and grants nothing that the caller does not
/// already have.
pub(crate) struct AnyCaller<T>(T);

impl<T> Target for AnyCaller<T> {
    fn resource(&self) -> Option<&str> {
        None
    }

    fn object<'v>(&'v self, _: &'v RequestContext<'_>) -> Object<'v> {
        Object::Nothing
    }
}
