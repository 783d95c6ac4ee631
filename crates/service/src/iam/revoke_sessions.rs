//! Revocation of sessions before they expire.

use state::IdentityChange;

use super::id_of;
use super::messages::{RevokeRoleSessionsInput, RevokeUserSessionsInput};
use super::validate::{IdentityRequest, revoke_role_sessions, revoke_user_sessions};
use crate::pipeline::macros::changes;

changes! {
    type Change = IdentityChange;

    /// Revokes all existing sessions of a role.
    RevokeRoleSessions(RevokeRoleSessionsInput => IdentityRequest<()>) -> () = revoke_role_sessions,
        change = |request, ctx| {
            id_of(&request.entity, ctx).map(IdentityChange::RevokeSessions)
        };
    /// Revokes all existing sessions of a user. The user's access keys remain valid.
    RevokeUserSessions(RevokeUserSessionsInput => IdentityRequest<()>) -> () = revoke_user_sessions,
        change = |request, ctx| {
            id_of(&request.entity, ctx).map(IdentityChange::RevokeSessions)
        };
}
