//! Translates PostgreSQL errors into their cause and remedy.
//!
//! The server's message is never shown. It includes user names, which must not be revealed to callers who can see a
//! rotation failure.

use rotation::Failure;
use tokio_postgres::Error;
use tokio_postgres::error::{DbError, SqlState};

use crate::built_in::LoginError;
use crate::diagnosis::{connection_failure, connection_lost};

/// The server function that rejects a connection if `pg_hba.conf` does not allow it. Other rejections share its code.
const HBA_ROUTINE: &str = "ClientAuthentication";

const CHECK_CREDENTIALS: &str = r#"check the stored "username" and "password""#;

/// A cause and its remedy.
type Explanation = (&'static str, &'static str);

/// `answers_proof` is true if the error is the server's response to the client's SCRAM proof. Only that shows a wrong
/// password behind PgBouncer, which has one code for all its errors.
pub(super) fn login_error(error: &Error, answers_proof: bool) -> LoginError {
    let Some(error) = error.as_db_error() else { return LoginError::Failed(connection_failure(error)) };
    let code = error.code();
    let is_rejected = *code == SqlState::INVALID_PASSWORD || (*code == SqlState::PROTOCOL_VIOLATION && answers_proof);
    LoginError::refused(describe_error(code, explain_login(error)), is_rejected)
}

/// Describes a failed statement.
pub(super) fn failure(what: &str, error: &Error) -> Failure {
    failure_with_privilege_hint(what, error, "grant it to the user")
}

/// Describes a failed statement. `hint` is the remedy if a privilege is missing.
pub(super) fn failure_with_privilege_hint(what: &str, error: &Error, hint: &'static str) -> Failure {
    let Some(code) = error.code() else { return connection_lost(what) };
    let is_denied = *code == SqlState::INSUFFICIENT_PRIVILEGE;
    let explanation = if is_denied { ("a privilege is missing", hint) } else { explain(code) };
    Failure::new(format_args!("{what}: {}", describe_error(code, explanation)))
}

fn describe_error(code: &SqlState, (cause, remedy): Explanation) -> String {
    // The server can send any text as its code.
    let is_code = |code: &&str| code.len() == 5 && code.bytes().all(|byte| byte.is_ascii_alphanumeric());
    format!("{cause} (SQLSTATE {}); {remedy}", Some(code.code()).filter(is_code).unwrap_or("invalid"))
}

fn explain_login(error: &DbError) -> Explanation {
    match error.code().code() {
        "28P01" => ("the password is wrong or has expired, or the user does not exist", CHECK_CREDENTIALS),
        "08P01" => (
            "a connection pooler such as PgBouncer rejected the user, the password or the database name",
            r#"check the stored "username", "password" and "dbname", and the pooler's auth_query"#,
        ),
        "28000" if error.routine() == Some(HBA_ROUTINE) => (
            "pg_hba.conf does not allow this connection, so the password was not checked",
            "add an entry for the user and every node's address; if the entry is hostssl, use --tls-mode require or \
             stricter",
        ),
        "28000" => (
            "the role may not log in, or does not exist",
            r#"check the stored "username", or run ALTER ROLE ... LOGIN"#,
        ),
        "3D000" => ("the database does not exist", r#"check the stored "dbname""#),
        "42501" => {
            ("the user lacks the CONNECT privilege on the database", r#"grant it, or check the stored "dbname""#)
        }
        _ => explain(error.code()),
    }
}

fn explain(code: &SqlState) -> Explanation {
    match code.code() {
        "53300" => ("the database has too many connections", "close some, or raise the server's or the role's limit"),
        "57P01" | "57P02" | "57P03" => ("the database is starting or shutting down", "retry when it is up"),
        "25006" => (
            "the server or the transaction is read-only",
            r#""host" must name the primary and not a standby, and "testquery" must not write"#,
        ),
        "57014" | "55P03" | "40P01" => {
            ("the statement timed out or was blocked", "check the database for locks and long transactions, then retry")
        }
        "25P03" => ("the database closed the idle session", "check the load on the leader, then retry"),
        "42601" => ("the statement has a syntax error", r#""testquery" must be a single SELECT statement"#),
        "42P01" | "42703" | "42883" | "3F000" => {
            ("a table, column, function or schema does not exist", r#"check "testquery" and "dbname" in the secret"#)
        }
        _ => ("the database returned an error", "see its log for the cause"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_well_formed_codes_are_shown() {
        let describe = |code: &str| describe_error(&SqlState::from_code(code), explain(&SqlState::from_code(code)));
        assert!(describe("53300").contains("too many connections (SQLSTATE 53300)"));
        assert!(!describe("user app").contains("app"));
    }
}
