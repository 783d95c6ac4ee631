//! `conclave audit`, and the audit trail queries behind the secret access reports.

pub(crate) mod args;
mod filter;
mod hints;
mod verify;

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::time::{Duration, Instant, SystemTime};

use client::Client;
use client::audit::{Event, SearchEventsRequest};
use proto::{from_wire_time, to_wire_time};
use serde_json::{Value, json};
use types::Timestamp;
use types::format::counted;

use self::args::{AuditCommand, EventArgs};
use self::filter::search_request;
use super::{block_on, connect};
use crate::OpenBarrier;
use crate::output::format::format_timestamp;
use crate::output::{Output, Table, note, stdio, warn};
use crate::period::{self, AgeOrTime};

/// Events per page.
const PAGE_SIZE: i32 = 1_000;
/// Name of the audit event that is recorded for each search.
const SEARCH_EVENT: &str = "SearchEvents";
/// Interval between polls for new events.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum expected delay before an event appears, due to clock skew between nodes and in-flight requests.
const MAX_LATENESS: Duration = Duration::from_secs(5);

/// Interval between progress reports.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);
/// The period that a node searches if it does not report one.
const OLD_NODE_DAYS: u64 = 90;
/// The events that mark a loss of records, with their descriptions.
const EVICTION: (&str, &str) = ("AuditEviction", "the audit trail was full and has evicted records of this account");
const GAP: (&str, &str) = ("AuditGap", "a restore has left a gap in the audit trail");

pub(crate) fn run(command: AuditCommand, output: Output, open: OpenBarrier) -> anyhow::Result<()> {
    block_on(async move {
        match command {
            AuditCommand::Lookup { events, until, max_items, connection } => {
                period::announce(events.since, until)?;
                let client = connect(&connection)?;
                let (found, extent) = Box::pin(lookup(&client, &events, until, max_items)).await?;
                let truncated = extent.is_truncated;
                if found.is_empty() && !truncated && output != Output::Json {
                    let scope = if events.all_accounts { "any account" } else { "this account" };
                    warn(&format!("no matching events in {scope}. Names are case-sensitive"));
                }
                if truncated {
                    warn(&format!("stopped after the newest {max_items} events. Raise --max-items to see older ones"));
                }
                let complete = extent.check(events.since.or(until))
                    && !truncated
                    && !Box::pin(warn_about(&client, EVICTION, events.since)).await?;
                let all_accounts = events.all_accounts;
                let records: Vec<Value> = found.iter().map(record_fields).collect();
                hints::print(&events, &records, truncated);
                output.print_table(
                    &json!({ "events": records, "truncated": truncated, "complete": complete }),
                    || {
                        let headings = ["TIME", "WHO", "EVENT", "OBJECT", "ERROR"];
                        Table::new(headings).with(found.iter().map(|event| cells(event, all_accounts)))
                    },
                    |out| found.iter().try_for_each(|event| write_line(out, event, all_accounts)),
                )
            }
            AuditCommand::Tail { events, connection } => Box::pin(tail(&connect(&connection)?, events, output)).await,
            AuditCommand::Proof(command) => Box::pin(verify::run(command, output, open)).await,
        }
    })
}

/// Returns the newest matching events that are older than `until`.
async fn lookup(
    client: &Client,
    args: &EventArgs,
    until: Option<AgeOrTime>,
    max: usize,
) -> anyhow::Result<(Vec<Event>, Extent)> {
    let (mut found, now) = (Vec::new(), SystemTime::now());
    let end_time = until.map(|until| to_wire_time(until.end(to_timestamp(now))));
    let request = |args: &EventArgs| SearchEventsRequest { end_time, ..search_request(args, now) };
    let mut extent = visit_events(client, request(args), max, |event| found.push(event)).await?;
    // Requests and denials may name a secret by its ARN without the random suffix.
    let partial = args.resource.as_deref().and_then(|arn| Some((arn, arn.split_once(":secret:")?.1)));
    if let Some((arn, name)) = partial.filter(|_| found.is_empty()) {
        let by_name = request(&EventArgs { resource: Some(name.to_owned()), ..args.clone() });
        extent = visit_events(client, by_name, max, |event| found.push(event)).await?;
        found.retain(|event| event.cloud_trail_event.contains(arn));
    }
    Ok((found, extent))
}

