//! Reads a MySQL account's privileges and settings, and generates the statements that copy them to another account.
//!
//! `SHOW GRANTS` reports privileges, granted roles and MariaDB's default roles. `SHOW CREATE USER` reports resource
//! limits, TLS requirements, password policies and MySQL's default roles, without which granted roles have no effect.

use rotation::Failure;

use super::grants::Grant;
use super::quoting::{has_unquoted, split_unquoted};
use crate::built_in::UNKNOWN_USER;

/// Keywords that can start the options in `SHOW CREATE USER`, after the authentication clause. MySQL always prints the
/// first keyword; MariaDB omits unset options.
const OPTION_KEYWORDS: [&str; 4] = [" REQUIRE ", " WITH ", " ACCOUNT ", " PASSWORD EXPIRE"];

/// Options that the server prints only when set, with the clauses that reset them.
const RESET_CLAUSES: [(&str, &str); 9] = [
    (" REQUIRE ", "REQUIRE NONE"),
    (" MAX_QUERIES_PER_HOUR ", "WITH MAX_QUERIES_PER_HOUR 0"),
    (" MAX_UPDATES_PER_HOUR ", "WITH MAX_UPDATES_PER_HOUR 0"),
    (" MAX_CONNECTIONS_PER_HOUR ", "WITH MAX_CONNECTIONS_PER_HOUR 0"),
    (" MAX_USER_CONNECTIONS ", "WITH MAX_USER_CONNECTIONS 0"),
    (" MAX_STATEMENT_TIME ", "WITH MAX_STATEMENT_TIME 0"),
    (" FAILED_LOGIN_ATTEMPTS ", "FAILED_LOGIN_ATTEMPTS 0"),
    (" PASSWORD_LOCK_TIME ", "PASSWORD_LOCK_TIME 0"),
    (" PASSWORD EXPIRE", "PASSWORD EXPIRE DEFAULT"),
];

/// An account's privileges and settings.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Settings {
    /// Privileges and granted roles.
    pub(super) grants: Vec<Grant>,
    /// MariaDB's default role.
    default_role: Option<String>,
    /// MySQL's default roles.
    default_roles: Option<String>,
    /// The `ALTER USER` clauses for all other settings.
    options: String,
}

impl Settings {
    /// Parses the output of `SHOW GRANTS` and `SHOW CREATE USER`.
    ///
    /// # Errors
    /// Fails on unrecognized output. Skipping it could drop a privilege that the application needs.
    pub(super) fn read(shown_grants: &[String], created: &str) -> Result<Self, Failure> {
        let unknown = || {
            Failure::new(
                "cannot copy the user's privileges: SHOW GRANTS returned a statement that the rotator does not \
                 understand; remove \"masterarn\" from the secret to rotate a single user",
            )
        };
        let mut grants = Vec::new();
        let mut default_role = None;
        for line in shown_grants {
            if let Some(rest) = line.strip_prefix("SET DEFAULT ROLE ") {
                let (role, _) = split_unquoted(rest, " FOR ").ok_or_else(unknown)?;
                default_role = Some(role.to_owned());
            } else {
                grants.extend(Grant::parse(line).ok_or_else(unknown)?);
            }
        }
        let begin = OPTION_KEYWORDS.iter().find_map(|words| {
            let (before, _) = split_unquoted(created, words)?;
            Some(before.len())
        });
        let (before, options) = created.split_at_checked(begin.unwrap_or(created.len())).ok_or_else(unknown)?;
        let default_roles = split_unquoted(before, " DEFAULT ROLE ").map(|(_, roles)| roles.to_owned());
        Ok(Self { grants, default_role, default_roles, options: options.to_owned() })
    }

    /// Returns whether an administrator has locked the account.
    pub(super) fn is_locked(&self) -> bool {
        has_unquoted(&self.options, " ACCOUNT LOCK")
    }

    /// Returns the statement with which a MariaDB account that `has` other settings adopts this default role. Setting
    /// another account's default role would need the privilege to write the grant tables.
    pub(super) fn own_change(&self, has: &Self) -> Option<String> {
        let role = self.default_role.as_deref().unwrap_or("NONE");
        (self.default_role != has.default_role).then(|| format!("SET DEFAULT ROLE {role}"))
    }

    /// Returns the statements that change the account `to` from its current settings, `has`, to `self`, except for its
    /// grants. The last statement also clears a lockout caused by failed logins.
    pub(super) fn changes(&self, has: &Self, to: &str) -> Vec<String> {
        let mut changes = Vec::new();
        if self.default_roles != has.default_roles {
            changes.push(format!("ALTER USER {to} DEFAULT ROLE {}", self.default_roles.as_deref().unwrap_or("NONE")));
        }
        let is_lost = |words: &str| has_unquoted(&has.options, words) && !has_unquoted(&self.options, words);
        let lost = RESET_CLAUSES.into_iter().filter(|(words, _)| is_lost(words));
        changes.extend(lost.map(|(_, back)| format!("ALTER USER {to} {back}")));
        let options = if self.options.is_empty() { " REQUIRE NONE" } else { &self.options };
        changes.push(format!("ALTER USER {to}{options}"));
        changes
    }
}

