//! Resources and condition keys of IAM requests.

use std::borrow::Cow;
use std::sync::Arc;

use state::{CertificateName, Holder, State};
use types::{AccountId, Principal, Tag};

use super::policy_ref;
use super::validate::{Entity, IdentityRequest, RequestConditionKeys};
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::object::Object;
use crate::pipeline::authorize::{Conditions, Target};

impl<T: RequestConditionKeys> Target for IdentityRequest<T> {
    fn resource(&self) -> Option<&str> {
        self.display_name()
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        object(&self.entity, ctx)
    }

    fn conditions<'v>(&'v self, keys: &mut Conditions<'_, 'v>, ctx: &'v RequestContext<'_>) {
        keys.request_tags(self.tags());
        if !self.tag_keys().is_empty() {
            keys.set_many("aws:TagKeys", self.tag_keys().iter().map(|key| &**key));
        }
        keys.set_some("iam:PolicyARN", self.policy_arn().map(|arn| canonical_policy_arn(arn, ctx)));
        match self.boundary() {
            Some(boundary) => keys.set("iam:PermissionsBoundary", canonical_policy_arn(boundary, ctx)),
            None => keys.set_some("iam:PermissionsBoundary", boundary_of(&self.entity, ctx)),
        }
    }
}

/// Returns the canonical ARN of a managed policy, since name lookup is case-insensitive. The ARN of another account's
/// policy is returned unchanged.
fn canonical_policy_arn<'v>(arn: &'v str, ctx: &RequestContext<'_>) -> Cow<'v, str> {
    let known = policy_ref(ctx, arn).ok().and_then(|policy| ctx.state().policy_arn(policy));
    known.map_or(Cow::Borrowed(arn), |known| Cow::Owned(known.as_ref().to_owned()))
}

/// Returns the ARN of a user's or role's permissions boundary.
fn boundary_of(entity: &Entity, ctx: &RequestContext<'_>) -> Option<String> {
    let state = ctx.state();
    let account = ctx.namespace.account;
    let boundary = match entity {
        Entity::User(name) => state.user_named(account, name)?.boundary,
        Entity::Role(name) => state.role_named(account, name)?.boundary,
        _ => None,
    };
    Some(state.policy_arn(boundary?)?.as_ref().to_owned())
}

/// A nonexistent identity is authorized under the ARN that it would have at the path `/`.
fn object<'v>(entity: &'v Entity, ctx: &'v RequestContext<'_>) -> Object<'v> {
    let state = ctx.state();
    let account = ctx.namespace.account;
    let user = |user: &'v state::User| named(user.arn(), &user.tags);
    match entity {
        Entity::User(name) => {
            state.user_named(account, name).map_or_else(|| missing(account, "user", name), |u| user(u))
        }
        Entity::Role(name) => match state.role_named(account, name) {
            Some(role) => named(role.arn(), &role.tags),
            None => missing(account, "role", name),
        },
        Entity::Group(name) => match state.group_named(account, name) {
            Some(group) => named(group.arn(), &[]),
            None => missing(account, "group", name),
        },
        Entity::Policy(arn) => match policy_ref(ctx, arn) {
            Ok(state::PolicyRef::Customer(id)) => {
                named(canonical_policy_arn(arn, ctx), state.managed_policy(&id).map_or(&[], |policy| &policy.tags))
            }
            Ok(state::PolicyRef::BuiltIn(_)) | Err(_) => named(canonical_policy_arn(arn, ctx), &[]),
        },
        Entity::Source(arn) | Entity::Absent(arn) => named(arn.as_str(), &[]),
        Entity::MfaDevice(arn) => {
            let found = state.mfa_device(arn).filter(|device| device.account == account);
            named(arn.as_str(), found.map_or(&[], |device| &device.tags))
        }
        Entity::OidcProvider(arn) => {
            let found = state.oidc_provider(arn).filter(|provider| provider.account == account);
            named(arn.as_str(), found.map_or(&[], |provider| &provider.facts.tags))
        }
        Entity::Caller => match &ctx.principal {
            Principal::User(caller) => state.user(&caller.id).map_or(Object::Any, |found| user(found)),
            Principal::Root(_) | Principal::Session(_) | Principal::System => Object::Any,
        },
        Entity::HolderOf(key) => match state.access_key(key).map(|key| key.owner) {
            Some(state::Owner::User(id)) => {
                let found = state.user(&id).filter(|found| found.account == account);
                found.map_or(Object::Any, |found| user(found))
            }
            Some(state::Owner::Root(_)) | None => Object::Any,
        },
        Entity::BoundTo(uri) => match bound_to(uri, state) {
            Some(Holder::User(id)) => {
                let found = state.user(id).filter(|found| found.account == account);
                found.map_or(Object::Any, |found| user(found))
            }
            Some(Holder::Role { role, .. }) => {
                let found = state.role(role).filter(|found| found.account == account);
                found.map_or(Object::Any, |role| named(role.arn(), &role.tags))
            }
            Some(Holder::Root(_)) | None => Object::Any,
        },
        Entity::NewUser(..) | Entity::NewGroup(..) | Entity::NewRole(..) | Entity::NewPolicy(..) => {
            entity.future_arn(account).map_or(Object::Any, |arn| named(arn, &[]))
        }
        Entity::Account => Object::Any,
    }
}

/// Returns the principal that a client certificate URI is bound to.
fn bound_to<'v>(uri: &Arc<str>, state: &'v State) -> Option<&'v Holder> {
    state.binding(&CertificateName::Uri(uri.clone())).map(|binding| &binding.holder)
}

fn named<'v>(arn: impl Into<Cow<'v, str>>, tags: &'v [Tag]) -> Object<'v> {
    Object::Named { arn: arn.into(), tags }
}

fn missing<'v>(account: AccountId, kind: &str, name: impl std::fmt::Display) -> Object<'v> {
    named(format!("arn:aws:iam::{account}:{kind}/{name}"), &[])
}