/// Visits all matching events, newest first, buffering at most one page.
pub(super) async fn for_each_event(
    client: &Client,
    args: &EventArgs,
    take: impl FnMut(Event),
) -> anyhow::Result<Extent> {
    visit_events(client, search_request(args, SystemTime::now()), usize::MAX, take).await
}

/// Warns if the trail cannot cover the whole period of a report that has seen `extent`. Returns true if it can.
pub(super) async fn check_coverage(client: &Client, since: AgeOrTime, extent: Extent) -> anyhow::Result<bool> {
    let has_evictions = warn_about(client, EVICTION, Some(since)).await?;
    let has_gap = warn_about(client, GAP, Some(since)).await?;
    Ok(extent.check(Some(since)) && !has_evictions && !has_gap)
}

/// Warns and returns true if an event that marks a loss of records has occurred in the period.
async fn warn_about(client: &Client, (event, cause): (&str, &str), since: Option<AgeOrTime>) -> anyhow::Result<bool> {
    let args = EventArgs { event: Some(event.to_owned()), since, ..EventArgs::default() };
    let mut has_happened = false;
    visit_events(client, search_request(&args, SystemTime::now()), 1, |_| has_happened = true).await?;
    if has_happened {
        warn(&format!("{cause}, so this result may be incomplete"));
    }
    Ok(has_happened)
}

/// Warns and returns true if `age` exceeds the period that the trail covers.
fn warn_if_too_old(age: Option<Duration>, covered_days: u64) -> bool {
    let is_too_old = age.is_some_and(|age| age.as_secs() > covered_days.saturating_mul(86_400));
    if is_too_old {
        let period = counted(covered_days, "day");
        warn(&format!(
            "the audit trail covers only the last {period}, so older events may be missing from this result"
        ));
    }
    is_too_old
}

/// How much of the trail a search has seen.
#[derive(Clone, Copy)]
pub(super) struct Extent {
    /// True if the search stopped at its limit, so that more events may match.
    is_truncated: bool,
    /// The shortest period that any responding node covers.
    covered_days: u64,
    /// True if a responding node lacks records of the searched period.
    lacks_records: bool,
}

impl Extent {
    pub(super) const WHOLE: Self = Self { is_truncated: false, covered_days: u64::MAX, lacks_records: false };

    /// Returns what both searches have seen.
    pub(super) fn and(self, other: Self) -> Self {
        Self {
            is_truncated: self.is_truncated || other.is_truncated,
            covered_days: self.covered_days.min(other.covered_days),
            lacks_records: self.lacks_records || other.lacks_records,
        }
    }

    /// Warns and returns false if records back to `since` may be missing from the result.
    fn check(self, since: Option<AgeOrTime>) -> bool {
        if self.lacks_records {
            warn(
                "this result may be incomplete, because the node lacks audit records of this period. `conclave audit \
                 verify` shows which",
            );
        }
        let age = since.map(|since| since.age(period::now()));
        !warn_if_too_old(age, self.covered_days) && !self.lacks_records
    }
}

/// Visits up to `max` events, and reports the progress of a long search.
async fn visit_events(
    client: &Client,
    mut request: SearchEventsRequest,
    max: usize,
    mut take: impl FnMut(Event),
) -> anyhow::Result<Extent> {
    let mut extent = Extent { is_truncated: true, ..Extent::WHOLE };
    let mut count = 0;
    let mut reported = Instant::now();
    while extent.is_truncated && count < max {
        request.max_results = Some(i32::try_from(max - count).unwrap_or(PAGE_SIZE).min(PAGE_SIZE));
        let page = client.audit().search_events(request.clone()).await?;
        count += page.events.len();
        page.events.into_iter().for_each(&mut take);
        extent.covered_days = extent.covered_days.min(page.covered_days.unwrap_or(OLD_NODE_DAYS));
        extent.lacks_records |= page.incomplete.unwrap_or_default();
        extent.is_truncated = page.next_token.is_some();
        request.next_token = page.next_token;
        if extent.is_truncated && count < max && reported.elapsed() >= PROGRESS_INTERVAL {
            let reached = page.reached_time.as_ref().and_then(from_wire_time);
            let reached = reached.map(|time| format!(", back to {}", format_timestamp(time))).unwrap_or_default();
            note(&format!("still searching: {} so far{reached}", counted(count, "event")));
            reported = Instant::now();
        }
    }
    Ok(extent)
}

