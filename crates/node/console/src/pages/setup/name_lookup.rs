//! Page fragments that the script requests while the user types a secret name.

use api::console::SearchSecretsInput;
use api::secrets::DescribeSecretInput;
use askama::Template;
use axum::response::Response;
use http::StatusCode;
use service::Action;
use types::{ApiError, ErrorCode};

use crate::layout::render_page;
use crate::request::{Visit, call, is_signed_out};
use crate::response_tree::Doc;
use crate::validation::check_secret_name;

pub(super) const NAME_TAKEN: &str = "A secret with this name already exists.";
const MAX_SUGGESTIONS: i64 = 20;

#[derive(Template)]
#[template(path = "name_check.html")]
struct NameCheck {
    text: String,
    /// The URL of the existing secret with this name.
    taken_by: Option<String>,
}

/// Reports whether a name is valid and available for a new secret.
pub(super) async fn check(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let name = visit.name().trim();
    let (text, is_taken) = match check_secret_name(name) {
        Err(_) if name.is_empty() => (String::new(), false),
        Err(error) => (error.message.into_owned(), false),
        Ok(()) if !visit.can_on_secret(Action::DescribeSecret, name) => (String::new(), false),
        Ok(()) => match call!(visit, DescribeSecretInput { secret_id: name }) {
            Ok(found) if found["Secret"]["DeletedDate"].is_present() => {
                ("A secret with this name is pending deletion.".to_owned(), true)
            }
            Ok(_) => (NAME_TAKEN.to_owned(), true),
            Err(error) if is_signed_out(&error) => return Err(error),
            Err(error) if error.code == ErrorCode::ResourceNotFound => ("The name is available.".to_owned(), false),
            Err(_) => ("The name could not be checked.".to_owned(), false),
        },
    };
    Ok(render_page(StatusCode::OK, &NameCheck { text, taken_by: is_taken.then(|| visit.secret_url(name)) }))
}

#[derive(Template)]
#[template(
    source = r#"{% for secret in found.at("Secrets").list() %}<option value="{{ secret.at("Name") }}"></option>{% endfor %}"#,
    ext = "html"
)]
struct Suggestions {
    found: Doc,
}

/// Suggests existing secrets for the master secret field.
pub(super) async fn suggest(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let words = visit.query.non_empty("q");
    let accessible_only = visit.searches_accessible_only().then_some(true);
    let found = call!(
        visit,
        SearchSecretsInput { words: words, max_results: MAX_SUGGESTIONS, accessible_only: accessible_only }
    )?;
    Ok(render_page(StatusCode::OK, &Suggestions { found }))
}
