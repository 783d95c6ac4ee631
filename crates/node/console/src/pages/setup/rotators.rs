//! The pages that list, show, create and delete a region's rotators.
//!
//! The first account manages a tenant's rotators by adding the `account` query parameter.

use api::rotations::{DeleteRotatorInput, ListRotatorsInput};
use api::secrets::ListSecretsInput;
use askama::Template;
use axum::response::Response;
use service::Action;
use types::{ApiError, ErrorCode};

use super::rotator_form::{self, KINDS, RotatorForm};
use crate::confirmation::{AffectedSecret, Confirmation};
use crate::form::query;
use crate::request::{Visit, call, call_optional, redirect_to, unknown_action};
use crate::response_tree::Doc;

const SECRETS_PER_PAGE: i64 = 100;
/// Maximum number of `ListSecrets` requests in the search for a rotator's secrets, for which there is no filter.
const MAX_PAGES: usize = 20;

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
        "delete" if !visit.has_typed(visit.name()) => confirm_deletion(visit).await,
        "delete" => {
            call!(visit, DeleteRotatorInput { name: visit.name(), account_id: account(visit) })?;
            Ok(redirect_to(&url(visit, "", ""), "rotator-deleted"))
        }
        _ => Err(unknown_action()),
    }
}

async fn confirm_deletion(visit: &Visit<'_>) -> Result<Response, ApiError> {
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
    page.secrets(usage.secrets.iter().map(AffectedSecret::described)).require_typing(visit.name()).show(visit)
}

/// The secrets that the page's rotator rotates.
struct Usage {
    secrets: Vec<Doc>,
    /// Why there may be more.
    incomplete: Option<String>,
}

impl Usage {
    async fn find(visit: &Visit<'_>) -> Result<Self, ApiError> {
        let partial = |secrets, reason: &str| Ok(Self { secrets, incomplete: Some(reason.to_owned()) });
        if account(visit).is_some() {
            return partial(Vec::new(), "The secrets of another account cannot be listed.");
        }
        if !visit.can(Action::ListSecrets) {
            return partial(Vec::new(), "Finding them requires the secretsmanager:ListSecrets permission.");
        }
        let uses_rotator = |secret: &&Doc| {
            secret["RotationEnabled"].is_present() && secret["RotationLambdaARN"].last_part() == visit.name()
        };
        let mut secrets = Vec::new();
        let mut token = None::<String>;
        for _ in 0..MAX_PAGES {
            let page = call_optional!(visit, ListSecretsInput { max_results: SECRETS_PER_PAGE, next_token: token })?;
            if let Some(reason) = page.error() {
                return partial(secrets, reason);
            }
            secrets.extend(page["SecretList"].list().iter().filter(uses_rotator).cloned());
            if !page["NextToken"].is_present() {
                return Ok(Self { secrets, incomplete: None });
            }
            token = Some(page["NextToken"].to_string());
        }
        partial(secrets, "The region has too many secrets to check them all.")
    }

    fn note(&self) -> Option<String> {
        match &self.incomplete {
            Some(reason) => Some(format!("Secrets that are not listed here may use this rotator. {reason}")),
            None => self.secrets.is_empty().then(|| "No secret uses this rotator.".to_owned()),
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

/// Returns the display name of a rotator's type.
fn kind(rotator: &Doc) -> &'static str {
    let kind = match rotator["BuiltIn"]["Database"].text() {
        "" if rotator["GrpcUrl"].is_present() => "grpc",
        "" => "lambda",
        database => database,
    };
    KINDS.iter().find(|(value, _)| *value == kind).map_or("Unknown", |(_, label)| label)
}
