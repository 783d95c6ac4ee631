//! Quotas: upper limits on the number of things that callers make.
//!
//! They are part of the state, and not of any node's configuration, because [`State::apply`] must come to the same
//! result on every node. No decision rests on them, so setting one makes no command void. Invariants do not name them
//! either: a state with more than a quota must still load. A quota that is lowered removes nothing; only more is
//! refused. A new version of a secret makes room down to the quota, as always: the oldest versions go that have no
//! label and are not young.
//!
//! Limits on one request are not quotas: they stand in [`types::limits`], and are the upper bounds of the quotas.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use types::{ApiError, ErrorCode, limits};

use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

macro_rules! quotas {
    ($(#[doc = $doc:literal] $quota:ident = $name:literal: $default:expr, $bounds:expr;)+) => {
        /// Things whose number has a quota.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Quota {
            $(#[doc = $doc] $quota,)+
        }

        impl Quota {
            /// All quotas.
            pub const ALL: &'static [Self] = &[$(Self::$quota),+];

            /// The quota's name, in kebab case.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$quota => $name,)+
                }
            }

            /// Description of the quota, with its unit and AWS's own value.
            pub fn description(self) -> &'static str {
                match self {
                    $(Self::$quota => $doc,)+
                }
                .trim()
            }

            /// Value of the quota while no other one was set.
            pub const fn default_value(self) -> usize {
                match self {
                    $(Self::$quota => $default,)+
                }
            }

            /// The values that it can have.
            pub const fn bounds(self) -> RangeInclusive<usize> {
                match self {
                    $(Self::$quota => $bounds,)+
                }
            }
        }
    };
}

// The upper bounds are limited by the size of one command and one record, the lower ones by the needs of rotations. All
// of it decides the results of `apply`, and records of quotas are in this order: add at the end, and change nothing.
quotas! {
    #[doc = " Secrets and replicas of an account in a region, those that are scheduled for deletion too (AWS: 500,000)."]
    SecretsPerRegion = "secrets-per-region": limits::SECRETS_PER_REGION, 1..=10_000_000;
    #[doc = " Versions of a secret, labelled or not (AWS: about 100)."]
    VersionsPerSecret = "versions-per-secret": limits::VERSIONS_PER_SECRET, 10..=1_000;
    #[doc = " Staging labels of its own on all the versions of a secret (AWS: 20)."]
    LabelsPerSecret = "labels-per-secret": limits::STAGING_LABELS_PER_SECRET, 3..=100;
    #[doc = " Tags of a secret (AWS: 50)."]
    TagsPerSecret = "tags-per-secret": limits::TAGS_PER_SECRET, 0..=limits::TAGS_PER_REQUEST;
    #[doc = " Regions that a secret is replicated to (AWS: no number is known)."]
    ReplicasPerSecret = "replicas-per-secret": limits::REPLICAS_PER_SECRET, 0..=limits::REGIONS_PER_REQUEST;
    #[doc = " Customer keys of an account in a region (AWS: 100,000)."]
    KeysPerRegion = "keys-per-region": limits::KEYS_PER_REGION, 1..=1_000_000;
    #[doc = " Aliases of a key (AWS: 50)."]
    AliasesPerKey = "aliases-per-key": limits::ALIASES_PER_KEY, 0..=200;
    #[doc = " Grants of a key (AWS: 50,000)."]
    GrantsPerKey = "grants-per-key": limits::GRANTS_PER_KEY, 0..=100_000;
    #[doc = " Tags of a key (AWS: 50)."]
    TagsPerKey = "tags-per-key": limits::TAGS_PER_KEY, 0..=limits::TAGS_PER_REQUEST;
    #[doc = " Rotations of a key on demand, in all its life (AWS: 25)."]
    OnDemandRotationsPerKey = "on-demand-rotations-per-key": limits::ON_DEMAND_ROTATIONS, 0..=500;
    #[doc = " Bytes of a key's policy (AWS: 32,768)."]
    KeyPolicyBytes = "key-policy-bytes": limits::KEY_POLICY_BYTES, 1_024..=limits::KEY_POLICY_BYTES;
}

impl Quota {
    /// The quota of that name.
    pub fn of_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|quota| quota.name() == name)
    }
}

/// The quotas that were set. The others have their defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Quotas {
    /// Value of each quota that was set, which may equal the default. At least one.
    pub set: BTreeMap<Quota, usize>,
}

/// Another value for a quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SetQuota {
    /// The quota.
    pub quota: Quota,
    /// The new value.
    pub value: usize,
}

impl State {
    /// The value of a quota.
    pub fn quota(&self, quota: Quota) -> usize {
        let set = self.quotas.as_ref().and_then(|quotas| quotas.set.get(&quota));
        set.copied().unwrap_or(quota.default_value())
    }

    /// # Errors
    /// InvalidParameter outside of the quota's bounds.
    pub(crate) fn set_quota(&mut self, command: SetQuota) -> Outcome {
        let SetQuota { quota, value } = command;
        if self.cluster.is_none() {
            return Err(Refusal::Conflict);
        }
        if !quota.bounds().contains(&value) {
            return Err(outside_bounds(quota).into());
        }
        Arc::make_mut(self.quotas.get_or_insert_default()).set.insert(quota, value);
        Ok(Applied::QuotaSet)
    }
}

fn outside_bounds(quota: Quota) -> ApiError {
    let (lowest, highest) = quota.bounds().into_inner();
    let message = format!("The quota {} can be from {lowest} to {highest}.", quota.name());
    ApiError::new(ErrorCode::InvalidParameter, message)
}

impl Stored for Quotas {
    type Key = ();

    fn key(&self) {}

    fn check(&self, _: &State) -> Check {
        ensure(!self.set.is_empty(), "sets none")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quota_has_one_name_in_kebab_case_and_a_default_within_its_bounds() {
        for (at, quota) in Quota::ALL.iter().enumerate() {
            let name = quota.name();
            assert!(name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-'), "{name}");
            assert_eq!(Quota::of_name(name), Some(*quota));
            assert!(!Quota::ALL[..at].contains(quota), "{name} is there twice");
            assert!(quota.bounds().contains(&quota.default_value()), "{name}");
            assert!(quota.description().contains("(AWS: "), "{name}");
        }
        assert_eq!(Quota::of_name("Versions-Per-Secret"), None);
    }
}
