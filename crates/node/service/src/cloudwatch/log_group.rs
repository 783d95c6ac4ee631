//! Exposes the audit trail as a CloudWatch Logs log group. Its single stream contains the records of the caller's
//! account and region.

use std::time::{Duration, Instant};

use ::cloudwatch::{OverBudget, Pattern, Text};
use api::logs::{DescribeLogGroupsInput, DescribeLogStreamsInput, FilterLogEventsInput};
use api::responses;
use audit::{LocatedRecord, Page, RecordPosition, Search};
use types::{ApiError, Namespace, Steps, Timestamp, limits};

use super::targets::{LOG_GROUP, ResourceRequest, Subject};
use super::validate::{invalid, over_budget, page_size};
use super::workers::offload;
use crate::cloudtrail::search_trail;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Read, RequestContext};

/// Maximum number of records per audit trail search.
const WINDOW_RECORDS: usize = 1_000;
/// Time allowed for other nodes' records to arrive. Newer records are hidden, so that a client tailing the log misses
/// none.
const ARRIVAL_MS: u64 = 1_000;
/// Time after which a partial page is returned.
const PAGE_TIME: Duration = Duration::from_secs(1);
/// How far back events can be searched, as in `LookupEvents`.
const DAYS: u64 = 90;

use_case! {
    DescribeLogGroups(DescribeLogGroupsInput => GroupsQuery) -> Groups = groups_query;
    DescribeLogStreams(DescribeLogStreamsInput => ResourceRequest<bool>) -> Streams = streams_query;
    /// Returns the records that match a pattern, oldest first.
    FilterLogEvents(FilterLogEventsInput => ResourceRequest<EventsQuery>) -> Events = events_query;
}

/// A log group query, reduced to whether it matches the only group.
pub(crate) struct GroupsQuery(bool);

no_resource!(GroupsQuery);

fn groups_query(input: DescribeLogGroupsInput, _: &Namespace) -> Result<GroupsQuery, ApiError> {
    let has_start = input.log_group_name_prefix.is_none_or(|start| LOG_GROUP.starts_with(&start));
    Ok(GroupsQuery(has_start && input.log_group_name_pattern.is_none_or(|part| LOG_GROUP.contains(&part))))
}

impl Read for DescribeLogGroups {
    async fn act(query: Authorized<'_, GroupsQuery>, ctx: &RequestContext<'_>) -> Result<Groups, ApiError> {
        let filters = ctx.state().monitoring().filters_from(&ctx.namespace, "").count();
        let group = Group { arn: Subject::log_group(&ctx.namespace, LOG_GROUP).arn, created: created(ctx), filters };
        Ok(Groups(Vec::from_iter(query.0.then_some(group))))
    }
}

/// Returns the creation time of the cluster's default key, which serves as the cluster's creation time.
fn created(ctx: &RequestContext<'_>) -> u64 {
    let key = ctx.state().cluster().and_then(|cluster| ctx.state().encryption_key(&cluster.default_key));
    key.map_or(0, |key| key.created.as_millis())
}

/// Resolves a log group name or ARN.
pub(super) fn group(given: Option<String>, home: &Namespace) -> Result<Subject, ApiError> {
    let mut constraints = Constraints::default();
    let given = constraints.required("logGroupName", given, 1..=2_048);
    constraints.finish()?;
    let name =
        given.strip_prefix(&Subject::log_group(home, "").arn).map_or(&*given, |name| name.trim_end_matches(":*"));
    Ok(Subject::log_group(home, name))
}

pub(super) fn pattern(text: &str) -> Result<Pattern, ApiError> {
    let mut constraints = Constraints::default();
    constraints.text("filterPattern", Some(text.to_owned()), 0..=1_024);
    constraints.finish()?;
    Pattern::parse(text).map_err(invalid)
}

/// Returns the stream name in CloudTrail's format.
fn stream_of(home: &Namespace) -> String {
    format!("{}_CloudTrail_{}", home.account, home.region)
}

fn streams_query(input: DescribeLogStreamsInput, home: &Namespace) -> Result<ResourceRequest<bool>, ApiError> {
    let is_found = input.log_stream_name_prefix.is_none_or(|start| stream_of(home).starts_with(&start));
    Ok(group(input.log_group_name.or(input.log_group_identifier), home)?.with(is_found))
}

