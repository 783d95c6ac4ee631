//! Merges an edit with the version that someone else has stored meanwhile.
//!
//! The edit contributes only its difference from the version that it started from. The user chooses a side, without a
//! default, for each key that both have changed, and then reviews the result like any other edit.

use api::console::DescribeSecretHistoryInput;
use askama::Template;
use axum::response::Response;
use diff::{Dispute, Merged, Part, Side};
use http::StatusCode;
use service::Action;
use types::{ApiError, ErrorCode};

use super::editor::{Current, Draft, Review, unsupported};
use super::tabs::Head;
use super::value::Value;
use super::versions;
use crate::form::Fields;
use crate::key_value_editor::{self, MAX_ROWS};
use crate::layout::render_page;
use crate::request::{Visit, call_optional, redirect_to};

#[derive(Template)]
#[template(path = "secret_conflict.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    head: Head,
    draft: Draft,
    change: String,
    disputes: Vec<Dispute>,
    /// Identifies the disputes, so that the choices are not applied to others.
    round: String,
}

impl Page<'_> {
    fn has_rows(&self) -> bool {
        key_value_editor::from_json(&self.draft.text).is_some()
    }

    /// Returns the form value, label and content of both sides.
    fn sides(dispute: &Dispute) -> [(&'static str, &'static str, Option<&Part>); 2] {
        [("theirs", "Keep theirs", dispute.theirs.as_ref()), ("mine", "Use mine", dispute.mine.as_ref())]
    }
}

pub(super) async fn resolve(
    visit: &Visit<'_>,
    head: Head,
    draft: Draft,
    current: Current,
) -> Result<Response, ApiError> {
    let base = if current.text.is_some() { base_value(visit, &draft.base).await? } else { None };
    let round = format!("{} {}", current.version, base.is_some());
    let choices = if visit.form.get("round") == round { choices(&visit.form) } else { Vec::new() };
    let (text, disputes) = merge(base.as_ref(), &draft.text, current.text.as_ref(), &choices);
    let change = describe_change(visit).await?;
    if choices.len() < disputes.len() {
        return Ok(render_page(StatusCode::CONFLICT, &Page { visit, head, draft, change, disputes, round }));
    }
    let Some(mut text) = text.filter(|text| Some(text) != current.text.as_ref()) else {
        return Ok(redirect_to(&visit.secret_url(visit.name()), "unchanged"));
    };
    // Two objects can differ in their line endings, which are only whitespace in JSON.
    if unsupported(&text).is_some() {
        text = Part::new(text.replace('\r', ""));
    }
    Review::show_merged(visit, head, &current, text, change)
}

/// Returns the merged value, or `None` to keep theirs, and the disputes.
fn merge(base: Option<&Part>, mine: &Part, theirs: Option<&Part>, choices: &[Side]) -> (Option<Part>, Vec<Dispute>) {
    let merged = theirs.map(|theirs| diff::merge(base.map(|base| base.as_str()), mine, theirs, choices));
    if let Some(Merged { text, disputes }) = merged.filter(|merged| merged.disputes.len() <= MAX_ROWS) {
        return (Some(text), disputes);
    }
    let whole = Dispute { key: None, mine: Some(mine.clone()), theirs: theirs.cloned() };
    ((choices.first() == Some(&Side::Mine)).then(|| mine.clone()), vec![whole])
}

/// Returns the sides that the user has chosen, up to the first dispute that has none.
fn choices(form: &Fields) -> Vec<Side> {
    let side = |position| match form.get(&format!("side-{position}")) {
        "mine" => Some(Side::Mine),
        "theirs" => Some(Side::Theirs),
        _ => None,
    };
    (0..MAX_ROWS).map_while(side).collect()
}

/// Returns the value that the edit started from, unless it can no longer be read.
async fn base_value(visit: &Visit<'_>, version: &str) -> Result<Option<Part>, ApiError> {
    if version.is_empty() {
        return Ok(Some(Part::new("{}".to_owned())));
    }
    if !versions::is_readable(visit, version) {
        return Ok(None);
    }
    let unreadable =
        [ErrorCode::ResourceNotFound, ErrorCode::AccessDenied, ErrorCode::DecryptionFailure, ErrorCode::Validation];
    match Value::read(visit, Some(version.to_owned())).await {
        Ok(value) => Ok((!value.is_binary).then_some(value.text)),
        Err(error) if unreadable.contains(&error.code) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Names the current version and its author, if the user may list versions.
async fn describe_change(visit: &Visit<'_>) -> Result<String, ApiError> {
    let mut text = "The secret was changed while you were editing it".to_owned();
    if visit.can_on_secret(Action::ListSecretVersionIds, visit.name()) {
        let history = call_optional!(visit, DescribeSecretHistoryInput { secret_id: visit.name() })?;
        if let Some(version) = versions::current(&history) {
            let author = &version["CreatedBy"];
            let by = if author.is_present() { " by " } else { "" };
            text = format!("{text}: version {}{by}{author}", version["Number"]);
        }
    }
    Ok(text)
}
