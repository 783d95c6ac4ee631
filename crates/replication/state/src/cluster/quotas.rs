//! Quotas: configurable limits on the resources that callers can create.
//!
//! Quotas are replicated state rather than node configuration, because [`State::apply`] must produce the same result on
//! every node. Authorization does not depend on them, so setting one does not invalidate any command. They are not
//! invariants either: a state that exceeds a quota must still load. Lowering a quota removes nothing and only rejects
//! further growth. As usual, adding a version to a secret prunes it down to the quota, by removing the oldest versions
//! that are unlabelled and not recent.
//!
//! Per-request limits are not quotas. They are defined in [`types::limits`] and are the upper bounds of the quotas.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use types::limits;

use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// The highest quota on stored bytes: 16 TiB.
const MAX_STORED_BYTES: usize = 1 << 44;

macro_rules! quotas {
    ($(#[doc = $doc:literal] $quota:ident = $name:literal: $default:expr, $bounds:expr;)+) => {
        /// A resource limit that operators can configure.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Quota {
            $(#[doc = $doc] $quota,)+
        }

        impl Quota {
            pub const ALL: &'static [Self] = &[$(Self::$quota),+];

            /// Returns the quota's name, in kebab case.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$quota => $name,)+
                }
            }

            /// Returns the quota's description, including its unit and AWS's value.
            pub fn description(self) -> &'static str {
                match self {
                    $(Self::$quota => $doc,)+
                }
                .trim()
            }

            /// Returns the value that applies until an operator sets one.
            pub const fn default_value(self) -> usize {
                match self {
                    $(Self::$quota => $default,)+
                }
            }

            /// Returns the range of allowed values.
            pub const fn bounds(self) -> RangeInclusive<usize> {
                match self {
                    $(Self::$quota => $bounds,)+
                }
            }
        }
    };
}

// The upper bounds follow from the maximum size of a command and a record, and the lower bounds from what rotation
// needs. The names, values and order affect the results of `apply` and the stored records: append new quotas at the
// end, and never change existing ones.
quotas! {
    #[doc = " Secrets and replicas per account and region, including those scheduled for deletion (AWS: 500,000)."]
    SecretsPerRegion = "secrets-per-region": limits::SECRETS_PER_REGION, 1..=10_000_000;
    #[doc = " Versions per secret, with or without staging labels (AWS: about 100)."]
    VersionsPerSecret = "versions-per-secret": limits::VERSIONS_PER_SECRET, 10..=1_000;
    #[doc = " Custom staging labels across all versions of a secret (AWS: 20)."]
    LabelsPerSecret = "labels-per-secret": limits::STAGING_LABELS_PER_SECRET, 3..=100;
    #[doc = " Tags per secret (AWS: 50)."]
    TagsPerSecret = "tags-per-secret": limits::TAGS_PER_SECRET, 0..=limits::TAGS_PER_REQUEST;
    #[doc = " Replica regions per secret (AWS: no known limit)."]
    ReplicasPerSecret = "replicas-per-secret": limits::REPLICAS_PER_SECRET, 0..=limits::REGIONS_PER_REQUEST;
    #[doc = " Customer managed keys per account and region (AWS: 100,000)."]
    KeysPerRegion = "keys-per-region": limits::KEYS_PER_REGION, 1..=1_000_000;
    #[doc = " Aliases per key (AWS: 50)."]
    AliasesPerKey = "aliases-per-key": limits::ALIASES_PER_KEY, 0..=200;
    #[doc = " Grants per key (AWS: 50,000)."]
    GrantsPerKey = "grants-per-key": limits::GRANTS_PER_KEY, 0..=100_000;
    #[doc = " Tags per key (AWS: 50)."]
    TagsPerKey = "tags-per-key": limits::TAGS_PER_KEY, 0..=limits::TAGS_PER_REQUEST;
    #[doc = " On-demand rotations over the lifetime of a key (AWS: 25)."]
    OnDemandRotationsPerKey = "on-demand-rotations-per-key": limits::ON_DEMAND_ROTATIONS, 0..=500;
    #[doc = " Key policy size in bytes (AWS: 32,768)."]
    KeyPolicyBytes = "key-policy-bytes": limits::KEY_POLICY_BYTES, 1_024..=limits::KEY_POLICY_BYTES;
    #[doc = " Bytes stored in the cluster. Set 0 to follow the voters' memory (AWS: no limit)."]
    StoredBytes = "stored-bytes": 0, 0..=MAX_STORED_BYTES;
    #[doc = " Bytes stored by each account. Set 0 to follow the cluster's quota (AWS: no limit)."]
    StoredBytesPerAccount = "stored-bytes-per-account": 0, 0..=MAX_STORED_BYTES;
}

