//! How people sign in: with a password, a link or single sign-on, in the console or with `conclave login`.
//!
//! A console request goes through the same pipeline as all others, with a cookie as the credential.

mod password_session;
mod permissions;
mod session;
mod sign_out;
mod sso;
mod step_up;

pub use permissions::{Permission, Permissions};
pub(crate) use session::CreateConsoleLink;
pub use session::{ConsoleEndpoint, SessionTimeouts, SignIn, Visitor};
pub use sso::{SsoCallback, SsoGrant, SsoProvider, SsoRedirect, SsoRequest, SsoRole};
pub(crate) use step_up::Proof;
