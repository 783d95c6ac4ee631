//! The page that lists and creates tenant accounts.

use api::accounts::{CreateAccountInput, ListAccountsInput};
use askama::Template;
use axum::response::Response;
use types::ApiError;

use super::grant_access::show_new_key;
use crate::request::{Visit, call};
use crate::response_tree::Doc;

#[derive(Template)]
#[template(path = "accounts.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    listed: Doc,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    visit.show(&Page { visit, listed: call!(visit, ListAccountsInput { marker: visit.query.non_empty("after") })? })
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    show_new_key(visit, &call!(visit, CreateAccountInput { name: visit.form.get("name").trim() })?, None, "/accounts")
}
