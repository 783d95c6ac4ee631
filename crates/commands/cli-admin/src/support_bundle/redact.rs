//! Removes confidential text from the bundle. Every file passes through [`Redactor::apply`].

use std::net::SocketAddr;
use std::path::Path;

use toml::{Table, Value};

const REDACTED: &str = "REDACTED";
/// The configuration keys whose text is included. Any other text is withheld unless it is a path or a socket address,
/// because someone may have pasted a password into the file.
const PUBLIC_KEYS: [&str; 12] = [
    "address",
    "advertise",
    "allow_domains",
    "allow_hosts",
    "allow_networks",
    "dial",
    "durable",
    "filter",
    "format",
    "hosts",
    "id",
    "regions",
];
/// A shorter withheld value is replaced in other files only where it is quoted, because it would match unrelated text.
const MIN_UNQUOTED_BYTES: usize = 10;

#[derive(Default)]
pub(super) struct Redactor {
    /// The values that were withheld from the configuration, longest first. Error messages may repeat them.
    withheld: Vec<String>,
}

impl Redactor {
    /// Returns a node's configuration without its comments and confidential values.
    pub(super) fn configuration(&mut self, mut table: Table) -> String {
        for (key, value) in table.iter_mut() {
            self.withhold(key, value);
        }
        self.withheld.sort_by_key(|value| std::cmp::Reverse(value.len()));
        table.to_string()
    }

    /// Removes withheld values, PEM blocks, the names in secret ARNs, and everything but the host from HTTP URLs.
    pub(super) fn apply(&self, text: &str) -> String {
        let mut text = replace_after(text, "-----BEGIN", |rest| (pem_length(rest), format!(" {REDACTED} ")));
        text = replace_after(&text, ":secret:", |rest| {
            let is_in_name = |c: char| c.is_ascii_alphanumeric() || "/_+=.@-!".contains(c);
            (rest.find(|c| !is_in_name(c)).unwrap_or(rest.len()), REDACTED.to_owned())
        });
        for scheme in ["http://", "https://"] {
            text = replace_after(&text, scheme, host_only);
        }
        for value in &self.withheld {
            text = match value.len() {
                MIN_UNQUOTED_BYTES.. => text.replace(value, REDACTED),
                _ => text.replace(&format!("string \"{value}\""), &format!("string \"{REDACTED}\"")),
            };
        }
        text.replace(|c: char| c.is_control() && !matches!(c, '\n' | '\t'), " ")
    }

    fn withhold(&mut self, key: &str, value: &mut Value) {
        match value {
            _ if PUBLIC_KEYS.contains(&key) => {}
            Value::Table(table) => table.iter_mut().for_each(|(key, value)| self.withhold(key, value)),
            Value::Array(values) => values.iter_mut().for_each(|value| self.withhold(key, value)),
            Value::String(text) if !is_path(text) && text.parse::<SocketAddr>().is_err() => {
                self.withheld.extend(text.lines().map(|line| line.trim().to_owned()));
                *value = REDACTED.into();
            }
            Value::Integer(_) if ["pin", "pass"].iter().any(|word| key.to_lowercase().contains(word)) => {
                self.withheld.push(format!("integer `{value}`"));
                *value = REDACTED.into();
            }
            _ => {}
        }
    }
}

/// Base64 can start with a slash too, so some part of the path must exist.
fn is_path(text: &str) -> bool {
    Path::new(text).ancestors().any(|part| part.file_name().is_some() && part.exists())
}

/// Replaces the text after each `marker`. `replace` receives the rest, and returns a length and its replacement.
fn replace_after(mut text: &str, marker: &str, replace: impl Fn(&str) -> (usize, String)) -> String {
    let mut result = String::with_capacity(text.len());
    while let Some((before, rest)) = text.split_once(marker) {
        let (length, replacement) = replace(rest);
        result.extend([before, marker, &replacement]);
        text = &rest[length..];
    }
    result + text
}

/// A block without an end marker stops at the first line of prose, so that it cannot swallow the rest of a log.
fn pem_length(rest: &str) -> usize {
    let mut length = 0;
    for line in rest.split_inclusive('\n') {
        match line.find("-----END") {
            Some(end) => return length + end,
            None if length > 0 && line.trim().contains(' ') => break,
            None => length += line.len(),
        }
    }
    length
}

/// Webhook and collector URLs carry tokens in their user information, path or query.
fn host_only(rest: &str) -> (usize, String) {
    let url = rest.split(|c: char| c.is_whitespace() || "\"\\".contains(c)).next().unwrap_or_default();
    let (authority, path) = url.split_at(url.find(['/', '?', '#']).unwrap_or(url.len()));
    let host = authority.rsplit('@').next().unwrap_or_default();
    let is_public = matches!(path, "" | "/" | "/metrics");
    (url.len(), if is_public { format!("{host}{path}") } else { format!("{host}/{REDACTED}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_tokens_and_keys_are_removed() {
        for (text, expected) in [
            (
                "arn:aws:secretsmanager:r:1:secret:ops/s3-AbCdEf is gone",
                "arn:aws:secretsmanager:r:1:secret:REDACTED is gone",
            ),
            (r#"{"url": "https://user:pw@siem:8088/in?token=t"}"#, r#"{"url": "https://siem:8088/REDACTED"}"#),
            ("http://hook?token=t failed", "http://hook/REDACTED failed"),
            ("-----BEGIN PRIVATE KEY-----\nMIG\n-----END X", "-----BEGIN REDACTED -----END X"),
            ("-----BEGIN KEY-----\nMIG\nnext line", "-----BEGIN REDACTED next line"),
            ("a\0\x1b[2J\n", "a  [2J\n"),
        ] {
            assert_eq!(Redactor::default().apply(text), expected);
        }
    }

    #[test]
    fn configuration_keeps_only_public_text() {
        let text = "# canary\n[peer]\nlisten = '0.0.0.0:7401'\nadvertise = 'n1:7401'\nkey = '/etc/missing/node.key'\n\
                    [keys]\nkeyfile = '/canary/pasted+key'\npassword = ['canary']\n\
                    [keys.pkcs11]\npin = 97531\nenvironment = { HSM_PASSWORD = 'canary' }\n";
        let mut redactor = Redactor::default();
        let shown = redactor.configuration(text.parse().unwrap());
        assert!(!shown.contains("canary") && !shown.contains("97531"), "{shown}");
        assert!(["0.0.0.0:7401", "n1:7401", "/etc/missing/node.key"].iter().all(|it| shown.contains(it)), "{shown}");
        assert!(!redactor.apply(r#"cannot read /canary/pasted+key; invalid type: string "canary""#).contains("canary"));
    }
}
