//! Makes two alternating PostgreSQL users indistinguishable to their application.
//!
//! The second user is a member of the first, and a role setting makes its sessions start with `SET ROLE` to the first
//! user. It therefore has the same privileges, and everything that it creates belongs to the first user, so tables
//! created before a rotation can be altered after it. The alternatives do not work: membership cannot be mutual, and
//! default privileges do not allow altering a table.
//!
//! Roles do not inherit settings and attributes, so these are copied from the first user whenever a rotation switches
//! to the second. If an administrator created two users and neither is a member of the other, only their passwords are
//! changed.

use postgres_protocol::escape::{escape_identifier, escape_literal};
use rotation::Failure;
use tokio_postgres::Error;

use super::errors::failure_with_privilege_hint;
use super::{PostgresSession, master_failure, text};
use crate::built_in::{MASTER_QUERY_FAILED, UNKNOWN_USER};
use crate::diagnosis::connection_lost;

/// Settings whose values are lists of quoted names. `ALTER ROLE` needs the separate elements, not a single string.
const LIST_SETTINGS: [&str; 6] = [
    "local_preload_libraries",
    "search_path",
    "session_preload_libraries",
    "shared_preload_libraries",
    "temp_tablespaces",
    "unix_socket_directories",
];
/// Versions that ignore `ALTER ROLE ... SET role`, a regression that lasted a week in November 2024.
const BROKEN_SET_ROLE_VERSIONS: [&str; 6] = ["120021", "130017", "140014", "150009", "160005", "170001"];

const OWNERSHIP_ERROR: &str = "cannot switch users: the clone owns tables or other objects that the original user \
     cannot use; in each database, run REASSIGN OWNED BY \"NAME_clone\" TO \"NAME\", then ALTER ROLE \"NAME_clone\" \
     SET role = 'NAME'";
const BROKEN_SET_ROLE_ERROR: &str = "cannot use alternating users: this minor version of PostgreSQL ignores ALTER ROLE \
     ... SET role; upgrade to a later minor version";

impl PostgresSession {
    /// Makes `user` equivalent to `like` for an application. Runs in the transaction that sets its password.
    pub(super) async fn prepare_alternate(&self, user: &str, like: &str) -> Result<(), Failure> {
        let (relation, version) = self.relation(user, like).await?;
        let is_new = relation == "new";
        if !is_new && relation != "member" {
            return if relation == "owner" { Err(Failure::new(OWNERSHIP_ERROR)) } else { Ok(()) };
        }
        if BROKEN_SET_ROLE_VERSIONS.contains(&version.as_str()) {
            return Err(Failure::new(BROKEN_SET_ROLE_ERROR));
        }
        if is_new {
            let user = escape_identifier(user);
            let like = escape_identifier(like);
            let created =
                self.client.batch_execute(&format!("CREATE ROLE {user} WITH LOGIN; GRANT {like} TO {user}")).await;
            created.map_err(|error| master_failure(&error))?;
        }
        self.copy_attributes(user, like).await?;
        self.copy_settings(user, like).await
    }

    /// Returns the relation of `user` to `like`, and the server version. `owner` means that `like` is a member of
    /// `user` but created objects under its own name, which `user` cannot use.
    async fn relation(&self, user: &str, like: &str) -> Result<(String, String), Failure> {
        let user = escape_literal(user);
        let like = escape_literal(like);
        let query = format!(
            "SELECT CASE \
               WHEN other.oid IS NULL THEN 'new' \
               WHEN EXISTS (SELECT FROM pg_auth_members WHERE roleid = this.oid AND member = other.oid) THEN 'member' \
               WHEN EXISTS (SELECT FROM pg_auth_members WHERE roleid = other.oid AND member = this.oid) \
                 AND EXISTS (SELECT FROM pg_shdepend WHERE refclassid = 'pg_authid'::regclass AND refobjid = this.oid \
                             AND deptype = 'o') THEN 'owner' \
               ELSE 'other' END, current_setting('server_version_num') \
             FROM pg_roles this LEFT JOIN pg_roles other ON other.rolname = {user} WHERE this.rolname = {like}"
        );
        let rows = self.rows(&query, MASTER_QUERY_FAILED).await?;
        let row = rows.first().ok_or_else(|| Failure::new(UNKNOWN_USER))?;
        let column = |column| text(row, column).unwrap_or_default().to_owned();
        Ok((column(0), column(1)))
    }

    /// Copies the attributes that apply before a session switches its role.
    async fn copy_attributes(&self, user: &str, like: &str) -> Result<(), Failure> {
        let query = format!(
            "SELECT CASE WHEN this.rolreplication = other.rolreplication THEN '' \
                         WHEN this.rolreplication THEN 'REPLICATION' ELSE 'NOREPLICATION' END, \
                    this.rolconnlimit, coalesce(this.rolvaliduntil::text, 'infinity') \
             FROM pg_roles this, pg_roles other WHERE this.rolname = {} AND other.rolname = {} \
               AND (this.rolreplication, this.rolconnlimit, coalesce(this.rolvaliduntil, 'infinity')) \
                <> (other.rolreplication, other.rolconnlimit, coalesce(other.rolvaliduntil, 'infinity'))",
            escape_literal(like),
            escape_literal(user)
        );
        for row in self.rows(&query, MASTER_QUERY_FAILED).await? {
            let column = |column| text(&row, column).unwrap_or_default();
            let limit: i32 = column(1).parse().map_err(|_| connection_lost(MASTER_QUERY_FAILED))?;
            let user = escape_identifier(user);
            let until = escape_literal(column(2));
            // Only a master user with REPLICATION may specify that attribute, so it is omitted if it is the same for
            // both users.
            let change = format!("ALTER ROLE {user} WITH {} CONNECTION LIMIT {limit} VALID UNTIL {until}", column(0));
            let changed = self.client.batch_execute(&change).await;
            changed.map_err(|error| not_copied("REPLICATION, CONNECTION LIMIT or VALID UNTIL", &error))?;
        }
        Ok(())
    }

