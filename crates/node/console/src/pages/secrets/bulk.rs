//! Actions on the secrets that are selected in the list.
//!
//! Each secret is changed by its own operation, so an action can succeed for some secrets and fail for others.

use api::console::SearchSecretsInput;
use api::secrets::{DeleteSecretInput, TagInput, TagResourceInput, UntagResourceInput};
use askama::Template;
use axum::response::{IntoResponse, Redirect, Response};
use futures_util::future::join_all;
use service::Action;
use types::{ApiError, ErrorCode};

use super::filters::Filters;
use super::list::count_secrets;
use super::receipt::{BulkAction, MAX_SELECTED, Receipt, TaggedRow, decode_rows, form_fields};
use super::row_id::RowId;
use crate::concurrent;
use crate::confirmation::{AffectedSecret, Confirmation};
use crate::fingerprint::{self, fingerprint};
use crate::layout::{render_page, status_of};
use crate::pages::secret::tabs::restore;
use crate::request::{Visit, call, form_error, input, is_signed_out, redirect_to, unknown_action};
use crate::response_tree::Doc;

const RECOVERY_DAYS: i64 = 30;
const MISSING: &str = "This secret no longer exists, although another may have its name.";
const NOT_ATTEMPTED: &str = "Not attempted, because an earlier request failed.";

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let list_url = format!("/{}/secrets{}", visit.region, Filters::parse(&visit.query).url());
    if let Some(arn) = visit.form.non_empty("restore") {
        restore(visit, &arn).await?;
        return Ok(redirect_to(&list_url, "restored"));
    }
    let plan = Plan::load(visit).await?;
    if let Some(confirmation) = plan.confirmation(visit) {
        let confirmation = plan.warn_about_dependents(visit, confirmation).await?;
        return plan.with_fields(confirmation).cancel_to(list_url).show(visit);
    }
    let (receipt, failures) = plan.run(visit).await;
    let Some(status) = failures.first().map(|failure| status_of(&failure.error)) else {
        return Ok(match receipt.to_url(&list_url) {
            Some(url) => Redirect::to(&url).into_response(),
            None => redirect_to(&list_url, "saved"),
        });
    };
    // This page makes no further calls, so it can report the outcome even after the quorum was lost.
    Ok(render_page(status, &ResultPage { visit, receipt, failures, list_url }))
}

/// The changes that a submitted form asks for.
struct Plan {
    action: BulkAction,
    tag_key: String,
    steps: Vec<Step>,
    /// The number of selected secrets that are already in the requested state.
    skipped: usize,
}

struct Step {
    row: RowId,
    /// The secret's search result. Absent if the secret no longer exists.
    secret: Doc,
    old_tag: Option<String>,
    new_tag: Option<String>,
}

struct Failure {
    row: RowId,
    new_tag: Option<String>,
    error: ApiError,
}

impl Plan {
    async fn load(visit: &Visit<'_>) -> Result<Self, ApiError> {
        let action = BulkAction::parse(visit.action()).ok_or_else(unknown_action)?;
        let selected = selection(visit, action)?;
        let tag_key = visit.form.get("key").trim().to_owned();
        if action.changes_tag() && tag_key.is_empty() {
            return Err(form_error("Enter a tag key."));
        }
        for value in selected.iter().filter_map(|(_, value)| value.as_ref()) {
            expiry::check_tag(&tag_key, value).map_err(|error| form_error(format!("Nothing was saved: {error}")))?;
        }
        let names: Vec<String> = selected.iter().map(|(row, _)| row.name.clone()).collect();
        let accessible_only = visit.searches_accessible_only().then_some(true);
        let found = call!(visit, SearchSecretsInput { names: names, accessible_only: accessible_only })?;
        let step = |(row, new_tag): TaggedRow| {
            let secret = found["Secrets"].list().iter().find(|secret| row.matches(secret));
            let row = secret.map_or(row, RowId::of);
            let secret = secret.cloned().unwrap_or_default();
            let old_tag = secret["Tags"].list().iter().find(|tag| tag["Key"].text() == tag_key);
            let old_tag = old_tag.map(|tag| tag["Value"].to_string());
            Step { row, secret, old_tag, new_tag }
        };
        let (steps, skipped): (Vec<_>, Vec<_>) =
            selected.into_iter().map(step).partition(|step| step.is_needed(action));
        if steps.is_empty() {
            return Err(form_error(match action {
                BulkAction::Delete => "The selected secrets are already pending deletion.",
                BulkAction::Restore => {
                    "None of the selected secrets is pending deletion, or someone has deleted them again."
                }
                BulkAction::Tag | BulkAction::RevertTag => "The selected secrets are already tagged this way.",
                BulkAction::Untag => "None of the selected secrets has this tag.",
            }));
        }
        Ok(Self { action, tag_key, steps, skipped: skipped.len() })
    }

