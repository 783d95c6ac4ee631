//! Typed reasons for failures whose AWS error code is too coarse to act on.
//!
//! Code branches on a [`Reason`], never on a message. Some failures arrive as text alone: those in the replicated state
//! and in old audit records, and those in the Rust client's `Refusal`, whose fields are stable. Released clients also
//! match on text. The sentences in this module therefore never change, and only this module recognizes them.

use crate::error::{ApiError, ErrorCode};

macro_rules! reasons {
    ($($(#[$doc:meta])* $variant:ident,)+) => {
        /// Why a request failed, in more detail than its [`ErrorCode`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum Reason {
            $($(#[$doc])* $variant,)+
        }

        impl Reason {
            /// All reasons that this build knows.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+];

            /// Returns the stable name that is used on the wire and in audit records.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => stringify!($variant),)+ }
            }
        }
    };
}

reasons! {
    /// The node is sealed.
    Sealed,
    /// The node cannot reach a leader that has a quorum.
    NoQuorum,
    /// The cluster does not serve the request's region.
    UnknownRegion,
    /// The credential was deleted or revoked, or belongs to another cluster.
    UnknownCredential,
    /// The request was signed with the wrong secret access key, or was changed afterwards.
    SignatureMismatch,
    /// No supported node reports this reason.
    CertificateRequired,
    /// The identity provider does not publish the key that signed the token.
    UnknownSigningKey,
    /// The secret does not exist.
    SecretNotFound,
    /// The secret has no version with that ID or staging label.
    VersionNotFound,
    /// The staging label is not on the version that the request expects.
    StagingLabelMoved,
    /// The secret is scheduled for deletion.
    SecretPendingDeletion,
    /// The request needs a key that is scheduled for deletion.
    KeyPendingDeletion,
    /// The request needs a key that is disabled.
    KeyDisabled,
    /// No quota has that name.
    UnknownQuota,
    /// The account already has an identity provider with that URL.
    ProviderExists,
    /// The user cannot be deleted while it has a password.
    UserHasPassword,
    /// The managed policy has the maximum number of versions.
    TooManyPolicyVersions,
    /// The calling node was removed from the cluster.
    NodeRemoved,
    /// A peer's request is addressed to another data directory.
    OtherDataDirectory,
    /// A backup was stored, but its copy of the audit trail was not.
    AuditCopyFailed,
    /// The secret would have more tags than its quota allows.
    TooManyTags,
    /// The secret would have more staging labels than its quota allows.
    TooManyStagingLabels,
    /// The operation applies only to a replica of a secret.
    NotAReplica,
    /// A running node cannot be removed until its audit records have been copied.
    AuditCopyPending,
    /// A policy explicitly denies listing secrets, which also rules out a search for the accessible ones.
    ListingDenied,
    /// The policies would allow the request if the caller had just presented an MFA code.
    MfaRequired,
    /// No policy allows listing all secrets, but the caller may search for the accessible ones.
    ListingNotAllowed,
    /// The request asked not to change the value of a secret that has rotation enabled.
    SecretRotates,
    /// The request asked not to make a version current whose password a rotation has replaced.
    ReplacedByRotation,
    /// A rotation would retire the previous credential before its deadline, although a consumer still holds it.
    CredentialInUse,
}

/// The start of the message for [`Reason::AuditCopyPending`].
pub const AUDIT_COPY_PENDING: &str = "copying the audit trail from node ";
/// The start of the stored failure for [`Reason::AuditCopyFailed`].
pub const AUDIT_COPY_FAILED: &str = "the backup is stored, but copying the audit trail failed: ";
/// Follows [`AUDIT_COPY_FAILED`] if the copy only needs more time.
pub const AUDIT_COPY_UNFINISHED: &str = "it has not finished yet, and continues in the background";

/// Returns whether a stored backup failure says only that the copy of the audit trail is still running.
pub fn is_audit_copy_unfinished(failure: &str) -> bool {
    failure.strip_prefix(AUDIT_COPY_FAILED) == Some(AUDIT_COPY_UNFINISHED)
}

macro_rules! released_errors {
    ($($name:ident = $code:ident, $reason:ident, $message:expr;)+) => {
        /// Errors whose messages released nodes or clients match.
        impl ApiError {
            $(pub const $name: Self = Self::constant(ErrorCode::$code, Reason::$reason, $message);)+
        }

        const SENTENCES: &[(Reason, &str)] = &[$((Reason::$reason, $message),)+];
    };
}

released_errors! {
    SEALED = ServiceUnavailable, Sealed, "The node is sealed.";
    NO_QUORUM = ServiceUnavailable, NoQuorum,
        "This node has no quorum: it cannot find a leader that has a quorum, or cannot catch up with the leader in \
         time. Nothing was changed.";
    UNKNOWN_SIGNING_REGION = InvalidSignature, UnknownRegion, "Credential should be scoped to a valid region.";
    SIGNATURE_MISMATCH = InvalidSignature, SignatureMismatch,
        "The request signature we calculated does not match the signature you provided. Check your AWS Secret Access \
         Key and signing method. Consult the service documentation for details.";
    UNKNOWN_SIGNING_KEY = InvalidIdentityToken, UnknownSigningKey,
        "Couldn't retrieve verification key from your identity provider,  please reference \
         AssumeRoleWithWebIdentity documentation for requirements";
    SECRET_PENDING_DELETION = InvalidRequest, SecretPendingDeletion,
        "You can't perform this operation on the secret because it was marked for deletion.";
    SECRET_ROTATES = InvalidRequest, SecretRotates,
        "The secret has rotation enabled, and a value that is stored by hand does not reach its database. Nothing was \
         changed.";
    REPLACED_BY_ROTATION = InvalidRequest, ReplacedByRotation,
        "A rotation has changed the password since, so the database may not accept this version. Nothing was changed.";
    UNKNOWN_QUOTA = Validation, UnknownQuota, "1 validation error detected: No quota has that name.";
    PROVIDER_EXISTS = EntityAlreadyExists, ProviderExists, "Provider with the same url already exists.";
    USER_HAS_PASSWORD = DeleteConflict, UserHasPassword, "Cannot delete entity, must delete login profile first.";
    NODE_REMOVED = AccessDenied, NodeRemoved, "the id of this node was removed from the cluster";
    OTHER_DATA_DIRECTORY = AccessDenied, OtherDataDirectory,
        "this node has another data directory than the one that is meant";
}

/// The other released messages. `{}` stands for one word, such as an ARN.
const PATTERNS: &[(Reason, &str)] = &[
    (Reason::UnknownCredential, "The security token included in the request is invalid"),
    (Reason::UnknownRegion, "1 validation error detected: Value {} at 'region' "),
    (Reason::VersionNotFound, "Secrets Manager can't find the specified secret value "),
    (Reason::SecretNotFound, "Secrets Manager can't find the specified secret"),
    (Reason::StagingLabelMoved, "When you move staging label "),
    (Reason::KeyPendingDeletion, "arn:aws:kms:{} is pending deletion."),
    (Reason::KeyPendingDeletion, "The operation failed because of an invalid KMS key: {} is pending deletion."),
    (Reason::KeyDisabled, "arn:aws:kms:{} is disabled."),
    (Reason::KeyDisabled, "The operation failed because the specified KMS key is disabled."),
    (Reason::TooManyPolicyVersions, "A managed policy can have up to {} versions."),
    (Reason::AuditCopyFailed, AUDIT_COPY_FAILED),
    (Reason::AuditCopyPending, AUDIT_COPY_PENDING),
    (Reason::TooManyTags, "The request included too many tags."),
    (Reason::TooManyStagingLabels, "You exceeded the maximum number of staging labels allowed on a secret."),
    (Reason::NotAReplica, "Operation not permitted on a primary/standalone secret."),
    (Reason::ListingDenied, "User: {} is not authorized to perform: secretsmanager:ListSecrets with an explicit deny"),
    (Reason::ListingNotAllowed, "User: {} is not authorized to perform: secretsmanager:ListSecrets because no "),
];

impl Reason {
    /// The inverse of [`Self::name`].
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|reason| reason.name() == name)
    }

    /// Recognizes a failure that arrived without its reason. Only the start of the message counts, because the rest may
    /// quote a user's text.
    pub fn from_released_message(message: &str) -> Option<Self> {
        let matches = |pattern: &str| match pattern.split_once("{}") {
            None => message.starts_with(pattern),
            Some((before, after)) => message
                .strip_prefix(before)
                .is_some_and(|rest| rest.trim_start_matches(|c| c != ' ').starts_with(after)),
        };
        SENTENCES.iter().chain(PATTERNS).find(|(_, pattern)| matches(pattern)).map(|(reason, _)| *reason)
    }
}

