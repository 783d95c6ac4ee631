//! `conclave audit tail`.

use std::collections::BTreeSet;
use std::io::Write;
use std::time::Duration;

use client::Client;
use client::audit::SearchEventsRequest;
use proto::{from_wire_time, to_wire_time};
use types::Timestamp;

use super::args::EventArgs;
use super::coverage::Coverage;
use super::filter::search_request;
use super::hints::Hints;
use super::search::{Pages, before, cells, record_fields};
use super::sessions::Sessions;
use crate::output::{Output, stdio};
use crate::period;

/// Name of the audit event that is recorded for each search.
const SEARCH_EVENT: &str = "SearchEvents";
/// Interval between polls for new events.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum expected delay before an event appears, due to clock skew between nodes and in-flight requests.
const MAX_LATENESS: Duration = Duration::from_secs(5);

/// Prints events in chronological order as they arrive. Events from different nodes can arrive slightly late, so each
/// poll re-reads the last few seconds.
///
/// Uses event timestamps rather than the local clock. If the local clock were ahead, no event would appear new.
pub(super) async fn run(client: &Client, args: &EventArgs, output: Output) -> anyhow::Result<()> {
    let mut unchecked_age = args.since.map(|since| since.age(period::now()));
    let mut coverage = Coverage::default();
    let mut sessions = Sessions::new(client, args);
    let mut hints = Hints::new(args);
    let mut printed = BTreeSet::new();
    let mut from =
        newest(client, args.all_accounts).await?.map(|newest| args.since.map_or(newest, |since| since.start(newest)));
    // Without `--since`, the first poll returns only past events, which are not printed.
    let mut is_new = args.since.is_some();
    loop {
        let newest = newest(client, args.all_accounts).await?;
        let mut request =
            SearchEventsRequest { start_time: from.map(to_wire_time), ..search_request(args, period::now()) };
        sessions.add_to(&mut request, &mut coverage).await?;
        let mut pages = Pages::new(client, request, usize::MAX);
        let mut found = Vec::new();
        while let Some(page) = pages.next(&mut coverage).await? {
            hints.announce_keys(&page.resolved_keys);
            found.extend(page.events);
        }
        coverage.report(unchecked_age.take());
        let mut seen = BTreeSet::new();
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
                Output::Text | Output::Table | Output::Csv => {
                    stdio::write_fields(&mut out, &cells(event, &record_fields(event), args.all_accounts))?;
                }
            }
        }
        out.flush()?;
        drop(out);
        printed = seen;
        is_new = true;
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
