//! Fair sharing of the trail's capacity: which owner each record is charged to, and which owners lose records when the
//! trail is full.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use prost::Message;

use crate::record::is_unauthenticated;
use crate::record::schema as pb;

/// Unauthenticated requests may use 1/N of a full trail.
const UNAUTHENTICATED_DIVISOR: u64 = 16;
/// Owners whose usage is within 1/N of the largest owner's are evicted along with it. Otherwise, with many equally
/// large owners, a file would be rewritten once per owner.
const MARGIN_DIVISOR: u64 = 8;
/// The zstd level of the archive.
const ZSTD_LEVEL: i32 = 1;

/// The party that a record is charged to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Owner {
    /// Anyone can cause these records, so they are never charged to the account in whose trail they appear.
    Unauthenticated,
    /// Records without an account, and records that cannot be decoded.
    Cluster,
    /// Records in the trail of `account`. Each cross-account `caller` has a separate share, so it cannot displace the
    /// account's own records, and cannot erase the evidence of its access by flooding its own trail.
    Account { account: u64, caller: u64 },
}

/// The fields of a record that determine its owner. Decoding skips all others.
#[derive(Message)]
struct Attribution {
    #[prost(string, tag = "3")]
    action: String,
    #[prost(uint64, optional, tag = "6")]
    account: Option<u64>,
    #[prost(message, optional, tag = "7")]
    actor: Option<Caller>,
    #[prost(message, optional, tag = "13")]
    failure: Option<FailureCode>,
}

#[derive(Message)]
struct Caller {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint64, optional, tag = "2")]
    account: Option<u64>,
}

#[derive(Message)]
struct FailureCode {
    #[prost(string, tag = "1")]
    code: String,
}

impl Owner {
    /// Returns the owner of an encoded record.
    pub(crate) fn of(message: &[u8]) -> Self {
        let Ok(Attribution { action, account, actor: Some(actor), failure }) = Attribution::decode(message) else {
            return Self::Cluster;
        };
        let is = |kind: pb::ActorKind| actor.kind == i32::from(kind);
        let code = failure.as_ref().map(|failure| failure.code.as_str());
        if is(pb::ActorKind::Unknown) || is_unauthenticated(is(pb::ActorKind::WebIdentity), &action, code) {
            return Self::Unauthenticated;
        }
        account.map_or(Self::Cluster, |account| Self::Account { account, caller: actor.account.unwrap_or(account) })
    }
}

/// Returns the account whose trail contains an encoded record, whoever is charged for it.
pub(crate) fn account_of(message: &[u8]) -> Option<u64> {
    Attribution::decode(message).ok()?.account
}

/// Number of bytes used by each owner.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage(pub(crate) BTreeMap<Owner, u64>);

impl Usage {
    /// Adds the compressed size of each owner's records. Using uncompressed sizes would charge an account with ordinary
    /// records for another account's incompressible data.
    pub(crate) fn measure<'a>(&mut self, messages: impl Iterator<Item = &'a [u8]>) -> io::Result<()> {
        let mut by_owner = BTreeMap::<Owner, Vec<u8>>::new();
        for message in messages {
            by_owner.entry(Owner::of(message)).or_default().extend_from_slice(message);
        }
        let mut compressor = zstd::bulk::Compressor::new(ZSTD_LEVEL)?;
        for (owner, bytes) in by_owner {
            *self.0.entry(owner).or_default() += compressor.compress(&bytes)?.len() as u64;
        }
        Ok(())
    }

    /// Divides the size of a file among the owners, in proportion to their measured usage.
    pub(crate) fn scaled_to(mut self, file_bytes: u64) -> Self {
        if self.0.is_empty() {
            self.0.insert(Owner::Cluster, 1);
        }
        let total = u128::from(self.0.values().sum::<u64>().max(1));
        for bytes in self.0.values_mut() {
            *bytes = u64::try_from(u128::from(*bytes) * u128::from(file_bytes) / total).unwrap_or(file_bytes);
        }
        self
    }

    pub(crate) fn add(&mut self, other: &Self) {
        other.0.iter().for_each(|(owner, bytes)| *self.0.entry(*owner).or_default() += bytes);
    }

    pub(crate) fn has_any(&self, owners: &BTreeSet<Owner>) -> bool {
        self.0.keys().any(|owner| owners.contains(owner))
    }

    /// Returns the owners that lose records because the total exceeds `capacity`. If unauthenticated traffic exceeds
    /// its allowance, it loses records; otherwise the largest owners do. An owner that uses no more than an equal share
    /// of the remaining capacity is never included.
    pub(crate) fn over_share(&self, capacity: u64) -> BTreeSet<Owner> {
        let unauthenticated = self.0.get(&Owner::Unauthenticated).copied().unwrap_or(0);
        let others = || self.0.iter().filter(|(owner, _)| **owner != Owner::Unauthenticated);
        let largest = others().map(|(_, bytes)| *bytes).max();
        let Some(largest) = largest.filter(|_| unauthenticated <= capacity / UNAUTHENTICATED_DIVISOR) else {
            return BTreeSet::from([Owner::Unauthenticated]);
        };
        let equal_share = (capacity - unauthenticated) / others().count() as u64;
        let threshold = equal_share.max(largest - largest / MARGIN_DIVISOR);
        others().filter(|(_, bytes)| **bytes > threshold || **bytes == largest).map(|(owner, _)| *owner).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn account(account: u64) -> Owner {
        Owner::Account { account, caller: account }
    }

    #[test]
    fn only_the_largest_owners_lose_records() {
        let over = |usage: &[(Owner, u64)]| Vec::from_iter(Usage(usage.iter().copied().collect()).over_share(1_600));
        let anonymous = Owner::Unauthenticated;
        assert_eq!(over(&[(account(1), 1_500), (anonymous, 101)]), [anonymous]);
        assert_eq!(over(&[(account(1), 1_501), (anonymous, 100)]), [account(1)]);
        assert_eq!(over(&[(account(1), 799), (account(2), 802)]), [account(2)]);
        // Above an equal share, but far below the largest.
        assert_eq!(over(&[(account(1), 600), (account(2), 1_000), (account(3), 1)]), [account(2)]);
        assert_eq!(over(&[(account(1), 790), (account(2), 810), (account(3), 1)]), [account(1), account(2)]);
    }
}