    /// Returns the page to show first, unless the action is harmless or has been confirmed.
    fn confirmation(&self, visit: &Visit<'_>) -> Option<Confirmation> {
        let secrets = count_secrets(self.steps.len() as u64);
        let tag_change = |verb: &str, preposition: &str| {
            let effect = "Policies can depend on tags. Reads that a policy allows only because of the current tag \
                          fail immediately.";
            let title = format!("{verb} the tag “{}” {preposition} {secrets}?", self.tag_key);
            Confirmation::new(title, effect, format!("{verb} tag"))
        };
        let confirmation = match self.action {
            BulkAction::Restore => return None,
            BulkAction::Delete if visit.has_typed("delete") => return None,
            BulkAction::Delete => {
                let effect = format!("Reads fail immediately, not after the {RECOVERY_DAYS}-day recovery window.");
                Confirmation::new(format!("Delete {secrets}?"), effect, format!("Delete {secrets}"))
                    .note(format!("You can restore a secret for {RECOVERY_DAYS} days. Then it is deleted permanently."))
                    .require_typing("delete")
            }
            _ if visit.has_confirmed(&self.old_tags()) => return None,
            BulkAction::Tag if self.steps.iter().all(|step| step.old_tag.is_none()) => return None,
            BulkAction::Tag | BulkAction::RevertTag => tag_change("Change", "on"),
            BulkAction::Untag => tag_change("Remove", "from"),
        };
        let confirmation = confirmation.secrets(self.steps.iter().map(|step| step.describe(visit, self.action)));
        Some(match self.skipped {
            0 => confirmation,
            count => confirmation.note(format!("Skipping {}: already in this state.", count_secrets(count as u64))),
        })
    }

    /// Makes a confirmation submit exactly the secrets that it lists, and the tag values that it shows.
    fn with_fields(&self, mut page: Confirmation) -> Confirmation {
        let rows: Vec<_> = self.steps.iter().map(|step| (step.row.clone(), step.new_tag.clone())).collect();
        for (name, value) in form_fields(self.action, &self.tag_key, &rows) {
            // The page adds the action itself.
            if name != "do" {
                page = page.field(name, value);
            }
        }
        page.field(fingerprint::FIELD, self.old_tags())
    }

    /// Returns a fingerprint of the tag values that the action would destroy.
    fn old_tags(&self) -> String {
        fingerprint(self.steps.iter().filter_map(|step| Some(format!("{}={}", step.row, step.old_tag.as_ref()?))))
    }

    async fn warn_about_dependents(&self, visit: &Visit<'_>, mut page: Confirmation) -> Result<Confirmation, ApiError> {
        let is_needed = |step: &&Step| self.action == BulkAction::Delete && step.secret["HasDependents"].is_present();
        let needed: Vec<&Step> = self.steps.iter().filter(is_needed).collect();
        let descriptions = needed.iter().map(|step| visit.secret_in_region(&step.row.name, &visit.region)).collect();
        let descriptions = concurrent::try_all(descriptions).await?;
        for (step, described) in needed.into_iter().zip(descriptions) {
            page = match described.is_present() {
                true => page.dependents_of(&described),
                false => page.warning(format!("{} is needed by a rotator or backup schedule.", step.row.name)),
            };
        }
        Ok(page)
    }

    async fn run(self, visit: &Visit<'_>) -> (Receipt, Vec<Failure>) {
        let results = self.run_steps(visit).await;
        let mut changed = Vec::new();
        let mut failures = Vec::new();
        for (step, result) in self.steps.into_iter().zip(results) {
            match result {
                Ok(deleted) if self.action == BulkAction::Delete => changed.push((step.row, deletion_date(&deleted))),
                Ok(_) => changed.push((step.row, step.old_tag)),
                Err(error) => failures.push(Failure { row: step.row, new_tag: step.new_tag, error }),
            }
        }
        (Receipt { action: self.action, tag_key: self.tag_key, changed }, failures)
    }

    /// Returns the result of each step.
    async fn run_steps(&self, visit: &Visit<'_>) -> Vec<Result<Doc, ApiError>> {
        let mut results = Vec::new();
        for batch in self.steps.chunks(concurrent::MAX_IN_FLIGHT) {
            let writes: Vec<_> = batch.iter().map(|step| step.run(visit, self.action, &self.tag_key)).collect();
            results.extend(join_all(writes).await);
            // Without a quorum, each remaining batch would wait for its own timeout.
            let mut errors = results.iter().filter_map(|result| result.as_ref().err());
            if let Some(fatal) = errors.find(|error| is_signed_out(error) || status_of(error).is_server_error()) {
                let code = fatal.code;
                results.resize_with(self.steps.len(), || Err(ApiError::new(code, NOT_ATTEMPTED)));
                break;
            }
        }
        results
    }
}

