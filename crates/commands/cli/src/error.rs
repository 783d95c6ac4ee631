//! Error reporting, hints and exit codes.
//!
//! | exit code | meaning |
//! |---|---|
//! | 1 | the request was refused or failed |
//! | 2 | invalid command line or configuration; nothing was attempted |
//! | 3 | `--exit-code` found a difference or a match, a consumer has an old version, or `audit verify` found only known gaps |
//! | 4 | the secret, key or other resource does not exist |
//! | 5 | the node is sealed |
//! | 6 | a verification, comparison or rehearsal is inconclusive |

pub(crate) mod grant;

use std::fmt;
use std::io;
use std::process::ExitCode;

use client::{ErrorCode, Reason, Refusal};
use parking_lot::Mutex;
use serde_json::{Value, json};
use types::report::Usage;

use self::grant::Need;
use crate::exit_code::{DIFFERENT, INCONCLUSIVE, NOT_FOUND, REFUSED, SEALED, USAGE};
use crate::output::redact::redacted;
use crate::output::{Output, full_binary, note, stdio};
use crate::tls_failure::TlsFailure;

const DENIAL_HINT: &str = "forward this error to an administrator, who can find the cause with `conclave policy \
                           explain`. If a policy requires MFA, log in with a code: `conclave login --mfa-serial ARN`, \
                           or `conclave login --user NAME`";
const BEYOND_GRANTS: &str = "grants do not cover tags, key changes, permanent deletion, resource policies, rotation, \
                             replication, backups or the audit trail";

/// The credential that this process used most recently.
static CREDENTIAL: Mutex<Credential> = Mutex::new(Credential::Certificate);

/// The kind of credential that a command authenticates with.
#[derive(Debug)]
pub(crate) enum Credential {
    Certificate,
    AccessKey,
    /// Temporary credentials from the environment or an AWS profile.
    SessionToken,
    /// `claims` describes the token, if it can be decoded.
    WebIdentity {
        claims: Option<String>,
    },
    /// A saved session. `advice` names the commands that replace or discard it.
    LoginSession {
        advice: String,
    },
}

impl Credential {
    /// Returns the hint to show when the cluster does not recognize this credential.
    fn hint(&self) -> String {
        let hint = match self {
            Self::Certificate => {
                "the client certificate (CONCLAVE_CERT) is not bound to a principal that the cluster recognizes: it was \
                 revoked, or has never been bound. Ask an administrator for a new certificate with a new URI"
            }
            Self::AccessKey => {
                "the access key (AWS_ACCESS_KEY_ID, or the profile) was deleted, is inactive or belongs to another cluster"
            }
            Self::SessionToken => {
                "the temporary credentials (AWS_SESSION_TOKEN, or the profile) were revoked, predate a restore or \
                 belong to another cluster"
            }
            Self::WebIdentity { .. } => "the session of the role (AWS_ROLE_ARN) was revoked or predates a restore",
            Self::LoginSession { advice } => &format!("the login session was revoked or predates a restore: {advice}"),
        };
        hint.to_owned()
    }

    /// Returns the hint for `ExpiredToken`. The cluster also returns that error after a restore or `--revoke-sessions`.
    fn expiry_hint(&self) -> Option<String> {
        let (credential, advice) = match self {
            Self::LoginSession { advice } => ("the login session", advice.as_str()),
            Self::SessionToken => ("the session token (AWS_SESSION_TOKEN, or the profile)", "request a new one"),
            Self::Certificate | Self::AccessKey | Self::WebIdentity { .. } => return None,
        };
        Some(format!("{credential} has expired, was revoked or predates a restore: {advice}"))
    }

    /// Returns the hint for a rejected OIDC token. The cluster uses AWS's messages, which name no claim.
    fn token_hint(&self, refusal: &Refusal) -> Option<String> {
        let Self::WebIdentity { claims: Some(claims) } = self else { return None };
        let advice = match refusal.code? {
            ErrorCode::AccessDenied if refusal.message.contains("sts:AssumeRoleWithWebIdentity") => {
                "The role (AWS_ROLE_ARN) must exist, and its trust policy must accept them"
            }
            ErrorCode::InvalidIdentityToken => "An identity provider must have this issuer, audience and signing key",
            _ => return None,
        };
        Some(format!("the token has {claims}. {advice}"))
    }
}

