//! Requests and answers of STS, in the words of AWS and in no protocol.

pub use api::sessions::*;
use api::{Value, answers};
use types::{AccessKeyId, AccountId, Plaintext, Timestamp};

/// GetCallerIdentity's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetCallerIdentityOutput {
    /// The id of a user, that of a role with the name of its session, or the account's number for root.
    pub user_id: String,
    /// The account.
    pub account: AccountId,
    /// The ARN that policies and records name.
    pub arn: String,
}

/// GetAccessKeyInfo's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetAccessKeyInfoOutput {
    /// Account that the key belongs to.
    pub account: AccountId,
}

/// The credentials of a session.
#[derive(Debug)]
pub struct Credentials {
    /// The public half.
    pub access_key_id: AccessKeyId,
    /// The secret half.
    pub secret_access_key: Plaintext,
    /// Token that comes along with each request.
    pub session_token: Plaintext,
    /// The end.
    pub expiration: Timestamp,
}

/// GetSessionToken's answer.
#[derive(Debug)]
pub struct GetSessionTokenOutput {
    /// The credentials.
    pub credentials: Credentials,
}

/// A role in use, as STS describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssumedRoleUser {
    /// The role's id and the session's name.
    pub assumed_role_id: String,
    /// The session's ARN.
    pub arn: String,
}

/// AssumeRole's answer.
#[derive(Debug)]
pub struct AssumeRoleOutput {
    /// The credentials.
    pub credentials: Credentials,
    /// Role session that the credentials are for.
    pub assumed_role_user: AssumedRoleUser,
    /// Share of the room for policies and tags that is taken, in percent; absent where there are none.
    pub packed_policy_size: Option<u32>,
    /// Person or program behind the session.
    pub source_identity: Option<String>,
}

/// AssumeRoleWithWebIdentity's answer.
#[derive(Debug)]
pub struct AssumeRoleWithWebIdentityOutput {
    /// The credentials.
    pub credentials: Credentials,
    /// Subject that the provider vouches for.
    pub subject_from_web_identity_token: String,
    /// Role session that the credentials are for.
    pub assumed_role_user: AssumedRoleUser,
    /// As in [`AssumeRoleOutput`].
    pub packed_policy_size: Option<u32>,
    /// The provider's ARN.
    pub provider: String,
    /// Audience of the token.
    pub audience: String,
    /// The source identity that the token sets.
    pub source_identity: Option<String>,
}

answers! {
    GetCallerIdentityOutput: |caller| {
        "Arn": caller.arn,
        "UserId": caller.user_id,
        "Account": caller.account,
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