/// Returns the selected secrets without duplicates, each with the tag value that it should get.
fn selection(visit: &Visit<'_>, action: BulkAction) -> Result<Vec<TaggedRow>, ApiError> {
    let form = &visit.form;
    let mut selected = decode_rows(form.all("chosen"), form.all("to"));
    if selected.is_empty() {
        return Err(form_error("Select secrets with the checkboxes next to their names."));
    }
    if selected.len() > MAX_SELECTED {
        return Err(form_error(format!("Select at most {MAX_SELECTED} secrets.")));
    }
    // The Retry button submits a value for each secret, and the list one for all.
    if action == BulkAction::Tag && !form.has("to") {
        for (_, value) in &mut selected {
            *value = Some(form.get("value").trim().to_owned());
        }
    }
    selected.sort_by(|(one, _), (other, _)| one.cmp(other));
    selected.dedup_by(|(one, _), (other, _)| one == other);
    Ok(selected)
}

fn deletion_date(secret: &Doc) -> Option<String> {
    secret["DeletionDate"].timestamp().map(|date| date.as_millis().to_string())
}

impl Step {
    /// Returns false if the step would change nothing. Undo must leave such a secret alone, and deleting it again would
    /// restart its recovery window.
    fn is_needed(&self, action: BulkAction) -> bool {
        match action {
            _ if !self.secret.is_present() => true,
            BulkAction::Delete => !self.secret["DeletionDate"].is_present(),
            BulkAction::Restore => deletion_date(&self.secret)
                .is_some_and(|date| self.new_tag.as_ref().is_none_or(|undone| *undone == date)),
            BulkAction::Tag | BulkAction::Untag | BulkAction::RevertTag => self.old_tag != self.new_tag,
        }
    }

    fn describe(&self, visit: &Visit<'_>, action: BulkAction) -> AffectedSecret {
        if !self.secret.is_present() {
            return AffectedSecret::unknown(&self.row.name).remark(MISSING);
        }
        let tag =
            |value: &Option<String>| value.as_ref().map_or_else(|| "no tag".to_owned(), |value| format!("“{value}”"));
        let remark = if self.secret["PrimaryRegion"].is_present() {
            format!("This is a replica. Change it in {}.", self.secret["PrimaryRegion"])
        } else if action.changes_tag() {
            format!("{} → {}", tag(&self.old_tag), tag(&self.new_tag))
        } else if !visit.can_on_secret(Action::DeleteSecret, &self.row.name) {
            "You do not have permission to delete this secret.".to_owned()
        } else if self.secret["NextRotationDate"].is_present() {
            "Its rotation stops until you restore it.".to_owned()
        } else {
            String::new()
        };
        AffectedSecret::described(&self.secret).remark(remark)
    }

    async fn run(&self, visit: &Visit<'_>, action: BulkAction, tag_key: &str) -> Result<Doc, ApiError> {
        if !self.secret.is_present() {
            return Err(ApiError::new(ErrorCode::ResourceNotFound, MISSING));
        }
        let arn = self.secret["Arn"].text();
        match (action, &self.new_tag) {
            (BulkAction::Delete, _) => {
                call!(visit, DeleteSecretInput { secret_id: arn, recovery_window_in_days: RECOVERY_DAYS })
            }
            (BulkAction::Restore, _) => restore(visit, arn).await,
            (_, Some(value)) => {
                let tag = input!(TagInput { key: tag_key, value: value.as_str() });
                call!(visit, TagResourceInput { secret_id: arn, tags: vec![tag] })
            }
            (_, None) => call!(visit, UntagResourceInput { secret_id: arn, tag_keys: vec![tag_key.to_owned()] }),
        }
    }
}

#[derive(Template)]
#[template(path = "bulk_result.html")]
struct ResultPage<'a> {
    visit: &'a Visit<'a>,
    receipt: Receipt,
    failures: Vec<Failure>,
    list_url: String,
}

impl ResultPage<'_> {
    fn title(&self) -> String {
        let total = count_secrets((self.receipt.changed.len() + self.failures.len()) as u64);
        format!("The action failed for {} of {total}", self.failures.len())
    }

    fn retry_fields(&self) -> Vec<(&'static str, String)> {
        let failed: Vec<_> =
            self.failures.iter().map(|failure| (failure.row.clone(), failure.new_tag.clone())).collect();
        form_fields(self.receipt.action, &self.receipt.tag_key, &failed)
    }
}
