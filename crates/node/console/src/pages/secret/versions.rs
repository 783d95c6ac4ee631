//! The Versions tab: the history of a secret, comparisons and rollback.

use api::console::DescribeSecretHistoryInput;
use api::secrets::UpdateSecretVersionStageInput;
use askama::Template;
use axum::response::Response;
use diff::Change;
use service::{Action, Parameter, Resource};
use types::{ApiError, ErrorCode};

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
    /// The versions that the user may read by their IDs.
    readable: Vec<Doc>,
    rollback_denial: String,
}

impl Page<'_> {
    fn current_id(&self) -> &str {
        current(&self.history).map_or("", |version| version["VersionId"].text())
    }

    fn can_read(&self) -> bool {
        self.head.denial("GetSecretValue").is_empty() && !self.head.secret["DeletedDate"].is_present()
    }

    fn can_open(&self, version: &Doc) -> bool {
        let id = version["VersionId"].text();
        self.can_read() && (id == self.current_id() || self.readable.iter().any(|it| it["VersionId"].text() == id))
    }

    /// Returns `None` if the version was not compared with the one that it replaced.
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

/// Returns whether the user may read a version by its ID. Some policies allow only the current label.
pub(super) fn is_readable(visit: &Visit<'_>, id: &str) -> bool {
    let secret = Resource::Secret(visit.name());
    visit.is_allowed(visit.permissions.check_with(Action::GetSecretValue, secret, Parameter::Version(id)))
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let head = Head::load(visit, "versions").await?;
    let history = match visit.can_on_secret(Action::ListSecretVersionIds, visit.name()) {
        true => call_optional!(visit, DescribeSecretHistoryInput { secret_id: visit.name() })?,
        false => Doc::Failed(denial(visit, Action::ListSecretVersionIds, Parameter::Any)),
    };
    let rollback_denial = denial(visit, Action::UpdateSecretVersionStage, Parameter::CurrentLabel);
    let mut page = Page { visit, head, history, changes: Doc::Absent, readable: Vec::new(), rollback_denial };
    if page.can_read() && page.history["Versions"].list().len() > 1 {
        let versions = page.history["Versions"].list().iter();
        page.readable = versions.filter(|version| is_readable(visit, version["VersionId"].text())).cloned().collect();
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
    let moved = call!(
        visit,
        UpdateSecretVersionStageInput {
            secret_id: visit.name(),
            version_stage: CURRENT,
            move_to_version_id: visit.form.get("to"),
            remove_from_version_id: visit.form.non_empty("current"),
            refuse_if_rotating: !visit.has_typed("force"),
        }
    );
    if moved.is_err() && visit.can_on_secret(Action::ListSecretVersionIds, visit.name()) {
        check_current(visit, &call_optional!(visit, DescribeSecretHistoryInput { secret_id: visit.name() })?)?;
    }
    moved.map(|_| visit.redirect_back("rolled-back"))
}

/// Fails if the current version is no longer the one that the form showed.
fn check_current(visit: &Visit<'_>, history: &Doc) -> Result<(), ApiError> {
    let Some(current) = current(history).filter(|it| it["VersionId"].text() != visit.form.get("current")) else {
        return Ok(());
    };
    let message = format!(
        "The secret has changed since this page was loaded, and version {} is now current. Nothing was rolled back. \
         Review the versions and try again.",
        current["Number"]
    );
    Err(ApiError::new(ErrorCode::PreconditionNotMet, message))
}

async fn confirm_rollback(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let head = Head::load(visit, "versions").await?;
    let history = call!(visit, DescribeSecretHistoryInput { secret_id: visit.name() })?;
    check_current(visit, &history)?;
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
