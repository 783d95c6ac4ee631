//! The monthly usage and cost report, as HTML or CSV.

use api::monitoring::GetUsageReportInput;
use askama::Template;
use axum::response::{IntoResponse, Response};
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use service::UseCases;
use types::shell::quoted;
use types::{ApiError, Month, csv, limits};

use crate::request::{Visit, call};
use crate::response_tree::Doc;

/// The fields of a report line and their CSV headers.
const COLUMNS: [(&str, &str); 6] = [
    ("Region", "region"),
    ("SecretMonths", "secret_months"),
    ("ChargedSecretMonths", "charged_secret_months"),
    ("SecretsCost", "secrets_cost"),
    ("Calls", "calls"),
    ("CallsCost", "calls_cost"),
];

#[derive(Template)]
#[template(path = "usage.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    report: Doc,
    months: Vec<String>,
}

impl Page<'_> {
    fn total_calls(&self) -> Doc {
        Doc::Integer(
            self.report["Lines"].list().iter().map(|line| line["Calls"].integer()).fold(0, u64::saturating_add),
        )
    }

    fn command(&self) -> String {
        format!("conclave usage report --month {} --by {}", self.report["Month"], quoted(self.report["GroupBy"].text()))
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let query = &visit.query;
    let by = query.non_empty("tag").map(|key| format!("tag:{key}")).or_else(|| query.non_empty("by"));
    let report = call!(visit, GetUsageReportInput { month: query.non_empty("month"), group_by: by })?;
    if query.has("csv") {
        return Ok((
            [(CONTENT_TYPE, "text/csv; charset=utf-8"), (CONTENT_DISPOSITION, "attachment; filename=usage.csv")],
            as_csv(&report),
        )
            .into_response());
    }
    let months =
        (0..=limits::USAGE_MONTHS).map(|back| Month::of(visit.service.now()).minus(back).to_string()).collect();
    visit.show(&Page { visit, report, months })
}

/// Formats the report like `conclave usage report --output csv`.
fn as_csv(report: &Doc) -> String {
    let headings =
        ["month", report["GroupBy"].text()].into_iter().chain(COLUMNS.map(|(_, heading)| heading)).chain(["currency"]);
    let row = |line: &Doc| {
        let cells = [&report["Month"], &line["Group"]]
            .into_iter()
            .chain(COLUMNS.map(|(field, _)| &line[field]))
            .chain([&report["Currency"]]);
        csv::row(cells.map(Doc::to_string))
    };
    csv::BYTE_ORDER_MARK.to_owned() + &csv::row(headings) + &report["Lines"].list().iter().map(row).collect::<String>()
}
