//! Checks for client CAs that may be trusted by mistake. Each of them can issue root's certificate.

use types::format::counted;

use crate::facts::ClusterFacts;
use crate::finding::{Check, Finding};

/// Only the operator knows which CA is legitimate, so no finding suggests a particular removal.
const LIST: &str = "conclave cluster client-ca list";
const MAX_NAMED: usize = 4;

pub(super) fn unlisted(facts: &ClusterFacts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (id, fingerprints) in &facts.client_cas.unlisted {
        let named: Vec<_> = fingerprints.iter().take(MAX_NAMED).map(|digits| format!("{digits:.16}")).collect();
        let cas = counted(fingerprints.len(), "client CA");
        let message = format!("the file of node {id} has {cas} that the cluster's list lacks: {}", named.join(", "));
        let action =
            "Pass each fingerprint to `client-ca add` if the CA is yours, or else to `client-ca remove`. List them";
        findings.push(Finding::warning(Check::ClientCa, message, action).on(*id).run(LIST));
    }
    findings
}

pub(super) fn predecessor(facts: &ClusterFacts) -> Vec<Finding> {
    if !facts.client_cas.has_predecessor {
        return Vec::new();
    }
    let message =
        "`client-ca rotate` or `operator rebuild` has created a client CA, and the previous one is still trusted";
    let action = "If that was you, renew all client certificates, and `client-ca remove` the previous CA. Otherwise see \
                  \"Recover from a compromise\" in the manual. List the CAs";
    vec![Finding::warning(Check::ClientCa, message, action).run(LIST)]
}

#[cfg(test)]
mod tests {
    use types::NodeId;

    use crate::checks::testing::{cluster, found};

    #[test]
    fn unlisted_and_replaced_cas_are_warnings() {
        let mut facts = cluster(3);
        facts.client_cas.has_predecessor = true;
        assert_eq!(found(&facts), ["warning client-ca"]);
        facts.client_cas.has_predecessor = false;
        facts.client_cas.unlisted.insert(NodeId(2), vec!["ab".repeat(32)]);
        assert_eq!(found(&facts), ["warning client-ca 2"]);
    }
}
