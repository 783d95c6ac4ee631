//! Parses `SHOW GRANTS`, and generates the statements that give one account exactly the privileges of another.
//!
//! Privileges are compared one by one, so that the account never loses one that it is meant to keep. Sessions that it
//! opened while it was the active user may still be in use.

use super::quoting::{has_unquoted, split_list, split_unquoted};

/// Stands for no privilege.
const USAGE: &str = "USAGE";

/// A line of `SHOW GRANTS`, or one privilege of a line that names columns, without its account.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Grant {
    /// The statement up to the account.
    head: String,
    /// Privileges or roles. A privilege has at most one column.
    rights: Vec<String>,
    /// What follows `ON`, or `None` for roles.
    object: Option<String>,
    /// True with the grant option or the admin option.
    can_delegate: bool,
    /// True for MySQL's partial revoke, which restricts a global privilege.
    is_restriction: bool,
}

impl Grant {
    /// Parses a line, and drops its password and connection options.
    pub(super) fn parse(line: &str) -> Option<Vec<Self>> {
        let (verb, _) = line.split_once(' ')?;
        let preposition = match verb {
            "GRANT" => " TO ",
            "REVOKE" => " FROM ",
            _ => return None,
        };
        let (head, account) = split_unquoted(line, preposition)?;
        let (_, granted) = head.split_once(' ')?;
        let (rights, object) =
            split_unquoted(granted, " ON ").map_or((granted, None), |(rights, on)| (rights, Some(on)));
        let on = object.map(|object| format!(" ON {object}")).unwrap_or_default();
        let grant = |rights: &str| Self {
            head: format!("{verb} {rights}{on}{preposition}"),
            rights: split_list(rights).into_iter().flat_map(by_column).collect(),
            object: object.map(str::to_owned),
            can_delegate: has_unquoted(account, " GRANT OPTION") || has_unquoted(account, " ADMIN OPTION"),
            is_restriction: verb == "REVOKE",
        };
        // MariaDB requires the master to hold each privilege of a statement on all columns that the statement names.
        let parts = if has_unquoted(rights, "(") { split_list(rights) } else { vec![rights] };
        Some(parts.into_iter().map(grant).collect())
    }

    fn statement(&self, account: &str) -> String {
        let option = match (self.can_delegate, &self.object) {
            (false, _) => "",
            (true, Some(_)) => " WITH GRANT OPTION",
            (true, None) => " WITH ADMIN OPTION",
        };
        format!("{}{account}{option}", self.head)
    }

    /// Returns whether `grants` include one of this line's rights, if need be with the option to delegate it.
    fn is_in(&self, right: &String, with_option: bool, grants: &[Self]) -> bool {
        let includes = |other: &Self| {
            other.object == self.object
                && other.is_restriction == self.is_restriction
                && (other.can_delegate || !with_option)
                && (right == USAGE || other.rights.contains(right))
        };
        right == USAGE && !with_option || grants.iter().any(includes)
    }

    fn is_covered_by(&self, grants: &[Self]) -> bool {
        self.rights.iter().all(|right| self.is_in(right, self.can_delegate, grants))
    }

    /// Returns the statements that revoke the part of this line that is not in `wanted`.
    fn revocation(&self, wanted: &[Self], account: &str) -> Vec<String> {
        // The option to delegate a role or a proxy can only be revoked along with it.
        let has_own_option = self.object.is_some() && self.rights != ["PROXY"];
        let is_surplus = |right: &&String| !self.is_in(right, self.can_delegate && !has_own_option, wanted);
        let surplus: Vec<&str> = self.rights.iter().filter(is_surplus).map(String::as_str).collect();
        let on = self.object.as_ref().map(|object| format!(" ON {object}")).unwrap_or_default();
        let mut statements = Vec::new();
        if !surplus.is_empty() {
            statements.push(format!("REVOKE {}{on} FROM {account}", surplus.join(", ")));
        }
        if has_own_option && self.can_delegate {
            statements.push(format!("REVOKE GRANT OPTION{on} FROM {account}"));
        }
        statements
    }
}

/// Returns the statements that grant `account` what it lacks.
pub(super) fn additions(wanted: &[Grant], present: &[Grant], account: &str) -> Vec<String> {
    let is_any_missing = wanted.iter().any(|grant| !grant.is_covered_by(present));
    // A partial revoke must be repeated after the grant that it restricts.
    let is_due = |grant: &&Grant| !grant.is_covered_by(present) || is_any_missing && grant.is_restriction;
    wanted.iter().filter(is_due).map(|grant| grant.statement(account)).collect()
}

