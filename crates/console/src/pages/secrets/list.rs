//! The list of secrets.

use api::console::SearchSecretsInput;
use askama::Template;
use axum::response::Response;
use http::StatusCode;
use service::Action;
use types::format::{counted, grouped};
use types::{ApiError, ErrorCode};

use super::filters::{Filters, Link, STATES};
use super::receipt::Receipt;
use crate::form::query;
use crate::layout::render_page;
use crate::request::Visit;
use crate::response_tree::Doc;

/// The number of folders that get a row of their own. The others are collapsed, so that secrets stay in view.
const FOLDER_ROWS: usize = 5;
/// The number of folders that `SearchSecrets` returns at most.
const MAX_FOLDERS: usize = 50;
const TAGS_PER_ROW: usize = 2;

#[derive(Template)]
#[template(path = "secrets.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    view: Filters,
    /// The search results, or the reason why the filters are invalid.
    found: Doc,
    /// The bulk action that has just completed.
    receipt: Option<Receipt>,
    /// Whether the list has only the secrets that the user may describe.
    accessible_only: bool,
}

struct Folder {
    link: Link,
    /// Empty if the secrets were not counted.
    size: String,
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let view = Filters::parse(&visit.query);
    let accessible_only = visit.searches_accessible_only();
    let found = match view.search() {
        Ok(search) => {
            visit.call(SearchSecretsInput { accessible_only: accessible_only.then_some(true), ..search }).await
        }
        Err(error) => Err(error),
    };
    match found {
        Ok(found) => visit.show(&Page { visit, view, found, receipt: Receipt::parse(&visit.query), accessible_only }),
        // The chips stay on the page, so that the user can remove the invalid filter.
        Err(error) if is_invalid_filter(&error) => {
            let found = Doc::Failed(error.message.into_owned());
            Ok(render_page(StatusCode::BAD_REQUEST, &Page { visit, view, found, receipt: None, accessible_only }))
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

/// Returns a secret's tags without its expiry date, which has a badge.
fn chip_tags(secret: &Doc) -> impl Iterator<Item = &Doc> {
    secret["Tags"].list().iter().filter(|tag| tag["Key"].text() != expiry::TAG)
}

impl Page<'_> {
    fn secrets(&self) -> &[Doc] {
        self.found["Secrets"].list()
    }

    fn total(&self) -> String {
        count_secrets(self.found["TotalCount"].integer())
    }

    /// Returns the position of this page: `51–100 of 200`.
    fn range(&self) -> String {
        let offset = self.found["Offset"].integer();
        let [first, last] = [offset + 1, offset + self.secrets().len() as u64].map(|n| Doc::Integer(n).count());
        format!("{first}–{last} of {}", self.found["TotalCount"].count())
    }

    fn folders(&self) -> impl Iterator<Item = Folder> {
        self.found["MatchingFolders"].list().iter().map(|folder| {
            let path = folder["Name"].text();
            let label = path.strip_prefix(self.view.get("prefix")).unwrap_or(path).to_owned();
            let count = &folder["SecretCount"];
            let size = if count.is_present() { count_secrets(count.integer()) } else { String::new() };
            Folder { link: Link { label, url: self.view.with("prefix", path) }, size }
        })
    }

    fn folder_rows(&self) -> Vec<Folder> {
        self.folders().take(FOLDER_ROWS).collect()
    }

    fn collapsed_folders(&self) -> Vec<Folder> {
        self.folders().skip(FOLDER_ROWS).collect()
    }

    fn may_have_unlisted_folders(&self) -> bool {
        self.found["MatchingFolders"].list().len() >= MAX_FOLDERS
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

    fn states(&self) -> [(&'static str, &'static str); 6] {
        STATES
    }

    /// Returns the choices of the "Last read" filter, including a value that came from the URL.
    fn unread_options(&self) -> Vec<&str> {
        let (mut options, current) = (vec!["7", "30", "90", "365"], self.view.get("unread"));
        if !current.is_empty() && !options.contains(&current) {
            options.push(current);
        }
        options
    }

    /// Returns the URL of the wizard, with the current folder as the start of the name.
    fn store_here_url(&self) -> Option<String> {
        let folder = self.view.get("prefix");
        (folder.ends_with('/') && self.visit.can_open("store")).then(|| format!("store?{}", query([("name", folder)])))
    }

    /// Returns whether a failed submission had selected `secret`.
    fn is_selected(&self, secret: &Doc) -> bool {
        self.visit.form.all("chosen").any(|name| name == secret["Name"].text())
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

    fn has_bulk_actions(&self) -> bool {
        [Action::TagResource, Action::UntagResource].into_iter().any(|action| self.visit.can(action))
            || self.can_delete_any()
            || self.can_restore_any()
    }
}
