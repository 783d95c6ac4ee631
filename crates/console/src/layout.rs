//! The layout shared by all pages, and simple message pages.

use askama::Template;
use axum::response::{Html, IntoResponse, Response};
use http::StatusCode;
use service::UseCases;
use types::{ApiError, ErrorCode, Principal, Region};

use crate::request::Visit;
use crate::response_tree::format_timestamp;

/// Flash messages shown after an action. A URL can select one of these but cannot supply its own text.
const FLASH_MESSAGES: [(&str, &str); 9] = [
    ("stored", "Secret stored."),
    ("saved", "Changes saved."),
    ("made", "Created."),
    ("version", "New version saved. It is now current."),
    ("rolled-back", "Rolled back."),
    ("deleted", "Deleted."),
    ("scheduled", "Deletion scheduled. You can cancel it during the waiting period."),
    ("restored", "Deletion cancelled."),
    ("started", "Started. Refresh the page to see the progress."),
];
/// Number of account colours in the stylesheet.
const COLOURS: u64 = 6;

/// An item in the navigation bar.
pub(crate) struct NavItem {
    pub(crate) label: &'static str,
    pub(crate) url: String,
    pub(crate) is_current: bool,
}

impl Visit<'_> {
    pub(crate) fn places(&self) -> Vec<NavItem> {
        let section = self.section();
        let mut places = vec![
            ("Secrets", "secrets", &["secret", "store"][..]),
            ("Keys", "keys", &["key"]),
            ("Rotators", "rotators", &[]),
            ("Access management", "people", &["person", "grant"]),
            ("Audit", "audit", &[]),
            ("Usage", "usage", &[]),
        ];
        // Only the first account administers the cluster.
        if self.visitor.account_name.is_none() {
            places.extend([("Cluster", "cluster", &[][..]), ("Health", "health", &[]), ("Accounts", "accounts", &[])]);
        }
        let place = |(label, own, below): (_, &str, &[&str])| NavItem {
            label,
            url: self.url_in(&self.region, own),
            is_current: section == own || below.contains(&section),
        };
        places.into_iter().map(place).collect()
    }

    fn section(&self) -> &str {
        self.head.uri.path().rsplit('/').next().unwrap_or_default()
    }

    /// Returns the URL of a section. Global sections carry the region in the query, so that it stays selected when the
    /// user navigates to another page.
    pub(crate) fn url_in(&self, region: &Region, section: &str) -> String {
        match section {
            "secrets" | "keys" | "rotators" | "store" | "grant" => format!("/{region}/{section}"),
            _ if self.regions().first() == Some(region) => format!("/{section}"),
            _ => format!("/{section}?region={region}"),
        }
    }

    pub(crate) fn regions(&self) -> Vec<Region> {
        self.service.regions().to_vec()
    }

    /// Returns the URL of this page's parent list in another region.
    pub(crate) fn list_in(&self, region: &Region) -> String {
        self.url_in(
            region,
            ["keys", "rotators"].into_iter().find(|list| list.starts_with(self.section())).unwrap_or("secrets"),
        )
    }

    pub(crate) fn who(&self) -> String {
        match &self.visitor.principal {
            Principal::User(user) => user.name.to_string(),
            Principal::Session(session) => format!("{} as {}", session.session, session.role_name),
            Principal::Root(_) | Principal::System => "root".to_owned(),
        }
    }

    pub(crate) fn session_end(&self) -> String {
        format_timestamp(self.visitor.ends, "%H:%M UTC")
    }

    pub(crate) const fn colour(&self) -> u64 {
        self.visitor.account.number() % COLOURS
    }

    pub(crate) fn done(&self) -> Option<&'static str> {
        FLASH_MESSAGES
            .iter()
            .find(|(word, _)| *word == self.query.get("done") && !self.is_post())
            .map(|(_, text)| *text)
    }

    /// Returns the `--region` suffix for sample commands. Empty in the default region.
    pub(crate) fn region_option(&self) -> String {
        if self.regions().first() == Some(&self.region) { String::new() } else { format!(" --region {}", self.region) }
    }

    /// Renders a page. If the form submission failed, the HTTP status reflects the error.
    pub(crate) fn show(&self, page: &impl Template) -> Result<Response, ApiError> {
        Ok(render_page(self.failure.as_ref().map_or(StatusCode::OK, status_of), page))
    }

    /// Renders a message page with a link to continue.
    pub(crate) fn notice(&self, status: StatusCode, title: &str, text: &str, next: (&str, &str)) -> Response {
        render_page(status, &Notice { visit: self, title, text, next })
    }
}

#[derive(Template)]
#[template(path = "notice.html")]
struct Notice<'a> {
    visit: &'a Visit<'a>,
    title: &'a str,
    text: &'a str,
    next: (&'a str, &'a str),
}

/// A page without navigation, for unauthenticated users.
#[derive(Template)]
#[template(path = "plain.html")]
pub(crate) struct PlainPage<'a> {
    pub(crate) title: &'a str,
    pub(crate) text: &'a str,
    /// Whether the browser should reload the page immediately.
    pub(crate) reloads: bool,
}

pub(crate) fn render_page(status: StatusCode, page: &impl Template) -> Response {
    match page.render() {
        Ok(html) => (status, Html(html)).into_response(),
        Err(error) => {
            tracing::error!(%error, "failed to render a console page");
            StatusCode::INTERNAL_SERVER_ERROR.into_response()
        }
    }
}

pub(crate) fn status_of(error: &ApiError) -> StatusCode {
    match error.code {
        ErrorCode::AccessDenied => StatusCode::FORBIDDEN,
        ErrorCode::ResourceNotFound | ErrorCode::NotFound | ErrorCode::NoSuchEntity => StatusCode::NOT_FOUND,
        ErrorCode::PreconditionNotMet => StatusCode::CONFLICT,
        code => StatusCode::from_u16(code.http_status()).unwrap_or(StatusCode::BAD_REQUEST),
    }
}
