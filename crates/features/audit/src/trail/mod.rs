//! The [`Trail`] trait, through which the service adds and searches audit records.

pub(crate) mod abandoned;
pub(crate) mod before_rejoin;
pub(crate) mod completeness;
mod formats;
mod former_members;
mod gap_list;
mod import;
mod last_restore;
mod maintenance;
pub(crate) mod memory;
pub(crate) mod node;
mod open;
mod read;
pub(crate) mod repair;
mod scrub;
mod shared;
pub(crate) mod space;
mod summaries;
pub(crate) mod verification;

use std::collections::BTreeMap;
use std::future::Future;
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::time::Duration;

use types::{AccountId, NodeId, Timestamp, limits};

use crate::backup::ExportSource;
use crate::gaps::Gap;
use crate::query::{LocatedRecord, Page, Search};
use crate::record::Record;
use crate::unavailable::Unavailable;
use crate::write::ticket::Ticket;

/// Minimum time for which an intent stays in the log. A response that takes longer must wait for its final record.
pub const MIN_INTENT_LIFETIME: Duration = Duration::from_millis(500);

/// The longest delay that a congested trail causes, and how often the wait checks whether it is over.
const MAX_CONGESTION_DELAY: Duration = Duration::from_secs(3);
const CONGESTION_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Slows down a source of records to the rate at which `trail` archives them.
pub async fn wait_while_congested(trail: &dyn Trail) {
    let until = tokio::time::Instant::now() + MAX_CONGESTION_DELAY;
    while trail.is_congested() && tokio::time::Instant::now() < until {
        tokio::time::sleep(CONGESTION_POLL_INTERVAL).await;
    }
}

/// The future returned by asynchronous [`Trail`] methods.
pub type TrailFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, Unavailable>> + Send + 'a>>;

/// The audit trail of a node.
pub trait Trail: Send + Sync {
    /// Checks that the trail is currently accepting records, so that a change that could not be recorded is rejected
    /// before it is made.
    fn ready(&self) -> Result<(), Unavailable> {
        Ok(())
    }

    /// Returns whether records arrive faster than the disk has room to archive them. Whoever adds records should then
    /// [wait](wait_while_congested).
    fn is_congested(&self) -> bool {
        false
    }

    /// Adds a record. Records are stored in the order in which they are added.
    fn add(&self, record: Record) -> Ticket;

    /// Logs an intent for a request, so that its response need not wait for the final record. The caller must follow up
    /// with [`Self::end`] or [`Self::withdraw`]. Returns `None` if the trail keeps no intents.
    fn begin(&self, _intent: &Record) -> Option<Ticket> {
        None
    }

    /// Adds the final record of a request, given the ticket of its intent.
    fn end(&self, record: &Record, _intent: &Ticket) -> Ticket {
        self.add(record.clone())
    }

    /// Withdraws the intent of a request that will not get its own record.
    fn withdraw(&self, _request_id: &str, _intent: &Ticket) {}

    /// Writes pending intents without waiting for more.
    fn flush_soon(&self) {}

    /// Removes and returns the intents whose final records were never written because a process or disk failed first.
    /// The caller must [add](Self::add) a record for each of them. The log is not archived until it has. If that
    /// record is rejected, a later call returns the intent again.
    fn take_unfinished(&self) -> Vec<Record> {
        Vec::new()
    }

    /// Returns the last sequence number stored locally for each node.
    fn last_sequences(&self) -> BTreeMap<NodeId, u64>;

    /// Calls `to` with each record of `node` after sequence number `after`, in order, until `to` returns false. Returns
    /// the last sequence number visited. Event IDs are left empty. Blocks on disk I/O.
    fn each_after(
        &self,
        node: NodeId,
        after: u64,
        to: &mut dyn FnMut(&LocatedRecord) -> bool,
    ) -> Result<u64, Unavailable>;

    /// Searches the records of all nodes, newest first.
    fn find<'a>(&'a self, search: &'a Search) -> TrailFuture<'a, Page>;

    /// Returns the age in days beyond which records may have expired.
    fn covered_days(&self) -> u64 {
        limits::AUDIT_DEFAULT_DAYS.into()
    }

    /// Returns the gaps that overlap `period` in the records of an account, or of all accounts, after waiting briefly for
    /// the newest records. Readers call this before they search.
    ///
    /// # Errors
    /// Fails while a peer is supplying the missing records, because that peer can give a complete result.
    fn gaps(&self, _account: Option<AccountId>, _period: RangeInclusive<Timestamp>) -> TrailFuture<'_, Vec<Gap>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Returns the trail as a backup source, once it contains all records that the reachable members have written so
    /// far.
    ///
    /// # Errors
    /// Fails if the trail cannot be read or is not stored in files.
    fn export(&self) -> TrailFuture<'_, ExportSource> {
        Box::pin(async { Err(Unavailable("its audit trail is not stored in files".to_owned())) })
    }
}
