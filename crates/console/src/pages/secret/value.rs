//! Reveals, copies, edits, compares and rolls back secret values. All of these use POST.
//!
//! An edit records the version that it started from, and is saved only if that version is still current.

use api::console::DescribeSecretHistoryInput;
use api::secrets::{GetSecretValueInput, PutSecretValueInput, UpdateSecretVersionStageInput};
use askama::Template;
use axum::response::{IntoResponse, Response};
use diff::{Change, Part};
use http::StatusCode;
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use types::{ApiError, ErrorCode, Plaintext, limits};

use super::tabs::Head;
use crate::form::Fields;
use crate::key_value_editor;
use crate::layout::render_page;
use crate::request::{Visit, call, form_error, new_token, unknown_action};
use crate::response_tree::Doc;

const CURRENT: &str = "AWSCURRENT";

struct Value {
    version: String,
    /// The text, or hex if the value is binary.
    text: Part,
    is_binary: bool,
}

impl Value {
    /// Fetches the value of `version`, or of the current version if `version` is `None`.
    async fn of(visit: &Visit<'_>, version: Option<String>) -> Result<Self, ApiError> {
        let got = call!(visit, GetSecretValueInput { secret_id: visit.name(), version_id: version })?;
        let bytes = got["SecretBinary"].bytes();
        let text = bytes.map_or_else(|| got["SecretString"].to_string(), hex::encode).into();
        Ok(Self { version: got["VersionId"].to_string(), text, is_binary: bytes.is_some() })
    }

    fn members(&self) -> Vec<(String, Part)> {
        diff::json_fields(&self.text).unwrap_or_default()
    }
}

#[derive(Template)]
#[template(path = "secret_value.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    head: Head,
    /// The ID of the displayed version, or empty if there is none.
    version: &'a str,
    /// The JSON keys, each with its value if that value has been revealed.
    rows: Vec<(String, Option<Part>)>,
    /// The entire value, if revealed.
    whole: Option<&'a Value>,
}

impl Page<'_> {
    fn reveals(&self) -> bool {
        self.whole.is_some() || self.rows.iter().any(|(_, value)| value.is_some())
    }
}

#[derive(Template)]
#[template(path = "secret_edit.html")]
struct Editor<'a> {
    visit: &'a Visit<'a>,
    head: Head,
    /// The version that the edit started from. Empty if the secret has no value.
    base: &'a str,
    text: &'a str,
    token: String,
    /// The key/value rows, when editing in that mode.
    rows: Option<Vec<(String, Part)>>,
    /// The diff that "Save" would apply. `None` until a review is requested.
    changes: Option<Vec<Change>>,
    is_json_no_more: bool,
    /// The value and version that someone else stored concurrently.
    conflict: Option<(&'a str, &'a Doc)>,
}

#[derive(Template)]
#[template(path = "secret_compare.html")]
struct Comparison<'a> {
    visit: &'a Visit<'a>,
    head: Head,
    numbers: [u64; 2],
    changes: Vec<Change>,
    reveals: bool,
}

/// Returns the current version from a secret's history.
pub(super) fn current(history: &Doc) -> Option<&Doc> {
    history["Versions"].list().iter().find(|version| version["VersionStages"].has(CURRENT))
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let head = Head::load(visit, "value").await?;
    // Keep the user's input when an edit is rejected.
    if visit.form.has("token") {
        let typed = key_value_editor::from_form(&visit.form).into_iter().map(|(key, text)| (key.to_owned(), text));
        let editor = Editor::of(visit, head, visit.form.get("base"), visit.form.get("text"));
        return visit.show(&Editor { rows: visit.form.has("in_rows").then(|| typed.collect()), ..editor });
    }
    visit.show(&Page { visit, head, version: "", rows: Vec::new(), whole: None })
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    match visit.action() {
        "show" | "keys" => reveal(visit).await,
        "copy" => {
            let value = Value::of(visit, visit.form.non_empty("version")).await?;
            let member = visit
                .form
                .non_empty("member")
                .map(|place| place.parse().ok().and_then(|place| value.members().into_iter().nth(place)));
            let text =
                member.map_or(Some(value.text), |member| member.map(|(_, part)| part)).ok_or_else(unknown_action)?;
            Ok(text.to_string().into_response())
        }
        "download" => {
            let got = call!(
                visit,
                GetSecretValueInput { secret_id: visit.name(), version_id: visit.form.non_empty("version") }
            )?;
            let bytes = got["SecretBinary"].bytes().unwrap_or(got["SecretString"].text().as_bytes()).to_vec();
            Ok((
                [(CONTENT_TYPE, "application/octet-stream"), (CONTENT_DISPOSITION, "attachment; filename=secret.bin")],
                bytes,
            )
                .into_response())
        }
        "edit" => edit(visit).await,
        "as-text" | "as-rows" => switch_editor_mode(visit).await,
        "review" | "save" => save(visit).await,
        "compare" | "reveal-comparison" => compare(visit).await,
        "roll-back" => roll_back(visit).await,
        _ => Err(unknown_action()),
    }
}

async fn reveal(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (value, member) =
        (Value::of(visit, visit.form.non_empty("version")).await?, visit.form.get("member").parse::<usize>().ok());
    let shows_all = visit.action() == "show" && member.is_none();
    let row = |(place, (key, part))| (key, (shows_all || member == Some(place)).then_some(part));
    let rows: Vec<_> = value.members().into_iter().enumerate().map(row).collect();
    let head = Head::load(visit, "value").await?;
    visit.show(&Page { visit, head, version: &value.version, rows, whole: shows_all.then_some(&value) })
}

