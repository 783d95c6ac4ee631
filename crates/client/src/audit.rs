//! Queries the audit trail of requests and their outcomes.
//!
//! Requests and responses are the messages of `conclave.audit.v1`. Each event includes the full audit record in AWS
//! CloudTrail format.

pub use proto::audit::v1::{
    DecisionChange, Event, EventResource, ListSecretReadersRequest, ListSecretReadersResponse, LookupAttribute,
    LookupEventsRequest, LookupEventsResponse, ReplayPolicyRequest, ReplayPolicyResponse, SearchEventsRequest,
    SearchEventsResponse, SecretReader, TrailGap,
};

use crate::messages::services;

services! {
    /// Client for audit trail queries.
    Audit as audit {
        /// Looks up events in the caller's account and region by a single attribute, newest first.
        Read lookup_events(LookupEventsRequest) -> LookupEventsResponse;
        /// Decides recorded calls again under a new policy. A difference can appear on several pages.
        Read replay_policy(ReplayPolicyRequest) -> ReplayPolicyResponse;
        /// Searches events by multiple attributes across all regions. Operators can also search all accounts.
        Read search_events(SearchEventsRequest) -> SearchEventsResponse;
        /// Counts each caller's reads of a secret. A caller can appear on several pages.
        Read list_secret_readers(ListSecretReadersRequest) -> ListSecretReadersResponse;
    }
}
