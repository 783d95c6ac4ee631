//! Reports the roles that strangers can assume, because their trust policies predate the rule for shared issuers.

use super::read_only_access::shortened;
use crate::facts::ClusterFacts;
use crate::finding::{Check, Finding};

pub(super) fn open(facts: &ClusterFacts) -> Vec<Finding> {
    if facts.open_roles.is_empty() {
        return Vec::new();
    }
    let roles = shortened(facts.open_roles.iter().cloned()).join(", ");
    let message = format!("other customers of a shared identity provider may be able to assume {roles}");
    let action = "Name your organization in each trust policy, and then revoke the role's sessions. See \"Shared \
                  issuers\" in the manual";
    vec![Finding::warning(Check::TrustPolicy, message, action)]
}