/// Records the credential in use, so that authentication errors get the right hint.
pub(crate) fn set_credential(credential: Credential) {
    *CREDENTIAL.lock() = credential;
}

/// Advice attached to an error, printed on its own line.
#[derive(Debug)]
struct Hint(String);

impl fmt::Display for Hint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

pub(crate) fn with_hint(error: anyhow::Error, hint: String) -> anyhow::Error {
    error.context(Hint(hint))
}

pub(crate) fn has_hint(error: &anyhow::Error) -> bool {
    error.is::<Hint>()
}

/// Adds advice to a denial that has none yet. The cluster uses AWS's message, which never names the failed condition.
pub(crate) fn with_denial_hint(error: anyhow::Error) -> anyhow::Error {
    with_denial_hint_for(error, Need::DeniedAction)
}

/// Like [`with_denial_hint`], for a command that may need more than the denied action.
pub(crate) fn with_denial_hint_for(error: anyhow::Error, need: Need) -> anyhow::Error {
    let is_general = |error: &client::Error| {
        error.code() == Some(ErrorCode::AccessDenied) && error.reason() != Some(Reason::MfaRequired)
    };
    match error.downcast_ref::<client::Error>() {
        Some(denial) if is_general(denial) && !has_hint(&error) => {
            let hint = grant::for_error(denial, need).unwrap_or_else(|| match need {
                Need::MoreThanGrant => format!("{BEYOND_GRANTS}. If you need that, {DENIAL_HINT}"),
                _ => DENIAL_HINT.to_owned(),
            });
            with_hint(error, hint)
        }
        _ => error,
    }
}

/// Prints the grant that would lift a denial, for a command that keeps running.
pub(crate) fn suggest_grant(error: &anyhow::Error) {
    if let Some(hint) = error.downcast_ref().and_then(|error| grant::for_error(error, Need::DeniedAction)) {
        note(&format!("hint: {hint}"));
    }
}

/// Converts a failure to assume a role. A caller who sent an MFA code needs no advice to send one.
pub(crate) fn from_assume_role(error: client::Error, has_mfa_code: bool) -> anyhow::Error {
    if has_mfa_code { error.into() } else { with_denial_hint(error.into()) }
}

/// Returns the error for a resource that the CLI itself could not find. It has the same exit code as the cluster's.
pub(crate) fn not_found(code: ErrorCode, message: String) -> client::Error {
    refused(code, message)
}

/// Returns the error with which the cluster would refuse a request that the CLI does not send.
pub(crate) fn refused(code: ErrorCode, message: String) -> client::Error {
    client::Error::Refused(Refusal { code: Some(code), reason: code.aws_name().to_owned(), message, request_id: None })
}

/// Returns the error for a request that a node of the previous release would reject or misunderstand.
pub(crate) fn node_too_old(task: &str) -> anyhow::Error {
    let hint = "upgrade all nodes; `conclave cluster status` shows their versions";
    with_hint(anyhow::anyhow!("the node is older than 0.8.0, and cannot {task}"), hint.to_owned())
}

/// Converts the failure of an operation that a node of the previous release lacks.
pub(crate) fn from_new_operation(error: client::Error, task: &str) -> anyhow::Error {
    if error.code() == Some(ErrorCode::UnknownOperation) { node_too_old(task) } else { error.into() }
}

/// Converts the failure of a call that does not go through the client library.
pub(crate) fn from_status(status: &tonic::Status) -> anyhow::Error {
    let error = anyhow::anyhow!("{}", status.message());
    let credential = CREDENTIAL.lock();
    match proto::status_reason(status).and_then(|reason| hint(reason, &credential)) {
        Some(hint) => with_hint(error, hint),
        None => error,
    }
}

/// Returns whether the reader closed stdout, as `head` does. Connection errors are wrapped in client errors, so a bare
/// I/O error can only come from printing.
fn is_closed_output(error: &anyhow::Error) -> bool {
    let kind = match (error.downcast_ref::<io::Error>(), error.downcast_ref::<serde_json::Error>()) {
        (Some(error), _) => Some(error.kind()),
        (None, Some(error)) => error.io_error_kind(),
        (None, None) => None,
    };
    kind == Some(io::ErrorKind::BrokenPipe)
}