impl Quota {
    pub fn of_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|quota| quota.name() == name)
    }

    /// Returns the lowest level at which the quota can be set.
    pub const fn level(self) -> Level {
        if self.is_on_stored_bytes() { Level(4) } else { Level::FIRST }
    }

    const fn is_on_stored_bytes(self) -> bool {
        matches!(self, Self::StoredBytes | Self::StoredBytesPerAccount)
    }
}

/// The quotas that were set explicitly. All others have their default values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Quotas {
    /// A value may equal the default.
    pub set: BTreeMap<Quota, usize>,
    /// The default of [`Quota::StoredBytes`], which the leader derives from the voters' memory. A downgrade drops it.
    pub default_stored_bytes: Option<u64>,
}

/// Sets a quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SetQuota {
    pub quota: Quota,
    pub value: usize,
}

impl SetQuota {
    pub(crate) const fn level(&self) -> Level {
        self.quota.level()
    }
}

/// Sets [`Quotas::default_stored_bytes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SetDefaultQuota {
    pub stored_bytes: u64,
}

impl SetDefaultQuota {
    /// The level that introduced the command.
    pub const SINCE: Level = Level(5);
}

impl State {
    /// Returns the effective value of a quota. For stored bytes, use [`Self::storage_quotas`].
    pub fn quota(&self, quota: Quota) -> usize {
        let set = self.quotas.as_ref().and_then(|quotas| quotas.set.get(&quota));
        set.copied().unwrap_or(quota.default_value())
    }

    /// Sets a quota. Fails with `InvalidParameter` if the value is out of bounds.
    pub(crate) fn set_quota(&mut self, command: SetQuota) -> Outcome {
        let SetQuota { quota, value } = command;
        if self.cluster.is_none() {
            return Err(Refusal::Conflict);
        }
        if !quota.bounds().contains(&value) {
            return Err(self.errors().quota_out_of_bounds(quota).into());
        }
        self.edit_quotas(|quotas| {
            if quota.is_on_stored_bytes() && value == 0 {
                // An entry would block a downgrade.
                quotas.set.remove(&quota);
            } else {
                quotas.set.insert(quota, value);
            }
        });
        Ok(Applied::QuotaSet)
    }

    /// Returns [`Quotas::default_stored_bytes`].
    pub fn default_stored_bytes(&self) -> Option<u64> {
        self.quotas.as_ref()?.default_stored_bytes
    }

    pub(crate) fn set_default_quota(&mut self, command: SetDefaultQuota) -> Outcome {
        if self.cluster.is_none() {
            return Err(Refusal::Conflict);
        }
        self.edit_quotas(|quotas| quotas.default_stored_bytes = Some(command.stored_bytes));
        Ok(Applied::QuotaSet)
    }

    /// Drops the default quota if `level` cannot store it.
    pub(crate) fn downgrade_quotas(&mut self, level: Level) {
        if level < SetDefaultQuota::SINCE && self.default_stored_bytes().is_some() {
            self.edit_quotas(|quotas| quotas.default_stored_bytes = None);
        }
    }

    fn edit_quotas(&mut self, edit: impl FnOnce(&mut Quotas)) {
        let mut quotas = self.quotas.take().map(Arc::unwrap_or_clone).unwrap_or_default();
        edit(&mut quotas);
        self.quotas = (quotas != Quotas::default()).then(|| Arc::new(quotas));
    }
}

impl Stored for Quotas {
    type Key = ();

    fn key(&self) {}

    fn level(&self) -> Level {
        self.set.keys().map(|quota| quota.level()).max().unwrap_or(Level::FIRST)
    }

    fn check(&self, _: &State) -> Check {
        ensure(*self != Self::default(), "contains no quotas")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_defaults_in_bounds() {
        for (at, quota) in Quota::ALL.iter().enumerate() {
            let name = quota.name();
            assert!(name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-'), "{name}");
            assert_eq!(Quota::of_name(name), Some(*quota));
            assert!(!Quota::ALL[..at].contains(quota), "{name} is listed twice");
            assert!(quota.bounds().contains(&quota.default_value()), "{name}");
            assert!(quota.description().contains("(AWS: "), "{name}");
        }
        assert_eq!(Quota::of_name("Versions-Per-Secret"), None);
    }
}
