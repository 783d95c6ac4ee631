//! Revocation of sessions before they expire.

use std::sync::Arc;

use state::{DeletedIdentity, IdentityChange, RevokeSubject};
use types::{ApiError, IdentityKind, UniqueId};

use super::id_of;
use super::messages::{RevokeRoleSessionsInput, RevokeSubjectSessionsInput, RevokeUserSessionsInput};
use super::oidc_providers::provider;
use super::validate::{
    Entity, IdentityRequest, SubjectName, revoke_role_sessions, revoke_subject_sessions, revoke_user_sessions,
};
use crate::pipeline::RequestContext;
use crate::pipeline::macros::changes;

changes! {
    type Change = IdentityChange;

    /// Revokes all existing sessions of a role, and those derived from them.
    RevokeRoleSessions(RevokeRoleSessionsInput => IdentityRequest<()>) -> () = revoke_role_sessions,
        change = |request, ctx| {
            current_or_deleted_id(&request.entity, ctx).map(IdentityChange::RevokeSessions)
        };
    /// Revokes all existing sessions of an identity provider's subject, and those derived from them.
    RevokeSubjectSessions(RevokeSubjectSessionsInput => IdentityRequest<SubjectName>) -> () = revoke_subject_sessions,
        change = |request, ctx| {
            let provider = current_or_deleted_provider(&request.entity, ctx)?;
            let not_after = ctx.clock.cutoff().for_deletion();
            Ok(IdentityChange::RevokeSubject(RevokeSubject { provider, subject: request.0.clone(), not_after }))
        };
    /// Revokes all existing sessions of a user, and those derived from the user. Access keys remain valid.
    RevokeUserSessions(RevokeUserSessionsInput => IdentityRequest<()>) -> () = revoke_user_sessions,
        change = |request, ctx| {
            current_or_deleted_id(&request.entity, ctx).map(IdentityChange::RevokeSessions)
        };
}

/// Returns the ID of any user or role that has or had the name. The revocation applies to all of them.
fn current_or_deleted_id(entity: &Entity, ctx: &RequestContext<'_>) -> Result<UniqueId, ApiError> {
    id_of(entity, ctx).or_else(|missing| last_deleted(entity, ctx).and_then(|deleted| deleted.id).ok_or(missing))
}

/// Returns the user or role of this name that was deleted last.
pub(super) fn last_deleted(entity: &Entity, ctx: &RequestContext<'_>) -> Option<Arc<DeletedIdentity>> {
    let (kind, name) = match entity {
        Entity::User(name) => (IdentityKind::User, name.as_str()),
        Entity::Role(name) => (IdentityKind::Role, name.as_str()),
        _ => return None,
    };
    ctx.state().deleted_identities_named(ctx.namespace.account, kind, name).max_by_key(|deleted| deleted.uid).cloned()
}

fn current_or_deleted_provider(entity: &Entity, ctx: &RequestContext<'_>) -> Result<Arc<str>, ApiError> {
    match entity {
        Entity::OidcProvider(arn) if ctx.state().was_provider_deleted(ctx.namespace.account, arn) => {
            Ok(arn.as_str().into())
        }
        _ => Ok(provider(entity, ctx)?.facts.arn.clone()),
    }
}
