//! CloudTrail's LookupEvents, and SearchEvents, which extends it with combined filters and larger pages.

use std::time::Duration;

use api::audit::{LookupAttributeInput, LookupEventsInput, SearchEventsInput};
use audit::{Attribute, Gap, Page, Search, TrailFuture, Unavailable};
use types::{ApiError, ErrorCode, Namespace, Timestamp};

use super::events::{Events, SearchedEvents, TrailGap, fit_page};
use super::filters::{self, aws_attribute, search_attribute};
use super::token::{binding, decode_token, encode_token};
use crate::pipeline::authorize::{Action, Authorized, also_allowed};
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::{Read, RequestContext};

/// Allowed page sizes for LookupEvents. The maximum is also the default.
const PAGE: std::ops::RangeInclusive<i64> = 1..=50;
/// Allowed page sizes for SearchEvents.
const LARGE_PAGE: std::ops::RangeInclusive<i64> = 1..=1_000;
/// The maximum number of attributes in SearchEvents.
const MAX_ATTRIBUTES: usize = 32;
/// How far back LookupEvents searches. Source: AWS API reference.
const LOOKUP_WINDOW: Duration = Duration::from_hours(90 * 24);
/// The error code filter that matches any error.
const ANY_ERROR: &str = "*";

#[derive(Debug, Default)]
pub(crate) struct EventsRequest {
    attributes: Vec<Attribute>,
    /// The keys and values of the attributes, as they were given.
    given: Vec<(String, String)>,
    from: Option<Timestamp>,
    until: Option<Timestamp>,
    limit: usize,
    next_token: Option<String>,
    in_all_regions: bool,
    of_all_accounts: bool,
    /// Whether the request is for an event category that never has events.
    is_empty: bool,
}

no_resource!(EventsRequest);

use_case! {
    /// Looks up events in the caller's account and region.
    LookupEvents(LookupEventsInput => EventsRequest) -> Events = parse_lookup_events;
}

fn parse_lookup_events(input: LookupEventsInput, _: &Namespace) -> Result<EventsRequest, ApiError> {
    let attributes = input.lookup_attributes.unwrap_or_default();
    if attributes.len() > 1 {
        let text = "You can specify only one lookup attribute.";
        return Err(ApiError::new(ErrorCode::InvalidLookupAttributes, text));
    }
    let is_empty = match input.event_category.as_deref() {
        None => false,
        Some("insight") => true,
        Some(_) => {
            let text = "The only valid event category is insight.";
            return Err(ApiError::new(ErrorCode::InvalidEventCategory, text));
        }
    };
    Ok(EventsRequest {
        limit: limit(input.max_results, &PAGE)?,
        next_token: input.next_token,
        is_empty,
        ..request(attributes, aws_attribute, input.start_time, input.end_time)?
    })
}

use_case! {
    /// Searches events by several attributes, across all regions and, for operators, all accounts.
    SearchEvents(SearchEventsInput => EventsRequest) -> SearchedEvents = parse_search_events, action = LookupEvents;
}

fn parse_search_events(input: SearchEventsInput, _: &Namespace) -> Result<EventsRequest, ApiError> {
    let attributes = input.lookup_attributes.unwrap_or_default();
    if attributes.len() > MAX_ATTRIBUTES {
        let text = format!("You can specify at most {MAX_ATTRIBUTES} lookup attributes.");
        return Err(ApiError::new(ErrorCode::InvalidLookupAttributes, text));
    }
    let mut request = request(attributes, search_attribute, input.start_time, input.end_time)?;
    if let Some(code) = input.error_code {
        request.given.push(("ErrorCode".to_owned(), code.clone()));
        request.attributes.push(Attribute::ErrorCode(Some(code).filter(|code| code != ANY_ERROR)));
    }
    filters::combine_sessions(&mut request.attributes)?;
    Ok(EventsRequest {
        limit: limit(input.max_results, &LARGE_PAGE)?,
        next_token: input.next_token,
        in_all_regions: true,
        of_all_accounts: input.all_accounts.unwrap_or_default(),
        ..request
    })
}

impl Read for LookupEvents {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let window = u64::try_from(LOOKUP_WINDOW.as_millis()).unwrap_or(u64::MAX);
        let earliest = Timestamp::from_millis(ctx.now.as_millis().saturating_sub(window));
        Ok(find(&request, earliest, ctx).await?.page)
    }
}

impl Read for SearchEvents {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        if request.of_all_accounts {
            also_allowed(ctx, Action::DescribeEvents, &*request)?;
        }
        find(&request, Timestamp::ZERO, ctx).await
    }
}

