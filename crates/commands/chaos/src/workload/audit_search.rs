//! Finds the audit records of the values that the clients received.

use std::collections::HashSet;
use std::ops::RangeInclusive;
use std::time::{Duration, SystemTime};

use proto::audit::v1::{LookupAttribute, SearchEventsRequest, TrailGap};
use serde::Deserialize;
use tokio::time::{Instant, sleep};

use super::context::Context;
use super::setup::Account;
use super::target::{Failure, Node};

const PAGE_SIZE: i32 = 1_000;
/// The number of pages after which a search gives up.
const MAX_PAGES: usize = 10_000;
/// How far a node's clock may be behind. Signatures tolerate no more.
const CLOCK_SKEW: Duration = Duration::from_mins(15);
const LOCAL_CLOCK_ERROR: Duration = Duration::from_millis(100);
/// How long a record may take to become searchable. In `two-machines` mode, a witness writes it after about 13 s.
const RECORD_DELAY: Duration = Duration::from_secs(15);
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// The fields of a CloudTrail event that identify a request.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Event {
    #[serde(rename = "requestID", default)]
    request_id: String,
    additional_event_data: EventData,
}

#[derive(Deserialize)]
struct EventData {
    node: u64,
}

/// Searches `nodes` until every record is found, or until the remaining ones are certainly missing.
pub(super) async fn find_records(context: &Context, account: &Account, nodes: &[&Node]) -> Result<(), Failure> {
    let values = context.observations().audit.values.clone();
    let mut search = Search { context, wanted: values.into_iter().map(|value| value.request_id).collect() };
    let deadline = Instant::now() + RECORD_DELAY;
    let all_reads = SearchEventsRequest {
        lookup_attributes: vec![attribute("EventName", "GetSecretValue")],
        start_time: account.started.checked_sub(CLOCK_SKEW).filter(|_| !context.options.shifts_clocks).map(Into::into),
        max_results: Some(PAGE_SIZE),
        ..Default::default()
    };
    for node in nodes.iter().cycle() {
        for request in narrow_requests(&all_reads, [&account.caller_name, &context.prefix]) {
            search.scan(node, request).await?;
        }
        if search.is_done() || Instant::now() > deadline {
            break;
        }
        sleep(SEARCH_INTERVAL).await;
    }
    // Before a record counts as missing, search without assumptions, and on every node.
    for node in nodes {
        search.scan(node, all_reads.clone()).await?;
    }
    Ok(())
}

/// Returns searches that skip other clients' reads, of which a production cluster may have millions. The record that a
/// node writes after a crash has no verified user name.
fn narrow_requests(all_reads: &SearchEventsRequest, users: [&str; 2]) -> [SearchEventsRequest; 3] {
    let [first, second] = users.map(|user| {
        let mut request = all_reads.clone();
        request.lookup_attributes.push(attribute("Username", user));
        request
    });
    [first, second, SearchEventsRequest { error_code: Some("OutcomeUnknown".to_owned()), ..all_reads.clone() }]
}

fn attribute(key: &str, value: &str) -> LookupAttribute {
    LookupAttribute { attribute_key: key.to_owned(), attribute_value: value.to_owned() }
}

struct Search<'a> {
    context: &'a Context,
    /// The request IDs that have not been found yet.
    wanted: HashSet<String>,
}

impl Search<'_> {
    fn is_done(&self) -> bool {
        self.wanted.is_empty() || self.context.observations().audit.missing().is_empty()
    }

    /// Converts a gap's period to the time of the run, allowing for the error of the nodes' clocks.
    fn period_of(&self, gap: &TrailGap) -> RangeInclusive<Duration> {
        let options = &self.context.options;
        let error = match options.is_throwaway {
            true if options.shifts_clocks => Duration::MAX,
            true => LOCAL_CLOCK_ERROR,
            false => CLOCK_SKEW,
        };
        let [start, end] = [gap.start_time, gap.end_time].map(|time| {
            let age = time.and_then(|time| SystemTime::try_from(time).ok()?.elapsed().ok());
            self.context.now().saturating_sub(age.unwrap_or_default())
        });
        start.saturating_sub(error)..=end.saturating_add(error)
    }

    async fn scan(&mut self, node: &Node, mut request: SearchEventsRequest) -> Result<(), Failure> {
        if self.is_done() {
            return Ok(());
        }
        for _ in 0..MAX_PAGES {
            let page = self.context.call_node(node, request.clone()).await?;
            if request.next_token.is_none() {
                self.context.observations().audit.gaps =
                    page.gaps.iter().map(|gap| (gap.node, self.period_of(gap))).collect();
            }
            for event in page.events {
                let event: Event = serde_json::from_str(&event.cloud_trail_event)
                    .map_err(|error| Failure::Unknown(format!("an audit record is malformed: {error}")))?;
                if self.wanted.remove(&event.request_id) {
                    self.context
                        .observations()
                        .audit
                        .records
                        .insert(event.request_id, event.additional_event_data.node);
                }
            }
            request.next_token = page.next_token;
            if request.next_token.is_none() || self.wanted.is_empty() {
                return Ok(());
            }
        }
        Err(Failure::Unknown(format!(
            "the cluster recorded more than {MAX_PAGES} pages of reads during the run. Repeat it with a shorter \
             --duration, or when the cluster is less busy"
        )))
    }
}
