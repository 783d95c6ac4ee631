//! Revocation of sessions before they expire.

use state::{IdentityChange, RevokeSubject};

use super::id_of;
use super::messages::{RevokeRoleSessionsInput, RevokeSubjectSessionsInput, RevokeUserSessionsInput};
use super::oidc_providers::provider;
use super::validate::{
    IdentityRequest, SubjectName, revoke_role_sessions, revoke_subject_sessions, revoke_user_sessions,
};
use crate::pipeline::macros::changes;

changes! {
    type Change = IdentityChange;

    /// Revokes all existing sessions of a role.
    RevokeRoleSessions(RevokeRoleSessionsInput => IdentityRequest<()>) -> () = revoke_role_sessions,
        change = |request, ctx| {
            id_of(&request.entity, ctx).map(IdentityChange::RevokeSessions)
        };
    /// Revokes all existing sessions of an identity provider's subject, and those derived from them.
    RevokeSubjectSessions(RevokeSubjectSessionsInput => IdentityRequest<SubjectName>) -> () = revoke_subject_sessions,
        change = |request, ctx| {
            let provider = provider(&request.entity, ctx)?.facts.arn.clone();
            let not_after = ctx.clock.earliest();
            Ok(IdentityChange::RevokeSubject(RevokeSubject { provider, subject: request.0.clone(), not_after }))
        };
    /// Revokes all existing sessions of a user. The user's access keys remain valid.
    RevokeUserSessions(RevokeUserSessionsInput => IdentityRequest<()>) -> () = revoke_user_sessions,
        change = |request, ctx| {
            id_of(&request.entity, ctx).map(IdentityChange::RevokeSessions)
        };
}
