//! `conclave audit`, and questions about the use of secrets that the audit trail answers.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::time::{Duration, SystemTime};

use client::Client;
use client::audit::{Event, LookupAttribute, SearchEventsRequest};
use proto::{from_wire_time, to_wire_time};
use serde_json::{Value, json};
use types::Timestamp;

use super::{block_on, connect, trail};
use crate::OpenBarrier;
use crate::arguments::{AuditCommand, EventArgs};
use crate::output::{Output, Table};
use crate::stdio;

/// Events of a page.
const PAGE: i32 = 1_000;
/// Event of a look for events.
const LOOK: &str = "SearchEvents";
/// Pause between two looks for new events.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Time by which the clocks of the nodes, and the events of a request under way, may be late.
const LATE: Duration = Duration::from_secs(5);

/// Runs a command on the audit trail.
pub(crate) fn run(command: AuditCommand, output: Output, open: OpenBarrier) -> anyhow::Result<()> {
    block_on(async move {
        match command {
            AuditCommand::Lookup { events, max_items, connection } => {
                let found = find(&connect(&connection)?, &events, max_items).await?;
                let records: Vec<Value> = found.iter().map(members).collect();
                output.print_table(
                    &json!({ "events": records }),
                    || {
                        let headings = ["TIME", "WHO", "EVENT", "OBJECT", "ERROR"];
                        Table::new(headings).with(found.iter().map(cells))
                    },
                    |out| found.iter().try_for_each(|event| write_line(out, event)),
                )
            }
            AuditCommand::Tail { events, connection } => Box::pin(tail(&connect(&connection)?, events, output)).await,
            AuditCommand::Proof(command) => Box::pin(trail::run(command, output, open)).await,
        }
    })
}

/// Finds the newest events that fit, at most so many.
async fn find(client: &Client, asked: &EventArgs, most: usize) -> anyhow::Result<Vec<Event>> {
    let mut found = Vec::new();
    each(client, asked, most, |event| found.push(event)).await?;
    Ok(found)
}

/// Takes the newest events that fit one by one, at most so many. No more than a page of them is held.
pub(super) async fn each(
    client: &Client,
    asked: &EventArgs,
    most: usize,
    take: impl FnMut(Event),
) -> anyhow::Result<()> {
    each_of(client, request(asked, SystemTime::now()), most, take).await
}

async fn each_of(
    client: &Client,
    mut request: SearchEventsRequest,
    most: usize,
    mut take: impl FnMut(Event),
) -> anyhow::Result<()> {
    let mut left = most;
    while left > 0 {
        request.max_results = Some(i32::try_from(left).unwrap_or(PAGE).min(PAGE));
        let page = client.audit().search_events(request.clone()).await?;
        left = left.saturating_sub(page.events.len());
        page.events.into_iter().for_each(&mut take);
        request.next_token = page.next_token;
        if request.next_token.is_none() {
            break;
        }
    }
    Ok(())
}

fn request(asked: &EventArgs, now: SystemTime) -> SearchEventsRequest {
    let source = asked.service.as_ref().map(|service| match service.as_str() {
        "conclave" => "conclave.internal".to_owned(),
        service => format!("{}.amazonaws.com", service.trim_end_matches(".amazonaws.com")),
    });
    let attributes = [
        ("EventName", &asked.event),
        ("Username", &asked.user),
        ("ResourceName", &asked.resource),
        ("AccessKeyId", &asked.access_key),
        ("EventSource", &source),
    ];
    let attribute = |(key, value): (&str, &Option<String>)| {
        Some(LookupAttribute { attribute_key: key.to_owned(), attribute_value: value.clone()? })
    };
    SearchEventsRequest {
        lookup_attributes: attributes.into_iter().filter_map(attribute).collect(),
        start_time: asked.since.and_then(|age| now.checked_sub(age)).map(|from| to_wire_time(moment(from))),
        error_code: asked.error.clone(),
        all_accounts: asked.all_accounts,
        ..SearchEventsRequest::default()
    }
}

fn moment(at: SystemTime) -> Timestamp {
    let since = at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Timestamp::from_millis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// Prints events in the order in which they happen. Events of different nodes may come a little late, so the last
/// seconds are looked at again.
///
/// Times are those of the events. The clock of this machine may be ahead, and no event would be new by it.
async fn tail(client: &Client, asked: EventArgs, output: Output) -> anyhow::Result<()> {
    let mut request = request(&asked, SystemTime::now());
    let mut printed = BTreeSet::new();
    let since = asked.since.unwrap_or_default();
    let mut from = newest(client, asked.all_accounts).await?.map(|newest| before(newest, since));
    // Without an age, the events of the first look are old.
    let mut is_new = asked.since.is_some();
    loop {
        let newest = newest(client, asked.all_accounts).await?;
        request.start_time = from.map(to_wire_time);
        let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
        each_of(client, request.clone(), usize::MAX, |event| found.push(event)).await?;
        let mut out = stdio::stdout();
        for event in found.iter().rev() {
            seen.insert(event.event_id.clone());
            // The looks of this command are events too.
            let is_look = asked.event.is_none() && event.event_name == LOOK;
            if !is_new || printed.contains(&event.event_id) || is_look {
                continue;
            }
            match output {
                Output::Json => writeln!(out, "{}", event.cloud_trail_event)?,
                Output::Text | Output::Table | Output::Csv => write_line(&mut out, event)?,
            }
        }
        out.flush()?;
        drop(out);
        (printed, is_new) = (seen, true);
        from = from.max(newest.map(|newest| before(newest, LATE)));
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Time of the newest event, by the clock of the node that has it. A look is an event itself, so that the next one finds
/// a new event.
async fn newest(client: &Client, all_accounts: bool) -> anyhow::Result<Option<Timestamp>> {
    let request = SearchEventsRequest { max_results: Some(1), all_accounts, ..SearchEventsRequest::default() };
    let page = client.audit().search_events(request).await?;
    Ok(page.events.first().and_then(|event| from_wire_time(event.event_time.as_ref()?)))
}

/// The moment that is so long before another one.
fn before(moment: Timestamp, age: Duration) -> Timestamp {
    Timestamp::from_millis(moment.as_millis().saturating_sub(u64::try_from(age.as_millis()).unwrap_or(u64::MAX)))
}

/// The members of an event's record.
pub(super) fn members(event: &Event) -> Value {
    serde_json::from_str(&event.cloud_trail_event).unwrap_or_default()
}

/// The caller as people know it: its name, or else its access key, its certificate or its address.
pub(super) fn who(event: &Event, members: &Value) -> String {
    let given = [
        event.username.as_deref(),
        event.access_key_id.as_deref(),
        members["additionalEventData"]["certificate"].as_str(),
        members["userIdentity"]["principalId"].as_str(),
        members["userIdentity"]["invokedBy"].as_str(),
        members["sourceIPAddress"].as_str(),
    ];
    given.into_iter().flatten().find(|name| !name.is_empty()).unwrap_or("-").to_owned()
}

/// Time, caller, event, object and error.
fn cells(event: &Event) -> [String; 5] {
    let members = members(event);
    let time = members["eventTime"].as_str().unwrap_or_default().to_owned();
    let object = event.resources.first().map_or("-", |object| object.resource_name.as_str());
    let object = members["requestParameters"]["secretId"].as_str().unwrap_or(object);
    let error = members["errorCode"].as_str().unwrap_or("-").to_owned();
    [time, who(event, &members), event.event_name.clone(), object.to_owned(), error]
}

fn write_line(out: &mut dyn Write, event: &Event) -> io::Result<()> {
    stdio::write_fields(out, &cells(event))
}
