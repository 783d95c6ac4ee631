//! The list of secrets.

use api::console::SearchSecretsInput;
use askama::Template;
use axum::response::Response;
use http::StatusCode;
use service::{Action, Parameter, Resource};
use types::format::{counted, grouped};
use types::{ApiError, ErrorCode};

use super::filters::{Filters, Link, STATES};
use super::receipt::Receipt;
use super::row_id::RowId;
use crate::layout::render_page;
use crate::request::Visit;
use crate::response_tree::Doc;
use crate::validation;

const TAGS_PER_ROW: usize = 2;

#[derive(Template)]
#[template(path = "secrets.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    view: Filters,
    /// The search results, or the reason why the filters are invalid.
    found: Doc,
    /// The number of matching secrets, including those in subfolders.
    count: u64,
    /// Whether counting has stopped at `count`.
    has_more: bool,
    /// The bulk action that has just completed.
    receipt: Option<Receipt>,
    /// Whether the list has only the secrets that the user may describe.
    accessible_only: bool,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let view = Filters::parse(&visit.query);
    let accessible_only = visit.searches_accessible_only();
    let mut page = Page { visit, view, found: Doc::Absent, count: 0, has_more: false, receipt: None, accessible_only };
    match page.load().await {
        Ok(()) => {
            let receipt = Box::pin(Receipt::load(visit)).await?;
            visit.show(&Page { receipt, ..page })
        }
        // The chips stay on the page, so that the user can remove the invalid filter.
        Err(error) if is_invalid_filter(&error) => {
            let found = Doc::Failed(validation::reword(error).message.into_owned());
            Ok(render_page(StatusCode::BAD_REQUEST, &Page { found, ..page }))
        }
        Err(error) => Err(error),
    }
}

const fn is_invalid_filter(error: &ApiError) -> bool {
    matches!(error.code, ErrorCode::Validation | ErrorCode::InvalidParameter | ErrorCode::InvalidNextToken)
}

/// Formats a number of secrets: `1 secret`, `1,020 secrets`.
pub(super) fn count_secrets(count: u64) -> String {
    counted(grouped(count), "secret")
}

/// Formats a count that may have stopped early: `1,000+ secrets`.
fn count_at_least(count: u64, has_more: bool) -> String {
    if has_more { format!("{}+ secrets", grouped(count)) } else { count_secrets(count) }
}

/// Returns a secret's tags without its expiry date, which has a badge.
fn chip_tags(secret: &Doc) -> impl Iterator<Item = &Doc> {
    secret["Tags"].list().iter().filter(|tag| tag["Key"].text() != expiry::TAG)
}