    /// Copies the settings of `like` to `user`, including per-database ones, and resets all others.
    async fn copy_settings(&self, user: &str, like: &str) -> Result<(), Failure> {
        let name = escape_literal(user);
        let like = escape_literal(like);
        let query = format!(
            "WITH setting AS ( \
               SELECT role.rolname, coalesce(base.datname, '') AS base, split_part(entry, '=', 1) AS name, \
                      substr(entry, strpos(entry, '=') + 1) AS value \
               FROM pg_db_role_setting JOIN pg_roles role ON role.oid = setrole \
                 LEFT JOIN pg_database base ON base.oid = setdatabase, unnest(setconfig) entry), \
             wanted AS ( \
               SELECT base, name, value FROM setting WHERE rolname = {like} \
               UNION ALL SELECT '', 'role', {like} WHERE NOT EXISTS ( \
                 SELECT FROM setting WHERE rolname = {like} AND base = '' AND name = 'role')), \
             present AS (SELECT base, name, value FROM setting WHERE rolname = {name}) \
             SELECT base, name, wanted.value FROM wanted FULL JOIN present USING (base, name) \
             WHERE wanted.value IS DISTINCT FROM present.value"
        );
        for row in self.rows(&query, MASTER_QUERY_FAILED).await? {
            let base = text(&row, 0).unwrap_or_default();
            let name = text(&row, 1).unwrap_or_default();
            let changed = self.client.batch_execute(&setting(user, base, name, text(&row, 2))).await;
            changed.map_err(|error| not_copied(&setting_name(name), &error))?;
        }
        Ok(())
    }
}

/// Reports an attribute or setting that could not be copied.
fn not_copied(what: &str, error: &Error) -> Failure {
    let what = format!("the master secret's user cannot copy {what} to the alternate user");
    failure_with_privilege_hint(&what, error, "have a superuser apply it to both users with ALTER ROLE")
}

/// Names a setting in a failure. The name comes from the server, so it is shown only if it has the form of one.
fn setting_name(name: &str) -> String {
    let is_name = name.len() <= 63 && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.".contains(&byte));
    if is_name { format!("the setting {name}") } else { "a setting".to_owned() }
}

/// Returns the statement that changes a role's setting for one database or for all. Resets the setting if `value` is
/// `None`.
fn setting(user: &str, base: &str, name: &str, value: Option<&str>) -> String {
    let base = if base.is_empty() { String::new() } else { format!(" IN DATABASE {}", escape_identifier(base)) };
    let role = format!("ALTER ROLE {}{base}", escape_identifier(user));
    let setting = escape_identifier(name);
    let Some(value) = value else { return format!("{role} RESET {setting}") };
    let values = if LIST_SETTINGS.contains(&name) { elements(value) } else { vec![value.to_owned()] };
    let values: Vec<String> = values.iter().map(|value| escape_literal(value)).collect();
    format!("{role} SET {setting} TO {}", values.join(", "))
}

/// Splits a list whose elements were quoted by `quote_identifier`.
fn elements(list: &str) -> Vec<String> {
    let mut elements = vec![String::new()];
    let mut is_quoted = false;
    let mut chars = list.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '"' if is_quoted && chars.next_if_eq(&'"').is_some() => push(&mut elements, c),
            '"' => is_quoted = !is_quoted,
            ',' if !is_quoted => elements.push(String::new()),
            ' ' if !is_quoted => {}
            _ => push(&mut elements, c),
        }
    }
    elements
}

fn push(elements: &mut [String], c: char) {
    if let Some(last) = elements.last_mut() {
        last.push(c);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_preserved_and_quoted() {
        for (base, name, value, statement) in [
            ("", "work_mem", Some("7MB"), r#"ALTER ROLE "a" SET "work_mem" TO '7MB'"#),
            (
                "my db",
                "app.tenant",
                Some("it's, me"),
                r#"ALTER ROLE "a" IN DATABASE "my db" SET "app.tenant" TO 'it''s, me'"#,
            ),
            (
                "",
                "search_path",
                Some(r#""$user", public, "a"" ,b""#),
                r#"ALTER ROLE "a" SET "search_path" TO '$user', 'public', 'a" ,b'"#,
            ),
            ("", "search_path", Some(r#""""#), r#"ALTER ROLE "a" SET "search_path" TO ''"#),
            ("", r#"x" TO 1; --"#, None, r#"ALTER ROLE "a" RESET "x"" TO 1; --""#),
        ] {
            assert_eq!(setting("a", base, name, value), statement);
        }
    }
}
