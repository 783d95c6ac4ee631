//! Converts IAM identities and policies to their response types.

use std::sync::Arc;

use state::{AccessKey, BuiltInPolicy, Group, ManagedPolicy, PolicyRef, PolicyVersion, Role, User};
use types::{Timestamp, UserName};

use super::messages::{
    AccessKeyMetadata, GroupDescription, PolicyDescription, PolicyVersionDescription, RoleDescription, UserDescription,
};
use crate::pipeline::RequestContext;

/// Describes a user for a listing, without permissions boundary and tags.
pub(super) fn listed_user(user: &User) -> UserDescription {
    UserDescription {
        path: user.path.as_str().to_owned(),
        user_name: user.name.clone(),
        user_id: user.id,
        arn: user.arn(),
        create_date: user.created,
        permissions_boundary: None,
        tags: Vec::new(),
    }
}

pub(super) fn user(user: &User, ctx: &RequestContext<'_>) -> UserDescription {
    UserDescription { permissions_boundary: boundary(user.boundary, ctx), tags: user.tags.clone(), ..listed_user(user) }
}

pub(super) fn group(group: &Group) -> GroupDescription {
    GroupDescription {
        path: group.path.as_str().to_owned(),
        group_name: group.name.clone(),
        group_id: group.id,
        arn: group.arn(),
        create_date: group.created,
    }
}

/// Describes a role for a listing, without permissions boundary and tags.
pub(super) fn listed_role(role: &Role, ctx: &RequestContext<'_>) -> RoleDescription {
    RoleDescription {
        path: role.path.as_str().to_owned(),
        role_name: role.name.clone(),
        role_id: role.id,
        arn: role.arn(),
        create_date: role.created,
        assume_role_policy_document: ctx.state().render_policy(role.account, &role.trust),
        description: role.description.clone(),
        max_session_duration: role.max_session_secs,
        permissions_boundary: None,
        tags: Vec::new(),
    }
}

pub(super) fn role(role: &Role, ctx: &RequestContext<'_>) -> RoleDescription {
    RoleDescription {
        permissions_boundary: boundary(role.boundary, ctx),
        tags: role.tags.clone(),
        ..listed_role(role, ctx)
    }
}

fn boundary(policy: Option<PolicyRef>, ctx: &RequestContext<'_>) -> Option<String> {
    Some(ctx.state().policy_arn(policy?)?.as_ref().to_owned())
}

/// Describes a managed policy for a listing, without description and tags.
pub(super) fn listed_policy(policy: &ManagedPolicy, ctx: &RequestContext<'_>) -> PolicyDescription {
    let reference = PolicyRef::Customer(policy.id);
    PolicyDescription {
        policy_name: policy.name.as_str().to_owned(),
        policy_id: policy.id.as_str().to_owned(),
        arn: policy.arn().to_owned(),
        path: policy.path.as_str().to_owned(),
        default_version_id: version_id(policy.default_version),
        attachment_count: ctx.state().attachment_count(reference, ctx.namespace.account),
        permissions_boundary_usage_count: ctx.state().boundary_count(reference, ctx.namespace.account),
        description: None,
        create_date: policy.created,
        update_date: policy.updated,
        tags: Vec::new(),
    }
}

pub(super) fn policy(policy: &ManagedPolicy, ctx: &RequestContext<'_>) -> PolicyDescription {
    PolicyDescription {
        description: policy.description.clone(),
        tags: policy.tags.clone(),
        ..listed_policy(policy, ctx)
    }
}

/// Describes a built-in policy. Its dates are the Unix epoch.
pub(super) fn built_in_policy(policy: BuiltInPolicy, ctx: &RequestContext<'_>) -> PolicyDescription {
    let reference = PolicyRef::BuiltIn(policy);
    let version = ctx.state().built_in_version(policy);
    PolicyDescription {
        policy_name: policy.name().to_owned(),
        policy_id: policy.id(),
        arn: policy.arn().to_owned(),
        path: "/".to_owned(),
        default_version_id: version_id(version.number),
        attachment_count: ctx.state().attachment_count(reference, ctx.namespace.account),
        permissions_boundary_usage_count: ctx.state().boundary_count(reference, ctx.namespace.account),
        description: Some(version.description.into()),
        create_date: Timestamp::ZERO,
        update_date: Timestamp::ZERO,
        tags: Vec::new(),
    }
}

/// Describes the version of a built-in policy that is in effect.
pub(super) fn built_in_version(policy: BuiltInPolicy, ctx: &RequestContext<'_>) -> (u32, PolicyVersionDescription) {
    let version = ctx.state().built_in_version(policy);
    let description = PolicyVersionDescription {
        document: Some(version.text.as_str().into()),
        version_id: version_id(version.number),
        is_default_version: true,
        create_date: Timestamp::ZERO,
    };
    (version.number, description)
}

pub(super) fn version(policy: &ManagedPolicy, version: &PolicyVersion) -> PolicyVersionDescription {
    PolicyVersionDescription {
        document: Some(version.document.text().clone()),
        version_id: version_id(version.number),
        is_default_version: version.number == policy.default_version,
        create_date: version.created,
    }
}

pub(super) fn version_id(number: u32) -> String {
    format!("v{number}")
}

/// Describes an access key. `user` is `None` for root.
pub(super) fn access_key(key: &AccessKey, user: Option<&UserName>) -> AccessKeyMetadata {
    AccessKeyMetadata {
        user_name: user.cloned(),
        access_key_id: key.id.clone(),
        status: if key.active { "Active" } else { "Inactive" },
        create_date: key.created,
    }
}

pub(super) fn name_and_arn(policy: PolicyRef, ctx: &RequestContext<'_>) -> Option<(String, Arc<str>)> {
    let arn = ctx.state().policy_arn(policy)?;
    let name = arn.rsplit('/').next()?.to_owned();
    Some((name, arn))
}
