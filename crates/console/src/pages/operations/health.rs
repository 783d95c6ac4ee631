//! The health page: the findings of `conclave cluster health`. It works without a quorum.

use api::health::CheckHealthInput;
use askama::Template;
use axum::response::Response;
use types::ApiError;

use crate::request::{Visit, call};
use crate::response_tree::Doc;

#[derive(Template)]
#[template(path = "health.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    health: Doc,
}

impl Page<'_> {
    /// Returns a CSS class and a sentence that summarize the findings.
    fn verdict(&self) -> (&'static str, String) {
        let count =
            |severity| self.health["Findings"].list().iter().filter(|it| it["Severity"].text() == severity).count();
        match (count("problem"), count("unknown")) {
            (0, 0) => ("good", "The cluster is healthy.".to_owned()),
            (0, _) => ("warn", "No problems were found, but some facts could not be collected.".to_owned()),
            (1, _) => ("bad", "The cluster has a problem.".to_owned()),
            (problems, _) => ("bad", format!("The cluster has {problems} problems.")),
        }
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let health = call!(visit, CheckHealthInput {})?;
    visit.show(&Page { visit, health })
}
