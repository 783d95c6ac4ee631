//! `conclave audit`, and the audit trail queries behind the secret access reports.

pub(crate) mod args;
mod filter;
mod verify;

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::time::{Duration, SystemTime};

use client::Client;
use client::audit::{Event, SearchEventsRequest};
use proto::{from_wire_time, to_wire_time};
use serde_json::{Value, json};
use types::Timestamp;

use self::args::{AuditCommand, EventArgs};
use self::filter::{Filter, mixes_subjects};
use super::{block_on, connect};
use crate::OpenBarrier;
use crate::output::{Output, Table, stdio, warn};

/// Events per page.
const PAGE_SIZE: i32 = 1_000;
/// Name of the audit event that is recorded for each search.
const SEARCH_EVENT: &str = "SearchEvents";
/// Interval between polls for new events.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum expected delay before an event appears, due to clock skew between nodes and in-flight requests.
const MAX_LATENESS: Duration = Duration::from_secs(5);

/// Maximum age of the events that the server can search.
const MAX_SEARCH_AGE: Duration = Duration::from_hours(90 * 24);

pub(crate) fn run(command: AuditCommand, output: Output, open: OpenBarrier) -> anyhow::Result<()> {
    block_on(async move {
        match command {
            AuditCommand::Lookup { events, max_items, connection } => {
                let (found, truncated) = Box::pin(lookup(&connect(&connection)?, &events, max_items)).await?;
                if found.is_empty() && !truncated && output != Output::Json {
                    let scope = if events.all_accounts { "any account" } else { "this account" };
                    warn(&format!("no matching events in {scope}. Names are case-sensitive"));
                }
                if truncated {
                    warn(&format!("stopped after the newest {max_items} events. Raise --max-items to see older ones"));
                }
                warn_if_too_old(events.since);
                let all_accounts = events.all_accounts;
                let records: Vec<Value> = found.iter().map(record_fields).collect();
                if mixes_subjects(&events, &records) {
                    warn(
                        "these events belong to more than one identity, because callers can choose their session \
                         names. To select one person or workload, use --provider and --subject",
                    );
                }
                output.print_table(
                    &json!({ "events": records, "truncated": truncated }),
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

/// Returns the newest matching events, and whether there may be more.
async fn lookup(client: &Client, args: &EventArgs, max: usize) -> anyhow::Result<(Vec<Event>, bool)> {
    let (mut found, now) = (Vec::new(), SystemTime::now());
    let mut truncated = visit_events(client, &Filter::new(args, now), max, |event| found.push(event)).await?;
    // Requests and denials may name a secret by its ARN without the random suffix.
    let partial = args.resource.as_deref().and_then(|arn| Some((arn, arn.split_once(":secret:")?.1)));
    if let Some((arn, name)) = partial.filter(|_| found.is_empty()) {
        let by_name = Filter::new(&EventArgs { resource: Some(name.to_owned()), ..args.clone() }, now);
        truncated = visit_events(client, &by_name, max, |event| found.push(event)).await?;
        found.retain(|event| event.cloud_trail_event.contains(arn));
    }
    Ok((found, truncated))
}

/// Visits all matching events, newest first, buffering at most one page.
pub(super) async fn for_each_event(client: &Client, args: &EventArgs, take: impl FnMut(Event)) -> anyhow::Result<()> {
    visit_events(client, &Filter::new(args, SystemTime::now()), usize::MAX, take).await.map(drop)
}

/// Warns if the trail cannot cover the whole period of a report. Returns true if it can.
pub(super) async fn check_coverage(client: &Client, since: Duration) -> anyhow::Result<bool> {
    let mut is_complete = !warn_if_too_old(Some(since));
    for (event, cause) in [
        ("AuditEviction", "the audit trail was full and has evicted records of this account"),
        ("AuditGap", "a restore has left a gap in the audit trail"),
    ] {
        let args = EventArgs { event: Some(event.to_owned()), since: Some(since), ..EventArgs::default() };
        let mut has_happened = false;
        visit_events(client, &Filter::new(&args, SystemTime::now()), 1, |_| has_happened = true).await?;
        if has_happened {
            warn(&format!("{cause}, so this result may be incomplete"));
            is_complete = false;
        }
    }
    Ok(is_complete)
}

/// Warns and returns true if `since` exceeds the searchable period.
fn warn_if_too_old(since: Option<Duration>) -> bool {
    let is_too_old = since.is_some_and(|since| since > MAX_SEARCH_AGE);
    if is_too_old {
        warn("only the last 90 days can be searched, so older events are missing from this result");
    }
    is_too_old
}

/// Visits up to `max` events. Returns true if it stopped before the end of the search.
async fn visit_events(
    client: &Client,
    filter: &Filter,
    max: usize,
    mut take: impl FnMut(Event),
) -> anyhow::Result<bool> {
    let (mut request, mut left) = (filter.request.clone(), max);
    while left > 0 {
        let wanted = if filter.is_exact() { i32::try_from(left).unwrap_or(PAGE_SIZE) } else { PAGE_SIZE };
        request.max_results = Some(wanted.min(PAGE_SIZE));
        let page = client.audit().search_events(request.clone()).await?;
        for event in page.events.into_iter().filter(|event| filter.matches(event)) {
            let Some(fewer) = left.checked_sub(1) else { return Ok(true) };
            left = fewer;
            take(event);
        }
        request.next_token = page.next_token;
        if request.next_token.is_none() {
            return Ok(false);
        }
    }
    Ok(true)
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
    let mut filter = Filter::new(&args, SystemTime::now());
    warn_if_too_old(args.since);
    let mut printed = BTreeSet::new();
    let since = args.since.unwrap_or_default();
    let mut from = newest(client, args.all_accounts).await?.map(|newest| before(newest, since));
    // Without `--since`, the first poll returns only past events, which are not printed.
    let mut is_new = args.since.is_some();
    loop {
        let newest = newest(client, args.all_accounts).await?;
        filter.request.start_time = from.map(to_wire_time);
        let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
        visit_events(client, &filter, usize::MAX, |event| found.push(event)).await?;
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
