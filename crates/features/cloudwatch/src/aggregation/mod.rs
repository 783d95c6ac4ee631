//! Aggregates audit records into built-in metrics, metric filter data points and billable call counts.
//!
//! Each request is counted once, on the node that served it, after the response is sent.

mod filters;
mod security;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use audit::{ActorKind, IN_BATCH, Kind, LocatedRecord, Record};
use state::{CountRecords, CountedCalls, Datum, Dimension, Metric, Point, Secret, SeriesKind, State, UsageGroup};
use types::{AccountId, Decimal, ErrorCode, Month, Namespace, NodeId, Region, SecretArn, Steps, Timestamp};

pub use self::filters::FilterBudgets;
use self::filters::{Filtered, Filters};
use self::security::Scope;
use crate::api_names::NO_UNIT;
use crate::filter_pattern::Text;

/// The namespace of Conclave's own metrics, which AWS does not have.
pub const SECURITY: &str = "Conclave/Security";
/// Size at which a report stops accepting records. A single record adds at most 500 KiB.
const REPORT_BYTES: usize = 384 << 10;
/// Once filters have added this much for one record, those of further regions are treated as over budget.
const OTHER_REGIONS_BYTES: usize = 48 << 10;
/// Size of a report entry, excluding its strings.
const ENTRY_BYTES: usize = 160;
const MINUTE_MS: u64 = 60_000;

/// Maps the service prefix of an action to the service's name in metrics.
pub(crate) const SERVICES: [(&str, &str); 8] = [
    ("secretsmanager", "Secrets Manager"),
    ("kms", "KMS"),
    ("cloudtrail", "CloudTrail"),
    ("cloudwatch", "CloudWatch"),
    ("iam", "IAM"),
    ("sts", "STS"),
    ("sns", "SNS"),
    ("logs", "Logs"),
];
/// Error codes of calls that are not billed.
const UNBILLED_ERRORS: [ErrorCode; 4] =
    [ErrorCode::Throttling, ErrorCode::ServiceUnavailable, ErrorCode::InternalService, ErrorCode::KeyUnavailable];

/// Aggregates over a range of one node's audit records.
#[derive(Debug)]
pub struct Tally<'a> {
    state: &'a State,
    regions: &'a [Region],
    minutes: Minutes,
    filters: Filters<'a>,
    bytes: usize,
}

/// The aggregates of each region, by account and start time in milliseconds.
type Minutes = HashMap<(AccountId, u64), Vec<Minute>>;

/// Aggregates for one minute in one region of an account.
#[derive(Debug)]
struct Minute {
    home: Namespace,
    at: Timestamp,
    /// Call counts by action.
    calls: HashMap<String, u64>,
    /// [`SECURITY`] event counts by metric, service and the region that they count in. `None` means all regions.
    events: BTreeMap<(&'static str, &'static str, Option<Region>), u64>,
    filtered: Filtered,
    charged: u64,
    by_principal: HashMap<String, u64>,
    by_tag: HashMap<(Arc<str>, Arc<str>), u64>,
}

impl<'a> Tally<'a> {
    /// Creates an empty tally. `state` supplies the metric filters and secret tags. `regions` lists the regions that
    /// the cluster serves, default region first.
    pub fn new(state: &'a State, regions: &'a [Region], budgets: &'a mut FilterBudgets) -> Self {
        Self { state, regions, minutes: HashMap::new(), filters: Filters::new(state, budgets), bytes: 0 }
    }

    /// Returns whether the report has reached its size limit.
    pub const fn is_full(&self) -> bool {
        self.bytes >= REPORT_BYTES
    }

    /// Returns the number of data points that metric filters have dropped, by account and reason.
    pub fn dropped_points(&self) -> BTreeMap<(AccountId, &'static str), u64> {
        let mut sums = BTreeMap::new();
        for minute in self.minutes.values().flatten() {
            for (reason, count) in &minute.filtered.dropped {
                *sums.entry((minute.home.account, *reason)).or_default() += count;
            }
        }
        sums
    }

