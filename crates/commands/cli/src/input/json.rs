//! Diagnoses syntax errors in JSON that was handwritten or pasted from a chat or documentation.

use files::confusables::{lookalike, lookalike_in};
use serde::de::IgnoredAny;
use serde_json::Value;

/// Describes why `text` is not valid JSON, with the line number, or returns `None` if it is valid.
///
/// Identifies characters introduced by editors, chat tools and other languages, since the parser only reports what it
/// expected.
pub(crate) fn diagnose_json(text: &str) -> Option<String> {
    let error = serde_json::from_str::<IgnoredAny>(text).err()?;
    // Parsing into a `Value` gives a more specific error for misplaced commas.
    let error = serde_json::from_str::<Value>(text).err().unwrap_or(error);
    if text.trim().is_empty() {
        return Some("it is empty".to_owned());
    }
    if text.trim_start().starts_with("-----BEGIN ") {
        return Some("it is PEM, not JSON".to_owned());
    }
    let number = error.line();
    let line = text.lines().nth(number.saturating_sub(1)).unwrap_or_default();
    // The column is a one-based byte offset.
    let at = line.floor_char_boundary(error.column().saturating_sub(1));
    let found = line.get(at..).and_then(describe_non_json).or_else(|| lookalike_in(line));
    Some(match found {
        Some(what) => format!("line {number} has {what} ({error})"),
        None => format!("it is not JSON: {error}"),
    })
}

/// Describes non-JSON syntax at the start of `rest`.
fn describe_non_json(rest: &str) -> Option<String> {
    if ["//", "/*", "#"].iter().any(|start| rest.starts_with(start)) {
        return Some("a comment, which JSON does not allow".to_owned());
    }
    match rest.chars().next()? {
        '\'' => Some("a single quotation mark, but JSON requires double quotes".to_owned()),
        c => lookalike(c),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_characters_are_reported_with_line() {
        let text = "{\n  \"Effect\": \"Allow\",\n  \"Sid\": \"read “all”, see https://x/#y\"\n}\n";
        assert_eq!(diagnose_json(text), None);
        for (from, to, line, what) in [
            ("\"Effect\"", "“Effect”", 2, "quotation mark, “"),
            ("\"Effect\"", "\"Effect”", 2, "quotation mark, ”"),
            ("\"Allow\"", "‘Allow’", 2, "quotation mark, ‘"),
            ("\"Allow\"", "'Allow'", 2, "single quotation mark"),
            (" \"Sid\"", "\u{a0}\"Sid\"", 3, "no-break space"),
            (": \"read", ":\u{200b}\"read", 3, "invisible character (U+200B)"),
            ("  \"Sid\"", "  // which\n  \"Sid\"", 3, "a comment"),
            ("  \"Sid\"", "  /* which */ \"Sid\"", 3, "a comment"),
            ("\"Allow\",", "\"Allow\", # not Deny", 2, "a comment"),
            ("{\n", "```json\n{\n", 1, "Markdown"),
            ("}\n", "}\n```\n", 5, "Markdown"),
        ] {
            let changed = text.replacen(from, to, 1);
            let fault = diagnose_json(&changed).unwrap_or_else(|| panic!("{changed}"));
            assert!(fault.starts_with(&format!("line {line} has ")) && fault.contains(what), "{changed}\n{fault}");
        }
    }

    #[test]
    fn other_errors_use_parser_message() {
        assert_eq!(diagnose_json("-----BEGIN PUBLIC KEY-----\n").as_deref(), Some("it is PEM, not JSON"));
        assert_eq!(diagnose_json("\n").as_deref(), Some("it is empty"));
        for (text, what) in [("{\"a\": 1,}", "trailing comma"), ("{", "EOF"), ("{} {}", "trailing characters")] {
            let fault = diagnose_json(text).unwrap();
            assert!(fault.starts_with("it is not JSON: ") && fault.contains(what), "{fault}");
        }
    }
}
