//! The Versions tab: the history of a secret, comparisons and rollback.

use api::console::DescribeSecretHistoryInput;
use api::secrets::UpdateSecretVersionStageInput;
use askama::Template;
use axum::response::Response;
use diff::Change;
use service::Action;
use types::ApiError;

use super::tabs::{CURRENT, Head, denial};
use super::value::Value;
use crate::confirmation::Confirmation;
use crate::request::{Visit, call, call_optional, form_error, inline_error};
use crate::response_tree::Doc;

#[derive(Template)]
#[template(path = "secret_versions.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    head: Head,
    history: Doc,
    /// The keys that each version changed. Absent if the user may not read the value.
    changes: Doc,
}

impl Page<'_> {
    fn current_id(&self) -> &str {
        current(&self.history).map_or("", |version| version["VersionId"].text())
    }

    fn can_read(&self) -> bool {
        self.head.denial("GetSecretValue").is_empty() && !self.head.secret["DeletedDate"].is_present()
    }

    /// Returns `None` if the version was not compared with its predecessor.
    fn change(&self, version: &Doc) -> Option<&Doc> {
        self.changes["Versions"].list().iter().find(|change| change["VersionId"].text() == version["VersionId"].text())
    }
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

fn number(history: &Doc, id: &str) -> Result<u64, ApiError> {
    let version = history["Versions"].list().iter().find(|version| version["VersionId"].text() == id);
    version.map(|version| version["Number"].integer()).ok_or_else(|| form_error("The secret has no such version."))
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let head = Head::load(visit, "versions").await?;
    let history = match visit.can_on_secret(Action::ListSecretVersionIds, visit.name()) {
        true => call_optional!(visit, DescribeSecretHistoryInput { secret_id: visit.name() })?,
        false => Doc::Failed(denial(visit, Action::ListSecretVersionIds)),
    };
    let mut page = Page { visit, head, history, changes: Doc::Absent };
    if page.can_read() && page.history["Versions"].list().len() > 1 {
        let listed = Box::pin(visit.service.list_changed_keys(&visit.caller(), visit.name())).await;
        page.changes = inline_error(listed.map(|output| Doc::from_output(output.as_ref())))?;
    }
    visit.show(&page)
}

pub(super) async fn compare(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let form = &visit.form;
    let history = call!(visit, DescribeSecretHistoryInput { secret_id: visit.name() })?;
    let numbers = [number(&history, form.get("from"))?, number(&history, form.get("to"))?];
    let from = Value::read(visit, form.non_empty("from")).await?;
    let to = Value::read(visit, form.non_empty("to")).await?;
    let head = Head::load(visit, "versions").await?;
    let changes = diff::between(&from.text, &to.text);
    visit.show(&Comparison { visit, head, numbers, changes, reveals: visit.action() != "compare" })
}

/// Moves the AWSCURRENT label, provided that it is still attached to the version that the page showed as current.
pub(super) async fn roll_back(visit: &Visit<'_>) -> Result<Response, ApiError> {
    if !visit.is_confirmed() {
        return confirm_rollback(visit).await;
    }
    call!(
        visit,
        UpdateSecretVersionStageInput {
            secret_id: visit.name(),
            version_stage: CURRENT,
            move_to_version_id: visit.form.get("to"),
            remove_from_version_id: visit.form.non_empty("current"),
            refuse_if_rotating: !visit.has_typed("force"),
        }
    )?;
    Ok(visit.redirect_back("rolled-back"))
}

async fn confirm_rollback(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let head = Head::load(visit, "versions").await?;
    let history = call!(visit, DescribeSecretHistoryInput { secret_id: visit.name() })?;
    let target = number(&history, visit.form.get("to"))?;
    let title = format!("Roll back to version {target}?");
    let mut page = Confirmation::new(title, format!("Applications receive version {target} immediately."), "Roll back");
    if head.secret["RotationEnabled"].is_present() {
        let danger = "Rotation is enabled for this secret, and the database keeps its current password, so their logins may fail.";
        page = page.warning(danger.to_owned()).require_typing("force");
    }
    let page = match number(&history, visit.form.get("current")) {
        Ok(replaced) => page.note(format!("Version {replaced} becomes AWSPREVIOUS. To undo this, roll back to it.")),
        Err(_) => page,
    };
    page.secrets([head.affected()]).keep(visit, &["to", "current"]).show(visit)
}
