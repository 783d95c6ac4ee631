//! Deleting a user, group or role, as `conclave access remove` does.

use api::access::RemoveIdentityInput;
use axum::response::Response;
use types::ApiError;

use super::kind::Kind;
use super::{credentials, exposure};
use crate::confirmation::Confirmation;
use crate::request::{Visit, call, redirect_to};
use crate::response_tree::{Doc, last_segment};

pub(super) async fn submit(visit: &Visit<'_>, kind: Kind) -> Result<Response, ApiError> {
    // A reload or an old tab must not delete someone who has been given the name since the confirmation.
    let suffix = visit.form.non_empty("id").map(|id| format!(":{id}")).unwrap_or_default();
    let identity = format!("{}/{}{suffix}", kind.name(), visit.name());
    let preview = call!(visit, RemoveIdentityInput { identity_name: identity.as_str(), dry_run: true })
        .map_err(|error| ApiError::new(error.code, format!("Nothing was deleted. {}", error.message)))?;
    let name = last_segment(preview["IdentityName"].text());
    if let Some(page) = confirm(visit, kind, name, &preview).await? {
        return Ok(page);
    }
    call!(visit, RemoveIdentityInput { identity_name: identity })?;
    Ok(match kind {
        Kind::Group => redirect_to(&kind.list_or_start_url(visit), "deleted"),
        _ => exposure::redirect(kind, &preview),
    })
}

async fn confirm(visit: &Visit<'_>, kind: Kind, name: &str, preview: &Doc) -> Result<Option<Response>, ApiError> {
    let effect = match kind {
        Kind::User => {
            "The user's credentials and sessions stop working immediately. Applications that use them can no longer read secrets."
        }
        Kind::Role => {
            "The role's sessions stop working immediately, and nobody can assume it. Applications that use it can no longer read secrets."
        }
        _ => {
            "The group's users immediately lose the access that only this group grants. Its Deny statements also stop applying. Role sessions that they have started remain valid until you revoke them."
        }
    };
    let mut confirmation =
        Confirmation::new(format!("Delete the {} {name}?", kind.name()), effect, format!("Delete {}", kind.name()))
            .note("This cannot be undone.")
            .field("id", preview["Id"].text())
            .depends_on([preview["Id"].to_string()])
            .depends_on(preview["Items"].list().iter().map(|item| item["Description"].to_string()))
            .require_typing(name);
    let mut items = Vec::new();
    for item in preview["Items"].list() {
        items.push(match item["AccessKeyId"].text() {
            "" => item["Description"].to_string(),
            key => format!("{}: {}", item["Description"], credentials::describe_last_use(visit, key).await?),
        });
    }
    if !items.is_empty() {
        confirmation = confirmation.items("Also removed", items);
    }
    confirmation.unless_confirmed(visit)
}
