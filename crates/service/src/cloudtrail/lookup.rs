//! CloudTrail's LookupEvents, and SearchEvents, which extends it with combined filters and larger pages.

use std::time::Duration;

use api::audit::{LookupAttributeInput, LookupEventsInput, SearchEventsInput};
use audit::{Attribute, Page, RecordPosition, Search, Unavailable};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use key_service::SealedKind;
use types::{ApiError, ErrorCode, Namespace, Timestamp};

use super::events::{Events, SearchedEvents, fit_page};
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
/// The first byte of the data that a pagination token is bound to. It keeps tokens from other list operations from
/// being valid here.
const BINDING: u8 = 48;
/// The error code filter that matches any error.
const ANY_ERROR: &str = "*";

#[derive(Debug, Default)]
pub(crate) struct EventsRequest {
    attributes: Vec<Attribute>,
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
    let error = input.error_code.map(|code| Attribute::ErrorCode(Some(code).filter(|code| code != ANY_ERROR)));
    request.attributes.extend(error);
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
    parse: fn(&str, String) -> Option<Attribute>,
    from: Option<Timestamp>,
    until: Option<Timestamp>,
) -> Result<EventsRequest, ApiError> {
    let unknown = |at: usize| {
        let text =
            format!("Lookup attribute {} has an invalid key or value. A value has 1 to 2,000 characters.", at + 1);
        ApiError::new(ErrorCode::InvalidLookupAttributes, text)
    };
    let attribute = |given: LookupAttributeInput| {
        let value = given.attribute_value.filter(|value| (1..=2_000).contains(&value.chars().count()))?;
        parse(&given.attribute_key?, value)
    };
    let attributes = attributes.into_iter().enumerate();
    let attributes = attributes.map(|(at, given)| attribute(given).ok_or_else(|| unknown(at)));
    let attributes = attributes.collect::<Result<Vec<_>, ApiError>>()?;
    if from.zip(until).is_some_and(|(from, until)| from > until) {
        let text = "The start of the time range is after its end.";
        return Err(ApiError::new(ErrorCode::InvalidTimeRange, text));
    }
    Ok(EventsRequest { attributes, from, until, ..EventsRequest::default() })
}

/// New filters are attribute keys, because an older node rejects an unknown key but would ignore an unknown field.
fn search_attribute(key: &str, value: String) -> Option<Attribute> {
    match key {
        "Caller" => Some(Attribute::Caller(value)),
        "Subject" => Some(Attribute::Subject(value)),
        "IdentityProvider" => Some(Attribute::IdentityProvider(value)),
        _ => aws_attribute(key, value),
    }
}

fn aws_attribute(key: &str, value: String) -> Option<Attribute> {
    Some(match key {
        "EventId" => Attribute::EventId(value),
        "EventName" => Attribute::EventName(value),
        "ReadOnly" => Attribute::ReadOnly(value.parse().ok()?),
        "Username" => Attribute::Username(value),
        "ResourceType" => Attribute::ResourceType(value),
        "ResourceName" => Attribute::ResourceName(value),
        "EventSource" => Attribute::EventSource(value),
        "AccessKeyId" => Attribute::AccessKeyId(value),
        _ => return None,
    })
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
    let binding = binding(request, ctx);
    let before = request.next_token.as_deref().map(|token| decode_token(ctx, &binding, token)).transpose()?;
    let search = Search {
        account: (!request.of_all_accounts).then_some(ctx.namespace.account),
        region: (!request.in_all_regions).then(|| ctx.namespace.region.as_str().to_owned()),
        attributes: request.attributes.clone(),
        from: request.from.unwrap_or_default().max(earliest),
        until: request.until.map_or(Timestamp::from_millis(u64::MAX), end_of_second),
        before,
        limit: request.limit,
    };
    let (page, is_complete) =
        if request.is_empty { (Page::default(), true) } else { search_trail(&search, ctx).await? };
    let (events, next) = fit_page(page);
    let next_token = next.map(|position| encode_token(ctx, &binding, position));
    Ok(SearchedEvents {
        page: Events { events, next_token },
        reached: next.map(|position| position.time),
        covered_days: ctx.recording.trail.covered_days(),
        is_complete,
    })
}

