//! Translates MySQL and MariaDB errors into actionable messages.

use mysql_async::{Error, ServerError};
use rotation::Failure;

use crate::built_in::LoginError;
use crate::diagnosis::connection_lost;

/// ER_MUST_CHANGE_PASSWORD.
pub(super) const EXPIRED: u16 = 1820;
/// ER_MISSING_CURRENT_PASSWORD: the user must supply the current password.
pub(super) const MISSING_CURRENT_PASSWORD: u16 = 3892;
/// ER_CANNOT_USER, which is all that MariaDB's `ALTER USER` reports when the password policy rejects a password or a hash.
pub(super) const CANNOT_USER: u16 = 1396;
/// ER_INVALID_ROLE: the role does not exist, or is not granted to the user.
pub(super) const INVALID_ROLE: u16 = 1959;
/// The errors that report a missing grant in a `REVOKE`.
const NO_SUCH_GRANT: [u16; 3] = [1141, 1147, 1403];

/// The errors that report a missing privilege.
const ACCESS_DENIED: [u16; 8] = [1044, 1045, 1142, 1143, 1227, 1370, 1410, 1698];

pub(super) fn is_access_denied(error: &Error) -> bool {
    matches!(error, Error::Server(error) if ACCESS_DENIED.contains(&error.code))
}

pub(super) fn is_already_revoked(error: &Error) -> bool {
    matches!(error, Error::Server(error) if NO_SUCH_GRANT.contains(&error.code))
}

pub(super) fn login_error(error: &ServerError) -> LoginError {
    LoginError::refused(describe_error(error), matches!(error.code, 1045 | 1698))
}

/// Describes a rejected login without the server's message. That message includes user and host names or echoes the
/// statement, and must not be revealed to callers who can see a rotation failure.
fn describe_error(error: &ServerError) -> String {
    let (cause, remedy) = meaning(error.code);
    format!("{cause} (error {}); {remedy}", error.code)
}

/// Describes a failed statement.
pub(super) fn failure(what: &str, error: &Error) -> Failure {
    failure_with_privilege_hint(what, error, "grant it to the user")
}

/// Describes a failed statement. `hint` is the remedy if a privilege is missing.
pub(super) fn failure_with_privilege_hint(what: &str, error: &Error, hint: &str) -> Failure {
    match error {
        Error::Server(error) if ACCESS_DENIED.contains(&error.code) => {
            Failure::new(format_args!("{what}: a privilege is missing (error {}); {hint}", error.code))
        }
        Error::Server(error) => Failure::new(format_args!("{what}: {}", describe_error(error))),
        _ => connection_lost(what),
    }
}

/// Returns the cause of an error code, and its remedy.
const fn meaning(code: u16) -> (&'static str, &'static str) {
    const UNLOCK: &str = "run ALTER USER ... ACCOUNT UNLOCK";
    match code {
        1040 | 1203 | 1226 => (
            "the database has too many connections, or the user has reached a resource limit",
            "close connections, or raise the limit",
        ),
        1045 | 1698 => (
            "the password is wrong, or the user does not exist",
            "check the stored \"username\" and \"password\"; if they are right, check that the account allows every \
             node's address, and whether it requires TLS",
        ),
        1046 | 1049 | 1054 | 1146 => (
            "a database, table or column was not found",
            r#"check "testquery" in the secret, and write table names as DATABASE.TABLE"#,
        ),
        1064 => ("the statement has a syntax error", r#""testquery" must be a single SELECT statement"#),
        1129 => ("the database has blocked this node after failed connections", "flush the database's host cache"),
        1130 => ("no account may connect from this node", "create the account for the address of every node"),
        1205 | 1213 | 1969 | 3024 => {
            ("the statement timed out or was blocked", "check the database for locks and long transactions, then retry")
        }
        1290 | 1836 => (
            "a server option such as read_only forbids this",
            r#"check that "host" in the secret names the primary and not a replica"#,
        ),
        CANNOT_USER => (
            "the database refused to change the account",
            "check that its password policy accepts 35 letters and digits, followed by underscores; a policy also \
             rejects the hash that is sent without trusted TLS",
        ),
        1524 => ("the user's authentication plugin is not loaded", "load it, or switch the user to another plugin"),
        1792 => ("the transaction is read-only", r#""testquery" must not write"#),
        1819 => (
            "the database's password policy rejected the new password",
            "make the policy accept 35 letters and digits, followed by underscores",
        ),
        EXPIRED | 1862 => ("the password has expired", "set a new one in the database, and store it in the secret"),
        3118 | 4151 => ("the account is locked", UNLOCK),
        3159 => (
            "the database requires TLS",
            "update the rotator with the database's CA in --rotator-ca, or with --tls-mode require",
        ),
        3638 => (
            "the database's password history forbids a password that was used before",
            "relax the user's PASSWORD HISTORY and PASSWORD REUSE INTERVAL",
        ),
        MISSING_CURRENT_PASSWORD => (
            "the database requires the current password in cleartext",
            "update the rotator with the database's CA in --rotator-ca, or with --tls-mode require",
        ),
        3955 | 4150 => ("the account is blocked after failed logins", UNLOCK),
        _ => ("the database returned an error", "look up the code in its manual"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_access_denied_rejects_the_password() {
        for code in [1040, 1045, 1129, 1130, 1203, 1226, 3118, 3159] {
            let error = login_error(&ServerError { code, message: String::new(), state: String::new() });
            assert!(matches!(error, LoginError::Refused(why) if why.is_password_rejected == (code == 1045)), "{code}");
        }
    }

    #[test]
    fn errors_are_explained_without_server_message() {
        let error = |code| ServerError { code, message: "user 'app'@'db7'".to_owned(), state: "HY000".to_owned() };
        let expired = describe_error(&error(1862));
        assert!(expired.contains("has expired (error 1862)"), "{expired}");
        let unknown = describe_error(&error(9));
        assert!(unknown.contains("(error 9)") && !unknown.contains("db7"), "{unknown}");
        // After the login, this code means that the user may not grant a privilege.
        let denied = failure("a grant failed", &Error::Server(error(1045))).message;
        assert!(denied.contains("a privilege is missing"), "{denied}");
    }
}
