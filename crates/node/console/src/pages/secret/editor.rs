//! Edits a secret's value as text or as key/value rows, with a review before it is saved.
//!
//! An edit records the version that it started from, and is saved only if that version is still current. Otherwise it
//! is [merged](super::conflict) with the current one. A user who may write but not read starts from an empty editor.

use api::secrets::{CreateSecretInput, PutSecretValueInput};
use askama::Template;
use axum::response::Response;
use diff::{Change, EditedField, Followed, Part, StaleCopy};
use http::StatusCode;
use types::{ApiError, ErrorCode, Plaintext, limits};

use super::conflict;
use super::tabs::Head;
use super::value::Value;
use crate::form::Fields;
use crate::key_value_editor;
use crate::layout::render_page;
use crate::request::{Visit, call, form_error, new_token, redirect_to};

/// Stands for the current version if the user may neither read nor describe the secret. It is too short to be an ID.
const UNKNOWN_VERSION: &str = "unknown";

/// The state that the editor's forms carry from one request to the next.
pub(super) struct Draft {
    /// The version that the edit started from. Empty if the secret has no value.
    pub(super) base: String,
    pub(super) text: Part,
    /// Whether lines end with CRLF. Browsers submit every line ending as CRLF, so the text cannot tell.
    pub(super) uses_crlf: bool,
    pub(super) token: String,
}

impl Draft {
    /// Returns the submitted draft without applying its rows.
    fn submitted(form: &Fields) -> Self {
        let text = form.lines("text");
        let uses_crlf = form.has("crlf");
        let text = if uses_crlf { Part::new(text.replace('\n', "\r\n")) } else { text };
        Self { base: form.get("base").to_owned(), text, uses_crlf, token: new_token() }
    }

    /// Returns the submitted draft with the value that it would store.
    fn edited(form: &Fields) -> Result<Self, ApiError> {
        let mut draft = Self::submitted(form);
        if form.has("in_rows") {
            draft.text = key_value_editor::to_json(form, &draft.text)?;
            draft.uses_crlf &= !has_bare_line_feed(&draft.text);
        }
        if let Some(reason) = unsupported(&draft.text) {
            return Err(form_error(format!("The value {reason}, which the editor cannot preserve. Upload a file.")));
        }
        check_size(draft.text.len())?;
        Ok(draft)
    }
}

/// A form can be several times larger than the value limit, so this check precedes the diff.
pub(super) fn check_size(length: usize) -> Result<(), ApiError> {
    let limit = limits::SECRET_VALUE_BYTES;
    if length > limit {
        return Err(form_error(format!("The value is {length} bytes long, but the limit is {limit}. Shorten it.")));
    }
    Ok(())
}

fn has_bare_line_feed(text: &str) -> bool {
    text.matches('\n').count() > text.matches("\r\n").count()
}

/// Returns why `text` would not survive a round trip through an HTML form.
pub(super) fn unsupported(text: &str) -> Option<&'static str> {
    let pairs = text.matches("\r\n").count();
    if text.contains('\0') {
        Some("contains a NUL character")
    } else if text.matches('\r').count() > pairs {
        Some("contains a carriage return without a line feed")
    } else if pairs > 0 && has_bare_line_feed(text) {
        Some("mixes LF and CRLF line endings")
    } else {
        None
    }
}

/// The value that an edit replaces.
pub(super) struct Current {
    pub(super) version: String,
    /// `None` if the user may not read the value, or it is binary.
    pub(super) text: Option<Part>,
    is_binary: bool,
}

impl Current {
    pub(super) async fn load(visit: &Visit<'_>, head: &Head) -> Result<Self, ApiError> {
        let empty = Self { version: String::new(), text: Some(Part::default()), is_binary: false };
        if head.is_new {
            return Ok(empty);
        }
        if !head.denial("GetSecretValue").is_empty() {
            let version = if head.is_described() { head.current_version() } else { UNKNOWN_VERSION };
            return Ok(Self { version: version.to_owned(), text: None, is_binary: false });
        }
        match Value::read(visit, None).await {
            Ok(Value { version, text, is_binary }) => {
                Ok(Self { version, text: (!is_binary).then_some(text), is_binary })
            }
            Err(error) if error.code == ErrorCode::ResourceNotFound => Ok(empty),
            Err(error) => Err(error),
        }
    }

