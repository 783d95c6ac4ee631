//! The health page: the findings of `conclave cluster health`. It works without a quorum.

use api::health::CheckHealthInput;
use askama::Template;
use axum::response::Response;
use types::ApiError;
use types::format::counted;

use super::status::Status;
use crate::request::{Visit, call};
use crate::response_tree::Doc;

#[derive(Template)]
#[template(path = "health.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    health: Doc,
}

impl Page<'_> {
    fn verdict(&self) -> (&'static str, String) {
        let (status, sentence) = verdict(&self.health);
        (status.class(), sentence)
    }
}

/// Summarizes the findings of a `CheckHealth` response.
pub(super) fn verdict(health: &Doc) -> (Status, String) {
    let found = |status| health["Findings"].list().iter().filter(|it| Status::of_finding(it) == status).count();
    match (found(Status::Problem), found(Status::Unknown), found(Status::Warning)) {
        (0, 0, 0) => (Status::Ok, "The cluster is healthy.".to_owned()),
        (0, 0, warnings) => {
            (Status::Warning, format!("The cluster is healthy, with {}.", counted(warnings, "warning")))
        }
        (0, ..) => (Status::Unknown, "No problems were found, but some facts could not be collected.".to_owned()),
        (problems, ..) => (Status::Problem, format!("The cluster has {}.", counted(problems, "problem"))),
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let health = call!(visit, CheckHealthInput {})?;
    visit.show(&Page { visit, health })
}
