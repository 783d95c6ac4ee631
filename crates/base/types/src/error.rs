//! The table of API errors, with their AWS codes, HTTP statuses and gRPC statuses.

use std::borrow::Cow;
use std::fmt;

use crate::reason::Reason;

/// A gRPC status code, numbered as in the gRPC specification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i32)]
pub enum GrpcStatus {
    /// The outcome of the call is unknown.
    Unknown = 2,
    /// The request is invalid regardless of the system's state.
    InvalidArgument = 3,
    NotFound = 5,
    AlreadyExists = 6,
    /// The caller is authenticated but not authorized.
    PermissionDenied = 7,
    /// A quota or rate limit was exceeded.
    ResourceExhausted = 8,
    /// The request is not valid in the resource's current state.
    FailedPrecondition = 9,
    Unimplemented = 12,
    Internal = 13,
    /// The server is temporarily unavailable, and the caller may retry.
    Unavailable = 14,
    Unauthenticated = 16,
}

macro_rules! error_codes {
    ($($(#[$doc:meta])* $variant:ident = $aws:literal, $http:literal, $modelled:literal, $grpc:ident;)+) => {
        /// An API error code, with its AWS name, HTTP status and gRPC status.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum ErrorCode {
            $($(#[$doc])* $variant,)+
        }

        impl ErrorCode {
            /// All codes, for decoding and exhaustive tests.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+];

            /// Returns the unqualified name that AWS uses in `__type`.
            pub const fn aws_name(self) -> &'static str {
                match self { $(Self::$variant => $aws,)+ }
            }

            /// Returns the HTTP status used by the AWS APIs.
            pub const fn http_status(self) -> u16 {
                match self { $(Self::$variant => $http,)+ }
            }

            /// Returns true if the error is in the Secrets Manager or CloudTrail service model. These errors use a
            /// capitalized `Message` field, whereas KMS errors use lower case.
            pub const fn is_modelled(self) -> bool {
                match self { $(Self::$variant => $modelled,)+ }
            }

            /// Returns the status used by the gRPC API.
            pub const fn grpc_status(self) -> GrpcStatus {
                match self { $(Self::$variant => GrpcStatus::$grpc,)+ }
            }
        }
    };
}

error_codes! {
    /// The secret, version or staging label does not exist.
    ResourceNotFound = "ResourceNotFoundException", 400, true, NotFound;
    /// The name is already in use, or an idempotency token was reused with different content.
    ResourceExists = "ResourceExistsException", 400, true, AlreadyExists;
    /// A parameter value is invalid.
    InvalidParameter = "InvalidParameterException", 400, true, InvalidArgument;
    /// The request is not valid in the resource's current state.
    InvalidRequest = "InvalidRequestException", 400, true, FailedPrecondition;
    /// A quota on versions, labels, secrets or tags was exceeded.
    LimitExceeded = "LimitExceededException", 400, true, ResourceExhausted;
    /// The policy is not valid JSON or violates the policy grammar.
    MalformedPolicyDocument = "MalformedPolicyDocumentException", 400, true, InvalidArgument;
    /// The policy grants public access.
    PublicPolicy = "PublicPolicyException", 400, true, InvalidArgument;
    /// A precondition of a create or update request was not met.
    PreconditionNotMet = "PreconditionNotMetException", 400, true, FailedPrecondition;
    /// The key cannot be used to encrypt the secret.
    EncryptionFailure = "EncryptionFailure", 400, true, FailedPrecondition;
    /// The key cannot be used to decrypt the secret.
    DecryptionFailure = "DecryptionFailure", 400, true, FailedPrecondition;
    /// The NextToken was not issued for this request.
    InvalidNextToken = "InvalidNextTokenException", 400, true, InvalidArgument;
    /// An internal server error occurred.
    InternalService = "InternalServiceError", 500, true, Internal;
    /// A write may or may not have been applied. SDKs retry it with the same token.
    OutcomeUnknown = "InternalServiceError", 500, true, Unknown;
    /// There is no quorum or no leader, or the node is sealed. Nothing was changed.
    ServiceUnavailable = "ServiceUnavailable", 503, false, Unavailable;
    /// A field violates the constraints of the API model.
    Validation = "ValidationException", 400, false, InvalidArgument;
    /// The caller is authenticated but not authorized.
    AccessDenied = "AccessDeniedException", 400, false, PermissionDenied;
    /// The caller exceeded its rate limit.
    Throttling = "ThrottlingException", 400, false, ResourceExhausted;
    /// The access key is unknown or inactive.
    UnrecognizedClient = "UnrecognizedClientException", 400, false, Unauthenticated;
    /// The signature does not match the request, or its date is out of range.
    InvalidSignature = "InvalidSignatureException", 400, false, Unauthenticated;
    /// The Authorization header is missing.
    MissingAuthenticationToken = "MissingAuthenticationTokenException", 400, false, Unauthenticated;
    /// The Authorization header is malformed.
    IncompleteSignature = "IncompleteSignatureException", 400, false, Unauthenticated;
    /// The session has expired or was revoked.
    ExpiredToken = "ExpiredTokenException", 400, false, Unauthenticated;
    /// The operation does not exist.
    UnknownOperation = "UnknownOperationException", 400, false, Unimplemented;
    /// The body is not valid JSON, or a field has the wrong type.
    Serialization = "SerializationException", 400, false, InvalidArgument;
    /// The body exceeds the size limit.
    RequestTooLarge = "RequestEntityTooLargeException", 413, false, ResourceExhausted;
    /// The body was not received in time.
    RequestTimeout = "RequestTimeoutException", 408, false, Unavailable;
    /// The key, alias or grant does not exist.
    NotFound = "NotFoundException", 400, false, NotFound;
    /// The key is disabled.
    Disabled = "DisabledException", 400, false, FailedPrecondition;
    /// The key's state does not allow the operation: either the key is pending deletion, or the operation requires a
    /// key that is pending deletion.
    KmsInvalidState = "KMSInvalidStateException", 400, false, FailedPrecondition;
    /// The ciphertext cannot be decrypted. The reason is never disclosed.
    InvalidCiphertext = "InvalidCiphertextException", 400, false, InvalidArgument;
    /// The ciphertext was encrypted under a different key than the one specified.
    IncorrectKey = "IncorrectKeyException", 400, false, InvalidArgument;
    /// The alias name is invalid.
    InvalidAliasName = "InvalidAliasNameException", 400, false, InvalidArgument;
    /// The alias already exists.
    AlreadyExists = "AlreadyExistsException", 400, false, AlreadyExists;
    /// The key or principal ARN is invalid.
    InvalidArn = "InvalidArnException", 400, false, InvalidArgument;
    /// The Marker was not issued for this request.
    InvalidMarker = "InvalidMarkerException", 400, false, InvalidArgument;
    /// The tags are not valid for the key.
    Tag = "TagException", 400, false, InvalidArgument;
    /// The requested change is already in progress.
    Conflict = "ConflictException", 400, false, FailedPrecondition;
    /// The operation is in the AWS service model but is not supported.
    UnsupportedOperation = "UnsupportedOperationException", 400, false, InvalidArgument;
    /// The GrantToken was not issued by this cluster.
    InvalidGrantToken = "InvalidGrantTokenException", 400, false, InvalidArgument;
    /// The key has no grant with this GrantId.
    InvalidGrantId = "InvalidGrantIdException", 400, false, InvalidArgument;
    /// The dry run would have succeeded.
    DryRunOperation = "DryRunOperationException", 400, false, FailedPrecondition;
    /// The key material is temporarily unavailable.
    KeyUnavailable = "KeyUnavailableException", 500, false, Unavailable;
    /// The key does not support the operation or the requested algorithm.
    InvalidKeyUsage = "InvalidKeyUsageException", 400, false, InvalidArgument;
    /// The user, group, role, policy, version, attachment or access key does not exist.
    NoSuchEntity = "NoSuchEntity", 404, false, NotFound;
    /// The name is already in use in the account, ignoring case.
    EntityAlreadyExists = "EntityAlreadyExists", 409, false, AlreadyExists;
    /// The resource cannot be deleted, because it has dependent resources or is in use.
    DeleteConflict = "DeleteConflict", 409, false, FailedPrecondition;
    /// An IAM parameter is well formed but not valid for the resource that it refers to.
    InvalidInput = "InvalidInput", 400, false, InvalidArgument;
    /// The session's policies and tags do not fit in its token.
    PackedPolicyTooLarge = "PackedPolicyTooLarge", 400, false, InvalidArgument;
    /// The web identity token is invalid or intended for another audience.
    InvalidIdentityToken = "InvalidIdentityToken", 400, false, Unauthenticated;
    /// The web identity token has expired. STS reports this as `ExpiredTokenException`.
    ExpiredIdentityToken = "ExpiredIdentityToken", 400, false, Unauthenticated;
    /// The web identity token has a claim that is not yet valid.
    IdentityProviderRejectedClaim = "IDPRejectedClaim", 403, false, Unauthenticated;
    /// The identity provider's keys cannot be fetched.
    IdentityProviderUnreachable = "IDPCommunicationError", 400, false, Unavailable;
    /// The MFA codes are wrong or not consecutive.
    InvalidAuthenticationCode = "InvalidAuthenticationCode", 403, false, PermissionDenied;
    /// An event lookup specifies an unknown attribute or more than one attribute.
    InvalidLookupAttributes = "InvalidLookupAttributesException", 400, true, InvalidArgument;
    /// The requested page size for events is out of range.
    InvalidMaxResults = "InvalidMaxResultsException", 400, true, InvalidArgument;
    /// The time range ends before it starts.
    InvalidTimeRange = "InvalidTimeRangeException", 400, true, InvalidArgument;
    /// The event category is unknown.
    InvalidEventCategory = "InvalidEventCategoryException", 400, true, InvalidArgument;
    /// The trail does not exist.
    TrailNotFound = "TrailNotFoundException", 400, true, NotFound;
    /// A CloudWatch request is missing a required parameter.
    MissingParameter = "MissingRequiredParameterException", 400, false, InvalidArgument;
    /// A CloudWatch request has mutually exclusive parameters.
    InvalidParameterCombination = "InvalidParameterCombinationException", 400, false, InvalidArgument;
    /// The password is too short or too long.
    PasswordPolicyViolation = "PasswordPolicyViolation", 400, true, InvalidArgument;
    /// The signature passed to Verify does not match the message and key.
    KmsInvalidSignature = "KMSInvalidSignatureException", 400, false, InvalidArgument;
    /// The MAC passed to VerifyMac does not match the message and key.
    KmsInvalidMac = "KMSInvalidMacException", 400, false, InvalidArgument;
}

impl ErrorCode {
    /// Returns the message that is used when there is no more specific one.
    pub const fn default_message(self) -> &'static str {
        match self {
            Self::OutcomeUnknown => {
                "The outcome of the request is unknown: it may have been applied. Retry it with the same ClientRequestToken."
            }
            Self::InternalService => "An error occurred on the server side.",
            Self::ServiceUnavailable => {
                "The service is temporarily unavailable. Nothing was changed. If retries fail, see `conclave \
                 cluster status`."
            }
            Self::MissingAuthenticationToken => "Missing Authentication Token",
            Self::UnrecognizedClient => "The security token included in the request is invalid.",
            Self::ExpiredToken => "The security token included in the request is expired",
            Self::Throttling => "Rate exceeded",
            Self::ResourceNotFound => "Secrets Manager can't find the specified secret.",
            Self::DryRunOperation => "The request would have succeeded, but the DryRun option is set.",
            Self::KeyUnavailable => "The key material is temporarily unavailable. Retry the request.",
            _ => "",
        }
    }

    /// Returns the stable number that identifies this code in stored records. Numbers are never reused.
    pub fn number(self) -> u32 {
        let position = Self::ALL.iter().position(|code| *code == self);
        position.and_then(|p| u32::try_from(p + 1).ok()).unwrap_or(0)
    }

    /// The inverse of [`Self::number`].
    pub fn from_number(number: u32) -> Option<Self> {
        let position = usize::try_from(number.checked_sub(1)?).ok()?;
        Self::ALL.get(position).copied()
    }
}

/// An error as it is returned to the caller. It never contains a secret value or a token.
#[derive(Clone, Debug, Eq, thiserror::Error)]
#[error("{}: {message}", code.aws_name())]
pub struct ApiError {
    pub code: ErrorCode,
    pub message: Cow<'static, str>,
    reason: Option<Reason>,
}

impl ApiError {
    pub fn new(code: ErrorCode, message: impl Into<Cow<'static, str>>) -> Self {
        Self { code, message: message.into(), reason: None }
    }

    pub(crate) const fn constant(code: ErrorCode, reason: Reason, message: &'static str) -> Self {
        Self { code, message: Cow::Borrowed(message), reason: Some(reason) }
    }

    /// Returns the attached reason, or else that of a [released message](crate::reason).
    pub fn reason(&self) -> Option<Reason> {
        self.reason.or_else(|| Reason::from_released_message(&self.message))
    }

    #[must_use]
    pub fn with_reason(self, reason: Reason) -> Self {
        Self { reason: Some(reason), ..self }
    }

    #[must_use]
    pub fn with_code(self, code: ErrorCode) -> Self {
        Self { code, ..self }
    }

    /// Replaces the message, and keeps the reason.
    #[must_use]
    pub fn with_message(self, message: impl Into<Cow<'static, str>>) -> Self {
        Self { code: self.code, message: message.into(), reason: self.reason() }
    }

    /// Creates a validation error in AWS's format: `1 validation error detected: ...`.
    pub fn validation(what: impl fmt::Display) -> Self {
        Self::new(ErrorCode::Validation, format!("1 validation error detected: {what}"))
    }

    /// Returns the standard error for a missing secret.
    pub fn secret_not_found() -> Self {
        ErrorCode::ResourceNotFound.into()
    }
}

/// An error equals its stored form, which has no attached reason.
impl PartialEq for ApiError {
    fn eq(&self, other: &Self) -> bool {
        self.code == other.code && self.message == other.message
    }
}

impl From<ErrorCode> for ApiError {
    fn from(code: ErrorCode) -> Self {
        Self::new(code, code.default_message())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_code_numbers_are_stable() {
        for code in ErrorCode::ALL {
            assert_eq!(ErrorCode::from_number(code.number()), Some(*code));
        }
        assert_eq!(ErrorCode::ResourceNotFound.number(), 1);
        assert_eq!(ErrorCode::RequestTooLarge.number(), 25);
        assert_eq!(ErrorCode::from_number(0), None);
        assert_eq!(ErrorCode::RequestTimeout.number(), 26);
        assert_eq!(ErrorCode::InvalidKeyUsage.number(), 43);
        assert_eq!(ErrorCode::InvalidInput.number(), 47);
        assert_eq!(ErrorCode::InvalidAuthenticationCode.number(), 53);
        assert_eq!(ErrorCode::TrailNotFound.number(), 58);
        assert_eq!(ErrorCode::from_number(ErrorCode::ALL.iter().map(|code| code.number()).max().unwrap() + 1), None);
    }
}
