//! The audit trail: a tamper-evident record of all requests and of the cluster's own actions.
//!
//! The service adds a [`Record`] with [`Trail::add`] and receives a [`Ticket`], which it awaits if the record must be
//! durable before the response. The API frontends pass a [`Search`] to [`Trail::find`] and receive a [`Page`], newest
//! first.
//!
//! A record is typed and has no field for a secret value. It is converted to CloudTrail's format when it is read.
//!
//! [`NodeTrail`] stores a node's own records and copies of the other nodes' records. Each module uses only those listed
//! before it:
//!
//! ```text
//! unavailable  the error of a trail that cannot be written
//! record       the record type and its encoding
//! forks        the changes that a recovery or a restore has discarded
//! gaps         the periods that a copy may lack, and the records that declare a loss
//! query        searches and their results
//! cloudtrail   renders a record as a CloudTrail event
//! store        every file: hash-chained runs, intents, archives and their index, retained records, the eviction list
//! replication  copies of the other nodes' records
//! write        group commit and witnesses
//! retention    expiry, the capacity that the disk allows, and fair eviction from a full trail
//! search       evaluates a query
//! verify       hash chain verification
//! backup       export to a backup destination, and import during a restore
//! trail        the Trail trait and its implementations; the scrub, and repair from peers
//! ```

pub mod backup;
mod cloudtrail;
mod forks;
mod gaps;
mod query;
mod record;
mod replication;
mod retention;
mod search;
mod store;
mod system_event;
mod trail;
mod unavailable;
mod verify;
mod write;

#[cfg(test)]
mod fixtures;
#[cfg(test)]
mod tests;

pub use audit_event::{
    ABANDONED_DETAIL, OUTCOME_UNKNOWN, Outcome, READ_SEARCHES, REQUEST_ABANDONED, caller_attribute_key, caller_name,
    is_read_of,
};
pub use cloudtrail::cloudtrail;
pub use gaps::declaration::MissingRange;
pub use gaps::{Gap, GapCause, KNOWN_GAP};
pub use query::resource::AliasFilter;
pub use query::{Attribute, LocatedRecord, Page, RecordPosition, Search};
pub use record::error_names::matches_error_name;
pub use record::question::{Question, Requirement};
pub use record::{
    Actor, ActorKind, Decided, Failure, Federation, IN_BATCH, Kind, Record, Resource, Session, SessionIssuer,
    UNAUTHENTICATED, Value, is_global_service,
};
pub use replication::copies::{Parcel, ParcelError};
pub use store::files::ARCHIVE as ARCHIVE_DIR;
pub use store::past::{Past, write_past};
pub use store::run::Head;
pub use system_event::SystemEvent;
pub use trail::abandoned::{AbandonedChanges, AbandonedSurvey};
pub use trail::before_rejoin::FormerTrail;
pub use trail::completeness::CopyRound;
pub use trail::memory::MemoryTrail;
pub use trail::node::{NodeTrail, RetentionLimits, TrailMetrics, TrailOptions};
pub use trail::repair::Hole;
pub use trail::space::{ArchiveSize, UnrecordedEvictions, make_room};
pub use trail::verification::OfflineVerification;
pub use trail::{MIN_INTENT_LIFETIME, Trail, TrailFuture, wait_while_congested};
pub use unavailable::Unavailable;
pub use verify::chain::Anchor;
pub use write::ticket::Ticket;
pub use write::witness::Receipt;