/// Returns the statements that revoke what only `account` has. They may revoke more, as with `ALL PRIVILEGES`, so
/// [`additions`] must follow.
pub(super) fn revocations(wanted: &[Grant], present: &[Grant], account: &str) -> Vec<String> {
    let surplus = present.iter().filter(|grant| !grant.is_restriction && !grant.is_covered_by(wanted));
    surplus.flat_map(|grant| grant.revocation(wanted, account)).collect()
}

/// Splits `SELECT (a, b)` into `SELECT (a)` and `SELECT (b)`.
fn by_column(right: &str) -> Vec<String> {
    let Some((privilege, columns)) = split_unquoted(right, " (") else { return vec![right.to_owned()] };
    let columns = split_list(columns.strip_suffix(')').unwrap_or(columns));
    columns.into_iter().map(|column| format!("{privilege} ({column})")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(lines: &[&str]) -> Vec<Grant> {
        lines.iter().flat_map(|line| Grant::parse(line).unwrap()).collect()
    }

    #[test]
    fn grants_are_copied_without_passwords() {
        for (line, copied) in [
            ("GRANT FILE ON *.* TO `app`@`%` IDENTIFIED BY PASSWORD '*94BDCEBE'", "GRANT FILE ON *.* TO b"),
            (
                "GRANT SELECT ON `a TO b`.* TO `app`@`%` WITH GRANT OPTION",
                "GRANT SELECT ON `a TO b`.* TO b WITH GRANT OPTION",
            ),
            (
                "GRANT FILE ON *.* TO `x`@`%` REQUIRE SUBJECT 'a WITH GRANT OPTION' WITH MAX_USER_CONNECTIONS 5",
                "GRANT FILE ON *.* TO b",
            ),
            ("GRANT ALL ON `a``b TO c`.`d` TO `x TO `@`%`", "GRANT ALL ON `a``b TO c`.`d` TO b"),
            ("GRANT `role` TO `app`@`%` WITH ADMIN OPTION", "GRANT `role` TO b WITH ADMIN OPTION"),
            ("REVOKE SELECT ON `m`.* FROM `app`@`%`", "REVOKE SELECT ON `m`.* FROM b"),
        ] {
            assert_eq!(additions(&parse(&[line]), &[], "b"), [copied]);
        }
        assert_eq!(Grant::parse("DROP USER x"), None);
    }

    #[test]
    fn only_the_surplus_is_revoked() {
        for (wanted, present, revoked) in [
            ("GRANT SELECT ON d.* TO a", "GRANT SELECT, DELETE ON d.* TO b", &["DELETE ON d.*"][..]),
            ("GRANT SELECT ON d.* TO a", "GRANT SELECT ON d.* TO b WITH GRANT OPTION", &["GRANT OPTION ON d.*"]),
            ("GRANT USAGE ON *.* TO a", "GRANT USAGE ON d.* TO b WITH GRANT OPTION", &["GRANT OPTION ON d.*"]),
            ("GRANT SELECT (`x`) ON d.t TO a", "GRANT SELECT (`y, (`, `x`) ON d.t TO b", &["SELECT (`y, (`) ON d.t"]),
            ("GRANT `r`@`%` TO a", "GRANT `q`@`%`,`r`@`%` TO b", &["`q`@`%`"]),
            ("GRANT `r` TO a", "GRANT `r` TO b WITH ADMIN OPTION", &["`r`"]),
            ("GRANT PROXY ON `p`@`%` TO a", "GRANT PROXY ON `p`@`%` TO b WITH GRANT OPTION", &["PROXY ON `p`@`%`"]),
            ("GRANT SELECT, DELETE ON d.* TO a", "GRANT SELECT ON d.* TO b", &[]),
            ("GRANT FILE ON *.* TO a", "GRANT USAGE ON *.* TO b", &[]),
        ] {
            let revoked: Vec<_> = revoked.iter().map(|right| format!("REVOKE {right} FROM b")).collect();
            assert_eq!(revocations(&parse(&[wanted]), &parse(&[present]), "b"), revoked, "{present}");
        }
    }
}
