//! The single built-in CloudTrail trail, for tools that audit AWS accounts. It covers all events and is always on.

use api::audit::{DescribeTrailsInput, GetEventSelectorsInput, GetTrailInput, GetTrailStatusInput, ListTrailsInput};
use api::responses;
use types::{ApiError, ErrorCode, Timestamp};

use crate::cloudwatch::LOG_GROUP;
use crate::pipeline::authorize::{Authorized, Object, Target};
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Read, RequestContext};

const NAME: &str = "conclave";
/// Allowed length of a trail name or ARN, in characters.
const NAME_CHARS: std::ops::RangeInclusive<usize> = 1..=2_048;

/// A request for the named trails, or for all trails if `names` is empty.
#[derive(Debug)]
pub(crate) struct TrailsRequest {
    names: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct TrailRequest {
    given: String,
}

no_resource!(TrailsRequest);

impl Target for TrailRequest {
    fn resource(&self) -> Option<&str> {
        Some(&self.given)
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        Object::Named { arn: arn(ctx).into(), tags: &[] }
    }
}

impl TrailRequest {
    fn parse(path: &str, given: Option<String>) -> Result<Self, ApiError> {
        let mut constraints = Constraints::default();
        let given = constraints.required(path, given, NAME_CHARS);
        constraints.finish()?;
        Ok(Self { given })
    }

    /// Returns the trail's ARN, or TrailNotFound if the request names any other trail.
    fn resolve_arn(&self, ctx: &RequestContext<'_>) -> Result<String, ApiError> {
        let arn = arn(ctx);
        if [NAME, arn.as_str()].contains(&self.given.as_str()) {
            return Ok(arn);
        }
        let text = format!("Unknown trail: {} for the user: {}", self.given, ctx.namespace.account);
        Err(ApiError::new(ErrorCode::TrailNotFound, text))
    }
}

fn arn(ctx: &RequestContext<'_>) -> String {
    format!("arn:aws:cloudtrail:{}:{}:trail/{NAME}", home_region(ctx), ctx.namespace.account)
}

fn home_region(ctx: &RequestContext<'_>) -> String {
    ctx.regions().first().unwrap_or(&ctx.namespace.region).as_str().to_owned()
}

/// The representation of the trail in responses.
pub(crate) struct Trail {
    arn: String,
    home_region: String,
    log_group_arn: String,
}

impl Trail {
    fn of(ctx: &RequestContext<'_>) -> Self {
        let region = home_region(ctx);
        let account = ctx.namespace.account;
        let log_group_arn = format!("arn:aws:logs:{region}:{account}:log-group:{LOG_GROUP}:*");
        Self { arn: arn(ctx), home_region: region, log_group_arn }
    }
}

pub(crate) struct ListedTrails {
    trails: Vec<ListedTrail>,
}

struct ListedTrail(Trail);

pub(crate) struct DescribedTrails {
    trails: Vec<Trail>,
}

pub(crate) struct FoundTrail {
    trail: Trail,
}

pub(crate) struct TrailStatus {
    latest_delivery: Timestamp,
}

pub(crate) struct EventSelectors {
    arn: String,
    selectors: Vec<AllEventsSelector>,
}

/// The event selector that matches all events.
struct AllEventsSelector;

responses! {
    ListedTrails: |listed| {
        "Trails": listed.trails,
    }
    ListedTrail: |listed| {
        "TrailARN": listed.0.arn,
        "Name": NAME,
        "HomeRegion": listed.0.home_region,
    }
    DescribedTrails: |described| {
        "trailList": described.trails,
    }
    FoundTrail: |found| {
        "Trail": found.trail,
    }
    Trail: |trail| {
        "Name": NAME,
        "S3BucketName": "",
        "IncludeGlobalServiceEvents": true,
        "IsMultiRegionTrail": true,
        "HomeRegion": trail.home_region,
        "TrailARN": trail.arn,
        "LogFileValidationEnabled": true,
        "HasCustomEventSelectors": false,
        "HasInsightSelectors": false,
        "IsOrganizationTrail": false,
        "CloudWatchLogsLogGroupArn": trail.log_group_arn,
    }
    TrailStatus: |status| {
        "IsLogging": true,
        "LatestDeliveryTime": status.latest_delivery,
        "LatestCloudWatchLogsDeliveryTime": status.latest_delivery,
    }
    EventSelectors: |found| {
        "TrailARN": found.arn,
        "EventSelectors": found.selectors,
    }
    AllEventsSelector: |_selector| {
        "ReadWriteType": "All",
        "IncludeManagementEvents": true,
        aws "DataResources": Vec::<String>::new(),
        "ExcludeManagementEventSources": Vec::<String>::new(),
    }
}

use_case! {
    /// Lists the built-in trail.
    ListTrails(ListTrailsInput => TrailsRequest) -> ListedTrails = |_, _| Ok(TrailsRequest { names: Vec::new() });
    /// Describes the built-in trail, unless the request names only other trails.
    DescribeTrails(DescribeTrailsInput => TrailsRequest) -> DescribedTrails
        = |input, _| Ok(TrailsRequest { names: input.trail_name_list.unwrap_or_default() });
    /// Describes the built-in trail.
    GetTrail(GetTrailInput => TrailRequest) -> FoundTrail = |input, _| TrailRequest::parse("name", input.name);
    /// Reports that the trail is logging.
    GetTrailStatus(GetTrailStatusInput => TrailRequest) -> TrailStatus
        = |input, _| TrailRequest::parse("name", input.name);
    /// Reports that the trail covers all events.
    GetEventSelectors(GetEventSelectorsInput => TrailRequest) -> EventSelectors
        = |input, _| TrailRequest::parse("trailName", input.trail_name);
}

impl Read for ListTrails {
    async fn act(_: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        Ok(ListedTrails { trails: vec![ListedTrail(Trail::of(ctx))] })
    }
}

impl Read for DescribeTrails {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let trail = Trail::of(ctx);
        let is_meant =
            request.names.is_empty() || request.names.iter().any(|name| [NAME, &trail.arn].contains(&&**name));
        Ok(DescribedTrails { trails: if is_meant { vec![trail] } else { Vec::new() } })
    }
}

impl Read for GetTrail {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        request.resolve_arn(ctx).map(|_| FoundTrail { trail: Trail::of(ctx) })
    }
}

impl Read for GetTrailStatus {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        request.resolve_arn(ctx).map(|_| TrailStatus { latest_delivery: ctx.now })
    }
}

impl Read for GetEventSelectors {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        request.resolve_arn(ctx).map(|arn| EventSelectors { arn, selectors: vec![AllEventsSelector] })
    }
}
