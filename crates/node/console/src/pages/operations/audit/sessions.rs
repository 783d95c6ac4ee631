//! Extends a search for a caller to the sessions that it has started.

use access::sessions::{Extension, Sessions, earliest_start};
use access::trail::{Filter, Trail};
use api::audit::{LookupAttributeInput, SearchEventsInput};
use serde_json::Value;
use types::{ApiError, ErrorCode, Timestamp};

use crate::request::{Visit, input};

const EVENTS_PER_REQUEST: i64 = 200;

/// Finds the caller's sessions that can have been valid between `from` and `until`.
pub(super) async fn find(
    visit: &Visit<'_>,
    caller: &str,
    from: Option<Timestamp>,
    until: Timestamp,
) -> Result<Extension, ApiError> {
    let earliest = earliest_start(from.unwrap_or_default());
    let mut trail = Issuers { visit, earliest, until, gaps: Vec::new() };
    let mut sessions = Sessions::default();
    sessions.find(&mut trail, &[(service::caller_attribute_key(caller), caller)]).await?;
    let mut extension = sessions.extension(earliest, false);
    extension.gaps.append(&mut trail.gaps);
    Ok(extension)
}

/// The trail up to `until`. Sessions can renew each other indefinitely, so its searches have no start.
struct Issuers<'a> {
    visit: &'a Visit<'a>,
    /// Gaps that end before this time are not reported.
    earliest: Timestamp,
    until: Timestamp,
    gaps: Vec<String>,
}

impl Trail for Issuers<'_> {
    type Error = ApiError;

    async fn search(&mut self, filters: &[Filter<'_>], add: &mut (dyn FnMut(&Value) + Send)) -> Result<(), ApiError> {
        let attribute =
            |&(key, value): &Filter<'_>| input!(LookupAttributeInput { attribute_key: key, attribute_value: value });
        let mut next_token = None;
        loop {
            let request = SearchEventsInput {
                lookup_attributes: Some(filters.iter().map(attribute).collect()),
                end_time: Some(self.until),
                max_results: Some(EVENTS_PER_REQUEST),
                next_token,
                ..SearchEventsInput::default()
            };
            let page = self.visit.call(request).await?;
            for gap in page["Gaps"].list() {
                let description = gap["Description"].to_string();
                let is_relevant = gap["EndTime"].timestamp().is_none_or(|end| end >= self.earliest);
                if is_relevant && !self.gaps.contains(&description) {
                    self.gaps.push(description);
                }
            }
            for event in page["Events"].list() {
                add(&serde_json::from_str(event["CloudTrailEvent"].text()).map_err(|_| ErrorCode::InternalService)?);
            }
            if !page["NextToken"].is_present() {
                return Ok(());
            }
            next_token = Some(page["NextToken"].to_string());
        }
    }
}
