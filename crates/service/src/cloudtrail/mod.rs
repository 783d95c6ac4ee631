//! The CloudTrail API over the audit trail: event lookup, and operations that describe the single built-in trail.

mod events;
mod lookup;
mod trails;
pub(crate) mod verify;

pub(crate) use lookup::{LookupEvents, SearchEvents, search_trail};
pub(crate) use trails::{DescribeTrails, GetEventSelectors, GetTrail, GetTrailStatus, ListTrails};
