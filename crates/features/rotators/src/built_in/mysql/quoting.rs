//! Quoting and scanning of MySQL statements. Assumes the empty `sql_mode` that the rotator's sessions set.

use sha1::{Digest, Sha1};

/// Quotes a string literal.
pub(super) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// Formats an account name as `'user'@'host'`.
pub(super) fn account(user: &str, host: &str) -> String {
    format!("{}@{}", literal(user), literal(host))
}

/// Returns the `mysql_native_password` hash of a password.
pub(super) fn hash(password: &str) -> String {
    format!("*{}", hex::encode_upper(Sha1::digest(Sha1::digest(password))))
}

/// Splits a statement at the first unquoted occurrence of `at`.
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

/// Splits a list at the commas that are outside quotes and parentheses.
pub(super) fn split_list(list: &str) -> Vec<&str> {
    let mut elements = Vec::new();
    let mut start = 0;
    let mut rest = list;
    let mut is_nested = false;
    while let Some((part, after)) = split_unquoted(rest, ",") {
        is_nested = (is_nested || has_unquoted(part, "(")) && !has_unquoted(part, ")");
        rest = after;
        if !is_nested {
            let end = list.len() - rest.len();
            elements.push(list.get(start..end - 1).unwrap_or_default().trim());
            start = end;
        }
    }
    elements.push(list.get(start..).unwrap_or_default().trim());
    elements
}

/// Returns whether a statement contains `words` outside quotes.
pub(super) fn has_unquoted(statement: &str, words: &str) -> bool {
    split_unquoted(statement, words).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Uses the example from MariaDB's documentation of `PASSWORD()`.
    #[test]
    fn password_hash_matches_server() {
        assert_eq!(hash("notagoodpwd"), "*3A70EE9FC6594F88CE9E959CD51C5A1C002DC937");
    }

    #[test]
    fn literals_cannot_escape_quotes() {
        assert_eq!(literal("a'b"), "'a''b'");
        assert_eq!(literal("a\\' OR 1 -- "), "'a\\\\'' OR 1 -- '");
        assert_eq!(account("a'@'%", "10.0.%"), "'a''@''%'@'10.0.%'");
    }
}