impl Read for DescribeLogStreams {
    async fn act(
        request: Authorized<'_, ResourceRequest<bool>>,
        ctx: &RequestContext<'_>,
    ) -> Result<Streams, ApiError> {
        request.subject.check_log_group_exists()?;
        let name = stream_of(&ctx.namespace);
        let stream = Stream { arn: format!("{}:log-stream:{name}", request.subject.arn), name, created: created(ctx) };
        Ok(Streams(Vec::from_iter(request.params.then_some(stream))))
    }
}

#[derive(Clone)]
pub(crate) struct EventsQuery {
    has_stream: bool,
    /// Inclusive time range, in milliseconds.
    from: u64,
    until: u64,
    /// Position of the last record examined by earlier pages.
    after: Option<RecordPosition>,
    pattern: Pattern,
    size: usize,
}

fn events_query(input: FilterLogEventsInput, home: &Namespace) -> Result<ResourceRequest<EventsQuery>, ApiError> {
    let mut constraints = Constraints::default();
    let stream = stream_of(home);
    let mut time = |path: &str, given| constraints.number(path, given, 0..=i64::MAX).map(i64::unsigned_abs);
    let from = time("startTime", input.start_time);
    let until = time("endTime", input.end_time);
    let size = page_size(&mut constraints, "limit", input.limit, 10_000);
    constraints.finish()?;
    let opened = |token: String| {
        let numbers: Option<Vec<u64>> = token.split('-').map(|number| number.parse().ok()).collect();
        match numbers.as_deref() {
            Some(&[time, node, sequence]) => Ok(RecordPosition { time: Timestamp::from_millis(time), node, sequence }),
            _ => Err(invalid("The specified nextToken is invalid.")),
        }
    };
    let query = EventsQuery {
        has_stream: input.log_stream_names.is_none_or(|names| names.is_empty() || names.contains(&stream))
            && input.log_stream_name_prefix.is_none_or(|start| stream.starts_with(&start)),
        from: from.unwrap_or(0),
        until: until.unwrap_or(u64::MAX),
        after: input.next_token.map(opened).transpose()?,
        pattern: pattern(&input.filter_pattern.unwrap_or_default())?,
        size,
    };
    Ok(group(input.log_group_name.or(input.log_group_identifier), home)?.with(query))
}

impl Read for FilterLogEvents {
    async fn act(
        request: Authorized<'_, ResourceRequest<EventsQuery>>,
        ctx: &RequestContext<'_>,
    ) -> Result<Events, ApiError> {
        request.subject.check_log_group_exists()?;
        let query = &request.params;
        let now = ctx.now.as_millis();
        let began = Instant::now();
        let earliest = now.saturating_sub(DAYS * 24 * 60 * 60 * 1_000).max(query.from);
        let from = query.after.map_or(earliest, |after| after.time.as_millis().max(earliest));
        let end = query.until.min(now.saturating_sub(ARRIVAL_MS));
        let mut windows = Windows { from, end, crowded: None };
        let mut scan =
            Scan { query: query.clone(), stream: stream_of(&ctx.namespace), events: Vec::new(), bytes: 0, last: None };
        while query.has_stream && windows.from <= end {
            let (records, through) = windows.next(ctx).await?;
            let scanned = offload(ctx, move |steps| (scan.add(&records, steps), scan));
            let is_full;
            (is_full, scan) = scanned.await?;
            match (is_full, scan.last) {
                // An exhausted budget ends the page, and the next request continues from there.
                (Ok(true) | Err(OverBudget), Some(last)) => return Ok(scan.page_until(last)),
                (Err(error), None) => return Err(over_budget(error)),
                (Ok(_), _) => {}
            }
            if through < end && began.elapsed() >= PAGE_TIME {
                let time = Timestamp::from_millis(through);
                return Ok(scan.page_until(RecordPosition { time, node: u64::MAX, sequence: u64::MAX }));
            }
        }
        Ok(Events { events: scan.events, next_token: None })
    }
}

