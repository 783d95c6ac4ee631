//! Reports identity providers whose signing keys cannot be fetched.
//!
//! Findings name only the server, because the permission to describe the cluster does not include listing providers.

use std::collections::BTreeMap;
use std::time::Duration;

use types::format::{counted, node_list};
use types::{NodeId, limits};

use crate::facts::{ClusterFacts, ProviderFailure};
use crate::finding::{Check, Finding, Severity};
use crate::format::date;

pub(super) fn own(facts: &ClusterFacts) -> Vec<Finding> {
    let mut providers = BTreeMap::<_, Vec<_>>::new();
    for (id, report) in facts.reports() {
        for failure in &report.provider_failures.own {
            providers.entry(failure.uid).or_default().push((id, failure));
        }
    }
    providers.values().filter_map(|failures| finding(facts, failures)).chain(pending(facts)).collect()
}

fn pending(facts: &ClusterFacts) -> Option<Finding> {
    let waiting = facts.reports().filter(|(_, report)| report.provider_failures.pending > 0);
    let nodes: Vec<NodeId> = waiting.map(|(id, _)| id).collect();
    if nodes.is_empty() {
        return None;
    }
    let message = format!("the keys of an identity provider have not been fetched yet on {}", node_list(nodes));
    Some(Finding::unknown(Check::IdentityProvider, message, "Check again in a few seconds"))
}

/// Describes one provider by the node that loses its keys first.
fn finding(facts: &ClusterFacts, failures: &[(NodeId, &ProviderFailure)]) -> Option<Finding> {
    let key_age = |failure: &ProviderFailure| failure.key_age_s.map_or(Duration::MAX, Duration::from_secs);
    let (_, worst) = failures.iter().max_by_key(|(_, failure)| key_age(failure))?;
    let effect = match limits::IDENTITY_KEYS_MAX_AGE.checked_sub(key_age(worst)) {
        Some(remaining) => format!("its tokens will be rejected from {}", date(facts.now.plus(remaining))),
        None => "its tokens are rejected".to_owned(),
    };
    // A short outage does no harm, and a standby's site may be unable to reach the provider.
    let is_urgent = |(id, failure): &(NodeId, &ProviderFailure)| {
        key_age(failure) >= limits::IDENTITY_KEYS_AGE && !facts.is_standby(*id)
    };
    let severity = if failures.iter().any(is_urgent) { Severity::Problem } else { Severity::Warning };
    let nodes = node_list(failures.iter().map(|(id, _)| *id));
    let ProviderFailure { server, error, .. } = worst;
    let message = format!("{nodes} cannot fetch the keys of the identity provider at {server}, so {effect}: {error}");
    let action =
        "Repair the provider or the route to it. Otherwise have an administrator give it static keys, or delete it";
    Some(Finding::new(Check::IdentityProvider, severity, message, action))
}

pub(super) fn tenants(facts: &ClusterFacts) -> Vec<Finding> {
    let Some(count @ 1..) = facts.reports().map(|(_, report)| report.provider_failures.tenants).max() else {
        return Vec::new();
    };
    let message = format!("the keys of {} in other accounts cannot be fetched", counted(count, "identity provider"));
    vec![Finding::warning(Check::IdentityProvider, message, "The nodes' logs name the providers and the causes")]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::testing::{cluster, found, report};

    fn failing(key_ages: [Option<u64>; 2]) -> ClusterFacts {
        let mut facts = cluster(3);
        for (id, key_age_s) in [1, 2].into_iter().zip(key_ages) {
            let failure = ProviderFailure { uid: 7, server: "idp".to_owned(), error: "refused".to_owned(), key_age_s };
            report(&mut facts, id).provider_failures.own.push(failure);
        }
        facts
    }

    #[test]
    fn outage_becomes_a_problem_long_before_the_keys_expire() {
        assert_eq!(found(&failing([Some(60), Some(60)])), ["warning identity-provider"]);

        let facts = failing([Some(60), Some(2 * 3_600)]);
        assert_eq!(found(&facts), ["problem identity-provider"]);
        assert!(own(&facts)[0].message.contains("will be rejected from 2023-11-15 20:13 UTC"));
    }

    #[test]
    fn node_without_keys_is_a_problem_at_once() {
        let facts = failing([Some(60), None]);
        assert_eq!(found(&facts), ["problem identity-provider"]);
        assert!(own(&facts)[0].message.contains("its tokens are rejected: refused"));
    }

    #[test]
    fn provider_is_unknown_until_its_first_fetch() {
        let mut facts = cluster(3);
        report(&mut facts, 2).provider_failures.pending = 1;
        assert_eq!(found(&facts), ["unknown identity-provider"]);
    }

    #[test]
    fn tenants_cause_only_a_warning() {
        let mut facts = cluster(3);
        report(&mut facts, 2).provider_failures.tenants = 4;
        assert_eq!(found(&facts), ["warning identity-provider"]);
    }
}