impl<'a> Editor<'a> {
    fn of(visit: &'a Visit<'a>, head: Head, base: &'a str, text: &'a str) -> Self {
        Self {
            visit,
            head,
            base,
            text,
            token: new_token(),
            rows: None,
            changes: None,
            is_json_no_more: false,
            conflict: None,
        }
    }
}

/// Fetches the current value as text. Returns an empty value if the secret has none yet.
async fn editable(visit: &Visit<'_>) -> Result<Value, ApiError> {
    match Value::of(visit, None).await {
        Ok(value) if value.is_binary => Err(form_error(
            "Binary values cannot be edited here. Store a new value with `conclave secret put --binary`.",
        )),
        Err(error) if error.code == ErrorCode::ResourceNotFound => {
            Ok(Value { version: String::new(), text: Part::default(), is_binary: false })
        }
        result => result,
    }
}

async fn edit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let value = editable(visit).await?;
    let editor = Editor::of(visit, Head::load(visit, "value").await?, &value.version, &value.text);
    visit.show(&Editor { rows: key_value_editor::from_json(&value.text), ..editor })
}

/// Returns the submitted value. Browsers send CRLF line endings, which are kept only if the stored value also uses
/// them.
fn submitted_value(form: &Fields, keeps_line_ends: bool) -> Result<Part, ApiError> {
    let text = if keeps_line_ends { Part::new(form.get("text").to_owned()) } else { form.lines("text") };
    let text = if form.has("in_rows") { key_value_editor::to_json(form, &text)? } else { text };
    // A form can be several times larger than the value limit. Do not diff text that is too large to save.
    if text.len() > limits::SECRET_VALUE_BYTES {
        let (length, limit) = (text.len(), limits::SECRET_VALUE_BYTES);
        return Err(form_error(format!("The value is {length} bytes long, but the limit is {limit}. Shorten it.")));
    }
    Ok(text)
}

/// Switches the editor between key/value rows and plain text.
async fn switch_editor_mode(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let text = submitted_value(&visit.form, false)?;
    let no_rows = || form_error("Only a JSON object with unique keys can be edited as key/value pairs.");
    let rows =
        (visit.action() == "as-rows").then(|| key_value_editor::from_json(&text).ok_or_else(no_rows)).transpose()?;
    visit.show(&Editor { rows, ..Editor::of(visit, Head::load(visit, "value").await?, visit.form.get("base"), &text) })
}

async fn save(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let (form, mut now) = (&visit.form, editable(visit).await?);
    let text = submitted_value(form, now.text.contains("\r\n"))?;
    let is_second_click = now.version == form.get("token");
    if visit.action() == "save" && (now.version == form.get("base") || is_second_click) {
        let value = Plaintext::copy_from(text.as_bytes());
        let saved = call!(
            visit,
            PutSecretValueInput {
                secret_id: visit.name(),
                client_request_token: form.get("token"),
                secret_string: value,
                expected_current_version_id: form.non_empty("base"),
            }
        );
        match saved {
            Err(error) if error.code == ErrorCode::PreconditionNotMet => now = editable(visit).await?,
            saved => return saved.map(|_| visit.redirect_back("version")),
        }
    }
    let changes = Some(diff::between(&now.text, &text));
    let is_json_no_more = diff::json_fields(&now.text).is_some() && diff::json_fields(&text).is_none();
    let editor = Editor {
        changes,
        is_json_no_more,
        ..Editor::of(visit, Head::load(visit, "value").await?, &now.version, &text)
    };
    if now.version == form.get("base") {
        return visit
            .show(&Editor { rows: key_value_editor::from_json(&text).filter(|_| form.has("in_rows")), ..editor });
    }
    let history = call!(visit, DescribeSecretHistoryInput { secret_id: visit.name() }).unwrap_or_default();
    let theirs = current(&history).cloned().unwrap_or_default();
    Ok(render_page(StatusCode::CONFLICT, &Editor { conflict: Some((&now.text, &theirs)), ..editor }))
}

async fn compare(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let history = call!(visit, DescribeSecretHistoryInput { secret_id: visit.name() })?;
    let number = |field: &str| {
        let version =
            history["Versions"].list().iter().find(|version| version["VersionId"].text() == visit.form.get(field));
        version
            .map(|version| version["Number"].whole())
            .ok_or_else(|| form_error("Choose two existing versions of the secret."))
    };
    let numbers = [number("from")?, number("to")?];
    let (from, to) =
        (Value::of(visit, visit.form.non_empty("from")).await?, Value::of(visit, visit.form.non_empty("to")).await?);
    let (head, changes) = (Head::load(visit, "versions").await?, diff::between(&from.text, &to.text));
    visit.show(&Comparison { visit, head, numbers, changes, reveals: visit.action() != "compare" })
}

/// Moves the AWSCURRENT label, provided that it is still attached to the version that the page showed as current.
async fn roll_back(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let head = Head::load(visit, "versions").await?;
    if head.secret["RotationEnabled"].is_there() && !visit.form.has("label_only") {
        return Err(form_error(
            "Rotation is enabled for this secret, so its database uses the password in the current version. To move \
             only the label, select the checkbox above the versions.",
        ));
    }
    call!(
        visit,
        UpdateSecretVersionStageInput {
            secret_id: visit.name(),
            version_stage: CURRENT,
            move_to_version_id: visit.form.get("to"),
            remove_from_version_id: visit.form.non_empty("current"),
        }
    )?;
    Ok(visit.redirect_back("rolled-back"))
}