    pub(super) fn is_json(&self) -> bool {
        self.text.as_ref().is_some_and(|text| diff::json_fields(text).is_some())
    }

    /// Returns the changes that saving `text` would make. Against an unknown value, everything is an addition.
    fn changes(&self, text: &str) -> Vec<Change> {
        let nothing = if diff::json_fields(text).is_some_and(|fields| !fields.is_empty()) { "{}" } else { "" };
        diff::between(self.text.as_ref().filter(|old| !old.is_empty()).map_or(nothing, |old| old.as_str()), text)
    }
}

#[derive(Template)]
#[template(path = "secret_edit.html")]
struct Editor<'a> {
    visit: &'a Visit<'a>,
    head: Head,
    draft: Draft,
    /// The key/value rows, when editing in that mode.
    rows: Option<Vec<EditedField>>,
    notice: Option<String>,
}

impl<'a> Editor<'a> {
    fn new(visit: &'a Visit<'a>, head: Head, draft: Draft, in_rows: bool) -> Self {
        let rows = key_value_editor::from_json(&draft.text).filter(|_| in_rows);
        Self { visit, head, draft, rows, notice: None }
    }

    /// Returns the equivalent command. `secret put` replaces every key, so it is not offered for changing one.
    fn command(&self) -> String {
        let name = &self.head.secret["Name"];
        match self.visit.form.non_empty("add") {
            // Any other key would need quoting, or be taken for an option.
            Some(key) if key.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') => {
                format!("conclave secret set {name} {key}")
            }
            None if self.rows.is_none() => format!("conclave secret put {name}"),
            _ => format!("conclave secret set {name} KEY"),
        }
    }

    fn origin(row: &EditedField) -> String {
        row.origin.map(|origin| origin.to_string()).unwrap_or_default()
    }
}

#[derive(Template)]
#[template(path = "secret_review.html")]
pub(super) struct Review<'a> {
    visit: &'a Visit<'a>,
    head: Head,
    draft: Draft,
    changes: Vec<Change>,
    /// Whether the changes could not be compared with the current value.
    is_blind: bool,
    is_no_longer_json: bool,
    /// Whether the value is the submitted file, which the editor could not preserve.
    is_verbatim: bool,
    warnings: Vec<String>,
    /// The keys that still contain a changed value, which the user must confirm.
    copies: Vec<StaleCopy>,
    /// Describes the concurrent change that the draft has been merged with.
    merged_with: Option<String>,
}

impl<'a> Review<'a> {
    fn new(visit: &'a Visit<'a>, head: Head, current: &Current, draft: Draft) -> Self {
        let changes = current.changes(&draft.text);
        let is_blind = current.text.is_none();
        let is_no_longer_json = current.is_json() && diff::json_fields(&draft.text).is_none();
        let warnings = Vec::from_iter(env_file::reference_warning(&draft.text).map(|it| format!("The value {it}.")));
        Self {
            visit,
            head,
            draft,
            changes,
            is_blind,
            is_no_longer_json,
            is_verbatim: false,
            warnings,
            copies: Vec::new(),
            merged_with: None,
        }
    }

    /// Returns the review of an edit, in which URLs follow a changed password.
    fn of_edit(visit: &'a Visit<'a>, head: Head, current: &Current, draft: Draft) -> Self {
        let Followed { text, copies } =
            diff::follow_changes(current.text.as_ref().map_or("", |old| old), &draft.text, "");
        Self { copies, ..Self::new(visit, head, current, Draft { text, ..draft }) }
    }

