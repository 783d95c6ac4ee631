//! The managed policy page. It shows the default version. Old versions are deleted automatically when they would
//! prevent saving or deleting the policy.

use api::identity::{
    CreatePolicyVersionInput, DeletePolicyInput, DeletePolicyVersionInput, GetPolicyInput, GetPolicyVersionInput,
    ListEntitiesForPolicyInput, ListPolicyVersionsInput,
};
use askama::Template;
use axum::response::Response;
use types::{ApiError, IdentityKind, Reason, UniqueId, limits};

use super::identity::{Identity, saved};
use super::kind::{Kind, Link};
use super::read_section;
use crate::confirmation::Confirmation;
use crate::request::{Visit, call, form_error, input, redirect_to};
use crate::response_tree::{Doc, last_segment};

#[derive(Template)]
#[template(path = "policy.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    identity: Identity<'a>,
    version: Doc,
}

#[derive(Template)]
#[template(path = "policy_entities.html")]
struct EntitiesPage<'a> {
    visit: &'a Visit<'a>,
    identity: Identity<'a>,
    listed: Doc,
}

impl EntitiesPage<'_> {
    fn rows(&self) -> Vec<(Link, Kind)> {
        let row = |holder: &Doc| {
            let kind = match UniqueId::parse(holder["Id"].text()).map(|id| id.kind()) {
                Some(IdentityKind::User) => Kind::User,
                Some(IdentityKind::Group) => Kind::Group,
                _ => Kind::Role,
            };
            (kind.link(self.visit, &kind.arn(self.visit, holder["Name"].text())), kind)
        };
        self.listed["Holders"].list().iter().map(row).collect()
    }
}

/// Returns the number of identities that have the policy attached or use it as their boundary.
fn usage_count(policy: &Identity<'_>) -> u64 {
    policy.at("AttachmentCount").integer() + policy.at("PermissionsBoundaryUsageCount").integer()
}

/// Returns the IDs of the non-default versions, oldest first.
async fn old_versions(visit: &Visit<'_>) -> Result<Vec<String>, ApiError> {
    let listed = call!(visit, ListPolicyVersionsInput { policy_arn: visit.name() })?;
    let old = listed["Versions"].list().iter().filter(|version| !version["IsDefaultVersion"].is_present());
    let mut ids: Vec<String> = old.map(|version| version["VersionId"].to_string()).collect();
    ids.sort_by_key(|id| id.trim_start_matches('v').parse::<u64>().ok());
    Ok(ids)
}

/// Returns the text of a policy's default version.
pub(super) async fn document(visit: &Visit<'_>, arn: &str) -> Result<Doc, ApiError> {
    let id = call!(visit, GetPolicyInput { policy_arn: arn })?["Policy"]["DefaultVersionId"].to_string();
    Ok(call!(visit, GetPolicyVersionInput { policy_arn: arn, version_id: id })?["PolicyVersion"]["Document"].clone())
}

pub(super) async fn show(visit: &Visit<'_>, identity: Identity<'_>) -> Result<Response, ApiError> {
    let input =
        input!(GetPolicyVersionInput { policy_arn: visit.name(), version_id: identity.at("DefaultVersionId").text() });
    let version = read_section(visit, Some(identity.arn()), input).await?;
    visit.show(&Page { visit, identity, version })
}

pub(super) async fn show_entities(visit: &Visit<'_>, identity: Identity<'_>) -> Result<Response, ApiError> {
    let input = input!(ListEntitiesForPolicyInput { policy_arn: visit.name(), marker: visit.query.non_empty("after") });
    let listed = read_section(visit, Some(identity.arn()), input).await?;
    visit.show(&EntitiesPage { visit, identity, listed })
}

/// Saves the draft as the new default version. At the version limit, deletes the oldest version first.
pub(super) async fn save(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let title = format!("Save a new version of {}?", last_segment(visit.name()));
    let effect =
        "Every user, group and role that has this policy, or uses it as a boundary, can lose access immediately.";
    let confirmation = Confirmation::new(title, effect, "Save as a new version");
    if let Some(confirmation) = visit.review_draft(document(visit, visit.name()), confirmation).await? {
        return confirmation.show(visit);
    }
    let document = visit.form.lines("policy");
    let input = || {
        input!(CreatePolicyVersionInput {
            policy_arn: visit.name(),
            policy_document: document.as_str(),
            set_as_default: true
        })
    };
    match visit.save_policy(input()).await {
        Err(error) if error.reason() == Some(Reason::TooManyPolicyVersions) => {
            let old = old_versions(visit).await?;
            let oldest = old.first().filter(|_| old.len() + 1 >= limits::POLICY_VERSIONS).ok_or(error)?;
            call!(visit, DeletePolicyVersionInput { policy_arn: visit.name(), version_id: oldest.as_str() })?;
            visit.save_policy(input()).await
        }
        created => created,
    }?;
    Ok(saved(visit, Kind::Policy, "permissions"))
}

/// Deletes the policy and all its versions.
pub(super) async fn delete(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let policy = Identity::load(visit, Kind::Policy).await?;
    if usage_count(&policy) > 0 {
        return Err(form_error(
            "The policy is in use, and nothing was deleted. First detach it from everything under “Entities attached”.",
        ));
    }
    if !visit.has_typed(policy.name()) {
        let effect = "The policy and all of its versions are deleted permanently.";
        return Confirmation::new(format!("Delete the policy {}?", policy.name()), effect, "Delete policy")
            .note("No user, group or role has it attached. A session that was started with it as a session policy loses that access.")
            .require_typing(policy.name())
            .show(visit);
    }
    for id in old_versions(visit).await? {
        call!(visit, DeletePolicyVersionInput { policy_arn: visit.name(), version_id: id })?;
    }
    call!(visit, DeletePolicyInput { policy_arn: visit.name() })?;
    Ok(redirect_to(&Kind::Policy.list_or_start_url(visit), "deleted"))
}
