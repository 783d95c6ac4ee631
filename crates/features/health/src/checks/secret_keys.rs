//! Reports live secrets whose KMS key is disabled, scheduled for deletion or destroyed.

use types::format::counted;
use types::shell::quoted;

use crate::facts::{ClusterFacts, KeyFault, UnusableKey};
use crate::finding::{Check, Finding, Severity};
use crate::format::date;

/// The number of keys that get a finding of their own.
const MAX_LISTED_KEYS: usize = 20;

pub(super) fn unusable(facts: &ClusterFacts) -> Vec<Finding> {
    let mut keys = Vec::from_iter(&facts.unusable_keys);
    keys.sort_by_key(|key| (severity(key), key.fault));
    let unlisted = keys.split_off(keys.len().min(MAX_LISTED_KEYS));
    keys.into_iter().map(finding).chain(summary(&unlisted)).collect()
}

/// An operator can repair neither a tenant's key nor a destroyed one.
fn severity(key: &UnusableKey) -> Severity {
    if key.tenant.is_some() || key.fault == KeyFault::Destroyed { Severity::Warning } else { Severity::Problem }
}

fn finding(key: &UnusableKey) -> Finding {
    let UnusableKey { fault, id, tenant, region, secrets } = key;
    let secrets = counted(secrets, "secret");
    let owner = tenant.map(|account| format!(" of account {account}")).unwrap_or_default();
    let name = format!("KMS key {id}{owner} in {region}");
    let message = match fault {
        KeyFault::PendingDeletion(due) => {
            format!("{name} will be deleted on {}, and {secrets} with it, which cannot be used until then", date(*due))
        }
        KeyFault::Disabled => format!("{secrets} cannot be used, because {name} is disabled"),
        KeyFault::Destroyed => format!("{secrets} cannot be used, because {name} has been deleted"),
    };
    let advise = |action| Finding::new(Check::SecretKey, severity(key), &message, action);
    let region = quoted(region);
    match fault {
        _ if tenant.is_some() => advise("Notify that account's administrator"),
        KeyFault::PendingDeletion(_) => advise("Delete the secrets, or cancel the deletion and then enable the key")
            .run(format!("conclave key cancel-deletion {id} --region {region}")),
        KeyFault::Disabled => {
            advise("Delete the secrets, or enable the key").run(format!("conclave key enable {id} --region {region}"))
        }
        KeyFault::Destroyed => advise("Delete the secrets, or restore a backup from before the key was deleted"),
    }
}

fn summary(unlisted: &[&UnusableKey]) -> Option<Finding> {
    let severity = severity(unlisted.first()?);
    let secrets: u64 = unlisted.iter().map(|key| key.secrets).sum();
    let deadline = match unlisted.iter().map(|key| key.fault).min()? {
        KeyFault::PendingDeletion(due) => format!(", and the next deletion is on {}", date(due)),
        KeyFault::Disabled | KeyFault::Destroyed => String::new(),
    };
    let keys = counted(unlisted.len(), "more KMS key");
    let message = format!("{keys} cannot be used, which affects up to {}{deadline}", counted(secrets, "secret"));
    Some(Finding::new(Check::SecretKey, severity, message, "Resolve the findings above to see them"))
}

#[cfg(test)]
mod tests {
    use types::KeyId;

    use super::*;
    use crate::checks::testing::{NOW, cluster, found};

    fn key(fault: KeyFault) -> UnusableKey {
        UnusableKey { fault, id: KeyId([1; 16]), tenant: None, region: "eu-west-1".to_owned(), secrets: 3 }
    }

    #[test]
    fn pending_deletion_states_the_number_and_the_date() {
        let message = finding(&key(KeyFault::PendingDeletion(NOW))).message;
        assert!(message.contains("deleted on 2023-11-14 22:13 UTC, and 3 secrets"), "{message}");
    }

    #[test]
    fn only_keys_that_the_first_account_can_repair_are_problems() {
        let tenant = Some("210987654321".parse().unwrap());
        for (key, expected) in [
            (key(KeyFault::PendingDeletion(NOW)), "problem secret-key"),
            (key(KeyFault::Disabled), "problem secret-key"),
            (key(KeyFault::Destroyed), "warning secret-key"),
            (UnusableKey { tenant, ..key(KeyFault::PendingDeletion(NOW)) }, "warning secret-key"),
        ] {
            assert_eq!(found(&ClusterFacts { unusable_keys: vec![key], ..cluster(3) }), [expected]);
        }
    }

    #[test]
    fn many_keys_are_summarized_after_the_most_urgent() {
        let mut unusable_keys = vec![key(KeyFault::Disabled); 99];
        unusable_keys.push(key(KeyFault::PendingDeletion(NOW)));

        let findings = unusable(&ClusterFacts { unusable_keys, ..cluster(3) });
        assert_eq!(findings.len(), MAX_LISTED_KEYS + 1);
        assert!(findings[0].message.contains("will be deleted"));
        assert_eq!(
            findings[MAX_LISTED_KEYS].message,
            "80 more KMS keys cannot be used, which affects up to 240 secrets"
        );
    }
}