    /// Shows the review of a draft that has been merged with `current`, which `change` describes.
    pub(super) fn show_merged(
        visit: &'a Visit<'a>,
        head: Head,
        current: &Current,
        text: Part,
        change: String,
    ) -> Result<Response, ApiError> {
        check_size(text.len())?;
        let draft = Draft { base: current.version.clone(), uses_crlf: text.contains("\r\n"), text, token: new_token() };
        let review = Self { merged_with: Some(change), ..Self::of_edit(visit, head, current, draft) };
        Ok(render_page(StatusCode::CONFLICT, &review))
    }

    /// Shows the review of a value that came from a file. `text` is `None` if it is binary.
    pub(super) fn show_file(
        visit: &'a Visit<'a>,
        head: Head,
        current: &Current,
        text: Option<Part>,
        warnings: Vec<String>,
    ) -> Result<Response, ApiError> {
        if text.is_some() && text == current.text {
            return Err(form_error("The secret already has these values. There is nothing to save."));
        }
        let is_verbatim = text.as_ref().is_none_or(|text| unsupported(text).is_some());
        let text = text.unwrap_or_default();
        check_size(text.len())?;
        let draft = Draft { base: current.version.clone(), uses_crlf: text.contains("\r\n"), text, token: new_token() };
        let mut review = Self { is_verbatim, ..Self::new(visit, head, current, draft) };
        review.warnings.extend(warnings);
        visit.show(&review)
    }

    fn returns_to_rows(&self) -> bool {
        let was_text = self.visit.action() == "review" && !self.visit.form.has("in_rows");
        !was_text && key_value_editor::from_json(&self.draft.text).is_some()
    }
}

pub(super) async fn open(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let head = Head::load(visit, "value").await?;
    let Current { version, text, is_binary } = Current::load(visit, &head).await?;
    let reason = if is_binary { Some("is binary") } else { text.as_ref().and_then(|text| unsupported(text)) };
    let notice = reason.map(|reason| {
        format!(
            "The current value {reason}, which the editor cannot preserve. To change it, download it and upload the \
             edited file. Anything that you enter here replaces the whole value."
        )
    });
    let text = text.filter(|_| reason.is_none()).unwrap_or_default();
    // The comparison of environments asks for a missing key, which gets its JSON type from another environment.
    let added = visit.form.non_empty("add");
    let mut typed = None;
    if let Some((key, model)) = added.clone().zip(visit.query.non_empty("like")) {
        let blank = Box::pin(visit.service.blank_value(&visit.caller(), &model)).await?;
        typed = diff::with_fields_of(&text, &blank, &[key]);
    }
    let is_typed = typed.is_some();
    let text = typed.unwrap_or(text);
    let draft = Draft { base: version, uses_crlf: text.contains("\r\n"), text, token: new_token() };
    let mut editor = Editor { notice, ..Editor::new(visit, head, draft, true) };
    if let Some(key) = added {
        editor.notice.get_or_insert_with(|| format!("Enter a value for {key}, then review the change."));
        if let Some(rows) = &mut editor.rows {
            match rows.iter_mut().find(|row| row.key == key) {
                Some(row) if is_typed => row.text = Part::default(),
                Some(_) => {}
                None => rows.push(EditedField { key, text: Part::default(), origin: None }),
            }
        }
    }
    visit.show(&editor)
}

/// Renders the editor again with the input of a rejected form.
pub(super) async fn show_rejected(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let form = &visit.form;
    let head = Head::load(visit, "value").await?;
    let rows = form.has("in_rows").then(|| key_value_editor::edited_fields(form));
    visit.show(&Editor { rows, ..Editor::new(visit, head, Draft::submitted(form), false) })
}