    /// Adds an audit record.
    ///
    /// A rejected request can specify any region, so only regions that the cluster serves are used as keys. A request
    /// for any other region counts only as a security event of the default region.
    pub fn add(&mut self, located: &LocatedRecord) {
        let record = &located.record;
        let state = self.state;
        let served = self.regions.iter().find(|region| region.as_str() == record.region);
        let (Some(account), Some(region)) = (record.account, served.or(self.regions.first())) else { return };
        if !state.is_open(account) && !is_charged(record) {
            return;
        }
        let minute = Minute::of(&mut self.minutes, (account, region), record.time, &mut self.bytes);
        self.bytes += minute.add_events(record, state, self.regions);
        if served.is_none() {
            return;
        }
        let is_own_call = record.kind == Kind::Call
            && record.actor.kind != ActorKind::OtherAccount
            && !record.details.iter().any(|(name, _)| name == IN_BATCH);
        if is_own_call {
            self.bytes += count(&mut minute.calls, &record.action, record.count);
            if is_charged(record) {
                self.bytes += minute.charge(record, state);
            }
        }
        self.apply_filters(located, account, region);
    }

    /// Applies the filters of the record's region, and then those of other regions that the record concerns.
    fn apply_filters(&mut self, located: &LocatedRecord, account: AccountId, region: &Region) {
        let record = &located.record;
        let by_region = self.filters.of(account, self.regions);
        if by_region.is_empty() {
            return;
        }
        let text = Text::from_record(located);
        let steps = self.filters.withdraw(account, record.time);
        let limit = self.bytes + OTHER_REGIONS_BYTES;
        let no_steps = Steps::new(0);
        let is_shared = record.is_global() || record.is_read_attempt();
        let others = by_region.iter().filter(|(home, _)| is_shared && *home != region);
        for (home, filters) in by_region.get_key_value(region).into_iter().chain(others) {
            let steps = if self.bytes < limit { &steps } else { &no_steps };
            let minute = Minute::of(&mut self.minutes, (account, home), record.time, &mut self.bytes);
            self.bytes += self.filters.apply(filters, (record, &text), minute.at, &mut minute.filtered, steps);
        }
        self.filters.deposit(account, record.time, &steps);
    }

    /// Builds the report for the audit records of `node` in the range `(after, through]`.
    pub fn into_report(self, node: NodeId, after: u64, through: u64) -> CountRecords {
        let mut minutes: Vec<Minute> = self.minutes.into_values().flatten().collect();
        minutes.sort_by(|one, other| (&one.home, one.at).cmp(&(&other.home, other.at)));
        let mut report = CountRecords { node, after, through, data: Vec::new(), calls: Vec::new() };
        for minute in minutes {
            minute.add_to(&mut report, self.regions);
        }
        report
    }
}

