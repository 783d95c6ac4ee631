//! The user, group or role that a name refers to, and the policies that hold its grants.

use std::fmt;
use std::sync::Arc;

use state::{ManagedPolicy, PolicyRef, State};
use types::{ApiError, ErrorCode, GroupName, IdentityKind, RoleName, Timestamp, UniqueId, UserName};

use crate::iam::id_of;
use crate::iam::validate::{Entity, IdentityRequest};
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::questions::optional;
use crate::pipeline::authorize::{Action, also_allowed};
use crate::pipeline::validate::Constraints;

/// The start of the IAM path of every policy that holds grants.
pub(super) const GRANT_POLICIES: &str = "/access/";
/// The length of `group/` and the longest group name.
const NAME_CHARS: usize = 134;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    User,
    Group,
    Role,
}

impl Kind {
    const ALL: [Self; 3] = [Self::User, Self::Group, Self::Role];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Group => "group",
            Self::Role => "role",
        }
    }

    const fn identity_kind(self) -> IdentityKind {
        match self {
            Self::User => IdentityKind::User,
            Self::Group => IdentityKind::Group,
            Self::Role => IdentityKind::Role,
        }
    }

    fn entity(self, name: &str) -> Option<Entity> {
        match self {
            Self::User => UserName::parse(name).ok().map(Entity::User),
            Self::Group => GroupName::parse(name).ok().map(Entity::Group),
            Self::Role => RoleName::parse(name).ok().map(Entity::Role),
        }
    }
}

/// A name as a request gives it: `anna` or `user/anna`.
pub(super) struct IdentityName {
    kind: Option<Kind>,
    name: String,
}

impl IdentityName {
    pub(super) fn parse(given: Option<String>) -> Result<Self, ApiError> {
        let mut constraints = Constraints::default();
        let given = constraints.required("identityName", given, 1..=NAME_CHARS);
        constraints.finish()?;
        let Some((prefix, name)) = given.split_once('/') else { return Ok(Self { kind: None, name: given }) };
        let kind = Kind::ALL.into_iter().find(|kind| kind.name() == prefix).ok_or_else(|| {
            ApiError::new(ErrorCode::InvalidInput, "An identity must be NAME, user/NAME, group/NAME or role/NAME.")
        })?;
        Ok(Self { kind: Some(kind), name: name.to_owned() })
    }

    /// Finds the existing identity of this name, among those on which the caller may perform `action`.
    pub(super) fn resolve(&self, ctx: &RequestContext<'_>, action: fn(Kind) -> Action) -> Result<Identity, ApiError> {
        self.resolve_with(ctx, action, |_, entity| Identity::with_id(ctx.state(), id_of(entity, ctx).ok()?))
    }

    /// Like [`Self::resolve`], but falls back to the user or role of this name that was deleted last.
    pub(super) fn resolve_even_deleted(
        &self,
        ctx: &RequestContext<'_>,
        action: fn(Kind) -> Action,
    ) -> Result<Identity, ApiError> {
        let deleted = |kind, entity: &Entity| {
            let deleted =
                crate::iam::revoke_sessions::last_deleted(entity, ctx).filter(|_| id_of(entity, ctx).is_err())?;
            Some(Identity { kind, id: deleted.id?, name: deleted.name.to_string(), created: None })
        };
        match self.resolve(ctx, action) {
            Err(error) if error.code != ErrorCode::InvalidInput => self.resolve_with(ctx, action, deleted),
            resolved => resolved,
        }
    }

