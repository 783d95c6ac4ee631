//! The Consumers tab: which version of the secret each instance holds. It asks every node, so it has a tab of its own.

use api::rotations::ListSecretConsumersInput;
use askama::Template;
use axum::response::Response;
use service::Action;
use types::ApiError;
use types::format::grouped;

use super::tabs::Head;
use crate::request::{Visit, call_optional};
use crate::response_tree::Doc;

/// The report starts with the consumers that are not current, so those are the last to be omitted.
const MAX_ROWS: usize = 200;

#[derive(Template)]
#[template(path = "secret_consumers.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    head: Head,
    report: Doc,
}

impl Page<'_> {
    fn rows(&self) -> &[Doc] {
        let consumers = self.report["Consumers"].list();
        &consumers[..consumers.len().min(MAX_ROWS)]
    }

    fn omitted(&self) -> usize {
        self.report["Consumers"].list().len().saturating_sub(MAX_ROWS)
    }

    /// Returns the number of consumers in each state: `2 current, 1 old, 0 unknown`.
    fn tally(&self) -> String {
        let consumers = self.report["Consumers"].list();
        let count = |state: &str| consumers.iter().filter(|consumer| consumer["State"].text() == state).count();
        ["current", "old", "unknown"].map(|state| format!("{} {state}", grouped(count(state) as u64))).join(", ")
    }

    fn badge_class(consumer: &Doc) -> &'static str {
        match consumer["State"].text() {
            "current" => "good",
            "old" => "bad",
            _ => "warn",
        }
    }
}

/// Returns whether the user has what the report requires besides DescribeSecret.
pub(super) fn is_allowed(visit: &Visit<'_>) -> bool {
    visit.can_on_secret(Action::PutSecretValue, visit.name()) || visit.can(Action::LookupEvents)
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let head = Head::load(visit, "consumers").await?;
    let report = if is_allowed(visit) {
        call_optional!(visit, ListSecretConsumersInput { secret_id: visit.name() })?
    } else {
        Doc::Failed("Listing the consumers requires secretsmanager:PutSecretValue or cloudtrail:LookupEvents.".into())
    };
    visit.show(&Page { visit, head, report })
}
