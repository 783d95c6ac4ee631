//! Error reporting, hints and exit codes.
//!
//! | exit code | meaning |
//! |---|---|
//! | 1 | the request was refused or failed |
//! | 2 | invalid command line or configuration; nothing was attempted |
//! | 3 | `secret diff --exit-code` found a difference, or `audit verify` found only known gaps |
//! | 4 | the secret, key or other resource does not exist |
//! | 5 | the node is sealed |
//! | 6 | a `chaos` command is inconclusive |

use std::fmt;
use std::io;
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};

use client::{ErrorCode, Refusal};
use serde_json::{Value, json};
use types::report::Usage;

use crate::output::{Output, stdio};

const REFUSED: u8 = 1;
const USAGE: u8 = 2;
const NOT_FOUND: u8 = 4;
const SEALED: u8 = 5;

/// Error message returned by a sealed node. Released CLIs derive exit code 5 from it, so it must never change.
pub(crate) const NODE_IS_SEALED: &str = "The node is sealed.";

/// Error message for unrecognized credentials. It is the same for every credential type.
const UNKNOWN_CREDENTIAL: &str = "The security token included in the request is invalid";

/// The credential that this process used most recently.
static CREDENTIAL: Mutex<Credential> = Mutex::new(Credential::Certificate);

/// The kind of credential that a command authenticates with.
#[derive(Debug)]
pub(crate) enum Credential {
    Certificate,
    AccessKey,
    /// Temporary credentials from the environment or an AWS profile.
    SessionToken,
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
                "the client certificate (CONCLAVE_CERT) is not bound to a principal that the cluster recognizes"
            }
            Self::AccessKey => {
                "the access key (AWS_ACCESS_KEY_ID, or the profile) was deleted, is inactive or belongs to another cluster"
            }
            Self::SessionToken => {
                "the temporary credentials (AWS_SESSION_TOKEN, or the profile) were revoked or belong to another cluster"
            }
            Self::LoginSession { advice } => &format!("the login session was revoked: {advice}"),
        };
        hint.to_owned()
    }
}