/// Returns a hint for a server error, since its message cannot refer to the CLI's settings or commands.
fn hint(reason: Reason, credential: &Credential) -> Option<String> {
    let hint = match reason {
        Reason::UnknownCredential => &credential.hint(),
        Reason::Sealed => "`conclave operator seal-status` shows why, and `conclave operator unseal` unseals all nodes",
        Reason::NoQuorum => {
            "run `conclave cluster status` to find unreachable or sealed nodes, then start or unseal them"
        }
        Reason::MfaRequired => {
            "log in with a new MFA code: `conclave login --mfa-serial ARN`, or `conclave login --user NAME`"
        }
        Reason::UnknownQuota => "`conclave cluster quotas` lists the quota names and descriptions",
        Reason::SignatureMismatch => {
            "the secret access key (AWS_SECRET_ACCESS_KEY, or the profile) does not match the access key ID"
        }
        Reason::UnknownRegion => "the cluster does not serve this region: choose another with --region or AWS_REGION",
        Reason::ProviderExists => {
            "to add another Kubernetes cluster with the same issuer, give it a unique URL: `--url https://NAME \
             --token-issuer ISSUER`"
        }
        Reason::UserHasPassword => "delete the user's password with `conclave iam delete-login-profile USER`",
        Reason::TooManyTags => {
            "existing tags count towards `tags-per-secret` in `conclave cluster quotas`: remove some with `conclave \
             secret untag`"
        }
        Reason::TooManyStagingLabels => {
            "the custom labels of all versions count towards `labels-per-secret` in `conclave cluster quotas`: remove \
             one with `conclave secret stage SECRET LABEL --remove-from-version-id VERSION`"
        }
        Reason::SecretRotates | Reason::ReplacedByRotation => {
            "`conclave secret rotate` changes the password in both places. If the database already has the new value, \
             pass --force"
        }
        Reason::NotAReplica => {
            "the secret in this region is not a replica. `conclave secret describe` lists its replicas, if any: to \
             promote one, pass its region with --region"
        }
        _ => return None,
    };
    Some(hint.to_owned())
}

/// Makes the command exit 3 without printing an error, as when two values differ.
#[derive(Debug, thiserror::Error)]
#[error("the values differ")]
pub struct Different;

/// Makes the command exit 1 without printing an error, because its output already lists the problems.
#[derive(Debug, thiserror::Error)]
#[error("the cluster is unhealthy")]
pub struct Unhealthy;

/// Makes the command exit 6: it found nothing wrong, but could not check everything.
#[derive(Debug, thiserror::Error)]
#[error("the verification is inconclusive")]
pub struct Inconclusive;

/// Makes the command exit 6: it did what it could, and has listed the rest.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Incomplete(pub String);

/// An error prepared for display.
struct ErrorReport {
    text: String,
    reason: Option<Reason>,
    hint: Option<String>,
    code: Option<ErrorCode>,
    /// The original error response, if the cluster refused the request.
    refusal: Option<Refusal>,
    request_id: Option<String>,
    is_usage: bool,
    is_inconclusive: bool,
}

impl ErrorReport {
    fn of(error: &anyhow::Error) -> Self {
        let own = error.downcast_ref::<Hint>().map(ToString::to_string);
        let causes = error.chain().map(ToString::to_string).filter(|cause| own.as_ref() != Some(cause));
        let text = redacted(&causes.collect::<Vec<_>>().join(": "));
        let client = error.chain().find_map(|cause| cause.downcast_ref::<client::Error>());
        let refusal = match client {
            Some(client::Error::Refused(refusal)) => {
                Some(Refusal { message: redacted(&refusal.message), ..refusal.clone() })
            }
            _ => None,
        };
        let reason = client.and_then(client::Error::reason);
        let code = client.and_then(client::Error::code);
        let grant = || grant::for_error(client?, Need::DeniedAction);
        let token_hint = refusal.as_ref().and_then(|refusal| CREDENTIAL.lock().token_hint(refusal));
        let hint = token_hint.or(own).or_else(grant).or_else(|| match reason {
            _ if code == Some(ErrorCode::ExpiredToken) => CREDENTIAL.lock().expiry_hint(),
            Some(reason) => hint(reason, &CREDENTIAL.lock()),
            None if refusal.is_some() => None,
            None => TlsFailure::from_description(&text)?.hint().map(str::to_owned),
        });
        let explanation = full_binary::explanation_for(&format!("{text} {}", hint.as_deref().unwrap_or_default()));
        let hint = match (hint, explanation.filter(|explanation| *explanation != text)) {
            (Some(hint), Some(explanation)) => Some(format!("{hint}. {explanation}")),
            (hint, explanation) => hint.or(explanation),
        };
        Self {
            text,
            reason,
            hint: hint.as_deref().map(redacted),
            code,
            refusal,
            request_id: client.and_then(client::Error::request_id).map(str::to_owned),
            is_usage: error.is::<Usage>(),
            is_inconclusive: error.is::<Inconclusive>() || error.is::<Incomplete>(),
        }
    }

