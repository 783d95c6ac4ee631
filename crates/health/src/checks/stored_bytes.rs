//! Checks the stored bytes against their quotas, and the quota against each node's memory.

use types::format::size;
use types::limits;

use crate::facts::{ClusterFacts, StorageFacts};
use crate::finding::{Check, Finding, Severity};

const WARNING_PERCENT: u64 = 80;
/// Writes fail before the usage reaches the quota exactly.
const FULL_PERCENT: u64 = 99;

pub(super) fn usage(facts: &ClusterFacts) -> Vec<Finding> {
    let Some(StorageFacts { used, quota, largest_account, account_quota }) = facts.storage else { return Vec::new() };
    let account = largest_account
        .filter(|_| account_quota < quota)
        .and_then(|(id, used)| almost_full(&format!("account {id}"), used, account_quota, "stored-bytes-per-account"));
    let severity = if used >= quota / 100 * FULL_PERCENT { Severity::Problem } else { Severity::Warning };
    let cluster = almost_full("the cluster", used, quota, "stored-bytes").map(|found| Finding { severity, ..found });
    cluster.into_iter().chain(account).collect()
}

fn almost_full(subject: &str, used: u64, quota: u64, name: &str) -> Option<Finding> {
    let percent = used.saturating_mul(100).checked_div(quota).filter(|percent| *percent >= WARNING_PERCENT)?;
    let message = format!("{subject} stores {}, which is {percent}% of its quota of {}", size(used), size(quota));
    let action = "Writes fail at the quota. Delete secrets without a recovery window, or raise the quota if the nodes \
                  have enough memory";
    Some(Finding::warning(Check::StoredBytes, message, action).run(format!("conclave cluster set-quota {name} BYTES")))
}

pub(super) fn memory(facts: &ClusterFacts) -> Vec<Finding> {
    let findings = facts.reports().filter_map(|(id, report)| {
        let (quota, memory) = (facts.storage?.quota, report.memory_bytes?);
        let safe = limits::storable_bytes(memory);
        let message = format!(
            "the quota of {} on stored bytes does not fit node {id}, whose {} of memory can safely hold {}",
            size(quota),
            size(memory),
            size(safe)
        );
        let finding = Finding::warning(Check::StoredBytes, message, "Give the node more memory, or lower the quota");
        (quota > safe).then(|| finding.on(id).run(format!("conclave cluster set-quota stored-bytes {safe}")))
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::testing::{cluster, found, report};

    fn storing(used_mib: u64, account_quota_mib: u64) -> ClusterFacts {
        let (used, account_quota) = (used_mib << 20, account_quota_mib << 20);
        let largest_account = Some(("123456789012".parse().unwrap(), used));
        ClusterFacts {
            storage: Some(StorageFacts { used, quota: 100 << 20, largest_account, account_quota }),
            ..cluster(3)
        }
    }

    #[test]
    fn warns_at_eighty_percent() {
        assert!(found(&storing(79, 100)).is_empty());
        assert_eq!(found(&storing(80, 100)), ["warning stored-bytes"]);
        assert_eq!(found(&storing(8, 10)), ["warning stored-bytes"]);
    }

    #[test]
    fn only_a_full_cluster_is_a_problem() {
        assert_eq!(found(&storing(99, 100)), ["problem stored-bytes"]);
        assert_eq!(found(&storing(10, 10)), ["warning stored-bytes"]);
    }

    #[test]
    fn names_node_with_too_little_memory() {
        let mut facts = storing(1, 100);
        report(&mut facts, 1).memory_bytes = Some(4 << 30);
        report(&mut facts, 2).memory_bytes = Some(512 << 20);
        assert_eq!(found(&facts), ["warning stored-bytes 2"]);
    }
}
