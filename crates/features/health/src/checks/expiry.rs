//! Checks for stored secrets and credentials that expire soon.
//!
//! Findings name no secret or provider: the permission to describe the cluster does not include listing them.

use types::format::counted;
use types::shell::quoted;

use super::certificates::{WARNING_PERIOD, expiry};
use crate::facts::ClusterFacts;
use crate::finding::{Check, Finding};

/// Only a warning, because anyone who may tag a secret can cause it.
pub(super) fn secrets(facts: &ClusterFacts) -> Vec<Finding> {
    let findings = facts.expiring_secrets.iter().map(|(region, count)| {
        let secrets = counted(count, "secret");
        let message = format!("the expiry date of {secrets} in {region} is within 30 days, past or unreadable");
        Finding::warning(Check::SecretExpiry, message, "List them, and store each new value with its expiry date")
            .run(format!("conclave secret list --expiring 30d --region {}", quoted(region)))
    });
    findings.collect()
}

pub(super) fn review_credentials(facts: &ClusterFacts) -> Vec<Finding> {
    let due = facts.review_credentials.iter().filter(|(_, expires)| expires.since(facts.now) <= WARNING_PERIOD);
    let findings = due.map(|(server, expires)| {
        let message = format!("the token review credential for {server} {}", expiry(*expires, facts.now));
        let action = "Create a new service account token and store it, with the same --ca-file as before";
        let server = quoted(server);
        Finding::warning(Check::ReviewCredential, message, action)
            .run(format!("conclave iam oidc-provider review-tokens ARN --api-server {server} --credential-file FILE"))
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use crate::checks::testing::{NOW, cluster, found};

    #[test]
    fn expiry_never_makes_the_cluster_unhealthy() {
        let mut facts = cluster(3);
        facts.review_credentials = [0, 31].map(|days| ("https://k8s".to_owned(), NOW.plus_days(days))).into();
        facts.expiring_secrets.insert("eu-west-1".to_owned(), 2);
        assert_eq!(found(&facts), ["warning review-credential", "warning secret-expiry"]);
    }
}
