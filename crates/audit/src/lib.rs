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

mod archive;
pub mod backup;
mod beginnings;
mod caller;
mod catalog;
mod cloudtrail;
mod commit;
mod copies;
mod decode;
mod encode;
mod error_names;
mod event_id;
mod evictions;
mod fate;
mod find;
mod former;
mod gaps;
mod index;
mod keys;
mod memory;
mod node_trail;
mod packed;
mod recent;
mod record;
mod rescue;
mod retained;
mod retention;
mod run;
mod schema;
mod search;
mod shares;
mod store;
mod trail;
mod verify;
mod witness;

#[cfg(test)]
mod examples;
#[cfg(test)]
mod tests;

pub use caller::caller_name;
pub use cloudtrail::cloudtrail;
pub use copies::{Contradiction, Parcel};
pub use error_names::names_error;
pub use former::FormerTrail;
pub use gaps::{KNOWN_GAP, MissingRange};
pub use memory::MemoryTrail;
pub use node_trail::{NodeTrail, TrailFigures, TrailOptions};
pub use record::{
    Actor, ActorKind, Decided, Failure, Federation, IN_BATCH, Kind, Record, Resource, Session, SessionIssuer, Value,
};
pub use run::Head;
pub use search::{Attribute, Located, Page, Place, Search};
pub use trail::{BEGINNING_TIME, Ticket, Trail, TrailFuture, Unavailable};
pub use verify::Anchor;
pub use witness::Receipt;
