//! The end of sessions before their time.

use state::IdentityChange;

use super::id_of;
use super::messages::{RevokeRoleSessionsInput, RevokeUserSessionsInput};
use super::validate::{IdentityRequest, revoke_role_sessions, revoke_user_sessions};
use crate::pipeline::macros::changes;

changes! {
    type Change = IdentityChange;

    /// Ends all sessions of a role that have begun.
    RevokeRoleSessions(RevokeRoleSessionsInput => IdentityRequest<()>) -> () = revoke_role_sessions,
        change = |request, ctx| {
            id_of(&request.entity, ctx).map(IdentityChange::RevokeSessions)
        };
    /// Ends all sessions of a user that have begun; its access keys stay good.
    RevokeUserSessions(RevokeUserSessionsInput => IdentityRequest<()>) -> () = revoke_user_sessions,
        change = |request, ctx| {
            id_of(&request.entity, ctx).map(IdentityChange::RevokeSessions)
        };
}