/// Records the credential in use, so that authentication errors get the right hint.
pub(crate) fn set_credential(credential: Credential) {
    *CREDENTIAL.lock().unwrap_or_else(PoisonError::into_inner) = credential;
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

/// Returns a hint for a TLS or server error, since those messages cannot refer to the CLI's settings or commands.
///
/// The node may run an older release, so the fragments must match both the old and the current wording.
fn hint(text: &str, credential: &Credential) -> Option<String> {
    const OTHER_CA: &str = "the CA in CONCLAVE_CA (--ca) does not belong to this cluster: source the cluster's `env` file again, or \
         run `conclave login --cluster NAME` for a saved cluster";
    const OTHER_CERTIFICATE: &str = "the certificate in CONCLAVE_CERT (--cert) is not trusted by this cluster: source the cluster's `env` file \
         again, or run `conclave login --cluster NAME` for a saved cluster";
    const PEER_PORT: &str = "the server's certificate is not trusted: check that CONCLAVE_ENDPOINTS (--endpoints) lists client ports \
         (7400 by default) rather than peer ports, and that CONCLAVE_CA (--ca) belongs to this cluster";
    const NO_QUORUM: &str =
        "run `conclave cluster status` to find unreachable or sealed nodes, then start or unseal them";
    const UNKNOWN_QUOTA: &str = "`conclave cluster quotas` lists the quota names and descriptions";
    const HINTS: &[(&str, &str)] = &[
        (NODE_IS_SEALED, "`conclave operator seal-status` shows why, and `conclave operator unseal` unseals all nodes"),
        ("cannot find a leader that has a quorum", NO_QUORUM),
        ("No quota has that name.", UNKNOWN_QUOTA),
        // The wording of release 0.2.0.
        ("finds no leader that a quorum follows", NO_QUORUM),
        ("There is no quota of that name.", UNKNOWN_QUOTA),
        (
            "The request signature we calculated does not match",
            "the secret access key (AWS_SECRET_ACCESS_KEY, or the profile) does not match the access key ID",
        ),
        (
            "Credential should be scoped to a valid region",
            "the cluster does not serve this region: choose another with --region or AWS_REGION",
        ),
        (
            "Provider with the same url already exists.",
            "to add another Kubernetes cluster with the same issuer, give it a unique URL: `--url https://NAME \
             --token-issuer ISSUER`",
        ),
        (
            "and the connection has none",
            "authenticating with an access key instead of a certificate requires upgrading the nodes to a newer \
             release",
        ),
        ("must delete login profile first", "delete the user's password with `conclave iam delete-login-profile USER`"),
        ("invalid peer certificate: BadSignature", OTHER_CA),
        ("invalid peer certificate: UnknownIssuer", PEER_PORT),
        ("received fatal alert: DecryptError", OTHER_CERTIFICATE),
        ("received fatal alert: UnknownCA", OTHER_CERTIFICATE),
        ("received fatal alert: BadCertificate", OTHER_CERTIFICATE),
        ("received fatal alert: CertificateExpired", "the client certificate has expired: issue a new one"),
    ];
    if text.contains(UNKNOWN_CREDENTIAL) {
        return Some(credential.hint());
    }
    HINTS.iter().find(|(fragment, _)| text.contains(fragment)).map(|(_, hint)| (*hint).to_owned())
}

/// Makes the command exit 3 without printing an error, as when two values differ.
#[derive(Debug, thiserror::Error)]
#[error("the values differ")]
pub(crate) struct Different;

/// Makes the command exit 1 without printing an error, because its output already lists the problems.
#[derive(Debug, thiserror::Error)]
#[error("the cluster is unhealthy")]
pub(crate) struct Unhealthy;

/// An error prepared for display.
struct ErrorReport {
    text: String,
    hint: Option<String>,
    code: Option<ErrorCode>,
    /// The original error response, if the cluster refused the request.
    refusal: Option<Refusal>,
    request_id: Option<String>,
    is_usage: bool,
}

impl ErrorReport {
    fn of(error: &anyhow::Error) -> Self {
        let own = error.downcast_ref::<Hint>().map(ToString::to_string);
        let causes = error.chain().map(ToString::to_string).filter(|cause| own.as_ref() != Some(cause));
        let text = causes.collect::<Vec<_>>().join(": ");
        let hint = own.or_else(|| hint(&text, &CREDENTIAL.lock().unwrap_or_else(PoisonError::into_inner)));
        let client = error.chain().find_map(|cause| cause.downcast_ref::<client::Error>());
        let refusal = match client {
            Some(client::Error::Refused(refusal)) => Some(refusal.clone()),
            _ => None,
        };
        Self {
            text,
            hint,
            code: client.and_then(client::Error::code),
            refusal,
            request_id: client.and_then(client::Error::request_id).map(str::to_owned),
            is_usage: error.is::<Usage>(),
        }
    }

    fn status(&self) -> u8 {
        match self.code {
            _ if self.is_usage => USAGE,
            Some(ErrorCode::ResourceNotFound | ErrorCode::NotFound | ErrorCode::NoSuchEntity) => NOT_FOUND,
            Some(ErrorCode::ServiceUnavailable) if self.text.contains(NODE_IS_SEALED) => SEALED,
            _ => REFUSED,
        }
    }

    /// Formats the error in the shape that the AWS SDKs use.
    fn json(&self) -> Value {
        let (code, message) = match (&self.refusal, self.code) {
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
pub(crate) fn report(error: &anyhow::Error, output: Output) -> ExitCode {
    if is_closed_output(error) {
        return ExitCode::SUCCESS;
    }
    if error.is::<Different>() {
        return ExitCode::from(3);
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
        let hint = |text| hint(text, &Credential::Certificate);
        assert!(hint("n:1: invalid peer certificate: BadSignature").unwrap().contains("CONCLAVE_CA"));
        assert!(hint("n:1: received fatal alert: DecryptError").unwrap().contains("CONCLAVE_CERT"));
        assert!(hint("n:1: invalid peer certificate: UnknownIssuer").unwrap().contains("7400"));
        assert_eq!(hint("Connection refused"), None);
    }

    #[test]
    fn server_errors_suggest_commands() {
        let sealed = ApiError::new(ErrorCode::ServiceUnavailable, NODE_IS_SEALED);
        assert!(hint(&sealed.to_string(), &Credential::Certificate).unwrap().contains("conclave operator unseal"));
        let revoked = ApiError::from(ErrorCode::UnrecognizedClient);
        let session = Credential::LoginSession { advice: "run `conclave login`".to_owned() };
        assert!(hint(&revoked.to_string(), &session).unwrap().contains("conclave login"));
        let of_key = hint(&revoked.to_string(), &Credential::AccessKey).unwrap();
        assert!(of_key.contains("was deleted") && !of_key.contains("login"), "{of_key}");
    }

    #[test]
    fn hints_match_current_and_released_wording() {
        for (message, command) in [
            ("This node has no quorum: it cannot find a leader that has a quorum", "conclave cluster status"),
            ("This node finds no leader that a quorum follows. Nothing was changed.", "conclave cluster status"),
            ("No quota has that name.", "conclave cluster quotas"),
            ("There is no quota of that name.", "conclave cluster quotas"),
        ] {
            assert!(hint(message, &Credential::Certificate).is_some_and(|hint| hint.contains(command)), "{message}");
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
            message: NODE_IS_SEALED.to_owned(),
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
}
