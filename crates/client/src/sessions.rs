//! Temporary sessions (STS), MFA devices and OIDC identity providers.
//!
//! ```no_run
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! use client::sessions::AssumeRoleRequest;
//!
//! let client = client::Client::from_env()?;
//! let role_arn = "arn:aws:iam::123456789012:role/reader".to_owned();
//! let request = AssumeRoleRequest { role_arn, role_session_name: "report".to_owned(), ..Default::default() };
//! // The session is created on the first call and renewed before it expires.
//! let reader = client.in_role(request)?;
//! let secret = reader.get_secret_value("my-twitter-api-key").await?;
//! # let _ = secret;
//! # Ok(())
//! # }
//! ```
//!
//! To use a session that was created separately, for example with an MFA code, call
//! [`Client::in_session`](crate::Client::in_session).
//!
//! Requests and responses are the messages of `conclave.identity.v1`. MFA codes are single-use, so a request that
//! contains one is not retried if its outcome is unknown.

pub use proto::identity::v1::{
    AddClientIdToOidcProviderRequest, AddClientIdToOidcProviderResponse, AssumeRoleRequest, AssumeRoleResponse,
    AssumeRoleWithWebIdentityRequest, AssumeRoleWithWebIdentityResponse, AssumedRoleUser, CheckOidcProviderKeysRequest,
    CheckOidcProviderKeysResponse, ClusterInfo, CreateOidcProviderRequest, CreateOidcProviderResponse,
    CreateVirtualMfaDeviceRequest, CreateVirtualMfaDeviceResponse, Credentials, DeactivateMfaDeviceRequest,
    DeactivateMfaDeviceResponse, DeleteOidcProviderRequest, DeleteOidcProviderResponse, DeleteVirtualMfaDeviceRequest,
    DeleteVirtualMfaDeviceResponse, EnableMfaDeviceRequest, EnableMfaDeviceResponse, GetAccessKeyInfoRequest,
    GetAccessKeyInfoResponse, GetCallerIdentityRequest, GetCallerIdentityResponse, GetOidcProviderRequest,
    GetOidcProviderResponse, GetSessionTokenRequest, GetSessionTokenResponse, ListMfaDevicesRequest,
    ListMfaDevicesResponse, ListOidcProviderTagsRequest, ListOidcProviderTagsResponse, ListOidcProvidersRequest,
    ListOidcProvidersResponse, ListVirtualMfaDevicesRequest, ListVirtualMfaDevicesResponse, MfaDevice,
    PollDeviceSignInRequest, PollDeviceSignInResponse, RemoveClientIdFromOidcProviderRequest,
    RemoveClientIdFromOidcProviderResponse, ResyncMfaDeviceRequest, ResyncMfaDeviceResponse, RevokeRoleSessionsRequest,
    RevokeRoleSessionsResponse, RevokeSubjectSessionsRequest, RevokeSubjectSessionsResponse, RevokeUserSessionsRequest,
    RevokeUserSessionsResponse, SignInRequest, SignInResponse, SignOutRequest, SignOutResponse,
    StartDeviceSignInRequest, StartDeviceSignInResponse, TagOidcProviderRequest, TagOidcProviderResponse,
    UntagOidcProviderRequest, UntagOidcProviderResponse, UpdateOidcProviderKeysRequest, UpdateOidcProviderKeysResponse,
    UpdateOidcProviderSignInRequest, UpdateOidcProviderSignInResponse, UpdateOidcProviderThumbprintRequest,
    UpdateOidcProviderThumbprintResponse, UpdateOidcProviderTokenReviewRequest, UpdateOidcProviderTokenReviewResponse,
    VirtualMfaDevice,
};

use crate::messages::services;

