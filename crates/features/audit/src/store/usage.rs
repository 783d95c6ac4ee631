//! Fair sharing of the trail's capacity: whom each record is charged to, and who loses records when the trail is full.
//!
//! The capacity is divided among owners first, and then among each owner's principals, so that an account gains nothing
//! by creating principals.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

use key_service::BulkSha256;
use prost::Message;

use crate::record::is_unauthenticated;
use crate::record::schema as pb;

/// Unauthenticated requests may use 1/N of a full trail.
const UNAUTHENTICATED_DIVISOR: u64 = 16;
/// Owners whose usage is within 1/N of the largest owner's are evicted along with it. Otherwise, with many equally
/// large owners, a file would be rewritten once per owner.
const MARGIN_DIVISOR: u64 = 8;
/// The same margin among an owner's principals, which are more numerous.
const PRINCIPAL_MARGIN_DIVISOR: u64 = 2;
/// How many of an owner's principals share the charge for one file. The smaller ones are not tracked in that file.
const PRINCIPALS_PER_FILE: usize = 32;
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

/// A principal's part of an owner's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Share {
    pub(crate) owner: Owner,
    /// A hash of the user's or role's ID, or of the identity provider's ARN. Zero outside accounts, and in older files.
    pub(crate) principal: u64,
}

/// The fields of a record that determine its share. Decoding skips all others.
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
    #[prost(string, tag = "3")]
    id: String,
    #[prost(string, tag = "4")]
    arn: String,
}

#[derive(Message)]
struct FailureCode {
    #[prost(string, tag = "1")]
    code: String,
}

impl Share {
    /// Returns the share of an encoded record.
    pub(crate) fn of(message: &[u8]) -> Self {
        let Ok(Attribution { action, account, actor: Some(actor), failure }) = Attribution::decode(message) else {
            return Self::all_of(Owner::Cluster);
        };
        let is = |kind: pb::ActorKind| actor.kind == i32::from(kind);
        let code = failure.as_ref().map(|failure| failure.code.as_str());
        if is(pb::ActorKind::Unknown) || is_unauthenticated(is(pb::ActorKind::WebIdentity), &action, code) {
            return Self::all_of(Owner::Unauthenticated);
        }
        let Some(account) = account else { return Self::all_of(Owner::Cluster) };
        // A session's ID is that of its role, a colon, and a name that the caller chooses.
        let id =
            if is(pb::ActorKind::WebIdentity) { &actor.arn } else { actor.id.split(':').next().unwrap_or_default() };
        let principal =
            BulkSha256::digest(&[id.as_bytes()]).first_chunk().map_or(0, |first| u64::from_le_bytes(*first));
        Self { owner: Owner::Account { account, caller: actor.account.unwrap_or(account) }, principal }
    }

    const fn all_of(owner: Owner) -> Self {
        Self { owner, principal: 0 }
    }
}

/// Returns the account whose trail contains an encoded record, whoever is charged for it.
pub(crate) fn account_of(message: &[u8]) -> Option<u64> {
    Attribution::decode(message).ok()?.account
}

/// Number of bytes used by each share.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage(pub(crate) BTreeMap<Share, u64>);

