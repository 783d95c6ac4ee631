//! Checks whether the policy `ReadOnlyAccess` still allows reading secret values, as it does after an upgrade.

use crate::facts::{ClusterFacts, ReadOnlyFacts};
use crate::finding::{Check, Finding};

/// The maximum number of identities, and of other accounts, that a finding names.
const MAX_NAMED: usize = 8;

pub(super) fn legacy(facts: &ClusterFacts) -> Vec<Finding> {
    let detail = match &facts.legacy_read_only {
        None => return Vec::new(),
        Some(ReadOnlyFacts::SessionPolicies) => "but only as a session policy of a role that may read them".to_owned(),
        Some(ReadOnlyFacts::Everywhere { identities, other_accounts }) => {
            let others =
                other_accounts.iter().map(|(account, count)| format!("{count} of the identities in account {account}"));
            let users = [shortened(identities.iter().cloned()), shortened(others)].concat();
            if users.is_empty() {
                "although no user, group or role has it".to_owned()
            } else {
                format!("and is used by {}", users.join(", "))
            }
        }
    };
    let message = format!("unlike on AWS, ReadOnlyAccess allows reading secret values, {detail}");
    let action = "Add AWSSecretsManagerClientReadOnlyAccess wherever values are needed. Then switch to AWS's meaning";
    vec![
        Finding::warning(Check::ReadOnlyAccess, message, action)
            .run("conclave cluster config unset iam.legacy_read_only_access"),
    ]
}

pub(super) fn shortened(names: impl ExactSizeIterator<Item = String>) -> Vec<String> {
    let omitted = names.len().saturating_sub(MAX_NAMED);
    names.take(MAX_NAMED).chain((omitted > 0).then(|| format!("{omitted} more"))).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::checks::testing::{cluster, found};

    fn used_by(users: usize) -> ClusterFacts {
        let identities = (0..users).map(|n| format!("user/u{n}")).collect();
        let legacy_read_only = Some(ReadOnlyFacts::Everywhere { identities, other_accounts: BTreeMap::new() });
        ClusterFacts { legacy_read_only, ..cluster(3) }
    }

    #[test]
    fn warning_names_the_first_users() {
        assert_eq!(found(&used_by(10)), ["warning read-only-access"]);
        assert!(legacy(&used_by(10))[0].message.ends_with("user/u7, 2 more"));
    }

    #[test]
    fn unused_policy_is_reported() {
        assert_eq!(legacy(&used_by(0)).len(), 1);
    }
}