/// Returns a page of records, and whether this node's copy of the searched period is complete.
///
/// # Errors
/// ServiceUnavailable if the trail cannot be read in time, or if this node is still copying that period.
pub(crate) async fn search_trail(search: &Search, ctx: &RequestContext<'_>) -> Result<(Page, bool), ApiError> {
    let trail = &ctx.recording.trail;
    let until = search.before.map_or(search.until, |before| before.time.min(search.until));
    let searching = async {
        let is_complete = trail.covers(search.from..=until).await?;
        Ok((trail.find(search).await?, is_complete))
    };
    let found = tokio::time::timeout_at(ctx.deadline.into(), searching).await;
    found
        .unwrap_or_else(|_| Err(Unavailable("the search took too long".to_owned())))
        .map_err(|error| unreadable(&error))
}

/// Extends a whole-second end time to the end of that second, because events and most clients show only whole seconds.
fn end_of_second(end: Timestamp) -> Timestamp {
    if end.as_millis().is_multiple_of(1_000) { end.plus(Duration::from_millis(999)) } else { end }
}

fn unreadable(reason: &Unavailable) -> ApiError {
    ApiError::new(ErrorCode::ServiceUnavailable, format!("The audit trail cannot be read: {reason}. Try another node."))
}

/// Returns the search parameters that pagination tokens are bound to. The page size is excluded, so it may change
/// between pages.
fn binding(request: &EventsRequest, ctx: &RequestContext<'_>) -> Vec<u8> {
    let EventsRequest { attributes, from, until, in_all_regions, of_all_accounts, .. } = request;
    let mut bytes = vec![BINDING, u8::from(*in_all_regions), u8::from(*of_all_accounts)];
    let mut put = |text: &str| {
        bytes.extend_from_slice(&(text.len() as u64).to_le_bytes());
        bytes.extend_from_slice(text.as_bytes());
    };
    put(&ctx.principal.arn());
    put(&ctx.namespace.account.to_string());
    put(ctx.namespace.region.as_str());
    for moment in [from, until] {
        put(&moment.map(|moment| moment.as_millis().to_string()).unwrap_or_default());
    }
    for attribute in attributes {
        let (key, value) = key_and_value(attribute);
        put(key);
        put(value);
    }
    bytes
}

fn key_and_value(attribute: &Attribute) -> (&'static str, &str) {
    match attribute {
        Attribute::EventId(value) => ("EventId", value),
        Attribute::EventName(value) => ("EventName", value),
        Attribute::ReadOnly(value) => ("ReadOnly", if *value { "true" } else { "false" }),
        Attribute::Username(value) => ("Username", value),
        Attribute::ResourceType(value) => ("ResourceType", value),
        Attribute::ResourceName(value) => ("ResourceName", value),
        Attribute::EventSource(value) => ("EventSource", value),
        Attribute::AccessKeyId(value) => ("AccessKeyId", value),
        Attribute::Caller(value) => ("Caller", value),
        Attribute::Subject(value) => ("Subject", value),
        Attribute::IdentityProvider(value) => ("IdentityProvider", value),
        Attribute::ErrorCode(code) => ("ErrorCode", code.as_deref().unwrap_or(ANY_ERROR)),
    }
}

/// Encrypts a search position into a pagination token.
fn encode_token(ctx: &RequestContext<'_>, binding: &[u8], position: RecordPosition) -> String {
    let position = [position.time.as_millis(), position.node, position.sequence].map(u64::to_le_bytes).concat();
    URL_SAFE_NO_PAD.encode(ctx.barrier.seal(SealedKind::NextToken, binding, &position))
}

/// Decrypts a pagination token issued for this search into a position.
fn decode_token(ctx: &RequestContext<'_>, binding: &[u8], token: &str) -> Result<RecordPosition, ApiError> {
    let position = || {
        let sealed = URL_SAFE_NO_PAD.decode(token).ok()?;
        let opened = ctx.barrier.open(SealedKind::NextToken, binding, &sealed).ok()?;
        let (numbers, []) = opened.as_chunks::<8>() else { return None };
        let &[time, node, sequence] = numbers else { return None };
        let [time, node, sequence] = [time, node, sequence].map(u64::from_le_bytes);
        Some(RecordPosition { time: Timestamp::from_millis(time), node, sequence })
    };
    let text = "The pagination token is not valid for this search.";
    position().ok_or_else(|| ApiError::new(ErrorCode::InvalidNextToken, text))
}