    fn status(&self) -> u8 {
        match self.code {
            _ if self.is_usage => USAGE,
            Some(ErrorCode::ResourceNotFound | ErrorCode::NotFound | ErrorCode::NoSuchEntity) => NOT_FOUND,
            Some(ErrorCode::ServiceUnavailable) if self.reason == Some(Reason::Sealed) => SEALED,
            _ if self.is_inconclusive => INCONCLUSIVE,
            _ => REFUSED,
        }
    }

    /// Formats the error in the shape that the AWS SDKs use.
    fn json(&self) -> Value {
        let (code, message) = match (&self.refusal, self.code) {
            // AWS sends some errors, such as a signature mismatch, without a message.
            (Some(refusal), _) if refusal.message.is_empty() => (refusal.reason.as_str(), &self.text),
            (Some(refusal), _) => (refusal.reason.as_str(), &refusal.message),
            (None, Some(code)) => (code.aws_name(), &self.text),
            (None, None) => (if self.is_usage { "Usage" } else { "Failed" }, &self.text),
        };
        let mut error = json!({ "Code": code, "Message": message });
        if let Some(hint) = &self.hint {
            error["Hint"] = json!(hint);
        }
        if let Some(request_id) = &self.request_id {
            error["RequestId"] = json!(request_id);
        }
        json!({ "Error": error })
    }
}

/// Writes the error and its causes to stderr, and returns the exit code.
pub fn report(error: &anyhow::Error, output: Output) -> ExitCode {
    if is_closed_output(error) {
        return ExitCode::SUCCESS;
    }
    if error.is::<Different>() {
        return ExitCode::from(DIFFERENT);
    }
    if error.is::<Unhealthy>() {
        return ExitCode::from(REFUSED);
    }
    let details = ErrorReport::of(error);
    // Server messages can quote text from other users, so escape them. Local messages may span several lines.
    let message = if details.refusal.is_some() { stdio::escape(&details.text) } else { details.text.clone() };
    let text = match (output, &details.hint) {
        (Output::Json, _) => details.json().to_string(),
        (_, Some(hint)) => format!("error: {message}\nhint: {hint}"),
        (_, None) => format!("error: {message}"),
    };
    // A closed stderr must not change the exit code.
    let _closed = stdio::write_document(&mut stdio::stderr(), &text);
    ExitCode::from(details.status())
}

#[cfg(test)]
mod tests {
    use types::ApiError;

    use super::*;

    fn refused(code: ErrorCode) -> anyhow::Error {
        client::Error::Refused(Refusal {
            code: Some(code),
            reason: code.aws_name().to_owned(),
            message: "No.".to_owned(),
            request_id: Some("r-1".to_owned()),
        })
        .into()
    }

    #[test]
    fn tls_errors_get_hints() {
        let hint = |text: &str| ErrorReport::of(&anyhow::anyhow!("{text}")).hint;
        assert!(hint("n:1: invalid peer certificate: BadSignature").unwrap().contains("CONCLAVE_CA"));
        assert!(hint("n:1: received fatal alert: DecryptError").unwrap().contains("CONCLAVE_CERT"));
        assert!(hint("n:1: invalid peer certificate: UnknownIssuer").unwrap().contains("7400"));
        assert_eq!(hint("Connection refused"), None);
    }

    #[test]
    fn server_errors_suggest_commands() {
        assert!(hint(Reason::Sealed, &Credential::Certificate).unwrap().contains("conclave operator unseal"));
        let revoked = ApiError::from(ErrorCode::UnrecognizedClient).reason().unwrap();
        let session = Credential::LoginSession { advice: "run `conclave login`".to_owned() };
        assert!(hint(revoked, &session).unwrap().contains("conclave login"));
        let of_key = hint(revoked, &Credential::AccessKey).unwrap();
        assert!(of_key.contains("was deleted") && !of_key.contains("login"), "{of_key}");
    }

