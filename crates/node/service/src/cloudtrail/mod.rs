//! The CloudTrail API over the audit trail: event lookup, and operations that describe the single built-in trail.

mod events;
mod filters;
mod lookup;
mod readers;
pub(crate) mod replay;
mod token;
mod trails;
pub(crate) mod verify;

pub(crate) use lookup::{LookupEvents, SearchEvents, search_trail};
pub(crate) use readers::ListSecretReaders;
pub(crate) use replay::ReplayPolicy;
pub(crate) use trails::{DescribeTrails, GetEventSelectors, GetTrail, GetTrailStatus, ListTrails};
