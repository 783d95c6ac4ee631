//! Join token management, for cluster operators.
//!
//! Requests and responses are the messages of `conclave.cluster.v1`.

pub use proto::cluster::v1::{
    CreateJoinTokenRequest, CreateJoinTokenResponse, JoinTokenStatus, ListJoinTokensRequest, ListJoinTokensResponse,
    MemberEndpoint, RevokeJoinTokenRequest, RevokeJoinTokenResponse,
};

use crate::messages::services;

services! {
    /// Client for join token operations.
    JoinTokens as join_tokens {
        /// Creates a join token. The response contains the token, which cannot be retrieved later.
        Never create_join_token(CreateJoinTokenRequest) -> CreateJoinTokenResponse;
        /// Lists join tokens and the cluster's members.
        Read list_join_tokens(ListJoinTokensRequest) -> ListJoinTokensResponse;
        /// Revokes a join token, and cancels its join if one is in progress.
        Idempotent revoke_join_token(RevokeJoinTokenRequest) -> RevokeJoinTokenResponse;
    }
}