    #[test]
    fn expired_login_session_suggests_logging_in() {
        set_credential(Credential::LoginSession { advice: "run `conclave login`".to_owned() });
        let hint = ErrorReport::of(&refused(ErrorCode::ExpiredToken)).hint.unwrap();
        assert!(hint.contains("restore") && hint.ends_with("run `conclave login`"), "{hint}");
        assert_eq!(
            Credential::WebIdentity { claims: None }.expiry_hint(),
            None,
            "the client renews such a session by itself"
        );
    }

    #[test]
    fn terse_aws_messages_get_hints() {
        for (message, advice) in [
            ("The request included too many tags.", "tags-per-secret"),
            ("You exceeded the maximum number of staging labels allowed on a secret.", "labels-per-secret"),
            ("Operation not permitted on a primary/standalone secret.", "--region"),
        ] {
            let error = not_found(ErrorCode::InvalidRequest, message.to_owned());
            assert!(ErrorReport::of(&error.into()).hint.unwrap().contains(advice), "{message}");
        }
    }

    #[test]
    fn quoted_text_selects_no_hint() {
        for quoted in ["The node is sealed.", "invalid peer certificate: BadSignature"] {
            let report = ErrorReport::of(&refused(ErrorCode::ServiceUnavailable).context(quoted));
            assert_eq!((report.status(), report.hint), (REFUSED, None));
        }
    }

    #[test]
    fn exit_code_identifies_failure() {
        let status = |error: anyhow::Error| ErrorReport::of(&error).status();
        assert_eq!(status(Usage("no".to_owned()).into()), USAGE);
        assert_eq!(status(anyhow::anyhow!("no")), REFUSED);
        assert_eq!(status(refused(ErrorCode::AccessDenied)), REFUSED);
        for code in [ErrorCode::ResourceNotFound, ErrorCode::NotFound, ErrorCode::NoSuchEntity] {
            assert_eq!(status(with_hint(refused(code), "look elsewhere".to_owned())), NOT_FOUND);
        }
        let why = client::Why::Answer(Refusal {
            code: Some(ErrorCode::ServiceUnavailable),
            reason: "ServiceUnavailable".to_owned(),
            message: "The node is sealed.".to_owned(),
            request_id: None,
        });
        let sealed = client::Error::Unavailable(client::AttemptError { endpoint: "n:1".to_owned(), why });
        assert_eq!(status(sealed.into()), SEALED);
    }

    #[test]
    fn json_error_includes_all_fields() {
        let error = with_hint(refused(ErrorCode::ResourceNotFound), "look elsewhere".to_owned());
        let details = ErrorReport::of(&error);
        assert_eq!(details.text, "ResourceNotFoundException: No. (request r-1)");
        let expected = json!({ "Error": {
            "Code": "ResourceNotFoundException",
            "Message": "No.",
            "Hint": "look elsewhere",
            "RequestId": "r-1",
        }});
        assert_eq!(details.json(), expected);
    }

    #[test]
    fn json_error_always_has_a_message() {
        let error = anyhow::Error::from(not_found(ErrorCode::KmsInvalidSignature, String::new())).context("mismatch");
        let json = ErrorReport::of(&error).json();
        assert_eq!(json["Error"]["Code"], "KMSInvalidSignatureException");
        assert_eq!(json["Error"]["Message"], "mismatch: KMSInvalidSignatureException");
    }

    #[test]
    fn denied_role_mentions_mfa_unless_a_code_was_sent() {
        let denial = || not_found(ErrorCode::AccessDenied, "No".to_owned());
        let hint = |has_mfa_code| ErrorReport::of(&from_assume_role(denial(), has_mfa_code)).hint;
        assert!(hint(false).unwrap().contains("--mfa-serial"));
        assert_eq!(hint(true), None);
    }

    #[test]
    fn denial_mentions_mfa_unless_it_has_a_better_hint() {
        let hint = |error| ErrorReport::of(&with_denial_hint(error)).hint;
        assert!(hint(refused(ErrorCode::AccessDenied)).unwrap().contains("--mfa-serial"));
        assert_eq!(hint(with_hint(refused(ErrorCode::AccessDenied), "better".to_owned())).unwrap(), "better");
        let without_mfa = not_found(ErrorCode::AccessDenied, "No (MFA is required)".to_owned());
        assert!(hint(without_mfa.into()).unwrap().starts_with("log in with a new MFA code"));
        assert_eq!(hint(refused(ErrorCode::Validation)), None);
    }
}
