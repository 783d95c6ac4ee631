//! Aggregates audit records into built-in metrics, metric filter data points and billable call counts.
//!
//! Each request is counted once, on the node that served it, after the response is sent.

mod filters;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use audit::{ActorKind, IN_BATCH, Kind, LocatedRecord, Record};
use state::{CountRecords, CountedCalls, Datum, Dimension, Metric, Point, SeriesKind, State, UsageGroup};
use types::{AccountId, Decimal, ErrorCode, Month, Namespace, NodeId, Region, SecretArn, Timestamp};

pub use self::filters::FilterBudgets;
use self::filters::{Filter, Filtered, Filters};
use crate::api_names::NO_UNIT;

/// The namespace of Conclave's own metrics, which AWS does not have.
pub(crate) const SECURITY: &str = "Conclave/Security";
/// Size at which a report stops accepting records. A single record adds at most 300 KiB.
const REPORT_BYTES: usize = 384 << 10;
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
/// Error codes that indicate failed authentication.
const AUTHENTICATION_ERRORS: [ErrorCode; 6] = [
    ErrorCode::UnrecognizedClient,
    ErrorCode::InvalidSignature,
    ErrorCode::IncompleteSignature,
    ErrorCode::MissingAuthenticationToken,
    ErrorCode::ExpiredToken,
    ErrorCode::InvalidIdentityToken,
];
/// Error codes of calls that are not billed.
const UNBILLED_ERRORS: [ErrorCode; 4] =
    [ErrorCode::Throttling, ErrorCode::ServiceUnavailable, ErrorCode::InternalService, ErrorCode::KeyUnavailable];

/// Aggregates over a range of one node's audit records.
#[derive(Debug)]
pub struct Tally<'a> {
    state: &'a State,
    regions: &'a [Region],
    minutes: HashMap<(AccountId, u64), Vec<Minute>>,
    filters: Filters<'a>,
    bytes: usize,
}

/// Aggregates for one minute in one region of an account.
#[derive(Debug)]
struct Minute {
    home: Namespace,
    at: Timestamp,
    filters: Arc<[Filter]>,
    /// Call counts by action.
    calls: HashMap<String, u64>,
    /// [`SECURITY`] event counts by metric and service.
    events: BTreeMap<(&'static str, &'static str), u64>,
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
    /// for any other region counts only towards the default region's security events.
    pub fn add(&mut self, located: &LocatedRecord) {
        let (record, state) = (&located.record, self.state);
        let served = self.regions.iter().find(|region| region.as_str() == record.region);
        let (Some(account), Some(region)) = (record.account, served.or(self.regions.first())) else { return };
        if !state.is_open(account) && !is_charged(record) {
            return;
        }
        let start = record.time.as_millis() / MINUTE_MS * MINUTE_MS;
        let minutes = self.minutes.entry((account, start)).or_default();
        let position = minutes.iter().position(|minute| minute.home.region == *region).unwrap_or_else(|| {
            let home = Namespace { account, region: region.clone() };
            minutes.push(Minute::new(self.filters.of(&home), home, Timestamp::from_millis(start)));
            self.bytes += ENTRY_BYTES;
            minutes.len() - 1
        });
        let minute = &mut minutes[position];
        self.bytes += minute.add_events(record);
        if served.is_none() {
            return;
        }
        let is_own_call = record.kind == Kind::Call
            && record.actor.kind != ActorKind::OtherAccount
            && !record.details.iter().any(|(name, _)| name == IN_BATCH);
        let mut bytes = self.filters.apply(&minute.filters, located, minute.at, &mut minute.filtered);
        if is_own_call {
            bytes += count(&mut minute.calls, &record.action, record.count);
            if is_charged(record) {
                bytes += minute.charge(record, state);
            }
        }
        self.bytes += bytes;
    }

    /// Builds the report for the audit records of `node` in the range `(after, through]`.
    pub fn into_report(self, node: NodeId, after: u64, through: u64) -> CountRecords {
        let mut minutes: Vec<Minute> = self.minutes.into_values().flatten().collect();
        minutes.sort_by(|one, other| (&one.home, one.at).cmp(&(&other.home, other.at)));
        let mut report = CountRecords { node, after, through, data: Vec::new(), calls: Vec::new() };
        minutes.into_iter().for_each(|minute| minute.add_to(&mut report));
        report
    }
}

