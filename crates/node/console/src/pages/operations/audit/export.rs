//! Exports the results of an audit search as CSV.

use std::time::{Duration, Instant};

use axum::response::{IntoResponse, Response};
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use types::{ApiError, csv};

use super::event::Event;
use super::search::Search;

const MAX_ROWS: usize = 5_000;
const MAX_BYTES: usize = 4 << 20;
const API_PAGE_SIZE: usize = 1_000;
const MAX_API_PAGES: usize = 20;
/// No further page is requested after this time.
const MAX_TIME: Duration = Duration::from_secs(15);
const HEADINGS: [&str; 13] = [
    "time",
    "user",
    "event",
    "resource",
    "outcome",
    "error_message",
    "requests",
    "service",
    "region",
    "source_ip",
    "access_key_id",
    "resource_arn",
    "event_id",
];

pub(super) async fn download(mut search: Search<'_>) -> Result<Response, ApiError> {
    let started = Instant::now();
    let mut rows = 0;
    let mut file = csv::BYTE_ORDER_MARK.to_owned() + &csv::row(HEADINGS);
    'pages: for _ in 0..MAX_API_PAGES {
        for event in search.advance(API_PAGE_SIZE).await? {
            if rows == MAX_ROWS || file.len() >= MAX_BYTES {
                break 'pages;
            }
            file += &row(&event);
            rows += 1;
        }
        if search.is_finished() && !search.gaps.is_empty() {
            file += &gap_rows(&search);
            return Ok(attachment("attachment; filename=audit-incomplete.csv", file));
        }
        if search.is_finished() {
            return Ok(attachment("attachment; filename=audit.csv", file));
        }
        if started.elapsed() >= MAX_TIME {
            break;
        }
    }
    let notice = format!(
        "TRUNCATED: this file has only the newest {rows} matching events. Narrow the search or use conclave audit lookup."
    );
    file += &gap_rows(&search);
    file += &notice_row(&notice);
    Ok(attachment("attachment; filename=audit-truncated.csv", file))
}

fn gap_rows(search: &Search<'_>) -> String {
    search.gaps.iter().map(|gap| notice_row(&format!("INCOMPLETE: {gap}."))).collect()
}

/// Returns a row with the usual number of columns, for strict parsers.
fn notice_row(notice: &str) -> String {
    csv::row([notice].into_iter().chain([""; HEADINGS.len() - 1]))
}

fn attachment(disposition: &'static str, file: String) -> Response {
    ([(CONTENT_TYPE, "text/csv; charset=utf-8"), (CONTENT_DISPOSITION, disposition)], file).into_response()
}

fn row(event: &Event) -> String {
    let outcome = match event.failure() {
        Some(code) if event.is_outcome_unknown() => format!("unknown ({code})"),
        failure => failure.unwrap_or("success").to_owned(),
    };
    let cells: [&str; HEADINGS.len()] = [
        event.text("/eventTime"),
        &event.caller(),
        event.name(),
        event.resource(),
        &outcome,
        event.text("/errorMessage"),
        &event.count().to_string(),
        event.text("/eventSource"),
        event.text("/awsRegion"),
        event.text("/sourceIPAddress"),
        event.text("/userIdentity/accessKeyId"),
        event.resource_arn(),
        event.text("/eventID"),
    ];
    csv::row(cells)
}
