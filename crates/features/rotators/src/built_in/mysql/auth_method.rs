//! The SQL that sets another account's password.

use super::quoting::{hash, literal};

/// How the master user sets an account's password.
#[derive(Debug)]
pub(super) enum Method {
    /// MariaDB, with the cleartext password. The binary log records it, so this is only for temporary passwords.
    MariaDb,
    /// MySQL, with this authentication plugin and the cleartext password. Old clients do not support every plugin, so
    /// the alternate gets the same one as the original user.
    MySql(String),
    /// `mysql_native_password` with a precomputed hash.
    Hash,
}

impl Method {
    /// Returns the `IDENTIFIED` clause for `CREATE USER` and `ALTER USER`.
    pub(super) fn identified(&self, password: &str) -> String {
        match self {
            Self::MariaDb => format!("IDENTIFIED BY {}", literal(password)),
            Self::MySql(name) => format!("IDENTIFIED WITH {} BY {}", literal(name), literal(password)),
            Self::Hash => format!("IDENTIFIED WITH mysql_native_password AS {}", literal(&hash(password))),
        }
    }

    /// Returns the statement that changes an account's password. Unlike `SET PASSWORD FOR`, it needs only the
    /// `CREATE USER` privilege.
    pub(super) fn change(&self, account: &str, password: &str) -> String {
        format!("ALTER USER {account} {}", self.identified(password))
    }
}
