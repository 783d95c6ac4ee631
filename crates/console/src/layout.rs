//! The frame that every page stands in, and the pages that only say something.

use askama::Template;
use axum::response::{Html, IntoResponse, Response};
use http::StatusCode;
use service::UseCases;
use types::{ApiError, ErrorCode, Principal, Region};

use crate::request::Visit;
use crate::response_tree::dated;

/// The messages after an action. A link can choose among them, and cannot bring one of its own.
const DONE: [(&str, &str); 9] = [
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
/// Colours of accounts, as the stylesheet has them.
const COLOURS: u64 = 6;

/// An entry of the navigation.
pub(crate) struct Place {
    pub(crate) label: &'static str,
    pub(crate) url: String,
    pub(crate) is_current: bool,
}

impl Visit<'_> {
    pub(crate) fn places(&self) -> Vec<Place> {
        let section = self.section();
        let mut places = vec![
            ("Secrets", "secrets", &["secret", "store"][..]),
            ("Keys", "keys", &["key"]),
            ("Rotators", "rotators", &[]),
            ("People", "people", &["person", "grant"]),
            ("Audit", "audit", &[]),
            ("Usage", "usage", &[]),
        ];
        // Only the first account administers the cluster.
        if self.visitor.account_name.is_none() {
            places.extend([("Cluster", "cluster", &[][..]), ("Accounts", "accounts", &[])]);
        }
        let place = |(label, own, below): (_, &str, &[&str])| Place {
            label,
            url: self.url_in(&self.region, own),
            is_current: section == own || below.contains(&section),
        };
        places.into_iter().map(place).collect()
    }

    fn section(&self) -> &str {
        self.head.uri.path().rsplit('/').next().unwrap_or_default()
    }

    /// The address of a section. One that is the same in all regions remembers the region for the way back.
    pub(crate) fn url_in(&self, region: &Region, section: &str) -> String {
        match section {
            "secrets" | "keys" | "rotators" | "store" | "grant" => format!("/{region}/{section}"),
            _ if self.regions().first() == Some(region) => format!("/{section}"),
            _ => format!("/{section}?region={region}"),
        }
    }

    pub(crate) fn regions(&self) -> &[Region] {
        self.service.regions()
    }

    /// The list that this page belongs to, in another region.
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
        dated(self.visitor.ends, "%H:%M UTC")
    }

    pub(crate) const fn colour(&self) -> u64 {
        self.visitor.account.number() % COLOURS
    }

    pub(crate) fn done(&self) -> Option<&'static str> {
        DONE.iter().find(|(word, _)| *word == self.query.get("done") && !self.is_post()).map(|(_, text)| *text)
    }

    /// The end of a command that runs in this region.
    pub(crate) fn region_option(&self) -> String {
        if self.regions().first() == Some(&self.region) { String::new() } else { format!(" --region {}", self.region) }
    }

    /// A page, with the status of the form's refusal if there is one.
    pub(crate) fn show(&self, page: &impl Template) -> Result<Response, ApiError> {
        Ok(shown(self.failure.as_ref().map_or(StatusCode::OK, status_of), page))
    }

    /// A page that says one thing, with a link to go on.
    pub(crate) fn notice(&self, status: StatusCode, title: &str, text: &str, next: (&str, &str)) -> Response {
        shown(status, &Notice { visit: self, title, text, next })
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

/// A page without a frame, for a visitor who is not known.
#[derive(Template)]
#[template(path = "plain.html")]
pub(crate) struct Plain<'a> {
    pub(crate) title: &'a str,
    pub(crate) text: &'a str,
    /// True if the browser is to ask for the page again at once.
    pub(crate) reloads: bool,
}

pub(crate) fn shown(status: StatusCode, page: &impl Template) -> Response {
    match page.render() {
        Ok(html) => (status, Html(html)).into_response(),
        Err(error) => {
            tracing::error!(%error, "a page of the console cannot be made");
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
