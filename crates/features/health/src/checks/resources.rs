//! Checks each node's disk, clock and keys.

use std::time::Duration;

use types::format::{counted, rounded_duration, size};
use types::{NodeId, Timestamp, limits};

use crate::facts::{ClockOffset, ClusterFacts, Disk, Unsealing};
use crate::finding::{Check, Finding, Severity};

/// Free space below which a disk is a problem, whatever its size.
const MIN_FREE_BYTES: u64 = 256 << 20;
/// The share of free space below which a disk is a problem or a warning. The bounds spare large, shared disks.
const PROBLEM_PERCENT: u64 = 5;
const PROBLEM_BELOW_BYTES: u64 = 2 << 30;
const WARNING_PERCENT: u64 = 20;
const WARNING_BELOW_BYTES: u64 = 20 << 30;
const MIN_FREE_INODES: u64 = 1_000;

const CLOCK_WARNING: Duration = Duration::from_secs(1);
/// The difference between a client's clock and the cluster's that causes a warning. It exceeds a request's duration.
const CLIENT_CLOCK_WARNING: Duration = Duration::from_mins(1);
const CHECK_LATENCY: &str = "If this persists, check its load and network";
const SYNCHRONIZE: &str = "timedatectl set-ntp true";

pub(super) fn missing_reports(facts: &ClusterFacts) -> Vec<Finding> {
    let silent = facts.running().filter(|(_, node)| node.report.is_none()).map(|(member, node)| {
        let message = format!(
            "node {} (release {}) does not report its disk, certificates, audit trail or sinks",
            member.id, node.version
        );
        Finding::unknown(Check::NodeReport, message, "If this persists after it has started, check its log")
            .on(member.id)
    });
    silent.collect()
}

pub(super) fn disks(facts: &ClusterFacts) -> Vec<Finding> {
    facts.reports().filter_map(|(id, report)| Some(disk(id, report.disk)?.on(id))).collect()
}

fn disk(id: NodeId, disk: Option<Disk>) -> Option<Finding> {
    let Some(Disk { free_bytes, total_bytes, free_inodes }) = disk else {
        let message = format!("node {id} cannot measure the free space of its data directory");
        return Some(Finding::unknown(Check::Disk, message, "Check that its disk is mounted and responding"));
    };
    if let Some(inodes) = free_inodes.filter(|inodes| *inodes < MIN_FREE_INODES) {
        let message = format!("the disk of node {id} has only {inodes} free inodes");
        return Some(Finding::problem(Check::Disk, message, "Delete unrelated files, or enlarge the file system"));
    }
    let is_below = |percent: u64, bound: u64| free_bytes < (total_bytes / 100 * percent).min(bound);
    let severity = if free_bytes < MIN_FREE_BYTES || is_below(PROBLEM_PERCENT, PROBLEM_BELOW_BYTES) {
        Severity::Problem
    } else if is_below(WARNING_PERCENT, WARNING_BELOW_BYTES) {
        Severity::Warning
    } else {
        return None;
    };
    let message = format!("the disk of node {id} has {} free of {}", size(free_bytes), size(total_bytes));
    Some(Finding::new(
        Check::Disk,
        severity,
        message,
        "Free some space or enlarge the disk: a full disk stops the node",
    ))
}

pub(super) fn slow_disks(facts: &ClusterFacts) -> Vec<Finding> {
    let slow = facts.reports().filter_map(|(id, report)| {
        let millis = report.slow_sync_ms?;
        let is_sick = report.has_sick_disk();
        let delay = if is_sick { rounded_duration(Duration::from_millis(millis)) } else { format!("{millis} ms") };
        let effect = if is_sick && report.audit.failure.is_some() { ", so the node rejects requests" } else { "" };
        let severity = if is_sick { Severity::Problem } else { Severity::Warning };
        let message = format!("the disk of node {id} takes {delay} or longer to sync{effect}");
        Some(Finding::new(Check::Disk, severity, message, "Check the disk for errors and for competing load").on(id))
    });
    slow.collect()
}

pub(super) fn repairs(facts: &ClusterFacts) -> Vec<Finding> {
    let each = facts.reports().flat_map(|(id, report)| report.repairs.iter().map(move |repairs| (id, repairs)));
    let findings = each.map(|(id, repairs)| {
        let message =
            format!("node {id} has made {}; the latest: {}", counted(repairs.count, "repair"), repairs.latest);
        Finding::warning(Check::Repair, message, "Check its disk, which may be failing. Its log lists every repair")
            .on(id)
    });
    findings.collect()
}

