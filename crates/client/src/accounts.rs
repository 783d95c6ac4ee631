//! Tenant account management, for cluster operators.
//!
//! Requests and responses are the messages of `conclave.cluster.v1`. Writes have no idempotency token, so they are not
//! retried if their outcome is unknown.

pub use proto::cluster::v1::{
    Account, CloseAccountRequest, CloseAccountResponse, CreateAccountRequest, CreateAccountResponse,
    ListAccountsRequest, ListAccountsResponse, ReopenAccountRequest, ReopenAccountResponse,
};

use crate::messages::services;

services! {
    /// Client for tenant account operations.
    Accounts as accounts {
        /// Creates an account. The response contains the root access key, which cannot be retrieved later.
        Never create_account(CreateAccountRequest) -> CreateAccountResponse;
        /// Lists accounts.
        Read list_accounts(ListAccountsRequest) -> ListAccountsResponse;
        /// Closes an account. All of its credentials are rejected from then on.
        Never close_account(CloseAccountRequest) -> CloseAccountResponse;
        /// Reopens a closed account during its recovery window.
        Never reopen_account(ReopenAccountRequest) -> ReopenAccountResponse;
    }
}
