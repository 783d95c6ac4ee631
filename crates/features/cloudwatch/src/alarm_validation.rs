//! Detects metric alarms that can never fire.
//!
//! Only the cluster writes to the reserved namespaces, so their metrics, dimensions and units are known in advance.

use state::{Comparison, Dimension, MetricWatch, MissingData};

use crate::aggregation::{SECURITY, SERVICES};
use crate::api_names::NO_UNIT;

/// Prefixes of the namespaces that only the cluster writes to.
pub const RESERVED_NAMESPACES: [&str; 2] = ["AWS/", "Conclave/"];

struct BuiltIn {
    namespace: &'static str,
    names: &'static [&'static str],
    dimensions: &'static [(&'static str, Values)],
    /// True if the metric also exists without dimensions.
    has_total: bool,
    unit: &'static str,
    /// True if every sample has the value 1.
    counts_events: bool,
}

#[derive(Clone, Copy)]
enum Values {
    Any,
    OneOf(&'static [&'static str]),
    Services,
}

const EVENTS: BuiltIn =
    BuiltIn { namespace: SECURITY, names: &[], dimensions: &[], has_total: true, unit: "Count", counts_events: true };
const GAUGE: BuiltIn = BuiltIn { has_total: false, unit: NO_UNIT, counts_events: false, ..EVENTS };

const BUILT_IN: [BuiltIn; 7] = [
    BuiltIn {
        names: &[
            "AccessDenied",
            "FailedAuthentication",
            "RootActivity",
            "PolicyChange",
            "DeletedSecretAccess",
            "PendingDeletionKeyUse",
            "RotationFailed",
        ],
        dimensions: &[("Service", Values::Services)],
        ..EVENTS
    },
    BuiltIn {
        names: &["DroppedFilterPoints"],
        dimensions: &[("Reason", Values::OneOf(&["Budget", "Quota"]))],
        ..EVENTS
    },
    BuiltIn {
        names: &[
            "UnfilteredMessages",
            "DelayedMessages",
            "UndeliveredMessages",
            "RotationOverdue",
            "SecretsExpiring",
            "SealedNodes",
            "AuditSinkLag",
        ],
        ..GAUGE
    },
    BuiltIn { names: &["SecondsUntilKeyDeletion"], dimensions: &[("KeyId", Values::Any)], ..GAUGE },
    BuiltIn {
        namespace: "AWS/SecretsManager",
        names: &["ResourceCount"],
        dimensions: &[
            ("Service", Values::OneOf(&["Secrets Manager"])),
            ("Type", Values::OneOf(&["Resource"])),
            ("Resource", Values::OneOf(&["SecretCount"])),
            ("Class", Values::OneOf(&["None"])),
        ],
        ..GAUGE
    },
    BuiltIn {
        namespace: "AWS/Usage",
        names: &["CallCount"],
        dimensions: &[
            ("Service", Values::Services),
            ("Type", Values::OneOf(&["API"])),
            ("Resource", Values::Any),
            ("Class", Values::OneOf(&["None"])),
        ],
        counts_events: true,
        ..GAUGE
    },
    BuiltIn {
        namespace: "AWS/Billing",
        names: &["EstimatedCharges"],
        dimensions: &[("ServiceName", Values::OneOf(&["AWSSecretsManager"])), ("Currency", Values::Any)],
        ..GAUGE
    },
];

/// Checks that some sequence of data points can put an alarm into the `ALARM` state.
///
/// # Errors
/// Returns the cause, phrased as the end of a sentence.
pub fn check_can_fire(watch: &MetricWatch) -> Result<(), String> {
    let built_in = find_built_in(watch)?;
    let fires_without_data = watch.missing_data == Some(MissingData::Breaching);
    let Some(threshold) = watch.threshold.parse::<f64>().ok().filter(|_| !fires_without_data) else { return Ok(()) };
    let (lowest, highest, cause) = match (&*watch.statistic, built_in.map(|known| known.counts_events)) {
        ("Sum" | "SampleCount", Some(true)) => {
            (1.0, f64::INFINITY, "a period without events has no data point. Set TreatMissingData to breaching")
        }
        (_, Some(true)) => (1.0, 1.0, "every sample of this metric is 1. Use the statistic Sum"),
        ("SampleCount", _) => (
            f64::MIN_POSITIVE,
            f64::INFINITY,
            "a period without samples has no data point. Set TreatMissingData to breaching",
        ),
        (_, Some(false)) => (0.0, f64::INFINITY, "this metric is never negative"),
        (_, None) => return Ok(()),
    };
    let can_breach = match watch.comparison {
        Comparison::AtLeast => highest >= threshold,
        Comparison::Above => highest > threshold,
        Comparison::Below => lowest < threshold,
        Comparison::AtMost => lowest <= threshold,
    };
    if can_breach { Ok(()) } else { Err(cause.to_owned()) }
}

