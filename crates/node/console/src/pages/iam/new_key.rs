//! Creating an access key and showing it once.
//!
//! The secret is stored nowhere that a redirect could fetch it from, so it is shown in the response to the POST, which a
//! reload repeats. The form therefore lists the keys that existed when it was rendered, and is rejected if there is a
//! newer one.

use api::identity::{CreateAccessKeyInput, ListAccessKeysInput};
use askama::Template;
use axum::response::Response;
use types::ApiError;

use crate::request::{Visit, call, form_error};
use crate::response_tree::Doc;

#[derive(Template)]
#[template(path = "new_key.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    id: &'a str,
    secret: &'a str,
    /// The ID of the new account, if this is its root user's key.
    account: &'a str,
    back: &'a str,
}

/// Returns the `known_keys` field for a ListAccessKeys response. It is empty if the keys could not be listed.
pub(crate) fn key_ids(listed: &Doc) -> String {
    let ids = listed["AccessKeyMetadata"].list().iter().map(|key| key["AccessKeyId"].text());
    if listed.error().is_some() { String::new() } else { format!("[{}]", ids.collect::<Vec<_>>().join(",")) }
}

/// Creates an access key, unless the submitted form has already created one.
pub(crate) async fn create_access_key(visit: &Visit<'_>, user: &str) -> Result<Doc, ApiError> {
    reject_resubmission(visit, user).await?;
    call!(visit, CreateAccessKeyInput { user_name: user })
}

async fn reject_resubmission(visit: &Visit<'_>, user: &str) -> Result<(), ApiError> {
    let Some(known) = visit.form.non_empty("known_keys") else { return Ok(()) };
    let listed = call!(visit, ListAccessKeysInput { user_name: user })?;
    let mut ids = listed["AccessKeyMetadata"].list().iter().map(|key| key["AccessKeyId"].text());
    ids.find(|id| !known.contains(id)).map_or(Ok(()), |id| {
        Err(form_error(format!(
            "The access key {id} was created after this form was loaded, so no other key was created. If you did not \
             copy its secret, delete it and create a new one."
        )))
    })
}

/// Shows the access key from a CreateAccessKey or CreateAccount response.
pub(crate) fn show_new_key(visit: &Visit<'_>, created: &Doc, back: &str) -> Result<Response, ApiError> {
    let id = if created.if_declared("AccessKey").is_present() { &created["AccessKey"] } else { created }["AccessKeyId"]
        .text();
    let secret = created["SecretAccessKey"].text();
    let account = created.if_declared("AccountId").text();
    visit.show(&Page { visit, id, secret, account, back })
}
