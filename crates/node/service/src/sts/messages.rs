//! Protocol-independent request and response types of the STS API, using AWS's names.

pub use api::sessions::*;
use api::{Value, responses};
use types::{AccessKeyId, AccountId, Plaintext, Timestamp};

use super::cluster_info::ClusterInfo;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetCallerIdentityOutput {
    /// A user's ID, a role's ID followed by the session name, or the account ID for root.
    pub user_id: String,
    pub account: AccountId,
    /// The ARN that appears in policies and audit records.
    pub arn: String,
    pub region: String,
    pub cluster: Option<ClusterInfo>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetAccessKeyInfoOutput {
    pub account: AccountId,
}

/// Temporary session credentials.
#[derive(Debug)]
pub struct Credentials {
    pub access_key_id: AccessKeyId,
    pub secret_access_key: Plaintext,
    /// Must accompany every request.
    pub session_token: Plaintext,
    pub expiration: Timestamp,
}

#[derive(Debug)]
pub struct GetSessionTokenOutput {
    pub credentials: Credentials,
}

/// An assumed-role session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssumedRoleUser {
    /// The role ID and the session name.
    pub assumed_role_id: String,
    /// The session's ARN.
    pub arn: String,
}

#[derive(Debug)]
pub struct AssumeRoleOutput {
    pub credentials: Credentials,
    pub assumed_role_user: AssumedRoleUser,
    /// Percentage of the size limit that session policies and tags use. `None` if there are none.
    pub packed_policy_size: Option<u32>,
    /// The person or application behind the session.
    pub source_identity: Option<String>,
}

#[derive(Debug)]
pub struct AssumeRoleWithWebIdentityOutput {
    pub credentials: Credentials,
    /// The subject asserted by the identity provider.
    pub subject_from_web_identity_token: String,
    pub assumed_role_user: AssumedRoleUser,
    /// See [`AssumeRoleOutput`].
    pub packed_policy_size: Option<u32>,
    /// The provider's ARN.
    pub provider: String,
    pub audience: String,
    /// The source identity from the token.
    pub source_identity: Option<String>,
}

responses! {
    GetCallerIdentityOutput: |caller| {
        "Arn": caller.arn,
        "UserId": caller.user_id,
        "Account": caller.account,
        ours "Region": caller.region,
        ours "Cluster": caller.cluster,
    }
    GetAccessKeyInfoOutput: |key| {
        "Account": key.account,
    }
    Credentials: |credentials| {
        "AccessKeyId": credentials.access_key_id,
        "SecretAccessKey": Value::SecretText(&credentials.secret_access_key),
        "SessionToken": Value::SecretText(&credentials.session_token),
        "Expiration": credentials.expiration,
    }
    GetSessionTokenOutput: |output| {
        "Credentials": output.credentials,
    }
    AssumedRoleUser: |user| {
        "AssumedRoleId": user.assumed_role_id,
        "Arn": user.arn,
    }
    AssumeRoleOutput: |output| {
        "Credentials": output.credentials,
        "AssumedRoleUser": output.assumed_role_user,
        "PackedPolicySize": output.packed_policy_size,
        "SourceIdentity": output.source_identity,
    }
    AssumeRoleWithWebIdentityOutput: |output| {
        "Credentials": output.credentials,
        "SubjectFromWebIdentityToken": output.subject_from_web_identity_token,
        "AssumedRoleUser": output.assumed_role_user,
        "PackedPolicySize": output.packed_policy_size,
        "Provider": output.provider,
        "Audience": output.audience,
        "SourceIdentity": output.source_identity,
    }
}
