//! The audit trail as clients see it: the operations of AWS CloudTrail on events, and on the one trail that there is.

mod events;
mod lookup;
mod trails;
pub(crate) mod verify;

pub(crate) use lookup::{LookupEvents, SearchEvents};
pub(crate) use trails::{DescribeTrails, GetEventSelectors, GetTrail, GetTrailStatus, ListTrails};
