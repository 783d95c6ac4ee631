//! Checks the stored bytes against their quotas, and the quota against each node's memory.

use types::format::size;
use types::{NodeId, limits};

use crate::facts::{ClusterFacts, StorageFacts};
use crate::finding::{Check, Finding, Severity};

const WARNING_PERCENT: u64 = 80;
/// Writes fail before the usage reaches the quota exactly.
const FULL_PERCENT: u64 = 99;
/// The quota may exceed what fits a node by this fraction, because equal machines differ slightly in memory.
const TOLERANCE_DIVISOR: u64 = 16;

pub(super) fn usage(facts: &ClusterFacts) -> Vec<Finding> {
    let Some(StorageFacts { used, quota, largest_account, account_quota, .. }) = facts.storage else {
        return Vec::new();
    };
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
    let Some(storage) = &facts.storage else { return Vec::new() };
    let findings = facts.members.iter().filter_map(|member| {
        let reported = member.running().and_then(|running| running.report.as_ref()?.memory_bytes);
        let last_known = storage.memory.iter().find(|(id, _)| *id == member.id).map(|(_, memory)| *memory);
        too_small(member.id, reported.or(last_known)?, storage)
    });
    findings.collect()
}

fn too_small(id: NodeId, memory: u64, storage: &StorageFacts) -> Option<Finding> {
    let safe = limits::storable_bytes(memory);
    if storage.quota <= safe + safe / TOLERANCE_DIVISOR {
        return None;
    }
    let message = format!(
        "the quota of {} on stored bytes does not fit node {id}, whose {} of memory can safely hold {}",
        size(storage.quota),
        size(memory),
        size(safe)
    );
    // A quota near the usage would block writes.
    if storage.used >= safe / 100 * WARNING_PERCENT {
        return Some(Finding::warning(Check::StoredBytes, message, "Give the node more memory, or replace it").on(id));
    }
    let finding = Finding::warning(Check::StoredBytes, message, "Give the node more memory, or lower the quota");
    Some(finding.on(id).run(format!("conclave cluster set-quota stored-bytes {safe}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::testing::{cluster, found, report};
    use crate::facts::NodeState;

    fn storing(used_mib: u64, account_quota_mib: u64) -> ClusterFacts {
        let used = used_mib << 20;
        let account_quota = account_quota_mib << 20;
        let largest_account = Some(("123456789012".parse().unwrap(), used));
        ClusterFacts {
            storage: Some(StorageFacts { used, quota: 100 << 20, largest_account, account_quota, memory: Vec::new() }),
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

    #[test]
    fn tolerates_slightly_smaller_node() {
        let mut facts = storing(1, 100);
        report(&mut facts, 2).memory_bytes = Some(650 << 20);
        assert!(found(&facts).is_empty());
    }

    #[test]
    fn names_small_node_that_is_down() {
        let mut facts = storing(45, 100);
        facts.members[2].state = NodeState::Down(None);
        facts.storage.as_mut().unwrap().memory = vec![(NodeId(3), 384 << 20), (NodeId(9), 384 << 20)];
        let [finding] = &memory(&facts)[..] else { panic!("expected one finding") };
        assert!(finding.message.contains("node 3, whose 402 MB"), "{finding:?}");
        assert!(!format!("{finding:?}").contains("set-quota"), "a lower quota would block writes");
    }
}
