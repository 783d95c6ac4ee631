//! Compares the secrets of two folders, such as `staging/` and `prod/`.
//!
//! The caller passes one pair of secrets at a time, so it never has to hold a whole folder's values.

use std::fmt;

use crate::Outline;
use crate::keys::{KeyChanges, is_object};

/// What a folder holds under one name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Content<'v> {
    /// The secret is known not to exist. Its absence from a limited listing does not prove that.
    Missing,
    /// The secret may exist, but the caller cannot read it.
    Unreadable,
    NoValue,
    Text(&'v str),
    Binary(&'v [u8]),
}

impl Content<'_> {
    const fn text(&self) -> &str {
        match self {
            Self::Text(text) => text,
            _ => "",
        }
    }
}

impl fmt::Debug for Content<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Content")
    }
}

/// One of the two folders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    First,
    Second,
}

/// What a comparison found out about a secret or a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    OnlyIn(Side),
    /// Both folders have the secret, but on this side it has no value.
    NoValueIn(Side),
    ValueDiffers,
    /// Nothing is known about the difference.
    UnreadableIn(Side),
    /// On this side, the value may have keys that cannot be listed.
    HiddenKeysIn(Side),
}

/// A secret or key that is not known to be the same in both folders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The JSON key, or `None` for the whole secret.
    pub key: Option<String>,
    pub status: Status,
}

/// Compares what two folders hold under the same name. JSON formatting and key order make no difference.
pub fn compare(first: Content<'_>, second: Content<'_>) -> Vec<Finding> {
    use Content::{Missing, NoValue, Unreadable};
    use Side::{First, Second};
    let statuses: &[Status] = match (first, second) {
        (Unreadable, Unreadable) => &[Status::UnreadableIn(First), Status::UnreadableIn(Second)],
        (Unreadable, _) => &[Status::UnreadableIn(First)],
        (_, Unreadable) => &[Status::UnreadableIn(Second)],
        _ if first == second => &[],
        (_, Missing) => &[Status::OnlyIn(First)],
        (Missing, _) => &[Status::OnlyIn(Second)],
        (NoValue, _) => &[Status::NoValueIn(First)],
        (_, NoValue) => &[Status::NoValueIn(Second)],
        _ => return compare_unequal(first.text(), second.text()),
    };
    statuses.iter().map(|&status| Finding { key: None, status }).collect()
}

/// Compares the keys of two values. `None` stands for a value that has no outline and is not known to equal the other.
pub fn compare_keys(first: Option<&Outline>, second: Option<&Outline>) -> Vec<Finding> {
    let Some((first, second)) = first.zip(second) else {
        let hidden = [(first, Side::First), (second, Side::Second)].into_iter().filter(|(keys, _)| keys.is_none());
        return hidden.map(|(_, side)| Finding { key: None, status: Status::HiddenKeysIn(side) }).collect();
    };
    let mut findings = compare_unequal(first.as_json(), second.as_json());
    findings.retain(|finding| finding.status != Status::ValueDiffers);
    findings
}

fn compare_unequal(first: &str, second: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    if !is_object(first) || !is_object(second) {
        findings.push(Finding { key: None, status: Status::ValueDiffers });
    }
    let KeyChanges { added, changed, removed } = KeyChanges::between(first, second);
    for (keys, status) in
        [(removed, Status::OnlyIn(Side::First)), (added, Status::OnlyIn(Side::Second)), (changed, Status::ValueDiffers)]
    {
        findings.extend(keys.into_iter().map(|key| Finding { key: Some(key), status }));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::Content::{Binary, Missing, NoValue, Text, Unreadable};
    use super::*;

    fn summary(first: Content<'_>, second: Content<'_>) -> String {
        let describe = |Finding { key, status }| format!("{}:{status:?}", key.unwrap_or_default());
        compare(first, second).into_iter().map(describe).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn secrets_and_keys_are_compared() {
        for (first, second, expected) in [
            (Text(r#"{"a":1,"b":1}"#), Text(r#"{"b":2,"c":1}"#), "a:OnlyIn(First) c:OnlyIn(Second) b:ValueDiffers"),
            (Text(r#"{"a":1,"b":1}"#), Text(r#"{"b": 1, "a": 1}"#), ""),
            (Text(r#"{"a":1}"#), Text("a=1"), ":ValueDiffers a:OnlyIn(First)"),
            (Text("a"), Binary(b"a"), ":ValueDiffers"),
            (Binary(b"a"), Binary(b"b"), ":ValueDiffers"),
            (Binary(b"a"), Binary(b"a"), ""),
            (Text("a"), NoValue, ":NoValueIn(Second)"),
            (Missing, NoValue, ":OnlyIn(Second)"),
        ] {
            assert_eq!(summary(first, second), expected);
        }
    }

    #[test]
    fn hidden_keys_are_never_missing_or_equal() {
        let statuses = |first, second| {
            let findings = compare_keys(Outline::of_text(first).as_ref(), Outline::of_text(second).as_ref());
            findings.into_iter().map(|finding| finding.status).collect::<Vec<_>>()
        };
        let [first, second] = [Side::First, Side::Second].map(Status::HiddenKeysIn);
        assert_eq!(statuses("A=1\nB=1", "A=1\n"), [first, second]);
        assert_eq!(statuses(r#"{"A":1}"#, "A=1\n"), [second]);
        assert_eq!(statuses(r#"{"db":{"pw":1}}"#, r#"{"db":"url"}"#), [Status::OnlyIn(Side::First)]);
        assert_eq!(statuses("one", "two"), []);
    }

    #[test]
    fn unreadable_secret_is_never_missing_or_equal() {
        assert_eq!(summary(Unreadable, Unreadable), ":UnreadableIn(First) :UnreadableIn(Second)");
        for other in [Missing, NoValue, Text("{}")] {
            assert_eq!(summary(other, Unreadable), ":UnreadableIn(Second)");
            assert_eq!(summary(Unreadable, other), ":UnreadableIn(First)");
        }
    }
}
