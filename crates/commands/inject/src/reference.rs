//! The syntax for referring to a secret, one of its versions and one of its keys.

use std::fmt;
use std::str::FromStr;

use types::limits;

/// The prefix that marks a reference where plain text is also allowed, as in an env file.
pub const SCHEME: &str = "conclave://";

/// A version of a secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    /// A number from the secret's history.
    Number(u64),
    /// A staging label.
    Label(String),
    /// A version ID or, if no version has this ID, a staging label. Their syntax is the same.
    IdOrLabel(String),
}

impl FromStr for Version {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if limits::CLIENT_REQUEST_TOKEN_CHARS.contains(&text.chars().count()) {
            Ok(Self::IdOrLabel(text.to_owned()))
        } else if text.bytes().all(|byte| byte.is_ascii_digit()) {
            text.parse().map(Self::Number).map_err(|_| "expected a version number, ID or staging label".to_owned())
        } else {
            Ok(Self::Label(text.to_owned()))
        }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => write!(f, "{number}"),
            Self::Label(text) | Self::IdOrLabel(text) => f.write_str(text),
        }
    }
}

/// A secret and the version to read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Source {
    /// The secret's name or ARN.
    pub secret_id: String,
    /// The version, or `None` for the current one.
    pub version: Option<Version>,
}

impl Source {
    /// Refers to the current version of a secret.
    pub fn current(secret_id: impl Into<String>) -> Self {
        Self { secret_id: secret_id.into(), version: None }
    }
}

/// `[conclave://]NAME[#KEY][?version=VERSION|?stage=LABEL]`. Secret names cannot contain `#` or `?`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reference {
    /// The secret and its version.
    pub source: Source,
    /// A key of the JSON value, or `None` for the whole value.
    pub key: Option<String>,
}

impl FromStr for Reference {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.strip_prefix(SCHEME).unwrap_or(text);
        let secret_id = text.split(['#', '?']).next().unwrap_or_default();
        // The key and the version can be in either order, because URLs put the query first.
        let part = |start, end| text.split_once(start).and_then(|(_, rest)| rest.split(end).next());
        let is_repeated = |separator| text.matches(separator).count() > 1;
        let key = part('#', '?');
        if secret_id.is_empty() || key == Some("") || is_repeated('#') || is_repeated('?') {
            return Err("expected NAME, NAME#KEY or NAME#KEY?version=VERSION".to_owned());
        }
        let version = match part('?', '#').map(|query| query.split_once('=')) {
            None => None,
            Some(Some(("version", version))) => Some(version.parse()?),
            Some(Some(("stage", label))) if !label.is_empty() => Some(Version::Label(label.to_owned())),
            Some(_) => return Err("expected version=VERSION or stage=LABEL after `?`".to_owned()),
        };
        Ok(Self { source: Source { secret_id: secret_id.to_owned(), version }, key: key.map(str::to_owned) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_is_a_number_id_or_label() {
        assert_eq!("7".parse(), Ok(Version::Number(7)));
        assert_eq!("AWSPREVIOUS".parse(), Ok(Version::Label("AWSPREVIOUS".to_owned())));
        assert_eq!("1".repeat(32).parse(), Ok(Version::IdOrLabel("1".repeat(32))));
        assert!("".parse::<Version>().is_err() && "9".repeat(25).parse::<Version>().is_err());
    }

    #[test]
    fn key_and_version_can_be_in_either_order() {
        let source = Source { secret_id: "a/b".to_owned(), version: Some(Version::Number(3)) };
        for text in ["a/b#k?version=3", "conclave://a/b?version=3#k"] {
            assert_eq!(text.parse(), Ok(Reference { source: source.clone(), key: Some("k".to_owned()) }));
        }
        assert_eq!("a?stage=3".parse::<Reference>().unwrap().source.version, Some(Version::Label("3".to_owned())));
        for text in ["", "conclave://", "#k", "a#", "a?", "a?v=1", "a?version=", "a#k?version=1#l"] {
            assert!(text.parse::<Reference>().is_err(), "{text}");
        }
    }
}