fn request(
    attributes: Vec<LookupAttributeInput>,
    parse: fn(&str, &str) -> Option<Attribute>,
    from: Option<Timestamp>,
    until: Option<Timestamp>,
) -> Result<EventsRequest, ApiError> {
    let unknown = |at: usize| {
        let text =
            format!("Lookup attribute {} has an invalid key or value. A value has 1 to 2,000 characters.", at + 1);
        ApiError::new(ErrorCode::InvalidLookupAttributes, text)
    };
    let pair =
        |it: LookupAttributeInput| (it.attribute_key.unwrap_or_default(), it.attribute_value.unwrap_or_default());
    let given: Vec<_> = attributes.into_iter().map(pair).collect();
    let attributes = given.iter().enumerate().map(|(at, (key, value))| parse(key, value).ok_or_else(|| unknown(at)));
    let attributes = attributes.collect::<Result<Vec<_>, ApiError>>()?;
    if from.zip(until).is_some_and(|(from, until)| from > until) {
        let text = "The start of the time range is after its end.";
        return Err(ApiError::new(ErrorCode::InvalidTimeRange, text));
    }
    Ok(EventsRequest { attributes, given, from, until, ..EventsRequest::default() })
}

fn limit(given: Option<i64>, allowed: &std::ops::RangeInclusive<i64>) -> Result<usize, ApiError> {
    let max = PAGE.end();
    let limit = usize::try_from(given.unwrap_or(*max)).ok();
    limit.filter(|_| given.is_none_or(|given| allowed.contains(&given))).ok_or_else(|| {
        let text = format!("MaxResults must be between {} and {}.", allowed.start(), allowed.end());
        ApiError::new(ErrorCode::InvalidMaxResults, text)
    })
}

/// Returns a page of the events since `earliest`.
async fn find(
    request: &EventsRequest,
    earliest: Timestamp,
    ctx: &RequestContext<'_>,
) -> Result<SearchedEvents, ApiError> {
    let binding =
        binding(ctx, [request.in_all_regions, request.of_all_accounts], [request.from, request.until], &request.given);
    let before = request.next_token.as_deref().map(|token| decode_token(ctx, &binding, token)).transpose()?;
    let mut search = Search {
        account: (!request.of_all_accounts).then_some(ctx.namespace.account),
        region: (!request.in_all_regions).then(|| ctx.namespace.region.as_str().to_owned()),
        attributes: request.attributes.clone(),
        from: request.from.unwrap_or_default().max(earliest),
        until: request.until.map_or(Timestamp::from_millis(u64::MAX), end_of_second),
        before,
        limit: request.limit,
    };
    let resolved_keys = filters::resolve_aliases(&mut search, ctx);
    let (page, gaps) = if request.is_empty { Default::default() } else { search_trail(&search, ctx).await? };
    let (events, next) = fit_page(page);
    let next_token = next.map(|position| encode_token(ctx, &binding, position));
    Ok(SearchedEvents {
        page: Events { events, next_token },
        reached: next.map(|position| position.time),
        covered_days: ctx.recording.trail.covered_days(),
        gaps: TrailGap::list(gaps),
        resolved_keys,
    })
}

/// Returns a page of records, and the gaps in the rest of the searched period.
///
/// # Errors
/// ServiceUnavailable if the trail cannot be read in time, or if this node is still copying that period.
pub(crate) async fn search_trail(search: &Search, ctx: &RequestContext<'_>) -> Result<(Page, Vec<Gap>), ApiError> {
    let trail = &ctx.recording.trail;
    let until = search.before.map_or(search.until, |before| before.time.min(search.until));
    let mut gaps = by_deadline(trail.gaps(search.account, search.from..=until), ctx).await?;
    let mut page = by_deadline(trail.find(search), ctx).await?;
    gaps.append(&mut page.skipped);
    Ok((page, gaps))
}

pub(super) async fn by_deadline<T>(reading: TrailFuture<'_, T>, ctx: &RequestContext<'_>) -> Result<T, ApiError> {
    let read = tokio::time::timeout_at(ctx.deadline.into(), reading).await;
    read.unwrap_or_else(|_| Err(Unavailable("the search took too long".to_owned()))).map_err(|error| unreadable(&error))
}

/// Extends a whole-second end time to the end of that second, because events and most clients show only whole seconds.
fn end_of_second(end: Timestamp) -> Timestamp {
    if end.as_millis().is_multiple_of(1_000) { end.plus(Duration::from_millis(999)) } else { end }
}

fn unreadable(reason: &Unavailable) -> ApiError {
    ApiError::new(ErrorCode::ServiceUnavailable, format!("The audit trail cannot be read: {reason}. Try another node."))
}
