//! Converts STS, MFA and OIDC provider responses to JSON.

use client::sessions::{
    AddClientIdToOidcProviderResponse, AssumeRoleResponse, AssumeRoleWithWebIdentityResponse, AssumedRoleUser,
    CreateOidcProviderResponse, Credentials, DeactivateMfaDeviceResponse, DeleteOidcProviderResponse,
    GetAccessKeyInfoResponse, GetCallerIdentityResponse, GetOidcProviderResponse, GetSessionTokenResponse,
    ListOidcProvidersResponse, MfaDevice, RemoveClientIdFromOidcProviderResponse, ResyncMfaDeviceResponse,
    RevokeRoleSessionsResponse, RevokeSubjectSessionsResponse, RevokeUserSessionsResponse,
    UpdateOidcProviderKeysResponse, UpdateOidcProviderTokenReviewResponse,
};
use serde_json::{Map, Value};

use super::{Document, Json};

impl Json for u32 {
    fn json(&self) -> Value {
        (*self).into()
    }
}

objects! {
    Credentials(it) { "AccessKeyId": it.access_key_id, "SecretAccessKey": it.secret_access_key, "SessionToken": it.session_token, "Expiration": it.expiration }
    AssumedRoleUser(it) { "AssumedRoleId": it.assumed_role_id, "Arn": it.arn }
    GetCallerIdentityResponse(it) { "UserId": it.user_id, "Account": it.account, "Arn": it.arn }
    GetAccessKeyInfoResponse(it) { "Account": it.account }
    GetSessionTokenResponse(it) { "Credentials": it.credentials }
    AssumeRoleResponse(it) { "Credentials": it.credentials, "AssumedRoleUser": it.assumed_role_user, "PackedPolicySize": it.packed_policy_size, "SourceIdentity": it.source_identity }
    AssumeRoleWithWebIdentityResponse(it) { "Credentials": it.credentials, "SubjectFromWebIdentityToken": it.subject_from_web_identity_token, "AssumedRoleUser": it.assumed_role_user, "PackedPolicySize": it.packed_policy_size, "Provider": it.provider, "Audience": it.audience, "SourceIdentity": it.source_identity }
    MfaDevice(it) { "UserName": it.user_name, "SerialNumber": it.serial_number, "EnableDate": it.enable_date }
    CreateOidcProviderResponse(it) { "OpenIDConnectProviderArn": it.open_id_connect_provider_arn, "Tags": it.tags }
    GetOidcProviderResponse(it) { "Url": it.url, "ClientIDList": it.client_id_list, "ThumbprintList": it.thumbprint_list, "CreateDate": it.create_date, "Tags": it.tags, "Keys": it.keys.as_deref().map(Document), "KeysUrl": it.keys_url, "Authorities": it.authorities, "TokenIssuer": it.token_issuer, "TokenReviewServer": it.token_review_server, "SignInClientId": it.sign_in_client_id }
    ListOidcProvidersResponse(it) { "OpenIDConnectProviderList": it.open_id_connect_provider_list }
}

empty!(
    RevokeRoleSessionsResponse,
    RevokeSubjectSessionsResponse,
    RevokeUserSessionsResponse,
    DeactivateMfaDeviceResponse,
    ResyncMfaDeviceResponse,
    DeleteOidcProviderResponse,
    AddClientIdToOidcProviderResponse,
    RemoveClientIdFromOidcProviderResponse,
    UpdateOidcProviderKeysResponse,
    UpdateOidcProviderTokenReviewResponse,
);