fn to_timestamp(at: SystemTime) -> Timestamp {
    let since = at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Timestamp::from_millis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// Prints events in chronological order as they arrive. Events from different nodes can arrive slightly late, so each
/// poll re-reads the last few seconds.
///
/// Uses event timestamps rather than the local clock. If the local clock were ahead, no event would appear new.
async fn tail(client: &Client, args: EventArgs, output: Output) -> anyhow::Result<()> {
    period::announce(args.since, None)?;
    let mut request = search_request(&args, SystemTime::now());
    let mut unchecked_age = args.since;
    let mut printed = BTreeSet::new();
    let mut from =
        newest(client, args.all_accounts).await?.map(|newest| args.since.map_or(newest, |since| since.start(newest)));
    // Without `--since`, the first poll returns only past events, which are not printed.
    let mut is_new = args.since.is_some();
    loop {
        let newest = newest(client, args.all_accounts).await?;
        request.start_time = from.map(to_wire_time);
        let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
        let extent = visit_events(client, request.clone(), usize::MAX, |event| found.push(event)).await?;
        if let Some(age) = unchecked_age.take() {
            extent.check(Some(age));
        }
        let mut out = stdio::stdout();
        for event in found.iter().rev() {
            seen.insert(event.event_id.clone());
            // Skip the events that polling itself generates.
            let is_look = args.event.is_none() && event.event_name == SEARCH_EVENT;
            if !is_new || printed.contains(&event.event_id) || is_look {
                continue;
            }
            match output {
                Output::Json => writeln!(out, "{}", event.cloud_trail_event)?,
                Output::Text | Output::Table | Output::Csv => write_line(&mut out, event, args.all_accounts)?,
            }
        }
        out.flush()?;
        drop(out);
        (printed, is_new) = (seen, true);
        from = from.max(newest.map(|newest| before(newest, MAX_LATENESS)));
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the time of the newest event, by the clock of the node that recorded it. Each search is itself recorded, so
/// the next call always finds a newer event.
async fn newest(client: &Client, all_accounts: bool) -> anyhow::Result<Option<Timestamp>> {
    let request = SearchEventsRequest { max_results: Some(1), all_accounts, ..SearchEventsRequest::default() };
    let page = client.audit().search_events(request).await?;
    Ok(page.events.first().and_then(|event| from_wire_time(event.event_time.as_ref()?)))
}

fn before(moment: Timestamp, age: Duration) -> Timestamp {
    Timestamp::from_millis(moment.as_millis().saturating_sub(u64::try_from(age.as_millis()).unwrap_or(u64::MAX)))
}

/// Parses an event's JSON record.
pub(super) fn record_fields(event: &Event) -> Value {
    serde_json::from_str(&event.cloud_trail_event).unwrap_or_default()
}

/// Returns the time, caller, event, resource and error columns. Caller names are unique only within an account.
fn cells(event: &Event, with_account: bool) -> [String; 5] {
    let members = record_fields(event);
    let time = members["eventTime"].as_str().unwrap_or_default().to_owned();
    let object = event.resources.first().map_or("-", |object| object.resource_name.as_str());
    let object = members["requestParameters"]["secretId"].as_str().unwrap_or(object);
    let error = members["errorCode"].as_str().unwrap_or("-").to_owned();
    let account = members["userIdentity"]["accountId"].as_str().filter(|_| with_account);
    let name = audit::caller_name(&members);
    let caller = account.map_or_else(|| name.clone(), |account| format!("{account}:{name}"));
    [time, caller, event.event_name.clone(), object.to_owned(), error]
}

fn write_line(out: &mut dyn Write, event: &Event, with_account: bool) -> io::Result<()> {
    stdio::write_fields(out, &cells(event, with_account))
}
