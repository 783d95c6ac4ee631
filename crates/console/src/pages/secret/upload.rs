//! Stores the content of a file, byte for byte, as a new version.

use api::secrets::PutSecretValueInput;
use askama::Template;
use axum::response::Response;
use types::{ApiError, ErrorCode, Plaintext, limits};
use zeroize::Zeroizing;

use super::tabs::Head;
use crate::request::{Visit, call, form_error, new_token, redirect_to};

#[derive(Template)]
#[template(path = "secret_upload.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    head: Head,
    token: String,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    visit.show(&Page { visit, head: Head::load(visit, "value").await?, token: new_token() })
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let form = &visit.form;
    let content = Zeroizing::new(hex::decode(form.get("file")).map_err(|_| form_error("Choose a file to upload."))?);
    let (length, limit) = (content.len(), limits::SECRET_VALUE_BYTES);
    if length == 0 {
        return Err(form_error("The file is empty. Choose another file."));
    } else if length > limit {
        return Err(form_error(format!("The file is {length} bytes long, but the limit is {limit}.")));
    }
    let is_text = form.get("format") != "binary" && std::str::from_utf8(&content).is_ok();
    let value = || Plaintext::copy_from(&content);
    let saved = call!(
        visit,
        PutSecretValueInput {
            secret_id: visit.name(),
            client_request_token: form.get("token"),
            secret_string: is_text.then(value),
            secret_binary: (!is_text).then(value),
            expected_current_version_id: form.non_empty("base"),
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