    /// An identity that the caller may not act on never affects the result, so that its existence stays hidden.
    fn resolve_with(
        &self,
        ctx: &RequestContext<'_>,
        action: fn(Kind) -> Action,
        find: impl Fn(Kind, &Entity) -> Option<Identity>,
    ) -> Result<Identity, ApiError> {
        let mut found = Vec::new();
        let mut denial = None;
        for kind in self.kinds() {
            let Some(entity) = kind.entity(&self.name) else { continue };
            let identity = find(kind, &entity);
            let check = || authorize_on(ctx, action(kind), entity);
            // The request needs no permission for the kinds that the name does not refer to.
            let decided = if identity.is_some() { check() } else { optional(ctx, check) };
            match decided {
                Ok(()) => found.extend(identity),
                Err(error) => denial = denial.or(Some(error)),
            }
        }
        if found.len() > 1 {
            let names: Vec<_> = found.iter().map(Identity::to_string).collect();
            let message = format!("The name {} is ambiguous. Specify {}.", self.name, names.join(" or "));
            return Err(ApiError::new(ErrorCode::InvalidInput, message));
        }
        found.pop().ok_or_else(|| denial.unwrap_or_else(|| self.missing(ctx, action)))
    }

    fn kinds(&self) -> impl Iterator<Item = Kind> {
        Kind::ALL.into_iter().filter(|kind| self.kind.is_none_or(|given| given == *kind))
    }

    /// Names an identity that differs only in letter case, if the caller may act on it.
    fn missing(&self, ctx: &RequestContext<'_>, action: fn(Kind) -> Action) -> ApiError {
        let respelled = |kind: Kind| {
            let stored = ctx.state().stored_spelling(ctx.namespace.account, kind.identity_kind(), &self.name)?;
            authorize_on(ctx, action(kind), kind.entity(stored)?).ok()?;
            Some(format!(" Did you mean {}/{stored}?", kind.name()))
        };
        let kinds = self.kind.map_or("user, group or role", Kind::name);
        let suggestion = self.kinds().find_map(respelled).unwrap_or_default();
        ApiError::new(ErrorCode::NoSuchEntity, format!("There is no {kinds} named {}.{suggestion}", self.name))
    }
}

/// A user, group or role, which is displayed as `user/anna`.
#[derive(Clone)]
pub(super) struct Identity {
    pub(super) kind: Kind,
    pub(super) id: UniqueId,
    pub(super) name: String,
    /// `None` if the identity has been deleted.
    pub(super) created: Option<Timestamp>,
}

impl Identity {
    pub(super) fn with_id(state: &State, id: UniqueId) -> Option<Self> {
        let new = |kind, name: &str, created| Self { kind, id, name: name.to_owned(), created: Some(created) };
        let user = state.user(&id).map(|user| new(Kind::User, user.name.as_str(), user.created));
        user.or_else(|| state.group(&id).map(|group| new(Kind::Group, group.name.as_str(), group.created)))
            .or_else(|| state.role(&id).map(|role| new(Kind::Role, role.name.as_str(), role.created)))
    }

    /// Returns the IAM path of the identity's grant policies. It contains the ID, so that the policies follow a renamed
    /// identity and never pass to a namesake.
    pub(super) fn policy_path(&self) -> String {
        format!("{GRANT_POLICIES}{}/", self.id)
    }

    /// Returns the identity's grant policies, including those that are not attached.
    pub(super) fn grant_policies<'v>(&self, ctx: &'v RequestContext<'_>) -> Vec<&'v Arc<ManagedPolicy>> {
        let path = self.policy_path();
        let policies = ctx.state().managed_policies(ctx.namespace.account, None);
        policies.filter(|policy| policy.path.as_str() == path).collect()
    }

    pub(super) fn attached<'s>(&self, state: &'s State) -> &'s [PolicyRef] {
        state.permissions(&self.id).map_or(&[], |permissions| &permissions.attached)
    }

    /// Returns whether an administrator has put one of the identity's grant policies to another use as well.
    pub(super) fn shares(&self, policy: &ManagedPolicy, state: &State) -> bool {
        let reference = PolicyRef::Customer(policy.id);
        state.boundary_count(reference, policy.account) > 0
            || state.attached_to(reference, policy.account, None).any(|holder| holder != self.id)
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind.name(), self.name)
    }
}

/// Authorizes an IAM action that has no parameters other than its target.
pub(super) fn authorize_on(ctx: &RequestContext<'_>, action: Action, entity: Entity) -> Result<(), ApiError> {
    also_allowed(ctx, action, &IdentityRequest::new(entity, ()))
}
