//! The checks, grouped by subject. Each function returns its findings, and none if all is well.

mod alarms;
mod audit;
mod audit_retention;
mod availability;
mod background_tasks;
mod backups;
mod capacity;
mod certificates;
mod client_cas;
mod durability;
pub mod endpoints;
mod expiry;
mod history;
mod host_names;
mod identity_providers;
mod joins;
mod keyfile;
mod mfa_policies;
mod monitoring;
mod next_start;
mod paused;
pub mod production;
mod read_only_access;
mod replication;
mod resources;
mod rotations;
mod sealed;
mod secret_keys;
mod settings;
mod standbys;
mod stored_bytes;
#[cfg(test)]
mod testing;
mod time;
mod trust_policies;

use types::shell::quoted;

use crate::facts::{ClusterFacts, Member};
use crate::finding::{Finding, sort};
use crate::format::host;

pub use self::availability::has_quorum;
pub use self::certificates::{ca_warning_period, client_certificate};
pub use self::monitoring::REGULAR_SCRAPES;
pub use self::resources::client_clock;
pub use self::sealed::explain_seal;

const CHECKS: &[fn(&ClusterFacts) -> Vec<Finding>] = &[
    history::conflict,
    history::abandoned_changes,
    history::lost_revocations,
    availability::quorum,
    availability::members,
    availability::network,
    availability::voters,
    next_start::nodes,
    next_start::names,
    joins::in_progress,
    durability::lost_data,
    durability::checkpoints,
    durability::checkpoint_space,
    replication::lag,
    standbys::lag,
    standbys::unsealing,
    replication::digests,
    replication::versions,
    replication::resume,
    paused::drill,
    resources::missing_reports,
    background_tasks::panicked,
    resources::disks,
    resources::slow_disks,
    resources::repairs,
    resources::clocks,
    time::jumps,
    time::log_time,
    stored_bytes::usage,
    stored_bytes::memory,
    capacity::usage,
    resources::keys,
    resources::keyring,
    certificates::nodes,
    certificates::clients,
    client_cas::unlisted,
    client_cas::predecessor,
    expiry::review_credentials,
    identity_providers::own,
    identity_providers::tenants,
    secret_keys::unusable,
    expiry::secrets,
    read_only_access::legacy,
    mfa_policies::too_wide,
    trust_policies::open,
    host_names::missing,
    audit::trails,
    audit::integrity,
    audit::sinks,
    audit_retention::reductions,
    audit_retention::forecast,
    audit_retention::small_disks,
    settings::differences,
    settings::unapplied,
    settings::proxies,
    keyfile::credentials,
    backups::schedule,
    backups::destination,
    backups::unwritable,
    rotations::failing,
    rotations::overdue,
    alarms::undelivered,
];

/// Runs every check, and returns the findings with the most urgent first.
pub fn evaluate(facts: &ClusterFacts) -> Vec<Finding> {
    let mut findings: Vec<Finding> = CHECKS.iter().flat_map(|check| check(facts)).collect();
    paused::omit_consequences(facts, &mut findings);
    durability::protect_survivors(facts, &mut findings);
    history::remove_symptoms(facts, &mut findings);
    sort(&mut findings);
    findings
}

/// Returns the command that replaces a member.
fn replace_command(member: &Member) -> String {
    format!("conclave cluster replace-node {} --host {}", member.id, quoted(host(&member.address)))
}

#[cfg(test)]
mod tests {
    use super::testing::{cluster, found};
    use super::*;

    #[test]
    fn healthy_cluster_has_no_findings() {
        assert_eq!(evaluate(&cluster(3)), []);
        assert_eq!(evaluate(&cluster(5)), []);
    }

    #[test]
    fn problems_come_first() {
        let facts = ClusterFacts { awaits_resume: true, ..cluster(1) };
        assert_eq!(found(&facts), ["problem resume", "warning voters"]);
    }

    #[test]
    fn replacement_command_is_quoted() {
        let mut facts = cluster(1);
        facts.members[0].address = "a b;c:7401".to_owned();
        assert_eq!(replace_command(&facts.members[0]), "conclave cluster replace-node 1 --host 'a b;c'");
    }
}
