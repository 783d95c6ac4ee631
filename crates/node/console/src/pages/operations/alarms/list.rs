//! The list of a region's alarms.

use askama::Template;
use axum::response::Response;
use types::ApiError;

use super::{AlarmPage, STATES, can_create};
use crate::request::Visit;

#[derive(Template)]
#[template(path = "alarms.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    page: AlarmPage,
    create_url: Option<String>,
}

impl Page<'_> {
    /// Returns each state filter's label and URL, and whether it is selected.
    fn state_filters(&self) -> Vec<(&'static str, String, bool)> {
        let query = &self.visit.query;
        let filter = |(state, label): (&str, &'static str)| {
            let url = self.visit.page_url("alarms", &[("state", state), ("q", query.get("q"))]);
            (label, url, query.get("state") == state)
        };
        [("", "All")].into_iter().chain(STATES).map(filter).collect()
    }

    fn is_filtered(&self) -> bool {
        ["state", "q", "after"].into_iter().any(|name| self.visit.query.has(name))
    }
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let query = &visit.query;
    let page = AlarmPage::load(visit, query.non_empty("state"), query.non_empty("q"), query.non_empty("after")).await?;
    visit.show(&Page { visit, page, create_url: can_create(visit).then(|| visit.page_url("new-alarm", &[])) })
}
