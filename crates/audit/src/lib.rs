//! The audit trail: records of all requests and of the cluster's own actions.
//!
//! ```text
//! service -> Record -> Trail::add -> Ticket     the answer waits for the ticket where it must
//! fronts  -> Search -> Trail::find -> Page      newest first
//! ```
//!
//! A record is typed and has no place for a secret value. Its CloudTrail form is made by its reader.
//!
//! [`NodeTrail`] keeps the records of a node, and copies of those of the others:
//!
//! ```text
//! commit    writes the records that come together with one sync
//! beginnings are requests whose answers need not wait for their records
//! witness   holds the beginnings of other members until their disks have them
//! run       chains and seals them
//! archive   compresses those that are older
//! retention deletes expired records, and evicts those of the largest owners from a full trail
//! catalog   knows where they are, and find looks through them
//! rescue    saves what is left of a damaged log
//! copies    are what peers give each other
//! verify    follows the chains
//! backup    copies the trail to a backup destination, and restores it; gaps lists what a restore has lost
//! ```

pub mod backup;
mod cloudtrail;
mod record;
mod replication;
mod retention;
mod search;
mod store;
mod trail;
mod verify;
mod write;

#[cfg(test)]
mod fixtures;
#[cfg(test)]
mod tests;

pub use cloudtrail::cloudtrail;
pub use record::caller::caller_name;
pub use record::error_names::names_error;
pub use record::{
    Actor, ActorKind, Decided, Failure, Federation, IN_BATCH, Kind, Record, Resource, Session, SessionIssuer, Value,
};
pub use replication::copies::{Contradiction, Parcel};
pub use search::query::{Attribute, Located, Page, Place, Search};
pub use store::run::Head;
pub use trail::before_rejoin::FormerTrail;
pub use trail::memory::MemoryTrail;
pub use trail::node::{NodeTrail, TrailFigures, TrailOptions};
pub use trail::{BEGINNING_TIME, Ticket, Trail, TrailFuture, Unavailable};
pub use verify::chain::Anchor;
pub use verify::gaps::{KNOWN_GAP, MissingRange};
pub use write::witness::Receipt;
