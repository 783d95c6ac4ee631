//! Protocol-independent request and response types of the IAM API (users, groups, roles and policies), using AWS's
//! names.

mod certificates;
mod mfa_devices;
mod oidc_providers;
mod outputs;

pub use api::identity::*;
pub use api::mfa_devices::*;
pub use api::oidc_providers::*;
pub use api::sessions::{RevokeRoleSessionsInput, RevokeSubjectSessionsInput, RevokeUserSessionsInput};
pub use certificates::*;
pub use mfa_devices::*;
pub use oidc_providers::*;
pub use outputs::*;

pub use crate::pipeline::authorize::explanation::*;
