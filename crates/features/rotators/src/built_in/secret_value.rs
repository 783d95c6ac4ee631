//! The value of a database secret, in AWS's JSON format.

use std::fmt;

use rotation::Failure;
use serde_json::{Map, Value};
use types::text::strip_byte_order_mark;
use types::{Plaintext, TlsMode};
use zeroize::Zeroize;

use super::{Member, Server};

const REQUIRED_FIELDS: [&str; 4] = ["engine", "host", "username", "password"];

const TEST_QUERY: &str = "testquery";
/// Maximum size of a test query.
const TEST_QUERY_BYTES: usize = 4 << 10;
/// A password at least this long is unlikely to appear in a query by coincidence.
const QUOTED_PASSWORD_BYTES: usize = 8;

const INVALID_SSLMODE: &str = "\"sslmode\" must be disable, prefer, require, verify-ca or verify-full";

/// Database credentials. Unknown JSON fields are preserved.
pub(crate) struct Login(Map<String, Value>);

impl Login {
    /// Parses a secret value.
    ///
    /// # Errors
    /// Fails if a field is missing or invalid. The message never quotes the value.
    pub(super) fn parse(value: &Plaintext) -> Result<Self, Failure> {
        let text = strip_byte_order_mark(str::from_utf8(value.expose_secret()).unwrap_or_default());
        let Ok(Value::Object(members)) = serde_json::from_str(text) else {
            return Err(Failure::new(r#"it must be a JSON object with "engine", "host", "username" and "password""#));
        };
        let login = Self(members);
        if let Some(missing) = REQUIRED_FIELDS.into_iter().find(|name| login.text(name).is_empty()) {
            return Err(Failure::new(format_args!("{missing:?} is missing; add it as a non-empty string")));
        }
        // Wire protocols terminate strings at NUL, so the name used would differ from the name checked.
        if login.0.values().any(|value| value.as_str().is_some_and(|text| text.contains('\0'))) {
            return Err(Failure::new("a field contains a NUL character; remove it"));
        }
        if login.0.contains_key("port") && login.port().is_none() {
            return Err(Failure::new("\"port\" must be a number from 1 to 65535"));
        }
        login.tls_mode()?;
        login.check_test_query()?;
        Ok(login)
    }

    fn check_test_query(&self) -> Result<(), Failure> {
        let fault = match self.0.get(TEST_QUERY) {
            None | Some(Value::Null) => return Ok(()),
            Some(Value::String(query)) if query.len() > TEST_QUERY_BYTES => "is too long; shorten it to 4 KiB",
            // Servers log queries.
            Some(Value::String(query)) if self.password_appears_in(query) => {
                "contains the password, which the database would log; remove it"
            }
            Some(Value::String(_)) => return Ok(()),
            Some(_) => "must be a string",
        };
        Err(Failure::new(format_args!("{TEST_QUERY:?} {fault}")))
    }

    /// Serializes a copy with a different user and password.
    pub(super) fn with_credentials(&self, user: &str, password: &Plaintext) -> Result<Plaintext, Failure> {
        let password = str::from_utf8(password.expose_secret())
            .map_err(|_| Failure::internal("the generated password is not UTF-8"))?;
        let mut changed = Self(self.0.clone());
        changed.0.insert("username".to_owned(), user.into());
        if let Some(mut old) = changed.0.insert("password".to_owned(), password.into()) {
            wipe(&mut old);
        }
        serde_json::to_vec(&changed.0).map(Plaintext::new).map_err(|_| Failure::internal("cannot encode the new value"))
    }

    /// Returns whether `text` contains the password. Short passwords are ignored, because they can match by
    /// coincidence.
    fn password_appears_in(&self, text: &str) -> bool {
        self.password().len() >= QUOTED_PASSWORD_BYTES && text.contains(self.password())
    }

    fn text(&self, name: &str) -> &str {
        self.0.get(name).and_then(Value::as_str).unwrap_or_default()
    }

    pub(super) fn engine(&self) -> &str {
        self.text("engine")
    }

    pub(super) fn host(&self) -> &str {
        self.text("host")
    }

    pub(super) fn user(&self) -> &str {
        self.text("username")
    }

    pub(super) fn password(&self) -> &str {
        self.text("password")
    }

    /// Returns the database to connect to, if the secret names one.
    pub(super) fn database(&self) -> Option<&str> {
        Some(self.text("dbname")).filter(|name| !name.is_empty())
    }

    /// Returns the port, which is a number or, as some consoles write it, a string.
    pub(super) fn port(&self) -> Option<u16> {
        let port = match self.0.get("port")? {
            Value::String(text) => text.parse().ok(),
            number => number.as_u64().and_then(|port| port.try_into().ok()),
        };
        port.filter(|port| *port != 0)
    }

    /// Returns the query that checks whether the user has the privileges that its application needs.
    pub(super) fn test_query(&self) -> Option<&str> {
        Some(self.text(TEST_QUERY)).filter(|query| !query.is_empty())
    }

    /// Returns the ARN of the master secret, whose credentials are used to change the user or its alternate.
    pub(super) fn master(&self) -> Option<&str> {
        Some(self.text("masterarn")).filter(|arn| !arn.is_empty())
    }

    /// Returns whether Redis must save a change to its users.
    pub(super) fn persists(&self) -> Result<bool, Failure> {
        let persists = match self.0.get("persist") {
            None | Some(Value::Null) => Some(true),
            Some(Value::String(text)) => text.to_ascii_lowercase().parse().ok(),
            Some(value) => value.as_bool(),
        };
        persists.ok_or_else(|| Failure::new("\"persist\" in the secret must be true or false"))
    }

    /// Returns the TLS mode that the secret requests, if any: the stricter of PostgreSQL's `sslmode` and AWS's `ssl`.
    ///
    /// # Errors
    /// Fails if `sslmode` is not a mode that PostgreSQL clients support.
    pub(super) fn tls_mode(&self) -> Result<Option<TlsMode>, Failure> {
        // AWS's functions ignore other values.
        let is_secure = match self.0.get("ssl") {
            Some(Value::Bool(is_secure)) => Some(*is_secure),
            Some(Value::String(text)) => text.to_ascii_lowercase().parse().ok(),
            _ => None,
        };
        let by_ssl = is_secure.map(|secure| if secure { TlsMode::VerifyFull } else { TlsMode::Disable });
        let by_sslmode = match self.0.get("sslmode") {
            None | Some(Value::Null) => None,
            Some(value) => match value.as_str().map(str::to_ascii_lowercase).as_deref() {
                Some("") => None,
                // `allow` tries plaintext first, which has no benefit here.
                Some("allow") => Some(TlsMode::Prefer),
                name => Some(name.and_then(TlsMode::from_name).ok_or_else(|| Failure::new(INVALID_SSLMODE))?),
            },
        };
        Ok(by_ssl.max(by_sslmode))
    }

    /// Returns whether the user and password are equal.
    pub(super) fn same_credentials(&self, other: &Self) -> bool {
        self.user() == other.user() && self.password() == other.password()
    }

    /// Returns whether both logins refer to the same server, or the same replica set members.
    pub(super) fn same_servers<S: Server>(&self, other: &Self) -> bool {
        let members = |login: &Self| {
            let mut members = S::members(login).ok()?;
            members.sort();
            members.dedup();
            Some(members)
        };
        members(self).is_some_and(|own| Some(own) == members(other))
    }

    /// Returns a copy that points to one server.
    pub(super) fn for_member(&self, member: &Member) -> Self {
        let mut moved = self.0.clone();
        moved.insert("host".to_owned(), member.host.as_str().into());
        moved.insert("port".to_owned(), member.port.into());
        Self(moved)
    }
}

impl Drop for Login {
    fn drop(&mut self) {
        self.0.values_mut().for_each(wipe);
    }
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Login")
    }
}

fn wipe(value: &mut Value) {
    if let Value::String(text) = value {
        text.zeroize();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parsed(members: &Value) -> Result<Login, Failure> {
        let mut value = json!({"engine": "mysql", "host": "db", "username": "app", "password": "hunter2hunter2"});
        value.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
        Login::parse(&Plaintext::new(value.to_string().into_bytes()))
    }

    /// Mirrors the table of `get_ssl_config` in AWS's functions.
    #[test]
    fn ssl_field_matches_aws_functions() {
        for (ssl, mode) in [
            (json!(true), Some(TlsMode::VerifyFull)),
            (json!("True"), Some(TlsMode::VerifyFull)),
            (json!(false), Some(TlsMode::Disable)),
            (json!("FALSE"), Some(TlsMode::Disable)),
            (json!("preferred"), None),
            (json!(0), None),
            (json!(null), None),
        ] {
            assert_eq!(parsed(&json!({"ssl": ssl})).unwrap().tls_mode(), Ok(mode), "{ssl}");
        }
    }

    #[test]
    fn test_query_is_bounded_and_excludes_password() {
        let query = "SELECT 1 FROM shop.orders";
        assert_eq!(parsed(&json!({"testquery": query})).unwrap().test_query(), Some(query));
        for absent in [json!({}), json!({"testquery": null}), json!({"testquery": ""})] {
            assert_eq!(parsed(&absent).unwrap().test_query(), None);
        }
        for (query, fault) in [
            (json!("x".repeat(TEST_QUERY_BYTES + 1)), "too long"),
            (json!("SELECT PASSWORD('hunter2hunter2')"), "contains the password"),
            (json!(["SELECT 1"]), "must be a string"),
        ] {
            let failure = parsed(&json!({"testquery": query})).unwrap_err().message;
            assert!(failure.contains(fault) && !failure.contains("hunter2"), "{failure}");
        }
    }

    #[test]
    fn byte_order_mark_is_ignored() {
        let value = json!({"engine": "mysql", "host": "db", "username": "app", "password": "hunter2hunter2"});
        assert!(Login::parse(&Plaintext::new(format!("\u{feff}{value}").into_bytes())).is_ok());
    }
}