/// A page of events under construction.
struct Scan {
    query: EventsQuery,
    stream: String,
    events: Vec<Event>,
    bytes: usize,
    /// Position of the last record examined.
    last: Option<RecordPosition>,
}

impl Scan {
    /// Adds the matches among `records`, which are ordered newest first. Returns whether the page is full.
    fn add(&mut self, records: &[LocatedRecord], steps: &Steps) -> Result<bool, OverBudget> {
        let after = self.query.after;
        for located in records.iter().rev().filter(|located| after.is_none_or(|after| located.position > after)) {
            let text = Text::from_record(located);
            if self.query.pattern.matches(&text, steps)? {
                self.bytes += text.as_str().len();
                let id = located.event_id.clone();
                let at = located.position.time.as_millis();
                let message = text.as_str().to_owned();
                self.events.push(Event { stream: self.stream.clone(), id, at, message });
            }
            self.last = Some(located.position);
            if self.events.len() >= self.query.size || self.bytes >= limits::EVENTS_BYTES {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn page_until(self, RecordPosition { time, node, sequence }: RecordPosition) -> Events {
        Events { events: self.events, next_token: Some(format!("{}-{node}-{sequence}", time.as_millis())) }
    }
}

/// Iterates over the audit trail chronologically. Searches return the newest records first, so each time window is
/// halved until a single search covers it.
struct Windows {
    from: u64,
    end: u64,
    /// An end time known to cover too many records for one search.
    crowded: Option<u64>,
}

impl Windows {
    /// Returns the next window's records, newest first, and the window's last millisecond.
    async fn next(&mut self, ctx: &RequestContext<'_>) -> Result<(Vec<LocatedRecord>, u64), ApiError> {
        loop {
            let crowded = self.crowded.filter(|crowded| *crowded >= self.from);
            let until = crowded.map_or(self.end, |crowded| self.from.midpoint(crowded));
            let mut page = find(ctx, self.from, until, None).await?;
            if page.next.is_some() && until > self.from {
                self.crowded = Some(page.records.last().map_or(until, |oldest| oldest.position.time.as_millis()));
                continue;
            }
            // A one-millisecond window cannot be halved, so paginate through it.
            while let Some(before) = page.next {
                let more = find(ctx, self.from, until, Some(before)).await?;
                page.records.extend(more.records);
                page.next = more.next;
            }
            self.from = until + 1;
            return Ok((page.records, until));
        }
    }
}

async fn find(
    ctx: &RequestContext<'_>,
    from: u64,
    until: u64,
    before: Option<RecordPosition>,
) -> Result<Page, ApiError> {
    let search = Search {
        account: Some(ctx.namespace.account),
        region: Some(ctx.namespace.region.as_str().to_owned()),
        attributes: Vec::new(),
        from: Timestamp::from_millis(from),
        until: Timestamp::from_millis(until),
        before,
        limit: WINDOW_RECORDS,
    };
    Ok(search_trail(&search, ctx).await?.0)
}

pub(crate) struct Groups(Vec<Group>);

struct Group {
    arn: String,
    created: u64,
    filters: usize,
}

pub(crate) struct Streams(Vec<Stream>);

struct Stream {
    name: String,
    arn: String,
    created: u64,
}

pub(crate) struct Events {
    events: Vec<Event>,
    next_token: Option<String>,
}

struct Event {
    stream: String,
    id: String,
    at: u64,
    message: String,
}

responses! {
    Groups: |groups| {
        "logGroups": groups.0,
    }
    Group: |group| {
        "logGroupName": LOG_GROUP,
        "creationTime": group.created,
        "metricFilterCount": group.filters,
        "arn": format!("{}:*", group.arn),
        "logGroupArn": group.arn,
    }
    Streams: |streams| {
        "logStreams": streams.0,
    }
    Stream: |stream| {
        "logStreamName": stream.name,
        "creationTime": stream.created,
        "arn": stream.arn,
    }
    Events: |page| {
        "events": page.events,
        "nextToken": page.next_token,
    }
    Event: |event| {
        "logStreamName": event.stream,
        "timestamp": event.at,
        "message": event.message,
        "ingestionTime": event.at,
        "eventId": event.id,
    }
}
