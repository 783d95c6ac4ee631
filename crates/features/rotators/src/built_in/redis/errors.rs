//! Translates Redis errors into their cause and remedy. A server's message can echo the command, so it is never shown.

use redis::RedisError;
use rotation::Failure;

use crate::built_in::LoginError;
use crate::diagnosis::{Cause, connection_lost};

pub(super) const WRONG_PASSWORD: &str = "the password is wrong, or the user is missing or disabled (WRONGPASS); check \
     the stored \"username\" and \"password\" on every server, because Redis does not replicate users";

const NO_TLS: &str = "cannot connect to the database: the server did not complete a TLS handshake, and Redis logins \
     send the password in cleartext; enable TLS on the server and pass its CA in --rotator-ca, or update the rotator \
     with --tls-mode disable and remove \"ssl\" and \"sslmode\" from the secret and its master secret";
const UNTRUSTED: &str = "cannot connect to the database: the server's TLS certificate was not issued by a trusted CA, \
     and Redis logins send the password in cleartext; update the rotator with the CA in --rotator-ca, or with \
     --tls-mode require to skip the verification";
const NO_RESPONSE: &str = "cannot connect to the database: the server did not respond to the login; check \"port\" in \
     the secret. If the server uses TLS, update the rotator with its CA in --rotator-ca and without --tls-mode \
     disable. It must not require a client certificate (tls-auth-clients)";

/// Describes a failed TLS handshake. A server without TLS does not respond to one at all.
pub(super) fn handshake_failure(cause: Cause) -> Failure {
    match cause {
        Cause::UntrustedCertificate => Failure::new(UNTRUSTED),
        Cause::WrongHostName | Cause::ExpiredCertificate => cause.for_database(),
        _ => Failure::new(NO_TLS),
    }
}

pub(super) fn login_error(error: &RedisError) -> LoginError {
    let message = match error.code() {
        None => return LoginError::Failed(Failure::new(NO_RESPONSE)),
        Some("WRONGPASS") => return LoginError::refused(WRONG_PASSWORD.to_owned(), true),
        Some("DENIED") => "the server is in protected mode (DENIED); give its default user a password",
        Some(_) => {
            "the server returned an error; check that it runs Redis 6.0 or later, and has not reached maxclients"
        }
    };
    LoginError::refused(message.to_owned(), false)
}

/// Describes a failed command of the master. `command` is its name in an ACL rule, such as `acl|save`.
pub(super) fn failure(command: &str, error: &RedisError) -> Failure {
    let what = format!("the master secret's user cannot run {}", command.replace('|', " ").to_ascii_uppercase());
    match (error.code(), command) {
        (None, _) => connection_lost(&what),
        (Some("NOPERM"), _) => {
            Failure::new(format_args!("{what}: a privilege is missing (NOPERM); grant it +{command} on every server"))
        }
        (Some(code @ ("BUSY" | "LOADING" | "MASTERDOWN")), _) => {
            Failure::new(format_args!("{what}: the server is not ready ({code}); retry later"))
        }
        (Some(_), "acl|save" | "config|rewrite") => Failure::new(format_args!(
            "{what}: the server cannot save its users; let it write that file and its directory, or add \"persist\": \
             false to the secret"
        )),
        (Some(_), _) => Failure::new(format_args!(
            "{what}: the server returned an error; check that the command is not renamed or disabled"
        )),
    }
}