/// Selects the host part of the alternating accounts, given the hosts for which each user has an account.
///
/// # Errors
/// Fails if the application could log in through an account that is not rotated.
pub(super) fn common_host<'a>(of_user: &'a [String], of_alternate: &[String]) -> Result<&'a str, Failure> {
    let is_shared = |host: &&String| of_alternate.is_empty() || of_alternate.contains(host);
    let shared: Vec<_> = of_user.iter().filter(is_shared).collect();
    match shared.as_slice() {
        _ if of_user.is_empty() => Err(Failure::new(UNKNOWN_USER)),
        [host] => Ok(host),
        [] => Err(Failure::new(
            "cannot use alternating users: the user and its clone have accounts for different hosts; drop the unused \
             account, or give both the same host with RENAME USER",
        )),
        // Both users already have a wildcard account, so both have been rotated before.
        [..] if !of_alternate.is_empty() && shared.iter().any(|host| *host == "%") => Ok("%"),
        [..] => Err(Failure::new(
            "cannot use alternating users: the user has accounts for several hosts; drop all but one of them",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const B: &str = "'b'@'%'";

    fn read(grants: &[&str], created: &str) -> Settings {
        let grants: Vec<_> = grants.iter().map(|&grant| grant.to_owned()).collect();
        Settings::read(&grants, created).unwrap()
    }

    /// The statement comes from MySQL 9.6.
    #[test]
    fn mysql_account_settings_are_copied() {
        let user = read(
            &["GRANT USAGE ON *.* TO `a`@`%`", "GRANT `r1`@`%` TO `a`@`%`"],
            "CREATE USER `a`@`%` IDENTIFIED WITH 'caching_sha2_password' AS '$A$00A$Lq\\' REQUIRE ' DEFAULT ROLE \
             `mand`@`%`,`r1`@`%` REQUIRE SSL WITH MAX_USER_CONNECTIONS 7 PASSWORD EXPIRE DEFAULT ACCOUNT UNLOCK \
             PASSWORD HISTORY 3 ATTRIBUTE '{\"comment\": \"it\\'s ACCOUNT LOCK \"}'",
        );
        let new = read(
            &["GRANT USAGE ON *.* TO `b`@`%`"],
            "CREATE USER `b`@`%` IDENTIFIED WITH 'caching_sha2_password' AS 'x' REQUIRE NONE PASSWORD EXPIRE DEFAULT \
             ACCOUNT UNLOCK PASSWORD HISTORY DEFAULT FAILED_LOGIN_ATTEMPTS 3 PASSWORD_LOCK_TIME 2",
        );
        assert!(!user.is_locked());
        assert_eq!(
            user.changes(&new, B),
            [
                "ALTER USER 'b'@'%' DEFAULT ROLE `mand`@`%`,`r1`@`%`",
                "ALTER USER 'b'@'%' FAILED_LOGIN_ATTEMPTS 0",
                "ALTER USER 'b'@'%' PASSWORD_LOCK_TIME 0",
                "ALTER USER 'b'@'%' REQUIRE SSL WITH MAX_USER_CONNECTIONS 7 PASSWORD EXPIRE DEFAULT ACCOUNT UNLOCK \
                 PASSWORD HISTORY 3 ATTRIBUTE '{\"comment\": \"it\\'s ACCOUNT LOCK \"}'",
            ]
        );
        assert!(new.changes(&user, B).contains(&"ALTER USER 'b'@'%' DEFAULT ROLE NONE".to_owned()));
    }

    /// The statements come from MariaDB 10.11.
    #[test]
    fn mariadb_account_settings_are_copied() {
        let user = read(
            &["GRANT `r1` TO `a`@`%`", "GRANT USAGE ON *.* TO `a`@`%`", "SET DEFAULT ROLE `r1` FOR `a`@`%`"],
            "CREATE USER `a`@`%` IDENTIFIED BY PASSWORD '*B69027D4' WITH MAX_USER_CONNECTIONS 7",
        );
        let new =
            read(&["GRANT USAGE ON *.* TO `b`@`%`"], "CREATE USER `b`@`%` REQUIRE SSL ACCOUNT LOCK PASSWORD EXPIRE");
        assert!(new.is_locked());
        assert_eq!(
            user.changes(&new, B),
            [
                "ALTER USER 'b'@'%' REQUIRE NONE",
                "ALTER USER 'b'@'%' PASSWORD EXPIRE DEFAULT",
                "ALTER USER 'b'@'%' WITH MAX_USER_CONNECTIONS 7",
            ]
        );
        let plain = read(&[], "CREATE USER `a`@`%` IDENTIFIED BY PASSWORD '*B69027D4'");
        assert_eq!(plain.changes(&plain, B), ["ALTER USER 'b'@'%' REQUIRE NONE"]);
        assert_eq!(user.own_change(&new).unwrap(), "SET DEFAULT ROLE `r1`");
        assert_eq!(plain.own_change(&user).unwrap(), "SET DEFAULT ROLE NONE");
    }

    #[test]
    fn only_unambiguous_accounts_alternate() {
        let hosts = |hosts: &[&str]| hosts.iter().map(|&host| host.to_owned()).collect::<Vec<_>>();
        for (user, alternate, host) in [
            (&["10.0.%"][..], &[][..], Some("10.0.%")),
            (&["%"], &["%"], Some("%")),
            (&["%", "localhost"], &["%", "localhost"], Some("%")),
            (&["%", "localhost"], &["localhost"], Some("localhost")),
            (&["%", "localhost"], &[], None),
            (&["10.1.%", "10.2.%"], &["10.1.%", "10.2.%"], None),
            (&["10.0.%"], &["%"], None),
            (&[], &["%"], None),
        ] {
            let found = hosts(user);
            assert_eq!(common_host(&found, &hosts(alternate)).ok(), host, "{user:?} {alternate:?}");
        }
    }
}
