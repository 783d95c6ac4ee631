//! CloudWatch Logs operations on metric filters.

use std::collections::BTreeMap;
use std::sync::Arc;

use ::cloudwatch::{Pattern, Selector, Text, decimal};
use api::logs::{DeleteMetricFilterInput, DescribeMetricFiltersInput, PutMetricFilterInput, TestMetricFilterInput};
use api::responses;
use state::{Command, Dimension, FilterSettings, Metric, MetricFilter};
use types::{ApiError, Decimal, ErrorCode, Namespace};

use super::log_group::{group, pattern};
use super::targets::{LOG_GROUP, ResourceRequest};
use super::validate::{self, NAME, invalid, over_budget, page, page_size};
use super::workers::offload;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{changes, no_resource, use_case};
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Read, RequestContext};

// Limits from the CloudWatch Logs API reference.
const FILTER_NAME: std::ops::RangeInclusive<usize> = 1..=512;
const DIMENSIONS: usize = 3;
const PAGE: u16 = 50;
const TESTED_TEXTS: usize = 50;

use_case! {
    DescribeMetricFilters(DescribeMetricFiltersInput => ResourceRequest<FiltersQuery>) -> Filters = filters_query;
    /// Tests a pattern against sample messages supplied by the caller.
    TestMetricFilter(TestMetricFilterInput => FilterTest) -> Matches = filter_test;
}

changes! {
    type Change = Option<Command>;

    /// Creates or replaces a metric filter. It applies only to subsequent records.
    PutMetricFilter(PutMetricFilterInput => ResourceRequest<(Arc<str>, FilterSettings)>) -> () = new_filter, change = |request, ctx| {
        request.subject.check_log_group_exists()?;
        let (name, settings) = request.params.clone();
        Ok(Some(Command::PutMetricFilter(state::PutMetricFilter { home: ctx.namespace.clone(), name, settings: Some(settings) })))
    };
    /// Deletes a metric filter but keeps its data points.
    DeleteMetricFilter(DeleteMetricFilterInput => ResourceRequest<Arc<str>>) -> () = named_filter, change = |request, ctx| {
        request.subject.check_log_group_exists()?;
        let home = ctx.namespace.clone();
        let name = request.params.clone();
        match ctx.state().monitoring().filter(&home, &name) {
            Some(_) => Ok(Some(Command::PutMetricFilter(state::PutMetricFilter { home, name, settings: None }))),
            None => Err(ApiError::new(ErrorCode::ResourceNotFound, "The specified metric filter does not exist.")),
        }
    };
}

fn new_filter(
    input: PutMetricFilterInput,
    home: &Namespace,
) -> Result<ResourceRequest<(Arc<str>, FilterSettings)>, ApiError> {
    let mut constraints = Constraints::default();
    let mut given = input.metric_transformations.unwrap_or_default();
    let name = constraints.required("filterName", input.filter_name, FILTER_NAME).into();
    constraints.list_length("metricTransformations", Some(given.len()), 1..=1);
    let given = given.pop().unwrap_or_default();
    let path = |member: &str| format!("metricTransformations.1.member.{member}");
    let namespace = constraints.required(&path("metricNamespace"), given.metric_namespace, NAME);
    let metric_name = constraints.required(&path("metricName"), given.metric_name, NAME);
    let value = constraints.required(&path("metricValue"), given.metric_value, 1..=100);
    let unit = validate::unit(&mut constraints, &path("unit"), given.unit.as_deref());
    constraints.list_length(&path("dimensions"), given.dimensions.as_ref().map(BTreeMap::len), 0..=DIMENSIONS);
    let dimension = |(name, member)| Dimension {
        name: constraints.required(&path("dimensions.key"), Some(name), NAME).into(),
        value: constraints.required(&path("dimensions.value"), Some(member), NAME).into(),
    };
    let dimensions: Vec<Dimension> = given.dimensions.into_iter().flatten().map(dimension).collect();
    constraints.finish()?;

    let text = input.filter_pattern.unwrap_or_default();
    pattern(&text)?.check_against_records().map_err(invalid)?;
    validate::check_custom_namespace(&namespace)?;
    if Decimal::parse(&value).is_none() && Selector::parse(&value).is_none() {
        return Err(invalid("metricValue must be a number or a record field such as $.eventCount."));
    }
    if dimensions.iter().any(|dimension| Selector::parse(&dimension.value).is_none()) {
        return Err(invalid("A dimension value must be a record field such as $.eventName."));
    }
    let fields = dimensions.iter().map(|dimension| &*dimension.value).chain([value.as_str()]);
    fields.filter_map(Selector::parse).try_for_each(|field| field.check_against_records()).map_err(invalid)?;
    let default_value = match given.default_value.map(decimal) {
        Some(Some(number)) if dimensions.is_empty() => Some(number.to_string().into()),
        Some(_) => {
            return Err(invalid(
                "defaultValue must be a number below 10^20, and is allowed only for a metric without dimensions.",
            ));
        }
        None => None,
    };
    let metric = Metric { namespace: namespace.into(), name: metric_name.into(), dimensions };
    let settings = FilterSettings { pattern: text.into(), metric, value: value.into(), default_value, unit };
    Ok(group(input.log_group_name, home)?.with((name, settings)))
}