/// Switches between key/value rows and plain text, or returns from the review to either.
pub(super) async fn switch_mode(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let form = &visit.form;
    let in_rows = visit.action() == "as-rows";
    let has_no_rows = form.has("in_rows") && key_value_editor::from_form(form).is_empty();
    let draft =
        if has_no_rows { Draft { text: Part::default(), ..Draft::submitted(form) } } else { Draft::edited(form)? };
    let mut editor = Editor::new(visit, Head::load(visit, "value").await?, draft, in_rows);
    if in_rows && editor.rows.is_none() {
        if !editor.draft.text.is_empty() {
            return Err(form_error(
                "Only a JSON object with up to 200 unique keys, and without carriage returns, NULs or unpaired \
                 surrogates, can be edited as key/value rows.",
            ));
        }
        editor.rows = Some(Vec::new());
    }
    visit.show(&editor)
}

pub(super) async fn review(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let mut draft = Draft::edited(&visit.form)?;
    draft.text = key_value_editor::intended(&visit.form, "The value", &draft.text)?;
    if draft.text.is_empty() {
        return Err(form_error("Enter a secret value."));
    }
    let head = Head::load(visit, "value").await?;
    let current = Current::load(visit, &head).await?;
    if current.version != draft.base {
        return conflict::resolve(visit, head, draft, current).await;
    }
    if current.text.as_ref() == Some(&draft.text) {
        let notice = Some("The values are identical. There is nothing to save.".to_owned());
        return visit.show(&Editor { notice, ..Editor::new(visit, head, draft, visit.form.has("in_rows")) });
    }
    visit.show(&Review::of_edit(visit, head, &current, draft))
}

/// Merges the submitted draft with the version that has been stored since it was started.
pub(super) async fn merge(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let draft = Draft::edited(&visit.form)?;
    let head = Head::load(visit, "value").await?;
    let current = Current::load(visit, &head).await?;
    conflict::resolve(visit, head, draft, current).await
}

/// Saves the reviewed value as a new secret.
pub(super) async fn create(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let value = Plaintext::copy_from(Draft::edited(&visit.form)?.text.as_bytes());
    let token = visit.form.get("token");
    call!(visit, CreateSecretInput { name: visit.name(), client_request_token: token, secret_string: value })?;
    let url = if visit.can_open_secret(visit.name()) { visit.secret_url(visit.name()) } else { visit.start_url() };
    Ok(redirect_to(&url, "stored"))
}

pub(super) async fn save(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let draft = Draft::edited(&visit.form)?;
    let saved = call!(
        visit,
        PutSecretValueInput {
            secret_id: visit.name(),
            client_request_token: visit.form.get("token"),
            secret_string: Plaintext::copy_from(draft.text.as_bytes()),
            expected_current_version_id: expected_version(&visit.form),
            refuse_if_rotating: !visit.form.has("force"),
        }
    );
    match saved {
        Err(error) if error.code == ErrorCode::PreconditionNotMet => merge(visit).await,
        saved => saved.map(|_| redirect_to(&visit.secret_url(visit.name()), "version")),
    }
}

/// Returns the version that must still be current when the submitted draft is saved, if it is known.
pub(super) fn expected_version(form: &Fields) -> Option<String> {
    let base = form.get("base");
    (base != UNKNOWN_VERSION).then(|| base.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn edited(form: &str) -> Option<String> {
        Draft::edited(&Fields::parse(form.as_bytes()).unwrap()).ok().map(|draft| draft.text.to_string())
    }

    #[test]
    fn line_endings_follow_the_original() {
        assert_eq!(edited("text=a%0D%0Ab%0D%0A").unwrap(), "a\nb\n");
        assert_eq!(edited("text=a%0D%0Ab%0A&crlf=1").unwrap(), "a\r\nb\r\n");
    }

    #[test]
    fn text_that_a_form_would_alter_is_refused() {
        for text in ["a\r\nb\n", "a\rb", "a\0"] {
            assert!(unsupported(text).is_some(), "{text:?}");
        }
        for text in ["", "a\nb\n", "\r\na\r\n"] {
            assert_eq!(unsupported(text), None, "{text:?}");
        }
        assert_eq!(edited("text=a%00"), None);
    }
}
