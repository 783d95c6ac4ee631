//! Queries the audit trail of requests and their outcomes.
//!
//! Requests and responses are the messages of `conclave.audit.v1`. Each event includes the full audit record in AWS
//! CloudTrail format.

pub use proto::audit::v1::{
    Event, EventResource, LookupAttribute, LookupEventsRequest, LookupEventsResponse, SearchEventsRequest,
    SearchEventsResponse,
};

use crate::messages::services;

services! {
    /// Client for audit trail queries.
    Audit as audit {
        /// Looks up events in the caller's account and region by a single attribute, newest first.
        Read lookup_events(LookupEventsRequest) -> LookupEventsResponse;
        /// Searches events by multiple attributes across all regions. Operators can also search all accounts.
        Read search_events(SearchEventsRequest) -> SearchEventsResponse;
    }
}
