//! Uploads a file as a new version, through the editor's review.

use api::secrets::PutSecretValueInput;
use askama::Template;
use axum::response::Response;
use diff::Part;
use types::{ApiError, ErrorCode, Plaintext, value_text};
use zeroize::Zeroizing;

use super::editor::{Current, Review, check_size, expected_version};
use super::import;
use super::tabs::Head;
use crate::request::{Visit, call, form_error, redirect_to};

#[derive(Template)]
#[template(path = "secret_upload.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    head: Head,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    visit.show(&Page { visit, head: Head::load(visit, "value").await? })
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let content = file(visit)?;
    let head = Head::load(visit, "value").await?;
    let current = Current::load(visit, &head).await?;
    let text = stored_text(visit, &content)?;
    let mut warnings = Vec::new();
    if let Some(text) = text.as_ref().filter(|text| env_file::looks_like_dotenv(text)) {
        if !visit.form.has("format") && current.is_json() {
            return import::review(visit, head, &current, text);
        }
        warnings.push("This .env file is stored as one text, so “conclave run” sets a single variable. To store its variables as keys, use “Import .env”.".to_owned());
    }
    Review::show_file(visit, head, &current, text, warnings)
}

/// Returns the content of the submitted file.
pub(super) fn file(visit: &Visit<'_>) -> Result<Zeroizing<Vec<u8>>, ApiError> {
    let content =
        Zeroizing::new(hex::decode(visit.form.get("file")).map_err(|_| form_error("Choose a file to upload."))?);
    if content.is_empty() {
        return Err(form_error("The file is empty. Choose another file."));
    }
    check_size(content.len())?;
    Ok(content)
}

/// Returns the text that the file stands for, or `None` if it is stored as binary.
fn stored_text(visit: &Visit<'_>, content: &[u8]) -> Result<Option<Part>, ApiError> {
    let text = match (std::str::from_utf8(content), visit.form.get("format")) {
        (_, "binary") | (Err(_), "text") => return Ok(None),
        (Ok(text), "text") => return Ok(Some(Part::new(text.to_owned()))),
        (Ok(text), _) => Part::new(text.to_owned()),
        // It may be UTF-16, which Windows PowerShell writes.
        (Err(_), _) => match types::text::decode(content.to_vec()) {
            Ok(text) => Part::new(text),
            Err(_) => return Ok(None),
        },
    };
    value_text::intended(&text).map(|text| Some(Part::new(text.to_owned()))).map_err(|unclear| {
        form_error(format!("The file {unclear}. Correct it, or store it as “Text, exactly as it is”."))
    })
}

/// Stores a reviewed file that a form could not carry as text.
pub(super) async fn save(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let form = &visit.form;
    let content = file(visit)?;
    let text = stored_text(visit, &content)?;
    let is_text = text.is_some();
    let value = || Plaintext::copy_from(text.as_ref().map_or(content.as_slice(), |text| text.as_bytes()));
    let saved = call!(
        visit,
        PutSecretValueInput {
            secret_id: visit.name(),
            client_request_token: form.get("token"),
            secret_string: is_text.then(value),
            secret_binary: (!is_text).then(value),
            expected_current_version_id: expected_version(form),
            refuse_if_rotating: !form.has("force"),
        }
    );
    match saved {
        Err(error) if error.code == ErrorCode::PreconditionNotMet => Err(ApiError::new(
            error.code,
            "The secret was changed after you opened this page, so nothing was uploaded. To replace the newer value, \
             choose the file again.",
        )),
        saved => saved.map(|_| redirect_to(&visit.secret_url(visit.name()), "version")),
    }
}