/// Compares each clock with the median, so that the result does not depend on which node collected the facts.
pub(super) fn clocks(facts: &ClusterFacts) -> Vec<Finding> {
    let Some(median) = median_clock(facts) else { return Vec::new() };
    facts.running().filter_map(|(member, node)| Some(clock(member.id, node.clock, median)?.on(member.id))).collect()
}

/// Returns the nodes that [`clocks`] gives the benefit of the doubt, for the production checklist.
pub(super) fn uncertain_clocks(facts: &ClusterFacts) -> Vec<Finding> {
    let Some(median) = median_clock(facts) else {
        return vec![Finding::unknown(Check::Clock, "no clock could be read in time", CHECK_LATENCY)];
    };
    let findings = facts.running().filter_map(|(member, node)| {
        let id = member.id;
        let offset = node.clock?;
        let error_ms = offset.error_ms.saturating_add(median.error_ms);
        let largest = Duration::from_millis(offset.ahead_ms.abs_diff(median.ahead_ms).saturating_add(error_ms));
        let is_uncertain = largest > CLOCK_WARNING && clock(id, Some(offset), median).is_none();
        let message = format!("node {id} responded too slowly to tell whether its clock is within a second");
        is_uncertain.then(|| Finding::unknown(Check::Clock, message, CHECK_LATENCY).on(id))
    });
    findings.collect()
}

fn median_clock(facts: &ClusterFacts) -> Option<ClockOffset> {
    let mut offsets: Vec<ClockOffset> = facts.running().filter_map(|(_, node)| node.clock).collect();
    offsets.sort_by_key(|offset| offset.ahead_ms);
    offsets.get(offsets.len() / 2).copied()
}

fn clock(id: NodeId, offset: Option<ClockOffset>, median: ClockOffset) -> Option<Finding> {
    let Some(offset) = offset else {
        let message = format!("the clock of node {id} could not be read in time");
        return Some(Finding::unknown(Check::Clock, message, CHECK_LATENCY));
    };
    let measured = Duration::from_millis(offset.ahead_ms.abs_diff(median.ahead_ms));
    let certain = measured.saturating_sub(Duration::from_millis(offset.error_ms.saturating_add(median.error_ms)));
    let severity = if certain > limits::PURGE_CLOCK_SKEW { Severity::Problem } else { Severity::Warning };
    let direction = if offset.ahead_ms > median.ahead_ms { "ahead of" } else { "behind" };
    let message = format!("the clock of node {id} is {} {direction} the other nodes", rounded_duration(measured));
    (certain > CLOCK_WARNING)
        .then(|| Finding::new(Check::Clock, severity, message, "Synchronize the nodes' clocks").run(SYNCHRONIZE))
}

/// Compares a client's clock with a node's, which detects an error that all nodes share.
pub fn client_clock(client: Timestamp, node: Timestamp) -> Option<Finding> {
    let difference = client.since(node).max(node.since(client));
    let message = format!("this machine's clock differs from the cluster's by {}", rounded_duration(difference));
    (difference > CLIENT_CLOCK_WARNING)
        .then(|| Finding::warning(Check::Clock, message, "Synchronize the clock that is wrong").run(SYNCHRONIZE))
}

pub(super) fn keys(facts: &ClusterFacts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (id, report) in facts.reports() {
        if report.has_unlocked_keys {
            let message = format!("node {id} cannot lock its keys in memory, so they may be swapped to disk");
            let action = "Set LimitMEMLOCK=infinity and MemorySwapMax=0 in its systemd unit, and restart it";
            findings.push(Finding::warning(Check::KeyMemory, message, action).on(id));
        }
        if report.barrier_key_overdue {
            let finding = Finding::warning(Check::BarrierKey, "automatic barrier key rotation has failed", "Rotate it");
            let option = match report.next_start.as_ref().map(|start| start.unsealing) {
                Some(Unsealing::NeedsPassphrase) => " --with-passphrase",
                Some(Unsealing::NeedsShares) => " --with-shares",
                _ => "",
            };
            findings.push(finding.on(id).run(format!("conclave operator rotate-barrier{option}")));
        }
    }
    findings
}

