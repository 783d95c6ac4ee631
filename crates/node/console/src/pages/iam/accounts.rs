//! The page that lists, creates, closes and reopens tenant accounts.

use api::accounts::{CloseAccountInput, CreateAccountInput, ListAccountsInput, ReopenAccountInput};
use askama::Template;
use axum::response::Response;
use sha2::{Digest, Sha256};
use types::{ApiError, ErrorCode};

use super::new_key::show_new_key;
use crate::confirmation::Confirmation;
use crate::request::{Visit, call, form_error, unknown_action};
use crate::response_tree::Doc;

/// The longest recovery window that the service allows.
const RECOVERY_DAYS: i64 = 90;
const SMALLEST_ID: u64 = 100_000_000_000;

#[derive(Template)]
#[template(path = "accounts.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    listed: Doc,
    /// The ID of the account that the form creates. IDs are never reused, so a reload cannot create a second account.
    new_id: u64,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let listed = call!(visit, ListAccountsInput { marker: visit.query.non_empty("after") })?;
    // Request IDs are unique but consecutive.
    let hash = Sha256::digest(service::new_request_id());
    let new_id = SMALLEST_ID + hash.iter().fold(0, |id, byte| (id * 256 + u64::from(*byte)) % (9 * SMALLEST_ID));
    visit.show(&Page { visit, listed, new_id })
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let id = visit.form.get("account");
    match visit.action() {
        "create" => return create(visit).await,
        "close" if !visit.has_typed(id) => {
            let effect = "All of the account's credentials stop working immediately, so its applications can no longer \
                          read their secrets.";
            return Confirmation::new(
                format!("Close the account {} ({id})?", visit.form.get("label")),
                effect,
                "Close account",
            )
            .note(format!("You can reopen it for {RECOVERY_DAYS} days. Then its secrets and keys are destroyed."))
            .keep(visit, &["account", "label"])
            .require_typing(id)
            .show(visit);
        }
        "close" => call!(visit, CloseAccountInput { account_id: id, window_in_days: RECOVERY_DAYS }),
        "reopen" => call!(visit, ReopenAccountInput { account_id: id }),
        _ => Err(unknown_action()),
    }?;
    Ok(visit.redirect_back("saved"))
}

async fn create(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let name = visit.form.get("name").trim();
    let id = visit.form.non_empty("account");
    match call!(visit, CreateAccountInput { name: name, account_id: id }) {
        Err(error) if error.code == ErrorCode::ResourceExists => {
            Err(form_error("This form has already created an account, so no other account was created."))
        }
        created => show_new_key(visit, &created?, "/accounts"),
    }
}
