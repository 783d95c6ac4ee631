//! Secrets Manager operations. Checks run in AWS's order: existence, then scheduled deletion, then everything else.

pub(crate) mod access;
pub(crate) mod backup_targets;
mod batch_describe;
mod batch_get;
pub(crate) mod changed_keys;
mod create;
mod date_index;
pub(crate) mod default_key;
mod delete;
pub(crate) mod describe;
pub(crate) mod encryption;
pub(crate) mod environments;
pub(crate) mod expiring;
pub(crate) mod exposure;
mod fields;
mod filter;
pub(crate) mod folder;
mod get;
pub(crate) mod history;
mod list;
pub(crate) mod messages;
mod next_token;
mod put;
pub(crate) mod random_password;
mod replication;
mod resource_policies;
mod restore;
pub(crate) mod search;
mod tags;
pub(crate) mod targets;
mod update;
pub(crate) mod usage;
pub(crate) mod validate;
mod version_stage;
mod versions;
mod walk;
pub(crate) mod watch;

pub(crate) use access::{BatchExplainOwnAccess, ExplainOwnAccess};
pub(crate) use batch_describe::DescribeSecrets;
pub(crate) use batch_get::BatchGetSecretValue;
pub(crate) use create::CreateSecret;
pub(crate) use date_index::DateOrders;
pub(crate) use delete::DeleteSecret;
pub(crate) use describe::{DescribeSecret, describe};
pub(crate) use encryption::{authorize_delegated_use, decrypt_backup_value, key_of_current, keys_unchanged_since};
pub(crate) use exposure::ListExposedSecrets;
pub(crate) use fields::ListSecretFields;
pub(crate) use get::GetSecretValue;
pub(crate) use history::{DescribeSecretHistory, PreviewSchedule};
pub(crate) use list::{ListSecrets, name_bounds};
pub(crate) use put::{PutSecretValue, plan_value};
pub(crate) use random_password::{GetRandomPassword, random_password};
pub(crate) use replication::{
    AssociateCrossAccountReplica, DisassociateCrossAccountReplica, RemoveRegionsFromReplication,
    ReplicateSecretToRegions, StopReplicationToReplica, missing_wraps,
};
pub(crate) use resource_policies::{
    DeleteResourcePolicy, GetResourcePolicy, ListResourcePolicies, PutResourcePolicy, ValidateResourcePolicy,
};
pub(crate) use restore::RestoreSecret;
pub(crate) use search::SearchSecrets;
pub(crate) use tags::{TagResource, UntagResource};
pub(crate) use update::UpdateSecret;
pub(crate) use version_stage::UpdateSecretVersionStage;
pub(crate) use versions::ListSecretVersionIds;

use state::Applied;
use types::names::ARN_SUFFIX_CHARS;
use types::{Namespace, SecretArn, SecretName};

use messages::SecretOutput;

const SUFFIX_ALPHABET: &[u8; 62] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

/// Builds the response for a write that returns only the secret's ARN and name.
fn secret_output(applied: Applied) -> Option<SecretOutput> {
    let Applied::Written { arn, name, .. } = applied else { return None };
    Some(SecretOutput { arn, name })
}

/// Generates a new ARN with a random suffix.
pub(crate) fn new_arn(namespace: &Namespace, name: &SecretName) -> SecretArn {
    let mut suffix = String::with_capacity(ARN_SUFFIX_CHARS);
    while suffix.len() < ARN_SUFFIX_CHARS {
        // Rejection sampling avoids bias: six bits give 64 values, and the two outside the alphabet are discarded.
        let random = key_service::random::<{ 2 * ARN_SUFFIX_CHARS }>();
        let characters = random.iter().filter_map(|byte| SUFFIX_ALPHABET.get(usize::from(byte & 0x3f)));
        suffix.extend(characters.map(|&byte| char::from(byte)).take(ARN_SUFFIX_CHARS - suffix.len()));
    }
    SecretArn::new(namespace, name, &suffix)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use types::Region;

    use super::*;

    #[test]
    fn arn_suffixes_are_uniform() {
        let namespace =
            Namespace { account: "123456789012".parse().unwrap(), region: Region::parse("us-east-1").unwrap() };
        let name = SecretName::parse("n").unwrap();
        let mut seen = BTreeMap::<char, u32>::new();
        for _ in 0..10_000 {
            let arn = new_arn(&namespace, &name);
            let suffix = &arn.as_str()[arn.as_str().len() - ARN_SUFFIX_CHARS - 1..];
            assert!(suffix.starts_with('-'), "{suffix}");
            suffix[1..].chars().for_each(|c| *seen.entry(c).or_default() += 1);
        }
        // 60,000 samples over 62 characters: 968 expected, standard deviation 31. Modulo bias would give 1,170.
        assert_eq!(seen.len(), 62);
        assert!(seen.values().all(|count| (968 - 186..968 + 186).contains(count)), "{seen:?}");
    }
}
