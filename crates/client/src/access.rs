//! Access to secrets by path, and the removal of identities.
//!
//! Requests and responses are the messages of `conclave.identity.v1`.

pub use proto::identity::v1::{
    ExposedSecret, GrantAccessRequest, GrantAccessResponse, GrantPolicy, GrantTemporaryAccessRequest,
    GrantTemporaryAccessResponse, ListAccessGrantsRequest, ListAccessGrantsResponse, ListExposedSecretsRequest,
    ListExposedSecretsResponse, ListPathAccessRequest, ListPathAccessResponse, PathAccess, RemoveIdentityRequest,
    RemoveIdentityResponse, RemovedItem, RevokeAccessGrantRequest, RevokeAccessGrantResponse, RevokeAccessRequest,
    RevokeAccessResponse, SeenSecret, TemporaryGrant,
};

use crate::messages::services;

services! {
    /// Client for granting, revoking and listing access to secrets and folders.
    Access as access {
        /// Grants access. An attempt with an unknown outcome is not retried, because that could undo a revocation.
        Never grant_access(GrantAccessRequest) -> GrantAccessResponse;
        /// Grants access for a limited time. Like a permanent grant, it is not retried.
        Never grant_temporary_access(GrantTemporaryAccessRequest) -> GrantTemporaryAccessResponse;
        /// Revokes grants.
        Idempotent revoke_access(RevokeAccessRequest) -> RevokeAccessResponse;
        /// Revokes some of a path's grants, and keeps the others.
        Idempotent revoke_access_grant(RevokeAccessGrantRequest) -> RevokeAccessGrantResponse;
        /// Returns one page of the account's grants.
        Read list_access_grants(ListAccessGrantsRequest) -> ListAccessGrantsResponse;
        /// Lists who can read or change a secret or folder through any policy.
        Read list_path_access(ListPathAccessRequest) -> ListPathAccessResponse;
        /// Revokes an identity's sessions, and deletes it with its credentials, memberships and grants.
        Idempotent remove_identity(RemoveIdentityRequest) -> RemoveIdentityResponse;
        /// Compares the versions that someone has seen with what is live now.
        Read list_exposed_secrets(ListExposedSecretsRequest) -> ListExposedSecretsResponse;
    }
}
