//! The pages that list, show, create and delete a region's rotators.
//!
//! The first account manages a tenant's rotators by adding the `account` query parameter.

use api::console::SearchSecretsInput;
use api::rotations::{DeleteRotatorInput, ListRotatorsInput};
use askama::Template;
use axum::response::Response;
use service::Action;
use types::shell::quoted;
use types::{ApiError, ErrorCode};

use super::rotator_form::{self, KINDS, RotatorForm};
use crate::confirmation::{AffectedSecret, Confirmation};
use crate::form::query;
use crate::request::{Visit, call, call_optional, redirect_to, unknown_action};
use crate::response_tree::Doc;

/// How many of a rotator's secrets a page names.
const MAX_SECRETS: i64 = 200;

#[derive(Template)]
#[template(path = "rotators.html")]
struct ListPage<'a> {
    visit: &'a Visit<'a>,
    rotators: Doc,
}

#[derive(Template)]
#[template(path = "rotator.html")]
struct DetailsPage<'a> {
    visit: &'a Visit<'a>,
    listed: Doc,
    usage: Usage,
}

#[derive(Template)]
#[template(path = "rotator_new.html")]
struct CreatePage<'a> {
    visit: &'a Visit<'a>,
    form: RotatorForm,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    if visit.query.has("create") || visit.action() == "create" {
        return visit.show(&CreatePage { visit, form: RotatorForm::from_form(&visit.form) });
    }
    // Creating a rotator does not require permission to list them.
    if visit.name().is_empty() && !visit.can(Action::ListRotators) && visit.can(Action::CreateRotator) {
        let reason = "Listing rotators requires the conclave:ListRotators permission.";
        return visit.show(&ListPage { visit, rotators: Doc::Failed(reason.to_owned()) });
    }
    let rotators = call!(visit, ListRotatorsInput { account_id: account(visit) })?;
    if visit.name().is_empty() {
        return visit.show(&ListPage { visit, rotators });
    }
    let listed = rotators["Rotators"].list().iter().find(|listed| listed["Rotator"]["Name"].text() == visit.name());
    let listed = listed.ok_or_else(|| ApiError::new(ErrorCode::NotFound, "This rotator does not exist."))?.clone();
    visit.show(&DetailsPage { visit, listed, usage: Usage::find(visit).await? })
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    match visit.action() {
        "create" => {
            let form = RotatorForm::from_form(&visit.form);
            rotator_form::create(visit, form.to_input(visit).await?, account(visit)).await?;
            let name = if visit.can(Action::ListRotators) { form.name.as_str() } else { "" };
            Ok(redirect_to(&url(visit, "name", name), "rotator-created"))
        }
        "delete" => {
            if let Some(page) = confirm_deletion(visit).await? {
                return Ok(page);
            }
            call!(visit, DeleteRotatorInput { name: visit.name(), account_id: account(visit) })?;
            Ok(redirect_to(&url(visit, "", ""), "rotator-deleted"))
        }
        _ => Err(unknown_action()),
    }
}

async fn confirm_deletion(visit: &Visit<'_>) -> Result<Option<Response>, ApiError> {
    let usage = Usage::find(visit).await?;
    let mut page = Confirmation::new(
        format!("Delete the rotator {}?", visit.name()),
        "Secrets that use this rotator stop rotating immediately, and a rotation in progress cannot finish.",
        "Delete rotator",
    )
    .note("Their values stay readable. They can rotate again once you create a rotator with the same name.");
    if let Some(note) = usage.note() {
        page = page.note(note);
    }
    let page = page.secrets(usage.secrets.iter().map(AffectedSecret::described)).unlisted(usage.unlisted);
    page.require_typing(visit.name()).unless_confirmed(visit)
}

/// The secrets that the page's rotator rotates.
struct Usage {
    secrets: Vec<Doc>,
    /// The number of further secrets that were found.
    unlisted: u64,
    /// Why there may be more.
    incomplete: Option<String>,
}

impl Usage {
    async fn find(visit: &Visit<'_>) -> Result<Self, ApiError> {
        let unknown = |reason: &str| Ok(Self { secrets: Vec::new(), unlisted: 0, incomplete: Some(reason.to_owned()) });
        if account(visit).is_some() {
            return unknown("The secrets of another account cannot be listed.");
        }
        if !visit.can(Action::ListSecrets) {
            return unknown("Finding them requires the secretsmanager:ListSecrets permission.");
        }
        let arn = rotator_form::arn(visit, visit.name());
        let found =
            call_optional!(visit, SearchSecretsInput { words: arn, state: "rotating", max_results: MAX_SECRETS })?;
        if let Some(reason) = found.error() {
            return unknown(reason);
        }
        let page = found["Secrets"].list();
        // The ARN can also occur in a description or a tag.
        let secrets = page.iter().filter(|secret| secret["Rotator"].text() == visit.name()).cloned().collect();
        let unlisted = found["TotalCount"].integer().saturating_sub(page.len() as u64);
        Ok(Self { secrets, unlisted, incomplete: None })
    }

    fn note(&self) -> Option<String> {
        match &self.incomplete {
            Some(reason) => Some(format!("Secrets that are not listed here may use this rotator. {reason}")),
            None => (self.secrets.is_empty() && self.unlisted == 0).then(|| "No secret uses this rotator.".to_owned()),
        }
    }
}

/// Returns the tenant account whose rotators the page shows.
fn account(visit: &Visit<'_>) -> Option<String> {
    visit.query.non_empty("account").filter(|account| *account != visit.visitor.account.to_string())
}

/// Returns the URL of this section for the same account, with an optional query parameter.
fn url(visit: &Visit<'_>, parameter: &str, value: &str) -> String {
    let account = account(visit).unwrap_or_default();
    let query =
        query([(parameter, value), ("account", account.as_str())].into_iter().filter(|pair| !pair.1.is_empty()));
    format!("/{}/rotators{}{query}", visit.region, if query.is_empty() { "" } else { "?" })
}

/// Returns the commands that let a rotator's worker rotate `secret`, one per line.
pub(super) fn worker_commands(visit: &Visit<'_>, rotator: &Doc, secret: &str) -> String {
    let [secret, worker, name] = [secret, rotator["Worker"].text(), rotator["Name"].text()].map(quoted);
    format!(
        "conclave access grant {secret} --to {worker} --write\n\
         conclave rotator serve {name}{} -- ./rotate.sh    # as the worker",
        visit.region_option()
    )
}

/// Returns the display name of a rotator's type.
fn kind(rotator: &Doc) -> &'static str {
    let kind = match rotator["BuiltIn"]["Database"].text() {
        "" if rotator["GrpcUrl"].is_present() => "grpc",
        "" if rotator["Worker"].is_present() => "worker",
        "" if rotator["Generator"].is_present() => "generator",
        "" => "lambda",
        database => database,
    };
    KINDS.iter().find(|(value, _)| *value == kind).map_or("Unknown", |(_, label)| label)
}