/// The methods that add data return the number of bytes by which the report grows.
impl Minute {
    /// Returns the minute that contains `time`. If it is new, its size is added to `bytes`.
    fn of<'m>(
        all: &'m mut Minutes,
        (account, region): (AccountId, &Region),
        time: Timestamp,
        bytes: &mut usize,
    ) -> &'m mut Self {
        let start = time.as_millis() / MINUTE_MS * MINUTE_MS;
        let minutes = all.entry((account, start)).or_default();
        let position = minutes.iter().position(|minute| minute.home.region == *region).unwrap_or_else(|| {
            minutes.push(Self::new(Namespace { account, region: region.clone() }, Timestamp::from_millis(start)));
            *bytes += ENTRY_BYTES;
            minutes.len() - 1
        });
        &mut minutes[position]
    }

    fn new(home: Namespace, at: Timestamp) -> Self {
        Self {
            home,
            at,
            calls: HashMap::new(),
            events: BTreeMap::new(),
            filtered: Filtered::default(),
            charged: 0,
            by_principal: HashMap::new(),
            by_tag: HashMap::new(),
        }
    }

    fn add_events(&mut self, record: &Record, state: &State, served: &[Region]) -> usize {
        let mut bytes = 0;
        for (metric, scope) in security::events(record) {
            let service = service_of(&record.action).unwrap_or("Conclave");
            let mut add = |region: Option<&Region>| {
                let count = self.events.entry((metric, service, region.cloned())).or_default();
                bytes += if *count == 0 { 2 * ENTRY_BYTES * region.map_or(served.len(), |_| 1) } else { 0 };
                *count += record.count;
            };
            match scope {
                Scope::Account => add(None),
                Scope::Resource => {
                    let copies = own_secret(record, state).into_iter().flat_map(|secret| state.regional_copies(secret));
                    let others = copies.map(|copy| &copy.namespace.region).filter(|other| **other != self.home.region);
                    others.chain([&self.home.region]).map(Some).for_each(add);
                }
            }
        }
        bytes
    }

    fn charge(&mut self, record: &Record, state: &State) -> usize {
        self.charged += record.count;
        let role = record.actor.session.as_ref().and_then(|session| session.issuer.as_ref()).map(|role| &role.arn);
        let principal = role.or(record.actor.arn.as_ref());
        let mut bytes = principal.map_or(0, |arn| count(&mut self.by_principal, arn, record.count));
        for tag in own_secret(record, state).into_iter().flat_map(|secret| secret.tags.iter().flatten()) {
            let calls = self.by_tag.entry((tag.key.clone(), tag.value.clone())).or_default();
            bytes += if *calls == 0 { ENTRY_BYTES + tag.key.len() + tag.value.len() } else { 0 };
            *calls += record.count;
        }
        bytes
    }

    fn add_to(self, report: &mut CountRecords, served: &[Region]) {
        let Self { home, at, calls, events, filtered, charged, by_principal, by_tag, .. } = self;
        for ((name, service, region), count) in events {
            for region in region.as_ref().map_or(served, std::slice::from_ref) {
                report.data.extend([&[][..], &[("Service", service)]].map(|dimensions| Datum {
                    home: Namespace { account: home.account, region: region.clone() },
                    metric: metric(SECURITY, name, dimensions),
                    unit: "Count".into(),
                    kind: SeriesKind::Counter,
                    is_fine: false,
                    point: Point::of(at, Decimal::ONE, count),
                }));
            }
        }
        let mut add = |metric: Metric, unit: Arc<str>, kind, point| {
            report.data.push(Datum { home: home.clone(), metric: metric.sorted(), unit, kind, is_fine: false, point });
        };
        for (action, calls) in calls {
            let (Some(service), Some((_, name))) = (service_of(&action), action.split_once(':')) else { continue };
            let dimensions = [("Service", service), ("Type", "API"), ("Resource", name), ("Class", "None")];
            let point = Point::of(at, Decimal::ONE, calls);
            add(metric("AWS/Usage", "CallCount", &dimensions), NO_UNIT.into(), SeriesKind::Counter, point);
        }
        for (reason, count) in filtered.dropped {
            for dimensions in [&[][..], &[("Reason", reason)]] {
                let point = Point::of(at, Decimal::ONE, count);
                add(metric(SECURITY, "DroppedFilterPoints", dimensions), "Count".into(), SeriesKind::Counter, point);
            }
        }
        filtered.points.into_iter().for_each(|((metric, unit), point)| add(metric, unit, SeriesKind::Custom, point));

        let all = (charged > 0).then(|| (UsageGroup::All, "".into(), charged));
        let principals = by_principal.into_iter().map(|(arn, calls)| (UsageGroup::Principal, arn.into(), calls));
        let tags = by_tag.into_iter().map(|((key, value), calls)| (UsageGroup::Tag(key), value, calls));
        let counted =
            |(group, name, calls)| CountedCalls { home: home.clone(), month: Month::of(at), group, name, calls };
        report.calls.extend(all.into_iter().chain(principals).chain(tags).map(counted));
    }
}

/// Returns the record's secret if it belongs to the record's account, which must not learn another account's tags or
/// regions.
fn own_secret<'a>(record: &Record, state: &'a State) -> Option<&'a Arc<Secret>> {
    let own = record.resources.first().filter(|resource| resource.account == record.account)?;
    state.secret_by_arn(&SecretArn::from_stored(&own.arn))
}

/// Returns whether a call is billable: an authenticated Secrets Manager call that was not throttled and did not fail
/// because of the cluster.
fn is_charged(record: &Record) -> bool {
    let is_free = |code: &str| UNBILLED_ERRORS.iter().any(|free| free.aws_name() == code);
    record.action.starts_with("secretsmanager:")
        && record.actor.kind != ActorKind::Unknown
        && !record.failure.as_ref().is_some_and(|failure| is_free(&failure.code))
}

fn count(counts: &mut HashMap<String, u64>, name: &str, more: u64) -> usize {
    if let Some(known) = counts.get_mut(name) {
        *known += more;
        return 0;
    }
    counts.insert(name.to_owned(), more);
    ENTRY_BYTES + name.len()
}

fn service_of(action: &str) -> Option<&'static str> {
    let (service, _) = action.split_once(':')?;
    SERVICES.iter().find(|(known, _)| *known == service).map(|(_, name)| *name)
}

pub(crate) fn metric(namespace: &str, name: &str, dimensions: &[(&str, &str)]) -> Metric {
    let dimensions = dimensions.iter().map(|&(name, value)| Dimension { name: name.into(), value: value.into() });
    Metric { namespace: namespace.into(), name: name.into(), dimensions: dimensions.collect() }.sorted()
}