/// A denial whose cause is that none of the caller's identity policies allows the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MissingAllow<'m> {
    /// The caller's ARN.
    pub principal: &'m str,
    pub action: &'m str,
    /// The resource as the request named it.
    pub resource: Option<&'m str>,
}

impl<'m> MissingAllow<'m> {
    /// Recognizes AWS's message. Returns `None` for other causes, such as an explicit Deny, a boundary or a lack of MFA.
    pub fn from_message(message: &'m str) -> Option<Self> {
        let (principal, rest) = message.strip_prefix("User: ")?.split_once(" is not authorized to perform: ")?;
        let (action, _) = rest.split_once(' ')?;
        let request = rest.strip_suffix(&format!(" because no identity-based policy allows the {action} action"))?;
        let resource = request.strip_prefix(action)?.strip_prefix(" on resource: ");
        Some(Self { principal, action, resource })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_messages_are_recognized() {
        for (message, reason) in [
            ("The node is sealed.", Reason::Sealed),
            ("1 validation error detected: Value 'mars-1' at 'region' failed to satisfy", Reason::UnknownRegion),
            ("Secrets Manager can't find the specified secret.", Reason::SecretNotFound),
            ("Secrets Manager can't find the specified secret value for staging label: X", Reason::VersionNotFound),
            ("arn:aws:kms:us-east-1:123456789012:key/1 is pending deletion.", Reason::KeyPendingDeletion),
            ("the id of this node was removed from the cluster", Reason::NodeRemoved),
        ] {
            assert_eq!(Reason::from_released_message(message), Some(reason), "{message}");
            assert_eq!(Reason::from_name(reason.name()), Some(reason));
        }
    }

    #[test]
    fn quoted_text_does_not_choose_the_reason() {
        for (_, sentence) in SENTENCES.iter().chain(PATTERNS) {
            assert_eq!(Reason::from_released_message(&format!("Version stage {sentence}")), None);
            let missing =
                format!("Secrets Manager can't find the specified secret value for staging label: {sentence}");
            assert_eq!(Reason::from_released_message(&missing), Some(Reason::VersionNotFound));
        }
    }

    #[test]
    fn reason_survives_a_new_code_and_message() {
        let reworded = ApiError::secret_not_found().with_code(ErrorCode::InvalidRequest).with_message("No.");
        assert_eq!(reworded.reason(), Some(Reason::SecretNotFound));
    }
}
