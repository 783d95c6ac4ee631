//! Limits on the slots and memory that open watches hold.
//!
//! Watching a secret by name requires no permission, so any principal can open a watch. Each account is therefore
//! limited to a share of every pool, and each principal to a smaller share of the memory.

use tasks::{FairPool, Permit, PoolLimits, PoolUsage};
use types::{AccountId, ApiError, ErrorCode, Principal, limits};

/// Memory limit for the names, prefixes and marks of all watches on a node.
pub(super) const WATCH_BYTES: usize = 96 << 20;
/// The share of each pool that one account may use. It is enough for [`limits::WATCHES_PER_PRINCIPAL`].
const ACCOUNT_SHARE_PERCENT: u8 = 90;
/// The share of [`WATCH_BYTES`] for the requests of one principal.
const PRINCIPAL_SHARE_PERCENT: u8 = 75;

const NO_SLOT: &str = "The node has no capacity for another watch from this account. Try another node.";
const NO_MEMORY: &str = "The caller's watches on this node have used up their share of memory. Watch a prefix instead \
                         of many names, or try another node.";
const TOO_MANY_SECRETS: &str = "This account's watches have reached the node's limit on tracked secrets. Try another node, or watch fewer \
     secrets.";

/// The owner of a share; `None` is the cluster itself.
type Account = Option<AccountId>;

/// How close a node is to refusing watches. Each resource is measured against its nearest limit: the node's, an
/// account's or a principal's.
#[derive(Clone, Copy, Debug)]
pub struct WatchUsage {
    /// The number of watches on the node.
    pub open: usize,
    pub slots: PoolUsage,
    pub bytes: PoolUsage,
    pub secrets: PoolUsage,
}

/// The pools of one node.
pub(super) struct Capacity {
    slots: FairPool<Account>,
    bytes: FairPool<Account>,
    bytes_by_principal: FairPool<String>,
    secrets: FairPool<Account>,
}

/// The part of [`Capacity`] that one watch holds.
pub(super) struct Reservation {
    _slot: Permit<Account>,
    _bytes: (Permit<Account>, Permit<String>),
    secrets: Permit<Account>,
    secret_count: usize,
}

/// The memory reserved for one watch's marks.
pub(super) type MarkBytes = Permit<Account>;

impl Default for Capacity {
    fn default() -> Self {
        let shared = |capacity, share_percent| PoolLimits { capacity, share_percent, waiters: 0 };
        Self {
            slots: FairPool::new(shared(limits::WATCHES, ACCOUNT_SHARE_PERCENT)),
            bytes: FairPool::new(shared(WATCH_BYTES, ACCOUNT_SHARE_PERCENT)),
            bytes_by_principal: FairPool::new(shared(WATCH_BYTES, PRINCIPAL_SHARE_PERCENT)),
            secrets: FairPool::new(shared(limits::WATCHED_SECRETS, ACCOUNT_SHARE_PERCENT)),
        }
    }
}

impl Capacity {
    /// Reserves a slot and `bytes` for a new watch.
    ///
    /// # Errors
    /// ServiceUnavailable if no slot is free, or Throttling if there is not enough memory.
    pub(super) fn reserve(&self, principal: &Principal, bytes: usize) -> Result<(Reservation, MarkBytes), ApiError> {
        let account = principal.account();
        let no_slot = |_| ApiError::new(ErrorCode::ServiceUnavailable, NO_SLOT);
        let no_memory = |_| ApiError::new(ErrorCode::Throttling, NO_MEMORY);
        let reservation = Reservation {
            _slot: self.slots.try_acquire(account, 1).map_err(no_slot)?,
            _bytes: (
                self.bytes.try_acquire(account, bytes).map_err(no_memory)?,
                self.bytes_by_principal.try_acquire(super::registry::quota_key(principal), bytes).map_err(no_memory)?,
            ),
            secrets: self.secrets.try_acquire(account, 0).map_err(no_slot)?,
            secret_count: 0,
        };
        Ok((reservation, self.bytes.try_acquire(account, 0).map_err(no_memory)?))
    }

    /// `most_per_principal` is the largest number of watches that one principal has.
    pub(super) fn usage(&self, most_per_principal: usize) -> WatchUsage {
        let slots = self.slots.usage();
        WatchUsage {
            open: slots.used,
            slots: fuller(PoolUsage { used: most_per_principal, limit: limits::WATCHES_PER_PRINCIPAL }, slots),
            bytes: fuller(self.bytes_by_principal.usage(), self.bytes.usage()),
            secrets: self.secrets.usage(),
        }
    }

    #[cfg(test)]
    pub(super) fn is_unused(&self) -> bool {
        self.slots.in_use() + self.bytes.in_use() + self.bytes_by_principal.in_use() + self.secrets.in_use() == 0
    }
}

impl Reservation {
    /// Sets the number of secrets that the watch tracks.
    ///
    /// # Errors
    /// ServiceUnavailable if that number would exceed the account's share.
    pub(super) fn track(&mut self, secrets: usize) -> Result<(), ApiError> {
        self.track_at_least(secrets)?;
        self.secrets.shrink(self.secret_count - secrets);
        self.secret_count = secrets;
        Ok(())
    }

    /// Like [`Self::track`], but never lowers the number.
    pub(super) fn track_at_least(&mut self, secrets: usize) -> Result<(), ApiError> {
        let more = secrets.saturating_sub(self.secret_count);
        self.secrets.grow(more).map_err(|_| ApiError::new(ErrorCode::ServiceUnavailable, TOO_MANY_SECRETS))?;
        self.secret_count += more;
        Ok(())
    }
}

fn fuller(first: PoolUsage, second: PoolUsage) -> PoolUsage {
    if first.used.saturating_mul(second.limit) >= second.used.saturating_mul(first.limit) { first } else { second }
}
