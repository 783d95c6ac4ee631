//! Translates MongoDB errors into their cause and remedy.
//!
//! Only the numeric code is shown. Server errors can echo the command, and driver errors describe the server in full.

use mongodb::error::{Error, ErrorKind};
use rotation::Failure;

use crate::built_in::LoginError;
use crate::diagnosis::connection_lost;

const UNAUTHORIZED: i32 = 13;
const AUTHENTICATION_FAILED: i32 = 18;

/// The driver reports all of these causes as a failure to select a server.
const NO_SERVER: &str = "cannot connect to the database: the server did not respond like a supported version of \
     MongoDB; check \"port\" in the secret, whether the server requires TLS, and that it runs MongoDB 4.4, DocumentDB \
     5.0 or later";

pub(super) fn login_error(error: &Error) -> LoginError {
    match &*error.kind {
        ErrorKind::Authentication { .. } => LoginError::refused(describe_error(AUTHENTICATION_FAILED), true),
        ErrorKind::Command(error) => {
            LoginError::refused(describe_error(error.code), error.code == AUTHENTICATION_FAILED)
        }
        _ => LoginError::Failed(Failure::new(NO_SERVER)),
    }
}

/// Describes a failed command. `hint` is the remedy if a privilege is missing.
pub(super) fn failure(what: &str, error: &Error, hint: &str) -> Failure {
    match &*error.kind {
        ErrorKind::Command(error) if error.code == UNAUTHORIZED => {
            Failure::new(format_args!("{what}: a privilege is missing (error {UNAUTHORIZED}); {hint}"))
        }
        ErrorKind::Command(error) => Failure::new(format_args!("{what}: {}", describe_error(error.code))),
        _ => connection_lost(what),
    }
}

fn describe_error(code: i32) -> String {
    let (cause, remedy) = match code {
        AUTHENTICATION_FAILED => (
            "the password is wrong, or the user does not exist",
            "check the stored \"username\" and \"password\", and that \"dbname\" is the user's database (admin by \
             default)",
        ),
        11 => ("the user does not exist", r#"check "username" and "dbname" in the secret"#),
        31 => ("one of the user's roles does not exist", "revoke that role from the user"),
        50 | 262 => ("the command timed out", "check the load on the database, then retry"),
        73 => ("the collection name is invalid", r#""testquery" must have the form DATABASE.COLLECTION"#),
        91 | 189 | 10_107 | 11_600 | 11_602 | 13_435 => {
            ("the primary is shutting down or stepping down", "retry when the replica set has a primary")
        }
        334 => ("the server has disabled SCRAM authentication", "enable it in authenticationMechanisms"),
        _ => ("the database returned an error", "see its log for the cause"),
    };
    format!("{cause} (error {code}); {remedy}")
}