/// The methods that add data return the number of bytes by which the report grows.
impl Minute {
    fn new(filters: Arc<[Filter]>, home: Namespace, at: Timestamp) -> Self {
        Self {
            home,
            at,
            filters,
            calls: HashMap::new(),
            events: BTreeMap::new(),
            filtered: Filtered::default(),
            charged: 0,
            by_principal: HashMap::new(),
            by_tag: HashMap::new(),
        }
    }

    fn add_events(&mut self, record: &Record) -> usize {
        let (name, known) = (record.name(), self.events.len());
        let (code, message) = record.failure.as_ref().map_or(("", ""), |failure| (&failure.code, &failure.message));
        let is_change = record.kind == Kind::Call && !record.read_only && record.failure.is_none();
        let is_unproved = !code.is_empty() && AUTHENTICATION_ERRORS.iter().any(|known| known.aws_name() == code);
        let events = [
            ("AccessDenied", code == "AccessDenied"),
            ("FailedAuthentication", is_unproved || record.is_failed_sign_in()),
            ("DeletedSecretAccess", name == "GetSecretValue" && message.ends_with("it was marked for deletion.")),
            ("PendingDeletionKeyUse", message.ends_with("is pending deletion.")),
            ("RotationFailed", name == "RotationFailed"),
            ("RootActivity", record.actor.kind == ActorKind::Root),
            ("PolicyChange", is_change && ["Policy", "Boundary", "Grant"].iter().any(|word| name.contains(word))),
        ];
        for (metric, _) in events.into_iter().filter(|(_, has_happened)| *has_happened) {
            *self.events.entry((metric, service_of(&record.action).unwrap_or("Conclave"))).or_default() += record.count;
        }
        2 * ENTRY_BYTES * (self.events.len() - known)
    }

    fn charge(&mut self, record: &Record, state: &State) -> usize {
        self.charged += record.count;
        let role = record.actor.session.as_ref().and_then(|session| session.issuer.as_ref()).map(|role| &role.arn);
        let principal = role.or(record.actor.arn.as_ref());
        let mut bytes = principal.map_or(0, |arn| count(&mut self.by_principal, arn, record.count));
        // The usage is billed to the caller, who must not learn another account's tags.
        let own = record.resources.first().filter(|object| object.account == record.account);
        let secret = own.and_then(|object| state.secret_by_arn(&SecretArn::from_stored(&object.arn)));
        for tag in secret.into_iter().flat_map(|secret| secret.tags.iter().flatten()) {
            let calls = self.by_tag.entry((tag.key.clone(), tag.value.clone())).or_default();
            bytes += if *calls == 0 { ENTRY_BYTES + tag.key.len() + tag.value.len() } else { 0 };
            *calls += record.count;
        }
        bytes
    }

    fn add_to(self, report: &mut CountRecords) {
        let Self { home, at, calls, events, filtered, charged, by_principal, by_tag, .. } = self;
        let mut add = |metric: Metric, unit: Arc<str>, kind, point| {
            report.data.push(Datum { home: home.clone(), metric: metric.sorted(), unit, kind, is_fine: false, point });
        };
        for (action, calls) in calls {
            let (Some(service), Some((_, name))) = (service_of(&action), action.split_once(':')) else { continue };
            let dimensions = [("Service", service), ("Type", "API"), ("Resource", name), ("Class", "None")];
            let point = Point::of(at, Decimal::ONE, calls);
            add(metric("AWS/Usage", "CallCount", &dimensions), NO_UNIT.into(), SeriesKind::Counter, point);
        }
        for ((name, service), count) in events {
            for dimensions in [&[][..], &[("Service", service)]] {
                let point = Point::of(at, Decimal::ONE, count);
                add(metric(SECURITY, name, dimensions), "Count".into(), SeriesKind::Counter, point);
            }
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
