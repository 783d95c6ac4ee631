//! The audit trail search page.

use std::time::Duration;

use api::audit::{LookupAttributeInput, SearchEventsInput};
use askama::Template;
use axum::response::Response;
use serde_json::Value;
use types::shell::quoted;
use types::{ApiError, Timestamp};

use crate::request::{Visit, call, input};
use crate::response_tree::Doc;

/// Each filter's query parameter, lookup attribute and `conclave audit lookup` flag.
const ATTRIBUTES: [(&str, &str, &str); 3] =
    [("user", "Username", "--user"), ("secret", "ResourceName", "--resource"), ("event", "EventName", "--event")];

#[derive(Template)]
#[template(path = "audit.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    /// Each event with its parsed CloudTrail record.
    events: Vec<(&'a Doc, Value)>,
    next: &'a Doc,
    /// True if the search stopped before it reached the oldest event.
    has_more: bool,
}

impl Page<'_> {
    fn text<'v>(record: &'v Value, member: &str) -> &'v str {
        record[member].as_str().unwrap_or_default()
    }

    fn caller(record: &Value) -> String {
        service::caller_name(record)
    }

    /// Returns the event's resource: the name given in the request or, failing that, the resource part of the ARN.
    fn object<'v>(event: &'v Doc, record: &'v Value) -> &'v str {
        let given = ["secretId", "name"].into_iter().find_map(|member| record["requestParameters"][member].as_str());
        let arn =
            event["Resources"].list().first().and_then(|first| first["ResourceName"].text().splitn(6, ':').last());
        given.or(arn).unwrap_or_default()
    }

    fn command(&self) -> String {
        let option = |(name, _, option): (&str, &str, &str)| {
            Some(format!(" {option} {}", quoted(&self.visit.query.non_empty(name)?)))
        };
        format!(
            "conclave audit lookup{}",
            ATTRIBUTES.into_iter().chain([("outcome", "", "--error")]).filter_map(option).collect::<String>()
        )
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let query = &visit.query;
    let attribute = |(name, key, _): (&str, &str, &str)| {
        Some(input!(LookupAttributeInput { attribute_key: key, attribute_value: query.non_empty(name)? }))
    };
    let found = call!(
        visit,
        SearchEventsInput {
            lookup_attributes: ATTRIBUTES.into_iter().filter_map(attribute).collect::<Vec<_>>(),
            error_code: query.non_empty("outcome"),
            start_time: parse_date(query.get("from")),
            end_time: parse_date(query.get("until")).map(|day| day.plus(Duration::from_secs(24 * 60 * 60 - 1))),
            next_token: query.non_empty("after"),
        }
    )?;
    let record = |event: &Doc| serde_json::from_str(event["CloudTrailEvent"].text()).unwrap_or_default();
    let events = found["Events"].list().iter().map(|event| (event, record(event))).collect();
    let next = &found["NextToken"];
    visit.show(&Page { visit, events, next, has_more: !next.text().is_empty() })
}

/// Parses a date such as 2026-12-24 as midnight UTC.
fn parse_date(text: &str) -> Option<Timestamp> {
    let start: jiff::Timestamp = format!("{text}T00:00:00Z").parse().ok()?;
    u64::try_from(start.as_millisecond()).ok().map(Timestamp::from_millis)
}
