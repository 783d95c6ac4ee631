//! Imports a `.env` file as the keys of a new or existing secret, through the editor's review.

use askama::Template;
use axum::response::Response;
use diff::EditedField;
use env_file::Entry;
use service::Action;
use types::{ApiError, ErrorCode};

use super::editor::{Current, Review, check_size};
use super::tabs::Head;
use super::upload;
use crate::request::{Visit, form_error};
use crate::validation::check_secret_name;

const MAX_VARIABLES: usize = 1_000;

#[derive(Template)]
#[template(path = "import.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
}

pub(super) fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    visit.show(&Page { visit })
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let name = visit.name();
    check_secret_name(name)?;
    if name.ends_with('/') {
        return Err(form_error(format!("Enter a secret name after the folder, such as {name}shop.")));
    }
    let mut text = visit.form.lines("text");
    if visit.form.has("file") {
        if !text.trim().is_empty() {
            return Err(form_error("Either paste the variables or choose a file, not both."));
        }
        let decoded = types::text::decode(std::mem::take(&mut *upload::file(visit)?));
        text = decoded.map_err(|error| form_error(format!("The file cannot be read: {error}.")))?.into();
    }
    check_size(text.len())?;
    if !visit.can_on_secret(Action::CreateSecret, name) && !visit.can_on_secret(Action::PutSecretValue, name) {
        let message =
            format!("You do not have write access to {name}. Choose another folder, or ask an administrator.");
        return Err(ApiError::new(ErrorCode::AccessDenied, message));
    }
    let head = match Head::load(visit, "value").await {
        // Creating a secret never overwrites one that the user cannot see.
        Err(error) if matches!(error.code, ErrorCode::ResourceNotFound | ErrorCode::AccessDenied) => {
            Head::of_new_secret(name)
        }
        head => head?,
    };
    let current = Current::load(visit, &head).await?;
    review(visit, head, &current, &text)
}

/// Shows what merging the variables in `text` into the current value would change.
pub(super) fn review(visit: &Visit<'_>, head: Head, current: &Current, text: &str) -> Result<Response, ApiError> {
    let entries = env_file::parse(text).map_err(|error| form_error(format!("Nothing was imported: {error}.")))?;
    if !(1..=MAX_VARIABLES).contains(&entries.len()) {
        return Err(form_error(format!("Nothing was imported: expected 1 to {MAX_VARIABLES} KEY=value lines.")));
    }
    let mut warnings = warnings(&entries);
    // JSON has carriage returns only as whitespace, and a form could alter them.
    let before = diff::Part::new(current.text.as_ref().map(|text| text.replace('\r', "")).unwrap_or_default());
    let fields = diff::editable_fields(&before);
    if fields.is_none() && !before.is_empty() {
        warnings.push("The current value has no keys to merge with, so all of it is replaced.".to_owned());
    }
    let mut fields = fields.unwrap_or_default();
    if visit.form.has("replace") {
        fields.retain(|field| entries.iter().any(|entry| entry.name == field.key));
    }
    let mut stated = Vec::new();
    for entry in entries.into_iter().filter(|entry| !entry.is_reference()) {
        stated.push(EditedField { key: entry.name.clone(), text: entry.value.clone(), origin: None });
        match fields.iter_mut().rfind(|field| field.key == entry.name) {
            Some(field) => field.text = entry.value,
            None => fields.push(EditedField { key: entry.name, text: entry.value, origin: None }),
        }
    }
    let merged = diff::edited_object(&before, &fields);
    if let Some(lost) = diff::lost_type(&before, &merged) {
        return Err(form_error(format!("Nothing was imported: {lost}.")));
    }
    let followed = diff::follow_changes(&before, &merged, &diff::edited_object("", &stated));
    if let Some(copy) = followed.copies.first() {
        return Err(form_error(format!("Nothing was imported: {copy}, so the file must state both keys.")));
    }
    Review::show_file(visit, head, current, Some(followed.text), warnings)
}

fn warnings(entries: &[Entry]) -> Vec<String> {
    let mut warnings = Vec::new();
    for entry in entries {
        let Entry { name, line, .. } = entry;
        if entry.is_reference() {
            warnings.push(format!("Line {line}: {name} is not imported, because it is a reference to a secret."));
        }
        if env_file::name::is_dangerous(name, env_file::name::System::Unix) {
            warnings
                .push(format!("{name} can control which code runs, so “conclave run” needs --allow-variable {name}."));
        } else if !env_file::name::is_valid(name) {
            warnings.push(format!("{name} is not a valid name for an environment variable."));
        }
    }
    warnings
}
