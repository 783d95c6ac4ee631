//! The audit trail: search, event details and CSV export.

pub(super) mod details;
mod event;
mod export;
mod filter;
mod links;
mod names;
mod search;
mod sessions;

use askama::Template;
use axum::response::Response;
use http::StatusCode;
use service::UseCases;
use types::format::counted;
use types::{ApiError, ErrorCode};

pub(super) use self::event::short_name;
use self::filter::{ACTIVITY, DATES, Filter, PARTIAL, PRESETS, RANGES, preset};
use self::links::Links;
use self::search::{Results, Search};
use crate::layout::{render_page, status_of};
use crate::request::{Visit, is_signed_out};

/// The query parameters that describe a search, as opposed to a position in its results.
const PARAMETERS: [&str; 11] =
    ["show", "user", "subject", "provider", "secret", "event", "outcome", "range", "from", "until", "match"];

#[derive(Template)]
#[template(path = "audit.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    links: Links<'a>,
    results: Result<Results, ApiError>,
}

impl Page<'_> {
    /// Returns the URL of this search, with some parameters replaced.
    fn url(&self, changes: &[(&str, &str)]) -> String {
        let kept = PARAMETERS.into_iter().filter(|name| changes.iter().all(|(changed, _)| changed != name));
        let value = |name| if name == "show" { preset(&self.visit.query) } else { self.visit.query.get(name) };
        let mut parameters: Vec<(&str, &str)> = kept.map(|name| (name, value(name))).collect();
        parameters.extend(changes);
        self.visit.page_url("audit", &parameters)
    }

    /// Returns each preset's label, description and URL, and whether it is selected.
    fn presets(&self) -> Vec<(&'static str, &'static str, String, bool)> {
        let selected = preset(&self.visit.query);
        PRESETS.map(|(id, label, description)| (label, description, self.url(&[("show", id)]), id == selected)).into()
    }

    /// Returns each time range's value and label, and whether it is selected.
    fn ranges(&self) -> Vec<(&'static str, &'static str, bool)> {
        let query = &self.visit.query;
        let has_dates = !query.has("range") && (query.has("from") || query.has("until"));
        let selected = if has_dates { DATES } else { query.get("range") };
        RANGES.map(|(id, label, _)| (id, label, id == selected)).into()
    }

    fn first_url(&self) -> String {
        self.url(&[])
    }

    fn next_url(&self, results: &Results) -> Option<String> {
        let now = results.filter.now.as_millis().to_string();
        Some(self.url(&[("at", &now), ("after", results.next.as_deref()?)]))
    }

    fn export_url(&self) -> String {
        self.url(&[("csv", "1")])
    }

    /// Returns the URL of the same search with partial matching, unless that would change nothing.
    fn partial_url(&self, results: &Results) -> Option<String> {
        results.filter.has_exact_names().then(|| self.url(&[("match", PARTIAL)]))
    }

    fn clear_url(&self) -> Option<String> {
        PARAMETERS.into_iter().any(|name| self.visit.query.has(name)).then(|| self.visit.page_url("audit", &[]))
    }

    /// Explains a search by parts of names, which covers fewer events than any other.
    fn coverage(&self, results: &Results) -> Option<String> {
        let examined = counted(results.examined, "event");
        let extent = match results.next {
            Some(_) => format!("This page covers {examined}. Go to the next page to search older ones."),
            None => "The search reached the oldest event.".to_owned(),
        };
        (results.filter.is_scan() && !results.filter.only_activity).then_some(extent)
    }

    fn command(&self) -> String {
        let options = self.results.as_ref().map(|results| results.filter.command_options()).unwrap_or_default();
        format!("conclave audit lookup{options}{}", self.visit.region_option())
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let results = match Filter::parse(&visit.query, visit.service.now()) {
        Ok(filter) if visit.query.has("csv") => return export::download(Search::new(visit, filter, None)).await,
        Ok(filter) => Search::new(visit, filter, visit.query.non_empty("after")).page().await,
        Err(error) => Err(error),
    };
    let status = match &results {
        Ok(_) => StatusCode::OK,
        Err(error) if is_signed_out(error) || error.code == ErrorCode::AccessDenied => return Err(error.clone()),
        // The form stays on the page, so that the user can correct the search.
        Err(error) => status_of(error),
    };
    Ok(render_page(status, &Page { visit, links: Links::new(visit), results }))
}
