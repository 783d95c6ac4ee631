//! Checks for logins that can delete the MFA device that another user is enrolling, or take its name.

use super::read_only_access::shortened;
use crate::facts::ClusterFacts;
use crate::finding::{Check, Finding};

pub(super) fn too_wide(facts: &ClusterFacts) -> Vec<Finding> {
    if facts.wide_mfa_policies.is_empty() {
        return Vec::new();
    }
    let users = shortened(facts.wide_mfa_policies.iter().cloned()).join(", ");
    let message = format!("a policy of {users} also matches the MFA devices of a user whose name starts the same way");
    let action = "In the inline policy, usually own-credentials, append -${aws:userid} to the resource \
                  mfa/${aws:username}-*";
    vec![Finding::warning(Check::MfaPolicy, message, action)]
}
