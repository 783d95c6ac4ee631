//! The form that grants access to secrets and folders, as `conclave access grant` does. For an application, it also
//! creates the user and an access key, and shows sample code.

use api::access::GrantAccessInput;
use api::identity::{CreateUserInput, ListAccessKeysInput, ListGroupsInput, ListRolesInput, ListUsersInput};
use askama::Template;
use axum::response::Response;
use service::Action;
use sha2::{Digest, Sha256};
use types::{ApiError, ErrorCode};

use super::kind::Kind;
use super::new_key::{create_access_key, key_ids, show_new_key};
use super::read_section;
use crate::request::{Visit, call, inline_error, input, partial_failure, redirect_to};
use crate::response_tree::Doc;

const MAX_SUGGESTIONS: i64 = 1_000;

#[derive(Template)]
#[template(path = "grant.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    users: Doc,
    groups: Doc,
    roles: Doc,
    review: Option<Review>,
}

impl Page<'_> {
    fn cancel_url(&self) -> String {
        let (visit, secret) = (self.visit, self.visit.name());
        if secret.is_empty() { Kind::User.list_or_start_url(visit) } else { visit.secret_url(secret) }
    }
}

/// A preview of the grant, or its result if that has warnings.
struct Review {
    summary: String,
    /// Identifies the summary, so that an edit after the review leads to another review.
    digest: String,
    known_keys: String,
    warnings: Vec<String>,
}

/// Returns whether the user could complete the form.
pub(crate) fn is_available(visit: &Visit<'_>) -> bool {
    visit.can(Action::CreatePolicyVersion)
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let users = read_section(visit, None, input!(ListUsersInput { max_items: MAX_SUGGESTIONS })).await?;
    let groups = read_section(visit, None, input!(ListGroupsInput { max_items: MAX_SUGGESTIONS })).await?;
    let roles = read_section(visit, None, input!(ListRolesInput { max_items: MAX_SUGGESTIONS })).await?;
    visit.show(&Page { visit, users, groups, roles, review: None })
}

pub(crate) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let form = &visit.form;
    let name = form.get("who").trim();
    let kind = Kind::parse(form.get("kind")).unwrap_or(Kind::User);
    let paths: Vec<String> = form.get("secrets").split_whitespace().map(str::to_owned).collect();
    let access = if form.has("write") { "Read and write" } else { "Read" };
    let summary = format!("{access} access for the {} {name}, in all regions: {}", kind.name(), paths.join(", "));
    let digest = hex::encode(Sha256::digest(&summary));
    let is_reviewed = form.non_empty("reviewed").is_none_or(|reviewed| reviewed == digest);
    let warnings = match visit.action() {
        "grant" if is_reviewed => match grant(visit, kind, name, &paths).await?["Warnings"].list() {
            [] => return finish(visit, kind, name, &paths).await,
            warnings => warnings.iter().map(Doc::to_string).collect(),
        },
        "finish" if is_reviewed => return finish(visit, kind, name, &paths).await,
        _ => Vec::new(),
    };
    let review = Some(Review { summary, digest, known_keys: known_keys(visit, kind, name).await?, warnings });
    visit.show(&Page { visit, users: Doc::Absent, groups: Doc::Absent, roles: Doc::Absent, review })
}

/// Makes the grant, creating a user if necessary.
async fn grant(visit: &Visit<'_>, kind: Kind, name: &str, paths: &[String]) -> Result<Doc, ApiError> {
    let input = || GrantAccessInput {
        identity_name: Some(format!("{}/{name}", kind.name())),
        secret_paths: Some(paths.to_vec()),
        write: Some(visit.form.has("write")),
    };
    match visit.call(input()).await {
        Err(error) if error.code == ErrorCode::NoSuchEntity && kind == Kind::User => {
            call!(visit, CreateUserInput { user_name: name })?;
            let granted = visit.call(input()).await;
            granted.map_err(|error| partial_failure("The user was created, but granting access failed", &error))
        }
        granted => granted,
    }
}

/// Creates the access key, if one was requested, and leaves the form.
async fn finish(visit: &Visit<'_>, kind: Kind, name: &str, paths: &[String]) -> Result<Response, ApiError> {
    let next = kind.link(visit, &kind.arn(visit, name)).url.unwrap_or_else(|| visit.start_url());
    if kind != Kind::User || !visit.form.has("key") {
        return Ok(redirect_to(&next, "saved"));
    }
    let created = create_access_key(visit, name).await;
    let created = created.map_err(|error| partial_failure("The user has access, but got no new access key", &error))?;
    let secret = paths.iter().find(|path| !path.ends_with('/'));
    show_new_key(visit, &created, secret.map(String::as_str), &next)
}

async fn known_keys(visit: &Visit<'_>, kind: Kind, name: &str) -> Result<String, ApiError> {
    if kind != Kind::User || !visit.can_on_arn(Action::ListAccessKeys, &kind.arn(visit, name)) {
        return Ok(String::new());
    }
    Ok(key_ids(&match call!(visit, ListAccessKeysInput { user_name: name }) {
        Err(error) if error.code == ErrorCode::NoSuchEntity => Doc::Absent,
        listed => inline_error(listed)?,
    }))
}
