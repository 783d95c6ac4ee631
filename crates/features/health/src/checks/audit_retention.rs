//! Warns before audit records are deleted earlier than the current retention period says.

use types::format::{counted, node_list, size};

use crate::facts::{AuditForecast, AuditTraffic, ClusterFacts, ReductionFacts};
use crate::finding::{Check, Finding};
use crate::format::date;

const GIB: u64 = 1 << 30;
/// The archived size of a record, as the manual states it for sizing a trail.
const RECORD_BYTES: u64 = 100;
/// The shortest period from which a node's request rate is estimated.
const MIN_TRAFFIC_SECONDS: u64 = 20;
const DAY_SECONDS: u64 = 86_400;

pub(super) fn reductions(facts: &ClusterFacts) -> Vec<Finding> {
    let finding = |ReductionFacts { key, current, new, due }: &ReductionFacts| {
        let message = format!(
            "{key} drops from {current} to {new} on {}, which permanently deletes the audit records beyond that limit",
            date(*due)
        );
        Finding::warning(Check::AuditRetention, message, "If this is not intended, cancel it")
            .run(format!("conclave cluster config set {key}={current}"))
    };
    facts.settings.reductions.iter().map(finding).collect()
}

/// All nodes store the same records, so there is one finding for the nodes that follow the cluster's limit, and one for
/// those that override it.
pub(super) fn forecast(facts: &ClusterFacts) -> Vec<Finding> {
    [false, true].into_iter().filter_map(|is_local| shortfall(facts, is_local)).collect()
}

fn shortfall(facts: &ClusterFacts, is_local: bool) -> Option<Finding> {
    let reports = facts.reports().filter(|(id, _)| facts.settings.local_audit_sizes.contains(id) == is_local);
    let forecasts = reports.filter_map(|(id, report)| Some((id, report.audit.forecast?)));
    let (nodes, forecasts): (Vec<_>, Vec<_>) = forecasts.filter(|(_, it)| it.needed_bytes > it.max_bytes).unzip();
    let AuditForecast { days, max_bytes, needed_bytes } = forecasts.into_iter().max_by_key(|it| it.needed_bytes)?;
    let held = match max_bytes.saturating_mul(days.into()) / needed_bytes {
        0 => "less than a day".to_owned(),
        held => format!("about {}", counted(held, "day")),
    };
    let message = format!(
        "at the current rate, audit.max_bytes ({}) holds {held} of audit records on {}, but audit.days is {days}, which \
         needs {}",
        size(max_bytes),
        node_list(nodes),
        size(needed_bytes)
    );
    // The margin keeps the warning from returning with the next small increase.
    let advised = needed_bytes.saturating_add(needed_bytes / 4).div_ceil(GIB).saturating_mul(GIB);
    let warning = |step: &str| {
        let action = format!("Make sure that each disk has {} for the trail, then {step}", size(advised));
        Finding::warning(Check::AuditRetention, &message, action)
    };
    Some(if is_local {
        warning(&format!("set max_bytes = {advised} in [audit] of each node's configuration, and restart the nodes"))
    } else {
        warning("raise the limit").run(format!("conclave cluster config set audit.max_bytes={advised}"))
    })
}

/// Covers the nodes that have no forecast, which takes two days of archived records, for the production checklist. Their
/// limits must fit the traffic since the nodes started. If they do not, the cause may be a burst, so nothing is known.
pub(super) fn early_estimate(facts: &ClusterFacts) -> Vec<Finding> {
    let unknown = |message, action| vec![Finding::unknown(Check::AuditRetention, message, action)];
    let mut without_forecast = facts.reports().filter(|(_, report)| report.audit.forecast.is_none()).peekable();
    if without_forecast.peek().is_none() {
        return Vec::new();
    }
    // Every node stores the records of all nodes.
    let mut daily_records: u64 = 0;
    for (id, report) in facts.reports() {
        let Some(traffic) = report.audit.traffic.filter(|traffic| traffic.seconds >= MIN_TRAFFIC_SECONDS) else {
            let action = "Wait half a minute after it starts. It must run release 0.7 or later";
            return unknown(format!("node {id} has not measured its request rate"), action);
        };
        daily_records = daily_records.saturating_add(traffic.records.saturating_mul(DAY_SECONDS) / traffic.seconds);
    }
    let needed = |limits: &AuditTraffic| daily_records.saturating_mul(RECORD_BYTES).saturating_mul(limits.days.into());
    let mut limits = without_forecast.filter_map(|(_, report)| report.audit.traffic);
    let Some(too_small) = limits.find(|limits| needed(limits) > limits.max_bytes) else { return Vec::new() };
    let message = format!(
        "at the request rate since the nodes started, audit.days needs about {}, but audit.max_bytes is {}",
        size(needed(&too_small)),
        size(too_small.max_bytes)
    );
    unknown(message, "Raise audit.max_bytes if that rate is normal. Otherwise wait until the trail is two days old")
}

#[cfg(test)]
mod tests {
    use types::NodeId;

    use super::*;
    use crate::checks::testing::{cluster, found, report};

    #[test]
    fn advice_names_the_size_and_where_to_set_it() {
        let mut facts = cluster(3);
        for (id, needed) in [(1, 96), (2, 95), (3, 16)] {
            let forecast = AuditForecast { days: 90, max_bytes: 16 * GIB, needed_bytes: needed * GIB };
            report(&mut facts, id).audit.forecast = Some(forecast);
        }
        assert_eq!(found(&facts), ["warning audit-retention"]);
        let finding = forecast(&facts).remove(0);
        assert!(finding.message.contains("about 15 days of audit records on nodes 1, 2, but"), "{finding:?}");
        assert_eq!(finding.command, Some(format!("conclave cluster config set audit.max_bytes={}", 120 * GIB)));

        facts.settings.local_audit_sizes = vec![NodeId(1), NodeId(2)];
        assert_eq!(forecast(&facts)[0].command, None);
    }
}
