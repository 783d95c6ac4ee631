//! Texts in statements of MySQL, with the empty `sql_mode` of our sessions.

use sha1::{Digest, Sha1};

/// A text as a literal.
pub(super) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// An account: a user's name, and the hosts from which it may log in.
pub(super) fn account(user: &str, host: &str) -> String {
    format!("{}@{}", literal(user), literal(host))
}

/// A password as `mysql_native_password` keeps it.
pub(super) fn hash(password: &str) -> String {
    format!("*{}", hex::encode_upper(Sha1::digest(Sha1::digest(password))))
}

/// Parts a statement at the first place where `at` stands outside of quotes.
pub(super) fn split_unquoted<'a>(statement: &'a str, at: &str) -> Option<(&'a str, &'a str)> {
    let mut quote = None;
    let mut escaped = false;
    for (position, c) in statement.char_indices() {
        match quote {
            _ if escaped => escaped = false,
            Some('\'' | '"') if c == '\\' => escaped = true,
            Some(open) if c == open => quote = None,
            Some(_) => {}
            None if matches!(c, '\'' | '"' | '`') => quote = Some(c),
            None => {
                if let Some(rest) = statement.get(position..).and_then(|rest| rest.strip_prefix(at)) {
                    return Some((statement.get(..position)?, rest));
                }
            }
        }
    }
    None
}

/// Returns whether a statement has these words outside of quotes.
pub(super) fn has_unquoted(statement: &str, words: &str) -> bool {
    split_unquoted(statement, words).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of MariaDB's documentation of `PASSWORD()`.
    #[test]
    fn a_password_is_hashed_as_the_server_does_it() {
        assert_eq!(hash("notagoodpwd"), "*3A70EE9FC6594F88CE9E959CD51C5A1C002DC937");
    }

    #[test]
    fn a_text_cannot_leave_its_quotes() {
        assert_eq!(literal("a'b"), "'a''b'");
        assert_eq!(literal("a\\' OR 1 -- "), "'a\\\\'' OR 1 -- '");
        assert_eq!(account("a'@'%", "10.0.%"), "'a''@''%'@'10.0.%'");
    }
}