impl Usage {
    /// Adds the compressed size of each share's records. Using uncompressed sizes would charge a caller with ordinary
    /// records for another caller's incompressible data.
    pub(crate) fn measure<'a>(&mut self, messages: impl Iterator<Item = &'a [u8]>) -> io::Result<()> {
        let mut by_share = BTreeMap::<Share, Vec<u8>>::new();
        for message in messages {
            by_share.entry(Share::of(message)).or_default().extend_from_slice(message);
        }
        let mut compressor = zstd::bulk::Compressor::new(ZSTD_LEVEL)?;
        for (share, bytes) in by_share {
            *self.0.entry(share).or_default() += compressor.compress(&bytes)?.len() as u64;
        }
        Ok(())
    }

    /// Charges each owner's usage of a file to its largest principals, which bounds the memory that a file needs.
    pub(crate) fn bounded(self) -> Self {
        let mut bounded = Self::default();
        for (owner, bytes) in self.by_owner() {
            let mut shares: Vec<_> = self.shares_of(owner).collect();
            shares.sort_by_key(|(_, bytes)| Reverse(*bytes));
            bounded.add(&Self(shares.into_iter().take(PRINCIPALS_PER_FILE).collect()).scaled_to(bytes));
        }
        bounded
    }

    /// Divides a size among the shares, in proportion to their measured usage.
    pub(crate) fn scaled_to(mut self, size: u64) -> Self {
        if self.0.is_empty() && size > 0 {
            self.0.insert(Share::all_of(Owner::Cluster), 1);
        }
        let total = u128::from(self.0.values().sum::<u64>().max(1));
        for bytes in self.0.values_mut() {
            *bytes = u64::try_from(u128::from(*bytes) * u128::from(size) / total).unwrap_or(size);
        }
        self
    }

    pub(crate) fn add(&mut self, other: &Self) {
        other.0.iter().for_each(|(share, bytes)| *self.0.entry(*share).or_default() += bytes);
    }

    pub(crate) fn has_any(&self, shares: &BTreeSet<Share>) -> bool {
        self.0.keys().any(|share| shares.contains(share))
    }

    /// Returns the shares that lose records because the total exceeds `capacity`. If unauthenticated traffic exceeds
    /// its allowance, it loses records; otherwise the largest principals of the largest owners do.
    pub(crate) fn over_share(&self, capacity: u64) -> BTreeSet<Share> {
        let mut owners = self.by_owner();
        let unauthenticated = owners.remove(&Owner::Unauthenticated).unwrap_or(0);
        if owners.is_empty() || unauthenticated > capacity / UNAUTHENTICATED_DIVISOR {
            return BTreeSet::from([Share::all_of(Owner::Unauthenticated)]);
        }
        let capacity = capacity - unauthenticated;
        let equal_share = capacity / owners.len() as u64;
        let mut losers = BTreeSet::new();
        for owner in largest(&owners, capacity, MARGIN_DIVISOR) {
            losers.extend(largest(&self.shares_of(owner).collect(), equal_share, PRINCIPAL_MARGIN_DIVISOR));
        }
        losers
    }

    fn by_owner(&self) -> BTreeMap<Owner, u64> {
        let mut owners = BTreeMap::new();
        for (share, bytes) in &self.0 {
            *owners.entry(share.owner).or_default() += bytes;
        }
        owners
    }

    fn shares_of(&self, owner: Owner) -> impl Iterator<Item = (Share, u64)> {
        let shares = self.0.range(Share::all_of(owner)..=Share { owner, principal: u64::MAX });
        shares.map(|(share, bytes)| (*share, *bytes))
    }
}

/// Returns the largest party, and those within its margin that use more than an equal share of `capacity`.
fn largest<T: Copy>(usage: &BTreeMap<T, u64>, capacity: u64, margin_divisor: u64) -> Vec<T> {
    let Some(&most) = usage.values().max() else { return Vec::new() };
    let threshold = (capacity / usage.len() as u64).max(most - most / margin_divisor);
    usage.iter().filter(|(_, bytes)| **bytes > threshold || **bytes == most).map(|(party, _)| *party).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn account(account: u64) -> Share {
        principal(account, 0)
    }

    const fn principal(account: u64, principal: u64) -> Share {
        Share { owner: Owner::Account { account, caller: account }, principal }
    }

    fn over(usage: &[(Share, u64)]) -> Vec<Share> {
        Vec::from_iter(Usage(usage.iter().copied().collect()).over_share(1_600))
    }

    #[test]
    fn principals_do_not_enlarge_their_accounts_share() {
        let usage = [(account(1), 700), (principal(2, 1), 500), (principal(2, 2), 450), (principal(2, 3), 10)];
        assert_eq!(over(&usage), [principal(2, 1), principal(2, 2)]);
    }

    #[test]
    fn file_tracks_a_bounded_number_of_principals() {
        let pods = (1..=2_000).map(|number| (principal(1, number), 16));
        let usage = Usage(pods.chain([(account(2), 1)]).collect());

        let bounded = usage.clone().bounded();

        assert_eq!(bounded.0.len(), PRINCIPALS_PER_FILE + 1);
        assert_eq!(bounded.by_owner(), usage.by_owner());
    }

    #[test]
    fn only_the_largest_owners_lose_records() {
        let anonymous = Share::all_of(Owner::Unauthenticated);
        assert_eq!(over(&[(account(1), 1_500), (anonymous, 101)]), [anonymous]);
        assert_eq!(over(&[(account(1), 1_501), (anonymous, 100)]), [account(1)]);
        assert_eq!(over(&[(account(1), 799), (account(2), 802)]), [account(2)]);
        // Above an equal share, but far below the largest.
        assert_eq!(over(&[(account(1), 600), (account(2), 1_000), (account(3), 1)]), [account(2)]);
        assert_eq!(over(&[(account(1), 790), (account(2), 810), (account(3), 1)]), [account(1), account(2)]);
    }
}
