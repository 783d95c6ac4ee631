//! The list of secrets. The URL holds the entire search state.

use api::console::SearchSecretsInput;
use api::secrets::{DeleteSecretInput, RestoreSecretInput, TagInput, TagResourceInput};
use askama::Template;
use axum::response::Response;
use types::ApiError;
use types::shell::quoted;

use crate::request::{Visit, call, form_error, input, unknown_action};
use crate::response_tree::Doc;

/// Maximum number of secrets in a bulk action, equal to one page.
const MAX_SELECTED: usize = 50;
/// Each filter's query parameter and chip label.
const FILTERS: [(&str, &str); 5] =
    [("prefix", "folder"), ("tag", "tag"), ("key", "key"), ("state", "state"), ("unread", "days unread")];

#[derive(Template)]
#[template(path = "secrets.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    found: Doc,
}

impl Page<'_> {
    /// Returns the query parameter and label of each active filter.
    fn chips(&self) -> Vec<(&'static str, &'static str)> {
        FILTERS.into_iter().filter(|(name, _)| self.visit.query.has(name)).collect()
    }

    fn is_narrowed(&self) -> bool {
        self.visit.query.has("q") || !self.chips().is_empty()
    }

    fn command(&self) -> String {
        let options = [("prefix", "--name"), ("q", "--search"), ("tag", "--tag")].into_iter();
        let given = options
            .filter_map(|(name, option)| Some(format!(" {option} {}", quoted(&self.visit.query.non_empty(name)?))));
        format!("conclave secret list --long{}", given.collect::<String>())
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let query = &visit.query;
    let found = call!(
        visit,
        SearchSecretsInput {
            words: query.non_empty("q"),
            name_prefix: query.non_empty("prefix"),
            tag: query.non_empty("tag"),
            kms_key_id: query.non_empty("key"),
            state: query.non_empty("state"),
            unread_days: query.non_empty("unread").map(|days| days.parse::<i64>().unwrap_or(0)),
            sort_by: query.non_empty("sort"),
            next_token: query.non_empty("after"),
        }
    )?;
    visit.show(&Page { visit, found })
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    if let Some(name) = visit.form.non_empty("restore") {
        return call!(visit, RestoreSecretInput { secret_id: name }).map(|_| visit.redirect_back("restored"));
    }
    let chosen: Vec<&str> = visit.form.all("chosen").collect();
    if !(1..=MAX_SELECTED).contains(&chosen.len()) {
        return Err(form_error("Select secrets with the checkboxes next to their names."));
    }
    if visit.action() == "delete" && visit.form.get("confirm") != "delete" {
        return Err(form_error("Type “delete” to confirm. Nothing was deleted."));
    }
    for (done, name) in chosen.iter().enumerate() {
        let result = match visit.action() {
            "tag" => {
                let tag = input!(TagInput { key: visit.form.get("key").trim(), value: visit.form.get("value").trim() });
                call!(visit, TagResourceInput { secret_id: *name, tags: vec![tag] })
            }
            "delete" => call!(visit, DeleteSecretInput { secret_id: *name }),
            _ => return Err(unknown_action()),
        };
        result.map_err(|error| {
            ApiError::new(error.code, format!("Completed {done} of {}. {name}: {}", chosen.len(), error.message))
        })?;
    }
    Ok(visit.redirect_back(if visit.action() == "tag" { "saved" } else { "scheduled" }))
}