fn named_filter(input: DeleteMetricFilterInput, home: &Namespace) -> Result<ResourceRequest<Arc<str>>, ApiError> {
    let mut constraints = Constraints::default();
    let name = constraints.required("filterName", input.filter_name, FILTER_NAME);
    constraints.finish()?;
    Ok(group(input.log_group_name, home)?.with(name.into()))
}

pub(crate) struct FiltersQuery {
    prefix: String,
    namespace: Option<String>,
    metric_name: Option<String>,
    size: usize,
    from: String,
}

fn filters_query(
    input: DescribeMetricFiltersInput,
    home: &Namespace,
) -> Result<ResourceRequest<FiltersQuery>, ApiError> {
    let mut constraints = Constraints::default();
    let from = input.next_token.map(|token| validate::decode_token(&token)).transpose();
    let query = FiltersQuery {
        prefix: constraints.text("filterNamePrefix", input.filter_name_prefix, FILTER_NAME).unwrap_or_default(),
        namespace: input.metric_namespace,
        metric_name: input.metric_name,
        size: page_size(&mut constraints, "limit", input.limit, PAGE),
        from: from.map_err(|error| invalid(error.message))?.unwrap_or_default(),
    };
    constraints.finish()?;
    Ok(group(input.log_group_name.or_else(|| Some(LOG_GROUP.to_owned())), home)?.with(query))
}

impl Read for DescribeMetricFilters {
    async fn act(
        request: Authorized<'_, ResourceRequest<FiltersQuery>>,
        ctx: &RequestContext<'_>,
    ) -> Result<Filters, ApiError> {
        request.subject.check_log_group_exists()?;
        let query = &request.params;
        let is = |wanted: &Option<String>, text: &str| wanted.as_ref().is_none_or(|wanted| wanted == text);
        let is_wanted = |filter: &&Arc<MetricFilter>| {
            let metric = &filter.settings.metric;
            filter.name.starts_with(&query.prefix)
                && is(&query.namespace, &metric.namespace)
                && is(&query.metric_name, &metric.name)
        };
        let wanted = ctx.state().monitoring().filters_from(&ctx.namespace, &query.from).filter(is_wanted);
        let (filters, next_token) =
            page(wanted.cloned().map(Listed), query.size, |filter| validate::token(&filter.0.name));
        Ok(Filters { filters, next_token })
    }
}

pub(crate) struct FilterTest {
    pattern: Pattern,
    texts: Arc<[String]>,
}

no_resource!(FilterTest);

fn filter_test(input: TestMetricFilterInput, _: &Namespace) -> Result<FilterTest, ApiError> {
    let mut constraints = Constraints::default();
    let texts = input.log_event_messages.unwrap_or_default();
    constraints.list_length("logEventMessages", Some(texts.len()), 1..=TESTED_TEXTS);
    constraints.finish()?;
    Ok(FilterTest { pattern: pattern(&input.filter_pattern.unwrap_or_default())?, texts: texts.into() })
}

impl Read for TestMetricFilter {
    async fn act(trial: Authorized<'_, FilterTest>, ctx: &RequestContext<'_>) -> Result<Matches, ApiError> {
        let pattern = trial.pattern.clone();
        let texts = trial.texts.clone();
        let tested = offload(ctx, move |steps| {
            let mut found = Vec::new();
            for (number, text) in (1..).zip(texts.iter()) {
                if pattern.matches(&Text::new(text), steps).map_err(over_budget)? {
                    found.push(Match(number, text.clone()));
                }
            }
            Ok(Matches(found))
        });
        tested.await?
    }
}

pub(crate) struct Filters {
    filters: Vec<Listed>,
    next_token: Option<String>,
}

struct Listed(Arc<MetricFilter>);

struct Transformation<'a>(&'a FilterSettings);

impl Transformation<'_> {
    fn dimensions(&self) -> Option<BTreeMap<String, String>> {
        let all = &self.0.metric.dimensions;
        (!all.is_empty()).then(|| all.iter().map(|one| (one.name.to_string(), one.value.to_string())).collect())
    }
}

pub(crate) struct Matches(Vec<Match>);

struct Match(u64, String);

responses! {
    Filters: |page| {
        "metricFilters": page.filters,
        "nextToken": page.next_token,
    }
    Listed: |filter| {
        "filterName": filter.0.name,
        "filterPattern": filter.0.settings.pattern,
        "metricTransformations": vec![Transformation(&filter.0.settings)],
        "creationTime": filter.0.created.as_millis(),
        "logGroupName": LOG_GROUP,
    }
    Transformation<'_>: |settings| {
        "metricName": settings.0.metric.name,
        "metricNamespace": settings.0.metric.namespace,
        "metricValue": settings.0.value,
        "defaultValue": settings.0.default_value.as_ref().and_then(|number| number.parse::<f64>().ok()),
        "dimensions": settings.dimensions(),
        "unit": settings.0.unit,
    }
    Matches: |matches| {
        "matches": matches.0,
    }
    Match: |found| {
        "eventNumber": found.0,
        "eventMessage": found.1,
        "extractedValues": BTreeMap::<String, String>::new(),
    }
}
