//! Fetches the pages of a search, and extracts the displayed fields of an event.

use std::time::{Duration, Instant};

use access::trail::{Filter, Trail};
use client::Client;
use client::audit::{Event, LookupAttribute, SearchEventsRequest, SearchEventsResponse};
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use proto::from_wire_time;
use serde_json::Value;
use types::Timestamp;
use types::format::counted;

use super::args::EventArgs;
use super::coverage::Coverage;
use super::filter::search_request;
use crate::output::format::format_timestamp;
use crate::output::note;
use crate::period;

/// Maximum number of concurrent searches. A node runs only three of an account at a time, and the others wait.
pub(crate) const MAX_SEARCHES: usize = 8;
const PAGE_EVENTS: i32 = 1_000;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

/// Visits all matching events, newest first.
pub(crate) async fn for_each_event(
    client: &Client,
    args: &EventArgs,
    coverage: &mut Coverage,
    mut visit: impl FnMut(Event),
) -> anyhow::Result<()> {
    let mut pages = Pages::new(client, search_request(args, period::now()), usize::MAX);
    while let Some(page) = pages.next(coverage).await? {
        page.events.into_iter().for_each(&mut visit);
    }
    Ok(())
}

/// The trail, for the searches that the command line shares with the console.
pub(crate) struct ClusterTrail<'a> {
    pub(crate) client: &'a Client,
    /// The period and the accounts of every search.
    pub(super) scope: SearchEventsRequest,
    pub(crate) coverage: Coverage,
}

impl<'a> ClusterTrail<'a> {
    pub(crate) fn new(client: &'a Client) -> Self {
        Self { client, scope: SearchEventsRequest::default(), coverage: Coverage::default() }
    }

    /// Runs one search, and returns what it has covered.
    async fn run(&self, filters: &[Filter<'_>], mut visit: impl FnMut(&Value) + Send) -> anyhow::Result<Coverage> {
        let attribute = |&(key, value): &Filter<'_>| LookupAttribute {
            attribute_key: key.to_owned(),
            attribute_value: value.to_owned(),
        };
        let lookup_attributes = filters.iter().map(attribute).collect();
        let request = SearchEventsRequest { lookup_attributes, ..self.scope.clone() };
        let mut pages = Pages::new(self.client, request, usize::MAX);
        let mut coverage = Coverage::default();
        while let Some(page) = pages.next(&mut coverage).await? {
            for event in &page.events {
                visit(&record_fields(event));
            }
        }
        Ok(coverage)
    }
}

impl Trail for ClusterTrail<'_> {
    type Error = anyhow::Error;

    async fn search(&mut self, filters: &[Filter<'_>], visit: &mut (dyn FnMut(&Value) + Send)) -> anyhow::Result<()> {
        let coverage = self.run(filters, |event| visit(event)).await?;
        self.coverage.merge(coverage);
        Ok(())
    }

    async fn search_each(
        &mut self,
        searches: &[Vec<Filter<'_>>],
        visit: &mut (dyn FnMut(usize, &Value) + Send),
    ) -> anyhow::Result<()> {
        let visit = &Mutex::new(visit);
        let mut runs = Vec::new();
        for (position, filters) in searches.iter().enumerate() {
            runs.push(self.run(filters, move |event| visit.lock()(position, event)).boxed());
        }
        let coverages: Vec<Coverage> = stream::iter(runs).buffered(MAX_SEARCHES).try_collect().await?;
        for coverage in coverages {
            self.coverage.merge(coverage);
        }
        Ok(())
    }
}

pub(super) struct Pages<'a> {
    client: &'a Client,
    request: SearchEventsRequest,
    max_events: usize,
    /// The number of events so far.
    pub(super) count: usize,
    /// True until the search has reached the start of its period.
    pub(super) has_more: bool,
    progress: SearchProgress,
}

impl<'a> Pages<'a> {
    pub(super) fn new(client: &'a Client, request: SearchEventsRequest, max_events: usize) -> Self {
        Self { client, request, max_events, count: 0, has_more: true, progress: SearchProgress::start() }
    }

    pub(super) async fn next(&mut self, coverage: &mut Coverage) -> anyhow::Result<Option<SearchEventsResponse>> {
        let wanted = self.max_events.saturating_sub(self.count);
        if !self.has_more || wanted == 0 {
            return Ok(None);
        }
        self.request.max_results = Some(i32::try_from(wanted).unwrap_or(PAGE_EVENTS).min(PAGE_EVENTS));
        let mut page = self.client.audit().search_events(self.request.clone()).await?;
        coverage.add_page(&page);
        self.count += page.events.len();
        self.has_more = page.next_token.is_some();
        self.request.next_token = page.next_token.take();
        if self.count < self.max_events {
            self.progress.show(self.count, "event", page.reached_time.as_ref().and_then(from_wire_time));
        }
        Ok(Some(page))
    }
}

/// Reports the progress of a long search on stderr.
pub(crate) struct SearchProgress(Instant);

impl SearchProgress {
    pub(crate) fn start() -> Self {
        Self(Instant::now())
    }

    pub(crate) fn show(&mut self, count: usize, noun: &str, reached: Option<Timestamp>) {
        if let Some(reached) = reached.filter(|_| self.0.elapsed() >= PROGRESS_INTERVAL) {
            note(&format!("still searching: {} so far, back to {}", counted(count, noun), format_timestamp(reached)));
            self.0 = Instant::now();
        }
    }
}

pub(super) fn before(moment: Timestamp, age: Duration) -> Timestamp {
    Timestamp::from_millis(moment.as_millis().saturating_sub(u64::try_from(age.as_millis()).unwrap_or(u64::MAX)))
}

/// Parses an event's JSON record.
pub(crate) fn record_fields(event: &Event) -> Value {
    serde_json::from_str(&event.cloud_trail_event).unwrap_or_default()
}

/// Returns the time, caller, event, resource and error columns. Caller names are unique only within an account.
pub(super) fn cells(event: &Event, members: &Value, with_account: bool) -> [String; 5] {
    let time = members["eventTime"].as_str().unwrap_or_default().to_owned();
    let object = event.resources.first().map_or("-", |object| object.resource_name.as_str());
    let object = members["requestParameters"]["secretId"].as_str().unwrap_or(object);
    let outcome = if is_abandoned(members) { "abandoned" } else { "-" };
    let error = match (members["errorCode"].as_str(), audit_event::Outcome::of_event(members)) {
        (Some(code), audit_event::Outcome::Unknown) => format!("unknown ({code})"),
        (code, _) => code.unwrap_or(outcome).to_owned(),
    };
    let account = members["userIdentity"]["accountId"].as_str().filter(|_| with_account);
    let name = audit_event::caller_name(members);
    let caller = account.map_or_else(|| name.clone(), |account| format!("{account}:{name}"));
    [time, caller, event.event_name.clone(), object.to_owned(), error]
}

/// Returns whether an event describes a change that a recovery or a restore has discarded.
pub(super) fn is_abandoned(event: &Value) -> bool {
    event["additionalEventData"][audit_event::ABANDONED_DETAIL] == true
}