/// Returns the built-in metric that an alarm watches, or `None` for a custom namespace.
fn find_built_in(watch: &MetricWatch) -> Result<Option<&'static BuiltIn>, String> {
    let namespace = &*watch.metric.namespace;
    let name = &*watch.metric.name;
    if !RESERVED_NAMESPACES.iter().any(|prefix| namespace.starts_with(prefix)) {
        return Ok(None);
    }
    let candidates: Vec<&'static BuiltIn> = BUILT_IN.iter().filter(|known| known.namespace == namespace).collect();
    let Some(known) = candidates.iter().copied().find(|known| known.names.contains(&name)) else {
        let names: Vec<&str> = candidates.iter().flat_map(|known| known.names).copied().collect();
        return Err(if names.is_empty() {
            let mut namespaces = BUILT_IN.map(|known| known.namespace).to_vec();
            namespaces.dedup();
            format!("the only built-in namespaces are {}, and {namespace} is reserved", namespaces.join(", "))
        } else {
            format!("the only metrics in {namespace} are {}", names.join(", "))
        });
    };
    known.check_dimensions(name, &watch.metric.dimensions)?;
    match watch.unit.as_deref() {
        Some(unit) if unit != known.unit => Err(format!("the unit of {name} is {}", known.unit)),
        _ => Ok(Some(known)),
    }
}

impl BuiltIn {
    fn check_dimensions(&self, metric: &str, given: &[Dimension]) -> Result<(), String> {
        if given.is_empty() && self.has_total {
            return Ok(());
        }
        let value_of = |name: &str| given.iter().find(|one| *one.name == *name).map(|one| &*one.value);
        let names: Vec<&str> = self.dimensions.iter().map(|(name, _)| *name).collect();
        if given.len() != names.len() || names.iter().any(|name| value_of(name).is_none()) {
            return Err(match (names.is_empty(), self.has_total) {
                (true, _) => format!("{metric} has no dimensions"),
                (false, true) => format!("{metric} takes either no dimensions or exactly these: {}", names.join(", ")),
                (false, false) => format!("{metric} needs exactly the dimensions {}", names.join(", ")),
            });
        }
        for (name, values) in self.dimensions {
            let values: Vec<&str> = match values {
                Values::Any => continue,
                Values::OneOf(values) => values.to_vec(),
                Values::Services => {
                    let others = (self.namespace == SECURITY).then_some("Conclave");
                    SERVICES.iter().map(|(_, service)| *service).chain(others).collect()
                }
            };
            if !value_of(name).is_some_and(|value| values.contains(&value)) {
                return Err(format!("the dimension {name} must be one of: {}", values.join(", ")));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use state::Metric;
    use types::KeyId;

    use super::*;
    use crate::Gauge;
    use crate::aggregation::metric;

    fn watch(metric: Metric, statistic: &str, comparison: Comparison, threshold: &str) -> MetricWatch {
        MetricWatch {
            metric,
            statistic: statistic.into(),
            unit: None,
            period_seconds: 60,
            evaluation_periods: 1,
            datapoints_to_alarm: None,
            threshold: threshold.into(),
            comparison,
            missing_data: None,
            ignores_few_samples: None,
        }
    }

    #[test]
    fn every_gauge_can_be_watched() {
        for gauge in [
            Gauge::SecretCount,
            Gauge::EstimatedCharges("EUR".to_owned()),
            Gauge::RotationOverdue,
            Gauge::SecretsExpiring,
            Gauge::SecondsUntilKeyDeletion(KeyId([7; 16])),
            Gauge::SealedNodes,
            Gauge::AuditSinkLag,
            Gauge::UnfilteredMessages,
            Gauge::DelayedMessages,
            Gauge::UndeliveredMessages,
        ] {
            assert_eq!(check_can_fire(&watch(gauge.metric(), "Maximum", Comparison::Above, "5")), Ok(()));
        }
    }

    #[test]
    fn metrics_that_never_get_data_are_rejected() {
        for (metric, cause) in [
            (metric("AWS/EC2", "CPUUtilization", &[]), "built-in namespaces"),
            (metric(SECURITY, "AccessDenies", &[]), "AccessDenied, "),
            (metric(SECURITY, "AccessDenied", &[("service", "KMS")]), "no dimensions or exactly these: Service"),
            (metric(SECURITY, "AccessDenied", &[("Service", "SecretsManager")]), "Secrets Manager"),
            (metric(SECURITY, "SealedNodes", &[("Node", "1")]), "has no dimensions"),
            (metric("AWS/Billing", "EstimatedCharges", &[("Currency", "USD")]), "ServiceName, Currency"),
        ] {
            let error = check_can_fire(&watch(metric, "Sum", Comparison::AtLeast, "1")).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
        let sealed = watch(Gauge::SealedNodes.metric(), "Sum", Comparison::AtLeast, "1");
        assert!(check_can_fire(&MetricWatch { unit: Some("Count".into()), ..sealed }).unwrap_err().contains("unit"));
    }

    #[test]
    fn thresholds_that_cannot_be_breached_are_rejected() {
        let denied = || metric(SECURITY, "AccessDenied", &[]);
        let custom = || metric("Shop", "orders", &[]);
        for (watch, can_fire) in [
            (watch(denied(), "Maximum", Comparison::Above, "1"), false),
            (watch(denied(), "Maximum", Comparison::AtLeast, "1"), true),
            (watch(denied(), "Sum", Comparison::Below, "1"), false),
            (watch(denied(), "Sum", Comparison::AtMost, "1"), true),
            (watch(Gauge::SealedNodes.metric(), "Minimum", Comparison::Below, "0"), false),
            (watch(custom(), "SampleCount", Comparison::AtMost, "0"), false),
            (watch(custom(), "Sum", Comparison::Below, "-5"), true),
        ] {
            assert_eq!(check_can_fire(&watch).is_ok(), can_fire, "{} {:?}", watch.statistic, watch.comparison);
            assert!(check_can_fire(&MetricWatch { missing_data: Some(MissingData::Breaching), ..watch }).is_ok());
        }
    }
}
