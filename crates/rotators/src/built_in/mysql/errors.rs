//! Translates MySQL and MariaDB errors into actionable messages.

use mysql_async::{Error, ServerError};
use rotation::Failure;

use crate::connection::error_chain;

/// ER_MUST_CHANGE_PASSWORD.
pub(super) const EXPIRED: u16 = 1820;
/// ER_MISSING_CURRENT_PASSWORD: the user must supply the current password.
pub(super) const MISSING_CURRENT_PASSWORD: u16 = 3892;

/// Describes an error without the server's message. That message includes user and host names or echoes the statement,
/// and must not be revealed to callers who can see a rotation failure.
pub(super) fn describe_error(error: &ServerError) -> String {
    let ServerError { code, state, .. } = error;
    match meaning(*code) {
        Some(meaning) => format!("the server answers error {code} ({state}): {meaning}"),
        None => format!("the server answers error {code} ({state})"),
    }
}

pub(super) fn failure(what: &str, error: &Error) -> Failure {
    match error {
        Error::Server(said) => Failure::new(format_args!("{what}: {}", describe_error(said))),
        _ => Failure::new(format_args!("{what}: {}", error_chain(error))),
    }
}

/// Explains an error code that an operator can act on.
const fn meaning(code: u16) -> Option<&'static str> {
    Some(match code {
        1040 | 1203 | 1226 => "there are too many connections, or the user has reached one of its limits",
        1044 | 1142 | 1143 | 1227 | 1370 | 1410 => "the user lacks a right for this",
        1045 | 1698 => "the password is wrong, or the server lets this user in only from other addresses or over TLS",
        1129 => "it has blocked this node after broken connections, until its host cache is flushed",
        1130 => "it lets nobody in from the address of this node",
        1290 | 1836 => {
            "one of its options forbids this, such as read_only on a replica: the secret has to name the primary"
        }
        1524 => "it does not have the user's method of authentication",
        1819 => "its rules for passwords refuse the new one",
        EXPIRED | 1862 => "the password has expired: give the user another one by hand, and put it into the secret",
        3118 | 4151 => "the account is locked: ALTER USER ... ACCOUNT UNLOCK opens it",
        3159 => "it demands TLS",
        3638 => "its rules forbid a password that was used before",
        3955 | 4150 => "the account is blocked after failed logins: ALTER USER ... ACCOUNT UNLOCK opens it",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_explained_without_server_message() {
        let error = |code| ServerError { code, message: "user 'app'@'db7'".to_owned(), state: "HY000".to_owned() };
        let expired = describe_error(&error(1862));
        assert!(expired.contains("error 1862 (HY000)") && expired.contains("has expired"), "{expired}");
        assert_eq!(describe_error(&error(9)), "the server answers error 9 (HY000)");
    }
}