services! {
    /// Client for session (STS) operations.
    Sessions as sessions {
        /// Returns the caller's identity.
        Read get_caller_identity(GetCallerIdentityRequest) -> GetCallerIdentityResponse;
        /// Returns the account that owns an access key.
        Read get_access_key_info(GetAccessKeyInfoRequest) -> GetAccessKeyInfoResponse;
        /// Creates a session for the caller's own identity.
        Never get_session_token(GetSessionTokenRequest) -> GetSessionTokenResponse;
        /// Creates a role session.
        Never assume_role(AssumeRoleRequest) -> AssumeRoleResponse;
        /// Creates a role session for a subject authenticated by an OIDC identity provider.
        Read assume_role_with_web_identity(AssumeRoleWithWebIdentityRequest) -> AssumeRoleWithWebIdentityResponse;
        /// Revokes all existing sessions of a role.
        Idempotent revoke_role_sessions(RevokeRoleSessionsRequest) -> RevokeRoleSessionsResponse;
        /// Revokes all existing sessions of a user.
        Idempotent revoke_user_sessions(RevokeUserSessionsRequest) -> RevokeUserSessionsResponse;
        /// Revokes all existing sessions of one subject of an OIDC provider.
        Idempotent revoke_subject_sessions(RevokeSubjectSessionsRequest) -> RevokeSubjectSessionsResponse;
        /// Starts a single sign-on that a person approves in the console. The client needs no credentials.
        Read start_device_sign_in(StartDeviceSignInRequest) -> StartDeviceSignInResponse;
        /// Returns the role session of an approved single sign-on, once. The credentials are absent until the approval.
        Never poll_device_sign_in(PollDeviceSignInRequest) -> PollDeviceSignInResponse;
        /// Creates a user session from a console password and an MFA code. The client needs no credentials.
        Never sign_in(SignInRequest) -> SignInResponse;
        /// Revokes the calling session, which must have been started with a password or single sign-on.
        Idempotent sign_out(SignOutRequest) -> SignOutResponse;
    }
    /// Client for managing an account's MFA devices.
    MfaDevices as mfa_devices {
        /// Creates an unassigned virtual MFA device and returns its seed.
        Never create_virtual_mfa_device(CreateVirtualMfaDeviceRequest) -> CreateVirtualMfaDeviceResponse;
        /// Deletes an unassigned virtual MFA device.
        Never delete_virtual_mfa_device(DeleteVirtualMfaDeviceRequest) -> DeleteVirtualMfaDeviceResponse;
        /// Enables an MFA device and assigns it to a user.
        Never enable_mfa_device(EnableMfaDeviceRequest) -> EnableMfaDeviceResponse;
        /// Deactivates an MFA device and unassigns it from its user.
        Never deactivate_mfa_device(DeactivateMfaDeviceRequest) -> DeactivateMfaDeviceResponse;
        /// Resynchronizes an MFA device whose clock has drifted.
        Never resync_mfa_device(ResyncMfaDeviceRequest) -> ResyncMfaDeviceResponse;
        /// Lists a user's MFA devices.
        Read list_mfa_devices(ListMfaDevicesRequest) -> ListMfaDevicesResponse;
        /// Lists the account's virtual MFA devices.
        Read list_virtual_mfa_devices(ListVirtualMfaDevicesRequest) -> ListVirtualMfaDevicesResponse;
    }
    /// Client for managing an account's OIDC identity providers.
    OidcProviders as oidc_providers {
        /// Registers an OIDC provider.
        Never create_oidc_provider(CreateOidcProviderRequest) -> CreateOidcProviderResponse;
        /// Returns an OIDC provider.
        Read get_oidc_provider(GetOidcProviderRequest) -> GetOidcProviderResponse;
        /// Makes a node fetch an OIDC provider's signing keys, and returns the failure if it cannot.
        Read check_oidc_provider_keys(CheckOidcProviderKeysRequest) -> CheckOidcProviderKeysResponse;
        /// Lists OIDC providers.
        Read list_oidc_providers(ListOidcProvidersRequest) -> ListOidcProvidersResponse;
        /// Deletes an OIDC provider.
        Never delete_oidc_provider(DeleteOidcProviderRequest) -> DeleteOidcProviderResponse;
        /// Adds a client ID (audience) to a provider.
        Idempotent add_client_id_to_oidc_provider(AddClientIdToOidcProviderRequest) -> AddClientIdToOidcProviderResponse;
        /// Removes a client ID (audience) from a provider.
        Idempotent remove_client_id_from_oidc_provider(RemoveClientIdFromOidcProviderRequest) -> RemoveClientIdFromOidcProviderResponse;
        /// Replaces a provider's certificate thumbprints.
        Idempotent update_oidc_provider_thumbprint(UpdateOidcProviderThumbprintRequest) -> UpdateOidcProviderThumbprintResponse;
        /// Changes a provider's signing keys, or where they are fetched from.
        Idempotent update_oidc_provider_keys(UpdateOidcProviderKeysRequest) -> UpdateOidcProviderKeysResponse;
        /// Sets or removes the Kubernetes API server that reviews a provider's tokens.
        Idempotent update_oidc_provider_token_review(UpdateOidcProviderTokenReviewRequest) -> UpdateOidcProviderTokenReviewResponse;
        /// Sets or removes the client with which people sign in through a provider.
        Idempotent update_oidc_provider_sign_in(UpdateOidcProviderSignInRequest) -> UpdateOidcProviderSignInResponse;
        /// Adds or updates a provider's tags.
        Idempotent tag_oidc_provider(TagOidcProviderRequest) -> TagOidcProviderResponse;
        /// Removes tags from a provider.
        Idempotent untag_oidc_provider(UntagOidcProviderRequest) -> UntagOidcProviderResponse;
        /// Lists a provider's tags.
        Read list_oidc_provider_tags(ListOidcProviderTagsRequest) -> ListOidcProviderTagsResponse;
    }
}