pub(super) fn keyring(facts: &ClusterFacts) -> Vec<Finding> {
    let percent = (100 * facts.keyring_bytes / limits::KEYRING_ROUTINE_BYTES).min(100);
    let severity = match percent {
        ..70 => return Vec::new(),
        70..99 => Severity::Warning,
        _ => Severity::Problem,
    };
    let message = format!("the keyring is {percent}% full, and barrier key rotations stop when it is full");
    let finding = Finding::new(Check::BarrierKey, severity, message, "As root, let the cluster remove old terms");
    vec![finding.run("conclave cluster config set keys.retire_barrier_terms=true")]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::testing::{NOW, cluster, found, node, report};

    #[test]
    fn keyring_is_reported_long_before_it_is_full() {
        let at = |kib: usize| found(&ClusterFacts { keyring_bytes: kib << 10, ..cluster(3) }).concat();
        assert_eq!([10, 80, 111].map(at), ["", "warning barrier-key", "problem barrier-key"]);
    }

    #[test]
    fn disk_thresholds_scale_with_size() {
        for (free_mib, total_gib, expected) in [
            (255, 1, Some(Severity::Problem)),
            (300, 1, None),
            (500, 10, Some(Severity::Problem)),
            (1_000, 10, Some(Severity::Warning)),
            (3_000, 10, None),
            (3_000, 1_000, Some(Severity::Warning)),
            (30_000, 1_000, None),
        ] {
            let space = Disk { free_bytes: free_mib << 20, total_bytes: total_gib << 30, free_inodes: None };
            assert_eq!(disk(NodeId(1), Some(space)).map(|it| it.severity), expected, "{free_mib} of {total_gib}");
        }
    }

    #[test]
    fn exhausted_inodes_and_unmeasured_disks_are_reported() {
        let mut facts = cluster(3);
        report(&mut facts, 1).disk = None;
        report(&mut facts, 2).disk.as_mut().unwrap().free_inodes = Some(3);
        assert_eq!(found(&facts), ["problem disk 2", "unknown disk 1"]);
    }

    #[test]
    fn slow_disks_and_repairs_name_their_node() {
        let mut facts = cluster(3);
        report(&mut facts, 1).repairs = vec![crate::RepairFacts { count: 2, latest: "rewrote a file".to_owned() }];
        report(&mut facts, 2).slow_sync_ms = Some(2_000);
        report(&mut facts, 2).audit.failure = Some("its disk is too slow".to_owned());
        assert_eq!(found(&facts), ["problem disk 2", "warning repair 1"]);
        report(&mut facts, 3).slow_sync_ms = Some(400);
        let mild = slow_disks(&facts).remove(1);
        assert_eq!(
            (mild.severity, &*mild.message),
            (Severity::Warning, "the disk of node 3 takes 400 ms or longer to sync")
        );
    }

    #[test]
    fn wrong_clock_is_blamed_even_if_it_collected_the_facts() {
        let with = |offsets: [i64; 3], error_ms| {
            let mut facts = cluster(3);
            for (id, ahead_ms) in (1..).zip(offsets) {
                node(&mut facts, id).clock = Some(ClockOffset { ahead_ms, error_ms });
            }
            found(&facts)
        };
        assert_eq!(with([0, -60_000, -60_010], 5), ["problem clock 1"]);
        assert_eq!(with([0, 2_000, 0], 5), ["warning clock 2"]);
        assert_eq!(with([0, i64::MIN, i64::MAX], 5), ["problem clock 2", "problem clock 3"]);
        assert!(with([0, 2_000, 0], 600).is_empty());
    }

    #[test]
    fn unread_clock_is_unknown() {
        let mut facts = cluster(3);
        node(&mut facts, 2).clock = None;
        assert_eq!(found(&facts), ["unknown clock 2"]);
    }

    #[test]
    fn client_clock_is_compared_in_both_directions() {
        assert_eq!(client_clock(NOW, NOW.plus(Duration::from_secs(20))), None);
        assert!(client_clock(NOW, NOW.plus_days(1)).is_some() && client_clock(NOW.plus_days(1), NOW).is_some());
    }

    #[test]
    fn key_findings_are_warnings() {
        let mut facts = cluster(3);
        report(&mut facts, 1).barrier_key_overdue = true;
        report(&mut facts, 2).has_unlocked_keys = true;
        assert_eq!(found(&facts), ["warning key-memory 2", "warning barrier-key 1"]);
    }
}