impl Page<'_> {
    async fn load(&mut self) -> Result<(), ApiError> {
        let visit = self.visit;
        let search =
            SearchSecretsInput { accessible_only: self.accessible_only.then_some(true), ..self.view.search()? };
        if self.view.is_browsing() {
            self.found = Doc::from_output(Box::pin(visit.service.list_folder(&visit.caller(), search)).await?.as_ref());
            self.count = self.found["Size"]["SecretCount"].integer();
            self.has_more = self.found["Size"]["HasMore"].is_present();
        } else {
            self.found = visit.call(search).await?;
            let shown = self.found["Offset"].integer() + self.row_count() as u64;
            self.count = self.found["TotalCount"].integer().max(shown);
            self.has_more = !self.found["TotalCount"].is_present();
        }
        Ok(())
    }

    fn secrets(&self) -> &[Doc] {
        self.found["Secrets"].list()
    }

    fn total(&self) -> String {
        count_at_least(self.count, self.has_more)
    }

    /// Returns the position of this page: `51–100 of 200`, or as much of that as was counted.
    fn range(&self) -> String {
        if !self.found["Offset"].is_present() {
            return String::new();
        }
        let offset = self.found["Offset"].integer();
        let [first, last] = [offset + 1, offset + self.row_count() as u64].map(|n| Doc::Integer(n).count());
        let total = &self.found["TotalCount"];
        if total.is_present() { format!("{first}–{last} of {}", total.count()) } else { format!("{first}–{last}") }
    }

    fn folders(&self) -> &[Doc] {
        if self.view.is_browsing() { self.found["Subfolders"].list() } else { &[] }
    }

    fn row_count(&self) -> usize {
        self.folders().len() + self.secrets().len()
    }

    fn folder_size(folder: &Doc) -> String {
        count_at_least(folder["Size"]["SecretCount"].integer(), folder["Size"]["HasMore"].is_present())
    }

    /// Returns a child's name within its folder, or a search result's full name.
    fn label<'d>(&self, row: &'d Doc) -> &'d str {
        let name = row["Name"].text();
        name.strip_prefix(self.view.folder()).filter(|rest| self.view.is_browsing() && !rest.is_empty()).unwrap_or(name)
    }

    /// Returns links that add a secret's first tags to the filters. Tags that would narrow the list come first.
    fn tag_links(&self, secret: &Doc) -> Vec<Link> {
        let mut tags: Vec<_> = chip_tags(secret).map(|tag| format!("{}={}", tag["Key"], tag["Value"])).collect();
        tags.sort_by_key(|tag| self.view.tags().any(|active| active == tag));
        tags.into_iter().take(TAGS_PER_ROW).map(|label| Link { url: self.view.with("tag", &label), label }).collect()
    }

    fn hidden_tags(&self, secret: &Doc) -> usize {
        chip_tags(secret).count().saturating_sub(TAGS_PER_ROW)
    }

    fn states(&self) -> [(&'static str, &'static str); STATES.len()] {
        STATES
    }

    /// Returns the choices of the "Last read" filter, including a value that came from the URL.
    fn unread_options(&self) -> Vec<&str> {
        let mut options = vec!["7", "30", "90", "365"];
        let current = self.view.get("unread");
        if !current.is_empty() && !options.contains(&current) {
            options.push(current);
        }
        options
    }

    /// Returns the URL of another page about the current folder.
    fn folder_url(&self, page: &str) -> String {
        self.visit.regional_url(page, &[("name", self.view.folder())])
    }

    fn can_store(&self) -> bool {
        let folder = self.view.folder();
        let leads_to_own = || {
            self.visit.permissions.allowed_names().iter().any(|names| {
                let example = names.pattern.replace(['*', '?'], "x");
                example.starts_with(folder) && self.visit.can_on_secret(Action::CreateSecret, &example)
            })
        };
        self.visit.can_open("store")
            && (folder.is_empty()
                || self.visit.can_on_secret(Action::CreateSecret, &format!("{folder}x"))
                || leads_to_own())
    }

    /// Returns whether the user may be able to read secrets that the list cannot show.
    fn offers_opening_by_name(&self) -> bool {
        let has_unlisted = || self.visit.permissions.allowed_names().iter().any(|names| !names.is_describable);
        self.accessible_only && (self.count == 0 && self.view.is_browsing() || has_unlisted())
    }

    /// Returns whether a failed submission had selected `secret`.
    fn is_selected(&self, secret: &Doc) -> bool {
        self.visit.form.all("chosen").any(|row| RowId::parse(row).matches(secret))
    }

    fn can_restore(&self, secret: &Doc) -> bool {
        secret["DeletionDate"].is_present() && self.visit.can_on_secret(Action::RestoreSecret, secret["Name"].text())
    }

    fn can_restore_any(&self) -> bool {
        self.secrets().iter().any(|secret| self.can_restore(secret))
    }

    fn can_delete_any(&self) -> bool {
        self.visit.can(Action::DeleteSecret) && self.secrets().iter().any(|secret| !secret["DeletionDate"].is_present())
    }

    /// Returns whether the user may add or remove a tag of their choice. A grant covers only the expiry date.
    fn can_change_tags(&self, action: Action) -> bool {
        self.visit.denial(action, Resource::Any, Parameter::AnyTag).is_none()
    }

    fn can_tag(&self) -> bool {
        self.can_change_tags(Action::TagResource)
    }

    fn can_untag(&self) -> bool {
        self.can_change_tags(Action::UntagResource)
    }

    fn has_bulk_actions(&self) -> bool {
        !self.secrets().is_empty() && (self.can_tag() || self.can_untag())
            || self.can_delete_any()
            || self.can_restore_any()
    }
}
