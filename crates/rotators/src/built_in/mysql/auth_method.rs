//! The words by which another account gets its password.

use super::quoting::{hash, literal};

/// The method of authentication of an account that is changed by a master.
#[derive(Debug)]
pub(super) enum Method {
    /// MariaDB's, with the password as it is. `SET PASSWORD` leaves only a hash in the server's binary log.
    MariaDb,
    /// MySQL's, by its name and with the password as it is. An old client has not every method, so the alternate gets
    /// the one of its user.
    MySql(String),
    /// `mysql_native_password`, with the hash that it keeps, where others may read the statement.
    Hash,
}

impl Method {
    /// The words for `CREATE USER` and `ALTER USER`.
    pub(super) fn identified(&self, password: &str) -> String {
        match self {
            Self::MariaDb => format!("IDENTIFIED BY {}", literal(password)),
            Self::MySql(name) => format!("IDENTIFIED WITH {} BY {}", literal(name), literal(password)),
            Self::Hash => format!("IDENTIFIED WITH mysql_native_password AS {}", literal(&hash(password))),
        }
    }

    /// The statement that changes the password of an account.
    pub(super) fn change(&self, account: &str, password: &str) -> String {
        match self {
            Self::MariaDb => format!("SET PASSWORD FOR {account} = PASSWORD({})", literal(password)),
            Self::MySql(_) | Self::Hash => format!("ALTER USER {account} {}", self.identified(password)),
        }
    }
}
