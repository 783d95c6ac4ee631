//! Built-in gauge metrics. The leader measures them and proposes the values that have changed.

use std::collections::BTreeMap;

use state::{Datum, Metric, Point, SeriesKind, State};
use types::{Decimal, KeyId, Namespace, Timestamp};

use crate::aggregation::{SECURITY, metric};
use crate::api_names::NO_UNIT;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gauge {
    /// Secrets in a region, including replicas and those scheduled for deletion.
    SecretCount,
    /// An account's month-to-date cost in this currency.
    EstimatedCharges(String),
    /// Secrets in a region whose rotation window closed without a rotation.
    RotationOverdue,
    /// Secrets in a region whose expiry date is within 30 days, past or unreadable.
    SecretsExpiring,
    /// Time until a key is destroyed.
    SecondsUntilKeyDeletion(KeyId),
    /// Cluster members that are waiting to be unsealed.
    SealedNodes,
    /// Audit records that a node has not yet delivered to an audit sink.
    AuditSinkLag,
    /// Deliveries made without applying the filter policy, because it exceeded its step budget.
    UnfilteredMessages,
    /// Deliveries whose first attempt failed, and that will be retried.
    DelayedMessages,
    /// Deliveries that the receiver rejected or that were abandoned.
    UndeliveredMessages,
}

impl Gauge {
    pub fn metric(&self) -> Metric {
        match self {
            Self::SecretCount => {
                let dimensions = [
                    ("Service", "Secrets Manager"),
                    ("Type", "Resource"),
                    ("Resource", "SecretCount"),
                    ("Class", "None"),
                ];
                metric("AWS/SecretsManager", "ResourceCount", &dimensions)
            }
            Self::EstimatedCharges(currency) => {
                let dimensions = [("ServiceName", "AWSSecretsManager"), ("Currency", currency)];
                metric("AWS/Billing", "EstimatedCharges", &dimensions)
            }
            Self::RotationOverdue => metric(SECURITY, "RotationOverdue", &[]),
            Self::SecretsExpiring => metric(SECURITY, "SecretsExpiring", &[]),
            Self::SecondsUntilKeyDeletion(key) => {
                metric(SECURITY, "SecondsUntilKeyDeletion", &[("KeyId", &key.to_string())])
            }
            Self::SealedNodes => metric(SECURITY, "SealedNodes", &[]),
            Self::AuditSinkLag => metric(SECURITY, "AuditSinkLag", &[]),
            Self::UnfilteredMessages => metric(SECURITY, "UnfilteredMessages", &[]),
            Self::DelayedMessages => metric(SECURITY, "DelayedMessages", &[]),
            Self::UndeliveredMessages => metric(SECURITY, "UndeliveredMessages", &[]),
        }
    }

    /// Returns the last value that the leader has stored for a gauge that counts something.
    pub fn latest_count(&self, state: &State, home: &Namespace) -> Option<u64> {
        let metric = self.metric();
        let mut named = state.monitoring().series_from(home, &metric).take_while(|series| series.metric == metric);
        let series = named.find(|series| series.kind == SeriesKind::Gauge)?;
        let point = state.monitoring().point_before(series.uid, Timestamp::from_millis(u64::MAX))?;
        (point.min.parts() / Decimal::ONE.parts()).try_into().ok()
    }

    /// Returns one sample of a per-node gauge.
    pub fn reading(&self, home: Namespace, value: u64, now: Timestamp) -> Datum {
        let point = Point::of(now, value.into(), 1);
        Datum { home, metric: self.metric(), unit: NO_UNIT.into(), kind: SeriesKind::Counter, is_fine: false, point }
    }
}

/// A snapshot of gauge values.
#[derive(Debug, Default)]
pub struct Gauges {
    values: BTreeMap<(Namespace, Metric), Decimal>,
    /// Names of the metrics that were measured in all regions.
    measured: Vec<&'static str>,
}

impl Gauges {
    /// Records all values of the gauges with this name. An existing gauge that receives no value drops to 0, except for
    /// per-key gauges, which stop reporting.
    pub fn measure(&mut self, name: &'static str, values: impl IntoIterator<Item = (Namespace, Gauge, Decimal)>) {
        self.measured.push(name);
        self.values.extend(values.into_iter().map(|(home, gauge, value)| ((home, gauge.metric()), value)));
    }

    /// Returns data points for the gauges whose value has changed from the one in `state`, grouped by account.
    pub fn changes(self, state: &State, now: Timestamp) -> Vec<Datum> {
        let all = state.monitoring();
        let mut next: BTreeMap<_, _> = self.values.into_iter().map(|(key, value)| (key, Some(value))).collect();
        let gauges = all.all_series().filter(|series| series.kind == SeriesKind::Gauge);
        for series in gauges.filter(|series| self.measured.contains(&&*series.metric.name)) {
            let key = (series.home.clone(), series.metric.clone());
            let is_of_key = series.metric.dimensions.iter().any(|dimension| &*dimension.name == "KeyId");
            let value = *next.entry(key.clone()).or_insert((!is_of_key).then_some(Decimal::ZERO));
            let last = all.point_before(series.uid, now.next()).filter(|point| point.count > Decimal::ZERO);
            if last.map(|point| point.min) == value {
                next.remove(&key);
            }
        }
        let datum = |((home, metric), value): (_, Option<Decimal>)| {
            let point = Point::of(now, value.unwrap_or_default(), u64::from(value.is_some()));
            Datum { home, metric, unit: NO_UNIT.into(), kind: SeriesKind::Gauge, is_fine: false, point }
        };
        next.into_iter().map(datum).filter(|datum| state.is_open(datum.home.account)).collect()
    }
}
