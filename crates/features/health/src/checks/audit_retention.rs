//! Warns before audit records are deleted earlier than the current retention period says.

use types::NodeId;
use types::format::{counted, node_list, size};
use types::limits::AUDIT_DEFAULT_BYTES;

use crate::facts::{AuditCapacity, AuditFacts, AuditForecast, AuditTraffic, ClusterFacts, ReductionFacts};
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
        let from = if *current == AUDIT_DEFAULT_BYTES { "no limit".to_owned() } else { current.to_string() };
        let message = format!(
            "{key} drops from {from} to {new} on {}, which permanently deletes the audit records beyond that limit",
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
    let reports = reports.filter(|(_, report)| small_disk(&report.audit).is_none());
    let forecasts = reports.filter_map(|(id, report)| Some((id, report.audit.forecast?)));
    let (nodes, forecasts): (Vec<_>, Vec<_>) = forecasts.filter(|(_, it)| it.needed_bytes > it.max_bytes).unzip();
    let AuditForecast { days, max_bytes, needed_bytes } = forecasts.into_iter().max_by_key(|it| it.needed_bytes)?;
    let held = period_held(max_bytes, days, needed_bytes);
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

/// Describes how long `capacity` lasts, if `days` need `needed_bytes`.
fn period_held(capacity: u64, days: u32, needed_bytes: u64) -> String {
    match capacity.saturating_mul(days.into()) / needed_bytes.max(1) {
        0 => "less than a day".to_owned(),
        held => format!("about {}", counted(held, "day")),
    }
}

/// Returns the node's capacity if its disk will cause evictions before `max_bytes` does. Without a forecast, only a limit
/// that an operator chose suggests that the trail will reach it.
fn small_disk(audit: &AuditFacts) -> Option<AuditCapacity> {
    audit.capacity.filter(AuditCapacity::is_limited_by_disk).filter(|capacity| match audit.forecast {
        Some(forecast) => forecast.needed_bytes > capacity.disk_bytes,
        None => capacity.max_bytes != AUDIT_DEFAULT_BYTES,
    })
}

pub(super) fn small_disks(facts: &ClusterFacts) -> Vec<Finding> {
    let finding = |id: NodeId, audit: &AuditFacts| {
        let AuditCapacity { days, max_bytes, disk_bytes, .. } = small_disk(audit)?;
        let estimate = || daily_records(facts).ok().map(|records| bytes_for(records, days));
        let needed = audit.forecast.map(|forecast| forecast.needed_bytes).or_else(estimate);
        let held = needed.filter(|needed| *needed > disk_bytes).map(|needed| {
            let held = period_held(disk_bytes, days, needed);
            format!(". At the current rate that is {held}, but audit.days is {days}")
        });
        let limit = match max_bytes {
            AUDIT_DEFAULT_BYTES => String::new(),
            _ => format!(", which is less than audit.max_bytes ({})", size(max_bytes)),
        };
        let message = format!(
            "the disk of node {id} has room for {} of audit records{limit}{}",
            size(disk_bytes),
            held.unwrap_or_default()
        );
        let action = "Enlarge the disk or remove other files from it. Otherwise the node evicts what does not fit";
        Some(Finding::warning(Check::AuditRetention, message, action).on(id))
    };
    facts.reports().filter_map(|(id, report)| finding(id, &report.audit)).collect()
}

/// Returns the cluster's rate since the nodes started, or a node that has not measured its own.
fn daily_records(facts: &ClusterFacts) -> Result<u64, NodeId> {
    facts.reports().try_fold(0_u64, |sum, (id, report)| {
        let traffic = report.audit.traffic.filter(|traffic| traffic.seconds >= MIN_TRAFFIC_SECONDS).ok_or(id)?;
        Ok(sum.saturating_add(traffic.records.saturating_mul(DAY_SECONDS) / traffic.seconds))
    })
}

fn bytes_for(daily_records: u64, days: u32) -> u64 {
    daily_records.saturating_mul(RECORD_BYTES).saturating_mul(days.into())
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
    let daily_records = match daily_records(facts) {
        Ok(records) => records,
        Err(id) => {
            let action = "Wait half a minute after it starts. It must run release 0.7 or later";
            return unknown(format!("node {id} has not measured its request rate"), action);
        }
    };
    for (id, report) in without_forecast {
        let Some(AuditTraffic { days, max_bytes, .. }) = report.audit.traffic else { continue };
        let needed = bytes_for(daily_records, days);
        let needs = format!("at the request rate since the nodes started, audit.days needs about {}", size(needed));
        if needed > max_bytes {
            let action = "Raise audit.max_bytes if that rate is normal. Otherwise wait until the trail is two days old";
            return unknown(format!("{needs}, but audit.max_bytes is {}", size(max_bytes)), action);
        }
        if let Some(capacity) = report.audit.capacity.filter(|capacity| needed > capacity.disk_bytes) {
            let action = "Enlarge the disk if that rate is normal. Otherwise wait until the trail is two days old";
            let room = size(capacity.disk_bytes);
            return unknown(format!("{needs}, but the disk of node {id} has room for {room}"), action);
        }
    }
    Vec::new()
}

#[cfg(test)]
mod tests {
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

    #[test]
    fn small_disk_is_reported_with_its_retention() {
        let mut facts = cluster(3);
        let capacity = |max_bytes| AuditCapacity { days: 90, max_bytes, stored_bytes: GIB, disk_bytes: 10 * GIB };
        report(&mut facts, 1).audit.forecast = None;
        report(&mut facts, 1).audit.capacity = Some(capacity(AUDIT_DEFAULT_BYTES));
        assert_eq!(found(&facts), [""; 0]);

        report(&mut facts, 1).audit.capacity = Some(capacity(145 * GIB));
        assert_eq!(small_disks(&facts).len(), 1);

        let forecast = |needed_bytes| Some(AuditForecast { days: 90, max_bytes: 145 * GIB, needed_bytes });
        report(&mut facts, 1).audit.forecast = forecast(9 * GIB);
        assert_eq!(found(&facts), [""; 0]);

        report(&mut facts, 1).audit.forecast = forecast(180 * GIB);
        assert_eq!(found(&facts).len(), 1);
        let finding = small_disks(&facts).remove(0);
        assert!(finding.message.contains("that is about 5 days, but audit.days is 90"), "{finding:?}");
    }
}
