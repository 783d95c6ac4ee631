//! The managed policy page. It shows the default version. Old versions are deleted automatically when they would
//! prevent saving or deleting the policy.

use api::identity::{
    CreatePolicyVersionInput, DeletePolicyInput, DeletePolicyVersionInput, GetPolicyInput, GetPolicyVersionInput,
    ListPolicyVersionsInput,
};
use askama::Template;
use axum::response::Response;
use types::{ApiError, ErrorCode, limits};

use crate::request::{Visit, call, form_error, inline_error};
use crate::response_tree::Doc;

#[derive(Template)]
#[template(path = "policy.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    policy: Doc,
    version: Doc,
}

async fn policy(visit: &Visit<'_>) -> Result<Doc, ApiError> {
    Ok(call!(visit, GetPolicyInput { policy_arn: visit.name() })?["Policy"].clone())
}

async fn default_version(visit: &Visit<'_>, policy: &Doc) -> Result<Doc, ApiError> {
    call!(visit, GetPolicyVersionInput { policy_arn: visit.name(), version_id: policy["DefaultVersionId"].text() })
}

/// Returns the IDs of the non-default versions, oldest first.
async fn old_versions(visit: &Visit<'_>) -> Result<Vec<String>, ApiError> {
    let listed = call!(visit, ListPolicyVersionsInput { policy_arn: visit.name() })?;
    let old = listed["Versions"].list().iter().filter(|version| !version["IsDefaultVersion"].is_there());
    let mut ids: Vec<String> = old.map(|version| version["VersionId"].to_string()).collect();
    ids.sort_by_key(|id| id.trim_start_matches('v').parse::<u64>().ok());
    Ok(ids)
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let policy = policy(visit).await?;
    visit.show(&Page { visit, version: inline_error(default_version(visit, &policy).await)?, policy })
}

/// Saves `document` as the new default version. At the version limit, deletes the oldest version first.
pub(super) async fn save(visit: &Visit<'_>, document: &str) -> Result<Doc, ApiError> {
    visit.ensure_based_on(&default_version(visit, &policy(visit).await?).await?["PolicyVersion"]["Document"])?;
    let create = async || {
        call!(
            visit,
            CreatePolicyVersionInput { policy_arn: visit.name(), policy_document: document, set_as_default: true }
        )
    };
    match create().await {
        Err(error) if error.code == ErrorCode::LimitExceeded && error.message.contains("versions") => {
            let old = old_versions(visit).await?;
            let oldest = old.first().filter(|_| old.len() + 1 >= limits::POLICY_VERSIONS).ok_or(error)?;
            call!(visit, DeletePolicyVersionInput { policy_arn: visit.name(), version_id: oldest.as_str() })?;
            create().await
        }
        made => made,
    }
}

/// Deletes the policy and all its versions.
pub(super) async fn delete(visit: &Visit<'_>) -> Result<Doc, ApiError> {
    let policy = policy(visit).await?;
    if policy["AttachmentCount"].whole() + policy["PermissionsBoundaryUsageCount"].whole() > 0 {
        return Err(form_error("The policy is still attached. Nothing was deleted."));
    }
    for id in old_versions(visit).await? {
        call!(visit, DeletePolicyVersionInput { policy_arn: visit.name(), version_id: id })?;
    }
    call!(visit, DeletePolicyInput { policy_arn: visit.name() })
}
