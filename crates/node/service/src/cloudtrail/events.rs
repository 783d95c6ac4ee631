//! The representation of audit events in CloudTrail responses.

use api::{Entries, Value, responses};
use audit::{Gap, LocatedRecord, Page, RecordPosition, Resource, cloudtrail};
use types::{Timestamp, limits};

/// The maximum number of gaps in a response.
const MAX_GAPS: usize = 100;

pub(crate) struct Events {
    pub(super) events: Vec<Event>,
    pub(super) next_token: Option<String>,
}

/// A page of SearchEvents.
pub(crate) struct SearchedEvents {
    pub(crate) page: Events,
    /// The time at which the next page starts.
    pub(super) reached: Option<Timestamp>,
    pub(super) covered_days: u64,
    pub(super) gaps: Vec<TrailGap>,
    pub(super) resolved_keys: Vec<String>,
}

pub(super) struct TrailGap {
    gap: Gap,
    description: String,
}

impl TrailGap {
    /// Returns the newest gaps.
    pub(super) fn list(mut gaps: Vec<Gap>) -> Vec<Self> {
        gaps.sort_by_key(|gap| std::cmp::Reverse(*gap.period.end()));
        gaps.into_iter().take(MAX_GAPS).map(|gap| Self { description: gap.to_string(), gap }).collect()
    }
}

/// An event and its full record.
pub(super) struct Event {
    pub(super) located: LocatedRecord,
    source: String,
    json: String,
}

/// Serializes as many of a page's events as fit in a response. Also returns the position to resume from, if more
/// remain.
pub(super) fn fit_page(page: Page) -> (Vec<Event>, Option<RecordPosition>) {
    let mut events = Vec::new();
    let mut bytes = 0;
    let mut last = None;
    for located in page.records {
        let json = cloudtrail(&located);
        bytes += json.len();
        if bytes > limits::EVENTS_BYTES && last.is_some() {
            return (events, last);
        }
        last = Some(located.position);
        events.push(Event { source: located.record.source(), located, json });
    }
    (events, page.next)
}

/// Truncates a timestamp to whole seconds, the precision of the event's JSON.
const fn in_seconds(moment: Timestamp) -> Timestamp {
    Timestamp::from_millis(moment.as_millis() / 1_000 * 1_000)
}

/// A resource that an event refers to.
struct EventResource<'a>(&'a Resource);

responses! {
    Events: |page| {
        "Events": page.events,
        "NextToken": page.next_token,
    }
    SearchedEvents: |searched| {
        "Events": searched.page.events,
        "NextToken": searched.page.next_token,
        "ReachedTime": searched.reached,
        "CoveredDays": searched.covered_days,
        "Incomplete": (!searched.gaps.is_empty()).then_some(true),
        "Gaps": searched.gaps,
        "ResolvedKeys": searched.resolved_keys,
    }
    TrailGap: |listed| {
        "Node": listed.gap.node,
        "StartTime": *listed.gap.period.start(),
        "EndTime": *listed.gap.period.end(),
        "Cause": listed.gap.cause.name(),
        "Description": listed.description,
    }
    Event: |event| {
        "EventId": event.located.event_id,
        "EventName": event.located.record.name(),
        "ReadOnly": if event.located.record.read_only { "true" } else { "false" },
        "AccessKeyId": event.located.record.actor.access_key,
        "EventTime": in_seconds(event.located.position.time),
        "EventSource": event.source,
        "Username": event.located.record.actor.name,
        "Resources": Entries(&event.located.record.resources, |object, to| to(Value::Object(&EventResource(object)))),
        "CloudTrailEvent": event.json,
    }
    EventResource<'_>: |object| {
        "ResourceType": object.0.kind,
        "ResourceName": object.0.arn,
    }
}
